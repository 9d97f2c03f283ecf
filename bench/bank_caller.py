#!/usr/bin/env python3
"""The caller of `petal bench bank`. It runs in the directory of `petal run bank.py`.

    bank_caller.py PORT PETAL

The program accepts one connection at PORT of the loopback, and obeys lines
"CASE ROUNDS LEG_MS ACTORS". Each line of its answer is a row, or a dot as a sign of life.
An empty line ends the answer. The two legs of a ratio take turns, and the first round is a warm-up.
"""

import asyncio
import contextlib
import importlib
import itertools
import json
import os
import re
import socket
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

WINDOW = 64
MANY = 1000
LARGE = [{"to": f"account-{i:06}", "amount": i, "ok": True} for i in range(2100)]
SMALL = "x" * 150

Ask = Callable[[int], Awaitable[Any]]


def spread(values: list[float]) -> str:
    return f"{statistics.median(values):.3f} ({min(values):.3f} to {max(values):.3f})"


@dataclass
class Legs:
    """The time of each ask in nanoseconds, and the rate of each leg."""

    window: int
    times: list[int] = field(default_factory=list)
    rates: list[float] = field(default_factory=list)

    def add(self, times: list[int], begin_ns: int) -> None:
        self.rates.append(len(times) * 1e9 / (time.monotonic_ns() - begin_ns))
        self.times += times

    def row(self, impl: str, note: str) -> str:
        times = sorted(self.times)
        marks = [times[int((len(times) - 1) * part)] for part in (0.5, 0.99, 0.999, 1)]
        return " ".join(map(str, [impl, self.window, len(self.rates), len(times), *marks,
                                  statistics.median(self.rates), note]))


class Caller:
    def __init__(self, peer: socket.socket, petal: str) -> None:
        sys.path.insert(0, os.getcwd())
        self.actors = importlib.import_module("petalith.actors")
        self.kind = importlib.import_module("bank").Account
        self.peer, self.petal = peer, petal
        self.rounds = self.leg_ns = self.state_bytes = 0

    def say(self, line: str) -> None:
        self.peer.sendall(f"{line}\r\n".encode())

    def beat(self) -> None:
        while True:
            self.say(".")
            time.sleep(2)

    async def leg(self, ask: Ask, legs: Legs, count: float = float("inf")) -> None:
        """Keeps the window full for the time of a leg, or for `count` asks."""
        numbers, times, begin_ns = itertools.count(), list[int](), time.monotonic_ns()
        end_ns = begin_ns + self.leg_ns if count == float("inf") else float("inf")

        async def go_on() -> None:
            while (now_ns := time.monotonic_ns()) < end_ns and (number := next(numbers)) < count:
                await ask(number)
                times.append(time.monotonic_ns() - now_ns)

        await asyncio.gather(*[go_on() for _ in range(legs.window)])
        legs.add(times, begin_ns)

    async def compare(self, asks: dict[str, Ask], note: str) -> None:
        """The second way's row gets the ratio of its rate to that of the first."""
        legs = {name: Legs(WINDOW) for name in asks}
        for number in range(self.rounds + 1):
            for name, ask in asks.items():
                await self.leg(ask, legs[name] if number > 0 else Legs(WINDOW))
        first, second = legs
        ratios = [ours / base for base, ours in zip(legs[first].rates, legs[second].rates)]
        self.say(legs[first].row(first, note))
        self.say(legs[second].row(second, f"against {first}: rate x {spread(ratios)}"))

    async def fill(self, bank: Any, prefix: str, history: Any, count: int, legs: Legs) -> None:
        await self.leg(lambda n: bank.ask(self.kind, f"{prefix}{n}").fill(history), legs, count)
        state = json.dumps({"balance": 0, "history": history}, separators=(",", ":"))
        self.state_bytes += count * len(state)

    def one(self) -> None:
        legs, medians = Legs(1), list[float]()
        with self.actors.Actors("bank") as bank:
            for number in range(self.rounds + 1):
                times, begin_ns = list[int](), time.monotonic_ns()
                while (now_ns := time.monotonic_ns()) < begin_ns + self.leg_ns:
                    bank.ask(self.kind, "ann").deposit(1)
                    times.append(time.monotonic_ns() - now_ns)
                if number > 0:
                    legs.add(times, begin_ns)
                    medians.append(statistics.median(times) / 1e6)
        self.say(legs.row("one-ask", f"the rounds took {spread(medians)} ms"))

    async def busy(self, bank: Any) -> None:
        await self.compare({
            "many-actors": lambda n: bank.ask(self.kind, f"many-{n % MANY}").deposit(1),
            "one-actor": lambda n: bank.ask(self.kind, "busy").deposit(1),
        }, f"{MANY:,} actors")

    async def read(self, bank: Any) -> None:
        await self.fill(bank, "small-", [], WINDOW, Legs(WINDOW))
        await self.fill(bank, "large-", LARGE, WINDOW, Legs(WINDOW))
        await self.compare({
            "small-state": lambda n: bank.ask(self.kind, f"small-{n % WINDOW}").peek(),
            "large-state": lambda n: bank.ask(self.kind, f"large-{n % WINDOW}").peek(),
        }, f"reads of the balance of {WINDOW} actors, without and with a history of 100 KB")

    async def levels(self, bank: Any) -> None:
        """The ring changes its level before each leg, and gets a leg to settle."""
        def ask(number: int) -> Awaitable[Any]:
            deposit: Awaitable[Any] = bank.ask(self.kind, f"many-{number % MANY}").deposit(1)
            return deposit

        for window in WINDOW, MANY:
            legs = {level: Legs(window) for level in ("mem2", "disk2")}
            for _, level in itertools.product(range(self.rounds), legs):
                subprocess.run([self.petal, "ring", "level", "bank.py", level],
                               stdout=subprocess.DEVNULL, check=True)
                await self.leg(ask, Legs(window))
                await self.leg(ask, legs[level])
            ratios = [disk / mem for mem, disk in zip(legs["mem2"].rates, legs["disk2"].rates)]
            self.say(legs["mem2"].row(f"mem2-w{window}", f"{MANY:,} actors"))
            self.say(legs["disk2"].row(f"disk2-w{window}",
                                       f"against mem2: rate x {spread(ratios)}"))

    async def steps(self, bank: Any) -> None:
        """Each row's rate counts steps. A chain has as many plain turns, one after the other."""
        rows = {"sends": ("", 1000), "sleep": ("sends", 1000), "once": ("sends", 1000),
                "thread": ("sends", 1000), "callbacks": ("", 1000), "ask": ("callbacks", 1000),
                "ask-100": ("ask", 100)}
        legs, written = {name: Legs(1) for name in rows}, {name: list[float]() for name in rows}
        flow = bank.ask("flow", "end")
        for number, name in itertools.product(range(self.rounds + 1), rows):
            base, count = rows[name]
            position, begin_ns = ring_position(self.petal), time.monotonic_ns()
            await (flow.steps if base else flow.chain)(name.partition("-")[0], count)
            if number > 0:
                legs[name].add([(time.monotonic_ns() - begin_ns) // count] * count, begin_ns)
                written[name].append((ring_position(self.petal) - position) / count)
        for name, (base, _) in rows.items():
            note = f"{statistics.median(written[name]):.0f} bytes a step"
            if base:
                ratios = [theirs / ours for theirs, ours in zip(legs[base].rates, legs[name].rates)]
                note += f"; against {base}: time of a step x {spread(ratios)}"
            self.say(legs[name].row(name, note))

    async def orders(self, bank: Any) -> None:
        """peers/workflows_temporal.cjs has the same work."""
        names = itertools.count()
        for window in 1, WINDOW:
            legs = Legs(window)
            for number in range(self.rounds + 1):
                await self.leg(lambda _: bank.ask("flow", next(names)).steps("once", 3),
                               legs if number > 0 else Legs(window))
            self.say(legs.row(f"orders-w{window}", f"three effects each; {spread(legs.rates)}"))

    async def sleepers(self, bank: Any, count: int) -> None:
        legs, used = Legs(WINDOW), []
        for part in count // 10, count:
            await self.leg(lambda n: bank.send("flow", f"{part}-{n}").steps("sleep", 1, 86400),
                           legs, part)
            while not await bank.state("flow", f"{part}-{part - 1}"):
                await asyncio.sleep(0.1)
            await asyncio.sleep(1)
            used.append(worker_use())
        await asyncio.sleep(self.leg_ns / 1e8)
        # Idle workers may end meanwhile.
        ticks = sum(now - used[1][1].get(pid, 0) for pid, now in worker_use()[1].items())
        self.say(legs.row("sleepers", (
            f"{count:,} more workflows sleep: the largest worker grows by "
            f"{(used[1][0] - used[0][0]) >> 10} KiB, and workers use "
            f"{ticks} ticks in {self.leg_ns / 1e8:.0f} s")))

    async def growth(self, bank: Any, count: int) -> None:
        legs = Legs(WINDOW)
        for first in range(0, count, 5 * MANY):
            await self.fill(bank, f"{first}-", SMALL, min(5 * MANY, count - first), legs)
        memory = node_bytes()
        self.say(legs.row("new-actors", (
            f"{count:,} new actors; {self.state_bytes / 1e6:.1f} MB of state in all; "
            f"the ring has grown to {self.ring_bytes() >> 20} MiB; "
            f"a node has {memory / 1e6:.0f} MB; "
            f"{memory / self.state_bytes:.1f} bytes for a byte of state")))

    def ring_bytes(self) -> int:
        lines = subprocess.run([self.petal, "rings", "--json", "--dir", "bank.petals/a"],
                               capture_output=True, text=True, check=True).stdout
        return max(map(int, re.findall(r'"data_bytes": ?(\d+)', lines)))

    async def run(self, case: str, count: int) -> None:
        async with self.actors.AsyncActors("bank") as bank:
            await bank.ask(self.kind, "ann").peek()
            if case == "growth":
                await self.growth(bank, count)
            elif case == "sleepers":
                await self.sleepers(bank, count // 2)
            elif case != "one":
                await getattr(self, case)(bank)
        if case == "one":
            self.one()
        self.say("")


def ring_position(petal: str) -> int:
    """Returns the bytes that a backup has received."""
    lines = "".join(subprocess.run([petal, "rings", "--json", "--dir", f"bank.petals/{node}"],
                                   capture_output=True, text=True, check=True).stdout
                    for node in "ab")
    return max(map(int, re.findall(r'"memory_pos": ?(\d+)', lines)))


def worker_use() -> tuple[int, dict[str, int]]:
    """Returns the private memory of the largest worker, and the CPU ticks of each by its pid."""
    sizes, ticks = [0], {}
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "cwd").resolve() == Path.cwd() and re.search(
                    rb"python.*bank\.py", (process / "cmdline").read_bytes()):
                sizes += map(int, re.findall(r"RssAnon:\s+(\d+)", (process / "status").read_text()))
                fields = (process / "stat").read_text().split()
                ticks[process.name] = sum(map(int, fields[13:15]))
    return max(sizes) << 10, ticks


def node_bytes() -> int:
    """Returns the resident memory and the page tables of the largest petald of this directory."""
    sizes, here = [], os.getcwd().encode()
    for process in Path("/proc").glob("[0-9]*"):
        try:
            status, words = (process / "status").read_text(), (process / "cmdline").read_bytes()
        except OSError:
            continue
        if status.startswith("Name:\tpetald\n") and here in words:
            sizes.append(sum(map(int, re.findall(r"Vm(?:RSS|PTE):\s+(\d+)", status))) << 10)
    return max(sizes)


def main() -> None:
    if len(sys.argv) != 3 or not sys.argv[1].isdecimal():
        sys.exit("bank_caller.py: expected a port, and the path of petal")
    with socket.create_server(("127.0.0.1", int(sys.argv[1]))) as listener:
        peer = listener.accept()[0]
    caller = Caller(peer, sys.argv[2])
    threading.Thread(target=caller.beat, daemon=True).start()
    for line in peer.makefile():
        case, rounds, leg_ms, count = line.split()
        caller.rounds, caller.leg_ns = int(rounds), int(leg_ms) * 1_000_000
        asyncio.run(caller.run(case, int(count)))


if __name__ == "__main__":
    main()
