"""Jobs by boto3 and by Celery, which are given only an endpoint and a key.

    jobs.py boto3|celery send|work ENDPOINT

A sender reads lines "FIRST COUNT", and sends the jobs with these numbers. A worker prints the
number of each job before it deletes the job.
"""

import os
import sys
import time
import urllib.parse

VISIBILITY_S = 5
kind, role, endpoint = sys.argv[1:]


def shares():
    for line in sys.stdin:
        first, count = map(int, line.split())
        yield range(first, first + count)


def insist(call, **values):
    """An application repeats a request that the SDK has given up."""
    while True:
        try:
            return call(**values)
        except Exception as error:
            print(f"{kind}: {error}", file=sys.stderr, flush=True)
            time.sleep(0.2)


def by_boto3():
    import boto3
    sqs = boto3.client("sqs", endpoint_url=endpoint)
    url = sqs.get_queue_url(QueueName=kind)["QueueUrl"]
    while role == "work":
        messages = insist(sqs.receive_message, QueueUrl=url, MaxNumberOfMessages=10,
                          WaitTimeSeconds=20).get("Messages")
        if messages:
            print(*(one["Body"] for one in messages), sep="\n", flush=True)
            insist(sqs.delete_message_batch, QueueUrl=url, Entries=[
                {"Id": str(i), "ReceiptHandle": one["ReceiptHandle"]}
                for i, one in enumerate(messages)])
    for share in shares():
        for at in range(0, len(share), 10):
            answer = insist(sqs.send_message_batch, QueueUrl=url, Entries=[
                {"Id": str(job), "MessageBody": str(job)} for job in share[at:at + 10]])
            assert not answer.get("Failed"), answer


def by_celery():
    import botocore.httpsession
    import celery
    botocore.httpsession.where = lambda: os.environ["AWS_CA_BUNDLE"]
    key = ":".join(urllib.parse.quote(os.environ[name], safe="")
                   for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))
    app = celery.Celery(broker=endpoint.replace("https://", f"sqs://{key}@"))
    app.conf.update(task_acks_late=True, worker_prefetch_multiplier=50,
                    worker_redirect_stdouts=False, broker_connection_max_retries=None,
                    broker_transport_options={"is_secure": True, "visibility_timeout": VISIBILITY_S,
                                              "polling_interval": 0.01})

    @app.task(name="job")
    def job(number):
        print(number, file=sys.__stdout__, flush=True)

    if role == "work":
        app.worker_main(["--quiet", "worker", "--pool", "solo", "--loglevel", "warning"])
    for share in shares():
        for number in share:
            insist(job.apply_async, args=[number])


{"boto3": by_boto3, "celery": by_celery}[kind]()
