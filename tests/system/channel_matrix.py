#!/usr/bin/env python3
# Channels work between users, between containers, and in each kind of memory.
#
#   tests/system/channel_matrix.py PARTY [--only TEXT]... [--device PATH] [--strict]
#
# PARTY is the program of party.c. The test prints a row for each situation, with a column for each
# kind of channel. A row that this machine cannot try says why; with --strict, that is a failure.
# The test overwrites the DAX device PATH.

import argparse
import contextlib
import dataclasses
import errno
import os
import pathlib
import re
import shutil
import stat
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator

sys.dont_write_bytecode = True
from party import (CALL, HUGE_PAGES, LOSSLESS, PUBLISH, RECEIVE, SEND, SERVE, SHARED,  # noqa: E402
                   SLOW_TIER, SMALL, SUBSCRIBE, Party, Refused, Wish, Wrong, exchange, expect,
                   refused)

ERRORS = {name: int(number) for name, number in re.findall(
    r"PETAL_(E\w+) = (\d+)", (pathlib.Path(__file__).parents[2] / "shm/error.h").read_text())}
NODES = pathlib.Path("/sys/devices/system/node")
PLAIN, TRANSPARENT, RESERVED, DEVICE = range(4)
LARGE = 100_000  # more than a quarter of a ring
GROUP, ANNA, BERT, STRANGER = 61000, 61001, 61002, 61003
HUGE_PAGES_NEEDED = 32


class Lacks(Exception):
    """This machine cannot try a row."""


@dataclasses.dataclass
class Kind:
    name: str
    writer: int
    reader: int
    flags: int = 0


KINDS = (Kind("queue", SEND, RECEIVE), Kind("broadcast", PUBLISH, SUBSCRIBE, LOSSLESS),
         Kind("call", CALL, SERVE), Kind("receivers", SEND, RECEIVE, SHARED),
         Kind("servers", CALL, SERVE, SHARED))


def works(*command: str) -> None:
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False, cwd="/")
    except FileNotFoundError:
        raise Lacks(f"there is no {command[0]}") from None
    if done.returncode:
        raise Lacks(done.stderr.strip().partition("\n")[0])


def node_list(name: str) -> set[int]:
    if not (NODES / name).exists():
        raise Lacks("the kernel has no NUMA")
    ranges = re.findall(r"(\d+)(?:-(\d+))?", (NODES / name).read_text())
    return {node for low, high in ranges for node in range(int(low), int(high or low) + 1)}


def mapping_of(pid: int, address: int) -> dict[str, str]:
    """What the kernel says about the memory at an address."""
    for text in re.split(r"\n(?=[0-9a-f]+-)", pathlib.Path(f"/proc/{pid}/smaps").read_text()):
        head = text.partition("\n")[0].split()
        begin, end = (int(number, 16) for number in head[0].split("-"))
        if begin <= address < end:
            return {"file": " ".join(head[5:]), **dict(re.findall(r"(\w+): +(\d+) kB", text))}
    raise Wrong(f"nothing is mapped at {address:#x}")


class Cell:
    """One kind of channel in one situation, in a new folder."""

    def __init__(self, options: argparse.Namespace, kind: Kind, place: pathlib.Path) -> None:
        self.options = options
        self.kind = kind
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=place))
        self.wish = Wish(str(self.folder), kind.flags)
        self.umask = 0o022

    def open(self, role: int, how: list[str], wish: Wish | None = None, name: str = "c") -> Party:
        # A sanitizer's files may be closed to another user, and its /proc may not fit.
        if how:
            how = ["env", "-uLSAN_OPTIONS", "-uTSAN_OPTIONS", "ASAN_OPTIONS=detect_leaks=0", *how]
        return Party([*how, self.options.party], role, name, wish or self.wish, self.umask)

    def check_rights(self) -> None:
        for path in (self.folder, *self.folder.rglob("*")):
            if path.stat().st_mode & stat.S_IWOTH:
                raise Wrong(f"everybody may write to {path}")

    def close(self) -> None:
        Party.close_all()
        expect("files after the last close",
               [path.name for path in self.folder.rglob("*") if not path.is_dir()], [])

    def live_and_die(self, a: list[str], b: list[str], is_patient: bool = False) -> None:
        """Writers start by @a and readers by @b. The heirs of killed ones start the other way."""
        kind = self.kind
        reader, writer = self.open(kind.reader, b), self.open(kind.writer, a)
        exchange(writer, reader, 1)
        exchange(writer, reader, 2, LARGE, by_epoll=True)
        self.check_rights()
        # A living program keeps its place.
        if not kind.flags & SHARED:
            role, how = (PUBLISH, b) if kind.writer == PUBLISH else (kind.reader, a)
            refused("a second program", (ERRORS["ETAKEN"],), self.open, role, how)

        reader.say("next")
        writer.say("call" if kind.writer == CALL else "send", 3, LARGE)
        reader.got(3, LARGE)
        heir = self.open(kind.reader, a) if kind.flags & SHARED else None
        if heir:
            heir.has_nothing()
        if kind.writer != CALL:
            writer.hear()
            expect("living readers", writer.do("peers"), ["2" if heir else "1"])
        reader.kill()
        if kind.writer != CALL:
            expect("living readers", writer.do("peers"), ["1" if heir else "0"])
        # A pool needs a second to find the dead one by itself. An open finds it at once.
        if heir and not is_patient:
            self.open(kind.writer, a).close()
        reader = heir or self.open(kind.reader, a)
        if kind.writer != PUBLISH:
            reader.takes(3, LARGE, again=True)
        if kind.writer == CALL:
            reader.do("answer", 4, SMALL)
            writer.got(4)
        exchange(writer, reader, 5, by_epoll=True)

        expect("living writers", reader.do("peers"), ["1"])
        writer.kill()
        expect("living writers", reader.do("peers"), ["0"])
        writer = self.open(kind.writer, b)
        exchange(writer, reader, 6, by_epoll=True)
        exchange(writer, reader, 7, LARGE)
        self.check_rights()
        self.close()

    def is_refused(self, what: str, numbers: tuple[int, ...], how: list[str] | None = None,
                   name: str = "c", **wish: object) -> None:
        before = sorted(self.folder.iterdir())
        for role in (self.kind.writer, self.kind.reader):
            refused(what, numbers, self.open, role, how or [], self.wish.but(**wish), name)
        expect("files after a refusal", sorted(self.folder.iterdir()), before)

    # ---- users ----

    def user(self, number: int, mode: int = 0o2770) -> list[str]:
        """How to start a program as this user. The folder belongs to the group."""
        groups = "--clear-groups" if number == STRANGER else f"--groups={GROUP}"
        how = ["setpriv", f"--reuid={number}", f"--regid={number}", groups]
        if os.geteuid() != 0:
            raise Lacks("only root can start programs as other users")
        works(*how, "test", "-x", self.options.party)
        os.chown(self.folder, 0, GROUP)
        self.folder.chmod(mode)
        return how

    def group(self, mode: int, umask: int) -> None:
        self.umask = umask
        self.live_and_die(self.user(ANNA, mode), self.user(BERT, mode))

    def new_folder(self, umask: int) -> None:
        how = []
        # Root would not notice missing rights.
        with contextlib.suppress(Lacks):
            how = self.user(ANNA, 0o700)
            os.chown(self.folder, ANNA, ANNA)
        self.umask = umask
        self.wish.folder += "/new"
        self.live_and_die(how, how)

    def new_folder_of_group(self) -> None:
        self.wish.folder += "/new"
        self.group(0o2770, 0o077)

    def root_in_private_folder(self) -> None:
        anna = self.user(ANNA, 0o700)
        os.chown(self.folder, ANNA, ANNA)
        self.live_and_die(anna, [])

    def stranger(self) -> None:
        # The stranger may list this folder, so the file itself must refuse.
        anna, stranger = self.user(ANNA, 0o2775), self.user(STRANGER, 0o2775)
        self.umask = 0
        self.is_refused("a stranger creates", (errno.EACCES,), stranger)
        reader, writer = self.open(self.kind.reader, anna), self.open(self.kind.writer, anna)
        self.is_refused("a stranger joins", (errno.EACCES,), stranger)
        exchange(writer, reader, 1)
        self.close()

    def folder_for_all(self) -> None:
        self.folder.chmod(0o1777)
        self.is_refused("a folder for all", (errno.EACCES,))

    # ---- namespaces ----

    def spaces(self, names: str, a: list[str] | None = None, b: list[str] | None = None) -> None:
        """Each program gets new namespaces. Each side also has its own clock."""
        wanted = names.split() + ([] if os.geteuid() == 0 else ["user"])
        # Many machines refuse a new /proc to a user namespace, which then sees ours.
        flags = {"user": ["--map-root-user"],
                 "pid": ["--pid"] if "user" in wanted else ["--pid", "--mount-proc"]}
        ways = []
        for how, days in ((a, 1), (b, 400)):
            flags["time"] = ["--time", f"--monotonic={days * 86400}", f"--boottime={days * 86400}"]
            ways.append([*(how or []), "unshare", "--fork", "--kill-child",
                         *(flag for name in wanted for flag in flags.get(name, [f"--{name}"]))])
            works(*ways[-1], "true")
        self.live_and_die(*ways, is_patient="pid" in wanted)

    def containers_of_users(self) -> None:
        self.spaces("pid ipc mount user time uts net", self.user(ANNA), self.user(BERT))

    # ---- memory ----

    @contextlib.contextmanager
    def mounted(self, kind: str, options: str) -> Iterator[None]:
        if os.geteuid() != 0:
            raise Lacks("only root can mount a file system")
        works("mount", "-t", kind, "-o", f"mode=700,{options}", "channels", str(self.folder))
        try:
            yield
        finally:
            Party.kill_all()
            subprocess.run(["umount", self.folder], check=True)

    def memory(self, pages: int, node: int | None = None, **wish: object) -> None:
        """The creator has a wish. The kernel must confirm what both programs say about it."""
        reader = self.open(self.kind.reader, [], self.wish.but(**wish))
        writer = self.open(self.kind.writer, [])
        said = reader.do("memory")
        expect("memory of the second program", writer.do("memory"), said)
        expect("pages, nodes and device", (int(said[0]), int(said[2]), said[3]),
               (pages, 0 if node is None else 1 << node, wish.get("device", "-")))
        is_copied = self.kind.flags & SHARED and self.kind.reader == RECEIVE
        for length in (LARGE,) if is_copied else (4096, LARGE):
            exchange(writer, reader, 1, length)
            for party in (reader, writer) if self.kind.writer == CALL else (reader,):
                self.check_place(party, pages, int(said[1]), node)
        # Nobody has taken this message when its channel's last program dies.
        if self.kind.writer == SEND:
            reader.has_nothing()
            writer.do("send", 2, LARGE)
            Party.kill_all()
            reader = self.open(RECEIVE, [])
            reader.takes(2, LARGE)
            self.check_place(reader, pages, int(said[1]), node)
        self.close()

    def check_place(self, party: Party, pages: int, page_bytes: int, node: int | None) -> None:
        address, nodes = map(int, party.do("where"))
        found = mapping_of(party.pid, address)
        if node is not None:
            expect("nodes of a message's pages", nodes, 1 << node)
        if pages == DEVICE:
            expect("file of a message", found["file"], self.options.device)
        elif not found["file"].startswith(str(self.folder)):
            raise Wrong(f"a message lies in '{found['file']}'")
        if pages != TRANSPARENT:
            expect("size of a page", int(found["KernelPageSize"]) << 10, page_bytes)
        elif int(found["ShmemPmdMapped"]) << 10 < page_bytes or page_bytes <= 1 << 16:
            raise Wrong(f"a message is in no huge page of {page_bytes} bytes: {found}")

    def huge(self, pages: int, node: int | None = None, **wish: object) -> None:
        try:
            self.memory(pages, node, **wish)
        except Refused as error:
            # Other programs may take the last huge page at any time.
            if error.number != ERRORS["EHUGEPAGES"]:
                raise
            raise Lacks(str(error)) from None

    def reserved(self, node: int | None = None) -> None:
        pool = "/sys/kernel/mm" if node is None else f"{NODES}/node{node}"
        free = pathlib.Path(pool, "hugepages/hugepages-2048kB/free_hugepages")
        if not free.exists() or int(free.read_text()) < HUGE_PAGES_NEEDED:
            raise Lacks(f"fewer than {HUGE_PAGES_NEEDED} huge pages are free")
        with self.mounted("hugetlbfs", "pagesize=2M"):
            self.huge(RESERVED, node, nodes=0 if node is None else 1 << node)

    def node(self, index: int, then: Callable[[int], None] | None = None) -> None:
        nodes = sorted(node_list("has_memory") & node_list("has_cpu"))
        if index >= len(nodes):
            raise Lacks("the machine has only one node with CPUs")
        if then:
            then(nodes[index])
        else:
            self.memory(PLAIN, nodes[index], nodes=1 << nodes[index])

    def slow_tier(self) -> None:
        nodes = node_list("has_memory") - node_list("has_cpu")
        if len(nodes) != 1:
            raise Lacks(f"the machine has {len(nodes)} nodes without CPUs")
        self.memory(PLAIN, min(nodes), flags=self.kind.flags | SLOW_TIER)

    def device(self) -> None:
        device = self.options.device
        if not device:
            raise Lacks("no DAX device was named")
        self.memory(DEVICE, device=device)
        self.open(self.kind.reader, [], self.wish.but(device=device))
        self.is_refused("a second channel", (errno.EBUSY,), name="second", device=device)
        self.close()

    def no_huge_pages(self) -> None:
        with self.mounted("hugetlbfs", "size=0"):
            self.is_refused("no huge pages", (ERRORS["EHUGEPAGES"],))

    def no_space(self) -> None:
        with self.mounted("tmpfs", "size=4k"):
            self.is_refused("no space", (errno.ENOSPC,))

    def no_node(self) -> None:
        self.is_refused("a missing node", (errno.ENODEV,), nodes=1 << 63)
        self.is_refused("a missing node of two", (errno.ENODEV,), nodes=1 << 63 | 1)

    def no_slow_tier(self) -> None:
        if node_list("has_memory") - node_list("has_cpu"):
            raise Lacks("the machine has a slow tier")
        self.is_refused("no slow tier", (errno.ENODEV,), flags=SLOW_TIER)

    def no_device(self) -> None:
        self.is_refused("a missing device", (errno.ENXIO,), device=f"{self.folder}/dax0.0")
        self.is_refused("another device", (errno.EMEDIUMTYPE,), device="/dev/null")

    def on_disk(self) -> None:
        with tempfile.TemporaryDirectory() as self.wish.folder:
            if subprocess.check_output(["stat", "-fc%T", self.wish.folder]).strip() == b"tmpfs":
                raise Lacks("the temporary folder is in memory")
            self.is_refused("huge pages on disk", (errno.EOPNOTSUPP,), flags=HUGE_PAGES)
            self.is_refused("a node on disk", (errno.EOPNOTSUPP,),
                            nodes=1 << min(node_list("has_memory")))
            expect("files after a refusal", os.listdir(self.wish.folder), [])

    def other_memory(self) -> None:
        node = min(node_list("has_memory"))
        self.open(self.kind.reader, [])
        for wish in (self.wish.but(flags=HUGE_PAGES), self.wish.but(nodes=1 << node)):
            refused("another wish", (ERRORS["ECONFLICT"],), self.open, self.kind.writer, [], wish)
        self.close()


ROWS: dict[str, Callable[[Cell], None]] = {
    "users: one, umask 000": lambda cell: cell.new_folder(0),
    "users: one, umask 777": lambda cell: cell.new_folder(0o777),
    "users: a group, umask 000": lambda cell: cell.group(0o2770, 0),
    "users: a group, no set-group-ID, umask 077": lambda cell: cell.group(0o770, 0o077),
    "users: a group, new folder, umask 077": Cell.new_folder_of_group,
    "users: root in a group's folder": lambda cell: cell.live_and_die(cell.user(ANNA), []),
    "users: root in a user's folder": Cell.root_in_private_folder,
    "users: a stranger is refused": Cell.stranger,
    "users: a folder for all is refused": Cell.folder_for_all,
    **{f"namespaces: {name}": lambda cell, name=name: cell.spaces(name)
       for name in ("pid", "ipc", "mount", "user", "time")},
    "namespaces: all, and two users of a group": Cell.containers_of_users,
    "memory: plain": lambda cell: cell.memory(PLAIN),
    "memory: transparent huge pages":
        lambda cell: cell.huge(TRANSPARENT, flags=cell.kind.flags | HUGE_PAGES),
    "memory: reserved huge pages": Cell.reserved,
    "memory: the first node": lambda cell: cell.node(0),
    "memory: the second node": lambda cell: cell.node(1),
    "memory: reserved huge pages on the second node": lambda cell: cell.node(1, cell.reserved),
    "memory: a node without CPUs": Cell.slow_tier,
    "memory: a DAX device": Cell.device,
    "error: no huge pages": Cell.no_huge_pages,
    "error: no space": Cell.no_space,
    "error: no such node": Cell.no_node,
    "error: no slow tier": Cell.no_slow_tier,
    "error: no such device": Cell.no_device,
    "error: a wish for a folder on disk": Cell.on_disk,
    "error: the channel has other memory": Cell.other_memory,
}


def run_row(options: argparse.Namespace, place: pathlib.Path, name: str) -> list[str]:
    """Prints a row, and returns its cells."""
    cells, reasons = [], {}
    for kind in KINDS:
        try:
            ROWS[name](Cell(options, kind, place))
            cells.append("ok")
        except Lacks as why:
            cells.append("FAILED" if options.strict else "skipped")
            reasons[str(why)] = True
        except Wrong as why:
            cells.append("FAILED")
            reasons[f"{kind.name}: {why}"] = True
        finally:
            Party.kill_all()
    print(f"{name:48}", *(f"{cell:9}" for cell in cells), "; ".join(reasons), flush=True)
    return cells


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("party")
    parser.add_argument("--only", action="append")
    parser.add_argument("--device")
    parser.add_argument("--strict", action="store_true")
    options = parser.parse_args()
    cells = []
    with tempfile.TemporaryDirectory(prefix="petal-test-") as programs, \
            tempfile.TemporaryDirectory(prefix="petal-test-", dir="/dev/shm") as place:
        # Other users may have no access to the build directory.
        options.party = shutil.copy(options.party, programs)
        for path in (options.party, programs, place):
            os.chmod(path, 0o755)
        print(" " * 48, *(f"{kind.name:9}" for kind in KINDS))
        for name in ROWS:
            if any(text in name for text in options.only or [""]):
                cells += run_row(options, pathlib.Path(place), name)
    return 1 if "FAILED" in cells or "ok" not in cells else 0


if __name__ == "__main__":
    sys.exit(main())
