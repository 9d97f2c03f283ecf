# SPDX-License-Identifier: Apache-2.0
"""The errors of durable actors. Each one travels as its class, its text and its fields."""

from __future__ import annotations

import builtins
import contextlib
import errno
import functools
import json
import re
import sys
from typing import Any, cast

from ._queuing import translate
from ._values import annotations_of, decode_or_keep, encode_json, flatten, typed_form

REJECTED = b"\1"  # PETAL_CAUSE_REJECTED, as the module _actors passes it


class ActorError(Exception):
    """The actor's method has failed, and has changed nothing.

    If the program has imported the exception's class, this is also an instance of that.
    """

    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""


class Rejected(ActorError):
    """Raise this, or a subclass, to end a message for good. Other errors are tried again.

    Keywords become attributes, which the caller gets, too: Rejected("too few", left=2).
    """

    def __init__(self, *args: object, **fields: object) -> None:
        super().__init__(*args)
        vars(self).update(fields)


class Cancelled(Rejected):
    """The workflow was cancelled while it awaited this step."""


class DeadLetterError(OSError):
    """The message has used up the tries of its kind, or an operator has dropped it."""


for public in ActorError, Rejected, Cancelled, DeadLetterError:
    public.__module__ = "petalith.actors"  # other programs see this name


def text_of(error: BaseException) -> str:
    try:
        return str(error)
    except Exception as fault:
        return f"its __str__() has raised {type(fault).__name__}"


def dump_error(error: BaseException) -> bytes:
    """Returns the text, the class and the fields, with a zero byte between them."""
    cls, fields = type(error), {}
    for name, value in vars(error).items():
        with contextlib.suppress(Exception):  # JSON cannot hold it
            if not name.startswith("_") and encode_json(flat := flatten(value)):
                fields[name] = flat
    home = "" if cls.__module__ in ("builtins", "__main__") else f"{cls.__module__}."
    parts = (f"{cls.__name__}: {text_of(error)}", home + cls.__qualname__,
             encode_json(fields) if fields else "")
    return b"\0".join(part.replace("\0", " ").encode(errors="replace") for part in parts)


@functools.cache
def remote_class(original: Any, base: type[ActorError]) -> type[Exception]:
    def reduce(error: Exception) -> tuple[Any, ...]:
        """Pickle finds a class by its name, which is that of the original."""
        return remote_error, (original, base, str(error)), vars(error) or None

    bases = ((original,) if issubclass(original, base) else
             (base,) if issubclass(base, original) else (base, original))
    return type(original.__name__, bases, {
        "__module__": original.__module__, "__qualname__": original.__qualname__,
        "__reduce__": reduce, "__str__": ActorError.__str__})


def remote_error(original: type[Exception], base: type[ActorError], text: str) -> Exception:
    maker = OSError if issubclass(original, OSError) else Exception
    error = maker.__new__(remote_class(cast(Any, original), cast(Any, base)))
    error.args = (text,)
    if isinstance(error, OSError) and (found := re.match(r"\[Errno (\d{1,9})\] (.*)", text)):
        error.errno, error.strerror = int(found[1]), found[2]
    return error


def find_class(name: str, module: str) -> type[Exception] | None:
    """Either program may be a script, so the name is also tried in the actor's module."""
    parts = name.split(".")
    places = [(".".join(parts[:at]), parts[at:]) for at in range(1, len(parts))]
    for home, path in (*places, (module, parts), (module, parts[-1:]), (builtins.__name__, parts)):
        found: Any = sys.modules.get(home)
        for part in path:
            found = getattr(found, "__dict__", {}).get(part)
        if (isinstance(found, type) and issubclass(found, Exception)
                and not issubclass(found, StopIteration | StopAsyncIteration)):
            return found
    return None


def set_fields(error: Exception, fields: bytes) -> None:
    """Annotations of the class give them their types."""
    cls = type(error)
    annotations = annotations_of(cls)
    with contextlib.suppress(ValueError, AttributeError, RecursionError):  # they are no object
        for name, flat in json.loads(fields).items():
            if not name.startswith("_") and not callable(getattr(cls, name, None)):
                form = typed_form(*annotations[name]) if name in annotations else None
                vars(error)[name] = decode_or_keep(form, flat)


def load_error(code: int, failure: bytes, module: str) -> Exception:
    """No code of the exception's class runs, and nothing is imported."""
    text, _, more = failure.partition(b"\0")
    sentence = text.decode(errors="replace")
    if code == errno.EOWNERDEAD:
        return DeadLetterError(code, sentence)
    if code != errno.EREMOTEIO:
        return translate(OSError(code, sentence))
    base = Rejected if more[:1] == REJECTED else ActorError
    name, _, fields = more[1:].partition(b"\0")
    head, colon, rest = sentence.partition(": ")
    original = find_class(name.decode(errors="replace") or (head if colon else ""), module)
    error: Exception = base(sentence)
    if original:
        with contextlib.suppress(TypeError):  # a class with a layout of its own
            error = remote_error(original, base, rest if head == original.__name__ else sentence)
    if fields:
        set_fields(error, fields)
    return error
