"""Uses a cluster by the wheel's client, and by SQS. The root has no SDK, so this signs by hand."""

import hashlib
import hmac
import json
import os
import ssl
import time
import urllib.request

from petalith.queues import Client


def sqs(action, **arguments):
    url = os.environ["AWS_ENDPOINT_URL_SQS"]
    body = json.dumps(arguments).encode()
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    scope = f"{now[:8]}/{os.environ['AWS_REGION']}/sqs/aws4_request"
    headers = {"content-type": "application/x-amz-json-1.0", "host": url.split("/")[2],
               "x-amz-date": now, "x-amz-target": "AmazonSQS." + action}
    names = ";".join(headers)
    request = "\n".join(["POST", "/", "", *map(":".join, headers.items()), "", names,
                         hashlib.sha256(body).hexdigest()])
    key = b"AWS4" + os.environ["AWS_SECRET_ACCESS_KEY"].encode()
    for part in [*scope.split("/"), "\n".join(["AWS4-HMAC-SHA256", now, scope,
                                               hashlib.sha256(request.encode()).hexdigest()])]:
        key = hmac.digest(key, part.encode(), "sha256")
    headers["authorization"] = (
        f"AWS4-HMAC-SHA256 Credential={os.environ['AWS_ACCESS_KEY_ID']}/{scope}, "
        f"SignedHeaders={names}, Signature={key.hex()}")
    context = ssl.create_default_context(cafile=os.environ.get("AWS_CA_BUNDLE"))
    with urllib.request.urlopen(urllib.request.Request(url, body, headers),
                                context=context) as answer:
        return json.load(answer)


jobs = Client("jobs").queue("jobs")
jobs.put(b"hello")
assert next(iter(jobs)).data == b"hello"

orders = sqs("CreateQueue", QueueName="orders")["QueueUrl"]
sqs("SendMessage", QueueUrl=orders, MessageBody="hello")
assert sqs("ReceiveMessage", QueueUrl=orders, WaitTimeSeconds=20)["Messages"][0]["Body"] == "hello"
