#!/usr/bin/env python3
# Follows docs/start/install.md, clusters.md and recovery.md on three virtual hosts that run
# systemd.
#
#   tests/debian/systemd.py ROOT
#
# Run by `check --systemd`, which prepares ROOT: a Debian with a kernel, and with the packages in
# /root. Each host boots its own copy. The commands come from the pages, so a page that changes is
# tried as it is. The output is a transcript. The hosts reach only each other, by a switch that is
# a fourth QEMU. Emulated hosts are slow, so the nodes have small journals, and allow a longer
# silence.

import pathlib
import re
import shlex
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "proofs/rdma"))
sys.dont_write_bytecode = True
from guest import END, QEMU, Failed, Machine, mac  # noqa: E402

ADDRESSES = {"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3"}
CONF = "/etc/petalith/petald.conf"
UNIT = "/etc/systemd/system/petald.service"
LIMIT_S = 900  # ends a hang only
BATCH = 200
# Emulated hosts are slow: see "Busy or shared hosts".
PATIENCE = r"heartbeat_ms = 200\nsuspect_beats = 50\nelection_ms = 3000\ndial_ms = 3000"
# The shell starts after the services, and greets by the second serial port.
SHELL = f"""[Unit]
After=multi-user.target address.service
[Service]
ExecStart=sh -c 'exec <>/dev/ttyS1 >&0 2>/dev/null; stty raw -echo; echo {END} 0; exec bash'
User=root
WorkingDirectory=/root
IgnoreSIGPIPE=no
"""
NETWORK = """[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'modprobe -a virtio_pci virtio_net; ip link set eth0 up; ip a add $$at dev eth0'
"""


def section(page: str, heading: str) -> str:
    text = (HERE.parents[1] / "docs" / page).read_text()
    found = re.search(rf"^##+ {re.escape(heading)}.*?\n(.*?)(?=^##+ |\Z)", text, re.M | re.S)
    if not found:
        raise Failed(f"{page} has no section '{heading}'")
    return found[1]


def block(text: str, words: str) -> str:
    """The block of code that has these words."""
    for code in re.findall(r"^ *```\w+\n(.*?)^ *```", text, re.M | re.S):
        if words in code:
            return textwrap.dedent(code).rstrip()
    raise Failed(f"the page has no block with '{words}'")


def inline(text: str, words: str) -> str:
    """The code in a sentence that has these words."""
    found = re.search(rf"`([^`\n]*{re.escape(words)}[^`\n]*)`", text)
    if not found:
        raise Failed(f"the page has no `{words}`")
    return found[1]


class Host:
    def __init__(self, root: pathlib.Path, name: str) -> None:
        self.root, self.name = root, name
        self.disk = root.with_name(f"{name}.disk")
        subprocess.run(["cp", "--sparse=always", root.with_name("disk"), self.disk], check=True)
        self.switch_on()

    def switch_on(self) -> None:
        print(f"[{self.name} is switched on]")
        # With norandmaps, QEMU need not translate the libraries again for each process.
        # Unless a second processor is possible, it leaves out memory barriers. The disk or the
        # network then misses a request now and then, and hangs.
        self.machine = Machine(self.name, self.root.with_name(f"{self.name}.log"), [
            "-cpu", "Nehalem", "-smp", "1,maxcpus=2",
            "-kernel", str(max(self.root.glob("boot/vmlinuz-*"))),
            "-append", "root=/dev/nvme0n1 rw console=ttyS0 quiet mitigations=off no_timer_check "
            f"tsc=reliable systemd.hostname={self.name} systemd.wants=shell.service "
            f"systemd.wants=address.service systemd.setenv=at={ADDRESSES[self.name]}/24 "
            f"systemd.default_timeout_start_sec={LIMIT_S} norandmaps cryptomgr.notests "
            f"nvme_core.io_timeout={LIMIT_S}",
            "-drive", f"file={self.disk},format=raw,if=none,id=disk",
            "-device", "nvme,drive=disk,serial=disk",
            "-netdev", "stream,id=net,server=off,addr.type=unix,"
            f"addr.path={self.root.with_name(self.name)}",
            "-device", f"virtio-net-pci,netdev=net,romfile=,mac={mac(self.name)}"])

    def cut(self) -> None:
        print(f"[{self.name} loses its power]")
        self.machine.cut()

    def do(self, command: str, user: str = "root") -> str:
        """Runs commands, all of which have to succeed. Returns their output."""
        call = f"timeout {LIMIT_S} bash -e -o pipefail -c {shlex.quote(command)}"
        if user != "root":
            call = f"(cd ~{user} && runuser -u {user} -- {call})"
        status, said = self.machine.run(call, 2 * LIMIT_S)
        said = said.strip("\n")
        print(f"{user}@{self.name}$ {command}\n{said}".rstrip() + "\n", end="")
        if status:
            print(self.machine.run("journalctl -b -n 40 -o short-monotonic | cat")[1])
            # Only the console tells if the guest has lost its disk.
            print(*self.machine.log.read_text(errors="replace").splitlines()[-30:], sep="\n")
            raise Failed(f"status {status} at host {self.name}")
        return said

    def fails(self, command: str, words: str, user: str = "root") -> None:
        expect(words in self.do(f"if {command}; then false; fi", user), f"the words '{words}'")

    def write(self, path: str, text: str) -> None:
        self.do(f"cat >{path} <<'END'\n{text}\nEND")

    def show(self, unit: str, key: str) -> str:
        return self.do(f"systemctl show -P {key} {unit}")

    def unit_is(self, unit: str, **values: str) -> None:
        lines = self.do(f"systemctl show -p {','.join(values)} {unit}").splitlines()
        expect(sorted(lines) == sorted(f"{key}={values[key]}" for key in values), str(values))

    def until(self, command: str) -> None:
        self.do(f"until {command}; do sleep 2; done")

    def await_health(self) -> None:
        """If a fault stays, the transcript shows it."""
        self.do(f"until ((SECONDS > {LIMIT_S // 3})) || petal >/dev/null; do sleep 2; done; petal")


def expect(holds: bool, what: str) -> None:
    if not holds:
        raise Failed(f"expected {what}")


def together(hosts: Iterable[Host], work: Callable[[Host], object]) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(work, hosts))


class Trial:
    def __init__(self, hosts: list[Host]) -> None:
        self.hosts = hosts
        self.a, self.b, self.c = hosts
        self.packages = (HERE.parents[1] / "docs/start/install.md").read_text()
        self.restarts = section("operating/recovery.md", "Stop and start a node")
        self.count = 0

    def await_copies(self) -> None:
        loop = block(self.restarts, "until petal rings")
        together(self.hosts, lambda host: host.do(f"{loop} 2>/dev/null"))

    def put(self, host: Host) -> None:
        host.do(f"seq {self.count + 1} {self.count + BATCH} | petal put jobs.pipeline jobs",
                "alice")
        self.count += BATCH

    def take_all(self, host: Host) -> None:
        host.do(f"petal take --remove jobs.pipeline jobs | sort -n | diff - <(seq {self.count})",
                "alice")
        self.count = 0

    def primary(self) -> Host:
        return next(host for host in self.hosts if re.search(
            r"^ring jobs: .*this node is the primary", host.do("petal || :"), re.M))

    def beside(self, host: Host) -> Host:
        return self.hosts[(self.hosts.index(host) + 1) % len(self.hosts)]

    # The steps, in their order.

    def packages_start_nothing(self) -> None:
        def install(host: Host) -> None:
            expect(host.do("cat /proc/1/comm") == "systemd", "systemd as process 1")
            host.do(block(self.packages, "apt-get install") + " | tail -n 3")
            host.unit_is("petald", ActiveState="inactive", UnitFileState="disabled")

        together(self.hosts, install)

    def files_are_written_and_copied(self) -> None:
        self.a.do(block(section("operating/clusters.md", "2. Write"), "petal init"))
        self.a.do(f"sed -i 's/^journal_bytes = .*/journal_bytes = 64M\\n{PATIENCE}/' orders/*.conf")
        self.a.do(block(section("operating/clusters.md", "3. Copy"), "scp"))
        rules = block(section("operating/clusters.md", "4. Open"), "nft")
        together(self.hosts, lambda host: host.do(rules))

    def nodes_start(self) -> None:
        """Host c has the unit for an installation from the sources."""
        start = section("operating/clusters.md", "5. Start")
        self.c.do("ln -s /usr/bin/petald /usr/local/bin; rmdir /var/lib/petalith")
        self.c.write(UNIT, block(start, "[Service]"))

        def begin(host: Host) -> None:
            if host is not self.c:
                host.fails("petal doctor", "chown")
                host.do(inline(self.packages, "chown petalith:"))
            host.do(block(start, "petal doctor"))
            # The node is ready when systemctl returns.
            host.do(inline(start, "enable --now petald") + "; test -S /var/lib/petalith/*.sock")
            host.unit_is("petald", Type="notify", ActiveState="active", NRestarts="0")

        together(self.hosts, begin)
        self.a.await_health()

    def first_ring_works(self) -> None:
        first = section("operating/clusters.md", "6. Create")
        for host in self.hosts:
            host.write("orders.pipeline", block(first, "[pipeline]"))
        self.a.do(f"{block(first, 'petal run')} 2>said &\n"
                  "until grep -qs ' runs$' said; do kill -0 $!; sleep 1; done\n"
                  "kill $!; wait $!; cat said")
        put, take = block(first, "petal put").splitlines()
        self.b.do(put)
        expect("hello" in self.c.do(take).splitlines(), "the message")
        self.await_copies()
        self.a.do(block(section("operating/clusters.md", "7. Look"), "petal"))

    def bad_configuration_is_not_tried_again(self) -> None:
        for host in self.b, self.c:
            host.do(f"sed -i 's/^cluster =/clutser =/' {CONF}")
            host.fails("systemctl restart petald", "failed")
            # A unit that waits for its next start is not "failed", but "activating".
            host.unit_is("petald", ActiveState="failed", ExecMainStatus="78", NRestarts="0")
            host.until("{ systemctl status petald || :; } | grep clutser")
            host.do(f"sed -i 's/^clutser =/cluster =/' {CONF}; systemctl start petald")
            self.await_copies()

    def late_address_is_waited_for(self) -> None:
        for host in self.b, self.c:
            address = f"{ADDRESSES[host.name]}/24 dev eth0"
            host.do(f"systemctl stop petald; ip address del {address}")
            host.fails("systemctl start petald", "failed")
            host.until("(($(systemctl show -P NRestarts petald) > 1))")
            # Here the starts are too slow to reach the default limit of five in 10 s.
            host.unit_is("petald", StartLimitIntervalUSec="0")
            host.do(f"ip address add {address}")
            self.await_copies()

    def host_changes_to_the_packages(self) -> None:
        self.c.do(f"systemctl disable --now petald; rm {UNIT} /usr/local/bin/petald")
        self.c.do(inline(self.packages, "chown petalith:"))
        self.c.do(inline(self.packages, "enable --now petald"))
        self.c.unit_is("petald", User="petalith", ActiveState="active")
        self.await_copies()

    def user_of_the_group_makes_a_ring(self) -> None:
        group = inline(self.packages, "group = ")
        for host in self.hosts:
            host.do(f"sed -i 's/^node = .*/&\\n{group}/' {CONF}")
            host.do(block(self.restarts, "systemctl stop"))
            self.await_copies()
        self.a.fails("petal ring create jobs", "group", "alice")
        together(self.hosts, lambda host: host.do(inline(self.packages, "adduser alice")))
        self.a.fails("cat /etc/petalith/node.key", "Permission denied", "alice")
        self.a.fails("head -c 1 /var/lib/petalith/journal.0", "Permission denied", "alice")
        self.a.do("petal ring create jobs --size 1M >jobs.pipeline", "alice")
        self.a.do("sed -i '/^ring =/a level = disk2' jobs.pipeline", "alice")
        pipeline = self.a.do("cat jobs.pipeline", "alice")
        for host in self.b, self.c:
            host.write("~alice/jobs.pipeline", pipeline)
        self.put(self.b)
        self.take_all(self.c)

    def killed_node_is_started_again(self) -> None:
        self.put(self.b)
        self.a.do("kill -9 $(systemctl show -P MainPID petald)")
        self.put(self.b)
        self.await_copies()
        self.a.unit_is("petald", ActiveState="active", NRestarts="1")
        self.take_all(self.a)

    def pipeline_works(self, host: Host) -> None:
        host.do(block(self.packages, "runuser"))
        host.until("petal take --remove /etc/petalith/orders.pipeline loud | grep HELLO")
        host.until("curl -s http://127.0.0.1:7501/metrics | grep '^petal_node_running.* 1$'")

    def bad_pipeline_is_not_tried_again(self) -> None:
        self.b.do("systemctl start petal-run@missing")
        self.b.until("systemctl -q is-failed petal-run@missing")
        self.b.unit_is("petal-run@missing", ExecMainStatus="2", NRestarts="0")
        self.b.do("systemctl reset-failed")

    def pipeline_and_metrics_wait_for_their_node(self) -> None:
        self.b.write("/etc/petalith/orders.pipeline",
                     "[pipeline]\nqueues = orders, loud\nring = shop\nnodes = /var/lib/petalith\n"
                     "memory = 1M\n[worker shout]\ntake = orders\nput = loud\ncommand = tr a-z A-Z")
        self.b.do("systemctl stop petald")
        self.b.do(inline(self.packages, "enable --now petal-run@"))
        self.b.do(inline(section("operating/monitoring.md", "Prometheus"),
                         "enable --now petal-metrics"))
        self.b.until("journalctl -u petal-run@orders | grep 'petal run: '")
        self.b.do("systemctl start petald")
        self.b.until("journalctl -u petal-run@orders | grep ' runs$'")
        self.pipeline_works(self.b)
        self.await_copies()

    def reboot_loses_nothing(self) -> None:
        self.put(self.b)
        self.b.do("systemd-run -q --on-active=1 --timer-property=AccuracySec=1 systemctl reboot")
        self.b.machine.is_greeted = False
        self.put(self.a)
        self.b.do("journalctl -b -1 -u petald | grep 'end: status 0'")
        self.await_copies()
        self.b.unit_is("petald", ActiveState="active", NRestarts="0")
        self.pipeline_works(self.b)
        self.take_all(self.b)

    def power_cut_of_the_primary_loses_nothing(self) -> None:
        lost = self.primary()
        self.put(lost)
        lost.cut()
        self.put(self.beside(lost))
        lost.switch_on()
        self.await_copies()
        self.take_all(lost)

    def power_cut_of_all_hosts_loses_nothing(self) -> None:
        self.put(self.a)
        for host in self.hosts:
            host.cut()
        for host in self.hosts:
            host.switch_on()
        self.await_copies()
        self.take_all(self.c)
        self.pipeline_works(self.b)
        self.a.await_health()

    def memory_is_kept(self) -> None:
        keep, mode = (inline(self.restarts, words) for words in ("keep_memory_ms =", "KillMode"))
        self.c.do(f"sed -i 's/^node = .*/&\\n{keep}/' {CONF}")
        self.c.fails("petal doctor", mode)
        self.c.do(f"mkdir {UNIT}.d; printf '[Service]\\n{mode}\\n' >{UNIT}.d/override.conf\n"
                  "systemctl daemon-reload; systemctl restart petald; petal doctor")
        self.await_copies()
        self.c.do("systemctl stop petald; pgrep petal-keeper; systemctl start petald")
        self.await_copies()
        self.c.await_health()
        self.c.do("petal status --json | grep -o 'resumed_rings\": *[1-9]'")

    def upgrade_leaves_the_node_running(self) -> None:
        before = self.b.show("petald", "MainPID")
        self.b.do("dpkg -i petalith_*.deb | tail -n 1")
        self.b.unit_is("petald", MainPID=before, UnitFileState="enabled")

    def stop_and_removal_leave_nothing(self) -> None:
        self.a.do("systemctl stop petald")
        self.a.unit_is("petald", ActiveState="inactive", Result="success")
        self.b.do("apt-get -y remove petalith | tail -n 1")
        for host in self.a, self.b:
            expect(not host.do("pgrep -a -u petalith || :; ss -Hltn 'sport != :22'\n"
                               "find /dev/shm /run /tmp /var/tmp -user petalith\n"
                               "find /var/lib/petalith -type s; systemctl -q --failed"), "nothing")
        self.b.do("apt-get -y purge petalith | tail -n 2; test -s /var/lib/petalith/journal.0\n"
                  "rm -r /var/lib/petalith")
        expect(not self.b.do("find /etc/systemd /var/lib -name 'petal*' ! -path '/var/lib/dpkg/*'"),
               "nothing")

    STEPS = (packages_start_nothing, files_are_written_and_copied, nodes_start, first_ring_works,
             bad_configuration_is_not_tried_again, late_address_is_waited_for,
             host_changes_to_the_packages, user_of_the_group_makes_a_ring,
             killed_node_is_started_again, bad_pipeline_is_not_tried_again,
             pipeline_and_metrics_wait_for_their_node, reboot_loses_nothing,
             power_cut_of_the_primary_loses_nothing, power_cut_of_all_hosts_loses_nothing,
             memory_is_kept, upgrade_leaves_the_node_running, stop_and_removal_leave_nothing)


def make_disk(root: pathlib.Path) -> None:
    """Writes a disk that fits each of the three hosts."""
    (root / "etc/systemd/system/shell.service").write_text(SHELL)
    (root / "etc/systemd/system/address.service").write_text(NETWORK)
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", root,
                    root.with_name("disk"), "2G"], check=True, stdout=subprocess.DEVNULL)


def start_switch(root: pathlib.Path) -> None:
    wires = []
    for name in ADDRESSES:
        wires += ["-netdev", f"stream,id={name},server=on,addr.type=unix,"
                  f"addr.path={root.with_name(name)}",
                  "-netdev", f"hubport,id=hub-{name},hubid=0,netdev={name}"]
    subprocess.run([QEMU, "-M", "none", "-nodefaults", "-display", "none", "-daemonize", *wires],
                   check=True)


def main() -> int:
    """The caller ends the machines, with its namespace of processes."""
    root = pathlib.Path(sys.argv[1])
    make_disk(root)
    start_switch(root)
    trial = Trial([Host(root, name) for name in ADDRESSES])
    for step in Trial.STEPS:
        name, begin = step.__name__.replace("_", " "), time.monotonic()
        try:
            step(trial)
        except Failed as why:
            print(f"systemd: {name}: FAILED: {why}")
            return 1
        print(f"systemd: {name}: ok after {time.monotonic() - begin:.0f} s\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
