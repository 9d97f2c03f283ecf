"""What befalls the hosts of a lab: drawn from a seed, and undone after a while."""

import json
import os
import pathlib
import random
import signal
import subprocess
import time
from typing import TextIO

from lab import Lab, wait
from profiles import CUTS, STOPS, Profile

LENGTHS_S = (0.15, 0.5, 1.5, 4)
JUMPS_S = (-86400, -3600, -61, -20, 20, 61, 3600, 86400)
# Each of these may take memory, and only one may be without at a time.
KILLS = ("kill", "kill_primary", "kill_two", "kill_all", "kill_back",
         "restart_all", "wipe", "wipe_primary", "away", "away_primary",
         "replace", "replace_dead")
REPLACED_S = 120


def signal_client(client: subprocess.Popen[bytes], number: int,
                  draw: random.Random) -> None:
    """Or to one of its children, if it has any: these do a taker's work."""
    children = pathlib.Path(f"/proc/{client.pid}/task/{client.pid}/children")
    try:
        pids = children.read_text().split()
        os.kill(int(draw.choice(pids)) if pids else client.pid, number)
    except OSError:
        pass  # it has ended


class Failures:
    """A failure is a method. It begins the failure, and may say how long it lasts."""

    def __init__(self, lab: Lab, profile: Profile, rings: list[str],
                 draw: random.Random, clients: list[subprocess.Popen[bytes]],
                 events: TextIO) -> None:
        self.lab, self.profile, self.draw = lab, profile, draw
        self.rings = rings
        self.trouble: list[str] = []  # what must not be
        self.replacing: subprocess.Popen[str] | None = None
        self.clients, self.events = clients, events

    def note(self, what: str, **more: object) -> None:
        print(json.dumps({"t": time.time(), "what": what, **more}),
              file=self.events, flush=True)

    # Networks.

    def isolate(self, host: int, _other: int) -> None:
        self.lab.cut(self.lab.apart(host))

    isolate_primary = isolate

    def primary_mute(self, host: int, _other: int) -> None:
        self.lab.cut((host, other) for other in self.lab.others(host))

    def primary_deaf(self, host: int, _other: int) -> None:
        self.lab.cut((other, host) for other in self.lab.others(host))

    def pair(self, host: int, other: int) -> None:
        self.lab.cut([(host, other), (other, host)])

    def pair_oneway(self, host: int, other: int) -> None:
        self.lab.cut([(host, other)])

    def flap(self, host: int, _other: int) -> float:
        end = time.monotonic() + self.draw.choice(LENGTHS_S)
        while time.monotonic() < end:
            self.lab.cut(self.lab.apart(host))
            time.sleep(self.draw.uniform(0.03, 0.4))
            self.lab.heal()
            time.sleep(self.draw.uniform(0.03, 0.4))
        return 0

    def loss(self, _host: int, _other: int) -> float:
        self.lab.lose(20)
        return self.draw.choice((1.5, 4))

    def delay(self, host: int, _other: int) -> float:
        self.lab.delay(host, 50000, 20000)
        return self.draw.choice((1.5, 4))

    def disorder(self, host: int, _other: int) -> float:
        self.lab.delay(host, 1000, 8000, disordered_percent=30)
        return self.draw.choice((1.5, 4))

    def cut_long(self, host: int, _other: int) -> float:
        """For longer than member_out_ms of some profiles."""
        self.lab.cut(self.lab.apart(host))
        return self.draw.uniform(3, 7)

    cut_long_primary = cut_long

    # Processes.

    def stop(self, host: int, _other: int) -> None:
        self.lab.signal(signal.SIGSTOP, host)

    stop_primary = stop

    def stop_two(self, host: int, other: int) -> None:
        self.lab.signal(signal.SIGSTOP, host, other)

    def freeze(self, host: int, _other: int) -> None:
        self.lab.signal_host(signal.SIGSTOP, host)

    def stop_client(self, _host: int, _other: int) -> None:
        signal_client(self.draw.choice(self.clients), signal.SIGSTOP, self.draw)

    def kill_client(self, _host: int, _other: int) -> float:
        signal_client(self.draw.choice(self.clients), signal.SIGKILL, self.draw)
        return 0

    def kill_front(self, host: int, _other: int) -> float:
        self.lab.signal_host(signal.SIGKILL, host, "petal-front")
        return 0

    def kill_primary_front(self, host: int, other: int) -> float:
        return self.kill_front(self.lab.primary("front") or host, other)

    def stop_front(self, host: int, _other: int) -> None:
        self.lab.signal_host(signal.SIGSTOP, host, "petal-front")

    def kill(self, host: int, _other: int) -> None:
        self.lab.kill(host)

    kill_primary = kill

    def kill_two(self, host: int, other: int) -> None:
        self.lab.kill(host, other)

    def kill_all(self, _host: int, _other: int) -> None:
        self.lab.kill(*self.lab.hosts)

    def restart_all(self, _host: int, _other: int) -> None:
        for host in self.lab.end():
            self.trouble.append(f"petald {host} did not end after SIGTERM")
            self.lab.kill(host)

    def wipe(self, host: int, _other: int) -> None:
        self.lab.kill(host)
        self.lab.wipe(host)

    wipe_primary = wipe

    def away(self, host: int, _other: int) -> float:
        """For longer than member_out_ms of some profiles."""
        self.lab.kill(host)
        return self.draw.uniform(3, 7)

    away_primary = away

    # Members.

    def begin_replacement(self, is_dead: bool) -> None:
        """Of a backup, by a node that is no member."""
        lab, name = self.lab, self.draw.choice(self.rings)
        primary, members = lab.primary(name), lab.members(name)
        backups = [host for host in members if host != primary]
        spares = [host for host in lab.hosts if host not in members]
        if self.replacing or not backups or not spares:
            return
        old, new = self.draw.choice(backups), self.draw.choice(spares)
        if not wait(lambda: lab.sees(primary, new), 10):
            return
        if is_dead:
            lab.kill(old)
        self.note("to replace", old=old, new=new, asked=primary)
        self.replacing = lab.begin(primary, "replace", str(old), str(new))

    def replace(self, _host: int, _other: int) -> float:
        self.begin_replacement(is_dead=False)
        return 0

    def replace_dead(self, _host: int, _other: int) -> float:
        self.begin_replacement(is_dead=True)
        return 0

    def end_replacement(self) -> None:
        """It succeeds, unless something else has failed meanwhile."""
        if not self.replacing:
            return
        try:
            _, said = self.replacing.communicate(timeout=REPLACED_S)
        except subprocess.TimeoutExpired:
            self.replacing.kill()
            said = "it did not end"
        status, self.replacing = self.replacing.wait(), None
        self.note("replaced", status=status, said=said)
        if status and not self.profile.overlap:
            self.trouble.append(f"petal replace ended with {status}: {said}")

    # Clocks and disks.

    def clock(self, host: int, _other: int) -> None:
        seconds = self.draw.choice(JUMPS_S)
        self.note("set", clock=host, seconds=seconds)
        self.lab.set_clock(host, seconds)

    def kill_back(self, host: int, _other: int) -> None:
        """Killed, and perhaps started again with the right time."""
        self.lab.kill(host)
        if self.draw.random() < 0.5:
            self.lab.set_clock(host, 0)

    def disk_full(self, host: int, _other: int) -> float:
        self.lab.fill_disk(host)
        return self.draw.choice((3, 4))

    def disk_hang(self, host: int, _other: int) -> None:
        self.lab.hang_disk(host)

    def disk_hang_long(self, host: int, _other: int) -> float:
        """For so long that the disk counts as failed."""
        self.lab.hang_disk(host)
        return self.draw.uniform(4, 8)

    def disk_slow(self, host: int, _other: int) -> float:
        if not self.lab.throttle(host, 20):
            self.note("no slow disks here")
        return self.draw.choice((3, 4))

    # All of them.

    def undo(self, failure: str = "") -> None:
        """Ends a failure, or all."""
        lab = self.lab
        if not failure or failure in CUTS:
            lab.heal()
            lab.undelay()
        if not failure or failure in (*STOPS, "stop_front"):
            for host in lab.hosts:
                lab.signal_host(signal.SIGCONT, host)
        if not failure or failure.startswith("disk"):
            lab.mend_disks()
        if not failure or failure in KILLS:
            lab.start()

    def play(self, failure: str, end: float, inner: str = "") -> None:
        """inner: another failure, which begins and ends within this one."""
        lab, draw = self.lab, self.draw
        host, long = draw.choice(lab.hosts), draw.choice(LENGTHS_S)
        if "primary" in failure:
            host = lab.primary(draw.choice(self.rings)) or host
        other = draw.choice(lab.others(host))
        # Below the level that survives kills, all have to be in before each. A node that is
        # being added has lost nothing, so a kill need not wait for its vote.
        if failure in KILLS and not self.profile.hasty and \
                not wait(lambda: lab.are_whole(self.rings) and
                         (self.profile.change == "grow" or lab.all_vote()),
                         12 if end else 0.3):
            self.note("skipped", failure=failure)
            return
        self.note(failure, host=host, other=other)
        own = getattr(self, failure)(host, other)
        long = long if own is None else own
        if inner:
            time.sleep(draw.uniform(0.02, 0.6))
            self.play(inner, 0)
        if end:
            long = min(long, max(0.1, end - time.monotonic()))
        time.sleep(long)
        self.note("over", failure=failure)
        # With a second failure it may need the end of both.
        if not self.profile.overlap:
            self.end_replacement()
        self.undo(failure)
        if end:
            self.end_replacement()

    def play_all(self, seconds: float) -> None:
        end, draw = time.monotonic() + seconds, self.draw
        failures = self.profile.failures
        while time.monotonic() < end:
            failure, inner = draw.choice(failures), ""
            if self.profile.overlap and draw.random() < 0.4:
                inner = draw.choice(failures)
            self.play(failure, end, inner)
            # Often the next one comes before all is well again.
            time.sleep(draw.uniform(
                *draw.choice([(0.05, 0.3), (0.5, 1), (1, 3)])))
