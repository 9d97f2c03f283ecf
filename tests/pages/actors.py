"""The walk through the pages about actors, and about faults."""

import os
import pathlib
import signal

from hosts import make_hosts
from page import ROOT
from shell import Skipped, expect


def kill(job):
    os.killpg(job.process.pid, signal.SIGKILL)
    job.wait()


def lose(shell, page):
    key, far_router, near_router = page.lines("--faults")
    shell.do(key)
    far = shell.start(far_router).says("listening at")
    near = shell.start(near_router).says("linked to")
    shell.do(page.block("petal fault"), "one\nthree\nthree\n", "hits 1: drop", "has no rule")
    near.interrupt()
    far.interrupt()


def actors(shell, actors, fault_injection):
    lose(shell, fault_injection)
    page = actors
    shell.write("count.c", page.block("/* count.c"))
    shell.do(page.block("cc count.c"), "5050\n")
    n1, n2 = make_hosts(shell.folder.parent, {"n1": "10.0.0.1", "n2": "10.0.0.2"})
    n1.write("15-processes.c", (ROOT / "tests/examples/15-processes.c").read_text())
    n1.do(page.block("cc 15-processes.c").replace("n2:", f"n2:{n2.folder}/"))
    far_router, market = page.lines("--export market")
    near_router, till = page.lines("--peer n2")

    def ended(job, reason):
        expect(job.says(f"the store has ended: {reason}").wait() == 0, "the status 0")

    n1.do(f"mkdir homes\n{till}", "cannot find store@market@n2", status=1)
    far = n2.start(far_router).says("listening at")
    near = n1.start(near_router).says("linked to")

    store = n2.start(market)
    buyer = n1.start(till).says("2 left\n1 left\n0 left\n")
    kill(store)
    ended(buyer, "Owner died")

    # The new router does not know the till's gate, and says so at once.
    store = n2.start(market)
    buyer = n1.start(till).says("0 left\n")
    kill(far)
    far = n2.start(far_router).says("listening at")
    ended(buyer, "No route to host")
    kill(store)

    store = n2.start(market)
    buyer = n1.start(till).says("0 left\n")
    kill(near)
    ended(buyer, "No route to host")
    kill(store)
    far.interrupt()


def durable(shell, **pages):
    page = pages["durable_actors"]
    shell.write("counter.c", page.block("/* counter.c"))
    shell.do(page.block("cc counter.c"), "3\n", "\n7\n", "0x0700")
    shell.do("mkdir by-http && cp counter by-http\n"
             f"(cd by-http\n{pages['http'].block('Idempotency-Key')}\n)", "0\n5")


PROVIDER = """
import http.server

class Provider(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'"receipt-1"')

server = http.server.HTTPServer(("127.0.0.1", 8099), Provider)
print("listens", flush=True)
server.serve_forever()
"""


def workflows(shell, workflows):
    page = workflows
    modules = list(pathlib.Path(os.environ["TMPDIR"]).glob("root/**/petalith/_actors*.so"))
    if not modules:
        raise Skipped("this build has no Python package")
    os.environ["PYTHONPATH"] = str(modules[0].parents[1])
    page.leave("system/order_service.py deploys it", "screening")
    shell.write("shop.py", page.block("# shop.py"))
    shell.write("test_shop.py", page.block("# test_shop.py"))
    shell.write("provider.py", PROVIDER)
    shell.do("python3 -c 'import test_shop as t; "
             "t.test_an_order_without_approval_returns_its_stock()'")
    provider = shell.start("python3 provider.py").says("listens")
    shell.do("export PROVIDER=http://127.0.0.1:8099 no_proxy='*'\n" + page.block("petal run"),
             "actor        order/7", '"receipt-1"', "too few of piano")
    kill(provider)


def simulator(shell, simulator):
    page = simulator
    source = page.block("/* race.c")
    replay = page.inline("./race --replay")
    shell.write("race.c", source)
    shell.do(page.block("cc race.c"), "FAILED: the count is 1, not 2", status=1)
    shell.do("cat race.run", page.block("petalith run 1", "text"))
    shell.do(f"cmp race.run.svg {ROOT}/docs/guides/race.svg")
    shell.do(replay, "as in the file", status=1)

    shell.write("race.c", source.replace("count = *(const int *)mail->bytes", "count++"))
    shell.do(page.block("cc race.c"), "100 seeds have passed")
    shell.do(replay, "has passed")
