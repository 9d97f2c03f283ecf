"""The tables of the pages. Each function yields the heading, and then the lines of its table."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Iterator

from cells import (CPU_US, MILLIONS, P99_US, RATE, RATIO, SHARE, US, Sheet, Show, noted, number,
                   paragraph, scaled, way)
from runs import COUNTS, HOSTS_CASES, Row, Run

Lines = Iterator[list[str]]
TABLES: dict[str, Callable[[Sheet], Lines]] = {}


def table(function: Callable[[Sheet], Lines]) -> Callable[[Sheet], Lines]:
    TABLES[function.__name__] = function
    return function


def machines(sheet: Sheet) -> dict[str, Row]:
    return {name: line["machine"] for name, run in sheet.results.items() for line in run.lines
            if "machine" in line}


def all_of(sheet: Sheet, form: str) -> str:
    """Runs that were resumed may differ in their day or commit, so this names each value."""
    values = {form.format_map(host): None for host in machines(sheet).values()}
    return "; ".join(values) or "unknown"


def versions(sheet: Sheet) -> str:
    return "; ".join({row["version"]: None for run in sheet.results.values() for row in run.lines
                      if row.get("peer") and row["n"] and not re.match("Linux|$", row["version"])})


@table
def machine(sheet: Sheet) -> Lines:
    busy = [f"`{name}`" for name, host in machines(sheet).items() if host["busy"]]
    seconds = sum(run.seconds for run in sheet.results.values())
    yield ["", ""]
    yield ["machine", all_of(sheet, "{cpus} CPUs of {cpu}, Linux {kernel}")]
    yield ["disk", f"{sheet.disk}, shared by all nodes"]
    yield ["run",
           f"{all_of(sheet, '{date:.10}')}, commit {all_of(sheet, '{commit}')}, {seconds:.0f} s"]
    yield ["other programs", f"used the CPUs at the start of {', '.join(busy)}" if busy
           else "used less than a quarter of the CPUs at the start of each run"]
    yield ["other systems", versions(sheet) or "none"]


def beside(sheet: Sheet, case: str, ours: str, other: str) -> list[str]:
    """Returns the figures of a channel and of another way, their ratio, and the floor's figure."""
    show = scaled("msgs_per_s", 1e6, " million/s") if case in ("senders", "batch") \
        else scaled("p50_ns", 1e3, " us")
    ratio = noted(rf"against {other}: \w+ x ([\d.]+ \(.*?\))")
    return [sheet.cell(how, "peers", case=case, impl=impl)
            for how, impl in ((show, ours), (show, other), (ratio, ours), (show, "bare-ring"))]


def quotient(ours: str, theirs: str) -> str:
    """Divides two times. Each is followed by its ratio to one baseline, and these give the range.

    The median ratios would mislead: if the baseline has two speeds, each may belong to another one.
    """
    found = [[float(part) for part in re.findall(r"\d+(?:\.\d+)?", cell)]
             for cell in (ours, theirs)]
    if any(len(parts) != 4 or min(parts) == 0 for parts in found):
        return "no figure"
    (median, _, low, high), (other, _, other_low, other_high) = found
    return f"{median / other:.2f} ({low / other_high:.2f} to {high / other_low:.2f})"


RPC_PEERS = (("Unix socket", "af_unix"), ("TCP", "tcp"),
             ("gRPC stream, Unix socket", "grpc-stream-unix"),
             ("gRPC stream, TCP", "grpc-stream-tcp"), ("gRPC unary, Unix socket", "grpc-unix"),
             ("gRPC unary, TCP", "grpc-tcp"))


@table
def headline(sheet: Sheet) -> Lines:
    """The README's first table: each recommended interface beside the best measured peer."""
    yield ["work", "Petalith", "best peer", "Petalith / peer"]
    for title, case, impl in (("channel: round trip, spinning", "echo", "queue"),
                              ("channel: one way at 1,000 a second, spinning", "paced", "queue"),
                              ("channel: stream, default options", "senders", "default")):
        ours, other, ratio, _ = beside(sheet, case, impl, "aeron")
        yield [title, ours, f"Aeron {other}", ratio]

    def sleeping_ns(peer: tuple[str, str]) -> float:
        row = sheet.find("rpc", impl=peer[1], wait="sleep", case="")
        return float(row["p50_ns"]) if row and row["p50_ns"] > 0 else math.inf

    name, best = min(RPC_PEERS, key=sleeping_ns)
    # `rpc` measures the range of each row against the baseline, and not against a peer.
    (ours, ratio), (other, other_ratio) = (
        sheet.cells([scaled("p50_ns", 1e3, " us"), RATIO], "rpc", impl=impl, wait="sleep", case="")
        for impl in ("petal-channel-fd", best))
    yield ["channel: call, both sides sleep", ours, f"{name} {other}",
           quotient(f"{ours} {ratio}", f"{other} {other_ratio}")]


def against(peer: str, measure: str = "rate") -> Show:
    return noted(rf"against {peer}: {measure} x ([\d.]+ \(.*?\))")


def best_peer(sheet: Sheet, run: str, ours: str, others: Iterable[str], case: str,
              measure: str) -> str:
    """Returns the peer over which we have the smallest lead."""
    def lead(peer: str) -> float:
        found = re.match(r"[\d.]+", sheet.cell(against(peer, measure), run, impl=ours, case=case))
        return float(found[0]) * (1 if measure == "rate" else -1) if found else math.inf

    return min(others, key=lead)


@table
def headline_put(sheet: Sheet) -> Lines:
    grpc = against("grpc-tcp", "p50")
    yield ["a put into the memory of three nodes on one host", "time, us", "x a gRPC call"]
    for title, impl, case in (("by shared memory, back to back", MEMORY, "w1"),
                              ("by shared memory, after 1 ms of silence", MEMORY, "pause"),
                              ("over TCP, back to back", NETWORK, "w1")):
        yield [title, *sheet.cells([US, grpc], "puts", impl=impl, case=case, level="mem3")]


@table
def headline_queues(sheet: Sheet) -> Lines:
    rate, time = (RATE, "rate"), (scaled("p50_ns", 1e3, " us"), "p50")
    yield ["put, take and acknowledge from another host", "Petalith", "best peer",
           "Petalith / peer"]
    for title, run, case, impl, suffix, (show, measure) in (
        ("defaults, 64 in flight: a second", "front-default", "default", "disk2", "aof", rate),
        ("defaults, one in flight: time", "front-default", "default-w1", "disk2", "aof", time),
        ("`mem2`, 64 in flight: a second", "front", "w64", "plain", "r3", rate),
        ("`mem2`, one in flight: time", "front-ends", "w1", "plain", "r3", time),
        ("`mem2`, 1 MiB: a second", "front-ends", "1MiB", "plain", "r3", rate),
        ("`mem2`, 1 MiB with TLS: a second", "front-ends", "1MiB-tls", "tls", "tls", rate),
        ("`mem2`, over 20 queues: a second", "front-ends", "queues", "20", "20", rate),
        ("`mem2`, over 100 rings: a second", "spread", "over", "100", "100", rate),
    ):
        names = {f"redis-{suffix}": "Redis", f"valkey-{suffix}": "Valkey"}
        peer = best_peer(sheet, run, f"petal-{impl}", names, case, measure)
        ours, ratio = sheet.cells([show, against(peer, measure)], run, impl=f"petal-{impl}",
                                  case=case)
        yield [title, ours, f"{names[peer]} {sheet.cell(show, run, impl=peer, case=case)}", ratio]


@table
def peers(sheet: Sheet) -> Lines:
    names = {"aeron": "Aeron", "rte_ring": "DPDK's ring", "alone": "without them"}
    yield ["work", "Petalith", "compared with", "its figure", "Petalith / other", "bare ring"]
    for title, case, impl, other in (
        ("round trip", "echo", "queue", "aeron"),
        ("one way, 1,000 a second", "paced", "queue", "aeron"),
        ("the same, with a warm sender", "paced", "warm", "aeron"),
        ("one way, after 100 ms of silence", "silence", "queue", "aeron"),
        ("the same, with a warm sender", "silence", "warm", "aeron"),
        ("one way, 100 channels in a wait set", "hundred", "wait-set", "aeron"),
        ("the same, polled in turn", "hundred", "in-turn", "aeron"),
        ("stream", "senders", "alone", "aeron"),
        ("stream, default options", "senders", "default", "aeron"),
        ("stream beside 199 idle senders", "senders", "idle-199", "alone"),
        ("stream in batches of 32", "batch", "batch-32", "rte_ring"),
    ):
        ours, *rest = beside(sheet, case, impl, other)
        yield [title, ours, names[other], *rest]


@table
def peer_sizes(sheet: Sheet) -> Lines:
    yield ["work", "measure", "Petalith / Aeron"]
    for size, case in (("256 B", "256"), ("1 KiB", "1k"), ("4 KiB", "4k"), ("16 KiB", "16k")):
        yield [f"stream of {size}, spinning", "rate",
               sheet.cell(against("aeron"), "peer-sizes", case=f"stream-{case}", impl="queue")]
    yield ["round trip of 64 B, default options", "time",
           sheet.cell(against("aeron", "p50"), "peer-sizes", case="echo", impl="default")]


@table
def rpc(sheet: Sheet) -> Lines:
    def figures(impl: str, wait: str) -> list[str]:
        return [cell for case in ("", "pause")
                for cell in sheet.cells([US, P99_US, RATIO], "rpc", impl=impl, wait=wait,
                                        case=case)]

    yield ["transport", "wait", "busy, p50", "p99", "x baseline", "pauses, p50", "p99",
           "x baseline"]
    for wait, floor, ours in (
        ("spin", ("baseline: a cache line", "line-floor"), ("channel", "petal-channel")),
        ("sleep", ("baseline: a futex", "futex-floor"),
         ("channel, in poll(2)", "petal-channel-fd")),
    ):
        for title, impl in (floor, ours, *RPC_PEERS):
            yield [title, wait, *figures(impl, wait)]
    yield ["channel, default options", "spin, then sleep", *figures("petal-channel", "sleep")]


@table
def python_calls(sheet: Sheet) -> Lines:
    yield ["64 B there and back in Python", "busy, us", "x the channel", "pauses, us",
           "x the channel"]
    for title, impl in (("a channel, default options", "petalith"),
                        ("`multiprocessing.Pipe`", "pipe"), ("pyzmq over ipc", "pyzmq")):
        yield [title, *(cell for case in ("python", "python-pause")
                        for cell in sheet.cells([US, RATIO], "python-calls", impl=impl, case=case))]


@table
def python_array(sheet: Sheet) -> Lines:
    yield ["a loan of 64 KiB and its receipt in Python", "x the time of a plain view"]
    yield ["as a numpy array", sheet.cell(RATIO, "python-array", impl="array")]


@table
def sleepers(sheet: Sheet) -> Lines:
    yield ["publisher", "system calls for each send"]
    for title, impl in (("`FIXED`", "sleepers-200"), ("`FIXED` and `NO_WAKE`", "no-wake-200")):
        yield [title, sheet.cell(noted(r"([\d.]+) system calls"), "sleepers", impl=impl)]


@table
def recording(sheet: Sheet) -> Lines:
    arrived = noted(r"(\d+) % (\(.*?\)) arrived", r"\1 \2")
    yield ["publisher", "reader", "million sent a second", "x the first row", "arrived, %"]
    for pace, reader, impl in (
        ("flat out", "a spinning subscriber", "subscriber"),
        ("flat out", "the recorder", "recorder"),
        ("flat out", "the recorder, `--lossless`", "no-loss"),
        *(("paced", "the recorder", f"paced-{millions}m") for millions in (1, 2, 5, 10)),
    ):
        rate, ratio, share = sheet.cells([MILLIONS, SHARE, arrived], "recording", impl=impl)
        yield [pace, reader, rate, ratio if impl in ("recorder", "no-loss") else "", share]


@table
def rtt(sheet: Sheet) -> Lines:
    shows = [US, P99_US, RATIO]
    yield ["transport", "spin, p50", "p99", "x baseline", "sleep, p50", "p99", "x baseline"]
    yield ["baseline: a cache line, a futex", *sheet.cells(shows, "rtt", impl="line-floor"),
           *sheet.cells(shows, "rtt", impl="futex-floor")]
    for title, impl in (("Petalith `spsc`", "petal-spsc"), ("UCX", "ucx-shm"),
                        ("iceoryx", "iceoryx"),
                        ("AF_UNIX", "af_unix"), ("TCP", "tcp"), ("ZeroMQ", "zeromq"),
                        ("gRPC, unix socket", "grpc-unix"), ("gRPC, TCP", "grpc-tcp")):
        yield [title, *(cell for wait in ("spin", "sleep")
                        for cell in sheet.cells(shows, "rtt", impl=impl, wait=wait, bytes=8))]


@table
def stream(sheet: Sheet) -> Lines:
    yield ["ring", "messages at once", "millions a second", "time, x memcpy"]
    for title, impl, windows in (("Petalith `spsc`", "petal-spsc", (1, 32)),
                                 ("Petalith `spsc`, indexed", "petal-index", (1, 32)),
                                 ("DPDK `rte_ring`, zero-copy", "rte_ring zc", (1, 32)),
                                 ("Concurrency Kit `ck_ring`", "ck_ring", (1,))):
        for window in windows:
            yield [title, str(window),
                   *sheet.cells([MILLIONS, RATIO], "stream", impl=impl, window=window)]


@table
def fanin(sheet: Sheet) -> Lines:
    yield ["", "1 producer", "4 producers", "16 producers"]
    for title, impl in (("Petalith `mpsc`", "petal-mpsc"), ("CAF", "caf"),
                        ("`rte_ring`", "rte_ring"),
                        ("`ck_ring`", "ck_ring"), ("Erlang", "erlang")):
        yield [title, *(sheet.cell(MILLIONS, "fanin", impl=impl, window=1, producers=producers)
                        for producers in (1, 4, 16))]


@table
def channel(sheet: Sheet) -> Lines:
    us, ns = scaled("p50_ns", 1e3, " us"), scaled("p50_ns", 1, " ns")
    rate = None  # the table "peers" has the rate of a stream
    pipe = "a bare `petal_pipe`"
    yield ["case", "work", "result", "compared with", "ratio of the times"]
    for case, impl, work, show, floor in (
        ("trip", "call-default", "a call of 64 B and its reply, default options", us, pipe),
        ("trip", "call-claim", "the same, written in place; both sides spin", us, pipe),
        ("trip", "call-copy", "the same, copied; both sides spin", us, pipe),
        ("trip", "two-queues", "a queue each way, in place; both sides spin", us, pipe),
        ("epoll", "channel-fd", "64 B there and back; both sleep in epoll", us, "a bare eventfd"),
        ("epoll-busy", "channel-fd", "the same without pauses", us, "a bare eventfd"),
        ("stream", "queue", "64 B through a queue to a spinning reader", rate, pipe),
        ("stream", "pool", "the same through a pool", rate, pipe),
        ("stream", "broadcast", "the same through a broadcast, which may drop", rate, pipe),
        ("stream", "lossless", "the same through a lossless broadcast", rate, pipe),
        ("stream", "pool-3", "a pool with three readers that may sleep", rate, pipe),
        ("stream", "lossless-3", "a lossless broadcast with three such readers", rate, pipe),
        ("large", "call-64m", "a call of 64 MiB; first and last word touched", us,
         "a call of 64 B"),
        ("open", "open-2000", "an open, while a program creates 2,000 channels", us,
         "250 channels"),
        ("language", "c++", "one call in C++; a thread sends and receives 64 B", ns, "C"),
        ("language", "rust", "the same in Rust", ns, "C"),
        ("numpy", "array-64m", "an array of 64 MiB to three subscribers", us, "an array of 64 B"),
    ):
        figure, ratio = sheet.cells([show or us, RATIO], "channel", case=case, impl=impl)
        yield [f"`{case}`", work, figure if show else "", floor, ratio]
    for impl, kind in (("queue", "a queue"), ("lossless", "a lossless broadcast"),
                       ("call", "calls")):
        yield ["`count`", f"all messages of {kind} after the first; both sides spin",
               sheet.cell(lambda row: f"{row['note'].split(';')[0]} in {row['n']:,} messages",
                          "channel", case="count", impl=impl), "", ""]


@table
def actors(sheet: Sheet) -> Lines:
    def times(row: Row) -> str:
        return f"{number(row['p50_ns'] / 1e6)} ({number(row['max_ns'] / 1e6)})"

    yield ["program", "Petalith", "Erlang", "CAF", "the faster of these two, x Petalith"]
    for case in ("fork-join-create", "chameneos", "thread-ring", "big", "ping-pong", "fork-join",
                 "counting", "bank", "radix-sort", "sieve", "trapezoid"):
        yield [case, *(sheet.cell(times, "actors", case=case, impl=impl)
                       for impl in ("petal-sched", "erlang", "caf")),
               sheet.cell(noted(r"takes ([\d.]+) x"), "actors", case=case, impl="petal-sched")]


@table
def requests(sheet: Sheet) -> Lines:
    us = scaled("p50_ns", 1e3, " us")
    yield ["an actor", "Petalith", "distributed Erlang"]
    yield ["asks an actor of another process, with 64 B",
           *(sheet.cell(us, "reach", case="ask", impl=impl) for impl in ("petalith", "erlang"))]


@table
def loans(sheet: Sheet) -> Lines:
    yield ["request", "round trip, us", "x the copy"]
    for title, impl, length in (("a copy of 64 B", "petal-copy", 64),
                                ("a loan of 64 B", "petal-loan", 64),
                                ("a loan of 1 MiB", "petal-loan", 1 << 20),
                                ("a loan of 64 MiB", "petal-loan", 64 << 20)):
        time, ratio = sheet.cells([US, noted(r"([\d.]+) x")], "loan", impl=impl, bytes=length)
        yield [title, time, ratio if impl == "petal-loan" else ""]


@table
def far_loans(sheet: Sheet) -> Lines:
    yield ["work", "compared with", "ratio"]
    for title, other, impl in (("a call beside the stream", "its time alone", "petal-beside-loans"),
                               ("the stream", "the rate of a channel", "petal-loan")):
        yield [title, other, sheet.cell(noted(r"([\d.]+) x"), "far-loan", impl=impl)]


@table
def turns(sheet: Sheet) -> Lines:
    gain = noted(r"against redis-script: rate x ([\d.]+ \([^)]*\))")
    yield ["", "a second", "x a plain queue", "x Redis", "a node's memory for each actor"]
    yield ["a plain queue: put, take and acknowledge",
           sheet.cell(RATE, "turns", impl="petal-local"), "", "", ""]
    for title, impl in (("send, 10,000 actors", "petal-send"), ("ask, 10,000 actors", "petal-ask")):
        yield [title, *sheet.cells([RATE, SHARE, gain], "turns", impl=impl), ""]
    yield ["the same by memory", *sheet.cells([RATE, SHARE], "turns", impl="petal-ask-memory"),
           "", ""]
    yield ["send, a million actors",
           *sheet.cells([RATE, SHARE, gain, noted(r"([\d.]+ KiB) each")], "turns",
                        impl="petal-million")]
    yield ["Redis: a stream, a script and `WAIT`", sheet.cell(RATE, "turns", impl="redis-script"),
           "", "", ""]


@table
def bank(sheet: Sheet) -> Lines:
    ratio = noted(r"rate x ([\d.]+ \([^)]*\))")
    yield ["work", "a second", "median, us", "x the row above"]
    for title, impl in (("one ask at a time", "one-ask"),
                        ("64 asks in flight, over 1,000 actors", "many-actors"),
                        ("the same to one busy actor", "one-actor"),
                        ("64 reads of one field in flight, of small states", "small-state"),
                        ("the same with states of 100 KB", "large-state")):
        is_second = impl in ("one-actor", "large-state")
        yield [title, *sheet.cells([RATE, US], "bank", impl=impl),
               sheet.cell(ratio, "bank", impl=impl) if is_second else ""]


@table
def log(sheet: Sheet) -> Lines:
    shows = [US, P99_US, noted(r" x (\S+ \([^)]*\))")]
    yield ["a record of 64 B at `mem3`", "us", "p99", "ratio", "of"]
    for case, base in (("spinning", "that time to its put's"),
                       ("sleeping", "the time after the put to a wake-up by a pipe")):
        for place in "primary", "backup":
            yield [f"to a {case} reader beside the {place}",
                   *sheet.cells(shows, "log", case=case, impl=f"petal-{place}"), base]
    yield ["a put beside 50 sleeping readers", *sheet.cells(shows, "log", impl="petal-50-readers"),
           "the rate to that without readers"]


@table
def workflows(sheet: Sheet) -> Lines:
    ratio = noted(r"step x ([\d.]+ \([^)]*\))")
    yield ["one step of 1,000 in a row", "us", "bytes", "compared with", "x its time"]
    for title, impl, base in (("a plain turn, which sends the next", "sends", ""),
                              ("`sleep(0)`", "sleep", "the plain turn"),
                              ("`once()` of an async function", "once", "the plain turn"),
                              ("`once()` of a plain function", "thread", "the plain turn"),
                              ("a request with `then=`", "callbacks", ""),
                              ("`ask()`", "ask", "`then=`"),
                              ("`ask()`, in a workflow of 100 steps", "ask-100", "1,000 steps")):
        yield [title, *sheet.cells([US, noted(r"(\d+) bytes a step")], "workflows", impl=impl),
               base, sheet.cell(ratio, "workflows", impl=impl) if base else ""]


@table
def orders(sheet: Sheet) -> Lines:
    yield ["work", "a second", "median, us"]
    for title, run, impl in (("workflows of 3 effects, one at a time", "workflows", "orders-w1"),
                             ("64 at a time", "workflows", "orders-w64"),
                             ("asks of a C actor through a front", "turns-http",
                              "petal-front-library"),
                             ("the same by HTTP", "turns-http", "petal-front-http")):
        yield [title, *sheet.cells([RATE, US], run, impl=impl)]


@table
def default_level(sheet: Sheet) -> Lines:
    ratio = noted(r"rate x ([\d.]+ \([^)]*\))")
    yield ["work", "in flight", "`mem2`, a second", "`disk2`, a second", "`disk2` / `mem2`"]
    for title, run, windows in (("a queue of 256 B messages, from C", "levels", (1, 64, 1024)),
                                ("`bank.py` with 1,000 actors", "bank-levels", (64, 1000))):
        for window in windows:
            yield [title, f"{window:,}", sheet.cell(RATE, run, window=window, level="mem2"),
                   *sheet.cells([RATE, ratio], run, window=window, level="disk2")]


@table
def growth(sheet: Sheet) -> Lines:
    shows = [noted(r"([\d,]+) new actors"), noted(r"([\d.]+ MB) of state"),
             noted(r"grown to (\d+ MiB)"), noted(r"node has (\d+ MB)"),
             noted(r"([\d.]+) bytes for"), scaled("max_ns", 1e9, " s")]
    yield ["actors", "their state", "the ring", "a node's memory", "x the state", "the longest ask"]
    yield sheet.cells(shows, "bank", impl="new-actors")


@table
def takeover(sheet: Sheet) -> Lines:
    shows = [scaled("p50_ns", 1e9, " s"), scaled("max_ns", 1e9, " s"), lambda row: str(row["n"])]
    yield ["failure", "median", "longest", "failures"]
    yield ["the host of the primary and of a worker falls silent; 10,000 actors",
           *sheet.cells(shows, "takeover", case="primary")]
    yield ["the same with a backup's host", *sheet.cells(shows, "takeover-backup", case="backup")]
    yield ["the primary is killed; a million actors",
           *sheet.cells(shows, "takeover-million", case="million")]


@table
def split(sheet: Sheet) -> Lines:
    shows = [scaled("p50_ns", 1e6, " ms"), scaled("max_ns", 1e6, " ms")]
    yield ["the longest ask among 100,000 actors", "median", "longest", "x a failover"]
    yield ["a failover: the primary is killed",
           *sheet.cells(shows, "takeover-split", impl="failover"), ""]
    for title, impl in (("a split: actors that move", "moving-keys"),
                        ("a split: actors that stay", "other-keys")):
        yield [title, *sheet.cells([*shows, RATIO], "takeover-split", impl=impl)]


@table
def nodes(sheet: Sheet) -> Lines:
    def fit(case: str, impl: str) -> str:
        for law in (line["usl"] for line in sheet.lines("nodes") if "usl" in line):
            if (law["case"], law["impl"]) == (case, impl):
                return f"{law['sigma']:.3f}; {law['kappa']:.4f}"
        return ""

    sizes = (3, 5, 7, 9)
    yield ["turns a second", *(f"{size} nodes" for size in sizes), "7 nodes x 3 nodes",
           "USL: sigma; kappa"]
    for title, case, impl, measured in (
            ("asks, a shard for each node", "ask", "petal-shards", sizes),
            ("each turn sends to another actor", "send", "petal-shards", sizes),
            ("asks, a ring without shards", "ask", "petal-one-ring", (3, 7))):
        yield [title,
               *(sheet.cell(RATE, "nodes", case=case, impl=impl, consumers=size)
                 if size in measured else "" for size in sizes),
               sheet.cell(noted(r"([\d.]+ \([^)]*\)) times"), "nodes", case=case, impl=impl,
                          consumers=7), fit(case, impl)]


@table
def misses(sheet: Sheet) -> Lines:
    def count(key: str) -> Show:
        return lambda row: number(round(row[key], 1))

    yield ["actors that take turns", "instructions", "L1 misses, code", "L1 misses, data",
           "misses of the last level"]
    for many in (2, 1000, 100_000):
        yield [f"{many:,}", *sheet.cells([count(key) for key in COUNTS], "misses", actors=many)]


@table
def queue(sheet: Sheet) -> Lines:
    yield ["system", "in memory, one at a time, us", "the same after a pause",
           "on two of three disks, 64 at a time, a second"]
    for title, memory, disk in (
        ("Petalith: `mpmc`, and a durable ring", "petal", "petal-ring"),
        ("the same ring, replicated by memory", "", "petal-ring-memory"),
        ("Petalith `mpmc`, with a worker that sleeps in another process", "petal-worker", ""),
        ("Redis streams", "redis-stream", "redis-stream-aof"),
        ("RabbitMQ: a classic queue, and a quorum queue", "rabbitmq", "rabbitmq"),
        ("NATS JetStream", "nats", ""),
    ):
        yield [title, memory and sheet.cell(US, "queue", impl=memory, case="w1", level="memory"),
               memory and sheet.cell(US, "queue", impl=memory, case="pause"),
               disk and sheet.cell(RATE, "queue", impl=disk, case="w64", level="disk")]


def client_rate(sheet: Sheet, run: str, impl: str) -> str:
    # A record of the benches python and sqs is 10 messages.
    shows = [scaled("msgs_per_s", 0.1), scaled("cpu_ns_per_msg", 1e4)] if run != "front" \
        else [RATE, CPU_US]
    return sheet.cell(lambda row: f"{shows[0](row)} a second, {shows[1](row)} us of CPU each",
                      run, impl=impl, case="w64")


CLIENTS = ["client", "Petalith", "other", "its figure", "Petalith / other"]


def client_line(sheet: Sheet, client: str, run: str, ours: str, title: str,
                other: str) -> list[str]:
    return [client, client_rate(sheet, run, ours), title, client_rate(sheet, run, other),
            sheet.cell(against(other), run, impl=ours, case="w64")]


@table
def fronts(sheet: Sheet) -> Lines:
    local = client_rate(sheet, "front", "petal-local")
    yield CLIENTS
    yield ["C", client_rate(sheet, "front", "petal-front"), "a client on the primary's host",
           local, sheet.cell(SHARE, "front", impl="petal-front", case="w64")]
    yield ["C, each message with a key", client_rate(sheet, "front", "petal-keyed"),
           "that client, without keys", local,
           sheet.cell(SHARE, "front", impl="petal-keyed", case="w64")]
    yield client_line(sheet, "C", "front", "petal-front", "NATS JetStream", "nats-r3")
    yield client_line(sheet, "Python", "python", "petalith", "Redis streams", "redis-stream")
    yield client_line(sheet, "Python, `read_ahead(64)`", "python-loop", "petalith-loop",
                      "Redis streams, one `XACK` at a time", "redis-loop")


@table
def clients(sheet: Sheet) -> Lines:
    yield CLIENTS
    # The table "fronts" has Petalith's rate from Python.
    yield ["Python", "",
           *client_line(sheet, "", "python-rabbit", "petalith", "RabbitMQ", "rabbitmq")[2:]]
    yield client_line(sheet, "SQS", "sqs", "petal-sqs", "RabbitMQ", "rabbitmq")
    crowd = sheet.cell(noted(r"(\d+) clients wait", r"C, beside \1 clients that wait"), "crowd",
                       impl="petal-crowded")
    p50 = scaled("p50_ns", 1e3, " us")
    yield [crowd, sheet.cell(p50, "crowd", impl="petal-crowded"), "the same without them",
           sheet.cell(p50, "crowd", impl="petal-front"),
           sheet.cell(RATIO, "crowd", impl="petal-crowded")]
    memory = sheet.cell(noted(r"([\d.]+ KiB) each"), "crowd", impl="petal-crowded")
    yield ["each client that waits", memory, "", "", ""]


@table
def ladder(sheet: Sheet) -> Lines:
    yield ["level", "by memory, p50", "p99", "by TCP, p50", "p99", "the record then survives"]
    for level, survives in (("local", "the death of its producer"),
                            ("mem2", "the loss of any node"),
                            ("mem3", "the loss of any two nodes"),
                            ("disk2", "a power cut, and the loss of one disk"),
                            ("disk3", "a power cut, and the loss of two disks")):
        yield [f"`{level}`",
               *(cell for impl in ("put-memory", "put")
                 for cell in sheet.cells([US, P99_US], "ladder", impl=impl, level=level)),
               survives]


MEMORY, ALWAYS, NETWORK = "petal-client-memory", "petal-always", "petal-client"


@table
def puts(sheet: Sheet) -> Lines:
    gate, star = ("the bare gate", RATIO), ("the bare star", against("bare-star", "p50"))
    grpc = "a gRPC call", against("grpc-tcp", "p50")
    tcp = "the same by TCP", against(NETWORK, "p50")
    tail = "its p99, with its median", against("its median", "p99")
    flush = "a bare write and flush on two nodes", RATIO

    def busy(impl: str, case: str) -> tuple[str, Show]:
        name = "a gRPC call back to back" if impl == "grpc-tcp" else "the same back to back"
        return name, against(f"{impl} in {case}", "p50")

    yield ["a put", "way", "p50, us", "p99", "compared with", "ratio"]
    for title, impl, case, level, others in (
        ("back to back", MEMORY, "w1", "mem3", [gate, grpc, tail]),
        ("the same, pinned", MEMORY, "pinned", "mem3", [gate, grpc, tail]),
        ("after 1 ms of silence", MEMORY, "pause", "mem3", [grpc, busy("grpc-tcp", "w1")]),
        ("the same with `poll_us = always`", ALWAYS, "pause", "mem3", [busy(ALWAYS, "w1")]),
        ("the same, pinned", ALWAYS, "pinned-pause", "mem3", [busy(ALWAYS, "pinned")]),
        ("beside two busy loops", MEMORY, "crowded", "mem3", [tcp]),
        ("4 KiB", MEMORY, "4KiB", "mem3", [gate]),
        ("1 MiB", MEMORY, "1MiB", "mem3", [gate]),
        ("at `disk2`", MEMORY, "w1", "disk2", [flush]),
        ("back to back", NETWORK, "w1", "mem3", [star, grpc]),
        ("after 1 ms of silence", NETWORK, "pause", "mem3", [star]),
        ("beside two busy loops", NETWORK, "crowded", "mem3", [star]),
        ("4 KiB", NETWORK, "4KiB", "mem3", [star]),
        ("1 MiB", NETWORK, "1MiB", "mem3", [star]),
        ("at `disk2`", NETWORK, "w1", "disk2", [flush, star]),
    ):
        keys = {"impl": impl, "case": case, "level": level}
        first = [title, *sheet.cells([way, US, P99_US], "puts", **keys)]
        for name, show in others:
            yield [*first, name, sheet.cell(show, "puts", **keys)]
            first = [""] * len(first)


@table
def bindings(sheet: Sheet) -> Lines:
    yield ["language", "a put, us", "x C", "an ask, us", "x C"]
    for title in ("C", "C++", "Rust", "Python"):
        yield [title, *(cell for case in ("put", "ask")
                        for cell in sheet.cells([US, RATIO], "bindings", impl=title.lower(),
                                                case=case))]


def rates_in(sheet: Sheet, run: str, level: str) -> Lines:
    yield ["records", "way", "records a second", "share of the bare star", "share of the full star",
           "x TCP", "CPU for a record, us", "the same in the full star"]
    for title, keys in (("256 B, 256 at a time", {"case": "w256", "level": level}),
                        ("1 MiB, 4 at a time", {"case": "1MiB", "level": "mem2"})):
        for impl in ("petal", "petal-memory"):
            *cells, gain, cpu = sheet.cells(
                [way, RATE, SHARE, against("full-star"), against("petal"), CPU_US], run, impl=impl,
                **keys)
            yield [f"{title}, `{keys['level']}`", *cells, gain if impl != "petal" else "", cpu,
                   sheet.cell(CPU_US, run, impl="full-star", **keys)]


@table
def rates(sheet: Sheet) -> Lines:
    return rates_in(sheet, "rates", "mem2")


@table
def disk_rates(sheet: Sheet) -> Lines:
    return rates_in(sheet, "disks", "disk2")


@table
def distance(sheet: Sheet) -> Lines:
    yield ["system", "records a second", "share of the baseline"]
    for title, impl in (("baseline: one bare connection", "bare-write"),
                        ("a ring of 128 MiB", "petal")):
        yield [title, *sheet.cells([RATE, SHARE], "distance", impl=impl)]


@table
def encrypt(sheet: Sheet) -> Lines:
    yield ["traffic", "one put, us", "x plaintext", "puts a second, 256 in flight",
           "share of plaintext", "with 1 MiB, share"]
    for impl in ("plaintext", "encrypted"):
        yield [impl, *sheet.cells([US, RATIO], "encrypt", impl=impl, window=1),
               *sheet.cells([RATE, SHARE], "encrypt", impl=impl, window=256),
               *sheet.cells([SHARE], "encrypt", impl=impl, window=4)]


@table
def mirror(sheet: Sheet) -> Lines:
    shows = [scaled(key, 1e6, " ms") for key in ("p50_ns", "max_ns")]
    yield ["puts a second", "median lag", "longest lag"]
    for rate in (1000, 20000):
        yield [f"{rate:,}", *sheet.cells(shows, "mirror", case=f"{rate}/s")]


@table
def calls(sheet: Sheet) -> Lines:
    parties = ("client", "fronts", "primary", "backups")
    shows = [noted(r"([\d.]+) system calls"), *(noted(rf"{name} ([\d.]+)") for name in parties)]
    yield ["all processes", *parties]
    yield sheet.cells(shows, "calls", impl="petal-counted")


@table
def polls(sheet: Sheet) -> Lines:
    yield ["system", "`mem2`", "x baseline", "`mem3`", "x baseline", "`mem2` after a pause",
           "x baseline"]
    for title, impl, wait in (("baseline: the bare star, polling", "bare-star", "spin"),
                              ("`poll_us = 1000`", "petal-polls", "spin"),
                              ("`poll_us = auto`", "petal", "sleep"),
                              ("`poll_us = 0`", "petal-sleeps", "sleep"),
                              ("Redis with WAIT, in memory", "redis-wait", "sleep")):
        yield [title, *(cell for case, level in (("w1", "mem2"), ("w1", "mem3"), ("pause", "mem2"))
                        for cell in sheet.cells([US, RATIO], "polls", impl=impl, wait=wait,
                                                case=case, level=level))]
    for title, impl in (("`client.h`, `poll_us = 1000`", "petal-client-polls"),
                        ("`client.h`, `poll_us = auto`", "petal-client")):
        yield [title, *sheet.cells([US, RATIO], "polls", impl=impl, case="w1"), "", "",
               *sheet.cells([US, RATIO], "polls", impl=impl, case="pause")]


def counted(unit: str) -> Show:
    """The note of `costs` has each count for the client, the primary and a backup."""
    def show(row: Row) -> str:
        part = re.search(rf"; {unit}: ([^;]*)", row["note"])
        counts = re.findall(r"(?:client|primary|backup) (-?[\d.]+)", part[1]) if part else []
        return " / ".join(number(float(count)) for count in counts) or "no figure"
    return show


@table
def costs(sheet: Sheet) -> Lines:
    yield ["a put at `mem2`", "us", "instructions", "system calls", "checksum passes", "copies"]
    for title, case in (("256 B", "put"), ("beside 15 idle rings", "idle"),
                        ("beside 100 rings with ten records a second", "slow"),
                        ("1 MiB, also taken and acknowledged", "large"),
                        ("the same by a loan and a view", "in-place")):
        more = [counted(unit) if case in ("large", "in-place") else lambda _: ""
                for unit in ("checksum passes", "copies")]
        yield [title, *sheet.cells([US, counted("instructions"), counted("system calls"), *more],
                                   "costs", case=case)]


@table
def lane(sheet: Sheet) -> Lines:
    yield ["a put by memory at `mem2`", "instructions"]
    for title, part in (("a polling primary, until it has raised the level", "until the level"),
                        ("a polling primary, in all", "in the lane")):
        yield [title, sheet.cell(noted(part + r": (\d+ \(.*?\))"), "costs-memory", case="lane")]
    yield ["the client, the primary and a backup, without polling",
           sheet.cell(counted("instructions"), "costs-memory", case="memory")]


@table
def spread(sheet: Sheet) -> Lines:
    yield ["64 messages in flight", "a second", "compared with", "its rate", "ratio"]
    for title, case, other, impl, ratio in (
            ("in one ring, beside 100 slow ones", "beside", "beside the same traffic in one ring",
             "petal-1", SHARE),
            ("over 100 rings", "over", "100 streams of NATS JetStream", "nats-100",
             against("nats-100"))):
        ours, quota = sheet.cells([RATE, ratio], "spread", impl="petal-100", case=case)
        yield [title, ours, other, sheet.cell(RATE, "spread", impl=impl, case=case), quota]


@table
def idle(sheet: Sheet) -> Lines:
    share = noted(r"([\d.]+) % of a CPU for a node (\([^)]*\))", r"\1 \2")
    yield ["node", "% of a CPU"]
    for title, impl in (("baseline: bare heartbeats over TCP, every 20 ms", "bare-beats"),
                        ("`petald` with the default times", "petal"),
                        ("the same with `poll_us = 1000`", "petal-polls"),
                        ("`heartbeat_ms = 100`, `suspect_beats = 30`, `election_ms = 3000`",
                         "petal-patient")):
        yield [title, sheet.cell(share, "idle", impl=impl)]


@table
def many(sheet: Sheet) -> Lines:
    yield ["1,000 queues", "result", "x one queue"]
    note = noted(r"(.+)")
    for case, title in (("idle", "idle"), ("open", "idle, and open in a program")):
        yield [title, *sheet.cells([note, RATIO], "many", case=case, impl="many-queues")]
    for case, title in (("create", "are created, 32 at a time"),
                        ("death", "are open again after the death of a node"),
                        ("return", "have three members again after its start"),
                        ("restart", "have three members again after a kill of all nodes"),
                        ("delete", "are deleted, 32 at a time")):
        yield [title, sheet.cell(note, "many", case=case), ""]


@table
def slow_backup(sheet: Sheet) -> Lines:
    yield ["level", "records a second", "x the rate with that backup switched off"]
    for level in ("mem2", "disk2"):
        yield [f"`{level}`", *sheet.cells([RATE, SHARE], "slow-backup", case="slow", level=level)]


@table
def many_automatic(sheet: Sheet) -> Lines:
    yield ["idle queues", "CPU of a node", "memory of the largest node", "its disk"]
    shows = [noted(r"([\d.]+ %)"), noted(r"(\d+ MiB) on the"), noted(r"(\d+ MiB) on its")]
    for title, impl in (("1", "one-queue"), ("1,000", "many-queues")):
        yield [title, *sheet.cells(shows, "many-automatic", case="idle", impl=impl)]


def ratio_to(words: str) -> Show:
    """A ratio with its range, from a note of `backlog`."""
    return noted(r"([\d.]+(?: \([^)]*\))?) x " + words)


@table
def backlog_rates(sheet: Sheet) -> Lines:
    run, shows = "backlog-rates", [RATE, ratio_to("the rate in"), ratio_to("the peer")]
    yield ["", "messages a second", "x the rate in memory", "peer", "its rate", "x the peer"]
    for level, name, peer in (("mem2", "JetStream", "nats-r3"), ("disk2", "RabbitMQ", "rabbitmq")):
        yield [f"in memory, `{level}`", sheet.cell(RATE, run, case="memory", level=level),
               "", "", "", ""]
        for case in ("fill", "drain"):
            rate, share, gain = sheet.cells(shows, run, case=case, impl="petal", level=level)
            yield [f"{case}, `{level}`", rate, share, name,
                   sheet.cell(RATE, run, case=case, impl=peer), gain]


@table
def backlog_beside(sheet: Sheet) -> Lines:
    yield ["beside", "p50, us", "p99, us", "x the p99 alone"]
    for title, impl in (("nothing", "alone"), ("two threads that only spin", "spins"),
                        ("a queue that is busy in memory", "busy"),
                        ("a queue that spills", "spills")):
        yield [title, *sheet.cells([US, P99_US], "backlog-beside", impl=impl),
               sheet.cell(ratio_to("the p99"), "backlog-beside", impl=impl)
               if impl != "alone" else ""]


def depths(sheet: Sheet, run: str, titles: dict[str, str]) -> Lines:
    def cell(show: Show, case: str, impl: str) -> str:
        figure = sheet.cell(show, run, case=case, impl=impl)
        ratio = sheet.cell(ratio_to("a full ring"), run, case=case, impl=impl)
        return figure if impl == "full-ring" or ratio == figure else f"{figure}, x {ratio}"

    ms = scaled("p50_ns", 1e6, " ms")
    yield ["backlog", "messages", "memory", "failover", "restart"]
    for impl, title in {"full-ring": "one full ring", **titles}.items():
        yield [title, sheet.cell(lambda row: f"{int(row['note'].split()[0]):,}", run, case="load",
                                 impl=impl),
               cell(noted(r"(\d+ MiB) of memory"), "load", impl),
               cell(ms, "failover", impl), cell(ms, "restart", impl)]


@table
def backlog_depths(sheet: Sheet) -> Lines:
    titles = {"200MiB": "200 MiB", "2048MiB": "2 GiB"}
    heading, floor, *lines = depths(sheet, "backlog-depth", titles)
    yield [*heading, "a new member, x the rate of `cp`", "its transfer alone"]
    yield [*floor, "", ""]
    for line, impl in zip(lines, titles):
        yield [*line, *(sheet.cell(ratio_to("the rate"), "backlog-depth", case=case, impl=impl)
                        for case in ("member", "transfer"))]


@table
def backlog_delays(sheet: Sheet) -> Lines:
    return depths(sheet, "backlog-delayed",
                  {"delayed": "delayed", "delayed-keys": "delayed, with a key each"})


@table
def backlog_history(sheet: Sheet) -> Lines:
    run, rate = "backlog-history", noted(r"(\d+ MB/s)")
    yield ["reader", "rate", "x `cat`"]
    yield ["the client", *sheet.cells([rate, ratio_to("the rate")], run, impl="petal")]
    yield ["`cat` of the same files", sheet.cell(rate, run, impl="cat"), ""]


@table
def failover(sheet: Sheet) -> Lines:
    shows = [scaled("p50_ns", 1e6), scaled("max_ns", 1e6), lambda row: str(row["n"])]
    yield ["killed", "level", "median", "longest", "kills"]
    for case, title in (("primary", "the primary"), ("leader",
                                                     "the primary, which also led the registry")):
        for level in ("mem2", "disk2"):
            yield [title, f"`{level}`", *sheet.cells(shows, "failover", case=case, level=level)]
    for size in (16, 512):
        yield [f"the primary of a ring of {size} MiB, in which about 1,000 records wait", "`mem2`",
               *sheet.cells(shows, "large-ring", case=f"primary-{size}M")]


def ratios(sheet: Sheet, *runs: str) -> Lines:
    """The table of a program that prints lines {"target": ...}, as bench/hosts.c does."""
    def figure(target: Row, prefix: str) -> str:
        median, low, high = (number(target[prefix + key]) for key in ("figure", "low", "high"))
        return f"{median} ({low} to {high})" if target["rounds"] > 1 else median

    yield ["case", "Petalith", "measured", "", "the baseline in its place"]
    for line in (line for run in runs for line in sheet.lines(run)):
        if "impl" in line:
            sheet.gap(line)
        if target := line.get("target"):
            yield [f"`{target['case']}`", f"`{target['impl']}`",
                   figure(target, "") if target["rounds"] else "",
                   target["unit"] + (f" `{target['other']}`" if target["other"] else ""),
                   f"`{target['floor']}`: {figure(target, 'floor_')}" if "floor" in target else ""]


@table
def hosts(sheet: Sheet) -> Lines:
    return ratios(sheet, *(f"hosts-{case}" for case in HOSTS_CASES))


@table
def trip_ratios(sheet: Sheet) -> Lines:
    return ratios(sheet, "trip")


@table
def embedded(sheet: Sheet) -> Lines:
    def ratio(run: str, impl: str) -> str:
        for line in sheet.lines(run):
            target = line.get("target")
            if target and target["impl"] == impl and target["rounds"]:
                median, low, high = (number(target[key]) for key in ("figure", "low", "high"))
                return f"{median} ({low} to {high})"
        return ""

    time, rate = scaled("p50_ns", 1e3, " us"), scaled("msgs_per_s", 1e6, " million/s")
    yield ["work", "Petalith", "compared with", "its figure", "ratio of the times"]
    for title, run, impl, name, other in (
        ("call", "embedded-call", "petal-embedded", "bare TCP", "tcp"),
        ("call beside 1,000 idle channels", "embedded-crowd", "petal-1000-idle", "without them",
         "petal-embedded"),
    ):
        yield [title, sheet.cell(time, run, impl=impl), name, sheet.cell(time, run, impl=other),
               ratio(run, impl)]
    for title, impl, name, other in (
        ("stream with `PETAL_ROUTER_BATCH`", "petal-batch", "bare TCP, in large writes", "tcp"),
        ("stream without it", "petal-embedded", "bare TCP, a `send()` for each", "tcp-each"),
        ("stream without it", "petal-embedded", "the same with `TCP_CORK`", "tcp-cork"),
    ):
        rates = [(sheet.find("embedded-stream", impl=one) or {}).get("msgs_per_s")
                 for one in (impl, other)]
        yield [title, sheet.cell(rate, "embedded-stream", impl=impl), name,
               sheet.cell(rate, "embedded-stream", impl=other),
               number(rates[1] / rates[0]) if rates[0] and rates[1] else ""]


@table
def trips(sheet: Sheet) -> Lines:
    yield ["contender", "p50", "p99", "CPU time of both hosts", "p50 after a pause"]
    for impl in ("tcp", "tls", "petal-embedded", "petal-embedded-tls", "petal-router",
                 "petal-router-tls", "erlang", "zeromq", "nats", "grpc-stream", "grpc"):
        yield [f"`{impl}`", *sheet.cells([US, P99_US, CPU_US], "trip", impl=impl),
               sheet.cell(US, "pause", impl=impl) if impl != "erlang" else ""]


@table
def unchanged(sheet: Sheet) -> Lines:
    def spread(target: Row, prefix: str) -> str:
        if prefix + "figure" not in target:
            return ""
        median, low, high = (number(target[prefix + key]) for key in ("figure", "low", "high"))
        return f"{median} ({low} to {high})"

    def cells(target: Row) -> list[str]:
        if not target["rounds"]:
            return [""] * 5
        packets = number(target["packets_figure"])
        if "memory_mib" in target:
            idle = f"{target['wakes_per_s']:g} wake-ups a second, {target['memory_mib']:g} MiB"
            return ["", idle, "", packets, ""]
        return [sheet.cell(RATE, "exec", case=target["case"], impl="tcp"), spread(target, ""),
                spread(target, "cpu_"), packets, spread(target, "unix_")]

    yield ["case", "by TCP, a second", "x the rate", "x the CPU time", "x the packets",
           "AF_UNIX, x the rate"]
    for line in sheet.lines("exec"):
        if "impl" in line:
            sheet.gap(line)
        if target := line.get("target"):
            yield [f"`{target['case']}`", *cells(target)]


def needs(name: str, runs: list[str]) -> set[str]:
    """Returns those of the runs that a table reads."""
    sheet = Sheet({run: Run("") for run in runs}, "")
    list(TABLES[name](sheet))
    return set(sheet.used)


def origin(sheet: Sheet) -> str:
    """The table `machine` does not describe a table that was measured alone."""
    own = Sheet(sheet.used, sheet.disk)
    if not machines(own):
        return ""
    is_busy = any(host["busy"] for host in machines(own).values())
    host = all_of(own, "{cpus} CPUs of {cpu}, {date:.10}, commit {commit}")
    warning = " **Other programs used the CPUs, so do not quote these figures.**" if is_busy else ""
    others = f" Other systems: {versions(own)}." if versions(own) else ""
    return paragraph(f"Separate run: {host}.{others}{warning}")


def sources(sheet: Sheet) -> str:
    places = all_of(Sheet(sheet.used, sheet.disk), "{cpus} CPUs of {cpu} on {date:.10}")
    return paragraph(f"Measured on {places}.")


def write(name: str, results: dict[str, Run], disk: str, is_alone: bool) -> str:
    """Returns a table in Markdown, with its commands and the reasons for its gaps."""
    sheet = Sheet(results, disk)
    heading, *lines = TABLES[name](sheet)
    rows = ["".join(f"| {cell} " if cell else "| " for cell in line) + "|"
            for line in (heading, *lines)]
    rows.insert(1, "|---" * len(heading) + "|")
    if name.startswith("headline"):
        below = [sources(sheet)]
    else:
        below = [sheet.commands() if sheet.used else "", origin(sheet) if is_alone else "",
                 "\n".join(sheet.remarks())]
    return "\n\n".join(part for part in ("\n".join(rows), *below) if part)
