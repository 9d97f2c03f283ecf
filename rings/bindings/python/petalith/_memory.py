# SPDX-License-Identifier: Apache-2.0
"""The address "memory:": one handle serves and calls, in virtual time."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Generator

from ._actors import Handle
from ._tasks import Turns
from ._turns import Begun


class Memory:
    """Time stands still while a method runs, so its real duration changes nothing."""

    def __init__(self, handle: Handle) -> None:
        self.handle, self.begun = handle, Begun()
        self.turns: Turns | None = None
        self.runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)

    def steps(self, has_ended: Callable[[], object], for_ns: int) -> Generator[None, None, None]:
        """Yields whenever async methods have to run."""
        while True:
            if self.handle.advance(for_ns):
                yield
            elif has_ended():
                return
            else:
                self.handle.wait()
            for_ns = 0

    async def finish_turns(self) -> None:
        loop = asyncio.get_running_loop()
        if not self.turns or self.turns.loop is not loop:
            self.turns = Turns(self.handle, self.begun, loop, lambda: None)
        self.turns.follow()
        await asyncio.wait(self.turns.tasks.values(), return_when=asyncio.FIRST_COMPLETED)

    def run(self, has_ended: Callable[[], object], for_ns: int = 0) -> None:
        for _ in self.steps(has_ended, for_ns):
            self.runner.get_loop().run_until_complete(self.finish_turns())

    async def run_in_loop(self, has_ended: Callable[[], object], for_ns: int = 0) -> None:
        self.begun.to_thread = asyncio.to_thread
        await asyncio.sleep(0)  # the other tasks start their calls before the time jumps
        for _ in self.steps(has_ended, for_ns):
            await self.finish_turns()

    def close(self) -> None:
        with contextlib.closing(self.handle):
            self.runner.close()
