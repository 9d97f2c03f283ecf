"""Turns the rows of the bench programs into the cells of a table."""

from __future__ import annotations

import math
import re
import textwrap
from collections.abc import Callable

from runs import Row, Run

Show = Callable[[Row], str]


def number(value: float) -> str:
    """Three digits at most, because the runs differ in the later ones."""
    if value <= 0:
        return "0"
    value = float(f"{value:.3g}")
    decimals = 2 if value < 1 else max(0, 2 - math.floor(math.log10(value)))
    return f"{value:,.{decimals}f}" if value >= 0.01 else f"{value:.2g}"


def scaled(key: str, unit: float, suffix: str = "") -> Show:
    return lambda row: number(row[key] / unit) + suffix


def noted(pattern: str) -> Show:
    """Some figures are only in the note of a row."""
    def show(row: Row) -> str:
        found = re.search(pattern, row["note"])
        return found[1] if found else "no figure"
    return show


def ratio_as(turn: Callable[[float], float]) -> Show:
    def show(row: Row) -> str:
        if row["floor_ratio"] <= 0:
            return "no figure"
        median = number(turn(row["floor_ratio"]))
        found = re.search(r"ratio ([\d.]+) to ([\d.]+) in", row["note"])
        if not found:
            return median
        low, high = sorted(turn(max(float(end), 0.005)) for end in found.groups())
        return f"{median} ({number(low)} to {number(high)})"
    return show


def way(row: Row) -> str:
    return str(row["way"]).replace("network", "TCP")


US = scaled("p50_ns", 1e3)
P99_US = scaled("p99_ns", 1e3)
RATE = scaled("msgs_per_s", 1)
CPU_US = scaled("cpu_ns_per_msg", 1e3)
RATIO = ratio_as(lambda ratio: ratio)
SHARE = ratio_as(lambda ratio: 1 / ratio)


def paragraph(text: str, first: str = "") -> str:
    return textwrap.fill(text, 100, initial_indent=first, subsequent_indent=" " * len(first),
                         break_long_words=False, break_on_hyphens=False)


class Sheet:
    """Gives the cells of one table, and remembers their runs and why some have no figure."""

    def __init__(self, results: dict[str, Run], disk: str) -> None:
        self.results = results
        self.disk = disk
        self.used: dict[str, Run] = {}
        self.gaps: dict[str, None] = {}

    def lines(self, name: str) -> list[Row]:
        self.used[name] = self.results[name]
        return self.used[name].lines

    def find(self, name: str, **keys: object) -> Row | None:
        """Returns the last row with these values."""
        for row in reversed(self.lines(name)):
            if all(row.get(key) == value for key, value in keys.items()):
                return row
        return None

    def gap(self, row: Row) -> str:
        """Returns the words for the cell of a row without figures, and remembers the reason."""
        fault = re.search(r"(not run|failed)\b.*", row.get("note", ""))
        if not fault and row["n"] > 0:
            return ""
        self.gaps[f"`{row['impl']}`: {fault[0] if fault else 'no samples'}"] = None
        return fault[1] if fault else "failed"

    def cell(self, show: Show, name: str, **keys: object) -> str:
        row = self.find(name, **keys)
        if row is None:
            return "failed" if self.results[name].fault else "not run"
        return self.gap(row) or show(row)

    def cells(self, shows: list[Show], name: str, **keys: object) -> list[str]:
        return [self.cell(show, name, **keys) for show in shows]

    def remarks(self) -> list[str]:
        faults = [f"The run `{name}` failed: {run.fault}" for name, run in self.used.items()
                  if run.fault]
        return [paragraph(text.rstrip(".") + ".", "- ") for text in [*faults, *self.gaps]]

    def commands(self) -> str:
        listed = " and ".join(f"`{run.command}`" for run in self.used.values())
        return paragraph(f"Measured by {listed}.")
