#!/usr/bin/env python3
# The folders of an implementation call each other one way only. A folder in ORDERS calls only those
# before it, except for the functions in upward.list. The files of fabric/daemon/ and of
# fabric/replica/ call only files above them in the list of their state.h.
#
# fabric/log/, fabric/protocol/ and fabric/replica/ have no world: they make no system call, read no
# clock, start no thread and have no static variables. So a thread can simulate many nodes. The few
# calls that reach the kernel after all stand in KERNEL, with their reasons.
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
ORDERS = {
    "fabric/protocol": "replication queues backlog primary",
    "fabric/client": "core remote local route shards api",
}
LISTS = {"fabric/daemon": "state.h", "fabric/replica": "core/state.h"}
PROTOCOL = ("fabric/log", "fabric/protocol")
# It may have memory, and look at bytes. assert() is not part of what is installed.
FREE = re.compile(r"""(__)?(mem(p?cpy|move|set|cmp|r?chr)|str(len|cmp|ncmp|nlen|spn)|
    (isoc\d+_)?strtoull?|popcountdi2|
    malloc|calloc|realloc|free|aligned_alloc|abort|assert_fail|stack_chk_fail|
    explicit_bzero|snprintf|qsort|bsearch)(_chk)?$
    |_GLOBAL_OFFSET_TABLE_|__cpu_(model|features2|indicator_init)
    |__(asan|ubsan|tsan|gcov|sanitizer)_|__gcc_personality""", re.X)

# shm/invariant.h uses these just before abort().
LAST_WORDS = {"petal_invariant_log", "dprintf", "__dprintf_chk", "program_invocation_short_name"}

# A node may also work on text, and on JSON in memory.
TEXT = re.compile(r"""(__)?(isoc\d+_)?(str(cpy|chr|rchr|spn|tol|toul)
    |stpcpy|vsnprintf|sscanf)(_chk)?$
    |__ctype_b_loc|json_(array|object|integer|string|true|pack|delete|dump[bs]|loadb)""", re.X)

# A node may call these, although their files reach the kernel.
PURE = {
    "petal_strerror": "it looks up a text",
    "petal_config_hosts": "it compares the addresses of a list",
    "petal_host_alike": "it compares two addresses",
    "petal_host_is_name": "it looks at an address",
    "petal_journal_bases_ring_bytes": "it computes a size",
    "petal_doorbell_disarm": "it clears a word",
    "petal_doorbell_wake": "it wakes programs that wait in shared memory; it waits for nobody",
    "petal_barrier_enrolled": "a flag that a process sets when it starts",
}

KERNEL = {
    "petal_doorbell_wake": "it wakes takers and producers; it waits for nobody",
    "petal_segment_open": "log.c makes the memory of a ring, before any step",
    "petal_segment_attach_first": "the same",
    "petal_segment_rotate": "the same",
    "petal_segment_close": "the same, after all steps",
    "petal_segment_clear": "it gives pages back, and waits for nobody",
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
    # It has the names of libc, but only programs of the simulator link it.
    found.pop("topology/sim/libc.c", None)
    return [(source, made) for source, made in sorted(found.items())
            if source.split("/")[0] in HOUSES]


def symbols(built):
    """For each source: what its object has, and what it needs. A start of nm is expensive."""
    text = subprocess.run(["nm", "-PA", *built.values()], stdout=subprocess.PIPE, text=True,
                          check=True).stdout
    found = {str(made): (set(), set()) for made in built.values()}
    for line in text.splitlines():
        made, _, rest = line.rpartition(": ")
        has, needs = found[made]
        name, kind = rest.split()[:2]
        if kind in "Uw":
            needs.add(name)
        elif kind.isupper():
            has.add(name)
    for _, needs in found.values():
        if "petal_invariant_log" in needs:
            needs -= LAST_WORDS
    return {source: found[str(made)] for source, made in built.items()}


def room(source):
    return source.rpartition("/")[0]


def part(source):
    """The folder of a source, without its sub-folders."""
    return "/".join(source.split("/")[:2])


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


def upward(read):
    """The functions that are called against ORDERS, each with one call."""
    home = {name: source for source, (has, _) in read.items() for name in has}

    def rank(source):
        folders = ORDERS[part(source)].split()
        if source.split("/")[2] not in folders:
            fail(f"{source} is in none of the folders {', '.join(folders)}")
        return folders.index(source.split("/")[2])

    return {name: f"{source} calls {name}() of {home[name]}"
            for source, (_, needs) in read.items() if part(source) in ORDERS
            for name in needs & home.keys()
            if part(home[name]) == part(source) and rank(home[name]) > rank(source)}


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


def worldly(read, folder="fabric/protocol"):
    """Calls of a folder to libc, or to a file of ours that calls libc itself."""
    is_node = folder == "fabric/replica"
    allowed = PURE.keys() if is_node else KERNEL.keys()

    def is_free(name):
        return FREE.match(name) or (is_node and TEXT.match(name))

    home = {name: source for source, (has, _) in read.items() for name in has}
    asks = {source for source, (_, needs) in read.items()
            if part(source) == "fabric/daemon"
            or not all(map(is_free, needs - home.keys()))}
    return sorted(f"{source} calls {name}()"
                  for source, (_, needs) in read.items() if part(source) == folder
                  for name in needs - allowed
                  if (home[name] in asks if name in home else not is_free(name))
                  and part(home.get(name, "")) not in (folder, *PROTOCOL))


def variables(made):
    """The static variables of an object that can be written."""
    text = subprocess.run(["objdump", "-t", made], stdout=subprocess.PIPE, text=True,
                          check=True).stdout
    return [name for name in re.findall(r" \.t?(?:bss|data(?!\.rel\.ro))\S*\t\S+ +(\w\S*)$",
                                        text, re.MULTILINE) if not name.startswith("__")]


def disorder(read, folder, listed):
    """What contradicts a folder's list of files."""
    listed = [f"{folder}/{name}" for name in listed]
    files = {source: one for source, one in read.items() if source.startswith(folder + "/")}
    if sorted(listed) != sorted(files):
        return [f"the list and the build differ in {sorted(set(listed) ^ set(files))}"]
    return [call for source, calls in arrows(files, str).items()
            for target, call in calls.items() if listed.index(target) > listed.index(source)]


def listed_in(header):
    """The files of a list, whose headings name their sub-folders."""
    folder = ""
    for heading, name in re.findall(r"^ \* (?:(\w+/|This folder): |   (\w+\.c) )",
                                    header.read_text(), re.MULTILINE):
        if name:
            yield folder + name
        else:
            folder = heading.removeprefix("This folder")


def show_that_it_can_fail():
    ordered = {"fabric/client/core/1.c": ({"f"}, {"g"}), "fabric/client/api/2.c": ({"g"}, {"f"})}
    if list(upward(ordered)) != ["g"]:
        fail("the check does not tell an upward call")
    one_way = {"a/x/1.c": ({"f"}, {"g"}), "a/y/2.c": ({"g"}, set())}
    both = {**one_way, "a/y/2.c": ({"g"}, {"f"})}
    if circle(arrows(one_way)) or len(circle(arrows(both))) != 2:
        fail("the check does not tell a circle")
    below = {"shm/clock.c": ({"petal_clock_now_ns"}, {"clock_gettime"}),
             "shm/crc32c.c": ({"petal_crc32c"}, {"memcpy"})}
    for name, wrong in {"memcpy": 0, "write": 1, "petal_crc32c": 0,
                        "petal_clock_now_ns": 1, "pthread_create": 1}.items():
        if len(worldly({**below, "fabric/protocol/queues/a.c": (set(), {name})})) != wrong:
            fail(f"the check is wrong about {name}()")
    below["fabric/daemon/host/logging.c"] = ({"daemon_say"}, set())
    for name, wrong in {"json_loadb": 0, "json_load_file": 1, "daemon_say": 1,
                        "petal_clock_now_ns": 1, "randombytes_buf": 1}.items():
        if len(worldly({**below, "fabric/replica/core/a.c": (set(), {name})},
                       "fabric/replica")) != wrong:
            fail(f"the check of a node is wrong about {name}()")
    two = {"a/1.c": ({"f"}, set()), "a/2.c": ({"g"}, {"f"})}
    if [len(disorder(two, "a", names.split()))
            for names in ("1.c 2.c", "2.c 1.c", "1.c")] != [0, 1, 1]:
        fail("the check does not tell a wrong list")


def main():
    root, build = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
    show_that_it_can_fail()
    built = dict(objects(root, build))
    read = symbols(built)
    if not any(part(source) == "fabric/protocol" for source in read):
        fail(f"'{build}' has no object of fabric/protocol/")
    found = upward(read)
    excused = set(re.findall(r"^\w+", (root / "tests/source/upward.list").read_text(), re.M))
    wrong = [*(found[name] for name in sorted(found.keys() - excused)),
             *(f"{name}() can leave upward.list" for name in sorted(excused - found.keys()))]
    if wrong:
        fail("a folder may call only those before it:\n  " + "\n  ".join(wrong))
    calls = arrows({source: (has, needs - excused) for source, (has, needs) in read.items()})
    found = circle(calls)
    if found:
        fail("folders call each other in a circle:\n  " + "\n  ".join(found))
    for folder, header in LISTS.items():
        found = disorder(read, folder, listed_in(root / folder / header))
        if found:
            fail(f"{folder}/{header} lists the files from the bottom up, and yet\n  "
                 + "\n  ".join(found))
    if "the_daemon" not in variables(built["fabric/daemon/main.c"]):
        fail("the check does not tell a static variable")
    for folder in (*PROTOCOL, "fabric/replica"):
        found = worldly(read, folder) + [
            f"{source} has the variable {name}" for source, made in built.items()
            if part(source) == folder for name in variables(made)]
        if found:
            fail(f"{folder}/ has no world, and yet\n  " + "\n  ".join(found))
    count = sum(len(targets) for targets in calls.values())
    print(f"rooms: {len(read)} files, {count} arrows between {len(calls)} folders, no circle, "
          f"{len(excused)} functions that are called upward")


if __name__ == "__main__":
    main()
