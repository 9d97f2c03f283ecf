"""Failures in which rings change their size, their primary or a member, while nodes are killed,
and while disks are slow or hang."""

import subprocess
import time

from failures import Failures
from lab import wait

SIZES = ("512K", "1M", "2M", "4M", "8M")
# A change takes some tens of milliseconds, so kills after these times hit each of its steps.
KILL_AFTER_S = (0.02, 0.06, 0.15)
# A bad disk makes a change last. The longest time lets a disk that hangs count as failed.
DISK_S = (0.3, 1.5, 5)
SLOW_WRITES = 4  # a second
CHANGED_S = 120


class Reshapes(Failures):
    """Each failure runs `petal ring` at any host. Most of them kill nodes meanwhile."""

    def words(self, kind: str) -> list[str]:
        name = self.draw.choice(self.rings)
        members = self.lab.members(name) or self.lab.hosts[:1]
        spares = [host for host in self.lab.hosts if host not in members]
        if kind == "place":
            return ["place", "--apply"]
        if kind == "resize":
            return ["ring", "resize", name, "--size", self.draw.choice(SIZES)]
        if kind == "move" and spares:
            return ["ring", "move", name, "--from", str(self.draw.choice(members)),
                    "--to", str(self.draw.choice(spares))]
        others = [host for host in members if host != self.lab.primary(name)]
        return ["ring", "move", name, "--primary", str(self.draw.choice(others or members))]

    def victims(self, who: str, name: str) -> list[int]:
        lab = self.lab
        if who == "all":
            return list(lab.hosts)
        if who == "primary":
            return [lab.primary(name) or lab.hosts[0]]
        members = lab.members(name) or list(lab.hosts)
        return self.draw.sample(members, {"": 0, "one": 1, "two": 2}[who])

    def harm_disks(self, how: str, words: list[str]) -> None:
        """Some disks become slow, or one hangs. The target of a move is often among them."""
        hosts = self.draw.sample(self.lab.hosts, self.draw.randint(1, 3))
        if "--to" in words and self.draw.random() < 0.7:
            hosts[0] = int(words[-1])
        self.note(how, hosts=hosts[:1] if how == "hung" else hosts)
        if how == "hung":
            self.lab.hang_disk(hosts[0])
        elif not all(self.lab.throttle(host, SLOW_WRITES) for host in hosts):
            self.note("no slow disks here")

    def change(self, failure: str) -> None:
        """The failure is named like resize, hand_one or move_slow_all: what changes, what befalls
        the disks, and who dies."""
        lab, draw = self.lab, self.draw
        kind, *rest = failure.split("_")
        disks = rest.pop(0) if rest[:1] in (["slow"], ["hung"]) else ""
        who = "".join(rest)
        is_calm = wait(lambda: lab.are_whole(self.rings) and lab.all_vote(),
                       0.3 if self.profile.hasty and who else 12)
        if not is_calm and not self.profile.hasty:
            self.note("skipped", failure=failure)
            return
        host, words = draw.choice(lab.hosts), self.words(kind)
        victims = self.victims(who, self.rings[0] if kind == "place" else words[2])
        self.note(failure, host=host, other=victims, words=words)
        if disks:
            self.harm_disks(disks, words)
        with lab.begin(host, *words) as command:
            time.sleep(draw.choice(DISK_S) if disks else
                       draw.uniform(0, draw.choice(KILL_AFTER_S)))
            lab.cut_power(*victims)
            if victims:
                time.sleep(draw.choice((0.05, 0.5)))
                lab.start()
            try:
                _, said = command.communicate(timeout=CHANGED_S)
            except subprocess.TimeoutExpired:
                command.kill()
                said = ""
                self.trouble.append(f"petal {' '.join(words)} did not end")
        self.note("over", failure=failure, status=command.returncode, said=said)
        # A backlog may be too large for a smaller ring.
        if command.returncode and is_calm and not victims and not disks and \
                "a quarter" not in said:
            self.trouble.append(f"petal {' '.join(words)} failed: {said}")

    def resize_without(self, end: float) -> None:
        """A member is killed as the change begins, and comes back when the ring has gone on."""
        lab = self.lab
        if not wait(lambda: lab.are_whole(self.rings) and lab.all_vote(), 12):
            return
        words = self.words("resize")
        primary = lab.primary(words[2])
        away = self.draw.choice([host for host in lab.members(words[2]) if host != primary])
        self.note("resize_without", host=primary, other=[away], words=words)
        # The primary does not miss a stopped member at once, so the change begins.
        self.stop(away, 0)
        lab.petal(primary, *words, timeout=CHANGED_S)
        lab.kill(away)
        time.sleep(max(0.1, min(1.5, end - time.monotonic())))
        self.note("over", failure="resize_without")
        lab.start()

    def play(self, failure: str, end: float, inner: str = "") -> None:
        if failure == "resize_without":
            self.resize_without(end)
        elif failure.partition("_")[0] in ("resize", "hand", "move", "place"):
            self.change(failure)
        else:
            super().play(failure, end, inner)
