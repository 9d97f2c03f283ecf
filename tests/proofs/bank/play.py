#!/usr/bin/env python3
"""One run of the proof bank, in namespaces of its own. The result is one line of JSON."""

import argparse
import collections
import itertools
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.with_name("consistency")))
sys.path.append(str(HERE.parents[1] / "disk"))
import audit  # noqa: E402
import lab as hosts  # noqa: E402
from failures import Failures  # noqa: E402
from lab import WORK, Trouble, address, directory, sh, wait  # noqa: E402
from power import Disk  # noqa: E402
from profiles import PROFILES, Profile  # noqa: E402
from run import CERTIFICATE, EEXIST, FOR_EVER_S, Run, end_with_input, keep_notes  # noqa: E402

RING = "bank"
LANES = 64
EACH_ONCE = ("kill_client", "stop_client", "isolate_primary", "stop_primary", "power_primary",
             "blackout")
PROFILES[RING] = Profile(
    "durable actors", (*EACH_ONCE, *EACH_ONCE, "kill_primary", "kill_two", "kill_front", "freeze",
                       "isolate", "pair_oneway", "flap", "power"),
    survives="disk2", takers="disk2", least="disk2", rings=("front",), hasty=True, overlap=True)


def shard_name(lane):
    return f"{RING}.{lane}" if lane else RING


class Hosts(hosts.Lab):
    """Their disks lose what is not flushed."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.disk_at = {}

    def mount_disk(self, image, mount):
        self.disk_at[mount] = Disk(image, mount, hosts.DISK_BYTES)

    def switch_off(self, *gone):
        disks = [self.disk_at[directory(host).parent] for host in gone]
        self.mend_disks()
        for host in gone:
            self.signal_petald(signal.SIGSTOP, host)
        for disk in disks:
            disk.cut()
        for host in gone:
            self.signal_petald(signal.SIGKILL, host)
        self.kill(*gone)
        for host, disk in zip(gone, disks):
            disk.boot()
            self.loops[host] = sh("findmnt", "-n", "-o", "SOURCE", disk.folder).stdout.strip()

    def signal_petald(self, number, host):
        for name in ("petald", "petal-memory", "petal-front"):
            self.signal_host(number, host, name)


class Outages(Failures):
    """The clients of Failures are the workers. The tellers survive, so each call has an answer."""

    def cut_power(self, *gone):
        for host in gone:
            self.lab.cut(self.lab.apart(host))
        for worker, host in zip(self.clients, self.places):
            if host in gone:
                worker.kill()
        self.lab.switch_off(*gone)

    def power(self, host, _other):
        self.cut_power(host)

    power_primary = power

    def blackout(self, _host, _other):
        self.cut_power(*self.lab.hosts)

    def undo(self, failure=""):
        super().undo("" if failure.startswith(("power", "blackout")) else failure)
        self.revive()


class Bank(Run):
    lab_kind = Hosts

    def __init__(self, options):
        self.ring_bytes = max(16 << 20, 1 << (options.accounts * 1280).bit_length())
        # With shards, an odd seed begins with one, and an even seed ends with twice as many.
        self.first_shards = self.last_shards = options.shards
        if options.shards > 1 and options.seed % 2:
            self.first_shards = 1
        elif options.shards > 1:
            self.last_shards *= 2
            self.ring_bytes = max(16 << 20, self.ring_bytes // options.shards)
        journal_bytes = (3 + self.last_shards) * self.ring_bytes
        hosts.JOURNAL = f"{journal_bytes >> 20}M"
        hosts.DISK_BYTES = max(hosts.DISK_BYTES, 8 * self.last_shards * self.ring_bytes)
        super().__init__(argparse.Namespace(**vars(options), profile=RING, schedule="", old=None))
        self.options = options
        self.names = [shard_name(lane) for lane in range(0, LANES, LANES // self.first_shards)]
        self.split_may_begin = threading.Semaphore(0)
        self.backup_time = None
        self.url = "petal://" + ",".join(f"{address(host)}:7301" for host in (1, 2, 3)) + "/bank"
        built = self.build / "tests/proofs/bank"
        commands = {
            "c": (1, [built / "bank-c", f"{RING}@{directory(1)}", *["plant"] * options.plant]),
            "c++": (2, [built / "bank-cpp", self.url]),
            "rust": (3, [built / "bank-rust", self.url]),
            "python": (2, [sys.executable, "-B", HERE / "worker.py", f"{RING}@{directory(2)}"]),
        }
        self.commands = {language: each for language, each in commands.items()
                         if os.path.exists(each[1][0])}
        self.workers = []

    def start(self, host, command, **more):
        with (WORK / "clients.log").open("a") as log:
            return subprocess.Popen([*self.lab.inside(host), *command],
                                    **{"stdin": subprocess.DEVNULL, "stderr": log, **more})

    def start_teller(self, host, output, *arguments, **more):
        with (WORK / output).open("w") as file:
            return self.start(host, [sys.executable, "-B", HERE / "teller.py", self.url,
                                     str(self.options.accounts), *arguments], stdout=file, **more)

    def finish(self, teller, what):
        if not wait(lambda: teller.poll() is not None, FOR_EVER_S) or teller.returncode:
            self.trouble(f"the teller that {what} ends with {teller.returncode}")

    def revive(self):
        for i, (language, (host, command)) in enumerate(self.commands.items()):
            if i == len(self.workers):
                self.workers.append(self.start(host, command))
            elif self.workers[i].poll() is not None:
                if self.workers[i].returncode != -signal.SIGKILL:
                    self.trouble(f"the worker in {language} ends with {self.workers[i].returncode}")
                self.workers[i] = self.start(host, command)

    def waiting(self, name):
        """With the sends between shards. None while a shard has no primary, or not this queue."""
        led = self.lab.led()
        queues = [queue for shard in self.names for queue in led.get(shard, {}).get("queues", [])]
        if sum(queue["name"] == name for queue in queues) < len(self.names):
            return None
        return sum(sum(queue[key] for key in ("ready", "leased", "delayed", "behind")) +
                   bool(queue.get("late_bytes")) for queue in queues
                   if queue["name"] == name or queue["name"].startswith("lanes."))

    def drain(self):
        def is_empty():
            self.revive()
            return self.waiting("account") == 0

        # A look may miss a message that is on its way into the queue.
        if not all(wait(is_empty, FOR_EVER_S) for _ in range(2)):
            self.trouble(f"{self.waiting('account')} messages wait after {FOR_EVER_S} s")

    def begin(self):
        lab = self.lab
        request = {"op": "ring-create", "name": RING, "data_bytes": self.ring_bytes,
                   "level": "disk2", "queues": [{"name": "dead", "slots": 1024, "lease_ns": 10**9}]}
        if self.first_shards > 1:
            request["shards"] = self.first_shards
        answer = {}
        lab.up(3)
        sh(self.build / "fabric/petal", "certificate", CERTIFICATE, *map(address, lab.hosts))
        lab.start()
        if not wait(lambda: answer.update(lab.ask(1, request, 10)) or answer.get("ok") or
                    answer.get("error") == EEXIST, FOR_EVER_S):
            raise Trouble(f"the ring cannot be made: {answer}")
        self.make_key()
        self.revive()
        self.finish(self.start_teller(1, "opened", "open"), "opens the accounts")
        self.drain()

    def split(self):
        """Halves the shards until there are enough. The first splits each meet a failure."""
        def is_done():
            return any(self.lab.ask(host, request).get("done") for host in self.lab.hosts)

        while len(self.names) < self.last_shards:
            width = LANES // len(self.names)
            for first in range(0, LANES, width):
                request = {"op": "ring-split", "name": shard_name(first),
                           "lane": first + width // 2}
                self.split_may_begin.acquire()
                if not wait(is_done, FOR_EVER_S):
                    self.trouble(f"the split does not end: {self.lab.ask(1, request)}")
                    return
                self.names.append(shard_name(request["lane"]))

    def petal(self, *words):
        """Repeats a command at node 1, whose registry may be choosing a leader."""
        def succeeds():
            runs.append(subprocess.run(
                [*self.lab.inside(1), self.build / "fabric/petal", *words, "--dir", directory(1)],
                capture_output=True, text=True, check=False))
            return runs[-1].returncode == 0

        runs = []
        if not wait(succeeds, FOR_EVER_S):
            raise Trouble(f"petal {words[0]} fails: {runs[-1].stderr}")

    def back_up(self):
        sh(self.build / "fabric/petal", "key", WORK / "backup.key")
        self.backup_time = time.time()
        self.petal("backup", WORK / "backups", RING, "--key", WORK / "backup.key")

    def restore(self):
        for worker in self.workers:
            worker.kill()
            worker.wait()
        self.petal("ring", "delete", RING, "--yes")
        self.petal("restore", WORK / "backups", RING, "--key", WORK / "backup.key")
        self.drain()
        self.finish(self.start_teller(2, "restored", "read"), "reads the restored states")

    def play(self):
        self.begin()
        tellers = [self.start_teller(host, f"{host}.calls", f"{self.seed}.{host}",
                                     str(self.options.rate), stderr=subprocess.PIPE)
                   for host in self.lab.hosts]
        for teller in tellers:
            if (said := teller.stderr.readline()) != b"ready\n":
                raise Trouble(f"a teller does not start: {said + teller.stderr.read()}")
        with (WORK / "events").open("w") as events:
            self.failures = failures = Outages(self.lab, self.profile, self.names, self.draw,
                                               self.workers, events)
            failures.places = [host for host, _ in self.commands.values()]
            failures.revive = self.revive
            splitter = threading.Thread(target=self.split, daemon=True)
            splitter.start()
            for failure in EACH_ONCE:
                time.sleep(0.4)
                if self.last_shards > 1 and not failure.endswith("client"):
                    self.split_may_begin.release()
                    time.sleep(self.draw.uniform(0, 0.1))
                failures.play(failure, time.monotonic() + 0.7)
            self.split_may_begin.release(LANES)
            failures.play_all(self.seconds)
            failures.undo()
            splitter.join()
            self.meta["trouble"] += failures.trouble
            if not wait(lambda: self.lab.are_whole(self.names), FOR_EVER_S):
                self.trouble("the members of the ring do not come in")
        if self.last_shards > 1:
            self.back_up()
        for teller in tellers:
            teller.send_signal(signal.SIGUSR1)
        for teller in tellers:
            wait(lambda: self.revive() or teller.poll() is not None, FOR_EVER_S)
            self.finish(teller, "transfers")
        self.drain()
        self.finish(self.start_teller(2, "states", "read"), "reads the states")
        if dead := self.waiting("dead"):
            self.trouble(f"{dead} messages are dead letters")
        if self.backup_time:
            self.restore()

    def conclude(self):
        accounts = self.options.accounts
        calls = [audit.Call(*json.loads(line)) for path in WORK.glob("*.calls")
                 for line in path.read_text().splitlines(True) if line.endswith("\n")]
        states = json.loads((WORK / "states").read_text() or "{}")
        languages = collections.Counter(call.language for call in calls)
        broken = [("error", text) for text in self.meta["trouble"]]
        broken += itertools.islice(audit.audit(accounts, calls, states), 1000)
        broken += [("error", f"the worker in {language} has answered no call")
                   for language in self.commands if not languages[language]]
        if self.backup_time:
            restored = json.loads((WORK / "restored").read_text() or "{}")
            broken += itertools.islice(
                audit.check_restored(accounts, calls, restored, self.backup_time), 1000)
        if not broken:
            broken = [("blind", f"the audit misses a fault against '{rule}'")
                      for rule in audit.find_missed(accounts, calls, states)]
        events = [json.loads(line)["what"] for line in (WORK / "events").read_text().splitlines()]
        return {"shards": [self.first_shards, len(self.names)],
                "calls": len(calls), "transfers": sum(call.moves for call in calls),
                "languages": languages, "failures": events.count("over"),
                "longest_s": round(max((call.end - call.begin for call in calls), default=0), 1),
                "broken": dict(reversed(broken))}


def main():
    parser = argparse.ArgumentParser()
    for name, kind in (("build", pathlib.Path), ("keep", pathlib.Path), ("seed", int),
                       ("seconds", float), ("accounts", int), ("rate", int), ("shards", int)):
        parser.add_argument(f"--{name}", type=kind, required=True)
    parser.add_argument("--plant", action="store_true")
    options = parser.parse_args()
    os.environ["PYTHONPATH"] = str(options.build / "rings/bindings/python")
    sh("mount", "-t", "tmpfs", "bank", "/run")
    bank = Bank(options)
    threading.Thread(target=end_with_input, args=[bank.lab], daemon=True).start()
    try:
        bank.play()
        result = bank.conclude()
    except Trouble as error:
        result = {"broken": {"lab": str(error)}}
    finally:
        bank.lab.release()
    if result["broken"]:
        keep_notes(options.keep)
    print(json.dumps(result), flush=True)
    # Whatever still runs ends with the namespaces.
    os._exit(0)


if __name__ == "__main__":
    main()
