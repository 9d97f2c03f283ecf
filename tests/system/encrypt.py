"""A running cluster turns encryption on, and then meets changed and repeated records.

Each node has a network with only lo. There, a relay listens on the ports of the other nodes. So
every byte between the nodes passes the relay, which records it and can change it.
"""

import ctypes
import os
import pathlib
import re
import socket
import subprocess
import sys
import threading

from checks import same, until
from petals import NODES, Client, Petals, make_ring

PETAL, SUCCESSOR, DISTANT = sys.argv[1:4]
PLACE = pathlib.Path(sys.argv[4])
KINDS = ("fabric", "registry", "clients")
HOST = "192.0.2.1"  # on lo; with a loopback address, clients would use no TLS
CLONE_NEWNET = 0x40000000
libc = ctypes.CDLL(None)


def port_of(node, kind):
    return 7000 + 100 * KINDS.index(kind) + node


def background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def sealed_bytes(chunk):
    """The size of the record of wire/sealed.h at the end of a chunk, or 0."""
    size = int.from_bytes(chunk[-8:-4], "little") + 32
    return size if 32 < size <= len(chunk) and chunk[-size:][:8] == chunk[-8:] else 0


def is_tls_record(chunk):
    return chunk[:3] == b"\x17\x03\x03" and int.from_bytes(chunk[3:5], "big") == len(chunk) - 5


def spoil(how, kind, chunk, earlier):
    """Returns a chunk with a changed or a repeated record, or None if this one does not suit."""
    if kind != "fabric":
        if not is_tls_record(chunk):
            return None
        return chunk * 2 if how == "repeat" else chunk[:-1] + bytes([chunk[-1] ^ 1])
    size = sealed_bytes(chunk)
    if size == 0 or size != sealed_bytes(earlier):
        return None
    if how == "repeat":
        return chunk[:-size] + earlier[-size:]
    return chunk[:-25] + bytes([chunk[-25] ^ 1]) + chunk[-24:]


class Relay:
    """A switch for Petals. Network 0 is that of the test and its programs."""

    def __init__(self):
        self.capture = None
        self.faults = {}
        self.refused = threading.Event()
        self.networks = []
        for _ in range(len(NODES) + 1):
            same(libc.unshare(CLONE_NEWNET), 0)
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            subprocess.run(["ip", "address", "add", HOST, "dev", "lo"], check=True)
            self.networks.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY))
        for here in (*NODES, 0):
            self.enter(here)
            for node in set(NODES) - {here}:
                for kind in KINDS:
                    background(self.serve, socket.create_server((HOST, port_of(node, kind))),
                               node, kind)

    def enter(self, node):
        same(libc.setns(self.networks[node], CLONE_NEWNET), 0)

    @staticmethod
    def places(node):
        return [f"{HOST}:{port_of(node, kind)}" for kind in KINDS]

    def prefix(self, node):
        return ["nsenter", f"--net=/proc/{os.getpid()}/fd/{self.networks[node]}"]

    def serve(self, listener, node, kind):
        self.enter(node)
        while True:
            near = listener.accept()[0]
            try:
                far = socket.create_connection((HOST, port_of(node, kind)))
            except OSError:
                near.close()
                continue
            spoiled = []
            background(self.carry, kind, near, far, spoiled)
            background(self.carry, kind, far, near, spoiled)

    def carry(self, kind, source, target, spoiled):
        """spoiled has the end of this connection that has got a bad record."""
        earlier, count = b"", 0
        try:
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := source.recv(1 << 20):
                count += 1
                if (capture := self.capture) is not None:
                    capture[kind].append(chunk)
                # The first chunks are those of the handshake.
                how = self.faults.get(kind) if count > 8 else None
                bad = how and spoil(how, kind, chunk, earlier)
                if bad and self.faults.pop(kind, None):
                    spoiled.append(target)
                    target.sendall(bad)
                else:
                    target.sendall(chunk)
                earlier = chunk
        except OSError:
            pass
        if source in spoiled:
            self.refused.set()
        try:
            target.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass


class Load(Client):
    def start(self):
        self.what[self.what.index("run")] = "bursts"
        super().start()
        self.child.stdout.readline()

    def check(self):
        counts = self.reap()
        assert counts["acknowledged"] > 0, counts
        same([counts[key] for key in ("missing", "misplaced", "unsent")], [0, 0, 0])


relay = Relay()
petals = Petals(PETAL + "d", PLACE, relay)


def status(node):
    return petals.ask(node, op="status")


def leaks(ring):
    """Makes a ring, and puts a message at each node.

    Returns the kinds of traffic that show a part of the name or the message, and for each whether
    it shows the whole message.
    """
    message = os.urandom(32).hex()
    relay.capture = capture = {kind: [] for kind in KINDS}
    make_ring(DISTANT, petals, 1, ring)
    petals.await_whole([ring])
    for node in NODES:
        subprocess.run([*relay.prefix(node), DISTANT, "say", PLACE / str(node), ring, message],
                       timeout=petals.limit_s, check=True)
    relay.capture = None
    assert all(capture.values())
    parts = [text[at:at + 8].encode() for text in (message, ring) for at in range(len(text) - 7)]
    streams = {kind: b"".join(chunks) for kind, chunks in capture.items()}
    return {kind: message.encode() in stream for kind, stream in streams.items()
            if any(part in stream for part in parts)}


def reconfigure(node, value):
    """Also stops the node."""
    config = PLACE / f"{node}.conf"
    config.write_text(re.sub("encrypt = .*", f"encrypt = {value}", config.read_text()))
    petals.running[node].terminate()
    same(petals.running.pop(node).wait(petals.limit_s), 0)


def shows(*lines, nodes=NODES):
    for node in nodes:
        until(f"the status of node {node} shows {lines}",
              lambda node=node: all(line in subprocess.run(
                  [PETAL, "status", "--dir", PLACE / str(node)], capture_output=True, text=True,
                  timeout=petals.limit_s, check=False).stdout for line in lines))


def refused(counter, nodes=NODES):
    return sum(status(node)["wire"][counter] for node in nodes)


def turn_on():
    load = Load(SUCCESSOR, petals, "mem2", "load")
    for value in ("outgoing", "yes"):
        for node in NODES:
            reconfigure(node, value)
            petals.start(node)
            petals.await_whole(["load"])
            is_plain = value == "outgoing" and node != NODES[-1]
            shows(f"tcp, {'plaintext' if is_plain else 'encrypted'}: n1, n2, n3")
    load.check()
    same((refused("refused_plaintext"), refused("refused_records")), (0, 0))


def tamper():
    """The program knows only a backup, so that it has a connection to the primary's host."""
    make_ring(SUCCESSOR, petals, 1, "spoiled")
    backup = petals.await_whole(["spoiled"])["spoiled"] % len(NODES) + 1
    load = Load(SUCCESSOR, petals, "mem2", "spoiled", node=backup)
    for kind in reversed(KINDS):
        for how in ("change", "repeat"):
            relay.refused.clear()
            relay.faults[kind] = how
            until(f"the receiver ends a connection of the {kind} after a {how}",
                  relay.refused.is_set)
            petals.await_whole(["spoiled"])
    same(refused("refused_records"), 2)
    load.check()


def call_in_plaintext():
    before = status(1)["registry"]["refused"]
    reconfigure(3, "no")
    petals.spawn(3, "--allow-same-host")
    until("the wire refuses plaintext", lambda: refused("refused_plaintext", (1, 2)) > 0)
    until("the registry refuses it", lambda: status(1)["registry"]["refused"] > before)
    shows("tcp, encrypted: n1, n2\n", "node n3 is refused, because it calls in plaintext",
          nodes=(1, 2))


try:
    petals.configure(encrypt="no", journal_bytes="64M", suspect_beats=100)
    petals.start(*NODES)
    shows("tcp, plaintext: n1, n2, n3")
    same(leaks("public-name"), {"fabric": True, "registry": False})
    # The nodes share a host, but cannot pass their logs between network namespaces.
    shows("ways: network to node", "provider tcp replicates the rings")
    assert any("in another network namespace" in (PLACE / f"{node}.log").read_text()
               for node in NODES)
    make_ring(SUCCESSOR, petals, 1, "load")
    petals.await_whole(["load"])
    turn_on()
    same(leaks("secret-name"), {})
    tamper()
    call_in_plaintext()
    petals.end()
except BaseException:
    petals.last_words(print, 12)
    raise
finally:
    petals.destroy()
