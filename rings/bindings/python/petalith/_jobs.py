# SPDX-License-Identifier: Apache-2.0
"""The calls that turns run in executors.

Cancelling the future of such a call does not end the call, and asyncio has no way to find it
afterwards. So the loop of a worker gets its own run_in_executor(), which asyncio.to_thread() and
getaddrinfo() use, too. It changes nothing for tasks that no turn has started.

A call that goes on although no turn awaits it is a stray. It may hold a thread or a lock for ever.
"""

from __future__ import annotations

import asyncio
import functools
import itertools
import math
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


class Pool:
    """The unfinished jobs of one executor."""

    def __init__(self, executor: Executor | None, loop: asyncio.AbstractEventLoop) -> None:
        self.executor, self.loop = executor, loop
        self.jobs: dict[Job, None] = {}  # the oldest first
        self.awaited: set[Job] = set()  # by turns that run
        self.strays: dict[Job, float] = {}  # each with the time from which it alone is a hang
        self.cancelled: dict[Job, float] = {}  # those strays that were cancelled, and when
        self.moved = 0.0  # when a call has last returned, or was seen to run for a turn
        self.changed = 0.0  # when the strays have last changed
        self.is_wanted = False  # by a turn, since then
        self.patience = 0.0  # of the last such turn

    def size(self) -> int | None:
        """No executor tells its number of threads, but those of Python have this attribute."""
        executor = self.executor or getattr(self.loop, "_default_executor", None)
        return getattr(executor, "_max_workers", None)

    def add(self, job: Job, patience: float) -> None:
        if not self.awaited:
            self.moved = self.loop.time()
        self.jobs[job] = None
        self.awaited.add(job)
        self.is_wanted, self.patience = True, patience

    def leave(self, job: Job, seconds: float = math.inf) -> None:
        """No turn awaits the job any more. It may go on for so long."""
        now, count = self.loop.time(), len(self.strays)
        self.awaited.discard(job)
        if job.done():
            self.jobs.pop(job, None)
            self.strays.pop(job, None)
            self.cancelled.pop(job, None)
            self.moved = self.moved if job.cancelled() else now
        else:
            self.strays[job] = min(self.strays.get(job, math.inf), now + seconds)
            if seconds < math.inf:
                self.cancelled.setdefault(job, now)
        if len(self.strays) != count:
            self.changed, self.is_wanted = now, bool(self.awaited)

    def prune(self) -> None:
        for job in [job for job in self.strays if job.done()]:
            self.leave(job)

    def has_begun(self, job: Job) -> bool:
        """A pool of processes also calls the jobs in its own queue running."""
        unfinished = (each for each in self.jobs if not each.done())
        return job.running() and job in itertools.islice(unfinished, self.size())

    def has_moved(self, seconds: float) -> bool:
        if any(map(self.has_begun, self.awaited)):
            self.moved = self.loop.time()
        return self.loop.time() - self.moved < seconds

    def is_blocked(self) -> bool:
        """Whether the same strays have had all threads for too long, while a turn wanted one."""
        return (self.is_wanted and self.loop.time() - self.changed > self.patience
                and sum(map(self.has_begun, self.strays)) == self.size())

    def cancelled_before(self, time: float) -> list[Job]:
        return [job for job, since in self.cancelled.items() if since < time and not job.done()]

    def has_old_stray(self) -> bool:
        return any(due <= self.loop.time() for due in self.strays.values())
