# SPDX-License-Identifier: Apache-2.0
"""Tells a Receiver when one of its threads ends, and whether an exception has ended it."""

from __future__ import annotations

import sys
import threading
import weakref
from typing import Any

from . import _core


class _Failures(threading.local):
    """Notes the exception that ends a thread. threading.excepthook is left to the program."""

    def __init__(self) -> None:
        seen: list[bool] = []
        self.seen = seen
        thread = threading.current_thread()
        report: Any = getattr(thread, "_invoke_excepthook", None)
        if report:
            def note(*arguments: Any) -> None:
                seen.append(True)
                report(*arguments)
            setattr(thread, "_invoke_excepthook", note)


_failures = _Failures()


class _End:
    def __init__(self, receiver: weakref.ref[Any]) -> None:
        self._receiver, self._failures = receiver, _failures.seen
        self._thread = threading.get_ident()

    def __del__(self, is_finalizing: Any = sys.is_finalizing) -> None:
        # An exit or a fork also frees the data of threads that are still at work.
        if is_finalizing() or threading.get_ident() != self._thread:
            return
        handle = getattr(self._receiver(), "_handle", None)
        if isinstance(handle, _core.Handle):
            try:
                handle.retire(bool(self._failures))
            except _core.ClosedError:
                pass


class Thread(threading.local):
    """Watches each thread from its first access to an attribute."""

    receives = False

    def __init__(self, receiver: weakref.ref[Any]) -> None:
        self._end = _End(receiver)
