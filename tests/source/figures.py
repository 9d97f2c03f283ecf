#!/usr/bin/env python3
# The command that measures all figures fills each table of the pages, also if a program fails or
# another system is missing. It changes nothing outside the markers. A script stands in for petal.
#
#   tests/source/figures.py ROOT BUILD

import json
import pathlib
import re
import subprocess
import sys
import tempfile

ROOT, BUILD = map(pathlib.Path, sys.argv[1:3])
PAGES = ("README.md", "docs/reference/performance.md")
MACHINE = {"cpu": "Abacus", "cpus": 3, "kernel": "6.1", "busy": False, "commit": "c0ffee",
           "date": "2001-02-03T04:05:06Z"}
PETAL = """#!/bin/sh
cd "${0%/*}" && echo "$2" >>calls
cat "$2" 2>/dev/null
[ "$2" != ladder ] || [ -e ladder ] || { echo "ladder: it broke" >&2; exit 1; }
"""


def row(impl, **keys):
    return json.dumps({"impl": impl, "wait": "spin", "bytes": 8, "window": 1, "n": 9, "note": "",
                       "p50_ns": 1234, "p99_ns": 56789, "msgs_per_s": 7e6, "floor_ratio": 1.5,
                       **keys}) + "\n"


def outside(text):
    return re.sub(r"<!-- figures: .*?<!-- end -->", "", text, flags=re.S)


def measure(work, *options, status=0):
    done = subprocess.run([sys.executable, "-B", ROOT / "bench/figures/measure.py", work, "--pages",
                           work, "--dir", work, *options], capture_output=True, text=True)
    if "is in memory" in done.stderr:
        print("the build directory is not on a disk")
        sys.exit(77)
    assert done.returncode == status and "Traceback" not in done.stderr, done
    for page in PAGES:
        assert outside((work / page).read_text()) == outside((ROOT / page).read_text()), page
    return [(work / page).read_text() for page in PAGES]


def main(work):
    (work / "docs/reference").mkdir(parents=True)
    (work / "fabric").mkdir()
    for page in PAGES:
        (work / page).write_text((ROOT / page).read_text())
    (work / "fabric/petal").write_text(PETAL)
    (work / "fabric/petal").chmod(0o755)
    (work / "fabric/rtt").write_text(
        json.dumps({"machine": MACHINE}) + "\n" +
        row("petal-spsc", note="ratio 1.25 to 2.00 in 10 rounds") +
        row("iceoryx", n=0, note="not run: iceoryx is not installed") + '{"half a li')
    (work / "fabric/front").write_text(
        json.dumps({"machine": MACHINE}) + "\n" +
        row("petal-plain", case="w64", cpu_ns_per_msg=9,
            note="against redis-r3: rate x 10.5 (9 to 11); "
                 "against valkey-r3: rate x 3.1 (2.9 to 5.7)"))
    (work / "fabric/puts").write_text(
        row("petal-client", case="w1", level="mem3", way="network",
            note="against grpc-tcp: p50 x 1.29 (0.88 to 1.67)"))
    (work / "fabric/log").write_text(row("petal-backup", case="spinning"))
    (work / "fabric/channel").write_text(
        row("queue", case="echo", note="against aeron: p50 x 0.62 (0.50 to 0.70)") +
        row("aeron", case="echo", p50_ns=2000))

    readme, page = measure(work, status=1)
    for text in ("| 1.23 us | Aeron 2.00 us | 0.62 (0.50 to 0.70) |",
                 "over TCP | 1.23 us | gRPC call | 1.29 (0.88 to 1.67) |",
                 "spinning reader | 1.23 us |", "Abacus on 2001-02-03."):
        assert text in readme, text
    for text in ("| round trip | 1.23 us | 2.00 us | 0.62 (0.50 to 0.70) | not run |",
                 "| 7,000,000/s | Valkey not run | 3.1 (2.9 to 5.7) |",
                 "| TCP | 1.23 | 56.8 | gRPC call | 1.29 (0.88 to 1.67) |",
                 "| Petalith `spsc` | 1.23 | 1.50 (1.25 to 2.00) |",
                 "- `iceoryx`: not run: iceoryx is not installed.",
                 "| `mem2` | failed | failed |",
                 "- The run `ladder` failed: ladder: it broke.", "commit c0ffee"):
        assert text in page, text

    (work / "fabric/calls").unlink()
    (work / "fabric/ladder").write_text(row("put-memory", level="mem2", p50_ns=7000))
    _, page = measure(work, "--resume")
    assert (work / "fabric/calls").read_text() == "ladder\n"
    assert "| `mem2` | 7.00 | 56.8 |" in page and "| 1.23 |" in page

    _, page = measure(work, "--seconds", "0", status=1)
    assert "`rtt` failed: no time was left for it" in page and "| 1.23 |" not in page

    # --only runs what its table needs, and leaves all other tables as they are.
    (work / "fabric/calls").unlink()
    target = {"case": "redis", "figure": 2.5, "low": 2, "high": 3.25, "rounds": 9, "bound": 3,
              "verdict": "missed"}
    (work / "fabric/exec").write_text(json.dumps({"machine": {**MACHINE, "busy": True}}) + "\n" +
                                      row("tcp", case="redis") + json.dumps({"target": target}))
    before, after = page.split("<!-- figures: unchanged -->")
    _, page = measure(work, "--only", "unchanged")
    assert (work / "fabric/calls").read_text() == "exec\n"
    assert page.startswith(before) and page.endswith(after.split("<!-- end -->", 1)[1])
    assert "| Redis | 7,000,000 | 2.50 (2.00 to 3.25) | | |\n" in page and "| missed" not in page
    assert "Separate run: 3 CPUs of Abacus" in page and "**Other" in page

    # A queue's row takes the peer that is hardest to beat, and the page names its release.
    (work / "fabric/front").write_text(
        json.dumps({"machine": MACHINE}) + "\n" +
        row("petal-plain", case="w64", cpu_ns_per_msg=9,
            note="against valkey-r3: rate x 1.4 (1 to 2); against redis-r3: rate x 3.1 (2 to 5)") +
        row("petal-plain", case="w1",
            note="against redis-r3: p50 x 1.2 (1 to 2); against valkey-r3: p50 x 0.9 (0.8 to 1)") +
        row("valkey-r3", case="w64", cpu_ns_per_msg=9, msgs_per_s=5e6, peer=True,
            version="valkey 9"))
    readme, page = measure(work, "--only", "headline,queues")
    assert "| 7,000,000/s | Valkey 5,000,000/s | 1.4 (1 to 2) |" in page, page
    assert "| 1.23 us | Redis not run | 1.2 (1 to 2) |" in readme, readme
    assert "valkey 9." in " ".join(page.split())


with tempfile.TemporaryDirectory(dir=BUILD) as directory:
    main(pathlib.Path(directory).resolve())
