"""Three nodes whose fronts share a port number, at 127.0.0.1 to 127.0.0.3."""

import contextlib
import functools
import json
import pathlib
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "system"))
import checks  # noqa: E402
from checks import LIMIT_S  # noqa: E402
from petals import NODES, Loopback, Petals  # noqa: E402
from ports import free_ports  # noqa: E402

CONFLICT = -5008  # -PETAL_ECONFLICT

# Most conditions of these tests start a program, or make a node work.
until = functools.partial(checks.until, pause_s=0.2)


class SharedPorts(Loopback):
    def __init__(self):
        self.ports = free_ports(3)

    def places(self, node):
        return [f"127.0.0.{node}:{port}" for port in self.ports]


class Cluster(Petals):
    def __init__(self, petal, place, more="", journal_bytes="128M", suspect_beats=50):
        super().__init__(pathlib.Path(petal).with_name("petald"), place, SharedPorts())
        self.petal, self.port = pathlib.Path(petal), self.switch.ports[2]
        self.configure(more, cluster="sqs", journal_bytes=journal_bytes, heartbeat_ms=100,
                       suspect_beats=suspect_beats, election_ms=None)

    def __enter__(self):
        self.start(*NODES)
        until("all nodes are up", lambda: all(
            all(node["up"] for node in self.ask(n, op="status")["nodes"]) for n in NODES))
        until("all nodes have read the registry", lambda: all(
            self.ask(n, op="store-list", prefix="")["ok"] for n in NODES))
        return self

    def __exit__(self, kind, *_):
        for n in list(self.running):
            self.kill(n)
        if kind:
            self.show_logs()

    def show_logs(self):
        self.last_words(functools.partial(print, file=sys.stderr), lines=40)

    @contextlib.contextmanager
    def all_down(self):
        """For damage to all members: a running node repairs a file while another still has it."""
        for n in NODES:
            self.kill(n)
        yield
        self.start(*NODES)

    def run(self, n, *words, **more):
        return subprocess.run([self.petal, *words, "--dir", self.place / str(n)], check=False,
                              capture_output=True, text=True, timeout=LIMIT_S, **more)

    def rings(self, n):
        return {ring["name"]: ring for ring in self.ask(n, op="rings")["rings"]}

    def is_whole(self):
        """Whether the primary of each ring has both backups."""
        rings = {n: self.rings(n) for n in NODES}
        # A node that has just started does not list all rings yet.
        led = [rings[ring["primary"]].get(name, {})
               for n in NODES for name, ring in rings[n].items()]
        return all(sorted(member["state"] for member in ring.get("members", [])) ==
                   ["in", "in", "self"] for ring in led)

    def front(self, n):
        return self.ask(n, op="status")["front"]

    def insist(self, done, **request):
        """Repeats a request to node 1 until it succeeds, or has the error done."""
        until(request["op"], lambda: self.ask(1, **request).get("error", done) == done)

    def store(self, key, value):
        """Writes a new value of the fronts."""
        self.insist(CONFLICT, op="store-swap", key=key, version=0, value=value)

    def must(self, *words):
        done = self.run(1, *words)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def add_key(self, name, *rights):
        """Returns the id and the secret of a new client key."""
        key = json.loads(self.must("client", "add", name, *(rights or ("--all", "*")), "--json"))
        return key["id"], key["secret"]
