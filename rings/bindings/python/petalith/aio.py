# SPDX-License-Identifier: Apache-2.0
"""The six roles for asyncio. Each method that may wait returns a coroutine.

    async with petalith.aio.Receiver("orders") as orders:
        async for order in orders:
            print(order)

A cancelled receive has taken no message, a cancelled send has sent none, and a cancelled call gives
its request up. The tasks of one event loop may share an object. A task should not await anything
while it has a loan, because the other tasks would get BufferError for their messages.

Inside an event loop, a thread opens NAME@NODE. `async with`, or else the first call, awaits that
open and raises its error. Nothing else needs a thread.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import errno
import math
import threading
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator, Iterable
from typing import TYPE_CHECKING, Any, TypeVar

from . import _arrays, _core
from ._channel import (SHORT_ARRAY_BYTES, Channel, Data, Event, Loan, Reading, Receiving, Request,
                       Subscribing, buffer_of, bytes_of, checked, lend)
from ._skipped import drop_skipped

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, DTypeLike, NDArray

__all__ = ["Caller", "Publisher", "Receiver", "Sender", "Server", "Subscriber"]

_T = TypeVar("_T")
_AnyAsync = TypeVar("_AnyAsync", bound="_Async")

# No descriptor reports the death of a program, or a new one on the other side.
_CHECK_S = 0.5
_PEERS_S = 0.02
_FLUSH_S = 0.001
# Other tasks get their turn after so many calls, or twice as many, even if no call has to wait.
_BURST = 64


def _end_of(timeout: float | None) -> float:
    if timeout is not None and not timeout >= 0:
        raise ValueError(f"the timeout is {timeout!r}, expected seconds from 0, or None")
    return math.inf if timeout is None else asyncio.get_running_loop().time() + timeout


def _left_until(end: float) -> float:
    return max(0, end - asyncio.get_running_loop().time())


def _wake(future: asyncio.Future[None] | None) -> None:
    if future and not future.done():
        future.set_result(None)


async def _until_closed(receive: Callable[[float | None], Awaitable[_T]],
                        timeout: float | None) -> AsyncIterator[_T]:
    try:
        while True:
            yield await receive(timeout)
    except _core.ClosedError:
        return


def _current_task() -> asyncio.Task[Any] | None:
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None


def _has_failed(task: asyncio.Task[Any] | None) -> bool:
    # Task.exception() would suppress asyncio's report of an exception that nobody retrieves.
    return bool(task and (task.cancelled() or getattr(task, "_exception", None) is not None))


class _Opening:
    """Stands in for a handle while a thread waits for the router of another host."""

    def __init__(self, open_handle: Callable[[], _core.Handle]) -> None:
        self.closed = False
        self.future: concurrent.futures.Future[_core.Handle] = concurrent.futures.Future()
        self.future.set_running_or_notify_cancel()
        threading.Thread(target=self._run, args=(open_handle,), daemon=True).start()

    def _run(self, open_handle: Callable[[], _core.Handle]) -> None:
        try:
            self.future.set_result(open_handle())
        except Exception as error:
            self.future.set_exception(error)

    def close(self, finish: bool) -> None:
        def close_handle(future: concurrent.futures.Future[_core.Handle]) -> None:
            if not future.exception():
                future.result().close(finish)
        self.closed = True
        self.future.add_done_callback(close_handle)

    def __getattr__(self, name: str) -> Any:
        if self.closed:
            raise _core.ClosedError("the channel is closed")
        return getattr(self.future.result(), name)


class _Async(Channel):
    def _open(self) -> Any:
        return _Opening(super()._open) if "@" in self.name and _current_task() else super()._open()

    async def _opened(self) -> None:
        opening: Any = self._handle
        if isinstance(opening, _Opening) and not opening.closed:
            self._handle = await asyncio.wrap_future(opening.future)

    def _begin(self, handle: Any) -> None:
        super()._begin(handle)
        self._calls = 0
        self._burster: weakref.ref[asyncio.Task[Any]] | None = None
        self._fd = -1
        self._sleepers: set[asyncio.Future[None]] = set()
        # Tasks that must try again stand in line, and the descriptor wakes only the first.
        self._line: asyncio.Lock | None = None
        self._in_line = 0
        self._first: asyncio.Future[None] | None = None

    async def __aenter__(self: _AnyAsync) -> _AnyAsync:
        await self._opened()
        return self.__enter__()

    async def __aexit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        self.__exit__(kind)

    def _close(self, finish: bool) -> None:
        sleepers, self._sleepers = self._sleepers, set()
        for future in sleepers:
            if not future.get_loop().is_closed():
                future.get_loop().remove_reader(self._fd)
                _wake(future)
        super()._close(finish)

    def _on_readable(self) -> None:
        _wake(self._first)

    async def _sleep(self, future: asyncio.Future[None], seconds: float) -> None:
        loop, seconds = future.get_loop(), min(seconds, self.fd_timeout)
        if not self._sleepers:
            loop.add_reader(self._fd, self._on_readable)
        self._sleepers.add(future)
        timer = loop.call_later(min(seconds, _CHECK_S), _wake, future)
        try:
            await future
        finally:
            timer.cancel()
            if future in self._sleepers:
                self._sleepers.remove(future)
                if not self._sleepers:
                    loop.remove_reader(self._fd)

    def _is_in_burst(self) -> bool:
        """A task that has only just begun must not yield, or later tasks would overtake it."""
        task, last = _current_task(), self._burster and self._burster()
        self._burster = weakref.ref(task) if task else None
        return task is last

    async def _retry(self, attempt: Callable[[Any], _T], timeout: float | None) -> _T:
        """Only the task itself makes attempts, so no cancellation can follow a successful one."""
        if self._fd < 0:
            await self._opened()
            self._fd = self.fileno()
        end = _end_of(timeout)
        self._calls += 1
        if not self._calls % _BURST and self._is_in_burst():
            await asyncio.sleep(0)
        if not self._in_line or not self._line:
            try:
                return attempt(...)
            except BlockingIOError:
                self._line = asyncio.Lock()
        self._in_line += 1
        try:
            return await self._wait_in(self._line, attempt, end)
        finally:
            self._in_line -= 1

    async def _wait_in(self, line: asyncio.Lock, attempt: Callable[[Any], _T], end: float) -> _T:
        has_tried = self._in_line == 1
        try:
            async with asyncio.timeout_at(None if has_tried or end == math.inf else end):
                await line.acquire()
        except TimeoutError:
            pass
        else:
            try:
                while left := _left_until(end):
                    if has_tried:
                        self._first = asyncio.get_running_loop().create_future()
                        await self._sleep(self._first, left)
                    try:
                        return attempt(...)
                    except BlockingIOError:
                        has_tried = True
            finally:
                line.release()
        # If this attempt fails, its TimeoutError says who holds the channel up.
        return attempt(0)

    async def next_event(self, timeout: float | None = None) -> Event:
        """Wait until a peer comes or goes. The first events name the peers that are there."""
        await self._opened()
        end = _end_of(timeout)
        while left := _left_until(end):
            try:
                return Event(*self._handle.event(...))
            except BlockingIOError:
                await asyncio.sleep(min(left, _PEERS_S))
        return Event(*self._handle.event(0))

    async def wait_for_peers(self, count: int = 1, timeout: float | None = None) -> int:
        """Wait until `count` programs are on the other side, and return their number."""
        await self._opened()
        end = _end_of(timeout)
        while self.peers < count and (left := _left_until(end)):
            await asyncio.sleep(min(left, _PEERS_S))
        return self._await_peers(count, 0)


class _Lending:
    """A loan to come: `async with` sends it at the end of the block, and `await` returns it."""

    def __init__(self, channel: _Async, length: int, layout: _arrays.Layout | None,
                 timeout: float | None) -> None:
        self._channel, self._length, self._layout, self._timeout = channel, length, layout, timeout

    def __await__(self) -> Generator[Any, None, Loan]:
        return self._get().__await__()

    async def _get(self) -> Loan:
        channel = self._channel
        ticket = await channel._retry(lambda wait: channel._handle.loan(self._length, wait),
                                      self._timeout)
        return lend(channel, ticket, self._layout)

    async def __aenter__(self) -> Loan:
        self._loan = await self._get()
        return self._loan

    async def __aexit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        self._loan.__exit__(kind)


class _Lender(_Async):
    def loan(self, length: int, timeout: float | None = None) -> _Lending:
        """Space to write `length` bytes without a copy, for `async with` or `await`."""
        return _Lending(self, length, None, timeout)

    def loan_array(self, shape: int | Iterable[int], dtype: DTypeLike,
                   timeout: float | None = None) -> _Lending:
        """As loan(), for an array, whose reader also gets its shape and dtype."""
        layout = _arrays.layout_of(shape, dtype)
        return _Lending(self, layout.length, layout, timeout)

    async def _send(self, attempt: Callable[[Any], _T], data: Data, timeout: float | None) -> _T:
        # The tasks in the line may be waiting for the space that this loan has.
        if isinstance(data, Loan):
            try:
                return attempt(...)
            except BlockingIOError:
                pass
        return await self._retry(attempt, timeout)


class _Writer(_Lender):
    async def send(self, data: Data, timeout: float | None = None) -> None:
        """Send a loan, or the bytes of a contiguous object. Wait while the channel is full."""
        await self._send(lambda wait: self._handle.send(data, wait), data, timeout)

    async def forward(self, message: Any, timeout: float | None = None) -> bool:
        """Pass on the message of a received view or array. Return whether it needed no copy."""
        return await self._retry(lambda wait: self._handle.forward(message, wait), timeout)

    async def flush(self, timeout: float | None = None) -> None:
        """For NAME@NODE: wait until the channel on that host has all messages."""
        await self._opened()
        end, pause = _end_of(timeout), _FLUSH_S
        # A place in the line would hold up the sends of other tasks.
        while left := _left_until(end):
            try:
                return self._handle.flush(...)
            except BlockingIOError:
                _wake(self._first)  # whose wake-up this attempt may have used
            await asyncio.sleep(min(left, pause))
            pause = min(2 * pause, _PEERS_S)
        self._handle.flush(0)

    async def send_many(self, items: Iterable[Data], timeout: float | None = None) -> int:
        """Send bytes-like objects in batches, each as a message, and return how many were sent.

        That is all of them, unless the channel stays full for `timeout` after some were sent.
        """
        messages, sent = tuple(items), 0
        try:
            while batch := messages[sent:sent + _core.BATCH]:
                sent += await self._retry(lambda wait: self._handle.send_many(batch, wait), timeout)
        except TimeoutError:
            if not sent:
                raise
        return sent

    async def send_record(self, values: Any, timeout: float | None = None) -> None:
        """Send a struct of the channel's type, from a dict, a tuple or a record."""
        await self._opened()
        await self.send(self._record_bytes(values), timeout)

    async def send_array(self, array: ArrayLike, timeout: float | None = None) -> None:
        """Send a copy of an array, with its shape and dtype."""
        whole = _arrays.as_array(array)
        if whole.nbytes <= SHORT_ARRAY_BYTES:
            await self.send(_arrays.pack(whole), timeout)
            return
        async with self.loan_array(whole.shape, whole.dtype, timeout) as loan:
            loan.array[...] = whole


class _Reader(_Async, Reading):
    def _receive(self, method: str, convert: Callable[[Any], _T], timeout: float | None,
                 *arguments: int) -> Coroutine[Any, Any, _T]:
        async def receive() -> _T:
            return convert(await self._retry(
                lambda wait: getattr(self._handle, method)(*arguments, wait), timeout))
        return receive()

    def receive(self, timeout: float | None = None) -> Coroutine[Any, Any, bytes]:
        """Wait for the next message, and return a copy of it."""
        return self._receive("receive", bytes, timeout)

    def receive_many(self, most: int = _core.BATCH,
                     timeout: float | None = None) -> Coroutine[Any, Any, list[bytes]]:
        """As receive(), for up to 64 messages of one writer, which are confirmed as one."""
        return self._receive("receive_many", list, timeout, most)

    def receive_view(self, timeout: float | None = None) -> Coroutine[Any, Any, memoryview]:
        """Wait for the next message, and return a read-only view, without a copy of a large one."""
        return self._receive("take", lambda taken: memoryview(buffer_of(taken)), timeout)

    def receive_array(self, timeout: float | None = None) -> Coroutine[Any, Any, NDArray[Any]]:
        """As receive_view(), for a message of send_array() or loan_array()."""
        return self._receive("take", _arrays.array_of, timeout)

    def receive_record(self, timeout: float | None = None) -> Coroutine[Any, Any, Any]:
        """As receive_view(), but return a numpy record with the fields of the channel's type."""
        return self._receive("take", self._record, timeout)

    def __aiter__(self) -> AsyncIterator[bytes]:
        """Repeat receive() until the program closes the channel."""
        return _until_closed(self.receive, None)

    def records(self, timeout: float | None = None) -> AsyncIterator[Any]:
        """Repeat receive_record() until the program closes the channel."""
        return _until_closed(self.receive_record, timeout)

    def views(self, timeout: float | None = None) -> AsyncIterator[memoryview]:
        """Repeat receive_view() until the program closes the channel."""
        return _until_closed(self.receive_view, timeout)

    def arrays(self, timeout: float | None = None) -> AsyncIterator[NDArray[Any]]:
        """Repeat receive_array() until the program closes the channel."""
        return _until_closed(self.receive_array, timeout)


class Sender(_Writer):
    """petalith.Sender for asyncio."""

    _role = _core.SEND


class Receiver(_Reader, Receiving):
    """petalith.Receiver for asyncio. Tasks that share it behave like the members of a pool.

    A task confirms its own message: by its next receive, by confirm(), or by ending normally. If
    it fails or is cancelled first, the message is delivered again. While 129 tasks work on
    messages, further ones wait.
    """

    def _begin(self, handle: Any) -> None:
        super()._begin(handle)
        self._workers: set[asyncio.Task[Any]] = set()
        self._vacancy = asyncio.Event()
        # A task must not keep a forgotten receiver open.
        retire = weakref.WeakMethod(self._retire)
        self._on_done = lambda task: (method := retire()) and method(task)

    def _for(self, task: asyncio.Task[Any] | None) -> _core.Handle:
        if type(self._handle) is not _core.Handle:
            self._handle.check()  # which opens the channel in a child
        self._handle.task = id(task) if task else _core.NO_TASK
        return self._handle

    def _own(self) -> _core.Handle:
        return self._for(_current_task())

    def _retire(self, task: asyncio.Task[Any]) -> None:
        if task in self._workers:
            self._workers.remove(task)
            self._vacancy.set()
            self._for(task).retire(_has_failed(task))

    def _confirm_for(self, task: asyncio.Task[Any] | None) -> None:
        self._for(task).confirm(not task)
        self._vacancy.set()

    def _receive(self, method: str, convert: Callable[[Any], _T], timeout: float | None,
                 *arguments: int) -> Coroutine[Any, Any, _T]:
        # The message belongs to the task that calls, even if wait_for() runs this in another one.
        task = _current_task()

        def attempt(wait: Any) -> Any:
            taken = getattr(self._for(task), method)(*arguments, wait)
            if task and task not in self._workers:
                self._workers.add(task)
                task.add_done_callback(self._on_done)
            return taken

        async def receive() -> _T:
            end = _end_of(timeout)
            self._confirm_for(task)
            while True:
                try:
                    return convert(await self._retry(attempt, timeout and _left_until(end)))
                except OSError as error:
                    if error.errno != errno.EUSERS or not self._workers - {task}:
                        raise
                self._vacancy.clear()
                async with asyncio.timeout_at(None if timeout is None else end):
                    await self._vacancy.wait()
        return receive()

    def confirm(self) -> None:
        """Confirm this task's message now."""
        self._confirm_for(_current_task())

    def _close(self, finish: bool) -> None:
        try:
            for task in list(self._workers):
                task.remove_done_callback(self._on_done)
                if task.done():
                    self._retire(task)
        finally:
            self._workers.clear()
            self._vacancy.set()
            super()._close(finish)


class Publisher(_Writer):
    """petalith.Publisher for asyncio."""

    _role = _core.PUBLISH


class Subscriber(_Reader, Subscribing):
    """petalith.Subscriber for asyncio."""


class _Box(list[Any]):
    """Gets the result of a request, and wakes its task."""

    future: asyncio.Future[None] | None = None

    def append(self, result: Any) -> None:
        super().append(result)
        _wake(self.future)


class Caller(_Lender):
    """petalith.Caller for asyncio. Each task has an open request of its own."""

    _role = _core.CALL

    def _collect(self) -> None:
        try:
            self._handle.collect((), ...)
        except BlockingIOError:
            pass

    def _on_readable(self) -> None:
        super()._on_readable()
        try:
            self._collect()
        except OSError:
            # Each task meets the error itself.
            for future in self._sleepers:
                _wake(future)

    async def _call(self, data: Data, timeout: float | None) -> Any:
        if self._fd < 0:
            await self._opened()
            self._fd = self.fileno()
        end, box = _end_of(timeout), _Box()
        number = await self._send(
            lambda wait: self._handle.ask(data, box, wait, _left_until(end)), data, timeout)
        try:
            self._collect()
            while not box:
                box.future = asyncio.get_running_loop().create_future()
                # The library ends the request when its time has passed.
                await self._sleep(box.future, _left_until(end) + 0.001)
                if not box:
                    self._collect()
        finally:
            if not box and not self.closed:
                self._handle.cancel(number)
            _wake(self._first)
        return checked(box[0])

    async def call(self, data: Data, timeout: float | None = None) -> bytes:
        """Send a request, and return its answer. NoAnswerError: the server has dropped it."""
        return bytes_of(await self._call(data, timeout))

    async def call_record(self, values: Any, timeout: float | None = None) -> Any:
        """As call(), with the channel's structs: see send_record() and receive_record()."""
        await self._opened()
        return self._record(await self._call(self._record_bytes(values), timeout))

    async def call_view(self, data: Data, timeout: float | None = None) -> memoryview:
        """As call(), but return a read-only view, without a copy of a large answer."""
        return memoryview(buffer_of(await self._call(data, timeout)))


class Server(_Async):
    """petalith.Server for asyncio. Request.reply() does not wait, so it is no coroutine."""

    _role = _core.SERVE
    _last: weakref.ref[Request] | None = None

    async def receive(self, timeout: float | None = None) -> Request:
        """Wait for the next request."""
        request = Request(await self._retry(lambda wait: self._handle.take(wait), timeout))
        self._last = weakref.ref(request)
        return request

    async def __aiter__(self) -> AsyncIterator[Request]:
        """Repeat receive() until the program closes the channel."""
        try:
            while True:
                yield await self.receive()
                drop_skipped(self._last)
        except _core.ClosedError:
            return
