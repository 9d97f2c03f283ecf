# SPDX-License-Identifier: Apache-2.0
"""A worker on an event loop, which runs each turn of an async method as a task.

The library renews the leases, and says when a turn is over. A task that ignores its cancellation
leaves its turn unfinished, so the library reports the worker as hung.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from ._actors import Handle
from ._signals import POLL_MS, signals
from ._turns import Begun, Retry, Turn, Waits, awaiting

STALL_S = 0.05  # a longer wait for its first step does not count against a turn's timeout
LONG_STEP_S = 0.005  # after a longer step of the worker, the tasks get a quarter of its length
SPARE_THREADS = 32  # the most that asyncio's own executor has


class Threads(ThreadPoolExecutor):
    """Notes the calls of each turn, because a cancellation does not end them."""

    def submit(self, function: Any, /, *args: Any, **keywords: Any) -> Future[Any]:
        job = super().submit(function, *args, **keywords)
        if turn := awaiting.get():
            turn._jobs = [job, *(each for each in turn._jobs if not each.done())]
        return job


class Turns:
    """The tasks of a handle's turns. wake() asks the owner of the loop for a step of the handle."""

    def __init__(self, handle: Handle, begun: Begun, loop: asyncio.AbstractEventLoop,
                 wake: Callable[[], None]) -> None:
        self.handle, self.begun, self.loop, self.wake = handle, begun, loop, wake
        self.turns: dict[int, Turn] = {}  # that the library waits for, by token
        self.tasks: dict[Turn, asyncio.Task[None]] = {}
        self.waiting: set[Turn] = set()  # whose tasks have not begun
        self.waiting_since = loop.time()
        self.is_ending: Callable[[], bool] = bool

    def follow(self) -> None:
        """Call it after each step."""
        for turn, value in self.begun:
            self.spawn(turn, value)
        for token in self.begun.cancelled:
            self.cancel(token)
        self.begun.clear()
        self.begun.cancelled.clear()

    def spawn(self, turn: Turn, value: Awaitable[Any]) -> None:
        def end(_: object) -> None:
            del self.tasks[turn]
            if isinstance(value, Coroutine):
                value.close()
            if turn in self.waiting:
                self.finish(token, turn, None)

        token = turn._token
        self.turns[token] = turn
        self.waiting.add(turn)
        self.tasks[turn] = self.loop.create_task(self.run(token, turn, value))
        self.tasks[turn].add_done_callback(end)

    def cancel(self, token: int) -> None:
        if (turn := self.turns.get(token)) and turn in self.tasks:
            turn._token = 0
            if turn not in self.waiting:
                turn._report_delay()
            self.tasks[turn].cancel()

    def restart_waiting(self) -> None:
        """An earlier method has blocked the loop. A turn that has ended meanwhile must not run."""
        self.waiting_since = self.loop.time()
        for turn in self.waiting:
            if turn._token:
                try:
                    turn.extend(turn._kind.limit)
                except OSError:
                    turn._token = 0

    async def run(self, token: int, turn: Turn, value: Any) -> None:
        if self.loop.time() - self.waiting_since > STALL_S:
            self.restart_waiting()
        if not turn._token:
            return self.finish(token, turn, None)
        self.waiting.remove(turn)
        awaiting.set(turn)
        results = None
        try:
            while isinstance(value, Awaitable):
                value = await value
            if turn._token:
                results = turn._succeed(value)
        except BaseException as error:
            is_foreign = error is signals.raised or self.is_ending()
            if not isinstance(error, Exception) and (is_foreign or not turn._token):
                raise
            if turn._token:
                results = turn._fail(Retry() if error is signals.raised else error)
        finally:
            # Calls that go on in threads may hold locks, so they are part of a turn that hangs.
            if results is None and not turn._token and (jobs := turn._jobs):
                asyncio.gather(*map(asyncio.wrap_future, jobs), return_exceptions=True
                               ).add_done_callback(lambda _: self.finish(token, turn, None))
            else:
                self.finish(token, turn, results)

    def finish(self, token: int, turn: Turn, results: object) -> None:
        turn._token = 0
        self.waiting.discard(turn)
        if self.turns.get(token) is not turn:
            return
        del self.turns[token]
        if self.is_ending():
            self.handle.stop()
        self.handle.finish(token, results)
        self.wake()


class Worker(Turns):
    """Steps the handle when its descriptor is readable."""

    def __init__(self, handle: Handle, begun: Begun, waits: Waits, loop: asyncio.AbstractEventLoop,
                 wake: Callable[[], None]) -> None:
        super().__init__(handle, begun, loop, wake)
        self.waits = waits
        self.timer = loop.call_later(0, self.look)

    def look(self) -> None:
        self.loop.add_reader(self.handle.fileno(), self.wake)
        self.timer = self.loop.call_later(POLL_MS / 1000, self.look)
        self.waits.look()
        self.wake()

    def step(self) -> bool:
        begin, had_tasks = self.loop.time(), bool(self.tasks)
        try:
            return signals.step(self.handle)
        finally:
            if not self.waiting:
                self.waiting_since = begin
            self.follow()
            # With a backlog of plain methods, each await would otherwise last a whole step.
            if had_tasks and (length := self.loop.time() - begin) > LONG_STEP_S:
                self.loop.remove_reader(self.handle.fileno())
                self.timer.cancel()
                self.timer = self.loop.call_later(min(length / 4, STALL_S), self.look)

    def close(self) -> None:
        """After a stop, unfinished turns go back and use up no try."""
        self.handle.stop()
        self.timer.cancel()
        self.loop.remove_reader(self.handle.fileno())
        turns, self.turns = self.turns, {}
        for token, turn in turns.items():
            if turn._token:  # the others hang, which the supervisor must still see
                turn._token = 0
                self.handle.finish(token, None)
        for task in self.tasks.values():
            task.cancel()


def serve_with_own_loop(handle: Handle, begun: Begun, waits: Waits, in_flight: int) -> None:
    """The loop stops for each step, so plain methods find none, and may call asyncio.run()."""
    with asyncio.Runner() as runner:
        loop = runner.get_loop()
        # No turn waits for a thread that another one has. They start on demand.
        loop.set_default_executor(Threads(SPARE_THREADS + in_flight, "asyncio"))
        with contextlib.closing(Worker(handle, begun, waits, loop, loop.stop)) as worker:
            while not worker.step():
                loop.run_forever()


async def serve_in_loop(handle: Handle, begun: Begun, waits: Waits) -> None:
    woken, server = asyncio.Event(), asyncio.current_task()
    begun.to_thread = asyncio.to_thread
    worker = Worker(handle, begun, waits, asyncio.get_running_loop(), woken.set)
    assert server
    # asyncio.run() cancels all tasks at its end, in any order.
    cancelling, before = server.cancelling, server.cancelling()
    worker.is_ending = lambda: cancelling() > before
    with contextlib.closing(worker):
        while not worker.step():
            await woken.wait()
            woken.clear()
