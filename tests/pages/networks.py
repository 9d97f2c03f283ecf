"""The walk through the page about seeds."""

from hosts import make_hosts
from page import ROOT


def networks(shell, networks):
    page = networks
    hosts = make_hosts(shell.folder.parent, {f"n{i}": f"10.0.0.{i}" for i in (1, 2, 3)})
    n1, n2, n3 = hosts
    n1.do(f"{page.inline('petal router key')}\ncp -p router.key {n2.folder}\n"
          f"cp -p router.key {n3.folder}")
    n1.start(page.block("0.0.0.0 &") + "wait").says("listening at")
    router = page.block("--seed n1").replace(" &", " --homes homes --export market &")
    for host in (n2, n3):
        host.start(f"mkdir homes\n{router}wait").says("listening at")
    subscribe, publish, status = page.lines("news@*")
    for host in hosts:
        host.until(status, "linked to 2 of 2")
    send, receive = page.lines("orders@n3")
    n2.until(send)
    n3.do(receive, "buy 5\n")

    subscribers = [host.start(subscribe) for host in hosts]
    for job in subscribers:
        # A subscriber may begin after the first message.
        while job.process.poll() is None:
            n2.do(publish)
        job.says("hello, all\n")
    n2.do(page.block("neighbours 5") + status, "overlay    5:")

    n2.do(f"cc {ROOT}/tests/examples/15-processes.c $(pkg-config --cflags --libs petalith) -o shop")
    n3.start(f"{n2.folder}/shop market homes")
    n2.until("timeout 2 ./shop till homes store@market@n3 || :", " left\n")
