"""Faults to plant into the notes of a run. The judge has to see each of them."""

import dataclasses
import errno
from collections.abc import Callable

from notes import Notes, Put, Take

Spoil = Callable[[Notes], None]


@dataclasses.dataclass(frozen=True)
class Fault:
    ring: str  # whose notes it spoils
    rule: str  # which is broken then
    spoil: Spoil


FAULTS: dict[str, Fault] = {}


def fault(ring: str = "ring", rule: str = "") -> Callable[[Spoil], Spoil]:
    """rule: if it has another name than the fault."""
    def add(spoil: Spoil) -> Spoil:
        name = spoil.__name__.replace("_", " ")
        FAULTS[name] = Fault(ring, rule or name, spoil)
        return spoil
    return add


def usual(notes: Notes) -> tuple[Put, list[Take]]:
    """A message from the middle of the run, not the last of its producer, and its takes."""
    taken = sorted(take.uid for take in notes.takes if take.queue == "direct")
    last = {uid >> 32: uid for uid in taken}
    puts = [put for put in map(notes.puts.__getitem__, taken)
            if put.survives("mem2") and put.queue == "direct" and put.lsn and
            put.uid < last.get(put.uid >> 32, 0)]
    put = puts[len(puts) // 2]
    return put, [take for take in notes.takes
                 if take.uid == put.uid and take.queue == "direct"]


def two_in_a_row(notes: Notes) -> tuple[list[Take], list[Take]]:
    """The takes of the usual message, and those of the next message of its producer."""
    put, takes = usual(notes)
    later = [take for take in notes.takes if take.queue == "direct" and take.uid > put.uid]
    next_uid = min(take.uid for take in later)
    return takes, [take for take in later if take.uid == next_uid]


@fault()
def client(notes: Notes) -> None:
    notes.errors.append("X 0 corrupt")


@fault()
def lost(notes: Notes) -> None:
    put, takes = usual(notes)
    put.level = "disk3"
    notes.takes = [take for take in notes.takes if take not in takes]
    notes.acks = [ack for ack in notes.acks
                  if (ack.uid, ack.queue) != (put.uid, "direct")]


@fault()
def refused(notes: Notes) -> None:
    usual(notes)[0].end = "R"


@fault()
def refused_ack(notes: Notes) -> None:
    put = usual(notes)[0]
    put.level = "disk3"
    for ack in notes.acks:
        if ack.uid == put.uid:
            ack.error = -errno.ESTALE


@fault()
def nowhere(notes: Notes) -> None:
    del notes.puts[usual(notes)[0].uid]


@fault()
def lsn(notes: Notes) -> None:
    usual(notes)[0].lsn += 1000000


@fault()
def twice(notes: Notes) -> None:
    take = usual(notes)[1][0]
    notes.takes.append(dataclasses.replace(
        take, place=(take.place[0] + 1000000, 0)))


@fault()
def done_twice(notes: Notes) -> None:
    notes.acks.append(next(ack for ack in notes.acks if ack.error == 0))


@fault()
def again(notes: Notes) -> None:
    """A message is handed out a second after it was acknowledged."""
    ack = next(ack for ack in notes.acks if ack.error == 0)
    take = next(take for take in notes.takes if take.uid == ack.uid and
                take.queue == ack.queue and take.place == ack.place)
    late_ns = ack.end_ns + 10**9
    notes.takes.append(dataclasses.replace(
        take, begin_ns=late_ns, at_ns=late_ns + 1, pid=1))


@fault()
def order(notes: Notes) -> None:
    """A message and the next one of its producer change their places."""
    firsts, seconds = two_in_a_row(notes)
    for takes, place in ((firsts, seconds[0].place), (seconds, firsts[0].place)):
        for take in takes:
            take.place = place


@fault()
def key(notes: Notes) -> None:
    """A message is taken while another one of its key is in hand."""
    firsts, seconds = two_in_a_row(notes)
    unused = max(put.key for put in notes.puts.values()) + 1
    notes.puts[firsts[0].uid].key = notes.puts[seconds[0].uid].key = unused
    seconds[0].at_ns = min(take.at_ns for take in firsts) + 1


@fault()
def old_epoch(notes: Notes) -> None:
    last = max(notes.takes, key=lambda take: take.begin_ns)
    notes.takes.append(dataclasses.replace(last, epoch=0))


@fault()
def nodes(notes: Notes) -> None:
    """One of them knows another epoch."""
    rings = next(iter(notes.meta["rings"].values()))
    next(ring for ring in rings if ring["name"] == notes.ring)["epoch"] += 1


@fault("counter")
def count(notes: Notes) -> None:
    """Two messages, an early one and a late one, change their numbers."""
    first = min(notes.values, key=lambda each: each.value)
    last = max(notes.values, key=lambda each: each.value)
    first.value, last.value = last.value, first.value


@fault("pipe", "twice")
def worked_twice(notes: Notes) -> None:
    """A message comes out of the pipeline under a second name."""
    notes.takes.append(dataclasses.replace(notes.takes[0], place=(0, 1000000)))


@fault("pipe", "lost")
def worked_never(notes: Notes) -> None:
    put = next(put for put in notes.puts.values() if put.end == "A")
    put.level = "disk3"
    notes.takes = [take for take in notes.takes if take.uid != put.uid]
    notes.acks = [ack for ack in notes.acks if ack.uid != put.uid]
