"""The walks through the pages for unchanged programs: petal exec and SQS."""

import pathlib
import re
import shutil
import socket

from shell import Skipped, expect


def walk(shell, **pages):
    page = pages["exec"]
    if not shutil.which("redis-server"):
        raise Skipped("the page needs Redis")
    server, client = page.lines("redis-benchmark")
    job = shell.start(server).says("Ready to accept")
    said = shell.do(client, "20000 requests completed", "BY RING")
    expect(re.search(r"^redis-benchmark .* :6379 ", said, re.M), "the connection in the report")
    shell.do(page.block("petal top --json"), '{"connections":[')
    shell.do(page.block("--folder"), "PONG")
    job.interrupt()

    # The test has no containers, so a shell stands in for one.
    find, run = page.lines("docker run")
    variable = re.search(r'-e ("[^"]+")', run)[1]
    shell.do(f"{find}\nenv {variable} cat /proc/self/maps | grep libpetalith-socket.so")
    page.leave("the proof `recipes` runs it under systemd", "preload()", "preload memcached",
               "preload redis-server", "preload nginx", "postgresql@", "preload mariadb",
               "query.php")


def sqs(shell, **pages):
    if not pathlib.Path("/usr/lib/python3/dist-packages/boto3").exists():
        raise Skipped("the page needs python3-boto3")
    if len(socket.if_nameindex()) > 1:
        raise Skipped("a client of SQS needs a network that has only loopback")
    shell.do("export AWS_EC2_METADATA_DISABLED=true\n" + pages["sqs"].block("import boto3"),
             "\nhello\n")
    pages["sqs"].leave("tests/prove/sqs runs Celery with these settings", "is_secure")
