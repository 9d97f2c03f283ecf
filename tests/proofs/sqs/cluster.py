"""Three nodes whose fronts share a port number, at 127.0.0.1 to 127.0.0.3."""

import contextlib
import json
import os
import pathlib
import socket
import subprocess
import sys
import time

NODES = (1, 2, 3)
CONFLICT = -5008  # -PETAL_ECONFLICT
LIMIT_S = 120  # only ends a hang


def until(what, test, limit_s=LIMIT_S):
    """Returns the first true result of test()."""
    end, pause = time.monotonic() + limit_s, 0.01
    while not (result := test()):
        if time.monotonic() > end:
            raise AssertionError(f"waited {limit_s} s in vain until {what}")
        time.sleep(pause)
        pause = min(2 * pause, 0.2)
    return result


class Cluster:
    def __init__(self, petal, folder, more=""):
        self.petal, self.folder, self.running = pathlib.Path(petal), pathlib.Path(folder), {}
        held = [socket.create_server(("", 0)) for _ in range(3)]
        self.port, fabric, registry = (one.getsockname()[1] for one in held)
        for one in held:
            one.close()
        key = self.folder / "key"
        key.touch(0o600)
        key.write_text(os.urandom(32).hex() + "\n")
        others = "".join(
            f"[node {n}]\nname = n{n}\ndomain = rack-{n}\nfabric = 127.0.0.{n}:{fabric}\n"
            f"registry = 127.0.0.{n}:{registry}\nclients = 127.0.0.{n}:{self.port}\n"
            for n in NODES)
        for n in NODES:
            (self.folder / f"{n}.conf").write_text(
                f"[petal]\ncluster = sqs\nnode = {n}\ndir = {self.folder}/{n}\nkey = {key}\n"
                "provider = tcp\njournal_bytes = 128M\nheartbeat_ms = 100\nsuspect_beats = 50\n"
                f"{more}\n{others}")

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
        for n in NODES:
            print(f"==> node {n} <==", *(self.folder / f"{n}.log").read_text().splitlines()[-40:],
                  sep="\n", file=sys.stderr)

    def start(self, *nodes):
        pipes = []
        for n in nodes:
            ready, tell = os.pipe()
            with open(self.folder / f"{n}.log", "a") as log:
                self.running[n] = subprocess.Popen(
                    [self.petal.with_name("petald"), "--config", self.folder / f"{n}.conf",
                     "--allow-same-host", "--ready-fd", str(tell)],
                    stdin=subprocess.DEVNULL, stderr=log, pass_fds=[tell])
            os.close(tell)
            pipes.append(open(ready))
        for n, pipe in zip(nodes, pipes):
            with pipe:
                assert pipe.readline() == "ready\n", (self.folder / f"{n}.log").read_text()

    def kill(self, n):
        process = self.running.pop(n)
        process.kill()
        process.wait()

    @contextlib.contextmanager
    def all_down(self):
        """For damage to all members: a running node repairs a file while another still has it."""
        for n in NODES:
            self.kill(n)
        yield
        self.start(*NODES)

    def run(self, n, *words, **more):
        return subprocess.run([self.petal, *words, "--dir", self.folder / str(n)], check=False,
                              capture_output=True, text=True, timeout=LIMIT_S, **more)

    def ask(self, n, **request):
        """Sends a request of petald(8), and returns the answer."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as line:
            line.settimeout(LIMIT_S)
            line.connect(str(self.folder / str(n) / "petald.sock"))
            line.send(json.dumps({**request, "id": 1}).encode())
            return json.loads(line.recv(1 << 20))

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
