"""The cases of sqs_sealed.sh. Each node has a key file of its own, and node 3 begins without it."""

import contextlib
import errno
import http.client
import json
import pathlib
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
import cluster  # noqa: E402
import wire  # noqa: E402
from checks import same  # noqa: E402
from cluster import until  # noqa: E402
from petalith.queues import Client  # noqa: E402

petal, folder = sys.argv[1], pathlib.Path(sys.argv[2])
SSE = "SqsManagedSseEnabled"


def run(*words, status=0):
    done = subprocess.run([petal, *words], check=False, capture_output=True, text=True, cwd=folder)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def call(node, action, queue=None, **values):
    """Returns the answer, or the error's code and text."""
    client = wire.Client(f"127.0.0.{node}", nodes.port, key)
    try:
        return client(action, **({"QueueUrl": queue} if queue else {}), **values)
    except wire.Refused as refused:
        return f"{refused.args[0]} {refused.__notes__[0]}"
    finally:
        client.line.close()


def refused(answer, *parts):
    assert isinstance(answer, str) and all(part in answer for part in parts), answer


def create(node, name, **attributes):
    answer = call(node, "CreateQueue", QueueName=name, Attributes=attributes)
    assert "QueueUrl" in answer, answer


def get(node, queue, name):
    return call(node, "GetQueueAttributes", queue, AttributeNames=[name])["Attributes"][name]


def send(node, queue, text):
    answer = call(node, "SendMessage", queue, MessageBody=f"body-{text}", MessageAttributes={
        f"name-{text}": {"DataType": "String", "StringValue": f"value-{text}"}})
    assert "MessageId" in answer, answer


def receive(node, queue, **more):
    return call(node, "ReceiveMessage", queue, MessageAttributeNames=["All"], **more)


def take(node, queue, text, count=None):
    [message] = until(f"{text} comes", lambda: isinstance(
        answer := receive(node, queue, WaitTimeSeconds=1, AttributeNames=["All"]), dict)
        and answer)["Messages"]
    assert count in (None, message["Attributes"]["ApproximateReceiveCount"]), message
    same((message["Body"], message["MessageAttributes"][f"name-{text}"]["StringValue"]),
         (f"body-{text}", f"value-{text}"))
    same(call(node, "DeleteMessage", queue, ReceiptHandle=message["ReceiptHandle"]), {})


def stored(pattern):
    """The matches in the files of the nodes, which have all that was confirmed at disk2."""
    return subprocess.run(["grep", "-raohE", "-D", "skip", pattern, "1", "2", "3"], cwd=folder,
                          env={"LC_ALL": "C"}, check=False, capture_output=True).stdout.split()


def copy_key(*others):
    for n in others:
        shutil.copy(folder / "sqs1.key", folder / "new.key")
        (folder / "new.key").rename(folder / f"sqs{n}.key")


def defaults():
    create(1, "sealed")
    same([get(2, "sealed", name) for name in (SSE, "PetalLevel")], ["true", "disk2"])
    create(1, "plain", **{SSE: "false"})
    create(1, "fast", PetalLevel="mem2")
    # The defaults do not count as a difference from a queue that exists.
    create(1, "plain")
    create(1, "fast")
    same([get(1, "plain", SSE), get(1, "fast", "PetalLevel")], ["false", "mem2"])
    refused(call(1, "SetQueueAttributes", "plain", Attributes={"KmsMasterKeyId": "a"}),
            "InvalidAttributeValue", SSE)
    send(1, "sealed", "hidden1")
    send(1, "plain", "shown")


def lacking_node():
    create(3, "third")
    same(get(3, "third", SSE), "false")
    refused(call(3, "CreateQueue", QueueName="no", Attributes={SSE: "true"}),
            "InvalidAttributeValue", "sqs_key", "No such file")
    refused(call(3, "SetQueueAttributes", "third", Attributes={SSE: "true"}), "sqs_key")
    refused(call(3, "SendMessage", "sealed", MessageBody="body-hidden2"), "503", "sqs_key")
    refused(receive(3, "sealed"), "503", "sqs_key")
    doctor = subprocess.run([petal, "doctor", "--config", folder / "3.conf"], check=False,
                            capture_output=True, text=True).stdout
    assert "warning sqs_key" in doctor, doctor

    shutil.copy(folder / "sqs1.key", folder / "3/inside.key")
    (folder / "sqs3.key").symlink_to(folder / "3/inside.key")
    until("it refuses a key beside the data",
          lambda: "directory" in nodes.front(3)["sqs_key_refusal"])
    copy_key(3)
    take(3, "sealed", "hidden1")


def dead_letters():
    """The copy is sealed if either queue is."""
    take(2, "plain", "shown")
    for source, dead, text in ("sealed", "plain", "hidden3"), ("third", "sealed", "once"):
        policy = json.dumps({"deadLetterTargetArn": get(1, dead, "QueueArn"), "maxReceiveCount": 1})
        same(call(1, "SetQueueAttributes", source, Attributes={"RedrivePolicy": policy}), {})
        send(1, source, text)
        until("it is a dead letter", lambda: receive(1, source, VisibilityTimeout=0) == {} and
              get(1, dead, "ApproximateNumberOfMessages") == "1")
        take(2, dead, text)
        same(call(1, "SetQueueAttributes", source, Attributes={"RedrivePolicy": ""}), {})


def switched():
    for now, text in ("true", "hidden4"), ("false", "again"):
        same(call(1, "SetQueueAttributes", "plain", Attributes={SSE: now}), {})
        send(1, "plain", text)
    take(2, "plain", "hidden4")
    take(2, "plain", "again")


def health(node):
    line = http.client.HTTPConnection(f"127.0.0.{node}", nodes.port, timeout=cluster.LIMIT_S)
    with contextlib.closing(line):
        line.request("GET", "/health")
        return line.getresponse().status


def is_unfit(node, text):
    until("it knows", lambda: text in nodes.front(node)["sqs_key_refusal"])
    same(health(node), 503)


def are_fit():
    until("all are healthy", lambda: all(
        health(n) == 200 and not nodes.front(n)["sqs_key_refusal"] for n in cluster.NODES))


def other_key():
    """A node with another key takes and sends nothing, and ends its long polls."""
    poller, before = wire.Client("127.0.0.3", nodes.port, key), nodes.front(3)["sqs_requests"]
    poller.begin("ReceiveMessage", QueueUrl="sealed", WaitTimeSeconds=20)
    until("the poll has begun", lambda: nodes.front(3)["sqs_requests"] > before)
    run("key", "other.key")
    (folder / "other.key").rename(folder / "sqs3.key")
    is_unfit(3, "lacks a key")
    with contextlib.suppress(wire.Refused):
        same(poller.end(), {})
    for name in "sealed", "plain":
        send(1, name, "hidden5" if name == "sealed" else "once")
        refused(receive(3, name), "503", "lacks a key")
    refused(call(3, "SendMessage", "sealed", MessageBody="body-hidden2"), "503", "lacks a key")
    take(1, "plain", "once")
    take(1, "sealed", "hidden5", count="1")
    copy_key(3)
    are_fit()


def rotation():
    """A new key seals when two nodes have it. Node 2 gets it late."""
    send(1, "sealed", "hidden5")
    run("key", "--add", "sqs1.key")
    run("key", "--next", "sqs1.key")
    is_unfit(1, "no other node")
    take(1, "sealed", "hidden5")
    send(2, "sealed", "hidden6")
    copy_key(3)
    send(1, "sealed", "hidden7")
    is_unfit(2, "lacks a key")
    refused(receive(2, "sealed"), "503", "lacks a key")
    copy_key(2)
    are_fit()
    take(2, "sealed", "hidden6", count="1")
    take(2, "sealed", "hidden7", count="1")
    run("key", "--drop", "sqs1.key")
    until("the old key is out of use", lambda: len(nodes.ask(
        1, op="store-list", prefix="seal")["entries"][0]["value"]["keys"].split()) == 1)
    are_fit()
    copy_key(2, 3)


def backup():
    def announced():
        return {each["value"]["keys"]
                for each in nodes.ask(1, op="store-list", prefix="seal")["entries"]}

    until("the nodes have one key", lambda: len(announced()) == 1)
    in_use, = announced()
    send(1, "sealed", "hidden8")
    run("key", "backup.key")
    run("backup", "saved", "sqs:sealed", "--key", "backup.key", "--dir", "1")
    restore = "restore", "saved", "sqs:sealed", "--as", "sqs:restored", "--key", "backup.key"

    # The key is dropped too early.
    former = (folder / "sqs1.key").read_text()
    run("key", "--add", "sqs1.key")
    run("key", "--next", "sqs1.key")
    run("key", "--drop", "sqs1.key")
    copy_key(2, 3)
    until("the old key is gone", lambda: not any(in_use in keys for keys in announced()))
    are_fit()
    refused(receive(2, "sealed", VisibilityTimeout=1), "503", "cannot decrypt")
    assert f"lacks the key {in_use.strip()}" in run("status", "--dir", "1", status=1)

    # The restore brings the key. A later backup has it too, although no file does.
    run(*restore, "--dir", "1")
    run("backup", "again", "sqs:restored", "--key", "backup.key", "--dir", "1")
    take(2, "restored", "hidden8", count="1")
    wrapped, = nodes.ask(1, op="store-list", prefix="sqs-key/")["entries"]
    assert former.split()[-1] not in str(wrapped)
    assert nodes.ask(1, op="store-swap", key=wrapped["key"], version=wrapped["version"])["ok"]
    run("restore", "again", "sqs:restored", "--as", "sqs:again", "--key", "backup.key",
        "--dir", "1")
    take(3, "again", "hidden8", count="1")

    with (folder / "sqs1.key").open("a") as keys:
        keys.write(former)
    copy_key(2, 3)
    until("the key is there", lambda: not nodes.front(2)["sqs_missing_key"])
    take(2, "sealed", "hidden8")
    same(get(2, "restored", SSE), "true")


def native():
    """A native client uses the same key file."""
    def connect(name):
        return Client(f"{get(1, name, 'PetalRing')}@{folder}/1", timeout=cluster.LIMIT_S)

    def refuses(action, *arguments):
        with unittest.TestCase().assertRaises(OSError) as caught:
            action(*arguments)
        same(caught.exception.errno, errno.ENOKEY)

    create(1, "switched")
    for value in None, "false", "true":
        if value:
            same(call(2, "SetQueueAttributes", "switched", Attributes={SSE: value}), {})
        with connect("switched") as client:
            if value == "false":
                client.queue("messages").put(b"open")
            else:
                refuses(client.queue("messages").put, b"body-hidden9")

    refusal = run("ring", "encryption", get(1, "switched", "PetalRing"), "messages", "off",
                  "--dir", "1", status=2)
    assert SSE in refusal, refusal

    # A rollback does not end the encryption.
    create(1, "late", **{SSE: "false"})
    run("backup", "early", "sqs:late", "--key", "backup.key", "--dir", "1")
    same(call(1, "SetQueueAttributes", "late", Attributes={SSE: "true"}), {})
    refusal = run("restore", "early", "sqs:late", "--key", "backup.key", "--replace", "--yes",
                  "--dir", "1", status=1)
    assert "is encrypted now" in refusal, refusal
    same(get(1, "late", SSE), "true")

    send(1, "sealed", "hidden9")
    with connect("sealed") as client:
        refuses(client.queue("messages").take, cluster.LIMIT_S)
        queue = client.queue("messages", key_file=str(folder / "sqs1.key"))
        message = queue.take(cluster.LIMIT_S)
        assert bytes(message.data).endswith(b"\nbody-hidden9"), message.data
        client.ack([message])
        queue.put(b"body-hidden9")
    same(receive(2, "sealed", WaitTimeSeconds=20)["Messages"][0]["Body"], "body-hidden9")


def files():
    run("init", "local")
    run("init", "--nodes", "a=10.0.0.1,b=10.0.0.2,c=10.0.0.3", "hosts")
    for name, path in ("local", "sqs.key"), ("hosts", "/etc/petalith/sqs.key"):
        assert (f"sqs_key = {path}\nsqs_level = disk2\nsqs_strict = yes\n" in
                (folder / name / "c.conf").read_text())
        same((folder / name / "sqs.key").stat().st_mode & 0o777, 0o600)
    text = (folder / "local/a.conf").read_text()
    for line in ("sqs_level = local", "sqs_level = Disk", "sqs_url = sqs.example.org",
                 "sqs_url = https://", "sqs_url = https://a/b", "sqs_url = https://" + "a" * 250):
        (folder / "bad.conf").write_text(text.replace("sqs_level = disk2", line))
        done = subprocess.run([pathlib.Path(petal).with_name("petald"), "--config", "bad.conf"],
                              cwd=folder, check=False, capture_output=True, text=True)
        assert done.returncode != 0 and "bad.conf" in done.stderr, done
    added = nodes.must("node", "add", "d=127.0.0.4")
    assert f"sqs_key = {folder}/sqs1.key\nsqs_level = disk2\nsqs_strict = yes\n" in added, added


run("key", "sqs1.key")
copy_key(2)
nodes = cluster.Cluster(petal, folder, "sqs_key = KEY_FILE\nsqs_strict = yes",
                        journal_bytes="64M")
for n in cluster.NODES:
    conf = folder / f"{n}.conf"
    conf.write_text(conf.read_text().replace("KEY_FILE", f"{folder}/sqs{n}.key"))
with nodes:
    key = nodes.add_key("all")
    for case in (defaults, lacking_node, dead_letters, switched, other_key, rotation, backup,
                 native, files):
        case()
    # Only the copy of a dead letter has a source.
    same({*stored("(body|name|value)-(hidden|shown)|DeadLetterQueueSourceArn")},
         {b"body-shown", b"name-shown", b"value-shown"})
