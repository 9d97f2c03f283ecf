"""One client serves all shards of a ring: fabric/client/shards/shards.h. The scenes are in C."""

import os
import pathlib
import signal
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import same  # noqa: E402
from cluster import NODES, Cluster, until  # noqa: E402


def play(scene, ring, address):
    stopped = []
    with subprocess.Popen([sys.argv[2], scene, address], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as program:
        for word in program.stdout:
            if word == "split\n":
                nodes.must("ring", "split", ring, "--shards", "4")
            elif word == "delete\n":
                # As a restore with --replace does it.
                nodes.insist(0, op="ring-delete", name=ring, force=True, discard=True)
            elif word == "limit\n":
                spread(ring)
                nodes.must("ring", "limit", ring, "out", "1K")
            elif word == "lift\n":
                nodes.must("ring", "limit", ring, "out", "off")
            elif word == "stop\n":
                spread(ring)
                stopped = family(nodes.running[nodes.rings(1)[ring]["primary"]].pid)
            for pid in stopped:
                os.kill(pid, signal.SIGSTOP if word == "stop\n" else signal.SIGCONT)
            print(file=program.stdin, flush=True)
    same((scene, address, program.returncode), (scene, address, 0))


def family(pid):
    children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="ascii")
    return [pid, *map(int, children.split())]


def spread(ring):
    """On a busy machine, a slow primary may have handed its shard over."""
    until("the cluster is whole", nodes.is_whole)
    leaders = primaries(ring)
    idle, seen = set(NODES) - set(leaders.values()), set()
    for name, primary in sorted(leaders.items()):
        if primary in seen and idle:
            nodes.must("ring", "move", name, "--primary", str(idle.pop()))
        seen.add(primary)
    until("each node leads a shard",
          lambda: nodes.is_whole() and len(set(primaries(ring).values())) == 3)


def primaries(ring):
    return {name: shard["primary"] for name, shard in nodes.rings(1).items()
            if name.split(".")[0] == ring}


def places(ring):
    """Yields a ring for a client with directories, and another for a client of the fronts."""
    yield ring, f"{ring}@" + ",".join(f"c/{n}" for n in NODES)
    yield f"far-{ring}", "petal://" + ",".join(
        f"127.0.0.{n}:{nodes.port}" for n in NODES) + f"/far-{ring}"


os.mkdir("c")
cluster = Cluster(sys.argv[1], os.path.abspath("c"))
# No failover may open the shard of a stopped node.
cluster.configure(cluster="routes", journal_bytes="512M", heartbeat_ms=500, suspect_beats=100,
                  election_ms=None)
with cluster as nodes:
    os.environ["PETAL_KEY_ID"], os.environ["PETAL_KEY_SECRET"] = nodes.add_key("routes")
    subprocess.run([sys.argv[1], "key", "sealing.key"], check=True, capture_output=True)
    for name in sys.argv[3:] or ("verbs", "splits", "leases", "again", "slow", "closed", "jam"):
        for place in places(name):
            play(name, *place)
            # If it shrank later, the others would disconnect a stopped node, and replace it.
            if place[0] in nodes.rings(1):
                nodes.must("ring", "delete", place[0], "--yes")
