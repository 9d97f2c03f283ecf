"""The walks through the pages that need one host."""

import collections
import os
import pathlib
import re
import shutil

from library import FRESH
from page import ROOT
from shell import Shell, expect

MEASURES = "it measures for minutes; other tests run each bench program"


def words_of(text):
    """On a busy machine, a command also says what it waits for."""
    return sorted(" ".join(line.split()) for line in text.splitlines()
                  if not re.match(r"petal \w+: wait", line))


def shows(said, page, words):
    """The output has the lines that the page shows, perhaps in another order."""
    shown = page.block(words, "text")
    expect(words_of(said) == words_of(shown), f"what {page.name} shows:\n{shown}")


def bank(shell, page, shards):
    program = page.block("# bank.py")
    expect(program == (ROOT / "tests/examples/bank.py").read_text(), "the example bank.py")
    run, *asks = page.lines("petal run bank.py")
    splits = shards.block("petal ring split")
    modules = list(pathlib.Path(os.environ["TMPDIR"]).glob("root/**/petalith/_actors*.so"))
    path = f"PYTHONPATH={modules[0].parents[1]} " if modules else ""
    if shell.start(f"{path}python3 -c 'import petalith.actors'").wait() != 0:
        print("README.md: bank.py is left out: python3 has no package petalith")
        return
    shell.write("bank.py", program)
    job = shell.start(path + run).says(" serves ")
    for ask in asks:
        expect(shell.do(ask).splitlines()[-1:] == ask.split()[-1:], "the answer in the comment")
    shell.do(splits, "bank.32", "bank.56")
    expect(shell.do("petal ask bank account/ann deposit 0").split() == ["70"], "the old balance")
    job.interrupt()


def readme(shell, README, concepts, shards):
    page = README
    page.leave("`./dev check debian12` runs it in a fresh Debian", "./dev run")
    expect(page.inline("./dev dist"), "the wheel, which the proof `archive` builds and installs")
    expect(page.inline("meson install"), f"the install first: {FRESH}")

    bank(shell, page, shards)

    shell.do(concepts.inline("petal channel send"))
    receiver = shell.start("exec " + concepts.inline("petal channel receive"))
    receiver.says("hello\n").process.terminate()
    receiver.wait()

    shutil.copy(ROOT / "README.md", shell.folder)
    shell.write("words.pipeline", concepts.block("# words.pipeline"))
    run, *others = concepts.lines("petal run words.pipeline")
    job = shell.pipeline(run)
    word, count = collections.Counter(re.findall("[a-zA-Z]+", page.text)).most_common(1)[0]
    # `head` may end before `sort`, which then fails.
    shell.do("\n".join(["set +o pipefail", *others]), f" {count} {word}\n")
    job.interrupt()

    shell.do(concepts.block("petal init -n 3"), "hello\n")


def first_pipeline(shell, page):
    shell.write("words.pipeline", page.block("[worker split]"))
    job = shell.pipeline(page.block("petal run words.pipeline"))
    shows(shell.do(page.block("to be or not to be")), page, "2 messages done")
    job.interrupt()
    shell.do("rm -r words.pipeline.petals")


def workers(shell, page):
    shell.write("price.py", page.block("prices = "))
    shell.do(page.inline("chmod +x price.py"))
    shell.write("orders.pipeline", page.block("command = ./price.py"))
    job = shell.pipeline(page.inline("petal run orders.pipeline"))
    shows(shell.do(page.block("cake 1")), page, "3 messages done")
    shell.do(page.block("petal take orders.pipeline dead"), "3 tries: exit status 1", "cake 1\n")
    shell.do(page.block("--back"))
    shell.do(page.block("--key ada"))
    shell.do("petal take --follow --count 4 orders.pipeline bills", "tea 3\n", "tea 12\n")
    shell.do(page.block("--delay 3000"))
    shell.do("petal take --follow --count 1 orders.pipeline bills", "tea 3\n")
    job.interrupt()
    shell.do("rm -r orders.pipeline.petals")


def kept(shell, page):
    pipeline = page.block("[worker shout]")
    shell.write("shout.py", page.block("answers = open(3"))
    shell.write("shout.js", page.block("createInterface"))
    commands = [re.search("command = (.*)", pipeline)[1], "python3 shout.py"]
    if shutil.which("node"):
        commands.append("node shout.js")
    else:
        page.leave("Node.js is not installed", "createInterface")
    for command in commands:
        shell.write("shout.pipeline", pipeline.replace(commands[0], command))
        job = shell.pipeline("petal run shout.pipeline")
        shell.do("printf 'hello\\ngood day\\n' | petal put --until done shout.pipeline words\n"
                 "petal take shout.pipeline shouts", "\nhello!\ngood day!\n")
        job.interrupt()
    shell.do("rm -r shout.pipeline.petals")


def sealed(shell, page):
    plain = page.block("command = ./price.py")
    shell.do(page.block("petal key orders.key"))
    shell.do(page.block("petal key --signer"))
    shell.write("orders.pipeline", plain)
    shell.add("orders.pipeline", page.block("signers = orders.signers"))
    job = shell.pipeline("petal run orders.pipeline")
    shell.do(page.block("petal key --add"))
    shell.do(page.block("--sign shop.key"))
    # The worker gets the text, which is no order.
    shell.until("petal take orders.pipeline dead | grep .")
    shell.do("petal take orders.pipeline dead", "exit status 1", "one tea")
    job.interrupt()
    shell.do("rm -r orders.pipeline.petals")


def without_workers(shell, page):
    shell.write("jobs.pipeline", page.block("known_ids = 1000"))
    job = shell.pipeline("petal run jobs.pipeline")
    shows(shell.do(page.block("--id monday")), page, "the first 3")
    shell.do(page.block("--follow --count 1 jobs.pipeline"), "1\n")
    job.interrupt()
    shell.do("sed -i 's/^queues = .*/&, more/' jobs.pipeline")
    job = shell.pipeline(page.block("--add-queues"))
    shell.do("echo new | petal put jobs.pipeline more\npetal take jobs.pipeline jobs", "2\n3\n")
    job.interrupt()


def pipelines(shell, pipelines):
    for part in (first_pipeline, workers, kept, sealed, without_workers):
        part(shell, pipelines)


def log(shell, log):
    shell.write("book.c", log.block("/* book.c */"))
    shell.do(log.block("cc book.c") + "grep -cE '^[0-9]+( [0-9]+){3}$' first")
    shell.write("both.c", log.block("/* both.c */"))
    shell.do("""cc both.c $(pkg-config --cflags --libs petalith-client petalith) -o both
petal up
petal ring create news --queue news:keep=1d:takers=no --dir petalith/a
mkfifo lines
./both >lines & both=$!
exec 7<lines
for word in one two three; do
    echo $word | petal put news@petalith news
    read -r record <&7
    petal channel send notes $word
    read -r message <&7
    echo "$record, $message"
done
kill $both
exec 7<&-
petal down""", "record one, message one", "record three, message three")


def others(shell, architecture, security, guarantees, latency, overlays, performance, predict, rdma,
           **_):
    shell.write("shop.pipeline", predict.block("[worker pay]"))
    verdict = predict.block("The bottleneck is", "text").splitlines()[-4:]
    shell.do(predict.block("petal sim shop"), *verdict)
    shell.do(predict.block("time ("), "real")

    shows(Shell(ROOT).do(architecture.block("grep -r")), architecture, "DOC: place")
    shell.do(guarantees.block("petal demo"))
    shell.do(overlays.block("petal sim figures"), "All figures are within their limits.",
             "A smaller run can miss one by chance.")
    shell.do(security.block("petal init") + security.block("petal client add")
             + security.block("petal certificate") + "petal down\nrm -r petalith",
             "client.env", "put orders/new,sqs:mail-*", "is revoked", "new authority")
    security.leave("the walk 'clusters' runs it", "chown --reference", "--revoke", "key --node")

    shell.do(latency.block("before.jsonl") + "grep -c petal-doorbell before.jsonl")
    latency.leave(MEASURES, "--wait spin")
    latency.leave(MEASURES, "on one host, for about")
    latency.leave("it needs two hosts; the test rpc-bench runs both commands", "rpc --listen")

    rdma.leave("it needs an adapter; `./dev prove rdma` has guests with soft-RoCE",
               "--provider verbs", "rdma link add", "arp_ignore", "default_roce_tos")
    rdma.leave("the test rpc-bench runs it", "petal bench rpc --dir")
