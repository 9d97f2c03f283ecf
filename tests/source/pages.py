#!/usr/bin/env python3
# Each whole program in a page compiles as it stands there, against today's headers and libraries.
# First the check is shown to fail on a program with a fault.
#
#   tests/source/pages.py ROOT LIBRARY...

import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys
import tempfile

COMPILERS = {"c": ["cc", "-std=gnu17"], "cpp": ["c++", "-std=c++17"], "c++": ["c++", "-std=c++17"]}
BLOCK = re.compile(r"^```(c|cpp|c\+\+)\n(.*?)^```$", re.M | re.S)


def programs(page: str, text: str) -> list[tuple[str, str, str]]:
    """(place, language, source) of the blocks that have a main(), and need no generated header."""
    return [(f"{page}:{text[:block.start()].count(chr(10)) + 2}", block[1], block[2])
            for block in BLOCK.finditer(text)
            if re.search(r"\bmain\(", block[2]) and "_generated.h" not in block[2]]


def fault(root: pathlib.Path, libraries: list[str], language: str, source: str) -> str:
    """What the compiler or the linker says; "": the program is good."""
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder, "program.c" if language == "c" else "program.cc")
        file.write_text(source, encoding="utf-8")
        call = [*COMPILERS[language], "-Wall", "-Wextra", "-Werror", f"-I{root}",
                f"-I{root}/rings/bindings/cpp", f"-I{root}/fabric/bindings", str(file),
                *libraries, "-pthread", "-o", f"{folder}/program"]
        done = subprocess.run(call, stderr=subprocess.PIPE, text=True, check=False)
        return done.stderr if done.returncode != 0 else ""


def main() -> None:
    root, libraries = pathlib.Path(sys.argv[1]), sys.argv[2:]
    found = [program for page in [root / "README.md", *sorted(root.glob("docs/**/*.md"))]
             for program in programs(str(page.relative_to(root)),
                                     page.read_text(encoding="utf-8"))]
    if len(found) < 2:
        sys.exit("pages: expected programs in README.md and docs/, found none")
    if not fault(root, libraries, "c", "int main(void) { return petal_unknown(); }\n"):
        sys.exit("pages: the check does not see a fault")
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        faults = pool.map(lambda one: fault(root, libraries, one[1], one[2]), found)
        bad = [f"{place} does not compile:\n{said}"
               for (place, _, _), said in zip(found, faults) if said]
    if bad:
        sys.exit("pages: " + "\n".join(bad))
    print(f"pages: {len(found)} programs compile")


if __name__ == "__main__":
    main()
