"""petal router as a user meets it: its sentences, its settings, and what shows its links."""

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

from checks import until

PETAL = os.path.abspath(sys.argv[1])
LIMIT_S = 100
running = []


def petal(command, *words, status=0):
    done = subprocess.run([PETAL, *command.split()], capture_output=True, text=True,
                          timeout=LIMIT_S, check=False, stdin=subprocess.DEVNULL)
    said = done.stdout + done.stderr
    assert status in (None, done.returncode), f"{command}: status {done.returncode}: {said}"
    assert all(each in said for each in words), f"{command}: expected {words}: {said}"
    return said


def log_has(node, words):
    def look():
        log = pathlib.Path(f"{node}.log").read_text(encoding="utf-8")
        assert all(router.poll() is None for router in running), f"a router has ended: {log}"
        return re.search(words, log)

    return until("the status has the link", look)


def start(node, options, first_words):
    with open(f"{node}.log", "w", encoding="utf-8") as log:
        running.append(subprocess.Popen(
            [PETAL, "router", "--node", node, "--folder", node, *options.split()], stderr=log))
    return log_has(node, first_words)


def stop(router):
    router.terminate()
    assert router.wait(LIMIT_S) == 0


def link(folder):
    said = petal(f"router status --json --folder {folder}", status=None)
    return next(iter(json.loads(said)["routers"][0]["links"]), {})


def wrong_options():
    petal("router key key", "cannot make the key", status=1)
    petal("router --listen 127.0.0.1:0", "expected --key", status=2)
    petal("router --key none --listen 127.0.0.1:0", "cannot use the key 'none'", status=1)
    for option, words in (("--peer n2", "NODE=ADDRESS"), ("--listen a:b", "is no address"),
                          ("--listen udp://a", "names no carrier"),
                          ("--peer a=b --export ../x", "cannot export"),
                          ("--peer a=b --connections 0", "from 1 to 64")):
        petal(f"router --key key --folder unused {option}", words, status=2)
    pathlib.Path("wrong.conf").write_text("[router]\nexprot = a\n", encoding="utf-8")
    petal("router --config wrong.conf", "wrong.conf", "'export'", status=2)
    for line, words in (("patience = soon", "'soon'"), ("peer = n2 10.0.0.2", "NODE=ADDRESS")):
        pathlib.Path("wrong.conf").write_text(f"[router]\n{line}\n", encoding="utf-8")
        petal("router --config wrong.conf", "wrong.conf:2", words, status=2)
    petal("router status --folder unused", "no router runs", status=1)


def refusals(address):
    petal("channel send --folder unused orders@n2 x", "needs a router", status=1)
    petal("channel send --folder n1 orders@n9 x", "does not know the node 'n9'", "expected 'n2'",
          status=1)
    # A refusal that comes after the open shows at the timeout, and a call leaves no message.
    petal("channel call --folder n1 secret@n2 x --timeout 20", "does not export 'secret'", status=1)
    petal("channel receive --folder n1 orders@n2", "expected 'orders'", status=2)
    petal("channel send --folder n1 orders@n2@n3 x", "NAME or NAME@NODE", status=2)
    petal(f"router --key key --folder n1 --peer n2={address}", "has a router already", status=1)
    for node, options, words in (("n3", f"--key other --peer n2={address}", "has another key"),
                                 ("n4", f"--key key --in-clear --peer n2={address}", "in-clear"),
                                 ("n5", f"--key key --peer n2={address} --peer n7={address}",
                                  "has the name 'n2'")):
        start(node, options, words)
        name = "orders@n7" if node == "n5" else "orders@n2"
        petal(f"channel send --folder {node} {name} x --timeout 20", words, status=1)
        stop(running.pop())
    log_has("n2", "refused")


def until_said(command, words):
    until(f"petal {command} says {words!r}",
          lambda: words in " ".join(petal(command, status=None).split()))


def silence(far, near):
    far.send_signal(signal.SIGSTOP)
    os.waitpid(far.pid, os.WUNTRACED)
    until_said("channel call --folder n1 prices.us@n2 x --timeout 0.1", "'n2' does not answer")
    until_said("router status --folder n1", "has not answered for")
    petal("router status --folder n1", "tcp+tls", status=1)
    far.send_signal(signal.SIGCONT)
    until("the link has no problem", lambda: not link("n1")["problem"])

    near.send_signal(signal.SIGSTOP)
    os.waitpid(near.pid, os.WUNTRACED)
    running.append(subprocess.Popen([PETAL, "channel", "call", "--folder", "n1", "a@n2", "x"]))
    until("the call has a channel", lambda: list(pathlib.Path("n1").glob("a@n2@*")))
    running[-1].terminate()
    assert running[-1].wait(LIMIT_S) == 128 + signal.SIGTERM
    running.pop()
    petal("channel call --folder n1 a@n2 x", "still waiting", "does not answer: it is suspended",
          status=1)
    near.send_signal(signal.SIGCONT)
    # The next open makes the router look for stubs that nobody needs.
    until_said("channel call --folder n1 prices.eu@n2 x --timeout 0.1",
               "no server on the node 'n2'")
    until("the call's channel is gone", lambda: not list(pathlib.Path("n1").glob("a@n2@*")))
    until("the link has no problem", lambda: not link("n1")["problem"])


def main():
    petal("router key key")
    petal("router key other")
    wrong_options()
    pathlib.Path("n2.conf").write_text(
        "[router]\nkey = key\nlisten = 127.0.0.1:0\nexport = orders\nexport = prices.*\n",
        encoding="utf-8")
    address = start("n2", "--config n2.conf", r"listening at (\S+)\n")[1]
    start("n1", f"--key key --peer n2={address}", "linked to the node 'n2'")
    petal("channel send --folder n1 orders@n2 one")
    assert link("n1")["up"]
    refusals(address)
    petal("channel call --folder n1 orders@n2 x --timeout 20", "is a queue", status=1)
    silence(*running)

    until("the link has a round trip", lambda: link("n1").get("round_trip_ns"))
    petal("top --channels --folder n1 --once", "router n1", "tcp+tls")
    petal("channels --folder n1 --metrics", 'peer="n2",direction="to",carrier="tcp"} 1\n')

    # A message outlives its sender and both routers.
    stop(running.pop(0))
    log_has("n1", "no link to the node 'n2'")
    petal("channel send --folder n1 orders@n2 dropped --timeout 0.1", "will deliver", status=1)
    petal("channel remove --folder n1 orders@n2", "unread messages: 1")
    petal("channel publish --folder n1 prices.us@n2 dropped --timeout 0.1", "will deliver",
          status=1)
    petal("channel remove --folder n1 prices.us@n2", "unread messages: 1")
    until("the channel is gone", lambda: not list(pathlib.Path("n1").glob("prices.us@n2*")))
    petal("channel send --folder n1 orders@n2 two --timeout 0.1", "no link", "will deliver",
          status=1)
    until("a message waits for the link",
          lambda: link("n1")["waiting"] == 1 and not link("n1")["up"])
    said = petal("router status --folder n1", "orders for the link", status=1)
    # A link without a round trip shows no figure.
    assert re.search(r"n2 +down +- ", said), said
    assert link("n1")["round_trip_ns"] is None
    assert "petal_link_round_trip_seconds{" not in petal("channels --folder n1 --metrics",
                                                         "petal_link_up{", status=None)
    stop(running.pop())
    petal("top --channels --folder n1 --once", "orders@n2", "FAULT", status=1)
    petal("channels --folder n1 --json", "orders@n2 needs a router", status=1)
    address = start("n2", "--config n2.conf", r"listening at (\S+)\n")[1]
    start("n1", f"--key key --peer n2={address}", "linked")
    petal("channel receive --folder n2 orders --count 2", "one\n", "two\n")
    stop(running.pop())
    os.remove("n2/+router")
    assert running[0].wait(LIMIT_S) == 1
    running.pop()
    log_has("n2", "somebody has removed")


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    try:
        main()
    finally:
        for each in running:
            each.kill()
            each.wait()
