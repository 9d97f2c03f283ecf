# Builds programs from the sources of the rings, in ways that the build of the
# project has not: again only what has changed since.

import concurrent.futures
import fcntl
import os
import subprocess

FLAGS = ["-std=gnu17", "-g", "-D_GNU_SOURCE", "-I", ".", "-Wall", "-Wextra",
         "-Wshadow", "-Wundef", "-Wvla", "-Wno-unused-function"]
HOSTILE = ["-O1", "-fsanitize=address,undefined", "-fno-sanitize-recover=all",
           '-DPETAL_ATOMIC_HOOKS="tests/proofs/fuzz/hook.h"']
HOSTILE_LINK = ["-fsanitize=address,undefined"]
DISK = ("disk", "corrupt", "bases")
# All that reaches the file, or takes memory for it, goes through platter.c.
DISK_LINK = ["-Wl,--wrap=pread,--wrap=pwrite,--wrap=fsync",
             "-Wl,--wrap=mmap,--wrap=munmap,--wrap=renameat", "-lsodium"]


def library(root):
    """All that lies below the actors, but what needs more than libc."""
    paths = [*root.glob("shm/*.c"), *root.glob("rings/*.c")]
    return sorted(str(path.relative_to(root)) for path in paths
                  if path.name != "arena.c")


def hostile(root):
    fuzz = sorted(root.glob("tests/proofs/fuzz/*.c"))
    return library(root) + [str(path.relative_to(root)) for path in fuzz]


def journal(root):
    """The journal without an engine."""
    engines = ("engine.c", "posix.c", "uring.c", "no_uring.c")
    return sorted(str(path.relative_to(root))
                  for path in root.glob("fabric/journal/*.c")
                  if path.name not in engines)


def journal_posix(root):
    return [*journal(root), "fabric/journal/engine.c",
            "fabric/journal/posix.c", "fabric/journal/no_uring.c"]


def wire(root):
    """What needs libfabric. Its seal is of the protocol."""
    return sorted(str(path.relative_to(root))
                  for path in root.glob("fabric/wire/*.c"))


def net(root):
    return sorted(str(path.relative_to(root)) for path in root.glob("fabric/net/*.c"))


def dependencies(target):
    """What an object was made of; nothing if it is not there."""
    try:
        text = target.with_suffix(".d").read_text()
    except OSError:
        return []
    return text.replace("\\\n", " ").split()[1:]


def is_new(root, target):
    made_of = dependencies(target)
    if not made_of or not target.exists():
        return False
    made = target.stat().st_mtime
    paths = [root / path for path in made_of]
    return all(path.exists() and path.stat().st_mtime < made
               for path in paths)


def translate(root, command, target):
    subprocess.run([*command, "-c", "-o", target], cwd=root, check=True)


def objects(root, place, cc, flags, sources, how=translate):
    """Compiles what is not new. The objects, in the order of the sources."""
    place.mkdir(parents=True, exist_ok=True)

    def one(source):
        target = place / (source.replace("/", "_")[:-2] + ".o")
        # Another proof or thread may want the same object.
        with open(target.with_suffix(".lock"), "wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not is_new(root, target):
                how(root, [cc, *FLAGS, *flags, "-MMD", "-MT", "object", "-MF",
                           target.with_suffix(".d"), source], target)
        return target

    lanes = len(os.sched_getaffinity(0))
    with concurrent.futures.ThreadPoolExecutor(lanes) as pool:
        return list(pool.map(one, sources))


def program(place, name, cc, made, link=()):
    subprocess.run([cc, *made, *link, "-o", place / name], check=True)
    return place / name


def bases(root, place):
    """The program tests/disk/bases.c, which sees the system calls of a pass."""
    made = objects(root, place, "gcc", ["-O2"],
                   [*journal(root), "shm/crc32c.c", "shm/error.c",
                    "tests/disk/bases.c", "tests/disk/recorder.c"])
    return program(place, "bases", "gcc", made,
                   ["-Wl,--wrap=pwrite,--wrap=fsync,--wrap=fdatasync",
                    "-Wl,--wrap=posix_fallocate,--wrap=pthread_create"])


def disk(root, name):
    """A program of tests/disk: the journal, and a disk of its own."""
    own = sorted(str(path.relative_to(root))
                 for path in root.glob("tests/disk/*.c")
                 if path.stem == name or path.stem not in DISK)
    return [*journal(root), "fabric/auth/seal.c", "fabric/config/replace.c", "shm/crc32c.c",
            "shm/error.c", *own]


def replica(root):
    """The protocol without its wire, disk and registry, and the actors."""
    paths = [*root.glob("actors/*/*.c"), *root.glob("fabric/protocol/*.c")]
    return [*library(root), "fabric/auth/seal.c", "fabric/config/replace.c",
            "fabric/registry/join.c", "fabric/registry/match.c",
            *sorted(str(path.relative_to(root)) for path in paths)]


def sim(root):
    """With the journal, an engine for it, and what petald does with both."""
    histories = [path for name in ("trio*", "voters", "world")
                 for path in root.glob(f"tests/sim/{name}.c")]
    return [*replica(root), *journal(root), *net(root), "fabric/replica/disks.c",
            "fabric/replica/restore.c", "fabric/replica/rests.c", "fabric/replica/say.c",
            "fabric/daemon/promise_file.c",
            "fabric/replica/had.c", "fabric/replica/space.c", "fabric/replica/tie.c",
            "fabric/replica/former.c", "fabric/daemon/keeper.c", "fabric/replica/promise.c",
            "fabric/config/ring_config.c", "fabric/config/reserve.c",
            "fabric/config/local.c", "topology/member.c", "topology/sim/kernel.c",
            *(f"tests/disk/{part}.c"
              for part in ("create", "life", "platter", "recorder")),
            *sorted(str(path.relative_to(root)) for path in histories)]


SIM_LINK = ["-linih", "-Wl,--wrap=clock_gettime,--wrap=petal_segment_open",
            "-Wl,--wrap=petal_segment_attach_first,--wrap=petal_segment_close",
            "-Wl,--wrap=petal_ring_config_parse"]


def cluster(root):
    """The simulated cluster of tests/sim/sim.h. It has to be linked before sim()."""
    apart = ("prove", "trio", "voters", "world")
    paths = [*root.glob("fabric/replica/*.c"),
             *(path for path in root.glob("tests/sim/*.c") if not path.stem.startswith(apart))]
    return [*sorted(str(path.relative_to(root)) for path in paths),
            "fabric/config/config.c", "fabric/config/settings.c", "fabric/config/votes.c",
            "fabric/config/quote.c", "fabric/registry/nodes.c", "topology/place.c"]


def gateway():
    """What a process of another host speaks to, and with."""
    parts = ("config/host", "config/yield", "ring/control", "ring/dial",
             "ring/copies", "ring/fate", "ring/held", "ring/look", "ring/name", "ring/node",
             "ring/owner", "ring/remote", "ring/remote_line", "ring/ring", "ring/take",
             "ring/verify")
    return [*keyring(), *(f"fabric/{part}.c" for part in parts)]


def front():
    """The front of the released protocol. Its test must define front_rings_close()."""
    return [f"fabric/front/{part}.c" for part in ("front", "loop", "released", "visit")]


def keyring():
    """The keys with which nodes and gateways check tokens."""
    return ["fabric/auth/keyring.c", "fabric/auth/roster.c", "fabric/config/settings.c"]


def memory():
    """Where small files live best; None is the usual place."""
    place = "/dev/shm"
    return place if os.access(place, os.W_OK) else None
