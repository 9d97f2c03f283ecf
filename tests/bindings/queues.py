"""petalith.queues, in the cluster of queues.sh. The argument is an address with {} for a ring."""

import asyncio
import concurrent.futures
import contextlib
import ctypes
import errno
import os
import pickle
import select
import shlex
import signal
import sys
import threading
import time
import unittest
from unittest import mock

from petalith.queues import AsyncClient, BusyError, Client, ClosedError, LeaseError, Output

ADDRESS = sys.argv.pop(1).format(f"python-{os.getpid()}")
LIMIT_S = 120  # ends a hang only
QUEUES = "a", "b"
WITNESS = """
import contextlib, signal, sys, time
from petalith.queues import Client
signal.alarm(int(sys.argv[2]))
while True:
    with contextlib.suppress(FileNotFoundError), Client(sys.argv[1], timeout=None) as client:
        client.look()
        break
    time.sleep(0.02)
"""


def setUpModule():
    with Client(ADDRESS, timeout=LIMIT_S) as client:
        client.create(*QUEUES, size=1 << 20, lease=10 * LIMIT_S)
        client.create(*QUEUES)


def take_all(queue, count):
    messages = []
    while len(messages) < count:
        batch = queue.take_many(count - len(messages), LIMIT_S)
        assert batch, "a message is missing"
        messages += batch
    return messages


class Case(unittest.TestCase):
    def setUp(self):
        self.client = self.enterContext(Client(ADDRESS, timeout=LIMIT_S))
        self.a, self.b = map(self.client.queue, QUEUES)

    def tearDown(self):
        """Each test finishes all that it has put."""
        self.a.drain(LIMIT_S)
        self.b.drain(LIMIT_S)


class Sync(Case):
    def test_block_acknowledges_and_exception_gives_back(self):
        self.assertIsNone(self.a.take(0))
        self.a.put("grüß")
        with self.assertRaises(KeyError), self.a.take() as first:
            raise KeyError
        with next(iter(self.a)) as second:
            second.extend(LIMIT_S)
        self.assertEqual((second.data, second.name, second.redelivered),
                         ("grüß".encode(), first.name, 1))
        self.assertRaises(LeaseError, first.ack)

    def test_batches_are_split_and_keep_their_order(self):
        items = [b"%d" % i for i in range(600)] + [bytearray(b"x"), memoryview(b"")]
        self.a.put_many(items)
        self.a.put_many([])
        messages = take_all(self.a, len(items))
        self.assertEqual([message.data for message in messages], items)
        self.client.ack(messages)

    def test_read_ahead_keeps_the_order_and_gives_unread_messages_back(self):
        items = [b"%d" % i for i in range(100)]
        self.a.put_many(items)
        self.assertIsNone(self.b.take(0))
        seen = []
        for message in self.a.read_ahead(16):
            with message:
                seen.append(message.data)
            if len(seen) == 40:
                break
        rest = take_all(self.a, 60)
        self.assertEqual(seen + [message.data for message in rest], items)
        self.assertEqual(rest[0].redelivered, 1)
        self.client.ack(rest)

    def test_read_ahead_acknowledges_before_it_waits(self):
        for i in range(3):
            self.a.put(b"%d" % i, key="one at a time")
        seen = []
        with Client(ADDRESS, timeout=LIMIT_S) as client:
            for message in client.queue("a").read_ahead(16):
                with message:
                    seen.append(message.data)
                if len(seen) == 3:
                    client.close()
        self.assertEqual(seen, [b"0", b"1", b"2"])
        self.assertIsNone(self.a.take(0))

    def test_read_ahead_raises_a_failed_acknowledgement(self):
        self.a.put(b"late")
        loop = self.a.read_ahead(16, lease=0.05)
        with next(loop), Client(ADDRESS, timeout=LIMIT_S) as other:
            other.queue("a").take(LIMIT_S).ack()
        self.assertRaises(LeaseError, next, loop)

    def test_read_ahead_skips_a_message_whose_lease_has_ended(self):
        self.a.put_many([b"first", b"lost"])
        self.assertIsNone(self.b.take(0))
        loop = self.a.read_ahead(16, lease=0.5)
        next(loop)
        with Client(ADDRESS, timeout=LIMIT_S) as other:
            other.ack(take_all(other.queue("a"), 2))
        self.a.put(b"next")
        message = next(loop)
        self.assertEqual(message.data, b"next")
        loop.close()
        with Client(ADDRESS, timeout=LIMIT_S) as other:
            other.queue("a").take(LIMIT_S).ack()

    def test_read_ahead_extends_the_leases_of_waiting_messages(self):
        self.a.put_many([b"first", b"second"])
        self.assertIsNone(self.b.take(0))
        loop = self.a.read_ahead(16)
        next(loop).ack()
        later = time.monotonic() + 6 * LIMIT_S
        with mock.patch("time.monotonic", return_value=later), \
                mock.patch.object(self.client, "_start", wraps=self.client._start) as start:
            message = next(loop)
        self.assertEqual([call.kwargs["for_ns"] for call in start.mock_calls],
                         [10 * LIMIT_S * 10**9])
        self.assertEqual((message.data, message.redelivered), (b"second", 0))
        message.ack()

    def test_forward_keys_and_ids(self):
        for _ in range(2):
            self.a.put(b"once", key="alice", id=f"order-{os.getpid()}")
        with self.assertRaisesRegex(OSError, "id was used for another message") as caught:
            self.a.put(b"other", key="alice", id=f"order-{os.getpid()}")
        self.assertEqual(caught.exception.errno, errno.EEXIST)
        self.assertRaisesRegex(ValueError, "id is empty", self.a.put, b"nameless", id="")
        with self.a.take() as message:
            self.assertNotEqual(message.key, 0)
            message.forward("b", b"next", key=7)
        self.client.forward([result := self.b.take()], [Output("a", b"last")])
        self.assertEqual((result.data, result.key), (b"next", 7))
        with self.a.take() as message:
            self.assertEqual(message.data, b"last")

    def test_key_batches(self):
        numbers = [b"%d" % n for n in range(100)]
        self.a.put_many(numbers, key="busy")
        self.a.put(b"other", key="quiet")
        self.client.release(oldest := take_all(self.a, 2))
        self.assertEqual({message.data for message in oldest}, {b"0", b"other"})
        done, longest, has_failed = [], 0, False
        while len(done) < 101:
            batch = self.a.take_many(80, LIMIT_S, key_batches=True)
            longest = max(longest, len(batch))
            if len(batch) > 5 and not has_failed:
                self.client.release(batch[3:])
                batch, has_failed = batch[:3], True
            self.client.ack(batch)
            done += [message.data for message in batch]
        done.remove(b"other")
        self.assertEqual(done, numbers)
        self.assertTrue(10 < longest <= 65 and has_failed)

    def test_mistakes(self):
        self.assertRaises(FileNotFoundError, self.client.queue("none").put, b"")
        self.assertRaises(FileNotFoundError, Client(ADDRESS.replace("python-", "none-")).look)
        self.assertRaises(OSError, Client("no ring").look)
        self.assertRaises(ValueError, Client(ADDRESS, level="high").look)
        self.assertRaises(TypeError, self.a.put, 5)
        self.assertRaises(TypeError, self.a.put_many, b"one")
        self.assertRaises(ValueError, self.a.take, -1)
        self.assertRaises(OverflowError, self.a.put, b"", key=-1)
        for put in (lambda: self.a.put(bytes(1 << 20)),
                    lambda: self.a.put_many([b"", bytes(1 << 20)])):
            with self.assertRaises(OSError) as caught:
                put()
            self.assertEqual(caught.exception.errno, errno.EMSGSIZE)

    def test_create_ends_by_the_timeout_if_its_ring_is_deleted_meanwhile(self):
        """Each look takes a second of a mocked clock, and finds no ring."""
        now_ns = [0]

        def result(call):
            now_ns[0] += 10**9
            if now_ns[0] > 10**9:
                raise FileNotFoundError()

        async def create():
            async with AsyncClient(ADDRESS, timeout=5) as client:
                await client.create(*QUEUES)

        with mock.patch("petalith._changes.time", monotonic_ns=lambda: now_ns[0]), \
                mock.patch("petalith._changes.result_of", result), \
                Client(ADDRESS, timeout=5) as client:
            for how in lambda: client.create(*QUEUES), lambda: asyncio.run(create()):
                now_ns[0] = 0
                self.assertRaises(FileNotFoundError, how)
                self.assertEqual(now_ns[0], 5 * 10**9)

    def test_create_names_each_fault(self):
        self.client.create("b")
        for words, queues, options in [
                ("without the queue 'c'", ["a", "c"], {}),
                ("level disk2, expected mem2", QUEUES, {"level": "mem2"}),
                ("30 queues, expected at most 24", [f"q{i}" for i in range(30)], {}),
                ("queue 2 has 32 bytes, expected 1 to 31", ["a", "n" * 32], {}),
                ("queue 1 is 'ü', expected .* ASCII", ["ü"], {}),
                ("queue 1 is no text", [["a", "b"]], {}),
                ("size is 100000 bytes, expected a power of two", QUEUES, {"size": 100000}),
                ("size is .* bytes", QUEUES, {"size": 1 << 70}),
                ("lease of queue 'a' .* 14 days", QUEUES, {"lease": float("inf")})]:
            with self.assertRaisesRegex(OSError, words) as caught:
                self.client.create(*queues, **options)
            self.assertEqual(caught.exception.errno, errno.EINVAL)
        self.assertRaisesRegex(TypeError, "size is '1M'", self.client.create, size="1M")

    def test_one_of_two_rival_creations_fails(self):
        def create(queue):
            with Client(ADDRESS.replace("python-", "rival-"), timeout=LIMIT_S) as client:
                client.create(queue, size=1 << 16)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            errors = [each.exception() for each in [pool.submit(create, name) for name in QUEUES]]
        self.assertEqual(errors.count(None), 1, errors)
        self.assertIn("exists without the queue", str(errors))

    def test_waiting_thread_needs_no_gil(self):
        """Otherwise 1,000 workers fight for the GIL when they all connect after a failover."""
        address = ADDRESS.replace("python-", "gil-")
        witness = shlex.join([sys.executable, "-B", "-c", WITNESS, address, str(LIMIT_S)])
        system_with_gil = ctypes.PyDLL(None).system
        client = self.enterContext(Client(address, timeout=LIMIT_S))
        client.fileno()
        creator = threading.Thread(target=client.create, kwargs={"size": 1 << 16})
        # So start() returns only when the thread waits, before a front has answered.
        self.addCleanup(sys.setswitchinterval, sys.getswitchinterval())
        sys.setswitchinterval(10 * LIMIT_S)
        creator.start()
        self.assertEqual(system_with_gil(os.fsencode(witness)), 0)
        creator.join()

    def test_calls_under_way_in_an_event_loop(self):
        calls = [self.a.start_take(1), *(self.a.start_put([b"%d" % i]) for i in range(3))]
        while not all([call.done() for call in calls]):
            select.select([self.client], [], [], 0.1)
        self.assertEqual(calls[0].result()[0].data, b"0")
        self.client.ack(calls[0].result() + take_all(self.a, 2))

    def test_close_finishes_puts_and_ends_loops(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            with Client(ADDRESS, timeout=LIMIT_S) as client:
                loop = pool.submit(list, client.queue("b"))
                client.queue("a").start_put([b"late"])
            self.assertEqual(loop.result(LIMIT_S), [])
        self.assertRaises(ClosedError, client.look)
        self.a.take(LIMIT_S).ack()

    def test_cancelled_take_gives_back(self):
        self.a.put(b"unseen")
        pending = self.a.start_take(1)
        while not pending.done():
            time.sleep(0.001)
        pending.cancel()
        self.assertEqual(pending.result(), [])
        self.a.take(LIMIT_S).ack()

    def test_ctrl_c_ends_a_wait(self):
        frames = []
        self.client.look()

        def interrupt(_, frame):
            """Only a wait stays in one frame for two signals."""
            if frame in frames and frame.f_code.co_name == "result":
                raise KeyboardInterrupt
            frames.append(frame)
            signal.setitimer(signal.ITIMER_REAL, 0.02)

        signal.signal(signal.SIGALRM, interrupt)
        with self.assertRaises(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, 0.02)
            self.a.take()
        self.a.put(b"after")
        self.a.take(LIMIT_S).ack()

    def test_threads_share_a_client(self):
        def echo():
            for _ in range(20):
                self.a.take(LIMIT_S).forward("b", b"echo")

        def ask():
            for _ in range(20):
                self.a.put(b"call")
                self.b.take(LIMIT_S).ack()

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            for each in [pool.submit(work) for work in [echo, ask] * 4]:
                each.result()

    def test_child_connects_for_itself(self):
        self.a.put(b"parent")
        held = self.a.take()
        waiter = threading.Thread(target=lambda: self.b.take().ack())
        waiter.start()
        if (pid := os.fork()) == 0:
            try:
                self.b.put(b"child")
                self.client.close()
                os._exit(0)
            finally:
                os._exit(1)
        self.assertEqual(os.waitpid(pid, 0)[1], 0)
        waiter.join()
        held.ack()
        with pickle.loads(pickle.dumps(self.client)) as copy:
            self.assertEqual([queue["name"] for queue in copy.look()["queues"]], [*QUEUES, "dead"])

    def test_child_leaves_the_messages_of_its_parent(self):
        self.a.put(b"job")
        with self.a.take() as held:
            for kind in None, SystemExit:
                if (pid := os.fork()) == 0:
                    try:
                        for act in (held.ack, held.release, held.__enter__,
                                    lambda: held.extend(1), lambda: held.forward("b", b"")):
                            self.assertRaisesRegex(OSError, "only that process", act)
                        held.__exit__(kind)
                        self.client.__exit__(kind)
                        os._exit(0)
                    finally:
                        os._exit(1)
                self.assertEqual(os.waitpid(pid, 0)[1], 0)
                held.extend(LIMIT_S)

    def test_create_without_a_level_accepts_any(self):
        name = ADDRESS.replace("python-", "level-")
        with Client(name, timeout=LIMIT_S) as client:
            client.create("a", size=1 << 16, level="disk2")
            client.create("a")
            self.assertRaisesRegex(OSError, "expected mem2", client.create, "a", level="mem2")
            self.assertRaisesRegex(OSError, "without the queue 'b'", client.create, "b")


class InPlace(unittest.TestCase):
    """With the directories of all nodes, the client is in the ring's memory."""

    is_local = "@" in ADDRESS
    address = ADDRESS.replace("python", "views", 1)
    if is_local:
        address += f",{ADDRESS.partition('@')[2][:-1]}a,{ADDRESS.partition('@')[2][:-1]}c"

    def setUp(self):
        self.client = self.enterContext(Client(self.address, timeout=LIMIT_S))
        self.client.create("a", size=1 << 16, lease=10 * LIMIT_S)
        self.a = self.client.queue("a")

    def tearDown(self):
        with Client(self.address) as client:
            self.assertIsNone(client.queue("a").take_view(0))

    def put(self, data, **options):
        with self.a.loan(len(data), **options) as loan:
            loan.view[:] = data

    def test_view_outlives_its_message_and_its_client(self):
        self.put(b"k" * 3000, key=7)
        with self.a.take_view() as first:
            self.assertEqual((first.data, first.key, first.data.readonly), (b"k" * 3000, 7, True))
            first.check()
        for _ in range(24):
            self.put(b"x" * 3000)
            self.a.take_view().ack()
        # The bytes last if they are a copy, or in the memory of a former primary.
        if self.is_local and first.data != b"k" * 3000:
            self.assertRaises(LeaseError, first.check)
            self.assertRaises(LeaseError, self.a.put, first.data[1:])
        else:
            first.check()
        self.put(b"last")
        with self.a.take_view() as last:
            data = last.data
        del first, last
        self.client.close()
        self.assertEqual(data, b"last")

    def test_loan_is_put_only_without_exceptions_and_views(self):
        self.assertRaises(OSError, self.put, b"x" * (1 << 16))
        with self.assertRaises(KeyError), self.a.loan(1):
            raise KeyError
        with self.a.loan(1) as loan:
            self.assertRaises(BufferError, self.a.put, b"other")
            loan.drop()
        with self.assertRaises(BufferError), self.a.loan(1) as loan:
            view = loan.view
        view[0] = 1
        with self.a.loan(9) as loan:
            loan.shorten(2)
            loan.view[:] = b"ok"
        self.assertRaises(ValueError, lambda: loan.view)
        with self.a.take_view() as message:
            self.assertEqual(message.data, b"ok")

    def test_array_that_outlives_its_loan_is_harmless(self):
        with self.assertRaises(KeyError), self.a.loan(3000) as loan:
            array = (ctypes.c_char * 3000).from_buffer(loan.view)
            raise KeyError
        for _ in range(24):
            self.put(b"x" * 3000)
            array.raw = b"?" * 3000
            with self.a.take_view() as message:
                self.assertEqual(message.data, b"x" * 3000)
        self.client.close()
        array.raw = b"!" * 3000

    def test_other_threads_wait_for_a_loan(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            with self.a.loan(1) as loan:
                self.assertRaises(BusyError, pool.submit(self.a.take, 0).result, LIMIT_S)
                other = pool.submit(self.put, b"2")
                self.assertRaises(concurrent.futures.TimeoutError, other.result, 0.01)
                loan.view[:] = b"1"
            other.result()
        self.client.ack(messages := take_all(self.a, 2))
        self.assertEqual([message.data for message in messages], [b"1", b"2"])

    def test_tasks(self):
        async def put(queue, number):
            async with queue.loan(1) as loan:
                loan.view[0] = number

        async def main():
            async with AsyncClient(self.address, timeout=LIMIT_S) as client:
                await client.look()
                queue = client.queue("a")
                await asyncio.gather(queue.put(b"\0"), *(put(queue, n) for n in range(1, 5)))
                for number in range(5):
                    async with await queue.take_view() as message:
                        self.assertEqual(message.data[0], number)
                        message.check()

        asyncio.run(main())


class Async(Case):
    def test_read_ahead(self):
        async def main():
            seen = []
            async with AsyncClient(ADDRESS, timeout=LIMIT_S) as client:
                async with contextlib.aclosing(client.queue("a").read_ahead(16)) as loop:
                    async for message in loop:
                        async with message:
                            seen.append(message.data)
                        if len(seen) == 40:
                            break
                return seen + [message.data for message in rest()]

        def rest():
            self.client.ack(messages := take_all(self.a, 60))
            return messages

        items = [b"%d" % i for i in range(100)]
        self.a.put_many(items)
        self.assertEqual(asyncio.run(main()), items)

    def test_wrong_id_fails_only_its_own_put(self):
        async def main():
            async with AsyncClient(ADDRESS, timeout=LIMIT_S) as client:
                a = client.queue("a")
                puts = (a.put(str(n), id=f"packed-{os.getpid()}-{n % 50}") for n in range(51))
                return await asyncio.gather(*puts, a.put("end"), return_exceptions=True)

        failed = {n: type(each) for n, each in enumerate(asyncio.run(main()))
                  if isinstance(each, Exception)}
        self.assertEqual(failed, {50: FileExistsError})
        self.client.ack(messages := take_all(self.a, 51))
        self.assertEqual([each.data for each in messages],
                         [b"%d" % n for n in range(50)] + [b"end"])

    def test_tasks_share_a_client(self):
        async def work(queue, seen):
            async for message in queue:
                async with message:
                    seen.append(int(message.data))

        async def main():
            seen = []
            async with AsyncClient(ADDRESS, timeout=LIMIT_S) as client:
                await client.create(*QUEUES)
                with self.assertRaisesRegex(OSError, "without the queue 'c'"):
                    await client.create("c")
                a, b = map(client.queue, QUEUES)
                with self.assertRaises(TimeoutError):
                    await asyncio.wait_for(b.take(), 0.01)
                await a.put_many([b"100"])
                await (await a.take()).forward("b", b"100")
                workers = [asyncio.create_task(work(b, seen)) for _ in range(4)]
                await asyncio.gather(*(b.put(str(i)) for i in range(100)))
                await b.drain(LIMIT_S)
            await asyncio.gather(*workers)
            self.assertEqual(sorted(seen), list(range(101)))

        asyncio.run(main())


unittest.main()
