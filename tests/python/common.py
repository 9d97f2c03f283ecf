"""The frame of the tests of the Python package. Each test has a folder of channels of its own."""

import concurrent.futures
import os
import signal
import sys
import tempfile
import threading
import time
import traceback
import unittest

try:
    import numpy
except ImportError:
    print(f"python: {sys.executable} has no numpy")
    sys.exit(77)

LIMIT_S = 120  # ends a hang only
LARGE = 1 << 20


def large(number):
    return numpy.full(LARGE, number, numpy.uint8)


def until(holds):
    end = time.monotonic() + LIMIT_S
    while not holds():
        assert time.monotonic() < end, "never true"
        time.sleep(0.002)


def is_asleep(thread_id):
    with open(f"/proc/self/task/{thread_id}/stat", encoding="ascii") as file:
        return file.read().rpartition(") ")[2][0] == "S"


def waiting(function, *args):
    """Calls the function in a thread. Returns a future when the thread sleeps, or has ended."""
    future = concurrent.futures.Future()
    is_seen = threading.Event()

    def run():
        try:
            future.set_result(function(*args))
        except BaseException as error:
            future.set_exception(error)
        is_seen.wait()

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    time.sleep(0.002)
    until(lambda: is_asleep(thread.native_id))
    is_seen.set()
    return future


def fork(work):
    """Runs the function in a child. Returns a function that waits for the child's status."""
    pid = os.fork()
    if not pid:
        try:
            work()
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    return lambda: os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def die():
    os.kill(os.getpid(), signal.SIGKILL)


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(dir="/dev/shm"))
        os.environ["PETAL_CHANNEL_DIR"] = self.folder

    def open(self, *roles, **options):
        """Opens one channel in each of these roles."""
        channels = [role("test", **options) for role in roles]
        for each in channels:
            self.addCleanup(each.close)
        return channels if len(channels) > 1 else channels[0]

    def fill(self, writer):
        """Sends until the channel is full. Returns the number of messages."""
        count = 0
        with self.assertRaises(TimeoutError):
            while True:
                writer.send(bytes(1000), timeout=0)
                count += 1
        return count
