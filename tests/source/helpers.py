#!/usr/bin/env python3
"""Fails if a test defines a shared helper again: tests/source/helpers.py ROOT"""

import pathlib
import re
import sys

TESTS = pathlib.Path(sys.argv[1], "tests")
SHELL, PYTHON = r"(?m)^(\w+)\(\) ", r"(?m)^(?:def|class) (\w+)"
# The helpers, the form of a definition, and what a test that can use them contains.
SHARED = [("sandbox.sh", SHELL, r"(?m)^source .*/(sandbox|nodes|disks)\.sh"),
          ("nodes.sh", SHELL, r"(?m)^source .*/(nodes|disks)\.sh"),
          ("checks.py", PYTHON, r"(?m)^(from (checks|cluster) import|def (until|same)\()")]
HOOKS = {"address_of", "domain_of", "within", "write_config"}
# These are other functions than the shared ones of the same name.
OTHERS = {"refused": ["badinput.sh", "durable.sh", "pipeline.sh", "probe.sh"],
          "complain": ["nodes.sh", "programs.bash"],
          "until": ["common.py", "shell.py"], "ask": ["upgraded.sh"]}

copies = []
for home, definition, uses in SHARED:
    names = set(re.findall(definition, (TESTS / "system" / home).read_text())) - HOOKS
    assert names, f"{home} has no helpers"
    for path in TESTS.rglob("*"):
        if path.is_file() and path.suffix in ("", ".sh", ".bash", ".py") and path.name != home:
            text = path.read_text(errors="replace")
            copies += [f"{path}: defines {name}, which system/{home} has"
                       for name in re.findall(definition, text)
                       if name in names and path.name not in OTHERS.get(name, ()) and
                       re.search(uses, text)]
sys.exit("\n".join(copies) or None)
