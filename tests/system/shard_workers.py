"""Pipelines and their plain workers, on rings with shards.

    tests/apart tests/system/shard_workers.py PETAL
"""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "proofs/sqs"), str(HERE.parent / "examples")]
from bank import Account  # noqa: E402
from checks import LIMIT_S, same  # noqa: E402
from cluster import NODES, Cluster, until  # noqa: E402
from petalith.actors import Actors  # noqa: E402
from petalith.queues import Client  # noqa: E402

PETAL = os.path.abspath(sys.argv[1])
KEYS = [f"k{number}" for number in range(24)]
MILL = """
[pipeline]
ring = mill
nodes = {dirs}
queues = urgent, bulk, flour
shards = 3

[worker grind]
take = urgent, bulk
put = flour
count = 2
kept = named
command = while read -r name text; do echo "$name $text" >&3; done
"""
BANK = f"""
[pipeline]
ring = bank
nodes = {{dirs}}

[worker teller]
actors = account
command = {sys.executable} -B {HERE.parent}/examples/bank.py
"""


@contextlib.contextmanager
def running(*words):
    with subprocess.Popen([PETAL, "run", *words]) as process:
        try:
            yield process
        finally:
            process.terminate()


def put(client, keys, numbers):
    for key in keys:
        client.queue("bulk").put_many([f"{key} {number}" for number in numbers], key=key)


def expect(client, keys, numbers):
    taken = {key: [] for key in keys}
    for _ in range(len(keys) * len(numbers)):
        with client.queue("flour").take(LIMIT_S) as message:
            key, number = message.data.decode().split()
            taken[key].append(int(number))
    same(taken, {key: list(numbers) for key in keys})


def keys_keep_their_order_through_splits(client):
    for shards, numbers in (4, range(20)), (5, range(20, 40)):
        put(client, KEYS, numbers)
        nodes.must("ring", "split", "mill", "--shards", str(shards))
    expect(client, KEYS, range(40))
    client.queue("bulk").drain(LIMIT_S)
    same(client.queue("flour").take(0), None)


def a_closed_shard_delays_no_other(client):
    """No failover opens the shards of the suspended node, because the others wait for minutes."""
    until("all shards have their backups", nodes.is_whole)
    # On a busy machine, slow nodes may have handed all shards to one node.
    for number, shard in enumerate(nodes.rings(1)):
        nodes.must("ring", "move", shard, "--primary", f"n{number % len(NODES) + 1}")
    until("all shards have their backups again", nodes.is_whole)
    closed = nodes.rings(1)["mill"]["primary"]
    nodes.send(signal.SIGSTOP, closed)
    puts = {key: client.queue("bulk").start_put([f"{key} 0"], key=key) for key in KEYS}
    with client.queue("flour").take(LIMIT_S) as first:
        rest = [key for key in KEYS if key != first.data.decode().split()[0]]
    assert not all(pending.done() for pending in puts.values())
    nodes.send(signal.SIGCONT, closed)
    expect(client, rest, [0])


def signal_fronts(number):
    """petald replaces a front that stays silent, so any of them may have gone."""
    for node in nodes.running.values():
        children = pathlib.Path(f"/proc/{node.pid}/task/{node.pid}/children").read_bytes()
        for pid in children.split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), number)


def until_done_waits_for_sends():
    """The fronts deliver the sends between shards."""
    nodes.must("ring", "create", "bank", "--shards", "2")
    with Actors("bank", timeout=LIMIT_S) as bank:
        with running("bank.pipeline"):
            for key in KEYS:
                bank.ask(Account, key).deposit(1)
        signal_fronts(signal.SIGSTOP)
        for key in KEYS:
            bank.send(Account, key).transfer("bob", 1)
        with running("--until-done", "bank.pipeline") as run, Client("bank") as client:
            until("sends wait", lambda: client.look()["sending"] > 0 or run.poll() is not None)
            with contextlib.suppress(subprocess.TimeoutExpired):
                run.wait(1.5)
            signal_fronts(signal.SIGCONT)
            same(run.wait(LIMIT_S), 0)
        same(bank.states(Account)["bob"]["balance"], len(KEYS))


with tempfile.TemporaryDirectory() as place, contextlib.chdir(place):
    os.mkdir("c")
    os.environ.pop("PETAL_URL", None)
    os.environ["PETAL_DIRS"] = ",".join(os.path.abspath(f"c/{n}") for n in NODES)
    for path, text in ("mill.pipeline", MILL), ("bank.pipeline", BANK):
        pathlib.Path(path).write_text(text.format(dirs=os.environ["PETAL_DIRS"]), encoding="utf-8")
    with Cluster(PETAL, os.path.abspath("c"), suspect_beats=1000) as nodes:
        with running("mill.pipeline"):
            until("the ring exists", lambda: len(nodes.rings(1)) == 3)
            with Client("mill", timeout=LIMIT_S) as miller:
                keys_keep_their_order_through_splits(miller)
                a_closed_shard_delays_no_other(miller)
        until_done_waits_for_sends()
