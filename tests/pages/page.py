#!/usr/bin/env python3
"""Reads the blocks of code in a page, and keeps track of those that a test has used.

    tests/pages/page.py PAGE WORDS      prints the first block, or inline code, that has these words
"""

import pathlib
import re
import sys
import textwrap

ROOT = pathlib.Path(__file__).resolve().parents[2]
BLOCK = re.compile(r"^( *)```([\w+]*)\n(.*?)^\1```$", re.M | re.S)


class Failed(Exception):
    """A page does not work as it is written."""


def is_runnable(language, code):
    return language in ("sh", "python", "js") or \
        language in ("c", "cpp", "rust") and re.search(r"\bmain\(", code)


class Page:
    def __init__(self, name, text=None):
        self.name = name
        self.text = text or (ROOT / name).read_text(encoding="utf-8")
        self.blocks = {self.text.count("\n", 0, found.start()) + 1:
                       (found[2], textwrap.dedent(found[3]))
                       for found in BLOCK.finditer(self.text)}
        self.unused = {line for line, block in self.blocks.items() if is_runnable(*block)}

    def find(self, words, language):
        lines = [line for line, (kind, code) in self.blocks.items()
                 if words in code and (kind == language if language else kind != "text")]
        if not lines:
            raise Failed(f"{self.name} has no block with '{words}'")
        return next((line for line in lines if line in self.unused), lines[0])

    def block(self, words, language=None):
        """The first block with these words. Blocks that were not used yet come first."""
        line = self.find(words, language)
        self.unused.discard(line)
        return self.blocks[line][1]

    def lines(self, words):
        """The commands of a block, for a block that needs more than one terminal."""
        return self.block(words).replace("\\\n", "").splitlines()

    def inline(self, words):
        """The code in a sentence that has these words."""
        for code in re.findall(r"`([^`]+)`", BLOCK.sub("", self.text)):
            if words in (code := " ".join(code.split())):
                return code
        raise Failed(f"{self.name} has no `{words}`")

    def leave(self, reason, *words):
        """Names blocks that this test does not run."""
        for each in words:
            print(f"{self.name}: '{each}' is left out: {reason}")
            self.block(each)

    def finish(self):
        if self.unused:
            raise Failed("no test in tests/pages runs these blocks:\n" + "\n".join(
                f"{self.name}:{line}: {self.blocks[line][1].splitlines()[0]}"
                for line in sorted(self.unused)))


if __name__ == "__main__":
    try:
        page, wanted = Page(sys.argv[1]), sys.argv[2]
        in_block = any(wanted in code for _, code in page.blocks.values())
        print(page.block(wanted) if in_block else page.inline(wanted), end="")
    except Failed as failure:
        sys.exit(f"pages: {failure}")
