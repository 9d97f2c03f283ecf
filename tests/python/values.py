"""The states, arguments and results of durable actors keep their types. This needs no cluster."""

from __future__ import annotations

import collections
import dataclasses
import enum
import errno
import functools
import itertools
import json
import logging
import pathlib
import pickle
import random
import threading
import types
import typing
import unittest
import unittest.mock
import uuid
import zoneinfo
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

from petalith._errors import load_error
from petalith._messages import dump_answer, dump_arguments, load_arguments
from petalith._turns import Turn
from petalith.actors import Actor, ActorError, Reply, Retry, answer_of, plain_state


class Status(str, enum.Enum):
    NEW, PAID = "new", "paid"


class Level(enum.IntEnum):
    LOW = 1


class Planet(enum.Enum):
    EARTH = 1, "blue"


class Rights(enum.Flag):
    READ, WRITE = 1, 2


class Point(typing.NamedTuple):
    x: int
    day: date


class Row(typing.TypedDict):
    note: str
    price: Decimal
    tag: typing.NotRequired[int]


@dataclasses.dataclass
class Item:
    name: str = ""
    price: Decimal | None = None
    parts: list[Item] = dataclasses.field(default_factory=list)


@dataclasses.dataclass(frozen=True, slots=True)
class Cat:
    kind: typing.Literal["cat"]


@dataclasses.dataclass(frozen=True)
class Dog:
    kind: typing.Literal["dog"]


class Box:
    content = 0


class Session:
    calls = 0

    def call(self):
        self.calls += 1
        return self.calls


class Refusal(LookupError):
    def __init__(self, item, count):
        super().__init__(f"no {count} of {item}")


DAY, NOON, ID = date(2027, 3, 1), datetime(2027, 3, 1, 12, 0, 0, 5), uuid.UUID(int=1)
Tree = typing.Union[int, list["Tree"]]
TYPED = [  # annotation, value, JSON
    ("Status", Status.PAID, "paid"),
    ("Level | None", Level.LOW, 1),
    ("Planet", Planet.EARTH, [1, "blue"]),
    ("Rights", Rights.READ | Rights.WRITE, 3),
    ("date", DAY, "2027-03-01"),
    ("typing.Optional[datetime]", NOON, "2027-03-01T12:00:00.000005"),
    ("time", time(1, 2, tzinfo=timezone.utc), "01:02:00+00:00"),
    ("timedelta", -timedelta(days=1, milliseconds=500), "-PT86400.5S"),
    ("list[timedelta]", [timedelta(0), timedelta(seconds=10)], ["PT0S", "PT10S"]),
    ("typing.Annotated[Decimal, []]", Decimal("1.50"), "1.50"),
    ("uuid.UUID", ID, str(ID)),
    ("bytes | None", b"\xff\0", "/wA="),
    ("set[int]", {10, 9}, [9, 10]),
    ("frozenset[tuple[int, Status]]", frozenset([(1, Status.NEW)]), [[1, "new"]]),
    ("dict[int, list[date | None]]", {1: [DAY, None]}, {"1": ["2027-03-01", None]}),
    ("dict[Status, set[str]]", {Status.NEW: set()}, {"new": []}),
    ("dict[tuple[int, int], int]", {(1, 2): 3}, {"[1,2]": 3}),
    ("Point", Point(1, DAY), [1, "2027-03-01"]),
    ("Row", {"note": "1", "price": Decimal(1)}, {"note": "1", "price": "1"}),
    ("list[Cat | Dog]", [Dog("dog"), Cat("cat")], [{"kind": "dog"}, {"kind": "cat"}]),
    ("Item", Item("a", None, [Item("b", Decimal(2))]),
     {"name": "a", "price": None, "parts": [{"name": "b", "price": "2", "parts": []}]}),
]
if "Europe/Paris" in zoneinfo.available_timezones():
    TYPED.append(("datetime",
                  datetime(2027, 10, 31, 2, 30, fold=1, tzinfo=zoneinfo.ZoneInfo("Europe/Paris")),
                  "2027-10-31T02:30:00+01:00[Europe/Paris]"))
TUPLES = [("tuple[int, date]", (1, DAY), [1, "2027-03-01"]), ("tuple[int, ...]", (1, 2), [1, 2])]
MISLEADING = [("datetime", "2027-03-01T12:00:00"), ("date", "tomorrow"), ("Decimal", 5),
              ("set[str]", ["b", "a"]), ("Item", {"name": "a"}), ("dict[int, int]", {"1": 2}),
              ("int", "text"), ("Unknown[int]", [1]), ("1 +", 1), ("Tree", [1, [2]]), ("Box", {}),
              ("tuple[int, int]", [1, 2]), ("typing.Callable[[int], int]", None)]


class Base(Actor):
    def run(self):
        Base.RESULT = Base.ACTION(self)

    def read(self):
        return self.value


def outcome(cls, method, data, state=b"{}"):
    """What a worker hands to the library: the turn's results, or its error code and text."""
    own = Turn(cls._kind, None, 1, "kind/name", state, 0, False, method, "", 1, True, False)
    try:
        return own._succeed(own._call(data, 0, 0, 0))
    except Exception as error:
        with unittest.mock.patch("petalith._turns.log"):
            return own._fail(error)


def turn(cls, state, action):
    """Returns the next state, or None if there is no actor, and the result of action(actor)."""
    Base.ACTION = action
    own = Turn(cls._kind, None, 1, "kind/name", state or b"", 0, state is None, "run", "", 1, False,
               False)
    return own._succeed(own._call(b"", 0, 0, 0))[0] or state, Base.RESULT


def put(cls, state=None, **attributes):
    return turn(cls, state, lambda actor: [setattr(actor, *each) for each in attributes.items()])[0]


def get(cls, state, name="value"):
    return turn(cls, state, lambda actor: getattr(actor, name))[1]


def assign(self):
    self.value = None


def holder(annotation=None, **defaults):
    def echo(self, other, value):
        pass

    echo.__annotations__ = {"value": annotation, "return": annotation} if annotation else {}
    return type("Holder", (Base,), {"echo": echo, "__annotations__": echo.__annotations__,
                                    "__module__": __name__, **defaults})


class Case(unittest.TestCase):
    def assert_same(self, got, expected):
        self.assertEqual((got, repr(got)), (expected, repr(expected)))


class States(Case):
    def test_typed_values_are_ordinary_json_and_come_back(self):
        cases = [*TYPED, *TUPLES, *((None, *each[1:]) for each in TYPED),
                 ("dict[str, typing.Any]", {"n": 1, "level": Level.LOW}, {"n": 1, "level": 1}),
                 (None, {"x", DAY, 1}, [1, "2027-03-01", "x"]),
                 ("list[str | date]", ["2027-03-01", DAY], 2 * ["2027-03-01"])]
        for annotation, value, flat in cases:
            with self.subTest(annotation, value=value):
                state = put(cls := holder(annotation), value=value)
                self.assertEqual(json.loads(state)["value"], flat)
                self.assertEqual(plain_state(state), {"value": flat})
                self.assertEqual(cls._kind.decode(state), {"value": value})
                self.assertEqual(turn(cls, state, vars), (state, {"value": value}))
                if not isinstance(value, set):
                    self.assert_same(get(cls, put(cls, state, other=1)), value)

    def test_annotation_changes_no_plain_value_of_this_or_an_earlier_release(self):
        for annotation, value in MISLEADING:
            with self.subTest(annotation):
                state = put(cls := holder(annotation), value=value)
                self.assertEqual(json.loads(state), {"value": value})
                self.assert_same(get(cls, state), value)
        self.assert_same(get(holder(), put(holder(), value=[(1, 2)])), [[1, 2]])

    def test_enum_that_an_earlier_release_has_stored_comes_back(self):
        for cls in holder("Status"), holder(value=Status.NEW):
            self.assertIs(get(cls, b'{"value":"paid"}'), Status.PAID)

    def test_value_that_would_change_is_refused(self):
        local = enum.IntEnum("Local", "ONE", qualname="<locals>.Local")
        for value in (collections.Counter(), [Box()], Item(name=DAY), {1: 0, "1": 0}, local.ONE,
                      bytearray()):
            with self.subTest(value=value):
                self.assertRaisesRegex(TypeError, "store 'value'", put, holder(), value=value)

    def test_value_that_no_longer_fits_fails_only_where_it_is_used(self):
        state = put(holder("Status"), value=Status.PAID)
        for cls in holder("uuid.UUID"), holder():
            later = put(cls, state, other=1)
            self.assertRaisesRegex(TypeError, "'value' does not fit", get, cls, later)
            self.assertEqual(outcome(cls, "read", b"", later)[0], -errno.ENOSYS)
            self.assertIs(get(holder("Status"), later), Status.PAID)

    def test_dataclass_gains_and_keeps_fields_across_deploys(self):
        state = b'{"value":{"name":"a","colour":"red"},"__types__":{"value":true}}'
        state, _ = turn(holder("Item"), state, lambda actor: setattr(actor.value, "name", "b"))
        self.assertEqual(plain_state(state)["value"],
                         {"name": "b", "price": None, "parts": [], "colour": "red"})

    def test_subclass_in_another_module_reads_a_dataclass_without_an_annotation(self):
        base = holder(value=None)
        child = type("Child", (base,), {"__module__": "json"})
        for writer, reader in itertools.product((base, child), repeat=2):
            self.assert_same(get(reader, put(writer, value=Item("a"))), Item("a"))

    def test_each_actor_has_its_own_default(self):
        for default, change in ((Item(), lambda value: value.parts.append(Item())),
                                (([], []), lambda value: value[0].append(1)),
                                (set(), lambda value: value.add(1))):
            cls, before = holder(value=default), repr(default)
            state, _ = turn(cls, None, lambda actor: change(actor.value))
            self.assertEqual(repr(get(cls, None)), before)
            change(default)
            self.assert_same(get(cls, state), default)

    def test_change_of_a_default_that_cannot_be_stored_is_refused(self):
        cls = holder(value=Box(), names=types.SimpleNamespace(), recent=collections.deque())
        self.assertEqual(turn(cls, b"{}", lambda actor: actor.value.content), (b"{}", 0))
        for change in (lambda actor: setattr(actor.value, "content", 1),
                       lambda actor: setattr(actor.names, "first", 1),
                       lambda actor: actor.recent.append(1)):
            self.assertRaisesRegex(TypeError, "ClassVar", turn, cls, None, change)
        self.assertEqual((vars(cls.value), list(cls.recent)), ({}, []))

    def test_resources_and_constants_stay_shared(self):
        cls = holder("typing.ClassVar[Box]", value=Box(), BOX=Box(), LIMIT=1, lock=threading.Lock(),
                     log=logging.getLogger("x"), path=pathlib.Path("/"))
        for name in "value", "BOX", "lock", "log", "path":
            self.assertIs(get(cls, None, name), getattr(cls, name))
        self.assertEqual(put(cls, other=1), b'{"other":1}')

    def test_client_of_a_program_for_an_earlier_release_stays_shared_with_a_warning(self):
        cls = holder(session=Session(), api=Item(parts=[Session()]), dice=random.Random(),
                     numbers=itertools.count())

        def use(actor):
            actor.dice.seed(next(actor.numbers))
            return actor.session.call(), actor.api.parts[0].call()

        with self.assertLogs("petalith.actors") as logs:
            self.assertEqual([turn(cls, b"{}", use) for _ in range(2)],
                             [(b"{}", (1, 1)), (b"{}", (2, 2))])
        self.assertEqual([record.args[1] for record in logs.records], ["api", "session"])

    def test_proxy_and_time_zone_in_the_class_are_no_change(self):
        class Remote:
            def __getattr__(self, name):
                return Remote()

            def __call__(self):
                return 1

        class Clock(Base):
            remote, zones = Remote(), Item(parts=[each for _, each, _ in TYPED[-1:]] * 2)

            def peek(self):
                self.zones.name
                Clock.KEPT = [zoneinfo.ZoneInfo.no_cache for _ in range(100)]  # takes freed memory
                return self.remote.count()

        self.assertEqual(turn(Clock, b"{}", Clock.peek), (b"{}", 1))

    def test_class_with_its_own_state_chooses_among_its_defaults(self):
        def getstate(self):
            return {**vars(self), "recent": list(self.recent), "box": self.box.content}

        def change(actor):
            actor.recent.append(actor.config.name)
            actor.box.content += 1

        cls = holder(recent=collections.deque(maxlen=2), box=Box(), config=Item("a"),
                     __getstate__=getstate, __setstate__=lambda self, state: None)
        for _ in range(2):
            self.assertEqual(json.loads(turn(cls, None, change)[0]), {"recent": ["a"], "box": 1})

    def test_new_default_does_not_change_a_stored_actor(self):
        for old, new in ("free", "paid"), (Decimal(1), Decimal(2)), ((1,), (2,)), (Item("a"), None):
            state = put(holder(value=old, assign=assign), other=1)
            for _ in range(2):
                state, value = turn(holder(value=new), state, lambda actor: actor.value)
                self.assert_same(value, old)
                # A worker of 0.4.0 would take the JSON of a typed default for its value.
                self.assertEqual("value" in json.loads(state), old == "free")

    def test_default_that_no_method_assigns_is_a_setting_and_is_not_stored(self):
        for old, new in ("key-1", "key-2"), (Decimal(1), Decimal(2)), (Item("a"), Item("b")):
            state, _ = turn(holder(value=old), b'{"other":1}', lambda actor: actor.value)
            self.assertEqual(state, b'{"other":1}')
            self.assert_same(get(holder(value=new), state), new)
            self.assert_same(get(holder(value=new), put(holder(value=new), value=old)), old)

    def test_assignments_to_the_actor_are_told_from_those_to_its_class(self):
        class Mixed(Base):
            plain = added = first = second = captured = __hidden = session = calls = 0

            @functools.cache
            def change(this):
                this.plain = Mixed.session = 1
                this.added += 1
                this.first, this.second = 1, 2
                type(this).calls += 1

            def _help(self):
                self.captured = self.__hidden = lambda: self

        self.assertEqual(json.loads(put(Mixed, other=1)).keys() - {"other"},
                         {"plain", "added", "first", "second", "captured", "_Mixed__hidden"})

    def test_timer_and_retry_take_a_timedelta(self):
        def actions(after, every):
            return turn(holder(), None, lambda actor: (
                actor.turn.timer(after, every=every).run(), actor.turn._actions))[1][1]

        self.assertEqual(actions(timedelta(minutes=15), timedelta(days=1)), actions(900, 86400))
        self.assertEqual(Retry(after=timedelta(seconds=2))._after_ns, 2 * 10**9)

    def test_lookup_stores_no_actor(self):
        def named(self):
            self.value = [self.turn.name]

        for cls in holder(value=0), holder(value=[]), holder(value=Item()), holder(__init__=named):
            self.assertIsNone(turn(cls, None, lambda actor: actor.value)[0])
            self.assertTrue(turn(cls, None, lambda actor: actor.turn.timer(1).run())[0])
        self.assertEqual(put(holder(value=0), value=0), b'{"value":0}')
        unique = holder(__init__=lambda self: setattr(self, "value", uuid.uuid4()))
        state, value = turn(unique, None, lambda actor: actor.value)
        self.assertEqual(get(unique, state), value)

    def test_turn_decodes_only_the_long_attributes_that_it_uses(self):
        class Mixin:
            pass

        long = [{"a\t": '":'}] * 1000
        whole = {"value": long, "text": "x" * 2000, "days": 200 * [DAY], "n": 1}
        for cls in holder(value=[], n=0), type("Mixed", (Mixin, Base), {}):
            state = put(cls, **whole)
            self.assertEqual(json.loads(state)["value"], long)
            self.assertEqual(turn(cls, state, lambda actor: dict(vars(actor))), (state, whole))
            later, _ = turn(cls, state, lambda actor: (actor.value.pop(), delattr(actor, "text")))
            self.assertEqual(cls._kind.decode(put(cls, later, days=0)),
                             {"value": long[1:], "days": 0, "n": 1})
        cls = holder(value=[], n=0)
        damaged = put(cls, **whole).replace(b"[{", b"[?")
        self.assertEqual(turn(cls, damaged, lambda actor: actor.n), (damaged, 1))
        self.assertRaisesRegex(ValueError, "expected JSON", get, cls, damaged)
        self.assertEqual((cls.value, hasattr(cls, "text")), ([], False))

    def test_long_state_of_another_writer_is_read(self):
        whole = {"value": list(range(1000)), "n": 1}
        for text in json.dumps(whole), json.dumps(whole, indent="\t"), json.dumps(
                whole, separators=("\t,", "\t:"))[:-1] + "\t}":
            self.assertEqual(turn(holder(), text.encode(), vars)[1], whole)


class Messages(Case):
    def carry(self, annotation, value):
        """Returns the value as an argument by position and by keyword, and as a result."""
        method = holder(annotation)._kind.methods["echo"]
        return [load_arguments(method, dump_arguments(method, (0, value), {}))[0][1],
                load_arguments(method, dump_arguments(method, (0,), {"value": value}))[1]["value"],
                answer_of(dump_answer(method, value), method)]

    def test_annotated_values_arrive_intact_also_from_other_languages(self):
        for annotation, value, flat in TYPED + TUPLES:
            with self.subTest(annotation):
                method = holder(annotation)._kind.methods["echo"]
                self.assertEqual(json.loads(dump_answer(method, value)), flat)
                for got in (*self.carry(annotation, value),
                            load_arguments(method, json.dumps([0, flat]).encode())[0][1]):
                    self.assertEqual((got, type(got)), (value, type(value)))

    def test_argument_is_converted_from_its_token(self):
        for annotation, token, value in (
                ("str", "1.10", "1.10"), ("str", "12e3", "12e3"), ("str", "4711", "4711"),
                ("str", "true", "true"), ("int", '"007"', 7), ("float", "2", 2.0),
                ("bool", '"False"', False), ("Decimal", "0.10", Decimal("0.10")),
                ("Decimal | None", "5", Decimal(5)), ("str | None", "null", None),
                ("str | int", "5", 5), ("int | str", "5.0", "5.0"), ("int | Box", '"5"', "5"),
                ("list[str]", "[1.0,1.00]", ["1.0", "1.00"]), ("typing.Any", "1.10", 1.1),
                ("Item", '{"name":1.10,"price":3.10}', Item("1.10", Decimal("3.10")))):
            with self.subTest(annotation, token=token):
                method = holder(annotation)._kind.methods["echo"]
                self.assert_same(load_arguments(method, f"[0.50,{token}]".encode()),
                                 ((0.5, value), {}))

    def test_single_word_is_converted(self):
        class Shop(Actor):
            def name(self, value: str): ...
            def count(self, value: int): ...
            def any(self, value): ...

        methods = Shop._kind.methods
        self.assert_same(load_arguments(methods["name"], b"ann"), (("ann",), {}))
        self.assert_same(load_arguments(methods["count"], b"007"), ((7,), {}))
        for name, data in ("count", b"ann"), ("name", b'["ann"'), ("name", b"\x80"), ("any", b"a"):
            self.assertRaisesRegex(ValueError, "expected JSON", load_arguments, methods[name], data)

    def test_unfit_argument_is_treated_like_an_unknown_method(self):
        for annotation, flat in (
                ("int", "text"), ("int", 1.5), ("int", True), ("str", None), ("str", ["a"]),
                ("bool", "no"), ("float", "nan"), ("Decimal", "much"), ("date", "tomorrow"),
                ("date", 5), ("Status", "lost"), ("Cat", {}), ("Cat | Dog", {"kind": "cow"}),
                ("Item", {"parts": [7]}), ("Row", {"note": ""}), ("Point", [1]),
                ("tuple[int, int]", [1]), ("list[int]", {}), ("dict[int, int]", {"1.5": 1}),
                ("typing.Literal['a']", "b")):
            with self.subTest(annotation, flat=flat):
                cls, data = holder(annotation), json.dumps([0, flat]).encode()
                error = outcome(cls, "echo", data)
                self.assertEqual(error[0], -errno.ENOSYS)
                self.assertRegex(error[1], rb"^TypeError: echo\(\): 'value' does not fit")
                self.assertEqual(cls._kind.check("echo", data), error)
                self.assertRaises(TypeError, dump_arguments, cls._kind.methods["echo"], (0, flat),
                                  {})

    def test_default_of_none_and_arguments_of_a_decorator_fit(self):
        def with_user(function):
            return functools.wraps(function)(lambda self, *args: function(self, "ann", *args))

        class Shop(Actor):
            def note(self, text: str = None):
                return text

            @with_user
            def pay(self, user: str, amount: int):
                return amount

        self.assertEqual([outcome(Shop, "note", token)[1] for token in (b"null", b"1.10")],
                         [b"", b'"1.10"'])
        self.assertEqual(outcome(Shop, "pay", b"5")[1], b"5")

    def test_annotation_changes_no_plain_result(self):
        for annotation, value in MISLEADING:
            with self.subTest(annotation):
                method = holder(annotation)._kind.methods["echo"]
                self.assert_same(answer_of(dump_answer(method, value), method), value)

    def test_annotation_that_is_unknown_accepts_any_json(self):
        for annotation, value in (("Unknown[int]", [1]), ("1 +", 1), ("Tree", [1, [2]]),
                                  ("Box", {}), ("typing.Callable[[int], int]", None)):
            with self.subTest(annotation):
                self.assert_same(self.carry(annotation, value), 3 * [value])
        self.assert_same(self.carry(None, (Status.NEW, collections.Counter())), 3 * [["new", {}]])

    def test_value_that_would_change_is_refused(self):
        for annotation, value in ((None, DAY), ("date", NOON), ("str | date", DAY), (None, {1: 2}),
                                  ("list[int]", {1}), ("Item", Dog("dog")), ("Box", Box())):
            with self.subTest(annotation):
                self.assertRaises(TypeError, self.carry, annotation, value)

    def test_reply_has_the_type_of_its_annotation(self):
        class Asker(Actor):
            def got(self, reply: Reply[list[uuid.UUID]]):
                return reply.result()

        own = Turn(Asker._kind, None, 1, "asker/a", b"", 0, True, "got", "", 1, False, False)
        self.assertEqual(own._call(f'["{ID}"]'.encode(), 0, 0, 0), [ID])
        self.assertEqual(outcome(Asker, "got", b'["no id"]')[0], -errno.ENOSYS)

    def test_keywords_travel_by_name_where_the_method_allows_it(self):
        def positional(function):
            return functools.wraps(function)(lambda *args: function(*args))

        class Old(Actor):
            def limits(self, low, high):
                pass

            def only(self, low, /, high):
                pass

            def raw(self, data: bytes):
                pass

            wrapped = positional(limits)

        methods = Old._kind.methods
        self.assertEqual([dump_arguments(methods[name], (1,), {"high": 2})
                          for name in ("limits", "only", "wrapped")],
                         [b'{"low":1,"high":2}', b"[1,2]", b"[1,2]"])
        self.assertEqual(dump_arguments(methods["raw"], (), {"data": b"\xff"}), b"\xff")

    def test_error_of_an_actor_can_be_pickled(self):
        for text, cls in ((b"Refusal: no 2 of tea", Refusal), (b"KeyError: 'a'", KeyError),
                          (b"FileNotFoundError: [Errno 2] gone", FileNotFoundError)):
            error = load_error(121, text, __name__)
            copy = pickle.loads(pickle.dumps(error))
            self.assertTrue(isinstance(copy, cls) and isinstance(copy, ActorError))
            self.assertEqual((str(copy), getattr(copy, "errno", 0)),
                             (str(error), getattr(error, "errno", 0)))


if __name__ == "__main__":
    unittest.main()
