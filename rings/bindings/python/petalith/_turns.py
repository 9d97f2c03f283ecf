# SPDX-License-Identifier: Apache-2.0
"""The class Actor, and one turn of it: from the stored bytes to an object, and back."""

from __future__ import annotations

import contextvars
import errno
import functools
import inspect
import logging
import time
import traceback
from collections.abc import Awaitable, Callable, Sequence
from datetime import timedelta
from types import AsyncGeneratorType, GeneratorType
from typing import TYPE_CHECKING, Any, ClassVar, Generic, TypeVar, overload

from ._errors import ActorError, Rejected, dump_error, load_error, text_of
from ._messages import (BUFFERS, Arguments, Convert, Method, NoJson, dump, dump_answer,
                        dump_arguments, load, load_answer, load_arguments, load_converted)
from ._queuing import FOREVER, Data, ns, to_bytes, translate
from ._state import LONG, Layout, Object, check_attributes, decoded
from ._values import Unfit
# The import of _queuing has loaded the library.
from ._actors import ACTION_ASK, ACTION_DELETE, ACTION_PUT, ACTION_SEND, ACTION_TIMER, Handle

if TYPE_CHECKING:
    from concurrent.futures import Future

A = TypeVar("A", bound="Actor")
R = TypeVar("R", bound="Reply[Any]")
T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Awaitable[Any]])
Name = str | int
Deliver = Callable[[str, bytes, Method | None], Any]
Errors = type[Exception] | tuple[type[Exception], ...]
Failure = list[Any]  # as for Handle.finish()

TIMEOUT_S = 60  # the library's default
MARGIN_S = 0.1  # which the library adds to each timeout
TRANSIENT = ConnectionError, TimeoutError
GENERATORS = GeneratorType, AsyncGeneratorType
WAITING: Any = object()  # the result of a workflow that awaits a step
WAIT_S = 1.5  # between two looks at a worker that waits
CONTROLS = {code: f"\\x{code:02x}" for code in (*range(32), *range(127, 160))
            if chr(code) not in "\n\t"}

modules: dict[str, str] = {}  # of the classes of this process, by kind
traced: set[tuple[Kind, str]] = set()  # the methods of which this process has logged a traceback
log = logging.getLogger("petalith.actors")
awaiting: contextvars.ContextVar[Turn | None] = contextvars.ContextVar("turn", default=None)


def in_seconds(span: float | timedelta) -> float:
    return span.total_seconds() if isinstance(span, timedelta) else span


class Retry(Exception):
    """Raise this in a method to drop its changes, and get the message again after a pause.

    after: the pause in seconds. By default it grows from 0.05 s to 30 s.
    """

    _after_ns: int | None = None  # also for a subclass with its own __init__()

    def __init__(self, *args: object, after: float | timedelta | None = None) -> None:
        super().__init__(*args)
        if after is not None:
            self._after_ns = ns(in_seconds(after))


def workflow(method: F) -> F:
    """Let an async method await the steps of self.turn: ask(), sleep(), until() and once().

    Each await ends the turn, so the actor handles other messages meanwhile. Later turns may run the
    method again with the stored results. So clocks, random numbers and I/O belong in once().
    """
    if not inspect.iscoroutinefunction(inspect.unwrap(method)):
        raise TypeError(f"{method.__name__}() is a workflow, expected `async def`")
    setattr(method, "_is_workflow", True)
    return method


def escape_controls(record: logging.LogRecord) -> bool:
    """Names and exceptions may have a sender's text, which must not control the terminal."""
    if isinstance(record.args, tuple):
        record.args = tuple(each.translate(CONTROLS) if isinstance(each, str) else each
                            for each in record.args)
    if record.exc_info:
        text = logging.Formatter().formatException(record.exc_info)
        if (escaped := text.translate(CONTROLS)) != text:
            record.exc_text = escaped
    return True


log.addFilter(escape_controls)


@functools.lru_cache(256)
def report_unknown(kind: str, text: str) -> None:
    log.warning("a message for %s waits for a newer worker, or for petal actors --reject: %s", kind,
                text)


@functools.cache
def report_outside(kind: str, method: str) -> None:
    log.warning("%s.%s() calls an actor outside its turn's record, so another try repeats the "
                "call: use self.turn.send() or self.turn.ask(), or pass an id", kind, method)


def failure(code: int, error: BaseException, pause_ns: int | None = None,
            state: bytes | None = None) -> Failure:
    return [-code, dump_error(error), pause_ns, state]


def refusal(kind: str, error: BaseException) -> Failure:
    report_unknown(kind, text_of(error))
    return failure(errno.ENOSYS, TypeError(error) if isinstance(error, Unfit) else error)


def has_refused(method: Method, arguments: Arguments, error: TypeError) -> bool:
    """Whether the error comes from the method's signature, and not from its body."""
    try:
        method.signature.bind(*arguments[0], **arguments[1])
    except TypeError:
        body = getattr(inspect.unwrap(method.function), "__code__", None)
        return all(frame.f_code is not body for frame, _ in traceback.walk_tb(error.__traceback__))
    return False


class Kind:
    """The settings and the methods of a subclass of Actor."""

    def __init__(self, cls: type[Actor], name: str, version: int = 0, lease: float | None = None,
                 tries: int | None = None, in_flight: int = 128, timeout: float | None = None,
                 retry: bool | Errors = False) -> None:
        for what, number, least in ("version", version, 0), ("tries", tries, 1), \
                ("in_flight", in_flight, 1):
            if number is not None and not least <= number < 2**32:
                raise ValueError(f"{what} is {number}, expected {least} to {2**32 - 1}")
        for what, seconds in ("lease", lease), ("timeout", timeout):
            if seconds is not None and not seconds > 0:
                raise ValueError(f"{what} is {seconds}, expected more than 0 seconds")
        errors = () if isinstance(retry, bool) else retry if isinstance(retry, tuple) else (retry,)
        if not all(isinstance(each, type) and issubclass(each, Exception) for each in errors):
            raise TypeError(f"retry is {retry!r}, expected True, or classes of exceptions")
        if inspect.getattr_static(cls, "turn") is not vars(Actor)["turn"]:
            raise TypeError(f"{cls.__name__} defines 'turn', which is the present turn of an actor")
        self.cls, self.name, self.version = cls, name, version
        self.lease, self.tries, self.in_flight = lease, tries, in_flight
        self.timeout, self.retry, self.errors = timeout, retry, errors
        self.limit = timeout or lease or TIMEOUT_S
        members = {name: inspect.getattr_static(cls, name) for name in dir(cls)}
        self.methods = {name: Method(member, cls) for name, member in members.items()
                        if not name.startswith("_") and inspect.isfunction(member)}
        setter = members.get("__setstate__")
        self.setter = Method(setter, cls) if setter else None
        self.is_raw = self.setter is not None and self.setter.takes == "bytes"
        # Writes to other objects would escape _merge.py.
        if (setter or cls.__getstate__ is not Actor.__getstate__) and any(
                method.is_workflow for method in self.methods.values()):
            raise TypeError(f"{cls.__name__} has a workflow, and its own __getstate__() or "
                            "__setstate__(): expected plain attributes or dataclasses")

    @functools.cached_property
    def layout(self) -> Layout:
        """A decorator, or the program before serve(), may still change the defaults."""
        return Layout(self.cls, not self.setter and self.cls.__getstate__ is Actor.__getstate__)

    def method(self, name: str) -> Method:
        if name not in self.methods:
            raise AttributeError(f"{self.name} has no method '{name}', expected one of "
                                 + ", ".join(self.methods))
        return self.methods[name]

    def check(self, name: str, data: bytes) -> Failure | None:
        """The error for a message that is for newer code, if that shows without a run."""
        try:
            method = self.method(name)
        except AttributeError as error:
            return refusal(self.name, error)
        try:
            args, keywords = load_arguments(method, data)
        except Unfit as error:
            return refusal(self.name, error)
        except Exception:  # the run reports it
            return None
        if method.takes in REPLIES or (not keywords and len(args) in method.counts):
            return None
        try:
            # A decorator may add arguments, so only its own signature counts.
            method.own_signature.bind(None, *args, **keywords)
        except TypeError as error:
            return refusal(self.name, TypeError(f"{name}(): {error}"))
        return None

    def is_transient(self, error: BaseException) -> bool:
        """Whether even a waiting program gets another try instead of the error."""
        return self.tries != 1 and not isinstance(error, ActorError) and (
            self.retry is True or isinstance(error, TRANSIENT + self.errors))

    def decode(self, state: bytes) -> Any:
        if self.is_raw:
            return state
        if self.setter:
            return load(state, "the stored state") if state else {}
        return self.layout.read(state)

    def create(self, turn: Turn) -> Actor:
        actor = self.cls.__new__(self.cls)
        actor.turn = turn
        self.layout.prepare(actor)
        actor.__init__()  # type: ignore[misc]
        return actor

    def restore(self, turn: Turn, state: bytes, version: int) -> Actor:
        actor = self.create(turn)
        if turn.is_new:
            return actor
        if not self.setter and version >= self.version:
            self.layout.restore(actor, state)
            return actor
        value = self.decode(state)
        if version < self.version:
            value = self.cls._convert(value, version)
        if self.setter:
            self.setter.function(actor, value)
        else:
            vars(actor).update(check_attributes(value))
        return actor

    def store(self, actor: Actor, before: bytes = b"") -> bytes:
        layout, stored = self.layout, actor.__stored__
        if stored:
            layout.adopt_copies(stored, decoded(actor))
        if layout.is_automatic:
            return layout.store(decoded(actor), stored, len(before) >= LONG)
        value = actor.__getstate__()
        if self.is_raw != isinstance(value, BUFFERS):
            raise TypeError("expected bytes from __getstate__() if and only if the parameter of "
                            "__setstate__() is annotated as bytes")
        if self.setter:
            return bytes(value) if self.is_raw else dump(value, None, "the state")
        return layout.store(check_attributes(value), stored, len(before) >= LONG)

    def is_untouched(self, actor: Actor, state: bytes) -> bool:
        """Whether the next turn would find the same in a new actor, so that nothing is lost."""
        layout = self.layout
        if not self.setter and self.cls.__init__ is object.__init__ and (
                decoded(actor).keys() != layout.mutable.keys()):
            return False  # even the value of a default was assigned on purpose
        try:
            return self.store(self.create(actor.turn)) == state
        except Exception:  # __getstate__() may need what only a method sets
            return False


class Actor(Object):
    """A kind of durable actors. Its attributes are the state, and its public methods the messages.

        class Account(Actor, version=1):
            balance = 0

            def deposit(self, amount):
                self.balance += amount
                return self.balance

    Each turn gets a fresh object: __init__() runs without arguments, and then the stored attributes
    are set. They are stored as JSON, and keep their types. A default of the class that no method
    assigns or changes is a setting, and no part of the state, unless it is a list, a dict or a set.
    Names in capitals never are. __getstate__() and __setstate__() can choose another form.

    kind: the name in KIND/NAME; default: the name of the class in lower case. Kinds such as
        "billing.invoice" and "billing.refund" share one of a ring's 22 places, and their workers
    version: the version of the state. _convert() gets the states of earlier versions
    timeout: the seconds that a turn may take; default: the lease if that is set, or 60
    lease: the seconds of silence after which other workers get a worker's messages; default: 2
    tries: the crashes, timeouts and errors after which a message fails for good; default: no limit
    retry: further classes of errors that a waiting program does not get, beside Retry,
        ConnectionError and TimeoutError. True: all but Rejected
    in_flight: the most turns that one worker has at a time; default: 128

    A subclass inherits all of these but the kind.
    """

    __slots__ = ("turn",)
    turn: Turn
    _kind: ClassVar[Kind]

    def __init_subclass__(cls, kind: str | None = None, version: int | None = None,
                          lease: float | None = None, tries: int | None = None,
                          in_flight: int | None = None, timeout: float | None = None,
                          retry: bool | Errors | None = None) -> None:
        super().__init_subclass__()
        if vars(cls).get("__slots__"):
            raise TypeError(f"{cls.__name__} has __slots__, expected attributes in its __dict__")
        base = getattr(cls, "_kind", None)
        given = {"version": version, "lease": lease, "tries": tries, "in_flight": in_flight,
                 "timeout": timeout, "retry": retry}
        options: dict[str, Any] = {name: getattr(base, name) if value is None else value
                                   for name, value in given.items() if base or value is not None}
        cls._kind = Kind(cls, kind or cls.__name__.lower(), **options)
        modules[cls._kind.name] = cls.__module__

    def __getstate__(self) -> Any:
        return vars(self)

    @staticmethod
    def _convert(state: Any, version: int) -> Any:
        """Return the attributes for a stored state of an earlier version."""
        return state


class Proxy:
    """Turns the call of a method into a message. It has no public names of its own."""

    __slots__ = ("_kind", "_deliver")

    def __init__(self, kind: type[Actor] | str, deliver: Deliver) -> None:
        self._kind = None if isinstance(kind, str) else kind._kind
        self._deliver = deliver

    def __getattr__(self, name: str) -> Callable[..., Any]:
        method = self._kind.methods.get(name) if self._kind else None
        if name.startswith("_") or (self._kind and not method):
            raise AttributeError(f"the actor has no public method '{name}'")
        return lambda *args, **keywords: self._deliver(
            name, dump_arguments(method, args, keywords), method)


def kind_name(kind: type[Actor] | str) -> str:
    if isinstance(kind, str):
        return kind
    if not isinstance(kind, type) or not hasattr(kind, "_kind"):
        raise TypeError(f"the kind is {kind!r}, expected a subclass of Actor, or a name")
    return kind._kind.name


def module_of(kind: type[Actor] | str) -> str:
    return "builtins" if isinstance(kind, str) else kind.__module__


def address(kind: type[Actor] | str, name: Name) -> str:
    if not isinstance(name, str | int):
        raise TypeError(f"the actor's name is {name!r}, expected a str or an int")
    return f"{kind_name(kind)}/{name}"


class Reply(Generic[T]):
    """The outcome of Turn.ask(), for a method whose only parameter is annotated as Reply.

    With Reply[Receipt], result() is a Receipt, and otherwise plain JSON.

    data: the bytes of the answer
    tag: the number that Turn.ask() was given
    """

    def __init__(self, data: bytes, code: int, tag: int, module: str,
                 conversion: Convert | None = None) -> None:
        self.data, self.tag = data.partition(b"\0")[0] if code else data, tag
        self._failure = data
        self._code, self._module, self._has_value = code, module, False
        if conversion and not code:  # before the method runs, which might catch the error
            self._value = load_converted(data, load_answer(data), conversion)
            self._has_value = True

    def result(self) -> T:
        """Return the answer, or raise the error of the actor that was asked."""
        if self._code:
            raise load_error(self._code, self._failure, self._module)
        value: T = self._value if self._has_value else load_answer(self.data)
        return value


class BytesReply(Reply[bytes]):
    """The Reply of a method that returns bytes. Its result() is those bytes."""

    def result(self) -> bytes:
        return super().result() if self._code else self.data


REPLIES: dict[str, type[Reply[Any]]] = {"Reply": Reply, "BytesReply": BytesReply}


@functools.cache
def workflows() -> Any:
    """That module needs this one."""
    from . import _workflows
    return _workflows


class Turn:
    """An actor's present turn, self.turn. Its effects are stored with the state, or not at all.

    actor: KIND/NAME
    sender: KIND/NAME of the sending actor; "": a program or a timer
    is_new: the actor has had no state
    is_ask: the sender waits for the answer
    tries: 1, plus the earlier tries of this message that have failed
    timer_name: the name of the timer that has fired, or None
    traceparent: the turn's span as a header of W3C's Trace Context, or None
    """

    __slots__ = ("actor", "sender", "is_new", "is_ask", "tries", "_kind", "_handle", "_token",
                 "_actions", "_object", "_state", "_version", "_method", "_jobs", "_end",
                 "_has_id", "_arguments", "timer_name", "traceparent")

    def __init__(self, kind: Kind, handle: Handle, token: int, actor: str, state: bytes,
                 version: int, is_new: bool, method: str, sender: str, tries: int,
                 is_ask: bool, has_id: bool, timer: str | None = None,
                 traceparent: str | None = None) -> None:
        self.timer_name, self.traceparent = timer, traceparent
        self.actor, self.sender, self.tries = actor, sender, tries
        self.is_new, self.is_ask, self._has_id = is_new, is_ask, has_id
        self._kind, self._handle, self._token = kind, handle, token
        self._state, self._version, self._method = state, version, method
        self._actions: list[tuple[int, str, str, bytes, str, int, int]] = []
        self._object: Actor | None = None
        self._arguments: Arguments | None = None
        self._jobs: Sequence[Future[Any]] = ()  # its calls in threads
        self._end = time.monotonic() + kind.limit

    @property
    def name(self) -> str:
        """The NAME of KIND/NAME."""
        return self.actor.partition("/")[2]

    def _check(self) -> None:
        if not self._token:
            raise RuntimeError(f"this turn of {self.actor} has ended")

    def _add(self, action: int, to: str = "", method: str = "", data: bytes = b"", then: str = "",
             number: int = 0, period_ns: int = 0) -> None:
        self._check()
        self._actions.append((action, to, method, data, then, number, period_ns))

    @overload
    def send(self, kind: type[A], name: Name) -> A: ...
    @overload
    def send(self, kind: str, name: Name) -> Any: ...

    def send(self, kind: type[Actor] | str, name: Name) -> Any:
        """self.turn.send(Account, "bob").deposit(5) sends a message, and returns None."""
        to = address(kind, name)
        return Proxy(kind, lambda method, data, _: self._add(ACTION_SEND, to, method, data))

    @overload
    def ask(self, kind: type[A], name: Name, *, then: Callable[[R], Any],
            tag: int = 0) -> A: ...
    @overload
    def ask(self, kind: type[Actor] | str, name: Name, *, then: Callable[[R], Any] | None = None,
            tag: int = 0) -> Any: ...

    def ask(self, kind: type[Actor] | str, name: Name, *, then: Callable[[R], Any] | None = None,
            tag: int = 0) -> Any:
        """As send(), and this actor's method `then` gets a Reply in a later turn.

        A workflow awaits the result instead: await self.turn.ask(Stock, "apple").reserve(2). The
        request leaves at the call, so several can be made before the first is awaited.
        """
        if then is None:
            return self._await(kind, name)
        to, back = address(kind, name), getattr(then, "__name__", "")
        if back not in self._kind.methods or self._kind.methods[back].takes not in REPLIES:
            raise TypeError(f"then is {then!r}, expected a public method of this actor whose only "
                            "parameter is annotated as Reply")
        if not 0 <= tag < 2**64:
            raise ValueError(f"tag is {tag}, expected 0 to {2**64 - 1}")

        def deliver(name: str, data: bytes, method: Method | None) -> None:
            if method and method.gives_bytes != (self._kind.methods[back].takes == "BytesReply"):
                raise TypeError(f"{back}() gets the answer of {name}(), expected the annotation "
                                "BytesReply if and only if that answer is bytes")
            self._add(ACTION_ASK, to, name, data, back, tag)

        return Proxy(kind, deliver)

    def timer(self, seconds: float | timedelta, *, name: str | None = None,
              every: float | timedelta | None = None) -> Any:
        """self.turn.timer(60).expire() sets a durable timer, or replaces that of the same name.

        name: by default that of the method
        every: the period of a series, which goes on after a rejection
        """
        after_ns = min(ns(max(in_seconds(seconds), 0)), FOREVER - 1)
        if every is not None and not in_seconds(every) >= 0.001:
            raise ValueError(f"every is {every}, expected 0.001 seconds or more")
        return Proxy(self._kind.cls, lambda method, data, _: self._add(
            ACTION_TIMER, method if name is None else name, method, data, "", after_ns,
            ns(in_seconds(every or 0))))

    def cancel(self, method: Callable[..., Any] | str) -> None:
        """Cancel a timer, if it is set. The argument is its name, or the method that names it."""
        name = method if isinstance(method, str) else method.__name__
        self._add(ACTION_TIMER, name, name, number=FOREVER)

    def put(self, queue: str, data: Data) -> None:
        """Put a message into a plain queue of the ring, for petalith.queues or a pipeline."""
        self._add(ACTION_PUT, queue, data=to_bytes(data))

    def delete(self) -> None:
        """Delete the actor's state and timers at the end of this turn."""
        self._add(ACTION_DELETE)

    def extend(self, seconds: float | timedelta) -> None:
        """Let this turn take so long from now on."""
        self._check()
        seconds = in_seconds(seconds)
        try:
            self._handle.extend(self._token, ns(seconds))
        except OSError as error:
            raise translate(error) from None
        self._end = time.monotonic() + seconds

    # For workflows.

    def _await(self, kind: type[Actor] | str, name: Name) -> Any:
        raise TypeError(f"{self._method}() is no workflow: expected @workflow on an async method, "
                        "or self.turn.ask() with then=")

    def sleep(self, seconds: float | timedelta) -> Awaitable[None]:
        """In a workflow: await self.turn.sleep(600). No worker keeps anything meanwhile."""
        raise self._needs_workflow("sleep")

    def until(self, condition: Callable[[], object],
              timeout: float | timedelta | None = None) -> Awaitable[bool]:
        """In a workflow: wait until other messages have made a condition on the state true.

        The result is False if the timeout has come first.
        """
        raise self._needs_workflow("until")

    def once(self, function: Callable[..., Any], /, *args: Any, **keywords: Any) -> Awaitable[Any]:
        """In a workflow: call a function with side effects, and store its result or Rejected.

        After another exception or a crash, it is called again, so give it an idempotency key. A
        plain function runs in a thread.
        """
        raise self._needs_workflow("once")

    def since(self, change: str) -> bool:
        """In a workflow: guard new steps. False if it has passed this place without the change."""
        raise self._needs_workflow("since")

    def _needs_workflow(self, name: str) -> TypeError:
        return TypeError(f"{self._method}() calls self.turn.{name}(), expected @workflow on it")

    # For workers.

    def _load_arguments(self, method: Method, data: bytes, code: int, tag: int) -> Arguments:
        if method.takes not in REPLIES:
            return load_arguments(method, data)
        module = modules.get(self.sender.partition("/")[0], self._kind.cls.__module__)
        return (REPLIES[method.takes](data, code, tag, module, method.convert_reply),), {}

    def _call(self, data: bytes, code: int, tag: int, workflow: int) -> Any:
        """Returns the method's result, which may be awaitable."""
        kind = self._kind
        method = kind.method(self._method)
        if method.is_workflow or workflow:
            return workflows().run(self, method, workflow, data, code, tag)
        arguments = self._load_arguments(method, data, code, tag)
        self._object = kind.restore(self, self._state, self._version)
        self._arguments = arguments
        return method.function(self._object, *arguments[0], **arguments[1])

    def _report_delay(self) -> None:
        if time.monotonic() < self._end:
            log.warning("%s.%s() is cancelled, because its worker has lost the lease", self.actor,
                        self._method)
        else:
            log.warning("%s.%s() has exceeded its timeout, and has no effect: a slow method needs "
                        "timeout= for its class, or self.turn.extend()", self.actor, self._method)

    def _succeed(self, value: Any) -> object:
        assert self._object is not None
        if isinstance(value, GENERATORS):
            raise TypeError(f"{self._method}() returns a generator, expected a method that runs to "
                            "its end")
        if time.monotonic() > self._end + MARGIN_S:
            self._report_delay()
        state = self._kind.store(self._object, self._state)
        answer = (dump_answer(self._kind.methods[self._method], value)
                  if (self.is_ask or self._has_id) and value is not WAITING else b"")
        is_same = self._object.turn is self and (
            not self._actions and self._kind.is_untouched(self._object, state)
            if self.is_new else state == self._state)
        self._token, self._object = 0, None
        return None if is_same else state, answer, self._actions

    def _fail(self, error: BaseException) -> Failure:
        """The library decides whether the error goes to the asker, or leads to another try."""
        kind, actor = self._kind, self._object
        self._token, self._object = 0, None
        if isinstance(error, Retry):
            return [-errno.EAGAIN, dump_error(error) if error.args else b"", error._after_ns, None]
        method = kind.methods.get(self._method)
        if not method or isinstance(error, Unfit) or (
                isinstance(error, TypeError) and self._arguments
                and has_refused(method, self._arguments, error)):
            return refusal(kind.name, error)
        if isinstance(error, NoJson):
            return failure(errno.EBADMSG, ValueError(error))
        if isinstance(error, Rejected):
            log.debug("%s.%s() has rejected its message", self.actor, self._method, exc_info=error)
            try:  # a workflow keeps what it has done
                state = kind.store(actor) if actor and method.is_workflow else None
            except Exception as fault:
                return self._fail(fault)
            return failure(errno.EREMOTEIO, error, None, state)
        is_transient = self._arguments is not None and kind.is_transient(error)
        log.log(logging.WARNING if is_transient else logging.ERROR,
                "%s.%s() has failed in try %d: %s", self.actor, self._method, self.tries,
                repr(f"{type(error).__name__}: {text_of(error)}"),
                exc_info=error if self.tries == 1 or (kind, self._method) not in traced else None)
        traced.add((kind, self._method))
        return failure(errno.EAGAIN if is_transient else errno.EIO, error)


class Waits:
    """Logs what holds a worker up, such as a missing cluster, once that has lasted for a while."""

    def __init__(self, handle: Handle, address: str) -> None:
        self.handle, self.address = handle, address
        self.seen = self.logged = ""
        self.next_look = time.monotonic() + WAIT_S

    def look(self) -> None:
        if (now := time.monotonic()) < self.next_look:
            return
        why, self.next_look = self.handle.why(), now + WAIT_S
        if why and self.seen and why != self.logged:
            log.warning("the worker of '%s' waits: %s", self.address, why)
        self.logged = why if self.seen else ""
        self.seen = why


class Begun(list[tuple[Turn, Awaitable[Any]]]):
    """The turns that need the event loop."""

    def __init__(self) -> None:
        self.cancelled: list[int] = []  # the tokens of turns that the library has given up
        self.to_thread: Callable[..., Awaitable[Any]] | None = None  # if steps run inside a loop
