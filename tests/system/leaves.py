"""How the ten thousand leaves of examples/24-keepers.c get on.

    leaves.py kept LOG FROM [PID...]    waits until each has worked, for none of the keepers
                                        PID; prints for each charge who keeps it, and then
                                        when the last leaf began
    leaves.py judge LOG                 no leaf has worked for a keeper after it had for the
                                        next one, nor begun twice at the same one

LOG has what all keepers of all hosts say, LEAF PID TURNS MS, a line each time that a leaf
works. FROM is where to begin in it. Lines are judged in the order of MS, when the leaf looked
at the clock: a keeper that is stopped right after that writes the line when it goes on.
"""
import sys
import time

CHARGES, LEAVES = 4, 2500
LIMIT_S = 180
# Linux appends a page at a time. If a line crossed a page, FROM or a kill could split it.
LINE_BYTES = 32


def follow(path, start):
    """Lines from there on; None while there is nothing new."""
    with open(path, encoding="ascii") as log:
        log.seek(start)
        rest = ""
        while True:
            *lines, rest = (rest + log.read()).split("\n")
            yield from lines
            yield None


def torn(keepers):
    """The charges whose leaves are at several keepers, as they are during a move."""
    return {leaf // LEAVES for leaf, pid in keepers.items()
            if pid != keepers[leaf - leaf % LEAVES]}


def kept(path, start, gone):
    keepers = {}
    begun_ms = 0
    deadline = time.monotonic() + LIMIT_S
    for line in follow(path, start):
        if line is not None:
            leaf, pid, turn, at_ms = line.split()
            if pid not in gone:
                keepers[int(leaf)] = pid
                if turn == "1":
                    begun_ms = int(at_ms)
        elif len(keepers) < CHARGES * LEAVES:
            assert time.monotonic() < deadline, f"only {len(keepers)} work"
            time.sleep(0.02)
        elif charges := torn(keepers):
            assert time.monotonic() < deadline, f"the charges {charges} stay torn"
            time.sleep(0.02)
        else:
            break
    for charge in range(CHARGES):
        print(charge, keepers[charge * LEAVES])
    print(begun_ms)


def judge(path):
    keepers = [[None] for _ in range(CHARGES * LEAVES)]
    turns = [0] * len(keepers)
    with open(path, encoding="ascii") as log:
        for line in sorted(log, key=lambda line: int(line.split()[3])):
            assert len(line) == LINE_BYTES, f"a line has another length: {line}"
            leaf, pid, turn, _ = line.split()
            leaf = int(leaf)
            if pid != keepers[leaf][-1]:
                assert pid not in keepers[leaf], f"leaf {leaf} works twice"
                keepers[leaf].append(pid)
                turns[leaf] = 0
            turns[leaf] += 1
            assert int(turn) == turns[leaf], f"leaf {leaf} has begun anew: {line}"


if sys.argv[1] == "kept":
    kept(sys.argv[2], int(sys.argv[3]), sys.argv[4:])
else:
    judge(sys.argv[2])
