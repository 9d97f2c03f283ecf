#!/usr/bin/env python3
# The unread messages that killed programs of each release have left in a queue arrive, and an open
# is refused while such a program runs. unread.tar.xz has one file for each release.
#
#   tests/compat/unread.py PARTY                  today's program of system/party.c
#   tests/compat/unread.py OLD-PARTY RELEASE      leaves such a file in the user's folder

import errno
import fcntl
import os
import pathlib
import struct
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system"))
sys.dont_write_bytecode = True
from party import PUBLISH, RECEIVE, SEND, Party, Refused, exchange, expect, refused  # noqa: E402

FOLDER = pathlib.Path(f"/dev/shm/petalith.{os.geteuid()}")
NAME = f"unread-{os.getpid()}"
EVERSION, EKIND = 5001, 5014
# Each sender's ring has wrapped around. The receiver has died over the message BEGUN.
SENDERS, READ, UNREAD, BEGUN = (1000, 2000, 3000), range(60), range(60, 80), 2060


def length_of(release: int, number: int) -> int:
    if number % 1000 == 70:
        return 65_000 if release == 2 else 300_000
    return 4 + number % 1000 * 97


def record(old: list[str], release: int) -> None:
    receiver = Party(old, RECEIVE, str(release))
    senders = {base: Party(old, SEND, str(release)) for base in SENDERS}
    for base, sender in senders.items():
        for number in READ:
            exchange(sender, receiver, base + number, length_of(release, number))
    exchange(senders[2000], receiver, BEGUN, length_of(release, BEGUN))
    for base, sender in senders.items():
        for number in UNREAD:
            if base + number != BEGUN:
                sender.do("send", base + number, length_of(release, number))


def unpack(release: int) -> None:
    FOLDER.mkdir(0o700, exist_ok=True)
    subprocess.run(["tar", "-C", FOLDER, "--no-same-owner", f"--transform=s/.*/{NAME}/",
                    "-xJf", HERE / "unread.tar.xz", str(release)], check=True)


def head() -> bytes:
    """The file is sparse, and has more than 100 GiB."""
    with open(FOLDER / NAME, "rb") as file:
        return file.read(1 << 20)


def all_arrive(new: list[str], release: int) -> None:
    # A program that creates a channel cleans up the folder.
    Party(new, SEND, NAME + "-other").close()
    refused("a publisher", (EKIND,), Party, new, PUBLISH, NAME)
    Party(new, SEND, NAME).do("send", 4000, 100)
    # The libraries before release 5 refuse this number.
    expect("the layout", struct.unpack_from("I", head(), 8), (0x43480003,))
    receiver = Party(new, RECEIVE, NAME)
    taken = [[int(word) for word in receiver.do("next")] for _ in range(3 * len(UNREAD))]
    for base in SENDERS:
        expect("messages of a sender", [one for one in taken if 0 <= one[0] - base < 1000],
               [[base + number, length_of(release, number), base + number == BEGUN, 0]
                for number in UNREAD])
    receiver.takes(4000)
    receiver.has_nothing()
    Party.close_all()
    expect("files after the last close", list(FOLDER.glob(f"{NAME}*")), [])


def running_program_is_refused(new: list[str]) -> None:
    """Release 2 only keeps the file open. Later ones lock their seats, here the first sender's."""
    before = head()
    with open(FOLDER / NAME, "r+b") as file:
        fcntl.lockf(file, fcntl.LOCK_SH, 1, 0)
        fcntl.lockf(file, fcntl.LOCK_EX, 1, 2)
        try:
            Party(new, RECEIVE, NAME)
            sentence = "success"
        except Refused as error:
            sentence = str(error)
        expect("the open", sentence,
               f"error {EVERSION}: a program of a release before 0.5.0 uses the channel "
               f"'{FOLDER / NAME}': end it, or restart it with a newer library")
    expect("the file is unchanged", head() == before, True)


def main() -> int:
    party = [os.path.abspath(sys.argv[1])]
    os.environ.pop("PETAL_CHANNEL_DIR", None)
    if len(sys.argv) > 2:
        record(party, int(sys.argv[2]))
        return 0
    if os.sysconf("SC_PAGESIZE") != 4096:
        print("skipped: the stored files need pages of 4 KiB")
        return 77
    for release in (2, 3, 4, 5):
        unpack(release)
        if release < 4:
            running_program_is_refused(party)
        if release == 2:
            refused("a conversion that ends after the first ring", (errno.EFBIG,), Party,
                    ["prlimit", "--fsize=600000", *party], RECEIVE, NAME)
        all_arrive(party, release)
        print(f"release {release}: {3 * len(UNREAD)} messages are whole and in order")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    finally:
        Party.kill_all()
