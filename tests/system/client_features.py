"""Ring creation, sealed messages and ownership, by the command and the Python client together.

client_features.sh starts the cluster. Arguments: PETAL STANDBY [TEST...]
"""

import asyncio
import contextlib
import errno
import itertools
import json
import os
import pickle
import signal
import struct
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checks import until
from petalith.queues import AsyncClient, BusyError, Client, LeaseError, Output, SealError

PETAL, STANDBY = sys.argv.pop(1), sys.argv.pop(1)
LIMIT_S = 120  # ends a hang only
URL = os.environ["PETAL_URL"]
DIRS = [os.path.abspath(f"petalith/{node}") for node in "abc"]
SIZE = 1 << 19
NUMBERS = itertools.count()


def petal(*arguments, lines="", status=0):
    ran = subprocess.run([PETAL, *arguments], input=lines, text=True, capture_output=True,
                         timeout=LIMIT_S, check=False)
    assert status in (None, ran.returncode), ran
    return ran


class Case(unittest.TestCase):
    def setUp(self):
        self.ring = f"ring{next(NUMBERS)}"

    def client(self, address=None):
        return self.enterContext(Client(address or self.ring, timeout=LIMIT_S))

    def plan(self, text, nodes=URL):
        Path(f"{self.ring}.pipeline").write_text(
            f"[pipeline]\nring = {self.ring}\nnodes = {nodes}\n{text}\n")
        return f"{self.ring}.pipeline"

    def start(self, *command):
        child = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.addCleanup(child.send_signal, signal.SIGCONT)
        self.addCleanup(child.terminate)
        return child

    def take(self, queue):
        with queue.take(LIMIT_S) as message:
            return message


class Creation(Case):
    def test_folder_stands_for_its_nodes(self):
        self.client().create("a", size=SIZE)
        self.client(f"{self.ring}@petalith").queue("a").put("x")
        self.take(self.client().queue("a"))

    WORKER = "[worker copy]\ntake = a\nput = b\ncommand = cat\n"

    def shape(self, ring):
        client = self.client(ring)
        look = client.look()
        listed, = client.ask({"op": "rings", "only": ring})["rings"]
        return look["data_bytes"], listed["level"]["least"], [
            [queue[key] for key in ("name", "slots", "lease_ns", "known_ids", "follows")]
            for queue in look["queues"]]

    def expect_same(self, text):
        plan = self.plan(text + self.WORKER)
        self.start(PETAL, "run", plan)
        petal("put", "--patience", "forever", plan, "a", lines="x\n")
        shape = self.shape(self.ring)
        self.assertEqual(self.shape(f"{self.ring}-command"), shape)
        self.assertEqual(self.shape(f"{self.ring}-python"), shape)
        return shape

    def test_all_ways_have_the_same_defaults(self):
        petal("ring", "create", f"{self.ring}-command", "--queue=a", "--queue=b")
        self.client(f"{self.ring}-python").create("a", "b")
        self.assertEqual(self.expect_same("queues = a, b\n")[2][0],
                         ["a", 4096, 60 * 10**9, 16384, 0])

    def test_all_ways_have_the_same_options(self):
        own = "c:follows=b:slots=8:lease_ms=500:known_ids=0"
        made = petal("ring", "create", f"{self.ring}-command", "--queue=a", "--queue=b",
                     f"--queue={own}", "--size=512K", "--level=disk3", "--slots=64",
                     "--lease-ms=90000", "--known-ids=7")
        self.client(f"{self.ring}-python").create("a", "b", own, size=SIZE, level="disk3",
                                                  slots=64, lease=90, known_ids=7)
        usual = "slots = 64\nlease_ms = 90000\nknown_ids = 7\n"
        shape = self.expect_same(
            f"queues = a, b, c\nmemory = 512K\nleast_level = disk3\n[queue a]\n{usual}"
            f"[queue b]\n{usual}[queue c]\nfollows = b\nslots = 8\nlease_ms = 500\nknown_ids = 0\n")
        self.assertEqual(shape[2][2], ["c", 8, 5 * 10**8, 0, 2])
        Path("made.pipeline").write_text(made.stdout)
        for target in "made.pipeline", f"{URL}/{self.ring}":
            self.assertIn("1 message at disk3", petal("put", target, "b", lines="x\n").stderr)

    def test_wrong_settings_get_a_sentence(self):
        for wrong in ("--queue=a:slots=", "--queue=a:follows=z", "--queue=a:size=1", "--queue=a:",
                      "--lease-ms=0", "--known-ids=-1", "--known-ids=999999"):
            self.assertIn("expected", petal("ring", "create", self.ring, wrong, status=2).stderr)

    def test_default_ids_shrink_with_their_ring(self):
        self.client().create(size=SIZE)
        petal("ring", "resize", self.ring, "--size=64K", "--dir", DIRS[0])
        self.assertEqual(self.shape(self.ring)[2][0][3], 1024)

    def test_older_ring_without_dead_letters(self):
        for nodes in URL, ", ".join(DIRS):
            self.setUp()
            client = self.client()
            client.ask({"op": "ring-create", "name": self.ring, "data_bytes": SIZE,
                        "queues": [{"name": "a", "lease_ns": 60 * 10**9}]})
            client.create("a")
            self.assertIn("no 'dead'", petal("run", self.plan("queues = a\n" + self.WORKER.replace(
                "put = b\n", ""), nodes), status=1).stderr)
            self.start(PETAL, "run", "--add-queues",
                       self.plan("queues = a, b\n" + self.WORKER, nodes))
            until("the queues are added", lambda: len(client.look()["queues"]) == 3)

    def test_results_inherit_their_key(self):
        client = self.client()
        client.create("a", "b", "c", "d", size=SIZE)
        self.start(PETAL, "run", self.plan(
            f"queues = a, b, c, d\n{self.WORKER}"
            "[worker plain]\ntake = c\nput = d\ncommand = cat\nkeep_key = no"))
        for name in "ac":
            client.queue(name).put("x", key=7)
        self.assertEqual([self.take(client.queue(name)).key for name in "bd"], [7, 0])

    def test_dead_letter_returns_only_to_its_group(self):
        client = self.client()
        client.create("a:keep=1h", "b:follows=a", size=SIZE)
        a, b = client.queue("a"), client.queue("b")
        a.put("order")
        self.take(b)
        self.take(a)
        client.queue("dead").put(struct.pack("<20xIII96x", 1, 1, 0x64656133) + b"order")
        petal("take", "--back", "--follow", "--count=1", self.ring, "dead")
        a.put("next")
        self.assertEqual([self.take(each).data for each in (a, a, b)], [b"order", b"next", b"next"])
        self.assertEqual([each.data for each in a.read()], [b"order", b"next"])


class Taking(Case):
    def fronts(self):
        """The ring's address at each node, of which one is its primary."""
        return [f"{self.ring}@{place}" for place in DIRS] + [self.ring]

    def test_a_hang_costs_one_try_although_a_take_waits(self):
        client = self.client()
        client.create("a", size=SIZE, lease=10 * LIMIT_S)
        client.queue("a").put("x")
        hung = self.client().queue("a")
        held, waiting = hung.take(LIMIT_S, lease=3), hung.start_take(1, lease=1)
        self.assertIsNone(hung.take(0))
        self.assertEqual(self.take(client.queue("a")).redelivered, held.redelivered + 1)
        client.queue("a").put("y")
        self.assertEqual(waiting.result()[0].data, b"y")

    def test_a_death_costs_one_try_although_takes_wait(self):
        client = self.client()
        client.create("a", size=SIZE, lease=10 * LIMIT_S)
        for address in self.fronts():
            client.queue("a").put("x")
            worker = self.start(sys.executable, "-uBc", f"""if True:
                import signal
                from petalith.queues import Client
                queue = Client({address!r}).queue("a")
                held, waiting = queue.take(), queue.start_take(1)
                print(queue.take(0))
                signal.pause()""")
            self.assertEqual(worker.stdout.readline(), "None\n")
            worker.kill()
            worker.wait()
            self.assertEqual(self.take(client.queue("a")).redelivered, 1, address)

    def test_take_finds_a_confirmed_put(self):
        self.client().create("a", size=SIZE)
        for address in self.ring, f"{self.ring}@{','.join(DIRS)}":
            queue = self.client(address).queue("a")
            for number in range(200):
                queue.put("x", key=number % 2)
                try:
                    message = queue.take(0)
                except TimeoutError:  # unknown, which a loaded machine may cause
                    message = queue.take(LIMIT_S)
                self.assertIsNotNone(message)
                message.ack()

    def test_one_thread_serves_two_stages_whose_results_grow(self):
        self.client().create("a", "b", size=SIZE)
        for address in self.ring, f"{self.ring}@{','.join(DIRS)}":
            client = self.client(address)
            jobs, results = client.queue("a"), client.queue("b")
            jobs.put_many(["x"] * 16)
            self.assertEqual(results.take_many(16, 1), [])
            for _ in range(16):
                jobs.take(LIMIT_S).forward("b", bytes(SIZE // 28))
            for _ in range(16):
                self.take(results)

    def test_one_thread_forwards_while_it_has_a_take_or_a_lease_of_the_next_stage(self):
        self.client().create("a", "b", size=SIZE)
        for address in self.ring, f"{self.ring}@{','.join(DIRS)}":
            client = self.client(address)
            jobs, results = client.queue("a"), client.queue("b")
            jobs.put_many(["x"] * 16)
            first = results.start_take(1, LIMIT_S)
            for _ in range(16):
                jobs.take(LIMIT_S).forward("b", bytes(SIZE // 28))
            client.ack(first.result())
            for _ in range(15):
                self.take(results)

    def test_forward_waits_for_another_thread_of_its_client(self):
        self.client().create("a", "b", size=SIZE)
        client = self.enterContext(Client(self.ring, timeout=3))
        jobs, results = client.queue("a"), client.queue("b")
        jobs.put_many(["x"] * 16)
        results.put("x")
        with ThreadPoolExecutor() as pool, pool.submit(results.take, LIMIT_S).result():
            with self.assertRaises(BusyError):
                for _ in range(16):
                    jobs.take(LIMIT_S).forward("b", bytes(SIZE // 28))

    def test_worker_takes_its_own_results_before_they_fill_the_ring(self):
        client = self.client()
        # Beside busy programs, 900 calls in a row would wait too long for the disks.
        client.create("a", "b", size=SIZE, level="mem2")
        client.queue("a").put_many(["x"] * 100)
        self.start(STANDBY, self.ring, "worker")
        until("the worker is done", lambda: client.look()["queues"][1]["done"] == 800, LIMIT_S)
        self.assertEqual(client.look()["data_bytes"], SIZE)

    def test_command_serves_three_stages_whose_results_grow(self):
        Path("stages.sh").write_text("""case $(cut -c1) in
            x) printf y%15000s;;
            y) printf z%30000s;;
            esac""")
        client = self.client()
        client.create("a", "b", size=SIZE)
        client.queue("a").put_many(["x"] * 24)
        petal("run", "--until-done", self.plan(
            "queues = a, b\n[worker all]\ntake = a, b\nput = b\ncycle = yes\n"
            f"command = sh {os.path.abspath('stages.sh')}"))
        self.assertEqual(client.look()["queues"][1]["done"], 48)

    def test_command_starts_while_its_later_stage_is_full(self):
        Path("stages.sh").write_text('case $(cut -c1) in x) printf y%15000s;; esac')
        client = self.client()
        client.create("a", "b", size=SIZE)
        client.queue("a").put_many(["x"] * 20)
        for job in client.queue("a").take_many(17, LIMIT_S):
            job.forward("b", "y".ljust(15000))
        petal("run", "--until-done", self.plan(
            "queues = a, b\n[worker all]\ntake = a, b\nput = b\ncycle = yes\n"
            f"command = sh {os.path.abspath('stages.sh')}"))
        self.assertEqual(client.look()["queues"][1]["done"], 20)

    def test_leases_outlast_the_growth_of_a_jammed_ring(self):
        client = self.client()
        client.create("a", "b", size=SIZE)
        jobs, results = client.queue("a"), client.queue("b")
        jobs.put_many(["x"] * 100)
        while client.look()["data_bytes"] < 4 * SIZE:
            client.forward([jobs.take(LIMIT_S)], [Output("b", bytes(SIZE // 28))] * 4)
            results.take(LIMIT_S).ack()

    def test_forked_child_does_not_keep_the_leases_of_its_dead_parent(self):
        queue = self.client().queue("a")
        queue.client.create("a", size=SIZE, lease=10 * LIMIT_S)
        queue.put("x")
        with subprocess.Popen([sys.executable, "-Bc", f"""if True:
                import os
                from petalith.queues import Client
                message = Client("{self.ring}").queue("a").take()
                if os.fork() == 0:
                    os.read(0, 1)
                os._exit(0)"""], stdin=subprocess.PIPE) as parent:
            self.assertEqual(parent.wait(), 0)
            self.assertEqual(self.take(queue).data, b"x")

    def test_close_with_a_take_in_flight_leaves_no_thread(self):
        threads = set(os.listdir("/proc/self/task"))
        queue = self.client().queue("a")
        queue.client.create("a", size=SIZE)
        queue.put("x", key=1)
        self.take(queue)
        waiting = queue.start_take(1)
        queue.client.close()
        self.assertTrue(waiting.done())
        until("no thread is left", lambda: set(os.listdir("/proc/self/task")) <= threads)

    def test_look_counts_a_confirmed_put(self):
        self.client().create("a", size=SIZE)
        for address in self.ring, f"{self.ring}@{','.join(DIRS)}":
            client = self.client(address)
            before = client.look()["queues"][0]["ready"]
            for number in range(1, 301):
                client.queue("a").put("x")
                self.assertEqual(client.look()["queues"][0]["ready"], before + number)

    def test_relative_directory_outlasts_chdir(self):
        client = self.client(f"{self.ring}@petalith/a")
        client.create("a", size=SIZE)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir("/")
        petal("ring", "resize", self.ring, "--size=1M", "--dir", DIRS[0])
        client.queue("a").put("in the next epoch")


class Sealing(Case):
    def setUp(self):
        super().setUp()
        self.key = f"{self.ring}.key"
        petal("key", self.key)
        self.raw = self.client()
        self.raw.create("a", "b:follows=a", size=SIZE)

    def sealed_plan(self, more=""):
        return self.plan(
            f"queues = a, b\n[queue a]\nkey = {self.key}\n{more}[queue b]\nfollows = a")

    def ciphertext(self):
        """The next message of the group, which a client with another key makes a dead letter."""
        other = f"{self.ring}.other"
        petal("key", other)
        wrong, dead = self.client().queue("b", key_file=other), self.raw.queue("dead")
        while (letter := dead.take(0)) is None:
            with contextlib.suppress(SealError):
                wrong.take(1)
        with letter:
            return letter.data[128:]

    def test_client_without_the_key_is_refused(self):
        early = [self.client(address) for address in (self.ring, f"{self.ring}@{','.join(DIRS)}")]
        for client in early:
            self.assertIsNone(client.queue("a").take(0))
        a = self.client().queue("a", key_file=self.key)
        a.put("confidential")
        for client in *early, self.client():
            for queue in map(client.queue, "ab"):
                self.assertRaisesRegex(OSError, "is encrypted", queue.put, "plain")
                self.assertRaisesRegex(OSError, "is encrypted", queue.take, LIMIT_S)
        self.assertEqual(self.take(a).data, b"confidential")
        # The record outlasts an epoch, and only a command removes it.
        petal("ring", "resize", self.ring, "--size=1M", "--dir", DIRS[0])
        for words in ["put"], ["take", "--remove"]:
            ran = petal(*words, self.ring, "a", lines="x\n", status=1)
            self.assertIn("is encrypted", ran.stderr)
        petal("ring", "encryption", self.ring, "a", "off")
        petal("put", self.ring, "a", lines="plain\n")
        self.assertEqual(self.take(self.client().queue("a")).data, b"plain")

    def test_command_and_client_read_each_other(self):
        plan, client = self.sealed_plan(), self.client()
        a, b = (client.queue(name, key_file=self.key) for name in "ab")
        petal("put", plan, "a", lines="one\n")
        self.assertEqual([self.take(a).data, self.take(b).data], [b"one"] * 2)
        with pickle.loads(pickle.dumps(client)) as copy:
            copy.queue("a").put_many(["confidential", ""])
        self.assertNotIn(b"confidential", self.ciphertext())
        self.assertEqual(petal("take", "--remove", "--follow", "--count=2", plan, "a").stdout,
                         "confidential\n\n")

    def test_signatures_in_asyncio(self):
        Path("signers").write_text(petal("key", "--signer", "alice", "alice.key").stdout)
        os.chmod("signers", 0o600)
        plan = self.sealed_plan("signers = signers\n")

        async def main():
            async with AsyncClient(self.ring, timeout=LIMIT_S) as client:
                a = client.queue("a", key_file=self.key, sign_file="alice.key",
                                 signers_file="signers")
                petal("put", "--sign=alice.key", plan, "a", lines="one\n")
                async with await a.take(LIMIT_S) as message:
                    self.assertEqual((message.data, message.originator), (b"one", "alice"))
                self.client().queue("a", key_file=self.key).put("unsigned")
                with self.assertRaisesRegex(SealError, "not signed"):
                    await a.take(LIMIT_S)
                await a.put("two")

        asyncio.run(main())
        self.assertIn("by alice\ttwo",
                      petal("take", "--remove", "--names", "--follow", "--count=1", plan,
                            "a").stdout)

    def test_bad_messages_become_dead_letters(self):
        a = self.client().queue("a", key_file=self.key)
        a.put("good")
        self.take(a)
        sealed = self.ciphertext()
        petal("ring", "encryption", self.ring, "a", "off")
        for data, words in [(b"plain", "not sealed"), (sealed, "a copy"),
                            (sealed[:-1] + bytes([sealed[-1] ^ 1]), "was changed")]:
            self.client().queue("a").put(data)
            self.assertRaisesRegex(SealError, words, a.take, LIMIT_S)
            a.drain(LIMIT_S)
            self.assertEqual(self.take(self.raw.queue("dead")).data[128:], data)

    def test_dead_letter_of_a_worker_is_sealed(self):
        a = self.client().queue("a", key_file=self.key)
        self.raw.queue("a").put("confidential")
        self.assertRaises(SealError, a.take, LIMIT_S)
        a.drain(LIMIT_S)
        a.client.queue("dead").put(self.take(self.raw.queue("dead")).data)
        petal("take", "--back", "--follow", "--count=1", self.sealed_plan(), "dead")
        self.assertEqual(self.take(a).data, b"confidential")

    def test_unknown_key_leaves_the_message_to_others(self):
        petal("key", "other.key")
        a = self.client().queue("a", key_file=self.key)
        a.put("good")
        wrong = self.client().queue("a", key_file="other.key")
        self.assertRaisesRegex(SealError, "key file lacks", wrong.take, LIMIT_S)
        self.assertEqual(self.take(a).data, b"good")

    def test_missing_key_never_puts_plaintext(self):
        a = self.client().queue("a", key_file="none.key")
        for _ in range(2):
            self.assertRaisesRegex(FileNotFoundError, "none.key", a.put, "x")


class Ownership(Case):
    def addresses(self):
        """A new ring for each way to reach it: through a front, and in shared memory."""
        for form in "{}", "{}@" + ",".join(DIRS):
            self.setUp()
            self.client().create("commands", "events", "answers", "view:follows=events",
                                 "notes", size=SIZE, lease=5)
            yield form.format(self.ring)

    def fails(self, code, call, *arguments, **options):
        with self.assertRaises(OSError) as caught:
            call(*arguments, **options)
        self.assertEqual(caught.exception.errno, code, caught.exception)

    def test_owner_excludes_others_until_it_ends(self):
        for address in self.addresses():
            first, second = (self.client(address).queue("notes") for _ in range(2))
            first.own(LIMIT_S, lease=10 * LIMIT_S)
            second.put("x")
            self.fails(errno.EBUSY, second.own, 0.5)
            self.fails(errno.EPERM, second.take, LIMIT_S)
            self.take(first)
            first.disown()
            second.own(LIMIT_S, lease=10 * LIMIT_S)
            second.client.close()
            first.own(LIMIT_S)

    def test_commands_say_that_a_queue_has_an_owner(self):
        self.client().create("jobs", size=SIZE)
        owner = self.client().queue("jobs")
        owner.own(LIMIT_S, lease=10 * LIMIT_S)
        ran = petal("take", "--remove", f"{URL}/{self.ring}", "jobs", status=1)
        self.assertIn("the only taker of this queue", ran.stderr)

    def test_hung_owner_is_replaced_and_fenced(self):
        for address in self.addresses():
            hung, standby = (self.client(address).queue("notes") for _ in range(2))
            hung.put("x")
            hung.own(LIMIT_S, lease=3)
            message = hung.take(LIMIT_S, lease=10 * LIMIT_S)
            standby.own(LIMIT_S)
            self.assertRaises(LeaseError, message.ack)
            self.assertEqual(self.take(standby).name, message.name)
            standby.disown()
            self.fails(errno.EPERM, hung.take, LIMIT_S)
            hung.own(LIMIT_S)

    def test_longer_term_replaces_the_first(self):
        for address in self.addresses():
            owner, standby = (self.client(address).queue("notes") for _ in range(2))
            owner.own(LIMIT_S, lease=1)
            owner.own(LIMIT_S, lease=10 * LIMIT_S)
            self.fails(errno.EBUSY, standby.own, 1.5)

    def test_event_loop_renews(self):
        async def main(address):
            async with AsyncClient(address) as one, AsyncClient(address) as other:
                await one.queue("notes").own(LIMIT_S, lease=4)
                with self.assertRaises(OSError) as caught:
                    await other.queue("notes").own(6)
                self.assertEqual(caught.exception.errno, errno.EBUSY)
                await one.queue("notes").disown()

        asyncio.run(main(next(self.addresses())))

    def move_primary(self):
        def moved():
            listed = json.loads(petal("rings", "--json", "--dir", DIRS[0], status=None).stdout)
            now, = (ring["primary"] for ring in listed["rings"] if ring["name"] == self.ring)
            return petal("ring", "move", self.ring, "--primary", str(now % 3 + 1), "--dir",
                         DIRS[0], status=None).returncode == 0

        until("the primary moves", moved)

    def test_clerk_entity_and_projection_count_exactly(self):
        """Each role of standby.c counts, through a new primary and a hung and a killed entity."""
        for address in self.addresses():
            client = self.client()
            entities = [self.start(STANDBY, address, "entity") for _ in range(3)]
            readers = [self.start(STANDBY, address, role) for role in ("clerk", "projection")]
            for turn, fault in enumerate([None, signal.SIGSTOP, signal.SIGKILL, None, 0]):
                for name in "commands", "notes":
                    client.queue(name).put_many(["+"] * 30)
                counts = range(30 * turn + 1, 30 * turn + 31)
                answers = [self.take(client.queue("answers")).data.split() for _ in counts]
                self.assertEqual([int(answer[0]) for answer in answers], list(counts))
                for reader in readers:
                    self.assertEqual([int(reader.stdout.readline()) for _ in counts], list(counts))
                owner, = (each for each in entities if each.pid == int(answers[-1][1]))
                if fault is None:
                    self.move_primary()
                else:
                    owner.send_signal(fault)
            self.doCleanups()


unittest.main()
