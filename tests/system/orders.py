"""A worker with workflows, for actor_repair.py and actors_http.py.

    orders.py ADDRESS KIND [RELEASE]

The release "screens" has a step that the others lack, and "mended" has no bug in book().
"""

import sys

from petalith.actors import Actor, Actors, Rejected, Reply, Retry, workflow

KIND, RELEASE = sys.argv[2], "".join(sys.argv[3:])


class OutOfStock(Rejected):
    pass


def pad(number):
    return f"{number:0100}"


def pay():
    raise RuntimeError("the provider is down")


def screen():
    pass


class Order(Actor, kind=KIND):
    is_approved = False
    notes = []

    @workflow
    async def place(self, steps=0, then="approval"):
        try:
            if RELEASE == "screens":
                await self.turn.once(screen)
            for number in range(steps):
                await self.turn.once(pad, number)
            if then == "approval":
                await self.turn.until(lambda: self.is_approved)
            else:
                await (self.turn.sleep(3600) if then == "sleep" else self.turn.once(pay))
        except Rejected as error:
            self.notes.append(f"undone: {error}")
            raise
        self.notes.append("placed")
        return self.notes

    def approve(self):
        self.is_approved = True

    def read(self):
        return self.notes

    def note(self, text):
        self.notes.append(text)

    def tell(self, kind):
        self.note("told")
        self.turn.send(kind, self.turn.name).note("heard")

    def follow(self, name, steps):
        self.turn.ask(Order, name, then=self.hear).place(steps)

    def hear(self, reply: Reply):
        try:
            self.note(reply.result())
        except OSError as error:
            self.note(str(error))

    def reserve(self, sku):
        raise OutOfStock(f"no {sku}", sku=sku, left=0)

    def book(self, pause=None):
        if RELEASE != "mended":
            raise Retry(after=pause) if pause else KeyError("a bug")
        self.note("booked")


Actors(sys.argv[1]).serve(Order)
