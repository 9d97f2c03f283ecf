# SPDX-License-Identifier: Apache-2.0
"""The part of histories that Client and AsyncClient share. It never waits."""

from __future__ import annotations

import json
import time
from collections import deque
from collections.abc import Iterator
from itertools import repeat
from typing import TYPE_CHECKING, Any, NamedTuple, Union

from ._queuing import BaseClient, SealError, ns, result_of
from ._queues import READ, TAKE_MAX, Call, creation, position_of

if TYPE_CHECKING:
    from datetime import datetime

Start = Union[None, str, float, "datetime"]
AGAIN_S = 0.1


class Record(NamedTuple):
    """A message of a history. Its time is in seconds since 1970, as from time.time()."""

    data: bytes
    name: str
    time: float
    key: int
    originator: str


def place_of(start: Start) -> tuple[int, int]:
    """The number of the first message and its stamp, or else 0 and the first time in ns."""
    if start is None or isinstance(start, str):
        return (0, 0) if start in (None, "start") else position_of(start or "")
    return 0, min(ns(start if isinstance(start, int | float) else start.timestamp()), 2**63 - 1)


def keep_requests(creating: bytes, unless_kept: bool) -> Iterator[dict[str, Any]]:
    request = json.loads(creating)
    for queue in request["queues"]:
        if "keep_ms" in queue and (queue["keep_ms"] or queue["keep_bytes"] or not unless_kept):
            yield {"op": "queue-keep", "name": request["name"], "queue": queue["name"],
                   "keep_ms": queue["keep_ms"], "keep_bytes": queue["keep_bytes"],
                   "unless_kept": unless_kept}


def keep_request(ring: str, queue: str, keep: str) -> dict[str, Any]:
    limit = keep.removesuffix(",discard")
    creating = creation(ring, (f"{queue}:keep={limit}",), 0, 2, 1, 0, None, False, 1)
    return next(keep_requests(creating, False)) | {"discard": limit != keep}


def group_request(ring: str, queue: str, group: str, start: Start) -> dict[str, Any]:
    first, time_ns = place_of(start)
    return {"op": "queue-follow", "name": ring, "queue": queue, "group": group,
            "after": max(first - 1, 0), "stamp" if first else "from_ns": time_ns}


class BaseReader:
    def __init__(self, start: Start, follow: bool) -> None:
        self._first, self._time_ns = place_of(start)
        self._follows = follow
        self._records: deque[Record] = deque()
        self._wait = self._end = 0.0

    def _start(self, client: BaseClient, queue: int) -> Call:
        # A read waits for new messages, too. So it repeats short calls until the client's timeout.
        if not self._wait:
            self._end = time.monotonic() + client._timeout_ns / 1e9
        return client._start(READ, timeout_ns=ns(None if self._follows else self._wait),
                             queue=queue, most=TAKE_MAX, for_ns=self._time_ns, first=self._first)

    def _accept(self, call: Call) -> bool:
        """Takes the result of a call that has ended. Returns False at the end of the history."""
        self._wait = 0
        try:
            found = result_of(call)
        except TimeoutError:
            if time.monotonic() >= self._end:
                raise
            self._wait = AGAIN_S
            return True
        except SealError:
            self._first, self._time_ns = call.first()
            raise
        self._first, self._time_ns = call.first()
        # Record() itself would run Python code for each message.
        self._records.extend(map(tuple.__new__, repeat(Record), found))
        return bool(found) or self._follows
