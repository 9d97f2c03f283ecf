"""An operator splits rings."""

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
    result = nodes.run(2, "ring", *words)
    assert result.returncode != 0 and sentence in result.stderr, result


def shards_of(name):
    return {shard for shard in nodes.rings(2) if shard.split(".")[0] == name}


def shards_become_even_if_they_can():
    done("create", "bank", "--size", "256K")
    same(done("split", "bank"),
         "shard bank gave 32 of its 64 lanes to the new shard bank.32\nring bank has 2 shards\n")
    done("split", "bank", "--shards", "4")
    same(shards_of("bank"), {"bank", "bank.16", "bank.32", "bank.48"})
    same(done("split", "bank", "--shards", "4"), "ring bank has 4 shards\n")
    done("split", "bank.16")
    done("split", "bank", "--shards", "6")
    same(shards_of("bank"), {"bank", "bank.8", "bank.16", "bank.24", "bank.32", "bank.48"})


def wrong_wishes_are_refused():
    refused("cannot be merged", "split", "bank", "--shards", "5")
    refused("expected 'bank' in place of 'bank.16'", "split", "bank.16", "--shards", "8")
    refused("expected a number from 1 to 64", "split", "bank", "--shards", "65")
    refused("did you mean 'bank'?", "split", "bamk")
    done("create", "n" * 29)
    refused("expected at most 28", "split", "n" * 29)
    done("create", "kept", "--keep", "1d")
    refused("keeps a history", "split", "kept")
    done("create", "sqs-jobs-5f0c1e7a", "--queue", "messages")
    refused("is an SQS queue", "split", "sqs-jobs-5f0c1e7a")
    done("create", "full", *(f"--queue=q{n}" for n in range(23)))
    refused("one of these places for its outbox", "split", "full")
    for _ in range(3):
        done("split", "bank")
    refused("has a single lane", "split", "bank")


os.mkdir("c")
with Cluster(sys.argv[1], os.path.abspath("c")) as nodes:
    shards_become_even_if_they_can()
    wrong_wishes_are_refused()
