"""The walk through the pages for C++ and Rust, and that through the page of typed channels."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess

from page import ROOT
from shell import Skipped, expect


def has_client():
    """Whether the install of this walk has the fabric."""
    return os.path.exists(os.environ.get("LD_LIBRARY_PATH", "") + "/libpetalith-client.so")


@contextlib.contextmanager
def cluster(shell):
    """Starts a cluster, and yields the commands that give a terminal its address and its key."""
    try:
        said = shell.do("petal init --journal 64M cluster; petal up cluster\n"
                        "cat cluster/client.env")
        yield "".join(re.findall(r"^ *export .*\n", said, re.M))
    finally:
        shell.do("petal down cluster")


def native(shell, cpp, rust):
    for tool in ("c++", "cmake", "cargo"):
        if subprocess.run(f"{tool} --version", shell=True, capture_output=True).returncode != 0:
            raise Skipped(f"there is no {tool}")
    version = subprocess.check_output(["cmake", "--version"], text=True).split()[2]
    if [int(part) for part in version.split(".")[:2]] < [4, 4]:
        raise Skipped("CMake is older than 4.4")
    # The install is below a temporary root.
    libraries = os.environ["LD_LIBRARY_PATH"]
    os.environ.update(petalith_DIR=f"{libraries}/cmake/petalith", CARGO_NET_OFFLINE="true")
    rust.leave("`./dev` installs the same package", "apt-get install")

    shell.write("feed.cc", cpp.block("// feed.cc"))
    shell.write("CMakeLists.txt", cpp.block("find_package(", "cmake"))
    shell.do(cpp.block("cmake -B build"))
    shell.write("upper.cc", cpp.block("// upper.cc"))
    shell.do(cpp.block("c++ -std=c++17 upper.cc"), "HELLO\n")

    shell.do(rust.block("cargo new").replace("CHECKOUT", f"'{ROOT}'"))
    shell.write("reader/src/main.rs", rust.block("// src/main.rs"))
    # The Rust program must start without a search path.
    reader = shell.start(f"unset LD_LIBRARY_PATH; cd reader; {rust.inline('cargo run')}")
    feed = shell.start(cpp.inline("build/feed"))
    reader.says(rust.block("ACME", "text"))
    expect(reader.wait() == 0 and feed.wait() == 0, "status 0 of the reader and of the feed")
    shell.write("reader/src/main.rs", rust.block("// A server"))
    shell.do(f"cd reader; {rust.inline('cargo run')}", "HELLO\n")

    if not has_client():
        cpp.leave("this build has no fabric", "// shop.cc", "c++ -std=c++17 shop.cc",
                  "// doors.cc", "c++ -std=c++17 doors.cc")
        rust.leave("this build has no fabric", "// A producer", "// A durable actor")
        return
    shell.write("shop.cc", cpp.block("// shop.cc"))
    shell.write("reader/src/main.rs", rust.block("// A producer"))
    features = rust.inline("features =")
    shell.do(f"sed -i '/^petalith/s/ }}/, {features} }}/' reader/Cargo.toml")
    with cluster(shell) as exports:
        shell.do(exports + cpp.block("c++ -std=c++17 shop.cc"), "one\ntwo\n")
        shell.do(f"{exports}cd reader; cargo run", "one\ntwo\n")
        shell.write("doors.cc", cpp.block("// doors.cc"))
        shell.do(exports + cpp.block("c++ -std=c++17 doors.cc"), "1\n2\n")
        shell.write("reader/src/main.rs", rust.block("// A durable actor"))
        shell.do(f"{exports}cd reader; cargo run; cargo run", "3 visitors\n", "6 visitors\n")


def typed(shell, types):
    source = types.block("/* quotes.c */")
    shell.write("quotes.c", source)
    commands = types.block("cc quotes.c")
    shell.do(commands, types.block("OFFSET", "text"))
    shell.write("quotes.c", source.replace(types.inline("double"), types.inline("int64_t")))
    shell.do(commands.splitlines()[0] + "\n! ./quotes",
             " ".join(types.block("its field", "text").split()))

    modules = list(pathlib.Path(os.environ["TMPDIR"]).glob("root/**/petalith/_core*.so"))
    if modules and subprocess.run(["/usr/bin/python3", "-c", "import numpy"]).returncode == 0:
        shell.write("read.py", types.block("receive_record"))
        shell.do(f"PYTHONPATH={modules[0].parents[1]} /usr/bin/python3 read.py", "ACME 100.25\n")
    else:
        types.leave("there is no Python module, or no numpy", "receive_record")
        shell.do("petal channel remove quotes")
    if not shutil.which("flatc") or not shutil.which("c++"):
        types.leave("there is no flatc", "// orders.cc", "flatc --cpp")
        return
    shell.write("orders.cc", types.block("// orders.cc"))
    shell.do(types.block("flatc --cpp"), "tea\nmilk\n")
