"""The cases of exec.sh.

    exec.py PETAL [CASE]...
"""
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from subprocess import PIPE

PETAL = os.path.abspath(sys.argv[1])
PYTHON = [sys.executable, "-S", "-c"]
LIMIT_S = 60  # ends a hang only
TRIPS, BYTES = 200, 10

SERVER = """
import socket
door = socket.create_server(("", 0))
print(door.getsockname()[1], flush=True)
peer = door.accept()[0]
while data := peer.recv(100):
    peer.sendall(data)
"""
# Makes its round trips once for each line of input.
CLIENT = f"""
import socket, sys
peer = socket.create_connection((sys.argv[1], int(sys.argv[2])))
for line in sys.stdin:
    for trip in range({TRIPS}):
        sent, got = b"%0{BYTES}d" % trip, b""
        peer.sendall(sent)
        while len(got) < len(sent):
            got += peer.recv(100) or sys.exit("the server has gone")
        assert got == sent
    print(flush=True)
"""


def run(*words, status=0, **more):
    done = subprocess.run([PETAL, *words], capture_output=True, text=True, timeout=LIMIT_S,
                          check=False, **more)
    assert done.returncode == status, done
    return done


def start(*words):
    return subprocess.Popen(words, stdin=PIPE, stdout=PIPE, stderr=PIPE, text=True)


def write(name, content, mode=0o755):
    pathlib.Path(name).write_bytes(content)
    os.chmod(name, mode)
    return f"./{name}"


def keeps_the_process():
    shell = start(PETAL, "exec", "sh", "-c", "echo $$; exit 7")
    assert shell.communicate() == (f"{shell.pid}\n", "") and shell.returncode == 7

    def unusual():
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
        os.close(0)

    for command in (["grep", "^Sig[BI]", "/proc/self/status"], ["ls", "/proc/self/fd/"]):
        plain = subprocess.check_output(command, text=True, preexec_fn=unusual)
        assert run("exec", "--", *command, preexec_fn=unusual).stdout == plain
        if command[0] == "grep":
            assert run("exec", "--report", *command, preexec_fn=unusual).stdout == plain


def keeps_other_libraries():
    library = run("exec", "--library").stdout.strip()
    show = ["exec", "printenv", "LD_PRELOAD"]
    assert run(*show).stdout == f"{library}\n"
    other = {**os.environ, "LD_PRELOAD": "libm.so.6"}
    assert run(*show, env=other).stdout == f"libm.so.6:{library}\n"
    assert run("exec", PETAL, *show).stdout == f"{library}\n"
    assert library in run("exec", "cat", "/proc/self/maps").stdout


def refuses_bad_input():
    write("text", b"", 0o644)
    os.mkdir("x" * 90)
    for status, words, *arguments in (
            (2, "expected either a command"), (2, "expected either a command", "--report", "--"),
            (2, "unrecognized option", "--fast", "true"), (2, "requires an argument", "--folder"),
            (2, "No such file", "--folder", "nowhere", "true"),
            (2, "Not a directory", "--folder", "text", "true"),
            (2, "at most 80 bytes", "--folder", "x" * 90, "true"),
            (127, "cannot run 'no-such-program'", "no-such-program"),
            (126, "Permission denied", "./text")):
        said = run("exec", *arguments, status=status).stderr
        assert words in said and said.count("\n") == 1, said
    assert "asks no node" in run("top", "--json", "--dir", ".", status=2).stderr


def names_unfit_programs():
    def says(program, *words):
        said = subprocess.run([PETAL, "exec", program], capture_output=True, text=True,
                              errors="replace", check=False).stderr
        found = re.findall(r"^petal exec: '.*' (.*), so it runs with plain TCP$", said, re.M)
        assert found == list(words), (program, said)

    true = pathlib.Path(shutil.which("true")).read_bytes()
    says(write("fit", true))
    says(write("cut", true[:100]))
    says(write("go", true.replace(b".note.ABI-tag\0", b".go.buildinfo\0")), "is written in Go")
    says(write("musl", true.replace(b"/ld-linux", b"/ld-musl-", 1)), "uses another C library")
    says(write("script", b"#! ./go -x\n"), "is written in Go")
    says(write("by-env", b"#!/usr/bin/env -S A=b ./script\n"), "is written in Go")
    says(write("circle", b"#!./circle\n"))
    # The same file without its request for a loader, PT_INTERP.
    at, size, count = struct.unpack_from("=Q14xHH", true, 32)
    static = bytearray(true)
    for part in range(at, at + size * count, size):
        if struct.unpack_from("=I", true, part) == (3,):
            struct.pack_into("=I", static, part, 0)
    says(write("static", static), "is linked statically")
    try:
        os.chown(write("setuid", true), 1, 1)
    except OSError:
        return
    os.chmod("setuid", 0o4755)
    if not os.statvfs(".").f_flag & os.ST_NOSUID and \
            "NoNewPrivs:\t0" in pathlib.Path("/proc/self/status").read_text():
        says("./setuid", "is setuid")


def report_ends_alike():
    assert "no TCP connection" in run("exec", "--report", "false", status=1).stderr
    for number in (signal.SIGTERM, signal.SIGKILL):
        job = start(PETAL, "exec", "--report", "sh", "-c", "echo; exec sleep 600")
        job.stdout.readline()
        job.send_signal(number)
        # The pipes end only with the program.
        job.communicate(timeout=LIMIT_S)
        assert job.returncode == -number


class Pair:
    """An echo server and its client."""

    def __init__(self, server, client, host="127.0.0.1", between=lambda pid: None):
        self.server = start(*server, *PYTHON, SERVER)
        self.port = self.server.stdout.readline().strip()
        between(self.server.pid)
        self.client = start(*client, *PYTHON, CLIENT, host, self.port)
        self.bytes = 0

    def talk_until(self, holds):
        """Returns the client's end in petal top."""
        limit = time.monotonic() + LIMIT_S
        while True:
            print(file=self.client.stdin, flush=True)
            assert self.client.stdout.readline(), self.client.stderr.read()
            self.bytes += TRIPS * BYTES
            ends = json.loads(run("top", "--json").stdout)["connections"]
            for end in ends:
                if end["remote"].endswith(f":{self.port}") and holds(end):
                    return end
            assert time.monotonic() < limit, ends

    def finish(self):
        said = self.client.communicate(timeout=LIMIT_S)[1]
        self.server.communicate(timeout=LIMIT_S)
        assert (self.client.returncode, self.server.returncode) == (0, 0), said
        return said


# Without the switch, a busy machine might never find a reader awake.
FORCED = ["env", "PETAL_SOCKET_FORCE=1", PETAL, "exec"]


def by_ring(end):
    return end["ring_sent_bytes"] + end["ring_received_bytes"] > 0


def shows_connections():
    pair = Pair(FORCED, [*FORCED, "--report"])
    end = pair.talk_until(by_ring)
    for way in ("sent", "received"):
        assert end[f"ring_{way}_bytes"] + end[f"tcp_{way}_bytes"] == pair.bytes, end
    line = rf"^python\S* +{end['pid']} +{end['local']} :{pair.port} +[1-9][\d.]* \w?i?B "
    # This host has no node and no channel.
    shown = subprocess.run([PETAL, "top", "--once"], capture_output=True, text=True, check=False)
    assert len(re.findall(line, shown.stdout, re.M)) == 1, shown
    assert re.search(line, run("top", "--connections", "--once").stdout, re.M)
    said = pair.finish()
    assert re.search(line, said, re.M) and said.count("\n") == 2, said


def names_a_missing_peer():
    pair = Pair([], [PETAL, "exec", "--report"])
    assert not by_ring(pair.talk_until(lambda end: end["reason"] == "no-peer"))
    assert "no peer under petal exec" in pair.finish()


def shows_young_connections():
    with socket.create_server(("127.0.0.1", 0)) as door:
        port = door.getsockname()[1]
        client = start(PETAL, "exec", *PYTHON, "import socket, sys\n"
                       f"peer = socket.create_connection(('127.0.0.1', {port}))\n"
                       "peer.send(b'hello'); peer.recv(2); print(flush=True); sys.stdin.read()")
        with door.accept()[0] as peer:
            peer.recv(5)
            peer.send(b"hi")
            client.stdout.readline()
            ends = json.loads(run("top", "--json").stdout)["connections"]
        client.communicate(timeout=LIMIT_S)
    # Our own end does not run under petal exec.
    assert [(end["pid"], end["reason"], end["tcp_sent_bytes"], end["tcp_received_bytes"])
            for end in ends if f"127.0.0.1:{port}" in (end["local"], end["remote"])] == \
        [(client.pid, "young", 5, 2)], ends


def explains_rows():
    # The program fills the first row of its board (rings/socket/report.h).
    fill = ("import os, sys; board = os.open(os.environ['PETAL_SOCKET_REPORT'], os.O_RDWR)\n"
            "os.pwrite(board, (1).to_bytes(8, sys.byteorder), 16)\n"
            "os.pwrite(board, bytes.fromhex(sys.argv[1]), 128)")
    ring, no_peer, stranger = 1, 3, 5
    for reason, remote, calls, ring_bytes, words in (
            (ring, b"a", 300, 99, "mostly TCP: the start"), (ring, b"a", 300, 100, "  the start"),
            (no_peer, b"a", 255, 0, "too few messages"), (no_peer, b"a", 256, 0, "the other end"),
            (no_peer, b"b", 256, 0, "the same --folder"), (stranger, b"a", 300, 0, "mode 0770")):
        row = struct.pack("=II8x16s16s24xQ16x4Q", 2, reason, b"a", remote, calls,
                          ring_bytes, 0, 1000, 0)
        said = run("exec", "--report", *PYTHON, fill, row.hex()).stderr
        assert words in said, said


def ip(commands, *entry):
    subprocess.run([*entry, "ip", "-batch", "-"], input=commands, text=True, check=True)


def in_own_network():
    def join(pid):
        ip(f"link add near type veth peer name far netns {pid}\n"
           "address add 10.77.0.1/24 dev near\nlink set near up\n")
        ip("address add 10.77.0.2/24 dev far\nlink set far up\n", "nsenter", "-n", f"-t{pid}")

    # The path of TMPDIR may be too long for a folder.
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=700", "shared", "/dev/shm"], check=True)
    folder = [*FORCED, "--folder", "/dev/shm"]
    pair = Pair(["unshare", "--net", *folder], folder, "10.77.0.2", join)
    pair.talk_until(by_ring)
    pair.finish()


def joins_sidecars():
    own = ["unshare", "--map-root-user", "--net", "--mount"]
    if subprocess.run([*own, "ip", "link", "add", "type", "veth"], check=False).returncode != 0:
        print("joins_sidecars is left out: it needs namespaces and veth")
        return
    subprocess.run([*own, sys.executable, "-S", "-B", __file__, PETAL, "in_own_network"],
                   check=True)


# Runs a command under a filter that kills for clone() with the given flags. "child" forks first.
CONFINE = """
import ctypes, os, resource, struct, sys
clone = {"x86_64": 56, "aarch64": 220}[os.uname().machine]
rules = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in [
    (0x20, 0, 0, 0), (0x15, 0, 3, clone), (0x20, 0, 0, 16), (0x45, 0, 1, int(sys.argv[1])),
    (6, 0, 0, 0x80000000), (6, 0, 0, 0x7fff0000)]))
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
prctl, long = ctypes.CDLL(None).prctl, ctypes.c_long
if prctl(38, *map(long, [1, 0, 0, 0])) or prctl(22, long(2), struct.pack(
        "HP", 6, ctypes.addressof(rules))):
    sys.exit(77)
if sys.argv[2] == "child" and os.fork():
    sys.exit(os.wait()[1] != 0)
os.execv(sys.argv[3], sys.argv[3:])
"""


def tests_a_filter():
    clone_vfork, any_flag = 0x4000, 0xffffffff
    show = [PETAL, "exec", "sh", "-c", "echo $PETAL_SOCKET_MAY_FORK"]
    unset = {name: text for name, text in os.environ.items() if name != "PETAL_SOCKET_MAY_FORK"}
    counted = "Seccomp_filters:" in pathlib.Path("/proc/self/status").read_text()
    for fatal, place, word in [(0, "child", r"tested:\d+"), (clone_vfork, "child", ""),
                               (any_flag, "first", "")]:
        done = subprocess.run([*PYTHON, CONFINE, str(fatal), place, *show], env=unset, text=True,
                              capture_output=True, timeout=LIMIT_S, check=False)
        if done.returncode == 77 or not counted:
            print("tests_a_filter is left out: it needs seccomp filters and Linux 5.9")
            return
        assert done.returncode == 0 and re.fullmatch(word, done.stdout.strip()), done


CASES = [keeps_the_process, keeps_other_libraries, refuses_bad_input, names_unfit_programs,
         report_ends_alike, shows_connections, names_a_missing_peer, shows_young_connections,
         explains_rows, tests_a_filter, joins_sidecars]

with tempfile.TemporaryDirectory() as place:
    os.chdir(place)
    for case in [globals()[name] for name in sys.argv[2:]] or CASES:
        print(case.__name__, flush=True)
        case()
