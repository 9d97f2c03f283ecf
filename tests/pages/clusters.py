"""The walks through the pages that need several hosts."""

import re

from hosts import make_hosts
from library import FRESH
from one_host import shows
from page import Page
from shell import expect

CONF = "/etc/petalith/petald.conf"
# Other tests use the CPUs, too: see "Busy or shared hosts" in docs/operating/clusters.md.
PATIENT = r"sed -i 's/^\[petal]/&\nheartbeat_ms = 100\nsuspect_beats = 50/'"
PACKAGES = "`./dev check systemd` runs it with the Debian packages"


def on_one_host(shell, page):
    started = shell.do(page.block("petal init -n 3"))
    shell.do(page.block("petal ring create jobs"), "hello\n")
    pid = re.search(r"\ba\b.*?\b(?:pid|process) (\d+)", started)
    expect(pid, "the process id of node a")
    kill, put, top, up = page.lines("PID-OF-NODE-A")
    shell.do(f"{kill.replace('PID-OF-NODE-A', pid[1])}\n{put}")
    shell.start(f"TERM=xterm script -qec \"bash -c '{top.split('#')[0]}'\" /dev/null") \
        .says("jobs").interrupt()
    shell.do(f"{up}\npetal take jobs.pipeline jobs\npetal down\nrm -r petalith", "again\n")


def each(hosts, commands):
    for job in [host.start(commands) for host in hosts]:
        status = job.wait()
        print(job.name, job.said(), sep="\n", end="")
        expect(status == 0, f"status 0, not {status}, of: {job.name}")


def settle(hosts):
    for host in hosts:
        host.until("petal")


def carries(source, target, text):
    source.do(f"echo {text} | petal put orders.pipeline orders")
    target.do("petal take orders.pipeline orders", f"{text}\n")


def set_up(hosts, page):
    a, b, c = three = hosts[:3]
    a.do(page.block("petal init --cluster orders"))
    written = [line for line in a.do("cat orders/a.conf").splitlines() if line[:1] not in "#"]
    expect(written == [line for line in page.block("cluster = orders").splitlines() if line],
           "the configuration that the page shows")
    a.do(f"{PATIENT} orders/*.conf")
    a.do(page.block("for host in"))
    listens, asks = page.lines("petal probe")
    job = b.start(listens)
    b.until("ss -Hltn 'sport = 7401' | grep -q .")
    a.do(asks)
    job.interrupt()
    for host in hosts:
        host.write("/etc/systemd/system/petald.service", page.block("[Service]"))
        host.write("orders.pipeline", page.block("queues = orders"))
    each(three, page.block("nft -f") + page.block("petal doctor"))
    each(three, page.inline("systemctl enable --now petald"))
    a.pipeline(page.block("petal run orders.pipeline")).interrupt()
    put, take = page.lines("petal put orders.pipeline orders")
    b.do(put)
    c.do(take, "hello\n")
    settle(three)
    a.until(page.block("petal\n"), "ring orders")


def grow(hosts, page):
    a, b, c, d = hosts
    a.do("cp orders/ca.pem orders/ca.key .\n" + page.block("petal node add"))
    a.do("grep -q ^tls_certificate d.conf")
    each(hosts[:3], "nft delete table inet petalith")
    a.do("ssh 10.0.0.4 mkdir /etc/petalith\n"
         "for host in 2 3 4; do scp /etc/petalith/nodes.pub 10.0.0.$host:/etc/petalith/; done\n"
         "scp -p /etc/petalith/sqs.key 10.0.0.4:/etc/petalith/\n"
         "scp d.tls.pem 10.0.0.4:/etc/petalith/tls.pem\n"
         f"scp d.node.key 10.0.0.4:/etc/petalith/node.key\nscp d.conf 10.0.0.4:{CONF}")
    d.do("systemctl start petald")
    settle(hosts)
    a.do("echo waits | petal put orders.pipeline orders")
    c.do(page.block("petal ring resize"))
    c.do(page.inline("petal place") + "\n" + page.inline("petal place --apply"))
    d.do("petal take orders.pipeline orders", "waits\n")


def restart(hosts, page):
    a, b, c, d = hosts
    b.do(page.block("systemctl stop petald"))
    b.do(page.block("until petal rings"))
    settle(hosts)
    a.until(page.block("petal\n"))
    a.do(page.block("petal doctor"))


def watch(hosts, page):
    a = hosts[0]
    a.write("watch.py", page.block("import json"))
    expect(a.do("python3 watch.py") == "", "no word of a healthy node")
    serves, asks = page.lines("petal metrics &")
    job = a.start(serves.rstrip("& "))
    a.until(f"{asks} | grep '^petal_node_running 1'")
    job.interrupt()
    expect(a.do(page.block("petal channel send jobs")).split()[-2:] == ["first", "second"],
           "the messages of a channel")


def lose_files(hosts, page):
    a, b = hosts[:2]
    # Only a later batch says that the first one was whole.
    for message in ("damaged-on-a", "later"):
        a.do(f"echo {message} | petal put orders.pipeline orders")
        settle(hosts)
    a.do("systemctl stop petald\njournal=/var/lib/petalith/journal.0\n"
         "for at in $(head -c 16M $journal | grep -abo damaged-on-a | cut -d: -f1); do\n"
         "    printf X | dd of=$journal bs=1 seek=$at conv=notrunc status=none\ndone\n"
         "systemctl start petald")
    a.until("petal | grep 'was damaged, and is whole again'")
    settle(hosts)
    b.do("systemctl stop petald\n" + page.block("petalith.old") + "systemctl start petald")
    settle(hosts)
    b.do("petal take orders.pipeline orders", "damaged-on-a\nlater\n")


def change_key(hosts, page):
    a, b, c, d = hosts
    a.do(page.block("petal key --revoke c"))
    c.do("systemctl stop petald\nrm /etc/petalith/node.key")
    # The change to key pairs has the same command, and gives the key to its owner.
    c.do("touch /etc/petalith/petalith.key")
    c.do(page.block("chown --reference") + "rm /etc/petalith/node.key")
    line = c.do(f"{{ {page.block('petal key --node')}}} 2>/dev/null").strip()
    each(hosts, f"sed -i -e '/^3 /d' -e '/^# end/i {line}' /etc/petalith/nodes.pub")
    c.do("systemctl start petald")
    settle(hosts)


def move(hosts, page):
    a, b, c, d = hosts
    c.do("systemctl stop petald\nip addr del 10.0.0.3/24 dev eth0\n"
         "ip addr add 10.0.0.9/24 dev eth0")
    a.do(page.block("petal node move c=10.0.0.9"))
    c.do(f"sed -i 's/10.0.0.3:/10.0.0.9:/' {CONF}\nsystemctl start petald")
    settle(hosts)
    carries(c, b, "moved")


def remove(hosts, page):
    a, b, c, d = hosts
    a.do("petal ring move orders --primary a")
    rings = a.until("petal rings")
    if "node 4 " in rings and "node 3 " not in rings:
        a.do("petal ring move orders --from d --to c\npetal ring move orders --primary a")
    settle(hosts)
    a.do(page.block("petal replace 3 4"))
    settle(hosts)
    c.do("systemctl stop petald")
    a.do(page.block("petal node remove c"))
    settle([a, b, d])


def change_network(hosts, page):
    a, b, c, d = hosts
    a.do("echo stays | petal put orders.pipeline orders")
    each(hosts, "systemctl stop petald\nip -4 addr flush dev eth0")
    for number, host in enumerate(hosts, 1):
        host.do(f"ip addr add 10.2.0.{number}/24 dev eth0")
    each(hosts, page.block("--stopped").rstrip() + ",d=10.2.0.4\nsystemctl start petald")
    settle(hosts)
    d.do("petal take orders.pipeline orders", "stays\n")


def back_up(hosts, page, recovery):
    a, b, d = hosts
    a.do("echo saved | petal put orders.pipeline orders")
    a.do(page.block("--verify"))
    a.do(page.block("--as orders-old"))
    a.do("petal ring delete --yes orders-old")
    a.do("(" + page.block("--follow").rstrip() + " >/dev/null & until [ -e mirror.prom ]; "
         "do sleep 0.1; done; kill $!; wait $!) && grep -q petal_mirror_lag_seconds mirror.prom")

    # An older copy of all directories is a loss.
    each(hosts, "systemctl stop petald")
    each(hosts, "tar -C /var/lib -czf /var/backups/petalith.tar.gz petalith")
    each(hosts, "systemctl start petald")
    settle(hosts)
    b.do("petal take orders.pipeline orders", "saved\n")
    each(hosts, "systemctl stop petald")
    each(hosts, "rm -rf /var/lib/petalith\ntar -C /var/lib -xzf /var/backups/petalith.tar.gz\n"
                "systemctl start petald")
    a.until("petal recover --confirm-loss && petal")
    a.do(recovery.block("petal recover --confirm-loss orders"))
    settle(hosts)
    d.do("petal take orders.pipeline orders", "saved\n")


def lose_two_hosts(hosts, page):
    a, b, d = hosts
    a.do("echo survives | petal put orders.pipeline orders")
    settle(hosts)
    each(hosts, "systemctl stop petald")
    a.do("systemctl start petald")
    b.do("rm -r /var/lib/petalith\nsystemctl start petald")
    b.until("{ petal || :; } | grep 'NO VOTE'")
    b.until(page.block("petal recover --registry --accept-loss"))
    a.until("{ petal || :; } | grep CLOSED")
    a.do(page.block("petal recover orders"), "orders", status=1)
    a.until(page.block("petal recover --accept-loss orders"))
    b.do("petal take orders.pipeline orders", "survives\n")
    each([a, b], "systemctl stop petald")


def clusters(shell, clusters, install, recovery, monitoring, backups, formats):
    hosts = make_hosts(shell.folder.parent, {name: f"10.0.0.{number}"
                                             for number, name in enumerate("abcd", 1)})
    a, b, c, d = hosts
    clusters.leave(FRESH, "apt-get install")
    install.leave(PACKAGES, "apt-get install", "runuser")
    on_one_host(shell, clusters)
    set_up(hosts, clusters)
    shows(a.do(formats.block("od -An")), formats, "")
    lose_files(hosts[:3], recovery)
    grow(hosts, clusters)
    restart(hosts, recovery)
    watch(hosts, monitoring)
    change_key(hosts, Page("docs/operating/security.md"))
    for part in (move, change_network, remove):
        part(hosts, recovery)
    back_up([a, b, d], backups, recovery)
    lose_two_hosts([a, b, d], recovery)


def kubernetes(hosts, page):
    """Plays the kubelet: lays the secret out as in a pod, and runs the containers' commands."""
    page.leave("it needs Docker", "docker build")
    *files, secret = page.block("kubectl create secret").replace("verbs", "tcp").splitlines()
    hosts[0].do("\n".join(files) + f"\n{PATIENT} secret/*.conf")
    source = hosts[0].folder / secret.split("--from-file=")[1]
    manifest = page.block("kind: DaemonSet")
    node, probe, router = (words.replace(",", "").replace("$(HOST_IP)", "$HOST_IP")
                           for words in re.findall(r"command: \[(.*)]", manifest))
    channels = "export PETAL_CHANNEL_DIR=/dev/shm/channels\n"
    jobs = []
    for number, host in enumerate(hosts, 1):
        host.do(f"ip address add 10.1.0.{number}/24 dev eth0\n"
                "mkdir -p /etc/petalith/hosts/..data; cd /etc/petalith/hosts\n"
                f"install -m 400 {source}/* ..data; ln -s ..data/* .; cp -p petalith.key ..")
        jobs += [host.start(f"{channels}HOST_IP=10.0.0.{number}; exec {command}")
                 for command in (node, router)]
    for number, host in enumerate(hosts, 1):
        host.until(probe)
        host.until(f"petal doctor --verbose --config /etc/petalith/hosts/10.0.0.{number}.conf",
                   "healthy certificate")
        host.until(channels + "petal router status")
    hosts[1].do(channels + "petal channel send orders@c 'buy 5'")
    hosts[2].do(channels + "petal channel receive orders --count 1", "buy 5\n")
    for job in jobs:
        job.interrupt()


def schedulers(shell, kubernetes_slurm):
    page = kubernetes_slurm
    hosts = make_hosts(shell.folder.parent, {f"n{number}.hpc.example": f"10.0.0.{number}"
                                             for number in (1, 2, 3)})
    kubernetes(hosts, page)

    first = hosts[0]
    first.write("job.sh", page.block("#SBATCH"))
    first.write("input.txt", Page("docs/start/concepts.md").block("# words.pipeline"))
    first.do(f"SLURM_JOB_ID=7 SLURMD_NODENAME={first.name} bash job.sh tcp eth0\n"
             "diff <(sort words.txt) <(tr -cs a-zA-Z '\\n' <input.txt | grep . | sort)",
             "n1 is done", "n2 is done", "n3 is done")
