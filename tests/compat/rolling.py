#!/usr/bin/env python3
"""Upgrades a cluster of release 5 node by node, while old and new clients use it.

    tests/apart tests/compat/rolling.py PETAL [OLD_PETAL]

Without OLD_PETAL, the release is built from the repository's history.

Producers, workers and consumers of both releases reach the ring through fronts and through
directories. After each node's upgrade, the primary moves to every node and is then killed. Each
producer must make progress after each event, and each line must arrive as exactly one message.

Durable actors are served by workers of both releases, in C and Python (tallies.py). Each first
inherits the other release's states, ids, timers and waiting messages. Then all serve together.

Two further rings are split while the cluster has nodes of both releases (splits.py).

A receipt of the old release must stay valid, and so must client keys that either release has added.
"""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path[:0] = [str(ROOT / "tests/system"), str(ROOT / "tests/proofs/sqs")]
import wire  # noqa: E402
from checks import Failed, until  # noqa: E402
from petals import NODES, READY_S, Petals  # noqa: E402
from splits import Splits  # noqa: E402
from tallies import RING, Tallies  # noqa: E402

RELEASE = "305ede89"
TARGETS = ("fabric/petal", "fabric/petald", "fabric/front/petal-front",
           *(f"rings/bindings/python/petalith/_{name}.abi3.so"
             for name in ("core", "queues", "actors")))
BACKLOG = 50  # lines of a producer that are in flight at most
PLAN = """[pipeline]
ring = jobs
nodes = {}
memory = 2M
queues = front, dirs, backup, out
[queue front]
known_ids = 0
[queue dirs]
known_ids = 16384
[queue backup]
known_ids = 0
[worker copy]
take = front 1, dirs 1, backup 1
put = out
kept = yes
command = cat
"""


def build_release(place):
    source = subprocess.run(f"git archive {RELEASE}", shell=True, cwd=ROOT, capture_output=True,
                            check=False)
    if source.returncode:
        print(f"rolling: this copy of the repository lacks commit {RELEASE}")
        sys.exit(77)
    place.mkdir()
    subprocess.run(["tar", "-x"], input=source.stdout, cwd=place, check=True)
    for command in ("meson setup build --buildtype=plain -Dtests=disabled -Dbench=disabled",
                    f"ninja -C build {' '.join(TARGETS)}"):
        ran = subprocess.run(command.split(), cwd=place, capture_output=True, text=True,
                             check=False)
        if ran.returncode:
            sys.exit(f"rolling: {command}: {ran.stdout[-2000:]}")
    return place / "build/fabric/petal"


class Load:
    def __init__(self):
        self.children, self.producers, self.threads = [], [], []
        self.sent = {}  # by producer: its number of lines
        self.names = {}  # by producer and line: the names of the messages that had it
        self.ends = threading.Event()

    def start(self, title, *command, **pipes):
        with open(f"{title}.log", "ab") as log:
            self.children.append(subprocess.Popen(command, stderr=log, text=True, **pipes))
        return self.children[-1]

    def in_thread(self, work):
        self.threads.append(threading.Thread(target=work, daemon=True))
        self.threads[-1].start()

    def produce(self, title, petal, way):
        def feed():
            while not self.ends.wait(0.01):
                if self.sent[title] - len(self.names[title]) < BACKLOG:
                    print(title, self.sent[title], file=child.stdin, flush=True)
                    self.sent[title] += 1
            child.stdin.close()

        self.sent[title], self.names[title] = 0, {}
        child = self.start(f"put-{title}", petal, "put", "--patience=forever", f"{way}.pipeline",
                           way, stdin=subprocess.PIPE)
        self.producers.append(child)
        self.in_thread(feed)

    def consume(self, title, petal, way):
        def read():
            for line in child.stdout:
                name, producer, number = line.split()
                self.names[producer].setdefault(int(number), set()).add(name)

        self.start(f"run-{title}", petal, "run", f"{way}.pipeline", stdout=subprocess.DEVNULL)
        remove = ["--remove"] if title.startswith("new") else []  # release 5 refuses it here
        child = self.start(f"take-{title}", petal, "take", *remove, "--follow", "--names",
                           "--patience=forever", f"{way}.pipeline", "out", stdout=subprocess.PIPE)
        self.in_thread(read)

    def await_progress(self, event):
        def has_come(title, number):
            for child in self.children:
                if child.poll() is not None:
                    raise Failed(f"after {event}, {child.args} ends with {child.returncode}")
            return max(list(self.names[title]), default=-1) >= number

        for title, number in list(self.sent.items()):
            until(f"{title} goes on after {event}", lambda: has_come(title, number))

    def finish(self):
        self.ends.set()
        for child in self.producers:
            if child.wait(READY_S):
                raise Failed(f"{child.args} ends with {child.returncode}")
        for title, count in self.sent.items():
            until(f"all lines of {title} have come", lambda: len(self.names[title]) == count)

    def stop(self):
        self.ends.set()
        for child in self.children:
            child.terminate()
        for child in self.children:
            child.wait()
        for thread in self.threads:
            thread.join()


def ask(petal, *arguments):
    def succeeds():
        ran = subprocess.run([petal, *arguments], capture_output=True, text=True, check=False)
        Path("command.log").write_text(ran.stderr)
        return ran.returncode == 0 and ran

    return until(f"petal {' '.join(arguments)} succeeds", succeeds).stdout


def add_key(petal, name, node):
    return json.loads(ask(petal, "client", "add", name, "--all", "*", "--json", "--dir", str(node)))


def sqs(petals, key, action, **request):
    def answer():
        address = petals.switch.places(1)[2].split(":")
        try:
            return [wire.Client(*address, (key["id"], key["secret"]))(action, **request)]
        except wire.Refused as refusal:
            if str(refusal) != "ServiceUnavailable":
                raise Failed(f"{action} ends with {refusal}") from None
            return None

    return until(f"{action} is served", answer)[0]


def receive_one(petals, key):
    url = sqs(petals, key, "CreateQueue", QueueName="slow")["QueueUrl"]
    sqs(petals, key, "SendMessage", QueueUrl=url, MessageBody="a long job")
    got = sqs(petals, key, "ReceiveMessage", QueueUrl=url, WaitTimeSeconds=20,
              VisibilityTimeout=3600)
    return {"QueueUrl": url, "ReceiptHandle": got["Messages"][0]["ReceiptHandle"]}


def check_receipt(petals, new, key, receipt):
    """A lease has its epoch only modulo 8."""
    ring = sqs(petals, key, "GetQueueAttributes", QueueUrl=receipt["QueueUrl"],
               AttributeNames=["PetalRing"])["Attributes"]["PetalRing"]
    for _ in range(8):
        primary = petals.await_whole([ring])[ring]
        ask(new, "ring", "move", ring, "--primary", str(primary % 3 + 1), "--dir", str(primary))
    sqs(petals, key, "ChangeMessageVisibility", VisibilityTimeout=60, **receipt)


def upgrade(petals, load, tallies, old, new):
    def settle(event):
        load.await_progress(event)
        tallies.await_progress(event)
        return petals.await_whole(["jobs", RING])["jobs"]

    def restart(node, number):
        petals.send(number, node)
        petals.running[node].wait(READY_S)
        petals.petald = (new if node <= upgraded else old).with_name("petald")
        petals.start(node)

    petals.start(*NODES)
    key = ask(old, "client", "add", "app", "--all", "jobs", "--all", RING, "--all", "stock*",
              "--dir", "1")
    os.environ.update(re.findall(r"(PETAL_KEY_\w+)='?([^'\n]*)", key))
    ways = {"front": "petal://" + ",".join(petals.switch.places(node)[2] for node in NODES),
            "dirs": ", ".join(petals.dirs()), "backup": petals.dirs()[1]}
    for way, nodes in ways.items():
        Path(f"{way}.pipeline").write_text(PLAN.format(nodes))
    tallies.begin(ways["front"], ",".join(petals.dirs()))
    splits = Splits(petals, tallies, ways["front"])
    splits.begin()
    for release, petal in ("old", old), ("new", new):
        for way in "front", "dirs":
            load.consume(f"{release}-{way}", petal, way)
        petals.await_whole(["jobs"])
        for way in ways:
            load.produce(f"{release}-{way}", petal, way)
    keys = [add_key(old, "sqs", 1)]
    receipt = receive_one(petals, keys[0])
    settle("the start")
    for upgraded in NODES:
        restart(upgraded, signal.SIGTERM)
        primary = settle(f"the upgrade of node {upgraded}")
        if upgraded == 2:
            splits.split()
        keys += [add_key(new, f"key-{upgraded}-{node}", node) for node in (1, 3)]
        # The first primary that is killed is an old node, and the others are new.
        for node in NODES if upgraded == 1 else reversed(NODES):
            if node != primary:
                ask(new, "ring", "move", "jobs", "--primary", str(node), "--dir", str(primary))
                primary = settle(f"a move to node {node}, with {upgraded} new nodes")
        restart(primary, signal.SIGKILL)
        settle(f"the death of node {primary}, with {upgraded} new nodes")
    print(f"rolling: {tallies.finish()} answers of durable actors, once each")
    load.finish()
    if dead := ask(new, "take", "dirs.pipeline", "dead"):
        raise Failed(f"there are dead letters: {dead[:200]}")
    load.stop()
    if twice := [(title, number) for title, lines in load.names.items()
                 for number, names in lines.items() if len(names) > 1]:
        raise Failed(f"{len(twice)} lines arrive twice: {twice[:5]}")
    splits.finish()
    check_receipt(petals, new, keys[0], receipt)
    for key in keys:
        sqs(petals, key, "ListQueues")
    if any(ends := petals.end()):
        raise Failed(f"the nodes end with {ends}")


def main():
    new, *given = (Path(each).resolve() for each in sys.argv[1:])
    os.environ.pop("PETAL_URL", None)
    # Meson points it at today's libraries, but each petald needs those of its own release.
    os.environ.pop("LD_LIBRARY_PATH", None)
    with tempfile.TemporaryDirectory(prefix="petal-rolling.") as folder:
        os.chdir(place := Path(folder))
        old = given[0] if given else build_release(place / "release")
        petals, load = Petals(old.with_name("petald"), place), Load()
        tallies = Tallies({"old": old, "new": new}, ask)
        petals.petal = new
        petals.configure(suspect_beats=100, journal_bytes="64M")  # room for an SQS queue
        try:
            upgrade(petals, load, tallies, old, new)
        except Failed as failure:
            petals.last_words(print)
            sys.exit(f"rolling: {failure}")
        finally:
            tallies.stop()
            load.stop()
            petals.destroy()
    print(f"rolling: {sum(load.sent.values())} lines of {len(load.sent)} producers, once each")


main()
