"""Runs the proofs `slurm`, `units` and `recipes` on the hosts of tests/pages/hosts.py.

All processes are in namespaces that end with the proof, so no daemon listens on this machine.
"""

import argparse
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests/pages"))
from hosts import make_hosts  # noqa: E402
from page import Failed  # noqa: E402
from shell import Skipped  # noqa: E402

PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
BUILD = "/run/build"  # where each host shows the build, because its users may not reach the tree


def locked(host, pid):
    """The soft and the hard limit of a process's locked memory."""
    return host.do(f"grep 'locked memory' /proc/{pid}/limits").split()[3:5]


def isolate(needs):
    """Starts this program again under tests/apart. needs: the package of each program."""
    if os.environ.get("PROOF_IS_APART"):
        return
    if os.geteuid() != 0:
        raise Skipped("several hosts need root")
    missing = [package for name, package in needs.items() if not shutil.which(name, path=PATH)]
    if missing:
        raise Skipped(f"expected the packages {' '.join(missing)}")
    apart = ROOT / "tests/apart"
    if why := subprocess.check_output([apart, "--why"], text=True).strip():
        raise Skipped(f"expected namespaces: {why}")
    os.execve(apart, [apart, sys.executable, *sys.argv], {"PATH": PATH, "PROOF_IS_APART": "1"})


def run(name, needs, addresses, trial_of):
    """trial_of(hosts, folder, build) has steps(), logs() and close(). Returns the exit status."""
    parser = argparse.ArgumentParser(prog=name)
    parser.add_argument("--petal", type=pathlib.Path, default=ROOT / "build/fabric/petal")
    parser.add_argument("--quick", action="store_true", help="the same: this proof is short")
    build = parser.parse_args().petal.resolve().parents[1]
    begin, tried, failed = time.monotonic(), 0, 0
    result, sys.stdout = sys.stdout, sys.stderr  # for the transcript
    try:
        isolate(needs)
        with tempfile.TemporaryDirectory(prefix="petal.", ignore_cleanup_errors=True) as place:
            folder = pathlib.Path(place).resolve()
            folder.chmod(0o755)
            hosts = make_hosts(folder, addresses)
            os.environ["PATH"] = PATH  # without the stand-ins
            trial = trial_of(hosts, folder, build)
            try:
                for step in trial.steps():
                    tried += 1
                    step()
                    print(f"{name}: {step.__name__.replace('_', ' ')}: ok\n")
            except Failed as why:
                trial.logs()
                print(f"{name}: {step.__name__.replace('_', ' ')}: FAILED: {why}")
                failed += 1
            finally:
                trial.close()
    except Skipped as why:
        print(f"{name}: {why}")
        return 77
    print(json.dumps({"proof": name, "tried": tried, "failed": failed,
                      "seconds": round(time.monotonic() - begin, 1)}), file=result)
    return 1 if failed else 0
