"""Checks the tellers' notes and the stored states. README.md lists the rules."""

import bisect
import collections
import itertools
from typing import NamedTuple

OPENING = 1000


class Call(NamedTuple):
    account: int
    to: int
    amount: int  # 0: only a look
    begin: float
    end: float
    outcome: str  # "ok", "refused", or an error
    # The account after the call.
    count: int
    balance: int
    credited: int
    language: str

    @property
    def moves(self):
        return self.amount > 0 and self.outcome == "ok"

    @property
    def place(self):
        """In the account's history. A transfer comes before the calls that have seen it."""
        return self.count, self.credited, not self.moves


def check_order(calls):
    """No call may have an earlier place than one that had ended before its begin."""
    ended, newest = collections.deque(sorted(calls, key=lambda call: call.end)), None
    for call in sorted(calls, key=lambda call: call.begin):
        while ended and ended[0].end < call.begin:
            newest = max(newest or ended[0], ended.popleft(), key=lambda each: each.place)
        if newest and call.place < newest.place:
            yield "order", f"{call} began after the end of {newest}"


def check_account(number, calls, credits, state):
    moves = sorted((call for call in calls if call.moves), key=lambda call: call.count)
    for count, call in enumerate(moves, 1):
        if call.count != count:
            yield "once", f"{call} should have the count {count}"
            return
    paid = [0, *itertools.accumulate(call.amount for call in moves)]
    credits = sorted(credits, key=lambda call: call.begin)
    begins = [call.begin for call in credits]
    sent = list(itertools.accumulate((call.amount for call in credits), initial=OPENING))
    least = OPENING
    for call in sorted(calls, key=lambda call: (call.count, not call.moves, call.credited)):
        if call.count >= len(paid) or call.balance != call.credited - paid[call.count] or \
                call.balance < 0 or (call.outcome == "refused" and call.amount <= call.balance):
            yield "balance", str(call)
        if not least <= call.credited <= sent[bisect.bisect_right(begins, call.end)]:
            yield "credit", str(call)
        least = call.credited
    yield from check_order(calls)
    right = {"count": len(moves), "balance": sent[-1] - paid[-1], "credited": sent[-1]}
    if state != right:
        yield "final", f"account {number} has {state}, expected {right}"


def audit(accounts, calls, states):
    """Yields (rule, sentence) for each broken promise."""
    own, credits = collections.defaultdict(list), collections.defaultdict(list)
    for call in calls:
        if call.outcome not in ("ok", "refused"):
            yield "error", str(call)
            continue
        own[call.account].append(call)
        if call.moves:
            credits[call.to].append(call)
    for number in range(accounts):
        yield from check_account(number, own[number], credits[number], states.get(str(number)))
    yield from check_sum("sum", accounts, states)


def check_sum(rule, accounts, states):
    money = sum(state["balance"] for state in states.values())
    if (money, len(states)) != (accounts * OPENING, accounts):
        yield rule, f"{len(states)} accounts have {money}, expected {accounts * OPENING}"


def check_restored(accounts, calls, states, backup_time):
    """The states are those of a restored backup, after all its messages have had their turns."""
    yield from check_sum("restore", accounts, states)
    for call in calls:
        state = states.get(str(call.account), {"count": 0, "credited": 0})
        if call.end < backup_time and (state["count"] < call.count or
                                       state["credited"] < call.credited):
            yield "restore", f"{call} ended before the backup, which has {state}"


def find_missed(accounts, calls, states):
    """Plants a fault for each rule into good notes. Returns the rules that stay silent."""
    first, *_, last = sorted((call for call in calls if call.moves and call.account == 0),
                             key=lambda call: call.count)
    late = max(call.end for call in calls) + 1
    look = last._replace(amount=0)
    richer = {**states, "0": {**states["0"], "balance": states["0"]["balance"] + 1}}
    faults = {
        "once": (last, states),
        "balance": (look._replace(balance=last.balance + 1), states),
        "order": (first._replace(amount=0, begin=late, end=late), states),
        "credit": (look._replace(balance=last.balance + 10**9, credited=last.credited + 10**9),
                   states),
        "final": (look, {**states, "0": {**states["0"], "count": 0}}),
        "sum": (look, richer),
        "error": (look._replace(outcome="TimeoutError()"), states),
    }
    return [rule for rule, (call, stored) in faults.items()
            if not any(broken == rule for broken, _ in audit(accounts, [*calls, call], stored))]
