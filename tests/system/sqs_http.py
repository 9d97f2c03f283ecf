"""The cases of sqs_http.sh. Only node 2 has sqs_url."""

import contextlib
import http.client
import json
import os
import pathlib
import socket
import ssl
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
import cluster  # noqa: E402
import wire  # noqa: E402
from checks import same  # noqa: E402
from cluster import until  # noqa: E402

petal, folder = sys.argv[1], pathlib.Path(sys.argv[2])
PATH = "/000000000000/orders"


def ask(node, method, target, body=None, headers=None):
    with contextlib.closing(http.client.HTTPConnection(
            f"127.0.0.{node}", nodes.port, timeout=cluster.LIMIT_S)) as line:
        line.request(method, target, body, headers or {})
        answer = line.getresponse()
        return answer.status, answer.read().decode()


def signed(action, **values):
    body = json.dumps(values).encode()
    headers = {"host": "queues.test", "x-amz-target": f"AmazonSQS.{action}"}
    wire.sign(key, "POST", "/", headers, body)
    return body, headers


def request(action, **values):
    body, headers = signed(action, **values)
    lines = [f"{name}: {value}" for name, value in {**headers, "content-length": len(body)}.items()]
    return "\r\n".join(["POST / HTTP/1.1", *lines, "", ""]).encode() + body


def urls():
    def url(node, **more):
        body, headers = signed("CreateQueue", QueueName="orders")
        return json.loads(ask(node, "POST", "/", body, headers | more)[1])

    same(url(1), {"QueueUrl": "http://queues.test" + PATH})
    for value, scheme in ("https", "https"), ("HTTPS, http", "https"), ("gopher", "http"):
        same(url(1, **{"X-Forwarded-Proto": value}), {"QueueUrl": f"{scheme}://queues.test{PATH}"})
    same(url(2), {"QueueUrl": "https://public.test:8443" + PATH})
    assert "Host 'upstream:1'" in url(1, host="upstream:1")["message"]


def identity():
    """Terraform asks STS for the account."""
    body, headers = b"Action=GetCallerIdentity&Version=2011-06-15", {"host": "queues.test"}
    for secret, status, part in (key[1], 200, "<Account>000000000000<"), ("a", 403, "NotMatch"):
        wire.sign((key[0], secret), "POST", "/", own := dict(headers), body, service="sts")
        found, text = ask(1, "POST", "/", body, own)
        assert found == status and part in text, text


def sleeps(pid):
    """A process that spins is always runnable, however little CPU time it gets."""
    for _ in range(10):
        if any(stat.read_text().rpartition(") ")[2][0] == "R"
               for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/stat")):
            return False
        time.sleep(0.005)
    return True


class Slow:
    """A connection whose TLS sends only what the case chooses."""

    def __init__(self, port=None, version=ssl.TLSVersion.TLSv1_3):
        self.line = socket.socket()
        self.line.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.line.settimeout(cluster.LIMIT_S)
        self.line.connect(("127.0.0.1", port or nodes.port))
        context = ssl.create_default_context(cafile=folder / "ca.pem")
        context.maximum_version = version
        self.came, self.goes = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.came, self.goes, server_hostname="127.0.0.1")

    def drip(self, data, pid):
        """Pauses within the first bytes, within the rest, and at the end."""
        for part in data[:2], data[2:9], data[9:-1], data[-1:]:
            self.line.sendall(part)
            until("the server sleeps", lambda: sleeps(pid), 20)

    def hear(self):
        data = self.line.recv(65536)
        assert data, "the server has closed the connection"
        self.came.write(data)

    def shake(self, pid):
        while True:
            try:
                self.tls.do_handshake()
                return self.drip(self.goes.read(), pid)
            except ssl.SSLWantReadError:
                if self.goes.pending:
                    self.drip(self.goes.read(), pid)
                self.hear()

    def read(self):
        while True:
            try:
                return self.tls.read(12)
            except ssl.SSLWantReadError:
                self.hear()


def slow_peers():
    pid = nodes.front(1)["process"]
    # JSON doubles these bytes, so the answer is more than the kernel takes.
    for _ in range(3):
        same(ask(1, "POST", "/", *signed("SendMessage", QueueUrl=PATH,
                                         MessageBody='"' * (1 << 20)))[0], 200)
    receive = request("ReceiveMessage", QueueUrl=PATH, MaxNumberOfMessages=10, VisibilityTimeout=0,
                      WaitTimeSeconds=20)
    for version in ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_2:
        slow = Slow(version=version)
        slow.shake(pid)
        slow.tls.write(receive)
        slow.drip(slow.goes.read(), pid)
        same(slow.read(), b"HTTP/1.1 200")
        until("the front sleeps beside an unread answer", lambda: sleeps(pid), 20)
        slow.line.close()
    with (slow := Slow()).line:
        slow.drip(receive, pid)
        same(slow.line.recv(12), b"HTTP/1.1 200")
        until("the front sleeps beside an unread answer", lambda: sleeps(pid), 20)

    # The native protocol begins TLS after a preamble of 40 bytes.
    with (slow := Slow()).line:
        slow.drip(b"PRq\1\1\0\0\0" + os.urandom(32), pid)
        same(slow.line.recv(40, socket.MSG_WAITALL)[:3], b"PRq")
        slow.shake(pid)

    failures = nodes.front(1)["tls_failures"]
    with (slow := Slow()).line:
        with contextlib.suppress(ssl.SSLWantReadError):
            slow.tls.do_handshake()
        slow.drip(slow.goes.read(), pid)
    until("the front closes a handshake that was given up",
          lambda: (front := nodes.front(1))["http"] == 0 and front["tls_failures"] > failures)


def slow_scraper():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with subprocess.Popen([petal, "metrics", "--dir", folder / "1", "--listen",
                           f"127.0.0.1:{port}"], stdout=subprocess.PIPE) as metrics:
        try:
            metrics.stdout.readline()
            with (slow := Slow(port)).line:
                slow.drip(b"GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n", metrics.pid)
                same(slow.line.recv(12), b"HTTP/1.1 200")
                until("it sleeps beside an unread answer", lambda: sleeps(metrics.pid), 20)
        finally:
            metrics.kill()


def health():
    before = nodes.front(1)
    for method, text in ("GET", "ok\n"), ("HEAD", ""), ("OPTIONS", "ok\n"):
        same(ask(1, method, "/health"), (200, text))
    same([nodes.front(1)[name] - before[name] for name in ("bad_keys", "sqs_requests")], [0, 0])
    same(ask(1, "GET", "/health?Action=ListQueues")[0], 403)

    nodes.store("sqs/sealed", {"name": "sealed", "ring": "sqs-sealed-0", "made": True,
                               "attributes": {"SqsManagedSseEnabled": "true"}})
    until("a node without sqs_key is unfit", lambda: (answer := ask(1, "GET", "/health"))[0] == 503
          and "sqs_key" in answer[1])
    nodes.kill(2)
    nodes.kill(3)
    until("a lone node is unfit", lambda: (answer := ask(1, "GET", "/health"))[0] == 503 and
          "registry" in answer[1])


subprocess.run([petal, "certificate", folder / "front.pem", "127.0.0.1"], check=True,
               stdout=subprocess.DEVNULL)
nodes = cluster.Cluster(petal, folder, f"tls_certificate = {folder}/front.pem", journal_bytes="64M")
conf = folder / "2.conf"
conf.write_text(conf.read_text().replace("[petal]", "[petal]\nsqs_url = https://public.test:8443/"))
with nodes:
    key = nodes.add_key("all")
    for case in slow_scraper, urls, identity, slow_peers, health:
        case()
