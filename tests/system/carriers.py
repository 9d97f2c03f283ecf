"""Two routers carry channels over each carrier, while first one and then the other is killed.

    carriers.py PETAL LIAR
"""
import contextlib
import json
import os
import pathlib
import resource
import signal
import socket
import subprocess
import sys
import tempfile

from checks import until

LIMIT_S = 120  # ends a hang only
LINES = 20000
PETAL = os.path.abspath(sys.argv[1])


class Host:
    def __init__(self, base, node, *options):
        self.env = {**os.environ, "PETAL_CHANNEL_DIR": str(base / node)}
        self.words = ["router", "--node", node, "--key", base / "key", "--provider", "tcp",
                      *options]
        self.started = []
        self.router = None

    def start(self, *words, **options):
        self.started.append(subprocess.Popen([PETAL, *map(str, words)], env=self.env, **options))
        return self.started[-1]

    def run(self, *words, feed=b""):
        return subprocess.run([PETAL, *map(str, words)], env=self.env, input=feed, check=False,
                              capture_output=True, timeout=LIMIT_S)

    def restart(self):
        if self.router:
            self.router.kill()
            self.router.wait()
        self.router = self.start(*self.words)

    def links(self):
        said = self.run("router", "status", "--json").stdout or b'{"routers": []}'
        return [link for router in json.loads(said)["routers"] for link in router["links"]]

    def end(self):
        for process in self.started:
            process.kill()
            process.wait()


def numbers(batch):
    return b"".join(b"%d\n" % number for number in range(batch * LINES, (batch + 1) * LINES))


def survive(base, a, b):
    with (base / "lines").open("wb") as out:
        receiver = b.start("channel", "receive", "lines", "--count", 3 * LINES, stdout=out)
    sender = a.start("channel", "send", "lines@b", stdin=subprocess.PIPE)
    sent = b""
    for batch, victim in enumerate((a, b, None)):
        sender.stdin.write(numbers(batch))
        sender.stdin.flush()
        until("the receiver has more lines",
              lambda before=len(sent): (base / "lines").stat().st_size > before)
        sent += numbers(batch)
        if victim:
            victim.restart()
    sender.stdin.close()
    assert receiver.wait(LIMIT_S) == 0 and sender.wait(LIMIT_S) == 0
    assert (base / "lines").read_bytes() == sent


def change_key(base, a, b):
    (base / "key").unlink()
    subprocess.run([PETAL, "router", "key", base / "key"], check=True)
    for host in (a, b):
        host.router.send_signal(signal.SIGUSR1)
    # The restarted router has never had the old key.
    a.restart()
    until("a send succeeds again",
          lambda: a.run("channel", "send", "lines@b", "again").returncode == 0)
    assert b.run("channel", "receive", "lines", "--count", 1).stdout == b"again\n"


def carry(base, carrier, of_b, to_b, *clear):
    a = Host(base, "a", "--peer", f"b={to_b}", *clear)
    b = Host(base, "b", "--listen", of_b, "--export", "lines,large", *clear)
    try:
        b.restart()
        a.restart()
        until("the router runs", a.links)  # A sender waits only for a second until its router runs.
        survive(base, a, b)
        change_key(base, a, b)
        large = os.urandom(5 << 20)
        (base / "large").write_bytes(large)
        sender = a.start("channel", "send", "large@b", "--file", base / "large")
        assert b.run("channel", "receive", "large", "--whole").stdout == large
        assert sender.wait(LIMIT_S) == 0
        for host in (a, b):
            until(f"the link uses {carrier}", lambda host=host: any(
                (link["carrier"], link["up"], link["encrypted"]) == (carrier, True, not clear)
                for link in host.links()))
        for host in (a, b):
            host.router.terminate()
            assert host.router.wait(LIMIT_S) == 0
    finally:
        a.end()
        b.end()


def refuse(base, words, *options):
    host = Host(base, "c", *options)
    ended = host.run(*host.words)
    assert ended.returncode == 1 and ended.stderr.count(b"\n") == 1, ended
    assert words in ended.stderr.decode(), ended


def await_adapter(base, address):
    """The adapter comes up while one router waits for it. Another router is ended before that."""
    down = base / "down"
    down.touch()
    hosts = [Host(base, node, "--listen", address, "--provider", "liar") for node in "de"]
    hard = resource.getrlimit(resource.RLIMIT_MEMLOCK)[1]
    try:
        for host in hosts:
            host.env.update(FI_PROVIDER_PATH=os.path.dirname(os.path.abspath(sys.argv[2])),
                            PETAL_LIAR="late", PETAL_LIAR_HOLD=str(down))
            host.router = host.start(
                *host.words, stderr=subprocess.PIPE,
                preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_MEMLOCK, (0, hard)))
            said = host.router.stderr.readline()
            assert b"waiting for the adapter" in said and b"127.0.0.1" in said, said
        hosts[1].router.terminate()
        assert hosts[1].router.wait(LIMIT_S) in (0, -signal.SIGTERM)
        down.unlink()
        said = hosts[0].router.stderr.readline()
        assert b"listening at rdma://" in said, said
        assert resource.prlimit(hosts[0].router.pid, resource.RLIMIT_MEMLOCK) == (hard, hard)
    finally:
        for host in hosts:
            host.end()


def piped_settings(base, address):
    """Settings from a pipe are never replaced by the empty text of a second reading."""
    host = Host(base, "f", "--config", "/dev/stdin")
    try:
        router = host.start(*host.words, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        router.stdin.write(b"[router]\nlisten = 127.0.0.1:0\nexport = lines\n")
        router.stdin.close()
        assert b"listening at" in router.stderr.readline()
        router.send_signal(signal.SIGHUP)
        said = router.stderr.readline()
        assert b"expected a regular file" in said, said
    finally:
        host.end()
    (base / "down").touch()
    host = Host(base, "g", "--config", "/dev/stdin", "--provider", "liar")
    host.env.update(FI_PROVIDER_PATH=os.path.dirname(os.path.abspath(sys.argv[2])),
                    PETAL_LIAR="late", PETAL_LIAR_HOLD=str(base / "down"))
    ended = host.run(*host.words, feed=f"[router]\nlisten = {address}\n".encode())
    assert ended.returncode == 1 and b"expected a regular file" in ended.stderr, ended


def free_port():
    """Below the ports that the kernel chooses, so no dial can take it while its router is down."""
    for port in range(7601, 7701):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port
    raise AssertionError("no port is free")


def main():
    with tempfile.TemporaryDirectory() as folder:
        base = pathlib.Path(folder)
        subprocess.run([PETAL, "router", "key", base / "key"], check=True)
        memory = base / "memory"
        address = f"rdma://127.0.0.1:{free_port()}"
        refuse(base, "no provider 'none'", "--peer", f"b={address}", "--provider", "none")
        refuse(base, "does not exist", "--peer", f"b=cxl://b{memory}")
        memory.write_bytes(b"mine".ljust(9 << 20, b"\0"))
        refuse(base, "holds other data", "--listen", f"cxl://b{memory}")
        memory.write_bytes(bytes(9 << 20))
        carry(base, "cxl", f"cxl://a{memory}", f"cxl://b{memory}")
        carry(base, "rdma", address, address)
        carry(base, "rdma", address, address, "--direct-in-clear")
        await_adapter(base, address)
        piped_settings(base, address)


main()
