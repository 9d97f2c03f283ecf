# SPDX-License-Identifier: Apache-2.0
"""The six roles, for programs that wait in their calls."""

from __future__ import annotations

import errno
import time
import types
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, TypeVar

from . import _arrays, _core, _threads
from ._channel import (SHORT_ARRAY_BYTES, Channel, Data, Event, Loan, Reading, Receiving, Request,
                       Subscribing, buffer_of, bytes_of, checked, lend)
from ._skipped import drop_skipped

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, DTypeLike, NDArray

T = TypeVar("T")


def _until_closed(receive: Callable[[float | None], T], timeout: float | None) -> Iterator[T]:
    try:
        while True:
            yield receive(timeout)
    except _core.ClosedError:
        return


class _Blocking(Channel):
    def next_event(self, timeout: float | None = None) -> Event:
        """Wait until a peer comes or goes. The first events name the peers that are there."""
        return Event(*self._handle.event(timeout))

    def wait_for_peers(self, count: int = 1, timeout: float | None = None) -> int:
        """Wait until `count` programs are on the other side, and return their number."""
        return self._await_peers(count, timeout)


class _Lender(_Blocking):
    def loan(self, length: int, timeout: float | None = None) -> Loan:
        """Return space in the channel, to write a message of `length` bytes without a copy."""
        return lend(self, self._handle.loan(length, timeout))

    def loan_array(self, shape: int | Iterable[int], dtype: DTypeLike,
                   timeout: float | None = None) -> Loan:
        """Return space for an array, whose reader also gets its shape and dtype."""
        layout = _arrays.layout_of(shape, dtype)
        return lend(self, self._handle.loan(layout.length, timeout), layout)


class _Writer(_Lender):
    def send(self, data: Data, timeout: float | None = None) -> None:
        """Send a loan, or the bytes of a contiguous object. Wait while the channel is full."""
        self._handle.send(data, timeout)

    def forward(self, message: Any, timeout: float | None = None) -> bool:
        """Pass on the whole message in which a received view, array or record lies.

        Return whether that has needed no copy. A sender copies unless it has references=True.
        """
        return self._handle.forward(message, timeout)

    def acquire(self, length: int, timeout: float | None = None) -> Loan:
        """As loan(), but the writer may have many of these, and send them in any order."""
        return lend(self, self._handle.acquire(length, timeout))

    def acquire_array(self, shape: int | Iterable[int], dtype: DTypeLike,
                      timeout: float | None = None) -> Loan:
        """As acquire(), for an array."""
        layout = _arrays.layout_of(shape, dtype)
        return lend(self, self._handle.acquire(layout.length, timeout), layout)

    def flush(self, timeout: float | None = None) -> None:
        """For NAME@NODE: wait until the channel on that host has all messages."""
        self._handle.flush(timeout)

    def send_many(self, items: Iterable[Data], timeout: float | None = None) -> int:
        """Send bytes-like objects in batches, each as a message, and return how many were sent.

        That is all of them, unless the channel stays full for `timeout` after some were sent.
        """
        messages, sent = tuple(items), 0
        try:
            while batch := messages[sent:sent + _core.BATCH]:
                sent += self._handle.send_many(batch, timeout)
        except TimeoutError:
            if not sent:
                raise
        return sent

    def send_record(self, values: Any, timeout: float | None = None) -> None:
        """Send a struct of the channel's type, from a dict, a tuple or a record."""
        self.send(self._record_bytes(values), timeout)

    def send_array(self, array: ArrayLike, timeout: float | None = None) -> None:
        """Send a copy of an array, with its shape and dtype."""
        whole = _arrays.as_array(array)
        if whole.nbytes <= SHORT_ARRAY_BYTES:
            self.send(_arrays.pack(whole), timeout)
            return
        with self.loan_array(whole.shape, whole.dtype, timeout) as loan:
            loan.array[...] = whole


class _Reader(_Blocking, Reading):
    _thread: Any = types.SimpleNamespace()  # only a Receiver tells its threads apart

    def receive(self, timeout: float | None = None) -> bytes:
        """Wait for the next message, and return a copy of it."""
        self._thread.receives = True
        return self._handle.receive(timeout)

    def receive_many(self, most: int = _core.BATCH, timeout: float | None = None) -> list[bytes]:
        """As receive(), for up to 64 messages of one writer, which are confirmed as one."""
        self._thread.receives = True
        return self._handle.receive_many(most, timeout)

    def receive_view(self, timeout: float | None = None) -> memoryview:
        """Wait for the next message, and return a read-only view of it.

        A large message is not copied. It stays in the channel's memory while the view exists, or
        anything that refers to the view. A reader may hold 256 such messages.
        """
        self._thread.receives = True
        return memoryview(buffer_of(self._handle.take(timeout)))

    def receive_array(self, timeout: float | None = None) -> NDArray[Any]:
        """As receive_view(), for a message of send_array() or loan_array()."""
        self._thread.receives = True
        return _arrays.array_of(self._handle.take(timeout))

    def receive_record(self, timeout: float | None = None) -> Any:
        """As receive_view(), but return a numpy record with the fields of the channel's type."""
        self._thread.receives = True
        return self._record(self._handle.take(timeout))

    def __iter__(self) -> Iterator[bytes]:
        """Repeat receive() until the program closes the channel."""
        return _until_closed(self.receive, None)

    def records(self, timeout: float | None = None) -> Iterator[Any]:
        """Repeat receive_record() until the program closes the channel."""
        return _until_closed(self.receive_record, timeout)

    def views(self, timeout: float | None = None) -> Iterator[memoryview]:
        """Repeat receive_view() until the program closes the channel."""
        return _until_closed(self.receive_view, timeout)

    def arrays(self, timeout: float | None = None) -> Iterator[NDArray[Any]]:
        """Repeat receive_array() until the program closes the channel."""
        return _until_closed(self.receive_array, timeout)


class Sender(_Writer):
    """Sends messages, which stay in the channel until a Receiver has confirmed them."""

    _role = _core.SEND


class Receiver(_Reader, Receiving):
    """Gets the messages of all senders. With shared=True, one receiver of a pool gets each.

    The next receive, confirm() or close() confirms a message. If the program dies or calls abort()
    before that, the next receiver gets the message again.

    Threads that share the object behave like the members of a pool. Each confirms its own message,
    also by ending normally. If an exception ends a thread, its message is delivered again. While
    129 threads work on messages, further ones wait.
    """

    def _begin(self, handle: Any) -> None:
        super()._begin(handle)
        self._thread = _threads.Thread(weakref.ref(self))

    def confirm(self) -> None:
        """Confirm this thread's message now. A thread that never receives confirms the last one."""
        self._handle.confirm(not self._thread.receives)


class Publisher(_Writer):
    """Sends each message to all subscribers. It waits for them only with lossless=True."""

    _role = _core.PUBLISH


class Subscriber(_Reader, Subscribing):
    """Gets the messages that are published after its open. A slow one misses the oldest."""


class Pending:
    """A request of Caller.ask(). Its methods wait for the answer, as those of a future do.

    If the timeout of such a method passes, the request stays open.
    """

    __slots__ = ("_handle", "_id", "_box")

    def __init__(self, handle: _core.Handle, number: int, box: list[Any]) -> None:
        self._handle, self._id, self._box = handle, number, box

    def _answer(self, timeout: float | None) -> Any:
        if not self._box:
            self._handle.collect((self._box,), timeout)
        return checked(self._box[0])

    def result(self, timeout: float | None = None) -> bytes:
        """Return the answer as bytes."""
        answer = self._box[0] = bytes_of(self._answer(timeout))
        return answer

    def view(self, timeout: float | None = None) -> memoryview:
        """Return a read-only view of the answer. Up to 32 large answers are not copied."""
        return memoryview(buffer_of(self._answer(timeout)))

    def array(self, timeout: float | None = None) -> NDArray[Any]:
        """As view(), for an answer of pack() or loan_array()."""
        return _arrays.array_of(self._answer(timeout))

    def done(self) -> bool:
        """Return whether the request has ended, without a wait."""
        try:
            if not self._box:
                self._handle.collect((self._box,), ...)
        except BlockingIOError:
            return False
        return True

    def cancel(self) -> bool:
        """Give the request up. A server may already be working on it. False: it has ended."""
        if self._box or self._handle.closed or not self._handle.cancel(self._id):
            return False
        self._box.append(OSError(errno.ECANCELED, "the request is cancelled"))
        return True


class Caller(_Lender):
    """Sends requests to a Server. Up to 256 may be open, and further ones wait for their turn."""

    _role = _core.CALL

    def call(self, data: Data, timeout: float | None = None) -> bytes:
        """Send a request, and return its answer. NoAnswerError: the server has dropped it."""
        answer = self._handle.call(data, timeout)
        return answer if type(answer) is bytes else bytes_of(checked(answer))

    def call_record(self, values: Any, timeout: float | None = None) -> Any:
        """As call(), with the channel's structs: see send_record() and receive_record()."""
        return self._record(checked(self._handle.call(self._record_bytes(values), timeout)))

    def ask(self, data: Data, timeout: float | None = None) -> Pending:
        """Send a request, and return before its answer. The timeout lasts until the answer."""
        box: list[Any] = []
        number = self._handle.ask(data, box, timeout, timeout)
        return Pending(self._handle, number, box)

    def as_completed(self, requests: Iterable[Pending],
                     timeout: float | None = None) -> Iterator[Pending]:
        """Yield each of these requests when it ends. The timeout is for all of them."""
        begin, left = time.monotonic(), list(requests)
        if any(each._handle is not self._handle for each in left):
            raise ValueError("a request belongs to another caller")
        while left:
            rest = timeout and max(0, begin + timeout - time.monotonic())
            self._handle.collect(tuple(each._box for each in left), rest)
            # A yielded request must not stay alive here: its answer holds memory of the server.
            yield left.pop(next(at for at, each in enumerate(left) if each._box))


class Server(_Blocking):
    """Gets the requests of all callers. With shared=True, one server of a pool gets each."""

    _role = _core.SERVE
    _last: weakref.ref[Request] | None = None

    def _next(self, timeout: float | None) -> Request:
        request = Request(self._handle.take(timeout))
        self._last = weakref.ref(request)
        return request

    def receive(self, timeout: float | None = None) -> Request:
        """Wait for the next request."""
        # After a timeout, the program would still have its variable.
        if timeout is None:
            drop_skipped(self._last)
        return self._next(timeout)

    def __iter__(self) -> Iterator[Request]:
        """Repeat receive() until the program closes the channel."""
        try:
            while True:
                yield self._next(None)
                drop_skipped(self._last)
        except _core.ClosedError:
            return
