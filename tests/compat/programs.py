#!/usr/bin/env python3
"""Builds and runs the whole programs in the pages of release 5, with the installed Petalith.

programs.py RELEASE FOLDER [--kept]

RELEASE is the unpacked archive, and FOLDER a new working directory. With --kept, the programs get
the release's headers, and only those in C and C++ run. The test fails if the pages have a program
that it neither runs nor leaves out with a reason.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "pages"))
from page import ROOT, Failed, Page  # noqa: E402
from shell import Shell, expect  # noqa: E402

RELEASE, FOLDER = map(Path, sys.argv[1:3])
IS_KEPT = sys.argv[3:] == ["--kept"]
PAGES = {path.stem: Page(str(path.relative_to(RELEASE)), path.read_text(encoding="utf-8"))
         for path in (RELEASE / "pages").rglob("*.md")}
PYTHON = "/usr/bin/python3"  # it has Debian's numpy


def works(command):
    return subprocess.run(command, shell=True, capture_output=True, check=False).returncode == 0


def build(shell, page, file, package="petalith"):
    compiler, comment = ("cc", "/*") if file.endswith(".c") else ("c++ -std=c++17", "//")
    shell.write(file, PAGES[page].block(f"{comment} {file}"))
    shell.do(f"{compiler} {file} $(pkg-config --cflags --libs {package}) -o {Path(file).stem}")


def stop(job):
    os.killpg(job.process.pid, signal.SIGTERM)
    job.wait()


def c_alone(shell):
    for file in ("receive.c", "send.c", "hello.c", "repair.c"):
        build(shell, "rings", file)
    shell.do("./send one two")
    stop(shell.start("./receive").says("one\ntwo\n"))
    shell.do("./hello", "1\n2\n3\n")
    shell.do("./repair", "delivered again: 1")

    page = PAGES["channels"]
    for file in ("receive.c", "camera.c", "ask.c"):
        build(shell, "channels", file)
    shell.do(page.inline("petal channel send"))
    stop(shell.start(page.inline("./receive")).says("hello\n"))
    shell.do(page.block("cc camera.c") + "wait $!", 3 * f"{24 << 20}\n")
    shell.do("./ask", "request 1: 42\nrequest 0: 42\n")

    build(shell, "actors", "count.c")
    shell.do("./count", "5050\n")
    build(shell, "simulator", "race.c", "petalith-sim")
    shell.do("./race", "the count is 1, not 2", status=1)
    build(shell, "types", "quotes.c")
    shell.do("./quotes; petal channel receive quotes --count 1", "ACME")

    # The other host is this one, with a folder of channels of its own.
    shell.write("quote.c", PAGES["hosts"].block("/* quote.c").replace("10.0.0.2", "127.0.0.1"))
    shell.do("cc quote.c $(pkg-config --cflags --libs petalith-router) -o quote\n"
             "petal router key router.key")
    far = "export PETAL_CHANNEL_DIR=$PETAL_CHANNEL_DIR.n2\n"
    router = shell.start(far + "petal router --node n2 --key router.key --listen 127.0.0.1 "
                         "--export 'quotes.*'").says("listening at")
    shell.do(far + "petal channel serve quotes.eu --count 1 -- tr a-z A-Z &\n./quote\nwait $!",
             "PRICE?")
    stop(router)


def cpp_alone(shell):
    page = PAGES["cpp"]
    build(shell, "cpp", "upper.cc")
    shell.do("./upper", "HELLO\n")
    # Its reader is the first program in Rust.
    build(shell, "cpp", "feed.cc")
    if works("cmake --version"):
        shell.write("CMakeLists.txt", page.block("find_package(", "cmake"))
        shell.do(page.block("cmake -B build"))
    shell.do("./feed &\npetal channel subscribe quotes --count 1\nwait $!", "ACME")
    if works("flatc --version"):
        shell.write("orders.cc", PAGES["types"].block("// orders.cc"))
        shell.do(PAGES["types"].block("flatc --cpp"), "tea\nmilk\n")
    else:
        PAGES["types"].leave("there is no flatc", "// orders.cc")


def native_in_cluster(shell):
    build(shell, "rings", "secret.c", "petalith-node")
    shell.do("petal ring create sealed --queue orders --dir petalith/a\n"
             "petal key orders.key\n./secret petalith/a sealed orders.key", "pay ada\n")
    shell.write("seats.c", PAGES["workers"].block("/* seats.c"))
    shell.do(PAGES["workers"].block("cc seats.c"), "ann\n", "bob\n", "cy\n", "sold out\n")
    build(shell, "durable-actors", "counter.c", "petalith-client")
    shell.do(f"cc {RELEASE}/examples/30-bank.c $(pkg-config --cflags --libs petalith-client) "
             "-o bank")
    for program, message in (("counter", "counter/apples add"), ("bank", "account/ann deposit")):
        ring = f"{program}@petalith/a"
        worker = shell.start(f"./{program} {ring}")
        shell.until(f"petal ask {ring} {message} 0")
        expect(shell.do(f"petal ask {ring} {message} 3").split()[-1:] == ["3"], "the sum 3")
        stop(worker)
    for file, said in (("shop.cc", "one\ntwo\n"), ("doors.cc", "1\n2\n")):
        shell.write(file, PAGES["cpp"].block(f"// {file}"))
        shell.do(PAGES["cpp"].block(f"c++ -std=c++17 {file}"), said)


def rust_in_cluster(shell):
    page = PAGES["rust"]
    programs = {"// A server": "HELLO\n", "// A producer": "one\ntwo\n",
                "// A durable actor": " visitors\n"}
    if not works("cargo --version"):
        page.leave("there is no cargo", "// src/main.rs", *programs)
        return
    os.environ["CARGO_NET_OFFLINE"] = "true"
    shell.do(page.block("cargo new").replace("CHECKOUT", f"'{ROOT}'"))
    shell.do(f"sed -i '/^petalith/s/ }}/, {page.inline('features =')} }}/' reader/Cargo.toml")
    shell.write("reader/src/main.rs", page.block("// src/main.rs"))
    shell.do("./feed &\ncd reader; cargo run\nwait $!", page.block("ACME", "text"))
    for words, said in programs.items():
        shell.write("reader/src/main.rs", page.block(words))
        shell.do("cd reader; cargo run", said)


def python_in_cluster(shell):
    page = PAGES["python"]
    for file in ("camera.py", "viewer.py", "upper.py", "web.py", "worker.py"):
        shell.write(file, page.block(f"# {file}"))
    viewer = shell.start(f"{PYTHON} viewer.py")
    shell.do(f"{PYTHON} camera.py")
    stop(viewer.says("(1080, 1920, 3) uint8 99\n"))
    shell.do(f"{PYTHON} upper.py", "[b'ONE', b'TWO']")
    shell.write("read.py", PAGES["types"].block("receive_record"))
    shell.do(f"export PETAL_CHANNEL_DIR=$PETAL_CHANNEL_DIR.typed\n./quotes\n{PYTHON} read.py",
             "ACME 100.25\n")

    shell.write("request.py", 'import web; web.application({"QUERY_STRING": "order=1"}, print)')
    worker = shell.start(f"{PYTHON} worker.py")
    shell.until(f"{PYTHON} request.py", "202 Accepted")
    stop(worker.says("order=1\n"))
    shell.write("watch.py", PAGES["monitoring"].block("import json, subprocess"))
    shell.until(f"{PYTHON} watch.py")


def python_served(shell):
    """`petal run` starts the nodes of these programs."""
    for file in ("seats.py", "guest.py"):
        shell.write(file, PAGES["python"].block(f"# {file}"))
    seats = shell.start("petal run seats.py").says(" serves ")
    shell.do(f"{PYTHON} guest.py", "ann has seat 7a\n")
    seats.interrupt()
    shell.write("bank.py", PAGES["README"].block("# bank.py"))
    run, *asks = PAGES["README"].lines("petal run bank.py")
    bank = shell.start(run).says(" serves ")
    for ask in asks:
        expect(shell.do(ask).split()[-1:] == ask.split()[-1:], "the answer in the comment")
    bank.interrupt()


def workers(shell):
    page = PAGES["pipelines"]
    shell.write("price.py", page.block("prices = "))
    shell.do("chmod +x price.py")
    shell.write("orders.pipeline", page.block("command = ./price.py"))
    job = shell.pipeline("petal run orders.pipeline")
    shell.do(page.block("cake 1"), "tea 6\n")
    job.interrupt()
    for program, file, words in (("python3", "shout.py", "answers = open(3"),
                                 ("node", "shout.js", "createInterface")):
        if not works(f"{program} --version"):
            page.leave(f"there is no {program}", words)
            continue
        shell.write(file, page.block(words))
        shell.write("shout.pipeline", re.sub("command = .*", f"command = {program} {file}",
                                             page.block("[worker shout]")))
        job = shell.pipeline("petal run shout.pipeline")
        shell.do("echo hello | petal put --until done shout.pipeline words\n"
                 "petal take shout.pipeline shouts", "hello!\n")
        job.interrupt()


def frames(shell, has_python):
    """The examples that form a pipeline of three languages."""
    examples = RELEASE / "examples"
    shell.do(f"cc {examples}/camera.c $(pkg-config --cflags --libs petalith) -o source\n"
             f"c++ -std=c++17 {examples}/sink.cc $(pkg-config --cflags --libs petalith) -o sink")
    if has_python:
        own = "export PETAL_CHANNEL_DIR=$PETAL_CHANNEL_DIR.frames\n"
        jobs = [shell.start(own + command) for command in (
            "./sink", f"{PYTHON} {examples}/detector.py", "{ seq 30; sleep infinity; } | ./source")]
        jobs[0].says("\n")
        for job in jobs:
            stop(job)


def use_headers_of_release():
    """Compilers that are first in PATH search these headers before all others."""
    (FOLDER / "bin").mkdir()
    for name in ("cc", "c++"):
        wrapper = FOLDER / "bin" / name
        wrapper.write_text(f'#!/bin/sh\nexec {shutil.which(name)} -I{RELEASE}/include "$@"\n')
        wrapper.chmod(0o755)
    os.environ.update(PATH=f"{FOLDER}/bin:{os.environ['PATH']}", CXX=f"{FOLDER}/bin/c++")


def main():
    shell = Shell(FOLDER)
    os.environ.update(PETAL_CHANNEL_DIR=f"/dev/shm/{FOLDER.name}", PYTHONUNBUFFERED="1")
    if IS_KEPT:
        use_headers_of_release()
    has_python = works(f"{PYTHON} -c 'import numpy, petalith.actors'")
    languages = {"c", "cpp"}

    c_alone(shell)
    shell.do("petal channel remove quotes")  # feed.cc has a broadcast of that name
    cpp_alone(shell)
    frames(shell, has_python)
    before = dict(os.environ)
    said = shell.do("petal init; petal up; cat petalith/client.env")
    try:
        exports = "".join(re.findall(r"^ *export .*\n", said, re.M))
        variables = subprocess.check_output(["bash", "-c", exports + "env -0"], text=True)
        os.environ.update(each.split("=", 1) for each in variables.split("\0") if each)
        native_in_cluster(shell)
        if not IS_KEPT:
            languages.add("rust")
            rust_in_cluster(shell)
            if has_python:
                python_in_cluster(shell)
    finally:
        os.environ.clear()
        os.environ.update(before)
        shell.do("petal down")
    if not IS_KEPT and has_python:
        languages |= {"python", "js"}
        python_served(shell)
        workers(shell)
        PAGES["queues"].leave("it is a part of a program", "orders.own(")
        PAGES["sqs"].leave("it has only settings for Celery", "is_secure")
    elif not IS_KEPT:
        print("Python is left out: it lacks numpy, or the package petalith")

    for page in PAGES.values():
        page.unused = {line for line in page.unused if page.blocks[line][0] in languages}
        page.finish()
    print(f"the programs in {', '.join(sorted(languages))} work")


try:
    main()
except Failed as failure:
    sys.exit(f"programs: {failure}")
