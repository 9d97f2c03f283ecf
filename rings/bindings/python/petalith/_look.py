# SPDX-License-Identifier: Apache-2.0
"""The counters and the programs of a channel, as rings/channel_look.h has them."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from typing import Any

from . import _core

ROLES = {_core.SEND: "send", _core.RECEIVE: "receive", _core.SUBSCRIBE: "subscribe",
         _core.PUBLISH: "publish", _core.CALL: "call", _core.SERVE: "serve"}
FLAGS = {"spin": _core.SPIN, "replay": _core.REPLAY, "shared": _core.SHARED,
         "lossless": _core.LOSSLESS, "huge_pages": _core.HUGE_PAGES, "slow_tier": _core.SLOW_TIER,
         "fixed": _core.FIXED, "newest": _core.NEWEST, "times": _core.TIMES, "lossy": _core.LOSSY,
         "no_wake": _core.NO_WAKE, "references": _core.REFERENCES, "latest": _core.LATEST}
PAGES = ("plain", "transparent", "reserved", "device")


@dataclass(frozen=True)
class Memory:
    """The memory that a channel has got.

    pages: "plain", "transparent" or "reserved" huge pages, or "device"
    nodes: the NUMA nodes to which the memory is bound; empty: the kernel chooses
    ring_bytes, arena_bytes: the options that count now
    path: the channel's file
    """

    pages: str
    page_bytes: int
    nodes: tuple[int, ...]
    ring_bytes: int
    arena_bytes: int
    path: str
    device: str | None


@dataclass(frozen=True)
class Peer:
    """A program in a seat of a channel. Times are in seconds.

    role: "send", "receive", "publish", "subscribe", "call" or "serve"
    flags: its options that are True, such as "lossless"
    pid, uid: as this process sees them, unless the program is foreign
    alive: False if the program was killed, and nobody has freed its seat yet
    foreign: whether the program is in a container into which this process cannot see
    joined: how long ago it opened the channel
    messages: messages that it has sent or taken
    behind: its messages that are not finished
    waits: how long this writer has found the channel full
    """

    role: str
    flags: frozenset[str]
    seat: int
    pid: int
    uid: int
    alive: bool
    foreign: bool
    program: str
    host: str
    joined: float
    messages: int
    lost: int
    behind: int
    waits: float


@dataclass(frozen=True)
class Snapshot:
    """A channel at one moment. Times are in seconds.

    role: the role of its writers: "send", "publish" or "call"
    id: a random number, which changes when a new channel gets the same name
    taken: when the snapshot was taken, by a monotonic clock
    writers, readers: living programs
    again: messages that came again after the death of a reader
    expired: requests that no server got, because they were cancelled or too old
    depth: messages that wait
    oldest: age of the oldest of these; 0: there is none, or its age is not known
    unfinished: age of the oldest message that a receiver or a server has taken and not finished
    samples: messages for which the quantiles stand
    held: how long a writer has been waiting for space or for an answer
    holder: the reader for which that writer waits
    """

    role: str
    id: int
    taken: float
    writers: int
    readers: int
    sent: int
    sent_bytes: int
    received: int
    lost: int
    again: int
    expired: int
    depth: int
    oldest: float
    unfinished: float
    samples: int
    used_bytes: int
    held: float
    holder: Peer | None
    memory: Memory
    peers: tuple[Peer, ...]
    _raw: object = field(repr=False, compare=False)

    def quantile(self, share: float, since: Snapshot | None = None) -> float | None:
        """Return a quantile, such as 0.99, of the seconds from a send until a reader takes it.

        With `since`, only the messages after that snapshot count. None: there is no sample.
        """
        if not 0 <= share <= 1:
            raise ValueError(f"the quantile is {share}, expected 0 to 1")
        return _core.quantile(self._raw, since._raw if since else None, share) / 1e9 or None


def memory_from(raw: dict[str, Any]) -> Memory:
    return Memory(PAGES[raw["pages"]], raw["page_bytes"],
                  tuple(node for node in range(64) if raw["nodes"] >> node & 1),
                  raw["bytes"], raw["arena_bytes"], raw["path"], raw["device"] or None)


def _peer_from(raw: dict[str, Any]) -> Peer:
    raw.update(role=ROLES.get(raw["role"], "unknown"),
               flags=frozenset(name for name, bit in FLAGS.items() if raw["flags"] & bit))
    return Peer(**raw)


def snapshot_from(raw: dict[str, Any]) -> Snapshot:
    raw.update(role=ROLES[raw["role"]], holder=raw["holder"] and _peer_from(raw["holder"]),
               memory=memory_from(raw["memory"]), peers=tuple(map(_peer_from, raw["peers"])))
    return Snapshot(**raw)


def look(name: str, *, folder: str | os.PathLike[str] | None = None) -> Snapshot:
    """Take a snapshot of a channel, without taking part in it."""
    return snapshot_from(_core.look(name, folder))


def channels(folder: str | os.PathLike[str] | None = None) -> list[str]:
    """Return the sorted names in a folder of channels. look() tells whether one is a channel."""
    return sorted(_core.names(folder))
