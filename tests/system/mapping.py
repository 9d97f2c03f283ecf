"""Replication through the memory of one host, with real nodes.

    mapping.py PETAL FOLDER CASE

tests/prove/gate tests failovers and dead backups, and encrypt.py nodes in different networks.
"""

import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

from checks import same, until
from petals import NODES, Petals

PETAL = sys.argv[1]
PLACE = pathlib.Path(sys.argv[2])
NOBODY = 65534
variables = {}  # of each node, beside the test's own
petals = Petals(PETAL + "d", PLACE, env=lambda node: os.environ | variables.get(node, {}))


def begin(**keys):
    """A stopped node stays connected, and no ring moves by itself."""
    petals.configure(**{"heartbeat_ms": 200, "suspect_beats": 1000, "failback_ms": 0,
                        "member_out_ms": 600000, **keys})


def petal(*words, given=b"", check=True):
    done = subprocess.run([PETAL, *map(str, words)], input=given, capture_output=True,
                          timeout=petals.limit_s, check=False)
    assert done.returncode == 0 or not check, (words, done.stdout[-2000:], done.stderr)
    return done


def address(name):
    return f"{name}@{','.join(str(PLACE / str(node)) for node in petals.running)}"


def create(name, size=1 << 20, level="mem3", **more):
    until(f"the ring {name} is created", lambda: petals.ask(
        1, op="ring-create", name=name, data_bytes=size, level=level, may_exist=True,
        queues=[{"name": "q", "lease_ns": 60 * 10**9}], **more)["ok"], pause_s=0.2)
    return petals.await_whole([name])[name]


def ring_at(node, name):
    return next((ring for ring in petals.ask(node, op="rings")["rings"] if ring["name"] == name),
                None)


def lead(name, node):
    """Makes a node the primary of the whole ring."""
    def leads():
        if petals.await_whole([name])[name] != node:
            petal("ring", "move", name, "--primary", node, "--dir", PLACE / str(node), check=False)
        return petals.await_whole([name])[name] == node

    until(f"node {node} leads {name}", leads)


def ways(name, primary):
    return {member["node"]: member.get("way") for member in ring_at(primary, name)["members"]
            if member["node"] != primary}


def ways_line(primary, expected):
    """The status lists the members in the ring's order, which its placement has chosen."""
    return "  ways: " + ", ".join(f"{expected[node]} to node {node}" for node in ways("r", primary))


def others(node):
    return [other for other in NODES if other != node]


def put(name, lines):
    petal("put", address(name), "q", given=b"".join(line + b"\n" for line in lines))


def take(name):
    return petal("take", "--remove", address(name), "q").stdout.splitlines()


def numbered(count, size=0):
    return [b"%d" % number + b"." * size for number in range(count)]


def stop(node):
    petals.send(signal.SIGTERM, node)
    same(petals.running.pop(node).wait(petals.limit_s), 0)


def suspend(*nodes):
    petals.send(signal.SIGSTOP, *nodes)
    for node in nodes:
        os.waitid(os.P_PID, petals.running[node].pid, os.WSTOPPED | os.WNOWAIT)


def await_status(node, *lines):
    until(f"the status of node {node} has {lines}", lambda: all(
        line in petal("status", "--dir", PLACE / str(node), check=False).stdout.decode()
        for line in lines))


def reasons(node):
    return re.findall(r"node (\d) is on this host, but .* uses the network: (.*)",
                      (PLACE / f"{node}.log").read_text())


def carries(name):
    put(name, numbered(100))
    same(take(name), numbered(100))


def settings():
    """Memory is the default, also with encryption, and one node can turn it off for itself."""
    begin(encrypt="yes")
    petals.start(*NODES)
    create("r")
    lead("r", 1)
    for node in NODES:
        await_status(node, ways_line(1, {2: "memory", 3: "memory"}) + "\n",
                     "all three copies share a host", "shared memory replicates the rings",
                     "records in shared memory bypass the provider, and are not encrypted")
        same((sorted(ring_at(node, "r")["shared_host"]), reasons(node)), ([1, 2, 3], []))
    carries("r")

    stop(3)
    variables[3] = {"PETAL_MAP_BACKUPS": "no"}
    petals.start(3)
    lead("r", 1)
    await_status(2, ways_line(1, {2: "memory", 3: "network"}) + " (",
                 "replicates the rings, except between nodes that share memory")
    same(sorted(re.findall(rb'by_network{ring="r",node="(.)"} (.)', petal(
        "rings", "--metrics", "--dir", PLACE / "1").stdout)), [(b"2", b"0"), (b"3", b"1")])
    carries("r")
    lead("r", 3)
    same(ways("r", 3), {1: "network", 2: "network"})
    await_status(1, "provider tcp replicates the rings\n")
    assert any(peer == "3" and "map_backups = no" in why for peer, why in reasons(1)), reasons(1)
    carries("r")

    # The variable does not override the file.
    stop(3)
    variables[3] = {"PETAL_MAP_BACKUPS": "yes"}
    config = PLACE / "3.conf"
    plain = config.read_text()
    config.write_text(plain.replace("[petal]", "[petal]\nmap_backups = no"))
    petals.start(3)
    lead("r", 1)
    same(ways("r", 1), {2: "memory", 3: "network"})
    stop(3)
    config.write_text(plain)
    if os.geteuid() == 0:
        another_user(config)
    else:
        print("mapping: only root can start a node as another user")


def another_user(config):
    """That user needs its own key file. The capability lets it run the programs of the build."""
    key = shutil.copy(PLACE / "key", PLACE / "3" / "key")
    config.write_text(config.read_text().replace(str(PLACE / "key"), str(key)))
    subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", PLACE / "3"], check=True)
    PLACE.chmod(0o755)
    petals.switch.prefix = lambda _node: [
        "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups",
        "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
    petals.start(3)
    lead("r", 1)
    same(ways("r", 1), {2: "memory", 3: "network"})
    assert ("1", "it runs as another user") in reasons(3), reasons(3)
    carries("r")


def levels():
    """A stopped backup counts for the memory levels, and never for a disk."""
    def reached(level):
        marks = ring_at(primary, "r")["levels"]
        return marks[level] >= end

    begin()
    petals.start(*NODES)
    primary = create("r")
    first, second = others(primary)
    for backup, highest, lacking in ((first, "disk2", "disk3"), (second, "mem3", "disk2")):
        suspend(backup)
        petal("put", f"r@{PLACE / str(primary)}", "q", given=b"%d\n" % backup)
        end = ring_at(primary, "r")["levels"]["mem3"]
        until(f"the message reaches {highest}", lambda highest=highest: reached(highest))
        assert not reached(lacking)
    # The messages are only in memory that the backups have never looked at.
    petals.kill(primary)
    petals.empty(primary)
    petals.send(signal.SIGCONT, first, second)
    petals.start(primary)
    petals.await_whole(["r"])
    same(take("r"), [b"%d" % first, b"%d" % second])
    same(ring_at(first, "r").get("loss"), None)


def sizes():
    """Long records, sparse rings, and a backup that has much to catch up."""
    def passes(name, length):
        message = os.urandom(length)
        petal("put", "--whole", address(name), "q", given=message)
        # A backup's copy serves the consumer.
        lead(name, petals.await_whole([name])[name] % len(NODES) + 1)
        assert petal("take", "--whole", "--remove", address(name), "q").stdout == message, length

    begin(journal_bytes="256M")
    petals.start(*NODES)
    create("long", 8 << 20)
    create("sparse", 8 << 20, sparse=True)
    refusal = petal("put", "--whole", address("long"), "q", given=bytes(8 << 20), check=False)
    largest = int(re.search(rb"longer than (\d+)", refusal.stderr)[1])
    for length in (65536 - 64, 65536, 300000, largest, largest):
        passes("long", length)
    for length in (100, largest, 100):
        passes("sparse", length)
    for _ in range(3):
        put("sparse", numbered(500, 4000))
        same(take("sparse"), numbered(500, 4000))

    primary = create("large", 64 << 20, "mem2")
    late, other = others(primary)
    stop(late)
    put("large", numbered(3000, 10000))
    petals.start(late)
    lead("large", late)
    same(ways("large", late), {primary: "memory", other: "memory"})
    assert take("large") == numbered(3000, 10000)


def logs_of(node):
    """The inodes of the logs that a node has mapped, and of those that it has open."""
    proc = pathlib.Path(f"/proc/{petals.running[node].pid}")
    mapped = {int(line.split()[4]) for line in (proc / "maps").read_text().splitlines()
              if "memfd:petalith-log" in line}
    held = set()
    for link in (proc / "fd").iterdir():
        try:
            if "memfd:petalith-log" in os.readlink(link):
                held.add(link.stat().st_ino)
        except FileNotFoundError:
            pass
    return mapped, held


def leftovers_of_peers():
    """A primary maps two logs for each ring, and keeps no descriptor of them."""
    def is_tidy(rings):
        led = list(petals.await_whole(rings).values()) if rings else []
        logs = {node: logs_of(node) for node in NODES}
        sockets = pathlib.Path("/proc/net/unix").read_text()
        ours = [petals.ask(node, op="status")["incarnation"] for node in NODES]
        return all(
            len(mapped - held) == 2 * led.count(node) and
            all(not held & logs[other][1] for other in others(node))
            for node, (mapped, held) in logs.items()) and all(
            sockets.count(f"@petalith-logs-{inc}-") == 2 for inc in ours)

    if os.geteuid() != 0:
        print("mapping: only root can list the mappings of petald")
        return
    begin()
    petals.start(*NODES)
    rings = ["a", "b", "c"]
    for name in rings:
        create(name)
    until("each primary maps its backups", lambda: is_tidy(rings))
    for node in NODES:
        petals.kill(node)
        petals.start(node)
        until(f"the logs of the killed node {node} are unmapped", lambda: is_tidy(rings))
    petal("ring", "resize", "a", "--size", "2M", "--dir", PLACE / "1")
    until("the logs of the old size are unmapped", lambda: is_tidy(rings))
    for name in rings:
        petal("ring", "delete", name, "--dir", PLACE / "1")
    until("the logs of deleted rings are unmapped", lambda: is_tidy([]))


def losses():
    """All nodes are killed while only the primary's disk has the last messages, and it is lost."""
    def crash(name):
        primary = create(name)
        put(name, [b"first"])
        until("the disks have the first message", lambda: len(
            {ring_at(primary, name)["levels"][level] for level in ("local", "disk3")}) == 1)
        suspend(*others(primary))
        petal("put", f"{name}@{PLACE / str(primary)}", "q", given=b"\n".join(numbered(50)))
        petals.kill(*NODES)
        petals.empty(primary)
        petals.start(*NODES)
        return take(name)

    def loss_of(name):
        return ring_at(petals.await_whole([name])[name], name).get("loss")

    begin(keep_memory_ms=600000)
    petals.start(*NODES)
    same((crash("kept"), loss_of("kept")), ([b"first", *numbered(50)], None))

    for node in NODES:
        stop(node)
        petals.empty(node)
    begin()
    petals.start(*NODES)
    same(crash("lost"), [b"first"])
    until("the status shows the loss", lambda: loss_of("lost"))
    assert loss_of("lost").get("most", 50) >= 50, loss_of("lost")


def completions():
    """The probe's note decides on the way "rdma". Here it lets tcp stand in for an adapter."""
    begin(map_backups="no", journal_bytes="128M")
    petals.start(*NODES)
    primary = create("r", 16 << 20)
    same(set(ways("r", primary).values()), {"network"})
    for node in NODES:
        stop(node)
        note = PLACE / str(node) / "probe"
        note.write_text(note.read_text().replace("completions do not count", "completions count"))
    petals.start(*NODES)
    lines = [b"%d" % size + b"." * size for size in (9, 65000, 66000, 9, 300000, 1000000, 9)] * 5
    for size in ("32M", "16M"):
        primary = petals.await_whole(["r"])["r"]
        same(set(ways("r", primary).values()), {"rdma"})
        put("r", lines)
        petals.kill(primary)
        petals.start(primary)
        same(take("r"), lines)
        petal("ring", "resize", "r", "--size", size, "--dir", PLACE / "1")


def play(*cases):
    try:
        {case.__name__: case for case in cases}[sys.argv[3]]()
        same(set(petals.end()) - {0}, set())
    except BaseException:
        petals.last_words(print, 15)
        raise
    finally:
        petals.destroy()


if __name__ == "__main__":
    play(settings, levels, sizes, leftovers_of_peers, losses, completions)
