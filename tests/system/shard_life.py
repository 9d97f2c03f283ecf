"""An operator creates, changes and deletes rings with shards."""

import concurrent.futures
import errno
import json
import os
import pathlib
import signal
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import same  # noqa: E402
from cluster import LIMIT_S, NODES, Cluster, until  # noqa: E402
from petalith.queues import Client, Output  # noqa: E402

KEYS = 40


def connect(ring, node=None):
    dirs = [f"c/{n}" for n in NODES if node in (None, n)]
    return Client(f"{ring}@" + ",".join(dirs), timeout=LIMIT_S)


def connect_by_key(ring, *rights):
    key_id, secret = nodes.add_key(ring.replace(".", "-"), *rights)
    return Client(f"petal://127.0.0.1:{nodes.port}/{ring}", key_id=key_id, key_secret=secret,
                  timeout=LIMIT_S)


def done(*words):
    result = nodes.run(2, "ring", *words)
    same((result.returncode, result.stderr if result.returncode else ""), (0, ""))
    return result.stdout


def refused(sentence, *words):
    result = nodes.run(3, "ring", *words)
    assert result.returncode != 0 and sentence in result.stderr, result


def shards_of(name, node=2):
    rings = nodes.ask(node, op="rings")["rings"]
    return {ring["name"]: ring for ring in rings if ring["name"].split(".")[0] == name}


def shards_get_their_own_primaries():
    done("create", "bank", "--shards", "3")
    shards = shards_of("bank")
    same(sorted(shards), ["bank", "bank.21", "bank.42"])
    same(sorted(shard["primary"] for shard in shards.values()), [1, 2, 3])
    refused("exists already", "create", "bank", "--shards", "2")


def wrong_wishes_are_refused():
    refused("expected a number from 1 to 64", "create", "many", "--shards", "65")
    refused("expected at most 28", "create", "n" * 29, "--shards", "2")
    refused("cannot span shards", "create", "kept", "--shards", "2", "--keep", "1d")
    refused("expected 1 to 31 letters", "create", "bank.5")
    refused("expected 1 to 31 letters", "create", "fake", "--queue", "lanes.0-32")


def queues_of(name):
    shard = nodes.ask(2, op="rings", only=name)["rings"][0]
    return [queue["name"] for queue in shard.get("queue_names") or shard["queues"]]


def queues_follow_the_first_shard():
    def add(node, name, queue):
        return nodes.ask(node, op="ring-queue", name=name, queue={"name": queue, "lease_ns": 10**9})

    def is_added():
        return add(shards_of("bank")["bank"]["primary"], "bank", "audit")["ok"]

    until("the first shard has the queue", is_added)
    until("all shards have it", lambda: all(
        queues_of(shard)[3:] == ["audit"] for shard in shards_of("bank")))
    assert "without a dot" in add(1, "bank.21", "other")["message"]
    first = shards_of("bank")["bank"]["primary"]
    same(add(first, "bank", "audit")["error"], -errno.EEXIST)
    assert "a new name" in add(first, "bank", "lanes.0-8")["message"]


def changes_span_the_shards():
    def sizes():
        return [shard["data_bytes"] >> 20 for _, shard in sorted(shards_of("bank").items())]

    assert "in each shard" in done("resize", "bank", "--size", "2M")
    same(sizes(), [2, 2, 2])
    done("resize", "bank.21", "--size", "1M")
    same(sizes(), [2, 1, 2])
    assert "in each shard" in done("limit", "bank", "1G")
    assert "in each shard" not in done("limit", "bank.42", "2G")
    done("move", "bank.42", "--primary", "1")
    until("it has moved", lambda: shards_of("bank")["bank.42"]["primary"] == 1)
    same(nodes.run(1, "recover", "bank").stderr.count("petal recover: ring 'bank"), 3)


def other_changes_are_refused():
    refused("cannot span shards", "keep", "bank", "1d")
    refused("cannot span shards", "follow", "bank", "late", "--from", "start")
    refused("without a dot", "remove", "bank.21", "audit", "--yes")
    assert "keeps its place" in nodes.ask(1, op="queue-purge", name="bank", queue="audit",
                                          delete=True, drain=True, shards=True,
                                          discard=True)["message"]
    refused("has no queue", "purge", "bank", "lanes.0-21", "--yes")
    refused("only with its ring", "delete", "bank.21", "--yes")
    refused("only with its ring", "delete", "bank.21")
    for words in ["status", "bank.21"], ["take", "bank.21", "bank"]:
        ran = subprocess.run([nodes.petal, *words], capture_output=True, text=True, check=False)
        assert "expected its ring 'bank'" in ran.stderr, ran
    for request in ({"op": "queue-purge", "queue": "bank", "discard": True}, {"op": "ring-delete"},
                    {"op": "ring-resize", "data_bytes": 1 << 20}):
        assert "does not know" in nodes.ask(1, name="bank", **request)["message"]
    assert "need fabric/client.h" in nodes.ask(1, op="ring-open", name="bank")["message"]
    same(nodes.ask(1, op="queue-purge", name="bank", queue="lanes.0-21", shards=True)["message"],
         "the ring has no such queue")


def deletion_takes_all_shards():
    done("delete", "bank")
    same(shards_of("bank"), {})
    done("create", "bank")
    same(list(shards_of("bank")), ["bank"])


def many_programs_create_one_ring():
    def create(node):
        with connect("shop", node) as client:
            client.create(size=1 << 20, shards=8)
            for key in range(1, KEYS + 1):
                client.queue().put(b"order", key=key)

    with concurrent.futures.ThreadPoolExecutor(2 * len(NODES)) as pool:
        list(pool.map(create, 2 * NODES))
    same(len(shards_of("shop")), 8)


def counts_and_purges_have_all_shards():
    total = 2 * len(NODES) * KEYS
    refused(f"{total} messages wait in ring 'shop'", "delete", "shop")
    assert f"had {total} messages" in done("purge", "shop", "--yes")
    until("all shards are empty",
          lambda: "is empty" in nodes.run(1, "ring", "purge", "shop").stderr)
    with connect("shop.56") as shard:
        shard.queue("shop").put(b"in the last shard")
    refused("1 message waits in ring 'shop'", "delete", "shop")


def a_purge_takes_the_waiting_sends():
    done("create", "jam", "--shards", "2", "--size", "1M", "--queue", "in", "--queue", "out")
    done("limit", "jam.32", "out", "1K")
    with connect("jam") as client:
        with connect("jam.32") as shard:
            shard.queue("out").put(bytes(2000))
        until("the limit is reached", lambda: "at its limit" in nodes.run(1, "status").stdout)
        client.queue("in").put(b"for the first shard", key=2)
        client.forward([client.queue("in").take(LIMIT_S)],
                       [Output("out", bytes(100), key=key) for key in range(1, KEYS + 1)])
        until("sends wait", lambda: client.look()["sending"] > 0)
        done("purge", "jam", "out", "--yes")
        until("no send waits", lambda: client.look()["sending"] == 0)
        same(client.queue("out").take(0), None)
    done("delete", "jam")


def a_group_is_removed_after_a_split():
    done("create", "store", "--queue", "orders", "--queue", "audit:follows=orders")
    done("split", "store")
    with connect("store") as client:
        for key in range(1, KEYS + 1):
            client.queue("orders").put(b"before", key=key)
        client.queue("audit").take(LIMIT_S)
        refused(f"{KEYS} messages", "unfollow", "store", "audit")
        done("unfollow", "store", "audit", "--yes")
        for key in range(1, KEYS + 1):
            client.queue("orders").put(b"after", key=key)
        same([(queue["name"], queue["ready"] + queue["behind"])
              for queue in client.look()["queues"][:2]], [("orders", 2 * KEYS), ("", 0)])
    for shard in shards_of("store"):
        assert "audit" not in queues_of(shard)
    for node in NODES:
        assert "unused-queue" not in nodes.run(node, "rings", "--metrics").stdout
    done("delete", "store", "--yes")


def a_new_queue_works_at_once():
    first = shards_of("shop")["shop"]["primary"]
    with connect("shop") as client:
        client.queue().put(b"opens the shards")
        for name in "abc":
            until("it is added", lambda name=name: nodes.ask(
                first, op="ring-queue", name="shop", queue={"name": name, "lease_ns": 10**9})["ok"])
            for key in range(1, KEYS + 1):
                client.queue(name).put(b"early", key=key)


def a_key_reaches_all_shards_but_no_outbox():
    with connect_by_key("shop", "--put", "shop/shop") as client:
        for key in range(1, KEYS + 1):
            client.queue().put(b"remote", key=key)
    with connect_by_key("shop.8", "--all", "*") as shard:
        try:
            shard.queue("lanes.8-16").take(0)
        except PermissionError as error:
            assert "only for its nodes" in str(error), error
        else:
            raise AssertionError("a key has reached the outbox")


def petal_run_creates_shards():
    dirs = ", ".join(nodes.dirs())

    def run(shards):
        pathlib.Path("words.pipeline").write_text(
            f"[pipeline]\nring = words\nqueues = lines\nshards = {shards}\nmemory = 1M\n"
            f"nodes = {dirs}\n[worker count]\ntake = lines\ncommand = wc\n")
        return subprocess.run([nodes.petal, "run", "--until-done", "words.pipeline"], check=True,
                              timeout=LIMIT_S, capture_output=True, text=True).stderr

    assert "the ring keeps" not in run(2)
    assert "keeps the 2 shards that it has; petal ring split words --shards 4" in run(4)
    assert "cannot be merged" in run(1)
    same(sorted(shards_of("words")), ["words", "words.32"])
    shown = subprocess.run([nodes.petal, "rings", "words.pipeline"], capture_output=True, text=True,
                           timeout=LIMIT_S, check=False)
    assert shown.stderr == "" and "ring words: 2 shards" in shown.stdout, shown


def the_ring_of_petal_runs_own_nodes_can_be_split():
    def petal(*words, **more):
        return subprocess.run([sys.argv[1], *words], check=True, timeout=LIMIT_S, text=True, **more)

    pathlib.Path("own.pipeline").write_text(
        "[pipeline]\nring = own\nqueues = lines\n[worker count]\ntake = lines\ncommand = wc\n")
    with subprocess.Popen([sys.argv[1], "run", "own.pipeline"]) as run:
        try:
            petal("put", "own.pipeline", "lines", input="a line\n")
            petal("ring", "split", "own.pipeline")
        finally:
            run.terminate()


def petal_run_starts_beside_a_closed_shard():
    """Only five nodes can lose two members of one shard, and keep their registry."""
    def petal(*words, check=True):
        return subprocess.run([sys.argv[1], *words], check=check, timeout=LIMIT_S, text=True,
                              stdout=subprocess.PIPE).stdout

    def status_of(node):
        return json.loads(petal("status", "--json", "--dir", f"petalith/{node}", check=False))

    petal("init", "-n", "5", "--journal", "64M")
    petal("up")
    try:
        petal("ring", "create", "five", "--shards", "2", "--size", "1M", "--dir", "petalith/a")
        shards = {ring["name"]: {"abcde"[each["node"] - 1] for each in ring["members"]}
                  for ring in status_of("a")["rings"]}
        first, second = shards["five"], shards["five.32"]
        lost = sorted(first, key=lambda node: node in second)[:2]
        assert len(second - set(lost)) >= 2, (first, second)
        dirs = ",".join(os.path.abspath(f"petalith/{node}")
                        for node in "abcde" if node not in lost)
        pathlib.Path("five.pipeline").write_text(
            f"[pipeline]\nring = five\nqueues = five\nnodes = {dirs}\n"
            "[worker copy]\ntake = five\ncommand = touch served\n")
        pids = {node: status_of(node)["pid"] for node in lost}
        for node in lost:
            os.kill(pids[node], signal.SIGKILL)
        with subprocess.Popen([sys.argv[1], "run", "five.pipeline"], stderr=subprocess.PIPE,
                              text=True) as run:
            try:
                with Client(f"five@{dirs}", timeout=LIMIT_S) as client:
                    client.queue().put(b"for the second shard", key=1)
                until("a worker has served it", lambda: os.path.exists("served"))
                assert any("shard 'five' does not answer" in line for line in run.stderr)
            finally:
                run.terminate()
    finally:
        petal("down")


os.mkdir("c")
with Cluster(sys.argv[1], os.path.abspath("c")) as nodes:
    shards_get_their_own_primaries()
    wrong_wishes_are_refused()
    queues_follow_the_first_shard()
    changes_span_the_shards()
    other_changes_are_refused()
    deletion_takes_all_shards()
    many_programs_create_one_ring()
    counts_and_purges_have_all_shards()
    a_purge_takes_the_waiting_sends()
    a_group_is_removed_after_a_split()
    a_new_queue_works_at_once()
    a_key_reaches_all_shards_but_no_outbox()
    petal_run_creates_shards()
the_ring_of_petal_runs_own_nodes_can_be_split()
petal_run_starts_beside_a_closed_shard()
