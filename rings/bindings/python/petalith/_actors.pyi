# SPDX-License-Identifier: Apache-2.0
from __future__ import annotations

from collections.abc import Callable
from typing import Any, final

SEND: int
ASK: int
READ: int
LIST: int
ACTION_SEND: int
ACTION_ASK: int
ACTION_PUT: int
ACTION_TIMER: int
ACTION_DELETE: int

@final
class Handle:
    def __new__(cls, address: bytes, key_id: str | None, key_secret: str | None,
                ca_file: str | None, level: str | None, size: int, /) -> Handle: ...
    # The handler gets (token, actor, state, version, is_new, method, data, sender, tries, is_ask,
    # errno, tag). It returns the results as for finish(), or Ellipsis: finish() will have them.
    def add(self, kind: str, version: int, lease_ns: int, tries: int, in_flight: int,
            handler: Callable[..., Any], /) -> None: ...
    # The results are (state or None, answer, actions); the text of a failure; or None: try again.
    # A text in a bytearray first offers the message to newer workers.
    # An action is (ACTION_*, to, method, data, then, tag or delay_ns). The token ends here.
    def finish(self, token: int, results: object, /) -> None: ...
    def extend(self, token: int, for_ns: int, /) -> None: ...
    # Returns a token, which is valid until `ended` has (token, errno, answer or sentence).
    # `actors` gets (name, state, version).
    def start(self, verb: int, to: str, method: str | None, data: bytes, id: str | None,
              timeout_ns: int, ended: list[tuple[int, int, bytes]],
              actors: list[tuple[str, bytes, int]], /) -> int: ...
    def cancel(self, token: int, /) -> None: ...
    # True: after stop(), all turns are stored.
    def step(self) -> bool: ...
    def stop(self) -> None: ...
    def fileno(self) -> int: ...
    def close(self) -> None: ...
