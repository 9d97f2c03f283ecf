"""The walk through docs/reference/python.md, which also installs the package by pip.

That build is shown no libraries, so it compiles only channels, and the rest comes from the walk's
install. The proof `archive` has pip build the whole product.
"""

import os
import subprocess

from bindings import cluster, has_client
from library import checkout
from shell import Skipped, expect

NEEDS = "import numpy, pip, venv"
REQUEST = 'import web; web.application({"QUERY_STRING": "order=1"}, print)'
NO_LIBRARIES = "export PKG_CONFIG_LIBDIR=/nonexistent PKG_CONFIG_PATH= CMAKE=false\n"
MISSING = "was built without libsodium, libfabric", "libraft-dev", "--no-cache-dir"
OWNER = "from petalith.queues import Client\nbook = print\n"


def python(shell, python, queues):
    page = python
    if not os.path.exists("/usr/bin/python3") or subprocess.run(
            ["/usr/bin/python3", "-c", NEEDS], stderr=subprocess.DEVNULL, check=False).returncode:
        raise Skipped(f"/usr/bin/python3 cannot {NEEDS}")
    page.leave("./dev installs these packages", "apt-get install")
    checkout(shell.folder / "petalith")
    os.environ.update(CFLAGS="-O0", PIP_NO_INDEX="1", PIP_CONFIG_FILE=os.devnull,
                      PIP_NO_CACHE_DIR="1")
    os.environ.pop("PYTHONPATH", None)
    shell.do(NO_LIBRARIES + page.block("-m venv"), "-abi3-", "Successfully installed petalith")
    inside = ". env/bin/activate\n"
    shell.do("ls env/lib/*/site-packages/petalith", "py.typed", "_core.pyi")
    needs = shell.do("readelf -d env/lib/*/site-packages/petalith/*.so | grep NEEDED")
    expect(all("libc.so" in each or "ld-" in each for each in needs.splitlines()), "only libc")
    for command in ("petal", "petald"):
        shell.do(f"PATH=$PWD/env/bin {command} --version", f"{command}: ", *MISSING, status=1)
    if "libpetalith-client" not in shell.do("/sbin/ldconfig -p | grep libpetalith || :"):
        for module in ("queues", "actors"):
            shell.do(f"LD_LIBRARY_PATH= env/bin/python -c 'import petalith.{module}'",
                     "ImportError: queues and actors", *MISSING, status=1)

    for file in ("camera.py", "viewer.py", "upper.py"):
        shell.write(file, page.block(f"# {file}"))
    view, film = page.lines("python viewer.py")
    viewer = shell.start(inside + view)
    shell.do(inside + film)
    viewer.says("".join(f"(1080, 1920, 3) uint8 {number}\n" for number in range(100))).interrupt()
    shell.do(inside + "python upper.py", "[b'ONE', b'TWO']")

    shell.do(NO_LIBRARIES + "/usr/bin/python3 -m venv --system-site-packages --without-pip edit\n"
             "edit/bin/python -m pip install --no-build-isolation -e ./petalith\n"
             "cd /; $OLDPWD/edit/bin/python -c 'import petalith; print(petalith._roles)'",
             "rings/bindings/python/petalith/_roles.py")

    if not has_client():
        page.leave("this build has no fabric", "# web.py", "# worker.py", "# seats.py",
                   "# guest.py")
        queues.leave("this build has no fabric", "orders.own(")
        return
    for file in ("web.py", "worker.py", "seats.py", "guest.py"):
        shell.write(file, page.block(f"# {file}"))
    seats = shell.start(inside + page.inline("petal run seats.py")).says(" serves ")
    shell.do(inside + "python guest.py", "ann has seat 7a\n")
    shell.do("! " + page.inline("petal ask seats"), "Taken: ann has seat 7a")
    seats.interrupt()
    shell.write("request.py", REQUEST)
    with cluster(shell) as exports:
        worker = shell.start(exports + inside + "python worker.py")
        shell.until(exports + inside + "python request.py", "202 Accepted")
        worker.says("order=1\n").interrupt()
        shell.write("owner.py", OWNER + queues.block("orders.own(").replace("orders", "jobs"))
        shell.do(exports + inside + "python request.py", "202 Accepted")
        shell.start(exports + inside + "python -u owner.py").says("b'order=1'\n").interrupt()
