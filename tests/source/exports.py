#!/usr/bin/env python3
# An installed header declares each export of the shared libraries. The older exceptions are in
# tests/source/exports.list, which may only shrink: a name that is no longer an undeclared export
# has to leave it. libpetalith-fabric is not checked, because it has no installed header.
#
#   tests/source/exports.py ROOT LIBRARY... [--module PKG-CONFIG-NAME HEADER...]...

import pathlib
import re
import shutil
import subprocess
import sys

LIST = "tests/source/exports.list"
LISTED = 407


def output(*command, **options):
    return subprocess.run(command, text=True, check=True, stdout=subprocess.PIPE, **options).stdout


def exported(library):
    return set(re.findall(r" (petal_\w+)", output("nm", "-D", "--defined-only", library)))


def declared(root, headers):
    """The names in the headers' code. The preprocessor has removed the comments."""
    code = output("gcc", "-D_GNU_SOURCE", "-I.", "-E", "-P", "-xc", "-", cwd=root,
                  input="".join(f'#include "{header}"\n' for header in headers))
    return set(re.findall(r"\bpetal_\w+", re.sub(r"\b(?:struct|union|enum)\s+\w+", "", code)))


def faults(undeclared, listed):
    return [f"{name} is exported, but no installed header declares it: make it static, give it "
            'visibility("hidden"), or declare it' for name in sorted(undeclared - listed)] + \
           [f"{name} is no undeclared export any more: remove it from {LIST}"
            for name in sorted(listed - undeclared)]


def main():
    if not shutil.which("gcc") or not shutil.which("nm"):
        print("expected gcc and nm")
        sys.exit(77)
    root, words = pathlib.Path(sys.argv[1]), sys.argv[2:]
    exports = set().union(*map(exported, words[:words.index("--module")]))
    names = declared(root, ["/".join(word.split("/")[-2:]) for word in words
                            if word.endswith(".h") and not word.endswith("_inl.h")])
    lines = [line for line in (root / LIST).read_text().splitlines() if not line.startswith("#")]
    undeclared = exports - names

    if "petal_channel_open" not in exports & names or \
            len(faults({"petal_new", "petal_old"}, {"petal_old", "petal_gone"})) != 2:
        sys.exit("exports: the checks do not see a fault")
    found = faults(undeclared, set(lines))
    if len(lines) != LISTED:
        found.append(f"{LIST} has {len(lines)} names, expected {LISTED}: it may only shrink")
    if found:
        sys.exit("\n".join(f"exports: {fault}" for fault in found))
    print(f"exports: {len(exports)} names, of which {len(undeclared)} are undeclared")


if __name__ == "__main__":
    main()
