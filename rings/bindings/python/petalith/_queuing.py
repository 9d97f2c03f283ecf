# SPDX-License-Identifier: Apache-2.0
"""The common part of Client and AsyncClient. It starts calls, and never waits."""

from __future__ import annotations

import contextlib
import errno
import importlib
import json
import os
import sys
import threading
import time
import weakref
from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any, Generic, NamedTuple, TypeVar, cast

from ._core import ClosedError


def load_library() -> None:
    """A wheel that was built without the fabric can still use the host's library."""
    import ctypes
    try:
        ctypes.CDLL("libpetalith-client.so.0", os.RTLD_GLOBAL)
    except OSError as error:
        try:
            with open(os.path.join(sys.modules["petalith"].__path__[0], "missing.txt")) as file:
                why = file.read().strip()
        except FileNotFoundError:
            why = f"they need libpetalith-client, of the package libpetalith0 ({error})"
        raise ImportError(f"queues and actors are not available, because {why}") from None


try:
    importlib.import_module("._queues", __package__)
except ImportError:
    load_library()

from . import _queues  # noqa: E402
from ._queues import Call, Handle  # noqa: E402

Data = bytes | bytearray | memoryview | str
Key = int | bytes | str
Path = str | os.PathLike[str]
Keys = tuple[bytes, bytes, bytes]
Fields = tuple[Any, ...]  # of an output, as _queues.pyi lists them

FOREVER = 2**64 - 1
RETRY_S = 1.0  # the delay of a message whose block has raised an exception
GATHER_S = 0.001  # how long a loop that reads ahead collects acknowledgements
OUTPUT_BYTES = 128  # at least what a record needs for an output, beside the data
SEAL_BYTES = 144  # the most that sealing adds to a message


class LeaseError(OSError):
    """The lease of a message has ended, so its queue hands the message out again."""


class BusyError(TimeoutError):
    """The ring was full or closed until the timeout. Nothing was done, so a retry is safe."""


class SealError(OSError):
    """A take got only messages that are forged, damaged, or sealed by an unknown key."""


class ExpiredError(OSError):
    """The history of a queue no longer has the next message of a reader."""


class RemovedError(OSError):
    """An operator has removed the queue. Client.queue() finds a new one of the same name."""


def translate(error: OSError) -> Exception:
    if error.errno == errno.ECANCELED:
        return ClosedError("the client is closed")
    kind = {errno.ESTALE: LeaseError, errno.EAGAIN: BusyError, errno.ENXIO: RemovedError,
            errno.EBADMSG: SealError, errno.ERANGE: ExpiredError}.get(error.errno)
    return kind(*error.args) if kind else error


def result_of(call: Call) -> Any:
    try:
        return call.result()
    except OSError as error:
        raise translate(error) from None


def ns(seconds: float | None) -> int:
    if seconds is None or seconds > 1e10:
        return FOREVER
    if not seconds >= 0:
        raise ValueError(f"a time is {seconds}, expected 0 seconds or more")
    return int(seconds * 1e9)


def check_view(view: _queues.View) -> None:
    try:
        view.check()
    except OSError as error:
        raise translate(error) from None


def to_bytes(data: Data) -> bytes:
    if isinstance(data, str):
        return data.encode()
    memory = memoryview(data)
    copy, source = bytes(memory), cast(object, memory.obj)
    if isinstance(source, _queues.View):
        check_view(source)
    return copy


def to_number(key: Key) -> int:
    return key if isinstance(key, int) else _queues.hash(to_bytes(key))


def to_id(id: Key) -> int:
    if not isinstance(id, int) and len(id) == 0:
        raise ValueError("the id is empty, expected a text or a number")
    return to_number(id)


def to_json(number: int) -> int:
    """A node reads no greater numbers. It refuses these limits with a sentence."""
    return max(1 - 2**63, min(number, 2**63 - 1)) % 2**64


class Output(NamedTuple):
    """A message for forward(). The options are those of put()."""
    queue: str
    data: Data
    delay: float = 0
    expires: float = 0
    key: Key = 0
    id: Key = 0


class Loan:
    """Memory in the ring, in which the program writes a message without a copy.

    It may contain an earlier message. No view or array of it may exist at the end of its block.
    Otherwise the block raises BufferError and puts nothing. Views that outlive a loan, as in a
    traceback, refer to private memory with unspecified contents.
    """

    __slots__ = ("_loan", "_length", "_is_dropped")

    def __init__(self, loan: _queues.Loan, length: int) -> None:
        self._loan, self._length, self._is_dropped = loan, length, False

    @property
    def view(self) -> memoryview:
        """A new writable view of the whole message."""
        return memoryview(cast(Any, self._loan))[:self._length]

    def __len__(self) -> int:
        return self._length

    def shorten(self, length: int) -> None:
        """Put only the first `length` bytes, which may cost a copy."""
        if not 0 <= length <= self._length:
            raise ValueError(f"the length is {length}, expected 0 to {self._length}")
        self._length = length

    def drop(self) -> None:
        """Give the memory back without a put."""
        self._is_dropped = True
        self._loan.drop()

    def _start_put(self, timeout_ns: int) -> list[Call]:
        try:
            return [] if self._is_dropped else [self._loan.put(self._length, timeout_ns)]
        except OSError as error:
            raise translate(error) from None


C = TypeVar("C", bound="BaseClient")


class Process:
    """os.getpid() without a system call."""
    pid = os.getpid()


def check_taker(pid: int) -> None:
    if pid != Process.pid:
        raise OSError(errno.EINVAL, f"the message belongs to process {pid}, which has taken it: "
                                    "only that process may finish, extend or release it")


class BaseMessage(Generic[C]):
    __slots__ = ("_client", "_receipt", "_pid", "_is_open", "data", "name", "redelivered", "key",
                 "originator", "_loop", "_trace")

    def __init__(self, client: C, data: bytes, receipt: bytes, name: str, redelivered: int,
                 key: int, originator: str = "", trace: bytes | None = None) -> None:
        self._client = client
        self._trace = trace
        self._receipt = receipt
        self._pid = Process.pid
        self._is_open = True
        self._loop: ReadAhead[Any] | None = None  # of which this is the present message
        self.data = data
        self.name = name
        self.redelivered = redelivered
        self.key = key
        self.originator = originator or None

    def _own_receipt(self) -> bytes:
        check_taker(self._pid)
        return self._receipt

    def _ends_with_block(self) -> bool:
        """A forked child also leaves the blocks of its parent."""
        return self._is_open and self._pid == Process.pid

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name}, {len(self.data)} bytes>"


M = TypeVar("M", bound=BaseMessage[Any])


class ReadAhead(Generic[M]):
    """The state of a read_ahead() loop.

    The loop gets a message only with half of its lease left. It waits for the acknowledgements of
    one take before the next take, so none of them waits for a message that may never come.
    """

    def __init__(self, client: BaseClient, lease: float) -> None:
        self._client = client
        self._lease = lease
        self._pid = Process.pid
        self._waiting: deque[M] = deque()
        self._acks: list[Call] = []
        self._present: M | None = None
        self._thread = 0
        self._extend_at = self._send_at = 0.0

    def fill(self, messages: Iterable[M]) -> None:
        """Their leases have just begun, or were just extended."""
        now = time.monotonic()
        self._waiting = deque(messages)
        self._extend_at, self._send_at = now + self._lease / 2, now + GATHER_S

    def next(self) -> M | None:
        """None: wait for acks(); then for start_extensions(), or else take."""
        self._leave()
        if not self._waiting or self._client._is_closed or time.monotonic() >= self._extend_at:
            return None
        self._present, self._thread = self._waiting.popleft(), threading.get_ident()
        self._present._loop = self
        return self._present

    def _leave(self) -> None:
        if self._present:
            self._present._loop = None
            self._present = None
        if self._pid != Process.pid:
            self._pid, self._waiting, self._acks = Process.pid, deque(), []

    def start_ack(self, message: M) -> bool:
        """False: another thread has the message, so the loop might not send the call."""
        if threading.get_ident() != self._thread:
            return False
        self._acks += self._client._start_leases(_queues.FORWARD, [message])
        return True

    def is_time_to_send(self) -> bool:
        if (now := time.monotonic()) < self._send_at:
            return False
        self._send_at = now + GATHER_S
        return True

    def acks(self) -> list[Call]:
        calls, self._acks = self._acks, []
        return calls

    def start_extensions(self) -> list[tuple[M, list[Call]]]:
        """One call for each, so that a lease that has ended shows which it is."""
        return [(message, self._client._start_leases(_queues.EXTEND, [message], self._lease))
                for message in self._waiting]

    def end(self) -> list[Call]:
        """Gives the unread messages back. Returns all calls in flight."""
        self._leave()
        return self.acks() + self._client._start_leases(_queues.RELEASE, self._waiting)


def has_queue(look: dict[str, Any], name: str) -> bool:
    return any(queue["name"] == name for queue in look["queues"])


def lease_of(look: dict[str, Any], queue: int) -> float:
    return float(look["queues"][queue - 1]["lease_ns"]) / 1e9


clients: weakref.WeakSet[BaseClient] = weakref.WeakSet()


def after_fork() -> None:
    Process.pid = os.getpid()
    for client in clients:
        client._forget()


os.register_at_fork(after_in_child=after_fork)


class BaseClient:
    def __init__(self, address: str, *, key_id: str | None = None, key_secret: str | None = None,
                 ca_file: str | os.PathLike[str] | None = None, level: str | None = None,
                 timeout: float | None = 60, bare: bool = False) -> None:
        """Note where a ring is. The first call connects.

        address: petal://HOST,HOST/RING; RING@DIR; or RING, at $PETAL_URL or this host's node
        key_id, key_secret: the client's key; default: $PETAL_KEY_ID and $PETAL_KEY_SECRET
        ca_file: the trusted certificates; default: $PETAL_CA_FILE, or those of the host
        level: what a put or an acknowledgement waits for, such as "disk2"; default: as the ring
        timeout: the seconds that each call may take, except for take() and drain()
        bare: reads have no times, and come from this host's copy of the ring, which may lag
        """
        self.address = address
        self._options = (key_id, key_secret, None if ca_file is None else os.fspath(ca_file), level,
                         bare)
        self._timeout_ns = ns(timeout)
        self._is_closed = False
        self._handle: Handle | None = None
        self._lock = threading.RLock()
        self._keys: dict[str, Keys] = {}
        self._loaded: dict[str, tuple[Keys, int, int]] = {}  # those that the handle has, and where
        clients.add(self)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.address}>"

    def __reduce__(self) -> tuple[Any, ...]:
        return restore, (type(self), self.address, self._options, self._timeout_ns, self._keys)

    def _forget(self) -> None:
        """A child process connects for itself."""
        handle, self._handle, self._lock = self._handle, None, threading.RLock()
        self._loaded = {}
        if handle:
            with contextlib.suppress(BufferError):  # it then closes with the loan's last view
                handle.close()

    def _open(self) -> Handle:
        with self._lock:
            if self._is_closed:
                raise ClosedError("the client is closed")
            if not self._handle:
                self._handle = Handle(os.fsencode(self.address), *self._options)
            return self._handle

    def _close(self) -> None:
        with self._lock:
            if self._handle:
                self._handle.close()
            self._handle, self._is_closed = None, True

    def _start(self, verb: int, *, timeout_ns: int | None = None, receipts: bytes = b"",
               outputs: tuple[Fields, ...] = (), queue: int = 0, most: int = 0, for_ns: int = 0,
               request: bytes = b"", flags: int = 0, first: int = 0) -> Call:
        try:
            return (self._handle or self._open()).start(
                verb, self._timeout_ns if timeout_ns is None else timeout_ns, receipts, outputs,
                queue, most, for_ns, request, flags, first)
        except OSError as error:
            raise translate(error) from None

    def _name(self, queue: str | None, key_file: Path | None, sign_file: Path | None,
              signers_file: Path | None) -> str:
        """Notes the keys of a queue. _find() loads them, also after a fork."""
        queue = queue or self._ring()
        key, sign, signers = (b"" if path is None else os.fsencode(os.path.abspath(path))
                              for path in (key_file, sign_file, signers_file))
        if key:
            self._keys[queue] = key, sign, signers
        elif sign or signers:
            raise ValueError("sign_file and signers_file need a key_file")
        return queue

    def _find(self, queue: str, is_final: bool = False) -> int:
        """The number of a queue; 0: look at the ring, and ask again."""
        try:
            number = (self._handle or self._open()).queue(queue)
            if (number and (keys := self._keys.get(queue)) and
                    (loaded := (keys, number, self._open().since(number))) !=
                    self._loaded.get(queue)):
                if self._open().seal(number, *keys):
                    self._loaded[queue] = loaded
                else:
                    number = 0
        except OSError as error:
            raise translate(error) from None
        if is_final and not number:
            raise FileNotFoundError(errno.ENOENT, f"'{self.address}' has no queue '{queue}'")
        return number

    def _start_puts(self, queue: int, items: Iterable[Data], delay: float, expires: float, key: Key,
                    id: Key) -> list[Call]:
        """Splits the messages into calls that each fit into a record."""
        options = ns(delay), ns(expires), to_number(key), to_id(id)
        datas = [data if type(data) is bytes else to_bytes(data) for data in items]
        most = 1
        if len(datas) > 1:
            length_max, longest = self._open().length_max(), max(map(len, datas))
            if longest > length_max:
                raise OSError(errno.EMSGSIZE,
                              f"a message has {longest} bytes, expected at most {length_max}")
            longest += SEAL_BYTES if self._keys else 0
            most = min(max(length_max // (longest + OUTPUT_BYTES), 1), _queues.OUTPUTS_MAX)
        outputs: tuple[Any, ...] = tuple([(queue, data) + options for data in datas])
        return [self._start(_queues.FORWARD, outputs=outputs[at:at + most])
                for at in range(0, len(outputs), most)]

    def _lend(self, queue: int, length: int, delay: float, expires: float, key: Key,
              id: Key) -> Loan:
        if length < 0:
            raise ValueError(f"the length is {length}, expected 0 or more")
        try:
            return Loan(self._open().loan(queue, length, ns(delay), ns(expires), to_number(key),
                                          to_id(id), self._timeout_ns), length)
        except OSError as error:
            raise translate(error) from None

    def _start_take(self, queue: int, most: int, timeout: float | None, lease: float,
                    flags: int = 0) -> Call:
        if most < 1:
            raise ValueError(f"most is {most}, expected 1 or more")
        return self._start(_queues.TAKE, timeout_ns=ns(timeout), queue=queue,
                           most=min(most, _queues.TAKE_MAX), for_ns=ns(lease), flags=flags)

    def _start_leases(self, verb: int, messages: Iterable[BaseMessage[Any]],
                      seconds: float = 0) -> list[Call]:
        for_ns, most, receipts = ns(seconds), _queues.RECEIPTS_MAX, []
        for message in messages:
            receipts.append(message._own_receipt())
            if verb != _queues.EXTEND:
                message._is_open = False
        return [self._start(verb, receipts=b"".join(receipts[at:at + most]), for_ns=for_ns)
                for at in range(0, len(receipts), most)]

    def _start_forward(self, messages: Sequence[BaseMessage[Any]],
                       outputs: Sequence[Output], flags: int = 0) -> Call:
        trace = next((each._trace for each in messages if each._trace), None)
        return self._start(
            _queues.FORWARD, flags=flags,
            receipts=b"".join([each._own_receipt() for each in messages]),
            outputs=tuple([(self._find(each.queue, True), to_bytes(each.data), ns(each.delay),
                            ns(each.expires), to_number(each.key), to_id(each.id), trace)
                           for each in outputs]))

    def _start_ask(self, request: dict[str, Any]) -> Call:
        return self._start(_queues.ASK, request=json.dumps(request).encode())

    def _ring(self) -> str:
        return self._open().ring()

    def _creations(self, queues: tuple[str, ...], size: int, slots: int, lease: float,
                   known_ids: int | None, level: str | None, shards: int) -> list[bytes]:
        """The request for a new ring, and one that an existing ring without "dead" matches."""
        if not isinstance(size, int):
            raise TypeError(f"size is {size!r}, expected a whole number of bytes")
        for number, name in enumerate(queues, 1):
            if not isinstance(name, str):
                raise OSError(errno.EINVAL, f"the name of queue {number} is no text")
        ids = None if known_ids is None else to_json(known_ids)
        return [_queues.creation(self._ring(), queues, to_json(size), to_json(slots),
                                 to_json(ns(lease)), ids, level, with_dead, to_json(shards))
                for with_dead in (True, False)]


class BaseQueue(Generic[C]):
    """It stays with the queue that it has found first, whatever gets its name or number later."""

    def __init__(self, client: C, name: str) -> None:
        self.client = client
        self.name = name
        self._found: tuple[int, int] | None = None

    def _check(self, number: int) -> int:
        """number: that of the name, after a look; 0: there is none."""
        found = number, (self.client._handle or self.client._open()).since(number)
        if found == self._found:
            return number
        if self._found:
            raise RemovedError(errno.ENXIO, f"the queue '{self.name}' was removed")
        if not number:
            return self.client._find(self.name, True)
        self._found = found
        return number

    def _is_to_repeat(self, was_found: tuple[int, int] | None) -> bool:
        """After RemovedError: an idle client may have known only the predecessor of a new queue."""
        self._found = was_found
        return not was_found


def restore(kind: type[C], address: str, options: Any, timeout_ns: int,
            keys: dict[str, Keys] | None = None) -> C:
    client = kind(address)
    client._options, client._timeout_ns = options, timeout_ns
    client._keys = dict(keys or {})
    return client
