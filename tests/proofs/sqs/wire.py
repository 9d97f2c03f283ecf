"""A small client of SQS with only Python's own library, for requests that no SDK would send."""

import base64
import hashlib
import hmac
import http.client
import json
import time

LIMIT_S = 120


class Refused(Exception):
    """The argument is the error's code, as the Query encoding has it."""


def sign(key, method, target, headers, body, age_s=0, service="sqs"):
    """Adds the headers of a signature. A query in the target must be canonical."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() - age_s))
    headers["x-amz-date"] = now
    path, _, query = target.partition("?")
    names = ";".join(sorted(headers))
    request = "\n".join([method, path, query, *(f"{n}:{headers[n]}" for n in sorted(headers)), "",
                         names, hashlib.sha256(body).hexdigest()])
    scope = f"{now[:8]}/us-east-1/{service}/aws4_request"
    text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
    mac = f"AWS4{key[1]}".encode()
    for part in [*scope.split("/"), text]:
        mac = hmac.digest(mac, part.encode(), "sha256")
    headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={key[0]}/{scope}, "
                                f"SignedHeaders={names}, Signature={mac.hex()}")


def decode(value):
    if "BinaryValue" in value:
        value["BinaryValue"] = base64.b64decode(value["BinaryValue"])
    return value


class Client:
    """client(ACTION, NAME=VALUE, ...) speaks the JSON encoding."""

    def __init__(self, host, port, key, tls=None):
        self.key, self.host = key, f"{host}:{port}"
        self.line = (http.client.HTTPSConnection(host, port, timeout=LIMIT_S, context=tls) if tls
                     else http.client.HTTPConnection(host, port, timeout=LIMIT_S))

    def post(self, body, headers, target="/", age_s=0):
        headers = {"host": self.host, **headers}
        sign(self.key, "POST", target, headers, body, age_s)
        self.line.request("POST", target, body, headers)

    def begin(self, action, age_s=0, **values):
        body = json.dumps(values, default=lambda data: base64.b64encode(data).decode())
        self.post(body.encode(), {"content-type": "application/x-amz-json-1.0",
                                  "x-amz-target": f"AmazonSQS.{action}"}, age_s=age_s)

    def end(self):
        response = self.line.getresponse()
        answer = json.loads(response.read(), object_hook=decode)
        if response.status != 200:
            refused = Refused(response.headers["x-amzn-query-error"].partition(";")[0])
            refused.add_note(f"{response.status} {answer}")
            raise refused
        return answer

    def __call__(self, action, **values):
        self.begin(action, **values)
        return self.end()

    def query(self, text, target="/"):
        """Returns the status and the XML of a request in the Query encoding."""
        self.post(text.encode(), {"content-type": "application/x-www-form-urlencoded"}, target)
        response = self.line.getresponse()
        return response.status, response.read().decode()
