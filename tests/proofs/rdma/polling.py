# The costs of a put over soft-RoCE with poll_us = always, by the counts of the guest's kernel.
#
# One guest runs three nodes and a client, each on a virtual CPU of its own. One thread of the host
# runs these CPUs in turn, and goes to the next at each pause instruction of a polling loop. So the
# guest needs only one real CPU. Puts that the host has delayed are left out (puts.c).

import collections
import json
import os
import pathlib
import shlex
from collections.abc import Callable
from operator import itemgetter
from typing import Any

from guest import Failed, Guest, Lab

ADDRESS = "10.77.0.1"
NODES = (1, 2, 3)
PROGRAM = "tests/proofs/guest-puts"
COUNT = shlex.quote(str(pathlib.Path(__file__).resolve().with_name("count.awk")))
TRACING = "/sys/kernel/tracing"
COUNTERS = "/sys/class/infiniband/rxe0/ports/1/hw_counters"
LONG_S = 900
PUTS = 300
RECEIVES = 1024  # PETAL_WIRE_RECEIVES_MAX
ROUND_NS = 200_000  # REPLICA_POLLING_ROUND_NS
BATCH_NS = 1_000_000  # LINGER_NS
BATCH_WRITES = 4  # for each backup: an announcement and an answer
HEARTBEAT_MS = 200
RARE = 0.01  # for a put
# The numbers of x86-64.
READ, WRITE, PWRITEV, IO_URING_ENTER, EPOLL_PWAIT2 = 0, 1, 296, 426, 441
FILE_CALLS = (READ, 3, 39, 257, 262, 302)  # also close, getpid, openat, newfstatat and prlimit64
THREAD_CALLS = (14, 435)  # rt_sigprocmask, which surrounds each clone3

Claim = Callable[[str, bool, str], None]


class Cluster:
    """Three nodes in one guest. Node 1 is the primary, and the client has CPU 0."""

    def __init__(self, lab: Lab, build: pathlib.Path) -> None:
        self.petal, self.petald, self.puts = (shlex.quote(str(build / name)) for name in
                                              ("fabric/petal", "fabric/petald", PROGRAM))
        self.pids: dict[int, int] = {}
        self.has_ring = False
        self.guest = Guest(lab, "polls", [], switch=True, takes_turns=True)
        self.guest.do(
            f"ip link set lo up; ip link set eth0 up; ip addr add {ADDRESS}/24 dev eth0; "
            "rdma link add rxe0 type rxe netdev eth0; "
            "until rdma link show rxe0/1 | grep -q 'state ACTIVE'; do sleep 0.1; done; "
            f"mkdir /run/c; cd /run/c; (umask 77; echo {os.urandom(32).hex()} >key); "
            f"mount -t tracefs none {TRACING}; echo 0 >{TRACING}/tracing_on; "
            f"echo 8192 >{TRACING}/buffer_size_kb; echo mono >{TRACING}/trace_clock; "
            # The kernel calls this function for each interrupt of a completion queue.
            f"echo p:completion ib_uverbs_comp_handler >{TRACING}/kprobe_events; "
            f"echo 1 | tee {TRACING}/events/{{kprobes,raw_syscalls/sys_enter}}/enable; "
            "taskset -p 1 $$")

    def start(self, settings: dict[int, str]) -> None:
        """Starts or restarts nodes with these values of poll_us."""
        for node, poll_us in settings.items():
            lines = ["[petal]", "cluster = polls", f"node = {node}", f"dir = /run/c/{node}",
                     "key = /run/c/key", "provider = verbs", "journal_bytes = 40M",
                     "allow_same_host = yes", f"poll_us = {poll_us}", "encrypt = no",
                     f"heartbeat_ms = {HEARTBEAT_MS}", "suspect_beats = 1000", "keep_memory_ms = 0",
                     "allow_memory_journal = yes", "map_backups = no"]
            for one in NODES:
                lines += [f"[node {one}]", f"name = n{one}", f"domain = d{one}",
                          f"fabric = {ADDRESS}:710{one}", f"registry = {ADDRESS}:720{one}"]
            if node in self.pids:
                self.guest.do(f"kill {self.pids[node]}; wait {self.pids[node]}", LONG_S)
            self.pids[node] = int(self.guest.do(
                f"printf '%s\\n' {shlex.join(lines)} >{node}.conf; taskset -c {node} {self.petald} "
                f"--config {node}.conf >{node}.log 2>&1 & echo $!"))
        for node in settings:
            self.guest.do(f"(until grep -q ' petald: ready: ' {node}.log; do sleep 0.05; "
                          f"kill -0 {self.pids[node]} || {{ cat {node}.log; exit 1; }}; done)",
                          LONG_S)

    def put(self, count: int, more: str = "", level: str = "mem2") -> str:
        return self.guest.do(f"{self.puts} polled@/run/c/1 {level} {count} {more}", LONG_S)

    def ring(self) -> Any:
        # petal status would give up on a node that the host has delayed. A paused one gives exit 1.
        said = self.guest.do(f"{self.petal} rings --dir 1 --json | grep '^{{'", LONG_S)
        return json.loads(said)["rings"][0]

    def ways(self) -> list[str]:
        """The way to each backup that is in."""
        return [member["way"] for member in sorted(self.ring()["members"], key=itemgetter("node"))
                if member["state"] == "in"]

    def settle(self) -> list[str]:
        """Replaces the ring, waits until it has both backups, and returns their ways.

        A ring that the earlier puts have filled would detach a paused backup.
        """
        if self.has_ring:
            self.guest.do(f"{self.petal} ring delete polled --yes --dir 1", LONG_S)
        self.has_ring = True
        self.put(0)
        self.put(1)
        for _ in range(100):
            if len(ways := self.ways()) == 2:
                return ways
        raise Failed(self.guest.do("tail 1.log"))

    def put_beside_stopped_backups(self) -> tuple[bool, int]:
        """Whether PUTS puts at mem3 return, and how many writes of records they take."""
        before = self.ring()["counts"]["writes"]
        backups = f"{self.pids[2]} {self.pids[3]}"
        status, _ = self.guest.run(
            f"(kill -STOP {backups}; timeout 120 {self.puts} polled@/run/c/1 mem3 {PUTS}; s=$?; "
            f"kill -CONT {backups}; exit $s)", LONG_S)
        return status == 0, self.ring()["counts"]["writes"] - before

    def trace(self) -> tuple[collections.Counter[str], int]:
        """Counts the events of PUTS puts, by kind. The nodes' counts are those of their loops."""
        self.guest.do(f"echo >{TRACING}/trace")
        spent_ns = int(self.put(PUTS, f"slow >{TRACING}/tracing_on"))
        files = {tuple(line.split()[:2]): line.split()[2] for line in self.guest.do(
            "find " + " ".join(f"/proc/{pid}/fd" for pid in self.pids.values()) +
            " -type l -printf '%h %f %l\\n'").splitlines() if line}
        counts: collections.Counter[str] = collections.Counter()
        for line in self.guest.do(f"awk -f {COUNT} slow {TRACING}/trace", LONG_S).splitlines():
            if line:
                count, task, number, first = line.split()
                counts[self.kind_of(task, number, first.strip("(,"), files)] += int(count)
        # Each node's busiest eventfd is the one by which its journal reports a batch.
        for pid in self.pids.values():
            own = [kind for kind in counts if kind.startswith(f"eventfd {pid} ")]
            if own:
                counts["journal"] += counts.pop(max(own, key=counts.__getitem__))
        return counts, spent_ns

    def kind_of(self, task: str, number: str, first: str, files: dict[tuple[str, ...], str]) -> str:
        if task == "-":
            return "completion"
        name, pid = task.rsplit("-", 1)
        call = int(number)
        # The client's standard output switches the trace off.
        if name == "guest-puts" and (call, first) != (WRITE, "1"):
            return f"client {call}"
        if int(pid) not in self.pids.values():
            return "elsewhere"
        file = files.get((f"/proc/{pid}/fd", str(int(first, 16))), "") if call <= WRITE else ""
        if call == WRITE and "uverbs" in file:
            return "doorbell"
        if "eventfd" in file:
            return f"eventfd {pid} {first}"
        if call in FILE_CALLS:
            return "file"
        if call in THREAD_CALLS:
            return "thread"
        return {PWRITEV: "journal", IO_URING_ENTER: "journal",
                EPOLL_PWAIT2: "epoll"}.get(call, f"call {call}")

    def rnr_errors(self, count: int) -> int:
        """Returns the receiver-not-ready errors of so many puts while node 3 is paused."""
        def so_far() -> int:
            return int(self.guest.do(f"sleep 0.02; cat {COUNTERS}/send_rnr_err"))

        self.settle()
        before = so_far()
        self.guest.do(f"kill -STOP {self.pids[3]}")
        self.put(count)
        # A primary that has given up the backup sends it nothing, and so causes no errors.
        if len(self.ways()) != 2:
            self.guest.do("tail 1.log; false")
        self.guest.do(f"kill -CONT {self.pids[3]}")
        return so_far() - before

    def kill(self, node: int) -> list[str]:
        """Returns what the process that outlives the node does: see fabric/registry/linger.c."""
        pid = self.pids[node]
        return self.guest.do(
            f"echo p:destroy rxe_destroy_qp >>{TRACING}/kprobe_events; "
            f"echo 'id == {WRITE}' >{TRACING}/events/raw_syscalls/sys_enter/filter; "
            f"echo 1 >{TRACING}/events/kprobes/destroy/enable; echo >{TRACING}/trace; "
            f"echo 1 >{TRACING}/tracing_on; kill -KILL {pid}; wait {pid} 2>/dev/null; "
            f"flock {node}/registry true; echo 0 >{TRACING}/tracing_on; "
            f"grep petal-memory- {TRACING}/trace | grep -oE 'destroy:|sys_enter:' | tr -d :",
            LONG_S).split()


def prove(lab: Lab, build: pathlib.Path, claim: Claim) -> None:
    cluster = Cluster(lab, build)
    cluster.start(dict.fromkeys(NODES, "always"))
    ways = cluster.settle()
    claim("the primary counts its completed writes to both backups", ways == ["rdma"] * 2,
          f"{ways}: {cluster.guest.do('cat 1/probe')}")
    returns, writes = cluster.put_beside_stopped_backups()
    claim(f"puts at mem3 return while both backups are stopped, by {writes / PUTS:.2f} writes each",
          returns and 2 * PUTS <= writes <= 2.1 * PUTS, f"{returns}, {writes} writes")
    cluster.settle()
    counts, spent_ns = cluster.trace()
    seen = f"{dict(counts)} in {PUTS} puts and {spent_ns // 1000} us"
    others = sum(count for kind, count in counts.items() if kind.startswith(("call", "eventfd")))
    # Each put is two writes. Under emulation, most puts are slow enough for a batch of their own.
    batches = min(PUTS, spent_ns // BATCH_NS + 1)
    heartbeats = len(NODES) * 2 * (spent_ns // 1_000_000 // HEARTBEAT_MS + 1)
    claim(f"always: {counts['doorbell'] / PUTS:.2f} doorbells and {counts['journal'] / PUTS:.2f} "
          "calls of the journals for a put",
          2 * PUTS <= counts["doorbell"] <= 2 * PUTS + BATCH_WRITES * batches + heartbeats, seen)
    claim(f"always: {counts['completion'] / PUTS:.3f} completion events for a put",
          counts["completion"] <= RARE * PUTS, seen)
    own = sum(count for kind, count in counts.items() if kind.startswith("client"))
    claim(f"always: the client makes {own} system calls in {PUTS} puts", own == 0, seen)
    # A journal in memory gets a look of its own after each write.
    claim(f"always: the nodes ask epoll by the clock, {counts['epoll']} times in "
          f"{spent_ns // 1000} us",
          counts["epoll"] <= len(NODES) * (spent_ns // ROUND_NS + 1) + counts["journal"] // 3, seen)
    claim(f"always: the nodes read the limits of memory once a second, by {counts['file']} calls",
          counts["file"] <= len(NODES) * 20 * (spent_ns / 1e9 + 1), seen)
    # A start takes five calls.
    claim(f"always: the nodes start a thread at most once a second, by {counts['thread']} calls",
          counts["thread"] <= len(NODES) * 5 * (spent_ns / 1e9 + 1), seen)
    claim(f"always: the nodes make {others} other system calls in {PUTS} puts",
          others <= RARE * PUTS, seen)
    errors = cluster.rnr_errors(RECEIVES + 200)
    claim(f"always: {errors} RNR errors in {RECEIVES + 200} puts beside a paused backup",
          errors == 0, "")

    cluster.guest.do("sed -i '2s/.*/completions do not count: a test says so/' 3/probe")
    cluster.start({3: "0"})
    ways = cluster.settle()
    claim("a backup whose adapter has failed the probe answers", ways == ["rdma", "network"],
          str(ways))
    counts, _ = cluster.trace()
    claim(f"a backup with poll_us = 0 is woken: {counts['completion'] / PUTS:.2f} completion "
          "events for a put", counts["completion"] > 10 * RARE * PUTS, str(dict(counts)))
    errors = cluster.rnr_errors(1000)
    claim(f"{errors} RNR errors in 1000 puts while that backup is paused", errors == 0, "")
    errors = cluster.rnr_errors(RECEIVES + 50)
    claim(f"more puts than it has receives cause {errors} RNR errors", errors > 0, "")
    events = cluster.kill(2)
    claim("a killed backup's queue pairs are destroyed before the note of its end is written",
          events == ["destroy", "destroy", "sys_enter"], str(events))
    cluster.guest.cut()
