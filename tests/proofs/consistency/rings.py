"""The rings of a run: their queues, and the clients that use them."""

import dataclasses
import random
from typing import Any

from profiles import Profile

# These end by themselves when they are asked to put nothing more.
PRODUCERS = ("put", "send", "ids", "push", "pipe-put")
# A ring that `petal run` makes, and uses.
PIPE = "pipe"


@dataclasses.dataclass(frozen=True)
class Client:
    """A process: mode, queue, level and into are what client.h says.

    Modes of the pipeline are run, pipe-put and pipe-take.
    """
    host: int
    mode: str
    queue: str
    level: str
    into: str = ""
    by_url: bool = False  # it knows only the fronts, and no node of its host


@dataclasses.dataclass(frozen=True)
class Ring:
    name: str
    queues: tuple[dict[str, Any], ...]
    clients: list[Client]
    # Whose messages stay, as the log of an entity does.
    kept: tuple[str, ...] = ()


def usual(profile: Profile, senders: str, draw: random.Random) -> Ring:
    """All kinds of producers and takers. senders: their level, if not drawn."""
    level, takers = profile.survives, profile.takers
    queues = ({"name": "direct"}, {"name": "in"}, {"name": "out"},
              {"name": "ids", "known_ids": 4096},
              {"name": "copy", "follows": 1})
    clients = [
        Client(1, "put", "direct", "mem2"),
        Client(2, "put", "in", level),
        Client(3, "put", "direct", draw.choice(["mem2", "disk2"])),
        Client(2, "send", "direct",
               senders or draw.choice(["mem2", "mem3", "disk2"])),
        Client(1, "send", "in", senders or draw.choice(["mem2", "disk2"])),
        Client(3, "ids", "ids", draw.choice([level, "disk2"])),
        Client(1, "take", "direct", takers),
        Client(2, "take", "direct", takers),
        Client(3, "take", "direct", takers),
        Client(2, "step", "in", takers, "out"),
        Client(3, "step", "in", takers, "out"),
        Client(1, "take", "out", takers),
        Client(3, "take", "copy", takers),
        Client(2, "take", "copy", takers),
        Client(1, "take", "ids", takers),
        Client(2, "take", "ids", takers)]
    return Ring("ring", queues, clients)


def small(name: str, profile: Profile) -> Ring:
    """Another ring in the same journals."""
    level, takers = profile.survives, profile.takers
    return Ring(name, ({"name": "direct"}, {"name": "copy", "follows": 1}), [
        Client(1, "put", "direct", level), Client(2, "send", "direct", level),
        Client(3, "take", "direct", takers),
        Client(1, "take", "direct", takers), Client(2, "take", "copy", takers)])


def counter(profile: Profile) -> Ring:
    """An entity that gives a number to each message, on one host at a time."""
    level, takers = profile.survives, profile.takers
    # A slot for each message that the ring has room for: entity.h says why.
    queues = ({"name": "calls", "slots": 32768}, {"name": "events"},
              {"name": "answers"})
    return Ring("counter", queues, [
        Client(1, "put", "calls", level), Client(2, "put", "calls", level),
        Client(3, "send", "calls", level),
        *(Client(host, "count", "calls", takers, "answers")
          for host in (1, 2, 3)),
        Client(1, "take", "answers", takers),
        Client(2, "take", "answers", takers)], kept=("events",))


def pipe(profile: Profile) -> Ring:
    """`petal run` on two hosts, and `petal put` and `petal take`."""
    level = profile.takers
    return Ring(PIPE, (), [
        Client(1, "run", "", level), Client(2, "run", "", level),
        Client(1, "pipe-put", "work", level),
        Client(3, "pipe-put", "work", level),
        Client(2, "pipe-take", "done", level)])


def front(profile: Profile) -> Ring:
    """Handles, by directories and by the addresses of the fronts."""
    level, takers = profile.survives, profile.takers
    queues = ({"name": "direct"}, {"name": "in"}, {"name": "out"}, {"name": "copy", "follows": 1})
    return Ring("front", queues, [
        Client(1, "push", "direct", level), Client(2, "push", "direct", "disk2", by_url=True),
        Client(2, "push", "in", level), Client(3, "push", "in", level, by_url=True),
        Client(3, "pull", "direct", takers), Client(1, "pull", "direct", takers, by_url=True),
        Client(1, "pull", "in", takers, "out"), Client(2, "pull", "in", takers, "out", True),
        Client(2, "pull", "out", takers), Client(3, "pull", "copy", takers, by_url=True)])


def spread(clients: list[Client], hosts: int) -> list[Client]:
    """Half of the clients move to the hosts beyond the third."""
    return [dataclasses.replace(client, host=client.host + 2)
            if number % 2 and client.host + 2 <= hosts else client
            for number, client in enumerate(clients)]


def vacate(clients: list[Client], leaver: int) -> list[Client]:
    """The clients of a host that will leave wait for the two hosts that will come."""
    return [dataclasses.replace(client, host=4 + number % 2)
            if client.host == leaver else client
            for number, client in enumerate(clients)]


def of(profile: Profile, senders: str, draw: random.Random, leaver: int) -> list[Ring]:
    """leaver: the host whose node will be removed, or 0."""
    rings = [usual(profile, senders, draw)]
    for name in profile.rings:
        rings.append(counter(profile) if name == "counter" else
                     front(profile) if name == "front" else
                     pipe(profile) if name == PIPE else small(name, profile))
    return [dataclasses.replace(
        ring, clients=vacate(ring.clients, leaver) if leaver else
        spread(ring.clients, profile.nodes)) for ring in rings]
