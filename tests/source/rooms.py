#!/usr/bin/env python3
# The folders of an implementation call each other one way only, and so do the files of
# fabric/daemon/. fabric/protocol/ has no world: it makes no system call, reads no clock and starts
# no thread. So it can be simulated. The few calls that reach the kernel after all stand in KERNEL,
# with their reasons.
#
# The objects of the build say who calls whom, because no comment and no include can hide a call.
# First the check is shown to fail on what breaks each rule.
#
#   tests/source/rooms.py ROOT BUILD

import collections
import json
import pathlib
import re
import subprocess
import sys

HOUSES = ("shm", "rings", "actors", "topology", "fabric")
# It may have memory, and look at bytes. assert() is not part of what is installed.
FREE = re.compile(r"""(__)?(mem(cpy|move|set|cmp|chr)|str(len|cmp|ncmp|nlen)|
    malloc|calloc|realloc|free|aligned_alloc|abort|assert_fail|stack_chk_fail|
    explicit_bzero|snprintf|qsort|bsearch)(_chk)?$
    |_GLOBAL_OFFSET_TABLE_|__cpu_(model|features2|indicator_init)
    |__(asan|ubsan|tsan|gcov|sanitizer)_|__gcc_personality""", re.X)

KERNEL = {
    "petal_doorbell_wake": "it wakes takers and producers; it waits for nobody",
    "petal_segment_open": "log.c makes the memory of a ring, before any step",
    "petal_segment_attach_first": "the same",
    "petal_segment_close": "the same, after all steps",
    "petal_segment_body": "it adds to a pointer",
    "petal_segment_body_bytes": "the same",
    "petal_barrier_enrolled": "a flag that a process sets when it starts",
    "petal_trace_now_ns": "people read traces; no step looks at this time",
    "randombytes_buf": "the keys of a hash table, so that nobody can fill one of its chains",
}


def fail(text):
    sys.exit(f"rooms: {text}")


def objects(root, build):
    """(source, object), each source once."""
    found = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        source = (build / entry["file"]).resolve()
        made = build / entry["output"]
        if source.is_relative_to(root) and made.exists():
            found.setdefault(str(source.relative_to(root)), made)
    return [(source, made) for source, made in sorted(found.items())
            if source.split("/")[0] in HOUSES]


def symbols(made):
    """What an object has, and what it needs."""
    text = subprocess.run(["nm", "-P", made], stdout=subprocess.PIPE, text=True,
                          check=True).stdout
    has, needs = set(), set()
    for line in text.splitlines():
        name, kind = line.split()[:2]
        if kind in "Uw":
            needs.add(name)
        elif kind.isupper():
            has.add(name)
    return has, needs


def room(source):
    return source.rpartition("/")[0]


def floor(source):
    return source.partition("/")[0]


def arrows(read, room=room):
    """Room -> the rooms that it calls, each with one call as an example."""
    home = {name: source for source, (has, _) in read.items() for name in has}
    calls = collections.defaultdict(dict)
    for source, (_, needs) in read.items():
        for name in sorted(needs & home.keys()):
            # tests/source/layers.sh looks at the floors.
            if room(home[name]) != room(source) and floor(home[name]) == floor(source):
                calls[room(source)].setdefault(
                    room(home[name]), f"{source} calls {name}() of {home[name]}")
    return calls


def circle(calls):
    """The calls of one circle, or nothing."""
    done = set()

    def walk(at, way):
        if at in way:
            way = way[way.index(at):] + [at]
            return [calls[a][b] for a, b in zip(way, way[1:])]
        if at in done:
            return []
        for target in sorted(calls.get(at, ())):
            found = walk(target, [*way, at])
            if found:
                return found
        done.add(at)
        return []

    for start in sorted(calls):
        found = walk(start, [])
        if found:
            return found
    return []


def worldly(read):
    """Calls of fabric/protocol/ to libc, or to a file of ours that calls libc itself."""
    home = {name: source for source, (has, _) in read.items() for name in has}
    asks = {source for source, (_, needs) in read.items()
            if any(not FREE.match(name) for name in needs - home.keys())}
    return sorted(f"{source} calls {name}()"
                  for source, (_, needs) in read.items()
                  if source.startswith("fabric/protocol/")
                  for name in needs - KERNEL.keys()
                  if (home[name] in asks if name in home else
                      not FREE.match(name))
                  and not home.get(name, "").startswith("fabric/protocol/"))


def show_that_it_can_fail():
    one_way = {"a/x/1.c": ({"f"}, {"g"}), "a/y/2.c": ({"g"}, set())}
    both = {**one_way, "a/y/2.c": ({"g"}, {"f"})}
    if circle(arrows(one_way)) or len(circle(arrows(both))) != 2:
        fail("the check does not tell a circle")
    below = {"shm/clock.c": ({"petal_clock_now_ns"}, {"clock_gettime"}),
             "shm/crc32c.c": ({"petal_crc32c"}, {"memcpy"})}
    for name, wrong in {"memcpy": 0, "write": 1, "petal_crc32c": 0,
                        "petal_clock_now_ns": 1, "pthread_create": 1}.items():
        if len(worldly({**below, "fabric/protocol/a.c": (set(), {name})})) != wrong:
            fail(f"the check is wrong about {name}()")


def main():
    root, build = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
    show_that_it_can_fail()
    read = {source: symbols(made) for source, made in objects(root, build)}
    if not any(room(source) == "fabric/protocol" for source in read):
        fail(f"'{build}' has no object of fabric/protocol/")
    calls = arrows(read)
    found = circle(calls)
    if found:
        fail("folders call each other in a circle:\n  " + "\n  ".join(found))
    found = circle(arrows({source: one for source, one in read.items()
                           if room(source) == "fabric/daemon"}, str))
    if found:
        fail("files of fabric/daemon/ call each other in a circle:\n  "
             + "\n  ".join(found))
    found = worldly(read)
    if found:
        fail("fabric/protocol/ has no world, and yet\n  " + "\n  ".join(found))
    count = sum(len(targets) for targets in calls.values())
    print(f"rooms: {len(read)} files, {count} arrows between {len(calls)} folders, no circle")


if __name__ == "__main__":
    main()
