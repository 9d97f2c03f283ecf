"""Changes that an operator makes while the clients work: more nodes, fewer, a new release.

Random failures come before each step, after it, and at a random moment within it.
"""

import re
import signal
import subprocess
import time
from typing import Any

from failures import Failures
from lab import WORK, Lab, address, directory, name_of, wait

FOR_EVER_S = 180


class Changes:
    """A change is a method that profiles.py names."""

    def __init__(self, lab: Lab, failures: Failures, seconds: float) -> None:
        """seconds: for the failures between the steps, all together."""
        self.lab, self.failures, self.draw = lab, failures, failures.draw
        self.rest_s = seconds / 4

    def trouble(self, text: str) -> None:
        self.failures.trouble.append(text)

    def fail_meanwhile(self) -> None:
        time.sleep(self.draw.uniform(0, self.draw.choice((0.1, 1, 3))))
        self.failures.play(self.draw.choice(self.failures.profile.failures),
                           time.monotonic() + FOR_EVER_S)

    def await_whole(self) -> None:
        """An operator ends a node only when all members are in."""
        if not wait(lambda: self.lab.are_whole(self.failures.rings), FOR_EVER_S):
            self.trouble("the members of the rings do not come in between two steps")

    def nodes_at(self, host: int) -> list[dict[str, Any]]:
        return list(self.lab.ask(host, {"op": "status"}).get("nodes", []))

    def await_views(self, key: str, expected: dict[int, object]) -> None:
        """Until each upgraded node has these values of a key for the nodes."""
        def is_so(host: int) -> bool:
            return {node["node"]: node.get(key) for node in self.nodes_at(host)} == expected

        if not wait(lambda: all(is_so(host) for host in self.lab.hosts
                                if host not in self.lab.old), FOR_EVER_S):
            self.trouble(f"not all nodes see {key} as {expected}")

    # Other nodes.

    def open_rings(self) -> None:
        """A ring waits for the node that has left, if another member was killed too early.

        Only a hasty profile kills so early. Its operator accepts the loss below disk2.
        """
        lab, rings = self.lab, self.failures.rings

        def are_open() -> bool:
            for host in lab.hosts:
                for ring in lab.rings(host):
                    if ring.get("awaits") == lab.leaver:
                        done = lab.petal(host, "recover", "--accept-loss", ring["name"])
                        self.failures.note("recover", at=host, said=done.stdout + done.stderr)
            return set(rings) <= set(lab.led())

        if self.failures.profile.hasty and lab.leaver not in lab.hosts and \
                not wait(are_open, FOR_EVER_S):
            self.trouble("the rings do not open without the node that has left")

    def order(self, *words: str, is_done: str = "") -> str:
        """Runs petal node beside a failure, and repeats it until it succeeds.

        is_done: an error of a repeated order which says that the first order has succeeded.
        """
        lab = self.lab
        host = self.draw.choice(lab.hosts)
        self.failures.note("petal node", words=words, at=host)
        with subprocess.Popen(
                [*lab.inside(host), lab.build / "fabric/petal", "node", *words,
                 "--dir", directory(host)], stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as first:
            self.fail_meanwhile()
            self.open_rings()
            out, said = first.communicate()
        status, end = first.returncode, time.monotonic() + FOR_EVER_S
        while status and time.monotonic() < end:
            self.failures.note("order failed", said=said)
            time.sleep(0.3)
            again = lab.petal(host, "node", *words, timeout=FOR_EVER_S)
            out, said = again.stdout, again.stderr
            status = 0 if is_done and is_done in said else again.returncode
        if status:
            self.trouble(f"petal node {' '.join(words)}: {said}")
        return out

    def add(self, host: int) -> None:
        """The node starts before the order with a file by hand, or after it."""
        lab = self.lab
        is_early = self.draw.random() < 0.5
        if is_early:
            lab.write_config(host, (*lab.hosts, host))
            lab.start(host)
        config = self.order("add", f"{name_of(host)}={address(host)}", "--domain", f"d{host}")
        if not is_early:
            config = re.sub(r"(?m)^dir = .*", f"dir = {directory(host)}", config)
            config = re.sub(r"(?m)^key = .*", f"key = {WORK}/key", config)
            (WORK / f"petald{host}.conf").write_text(config)
            lab.start(host)
        lab.hosts += (host,)
        # The new node gets the keys and its vote now.
        self.fail_meanwhile()

    def remove(self, host: int) -> None:
        lab = self.lab
        self.await_whole()
        self.failures.note("leaves", host=host, other=0)
        lab.signal(self.draw.choice((signal.SIGTERM, signal.SIGKILL)), host)
        lab.nodes.pop(host).wait()
        lab.hosts = tuple(lab.others(host))
        if not wait(lambda: not any(lab.sees(other, host) for other in lab.hosts), FOR_EVER_S):
            self.trouble(f"node {host} has ended, and is still up")
        self.order("remove", name_of(host), is_done="no such node")
        if any(host in lab.members(ring) for ring in self.failures.rings):
            self.trouble(f"node {host} is removed, and still a member")

    def grow(self) -> None:
        """Three nodes become five, and then one of the first three leaves."""
        lab = self.lab
        for host in (4, 5):
            self.failures.play_all(self.rest_s)
            self.add(host)
        self.failures.play_all(self.rest_s)
        self.await_views("votes", dict.fromkeys(lab.hosts, True))
        self.remove(lab.leaver)
        self.failures.play_all(self.rest_s)
        self.await_views("votes", dict.fromkeys(lab.hosts, True))

    # Another release.

    def upgrade(self) -> None:
        """The steps of docs/operating/upgrades.md, on one host after the other."""
        lab = self.lab
        old = lab.release_at(1)
        for host in self.draw.sample(lab.hosts, len(lab.hosts)):
            self.failures.play_all(self.rest_s)
            self.await_whole()
            self.failures.note("upgrade", host=host, other=0)
            lab.signal(self.draw.choice((signal.SIGTERM, signal.SIGKILL)), host)
            lab.nodes[host].wait()
            del lab.old[host]
            lab.start(host)
            new = lab.release_at(host)
            self.fail_meanwhile()
            self.await_views("release", {
                each: old if each in lab.old else new for each in lab.hosts})
        self.failures.play_all(self.rest_s)
