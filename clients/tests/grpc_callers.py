"""Generates gRPC clients from the published `.proto` files, and calls the server with them or over HTTP."""

import base64
import contextlib
import http.client
import importlib
import itertools
import json
import os
import subprocess
import sys
import time
from dataclasses import dataclass

import grpc
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from google.protobuf.message_factory import GetMessageClass
from programs import CLIENTS, SLOW_DOWN_ATTEMPTS, run

ADDRESS = os.environ["CAIRN_ENDPOINT"].removeprefix("http://")
ROOT = os.environ["CAIRN_ACCESS_KEY"], os.environ["CAIRN_SECRET_KEY"]
PROTO = CLIENTS.parent / "gateway/api/grpc/proto"
CODES = {code.value[0]: code.name for code in grpc.StatusCode}


def generate(*outputs):
    run(sys.executable, "-m", "grpc_tools.protoc", f"-I{PROTO}", *outputs, *PROTO.glob("cairn/v1/*.proto"))


def over_http(method, target, headers, body=b""):
    """Return the status, the name of the error, and the body."""
    with contextlib.closing(http.client.HTTPConnection(ADDRESS, timeout=60)) as connection:
        connection.request(method, target, body if isinstance(body, bytes) else json.dumps(body), headers)
        response = connection.getresponse()
        content = response.read()
    if response.status < 300:
        return response.status, None, content
    return response.status, response.getheader("x-cairn-error-code") or json.loads(content)["error"]["code"], content


def token(keys=ROOT, scopes=("chunks", "changes", "jobs", "catalog")):
    request = AWSRequest("POST", f"http://{ADDRESS}/cas/token", data=json.dumps({"scopes": scopes}).encode())
    S3SigV4Auth(Credentials(*keys), "s3", "us-east-1").add_auth(request)
    status, _, content = over_http("POST", "/cas/token", dict(request.headers), request.data)
    assert status == 200, content
    return "Bearer " + json.loads(content)["token"]


@dataclass
class Outcome:
    messages: list
    code: str = "OK"
    details: str = ""
    metadata: dict | None = None

    @property
    def one(self):
        assert self.code == "OK" and len(self.messages) == 1, self
        return self.messages[0]

    @property
    def refusal(self):
        """The HTTP status and the name of the error."""
        assert self.code != "OK", self
        return int(self.metadata["x-cairn-http-status"]), self.metadata["x-cairn-error-code"].decode()


class Caller:
    """Makes calls with the generated Python client. Messages are given as dictionaries."""

    def __init__(self):
        self.channel, self.token, self.methods, self.stubs = grpc.insecure_channel(ADDRESS), token(), {}, {}
        for name in ["Chunks", "Changes", "Jobs", "Catalog"]:
            module = f"cairn.v1.{name.lower()}_pb2"
            self.methods |= importlib.import_module(module).DESCRIPTOR.services_by_name[name].methods_by_name
            self.stubs[name] = getattr(importlib.import_module(f"{module}_grpc"), f"{name}Stub")(self.channel)

    def __call__(self, name, *messages, take=0, **metadata):
        method = self.methods[name]
        messages = [GetMessageClass(method.input_type)(**message) for message in messages]
        for _ in range(SLOW_DOWN_ATTEMPTS):
            outcome = self.send(method, messages, {"authorization": self.token} | metadata, take)
            if outcome.code != "UNAVAILABLE" or outcome.metadata.get("x-cairn-error-code") != b"SlowDown":
                break
            time.sleep(1)
        return outcome

    def send(self, method, messages, metadata, take):
        function, received = getattr(self.stubs[method.containing_service.name], method.name), []
        try:
            request = iter(messages) if method.client_streaming else messages[0]
            answer = function(request, metadata=list(metadata.items()), timeout=120)
            received += itertools.islice(answer, take or None) if method.server_streaming else [answer]
        except grpc.RpcError as error:
            pairs = error.trailing_metadata()
            trailers = {name: value if isinstance(value, bytes) else value.encode() for name, value in pairs}
            return Outcome(received, error.code().name, error.details(), trailers)
        return Outcome(received)


class GoCaller(Caller):
    """Lets the generated Go client make the calls."""

    def __init__(self, driver):
        super().__init__()
        self.process = subprocess.Popen([driver, ADDRESS], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def send(self, method, messages, metadata, take):
        encoded = [base64.b64encode(message.SerializeToString()).decode() for message in messages]
        order = {"Service": method.containing_service.name, "Method": method.name, "Messages": encoded}
        print(json.dumps(order | {"Metadata": metadata, "Take": take}), file=self.process.stdin, flush=True)
        got = json.loads(self.process.stdout.readline())
        received = [GetMessageClass(method.output_type).FromString(base64.b64decode(one)) for one in got["Messages"]]
        trailers = {name: base64.b64decode(value) for name, value in got["Metadata"].items()}
        return Outcome(received, CODES[got["Code"]], got["Details"], trailers)
