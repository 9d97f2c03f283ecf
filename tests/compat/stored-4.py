"""Compares the running cluster of stored-4.tar.xz with what release 4 has put into it.

It then restores both points of the archive's backup into a new cluster, and compares these.
"""

import json
import subprocess
import sys
import threading
from pathlib import Path
from typing import NamedTuple

from petalith.actors import Actor, Actors
from petalith.queues import Client

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "system"))
from checks import LIMIT_S, same, until  # noqa: E402


class Point(NamedTuple):
    jobs: range
    events: int
    is_late: bool  # after the full backup


FULL = Point(range(100, 900), 700, False)
INCREMENT = Point(range(300, 1200), 900, True)
KILL = Point(range(300, 1300), 950, True)


class Account(Actor):
    balance = 0
    notes = []

    def deposit(self, amount):
        self.balance, self.notes = self.balance + amount, [*self.notes, f"in {amount} €"]
        return self.balance

    def soon(self, amount):
        self.deposit(amount)

    def far(self, amount):
        self.deposit(amount)

    def fail(self, text):
        self.notes = [*self.notes, text]


def petal(*words):
    ran = subprocess.run([sys.argv[1], *words], capture_output=True, check=False, timeout=LIMIT_S)
    if ran.returncode:
        sys.exit(f"stored-4: petal {' '.join(words)}: {ran.stderr}")
    return ran


def texts(word, numbers, length=240):
    return [(f"{word} {number} ä|".encode() * length)[:length] for number in numbers]


def data_of(messages):
    return [bytes(message.data) for message in messages]


def take(client, name, count):
    """A message too many stays in its queue, where expect_left() finds it."""
    taken = []
    while len(taken) < count:
        batch = client.queue(name).take_many(min(64, count - len(taken)), LIMIT_S)
        if not batch:
            sys.exit(f"stored-4: queue {name} has {len(taken)} messages, expected {count}")
        taken += data_of(batch)
        client.ack(batch)
    return taken


def expect_queue(client, name, stored):
    same(take(client, name, len(stored)), stored)


def expect_left(client, **counts):
    def left():
        sums = ((queue["name"], queue["ready"] + queue["leased"] + queue["delayed"] +
                 queue["behind"] + queue["outside"]) for queue in client.look()["queues"])
        return {name: count for name, count in sums if count}

    until(f"the queues have {counts}, and nothing else", lambda: left() == counts)


def check_backlogs(shop, point):
    shop.queue("jobs").put("a repetition", id="id7")
    jobs, stored = take(shop, "jobs", len(point.jobs)), texts("job", point.jobs)
    # The leases of the first three outlive the kill, so others may overtake them.
    for job in stored[:3] if point is KILL else ():
        jobs.remove(job)
        stored.remove(job)
    same(jobs, stored)
    same(sorted(take(shop, "later", 300)), sorted(texts("later", range(300))))
    by_key = {}
    for text in take(shop, "keyed", 420):
        by_key.setdefault(text.split()[0].decode(), []).append(text)
    same(by_key, {key: texts(key, range(100 if key == "slow" else 40))
                  for key in ["slow", *(f"key{number}" for number in range(8))]})


def check_history(shop, point):
    events, stored = shop.queue("events"), texts("event", range(point.events))
    records = list(events.read())
    same(data_of(records), stored)
    same(data_of(events.read(records[123].name)), stored[123:])
    if point is KILL:
        names, times = zip(*json.loads(Path("events.json").read_text()))
        same(tuple(record.name for record in records), names)
        # Only the times in packs are exact after a failover.
        same(tuple(record.time for record in records[:600]), times[:600])
    expect_queue(shop, "events", stored[500:])
    if point.is_late:
        expect_queue(shop, "audit", stored[350:])
    events.add_group("again")
    expect_queue(shop, "again", stored)


def check_shop(address, point):
    with Client(address) as shop:
        check_backlogs(shop, point)
        check_history(shop, point)
        # Until 2086, 200 messages are delayed, and one more that blocks 150 of its key.
        expect_left(shop, keyed=151, dead=200)
        same(shop.queue("dead").take(0.5), None)
    same(petal("take", address, "dead").stdout, b"\n".join([*texts("far", range(200)), b""]))


def check_bank(address, point):
    states = {}

    def deposit(numbers, amount):
        for number in numbers:
            state = states.setdefault(f"n{number}", {"balance": 0, "notes": []})
            state["balance"] += amount
            state["notes"].append(f"in {amount} €")

    for number in range(40):
        deposit([number], number + 1)
    deposit([3], 0)
    deposit(range(20 if point.is_late else 0), 100)
    with Actors(address) as bank, Actors(address) as worker, Client(address) as client:
        def await_states(what):
            until(what, lambda: dict(bank.states(Account).items()) == states)

        same(dict(bank.states(Account).items()), states)
        thread = threading.Thread(target=worker.serve, args=[Account], daemon=True)
        thread.start()
        deposit(range(10), 1000)
        deposit(range(30, 45) if point.is_late else (), 7)
        await_states("due timers and waiting messages have run")
        expect_left(client, account=40, dead=1)
        listing = petal("take", address, "dead")
        for text in b"account/n3", b"a dead letter":
            same(text in listing.stdout + listing.stderr, True)
        petal("take", "--back", address, "dead")
        states["n3"]["notes"].append("a dead letter")
        deposit([39], 1)
        same(bank.ask(Account, "n39").deposit(1), states["n39"]["balance"])
        await_states("the dead letter has run")
        worker.stop()
        thread.join()


def check_rings(nodes, point, prefix=""):
    check_shop(f"{prefix}shop@{nodes}", point)
    check_bank(f"{prefix}bank@{nodes}", point)
    with Client(f"{prefix}small@{nodes}") as client:
        # Only a ring that still sizes itself has room for this.
        client.queue("small").put(long := bytes(1 << 20))
        expect_queue(client, "small", [*texts("small", range(5 if point.is_late else 0, 20)), long])
        expect_left(client)


def check_backup():
    key, nodes = ("--key", "backup.key"), "new/a,new/b,new/c"
    verify = "backup", "backup", "--verify", "--signers", "backup.pub"
    petal(*verify)
    petal("restore", "backup", *key, "--dir", "new/a")
    check_rings(nodes, INCREMENT)
    for ring in "shop", "bank", "small":
        petal("restore", "backup", ring, "--as", "first-" + ring, *key, "--dir", "new/a",
              "--at", Path("full.time").read_text().strip())
    check_rings(nodes, FULL, "first-")
    petal("backup", "backup", "shop", *key, "--dir", nodes)
    petal(*verify)


check_rings("c/a,c/b,c/c", KILL)
with Client("auto@c/a,c/b,c/c") as auto:
    expect_queue(auto, "auto", texts("auto", range(500, 9000), 1024))
    expect_queue(auto, "long", texts("long", [0], 5 << 20))
    expect_left(auto)
petal("down", "c")
petal("init", "--journal", "80M", "new")
petal("up", "new")
check_backup()
petal("down", "new")
petal("up", "c")
