"""Compares the running cluster of stored-3.tar.xz with what release 3 has put into it."""

import json
import os
import re
import sys
import time
from pathlib import Path

import boto3
import botocore
from petalith.queues import Client

LIMIT_S = 120  # ends a hang only


def expect(what, got, right):
    if got != right:
        sys.exit(f"stored-3: {what}: {got!r:.200}, expected {right!r:.200}")


def sqs_with(file):
    env = dict(re.findall(r"export (\w+)='?([^'\n]*)", Path(file).read_text()))
    return boto3.client("sqs", "us-east-1", endpoint_url=os.environ["AWS_ENDPOINT_URL_SQS"],
                        aws_access_key_id=env["AWS_ACCESS_KEY_ID"],
                        aws_secret_access_key=env["AWS_SECRET_ACCESS_KEY"])


def status(call, **arguments):
    try:
        return call(**arguments)["ResponseMetadata"]["HTTPStatusCode"]
    except botocore.exceptions.ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]


def drain(url, least):
    messages, deadline = [], time.monotonic() + LIMIT_S
    while time.monotonic() < deadline:
        batch = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1,
                                    MessageAttributeNames=["All"]).get("Messages", [])
        if not batch and len(messages) >= least:
            break
        for message in batch:
            sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        messages += batch
    return messages


sqs = sqs_with("reader.env")
orders, steps = (sqs.get_queue_url(QueueName=name)["QueueUrl"] for name in ("orders", "steps.fifo"))
settings = sqs.get_queue_attributes(QueueUrl=orders, AttributeNames=["All"])["Attributes"]
expect("visibility", settings["VisibilityTimeout"], "77")
expect("redrive", int(json.loads(settings["RedrivePolicy"])["maxReceiveCount"]), 9)
expect("tags", sqs.list_queue_tags(QueueUrl=orders)["Tags"], {"team": "shop"})
expect("a put by the reader's key", status(sqs.send_message, QueueUrl=orders, MessageBody="x"), 403)
expect("the revoked key", status(sqs_with("gone.env").list_queues), 403)
expect("orders", sorted((int(each["MessageAttributes"]["n"]["StringValue"]), each["Body"])
                        for each in drain(orders, 30)), [(i, f"order {i} ä€") for i in range(30)])
expect("steps", [each["Body"] for each in drain(steps, 10)], [f"step {i}" for i in range(10)])
with Client("shop", timeout=LIMIT_S) as client:
    client.queue("old").put("a repetition", id="id7")
    for name, stored in ("old", [f"old {i}" for i in range(200)]), ("busy", []):
        queue = client.queue(name)
        queue.put("the end")
        for text in *stored, "the end":
            with queue.take(LIMIT_S) as message:
                expect(name, message.data.decode(), text)
