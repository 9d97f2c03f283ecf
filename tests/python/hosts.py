"""Channels between two folders, each with a router."""

import asyncio
import errno
import os
import socket
import subprocess
import unittest

from common import LIMIT_S, Case

from petalith import Publisher, Receiver, Sender, Subscriber, aio

FIELDS = [("a", "i8"), ("b", "i8")]
TEXT = '{"a": 1, "b": 2}'  # as long as the struct


@unittest.skipUnless(os.environ.get("PETAL"), "this build has no petal")
class Hosts(Case):
    def setUp(self):
        super().setUp()
        self.far = self.folder + "/far"
        # The socket stays bound, so that no other program gets the far router's port.
        reserved = self.enterContext(socket.socket())
        reserved.bind(("127.0.0.1", 0))
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.address = "%s:%d" % reserved.getsockname()
        self.assertEqual(self.petal("router", "key", self.folder + "/key"), 0)
        self.start("near", "--peer", "far=" + self.address)

    def petal(self, *words):
        return subprocess.run([os.environ["PETAL"], *words], capture_output=True,
                              check=False).returncode

    def start(self, node, *words):
        router = self.enterContext(subprocess.Popen(
            [os.environ["PETAL"], "router", "--node", node, "--key", self.folder + "/key", *words],
            stderr=subprocess.PIPE))
        self.addCleanup(router.kill)
        return router

    def start_far(self):
        router = self.start("far", "--folder", self.far, "--listen", self.address, "--export", "*")
        self.assertIn(b"listening", router.stderr.readline())

    def test_a_waiting_flush_holds_up_no_send_of_another_task(self):
        async def work():
            async with aio.Sender("test@far") as sender:
                await sender.send(b"1")
                flushing = asyncio.create_task(sender.flush())
                for _ in range(4):
                    await asyncio.sleep(0)
                await sender.send(b"2")
                with self.assertRaises(TimeoutError):
                    await sender.flush(0.01)
                self.assertFalse(flushing.done())
                self.start_far()
                await flushing

        asyncio.run(asyncio.wait_for(work(), LIMIT_S / 2))
        receiver = self.open(Receiver, folder=self.far)
        self.assertEqual([receiver.receive(0), receiver.receive(0)], [b"1", b"2"])

    def test_json_that_has_arrived_becomes_the_later_struct(self):
        self.start_far()
        self.assertEqual(self.petal("channel", "send", "test@far", TEXT), 0)
        receiver = self.open(Receiver, folder=self.far, message_type=FIELDS)
        self.assertEqual(receiver.receive_record(0).item(), (1, 2))

    def test_json_becomes_the_struct_of_a_later_far_sender(self):
        self.start_far()
        self.assertEqual(self.petal("channel", "send", "test", TEXT, "--folder", self.far), 0)
        with Sender("test@far", message_type=FIELDS) as sender:
            sender.send_record({"a": 3})
            sender.flush(LIMIT_S)
            self.assertEqual(self.petal("channel", "send", "test", TEXT, "--folder", self.far), 0)
        receiver = self.open(Receiver, folder=self.far)
        self.assertEqual([receiver.receive_record(0).a for _ in range(3)], [1, 3, 1])

    def test_json_for_all_nodes_becomes_the_struct_of_each_subscriber(self):
        self.start_far()
        self.assertEqual(self.petal("channel", "send", "up@far", "x"), 0)
        publish = ("channel", "publish", "test@*", "--folder", self.far)
        typed = Subscriber("test@*", folder=self.far, message_type=FIELDS)
        plain = Subscriber("test@*", folder=self.far)
        with typed, plain:
            self.assertEqual(self.petal(*publish, TEXT, TEXT), 0)
            self.assertEqual(plain.receive(LIMIT_S), TEXT.encode())
            with Publisher("test@*", folder=self.far, message_type=FIELDS) as publisher:
                publisher.send_record((3, 4))
                publisher.flush(LIMIT_S)
            self.assertEqual(self.petal(*publish, '{"a": 5, "b": 6}'), 0)
            self.assertEqual([typed.receive_record(LIMIT_S).a for _ in range(4)], [1, 1, 3, 5])
            self.assertRaisesRegex(ValueError, "no type", plain.receive_record, LIMIT_S)
            self.assertEqual([plain.receive_record(LIMIT_S).a for _ in range(2)], [3, 5])
            self.assertEqual(self.petal(*publish, "sixteen letters!", TEXT), 0)
            self.assertEqual((typed.receive_record(LIMIT_S).a, typed.lost), (1, 1))

    def test_text_that_has_not_left_waits_for_a_receiver_without_a_struct(self):
        self.assertEqual(self.petal("channel", "send", "test@far", TEXT, "--timeout", "0.1"), 1)
        typed = self.open(Receiver, folder=self.far, message_type=FIELDS)
        self.start_far()
        with self.assertRaises(OSError) as refusal, Sender("test@far") as sender:
            sender.flush(LIMIT_S)
        self.assertEqual(refusal.exception.errno, errno.EPROTOTYPE)
        self.assertRaises(TimeoutError, typed.receive, 0)
        typed.close()
        self.assertEqual(self.open(Receiver, folder=self.far).receive(LIMIT_S), TEXT.encode())


if __name__ == "__main__":
    unittest.main()
