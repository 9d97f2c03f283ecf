#!/usr/bin/env python3
# New sentences begin with the noun that acts, and new lines of text have at most 100 columns.
#
# A sentence that begins with "Who", "Whoever", "What" or "Of" has to be read twice, unless it is a
# question. The check looks at comments and pages, and only at lines that changed since BASE. Tables
# and lines without a space may be longer. First it is shown to fail on what breaks each rule.
#
#   tests/source/wording.py ROOT

import pathlib
import re
import subprocess
import sys

BASE = "e55f9bd8"
COLUMNS = 100
TAB = 8
PAGES = (".md", ".scd")
HASHED = (".sh", ".py", ".bash", ".build", ".pml")
FREE = re.compile(r"(Who|Whoever|What|Of)\s")
SENTENCE = re.compile(r"(?:^|(?<=[.!?:] ))(?=[A-Z])")
FENCE = re.compile(r"\s*```")
HUNK = re.compile(r"@@ -\S+ \+(\d+)(?:,(\d+))? @@")


def comments(path, lines):
    """(line number, text) of what people read; None ends a paragraph."""
    is_page = path.endswith(PAGES)
    is_hashed = path.endswith(HASHED) or lines[:1] and lines[0].startswith("#!")
    inside = False
    for number, line in enumerate(lines, 1):
        if is_page:
            if FENCE.match(line):
                inside = not inside
            skip = inside or not line.strip() or line[0] in "|#\t"
            yield number, None if skip else re.sub(r"^\s*([-*]|\d+\.) ", "", line)
        elif is_hashed:
            found = re.match(r"\s*# (.*)", line)
            yield number, found[1] if found else None
        else:
            text = None
            if not inside and re.match(r"\s*/\*", line):
                inside = True
                text = re.sub(r"^\s*/\*+\s*", "", line)
            elif inside:
                text = re.sub(r"^\s*\*(?!/) ?", "", line)
            if text is not None and "*/" in text:
                inside = False
                text = text.partition("*/")[0]
            yield number, text if text and text.strip() else None


def sentences(texts):
    """(line number, sentence), over the lines of a paragraph."""
    paragraph, starts = "", []
    for number, text in [*texts, (0, None)]:
        if text is not None:
            starts.append((len(paragraph), number))
            paragraph += text.strip() + " "
            continue
        places = [found.start() for found in SENTENCE.finditer(paragraph)]
        for at, end in zip(places, [*places[1:], None]):
            yield (max(line for start, line in starts if start <= at),
                   paragraph[at:end].strip())
        paragraph, starts = "", []


def offences(path, lines, changed):
    for number, text in sentences(comments(path, lines)):
        if number in changed and FREE.match(text) and not text.endswith("?"):
            yield number, f"begins with a free '{text.split()[0]}': {text[:60]}"
    for number in sorted(changed):
        line = lines[number - 1].expandtabs(TAB) if number <= len(lines) else ""
        if len(line) > COLUMNS and " " in line.strip() and line[:1] != "|" \
                and "://" not in line:
            yield number, f"has {len(line)} columns, not at most {COLUMNS}"


def changes(root):
    """Path -> numbers of the lines that are new since BASE."""
    text = subprocess.run(
        ["git", "diff", "-U0", "-M30%", "--diff-filter=d", BASE],
        cwd=root, stdout=subprocess.PIPE, check=True).stdout.decode(errors="replace")
    found, path = {}, None
    for line in text.splitlines():
        if line.startswith("+++ "):
            path = line[6:]
        hunk = HUNK.match(line)
        if hunk and path:
            first, count = int(hunk[1]), int(hunk[2] or 1)
            found.setdefault(path, set()).update(range(first, first + count))
    return found


def show_that_it_can_fail():
    for path, text, count in (
            ("a.c", "/* Who asks is told. */", 1),
            ("a.c", "/*\n * It waits.\n * What is done\n * is done.\n */", 1),
            ("a.c", "/* Who asks? */", 0),
            ("a.c", "int Of = 1;", 0),
            ("a.md", "It ends. Of three disks two are enough.", 1),
            ("a.md", "```\nWhat is this\n```", 0),
            ("a.sh", "# Whoever calls waits.", 1),
            ("a.md", "a " * 60, 1),
            ("a.md", "|" + "a " * 60, 0)):
        lines = text.split("\n")
        found = list(offences(path, lines, set(range(1, len(lines) + 1))))
        if len(found) != count:
            sys.exit(f"wording: {count} expected in {text!r}, and found {found}")


def main():
    root = pathlib.Path(sys.argv[1])
    show_that_it_can_fail()
    if subprocess.run(["git", "cat-file", "-e", BASE], cwd=root,
                      stderr=subprocess.DEVNULL, check=False).returncode != 0:
        print(f"wording: this clone lacks commit {BASE}, so nothing is new")
        return
    count = 0
    for path, changed in sorted(changes(root).items()):
        if path.endswith((".patch", ".map", ".txt")) or not (root / path).is_file():
            continue
        lines = (root / path).read_text(errors="replace").split("\n")
        for number, what in offences(path, lines, changed):
            print(f"{path}:{number}: {what}")
            count += 1
    sys.exit(count > 0)


main()
