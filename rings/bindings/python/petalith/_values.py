# SPDX-License-Identifier: Apache-2.0
"""Python values as ordinary JSON, and back.

flatten() needs no annotation, and a Form undoes it. A writer checks with is_same() that its reader
will get the value back, so a wrong or unknown annotation never changes a state or a result.
Arguments and replies come from outside, so convert() gives them their annotated type, or refuses.
"""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import functools
import inspect
import json
import math
import re
import sys
import typing
from collections import abc
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from types import NoneType, UnionType
from typing import Any
from uuid import UUID

SCALARS = frozenset([str, int, float, bool, NoneType])
JSON = SCALARS | {list, dict}

encode_json = json.JSONEncoder(allow_nan=False, separators=(",", ":")).encode


def time_text(value: datetime | time) -> str:
    """ISO 8601. The name of a time zone follows in brackets, as in RFC 9557."""
    zone = value.tzinfo
    if zone is None or zone.utcoffset(None) is not None:
        return value.isoformat()
    if not (key := getattr(zone, "key", None)):
        raise TypeError(f"a time has the zone {zone!r}, expected a ZoneInfo or a fixed offset")
    return f"{value.isoformat()}[{key}]"


def parse_time(cls: Any, text: str) -> Any:
    text, _, key = text.removesuffix("]").partition("[")
    value = cls.fromisoformat(text)
    if not key:
        return value
    from zoneinfo import ZoneInfo
    local = value.replace(tzinfo=ZoneInfo(key))
    return local if value.utcoffset() in (None, local.utcoffset()) else local.replace(fold=1)


def duration_text(value: timedelta) -> str:
    seconds, rest = divmod(abs(value), timedelta(seconds=1))
    number = f"{seconds}.{rest.microseconds:06}".rstrip("0").rstrip(".")
    return f"{'-' * (value.days < 0)}PT{number}S"


def parse_duration(text: str) -> timedelta:
    if not (found := re.fullmatch(r"(-?)PT(\d+)(?:\.(\d{1,6}))?S", text)):
        raise ValueError(text)
    value = timedelta(seconds=int(found[2]), microseconds=int((found[3] or "").ljust(6, "0")))
    return -value if found[1] else value


# The classes that are strings in JSON: how to write one, and how to read it.
TEXTS: dict[Any, tuple[Callable[[Any], str], Callable[[str], Any]]] = {
    datetime: (time_text, functools.partial(parse_time, datetime)),
    time: (time_text, functools.partial(parse_time, time)),
    date: (date.isoformat, date.fromisoformat),
    timedelta: (duration_text, parse_duration),
    Decimal: (str, Decimal),
    UUID: (str, UUID),
    bytes: (lambda data: base64.b64encode(data).decode(),
            lambda text: base64.b64decode(text, validate=True)),
}
CONTAINERS: dict[Any, type] = {
    list: list, tuple: tuple, set: set, frozenset: frozenset, dict: dict, abc.Iterable: list,
    abc.Collection: list, abc.Sequence: list, abc.MutableSequence: list, abc.Set: set,
    abc.MutableSet: set, abc.Mapping: dict, abc.MutableMapping: dict}
BUILT_IN = {cls.__name__: cls for cls in (*SCALARS, *TEXTS, *CONTAINERS.values())}

Tokens = dict[int, str] | None  # the text of each float by its id(); None: its repr()


class Unfit(TypeError):
    """JSON does not fit its annotation, so its message needs other code."""


def parse_float(text: str) -> float:
    if not math.isfinite(value := float(text)):
        raise ValueError(text)
    return value


# The classes that convert() makes from the text of another kind of JSON token.
PARSERS: dict[Any, Callable[[str], Any]] = {
    str: str, int: int, float: parse_float, Decimal: Decimal,
    bool: lambda text: {"true": True, "false": False}[text.lower()]}


def is_plain(value: Any) -> bool:
    """Whether JSON alone restores the value."""
    cls = type(value)
    if cls is dict:
        for key, item in value.items():
            if type(key) is not str or (type(item) not in SCALARS and not is_plain(item)):
                return False
    elif cls is list:
        for item in value:
            if type(item) not in SCALARS and not is_plain(item):
                return False
    else:
        return cls in SCALARS
    return True


def is_record(cls: Any) -> bool:
    return hasattr(cls, "__dataclass_fields__")


def is_named(cls: Any) -> bool:
    """Whether it is a class of the program that a Form can restore."""
    return isinstance(cls, type) and (is_record(cls) or issubclass(cls, Enum)
                                      or (issubclass(cls, tuple) and hasattr(cls, "_fields")))


@functools.cache
def fields_of(cls: Any) -> dict[str, dataclasses.Field[Any]]:
    return {field.name: field for field in dataclasses.fields(cls)}


def members_of(record: Any) -> dict[str, Any]:
    """The fields of a dataclass, and further attributes, such as the fields of a later release."""
    cls: Any = type(record)
    members = {name: getattr(record, name) for name in fields_of(cls)}
    for name, value in getattr(record, "__dict__", members).items():
        if name not in members and not hasattr(cls, name) and name != "__orig_class__":
            members[name] = value
    return members


def key_text(key: Any) -> str:
    flat = flatten(key)
    return flat if isinstance(flat, str) else encode_json(flat)


def rank(item: Any) -> tuple[int, Any]:
    """Sets are sorted, so that equal sets have equal bytes."""
    return (0, item) if type(item) is int else (1, repr(flatten(item)))


def flatten(value: Any) -> Any:
    """Returns the value as dicts, lists and scalars."""
    cls = type(value)
    if cls in SCALARS:
        return value
    if cls in TEXTS:
        return TEXTS[cls][0](value)
    if isinstance(value, Enum):
        return flatten(value.value)
    if isinstance(value, dict):
        return {key_text(key): flatten(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [flatten(item) for item in value]
    if cls is set or cls is frozenset:
        return [flatten(item) for item in sorted(value, key=rank)]
    if is_record(cls):
        return {name: flatten(item) for name, item in members_of(value).items()}
    if isinstance(value, str | int | float):
        return value
    raise TypeError(f"a value is of the class {cls.__name__}, expected JSON's types, a dataclass, "
                    "an enum, a date or time, a Decimal, a UUID, bytes, a set or a tuple")


def is_same(value: Any, copy: Any, is_loose: bool = False) -> bool:
    """Whether a decoded copy has all types of the value. Lists and tuples stand for each other.

    is_loose: also accept what plain JSON does to enums and to subclasses of dict and list
    """
    cls, other = type(value), type(copy)
    if isinstance(value, Enum):
        return value == copy and (cls is other or is_loose)
    if isinstance(value, str | int | float | NoneType):
        return value is copy or bool(value == copy)
    if cls is not other and not (
            {cls, other} == {list, tuple}
            or (is_loose and other in (dict, list) and isinstance(value, dict | list | tuple))):
        return False
    if isinstance(value, dict):
        value, copy = value.items(), copy.items()
    elif isinstance(value, set | frozenset):
        value, copy = sorted(value, key=rank), sorted(copy, key=rank)
    elif is_record(cls):
        value, copy, is_loose = members_of(value).items(), members_of(copy).items(), False
    elif not isinstance(value, list | tuple):
        return True
    return len(value) == len(copy) and all(is_same(*pair, is_loose) for pair in zip(value, copy))


class Form:
    """A type, as far as it matters for decoding. None in place of a Form leaves JSON as it is.

    items: the Form of all items of a container; or a dict of them, by key or index. For a union,
        a list of Forms, and for a Literal, its values
    key: the Form of the keys of a dict
    also: further types of JSON that fit as they are, such as null for an Optional
    required: the keys that a TypedDict must have
    """

    __slots__ = ("cls", "items", "key", "accepts", "is_typed", "also", "required")

    def __init__(self, cls: Any, items: Any = None, key: Form | None = None) -> None:
        self.cls, self.items, self.key = cls, items, None if key and key.cls is str else key
        self.also: abc.Set[type] = frozenset()
        self.required: abc.Set[str] = frozenset()
        self.accepts: abc.Set[type]  # the types of JSON that it decodes
        if cls is UnionType:
            self.accepts = {each for form in items for each in form.accepts}
            self.is_typed: bool = any(form.is_typed for form in items)
        elif cls is typing.Literal or issubclass(cls, Enum):
            values = items or list(cls.__members__.values())
            self.accepts = {type(flatten(value)) for value in values}
            self.is_typed = not is_plain(list(values))
        else:
            self.accepts = {cls if cls in JSON else str if cls in TEXTS else
                            dict if is_record(cls) else list}
            forms = items.values() if isinstance(items, dict) else [items]
            self.is_typed = (cls not in JSON or self.key is not None
                             or any(form and form.is_typed for form in forms))

    def decode(self, flat: Any) -> Any:
        """A value of another JSON type, such as null, stays. An invalid one raises an exception."""
        cls = self.cls
        if type(flat) not in self.accepts or cls in SCALARS:
            return flat
        if cls in TEXTS:
            return TEXTS[cls][1](flat)
        if cls is UnionType:
            return self._decode_union(flat)
        if cls is typing.Literal or issubclass(cls, Enum):
            return self._decode_choice(flat)
        return self._assemble(flat, decode) if self.is_typed else flat

    def convert(self, flat: Any, tokens: Tokens) -> Any:
        """As decode(), but all parts get their types. An unfit value raises any exception."""
        cls = self.cls
        if cls is UnionType:
            for form in sorted(self.items, key=lambda form: form._distance(flat)):
                with contextlib.suppress(Unfit):
                    return convert(form, flat, tokens)
            raise ValueError(flat)
        if type(flat) not in self.accepts:
            if type(flat) not in (str, int, float, bool):
                raise ValueError(flat)
            return PARSERS[cls](tokens[id(flat)] if type(flat) is float and tokens is not None
                                else key_text(flat))
        if cls in TEXTS or cls is typing.Literal or issubclass(cls, Enum):
            return self.decode(flat)
        if self.required and (missing := self.required - flat.keys()):
            raise Unfit(f"the key '{min(missing)}' is missing")
        if cls is tuple and type(self.items) is dict and len(self.items) not in (0, len(flat)):
            raise Unfit(f"expected {len(self.items)} items")
        return self._assemble(flat, lambda form, item: convert(form, item, tokens))

    def _assemble(self, flat: Any, decode: Callable[[Form | None, Any], Any]) -> Any:
        cls = self.cls
        items = self.items if cls in CONTAINERS else field_forms(cls)
        if type(flat) is dict:
            members = {key: decode(items.get(key) if type(items) is dict else items, item)
                       for key, item in flat.items()}
            if cls is not dict:
                return make_record(cls, members)
            if not self.key:
                return members
            return {decode(self.key, key if str in self.key.accepts else json.loads(key)): item
                    for key, item in members.items()}
        values = [decode(items.get(str(at)) if type(items) is dict else items, item)
                  for at, item in enumerate(flat)]
        return cls(values) if cls in CONTAINERS else cls(*values)

    def _decode_choice(self, flat: Any) -> Any:
        if not self.items and type(flat) in SCALARS:
            try:
                return self.cls(flat)
            except ValueError:  # its values may need decoding themselves
                pass
        for value in self.items or self.cls:
            if flatten(value) == flat:
                return value
        raise ValueError(flat)

    def _distance(self, flat: Any) -> tuple[int, int]:
        """JSON's own types come first, then the dataclass that fits best, then conversions."""
        if type(flat) not in self.accepts:
            return 2, 0
        return self.is_typed, len(fields_of(self.cls).keys() ^ flat) if is_record(self.cls) else 0

    def _decode_union(self, flat: Any) -> Any:
        for form in sorted((form for form in self.items if type(flat) in form.accepts),
                           key=lambda form: form._distance(flat)):
            try:
                return form.decode(flat)
            except Exception:
                pass
        raise ValueError(flat)


def decode(form: Form | None, flat: Any) -> Any:
    return form.decode(flat) if form else flat


def convert(form: Form | None, flat: Any, tokens: Tokens) -> Any:
    """The value with the type of the form. The text of Unfit is logged, so it quotes no value."""
    cls = type(flat)
    if not form or (cls is form.cls and cls in SCALARS) or (
            cls in form.also and cls not in form.accepts):
        return flat
    try:
        return form.convert(flat, tokens)
    except Exception as error:
        if cls in form.also:
            return flat
        if isinstance(error, Unfit):
            raise
        forms = form.items if form.cls is UnionType else [form]
        raise Unfit("expected " + " or ".join(each.cls.__name__ for each in forms)) from None


def decode_or_keep(form: Form | None, flat: Any) -> Any:
    try:
        return form.decode(flat) if form else flat
    except Exception:
        return flat


def make_record(cls: Any, members: dict[str, Any]) -> Any:
    """As with pickle, __init__() and __post_init__() do not run again."""
    record = cls.__new__(cls)
    for name, field in fields_of(cls).items():
        if name in members:
            value = members.pop(name)
        elif field.default_factory is not dataclasses.MISSING:
            value = field.default_factory()
        elif (value := field.default) is dataclasses.MISSING:
            raise Unfit(f"{cls.__name__} lacks '{name}'")
        object.__setattr__(record, name, value)
    for name, value in members.items():
        if not hasattr(cls, name):
            object.__setattr__(record, name, value)
    return record


# Forms from annotations.

def evaluate(annotation: Any, names: dict[str, Any]) -> Any:
    """A text that cannot be evaluated, such as a name for type checkers only, gives Any."""
    if isinstance(annotation, typing.ForwardRef):
        annotation = annotation.__forward_arg__
    try:
        return eval(annotation, names) if isinstance(annotation, str) else annotation
    except Exception:
        return Any


def form_of(annotation: Any, names: dict[str, Any], outer: tuple[Any, ...] = ()) -> Form | None:
    if annotation in outer:  # a recursive alias
        return None

    def inner(each: Any) -> Form | None:
        return form_of(each, names, (*outer, annotation))

    if isinstance(annotation, str | typing.ForwardRef):
        return inner(evaluate(annotation, names))
    cls, args = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if cls in (typing.Annotated, typing.Required, typing.NotRequired):
        return inner(args[0])
    if isinstance(cls, typing.NewType):
        return inner(cls.__supertype__)
    if type(cls).__name__ == "TypeAliasType":
        return inner(cls.__value__)
    if cls in (typing.Union, UnionType):
        members = [inner(each) for each in args]
        forms = [form for form in members if form and form.cls is not NoneType]
        union = forms[0] if len(forms) == 1 else Form(UnionType, forms)
        union.also = JSON if None in members else {
            each for form in members if form
            for each in (form.accepts if form.cls is NoneType else form.also)}
        return union
    if cls is typing.Literal:
        return Form(cls, args)
    if not isinstance(cls, type):
        return None
    if typing.is_typeddict(cls):
        keys = annotations_of(cls)
        form = Form(dict, {name: form_of(each, scope, (*outer, annotation))
                           for name, (each, scope) in keys.items()})
        # Python overlooks NotRequired in an annotation that is a text.
        form.required = {name for name in getattr(cls, "__required_keys__")
                         if "NotRequired[" not in str(keys[name][0])}
        return form
    if cls not in CONTAINERS:
        return Form(cls) if cls in SCALARS or cls in TEXTS or is_named(cls) else None
    if CONTAINERS[cls] is dict:
        return Form(dict, inner(args[1]), inner(args[0])) if len(args) == 2 else Form(dict)
    if cls is tuple and args[-1:] != (...,):
        return Form(tuple, {str(at): inner(each) for at, each in enumerate(args)})
    return Form(CONTAINERS[cls], inner(args[0]) if args else None)


def any_form(annotation: Any, names: dict[str, Any], default: Any = ...) -> Form | None:
    """An annotation may be any object, and never makes a program fail. A default of None fits."""
    try:
        form = form_of(annotation, names)
    except Exception:
        return None
    if form and default is None:
        form.also = {*form.also, NoneType}
    return form


def typed_form(annotation: Any, names: dict[str, Any]) -> Form | None:
    form = any_form(annotation, names)
    return form if form and form.is_typed else None


def annotations_of(cls: type) -> dict[str, tuple[Any, dict[str, Any]]]:
    """The annotations of a class and its bases, each with the names that it may use."""
    found = {}
    for base in reversed(cls.__mro__):
        if sys.version_info >= (3, 14):
            import annotationlib
            own = annotationlib.get_annotations(base, format=annotationlib.Format.FORWARDREF)
        else:
            own = inspect.get_annotations(base)
        if own:
            names = {**getattr(sys.modules.get(base.__module__), "__dict__", {}),
                     base.__name__: base, **classes_in(base)}
            found.update({name: (annotation, names) for name, annotation in own.items()})
    return found


def classes_in(cls: type) -> dict[str, type]:
    return {name: member for base in reversed(cls.__mro__) for name, member in vars(base).items()
            if isinstance(member, type)}


@functools.cache
def field_forms(cls: Any) -> dict[str, Form | None]:
    defaults = ({name: field.default for name, field in fields_of(cls).items()} if is_record(cls)
                else cls._field_defaults)
    forms = {name: any_form(*each, defaults.get(name, ...))
             for name, each in annotations_of(cls).items()}
    return forms if is_record(cls) else {str(at): forms.get(name)
                                         for at, name in enumerate(cls._fields)}


# Forms from values. Such a description is JSON: a name, or [name, items] or [name, items, key].

def class_named(name: str, homes: abc.Sequence[str]) -> Any:
    """Nothing is imported. A name without a module belongs to the first of `homes` that has it."""
    if name in BUILT_IN:
        return BUILT_IN[name]
    module, _, path = name.rpartition(":")
    for home in [module] if module else homes:
        found: Any = sys.modules.get(home)
        for part in path.split("."):
            found = getattr(found, "__dict__", {}).get(part)
        if is_named(found):
            return found
    raise TypeError(f"the class {name} is unknown, expected a dataclass or an enum at the top "
                    "level of a module")


def describe(value: Any, home: str, keeps_tuples: bool = False) -> Any:
    """None: the value needs no description."""
    cls = type(value)
    if cls in SCALARS:
        return None
    if cls in TEXTS:
        return cls.__name__
    if is_named(cls):
        return cls.__qualname__ if cls.__module__ == home else (
            f"{cls.__module__}:{cls.__qualname__}")
    if isinstance(value, str | int | float):
        return None
    if cls not in CONTAINERS:
        raise TypeError(f"the state has a {cls.__name__}, which JSON does not restore: expected a "
                        "plain dict or list, or __setstate__()")
    if cls in (set, frozenset):
        value, keeps_tuples = sorted(value, key=rank), True
    parts = {key_text(key) if cls is dict else str(key): describe(item, home, keeps_tuples)
             for key, item in (value.items() if cls is dict else enumerate(value))
             if item is not None}
    items = next(iter(parts.values()), None)
    if any(part != items for part in parts.values()):
        items = {key: part for key, part in parts.items() if part}
    for key in value if cls is dict else ():
        if type(key) is not str and (name := describe(key, home, True) or (
                type(key) in SCALARS and type(key).__name__)):
            return ["dict", items, name]
    if cls is tuple and not keeps_tuples:
        cls = list
    return [cls.__name__, items] if items else None if cls in JSON else cls.__name__


def described_form(description: Any, homes: abc.Sequence[str]) -> Any:
    if description is None:
        return None
    if isinstance(description, dict):
        return {key: described_form(part, homes) for key, part in description.items()}
    name, *parts = [description] if isinstance(description, str) else description
    return Form(class_named(name, homes), *(described_form(part, homes) for part in parts))
