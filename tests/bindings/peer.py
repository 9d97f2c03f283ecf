"""The Python program of languages.py, which describes what a peer does."""

import pathlib
import sys

import petalith


def say_and_wait(word):
    print(word, flush=True)
    return sys.stdin.readline().strip()


def write(channel, path):
    payload = path.read_bytes()
    loan = channel.loan(len(payload))
    loan.view[:] = payload
    say_and_wait("filled")
    if isinstance(channel, petalith.Caller):
        path.write_bytes(channel.call(loan))
    else:
        channel.send(loan)


def read(channel, path):
    confirms = isinstance(channel, petalith.Receiver)
    path.write_bytes(channel.receive())
    say_and_wait("again" if confirms and channel.again else "new")
    if confirms:
        channel.confirm()


def serve(channel, path):
    request = channel.receive()
    path.write_bytes(request.data)
    say_and_wait("again" if request.again else "new")
    request.reply(request.data)


role, name = sys.argv[1:]
work = {"Receiver": read, "Subscriber": read, "Server": serve}.get(role, write)
options = {"shared": True, "lossless": True} if role == "Publisher" else {}
with getattr(petalith, role)(name, **options) as opened:
    while line := say_and_wait("ready"):
        work(opened, pathlib.Path(line))
