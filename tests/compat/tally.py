"""A worker and a caller of durable actors, for the module of release 5 and for today's.

    tally.py ADDRESS NAME [broken]      serves
    tally.py ADDRESS                    calls, and prints each answer, until the file "ends" exists

A broken worker leaves work behind: it sets the timer of ring() again, fails in flaky(), and does
not know novel().
"""

import itertools
import os
import sys
import time

from petalith.actors import Actor, Actors, Retry

IS_BROKEN = "broken" in sys.argv[3:]


class Tally(Actor, tries=10000):
    total = 0

    def add(self, amount):
        self.total += amount
        return [self.total, sys.argv[2]]

    def forward(self, amount):
        self.turn.send(Tally, "sink").add(amount)

    def ring(self, amount):
        if IS_BROKEN:
            self.turn.timer(0.1).ring(amount)
        else:
            self.add(amount)

    def flaky(self, amount):
        if IS_BROKEN:
            print("flaky fails", file=sys.stderr, flush=True)
            raise Retry(after=0.1)
        self.add(amount)

    if not IS_BROKEN:
        def novel(self, amount):
            self.add(amount)


def call(tallies):
    for actor in itertools.cycle("abc"):
        if os.path.exists("ends"):
            break
        tallies.send(Tally, actor).forward(1)
        print(actor, *tallies.ask(Tally, actor).add(1), flush=True)
        time.sleep(0.05)


if len(sys.argv) > 2:
    Actors(sys.argv[1]).serve(Tally)
else:
    call(Actors(sys.argv[1], timeout=120))
