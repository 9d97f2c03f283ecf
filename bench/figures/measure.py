#!/usr/bin/env python3
"""Measures all figures, and writes them into docs/reference/performance.md and README.md.

A page marks the place of a table with the lines <!-- figures: NAME --> and <!-- end -->. The exit
status is 1 if a program has failed, and the tables then say so. Another system that cannot start is
no failure."""

from __future__ import annotations

import argparse
import math
import os
import re
import subprocess
import sys
import time
from pathlib import Path

import runs
import tables

PAGES = ("docs/reference/performance.md", "README.md")
PLACE = re.compile(r"^(<!-- figures: (\S+) -->\n).*?^(<!-- end -->)$", re.M | re.S)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev bench --figures", description=__doc__)
    parser.add_argument("build", type=Path, help="the build directory; the rows go to its figures/")
    parser.add_argument("--dir", default="/var/tmp", help="a directory on a disk, for the journals")
    parser.add_argument("--pages", type=Path, default=Path(__file__).resolve().parents[2],
                        metavar="DIR", help="the checkout whose pages get the figures")
    parser.add_argument("--rounds", type=int, metavar="N", help="rounds of each program, for a try")
    parser.add_argument("--seconds", type=int, default=math.inf, metavar="N",
                        help="the limit of the whole measurement (default: none)")
    parser.add_argument("--only", metavar="NAME,...",
                        help="measure and write only the tables with these names")
    parser.add_argument("--resume", action="store_true",
                        help="keep the rows of the last time, and repeat only the runs that failed")
    return parser.parse_args()


def check_disk(directory: str) -> str:
    """Returns the name of the file system."""
    if not os.path.isdir(directory) or not os.access(directory, os.W_OK):
        sys.exit(f"figures: cannot write to '{directory}', expected a directory on a disk (--dir)")
    kind = subprocess.run(["df", "--output=fstype", "--", directory], capture_output=True,
                          text=True,
                          check=True).stdout.split()[-1]
    if kind in ("tmpfs", "ramfs"):
        sys.exit(f"figures: '{directory}' is in memory, expected a directory on a disk (--dir)")
    return kind


def check_pages(root: Path) -> None:
    for page in PAGES:
        names = [found[2] for found in PLACE.finditer((root / page).read_text())]
        if not names:
            sys.exit(f"figures: {root / page} has no line <!-- figures: NAME -->, expected one")
        for name in set(names) - set(tables.TABLES):
            sys.exit(f"figures: {root / page} names the table '{name}', expected one of tables.py")


def runs_of(only: str | None) -> list[str]:
    """Returns the names of the runs that these tables need, or of all runs."""
    names = list(runs.RUNS)
    if only is None:
        return names
    needs = {table: tables.needs(table, names) for table in tables.TABLES}
    for table in only.split(","):
        if not needs.get(table):
            sys.exit(f"figures: --only names '{table}', expected some of "
                     + ", ".join(name for name in needs if needs[name]))
    return [name for name in names if any(name in needs[table] for table in only.split(","))]


def measure_one(name: str, options: argparse.Namespace, left_s: float, folder: Path) -> runs.Run:
    limit_s, rounds, words = runs.RUNS[name]
    arguments = [word.format(disk=options.dir) for word in words.split()]
    arguments += ["--rounds", str(options.rounds or rounds)]
    return runs.bench(options.build / "fabric/petal", arguments, min(runs.SLACK * limit_s, left_s),
                      folder)


def measure(options: argparse.Namespace) -> dict[str, runs.Run]:
    folder = options.build.resolve() / "figures"
    folder.mkdir(exist_ok=True)
    end = time.monotonic() + options.seconds
    results = {}
    for name in runs_of(options.only):
        path = folder / f"{name}.json"
        if not options.resume:
            path.unlink(missing_ok=True)
        results[name] = runs.Run.load(path) or runs.Run("", "it has not run")
    for name, run in results.items():
        if not run.fault:
            continue
        print(f"figures: {name} ...", end=" ", file=sys.stderr, flush=True)
        start = time.monotonic()
        run = results[name] = measure_one(name, options, end - start, folder)
        run.seconds = time.monotonic() - start
        run.save(folder / f"{name}.json")
        print(f"{run.seconds:.0f} s", run.fault, file=sys.stderr)
    return results


def write_page(path: Path, results: dict[str, runs.Run], disk: str, only: str | None) -> None:
    def fill(found: re.Match[str]) -> str:
        if only and found[2] not in only.split(","):
            return found[0]
        return f"{found[1]}\n{tables.write(found[2], results, disk, bool(only))}\n\n{found[3]}"

    old = path.read_text()
    text = PLACE.sub(fill, old)
    if text == old:
        return
    new = path.with_name(path.name + "~")
    new.write_text(text)
    new.replace(path)
    print(path)


def main() -> int:
    options = parse()
    disk = check_disk(options.dir)
    check_pages(options.pages)
    results = measure(options)
    for page in PAGES:
        write_page(options.pages / page, results, disk, options.only)
    failed = [name for name, run in results.items() if run.fault]
    if failed:
        print(f"figures: {', '.join(failed)} failed; --resume repeats only these", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except OSError as error:
        sys.exit(f"figures: {error.filename}: {error.strerror}")
    except KeyboardInterrupt:
        sys.exit("\nfigures: interrupted; the pages are unchanged, and --resume goes on")
