"""Failed tasks, skipped requests, a lack of memory and a slow open lose and block nothing."""

import asyncio
import contextlib
import errno
import itertools
import resource
import subprocess
import sys
import threading
import unittest
from unittest import mock

from common import LIMIT_S, Case, die, fork, large, numpy, waiting
from tasks import run

import petalith
from petalith import Caller, Publisher, Receiver, Sender, Server, Subscriber, aio

JOBS = [b"0", bytes(large(1)), b"2" * 9000, b"3"]


def rest():
    """The messages that the next receiver gets, all of which must be marked as repeated."""
    found = []
    with Receiver("test") as receiver, contextlib.suppress(TimeoutError):
        while True:
            found.append(receiver.receive(0))
            assert receiver.again
    return sorted(found)


async def share(count, work, **options):
    """Each task takes a message, and works when all have one."""
    async def task(receiver, barrier):
        message = await asyncio.wait_for(receiver.receive(), LIMIT_S)
        await barrier.wait()
        work(message)

    async with aio.Receiver("test", **options) as receiver:
        barrier = asyncio.Barrier(count)
        await asyncio.gather(*(task(receiver, barrier) for _ in range(count)),
                             return_exceptions=True)


def share_by_threads(count, work, **options):
    """The same with threads, of which at most 100 wait for each other."""
    def thread():
        message = bytes(view := receiver.receive_view(LIMIT_S))
        barrier.wait(LIMIT_S)
        assert view == message
        work(message)

    with Receiver("test", **options) as receiver, mock.patch("threading.excepthook", id):
        barrier = threading.Barrier(min(count, 100))
        threads = [threading.Thread(target=thread) for _ in range(count)]
        for each in threads:
            each.start()
        for each in threads:
            each.join()


class SharedReceiver(Case):
    def send(self, jobs):
        with Sender("test") as sender:
            for job in jobs:
                sender.send(job)

    def test_only_the_messages_of_failed_tasks_come_again(self):
        for shared, failing in itertools.product((False, True), (JOBS, JOBS[:2], JOBS[3:], [])):
            self.send(JOBS)
            asyncio.run(share(4, lambda message: 1 / (message not in failing), shared=shared))
            self.assertTrue(rest() == sorted(failing))
            self.assertEqual(petalith.channels(), [])

    def test_the_messages_of_a_killed_program_come_again(self):
        self.send(JOBS)
        fork(lambda: asyncio.run(share(4, lambda _: die())))()
        self.assertTrue(rest() == sorted(JOBS))

    def test_only_the_messages_of_failed_threads_come_again(self):
        for shared, failing in itertools.product((False, True), (JOBS, JOBS[:2], JOBS[3:], [])):
            self.send(JOBS)
            share_by_threads(4, lambda message: 1 / (message not in failing), shared=shared)
            self.assertTrue(rest() == sorted(failing))

    def test_the_messages_of_killed_threads_come_again(self):
        self.send(JOBS)
        fork(lambda: share_by_threads(4, lambda _: die()))()
        self.assertTrue(rest() == sorted(JOBS))

    def test_more_threads_than_holds(self):
        jobs, done = [b"%03d" % number for number in range(300)], []
        self.send(jobs)
        share_by_threads(300, lambda message: done.append(threading.Event().wait(0.1) or message))
        self.assertEqual((sorted(done), rest()), (jobs, []))

    def test_a_thread_that_never_receives_confirms_the_last_message(self):
        self.send(JOBS[:1])
        receiver = self.open(Receiver)
        receiver.receive()
        waiting(receiver.confirm).result()
        receiver.abort()
        self.assertEqual(rest(), [])

    @run
    async def test_a_task_confirms_no_batch_of_another_one(self):
        async def other():
            await receiver.receive_many()
            receiver.confirm()
            receiver.confirm()
            return receiver.peer

        first, second, receiver = self.open(Sender, Sender, aio.Receiver)
        first.send_many([b"1", b"2", b"3"])
        self.assertEqual(await receiver.receive_many(), [b"1", b"2", b"3"])
        second.send(b"4")
        self.assertEqual((await asyncio.create_task(other()), receiver.peer), (2, 1))
        receiver.abort()
        self.assertEqual(rest(), [b"1", b"2", b"3"])

    @run
    async def test_a_waiting_task_gets_the_message_of_a_cancelled_one(self):
        sender, receiver = self.open(Sender, aio.Receiver)
        working = asyncio.Event()

        async def hang():
            await receiver.receive()
            working.set()
            await asyncio.Future()

        sender.send(large(1))
        task = asyncio.create_task(hang())
        await working.wait()
        for number in range(2, 6):
            sender.send(large(number))
            self.assertEqual((await receiver.receive())[0], number)
        self.assertEqual(sender.peers, 1)
        asyncio.get_running_loop().call_soon(task.cancel)
        self.assertEqual(((await receiver.receive())[0], receiver.again), (1, True))

    @run
    async def test_more_tasks_than_holds(self):
        jobs = [b"%03d" % number for number in range(300)]
        self.send(jobs)

        async def work():
            message = await receiver.receive()
            await asyncio.sleep(0.01)
            return message

        async with aio.Receiver("test") as receiver:
            self.assertEqual(sorted(await asyncio.gather(*(work() for _ in jobs))), jobs)
        self.assertEqual(rest(), [])


@unittest.skipIf("t" in sys.abiflags, "its allocator reserves addresses in advance")
class Memory(Case):
    def starve(self, writer, reader):
        """The reader can map the next message, but has no memory for its copy."""
        for _ in range(2):
            writer.send(bytes(40 << 20))
            reader.receive_view(0)
        self.assertRaises(TimeoutError, reader.receive, 0)
        writer.send(bytes(40 << 20))
        before = resource.getrlimit(resource.RLIMIT_AS)
        with open("/proc/self/statm", encoding="ascii") as file:
            used = int(file.read().split()[0]) * resource.getpagesize()
        resource.setrlimit(resource.RLIMIT_AS, (used + (8 << 20), before[1]))
        try:
            self.assertRaises(MemoryError, reader.receive, 0)
        finally:
            resource.setrlimit(resource.RLIMIT_AS, before)

    def test_the_next_receive_delivers_the_message(self):
        for writes, reads in (Sender, Receiver), (Publisher, Subscriber):
            with writes("test") as writer, reads("test") as reader:
                self.starve(writer, reader)
                self.assertEqual(len(reader.receive(0)), 40 << 20)

    def test_neither_confirm_nor_close_confirms_the_message(self):
        with Sender("test") as sender, Receiver("test") as receiver:
            self.starve(sender, receiver)
            receiver.confirm()
        self.assertEqual([len(each) for each in rest()], [40 << 20])


LOOP = """
    if request.data == b"skip":
        continue
    later.append(request)
    if request.data == b"last":
        break
    if request.data == b"rebind":
        request = None
"""


class Skipped(Case):
    def check(self, role, source):
        with Caller("test") as caller, role("test") as server:
            later = []
            serving = waiting(exec, source, {"server": server, "later": later, "run": asyncio.run})
            stored = [caller.ask(b"store"), caller.ask(b"rebind")]
            for _ in range(100):
                self.assertRaises(petalith.NoAnswerError, caller.call, b"skip", LIMIT_S / 4)
            stored.append(caller.ask(b"last"))
            serving.result(LIMIT_S)
            for request in later:
                request.reply(b"late")
            self.assertEqual([each.result(0) for each in stored], [b"late"] * 3)

    def test_a_loop_drops_a_skipped_request_but_no_stored_one(self):
        self.check(Server, "for request in server:" + LOOP)
        self.check(Server, "def f():\n for request in server:" + LOOP + "f()")
        self.check(Server, "def f():\n while True:\n    request = server.receive()" + LOOP + "f()")
        self.check(aio.Server, "async def f():\n async for request in server:" + LOOP + "run(f())")

    def test_requests_in_other_variables_stay_open(self):
        caller, server = self.open(Caller, Server)
        asked = [caller.ask(b"") for _ in range(4)]
        first = server.receive()
        second = server.receive()
        for request in [first, second, *itertools.islice(server, 2)]:
            request.reply(b"ok")
        self.assertEqual([each.result(0) for each in asked], [b"ok"] * 4)


class Others(Case):
    @run
    async def test_an_open_for_another_host_lets_other_tasks_run(self):
        other = asyncio.create_task(asyncio.sleep(0))
        with self.assertRaises(OSError) as caught:
            async with aio.Sender("test@nowhere"):
                pass
        self.assertEqual((caught.exception.errno, other.done()), (errno.ENOTCONN, True))

    def test_an_array_with_600_fields(self):
        sender, receiver = self.open(Sender, Receiver)
        array = numpy.ones(2, [(f"field_{number}", "f8") for number in range(600)])
        sender.send_array(array)
        self.assertTrue((receiver.receive_array(0) == array).all())

    def test_a_free_threaded_python_refuses_the_module_of_another_one(self):
        if "t" in sys.abiflags:
            arguments = ["-X", "gil=0", "-c", "import petalith"]
        else:
            arguments = ["-c", "import sys; sys.abiflags = 't'; import petalith"]
        done = subprocess.run([sys.executable, "-B", *arguments], capture_output=True, text=True)
        self.assertRegex(done.stderr, "ImportError: .*GIL")


if __name__ == "__main__":
    unittest.main()
