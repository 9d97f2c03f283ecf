"""A plain keyed queue, for the module of release 5 and for today's.

    stock.py ADDRESS fill       creates the ring, and puts eight times as much as its memory holds
    stock.py ADDRESS repeat     puts the first message of each key again, with its id
    stock.py ADDRESS check      takes all messages, and compares them
"""

import sys

from petalith.queues import Client

KEYS = [f"key{number}" for number in range(32)]
TURNS, BATCH, SIZE = 4, 16, 1 << 18


def texts(key):
    return [f"{key} {number} ".encode().ljust(1024, b".") for number in range(TURNS * BATCH)]


def repeat(client):
    for key in KEYS:
        client.queue("items").put(texts(key)[0], key=key, id=key)


def fill(client):
    client.create("items", size=SIZE, known_ids=64)
    repeat(client)
    for first in range(1, TURNS * BATCH, BATCH):
        for key in KEYS:
            client.queue("items").put_many(texts(key)[first:first + BATCH], key=key)


def check(client):
    taken, items = {key: [] for key in KEYS}, client.queue("items")
    while sum(map(len, taken.values())) < len(KEYS) * TURNS * BATCH:
        batch = items.take_many(64, 120)
        assert batch, f"messages are missing: {[len(each) for each in taken.values()]}"
        for message in batch:
            taken[bytes(message.data).split()[0].decode()].append(bytes(message.data))
        client.ack(batch)
    for key in KEYS:
        assert taken[key] == texts(key), f"{key} has {[text[:12] for text in taken[key]]}"
    assert items.take(0.2) is None, "there is a message too many"


with Client(sys.argv[1]) as opened:
    {verb.__name__: verb for verb in (fill, repeat, check)}[sys.argv[2]](opened)
