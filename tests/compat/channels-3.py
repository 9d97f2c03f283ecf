#!/usr/bin/env python3
# Programs with the library of release 3 share channels with today's programs. The test compiles
# system/party.c with the old library, from router-3.tar.xz.
#
#   tests/compat/channels-3.py PARTY

import os
import pathlib
import shlex
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
from channels import HERE, KINDS, NAME, finish, roll  # noqa: E402
from party import (PUBLISH, RECEIVE, SEND, SHARED, SUBSCRIBE, Party, Wish,  # noqa: E402
                   exchange, expect)

FIXED, NEWEST = 64, 128


def build_old(place: pathlib.Path) -> list[str]:
    subprocess.run(["tar", "-xJf", HERE / "router-3.tar.xz", "rings", "shm"], cwd=place, check=True)
    subprocess.run([*shlex.split(os.environ.get("CC", "cc")), "-std=gnu17", "-D_GNU_SOURCE", "-I.",
                    "-pthread", "-o", "old", HERE.parent / "system/party.c", *place.rglob("*.c")],
                   cwd=place, check=True)
    return [str(place / "old")]


def unread(first: list[str], second: list[str]) -> None:
    """Messages that were left in a ring and in buffers come before those of the other library."""
    lengths = (100, 60_000, 300_000)
    for library in (first, second):
        sender = Party(library, SEND, NAME)
        for number, length in enumerate(lengths, 10 * (library is second)):
            sender.do("send", number, length)
        sender.kill()
    receiver = Party(second, RECEIVE, NAME)
    for base in (0, 10):
        for number, length in enumerate(lengths, base):
            receiver.takes(number, length)
    finish()


def upgrade_keeps_order(old: list[str], new: list[str]) -> None:
    """An old guest takes the seat of the old sender, whose successor is new."""
    sender = Party(old, SEND, NAME)
    for number in range(4):
        sender.do("send", number, 100)
    sender.kill()
    Party(old, SEND, NAME)
    Party(new, SEND, NAME).do("send", 4, 100)
    receiver = Party(new, RECEIVE, NAME)
    for number in range(5):
        receiver.takes(number)
    finish()


def idle_writers(old: list[str], new: list[str]) -> None:
    """A new reader parks no old writer, even in a new one's seat, and hides none from old ones."""
    readers = [Party(library, SUBSCRIBE, NAME) for library in (new, old)]
    Party(new, PUBLISH, NAME).close()
    writers = [Party(library, PUBLISH, NAME, Wish(flags=SHARED)) for library in (old, new) * 4]
    for number, writer in enumerate(writers[:4]):
        for _ in range(800):
            readers[0].has_nothing()
        writer.do("send", number, 100)
        for reader in readers:
            expect("a message without a wait", reader.do("try")[0], str(number))
    finish()


def new_options(old: list[str], new: list[str]) -> None:
    exchange(Party(new, SEND, NAME, Wish(flags=FIXED)), Party(old, RECEIVE, NAME), 1, 300_000)
    finish()
    writer, reader = Party(old, PUBLISH, NAME), Party(new, SUBSCRIBE, NAME, Wish(flags=NEWEST))
    for number in range(5):
        writer.do("send", number, 100_000)
    expect("the newest message", reader.do("next"), ["4", "100000", "0", "4"])
    finish()


def main() -> None:
    new = [os.path.abspath(sys.argv[1])]
    os.environ.pop("PETAL_CHANNEL_DIR", None)
    with tempfile.TemporaryDirectory() as place:
        old = build_old(pathlib.Path(place))
        try:
            for first, second in ((old, new), (new, old)):
                unread(first, second)
                for roles in KINDS.values():
                    for kills in (False, True):
                        roll(first, second, roles, kills)
            upgrade_keeps_order(old, new)
            idle_writers(old, new)
            new_options(old, new)
        finally:
            Party.kill_all()
    print("old and new programs share channels, whichever library has created them")


if __name__ == "__main__":
    main()
