#!/usr/bin/env python3
"""The Python leg of `petal bench bindings`: see bindings.c.

serve() blocks, so a thread of this program is the worker of its actor.
"""

import importlib
import sys
import threading
import time
from collections.abc import Callable


def measure(count: int, call: Callable[[], object]) -> None:
    times = []
    for _ in range(count):
        begin_ns = time.monotonic_ns()
        call()
        times.append(time.monotonic_ns() - begin_ns)
    print(*times, sep="\n")


def ask(address: str, count: int) -> None:
    module = importlib.import_module("petalith.actors")

    class Cell(module.Actor):  # type: ignore[name-defined,misc]
        count = 0

        def add(self, _text: str) -> int:
            self.count += 1
            return self.count

    worker, text = module.Actors(address, level="mem2"), "x" * 256
    thread = threading.Thread(target=worker.serve, args=[Cell], daemon=True)
    thread.start()
    with module.Actors(address, level="mem2") as cells:
        measure(count, lambda: cells.ask(Cell, "one").add(text))
    worker.stop()
    thread.join()


def put(address: str, count: int) -> None:
    with importlib.import_module("petalith.queues").Client(address) as client:
        jobs, data = client.queue("jobs"), bytes(256)
        measure(count, lambda: jobs.put(data))


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1] not in ("put", "ask"):
        sys.exit("bindings.py: expected put or ask, an address and a count")
    (put if sys.argv[1] == "put" else ask)(sys.argv[2], int(sys.argv[3]))
