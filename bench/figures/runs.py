"""The runs behind the figures: their commands, and how their rows are made, kept and read."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

Row = dict[str, Any]

# A limit only ends a hang, so a slower machine gets a multiple of the seconds in RUNS.
SLACK = 4
# A program that has reached its limit gets so long to end its servers.
GRACE_S = 5

# Name: seconds on a fast machine at most, rounds, and the arguments of `petal bench`.
# The headline figures come first.
RUNS: dict[str, tuple[int, int, str]] = {
    "puts": (100, 15, "puts --quick --dir {disk}"),
    "log": (60, 10, "log --dir /dev/shm"),
    "peers": (100, 20, "channel --quick --case senders,batch,echo,paced,silence,hundred"),
    "front-default": (120, 10, "front --case default,default-w1 --dir {disk}"),
    "front-ends": (240, 10, "front --case w1,1MiB,1MiB-tls,queues --dir /dev/shm"),
    "spread": (150, 10, "spread --dir /dev/shm"),
    "front": (120, 10, "front --case w64 --dir /dev/shm"),
    "ladder": (30, 10, "ladder --quick --case w1 --dir {disk}"),
    "peer-sizes": (60, 11, "channel --quick --case stream-256,stream-1k,stream-4k,stream-16k,echo"),
    "rpc": (40, 10, "rpc --quick --bytes 64"),
    "rtt": (80, 10, "rtt --quick --bytes 8 --case busy"),
    "trip": (60, 9, "hosts --quick --case trip"),
    "actors": (200, 3, "actors --quick"),
    "turns": (150, 5, "turns --case w64 --dir /dev/shm"),
    "failover": (70, 10, "failover --quick --dir {disk}"),
    "exec": (240, 3, "exec"),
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


def execute(argv: list[str], limit_s: float, scratch: Path) -> tuple[str, str]:
    """Returns the output and the fault. Files take the output, so that a server which outlives the
    program cannot hold us up."""
    if limit_s <= 0:
        return "", "no time was left for it"
    with open(scratch / "output", "w+", errors="replace") as output, \
            open(scratch / "errors", "w+", errors="replace") as errors:
        try:
            child = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=errors)
        except OSError as error:
            return "", f"cannot start {os.path.basename(argv[0])}: {error.strerror}"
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
        return output.read(), fault


def stop(child: subprocess.Popen[bytes]) -> None:
    child.send_signal(signal.SIGTERM)
    try:
        child.wait(GRACE_S)
    except subprocess.TimeoutExpired:
        child.kill()
        child.wait()


def bench(petal: Path, arguments: list[str], limit_s: float, scratch: Path) -> Run:
    output, fault = execute([str(petal), "bench", *arguments, "--json"], limit_s, scratch)
    return Run(" ".join(["petal bench", *arguments]), fault, lines=read_lines(output))
