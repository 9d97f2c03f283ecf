# SPDX-License-Identifier: Apache-2.0
"""The steps of changes to a ring, which Client and AsyncClient share. They never wait."""

from __future__ import annotations

import errno
import json
import time
from collections.abc import Generator
from typing import Any

from ._history import keep_requests
from ._queues import ASK, LOOK, Call
from ._queuing import FOREVER, BaseClient, BusyError, result_of

SPREAD_NS = 10 * 10**9  # a node may need a moment to learn of a new ring
PAUSE_S = 0.02

# The caller waits for the end of each call, and pauses for None.
Steps = Generator[Call | None, None, None]


class Change:
    """All steps together end by the client's timeout."""

    def __init__(self, client: BaseClient) -> None:
        self._client = client
        self._end_ns = time.monotonic_ns() + client._timeout_ns

    def create(self, new: bytes, existing: bytes) -> Steps:
        # If another program was faster, the second request compares its ring.
        for _ in range(2):
            try:
                yield from self._create_or_compare(new, existing)
                break
            except FileExistsError:
                yield from self._insist(FileNotFoundError, LOOK)
        yield from self._insist(FileNotFoundError, LOOK)
        for request in keep_requests(new, True):
            yield from self.ask(request)

    def ask(self, request: dict[str, Any]) -> Steps:
        return self._insist(BusyError, ASK, json.dumps(request).encode())

    def _create_or_compare(self, new: bytes, existing: bytes) -> Steps:
        try:
            return (yield from self._run(ASK, new))
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
        yield from self._run(ASK, existing)

    def _insist(self, passing: type[OSError], verb: int, request: bytes = b"") -> Steps:
        end_ns = min(self._end_ns, time.monotonic_ns() + SPREAD_NS)
        while True:
            try:
                return (yield from self._run(verb, request))
            except passing:
                if time.monotonic_ns() + PAUSE_S * 1e9 >= end_ns:
                    raise
            yield None

    def _run(self, verb: int, request: bytes) -> Steps:
        client = self._client
        left_ns = max(self._end_ns - time.monotonic_ns(), 0)
        call = client._start(verb, request=request,
                             timeout_ns=FOREVER if client._timeout_ns == FOREVER else left_ns)
        try:
            yield call
        except GeneratorExit:
            call.cancel()
            raise
        result_of(call)
