"""The durable actors of rolling.py: workers in C and Python, of release 5 and of today."""

import json
import os
import subprocess
import sys
from pathlib import Path

from checks import Failed, same, until
from petals import READY_S

HERE = Path(__file__).resolve().parent
RING = "tallies"
WORKERS = ("old-c", "new-python", "old-python", "new-c")


def source_of(build):
    return json.loads((build / "meson-info/meson-info.json").read_text())["directories"]["source"]


def compile_worker(build, program):
    folders = [build, build / "fabric", build / "fabric/client"]
    subprocess.run(
        [*os.environ.get("CC", "cc").split(), "-I", source_of(build), HERE / "tally.c",
         "-o", program, *(f"-L{each}" for each in folders),
         *(f"-Wl,-rpath,{each}" for each in folders), "-lpetalith-client", "-lpetalith"],
        check=True)


class Tallies:
    """petals: the program petal of each release. ask() runs one until it succeeds."""

    def __init__(self, petals, ask):
        self.petals, self.ask = petals, ask
        self.builds = {release: petal.parents[1] for release, petal in petals.items()}
        self.children, self.callers = [], []
        self.addresses = {}
        for release, build in self.builds.items():
            compile_worker(build, f"{release}-c")

    def start(self, name, *arguments, **pipes):
        release, language = name.split("-")[:2]
        program = [f"./{release}-c"] if language == "c" else [sys.executable, "-B",
                                                              HERE / "tally.py"]
        modules = {"PYTHONPATH": str(self.builds[release] / "rings/bindings/python")}
        with open(f"{name}.log", "wb") as log:
            self.children.append(subprocess.Popen([*program, self.addresses[language], *arguments],
                                                  stderr=log, env=os.environ | modules, **pipes))
        return self.children[-1]

    def end(self, child):
        child.terminate()
        same(child.wait(READY_S), 0)
        self.children.remove(child)

    def call(self, release, verb, actor, method, amount, *flags):
        return self.ask(self.petals[release], verb, *flags, self.addresses["python"],
                        f"tally/{actor}", method, str(amount))

    def total(self, actor):
        return json.loads(self.call("new", "ask", actor, "add", 0))[0]

    def hand_over(self, first, second):
        """One worker leaves a state, an id, a timer and waiting messages to the next one."""
        release = first.split("-")[0]
        worker = self.start(first, first, "broken")
        answer = self.call(release, "ask", f"{first}-state", "add", 1, "--id", "once")
        same(json.loads(answer), [1, first])
        self.call(release, "ask", f"{first}-ring", "ring", 1)
        for method in "novel", "flaky":
            self.call(release, "send", f"{first}-{method}", method, 1)
        until(f"{first} tries again",
              lambda: Path(f"{first}.log").read_text().count("flaky fails") > 1)
        self.end(worker)
        actors = [f"{first}-{each}" for each in ("state", "ring", "novel", "flaky")]
        for actor in actors:
            self.call(release, "send", actor, "add", 10)
        worker = self.start(second, second)
        same(self.call(second.split("-")[0], "ask", actors[0], "add", 1, "--id", "once"), answer)
        until(f"the timer of {first} fires at {second}", lambda: self.total(actors[1]) > 10)
        same([self.total(actor) for actor in actors], [11] * 4)
        self.end(worker)

    def begin(self, front, dirs):
        """The ring is made by the old release, on old nodes."""
        self.addresses = {"c": f"{front}/{RING}", "python": f"{RING}@{dirs}"}
        for first, second in zip(WORKERS, ("new-python", "old-c", "new-c", "old-python")):
            self.hand_over(first, second)
        for name in WORKERS:
            self.start(name, name)
        for release in self.builds:
            with open(f"{release}.answers", "wb") as answers:
                self.callers.append(self.start(f"{release}-python-caller", stdout=answers))

    def answers(self, *releases):
        return [line.split() for release in releases or self.builds
                for line in Path(f"{release}.answers").read_text().split("\n")[:-1]]

    def await_progress(self, event):
        def has_more(release, count):
            for child in self.children:
                if child.poll() is not None:
                    raise Failed(f"after {event}, {child.args} ends with {child.returncode}")
            return len(self.answers(release)) > count

        for release in self.builds:
            count = len(self.answers(release))
            until(f"the {release} caller goes on after {event}", lambda: has_more(release, count))

    def finish(self):
        """Returns the number of answers."""
        until("each worker has answered",
              lambda: {name for _, _, name in self.answers()} == set(WORKERS))
        Path("ends").touch()
        for caller in self.callers:
            same(caller.wait(READY_S), 0)
            self.children.remove(caller)
        answers = self.answers()
        for actor in "abc":
            totals = sorted(int(total) for each, total, _ in answers if each == actor)
            same([*totals, self.total(actor)], [*range(1, len(totals) + 1), len(totals)])
        same(self.total("sink"), len(answers))
        same(self.ask(self.petals["new"], "take", self.addresses["python"], "dead"), "")
        for worker in list(self.children):
            self.end(worker)
        return len(answers)

    def stop(self):
        for child in self.children:
            child.kill()
            child.wait()
