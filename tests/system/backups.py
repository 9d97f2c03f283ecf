"""The cases of backups.sh. Rings of the cluster `old` are restored into the cluster `new`."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
from time import monotonic, sleep, time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
import cluster  # noqa: E402
import script  # noqa: E402
import wire  # noqa: E402
from checks import same  # noqa: E402
from cluster import LIMIT_S, until  # noqa: E402
from petalith.queues import Client, LeaseError, Output  # noqa: E402

PETAL, *chosen = sys.argv[1:]


def petal(*words, status=0, key=None):
    more = {"PETAL_KEY_ID": key[0], "PETAL_KEY_SECRET": key[1]} if key else {}
    ran = subprocess.run([PETAL, *words], text=True, capture_output=True, timeout=LIMIT_S,
                         env=os.environ | more, check=False)
    assert ran.returncode == status, ran
    return ran.stdout if status == 0 else ran.stderr


def dirs(nodes):
    return ",".join(f"{nodes.place}/{n}" for n in cluster.NODES)


def url(nodes, *numbers):
    return "petal://" + ",".join(f"127.0.0.{n}:{nodes.port}" for n in numbers or cluster.NODES)


def client(nodes, ring, **options):
    return Client(f"{ring}@{dirs(nodes)}", timeout=LIMIT_S, **options)


def backup(folder, *words, **options):
    return petal("backup", folder, "--key", "key", "--dir", dirs(old), *words, **options)


def restore(folder, *words, **options):
    return petal("restore", folder, "--key", "key", "--dir", "new/1", *words, **options)


def ring_of(nodes, name, node=1):
    return next(iter(nodes.ask(node, op="rings", only=name)["rings"]), None)


def drain(one, queue, **options):
    """Takes and acknowledges all ready messages. Returns their bytes and deliveries."""
    found, queue = [], one.queue(queue, **options)
    while messages := queue.take_many(64, 0):
        found += [(bytes(each.data), each.redelivered) for each in messages]
        one.ack(messages)
    return found


def texts(one, queue, **options):
    return [data for data, _ in drain(one, queue, **options)]


def counts(one, queue):
    return next(each for each in one.look()["queues"] if each["name"] == queue)


def files(folder):
    return {path: path.read_bytes() for path in sorted(pathlib.Path(folder).rglob("*.petal"))}


def size(folder):
    return sum(path.stat().st_size for path in pathlib.Path(folder).rglob("*.petal"))


def point_time(path, ring):
    return float(re.search(rf'^petal_backup_point_time_seconds{{.*,ring="{ring}"}} (\S+)$',
                           pathlib.Path(path).read_text(), re.M)[1])


def state():
    """Acknowledgements, groups, keys, ids, delays, tries and seals survive, and so do settings."""
    petal("key", "queue.key")
    with client(old, "shop") as shop:
        shop.create("jobs", "audit:follows=jobs", "later", "sealed", size=1 << 20, level="disk2")
        jobs = shop.queue("jobs")
        for text in "done", "tried", "fresh":
            jobs.put(text, id=text)
        jobs.take(LIMIT_S).ack()
        jobs.take(LIMIT_S).release()
        shop.queue("later").put("tomorrow", delay=86400)
        shop.queue("later").put_many(["first", "second"], key="k")
        shop.queue("sealed", key_file="queue.key").put("whisper")
        # A new epoch notes all tries at once.
        petal("ring", "resize", "shop", "--size", "2M", "--dir", "old/1")
        first = re.search(r"point (\S+),", backup("state", "shop"))[1]
        before = files("state")
        jobs.put("newer")
    backup("state", "shop", "--metrics", "state.prom")
    assert time() - LIMIT_S < point_time("state.prom", "shop") <= time()
    after = files("state")
    assert before.items() < after.items(), "a file has changed, or none was added"
    assert not any(b"tomorrow" in data or b"audit" in data for data in after.values())
    assert len(list(after.values())[-1]) < 2000, "the second backup is not incremental"

    assert "expected --queue" in petal("ring", "keep", "shop", "1h", "--dir", "old/1", status=1)
    assert "sealed messages" not in restore("state")
    assert "exists already" in restore("state", status=1)
    restore("state", "shop", "--as", "before", "--at", first)
    # The restored log is on the other members, and on the disks.
    for node in cluster.NODES:
        new.kill(node)
    new.start(*cluster.NODES)
    with client(new, "shop") as shop:
        shop.queue("jobs").put("done", id="done")
        same(drain(shop, "jobs"), [(b"tried", 1), (b"fresh", 0), (b"newer", 0)])
        same(texts(shop, "audit"), [b"done", b"tried", b"fresh", b"newer"])
        same([bytes(each.data) for each in shop.queue("later").take_many(9, 0)], [b"first"])
        same(counts(shop, "later")["delayed"], 1)
        same(texts(shop, "sealed", key_file="queue.key"), [b"whisper"])
    ring = ring_of(new, "shop")
    same((ring["data_bytes"], ring["level"]["least"]), (2 << 20, "disk2"))
    with client(new, "before") as earlier:
        same(texts(earlier, "jobs"), [b"tried", b"fresh"])


def keys():
    """The writer needs no key that reads, and a verifier no secret. A front wants the right."""
    with client(old, "guarded") as one:
        one.create(size=1 << 19)
        one.queue().put("kept")
    for name in "key", "reader.key":
        pathlib.Path(name + ".pub").write_text(petal("key", "--signer", "backups", name))
    words = "backup", "keys", "guarded", "--key", "key", "--to", "reader.key.pub", "--url"
    taker = old.add_key("taker", "--all", "*")
    other = old.add_key("other", "--backup", "another")
    right = old.add_key("right", "--backup", "guard*")
    assert "lacks the right 'backup'" in petal(*words, url(old), key=taker, status=1)
    assert "there is no ring 'guarded'" in petal(*words, url(old), key=other, status=1)
    for node in cluster.NODES:
        petal(*words, url(old, node), key=right)
    with Client(url(old) + "/guarded", key_id=right[0], key_secret=right[1]) as one:
        try:
            raise AssertionError(one.queue().take(0))
        except PermissionError:
            pass
    assert "intact" in petal("backup", "keys", "--verify", "--signers", "key.pub")
    same(len(petal("backup", "keys", "--list", "--signers", "key.pub").splitlines()), 3)
    assert "was signed by" in petal("backup", "keys", "--verify", "--key", "reader.key", status=1)
    assert "is encrypted for" in restore("keys", status=1)

    shutil.copytree("keys", "bad")
    os.truncate(min(files("bad")), 500)
    reader = "--key", "reader.key", "--signers", "key.pub"
    assert re.fullmatch(r"[^\n]*001.petal' is truncated[^\n]*\n", restore("bad", *reader, status=1))
    same(ring_of(new, "guarded"), None)
    restore("keys", *reader)
    with client(new, "guarded") as one:
        same(texts(one, "guarded"), [b"kept"])


def sqs():
    def at(nodes, key):
        return script.Script(wire.Client("127.0.0.2", nodes.port, key))

    key = old.add_key("sqs", "--all", "*")
    dead, work = at(old, key), at(old, key)
    until("the key is known", lambda: dead("ListQueues") == {})
    dead.create("failed")
    policy = '{"deadLetterTargetArn":"%s","maxReceiveCount":1}' % dead.get("QueueArn")[0]
    work.create("work", RedrivePolicy=policy, VisibilityTimeout="77")
    work("TagQueue", Tags={"team": "blue"})
    work("SendMessage", MessageBody="poison")
    work.change(work.take(1)[0], 0)
    until("it is a dead letter", lambda: work("ReceiveMessage") == {} and
          dead.get(script.COUNTS[0]) == ["1"])
    work("SendMessage", MessageBody="good", MessageAttributes=script.ATTRIBUTES)
    said = petal("backup", "sqs", "sqs:work", "--key", "key", "--url", url(old),
                 key=old.add_key("sqs-backup", "--backup", "sqs:*"))
    same(re.findall(r"^\S+", said, re.M), ["sqs:work:", "sqs:failed:"])
    restore("sqs", "sqs:work")
    restore("sqs", "sqs:work", "--as", "sqs:" + "long" * 20)

    there = at(new, new.add_key("sqs", "--all", "*"))
    for name, body in ("failed", "poison"), ("long" * 20, "good"), ("work", "good"):
        there.url = until("the queue is known", lambda name=name: isinstance(
            answer := there("GetQueueUrl", QueueName=name), dict) and answer)["QueueUrl"]
        same([one["Body"] for one in there.take(1)], [body])
    same(there.get("VisibilityTimeout", "RedrivePolicy"), ["77", policy])
    same(there("ListQueueTags"), {"Tags": {"team": "blue"}})

    former = work.get("PetalRing")[0]
    work("SendMessage", MessageBody="mistake")
    petal("restore", "sqs", "sqs:work", "--key", "key", "--dir", "old/1", "--replace", "--yes")
    until("the former ring is gone", lambda: ring_of(old, former) is None)
    same([one["Body"] for one in work.take(1)], ["good"])
    same(work("ReceiveMessage"), {})


def aged():
    """Retention does not run between a point and its restore. Expiry does, and is reported."""
    with client(old, "aged") as one:
        one.create("past:keep=15s", "brief", size=1 << 20)
        one.queue("past").put_many(["event"] * 5)
        one.queue("brief").put_many(["offer"] * 7, expires=15)
        one.queue("brief").put("lasting")
    backup("aged", "aged")
    sleep(16.5)
    ran = subprocess.run([PETAL, "restore", "aged", "--key", "key", "--dir", "new/1"], text=True,
                         capture_output=True, check=True)
    assert "has dropped 7 messages" in ran.stderr, ran
    with client(new, "aged") as one:
        same(len(list(one.queue("past").read())), 5)
    restore("aged", "aged", "--as", "kept", "--keep-expired")
    with client(new, "kept") as one:
        petal("ring", "move", "kept", "--primary", "n2", "--dir", "new/1")
        same(texts(one, "brief"), [b"offer"] * 7 + [b"lasting"])
    with client(new, "aged") as one:
        until("the history ages again", lambda: not list(one.queue("past").read()))


def replaced():
    """A ring is rolled back while it is open. A kill leaves both versions, and no empty ring."""
    words = [PETAL, "restore", "undo", "--key", "key", "--dir", "old/2", "--replace"]

    def is_reserved():
        return old.ask(2, op="store-list", prefix="replace/undo")["entries"]

    with client(old, "undo") as one:
        one.create(size=1 << 19)
        one.queue().put("good")
        backup("undo", "undo")
        one.queue().put("mistake")
        assert "2 messages wait" in petal(*words[1:], status=1)
        assert "cannot be saved" in petal(*words[1:], "--yes", "--save", "key/x", status=1)
        same(counts(one, "undo")["ready"], 2)
        with subprocess.Popen([*words, "--yes"], stdout=subprocess.DEVNULL) as job:
            first = ring_of(old, "undo", 2)["id"]
            while job.poll() is None and (ring_of(old, "undo", 2) or {}).get("id") == first:
                pass
            job.kill()
    # The last request of the killed job may still be in flight. This write comes after it.
    assert old.ask(2, op="store-swap", key="barrier", version=0, value={})["ok"]
    if is_reserved():
        old.ask(2, op="ring-delete", name="undo", force=True, discard=True)
        for op in "ring-create", "ring-open":
            assert "has not finished" in old.ask(2, op=op, name="undo",
                                                 data_bytes=1 << 19)["message"]
    restore("undo.replaced", "undo", "--as", "regret")
    petal(*words[1:], "--yes")
    assert not is_reserved()
    with client(old, "undo") as one, client(new, "regret") as other:
        same(texts(one, "undo"), [b"good"])
        same(texts(other, "undo"), [b"good", b"mistake"])

    assert old.ask(2, op="store-swap", key="replace/never", version=0, value={})["ok"]
    assert not old.ask(2, op="ring-create", name="never", data_bytes=1 << 19)["ok"]
    ran = subprocess.run([PETAL, "status", "--dir", "old/2"], capture_output=True, check=False)
    assert ran.returncode == 1 and b"ring never waits for petal restore" in ran.stdout, ran
    petal("restore", "--abandon", "never", "--dir", "old/2")
    assert old.ask(2, op="ring-create", name="never", data_bytes=1 << 19)["ok"]


def stopped():
    """A rollback beside a producer saves every confirmed put."""
    confirmed, ends = [], threading.Event()

    def produce(queue):
        with contextlib.suppress(OSError):
            while not ends.is_set():
                queue.put(str(len(confirmed)))
                confirmed.append(b"%d" % len(confirmed))

    with client(old, "busy") as one, concurrent.futures.ThreadPoolExecutor() as pool:
        one.create(size=1 << 22)
        backup("busy", "busy")
        producer = pool.submit(produce, one.queue())
        try:
            until("puts flow", lambda: confirmed)
            words = "restore", "busy", "--key", "key", "--dir", "old/2", "--replace", "--yes"
            assert "cannot be saved" in petal(*words, "--save", "key/x", status=1)
            before = len(confirmed)
            until("a failed rollback lets the puts go on", lambda: len(confirmed) > before + 1)
            petal(*words)
        finally:
            ends.set()
        producer.result()
    restore("busy.replaced", "busy")
    with client(old, "busy") as one, client(new, "busy") as other:
        same(set(confirmed) - {*texts(one, "busy"), *texts(other, "busy")}, set())

    # A restore that was killed leaves the ring stopped, also at its next primary.
    def is_stopped(node):
        return (ring_of(old, "busy", node) or {}).get("stopped")

    first = ring_of(old, "busy")["primary"]
    others = [node for node in cluster.NODES if node != first]
    assert old.ask(first, op="store-swap", key="replace/busy", version=0, value={})["ok"]
    until("the ring stops", lambda: is_stopped(first))
    old.kill(first)
    until("the next primary stops it, too", lambda: any(map(is_stopped, others)))
    backup("held", "busy")
    petal("restore", "--abandon", "busy", "--dir", f"old/{others[0]}")
    old.start(first)
    with client(old, "busy") as one:
        one.queue().put("again")
    until("the rings are whole", old.is_whole)


BANK = """
from petalith.actors import Actor, Actors

class Account(Actor):
    balance = 0

    def deposit(self, amount):
        self.balance += amount
        return self.balance

if __name__ == "__main__":
    Actors("bank").serve(Account)
"""


def served():
    """Workers and callers go through a rollback and a deletion, and create no empty ring."""
    def ask(amount, *words):
        return subprocess.run([PETAL, "ask", *words, f"bank@{dirs(old)}", "account/ann", "deposit",
                               str(amount)], text=True, capture_output=True, check=False)

    def roll_back(*words):
        replies = set()
        with subprocess.Popen([PETAL, "restore", "served", "--key", "key", "--dir", "old/1",
                               *words], stdout=subprocess.DEVNULL) as job:
            while job.poll() is None:
                replies.add(ask(0).stdout)
        same(job.returncode, 0)
        assert replies <= {"", "100\n", "150\n"}, replies
        same(ask(0).stdout, "100\n")

    pathlib.Path("bank.py").write_text(BANK)
    with subprocess.Popen([PETAL, "run", "--count", "1", "bank.py"], stdout=subprocess.DEVNULL,
                          env=os.environ | {"PETAL_URL": url(old)} | dict(zip(
                              ("PETAL_KEY_ID", "PETAL_KEY_SECRET"),
                              old.add_key("bank", "--all", "*")))) as run:
        try:
            same(ask(100).stdout, "100\n")
            backup("served", "bank")
            same(ask(50).stdout, "150\n")
            roll_back("--replace", "--yes")
            petal("ring", "delete", "bank", "--yes", "--dir", "old/1")
            assert "there is no ring 'bank'" in ask(0, "--timeout", "5").stderr
            same(ring_of(old, "bank"), None)
            roll_back()
        finally:
            run.terminate()

    words = [PETAL, "send", f"bankk@{dirs(old)}", "account/ann", "deposit", "1"]
    mistyped = subprocess.run([*words, "--timeout", "3"], text=True, capture_output=True,
                              check=False)
    same((mistyped.returncode, ring_of(old, "bankk")), (1, None))
    assert "there is no ring 'bankk'" in mistyped.stderr, mistyped.stderr


def renamed():
    """A restore under another name warns of sealed messages, also if only packs have them."""
    petal("key", "renamed.key")
    with client(old, "past") as one:
        one.create("past:keep=1h", size=1 << 20)
        one.queue("past", key_file="renamed.key").put("whisper")
    with client(old, "past") as one:
        same(texts(one, "past", key_file="renamed.key"), [b"whisper"])
    old.must("ring", "encryption", "past", "off")
    with client(old, "past") as one:
        for _ in range(12):
            one.queue("past").put_many([b"x" * 1000] * 100)
            drain(one, "past")
    backup("renamed", "past")
    ran = subprocess.run([PETAL, "restore", "renamed", "past", "--as", "present", "--key", "key",
                          "--dir", "new/1"], text=True, capture_output=True, check=True)
    assert "has sealed messages" in ran.stderr, ran


def killed():
    """A cut of several files. Killed backups and restores are run again, and a deletion counts."""
    messages = [b"%06d" % n * 2000 for n in range(400)]
    old.must("spill", "off")  # or the cut has packs in place of files
    for name in "big", "brief":
        with client(old, name) as one:
            one.create()
            one.queue().put_many(messages if name == "big" else ["x"])
    backup("killed", "big", "brief")
    *_, last = (path for path in files("killed") if path.parent.name == "big")
    last.unlink()  # as if the backup had been killed
    assert "no finished backup" in restore("killed", "big", status=1)
    backup("killed", "big")
    assert sum(map(len, files("killed").values())) < 1.1 * sum(map(len, messages))

    # A restore that was killed right after it had created the ring.
    assert new.ask(1, op="ring-create", name="big", data_bytes=1 << 20, restoring=True)["ok"]
    assert "has not finished" in new.ask(1, op="ring-open", name="big")["message"]
    for steps in range(0, 60, 12):
        job = subprocess.Popen([PETAL, "restore", "killed", "--key", "key", "--dir", "new/1"],
                               stdout=subprocess.DEVNULL)
        earlier = ring_of(new, "big")
        while job.poll() is None and (ring_of(new, "big") or earlier or {}).get("id") == \
                (earlier or {}).get("id"):
            pass
        for _ in range(steps):
            ring_of(new, "big")
        job.kill()
        job.wait()
        if "restoring" not in (ring_of(new, "big") or {"restoring": True}):
            break
    else:
        restore("killed")
    # The notes are gone when a restore has come to its end.
    new.ask(1, op="store-sync")
    if new.ask(1, op="store-list", prefix="restore/big")["entries"]:
        restore("killed", "big")
    with client(new, "big") as one:
        assert texts(one, "big") == messages

    assert old.ask(1, op="ring-delete", name="brief", force=True, discard=True)["ok"]
    # A ring that the key may not see is not deleted.
    same(petal("backup", "killed", "--key", "key", "--url", url(old, 1),
               key=old.add_key("brief", "--backup", "brief")).splitlines()[:-1],
         ["brief: the cluster no longer has it"])
    shutil.rmtree("killed/big")
    assert "no backup to restore" in restore("killed", status=1)
    restore("killed", "brief", "--as", "undeleted")


def damaged():
    """Backups go on behind a damaged newest file, but not behind those of another key."""
    petal("key", "wrong.key")
    with client(old, "hurt") as one:
        one.create(size=1 << 19)
        one.queue().put("first")
        backup("hurt", "hurt")
        for length in 0, 100, 420, None:
            newest = max(files("hurt"))
            data = newest.read_bytes()
            newest.write_bytes(data[:30] + b"?" + data[31:] if length is None else data[:length])
            one.queue().put("more")
            backup("hurt", "hurt")
            backup("hurt", "hurt")
    newest = max(files("hurt"))
    os.truncate(newest, 0)
    assert "was signed by" in petal("backup", "hurt", "hurt", "--key", "wrong.key", "--dir",
                                    dirs(old), "--metrics", "hurt.prom", status=1)
    same(point_time("hurt.prom", "hurt"), 0)
    assert "--at" in restore("hurt", status=1)
    backup("hurt", "hurt")
    restore("hurt")
    with client(new, "hurt") as one:
        same(texts(one, "hurt"), [b"first"] + [b"more"] * 4)
    assert "the last point is intact" in petal("backup", "hurt", "--verify", "--key", "key",
                                               status=1)
    for path in files("hurt"):
        if path <= newest:
            path.unlink()
    petal("backup", "hurt", "--verify", "--key", "key")


def decayed():
    """The records of an older file rot. Backups, restores and prunes notice that, and go on."""
    def flip(path):
        data = path.read_bytes()
        path.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))

    def point():
        return re.search(r"point (\S+),", backup("decay", "decay"))[1]

    def prune(when, **options):
        return petal("backup", "decay", "--key", "key", "--prune", when, **options)

    with client(old, "decay") as one:
        one.create(size=1 << 19)
        for text in "first", "second":
            one.queue().put(text)
            point()
    flip(min(files("decay")))
    assert "--at" in restore("decay", status=1)
    whole = point()
    restore("decay")
    with client(new, "decay") as one:
        same(texts(one, "decay"), [b"first", b"second"])

    point()
    flip(max(files("decay")))
    point()
    assert "is damaged" in prune(whole, status=1)
    same([int(path.stem) for path in files("decay")], [3, 4, 5])
    assert old.ask(1, op="ring-delete", name="decay", force=True, discard=True)["ok"]
    backup("decay")
    assert "until you remove 'decay/decay'" in prune("0d")


def holed():
    """A mirror notices that an older file is gone, which its last point needs."""
    def is_usable():
        ran = subprocess.run([PETAL, "backup", "holed", "--verify", "--key", "key"],
                             capture_output=True, check=False)
        return ran.returncode == 0

    with client(old, "holed") as one:
        one.create(size=1 << 19)
        one.queue().put("zero")
    backup("holed", "holed")
    with client(old, "holed") as one, subprocess.Popen(
            [PETAL, "backup", "holed", "holed", "--follow", "--key", "key", "--dir", dirs(old)],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as job:
        try:
            for text in "first", "second", "third":
                count = size("holed")
                one.queue().put(text)
                until("the mirror has a point", lambda count=count: size("holed") > count)
            same(len(files("holed")), 2)
            min(files("holed")).unlink()
            until("the idle mirror has copied the ring again", is_usable)
        finally:
            job.terminate()
    restore("holed")
    with client(new, "holed") as one:
        same(texts(one, "holed"), [b"zero", b"first", b"second", b"third"])


def crowd():
    """A mirror has more rings than its soft limit of descriptors allows."""
    names = [f"crowd{n}" for n in range(4)]
    for name in names:
        assert old.ask(1, op="ring-create", name=name, data_bytes=1 << 16, sparse=True)["ok"]
    with subprocess.Popen(["prlimit", "--nofile=20:", PETAL, "backup", "crowd", *names, "--follow",
                           "--key", "key", "--dir", dirs(old)], stdout=subprocess.DEVNULL) as job:
        try:
            until("all rings have a point", lambda: len(files("crowd")) >= len(names))
        finally:
            job.terminate()


def resting():
    """Idle rings cost a mirror no calls, yet no point claims a message that it lacks."""
    def times():
        path = pathlib.Path("rest.prom")
        found = re.findall(r'point_time.*,ring="(.*)"} (\S+)',
                           path.read_text() if path.exists() else "")
        return {ring: float(when) for ring, when in found}

    def await_points(*rings):
        now = time() + 0.01
        until("there are later points",
              lambda: set(rings) <= {ring for ring, when in times().items() if when > now})

    def calls():
        return sum(old.front(n)["native_calls"] for n in cluster.NODES)

    def rests():
        before = calls()
        await_points(*names)
        return calls() - before < len(names)

    def put(ring):
        before = size(f"rest/{ring}")
        with client(old, ring) as one:
            one.queue("jobs").put("news", key="last")
        await_points(ring)
        assert size(f"rest/{ring}") > before, ring

    def create(name, node):
        answer = old.ask(node, op="ring-create", name=name, data_bytes=1 << 16, sparse=True,
                         queues=[{"name": "jobs", "slots": 16, "lease_ns": 10**10}])
        assert answer["ok"], answer

    names = [f"rest{n}" for n in range(60)]
    old.must("ring", "create", names[0], "--shards", "3", "--size", "1M", "--queue", "jobs")
    for n, name in enumerate(names[1:]):
        create(name, 1 + n % 3)
    key = old.add_key("resting", "--backup", "rest*")
    with subprocess.Popen(
            [PETAL, "backup", "rest", "--follow", "--key", "key", "--url", url(old), "--metrics",
             "rest.prom"], stdout=subprocess.DEVNULL,
            env=os.environ | {"PETAL_KEY_ID": key[0], "PETAL_KEY_SECRET": key[1]}) as mirror:
        try:
            until("the rings rest", rests)
            until("most of them have no connection",
                  lambda: len(os.listdir(f"/proc/{mirror.pid}/fd")) < 2 * len(names))
            for name in names[:4]:
                put(name)
            other = ring_of(old, names[4])["primary"] % 3 + 1
            old.must("ring", "move", names[4], "--primary", str(other))
            put(names[4])
            create("restless", 1)
            await_points("restless")
            until("the rings rest again", rests)
        finally:
            mirror.terminate()
    for name in *names, "restless":
        old.must("ring", "delete", name, "--yes")


def labelled():
    """Each folder has its own series, even if the last parts of the paths are equal."""
    with client(old, "label") as one:
        one.create(size=1 << 19)
    for parent, label in ("near", "near"), ('"far"\\\n', "%22far%22%5C%0A"):
        os.mkdir(parent)
        backup(f"{parent}/copy", "label", "--metrics", "label.prom")
        assert f'/{label}/copy",ring="label"}} ' in pathlib.Path("label.prom").read_text()


def forgotten():
    """A mirror is forgotten although its last report is still in flight."""
    report = {"op": "mirror-report", "name": "west", "lag_ms": 0, "every_ms": 1000}
    assert old.ask(1, **report)["ok"]
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as line:
        line.settimeout(LIMIT_S)
        line.connect("old/1/petald.sock")
        line.send(json.dumps(report | {"id": 1}).encode())
        line.send(json.dumps({"op": "mirror-forget", "name": "west", "id": 2}).encode())
        answers = [json.loads(line.recv(4096)) for _ in range(2)]
    assert next(answer for answer in answers if answer["id"] == 2)["ok"], answers
    assert "west" not in str(old.ask(1, op="status", only="").get("mirrors"))


class Load(threading.Thread):
    """Puts numbers into `in`, and forwards each of the oldest to both `left` and `right`."""

    def __init__(self):
        super().__init__(daemon=True)
        self.put = self.forwarded = 0
        self.ends = False

    def run(self):
        with client(old, "flow", level="disk2") as one:
            for first in itertools.count(0, 10):
                one.queue("in").put_many([b"%0200d" % n for n in range(first, first + 10)])
                self.put = first + 10
                for message in one.queue("in").take_many(9, 0):
                    try:
                        one.forward([message], [Output(side, b"%d" % int(bytes(message.data)))
                                                for side in ("left", "right")])
                        self.forwarded += 1
                    except LeaseError:
                        pass
                if self.ends:
                    return

    def go_on(self):
        goal = self.put + 100
        until("the load goes on", lambda: self.put >= goal)
        return self.put, self.forwarded


def check_cut(name, put, forwarded):
    def is_drained(queue, found):
        found += map(int, texts(one, queue))
        state = counts(one, queue)
        return state["given"] and not any(
            state[key] for key in ("ready", "leased", "delayed", "behind", "outside"))

    waiting, left, right = [], [], []
    with client(new, name) as one:
        # A message that was leased at the cut may wait 10 s for its holder.
        for pair in ("in", waiting), ("left", left), ("right", right):
            until("the queue is empty", lambda pair=pair: is_drained(*pair))
    same(left, right)
    same(set(waiting + left) ^ set(range(len(waiting + left))), set())
    assert len(waiting + left) >= put and len(left) >= forwarded, (name, put, forwarded)


def newcomer():
    """The lag of a new ring does not include the time for which the mirror has run before."""
    def lag(ring):
        path = pathlib.Path("new.prom")
        return path.exists() and re.search(rf'lag_sec.*,ring="{ring}"}} (\S+)', path.read_text())

    def create(ring):
        with client(old, ring) as one:
            one.create()
        return float(until("the mirror has seen the ring", lambda: lag(ring))[1])

    key = old.add_key("newcomer", "--backup", "late*")
    os.mkdir("later")
    pathlib.Path("later/late2").touch()  # so that this ring gets no point
    with subprocess.Popen(
            [PETAL, "backup", "later", "--follow", "--key", "key", "--url", url(old), "--metrics",
             "new.prom"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
            env=os.environ | {"PETAL_KEY_ID": key[0], "PETAL_KEY_SECRET": key[1]}) as mirror:
        try:
            until("the mirror runs", pathlib.Path("new.prom").exists)
            begun = monotonic()
            create("late1")
            assert create("late2") <= monotonic() - begun
        finally:
            mirror.terminate()


def failover():
    """Backups and a mirror under load, through a resize and the death of the primary."""
    def lag():
        path = pathlib.Path("lag.prom")
        return path.exists() and re.search(r'lag_seconds{.*,ring="flow"} (\S+)', path.read_text())

    with client(old, "flow") as one:
        one.create("in", "left", "right", size=8 << 20, known_ids=0)
    key = old.add_key("mirror", "--backup", "flow")
    mirror = subprocess.Popen(
        [PETAL, "backup", "mirror", "--follow", "--key", "key", "--url", url(old), "--metrics",
         "lag.prom", "--interval-ms", "20"], stdout=subprocess.PIPE, text=True,
        env=os.environ | {"PETAL_KEY_ID": key[0], "PETAL_KEY_SECRET": key[1]})
    until("the mirror has a point", lambda: files("mirror"))
    assert "another backup" in backup("mirror", status=1)
    load, points = Load(), []
    load.start()

    def cut():
        confirmed = load.go_on()
        points.append((re.search(r"point (\S+),", backup("flow", "flow"))[1], confirmed))

    cut()
    mirror.send_signal(signal.SIGSTOP)  # the source must not wait for it
    petal("ring", "resize", "flow", "--size", "16M", "--dir", "old/1")
    cut()
    mirror.send_signal(signal.SIGCONT)
    until("all members are in", lambda: subprocess.run(
        [PETAL, "rings", "--dir", "old/1"], capture_output=True, check=False).returncode == 0)
    confirmed = load.go_on()
    old.kill(ring_of(old, "flow")["primary"])
    points.append((re.search(r"point (\S+),", backup("flow", "flow"))[1], confirmed))
    cut()
    load.ends = True
    load.join()
    # Two more points: the second one began after the last forward.
    with client(old, "flow") as one:
        for _ in range(2):
            count = size("mirror")
            one.queue("dead").put("mark")
            until("the mirror goes on", lambda count=count: size("mirror") > count)
    until("the mirror shows its lag", lag)
    mirror.terminate()
    assert "lag at most" in mirror.communicate()[0] and mirror.returncode == 0
    petal("backup", "mirror", "--verify", "--key", "key")

    for number, (when, confirmed) in enumerate(points):
        restore("flow", "flow", "--at", when, "--as", f"cut{number}")
    listed = [line.split()[1] for line in
              petal("backup", "mirror", "--list", "--key", "key").splitlines()]
    restore("mirror", "flow", "--at", listed[len(listed) // 2], "--as", "halfway")
    restore("mirror")
    for number, (_, confirmed) in enumerate(points):
        check_cut(f"cut{number}", *confirmed)
    check_cut("halfway", 0, 0)
    check_cut("flow", load.put, load.forwarded)


for each in "old", "new":
    os.mkdir(each)
petal("key", "key")
with cluster.Cluster(PETAL, os.path.abspath("old")) as old, \
        cluster.Cluster(PETAL, os.path.abspath("new")) as new:
    for case in chosen or ["state", "keys", "sqs", "aged", "replaced", "stopped", "served",
                           "renamed", "killed", "damaged", "decayed", "holed", "crowd", "resting",
                           "labelled", "forgotten", "newcomer", "failover"]:
        print(case, flush=True)
        globals()[case]()
