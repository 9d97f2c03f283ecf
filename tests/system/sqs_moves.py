"""The cases of sqs_moves.sh."""

import json
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "proofs/sqs"))
import cluster  # noqa: E402
import script  # noqa: E402
import wire  # noqa: E402
from checks import same  # noqa: E402
from cluster import until  # noqa: E402

petal, folder, *chosen = sys.argv[1:]
chosen = chosen or os.environ.get("PETAL_TEST_ONLY", "").split()
ARN = "arn:aws:sqs:us-east-1:000000000000:"


def at(node, name, other_key=None):
    s = script.Script(wire.Client(f"127.0.0.{node}", nodes.port, other_key or key))
    s.url = name
    return s


def queue(name, dead=None, node=1, **attributes):
    if name.endswith(".fifo"):
        attributes.update(FifoQueue="true", ContentBasedDeduplication="true")
    if dead:
        attributes["RedrivePolicy"] = json.dumps(
            {"deadLetterTargetArn": ARN + dead, "maxReceiveCount": 1})
    at(node, name).create(name, **attributes)
    return at(node, name)


def petal_spill(word):
    subprocess.run([petal, "spill", word, "--dir", nodes.place / "1"], check=True)


def send(s, texts, **more):
    more.update({"MessageGroupId": "g"} if s.url.endswith(".fifo") else {})
    for first in range(0, len(texts), 10):
        answer = s("SendMessageBatch",
                   Entries=script.entries("MessageBody", texts[first:first + 10], **more))
        same(script.outcome(answer)[1], {})


def bodies(messages):
    return [one["Body"] for one in messages]


def counts(s):
    return [int(number) for number in s.get(*script.COUNTS)]


def receive(s):
    """Returns the first answer that has messages."""
    return until("a message comes", lambda: s(
        "ReceiveMessage", MaxNumberOfMessages=10, WaitTimeSeconds=20,
        VisibilityTimeout=script.LONG).get("Messages"))


def drain(s, count):
    found = []
    while sum(map(len, found)) < count:
        messages = receive(s)
        s("DeleteMessageBatch", Entries=script.entries(
            "ReceiptHandle", [one["ReceiptHandle"] for one in messages]))
        found.append(bodies(messages))
    return found


def deep_group():
    """Most of the group waits without a slot."""
    s, texts = queue("deep.fifo", PetalSlots="32"), [f"m{i}" for i in range(100)]
    send(s, texts)
    batches = drain(s, len(texts))
    same(sum(batches, []), texts)
    same(len(batches[0]), 10)
    # A receive may come while the primary fills the slots, and then gets a part of a batch.
    assert len(batches) < 50, batches


def deep_counts():
    """The delayed messages come behind more ready ones than the queue has slots."""
    s = queue("counts", PetalSlots="16")
    send(s, ["now"] * 30)
    send(s, ["later"] * 50, DelaySeconds=900)
    send(s, ["soon"] * 10, DelaySeconds=1)
    until("the short delays are over", lambda: counts(s) == [40, 0, 50])
    drain(s, 40)
    until("only the delayed messages are left", lambda: counts(s) == [0, 0, 50])

    # These wait behind their group, in slots and aside.
    s = queue("counts.fifo", PetalSlots="16", DelaySeconds="1")
    send(s, [f"soon{i}" for i in range(4)])
    s("SetQueueAttributes", Attributes={"DelaySeconds": "900"})
    send(s, [f"later{i}" for i in range(50)])
    until("only the long delays count", lambda: counts(s) == [4, 0, 50])


def spilled_counts():
    """Delayed messages of FIFO groups count as delayed also while they are on disk."""
    petal_spill("on")
    s = queue("spilled.fifo", DelaySeconds="900", PetalMemory="8388608")
    for i in range(120):
        s("SendMessage", MessageBody=f"{i:03}" + "x" * 60000, MessageGroupId=f"g{i % 5}")
    until("all count as delayed", lambda: counts(s) == [0, 0, 120])
    s("DeleteQueue")
    petal_spill("off")


def full_dead_queue():
    """More dead letters than slots are before a good message, in FIFO also in its group."""
    for end in "", ".fifo":
        dead = queue("full" + end, PetalMemory="8388608")
        s = queue("stuck" + end, PetalSlots="16")
        more = {"MessageGroupId": "g"} if end else {}
        # The queue takes less than 3/8 of its ring, and these come to 3.6 MB.
        texts = [f"{i:02}" + "x" * 150000 for i in range(24)]
        for text in texts:
            s("SendMessage", MessageBody=text, **more)
        s("SetQueueAttributes", Attributes={"RedrivePolicy": json.dumps(
            {"deadLetterTargetArn": ARN + dead.url, "maxReceiveCount": 1})})
        before = nodes.front(1)["sqs_failed_moves"]
        s("SendMessage", MessageBody="good", **more)
        # Each message is given back at once, and is a dead letter at its next receive.
        while (message := s.take(1)[0])["Body"] != "good":
            s.change(message, 0)
        s.delete(message)
        until("a move fails", lambda: s.poll() == [] and
              nodes.front(1)["sqs_failed_moves"] > before)
        s("SendMessage", MessageBody="better", **more)
        same(drain(s, 1), [["better"]])
        arrived = set()

        def collect():
            same(s.poll(), [])
            for one in dead("ReceiveMessage", MaxNumberOfMessages=10).get("Messages", []):
                arrived.add(one["Body"])
                dead.delete(one)
            return arrived == set(texts)
        until("all dead letters have moved", collect)
        s("DeleteQueue"), dead("DeleteQueue")
    until("the log names the queues", lambda: "from 'stuck' to 'full'" in
          (nodes.place / "1.log").read_text())


def task_of(s):
    return s("ListMessageMoveTasks", SourceArn=ARN + s.url)["Results"][0]


def tasks():
    dead = queue("back.fifo")
    s, texts = queue("source.fifo", dead.url), [f"m{i}" for i in range(5)]
    send(s, texts)
    s.take(5, VisibilityTimeout=0)
    until("all are dead letters", lambda: s.poll() == [] and counts(dead) == [5, 0, 0])

    start = {"SourceArn": ARN + dead.url}
    taker = at(1, dead.url, nodes.add_key("taker", "--take", "sqs:*"))
    same(taker("StartMessageMoveTask", **start), "AccessDenied")
    same(taker("StartMessageMoveTask", **start, DestinationArn=ARN + s.url), "AccessDenied")
    same(s("StartMessageMoveTask", SourceArn=ARN + s.url), script.BAD_VALUE)
    same(s("StartMessageMoveTask", SourceArn=ARN + "none"), "ResourceNotFoundException")
    same(s("CancelMessageMoveTask", TaskHandle="abc"), script.BAD_VALUE)
    s("StartMessageMoveTask", **start)
    until("the task ends", lambda: task_of(dead)["Status"] == "COMPLETED")
    same(task_of(dead)["ApproximateNumberOfMessagesMoved"], 5)
    back = s.take(5)
    same(bodies(back), texts)
    same({one["Attributes"]["ApproximateReceiveCount"] for one in back}, {"1"})

    # These messages have no source. The slow task would need ten minutes.
    send(dead, [f"n{i}" for i in range(600)])
    s("StartMessageMoveTask", **start)
    until("the task fails", lambda: task_of(dead)["Status"] == "FAILED")
    handle = s("StartMessageMoveTask", **start, DestinationArn=ARN + s.url,
               MaxNumberOfMessagesPerSecond=1)
    same(s("StartMessageMoveTask", **start), script.BAD_VALUE)
    assert "ApproximateNumberOfMessagesMoved" in at(2, "")("CancelMessageMoveTask", **handle)
    same([one["Status"] for one in s("ListMessageMoveTasks", **start, MaxResults=10)["Results"]],
         ["CANCELLED", "FAILED", "COMPLETED"])
    until("no message is lost", lambda: sum(counts(s) + counts(dead)) == 605)
    dead("DeleteQueue")
    until("the tasks go with their queue",
          lambda: nodes.ask(1, op="store-list", prefix="move/").get("entries") == [])


def unknown_outcome():
    """Without node 3, copies enter the logs of their queues, but do not reach their level."""
    texts, pairs, moves = [f"m{i:02}" for i in range(20)], [], []
    for node, end in (1, ""), (2, ""), (2, ".fifo"):
        dead = queue(f"slow{node}{end}", PetalLevel="disk3")
        pairs.append((queue(f"early{node}{end}", dead.url, node, PetalSlots="16"), dead))
        send(pairs[-1][0], texts[:3] if end else texts)
    # One of the two tasks reaches this queue through another node.
    to = queue("goal", PetalLevel="disk3")
    for node in 1, 2:
        moves.append(queue(f"origin{node}", node=node))
        queue(f"user{node}", moves[-1].url)
        send(moves[-1], texts[:3])
    until("the rings are whole", nodes.is_whole)
    nodes.kill(3)
    for s, _ in pairs:
        until("the ring serves", lambda: isinstance(
            s("GetQueueAttributes", AttributeNames=["All"]), dict))
    for s in moves:
        s("StartMessageMoveTask", SourceArn=ARN + s.url, DestinationArn=ARN + to.url)
    for s, _ in pairs:
        send(s, ["good"])
        while (message := s.take(1)[0])["Body"] != "good":
            s.change(message, 0)
        s.delete(message)

    def beats():
        return min(entry["value"]["tasks"][0].get("beats", 0) for entry in
                   nodes.ask(1, op="store-list", prefix="move/")["entries"])
    # A beat takes a second, so the deadlines of the copies and their first leases are over.
    until("the tasks have waited", lambda: all(s.poll() == [] for s, _ in pairs) and beats() > 12)
    nodes.start(3)
    for s, dead in pairs:
        until("all have moved", lambda: s.poll() == [] and counts(s) == [0, 0, 0])
        sent = texts[:3] if s.url.endswith(".fifo") else texts
        same(counts(dead), [len(sent), 0, 0])
        same(sorted(sum(drain(dead, len(sent)), [])), sent)
    for s in moves:
        until("the task ends", lambda: task_of(s)["Status"] == "COMPLETED")
        same([task_of(s)["ApproximateNumberOfMessagesMoved"], counts(s)], [3, [0, 0, 0]])
    same(counts(to), [6, 0, 0])
    for name in [s.url for s in [*sum(pairs, ()), *moves, to]] + ["user1", "user2"]:
        at(1, name)("DeleteQueue")
    until("the rings are whole", nodes.is_whole)


def failover():
    """The primary of a group's ring dies, and so does the front that runs a move task."""
    s, texts = queue("kept.fifo"), [f"m{i}" for i in range(12)]
    send(s, texts)
    batch = receive(s)
    same(bodies(batch), texts[:10])
    # Only the last message stays in flight.
    for i, message in enumerate(batch[:9]):
        same(s.delete(message) if i % 2 else s.change(message, 2), {})
    until("the others are visible", lambda: counts(s) == [7, 1, 0])

    dead, moved = queue("from.fifo"), [f"d{i}" for i in range(60)]
    queue("to.fifo", dead.url)
    send(dead, moved)
    victim = nodes.rings(1)[s.get("PetalRing")[0]]["primary"]
    at(victim, "")("StartMessageMoveTask", SourceArn=ARN + dead.url, DestinationArn=ARN + "to.fifo",
                   MaxNumberOfMessagesPerSecond=30)
    s, dead, to = (at(victim % 3 + 1, name) for name in ("kept.fifo", "from.fifo", "to.fifo"))
    until("the task has begun", lambda: counts(to)[0] > 0)
    nodes.kill(victim)

    until("the ring serves", lambda: s("ChangeMessageVisibility", VisibilityTimeout=1000,
                                       ReceiptHandle=batch[9]["ReceiptHandle"]) == {})
    # The older messages come again, and the later ones wait for the one in flight.
    same(sum(drain(s, 5), []), texts[0:9:2])
    same(s.poll(), [])
    same(s.delete(batch[9]), {})
    same(sum(drain(s, 2), []), texts[10:])
    until("the task ends", lambda: task_of(dead)["Status"] == "COMPLETED")
    same(sum(drain(to, len(moved)), []), moved)
    same(counts(dead) + counts(to), [0] * 6)


def as_before():
    """Node 3 has no sqs_strict, so it gives the answers of 0.3.0 that do no harm."""
    dead = queue("old-dead", node=3, FifoQueue="false")
    s = queue("old", dead.url, node=3)
    same(s("SetQueueAttributes", Attributes={"FifoQueue": "False"}), {})
    same(s("GetQueueAttributes", AttributeNames=["Policy"]), {"Attributes": {}})
    same(s.client.query("Action=ListQueues", "/000000000000/old")[0], 200)
    assert "<Code>MissingAction</Code>" in s.client.query("a=b")[1]
    assert "</PurgeQueueResult>" in s.client.query("Action=PurgeQueue&QueueUrl=old")[1]
    same(s("SendMessageBatch", Entries=script.entries("MessageBody", "a"))["Failed"], [])
    s.take(1, VisibilityTimeout=0)
    until("it is a dead letter", lambda: s.poll() == [] and counts(dead) == [1, 0, 0])
    [first] = dead.take(1, VisibilityTimeout=0)
    same(first["Attributes"]["ApproximateReceiveCount"], "1")
    [second] = dead.take(1)
    same(dead.change(first, 5), script.OLD + "MessageNotInflight")
    same([dead.delete(second), dead.change(second, 5)], [{}, script.BAD_VALUE])

    s = queue("old.fifo", node=3)
    send(s, ["a"])
    [late] = s.take(1, VisibilityTimeout=0)
    same([s.change(late, script.LONG), s.delete(late)], [{}, {}])
    s("SetQueueAttributes", Attributes={"DeduplicationScope": "messageGroup"})
    for group in "gh":
        s("SendMessage", MessageBody="b", MessageGroupId=group)
    s.counts("a new scope applies at once", 2, 0, 0)
    same(s.others, [])
    for name in "old", "old-dead", "old.fifo":
        at(1, name)("DeleteQueue")


def headers():
    s = queue("headers")
    body = json.dumps({"QueueUrl": s.url, "MessageBody": "a"}).encode()
    s.client.post(body, {"x-amz-target": "AmazonSQS.SendMessage", "x-amzn-trace-id": "Root=1-a"})
    s.client.end()
    s.client.post(b"Action=ReceiveMessage&QueueUrl=headers&WaitTimeSeconds=20&AttributeName=All",
                  {"accept": "application/json"})
    [message] = s.client.end()["ReceiveMessageResponse"]["ReceiveMessageResult"]["messages"]
    same(message["Attributes"]["AWSTraceHeader"], "Root=1-a")


nodes = cluster.Cluster(petal, folder, "sqs_strict = yes")
conf = nodes.place / "3.conf"
conf.write_text(conf.read_text().replace("sqs_strict = yes", ""))
with nodes:
    key = nodes.add_key("all")
    for case in chosen:
        globals()[case]()
