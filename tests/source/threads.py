#!/usr/bin/env python3
# tests/tsan.list names the tests that run under ThreadSanitizer. This check keeps it complete:
#
# - Each unit test whose program links a call that starts a thread is in the list. If several tests
#   share a program, one is enough.
# - Each source of the product that starts a thread has a line, which names tests.
# - The list has no other source, and no unknown test.
#
# First the check is shown to fail on what breaks each rule.
#
#   tests/source/threads.py ROOT          prints the tests of the list
#   tests/source/threads.py ROOT BUILD    checks the list

import json
import pathlib
import re
import subprocess
import sys

HOUSES = ("shm", "rings", "actors", "topology", "fabric")
STARTS = re.compile(r"\b(pthread_create|thrd_create|(lookup|wire)_thread_start|MHD_start_daemon)"
                    r"\((?![)\d])")
LINKS = re.compile(r" UND (pthread_create|thrd_create|_ZNSt6thread15_M_start_thread)")


def read_list(root):
    """Returns the names of the tests, and the sources that have tests."""
    tests, sources = set(), set()
    for line in (root / "tests/tsan.list").read_text().splitlines():
        source, _, names = line.partition("#")[0].rpartition(":")
        tests.update(names.split())
        if source and names.split():
            sources.add(source)
    return tests, sources


def sources_with_threads(root):
    return {str(path.relative_to(root)) for house in HOUSES for path in (root / house).rglob("*.c")
            if STARTS.search(path.read_text())}


def programs_with_threads(build, known):
    """Returns the names of the tests of each such program."""
    programs = {}
    for test in known:
        for word in test["cmd"]:
            if word.endswith("_test"):
                programs.setdefault(build / word, set()).add(test["name"])
    return [names for program, names in programs.items()
            if LINKS.search(subprocess.check_output(["readelf", "-W", "--dyn-syms", program],
                                                    text=True))]


def faults(tests, sources, known, programs, starters):
    return ([f"lacks the unit test {min(names)}, whose program can start a thread"
             for names in programs if not names & tests]
            + [f"lacks {source}, which starts a thread: expected a line '{source}: TEST...'"
               for source in sorted(starters - sources)]
            + [f"names {source}, which starts no thread" for source in sorted(sources - starters)]
            + [f"names {test}, which is no test" for test in sorted(tests - known)])


def main():
    root = pathlib.Path(sys.argv[1])
    tests, sources = read_list(root)
    if len(sys.argv) == 2:
        print("\n".join(sorted(tests)))
        return 0

    build = pathlib.Path(sys.argv[2])
    known = json.loads((build / "meson-info/intro-tests.json").read_text())
    facts = ({test["name"] for test in known}, programs_with_threads(build, known),
             sources_with_threads(root))
    found = faults(tests, sources, *facts)
    for broken in ((tests - {"sched"}, sources), (tests, sources - {"actors/sched/sched.c"}),
                   (tests, sources | {"none.c"}), (tests | {"none"}, sources)):
        assert found or faults(*broken, *facts), "the check misses a fault"
    for fault in found:
        print(f"threads: tests/tsan.list {fault}", file=sys.stderr)
    return 1 if found else 0


sys.exit(main())
