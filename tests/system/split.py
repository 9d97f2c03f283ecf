"""An operator splits rings."""

import glob
import os
import pathlib
import sys
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from petalith.queues import Client

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import same  # noqa: E402
from cluster import NODES, Cluster, until  # noqa: E402

KEYS = 40


def done(*words):
    result = nodes.run(2, "ring", *words)
    same((result.returncode, result.stderr if result.returncode else ""), (0, ""))
    return result.stdout


def refused(sentence, *words):
    result = nodes.run(2, "ring", *words)
    assert result.returncode != 0 and sentence in result.stderr, result


def shards_of(name):
    return {shard for shard in nodes.rings(2) if shard.split(".")[0] == name}


def shards_become_even_if_they_can():
    done("create", "bank", "--size", "256K")
    same(done("split", "bank"),
         "shard bank gave 32 of its 64 lanes to the new shard bank.32\nring bank has 2 shards\n")
    done("split", "bank", "--shards", "4")
    same(shards_of("bank"), {"bank", "bank.16", "bank.32", "bank.48"})
    same(done("split", "bank", "--shards", "4"), "ring bank has 4 shards\n")
    done("split", "bank.16")
    done("split", "bank", "--shards", "6")
    same(shards_of("bank"), {"bank", "bank.8", "bank.16", "bank.24", "bank.32", "bank.48"})


def wrong_wishes_are_refused():
    refused("cannot be merged", "split", "bank", "--shards", "5")
    refused("expected 'bank' in place of 'bank.16'", "split", "bank.16", "--shards", "8")
    refused("expected a number from 1 to 64", "split", "bank", "--shards", "65")
    refused("did you mean 'bank'?", "split", "bamk")
    done("create", "n" * 29)
    refused("expected at most 28", "split", "n" * 29)
    done("create", "kept", "--keep", "1d")
    refused("keeps a history", "split", "kept")
    done("create", "sqs-jobs-5f0c1e7a", "--queue", "messages")
    refused("is an SQS queue", "split", "sqs-jobs-5f0c1e7a")
    done("create", "full", *(f"--queue=q{n}" for n in range(23)))
    refused("one of these places for its outbox", "split", "full")
    for _ in range(3):
        done("split", "bank")
    refused("has a single lane", "split", "bank")


def open_ring(ring):
    return Client(f"{ring}@" + ",".join(f"c/{n}" for n in NODES))


def owned_queue_is_refused_until_it_is_free():
    done("create", "owned", "--size", "256K")
    with open_ring("owned") as client:
        queue = client.queue("owned")
        queue.own()
        refused("a program owns queue 'owned'", "split", "owned")
        queue.disown()
        done("split", "owned")


def body(key, number):
    return f"{key} {number} ".encode().ljust(1000, b".")


def expect_in_order(queue, count):
    """Key 0 stands for the messages without a key."""
    found = {key: [] for key in range(KEYS)}
    while batch := queue.take_many(256, 30 if sum(map(len, found.values())) < KEYS * count else 1):
        for message in batch:
            key, number, _ = bytes(message.data).split()
            found[int(key)].append(int(number))
        queue.client.ack(batch)
    found[0].sort()
    for key, numbers in found.items():
        same((key, numbers), (key, list(range(count))))


def restart(**variables):
    with mock.patch.dict(os.environ, LD_PRELOAD=sys.argv[2], **variables), nodes.all_down():
        pass


def backlog_on_disk_survives_a_restart(ring, outcome, **variables):
    """The shards rewrite their packs at once, so only a log can show how they got them."""
    links = pathlib.Path(f"{ring}.links").absolute()
    restart(PETAL_SLOW_LINKS=str(links), **variables)
    until("all rings are whole", nodes.is_whole)
    nodes.must("spill", "on")
    done("create", ring, "--size", "1M")
    with open_ring(ring) as client:
        for key in range(KEYS):
            client.queue(ring).put_many([body(key, n) for n in range(100)], key=key)
    done("split", ring, "--shards", "3")
    until(f"a pack is {outcome}", lambda: outcome in links.read_text(encoding="ascii"))
    restart(PETAL_SLOW_NO_LINKS="1")
    with open_ring(ring) as client:
        expect_in_order(client.queue(ring), 100)
    until("no pack is left", lambda: not glob.glob("c/*/packs/*/*"))


def programs_go_on_meanwhile():
    done("create", "busy", "--size", "4M")
    with open_ring("busy") as client, ThreadPoolExecutor() as pool:
        queue, count = client.queue("busy"), 0
        split = pool.submit(done, "split", "busy", "--shards", "4")
        while not split.done():
            for key in range(KEYS):
                queue.put(body(key, count), key=key)
            count += 1
        split.result()
        expect_in_order(queue, count)


os.mkdir("c")
with Cluster(sys.argv[1], os.path.abspath("c")) as nodes:
    shards_become_even_if_they_can()
    wrong_wishes_are_refused()
    owned_queue_is_refused_until_it_is_free()
    backlog_on_disk_survives_a_restart("linked", "linked")
    backlog_on_disk_survives_a_restart("copied", "refused", PETAL_SLOW_NO_LINKS="1")
    programs_go_on_meanwhile()
