#!/usr/bin/env python3
# Channels, routers and schedulers of release 5 work beside today's. They are compiled from git.
#
#   tests/compat/beside.py PARTY PETAL-ROUTER ACTORS        today's programs

import dataclasses
import os
import pathlib
import shlex
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system"))
sys.dont_write_bytecode = True
from party import (CALL, LIMIT_S, PUBLISH, RECEIVE, SEND, SERVE, SUBSCRIBE, Party,  # noqa: E402
                   Wish, exchange, expect)

RELEASE = "305ede89"
LIBRARY = "shm/*.c rings/*.c rings/channel/**/*.c actors/sched/*.c actors/queue/trace.c"
ROUTER = """fabric/router/*.c fabric/auth/keyring.c fabric/auth/roster.c fabric/auth/seal.c
    fabric/cli/channel_folders.c fabric/cli/router.c fabric/cli/router_view.c
    fabric/config/replace.c fabric/config/settings.c fabric/program/begin.c fabric/program/option.c
    fabric/net/*.c topology/faults.c topology/gate.c topology/mirror.c topology/overlay/*.c"""
UNUSED = """shm/arena.c fabric/router/rdma.c fabric/router/tunnel.c fabric/net/events.c
    topology/overlay/sim.c topology/overlay/figures.c"""
KINDS = ((SEND, RECEIVE), (PUBLISH, SUBSCRIBE), (CALL, SERVE))
LARGE = 300_000
started: list[subprocess.Popen] = []


@dataclasses.dataclass
class Release:
    party: str
    router: str
    actors: str


def build_old() -> Release:
    """Compiles the release in the present directory."""
    def compile_c(*words: object) -> None:
        subprocess.run([*shlex.split(os.environ.get("CC", "cc")), "-std=gnu17", "-w", "-I.",
                        "-D_GNU_SOURCE", "-D_FILE_OFFSET_BITS=64", "-pthread", *words], check=True)

    def sources(patterns: str) -> list[pathlib.Path]:
        return [path for pattern in patterns.split() for path in pathlib.Path().glob(pattern)]

    source = subprocess.run(["git", "archive", RELEASE, "shm", "rings", "actors", "topology",
                             "fabric"], cwd=HERE.parents[1], capture_output=True, check=False)
    if source.returncode:
        print(f"skipped: this copy of the repository lacks commit {RELEASE}")
        sys.exit(77)
    subprocess.run(["tar", "-x", *(f"--exclude={path}" for path in UNUSED.split())],
                   input=source.stdout, check=True)
    compile_c("-r", "-o", "library.o", *sources(LIBRARY))
    for name, files in (("party", [HERE.parent / "system/party.c"]), ("router", sources(ROUTER)),
                        ("actors", [HERE / "actors.c"])):
        compile_c("-o", f"old-{name}", *files, "library.o",
                  "-lgnutls", "-lsodium", "-linih", "-ljansson", "-lm", "-ldl")
    return Release(*(os.path.abspath(f"old-{name}") for name in ("party", "router", "actors")))


def join(release: Release, role: int, name: str, host: str) -> Party:
    return Party([release.party], role, name, Wish(folder=os.path.abspath(host)))


def channels_roll(first: Release, second: Release) -> None:
    """The programs of a channel that @first has created are killed and replaced one by one."""
    for writes, reads in KINDS:
        writer, reader = join(first, writes, "c", "local"), join(first, reads, "c", "local")
        for number, release in enumerate((second, second, first, first)):
            if number % 2:
                writer.kill()
                writer = join(release, writes, "c", "local")
            else:
                reader.has_nothing()
                reader.kill()
                reader = join(release, reads, "c", "local")
            exchange(writer, reader, number)
            exchange(writer, reader, number + 10, LARGE, by_epoll=True)
        Party.close_all()
        expect("files after the last close", os.listdir("local"), [])


def router_start(release: Release, node: str, *words: str) -> str:
    """Returns its address."""
    os.mkdir(f"{node}-homes")
    started.append(subprocess.Popen(
        [release.router, "--node", node, "--folder", node, "--homes", f"{node}-homes", "--key",
         "key", "--listen", "127.0.0.1:0", "--export", "*", *words], stderr=subprocess.PIPE,
        text=True))
    return next(line for line in started[-1].stderr if "listening at" in line).split()[-1]


def channels_cross(release: Release, near: str, far: str) -> None:
    """Programs of one release use the routers of both."""
    for writes, reads in KINDS:
        if writes == PUBLISH:
            writer, reader = join(release, writes, "c", far), join(release, reads, f"c@{far}", near)
        else:
            reader, writer = join(release, reads, "c", far), join(release, writes, f"c@{far}", near)
        exchange(writer, reader, 1)
        exchange(writer, reader, 2, LARGE)
        Party.close_all()
    reader = join(release, SUBSCRIBE, "c@*", far)
    exchange(join(release, PUBLISH, "c@*", near), reader, 3)
    Party.close_all()


def actors_meet(*commands: list[str]) -> None:
    started.extend(subprocess.Popen(command) for command in commands)
    expect("the schedulers' exit statuses", [one.wait(LIMIT_S) for one in started[-2:]], [0, 0])


def main(new: Release) -> None:
    old = build_old()
    os.environ["PETAL_CHANNEL_DIR"] = os.path.abspath("loans")
    channels_roll(old, new)
    channels_roll(new, old)
    actors_meet([old.actors, "./a", "echo@b"], [new.actors, "./b", "echo@a"])
    subprocess.run([new.router, "key", "key"], check=True)
    router_start(new, "new", "--seed", router_start(old, "old"))
    # The seed knows the other node only once that has called.
    channels_cross(old, "new", "old")
    channels_cross(new, "old", "new")
    actors_meet([new.actors, "old-homes/a", "echo@b@new"],
                [old.actors, "new-homes/b", "echo@a@old"])
    print("channels, routers and schedulers of release 5 work beside today's")


if __name__ == "__main__":
    today = Release(*map(os.path.abspath, sys.argv[1:]))
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        try:
            main(today)
        finally:
            Party.kill_all()
            for process in started:
                process.kill()
                process.wait()
