"""Workflows, the rules for errors, and dotted kinds, on the address "memory:".

Each test runs three ways: as it is, with each turn twice, and with a full replay in each turn.
"""

import asyncio
import contextlib
import dataclasses
import datetime
import decimal
import functools
import itertools
import logging
import random
import sys
import unittest
from unittest import mock

from petalith import _workflows
from petalith.actors import (Actor, ActorError, Actors, AsyncActors, Cancelled, DeadLetterError,
                             Rejected, Reply, workflow)

DAY = 86400
DEFAULTS = {"a": 1}
calls = []
world = {}


@dataclasses.dataclass
class OutOfStock(Rejected):
    sku: str
    price: decimal.Decimal


class Mute(Exception):
    def __str__(self):
        raise LookupError


def note(value):
    calls.append(value)
    return value


def flaky(value):
    calls.append(value)
    if world.get("is_down"):
        raise RuntimeError("the provider is down")
    return value


def decline():
    calls.append("decline")
    raise Rejected("declined", code=51)


class Stock(Actor):
    left = 0

    def add(self, count):
        self.left += count
        return self.left

    def reserve(self, count):
        if count > self.left:
            raise OutOfStock(self.turn.name, decimal.Decimal("1.10"))
        self.left -= count

    def shaky(self):
        self.left += flaky(1)

    @workflow
    async def slow(self, seconds):
        await self.turn.sleep(seconds)
        return seconds


class Fragile(Actor, tries=2):
    def shaky(self):
        flaky(1)

    @workflow
    async def pay(self):
        try:
            await self.turn.once(flaky, 1)
        except Rejected as error:
            return f"gave up: {error}"

    @workflow
    async def buggy(self, is_hopeless):
        try:
            await self.turn.sleep(1)
            flaky(1)
        except Rejected:
            return flaky(2) if is_hopeless else "undone"


@dataclasses.dataclass
class Line:
    sku: str
    note: str = ""
    is_sent: bool = False


@dataclasses.dataclass
class Cart:
    owner: str = ""
    items: list[str] = dataclasses.field(default_factory=list)

    def is_filled(self):
        return bool(self.items)


class Till(Actor, tries=1):
    cart: Cart | None = None
    spare: Cart = Cart()  # no method assigns it
    ticks = 0

    def tick(self):
        self.ticks += 1

    def open(self, owner):
        self.cart = Cart(owner)

    def add(self, item):
        self.cart.items.append(item)

    def save(self, item):
        self.spare.items.append(item)

    @workflow
    async def buys(self, method, argument):
        self.open("ann")
        cart = self.cart
        getattr(self.turn.timer(1), method)(argument)
        await self.turn.sleep(5)
        cart.items.append("piano")

    @workflow
    async def saves(self, method, *arguments):
        spare = self.spare
        getattr(self.turn.timer(1), method)(*arguments)
        await self.turn.sleep(5)
        spare.items.append("piano")

    @workflow
    async def watches(self, how):
        self.open("ann")
        cart, carts = self.cart, [self.cart]
        self.turn.timer(1).add("piano")
        await self.turn.until({"method": cart.is_filled, "default": lambda cart=cart: cart.items,
                               "partial": functools.partial(Cart.is_filled, cart),
                               "list": lambda: carts[0].items}[how], 5)

    def _fill(self, is_declined):
        self.add("piano")
        if is_declined:
            raise Rejected

    @workflow
    async def fills(self, is_declined):
        self.open("ann")
        cart = self.cart
        with contextlib.suppress(Rejected):
            await self.turn.once(self._fill, is_declined)
        await self.turn.sleep(1)
        return [cart.items, self.cart.items]


class Parcel(Actor, tries=1):
    jobs = {}
    lines: list[Line] = []
    receipt = None
    timers = []

    def edit(self, how, sku):
        if how == "add":
            self.lines.append(Line(sku))
        elif how == "first":
            self.lines.insert(0, Line(sku))
        elif how == "remove":
            self.lines = [line for line in self.lines if line.sku != sku]
        else:
            next(line for line in self.lines if line.sku == sku).note = how

    def edit_later(self, how, sku):
        self.turn.timer(1 + len(self.timers), name=how + sku).edit(how, sku)
        self.timers.append(how)

    def replace(self):
        self.jobs = {"b": 2}

    @workflow
    async def shares(self):
        self.receipt = self.jobs = DEFAULTS
        before, names = self.jobs, []
        self.turn.timer(1).replace()
        for name in self.jobs:
            await self.turn.sleep(5)
            names.append(name)
        return [before, self.receipt, self.jobs, names]

    @workflow
    async def watches(self):
        lines = self.lines
        self.edit_later("add", "a")
        await self.turn.until(lambda: lines)

    @workflow
    async def restores(self, is_copy):
        lines = self.lines
        self.edit_later("add", "a")
        await self.turn.sleep(5)
        self.lines = list(lines) if is_copy else lines

    @workflow
    async def job(self, name):
        job = self.jobs[name] = {"state": "running", "pair": (1, 2)}
        await self.turn.sleep(10)
        job["state"] = "done"

    @workflow
    async def send(self, at):
        line = self.lines[at]
        await self.turn.sleep(5)
        line.is_sent = True

    def _charge(self, is_declined):
        self.receipt = f"r{is_declined}"
        if is_declined:
            raise Rejected

    @workflow
    async def pays(self):
        seen = []
        for is_declined in False, True:
            with contextlib.suppress(Rejected):
                await self.turn.once(self._charge, is_declined)
            seen.append(self.receipt)
        await self.turn.sleep(1)
        return seen

    @workflow
    async def mails(self, names: set[str]):
        for _, name in enumerate(names):
            await self._mail(name)

    async def _mail(self, name):
        await self.turn.once(note, name)

    @workflow
    async def forgets(self, waits, how="once"):
        if how == "until" and self.turn.until(lambda: False):
            return
        if how == "ask" and self.turn.ask(Stock, 1).add(1):
            return
        if how == "assigned":
            self.receipt, _ = None, self.turn.once(note, "forgotten")
        elif how == "sleep":
            self.turn.sleep(1)
        else:
            self.turn.once(note, "forgotten")
        if waits:
            await self.turn.sleep(1)

    @workflow
    async def undoes(self):
        try:
            await self.turn.sleep(DAY)
        except Cancelled:
            await self.turn.sleep(10)
            self.receipt = "undone"


class Flow(Actor):
    count = 0
    flag = False
    notes = []

    def bump(self):
        self.count += 100

    def set(self, flag=True):
        self.flag = flag

    def forget(self):
        self.turn.delete()

    def careless(self):
        self.turn.sleep(1)

    @workflow
    async def counter(self):
        for _ in range(3):
            self.count += 1
            self.notes.append(self.count)
            await self.turn.sleep(10)
        return self.count

    @workflow
    async def cleans_up(self):
        try:
            await self.turn.sleep(10)
            self.count += 1
            await self.turn.sleep(10)
        finally:
            self.notes.append("finally")
            self.turn.send(Stock, "f").add(1)
            await self.turn.once(note, "cleanup")

    @workflow
    async def catches_all(self):
        for _ in range(2):
            try:
                await self.turn.sleep(10)
            except:  # noqa: E722
                self.turn.send(Stock, "bare").add(1)
                self.count = -1

    @workflow
    async def foreign(self):
        await asyncio.sleep(0)

    @workflow
    async def fan(self, count):
        steps = [self.turn.ask(Stock, f"s{i}").slow(count - i) for i in range(count)]
        return [await step for step in steps] + [await steps[0]]

    @workflow
    async def in_order(self):
        stock = self.turn.ask(Stock, "o")
        self.turn.send(Stock, "o").add(1)
        first = await stock.add(10)
        self.turn.send(Stock, "o").add(100)
        return [first, await stock.add(1000)]

    @workflow
    async def wait(self, timeout=None):
        is_met = await self.turn.until(lambda: self.flag, timeout)
        self.notes.append(is_met)
        return is_met

    @workflow
    async def loop(self, count):
        total = 0
        for _ in range(count):
            total += await self.turn.ask(Stock, "l").add(1)
        return total

    @workflow
    async def typed(self, price: decimal.Decimal):
        got = await self.turn.once(note, {"at": datetime.date(2027, 1, 1), "price": price})
        await self.turn.sleep(-5)
        return [type(each).__name__ for each in (price, *got.values())]

    @workflow
    async def compensates(self, sku):
        await self.turn.ask(Stock, "a").reserve(1)
        try:
            await self.turn.ask(Stock, sku).reserve(1)
            await self.turn.sleep(DAY)
            await self.turn.once(decline)
        except Rejected as error:
            self.turn.send(Stock, "a").add(1)
            self.notes.append(type(error).__name__)
            raise

    @workflow
    async def pays(self):
        try:
            receipt = await self.turn.once(flaky, 7)
        except Exception:
            receipt = "an outage must not reach the workflow"
        if world.get("has_bug"):
            raise KeyError("receipt")
        if world.get("sends_to"):
            self.turn.send(world["sends_to"], 1).add(1)
        self.notes.append(receipt)

    @workflow
    async def changes(self):
        await self.turn.sleep(10)
        if world.get("release") == 3 or (world.get("release") == 2 and self.turn.since("screen")):
            await self.turn.once(note, "screen")
        if world.get("release") == 4:
            return
        await self.turn.ask(Stock, "c").add(1)
        await self.turn.sleep(10)
        self.count += 1

    @workflow
    async def stamps(self):
        self.count = random.getrandbits(40)
        await self.turn.sleep(10)
        return self.count

    @workflow
    async def waits_for(self, name):
        try:
            return await self.turn.ask(Flow, name).wait()
        except Rejected as error:
            return str(error)

    def asks(self, kind):
        self.turn.ask(kind, 1, then=self.answered).shaky()

    def answered(self, reply: Reply):
        try:
            self.notes.append(reply.result())
        except DeadLetterError:
            self.notes.append("dead")

    def fails(self, how):
        if world.get("is_down", True):
            raise {"exit": SystemExit(3), "mute": Mute(), "base": GeneratorExit(),
                   "rejected": Rejected("no")}[how]
        self.count += 1

    async def cancels(self):
        task = asyncio.ensure_future(asyncio.sleep(100))
        task.cancel()
        await task

    def overdue(self):
        self.turn.timer(datetime.timedelta(seconds=-3)).bump()
        self.turn.put("out", "late")


class Plain(unittest.TestCase):
    ADDRESS, RUNS = "memory:", 1

    def setUp(self):
        calls.clear()
        world.clear()
        self.enterContext(mock.patch.object(logging.getLogger("petalith.actors"), "handlers",
                                            [logging.NullHandler()]))
        self.shop = self.enterContext(Actors(self.ADDRESS, timeout=100 * DAY))
        self.shop.serve(Flow, Stock, Fragile, Parcel, Till)
        self.ask, self.send = self.shop.ask(Flow, 1), self.shop.send(Flow, 1)

    def state(self):
        return self.shop.state(Flow, 1)

    def left(self, name):
        return (self.shop.state(Stock, name) or {"left": 0})["left"]

    def test_other_turns_change_the_state_between_steps(self):
        self.send.counter()
        self.ask.bump()
        self.shop.advance(5)
        self.send.counter()
        self.shop.advance(7)
        self.ask.bump()
        self.shop.advance(100)
        self.assertEqual(self.state()["notes"], [1, 102, 103, 204, 205, 206])

    def test_finally_runs_only_at_the_end(self):
        self.send.cleans_up()
        self.shop.advance(15)
        self.assertEqual((self.state()["count"], self.state()["notes"], calls), (1, [], []))
        self.shop.advance(15)
        self.assertEqual((self.state()["notes"], self.left("f"), calls),
                         (["finally"], 1, ["cleanup"] * self.RUNS))

    def test_a_bare_except_sees_no_suspension(self):
        self.ask.catches_all()
        self.assertEqual((self.state()["count"], self.left("bare")), (0, 0))

    def test_misuse_names_its_cause(self):
        with self.assertRaisesRegex(TypeError, "awaits something else than a step"):
            self.ask.foreign()
        with self.assertRaisesRegex(TypeError, "expected @workflow"):
            self.ask.careless()
        with self.assertRaisesRegex(TypeError, "expected `async def`"):
            workflow(lambda self: None)

    def test_results_may_come_in_any_order(self):
        self.assertEqual(self.ask.fan(200), [*range(200, 0, -1), 200])

    def test_too_many_requests_in_one_turn_fail_it(self):
        with self.assertRaisesRegex(ActorError, "at most 250 messages"):
            self.ask.fan(251)
        self.assertEqual(self.shop.states(Stock), {})

    def test_sends_and_requests_keep_their_order(self):
        self.assertEqual(self.ask.in_order(), [11, 1111])

    def test_a_condition_ends_by_a_message_or_its_timeout(self):
        self.assertIs(self.ask.wait(30 * DAY), False)
        self.assertIs(self.ask.wait(0), False)
        for _ in range(300):  # more than one turn could wake
            self.send.wait(30 * DAY)
        self.ask.bump()
        self.shop.advance(29 * DAY)
        self.ask.set()
        self.assertIs(self.ask.wait(), True)
        self.shop.advance(2 * DAY)
        self.assertEqual(self.state()["notes"], [False] * 2 + [True] * 301)

    def test_a_long_journal_leaves_nothing_behind(self):
        count = 3000 if self.RUNS == 1 and _workflows.KEPT else 300
        self.assertEqual(self.ask.loop(count), count * (count + 1) // 2)
        self.assertEqual(list(self.shop.states(Flow)), ["1"])

    def test_results_keep_their_types(self):
        self.assertEqual(self.ask.typed(decimal.Decimal(3)), ["Decimal", "date", "Decimal"])

    def test_a_rejection_keeps_the_compensation_and_reaches_the_caller(self):
        self.shop.ask(Stock, "a").add(5)
        with self.assertRaises(OutOfStock) as caught:
            self.ask.compensates("b")
        self.assertEqual((caught.exception.sku, caught.exception.price),
                         ("b", decimal.Decimal("1.10")))
        self.shop.ask(Stock, "b").add(1)
        with self.assertRaisesRegex(Rejected, "^declined$") as caught:
            self.ask.compensates("b")
        self.assertEqual(caught.exception.code, 51)
        self.assertEqual((self.state()["notes"], self.left("a"), self.shop.take("dead")),
                         (["OutOfStock", "Rejected"], 5, []))

    def test_a_cancellation_runs_the_compensation(self):
        self.shop.ask(Stock, "a").add(5)
        self.send.compensates("a")
        self.send.wait()
        self.shop.cancel(Flow, 1, "compensates")
        self.shop.advance(2 * DAY)
        self.assertEqual((self.state()["notes"], self.left("a"), calls),
                         ([Cancelled.__name__], 4, []))
        self.ask.set()
        self.assertEqual(self.state()["notes"], ["Cancelled", True])

    def test_an_effect_is_tried_until_it_succeeds(self):
        world["is_down"] = True
        self.send.pays()
        self.shop.advance(3600)
        self.assertGreater(len(calls), 100)
        world["is_down"] = False
        self.shop.advance(30)
        self.assertEqual(self.state()["notes"], [7])

    def test_a_later_fault_does_not_repeat_an_effect(self):
        class Late(Stock):
            pass

        world.update(has_bug=True)
        self.send.pays()
        self.shop.advance(3600)
        world.update(has_bug=False)
        self.shop.advance(30)
        world.update(sends_to="late")
        self.send.pays()
        self.shop.advance(3600)
        self.assertEqual(self.state()["notes"], [7])
        self.shop.serve(Late)
        self.shop.advance(30)
        self.assertEqual((self.state()["notes"], calls), ([7, 7], [7] * 2 * self.RUNS))

    def test_an_effect_that_uses_up_its_tries_fails_its_step(self):
        world["is_down"] = True
        self.assertIn("gave up: RuntimeError: the provider", self.shop.ask(Fragile, 1).pay())
        self.assertEqual(self.shop.take("dead"), [])

    def test_the_last_try_of_a_later_turn_strands_no_workflow(self):
        world["is_down"] = True
        self.assertEqual(self.shop.ask(Fragile, 1).buggy(False), "undone")
        for id in None, "a":
            with self.assertRaisesRegex(DeadLetterError, "the provider is down"):
                self.shop.ask(Fragile, 1, id=id).buggy(True)
        self.assertEqual(self.shop.take("dead"), [])

    def test_a_write_through_a_variable_is_stored_or_refused(self):
        edits = [("add", "x"), ("add", "b"), ("first", "y"), ("remove", "a"), ("remove", "b"),
                 ("late", "a"), ("late", "b")]
        for name, chosen in enumerate(itertools.combinations(reversed(edits), 3)):
            parcel = self.shop.send(Parcel, name)
            for sku in "abc":
                parcel.edit("add", sku)
            for edit in chosen:
                parcel.edit_later(*edit)
            parcel.job("one")
            parcel.job("two")
            # An equal item stands for one that is gone, and two equal items are ambiguous.
            is_gone = ("late", "b") in chosen or ("remove", "b") in chosen
            is_outdated = is_gone != (("add", "b") in chosen)
            try:
                self.shop.ask(Parcel, name).send(1)
            except Rejected as error:
                self.assertIn("writes to an outdated part of 'lines'", str(error))
                self.assertTrue(is_outdated, chosen)
            else:
                self.assertFalse(is_outdated, chosen)
            self.shop.advance(10)
            state = self.shop.state(Parcel, name)
            self.assertEqual([line.sku for line in state["lines"] if line.is_sent],
                             [] if is_outdated else ["b"], chosen)
            self.assertEqual([job["state"] for job in state["jobs"].values()], ["done"] * 2)

    def test_other_turns_change_no_object_of_a_workflow(self):
        self.assertEqual(self.shop.ask(Parcel, 1).shares(), [{"a": 1}, {"a": 1}, {"b": 2}, ["a"]])
        self.assertEqual(DEFAULTS, {"a": 1})

    def test_a_condition_on_an_outdated_part_is_refused(self):
        with self.assertRaisesRegex(Rejected, "waits on an outdated part of 'lines'"):
            self.shop.ask(Parcel, 1).watches()
        for how in "method", "default", "partial", "list":
            with self.assertRaisesRegex(Rejected, "waits on an outdated part of 'cart'"):
                self.shop.ask(Till, how).watches(how)

    def test_only_a_copy_of_an_outdated_part_may_return_to_the_state(self):
        with self.assertRaisesRegex(Rejected, "stores an outdated part of 'lines'"):
            self.shop.ask(Parcel, 1).restores(False)
        self.shop.ask(Parcel, 2).restores(True)
        self.assertEqual([self.shop.state(Parcel, name)["lines"] for name in (1, 2)],
                         [[Line("a")], []])

    def test_a_replacement_inherits_no_part(self):
        with self.assertRaisesRegex(Rejected, "writes to an outdated part of 'cart'"):
            self.shop.ask(Till, 1).buys("open", "bob")
        self.assertEqual(self.shop.state(Till, 1)["cart"], Cart("bob"))

    def test_a_write_to_a_default_is_stored_or_refused(self):
        self.shop.ask(Till, 1).saves("tick")
        with self.assertRaisesRegex(Rejected, "writes to an outdated part of 'spare'"):
            self.shop.ask(Till, 2).saves("save", "drum")
        self.assertEqual([self.shop.state(Till, name)["spare"].items for name in (1, 2)],
                         [["piano"], ["drum"]])

    def test_an_effect_changes_no_variable(self):
        self.assertEqual(self.shop.ask(Till, 1).fills(False), [[], ["piano"]])
        self.assertEqual(self.shop.ask(Till, 2).fills(True), [[], []])

    def test_a_workflow_needs_a_state_whose_parts_are_known(self):
        with self.assertRaisesRegex(TypeError, "has a workflow, and its own __getstate__"):
            type("Own", (Stock,), {"__getstate__": lambda self: {}})

    def test_an_unknown_method_is_logged_as_text(self):
        name = f"boom\x9b{type(self).__name__}"
        with self.assertLogs("petalith.actors") as logged:
            getattr(self.shop.send("stock", 1), name)()
            self.shop.advance(1)
        self.assertIn("boom\\x9b", logged.output[0])

    def test_an_effect_may_change_the_state(self):
        self.assertEqual(self.shop.ask(Parcel, 1).pays(), ["rFalse"] * 2)

    def test_what_cannot_replay_is_refused_before_any_effect(self):
        parcel = self.shop.ask(Parcel, 1)
        with self.assertRaisesRegex(TypeError, "a loop over a set"):
            parcel.mails({"ann", "bob"})
        for waits, how in itertools.product((False, True), ("once", "sleep", "until", "ask")):
            with self.assertRaisesRegex(TypeError, f"lacks `await` before {how}"):
                parcel.forgets(waits, how)
        with self.assertRaisesRegex(TypeError, "lacks `await` before once"):
            parcel.forgets(False, "assigned")
        self.assertEqual((calls, self.shop.state(Parcel, 1)), ([], None))

    def test_a_second_cancellation_spares_the_compensation(self):
        self.shop.send(Parcel, 1).undoes()
        self.shop.cancel(Parcel, 1)
        self.shop.cancel(Parcel, 1)
        self.shop.advance(10)
        self.assertEqual(self.shop.state(Parcel, 1)["receipt"], "undone")

    def test_changed_code_holds_a_workflow_without_an_effect(self):
        self.send.changes()
        self.shop.advance(15)
        for release in 3, 4:
            world["release"] = release
            _workflows.kept.clear()
            self.shop.advance(3600)
            self.assertEqual((self.state()["count"], self.left("c"), calls), (0, 1, []))
        world["release"] = 2
        self.shop.advance(30)
        self.assertEqual((self.state()["count"], self.left("c"), calls), (1, 1, []))
        self.ask.changes()
        self.assertEqual(calls, ["screen"] * self.RUNS)

    def test_the_stored_state_wins_against_a_replay(self):
        self.shop.send(Flow, 1, id="a").stamps()
        stored = self.state()["count"]
        self.assertEqual(self.shop.ask(Flow, 1, id="a").stamps(), stored)

    def test_an_id_lasts_as_long_as_its_workflow(self):
        self.shop.send(Flow, 1, id="a").wait(10 * DAY)
        self.shop.advance(5 * DAY)
        self.assertIs(self.shop.ask(Flow, 1, id="a").wait(10 * DAY), False)
        self.shop.advance(20 * DAY)
        self.assertEqual(self.state()["notes"], [False])

    def test_a_deletion_tells_the_askers(self):
        self.shop.send(Flow, 2, id="a").waits_for(1)
        self.ask.forget()
        self.assertIn("deleted", self.shop.ask(Flow, 2, id="a").waits_for(1))
        self.assertIsNone(self.state())

    def test_a_caller_that_gives_up_leaves_the_workflow_running(self):
        with Actors(self.ADDRESS) as shop:
            shop.serve(Flow)
            with self.assertRaisesRegex(TimeoutError, "goes on"):
                shop.ask(Flow, 1).wait()
            shop.ask(Flow, 1).set()
            self.assertEqual(shop.state(Flow, 1)["notes"], [True])
        with Actors(self.ADDRESS, timeout=None) as shop:
            shop.serve(Flow)
            with self.assertRaisesRegex(OSError, "never end"):
                shop.ask(Flow, 1).wait()

    # Errors.

    def test_only_a_rejection_ends_a_send(self):
        for count, how in enumerate(("exit", "mute", "base"), 1):
            world["is_down"] = True
            self.send.fails(how)
            self.shop.advance(3600)
            world["is_down"] = False
            self.shop.advance(30)
            self.assertEqual(self.state()["count"], count)
        world["is_down"] = True
        self.assertEqual(self.shop.take("dead"), [])
        self.send.fails("rejected")
        self.assertEqual(len(self.shop.take("dead")), 1)

    def test_a_waiting_program_gets_any_error(self):
        for how, text in ("exit", "SystemExit: 3"), ("mute", "has raised LookupError"):
            with self.assertRaisesRegex(ActorError, text) as caught:
                self.ask.fails(how)
            self.assertNotIsInstance(caught.exception, Rejected)
        with self.assertRaisesRegex(ActorError, "CancelledError"):
            self.ask.cancels()

    def test_a_request_has_one_outcome(self):
        world["is_down"] = True
        self.ask.asks("stock")
        self.ask.asks("fragile")
        self.shop.advance(3600)
        self.assertEqual((self.state()["notes"], self.shop.take("dead")), (["dead"], []))
        world["is_down"] = False
        self.shop.advance(30)
        self.assertEqual((self.state()["notes"], self.left(1)), (["dead", None], 1))

    def test_a_timer_in_the_past_fires_at_once(self):
        self.ask.overdue()
        self.assertEqual((self.state()["count"], self.shop.take("out")), (100, [b"late"]))

    # Kinds.

    def test_only_a_worker_creates_a_kind(self):
        for number in range(30):
            with self.assertRaisesRegex(OSError, f"no worker has ever served the kind 'k{number}'"):
                self.shop.send(f"k{number}", 1).add(1)
        with self.assertRaisesRegex(ActorError, "no worker has ever served the kind 'stok'"):
            self.ask.asks("stok")
        self.shop.serve(type("Stok", (Stock,), {}))
        self.ask.asks("stok")
        self.assertEqual(self.state()["notes"], [None])

    def test_dotted_kinds_share_a_place_but_no_actors(self):
        kinds = [type("K", (Stock,), {}, kind=f"stock.k{number}") for number in range(100)]
        self.shop.serve(*kinds)
        for number, kind in enumerate(kinds):
            self.assertEqual(self.shop.ask(kind, "a/b").add(number + 1), number + 1)
        self.shop.ask(Stock, ".k1/a/b").add(1000)
        self.assertEqual(self.shop.ask(kinds[1], 2).slow(5), 5)
        self.assertEqual(self.shop.states(kinds[1]), {"a/b": {"left": 2}, "2": {"left": 0}})
        self.assertEqual(self.shop.states(Stock), {".k1/a/b": {"left": 1000}})
        with self.assertRaisesRegex(ActorError, "no worker serves the kind 'stock.other'"):
            self.shop.ask("stock.other", 1).add(1)
        with self.assertRaisesRegex(OSError, "the same lease"):
            self.shop.serve(type("K", (Stock,), {}, kind="stock.slow", lease=9))
        for name in "stock.", "stock..a", ".a", "stock.a b":
            with self.assertRaisesRegex(OSError, "names no actor"):
                self.shop.send(name, 1).add(1)


class Twice(Plain):
    ADDRESS, RUNS = "memory:twice", 2


class Replayed(Plain):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.object(_workflows, "KEPT", 0))
        _workflows.kept.clear()


class InLoop(unittest.IsolatedAsyncioTestCase):
    async def test_tasks_share_the_ring(self):
        async with AsyncActors("memory:", timeout=None) as shop:
            await shop.serve(Flow, Stock)
            flow = shop.ask(Flow, 1)
            self.assertEqual(
                await asyncio.gather(flow.wait(DAY), flow.typed(decimal.Decimal(1)), flow.set()),
                [True, ["Decimal", "date", "Decimal"], None])
            await shop.send(Flow, 2).counter()
            await shop.advance(datetime.timedelta(days=30))
            self.assertEqual((await shop.state(Flow, 2))["notes"], [1, 2, 3])


if __name__ == "__main__":
    sys.exit(unittest.main())
