#!/usr/bin/env python3
"""A Python client of a queue, for `petal bench python`.

    python.py petalith|redis|rabbitmq|petalith-loop|redis-loop PORT SERVER

The program accepts one connection at PORT of the loopback, and sends the version of its library.
Then it obeys lines "BYTES PUTS TAKES TIMES": it puts so many messages, and takes and acknowledges
so many. It repeats that with as many puts as takes, and answers "ok" after TIMES times.

Each library is used in its fastest way that waits for two copies of a put.
So each one fetches messages ahead, and sends its puts and acknowledgements together.

The two loops are plain workers instead. They read ahead, and acknowledge each message by the
library's usual call before they get the next one.
"""

import importlib
import itertools
import socket
import sys
from collections.abc import Callable, Iterator
from typing import Any

# Puts a list of messages, and takes a count of them. Returns the bytes of the taken messages.
Round = Callable[[list[bytes], int], list[bytes]]

LIMIT_S = 60
WINDOW = 64


def petalith(address: str) -> tuple[Round, str]:
    module = importlib.import_module("petalith.queues")
    client = module.Client(address)
    queue = client.queue("work")
    come, puts, taking = list[Any](), list[Any](), queue.start_take(WINDOW)

    def once(items: list[bytes], count: int) -> list[bytes]:
        nonlocal taking
        puts.extend([queue.start_put(items)] * len(items))
        while len(come) < count:
            come.extend(taking.result())
            taking = queue.start_take(WINDOW)
        taken, come[:] = come[:count], come[count:]
        client.ack(taken)
        for call in set(puts[:count]):
            call.result()
        del puts[:count]
        return [message.data for message in taken]

    return once, f"petalith {sys.modules['petalith'].__version__}"


def petalith_loop(address: str) -> tuple[Round, str]:
    queue = importlib.import_module("petalith.queues").Client(address).queue("work")
    messages = queue.read_ahead(WINDOW)

    def once(items: list[bytes], count: int) -> list[bytes]:
        queue.put_many(items)
        taken = []
        for message in itertools.islice(messages, count):
            with message:
                taken.append(message.data)
        return taken

    return once, f"petalith {sys.modules['petalith'].__version__}"


def connect_redis(port: str) -> tuple[Any, str]:
    module = importlib.import_module("redis")
    server = module.Redis("127.0.0.1", int(port))
    server.xgroup_create("q", "g", mkstream=True)
    parser = " with hiredis" if module.utils.HIREDIS_AVAILABLE else ""
    return server, f"redis-py {module.__version__}{parser}"


def redis_loop(port: str) -> tuple[Round, str]:
    server, version = connect_redis(port)

    def read_ahead() -> Iterator[Any]:
        while True:
            for _, entries in server.xreadgroup("g", "c", {"q": ">"}, WINDOW):
                yield from entries

    messages = read_ahead()

    def once(items: list[bytes], count: int) -> list[bytes]:
        pipe = server.pipeline(transaction=False)
        for item in items:
            pipe.xadd("q", {"m": item}, maxlen=10000)
        pipe.wait(1, 0).execute()
        taken = []
        for name, fields in itertools.islice(messages, count):
            taken.append(fields[b"m"])
            server.xack("q", "g", name)
        return taken

    return once, version


def redis(port: str) -> tuple[Round, str]:
    server, version = connect_redis(port)
    come = list[Any]()

    def read(pipe: Any) -> None:
        for _, entries in pipe.xreadgroup("g", "c", {"q": ">"}, WINDOW).execute()[-1]:
            come.extend(entries)

    def once(items: list[bytes], count: int) -> list[bytes]:
        pipe = server.pipeline(transaction=False)
        for item in items:
            pipe.xadd("q", {"m": item}, maxlen=10000)
        if len(come) < count:
            read(pipe)
        taken, come[:] = come[:count], come[count:]
        # One WAIT confirms the puts and the acknowledgements.
        read(pipe.xack("q", "g", *[name for name, _ in taken]).wait(1, 0))
        return [fields[b"m"] for _, fields in taken]

    return once, version


def rabbitmq(port: str) -> tuple[Round, str]:
    module = importlib.import_module("amqp")
    connection = module.Connection(f"127.0.0.1:{port}")
    connection.connect()
    channel, come, unconfirmed, sent = connection.channel(), list[Any](), set[int](), 0

    def confirm(tag: int, multiple: bool) -> None:
        unconfirmed.difference_update([each for each in unconfirmed if each <= tag]
                                      if multiple else [tag])

    def once(items: list[bytes], count: int) -> list[bytes]:
        nonlocal sent
        for item in items:
            channel.basic_publish(module.Message(item, delivery_mode=2), routing_key="q")
            unconfirmed.add(sent := sent + 1)
        # Only the messages that are taken now must be confirmed. The others stay under way.
        while len(come) < count or \
                min(unconfirmed, default=sent + 1) <= come[count - 1].delivery_tag:
            connection.drain_events(LIMIT_S)
        taken, come[:] = come[:count], come[count:]
        channel.basic_ack(taken[-1].delivery_tag, multiple=True)
        return [message.body for message in taken]

    channel.confirm_select()
    channel.events["basic_ack"].add(confirm)
    channel.basic_consume("q", callback=come.append)
    return once, f"py-amqp {module.__version__}"


def main() -> None:
    ways = {"petalith": petalith, "redis": redis, "rabbitmq": rabbitmq,
            "petalith-loop": petalith_loop, "redis-loop": redis_loop}
    if len(sys.argv) != 4 or sys.argv[1] not in ways or not sys.argv[2].isdecimal():
        sys.exit(f"python.py: expected one of {', '.join(ways)}, a port, and the server")
    with socket.create_server(("127.0.0.1", int(sys.argv[2]))) as listener:
        caller = listener.accept()[0]
    try:
        once, version = ways[sys.argv[1]](sys.argv[3])
    except (ImportError, OSError) as error:
        caller.sendall(f"-{error}\r\n".encode())
        caller.recv(1)
        return
    caller.sendall(f"+{version}\r\n".encode())
    put, under_way = 0, list[bytes]()
    for line in caller.makefile("rb"):
        length, puts, takes, times = map(int, line.split())
        mask = 256 ** min(length, 4) - 1
        for count in [puts] + [takes] * (times - 1):
            items = [(number & mask).to_bytes(length, "little")
                     for number in range(put, put + count)]
            under_way += items
            if once(items, takes) != under_way[:takes]:
                sys.exit("python.py: other messages came back")
            put += count
            del under_way[:takes]
        caller.sendall(b"ok\r\n")


if __name__ == "__main__":
    main()
