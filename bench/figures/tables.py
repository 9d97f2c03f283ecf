"""The tables of the pages. Each function yields the heading, and then the lines of its table."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Iterator

from cells import (CPU_US, P99_US, RATE, RATIO, SHARE, US, Sheet, Show, noted, number, paragraph,
                   scaled, way)
from runs import Row, Run

Lines = Iterator[list[str]]
TABLES: dict[str, Callable[[Sheet], Lines]] = {}

TIME = scaled("p50_ns", 1e3, " us")
PER_SECOND = scaled("msgs_per_s", 1, "/s")
# The contenders of `petal bench puts`.
MEMORY, ALWAYS, NETWORK = "petal-client-memory", "petal-always", "petal-client"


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


def against(peer: str, measure: str = "rate") -> Show:
    return noted(rf"against {peer}: {measure} x ([\d.]+ \(.*?\))")


def best_peer(sheet: Sheet, run: str, ours: str, others: Iterable[str], case: str,
              measure: str) -> str:
    """Returns the peer over which we have the smallest lead."""
    def lead(peer: str) -> float:
        found = re.match(r"[\d.]+", sheet.cell(against(peer, measure), run, impl=ours, case=case))
        return float(found[0]) * (1 if measure == "rate" else -1) if found else math.inf

    return min(others, key=lead)


def beside_aeron(sheet: Sheet, case: str, impl: str) -> list[str]:
    """Returns the figures of a channel and of Aeron, their ratio, and the bare ring's figure."""
    show = scaled("msgs_per_s", 1e6, " million/s") if case == "senders" else TIME
    ratio = against("aeron", r"\w+")
    return [sheet.cell(how, "peers", case=case, impl=who)
            for how, who in ((show, impl), (show, "aeron"), (ratio, impl), (show, "bare-ring"))]


def beside_redis(sheet: Sheet, run: str, case: str, impl: str, suffix: str) -> list[str]:
    """Returns the figures of a queue and of the better of Redis and Valkey, and their ratio."""
    show, measure = (TIME, "p50") if case.endswith("w1") else (PER_SECOND, "rate")
    names = {f"redis-{suffix}": "Redis", f"valkey-{suffix}": "Valkey"}
    peer = best_peer(sheet, run, impl, names, case, measure)
    ours, ratio = sheet.cells([show, against(peer, measure)], run, impl=impl, case=case)
    return [ours, f"{names[peer]} {sheet.cell(show, run, impl=peer, case=case)}", ratio]


@table
def headline(sheet: Sheet) -> Lines:
    """The README's table, which repeats rows of the others."""
    yield ["work", "Petalith", "peer", "Petalith / peer"]
    for title, impl, case in (("put to three nodes, by shared memory", MEMORY, "w1"),
                              ("the same after 1 ms of silence", MEMORY, "pause"),
                              ("put to three nodes, over TCP", NETWORK, "w1")):
        ours, ratio = sheet.cells([TIME, against("grpc-tcp", "p50")], "puts", impl=impl, case=case,
                                  level="mem3")
        yield [title, ours, "gRPC call", ratio]
    for title, case in (("log: put to a backup's spinning reader", "spinning"),
                        ("the same to a sleeping reader", "sleeping")):
        yield [title, sheet.cell(TIME, "log", case=case, impl="petal-backup"), "", ""]
    for title, case, impl in (("channel: round trip, spinning", "echo", "queue"),
                              ("channel: stream", "senders", "default")):
        ours, other, ratio, _ = beside_aeron(sheet, case, impl)
        yield [title, ours, f"Aeron {other}", ratio]
    for title, *keys in (
        ("queue on disk, 64 in flight", "front-default", "default", "petal-disk2", "aof"),
        ("queue in memory (`mem2`), one in flight", "front-ends", "w1", "petal-plain", "r3"),
        ("`mem2`, 64 in flight over 100 rings", "spread", "over", "petal-100", "100"),
    ):
        yield [title, *beside_redis(sheet, *keys)]


@table
def puts(sheet: Sheet) -> Lines:
    gate, star = ("bare gate", RATIO), ("bare star", against("bare-star", "p50"))
    grpc = "gRPC call", against("grpc-tcp", "p50")
    yield ["a put", "way", "p50, us", "p99", "compared with", "ratio"]
    for title, impl, case, others in (
        ("back to back", MEMORY, "w1", [grpc, gate]),
        ("after 1 ms of silence", MEMORY, "pause", [grpc]),
        ("the same with `poll_us = always`", ALWAYS, "pause",
         [("back to back", against(f"{ALWAYS} in w1", "p50"))]),
        ("beside two busy loops", MEMORY, "crowded", [("TCP", against(NETWORK, "p50"))]),
        ("1 MiB", MEMORY, "1MiB", [gate]),
        ("back to back", NETWORK, "w1", [grpc, star]),
        ("after 1 ms of silence", NETWORK, "pause", [star]),
        ("1 MiB", NETWORK, "1MiB", [star]),
    ):
        keys = {"impl": impl, "case": case, "level": "mem3"}
        first = [title, *sheet.cells([way, US, P99_US], "puts", **keys)]
        for name, show in others:
            yield [*first, name, sheet.cell(show, "puts", **keys)]
            first = [""] * len(first)


@table
def ladder(sheet: Sheet) -> Lines:
    yield ["level", "by memory, p50", "p99", "by TCP, p50", "p99"]
    for level in ("local", "mem2", "mem3", "disk2", "disk3"):
        yield [f"`{level}`",
               *(cell for impl in ("put-memory", "put")
                 for cell in sheet.cells([US, P99_US], "ladder", impl=impl, level=level))]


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
def peers(sheet: Sheet) -> Lines:
    yield ["work", "Petalith", "Aeron", "Petalith / Aeron", "bare ring"]
    for title, case, impl in (("round trip", "echo", "queue"),
                              ("one way, 1,000 a second", "paced", "queue"),
                              ("one way, after 100 ms of silence", "silence", "queue"),
                              ("one way, 100 channels in a wait set", "hundred", "wait-set"),
                              ("the same, polled in turn", "hundred", "in-turn"),
                              ("stream, default options", "senders", "default")):
        yield [title, *beside_aeron(sheet, case, impl)]
    for size, case in (("256 B", "256"), ("1 KiB", "1k"), ("4 KiB", "4k"), ("16 KiB", "16k")):
        yield [f"stream of {size}: rate", "", "",
               sheet.cell(against("aeron"), "peer-sizes", case=f"stream-{case}", impl="queue"), ""]


@table
def rpc(sheet: Sheet) -> Lines:
    def figures(impl: str, wait: str) -> list[str]:
        return [*sheet.cells([US, P99_US, RATIO], "rpc", impl=impl, wait=wait, case=""),
                sheet.cell(US, "rpc", impl=impl, wait=wait, case="pause")]

    others = (("Unix socket", "af_unix"), ("TCP", "tcp"),
              ("gRPC stream, Unix socket", "grpc-stream-unix"), ("gRPC unary, TCP", "grpc-tcp"))
    yield ["transport", "wait", "p50, us", "p99", "x baseline", "p50 after a pause"]
    for wait, ours in (("spin", ("channel", "petal-channel")),
                       ("sleep", ("channel, in poll(2)", "petal-channel-fd"))):
        for title, impl in (ours, *others):
            yield [title, wait, *figures(impl, wait)]
    yield ["channel, default options", "spin, then sleep", *figures("petal-channel", "sleep")]


@table
def rtt(sheet: Sheet) -> Lines:
    yield ["transport", "spinning, us", "x baseline", "sleeping, us", "x baseline"]
    for title, impl in (("Petalith `spsc`", "petal-spsc"), ("UCX", "ucx-shm"),
                        ("iceoryx", "iceoryx"), ("ZeroMQ", "zeromq")):
        yield [title, *(cell for wait in ("spin", "sleep")
                        for cell in sheet.cells([US, RATIO], "rtt", impl=impl, wait=wait, bytes=8))]


@table
def trips(sheet: Sheet) -> Lines:
    yield ["contender", "p50, us", "p99", "CPU time of both hosts"]
    for impl in ("tcp", "petal-embedded", "petal-embedded-tls", "petal-router", "petal-router-tls",
                 "erlang", "zeromq", "nats", "grpc-stream", "grpc"):
        yield [f"`{impl}`", *sheet.cells([US, P99_US, CPU_US], "trip", impl=impl)]


@table
def actors(sheet: Sheet) -> Lines:
    yield ["program", "Petalith", "Erlang", "CAF"]
    for case in ("fork-join-create", "chameneos", "thread-ring", "big", "ping-pong", "fork-join",
                 "counting", "bank", "radix-sort", "sieve", "trapezoid"):
        yield [case, *(sheet.cell(scaled("p50_ns", 1e6), "actors", case=case, impl=impl)
                       for impl in ("petal-sched", "erlang", "caf"))]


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
def queues(sheet: Sheet) -> Lines:
    yield ["work", "Petalith", "best peer", "Petalith / peer"]
    for title, *keys in (
        ("defaults, 64 in flight", "front-default", "default", "petal-disk2", "aof"),
        ("defaults, one in flight", "front-default", "default-w1", "petal-disk2", "aof"),
        ("`mem2`, 64 in flight", "front", "w64", "petal-plain", "r3"),
        ("`mem2`, one in flight", "front-ends", "w1", "petal-plain", "r3"),
        ("`mem2`, 1 MiB", "front-ends", "1MiB", "petal-plain", "r3"),
        ("`mem2`, 1 MiB with TLS", "front-ends", "1MiB-tls", "petal-tls", "tls"),
        ("`mem2`, over 20 queues", "front-ends", "queues", "petal-20", "20"),
        ("`mem2`, over 100 rings", "spread", "over", "petal-100", "100"),
    ):
        yield [title, *beside_redis(sheet, *keys)]


@table
def failover(sheet: Sheet) -> Lines:
    shows = [scaled("p50_ns", 1e6), scaled("max_ns", 1e6), lambda row: str(row["n"])]
    yield ["killed", "level", "median", "longest", "kills"]
    for case, title in (("primary", "the primary"), ("leader",
                                                     "the primary, which also led the registry")):
        for level in ("mem2", "disk2"):
            yield [title, f"`{level}`", *sheet.cells(shows, "failover", case=case, level=level)]


@table
def unchanged(sheet: Sheet) -> Lines:
    """The ratios of `exec` are in its lines {"target": ...}."""
    def spread(target: Row, prefix: str) -> str:
        if not target["rounds"] or prefix + "figure" not in target:
            return ""
        median, low, high = (number(target[prefix + key]) for key in ("figure", "low", "high"))
        return f"{median} ({low} to {high})"

    titles = {"redis": "Redis", "nginx": "nginx", "pgbench": "PostgreSQL",
              "redis-50": "Redis, 50 connections", "memcached-50": "memcached, 50 connections",
              "busy": "Redis beside busy loops", "quota": "Redis on half a CPU",
              "short": "a connection per request"}
    yield ["program", "by TCP, a second", "x the rate", "x the CPU time", "AF_UNIX, x the rate"]
    for line in sheet.lines("exec"):
        if "impl" in line and line.get("case") in titles:
            sheet.gap(line)
        if (target := line.get("target")) and target["case"] in titles:
            yield [titles[target["case"]],
                   sheet.cell(RATE, "exec", case=target["case"], impl="tcp"),
                   *(spread(target, prefix) for prefix in ("", "cpu_", "unix_"))]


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
    if name == "headline":
        below = [sources(sheet)]
    else:
        below = [sheet.commands() if sheet.used else "", origin(sheet) if is_alone else "",
                 "\n".join(sheet.remarks())]
    return "\n\n".join(part for part in ("\n".join(rows), *below) if part)
