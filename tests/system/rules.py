"""petal fault: what each rule does to the programs behind two live routers."""

import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import tempfile

from checks import until

PETAL, SHOP, GROUP = map(os.path.abspath, sys.argv[1:4])
LIMIT_S = 100
running = []


def petal(command, *words, status=0):
    done = subprocess.run([PETAL, *shlex.split(command)], capture_output=True, timeout=LIMIT_S,
                          check=False, stdin=subprocess.DEVNULL)
    said = (done.stdout + done.stderr).decode("latin-1")
    assert status in (None, done.returncode), f"{command}: status {done.returncode}: {said}"
    assert all(each in said for each in words), f"{command}: expected {words}: {said}"
    return said


def start(name, command, program=PETAL):
    with open(f"{name}.log", "wb") as log:
        running.append(subprocess.Popen([program, *command.split()], stdout=log, stderr=log))
    return running[-1]


def log_has(name, words):
    return until(f"{name}.log has {words!r}",
                 lambda: re.search(words, pathlib.Path(f"{name}.log").read_text("latin-1")))


def rules(node):
    return json.loads(petal(f"fault list --json --folder {node}"))["routers"][0]["rules"]


def only(node, *texts):
    petal(f"fault clear --folder {node}", "has no rule")
    petal(f"fault --folder {node} '{'; '.join(text + ' for 1h' for text in texts)}'")


def hit(node):
    until(f"the rule of {node} is hit", lambda: rules(node)[0]["hits"])


def refusals(address):
    router = start("n3", f"router --key key --node n3 --folder n3 --peer n2={address}")
    log_has("n3", "linked")
    petal("fault --folder n3 drop", "--faults", "faults = yes", status=1)
    router.kill()
    petal("fault --folder none drop", "no router runs", status=1)
    petal("fault --folder none drop to news@*", "only cut acts", status=1)
    petal("fault --folder n2 'drop; drop 5'", "the rule 'drop 5' has '5'", status=2)
    petal("fault --folder n2 drop to n1", "not the node 'n1'", status=1)
    petal("fault --folder n2 drop at 1s for 1h", "within 1h", status=1)
    petal("fault --folder n2 drop from a@b@n1", "expected 'from b@n1'", status=1)
    petal("fault --folder n2 crash n2", "expected 'crash NAME@n2'", status=1)
    petal("fault --folder n2 'drop; drop to n1'", "not the node 'n1'", status=1)
    petal(f"fault --folder n2 '{17 * 'drop;'}'", "at most 16 rules", status=1)
    petal("fault --folder n2 clear 7", "no rule 7", status=1)
    assert not rules("n2")
    assert os.stat("n2/+router.faults").st_mode & 0o077 == 0


def queues():
    only("n2", "drop message 1", "repeat message 2", "reorder by 1h to 1h message 3",
         "damage message 4 from n1 to orders@n2", "drop to other@n2", "drop from n3")
    petal("channel send --folder n1 orders@n2 a b c dd e")
    assert [rule["hits"] for rule in rules("n2")] == [1, 1, 1, 1, 0, 0]
    petal("top --channels --folder n2 --once", "hits 1: drop message 1 for 1h", status=None)
    petal("router status --folder n2", "rule 1 ends in ", status=1)
    assert " in 0 s" not in petal("fault --folder n2 drop to nobody@n2 at 400ms")
    only("n2", "drop message 1")
    pathlib.Path("large").write_bytes(b"x" * 600000)
    pathlib.Path("small").write_bytes(b"f")
    petal("channel send --folder n1 orders@n2 --file large --file small")
    said = petal("channel receive --folder n2 orders --count 6")
    damaged = re.fullmatch("b\nb\n(..)\ne\nc\nf\n", said, re.DOTALL)
    assert damaged, said[:100]
    assert sum((ord(each) ^ ord("d")).bit_count() for each in damaged[1]) == 1, said

    # A delayed message outlives a cut, and leaves when its rule is cleared.
    only("n2", "delay 1h")
    sender = start("sender", "channel send --folder n1 orders@n2 late")
    hit("n2")
    petal("fault --folder n2 cut n1 n2 for 1h")
    log_has("n1", "a rule of petal fault cuts the link")
    until("the second rule has over 2 hits", lambda: rules("n2")[1]["hits"] > 2)
    assert sender.poll() is None
    only("n2", "delay 20ms")
    petal("channel send --folder n1 orders@n2 later")
    assert sender.wait(LIMIT_S) == 0
    petal("channel receive --folder n2 orders --count 2", "late\n", "later\n")


def broadcasts():
    only("n1", "repeat message 1", "drop message 2")
    start("subscriber", "channel subscribe --folder n1 news@n2 --lossless --count 4")
    petal("channel publish --folder n2 news --wait 1 a b c d")
    log_has("subscriber", r"(?s)^(?!.*^b$)(?=.*a\na\n)(?=.*\b1 message).*c\nd\n")
    petal("fault --folder n1 clear")


def calls():
    only("n2", "drop message 1", "repeat")
    server = start("server", "channel serve --folder n2 quotes -- tee -a requests")
    start("caller", "channel call --folder n1 quotes@n2 lost")
    hit("n2")
    petal("channel call --folder n1 quotes@n2 found", "found")
    assert pathlib.Path("requests").read_text("latin-1").split() == ["found"]
    petal("fault --folder n2 crash quotes@n2")
    assert server.wait(LIMIT_S) == -signal.SIGKILL
    log_has("n2", f"has killed the process {server.pid}\n")


def actors():
    only("n2", "drop to nobody@market@n2", "delay 1ms to store@market@n2")
    store = start("store", "market n2", SHOP)
    till = start("till", "till n1 store@market@n2", SHOP)
    until("the second rule has 3 hits", lambda: rules("n2")[1]["hits"] == 3)
    petal("fault --folder n2 crash market@n2 at 10ms")
    assert store.wait(LIMIT_S) == -signal.SIGKILL
    till.wait(LIMIT_S)
    log_has("till", "Owner died")
    assert [rule["hits"] for rule in rules("n2")] == [0, 3]
    only("n2", "damage")
    assert start("group", "", GROUP).wait(LIMIT_S) == 0


def main():
    petal("router key key")
    pathlib.Path("conf").write_text("[router]\nkey = key\nfaults = yes\n", encoding="utf-8")
    common = "router --config conf --node {0} --folder {0} --homes {0} --patience 1000"
    start("n2", common.format("n2") + " --listen 127.0.0.1:0 --export *")
    address = log_has("n2", r"listening at (\S+)\n")[1]
    start("n1", common.format("n1") + f" --peer n2={address}")
    log_has("n1", "linked")
    refusals(address)
    queues()
    broadcasts()
    calls()
    actors()
    petal("fault --folder n1 --folder n2 'drop to a@n1 for 10ms; drop to b@n1'")
    log_has("n1", "has ended, and its count of hits is 0: drop to a@n1 for 10ms")
    log_has("n1", r"is added by the user \d+: drop to b@n1 for 1min")
    petal("fault --folder n1 clear")
    petal(f"fault --folder n1 '{16 * 'drop;'}'")


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    try:
        main()
    finally:
        for each in running:
            each.kill()
            each.wait()
