"""The classes of the package: messages, requests, options, errors and snapshots."""

import errno
import io
import os
import pathlib
import select
import unittest

from common import LARGE, LIMIT_S, Case, large, numpy, waiting

import petalith
from petalith import Caller, Publisher, Receiver, Sender, Server, Subscriber


class Messages(Case):
    def test_bytes_of_each_size_and_kind(self):
        sender, receiver = self.open(Sender, Receiver)
        for length in (0, 1, 4096, 4097, 1 << 16, 3 * LARGE):
            data = os.urandom(length)
            for kind in (bytes, bytearray, memoryview, lambda data: numpy.frombuffer(data, "u1")):
                sender.send(kind(data))
                self.assertEqual(receiver.receive(0), data)
                sender.send(kind(data))
                self.assertEqual(bytes(receiver.receive_view(0)), data)

    def test_bad_arguments_send_nothing(self):
        sender, receiver = self.open(Sender, Receiver)
        self.assertRaisesRegex(TypeError, "'str'.*bytes-like", sender.send, "text")
        self.assertRaises(BufferError, sender.send, memoryview(b"abcd")[::2])
        for timeout in (-1, float("nan")):
            self.assertRaisesRegex(ValueError, "timeout", sender.send, b"x", timeout)
        self.assertRaises(TypeError, sender.send, b"x", "1")
        self.assertRaises(OverflowError, sender.loan, -1)
        for length in ((1 << 30) + 1, (1 << 32) + 1):
            with self.assertRaises(OSError) as caught:
                sender.loan(length)
            self.assertEqual(caught.exception.errno, errno.EMSGSIZE)
        self.assertRaises(TimeoutError, receiver.receive, 0)

    def test_a_timeout_names_the_channel_and_the_holder(self):
        sender, receiver = self.open(Sender, Receiver, ring_bytes=4096)
        self.assertRaisesRegex(TimeoutError, "test", receiver.receive, 0.01)
        self.fill(sender)
        self.assertRaisesRegex(TimeoutError, str(os.getpid()), sender.send, bytes(1000), 0.01)

    def test_errors_of_an_open(self):
        self.open(Receiver)
        for number, role, name in ((petalith.ETAKEN, Receiver, "test"),
                                   (petalith.EKIND, Server, "test"), (errno.EINVAL, Sender, "a/b")):
            with self.assertRaisesRegex(OSError, name) as caught:
                role(name)
            self.assertEqual(caught.exception.errno, number)
        self.assertRaises(FileNotFoundError, Sender, "x", folder=f"{self.folder}/no/such")
        self.assertRaises(ValueError, Sender, "x", nodes=[64])
        self.assertRaises(ValueError, Sender, "x", ring_bytes=-1)
        for wish in ({"nodes": [63]}, {"device": f"{self.folder}/none"}):
            self.assertRaises(OSError, Sender, "x", **wish)

    def test_options_and_snapshots(self):
        folder = pathlib.Path(self.folder, "own")
        publisher, subscriber = self.open(Publisher, Subscriber, folder=folder, lossless=True,
                                          ring_bytes=8192, arena_bytes=1 << 22)
        memory = subscriber.memory
        self.assertEqual((memory.ring_bytes, memory.arena_bytes, memory.path, memory.pages),
                         (8192, 1 << 22, str(folder / "test"), "plain"))
        self.assertEqual((publisher.peers, publisher.wait_for_peers(1, 0)), (1, 1))
        self.assertRaisesRegex(TimeoutError, "is 1, expected 2", publisher.wait_for_peers, 2, 0.01)
        self.assertIsNone(publisher.look().quantile(0.5))
        publisher.send(b"12345")
        self.assertIsNone(publisher.flush(0))
        subscriber.receive(0)
        snapshot = petalith.look("test", folder=folder)
        self.assertEqual((snapshot.role, snapshot.sent, snapshot.sent_bytes), ("publish", 1, 5))
        self.assertEqual([(each.role, each.pid, each.flags) for each in snapshot.peers],
                         [(role, os.getpid(), {"lossless"}) for role in ("publish", "subscribe")])
        self.assertGreater(snapshot.quantile(0.5), 0)
        self.assertIsNone(snapshot.quantile(0.5, since=snapshot))
        self.assertEqual(petalith.channels(folder), ["test"])
        self.assertRaises(FileNotFoundError, petalith.look, "test")

    def test_a_slow_subscriber_counts_its_losses(self):
        publisher, subscriber = self.open(Publisher, Subscriber, ring_bytes=4096)
        for number in range(1000):
            publisher.send(b"%d" % number)
        self.assertEqual(int(subscriber.receive(0)), subscriber.lost)
        self.assertGreater(subscriber.lost, 0)

    def test_select(self):
        sender, receiver = self.open(Sender, Receiver)
        receiver.fileno()
        self.assertRaises(TimeoutError, receiver.receive, 0)
        sender.send(b"x")
        self.assertEqual(select.select([receiver], [], [], LIMIT_S)[0], [receiver])

    def test_a_closed_channel_refuses_each_call(self):
        with Sender("test") as sender:
            loan = sender.loan(10)
        sender.close()
        for call in (lambda: sender.send(b""), lambda: sender.send(loan), lambda: loan.view,
                     sender.look, sender.fileno, sender.__enter__):
            self.assertRaises(petalith.ClosedError, call)
        self.assertEqual(os.listdir(self.folder), [])


class Confirming(Case):
    def next_after(self, work):
        """The next message and its flag, after a receiver has ended by an exception."""
        with Sender("test") as sender:
            sender.send(large(1))
            sender.send(large(2))
        with self.assertRaises(KeyError), Receiver("test") as receiver:
            self.kept = work(receiver)
            raise KeyError
        receiver = self.open(Receiver)
        return receiver.receive(0)[0], receiver.again

    def test_an_exception_confirms_nothing(self):
        self.assertEqual(self.next_after(Receiver.receive), (1, True))

    def test_a_living_view_confirms_nothing(self):
        self.assertEqual(self.next_after(Receiver.receive_view), (1, True))

    def test_the_end_of_a_view_confirms_nothing(self):
        self.assertEqual(self.next_after(lambda it: it.receive_view().release()), (1, True))

    def test_confirm(self):
        self.assertEqual(self.next_after(lambda it: (it.receive(), it.confirm())), (2, False))

    def test_confirm_with_a_view(self):
        self.assertEqual(self.next_after(lambda it: (it.receive_view(), it.confirm())), (2, False))

    def test_only_a_close_confirms_and_not_the_garbage_collector(self):
        self.open(Sender).send(b"x")
        with self.assertWarnsRegex(ResourceWarning, "not closed"):
            Receiver("test").receive(0)
        with Receiver("test") as receiver:
            self.assertEqual(receiver.receive(0), b"x")
        self.assertRaises(TimeoutError, self.open(Receiver).receive, 0)


class Arrays(Case):
    def test_shape_and_dtype_arrive(self):
        sender, receiver = self.open(Sender, Receiver)
        grid = numpy.arange(600 * 400, dtype=">f4").reshape(600, 400)
        for array in (grid, grid.T, grid[::2, ::3], grid[:2, :2], grid[:0], numpy.array(7),
                      numpy.array([(1, 2.5)] * 9000, [("id", "u2"), ("price", "f8")]),
                      numpy.arange(9000).astype("datetime64[s]")):
            sender.send_array(array)
            got = receiver.receive_array(0)
            self.assertEqual((got.dtype, got.shape), (array.dtype, array.shape))
            self.assertTrue((got == array).all() and got.flags.aligned)
            self.assertRaises(ValueError, got.setflags, write=True)

    def test_the_format_is_that_of_numpy(self):
        array, file = numpy.arange(6).reshape(2, 3).T, io.BytesIO()
        numpy.save(file, array)
        self.assertEqual(petalith.unpack(file.getvalue()).tolist(), array.tolist())
        self.assertEqual(numpy.load(io.BytesIO(petalith.pack(array))).tolist(), array.tolist())

    def test_an_array_holds_its_bytearray(self):
        message = bytearray(petalith.pack([1, 2]))
        array = petalith.unpack(message)
        self.assertRaises(BufferError, message.clear)
        self.assertEqual(array.tolist(), [1, 2])

    def test_bad_arrays(self):
        good = petalith.pack(numpy.zeros(4, "<i8"))
        for bad in (b"", b"plain bytes", good[:9], good[:40], good[:-1], good + b"x",
                    good.replace(b"'<i8'", b"'O'  "), good.replace(b"(4,), ", b"(-4,),"),
                    good.replace(b"descr", b"\xff((((")):
            self.assertRaises(ValueError, petalith.unpack, bad)
        self.assertRaises(ValueError, petalith.pack, [None])
        self.assertRaises(ValueError, self.open(Sender).loan_array, 3, object)


class Requests(Case):
    def test_answers_in_any_order(self):
        caller, server = self.open(Caller, Server)
        asked = [caller.ask(b"%d" % number) for number in range(200)]
        requests = [server.receive(0) for _ in asked]
        self.assertFalse(asked[5].done())
        self.assertRaises(TimeoutError, asked[5].result, 0.01)
        ended = caller.as_completed(asked, LIMIT_S)
        for number in reversed(range(200)):
            requests[number].reply(requests[number].data + b"!")
            self.assertIs(next(ended), asked[number])
            self.assertEqual(asked[number].result(0), b"%d!" % number)
        self.assertRaisesRegex(ValueError, "answered", requests[0].reply, b"twice")

    def test_more_requests_than_slots(self):
        caller, server = self.open(Caller, Server, arena_bytes=LARGE)
        waiting(lambda: [request.reply(request.view) for request in server])
        for datas in ([b"%d" % number for number in range(700)],
                      [bytes([number]) * 5000 for number in range(256)] * 3,
                      [bytes(large(number)) for number in range(8)]):
            asked = [caller.ask(data, LIMIT_S) for data in datas]
            self.assertTrue([each.result() for each in asked] == datas)

    def test_requests_without_an_answer(self):
        caller, server = self.open(Caller, Server)
        self.assertRaisesRegex(TimeoutError, "test", caller.call, b"late", 0.01)
        cancelled, dropped, forgotten = (caller.ask(data) for data in (b"1", b"2", b"3"))
        self.assertTrue(cancelled.cancel())
        self.assertRaisesRegex(OSError, "cancelled", cancelled.result)
        request = server.receive(0)
        self.assertEqual(request.data, b"2")
        request.drop()
        server.receive(0)
        self.assertRaises(TimeoutError, server.receive, 0)
        for each in (dropped, forgotten):
            self.assertRaises(petalith.NoAnswerError, each.result, 0)
            self.assertFalse(each.cancel())

    def test_an_exception_leaves_open_requests_to_the_next_server(self):
        caller = self.open(Caller)
        asked = [caller.ask(data) for data in (b"1", b"2", b"3")]
        with self.assertRaises(KeyError), Server("test") as server:
            requests = [server.receive(0) for _ in asked]
            requests[1].reply(b"first")
            raise KeyError
        self.assertRaises(petalith.ClosedError, requests[0].reply, b"")
        server = self.open(Server)
        for _ in range(2):
            request = server.receive(0)
            self.assertTrue(request.again)
            request.reply(request.data)
        self.assertEqual([each.result(0) for each in asked], [b"1", b"first", b"3"])

    def test_arrays_in_both_directions(self):
        caller, server = self.open(Caller, Server)
        with caller.loan_array((512, 512), "f4") as loan:
            loan.array[:] = 3
            asked = caller.ask(loan)
        request = server.receive(0)
        with request.loan_array((512, 512), "f8") as loan:
            numpy.multiply(request.array, 2, out=loan.array)
        self.assertEqual(asked.array(0).sum(), 6 * 512 * 512)
        with self.assertRaisesRegex(ValueError, "not sent"), caller.loan(1):
            pass


if __name__ == "__main__":
    unittest.main()
