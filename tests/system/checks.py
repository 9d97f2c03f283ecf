"""Waits and comparisons for the system tests and proofs that are written in Python."""

import time

LIMIT_S = 120  # only ends a hang


class Failed(AssertionError):
    """The product has not done what the test expects."""


def until(what, test, limit_s=LIMIT_S, pause_s=0.02):
    """Returns the first true result of test(). The pause between two calls grows to pause_s."""
    end, pause = time.monotonic() + limit_s, 0.01
    while not (result := test()):
        if time.monotonic() > end:
            raise Failed(f"waited {limit_s} s in vain until {what}")
        time.sleep(pause)
        pause = min(2 * pause, pause_s)
    return result


def poll(queue, most, seconds):
    """For loops that count their messages. While a primary moves, a short take cannot tell."""
    try:
        return queue.take_many(most, seconds)
    except TimeoutError:
        return []


def same(found, expected):
    if found != expected:
        raise Failed(f"{found!r:.2000}, expected {expected!r:.2000}")
