# SPDX-License-Identifier: Apache-2.0
"""Drives the coroutine of a @workflow method. The library has its journal (actors/step.h).

A worker keeps the coroutines of its latest workflows, so that a turn need not replay all steps.
One that is dropped, or was never here, is run again from its start, with the same outcome.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import gc
import inspect
from collections import OrderedDict
from collections.abc import Callable, Coroutine, Generator
from datetime import timedelta
from typing import Any

from ._errors import Cancelled, Rejected, dump_error, load_error
from ._merge import Outdated, inputs, mutable_parts, undoer
from ._messages import Method, answer_of, load
from ._queuing import FOREVER, ns
from ._turns import WAITING, Actor, Name, Proxy, Turn, address, in_seconds, module_of
from ._values import Unfit, encode_json
# The import of _queuing has loaded the library.
from ._actors import (STEP_ASK, STEP_DUE, STEP_ONCE, STEP_SINCE, STEP_SLEEP, STEP_UNTIL,
                      TURN_WAITS)

KEPT = 512  # coroutines of a worker
KEPT_BYTES = 16384  # of the state of such a workflow

# These steps do nothing until they are awaited, so a forgotten `await` must not pass.
IDLE = {STEP_ONCE: "once", STEP_SLEEP: "sleep", STEP_UNTIL: "until"}
SET_ITERATOR = type(iter(set[None]()))

kept: OrderedDict[int, Workflow] = OrderedDict()


def delay_ns(span: float | timedelta) -> int:
    return min(ns(max(in_seconds(span), 0)), FOREVER - 1)


def loops_over_set(code: Any) -> bool:
    """A suspended coroutine refers to the iterators of its loops."""
    while inspect.iscoroutine(code):
        for each in gc.get_referents(code):
            if type(each) is SET_ITERATOR or (type(each) is enumerate and any(
                    type(inner) is SET_ITERATOR for inner in gc.get_referents(each))):
                return True
        code = code.cr_await
    return False


class Step:
    """What a workflow awaits."""

    __slots__ = ("workflow", "type", "number", "after_ns", "work", "decode", "module", "is_done",
                 "value", "error")

    def __init__(self, workflow: Workflow, type: int, name: str, method: str = "",
                 data: bytes = b"", after_ns: int = 0, work: Any = None,
                 decode: Callable[[bytes], Any] | None = None, module: str = "") -> None:
        self.workflow, self.type, self.after_ns = workflow, type, after_ns
        self.work, self.decode, self.module = work, decode, module
        self.error: Exception | None = None
        self.is_done, self.number = False, 0
        self.value: Any = None
        workflow._newest = id(self)
        if token := workflow._turn._token:
            self.number, self.value = workflow._handle.start_step(token, type, name, method, data,
                                                                  after_ns)
            if type in IDLE:
                workflow._unawaited[self.number] = type

    def __await__(self) -> Generator[Step, None, Any]:
        while not self.is_done:
            if not self.workflow._advance(self):
                yield self
        if self.error:
            self.workflow._unawaited.clear()  # the error may skip their awaits
            raise self.error
        return self.value

    def __bool__(self) -> bool:
        self.workflow._fault = self.workflow._lacks_await(self.type)
        raise self.workflow._fault

    def __del__(self) -> None:
        workflow = self.workflow
        if workflow._newest == id(self) and self.type in IDLE and workflow._turn._token:
            workflow._fault = workflow._lacks_await(self.type)


class Workflow(Turn):
    """self.turn in a @workflow method. It stands for each of the workflow's turns."""

    __slots__ = ("_turn", "_code", "_outcome", "_fault", "_place", "_id", "_newest", "_unawaited",
                 "_outdated")
    _code: Coroutine[Any, None, Any]
    _unawaited: dict[int, int]  # the type of each such step, by its number
    _outdated: Outdated

    def _attach(self, turn: Turn) -> None:
        self._turn, self._handle = turn, turn._handle
        self.tries, self.timer_name = turn.tries, turn.timer_name
        self.traceparent = turn.traceparent
        self._outcome = 0  # of the last call for a step
        self._newest = 0  # the id() of the last step, until any is awaited
        self._fault: BaseException | None = None  # which the method must not catch

    def _add(self, action: int, to: str = "", method: str = "", data: bytes = b"", then: str = "",
             number: int = 0, period_ns: int = 0) -> None:
        """Sends keep their order with steps. The `finally` of a dropped coroutine has no turn."""
        if token := self._turn._token:
            self._handle.act(token, (action, to, method, data, then, number, period_ns))

    def extend(self, seconds: float | timedelta) -> None:
        if self._turn._token:
            self._turn.extend(seconds)

    def _await(self, kind: type[Actor] | str, name: Name) -> Any:
        to, module = address(kind, name), module_of(kind)
        return Proxy(kind, lambda name, data, method: Step(
            self, STEP_ASK, to, name, data, decode=lambda data: answer_of(data, method),
            module=module))

    def sleep(self, seconds: float | timedelta) -> Step:
        return Step(self, STEP_SLEEP, "", after_ns=delay_ns(seconds))

    def until(self, condition: Callable[[], object],
              timeout: float | timedelta | None = None) -> Step:
        if not callable(condition):
            raise TypeError(f"the condition is {condition!r}, expected a function such as a lambda")
        return Step(self, STEP_UNTIL, "", work=condition,
                    after_ns=0 if timeout is None else max(delay_ns(timeout), 1))

    def once(self, function: Callable[..., Any], /, *args: Any, **keywords: Any) -> Step:
        if not callable(function):
            raise TypeError(f"once() has got {function!r}, expected a function and its arguments")
        name = getattr(getattr(function, "func", function), "__name__", type(function).__name__)
        return Step(self, STEP_ONCE, name, work=functools.partial(function, *args, **keywords),
                    decode=self._load_result, module=self._kind.cls.__module__)

    def since(self, change: str) -> bool:
        return bool(Step(self, STEP_SINCE, change).value)

    # Steps.

    def _lacks_await(self, type: int) -> TypeError:
        return TypeError(f"{self._turn._method}() lacks `await` before {IDLE.get(type, 'ask')}()")

    def _check_writes(self) -> None:
        if self._outdated.parts:
            assert self._object
            self._outdated.check(self._object)

    def _holds(self, condition: Callable[[], object]) -> bool:
        """A condition on an outdated part would never see a change."""
        if self._outdated.parts:
            self._outdated.refuse(mutable_parts(inputs(condition)), "waits on")
        return bool(condition())

    def _store(self) -> bytes:
        assert self._object
        return self._kind.store(self._object)

    def _show(self, state: bytes, version: int, is_new: bool = False) -> None:
        assert self._object
        self.is_new = is_new
        self._outdated.merge(self._object, self._kind.restore(self, state, version))

    def _dump_result(self, step: Step, value: Any, before: bytes) -> bytes:
        """JSON [<TAB> its types, as of an attribute] [<LF> version <LF> the changed state]"""
        name = getattr(step.work.func, "__name__", "once")
        flat, mark = self._kind.layout.encode(f"the result of {name}()", value)
        data = (encode_json(flat) + (f"\t{encode_json(mark)}" if mark else "")).encode()
        state = self._store()
        return data if state == before else b"%s\n%d\n%s" % (data, self._kind.version, state)

    def _load_result(self, data: bytes) -> Any:
        data, *changed = data.split(b"\n", 2)
        if changed:
            self._show(changed[1], int(changed[0]))
        flat, _, mark = data.partition(b"\t")
        return self._kind.layout.decode("result of a step", load(flat, "the result of a step"),
                                        load(mark, "its type") if mark else None)

    def _call_step(self, step: Step, result: int | None = None, data: bytes = b"") -> None:
        """Awaits the step, or settles it with a result."""
        outcome, value, state = self._handle.await_step(self._turn._token, step.type, step.number,
                                                        step.after_ns, result, data)
        self._outcome = outcome
        if state:
            self._show(*state)
        if outcome == TURN_WAITS:
            self._id, self._place = value
        elif outcome == 0:
            step.value = step.decode(value) if step.decode else value
            step.is_done = True
        elif outcome == -errno.EREMOTEIO:
            code, failure = value
            error = load_error(code, failure, step.module)
            text = failure.partition(b"\0")[0].decode(errors="replace")
            step.error = (error if isinstance(error, Rejected) else
                          (Cancelled if code == errno.ECANCELED else Rejected)(text))
            step.is_done = True

    def _advance(self, step: Step) -> bool:
        """Returns false if the coroutine has to give way."""
        if not self._turn._token:
            raise GeneratorExit
        self._newest = 0
        if self._fault:
            return False
        self._unawaited.pop(step.number, None)
        try:
            self._check_writes()
            self._call_step(step)
            if self._outcome == STEP_DUE and step.type == STEP_UNTIL:
                self._call_step(step, 0 if self._holds(step.work) else -errno.EAGAIN)
        except BaseException as error:
            self._fault = error
        return step.is_done

    # The coroutine.

    def _drop(self) -> None:
        turn = self._turn
        token, turn._token = turn._token, 0
        with contextlib.suppress(Exception):
            self._code.close()
        turn._token = token

    def _drive(self) -> Any:
        """Returns the method's result, WAITING, or a coroutine that gives one of these."""
        try:
            step = self._code.send(None)
        except StopIteration as end:
            if self._fault:
                raise self._fault from None
            if isinstance(end.value, Step):
                raise TypeError(f"{self._turn._method}() returns a step, expected `return await`"
                                ) from None
            if self._unawaited:
                raise self._lacks_await(self._unawaited.popitem()[1]) from None
            self._check_writes()
            return end.value
        except Rejected:
            self._check_writes()
            raise
        if not isinstance(step, Step):
            self._fault = TypeError(
                f"the workflow {self._turn._method}() awaits something else than a step of "
                "self.turn: expected ask(), sleep(), until() or once()")
        elif loops_over_set(self._code):
            self._fault = TypeError(
                f"the workflow {self._turn._method}() awaits in a loop over a set, whose order "
                "differs between processes: expected sorted()")
        if self._fault:
            self._drop()
            raise self._fault
        if self._outcome == STEP_DUE:
            return self._have_effect(step)
        if self._outcome != TURN_WAITS:  # the library has failed the turn, and says why
            self._drop()
        elif len(self._turn._state) < KEPT_BYTES:
            kept[self._id] = self
        return WAITING

    async def _have_effect(self, step: Step) -> Any:
        import asyncio
        try:
            assert self._object
            before, undo = self._store(), undoer(self._object)
            try:
                value = await (step.work() if inspect.iscoroutinefunction(step.work)
                               else asyncio.to_thread(step.work))
                if inspect.isawaitable(value):
                    value = await value
                result, data = 0, self._dump_result(step, value, before)
                if b"\n" in data:  # a replay sees the change only as a new state
                    undo()
            except Rejected as error:
                undo()
                result, data = -errno.EREMOTEIO, dump_error(error)
                self._show(before, self._kind.version)
            self._turn._check()
            self._call_step(step, result, data)
        except BaseException:
            self._drop()
            raise
        return self._drive()


def run(turn: Turn, method: Method, id: int, data: bytes, code: int, tag: int) -> Any:
    """Begins or continues a workflow. Returns as Workflow._drive()."""
    if not method.is_workflow:
        raise Unfit(f"{method.name}() is no workflow, but one of its runs has yet to end")
    if len(kept) > KEPT:
        kept.popitem(last=False)[1]._drop()
    workflow = kept.pop(id, None)
    if workflow and workflow._kind is turn._kind and turn._handle.resume(turn._token,
                                                                         workflow._place):
        workflow._attach(turn)
    else:
        if workflow:
            workflow._drop()
        workflow = Workflow.__new__(Workflow)
        workflow.actor, workflow.sender, workflow._kind = turn.actor, turn.sender, turn._kind
        workflow.is_new, workflow.is_ask = turn.is_new, turn.is_ask
        workflow._unawaited, workflow._outdated = {}, Outdated()
        workflow._attach(turn)
        arguments = turn._load_arguments(method, data, code, tag)
        workflow._object = turn._kind.restore(workflow, turn._state, turn._version)
        turn._arguments = arguments
        workflow._code = method.function(workflow._object, *arguments[0], **arguments[1])
    turn._object = workflow._object
    return workflow._drive()
