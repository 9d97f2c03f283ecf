"""Lets a cluster of real petalds grow from three nodes, and lose some of its voters.

    grow.py BUILD NODES

tests/prove/nodes runs this program in namespaces of its own, so all ports are free. The result is
one line of JSON.
"""

import functools
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from typing import Any

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "system"))
sys.dont_write_bytecode = True
import checks  # noqa: E402
from checks import Failed  # noqa: E402
from petals import NODES, Loopback, Petals  # noqa: E402

NODES_MAX = 64
VOTES_MAX = 7
BATCH = 8  # nodes that start at the same time
FOR_EVER_S = 300
EEXIST = -17

until = functools.partial(checks.until, limit_s=FOR_EVER_S, pause_s=0.25)


def ports(number: int) -> list[int]:
    return [first + number for first in (7000, 8000, 9000)]


class FixedPorts(Loopback):
    def places(self, node: int) -> list[str]:
        return [f"127.0.0.1:{port}" for port in ports(node)]


class Cluster(Petals):
    limit_s = FOR_EVER_S

    def __init__(self, build: pathlib.Path, place: pathlib.Path) -> None:
        # Every third node replicates over the network, and the others through memory.
        super().__init__(build / "fabric/petald", place, FixedPorts(), lambda node: dict(
            os.environ, PETAL_MAP_BACKUPS="yes" if node % 3 else "no"))
        self.most_votes = 0
        self.lines: list[str] = []

    # The nodes.

    def found(self, election_ms: int) -> None:
        """Starts the first three nodes. All share the CPUs of one machine, so times are long."""
        self.configure(domain="n{}", cluster="nodes", allow_same_host="yes", heartbeat_ms=1000,
                       suspect_beats=30, election_ms=election_ms)
        self.start(*NODES)

    def start(self, *nodes: int) -> None:
        """Does not wait. A new node must get allow_same_host from petal node add."""
        for node in nodes:
            self.spawn(node)

    # Questions and orders.

    def ask(self, node: int, **request: Any) -> dict[str, Any]:
        """The answer is empty while the node is starting."""
        if self.running[node].poll() is not None:
            raise Failed(f"node {node} has ended with {self.running[node].returncode}")
        try:
            return super().ask(node, **request)
        except (OSError, ValueError):
            return {}

    def run(self, *words: str, given: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.petal, *words], input=given, text=True,
                              capture_output=True, timeout=FOR_EVER_S, check=False)

    def must(self, *words: str, given: str = "") -> str:
        done = self.run(*words, given=given)
        if done.returncode:
            raise Failed(f"petal {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout

    def here(self) -> list[str]:
        """The option that names a running node."""
        return ["--dir", f"{self.place}/{min(self.running)}"]

    def order_to_add(self, number: int) -> list[str]:
        return ["node", "add", f"n{number}=127.0.0.1", *self.here(),
                "--ports", ",".join(map(str, ports(number)))]

    def add(self, number: int) -> None:
        config = self.must(*self.order_to_add(number))
        if f"\nnode = {number}\n" not in config:
            raise Failed(f"node n{number} gets another number than {number}")
        config = re.sub(r"(?m)^dir = .*", f"dir = {self.place}/{number}", config)
        config = re.sub(r"(?m)^key = .*", f"key = {self.place}/key", config)
        (self.place / f"{number}.conf").write_text(config)

    def voters(self, status: dict[str, Any]) -> list[int]:
        voters = [node["node"] for node in status.get("nodes", []) if node["votes"]]
        self.most_votes = max(self.most_votes, len(voters))
        if len(voters) > VOTES_MAX:
            raise Failed(f"{len(voters)} nodes vote")
        return voters

    def settle(self) -> tuple[int, list[int]]:
        """Waits until all nodes see each other, and agree. Returns the leader and the voters."""
        views: set[tuple[int, ...]] = set()

        def is_well(number: int) -> bool:
            status = self.ask(number, op="status")
            voters, registry = self.voters(status), status.get("registry", {})
            views.add((registry.get("leader", 0), *voters))
            return len(voters) == min(VOTES_MAX, len(self.running)) and \
                registry["leader"] != 0 and not registry["joins"] and \
                [(node["node"], node["up"]) for node in status["nodes"]] == \
                [(other, True) for other in sorted(self.running)]

        def are_well() -> bool:
            views.clear()
            return all(map(is_well, sorted(self.running, reverse=True))) and len(views) == 1

        until(f"{len(self.running)} nodes agree", are_well)
        leader, *voters = views.pop()
        return leader, voters

    def make_ring(self, number: int, name: str) -> None:
        def is_made() -> bool:
            answer = self.ask(number, op="ring-create", name=name, data_bytes=1 << 20,
                              queues=[{"name": queue, "slots": 4096, "lease_ns": 60 * 10**9}
                                      for queue in ("lines", "dead")])
            return answer.get("ok", False) or answer.get("error") == EEXIST

        until(f"node {number} makes ring {name}", is_made)

    # Messages.

    def plan(self) -> str:
        """A pipeline that reaches the first ring by the newest node."""
        path = self.place / "first.pipeline"
        path.write_text("[pipeline]\nring = first\nqueues = lines\n"
                        f"nodes = {self.place}/{max(self.running)}\n")
        return str(path)

    def put(self) -> None:
        self.lines.append(f"line {len(self.lines)}\n")
        self.must("put", self.plan(), "lines", given=self.lines[-1])

    def take(self) -> None:
        taken = self.must("take", "--remove", self.plan(), "lines")
        if taken != "".join(self.lines):
            raise Failed(f"{len(self.lines)} lines were put, and these came: {taken!r}")


def grow(cluster: Cluster, count: int) -> None:
    cluster.found(election_ms=300 if count < 16 else 2000)
    cluster.settle()
    cluster.make_ring(1, "first")
    cluster.put()
    for first in range(4, count + 1, BATCH):
        numbers = range(first, min(first + BATCH, count + 1))
        for number in numbers:
            cluster.add(number)
        cluster.start(*numbers)
        cluster.settle()
        cluster.put()
        print(f"nodes: {numbers[-1]} of {count} run", file=sys.stderr, flush=True)
    if count == NODES_MAX and \
            "more than 64 nodes" not in cluster.run(*cluster.order_to_add(count + 1)).stderr:
        raise Failed("one node too many is not refused")


def lose_voters(cluster: Cluster) -> None:
    """Three voters die, and the registry goes on. Its leader is removed, and two come back."""
    leader, voters = cluster.settle()
    ring = next(ring for ring in cluster.ask(1, op="rings")["rings"]
                if ring["name"] == "first")
    members = [member["node"] for member in ring["members"]]
    # A ring survives the loss of one member.
    back = [voter for voter in voters if voter != leader and voter not in members][:2]
    newest = max(cluster.running)
    cluster.kill(leader, *back)
    cluster.make_ring(max(cluster.running), "second")
    cluster.start(*back)
    until(f"node {leader} is removed",
          lambda: not cluster.run("node", "remove", f"n{leader}", *cluster.here()).returncode)
    cluster.settle()
    cluster.put()
    cluster.add(newest + 1)
    cluster.start(newest + 1)
    cluster.settle()


def main() -> int:
    build, count = pathlib.Path(sys.argv[1]), int(sys.argv[2])
    with tempfile.TemporaryDirectory(prefix="petal-nodes.") as place:
        cluster = Cluster(build, pathlib.Path(place))
        try:
            grow(cluster, count)
            lose_voters(cluster)
            cluster.take()
            if any(ends := cluster.end()):
                raise Failed(f"the nodes end with {dict(zip(cluster.running, ends))}")
        except (Failed, subprocess.TimeoutExpired) as error:
            cluster.last_words(lambda line: print(f"nodes: {line}", file=sys.stderr), lines=2)
            print(f"nodes: {error}", file=sys.stderr)
            return 1
        finally:
            cluster.kill(*cluster.running)
    print(json.dumps({"most_nodes": count, "most_votes": cluster.most_votes}))
    return 0


if __name__ == "__main__":
    sys.exit(main())
