"""Each node refuses to delete a ring that holds data, and gives the exact counts."""

import os
import pathlib
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import same  # noqa: E402
from cluster import LIMIT_S, NODES, Cluster, until  # noqa: E402
from petalith.actors import Actor, Actors  # noqa: E402
from petalith.queues import Client  # noqa: E402

DEEP = 3000  # messages of 1 KiB, in a ring of 1 MiB


class Account(Actor):
    balance = 0

    def deposit(self, amount):
        self.balance += amount


def address(ring):
    return f"{ring}@" + ",".join(f"c/{n}" for n in NODES)


def refused(ring, contents):
    for n in NODES:
        until("the ring is closed", lambda: "has the ring open" not in nodes.run(
            n, "ring", "delete", ring).stderr)
        done = nodes.run(n, "ring", "delete", ring)
        same((done.returncode, done.stderr.splitlines()[-1:]),
             (1, [f"petal: {contents}; --yes (in a program: discard) "
                  "deletes the ring with all of that"]))


def deleted(ring, *options):
    # A node may not have noticed yet that the client has closed the ring.
    until(f"{ring} is deleted",
          lambda: nodes.run(2, "ring", "delete", ring, *options).returncode == 0)


def backlog_on_disk(ring, delay, contents):
    with Client(address(ring), timeout=LIMIT_S) as client:
        client.create(size=1 << 20)
        client.queue().put_many([bytes(1024)] * DEEP, delay=delay)
    assert any("on_disk" in nodes.rings(n)[ring] for n in NODES), "nothing is on disk"
    refused(ring, contents)
    deleted(ring, "--yes")


def states():
    with Actors(address("bank")) as worker, Actors(address("bank")) as bank:
        serving = threading.Thread(target=worker.serve, args=(Account,))
        serving.start()
        for n in range(20):
            bank.ask(Account, f"n{n}").deposit(100)
        worker.stop()
        serving.join()
    # One more state says that a worker has served the kind.
    refused("bank", "ring 'bank' holds 21 states")
    deleted("bank", "--yes")


def history():
    with Client(address("events"), timeout=LIMIT_S) as client:
        client.create("events:keep=7d")
        client.queue().put_many([b"one", b"two"])
        client.queue().take(LIMIT_S).ack()
    refused("events", "1 message waits in ring 'events', and it holds a history of 2 messages")
    with Client(address("events"), timeout=LIMIT_S) as client:
        client.queue().take(LIMIT_S).ack()
    refused("events", "ring 'events' holds a history of 2 messages")
    deleted("events", "--yes")


def drained_backlog():
    with Client(address("drained"), timeout=LIMIT_S) as client:
        client.create(size=1 << 20)
        queue, left = client.queue(), DEEP
        queue.put_many([bytes(1024)] * DEEP)
        while left:
            messages = queue.take_many(256, LIMIT_S)
            assert messages, f"{left} messages are missing"
            client.ack(messages)
            left -= len(messages)
    deleted("drained")


os.mkdir("c")
with Cluster(sys.argv[1], os.path.abspath("c")) as nodes:
    until("backlogs spill", lambda: nodes.run(1, "spill").stdout.startswith("on:"))
    backlog_on_disk("jobs", 0, f"{DEEP} messages wait in ring 'jobs'")
    backlog_on_disk("later", 86400, f"{DEEP} messages wait in ring 'later' ({DEEP} delayed)")
    states()
    history()
    drained_backlog()
