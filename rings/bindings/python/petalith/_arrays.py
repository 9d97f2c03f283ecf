# SPDX-License-Identifier: Apache-2.0
"""An array crosses a channel in numpy's format .npy: a header with dtype and shape, then the data.

Other languages have libraries for this format. Only the functions here import numpy.
"""

from __future__ import annotations

import functools
import inspect
import io
import math
import operator
import sys
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _core

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, DTypeLike, NDArray

MAGIC = b"\x93NUMPY\x01\x00"


class Layout(NamedTuple):
    """array.c knows the positions of the fields. Without `api`, it leaves the work to over()."""

    header: bytes
    shape: tuple[int, ...]
    dtype: Any
    length: int
    api: Any
    order: Any

    def over(self, buffer: Any) -> NDArray[Any]:
        """The array in a message with this layout."""
        import numpy
        if type(buffer) not in (bytes, _core.View):
            # Only frombuffer() keeps the export, which stops a bytearray from moving its bytes.
            buffer = numpy.frombuffer(memoryview(buffer).cast("B"), numpy.uint8)
        return numpy.ndarray(self.shape, self.dtype, buffer, len(self.header), None, self.order)


def _npy() -> Any:
    import numpy.lib.format
    return numpy.lib.format


def _api() -> Any:
    """numpy's table of C functions, if array.c knows its ABI."""
    import numpy
    core = {"1": "core", "2": "_core"}.get(numpy.__version__.partition(".")[0])
    return getattr(sys.modules.get(f"numpy.{core}._multiarray_umath"), "_ARRAY_API", None)


def _layout(header: bytes, shape: tuple[int, ...], dtype: Any, order: str = "C") -> Layout:
    # Such an array consists of pointers, which would crash its reader.
    if dtype.hasobject:
        raise ValueError(f"the dtype is {dtype}, expected one without Python objects")
    if any(each < 0 for each in shape):
        raise ValueError(f"the shape is {shape}, expected no negative number")
    size = math.prod(shape) * dtype.itemsize
    is_common = order == "C" and 0 < size < 1 << 31
    return Layout(header, shape, dtype, len(header) + size, _api() if is_common else None, order)


@functools.lru_cache(maxsize=256)
def _write_header(shape: tuple[int, ...], dtype: Any) -> Layout:
    # A dtype such as "3f4" has dimensions of its own.
    shape, dtype, file = shape + dtype.shape, dtype.base, io.BytesIO()
    _npy().write_array_header_1_0(
        file, {"descr": _npy().dtype_to_descr(dtype), "fortran_order": False, "shape": shape})
    return _layout(file.getvalue(), shape, dtype)


@functools.lru_cache(maxsize=256)
def _read_header(header: bytes) -> Layout:
    read = _npy().read_array_header_1_0
    # Since 1.23.5, numpy by default reads shorter headers than it writes.
    if "max_header_size" in inspect.signature(read).parameters:
        read = functools.partial(read, max_header_size=len(header))
    try:
        shape, is_fortran, dtype = read(io.BytesIO(header[len(MAGIC):]))
    except Exception as error:
        raise ValueError(f"the array's header is damaged: {error}") from None
    return _layout(header, shape, dtype, "F" if is_fortran else "C")


@functools.lru_cache(maxsize=256, typed=True)
def _layout_of(shape: Any, dtype: Any) -> Layout:
    import numpy
    numbers = shape if isinstance(shape, Iterable) else (shape,)
    return _write_header(tuple(map(operator.index, numbers)), numpy.dtype(dtype))


def layout_of(shape: int | Iterable[int], dtype: DTypeLike) -> Layout:
    try:
        return _layout_of(shape, dtype)  # type: ignore[arg-type]
    except TypeError:  # a list is no key for the cache
        pass
    return _layout_of.__wrapped__(shape, dtype)


def as_array(array: ArrayLike) -> NDArray[Any]:
    import numpy
    return numpy.asarray(array)


def pack(array: ArrayLike) -> bytes:
    """Return an array with its shape and dtype as bytes, for a request or an answer.

    The format is .npy 1.0: the elements start at byte 10 + n, with n little-endian in bytes 8 and
    9. send_array() uses it, too, while send(array) sends only the elements.
    """
    whole = as_array(array)
    return layout_of(whole.shape, whole.dtype).header + whole.tobytes()


def unpack(message: Any) -> NDArray[Any]:
    """Return the array in a bytes-like object, without a copy.

    The message comes from pack(), send_array(), loan_array() or numpy.save(). Other bytes raise
    ValueError.
    """
    view = memoryview(message).cast("B")
    if view[:len(MAGIC)] != MAGIC or len(view) < len(MAGIC) + 2:
        raise ValueError(f"the message begins with {bytes(view[:len(MAGIC)])!r}, expected an array "
                         "in the format .npy 1.0; numpy.frombuffer() reads plain bytes")
    layout = _read_header(bytes(view[:len(MAGIC) + 2 + view[8] + 256 * view[9]]))
    if len(view) != layout.length:
        raise ValueError(f"the message has {len(view)} bytes, expected {layout.length} for an "
                         f"array of shape {layout.shape} and dtype {layout.dtype}")
    return layout.over(message)


# unpack() for a result of Handle.take().
array_of: Callable[[Any], NDArray[Any]] = functools.partial(_core.array, _read_header, unpack)
