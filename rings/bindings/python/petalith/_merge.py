# SPDX-License-Identifier: Apache-2.0
"""Shows a workflow's object what other turns have changed.

A stored state does not say whether a part was changed or replaced, so no object that the workflow
may hold is ever modified. Unchanged parts stay in the state. The others are outdated: the workflow
may read them, but a write would be lost, and is an error.
"""

from __future__ import annotations

import copy
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

from ._state import Object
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
    except TypeError:  # only __getstate__() can store it, so it equals nothing
        return object()


def reuse(old: Any, new: Any) -> Any:
    """Returns the value of `new`, with those parts of `old` that have not changed."""
    cls = type(old)
    if cls is not type(new):
        return new
    if text_of(old) == text_of(new) and is_same(old, new):
        return old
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
        attributes.clear()
        attributes.update({name: reuse(old.get(name), new) for name, new in vars(other).items()})
        actor.__stored__ = other.__stored__
        changed = {name: value for name, value in old.items() if attributes.get(name) is not value}
        current = {*map(id, mutable_parts(attributes.values() if changed else ()))}
        for name, value in changed.items():
            self.parts |= {id(part): (name, part, contents(part))
                           for part in mutable_parts([value]) if id(part) not in current}

    def refuse(self, actor: Object, parts: Iterable[Any], use: str) -> None:
        for key in self.parts.keys() & map(id, parts):
            if key in map(id, mutable_parts(vars(actor).values())):  # it is in the state again
                del self.parts[key]
                continue
            raise TypeError(f"the workflow {use} an outdated part of '{self.parts[key][0]}', which "
                            "has changed during an await: expected to read it from self again, or "
                            "to use a copy")

    def check(self, actor: Object) -> None:
        self.refuse(actor, [part for _, part, before in self.parts.values()
                            if contents(part) != before], "writes to")
        probe = ("", list[None]())
        for key in list(self.parts):
            if sys.getrefcount(self.parts[key][1]) == sys.getrefcount(probe[1]):
                del self.parts[key]
