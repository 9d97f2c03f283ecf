# SPDX-License-Identifier: Apache-2.0
"""The six roles for asyncio. Each method that may wait is a coroutine, and needs no thread.

    async with petalith.aio.Receiver("orders") as orders:
        async for order in orders:
            print(order)

A cancelled receive has taken no message, a cancelled send has sent none, and a cancelled call gives
its request up. The tasks of one event loop may share an object. A task should not await anything
while it has a loan, because the other tasks would get BufferError for their messages.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Generator, Iterable
from typing import TYPE_CHECKING, Any, TypeVar

from . import _arrays, _core
from ._channel import (SHORT_ARRAY_BYTES, Channel, Data, Loan, Reading, Receiving, Request,
                       Subscribing, buffer_of, bytes_of, checked, lend)

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, DTypeLike, NDArray

__all__ = ["Caller", "Publisher", "Receiver", "Sender", "Server", "Subscriber"]

_T = TypeVar("_T")
_AnyAsync = TypeVar("_AnyAsync", bound="_Async")

# No descriptor reports the death of a program, or a new one on the other side.
_CHECK_S = 0.5
_PEERS_S = 0.02
# Other tasks get their turn after so many calls, even if no call has to wait.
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


class _Async(Channel):
    def _begin(self, handle: Any) -> None:
        super()._begin(handle)
        self._calls = 0
        self._fd = -1
        self._sleepers: set[asyncio.Future[None]] = set()
        # Tasks that must try again stand in line, and the descriptor wakes only the first.
        self._line: asyncio.Lock | None = None
        self._in_line = 0
        self._first: asyncio.Future[None] | None = None

    async def __aenter__(self: _AnyAsync) -> _AnyAsync:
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
        loop = future.get_loop()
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

    async def _retry(self, attempt: Callable[[Any], _T], timeout: float | None) -> _T:
        """Only the task itself makes attempts, so no cancellation can follow a successful one."""
        end = _end_of(timeout)
        if self._fd < 0:
            self._fd = self.fileno()
        self._calls += 1
        if not self._calls % _BURST:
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

    async def wait_for_peers(self, count: int = 1, timeout: float | None = None) -> int:
        """Wait until `count` programs are on the other side, and return their number."""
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

    async def flush(self, timeout: float | None = None) -> None:
        """For NAME@NODE: wait until the channel on that host has all messages."""
        await self._retry(self._handle.flush, timeout)

    async def send_array(self, array: ArrayLike, timeout: float | None = None) -> None:
        """Send a copy of an array, with its shape and dtype."""
        whole = _arrays.as_array(array)
        if whole.nbytes <= SHORT_ARRAY_BYTES:
            await self.send(_arrays.pack(whole), timeout)
            return
        async with self.loan_array(whole.shape, whole.dtype, timeout) as loan:
            loan.array[...] = whole


class _Reader(_Async, Reading):
    async def receive(self, timeout: float | None = None) -> bytes:
        """Wait for the next message, and return a copy of it."""
        return await self._retry(self._handle.receive, timeout)

    async def receive_view(self, timeout: float | None = None) -> memoryview:
        """Wait for the next message, and return a read-only view, without a copy of a large one."""
        return memoryview(buffer_of(await self._retry(self._handle.take, timeout)))

    async def receive_array(self, timeout: float | None = None) -> NDArray[Any]:
        """As receive_view(), for a message of send_array() or loan_array()."""
        return _arrays.unpack(buffer_of(await self._retry(self._handle.take, timeout)))

    def __aiter__(self) -> AsyncIterator[bytes]:
        """Repeat receive() until the program closes the channel."""
        return _until_closed(self.receive, None)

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
    """petalith.Receiver for asyncio."""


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
        end, box = _end_of(timeout), _Box()
        if self._fd < 0:
            self._fd = self.fileno()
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

    async def call_view(self, data: Data, timeout: float | None = None) -> memoryview:
        """As call(), but return a read-only view, without a copy of a large answer."""
        return memoryview(buffer_of(await self._call(data, timeout)))


class Server(_Async):
    """petalith.Server for asyncio. Request.reply() does not wait, so it is no coroutine."""

    _role = _core.SERVE

    async def receive(self, timeout: float | None = None) -> Request:
        """Wait for the next request."""
        return Request(await self._retry(self._handle.take, timeout))

    def __aiter__(self) -> AsyncIterator[Request]:
        """Repeat receive() until the program closes the channel."""
        return _until_closed(self.receive, None)
