# SPDX-License-Identifier: Apache-2.0
"""The parts that all roles share, with and without asyncio."""

from __future__ import annotations

import errno
import os
import threading
import weakref
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple, TypeVar, Union

from . import _arrays, _core, _types
from ._look import FLAGS, Memory, Snapshot, memory_from, snapshot_from

if TYPE_CHECKING:
    import array
    import mmap

    from numpy.typing import DTypeLike, NDArray

Data = Union[bytes, bytearray, memoryview, "array.array[Any]", "mmap.mmap", "NDArray[Any]", "Loan"]
AnyChannel = TypeVar("AnyChannel", bound="Channel")

# send_array() uses a loan for a longer array, and so copies the array only once.
SHORT_ARRAY_BYTES = 1 << 15

_channels: weakref.WeakSet[Channel] = weakref.WeakSet()


class Event(NamedTuple):
    """A program on the other side has joined, or else has closed the channel or died.

    peer, pid, program: its seat, PID and name; 0 or empty for a program of another host
    peers: the number of programs on the other side after this event
    """

    joined: bool
    peer: int
    peers: int
    pid: int
    program: str


class _Unopened:
    """Stands in for the handle of a channel that came from another process, until its first use."""

    def __init__(self, channel: Channel) -> None:
        self._channel = weakref.proxy(channel)
        self._lock = threading.Lock()
        self.closed = False

    def close(self, finish: bool) -> None:
        with self._lock:
            self.closed = True
        if self._channel._handle is not self:
            self._channel._handle.close(finish)

    def __getattr__(self, name: str) -> Any:
        with self._lock:
            if self.closed:
                raise _core.ClosedError("the channel is closed")
            if self._channel._handle is self:
                self._channel._handle = _core.Handle(*self._channel._setup)
        return getattr(self._channel._handle, name)


def _after_fork() -> None:
    for channel in list(_channels):
        if not channel.closed:
            channel._begin(_Unopened(channel))


os.register_at_fork(after_in_child=_after_fork)


class Channel:
    """An opening of a channel: the base class of all roles.

    A `with` block closes the channel. If an exception ends the block, it calls abort() instead.

    Threads may share the object. A child process gets it by fork or as a pickled argument, and then
    opens the channel for itself at the first use. The parent keeps its seat, so a reader should
    rather be opened in the child.

    The calls of threads are serialized, but a wait releases the GIL and blocks nobody. A signal's
    handler runs within 0.1 s. While several threads hold messages, batches have one message.

    A view stays valid after the next receive, and gets a private copy at close() or a fork. Small
    ones are copies anyway: up to 4 KiB, or a quarter of the ring after send(). A subscriber that
    writes to a view, as numpy.add.at does, gets SIGSEGV, and the message stays intact. A consumer
    of DLPack keeps an array's buffer valid, and its loan cannot be sent meanwhile.

    After a MemoryError, the next receive returns the message. A receiver that is never closed gives
    a ResourceWarning.
    """

    _role: ClassVar[int]
    _handle: _core.Handle

    def __init__(self, name: str, *, folder: str | os.PathLike[str] | None = None,
                 shared: bool = False, lossless: bool = False, replay: bool = False,
                 spin: bool = False, ring_bytes: int = 0, arena_bytes: int = 0,
                 huge_pages: bool = False, nodes: Iterable[int] = (), slow_tier: bool = False,
                 device: str | os.PathLike[str] | None = None, fixed: bool = False,
                 newest: bool = False, history: int = 0, alignment: int = 0,
                 times: bool = False, lossy: bool = False, no_wake: bool = False,
                 references: bool = False, latest: bool = False, keys: int = 0,
                 key_bytes: int = 0, value_bytes: int = 0,
                 message_type: _types.Type | DTypeLike = None,
                 answer_type: _types.Type | DTypeLike = None) -> None:
        """Open the channel, and create it if it does not exist.

        name: 1 to 100 letters, digits, '.', '_' and '-'
        folder: by default $PETAL_CHANNEL_DIR, or else /dev/shm/petalith.UID
        shared: join a pool of receivers or servers, or allow other publishers
        lossless: publishers wait for this subscriber, or this publisher waits for all subscribers
        replay: this subscriber begins with the oldest message that the channel still has
        spin: never sleep in a wait, which then uses a whole CPU
        ring_bytes: size of the ring of each writer; 0: 256 KiB
        arena_bytes: space for the unread large messages of each writer; 0: 64 MiB, or two messages
        huge_pages, nodes, slow_tier, device: the messages lie in huge pages, on these NUMA nodes,
            on the nearest node without CPUs, or on this DAX device
        fixed: allocate the ring and the arena at the open, and never resize them
        newest: this subscriber skips to each publisher's newest message
        times: a writer reads the clock for each message, and a reader asks its writers to
        lossy: this publisher waits for no subscriber, and refuses later lossless ones
        no_wake: this publisher wakes nobody, so its subscribers poll
        references: this sender forwards without a copy
        keys: this publisher keeps the last message of up to so many keys
        key_bytes, value_bytes: with `keys`, each message begins with a key of `key_bytes` (0: 8),
            and has at most `value_bytes` (0: 256)
        latest: this subscriber gets each key's last message instead of those that it has missed
        history: a publisher retains its last N messages, and a subscriber begins with the last N
        alignment: of payloads that are written or read in place, in bytes
        message_type, answer_type: a Type, or a numpy dtype with fields. The open fails if the
            channel has another type. Without them, records have the type that others declare.
        """
        wishes = {"spin": spin, "replay": replay, "shared": shared, "lossless": lossless,
                  "huge_pages": huge_pages, "slow_tier": slow_tier, "fixed": fixed,
                  "newest": newest, "times": times, "lossy": lossy, "no_wake": no_wake,
                  "references": references, "latest": latest}
        numbers = set(nodes)
        if not all(0 <= node < 64 for node in numbers):
            raise ValueError(f"the nodes are {sorted(numbers)}, expected numbers from 0 to 63")
        if ring_bytes < 0 or arena_bytes < 0:
            raise ValueError(f"a size is {min(ring_bytes, arena_bytes)}, expected bytes from 0")
        self._setup = (name, self._role, sum(FLAGS[each] for each in wishes if wishes[each]),
                       ring_bytes, arena_bytes, folder and os.path.abspath(folder), device,
                       sum(1 << node for node in numbers), _types.declared(message_type),
                       _types.declared(answer_type), history, alignment, keys, key_bytes,
                       value_bytes)
        self._begin(self._open())

    def _open(self) -> Any:
        return _core.Handle(*self._setup)

    def _begin(self, handle: Any) -> None:
        self._handle = handle
        _channels.add(self)

    def __getstate__(self) -> Any:
        if self.closed:
            raise _core.ClosedError("the channel is closed")
        return self._setup

    def __setstate__(self, setup: Any) -> None:
        self._setup = setup
        self._begin(_Unopened(self))

    def __repr__(self) -> str:
        return f"<{'closed ' if self.closed else ''}{type(self).__name__} {self.name!r}>"

    def arena(self) -> tuple[int, int]:
        """The address and size of a fixed writer's arena, or of a fixed reader's last view."""
        return self._handle.arena()

    def __enter__(self: AnyChannel) -> AnyChannel:
        self._handle.check()  # which also opens the channel in a child
        return self

    def __exit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        if kind is None:
            self.close()
        else:
            self.abort()

    def close(self) -> None:
        """Close the channel, and confirm the last message. Other threads' waits raise ClosedError.

        Views and arrays stay valid: each one that still exists gets a private copy of its memory.
        """
        self._close(True)

    def abort(self) -> None:
        """Close the channel, but leave unconfirmed messages and unanswered requests to others."""
        self._close(False)

    def _close(self, finish: bool) -> None:
        self._handle.close(finish)

    @property
    def name(self) -> str:
        """The channel's name."""
        return self._setup[0]

    @property
    def closed(self) -> bool:
        """Whether the program has closed the channel."""
        return self._handle.closed

    @property
    def peers(self) -> int:
        """The number of living programs on the other side."""
        return self._handle.peers(0, 0)

    def _await_peers(self, count: int, timeout: float | None) -> int:
        try:
            return self._handle.peers(count, timeout)
        except TimeoutError:
            raise TimeoutError(errno.ETIMEDOUT, "the number of programs on the other side of the "
                               f"channel '{self.name}' is {self.peers}, expected {count}") from None

    @property
    def memory(self) -> Memory:
        """The memory that the channel has got."""
        return memory_from(self._handle.memory())

    @property
    def message_type(self) -> _types.Type | None:
        """The type of the messages or requests that this program or another one has declared."""
        raw = self._handle.type(False)
        return _types.Type(*raw) if raw else None

    @property
    def answer_type(self) -> _types.Type | None:
        """As message_type, for the answers of a server."""
        raw = self._handle.type(True)
        return _types.Type(*raw) if raw else None

    def _record(self, taken: Any) -> Any:
        return _types.record_over(buffer_of(taken), self._handle.type(self._role == _core.CALL))

    def _record_bytes(self, values: Any) -> bytes:
        return _types.record_bytes(values, self._handle.type(False), bool(self._setup[8]))

    def look(self) -> Snapshot:
        """Take a snapshot of the channel's counters and programs."""
        return snapshot_from(self._handle.look())

    def fileno(self) -> int:
        """Return a descriptor for select and poll.

        When it is readable, repeat the call with timeout=0 until that raises TimeoutError. Also
        try after fd_timeout, because the descriptor does not report the death of another program.
        """
        return self._handle.fileno()

    @property
    def fd_timeout(self) -> float:
        """Seconds for which to wait on fileno(): 1, or 0.001 beside a publisher with `no_wake`."""
        return self._handle.fd_timeout


class Reading(Channel):
    """The facts that a receiver or a subscriber knows about its messages."""

    def _own(self) -> _core.Handle:
        """The handle, for a call about the caller's own message."""
        return self._handle

    @property
    def peer(self) -> int:
        """The seat of the last message's writer, from 1; 0 for a channel's only publisher."""
        return self._own().peer

    @property
    def sent_ns(self) -> int | None:
        """When the last message was sent, by time.monotonic_ns(); exact with the option `times`."""
        return self._own().sent_ns


class Receiving(Reading):
    _role = _core.RECEIVE

    @property
    def again(self) -> bool:
        """Whether another receiver died or failed while it was working on the last message."""
        return self._own().again


class Subscribing(Reading):
    _role = _core.SUBSCRIBE

    @property
    def lost(self) -> int:
        """The number of messages that this subscriber has missed since its open."""
        return self._handle.lost

    @property
    def is_latest(self) -> bool:
        """Whether the last message is a key's last value, which stands for missed messages."""
        return self._handle.is_latest

    @property
    def gaps(self) -> int:
        """How often messages may have gone missing that `lost` cannot count, as in a far reboot."""
        return self._handle.gaps


def bytes_of(taken: bytes | _core.Ticket) -> bytes:
    return taken if isinstance(taken, bytes) else taken.read()


def buffer_of(taken: Any) -> Any:
    """The bytes of a result of Handle.take()."""
    return taken if type(taken) is bytes else taken.buffer()


class Loan:
    """Space in a channel, in which the program writes a message without a copy.

        with publisher.loan_array((1080, 1920, 3), "uint8") as loan:
            camera.read_into(loan.array)

    The end of the block sends the loan, unless an exception ends it. The program may also pass the
    loan as the data of send(), call(), ask() or reply(). The space may contain an earlier message.

    No view or array of the loan may exist when the loan is sent, because a write through it would
    change the message under its readers. Otherwise the call raises BufferError, and sends nothing.

    A channel has one loan() at a time. Other threads wait with their messages until it is sent.
    """

    __slots__ = ("_loan", "_layout", "_send")

    def __init__(self, ticket: _core.Ticket, layout: _arrays.Layout | None,
                 send: Callable[[Loan], object] | None) -> None:
        self._loan, self._layout, self._send = ticket, layout, send
        if layout:
            ticket.begin(layout.header)

    @property
    def view(self) -> memoryview:
        """A new writable view of the whole message."""
        return memoryview(self._loan.buffer())

    @property
    def array(self) -> NDArray[Any]:
        """A new writable array over the space, for a loan of loan_array()."""
        if not self._layout:
            raise ValueError("the loan has no shape, expected a loan of loan_array()")
        return self._loan.array(self._layout)

    def __len__(self) -> int:
        return self._loan.length

    def shorten(self, length: int) -> None:
        """Send only the first `length` bytes."""
        self._loan.shorten(length)

    def drop(self) -> None:
        """Give the space back without sending it."""
        self._loan.drop()

    def __enter__(self) -> Loan:
        return self

    def __exit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        try:
            if kind is None and not self._loan.spent:
                if not self._send:
                    raise ValueError("the loan was not sent, expected call(loan) or ask(loan)")
                self._send(self)
        finally:
            self.drop()


def lend(channel: Channel, ticket: _core.Ticket, layout: _arrays.Layout | None = None) -> Loan:
    """The loan of a writer. To send it takes no wait."""
    if channel._role == _core.CALL:
        return Loan(ticket, layout, None)
    return Loan(ticket, layout, lambda loan: ticket.handle.send(loan, None))


class Request:
    """A caller's request. The server may hold many, and answer them in any order, by any thread.

    If the server dies or calls abort() first, another server gets the request. If the server lets
    go of the object without an answer, as `continue` does, the caller gets NoAnswerError.
    """

    __slots__ = ("_ticket", "_data", "__weakref__")

    def __init__(self, ticket: _core.Ticket) -> None:
        self._ticket = ticket
        self._data: bytes | None = None

    @property
    def data(self) -> bytes:
        """The request as bytes. After the answer, it exists only if the program has read it."""
        if self._data is None:
            self._data = self._ticket.read()
        return self._data

    @property
    def view(self) -> memoryview:
        """A read-only view of the request, which stays valid after the answer."""
        return memoryview(self._ticket.buffer())

    @property
    def array(self) -> NDArray[Any]:
        """The read-only array in the request, which stays valid after the answer."""
        return _arrays.array_of(self._ticket)

    @property
    def again(self) -> bool:
        """Whether another server died or failed while it had this request."""
        return self._ticket.again

    @property
    def peer(self) -> int:
        """The caller's seat, from 1."""
        return self._ticket.peer

    @property
    def record(self) -> Any:
        """The request as a read-only numpy record of the channel's type."""
        return _types.record_over(self._ticket.buffer(), self._ticket.handle.type(False))

    def reply_record(self, values: Any) -> None:
        """Answer with a struct of the channel's answer type, from a dict, a tuple or a record."""
        self.reply(_types.record_bytes(values, self._ticket.handle.type(True)))

    def reply(self, data: Data) -> None:
        """Answer the request. The call does not wait for the caller."""
        self._ticket.reply(data)

    def drop(self) -> None:
        """Finish the request without an answer: the caller gets NoAnswerError."""
        self._ticket.drop()

    def loan(self, length: int) -> Loan:
        """Return space for the answer."""
        return Loan(self._ticket.handle.loan(length, None), None, self.reply)

    def loan_array(self, shape: int | Iterable[int], dtype: DTypeLike) -> Loan:
        """Return space for an answer that is an array."""
        layout = _arrays.layout_of(shape, dtype)
        return Loan(self._ticket.handle.loan(layout.length, None), layout, self.reply)


def checked(result: bytes | _core.Ticket | OSError) -> bytes | _core.Ticket:
    """The answer in the result of a request."""
    if isinstance(result, OSError):
        # The stored exception must get no traceback, which would refer to the place that stores it.
        raise type(result)(*result.args)
    return result
