#!/usr/bin/env python3
"""One leg of a contest between Python programs, for `petal bench channel`.

    channel.py WAY LEG_MS

    petal       64 B there and back: Caller and Server, with the default options
    pipe        the same through multiprocessing.Pipe, without pickling
    zmq         the same through two PAIR sockets of pyzmq, over ipc
    frame-64    a numpy array of 64 B to three subscribers, until each has reported its two ends
    frame-64m   the same with 64 MiB. The publisher writes only the two ends.
    view        a loan of 64 KiB and its receipt in one thread, both as a memoryview
    array       the same as a numpy array

With the ending -pause, the client sleeps for 100 us before each round, which is not counted.

The output is one line: N P50_NS P99_NS P999_NS MAX_NS VERSION TEXT. Each time includes one reading
of the clock. The status is 77 if a module is missing.
"""

import contextlib
import ctypes
import importlib
import itertools
import multiprocessing
import os
import platform
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

PAYLOAD = bytes(range(64))
SUBSCRIBERS = 3
PR_SET_PDEATHSIG = 1
START_S = 60
PAUSE_S = 100e-6

# A way starts its peers, and yields a function for one round, and the version of its library.
Way = Iterator[tuple[Callable[[], bool], str]]


def need(name: str) -> Any:
    try:
        return importlib.import_module(name)
    except ImportError:
        print(f"{sys.executable} has no module {name}")
        sys.exit(77)


@contextlib.contextmanager
def peers(work: Callable[[], None], count: int = 1) -> Iterator[None]:
    parent = os.getpid()

    def run() -> None:
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        if os.getppid() == parent:
            work()

    started = [multiprocessing.get_context("fork").Process(target=run) for _ in range(count)]
    # A peer that fails must not leave this process waiting.
    signal.signal(signal.SIGCHLD, lambda *_: sys.exit("channel.py: a peer has ended"))
    try:
        for each in started:
            each.start()
        yield
    finally:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        for each in filter(lambda each: each.pid, started):
            each.kill()
            each.join()


def petal(folder: str) -> Way:
    petalith = need("petalith")

    def serve() -> None:
        for request in petalith.Server("echo", folder=folder):
            request.reply(request.data)

    with peers(serve), petalith.Caller("echo", folder=folder) as caller:
        yield lambda: caller.call(PAYLOAD) == PAYLOAD, f"petalith {petalith.__version__}"


def echo(receive: Callable[[], bytes], send: Callable[[bytes], object]) -> None:
    while True:
        send(receive())


def pipe(folder: str) -> Way:
    near, far = multiprocessing.Pipe()

    def once() -> bool:
        near.send_bytes(PAYLOAD)
        return near.recv_bytes() == PAYLOAD

    with peers(lambda: echo(far.recv_bytes, far.send_bytes)):
        yield once, f"Python {platform.python_version()}"


def zmq(folder: str) -> Way:
    module, address = need("zmq"), f"ipc://@petalith-{os.path.basename(folder)}"

    def serve() -> None:
        far = module.Context().socket(module.PAIR)
        far.connect(address)
        echo(far.recv, far.send)

    def once() -> bool:
        near.send(PAYLOAD)
        return near.recv() == PAYLOAD

    with peers(serve), module.Context() as context, context.socket(module.PAIR) as near:
        near.linger = 0
        near.bind(address)
        yield once, f"pyzmq {module.pyzmq_version()}"


def frames(folder: str, length: int) -> Way:
    petalith, numpy = need("petalith"), need("numpy")
    numbers = itertools.cycle(range(256))

    def subscribe() -> None:
        reports = petalith.Sender("seen", folder=folder)
        for frame in petalith.Subscriber("frames", folder=folder).arrays():
            reports.send(bytes((frame[0], frame[-1])))

    def once() -> bool:
        number = next(numbers)
        with camera.loan_array(length, numpy.uint8) as loan:
            loan.array[::length - 1] = number
        return all(seen.receive() == bytes((number, number)) for _ in range(SUBSCRIBERS))

    with peers(subscribe, SUBSCRIBERS), petalith.Receiver("seen", folder=folder) as seen, \
            petalith.Publisher("frames", folder=folder) as camera:
        camera.wait_for_peers(SUBSCRIBERS, START_S)
        yield once, f"numpy {numpy.__version__}"


def in_place(folder: str, as_array: bool) -> Way:
    petalith, numpy = need("petalith"), need("numpy")

    def view() -> bool:
        with sender.loan(1 << 16) as loan:
            loan.view[0] = 7
        return bool(receiver.receive_view()[0] == 7)

    def array() -> bool:
        with sender.loan_array(1 << 13, "int64") as loan:
            loan.array[0] = 7
        return bool(receiver.receive_array()[0] == 7)

    with petalith.Sender("loans", folder=folder) as sender, \
            petalith.Receiver("loans", folder=folder) as receiver:
        yield array if as_array else view, f"numpy {numpy.__version__}"


WAYS: dict[str, Callable[[str], Way]] = {
    "petal": petal,
    "pipe": pipe,
    "zmq": zmq,
    "frame-64": lambda folder: frames(folder, 64),
    "frame-64m": lambda folder: frames(folder, 64 << 20),
    "view": lambda folder: in_place(folder, False),
    "array": lambda folder: in_place(folder, True),
}


def measure(once: Callable[[], bool], leg_ns: int, pauses: bool) -> list[int]:
    """The times of at least eight rounds, which let a publisher allocate all its buffers."""
    now, times = time.perf_counter_ns, list[int]()
    end = now() + leg_ns
    while (begin := now()) < end or len(times) < 8:
        is_right = once()
        times.append(now() - begin)
        if not is_right:
            sys.exit("channel.py: other bytes came back")
        if pauses:
            time.sleep(PAUSE_S)
    return sorted(times)


def main() -> None:
    way = sys.argv[1].removesuffix("-pause") if len(sys.argv) == 3 else ""
    if way not in WAYS or not sys.argv[2].isdecimal():
        sys.exit(f"channel.py: expected one of {', '.join(WAYS)}, and milliseconds")
    leg_ns, parent = int(sys.argv[2]) * 10**6, os.environ.get("PETAL_CHANNEL_DIR", "/dev/shm")
    with tempfile.TemporaryDirectory(prefix="python.", dir=parent) as folder, \
            contextlib.contextmanager(WAYS[way])(folder) as (once, version):
        measure(once, leg_ns // 8, False)
        times = measure(once, leg_ns, way != sys.argv[1])
    quantiles = [times[int(len(times) * share)] for share in (0.5, 0.99, 0.999)]
    print(len(times), *quantiles, times[-1], version)


if __name__ == "__main__":
    main()
