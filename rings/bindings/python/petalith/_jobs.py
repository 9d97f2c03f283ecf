# SPDX-License-Identifier: Apache-2.0
"""The calls that turns run in executors.

Cancelling the future of such a call does not end the call, and asyncio has no way to find it
afterwards. So the loop of a worker gets its own run_in_executor(), which asyncio.to_thread() and
getaddrinfo() use, too. It changes nothing for tasks that no turn has started.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Iterable
from concurrent.futures import Executor, Future
from contextvars import ContextVar
from typing import Any

Job = Future[Any]  # it is done when its call has returned, or can no longer begin

# Gets each job of the present turn, and the future that the turn awaits.
observer: ContextVar[Callable[[Job, asyncio.Future[Any]], None]] = ContextVar("observer")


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
    observe(job, future)
    return future


def track_jobs(loop: asyncio.AbstractEventLoop) -> None:
    plain = loop.run_in_executor
    if getattr(plain, "func", None) is not run_in_executor:
        setattr(loop, "run_in_executor", functools.partial(run_in_executor, plain))


def end_of(jobs: Iterable[Job]) -> asyncio.Future[Any]:
    return asyncio.gather(*map(asyncio.wrap_future, jobs), return_exceptions=True)
