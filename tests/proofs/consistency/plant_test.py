#!/usr/bin/env python3
"""The judge sees each planted fault, in whatever order the notes of a run were read.

The order of the takes follows from the timing of a run, so a fault may not depend on it.
"""

import json
import pathlib
import sys
import tempfile

sys.dont_write_bytecode = True
import judge  # noqa: E402
import plant  # noqa: E402

MESSAGES = 6
RINGS = ["ring", "counter", "pipe"]
META = {"profile": "users", "survives": "disk2", "takers": "disk2", "trouble": [], "drained_s": 1,
        "names": RINGS}


def write_run(place: pathlib.Path, order: list[int]) -> None:
    """One producer, whose messages all have different keys. Each take has a file of its own."""
    views = [{"name": name, "epoch": 1, "primary": 1, "state": "open"} for name in RINGS]
    (place / "meta.json").write_text(json.dumps({**META, "rings": {"1": views, "2": views}}))
    for ring, queues in (("ring", ("direct", "copy")), ("pipe", ("done",)), ("counter", ())):
        for file, lsn in enumerate(order):
            uid, at = 1 << 32 | lsn, 100 * lsn
            lines = [f"V {at + 2} {uid} {lsn}"] if ring == "counter" else []
            into = {"ring": "direct", "pipe": "work", "counter": "calls"}[ring]
            lines += [f"P {at} {uid} {into} 4 {lsn if ring == 'ring' else 0}"]
            lines += [f"A {at + 1} {uid} {lsn}"] if queues else []
            for queue in queues:
                lines += [f"T {at + 2} {at + 4} {uid} {queue} {lsn} 0 1 1 7",
                          f"K {at + 6} {uid} {queue} {lsn} 0 7 ack",
                          f"k {at + 8} {uid} {queue} {lsn} 0 7 0"]
            (place / f"{ring}.{file}.notes").write_text("\n".join(lines) + "\n")


def main() -> None:
    lsns = list(range(1, MESSAGES + 1))
    for first in range(MESSAGES):
        order = lsns[first:] + lsns[:first]
        with tempfile.TemporaryDirectory() as folder:
            place = pathlib.Path(folder)
            write_run(place, order)
            assert not judge.judge(place).broken, judge.judge(place).broken
            for name, fault in plant.FAULTS.items():
                assert fault.rule in judge.judge(place, name).rules(), (name, order)


if __name__ == "__main__":
    main()
