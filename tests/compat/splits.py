"""The splits of rolling.py: rings that release 5 has written, split beside one of its nodes."""

import copy
import os
import subprocess
import sys

from checks import LIMIT_S, same, until
from tallies import HERE

ACTORS = [f"n{number}" for number in range(12)]


def run(*command, env=None):
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=LIMIT_S,
                          env=env)


def expect_success(ran):
    same((ran.returncode, ran.stderr if ran.returncode else ""), (0, ""))


class Splits:
    def __init__(self, petals, tallies, front):
        self.petals, self.front, self.dirs = petals, front, ",".join(petals.dirs())
        self.new, self.answers = tallies.petals["new"], {}
        self.actors = copy.copy(tallies)  # its workers still end with those of tallies
        self.actors.addresses = {"python": f"resting@{self.dirs}"}

    def stock(self, release, verb, address=None):
        modules = {"PYTHONPATH": str(self.actors.builds[release] / "rings/bindings/python")}
        return run(sys.executable, "-B", HERE / "stock.py", address or f"stock@{self.dirs}", verb,
                   env=os.environ | modules)

    def led(self, ring):
        """The ring's queues by name, as its primary sees them."""
        answer = self.petals.ask(self.petals.await_whole([ring])[ring], op="rings")
        found = next(each for each in answer["rings"] if each["name"] == ring)
        return {queue["name"]: queue for queue in found["queues"]}

    def begin(self):
        """Each actor gets a state, an id, a timer and a waiting message. All nodes are old."""
        expect_success(self.stock("old", "fill"))
        until("the backlog is on disk", lambda: self.led("stock")["items"].get("on_disk"))
        worker = self.actors.start("old-python-resting", "old", "broken")
        for actor in ACTORS:
            self.answers[actor] = self.actors.call("old", "ask", actor, "add", 1, "--id", actor)
            self.actors.call("old", "ask", actor, "ring", 10)
        self.actors.end(worker)
        for actor in ACTORS:
            self.actors.call("old", "send", actor, "add", 100)

    def split(self):
        """Only node 3 is old. It splits one ring, and a new node the other."""
        for ring, node in ("stock", 3), ("resting", 1):
            if (primary := self.petals.await_whole([ring])[ring]) != node:
                self.actors.ask(self.new, "ring", "move", ring, "--primary", str(node),
                                "--dir", str(primary))
                self.petals.await_whole([ring])
            expect_success(run(self.new, "ring", "split", ring, "--shards", "4",
                               "--dir", str(node)))

    def check_actors(self):
        def states():
            return [self.led(f"resting{lane}")["tally"]["states"]
                    for lane in ("", ".16", ".32", ".48")]

        until("each state is in one shard", lambda: sum(states()) == len(ACTORS))
        same(max(states()) < len(ACTORS), True)
        worker = self.actors.start("new-python-resting", "new")
        for actor in ACTORS:
            same(self.actors.call("new", "ask", actor, "add", 1, "--id", actor),
                 self.answers[actor])
            until(f"the timer of {actor} fires", lambda: self.actors.total(actor) > 110)
        same([self.actors.total(actor) for actor in ACTORS], [111] * len(ACTORS))
        self.actors.end(worker)

    def finish(self):
        """All nodes are new."""
        for address in None, f"{self.front}/stock":
            expect_success(self.stock("old", "repeat", address))
        for verb in "repeat", "check":
            expect_success(self.stock("new", verb))
        self.check_actors()
