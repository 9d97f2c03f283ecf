"""Runs one node of tests/prove/device in a guest, and the programs beside it.

    agent.py BUILD NODE KEY_FILE PLACE

Each line of the standard input is a list in JSON: a method of Agent and its arguments. The result
goes to the standard output. So a question starts no process, which would be slow in a guest.
"""

import json
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "system"))
sys.dont_write_bytecode = True
import petals as system  # noqa: E402

BUILD, NODE, KEY, PLACE = sys.argv[1], int(sys.argv[2]), *map(pathlib.Path, sys.argv[3:5])
CLIENT = f"{BUILD}/tests/proofs/gate-client"


class Agent:
    def __init__(self):
        self.petals = system.Petals(f"{BUILD}/tests/proofs/petald-gate", PLACE, self,
                                    lambda _node: {**os.environ, "PETAL_GATE_BUGS": str(PLACE)})
        self.addresses = []
        self.producer = None

    def places(self, node):
        return self.addresses[node - 1]

    @staticmethod
    def prefix(_node):
        return []

    def spawn(self, addresses, keys):
        self.addresses = addresses
        self.petals.configure(**keys)
        (PLACE / "key").write_bytes(KEY.read_bytes())
        self.ready = self.petals.launch(NODE)

    def await_ready(self):
        self.petals.await_ready(NODE, self.ready)

    def create(self, ring, size):
        return self.petals.ask(
            NODE, op="ring-create", name=ring, data_bytes=size, level="mem2", may_exist=True,
            queues=[{"name": ring, "lease_ns": 60 * 10**9}])["ok"]

    def rings(self):
        """Only what the proof reads, because a guest is slow."""
        return [{**{key: ring.get(key) for key in ("role", "state", "epoch", "primary")},
                 "members": [{key: one.get(key) for key in ("node", "state", "way")}
                             for one in ring["members"]]}
                for ring in self.petals.ask(NODE, op="rings").get("rings", [])]

    def is_stopped(self):
        return os.waitid(os.P_PID, self.petals.running[NODE].pid,
                         os.WSTOPPED | os.WNOHANG | os.WNOWAIT) is not None

    def send(self, number):
        self.petals.send(number, NODE)

    def produce(self, ring, name, *arguments):
        self.producer = subprocess.Popen(
            [CLIENT, "put", ring, name, PLACE / str(NODE), *map(str, arguments)], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def producer_status(self):
        return self.producer.poll()

    def acknowledged(self):
        return self.producer.communicate()[0]

    @staticmethod
    def take(ring, name):
        done = subprocess.run([CLIENT, "take", ring, name, PLACE / str(NODE)], text=True,
                              capture_output=True, check=False)
        return [done.stdout] if done.returncode == 0 else None

    @staticmethod
    def plant(bug, is_planted):
        if is_planted:
            (PLACE / bug).touch()
        else:
            (PLACE / bug).unlink()

    def end(self):
        return self.petals.end()[0]


def serve():
    agent = Agent()
    for line in sys.stdin:
        method, *arguments = json.loads(line)
        try:
            answer = {"result": getattr(agent, method)(*arguments)}
        except (AssertionError, OSError) as error:
            answer = {"error": str(error)}
        print(json.dumps(answer), flush=True)


serve()
