"""Starts, kills and asks the real nodes of a cluster, for all tests that are written in Python."""

import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess

from checks import Failed, until
from ports import free_ports

NODES = (1, 2, 3)
READY_S = 120
KEYS = {"cluster": "proof", "provider": "tcp", "journal_bytes": "16M", "heartbeat_ms": 20,
        "suspect_beats": 25, "election_ms": 300,
        "encrypt": os.environ.get("PETAL_TEST_ENCRYPT", "no")}


class Loopback:
    """Where the nodes are, when nothing between them is to be cut."""

    def __init__(self, address="127.0.0.1"):
        self.address = address
        self.ports = free_ports(9)

    def places(self, node):
        """Where a node listens: for the fabric, the registry and clients."""
        return [f"{self.address}:{port}" for port in self.ports[node - 1::3]]

    @staticmethod
    def prefix(_node):
        return []

    def heal(self):
        pass

    def end(self):
        pass


class Petals:
    """Node N has the files N.conf and N.log, and the directory N, in the folder place.

    switch says where the nodes listen, and in which network they run: see Loopback.
    env(node) returns the environment of a node, or None for that of the test.
    """

    limit_s = READY_S

    def __init__(self, petald, place, switch=None, env=lambda _node: None):
        self.petald = pathlib.Path(petald)
        self.petal = self.petald.parent.parent / "fabric/petal"
        self.place = pathlib.Path(place)
        self.switch = switch or Loopback()
        self.env = env
        self.running = {}

    def configure(self, *lines, domain="rack-{}", **keys):
        """Writes the cluster's key, and the files of the first three nodes.

        The section [petal] gets KEYS, changed by keys, and then the lines. None leaves a key out,
        and {node} stands for the number of the node.
        """
        key = self.place / "key"
        key.touch(0o600)
        key.write_text(os.urandom(32).hex() + "\n")
        shared = [f"{name} = {value}" for name, value in (KEYS | keys).items() if value is not None]
        shared += lines
        for node in NODES:
            fabric, registry, clients = self.switch.places(node)
            shared += [f"[node {node}]", f"name = n{node}", f"domain = {domain.format(node)}",
                       f"fabric = {fabric}", f"registry = {registry}", f"clients = {clients}"]
        for node in NODES:
            own = ["[petal]", f"node = {node}", f"dir = {self.place}/{node}", f"key = {key}"]
            text = "\n".join(own + shared).replace("{node}", str(node))
            (self.place / f"{node}.conf").write_text(text + "\n")

    def dirs(self):
        return [str(self.place / str(node)) for node in NODES]

    def end_keeper(self, node):
        """It is not our child; what it does not expect ends it."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as one:
            try:
                one.connect(str(self.place / str(node) / "keeper.sock"))
                one.send(b"end")
            except OSError:
                pass

    def empty(self, node):
        """Deletes all that a node has, which does not run.

        If it was killed, another process still writes its last note there for a moment.
        """
        self.end_keeper(node)
        while (self.place / str(node)).exists():
            shutil.rmtree(self.place / str(node), ignore_errors=True)

    def spawn(self, node, *options, pass_fds=()):
        """Starts a node with only these options, and does not wait."""
        with open(self.place / f"{node}.log", "ab") as log:
            self.running[node] = subprocess.Popen(
                [*self.switch.prefix(node), self.petald, "--config", self.place / f"{node}.conf",
                 *options], env=self.env(node), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                pass_fds=pass_fds)

    def launch(self, node):
        """Returns a file that says ready, some time."""
        reader, writer = os.pipe()
        self.spawn(node, "--allow-same-host", "--ready-fd", str(writer), pass_fds=[writer])
        os.close(writer)
        return os.fdopen(reader, "rb")

    def await_ready(self, node, reader):
        with reader as ready:
            if ready.readline() != b"ready\n":
                log = (self.place / f"{node}.log").read_text(errors="replace")
                raise Failed(f"node {node} does not get ready: {log[-2000:]}")

    def start(self, *nodes):
        waits = [(node, self.launch(node)) for node in nodes]
        for node, reader in waits:
            self.await_ready(node, reader)

    def send(self, number, *nodes):
        for node in nodes:
            self.running[node].send_signal(number)

    def kill(self, *nodes):
        """All are stopped before the first one dies, so that none can notice."""
        self.send(signal.SIGSTOP, *nodes)
        for node in nodes:
            self.running[node].kill()
        for node in nodes:
            self.running.pop(node).wait()

    def ask(self, node, **request):
        """Sends a request of petald(8), and returns the answer."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as line:
            line.settimeout(self.limit_s)
            line.connect(str(self.place / str(node) / "petald.sock"))
            line.send(json.dumps({**request, "id": 1}).encode())
            return json.loads(line.recv(1 << 20))

    def whole(self):
        """Of each ring that has all three members in: who is its primary."""
        whole = {}
        for node in NODES:
            look = subprocess.run(
                [self.petal, "rings", "--json", "--dir",
                 self.place / str(node)],
                capture_output=True, timeout=self.limit_s, check=False)
            try:
                rings = json.loads(look.stdout)["rings"]
            except (ValueError, KeyError):
                continue
            whole.update(
                (ring["name"], node) for ring in rings
                if ring["role"] == "primary" and
                sorted(one["state"] for one in ring["members"]) ==
                ["in", "in", "self"])
        return whole

    def await_whole(self, rings):
        """Waits until all three have all of each ring, and returns the primary of each.

        The next look may find a member out again.
        """
        def primaries():
            whole = self.whole()
            return whole if set(rings) <= set(whole) else None

        return until("all members are in again", primaries, self.limit_s)

    def end(self):
        """What each of them ends with."""
        for child in self.running.values():
            child.send_signal(signal.SIGCONT)
            child.terminate()
        return [child.wait(self.limit_s) for child in self.running.values()]

    def destroy(self):
        """Ends the nodes and their keepers in any state, and deletes their directories."""
        for child in self.running.values():
            child.kill()
            child.wait()
        for node in NODES:
            self.empty(node)

    def last_words(self, tell, lines=5):
        for log in sorted(self.place.glob("*.log")):
            for line in log.read_text(errors="replace").splitlines()[-lines:]:
                tell(f"{log.stem}: {line}")


class Client:
    """system/successor.c: a producer and a taker of one ring. One of a node
    knows no other, and goes to where the ring is led."""

    def __init__(self, program, petals, level, ring, book=None, node=None):
        dirs = petals.dirs()
        self.what = [*(petals.switch.prefix(node) if node else []), program,
                     *(["again", book] if book else ["run"]), level, ring,
                     *(dirs[node - 1:node] if node else dirs)]
        self.log = petals.place / f"{ring}.log"
        self.start()

    def start(self):
        with open(self.log, "ab") as log:
            self.child = subprocess.Popen(
                self.what, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=log)

    def kill(self):
        if not self.has_ended():
            self.child.kill()
            self.child.communicate()

    def has_ended(self):
        return self.child.poll() is not None

    def reap(self):
        """Lets it end, and returns what it says."""
        out = self.child.communicate()[0].decode().splitlines()
        if self.child.returncode or not out:
            raise Failed(f"a client ends with {self.child.returncode}: "
                         f"{out[-1:]}")
        return {key: value for key, value in json.loads(out[-1]).items()
                if isinstance(value, int)}


def make_ring(program, petals, node, ring):
    until("a ring is made", lambda: subprocess.run(
        [program, "make", petals.dirs()[node - 1], ring],
        stderr=subprocess.DEVNULL, check=False).returncode == 0)
