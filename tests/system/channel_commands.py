"""Uses the commands of channels as scripts and operators do. Each case has a folder of its own.

    channel_commands.py PETAL [CASE]...
"""
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from subprocess import DEVNULL, PIPE

import metrics
import top
from checks import until

LIMIT_S = 60  # ends a hang only
ROOT = pathlib.Path(__file__).resolve().parents[2]
PETAL = os.path.abspath(sys.argv[1])
CASES = []


def case(function):
    CASES.append(function)
    return function


def narrow(text):
    assert max(map(len, text.splitlines())) <= 100, text
    return text


class Host:
    def __init__(self, base):
        self.base = pathlib.Path(base)
        self.folder = self.base / "channels"
        self.env = {**os.environ, "PETAL_CHANNEL_DIR": str(self.folder)}
        self.started = []

    def start(self, *words, before=(), **options):
        options = {"stdin": DEVNULL, "stdout": PIPE, "stderr": PIPE, **options}
        self.started.append(subprocess.Popen([*before, PETAL, *map(str, words)], env=self.env,
                                             cwd=self.base, **options))
        return self.started[-1]

    def end(self, process, status=0, feed=None):
        out, self.said = process.communicate(feed, LIMIT_S)
        self.said = self.said.decode()
        assert status in (None, process.returncode), (process.args, process.returncode, self.said)
        return out

    def run(self, *words, status=0, feed=None, **options):
        if feed is not None:
            options["stdin"] = PIPE
        return self.end(self.start(*words, **options), status, feed)

    def text(self, *words, status=0):
        return narrow(self.run(*words, status=status).decode())

    def look(self, *words):
        process = self.start("channels", "--json", *words)
        return json.loads(self.end(process, None))

    def channel(self, name, is_ready=lambda channel: True):
        return until(f"channel {name} is ready",
                     lambda: [one for one in self.look(name)["channels"] if is_ready(one)])[0]

    def close(self):
        for process in self.started:
            process.kill()
            process.wait()


@case
def history_newest_and_events(host):
    watcher = host.start("channel", "subscribe", "b", "--events", "--lossless")
    publisher = host.start("channel", "publish", "b", "--history", 3, "--fixed", "--align", 64,
                           "--wait", 1, stdin=PIPE)
    publisher.stdin.write(b"a\nb\nc\n")
    publisher.stdin.flush()
    assert watcher.stdout.read(6) == b"a\nb\nc\n"
    assert host.run("channel", "subscribe", "b", "--history", 2, "--count", 2) == b"b\nc\n"
    assert host.run("channel", "subscribe", "b", "--replay", "--newest", "--count", 1) == b"c\n"
    host.run("channel", "type", "b", status=1)
    assert "has no type" in host.said
    publisher.kill()
    for words in (b"has joined; peers: 1", b"has left; peers: 0"):
        assert any(b"(PID %d) %s" % (publisher.pid, words) in line for line in watcher.stderr)
    for option in ("--events", "--history=1", "--align=48", "--newest"):
        host.run("channel", "send", "q", option, status=2)


@case
def lines_and_files_arrive_unchanged(host):
    lines = b"one\n\n\xef\xbb\xbfwith\0zero\r\n" + b"x" * 300000 + b"\n"
    host.run("channel", "send", "q", feed=lines + b"last")
    host.run("channel", "send", "q", "--count", 2, "--", "-a", "b c", "not sent")
    assert host.run("channel", "receive", "q", "--timeout", 0) == lines + b"last\n-a\nb c\n"
    long = os.urandom(3 << 20)
    (host.base / "long").write_bytes(long)
    (host.base / "empty").touch()
    host.run("channel", "send", "q", "--file", "long", "--file", "empty")
    host.run("channel", "send", "q", "--whole", feed=long[1:])
    for message in long, b"", long[1:]:
        assert host.run("channel", "receive", "q", "--whole") == message
    assert "there is no channel in " in host.run("channels").decode()
    with open(host.base / "long", "wb") as file:
        file.truncate((1 << 30) + 1)
    host.run("channel", "send", "q", "--file", "long", status=1)
    assert "at most 1 GiB" in host.said
    host.run("channel", "receive", "q", "--count", 1, "--timeout", 0.01, status=1)


@case
def no_message_controls_a_terminal(host):
    def shown(*words):
        screen, terminal = os.openpty()
        host.run("channel", *words, stdout=terminal)
        os.close(terminal)
        with open(screen, "rb", buffering=0) as file:
            return file.read(1000)

    message, escaped = "é\x1b]0;x\a\x9b", "é\\x1b]0;x\\x07\\xc2\\x9b".encode()
    host.run("channel", "send", "q", message, message)
    assert shown("receive", "q", "--count", 1).rstrip() == escaped
    assert shown("receive", "q", "--whole") == escaped
    host.start("channel", "publish", "b", message, "--wait", 1)
    assert shown("subscribe", "b", "--count", 1).rstrip() == escaped
    host.start("channel", "serve", "s", "--count", 1, "--", "cat")
    assert shown("call", "s", message).rstrip() == escaped
    host.run("channel", "info", message, status=1)
    assert escaped in host.said.encode()


@case
def a_failed_output_loses_nothing(host):
    host.run("channel", "send", "q", *"12345")
    with open("/dev/full", "wb") as full:
        host.run("channel", "receive", "q", stdout=full, status=1)
    assert "stays in the channel" in host.said
    host.run("channel", "receive", "q", "--", "false", status=1)
    host.run("channel", "receive", "q", "--", "./missing", status=1)
    # The reader of a pipe takes one line, and ends while the second one is in the pipe.
    receiver = host.start("channel", "receive", "q", bufsize=0)
    assert receiver.stdout.read(3) == b"1\n"
    assert b"comes again" in receiver.stderr.readline()
    assert b"the reader of standard output" in receiver.stderr.readline()
    receiver.stdout.close()
    assert receiver.wait(LIMIT_S) == 1
    assert host.run("channel", "receive", "q", "--count", 2, "--", "cat") == b"2\n3\n"
    assert host.run("channel", "receive", "q", "--timeout", 0) == b"4\n5\n"


@case
def subscribers_get_all_or_report_losses(host):
    lines = b"".join(b"%d\n" % number for number in range(2000))
    with open(host.base / "all", "wb") as file:
        exact = host.start("channel", "subscribe", "b", "--lossless", "--count", 2001,
                           "--size", "4K", stdout=file)
    slow = host.start("channel", "subscribe", "b", "--size", "4K")
    # A publisher that came first would make a ring of the default size, in which nothing is lost.
    host.channel("b", lambda one: one["readers"] > 0)
    host.run("channel", "publish", "b", "--wait", 2, "first")
    assert slow.stdout.readline() == b"first\n"
    slow.send_signal(signal.SIGSTOP)
    os.waitpid(slow.pid, os.WUNTRACED)
    host.run("channel", "publish", "b", feed=lines)
    host.end(exact)
    assert (host.base / "all").read_bytes() == b"first\n" + lines
    slow.send_signal(signal.SIGCONT)
    got = 1 + len(list(iter(slow.stdout.readline, b"1999\n")))
    assert host.channel("b")["lost"] == 2000 - got > 0
    slow.send_signal(signal.SIGINT)
    host.end(slow, 1)
    assert f"{2000 - got} messages were lost, and {got + 1} have arrived" in host.said


@case
def a_server_runs_its_program(host):
    caller = host.start("channel", "call", "c", "abc", "def")
    assert b"still waiting" in caller.stderr.readline()
    assert "has no server" in " ".join(host.text("channels", status=1).split())
    server = host.start("channel", "serve", "c", "--", "grep", "-v", "bad")
    assert host.end(caller) == b"abc\ndef\n"
    assert host.run("channel", "call", "c", "good", "bad", "never", status=1) == b"good\n"
    server.terminate()
    host.end(server)
    assert "status 1" in host.said
    server = host.start("channel", "serve", "c", "--whole", "--count", 1, "cat")
    request = os.urandom(1 << 20) + b"\n"
    assert host.run("channel", "call", "c", "--whole", feed=request) == request
    host.end(server)


@case
def a_request_under_way_is_no_fault(host):
    server = host.start("channel", "serve", "c", "sleep", 600)
    caller = host.start("channel", "call", "c", "--wait", 1, "work")
    channel = host.channel("c", lambda one: one["received"] == 1 and one["waits_ns"] > 2e9)
    assert channel["held_ns"] == 0 and "fault" not in channel, channel
    assert re.search(rf"server +petal +{server.pid} .* works", host.text("channels", "c"))
    server.send_signal(signal.SIGSTOP)
    assert f"suspended server petal (PID {server.pid})" in \
        host.channel("c", lambda one: "fault" in one)["fault"]
    server.send_signal(signal.SIGINT)
    server.send_signal(signal.SIGCONT)
    host.end(server, 130)
    host.run("channel", "serve", "c", "--count", 1, "rev")
    assert host.end(caller) == b"krow\n"


def check_metrics(host, holder):
    text = host.run("channels", "--metrics", status=1).decode()
    labels = f'folder="{host.folder}",channel="q"'
    assert f"\npetal_channel_readers{{{labels}}} 1\n" in text, text
    assert f'_holder_seconds{{{labels},program="petal",pid="{holder.pid}",' in text, text
    if shutil.which("promtool"):
        subprocess.run(["promtool", "check", "metrics"], input=text.encode(), check=True)
    names = set(re.findall(r"# TYPE petal_channel_(\w+)", text))
    rules = (ROOT / "docs/operating/monitoring.md").read_text()
    assert set(re.findall(r"expr: .*petal_channel_(\w+)", rules)) <= names
    manual = (ROOT / "fabric/man/petal.1.scd").read_text()
    assert names <= set(re.findall(r"\w+", manual[manual.index("\n# CHANNELS"):]))
    if not pathlib.Path(PETAL).with_name("petal-metrics").exists():
        return
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    for more, running in (["--channels"], None), (["--dir", "none"], 0):
        server = host.start("metrics", "--listen", address, *more)
        assert server.stdout.readline(), server.stderr.read()
        samples = metrics.check(metrics.fetch(address))
        assert samples[f"petal_channel_held_seconds{{{labels}}}"] >= 2
        assert samples[f'petal_channel_time_seconds{{{labels},quantile="0.5"}}'] > 0
        assert samples.get("petal_node_running") == running
        server.terminate()
        host.end(server)


def keys_of(value):
    if isinstance(value, dict):
        return set(value).union(*map(keys_of, value.values()))
    return set().union(*map(keys_of, value)) if isinstance(value, list) else set()


@case
def the_program_that_holds_a_channel_up_is_named(host):
    receiver = host.start("channel", "receive", "q", "--size", "4K", "sleep", 600)
    host.run("channel", "send", "q", "--size", "4K", "first")
    host.channel("q", lambda one: one["received"] == 1)
    sender = host.start("channel", "send", "q", *range(1000))
    assert f"{receiver.pid}".encode() in sender.stderr.readline()
    channel = host.channel("q", lambda one: "fault" in one)
    assert channel["holder"]["pid"] == receiver.pid and channel["depth"] > 10, channel
    manual = (ROOT / "fabric/man/petal.1.scd").read_text()
    assert not [key for key in keys_of(host.look()) if f"_{key}_" not in manual]
    for command in ["channels"], ["top", "--once", "--channels"]:
        text = host.text(*command, status=1)
        assert re.search(r"^q +queue +0 +\d+ +0 .* petal > petal$", text, re.M), text
        assert f"by the receiver petal (PID {receiver.pid})" in " ".join(text.split())
    check_metrics(host, receiver)
    host.run("channel", "remove", "q", status=1)
    sender.send_signal(signal.SIGINT)
    host.end(sender, 130)
    assert f"messages sent so far: {channel['sent'] - 1}\n" in host.said
    receiver.terminate()
    host.end(receiver, 143)
    host.run("channels")
    assert host.text("channel", "remove", "q").endswith(f": {channel['sent']}\n")
    assert not list(host.folder.glob("*"))
    host.run("channel", "remove", "q", status=1)


@case
def folders_and_odd_files_are_told_apart(host):
    other, long = host.base / ("o\033" + "o" * 120), "n" * 100
    for name, folder in ("q", host.folder), ("q", other), (long, host.folder):
        host.run("channel", "send", name, "--folder", folder, "one")
    (host.folder / "notes.txt").write_text("words\n" * 2000)
    os.mkfifo(host.folder / "fifo")
    both = "--folder", host.folder, "--folder", other, "--folder", f"{other}/."
    assert [(one["folder"], one["name"]) for one in host.look(*both)["channels"]] == \
        [(str(host.folder), long), (str(host.folder), "q"), (str(other), "q")]
    text = host.text("channels", *both)
    assert len(re.findall(r"^in .*:\n", text, re.M)) == 2 and "\033" not in text, text
    assert f"\n{long}\n" in text and len(re.findall(" is no channel\n", text)) == 2, text
    assert host.text("channels", "q", *both).count("\ndepth     1;") == 2
    host.text("channels", long)
    host.run("channels", "notes.txt", status=1)
    host.run("channels", "missing", status=1)
    host.run("channels", "--folder", "missing", status=1)
    with open(host.folder / long, "r+b") as file:
        file.seek(8)
        file.write((0x43480001).to_bytes(4, sys.byteorder))  # the layout of release 0.2.0
    assert "0.2.0: no counters\n" in host.text("channels")
    os.truncate(host.folder / "q", 4096)
    assert re.search(r"^q +is damaged", host.text("channels", status=1), re.M)


@case
def root_sees_the_default_folders_of_all_users(host):
    if os.geteuid() != 0:
        return
    del host.env["PETAL_CHANNEL_DIR"]
    name = host.base.name
    folders = [f"/dev/shm/petalith.{4000000000 + 2 * os.getpid() + user}" for user in (0, 1)]
    try:
        for folder in folders:
            host.run("channel", "send", name, "--folder", folder, "one")
        assert [one["folder"] for one in host.look(name)["channels"]] == folders
    finally:
        for folder in folders:
            shutil.rmtree(folder, ignore_errors=True)


@case
def a_search_finds_the_folders_of_running_programs(host):
    def found(process):
        return [one["folder"] for one in host.look("--all", "searched")["channels"]
                if any(program["pid"] == process.pid for program in one["programs"])]

    plain = host.start("channel", "receive", "searched", "--folder", "my folder")
    assert until("the folder is found", lambda: found(plain)) == [str(host.base / "my folder")]
    assert not host.look()["channels"]
    if subprocess.run(["unshare", "--mount", "true"], stderr=DEVNULL).returncode == 0:
        (host.base / "private").mkdir()
        apart = host.start("channel", "receive", "searched", "--folder", "private/in", before=(
            "unshare", "--mount", "sh", "-c", 'mount -t tmpfs none private && exec "$@"', "sh"))
        assert until("the private folder is found",
                     lambda: found(apart)) == [f"/proc/{apart.pid}/root{host.base}/private/in"]
        jailed = host.start("channel", "receive", "searched", "--folder", str(host.base / "cell"),
                            before=("unshare", "--mount", "sh", "-c",
                                    'mount --rbind / /mnt && exec chroot /mnt "$@"', "sh"))
        assert until("the folder in a chroot is found",
                     lambda: found(jailed)) == [str(host.base / "cell")]


@case
def wrong_arguments_get_one_sentence(host):
    for words in ("", "sned q", "send", "send a/b x", "send q --count 0", "send q --timeout -1",
                  "send q --timeout nan", "send q --size 2G", "send q --nodes 0,", "serve q",
                  "send q --wait 257", "send q --replay", "receive q --file x", "remove",
                  "send q --file x y", "send q --arena many"):
        host.run("channel", *words.split(), status=2)
        assert host.said.count("\n") == 1, (words, host.said)
    for words in "channels a b", "channels --json --metrics", "top --channels --dir x":
        host.run(*words.split(), status=2)
    assert not list(host.folder.glob("*"))


def a_small_screen_shows_the_fullest_channels(host):
    for number in range(12):
        host.run("channel", "send", f"q{number}", *["x"] * (number + 1))
    terminal = top.Terminal(["env", f"PETAL_CHANNEL_DIR={host.folder}", PETAL, "top", "--channels"],
                            8, 100)
    lines = terminal.until("... and 8 more")
    assert [line.split()[0] for line in lines[2:6]] == ["q8", "q9", "q10", "q11"], lines
    terminal.press(b"q")
    assert terminal.state(0) == 0
    # A node of this machine would add its own faults.
    if not os.path.exists("/var/lib/petalith"):
        assert host.text("top", "--once").startswith("CHANNEL ")


def run(function):
    with tempfile.TemporaryDirectory(prefix="petal-test-", dir="/dev/shm") as base:
        host = Host(os.path.realpath(base))
        try:
            function(host)
        finally:
            host.close()


def main():
    def is_chosen(function):
        return function.__name__ in sys.argv[2:] or len(sys.argv) == 2

    # This case forks, so it runs before there are threads.
    if is_chosen(a_small_screen_shows_the_fullest_channels):
        run(a_small_screen_shows_the_fullest_channels)
    # Most of the time goes by in waits of two seconds.
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(run, filter(is_chosen, CASES)))


if __name__ == "__main__":
    main()
