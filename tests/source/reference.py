#!/usr/bin/env python3
# Each function that gcc finds in a public header has a manual page with its include line, its
# pkg-config name and its prototype. No word of a function's comment is lost, and groff does not
# warn. First the checks are shown to fail on pages with faults.
#
#   tests/source/reference.py ROOT PAGES [--module PKG-CONFIG-NAME HEADER...]...

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile


def declared(root, headers):
    """{function: header}, by the compiler, and so without the parser of docs/reference.py."""
    with tempfile.NamedTemporaryFile("r") as listing:
        subprocess.run(["gcc", "-D_GNU_SOURCE", "-I.", "-fsyntax-only", "-aux-info", listing.name,
                        "-xc", "-"], cwd=root, text=True, check=True,
                       input="".join(f'#include "{header}"\n' for header in headers))
        found = re.findall(r"^/\* (?:\./)?(\S+):\d+:\w+ \*/ .*?\b(petal_\w+) \(",
                           listing.read(), re.M)
    return {function: header for header, function in found if header in headers}


def plain(roff):
    return re.sub(r"\\f[BIR]|\\&|\\\(..|\\e", " ", roff.replace("\\-", "-"))


def lacks(roff, function, header, module, source):
    """What the page of a function should contain, and does not."""
    text = plain(roff).lower()
    wanted = [f'#include "{header}"', f"--libs {module})", f"{function}(",
              f".BR petalith-{pathlib.PurePath(header).stem} (3)"]
    if comment := re.search(rf"/\*\*\s+(?:\* )?{function}\(\) - (.*?)\*/", source, re.S):
        wanted += re.findall(r"\w+", comment[1].replace("Return:", ""))
    return [each for each in wanted if each.lower() not in text]


def misranked(index, headers):
    """What is wrong with the ranks of petalith(3)."""
    ranks = {part.split('"')[0]: re.findall(r"^\.BR petalith-(\S+) ", plain(part), re.M)
             for part in index.split('.SH "')[2:]}
    stems = sorted(pathlib.PurePath(header).stem for header in headers)
    first = [stem for stem in "channel sched loan actors client router clock error".split()
             if stem in stems]
    if list(ranks) != ["START HERE", "ADVANCED"] or ranks["START HERE"] != first:
        yield f"petalith(3) does not start with {first}"
    if sorted(stem for rank in ranks.values() for stem in rank) != stems:
        yield "petalith(3) does not list each header once"


def warnings(pages):
    return subprocess.run(["groff", "-man", "-Tutf8", "-ww", "-z", *pages], text=True, check=True,
                          stderr=subprocess.PIPE).stderr


def main():
    if not shutil.which("gcc") or not shutil.which("groff"):
        print("expected gcc and groff")
        sys.exit(77)
    root, folder = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2])
    modules, words = {}, iter(sys.argv[3:])
    for word in words:
        if word == "--module":
            module = next(words)
        elif not word.endswith(("_inl.h", "_private.h")):
            modules["/".join(word.split("/")[-2:])] = module
    pages = {page.stem: page.read_text() for page in folder.glob("*.3")}
    sources = {header: (root / header).read_text() for header in modules}
    functions = declared(root, modules)

    with tempfile.NamedTemporaryFile("w") as bad:
        print(".TH bad 3\n.XX", file=bad, flush=True)
        if not warnings([bad.name]) or "petal_spsc_peek" not in functions or not lacks(
                pages["petal_spsc_peek"], "petal_spsc_claim", "rings/spsc.h", "petalith", ""):
            sys.exit("reference: the checks do not see a fault")

    faults = list(misranked(pages["petalith"], modules))
    for function, header in functions.items():
        if function not in pages:
            faults.append(f"{function}() of {header} has no page")
        elif missing := lacks(pages[function], function, header, modules[header], sources[header]):
            faults.append(f"the page of {function}() lacks {missing}")
    for name, roff in pages.items():
        faults += [f"{name}(3) points to {other}(3), which does not exist"
                   for other in re.findall(r"^\.BR (\S+) \(3\)", plain(roff), re.M)
                   if other not in pages]
    if "struct petal_channel_options {" not in pages["petal_channel_open"]:
        faults.append("the page of petal_channel_open() lacks the struct of its options")
    os.chdir(folder)
    faults += warnings([f"{name}.3" for name in sorted(pages)]).splitlines()
    if faults:
        sys.exit("\n".join(f"reference: {fault}" for fault in faults))
    print(f"reference: {len(functions)} functions, {len(pages)} pages")


if __name__ == "__main__":
    main()
