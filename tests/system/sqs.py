"""The cases of sqs.sh. Without names, the short ones run. The suite long names the others."""

import contextlib
import ctypes
import errno
import os
import pathlib
import re
import resource
import signal
import socket
import ssl
import struct
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
import cluster  # noqa: E402
import script  # noqa: E402
import wire  # noqa: E402
from checks import same  # noqa: E402
from cluster import until  # noqa: E402

petal, folder, *chosen = sys.argv[1:]


def client(node, other_key=None, tls=None):
    return wire.Client(f"127.0.0.{node}", nodes.port, other_key or key, tls)


def queue(name, node=1, **attributes):
    s = script.Script(client(node))
    s.create(name, **attributes)
    return s


def at(node, s, other_key=None):
    """The same queue by another connection."""
    other = script.Script(client(node, other_key))
    other.url = s.url
    return other


def is_empty(s):
    until("the queue is empty", lambda: s.get(*script.COUNTS) == ["0", "0", "0"])


def connect(data):
    line = socket.create_connection(("127.0.0.1", nodes.port), timeout=cluster.LIMIT_S)
    line.sendall(data)
    return line


def status_of(line):
    with line:
        return line.recv(4096)[9:12]


def long_poll(node, s, other_key=None):
    """Returns a client whose poll has reached the front."""
    before, poller = nodes.front(node)["sqs_requests"], client(node, other_key)
    poller.begin("ReceiveMessage", QueueUrl=s.url, WaitTimeSeconds=20, MaxNumberOfMessages=10,
                 VisibilityTimeout=script.LONG)
    until("the poll has begun", lambda: nodes.front(node)["sqs_requests"] > before)
    return poller


def actions():
    same(script.run(client(2)).others, [])


def delays():
    """Most of these messages wait without a slot."""
    s = queue("delays", PetalSlots="16")
    for _ in range(20):
        s("SendMessage", MessageBody="later", DelaySeconds=900)
    same(s.get(*script.COUNTS), ["0", "0", "20"])


def any_node():
    s = queue("any")
    at(2, s)("SendMessage", MessageBody="a")
    [message] = at(3, s).take(1)
    same(at(2, s).change(message, 1000), {})
    same(s.delete(message), {})
    is_empty(s)
    same(queue("other").delete(message), "ReceiptHandleIsInvalid")

    s("SendMessage", MessageBody="returns")
    s.take(1, VisibilityTimeout=1)
    same([one["Body"] for one in s.take(1)], ["returns"])

    # All clients create a new queue at once, and each node has used the old one.
    s("DeleteQueue")
    clients = [client(node) for node in cluster.NODES * 2]
    for one in clients:
        one.begin("CreateQueue", QueueName="any")
    for one in clients:
        one("SendMessage", QueueUrl=one.end()["QueueUrl"], MessageBody="new")
    same([one["Body"] for one in s.take(6)], ["new"] * 6)


def query():
    s = queue("query")
    s.client.query("Action=SendMessage&MessageBody=%3Ca+%26%0D", "/000000000000/query")
    status, xml = s.client.query(f"Action=ReceiveMessage&WaitTimeSeconds=20&QueueUrl={s.url}")
    same((status, re.findall("<Body>.*</Body>", xml)), (200, ["<Body>&lt;a &amp;&#xD;</Body>"]))
    for text, code in [("Action=Nonsense", "InvalidAction"),
                       ("Action=ListQueues", "InvalidAction"),
                       ("Action=%zz", "MalformedQueryString"),
                       ("Action=SendMessage", "MissingParameter"),
                       ("Action=PurgeQueue&QueueUrl=/0/no", script.OLD + "NonExistentQueue")]:
        status, xml = s.client.query(text, "/000000000000/query" if "List" in text else "/")
        same((status, re.findall("<Code>(.*)</Code>", xml)), (400, [code]))
    same(s.client.query("a=b")[0], 404)


def https():
    secure = script.Script(client(3, tls=ssl.create_default_context(cafile=f"{folder}/ca.pem")))
    same(secure.create("secure"), f"https://127.0.0.3:{nodes.port}/000000000000/secure")
    body = "é" * (1 << 19)
    secure("SendMessage", MessageBody=body)
    assert [one["Body"] for one in secure.take(1)] == [body]


def rights():
    s, other = queue("mine-a"), queue("theirs")
    for bad, code in [(("AKIA", key[1]), "InvalidClientTokenId"),
                      ((key[0], "wrong"), "SignatureDoesNotMatch")]:
        for length in 1, 200000:
            same(at(1, s, bad)("SendMessage", MessageBody="x" * length), code)
    same(s("SendMessage", MessageBody="a", age_s=3600), "RequestExpired")
    same(status_of(connect(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")), b"403")

    deny, allow = ('{"Effect": "%s", "Principal": "*", "Action": "sqs:*"}' % effect
                   for effect in ("Deny", "Allow"))
    for name, text, answer in [
            ("Policy", '{"Statement": [%s, %s]}' % (allow, deny), "InvalidAttributeValue"),
            ("Policy", '{"Statement": %s}' % deny, "InvalidAttributeValue"),
            ("Policy", '{"Statement": [%s]}' % allow, {}),
            ("RedriveAllowPolicy", '{"redrivePermission": "denyAll"}', "InvalidAttributeValue"),
            ("RedriveAllowPolicy", '{"redrivePermission": "allowAll"}', {})]:
        same(other("SetQueueAttributes", Attributes={name: text}), answer)
    # This key could read the other queue's messages as its own dead letters.
    owner = at(1, other, nodes.add_key("owner", "--manage", "sqs:theirs", "--all", "sqs:mine-a"))
    same(owner("SetQueueAttributes", Attributes={
        "RedrivePolicy": '{"deadLetterTargetArn": "%s"}' % s.get("QueueArn")[0]}), "AccessDenied")

    worker = nodes.add_key("worker", "--take", "sqs:mine-*", "--manage", "sqs:mine-b")
    w = at(1, s, worker)
    same(w("ListQueues"), {"QueueUrls": [s.url]})
    same(w.create("mine-a"), s.url)
    policy = '{"deadLetterTargetArn": "%s"}' % other.get("QueueArn")[0]
    for action, values in [
            ("SendMessage", {"MessageBody": "a"}), ("PurgeQueue", {}), ("DeleteQueue", {}),
            ("ReceiveMessage", {"QueueUrl": other.url}), ("GetQueueUrl", {"QueueName": "theirs"}),
            ("CreateQueue", {"QueueName": "mine-c"}),
            ("CreateQueue", {"QueueName": "mine-b", "Attributes": {"RedrivePolicy": policy}})]:
        same(w(action, **values), "AccessDenied")

    until("a revocation meets two polls", lambda: revocation_ends_polls(s))


def revocation_ends_polls(s):
    """Returns False if a poll has ended before the revocation, as it may on a very slow host."""
    name = f"poller{os.urandom(4).hex()}"
    doomed = nodes.add_key(name, "--take", "sqs:mine-*")
    # The second poll goes through another front, and the last one has another key.
    until("node 2 knows the key", lambda: "QueueUrls" in at(2, s, doomed)("ListQueues"))
    began, refusals = time.monotonic(), 0
    pollers = [long_poll(node, s, doomed) for node in (1, 2)]
    innocent = long_poll(1, s)
    nodes.must("client", "revoke", name)
    until("the key is revoked", lambda: at(1, s, doomed)("ListQueues") == "InvalidClientTokenId")
    is_late = time.monotonic() >= began + 15
    for poller in pollers:
        try:
            answer = poller.end()
        except wire.Refused as refused:
            same(refused.args[0], "AccessDenied")
            assert "was revoked" in refused.__notes__[0], refused.__notes__
            refusals += 1
        else:
            assert answer == {} and is_late, answer
    s("SendMessage", MessageBody="secret")
    same([one["Body"] for one in innocent.end().get("Messages") or s.take(1)], ["secret"])
    return refusals == len(pollers)


def polls():
    s = queue("polls")
    # More than one daemon of the HTTP library has.
    before = nodes.front(2)["sqs_requests"]
    crowd = [client(2) for _ in range(130)]
    for one in crowd:
        one.begin("ReceiveMessage", QueueUrl=s.url, WaitTimeSeconds=20,
                  VisibilityTimeout=script.LONG)
    until("all polls have begun", lambda: nodes.front(2)["sqs_requests"] == before + len(crowd))
    for one in crowd:
        one.line.close()
    until("the front has noticed that the clients have gone", lambda: nodes.front(2)["http"] == 0)
    poller = long_poll(3, s)
    s("SendMessage", MessageBody="a")
    got = poller.end().get("Messages") or s.take(1)
    same([one["Body"] for one in got], ["a"])


def bad_requests():
    half = connect(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf")
    for request, status in [
            (b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999\r\n\r\n", b"413"),
            (b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: x\r\n\r\n", b"400"),
            (b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", b"400")]:
        same(status_of(connect(request)), status)
    same(script.Script(client(1))("ListQueues", QueueNamePrefix="none"), {})
    half.close()


def native():
    s = queue("native")
    [ring] = s.get("PetalRing")
    assert re.fullmatch("sqs-native-[0-9a-f]{8}", ring) and ring in nodes.rings(1), ring
    library = ctypes.CDLL(str(pathlib.Path(petal).parent / "client/libpetalith-client.so"))
    handle, never = ctypes.c_void_p(), ctypes.c_uint64(2**64 - 1)
    address = f"{ring}@" + ",".join(f"{folder}/{node}" for node in cluster.NODES)
    same(library.petal_client_open(address.encode(), None, never, ctypes.byref(handle)), 0)
    for data, body in (b"plain", "plain"), (b"\0\xff", "AP8="):
        kept = ctypes.create_string_buffer(data)
        # The first fields of a struct petal_output.
        output = struct.pack("IIP", 1, len(data), ctypes.addressof(kept)) + bytes(64)
        same(library.petal_client_put(handle, output, 1, never), 0)
        [message] = s.take(1)
        same((message["Body"], "MessageAttributes" in message), (body, body != "plain"))
        s.delete(message)
    sent = s("SendMessage", MessageBody="wrapped")
    message = ctypes.c_void_p()
    same(library.petal_client_take(handle, 1, 1, never, ctypes.byref(message)), 1)
    _, where, length = struct.unpack("NPI", ctypes.string_at(message, struct.calcsize("NPI")))
    taken = ctypes.string_at(where, length).decode()
    assert re.fullmatch(f"sqs1 {sent['MessageId']} [0-9]+ all\nwrapped", taken), taken
    library.petal_client_close(handle)

    same(s("SetQueueAttributes", Attributes={"PetalMemory": "8388608", "PetalSlots": "64"}), {})
    until("the ring has its size", lambda: nodes.rings(1)[ring]["data_bytes"] == 8388608)
    # A valid size for which a node has no room gives OverLimit: see journal().
    same(s("CreateQueue", QueueName="huge", Attributes={"PetalMemory": str(1 << 37)}),
         "InvalidAttributeValue")
    s.create("huge")


def interrupted():
    """Each value is what a front leaves that is killed between two steps."""
    def ring(name):
        nodes.insist(-errno.EEXIST, op="ring-create", name=name, data_bytes=1 << 23, sparse=True,
                     queues=[{"name": "messages", "lease_ns": 10**9}])
        return name

    def unmade(name, ring_name, created):
        nodes.store(f"sqs/{name}", {"name": name, "ring": ring_name, "made": False,
                                    "created": created, "attributes": {}, "tags": {}})

    now = int(queue("clock").get("CreatedTimestamp")[0])
    unmade("no-ring", "sqs-no-ring-1", now)
    unmade("has-ring", ring("sqs-has-ring-1"), now)
    nodes.store("sqs/gone", {"name": "gone", "gone": [ring("sqs-gone-1"), "sqs-gone-2"]})
    unmade("abandoned", ring("sqs-abandoned-1"), now - 3600)
    for name in "no-ring", "has-ring", "gone":
        same(script.Script(client(2))("GetQueueUrl", QueueName=name),
             script.OLD + "NonExistentQueue")
        s = queue(name, 2)
        s("SendMessage", MessageBody=name)
        same(s.take(1)[0]["Body"], name)
    until("the old rings are deleted",
          lambda: not {"sqs-gone-1", "sqs-abandoned-1"} & set(nodes.rings(1)))


def expiry():
    """The ring of this queue forgets an id after 0.2 s in place of five minutes."""
    nodes.insist(-errno.EEXIST, op="ring-create", name="sqs-brief-1", data_bytes=1 << 23,
                 sparse=True, known_ms=200,
                 queues=[{"name": "messages", "lease_ns": 10**9, "known_ids": 1024}])
    kept = queue("kept.fifo", FifoQueue="true")
    nodes.store("sqs/brief.fifo", {
        "name": "brief.fifo", "ring": "sqs-brief-1", "made": False, "tags": {},
        "created": int(kept.get("CreatedTimestamp")[0]), "attributes": {"FifoQueue": "true"}})
    brief = queue("brief.fifo", FifoQueue="true")
    same(brief.get("PetalRing"), ["sqs-brief-1"])

    def send(s, body, name="same"):
        s("SendMessage", MessageBody=body, MessageGroupId="g", MessageDeduplicationId=name)

    for s in kept, brief:
        send(s, "first")
        s.delete(s.take(1)[0])
    until("the id is forgotten", lambda: send(brief, "again") or
          "Messages" in brief("ReceiveMessage"))
    send(kept, "again")
    send(kept, "other", "other")
    same(kept.take(1)[0]["Body"], "other")


def other_hosts():
    """An address of the loopback interface stands for another host."""
    near, far = "127.0.0.1", "192.0.2.1"
    if len(socket.if_nameindex()) > 1 or subprocess.run(
            ["ip", "address", "add", far, "dev", "lo"], check=False).returncode != 0:
        print("other_hosts is left out: it needs the rights for a network of its own")
        return
    trusting = ssl.create_default_context()
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE

    def begin(source, tls=None):
        one = client(3, tls=tls)
        one.line.source_address = (source, 0)
        one.begin("ListQueues", QueueNamePrefix="none")
        return one

    def end(one):
        try:
            return one.end()
        except wire.Refused as refused:
            return refused.args[0]

    def tell_front(number):
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, number)

    same(end(begin(far, trusting)), {})
    # The front gets both connections in one round of its loop.
    process = until("the front runs", lambda: nodes.front(3)["process"])
    for sources in (far, near), (near, far):
        tell_front(signal.SIGSTOP)
        both = {source: begin(source) for source in sources}
        tell_front(signal.SIGCONT)
        same([end(both[far]), end(both[near])], ["InvalidSecurity", {}])

    os.rename(f"{folder}/front.pem", f"{folder}/away.pem")
    process = until("the front runs", lambda: nodes.front(3)["process"])
    tell_front(signal.SIGKILL)
    until("a new front runs", lambda: nodes.front(3)["process"] not in (0, process))
    until("it knows the key", lambda: end(begin(near, trusting)) == {})
    same(end(begin(far, trusting)), "InvalidSecurity")
    os.rename(f"{folder}/away.pem", f"{folder}/front.pem")
    until("it has its certificate", lambda: end(begin(far, trusting)) == {})
    subprocess.run(["ip", "address", "delete", f"{far}/32", "dev", "lo"], check=True)


def outage():
    """This case leaves only one node."""
    s = queue("outage")
    [ring] = s.get("PetalRing")
    same(s.poll(), [])
    primary = nodes.rings(1)[ring]["primary"]
    for node in set(cluster.NODES) - {primary}:
        nodes.kill(node)
    until("a receive fails", lambda: at(primary, s)("ReceiveMessage") == "ServiceUnavailable")


def patience():
    slow = connect(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf")
    s = queue("full", PetalMemory="8388608")
    count = 0
    while (answer := s("SendMessage", MessageBody="x" * 500000)) != "RequestThrottled":
        assert "MessageId" in answer and count < 20, answer
        count += 1
    same(status_of(slow), b"408")
    for _ in range(count):
        s.delete(s.take(1)[0])
    is_empty(s)
    assert "MessageId" in s("SendMessage", MessageBody="x" * 500000)


def journal():
    """The backlog of several queues takes more than half of the journals, which have 128 MiB."""
    queues = [queue(f"heap{i}", PetalMemory="33554432") for i in range(7)]
    for s in queues * 20:
        assert "MessageId" in s("SendMessage", MessageBody="x" * 500000)
    until("the journals move batches", lambda: all(
        nodes.ask(n, op="status")["journal"]["moved_bytes"] for n in cluster.NODES))
    # The journal limits no ring, but the disk does. A limit for files stands for a full one.
    vast, node = script.Script(client(1)), nodes.running[2].pid
    wish = {"QueueName": "vast", "Attributes": {"PetalMemory": str(512 << 20)}}
    limits = resource.prlimit(node, resource.RLIMIT_FSIZE)
    resource.prlimit(node, resource.RLIMIT_FSIZE,
                     (os.path.getsize(f"{folder}/2/bases.0"), limits[1]))
    try:
        vast.client("CreateQueue", **wish)
        raise AssertionError("a queue is created without its reserve")
    except wire.Refused as refused:
        same(refused.args[0], "OverLimit")
        assert "the disk of node 'n2' is too full" in refused.__notes__[0], refused.__notes__
    assert "MessageId" in queues[0]("SendMessage", MessageBody="more")
    resource.prlimit(node, resource.RLIMIT_FSIZE, limits)
    queues.append(queue("vast", **wish["Attributes"]))
    assert "MessageId" in queues[-1]("SendMessage", MessageBody="first")
    for s in queues:
        s("DeleteQueue")


subprocess.run([petal, "certificate", f"{folder}/front.pem", "127.0.0.3"], check=True,
               stdout=subprocess.DEVNULL)
with cluster.Cluster(petal, folder, f"tls_certificate = {folder}/front.pem\n"
                     "sqs_strict = yes") as nodes:
    key = nodes.add_key("all")
    for case in [globals()[name] for name in chosen] or [
            polls, delays, any_node, query, rights, bad_requests]:
        case()
