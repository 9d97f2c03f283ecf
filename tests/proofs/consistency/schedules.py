"""Failures by hand, each the smallest that has shown a fault, or a measurement.

A schedule takes the place of a profile's own failures; all else is that profile's.
"""

import dataclasses
import time
from collections.abc import Callable

from failures import Failures
from lab import Lab, Trouble, wait

Play = Callable[[Lab, Failures], None]


@dataclasses.dataclass(frozen=True)
class Schedule:
    profile: str
    play: Play
    rate: int  # messages a second of each producer
    senders: str  # the level of those with petal_sender; "": drawn


SCHEDULES: dict[str, Schedule] = {}


def schedule(profile: str, rate: int = 60,
             senders: str = "") -> Callable[[Play], Play]:
    def add(play: Play) -> Play:
        name = play.__name__.replace("_", "-")
        SCHEDULES[name] = Schedule(profile, play, rate, senders)
        return play
    return add


def find(name: str) -> Schedule | None:
    return SCHEDULES[name] if name else None


def others(lab: Lab, host: int) -> tuple[int, int]:
    """The other two members of the ring."""
    first, second = (node for node in lab.members() if node != host)
    return first, second


def follower(lab: Lab, old: int) -> int:
    """The primary that follows another one."""
    if not wait(lambda: lab.primary() not in (0, old), 20):
        raise Trouble("nobody follows the primary")
    return lab.primary()


@schedule("kill", rate=300)
def cut_after_kill(lab: Lab, failures: Failures) -> None:
    """One petald is killed, once. Before it c is cut off, and after it b; both keep
    their memory."""
    a = lab.primary()
    b, c = others(lab, a)
    failures.note("lag", host=c)
    lab.cut_only(c)
    time.sleep(0.5)
    # Where a's disk is fast only the last millisecond is at stake.
    lab.throttle(a, 1)
    time.sleep(1.5)
    failures.note("kill_primary", host=a)
    lab.kill(a)
    lab.cut_only(b)
    lab.throttle(a, 0)
    lab.start(a)
    time.sleep(6)
    lab.heal()
    time.sleep(1)


@schedule("net")
def far_clients(lab: Lab, failures: Failures) -> None:
    """The primary is cut off for 10 s: how long do clients elsewhere wait?"""
    a = lab.primary()
    failures.note("isolate_primary", host=a, other=0)
    lab.cut(lab.apart(a))
    time.sleep(10)


@schedule("net", rate=200, senders="mem3")
def sender_order(lab: Lab, failures: Failures) -> None:
    """The next primary has the first messages that a sender has under way, though
    not at its level, and lacks the others. The sender's patience (3 s) ends first."""
    a = lab.primary()
    b, c = others(lab, a)
    failures.note("pair", host=a, other=c)
    lab.cut([(a, c), (c, a)])
    time.sleep(0.08)
    failures.note("isolate_primary", host=a)
    lab.cut([(a, b), (b, a)])
    time.sleep(14)
    lab.heal()
    time.sleep(2)


@schedule("kill")
def wiped_voter(lab: Lab, failures: Failures) -> None:
    """Nobody but c loses anything: b is cut off for 3 s, then a, and c's directory
    goes in between. c must not vote for what it has forgotten."""
    b = lab.primary()
    failures.note("isolate_primary", host=b)
    lab.cut_only(b)
    time.sleep(3)
    a = follower(lab, b)
    c = next(host for host in others(lab, a) if host != b)
    failures.note("wipe", host=c)
    lab.kill(c)
    lab.wipe(c)
    lab.cut_only(a)
    lab.start(c)
    time.sleep(8)
    lab.heal()
    time.sleep(4)


@schedule("power")
def power_and_disk(lab: Lab, failures: Failures) -> None:
    """A power cut everywhere, and the loss of one disk. The node that is back last
    is the only one that knows how things were."""
    b = lab.primary()
    failures.note("kill_primary", host=b)
    lab.kill(b)
    time.sleep(2)
    a = follower(lab, b)
    c = next(host for host in others(lab, a) if host != b)
    failures.note("kill_two", host=a, other=c)
    lab.kill(a, c)
    lab.wipe(c)
    lab.start(b, c)
    time.sleep(5)
    lab.start(a)


def begin_move(lab: Lab, failures: Failures, hangs: bool) -> tuple[int, int]:
    """Moves a backup's copy to a node with a bad disk. Returns the two members that stay."""
    a = lab.primary()
    b, c = others(lab, a)
    d = next(host for host in lab.hosts if host not in (a, b, c))
    failures.note("move", host=c, other=d)
    if hangs:
        lab.hang_disk(d)
    else:
        lab.throttle(d, 1)
    command = lab.begin(a, "ring", "move", "ring", "--from", str(c), "--to", str(d))
    has_begun = wait(lambda: d in lab.members(), 20)
    command.kill()
    command.wait()
    if not has_begun:
        raise Trouble("the move does not begin")
    return a, b


def lose_for_good(lab: Lab, failures: Failures, *hosts: int) -> None:
    """The ring has to open without these hosts. Then they come back with empty disks."""
    for host in hosts:
        lab.wipe(host)
    lab.start(*(host for host in lab.hosts if host not in hosts))
    if not wait(lambda: "ring" in lab.led(), 60):
        failures.trouble.append("the ring stays closed")


@schedule("planned3")
def move_loses_two(lab: Lab, failures: Failures) -> None:
    """During a move to a slow disk, the two other members are lost for good."""
    stay = begin_move(lab, failures, hangs=False)
    failures.note("kill_two", host=stay[0], other=stay[1])
    lab.cut_power(*stay)
    lose_for_good(lab, failures, *stay)


@schedule("planned3")
def move_loses_power(lab: Lab, failures: Failures) -> None:
    """During a move to a disk that hangs, the power goes, and two other disks are lost."""
    stay = begin_move(lab, failures, hangs=True)
    time.sleep(1)
    failures.note("kill_all", host=0, other=0)
    lab.cut_power(*lab.hosts)
    lose_for_good(lab, failures, *stay)


@schedule("planned")
def moves_then_power(lab: Lab, failures: Failures) -> None:
    """Two copies move to slow disks. The power goes when the second command has succeeded.
    With a third disk that slow, the registry could elect no leader within election_ms."""
    members = lab.members()
    for old, new in zip(members, (host for host in lab.hosts if host not in members)):
        failures.note("move", host=old, other=new)
        lab.throttle(new, 10)
        move = lab.petal(new, "ring", "move", "ring", "--from", str(old), "--to", str(new),
                         timeout=120)
        if move.returncode:
            failures.trouble.append(f"petal ring move failed: {move.stderr}")
    failures.note("kill_all", host=0, other=0)
    lab.cut_power(*lab.hosts)


@schedule("planned")
def resize_then_power(lab: Lab, failures: Failures) -> None:
    """The power goes while slow disks write a resized ring again."""
    for host in lab.members():
        lab.throttle(host, 4)
    failures.note("resize", host=0, other=0)
    with lab.begin(lab.primary(), "ring", "resize", "ring", "--size", "8M"):
        wait(lambda: any(ring["data_bytes"] == 8 << 20 for ring in lab.rings(1)), 20)
        failures.note("kill_all", host=0, other=0)
        lab.cut_power(*lab.hosts)
