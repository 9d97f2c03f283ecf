#!/usr/bin/env python3
"""People who use a pipeline of `petal run`, and note what they put and take.

  pipeline.py MODE PETAL FILE NUMBER NOTES

MODE is put or take. SIGUSR1 and SIGTERM, and the notes, are those of client.h. A
message is its uid, and each of two workers adds a letter.
"""

import hashlib
import pathlib
import random
import signal
import subprocess
import sys
import time
from types import FrameType

from notes import LEVELS

NAME = "pipe"
PLAN = """[pipeline]
queues = work, half, done
level = {level}
nodes = {directory}
ring = pipe
memory = 4M
[worker first]
take = work
put = half
command = exec sed -u s/$/a/
kept = yes
[worker second]
take = half
put = done
command = exec sed -u s/$/b/
kept = yes
count = 2
"""


class User:
    def __init__(self, petal: str, file: str, number: int,
                 notes: pathlib.Path) -> None:
        self.petal, self.file, self.number = petal, file, number
        self.notes = notes.open("a", buffering=1)
        self.draw = random.Random(number)
        self.is_calm = self.is_over = False
        signal.signal(signal.SIGUSR1, self.be_calm)
        signal.signal(signal.SIGTERM, self.end)

    def be_calm(self, _number: int, _frame: FrameType | None) -> None:
        self.is_calm = True

    def end(self, _number: int, _frame: FrameType | None) -> None:
        self.is_calm = self.is_over = True

    def note(self, kind: str, *words: object) -> None:
        self.notes.write(f"{kind} {time.time_ns()} "
                         f"{' '.join(map(str, words))}\n")

    def call(self, command: str, queue: str, text: str = "",
             *options: str) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            [self.petal, command, *options, self.file, queue], input=text,
            stdout=subprocess.PIPE, text=True, check=False)
        return done

    def put(self, level: str) -> None:
        sent = 0
        while not self.is_calm:
            uids = [self.number << 32 | sent + n
                    for n in range(1, self.draw.randrange(2, 20))]
            sent += len(uids)
            for uid in uids:
                self.note("P", uid, "work", LEVELS.index(level), 0, 0)
            done = self.call("put", "work", "".join(f"{uid}\n" for uid in uids))
            for uid in uids:
                if done.returncode == 0:
                    self.note("A", uid, 0, 0, "put")
                else:
                    self.note("U", uid, done.returncode, "put")
            time.sleep(0.3)

    def take(self) -> None:
        while not self.is_over:
            begin_ns = time.time_ns()
            lines = self.call("take", "done", "", "--names", "--remove").stdout
            for line in lines.splitlines():
                name, _, text = line.partition("\t")
                if not text.endswith("ab") or not text[:-2].isdigit():
                    self.note("X", "came out:", repr(line))
                    continue
                # The same number whenever the message has the same name.
                place = hashlib.sha256(name.encode()).digest()[:6]
                self.note(f"T {begin_ns}", text[:-2], "done",
                          int.from_bytes(place, "big"), 0, 0, 0, 0, 0)
            time.sleep(0.2)


def main() -> int:
    if len(sys.argv) != 6 or sys.argv[1] not in ("put", "take"):
        print(__doc__, file=sys.stderr)
        return 2
    mode, petal, file, number, notes = sys.argv[1:]
    user = User(petal, file, int(number), pathlib.Path(notes))
    if mode == "take":
        user.take()
        return 0
    plan = pathlib.Path(file).read_text()
    user.put(plan.split("level = ")[1].split("\n")[0])
    return 0


if __name__ == "__main__":
    sys.exit(main())
