"""The cases of spill.sh. Each ring has 1 MiB, and a backlog of many times that."""

import contextlib
import errno
import glob
import itertools
import os
import pathlib
import random
import re
import shutil
import signal
import struct
import subprocess
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "disk"))
import cluster  # noqa: E402
from checks import same  # noqa: E402
from cluster import LIMIT_S, NODES, until  # noqa: E402
from petalith.queues import Client, LeaseError, Output  # noqa: E402
from power import Disk  # noqa: E402

PETAL, *chosen = sys.argv[1:]
DEEP = 12000  # messages of 1 KiB


def client(ring, timeout=LIMIT_S):
    return Client(f"{ring}@" + ",".join(f"c/{n}" for n in NODES), timeout=timeout)


def create(ring):
    one = client(ring)
    one.create(size=1 << 20, level="disk2")
    return one


def put(queue, numbers, **options):
    queue.put_many((b"%08d" % n * 128 for n in numbers), **options)


def take(one, ring, count):
    """Returns the numbers of the next messages. No take may find the queue empty."""
    queue, found = one.queue(ring), []
    while len(found) < count:
        messages = queue.take_many(min(64, count - len(found)), LIMIT_S)
        assert messages, f"only {len(found)} of {count} messages came"
        for each in messages:
            same(bytes(each.data), bytes(each.data[:8]) * 128)
            found.append(int(bytes(each.data[:8])))
        one.ack(messages)
    return found


def led(ring):
    """The ring's status at its primary."""
    return until("the ring is open", lambda: next(
        (found for n in nodes.running if (found := nodes.rings(n).get(ring, {})).get("hands_out")),
        None))


def count(ring, key):
    return until("the messages are counted", lambda: led(ring)["queues"])[0][key]


def packs(n):
    """Path.glob() would fail on a folder that the node deletes meanwhile."""
    return sorted(map(pathlib.Path, glob.glob(f"c/{n}/packs/*/*")))


def backlog(paths):
    """The packs of the longest row, in order. Each stays until consumers have reached it.

    A slow primary also withdraws the messages that nobody takes into short rows. These have higher
    names, and go again by themselves (fabric/protocol/backlog/withdraw.c).
    """
    rows = itertools.groupby(sorted(paths), lambda path: path.name.partition("-")[0])
    return max((list(row) for _, row in rows), key=len)


def have_same_packs():
    try:
        first, *others = ({path.name: path.read_bytes() for path in packs(n)} for n in NODES)
    except FileNotFoundError:
        return False
    return all(first == other for other in others)


def noted_packs(ring):
    """Node 1's packs, once the log on disk names them all. Until then, it has their messages."""
    def look():
        paths, status = packs(1), led(ring)
        return (status.get("on_disk", {}).get("packs") == len(paths) and have_same_packs()
                and status["levels"]["disk2"] == status["levels"]["local"] and paths == packs(1)
                and paths)

    return until("the log names all packs", look)


def all_packs_go():
    until("the packs are deleted", lambda: not any(packs(n) for n in NODES))


def faults():
    """All nodes are killed, packs are damaged, and a disk is wiped. The order stays."""
    with create("deep") as one:
        put(one.queue("deep"), range(DEEP))
        same(take(one, "deep", 1000), list(range(1000)))
    assert led("deep")["on_disk"]["bytes"] > 8 << 20
    assert "messages on disk" in nodes.run(led("deep")["primary"], "status").stdout
    until("all members have the same packs", have_same_packs)
    for n in NODES:
        nodes.kill(n)
    # Each member has its damage in other packs.
    for n in NODES:
        for path in packs(n)[-20 + n::3]:
            data = bytearray(path.read_bytes())
            data[len(data) // 2] ^= 1
            path.write_bytes(data[:None if n == 1 else -100])
    nodes.start(*NODES)
    until("all messages are counted", lambda: count("deep", "ready") == DEEP - 1000)
    until("the scrubbers have repaired all packs", have_same_packs)
    wiped = led("deep")["primary"]
    nodes.kill(wiped)
    shutil.rmtree(f"c/{wiped}", ignore_errors=True)
    nodes.start(wiped)
    until("the new disk has all packs", lambda: packs(wiped) and nodes.is_whole())
    assert have_same_packs()
    for path in packs(led("deep")["primary"])[::5]:
        path.write_bytes(path.read_bytes()[:500])
    with client("deep") as one:
        same(take(one, "deep", DEEP - 1000), list(range(1000, DEEP)))
        same(one.queue("deep").take_many(1, 0), [])
    all_packs_go()


def polls():
    """A take without a wait finds each message, and a drain waits for those on disk."""
    with create("polls") as one:
        queue, found = one.queue("polls"), 0
        put(queue, range(3000))
        try:
            queue.drain(0.1)
            raise AssertionError("the queue has drained without a consumer")
        except TimeoutError:
            pass
        while messages := queue.take_many(64, 0):
            found += len(messages)
            one.ack(messages)
        same(found, 3000)
        queue.drain(LIMIT_S)
    all_packs_go()


def listed():
    """A listing shows all dead letters, wherever they wait, and leases none."""
    def take_dead(*words, place="listed@c/1,c/2,c/3"):
        return subprocess.run([PETAL, "take", "--names", *words, place, "dead"], text=True,
                              capture_output=True, timeout=LIMIT_S, check=False,
                              env={**os.environ, "PETAL_KEY_ID": key, "PETAL_KEY_SECRET": secret})

    def listing(*words, **more):
        ran = take_dead(*words, **more)
        same(ran.returncode, 0)
        return ran.stdout.splitlines()

    def numbers(lines):
        return [int(line.partition("\t")[2][:8]) for line in lines]

    until("the ring is created", lambda: nodes.run(
        1, "ring", "create", "listed", "--size", "1M").returncode == 0)
    key, secret = nodes.add_key("lister", "--take", "listed/dead")
    with client("listed") as one:
        dead = one.queue("dead")
        put(dead, range(2000))
        letters = listing()
        same(numbers(letters), list(range(2000)))
        same(listing("--follow", "--count", "1900"), letters[:1900])
        same(listing(place=f"petal://127.0.0.2:{nodes.port}/listed"), letters)
        held = dead.take_many(1, LIMIT_S, lease=3600)
        same((held[0].redelivered, listing()), (0, letters))
        ran = take_dead("--remove", "--count", "1")
        same((ran.returncode, ran.stdout.splitlines()), (0, letters[1:2]))
        one.ack(held)

        # Letters move between packs and slots while they are listed.
        taker = threading.Thread(target=lambda: take(one, "dead", 700))
        taker.start()
        while taker.is_alive():
            shown = listing()
            same(shown[-1298:], letters[702:])
            assert numbers(shown) == sorted(set(numbers(shown)))
        taker.join()
        del letters[:702]

    # The next primary has more letters than slots, and damaged packs.
    with client("listed") as one:
        one.queue("dead").put_many(b"%08d" % n for n in range(2000, 7000))
    letters += listing()[len(letters):]
    same(numbers(letters), list(range(702, 7000)))
    until("all members have the same packs", have_same_packs)
    lost = led("listed")["primary"]
    nodes.kill(lost)
    same(listing(), letters)
    nodes.start(lost)
    until("the ring is whole", nodes.is_whole)
    for path in packs(led("listed")["primary"]):
        path.write_bytes(path.read_bytes()[:-100])
    same(listing(), letters)

    with client("listed") as one:
        same(len(one.queue("dead").take_many(1, LIMIT_S, lease=3600)), 1)
        ran = take_dead("--remove")
        same((ran.returncode, ran.stdout.splitlines()), (1, letters[1:]))
        assert "holds 1 more" in ran.stderr, ran.stderr
    same(listing("--remove", "--follow", "--count", "1"), letters[:1])
    same(listing(), [])
    all_packs_go()

    # Packs of delayed letters, and of those behind a key, are not sorted by name.
    with client("listed") as one:
        dead, dice = one.queue("dead"), random.Random(1)
        put(dead, range(1500), key="blocked")
        put(dead, range(1500, 1510))
        held = dead.take_many(1, LIMIT_S, lease=3600)
        same(take(one, "dead", 10), list(range(1500, 1510)))
        for first in range(1510, 4510, 10):
            put(dead, range(first, first + 10), delay=dice.randrange(3600, 7200))
        expected = [*range(1500), *range(1510, 4510)]
        same(numbers(listing()), expected)
        one.ack(held)
        same(take(one, "dead", 500), list(range(1, 501)))
        same(numbers(listing()), expected[501:])
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", "listed", "--yes").returncode == 0)
    all_packs_go()


def listed_slowly():
    """A listing with a slow reader shows the letters of its start, each once."""
    def begin(place):
        lister = subprocess.Popen([PETAL, "take", place, "dead"], text=True, env=with_key,
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        return lister, [lister.stdout.readline()]

    until("the ring is created", lambda: nodes.run(
        1, "ring", "create", "slowly", "--size", "1M").returncode == 0)
    key, secret = nodes.add_key("slow-lister", "--take", "slowly/dead")
    with_key = {**os.environ, "PETAL_KEY_ID": key, "PETAL_KEY_SECRET": secret}
    with client("slowly") as one:
        put(one.queue("dead"), range(4000))
    hosts = ",".join(f"127.0.0.{n}:{nodes.port}" for n in NODES)
    listings = [begin(place) for place in ("slowly@c/1,c/2,c/3", f"petal://{hosts}/slowly")]
    with client("slowly") as one:
        put(one.queue("dead"), range(4000, 4500))
    until("the ring is resized",
          lambda: nodes.run(1, "ring", "resize", "slowly", "--size", "2M").returncode == 0)
    lost = led("slowly")["primary"]
    nodes.kill(lost)
    for lister, lines in listings:
        with lister:
            lines += lister.stdout.readlines()
            said = lister.stderr.read()
        assert lister.returncode == 0, said
        same([int(line[:8]) for line in lines], list(range(4000)))
    nodes.start(lost)
    until("the ring is whole", nodes.is_whole)
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", "slowly", "--yes").returncode == 0)
    all_packs_go()


def unloaded():
    """petal take must not call a queue empty while its next messages are on disk."""
    def take_all(*words):
        return subprocess.run([PETAL, "take", "--remove", *words, "unloaded@c/1,c/2,c/3",
                               "unloaded"],
                              capture_output=True, text=True, timeout=LIMIT_S, check=False)

    with create("unloaded") as one:
        put(one.queue("unloaded"), range(4000))
    until("all members have the same packs", have_same_packs)
    with nodes.all_down():
        # The first pack may be loaded already, and the last one may be unfinished.
        name = packs(1)[len(packs(1)) // 2].name
        hidden = {path: path.read_bytes() for n in NODES for path in packs(n) if path.name == name}
        for path in hidden:
            path.unlink()
    led("unloaded")
    ran = take_all("--patience", "3")
    assert ran.returncode == 1 and "wait on disk" in ran.stderr, ran.stderr
    with nodes.all_down():
        for path, content in hidden.items():
            path.write_bytes(content)
    rest = take_all()
    same(rest.returncode, 0)
    same(sorted({int(line[:8]) for line in (ran.stdout + rest.stdout).splitlines()}),
         list(range(4000)))
    all_packs_go()


def letter(number):
    """A dead letter from the ring's first queue: see actors/deadletter.h."""
    return struct.pack("<20xIII96x", 1, 1, 0x64656133) + b"%08d" % number * 128


def send_back(one, ring, news):
    """Runs --back, while a worker refuses messages again. Returns its status and sentences."""
    with subprocess.Popen([PETAL, "take", "--back", "--patience", "1", f"{ring}@c/1,c/2,c/3",
                           "dead"], stderr=subprocess.PIPE, pipesize=4096, text=True) as back:
        one.queue(ring).take(LIMIT_S).ack()
        one.queue("dead").put_many(letter(n) for n in range(news))
        said = [line for line in back.stderr if line.startswith("petal")]
    return back.returncode, said


def read_slowly():
    """petal take keeps its leases for as long as its reader needs."""
    until("the ring is created", lambda: nodes.run(
        1, "ring", "create", "lagging", "--size", "1M", "--lease-ms", "2000").returncode == 0)
    with client("lagging") as one:
        queue = one.queue("lagging")
        put(queue, range(64))
        with subprocess.Popen([PETAL, "take", "--remove", "lagging@c/1,c/2,c/3", "lagging"],
                              pipesize=4096, stdout=subprocess.PIPE, bufsize=0) as taker:
            printed = taker.stdout.read(1)
            # This lease begins later than those of the command.
            one.queue("dead").put(b"clock")
            one.queue("dead").take(LIMIT_S, lease=2.5)
            one.queue("dead").take(LIMIT_S).ack()
            printed += taker.stdout.read()
        same(taker.returncode, 0)
        same([int(line[:8]) for line in printed.splitlines()], list(range(64)))
        same(queue.take_many(1, 0), [])
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", "lagging", "--yes").returncode == 0)


def stranded():
    """Neither a lease, a key nor a newer letter lets petal take overlook messages on disk."""
    def start(ring):
        return subprocess.Popen([PETAL, "take", "--patience", "1", f"{ring}@c/1,c/2,c/3", ring],
                                stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)

    def block(queue):
        """Sends the followers of a key to disk, and returns its first message."""
        queue.put_many((letter(n) + bytes(15000) for n in range(150)), key="stuck")
        queue.put(b"passes")
        oldest = queue.take(LIMIT_S, lease=3600)
        queue.take(LIMIT_S).ack()
        return oldest

    rings = "held", "keyed", "refused"
    for ring in rings:
        until("the ring is created", lambda ring=ring: nodes.run(
            1, "ring", "create", ring, "--size", "1M").returncode == 0)
    # More newer letters than the ring can hold are no reason to wait.
    with client("refused") as one:
        one.queue("dead").put_many(letter(n) for n in range(200))
        same(send_back(one, "refused", 2000), (0, []))
        take(one, "refused", 199)
        while letters := one.queue("dead").take_many(64, 0):
            one.ack(letters)
    # Neither is an older letter that the command cannot get.
    for delay, sentence in (0, "another program holds 1 more"), (3600, "leaves 1 delayed"):
        with client(ring := f"stuck{delay}") as one:
            one.create(size=1 << 20)
            one.queue("dead").put(letter(0), delay=delay)
            one.queue("dead").take_many(1, 0 if delay else LIMIT_S, lease=3600)
            one.queue("dead").put_many(letter(n) for n in range(200))
            status, said = send_back(one, ring, 2000)
            assert status == 1 and len(said) == 1 and sentence in said[0], said
            take(one, ring, 199)
        until("the ring is deleted",
              lambda ring=ring: nodes.run(1, "ring", "delete", ring, "--yes").returncode == 0)
    all_packs_go()

    with client("held") as holder, client("keyed") as keyed, client("refused") as one:
        holder.queue("held").put(b"leased")
        holder.queue("held").take(LIMIT_S, lease=3600)
        put(holder.queue("held"), range(2000))
        head = block(keyed.queue("keyed"))
        first = block(one.queue("dead"))
        until("all members have the same packs", have_same_packs)
        nodes.send(signal.SIGSTOP, *NODES)
        for path in (path for n in NODES for path in packs(n)):
            path.unlink()
        nodes.send(signal.SIGCONT, *NODES)
        head.ack()
        first.release()
        takers = [start("held"), start("keyed")]
        ends = [send_back(one, "refused", 1)]
        for taker in takers:
            said = taker.communicate(timeout=LIMIT_S)[1]
            ends.append((taker.returncode, said.splitlines()))
    assert all(status == 1 and "wait on disk" in said[-1] for status, said in ends), ends
    for ring in rings:
        until("the ring is deleted",
              lambda ring=ring: nodes.run(1, "ring", "delete", ring, "--yes").returncode == 0)


def listed_once():
    """A listing fetches each letter once, whether it is short or longer than a step's window."""
    until("the ring is created", lambda: nodes.run(
        1, "ring", "create", "once", "--size", "4M").returncode == 0)
    letters = [b"%08d" % n * (10000 if n in (30000, 30001) else 1) for n in range(40000)]
    with client("once") as one:
        one.queue("dead").put_many(letters)
    assert packs(led("once")["primary"])
    ran = subprocess.run(["sh", "-c", '"$0" take once@c/1,c/2,c/3 dead && cat /proc/$$/io >&2',
                          PETAL], capture_output=True, timeout=LIMIT_S, check=True)
    same(ran.stdout.splitlines(), letters)
    read = int(re.search(rb"rchar: (\d+)", ran.stderr)[1])
    assert read < 1.5 * sum(64 + len(each) for each in letters), read
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", "once", "--yes").returncode == 0)
    all_packs_go()


def listed_anew():
    """A listing does not go on in another ring of the same name."""
    def fill(numbers):
        until("the ring is created", lambda: nodes.run(
            1, "ring", "create", "anew", "--size", "1M").returncode == 0)
        with client("anew") as one:
            put(one.queue("dead"), numbers)

    def delete():
        until("the ring is deleted",
              lambda: nodes.run(1, "ring", "delete", "anew", "--yes").returncode == 0)

    fill(range(2000))
    key, secret = nodes.add_key("late-lister", "--take", "anew/dead")
    with subprocess.Popen([PETAL, "take", f"petal://127.0.0.1:{nodes.port}/anew", "dead"],
                          env={**os.environ, "PETAL_KEY_ID": key, "PETAL_KEY_SECRET": secret},
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as lister:
        lines = [lister.stdout.readline()]
        delete()
        fill(range(5000, 5010))
        lines += lister.stdout.readlines()
        said = lister.stderr.read()
    assert lister.returncode == 1 and "the ring was deleted" in said, (lister.returncode, said)
    same([int(line[:8]) for line in lines], list(range(len(lines))))
    delete()
    all_packs_go()


def listed_to_loss():
    """A listing ends at a pack that all members have lost, and petal recover names that pack."""
    def recover(*words):
        ran = nodes.run(led("torn")["primary"], "recover", "torn", *words)
        return ran.returncode == 1 and lost.name in ran.stderr

    until("the ring is created", lambda: nodes.run(
        1, "ring", "create", "torn", "--size", "1M").returncode == 0)
    with client("torn") as one:
        put(one.queue("dead"), range(4000))
    until("all members have the same packs", have_same_packs)
    lost = packs(1)[(len(packs(1)) - 1) // 2]
    first = int(re.search(rb"(\d{8})\1{127}", lost.read_bytes())[1])
    with nodes.all_down():
        # The files keep their lengths, so the start of a node does not notice.
        for n in NODES:
            path = pathlib.Path(f"c/{n}", *lost.parts[2:])
            path.write_bytes(bytes(path.stat().st_size))
    ran = subprocess.run([PETAL, "take", "torn@c/1,c/2,c/3", "dead"], capture_output=True,
                         text=True, timeout=LIMIT_S, check=False)
    assert ran.returncode == 1 and "see petal recover" in ran.stderr, ran.stderr
    same([int(line[:8]) for line in ran.stdout.splitlines()], list(range(first)))
    until("petal recover names the pack", recover)
    assert recover("--accept-loss") and "loss" not in led("torn")
    with client("torn") as one:
        same(take(one, "dead", first), list(range(first)))
    until("the operator gives the pack up", lambda: lost.name in nodes.run(
        led("torn")["primary"], "recover", "torn", "--accept-loss").stdout)
    until("there is nothing to recover",
          lambda: nodes.run(led("torn")["primary"], "recover", "torn").returncode == 0)
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", "torn", "--yes").returncode == 0)
    all_packs_go()


def overlong():
    """A dead letter may be longer than the longest put. Producers must not wait for it."""
    until("the ring is created", lambda: nodes.run(
        1, "ring", "create", "overlong", "--size", "1M").returncode == 0)
    with client("overlong") as one:
        queue, dead = one.queue("overlong"), one.queue("dead")
        longest = one.look()["length_max"]
        for n in range(8):
            queue.put(bytes([n]) * longest)
            queue.take(LIMIT_S).forward("dead", bytes([n]) * (longest + 128))
        put(queue, range(2000))
        same(take(one, "overlong", 2000), list(range(2000)))
        for n in range(8):
            letters = dead.take_many(1, LIMIT_S)
            same(bytes(letters[0].data), bytes([n]) * (longest + 128))
            one.ack(letters)
    assert led("overlong")["data_bytes"] <= 4 << 20
    all_packs_go()


def blocked():
    """Delayed messages and the followers of a leased key let other messages pass."""
    with create("blocked") as one:
        queue = one.queue("blocked")
        put(queue, range(3000), delay=86400)
        put(queue, range(3000, 6000), key="stuck")
        head = queue.take(LIMIT_S, lease=3600)
        put(queue, range(6000, 9000))
        same(take(one, "blocked", 3000), list(range(6000, 9000)))
        same((count("blocked", "delayed"), count("blocked", "behind")), (3000, 2999))
        head.ack()
        same(take(one, "blocked", 300), list(range(3001, 3301)))
    primary = led("blocked")["primary"]
    purge = {"op": "queue-purge", "name": "blocked", "queue": "blocked", "discard": True}
    lsn = nodes.ask(primary, **purge)["lsn"]
    until("the purge ends", lambda: nodes.ask(primary, **purge, lsn=lsn)["done"])
    same([count("blocked", key) for key in ("ready", "delayed", "behind")], [0, 0, 0])
    all_packs_go()


def full():
    """A full disk stops the producer with its reason, and consumers free it."""
    with create("full") as one, client("full", 2) as producer:
        disk = os.statvfs("c/3")
        with open("c/3/neighbour", "wb") as neighbour:
            os.posix_fallocate(neighbour.fileno(), 0, disk.f_bavail * disk.f_frsize - (14 << 20))
        done = 0
        while True:
            try:
                put(producer.queue("full"), range(done, done + 10))
                done += 10
            except OSError as error:
                if "disk is full" in str(error):
                    break
                assert done < 20000, error
        assert done > 3000, done
        pathlib.Path("line").write_text("x" * 100000)
        key, secret = nodes.add_key("filler", "--put", "full")
        for place in "full@c/1,c/2,c/3", f"petal://127.0.0.1:{nodes.port}/full":
            with open("line", "rb") as line, subprocess.Popen(
                    [PETAL, "put", place, "full"], stdin=line, stderr=subprocess.PIPE, text=True,
                    env={**os.environ, "PETAL_KEY_ID": key, "PETAL_KEY_SECRET": secret}) as putter:
                assert any("disk is full" in said for said in putter.stderr), place
                putter.kill()
        assert "disk are full" in nodes.run(led("full")["primary"], "status").stdout
        same(metric(led("full")["primary"], 'petal_ring_disk_full{ring="full"}'), 1)
        same(take(one, "full", 2500), list(range(2500)))
        put(one.queue("full"), range(10**6, 10**6 + 1000))
        same(take(one, "full", done - 2500), list(range(2500, done)))
    os.unlink("c/3/neighbour")
    nodes.must("ring", "delete", "full", "--yes")
    all_packs_go()


def fill_up(n):
    """A neighbour takes each free byte of the node's disk."""
    with open(f"c/{n}/neighbour", "ab", buffering=0) as neighbour:
        try:
            while True:
                neighbour.write(bytes(1 << 20))
        except OSError as error:
            same(error.errno, errno.ENOSPC)


@contextlib.contextmanager
def filling(n):
    """The same, again and again."""
    def fill():
        while not ends.wait(0.001):
            fill_up(n)

    ends, thread = threading.Event(), threading.Thread(target=fill)
    thread.start()
    try:
        yield
    finally:
        ends.set()
        thread.join()


def passed():
    """Other keys pass a stuck one on a disk without a free byte, in the space that they free."""
    with create("passed") as one:
        queue = one.queue("passed")
        for first in range(0, 4000, 100):
            put(queue, range(first, first + 50), key="stuck")
            put(queue, range(first + 50, first + 100))
        until("all members have the same packs", have_same_packs)
        fill_up(3)
        with client("passed") as holder:
            assert holder.queue("passed").take(LIMIT_S, lease=3600)
            same(take(one, "passed", 2000), [n for n in range(4000) if n % 100 >= 50])
    os.unlink("c/3/neighbour")
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", "passed", "--yes").returncode == 0)
    all_packs_go()


def cramped():
    """A restore fails at once if a running member has no room for it, and leaves nothing behind."""
    with create("wide") as one:
        put(one.queue("wide"), range(DEEP))
    petal("backup", "wide", "wide", "--dir", ",".join(f"c/{n}" for n in NODES))
    disk = os.statvfs("c/3")
    with open("c/3/neighbour", "wb") as neighbour:
        os.posix_fallocate(neighbour.fileno(), 0, disk.f_bavail * disk.f_frsize - (18 << 20))
    words = "restore", "wide", "wide", "--as", "again", "--dir", "c/1"
    assert "too full for its backlog" in petal(*words, status=1)
    assert "again" not in nodes.rings(1)
    nodes.kill(3)
    petal(*words)
    os.unlink("c/3/neighbour")
    nodes.start(3)
    for ring in "wide", "again":
        nodes.must("ring", "delete", ring, "--yes")
    all_packs_go()


def no_room():
    """Node 3 has no free byte. It restarts, votes in the registry, and serves consumers."""
    def change_registry(count):
        for _ in range(count):
            nodes.store(f"n{os.urandom(8).hex()}", {})

    def segments():
        sizes = []
        for path in pathlib.Path("c/3/registry/log").glob("open-*"):
            with contextlib.suppress(FileNotFoundError):  # a closed segment gets another name
                sizes.append(path.stat().st_size)
        return sizes

    def kept_bytes():
        return os.path.getsize("c/3/reserve") + sum(segments())

    def allocate_segments():
        """Until the last step, the neighbour does not compete with a write for its space."""
        change_registry(1)
        until("the log has its segments", lambda: segments() == [2 << 20] * 3)

    def room_of_node_3():
        return next(member["packs"]["free_bytes"] for member in led("tight")["members"]
                    if member["node"] == 3)

    with create("tight") as one:
        put(one.queue("tight"), range(4000))
    until("all members have the same packs", have_same_packs)
    until("node 3 has room", room_of_node_3)
    for number in signal.SIGTERM, signal.SIGKILL:
        fill_up(3)
        until("the status shows the full disk", lambda: room_of_node_3() == 0)
        nodes.running[3].send_signal(number)
        nodes.running.pop(3).wait()
        until("the node has left its note", lambda: os.path.getsize("c/3/ended"))
        fill_up(3)
        nodes.start(3)
        until("the ring is whole", nodes.is_whole)
        allocate_segments()
    # Alone, the node never writes to its log. Such starts leave the neighbour little to take.
    nodes.kill(1)
    nodes.kill(2)
    for _ in range(3):
        nodes.kill(3)
        fill_up(3)
        nodes.start(3)
        fill_up(3)
        assert kept_bytes() >= 9 << 20, kept_bytes()
    nodes.start(1)
    nodes.start(2)
    until("the ring is whole", nodes.is_whole)
    nodes.kill(2)
    allocate_segments()
    fill_up(3)
    change_registry(270)  # a snapshot, and a new segment
    same(nodes.ask(3, op="status")["registry"]["failed"], 0)
    with client("tight") as one:
        same(take(one, "tight", 4000), list(range(4000)))
    nodes.start(2)
    # The neighbour takes all that the reserve frees, also across a start.
    for restarts in False, True:
        if restarts:
            nodes.kill(3)
            for path in pathlib.Path("c/3/registry/log").glob("open-*"):
                if not any(path.read_bytes()):
                    path.unlink()
            os.truncate("c/3/reserve", 0)
            fill_up(3)
            nodes.start(3)
        while nodes.ask(3, op="status")["registry"]["failed"] == 0:
            os.truncate("c/3/reserve", 0)
            with filling(3):
                # C-Raft 0.22 goes on without a snapshot until its segments are full.
                for _ in range(130):
                    nodes.ask(1, op="store-swap", key="k", version=2**40, value={"v": "x" * 3000})
        assert "goes on when the disk" in shown(3, "status")
        os.unlink("c/3/neighbour")
        until("the registry goes on", lambda: nodes.ask(3, op="status")["registry"]["failed"] == 0)
        nodes.kill(2)
        change_registry(1)
        nodes.start(2)
    all_packs_go()
    until("the reserve is whole again", lambda: os.stat("c/3/reserve").st_size >= 12 << 20)
    nodes.must("ring", "delete", "tight", "--yes")


def petal(*words, status=0):
    ran = subprocess.run([PETAL, *words, "--key", "key"], text=True, capture_output=True,
                         timeout=LIMIT_S, check=False)
    assert ran.returncode == status, ran
    return ran.stdout + ran.stderr


def delayed_keys():
    """Delayed messages with different keys count as delayed, wherever they wait."""
    def counts():
        status = until("the messages are counted", lambda: led("timers")["queues"])[0]
        return [status[key] for key in ("ready", "delayed", "behind")]

    with create("timers") as one:
        queue = one.queue("timers")
        for total in range(300, 1501, 300):
            for first in range(total - 300, total, 10):
                one.forward([], [Output("timers", bytes(1024), key=str(n), delay=86400 - n)
                                 for n in range(first, first + 10)])
            primary = led("timers")["primary"]
            nodes.kill(primary)
            nodes.start(primary)
            until("all messages are delayed", lambda: counts() == [0, total, 0])
            until("the ring is whole", nodes.is_whole)
        # These have to wait behind a backlog.
        put(queue, range(3000))
        for n in range(1500, 1520):
            put(queue, [n], key=str(n), delay=86400)
        put(queue, range(1000))
        until("only the backlog is ready", lambda: counts() == [4000, 1520, 0])
        same(len(take(one, "timers", 4000)), 4000)
        until("only the delayed ones are left", lambda: counts() == [0, 1520, 0])
    nodes.must("ring", "delete", "timers", "--yes")
    all_packs_go()


def mixed_delays():
    """The status and clients get the true counts of a backlog that mixes delays."""
    def counts():
        status = until("the messages are counted", lambda: led("mixed")["queues"])[0]
        seen = one.look()["queues"][0]
        return [[status[key], seen[key] + seen["outside_" + key]] for key in ("ready", "delayed")]

    def expect(ready, delayed):
        until(f"{ready} are ready, and {delayed} delayed",
              lambda: counts() == [[ready] * 2, [delayed] * 2])

    day = 86400
    # Batches of (count, delay, whether each has a key), and how many messages to take.
    for batches, taken in [
            ([(1000, 0, False), (2000, 1, True), (10, day, True), (1000, 0, False)], 500),
            ([(2000, 0, False), (2000, day, True)], 1500),
            ([(1000, 0, False), (1000, day, True), (2000, 0, False)], 1500),
            ([(2000, 3, False), (300, day, False)], 500)]:
        with create("mixed") as one:
            for count, delay, has_key in batches:
                for first in range(0, count, 10):
                    one.forward([], [Output("mixed", b"%08d" % n * 128, delay=delay,
                                            key=f"{delay} {n}" if has_key else 0)
                                     for n in range(first, first + 10)])
            ready = sum(count for count, delay, _ in batches if delay < day)
            delayed = sum(count for count, delay, _ in batches if delay == day)
            expect(ready, delayed)
            take(one, "mixed", taken)
            expect(ready - taken, delayed)
            primary = led("mixed")["primary"]
            nodes.kill(primary)
            nodes.start(primary)
            expect(ready - taken, delayed)
            until("the ring is whole", nodes.is_whole)
        nodes.must("ring", "delete", "mixed", "--yes")
    all_packs_go()


def backup():
    """A backup has the packs, shares them between points, and notices a missing one."""
    source = ("--dir", ",".join(f"c/{n}" for n in NODES))
    with create("saved") as one:
        put(one.queue("saved"), range(4000))
        petal("backup", "folder", "saved", *source)
        before = {path: path.stat().st_mtime_ns for path in pathlib.Path("folder").glob("*/p*/*")}
        same(take(one, "saved", 1000), list(range(1000)))
        key, secret = nodes.add_key("saver", "--backup", "*")
        os.environ.update(PETAL_KEY_ID=key, PETAL_KEY_SECRET=secret)
        with subprocess.Popen([PETAL, "backup", "folder", "saved", "--follow", "--key", "key",
                               "--url", f"petal://127.0.0.1:{nodes.port}"],
                              stdout=subprocess.DEVNULL) as mirror:
            put(one.queue("saved"), range(4000, 8000))
            until("the mirror has more packs",
                  lambda: len(list(pathlib.Path("folder").glob("*/p*/*"))) > len(before) + 5)
            mirror.terminate()
        petal("backup", "folder", "saved", *source)
    assert all(path.stat().st_mtime_ns == was for path, was in before.items())
    nodes.must("ring", "delete", "saved", "--yes")
    all_packs_go()
    petal("backup", "folder", "--verify")
    newest = backlog(pathlib.Path("folder").glob("*/p*/*"))[-1]
    newest.rename("away")
    assert "is missing" in petal("backup", "folder", "--verify", status=1)
    assert "is missing" in petal("restore", "folder", "--dir", "c/1", status=1)
    pathlib.Path("away").rename(newest)
    petal("restore", "folder", "--dir", "c/1")
    until("all members have the packs", nodes.is_whole)
    nodes.kill(1)
    with client("saved") as one:
        same(take(one, "saved", 7000), list(range(1000, 8000)))
        same(one.queue("saved").take_many(1, 0), [])
    nodes.start(1)
    all_packs_go()


def unoffered():
    """A stopped backup frees nothing, so at last a confirmed message gets no slot."""
    with client("tight") as one:
        one.create(level="mem3")
    nodes.must("ring", "move", "tight", "--primary", "n1")
    until("the ring is whole", nodes.is_whole)
    with client("tight", timeout=2) as one:
        queue = one.queue("tight")
        nodes.send(signal.SIGSTOP, 2)
        with contextlib.suppress(TimeoutError):
            for _ in range(3000):
                queue.put(bytes(260))
                message = queue.take(0)
                assert message, "the queue seems empty, although a put was confirmed"
                message.ack()
        nodes.send(signal.SIGCONT, 2)
    until("the ring is whole again", nodes.is_whole)
    nodes.must("ring", "delete", "tight", "--yes")


def overtaken():
    """Consumers finish packs that a backup has pinned. Then its old points are pruned."""
    def saved():
        return sorted(pathlib.Path("pruned").rglob("*.petal"))

    def read(path, **more):
        row, number = (int(part, 16) for part in path.name.split("-"))
        return nodes.ask(primary, op="pack-read", name="race", row=row, number=number, reader=7,
                         length=1 << 20, **more)

    def hold(path):
        """One read pins the pack for 30 s. Only a slow machine needs another one."""
        nonlocal renew_at
        if time.monotonic() >= renew_at:
            renew_at = time.monotonic() + 10
            same(read(path)["bytes"], path.stat().st_size)
        return True

    renew_at = 0
    source = ("--dir", ",".join(f"c/{n}" for n in NODES))
    with create("race") as one:
        put(one.queue("race"), range(4000))
        petal("backup", "pruned", "race", *source)
        primary, earlier = led("race")["primary"], saved()
        had = backlog(packs(primary))
        for first in range(0, 3000, 300):
            hold(had[3])
            same(take(one, "race", 300), list(range(first, first + 300)))
        until("the others delete their packs",
              lambda: hold(had[3]) and len(packs(primary % 3 + 1)) < len(had) / 2)
        until("only the pinned packs stay", lambda: hold(had[3]) and packs(primary)[0] == had[3])
        assert read(had[4])["ok"] and read(had[-1], last=True)["ok"]
        until("the pin has ended", have_same_packs)
        put(one.queue("race"), range(4000, 5000))
        petal("backup", "pruned", "race", *source)
    nodes.must("ring", "delete", "race", "--yes")
    all_packs_go()
    before = saved()
    assert "expected --prune" in petal("backup", "pruned", "--prune", "30", status=2)
    assert "no point is that old" in petal("backup", "pruned", "--prune", "1h")
    needed = max(set(before) - set(earlier))  # the highest name may belong to a finished row
    needed.rename("away")
    assert "is missing" in petal("backup", "pruned", "--prune", "0d", status=1)
    pathlib.Path("away").rename(needed)
    same(saved(), before)
    petal("backup", "pruned", "--prune", "0d")
    assert len(saved()) < len(before) - len(had) / 2, (len(saved()), len(before))
    petal("backup", "pruned", "--verify")
    petal("restore", "pruned", "--dir", "c/1")
    with client("race") as one:
        same(take(one, "race", 2000), list(range(3000, 5000)))
    all_packs_go()


def flip(path):
    with path.open("r+b") as file:
        last = file.read()[-1]
        file.seek(-1, os.SEEK_END)
        file.write(bytes([last ^ 1]))


def rotten():
    """Packs rot or vanish in the backup's folder, and a mirror's folder is emptied."""
    def saved():
        return sorted(pathlib.Path("rot").glob("*/p*/*"))

    def is_intact():
        return subprocess.run([PETAL, "backup", "rot", "--verify", "--key", "key"], check=False,
                              capture_output=True).returncode == 0

    def point_bytes():
        return sum(path.stat().st_size for path in pathlib.Path("rot/aged").glob("*.petal"))

    source = ("rot", "aged", "--dir", ",".join(f"c/{n}" for n in NODES))
    with create("aged") as one:
        put(one.queue("aged"), range(2000))
        petal("backup", *source)
        flip(backlog(saved())[-2])
        assert "--full adds" in petal("backup", "rot", "--verify", status=1)
        assert "is damaged" in petal("restore", "rot", "aged", "--as", "part", "--dir", "c/1",
                                     status=1)
        assert "part" not in nodes.rings(1)
        before = saved()
        petal("backup", *source, "--full")
        assert set(before) < set(saved()) and is_intact()
        same(take(one, "aged", 999), list(range(999)))
        petal("backup", *source)
        same(take(one, "aged", 1), [999])  # an idle ring would give the mirror no point
    before = point_bytes()
    flip(backlog(saved())[1])  # only the older points need it
    assert "the last point is intact" in petal("backup", "rot", "--verify", status=1)
    with subprocess.Popen([PETAL, "backup", *source, "--follow", "--key", "key"],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as mirror:
        try:
            until("the mirror has a point", lambda: point_bytes() > before)
            os.rename("rot/aged", "replaced")
            until("the idle mirror has filled the folder again", is_intact)
            backlog(saved())[-1].unlink()
            until("the mirror has fetched the pack again", is_intact)
            assert "stop it first" in petal("backup", *source, "--full", status=1)
            deleted = nodes.run(led("aged")["primary"], "ring", "delete", "aged", "--yes")
            same(deleted.stderr, "")
        finally:
            mirror.terminate()
    all_packs_go()
    petal("restore", "rot", "aged", "--dir", "c/1")
    with client("aged") as one:
        same(take(one, "aged", 1000), list(range(1000, 2000)))
    all_packs_go()


def scrubbed():
    """A running mirror replaces files that rot. Without a cluster, a restore saves the rest."""
    def is_usable():
        said = subprocess.run([PETAL, "backup", "scrub", "--verify", "--key", "key"], check=False,
                              capture_output=True, text=True)
        return said.returncode == 0 or "the last point is intact" in said.stderr

    def has_said(words):
        return words in pathlib.Path("scrub.log").read_text()

    def finds_rotten_file():
        """The mirror reads only what its last point needs, and the primary may add a point."""
        newest = max(first.parent.glob("*.petal"))
        if has_said("is copied in full"):
            return True
        if newest not in flipped:
            flip(newest)
            flipped.add(newest)
        return False

    flipped = set()
    source = ("scrub", "worn", "--dir", ",".join(f"c/{n}" for n in NODES))
    with create("worn") as one:
        put(one.queue("worn"), range(1000))
    until("all members have the same packs", have_same_packs)
    petal("backup", *source)
    pack = backlog(pathlib.Path("scrub").glob("*/p*/*"))[2]
    first = pathlib.Path("scrub/worn/000000000001.petal")
    with open("scrub.log", "wb") as log, subprocess.Popen(
            [PETAL, "backup", *source, "--follow", "--key", "key", "--metrics", "scrub.prom"],
            stdout=subprocess.DEVNULL, stderr=log) as mirror:
        try:
            until("the mirror runs", lambda: os.path.exists("scrub.prom"))
            flip(pack)
            until("the mirror finds the pack", lambda: has_said(f"{pack.name}' is damaged"))
            until("the pack has a good copy", is_usable)
            until("the mirror finds the numbered file", finds_rotten_file)
            until("the log has a good copy", is_usable)
            until("the metrics have both", lambda: re.search(
                r'damaged_files_total{.*,ring="worn"} 2\n', pathlib.Path("scrub.prom").read_text()))
        finally:
            mirror.terminate()
    nodes.must("ring", "delete", "worn", "--yes")
    all_packs_go()

    copy, = pack.parent.glob(pack.stem + ".1.petal")
    flip(copy)
    assert "--accept-loss" in petal("restore", "scrub", "--dir", "c/1", status=1)
    said = petal("restore", "scrub", "--dir", "c/1", "--accept-loss")
    assert f"{pack.stem}" in said and "lacks 1 pack" in said, said
    with client("worn") as one:
        found = []

        def has_the_last():
            messages = one.queue("worn").take_many(256, 0)
            found.extend(int(bytes(each.data)[:8]) for each in messages)
            one.ack(messages)
            nodes.run(led("worn")["primary"], "recover", "worn", "--accept-loss")
            return 999 in found

        until("the consumer has passed the gap", has_the_last)
    gap = sorted(set(range(1000)) - set(found))
    assert found == sorted(set(found)) and 0 < len(gap) == gap[-1] - gap[0] + 1 < 300, gap
    nodes.must("ring", "delete", "worn", "--yes")
    all_packs_go()


def counted():
    """The operator gives up one pack at a time, and learns how much it had."""
    def give_up(queue):
        said = []
        until("the pack counts as lost", lambda: said.append(
            nodes.run(primary, "recover", "tally").stderr) or "good copy" in said[-1])
        what = re.search(rf"the pack .* up to (\d+) messages of queue '{queue}' "
                         r"\(in (1 record, lsn \d+|\d+ records, lsn \d+ to \d+)\)", said[-1])
        assert what, said[-1]
        answer = nodes.run(primary, "recover", "tally", "--accept-loss").stdout
        assert what[0] in answer, answer
        # The warning is about the same records, unless it has an earlier loss, too.
        assert queue != "one" or f"data may have been lost in {what[2]}\n" in answer, answer
        return int(what[1])

    with client("tally") as one:
        one.create("one", "two", size=1 << 20)
        put(one.queue("one"), range(1000))
        put(one.queue("two"), range(1000, 2000))
        has = {}
        for path in noted_packs("tally"):
            with contextlib.suppress(FileNotFoundError):  # a withdrawn row: see backlog()
                has[path] = sorted(map(int, re.findall(rb"(\d{8})\1{127}", path.read_bytes())))
        # One pack has a successor, and the other one is the last of its queue.
        inner = next(path for path in has if 500 in has[path])
        last = max(has, key=has.get)
        with nodes.all_down():
            for n in NODES:
                for path in inner, last:
                    pathlib.Path(f"c/{n}", *path.parts[2:]).unlink()
        primary = led("tally")["primary"]
        same(take(one, "one", has[inner][0]), list(range(has[inner][0])))
        same(take(one, "two", has[last][0] - 1000), list(range(1000, has[last][0])))
        # The queue is not empty, although it has nothing to give.
        with contextlib.suppress(TimeoutError):
            raise AssertionError(one.queue("two").take_many(1, 1))

        same(give_up("one"), len(has[inner]))
        loss = led("tally")["loss"]
        assert 0 < loss["most"] <= len(has[inner]) + 1, loss
        assert "nobody knows" not in nodes.run(primary, "status").stdout
        same(take(one, "one", 999 - has[inner][-1]), list(range(has[inner][-1] + 1, 1000)))
        same(give_up("two"), len(has[last]))
        assert led("tally")["loss"]["most"] > loss["most"]
    nodes.must("ring", "delete", "tally", "--yes")
    all_packs_go()


def gaps():
    """All members have lost two packs behind the front. Backups go on, and name them."""
    def names(said):
        return sorted(re.findall(r"the pack (\w{16}-\w{8})", said))

    def numbers(data):
        return {int(each) for each in re.findall(rb"(\d{8})\1{127}", data)}

    source = ("--dir", ",".join(f"c/{n}" for n in NODES))
    with create("holed") as one:
        put(one.queue("holed"), range(3000))
    deleted, damaged = backlog(noted_packs("holed"))[-6::3]
    saved = {path: path.read_bytes() for path in (deleted, damaged)}
    with nodes.all_down():
        for n in NODES:
            pathlib.Path(f"c/{n}", *deleted.parts[2:]).unlink()
            pathlib.Path(f"c/{n}", *damaged.parts[2:]).write_bytes(saved[damaged][:-1] + b"x")
    said = petal("backup", "holes", "holed", *source, status=1)
    assert "holed: point" in said and "lacks 2 packs" in said and "queue 'holed'" in said, said
    same(names(said), [deleted.name, damaged.name])
    assert "lacks 2 packs" in petal("backup", "holes", "--verify", status=1)

    # A mirror goes on, too. It fetches a pack that comes back, which completes earlier points.
    key, secret = nodes.add_key("healer", "--backup", "*")
    with subprocess.Popen([PETAL, "backup", "holes", "holed", "--follow", "--key", "key", "--url",
                           f"petal://127.0.0.1:{nodes.port}"], stdout=subprocess.DEVNULL,
                          env=os.environ | {"PETAL_KEY_ID": key, "PETAL_KEY_SECRET": secret},
                          stderr=subprocess.PIPE, text=True) as mirror:
        try:
            assert any("lacks 2 packs" in line for line in mirror.stderr)
            deleted.write_bytes(saved[deleted])
            assert any("lacks 1 pack " in line for line in mirror.stderr)
        finally:
            mirror.terminate()
    petal("backup", "holes", "--prune", "0d")
    nodes.must("ring", "delete", "holed", "--yes")
    all_packs_go()
    note, = pathlib.Path("holes").glob(f"*/*/{damaged.name}*")
    note.rename("away")
    assert "is missing" in petal("restore", "holes", "--dir", "c/1", status=1)
    pathlib.Path("away").rename(note)
    assert "lacks 1 pack " in petal("restore", "holes", "--dir", "c/1")
    lost = numbers(saved[damaged])
    with client("holed") as one:
        same(take(one, "holed", min(lost)), list(range(min(lost))))
        until("the operator gives the pack up", lambda: damaged.name in nodes.run(
            led("holed")["primary"], "recover", "holed", "--accept-loss").stdout)
        same(take(one, "holed", 2999 - max(lost)), list(range(max(lost) + 1, 3000)))
    nodes.must("ring", "delete", "holed", "--yes")
    all_packs_go()


def cut_power(*hosts):
    """Kills each process of the nodes at once, and drops what their disks have not flushed."""
    hosts = hosts or NODES
    pids = [nodes.running[n].pid for n in hosts]
    for pid in pids:
        try:
            os.kill(pid, signal.SIGSTOP)
            for children in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
                pids += map(int, children.read_text().split())
        except (ProcessLookupError, FileNotFoundError):
            pass
    for n in set(hosts) & set(disks):
        disks[n].cut()
    for pid in reversed(pids):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    for n in hosts:
        nodes.kill(n)
    for n in set(hosts) & set(disks):
        disks[n].boot()


def power():
    """Power cuts of any nodes, while packs are written, loaded and deleted, and batches move.

    No confirmed put is lost, and no confirmed acknowledgement. PETAL_TEST_ROUNDS: the cuts.
    """
    def produce():
        with client("cut") as producer:
            while not ends.wait(0.01):
                put(producer.queue("cut"), range(done[0], done[0] + 40))
                done[0] += 40

    def consume_some(one, timeout):
        messages = one.queue("cut").take_many(32, timeout)
        numbers = {int(bytes(each.data[:8])) for each in messages}
        same(numbers & finished, set())
        seen.update(numbers)
        with contextlib.suppress(LeaseError):
            one.ack(messages)
            finished.update(numbers)

    def consume():
        with client("cut") as consumer:
            while not ends.wait(0.005):
                if done[0] - len(seen) > 2500:  # a backlog stays on disk
                    consume_some(consumer, LIMIT_S)

    def await_progress():
        before = done[0], len(seen)
        until("both programs go on", lambda: (done[0] > before[0] + 80 and len(seen) > before[1])
              or not all(thread.is_alive() for thread in threads))
        assert all(thread.is_alive() for thread in threads)

    done, seen, finished, ends = [3000], set(), set(), threading.Event()
    threads = [threading.Thread(target=each, daemon=True) for each in (produce, consume)]
    dice = random.Random(os.environ.get("SEED", "1"))
    with create("idle") as idle, create("cut") as one:
        put(idle.queue("idle"), range(50))
        put(one.queue("cut"), range(done[0]))
    until("batches have moved", lambda: nodes.ask(1, op="status")["journal"]["moved_bytes"])
    for thread in threads:
        thread.start()
    for turn in range(int(os.environ.get("PETAL_TEST_ROUNDS", 8))):
        # Some cuts meet the recovery from the one before.
        if turn % 4 != 3:
            await_progress()
        time.sleep(dice.uniform(0, 0.5))
        hosts = dice.sample(NODES, dice.choice((1, 2, 3, 3, 3)))
        cut_power(*hosts)
        nodes.start(*hosts)
    await_progress()
    ends.set()
    for thread in threads:
        thread.join()
    with client("idle") as idle, client("cut") as one:
        same(take(idle, "idle", 50), list(range(50)))
        while len(seen) < done[0] or count("cut", "leased") or count("cut", "ready"):
            before = len(seen)
            consume_some(one, 1 if before == done[0] else LIMIT_S)
            assert len(seen) > before or before == done[0], sorted(set(range(done[0])) - seen)[:9]
    for n in NODES:
        log = pathlib.Path(f"c/{n}.log").read_text()
        same(re.findall(r".*(?:is damaged|damaged records|was restored|or damaged on).*", log), [])
    same([led(ring).get("loss") for ring in ("idle", "cut")], [None, None])
    all_packs_go()


def disasters():
    """A producer goes on through power cuts and three new disks. A new cluster gets its backup."""
    def produce():
        with client("kept") as producer:
            while not ends.wait(0.02):
                put(producer.queue("kept"), range(done[0], done[0] + 20))
                done[0] += 20

    def await_progress():
        before = done[0]
        until("the producer goes on", lambda: done[0] > before + 40 or not thread.is_alive())
        assert thread.is_alive()

    done, ends, thread = [4000], threading.Event(), threading.Thread(target=produce, daemon=True)
    with create("kept") as one:
        put(one.queue("kept"), range(done[0]))
    thread.start()
    for _ in range(2):
        await_progress()
        cut_power()
        nodes.start(*NODES)
    for n in NODES:
        await_progress()
        until("all members are in", nodes.is_whole)
        nodes.kill(n)
        shutil.rmtree(f"c/{n}", ignore_errors=True)
        nodes.start(n)
        until("the new disk has all packs", lambda n=n: packs(n) and nodes.is_whole())
    ends.set()
    thread.join()
    with client("kept") as one:
        same(take(one, "kept", 500), list(range(500)))
        petal("backup", "moved", "kept", "--dir", ",".join(f"c/{n}" for n in NODES))
        same(take(one, "kept", done[0] - 500), list(range(500, done[0])))
    assert "loss" not in led("kept"), led("kept")["loss"]
    cut_power()
    for n in NODES:
        shutil.rmtree(f"c/{n}", ignore_errors=True)
    pathlib.Path("c/key").write_text(os.urandom(32).hex() + "\n")
    nodes.__enter__()
    until("backlogs spill", lambda: nodes.run(1, "spill").stdout.startswith("on:"))
    petal("restore", "moved", "--dir", "c/1")
    with client("kept") as one:
        same(take(one, "kept", done[0] - 500), list(range(500, done[0])))
        same(one.queue("kept").take_many(1, 0), [])
    all_packs_go()


def frozen():
    """A node on a frozen file system goes on like one with a hung disk, whatever it writes."""
    def answers(n):
        return nodes.ask(n, op="status")

    with create("cold") as one:
        put(one.queue("cold"), range(2000))
    sick = led("cold")["primary"]
    other = sick % 3 + 1
    # A folder takes the place of a small file, so the node keeps trying to write that.
    nodes.kill(sick)
    doubts = pathlib.Path(f"c/{sick}/doubts")
    doubts.unlink(missing_ok=True)
    doubts.mkdir()
    nodes.start(sick)
    until("the ring is whole", nodes.is_whole)
    until("the node leads again", lambda: led("cold")["primary"] == sick or not nodes.run(
        led("cold")["primary"], "ring", "move", "cold", "--primary", f"n{sick}"))
    with client("cold") as one, disks[sick].frozen():
        put(one.queue("cold"), range(2000, 4000))
        until("the disk counts as hung", lambda: answers(sick)["journal"]["hung"])
        same(take(one, "cold", 3000), list(range(3000)))
        create("later").close()
        assert "HUNG" in shown(sick, "status") and "SILENT" not in shown(other, "status")
    doubts.rmdir()
    until("the file is written", doubts.exists)
    until("the disk counts again",
          lambda: not answers(sick)["journal"]["hung"] and nodes.is_whole())
    with client("cold") as one:
        same(take(one, "cold", 1000), list(range(3000, 4000)))
    all_packs_go()


def shown(n, *words):
    return nodes.run(n, *words).stdout


def metric(n, sample):
    found = re.search(rf"^{re.escape(sample)} (\S+)$", shown(n, "rings", "--metrics"), re.M)
    return found and float(found[1])


def watched():
    """Top and the metrics show the backlog, the free space, and the packs that a member lacks."""
    queue = '{ring="seen",queue="seen"}'
    with create("seen") as one:
        primary = led("seen")["primary"]
        until("no backlog is 0", lambda: metric(primary, "petal_queue_disk_bytes" + queue) == 0)
        put(one.queue("seen"), range(4000))
        assert 3000 < metric(primary, "petal_queue_disk_messages" + queue) <= 4000
        assert metric(primary, "petal_queue_disk_bytes" + queue) > 3 << 20
        # No member can repair this pack.
        pack = backlog(noted_packs("seen"))[-2]
        lost = [pathlib.Path(f"c/{n}", *pack.parts[2:]) for n in NODES]
        saved = lost[0].read_bytes()
        with nodes.all_down():
            for path in lost[:2]:
                path.unlink()
            lost[2].write_bytes(saved[:-8])
        other = led("seen")["primary"] % 3 + 1
        until("a missing pack is counted", lambda: metric(
            led("seen")["primary"],
            f'petal_ring_member_missing_packs{{ring="seen",node="{other}"}}') == 1)
        assert not any(each["packs"]["whole"] for each in led("seen")["members"])
        until("top shows all that", lambda: re.search(
            r"^DISKS  (\S+ \d+ [MG]iB free *){3}$.*^seen [^\n]* lacks 1 packs"
            r".* ON DISK$.*^seen/seen +4,000 [^\n]* \d{4} KiB$",
            shown(other, "top", "--once"), re.M | re.S))
        lost[0].write_bytes(saved)
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", "seen", "--yes").returncode == 0)
    all_packs_go()


def mirrored():
    """Each node shows a mirror's lag, also after the mirror has stopped and after a restart."""
    def mirrors(n):
        return nodes.ask(n, op="status").get("mirrors", [])

    def mirror(n):
        return next((each for each in mirrors(n) if each["name"].endswith(":far_away")), {})

    def report(name):
        return nodes.ask(1, op="mirror-report", name=name, lag_ms=1 << 62, every_ms=-1)

    create("far").close()
    subprocess.run([PETAL, "key", "far.key"], check=True, capture_output=True)
    key, secret = nodes.add_key("follower", "--backup", "far")
    with subprocess.Popen([PETAL, "backup", "far away/", "--follow", "--key", "far.key", "--url",
                           f"petal://127.0.0.1:{nodes.port}", "--interval-ms", "20"],
                          env=os.environ | {"PETAL_KEY_ID": key, "PETAL_KEY_SECRET": secret},
                          stdout=subprocess.DEVNULL) as process:
        try:
            until("status shows the lag", lambda: re.search(
                r"^mirror   \S*:far_away lags by 0\.\d s$", shown(2, "status"), re.M))
            process.send_signal(signal.SIGSTOP)
            until("the mirror is silent", lambda: mirror(3).get("silent"))
            process.send_signal(signal.SIGCONT)
            until("the mirror is back", lambda: not mirror(3)["silent"])
        finally:
            process.kill()
    for n in NODES:
        nodes.kill(n)
    nodes.start(*NODES)
    until("the lag grows", lambda: mirror(1).get("silent") and mirror(1)["lag_ns"] > 3e9)
    name = mirror(1)["name"]
    until("top shows the silence", lambda: re.search(
        rf"^MIRROR {name} lags by .*: SILENT for", shown(1, "top", "--once"), re.M))
    until("the mirror is forgotten",
          lambda: nodes.run(1, "backup", "--forget", name) and not mirror(1))
    assert "no such mirror" in nodes.run(1, "backup", "--forget", name).stderr
    same(nodes.run(1, "backup", "--forget", "a b").returncode, 2)
    same([report(bad)["ok"] for bad in ("", "a b", "x" * 51, 7)], [False] * 4)
    for n in range(32 - len(mirrors(1))):
        until("a report is stored", lambda n=n: report(f"{n:050}")["ok"])
    assert "32 mirrors" in report("more")["message"]
    assert all(each["lag_ns"] > 0 for each in mirrors(1))
    until("the ring is deleted",
          lambda: nodes.run(1, "ring", "delete", "far", "--yes").returncode == 0)


subprocess.run([PETAL, "key", "key"], check=True, capture_output=True)
os.makedirs("c/3", 0o700)
disks = {}
try:
    for each in NODES if {"disasters", "frozen", "power"} & set(chosen) else ():
        disks[each] = Disk(f"{each}.img", f"c/{each}", 250 << 20)
except OSError as refusal:
    if chosen == ["frozen"]:
        print(f"frozen: skipped, because there is no loop device: {refusal}")
        sys.exit(77)
    print(f"the power cuts are only kills, because there is no loop device: {refusal}")
# Otherwise the third disk is small. A disk is wiped by emptying it.
has_small_disk = not disks and subprocess.run(
    "mount -t tmpfs -o size=250M,mode=700 small c/3".split(),
    capture_output=True, check=False).returncode == 0
try:
    nodes = cluster.Cluster(PETAL, os.path.abspath("c"))
    for config in pathlib.Path("c").glob("*.conf") if has_small_disk else ():
        config.write_text(config.read_text().replace(
            "[petal]\n", "[petal]\nallow_memory_journal = yes\n"))
    # A small journal moves its batches into bases.0.
    for config in pathlib.Path("c").glob("*.conf") if disks or "power" in chosen else ():
        config.write_text(config.read_text().replace("bytes = 128M", "bytes = 4M"))
    with nodes:
        until("backlogs spill", lambda: nodes.run(1, "spill").stdout.startswith("on:"))
        for case in chosen:
            begun = time.monotonic()
            if case in ("cramped", "full", "no_room", "passed") and not has_small_disk:
                print(f"{case}: skipped, because tmpfs cannot be mounted here")
                continue
            globals()[case]()
            print(f"{case}: {time.monotonic() - begun:.1f} s", flush=True)
finally:
    if has_small_disk:
        subprocess.run(["umount", "--lazy", "c/3"], check=True)
    for disk in disks.values():
        disk.close()
