#!/usr/bin/env python3
"""petal actors shows and repairs blocked actors, at each node and through a front.

    tests/apart tests/system/actor_repair.py PETAL [Repair.TEST...]
"""

import contextlib
import errno
import json
import os
import pathlib
import pty
import re
import subprocess
import sys
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from checks import until
from petalith.actors import Actors, Cancelled
from petalith.queues import Client

PETAL = os.path.abspath(sys.argv.pop(1))
ORDERS = pathlib.Path(__file__).resolve().with_name("orders.py")
RING = "bank@petalith/a,petalith/b,petalith/c"
ESCAPES = "\x1b[2J\x9b\nboom"
METHOD = "boom\x9b"
FAILING = r"^ring bank[.0-9]*: 1 actor of the kind account is stuck .* --blocked bank account'$"
WORKER = f"""
import os, sys, time
from petalith.actors import Actor, Actors, Rejected, Reply, Retry

class Account(Actor, timeout=1000, version=int(sys.argv[2])):
    balance = 0

    def deposit(self, amount):
        with open("deposits", "a") as deposits:
            print(self.turn.actor, file=deposits)
        self.balance += amount
        return self.balance

    def charge(self, note=""):
        if not os.path.exists("mended-" + self.turn.name):
            raise Retry("the card has expired", after=600)

    def stumble(self):
        if self.turn.tries == 1:
            raise Retry("not yet", after=0.9)
        self.balance = 1

    def plan(self, seconds):
        self.turn.timer(seconds).charge("monthly")

    def save(self, seconds):
        self.turn.timer(seconds).deposit(1)

    def toil(self):
        while not os.path.exists("enough"):
            time.sleep(0.05)
        self.balance = -1

    def fail(self):
        raise ValueError({ESCAPES!r})

    def refuse(self):
        raise Rejected({ESCAPES!r})

    def borrow(self, name):
        self.turn.ask(Account, name, then=self.note).deposit(1)

    def note(self, reply: Reply):
        with open("notes", "a") as notes:
            print(self.turn.actor, reply.data, file=notes)

Actors(sys.argv[1]).serve(Account)
"""


def petal(*words, status=0, env=None):
    ran = subprocess.run([PETAL, *words], capture_output=True, errors="replace",
                         env=os.environ | (env or {}))
    assert ran.returncode == status, ran
    return ran.stdout if status == 0 else ran.stderr


def actors(*words, ring=RING, **options):
    """The ring goes before the last word."""
    return petal("actors", *words[:-1], ring, words[-1], **options)


def report(*words, node="b"):
    """Its exit status says nothing here, because members of a new ring may be catching up."""
    return subprocess.run([PETAL, *words, "--dir", "petalith/" + node], capture_output=True,
                          text=True).stdout


def faults(*address):
    """Returns the faults of petal status that concern actors."""
    ran = subprocess.run([PETAL, "status", *(address or ("--dir", "petalith/b"))],
                         capture_output=True, text=True)
    found = re.findall("^FAULT +(.*actor.*)", ran.stdout, re.MULTILINE)
    assert ran.returncode == 1 or not found, ran
    return found


def show(name, kind="account", **options):
    return json.loads(actors("--show", "--json", f"{kind}/{name}", **options))


def awaited(name, kind="order"):
    """Returns the step that each workflow of an actor awaits."""
    return [step["step"] for each in show(name, kind).get("workflows", [])
            for step in each.get("steps", []) if step["state"] == "awaited"]


def blocked(kind="account", **options):
    lines = actors("--blocked", "--json", kind, **options).splitlines()
    return {each["actor"]: each for each in map(json.loads, lines)}


def on_terminal(*words):
    ours, theirs = pty.openpty()
    subprocess.run([PETAL, *words], stdout=theirs, stderr=theirs)
    os.close(theirs)
    with open(ours, "rb", buffering=0) as terminal:
        return terminal.read(65536).decode()


def key(name, *rights):
    return dict(re.findall(r"(PETAL_KEY\w+)=(\S+)",
                           petal("client", "add", name, *rights, "--dir", "petalith/a")))


def lines(path):
    return pathlib.Path(path).read_text().splitlines() if os.path.exists(path) else []


def logged(pattern):
    until(f"a log has {pattern}", lambda: any(
        re.search("audit: " + pattern, line)
        for node in "abc" for line in lines(f"petalith/{node}.log")))


class Repair(unittest.TestCase):
    shards = 1

    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(
            contextlib.chdir(cls.enterClassContext(tempfile.TemporaryDirectory())))
        petal("init", "-n", "3", "--journal", "80M")
        cls.addClassCleanup(petal, "down")
        said = petal("up") + pathlib.Path("petalith/client.env").read_text()
        cls.front = re.search(r"petal://[^\s'\"]+", said)[0] + "/bank"
        os.environ.update(re.findall(r"(PETAL_(?:KEY|CA)\w+)=(\S+)", said))
        if cls.shards > 1:
            petal("ring", "create", "bank", "--shards", str(cls.shards), "--dir", "petalith/a")
        cls.bank = cls.enterClassContext(Actors(RING, timeout=120))

    @contextlib.contextmanager
    def worker(self, ring=RING, version=0, log=subprocess.DEVNULL):
        with subprocess.Popen([sys.executable, "-c", WORKER, ring, str(version)],
                              stderr=log) as worker:
            try:
                yield worker
            finally:
                worker.terminate()

    @contextlib.contextmanager
    def orders(self, *release, kind="order"):
        with subprocess.Popen([sys.executable, "-B", ORDERS, RING, kind, *release],
                              stderr=subprocess.DEVNULL) as worker:
            try:
                yield
            finally:
                worker.terminate()

    def block(self, name, deposits):
        self.assertEqual(self.bank.ask("account", name).deposit(100), 100)
        self.bank.send("account", name).charge()
        until("it waits", lambda: "next_try_s" in show(name))
        for _ in range(deposits):
            self.bank.send("account", name).deposit(1)

    def ask_later(self, name):
        count = show(name)["waiting"]
        caller = self.enterContext(subprocess.Popen(
            [PETAL, "ask", "--timeout", "120", RING, "account/" + name, "deposit", "1"],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        until("the request waits", lambda: show(name)["waiting"] > count)
        return caller

    def test_blocked_actor_is_shown_counted_and_retried(self):
        with self.worker() as worker:
            self.bank.ask("account", "ann").plan(3600)
            self.block("ann", 40)
            self.bank.ask("account", "healthy").deposit(1)
            for ring in *(f"bank@petalith/{node}" for node in "abc"), self.front:
                ann = show("ann", ring=ring)
                self.assertEqual(
                    [ann[each] for each in ("reason", "method", "waiting", "partial", "tries")],
                    ["error", "charge", 41, False, 1])
                self.assertEqual(blocked(ring=ring)["account/ann"]["waiting"], 41)
            self.assertEqual(ann["last_worker"]["pid"], worker.pid)
            self.assertIn("the card has expired", ann["error"])
            self.assertTrue(400 < ann["next_try_s"] <= 600)
            self.assertEqual([each["method"] for each in ann["messages"]],
                             ["charge"] + ["deposit"] * 24)
            self.assertEqual([(each["name"], each["due_s"] // 600) for each in ann["timers"]],
                             [("charge", 5)])
            self.assertEqual(show("healthy")["reason"], "idle")
            self.assertIn("no actor", actors("--show", "account/nobody", status=1))
            self.assertEqual(actors("account/ann"), '{"balance":100}\n')
            self.assertEqual(re.findall(r"(\S+) .*\(blocked\)", actors("account")), ["account/ann"])

            for command in ["status"], ["top", "--once"]:
                self.assertIn("1 blocked actor waits", report(*command))
            for address in [], [RING]:
                self.assertRegex("".join(faults(*address)), FAILING)
            shard = "[^}]*" if self.shards > 1 else ""
            self.assertRegex(
                "".join(report("rings", "--metrics", node=node) for node in "abc"),
                rf'petal_queue_blocked_keys{{ring="bank{shard}",queue="account"{shard}}} 1\n')

            caller = key("caller", "--put", "bank/account", "--take", "bank/actor-answers")
            for words in ["--show"], ["--retry"], ["--drop", "--yes"], ["--delete", "--yes"]:
                self.assertIn(f"lacks the right 'take' for {ann.get('shard', 'bank')}/account",
                              actors(*words, "account/ann", ring=self.front, env=caller, status=1))
            pathlib.Path("mended-ann").touch()
            operator = key("operator", "--put", "bank", "--take", "bank")
            self.assertIn("of 1 message",
                          actors("--retry", "account", ring=self.front, env=operator))
            self.assertEqual(self.bank.ask("account", "ann").deposit(0), 140)
            self.assertEqual((blocked(), faults(RING)), ({}, []))
            self.assertIn("no message waits", actors("--retry", "account/ann", status=1))

    def test_dropped_message_is_a_dead_letter_unless_its_caller_is_told(self):
        with self.worker():
            self.block("bob", 0)
        caller = self.ask_later("bob")
        for amount in 20, 7:
            self.bank.send("account", "bob").deposit(amount)
        charge, request, _, _ = (each["id"] for each in show("bob")["messages"])
        self.assertIn(f"{charge} ('charge')", actors("--drop", "account/bob", status=1))
        self.assertIn("no other can be dropped",
                      actors("--drop", "--yes", "--message", request, "account/bob", status=1))
        self.assertEqual(show("bob")["waiting"], 4)
        actors("--drop", "--yes", "--message", charge, "account/bob")
        actors("--drop", "--yes", "account/bob", ring=self.front)
        logged(f'user .*: actor-drop .*"account/bob" message="{charge}": done')
        logged(f'key .*: actor-drop .*"account/bob" message="{request}": done')
        self.assertIn("an operator has dropped", caller.communicate()[1])
        actors("--drop", "--yes", "account/bob")
        self.assertEqual(petal("take", RING, "dead").count("account/bob"), 2)
        pathlib.Path("mended-bob").touch()
        with self.worker():
            self.assertEqual(self.bank.ask("account", "bob").deposit(0), 107)
            petal("take", "--back", RING, "dead")
            self.assertEqual(self.bank.ask("account", "bob").deposit(0), 127)

    def test_dropped_timer_is_removed(self):
        with self.worker():
            self.bank.ask("account", "cy").plan(0.01)
            until("it waits", lambda: "next_try_s" in show("cy"))
            actors("--drop", "--yes", "account/cy")
            self.assertEqual([show("cy")[each] for each in ("waiting", "timers")], [0, []])
        petal("take", "--remove", RING, "dead")

    def test_timers_outlast_a_purge(self):
        def purge():
            petal("ring", "purge", "bank", "account", "--yes", "--dir", "petalith/a")

        def alarms():
            return next(each["delayed"] for each in client.look()["queues"]
                        if each["name"] == "account")

        for ring in RING, self.front:
            with self.worker(ring), Client(RING) as client:
                kim = self.bank.ask("account", "kim")
                kim.save(3600)
                purge()
                self.assertEqual(alarms(), 0)
                for _ in range(3):
                    kim.save(3600)
                    self.assertEqual(alarms(), 1)
                purge()
                kim.deposit(0)
                self.assertEqual(alarms(), 1)
                kim.save(1)
                purge()
                until("it has fired", lambda kim=kim: kim.deposit(0) == 1)
                actors("--delete", "--yes", "account/kim")

    def test_running_turn_is_shown_and_can_be_dropped(self):
        with self.worker(self.front) as worker:
            self.bank.send("account", "dee").toil()
            until("its worker is named", lambda: "host" in show("dee").get("running", {}),
                  pause_s=0.2)
            turn = show("dee")["running"]
            self.assertEqual((turn["pid"], turn["host"]), (worker.pid, os.uname().nodename))
            self.assertGreater(turn["age_s"], 0)
            self.assertIn(f"in process {worker.pid} ", actors("--show", "account/dee"))
            self.assertIn("running turn", actors("--drop", "account/dee", status=1))
            actors("--drop", "--yes", "account/dee")
            pathlib.Path("enough").touch()
            self.assertEqual(self.bank.ask("account", "dee").deposit(1), 1)
        petal("take", "--remove", RING, "dead")

    def test_deleted_actor_runs_none_of_its_messages(self):
        with self.worker():
            self.bank.ask("account", "eve").plan(3600)
            self.block("eve", 2500)  # more than half of the slots, so some have none
            caller = self.ask_later("eve")
            self.bank.ask("account", "fay").borrow("eve")
            until("the actor's request waits", lambda: show("eve")["waiting"] == 2503)
            self.assertIn("15 bytes of state, 2503 messages and 1 timer",
                          actors("--delete", "account/eve", status=1))
            actors("--delete", "--yes", "account/eve", ring=self.front)
            self.assertIn("an operator has deleted", caller.communicate()[1])
            self.assertIn("an operator has deleted",
                          until("fay is told", lambda: lines("notes"))[0])
            self.assertIn("no actor", actors("--show", "account/eve", status=1))
            self.assertEqual(lines("deposits").count("account/eve"), 1)
            self.assertEqual(self.bank.ask("account", "eve").deposit(5), 5)
            actors("--delete", "--yes", "account/eve")
            self.assertIn("no actor", actors("account/eve", status=1))
            logged('user .*: actor-delete name="bank[.0-9]*" .*"account/eve": done')
            self.assertEqual(petal("take", RING, "dead"), "")

    def test_with_a_backlog_on_disk_all_are_listed_and_can_be_repaired(self):
        ring = RING.replace("bank", "crowd")
        petal("ring", "create", "crowd", "--size", "2M", "--dir", "petalith/a")
        with self.worker(ring), Actors(ring, timeout=120) as crowd:
            for name in range(300):
                crowd.send("account", name).charge("x" * 4000)
            until("all are listed", lambda: len(blocked(ring=ring)) == 300, pause_s=0.2)
            self.assertIn("at least", report("rings"))
            first = show("0", ring=ring)
            self.assertEqual((first["reason"], first["messages"][0]["on_disk"]), ("error", True))
            for name in range(300):
                for _ in range(1 if name > 2 else 3):
                    crowd.send("account", name).deposit(1)
            for name in range(300, 600):
                crowd.send("account", name).charge("x" * 4000)
            until("all are listed", lambda: len(blocked(ring=ring)) == 600, pause_s=0.2)
            repairs = {"0": ["--retry"], "1": ["--drop", "--yes"], "2": ["--delete", "--yes"],
                       "200": ["--retry"]}
            for name in repairs:
                self.assertTrue(show(name, ring=ring)["messages"][0]["on_disk"])
            for name, words in repairs.items():
                pathlib.Path("mended-" + name).touch()
                actors(*words, "account/" + name, ring=ring)
            self.assertEqual([crowd.ask("account", name).deposit(0) for name in repairs],
                             [3, 3, 0, 1])
            until("the others still wait", lambda: len(blocked(ring=ring)) == 596, pause_s=0.2)

    def test_retry_in_memory_can_be_repaired_after_a_split_beside_a_backlog(self):
        ring = RING.replace("bank", "throng")
        petal("ring", "create", "throng", "--size", "2M", "--dir", "petalith/a")
        with self.worker(ring), Actors(ring, timeout=30) as throng:
            names = [f"t{number}" for number in range(300)]
            for name in names:
                throng.send("account", name).charge("x" * 4000)
            until("all are listed", lambda: len(blocked(ring=ring)) == 300, pause_s=0.2)
            petal("ring", "split", "throng", "--dir", "petalith/a")
            for name, words in zip(names[-3:], (["--retry"], ["--drop", "--yes"],
                                                ["--delete", "--yes"])):
                pathlib.Path("mended-" + name).touch()
                actors(*words, "account/" + name, ring=ring)
                self.assertEqual(throng.ask("account", name).deposit(0), 0)
            listed = actors("--blocked", "--json", "account", ring=ring)
            self.assertEqual(listed.count('"reason"'), 297)

    def test_retry_of_a_kind_frees_the_messages_behind_it_on_disk(self):
        def failed():
            return {actor.partition("/")[2] for actor, each in blocked(ring=ring).items()
                    if each["reason"] == "error"}

        ring = RING.replace("bank", "mob")
        petal("ring", "create", "mob", "--size", "2M", "--dir", "petalith/a")
        with Actors(ring, timeout=30) as mob, Client(ring) as client:
            names = [f"m{number}" for number in range(300)]
            with self.worker(ring):
                mob.ask("account", "first").deposit(1)
            for name in names:
                mob.send("account", name).charge("x" * 4000)
                mob.send("account", name).deposit(1)
                if name == "m0":  # as a worker does with a run whose first turn fails
                    run = client.queue("account").take_many(2, 120, key_batches=True)
                    self.assertEqual(len(run), 2)
                    client.release(run, 0.001)
            self.enterContext(self.worker(ring))
            until("all are listed", lambda: len(failed()) == 300, pause_s=0.2)
            for name in names:
                pathlib.Path("mended-" + name).touch()
            # This loads older messages, of which some then stay in memory.
            for name in "m0", "m100", "m200":
                actors("--retry", "account/" + name, ring=ring)
                self.assertEqual(mob.ask("account", name).deposit(0), 1)
            petal("ring", "split", "mob", "--dir", "petalith/a")
            # A kind's retry reaches only the actors in memory, and the split may have left none.
            left = 297 - json.loads(actors("--retry", "--json", "account", ring=ring))["retried"]
            until("the freed ones have run", lambda: len(failed()) == left, pause_s=0.2)
            for name in set(names) - failed():
                self.assertEqual(mob.ask("account", name).deposit(0), 1)

    def test_kind_without_a_worker_is_a_fault_and_one_with_a_busy_worker_is_not(self):
        def waited(ring):
            return any(float(seconds) > 12 for seconds in re.findall(
                r"account: its oldest message has been ready for (\S+) s", report_of(ring)))

        def report_of(ring):
            return subprocess.run([PETAL, "status", ring], capture_output=True, text=True).stdout

        plain, left = RING.replace("bank", "plain"), RING.replace("bank", "left")
        petal("ring", "create", "plain", "--queue", "account:state=yes", "--dir", "petalith/a")
        with Client(plain) as client:
            for key in "failed", "ready":
                client.queue("account").put(b"", key=key)
            client.queue("account").take(120).release(600)
        with self.worker(left), Actors(left, timeout=120) as caller:
            caller.ask("account", "lu").deposit(1)
        petal("send", left, "account/lu", "deposit", "1")
        pathlib.Path("enough").unlink(missing_ok=True)
        with self.worker(), contextlib.ExitStack() as turn:
            turn.callback(pathlib.Path("enough").touch)
            self.bank.send("account", "mo").toil()
            until("the turn runs", lambda: show("mo")["reason"] == "running")
            for name in range(16):
                self.bank.send("account", f"mo{name}").save(3600)
            until("all have waited", lambda: all(map(waited, (plain, left, RING))), pause_s=0.5)
            self.assertEqual(faults(plain) + faults(RING), [])
            for address in [], [left]:
                self.assertRegex("\n".join(faults(*address)),
                                 "ring left: .* account .* no worker has taken")
            self.assertEqual(blocked(ring=left)["account/lu"]["reason"], "no-worker")
            self.assertIn('petal_queue_blocked_keys{ring="left",queue="account"} 1\n',
                          "".join(report("rings", "--metrics", node=node) for node in "abc"))
            if self.shards == 1:
                self.assertEqual(list(blocked()), ["account/mo"])
            turn.close()
            for name in range(16):
                self.bank.ask("account", f"mo{name}").deposit(0)
                actors("--delete", "--yes", f"account/mo{name}")
        pathlib.Path("enough").unlink()
        with self.worker(left), Actors(left, timeout=120) as caller:
            self.assertEqual(caller.ask("account", "lu").deposit(0), 2)
        self.assertEqual(faults(left), [])

    def test_brief_retry_and_timer_are_no_fault(self):
        def has_run():
            self.assertEqual(faults(RING), [])
            return show("ole").get("state") == '{"balance":1}'

        with self.worker():
            self.bank.ask("account", "ole").plan(3600)
            self.bank.send("account", "ole").stumble()
            until("the second try has run", has_run)
            actors("--delete", "--yes", "account/ole")

    def test_caller_reaches_a_restored_ring_and_repeats_nothing(self):
        node = "--key", "backup.key", "--dir", "petalith/a"
        petal("key", "backup.key")
        url = self.front.replace("/bank", "/far")
        for name, ring in ("near", RING.replace("bank", "near")), ("far", url):
            petal("ring", "create", name, "--shards", str(self.shards), "--dir", "petalith/a")
            with Actors(ring, timeout=120) as caller, ThreadPoolExecutor() as pool:
                account = caller.ask("account", "nia")
                with self.worker(ring):
                    self.assertEqual(account.deposit(100), 100)
                    petal("backup", "saved-" + name, name, *node)
                    self.assertEqual(account.deposit(10), 110)
                lost = pool.submit(account.deposit, 5)
                until("the request waits", lambda ring=ring: show("nia", ring=ring)["waiting"])
                petal("restore", "saved-" + name, name, "--replace", "--yes", *node)
                self.assertIsInstance(lost.exception(), OSError)
                with self.worker(ring):
                    if lost.exception().errno != errno.EIDRM:
                        self.assertRaisesRegex(OSError, "another ring", account.deposit, 7)
                    self.assertEqual(account.deposit(1), 101)

    def test_rollback_is_named_to_operators_and_callers(self):
        with self.worker(version=1):
            self.bank.ask("account", "ida").deposit(1)
        with self.worker():
            self.bank.send("account", "ida").deposit(1)
            until("it says why", lambda: show("ida")["reason"] == "newer-state", pause_s=0.1)
            self.assertIn("a worker with a newer version",
                          petal("ask", "--timeout", "3", RING, "account/ida", "x", status=1))
            actors("--delete", "--yes", "account/ida")
            self.assertEqual(self.bank.ask("account", "ida").deposit(2), 2)

    def test_unknown_method_is_shown_as_text_and_waits_unless_it_is_rejected(self):
        with self.worker():
            self.bank.ask("account", "gus").deposit(1)
            actors("--reject", METHOD, "account")
            actors("--unreject", METHOD, "account")
            petal("send", RING, "account/gus", METHOD, ESCAPES)
            until("it is blocked",
                  lambda: blocked().get("account/gus", {}).get("reason") == "unknown-method")
            self.assertRegex(until("it is a fault", lambda: faults(RING))[0], FAILING)
            gus = show("gus")
            self.assertIn("has no method", gus["error"])
            self.assertEqual(bytes.fromhex(gus["messages"][0]["message_hex"]).decode(), ESCAPES)
            for words in (["actors", "--show", RING, "account/gus"], ["actors", "--blocked", RING],
                          ["actors", "--blocked", "--json", RING],
                          ["actors", "--drop", RING, "account/gus"],
                          ["ask", RING, "account/hal", "fail"]):
                self.assertRegex(on_terminal(*words), "^[^\x1b\x9b]*boom[^\x1b\x9b]*$")
            actors("--reject", METHOD, "account")
            self.assertEqual(self.bank.ask("account", "gus").deposit(1), 2)
        petal("take", "--remove", RING, "dead")

    def test_worker_logs_an_exception_as_text(self):
        with open("worker.log", "w") as log, self.worker(log=log):
            self.bank.send("account", "jo").fail()
            until("it is blocked", lambda: show("jo")["reason"] == "error")
            self.assertNotIn("tries_max", show("jo"))
            actors("--drop", "--yes", "account/jo")
            self.bank.send("account", "jo").refuse()
            self.bank.ask("account", "jo").deposit(1)
        said = pathlib.Path("worker.log").read_text()
        self.assertIn("ValueError: \\x1b[2J\\x9b", said)
        self.assertIn("'refuse' for 'account/jo' is a dead letter", said)
        self.assertNotRegex(said, "[\x1b\x9b]")
        petal("take", "--remove", RING, "dead")

    def test_workflow_is_shown_with_the_steps_of_all_its_pages(self):
        with self.orders():
            for count in 2, 40:  # a page has about six of these steps
                self.bank.send("order", count).place(count, "sleep")
                until("it sleeps", lambda count=count: awaited(count) == ["sleep"])
                steps = [{"step": "once pad", "state": "done", "result": f'"{number:0100}"'}
                         for number in range(count)] + [{"step": "sleep", "state": "awaited"}]
                for ring in RING, self.front:
                    (flow,) = show(count, "order", ring=ring)["workflows"]
                    self.assertEqual((flow["method"], flow["awaits"], flow["steps"]),
                                     ("place", "sleep", steps))
                    self.assertTrue(3000 < flow["due_s"] <= 3600)
                text = actors("--show", f"order/{count}")
                self.assertRegex(text, f"workflow +place, {count + 1} steps, its timer is due in")
                self.assertRegex(text,
                                 f'{count} once pad +done +"000.*\n +{count + 1} sleep +awaited')
                self.assertEqual(text.count("once pad"), min(count, 24))
            self.assertEqual(blocked("order"), {})

    def test_workflow_that_is_cancelled_runs_its_compensation(self):
        with self.orders(), ThreadPoolExecutor() as pool:
            for name, step in ("sleep", "sleep"), ("pay", "once pay"):
                order = self.bank.ask("order", name)
                order.note("new")
                self.assertIn("has no running workflow",
                              actors("--cancel", "order/" + name, status=1))
                placed = pool.submit(order.place, 1, name)
                until("it waits", lambda name=name, step=step: awaited(name) == [step])
                if name == "pay":
                    until("it has failed again", lambda: show("pay", "order").get("tries", 0) > 1)
                    self.assertIn("the provider is down", show("pay", "order")["error"])
                self.assertEqual(actors("--cancel", "order/" + name),
                                 f"cancelled 1 workflow of 'order/{name}'\n")
                self.assertIsInstance(placed.exception(), Cancelled)
                self.assertEqual(order.read(), ["new", f"undone: {placed.exception()}"])
                self.assertEqual(awaited(name), [])
        self.assertEqual(petal("take", RING, "dead"), "")

    def test_workflows_of_a_deleted_actor_tell_their_askers_and_leave_nothing(self):
        def values():
            return next(each["states"] for each in client.look()["queues"]
                        if each["name"] == "doomed")

        with ThreadPoolExecutor() as pool, Client(RING) as client:
            with self.orders(kind="doomed"):
                self.bank.ask("doomed", "asker").follow("a", 20)
                self.bank.ask("doomed", "a").note("new")
                placed = pool.submit(self.bank.ask("doomed", "a").place, 20, "sleep")
                until("both wait", lambda: sorted(awaited("a", "doomed")) == ["sleep", "until"])
            until("the pages are counted", lambda: values() > 4)
            actors("--delete", "--yes", "doomed/a")
            self.assertIn("the actor was deleted", str(placed.exception()))
            with self.orders(kind="doomed"):
                told = until("the actor is told", self.bank.ask("doomed", "asker").read)
                self.assertRegex("\n".join(told), "^.*the actor was deleted.*$")
            actors("--delete", "--yes", "doomed/asker")
            until("no value is left", lambda: values() == 0)
        actors("--delete", "--yes", "doomed")
        self.assertEqual(petal("take", RING, "dead"), "")

    def test_workflow_waits_for_code_that_fits_and_names_both_steps(self):
        order = self.bank.ask("order", "old")
        with self.orders():
            order.read()
            self.bank.send("order", "old").place()
            until("it waits", lambda: awaited("old") == ["until"])
        with self.orders("screens"):
            order.approve()
            until("it is blocked",
                  lambda: blocked("order").get("order/old", {}).get("reason") == "unknown-method")
            # While another try runs, the list shows that instead.
            self.assertRegex(until("it is listed", lambda: "unknown" in (
                text := actors("--blocked", "order")) and text),
                             "order/old .* place .*journal has 'until', .* has 'once screen'")
        with self.orders():
            self.assertEqual(order.read(), ["placed"])

    def test_turn_for_an_unserved_kind_waits_for_its_first_worker(self):
        with self.orders():
            self.bank.send("order", "early").tell("courier")
            held = until("it is blocked", lambda: (one := blocked("order").get("order/early"))
                         and one["reason"] != "running" and one)
            self.assertEqual((held["reason"], held["tries"]), ("unserved-kind", 0))
            self.assertIn("no worker has ever served the kind 'courier'", held["error"])
            self.assertNotIn("state", show("early", "order"))
            with self.orders(kind="courier"):
                self.assertEqual(self.bank.ask("order", "early").read(), ["told"])
                self.assertEqual(until("it has arrived", self.bank.ask("courier", "early").read),
                                 ["heard"])

    def test_deploy_ends_the_pause_after_an_error_but_not_a_chosen_one(self):
        def pause_ends():
            """Each retry lengthens the next pause, up to 30 s."""
            now, pause = time.monotonic(), show("bug", "order").get("next_try_s", 0)
            if 0 < pause < 20:
                subprocess.run([PETAL, "actors", "--retry", RING, "order/bug"], capture_output=True)
            return pause >= 20 and now + pause

        with self.orders():
            self.bank.send("order", "chosen").book(600)
            self.bank.send("order", "bug").book()
            until("it waits", lambda: "next_try_s" in show("chosen", "order"))
            end = until("the pause is long", pause_ends)
        with self.orders("mended"):
            self.assertEqual(self.bank.ask("order", "bug").read(), ["booked"])
            self.assertLess(time.monotonic(), end)
            self.assertGreater(show("chosen", "order")["next_try_s"], 400)
            actors("--delete", "--yes", "order/chosen")


class Sharded(Repair):
    shards = 4
    test_with_a_backlog_on_disk_all_are_listed_and_can_be_repaired = None  # has its own ring
    test_retry_in_memory_can_be_repaired_after_a_split_beside_a_backlog = None
    test_retry_of_a_kind_frees_the_messages_behind_it_on_disk = None


for variable in "PETAL_URL", "PETAL_DIRS":
    os.environ.pop(variable, None)
unittest.main()
