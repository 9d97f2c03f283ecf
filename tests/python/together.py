"""Threads, signals, children and deaths."""

import concurrent.futures
import multiprocessing
import os
import signal
import subprocess
import sys
import threading
import unittest

from common import LARGE, LIMIT_S, Case, die, fork, large, waiting

import petalith
from petalith import Caller, Publisher, Receiver, Sender, Server, Subscriber


def greet(sender):
    with sender:
        sender.send(b"%d" % os.getpid())


class Waits(Case):
    def waits(self):
        """Each call that waits for ever, with its channel."""
        sender = Sender("full", ring_bytes=4096, arena_bytes=LARGE)
        sender.send(large(1))
        sender.send(large(2))
        self.fill(sender)
        yield sender, lambda: sender.send(bytes(1000))
        lender = Sender("full")
        yield lender, lambda: [lender.send(lender.loan(LARGE)) for _ in range(9)]
        for role in (Receiver, Subscriber, Server):
            channel = role(role.__name__, spin=role is Subscriber)
            yield channel, channel.receive
        caller = Caller("call")
        yield caller, lambda: caller.call(b"")
        asker = Caller("ask")
        yield asker, lambda: [asker.ask(b"") for _ in range(300)]
        publisher = Publisher("alone")
        yield publisher, publisher.wait_for_peers

    def test_ctrl_c_ends_each_wait(self):
        self.addCleanup(signal.signal, signal.SIGALRM,
                        signal.signal(signal.SIGALRM, signal.default_int_handler))
        for _, wait in self.waits():
            with self.assertRaises(KeyboardInterrupt):
                signal.setitimer(signal.ITIMER_REAL, 0.02)
                wait()

    def test_an_interrupted_call_reaches_no_server(self):
        self.addCleanup(signal.signal, signal.SIGALRM,
                        signal.signal(signal.SIGALRM, signal.default_int_handler))
        caller, server = self.open(Caller, Server)
        with self.assertRaises(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, 0.02)
            caller.call(b"")
        self.assertRaises(TimeoutError, server.receive, 0)

    def test_a_close_ends_each_wait(self):
        for channel, wait in self.waits():
            threading.Timer(0.02, channel.close).start()
            self.assertRaises(petalith.ClosedError, wait)

    def test_a_signal_handler_may_use_the_channel(self):
        receiver = self.open(Receiver)
        self.addCleanup(signal.signal, signal.SIGALRM,
                        signal.signal(signal.SIGALRM, lambda *_: receiver.close()))
        signal.setitimer(signal.ITIMER_REAL, 0.02)
        self.assertEqual(list(receiver), [])

    def test_the_interpreter_ends_during_a_wait(self):
        subprocess.run([sys.executable, "-c", """if 1:
            import petalith, threading, time
            class Owner:
                def __del__(self):
                    self.receiver.close()
            owner = Owner()
            owner.receiver = petalith.Receiver("test")
            threading.Thread(target=owner.receiver.receive, daemon=True).start()
            time.sleep(0.01)
        """], check=True, timeout=LIMIT_S)


class Threads(Case):
    def setUp(self):
        super().setUp()
        self.pool = concurrent.futures.ThreadPoolExecutor(8)
        self.addCleanup(self.pool.shutdown)

    def test_threads_share_both_ends_of_a_queue(self):
        sender, receiver = self.open(Sender, Receiver, ring_bytes=4096)

        def send(number):
            if number % 7:
                sender.send(b"%4d" % number * (100000 if number % 50 == 1 else 50), LIMIT_S)
                return
            with sender.loan(5000, LIMIT_S) as loan:
                loan.view[:] = b"%4d" % number * 1250

        def receive():
            views = (bytes(receiver.receive_view(LIMIT_S)) for _ in range(250))
            return [int(data[:4]) for data in views if data == data[:4] * (len(data) // 4)]

        readers = [self.pool.submit(receive) for _ in range(4)]
        list(self.pool.map(send, range(1000)))
        self.assertEqual(sorted(sum((each.result() for each in readers), [])), list(range(1000)))

    def test_workers_answer_while_the_server_waits(self):
        caller, server = self.open(Caller, Server)
        slow = waiting(caller.call, b"slow")
        held = server.receive(LIMIT_S)
        with concurrent.futures.ThreadPoolExecutor(3) as workers:
            serving = waiting(lambda: [workers.submit(each.reply, each.data) for each in server])
            datas = [b"%d" % number * (70000 if number % 50 == 0 else 1) for number in range(400)]
            answers = self.pool.map(lambda data: caller.call(data, LIMIT_S), datas)
            self.assertTrue(list(answers) == datas)
            held.reply(b"at last")
            self.assertEqual(slow.result(LIMIT_S), b"at last")
            server.close()
            self.assertEqual([each.result() for each in serving.result(LIMIT_S)], [None] * 400)

    def test_the_wait_of_one_thread_delays_no_timeout_of_another(self):
        receiver = self.open(Receiver)
        first = waiting(receiver.receive)
        self.assertRaises(TimeoutError, receiver.receive, 0.01)
        self.assertRaises(TimeoutError, receiver.wait_for_peers, 1, 0.02)
        self.open(Sender).send(b"x")
        self.assertEqual(first.result(LIMIT_S), b"x")

    def test_a_request_is_released_while_another_thread_waits(self):
        caller, server = self.open(Caller, Server)
        asked = caller.ask(b"")
        request = server.receive(0)
        waiting(server.receive)
        del request
        self.assertRaises(petalith.NoAnswerError, asked.result, LIMIT_S)

    def test_the_loan_of_another_thread_is_waited_for(self):
        sender, receiver = self.open(Sender, Receiver)
        with sender.loan(1) as loan:
            loan.view[0] = ord("1")
            self.assertRaisesRegex(TimeoutError, "loan",
                                   self.pool.submit(sender.send, b"0", 0.01).result)
            second = waiting(sender.send, b"2")
        second.result(LIMIT_S)
        self.assertEqual(receiver.receive(0) + receiver.receive(0), b"12")


class Processes(Case):
    def test_multiprocessing_passes_a_channel(self):
        sender, receiver = self.open(Sender, Receiver)
        for method in ("fork", "spawn"):
            child = multiprocessing.get_context(method).Process(target=greet, args=(sender,))
            child.start()
            self.assertEqual(int(receiver.receive(LIMIT_S)), child.pid)
            child.join()
            sender.send(b"parent")
            self.assertEqual((child.exitcode, receiver.receive(0)), (0, b"parent"))

    def test_a_child_takes_over_a_reader_that_the_parent_has_closed(self):
        sender, receiver = self.open(Sender, Receiver)
        sender.send(b"x")
        wait, go = os.pipe()
        status = fork(lambda: (os.read(wait, 1), self.assertEqual(receiver.receive(0), b"x")))
        receiver.close()
        os.write(go, b"x")
        self.assertEqual(status(), 0)

    def test_a_child_leaves_the_parent_alone(self):
        caller, server = self.open(Caller, Server)
        asked = caller.ask(b"")
        request = server.receive(0)
        serving = waiting(server.receive)

        def child():
            self.assertRaises(petalith.ClosedError, request.reply, b"child")
            self.assertRaises(petalith.ClosedError, asked.result)
            with self.assertRaises(OSError) as caught:
                server.receive(0)
            self.assertEqual(caught.exception.errno, petalith.ETAKEN)
            request.drop()
            server.close()
            caller.close()

        self.assertEqual(fork(child)(), 0)
        request.reply(b"parent")
        self.assertEqual(asked.result(0), b"parent")
        caller.ask(b"more")
        self.assertEqual(serving.result(LIMIT_S).data, b"more")

    def test_a_killed_receiver_loses_nothing(self):
        sender = self.open(Sender)
        for number in range(3):
            sender.send(large(number))

        def child():
            receiver = Receiver("test")
            for view in receiver.views(0):
                if view[0] == 1:
                    die()

        self.assertEqual(fork(child)(), -signal.SIGKILL)
        receiver = self.open(Receiver)
        self.assertEqual([(receiver.receive(0)[0], receiver.again) for _ in range(2)],
                         [(1, True), (2, False)])

    def test_a_killed_publisher_sends_no_half_frame(self):
        subscriber = self.open(Subscriber)

        def child():
            publisher = Publisher("test")
            publisher.send_array(large(1))
            with publisher.loan_array(LARGE, "u1") as loan:
                loan.array[:100] = 2
                die()

        self.assertEqual(fork(child)(), -signal.SIGKILL)
        self.open(Publisher).send_array(large(3))
        self.assertEqual([subscriber.receive_array(LIMIT_S).max() for _ in range(2)], [1, 3])

    def test_a_call_outlives_its_server(self):
        asked = self.open(Caller).ask(b"work")

        def child():
            with Server("test") as server:
                for _ in server:
                    die()

        self.assertEqual(fork(child)(), -signal.SIGKILL)
        request = self.open(Server).receive(LIMIT_S)
        request.reply(b"again" if request.again else b"first")
        self.assertEqual(asked.result(LIMIT_S), b"again")


if __name__ == "__main__":
    unittest.main()
