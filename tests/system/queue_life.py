"""An operator limits, purges and removes queues, while clients have them open."""

import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import same  # noqa: E402
from cluster import LIMIT_S, NODES, Cluster, until  # noqa: E402
from petalith.queues import BusyError, Client, RemovedError  # noqa: E402

DEEP = 3000  # messages of 1 KiB, in a ring of 1 MiB
PLACES = 24


def connect(ring, timeout=LIMIT_S):
    return Client(f"{ring}@" + ",".join(f"c/{n}" for n in NODES), timeout=timeout)


def done(*words):
    result = nodes.run(2, "ring", *words)
    same((result.returncode, result.stderr if result.returncode else ""), (0, ""))


def refused(sentence, *words):
    result = nodes.run(3, "ring", *words)
    assert result.returncode == 1 and sentence in result.stderr, result


def raises(error, call):
    try:
        call()
    except error:
        return
    raise AssertionError(f"expected {error.__name__}")


def waiting(client):
    queue = client.look()["queues"][0]
    return queue["ready"], queue["delayed"]


def purge_counts_the_disk():
    with connect("jobs") as client:
        client.create(size=1 << 20)
        jobs = client.queue()
        jobs.put_many([bytes(1024)] * DEEP)
        jobs.put(b"later", delay=86400)
        until("look() counts the backlog", lambda: waiting(client) == (DEEP, 1))
        until("the idle ring is not full", lambda: "is full" not in nodes.run(1, "status").stdout)
        refused(f"{DEEP + 1} messages wait in queue 'jobs' (1 delayed)", "purge", "jobs")
        refused("its last queue", "remove", "jobs", "--yes")
        done("purge", "jobs", "--yes")
        jobs.put(b"new")
        same(jobs.take(LIMIT_S).data, b"new")


def limit_stops_one_queue():
    with connect("shop") as client:
        client.create("orders", "returns")
        orders, returns = client.queue("orders"), client.queue("returns")
        orders.put_many([bytes(1024)] * 100)
        done("limit", "shop", "orders", "64K")
        until("status names the queue",
              lambda: "the backlog of orders is at its limit" in nodes.run(1, "status").stdout)
        with connect("shop", timeout=1) as hasty:
            raises(BusyError, lambda: hasty.queue("orders").put(b"more"))
        returns.put(b"other")
        done("limit", "shop", "orders", "off")
        orders.put(b"more")
        refused("1 message waits in queue 'returns'", "remove", "shop", "returns")
        refused("expected a consumer group", "unfollow", "shop", "returns", "--yes")
        done("remove", "shop", "returns", "--yes")
        raises(RemovedError, lambda: returns.put(b"late"))
        assert "unused" not in nodes.run(1, "rings").stdout


def places_are_used_again():
    with connect("events") as client:
        client.create("events:keep=7d", size=1 << 20)
        client.queue().put(b"first")
        removed = []
        for _ in range(PLACES + 3):
            done("follow", "events", "replay", "--from", "start")
            group = client.queue("replay")
            for old in removed:
                raises(RemovedError, lambda old=old: old.take(0))
            same(group.take(LIMIT_S).data, b"first")
            done("unfollow", "events", "replay", "--yes")
            same(nodes.rings(nodes.rings(2)["events"]["primary"])["events"]["state"], "open")
            removed.append(group)


def name_is_free_after_a_deletion():
    for _ in range(20):
        with connect("again") as client:
            client.create(size=1 << 20)
            client.queue().put(b"one")
        until("it is deleted",
              lambda: nodes.run(2, "ring", "delete", "again", "--yes").returncode == 0)


os.mkdir("c")
with Cluster(sys.argv[1], os.path.abspath("c")) as nodes:
    until("backlogs spill", lambda: nodes.run(1, "spill").stdout.startswith("on:"))
    purge_counts_the_disk()
    limit_stops_one_queue()
    places_are_used_again()
    name_is_free_after_a_deletion()
