# SPDX-License-Identifier: Apache-2.0
"""The calls that turns run in executors.

Cancelling the future of such a call does not end the call, and asyncio has no way to find it
afterwards. So the loop of a worker gets its own run_in_executor(), which asyncio.to_thread() and
getaddrinfo() use, too. It changes nothing for tasks that no turn has started.

A call that nobody awaits any more is a stray. Strays do no harm until they have all the threads.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextvars import ContextVar
from typing import Any

Job = Future[Any]  # it is done when its call has returned, or can no longer begin

# Gets each job of the present turn, with its executor and the future that the turn awaits.
observer: ContextVar[Callable[[Executor | None, Job, asyncio.Future[Any]], None]] = ContextVar(
    "observer")


def run_job(job: Job, function: Callable[..., Any], *arguments: Any) -> Any:
    if not job.set_running_or_notify_cancel():
        return None
    try:
        return function(*arguments)
    finally:
        job.set_result(None)


def run_in_executor(plain: Callable[..., asyncio.Future[Any]], executor: Executor | None,
                    func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
    observe = observer.get(None)
    if not observe:
        return plain(executor, func, *args)
    if executor is None:  # the default one is private to the loop
        job: Job = Future()
        future = plain(None, run_job, job, func, *args)
        future.add_done_callback(lambda _: job.cancel())
    else:
        job = executor.submit(func, *args)
        future = asyncio.wrap_future(job)
    observe(executor, job, future)
    return future


def track_jobs(loop: asyncio.AbstractEventLoop) -> None:
    plain = loop.run_in_executor
    if getattr(plain, "func", None) is not run_in_executor:
        setattr(loop, "run_in_executor", functools.partial(run_in_executor, plain))


def lacks_thread(job: Job) -> bool:
    return not job.running() and not job.done()


class Pool:
    """The jobs of one executor."""

    def __init__(self, executor: Executor | None) -> None:
        self.executor = executor
        self.awaited: set[Job] = set()
        self.strays: dict[Job, float] = {}  # each with the time for which it may block the pool
        self.probe: asyncio.Future[Any] | None = None  # an empty call, which needs a free thread
        self.moved = 0.0  # when it last had a thread for something else than strays

    def add(self, job: Job, future: asyncio.Future[Any], patience: float) -> None:
        def leave(_: object) -> None:
            self.awaited.remove(job)
            if not job.done():
                self.strays[job] = patience

        self.awaited.add(job)
        future.add_done_callback(leave)

    def is_blocked(self, loop: asyncio.AbstractEventLoop) -> bool:
        """Whether strays have had all threads for too long. Call this regularly."""
        ended = [job for job in self.strays if job.done()]
        for job in ended:
            del self.strays[job]
        if not self.strays:
            return False
        if self.probe is None or self.probe.done():
            self.moved = loop.time()
            with contextlib.suppress(RuntimeError):  # the executor is shut down
                self.probe = loop.run_in_executor(self.executor, int)
        elif ended or any(job.running() for job in self.awaited):
            self.moved = loop.time()
        return loop.time() - self.moved > max(self.strays.values())
