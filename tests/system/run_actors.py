#!/usr/bin/env python3
"""petal run with durable actors: a program, a command and a pipeline's file.

    tests/apart tests/system/run_actors.py PETAL [Run | Hangs | CLASS.TEST...]

The tests of a class mostly wait, so they are divided among several processes.
"""

import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import unittest
import unittest.mock

from checks import Failed, until
from petalith.actors import Actor, Actors, DeadLetterError
from petalith.queues import Client

PETAL = os.path.abspath(sys.argv.pop(1))
LIMIT_S = 120  # ends a hang only
PROCESSES = 4
PROGRAM = """
import os, sys, threading, time
from petalith.actors import Actor, Actors

HOME = os.getcwd()
open(f"started-{os.getpid()}", "w").close()

# A turn that hangs shortens its own lease, so that no load can make another turn late.
LEASE, TRIES = (1, 1000) if "brief" in sys.argv else (1000, 2)
if "dreams" in sys.argv or "thread" in sys.argv:
    TRIES = 3  # the first of two is never hurried, and the second has to run alone

class Counter(Actor, lease=LEASE, tries=TRIES):
    count = 0

    def add(self, seconds=0):
        time.sleep(seconds)
        self.count += 1
        self.turn.put("notes", str(self.count))
        return [self.count, os.getpid(), *sys.argv[1:]]

    def crash(self):
        os._exit(1)

    def hang(self):
        if not os.path.exists(HOME + "/hung"):
            with open(HOME + "/hung", "w") as hung:
                print(os.getpid(), file=hung)
            self.turn.extend(0.01)
            open(HOME + "/late", "w").close()
            while not os.path.exists(HOME + "/woken"):
                time.sleep(0.05)

    def stall(self):
        open(HOME + "/stalled", "w").close()
        self.turn.extend(0.01)
        time.sleep(1000)

    def fill(self):
        self.text = "x" * 500000

    def insist(self, path):
        os.stat(path)
        self.count += 1

class Dreamer(Actor, lease=1000, tries=1):
    dreams = 0

    def count(self):
        return self.dreams

    async def dream(self):
        import asyncio
        open(HOME + "/began", "w").close()
        while not os.path.exists(HOME + "/enough"):
            await asyncio.sleep(0.05)
        self.dreams += 1

    async def block(self):
        import asyncio
        Dreamer.nap_began = asyncio.Event()
        open(HOME + "/began", "w").close()
        await Dreamer.nap_began.wait()
        open(HOME + "/late", "w").close()
        while not os.path.exists(HOME + "/enough"):
            time.sleep(0.05)
        self.dreams += 1

    async def nap(self):
        import asyncio
        Dreamer.nap_began.set()
        self.turn.extend(0.01)
        await asyncio.sleep(1000)

while "slow" in sys.argv and not os.path.exists("enough"):
    time.sleep(0.05)
os.chdir("/")
if "thread" in sys.argv:
    threading.Thread(target=Actors("shop").serve, args=[Dreamer]).start()
Actors("shop").serve(Counter, *[Dreamer] * ("dreams" in sys.argv))
"""
RELAY = """
from petalith.actors import Actor, Actors

class Relay(Actor):
    def forward(self, to, *words):
        self.turn.send(Relay, to).end()
        return words

    def end(self):
        pass

Actors("shop").serve(Relay)
"""
EDITED = """
import os, time
from petalith.actors import Actor, Actors

class Counter(Actor, timeout=1000):
    seen = []

    def add(self, waits):
        if waits:
            with open("began", "a") as began:
                began.write("once")
        while waits and not os.path.exists("enough"):
            time.sleep(0.05)
        self.seen.append("old")
        return self.seen

Actors("shop").serve(Counter)
"""
TITLE = """
import ctypes, os, sys

if "title" in sys.argv:  # as setproctitle does
    kept = dict(os.environ)
    start, end = map(int, open("/proc/self/stat").read().rpartition(")")[2].split()[47:49])
    ctypes.CDLL(None).clearenv()
    os.environ.update(kept)
    ctypes.memset(start, 0, end - start)
"""
TOILER = TITLE + """
import os, sys, threading, time
from petalith.actors import Actor, Actors

NAME = sys.argv[1]

class Toiler(Actor, kind=NAME, lease=1000):
    def toil(self):
        open(f"began-{NAME}", "w").close()
        while not os.path.exists("enough"):
            time.sleep(0.05)
        print("toiled", flush=True)
        self.tries = self.turn.tries

    def need(self):
        self.toil()
        os.stat("successor")

    def pid(self):
        return os.getpid()

    def spin(self):
        time.sleep(0.02)
        self.turn.send(NAME, "b").spin()

    def follow(self):
        open(f"followed-{NAME}", "w").close()

if NAME == "thread":
    threading.Thread(target=Actors("shop").serve, args=[Toiler]).start()
else:
    Actors("shop").serve(Toiler)
"""
SCRIPTS = {
    "under": "PROGRAM\necho ended",
    "loop": "while :; do PROGRAM; done",
    "pipe": "PROGRAM | tee printed",
    "forward": "PROGRAM &\ntrap 'kill $!' TERM\nwait",
    "trap": "trap 'echo cleanup' TERM\nPROGRAM",
    "thread": "exec PROGRAM",
}
ROGUE = TITLE + """
import os, sys, time
from petalith.actors import Actor, Actors

class Rogue(Actor, lease=1):
    def fail(self, how):
        # On a slow host, the short lease may end the first try before it begins.
        if os.path.exists(f"failed-{how}"):
            return
        open(f"failed-{how}", "w").close()
        with open("rogue", "w") as rogue:
            print(os.getpid(), file=rogue)
        if how == "fork" and os.fork() == 0:
            time.sleep(1000)
        if how != "hang":
            os.write(1, b"last words")
            os._exit(3)
        time.sleep(1000)

    def pid(self):
        return os.getpid()

while "respawn" in sys.argv and os.fork() != 0:
    open(f"spawned-{os.wait()[0]}", "w").close()
Actors("shop").serve(Rogue)
"""
LAZY = """
import os, time
from petalith.actors import Actor, Actors

class Lazy(Actor, lease=1000):
    def load(self):
        if not os.path.exists("woken"):
            self.turn.extend(0.01)
            open(f"loading-{self.turn.tries}", "w").close()
        while not os.path.exists("woken"):
            time.sleep(0.05)

    def work(self):
        time.sleep(0.02)

    def fan_out(self):
        for name in range(8):
            self.turn.send("lazy", str(name)).work()
        self.turn.send("lazy", "last").load()

    def pid(self):
        return os.getpid()

Actors("shop").serve(Lazy)
"""
BLOCKER = """
import os, time
from petalith.actors import Actor, Actors

def wait(sign, signal):
    open(sign, "w").close()
    while not os.path.exists(signal):
        time.sleep(0.01)

class Blocker(Actor, lease=1000):
    def shorten(self):
        if self.turn.tries == 1:
            wait("began", "go")
            self.turn.extend(0.01)
            wait("blocked", "woken")
        open("repeated", "w").close()

    def pair(self):
        self.turn.send("blocker", "first").finish()
        self.turn.send("blocker", "second").block()

    def finish(self):
        wait("began", "go")
        self.is_finished = True

    def block(self):
        wait("blocked", "woken")

    def ping(self):
        pass

Actors("shop").serve(Blocker)
"""
STRAY = """
import asyncio, contextlib, os, threading, time
from petalith.actors import Actor, Actors

class Stray(Actor, lease=0.2, tries=1000):
    async def hang(self, how):
        if os.path.exists(how):
            return
        self.turn.extend(1000)
        loop, began = asyncio.get_running_loop(), threading.Event()

        def block():
            with open(how, "w") as file:
                print(os.getpid(), file=file)
            began.set()
            time.sleep(1000)

        job = loop.run_in_executor(None, block)
        began.wait()  # at an await, a lost lease could cancel the turn while it has 1000 s
        self.turn.extend(0.01)
        await job

    async def swallow(self, how):
        if os.path.exists(how):
            return
        with open(how, "w") as file:
            print(os.getpid(), file=file)
        while True:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(1000)

    async def check(self):
        await asyncio.to_thread(int)

class Once(Actor, lease=1000, tries=1):
    def note(self):
        self.pid = os.getpid()

class Long(Stray, lease=1000):
    async def run(self):
        open(f"running-{self.turn.name}-{os.getpid()}", "w").close()
        while not os.path.exists(f"ended-{self.turn.name}"):
            await asyncio.sleep(0.02)
        self.ran = [os.getpid(), self.turn.tries]

    def pid(self):
        return os.getpid()

Actors("shop").serve(Stray, Once, Long)
"""
# Its worker shows that a limit of petal run has passed, if it reaches that limit last.
CLOCK = """
import os, time
from petalith.actors import Actor, Actors

class Clock(Actor, lease=1000):
    def hang(self):
        if not os.path.exists("wound"):
            open("wound", "w").close()
            self.turn.extend(2)
            time.sleep(1000)

    def leave(self):
        open("left", "w").close()
        shop.stop()

    def tick(self):
        pass

shop = Actors("shop")
shop.serve(Clock)
if os.path.exists("left"):
    os.unlink("left")
    time.sleep(1000)
"""
CLOCK_WORKER = """
[worker clock]
actors = clock
command = python3 clock.py
count = 1
silence_ms = 2000
"""
PIPELINE = """
[pipeline]
queues = notes, copies

[worker counters]
actors = counter
command = python3 shop.py
silence_ms = 2000

[worker copy]
take = notes
put = copies
command = cat
"""


def has_ended(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


def started():
    return {int(path.name[8:]) for path in pathlib.Path().glob("started-*")}


def wake():
    pathlib.Path("woken").touch()
    pathlib.Path("enough").touch()


def rogue_pid():
    path = pathlib.Path("rogue")
    until("the rogue tells its pid", lambda: path.exists() and path.read_text())
    pid = int(path.read_text())
    path.unlink()
    return pid


@contextlib.contextmanager
def toiling(shop):
    """While a turn runs, petal run leaves all hangs to the warden."""
    shop.send("toiler", "a").toil()
    try:
        until("the toiler begins", pathlib.Path("began-toiler").exists)
        yield
    finally:
        pathlib.Path("enough").touch()


def petal(*arguments):
    return subprocess.run([PETAL, *arguments], capture_output=True, errors="replace",
                          timeout=LIMIT_S)


class Case(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        pathlib.Path("shop.py").write_text(PROGRAM)
        pathlib.Path("clock.py").write_text(CLOCK)
        self.log = pathlib.Path("log")

    @contextlib.contextmanager
    def running(self, *arguments):
        with self.log.open("w") as log, \
                subprocess.Popen([PETAL, "run", *arguments], stderr=log) as run:
            self.process = run
            try:
                until("petal run serves",
                      lambda: any(word in self.log.read_text() for word in (" serves ", " runs\n")))
                with Actors("shop", timeout=LIMIT_S) as shop:
                    yield shop
            except Failed as failure:
                failure.add_note(self.log.read_text())
                raise
            finally:
                run.terminate()
        self.assertEqual(run.returncode, 0, self.log.read_text())

    def running_script(self, script, count="1", silence_ms=2000):
        pathlib.Path("toiler.py").write_text(TOILER)
        pathlib.Path("rogue.py").write_text(ROGUE)
        pathlib.Path("script").write_text(script)
        pathlib.Path("shop.pipeline").write_text(
            f"[worker w]\nactors = *\ncommand = bash script\ncount = {count}\n"
            f"silence_ms = {silence_ms}\n")
        return self.running("shop.pipeline")


class Run(Case):
    def test_worker_takes_its_own_queue_of_the_next_ring(self):
        pathlib.Path("shop.pipeline").write_text(
            "[pipeline]\nqueues = lines, words\n"
            "[worker w]\ntake = lines\nput = words\ncommand = rev\n")
        with self.running("shop.pipeline"):
            node = ("--dir", str(next(pathlib.Path().rglob("petald.sock")).parent))
            petal("ring", "delete", "shop", "--yes", *node).check_returncode()
            until("the name is free", lambda: petal(
                "ring", "create", "shop", "--queue", "orders", "--queue", "words",
                "--queue", "lines", *node).returncode == 0)
            with Client("shop@" + node[1], timeout=LIMIT_S) as client:
                client.queue("orders").put(b"order")
                client.queue("lines").put(b"line")
                self.assertEqual(client.queue("words").take(LIMIT_S).data.strip(), b"enil")
                self.assertEqual(client.queue("orders").take(LIMIT_S).data, b"order")

    def test_program_is_restarted_and_scaled_and_keeps_its_states(self):
        with self.running("--count", "1 to 2", "shop.py") as shop:
            counter = shop.ask("counter", "a")
            self.assertEqual(counter.add()[0], 1)
            self.assertRaises(DeadLetterError, counter.crash)
            dead = petal("take", "shop", "dead")
            self.assertEqual((dead.returncode, dead.stdout), (0, ""))
            shop.send("counter", "a").crash()
            until("the send is a dead letter",
                  lambda: "died of it" in petal("take", "shop", "dead").stderr)
            self.assertEqual(petal("take", "--remove", "shop.py", "notes").stdout, "1\n")
            pids = set()

            def has_grown():
                for name in range(40):
                    shop.send("counter", name).add(0.02)
                pids.update(shop.ask("counter", name).add()[1] for name in range(4))
                return len(pids) > 1

            until("a second process serves", has_grown)
        with self.running("--", "python3", "shop.py", "it's", "a;b $HOME") as shop:
            count, pid, *words = shop.ask("counter", "a").add()
            self.assertEqual((count, words), (2, ["it's", "a;b $HOME"]))
        self.assertRaises(ProcessLookupError, os.kill, pid, 0)

    def test_words_are_arguments_and_a_trace_follows_the_sends(self):
        pathlib.Path("shop.py").write_text(RELAY)
        with self.running("--spans", "spans", "--count", "1", "shop.py"):
            asked = petal("ask", "--trace", "shop", "relay/a", "forward", "b", "007", "1.5", "[]",
                          " 1")
            self.assertEqual(json.loads(asked.stdout), ["007", 1.5, [], " 1"])
            with unittest.mock.patch.dict(os.environ, TRACEPARENT=f"00-{7:032}-{8:016}-01"):
                petal("send", "--trace", "shop", "relay/c", "end")
            lines = until("the spans are written", lambda: len(
                lines := pathlib.Path("spans").read_text().splitlines()) == 3 and lines)
        spans = [json.loads(line)["resourceSpans"][0]["scopeSpans"][0]["spans"][0]
                 for line in lines]
        a, b, c = sorted(spans, key=lambda span: span["attributes"][1]["value"]["stringValue"])
        self.assertEqual((a["name"], a["parentSpanId"]), ("relay.forward", ""))
        self.assertEqual((b["traceId"], b["parentSpanId"]), (a["traceId"], a["spanId"]))
        self.assertEqual((c["traceId"], c["parentSpanId"]), (f"{7:032}", f"{8:016}"))

    def test_reload_finishes_the_turn_and_survives_a_syntax_error(self):
        program = pathlib.Path("shop.py")
        program.write_text(EDITED)
        with self.running("--reload", "--count", "1", "shop.py") as shop:
            shop.send("counter", "a").add(True)
            until("the turn runs", pathlib.Path("began").exists)
            program.write_text(EDITED + "(")
            until("the change is noticed", lambda: "restarts the workers" in self.log.read_text())
            pathlib.Path("enough").touch()
            until("the error is noticed", lambda: "exits before it serves" in self.log.read_text())
            shop.send("counter", "a").add(False)
            program.write_text(EDITED.replace("old", "new"))
            self.assertEqual(shop.ask("counter", "a").add(False), ["old", "new", "new"])
            self.assertEqual(pathlib.Path("began").read_text(), "once")
        with self.running("--count", "1", "shop.py") as shop:
            shop.ask("counter", "b").add(False)
            program.write_text(EDITED)
            until("the change is reported", lambda: "keep the old code" in self.log.read_text())
            self.assertEqual(shop.ask("counter", "b").add(False), ["new", "new"])
        self.assertIn("no file to watch", petal("run", "--reload", "--", "sleep", "1").stderr)

    def test_reload_follows_the_imports_of_the_program(self):
        def write(name, text):
            pathlib.Path(name).parent.mkdir(exist_ok=True)
            pathlib.Path(name).write_text(text + "\n")

        def restarts():
            return re.findall(r"(\w+\.py)' has changed", self.log.read_text())

        write("shop.py", "import os, rules.prices as prices\n" +
              EDITED.replace('"old"', "prices.rate()"))
        write("rules/prices.py", "from . import (\n    base,  # (a note)\n    tax,\n)\n"
              "rate = lambda: base.RATE + tax.RATE")
        write("rules/base.py", "from limits import RATE")
        write("rules/tax.py", "RATE = 0")
        write("limits.py", "RATE = 1")
        write("unused.py", "")
        with self.running("--reload", "--count", "1", "shop.py") as shop:
            self.assertEqual(shop.ask("counter", "a").add(False), [1])
            write("unused.py", "RATE = 0")
            write("limits.py", "RATE = 20")
            until("the change is noticed", restarts)
            self.assertEqual(shop.ask("counter", "a").add(False), [1, 20])
            write("rules/tax.py", "from .later import RATE")
            until("the error is noticed", lambda: "exits before it serves" in self.log.read_text())
            write("rules/later.py", "RATE = 300")
            self.assertEqual(shop.ask("counter", "a").add(False), [1, 20, 320])
            self.assertEqual(restarts(), ["limits.py", "tax.py", "later.py"])
        with self.running("--count", "1", "shop.py") as shop:
            write("limits.py", "RATE = 4000")
            self.assertEqual(until("the change is reported", restarts), ["limits.py"])

    def test_ring_grows_with_its_states_and_gives_dead_letters_back(self):
        with self.running("--count", "1", "shop.py") as shop:
            for name in range(8):  # more than the budget of 16 MiB
                shop.ask("counter", name).fill()
            shop.send("counter", "a").insist(os.path.abspath("mended"))
            self.assertEqual(shop.ask("counter", "a").add()[0], 1)
            pathlib.Path("mended").touch()
            back = petal("take", "--back", "shop", "dead")
            self.assertEqual(back.returncode, 0, back.stderr)
            self.assertEqual(shop.ask("counter", "a").add()[0], 3)

    def test_pipeline_replaces_its_only_worker_when_that_hangs(self):
        pathlib.Path("shop.pipeline").write_text(PIPELINE.replace("shop.py", "shop.py brief"))
        with self.running("shop.pipeline") as shop:
            counter = shop.ask("counter", "a")
            counter.add(0.7)
            count, pid, _ = counter.add(0.7)
            os.kill(pid, signal.SIGSTOP)
            self.assertEqual(counter.add()[0], count + 1)
            self.assertIn("takes no more messages", self.log.read_text())
            copies = petal("take", "--remove", "--follow", "--count=3", "shop.pipeline", "copies")
            self.assertEqual(sorted(copies.stdout.split()), ["1", "2", "3"], copies.stderr)

    def test_only_the_process_that_hangs_is_replaced(self):
        # No message of the named kind waits, so petal run leaves all hangs to the wardens.
        pathlib.Path("shop.pipeline").write_text(
            PIPELINE.replace("2000", "2000\ncount = 2").replace("= counter", "= idle"))
        with self.running("shop.pipeline") as shop:
            until("two processes have started", lambda: len(started()) == 2)
            first = started()
            shop.ask("counter", "a").hang()
            until("a third process has started", lambda: len(started()) > 2)
            self.assertIn("has not ended a turn", self.log.read_text())
            shop.ask("counter", "a").add()
            self.assertEqual({pid for pid in first if not os.path.exists(f"/proc/{pid}")},
                             {int(pathlib.Path("hung").read_text())})

    def test_message_that_hangs_all_workers_keeps_nobody_waiting_for_silence_ms(self):
        pathlib.Path("shop.pipeline").write_text(PIPELINE.replace("2000", "1000000\ncount = 2"))
        with self.running("shop.pipeline") as shop:
            self.assertRaises(DeadLetterError, shop.ask("counter", "a").stall)
            self.assertEqual(shop.ask("counter", "b").add()[0], 1)

    def test_stop_does_not_wait_for_a_turn_whose_lease_has_ended(self):
        pathlib.Path("shop.pipeline").write_text(PIPELINE.replace("2000", "1000000\ncount = 1"))
        with self.running("shop.pipeline") as shop:
            shop.send("counter", "a").stall()
            until("the turn begins", pathlib.Path("stalled").exists)
            self.process.terminate()
            self.process.wait(LIMIT_S)
        self.assertIn("has not ended a turn", self.log.read_text())

    def test_process_that_starts_slowly_is_not_blamed_for_the_work_of_another(self):
        pathlib.Path("shop.pipeline").write_text(
            PIPELINE.replace("shop.py", "shop.py slow\ncount = 1") + CLOCK_WORKER)
        with self.running("shop.pipeline") as shop:
            first = until("the process has started", started)
            nodes = {"PETAL_DIRS": ",".join(map(str, pathlib.Path.cwd().glob("*.petals/?")))}
            with subprocess.Popen([sys.executable, "shop.py"], env=os.environ | nodes) as other:
                try:
                    shop.ask("counter", "a").add()
                finally:
                    other.terminate()
            shop.send("counter", "a").add()
            shop.ask("clock", "a").leave()
            shop.send("clock", "a").tick()
            until("silence_ms has passed", lambda: "'clock' takes no more" in self.log.read_text())
            self.assertNotIn("'counters' takes no more", self.log.read_text())
            self.assertFalse(any(map(has_ended, first)))
            pathlib.Path("enough").touch()
            self.assertEqual(shop.ask("counter", "a").add()[0], 3)

    def test_long_lease_of_another_turn_does_not_hide_a_hang(self):
        pathlib.Path("shop.pipeline").write_text(
            PIPELINE.replace("shop.py", "shop.py dreams\ncount = 1").replace("= counter", "= *"))
        with self.running("shop.pipeline") as shop:
            shop.send("dreamer", "a").dream()
            until("the dream begins", pathlib.Path("began").exists)
            shop.send("counter", "a").hang()
            try:
                until("the hang is logged", lambda: "has not ended a turn" in self.log.read_text())
            finally:
                pathlib.Path("enough").touch()

    @contextlib.contextmanager
    def dreaming_beside_a_late_turn(self, how, kinds, silence_ms):
        pathlib.Path("shop.pipeline").write_text(
            f"[worker w]\nactors = {kinds}\ncommand = python3 shop.py {how}\ncount = 1\n"
            f"silence_ms = {silence_ms}\n{CLOCK_WORKER}")
        with self.running("shop.pipeline") as shop:
            shop.send("dreamer", "a").dream()
            until("the dream begins", pathlib.Path("began").exists)
            shop.send("counter", "a").hang()
            until("the other turn gives up its lease", pathlib.Path("late").exists)
            try:
                yield shop
            finally:
                wake()
        with self.running("shop.pipeline") as shop:
            self.assertEqual(shop.ask("dreamer", "a").count(), 1)

    def await_clock(self):
        until("a later lease has ended", lambda: "'clock' has not ended" in self.log.read_text())

    def test_thread_that_hangs_is_killed_after_the_turns_of_the_other_threads(self):
        with self.dreaming_beside_a_late_turn("thread", "*", 2000) as shop:
            until("the hang is logged", lambda: "worker 'w' has " in self.log.read_text())
            pathlib.Path("enough").touch()
            self.assertEqual(shop.ask("counter", "a").add()[0], 1)

    def running_beside_clock(self, kinds, command, silence_ms):
        pathlib.Path("lazy.py").write_text(LAZY)
        pathlib.Path("toiler.py").write_text(TOILER)
        pathlib.Path("shop.pipeline").write_text(
            f"[worker w]\nactors = {kinds}\ncommand = {command}\ncount = 1\n"
            f"silence_ms = {silence_ms}\n{CLOCK_WORKER}")
        return self.running("shop.pipeline")

    def test_turn_whose_commit_was_sent_does_not_delay_the_end_of_a_hang(self):
        with self.running_beside_clock("lazy", "python3 lazy.py", 1000000) as shop:
            for _ in range(40):  # so that a take gets several messages
                shop.ask("lazy", "a").pid()
            shop.send("lazy", "a").fan_out()
            try:
                until("the hang is logged", lambda: "has not ended a turn" in self.log.read_text())
            finally:
                wake()

    @contextlib.contextmanager
    def turn_of_an_old_epoch(self, method, count):
        """The worker's next call needs several round trips, because the ring has changed."""
        pathlib.Path("blocker.py").write_text(BLOCKER)
        # Without the variable, no restart of the worker ends the lease.
        script = "exec env -u PETAL_WATCH python3 blocker.py"
        with self.running_script(script, count, 1000000) as shop:
            try:
                for _ in range(40):  # so that a take gets several messages
                    shop.ask("blocker", "a").ping()
                getattr(shop.send("blocker", "a"), method)()
                until("the turn begins", pathlib.Path("began").exists)
                petal("send", "--create", "shop", "newcomer/a", "ping").check_returncode()
                yield
            finally:
                pathlib.Path("go").touch()
                wake()

    def test_extension_arrives_while_its_handler_keeps_the_thread(self):
        with self.turn_of_an_old_epoch("shorten", "2"):
            nodes = subprocess.check_output(["pgrep", "-xP", str(self.process.pid), "petald"])
            subprocess.run(["kill", "-STOP", *nodes.split()], check=True)
            try:
                pathlib.Path("go").touch()
                until("extend() returns", pathlib.Path("blocked").exists)
            finally:
                subprocess.run(["kill", "-CONT", *nodes.split()], check=True)
            until("the shorter lease ends", pathlib.Path("repeated").exists)

    def test_commit_arrives_while_the_next_handler_keeps_the_thread(self):
        with self.turn_of_an_old_epoch("pair", "1"):
            pathlib.Path("go").touch()
            until("the state is stored",
                  lambda: "is_finished" in petal("actors", "shop", "blocker/first").stdout)

    def test_turn_may_block_its_loop_for_its_lease_beside_a_shorter_one(self):
        with self.running_beside_clock("dreamer", "python3 shop.py dreams", 2000) as shop:
            shop.send("dreamer", "a").block()
            until("the long turn begins", pathlib.Path("began").exists)
            shop.send("dreamer", "b").nap()
            until("the loop is blocked", pathlib.Path("late").exists)
            shop.send("clock", "a").hang()
            self.await_clock()
            wake()
            self.assertEqual(shop.ask("dreamer", "a").count(), 1)

    def test_server_that_starts_slowly_is_not_blamed_beside_a_quick_one(self):
        command = "python3 toiler.py toiler & python3 shop.py slow"
        with self.running_beside_clock("toiler, counter", command, 2000) as shop:
            petal("send", "--create", "shop", "counter/a", "add").check_returncode()
            shop.ask("toiler", "a").pid()
            until("the slow server has begun to load", started)
            shop.ask("clock", "a").leave()
            shop.send("clock", "a").tick()
            until("silence_ms has passed", lambda: "'clock' takes no more" in self.log.read_text())
            self.assertNotIn("'w' takes no more", self.log.read_text())
            wake()
            shop.ask("counter", "a").add()
            self.assertEqual(len(started()), 1)

    def test_turns_of_another_kind_do_not_hide_a_hang(self):
        script = "python3 toiler.py toiler &\npython3 rogue.py"
        with self.running_script(script, silence_ms=1000000) as shop:
            shop.ask("toiler", "a").pid()
            shop.send("toiler", "b").spin()
            shop.ask("rogue", "a").fail("hang")

    def test_stop_finishes_the_running_turn_and_begins_none_under_any_script(self):
        pathlib.Path("toiler.py").write_text(TOILER)
        for name, script in SCRIPTS.items():
            pathlib.Path(name).write_text(script.replace("PROGRAM", f"python3 toiler.py {name}"))
        pathlib.Path("shop.pipeline").write_text("".join(
            f"[worker {name}]\nactors = {name}\ncommand = sh {name}\ncount = 1\n"
            for name in SCRIPTS))
        with self.running("shop.pipeline") as shop:
            for name in SCRIPTS:
                shop.send(name, "a").toil()
                shop.send(name, "a").follow()
            until("all turns have begun",
                  lambda: len(list(pathlib.Path().glob("began-*"))) == len(SCRIPTS))
            self.process.terminate()
            until("the stop begins",
                  lambda: self.process.poll() is not None or "last turns" in self.log.read_text())
            self.assertIsNone(self.process.poll())
            pathlib.Path("enough").touch()
            self.process.wait(LIMIT_S)
        self.assertEqual(list(pathlib.Path().glob("followed-*")), [])
        self.assertNotIn("is killed", self.log.read_text())
        self.assertEqual(pathlib.Path("printed").read_text().split()[0], "toiled")
        with self.running("shop.pipeline") as shop:
            self.assertEqual({name: shop.state(name, "a") for name in SCRIPTS},
                             dict.fromkeys(SCRIPTS, {"tries": 1}))

    def test_process_that_hangs_or_dies_costs_the_others_of_its_command_no_try(self):
        with self.running_script("python3 toiler.py toiler &\npython3 rogue.py") as shop:
            for how in "hang", "die":
                shop.send("toiler", how).toil()
                until("the toiler begins", pathlib.Path("began-toiler").exists)
                shop.send("rogue", how).fail(how)
                rogue = rogue_pid()
                until("the rogue has ended", lambda: has_ended(rogue))
                pathlib.Path("enough").touch()
                until("the toiler has a state", lambda: shop.state("toiler", how))
                self.assertEqual(shop.state("toiler", how), {"tries": 1})
                shop.ask("rogue", how).pid()
                os.unlink("enough")
                os.unlink("began-toiler")

    def test_command_that_fails_is_replaced_while_its_other_turns_run(self):
        script = "python3 toiler.py toiler &\npython3 rogue.py"
        for how in "hang", "die":
            with self.running_script(script, "1 to 2") as shop, toiling(shop):
                shop.ask("rogue", how).fail(how)
            os.unlink("enough")
            os.unlink("began-toiler")

    def test_command_that_fails_never_runs_more_often_than_its_count(self):
        script = "echo >>starts\npython3 toiler.py toiler &\npython3 rogue.py"
        with self.running_script(script) as shop:
            with toiling(shop):
                shop.send("rogue", "a").fail("die")
                until("the failure is logged",
                      lambda: "when its other turns have ended" in self.log.read_text())
                self.assertEqual(pathlib.Path("starts").read_text(), "\n")
            shop.ask("rogue", "a").pid()

    def test_lease_of_a_dead_process_does_not_count_although_its_fork_lives(self):
        script = "python3 toiler.py toiler &\nwhile :; do python3 rogue.py; done"
        with self.running_script(script) as shop, toiling(shop):
            shop.ask("rogue", "a").fail("fork")
            rogue_pid()
            # This later lease is the clock.
            shop.send("rogue", "a").fail("hang")
            hung = rogue_pid()
            until("the hang is logged", lambda: "has not ended a turn" in self.log.read_text())
            self.assertIn(f"process {hung} ", self.log.read_text())

    def test_server_without_its_environment_does_not_outlive_its_warden(self):
        def parent(pid):
            return int(pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])

        script = "python3 toiler.py toiler title &\npython3 rogue.py title\nwait"
        with self.running_script(script) as shop:
            toiler = shop.ask("toiler", "a").pid()
            warden = parent(parent(toiler))
            with toiling(shop):
                shop.send("rogue", "a").fail("hang")
                hung = rogue_pid()
                until("the rogue has ended", lambda: has_ended(hung))
                os.kill(warden, signal.SIGKILL)
                until("the toiler has ended", lambda: has_ended(toiler))

    def test_send_that_fails_during_the_drain_uses_up_no_try(self):
        with self.running_script("exec python3 toiler.py toiler") as shop:
            shop.send("toiler", "a").need()
            until("the toiler begins", pathlib.Path("began-toiler").exists)
            self.process.terminate()
            until("the stop begins", lambda: "last turns" in self.log.read_text())
            pathlib.Path("enough").touch()
            self.process.wait(LIMIT_S)
        self.assertIn("toiler/a.need() has failed in try 1", self.log.read_text())
        pathlib.Path("successor").touch()
        with self.running("shop.pipeline") as shop:
            shop.ask("toiler", "a").pid()
            self.assertEqual(shop.state("toiler", "a"), {"tries": 1})

    def test_reader_of_a_pipe_gets_the_last_words_of_a_crash(self):
        script = 'exec > >(words=$(cat); /bin/echo "$words" >>words)\nexec python3 rogue.py'
        with self.running_script(script) as shop:
            shop.ask("rogue", "a").fail("die")
            self.assertEqual(pathlib.Path("words").read_text(), "last words\n")

    def test_stop_does_not_race_a_parent_that_respawns_its_servers(self):
        with self.running_script("exec python3 rogue.py respawn") as shop:
            shop.ask("rogue", "a").pid()
        self.assertLessEqual(len(list(pathlib.Path().glob("spawned-*"))), 3)

    def test_ring_is_named_after_the_program_and_not_its_interpreter(self):
        for words in ("-u", "shop.py"), ("-m", "shop"):
            with self.running("--", sys.executable, *words):
                self.assertIn("of ring 'shop'", self.log.read_text())

    def test_mistakes_get_a_sentence_and_start_nothing(self):
        files = {"both": "take = notes\ncommand = cat", "none": "count = 2",
                 "name": "command = cat\n[worker x]\nactors = a b"}
        for name, keys in files.items():
            pathlib.Path(name).write_text(f"[worker w]\nactors = *\n{keys}\n")
        for arguments, words in {
            ("--count", "many", "shop.py"): "--count is 'many', expected",
            ("--memory", "3", "shop.py"): "--memory is '3', expected",
            ("--level", "high", "shop.py"): "--level is 'high', expected",
            ("--ring", "a b", "shop.py"): "is not the name of a ring",
            ("absent.py",): "cannot read 'absent.py'",
            ("--", "echo", "x" * 100000): "the command is too long",
            ("--count", "2", "none"): "are for a program",
            ("both",): "has 'actors' and 'take'",
            ("none",): "needs a 'command'",
            ("name",): "expected names of kinds",
        }.items():
            done = petal("run", *arguments)
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn(words, done.stderr)
        self.assertEqual(sorted(os.listdir()), sorted(["shop.py", "clock.py", *files]))


class Hangs(Case):
    def stray(self, shop, how):
        """Returns the process in which the work of a turn never ends."""
        getattr(shop.send("stray", how), "swallow" if how == "swallow" else "hang")(how)
        path = pathlib.Path(how)
        return int(until("the work begins", lambda: path.exists() and path.read_text()))

    def test_process_that_cancelled_work_blocks_is_replaced(self):
        pathlib.Path("stray.py").write_text(STRAY)
        with self.running_script("exec python3 stray.py") as shop:
            for how in "thread", "swallow":
                pid = self.stray(shop, how)
                shop.send("stray", how).check()
                until(f"the process is killed after '{how}'", lambda: has_ended(pid))
                shop.ask("stray", how).check()

    @contextlib.contextmanager
    def hung_beside_a_long_turn(self, how, count):
        pathlib.Path("stray.py").write_text(STRAY)
        # A second copy waits for the hang, so that the first one gets both messages.
        script = (f"mkdir first || until [ -e {how} ]; do sleep 0.05; done\n"
                  ": >started-$$; exec python3 stray.py")
        with self.running_script(script, count) as shop:
            try:
                shop.send("long", "old").run()
                until("the long turn runs", lambda: list(pathlib.Path().glob("running-*")))
                pid = self.stray(shop, how)
                until("the hang is logged", lambda: "worker 'w' has failed" in self.log.read_text())
                yield shop, pid
            finally:
                pathlib.Path("ended-old").touch()
            until("the process is replaced", lambda: has_ended(pid))
            self.assertEqual(shop.state("long", "old"), {"ran": [pid, 1]})
            shop.ask("stray", "a").check()
            dead = petal("take", "shop.pipeline", "dead")
            self.assertEqual((dead.returncode, dead.stdout), (0, ""))

    def test_one_message_behind_a_blocked_worker_gets_a_stand_in(self):
        with self.running_script("exec python3 toiler.py toiler", "1 to 2") as shop:
            try:
                shop.send("toiler", "a").toil()
                until("the turn blocks", pathlib.Path("began-toiler").exists)
                # Now no count of the queue shows the turn.
                petal("actors", "--delete", "--yes", "shop", "toiler/a").check_returncode()
                stand_in = shop.ask("toiler", "b").pid()
            finally:
                pathlib.Path("enough").touch()
            until("the stand-in leaves after the turn", lambda: has_ended(stand_in))

    def test_hung_worker_gets_a_successor_beside_its_long_turn(self):
        with self.hung_beside_a_long_turn("swallow", "1 to 2") as (shop, pid):
            shop.ask("once", "a").note()
            until("only the successor serves",
                  lambda: all(shop.ask("long", "b").pid() != pid for _ in range(50)))
            self.assertFalse(has_ended(pid))

    def test_successor_outlives_the_restarted_copy_of_a_hung_worker(self):
        with self.hung_beside_a_long_turn("swallow", "1 to 2") as (shop, pid):
            shop.ask("once", "a").note()
            successor = shop.state("once", "a")["pid"]
            pathlib.Path("ended-old").touch()
            until("the hung process has ended", lambda: has_ended(pid))
            until("one copy is left", lambda: has_ended(successor) or (
                started() - {pid, successor} and all(map(has_ended, started() - {successor}))))
            self.assertFalse(has_ended(successor))

    def test_stop_does_not_wait_for_work_that_survives_its_cancellation(self):
        pathlib.Path("stray.py").write_text(STRAY)
        with self.running_script("exec python3 stray.py") as shop:
            self.stray(shop, "thread")
        self.assertIn("has not ended a turn", self.log.read_text())
        self.assertNotIn("after SIGTERM", self.log.read_text())

    def test_long_turn_holds_no_message_of_another_kind_through_a_failover(self):
        begun, ended = threading.Event(), threading.Event()

        class Heavy(Actor, lease=1000):
            def work(self, is_long):
                if is_long:
                    begun.set()
                    ended.wait()

        class Light(Actor, lease=1000):
            calls = 0

            def count(self):
                self.calls += 1
                return self.calls

        def serve(*kinds):
            worker = self.enterContext(Actors("shop"))
            thread = threading.Thread(target=worker.serve, args=kinds)
            thread.start()
            self.addCleanup(thread.join)
            self.addCleanup(worker.stop)

        petal("init", "--journal", "16M").check_returncode()
        self.addCleanup(petal, "down")
        (up := petal("up")).check_returncode()
        said = pathlib.Path("petalith/client.env").read_text()
        self.enterContext(unittest.mock.patch.dict(os.environ,
                                                   re.findall(r"export (PETAL\w+)=(.*)", said)))
        petal("ring", "create", "shop", "--size", "2M", "--dir", "petalith/a").check_returncode()
        serve(Heavy, Light)
        self.addCleanup(ended.set)
        shop = self.enterContext(Actors("shop", timeout=LIMIT_S))
        shop.ask(Heavy, "a").work(False)
        shop.ask(Light, "a").count()
        shop.send(Heavy, "a").work(True)
        begun.wait()
        # The waiting take gets a message. The primary dies before its release, due in 250 ms.
        for _ in range(2):
            shop.send(Light, "a").count()
        ended.wait(0.1)
        os.kill(int(re.search(r"/a +started as process (\d+)", up.stdout)[1]), signal.SIGKILL)
        serve(Light)
        self.assertEqual(shop.ask(Light, "a").count(), 4)


for variable in "PETAL_URL", "PETAL_DIRS":
    os.environ.pop(variable, None)
os.environ["PATH"] = os.path.dirname(sys.executable) + ":" + os.environ["PATH"]
if sys.argv[1:] in (["Run"], ["Hangs"]):
    names = [f"{sys.argv[1]}.{name}"
             for name in unittest.defaultTestLoader.getTestCaseNames(globals()[sys.argv[1]])]
    abreast = pathlib.Path(__file__).with_name("abreast")
    os.execl(abreast, abreast, sys.executable, "-B", __file__, PETAL, "--",
             *(" ".join(names[first::PROCESSES]) for first in range(PROCESSES)))
unittest.main()
