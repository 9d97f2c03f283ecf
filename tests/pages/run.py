#!/usr/bin/env python3
"""Runs the commands and programs of README.md and docs/, taken from the pages themselves.

    tests/apart tests/pages/run.py WALK BUILD      with a temporary install of this build
    tests/apart tests/pages/run.py WALK            with the Petalith that is installed

A walk follows some pages as a reader would, and checks what the pages say of the result. A walk
fails if its pages have a block of commands, or a program, that it neither runs nor leaves out with
a reason. So a new block needs a line in its walk. The output is a transcript.
"""

import os
import pathlib
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
import actors  # noqa: E402
import bindings  # noqa: E402
import clusters  # noqa: E402
import library  # noqa: E402
import networks  # noqa: E402
import one_host  # noqa: E402
import package  # noqa: E402
import unchanged  # noqa: E402
from page import ROOT, Failed, Page  # noqa: E402
from shell import Shell, Skipped  # noqa: E402

# Each page belongs to one walk. The walk `others` has all pages that are not named here.
WALKS = {
    "readme": (one_host.readme, ["README.md", "docs/start/concepts.md",
                                 "docs/operating/shards.md"]),
    "channels": (library.channels, ["docs/guides/channels.md"]),
    "exec": (unchanged.walk, ["docs/guides/exec.md"]),
    "sqs": (unchanged.sqs, ["docs/reference/sqs.md"]),
    "hosts": (library.hosts, ["docs/guides/hosts.md"]),
    "actors": (actors.actors, ["docs/guides/actors.md", "docs/reference/fault-injection.md"]),
    "durable": (actors.durable, ["docs/guides/durable-actors.md", "docs/reference/http.md"]),
    "workflows": (actors.workflows, ["docs/guides/workflows.md"]),
    "simulator": (actors.simulator, ["docs/guides/simulator.md"]),
    "networks": (networks.networks, ["docs/operating/networks.md"]),
    "embedding": (library.embedding, ["docs/reference/rings.md", "docs/reference/workers.md"]),
    "native": (bindings.native, ["docs/reference/cpp.md", "docs/reference/rust.md"]),
    "types": (bindings.typed, ["docs/reference/types.md"]),
    "log": (one_host.log, ["docs/guides/log.md"]),
    "pipelines": (one_host.pipelines, ["docs/guides/pipelines.md"]),
    "clusters": (clusters.clusters, ["docs/operating/clusters.md", "docs/start/install.md",
                                     "docs/operating/recovery.md", "docs/operating/monitoring.md",
                                     "docs/operating/backups.md", "docs/internals/formats.md"]),
    "schedulers": (clusters.schedulers, ["docs/operating/kubernetes-slurm.md"]),
    "python": (package.python, ["docs/reference/python.md", "docs/guides/queues.md"]),
    "others": (one_host.others, []),
    "sources": (library.sources, []),
    "library": (library.programs, []),
    "subproject": (library.subproject, []),
}


def install(build, root):
    subprocess.run(["meson", "install", "-C", build, "--no-rebuild", "--quiet", "--destdir", root],
                   stdout=subprocess.DEVNULL, check=True)
    library.use_install(root)


def check_itself(folder):
    """A block that no walk runs, a command that fails and a wrong output must each be noticed."""
    page, shell = Page("planted.md", "```sh\nfalse\necho\n```\n"), Shell(folder)
    for fault in (page.finish, lambda: shell.do(page.block("false")), lambda: shell.do(":", "x")):
        try:
            fault()
        except Failed:
            continue
        sys.exit("pages: a planted fault is not noticed")


def walk(name, folder):
    follow, names = WALKS[name]
    if name == "others":
        taken = [each for _, pages in WALKS.values() for each in pages]
        names = sorted({str(path.relative_to(ROOT)) for path in ROOT.glob("docs/**/*.md")}
                       - set(taken))
        check_itself(folder)
    pages = {pathlib.Path(each).stem.replace("-", "_"): Page(each) for each in names}
    follow(Shell(folder / "home"), **pages)
    for page in pages.values():
        page.finish()


def main():
    if len(sys.argv) not in (2, 3) or sys.argv[1] not in WALKS:
        sys.exit(f"pages: expected one of {', '.join(WALKS)}, and perhaps a build directory")
    sys.stdout.reconfigure(line_buffering=True)
    why = subprocess.run([ROOT / "tests/apart", "--why"], capture_output=True, text=True,
                         check=False).stdout.strip()
    with tempfile.TemporaryDirectory(prefix="petal-pages.", ignore_cleanup_errors=True) as place:
        folder = pathlib.Path(place).resolve()
        folder.chmod(0o755)
        try:
            if why:
                raise Skipped(f"the fixed ports of the pages need namespaces: {why}")
            if sys.argv[2:]:
                install(sys.argv[2], folder / "root")
            os.environ["TMPDIR"] = str(folder)
            walk(sys.argv[1], folder)
        except Skipped as reason:
            print(f"pages: {reason}")
            sys.exit(77)
        except Failed as failure:
            for log in folder.glob("hosts/*/*.log"):
                print(f"--- {log}", *log.read_text(errors="replace").splitlines()[-15:], sep="\n")
            sys.exit(f"pages: {failure}")
    print(f"pages: the walk '{sys.argv[1]}' works as written")


if __name__ == "__main__":
    main()
