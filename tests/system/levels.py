# The cases of levels.sh, on a cluster of petal init whose journals take 50 ms for each write.

import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

from checks import same, until
from petalith.actors import Actors
from petalith.queues import Client

PETAL, SLOW, KILLS = sys.argv[1], sys.argv[2], int(sys.argv[3])
DIRS = ",".join(os.path.abspath(f"c/{name}") for name in "abc")
NODES = "@c/a,c/b,c/c"
COUNTER = '''
from petalith.actors import Actor, Actors

class Counter(Actor):
    count = 0

    def add(self, amount: int):
        self.count += amount
        return self.count

if __name__ == "__main__":
    Actors("tally").serve(Counter)
'''


def petal(*words, status=0, **options):
    ran = subprocess.run([PETAL, *words], capture_output=True, text=True, check=False, timeout=120,
                         **options)
    assert ran.returncode == status, (words, ran)
    return ran.stdout + ran.stderr


def up():
    """Returns the process ids of the nodes."""
    said = petal("up", "c", env={**os.environ, "LD_PRELOAD": SLOW, "PETAL_SLOW_MS": "50"})
    pids = [int(pid) for pid in re.findall(r"process (\d+)", said)]
    same(len(pids), 3)
    return pids


def level(ring):
    ran = subprocess.run([PETAL, "rings", "--json", "--dir", "c/a"], capture_output=True,
                         check=False)
    return [one["level"]["least"] for one in json.loads(ran.stdout)["rings"]
            if one["name"].split(".")[0] == ring]


@contextlib.contextmanager
def worker():
    with subprocess.Popen([sys.executable, "tally.py"]) as run:
        try:
            yield
        finally:
            run.terminate()


def is_gone(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] == "Z"
    except OSError:
        return True


def kills(pids):
    """Each confirmed put and turn survives a kill of all nodes that follows at once."""
    with Client("jobs" + NODES) as client, Actors("tally" + NODES, timeout=120) as tally, worker():
        client.create()
        queue, counter = client.queue(), tally.ask("counter", "a")
        for kill in range(KILLS):
            same(counter.add(1), 2 * kill + 1)
            queue.put_many([f"{kill} {n}" for n in range(10)])
            same(counter.add(1), 2 * kill + 2)
            queue.put(f"{kill} 10")
            for pid in pids:
                os.kill(pid, signal.SIGKILL)
            until("the nodes end", lambda: all(map(is_gone, pids)))
            pids = up()
            taken = []
            while len(taken) < 11 and (batch := queue.take_many(11, 60)):
                taken += [message.data.decode() for message in batch]
                client.ack(batch)
            same(sorted(taken), sorted(f"{kill} {n}" for n in range(11)))
        same(counter.add(0), 2 * KILLS)
    same(level("jobs") + level("tally"), ["disk2", "disk2"])


def stated_levels():
    pathlib.Path("tally.pipeline").write_text(
        f"[pipeline]\nring = tally\nlevel = mem2\nnodes = {DIRS}\n"
        f"[worker w]\nactors = counter\ncommand = {sys.executable} tally.py\n")
    said = petal("run", "tally.pipeline", status=1)
    assert "has the level disk2, expected mem2" in said, said
    petal("ring", "create", "fast", "--level", "mem2", "--shards", "2", "--dir", "c/a")
    pathlib.Path("fast.pipeline").write_text(
        f"[pipeline]\nring = fast\nqueues = fast\nleast_level = disk2\nnodes = {DIRS}\n"
        "[worker w]\ntake = fast\ncommand = cat\n")
    said = petal("run", "--until-done", "fast.pipeline", status=1)
    assert "petal ring level fast disk2" in said, said
    petal("ring", "level", "fast", "disk2", "--dir", "c/b")
    until("node a knows the level", lambda: level("fast") == ["disk2", "disk2"])
    petal("run", "--until-done", "fast.pipeline")


def callers_create_no_ring():
    said = petal("send", "--timeout", "1", "taly" + NODES, "counter/a", "add", "1", status=1)
    assert "there is no ring 'taly': check the name" in said, said
    same(level("taly"), [])
    petal("send", "--create", "taly" + NODES, "counter/a", "add", "1")
    said = petal("actors", "--delete", "taly" + NODES, "counter", status=1)
    assert "1 message waits in kind 'counter'" in said, said
    petal("actors", "--delete", "--yes", "taly" + NODES, "counter")


def journals_in_memory():
    """Only a trial whose folder the user has not named starts there, and says so."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        petal("init", "--journal", "8M", "named", cwd=folder)
        said = petal("up", "named", status=1, cwd=folder)
        assert "which is in memory" in said, said
        said = petal("init", "--journal", "8M", cwd=folder)
        assert "a reboot erases their data" in said, said
        petal("up", cwd=folder)
        petal("down", cwd=folder)


pathlib.Path("tally.py").write_text(COUNTER)
petal("init", "--journal", "80M", "c")
for config in pathlib.Path("c").glob("?.conf"):
    config.write_text(config.read_text().replace("[petal]\n", "[petal]\njournal_engine = posix\n"))
os.environ["PETAL_DIRS"] = DIRS
try:
    kills(up())
    stated_levels()
    callers_create_no_ring()
finally:
    petal("down", "c")
del os.environ["PETAL_DIRS"]
journals_in_memory()
