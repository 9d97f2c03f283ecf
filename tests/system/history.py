"""The cases of history.sh. Each ring has 1 MiB, and most have a history of many times that."""

import asyncio
import base64
import contextlib
import ctypes
import datetime
import glob
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
import cluster  # noqa: E402
from checks import Failed, same  # noqa: E402
from cluster import LIMIT_S, NODES, until  # noqa: E402
from petalith.queues import AsyncClient, Client, ExpiredError, SealError  # noqa: E402

PETAL, *chosen = sys.argv[1:]
DEEP = 3000  # messages of 1 KiB
DIRS = ",".join(os.path.abspath(f"c/{n}") for n in NODES)


def fails(kind, call):
    try:
        call()
    except kind as error:
        return str(error)
    raise AssertionError(f"expected {kind.__name__}")


def petal(*words, status=0):
    ran = subprocess.run([PETAL, *words], text=True, capture_output=True, timeout=LIMIT_S,
                         check=False)
    assert ran.returncode == status, f"{ran!r:.2000}"
    return ran.stderr if status else ran.stdout


def client(ring):
    return Client(f"{ring}@{DIRS}", timeout=LIMIT_S)


def create(ring, keep):
    one = client(ring)
    one.create(f"{ring}:keep={keep}", size=1 << 20, level="disk2")
    return one


def plan(ring, more=""):
    pathlib.Path(f"{ring}.ini").write_text(
        f"[pipeline]\nring = {ring}\nqueues = {ring}\nnodes = {DIRS}\n{more}")
    return f"{ring}.ini"


def put(queue, numbers):
    queue.put_many(b"%08d" % n * 128 for n in numbers)


def numbers(messages):
    found = [bytes(each.data) for each in messages]
    assert all(data == data[:8] * 128 for data in found)
    return [int(data[:8]) for data in found]


def take(one, queue, count):
    found = []
    while len(found) < count:
        messages = one.queue(queue).take_many(min(64, count - len(found)), LIMIT_S)
        assert messages, f"only {len(found)} of {count} messages came"
        one.ack(messages)
        found += messages
    return found


def led(ring):
    """The ring's status at its primary."""
    return until("the ring is open", lambda: next(
        (found for n in nodes.running
         if (found := nodes.rings(n).get(ring, {})).get("hands_out") and found.get("queues")),
        None))


def packs(n):
    """Path.glob() would fail on a folder that the node deletes meanwhile."""
    return sorted(map(pathlib.Path, glob.glob(f"c/{n}/packs/*/*")))


def await_packs(expected):
    def left():
        return [path for n in NODES for path in packs(n)]

    with contextlib.suppress(Failed):
        until("the packs are deleted", lambda: left() == expected)
        return
    raise Failed(f"the nodes keep the packs {left()!r:.2000}, expected {expected}")


def delete(ring, leaves=()):
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", ring, "--yes").returncode == 0)
    await_packs(list(leaves))


def reads():
    """Done messages are read from each kind of position, with the names that they had."""
    with create("log", "1d") as one:
        queue = one.queue("log")
        same(list(queue.read()), [])
        put(queue, range(DEEP))
        taken = take(one, "log", DEEP)
        middle = time.time()
        queue.put(b"\xff\0", key=7)
        *records, last = queue.read()
        same(numbers(records), list(range(DEEP)))
        same(sorted(each.name for each in records), sorted(each.name for each in taken))
        same((last.data, last.key), (b"\xff\0", 7))
        assert middle <= last.time <= time.time()
        same(list(queue.read(records[1234].name)), [*records[1234:], last])
        same(list(queue.read(datetime.datetime.fromtimestamp(middle))), [last])
        same(list(queue.read(time.time() + 60)), [])
        fails(ValueError, lambda: queue.read("1.2.3"))
        assert "keeps no history" in fails(OSError, lambda: list(one.queue("dead").read()))
    same(petal("read", plan("log"), "log", "--from", "1h", "--count", "300"),
         "".join(each.data.decode() + "\n" for each in records[:300]))
    assert "use --json" in petal("read", "log.ini", "log", "--from", last.name, status=1)
    text, other = map(json.loads, petal("read", "log.ini", "log", "--json", "--from",
                                        records[-1].name).splitlines())
    same((text["name"], text["key"], text["text"]), (records[-1].name, None, "00002999" * 128))
    same((other["key"], base64.b64decode(other["base64"])), ("7", last.data))
    assert other["name"] in petal("read", "log.ini", "log", "--json", "--from", other["time"])
    assert other["name"] in petal("read", "--dir", "c", "log", "log", "--json", "--from", last.name)
    assert "expected the name of a message" in petal("read", "log.ini", "log", "--from", "x",
                                                     status=2)
    primary = led("log")["primary"]
    assert f"keeps 1d, and has a history of {DEEP + 1} " in nodes.run(primary, "status").stdout
    assert (f'_oldest_timestamp_seconds{{ring="log",queue="log"}} {int(records[0].time)}.'
            in nodes.run(primary, "rings", "--metrics").stdout)

    nodes.must("ring", "follow", "log", "late", "--from", records[1000].name)
    with client("log") as one:
        same(sorted(numbers(m for m in take(one, "late", DEEP - 999) if not m.key)),
             list(range(1000, DEEP)))
        put(one.queue("log"), [5])
        same(numbers(take(one, "late", 1)), [5])
        fails(OSError, lambda: one.queue("log").keep("256K"))
        one.queue("log").keep("256K,discard")
        until("the history shrinks",
              lambda: led("log")["queues"][0]["history"]["bytes"] <= 256 << 10)
        fails(ExpiredError, lambda: list(one.queue("log").read(records[0].name)))
    assert "no longer reaches back" in petal("read", "log.ini", "log", "--from", records[0].name,
                                             status=1)
    assert "--yes (in a program" in petal("ring", "keep", "log", "off", "--dir", "c/1", status=1)
    petal("ring", "keep", "log", "off", "--yes", "--dir", "c/1")
    delete("log")


def failovers():
    """Followers at a node and at a front get each message once. Damaged packs are repaired."""
    key, secret = nodes.add_key("reader", "--take", "flow/flow")
    url = "petal://" + ",".join(f"127.0.0.{n}:{nodes.port}" for n in NODES) + "/flow"
    with create("flow", "1d,1G") as one, open("near", "wb") as near, open("far", "wb") as far:
        followers = [
            subprocess.Popen([PETAL, "read", where, "flow", "--from", "start", "--follow",
                              "--count", str(DEEP)], stdout=to,
                             env={**os.environ, "PETAL_KEY_ID": key, "PETAL_KEY_SECRET": secret})
            for where, to in ((plan("flow"), near), (url, far))]
        for begin in range(0, DEEP, 1000):
            put(one.queue("flow"), range(begin, begin + 500))
            primary = led("flow")["primary"]
            nodes.kill(primary)
            if begin == 1000:
                shutil.rmtree(f"c/{primary}")
            nodes.start(primary)
            put(one.queue("flow"), range(begin + 500, begin + 1000))
            until("all members are back", nodes.is_whole)
        same([each.wait(LIMIT_S) for each in followers], [0, 0])
        for name in "near", "far":
            same([int(line[:8]) for line in pathlib.Path(name).read_bytes().splitlines()],
                 list(range(DEEP)))
        take(one, "flow", DEEP)
        damaged = 0
        for path in packs(led("flow")["primary"])[:20:2]:
            # The node may still be deleting the packs of the backlog.
            with contextlib.suppress(FileNotFoundError), open(path, "r+b") as file:
                data = bytearray(file.read())
                data[len(data) // 2] ^= 1
                os.pwrite(file.fileno(), data, 0)
                file.truncate(len(data) - (0 if path.name.endswith("0") else 100))
                damaged += path.exists()
        assert damaged > 0
        same(numbers(one.queue("flow").read()), list(range(DEEP)))
    with Client(url, key_id=key, key_secret=secret) as one:
        fails(PermissionError, lambda: list(one.queue("dead").read()))
        fails(PermissionError, lambda: one.queue("flow").keep("1s"))
        fails(PermissionError, lambda: one.queue("flow").add_group("more"))
        records = list(one.queue("flow").read())

    petal("backup", "folder", "flow", "--dir", DIRS, "--key", "key")
    delete("flow")
    petal("restore", "folder", "--dir", "c/1", "--key", "key")
    with client("flow") as one:
        same([each[:2] for each in one.queue("flow").read()], [each[:2] for each in records])
    same(led("flow")["queues"][0]["history"]["keep_bytes"], 1 << 30)
    delete("flow")


def tails():
    """Bare readers beside each node get exactly the history, through laps, a kill and a resize."""
    def follow(queue, records, count):
        found = [next(records) for _ in range(count)]
        assert not any(each.time for each in found)
        same([each[:2] for each in found], [each[:2] for each in queue.read(found[0].name)])
        return found

    with client("tail") as one, contextlib.ExitStack() as stack:
        one.create("tail:keep=1d:takers=no", "other", "copy:follows=tail", size=1 << 20,
                   level="disk3")
        queue = one.queue("tail")
        readers = [stack.enter_context(Client(f"tail@c/{n}", bare=True, timeout=LIMIT_S))
                   .queue("tail").read(follow=True) for n in NODES]
        sent = 0

        def send(count):
            nonlocal sent
            put(queue, range(sent, sent + count))
            one.queue("other").put(b"not for them")
            for records in readers:
                same(numbers(follow(queue, records, count)), list(range(sent, sent + count)))
            sent += count

        for _ in range(4):
            send(1)
        put(queue, [sent])
        # All nodes confirm this one, so each has shown the previous message to its readers.
        one.queue("other").put(b"not for them")
        nodes.send(signal.SIGSTOP, *NODES)
        for records in readers:
            same(numbers([next(records)]), [sent])
        nodes.send(signal.SIGCONT, *NODES)
        sent += 1
        for count in 300, DEEP, 1, 1:
            send(count)
        primary = led("tail")["primary"]
        nodes.kill(primary)
        nodes.start(primary)
        send(2)
        nodes.must("ring", "resize", "tail", "--size", "2M")
        for count in 1, 1, 300:
            send(count)
        assert "takers=no" in fails(OSError, lambda: queue.take(0))
        same(numbers(take(one, "copy", sent)), list(range(sent)))
        same(led("tail")["queues"][0]["ready"], 0)
        queue.keep("off,discard")
        for records in readers:
            assert "keeps no history" in fails(OSError, lambda records=records: next(records))
    assert "expected keep" in petal("ring", "create", "bad", "--queue", "log:takers=no", "--dir",
                                    "c/1", status=1)
    delete("tail")


def starts():
    """A reader that has found nothing does not skip what expires before its first message."""
    key, secret = nodes.add_key("starter", "--take", "start/start")
    url = "petal://" + ",".join(f"127.0.0.{n}:{nodes.port}" for n in NODES) + "/start"
    with create("start", "256K") as one, Client(url, key_id=key, key_secret=secret) as far, \
            Client(f"start@{DIRS}", bare=True, timeout=LIMIT_S) as bare:
        def at_end(start):
            readers = [each.queue("start").read(start) for each in (one, far, bare)]
            same([list(reader) for reader in readers], [[]] * 3)
            return readers

        queue = one.queue("start")
        behind, prompt = at_end(None), at_end(None)
        put(queue, [0])
        for reader in prompt:
            same(numbers(reader), [0])
        now = next(queue.read()).time + 1e-6
        behind, prompt, later = behind + at_end(now), at_end(now), at_end(now + 3600)
        put(queue, [1])
        for reader in prompt:
            same(numbers(reader), [1])
        put(queue, range(2, 600))
        until("the first messages expire",
              lambda: led("start")["queues"][0]["history"]["messages"] < 400)
        for reader in behind:
            fails(ExpiredError, lambda reader=reader: next(reader))
        same([list(reader) for reader in later], [[]] * 3)
    delete("start")


def untaken():
    """Commands and creations tell a queue without takers from an ordinary one."""
    with client("bare") as one:
        for queues in ["log:keep=1d:takers=no", "jobs"], ["jobs", "log:keep=1d:takers=no"]:
            one.create(*queues, size=1 << 20)
        assert "has takers" in fails(OSError, lambda: one.create("jobs:keep=1d:takers=no"))
        put(one.queue("log"), range(5))
        same(len(list(one.queue("log").read())), 5)
    counts = led("bare")["queues"][0]
    same((counts["enqueued"], counts["done"], counts["ready"]), (5, 5, 0))
    assert "takers=no" in petal("take", "--remove", f"bare@{DIRS}", "log", status=1)
    delete("bare")


def names():
    """A name from a ring that was deleted is refused, and does not skip messages."""
    with create("again", "1d") as one:
        put(one.queue("again"), range(300))
        old = [each.name for each in one.queue("again").read()]
    delete("again")
    with create("again", "1d") as one:
        queue = one.queue("again")
        for count in 0, 300:  # beyond the log's end; in a pack, and in the tail
            put(queue, range(count))
            for name in old[0], old[-1]:
                assert "no message of this name" in fails(ExpiredError,
                                                          lambda: list(queue.read(name)))
        fails(ExpiredError, lambda: queue.add_group("late", old[0]))
    assert "before a restore" in petal("read", plan("again"), "again", "--from", old[9], status=1)
    delete("again")


def leftovers():
    """A node tries again to delete a pack. A folder in its place makes unlink() fail for root."""
    at_cwd, exchange = -100, 2
    with create("left", "1d") as one:
        put(one.queue("left"), range(600))
    pack = until("node 2 has a pack", lambda: packs(2))[0].with_name("fffffffffffffff0-00000000")
    pack.mkdir()
    delete("left", leaves=[pack])
    pathlib.Path("c/file").touch()
    same(ctypes.CDLL(None).renameat2(at_cwd, b"c/file", at_cwd, bytes(pack), exchange), 0)
    await_packs([])


def losses():
    """A backup gets a damaged pack repaired. All go on behind one that the operator gives up."""
    with create("gap", "1d") as one:
        put(one.queue("gap"), range(1000))
        take(one, "gap", 1000)
        records = list(one.queue("gap").read())
    primary = led("gap")["primary"]
    until("only the history has packs", lambda: all(
        len(packs(n)) == led("gap")["queues"][0]["history"]["packs"] for n in NODES))
    path = packs(primary)[-1]
    path.write_bytes(path.read_bytes()[:-1] + b"x")
    petal("backup", "before", "gap", "--dir", DIRS, "--key", "key")
    with nodes.all_down():
        for n in NODES:
            packs(n)[3].unlink()
    primary = led("gap")["primary"]
    assert "petal recover" in petal("read", plan("gap"), "gap", "--from", "start", status=1)
    until("the status has the fault",
          lambda: "no running node has 1 of its packs" in nodes.run(primary, "status").stdout)
    same(nodes.run(primary, "status").returncode, 1)
    at = "--dir", f"c/{primary}"
    what = re.search(r"(\d+) messages .* between (\S+) and (\S+) .*\)",
                     petal("recover", "gap", *at, status=1))
    assert what[0] in petal("recover", "gap", "--accept-loss", *at)
    with client("gap") as one:
        left = list(one.queue("gap").read())
        one.queue("gap").add_group("late")
    lost = [each for each in records if each not in left]
    same(len(lost), int(what[1]))
    begin, end = (datetime.datetime.fromisoformat(time).timestamp() for time in what.groups()[1:])
    assert records[0].time - 1 < begin <= lost[0].time <= lost[-1].time <= end < time.time()
    assert re.search(r" HISTORY$.*^gap/gap .* KiB$", nodes.run(primary, "top", "--once").stdout,
                     re.S | re.M)
    petal("backup", "after", "gap", "--dir", DIRS, "--key", "key")
    delete("gap")
    petal("restore", "after", "--dir", "c/1", "--key", "key")
    with client("gap") as one:
        same(numbers(one.queue("gap").read()), numbers(left))
        same(sorted(numbers(take(one, "late", len(left)))), numbers(left))
    delete("gap")


async def sealed_tasks():
    async with AsyncClient(f"secret@{DIRS}", timeout=LIMIT_S) as one:
        await one.create(size=1 << 20)
        await one.create("secret:keep=1h", size=1 << 20)
        queue = one.queue("secret", key_file="key")
        reader = queue.read(follow=True)
        first = asyncio.ensure_future(anext(reader))
        await queue.put("one")
        same((await first).data, b"one")
        with client("secret") as forger:
            forger.queue("secret").put(b"PTS1" + bytes(50))
        await queue.put("two")
        try:
            await anext(reader)
            raise AssertionError("a forged message was read")
        except SealError:
            same((await anext(reader)).data, b"two")


def sealed():
    """A reader unseals messages, and is told of a forged one. An existing ring gets its history."""
    asyncio.run(sealed_tasks())
    file = plan("secret", "[queue secret]\nkey = key\n")
    same(petal("read", file, "secret", "--from", "start", "--count", "1"), "one\n")
    assert "is refused" in petal("read", file, "secret", "--from", "start", status=1)
    delete("secret")


def settings():
    """petal ring create and a pipeline file set a history, and a changed file changes it."""
    def kept():
        return led("set")["queues"][0].get("history", {}).get("keep_ms")

    assert "expected an age" in petal("ring", "create", "set", "--keep", "7", status=2)
    nodes.must("ring", "create", "set", "--size", "1M", "--keep", "2h")
    same(kept(), 7200000)
    text = "[queue set]\nkeep = {}\n[worker sink]\ntake = set\ncommand = cat\n"
    with subprocess.Popen([PETAL, "run", plan("set", text.format("3h"))]) as run:
        try:
            until("the file sets the history", lambda: kept() == 10800000)
            plan("set", text.format("off"))
            until("the file ends the history", lambda: kept() is None)
        finally:
            run.terminate()


petal("key", "key")
os.mkdir("c")
with cluster.Cluster(PETAL, os.path.abspath("c"), journal_bytes="16M") as nodes:
    until("backlogs spill", lambda: nodes.run(1, "spill").stdout.startswith("on:"))
    for case in chosen:
        begun = time.monotonic()
        globals()[case]()
        print(f"{case}: {time.monotonic() - begun:.1f} s", flush=True)
