# Has ninja build the programs of a proof. tests/proofs/meson.build says how they are built.

import fcntl
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]


class BuildFailed(SystemExit):
    """Ends the proof with the output of the build, unless it is caught."""


def run(command, **environment):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, env={**os.environ, **environment},
                          errors="replace", check=False)
    if done.returncode:
        raise BuildFailed(done.stdout)


def locked(build):
    """Proofs run at the same time, but only one may build in a directory."""
    build.mkdir(parents=True, exist_ok=True)
    lock = (build / "proofs.lock").open("a")
    fcntl.flock(lock, fcntl.LOCK_EX)
    return lock


def make(build, *targets):
    """Builds targets, and returns their paths."""
    with locked(build):
        run(["ninja", "-C", build, *targets])
    return [build.resolve() / target for target in targets]


def set_up(build, source, cc, *options):
    """Makes a build directory that has the variants, unless it exists."""
    with locked(build):
        if not (build / "build.ninja").exists():
            run(["meson", "setup", build, source, "-Dproof_variants=true", "-Dtests=enabled",
                 "-Dbench=disabled", *options], CC=cc)
    return build


def variants(build, cc="gcc"):
    """The build directory of a compiler's variants, below the given one."""
    if not (build / "build.ninja").exists():
        sys.exit(f"{build} is not a build directory: run ./dev build")
    return set_up(build.resolve() / "proofs" / cc, ROOT, cc, "-Dpython=disabled")


def variant(build, name, cc="gcc"):
    """Builds a program of variants/meson.build, and returns its path."""
    return make(variants(build, cc), f"tests/proofs/variants/{name}")[0]
