"""Runs examples/camera.c, detector.py and sink.cc in a tmpfs of 64 MiB, and stops and kills each.

    camera.py CAMERA SINK PETAL

No frame may be copied, damaged or lost, and a replay of the recording must give the same results.
"""
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system"))
from checks import same, until  # noqa: E402

import petalith  # noqa: E402

CAMERA, SINK, PETAL = sys.argv[1:4]
COMMANDS = {"camera": [CAMERA], "sink": [SINK],
            "detector": [sys.executable, "-B", HERE.parent / "examples/detector.py"]}
WIDTH, HEIGHT, BURST = 640, 480, 12
FOLDER = pathlib.Path("/dev/shm/channels")
SKIP = 77


def result_of(number):
    x, y = number * 7 % WIDTH, number % HEIGHT
    total = WIDTH * sum((number + row) % 200 for row in range(HEIGHT)) + 255 - (number + y) % 200
    return f"{number} {x} {y} {total}"


def results_of(numbers):
    return {result_of(number) for number in numbers if number % 3}


class Pipeline:
    def __init__(self, place, name):
        self.output, self.errors = place / f"{name}.out", place / f"{name}.errors"
        self.programs = {}

    def start(self, name, *command):
        with self.output.open("a") as output, self.errors.open("a") as errors:
            self.programs[name] = subprocess.Popen(
                command or COMMANDS[name], stdin=subprocess.PIPE, bufsize=0,
                stderr=errors if name in COMMANDS else None,
                stdout=output if name == "sink" else None)

    def end(self, name, number=signal.SIGKILL):
        self.programs[name].send_signal(number)
        return self.programs.pop(name).wait()

    def trigger(self, numbers):
        self.programs["camera"].stdin.write("".join(f"{n}\n" for n in numbers).encode())

    def results(self):
        """A restarted detector or sink may repeat a result."""
        same(self.errors.read_text(), "")
        # A copy would need memory in the detector's own channel.
        if (FOLDER / "spots").exists():
            assert (FOLDER / "spots").stat().st_blocks * 512 < WIDTH * HEIGHT, "a frame was copied"
        return set(self.output.read_text().split("\n")[:-1])

    def await_results(self, numbers):
        until(f"the sink has the frames {numbers}", lambda: results_of(numbers) <= self.results())


def await_subscribers(count):
    until("the subscribers are ready",
          lambda: (FOLDER / "frames").exists() and petalith.look("frames").readers == count)


def live(pipeline, recording):
    """Returns the numbers of all frames."""
    pipeline.start("recorder", PETAL, "channel", "record", recording, "frames", "--lossless")
    for name in COMMANDS:
        pipeline.start(name)
    await_subscribers(2)
    first = 0
    for fault in signal.SIGSTOP, signal.SIGKILL:
        for name in COMMANDS:
            burst = range(first, first + BURST)
            # The signal comes while the first half is in flight, and the second half meets it.
            pipeline.trigger(burst[:BURST // 2])
            until("a frame arrives", lambda: results_of(burst) & pipeline.results(), pause_s=0.001)
            pipeline.programs[name].send_signal(signal.SIGSTOP)
            pipeline.trigger(burst[BURST // 2:])
            time.sleep(0.2)
            assert result_of(burst[-1]) not in pipeline.results()
            if fault == signal.SIGSTOP:
                pipeline.programs[name].send_signal(signal.SIGCONT)
            else:
                pipeline.end(name)
                pipeline.start(name)
                if name == "camera":
                    pipeline.trigger(burst)
            pipeline.await_results(burst)
            first += BURST
    maps = pathlib.Path(f"/proc/{pipeline.programs['sink'].pid}/maps").read_text().splitlines()
    assert any(" r--s " in line and str(FOLDER / "frames") in line for line in maps), maps
    until("the recorder has all frames", lambda: petalith.look("frames").depth == 0)
    same(pipeline.end("recorder", signal.SIGINT), 0)
    pipeline.programs["camera"].stdin.close()
    same(pipeline.programs.pop("camera").wait(), 0)
    return range(first)


def stop(pipeline):
    """Ends the programs. The last close then leaves nothing, so each frame was freed."""
    for name in list(pipeline.programs):
        pipeline.end(name)
    with petalith.Receiver("spots") as spots:
        try:
            while True:
                spots.receive(0)
        except TimeoutError:
            pass
    petalith.Subscriber("frames").close()
    same(os.listdir(FOLDER), [])


def main(place):
    first, second = Pipeline(place, "live"), Pipeline(place, "replay")
    numbers = live(first, place / "run.mcap")
    same(first.results(), results_of(numbers))
    stop(first)
    second.start("sink")
    second.start("detector")
    subprocess.run([PETAL, "channel", "replay", place / "run.mcap", "--wait", "1", "--lossless",
                    "--rate", "max"], check=True, stderr=subprocess.DEVNULL)
    second.await_results(numbers)
    same(second.results(), first.results())
    stop(second)
    print(f"{len(numbers)} frames, {len(results_of(numbers))} results, no copy")


# The namespaces of tests/apart end all programs with this one.
if "PETAL_TEST_SMALL_SHM" not in os.environ:
    if subprocess.run([HERE.parent / "apart", "--why"], capture_output=True, check=False).stdout:
        sys.exit(SKIP)
    os.environ.update(PETAL_TEST_SMALL_SHM="1", PETAL_CHANNEL_DIR=str(FOLDER))
    os.execv(HERE.parent / "apart", [
        "apart", "unshare", "--map-root-user", "--mount", "sh", "-c",
        'mount -t tmpfs -o size=64m petalith /dev/shm && exec "$@"', "sh", sys.executable, "-B",
        *sys.argv])
with tempfile.TemporaryDirectory() as scratch:
    main(pathlib.Path(scratch))
