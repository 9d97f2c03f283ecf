"""Routers with RDMA find each other through a seed of release 3, and use TCP to and from it.

    seeds.py PETAL OLD-PETAL-ROUTER
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

LIMIT_S = 120  # ends a hang only
PETAL, OLD = sys.argv[1:]


def main(base, started):
    def env(node):
        return {**os.environ, "PETAL_CHANNEL_DIR": str(base / node)}

    def petal(node, *words):
        return subprocess.run([PETAL, *words], env=env(node), check=True, timeout=LIMIT_S,
                              stdout=subprocess.PIPE).stdout

    def router(node, *words):
        started.append(subprocess.Popen(
            [*words, "--node", node, "--key", base / "key", "--listen", "127.0.0.1:0",
             "--export", "lines", "--neighbours", "seeds"], env=env(node), stderr=subprocess.PIPE))
        return next(line for line in started[-1].stderr
                    if b"listening at 127" in line).split()[-1]

    petal("old", "router", "key", base / "key")
    seed = router("old", OLD)
    for node in "ab":
        router(node, PETAL, "router", "--seed", seed, "--provider", "tcp",
               "--listen", "rdma://127.0.0.1:0", "--prefer-rdma")
    for near, far, carrier in (("a", "b", "rdma"), ("a", "old", "tcp"), ("old", "b", "tcp")):
        started.append(subprocess.Popen([PETAL, "channel", "receive", "lines", "--count", "1"],
                                        env=env(far), stdout=subprocess.PIPE))
        petal(near, "channel", "send", f"lines@{far}", "--wait", "1", near)
        assert started[-1].communicate(timeout=LIMIT_S)[0].split() == [near.encode()]
        links = json.loads(petal(near, "router", "status", "--json"))["routers"][0]["links"]
        assert carrier in {link["carrier"] for link in links if link["node"] == far}, links


with tempfile.TemporaryDirectory() as folder:
    processes = []
    try:
        main(pathlib.Path(folder), processes)
    finally:
        for process in processes:
            process.kill()
            process.wait()
