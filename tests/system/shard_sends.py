"""Workers send messages between the shards of a ring: fabric/log/outbox.h."""

import errno
import itertools
import json
import os
import pathlib
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import poll, same  # noqa: E402
from cluster import LIMIT_S, NODES, Cluster, until  # noqa: E402
from petalith.queues import LOOK, Client, LeaseError, Output  # noqa: E402

A, B, C = 16, 32, 48  # the first lanes of three of a ring's four shards


def lane(key):
    x = ~key % 2**64
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9 % 2**64
    x = (x ^ x >> 27) * 0x94d049bb133111eb % 2**64
    return (x ^ x >> 31) >> 58


def keys(shard, count=1):
    return list(itertools.islice((k for k in itertools.count(1) if lane(k) // 16 * 16 == shard),
                                 count))


def connect(ring, shard):
    return Client(f"{ring}.{shard}@" + ",".join(f"c/{n}" for n in NODES), timeout=LIMIT_S)


def create(ring, *options):
    nodes.must("ring", "create", ring, "--shards", "4", "--queue", "in", "--queue", "out", *options)
    return [connect(ring, shard) for shard in (A, B, C)]


def send(source, outputs):
    """A failover may end the lease, and then the forward has done nothing."""
    source.queue("in").put(b"cause")
    while True:
        try:
            return source.forward([source.queue("in").take(LIMIT_S)], outputs)
        except LeaseError:
            pass


def start_forward(shard, messages, outputs):
    return shard, shard._start_forward(messages, outputs, 0)


def pause(shard):
    """Pauses the courier as a killed backup does (client/local/cut.h). Returns the end."""
    return json.loads(shard._wait([shard._start(LOOK, flags=8, for_ns=2)]))["until"]


def receive(target, count):
    """Returns the key and the bytes of each message whose acknowledgement has succeeded."""
    got = []
    while len(got) < count:
        messages = target.queue("out").take_many(64, LIMIT_S)
        assert messages, f"only {len(got)} of {count} messages have come"
        try:
            target.ack(messages)
            got += [(message.key, message.data) for message in messages]
        except LeaseError:
            pass
    return got


def open_count(shard, prefix):
    queue = next(one for one in shard.look()["queues"] if one["name"].startswith(prefix))
    return sum(queue[count] for count in ("ready", "leased", "delayed", "behind"))


def is_settled(source, target):
    until("the outbox is empty", lambda: open_count(source, "lanes.") == 0)
    same(open_count(target, "out"), 0)


def by_key(messages):
    return sorted(messages, key=lambda message: message[0])


def a_send_keeps_its_options():
    a, b, _ = create("options", "--size", "1M")
    k1, k2, k3, k4 = keys(B, 4)
    began = time.monotonic()
    send(a, [Output("out", b"late", key=k1, delay=0.5), Output("out", b"", key=k2, expires=600),
             Output("out", b"first", id=k3), Output("out", b"again", id=k3),
             Output("out", b"expired", key=k4, expires=1e-6), Output("out", b"stays")])
    same(by_key(receive(b, 3)), [(0, b"first"), (k1, b"late"), (k2, b"")])
    assert time.monotonic() - began >= 0.5
    same(receive(a, 1), [(0, b"stays")])

    longest = bytes(a.look()["length_max"])
    send(a, [Output("out", longest, key=k1, id=k1, expires=600)])
    same(receive(b, 1), [(k1, longest)])
    try:
        send(a, [Output("out", longest + b"!", key=k1)])
        raise AssertionError("a message that its target refuses was sent")
    except OSError as error:
        same(error.errno, errno.EMSGSIZE)
    is_settled(a, b)


def kill_front(ring):
    os.kill(nodes.front(nodes.await_whole([ring])[ring])["process"], signal.SIGKILL)


def kill_primary(ring):
    node = nodes.await_whole([ring])[ring]
    nodes.kill(node)
    nodes.start(node)


def sends_arrive_once_and_in_order_through_kills():
    a, b, _ = create("kills")
    sent, numbers = [], itertools.count()
    for kill, shard in itertools.product((kill_front, kill_primary), (A, B)):
        nodes.await_whole([f"kills.{A}", f"kills.{B}"])
        for _ in range(10):
            more = [(key, b"%d" % next(numbers)) for key in keys(B, 50) * 5]
            send(a, [Output("out", data, key=key) for key, data in more])
            sent += more
        kill(f"kills.{shard}")
    same(by_key(receive(b, len(sent))), by_key(sent))
    is_settled(a, b)


def a_new_ring_of_the_same_name_has_new_marks():
    nodes.must("ring", "delete", "kills", "--yes")
    a, b, _ = create("kills")
    send(a, [Output("out", b"new", key=key) for key in keys(B, 50)])
    same(len(receive(b, 50)), 50)


def waiting_sends_spill_and_outlast_splits():
    """Both halves of the source deliver them, to both halves of the target."""
    a, b, c = create("deep", "--size", "1M")
    nodes.must("ring", "limit", "deep", "out", "64K")
    sent = [(key, b"%-2000d" % n) for n, key in enumerate(keys(B, 50) * 40)]
    for at in range(0, len(sent), 55):
        send(a, [Output("out", data, key=key) for key, data in sent[at:at + 55]])
    same(a.look()["data_bytes"], 1 << 20)
    send(a, [Output("out", b"passes", key=keys(C)[0])])
    same(len(receive(c, 1)), 1)
    until("the log says why", lambda: any(
        f"sends wait in shard 'deep.{A}' for shard 'deep.{B}': the backlog of the queue" in
        (nodes.place / f"{n}.log").read_text() for n in NODES))
    for shard in (A, B):
        nodes.must("ring", "split", f"deep.{shard}")
    a2, b2 = connect("deep", A + 8), connect("deep", B + 8)
    assert open_count(a, "lanes.") > 1000 and open_count(a2, "lanes.") > 1000
    more = [(key, b"last") for key in keys(B, 50)]
    send(a2, [Output("out", data, key=key) for key, data in more])
    for target, first in ((b, B), (b2, B + 8)):
        wanted = [one for one in sent + more if lane(one[0]) // 8 * 8 == first]
        same(by_key(receive(target, len(wanted))), by_key(wanted))
    is_settled(a, b)
    is_settled(a2, b2)


def a_small_target_grows_for_a_long_send():
    a, b, _ = create("small", "--size", "256K")
    nodes.must("ring", "resize", f"small.{A}", "--size", "1M")
    until("the source has grown", lambda: a.look()["data_bytes"] == 1 << 20)
    key, longest = keys(B)[0], bytes(a.look()["length_max"])
    send(a, [Output("out", longest, key=key), Output("out", b"next", key=key)])
    same(receive(b, 2), [(key, longest), (key, b"next")])
    same(b.look()["data_bytes"], 1 << 20)


def repeated_pauses_do_not_stop_the_sends():
    a, b, _ = create("paused")
    first, key = pause(a), keys(B)[0]
    send(a, [Output("out", b"waits", key=key)])
    until("the send arrives", lambda: pause(a) and open_count(b, "out") == 1)
    assert time.monotonic_ns() >= first
    same(receive(b, 1), [(key, b"waits")])


def sends_that_cannot_spill_do_not_deadlock_shards():
    """Two for each lane fill half of both rings before the first one leaves."""
    a, b, _ = create("clog", "--size", "1M")
    sent = {shard: [(key, bytes(16000)) for key in {lane(k): k for k in keys(to, 200)}.values()] * 2
            for shard, to in ((a, B), (b, A))}
    for shard, sends in sent.items():
        pause(shard)
        for at in range(0, len(sends), 8):
            send(shard, [Output("out", data, key=key) for key, data in sends[at:at + 8]])
    same(by_key(receive(b, 32)), by_key(sent[a]))
    same(by_key(receive(a, 32)), by_key(sent[b]))


def queues_at_their_limits_do_not_deadlock_shards():
    """Each hop changes the shard and the queue."""
    a, b, _ = create("limits", "--size", "1M")
    other, targets = {"in": "out", "out": "in"}, {a: keys(B, 20), b: keys(A, 20)}
    for queue in other:
        nodes.must("ring", "limit", "limits", queue, "64K")
    causes = {shard: [] for shard in targets}
    for shard in targets:
        shard.queue("in").start_put([b"cause"] * 20).result()
        while len(causes[shard]) < 20:
            causes[shard] += shard.queue("in").take_many(20, LIMIT_S)
    forwards = [start_forward(shard, [cause], [Output(queue, b"%-20000d" % 2, key=key)
                                              for queue in other])
                for shard in targets for cause, key in zip(causes[shard], targets[shard])]
    left, deadline = 2 * 20 * 2 * 3, time.monotonic() + LIMIT_S
    while left > 0:
        assert time.monotonic() < deadline, f"{left} turns are left"
        for shard, queue in itertools.product(targets, other):
            for message in poll(shard.queue(queue), 4, 0.01):
                left, hops = left - 1, int(message.data) - 1
                forwards.append(start_forward(shard, [message], [
                    Output(other[queue], b"%-20000d" % hops, key=targets[shard][left % 20])
                ] if hops >= 0 else []))
    for shard, forward in forwards:
        shard._wait([forward])


def waiting_sends_count_for_the_limits():
    a, b, c = create("counted", "--size", "1M")
    for queue in "in", "out":
        nodes.must("ring", "limit", "counted", queue, "64K")
    a.queue("in").start_put([b"cause"] * 100).result()
    key = keys(B)[0]
    for _ in range(100):
        a.forward([a.queue("in").take(LIMIT_S)], [Output("out", bytes(4000), key=key)])
    until("status says why", lambda: f"counted.{A}: the backlog of in is at its limit" in
          nodes.run(nodes.await_whole([f"counted.{A}"])[f"counted.{A}"], "status").stdout)
    puts = [a.queue(queue).start_put([b"waits"]) for queue in ("in", "out")]
    c.queue("in").put(b"passes")
    same((a.queue("in").take(0.2), a.queue("out").take(0.2)), (None, None))
    same(len(receive(b, 100)), 100)
    for put in puts:
        put.result()


def sends_for_a_removed_queue_hold_up_no_others():
    a, b, _ = create("removed", "--size", "1M", "--queue", "old")
    nodes.must("ring", "limit", "removed", "old", "1K")
    sent = [(key, b"%d" % n) for n, key in enumerate(keys(B, 10) * 10)]
    b.queue("old").put(bytes(2000))
    until("the limit is reached", lambda: "the backlog of old is at its limit" in
          nodes.run(nodes.await_whole([f"removed.{B}"])[f"removed.{B}"], "status").stdout)
    send(a, [Output(queue, data, key=key) for key, data in sent for queue in ("old", "out")])
    send(a, [Output("old", b"alone", key=keys(B, 40)[-1])] * 200)
    nodes.must("ring", "remove", "removed", "old", "--yes")
    same(by_key(receive(b, len(sent))), by_key(sent))
    is_settled(a, b)


def a_full_target_delays_no_other():
    a, b, c = create("full", "--size", "4M")
    sent = [(key, b"%-100d" % n) for n, key in enumerate(keys(B, 100) * 170)]
    for at in range(0, len(sent), 200):
        send(a, [Output("out", data, key=key) for key, data in sent[at:at + 200]])
    for key in keys(C, 20):
        send(a, [Output("out", b"passes", key=key)])
        same(receive(c, 1), [(key, b"passes")])
    assert open_count(a, "lanes.") > 4096, "the slots of the outbox were never short"
    same(by_key(receive(b, len(sent))), by_key(sent))
    is_settled(a, b)


def full_shards_that_send_to_each_other_go_on():
    a, b, _ = create("cycle", "--size", "256K")
    hops, left, puts = 4, 0, []
    for shard, first in ((a, A), (b, B)):
        puts += [shard.queue("out").start_put([b"%-300d" % hops] * 20, key=key)
                 for key in keys(first, 40)]
        left += 800 * (hops + 1)
    until("both are full", lambda: not puts[39].done() and not puts[79].done() and
          min(open_count(a, "out"), open_count(b, "out")) >= 200)
    targets = {a: itertools.cycle(keys(B, 40)), b: itertools.cycle(keys(A, 40))}
    deadline = time.monotonic() + LIMIT_S
    while left > 0:
        assert time.monotonic() < deadline, f"{left} turns are left"
        for shard in (a, b):
            messages = poll(shard.queue("out"), 16, 0.01)
            left -= len(messages)
            shard.forward(messages, [
                Output("out", b"%-300d" % (int(message.data) - 1), key=next(targets[shard]))
                for message in messages if int(message.data) > 0])
    is_settled(a, b)
    is_settled(b, a)


os.mkdir("c")
with Cluster(sys.argv[1], os.path.abspath("c")) as nodes:
    a_send_keeps_its_options()
    sends_arrive_once_and_in_order_through_kills()
    a_new_ring_of_the_same_name_has_new_marks()
    waiting_sends_spill_and_outlast_splits()
    a_small_target_grows_for_a_long_send()
    repeated_pauses_do_not_stop_the_sends()
    sends_that_cannot_spill_do_not_deadlock_shards()
    queues_at_their_limits_do_not_deadlock_shards()
    waiting_sends_count_for_the_limits()
    sends_for_a_removed_queue_hold_up_no_others()
    nodes.must("spill", "off")
    a_full_target_delays_no_other()
    full_shards_that_send_to_each_other_go_on()
