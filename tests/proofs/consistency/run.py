#!/usr/bin/env python3
"""One run: hosts, clients, failures, an end in peace, and what the judge says.

It has namespaces of its own, by tests/apart, as prove/consistency starts it. When its
standard input ends, so does the run, and with it all that it has made. The result is
one line of JSON.
"""

import argparse
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import threading
import time
from typing import Any

import judge
import pipeline
import plant
import rings
import schedules
import waits
from changes import Changes
from failures import Failures
from lab import WORK, Lab, Trouble, address, directory, sh, wait
from profiles import BOUND_S, PROFILES, RESHAPES
from reshapes import Reshapes

HERE = pathlib.Path(__file__).resolve().parent
# Anything may take so long, before it counts as something that never ends.
FOR_EVER_S = 180
RING_BYTES = 4 << 20
EEXIST = -17
CERTIFICATE = WORK / "front.pem"


class Run:
    lab_kind = Lab

    def __init__(self, options: argparse.Namespace) -> None:
        self.schedule = schedules.find(options.schedule)
        self.profile = PROFILES[options.profile]
        self.seed, self.seconds = options.seed, options.seconds
        self.build = options.build
        self.draw = random.Random(f"{options.profile} {options.seed}")
        self.lab = self.lab_kind(options.build, self.profile.nodes, options.seed, [
            f"keep_memory_ms = {self.profile.keep_memory_ms}",
            f"member_out_ms = {self.profile.member_out_ms}",
            *([f"tls_certificate = {CERTIFICATE}"] if "front" in self.profile.rings else [])],
            self.profile.clocks)
        if self.profile.change == "grow":
            self.lab.leaver = self.draw.choice((1, 2, 3))
        if self.profile.change == "upgrade":
            self.lab.old = dict.fromkeys(self.lab.hosts, options.old)
        self.rings = rings.of(
            self.profile, self.schedule.senders if self.schedule else "",
            self.draw, self.lab.leaver)
        self.names = [ring.name for ring in self.rings]
        self.clients: list[
            tuple[rings.Client, subprocess.Popen[bytes]]] = []
        self.meta: dict[str, Any] = {
            "profile": options.profile, "seed": options.seed,
            "names": self.names, "survives": self.profile.survives,
            "takers": self.profile.takers, "trouble": []}

    def trouble(self, text: str) -> None:
        self.meta["trouble"].append(text)

    def make_ring(self, ring: rings.Ring, host: int) -> None:
        """With this host as its first primary."""
        request = {"op": "ring-create", "name": ring.name,
                   "data_bytes": RING_BYTES, "level": self.profile.least,
                   "when_out": self.profile.when_out,
                   "queues": [{"slots": 1024, "lease_ns": 10**9, **queue}
                              for queue in ring.queues]}
        answer: dict[str, Any] = {}

        def is_made() -> bool:
            answer.clear()
            answer.update(self.lab.ask(host, request, 10))
            return answer.get("ok", False) or answer.get("error") == EEXIST

        if not wait(is_made, FOR_EVER_S):
            raise Trouble(f"ring {ring.name} cannot be made: {answer}")

    def make_key(self) -> None:
        """For the clients of the fronts, which find it in their environment."""
        def is_made() -> bool:
            done = self.lab.petal(1, "client", "add", f"key{time.monotonic_ns()}", "--all", "*",
                                  "--json")
            if done.returncode == 0:
                key = json.loads(done.stdout)
                os.environ.update(PETAL_KEY_ID=key["id"], PETAL_KEY_SECRET=key["secret"],
                                  PETAL_CA_FILE=str(WORK / "ca.pem"))
            return done.returncode == 0

        if not wait(is_made, FOR_EVER_S):
            raise Trouble("no key of a client can be made")

    def command(self, number: int, ring: rings.Ring,
                client: rings.Client) -> list[str]:
        notes = f"{WORK}/{ring.name}.{number}-{client.mode}-" \
                f"{client.queue}.notes"
        if ring.name == rings.PIPE:
            petal = str(self.build / "fabric/petal")
            plan = WORK / f"{client.host}.pipeline"
            plan.write_text(pipeline.PLAN.format(
                level=client.level, directory=directory(client.host)))
            if client.mode == "run":
                return [petal, "run", str(plan)]
            return [sys.executable, str(HERE / "pipeline.py"),
                    client.mode.removeprefix("pipe-"), petal, str(plan),
                    str(number), notes]
        rate = self.schedule.rate if self.schedule else 60
        url = "petal://" + ",".join(f"{address(host)}:7301" for host in self.lab.hosts)
        return [str(self.build / "tests/proofs/consistency-client"), client.mode,
                url if client.by_url else str(directory(client.host)), ring.name, client.queue,
                client.level, str(number), str(self.seed), notes, str(rate),
                *([client.into] if client.into else [])]

    def start_client(self, number: int, ring: rings.Ring,
                     client: rings.Client) -> None:
        command = [*self.lab.inside(client.host),
                   *self.command(number, ring, client)]
        with (WORK / "clients.log").open("a") as log:
            self.clients.append((client, subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)))

    def begin(self) -> None:
        lab = self.lab
        lab.up(3 if lab.leaver else self.profile.nodes)
        if self.draw.random() < 0.25:
            lab.slow[self.draw.choice(lab.hosts)] = 200
            lab.mend_disks()
        if "front" in self.names:
            sh(self.build / "fabric/petal", "certificate", CERTIFICATE, *map(address, lab.hosts))
        lab.start()
        for number, ring in enumerate(self.rings):
            if ring.queues:
                self.make_ring(ring, lab.hosts[number % len(lab.hosts)])
        if "front" in self.names:
            self.make_key()
        clients = [(ring, client) for ring in self.rings
                   for client in ring.clients]
        for number, (ring, client) in enumerate(clients, 1):
            self.start_client(number, ring, client)
        if not wait(lambda: lab.are_whole(self.names), FOR_EVER_S):
            raise Trouble("the members of the rings do not come in")
        time.sleep(1.5)

    # The end.

    def signal_clients(self, number: int) -> None:
        for client, process in self.clients:
            # For petal run there is no calm: its signals are those of petal(1).
            if process.poll() is None and \
                    (client.mode != "run" or number == signal.SIGTERM):
                process.send_signal(number)

    def running(self, *modes: str) -> list[str]:
        return [f"{client.mode} {client.queue} at {client.host}"
                for client, process in self.clients
                if (not modes or client.mode in modes) and
                process.poll() is None]

    def left(self) -> dict[str, int] | None:
        """How many messages wait, by queue; None while a ring has no primary."""
        led, left = self.lab.led(), {}
        for ring in self.rings:
            if not led.get(ring.name, {}).get("queues"):
                return None
            for queue in led[ring.name]["queues"]:
                count = queue["ready"] + queue["leased"] + queue["delayed"] + \
                    queue["behind"] + bool(queue.get("late_bytes"))
                if count and queue["name"] not in ring.kept:
                    left[f"{ring.name}/{queue['name']}"] = count
        return left

    def is_well(self) -> bool:
        for host, node in self.lab.nodes.items():
            if node.poll() is not None:
                self.failures.note("ended", host=host, status=node.returncode)
                self.lab.start(host)
                return False
        if not self.lab.are_whole(self.names):
            self.meta["last"] = "the members of the rings"
            return False
        for host in self.lab.hosts:
            status = self.lab.petal(host, "status")
            if status.returncode:
                self.meta["last"] = f"petal status at {host}"
                self.failures.note("not well", status=status.stdout,
                                   said=status.stderr)
                # A loss is a fault until it is confirmed. The judge decides whether it was allowed.
                self.lab.petal(host, "recover", "--confirm-loss")
                return False
        return True

    def is_drained(self) -> bool:
        self.signal_clients(signal.SIGUSR1)
        return not self.running(*rings.PRODUCERS) and self.left() == {}

    def is_over(self) -> bool:
        self.signal_clients(signal.SIGTERM)
        return not self.running()

    def is_agreed(self) -> bool:
        """Keeps what each node says of the rings. They are asked one after the other, and an
        epoch may begin in between: only a difference that stays is one."""
        self.meta["rings"] = {host: json.loads(
            self.lab.petal(host, "rings", "--json").stdout or "{}").get(
                "rings", []) for host in self.lab.hosts}
        views = [sorted((ring["name"], ring["epoch"], ring["primary"], ring["state"])
                        for ring in told) for told in self.meta["rings"].values()]
        return all(view and view == views[0] for view in views)

    def settle(self) -> None:
        """All has to be up some time after the last failure, and then drained."""
        begin = time.monotonic()
        if wait(self.is_well, FOR_EVER_S):
            self.meta["up_s"] = round(time.monotonic() - begin, 2)
        else:
            self.trouble(f"not all are up after {FOR_EVER_S} s")
        self.failures.note("well")
        time.sleep(1.5)
        begin = time.monotonic()
        if wait(self.is_drained, FOR_EVER_S):
            self.meta["drained_s"] = round(time.monotonic() - begin, 2)
            time.sleep(0.3)
        else:
            self.trouble(f"not drained after {FOR_EVER_S} s: {self.left()} "
                         f"left; these put: {self.running(*rings.PRODUCERS)}")
        if not wait(self.is_over, FOR_EVER_S):
            self.trouble(f"these clients hang: {self.running()}")
        self.meta["forgets_ids"] = self.lab.forgets_ids
        wait(self.is_agreed, FOR_EVER_S)

    def play(self) -> None:
        lab = self.lab
        self.begin()
        with (WORK / "events").open("w") as events:
            kind = Reshapes if self.meta["profile"] in RESHAPES else Failures
            self.failures = kind(
                lab, self.profile, self.names, self.draw,
                [process for _, process in self.clients], events)
            self.failures.note("begin", slow=list(lab.slow))
            if self.schedule:
                self.schedule.play(lab, self.failures)
            elif self.profile.change:
                getattr(Changes(lab, self.failures, self.seconds), self.profile.change)()
            else:
                self.failures.play_all(self.seconds)
            self.failures.undo()
            for host in lab.hosts:
                lab.set_clock(host, 0)
            lab.start()
            self.meta["trouble"] += self.failures.trouble
            self.failures.note("heal")
            self.settle()


def keep_notes(place: pathlib.Path) -> None:
    """For judge.py, and for people."""
    shutil.rmtree(place, ignore_errors=True)
    place.mkdir(parents=True)
    for path in WORK.iterdir():
        if path.is_file() and path.suffix != ".img" and path.name != "key":
            shutil.copy(path, place)


def conclude(meta: dict[str, Any], plants: bool) -> dict[str, Any]:
    """plants: also tell which planted faults the judge misses."""
    (WORK / "meta.json").write_text(json.dumps(meta))
    result: dict[str, Any] = {
        "up_s": meta.get("up_s"), "drained_s": meta.get("drained_s"),
        "last": meta.get("last"), "lab": meta.get("lab"), "messages": 0, "broken": {}}
    if not result["lab"]:
        verdict = judge.judge(WORK)
        result.update(messages=verdict.messages, broken=verdict.rules(),
                      first=verdict.broken[:3], waits=waits.measure(WORK))
    if plants and not result["lab"]:
        result["missed"] = [
            name for name, fault in plant.FAULTS.items()
            if fault.ring in meta["names"] and
            fault.rule not in judge.judge(WORK, name).rules()]
    return result


def end_with_input(lab: Lab) -> None:
    """When whoever started the run has ended, the run does, too."""
    sys.stdin.read()
    lab.release()
    os._exit(130)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--build", type=pathlib.Path, required=True)
    parser.add_argument("--profile", required=True)
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--seconds", type=float, required=True)
    parser.add_argument("--schedule", default="")
    parser.add_argument("--keep", type=pathlib.Path, required=True,
                        help="for the notes, if not all is well")
    parser.add_argument("--old", type=pathlib.Path)
    parser.add_argument("--plant", action="store_true")
    options = parser.parse_args()
    sh("mount", "-t", "tmpfs", "consistency", "/run")
    run = Run(options)
    threading.Thread(target=end_with_input, args=[run.lab],
                     daemon=True).start()
    try:
        run.play()
    except Trouble as error:
        run.meta["lab"] = str(error)
    finally:
        run.lab.release()
    result = conclude(run.meta, options.plant)
    late = max(result["up_s"] or 0, result["drained_s"] or 0) > BOUND_S
    if late or result["broken"] or result["lab"]:
        keep_notes(options.keep)
    print(json.dumps(result), flush=True)
    # Whatever still runs ends with the namespaces.
    os._exit(0)


if __name__ == "__main__":
    main()
