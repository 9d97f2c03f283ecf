"""Asks nodes for a ring until an expression is true at one of them, and prints that node.

    rings.py SECONDS RING EXPRESSION SANDBOX NODE... -- COMMAND...

COMMAND prints what `petal rings --json` prints. With 0 seconds, each node is asked once.
The expression may use these names:

    rings   a list with the ring, which is empty if the node does not know the ring
    r       the ring
    state   the state of each member, by its node
    whole   this node is the primary, and both backups are in. It is never true at a backup
"""
import os
import sys
import time


def output_of(command):
    # The module subprocess would add a third to the time for starting this program.
    reader, writer = os.pipe()
    pid = os.posix_spawnp(command[0], command, os.environ, file_actions=[
        (os.POSIX_SPAWN_DUP2, writer, 1),
        (os.POSIX_SPAWN_OPEN, 2, os.devnull, os.O_WRONLY, 0)])
    os.close(writer)
    with open(reader, "rb") as file:
        output = file.read()
    os.waitpid(pid, 0)
    return output


def holds(expression, ring, answer):
    # The module json would double the time for starting this program.
    known = eval(answer, {"true": True, "false": False, "null": None})
    rings = [r for r in known["rings"] if r["name"] == ring]
    r = rings[0] if rings else {"members": []}
    state = {m["node"]: m["state"] for m in r["members"]}
    whole = sorted(state.values()) == ["in", "in", "self"]
    return eval(expression, {"rings": rings, "r": r, "state": state, "whole": whole})


def main():
    split = sys.argv.index("--")
    seconds, ring, expression, sandbox, *nodes = sys.argv[1:split]
    deadline = time.monotonic() + int(seconds)
    while True:
        troubles = []
        for node in nodes:
            answer = output_of([*sys.argv[split + 1:], "--dir", f"{sandbox}/{node}"])
            try:
                if holds(expression, ring, answer):
                    print(node)
                    return
            except (SyntaxError, ValueError, LookupError, TypeError) as error:
                troubles.append(f"node {node}: {repr(error) if answer else 'no answer'}")
        if time.monotonic() >= deadline:
            sys.exit("; ".join(troubles) or 1)
        time.sleep(0.1)


main()
