#!/usr/bin/env python3
# Each link of a page leads to a file and a heading that exist, and so does each path of a page in
# other files. The index of the manual lists every page.
#
#   tests/source/links.py ROOT

import pathlib
import re
import sys

FOLDERS = ("docs", "shm", "rings", "actors", "topology", "fabric", "bench", "tests")
CODE = re.compile(r"^ *```.*?^ *```$", re.M | re.S)
LINK = re.compile(r"\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]+))?\)")
PATH = re.compile(r"\bdocs/[\w/-]+\.(?:md|png|svg)\b")


def anchors(page):
    titles = re.findall(r"^#+ (.*)", CODE.sub("", page.read_text(encoding="utf-8")), re.M)
    return {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles}


def faults(root, file, text):
    for path in PATH.findall(text):
        if not (root / path).exists():
            yield f"there is no {path}"
    if file.suffix != ".md":
        return
    for path, anchor in LINK.findall(re.sub(r"`[^`\n]*`", "", CODE.sub("", text))):
        target = file.parent / path if path else file
        if not target.exists():
            yield f"there is no {path}"
        elif anchor and target.suffix == ".md" and anchor not in anchors(target):
            yield f"{path or 'the page'} has no heading #{anchor}"


def main():
    root = pathlib.Path(sys.argv[1])
    index = root / "docs/README.md"
    planted = "[a](absent.md) [b](#absent) docs/" + "absent.md"
    if len(list(faults(root, index, planted))) != 3:
        sys.exit("links: the check does not see a planted fault")
    files = [*root.glob("*"), *(file for name in FOLDERS for file in root.glob(f"{name}/**/*"))]
    found = [f"{file.relative_to(root)}: {fault}" for file in sorted(files)
             if file.is_file() and file.suffix != ".pyc"
             for fault in faults(root, file, file.read_text(encoding="utf-8", errors="replace"))]
    listed = {path for path, _ in LINK.findall(index.read_text(encoding="utf-8"))}
    found += [f"docs/README.md does not list {page.relative_to(root)}"
              for page in sorted(root.glob("docs/*/*.md"))
              if str(page.relative_to(index.parent)) not in listed]
    if found:
        sys.exit("\n".join(found))


main()
