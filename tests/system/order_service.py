"""The guide's order service stays exact through kills, an outage, a split and a deploy.

    tests/apart tests/system/order_service.py PETAL ORDERS

Nobody retries by hand. The customers use HTTP, and repeat a request whose outcome is unknown.
"""

import collections
import contextlib
import http.client
import http.server
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "proofs/sqs"), str(HERE.parent / "pages")]
from checks import LIMIT_S, same  # noqa: E402
from cluster import Cluster, until  # noqa: E402
from page import Page  # noqa: E402
from petalith.actors import Actors  # noqa: E402

PETAL, ORDERS = os.path.abspath(sys.argv[1]), int(sys.argv[2])
SKUS = {f"s{number}": ORDERS for number in range(8)} | {"rare": ORDERS // 20}
PAYING = '            self.status = "paying"\n'


class Provider(http.server.BaseHTTPRequestHandler):
    """It fails some calls before their effect, and loses the replies to others."""

    done = collections.defaultdict(dict)
    is_down, refused = False, 0

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        key, luck = self.headers["Idempotency-Key"], random.random()
        Provider.refused += Provider.is_down
        status = (503 if Provider.is_down or luck < 0.05 else
                  402 if body.get("card") == "stolen" else 200)
        if status == 200:
            self.done[self.path].setdefault(key, body)
        if status != 200 or luck > 0.1:
            with contextlib.suppress(ConnectionError):  # its worker was killed
                self.send_response(status)
                self.end_headers()
                self.wfile.write(json.dumps(f"receipt-{key}").encode())

    def log_message(self, *_):
        pass


def write_releases():
    page = Page("docs/guides/workflows.md")
    source = page.block("# shop.py")
    guard = "".join(f"            {line}\n" for line in page.block("screening").splitlines())
    assert PAYING in source
    pathlib.Path("old.py").write_text(source)
    pathlib.Path("new.py").write_text(source.replace(PAYING, guard + PAYING))


def post(path, message, key, wait="wait=3"):
    """Returns the status and the answer, once a node has given a definite one."""
    end = time.monotonic() + LIMIT_S
    while time.monotonic() < end:
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(
                http.client.HTTPConnection(f"127.0.0.{random.randint(1, 3)}", nodes.port)) as node:
            node.request("POST", f"/actors/shop/{path}", json.dumps(message), {
                "Authorization": f"Bearer {token}", "Idempotency-Key": key, "Prefer": wait})
            answer = node.getresponse()
            if answer.status not in (503, 504):
                return answer.status, json.loads(answer.read() or "null")
        time.sleep(0.05)
    raise TimeoutError(path)


def draw(number):
    dice = random.Random(number)
    return {"items": [{"sku": sku, "count": dice.randint(1, 2), "price": str(dice.randint(1, 40))}
                      for sku in dice.sample(sorted(SKUS), 3)],
            "card": "stolen" if number % 11 == 0 else "visa"}


def place(number):
    same(post(f"order/{number}/place", draw(number), "place", "respond-async")[0], 202)


def decide(number):
    same(post(f"order/{number}/decide", number % 7 != 0, "decide", "respond-async")[0], 202)


def start(release):
    return subprocess.Popen([sys.executable, "-B", release], stderr=subprocess.DEVNULL)


def replace(at, release):
    workers[at].kill()
    workers[at].wait()
    workers[at] = start(release)


def kill_node(node):
    until("the ring is whole", nodes.is_whole)
    nodes.kill(node)
    nodes.start(node)


def have_outage():
    Provider.is_down = True
    until("the provider has refused calls", lambda: Provider.refused > ORDERS // 20)
    replace(0, "old.py")
    Provider.is_down = False


def split():
    until("the ring is whole", nodes.is_whole)
    nodes.must("ring", "split", "shop", "--shards", "2")


EVENTS = [lambda: replace(0, "old.py"), lambda: kill_node(1), have_outage,
          lambda: replace(1, "new.py"), split, lambda: kill_node(2), lambda: replace(1, "new.py"),
          lambda: kill_node(3), lambda: replace(0, "new.py"), lambda: replace(1, "new.py")]


def play(pool):
    """Each event meets new orders, and approvals of those that have waited through the last one."""
    parts = [range(at, ORDERS, len(EVENTS)) for at in range(len(EVENTS))]
    for event, part, earlier in zip(EVENTS, parts, [(), *parts]):
        jobs = [pool.submit(place, number) for number in part]
        jobs += [pool.submit(decide, number) for number in earlier]
        event()
        for job in jobs:
            job.result()
    list(pool.map(decide, parts[-1]))


def audit(shop, answers):
    orders, done = shop.states("order"), Provider.done
    sold, ends = collections.Counter(), collections.Counter()
    same(len(orders), ORDERS)
    for number, (status, answer) in enumerate(answers):
        name, order = str(number), draw(number)
        total = sum(item["count"] * int(item["price"]) for item in order["items"])
        ends[orders[name]["status"]] += 1
        if status == 200:
            same((answer, orders[name]["status"]), (f"receipt-{name}", "shipped"))
            same(done["/charge"][name], {"card": "visa", "total": str(total)})
            assert name not in done["/refund"] and (total <= 100 or number % 7 != 0), name
            sold.update({item["sku"]: item["count"] for item in order["items"]})
        else:
            same((status, orders[name]["status"][:9]), (409, "cancelled"))
            assert name not in done["/charge"], name
    expected = {sku: {"left": count - sold[sku], "held": {}} for sku, count in SKUS.items()}
    until("the stock is exact", lambda: shop.states("stock") == expected)
    same(len(ends), 4)
    assert 0 < len(done["/screen"]) < len(done["/charge"]), "only one release has paid"
    same(nodes.must("take", "shop", "dead"), "")
    print(f"orders: {dict(ends)}; {len(done['/screen'])} were screened")


with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), \
        http.server.ThreadingHTTPServer(("127.0.0.1", 0), Provider) as provider:
    provider.socket.listen(1024)
    threading.Thread(target=provider.serve_forever, daemon=True).start()
    os.mkdir("c")
    os.environ.pop("PETAL_URL", None)
    os.environ.update(PETAL_DIRS=",".join(os.path.abspath(f"c/{n}") for n in (1, 2, 3)),
                      PROVIDER=f"http://127.0.0.1:{provider.server_port}", no_proxy="*")
    write_releases()
    with Cluster(PETAL, os.path.abspath("c"), suspect_beats=10) as nodes, \
            Actors("shop", timeout=LIMIT_S) as caller, ThreadPoolExecutor(8) as customers:
        token = ".".join(nodes.add_key("web"))
        workers = [start("old.py"), start("old.py")]
        try:
            for sku, count in SKUS.items():
                caller.ask("stock", sku).add(count)
            play(customers)
            audit(caller, list(customers.map(
                lambda number: post(f"order/{number}/place", draw(number), "place"),
                range(ORDERS))))
        finally:
            for worker in workers:
                worker.kill()
