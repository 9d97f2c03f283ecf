"""Typed messages, batches, history, events and wait sets."""

import asyncio
import errno
import faulthandler
import json
import os
import resource
import struct
import subprocess
import unittest

from common import LARGE, LIMIT_S, Case, die, fork, large, numpy, waiting
from tasks import run

import petalith
from petalith import Caller, Publisher, Receiver, Sender, Server, Subscriber, Type, WaitSet, aio

QUOTE = [("symbol", "S5"), ("price", "f8")]


class Records(Case):
    def test_a_reader_declares_nothing_and_follows_versions(self):
        receiver, untyped = self.open(Receiver, Sender)
        self.assertIsNone(receiver.message_type)
        self.assertRaisesRegex(ValueError, "no type", untyped.send_record, {})
        old = self.open(Sender, message_type=QUOTE)
        untyped.send_record({"price": 1.5})
        self.assertEqual(receiver.receive_record(0).item(), (b"", 1.5))
        new = self.open(Sender, message_type=QUOTE + [("best", [("size", "u2")], 2)])
        new.send_record((b"ACME", 2.5, [(1,), (2,)]))
        self.assertEqual(receiver.receive_record(0).best["size"].tolist(), [1, 2])
        old.send_record((b"OLD", 3.5))
        self.assertEqual(next(receiver.records(0)).dtype.names, ("symbol", "price"))
        untyped.send(b"x")
        self.assertRaisesRegex(ValueError, "has 1 bytes", receiver.receive_record, 0)

    def test_an_appended_field_changes_nothing_for_undeclared_programs(self):
        receiver, untyped = self.open(Receiver, Sender)
        self.open(Sender, message_type=QUOTE)
        self.open(Sender, message_type=[("symbol", "u1", 5), ("price", "f8"), ("more", "i8")])
        untyped.send_record(("ACME", 1.5))
        self.assertEqual(receiver.receive_record(0).item(), (b"ACME", 1.5, 0))

    def test_another_type_fails_at_the_open(self):
        self.open(Sender, message_type=QUOTE)
        for other, words in (([("symbol", "S5"), ("price", "i8")], "'price' is float64 at byte 8"),
                             (Type("Quote", "flatbuffer"), "encoding")):
            with self.assertRaisesRegex(OSError, words) as caught:
                Receiver("test", message_type=other)
            self.assertEqual(caught.exception.errno, errno.EPROTOTYPE)

    def command(self, *words):
        return subprocess.run([os.environ["PETAL"], "channel", "send", "test", *words],
                              stderr=subprocess.DEVNULL).returncode

    def test_json_gives_the_same_structs_in_any_order_of_starts(self):
        texts = ['{"price": 1.2500}', '{"symbol": "\\u00e9\\n"}', " " * 100000 + '{"price": -2e3}']
        wanted = [(b"", 1.25), ("\xe9\n".encode(), 0), (b"", -2000), (b"", 4)]
        for options in ({}, {"shared": True}, {"message_type": QUOTE}, {"alignment": 256}):
            for place in range(len(texts) + 1):
                self.assertEqual([self.command(text) for text in texts[:place]], [0] * place)
                with Sender("test", message_type=QUOTE):
                    self.assertFalse(any(self.command(text) for text in texts[place:]))
                    with Sender("test") as last:
                        last.send_record({"price": 4})
                with Receiver("test", **options) as receiver:
                    got = [receiver.receive_record(0) for _ in wanted]
                    self.assertEqual([record.item() for record in got], wanted)
                    del got

    def test_a_typed_receiver_converts_earlier_json_in_batches_and_again(self):
        self.command('{"price": 1}', '{"price": 2}', '{"price": 3}')
        if (child := os.fork()) == 0:
            receiver = Receiver("test", message_type=QUOTE, shared=True)
            os._exit(len(receiver.receive(0)))
        os.waitpid(child, 0)
        receiver, got = self.open(Receiver, message_type=QUOTE), []
        while len(got) < 3:
            got += receiver.receive_many(8, LIMIT_S)
        self.assertEqual(sorted(struct.unpack("d", each[-8:])[0] for each in got), [1, 2, 3])

    def test_text_in_the_hand_of_a_pool_is_like_unread_text(self):
        for text in ("sixteen letters!", '{"price": 1.2500}', " " * 100000 + '{"price": 1.25}'):
            self.command(text)
            if (child := os.fork()) == 0:
                receiver = Receiver("test", shared=True)
                os._exit(len(receiver.receive(0)))
            os.waitpid(child, 0)
            if "price" in text:
                with Receiver("test", message_type=QUOTE) as receiver:
                    self.assertEqual(receiver.receive_record(0).price, 1.25)
                continue
            self.assertRaisesRegex(OSError, "no JSON of", Receiver, "test", message_type=QUOTE)
            with Receiver("test") as receiver:
                self.assertEqual(receiver.receive(0), text.encode())

    def test_a_command_that_waits_for_space_lets_the_struct_in(self):
        with Sender("test", ring_bytes=4096), subprocess.Popen(
                [os.environ["PETAL"], "channel", "send", "test",
                 *(f'{{"price": {i}}}' for i in range(1000))], stderr=subprocess.PIPE) as command:
            self.addCleanup(command.kill)
            self.assertIn(b"waiting", command.stderr.readline())
            try:
                receiver = self.open(Receiver, message_type=QUOTE)
            except OSError:
                command.kill()
                raise
            for i in range(1000):
                self.assertEqual(receiver.receive_record(LIMIT_S).price, i)

    def test_other_text_is_refused_in_any_order_of_starts(self):
        for text in ("sixteen letters!", "", '{"size": 1}', '{"price": 1,}', '{"price": 01}',
                     '{"price": 1} x', '{"price": 1, "price": 1}', '{"symbol": "\\ud800"}',
                     '{"price": 1e999}', '{"symbol": "a'):
            with Receiver("test", message_type=QUOTE):
                self.assertEqual(self.command(text), 1, text)
            self.command("{}", text)
            self.assertRaisesRegex(OSError, "no JSON of", Receiver, "test", message_type=QUOTE)
            with Receiver("test", message_type=Type("Quote", "json")) as receiver:
                self.assertEqual([receiver.receive(0), receiver.receive(0)], [b"{}", text.encode()])

    def test_text_is_no_record_for_a_receiver_that_was_there_before_the_type(self):
        idle = self.open(Receiver)
        self.command('{"price": 1.2500}')
        self.open(Sender, message_type=QUOTE).send_record({"price": 2})
        self.assertRaisesRegex(ValueError, "no type", idle.receive_record, 0)
        self.assertEqual(idle.receive_record(0).price, 2)

    def test_json_that_was_published_before_any_type_is_converted_or_no_record(self):
        slow, fast = self.open(Subscriber, Subscriber)
        with subprocess.Popen([os.environ["PETAL"], "channel", "publish", "test"], bufsize=0,
                              stdin=subprocess.PIPE) as feed:
            feed.stdin.write(b'sixteen letters!\n{"price": 1.2500}\n')
            fast.receive(LIMIT_S)
            fast.receive(LIMIT_S)
            late = [self.open(Subscriber, message_type=QUOTE, **options)
                    for options in ({"replay": True}, {"history": 4, "lossless": True}, {})]
            for subscriber in late[:2]:
                self.assertEqual((subscriber.receive_record(0).price, subscriber.lost), (1.25, 0))
            feed.stdin.write(b'{"price": 2}\n')
            for subscriber in (fast, *late):
                self.assertEqual(subscriber.receive_record(LIMIT_S).price, 2)
        for _ in range(2):
            self.assertRaisesRegex(ValueError, "no type", slow.receive_record, 0)
        self.assertEqual(slow.receive_record(0).price, 2)

    def test_a_call_waits_for_the_type_of_its_server(self):
        with subprocess.Popen([os.environ["PETAL"], "channel", "call", "test", '{"price": 1.2500}'],
                              stderr=subprocess.PIPE, stdout=subprocess.DEVNULL) as caller:
            self.assertIn(b"still waiting", caller.stderr.readline())
            request = self.open(Server, message_type=QUOTE).receive(LIMIT_S)
            self.assertEqual(request.record.price, 1.25)
            request.reply(b"")
        self.assertEqual(caller.returncode, 0)

    def test_a_large_record_is_read_in_place(self):
        subscriber = self.open(Subscriber)
        self.open(Publisher, message_type=[("pixels", "u1", LARGE)]).send_record({"pixels": 7})
        pixels = subscriber.receive_record(0).pixels
        self.assertEqual((pixels[-1], pixels.flags.writeable), (7, False))
        with open("/proc/self/maps", encoding="utf-8") as maps:
            spans = [line.split()[0].split("-") for line in maps if self.folder in line]
        self.assertTrue(any(int(a, 16) <= pixels.ctypes.data < int(b, 16) for a, b in spans))

    @unittest.skipUnless(os.environ.get("PETAL"), "this build has no petal")
    def test_petal_channel_prints_and_reads_each_kind_of_field(self):
        fields = [("text", "S4"), ("flag", "?"), ("big", ">i2"), ("most", "u8"),
                  ("points", [("x", "f4")], 2)]
        sender = self.open(Sender, message_type=fields)
        sender.send_record((b'"\n\\z', True, -2, 2**64 - 1, [(0.1,), (numpy.inf,)]))
        sender.send(b"old\0")
        lines = subprocess.check_output([os.environ["PETAL"], "channel", "receive", "test",
                                         "--count=2"]).splitlines()
        self.assertEqual(list(map(json.loads, lines)), [
            {"text": '"\n\\z', "flag": True, "big": -2, "most": str(2**64 - 1),
             "points": [{"x": 0.1}, {"x": "inf"}]}, {"text": "old"}])

        receiver, send = self.open(Receiver), [os.environ["PETAL"], "channel", "send", "test"]
        subprocess.run([*send, lines[0]], check=True)
        sender.send_record(json.loads(lines[0]) | {"most": 2**64 - 1})
        self.assertEqual(receiver.receive(0), receiver.receive(0))
        for wrong in ("text", "[]", '{"big": 32768}', '{"big": -32769}', '{"most": -1}',
                      '{"flag": 1}', '{"text": "12345"}', '{"points": [{"y": 1}]}',
                      '{"points": [{}, {}, {}]}', '{"points": [{"x": 1e40}]}'):
            done = subprocess.run([*send, wrong], capture_output=True, text=True)
            self.assertEqual((done.returncode, done.stderr.count("message 1")), (1, 1), wrong)
        self.assertRaises(TimeoutError, receiver.receive, 0)

    @unittest.skipUnless(os.environ.get("PETAL"), "this build has no petal")
    def test_petal_channel_sends_what_it_has_printed(self):
        fields = [("texts", "S3", 2), ("raw", "S2"), ("zero", "f8")]
        sender, command = self.open(Sender, message_type=fields), [os.environ["PETAL"], "channel"]
        for _ in range(2):
            sender.send_record((["a", "\xe9"], b"\xff", -0.0))
        line = subprocess.check_output([*command, "receive", "test", "--count=1"])
        subprocess.run([*command, "send", "test"], input=line, check=True)
        receiver = self.open(Receiver)
        self.assertEqual(receiver.receive(0), receiver.receive(0))

    def test_no_field_is_hidden_or_changed(self):
        fields = [("size", "u1"), ("data", "S2"), ("item", [("max", "f4")]), ("all", "u8", 2)]
        sender, receiver = self.open(Sender, Receiver, message_type=fields)
        for wrong in ({"size": 300}, {"size": -1}, {"size": 1.7}, {"data": "abc"}, {"data": 1},
                      {"item": (1e40,)}, {"all": [1, 2**64]}, {"other": 1}, (1,) * 5):
            self.assertRaises(ValueError, sender.send_record, wrong)
        sender.send_record((100, "ab", (2.5,), [1, 2**64 - 1]))
        sender.send_record(receiver.receive_record(0))
        got = receiver.receive_record(0)
        self.assertEqual((got.size, got.data, got.item.max, got.all.tolist()),
                         (100, b"ab", 2.5, [1, 2**64 - 1]))
        self.assertIn("2.5", repr(got))

    def test_padding_bytes_and_arrays_of_structs(self):
        fields = [("tag", "u1", 4), ("_r", "i4"), ("levels", [("size", "i4")], 2)]
        sender, receiver = self.open(Sender, Receiver, message_type=fields)
        for wrong in (b"ab", (b"ab",), {"tag": [1]}, {"tag": b"abcde"}):
            self.assertRaises(ValueError, sender.send_record, wrong)
        sender.send_record((b"ab", [(7,), (8,)]))
        got = receiver.receive_record(0)
        self.assertEqual((bytes(got.tag), got.levels[1].size), (b"ab\0\0", 8))

    def test_requests_and_answers(self):
        server = self.open(Server, message_type=QUOTE, answer_type=[("total", "f8")])
        answer = waiting(self.open(Caller).call_record, {"price": 2}, LIMIT_S)
        request = server.receive(LIMIT_S)
        request.reply_record([3 * request.record.price])
        self.assertEqual(answer.result(LIMIT_S).total, 6)


class Streams(Case):
    def test_a_subscriber_cannot_change_a_frame_for_others(self):
        publisher, subscriber = self.open(Publisher, Subscriber)
        publisher.send_array(large(1))

        def scribble():
            faulthandler.disable()
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
            other = Subscriber("test", history=1)
            frame = other.receive_array(0)
            try:
                numpy.add.at(frame, [0], 1)
            except ValueError:  # a later numpy checks by itself
                die()

        self.assertLess(fork(scribble)(), 0)
        self.assertEqual(subscriber.receive_array(0)[0], 1)

    def test_a_batch_comes_again_as_a_whole(self):
        sender, items = self.open(Sender), [b"%d" % number for number in range(100)]
        self.assertEqual(sender.send_many(items), 100)
        with self.assertRaises(KeyError), Receiver("test") as receiver:
            self.assertEqual(receiver.receive_many(10), items[:10])
            raise KeyError
        receiver = self.open(Receiver)
        found = receiver.receive_many(1000, 0)
        self.assertTrue(receiver.again)
        while len(found) < 100:
            found += receiver.receive_many(timeout=0)
        self.assertEqual(found, items)
        self.assertRaises(TypeError, sender.send_many, [b"", "text"])
        self.assertLess(sender.send_many([bytes(1000)] * 1000, 0), 1000)
        self.assertRaises(TimeoutError, sender.send_many, [bytes(1000)], 0)

    def test_options(self):
        publisher = self.open(Publisher, history=3, fixed=True, alignment=4096)
        newest = self.open(Subscriber, newest=True)
        publisher.send_many([b"a", b"b", b"c"])
        self.assertEqual((newest.receive(0), newest.lost), (b"c", 2))
        self.assertEqual(self.open(Subscriber, history=2).receive(0), b"b")
        self.assertRaises(OSError, publisher.loan, 16 * LARGE)
        self.assertEqual(numpy.frombuffer(publisher.loan(8).view).ctypes.data % 4096, 0)
        self.assertRaises(OSError, Subscriber, "test", history=-1)

    def test_a_wait_set_reports_messages_and_events(self):
        with Receiver("idle") as idle, Receiver("test") as receiver:
            channels = WaitSet([idle])
            channels.add(receiver, events=True)
            self.assertRaises(TimeoutError, channels.wait, 0.01)
            sender = Sender("test")
            self.assertTrue(channels.wait(LIMIT_S).has_event)
            self.assertEqual(receiver.next_event(0)[:4], (True, 1, 1, os.getpid()))
            ready = waiting(channels.wait, LIMIT_S)
            self.assertEqual(idle.peers, 0)
            sender.send(b"x")
            self.assertEqual(ready.result(LIMIT_S).channel.receive(0), b"x")
            sender.abort()
            self.assertFalse(receiver.next_event(LIMIT_S).joined)
            channels.remove(receiver)
            ready = waiting(channels.wait)
        self.assertRaises(petalith.ClosedError, ready.result, LIMIT_S)

    def test_a_wait_set_reports_an_answer_that_another_request_has_collected(self):
        caller, server = self.open(Caller, Server)
        with Receiver("busy") as busy, Sender("busy") as sender:
            channels = WaitSet([caller, busy])
            for is_busy in False, True:
                if is_busy:
                    sender.send(b"x")
                first, second = caller.ask(b"1"), caller.ask(b"2")
                server.receive(0).reply(b"one")
                self.assertFalse(second.done())
                self.assertIn(caller, [channels.wait(0).channel for _ in range(1 + is_busy)])
                self.assertEqual(first.result(0), b"one")
                if not is_busy:
                    self.assertRaises(TimeoutError, channels.wait, 0)
                second.cancel()

    @run
    async def test_asyncio(self):
        publisher = self.open(aio.Publisher, message_type=QUOTE)
        event = asyncio.create_task(publisher.next_event())
        await asyncio.sleep(0)
        subscriber = self.open(aio.Subscriber, lossless=True)
        self.assertTrue((await event).joined)
        await publisher.send_record({"price": 4})
        self.assertEqual((await subscriber.receive_record()).price, 4)
        await publisher.send_many([b"a", b"b"])
        self.assertEqual(await subscriber.receive_many(), [b"a", b"b"])


if __name__ == "__main__":
    unittest.main()
