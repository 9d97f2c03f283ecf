"""The splits of rolling.py: rings that release 4 has written, and all that cannot use shards."""

import copy
import os
import subprocess
import sys
from pathlib import Path

from checks import LIMIT_S, Failed, same, until
from petals import NODES
from tallies import HERE, compile_for

ACTORS = [f"n{number}" for number in range(12)]
PLAN = """[pipeline]
ring = early
nodes = {}
memory = 256K
shards = 2
queues = in, out
[worker copy]
take = in
put = out
command = cat
"""


def run(*command, env=None):
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=LIMIT_S,
                          env=env)


def expect_success(ran):
    same((ran.returncode, ran.stderr if ran.returncode else ""), (0, ""))


def expect_refusal(ran, reason):
    if ran.returncode != 1 or reason not in ran.stderr:
        raise Failed(f"{ran.args} ends with {ran.returncode} and {ran.stderr!r}, "
                     f"expected 1 and {reason!r}")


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

    def split(self, ring):
        primary = self.petals.await_whole([ring])[ring]
        return run(self.new, "ring", "split", ring, "--shards", "4", "--dir", str(primary))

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
        for address in f"stock-near@{self.dirs}", f"{self.front}/stock-far":
            expect_refusal(self.stock("new", "shards", address), "exists without shards")
        Path("early.pipeline").write_text(PLAN.format(self.dirs))
        expect_refusal(run(self.new, "run", "early.pipeline"), "made without shards")

    def check_too_early(self):
        """Only node 3 is old."""
        for node in 3, 1:
            if (primary := self.petals.await_whole(["stock"])["stock"]) != node:
                self.actors.ask(self.new, "ring", "move", "stock", "--primary", str(node),
                                "--dir", str(primary))
            expect_refusal(self.split("stock"), "older release")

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

    def check_refusals(self):
        for address in f"stock@{self.dirs}", f"{self.front}/stock":
            expect_refusal(self.stock("old", "repeat", address), "has shards")
        for release, build in self.actors.builds.items():
            compile_for(build, "opener.c", f"{release}-opener", "-lpetalith-node")
            for node in NODES:
                expect_refusal(run(f"./{release}-opener", str(node), "stock"), "has shards")

    def finish(self):
        """All nodes are new."""
        for ring in "stock", "resting":
            expect_success(self.split(ring))
        self.check_refusals()
        for verb in "repeat", "check":
            expect_success(self.stock("new", verb))
        self.check_actors()
        # A new ring gets its shards, and an existing one keeps its number.
        for ring in "stock-new", "stock-far":
            expect_success(self.stock("new", "shards", f"{self.front}/{ring}"))
