# The channel's part of the proofs crash, kill and hostile.

import subprocess
import tempfile

from proofs import targets
from proofs.crash import proof

KIND = "channel"


def compiled(chosen, name, cc="gcc"):
    """Returns a program; None if --kind names something else."""
    if chosen.kind not in (None, KIND):
        return None
    return targets.variant(chosen.build, f"channel-{name}", cc)


def cases(program):
    """The names of a program's scenes or patterns."""
    if not program:
        return []
    return subprocess.run([program, "--list"], check=True, text=True,
                          stdout=subprocess.PIPE).stdout.split()


def run(totals, program, case, seed, amount, part=None):
    """Runs one case in a folder of its own, and adds its numbers to the totals of a proof."""
    with tempfile.TemporaryDirectory(dir=proof.memory()) as folder:
        return totals.run([program, "--dir", folder, "--only", case, "--seed",
                           str(seed), "--amount", str(amount)], program, part)
