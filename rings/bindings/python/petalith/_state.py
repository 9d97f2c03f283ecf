# SPDX-License-Identifier: Apache-2.0
"""The attributes of a durable actor as one JSON object.

    {"due":"2027-03-01","total":3,"__types__":{"due":true}<TAB>,"history":[...]<TAB>}

"__types__" lists the attributes that JSON alone does not restore: true stands for the attribute's
annotation, and anything else is a description (_values.describe). All other attributes come back as
plain JSON, whatever their annotation says, so the states of earlier releases keep their meaning.

"__defaults__" has the value and mark of each such attribute that still has its first default.

A default that no method assigns is a setting, such as a key from the environment. It is stored only
once a turn has changed it, except that a list, a dict or a set always is. A service, such as an
HTTP session, is neither copied nor stored.

Each long attribute follows a tab, which JSON ignores, and which its strings cannot contain. So a
turn finds it without parsing. Long and typed attributes are decoded at their first use, and are
otherwise written back as they were.
"""

from __future__ import annotations

import contextlib
import copy
import dis
import functools
import inspect
import io
import logging
import pickle
import re
import sys
import types
import typing
from collections.abc import Container, MutableMapping, MutableSequence, MutableSet
from datetime import tzinfo
from enum import Enum
from typing import Any

from ._messages import load
from ._values import (SCALARS, Form, Unfit, annotations_of, decode_or_keep, describe,
                      described_form, encode_json, flatten, is_plain, is_record, is_same,
                      typed_form)

TYPES, DEFAULTS = "__types__", "__defaults__"
LONG = 1024  # bytes of JSON
LAZY_NAMES = 256  # the most descriptors for one class, because names may come from data
MISSING: Any = object()
Members = dict[str, Any]
CODE = type, types.FunctionType, types.ModuleType
CONTAINERS = MutableSequence, MutableMapping, MutableSet

log = logging.getLogger("petalith.actors")


class Attributes:
    __slots__ = ("__dict__",)


decoded = vars(Attributes)["__dict__"].__get__  # as vars(), but it decodes nothing


class Stored:
    """What a turn has not used of its state, and the copies of defaults that it has used."""

    __slots__ = ("layout", "flat", "marks", "defaults", "copies")

    def __init__(self, layout: Layout) -> None:
        self.layout, self.defaults = layout, layout.defaults
        self.marks: dict[str, Any] = {}
        self.flat: dict[str, Any] = {}  # decoded JSON, or a memoryview of its text
        self.copies: dict[str, tuple[Any, bytes | None]] = {}

    def fetch(self, name: str, attributes: dict[str, Any]) -> Any:
        flat = copy.deepcopy(self.flat[name]) if name in self.defaults else self.flat[name]
        value = attributes[name] = self.layout.decode(name, flat, self.marks.get(name))
        del self.flat[name]
        return value


class Object(Attributes):
    """The base of Actor, for which vars() also has the attributes that were not used yet."""

    __slots__ = ("__stored__",)
    __stored__: Stored | None

    def __all(self) -> Any:
        attributes = decoded(self)
        if stored := getattr(self, "__stored__", None):
            for name in list(stored.flat):
                stored.fetch(name, attributes)
        return attributes

    def __replace(self, attributes: dict[str, Any]) -> None:
        self.__all()
        vars(Attributes)["__dict__"].__set__(self, attributes)

    __dict__ = property(__all, __replace)  # type: ignore[assignment]


class Lazy:
    """Takes the place of a class's default, if any, and decodes the attribute at its first use."""

    def __init__(self, name: str, default: Any) -> None:
        self.name, self.default = name, default

    def __get__(self, actor: Object | None, cls: type) -> Any:
        name = self.name
        if actor is not None:
            if name in (attributes := decoded(actor)):
                return attributes[name]
            stored = getattr(actor, "__stored__", None)
            if stored and name in stored.flat:
                return stored.fetch(name, attributes)
            if stored and name in stored.layout.copied:
                if name not in stored.copies:
                    own = copy.deepcopy(self.default)
                    stored.copies[name] = own, snapshot(own)
                return stored.copies[name][0]
        if self.default is MISSING:
            raise AttributeError(f"'{cls.__name__}' object has no attribute '{name}'")
        return self.default

    def _forget(self, actor: Object) -> bool:
        stored = getattr(actor, "__stored__", None)
        return stored is not None and stored.flat.pop(self.name, MISSING) is not MISSING

    def __set__(self, actor: Object, value: Any) -> None:
        self._forget(actor)
        decoded(actor)[self.name] = value

    def __delete__(self, actor: Object) -> None:
        if not self._forget(actor) and decoded(actor).pop(self.name, MISSING) is MISSING:
            raise AttributeError(self.name)


@functools.lru_cache(256)
def is_service(cls: type) -> bool:
    """Whether its objects have methods and compare by identity, as a client or a lock does."""
    if cls.__eq__ is not object.__eq__ or is_record(cls) or issubclass(cls, Enum | tzinfo):
        return False
    return hasattr(cls, "__next__") or any(
        not name.startswith("_") and callable(getattr(cls, name, None)) for name in dir(cls))


class Snapshot(pickle.Pickler):
    def persistent_id(self, value: Any) -> int | None:
        cls: Any = type(value)
        if cls is types.BuiltinFunctionType:  # each lookup of such a method makes a new object
            return hash(value)
        if isinstance(value, CODE):
            return id(value)
        if is_service(cls):
            raise TypeError(cls.__name__)
        return None


def snapshot(value: Any) -> bytes | None:
    """None: the value is or contains a service."""
    try:
        Snapshot(file := io.BytesIO()).dump(value)
    except Exception:
        return None
    return file.getvalue()


def is_data(value: Any) -> bool:
    with contextlib.suppress(Exception):
        return snapshot(value) is not None and copy.deepcopy(value) is not value
    return False


def default_of(cls: type, name: str) -> Any:
    member = inspect.getattr_static(cls, name, MISSING)
    return member.default if isinstance(member, Lazy) else member


def is_innermost(function: Any) -> bool:
    """The lookup is static, because a proxy for remote calls has every attribute."""
    return not isinstance(inspect.getattr_static(function, "__wrapped__", None), types.FunctionType)


def assigned_by(cls: type) -> set[str]:
    """The names x for which a method has `self.x = ...` or `self.x += ...`."""
    names = set()
    for member in (each for base in cls.__mro__ for each in vars(base).values()):
        if isinstance(member, property):
            member = member.fset
        while not is_innermost(member):
            member = member.__wrapped__
        if type(member) is not types.FunctionType or not (code := member.__code__).co_argcount:
            continue
        steps = [step for step in dis.get_instructions(code) if step.opname != "EXTENDED_ARG"]
        for first, second, third in zip(steps, steps[1:], steps[2:]):
            # From Python 3.13 on, one instruction may name two variables.
            loaded = first.argval[-1] if first.opname.count("_FAST") == 2 else first.argval
            if re.search("LOAD_(FAST|DEREF)", first.opname) and loaded == code.co_varnames[0]:
                if second.opname == "STORE_ATTR":
                    names.add(second.argval)
                elif (second.opname, third.opname) == ("COPY", "LOAD_ATTR"):
                    names.add(third.argval)
    return names


def is_shared(annotation: Any) -> bool:
    if isinstance(annotation, str):
        return bool(re.match(r"(\w+\.)?ClassVar\b", annotation))
    return (typing.get_origin(annotation) or annotation) is typing.ClassVar


def is_immutable(value: Any) -> bool:
    """An object that is hashed by its value counts as immutable, unless its fields can be set."""
    options = getattr(value, "__dataclass_params__", None)
    try:
        hash(value)
    except TypeError:
        return False
    if isinstance(value, tuple | frozenset):
        return all(map(is_immutable, value))
    if options:
        return options.frozen and all(is_immutable(getattr(value, name, None))
                                      for name in value.__dataclass_fields__)
    return value is None or type(value).__hash__ is not object.__hash__


def split(state: bytes) -> tuple[Any, dict[str, memoryview]]:
    """Returns the decoded JSON without its long attributes, and the texts of those."""
    if not state.endswith(b"\t}") or state.startswith(b"{\n"):
        return load(state, "the stored state") if state else {}, {}
    at, texts = state.find(b"\t"), {}
    with contextlib.suppress(ValueError):  # then another writer has placed the tabs
        value = load(state[:at] + b"}", "")
        while (end := state.find(b"\t", at + 1)) > 0:
            begin = state.index(b'":', at, end)
            texts[state[at:begin].partition(b'"')[2].decode()] = memoryview(state)[begin + 2:end]
            at = end
        return value, texts
    return load(state, "the stored state"), {}


def join(short: Members, texts: dict[str, bytes | memoryview]) -> bytes:
    parts: list[bytes | memoryview] = [encode_json(short).encode()[:-1]]
    comma, tab = b"," if short else b"", b""
    for name, text in sorted(texts.items(), key=lambda item: len(item[1]) >= LONG):
        tab = b"\t" if len(text) >= LONG else b""
        parts += b'%s%s"%s":' % (tab, comma, name.encode()), text
        comma = b","
    return b"".join([*parts, tab, b"}"])


class Layout:
    """The defaults and annotations of a class."""

    def __init__(self, cls: Any, is_automatic: bool) -> None:
        """is_automatic: the class leaves __getstate__() and __setstate__() to Actor."""
        self.cls, self.home, self.is_automatic = cls, cls.__module__, is_automatic
        self.homes = [base.__module__ for base in cls.__mro__]  # a base may have stored the state
        self.is_lazy = is_automatic and next(
            base for base in cls.__mro__ if "__dict__" in vars(base)) is Object
        self.lazy_names = 0
        annotations = annotations_of(cls)
        self.forms = {name: form for name, each in annotations.items()
                      if (form := typed_form(*each))}
        self.hints = dict(self.forms)  # for enums that were stored without a mark
        self.constant: dict[str, Any] = {}  # defaults that are stored, and need no copy
        self.mutable: dict[str, Any] = {}
        self.defaults: dict[str, Any] = {}  # as JSON, those that belong into "__defaults__"
        self.copied: set[str] = set()  # defaults that a turn copies at their first use
        self.unstorable: set[str] = set()
        self.tuples: set[str] = set()
        assigned = assigned_by(cls)
        for name in dir(cls):
            value = default_of(cls, name)
            if not (name.startswith("__") or name.isupper() or name in ("_kind", "_abc_impl")
                    or value is MISSING or callable(value) or hasattr(type(value), "__get__")):
                # A list or a dict has always been part of the state, even as a ClassVar.
                if type(value) in (list, dict) or not is_shared(annotations.get(name, [None])[0]):
                    self._add_default(name, value, name in assigned)

    def _add_default(self, name: str, value: Any, is_assigned: bool) -> None:
        if isinstance(value, tuple):
            self.tuples.add(name)
        if isinstance(value, Enum):
            self.hints.setdefault(name, Form(type(value)))
        if type(value) in (list, dict, set) or (
                not self.is_automatic and isinstance(value, CONTAINERS)):
            self.mutable[name] = value
            return
        try:
            flat, mark = self.encode(name, value)
            encode_json(flat)
        except (TypeError, ValueError):
            self.unstorable.add(name)
        if is_assigned and self.is_automatic and name not in self.unstorable:
            (self.constant if is_immutable(value) else self.mutable)[name] = value
            if mark:
                self.defaults[name] = flat
        elif is_immutable(value) or type(value) is object:
            pass
        elif is_data(value):
            self.copied.add(name)
            setattr(self.cls, name, Lazy(name, value))
        elif type(value).__module__.partition(".")[0] not in sys.stdlib_module_names:
            log.warning("all actors of a process share %s.%s, because a %s cannot be stored: "
                        "annotate it as ClassVar if that is intended, or use a dataclass",
                        self.cls.__name__, name, type(value).__name__)

    def _can_defer(self, name: str) -> bool:
        if not self.is_lazy or type(vars(self.cls).get(name)) is Lazy:
            return self.is_lazy
        default = default_of(self.cls, name)
        if (hasattr(type(default), "__get__") or name.startswith("__")
                or self.lazy_names == LAZY_NAMES):
            return False
        self.lazy_names += 1
        setattr(self.cls, name, Lazy(name, default))
        return True

    def encode(self, name: str, value: Any) -> tuple[Any, Any]:
        """Returns the JSON of an attribute, and its mark for "__types__" or None."""
        if is_plain(value):
            return value, None
        try:
            flat, form = flatten(value), self.forms.get(name)
            if form and is_same(value, decode_or_keep(form, flat)):
                return flat, True
            mark = describe(value, self.home, name in self.tuples)
            if mark is None or is_same(value,
                                       decode_or_keep(described_form(mark, self.homes), flat)):
                return flat, mark
        except TypeError as error:
            raise TypeError(f"cannot store '{name}': {error}") from None
        raise TypeError(f"cannot store '{name}': it would come back changed, expected annotations "
                        "that tell the types of all its parts")

    def decode(self, name: str, flat: Any, mark: Any) -> Any:
        if type(flat) is memoryview:
            flat = load(bytes(flat), f"the stored '{name}'")
        if mark is None:
            if name not in self.hints:
                return flat
            value = decode_or_keep(self.hints[name], flat)
            return value if value == flat else flat
        try:
            form = self.forms[name] if mark is True else described_form(mark, self.homes)
            return form.decode(flat)
        except Exception as error:
            if mark is not True and name in self.forms:  # its class may have a new name
                return self.decode(name, flat, True)
            raise Unfit(f"the stored '{name}' does not fit its type: expected the annotation that "
                        "has stored it, or a higher version and _convert()") from error

    def read(self, state: bytes) -> Any:
        """All attributes, without the defaults. One that no longer fits its type is plain JSON."""
        value = load(state, "the stored state") if state else {}
        if isinstance(value, dict):
            marks, _ = unfold(value)
            for name, flat in value.items():
                with contextlib.suppress(TypeError):
                    value[name] = self.decode(name, flat, marks.get(name))
        return value

    def prepare(self, actor: Object) -> None:
        actor.__stored__ = Stored(self) if self.copied else None
        if self.mutable:
            attributes = decoded(actor)
            for name, value in self.mutable.items():
                is_empty = type(value) in (list, dict, set) and not value
                attributes[name] = type(value)() if is_empty else copy.deepcopy(value)

    def restore(self, actor: Object, state: bytes) -> None:
        value, texts = split(state)
        attributes = decoded(actor)
        if not (TYPES in check_attributes(value) or DEFAULTS in value or texts or self.hints
                or self.defaults):
            attributes.update(value)
            return
        stored = actor.__stored__ = actor.__stored__ or Stored(self)
        marks, defaults = unfold(value, texts)
        stored.marks = marks
        stored.defaults = defaults | {name: flat for name, flat in self.defaults.items()
                                      if name not in value and name not in texts}
        for name, flat in (value | texts).items():
            stored.flat[name] = flat
            if (name in texts or name in marks) and self._can_defer(name):
                attributes.pop(name, None)
            else:
                stored.fetch(name, attributes)

    def adopt_copies(self, stored: Stored, attributes: Members) -> None:
        """A copy that the turn has changed becomes an attribute."""
        for name, (value, before) in stored.copies.items():
            if name in attributes or snapshot(value) == before:
                continue
            if self.is_automatic and name in self.unstorable:
                raise TypeError(
                    f"the turn has changed '{name}', a {type(value).__name__}, which cannot be "
                    "stored: expected a dataclass, or ClassVar for an object that all actors share")
            attributes[name] = value

    def store(self, attributes: Members, stored: Stored | None, was_long: bool) -> bytes:
        if self.is_automatic and self.constant:
            attributes = self.constant | attributes
        unused = stored.flat if stored else {}
        if not unused and not was_long and is_plain(attributes):
            if len(text := encode_json(attributes)) < LONG:
                return text.encode()
        first = stored.defaults if stored else self.defaults
        short, marks, defaults = {}, {}, {}
        texts: dict[str, bytes | memoryview] = {}
        for name in sorted(attributes.keys() | unused.keys()):  # whichever were used
            if stored and name in unused:
                flat, mark = unused[name], stored.marks.get(name)
            elif isinstance(name, str):
                flat, mark = self.encode(name, attributes[name])
            else:
                raise TypeError(f"the state has the key {name!r}, expected names of attributes")
            if mark and flat == first.get(name):
                defaults[name] = [flat, mark]
                continue
            if mark:
                marks[name] = mark
            if type(flat) is memoryview:
                texts[name] = flat
            elif may_be_long(flat) and name.isidentifier():
                texts[name] = encode_json(flat).encode()
            else:
                short[name] = flat
        if marks:
            short[TYPES] = marks
        if defaults:
            short[DEFAULTS] = defaults
        return join(short, texts)


def may_be_long(flat: Any) -> bool:
    return len(flat) > LONG // 6 if type(flat) is str else type(flat) not in SCALARS and bool(flat)


def unfold(value: dict[str, Any], texts: Container[str] = ()) -> tuple[Members, Members]:
    """Leaves only attributes in the value. Returns their marks, and those that are defaults."""
    marks, defaults = value.pop(TYPES, {}), {}
    try:
        marks = {**marks}
        for name, (flat, mark) in value.pop(DEFAULTS, {}).items():
            if name not in value and name not in texts:
                value[name] = defaults[name] = flat
                marks[name] = mark
    except (AttributeError, TypeError, ValueError):
        raise ValueError(f"the stored state has an invalid {TYPES} or {DEFAULTS}, expected what a "
                         "Python worker has written") from None
    return marks, defaults


def check_attributes(value: Any) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise TypeError(f"the state is {type(value).__name__}, expected a dict of attributes")
    return value
