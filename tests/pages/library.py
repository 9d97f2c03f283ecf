"""The walks through docs/reference/rings.md, workers.md, channels.md and hosts.md."""

import os
import shutil
import signal

from page import ROOT, Page
from shell import Shell, Skipped, expect

FRESH = "`./dev check installs` runs it in a fresh Debian"


def use_install(root):
    """Lets commands find what `meson install --destdir ROOT` has installed."""
    packages = next(root.rglob("petalith.pc")).parent
    programs = [str(path.parent) for path in root.rglob("bin/petal")]
    os.environ.update(PATH=":".join([*programs, os.environ["PATH"]]),
                      LD_LIBRARY_PATH=str(packages.parent), PKG_CONFIG_PATH=str(packages),
                      PKG_CONFIG_SYSROOT_DIR=str(root), PKG_CONFIG_ALLOW_SYSTEM_LIBS="1")


def compile_example(shell, name, package="petalith"):
    """An example that a page links to, with the warnings that programs in pages must pass."""
    shell.write(f"{name}.c", (ROOT / f"tests/examples/{name}.c").read_text())
    shell.do(f"cc -std=gnu17 -Wall -Wextra -Werror {name}.c "
             f"$(pkg-config --cflags --libs {package}) -o {name}")


def programs(shell, page=None):
    """The programs that need only the library."""
    page = page or Page("docs/reference/rings.md")
    for file in ("receive.c", "send.c", "hello.c"):
        shell.write(file, page.block(f"/* {file}"))
    *before, receive = page.lines("./send one two")
    shell.do("\n".join(before))
    shell.start(receive).says("one\ntwo\n").interrupt()
    shell.do(page.block("cc hello.c"), "1\n2\n3\n")
    (shell.folder / "tests").symlink_to(ROOT / "tests")
    shell.do(page.block("07-loan.c") + "./loan")
    compile_example(shell, "repair")
    shell.do("./repair", "delivered again: 1")


def workers_and_entities(shell, page):
    """In the folder of a cluster that runs."""
    shell.write("words.c", (ROOT / "tests/examples/words.c").read_text())
    shell.write("split.pipeline", page.block("# split.pipeline"))
    build, run, *others = page.lines("cc -shared")
    shell.do(build)
    job = shell.pipeline(run)
    shell.do("\n".join(others), "to\n", "be\n", "or\n", "not\n")
    job.interrupt()
    compile_example(shell, "seats", "petalith-client")
    shell.do(page.block("cc seats.c"), "ann\n", "bob\n", "cy\n", "sold out\n")


def embedding(shell, rings, workers):
    page, clusters = rings, Page("docs/operating/clusters.md")
    page.leave("the walk `sources` runs it", "meson setup build")
    page.leave(FRESH, "apt-get install")
    programs(shell, page)

    shell.do(clusters.block("petal init -n 3"))
    compile_example(shell, "secret", "petalith-node")
    shell.do("petal ring create shop --queue orders --dir petalith/a\n"
             "petal key orders.key\n./secret petalith/a shop orders.key")
    workers_and_entities(shell, workers)
    shell.do("petal down")


def channels(shell, channels):
    page = channels
    shell.do(page.block("petal channel send jobs") + "wait", "one\ntwo\nHELLO\n")
    shell.write("receive.c", page.block("/* receive.c"))
    shell.do(page.inline("cc receive.c"))
    receiver = shell.start("exec " + page.inline("./receive"))
    shell.do(page.inline("petal channel send"))
    receiver.says("hello\n").process.terminate()
    receiver.wait()
    shell.write("camera.c", page.block("/* camera.c"))
    shell.do(page.block("cc camera.c") + "wait $!", 3 * f"{24 << 20}\n")
    shell.compile(page, "ask.c")
    shell.do("./ask", "request 1: 42\nrequest 0: 42\n")
    shell.do(page.block("petal channel record") + "wait $!", "101\n102\n")
    shell.do(page.block("install -d").replace("-g users", f"-g {os.getgid()}"), "buy 5\n")


def hosts(shell, hosts):
    """Both hosts are this one, with a folder of channels for each."""
    page = hosts
    far, near = (f"export PETAL_CHANNEL_DIR=/dev/shm/{node}\n" for node in ("n2", "n1"))
    shell.do(page.block("petal router key"))
    n2 = shell.start(far + page.block("--node n2") + "wait").says("listening at")
    router, send, status = page.lines("--node n1")
    n1 = shell.start(f"{near}{router.replace('10.0.0.2', '127.0.0.1')}\nwait").says("linked")
    shell.do(near + send)
    n2.says("sell 3\n")
    shell.until(near + status, "tcp+tls")
    shell.write("quote.c", page.block("/* quote.c").replace("10.0.0.2", "127.0.0.1"))
    shell.do(f"cc quote.c $({page.inline('pkg-config')}) -o quote")
    shell.do(f"{far}petal channel serve quotes.eu --count 1 -- tr a-z A-Z &\n./quote\nwait $!",
             "PRICE?")
    for job in (n1, n2):
        os.killpg(job.process.pid, signal.SIGTERM)
        job.wait()


def checkout(folder):
    """A git repository with the files of this work tree."""
    if not shutil.which("git"):
        raise Skipped("there is no git")
    shell = Shell(folder)
    shell.do(f"tar -C '{ROOT}' --exclude=./.git --exclude='./build*' -cf - . | tar -xf -\n"
             "git init -qb main\ngit add .\n"
             "git -c user.name=test -c user.email=test@localhost commit -qm copy")
    return shell


def subproject(shell):
    page = Page("docs/reference/rings.md")
    source = checkout(shell.folder.with_name("repository"))
    (shell.folder / "subprojects").mkdir()
    shell.write("subprojects/petalith.wrap",
                page.block("[wrap-git]").replace("ADDRESS", f"file://{source.folder}"))
    shell.write("meson.build", page.block("project('hello'"))
    shell.write("hello.c", page.block("/* hello.c"))
    shell.do("meson setup --force-fallback-for=petalith build >log || { tail log; false; }\n"
             "ninja -C build hello >log || { tail log; false; }\nbuild/hello", "1\n2\n3\n")
    return source


def sources(shell):
    """The library alone, from the sources. Each other part can be left out, too."""
    os.environ["CFLAGS"] = "-O0"
    source = subproject(shell)
    root = shell.folder.with_name("alone")
    source.do(f"export DESTDIR='{root}'\n{{\n"
              f"{Page('docs/reference/rings.md').block('meson setup build')}}} >log || "
              "{ tail log; false; }")
    expect(not list(root.rglob("petald")), "the library without petald")
    for number, options in enumerate(["-Dofi=disabled",
                                      "-During=disabled -Darena=disabled -Dmetrics=disabled"]):
        source.do(f"meson setup build-{number} {options} -Dpeers=disabled >log || "
                  "{ tail log; false; }")
    use_install(root)
    programs(Shell(shell.folder.with_name("programs")))
