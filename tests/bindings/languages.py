#!/usr/bin/env python3
"""The same messages cross between C, C++, Rust and Python, and each side is killed once.

    tests/apart tests/bindings/languages.py PEER... [PYTHON]

A peer is a program `PEER ROLE NAME`. It opens the channel, and says "ready" whenever it waits for
the path of a file. It stops in the middle of each message until it gets an empty line:

    a writer    fills a claim from the file, says "filled", waits, and sends. A caller then writes
                the answer to the file.
    a reader    writes the next message to the file, says "new" or "again", waits, and finishes the
                message. A server answers with the same bytes.

The test runs with the languages that the build has. If one is missing, it ends as skipped.
"""

import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile

SIZES = (0, 61, 300_001)  # the last one is larger than a ring


def expect(got, wanted, what):
    if got != wanted:
        sys.exit(f"languages: {what}: got {got!r:.60}, expected {wanted!r:.60}")


class Peer:
    def __init__(self, language, role, name):
        self.name = f"the {role} in {language}"
        self.file = pathlib.Path(f"{role}-{language}")
        self.process = subprocess.Popen([*COMMANDS[language], role, name], text=True, bufsize=1,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.says("ready")

    def says(self, word):
        expect(self.process.stdout.readline().strip(), word, self.name)

    def tell(self, line=""):
        print(line, file=self.process.stdin, flush=True)

    def fill(self, payload):
        self.file.write_bytes(payload)
        self.tell(self.file)
        self.says("filled")
        self.file.unlink()

    def hold(self, payload, word="new"):
        self.tell(self.file)
        self.says(word)
        self.has(payload)

    def has(self, payload):
        expect(self.file.read_bytes(), payload, self.name)
        self.file.unlink()

    def finish(self):
        self.tell()
        self.says("ready")

    def send(self, payload):
        self.fill(payload)
        self.finish()

    def take(self, payload, word="new"):
        self.hold(payload, word)
        self.finish()

    def kill(self):
        self.process.kill()
        expect(self.process.wait(), -signal.SIGKILL, f"the end of {self.name}")

    def close(self):
        self.process.stdin.close()
        expect(self.process.wait(), 0, f"the status of {self.name}")


def everybody(role, name):
    return [Peer(language, role, name) for language in COMMANDS]


def payloads(sizes=SIZES):
    return map(random.randbytes, sizes)


def with_heirs():
    """Each language, and the one that takes its place."""
    languages = list(COMMANDS)
    return zip(languages, languages[1:] + languages[:1])


def queue():
    senders = everybody("Sender", "queue")
    for language, heir in with_heirs():
        receiver = Peer(language, "Receiver", "queue")
        for sender in senders:
            for payload in payloads():
                sender.send(payload)
                receiver.take(payload)
        receiver.close()
        for payload in payloads(SIZES[1:]):
            senders[0].send(payload)
            receiver = Peer(language, "Receiver", "queue")
            receiver.hold(payload)
            receiver.kill()
            receiver = Peer(heir, "Receiver", "queue")
            receiver.take(payload, "again")
            receiver.close()
    # A dead sender's message arrives, but not its claim, which would come before the next message.
    receiver = Peer("C", "Receiver", "queue")
    for sender in senders:
        sent, claimed = payloads(SIZES[:0:-1])
        sender.send(sent)
        sender.fill(claimed)
        sender.kill()
        receiver.take(sent)
    sender = Peer("C", "Sender", "queue")
    sender.send(b"last")
    receiver.take(b"last")
    sender.close()
    receiver.close()


def broadcast():
    subscribers = everybody("Subscriber", "broadcast")
    publishers = everybody("Publisher", "broadcast")

    def publish(publisher, sizes):
        for payload in payloads(sizes):
            publisher.send(payload)
            for subscriber in subscribers:
                subscriber.take(payload)

    for publisher in publishers:
        publish(publisher, SIZES)
    for language, publisher in zip(COMMANDS, publishers):
        publisher.fill(b"never sent")
        publisher.kill()
        publisher = Peer(language, "Publisher", "broadcast")
        payload = random.randbytes(SIZES[-1])
        publisher.send(payload)
        victim = subscribers.pop(0)
        victim.hold(payload)
        victim.kill()
        for subscriber in subscribers:
            subscriber.take(payload)
        subscribers.append(Peer(language, "Subscriber", "broadcast"))
        # More than a ring holds: the publisher must not wait for the dead subscriber.
        publish(publisher, [60_000] * 6)
        publisher.close()
    for subscriber in subscribers:
        subscriber.close()


def calls():
    callers = everybody("Caller", "calls")

    def ask(caller, payload):
        caller.fill(payload)
        caller.tell()

    def answer(server, caller, payload, word="new"):
        server.take(payload, word)
        caller.says("ready")
        caller.has(payload)

    for number, (language, heir) in enumerate(with_heirs()):
        server = Peer(language, "Server", "calls")
        for caller in callers:
            for payload in payloads():
                ask(caller, payload)
                answer(server, caller, payload)
        payload = random.randbytes(SIZES[-1])
        ask(callers[number], payload)
        server.hold(payload)
        server.kill()
        server = Peer(heir, "Server", "calls")
        answer(server, callers[number], payload, "again")

        ask(callers[number], payload)
        server.hold(payload)
        callers[number].kill()
        server.finish()
        callers[number] = Peer(language, "Caller", "calls")
        ask(callers[number], b"not the dead caller's answer")
        answer(server, callers[number], b"not the dead caller's answer")
        server.close()
    for caller in callers:
        caller.close()


def command(program):
    """The language of a peer, and its command."""
    path = pathlib.Path(program).absolute()
    if language := {"peer-c": "C", "peer-cpp": "C++", "peer-rust": "Rust"}.get(path.name):
        return language, [path]
    return "Python", [path, "-B", pathlib.Path(__file__).resolve().with_name("peer.py")]


COMMANDS = dict(map(command, sys.argv[1:]))

with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
    os.chdir(folder)
    os.environ["PETAL_CHANNEL_DIR"] = f"{folder}/channels"
    random.seed(1)
    queue()
    broadcast()
    calls()
    expect(os.listdir("channels"), [], "the files that are left")
if missing := {"C++", "Rust", "Python"} - set(COMMANDS):
    print(f"languages: skipped for {', '.join(sorted(missing))}, which this build lacks")
    sys.exit(77)
print("languages: messages cross between C, C++, Rust and Python, whichever side is killed")
