"""The terminal in which a reader types the commands of a page."""

import os
import pathlib
import signal
import subprocess
import tempfile
import time

from page import Failed

LIMIT_S = 600  # ends a hang only


class Skipped(Exception):
    """This machine lacks something."""


def expect(holds, what):
    if not holds:
        raise Failed(f"expected {what}")


def until(holds, what):
    end = time.monotonic() + LIMIT_S / 4
    while not holds():
        expect(time.monotonic() < end, what)
        time.sleep(0.1)


class Job:
    """Commands that run in a terminal of their own."""

    def __init__(self, shell, commands):
        self.name = f"{shell.name}$ {commands.strip()}"
        self.output = tempfile.NamedTemporaryFile("a")
        self.process = subprocess.Popen(
            [*shell.entry, "env", "--default-signal", f"--chdir={shell.folder}",
             "bash", "-e", "-o", "pipefail", "-c", commands],
            stdin=subprocess.DEVNULL, stdout=self.output, stderr=subprocess.STDOUT,
            start_new_session=True)

    def said(self):
        return pathlib.Path(self.output.name).read_text(encoding="utf-8", errors="replace")

    def says(self, words):
        try:
            until(lambda: self.process.poll() is not None or words in self.said(), f"'{words}'")
        finally:
            print(self.name, self.said(), sep="\n", end="")
        expect(words in self.said(), f"'{words}'")
        return self

    def wait(self):
        try:
            return self.process.wait(LIMIT_S)
        except subprocess.TimeoutExpired:
            raise Failed(f"this does not end: {self.name}\n{self.said()}") from None

    def interrupt(self):
        """Ctrl-C. Returns the exit status."""
        os.killpg(self.process.pid, signal.SIGINT)
        return self.wait()


class Shell:
    def __init__(self, folder, name="", entry=()):
        """entry: the command that enters a host."""
        self.folder, self.name, self.entry = pathlib.Path(folder), name, entry
        self.folder.mkdir(parents=True, exist_ok=True)

    def start(self, commands):
        return Job(self, commands)

    def do(self, commands, *words, status=0):
        """Runs commands, and returns their output, which must have these words."""
        job = self.start(commands)
        ended, said = job.wait(), job.said()
        print(job.name, said, sep="\n", end="")
        expect(ended == status, f"status {status}, not {ended}, of: {job.name}")
        for each in words:
            expect(each in said, f"'{each}' in the output of: {job.name}")
        return said

    def until(self, commands, *words):
        """Waits for a state that a reader, who needs time to type, would find. Returns the output.

        A status is 1 for a moment after each change, and while a busy node does not answer."""
        job = None

        def works():
            nonlocal job
            job = self.start(commands)
            return job.wait() == 0 and all(each in job.said() for each in words)

        try:
            until(works, " and ".join([f"status 0 of: {commands}", *words]))
        finally:
            print(job.name, job.said(), sep="\n", end="")
        return job.said()

    def write(self, path, text):
        self.start(f"cat >{path} <<'PAGE'\n{text.rstrip()}\nPAGE").wait()

    def add(self, path, text):
        self.start(f"cat >>{path} <<'PAGE'\n\n{text.rstrip()}\nPAGE").wait()

    def compile(self, page, file, package="petalith"):
        """Saves the program that names this file, and compiles it as the pages say."""
        self.write(file, page.block(f"/* {file}"))
        self.do(f"cc {file} $(pkg-config --cflags --libs {package}) -o {file[:-2]}")

    def pipeline(self, command):
        """Starts `petal run`, and waits until the pipeline runs."""
        return self.start(command).says("' runs\n")
