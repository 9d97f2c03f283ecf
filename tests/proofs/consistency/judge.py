#!/usr/bin/env python3
"""Whether the notes of a run agree with what Petalith promises.

  judge.py DIR [--plant FAULT]

DIR has the notes that a run has kept. With a planted fault the judge has to object.
"""

import bisect
import collections
import dataclasses
import itertools
import json
import pathlib
import sys
from collections.abc import Iterable, Iterator
from typing import Any

import plant
from notes import LEVELS, UNKNOWN, Ack, Notes, Place, Put, Take

# Which queues hand out what is put into a queue.
REACHES = {"direct": ("direct", "copy"), "in": ("in", "out"), "ids": ("ids",),
           "calls": ("answers",), "work": ("done",)}
# What takers and entities put, each in its own time; answers have no keys.
UNORDERED = ("out", "answers", "done")
KEYLESS = ("answers",)
# Ids of messages further apart may be forgotten: the ring has room for so many. A full
# journal lets go of more, which the primary counts.
KNOWN_LSNS = 1000
# Without kills no memory is lost, so that no node may say so.
KEEP_MEMORY = ("net", "stop", "disk", "clock", "keep")


def seconds(ns: int) -> str:
    return f"{ns / 1e9:.3f}"


def pairs(row: list[tuple[int, Place]]) -> Iterable[
        tuple[tuple[int, Place], tuple[int, Place]]]:
    return zip(row, row[1:])


class Verdict:
    """Of one ring."""

    def __init__(self, notes: Notes) -> None:
        self.notes, self.meta = notes, notes.meta
        self.broken: list[tuple[str, str]] = []  # a rule, and what breaks it
        self.told: collections.Counter[str] = collections.Counter()
        self.takes: dict[tuple[str, int], list[Take]] = \
            collections.defaultdict(list)
        for take in notes.takes:
            self.takes[take.queue, take.uid].append(take)
        self.survives = self.meta["survives"]
        # Acknowledgements below the level that survives may be lost.
        self.binds = LEVELS.index(self.meta["takers"]) >= \
            LEVELS.index(self.survives)
        # From where on the nodes say that messages may be lost.
        self.loss = max(((ring["loss"]["epoch"], ring["loss"]["lsn"])
                         for ring in self.views() if ring.get("loss")),
                        default=None)
        self.drop_undone()

    def drop_undone(self) -> None:
        """Forgets the takes of messages that a power cut has undone.

        A taker gets a message at mem2, so a power cut may still remove the message. Its
        producer is then told that the ring lacks the message, and may put it again.
        """
        if not self.loss or not self.binds or \
                LEVELS.index(self.survives) < LEVELS.index("disk2"):
            return
        done = {(ack.queue, ack.uid, ack.place) for ack in self.notes.acks
                if ack.error == 0}
        for (queue, uid), takes in list(self.takes.items()):
            put = self.notes.puts.get(uid)
            epochs = {take.place: take.epoch for take in
                      sorted(takes, key=lambda take: take.epoch)}
            # A message that is still in the ring, and not done, is handed out again.
            undone = {place for place, epoch in epochs.items()
                      if epoch < self.loss[0] and
                      (queue, uid, place) not in done and
                      (epoch < max(epochs.values()) or
                       (put and put.end == "R"))}
            self.told["undone by a power cut"] += len(undone)
            takes[:] = [take for take in takes if take.place not in undone]
            if not takes:
                del self.takes[queue, uid]

    def views(self) -> Iterator[dict[str, Any]]:
        """What each node says of the ring in the end."""
        for rings in self.meta.get("rings", {}).values():
            yield from (ring for ring in rings
                        if ring["name"] == self.notes.ring)

    def say(self, rule: str, text: str) -> None:
        self.broken.append((rule, text))

    def judge(self) -> None:
        for text in self.notes.errors:
            self.say("client", text)
        for put in self.notes.puts.values():
            self.judge_put(put)
        for (queue, uid), takes in self.takes.items():
            self.judge_takes(queue, uid, takes)
        done = self.judge_acks()
        self.judge_refused_acks()
        self.judge_order()
        self.judge_keys(done)
        self.judge_epochs()
        self.judge_values()
        self.judge_nodes()

    # What was acknowledged comes out, and what was refused does not.

    def judge_put(self, put: Put) -> None:
        self.told[put.end or "unheard"] += 1
        is_drained = "drained_s" in self.meta
        for queue in REACHES[put.queue]:
            takes = self.takes.get((queue, put.uid))
            if put.end == "R" and takes:
                self.say("refused", f"{queue}: {put.uid:#x} came out, though "
                         f"its producer was told {put.how}")
            if put.end == "A" and not takes and is_drained:
                self.judge_loss(queue, put)
        takes = self.takes.get((put.queue, put.uid))
        if put.end == "A" and put.lsn and takes and \
                all(take.place[0] != put.lsn for take in takes):
            self.say("lsn", f"{put.uid:#x} was said to be lsn {put.lsn}, and "
                     f"came as {takes[0].place}")

    def judge_loss(self, queue: str, put: Put) -> None:
        what = f"{queue}: {put.uid:#x}, lsn {put.lsn}, acknowledged at " \
               f"{put.level} and {seconds(put.end_ns)}"
        if put.survives(self.survives):
            self.say("lost", what)
            return
        self.told["lost below the level"] += 1
        if not self.loss or (put.lsn and put.lsn < self.loss[1]):
            self.say("untold", f"{what}; the nodes say {self.loss}")

    def judge_takes(self, queue: str, uid: int, takes: list[Take]) -> None:
        self.told["redelivered"] += len(takes) - 1
        if uid not in self.notes.puts:
            self.say("nowhere", f"{queue}: nobody has put {uid:#x}")
        places = sorted({take.place for take in takes})
        if queue == "ids" and len(places) > 1 and (
                places[-1][0] - places[0][0] > KNOWN_LSNS or
                self.meta.get("forgets_ids")):
            self.told["ids forgotten early"] += 1
        elif len(places) > 1:
            self.say("twice", f"{queue}: {uid:#x} came as {places}")

    # A message whose acknowledgement has succeeded is handed out no more.

    def judge_acks(self) -> set[tuple[str, int, Place]]:
        """Returns what is done."""
        done: set[tuple[str, int, Place]] = set()
        for ack in self.notes.acks:
            self.told[f"acknowledged {ack.how}: {ack.error}"] += 1
            if ack.error != 0:
                continue
            message = ack.queue, ack.uid, ack.place
            if message in done and self.binds:
                self.say("done twice", f"{message}, the second time by "
                         f"{ack.pid} at {seconds(ack.at_ns)}")
            done.add(message)
            if self.binds:
                self.judge_again(ack)
        return done

    def judge_refused_acks(self) -> None:
        """A message stays in its queue if all its acknowledgements were refused."""
        if "drained_s" not in self.meta:
            return
        may_be_done = {(ack.queue, ack.uid) for ack in self.notes.acks
                       if ack.error in (None, 0, UNKNOWN)}
        for ack in self.notes.acks:
            put = self.notes.puts.get(ack.uid)
            if (ack.queue, ack.uid) not in may_be_done and put and put.survives(self.survives):
                self.say("refused ack", f"{ack.queue}: {ack.uid:#x} is gone, though its "
                         f"acknowledgement ({ack.how}) ended with {ack.error}")

    def judge_again(self, ack: Ack) -> None:
        takes = self.takes[ack.queue, ack.uid]
        taken_ns = max((take.at_ns for take in takes if take.pid == ack.pid and
                        take.at_ns <= ack.at_ns), default=0)
        later = [take for take in takes if take.begin_ns > taken_ns and
                 take.place == ack.place]
        if later:
            self.say("again", f"{ack.queue}: {ack.uid:#x} was acknowledged "
                     f"({ack.how}) from {seconds(ack.at_ns)} to "
                     f"{seconds(ack.end_ns)}, and handed out at " +
                     ", ".join(f"{seconds(take.at_ns)} in epoch {take.epoch}"
                               for take in later))

    # Messages of one producer are in order, and those of one key go one at a time.

    def firsts(self) -> Iterator[Take]:
        """The first take of each message, unless a permitted loss has freed its place.

        A message below the level that survives may be taken, and then be lost. The next epoch
        gives its lsn to a message that is put later, so their places say nothing about order.
        """
        puts = self.notes.puts
        firsts = sorted((takes[0] for (_queue, uid), takes in self.takes.items() if uid in puts),
                        key=lambda take: puts[take.uid].at_ns)
        put_ns = [puts[take.uid].at_ns for take in firsts]
        # For each take: the one with the lowest place, of this one and all later ones.
        lowest = list(itertools.accumulate(
            reversed(firsts), lambda *both: min(both, key=lambda take: take.place)))[::-1]
        for take in firsts:
            later = bisect.bisect(put_ns, take.at_ns)
            if not (self.loss and not puts[take.uid].survives(self.survives) and
                    later < len(firsts) and lowest[later].epoch > take.epoch and
                    lowest[later].place <= take.place):
                yield take

    def judge_order(self) -> None:
        rows: dict[tuple[str, str, int], list[tuple[int, Place]]] = \
            collections.defaultdict(list)
        for take in self.firsts():
            producer, key = take.uid >> 32, self.notes.puts[take.uid].key
            if take.queue not in UNORDERED:
                rows[take.queue, "producer", producer].append(
                    (take.uid, take.place))
            if key:
                rows[take.queue, "key", key].append((take.uid, take.place))
        for name, row in rows.items():
            for (first, place), (second, next_place) in pairs(sorted(row)):
                if place >= next_place:
                    self.say("order", f"{name}: {first:#x} is at {place}, and "
                             f"{second:#x} at {next_place}")

    def judge_keys(self, done: set[tuple[str, int, Place]]) -> None:
        begun: dict[tuple[str, int, Place], int] = {}
        for ack in self.notes.acks:
            if ack.error in (None, 0, UNKNOWN):
                message = ack.queue, ack.uid, ack.place
                begun[message] = min(begun.get(message, ack.at_ns), ack.at_ns)
        rows: dict[tuple[str, int], list[tuple[int, Place]]] = \
            collections.defaultdict(list)
        for take in self.firsts():
            key = self.notes.puts[take.uid].key
            if key and take.queue not in KEYLESS:
                rows[take.queue, key].append((take.uid, take.place))
        for (queue, key), row in rows.items():
            row.sort(key=lambda each: each[1])
            for (first, place), (second, _) in pairs(row):
                message = queue, first, place
                # It may have been lost after it was taken.
                if self.loss and message not in done and \
                        not self.notes.puts[first].survives(self.survives):
                    continue
                taken_ns = min(take.at_ns for take in self.takes[queue, second])
                if message not in begun or taken_ns < begun[message]:
                    self.say("key", f"{queue}: {second:#x} of key {key} was "
                             f"taken at {seconds(taken_ns)}, before "
                             f"{first:#x} was done")

    # An entity gives each message the next number: once, and in real time.

    def judge_values(self) -> None:
        uids: dict[int, int] = {}
        heard: dict[int, int] = {}  # when somebody knew the number first
        for each in self.notes.values:
            if uids.setdefault(each.value, each.uid) != each.uid:
                self.say("count", f"{each.uid:#x} and "
                         f"{uids[each.value]:#x} have number {each.value}")
            heard[each.value] = min(heard.get(each.value, each.at_ns),
                                    each.at_ns)
        if uids and "drained_s" in self.meta and len(uids) != max(uids):
            self.say("count", f"there are {len(uids)} numbers up to "
                     f"{max(uids)}")
        times: list[int] = []
        highest: list[int] = []  # number known at each of the times
        for value, at_ns in sorted(heard.items(), key=lambda each: each[1]):
            times.append(at_ns)
            highest.append(max(value, highest[-1] if highest else 0))
        for value, uid in uids.items():
            put = self.notes.puts.get(uid)
            before = bisect.bisect_left(times, put.at_ns) if put else 0
            if before and highest[before - 1] > value:
                self.say("count", f"{uid:#x} has number {value}, though "
                         f"{highest[before - 1]} was known before it was put")

    # What the nodes do and say.

    def judge_epochs(self) -> None:
        """A primary that another one has followed hands out nothing more."""
        first_ns: dict[int, int] = {}
        for take in self.notes.takes:
            first_ns[take.epoch] = min(first_ns.get(take.epoch, take.at_ns),
                                       take.at_ns)
        for take in self.notes.takes:
            for epoch, begin_ns in first_ns.items():
                if epoch > take.epoch and begin_ns < take.begin_ns:
                    self.say("old epoch", f"{take.queue}: {take.uid:#x} was "
                             f"handed out at {seconds(take.at_ns)} in epoch "
                             f"{take.epoch}, after the first one of {epoch}")

    def judge_nodes(self) -> None:
        if self.loss and LEVELS.index(self.survives) <= LEVELS.index("mem3"):
            self.told["loss told"] += 1
            if self.meta["profile"] in KEEP_MEMORY:
                self.say("loss told", f"from {self.loss} on, though no memory "
                         "was lost")
        views = [(ring["epoch"], ring["primary"], ring["state"])
                 for ring in self.views()]
        if len(set(views)) != 1 or len(views) != len(self.meta["rings"]):
            self.say("nodes", f"they do not agree on {self.notes.ring}: "
                     f"{views}")


@dataclasses.dataclass
class Sentence:
    """Of a run."""
    messages: int
    broken: list[tuple[str, str]]
    told: collections.Counter[str]

    def rules(self) -> dict[str, int]:
        return dict(collections.Counter(rule for rule, _ in self.broken))


def judge(place: pathlib.Path, fault: str = "") -> Sentence:
    """fault: one of plant.FAULTS, which is in the notes then. Only its ring is judged."""
    meta = json.loads((place / "meta.json").read_text())
    sentence = Sentence(0, [("end", text) for text in meta["trouble"]],
                        collections.Counter())
    names = [plant.FAULTS[fault].ring] if fault else meta["names"]
    for name in names:
        notes = Notes(place, name)
        if fault:
            plant.FAULTS[fault].spoil(notes)
        verdict = Verdict(notes)
        verdict.judge()
        sentence.messages += len(notes.puts)
        sentence.broken += verdict.broken
        sentence.told.update(verdict.told)
    return sentence


def main() -> int:
    if len(sys.argv) not in (2, 4):
        print(__doc__.strip(), file=sys.stderr)
        return 2
    fault = sys.argv[3] if len(sys.argv) == 4 else ""
    if fault and fault not in plant.FAULTS:
        print(f"judge.py: no fault '{fault}', expected one of "
              f"{', '.join(plant.FAULTS)}", file=sys.stderr)
        return 2
    verdict = judge(pathlib.Path(sys.argv[1]), fault)
    print(f"{verdict.messages} messages; " +
          ", ".join(f"{what} {count}"
                    for what, count in sorted(verdict.told.items())))
    for rule, text in verdict.broken[:30]:
        print(f"{rule}: {text}")
    print(f"broken: {verdict.rules()}" if verdict.broken else "all is well")
    return 1 if verdict.broken else 0


if __name__ == "__main__":
    sys.exit(main())
