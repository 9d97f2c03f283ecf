# SPDX-License-Identifier: Apache-2.0
"""The replicated queues of a cluster, from any host.

    jobs = Client("petal://a,b,c/shop").queue("jobs")
    jobs.put(b"hello")

    for message in jobs:
        with message:               # acknowledges it; an exception gives it back
            print(message.data)

Threads may share a Client. After a fork, the child connects for itself, and the parent keeps its
messages. A wait releases the GIL, and Ctrl-C ends it. A failover is only a pause. AsyncClient has
the same calls for asyncio.

Times are in seconds. A failure is an OSError:

    LeaseError          the lease has ended, so the message goes to another worker
    BusyError           the ring was full or closed until the timeout, and nothing was done
    TimeoutError        otherwise: the outcome was not known in time, or a take could not find
                        out whether its queue is empty
    SealError           a take got only messages that the queue's key does not open
    ExpiredError        the history no longer has the next message of a reader
    RemovedError        an operator has removed the queue
    PermissionError     the key is wrong, or lacks the right; or another program owns the queue
    FileNotFoundError   there is no such ring or queue

After close(), each call raises ClosedError, and each `for` loop ends.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from ._core import ClosedError
from ._changes import PAUSE_S, Change, Steps
from ._history import BaseReader, Record, Start, group_request, keep_request
from ._queuing import (FOREVER, RETRY_S, BaseClient, BaseMessage, BaseQueue, BusyError, Data,
                       ExpiredError, Key, LeaseError, Loan, Output, Path, Process, ReadAhead,
                       RemovedError, SealError, check_taker, check_view, has_queue, lease_of, ns,
                       result_of)
from ._queues import (BLOCKING, DISOWN, DRAIN, EXTEND, FORWARD, KEY_BATCHES, LOOK, OWN, RELEASE,
                      VIEW, Call)

# The import of asyncio takes longer than that of this whole package.
if TYPE_CHECKING:
    import asyncio

__all__ = ["AsyncClient", "AsyncMessage", "AsyncQueue", "AsyncReader", "AsyncView", "BusyError",
           "Client", "ClosedError", "ExpiredError", "LeaseError", "Loan", "Message", "Output",
           "Pending", "Queue", "Reader", "Record", "RemovedError", "SealError", "View"]

T = TypeVar("T")


class Pending(Generic[T]):
    """A call under way. Its client sends it at the next wait or step()."""

    __slots__ = ("_client", "_calls", "_convert")

    def __init__(self, client: Client, calls: list[Call], convert: Callable[[Any], T]) -> None:
        self._client = client
        self._calls = calls
        self._convert = convert

    def done(self) -> bool:
        """Whether result() would return at once."""
        return all([call.wait(0) for call in self._calls])

    def result(self) -> T:
        """Wait for the end. An exception of a signal handler, as for Ctrl-C, cancels the call."""
        value = None
        try:
            for call in self._calls:
                call.wait(FOREVER)
        except BaseException:
            self.cancel()
            raise
        for call in self._calls:
            value = result_of(call)
        return self._convert(value)

    def cancel(self) -> None:
        """End the call soon. A take gives its messages back. A put may still happen."""
        for call in self._calls:
            call.cancel()
        if handle := self._client._handle:
            handle.step()


def nothing(value: object) -> None:
    pass


class Message(BaseMessage["Client"]):
    """A message under a lease. The end of a `with` block acknowledges it.

    If an exception leaves the block, the queue hands the message out again after a second.

    data: its bytes
    name: a text that is the same in each delivery, to recognize work that was done already
    redelivered: how often it was handed out before
    key: the number of its key; 0: none
    originator: its verified signer, if the queue has a signers_file
    """

    __slots__ = ()

    def ack(self) -> None:
        """Finish the message."""
        self._client.ack([self])

    def release(self, delay: float = 0) -> None:
        """Give the message back, to be handed out again after the delay."""
        self._client.release([self], delay)

    def extend(self, lease: float) -> None:
        """Let the lease last so long from now on."""
        self._client.extend([self], lease)

    def forward(self, queue: str, data: Data, **options: Any) -> None:
        """Finish the message and put another one, both or neither. The options are put()'s."""
        self._client.forward([self], [Output(queue, data, **options)])

    def __enter__(self) -> Message:
        check_taker(self._pid)
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if not self._ends_with_block():
            return
        if not kind and self._loop and self._loop.start_ack(self):
            if self._loop.is_time_to_send():
                self._client.step()
        elif not kind:
            self.ack()
        else:
            # The program's own exception matters more, and must not wait for a lost cluster.
            with contextlib.suppress(OSError, ClosedError):
                self._client._start_leases(RELEASE, [self], RETRY_S)[0].wait(ns(RETRY_S))


class View(Message):
    """A message from take_view(), whose data is a read-only memoryview of the ring.

    The memory stays mapped while anything refers to it, also after a failover or close(). But the
    ring may overwrite it after the end of the lease, and a lease can end at any time. So trust what
    you have read only after ack(), forward() or check(), which raise LeaseError in that case.
    """

    __slots__ = ("_view",)
    data: memoryview

    def __init__(self, client: Client, view: Any, *fields: Any) -> None:
        super().__init__(client, b"", *fields)
        self._view, self.data = view, memoryview(view)

    def check(self) -> None:
        """Raise LeaseError unless all reads so far have seen the message."""
        check_view(self._view)

    def __enter__(self) -> View:
        super().__enter__()
        return self


class Reader(BaseReader):
    """An iterator over a history, from Queue.read(). It can go on after an exception."""

    def __init__(self, queue: Queue, start: Start, follow: bool) -> None:
        super().__init__(start, follow)
        self._queue = queue

    def __iter__(self) -> Reader:
        return self

    def __next__(self) -> Record:
        if self._records:
            return self._records.popleft()
        client = self._queue.client
        with contextlib.suppress(ClosedError):
            while not self._records:
                call = self._start(client, self._queue._number())
                with contextlib.suppress(SealError, TimeoutError):  # _accept() gets them again
                    client._wait([call])
                if not self._accept(call):
                    break
        if not self._records:
            raise StopIteration
        return self._records.popleft()


class Queue(BaseQueue["Client"]):
    """A queue of a ring, from Client.queue(). A `for` loop takes one message after the other."""

    def _number(self) -> int:
        if not (number := self.client._find(self.name)):
            self.client._learn(self.name)
            number = self.client._find(self.name)
        return self._check(number)

    def _run(self, act: Callable[[], T]) -> T:
        found = self._found
        try:
            return act()
        except RemovedError:
            if not self._is_to_repeat(found):
                raise
        return act()

    def put(self, data: Data, *, delay: float = 0, expires: float = 0, key: Key = 0,
            id: Key = 0) -> None:
        """Put a message, and wait until it is safe. A str is sent as UTF-8.

        delay: the time before a worker can get the message
        expires: the time after which no worker gets it; 0: never
        key: messages with the same key are handed out in order, and one at a time
        id: the queue drops a repetition with this id; another message raises FileExistsError
        """
        client = self.client
        self._run(lambda: client._wait(
            client._start_puts(self._number(), [data], delay, expires, key, id)))

    @contextlib.contextmanager
    def loan(self, length: int, *, delay: float = 0, expires: float = 0, key: Key = 0,
             id: Key = 0) -> Iterator[Loan]:
        """Write a message into the ring. The end of the block puts it, unless by an exception.

            with frames.loan(frame.nbytes) as loan:
                render(frame, loan.view)

        Do not wait inside the block, because the ring accepts nothing meanwhile. Puts, takes and
        acknowledgements of this client raise BufferError there, and those of other threads wait,
        or raise BusyError at their timeout.
        If the ring's primary is on another host, or the queue is sealed, the message is copied.
        """
        client = self.client
        loan = client._lend(self._number(), length, delay, expires, key, id)
        try:
            yield loan
            calls = loan._start_put(client._timeout_ns)
        finally:
            loan.drop()
        client._wait(calls)

    def start_put(self, items: Iterable[Data], *, delay: float = 0, expires: float = 0,
                  key: Key = 0) -> Pending[None]:
        """Begin put_many(), and do not wait."""
        if isinstance(items, str | bytes):
            raise TypeError("expected a list of messages, and not a single one")
        client = self.client
        calls = client._start_puts(self._number(), items, delay, expires, key, 0)
        return Pending(client, calls, nothing)

    def put_many(self, items: Iterable[Data], *, delay: float = 0, expires: float = 0,
                 key: Key = 0) -> None:
        """Put any number of messages, in order. After a failure, some of them may be there."""
        self.start_put(items, delay=delay, expires=expires, key=key).result()

    def start_take(self, most: int, timeout: float | None = None, *,
                   lease: float = 0, key_batches: bool = False) -> Pending[list[Message]]:
        """Begin take_many(), and do not wait."""
        client = self.client
        call = client._start_take(self._number(), most, timeout, lease, KEY_BATCHES * key_batches)
        pid = Process.pid

        def convert(taken: list[Any]) -> list[Message]:
            check_taker(pid)
            return [Message(client, *fields) for fields in taken]

        return Pending(client, [call], convert)

    def take_many(self, most: int, timeout: float | None = None, *,
                  lease: float = 0, key_batches: bool = False) -> list[Message]:
        """Wait for a message, and take up to `most`. The list is empty after the timeout.

        It has only the oldest message of each key. With `key_batches`, up to 63 later ones follow
        that one. Finish them in their order, and release the later ones with one that fails.
        """
        return self._run(
            lambda: self.start_take(most, timeout, lease=lease, key_batches=key_batches).result())

    def take(self, timeout: float | None = None, *, lease: float = 0) -> Message | None:
        """Wait for a message; None after the timeout. With lease=0, the queue's own time counts."""
        return next(iter(self.take_many(1, timeout, lease=lease)), None)

    def take_view(self, timeout: float | None = None, *, lease: float = 0) -> View | None:
        """As take(), but without a copy on the host of the ring's primary.

        The ring cannot free this message or any later one until it is finished.
        """
        client = self.client
        call = client._start_take(self._number(), 1, timeout, lease, VIEW)
        return next((View(client, *fields) for fields in client._wait([call])), None)

    def batches(self, most: int, *, lease: float = 0,
                key_batches: bool = False) -> Iterator[list[Message]]:
        """Yield the results of take_many() until the client is closed."""
        with contextlib.suppress(ClosedError):
            while True:
                if batch := self.take_many(most, lease=lease, key_batches=key_batches):
                    yield batch

    def __iter__(self) -> Iterator[Message]:
        return (batch[0] for batch in self.batches(1))

    def read_ahead(self, most: int, *, lease: float = 0) -> Iterator[Message]:
        """A faster `for message in queue`, which takes up to `most` messages at a time.

        The end of a message's `with` block does not wait for its acknowledgement. The loop waits
        for these before it takes again, and raises their errors then, such as LeaseError. So a
        crash may repeat up to `most` messages. The loop extends the leases of the messages that it
        has yet to yield, and gives them back when it is left.
        """
        client = self.client
        with contextlib.suppress(ClosedError):
            loop = ReadAhead[Message](
                client, lease or lease_of(client._learn(self.name), self._number()))
            try:
                while True:
                    while message := loop.next():
                        yield message
                    client._wait(loop.acks())
                    extended = []
                    for message, calls in loop.start_extensions():
                        with contextlib.suppress(LeaseError):
                            client._wait(calls)
                            extended.append(message)
                    loop.fill(extended)
                    if not extended:
                        loop.fill(self.take_many(most, lease=lease))
            finally:
                # As after a block with an exception. close() waits for the rest.
                end = time.monotonic() + RETRY_S
                for call in loop.end():
                    call.wait(ns(max(end - time.monotonic(), 0)))

    def own(self, timeout: float | None = None, *, lease: float = 0) -> None:
        """Wait until this client is the only consumer; an OSError with EBUSY after the timeout.

        The client renews its ownership while it waits or steps. A program that hangs for `lease`
        loses the queue and its messages, and its takes then raise PermissionError. With lease=0,
        the queue's own time counts.
        """
        client, number = self.client, self._number()
        client._wait([client._start(OWN, timeout_ns=ns(timeout), queue=number, for_ns=ns(lease))])

    def disown(self) -> None:
        """Give up the ownership, and give unfinished messages back."""
        self.client._wait([self.client._start(DISOWN, queue=self._number())])

    def drain(self, timeout: float | None = None) -> None:
        """Wait until workers have finished all messages that the queue has now."""
        client, number = self.client, self._number()
        client._wait([client._start(DRAIN, timeout_ns=ns(timeout), queue=number)])

    def keep(self, keep: str) -> None:
        """Keep a history by age or size: "7d", "100G", "7d,100G", or "off".

        A value that would delete kept messages at once must end with ",discard".
        """
        self.client._insist(keep_request(self.client._ring(), self.name, keep))

    def read(self, start: Start = None, *, follow: bool = False) -> Reader:
        """Read the history in order, without leases.

        start: the name of the first message, a time or a datetime; by default the oldest message
        follow: wait for more messages at the end
        """
        return Reader(self, start, follow)

    def add_group(self, name: str, start: Start = None) -> None:
        """Add a queue that follows this one, and begins in its history. It may exist already."""
        self.client._insist(group_request(self.client._ring(), self.name, name, start))


class Client(BaseClient):
    """A connection to the queues of one ring. The end of a `with` block closes it."""

    def _wait(self, calls: list[Call]) -> Any:
        return Pending(self, calls, lambda value: value).result()

    def _number(self, queue: str) -> int:
        if number := self._find(queue):
            return number
        self._learn(queue)
        return self._find(queue, True)

    def _learn(self, queue: str) -> dict[str, Any]:
        """A look for a queue's settings. It asks all shards only if the first lacks the queue."""
        look = dict(json.loads(self._wait([self._start(LOOK, most=1)])))
        return look if has_queue(look, queue) else self.look()

    def queue(self, name: str | None = None, *, key_file: Path | None = None,
              sign_file: Path | None = None, signers_file: Path | None = None) -> Queue:
        """The queue of this name; by default, the queue that has the name of the ring.

        key_file: from now on, the client encrypts and decrypts all messages of this queue
        sign_file: it also signs the messages that it puts
        signers_file: it accepts only messages that one of these originators has signed
        """
        return Queue(self, self._name(name, key_file, sign_file, signers_file))

    def create(self, *queues: str, size: int = 0, lease: float = 60,
               known_ids: int | None = None, level: str | None = None, slots: int = 4096,
               shards: int = 1) -> None:
        """Create the ring with these queues, or with one of the ring's name, unless it exists.

        An existing ring must have these queues and a named level, or an OSError names the
        difference. It may have further queues, and it keeps its other settings.

        A new ring also gets the queue "dead". A queue may have settings of its own, as in
        "audit:follows=jobs:slots=64:lease_ms=500:known_ids=0". One with "jobs:keep=7d" gets that
        history, unless it has one.

        size: the ring's memory in bytes, a power of two; by default it follows the work
        lease: how long a worker may keep a message
        known_ids: how many ids each queue remembers; by default up to 16,384
        level: the least level of the ring; by default disk2 if it is new, and any otherwise
        slots: how many messages of a queue can be leased at a time, a power of two
        shards: up to 64 parts of a new ring, each with its own primary, size and share of the keys
        """
        requests = self._creations(queues, size, slots, lease, known_ids, level, shards)
        self._follow(Change(self).create(*requests))

    def _insist(self, request: dict[str, Any]) -> None:
        self._follow(Change(self).ask(request))

    def _follow(self, steps: Steps) -> None:
        for call in steps:
            if call is None:
                time.sleep(PAUSE_S)
            else:
                call.wait(FOREVER)

    def look(self) -> dict[str, Any]:
        """The settings of the ring, with a list "queues".

        Their counts "ready", "leased", "delayed" and "behind" include the backlog on disk. A queue
        also has "history", and "states" if it keeps any.
        """
        return dict(json.loads(self._wait([self._start(LOOK)])))

    def ask(self, request: dict[str, Any]) -> dict[str, Any]:
        """Send one of the requests of petald(8) to a node."""
        return dict(json.loads(self._wait([self._start_ask(request)])))

    def start_ack(self, messages: Iterable[Message]) -> Pending[None]:
        """Begin ack(), and do not wait."""
        return Pending(self, self._start_leases(FORWARD, messages), nothing)

    def ack(self, messages: Iterable[Message]) -> None:
        """Finish messages. Each group of 64 is finished as a whole, or not at all."""
        self.start_ack(messages).result()

    def release(self, messages: Iterable[Message], delay: float = 0) -> None:
        """Give messages back, to be handed out again after the delay."""
        self._wait(self._start_leases(RELEASE, messages, delay))

    def extend(self, messages: Iterable[Message], lease: float) -> None:
        """Let the leases last so long from now on."""
        self._wait(self._start_leases(EXTEND, messages, lease))

    def forward(self, messages: Sequence[Message], outputs: Sequence[Output]) -> None:
        """Finish up to 64 messages and put up to 256 others, all or nothing.

        The outputs join the trace of the first message that has one.
        """
        for name in {output.queue for output in outputs}:
            self._number(name)
        self._wait([self._start_forward(messages, outputs, BLOCKING)])
        for message in messages:
            message._is_open = False

    def fileno(self) -> int:
        """A descriptor for an event loop. Call step() when it is readable, and after a start."""
        return self._open().fileno()

    def step(self) -> None:
        """Send the calls that were begun, and take the answers that have come."""
        self._open().step()

    def close(self) -> None:
        """Wait for the puts and acknowledgements under way, and give unfinished messages back."""
        try:
            while (handle := self._handle) and (call := handle.unfinished()):
                call.wait(FOREVER)
        finally:
            self._close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind:
            self._close()
        self.close()


class AsyncMessage(BaseMessage["AsyncClient"]):
    """As Message, for `async with`."""

    __slots__ = ()

    async def ack(self) -> None:
        await self._client.ack([self])

    async def release(self, delay: float = 0) -> None:
        await self._client.release([self], delay)

    async def extend(self, lease: float) -> None:
        await self._client.extend([self], lease)

    async def forward(self, queue: str, data: Data, **options: Any) -> None:
        await self._client.forward([self], [Output(queue, data, **options)])

    async def __aenter__(self) -> AsyncMessage:
        check_taker(self._pid)
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if not self._ends_with_block():
            return
        if not kind and self._loop and self._loop.start_ack(self):
            self._client._attach()
            if self._loop.is_time_to_send():
                self._client._step()
        elif not kind:
            await self.ack()
        else:
            with contextlib.suppress(OSError, ClosedError):
                self._client._start_leases(RELEASE, [self], RETRY_S)
                self._client._step()


class AsyncView(AsyncMessage):
    """As View, for `async with`."""

    __slots__ = ("_view",)
    data: memoryview

    def __init__(self, client: AsyncClient, view: Any, *fields: Any) -> None:
        super().__init__(client, b"", *fields)
        self._view, self.data = view, memoryview(view)

    def check(self) -> None:
        check_view(self._view)

    async def __aenter__(self) -> AsyncView:
        await super().__aenter__()
        return self


class AsyncReader(BaseReader):
    """As Reader, for `async for`. A cancellation loses no message."""

    def __init__(self, queue: AsyncQueue, start: Start, follow: bool) -> None:
        super().__init__(start, follow)
        self._queue = queue

    def __aiter__(self) -> AsyncReader:
        return self

    async def __anext__(self) -> Record:
        if self._records:
            return self._records.popleft()
        client = self._queue.client
        with contextlib.suppress(ClosedError):
            while not self._records:
                call = self._start(client, await self._queue._number())
                with contextlib.suppress(SealError, TimeoutError):  # _accept() gets them again
                    await client._wait([call])
                if not self._accept(call):
                    break
        if not self._records:
            raise StopAsyncIteration
        return self._records.popleft()


class AsyncQueue(BaseQueue["AsyncClient"]):
    """As Queue, for `async for`. A take that is cancelled gives its messages back."""

    async def _number(self) -> int:
        if not (number := self.client._find(self.name)):
            await self.client._learn(self.name)
            number = self.client._find(self.name)
        return self._check(number)

    async def _run(self, start: Callable[[int], list[Call]]) -> Any:
        found = self._found
        try:
            return await self.client._wait(start(await self._number()))
        except RemovedError:
            if not self._is_to_repeat(found):
                raise
        return await self.client._wait(start(await self._number()))

    async def put(self, data: Data, *, delay: float = 0, expires: float = 0, key: Key = 0,
                  id: Key = 0) -> None:
        await self._run(lambda n: self.client._start_puts(n, [data], delay, expires, key, id))

    @contextlib.asynccontextmanager
    async def loan(self, length: int, *, delay: float = 0, expires: float = 0, key: Key = 0,
                   id: Key = 0) -> AsyncIterator[Loan]:
        """As Queue.loan(). Do not await inside the block: other tasks would get BufferError."""
        client, number = self.client, await self._number()
        client._attach()  # a loan may end the calls of other tasks
        loan = client._lend(number, length, delay, expires, key, id)
        try:
            yield loan
            calls = loan._start_put(client._timeout_ns)
        finally:
            loan.drop()
        client._step()
        await client._wait(calls)

    async def put_many(self, items: Iterable[Data], *, delay: float = 0, expires: float = 0,
                       key: Key = 0) -> None:
        if isinstance(items, str | bytes):
            raise TypeError("expected a list of messages, and not a single one")
        client, number = self.client, await self._number()
        await client._wait(client._start_puts(number, items, delay, expires, key, 0))

    async def take_many(self, most: int, timeout: float | None = None, *,
                        lease: float = 0, key_batches: bool = False) -> list[AsyncMessage]:
        client, flags = self.client, KEY_BATCHES * key_batches
        taken = await self._run(lambda n: [client._start_take(n, most, timeout, lease, flags)])
        return [AsyncMessage(client, *fields) for fields in taken]

    async def take(self, timeout: float | None = None, *, lease: float = 0) -> AsyncMessage | None:
        return next(iter(await self.take_many(1, timeout, lease=lease)), None)

    async def take_view(self, timeout: float | None = None, *,
                        lease: float = 0) -> AsyncView | None:
        client, number = self.client, await self._number()
        taken = await client._wait([client._start_take(number, 1, timeout, lease, VIEW)])
        return next((AsyncView(client, *fields) for fields in taken), None)

    async def batches(self, most: int, *, lease: float = 0,
                      key_batches: bool = False) -> AsyncIterator[list[AsyncMessage]]:
        with contextlib.suppress(ClosedError):
            while True:
                if batch := await self.take_many(most, lease=lease, key_batches=key_batches):
                    yield batch

    def __aiter__(self) -> AsyncIterator[AsyncMessage]:
        return (batch[0] async for batch in self.batches(1))

    async def read_ahead(self, most: int, *, lease: float = 0) -> AsyncIterator[AsyncMessage]:
        client = self.client
        with contextlib.suppress(ClosedError):
            loop = ReadAhead[AsyncMessage](
                client, lease or lease_of(await client._learn(self.name), await self._number()))
            try:
                while True:
                    while message := loop.next():
                        yield message
                    await client._wait(loop.acks())
                    extended = []
                    for message, calls in loop.start_extensions():
                        with contextlib.suppress(LeaseError):
                            await client._wait(calls)
                            extended.append(message)
                    loop.fill(extended)
                    if not extended:
                        loop.fill(await self.take_many(most, lease=lease))
            finally:
                if loop.end():
                    client._step()

    async def own(self, timeout: float | None = None, *, lease: float = 0) -> None:
        """As Queue.own(). The client renews its ownership while the event loop runs."""
        client, number = self.client, await self._number()
        await client._wait([client._start(OWN, timeout_ns=ns(timeout), queue=number,
                                          for_ns=ns(lease))])

    async def disown(self) -> None:
        client, number = self.client, await self._number()
        await client._wait([client._start(DISOWN, queue=number)])

    async def drain(self, timeout: float | None = None) -> None:
        client, number = self.client, await self._number()
        await client._wait([client._start(DRAIN, timeout_ns=ns(timeout), queue=number)])

    async def keep(self, keep: str) -> None:
        await self.client._insist(keep_request(self.client._ring(), self.name, keep))

    def read(self, start: Start = None, *, follow: bool = False) -> AsyncReader:
        return AsyncReader(self, start, follow)

    async def add_group(self, name: str, start: Start = None) -> None:
        await self.client._insist(group_request(self.client._ring(), self.name, name, start))


class AsyncClient(BaseClient):
    """As Client, for the tasks of one event loop. The calls of all tasks are sent together."""

    _loop: asyncio.AbstractEventLoop | None = None
    _futures: dict[Call, list[asyncio.Future[None]]]
    _steps_soon = False

    def _forget(self) -> None:
        self._loop = None
        super()._forget()

    def _step(self) -> None:
        self._steps_soon = False
        # The list has the newest call first.
        for call in reversed(self._handle.step() if self._handle and self._loop else []):
            self._wake(call)

    def _wake(self, call: Call) -> None:
        for future in self._futures.pop(call, ()):
            if not future.done():
                future.set_result(None)

    def _attach(self) -> asyncio.AbstractEventLoop:
        import asyncio
        loop = asyncio.get_running_loop()
        if loop is not self._loop:
            if self._loop and not self._loop.is_closed():
                raise RuntimeError("the client belongs to another event loop")
            loop.add_reader(self._open().fileno(), self._step)
            self._loop, self._futures, self._steps_soon = loop, {}, False
        if not self._steps_soon:
            self._steps_soon = True
            loop.call_soon(self._step)
        return loop

    async def _end_of(self, call: Call) -> None:
        if not call.done():
            future = self._attach().create_future()
            self._futures.setdefault(call, []).append(future)
            await future

    async def _wait(self, calls: list[Call]) -> Any:
        value = None
        try:
            for call in calls:
                await self._end_of(call)
        except BaseException:
            for call in calls:
                call.cancel()
            self._step()
            raise
        for call in calls:
            value = result_of(call)
        return value

    async def _number(self, queue: str) -> int:
        if number := self._find(queue):
            return number
        await self._learn(queue)
        return self._find(queue, True)

    async def _learn(self, queue: str) -> dict[str, Any]:
        look = dict(json.loads(await self._wait([self._start(LOOK, most=1)])))
        return look if has_queue(look, queue) else await self.look()

    def queue(self, name: str | None = None, *, key_file: Path | None = None,
              sign_file: Path | None = None, signers_file: Path | None = None) -> AsyncQueue:
        return AsyncQueue(self, self._name(name, key_file, sign_file, signers_file))

    async def create(self, *queues: str, size: int = 0, lease: float = 60,
                     known_ids: int | None = None, level: str | None = None,
                     slots: int = 4096, shards: int = 1) -> None:
        requests = self._creations(queues, size, slots, lease, known_ids, level, shards)
        await self._follow(Change(self).create(*requests))

    async def _insist(self, request: dict[str, Any]) -> None:
        await self._follow(Change(self).ask(request))

    async def _follow(self, steps: Steps) -> None:
        import asyncio
        for call in steps:
            if call is None:
                await asyncio.sleep(PAUSE_S)
            else:
                await self._end_of(call)

    async def look(self) -> dict[str, Any]:
        return dict(json.loads(await self._wait([self._start(LOOK)])))

    async def ask(self, request: dict[str, Any]) -> dict[str, Any]:
        return dict(json.loads(await self._wait([self._start_ask(request)])))

    async def ack(self, messages: Iterable[AsyncMessage]) -> None:
        await self._wait(self._start_leases(FORWARD, messages))

    async def release(self, messages: Iterable[AsyncMessage], delay: float = 0) -> None:
        await self._wait(self._start_leases(RELEASE, messages, delay))

    async def extend(self, messages: Iterable[AsyncMessage], lease: float) -> None:
        await self._wait(self._start_leases(EXTEND, messages, lease))

    async def forward(self, messages: Sequence[AsyncMessage], outputs: Sequence[Output]) -> None:
        for name in {output.queue for output in outputs}:
            await self._number(name)
        await self._wait([self._start_forward(messages, outputs)])
        for message in messages:
            message._is_open = False

    def _close(self) -> None:
        loop, self._loop = self._loop, None
        if loop and self._handle:
            loop.remove_reader(self._handle.fileno())
        super()._close()
        for call in list(self._futures) if loop and not loop.is_closed() else []:
            self._wake(call)

    async def close(self) -> None:
        try:
            while (handle := self._handle) and (call := handle.unfinished()):
                await self._end_of(call)
        finally:
            self._close()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind:
            self._close()
        await self.close()
