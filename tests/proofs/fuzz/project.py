# Programs of the project's own build, and of a copy of it in which a bug is planted.

import json
import re
import shutil
import subprocess
import sys

# What a test of whole fabrics starts beside the programs that it is given.
BESIDE = ["fabric/petald", "fabric/petal-probe", "fabric/front/petal-front"]


def of_test(build, name):
    """The programs that meson gives to a system test."""
    said = subprocess.run(["meson", "introspect", "--tests", build],
                          check=True, capture_output=True).stdout
    for test in json.loads(said):
        if test["name"] == f"{name}-system":
            return test["cmd"][2:]
    raise ValueError(f"no such system test: {name}")


def make(build, programs):
    done = subprocess.run(["ninja", "-C", build, *programs], check=False,
                          capture_output=True, text=True)
    if done.returncode:
        sys.stderr.write(done.stdout + done.stderr)
        done.check_returncode()


def copy(build, place, programs):
    """Copies what programs are made of, as old as it is, lest it be made again."""
    said = subprocess.run(["ninja", "-C", build, "-t", "inputs", *programs],
                          check=True, capture_output=True, text=True).stdout
    parts = {part for part in said.splitlines()
             if not part.startswith(("/", ".."))}
    parts |= {str(path.relative_to(build)) for folder in (build, build / "fabric")
              for path in folder.glob("*.so*") if not path.is_dir()}
    for part in (*parts, *programs, ".ninja_log", ".ninja_deps"):
        target = place / part
        target.parent.mkdir(parents=True, exist_ok=True)
        if (build / part).exists():
            shutil.copy2(build / part, target, follow_symlinks=False)
    # Nothing is to set the copy up again, which would look for the copied sources.
    rules = re.sub(r"^build build\.ninja:.*\n(?: .*\n)*", "",
                   (build / "build.ninja").read_text(), flags=re.MULTILINE)
    (place / "build.ninja").write_text(rules)
