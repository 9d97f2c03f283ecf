#!/usr/bin/env python3
# Programs with the library of release 4 share channels with today's programs, and work before and
# behind a stage that forwards. The test compiles system/party.c with the old library, from git.
#
#   tests/compat/channels-4.py PARTY

import importlib
import os
import pathlib
import shlex
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
from channels import EVERSION, HERE, KINDS, NAME, finish, roll  # noqa: E402
from party import (PUBLISH, RECEIVE, SEND, SUBSCRIBE, Party, Wish, expect,  # noqa: E402
                   refused)

unread = importlib.import_module("channels-3").unread

RELEASE = "e55f9bd8"
REPLAY, REFERENCES = 2, 2048
OUTPUT = NAME + "-out"
FRAME = 300_000


def build_old(place: pathlib.Path) -> list[str]:
    source = subprocess.run(["git", "archive", RELEASE, "rings", "shm"], cwd=HERE.parents[1],
                            capture_output=True, check=False)
    if source.returncode:
        print(f"skipped: this copy of the repository lacks commit {RELEASE}")
        sys.exit(77)
    subprocess.run(["tar", "-x"], input=source.stdout, cwd=place, check=True)
    (place / "shm/arena.c").unlink()
    subprocess.run([*shlex.split(os.environ.get("CC", "cc")), "-std=gnu17", "-D_GNU_SOURCE", "-I.",
                    "-pthread", "-o", "old", HERE.parent / "system/party.c", *place.glob("*/*.c"),
                    *place.glob("rings/channel/**/*.c")], cwd=place, check=True)
    return [str(place / "old")]


def stage_of(new: list[str], reads: int, writes: int, flags: int = 0) -> Party:
    stage = Party(new, reads, NAME)
    stage.do("output", writes, flags)
    return stage


def forward(camera: Party, stage: Party, number: int, how: str) -> None:
    camera.do("send", number, FRAME)
    stage.takes(number, FRAME)
    expect(f"the forward of frame {number}", stage.do("forward"), [how])
    stage.has_nothing()


def old_camera(old: list[str], new: list[str], writes: int, reads: int) -> None:
    """An old camera and its successor reuse their arena, but no buffer that the sink needs."""
    camera, stage = Party(old, writes, NAME), stage_of(new, reads, SEND, REFERENCES)
    for number in range(3):
        forward(camera, stage, number, "referred")
    stage.kill()
    reader = Party(old, reads, NAME)
    for _ in range(2):
        for number in range(100, 140):
            camera.do("send", number, FRAME)
            reader.takes(number, FRAME)
        camera.kill()
        camera = Party(old, writes, NAME)
    # The last old program to leave must not remove the source.
    camera.close()
    reader.close()
    sink = Party(new, RECEIVE, OUTPUT)
    for number in range(3):
        sink.takes(number, FRAME)
    sink.has_nothing()
    finish()


def old_subscriber(old: list[str], new: list[str]) -> None:
    """A stage copies for as long as an old subscriber is there."""
    camera, stage = Party(new, SEND, NAME), stage_of(new, RECEIVE, PUBLISH)
    sink = Party(new, SUBSCRIBE, OUTPUT)
    forward(camera, stage, 0, "referred")
    viewer = Party(old, SUBSCRIBE, OUTPUT, Wish(flags=REPLAY))
    forward(camera, stage, 1, "copied")
    viewer.takes(1, FRAME)
    viewer.close()
    forward(camera, stage, 2, "referred")
    for number in range(3):
        sink.takes(number, FRAME)
    finish()


def old_receiver(old: list[str], new: list[str]) -> None:
    """It gets copies, and cannot open a queue that may hold references."""
    camera, stage = Party(new, SEND, NAME), stage_of(new, RECEIVE, SEND)
    forward(camera, stage, 0, "copied")
    sink = Party(old, RECEIVE, OUTPUT)
    sink.takes(0, FRAME)
    stage.close()
    stage = stage_of(new, RECEIVE, SEND, REFERENCES)
    forward(camera, stage, 1, "copied")
    sink.takes(1, FRAME)
    sink.close()
    forward(camera, stage, 2, "referred")
    refused("an old receiver of references", (EVERSION,), Party, old, RECEIVE, OUTPUT)
    Party(new, RECEIVE, OUTPUT).takes(2, FRAME)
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
            old_camera(old, new, SEND, RECEIVE)
            old_camera(old, new, PUBLISH, SUBSCRIBE)
            old_subscriber(old, new)
            old_receiver(old, new)
        finally:
            Party.kill_all()
    print("programs of release 4 share channels with new ones, also beside forwarding")


if __name__ == "__main__":
    main()
