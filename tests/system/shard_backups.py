"""Backups of rings with shards, while money moves between the shards."""

import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import poll, same  # noqa: E402
from cluster import LIMIT_S, NODES, Cluster, until  # noqa: E402
from petalith.queues import Client, LeaseError, Output  # noqa: E402

PETAL, *chosen = sys.argv[1:]
COINS = 200


def petal(*words, status=0, env=None):
    ran = subprocess.run([PETAL, *words], text=True, capture_output=True, timeout=LIMIT_S,
                         env=os.environ | (env or {}), check=False)
    assert ran.returncode == status, ran
    return ran.stdout if status == 0 else ran.stderr


def backup(folder, *words, **options):
    return petal("backup", folder, "--key", "key", "--dir", DIRS, *words, **options)


def look(folder, *words, **options):
    return petal("backup", folder, "--key", "key", *words, **options)


def restore(folder, *words, **options):
    return petal("restore", folder, "--key", "key", "--dir", "c/1", *words, **options)


def points(folder):
    return [line.split()[1] for line in look(folder, "--list").splitlines()]


def client(ring):
    return Client(f"{ring}@{DIRS}", timeout=LIMIT_S)


def shards_of(name):
    return sorted(each for each in nodes.rings(1) if each.split(".")[0] == name)


def create(ring, shards):
    nodes.must("ring", "create", ring, "--shards", str(shards), "--size", "1M", "--queue", "coins")
    with client(ring) as one:
        for coin in range(COINS):
            one.queue("coins").put(str(coin), key=str(coin))


class Spender(threading.Thread):
    """Forwards each coin to a random key, again and again."""

    def __init__(self, ring):
        super().__init__(daemon=True)
        self.ring, self.moves, self.ends = ring, 0, False

    def run(self):
        with client(self.ring) as one:
            coins = one.queue("coins")
            while not self.ends:
                taken = poll(coins, 16, 0.1)
                try:
                    if taken:
                        one.forward(taken, [Output("coins", bytes(each.data),
                                                   key=str(random.random())) for each in taken])
                    self.moves += len(taken)
                except LeaseError:
                    pass

    def go_on(self):
        goal = self.moves + COINS
        until("the coins move", lambda: self.moves > goal)

    def __enter__(self):
        self.start()
        self.go_on()
        return self

    def __exit__(self, *_):
        self.ends = True
        self.join()


def check_coins(ring, count=COINS):
    """Each coin is there exactly once. Deletes the ring."""
    found = []
    with client(ring) as one:
        def has_all():
            while taken := poll(one.queue("coins"), 64, 0.05):
                found.extend(int(bytes(each.data)) for each in taken)
                one.ack(taken)
            seen = one.look()
            return not seen.get("sending") and all(
                queue["ready"] + queue["leased"] + queue["behind"] == 0 for queue in seen["queues"])
        until("all coins have arrived", has_all)
        until("no coin was on its way meanwhile", has_all)
    same(sorted(found), list(range(count)))
    nodes.must("ring", "delete", ring, "--yes")
    until("all shards are gone", lambda: not shards_of(ring))


def under_load():
    """Each point has each coin once, also through a front, beside a mirror, and in a failover."""
    create("bank", 4)
    name, secret = nodes.add_key("keeper", "--backup", "bank")
    mirror = subprocess.Popen([PETAL, "backup", "mirror", "bank", "--key", "key", "--dir", DIRS,
                               "--follow", "--interval-ms", "50"], stdout=subprocess.PIPE,
                              text=True)
    with Spender("bank") as spender:
        same(len(backup("load").splitlines()), 1)
        spender.go_on()
        petal("backup", "load", "--key", "key", "--url", f"petal://127.0.0.1:{nodes.port}",
              env={"PETAL_KEY_ID": name, "PETAL_KEY_SECRET": secret})
        until("the mirror has a point", lambda: list(pathlib.Path("mirror").glob("bank/*.petal")))
        nodes.kill(2)
        backup("load")
        nodes.start(2)
        spender.go_on()
    # All of the above may be over before the mirror's first line is due.
    assert any("mirror of 1 ring:" in line for line in mirror.stdout)
    mirror.terminate()
    mirror.communicate()
    same(mirror.returncode, 0)
    same(os.listdir("load"), ["bank"])
    same(len(points("load")), 3)
    # The leases of a point last for 10 s, so all copies wait for that together.
    copies = []
    for folder in "load", "mirror":
        assert "other shards, are intact" in look(folder, "--verify")
        times = points(folder)
        for time in times[::max(1, len(times) // 4)]:
            copies.append(f"copy{len(copies)}")
            assert "in 4 shards" in restore(folder, "bank", "--as", copies[-1], "--at", time)
    same(shards_of("copy0"), ["copy0", "copy0.16", "copy0.32", "copy0.48"])
    for ring in "bank", *copies:
        check_coins(ring)


def sends_go_on():
    """The targets remember old sends, and must not take new ones for these."""
    create("pay", 2)
    with Spender("pay"):
        pass
    backup("again", "pay")
    restore("again", "pay", "--as", "next")
    with Spender("next") as spender:
        spender.go_on()
    check_coins("next")
    check_coins("pay")


def split():
    """A point has the shards of its time, and --replace goes back to these."""
    nodes.must("ring", "create", "grown", "--size", "1M", "--queue", "coins")
    with client("grown") as one:
        for coin in range(COINS):
            one.queue("coins").put(str(coin), key=str(coin))
    mirror = subprocess.Popen([PETAL, "backup", "follower", "grown", "--key", "key", "--dir", DIRS,
                               "--follow", "--interval-ms", "50"], stdout=subprocess.DEVNULL)
    backup("split", "grown")
    with Spender("grown") as spender:
        nodes.must("ring", "split", "grown", "--shards", "4")
        spender.go_on()
        backup("split", "grown")
        until("the mirror has all shards", lambda: "4 shards" in look("follower", "--list"))
    mirror.terminate()
    same(mirror.wait(), 0)
    # The last point for each number of shards.
    kinds = {line.endswith("shards") and line.split()[-2]: line.split()[1]
             for line in look("follower", "--list").splitlines()}
    for number, time in enumerate(kinds.values()):
        restore("follower", "grown", "--as", f"copy{number}", "--at", time)
    before, after = points("split")
    assert f"{COINS} messages wait" in restore("split", "--replace", "--at", before, status=1)
    restore("split", "--replace", "--yes", "--at", before)
    same(shards_of("grown"), ["grown"])
    assert "4 shards" in look("split.replaced", "--list")
    restore("split", "--replace", "--yes", "--at", after)
    same(len(shards_of("grown")), 4)
    check_coins("grown")
    for number in range(len(kinds)):
        check_coins(f"copy{number}")


def replaced():
    """A mirror follows a ring to other numbers of shards, with empty ones and keyless messages."""
    def follows(count):
        def last():
            return look("tail", "--list").rstrip().rpartition("\n")[2]
        until("the mirror has begun", lambda: list(pathlib.Path("tail").glob("swap/*.petal")))
        until(f"its last point has {count} shards",
              lambda: f"{count} shards" in last() if count > 1 else "files" in last())
        restore("tail", "swap", "--as", "copy")
        same(len(shards_of("copy")), count)
        check_coins("copy")

    nodes.must("ring", "create", "swap", "--size", "1M", "--queue", "coins")
    with client("swap") as one:
        one.queue("coins").put_many([str(coin) for coin in range(COINS)])
    for count in 1, 2, 3:
        nodes.must("ring", "split", "swap", "--shards", str(count))
        backup("swap", "swap")
    with subprocess.Popen([PETAL, "backup", "tail", "swap", "--key", "key", "--dir", DIRS,
                           "--follow", "--interval-ms", "50"], stdout=subprocess.DEVNULL) as mirror:
        try:
            follows(3)
            for count in 1, 2:
                restore("swap", "--replace", "--yes", "--at", points("swap")[count - 1])
                follows(count)
        finally:
            mirror.terminate()
    check_coins("swap")


def backlog():
    """After a split, both shards have packs with each other's messages, which stay hidden."""
    count = 6000
    until("backlogs spill", lambda: nodes.run(1, "spill").stdout.startswith("on:"))
    nodes.must("ring", "create", "deep", "--size", "1M", "--queue", "coins")
    with client("deep") as one:
        for first in range(0, count, 100):
            one.forward([], [Output("coins", str(coin).ljust(500), key=str(coin))
                             for coin in range(first, first + 100)])
    nodes.must("ring", "split", "deep")
    backup("deep", "deep")
    assert list(pathlib.Path("deep/deep/shard-32").glob("packs-*/*.petal"))
    look("deep", "--verify")
    restore("deep", "deep", "--as", "copy")
    check_coins("copy", count)
    check_coins("deep", count)


def killed():
    """Programs get no part of a ring whose restore was killed, and a second run finishes it."""
    create("half", 8)
    backup("half", "half")
    run = subprocess.Popen([PETAL, "restore", "half", "half", "--as", "copy", "--key", "key",
                            "--dir", "c/1"])
    until("two shards are whole", lambda: len(shards_of("copy")) > 3, pause_s=0.005)
    run.kill()
    run.wait()
    assert nodes.rings(1)["copy"]["restoring"]
    assert "ring copy is closed until 'petal restore'" in nodes.run(1, "status").stdout
    restore("half", "half", "--as", "copy")
    check_coins("copy")
    check_coins("half")


def damaged():
    """A point counts only with all its shards, and --prune keeps these."""
    create("shop", 3)
    assert "expected 'shop'" in backup("shop", "shop.21", status=2)
    for _ in range(3):
        backup("shop", "shop", "--full")
    _, second, third = points("shop")
    assert "at most 28" in restore("shop", "shop", "--as", "n" * 29, status=1)
    shutil.copytree("shop", "torn")
    max(pathlib.Path("torn/shop/shard-42").glob("*.petal")).unlink()
    for words in ["--verify"], ["--prune", third]:
        assert f"shard-42' lacks its part of the point {third}" in look("torn", *words, status=1)
    assert "lacks its part" in restore("torn", "shop", "--as", "copy", status=1)
    same((points("torn")[-1], shards_of("copy")), (second, []))

    # A backup that is killed before the first shard's point has added none.
    max(pathlib.Path("torn/shop").glob("*.petal")).unlink()
    assert f"last point {second}" in look("torn", "--verify")
    restore("torn", "shop", "--as", "copy")
    check_coins("copy")

    first = pathlib.Path("shop/shop/shard-21/000000000001.petal")
    assert re.search(r"shop: \d+ files .* deleted", look("shop", "--prune", second))
    assert not first.exists()
    same(points("shop"), [second, third])
    look("shop", "--verify")
    restore("shop", "shop", "--as", "copy", "--at", second)
    check_coins("copy")

    # The records of the last shard fail only when the others are there already.
    path = sorted(pathlib.Path("shop/shop/shard-42").glob("*.petal"))[-2]
    path.write_bytes(path.read_bytes()[:-1] + bytes([path.read_bytes()[-1] ^ 1]))
    assert "is damaged" in look("shop", "--verify", status=1)
    assert "is damaged" in restore("shop", "shop", "--as", "copy", status=1)
    until("no part of it stays", lambda: not shards_of("copy"))
    assert "is damaged" in restore("shop", "shop", "--replace", "--yes", status=1)
    check_coins("shop")


os.mkdir("c")
petal("key", "key")
DIRS = ",".join(os.path.abspath(f"c/{n}") for n in NODES)
with Cluster(PETAL, os.path.abspath("c")) as nodes:
    for case in chosen or ["damaged", "killed", "backlog", "sends_go_on", "under_load", "split",
                           "replaced"]:
        print(case, flush=True)
        globals()[case]()
