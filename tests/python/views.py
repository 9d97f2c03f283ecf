"""No view sees its bytes change, whatever the program does with the channel."""

import os
import unittest

from common import LARGE, LIMIT_S, Case, fork, large, numpy

from petalith import Caller, Publisher, Receiver, Sender, Server, Subscriber


def is_shared(array):
    """Whether the array lies in a shared mapping."""
    address = array.__array_interface__["data"][0]
    with open("/proc/self/maps", encoding="utf-8") as maps:
        for span, rights, *_ in map(str.split, maps):
            begin, end = (int(each, 16) for each in span.split("-"))
            if begin <= address < end:
                return rights.endswith("s")
    raise AssertionError("the array is not mapped")


class Views(Case):
    def churn(self, writer, reader):
        """Overwrites each buffer and each part of the ring that is free."""
        for length in [LARGE] * 8 + [60000] * 12:
            writer.send(b"\xee" * length, LIMIT_S)
            reader.receive(0)

    def assert_all(self, array, number):
        self.assertEqual((array.min(), array.max()), (number, number))

    def test_views_outlive_their_messages(self):
        for roles in ((Sender, Receiver), (Publisher, Subscriber)):
            writer, reader = (role(roles[0].__name__, arena_bytes=2 * LARGE) for role in roles)
            kept = []
            for number, length in enumerate((10, 50000, LARGE, LARGE, LARGE)):
                writer.send(large(number)[:length], LIMIT_S)
                # This constructor releases its export at once, and the slice outlives the array.
                kept.append(numpy.ndarray(length, "u1", reader.receive_view(0))[1:])
            self.churn(writer, reader)
            self.assertEqual(list(map(is_shared, kept)), [False, False, True, True, True])
            for number, array in enumerate(kept):
                self.assert_all(array, number)

    def test_stage_forwards_the_whole_message_of_an_array(self):
        camera, stage = Sender("a"), Receiver("a")
        out, sink = Sender("b", references=True), Receiver("b")
        for length in LARGE, 3:
            camera.send_array(numpy.full(length, 7, "u1"), 0)
            self.assertEqual(out.forward(stage.receive_array(0)[1:], 0), length == LARGE)
            frame = sink.receive_array(0)
            self.assertEqual(frame.shape, (length,))
            self.assert_all(frame, 7)
        camera.send(b"x" * LARGE, 0)
        view = stage.receive_view(0)
        stage.close()
        self.assertFalse(out.forward(view, 0))
        self.assertEqual(sink.receive(0), b"x" * LARGE)
        self.assertRaisesRegex(TypeError, "lies in no message", out.forward, numpy.zeros(3))
        sink.close()

    def test_acquired_loans_are_sent_in_any_order(self):
        writer, reader = (role("a", fixed=True, arena_bytes=2 * LARGE)
                          for role in (Sender, Receiver))
        first = writer.acquire(LARGE, 0)
        writer.acquire(LARGE, 0).drop()
        second = writer.acquire_array(3, "u1", 0)
        first.view[:1], second.array[:] = b"a", 2
        writer.send(second, 0)
        writer.send(first, 0)
        self.assertRaises(ValueError, writer.send, first, 0)
        self.assert_all(reader.receive_array(0), 2)
        view = reader.receive_view(0)
        self.assertEqual(view[:1], b"a")
        self.assertEqual(reader.arena(), (numpy.frombuffer(view, "u1").ctypes.data, 2 * LARGE))

    def test_arrays_of_each_layout_arrive_in_turn(self):
        sender, receiver = self.open(Sender, Receiver)
        grid = numpy.arange(6000).reshape(20, 300)
        for sent in 2 * [grid, grid.reshape(300, 20), grid.astype(">f4"), grid[:0], grid[1, 2],
                         numpy.ones(5000, "u1,f8"), numpy.array(["a", "bc"])]:
            with sender.loan_array(list(sent.shape), sent.dtype) as loan:
                loan.array[...] = sent
            array = receiver.receive_array(0)
            self.assertEqual((array.shape, array.dtype), (sent.shape, sent.dtype))
            self.assertTrue((array == sent).all())
            self.assertRaises(ValueError, array.setflags, write=True)
        loan = sender.loan_array(100, "u1")
        loan.shorten(len(loan) - 1)
        self.assertRaises(TypeError, getattr, loan, "array")
        sender.send(loan)
        self.assertRaises(ValueError, receiver.receive_array, 0)

    def test_a_dlpack_consumer_holds_a_loan(self):
        sender, receiver = self.open(Sender, Receiver)
        loan = sender.loan_array(LARGE, "u1")
        self.assertEqual(loan.array.__dlpack_device__(), (1, 0))
        tensor = numpy.from_dlpack(loan.array)
        loan.array[:] = 7
        self.assert_all(tensor, 7)
        self.assertRaises(BufferError, sender.send, loan)
        del tensor
        sender.send(loan)
        self.assert_all(receiver.receive_array(0), 7)

    def test_a_dlpack_consumer_holds_a_message_and_cannot_write_it(self):
        sender, receiver = self.open(Sender, Receiver, arena_bytes=2 * LARGE)
        sender.send_array(large(5))
        array = receiver.receive_array(0)
        # DLPack before 1.0 cannot say "read-only".
        self.assertRaises((BufferError, TypeError), array.__dlpack__)
        if numpy.lib.NumpyVersion(numpy.__version__) < "2.1.0":
            return
        tensor = numpy.from_dlpack(array)
        del array
        self.churn(sender, receiver)
        self.assertTrue(is_shared(tensor))
        self.assertFalse(tensor.flags.writeable)
        receiver.close()
        self.assert_all(tensor, 5)

    def test_the_end_of_a_view_frees_its_buffer(self):
        publisher, subscriber = self.open(Publisher, Subscriber, arena_bytes=2 * LARGE)
        frames, places = subscriber.arrays(0), set()
        for number in range(20):
            publisher.send_array(large(number))
            frame = next(frames)
            places.add(frame.__array_interface__["data"][0])
        self.assertLessEqual(len(places), 4)

    def test_views_outlive_their_channel_without_its_seat(self):
        sender, kept = self.open(Sender), []
        with Receiver("test") as receiver:
            for number in range(3):
                sender.send_array(large(number))
                kept.append(receiver.receive_array(0))
        self.assertEqual(sender.peers, 0)
        del receiver
        self.churn(sender, self.open(Receiver))
        for number, array in enumerate(kept):
            self.assert_all(array, number)

    def test_the_last_view_unmaps_a_closed_channel(self):
        with Sender("test") as sender, Receiver("test") as receiver:
            sender.send(large(1))
            view = receiver.receive_view(0)
        self.assertEqual((os.listdir(self.folder), view[-1]), ([], 1))
        del view
        with open("/proc/self/maps", encoding="utf-8") as maps:
            self.assertNotIn(self.folder, maps.read())

    def test_a_view_outlives_its_writer(self):
        subscriber = self.open(Subscriber)
        with Publisher("test") as publisher:
            publisher.send_array(large(1))
            array = subscriber.receive_array(0)
        self.churn(self.open(Publisher), subscriber)
        self.assert_all(array, 1)

    def test_a_view_in_a_child_outlives_that_of_the_parent(self):
        sender, receiver = self.open(Sender, Receiver)
        sender.send_array(large(1))
        array, (wait, go) = receiver.receive_array(0), os.pipe()
        status = fork(lambda: (os.read(wait, 1), self.assert_all(array, 1)))
        array = None
        self.churn(sender, receiver)
        os.write(go, b"x")
        self.assertEqual(status(), 0)

    def test_too_many_views_lose_no_message(self):
        sender, receiver = self.open(Sender, Receiver)
        for number in range(300):
            with sender.loan_array(2000, "u4") as loan:
                loan.array[:] = number
        kept = []
        with self.assertRaisesRegex(BufferError, "too many"):
            kept.extend(receiver.arrays(0))
        count = len(kept)
        self.assertEqual([array[0] for array in kept], list(range(count)))
        kept.clear()
        self.assertEqual(receiver.receive_array(0)[0], count)

    def test_views_of_requests_and_answers_outlive_both(self):
        caller, server = self.open(Caller, Server)
        kept = []
        for number in range(8):
            asked = caller.ask(large(number), LIMIT_S)
            request = server.receive(0)
            view = request.view
            if number % 2:
                self.assertRaises(TimeoutError, server.receive, 0)
            request.reply(view)
            self.assertRaisesRegex(ValueError, "answered", lambda: request.view)
            kept.append((numpy.asarray(view), numpy.asarray(asked.view(0))))
        self.assertTrue(all(map(is_shared, kept[0])))
        for _ in range(2):
            for number, pair in enumerate(kept):
                self.assert_all(numpy.concatenate(pair), number)
            caller.close()
            server.close()

    def test_views_of_requests_and_answers_outlive_their_writers(self):
        def exchange(caller, server, number):
            asked = caller.ask(large(number), LIMIT_S)
            request = server.receive(0)
            view = request.view
            request.reply(view)
            return numpy.asarray(view), numpy.asarray(asked.view(0))

        for kept, role in enumerate((Caller, Server)):
            ends = {each: each(role.__name__) for each in (Caller, Server)}
            array = exchange(*ends.values(), 1)[kept]
            ends[role].close()
            self.assert_all(array, 1)
            ends[role] = role(role.__name__)
            for _ in range(4):
                exchange(*ends.values(), 2)
            self.assert_all(array, 1)

    def test_a_view_in_huge_pages_outlives_its_channel(self):
        try:
            sender = self.open(Sender, huge_pages=True)
        except OSError as error:
            self.skipTest(error)
        sender.send_array(large(1))
        with Receiver("test") as receiver:
            array = receiver.receive_array(0)
        self.churn(sender, self.open(Receiver))
        self.assert_all(array, 1)


class Loans(Case):
    def test_a_loan_with_a_view_is_not_sent(self):
        sender, receiver = self.open(Sender, Receiver)
        loan = sender.loan_array(LARGE, "u1")
        part = loan.array[5:]
        self.assertTrue(is_shared(part))
        for call in (lambda: sender.send(loan), lambda: sender.send(loan.view),
                     lambda: sender.send(b"other"), lambda: sender.loan(1)):
            self.assertRaises(BufferError, call)
        self.assertRaises(TimeoutError, receiver.receive, 0)
        part[:] = 7
        del part
        sender.send(loan)
        self.assertEqual(receiver.receive_array(0)[-1], 7)
        self.assertRaisesRegex(ValueError, "sent", lambda: loan.view)
        self.assertRaisesRegex(ValueError, "sent", sender.send, loan)

    def test_a_view_that_outlives_its_block_stops_the_writer(self):
        sender, receiver = self.open(Sender, Receiver)
        with self.assertRaises(BufferError), sender.loan(LARGE) as loan:
            view = loan.view
        self.assertRaisesRegex(BufferError, "dropped loan", sender.send, large(1))
        del view
        sender.send(b"next")
        self.assertEqual(receiver.receive(0), b"next")

    def test_an_exception_drops_the_loan(self):
        sender, receiver = self.open(Sender, Receiver)
        with self.assertRaises(KeyError), sender.loan(10):
            raise KeyError
        with sender.loan(10) as loan:
            loan.view[:2] = b"ok"
            self.assertRaises(ValueError, loan.shorten, 11)
            loan.shorten(2)
            self.assertRaisesRegex(ValueError, "another channel", Sender("other").send, loan)
        self.assertEqual(receiver.receive(0), b"ok")

    def test_a_write_after_the_close_reaches_nobody(self):
        receiver = self.open(Receiver)
        with Sender("test") as sender:
            view = sender.loan(LARGE).view
        self.open(Sender).send(large(1))
        view[:] = bytes(LARGE)
        self.assertTrue(receiver.receive(0) == bytes(large(1)))


if __name__ == "__main__":
    unittest.main()
