"""An operator creates, changes and deletes rings with shards."""

import json
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
from checks import same  # noqa: E402
from cluster import Cluster  # noqa: E402


def done(*words):
    result = nodes.run(2, "ring", *words)
    same((result.returncode, result.stderr if result.returncode else ""), (0, ""))
    return result.stdout


def refused(sentence, *words):
    result = nodes.run(3, "ring", *words)
    assert result.returncode != 0 and sentence in result.stderr, result


def shards_of(name, node=2):
    rings = json.loads(nodes.run(node, "rings", "--json").stdout)["rings"]
    return {ring["name"]: ring for ring in rings if ring["name"].split(".")[0] == name}


def shards_get_their_own_primaries():
    done("create", "bank", "--shards", "3")
    shards = shards_of("bank")
    same(sorted(shards), ["bank", "bank.21", "bank.42"])
    same(sorted(shard["primary"] for shard in shards.values()), [1, 2, 3])
    refused("exists already", "create", "bank", "--shards", "2")


def wrong_wishes_are_refused():
    refused("expected a number from 1 to 64", "create", "many", "--shards", "65")
    refused("expected at most 28", "create", "n" * 29, "--shards", "2")
    refused("cannot span shards", "create", "kept", "--shards", "2", "--keep", "1d")
    refused("expected 1 to 31 letters", "create", "bank.5")
    refused("expected 1 to 31 letters", "create", "fake", "--queue", "lanes.0-32")


os.mkdir("c")
with Cluster(sys.argv[1], os.path.abspath("c")) as nodes:
    shards_get_their_own_primaries()
    wrong_wishes_are_refused()
