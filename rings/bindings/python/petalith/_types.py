# SPDX-License-Identifier: Apache-2.0
"""The type of a channel (rings/channel_type.h), and its structs as numpy records."""

from __future__ import annotations

import ast
import functools
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from . import _arrays

if TYPE_CHECKING:
    from numpy.typing import DTypeLike


@dataclass(frozen=True)
class Type:
    """The type of a channel's messages, such as Type("Shop.Order", "flatbuffer").

    schema: for the encoding "struct", the text of numpy's dtype.descr
    alignment: of each payload, in bytes; 0: the channel's default
    """

    name: str
    encoding: str = "struct"
    schema: bytes = b""
    alignment: int = 0

    @classmethod
    def of(cls, dtype: DTypeLike, name: str = "record") -> Type:
        """The type of a struct. A list of fields gets the padding that a C compiler would add."""
        import numpy
        exact = numpy.dtype(dtype, align=True)
        if not exact.names:
            raise ValueError(f"the dtype is {exact}, expected one with named fields")
        return cls(name, "struct", str(exact.descr).encode(), exact.alignment)

    @property
    def dtype(self) -> Any:
        """The numpy dtype of a struct."""
        if self.encoding != "struct":
            raise ValueError(f"the type '{self.name}' has the encoding '{self.encoding}', "
                             "expected a struct")
        return _arrays._npy().descr_to_dtype(ast.literal_eval(self.schema.decode()))


Raw = tuple[str, str, bytes, int]


def declared(given: Type | DTypeLike) -> Raw | None:
    if given is None:
        return None
    kind = given if isinstance(given, Type) else Type.of(given)
    return kind.name, kind.encoding, kind.schema, kind.alignment


@functools.lru_cache(maxsize=256)
def _dtype(raw: Raw | None, length: int | None = None) -> Any:
    """The fields within `length` bytes: a writer may have an earlier version of the struct."""
    import numpy
    from ._record import nested
    if raw is None:
        raise ValueError("the channel has no type, expected a program that declares one")
    whole = Type(*raw).dtype
    size = whole.itemsize if length is None else min(length, whole.itemsize)
    fields = [(name, kind, offset) for name, (kind, offset) in whole.fields.items()
              if offset + kind.itemsize <= size]
    if not fields:
        raise ValueError(f"the message has {length} bytes, expected {whole.itemsize} "
                         f"for the type '{raw[0]}'")
    layout = dict(zip(("names", "formats", "offsets"), zip(*fields)), itemsize=size)
    return nested(numpy.dtype((numpy.record, layout)))


def record_over(buffer: Any, raw: Raw | None) -> Any:
    import numpy
    return numpy.ndarray((), _dtype(raw, len(memoryview(buffer))), buffer)[()]


def record_bytes(values: Any, raw: Raw | None, is_declared: bool = False) -> bytes:
    """Unless the type is this program's own, another writer may have appended fields."""
    import numpy
    from ._record import fill
    record = numpy.zeros((), _dtype(raw))
    fill(record, values, may_be_short=not is_declared)
    return record.tobytes()
