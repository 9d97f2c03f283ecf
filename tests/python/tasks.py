"""The classes for asyncio."""

import asyncio
import functools
import unittest
import unittest.mock

from common import LARGE, LIMIT_S, Case, die, fork, large

import petalith
from petalith import aio


def run(test):
    """Runs a test without the regular check, so that a lost wake-up is a failure."""
    @functools.wraps(test)
    def wrapper(self):
        with unittest.mock.patch.object(aio, "_CHECK_S", 2 * LIMIT_S):
            asyncio.run(asyncio.wait_for(test(self), LIMIT_S), debug=False)
    return wrapper


async def waiting(coroutine):
    """Starts a task, and returns it when it has had the time to reach its wait."""
    task = asyncio.ensure_future(coroutine)
    for _ in range(4):
        await asyncio.sleep(0)
    return task


async def echo(server):
    async for request in server:
        request.reply(request.view)


class Tasks(Case):
    @run
    async def test_tasks_share_both_ends_of_a_small_queue(self):
        sender, receiver = self.open(aio.Sender, aio.Receiver, ring_bytes=4096)
        datas = [b"%4d" % number * 100 for number in range(300)]
        got = await asyncio.gather(*map(sender.send, datas), *(receiver.receive() for _ in datas))
        self.assertEqual(sorted(got[300:]), datas)

    @run
    async def test_sends_keep_the_order_in_which_their_tasks_start(self):
        datas = [b"%4d" % number * 100 for number in range(300)]
        for ring_bytes in 4096, 1 << 18:
            sender, receiver = self.open(aio.Sender, aio.Receiver, ring_bytes=ring_bytes)
            sending = asyncio.gather(*map(sender.send, datas))
            self.assertEqual([await receiver.receive() for _ in datas], datas)
            await sending
            sender.close()
            receiver.close()

    @run
    async def test_tasks_that_never_wait_take_turns(self):
        publisher, turns = self.open(aio.Publisher), []

        async def publish(name):
            for _ in range(500):
                await publisher.send(name)
                turns.append(name)

        await asyncio.gather(publish(b"a"), publish(b"b"))
        self.assertEqual(set(turns[:200]), {b"a", b"b"})

    @run
    async def test_subscriber_polls_a_publisher_that_wakes_nobody(self):
        publisher = self.open(aio.Publisher, no_wake=True)
        subscriber = self.open(aio.Subscriber)
        # Without the polls, each message would take a second.
        async with asyncio.timeout(30):
            for _ in range(60):
                receiving = asyncio.ensure_future(subscriber.receive())
                await asyncio.sleep(0.001)
                await publisher.send(b"a")
                self.assertEqual(await receiving, b"a")

    @run
    async def test_frames_without_a_loss(self):
        publisher, subscriber = self.open(aio.Publisher, aio.Subscriber, lossless=True,
                                          arena_bytes=LARGE)

        async def film():
            await publisher.wait_for_peers()
            for number in range(10):
                await publisher.send_array(large(number))
            await publisher.flush()

        filming, seen = asyncio.create_task(film()), []
        async for frame in subscriber.arrays():
            seen.append(frame[-1])
            if len(seen) == 10:
                subscriber.close()
        await filming
        self.assertEqual(seen, list(range(10)))

    @run
    async def test_loans(self):
        sender, receiver = self.open(aio.Sender, aio.Receiver)
        with self.assertRaises(KeyError):
            async with sender.loan(1):
                raise KeyError
        async with sender.loan_array(2, "u1") as loan:
            loan.array[:] = 7
        loan = await sender.loan(2)
        loan.view[:] = b"ok"
        await sender.send(loan)
        self.assertEqual((await receiver.receive_array(0)).tolist(), [7, 7])
        self.assertEqual(await receiver.receive(0), b"ok")

    @run
    async def test_more_calls_than_slots(self):
        caller, server = self.open(aio.Caller, aio.Server, arena_bytes=LARGE)
        serving = asyncio.create_task(echo(server))
        datas = [b"%d" % number * (LARGE // 4 if number % 99 == 0 else 1) for number in range(700)]
        self.assertTrue(await asyncio.gather(*map(caller.call, datas)) == datas)
        self.assertEqual((await caller.call_view(large(5)))[-1], 5)
        server.close()
        await serving

    @run
    async def test_a_cancelled_task_takes_and_sends_nothing(self):
        sender, receiver = self.open(aio.Sender, aio.Receiver, ring_bytes=4096)
        for turns in range(5):
            first, second = await waiting(receiver.receive()), await waiting(receiver.receive())
            await sender.send(b"x")
            for _ in range(turns):
                await asyncio.sleep(0)
            if not first.cancel():
                self.assertEqual(first.result(), b"x")
                await sender.send(b"x")
            self.assertEqual(await second, b"x")
        count = 0
        while (sending := await waiting(sender.send(bytes(500)))).done():
            count += 1
        sending.cancel()
        for _ in range(count):
            await receiver.receive(0)
        with self.assertRaisesRegex(TimeoutError, "test"):
            await receiver.receive(0.01)

    @run
    async def test_a_cancelled_or_late_call_reaches_no_server(self):
        caller = self.open(aio.Caller)
        calling = await waiting(caller.call(b"cancelled"))
        with self.assertRaisesRegex(TimeoutError, "test"):
            await caller.call(b"late", 0.01)
        calling.cancel()
        calling = await waiting(caller.call(b"dropped"))
        request = await self.open(aio.Server).receive()
        self.assertEqual(request.data, b"dropped")
        request.drop()
        with self.assertRaises(petalith.NoAnswerError):
            await calling

    @run
    async def test_a_timeout_passes_behind_another_task(self):
        receiver = self.open(aio.Receiver)
        first = await waiting(receiver.receive())
        with self.assertRaisesRegex(TimeoutError, "test"):
            await receiver.receive(0.01)
        first.cancel()

    @run
    async def test_a_close_ends_each_wait(self):
        async with aio.Receiver("a") as receiver, aio.Caller("b") as caller:
            tasks = [await waiting(each) for each in (
                receiver.receive(), receiver.receive(), caller.call(b""), caller.wait_for_peers())]
        for result in await asyncio.gather(*tasks, return_exceptions=True):
            self.assertIsInstance(result, petalith.ClosedError)

    @run
    async def test_a_busy_task_lets_others_run(self):
        publisher, other = self.open(aio.Publisher), asyncio.create_task(asyncio.sleep(0))
        for _ in range(1000):
            await publisher.send(b"")
        self.assertTrue(other.done())

    def test_a_pool_gets_the_request_of_a_killed_server(self):
        asked = self.open(petalith.Caller).ask(b"work")
        server = self.open(aio.Server, shared=True)

        async def work_and_die():
            async for _ in server:
                die()

        fork(lambda: asyncio.run(work_and_die()))()
        asyncio.run(server.receive(LIMIT_S)).reply(b"done")
        self.assertEqual(asked.result(LIMIT_S), b"done")


if __name__ == "__main__":
    unittest.main()
