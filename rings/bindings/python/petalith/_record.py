# SPDX-License-Identifier: Apache-2.0
"""Records whose values neither hide nor change. Only programs that use records import numpy."""

from __future__ import annotations

import operator
from collections.abc import Mapping
from typing import Any

import numpy


class Record(numpy.record):
    """A field such as `size` or `flags` goes before numpy's attribute. Only `dtype` does not."""

    def __getattribute__(self, name: str) -> Any:
        if name != "dtype" and name in object.__getattribute__(self, "dtype").fields:
            return self[name]
        return super().__getattribute__(name)


def nested(kind: Any) -> Any:
    """The same dtype, in which each struct is a Record."""
    if kind.subdtype:
        return numpy.dtype((nested(kind.base), kind.shape))
    if not kind.names:
        return kind
    kinds, offsets = zip(*(kind.fields[name] for name in kind.names))
    return numpy.dtype((Record, {"names": kind.names, "formats": list(map(nested, kinds)),
                                 "offsets": offsets, "itemsize": kind.itemsize}))


def _fits(kind: Any, value: Any) -> bool:
    given = numpy.asarray(value)
    if kind.kind == "S":
        return given.dtype.kind == "S" and bool((given.astype(kind) == given).all())
    if kind.kind == "f":
        with numpy.errstate(over="ignore"):
            return bool((numpy.isinf(given.astype(kind)) == numpy.isinf(given.astype(float))).all())
    if kind.kind == "V" or given.dtype == kind:
        return True
    limits = (0, 1) if kind.kind == "b" else (numpy.iinfo(kind).min, numpy.iinfo(kind).max)
    # A list with integers from 2^63 would become an array of floats.
    numbers = ([int(given.min()), int(given.max())] if given.dtype.kind in "biu"
               else map(operator.index, numpy.asarray(value, object).flat))
    try:
        return all(limits[0] <= number <= limits[1] for number in numbers)
    except TypeError:
        return False


def fill(target: Any, value: Any, name: str = "record", may_be_short: bool = False) -> None:
    """Assigns to an array, but refuses what numpy would silently cut, wrap or round down."""
    kind = target.dtype
    if not kind.names:
        if kind.kind == "S" and numpy.asarray(value).dtype.kind == "U":
            value = numpy.char.encode(value, "utf-8")
        if kind == numpy.uint8 and target.ndim == 1 and isinstance(value, bytes):
            value = numpy.frombuffer(value.ljust(len(target), b"\0"), kind)
        if numpy.shape(value) not in ((), target.shape):
            raise ValueError(f"the field '{name}' gets the shape {numpy.shape(value)}, "
                             f"expected {target.shape}")
        if not _fits(kind, value):
            raise ValueError(f"the field '{name}' gets {value!r:.60}, expected a value of {kind}")
        target[...] = value
        return
    if isinstance(value, (numpy.void, numpy.ndarray)) and value.dtype.names:
        value = {field: value[field] for field in value.dtype.names}
    if isinstance(value, (str, bytes, bytearray, memoryview)):
        raise ValueError(f"'{name}' gets text or bytes, expected a dict, a tuple or a record")
    if not isinstance(value, Mapping):
        places, items = range(len(target)) if target.ndim else kind.names, list(value)
        if not target.ndim and len(items) < len(places):
            places = [field for field in kind.names if not field.startswith("_")]
        if len(items) > len(places) or (len(items) < len(places) and not may_be_short):
            raise ValueError(f"'{name}' gets {len(items)} values, expected {len(places)}")
        value = dict(zip(places, items))
    for place, item in value.items():
        if isinstance(place, str):
            fill(target[place], item, place)
        else:
            fill(target[place, ...], item, name)
