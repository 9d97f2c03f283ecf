"""The accounts of the proof bank, in Python: worker.py ADDRESS."""

import sys

from petalith.actors import Actor, Actors, Rejected


class Overdrawn(Rejected, ValueError):
    """The workers in other languages name a ValueError, too."""


class Account(Actor, lease=1, tries=1000):
    def __init__(self):
        self.count = self.balance = self.credited = 0

    def look(self):
        return [self.count, self.balance, self.credited, "python"]

    def credit(self, amount):
        self.balance += amount
        self.credited += amount

    def transfer(self, to, amount):
        """It fails late, so that the failure has something to undo."""
        before = self.look()
        self.count += 1
        self.balance -= amount
        self.turn.send(Account, to).credit(amount)
        if self.balance < 0:
            raise Overdrawn(repr(before).replace("'", '"'))
        return self.look()


if __name__ == "__main__":
    Actors(sys.argv[1]).serve(Account)
