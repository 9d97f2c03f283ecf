# SPDX-License-Identifier: Apache-2.0
"""Shows a workflow's object what other turns have changed.

The workflow's variables may name parts of the state, so those parts are changed in place. A stored
state has no identities: keys and fields name their values, and an item of a list is the one that
is equal, or else the most similar one with the same first field.
"""

from __future__ import annotations

import difflib
from typing import Any

from ._state import Object
from ._values import is_record, members_of


def merge(actor: Object, other: Object) -> None:
    update(vars(actor), vars(other))
    actor.__stored__ = other.__stored__


def update(old: Any, new: Any) -> Any:
    """Returns `old` with the contents of `new`, or else `new`."""
    cls = type(old)
    if cls is not type(new):
        return new
    if cls is dict:
        items = {key: update(old[key], item) if key in old else item for key, item in new.items()}
        if list(old) != list(items):  # otherwise a loop over it goes on undisturbed
            old.clear()
        old.update(items)
    elif cls is list:
        old[:] = update_items(old, new)
    elif cls is set:
        old &= new
        old |= new
    elif is_record(cls) and not cls.__dataclass_params__.frozen:
        for name, value in members_of(new).items():
            setattr(old, name, update(getattr(old, name, None), value))
    else:
        return new
    return old


def parts_of(item: Any) -> list[str]:
    if is_record(type(item)):
        item = members_of(item)
    return list(map(repr, item.items() if type(item) is dict else
                    item if type(item) is list else ()))


def update_items(old: list[Any], new: list[Any]) -> list[Any]:
    items, texts = list(new), (list(map(repr, old)), list(map(repr, new)))
    if texts[0] == texts[1][:len(old)]:
        return [*map(update, old, new), *new[len(old):]]
    left: list[int] = []
    unmatched: list[int] = []
    for how, begin, end, new_begin, new_end in difflib.SequenceMatcher(None, *texts).get_opcodes():
        if how == "equal":
            items[new_begin:new_end] = map(update, old[begin:end], new[new_begin:new_end])
        else:
            left += range(begin, end)
            unmatched += range(new_begin, new_end)
    parts = {at: found for at in left if (found := parts_of(old[at]))}
    new_parts = {at: found for at in unmatched if (found := parts_of(new[at]))}
    for _, _, at, to in sorted((-len({*parts[at]} & {*new_parts[to]}), abs(at - to), at, to)
                               for at in parts for to in new_parts
                               if parts[at][0] == new_parts[to][0]):
        if at in parts and to in new_parts:
            items[to] = update(old[at], new[to])
            del parts[at], new_parts[to]
    return items
