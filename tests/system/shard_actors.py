"""The README's bank, plain queues and their commands, on rings with shards.

    tests/apart tests/system/shard_actors.py PETAL
"""

import asyncio
import contextlib
import json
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
from cluster import Cluster, until  # noqa: E402
from petalith.actors import Actor, Actors, AsyncActors, Rejected, Reply, Retry  # noqa: E402

PETAL = os.path.abspath(sys.argv[1])
NAMES = [f"n{number}" for number in range(60)]


class Clerk(Actor):
    """Its kind is added while the ring is in use."""

    def __init__(self):
        self.notes = []

    def note(self, number):
        self.notes.append(number)

    def hear(self, reply: Reply):
        self.notes.append(reply.result())

    def count_at(self, names, count):
        for number in range(count):
            for name in names:
                self.turn.send(Clerk, name).note(number)

    def audit(self, name):
        self.turn.ask(Account, name, then=self.hear).deposit(0)

    def audit_later(self, name):
        self.turn.timer(0.2).audit(name)

    def stall(self):
        raise Retry(after=LIMIT_S * 10)

    def fail(self):
        if not os.path.exists("mended"):
            raise Rejected("not yet")
        self.notes.append("mended")


def petal(*words, text=None):
    ran = subprocess.run([PETAL, *words], input=text, capture_output=True, errors="replace",
                         timeout=LIMIT_S, check=False)
    assert ran.returncode == 0, ran
    return ran.stdout


@contextlib.contextmanager
def worker(*words, log=None):
    with subprocess.Popen([sys.executable, "-B", *words], stderr=log) as process:
        try:
            yield
        finally:
            process.terminate()


def readme_worker():
    return worker(HERE.parent / "examples/bank.py")


def balances(bank):
    return {name: state["balance"] for name, state in bank.states(Account).items()}


def notes(bank, prefix):
    return {name: state["notes"] for name, state in bank.states(Clerk).items()
            if name.startswith(prefix) and state["notes"]}


def the_readme_runs_on_16_shards(bank):
    same(petal("ask", "bank", "account/ann", "deposit", "100"), "100\n")
    same(petal("ask", "bank", "account/ann", "transfer", "bob", "30"), "70\n")
    for name in NAMES:
        bank.ask(Account, name).deposit(10)
        bank.ask(Account, name).transfer("bob", 1)
    expected = {"ann": 70, "bob": 90, **dict.fromkeys(NAMES, 9)}
    until("bob has all credits", lambda: balances(bank) == expected)
    same(len(petal("actors", "--json", "bank", "account").splitlines()), len(expected))


def sends_requests_and_timers_cross_shards(bank):
    bank.send(Clerk, "sender").count_at([f"to-{name}" for name in NAMES[:8]], 10)
    bank.send(Clerk, "sender").count_at([f"to-{name}" for name in NAMES[:8]], 10)
    for name in NAMES:
        bank.send(Clerk, f"of-{name}").audit_later("ann")
    until("all sends are in order", lambda: notes(bank, "to-") == {
        f"to-{name}": 2 * list(range(10)) for name in NAMES[:8]})
    until("all replies have come", lambda: notes(bank, "of-") == {
        f"of-{name}": [70] for name in NAMES})


def dead_letters_of_all_shards_go_back(bank):
    for name in NAMES[:20]:
        bank.send(Clerk, f"sad-{name}").fail()
    until("all are listed", lambda: petal("take", "bank", "dead").count("clerk/sad-") == 20)
    same(petal("take", "--count", "5", "bank", "dead").count("clerk/sad-"), 5)
    pathlib.Path("mended").touch()
    petal("take", "--back", "bank", "dead")
    until("each has had one more turn", lambda: notes(bank, "sad-") == {
        f"sad-{name}": ["mended"] for name in NAMES[:20]})
    same(petal("take", "bank", "dead"), "")


def answers_are_deleted_at_their_shards():
    def answers():
        return sum(queue["states"] for n in (1, 2, 3) for ring in nodes.rings(n).values()
                   for queue in ring.get("queues", []) if queue["name"] == "actor-answers")

    with Actors("bank", timeout=280) as bank:
        before = answers()
        for name in NAMES:
            bank.ask(Account, name).deposit(0)
        bank.states(Account)
    until("the answers are gone", lambda: answers() <= before)


def a_kind_is_emptied_unless_it_has_actors():
    def waiting(kind):
        ring, = json.loads(nodes.run(1, "rings", "--json").stdout)["sharded"]
        return sum(queue["ready"] + queue["behind"] for queue in ring["queues"]
                   if queue["name"] == kind)

    for name in NAMES[:8]:
        petal("send", "--create", "bank", f"typo/{name}", "note")
    until("all are counted", lambda: waiting("typo") == 8)
    assert "still has actors" in nodes.run(1, "actors", "--delete", "bank", "account").stderr
    ran = nodes.run(1, "actors", "--delete", "--yes", "bank", "typo")
    assert ran.returncode == 0 and "keeps its place" in ran.stderr, ran
    same(waiting("typo"), 0)


def ids_hold_across_a_split():
    nodes.must("ring", "create", "later")
    with worker(HERE / "shard_actors.py", PETAL, "later"), Actors("later", timeout=LIMIT_S) as bank:
        for shards in 2, 4, None:
            for name in NAMES:
                same(bank.ask(Account, name, id="first").deposit(5), 5)
                bank.send(Account, name, id="second").deposit(1)
            if shards:
                nodes.must("ring", "split", "later", "--shards", str(shards))
        same([bank.ask(Account, name).deposit(0) for name in NAMES], [6] * len(NAMES))


def a_front_with_an_old_map_hides_no_shard():
    """The front learns the map when it opens the first shard, which the last split leaves alone."""
    key_id, secret = nodes.add_key("all")
    os.environ.update(PETAL_KEY_ID=key_id, PETAL_KEY_SECRET=secret)
    os.unlink("mended")
    nodes.must("ring", "create", "far", "--shards", "2")
    for shard in "far", "far.32":
        nodes.must("ring", "move", shard, "--primary", "1")
    url = f"petal://127.0.0.1:{nodes.port}/far"
    with worker(HERE / "shard_actors.py", PETAL, url, log=subprocess.DEVNULL), \
            Actors(url, timeout=LIMIT_S) as far:
        far.ask(Clerk, "first").note(0)
        nodes.must("ring", "split", "far.32")
        for name in NAMES[:20]:
            far.send(Clerk, name).fail()
            far.ask(Clerk, name).note(0)
            far.send(Clerk, name).stall()
        until("all are blocked", lambda: petal("actors", "--blocked", "far").count("clerk/") == 20)
        same(petal("take", url, "dead").count("clerk/"), 20)
        same(petal("actors", "--blocked", url).count("clerk/"), 20)
        same({json.loads(petal("actors", "--show", "--json", url, f"clerk/{name}"))["waiting"]
              for name in NAMES[:20]}, {1})


def plain_messages_keep_their_order_by_key():
    nodes.must("ring", "create", "jobs", "--shards", "4", "--queue", "work")
    for key in "abcdef":
        petal("put", "--key", key, "jobs", "work", text="".join(f"{key} {n}\n" for n in range(20)))
    taken = [line.split() for line in petal("take", "--remove", "jobs", "work").splitlines()]
    same(sorted(taken, key=lambda words: words[0]),
         [[key, str(n)] for key in "abcdef" for n in range(20)])


async def a_closed_shard_delays_no_other():
    """No failover opens the shards of the suspended node, because the others wait for minutes."""
    async def deposit(name):
        await bank.ask(Account, name, id="closed").deposit(1)
        done.add(name)

    done = set()
    async with AsyncActors("bank", timeout=LIMIT_S) as bank:
        await asyncio.gather(*(bank.ask(Account, name).deposit(0) for name in NAMES))
        open_names = {name for name in NAMES if primary_of(name) != 3}
        assert 0 < len(open_names) < len(NAMES)
        nodes.send(signal.SIGSTOP, 3)
        tasks = {name: asyncio.create_task(deposit(name)) for name in NAMES}
        await asyncio.gather(*(tasks[name] for name in open_names))
        same(done, open_names)
        same(petal("ask", "bank@c/1", "account/" + min(open_names), "deposit", "0"), "10\n")
        nodes.send(signal.SIGCONT, 3)
        await asyncio.gather(*tasks.values())


def primary_of(name):
    shard = json.loads(petal("actors", "--show", "--json", "bank", f"account/{name}"))["shard"]
    return nodes.rings(1)[shard]["primary"]


if len(sys.argv) > 2:
    sys.exit(Actors(sys.argv[2]).serve(*[Account] * (sys.argv[2] != "bank"), Clerk))

with tempfile.TemporaryDirectory() as place, contextlib.chdir(place):
    os.mkdir("c")
    os.environ.pop("PETAL_URL", None)
    os.environ["PETAL_DIRS"] = ",".join(os.path.abspath(f"c/{n}") for n in (1, 2, 3))
    # The primaries must stay where they are, because a case suspends one of them.
    with Cluster(PETAL, os.path.abspath("c"), "failback_ms = 0", suspect_beats=1000) as nodes:
        nodes.must("ring", "create", "bank", "--shards", "16")
        with readme_worker(), Actors("bank", timeout=LIMIT_S) as caller:
            the_readme_runs_on_16_shards(caller)
            with worker(HERE / "shard_actors.py", PETAL, "bank", log=subprocess.DEVNULL):
                sends_requests_and_timers_cross_shards(caller)
                dead_letters_of_all_shards_go_back(caller)
            answers_are_deleted_at_their_shards()
            a_kind_is_emptied_unless_it_has_actors()
            asyncio.run(a_closed_shard_delays_no_other())
        ids_hold_across_a_split()
        plain_messages_keep_their_order_by_key()
        a_front_with_an_old_map_hides_no_shard()
