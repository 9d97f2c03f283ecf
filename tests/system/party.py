# Directs programs of party.c, each of which has one seat in a channel.

import dataclasses
import errno
import os
import select
import signal
import socket
import struct
import subprocess
import tempfile

SEND, RECEIVE, SUBSCRIBE, PUBLISH, CALL, SERVE = range(6)
SHARED, LOSSLESS, HUGE_PAGES, SLOW_TIER = 4, 8, 16, 32
LIMIT_S = 240  # ends a hang only
SMALL = 100


class Wrong(Exception):
    """A channel has broken a promise."""


class Refused(Wrong):
    """A call has returned an error."""

    def __init__(self, number: int, text: str) -> None:
        super().__init__(f"error {number}: {text}")
        self.number = number


def expect(what: str, seen: object, wanted: object) -> None:
    if seen != wanted:
        raise Wrong(f"{what}: {seen}, expected {wanted}")


@dataclasses.dataclass
class Wish:
    """The options of an open."""
    folder: str = "-"
    flags: int = 0
    nodes: int = 0
    device: str = "-"

    def but(self, **changes: object) -> "Wish":
        return dataclasses.replace(self, **changes)


class Party:
    """A program that has opened a channel. @command starts it, for example as another user."""

    running: list["Party"] = []

    def __init__(self, command: list[str], role: int, name: str, wish: Wish | None = None,
                 umask: int = 0o022) -> None:
        self.role = role
        self.heard = b""
        self.errors = tempfile.TemporaryFile("w+")
        self.line, theirs = socket.socketpair()
        # With each line, the kernel tells the PID that its sender has in our namespace.
        self.line.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        options = map(str, dataclasses.astuple(wish)) if wish else ()
        with theirs:
            self.process = subprocess.Popen([*command, str(role), name, *options], stdin=theirs,
                                            stdout=theirs, stderr=self.errors, umask=umask, cwd="/")
        self.pid = self.process.pid
        Party.running.append(self)
        try:
            self.hear()
        except Refused:
            self.close()
            raise

    def say(self, *words: object) -> None:
        self.line.sendall(" ".join(map(str, words)).encode() + b"\n")

    def hear(self) -> list[str]:
        while b"\n" not in self.heard:
            if not select.select([self.line], [], [], LIMIT_S)[0]:
                raise Wrong(f"a program with role {self.role} does not answer")
            data, extras, _, _ = self.line.recvmsg(4096, socket.CMSG_SPACE(12))
            if not data:
                raise Wrong(f"a program with role {self.role} has ended: {self._end()}")
            self.pid = struct.unpack_from("i", extras[0][2])[0]
            self.heard += data
        line, self.heard = self.heard.split(b"\n", 1)
        words = line.decode().split()
        if words[0] == "error":
            raise Refused(int(words[1]), " ".join(words[2:]))
        return words

    def do(self, *words: object) -> list[str]:
        self.say(*words)
        return self.hear()[1:]

    def got(self, number: int, length: int = SMALL, again: bool = False) -> None:
        """Checks the answer to an earlier command that waits for a message."""
        expect("number, length, again and lost of a message", self.hear()[1:],
               [str(number), str(length), str(int(again)), "0"])

    def takes(self, number: int, length: int = SMALL, again: bool = False) -> None:
        self.say("next")
        self.got(number, length, again)

    def has_nothing(self) -> None:
        """Finishes the last message, and checks that there is no other."""
        refused("an empty channel", (errno.ETIMEDOUT,), self.do, "try")

    def sleeps(self) -> None:
        """Returns when the program has found the channel empty, and goes to sleep in epoll."""
        self.say("epoll")
        expect("a program in epoll", self.hear(), ["asleep"])

    def close(self) -> None:
        self.line.shutdown(socket.SHUT_WR)
        expect("exit status and errors", self._end(), (0, ""))

    def kill(self) -> None:
        if self.process.poll() is None:
            os.kill(self.pid, signal.SIGKILL)
        self._end()

    def _end(self) -> tuple[int, str]:
        status = self.process.wait(LIMIT_S)
        self.line.close()
        Party.running.remove(self)
        with self.errors:
            self.errors.seek(0)
            return status, self.errors.read() if status else ""

    @classmethod
    def close_all(cls) -> None:
        while cls.running:
            cls.running[-1].close()

    @classmethod
    def kill_all(cls) -> None:
        while cls.running:
            cls.running[-1].kill()


def refused(what: str, numbers: tuple[int, ...], call, *arguments: object) -> None:
    """The call must fail with one of these errors."""
    try:
        call(*arguments)
    except Refused as error:
        if error.number not in numbers:
            raise Wrong(f"{what}: {error}, expected one of {numbers}") from None
    else:
        raise Wrong(f"{what}: success, expected one of the errors {numbers}")


def exchange(writer: Party, reader: Party, number: int, length: int = SMALL,
             by_epoll: bool = False) -> None:
    """One message, or one request and its answer. The reader waits first."""
    if by_epoll:
        reader.sleeps()
    else:
        reader.say("next")
    writer.say("call" if writer.role == CALL else "send", number, length)
    if writer.role != CALL:
        writer.hear()
    reader.got(number, length)
    if writer.role == CALL:
        reader.do("answer", number + 1000, length)
        writer.got(number + 1000, length)
