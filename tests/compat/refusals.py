#!/usr/bin/env python3
"""A real petald of release 3 refuses bases and packs, changes neither, and is refused itself.

    tests/apart tests/compat/refusals.py PETAL OLD_PETAL

rolling.py runs this, too, with the release that it has built.
"""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "system"))
from checks import Failed, until  # noqa: E402
from petals import NODES, READY_S, Petals  # noqa: E402

RINGS = ["kept", "busy"]


def lines(numbers):
    return b"".join(b"%01000d\n" % n for n in numbers)


def check(new, old, petals):
    def run(*words, **more):
        return subprocess.run([new, *words], capture_output=True, check=False, timeout=READY_S,
                              **more)

    def must(*words, **more):
        ran = run(*words, **more)
        if ran.returncode:
            raise Failed(f"petal {words[0]} ends with {ran.returncode}: {ran.stderr}")
        return ran.stdout

    def take(ring, numbers):
        if must("take", "--follow", "--count", str(len(numbers)), ring, "q") != lines(numbers):
            raise Failed(f"{ring} has other messages than {numbers}")

    def stop():
        petals.send(signal.SIGTERM, 3)
        petals.running[3].wait(READY_S)

    def start(petal):
        petals.petald = petal.with_name("petald")
        petals.start(3)

    def start_once(petal, *more):
        return subprocess.run([petal.with_name("petald"), "--config", "3.conf", "--allow-same-host",
                               *more], capture_output=True, text=True, check=False, timeout=READY_S)

    def data():
        return {path: path.read_bytes() for pattern in ("journal*", "bases*", "packs/*/*")
                for path in Path("3").glob(pattern)}

    def is_refused(what):
        stop()
        before, ran = data(), start_once(old)
        if ran.returncode == 0 or "written by another version" not in ran.stderr:
            raise Failed(f"with {what}, release 3 ends with {ran.returncode}: {ran.stderr}")
        if data() != before:
            raise Failed(f"release 3 changes a directory with {what}")

    petals.start(*NODES)
    for ring in RINGS:
        until("a ring is created",
              lambda: run("ring", "create", ring, "--size", "1M", "--queue", "q", "--level",
                          "disk2", "--dir", "1").returncode == 0)
        Path(ring).write_text(f"[pipeline]\nring = {ring}\nnodes = {', '.join(petals.dirs())}\n"
                              "memory = 1M\nqueues = q\n")
    petals.end()
    petals.petald = new.with_name("petald")
    petals.start(*NODES)
    petals.await_whole(RINGS)
    must("put", "kept", "q", input=lines(range(100)))
    for _ in range(40):  # more than half of the journal
        must("put", "busy", "q", input=lines(range(250)))
        take("busy", range(250))
    is_refused("bases")
    if (ran := start_once(new, "--merge-journal")).returncode:
        raise Failed(f"the journal is not merged: {ran.stderr}")
    start(old)
    petals.await_whole(RINGS)
    if b"older release" not in run("spill", "on", "--dir", "1").stderr:
        raise Failed("backlogs spill beside a node of release 3")
    stop()
    start(new)
    until("backlogs spill", lambda: run("spill", "on", "--dir", "1").returncode == 0)
    stop()
    start(old)
    until("the cluster refuses release 3",
          lambda: all("would lose the backlogs" in Path(f"{node}.log").read_text()
                      for node in (1, 2)))
    must("put", "kept", "q", input=lines(range(100, 2000)))
    if petals.whole():
        raise Failed("a node of release 3 counts in a cluster that spills")
    stop()
    start(new)
    petals.await_whole(RINGS)
    until("node 3 has packs", lambda: any(Path("3").glob("packs/*/*")))
    is_refused("packs")
    if "no older release can read" not in start_once(new, "--merge-journal").stderr:
        raise Failed("a journal is merged in spite of packs")
    start(new)
    petals.await_whole(RINGS)
    petals.kill(1)
    take("kept", range(2000))


def main():
    new, old = (Path(each).resolve() for each in sys.argv[1:])
    os.environ.pop("PETAL_URL", None)
    os.environ.pop("LD_LIBRARY_PATH", None)
    with tempfile.TemporaryDirectory(prefix="petal-refusals.") as folder:
        os.chdir(place := Path(folder))
        petals = Petals(old.with_name("petald"), place)
        petals.configure(suspect_beats=100)
        petals.petal = new
        try:
            check(new, old, petals)
        except Failed as failure:
            petals.last_words(print)
            sys.exit(f"refusals: {failure}")
        finally:
            petals.destroy()
    print("refusals: release 3 leaves bases and packs alone, and a cluster that spills refuses it")


main()
