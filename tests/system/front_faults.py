#!/usr/bin/env python3
"""Clients and fronts on three hosts with TLS, while links fail and memory runs out.

    tests/system/front_faults.py PETAL [CASE...]

The hosts are network namespaces. Nodes 1 to 3 are at 10.98.0.1 to 10.98.0.3, host 4 has only a
worker, and this script is host 100. The pauses are printed, and not judged.
"""

import concurrent.futures
import errno
import fcntl
import json
import os
import pathlib
import re
import resource
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse

from checks import until
from petals import NODES, Loopback, Petals

PETAL = pathlib.Path(sys.argv[1]).resolve()
TESTS = pathlib.Path(__file__).resolve().parent.parent
MODULES = str(PETAL.parent.parent / "rings/bindings/python")
sys.path += [MODULES, str(TESTS / "proofs/sqs")]

import wire  # noqa: E402
from petalith.queues import Client  # noqa: E402

ME, WORKER = 100, 4
LIMIT_S = 180  # ends a hang only
SHAPE = {"data_bytes": 1 << 20, "queues": [{"name": "q", "slots": 64, "lease_ns": 10**9}]}
GROUPS = [  # of cases, each with a cluster of its own
    "own_nodes long_outage",
    "partition silent_host large_packets blocked_port dead_host crowd",
    "secrets revoked_key unknown lost_answer forgotten_ack",
    "hung_primary recovering lost_create deleted_create create_at_backup",
    "create_in_doubt many_hangs unread_answers stuck_puts",
]
pool = concurrent.futures.ThreadPoolExecutor(16)


def on(host):
    return [] if host == ME else ["nsenter", f"--net=/run/netns/h{host}"]


class Hosts(Loopback):
    prefix = staticmethod(on)


petals = Petals(f"{PETAL}d", ".", Hosts())


def shell(text, host=ME):
    subprocess.run([*on(host), "sh", "-ec", text], check=True, stdout=subprocess.DEVNULL)


def petal(node, *words):
    return subprocess.run([*on(node), PETAL, *words, "--dir", f"d{node}"], text=True,
                          capture_output=True)


def status(node):
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as line:
        line.connect(f"d{node}/petald.sock")
        line.send(b'{"op": "status"}')
        return json.loads(line.recv(1 << 20))


def drop(host, match):
    shell(f"nft add rule ip faults in '{match}' drop", host)


def cut(host, peers):
    for peer in peers:
        drop(host, f"ip saddr 10.98.0.{peer}")
        drop(peer, f"ip saddr 10.98.0.{host}")


def reconnect():
    for host in (*NODES, WORKER, ME):
        shell("nft flush chain ip faults in", host)


def heal():
    reconnect()
    until("the cluster is well",
          lambda: time.sleep(0.3) or all(petal(n, "status").returncode == 0 for n in NODES),
          LIMIT_S)


def add_key(name):
    added = petal(1, "client", "add", name, "--all", "*", "--json")
    assert added.returncode == 0, added.stderr
    key = json.loads(added.stdout)
    return key["id"], key["secret"]


def make_cluster():
    pathlib.Path("hosts").write_text("".join(f"10.98.0.{n} queues.test\n" for n in NODES))
    shell("""mount -t tmpfs none /run; mount -t tmpfs none /dev/shm; mount --bind hosts /etc/hosts
          mount --bind /dev/null /proc/kallsyms || :  # saves time: see tests/apart
          ip link set lo up; ip link add net address 02:00:00:00:00:64 type bridge forward_delay 0
          ip address add 10.98.0.100/24 dev net; ip link set net up""")
    subprocess.run([PETAL, "init", "--journal", "64M", "--shared-name", "queues.test", "--nodes",
                    "a=10.98.0.1,b=10.98.0.2,c=10.98.0.3", "c"], check=True, capture_output=True)
    for n in (*NODES, WORKER):
        shell(f"""ip netns add h{n}; ip link add v{n} type veth peer name eth0 netns h{n}
              ip link set v{n} master net up""")
        shell(f"ip address add 10.98.0.{n}/24 dev eth0; ip link set lo up; ip link set eth0 up", n)
    for n in (*NODES, WORKER, ME):
        shell("nft 'table ip faults { chain in { type filter hook input priority 0; }; }'", n)
    for n, name in zip(NODES, "abc"):
        keys = {"dir": f"d{n}", "node_key": f"c/{name}.node.key", "public_keys": "c/nodes.pub",
                "tls_certificate": f"c/{name}.tls.pem"}
        keys = {key: os.path.abspath(path) for key, path in keys.items()}
        keys.update(heartbeat_ms=100, suspect_beats=20, allow_same_host="yes")
        text = re.sub(rf"(?m)^({'|'.join(keys)}) *=.*\n", "", open(f"c/{name}.conf").read())
        lines = "".join(f"{key} = {value}\n" for key, value in keys.items())
        pathlib.Path(f"{n}.conf").write_text(text.replace("\n[petal]\n", "\n[petal]\n" + lines))
        petals.spawn(n)
    heal()
    # The cases cut a known primary off, so it must not move by itself.
    until("balancing is off", lambda: petal(1, "balance", "off").returncode == 0, LIMIT_S)
    os.environ["PETAL_KEY_ID"], os.environ["PETAL_KEY_SECRET"] = add_key("all")
    os.environ.update(PETAL_CA_FILE="c/ca.pem", PYTHONPATH=MODULES)


def url(ring, nodes=NODES):
    return f"petal://{','.join(f'10.98.0.{n}' for n in nodes)}/{ring}"


def sqs(node, key=None):
    key = key or (os.environ["PETAL_KEY_ID"], os.environ["PETAL_KEY_SECRET"])
    return wire.Client(f"10.98.0.{node}", 7301, key, ssl.create_default_context(cafile="c/ca.pem"))


def outcome(call, *words, **more):
    try:
        return call(*words, **more)
    except (OSError, wire.Refused) as error:
        return error


def primary(ring, nodes=NODES):
    return until(f"{ring} has a primary",
                 lambda: [n for n in nodes for one in status(n)["rings"]
                          if (one["name"], one.get("hands_out"), one["state"]) ==
                          (ring, True, "open")], LIMIT_S)[0]


def make_ring(ring, *queues, size=1 << 20, nodes=NODES):
    """Returns its primary, and the other nodes."""
    with Client(url(ring, nodes)) as client:
        client.create("q", *queues, size=size, lease=3600)
    heal()
    first = primary(ring)
    return first, [n for n in NODES if n != first]


def follow(ring, fault):
    first, others = make_ring(ring, "idle")
    addresses = {"one name": f"petal://queues.test/{ring}", "the primary": url(ring, [first]),
                 "a backup": url(ring, others[:1]), "a list": url(ring),
                 "a directory": f"{ring}@d{others[0]}", "directories": f"{ring}@d1,d2,d3"}
    queues = {form: Client(at, timeout=LIMIT_S).queue("q") for form, at in addresses.items()}
    idle = Client(url(ring, [first])).queue("idle")
    for queue in queues.values():
        queue.put("before")
    assert idle.take(0) is None
    ends = {"a consumer": pool.submit(lambda: idle.take(LIMIT_S).data and time.monotonic())}
    fault(first, others)
    for form, queue in queues.items():
        ends[form] = pool.submit(lambda q: q.put(bytes(4000)) or time.monotonic(), queue)
    heir = primary(ring, others)
    begun = time.monotonic()
    with Client(f"{ring}@d{heir}") as client:
        client.queue("idle").put("wake up")
        print(f"{ring}: ms after the new primary:",
              {form: round((end.result() - begun) * 1000) for form, end in ends.items()})
        counts = client.look()["queues"][0]
        assert counts["ready"] == 2 * len(queues), counts
    for queue in (idle, *queues.values()):
        queue.client.close()


def partition():
    follow("partition", cut)


def silent_host():
    follow("silent", lambda first, others: cut(first, [*others, ME]))


def hung_primary():
    """Workers in the memory of a suspended petald keep their keys, with one directory or all."""
    first, others = make_ring("hung")
    clients = [Client(f"hung@{dirs}", timeout=LIMIT_S) for dirs in ("d1,d2,d3", f"d{first}")]
    jobs = [client.queue("q").put("job", key=key) or client.queue("q").take(LIMIT_S)
            for key, client in enumerate(clients, 1)]
    petals.send(signal.SIGSTOP, first)
    with Client(url("hung", [primary("hung", others)])) as rival:
        assert rival.queue("q").take(12) is None
    jobs[0].ack()
    petals.send(signal.SIGCONT, first)
    jobs[1].ack()
    for client in clients:
        client.close()


def own_nodes():
    """A client with all directories stays in shared memory through moves and a failover."""
    first, others = make_ring("own")
    with Client("own@d1,d2,d3", timeout=LIMIT_S) as client:
        def put_in_memory(when):
            """If the primary is silent for half a second, the client tries its front meanwhile."""
            def has_left_front():
                client.queue("q").put(when)
                return not subprocess.check_output(["ss", "-Htn", "state", "established"])

            begun = time.monotonic()
            if not has_left_front():
                assert time.monotonic() - begun > 0.5, f"the client uses a front {when}"
                until(f"the client leaves the front {when}", has_left_front, LIMIT_S)

        petals.send(signal.SIGSTOP, first)
        threading.Timer(0.8, petals.send, (signal.SIGCONT, first)).start()
        put_in_memory("after the primary's pause")
        for heir in others:
            move = pool.submit(petal, heir, "ring", "move", "own", "--primary", str(heir))
            while not move.done():
                put_in_memory("during a move")
            assert move.result().returncode == 0, move.result().stderr
            put_in_memory("after a move")
        petals.kill(others[-1])
        put_in_memory("after a failover")
    petals.spawn(others[-1])


def long_outage():
    """A worker keeps its key if a front dies after its own petald was away for a pass's time."""
    first, others = make_ring("away")
    with Client(f"away@d{others[0]}", timeout=LIMIT_S) as client, Client(url("away")) as rival:
        client.queue("q").put("job", key=1)
        job = client.queue("q").take(LIMIT_S)
        assert rival.queue("q").take(4) is None
        petals.running[others[0]].terminate()
        petals.running[others[0]].wait()
        assert rival.queue("q").take(32) is None
        os.kill(status(first)["front"]["process"], signal.SIGKILL)
        assert rival.queue("q").take(14) is None
        petals.spawn(others[0])
        job.ack()


def create_at_backup():
    """Each front lets a key without the right to manage compare a ring, but not make one."""
    make_ring("shop")
    key = json.loads(petal(1, "client", "add", "shop", "--put", "shop*", "--json").stdout)
    for node in NODES:
        for ring, queue, error in (("shop", "q", None), ("shop", "other", errno.EINVAL),
                                   ("shop2", "q", errno.EACCES)):
            with Client(url("", [node]), key_id=key["id"], key_secret=key["secret"]) as client:
                got = outcome(client.ask, {
                    "op": "ring-create", "name": ring, "may_exist": True, **SHAPE,
                    "queues": [{"name": queue, "slots": 64, "lease_ns": 10**9}]})
            assert getattr(got, "errno", None) == error, (node, ring, queue, got)
    assert "shop2" not in [ring["name"] for ring in status(1)["rings"]]


def create_in_doubt():
    """A node that is cut off, or has no memory for a ring, does not deny that the ring exists."""
    key = json.loads(petal(1, "client", "add", "doubt", "--put", "doubt*", "--json").stdout)

    def compare(ring, timeout):
        with Client(url(ring, [3]), key_id=key["id"], key_secret=key["secret"],
                    timeout=timeout) as client:
            return outcome(client.create, "q")

    cut(3, [1, 2])
    until("node 3 is cut off", lambda: sum(node["up"] for node in status(3)["nodes"]) == 1, LIMIT_S)
    with Client("doubt@d3", timeout=2) as client:
        got = outcome(client.create, "q", size=1 << 20)
        assert isinstance(got, TimeoutError) or "does not reach" in str(got), got
    with Client("doubt@d3", timeout=LIMIT_S) as client:
        got = outcome(client.ask, {"op": "ring-match", "name": "doubt", **SHAPE})
        assert "does not reach" in str(got), got
    got = compare("doubt", 2)
    assert isinstance(got, OSError) and got.errno != errno.EACCES, got
    pid = petals.running[3].pid
    pages = int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[0])
    limits = resource.prlimit(pid, resource.RLIMIT_AS)
    resource.prlimit(pid, resource.RLIMIT_AS,
                     (pages * resource.getpagesize() + (4 << 20), limits[1]))
    until("node 3 is gone", lambda: sum(node["up"] for node in status(1)["nodes"]) == 2, LIMIT_S)
    with Client(url("doubt", [1]), timeout=LIMIT_S) as client:
        client.create("q", size=16 << 20)
    reconnect()
    assert compare("doubt", LIMIT_S) is None
    until("status names the member", lambda: "is up, but has not joined it" in
          petal(1, "status").stdout, LIMIT_S)
    with Client(url("large", [1]), timeout=LIMIT_S) as client:
        got = outcome(client.create, "q", size=16 << 20)
        assert "node 'c' has too little memory" in str(got), got
    assert "large" not in [ring["name"] for ring in status(1)["rings"]]
    resource.prlimit(pid, resource.RLIMIT_AS, limits)


def many_hangs():
    """A client's patience with a hung node does not grow with the hangs that it has seen."""
    make_ring("often")
    with Client("@d1,d2,d3", timeout=30) as client:
        for node in (1, 2, 3, 1, 2):
            petals.send(signal.SIGSTOP, node)
            client.ask({"op": "ring-create", "name": "often", "may_exist": True, **SHAPE})
            petals.send(signal.SIGCONT, node)


def lost_create():
    """A create() of a ring that exists goes on when its node hangs, and when it dies."""
    first, others = make_ring("again")
    nodes = [first, *others]
    forms = (url("again", nodes), "again@" + ",".join(f"d{n}" for n in nodes), f"again@d{first}")
    clients = [Client(address, timeout=LIMIT_S) for address in forms]
    for client in clients:
        client.look()
    petals.send(signal.SIGSTOP, first)
    calls = [pool.submit(client.create, "q") for client in reversed(clients)]
    for call in calls[1:]:
        call.result()
    petals.kill(first)
    petals.spawn(first)
    calls[0].result()
    for client in clients:
        client.close()


def deleted_create():
    """A create() whose reply is lost does not bring back its ring, which was deleted meanwhile."""
    with Client(url("brief"), timeout=LIMIT_S) as client:
        client.ask({"op": "rings"})
        drop(ME, "tcp sport 7301")
        ports = ",".join(re.findall(r"10\.98\.0\.100:(\d+)",
                                    subprocess.check_output(["ss", "-tn"], text=True)))
        call = pool.submit(outcome, client.create, "q")
        until("each node has the ring", lambda: all(
            "brief" in [ring["name"] for ring in status(n)["rings"]] for n in NODES), LIMIT_S)
        assert petal(1, "ring", "delete", "brief", "--yes").returncode == 0
        # From here on, only the connection that has carried the request stays silent.
        shell(f"nft 'flush chain ip faults in; add rule ip faults in tcp dport {{{ports}}} drop'")
        assert "has been deleted since" in str(call.result()), call.result()
    assert "brief" not in [ring["name"] for ring in status(1)["rings"]]


def large_packets():
    follow("large", lambda first, others: [
        drop(n, f"ip saddr 10.98.0.{first} ip length > 1000") for n in others])


def blocked_port():
    first, others = make_ring("blocked")
    drop(first, "tcp dport 7301")
    begun = time.monotonic()
    with Client(url("blocked"), timeout=LIMIT_S) as client:
        client.queue("q").put("around the block")
    print(f"blocked: a put took {time.monotonic() - begun:.1f} s")
    assert primary("blocked") in others
    for node in NODES:
        said = petal(node, "status")
        assert said.returncode == 1, said
        assert f"clients cannot reach node {'abc'[first - 1]}" in said.stdout + said.stderr, said


def unknown():
    """A node without its majority gives no count, no "empty" and no "ready"."""
    address = sqs(1)("CreateQueue", QueueName="unknown")["QueueUrl"]
    ring = sqs(1)("GetQueueAttributes", QueueUrl=address,
                  AttributeNames=["PetalRing"])["Attributes"]["PetalRing"]
    heal()
    first = primary(ring)
    others = [n for n in NODES if n != first]
    with Client(url(ring, [first]), timeout=2) as client:
        queue = client.queue(client.look()["queues"][0]["name"])
        cut(first, others)
        cut(ME, others)
        primary(ring, others)
        asked = [pool.submit(outcome, sqs(first), action, QueueUrl=address, AttributeNames=["All"])
                 for action in ("GetQueueAttributes", "ReceiveMessage")]
        for got in (outcome(queue.take, 0), outcome(queue.take, 1), outcome(client.look)):
            assert isinstance(got, OSError), got
    assert petal(first, "ready").returncode == petal(first, "status").returncode == 1
    assert [str(one.result()) for one in asked] == ["ServiceUnavailable"] * 2


def recovering():
    """The next primary gives no count until it has counted the messages of its log."""
    first, others = make_ring("count", size=16 << 20)
    with Client(url("count"), timeout=LIMIT_S) as client:
        client.queue("q").put_many(["x"] * 1000)
    cut(first, others)
    state, end = None, time.monotonic() + LIMIT_S
    while state != "open":
        assert time.monotonic() < end, "no primary"
        for ring in (one for n in others for one in status(n)["rings"] if one["name"] == "count"):
            if ring["queues"] and state != "open":
                state = ring["state"]
                assert state == "open" or ring["queues"][0]["ready"] == 1000, ring


def lost_answer():
    """A put takes effect, its answer is lost, and the next primary finds the ring full."""
    first, others = make_ring("lost")
    client = Client(url("lost"), timeout=LIMIT_S)
    queue = client.queue("q")
    queue.put("before")
    drop(ME, "tcp sport 7301")
    put = queue.start_put([bytes(20_000)])
    with Client(f"lost@d{first}", timeout=2) as near:
        until("a put arrives", lambda: client.step() or near.look()["queues"][0]["ready"] == 2)
        while outcome(near.queue("q").put, bytes(20_000)) is None:
            pass
        ready = near.look()["queues"][0]["ready"]
    cut(first, others)
    primary("lost", others)
    drop(first, "tcp dport 7301")
    shell("nft flush chain ip faults in")
    put.result()
    assert client.look()["queues"][0]["ready"] == ready


def forgotten_ack():
    """petal take goes on after an acknowledgement whose outcome the ring has forgotten."""
    first, others = make_ring("forgot", "other", size=1 << 17)
    client = Client(url("forgot", others), timeout=LIMIT_S)
    reader, writer = os.pipe()
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 4096)
    taker = subprocess.Popen([*on(WORKER), PETAL, "take", url("forgot"), "q", "--follow",
                              "--remove"], stdout=writer)
    os.close(writer)
    with open(reader, "rb", buffering=0) as printed:
        client.queue("q").put("x" * 12_000)
        printed.read(1)  # the full pipe holds up the acknowledgement
        # The taker must not miss an answer before it has sent the acknowledgement. Neither must
        # its kernel, which would hold back new data until TCP has acknowledged the old.
        taker.send_signal(signal.SIGSTOP)
        drop(WORKER, "tcp sport 7301 tcp flags & psh == psh")
        fcntl.fcntl(reader, fcntl.F_SETPIPE_SZ, 1 << 16)
        taker.send_signal(signal.SIGCONT)
        printed.readline()
        until("the acknowledgement arrives", lambda: client.look()["queues"][0]["done"] == 1)
        taker.send_signal(signal.SIGSTOP)
        for _ in range(400):
            with Client(f"forgot@d{first}", timeout=LIMIT_S) as other:
                other.queue("other").put(bytes(300))
                other.queue("other").take(LIMIT_S).ack()
        cut(first, [*others, ME, WORKER])
        primary("forgot", others)
        shell("nft flush chain ip faults in", WORKER)
        taker.send_signal(signal.SIGCONT)
        with Client(url("forgot", others), timeout=LIMIT_S) as fresh:
            fresh.queue("q").put("next")
        assert printed.readline() == b"next\n"
        taker.terminate()
        taker.wait()
    client.close()


def crowd():
    """So many consumers wait that they rarely ping. They still hear of the next primary."""
    first, others = make_ring("crowd")
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    idle = [Client(url("crowd", [first])) for _ in range(500)]
    for client in idle:
        client.look()
    queue = idle[0].queue("q")
    got = pool.submit(queue.take, LIMIT_S)
    until("there is a second connection", lambda: any(status(n)["front"]["native"] for n in others))
    cut(first, [*others, ME])
    with Client(url("crowd", [primary("crowd", others)])) as client:
        client.queue("q").put("wake up")
    got.result().ack()


def revoked_key():
    key, leader = add_key("web"), status(1)["registry"]["leader"]
    behind, third = [n for n in NODES if n != leader]
    make_ring("revoked", nodes=[third])
    cut(ME, [leader, third])
    queue = Client(url("revoked", [behind]), key_id=key[0], key_secret=key[1], timeout=9).queue("q")
    queue.put("before")
    cut(behind, [leader])
    until("the registry answers", lambda: petal(third, "client", "list").returncode == 0)
    said = petal(third, "client", "revoke", "web")
    # An election may have chosen the third node, which reaches both others.
    assert said.returncode == ("has not confirmed" in said.stderr), said
    assert isinstance(outcome(sqs(behind, key), "ListQueues"), wire.Refused)
    assert isinstance(outcome(queue.take, 1), OSError)
    assert petal(behind, "ready").returncode or not said.returncode


def dead_host():
    """One worker holds a message, and one gets it after its death. A third one only computes."""
    make_ring("leases")
    client, busy = Client(url("leases")), Client(url("leases"))
    queue = client.queue("q")
    queue.put_many(["busy", "held"])
    kept = busy.queue("q").take(LIMIT_S)
    worker = subprocess.Popen([*on(WORKER), sys.executable, "-uBc", f"""if True:
        from petalith.queues import Client
        first, second = (Client("{url("leases")}").queue("q") for _ in range(2))
        held = first.take()
        print(second.take(0))
        second.take()"""], stdout=subprocess.PIPE)
    assert worker.stdout.readline() == b"None\n"
    cut(WORKER, NODES)
    worker.kill()
    begun = time.monotonic()
    queue.put("in flight")
    back = [queue.take(LIMIT_S) for _ in range(2)]
    print(f"leases: back after {time.monotonic() - begun:.1f} s")
    assert {bytes(one.data) for one in back} == {b"held", b"in flight"}
    assert queue.take(2) is None
    kept.ack()


def resident_mib(node):
    text = pathlib.Path(f"/proc/{status(node)['front']['process']}/status").read_text()
    return int(text.split("RssAnon:")[1].split()[0]) >> 10


def unread_answers():
    address = sqs(1)("CreateQueue", QueueName="large")["QueueUrl"]
    # In XML, a quotation mark has six bytes. So few answers fill the budget, long before the
    # front would close their connections for being slow.
    for _ in range(2):
        sqs(1)("SendMessage", QueueUrl=address, MessageBody='"' * (1 << 20))
    request = urllib.parse.urlencode({"Action": "ReceiveMessage", "QueueUrl": address,
                                      "MaxNumberOfMessages": 10, "VisibilityTimeout": 0,
                                      "WaitTimeSeconds": 5})
    # Otherwise the kernel would take the answers.
    shell("echo 4096 16384 65536 >/proc/sys/net/ipv4/tcp_wmem", 1)
    readers, evicted = [], status(1)["front"]["evicted"]
    while status(1)["front"]["evicted"] < evicted + 20:
        readers.append(sqs(1))
        readers[-1].post(request.encode(), {"content-type": "application/x-www-form-urlencoded"})
        readers[-1].line.sock.recv(1)
        assert (resident := resident_mib(1)) < 330, resident
        assert len(readers) < 900, status(1)["front"]
    print(f"unread: {resident_mib(1)} MiB for {len(readers)} answers")
    assert sqs(1)("ReceiveMessage", QueueUrl=address, WaitTimeSeconds=20)["Messages"]
    for reader in readers:
        reader.line.close()
    until("the budget is free again", lambda: status(1)["front"]["buffered_bytes"] < 1 << 20)


def stuck_puts():
    """Producers at a full ring want more than the budget. Each message still arrives once."""
    first, _ = make_ring("stuck", size=16 << 20)
    evicted, peak, got = status(first)["front"]["evicted"], 0, []
    clients = [Client(url("stuck", [first]), timeout=4 * LIMIT_S) for _ in range(100)]
    puts = [client.queue("q").start_put([bytes([n, i]) * 450_000])
            for n, client in enumerate(clients) for i in range(4)]

    def step():
        nonlocal peak
        for client in clients:
            client.step()
        peak = max(peak, resident_mib(first))

    until("a client is evicted", lambda: step() or status(first)["front"]["evicted"] > evicted)
    with Client(url("stuck")) as consumer:
        while len(got) < len(puts):
            step()
            try:
                batch = consumer.queue("q").take_many(8, 0.05)
            except TimeoutError:  # a busy front has not said whether the queue is empty
                batch = []
            got += [tuple(message.data[:2]) for message in batch]
            consumer.ack(batch)
            for put in puts:
                assert not put.done() or put.result() is None
    for client in clients:
        client.close()
    print(f"stuck: at most {peak} MiB")
    assert sorted(got, key=lambda one: one[0]) == [(n, i) for n in range(100) for i in range(4)]
    assert peak < 360
    until("the budget is free again", lambda: status(first)["front"]["buffered_bytes"] < 1 << 20)


def secrets():
    """No directory has a secret, and a node with a new key pair learns the older ones."""
    keys = [add_key("before")]
    assert petal(1, "key", "--revoke", "c").returncode == 0
    petals.running[3].terminate()
    petals.running[3].wait()
    keys.append(add_key("meanwhile"))
    os.remove("c/c.node.key")
    line = subprocess.check_output([PETAL, "key", "--node", "3.conf"], stderr=subprocess.DEVNULL)
    roster = pathlib.Path("c/nodes.pub")
    roster.write_bytes(line + roster.read_bytes())
    petals.spawn(3)
    heal()
    for key in keys:
        for node in NODES:
            until(f"node {node} accepts a key",
                  lambda: outcome(sqs(node, key), "ListQueues", QueueNamePrefix="none") == {},
                  LIMIT_S)
        for text, found in zip(key, (0, 1)):
            assert subprocess.call(["grep", "-rqF", "-D", "skip", text, "d1", "d2", "d3"]) == found
    assert not list(pathlib.Path().glob("d?/vault-*"))


def main():
    if os.getpid() != 1:
        os.environ["PATH"] += ":/usr/sbin:/sbin"
        inside = ["unshare", "-mnpf" + "r" * (os.getuid() != 0), "--mount-proc", "--kill-child"]
        probe = "nft add table ip t && ip link add net type bridge && ip link add type veth"
        if not shutil.which("unshare") or subprocess.run([*inside, "sh", "-c", probe],
                                                         capture_output=True).returncode:
            print("front_faults: needs network namespaces, bridges and nft")
            return 77
        if not sys.argv[2:]:
            return subprocess.call([TESTS / "system/abreast", sys.executable, "-B", __file__, PETAL,
                                    "--", *GROUPS])
        with tempfile.TemporaryDirectory() as place:
            code = subprocess.call([*inside, sys.executable, "-uB", os.path.abspath(__file__),
                                    PETAL, *sys.argv[2:]], cwd=place)
            if code:
                subprocess.call("tail -n 12 ?.log", shell=True, cwd=place)
            return code
    # The end of this process ends all others, and must not wait for threads.
    sys.excepthook = lambda *error: (sys.__excepthook__(*error), os._exit(1))
    make_cluster()
    for case in sys.argv[2:]:
        globals()[case]()
        heal()
    os._exit(0)


sys.exit(main())
