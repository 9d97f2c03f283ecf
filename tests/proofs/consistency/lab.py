"""Hosts of one machine: networks, clocks and disks of their own, a petald each.

It has to run in namespaces of its own (prove/consistency makes them): all that it
makes lies there or in memory, and is gone when its first process ends.
"""

import json
import os
import pathlib
import random
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any

WORK = pathlib.Path("/run/consistency")
DISK_BYTES = 200 << 20
JOURNAL = "32M"
THROTTLE = pathlib.Path(
    "/sys/fs/cgroup/blkio/blkio.throttle.write_iops_device")
# Each host counts its monotonic time from another moment.
BOOTED_S = (0, 1000000, 70000, 500, 12345678)
Pairs = Iterable[tuple[int, int]]


class Trouble(Exception):
    """The lab could not do what a run needs; the product may be innocent."""


def sh(*args: object, check: bool = True,
       timeout: float = 60) -> subprocess.CompletedProcess[str]:
    try:
        done = subprocess.run([str(arg) for arg in args], capture_output=True,
                              text=True, timeout=timeout, check=False)
    except subprocess.TimeoutExpired:
        done = subprocess.CompletedProcess(
            [str(arg) for arg in args], 124, "", "it does not end")
    if check and done.returncode:
        raise Trouble(f"{' '.join(map(str, args))}: {done.stderr.strip()}")
    return done


def wait(what: Callable[[], bool], seconds: float) -> bool:
    end = time.monotonic() + seconds
    while not what():
        if time.monotonic() > end:
            return False
        time.sleep(0.1)
    return True


def mac(host: int) -> str:
    return f"02:00:00:00:00:{host:02x}"


def address(host: int) -> str:
    return f"10.99.0.{host}"


def name_of(host: int) -> str:
    return chr(ord("a") + host - 1)


def directory(host: int) -> pathlib.Path:
    return WORK / f"disk{host}/petal"


class Lab:
    def __init__(self, build: pathlib.Path, count: int, seed: int,
                 settings: Sequence[str], jumps: bool) -> None:
        """settings: lines of [petal]. jumps: whether clocks can be set."""
        self.build, self.seed, self.jumps = build, seed, jumps
        self.hosts = tuple(range(1, count + 1))  # after up(): those of the cluster
        self.leaver = 0  # the host whose node will be removed
        self.old: dict[int, pathlib.Path] = {}  # builds of hosts that are not upgraded
        self.settings = settings
        # Half of the seeds replicate through memory, although each node has its own network.
        # The seed's remainder would tie the way to the profile.
        self.way = "memory" if seed.bit_count() % 2 else "network"
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.holders: dict[int, subprocess.Popen[bytes]] = {}
        self.relays: dict[int, subprocess.Popen[bytes]] = {}
        self.loops: dict[int, str] = {}
        self.disks = threading.RLock()  # nobody harms them after release()
        self.frozen: set[int] = set()
        self.slow: dict[int, int] = {}  # writes a second, for the whole run
        self.forgets_ids = False  # some primary has counted such early

    def others(self, host: int) -> list[int]:
        return [other for other in self.hosts if other != host]

    # The network.

    def inside(self, host: int) -> list[str]:
        holder = self.holders[host].pid
        return ["nsenter", f"--net=/run/netns/h{host}",
                f"--time=/proc/{holder}/ns/time_for_children"]

    def join(self, host: int) -> None:
        """Connects a new host to the bridge: by a0, or by a relay and b0."""
        bridge = ["ip", "-n", "bridge"]
        sh("ip", "netns", "add", f"h{host}")
        sh(*bridge, "link", "add", f"a{host}", "type", "veth",
           "peer", "name", "eth0", "netns", f"h{host}")
        sh(*bridge, "link", "add", f"b{host}", "type", "veth",
           "peer", "name", f"p{host}")
        for name in (f"a{host}", f"p{host}"):
            sh(*bridge, "link", "set", name, "master", "br0")
        for name in (f"a{host}", f"b{host}", f"p{host}"):
            sh(*bridge, "link", "set", name, "up")
        own = ["ip", "-n", f"h{host}"]
        sh(*own, "link", "set", "lo", "up")
        sh(*own, "link", "set", "eth0", "address", mac(host))
        sh(*own, "addr", "add", f"{address(host)}/24", "dev", "eth0")
        sh(*own, "link", "set", "eth0", "up")
        for other in self.others(host):
            sh(*own, "neigh", "replace", address(other), "lladdr", mac(other),
               "dev", "eth0", "nud", "permanent")

    def up(self, founders: int) -> None:
        """founders: how many of the hosts form the cluster at first."""
        WORK.mkdir(parents=True)
        sh("ip", "netns", "add", "bridge")
        bridge = ["ip", "-n", "bridge"]
        sh(*bridge, "link", "add", "br0", "type", "bridge",
           "forward_delay", "0")
        sh(*bridge, "link", "set", "br0", "up")
        for host in self.hosts:
            self.join(host)
            booted = str(BOOTED_S[host % len(BOOTED_S)])
            self.holders[host] = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/h{host}", "unshare", "--time",
                 "--monotonic", booted, "--boottime", booted,
                 "sleep", "infinity"])
        names = [pathlib.Path(f"/proc/{holder.pid}/comm")
                 for holder in self.holders.values()]
        if not wait(lambda: all(name.read_text() == "sleep\n"
                                for name in names), 60):
            raise Trouble("the time namespaces do not come about")
        self.nft("add table bridge t; add chain bridge t f "
                 "{ type filter hook forward priority 0; }")
        for host in self.hosts:
            self.make_disk(host)
            (WORK / f"jump{host}").write_bytes(bytes(8))
        self.hosts = self.hosts[:founders]
        self.configure()

    def nft(self, text: str) -> None:
        sh("ip", "netns", "exec", "bridge", "nft", text)

    def drop(self, pairs: Pairs) -> str:
        return "; ".join(f"add rule bridge t f ether saddr {mac(source)} "
                         f"ether daddr {mac(target)} drop"
                         for source, target in pairs)

    def cut(self, pairs: Pairs) -> None:
        """Nothing goes from the first to the second of each pair."""
        self.nft(self.drop(pairs))

    def apart(self, host: int) -> list[tuple[int, int]]:
        """The pairs that cut a host off."""
        return [pair for other in self.others(host)
                for pair in ((host, other), (other, host))]

    def cut_only(self, host: int) -> None:
        """A host that was cut off before is back in the same instant."""
        self.nft("flush chain bridge t f; " + self.drop(self.apart(host)))

    def lose(self, percent: int) -> None:
        self.nft(f"add rule bridge t f numgen random mod 100 < {percent} drop")

    def heal(self) -> None:
        self.nft("flush chain bridge t f")

    def delay(self, host: int, us: int, jitter_us: int,
              disordered_percent: int = 0) -> None:
        if host in self.relays:
            return
        sh("ip", "-n", "bridge", "link", "set", f"a{host}", "nomaster")
        self.relays[host] = subprocess.Popen(
            ["ip", "netns", "exec", "bridge",
             self.build / "tests/proofs/consistency-relay", f"a{host}", f"b{host}",
             str(us), str(jitter_us), str(disordered_percent)])

    def undelay(self) -> None:
        for host, relay in self.relays.items():
            relay.kill()
            relay.wait()
            sh("ip", "-n", "bridge", "link", "set", f"a{host}",
               "master", "br0")
            # The bridge would go on sending to the relay's side.
            sh("ip", "-n", "bridge", "link", "set", f"p{host}",
               "type", "bridge_slave", "fdb_flush")
        self.relays.clear()

    # The disks.

    def mount_disk(self, image: pathlib.Path, mount: pathlib.Path) -> None:
        mount.mkdir()
        with image.open("wb") as file:
            file.truncate(DISK_BYTES)
        sh("mkfs.ext4", "-q", "-O", "^has_journal", "-m", "0", image)
        sh("mount", "-o", "loop", image, mount)

    def make_disk(self, host: int) -> None:
        mount = WORK / f"disk{host}"
        self.mount_disk(WORK / f"disk{host}.img", mount)
        self.loops[host] = sh("findmnt", "-n", "-o", "SOURCE",
                              mount).stdout.strip()
        # A run that was killed may have left its limit.
        self.throttle(host, 0)

    def throttle(self, host: int, writes: int) -> bool:
        """So many writes a second; 0: any number. Not everywhere."""
        device = os.stat(self.loops[host]).st_rdev
        try:
            with self.disks:
                THROTTLE.write_text(
                    f"{os.major(device)}:{os.minor(device)} {writes}\n")
        except OSError:
            return False
        return True

    def hang_disk(self, host: int) -> None:
        with self.disks:
            self.frozen.add(host)
            sh("fsfreeze", "-f", WORK / f"disk{host}")

    def fill_disk(self, host: int) -> None:
        sh("dd", "if=/dev/zero", f"of={WORK}/disk{host}/ballast", "bs=1M",
           check=False)

    def mend_disks(self) -> None:
        for host in list(self.frozen):
            sh("fsfreeze", "-u", WORK / f"disk{host}", check=False)
            self.frozen.discard(host)
        for host in self.loops:
            (WORK / f"disk{host}/ballast").unlink(missing_ok=True)
            self.throttle(host, self.slow.get(host, 0))

    def release(self) -> None:
        """Undoes what would outlive the namespaces: frozen and slow disks.

        The thread that calls this ends the process.
        """
        self.disks.acquire()
        self.slow.clear()
        self.mend_disks()

    def wipe(self, host: int) -> None:
        sh("rm", "-rf", directory(host))

    # The nodes.

    def configure(self) -> None:
        key = WORK / "key"
        key.touch(0o600)
        key.write_text(random.Random(self.seed).randbytes(32).hex() + "\n")
        for host in self.hosts:
            self.write_config(host, self.hosts)

    def write_config(self, host: int, nodes: Sequence[int]) -> None:
        sections = "".join(
            f"[node {node}]\nname = {name_of(node)}\ndomain = d{node}\n"
            f"fabric = {address(node)}:7101\n"
            f"registry = {address(node)}:7201\n"
            f"clients = {address(node)}:7301\n" for node in nodes)
        lines = "".join(f"{line}\n" for line in self.settings)
        (WORK / f"petald{host}.conf").write_text(
            f"[petal]\nnode = {host}\ncluster = consistency\n"
            f"dir = {directory(host)}\nkey = {WORK}/key\n"
            f"journal_bytes = {JOURNAL}\nallow_same_host = yes\nencrypt = no\n"
            f"{lines}{sections}")

    def petald(self, host: int) -> pathlib.Path:
        return self.old.get(host, self.build) / "fabric/petald"

    def release_at(self, host: int) -> str:
        return sh(self.petald(host), "--version").stdout.split()[-1]

    def start(self, *hosts: int) -> None:
        """Those of the hosts whose petald does not run."""
        for host in hosts or self.hosts:
            old = self.nodes.get(host)
            if old and old.poll() is None:
                continue
            env, doubles = dict(os.environ), []
            if self.jumps:
                env["PETAL_JUMP"] = f"{WORK}/jump{host}"
                doubles.append("jump")
            if self.way == "memory":
                env["PETAL_NEIGHBOURS"] = "/run/netns/bridge"
                doubles.append("neighbours")
            if doubles:
                env["LD_PRELOAD"] = " ".join(f"{self.build}/tests/lib{name}.so" for name in doubles)
            with (WORK / f"petald{host}.log").open("a") as log:
                log.write(f"--- start {time.time():.3f}\n")
                log.flush()
                self.nodes[host] = subprocess.Popen(
                    [*self.inside(host), self.petald(host),
                     "--config", WORK / f"petald{host}.conf"],
                    stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=env)

    def set_clock(self, host: int, seconds: int) -> None:
        """By how much the time of day of a petald is off."""
        with (WORK / f"jump{host}").open("r+b") as file:
            file.write(seconds.to_bytes(8, "little", signed=True))

    def signal(self, number: int, *hosts: int) -> None:
        for host in hosts:
            if self.nodes[host].poll() is None:
                self.nodes[host].send_signal(number)

    def kill(self, *hosts: int) -> None:
        self.signal(signal.SIGKILL, *hosts)
        for host in hosts:
            self.nodes[host].wait()

    def cut_power(self, *hosts: int) -> None:
        """Kills nodes whose disks may hang. A process ends only when its writes have."""
        self.signal(signal.SIGKILL, *hosts)
        self.mend_disks()
        self.kill(*hosts)

    def end(self) -> list[int]:
        """In good order. Returns the hosts whose petald did not end."""
        self.signal(signal.SIGTERM, *self.hosts)
        wait(lambda: all(node.poll() is not None
                         for node in self.nodes.values()), 60)
        return [host for host, node in self.nodes.items()
                if node.poll() is None]

    def signal_host(self, number: int, host: int, name: str = "") -> None:
        """To all processes of a host, or those of one name; its kernel still answers."""
        pids = sh("ip", "netns", "pids", f"h{host}", check=False).stdout
        for pid in map(int, pids.split()):
            if pid != self.holders[host].pid:
                try:
                    if name in ("", pathlib.Path(f"/proc/{pid}/comm").read_text().strip()):
                        os.kill(pid, number)
                except (ProcessLookupError, FileNotFoundError):
                    pass

    # What the nodes say.

    def petal(self, host: int, *args: str,
              timeout: float = 30) -> subprocess.CompletedProcess[str]:
        return sh(*self.inside(host), self.build / "fabric/petal", *args,
                  "--dir", directory(host), check=False, timeout=timeout)

    def begin(self, host: int, *args: str) -> subprocess.Popen[str]:
        """Starts petal, and does not wait for its end."""
        return subprocess.Popen(
            [*self.inside(host), self.build / "fabric/petal", *args, "--dir", directory(host)],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)

    def ask(self, host: int, request: dict[str, Any],
            timeout: float = 1) -> dict[str, Any]:
        """What a petald answers on its socket; it may be none."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as one:
            one.settimeout(timeout)
            try:
                one.connect(str(directory(host) / "petald.sock"))
                answer = b"{}"
                for each in ({"op": "hello", "version": 2}, request):
                    one.send(json.dumps(each).encode())
                    answer = one.recv(327680)
                return dict(json.loads(answer))
            except (OSError, ValueError) as error:
                return {"ok": False, "message": str(error)}

    def sees(self, host: int, other: int) -> bool:
        """Whether a node says that another one is up."""
        nodes = self.ask(host, {"op": "status"}).get("nodes", [])
        return any(node["node"] == other and node["up"] for node in nodes)

    def rings(self, host: int) -> list[dict[str, Any]]:
        return list(self.ask(host, {"op": "rings"}).get("rings", []))

    def led(self) -> dict[str, dict[str, Any]]:
        """Each ring, as its primary sees it; the newest one, if two say so."""
        led: dict[str, dict[str, Any]] = {}
        for host in self.hosts:
            for ring in self.rings(host):
                if ring["role"] == "primary" and ring["state"] == "open" and \
                        ring["epoch"] > led.get(ring["name"], {}).get(
                            "epoch", 0):
                    led[ring["name"]] = ring
        self.forgets_ids |= any(
            queue.get("ids", {}).get("early", 0) > 0
            for ring in led.values() for queue in ring.get("queues", []))
        return led

    def primary(self, name: str = "ring") -> int:
        """Or 0, while no node knows one."""
        known = [(ring["epoch"], ring["primary"]) for host in self.hosts
                 for ring in self.rings(host) if ring["name"] == name]
        return max(known, default=(0, 0))[1]

    def members(self, name: str = "ring") -> list[int]:
        """Of the newest epoch that any node knows."""
        known: list[tuple[int, list[int]]] = [
            (ring["epoch"], [member["node"] for member in ring["members"]])
            for host in self.hosts for ring in self.rings(host)
            if ring["name"] == name]
        return max(known)[1] if known else []

    def all_vote(self) -> bool:
        """Whether each node has its vote in the registry: until then no other one
        may be stopped, as petal status says."""
        known = [self.ask(host, {"op": "status"}).get("registry", {})
                 for host in self.hosts]
        return all(each.get("joins") is False and not each["awaited"]
                   for each in known)

    def are_whole(self, names: Iterable[str]) -> bool:
        """Whether the primary of each ring counts all three members, with their disks and ways."""
        led = self.led()
        return all(name in led and not led[name].get("degraded") and
                   all(member["state"] in ("self", "in") and member.get("disk", "in") == "in"
                       and (bool(self.old) or member.get("way", self.way) == self.way)
                       for member in led[name]["members"]) for name in names)
