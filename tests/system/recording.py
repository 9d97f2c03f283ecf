"""Records and replays channels as users do. mcap.sh runs the case that needs @mcap/core.

    recording.py PETAL [CASE]...
"""
import concurrent.futures
import ctypes
import json
import os
import signal
import struct
import subprocess
import sys
import time
import zlib

from channel_commands import LIMIT_S, ROOT, run
from checks import until

MAGIC = b"\x89MCAP0\r\n"
QUOTE = b"[('side','|u1'),('','|V7'),('price','<f8')]"
BEGIN_NS = 1_800_000_000 * 10**9  # 2027-01-15T08:00:00Z
CASES = []


def case(function):
    CASES.append(function)
    return function


def sized(data):
    return struct.pack("<I", len(data)) + data


def record(opcode, *fields):
    return struct.pack("<BQ", opcode, sum(map(len, fields))) + b"".join(fields)


def compress(method, data):
    out, size = ctypes.create_string_buffer(len(data) + 4096), ctypes.c_size_t
    if method == b"zstd":
        length = ctypes.CDLL("libzstd.so.1").ZSTD_compress(
            out, size(len(out)), data, size(len(data)), 3)
    elif method == b"lz4":
        length = ctypes.CDLL("liblz4.so.1").LZ4F_compressFrame(
            out, size(len(out)), data, size(len(data)), None)
    else:
        return data
    return out.raw[:length]


def foreign(host, name, messages, method=b"", topic=b"/market/quotes"):
    """A file of another tool, without a summary. A message is (seconds, price)."""
    data = record(3, b"\1\0", sized(b"Quote"), sized(b"struct"), sized(QUOTE))
    data += record(4, b"\0\0\1\0", sized(topic), sized(b"struct"), sized(b""))
    times = [BEGIN_NS + int(seconds * 1e9) for seconds, _ in messages]
    for at, (_, price) in zip(times, messages):
        data += record(5, struct.pack("<HIQQB7xd", 0, 0, at, at, 1, price))
    packed = compress(method, data)
    chunk = record(6, struct.pack("<QQQI", times[0], times[-1], len(data), zlib.crc32(data)),
                   sized(method), struct.pack("<Q", len(packed)), packed)
    (host.base / name).write_bytes(MAGIC + record(1, sized(b""), sized(b"")) + chunk
                                   + record(15, bytes(4)) + record(2, bytes(20)) + MAGIC)


def recorder(host, name, *words, **options):
    process = host.start("channel", "record", name, *words, **options)
    until("the recorder is ready", (host.base / name).exists)
    return process


def stop(host, process, status=0):
    process.send_signal(signal.SIGINT)
    return host.end(process, status).decode()


def info(host, name):
    return json.loads(host.run("channel", "info", "--json", name))


def counts(host, name):
    return {each["name"]: (each["messages"], each["lost"]) for each in info(host, name)["channels"]}


def replayed(host, name, channel, count, *words, status=0):
    player = host.start("channel", "replay", name, "--wait", 1, *words)
    lines = host.run("channel", "subscribe", channel, "--count", count)
    assert f"replayed {count} messages".encode() in host.end(player, status)
    return lines


def prices(lines):
    return [json.loads(line)["price"] for line in lines.splitlines()]


def checked_chunks(host, name):
    """Returns the lengths of a file's chunks. zlib checks them, because petal would share a bug."""
    data, at, lengths = (host.base / name).read_bytes(), 8, []
    while at < len(data) - 8:
        opcode, length = struct.unpack_from("<BQ", data, at)
        if opcode == 6:
            size, crc = struct.unpack_from("<QI", data, at + 25)
            assert zlib.crc32(data[at + 49:at + 49 + size]) == crc, (at, size)
            lengths.append(size)
        at += 9 + length
    return lengths


def numbers(count):
    return b"".join(b"%d\n" % number for number in range(count))


@case
def a_replay_repeats_each_message_of_a_lossless_recording(host):
    process = recorder(host, "a.mcap", "ticks", "frames", "--lossless", umask=0)
    frame = os.urandom(3 << 20)
    assert (host.base / "a.mcap").stat().st_mode & 0o777 == 0o600
    host.run("channel", "publish", "ticks", feed=numbers(30000))
    host.run("channel", "publish", "frames", "--whole", feed=frame)
    assert "a.mcap: 30001 messages in " in stop(host, process)
    assert counts(host, "a.mcap") == {"ticks": (30000, 0), "frames": (1, 0)}
    assert max(checked_chunks(host, "a.mcap")) > len(frame)
    assert abs(info(host, "a.mcap")["first_ns"] / 1e9 - time.time()) < 10 * LIMIT_S
    assert replayed(host, "a.mcap", "ticks", 30000, "ticks", "--rate", "max") == numbers(30000)
    assert replayed(host, "a.mcap", "b", 1, "f*", "--rename", "frames=b", "--rate", "max") \
        == frame + b"\n"
    sleeper = host.start("channel", "subscribe", "ticks")
    host.channel("ticks", lambda channel: channel["readers"])
    sleeper.send_signal(signal.SIGSTOP)
    host.run("channel", "replay", "a.mcap", "ticks", "--rate", "max", "--timeout", 0.1, status=1)
    assert f"PID {sleeper.pid}" in host.said, host.said
    host.run("channel", "record", "a.mcap", "ticks", status=1)
    assert "never overwritten" in host.said and info(host, "a.mcap")["messages"] == 30001


@case
def a_pattern_finds_later_channels_and_leaves_queues_alone(host):
    host.run("channel", "send", "cam.jobs", "job")
    process = recorder(host, "a.mcap", "cam.*", "--count", 2)
    for name in "other", "cam.left":
        publisher = host.start("channel", "publish", name, stdin=subprocess.PIPE)
        publisher.stdin.write(b"one\ntwo\n")
        publisher.stdin.flush()
    host.end(process)
    assert counts(host, "a.mcap") == {"cam.left": (2, 0)}
    host.run("channel", "record", "b.mcap", "cam.jobs", status=1)
    assert not (host.base / "b.mcap").exists()


@case
def a_suspended_recorder_holds_up_nobody_and_counts_its_losses(host):
    process = recorder(host, "a.mcap", "ticks")
    process.send_signal(signal.SIGSTOP)
    host.run("channel", "publish", "ticks", feed=numbers(50000))
    process.send_signal(signal.SIGCONT)
    stop(host, process, 1)
    said, (messages, lost) = host.said, counts(host, "a.mcap")["ticks"]
    assert lost > 0 and messages + lost == 50000 and f"{lost} messages were lost" in said


@case
def channels_are_merged_by_the_time_of_their_sends(host):
    process = recorder(host, "a.mcap", "x", "y", "--times")
    process.send_signal(signal.SIGSTOP)
    for number, name in enumerate("yxyyx"):
        host.run("channel", "publish", name, number)
    process.send_signal(signal.SIGCONT)
    stop(host, process)
    assert replayed(host, "a.mcap", "x", 5, "--rename", "y=x", "--rate", "max") == numbers(5)


@case
def a_killed_recorder_leaves_its_whole_messages(host):
    process = recorder(host, "a.mcap", "ticks")
    host.run("channel", "publish", "ticks", feed=numbers(9))
    until("the messages are in the file", lambda: info(host, "a.mcap")["messages"] == 9)
    process.kill()
    whole = (host.base / "a.mcap").read_bytes()
    end = whole.rindex(struct.pack("<BQ", 5, 23)) + 32
    for length, count in (len(whole), 9), (end + 4, 9), (end - 1, 8), (end - 30, 8):
        (host.base / "cut.mcap").write_bytes(whole[:length])
        assert replayed(host, "cut.mcap", "b", count, "--rename", "ticks=b",
                        status=int(length < len(whole))) == numbers(count)
        assert "cut off" in host.said


@case
def a_file_that_cannot_grow_keeps_its_whole_messages(host):
    process = recorder(host, "a.mcap", "ticks")
    subprocess.run(["prlimit", f"--pid={process.pid}", "--fsize=5000"], check=True)
    host.run("channel", "publish", "ticks", feed=numbers(1000))
    host.end(process, 1)
    assert "cannot write a.mcap: File too large" in host.said
    count = info(host, "a.mcap")["messages"]
    assert count > 20 and replayed(host, "a.mcap", "ticks", count, status=1) == numbers(count)


@case
def types_survive_a_replay_and_a_recording(host):
    foreign(host, "a.mcap", [(0, 1.5), (0, 2.5)])
    process = recorder(host, "b.mcap", "market.quotes", "--count", 2)
    host.run("channel", "replay", "a.mcap")
    assert "Quote" in host.end(process).decode()
    assert prices(replayed(host, "b.mcap", "market.quotes", 2)) == [1.5, 2.5]


@case
def a_replay_keeps_its_pace_and_its_limits(host):
    foreign(host, "a.mcap", [(0, 0), (3600, 1), (7200, 2), (7200.3, 3), (9000, 4)], topic=b"q@n9")
    for words, expected, least_s in [
            (["--rate", 30000], [0, 1, 2, 3, 4], 0.3),
            (["--from", 7200, "--duration", 1], [2, 3], 0.3),
            (["--from", "2027-01-15T09:00:00Z", "--rate", "max", "--count", 2], [1, 2], 0)]:
        begin = time.monotonic()
        assert prices(replayed(host, "a.mcap", "q", len(expected), *words)) == expected
        assert time.monotonic() - begin >= least_s
    player = host.start("channel", "replay", "a.mcap", "--wait", 1)
    host.run("channel", "subscribe", "q", "--count", 1)
    player.send_signal(signal.SIGINT)
    assert b"replayed 1 messages" in host.end(player, 128 + signal.SIGINT)
    for words in ["--from", 9001], ["--rate", 0], ["--rename", "r=s"], ["--newest"]:
        host.run("channel", "replay", "a.mcap", *words, status=2)


@case
def compressed_files_are_read_and_bad_ones_refused(host):
    for method in b"zstd", b"lz4":
        foreign(host, "a.mcap", [(0, number) for number in range(500)], method)
        assert prices(replayed(host, "a.mcap", "market.quotes", 500)) == list(range(500))
    foreign(host, "brotli.mcap", [(0, 1)], b"brotli")
    foreign(host, "a.mcap", [(0, 1)])
    (host.base / "bit.mcap").write_bytes((host.base / "a.mcap").read_bytes().replace(b"Qu", b"Qv"))
    (host.base / "text").write_text("this is no recording")
    for name, text in ("brotli.mcap", "expected zstd"), ("bit.mcap", "checksum"), ("text", "MCAP"):
        host.run("channel", "replay", name, status=1)
        assert text in host.said and host.said.count("\n") == 1, host.said


def plain_file(host, name, chunks, declarations=None):
    """Each chunk is a list of (channel, seconds, payload). A tuple is a message on its own."""
    def message(channel, seconds, payload):
        at = BEGIN_NS + round(seconds * 1e9)
        return record(5, struct.pack("<HIQQ", channel, 0, at, at), payload)

    data = declarations or b"".join(
        record(4, struct.pack("<HH", number, 0), sized(topic), sized(b""), sized(b""))
        for number, topic in enumerate([b"imu", b"gps"]))
    for chunk in chunks:
        if isinstance(chunk, tuple):
            data += message(*chunk)
            continue
        body = b"".join(message(*each) for each in chunk)
        times = [BEGIN_NS + round(each[1] * 1e9) for each in chunk]
        data += record(6, struct.pack("<QQQI", min(times), max(times), len(body), 0), sized(b""),
                       struct.pack("<Q", len(body)), body)
    (host.base / name).write_bytes(MAGIC + record(1, sized(b""), sized(b"")) + data
                                   + record(15, bytes(4)) + record(2, bytes(20)) + MAGIC)


def schemas(host, name):
    data, at, found = (host.base / name).read_bytes(), 8, set()
    while at < len(data) - 8:
        opcode, length = struct.unpack_from("<BQ", data, at)
        rest, fields = data[at + 11:at + 9 + length], []
        while opcode == 3 and rest:
            end = 4 + struct.unpack_from("<I", rest)[0]
            fields, rest = [*fields, rest[4:end]], rest[end:]
        found |= {tuple(fields)} - {()}
        at += 9 + length
    return found


@case
def a_replay_sorts_any_valid_file_by_time(host):
    def each(channel, order):
        return [(channel, number / 100, b"%d" % number) for number in order]

    plain_file(host, "a.mcap", [each(0, range(0, 40, 4)), each(1, range(37, 0, -4)),
                                *each(0, range(38, 0, -4))])
    plain_file(host, "b.mcap", [each(1, range(3, 40, 4))])
    for words, count in ([], 40), (["--duration", 0.195], 20):
        assert replayed(host, "a.mcap", "imu", count, "b.mcap", "--rename", "gps=imu",
                        *words) == numbers(count)


@case
def a_damaged_summary_is_not_trusted(host):
    process = recorder(host, "a.mcap", "prices", "--count", 2)
    host.run("channel", "publish", "prices", 0, 1)
    host.end(process)
    whole = (host.base / "a.mcap").read_bytes()
    start = struct.unpack("<Q", whole[-28:-20])[0]
    for at in whole.index(b"prices", start) + 2, start + 2:
        (host.base / "b.mcap").write_bytes(whole[:at] + bytes([whole[at] ^ 2]) + whole[at + 1:])
        assert replayed(host, "b.mcap", "prices", 2) == numbers(2)


@case
def schemas_have_the_encodings_of_the_specification(host):
    types = [(b"Int32", b"ros2msg", b"int32 data", b"cdr"), (b"Idl", b"ros2idl", b"module", b"cdr"),
             (b"Order", b"", b"", b"flatbuffer")]
    plain_file(host, "a.mcap", [(number, 0, b"x") for number in range(3)], b"".join(
        record(3, struct.pack("<H", number + 1), sized(name), sized(label), sized(schema))
        + record(4, struct.pack("<HH", number, number + 1), sized(name), sized(encoding),
                 sized(b""))
        for number, (name, label, schema, encoding) in enumerate(types)))
    process = recorder(host, "b.mcap", "Int32", "Idl", "Order", "--count", 3)
    host.run("channel", "replay", "a.mcap")
    host.end(process)
    assert schemas(host, "b.mcap") == {types[0][:3]}
    assert {each["type"] for each in info(host, "b.mcap")["channels"]} == {"Int32", "Idl", "Order"}


@case
def a_pattern_counts_what_it_misses_of_later_channels(host):
    process = recorder(host, "a.mcap", "feed.*", "--lossless")
    process.send_signal(signal.SIGSTOP)
    host.run("channel", "publish", "feed.brief", "gone")
    publisher = host.start("channel", "publish", "feed.long", stdin=subprocess.PIPE)
    publisher.stdin.write(numbers(30000))
    publisher.stdin.flush()
    host.channel("feed.long", lambda channel: channel["sent"] == 30000)
    process.send_signal(signal.SIGCONT)
    stop(host, process, 1)
    assert "not recording feed.brief: it has ended" in host.said, host.said
    assert {each["name"] for each in info(host, "a.mcap")["channels"] if each["has_gap"]} \
        == {"feed.brief"}
    messages, lost = counts(host, "a.mcap")["feed.long"]
    assert lost > 0 and messages + lost == 30000


@case
def a_recording_begins_with_the_last_values(host):
    publisher = host.start("channel", "publish", "quotes", "--keys", 9, "--key-bytes", 1,
                           stdin=subprocess.PIPE)
    publisher.stdin.write(b"a1\nb1\na2\n")
    publisher.stdin.flush()
    host.channel("quotes", lambda channel: channel["sent"] == 3)
    assert host.run("channel", "subscribe", "quotes", "--latest", "--count", 2) == b"b1\na2\n"
    host.run("channel", "record", "a.mcap", "quotes", "--count", 2)
    assert replayed(host, "a.mcap", "b", 2, "--rename", "quotes=b") == b"b1\na2\n"


@case
def a_quiet_key_survives_rotation_and_a_late_start(host):
    def record(name, count):
        process = host.start("channel", "record", "a", "quotes", "--split-size", 1,
                             "--count", count)
        until("the recorder is ready", (host.base / name).exists)
        return process

    def replay(count, *words):
        return replayed(host, words[0], "b", count, *words[1:], "--rename", "quotes=b",
                        "--rate", "max").split()

    holder = host.start("channel", "subscribe", "quotes")
    process = record("a.000001.mcap", 6)
    sent = [b"a1", b"c1", b"b1", b"c", b"b1", b"b2"]
    host.run("channel", "publish", "quotes", "--keys", 3, "--key-bytes", 1, "--wait", 2,
             *(each.decode() for each in sent))
    host.end(process)
    host.end(record("a.000007.mcap", 2))
    stop(host, holder, None)
    names = sorted(path.name for path in host.base.glob("a.*"))
    assert len(names) == 8, names
    assert replay(6, *names) == sent
    assert replay(3, names[5]) == [b"a1", b"b1", b"b2"]
    first_ns, from_ns = (info(host, names[at])["first_ns"] for at in (0, 5))
    assert replay(3, *names, "--from", f"{(from_ns - first_ns) / 1e9:.9f}") == [b"a1", b"b1", b"b2"]
    assert all(counts(host, name)["quotes"][1] == 0 for name in names)


@case
def the_recorder_rotates_its_files(host):
    def files(name, *words):
        process = host.start("channel", "record", f"{name}.mcap", "ticks", "--lossless", *words)
        until("the recorder is ready", (host.base / f"{name}.000001.mcap").exists)
        host.run("channel", "publish", "ticks", feed=numbers(20000))
        stop(host, process)
        return sorted(path.name for path in host.base.glob(f"{name}.*"))

    names = files("all", "--split-size", "100K")
    assert len(names) > 5 and not any(info(host, name)["is_cut"] for name in names)
    assert replayed(host, names[0], "ticks", 20000, *names[1:], "--rate", "max") == numbers(20000)
    names = files("last", "--split-size", "100K", "--keep", 2)
    count = sum(info(host, name)["messages"] for name in names)
    assert len(names) == 2 and numbers(20000).endswith(
        replayed(host, names[0], "ticks", count, names[1], "--rate", "max"))
    process = host.start("channel", "record", "t", "ticks", "--split-time", "1ms", "--count", 2)
    until("the recorder is ready", (host.base / "t.000001.mcap").exists)
    host.run("channel", "publish", "ticks", 0)
    until("the message is in the file", lambda: info(host, "t.000001.mcap")["messages"])
    host.run("channel", "publish", "ticks", 1)
    host.end(process)
    assert counts(host, "t.000002.mcap") == {"ticks": (1, 0)}
    for words in ["--keep", 2], ["--split-size", 0], ["--split-time", "soon"]:
        host.run("channel", "record", "b.mcap", "ticks", *words, status=2)


@case
def split_files_keep_the_order_of_a_publisher(host):
    publisher = host.start("channel", "publish", "quotes", "--keys", 99, "--key-bytes", 2,
                           stdin=subprocess.PIPE)
    lines = b"".join(b"%02d=\n" % number for number in range(20))
    publisher.stdin.write(lines)
    publisher.stdin.flush()
    host.channel("quotes", lambda channel: channel["sent"] == 20)
    # The last values all get the time at which the recording begins, and each has its own file.
    host.run("channel", "record", "a.mcap", "quotes", "--split-size", 1, "--count", 20)
    names = sorted((path.name for path in host.base.glob("a.*")), reverse=True)
    files = [json.loads(line) for line in host.run("channel", "info", "--json", *names).split()]
    assert len(files) == 20
    assert all(older["last_ns"] < newer["first_ns"] for newer, older in zip(files, files[1:]))
    assert replayed(host, names[0], "b", 20, *names[1:], "--rename", "quotes=b") == lines
    assert host.run("channel", "info", "none", names[0], status=1).startswith(names[0].encode())


@case
def a_restarted_recorder_continues_the_numbers(host):
    def names():
        return sorted(path.name for path in (host.base / "d").iterdir())

    (host.base / "d").mkdir()
    others = ["a.000001.mcap.gz", "a.1.mcap", "a.b.000050.mcap", "a.mcap"]
    for name in "a.000002.mcap", "a.000008.mcap", "a.000009.mcap", *others:
        (host.base / "d" / name).touch()
    words = "channel", "record", "d/a.mcap", "ticks", "--split-size", 1, "--keep", 3, "--count", 2
    process = host.start(*words)
    until("the oldest file is deleted", lambda: "a.000002.mcap" not in names())
    assert names() == sorted(["a.000008.mcap", "a.000009.mcap", "a.000010.mcap", *others])
    host.run(*words, status=1)
    assert "still writing d/a.000010.mcap" in host.said, host.said
    host.run("channel", "publish", "ticks", 0, 1)
    host.end(process)
    assert "2 messages went to 2 files" in host.said, host.said
    assert names() == sorted(["a.000009.mcap", "a.000010.mcap", "a.000011.mcap", *others])


@case
def a_replay_keeps_last_values_for_as_long_as_they_fit(host):
    process = recorder(host, "a.mcap", "quotes", "--count", 3)
    host.run("channel", "publish", "quotes", "--keys", 2, "--key-bytes", 1, "a1", "b1", "a2")
    host.end(process)
    holder = host.start("channel", "subscribe", "quotes")
    host.run("channel", "replay", "a.mcap", "--wait", 1)
    assert host.run("channel", "subscribe", "quotes", "--latest", "--count", 2,
                    "--timeout", LIMIT_S // 2) == b"b1\na2\n"
    stop(host, holder, None)
    process = recorder(host, "b.mcap", "quotes", "--count", 2)
    host.run("channel", "publish", "quotes", "c1", "d1")
    host.end(process)
    assert replayed(host, "a.mcap", "quotes", 5, "b.mcap", "--rate", "max").split() \
        == [b"a1", b"b1", b"a2", b"c1", b"d1"]
    assert "without last values" in host.said, host.said
    assert replayed(host, "a.mcap", "quotes", 3, "--shared") == b"a1\nb1\na2\n"


def the_makers_library_agrees(host):
    def check(name):
        return json.loads(subprocess.check_output(
            [os.environ["NODE"], ROOT / "tests/system/mcap/check.cjs", name, "copy.mcap"],
            cwd=host.base, timeout=LIMIT_S))

    stop(host, recorder(host, "empty.mcap", "silent"))
    assert check("empty.mcap") == []
    foreign(host, "quotes.mcap", [(0, 1.5)])
    process = recorder(host, "a.mcap", "ticks", "market.quotes", "frames", "--lossless")
    host.run("channel", "publish", "ticks", feed=numbers(10000))
    host.run("channel", "replay", "quotes.mcap")
    host.run("channel", "publish", "frames", "--whole", feed=bytes(300000))
    stop(host, process)
    assert check("a.mcap") == [*(["ticks", each.hex()] for each in numbers(10000).split()),
                               ["market.quotes", struct.pack("<B7xd", 1, 1.5).hex()],
                               ["frames", "00" * 300000]]
    assert info(host, "copy.mcap") == info(host, "a.mcap")
    assert replayed(host, "copy.mcap", "ticks", 10000, "ticks", "--rate", "max") == numbers(10000)


with concurrent.futures.ThreadPoolExecutor(4) as pool:
    list(pool.map(run, [globals()[name] for name in sys.argv[2:]] or CASES))
