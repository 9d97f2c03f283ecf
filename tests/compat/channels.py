#!/usr/bin/env python3
# Programs with the library of release 2 share queues with today's programs, and their unread
# messages arrive. The test compiles system/party.c with the old library, from channel-2.tar.xz.
#
#   tests/compat/channels.py PARTY [RECORD]
#
# PARTY is today's program of system/party.c. With RECORD, the test only stores a channel there,
# which PARTY has filled.

import os
import pathlib
import shlex
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system"))
sys.dont_write_bytecode = True
from party import (CALL, PUBLISH, RECEIVE, SEND, SERVE, SUBSCRIBE, Party, Wrong,  # noqa: E402
                   exchange, expect, refused)

FOLDER = pathlib.Path(f"/dev/shm/petalith.{os.geteuid()}")
NAME = f"compat-{os.getpid()}"
KINDS = {"queue": (SEND, RECEIVE), "broadcast": (PUBLISH, SUBSCRIBE), "call": (CALL, SERVE)}
EVERSION, ETAKEN = 5001, 5013
# In the stored channel, each of three senders has these messages. Each ring has wrapped around.
READ, UNREAD = range(60), range(60, 80)


def length_of(number: int) -> int:
    return 65000 if number % 1000 == 70 else 4 + number % 1000 * 97


def build_old(place: pathlib.Path) -> list[str]:
    subprocess.run(["tar", "-xJf", HERE / "channel-2.tar.xz"], cwd=place, check=True)
    # The test's program finds the old header first.
    subprocess.run([*shlex.split(os.environ.get("CC", "cc")), "-std=gnu17", "-D_GNU_SOURCE",
                    "-DRELEASE_2", "-I.", "-pthread", "-o", "old", HERE.parent / "system/party.c",
                    *place.glob("*/*.c")], cwd=place, check=True)
    return [str(place / "old")]


def files() -> list[str]:
    return sorted(path.name for path in FOLDER.glob(f"{NAME}*"))


def finish() -> None:
    Party.close_all()
    expect("files after the last close", files(), [])


def record(old: list[str], archive: str) -> None:
    receiver = Party(old, RECEIVE, "stored")
    senders = {base: Party(old, SEND, "stored") for base in (1000, 2000, 3000)}
    for base, sender in senders.items():
        for number in READ:
            exchange(sender, receiver, base + number, length_of(number))
    receiver.close()
    for base, sender in senders.items():
        for number in UNREAD:
            sender.do("send", base + number, length_of(number))
    Party.close_all()
    subprocess.run(["tar", "-C", FOLDER, "--sparse", "--owner=0", "--group=0", "--mtime=@0",
                    "--remove-files", "-cJf", os.path.abspath(archive), "stored"], check=True)


def stored(new: list[str]) -> None:
    FOLDER.mkdir(0o700, exist_ok=True)
    subprocess.run(["tar", "-C", FOLDER, "--no-same-owner", f"--transform=s/stored/{NAME}/",
                    "-xJf", HERE / "unread-2.tar.xz"], check=True)
    # A program that creates a channel cleans up the folder.
    Party(new, SEND, NAME + "-other").close()
    receiver = Party(new, RECEIVE, NAME)
    taken = [[int(word) for word in receiver.do("next")] for _ in range(3 * len(UNREAD))]
    for base in (1000, 2000, 3000):
        expect("messages of a sender", [one for one in taken if 0 <= one[0] - base < 1000],
               [[base + number, length_of(number), 0, 0] for number in UNREAD])
    receiver.has_nothing()
    finish()


def roll(old: list[str], new: list[str], roles: tuple[int, int], kills: bool) -> None:
    """Restarts one program at a time: forward, back, and forward in the other order."""
    writer, reader = Party(old, roles[0], NAME), Party(old, roles[1], NAME)
    end = Party.kill if kills else Party.close
    steps = (("reader", new), ("writer", new), ("reader", old), ("writer", old),
             ("writer", new), ("reader", new))
    for number, (side, library) in enumerate(steps):
        if side == "writer":
            end(writer)
            writer = Party(library, roles[0], NAME)
        elif roles[0] == PUBLISH:
            end(reader)
            reader = Party(library, roles[1], NAME)
        else:
            reader = replace_reader(writer, reader, library, kills)
        for other in (old, new):
            refused("a second program", (ETAKEN,), Party, other,
                    PUBLISH if roles[0] == PUBLISH else roles[1], NAME)
        exchange(writer, reader, number)
        exchange(writer, reader, number + 10, 60000, by_epoll=True)
    finish()


def replace_reader(writer: Party, reader: Party, library: list[str], kills: bool) -> Party:
    """A message is on its way meanwhile. A killed reader has taken it, and not finished it."""
    if not kills:
        reader.close()
    writer.say("call" if writer.role == CALL else "send", 77, 100)
    if kills:
        reader.takes(77)
        reader.kill()
    reader = Party(library, reader.role, NAME)
    reader.takes(77, again=kills)
    if writer.role == CALL:
        reader.do("answer", 78, 100)
        writer.got(78)
    else:
        writer.hear()
    return reader


def new_meets_old(old: list[str], new: list[str], roles: tuple[int, int]) -> None:
    writer, reader = Party(old, roles[0], NAME), Party(old, roles[1], NAME)
    for role in roles:
        refused("the new library", (EVERSION,), Party, new, role, NAME)
    exchange(writer, reader, 1, by_epoll=True)
    Party.kill_all()
    writer, reader = Party(new, roles[0], NAME), Party(new, roles[1], NAME)
    exchange(writer, reader, 2)
    finish()


def old_meets_new(old: list[str], new: list[str], roles: tuple[int, int]) -> None:
    def try_old() -> None:
        before = files()
        for role in roles:
            refused("the old library", (EVERSION,), Party, old, role, NAME)
        # The old library cleans up the folder, too.
        Party(old, SEND, NAME + "-other").close()
        expect("files after the old library's visit", files(), before)

    writer, reader = Party(new, roles[0], NAME), Party(new, roles[1], NAME)
    exchange(writer, reader, 1, by_epoll=True)
    try_old()
    exchange(writer, reader, 2, 100_000, by_epoll=True)
    if roles[0] == SEND:
        reader.close()
        writer.do("send", 3, 100)
        writer.close()
        try_old()
        Party(new, RECEIVE, NAME).takes(3)
    finish()


def main() -> int:
    new = [os.path.abspath(sys.argv[1])]
    os.environ.pop("PETAL_CHANNEL_DIR", None)
    if len(sys.argv) > 2:
        record(new, sys.argv[2])
        return 0
    with tempfile.TemporaryDirectory() as place:
        old = build_old(pathlib.Path(place))
        try:
            # The stored file has the layout for pages of this size.
            if os.sysconf("SC_PAGESIZE") == 4096:
                stored(new)
                print(f"stored: {3 * len(UNREAD)} messages are whole and in order")
            for kills in (False, True):
                roll(old, new, (SEND, RECEIVE), kills)
            print("queue: old and new programs replace each other")
            for name, roles in KINDS.items():
                if roles[0] != SEND:
                    new_meets_old(old, new, roles)
                    print(f"{name}: new programs get the name once the old ones have ended")
                old_meets_new(old, new, roles)
                print(f"{name}: the old library refuses a new channel, and leaves it alone")
        except Wrong:
            Party.kill_all()
            for name in files():
                (FOLDER / name).unlink()
            raise
    return 0


if __name__ == "__main__":
    sys.exit(main())
