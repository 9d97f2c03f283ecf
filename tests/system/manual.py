"""Whether the manual pages name what petald and petal tell.

    manual.py create DIR NAME       make a ring that has all that a ring can have
    manual.py mirror DIR NAME       report a mirror that lags by a day, and is silent at once
    manual.py keys MAN DIR...       petald(8) against the answers of these nodes
    manual.py metrics MAN FILE      petal(1) against the metrics in a file
"""
import errno
import json
import pathlib
import re
import socket
import sys
import time
from collections.abc import Callable

# A failure has to come first. Other tests look for these where it does.
AFTER_FAILURE = {"awaits", "damaged_lsn", "degraded", "full_journals", "loss", "lsn", "most",
                 "out_ns", "restoring"}
# These need a mirror: see spill.py.
OF_MIRRORS = {"mirrors", "lag_ns", "reported_ns", "silent"}
LEVELS = {"none", "local", "mem2", "mem3", "disk2", "disk3"}


def ask(directory: str, *requests: dict[str, object]) -> dict[str, object]:
    """The last answer."""
    answer: dict[str, object] = {}
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as node:
        node.connect(f"{directory}/petald.sock")
        for request in ({"op": "hello", "version": 2}, *requests):
            while True:
                node.send(json.dumps(request).encode())
                answer = json.loads(node.recv(1 << 20))
                if answer.get("error") != -errno.EAGAIN or request["op"] != "queue-limit":
                    break
                time.sleep(0.01)
            if not answer["ok"]:
                sys.exit(f"{request}: {answer}")
    return answer


def create(directory: str, name: str) -> None:
    queues = [{"name": "work", "slots": 64, "lease_ns": 10 ** 9, "known_ids": 16},
              {"name": "also", "slots": 64, "lease_ns": 10 ** 9, "follows": 1},
              {"name": "states", "slots": 64, "lease_ns": 10 ** 9, "state": True},
              {"name": "actor-answers", "slots": 2, "lease_ns": 10 ** 9, "state": True},
              {"name": "history", "slots": 64, "lease_ns": 10 ** 9, "keep_ms": 86_400_000}]
    ask(directory, {"op": "spill", "on": True},
        {"op": "ring-create", "name": name, "data_bytes": 1 << 20, "queues": queues},
        {"op": "queue-limit", "name": name, "queue": "work", "limit_bytes": 1 << 30})


def mirror(directory: str, name: str) -> None:
    ask(directory, {"op": "mirror-report", "name": name, "lag_ms": 86_400_000, "every_ms": 0})


def keys_of(value: object) -> set[str]:
    if isinstance(value, dict):
        return set(value).union(*map(keys_of, value.values()))
    if isinstance(value, list):
        return set().union(*map(keys_of, value))
    return set()


def named(text: str) -> set[str]:
    return set(re.findall(r"(?<![\w*])_([a-z0-9_]+)_(?![a-z0-9])", text))


def complain(kind: str, names: set[str]) -> None:
    if names:
        sys.exit(f"{kind}: {', '.join(sorted(names))}")


def keys(man: str, *directories: str) -> None:
    text = pathlib.Path(man, "petald.8.scd").read_text()
    settings = pathlib.Path(man, "petald.conf.5.scd").read_text()
    start = text.index('*{"op": "status"}*')
    documented = named(text[start:text.index('*{"op": "ring-create"', start)])
    question = {"op": "status", "ask_primaries": True}
    ask(directories[0],
        {"op": "ring-create", "name": "thin", "data_bytes": 1 << 20, "sparse": True,
         "grows_to": 1 << 20})
    answered = keys_of([ask(at, question) for at in directories])
    ask(directories[0], {"op": "ring-delete", "name": "thin"})
    elsewhere = set(re.findall(r"^\*([a-z_]+)\* =", settings, re.MULTILINE))
    elsewhere |= {"slots", "ask_primaries", "after", "only", "of"}  # of requests
    elsewhere |= {"for_backup", "unless", "digest"}  # of a mirror, as in backups.py
    elsewhere |= {"next"}  # of a list with pages, which durable.sh reads
    elsewhere |= {"numa_nodes", "marks"}  # with numa_node, as in client_nodes.sh
    # These need a backlog on disk, as in spill.py.
    elsewhere |= {"on_disk", "messages", "bytes", "packs", "unreadable", "whole", "missing"}
    elsewhere |= {"disk_full", "unreadable_pack", "blocked_partial"}
    # Only the answer to "rings" has it, as in backups.py.
    elsewhere |= {"time_ms"}
    # These need a removal or a lack of memory, as in queue_life.py and lifecycle_test.c.
    elsewhere |= {"removed", "cannot_grow", "other"}
    # These need shards, as in shard_status.py.
    elsewhere |= {"lanes", "splitting", "splitting_ns"}
    # These need an operator, as in reshape.sh, or a request with "only", as in hostless.sh.
    elsewhere |= {"pinned", "left_ms", "queue_names"}
    complain("documented, and never answered",
             documented - answered - elsewhere - AFTER_FAILURE - OF_MIRRORS)
    complain("answered, and not documented", answered - documented - LEVELS - {"ok"})


def metrics(man: str, file: str) -> None:
    text = pathlib.Path(man, "petal.1.scd").read_text()
    samples = pathlib.Path(file).read_text()
    for kind in "node", "ring", "queue":
        told = {re.sub("_seconds_(sum|count)$", "_seconds", name) for name in
                re.findall(rf"^petal_{kind}_(\w+)", samples, re.MULTILINE)}
        lists = re.findall(rf"petal_{kind}\\_\s+before it:(.*?)\.\n", text, re.DOTALL)
        documented = {name for part in lists for name in re.findall(
            r"[a-z_]+", re.sub(r"\(.*?\)", "", part, flags=re.DOTALL))}
        # Only petal metrics tells of the node itself.
        if told or kind != "node":
            complain(f"documented, and no metric of a {kind}", documented - told)
            complain(f"a metric of a {kind}, and not documented", told - documented)


COMMANDS: dict[str, Callable[..., None]] = {
    "create": create, "mirror": mirror, "keys": keys, "metrics": metrics}

if __name__ == "__main__":
    COMMANDS[sys.argv[1]](*sys.argv[2:])
