# SPDX-License-Identifier: Apache-2.0
"""The bytes of durable actors' arguments, answers and errors, which all languages share."""

from __future__ import annotations

import builtins
import errno
import functools
import inspect
import json
import re
import sys
from collections.abc import Callable
from typing import Any, NamedTuple, cast

from ._queuing import translate

BUFFERS = bytes, bytearray, memoryview
CONTAINERS = dict, list, tuple
Arguments = tuple[tuple[Any, ...], dict[str, Any]]

encode_json = json.JSONEncoder(allow_nan=False, separators=(",", ":")).encode


class ActorError(Exception):
    """The actor's method has failed, and has changed nothing.

    If it raised a built-in exception, or one of its own module, this is also an instance of that.
    """

    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""


class DeadLetterError(OSError):
    """The message has crashed or hung its workers too often, and is in the queue "dead"."""


def check_keys(value: Any, is_exact: bool) -> None:
    """JSON would silently turn the key 1 into "1", and a Counter into a dict."""
    if is_exact and type(value) not in CONTAINERS:
        raise TypeError(f"the state has a {type(value).__name__}, which JSON does not restore: "
                        "expected a plain dict or list, or __setstate__()")
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str):
                raise TypeError(f"a dict has the key {key!r}, expected only strings, as in JSON")
        value = value.values()
    for item in value:
        if isinstance(item, CONTAINERS):
            check_keys(item, is_exact)


def dump(value: Any, is_exact: bool = False) -> bytes:
    if type(value) is int:
        return b"%d" % value
    data = encode_json(value).encode()
    if isinstance(value, CONTAINERS):
        check_keys(value, is_exact)
    return data


def load(data: bytes, what: str) -> Any:
    try:
        return json.loads(data.decode())
    except ValueError:
        raise ValueError(f"{what} is {data[:40]!r}, expected JSON") from None


def dump_answer(method: Method, value: Any) -> bytes:
    """The asker has only the annotation to tell bytes from JSON."""
    if method.gives_bytes != isinstance(value, BUFFERS):
        raise TypeError(f"{method.function.__name__}() returns {type(value).__name__}, expected "
                        "bytes if and only if its result is annotated as just bytes")
    return bytes(value) if method.gives_bytes else b"" if value is None else dump(value)


def load_answer(data: bytes) -> Any:
    return load(data, "the answer") if data else None


def name_of(annotation: Any) -> str:
    """Annotations may be texts, which are not evaluated."""
    return str(getattr(annotation, "__name__", annotation)).rpartition(".")[2]


def counts_of(function: Callable[..., Any]) -> range:
    """A decorator may add arguments, so only its own signature counts. self does not."""
    least = most = -1
    for each in inspect.signature(function, follow_wrapped=False).parameters.values():
        if each.kind is each.VAR_POSITIONAL:
            most = sys.maxsize - 1
        elif each.kind in (each.POSITIONAL_ONLY, each.POSITIONAL_OR_KEYWORD):
            least, most = least + (each.default is each.empty), most + 1
        elif each.kind is each.KEYWORD_ONLY and each.default is each.empty:
            return range(0)
    return range(least, most + 1)


class Method(NamedTuple):
    function: Callable[..., Any]
    signature: inspect.Signature  # without self
    takes: str  # the annotation of its only parameter, or ""
    gives_bytes: bool
    is_async: bool
    counts: range  # of the arguments that it takes, if all come by position

    @staticmethod
    def of(function: Callable[..., Any]) -> Method:
        signature = inspect.signature(function)
        parameters = list(signature.parameters.values())[1:]
        return Method(function, signature.replace(parameters=parameters),
                      name_of(parameters[0].annotation) if len(parameters) == 1 else "",
                      name_of(signature.return_annotation) == "bytes",
                      inspect.iscoroutinefunction(function), counts_of(function))


def dump_arguments(method: Method | None, args: tuple[Any, ...], keywords: dict[str, Any]) -> bytes:
    # A message that fits no method would wait for a newer worker, so bind() refuses it here.
    if method and (keywords or len(args) not in method.counts):
        bound = method.signature.bind(*args, **keywords)
        args, keywords = (), {}
        if bound.kwargs:
            for name, value in bound.arguments.items():
                kind = method.signature.parameters[name].kind
                if kind in (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.VAR_POSITIONAL):
                    raise TypeError(f"{method.function.__name__}() gets '{name}' only by position, "
                                    "and others only by keyword: expected one or the other")
                keywords.update(value if kind is inspect.Parameter.VAR_KEYWORD else {name: value})
        else:
            args = bound.args
    if keywords:
        if args:
            raise TypeError("expected either positional or keyword arguments for a kind without "
                            "a class")
        return dump(keywords)
    if len(args) != 1:
        return dump(args) if args else b""
    if method and (method.takes == "bytes") != isinstance(args[0], BUFFERS):
        raise TypeError(f"{method.function.__name__}() gets {type(args[0]).__name__}, expected "
                        "bytes if and only if its only parameter is annotated as bytes")
    if isinstance(args[0], BUFFERS):
        return bytes(args[0])
    return dump(args if isinstance(args[0], CONTAINERS) else args[0])


def load_arguments(method: Method, data: bytes) -> Arguments:
    if method.takes == "bytes":
        return (data,), {}
    value = load(data, "the message") if data else []
    if isinstance(value, dict):
        return (), value
    return tuple(value) if isinstance(value, list) else (value,), {}


def dump_error(error: BaseException) -> bytes:
    return f"{type(error).__name__}: {error}".replace("\0", " ").encode(errors="replace")


@functools.cache
def remote_class(original: Any) -> type[Exception]:
    return type(original.__name__, (ActorError, original), {"__module__": original.__module__})


def load_error(code: int, text: bytes, module: str) -> Exception:
    """No code of the exception's class runs, and nothing is imported."""
    sentence = text.decode(errors="replace")
    if code == errno.EOWNERDEAD:
        return DeadLetterError(code, sentence)
    if code != errno.EREMOTEIO:
        return translate(OSError(code, sentence))
    name, colon, rest = sentence.partition(": ")
    names = vars(sys.modules.get(module, builtins))
    original = names.get(name, vars(builtins).get(name)) if colon else None
    if (isinstance(original, type) and issubclass(original, Exception)
            and not issubclass(original, ActorError | StopIteration | StopAsyncIteration)):
        base = OSError if issubclass(original, OSError) else Exception
        try:
            error = base.__new__(remote_class(cast(Any, original)))
        except TypeError:  # a class with a layout of its own
            return ActorError(sentence)
        error.args = (rest,)
        if isinstance(error, OSError) and (found := re.match(r"\[Errno (\d{1,9})\] (.*)", rest)):
            error.errno, error.strerror = int(found[1]), found[2]
        return error
    return ActorError(sentence)
