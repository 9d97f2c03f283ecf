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
actors. An only parameter or a result that is annotated as bytes is passed as it is.

Times are in seconds. A call fails as in petalith.queues, or with one of these:

    ActorError          the method has raised an exception, and has changed nothing
    DeadLetterError     the message has crashed or hung its workers too often
    TimeoutError        no answer came in time. The message may still take effect
"""

from __future__ import annotations

import contextlib
import functools
import math
import os
import select
import signal
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from typing import TYPE_CHECKING, Any, TypeVar, overload

from ._core import ClosedError
from ._messages import ActorError, DeadLetterError, Method, load_answer, load_error
from ._queuing import BusyError, Data, Path, Process, ns, to_bytes, translate
from ._turns import (Actor, BytesReply, Kind, Name, Proxy, Reply, Retry, Turn, address, kind_name,
                     report_hang)
from ._actors import ASK, LIST, READ, SEND, Handle, hold_sigterm, is_sigterm_held, release_sigterm

# The import of asyncio takes longer than that of this whole package.
if TYPE_CHECKING:
    import asyncio
    from concurrent.futures import Executor

__all__ = ["Actor", "ActorError", "Actors", "AsyncActors", "BusyError", "BytesReply",
           "ClosedError", "DeadLetterError", "Reply", "Retry", "Turn"]

A = TypeVar("A", bound=Actor)
Stored = list[tuple[str, bytes, int]]
Ended = list[tuple[int, int, bytes]]
Begun = list[tuple[Turn, Awaitable[Any]]]  # turns that need the event loop

ONE = (1).to_bytes(8, sys.byteorder)  # for an eventfd
POLL_MS = 500  # a signal that comes just before a sleep does not end it
STALL_S = 0.05  # so long async methods may block their loop before the worker needs a step
HANG_LEASES = 4  # so long a turn may ignore its cancellation, or strays may block an executor
STRAY_LEASES = 30  # so long any stray may go on, if petal run can replace the process
STOP_S = 3  # so long a stop reports the calls that still have threads, for petal run to kill them
SPARE_THREADS = 32  # the most that asyncio's own executor has
DEFAULT_HANDLERS = signal.SIG_DFL, signal.default_int_handler


@contextlib.contextmanager
def translated() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise translate(error) from None


def run_turn(kind: Kind, handle: Handle, begun: Begun, token: int, actor: str, state: bytes,
             version: int, is_new: bool, method: str, data: bytes, sender: str, tries: int,
             is_ask: bool, has_id: bool, code: int, tag: int) -> object:
    turn = Turn(kind, handle, token, actor, state, version, is_new, method, sender, tries, is_ask,
                has_id)
    try:
        value = turn._call(data, code, tag)
        if isinstance(value, Awaitable):
            begun.append((turn, value))
            return ...
        return turn._succeed(value)
    except Exception as error:
        if error is signals.raised:
            raise
        return turn._fail(error)


class Signals:
    """While the main thread serves, SIGTERM and SIGINT stop the workers of all threads.

    A second SIGINT ends the process. A second SIGTERM does not, because scripts and service
    managers send one each for the same stop. A handler of the program stays in charge. If it raises
    an exception, the turn that it interrupts uses up no try.

    If only other threads serve, SIGTERM stops their workers, and then ends the process.
    """

    def __init__(self) -> None:
        self.workers: dict[Handle, bool] = {}  # true for those of the main thread
        self.replaced: dict[int, Any] = {}
        self.has_stopped = False
        self.raised: BaseException | None = None  # by a handler of the program
        os.register_at_fork(after_in_child=self.forget)

    def forget(self) -> None:
        self.workers.clear()
        self.restore(*self.replaced)

    def restore(self, *numbers: int) -> None:
        for number in numbers:
            handler = self.replaced.pop(number, None)
            if handler is not None and signal.getsignal(number) == self.handle:
                signal.signal(number, handler)

    def stop(self) -> None:
        self.has_stopped = True
        for handle in list(self.workers):
            handle.stop()

    def step(self, handle: Handle) -> bool:
        if is_sigterm_held() and not handle.is_stopping():
            self.stop()
        return handle.step()

    def handle(self, number: int, frame: object) -> None:
        handler = self.replaced.get(number, signal.SIG_DFL)
        if handler not in DEFAULT_HANDLERS:
            try:
                handler(number, frame)
            except BaseException as error:
                self.raised = error
                self.stop()
                raise
        elif self.workers:
            self.stop()
            self.restore(signal.SIGINT)
        else:  # the last worker was of another thread, which cannot restore a handler
            signal.signal(number, self.replaced.pop(number, handler))
            signal.raise_signal(number)

    @contextlib.contextmanager
    def stopping(self, handle: Handle) -> Iterator[None]:
        is_main = self.workers[handle] = threading.current_thread() is threading.main_thread()
        try:
            for number in (signal.SIGTERM, signal.SIGINT) if is_main else ():
                handler = signal.getsignal(number)
                self.has_stopped = False
                # A handler that has replaced ours may call it.
                is_new = callable(handler) and number not in self.replaced
                if is_new or handler in DEFAULT_HANDLERS:
                    self.replaced[number] = handler
                    signal.signal(number, self.handle)
            hold_sigterm()
            yield
        finally:
            self.workers.pop(handle, None)
            others = list(self.workers.values())
            if is_main and not any(others) and not (others and self.has_stopped):
                self.restore(*self.replaced)
            if self.workers:
                hold_sigterm()
            else:
                release_sigterm()


signals = Signals()


@contextlib.contextmanager
def outside(loop: asyncio.AbstractEventLoop) -> Iterator[None]:
    """Plain methods find no running loop, as in any other worker, and so can call asyncio.run().

    Another thread would do that, too, but would cut them off from objects that belong to this one.
    """
    import asyncio
    task = asyncio.current_task()
    if task:
        asyncio._leave_task(loop, task)
    asyncio._set_running_loop(None)
    try:
        yield
    finally:
        asyncio._set_running_loop(loop)
        if task:
            asyncio._enter_task(loop, task)


def module_of(kind: type[Actor] | str) -> str:
    return "builtins" if isinstance(kind, str) else kind.__module__


def answer_of(data: bytes, method: Method | None) -> Any:
    return data if method and method.gives_bytes else load_answer(data)


def states_of(kind: type[Actor] | str, stored: Stored) -> dict[str, Any]:
    decode = load_answer if isinstance(kind, str) else kind._kind.decode
    return {actor.partition("/")[2]: decode(state) for actor, state, _ in stored}


class BaseActors:
    def __init__(self, address: str, *, key_id: str | None = None, key_secret: str | None = None,
                 ca_file: Path | None = None, level: str | None = None, size: int = 0,
                 timeout: float | None = 60) -> None:
        """Note where a ring is. The first call connects, and creates the ring if necessary.

        The arguments are those of petalith.queues.Client. size is the memory of a new ring in
        bytes, a power of two; by default it follows the work.
        """
        self.address = address
        self._options = (key_id, key_secret, None if ca_file is None else os.fspath(ca_file), level,
                         size)
        self._timeout_ns = ns(timeout)
        self._is_closed = self._closes = self._stops = False
        self._workers: list[Handle] = []
        self._reset()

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

    @contextlib.contextmanager
    def _worker(self, kinds: Iterable[type[Actor]], begun: Begun) -> Iterator[Handle]:
        """A worker has its own handle, so that no waiting call of another thread runs a turn."""
        if not kinds or any(isinstance(kind, str) or not kind_name(kind) for kind in kinds):
            raise TypeError("expected one or more subclasses of Actor")
        with contextlib.closing(self._open()) as handle:
            for kind in (cls._kind for cls in kinds):
                handle.add(kind.name, kind.version, ns(kind.lease), kind.tries, kind.in_flight,
                           (functools.partial(run_turn, kind, handle, begun), kind.check))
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
        self._closes = True
        self.stop()
        if not self._workers:
            self._disconnect()

    def stop(self) -> None:
        """Let serve() return when its turns are stored, now and in future. For any thread."""
        self._stops = True
        for handle in list(self._workers):
            handle.stop()

    async def _serve_async(self, handle: Handle, begun: Begun) -> None:
        import asyncio
        from ._jobs import Job, Pool, observer, track_jobs
        loop, wake = asyncio.get_running_loop(), asyncio.Event()
        tasks: dict[Turn, asyncio.Task[None]] = {}
        waiting: set[Turn] = set()  # whose tasks have not begun
        tokens: set[int] = set()  # of the turns that the library waits for
        pools: dict[Executor | None, Pool] = {}
        hung: set[Turn | Pool] = set()
        stepped, server = loop.time(), asyncio.current_task()
        cancels = server.cancelling() if server else 0

        def step() -> bool:
            nonlocal stepped
            try:
                with outside(loop):
                    return signals.step(handle)
            finally:
                stepped = loop.time()
                for turn, value in begun:
                    spawn(turn, value)
                begun.clear()

        def catch_up() -> None:
            """Earlier tasks have kept the loop. Their results and the next leases cannot wait."""
            with contextlib.suppress(OSError):
                step()
            for turn in waiting:
                with contextlib.suppress(OSError):
                    turn.extend(turn._kind.lease)

        def set_hung(work: Turn | Pool, is_hung: bool) -> None:
            if is_hung == (work in hung):
                return
            if not hung:
                report_hang(work if isinstance(work, Turn) else None)
            hung.symmetric_difference_update([work])
            handle.set_hung(bool(hung))
            wake.set()

        async def finish(turn: Turn, value: Any) -> None:
            if turn not in tasks:  # an eager task factory has started it inside step()
                await asyncio.sleep(0)
            token, results = turn._token, None
            lease = turn._kind.lease
            timer: asyncio.TimerHandle | None = None  # for the lease
            queuing: asyncio.TimerHandle | None = None
            jobs: dict[Job, Pool] = {}  # that it awaits
            has_called = is_evicted = False

            def observe(executor: Executor | None, job: Job, future: asyncio.Future[Any]) -> None:
                nonlocal queuing
                pool = jobs[job] = pools.setdefault(executor, Pool(executor, loop))

                def leave(_: object) -> None:
                    nonlocal has_called
                    has_called = has_called or not job.cancelled()
                    jobs.pop(job, None)
                    pool.leave(job, STRAY_LEASES * lease)

                pool.add(job, HANG_LEASES * lease)
                if not turn._token:  # a task has outlived its turn
                    pool.leave(job)
                future.add_done_callback(leave)
                queuing = queuing or loop.call_later(lease / 4, queue, False)

            def queue(has_waited: bool) -> None:
                """The lease stands still while none of the turn's calls has got a thread."""
                nonlocal queuing, is_evicted
                queuing = None
                if not jobs or not turn._token or limit.expired():
                    return
                waits = not any(job.done() or pool.has_begun(job) for job, pool in jobs.items())
                queuing = loop.call_later(lease / 4, queue, waits)
                pool = next(iter(jobs.values()))
                is_fresh = not has_called and not any(job.running() for job in jobs)
                if (waits and (is_fresh or pool in hung) and handle.is_draining()
                        and turn._kind.tries > 1):
                    is_evicted = True  # the message goes back, and keeps its try
                    limit.reschedule(loop.time())
                elif pool.has_moved(HANG_LEASES * lease) if waits else has_waited:
                    with contextlib.suppress(OSError):
                        turn.extend(max((limit.when() or 0) - loop.time(), 0) + lease / 4)

            def renew(seconds: float) -> None:
                nonlocal timer
                timer = loop.call_later(seconds + HANG_LEASES * lease,
                                        lambda: set_hung(turn, token in tokens))
                with contextlib.suppress(OSError):
                    if token in tokens:
                        handle.extend(token, ns(seconds))

            def allow(seconds: float) -> None:
                """The lease has to outlast the limit, or a timeout would count as a crash."""
                nonlocal timer
                margin = min(seconds, lease) / 2
                if timer:
                    timer.cancel()
                timer = loop.call_later(seconds - margin, renew, 2 * margin)
                limit.reschedule(loop.time() + seconds)

            observer.set(observe)
            try:
                async with asyncio.timeout(None) as limit:
                    if loop.time() - stepped > STALL_S:
                        catch_up()
                    turn._on_extend = allow
                    waiting.remove(turn)
                    allow(lease)
                    while isinstance(value, Awaitable):
                        value = await value
                    results = turn._succeed(value)
            except Exception as error:
                if limit.expired() and not is_evicted:
                    turn._report_delay()
                is_cut = limit.expired() or error is signals.raised
                results = turn._fail(Retry() if is_cut else error)
            finally:
                for each in timer, queuing:
                    if each:
                        each.cancel()
                for job, pool in jobs.items():
                    pool.leave(job, STRAY_LEASES * lease if limit.expired() else math.inf)
                set_hung(turn, False)
                turn._token = 0
                if token in tokens:
                    tokens.remove(token)
                    if server and server.cancelling() > cancels:
                        handle.stop()
                    handle.finish(token, results)
                    wake.set()

        def spawn(turn: Turn, value: Awaitable[Any]) -> None:
            waiting.add(turn)
            tokens.add(turn._token)
            task = tasks[turn] = loop.create_task(finish(turn, value))
            task.add_done_callback(lambda _: tasks.pop(turn))
            if isinstance(value, Coroutine):
                close = value.close
                task.add_done_callback(lambda _: close())

        next_look: asyncio.TimerHandle

        def look() -> None:
            nonlocal next_look
            if is_sigterm_held():
                wake.set()
            for pool in list(pools.values()):
                pool.prune()
                set_hung(pool, pool.is_blocked()
                         or ("PETAL_WATCH" in os.environ and pool.has_old_stray()))
                if not pool.jobs:
                    del pools[pool.executor]
            next_look = loop.call_later(POLL_MS / 1000, look)

        track_jobs(loop)
        look()
        loop.add_reader(handle.fileno(), wake.set)
        try:
            while not step():
                await wake.wait()
                wake.clear()
            # The process cannot exit before these calls return.
            next_look.cancel()
            strays = [job for pool in pools.values() for job in pool.cancelled_strays()]
            if strays:
                handle.set_hung(True)
                step()
                await asyncio.wait(map(asyncio.wrap_future, strays), timeout=STOP_S)
        except BaseException:
            handle.stop()  # so that the turns go back, and use up no try
            for token in tokens:
                handle.finish(token, None)
            raise
        finally:
            hung.clear()
            handle.set_hung(False)
            next_look.cancel()
            tokens.clear()
            loop.remove_reader(handle.fileno())
            for turn, task in tasks.items():
                turn._token = 0
                task.cancel()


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
        self._serving.add(threading.get_ident())
        try:
            begun: Begun = []
            with self._worker(kinds, begun) as handle:
                needs_loop = any(method.is_async for kind in kinds
                                 for method in kind._kind.methods.values())
                poll = select.poll()
                poll.register(handle.fileno(), select.POLLIN)
                while not needs_loop:
                    if signals.step(handle):
                        return
                    # A decorator can hide an async method until it is called.
                    if not (needs_loop := bool(begun)):
                        poll.poll(POLL_MS)
                import asyncio
                from concurrent.futures import ThreadPoolExecutor

                async def serve() -> None:
                    """No turn waits for a thread that another one has. They start on demand."""
                    threads = sum(kind._kind.in_flight for kind in kinds)
                    asyncio.get_running_loop().set_default_executor(
                        ThreadPoolExecutor(SPARE_THREADS + threads, "asyncio"))
                    await self._serve_async(handle, begun)

                asyncio.run(serve())
        finally:
            self._serving.discard(threading.get_ident())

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
            ready = poll.poll(POLL_MS)
        finally:
            self._changed.acquire()
            self._poller = None
            self._changed.notify_all()
        if any(fd == self._wake_fd for fd, _ in ready):
            os.read(self._wake_fd, len(ONE))
        if not ended:
            self._step(handle)

    def _run(self, verb: int, to: str, method: str | None = None, data: bytes = b"",
             id: str | None = None, module: str = "", stored: Stored | None = None) -> bytes:
        if self._pid != Process.pid:
            self._reset()
        if verb in (SEND, ASK) and threading.get_ident() in self._serving:
            raise RuntimeError("a method must not block its worker, expected self.turn.send() or "
                               "self.turn.ask()")
        ended: Ended = []
        with self._changed, translated():
            if not self._handle:
                self._handle = self._open()
                self._wake_fd = os.eventfd(0)  # type: ignore[attr-defined]
            handle = self._handle
            token = handle.start(verb, to, method, data, id, self._timeout_ns, ended,
                                 [] if stored is None else stored)
            try:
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
    def ask(self, kind: type[A], name: Name, *, id: str | None = None) -> A: ...
    @overload
    def ask(self, kind: str, name: Name, *, id: str | None = None) -> Any: ...

    def ask(self, kind: type[Actor] | str, name: Name, *, id: str | None = None) -> Any:
        """bank.ask(Account, "ann").deposit(5) waits for the method's result or exception.

        kind: a subclass of Actor, or the name of a kind
        id: an idempotency id. A repeated message has no effect, and gets the first answer
        """
        to = address(kind, name)
        return Proxy(kind, lambda name, data, method: answer_of(
            self._run(ASK, to, name, data, id, module_of(kind)), method))

    @overload
    def send(self, kind: type[A], name: Name, *, id: str | None = None) -> A: ...
    @overload
    def send(self, kind: str, name: Name, *, id: str | None = None) -> Any: ...

    def send(self, kind: type[Actor] | str, name: Name, *, id: str | None = None) -> Any:
        """As ask(), but the call returns None as soon as the ring has the message."""
        to = address(kind, name)
        return Proxy(kind, lambda name, data, _: self._run(SEND, to, name, data, id) or None)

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
        begun: Begun = []
        with self._worker(kinds, begun) as handle:
            await self._serve_async(handle, begun)

    def _deliver(self) -> None:
        for token, code, answer in self._ended:
            future = self._futures.pop(token)
            if not future.done() and not future.get_loop().is_closed():
                future.set_result((code, answer))
        self._ended.clear()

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
                   convert: Callable[[bytes], Any] = bytes) -> Any:
        with translated():
            handle, loop = self._attach()
            token = handle.start(verb, to, name, data, id, self._timeout_ns, self._ended,
                                 [] if stored is None else stored)
        future = self._futures[token] = loop.create_future()
        try:
            code, answer = await future
        finally:
            if self._futures.get(token) is future:
                handle.cancel(token)
                self._step()
        if code:
            raise load_error(code, answer, module)
        return convert(answer)

    def ask(self, kind: type[Actor] | str, name: Name, *, id: str | None = None) -> Any:
        """await bank.ask(Account, "ann").deposit(5). A cancelled call may still take effect."""
        to = address(kind, name)
        return Proxy(kind, lambda name, data, method: self._run(
            ASK, to, name, data, id, module_of(kind), None, lambda data: answer_of(data, method)))

    def send(self, kind: type[Actor] | str, name: Name, *, id: str | None = None) -> Any:
        to = address(kind, name)
        return Proxy(kind, lambda name, data, _: self._run(SEND, to, name, data, id,
                                                           convert=lambda _: None))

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
