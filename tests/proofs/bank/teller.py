"""The clients of the proof bank.

    teller.py ADDRESS ACCOUNTS open          gives each account its first money
    teller.py ADDRESS ACCOUNTS SEED RATE     prints a line for each call, until SIGUSR1
    teller.py ADDRESS ACCOUNTS read          prints all stored states
"""

import asyncio
import json
import random
import signal
import sys
import time

from petalith.actors import AsyncActors

from audit import OPENING, Call
from worker import Account

BUSY = 8  # half of all calls go to so few accounts, so that they overlap
TASKS = 32


async def open_accounts(bank, accounts):
    numbers = iter(range(accounts))

    async def work():
        for number in numbers:
            await bank.send(Account, number).credit(OPENING)

    await asyncio.gather(*[work() for _ in range(512)])


async def tell(bank, accounts, seed, rate):
    draw, stop = random.Random(seed), asyncio.Event()

    def pick():
        return draw.randrange(draw.choice((BUSY, accounts)))

    async def work():
        while not stop.is_set():
            account, to = pick(), pick()
            amount = draw.choice((0, draw.randint(1, 50), draw.randint(1, OPENING)))
            actor, outcome, begin = bank.ask(Account, account), "ok", time.time()
            try:
                answer = await (actor.transfer(to, amount) if amount else actor.look())
            except ValueError as error:
                outcome, answer = "refused", json.loads(str(error))
            except Exception as error:
                outcome, answer = repr(error), [0, 0, 0, ""]
            print(json.dumps(Call(account, to, amount, begin, time.time(), outcome, *answer)))
            await asyncio.sleep(begin + TASKS / rate - time.time())

    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, stop.set)
    print("ready", file=sys.stderr, flush=True)
    await asyncio.gather(*[work() for _ in range(TASKS)])


async def main(address, accounts, mode, rate="0"):
    async with AsyncActors(address, timeout=None) as bank:
        if mode == "open":
            await open_accounts(bank, int(accounts))
        elif mode == "read":
            json.dump(await bank.states(Account), sys.stdout)
        else:
            await tell(bank, int(accounts), mode, int(rate))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
