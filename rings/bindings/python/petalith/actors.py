# SPDX-License-Identifier: Apache-2.0
"""Durable actors: objects whose state survives their process and their host.

    class Account(Actor):
        balance = 0

        def deposit(self, amount):
            self.balance += amount
            return self.balance

    bank = Actors("bank")
    bank.serve(Account)                         # in the workers: petal run bank.py
    bank.ask(Account, "ann").deposit(5)         # in any program: 5

A message, the new state, the answer and all further messages are one replicated record, so each
takes effect once. A method may run again after a failure, so its other effects must be idempotent.

Arguments, answers and states are JSON, so other languages and the shell can call and serve the same
actors. Dataclasses, enums, dates and times, decimals, UUIDs, bytes, sets and tuples keep their
types where they are annotated. A sole parameter or a result of the type bytes is passed as it is.

Times are in seconds. A call fails as in petalith.queues, or with one of these:

    ActorError          the method has raised an exception, and has changed nothing
    Rejected            the same, on purpose. Any other error is tried again if no program waits
    DeadLetterError     the message has used up the tries of its kind, or an operator has dropped it
    TimeoutError        no answer came in time. The message may still take effect

An ActorError has the attributes that JSON can hold, with the types that the class annotates. A
worker logs each exception but Rejected, even SystemExit, to the logger petalith.actors.

Types nest, also in unions and with None. A value that would come back changed raises TypeError.

    dataclass, TypedDict, dict      an object; a key that is no string becomes its JSON text
    list, tuple, set, frozenset     an array, also for a NamedTuple
    Enum                            its value
    date, time, datetime            ISO 8601, with the name of a ZoneInfo:
                                    "2027-03-01T12:00:00+01:00[Europe/Paris]"
    timedelta                       "PT90.5S"
    Decimal, UUID                   a string
    bytes                           base64

An annotated str, int, float, bool or Decimal is made from the JSON token's own text, so 1.10 is
"1.10" for a str, and "007" is 7 for an int. null fits only if the annotation or the default is
None. Other classes, and annotations that cannot be evaluated, accept any JSON. Without an
annotation, a tuple arrives as a list, and a str or int enum as its value. A send's result is stored
only if the send has an id.

JSON that does not fit is treated like an unknown method, and changes nothing. This also holds for a
Reply[T], and for a stored attribute that the worker's class cannot decode. A caller with the class
gets AttributeError or TypeError before anything is sent.

Attributes keep their types even without annotations, except that tuples become lists. An annotation
lets you rename or move the class. The state lists typed attributes under "__types__" and
"__defaults__", which a worker in another language must preserve. An attribute that was stored as
plain JSON stays so, until a method or _convert() replaces it. A change that cannot be stored fails
the turn. For binary state, define __getstate__() and __setstate__(self, state: bytes). An attribute
of 1 KiB or more is decoded only by turns that use it, unless the class defines one of these, or has
a mixin before Actor.

Defaults of the class are copied for each actor. An object with methods and no __eq__(), such as an
HTTP session, is shared instead. A warning says so, unless the object is from the standard library,
annotated as ClassVar, or named in capitals.

asyncio: a worker overlaps the async turns of different actors, and cancels those that exceed their
timeout. Calls through AsyncActors are not part of a turn, so give them an id. Cancelling serve()
leaves its messages to other workers; with tries=1 they become dead letters.

Blocking: while a plain method runs, waiting messages go to other workers, and the worker's async
turns pause while their timeouts run. A plain method may call asyncio.run(); under
AsyncActors.serve(), it then runs in another thread. petal run replaces a worker whose turn goes on
after its timeout, also in a default thread of Actors.serve(), but not in your own pool.

Process pools: BrokenProcessPool is an error of the method like any other. Call os._exit(1) for it,
and the later tries find the message that has killed the child. Or replace the pool, raise Retry,
and give each later try (self.turn.tries > 1) a pool of its own.

Stopping: if the main thread serves, SIGTERM or Ctrl-C stops serve() in all threads after their
current turns, and a second Ctrl-C exits. If only other threads serve, SIGTERM ends the program
after those turns. Your own signal handler takes precedence, and a turn that it aborts costs no try.
"""

from __future__ import annotations

import contextlib
import functools
import os
import select
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, TypeVar, overload

from ._core import ClosedError
from ._errors import ActorError, Cancelled, DeadLetterError, Rejected, load_error
from ._messages import answer_of, load_answer
from ._queuing import BusyError, Data, Path, Process, ns, to_bytes, translate
from ._signals import POLL_MS, signals
from ._state import unfold
from ._turns import (Actor, Begun, BytesReply, Kind, Name, Proxy, Reply, Retry, Turn, Waits,
                     address, awaiting, in_seconds, kind_name, module_of, report_outside, workflow)
from ._actors import ASK, CANCEL, LIST, READ, SEND, Handle

# The import of asyncio takes longer than that of this whole package.
if TYPE_CHECKING:
    import asyncio
    from datetime import timedelta

    from ._memory import Memory

__all__ = ["Actor", "ActorError", "Actors", "AsyncActors", "BusyError", "BytesReply", "Cancelled",
           "ClosedError", "DeadLetterError", "Rejected", "Reply", "Retry", "Turn", "workflow"]

A = TypeVar("A", bound=Actor)
Stored = list[tuple[str, bytes, int]]
Ended = list[tuple[int, int, bytes]]

ONE = (1).to_bytes(8, sys.byteorder)  # for an eventfd
NESTED_LOOP = "from a running event loop", "while another loop is running"  # in asyncio's errors


@contextlib.contextmanager
def translated() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise translate(error) from None


def call_beside_loop(turn: Turn, to_thread: Callable[..., Any], *message: Any) -> Any:
    """A plain method that runs an event loop of its own needs another thread."""
    method = turn._kind.method(turn._method)
    if method.is_workflow:
        return turn._call(*message)
    if not method.runs_loop:
        try:
            return turn._call(*message)
        except RuntimeError as error:
            method.runs_loop = any(text in str(error) for text in NESTED_LOOP)
            if not method.runs_loop or turn._kind.tries == 1:
                raise
        turn._actions.clear()
    return to_thread(turn._call, *message)


def run_turn(kind: Kind, handle: Handle, begun: Begun, token: int, actor: str, state: bytes,
             version: int, is_new: bool, method: str, data: bytes, sender: str, tries: int,
             is_ask: bool, has_id: bool, code: int, tag: int, timer: str | None,
             traceparent: str | None, workflow: int) -> object:
    turn = Turn(kind, handle, token, actor, state, version, is_new, method, sender, tries, is_ask,
                has_id, timer, traceparent)
    try:
        if begun.to_thread:
            value = call_beside_loop(turn, begun.to_thread, data, code, tag, workflow)
        else:
            value = turn._call(data, code, tag, workflow)
        if isinstance(value, Awaitable):
            begun.append((turn, value))
            return ...
        return turn._succeed(value)
    except BaseException as error:
        if error is signals.raised:
            raise
        return turn._fail(error)


def trace_of(verb: int, id: str | None, traceparent: str | None) -> str | None:
    """A call from an async method joins its trace. The library reports those of plain methods."""
    turn = awaiting.get()
    if not turn or not turn._token or verb not in (SEND, ASK):
        return traceparent
    if id is None and turn._kind.tries != 1:
        report_outside(turn._kind.name, turn._method)
    return traceparent or turn.traceparent


def plain_state(state: bytes) -> Any:
    if isinstance(value := load_answer(state), dict):
        unfold(value)
    return value


def states_of(kind: type[Actor] | str, stored: Stored) -> dict[str, Any]:
    decode = plain_state if isinstance(kind, str) else kind._kind.decode
    prefix = f"{kind_name(kind)}/"  # a list also has the dotted kinds of a group
    return {actor.removeprefix(prefix): decode(state) for actor, state, _ in stored
            if actor.startswith(prefix)}


class BaseActors:
    def __init__(self, address: str, *, key_id: str | None = None, key_secret: str | None = None,
                 ca_file: Path | None = None, level: str | None = None, size: int = 0,
                 timeout: float | None = 60) -> None:
        """Note where a ring is. The first call connects, and serve() creates a missing ring.

        The arguments are those of petalith.queues.Client. size is the memory of a new ring in
        bytes, a power of two; by default it follows the work.

        For tests, the address "memory:" is a ring of this object alone, in virtual time. serve()
        then returns at once, and each call runs the turns that are ready. With "memory:twice",
        each turn runs twice, and its first result is dropped.
        """
        self.address = address
        self._options = (key_id, key_secret, None if ca_file is None else os.fspath(ca_file), level,
                         size)
        self._timeout_ns = ns(timeout)
        self._is_closed = self._closes = self._stops = False
        self._workers: list[Handle] = []
        self._reset()
        self._memory: Memory | None = None
        if os.fspath(address).startswith("memory:"):
            from ._memory import Memory
            with translated():
                self._memory = Memory(self._open())

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.address}>"

    def _reset(self) -> None:
        """Also for a child process, which connects for itself."""
        self._pid = Process.pid
        self._handle: Handle | None = None

    def _open(self) -> Handle:
        if self._is_closed:
            raise ClosedError("the handle is closed")
        return Handle(os.fsencode(self.address), *self._options)

    @staticmethod
    def _add(handle: Handle, kinds: Sequence[type[Actor]], begun: Begun) -> None:
        if not kinds or any(isinstance(kind, str) or not kind_name(kind) for kind in kinds):
            raise TypeError("expected one or more subclasses of Actor")
        for kind in (cls._kind for cls in kinds):
            vars(kind).pop("layout", None)
            handle.add(kind.name, kind.version, ns(kind.lease or 0), ns(kind.timeout or 0),
                       kind.tries or 0, kind.in_flight,
                       (functools.partial(run_turn, kind, handle, begun), kind.check,
                        begun.cancelled.append))

    def _in_memory(self) -> Memory:
        if not self._memory:
            raise ValueError(f"the address is '{self.address}', expected 'memory:'")
        return self._memory

    def take(self, queue: str) -> list[bytes]:
        """For the address "memory:": remove and return the messages of a plain queue."""
        with translated():
            return list(iter(functools.partial(self._in_memory().handle.take, queue), None))

    @contextlib.contextmanager
    def _worker(self, kinds: Sequence[type[Actor]], begun: Begun) -> Iterator[Handle]:
        """A worker has its own handle, so that no waiting call of another thread runs a turn."""
        with contextlib.closing(self._open()) as handle:
            self._add(handle, kinds, begun)
            self._workers.append(handle)
            try:
                if self._stops:
                    handle.stop()
                with signals.stopping(handle):
                    yield handle
            finally:
                self._workers.remove(handle)
                if self._closes and not self._workers:
                    self._disconnect()

    def _disconnect(self) -> None:
        raise NotImplementedError

    def _close(self) -> None:
        """Running methods may still make calls, so the last worker disconnects."""
        if self._pid != Process.pid:
            self._reset()
        if self._memory:
            self._memory.close()
        self._closes = True
        self.stop()
        if not self._workers:
            self._disconnect()

    def stop(self) -> None:
        """Let serve() return when its turns are stored, now and in future. For any thread."""
        self._stops = True
        for handle in list(self._workers):
            handle.stop()


def wait_for(poll: select.poll, handle: Handle) -> list[tuple[int, int]]:
    """Polls as the node's poll_us allows, and then sleeps."""
    while handle.polls():
        if ready := poll.poll(0):
            return ready
    return poll.poll(POLL_MS)


class Actors(BaseActors):
    """The durable actors of one ring. Threads may share it. A `with` block closes it."""

    def _reset(self) -> None:
        super()._reset()
        self._changed = threading.Condition()
        self._poller: Ended | None = None  # of the thread that sleeps on the descriptor
        self._wake_fd = -1
        self._serving: set[int] = set()

    def serve(self, *kinds: type[Actor]) -> None:
        """Run turns until stop(), SIGTERM or SIGINT. Async methods get an event loop."""
        if memory := self._memory:
            self._add(memory.handle, kinds, memory.begun)
            return self.advance(0)
        self._serving.add(threading.get_ident())
        try:
            begun = Begun()
            with self._worker(kinds, begun) as handle:
                needs_loop = any(method.is_async for kind in kinds
                                 for method in kind._kind.methods.values())
                poll, waits = select.poll(), Waits(handle, self.address)
                poll.register(handle.fileno(), select.POLLIN)
                while not needs_loop:
                    if signals.step(handle):
                        return
                    # A decorator can hide an async method until it is called.
                    if not (needs_loop := bool(begun)):
                        waits.look()
                        wait_for(poll, handle)
                from ._tasks import serve_with_own_loop
                serve_with_own_loop(handle, begun, waits,
                                    sum(kind._kind.in_flight for kind in kinds))
        finally:
            self._serving.discard(threading.get_ident())

    def advance(self, seconds: float | timedelta) -> None:
        """For the address "memory:": let time pass, so that timers fire and retries run."""
        with self._changed, translated():
            self._in_memory().run(lambda: True, ns(in_seconds(seconds)))

    def _step(self, handle: Handle) -> None:
        handle.step()
        self._changed.notify_all()
        if self._poller is not None:
            os.write(self._wake_fd, ONE)

    def _sleep(self, handle: Handle, ended: Ended) -> None:
        """One thread polls for all, and the others wait for its steps."""
        if self._poller is not None:
            self._changed.wait()
            return
        poll = select.poll()
        poll.register(handle.fileno(), select.POLLIN)
        poll.register(self._wake_fd, select.POLLIN)
        self._poller = ended
        self._changed.release()
        try:
            ready = wait_for(poll, handle)
        finally:
            self._changed.acquire()
            self._poller = None
            self._changed.notify_all()
        if any(fd == self._wake_fd for fd, _ in ready):
            os.read(self._wake_fd, len(ONE))
        if not ended:
            self._step(handle)

    def _run(self, verb: int, to: str, method: str | None = None, data: bytes = b"",
             id: str | None = None, module: str = "", stored: Stored | None = None,
             traceparent: str | None = None) -> bytes:
        if self._pid != Process.pid:
            self._reset()
        if verb in (SEND, ASK) and threading.get_ident() in self._serving:
            raise RuntimeError("a method must not block its worker, expected self.turn.send() or "
                               "self.turn.ask()")
        ended: Ended = []
        with self._changed, translated():
            if not self._handle and not self._memory:
                self._handle = self._open()
                self._wake_fd = os.eventfd(0)  # type: ignore[attr-defined]
            handle = self._handle or self._in_memory().handle
            token = handle.start(verb, to, method, data, id, trace_of(verb, id, traceparent),
                                 self._timeout_ns, ended, [] if stored is None else stored)
            try:
                if self._memory:
                    self._memory.run(lambda: ended)
                else:
                    self._step(handle)
                while not ended:
                    self._sleep(handle, ended)
            finally:
                if not ended:
                    handle.cancel(token)
        _, code, answer = ended[0]
        if code:
            raise load_error(code, answer, module)
        return answer

    @overload
    def ask(self, kind: type[A], name: Name, *, id: str | None = None,
            traceparent: str | None = None) -> A: ...
    @overload
    def ask(self, kind: str, name: Name, *, id: str | None = None,
            traceparent: str | None = None) -> Any: ...

    def ask(self, kind: type[Actor] | str, name: Name, *, id: str | None = None,
            traceparent: str | None = None) -> Any:
        """bank.ask(Account, "ann").deposit(5) waits for the method's result or exception.

        kind: a subclass of Actor, or the name of a kind
        id: an idempotency id. For a day, a repeated message has no effect, and another one raises
            FileExistsError. For five minutes, a repetition gets the first answer
        traceparent: the header of W3C's Trace Context, whose trace the call and its effects join
        """
        to = address(kind, name)
        return Proxy(kind, lambda name, data, method: answer_of(
            self._run(ASK, to, name, data, id, module_of(kind), None, traceparent), method))

    @overload
    def send(self, kind: type[A], name: Name, *, id: str | None = None,
             traceparent: str | None = None) -> A: ...
    @overload
    def send(self, kind: str, name: Name, *, id: str | None = None,
             traceparent: str | None = None) -> Any: ...

    def send(self, kind: type[Actor] | str, name: Name, *, id: str | None = None,
             traceparent: str | None = None) -> Any:
        """As ask(), but the call returns None as soon as the ring has the message."""
        to = address(kind, name)
        return Proxy(kind, lambda name, data, _: self._run(SEND, to, name, data, id,
                                                           traceparent=traceparent) or None)

    def cancel(self, kind: type[Actor] | str, name: Name, method: str | None = None) -> None:
        """Raise Cancelled in the actor's workflows, or in those of a method. This is a send."""
        self._run(CANCEL, address(kind, name), method)

    def ask_bytes(self, actor: str, method: str, data: Data = b"", *,
                  id: str | None = None) -> bytes:
        """Ask KIND/NAME, without any encoding."""
        return self._run(ASK, actor, method, to_bytes(data), id)

    def state(self, kind: type[Actor] | str, name: Name) -> Any:
        """The stored attributes of an actor, without a turn; None if there is no such actor."""
        stored: Stored = []
        with contextlib.suppress(FileNotFoundError):
            self._run(READ, address(kind, name), stored=stored)
        return states_of(kind, stored).get(str(name))

    def states(self, kind: type[Actor] | str) -> dict[str, Any]:
        """The stored attributes of all actors of a kind, by name. This is not a snapshot."""
        stored: Stored = []
        with contextlib.suppress(FileNotFoundError):
            self._run(LIST, kind_name(kind), stored=stored)
        return states_of(kind, stored)

    def close(self) -> None:
        """Stop serving, and end the calls of other threads with ClosedError.

        While turns are running, calls go on until serve() returns. A method may call this, too.
        """
        self._close()

    def _disconnect(self) -> None:
        with self._changed:
            handle, self._handle, self._is_closed = self._handle, None, True
            if not handle:
                return
            handle.close()
            os.write(self._wake_fd, ONE)
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._poller is None)
            os.close(self._wake_fd)

    def __del__(self) -> None:
        if getattr(self, "_handle", None):
            os.close(self._wake_fd)

    def __enter__(self) -> Actors:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncActors(BaseActors):
    """As Actors, for the tasks of one event loop. The calls of all tasks are sent together."""

    def _reset(self) -> None:
        super()._reset()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._futures: dict[int, asyncio.Future[tuple[int, bytes]]] = {}
        self._ended: Ended = []
        self._steps_soon = False

    async def serve(self, *kinds: type[Actor]) -> None:
        """Run turns until stop(), SIGTERM or SIGINT. Async methods of different actors overlap."""
        if memory := self._memory:
            self._add(memory.handle, kinds, memory.begun)
            return await self.advance(0)
        from ._tasks import serve_in_loop
        begun = Begun()
        with self._worker(kinds, begun) as handle:
            await serve_in_loop(handle, begun, Waits(handle, self.address))

    async def advance(self, seconds: float | timedelta) -> None:
        with translated():
            await self._in_memory().run_in_loop(lambda: True, ns(in_seconds(seconds)))

    def _deliver(self) -> None:
        for token, code, answer in self._ended:
            future = self._futures.pop(token)
            if not future.done() and not future.get_loop().is_closed():
                future.set_result((code, answer))
        self._ended.clear()

    def _has_ended(self, future: asyncio.Future[tuple[int, bytes]]) -> bool:
        self._deliver()
        return future.done()

    def _step(self) -> None:
        self._steps_soon = False
        try:
            if self._handle:
                self._handle.step()
        finally:
            self._deliver()

    def _attach(self) -> tuple[Handle, asyncio.AbstractEventLoop]:
        import asyncio
        loop = asyncio.get_running_loop()
        if self._memory:
            return self._memory.handle, loop
        if self._pid != Process.pid:
            self._reset()
        handle = self._handle = self._handle or self._open()
        if loop is not self._loop:
            if self._loop and not self._loop.is_closed():
                raise RuntimeError("the handle belongs to another event loop")
            loop.add_reader(handle.fileno(), self._step)
            self._loop, self._steps_soon = loop, False
        if not self._steps_soon:
            self._steps_soon = True
            loop.call_soon(self._step)
        return handle, loop

    async def _run(self, verb: int, to: str, name: str | None = None, data: bytes = b"",
                   id: str | None = None, module: str = "", stored: Stored | None = None,
                   convert: Callable[[bytes], Any] = bytes, traceparent: str | None = None) -> Any:
        with translated():
            handle, loop = self._attach()
            token = handle.start(verb, to, name, data, id, trace_of(verb, id, traceparent),
                                 self._timeout_ns, self._ended, [] if stored is None else stored)
        future = self._futures[token] = loop.create_future()
        try:
            if self._memory:
                with translated():
                    await self._memory.run_in_loop(lambda: self._has_ended(future))
            code, answer = await future
        finally:
            if self._futures.get(token) is future:
                handle.cancel(token)
                self._step()
        if code:
            raise load_error(code, answer, module)
        return convert(answer)

    def ask(self, kind: type[Actor] | str, name: Name, *, id: str | None = None,
            traceparent: str | None = None) -> Any:
        """await bank.ask(Account, "ann").deposit(5). A cancelled call may still take effect."""
        to = address(kind, name)
        return Proxy(kind, lambda name, data, method: self._run(
            ASK, to, name, data, id, module_of(kind), None, lambda data: answer_of(data, method),
            traceparent))

    def send(self, kind: type[Actor] | str, name: Name, *, id: str | None = None,
             traceparent: str | None = None) -> Any:
        to = address(kind, name)
        return Proxy(kind, lambda name, data, _: self._run(
            SEND, to, name, data, id, convert=lambda _: None, traceparent=traceparent))

    async def cancel(self, kind: type[Actor] | str, name: Name, method: str | None = None) -> None:
        await self._run(CANCEL, address(kind, name), method)

    async def ask_bytes(self, actor: str, method: str, data: Data = b"", *,
                        id: str | None = None) -> bytes:
        return bytes(await self._run(ASK, actor, method, to_bytes(data), id))

    async def state(self, kind: type[Actor] | str, name: Name) -> Any:
        stored: Stored = []
        with contextlib.suppress(FileNotFoundError):
            await self._run(READ, address(kind, name), stored=stored)
        return states_of(kind, stored).get(str(name))

    async def states(self, kind: type[Actor] | str) -> dict[str, Any]:
        stored: Stored = []
        with contextlib.suppress(FileNotFoundError):
            await self._run(LIST, kind_name(kind), stored=stored)
        return states_of(kind, stored)

    async def close(self) -> None:
        self._close()

    def _disconnect(self) -> None:
        handle, self._handle, self._is_closed = self._handle, None, True
        if handle:
            if self._loop and not self._loop.is_closed():
                self._loop.remove_reader(handle.fileno())
            handle.close()
            self._deliver()

    async def __aenter__(self) -> AsyncActors:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
