"""petalith.actors, in the cluster of queues.sh. Threads of this process are the workers."""

import asyncio
import builtins
import collections
import concurrent.futures
import contextlib
import dataclasses
import datetime
import errno
import functools
import json
import logging.handlers
import os
import queue
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest

from petalith.actors import (Actor, ActorError, Actors, AsyncActors, BytesReply, ClosedError,
                             DeadLetterError, Rejected, Reply, Retry)
from petalith.queues import Client

LIMIT_S = 120  # ends a hang only
RING = shop = None  # of the running class of tests


class SoldOut(Rejected, LookupError):
    def __init__(self, item, count):
        super().__init__(f"no {count} of {item}", count=count)


class Jammed(LookupError):
    pass


class Cart(Actor, lease=LIMIT_S):
    items = []
    total = 0

    def add(self, item, count=1, *, price=1):
        self.items.append(item)
        self.total += count * price
        return self.total

    def get(self):
        return self.items

    def echo(self, value):
        return value

    def reverse(self, data: bytes) -> bytes:
        return data[::-1]

    def fail(self, how):
        self.total = -1
        self.turn.send(Cart, self.turn.name).add("ghost")
        if how == "own":
            raise SoldOut("tea", 2)
        if how == "jammed":
            raise Jammed("the till")
        if how == "nested":
            shop.ask(Cart, "other").get()
        if how == "name":
            self.turn.send(Cart, "a\0b").get()
        self.extra = {"key": {1: 2, "1": 2}, "object": object(), "nan": float("nan"), "name": 0,
                      "counter": [collections.Counter()]}[how]

    def retry(self):
        self.total += 1
        if self.turn.tries == 1:
            raise Retry
        return self.total

    def later(self):
        self.turn.timer(0.001).add("replaced")
        self.turn.timer(0.001).add("timer")
        self.turn.timer(0.001).close()
        self.turn.cancel(self.close)

    def fetch(self, how):
        self.turn.ask(Cart, "asked", then=self.fetched, tag=1).echo([1, 2])
        self.turn.ask(Cart, "asked", then=self.fetched, tag=2).fail(how)

    def fetched(self, reply: Reply):
        try:
            self.items.append([reply.tag, reply.result()])
        except SoldOut as error:
            self.items.append([reply.tag, str(error), error.count])

    def close(self):
        self.turn.put("bills", str(self.total))
        self.turn.delete()


class Blob(Actor, lease=LIMIT_S):
    data = b""

    def __getstate__(self):
        return self.data

    def __setstate__(self, state: bytes):
        self.data = state

    def append(self, data: bytes) -> bytes:
        self.data += data
        return self.data


@contextlib.contextmanager
def serving(*kinds, address=None):
    with Actors(address or RING) as worker, concurrent.futures.ThreadPoolExecutor() as pool:
        served = pool.submit(worker.serve, *kinds)
        try:
            yield
        finally:
            worker.stop()
            served.result()


def create(kind):
    """Only a worker creates a kind. This one is gone before the test sends its messages."""
    class Founder(Actor, kind=kind, lease=LIMIT_S):
        def ping(self):
            pass

    with serving(Founder):
        shop.ask(Founder, "founder").ping()


@contextlib.contextmanager
def logs():
    """Yields a queue of the module's records."""
    records, log = queue.SimpleQueue(), logging.getLogger("petalith.actors")
    log.addHandler(handler := logging.handlers.QueueHandler(records))
    try:
        yield records
    finally:
        log.removeHandler(handler)


def texts_of(records):
    return [records.get().message for _ in range(records.qsize())]


def setUpModule():
    signal.alarm(2 * LIMIT_S)
    logging.getLogger().addHandler(logging.NullHandler())


class WithShop:
    @classmethod
    def setUpClass(cls):
        global RING, shop
        RING = f"python-{cls.__name__.lower()}-{os.getpid()}"  # a ring has room for 22 kinds
        shop = Actors(RING, timeout=LIMIT_S)
        thread = threading.Thread(target=shop.serve, args=(Cart, Blob))
        thread.start()
        cls.addClassCleanup(thread.join)
        cls.addClassCleanup(shop.close)


class Sync(WithShop, unittest.TestCase):
    def setUp(self):
        self.name = self.id()
        self.cart = shop.ask(Cart, self.name)

    def await_items(self, count):
        while len(items := self.cart.get()) < count:
            pass
        return items

    def test_attributes_are_the_state_of_one_actor(self):
        self.assertIsNone(shop.state(Cart, self.name))
        self.assertIsNone(shop.send(Cart, self.name).add("tea"))
        self.assertEqual(self.cart.add("milk", 2, price=3), 7)
        self.assertEqual(shop.ask("cart", self.name).add(item="jam"), 8)
        state = {"items": ["tea", "milk", "jam"], "total": 8}
        self.assertEqual(shop.state(Cart, self.name), state)
        self.assertEqual(shop.states("cart")[self.name], state)
        self.assertEqual((shop.ask(Cart, 7).get(), Cart.items), ([], []))

    def test_values_and_bytes_arrive_unchanged(self):
        for value in None, True, 2**70, 0.5, "", "grüß\0", [], [[1]], {}, {"value": [1]}:
            self.assertEqual(self.cart.echo(value), value)
        self.assertEqual(self.cart.reverse(b"\xff\0["), b"[\0\xff")
        self.assertEqual(shop.ask_bytes(f"cart/{self.name}", "echo", ' "x" '), b'"x"')
        shop.send(Blob, 1).append(b"\xff")
        self.assertEqual(shop.ask(Blob, 1).append(b"\0"), b"\xff\0")
        self.assertEqual(shop.state(Blob, 1), b"\xff\0")

    def test_annotated_values_keep_their_types(self):
        class Diary(Actor, lease=LIMIT_S):
            days: set[datetime.date] = set()

            def add(self, day: datetime.date) -> set[datetime.date]:
                self.days.add(day)
                return self.days

        first, second = datetime.date(2027, 1, 1), datetime.date(2027, 1, 2)
        with serving(Diary):
            shop.send("diary", 1).add("2027-01-02")
            self.assertEqual(shop.ask(Diary, 1).add(day=first), {first, second})
        self.assertEqual(shop.states(Diary), {"1": {"days": {first, second}}})
        self.assertEqual(shop.state("diary", 1), {"days": ["2027-01-01", "2027-01-02"]})

    def test_lookup_stores_no_actor(self):
        self.assertEqual(self.cart.get(), [])
        self.assertIsNone(shop.state(Cart, self.name))

    def test_failure_reaches_the_asker_and_changes_nothing(self):
        self.cart.add("tea")
        for how, kind in {"own": SoldOut, "nested": RuntimeError, "key": TypeError,
                          "object": TypeError, "nan": ValueError, "name": ValueError,
                          "unknown": KeyError, "counter": TypeError, "jammed": Jammed}.items():
            with self.subTest(how), self.assertRaises(kind) as caught:
                self.cart.fail(how)
            self.assertIsInstance(caught.exception, ActorError)
            self.assertEqual(isinstance(caught.exception, Rejected), how == "own", how)
        with self.assertRaisesRegex(ActorError, "^SoldOut: no 2 of tea$"):
            shop.ask("cart", self.name).fail("own")
        self.assertEqual((self.cart.retry(), self.cart.get()), (2, ["tea"]))

    def test_wrong_calls_are_refused(self):
        actor = f"cart/{self.name}"
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for call in [pool.submit(shop.ask_bytes, actor + method, method)
                         for method in ("nothing", "__init__", "_convert", "turn")]:
                self.assertRaisesRegex(AttributeError, "has no method", call.result)
        self.assertRaisesRegex(ValueError, "expected JSON", shop.ask_bytes, actor, "echo", b"\x80.")
        self.assertRaises(AttributeError, lambda: self.cart.nothing)
        self.assertRaises(TypeError, self.cart.reverse, "text")
        self.assertRaises(TypeError, self.cart.echo, b"bytes")
        self.assertRaises(TypeError, shop.ask, Cart, None)
        self.assertRaises(OSError, shop.ask("no kind", 1).get)
        with Actors(RING, timeout=0.05) as hasty:
            self.assertRaises(TimeoutError, hasty.ask("unserved", 1).get)
        self.assertRaises(ClosedError, hasty.ask(Cart, 1).get)

    def test_id_makes_a_repetition_harmless(self):
        for _ in range(2):
            self.assertEqual(shop.ask(Cart, self.name, id="first").add("tea"), 1)

    def test_ask_gets_the_answer_of_a_send_with_its_id(self):
        shop.send(Cart, self.name, id="first").add("tea", 5)
        self.assertEqual(shop.ask(Cart, self.name, id="first").add("tea", 5), 5)

    def test_result_agrees_with_its_annotation(self):
        class Vague(Actor, lease=LIMIT_S, tries=1):
            calls = 0

            def maybe(self) -> str | None:
                self.calls += 1
                return b"123"

            def text(self) -> bytes:
                return "123"

        with serving(Vague):
            for method in shop.ask(Vague, 1).maybe, shop.ask(Vague, 1).text:
                self.assertRaisesRegex(TypeError, "expected (bytes|JSON)", method)
            shop.send(Vague, 1).maybe()
            for name in "maybe", "text":
                getattr(shop.send(Vague, 1, id=name), name)()
                self.assertRaises(TypeError, getattr(shop.ask(Vague, 1, id=name), name))
        self.assertEqual(shop.state(Vague, 1), {"calls": 1})

    def test_reply_follows_the_class_that_was_asked(self):
        class Parser(Actor, lease=LIMIT_S, tries=1):
            __module__ = "json"

            def parse(self):
                json.loads("")

            def read(self):
                open("/nonexistent")

        class Asker(Actor, lease=LIMIT_S):
            def begin(self):
                self.turn.ask(Cart, 1, then=self.got_bytes).reverse(b"321")
                self.turn.ask(Parser, 1, then=self.got).parse()

            def confuse(self):
                self.turn.ask(Cart, 1, then=self.got).reverse(b"321")

            def got_bytes(self, reply: BytesReply):
                self.got(reply)

            def got(self, reply: Reply):
                try:
                    text = repr(reply.result())
                except json.JSONDecodeError:
                    text = "no JSON"
                except ActorError:
                    text = "unknown"
                self.turn.send(Cart, self.turn.name).add(text)

        with serving(Parser, Asker):
            self.assertRaisesRegex(TypeError, "BytesReply", shop.ask(Asker, self.name).confuse)
            shop.ask(Asker, self.name).begin()
            self.assertEqual(sorted(self.await_items(2)), ["b'123'", "no JSON"])
            with self.assertRaises(FileNotFoundError) as caught:
                shop.ask(Parser, 1).read()
        self.assertEqual(caught.exception.errno, errno.ENOENT)

    def test_method_that_has_not_run_is_not_acknowledged(self):
        def plain(function):
            return functools.wraps(function)(lambda self: function(self))

        def forgetful(function):
            async def wrapper(self):
                return function(self)
            return wrapper

        class Hidden(Actor, lease=LIMIT_S, tries=1):
            count = 0

            @plain
            async def add(self):
                await asyncio.sleep(0)
                self.count += 1

            add_twice_hidden = plain(forgetful(add))

            def produce(self):
                yield

            async def produce_later(self):
                yield

            def get(self):
                return self.count

        with serving(Hidden):
            for name in "produce", "produce_later":
                getattr(shop.send(Hidden, 1, id=name), name)()
                self.assertRaisesRegex(TypeError, "generator",
                                       getattr(shop.ask(Hidden, 1, id=name), name))
            shop.send(Hidden, 1).add()
            shop.send(Hidden, 1).add_twice_hidden()
            self.assertEqual(shop.ask(Hidden, 1).get(), 2)

    def test_arguments_that_no_message_can_carry_are_refused_by_the_sender(self):
        class Mixed(Actor):
            def only(self, a, /, *, b):
                pass

            def star(self, *a, b=0):
                pass

        for method in shop.send(Mixed, 1).only, shop.send(Mixed, 1).star:
            self.assertRaisesRegex(TypeError, "only by position", method, 1, b=2)
        for count in 0, 1, 2:
            self.assertRaises(TypeError, shop.send(Mixed, 1).only, *range(count))
        for count in 0, 3:
            self.assertRaises(TypeError, shop.send(Cart, self.name).add, *range(count))
        self.assertEqual((shop.states(Mixed), self.cart.get()), ({}, []))

    def test_timers_replies_and_deletion(self):
        self.cart.later()
        self.await_items(1)
        self.cart.fetch("own")
        self.assertEqual(self.await_items(3), ["timer", [1, [1, 2]], [2, "no 2 of tea", 2]])
        self.cart.close()
        self.assertIsNone(shop.state(Cart, self.name))
        with Client(RING) as client:
            self.assertEqual(client.queue("bills").take(LIMIT_S).data, b"1")

    def test_timers_have_names_and_a_series_outlives_a_rejection(self):
        ticks = []

        class Clock(Actor, lease=LIMIT_S):
            def begin(self):
                for name in "a", "b", "c":
                    self.turn.timer(0.001, name=name).ring()
                self.turn.cancel("c")
                self.turn.timer(0, every=0.01).tick()

            def ring(self):
                self.turn.send(Cart, self.turn.name).add(self.turn.timer_name)

            def tick(self):
                if ticks.append(1) or len(ticks) < 3:
                    raise Rejected("too early")
                self.turn.cancel(self.tick)
                self.ring()

        with serving(Clock):
            shop.ask(Clock, self.name).begin()
            self.assertCountEqual(self.await_items(3), ["a", "b", "tick"])
        self.assertEqual(len(ticks), 3)

    def test_trace_follows_sends_requests_and_forwards(self):
        trace, seen = "00-4bf92f3577b34da6a3ce929d0e0e4736-", []

        class Hop(Actor, lease=LIMIT_S):
            def first(self):
                seen.append(self.turn.traceparent)
                self.turn.send(Hop, 2).second()

            async def second(self):
                seen.append(self.turn.traceparent)
                self.turn.ask(Cart, 1, then=self.third).get()

            def third(self, reply: Reply):
                seen.append(self.turn.traceparent)
                self.turn.put("hops", "x")

            def get(self):
                return self.turn.traceparent

        with serving(Hop), Client(RING) as client:
            for header in None, "invalid":
                self.assertIsNone(shop.ask(Hop, 1, traceparent=header).get())
            shop.send(Hop, 1, traceparent=trace + "00f067aa0ba902b7-01").first()
            while len(seen) < 3:
                shop.ask(Hop, 2).get()
            shop.ask(Hop, 2).get()  # after the commit of the third turn
            before = client.queue("hops").take(LIMIT_S)
            before.forward("hops", "y")
            after = client.queue("hops").take(LIMIT_S)
        self.assertEqual(len({text for text in seen if text.startswith(trace)}), 3)
        # The id stays, and the span becomes the parent.
        self.assertEqual(after._trace[:24], before._trace[:16] + before._trace[24:32])

    def test_all_errors_but_rejections_are_logged(self):
        with logs() as records:
            for how in "own", "unknown", "jammed":
                self.assertRaises(LookupError, self.cart.fail, how)
        bug, jam = [text for text in texts_of(records) if self.name in text]
        self.assertRegex(bug, r"(?s)fail\(\) has failed.*Traceback.*KeyError: 'unknown'")
        self.assertRegex(jam, r"(?s)fail\(\) has failed.*Traceback.*Jammed: the till")

    def test_worker_says_what_keeps_it_from_serving(self):
        with socket.create_server(("127.0.0.1", 0)) as closed:
            address = f"petal://127.0.0.1:{closed.getsockname()[1]}/none"
        with logs() as records, serving(Cart, address=address):
            self.assertRegex(records.get(timeout=LIMIT_S).message, "/none' waits: .*127.0.0.1")

    def test_threads_share_a_handle(self):
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            self.assertEqual(sorted(pool.map(self.cart.add, range(64))), list(range(1, 65)))

    def test_close_ends_the_waits_of_other_threads(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            with Actors(RING, timeout=None) as other:
                calls = [pool.submit(other.ask("unserved", 1).get) for _ in range(3)]
                other.ask(Cart, self.name).get()
            for call in calls:
                self.assertRaises(ClosedError, call.result)

    def test_close_lets_running_methods_make_their_calls(self):
        began, closed = threading.Event(), threading.Event()

        class Closer(Actor, lease=LIMIT_S):
            def work(self):
                if self.turn.name == "inside":
                    own.close()
                began.set()
                closed.wait()
                self.seen = own.state(Closer, "nobody")

        for name in "beside", "inside":
            began.clear()
            closed.clear()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                with Actors(RING, timeout=LIMIT_S) as own:
                    served = pool.submit(own.serve, Closer)
                    shop.send(Closer, name).work()
                    began.wait()
                closed.set()
                served.result()
            self.assertEqual(shop.state(Closer, name), {"seen": None})
            self.assertRaises(ClosedError, own.state, Closer, name)

    def test_message_for_newer_code_is_left_to_its_worker(self):
        runs = []

        def logged(function):
            return functools.wraps(function)(lambda *args, **keywords: function(*args, **keywords))

        class Old(Actor, kind="deployed", lease=LIMIT_S):
            def plain(self):
                pass

            @logged
            async def wrapped(self):
                pass

            def broken(self):
                runs.append(1)
                len(1)

        class New(Old, kind="deployed"):
            numbers = []

            def plain(self, number):
                self.numbers.append(number)

            wrapped = added = plain

        with serving(Old):
            self.assertRaises(TypeError, shop.ask(Old, 1).broken)
            self.assertEqual(runs, [1])
            for number in range(4):
                for name in "added", "plain", "wrapped":
                    getattr(shop.send(New, 1), name)(number)
            self.assertRaisesRegex(TypeError, "argument", shop.ask(New, 2).plain, 0)
            with serving(New):
                while len(shop.states(New).get("1", {}).get("numbers", [])) < 12:
                    pass
            self.assertEqual(shop.state(New, 1), {"numbers": sorted(3 * [0, 1, 2, 3])})
            self.assertEqual(runs, [1])

    def test_message_for_newer_code_begins_no_run_with_one_try(self):
        class Old(Actor, kind="deployed", lease=LIMIT_S, tries=1):
            def __init__(self):
                objects.append(self)

            def plain(self, *, old=0):
                return old

        class New(Old, kind="deployed"):
            def plain(self, *, new):
                pass

        objects = []
        with serving(Old):
            self.assertRaisesRegex(TypeError, "'new'", shop.ask(New, "once").plain, new=1)
            self.assertEqual(objects, [])
            self.assertEqual(shop.ask(Old, "once").plain(old=1), 1)

    def test_no_container_is_shared_by_the_actors_of_a_class(self):
        class Feed(Actor, lease=LIMIT_S):
            recent = collections.deque()

            def add(self):
                self.recent.append(1)

        with serving(Feed):
            self.assertRaisesRegex(TypeError, "deque", shop.ask(Feed, 1).add)
        self.assertFalse(Feed.recent)

    def test_subclass_inherits_the_settings(self):
        class Base(Actor, version=3, lease=9, tries=7, timeout=5, retry=True):
            pass

        class Child(Base, tries=2):
            pass

        kind = Child._kind
        self.assertEqual((kind.name, kind.version, kind.lease, kind.tries), ("child", 3, 9, 2))
        self.assertEqual((kind.timeout, kind.retry), (5, True))
        self.assertRaisesRegex(TypeError, "retry is 3", type, "Bad", (Actor,), {}, retry=3)

    def test_transient_errors_are_tried_again(self):
        class Payer(Actor, tries=2):
            def pay(self, name, tries=1):
                if self.turn.tries > tries:
                    return "paid"
                if name == "bug":
                    {}[name]
                raise getattr(builtins, name, Rejected)("down")

        class Choosy(Payer, retry=(KeyError, EOFError)):
            pass

        class Stubborn(Payer, retry=True):
            pass

        class Single(Payer, tries=1):
            pass

        with serving(Payer, Choosy, Stubborn, Single):
            for kind, name in ((Payer, "ConnectionRefusedError"), (Payer, "TimeoutError"),
                               (Choosy, "EOFError"), (Stubborn, "bug"), (Stubborn, "ValueError")):
                self.assertEqual(shop.ask(kind, 1).pay(name), "paid")
            for kind, name in ((Payer, "bug"), (Choosy, "ValueError"), (Stubborn, "Rejected"),
                               (Single, "ConnectionError")):
                self.assertRaises(ActorError, shop.ask(kind, 1).pay, name)
            self.assertRaisesRegex(DeadLetterError, "ConnectionError: down",
                                   shop.ask(Payer, 1).pay, "ConnectionError", 2)

    def test_too_many_kinds_are_refused_before_any_is_served(self):
        kinds = [type(f"Kind{number}", (Actor,), {}) for number in range(22)]
        self.assertRaisesRegex(OSError, "22 kinds", shop.serve, Cart, *kinds)

    def test_earlier_version_is_converted_once(self):
        @dataclasses.dataclass
        class Old(Actor, kind="price"):
            euros: int = 3

            def get(self):
                self.is_read = True
                return vars(self)

        class New(Actor, kind="price", version=1):
            get = Old.get

            @staticmethod
            def _convert(state, version):
                return {"cents": 100 * state["euros"] + version}

        for kind, state in (Old, {"euros": 3}), (New, {"cents": 300}), (New, {"cents": 300}):
            with serving(kind):
                self.assertEqual(shop.ask(kind, 1).get(), {**state, "is_read": True})


class Async(WithShop, unittest.IsolatedAsyncioTestCase):
    async def test_timeout_cancels_a_method_and_drops_its_changes(self):
        ends = queue.SimpleQueue()

        class Late(Actor, timeout=0.05, tries=2):
            async def wait(self):
                try:
                    await asyncio.Event().wait()
                except asyncio.CancelledError:
                    ends.put(self.turn.tries)
                self.was_cancelled = True

        with serving(Late):
            self.assertRaises(DeadLetterError, shop.ask(Late, 1).wait)
            self.assertEqual([ends.get(timeout=LIMIT_S) for _ in range(2)], [1, 2])
        self.assertEqual(shop.states(Late), {})

    async def test_turns_that_have_timed_out_still_overlap(self):
        both = asyncio.Barrier(2)

        class Patient(Actor, timeout=2, tries=3):
            async def meet(self):
                if self.turn.tries == 1:
                    await asyncio.Event().wait()
                await both.wait()

        async with AsyncActors(RING, timeout=LIMIT_S) as ward:
            served = asyncio.create_task(ward.serve(Patient))
            await asyncio.gather(ward.ask(Patient, 1).meet(), ward.ask(Patient, 2).meet())
        await served

    async def test_turn_finds_a_thread_beside_turns_that_hang_in_theirs(self):
        count, begun, woken = 40, threading.Semaphore(0), threading.Event()

        class Threaded(Actor, lease=LIMIT_S, tries=1):
            async def hang(self):
                begun.release()
                await asyncio.to_thread(woken.wait)

            async def add(self):
                return await asyncio.to_thread(sum, [1, 2])

        with serving(Threaded):
            try:
                for name in range(count):
                    shop.send(Threaded, name).hang()
                    begun.acquire()
                self.assertEqual(shop.ask(Threaded, "healthy").add(), 3)
            finally:
                woken.set()

    async def test_stop_lets_a_turn_finish_that_waits_for_its_second_thread(self):
        woken, waits = threading.Event(), threading.Event()
        pool = concurrent.futures.ThreadPoolExecutor(1)

        class Twice(Actor, lease=0.2, tries=1000):
            async def pay(self):
                self.turn.extend(LIMIT_S)
                loop = asyncio.get_running_loop()
                await loop.run_in_executor(pool, int)
                pool.submit(woken.wait)
                loop.call_later(0.3, woken.set)
                waits.set()
                self.paid = await loop.run_in_executor(pool, int, 1)

        with pool, serving(Twice):
            try:
                shop.send(Twice, "a").pay()
                waits.wait()
            finally:
                threading.Timer(0.5, woken.set).start()
        self.assertEqual(shop.state(Twice, "a"), {"paid": 1})

    async def test_retry_chooses_its_pause(self):
        class Patient(Actor, kind="unhurried", lease=LIMIT_S):
            async def wait(self, since):
                if self.turn.tries == 1:
                    raise Retry(after=0.3)
                return time.monotonic() - since

        with serving(Patient):
            self.assertGreater(shop.ask(Patient, "a").wait(time.monotonic()), 0.29)

    async def test_cancelled_worker_costs_its_turns_no_try(self):
        began = asyncio.Queue()

        class Dreamer(Actor, lease=LIMIT_S, tries=2):
            async def dream(self):
                began.put_nowait((self.turn.tries, asyncio.current_task()))
                await asyncio.Event().wait()

        create("dreamer")
        async with AsyncActors(RING, timeout=LIMIT_S) as inn:
            await inn.send(Dreamer, 1).dream()
            for is_shutdown in False, True, False:
                served = asyncio.create_task(inn.serve(Dreamer))
                tries, turn = await began.get()
                self.assertEqual(tries, 1)
                if is_shutdown:  # asyncio.run() cancels all tasks, in any order
                    turn.cancel()
                served.cancel()
                await asyncio.wait([served, turn])

    async def test_close_lets_running_methods_make_their_calls(self):
        began, closed = asyncio.Event(), asyncio.Event()

        class Porter(Actor, lease=LIMIT_S):
            async def work(self):
                began.set()
                await closed.wait()
                self.total = await own.ask(Cart, "porter", id="once").add("bag")

        async with AsyncActors(RING, timeout=LIMIT_S) as own:
            served = asyncio.create_task(own.serve(Porter))
            await own.send(Porter, 1).work()
            await began.wait()
        closed.set()
        await served
        self.assertEqual(shop.state(Porter, 1), {"total": 1})
        with self.assertRaises(ClosedError):
            await own.state(Porter, 1)

    async def test_plain_method_may_run_a_loop_of_its_own(self):
        class Hybrid(Actor, lease=LIMIT_S):
            def plain(self):
                return asyncio.run(self.other())

            def hidden(self):
                self.turn.send(Cart, "hybrid").add("once")
                return self.plain()

            def thread(self):
                return threading.get_ident()

            async def other(self):
                return await asyncio.sleep(0, 7)

        async with AsyncActors(RING, timeout=LIMIT_S) as both:
            served = asyncio.create_task(both.serve(Hybrid))
            for name in "plain", "hidden", "other":
                self.assertEqual(await getattr(both.ask(Hybrid, 1), name)(), 7)
            self.assertEqual(await both.ask(Hybrid, 1).thread(), threading.get_ident())
            self.assertEqual(await both.ask(Cart, "hybrid").get(), ["once"])
        await served
        with serving(Hybrid):
            for name in "other", "plain", "other":
                self.assertEqual(getattr(shop.ask(Hybrid, 1), name)(), 7)

    async def test_turn_that_blocks_the_loop_costs_the_waiting_ones_no_lease(self):
        runs = []

        class Miller(Actor, lease=3):
            async def grind(self, seconds):
                runs.append(self.turn.name)
                time.sleep(seconds)

        async with AsyncActors(RING, timeout=LIMIT_S) as mill:
            served = asyncio.create_task(mill.serve(Miller))
            for _ in range(50):  # after quick turns, a worker takes many at once
                await mill.ask(Miller, "quick").grind(0)
            runs.clear()
            await asyncio.gather(*(mill.ask(Miller, n).grind(0.2) for n in range(30)))
        await served
        self.assertEqual(len(runs), 30)

    @unittest.skipIf(sys.version_info < (3, 12), "eager tasks need Python 3.12")
    async def test_task_that_starts_eagerly_runs_its_turn_once(self):
        class Baker(Actor, lease=LIMIT_S):
            async def knead(self, seconds):
                time.sleep(seconds)
                await asyncio.sleep(0)
                return self.turn.name

        asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)
        async with AsyncActors(RING, timeout=LIMIT_S) as bakery:
            served = asyncio.create_task(bakery.serve(Baker))
            for _ in range(50):  # after quick turns, a worker takes many at once
                await bakery.ask(Baker, "quick").knead(0)
            names = await asyncio.gather(*(bakery.ask(Baker, n).knead(0.06) for n in range(8)))
        await served
        self.assertEqual(names, list("01234567"))

    async def test_turns_overlap_and_await_other_actors(self):
        everybody = asyncio.Barrier(20)

        class Guest(Actor, lease=LIMIT_S):
            async def meet(self):
                await everybody.wait()
                self.total = await party.ask(Cart, "party").add(self.turn.name)
                return self.total

            async def fail(self):
                self.total = 0
                await asyncio.sleep(0)
                raise EOFError("its own")

        class Sleeper(Actor, lease=0.2, tries=1000):
            async def nap(self):
                if self.turn.tries == 1:
                    await asyncio.Event().wait()
                self.turn.extend(LIMIT_S)
                await asyncio.sleep(0.3)
                return "awake"

        async with AsyncActors(RING, timeout=LIMIT_S) as party:
            served = asyncio.create_task(party.serve(Guest, Sleeper))
            with logs() as records:
                totals = await asyncio.gather(*[party.ask(Guest, n).meet() for n in range(20)])
            self.assertEqual(sum("guest.meet() calls" in text for text in texts_of(records)), 1)
            self.assertEqual(sorted(totals), list(range(1, 21)))
            with self.assertRaisesRegex(EOFError, "its own"):
                await party.ask(Guest, 0).fail()
            self.assertEqual(await party.state(Guest, 0), {"total": totals[0]})
            self.assertEqual(await party.ask(Sleeper, 1).nap(), "awake")
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(party.ask("unserved", 1).get(), 0.01)
            waits = asyncio.create_task(party.ask("unserved", 1).get())
            self.assertIsNone(await party.send(Cart, "party").get())
        await served
        with self.assertRaises(ClosedError):
            await waits


class Blocked(WithShop, unittest.TestCase):
    def test_method_that_outlasts_the_lease_runs_once_and_holds_up_only_its_actor(self):
        runs, ended = queue.SimpleQueue(), threading.Event()

        class Provider(Actor, lease=1, timeout=LIMIT_S):
            def call(self):
                runs.put("plain")
                time.sleep(3)
                ended.wait()

            async def call_async(self):
                runs.put("async")
                await asyncio.to_thread(ended.wait)

            def ping(self):
                pass

        with serving(Provider):
            try:
                shop.send(Provider, "a").call_async()
                self.assertEqual(runs.get(), "async")
                shop.ask(Provider, "c").ping()
                shop.send(Provider, "b").call()
                self.assertEqual(runs.get(), "plain")
                with serving(Provider):
                    shop.ask(Provider, "c").ping()
                    ended.set()
                    for name in "a", "b":
                        shop.ask(Provider, name).ping()
            finally:
                ended.set()
        self.assertTrue(runs.empty())

    def test_method_does_not_begin_after_its_lease_has_ended(self):
        runs = []

        class Rival(Actor, lease=1, tries=1000):
            async def fan_out(self, count):
                for name in range(count):
                    self.turn.send(Rival, name).block()

            async def block(self):
                runs.append(self.turn.name)
                self.turn.extend(LIMIT_S)
                if len(runs) == 1:
                    time.sleep(1.5)

        with serving(Rival):
            for count in 40 * [0] + [2]:  # so that one take gets both
                shop.ask(Rival, "a").fan_out(count)
            for name in range(2):
                shop.ask(Rival, name).fan_out(0)
        self.assertCountEqual(runs, ["0", "1"])

    def test_turn_with_many_awaits_ends_beside_a_backlog_of_plain_turns(self):
        ended = threading.Event()

        class Chatty(Actor, tries=1):
            async def talk(self, count):
                for _ in range(count):
                    await asyncio.sleep(0.001)

        class Grinder(Actor):
            def grind(self):
                ended.wait(0.1)

        with serving(Chatty, Grinder):
            shop.ask(Chatty, "a").talk(0)
            try:
                for name in range(200):
                    shop.send(Grinder, name).grind()
                self.assertIsNone(shop.ask(Chatty, "a").talk(30))
            finally:
                ended.set()

    def test_first_long_turn_of_a_worker_holds_no_message_of_another_kind(self):
        begun, ended = threading.Event(), threading.Event()

        class Heavy(Actor, lease=1000):
            def work(self, is_long):
                if is_long:
                    begun.set()
                    ended.wait()

        class Light(Actor, lease=1000):
            def tries(self):
                return self.turn.tries

        # A front answers a take even while its program computes.
        with serving(Heavy, Light):
            shop.ask(Heavy, "a").work(False)
            shop.ask(Light, "a").tries()
            shop.send(Heavy, "a").work(True)
            try:
                begun.wait()
                shop.send(Light, "a").tries()
                with serving(Light):
                    self.assertEqual(shop.ask(Light, "a").tries(), 1)
            finally:
                ended.set()


class Signals(unittest.IsolatedAsyncioTestCase):
    """A signal stops all workers of the process, so the shop has none here."""

    def setUp(self):
        global RING, shop
        RING = f"python-signals-{os.getpid()}"
        shop = self.enterContext(Actors(RING, timeout=LIMIT_S))
        with Client(RING, timeout=LIMIT_S) as client:
            client.create()

    async def test_signal_stops_each_worker_of_the_loop(self):
        class Left(Actor, lease=LIMIT_S):
            def get(self):
                pass

        class Right(Left):
            pass

        async with AsyncActors(RING, timeout=LIMIT_S) as pair:
            served = asyncio.gather(pair.serve(Left), pair.serve(Right))
            await asyncio.gather(pair.ask(Left, 1).get(), pair.ask(Right, 1).get())
            signal.raise_signal(signal.SIGTERM)
            await served
        self.assertEqual(signal.getsignal(signal.SIGTERM), signal.SIG_DFL)

    async def test_repeated_sigterm_stops_the_workers_of_all_threads_after_their_turns(self):
        began, go = threading.Event(), threading.Event()

        class Far(Actor, lease=LIMIT_S):
            def work(self):
                began.set()
                self.tries = go.wait(LIMIT_S) and self.turn.tries

        class Near(Actor, lease=LIMIT_S):
            def work(self):
                signal.raise_signal(signal.SIGTERM)
                signal.raise_signal(signal.SIGTERM)
                self.tries = self.turn.tries

        self.addCleanup(signal.signal, signal.SIGTERM, signal.SIG_DFL)
        with Actors(RING) as far:
            served = asyncio.get_running_loop().run_in_executor(None, far.serve, Far)
            shop.send(Far, 1).work()
            self.assertTrue(began.wait(LIMIT_S))
            create("near")
            shop.send(Near, 1).work()
            async with AsyncActors(RING) as near:
                await near.serve(Near)
            signal.raise_signal(signal.SIGTERM)
            go.set()
            await asyncio.wait_for(served, LIMIT_S)
        self.assertEqual([shop.state(Far, 1), shop.state(Near, 1)], [{"tries": 1}] * 2)

    async def test_sigterm_ends_a_program_after_the_turns_of_its_other_threads(self):
        program = f"""if True:
            import os, signal, threading
            from petalith.actors import Actor, Actors

            class Aside(Actor, lease={LIMIT_S}):
                def work(self):
                    os.kill(os.getpid(), signal.SIGTERM)
                    self.tries = self.turn.tries

            class Idle(Actor):
                async def work(self):
                    pass

            for kind in Idle, Aside:
                threading.Thread(target=Actors({RING!r}).serve, args=[kind]).start()
            threading.Event().wait()
            """
        create("aside")
        shop.send("aside", 1).work()
        ended = subprocess.run([sys.executable, "-B", "-c", program], timeout=LIMIT_S)
        self.assertEqual(ended.returncode, -signal.SIGTERM)
        self.assertEqual(shop.state("aside", 1), {"tries": 1})

    async def test_exit_by_the_method_itself_uses_up_a_try_and_ends_no_worker(self):
        tries = []

        class Quitter(Actor, lease=LIMIT_S):
            def work(self):
                tries.append(self.turn.tries)
                if len(tries) == 3:
                    raise SystemExit
                signal.raise_signal(signal.SIGTERM)

        def leave(*_):
            raise error

        self.addCleanup(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, leave))
        create("quitter")
        shop.send(Quitter, 1).work()
        for error in SystemExit(), LookupError(), SystemExit():
            with Actors(RING) as worker, self.assertRaises(type(error)) as caught:
                worker.serve(Quitter)
            self.assertIs(caught.exception, error)
            self.assertIs(signal.getsignal(signal.SIGTERM), leave)
        self.assertEqual(tries, [1, 1, 1, 2])


if __name__ == "__main__":
    unittest.main()
