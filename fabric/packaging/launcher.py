# SPDX-License-Identifier: Apache-2.0
"""The commands petal and petald of a wheel. Each replaces this process by the real program.

This is a package of its own, so that a command does not wait for the import of petalith.
"""

import os
import signal
import sys

HERE = os.path.dirname(__file__)


def is_native(path: str) -> bool:
    try:
        with open(path, "rb") as file:
            return file.read(4) == b"\x7fELF" and os.access(path, os.X_OK)
    except OSError:
        return False


def find(name: str) -> str:
    """A wheel that was built without the program must not hide the host's."""
    own = os.path.join(HERE, "bin", name)
    try:
        with open(os.path.join(HERE, "../petalith/missing.txt"), encoding="utf-8") as file:
            missing = file.read().strip()
    except FileNotFoundError:
        return own
    for path in [own, *(os.path.join(folder, name) for folder in os.get_exec_path())]:
        if is_native(path):
            return path
    sys.exit(f"{name}: this command is not available, because {missing}")


def become(name: str) -> None:
    path = find(name)
    # Python ignores two signals and may set LC_CTYPE. Workers must inherit neither change.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    try:
        with open("/proc/self/environ", "rb") as file:
            entries = [each.partition(b"=") for each in file.read().split(b"\0")]
        environment = {key: value for key, _, value in entries if key}
        if not environment.get(b"PETAL_PYTHON"):
            environment[b"PETAL_PYTHON"] = os.fsencode(sys.executable)
        os.execve(path, [path, *sys.argv[1:]], environment)
    except OSError as error:
        sys.exit(f"{name}: cannot start, because of '{error.filename}': {error.strerror}")


def petal() -> None:
    become("petal")


def petald() -> None:
    become("petald")
