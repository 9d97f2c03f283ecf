# SPDX-License-Identifier: Apache-2.0
"""Finds the request that a server's loop has skipped.

A request ends with its last reference. But in `for request in server`, the variable still refers to
a skipped request while the loop waits for the next one, so its caller would wait in vain. Servers
may also store requests and answer them later, so a request counts as skipped only if its sole
reference is the variable that the waiting statement is about to overwrite.
"""

from __future__ import annotations

import dis
import functools
import inspect
import sys
import weakref
from types import CodeType
from typing import Any

_AWAIT = {"YIELD_VALUE", "RESUME", "JUMP_BACKWARD_NO_INTERRUPT", "END_SEND", "NOT_TAKEN",
          "EXTENDED_ARG"}
_STORES = {"STORE_FAST", "STORE_NAME", "STORE_FAST_LOAD_FAST"}


@functools.lru_cache(maxsize=64)
def _target(code: CodeType, offset: int) -> str | None:
    """The variable that gets the result of the instruction at `offset`."""
    for step in dis.get_instructions(code):
        if step.offset > offset and step.opname not in _AWAIT:
            name = step.argval[0] if step.opname == "STORE_FAST_LOAD_FAST" else step.argval
            return name if step.opname in _STORES else None
    return None


def drop_skipped(last: weakref.ref[Any] | None) -> None:
    """Drops the last request if the caller of this function's caller has skipped it."""
    request, unshared = last and last(), object()
    if (not request or request._ticket.spent
            or sys.getrefcount(request) != sys.getrefcount(unshared) + 1):
        return
    frame = sys._getframe(1).f_back
    if not frame or not (name := _target(frame.f_code, frame.f_lasti)):
        return
    variables = frame.f_locals
    if variables.get(name) is request:
        request.drop()
    # Before Python 3.13 this is a snapshot, which would keep the function's objects alive.
    if type(variables) is dict and frame.f_code.co_flags & inspect.CO_OPTIMIZED:
        variables.clear()
