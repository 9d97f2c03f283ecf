# SPDX-License-Identifier: Apache-2.0
"""Shows a workflow's object what other turns have changed.

A stored state does not say whether a part was changed or replaced, so no object that the workflow
may hold is ever modified. Unchanged parts stay in the state. The others are outdated: the workflow
may read them, but a write would be lost, and is an error.
"""

from __future__ import annotations

import copy
import functools
import gc
import sys
import types
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ._state import Object, decoded, snapshot
from ._values import flatten, is_record, is_same, members_of


def contents(part: Any) -> list[Any]:
    cls = type(part)
    if is_record(cls):
        return [*members_of(part).values()]
    if cls is dict:
        return [*part, *part.values()]
    return [*part] if isinstance(part, list | set | tuple) else []


def is_mutable(part: Any) -> bool:
    cls = type(part)
    return cls in (dict, list, set) or (is_record(cls) and not cls.__dataclass_params__.frozen)


def mutable_parts(values: Iterable[Any]) -> Iterator[Any]:
    """Each part comes before those that it contains."""
    for value in values:
        if is_mutable(value):
            yield value
        yield from mutable_parts(contents(value))


def text_of(part: Any) -> object:
    try:
        return repr(flatten(part))
    except TypeError:  # a default that cannot be stored equals nothing
        return object()


def labels(part: Any) -> dict[Any, Any]:
    """The plain members of a dict or a record, such as its id."""
    members = part if type(part) is dict else members_of(part)
    return {key: value for key, value in members.items() if not is_mutable(value)}


def inputs(condition: Any) -> list[Any]:
    """The values that a function has captured."""
    if type(condition) is functools.partial:
        return [*condition.args, *condition.keywords.values(), *inputs(condition.func)]
    if type(condition) is types.MethodType:
        return [condition.__self__]
    return [*gc.get_referents(*getattr(condition, "__closure__", None) or ()),
            *(getattr(condition, "__defaults__", None) or ())]


def copies_of(actor: Object) -> dict[str, tuple[Any, bytes | None]]:
    """A workflow may hold its copy of a default, which is no attribute until it has changed."""
    return actor.__stored__.copies if actor.__stored__ else {}


def undoer(actor: Object) -> Callable[[], None]:
    """Returns a function that gives each part of the state its present contents again."""
    copies = [value for value, _ in copies_of(actor).values()]
    saved = [(part, members_of(part) if is_record(type(part)) else copy.copy(part))
             for part in mutable_parts([decoded(actor), *copies])]

    def undo() -> None:
        for part, before in saved:
            if type(part) is list:
                part[:] = before
            elif is_record(type(part)):
                for name in members_of(part).keys() - before.keys():
                    delattr(part, name)
                for name, value in before.items():
                    setattr(part, name, value)
            elif type(part) is dict or part != before:
                part.clear()
                part.update(before)
    return undo


def reuse(old: Any, new: Any) -> Any:
    """Returns the value of `new`, with those parts of `old` that have not changed."""
    cls = type(old)
    if cls is not type(new):
        return new
    if text_of(old) == text_of(new) and is_same(old, new):
        return old
    if cls is dict or is_record(cls):
        known = labels(old)
        if any(known.get(key, value) != value for key, value in labels(new).items()):
            return new  # it may be another one, which must not inherit the parts of the old one
    if cls is dict:
        return {key: reuse(old.get(key), item) for key, item in new.items()}
    if cls is list:
        return reuse_items(old, new)
    if is_mutable(old) and is_record(cls):
        new = copy.copy(new)
        for name, value in members_of(new).items():
            setattr(new, name, reuse(getattr(old, name, None), value))
    return new


def reuse_items(old: list[Any], new: list[Any]) -> list[Any]:
    """Unless the list has only grown, equal items cannot be told apart."""
    texts, new_texts = [*map(text_of, old)], [*map(text_of, new)]
    if texts == new_texts[:len(old)]:
        return [*map(reuse, old, new), *new[len(old):]]
    counts, new_counts, items = Counter(texts), Counter(new_texts), dict(zip(texts, old))
    return [reuse(items[text], item) if counts[text] == new_counts[text] == 1 else item
            for text, item in zip(new_texts, new)]


class Outdated:
    """The parts that have left the state of a workflow's object, as long as anything holds them."""

    def __init__(self) -> None:
        self.parts: dict[int, tuple[str, Any, list[Any]]] = {}  # the attribute, and the contents

    def merge(self, actor: Object, other: Object) -> None:
        attributes = vars(actor)
        old = dict(attributes)
        for name, (value, before) in copies_of(actor).items():
            if name not in old and name not in vars(other) and snapshot(value) == before:
                copies_of(other)[name] = value, before
            else:
                old.setdefault(name, value)
        attributes.clear()
        attributes.update({name: reuse(old.get(name), new) for name, new in vars(other).items()})
        actor.__stored__ = other.__stored__
        changed = {name: value for name, value in old.items() if attributes.get(name) is not value}
        current = {*map(id, mutable_parts(attributes.values() if changed else ()))}
        for name, value in changed.items():
            self.parts |= {id(part): (name, part, contents(part))
                           for part in mutable_parts([value]) if id(part) not in current}

    def refuse(self, parts: Iterable[Any], use: str) -> None:
        for key in self.parts.keys() & map(id, parts):
            raise TypeError(f"the workflow {use} an outdated part of '{self.parts[key][0]}', which "
                            "has changed during an await: expected to read it from self after the "
                            "await, or to use a copy")

    def check(self, actor: Object) -> None:
        self.refuse([part for _, part, before in self.parts.values() if contents(part) != before],
                    "writes to")
        probe = ("", list[None]())
        for key in list(self.parts):
            if sys.getrefcount(self.parts[key][1]) == sys.getrefcount(probe[1]):
                del self.parts[key]
        if self.parts:  # it would replace what other turns have written
            self.refuse(mutable_parts(vars(actor).values()), "stores")
