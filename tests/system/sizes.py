"""Rings that size themselves, on real nodes: see sizes.sh."""

import os
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
import cluster  # noqa: E402
import script  # noqa: E402
import wire  # noqa: E402
from checks import same  # noqa: E402
from cluster import LIMIT_S, until  # noqa: E402
from petalith.queues import Client, Output  # noqa: E402

PETAL, *chosen = sys.argv[1:]
LEAST, FULL = 256 << 10, 16 << 20
GRACE_S = 10  # of a lease whose holder does not step in a new epoch


def client(ring, timeout=LIMIT_S):
    return Client(f"{ring}@" + ",".join(f"{nodes.place}/{n}" for n in cluster.NODES),
                  timeout=timeout)


def size(ring):
    return nodes.rings(1)[ring]["data_bytes"]


def drain(one, name=None):
    found, queue = [], one.queue(name)
    while messages := queue.take_many(64, 0):
        assert not any(each.redelivered for each in messages)
        found += [bytes(each.data) for each in messages]
        one.ack(messages)
    return found


def backlog():
    """A ring holds as much as one of the full size, and its programs see that size."""
    texts = [b"%1024d" % n for n in range(4500)]
    with client("backlog") as one:
        one.create()
        same(size("backlog"), LEAST)
        look = one.look()
        same([look["data_bytes"], look["queues"][0]["slots"], look["queues"][0]["known_ids"]],
             [FULL, 4096, 16384])
        one.queue().put_many(texts)
        same(size("backlog"), FULL)
        same(drain(one), texts)


def long():
    """Puts and results wait for the size that they need, also through a front."""
    key = nodes.add_key("long")
    with Client(f"petal://127.0.0.2:{nodes.port}/long", key_id=key[0], key_secret=key[1],
                timeout=LIMIT_S) as one:
        until("the key is known", lambda: works(one.create))
        queue, longest = one.queue(), one.look()["length_max"]
        queue.put(b"a" * 100_000)
        queue.take(LIMIT_S).forward("long", b"b" * 9_000_000)
        same([len(data) for data in drain(one)], [9_000_000])
        same(one.look()["length_max"], longest)
        assert not works(lambda: queue.put(b"c" * (longest + 1)))


def works(call):
    try:
        call()
    except OSError:
        return False
    return True


def ids():
    """A ring whose consumers keep up grows for its ids alone, and forgets none."""
    with client("ids") as one:
        one.create()
        for again in False, True:
            for start in range(0, 6000, 100):
                one.forward([], [Output("ids", "x", id=n + 1) for n in range(start, start + 100)])
                same(len(drain(one)), 0 if again else 100)


def polls():
    """A take without a wait finds its queue empty through resizes, and never fails."""
    with client("polls") as one:
        one.create()
        for bytes_ in ["1M", "2M"] * 3:
            with subprocess.Popen([PETAL, "ring", "resize", "polls", "--size", bytes_,
                                   "--dir", "1"], stdout=subprocess.DEVNULL) as resize:
                while resize.poll() is None:
                    same(one.queue().take_many(1, 0), [])
            same(resize.returncode, 0)


WORKER = """
import sys
from petalith.queues import Client
with Client(sys.argv[1], timeout=float(sys.argv[2])) as client:
    messages = [client.queue().take(float(sys.argv[2])) for _ in range(2)]
    print(flush=True)
    sys.stdin.read()
"""


def lose_worker(ring, sizes, end):
    """The leases of a worker end with it, although it has made no call since a resize."""
    address = f"{ring}@" + ",".join(f"{nodes.place}/{n}" for n in cluster.NODES)
    with client(ring) as one, client(ring) as busy, client(ring) as moving:
        one.create(size=1 << 20, lease=10 * LIMIT_S)
        queue, kept = one.queue(), []
        for key, other in enumerate([busy, moving], 1):
            queue.put("kept", key=key)
            kept.append(other.queue().take(LIMIT_S))
        queue.put("plain")
        queue.put("keyed", key=3)
        with subprocess.Popen([sys.executable, "-c", WORKER, address, str(LIMIT_S)],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as worker:
            same(worker.stdout.readline(), b"\n")
            for bytes_ in sizes:
                petal("ring", "resize", ring, "--size", bytes_, "--dir", "1")
                same(moving.queue().take_many(1, 0), [])
            end(worker)
        # The last heartbeat may be a second old.
        due, back = time.monotonic() + GRACE_S - 2, []
        while len(back) < 2:
            assert time.monotonic() < due, "the leases wait for the grace time"
            back += queue.take_many(4, 0.5)
        same(sorted(bytes(each.data) for each in back), [b"keyed", b"plain"])
        same(queue.take_many(1, 0), [])
        for message in kept + back:
            message.ack()


def killed():
    lose_worker("killed", ["2M", "1M"], subprocess.Popen.kill)


def closed():
    lose_worker("closed", ["2M"], lambda worker: worker.stdin.close())


def stated():
    with client("stated") as one:
        one.create(size=LEAST)
        assert not works(lambda: one.queue().put(b"a" * LEAST))
    assert "grows_to" not in nodes.rings(1)["stated"]


def node_down():
    """Queues of SQS are created, grow, and are restored."""
    key = nodes.add_key("sqs")
    sqs = script.Script(wire.Client("127.0.0.1", nodes.port, key))
    until("the key is known", lambda: sqs("ListQueues") == {})
    petal("key", "backup.key")
    with client("kept") as one:
        one.create()
        one.queue().put("kept", id=7)
    petal("backup", "backups", "kept", "--key", "backup.key", "--dir", "1")
    nodes.kill(3)
    until("node 3 is gone", lambda: not nodes.ask(1, op="status")["nodes"][2]["up"])
    sqs.create("late")
    sqs("SendMessage", MessageBody="x" * (1 << 20))
    petal("restore", "backups", "kept", "--as", "again", "--key", "backup.key", "--dir", "1")
    nodes.start(3)
    until("node 3 has joined", nodes.is_whole)
    same(len(sqs.take(1)[0]["Body"]), 1 << 20)
    same((size("again"), nodes.rings(1)["again"]["grows_to"]), (LEAST, FULL))
    with client("again") as one:
        one.queue("kept").put("kept", id=7)
        same((drain(one, "kept"), one.look()["queues"][0]["known_ids"]), ([b"kept"], 16384))


def petal(*words):
    subprocess.run([PETAL, *words], check=True, timeout=LIMIT_S, stdout=subprocess.DEVNULL)


def budget():
    """The nodes of this case have a ring_memory of 1 MiB."""
    with client("budget") as one:
        one.create()
    with client("budget", timeout=1) as one:
        def is_refused():
            try:
                one.queue().put(b"a" * 1_000_000)
            except OSError as error:
                return "ring_memory" in str(error)
            raise AssertionError("the put has passed")

        until("the error names the budget", is_refused)


def shared_mib(n):
    status = pathlib.Path(f"/proc/{nodes.running[n].pid}/status").read_text()
    return int(status.split("RssShmem:")[1].split()[0]) >> 10


def pages():
    """The same nodes keep few pages of a sparse ring that could take 64 MiB."""
    answer = nodes.ask(1, op="ring-create", name="pages", data_bytes=64 << 20, sparse=True,
                       queues=[{"name": "pages", "slots": 256, "lease_ns": 10**11}])
    assert answer["ok"], answer
    text, count = b"a" * 100_000, 0
    with client("pages") as one, client("pages", timeout=1) as hasty:
        one.queue().put(text)
        same(drain(one), [text])
        before = [shared_mib(n) for n in cluster.NODES]

        def is_refused():
            nonlocal count
            try:
                for count in range(count, 200):
                    hasty.queue().put(text)
            except OSError as error:
                return "ring_memory" in str(error) and count > 5
            raise AssertionError("20 MB have passed")

        until("the error names the budget", is_refused)
        for n, mib in zip(cluster.NODES, before):
            assert shared_mib(n) < mib + 16, f"node {n} has {shared_mib(n)} MiB, after {mib}"
        same(len(drain(one)), count)
        one.queue().put(text)
        same(drain(one), [text])


def failback():
    """The nodes of this case have a failback_ms of a second."""
    with client("failback") as one:
        one.create()
        home = nodes.rings(1)["failback"]["primary"]
        until("the ring is whole", nodes.is_whole)
        nodes.kill(home)
        one.queue().put("away")
        nodes.start(home)
        until("the ring has returned",
              lambda: nodes.rings(home % 3 + 1)["failback"]["primary"] == home)
        same(drain(one), [b"away"])


def idle():
    """A worker that computes keeps its lease through a resize, and an idle ring shrinks."""
    with client("idle") as worker, client("idle") as one:
        worker.create(lease=10 * LIMIT_S)
        one.queue().put("slow")
        message = worker.queue().take(LIMIT_S)
        one.queue().put(b"a" * 1_000_000)
        same([len(data) for data in drain(one)], [1_000_000])
        grown = time.monotonic()
        until("the ring has shrunk", lambda: size("idle") == LEAST)
        assert time.monotonic() > grown + GRACE_S
        same(drain(one), [])
        message.ack()


IS_TIGHT = not {"budget", "pages", "failback"}.isdisjoint(chosen)
SETTINGS = "ring_memory = 1M\nfailback_ms = 1000" if IS_TIGHT else ""

with cluster.Cluster(PETAL, os.getcwd(), SETTINGS) as nodes:
    for case in chosen or ["backlog", "long", "ids", "polls", "killed", "closed", "stated",
                           "node_down"]:
        print(case, flush=True)
        globals()[case]()
