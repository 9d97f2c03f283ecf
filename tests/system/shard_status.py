"""Status, top and metrics show the shards of a ring as one name."""

import json
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import same  # noqa: E402
from cluster import LIMIT_S, NODES, Cluster, until  # noqa: E402
from petalith.queues import Client, Output  # noqa: E402


def summed():
    rings, = json.loads(nodes.run(1, "rings", "--json").stdout)["sharded"]
    return rings


def sum_of(metric):
    texts = "".join(nodes.run(n, "rings", "--metrics").stdout for n in NODES)
    assert "lanes." not in texts and 'ring="bank.' not in texts, texts
    sample = rf'^petal_{metric}{{ring="bank",shard="bank[.\d]*"\S*}} (\d+)'
    return sum(map(int, re.findall(sample, texts, re.M)))


os.mkdir("c")
with Cluster(sys.argv[1], os.path.abspath("c")) as nodes:
    nodes.must("ring", "create", "bank", "--shards", "3", "--size", "1M", "--queue", "jobs")
    with Client(f"bank@{nodes.place}/1", timeout=LIMIT_S) as client:
        jobs = client.queue("jobs")
        jobs.put("first", key="first")
        client.forward([jobs.take(LIMIT_S)],
                       [Output("jobs", "next", key=str(n)) for n in range(30)])
    until("the sends have arrived", lambda: summed()["queues"][0]["ready"] == 30)
    until("the sends are acknowledged", lambda: summed()["sending"] == 0)
    ring = summed()
    same((ring["shards"], ring["uncounted"]), (["bank", "bank.21", "bank.42"], []))
    same([queue["name"] for queue in ring["queues"]], ["jobs", "dead"])
    assert 0 < ring["sent"] < 30, ring

    text = nodes.run(2, "status").stdout
    same(re.findall(r"^ring .*", text, re.M), ["ring bank: 3 shards"])
    same(len(re.findall(r"^  jobs +31 +30 ", text, re.M)), 1)
    assert f"sends between shards: {ring['sent']} delivered, 0 waiting" in text, text
    assert "\nshard bank.21: lanes 21 to 41, " in text and "lanes." not in text, text

    text = nodes.run(3, "top", "--once").stdout
    same(re.findall(r"^bank\S*", text, re.M),
         ["bank", "bank.21", "bank.42", "bank/jobs", "bank/(sends)", "bank/dead"])
    assert "queue jobs: 30 messages are ready" in text, text

    same(sum_of("queue_ready_messages"), 30)
    same(sum_of("shard_sent_messages_total"), ring["sent"])

    nodes.must("ring", "create", "banker", "--size", "1M")
    shards = ["bank", "bank.21", "bank.42"]
    for command, ring, shown in (("status", "bank", shards), ("status", "banker", ["banker"]),
                                 ("status", "bnak", [*shards, "banker"]),
                                 ("rings", "bank", [*shards, "banker"])):
        ran = subprocess.run([nodes.petal, command, f"{ring}@{nodes.place}/1", "--json"],
                             capture_output=True, timeout=LIMIT_S, check=False)
        same(sorted(each["name"] for each in json.loads(ran.stdout)["rings"]), shown)
