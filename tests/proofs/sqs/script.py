"""Requests with the answers that Petalith must give, for any client and any server.

    script.py ENDPOINT    runs them by boto3, and prints each other answer as a line of JSON
"""

import hashlib
import json
import struct
import sys
import time

from wire import Refused

OLD = "AWS.SimpleQueueService."
BAD_VALUE = "InvalidParameterValue"
COUNTS = ["ApproximateNumberOfMessages" + end for end in ("", "NotVisible", "Delayed")]
TEXT = "<a b=\"c\">&amp; 'd' \\ %41+\t\r\né€\U0001f600</a> "
ATTRIBUTES = {
    "b.text": {"DataType": "String", "StringValue": TEXT},
    "aß": {"DataType": "Number.float", "StringValue": "-1.5"},
    "b.bytes": {"DataType": "Binary", "BinaryValue": bytes(range(256))},
}
TRACE = {"AWSTraceHeader": {"DataType": "String", "StringValue": "Root=1-5759e988-bd862e3f"}}
LONG = 43200  # seconds: no lease ends by itself


def md5(attributes):
    def counted(value):
        data = value.encode() if isinstance(value, str) else value
        return struct.pack(">I", len(data)) + data
    return hashlib.md5(b"".join(
        counted(name) + counted(one["DataType"]) +
        (b"\1" + counted(one["StringValue"]) if "StringValue" in one
         else b"\2" + counted(one["BinaryValue"]))
        for name, one in sorted(attributes.items()))).hexdigest()


def entries(name, values, **more):
    return [{"Id": f"e{i}", name: value, **more} for i, value in enumerate(values)]


def outcome(answer):
    return (sorted(one["Id"] for one in answer.get("Successful", [])),
            {one["Id"]: one["Code"] for one in answer.get("Failed", [])})


class Script:
    patience_s = 30

    def __init__(self, client):
        self.client, self.others, self.count, self.url = client, [], 0, None

    def __call__(self, action, **values):
        """Returns the answer, or the code of the error."""
        if action not in ("CreateQueue", "GetQueueUrl", "ListQueues", "Nonsense"):
            values.setdefault("QueueUrl", self.url)
        try:
            return self.client(action, **values)
        except Refused as refused:
            return refused.args[0]

    def same(self, case, found, expected):
        self.count += 1
        if found != expected:
            self.others.append({"case": case, "found": repr(found)[:300],
                                "expected": repr(expected)[:300]})

    def refuses(self, case, code, action, **values):
        answer = self(action, **values)
        self.same(case, answer if isinstance(answer, str) else "success", code)

    def create(self, name, **attributes):
        self.url = self.client("CreateQueue", QueueName=name, Attributes=attributes)["QueueUrl"]
        return self.url

    def get(self, *names, **more):
        found = self("GetQueueAttributes", AttributeNames=list(names), **more)["Attributes"]
        return [found.get(name) for name in names]

    def take(self, count, **values):
        """Waits for so many messages, but not for ever."""
        messages = []
        while len(messages) < count and (more := self("ReceiveMessage", **{
                "MaxNumberOfMessages": count - len(messages), "WaitTimeSeconds": 20,
                "VisibilityTimeout": LONG, "AttributeNames": ["All"],
                "MessageAttributeNames": ["All"], **values}).get("Messages")):
            messages += more
        return messages

    def counts(self, case, *expected):
        """The counts may follow an answer a moment later."""
        end = time.monotonic() + self.patience_s
        while (found := tuple(map(int, self.get(*COUNTS)))) != expected and time.monotonic() < end:
            time.sleep(0.01)
        self.same(case, found, expected)

    def poll(self):
        """Returns the bodies that are there now."""
        return [one["Body"] for one in self("ReceiveMessage", MaxNumberOfMessages=10,
                                            VisibilityTimeout=LONG).get("Messages", [])]

    def change(self, message, seconds):
        return self("ChangeMessageVisibility", ReceiptHandle=message["ReceiptHandle"],
                    VisibilityTimeout=seconds)

    def delete(self, message):
        return self("DeleteMessage", ReceiptHandle=message["ReceiptHandle"])


def queues(s):
    name = "q" * 80
    url = s.create(name, VisibilityTimeout="7")
    s.same("the URL", (url.rpartition("/")[2], s("GetQueueUrl", QueueName=name)),
           (name, {"QueueUrl": url}))
    s.same("create again", s("CreateQueue", QueueName=name), {"QueueUrl": url})
    s.refuses("create with other attributes", "QueueAlreadyExists", "CreateQueue", QueueName=name,
              Attributes={"VisibilityTimeout": "8"})
    for bad in "q" * 81, "a.b", "a.fifo":
        s.refuses(f"the name {bad[:6]}", BAD_VALUE, "CreateQueue", QueueName=bad)
    s.refuses("a missing queue", OLD + "NonExistentQueue", "GetQueueUrl", QueueName="none")
    s.same("defaults", s.get("DelaySeconds", "MaximumMessageSize", "MessageRetentionPeriod",
                             "ReceiveMessageWaitTimeSeconds", "VisibilityTimeout"),
           ["0", "1048576", "345600", "0", "7"])
    s.same("the account", s.get("QueueArn"), [f"arn:aws:sqs:us-east-1:000000000000:{name}"])
    s("SetQueueAttributes", Attributes={"MaximumMessageSize": "1024"})
    s.same("set", s.get("MaximumMessageSize", "VisibilityTimeout"), ["1024", "7"])
    s.refuses("a message above the queue's size", BAD_VALUE, "SendMessage", MessageBody="x" * 1025)
    s.refuses("set an unknown attribute", "InvalidAttributeName", "SetQueueAttributes",
              Attributes={"Colour": "red"})
    s.refuses("get an unknown attribute", "InvalidAttributeName", "GetQueueAttributes",
              AttributeNames=["Colour"])
    s.refuses("an attribute out of range", "InvalidAttributeValue", "SetQueueAttributes",
              Attributes={"DelaySeconds": "901"})
    s.refuses("encryption", "InvalidAttributeValue", "SetQueueAttributes",
              Attributes={"KmsMasterKeyId": "alias/a"})
    grant = {"Label": "a", "AWSAccountIds": ["111111111111"], "Actions": ["SendMessage"]}
    s("AddPermission", **grant)
    s.same("a permission", [one["Action"] for one in json.loads(s.get("Policy")[0])["Statement"]],
           ["SQS:SendMessage"])
    s.refuses("its label again", BAD_VALUE, "AddPermission", **grant)
    s("RemovePermission", Label="a")
    s.same("no permission", s("GetQueueAttributes", AttributeNames=["Policy"]), {})
    s.refuses("FifoQueue in a standard queue", "InvalidAttributeName", "SetQueueAttributes",
              Attributes={"FifoQueue": "false"})
    s("TagQueue", Tags={"a": "<1>", "b": "2", "c": "3"})
    s("UntagQueue", TagKeys=["b"])
    s.same("tags", s("ListQueueTags"), {"Tags": {"a": "<1>", "c": "3"}})
    s.refuses("long tags", BAD_VALUE, "TagQueue", Tags={f"t{i}": "v" * 256 for i in range(20)})

    twin = s.create("q" * 79 + "r")
    page = s("ListQueues", QueueNamePrefix="qq", MaxResults=1)
    s.same("pages", [page["QueueUrls"], "NextToken" in page and s(
        "ListQueues", QueueNamePrefix="qq", MaxResults=1, NextToken=page["NextToken"])],
        [[url], {"QueueUrls": [twin]}])
    s("SendMessage", MessageBody="old")
    s.same("delete a queue", s("DeleteQueue"), {})
    s.refuses("send to a deleted queue", OLD + "NonExistentQueue", "SendMessage", MessageBody="a")
    s.create("q" * 79 + "r")
    s.same("a new queue of that name is empty", s.poll(), [])


def messages(s):
    s.create("plain")
    sent = s("SendMessage", MessageBody=TEXT, MessageAttributes=ATTRIBUTES,
             MessageSystemAttributes=TRACE)
    digest = hashlib.md5(TEXT.encode()).hexdigest()
    s.same("digests", [sent["MD5OfMessageBody"], sent["MD5OfMessageAttributes"]],
           [digest, md5(ATTRIBUTES)])
    s.same("digest of the trace", sent.get("MD5OfMessageSystemAttributes"), md5(TRACE))
    [got] = s.take(1)
    s.same("a message", [got[key] for key in ("MessageId", "Body", "MD5OfBody", "MessageAttributes",
                                              "MD5OfMessageAttributes")],
           [sent["MessageId"], TEXT, digest, ATTRIBUTES, md5(ATTRIBUTES)])
    s.same("system attributes", sorted(got["Attributes"]), [
        "AWSTraceHeader", "ApproximateFirstReceiveTimestamp", "ApproximateReceiveCount",
        "SenderId", "SentTimestamp"])
    s.same("in flight", s.poll(), [])
    s.counts("in flight", 0, 1, 0)
    s.change(got, 0)
    [again] = s.take(1, MessageAttributeNames=["b.*"])
    some = {name: one for name, one in ATTRIBUTES.items() if name != "aß"}
    s.same("some attributes", [again.get("MessageAttributes"), again.get("MD5OfMessageAttributes")],
           [some, md5(some)])
    s.same("the second receive", again["Attributes"]["ApproximateReceiveCount"], "2")
    s.same("change by an old handle", s.change(got, LONG - 1000), {})
    s.same("delete by an old handle", s.delete(got), {})
    s.counts("delete by an old handle", 0, 1, 0)
    s.same("delete twice", [s.delete(again), s.delete(again)], [{}, {}])
    s.same("change after the deletion", s.change(again, 5), BAD_VALUE)
    s.refuses("a false handle", "ReceiptHandleIsInvalid", "DeleteMessage", ReceiptHandle="abc")

    s("SendMessage", MessageBody="late")
    [got] = s.take(1, VisibilityTimeout=0)
    s.same("delete after the time-out", (s.delete(got), s.poll()), ({}, []))

    s("SendMessage", MessageBody="later", DelaySeconds=900)
    s.same("a delay", s.poll(), [])
    s.counts("a delay", 0, 0, 1)
    body = "x" * (1 << 20)
    s("SendMessage", MessageBody=body)
    s.same("a message of 1 MiB", [one["Body"] for one in s.take(1)] == [body], True)
    s.refuses("a longer message", BAD_VALUE, "SendMessage", MessageBody=body + "x")
    s.refuses("an empty message", "MissingParameter", "SendMessage", MessageBody="")
    s.refuses("a control character", "InvalidMessageContents", "SendMessage", MessageBody="a\0b")
    s.refuses("a long delay", BAD_VALUE, "SendMessage", MessageBody="a", DelaySeconds=901)
    s.refuses("a number that is none", BAD_VALUE, "SendMessage", MessageBody="a",
              MessageAttributes={"n": {"DataType": "Number", "StringValue": "one"}})
    s.refuses("eleven messages", BAD_VALUE, "ReceiveMessage", MaxNumberOfMessages=11)
    s.refuses("a long wait", BAD_VALUE, "ReceiveMessage", WaitTimeSeconds=21)
    s("SendMessage", MessageBody="ready")
    s.same("purge", (s("PurgeQueue"), s.poll()), ({}, []))
    s.counts("purge", 0, 0, 0)
    s.same("purge again", s("PurgeQueue"), {})


def batches(s):
    s.create("batches")
    ten = [f"e{i}" for i in range(10)]
    s.same("send a batch", outcome(s("SendMessageBatch", Entries=entries("MessageBody", ten))),
           (ten, {}))
    got = s.take(10)
    s.same("receive a batch", sorted(one["Body"] for one in got), ten)
    handles = [one["ReceiptHandle"] for one in got]
    s.same("change a batch", outcome(s("ChangeMessageVisibilityBatch", Entries=entries(
        "ReceiptHandle", [handles[0], "abc"], VisibilityTimeout=0))),
        (["e0"], {"e1": "ReceiptHandleIsInvalid"}))
    s.take(1)
    s.same("delete a batch with an old handle", outcome(s("DeleteMessageBatch", Entries=entries(
        "ReceiptHandle", handles))), (ten, {}))
    s.counts("delete a batch with an old handle", 0, 1, 0)
    s.same("a bad message in a batch", outcome(s("SendMessageBatch", Entries=entries(
        "MessageBody", ["a", "\1", "c"]))), (["e0", "e2"], {"e1": "InvalidMessageContents"}))
    for code, bad in [
            ("EmptyBatchRequest", []),
            ("TooManyEntriesInBatchRequest", entries("MessageBody", "abcdefghijk")),
            ("BatchEntryIdsNotDistinct", entries("MessageBody", "ab", Id="same")),
            ("InvalidBatchEntryId", entries("MessageBody", "a", Id="a.b")),
            ("BatchRequestTooLong", entries("MessageBody", ["x" * 524289] * 2))]:
        s.refuses(code, OLD + code, "SendMessageBatch", Entries=bad)


def fifo(s):
    s.create("order.fifo", FifoQueue="true")
    s.refuses("no group", "MissingParameter", "SendMessage", MessageBody="a",
              MessageDeduplicationId="1")
    s.refuses("no id", BAD_VALUE, "SendMessage", MessageBody="a", MessageGroupId="g")
    s.refuses("a delay of its own", BAD_VALUE, "SendMessage", MessageBody="a", MessageGroupId="g",
              MessageDeduplicationId="0", DelaySeconds=900)
    s("SetQueueAttributes", Attributes={"ContentBasedDeduplication": "true"})
    sent = [s("SendMessage", MessageBody=body, MessageGroupId=body[0], **more) for body, more in [
        ("a1", {}), ("a1", {}), ("a2", {"MessageDeduplicationId": "x"}),
        ("b0", {"MessageDeduplicationId": "x"}), ("b1", {})]]
    numbers = [int(sent[i].get("SequenceNumber", 0)) for i in (0, 2, 4)]
    s.same("sequence numbers grow", numbers[0] < numbers[1] < numbers[2], True)
    s.refuses("a batch without a group", BAD_VALUE, "SendMessageBatch",
              Entries=entries("MessageBody", "a"))
    got = {one["Body"]: one for one in s.take(3)}
    s.same("group by group", list(got), ["a1", "a2", "b1"])
    s.same("the attributes of FIFO", [got["a1"]["Attributes"].get(key) for key in (
        "MessageGroupId", "MessageDeduplicationId", "SequenceNumber")],
        ["a", hashlib.sha256(b"a1").hexdigest(), sent[0].get("SequenceNumber")])
    s.same("a group waits", s.poll(), [])
    for one in got.values():
        s.delete(one)
    s("SendMessage", MessageBody="a1", MessageGroupId="a")
    s("SendMessage", MessageBody="a3", MessageGroupId="a")
    bodies = list(got)
    while "a3" not in bodies and (more := s.take(1)):
        bodies.append(more[0]["Body"])
        s.delete(more[0])
    s.same("order without repetitions", [body for body in bodies if body[0] == "a"],
           ["a1", "a2", "a3"])
    s("PurgeQueue")
    s("SendMessage", MessageBody="a1", MessageGroupId="a")
    [late] = s.take(1, VisibilityTimeout=0)
    s.same("an id again after a purge", late["Body"], "a1")
    s.same("a late deletion", s.delete(late), BAD_VALUE)
    [again] = s.take(1)
    s.same("a repeated deletion", [s.delete(again), s.delete(again)], [{}, {}])


def dead_letters(s):
    for end, kind, more in [("", {}, {}), (".fifo", {"FifoQueue": "true"}, {
            "MessageGroupId": "g", "MessageDeduplicationId": "d"})]:
        dead = s.create("dead" + end, **kind)
        policy = {"deadLetterTargetArn": s.get("QueueArn")[0], "maxReceiveCount": 2}
        url = s.create("alive" + end, RedrivePolicy=json.dumps(policy), **kind)
        s.same("the policy" + end, json.loads(s.get("RedrivePolicy")[0]), policy)
        s.same("sources" + end, s("ListDeadLetterSourceQueues", QueueUrl=dead),
               {"queueUrls": [url]})
        sent = s("SendMessage", MessageBody="poison", MessageAttributes=ATTRIBUTES, **more)
        for _ in range(2):
            s.change(s.take(1)[0], 0)
        s.same("no third receive" + end, s.poll(), [])
        s.counts("no third receive" + end, 0, 0, 0)
        [got] = s.take(1, QueueUrl=dead)
        s.same("a dead letter" + end, [got["MessageId"], got["Body"], got["MessageAttributes"]],
               [sent["MessageId"], "poison", ATTRIBUTES])
        s.same("its source" + end, got["Attributes"].get("DeadLetterQueueSourceArn"),
               s.get("QueueArn")[0])
        s.same("its count" + end, got["Attributes"]["ApproximateReceiveCount"], "3")
    policy["deadLetterTargetArn"] = policy["deadLetterTargetArn"].replace("dead", "none")
    s.refuses("a missing queue for dead letters", BAD_VALUE, "SetQueueAttributes",
              Attributes={"RedrivePolicy": json.dumps(policy)})


def run(client):
    """Returns the script, with the number of its checks and the answers that differ."""
    script = Script(client)
    for part in queues, messages, batches, fifo, dead_letters:
        part(script)
    return script


def main():
    import boto3
    import botocore.config
    sqs = boto3.client("sqs", endpoint_url=sys.argv[1],
                       config=botocore.config.Config(parameter_validation=False))

    def client(action, **values):
        try:
            answer = getattr(sqs, botocore.xform_name(action))(**values)
        except botocore.exceptions.ClientError as error:
            raise Refused(error.response["Error"]["Code"]) from error
        del answer["ResponseMetadata"]
        return answer

    script = run(client)
    for other in script.others:
        print(json.dumps(other))
    print(f"{script.count} checks by boto3 {boto3.__version__}", file=sys.stderr)


if __name__ == "__main__":
    main()
