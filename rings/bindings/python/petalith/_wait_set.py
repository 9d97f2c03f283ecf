# SPDX-License-Identifier: Apache-2.0
"""One thread waits for many channels."""

from __future__ import annotations

import errno
import math
import time
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from . import _core
from ._channel import Channel
from ._roles import _until_closed

# Signal handlers run between two sleeps.
_SLICE_S = 0.1


class Ready(NamedTuple):
    """A channel on which a call with timeout=0 is likely to succeed."""

    channel: Any
    readable: bool
    writable: bool
    has_event: bool


class WaitSet:
    """Waits for any of its channels, and reports the ready ones in turn.

    A channel is in at most one set, until it is removed or closed. asyncio needs no wait set.

    Call receive(timeout=0) on a ready reader, and catch TimeoutError, which means that the call
    only confirmed the last message. For a Caller, call done() on each request in flight.
    """

    def __init__(self, channels: Iterable[Channel] = (), *, spin: bool = False) -> None:
        self._set = _core.Set(_core.SPIN if spin else 0)
        self._channels: dict[_core.Handle, Channel] = {}
        for channel in channels:
            self.add(channel)

    def add(self, channel: Channel, *, messages: bool = True, events: bool = False) -> None:
        """Watch a channel.

        messages: a reader has a message, or a writer has space after a send has timed out
        events: a program on the other side has come or gone
        """
        channel._handle.check()
        writes = channel._role in (_core.SEND, _core.PUBLISH)
        interest = _core.WRITABLE if writes else _core.READABLE
        self._channels = {handle: each for handle, each in self._channels.items()
                          if not handle.closed} | {channel._handle: channel}
        self._set.add(channel._handle, interest * messages | _core.EVENTS * events)

    def remove(self, channel: Channel) -> None:
        """Stop watching a channel, and leave it open."""
        self._set.remove(channel._handle)
        self._channels.pop(channel._handle, None)

    def wait(self, timeout: float | None = None) -> Ready:
        """Wait until a channel is ready. ClosedError: no open channel is left."""
        left = math.inf if timeout is None else timeout
        end = time.monotonic() + left
        while True:
            handle, bits = self._set.wait(min(left, _SLICE_S)) or (None, 0)
            if handle and (channel := self._channels.get(handle)):
                return Ready(channel, bool(bits & _core.READABLE), bool(bits & _core.WRITABLE),
                             bool(bits & _core.EVENTS))
            if (left := end - time.monotonic()) <= 0:
                raise TimeoutError(errno.ETIMEDOUT, "no channel of the wait set is ready")

    def __iter__(self) -> Iterator[Ready]:
        """Repeat wait() until the program has closed or removed all channels."""
        return _until_closed(self.wait, None)
