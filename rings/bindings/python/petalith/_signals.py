# SPDX-License-Identifier: Apache-2.0
"""The signals that stop the workers of durable actors."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from collections.abc import Iterator
from typing import Any

from ._actors import Handle, hold_sigterm, is_sigterm_held, release_sigterm

POLL_MS = 500  # a signal that comes just before a sleep does not end it
DEFAULT_HANDLERS = signal.SIG_DFL, signal.default_int_handler


class Signals:
    """While the main thread serves, SIGTERM and SIGINT stop the workers of all threads.

    A second SIGINT ends the process. A second SIGTERM does not, because scripts and service
    managers send one each for the same stop. A handler of the program stays in charge. If it raises
    an exception, the turn that it interrupts uses up no try.

    If only other threads serve, SIGTERM stops their workers, and then ends the process.
    """

    def __init__(self) -> None:
        self.workers: dict[Handle, bool] = {}  # true for those of the main thread
        self.replaced: dict[int, Any] = {}
        self.has_stopped = False
        self.raised: BaseException | None = None  # by a handler of the program
        os.register_at_fork(after_in_child=self.forget)

    def forget(self) -> None:
        self.workers.clear()
        self.restore(*self.replaced)

    def restore(self, *numbers: int) -> None:
        for number in numbers:
            handler = self.replaced.pop(number, None)
            if handler is not None and signal.getsignal(number) == self.handle:
                signal.signal(number, handler)

    def stop(self) -> None:
        self.has_stopped = True
        for handle in list(self.workers):
            handle.stop()

    def step(self, handle: Handle) -> bool:
        if is_sigterm_held() and not handle.is_stopping():
            self.stop()
        return handle.step()

    def handle(self, number: int, frame: object) -> None:
        handler = self.replaced.get(number, signal.SIG_DFL)
        if handler not in DEFAULT_HANDLERS:
            try:
                handler(number, frame)
            except BaseException as error:
                self.raised = error
                self.stop()
                raise
        elif self.workers:
            self.stop()
            self.restore(signal.SIGINT)
        else:  # the last worker was of another thread, which cannot restore a handler
            signal.signal(number, self.replaced.pop(number, handler))
            signal.raise_signal(number)

    @contextlib.contextmanager
    def stopping(self, handle: Handle) -> Iterator[None]:
        is_main = self.workers[handle] = threading.current_thread() is threading.main_thread()
        try:
            for number in (signal.SIGTERM, signal.SIGINT) if is_main else ():
                handler = signal.getsignal(number)
                self.has_stopped = False
                # A handler that has replaced ours may call it.
                is_new = callable(handler) and number not in self.replaced
                if is_new or handler in DEFAULT_HANDLERS:
                    self.replaced[number] = handler
                    signal.signal(number, self.handle)
            hold_sigterm()
            yield
        finally:
            self.workers.pop(handle, None)
            others = list(self.workers.values())
            if is_main and not any(others) and not (others and self.has_stopped):
                self.restore(*self.replaced)
            if self.workers:
                hold_sigterm()
            else:
                release_sigterm()


signals = Signals()
