"""Replication over a device that hosts share, with real nodes and a file as the device.

    device.py PETAL FOLDER CASE SUCCESSOR

unit/fabric/device_test.c tests the cache flushes, and tests/prove/device an emulated CXL device.
"""

import os
import shutil
import subprocess
import sys

from checks import same, until
from mapping import (PLACE, await_status, carries, create, lead, numbered, others, petal, petals,
                     play, put, ring_at, stop, suspend, take, ways)
from mapping import begin as configure
from petals import NODES, Client

DEVICE = PLACE / "device"
MIB = 1 << 20
SHARE = 8 * MIB + MIB // 2  # with its tables


def blank(path, size=16384 + len(NODES) * SHARE):
    path.touch()
    os.truncate(path, size)


def begin(**keys):
    blank(DEVICE)
    configure(**{"device": DEVICE, "device_shares": len(NODES), **keys})


def change(node, old, new):
    config = PLACE / f"{node}.conf"
    assert old in config.read_text(), old
    config.write_text(config.read_text().replace(old, new))


def log(node):
    return (PLACE / f"{node}.log").read_text()


def memory(node):
    return petals.ask(node, op="status")["memory"]


def await_used(expected):
    until(f"the extents have {expected} bytes",
          lambda: sum(memory(node)["device"]["used_bytes"] for node in NODES) == expected)


def uses_device(name):
    primary = petals.await_whole([name])[name]
    same(ways(name, primary), dict.fromkeys(others(primary), "device"))
    return primary


def failovers():
    """Primaries and backups are killed under load, and the ring gets another size."""
    def progress():
        primary = uses_device("r")
        start = ring_at(primary, "r")["levels"]["mem3"]
        until("the records go round the ring",
              lambda: ring_at(primary, "r")["levels"]["mem3"] > start + 2 * MIB)
        return primary

    begin(keep_memory_ms=600000)
    petals.start(*NODES)
    until("the ring is created", lambda: subprocess.run(
        [sys.argv[4], "make", PLACE / "1", "r", "block", "mem2"], check=False).returncode == 0)
    client = Client(sys.argv[4], petals, "mem2", "r")
    try:
        for turn in range(4):
            primary = progress()
            victim = others(primary)[0] if turn % 2 else primary
            petals.kill(victim)
            if turn >= 2:
                petals.end_keeper(victim)
            petals.start(victim)
        progress()
        petal("ring", "resize", "r", "--size", "2M", "--dir", PLACE / "1")
        progress()
        counts = client.reap()
    finally:
        client.kill()
    same((counts["missing"], counts["misplaced"], counts["twice"]), (0, 0, 0))
    await_used(2 * 2 * MIB)


def keeper():
    """Messages that are only on the device survive the loss of the primary and a kill of all."""
    def crash(messages):
        primary = uses_device("r")
        suspend(*others(primary))
        petal("put", f"r@{PLACE / str(primary)}", "q", given=b"\n".join(messages))
        return primary

    begin(keep_memory_ms=600000)
    petals.start(*NODES)
    create("r")
    primary = crash(numbered(50))
    petals.kill(*NODES)
    petals.empty(primary)
    # Its successor must not reuse the extents from which the backups have yet to pull.
    petals.start(primary)
    same(memory(primary)["device"]["used_bytes"], 2 * MIB)
    petals.start(*others(primary))
    same((ring_at(uses_device("r"), "r").get("loss"), take("r")), (None, numbered(50)))
    same([memory(node)["resumed_rings"] for node in others(primary)], [1, 1])
    await_used(2 * MIB)

    # Without its device, a node cannot know what it has held. After an orderly stop, it can.
    killed, stopped = others(uses_device("r"))
    petals.kill(killed)
    stop(stopped)
    for node in (killed, stopped):
        change(node, f"device = {DEVICE}\n", "")
    petals.start(killed, stopped)
    petals.await_whole(["r"])
    same([memory(node)["resumed_rings"] for node in (killed, stopped)], [0, 1])
    assert "starts without any kept memory" in log(killed)
    carries("r")


def room():
    """A full share leaves the network, and a deleted ring leaves nothing."""
    secret = b"a message that must not stay"
    begin(journal_bytes="64M")
    petals.start(*NODES)
    create("large", 8 * MIB)
    primary = petals.await_whole(["large"])["large"]
    same(sorted(ways("large", primary).values()), ["device", "network"])
    same(log(primary).count("share of the device has no room for 8388608 more bytes"), 1)
    message = os.urandom(MIB)
    petal("put", "--whole", f"large@{PLACE / str(primary)}", "q", given=message)
    put("large", [secret])
    assert secret in DEVICE.read_bytes()
    lead("large", next(node for node, way in ways("large", primary).items() if way == "device"))
    assert petal("take", "--whole", "--remove", "--count", "1",
                 f"large@{','.join(petals.dirs())}", "q").stdout == message
    petal("ring", "delete", "large", "--yes", "--dir", PLACE / "1")
    await_used(0)
    assert secret not in DEVICE.read_bytes()

    create("large", 4 * MIB)
    primary = uses_device("large")
    await_status(others(primary)[0], "share a device", "device   ")
    same(take("large"), [])
    carries("large")


def refusal(node, expected):
    petals.spawn(node, "--allow-same-host")
    assert petals.running.pop(node).wait(petals.limit_s) != 0
    assert expected in log(node), log(node)[-1000:]


def strangers():
    """Other devices, other data, and settings that cannot work."""
    begin()
    petals.start(*NODES)
    create("r")
    lead("r", 1)
    plain = (PLACE / "3.conf").read_text()
    # A second process of a node would withdraw the gates of the first one.
    (PLACE / "4.conf").write_text(
        plain.replace(f"dir = {PLACE}/3", f"dir = {PLACE}/4").replace("clients =", "# clients ="))
    refusal(4, "another petald of this host uses this node's share")
    stop(3)
    other = PLACE / "other"

    def use_other():
        (PLACE / "3.conf").write_text(plain.replace(str(DEVICE), str(other)))

    def refuses(old, new, expected):
        (PLACE / "3.conf").write_text(plain.replace(old, new))
        refusal(3, expected)

    refuses("encrypt = no", "encrypt = yes", "has 'device', expected 'encrypt = no' beside it")
    refuses("device_shares = 3", "device_shares = 2", "expected a share for node 3")
    refuses("device_shares = 3", "device_shares = 4", "another device_shares")
    refuses(str(DEVICE), str(PLACE), "neither a DAX device nor a regular file")
    use_other()
    refusal(3, "No such file")
    blank(other, MIB)
    refusal(3, "it is too small")
    blank(other)
    for offset in (0, 20 * MIB):
        with other.open("r+b") as file:
            file.seek(offset)
            file.write(b"PETALCXL")
        before = other.read_bytes()
        (PLACE / "3.log").unlink()
        refusal(3, "it holds other data")
        assert other.read_bytes() == before
        os.truncate(other, 0)
        blank(other)

    # A copy has all labels, so only the token shows that it is other memory.
    for is_copy in (False, True):
        if is_copy:
            shutil.copy(DEVICE, other)
        petals.start(3)
        lead("r", 1)
        same(ways("r", 1), {2: "device", 3: "network"})
        carries("r")
        stop(3)


play(failovers, keeper, room, strangers)
