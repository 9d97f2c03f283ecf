# The channel's part of the proofs crash, kill and hostile: building its programs, and running them.

import subprocess
import tempfile

from proofs.crash import proof
from proofs.fuzz import build

KIND = "channel"
HOOKED = ["-O1", '-DPETAL_ATOMIC_HOOKS="tests/proofs/channel/hook.h"']
SANITIZERS = ["-fsanitize=address,undefined", "-fno-sanitize-recover=all"]


def subjects(root):
    """The code under test, which is built with the hook."""
    return ["rings/doorbell.c", *sorted(str(path.relative_to(root))
                                        for path in root.glob("rings/channel/*.c"))]


def support(root):
    """The rest of the library."""
    old = sorted(str(path.relative_to(root)) for path in root.glob("rings/channel/old/*.c"))
    return [path for path in build.library(root) if path not in subjects(root)] + old


def own(name):
    parts = ("machine", "party", "company", name)
    return [f"tests/proofs/channel/{part}.c" for part in parts]


def wraps(name):
    """See machine.h."""
    calls = ["clock_gettime", "nanosleep", "syscall"]
    calls += ["mmap", "madvise", "fallocate"] if name == "hostile" else []
    return [f"-Wl,--wrap={call}" for call in calls]


def compiled(chosen, name, cc="gcc"):
    """Returns a program; None if --kind names something else."""
    if chosen.kind not in (None, KIND):
        return None
    checks = SANITIZERS if name == "hostile" else []
    top = chosen.build.resolve() / "proofs" / f"channel-{cc}"
    place = top / ("sanitized" if checks else "hooked")
    made = build.objects(proof.ROOT, top, cc, ["-O0"], support(proof.ROOT))
    made += build.objects(proof.ROOT, place, cc, [*HOOKED, *checks],
                          subjects(proof.ROOT) + own(name))
    return build.program(place, name, cc, made, [*wraps(name), *checks])


def cases(program):
    """The names of a program's scenes or patterns."""
    if not program:
        return []
    return subprocess.run([program, "--list"], check=True, text=True,
                          stdout=subprocess.PIPE).stdout.split()


def run(totals, program, case, seed, amount, part=None):
    """Runs one case in a folder of its own, and adds its numbers to the totals of a proof."""
    with tempfile.TemporaryDirectory(dir=build.memory()) as folder:
        return totals.run([program, "--dir", folder, "--only", case, "--seed",
                           str(seed), "--amount", str(amount)], program, part)
