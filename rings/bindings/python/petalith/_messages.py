# SPDX-License-Identifier: Apache-2.0
"""The bytes of durable actors' arguments and answers, which all languages share."""

from __future__ import annotations

import contextlib
import functools
import inspect
import itertools
import json
import re
import sys
import typing
from collections.abc import Callable
from typing import Any

from ._values import (Form, Tokens, Unfit, any_form, classes_in, convert, decode_or_keep,
                      encode_json, evaluate, flatten, is_plain, is_same, typed_form)

BUFFERS = bytes, bytearray, memoryview
Arguments = tuple[tuple[Any, ...], dict[str, Any]]
Decode = Callable[[Any], Any]
Convert = Callable[[Any, Tokens], Any]

# Follows a result that its annotation would change, such as a str for the type date.
AS_IS = b"\t"

decode_json = json.JSONDecoder().raw_decode


class NoJson(ValueError):
    """A message is no JSON at all, so it is rejected."""


def pack(value: Any, decode: Decode | None, what: str) -> tuple[Any, bytes]:
    """Returns the JSON from which the receiver gets the value, and AS_IS or nothing."""
    if is_plain(value):
        return value, AS_IS if decode and not is_plain(decode(value)) else b""
    flat = flatten(value)
    if decode and is_same(value, decode(flat), True):
        return flat, b""
    if not is_same(value, flat, True):
        raise TypeError(f"{what} would arrive changed as {encode_json(flat)[:80]}, expected JSON's "
                        "own types, or annotations that tell the types of all parts")
    return flat, AS_IS if decode else b""


def dump(value: Any, decode: Decode | None, what: str) -> bytes:
    if type(value) is int and not decode:
        return b"%d" % value
    flat, suffix = pack(value, decode, what)
    return encode_json(flat).encode() + suffix


def load(data: bytes, what: str) -> Any:
    try:
        text = data.decode()
        if text[:1] > " ":  # this takes half as long for a short text
            value, end = decode_json(text)
            if end == len(text) or not text[end:].strip(" \t\r\n"):
                return value
        return json.loads(text)
    except ValueError:
        raise ValueError(f"{what} is {data[:40]!r}, expected JSON") from None


def load_converted(data: bytes, flat: Any, conversion: Convert) -> Any:
    """Converts the JSON that load() has returned. Few messages need the texts of their floats."""
    tokens: dict[int, str] = {}

    def note(text: str) -> float:
        tokens[id(value := float(text))] = text
        return value

    try:
        return conversion(flat, tokens)
    except Unfit:
        if not data:
            raise
    return conversion(json.loads(data, parse_float=note), tokens)


def dump_answer(method: Method, value: Any) -> bytes:
    """The asker has only the annotation to tell bytes from JSON."""
    if method.gives_bytes:
        if not isinstance(value, BUFFERS):
            raise TypeError(f"{method.name}() returns {type(value).__name__}, expected bytes")
        return bytes(value)
    return b"" if value is None else dump(value, method.decode_result, method.result_name)


def load_answer(data: bytes, decode: Decode | None = None) -> Any:
    value = load(data, "the answer") if data else None
    return decode(value) if decode and not data.endswith(AS_IS) else value


def answer_of(data: bytes, method: Method | None) -> Any:
    if not method:
        return load_answer(data)
    return data if method.gives_bytes else load_answer(data, method.decode_result)


def name_of(annotation: Any) -> str:
    """The name of a class, also from a text, which cannot be evaluated yet."""
    text = str(getattr(annotation, "__name__", annotation))
    return "Reply" if re.match(r"[\w.]*\bReply\[", text) else text.rpartition(".")[2]


def decoder(form: Form | None) -> Decode | None:
    return functools.partial(decode_or_keep, form) if form else None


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


class Method:
    """Its annotations are evaluated at the first call, when the classes that they name exist."""

    def __init__(self, function: Callable[..., Any], cls: type) -> None:
        signature = inspect.signature(function)
        parameters = list(signature.parameters.values())[1:]
        self.function, self.cls, self.name = function, cls, function.__name__
        self.signature = signature.replace(parameters=parameters)  # without self
        self.takes = name_of(parameters[0].annotation) if len(parameters) == 1 else ""
        self.gives_bytes = name_of(signature.return_annotation) == "bytes"
        self.is_workflow = hasattr(function, "_is_workflow")
        self.is_async = inspect.iscoroutinefunction(function) and not self.is_workflow
        self.counts = counts_of(function)  # of the arguments that it takes, if all come by position
        # Such a method needs a thread if the program's event loop is running.
        names = getattr(getattr(inspect.unwrap(function), "__code__", None), "co_names", ())
        self.runs_loop = (not inspect.iscoroutinefunction(function)
                          and {"asyncio", "run"} <= {*names})
        self.result_name = f"the result of {self.name}()"

    def _names(self) -> dict[str, Any]:
        return {**getattr(inspect.unwrap(self.function), "__globals__", {}), **classes_in(self.cls)}

    @functools.cached_property
    def own_signature(self) -> inspect.Signature:
        """That of its outermost decorator, with self."""
        return inspect.signature(self.function, follow_wrapped=False)

    @functools.cached_property
    def decode_result(self) -> Decode | None:
        return decoder(typed_form(self.signature.return_annotation, self._names()))

    def _convert(self, what: str, form: Form | None, flat: Any, tokens: Tokens) -> Any:
        try:
            return convert(form, flat, tokens)
        except Unfit as error:
            raise Unfit(f"{self.name}(): {what} does not fit its annotation: {error}") from None

    @functools.cached_property
    def convert_reply(self) -> Convert | None:
        """For a parameter that is annotated as Reply[T]."""
        names, (parameter,) = self._names(), self.signature.parameters.values()
        args = typing.get_args(evaluate(parameter.annotation, names))
        form = any_form(args[0], names) if args else None
        return functools.partial(self._convert, "the reply", form) if form else None

    @functools.cached_property
    def convert_arguments(self) -> Convert | None:
        """For a dict of keywords, a list of arguments, or a single argument."""
        names, by_name, by_position = self._names(), {}, []
        more: tuple[str, Form | None] = "", None
        more_keywords = more
        for each in self.signature.parameters.values():
            parameter = f"'{each.name}'", any_form(each.annotation, names, each.default)
            if each.kind is each.VAR_POSITIONAL:
                more = parameter
            elif each.kind is each.VAR_KEYWORD:
                more_keywords = parameter
            else:
                by_name[each.name] = parameter
                if each.kind is not each.KEYWORD_ONLY:
                    by_position.append(parameter)
        counts = counts_of(inspect.unwrap(self.function))

        def conversion(flat: Any, tokens: Tokens) -> Any:
            if type(flat) is dict:
                return {name: self._convert(*by_name.get(name, more_keywords), item, tokens)
                        for name, item in flat.items()}
            items = flat if type(flat) is list else [flat]
            pairs = zip(itertools.chain(by_position, itertools.repeat(more)), items)
            if len(items) not in counts:  # a decorator may add arguments at any position
                return [decode_or_keep(form, item) for (_, form), item in pairs]
            return [self._convert(what, form, item, tokens) for (what, form), item in pairs]

        has_forms = any(form for _, form in (more, more_keywords, *by_name.values()))
        return conversion if has_forms else None


def bind(method: Method, args: tuple[Any, ...], keywords: dict[str, Any]) -> Arguments:
    """A message has either positions or names. Names survive a new parameter, so they win."""
    bound, named = method.signature.bind(*args, **keywords), {}
    if not keywords or method.takes == "bytes":
        return bound.args or tuple(bound.kwargs.values()), {}
    for name, value in bound.arguments.items():
        kind = method.signature.parameters[name].kind
        if kind in (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.VAR_POSITIONAL):
            if not bound.kwargs:
                return bound.args, {}
            raise TypeError(f"{method.name}() gets '{name}' only by position, and others only by "
                            "keyword: expected one or the other")
        named.update(value if kind is inspect.Parameter.VAR_KEYWORD else {name: value})
    if not bound.kwargs and hasattr(method.function, "__wrapped__"):
        try:
            method.own_signature.bind(None, **named)
        except TypeError:  # its decorator takes no such keywords
            return bound.args, {}
    return (), named


def pack_arguments(method: Method | None, values: list[Any] | dict[str, Any]) -> Any:
    """Returns their JSON. A message that does not fit would wait, so it is refused here."""
    if not method or not method.convert_arguments:
        return pack(values, None, "the arguments")[0]
    flat = values if is_plain(values) else flatten(values)
    try:
        arrived = method.convert_arguments(flat, None)
    except Unfit as error:
        raise TypeError(str(error)) from None
    if flat is values or is_same(values, arrived, True):
        return flat
    return pack(values, None, "the arguments")[0]


def dump_arguments(method: Method | None, args: tuple[Any, ...], keywords: dict[str, Any]) -> bytes:
    # A message that fits no method would wait for a newer worker, so bind() refuses it here.
    if method and (keywords or len(args) not in method.counts):
        args, keywords = bind(method, args, keywords)
    if keywords:
        if args:
            raise TypeError("expected either positional or keyword arguments for a kind without "
                            "a class")
        return encode_json(pack_arguments(method, keywords)).encode()
    if not args:
        return b""
    if len(args) == 1:
        if not method or method.takes == "bytes":
            if isinstance(args[0], BUFFERS):
                return bytes(args[0])
            if method:
                raise TypeError(f"{method.name}() gets {type(args[0]).__name__}, expected bytes")
        if type(args[0]) is int and not (method and method.convert_arguments):
            return b"%d" % args[0]
    flat = pack_arguments(method, list(args))
    is_bare = len(flat) == 1 and not isinstance(flat[0], dict | list)
    return encode_json(flat[0] if is_bare else flat).encode()


def load_arguments(method: Method, data: bytes) -> Arguments:
    if method.takes == "bytes":
        return (data,), {}
    try:
        value = load(data, "the message") if data else []
    except ValueError as error:
        # A single word of the shell comes without quotes.
        if method.convert_arguments and not data.lstrip().startswith((b"[", b"{", b'"')):
            with contextlib.suppress(Unfit, UnicodeDecodeError):
                return tuple(method.convert_arguments([data.decode()], None)), {}
        raise NoJson(error) from None
    if method.convert_arguments:
        value = load_converted(data, value, method.convert_arguments)
    elif type(value) is not dict and type(value) is not list:
        value = [value]
    return ((), value) if type(value) is dict else (tuple(value), {})
