# Virtual machines with soft-RoCE: Linux's RDMA adapter in software, which needs no hardware.
#
# A guest boots a kernel of Debian under QEMU. Its root is the host's own root file system,
# read-only, with a layer in memory above it (init.c). So all that is built here runs there. The
# host sends commands to the guest's shell by a serial port.
#
# The first guest's QEMU is also the switch to which the others connect, by Unix sockets. So the
# host's own network is not touched.

import gzip
import os
import pathlib
import re
import shlex
import shutil
import struct
import subprocess
import tempfile
import time

INIT = "tests/proofs/guest-init"
ROOT_MODULES = ("virtio_pci", "9pnet_virtio", "9p", "overlay")
RDMA_MODULES = ("virtio_net", "virtio_blk", "crc32c_generic", "ext4", "crc32_generic", "rdma_rxe",
                "ib_uverbs", "rdma_ucm")
PACKERS = {b"\xfd7zXZ": "xz", b"\x28\xb5\x2f\xfd": "zstd", b"\x1f\x8b": "gzip"}
QEMU = "qemu-system-x86_64"
MEMORY = "1G"
BOOT_S = 300
KEPT_LINES = 30
END = "=petalith="


class Missing(Exception):
    """What this machine lacks for guests."""


class Failed(Exception):
    """A guest did not do what it was told."""


def unpacked(data: bytes) -> bytes:
    """The bytes that one of the usual programs has packed, or @data."""
    for mark, program in PACKERS.items():
        if data.startswith(mark) and shutil.which(program):
            # The kernel's own file goes on behind the packed part, which is an error.
            return subprocess.run([program, "-dcq"], input=data, capture_output=True,
                                  check=False).stdout
    return data


def plain_kernel(image: bytes) -> bytes:
    """The kernel without the part that unpacks it, which takes seconds in a guest."""
    if image[0x202:0x206] != b"HdrS":
        return image
    start = (image[0x1F1] or 4) * 512 + 512
    offset, length = struct.unpack_from("<II", image, 0x248)
    kernel = unpacked(image[start + offset:start + offset + length])
    return kernel if kernel.startswith(b"\x7fELF") else image


def find_kernel(root: pathlib.Path, module: str) -> tuple[pathlib.Path, pathlib.Path]:
    """The newest kernel below @root that has this module, and its modules."""
    images = sorted(root.glob("boot/vmlinuz-*"), key=lambda path: path.stat().st_mtime)
    for image in reversed(images):
        modules = root / "lib/modules" / image.name.removeprefix("vmlinuz-")
        if list(modules.glob(f"kernel/**/{module}.ko*")):
            return image, modules
    raise Missing(f"there is no kernel with {module} in {root / 'boot'} (Debian's "
                  "linux-image-amd64; --kernel DIR takes one that is unpacked in DIR)")


def load_order(modules: pathlib.Path, names: tuple[str, ...]) -> list[bytes]:
    """The modules that a guest needs, each behind those that it needs itself."""
    paths = {path.name.split(".")[0].replace("-", "_"): path
             for path in modules.glob("kernel/**/*.ko*")}
    order: dict[str, bytes] = {}

    def add(name: str) -> None:
        # A module without a file is built into this kernel.
        if name in order or name not in paths:
            return
        data = unpacked(paths[name].read_bytes())
        needs = re.search(rb"\0depends=([^\0]*)\0", data)
        for need in needs[1].decode().split(",") if needs else []:
            add(need.replace("-", "_"))
        order[name] = data

    for name in ROOT_MODULES + names:
        add(name)
    return list(order.values())


def archive(files: dict[str, tuple[int, bytes]]) -> bytes:
    """An initial file system: the kernel's format "newc" of cpio."""
    out = bytearray()
    for number, (name, (mode, data)) in enumerate(
            [*files.items(), ("TRAILER!!!", (0, b""))], 1):
        fields = (number, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name) + 1, 0)
        out += b"070701" + b"".join(b"%08x" % field for field in fields)
        out += name.encode() + b"\0"
        out += bytes(-len(out) % 4) + data
        out += bytes(-len(out) % 4)
    return bytes(out)


class Lab:
    """What the guests of a proof share: a kernel, a folder, and a network."""

    # The guests' kernel modules, the one that not every kernel has, and the files that the guests
    # need, with their packages.
    names: tuple[str, ...] = RDMA_MODULES
    rare = "rdma_rxe"
    needs = {"rdma": "iproute2", "mke2fs": "e2fsprogs",
             "/etc/libibverbs.d/rxe.driver": "ibverbs-providers"}
    # A directory in which the guests' programs look for libraries first.
    libraries: pathlib.Path | None = None

    def __init__(self, root: pathlib.Path) -> None:
        if os.uname().machine != "x86_64":
            raise Missing("the guests are for x86-64")
        for file, package in {QEMU: "qemu-system-x86", **self.needs}.items():
            if not shutil.which(file, os.F_OK, os.environ.get("PATH", "") + ":/usr/sbin:/sbin"):
                raise Missing(f"there is no '{file}' (Debian's {package})")
        self.image, self.modules = find_kernel(root, self.rare)
        self.place = pathlib.Path(tempfile.mkdtemp(prefix="petalith-guests-"))
        self.place.chmod(0o755)
        self.guests: list["Guest"] = []

    def prepare(self, build: pathlib.Path) -> None:
        """Makes the kernel and the first file system of the guests."""
        init = build / INIT
        subprocess.run(["ninja", "-C", build, INIT], stdout=subprocess.DEVNULL, check=True)
        files = {"dev": (0o40755, b""), "modules": (0o40755, b""),
                 "init": (0o100755, init.read_bytes())}
        for number, data in enumerate(load_order(self.modules, self.names)):
            files[f"modules/{number}"] = (0o100644, data)
        (self.place / "initrd").write_bytes(gzip.compress(archive(files), 1))
        (self.place / "kernel").write_bytes(plain_kernel(self.image.read_bytes()))

    def disk(self, name: str) -> pathlib.Path:
        """A disk that keeps its data while a guest is off."""
        path = self.place / name
        subprocess.run(["mke2fs", "-q", "-t", "ext4", path, "512M"], check=True,
                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                       env=dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin"))
        return path

    def close(self) -> None:
        for guest in self.guests:
            guest.cut()
        shutil.rmtree(self.place, ignore_errors=True)


class Machine:
    """A virtual machine whose shell listens at the second serial port."""

    def __init__(self, name: str, log: pathlib.Path, options: list[str],
                 threads: str = "multi") -> None:
        self.name = name
        self.log = log
        self.process = subprocess.Popen(
            [QEMU, "-accel", f"tcg,thread={threads}", "-M", "q35", "-m", MEMORY, "-nodefaults",
             "-display", "none", "-serial", f"file:{log}", "-serial", "stdio", *options],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        assert self.process.stdout
        os.set_blocking(self.process.stdout.fileno(), False)
        self.heard = ""
        self.is_greeted = False

    def _answer(self, deadline: float) -> tuple[int, str]:
        assert self.process.stdout
        while not (found := re.search(rf"^{END} (\d+)\n", self.heard, re.MULTILINE)):
            got = self.process.stdout.read()
            if got:
                self.heard += got.decode(errors="replace")
            elif got == b"" or time.monotonic() > deadline:
                console = self.log.read_text(errors="replace").splitlines()
                raise Failed(f"guest {self.name} " +
                             ("has ended" if got == b"" else "does not answer") +
                             ": " + "\n".join([*self.heard.splitlines(), *console]
                                              [-KEPT_LINES:]))
            else:
                time.sleep(0.05)
        said, self.heard = self.heard[:found.start()], self.heard[found.end():]
        return int(found[1]), said

    def run(self, command: str, seconds: float = BOOT_S) -> tuple[int, str]:
        """Runs a line of shell. Returns its status, and all that it said."""
        assert self.process.stdin
        if not self.is_greeted:
            self._answer(time.monotonic() + BOOT_S)
            self.is_greeted = True
        try:
            self.process.stdin.write(f"{{ {command}\n}} </dev/null 2>&1; s=$?; echo; "
                                     f"echo {END} $s\n".encode())
            self.process.stdin.flush()
        except BrokenPipeError:
            pass
        return self._answer(time.monotonic() + seconds)

    def do(self, command: str, seconds: float = BOOT_S) -> str:
        """Runs a line of shell that has to succeed."""
        status, said = self.run(command, seconds)
        if status:
            raise Failed(f"guest {self.name}: exit {status} of '{command}': {said.strip()}")
        return said

    def cut(self) -> None:
        """Switches the guest off, as a power cut does."""
        self.process.kill()
        self.process.wait()


class Guest(Machine):
    """A machine of a lab. The first one is the switch, so it has to stay on.

    @ports: for the switch: the names of the adapters that may connect; for the others: the
    names of their own adapters
    @hardware: more options of QEMU. They come last, because a device goes to the newest bus
    @takes_turns: it has four CPUs, which one thread of the host runs in turn
    """

    def __init__(self, lab: Lab, name: str, ports: list[str],
                 disk: pathlib.Path | None = None, switch: bool = False,
                 hardware: tuple[str, ...] = (), takes_turns: bool = False) -> None:
        wires: list[str] = []
        if switch:
            wires += ["-netdev", "hubport,id=own,hubid=0",
                      "-device", f"virtio-net-pci,netdev=own,mac={mac(name)}"]
            for port in ports:
                wires += ["-netdev", f"stream,id=s-{port},server=on,addr.type=unix,"
                          f"addr.path={lab.place / port}",
                          "-netdev", f"hubport,id=h-{port},hubid=0,netdev=s-{port}"]
        else:
            for port in ports:
                wires += ["-netdev", f"stream,id={port},server=off,addr.type=unix,"
                          f"addr.path={lab.place / port}",
                          "-device", f"virtio-net-pci,netdev={port},mac={mac(port)}"]
        if disk:
            wires += ["-drive", f"file={disk},format=raw,if=virtio"]
        # Two processors, because with one QEMU leaves out what makes instructions atomic.
        super().__init__(name, lab.place / f"{name}.log", [
            "-cpu", "max", "-smp", "4" if takes_turns else "2", "-no-reboot",
            "-kernel", str(lab.place / "kernel"), "-initrd", str(lab.place / "initrd"),
            "-append", "console=ttyS0 quiet panic=-1 mitigations=off no_timer_check tsc=reliable",
            "-virtfs", "local,path=/,mount_tag=host,security_model=none,readonly=on,"
            "multidevs=remap", *wires, *hardware], "single" if takes_turns else "multi")
        lab.guests.append(self)
        if lab.libraries:
            self.do(f"export LD_LIBRARY_PATH={shlex.quote(str(lab.libraries))}")


def mac(port: str) -> str:
    """An address that is the same each time, and other than that of other adapters."""
    return "52:54:00:" + ":".join(f"{byte:02x}" for byte in port.encode()[-3:].rjust(3, b"\0"))
