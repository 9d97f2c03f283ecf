"""Seeds as a user meets them: a host name, the environment, the file, and the sentences."""

import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

from checks import until

PETAL = os.path.abspath(sys.argv[1])
LIMIT_S = 100
running = {}


def run(command):
    done = subprocess.run([PETAL, *command.split()], capture_output=True, text=True,
                          timeout=LIMIT_S, check=False, stdin=subprocess.DEVNULL)
    return done.returncode, done.stdout + done.stderr


def petal(command, *words, status=0):
    code, said = run(command)
    assert code == status and all(each in said for each in words), f"{command}: {code}: {said}"


def log_has(folder, words):
    until(f"{folder}.log has {words!r}",
          lambda: words in pathlib.Path(f"{folder}.log").read_text(encoding="utf-8"))


def start(folder, options, **environment):
    with open(f"{folder}.log", "w", encoding="utf-8") as log:
        running[folder] = subprocess.Popen(
            [PETAL, "router", "--key", "key", "--node", folder, "--folder", folder, "--export", "*",
             *options.split()], stderr=log, env={**os.environ, **environment})


def channel(name, command):
    with open(f"{name}.log", "w", encoding="utf-8") as log:
        running[name] = subprocess.Popen([PETAL, "channel", *command.split()], stdout=log,
                                         stderr=log)


def network(folder):
    said = run(f"router status --json --folder {folder}")[1]
    return json.loads(said)["routers"][0]["network"] if "no router runs" not in said else {}


def has_neighbours(folder, *nodes):
    until(f"{folder} has the neighbours {nodes}",
          lambda: {each["node"] for each in network(folder).get("neighbours", [])} == set(nodes))


def passes(sender, receiver):
    petal(f"channel send --folder {sender} orders@{receiver} {sender}")
    petal(f"channel receive --folder {receiver} orders --count 1", sender)


def wrong_words():
    for option, words in (("--seed n2=10.0.0.2", "is no seed"), ("--seed a:b", "is no address"),
                          ("--seed a --neighbours 2", "from 3 to 100"),
                          ("--seed a --advertise b", "expected it to listen"),
                          ("--seed ,", "the seed is empty")):
        petal(f"router --key key --folder unused {option}", words, status=2)
    petal("router --key key --folder unused --listen 127.0.0.1:0 --advertise nosuch.test",
          "cannot advertise", status=1)
    petal("router neighbours few", "expected all, seeds", status=2)
    petal("router neighbours 5 --folder unused", "no router runs", status=1)
    petal("channel send --folder unused a@* x", "only a publisher or a subscriber", status=2)
    petal("channel subscribe --folder unused a@* --lossless", "neither lossless", status=2)
    petal("channel publish --folder unused a@* x --wait 1", "cannot count", status=2)


def closed_folder():
    """The router of a must run."""
    os.mkdir("closed", 0)
    for command in ("router status", "router neighbours 5", "fault list",
                    "router status --folder a", "fault clear --folder a"):
        # In a further user namespace, this process has no privileges.
        done = subprocess.run(["unshare", "--user", PETAL, *command.split(), "--folder", "closed"],
                              capture_output=True, text=True, check=False)
        assert done.returncode == 1 and "may not use the folder 'closed'" in done.stderr, done


def new_address():
    """A seed loses its address, and its neighbour knows no other."""
    subprocess.run("ip addr add 10.0.1.1/32 dev lo", shell=True, check=True)
    start("e", "--listen 0.0.0.0:7701")
    start("f", "--listen 10.0.0.1:7702 --seed 10.0.1.1:7701")
    has_neighbours("e", "f")
    passes("f", "e")
    channel("moved", "subscribe --folder e moved@*")
    until("a first broadcast comes",
          lambda: run("channel publish --folder f moved@* before") and
          "before" in pathlib.Path("moved.log").read_text(encoding="utf-8"))
    subprocess.run("ip addr del 10.0.1.1/32 dev lo", shell=True, check=True)
    petal("channel publish --folder f moved@* meanwhile")
    log_has("moved", "meanwhile")
    running["moved"].kill()
    until("e has its new address", lambda: network("e")["address"] == "10.0.0.1:7701")
    passes("f", "e")


def main():
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    hosts, conf = pathlib.Path("hosts"), pathlib.Path("b.conf")
    hosts.write_text("127.0.0.1 localhost\n", encoding="utf-8")
    pathlib.Path("nsswitch.conf").write_text("hosts: files\n", encoding="utf-8")
    subprocess.run("ip link set lo up && mount --bind hosts /etc/hosts && "
                   "mount --bind nsswitch.conf /etc/nsswitch.conf", shell=True, check=True)
    petal("router key key")
    wrong_words()

    # The name gets its addresses later, and no router has the first of them.
    conf.write_text("[router]\nseed = seeds.test\nlisten = 127.0.0.3\n", encoding="utf-8")
    start("b", "--config b.conf", RESOLV_MULTI="on")
    log_has("b", "no link to the seed seeds.test")
    until("b has the problem", lambda: "no link" in network("b")["problem"])
    petal("router status --folder b", "no link to the seed", status=1)
    channel("early", "publish --folder b news@* early")
    start("a", "--listen 127.0.0.2")
    log_has("a", "listening")
    channel("news", "subscribe --folder a news@*")
    until("a has the subscriber", lambda: network("a").get("used"))
    closed_folder()
    log_has("early", "no link to the seed")
    hosts.write_text("127.0.0.9 seeds.test\n127.0.0.2 seeds.test\n", encoding="utf-8")
    start("c", "--listen 0.0.0.0:0", PETAL_ROUTER_SEEDS="127.0.0.2")
    has_neighbours("b", "a", "c")
    log_has("news", "early")
    assert running["early"].wait(LIMIT_S) == 0
    unknown = subprocess.Popen([PETAL, "channel", "send", "--folder", "a", "orders@z", "x"],
                               stderr=subprocess.PIPE, text=True)
    passes("b", "c")
    until("the metrics have the overlay",
          lambda: 'overlay="all"} 2\n' in run("channels --folder b --metrics")[1])

    start("twin", "--node c --seed 127.0.0.2")
    assert running.pop("twin").wait(LIMIT_S) == 1
    log_has("twin", "an older router has the name 'c' already")

    petal("router neighbours seeds --folder c")
    conf.write_text("[router]\nneighbours = many\n", encoding="utf-8")
    running["b"].send_signal(signal.SIGHUP)
    log_has("b", "b.conf:2")
    conf.write_text("[router]\nneighbours = seeds\n", encoding="utf-8")
    running["b"].send_signal(signal.SIGHUP)
    has_neighbours("b", "a")
    until("b is linked to a seed",
          lambda: "seeds: linked to 1 of" in run("router status --folder b")[1])

    running["c"].kill()
    running["c"].wait()
    start("c", "--listen 127.0.0.4 --seed 127.0.0.2")
    passes("b", "c")
    assert "does not find the node 'z'" in unknown.communicate(timeout=LIMIT_S)[1]
    assert unknown.returncode == 1

    # A router without seeds is alone, so its successor repeats only the latest message.
    running["b"].kill()
    running["b"].wait()
    start("b", "--listen 127.0.0.3:0")
    log_has("b", "listening")
    petal("channel publish --folder b news@* lost late")
    running["b"].send_signal(signal.SIGHUP)
    assert running["b"].wait(LIMIT_S) == 0
    log_has("b", "SIGHUP has ended")
    # The seed seems to be on another host, which could not dial the loopback.
    subprocess.run("ip addr add 10.0.0.1/32 dev lo", shell=True, check=True)
    start("d", "--listen 127.0.0.5 --listen 10.0.0.1 --seed 127.0.0.2")
    start("b", "--listen 127.0.0.3 --seed 10.0.0.1")
    log_has("b", "other hosts cannot dial 127.0.0.3")
    until("d has the neighbours a and b",
          lambda: {"a", "b"} <= {each["node"] for each in network("d").get("neighbours", [])})
    assert network("d")["address"] == "10.0.0.1:7601"
    log_has("news", "late")
    petal("channel publish --folder b news@* last")
    log_has("news", "last")
    running["news"].terminate()
    log_has("news", "1 messages were lost, and 3 have arrived (a larger --size")
    passes("d", "b")
    new_address()


with tempfile.TemporaryDirectory() as place:
    os.chdir(place)
    try:
        main()
    finally:
        for router in running.values():
            router.kill()
            router.wait()
