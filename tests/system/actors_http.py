"""The cases of actors_http.sh. actors_http.c and orders.py have the methods."""

import contextlib
import http.client
import json
import os
import pathlib
import signal
import socket
import ssl
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
import cluster  # noqa: E402
from checks import same  # noqa: E402
from cluster import NODES, until  # noqa: E402

petal, program, folder = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])
ASYNC = {"Prefer": "respond-async"}


def connect(node=1, tls=False, **more):
    address = (f"127.0.0.{node}", nodes.port)
    if tls:
        context = ssl.create_default_context(cafile=folder / "ca.pem")
        return http.client.HTTPSConnection(*address, timeout=cluster.LIMIT_S, context=context,
                                           **more)
    return http.client.HTTPConnection(*address, timeout=cluster.LIMIT_S, **more)


def begin(path, body=None, headers=None, key=None, method=None, line=None, **more):
    line = line or connect(**more)
    line.request(method or ("GET" if body is None else "POST"), "/actors/" + path, body,
                 {"Authorization": f"Bearer {key or everything}", **(headers or {})})
    return line


def read(line):
    """Returns the status, the body or the error's object, and the headers."""
    answer = line.getresponse()
    body, kind = answer.read(), answer.headers["Content-Type"]
    assert kind in ("application/json", "application/octet-stream"), kind
    if answer.status < 400:
        same(answer.headers["X-Content-Type-Options"], "nosniff")
        return answer.status, body, answer.headers
    same(kind, "application/json")
    return answer.status, json.loads(body), answer.headers


def end(line):
    with contextlib.closing(line):
        return read(line)


def call(*arguments, **more):
    return end(begin(*arguments, **more))[:2]


def fails(status, part, answer):
    assert answer[0] == status and part in answer[1]["error"], answer


def token(name, *rights):
    return ".".join(nodes.add_key(name, *rights))


def counted(*names, node=1):
    front = nodes.front(node)
    return [front[name] for name in names]


@contextlib.contextmanager
def worker(ring):
    with subprocess.Popen([program, f"{ring}@{','.join(nodes.dirs())}"], text=True,
                          stdout=subprocess.PIPE) as process:
        try:
            for node in NODES:
                for kind in "counter", "other":
                    until("the worker serves", lambda: call(
                        f"{ring}/{kind}/first/echo", b"", node=node)[0] == 200)
            yield process
        finally:
            process.kill()


def begin_slow(name, **more):
    """Returns the connection of an ask whose turn has been put off for an hour."""
    line = begin(f"shop/counter/{name}/slow", b"x" * 1000, {"Prefer": "wait=3600"}, **more)
    same(shop.stdout.readline(), name + "\n")
    return line


def typing_errors():
    before = nodes.front(1)["rings"]
    for i in range(30):
        fails(404, f"no ring 'shpo{i}'", call(f"shpo{i}/counter/a/add", b"1"))
        fails(404, f"served the kind 'typo{i}'", call(f"shop/typo{i}/a/add", b"1", ASYNC))
    fails(404, "no ring", call("shpo/counter/a"))
    fails(404, "typo", call("shop/typo/a"))
    fails(404, "no actor 'counter/nobody'", call("shop/counter/nobody"))
    assert nodes.front(1)["rings"] <= before
    same(list(nodes.rings(1)), ["shop"])
    assert "typo" not in json.dumps(nodes.rings(1))


def by_curl():
    def curl(path, *words):
        return subprocess.check_output(
            ["curl", "-sS", "--noproxy", "*", "--cacert", folder / "ca.pem", "-w", " %{http_code}",
             "-H", f"Authorization: Bearer {everything}", *words,
             f"https://127.0.0.1:{nodes.port}/actors/shop/counter/{path}"], text=True)

    for _ in range(2):
        same(curl("ann/add", "-H", "Idempotency-Key: 17", "-d", "5"), "5 200")
    same(curl("ann/add", "-H", "Prefer: wait=60", "-H", "Prefer: respond-async", "-d", "2"), " 202")
    same(curl("ann/add", "-d", "0"), "7 200")
    same(curl("ann"), "7 200")


def calls():
    for node in NODES:
        line = connect(node, tls=node == 2)
        for i in range(3):
            same(read(begin(f"shop/counter/n{node}/add", b"1", line=line))[:2],
                 (200, str(i + 1).encode()))
        line.close()
    for body in b"", b"<html><script>", bytes(range(256)) * 1000:
        status, found, headers = end(begin("shop/counter/a/echo", body, {"Accept": "text/html"}))
        same((status, found == body, headers["Content-Type"]),
             (200, True, "application/octet-stream"))
    same(end(begin("shop/counter/n1", None, {"Accept": "application/json"}))[2]["Content-Type"],
         "application/json")
    same(call("shop/counter/n1", method="HEAD"), (200, b""))
    same(call("shop/counter/a/echo", iter([b"in ", b"chunks"])), (200, b"in chunks"))
    same(call("sh%6fp/counter/a%2Fb+%20%C3%A4/n%61me?x=/", b""), (200, "a/b+ ä".encode()))

    trace = "4bf92f3577b34da6a3ce929d0e0e4736"
    parent = {"traceparent": f"00-{trace}-00f067aa0ba902b7-01"}
    assert trace.encode() in call("shop/counter/a/trace", b"", parent)[1]
    same(call("shop/counter/a/trace", b"", {"traceparent": "nonsense"}), (200, b""))

    lines = [begin("shop/counter/crowd/add", b"1", node=1 + i % 3) for i in range(200)]
    same(sorted(int(end(line)[1]) for line in lines), list(range(1, 201)))


def errors():
    unknown = begin("shop/counter/u/no-such-method", b"")
    error = {"error": '"a" has none', "class": "errors.Empty", "fields": {"n": 10**30, "x": 0.1}}
    same(call("shop/counter/a/reject", json.dumps(error["fields"])), (409, error))
    same(call("shop/counter/a/crash", json.dumps(error["fields"])), (500, error))
    for fields in b"", b"[1]", b'{"a":1},"error":"forged"', b'{"a":"\xff"}', b"{" * 9000:
        same(call("shop/counter/a/reject", fields), (409, error | {"fields": {}}))
    fails(409, '"?" has none', call("shop/counter/%ff/reject", b""))

    once = {"Idempotency-Key": "once"}
    same(call("shop/counter/id/add", b"5", once), (200, b"5"))
    same(call("shop/counter/id/add", b"5", once | ASYNC, node=2), (202, b""))
    for headers in once, once | ASYNC:
        fails(422, "id was used", call("shop/counter/id/add", b"500", headers))
    same(call("shop/counter/id"), (200, b"5"))

    line = begin_slow("deleted")
    nodes.must("actors", "--delete", "--yes", "shop", "counter/deleted")
    fails(410, "deleted", end(line))
    fails(400, "no-such-method", end(unknown))


def python_workflows():
    if not (python := os.environ.get("PETAL_TEST_PYTHON")):
        print("python_workflows is left out: PETAL_TEST_PYTHON names no Python with the module")
        return
    with subprocess.Popen([python, "-B", pathlib.Path(__file__).with_name("orders.py"),
                           f"shop@{','.join(nodes.dirs())}", "sales.order"]) as process:
        try:
            until("the worker serves", lambda: call("shop/sales.order/a/read", b"")[0] == 200)
            dotted_kind()
            deferred_replies()
        finally:
            process.kill()


def dotted_kind():
    same(call("shop/sales.order/a/note", b'"tea"'), (200, b""))
    same(json.loads(call("shop/sales.order/a")[1])["notes"], ["tea"])
    for kind in "sales", "sales.refund":
        fails(404, "no actor", call(f"shop/{kind}/a"))
    same(call("shop/sales.order/a/reserve", b'"tea"'),
         (409, {"error": "OutOfStock: no tea", "class": "OutOfStock",
                "fields": {"sku": "tea", "left": 0}}))


def deferred_replies():
    def place(name, headers):
        line = begin(f"shop/sales.order/{name}/place", b"", headers)
        until("the workflow waits", lambda: "awaited" in nodes.run(
            1, "actors", "--show", "shop", f"sales.order/{name}").stdout)
        return line

    line = place("patient", {"Prefer": "wait=120"})
    same(call("shop/sales.order/patient/approve", b""), (200, b""))
    same(end(line)[:2], (200, b'["placed"]'))

    once = {"Idempotency-Key": "once"}
    same(end(place("hasty", once | {"Prefer": "wait=1"}))[0], 504)
    line = place("hasty", once)
    same(call("shop/sales.order/hasty/approve", b""), (200, b""))
    same(end(line)[:2], (200, b'["placed"]'))
    same(call("shop/sales.order/hasty/place", b"", once), (200, b'["placed"]'))
    same(call("shop/sales.order/hasty/read", b""), (200, b'["placed"]'))


def bad_input():
    for path in ("shop/counter/a/", "shop//a/add", "shop/counter/%/add", "shop/counter/%0/add",
                 "shop/counter/%zz/add", "shop/counter/a%00b/add", "shop/counter/a%0Ab/add",
                 f"shop/counter/{'a' * 250}/add", f"shop/counter/{'a' * 256}/add",
                 "shop/counter/a/a%09", "shop/counter%2Fa/b/add", "shop/.a/b/add",
                 "shop/dead/a/add", "shop/actor-answers/a/add", "shop@1/counter/a/add",
                 "shop.0/counter/a/add", f"{'s' * 32}/counter/a/add", ""):
        same((path, call(path, b"1")[0]), (path, 400))
    for key in "", "k" * 256:
        fails(400, "the id is", call("shop/counter/a/add", b"1", {"Idempotency-Key": key}))
    for path in "shop", "shop/counter", "shop/counter/a/b/add":
        fails(404, "the path is not", call(path, b"1"))
    for method, path, allowed in (("GET", "a/add", "POST"), ("PUT", "a/add", "POST"),
                                  ("POST", "a", "GET, HEAD"), ("DELETE", "a", "GET, HEAD")):
        status, _, headers = end(begin("shop/counter/" + path, method=method))
        same((status, headers["Allow"]), (405, allowed))
    fails(431, "headers", call("shop/counter/a/add", b"1", {f"X-{i}": "" for i in range(70)}))
    for prefer in "wait", "wait=-1", "wait=" + "9" * 30, ",;=", "respond-asynchronously":
        same(call("shop/counter/a/echo", b"1", {"Prefer": prefer}), (200, b"1"))

    # No byte of this body is sent.
    fails(413, "4194305 bytes", call("shop/counter/a/echo", b"", {"Content-Length": "4194305"}))
    chunk = b"400001\r\n" + bytes(0x400001)
    fails(413, "4 MiB", call("shop/counter/a/echo", chunk, {"Transfer-Encoding": "chunked"}))
    fails(413, "", call("shop/counter/a/echo", bytes(2 << 20)))
    fails(404, "no actor", call("shop/counter/a"))


def keys():
    before = counted("bad_keys", "denied", "actor_requests", "actor_errors", "sqs_requests")
    name, _, secret = everything.partition(".")
    wrong = ["", "Bearer", f"Basic {everything}", f"Bearer {secret}", f"Bearer {everything}x",
             f"Bearer {everything[:-1]}!", f"Bearer {'A' * 20}.{secret}", f"Bearer {secret}.{name}",
             f"Bearer @own{' ' * 16}.{secret}"]
    for value in wrong:
        status, _, headers = end(begin("shop/counter/k/add", bytes(100000),
                                       {"Authorization": value}))
        same((status, headers["WWW-Authenticate"]), (401, "Bearer"))

    sender = token("sender", "--put", "shop/counter")
    asker = token("asker", "--put", "shop/counter", "--take", "shop/actor-answers")
    reader = token("reader", "--take", "shop/counter")
    same(call("shop/counter/k/add", b"1", ASYNC, sender), (202, b""))
    same(call("shop/counter/k/add", b"1", key=asker), (200, b"2"))
    same(call("shop/counter/k", key=reader), (200, b"2"))
    denied = [(sender, "shop/counter/k/add", b"1", "'take' for shop/actor-answers"),
              (reader, "shop/counter/k/add", b"1", "'put' for shop/counter"),
              (asker, "shop/other/k/add", b"1", "'put' for shop/other"),
              (asker, "shop/other.counter/k/add", b"1", "'put' for shop/other"),
              (asker, "missing/counter/k/add", b"1", "'put' for missing/counter"),
              (asker, "shop/counter/k", None, "'take' for shop/counter")]
    for key, path, body, part in denied:
        fails(403, part, call(path, body, key=key))
    after = counted("bad_keys", "denied", "actor_requests", "actor_errors", "sqs_requests")
    refused = len(wrong) + len(denied)
    same([b - a for a, b in zip(before, after)], [len(wrong), len(denied), refused + 3, refused, 0])
    log = folder / "1.log"
    until("the audit has the refusal", lambda: "the key 'sender' lacks" in log.read_text())
    assert secret[:-1] not in log.read_text()

    line = begin_slow("revoked", key=asker, node=2)
    nodes.must("client", "revoke", "asker")
    fails(403, "was revoked", end(line))
    fails(401, "no key", call("shop/counter/k/add", b"1", key=asker, node=2))


def other_hosts():
    """An address of the loopback interface stands for another host."""
    far = "192.0.2.1"
    if len(socket.if_nameindex()) > 1 or subprocess.run(
            ["ip", "address", "add", far, "dev", "lo"], check=False).returncode != 0:
        print("other_hosts is left out: it needs the rights for a network of its own")
        return
    fails(403, "https://", call("shop/counter/far/add", b"1", source_address=(far, 0)))
    same(call("shop/counter/far/add", b"1", tls=True, source_address=(far, 0)), (200, b"1"))


def client_goes():
    for tls in False, True:
        line = begin_slow(f"gone-{tls}", tls=tls)
        until("the message is charged", lambda: counted("buffered_bytes")[0] >= 1000)
        line.close()
        until("the wait has ended", lambda: counted("http", "buffered_bytes") == [0, 0])


def full_ring():
    with worker("full"):
        for i in range(100):
            if (answer := call(f"full/counter/{i}/save", bytes(100000)))[0] != 200:
                break
        fails(507, "", answer)
    for i in range(100):
        headers = {"Prefer": "respond-async, wait=1"}
        if (answer := call("full/counter/0/echo", bytes(500000), headers))[0] != 202:
            break
    fails(503, "", answer)

    # The reads keep the handles of the fronts open.
    until("no front prevents the deletion", lambda: [
        call("full/counter/0", node=node) for node in NODES] and
        nodes.run(1, "ring", "delete", "full", "--yes").returncode == 0)
    until("the ring is gone", lambda: call("full/counter/0")[0] == 404)
    with worker("full"):
        fails(404, "no actor", call("full/counter/0"))


def shards():
    with worker("wide"):
        for i in range(32):
            same(call(f"wide/counter/{i}/add", b"1"), (200, b"1"))
        nodes.must("ring", "split", "wide")
        for i in range(32):
            once = {"Idempotency-Key": "once"}
            for node in NODES:
                same(call(f"wide/counter/{i}/add", b"1", once, node=node), (200, b"2"))
            same(call(f"wide/counter/{i}"), (200, b"2"))


def failures():
    """Each request is repeated with its key elsewhere, after its outcome has become unknown."""
    def post(key, node, wait=60):
        headers = {"Idempotency-Key": key, "Prefer": f"wait={wait}"}
        return begin("shop/counter/exact/add", b"1", headers, node=node)

    def waiting():
        return nodes.run(1, "actors", "--show", "shop", "counter/exact").stdout.count("add")

    shop.send_signal(signal.SIGSTOP)
    fails(504, "in time", end(post("late", 1, wait=1)))
    primary = nodes.await_whole(["shop"])["shop"]
    second, third = (node for node in NODES if node != primary)
    lines = []
    for key, node in ("front", second), ("node", primary):
        before = waiting()
        lines.append(post(key, node))
        until("the ring has the message", lambda: waiting() > before)
    os.kill(nodes.front(second)["process"], signal.SIGKILL)
    nodes.kill(primary)
    for line in lines:
        with contextlib.suppress(ConnectionError):
            assert not end(line)
    shop.send_signal(signal.SIGCONT)
    for node in third, second:
        until("the front serves", lambda: nodes.front(node)["keys"] > 0 and
              call("shop/counter/n1", node=node)[0] in (200, 404))
        same([end(post(key, node))[:2] for key in ("late", "front", "node")],
             [(200, b"1"), (200, b"2"), (200, b"3")])
    same(call("shop/counter/exact", node=third), (200, b"3"))

    nodes.kill(second)
    until("a lone node refuses keys", lambda: nodes.front(third)["keys_stale"])
    fails(503, "cannot confirm", call("shop/counter/exact/add", b"1", node=third))

    # A node that has waited longer than a lease for a majority accepts keys from then on.
    nodes.send(signal.SIGSTOP, third)
    nodes.start(second)
    time.sleep(9)
    nodes.send(signal.SIGCONT, third)
    until("the node has the keys", lambda: nodes.front(second)["keys"] > 0, pause_s=0)
    for _ in range(100):
        assert not nodes.front(second)["keys_stale"]
        time.sleep(0.005)


CASES = [typing_errors, by_curl, calls, errors, python_workflows, bad_input, keys, other_hosts,
         client_goes, full_ring, shards, failures]
subprocess.run([petal, "certificate", folder / "front.pem", "127.0.0.1", "127.0.0.2"], check=True,
               stdout=subprocess.DEVNULL)
with cluster.Cluster(petal, folder, f"tls_certificate = {folder}/front.pem",
                     journal_bytes="64M") as nodes:
    everything = token("all")
    with worker("shop") as shop:
        for case in CASES:
            if case.__name__ in sys.argv[4:] or not sys.argv[4:]:
                print(case.__name__, flush=True)
                case()
