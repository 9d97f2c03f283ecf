"""The runs behind the figures: their commands, and how their rows are made, kept and read."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

Row = dict[str, Any]

# A limit only ends a hang, so a slower machine gets a multiple of the seconds in RUNS.
SLACK = 4
# A program that has reached its limit gets so long to end its servers.
GRACE_S = 5

# The cases of `hosts` that have targets, and no table of their own.
HOSTS_CASES = ("stream", "20ms", "beside", "idle")

# Name: seconds on a fast machine at most, rounds, and the arguments of `petal bench`.
# The headline figures come first.
RUNS: dict[str, tuple[int, int, str]] = {
    "rpc": (40, 10, "rpc --quick --bytes 64"),
    "rtt": (80, 10, "rtt --quick --bytes 8 --case busy"),
    "peers": (100, 20, "channel --quick --case senders,batch,echo,paced,silence,hundred"),
    "channel": (100, 10, "channel --quick --case "
                         "trip,epoll,epoll-busy,stream,large,count,open,language,numpy"),
    "peer-sizes": (60, 11, "channel --quick --case stream-256,stream-1k,stream-4k,stream-16k,echo"),
    "python-array": (15, 10, "channel --quick --case in-place"),
    "sleepers": (20, 1, "channel --case bystanders --only -200"),
    "recording": (40, 9, "channel --case recorded"),
    "python-calls": (30, 14, "channel --quick --case python,python-pause"),
    "stream": (45, 10, "stream --quick --bytes 64"),
    "queue": (120, 10, "queue --quick --case w1:memory,pause,w64:disk --dir {disk}"),
    "ladder": (30, 10, "ladder --quick --case w1 --dir {disk}"),
    "puts": (100, 15, "puts --quick --dir {disk}"),
    "log": (60, 10, "log --dir /dev/shm"),
    "bindings": (40, 10, "bindings --dir {disk}"),
    "rates": (75, 10, "replicate --only petal --case w256:mem2,1MiB --dir /dev/shm"),
    "disks": (85, 8, "replicate --only petal --case w256:disk2,1MiB --dir {disk}"),
    "failover": (70, 10, "failover --quick --dir {disk}"),
    "actors": (200, 3, "actors --quick"),
    "loan": (20, 10, "loan"),
    "far-loan": (45, 3, "far_loan"),
    "turns": (150, 5, "turns --case w64 --dir /dev/shm"),
    "bank": (90, 9, "bank --case one,busy,read,growth --dir {disk}"),
    "workflows": (90, 7, "bank --case steps,orders,sleepers --dir {disk}"),
    "turns-http": (30, 20, "turns --case w1 --only petal-front --dir /dev/shm"),
    "bank-levels": (60, 10, "bank --case levels --dir {disk}"),
    "levels": (80, 10, "levels --dir {disk}"),
    "takeover": (60, 3, "takeover --case primary --dir /dev/shm"),
    "takeover-backup": (60, 3, "takeover --case backup --dir /dev/shm"),
    "takeover-million": (150, 3, "takeover --case million --dir /dev/shm"),
    "takeover-split": (60, 5, "takeover --case split --dir /dev/shm"),
    "nodes": (340, 3, "nodes --dir /dev/shm"),
    "reach": (25, 5, "reach --quick"),
    "polls": (50, 10, "polls --quick --dir /dev/shm"),
    "distance": (35, 5, "distance --quick --dir /dev/shm"),
    "mirror": (30, 3, "mirror --dir {disk}"),
    "calls": (30, 5, "calls --dir /dev/shm"),
    "costs": (90, 9, "costs --case put,large,in-place,idle,slow --dir /dev/shm"),
    "costs-memory": (40, 5, "costs --case memory,lane --dir {disk}"),
    "spread": (150, 10, "spread --dir /dev/shm"),
    "encrypt": (110, 15, "encrypt --dir /dev/shm"),
    "idle": (25, 3, "idle --quick --dir /dev/shm"),
    "slow-backup": (130, 5, "failover --case slow --dir {disk}"),
    "many": (90, 3, "many --dir {disk}"),
    "many-automatic": (70, 1, "many --case automatic --dir {disk}"),
    "backlog-rates": (180, 3, "backlog --quick --case rates --dir {disk}"),
    "backlog-beside": (30, 3, "backlog --quick --case beside --dir {disk}"),
    "backlog-depth": (300, 3, "backlog --case depth --dir {disk}"),
    "backlog-delayed": (1200, 3, "backlog --case delayed --dir {disk}"),
    "backlog-history": (60, 5, "backlog --case history --fill-mib 100 --dir {disk}"),
    "fanin": (70, 5, "fanin --quick"),
    "large-ring": (60, 5, "failover --quick --bytes 536870912 --only primary --dir {disk}"),
    "trip": (60, 9, "hosts --quick --case trip"),
    "pause": (40, 9, "hosts --quick --case pause"),
    **{f"hosts-{case}": (60, 5, f"hosts --case {case}") for case in HOSTS_CASES},
    "embedded-call": (30, 41, "hosts --case spin --only petal-embedded"),
    "embedded-crowd": (40, 5, "hosts --case spin"),
    "embedded-stream": (30, 5, "hosts --case batch"),
    "exec": (240, 3, "exec"),
    "front": (120, 10, "front --case w64 --dir /dev/shm"),
    "front-default": (120, 10, "front --case default,default-w1 --dir {disk}"),
    "front-ends": (240, 10, "front --case w1,1MiB,1MiB-tls,queues --dir /dev/shm"),
    "python": (40, 10, "python --case w64 --only redis-stream --dir /dev/shm"),
    "python-loop": (60, 10, "python --case w64 --only loop --dir /dev/shm"),
    "python-rabbit": (120, 10, "python --case w64 --only rabbit --dir /dev/shm"),
    "sqs": (120, 10, "sqs --case w64:mem2 --dir /dev/shm"),
    "crowd": (150, 20, "crowd --dir /dev/shm"),
}


@dataclass
class Run:
    """The lines of one program. The fault is empty if the program has ended with status 0."""

    command: str
    fault: str = ""
    seconds: float = 0
    lines: list[Row] = field(default_factory=list)

    def save(self, path: Path) -> None:
        path.write_text(json.dumps(asdict(self)) + "\n")

    @staticmethod
    def load(path: Path) -> Run | None:
        try:
            return Run(**json.loads(path.read_text()))
        except (OSError, ValueError, TypeError):
            return None


def read_lines(output: str) -> list[Row]:
    """A program that was killed may leave half a line."""
    lines = []
    for text in output.splitlines():
        try:
            line = json.loads(text)
        except ValueError:
            continue
        if isinstance(line, dict):
            lines.append(line)
    return lines


def execute(argv: list[str], limit_s: float, scratch: Path) -> tuple[str, str, str]:
    """Returns the output, the errors, and the fault. Files take the output, so that a server
    which outlives the program cannot hold us up."""
    if limit_s <= 0:
        return "", "", "no time was left for it"
    with open(scratch / "output", "w+", errors="replace") as output, \
            open(scratch / "errors", "w+", errors="replace") as errors:
        try:
            child = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=errors)
        except OSError as error:
            return "", "", f"cannot start {os.path.basename(argv[0])}: {error.strerror}"
        fault = ""
        try:
            child.wait(limit_s)
        except subprocess.TimeoutExpired:
            fault = f"it did not end within {limit_s:.0f} s"
        finally:
            stop(child)
        output.seek(0)
        errors.seek(0)
        words = errors.read()
        if child.returncode != 0 and not fault:
            fault = (words.strip().splitlines() or [f"status {child.returncode}"])[-1]
        return output.read(), words, fault


def stop(child: subprocess.Popen[bytes]) -> None:
    child.send_signal(signal.SIGTERM)
    try:
        child.wait(GRACE_S)
    except subprocess.TimeoutExpired:
        child.kill()
        child.wait()


def bench(petal: Path, arguments: list[str], limit_s: float, scratch: Path) -> Run:
    output, _, fault = execute([str(petal), "bench", *arguments, "--json"], limit_s, scratch)
    return Run(" ".join(["petal bench", *arguments]), fault, lines=read_lines(output))


COUNTS = {"instructions": "I +refs", "code": "I1 +misses", "data": "D1 +misses",
          "last": "LL +misses"}
CACHES = ["--I1=32768,8,64", "--D1=49152,12,64", "--LL=33554432,16,64"]
MESSAGES = (200_000, 400_000)


def misses(build: Path, limit_s: float, scratch: Path) -> Run:
    """Counts instructions and cache misses. The difference of two runs leaves out the start."""
    end = time.monotonic() + limit_s
    program = str(build / "bench/misses")
    run = Run(f"valgrind --tool=cachegrind --cache-sim=yes {' '.join(CACHES)}")
    for actors in (2, 1000, 100_000):
        row: Row = {"actors": actors, "n": MESSAGES[1] - MESSAGES[0], **dict.fromkeys(COUNTS, 0)}
        for sign, messages in zip((-1, 1), MESSAGES):
            if run.fault:
                return run
            _, report, run.fault = execute(
                [*run.command.split(), "--cachegrind-out-file=/dev/null", program, str(actors),
                 str(messages)], end - time.monotonic(), scratch)
            for key, title in COUNTS.items():
                found = re.search(title + r": +([\d,]+)", report)
                if found:
                    row[key] += sign * int(found[1].replace(",", "")) / row["n"]
                else:
                    run.fault = run.fault or "valgrind has printed no counts"
        if not run.fault:
            run.lines.append(row)
    return run
