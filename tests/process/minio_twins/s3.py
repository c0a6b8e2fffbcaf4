"""Sends a request to a store, and reduces the answer to what two stores can have in common."""

import hashlib
import json
import threading
from contextlib import closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from urllib.parse import unquote_plus
from xml.etree import ElementTree

import boto3
from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

ROOT, ANONYMOUS, SECRET = "admin", "anonymous", "correct-horse"
ORIGIN = "https://shop.example"
TIMEOUT = 180
# The default session of boto3 is not thread-safe.
SESSION_LOCK = threading.Lock()
FIELDS = (
    *("ETag", "ContentLength", "ContentRange", "ContentType", "CacheControl", "Metadata", "ObjectLockMode"),
    *("CommonPrefixes", "Status", "Rules", "ObjectLockConfiguration"),
)


class Request:
    """An operation of boto3, `preflight` or `versions`. `nth` selects a version of the key, the newest being 0."""

    def __init__(self, who, operation, bucket, key=None, *, nth=None, headers=None, **parameters):
        self.who, self.operation, self.bucket, self.key = who, operation, bucket, key
        self.nth, self.headers, self.parameters = nth, headers or {}, parameters

    def __str__(self):
        details = self.parameters | self.headers | {"nth": self.nth, "Body": None}
        shown = "".join(f" {name}={value}" for name, value in details.items() if value is not None)
        return f"{self.who} {self.operation} {self.bucket}/{self.key or ''}{shown}"


class Store:
    def __init__(self, port, root_keys=(ROOT, SECRET)):
        self.locate(port)
        self.root_keys = root_keys
        self.checksum_validation = "when_supported"
        self.clients = {}
        self.headers = {}

    def locate(self, port):
        self.port = port
        self.address = f"127.0.0.1:{port}"
        self.url = f"http://{self.address}"

    def client(self, who=ROOT):
        if who not in self.clients:
            config = Config(
                region_name="us-east-1",
                signature_version=UNSIGNED if who == ANONYMOUS else "s3v4",
                retries={"total_max_attempts": 1},
                read_timeout=TIMEOUT,
                proxies={},
                response_checksum_validation=self.checksum_validation,
            )
            access_key, secret_key = self.root_keys if who == ROOT else (who, SECRET)
            keys = {"aws_access_key_id": access_key, "aws_secret_access_key": secret_key}
            with SESSION_LOCK:
                client = self.clients[who] = boto3.client("s3", endpoint_url=self.url, config=config, **keys)
            client.meta.events.register("before-call.s3", self.add_headers)
            client.meta.events.register("after-call.s3.ListObjectVersions", keep_order)
        return self.clients[who]

    def add_headers(self, params, **_):
        params["headers"].update(self.headers)
        params["headers"].pop("Expect", None)

    def answers(self, who=ROOT):
        try:
            return bool(self.client(who).list_buckets())
        except (BotoCoreError, ClientError):
            return False

    def versions(self, bucket, key):
        """Returns the ID and the ETag of each version of a key, the newest first."""
        listing = self.client().list_object_versions(Bucket=bucket, Prefix=key)
        return [(version, etag or "marker") for _, version, etag in listing["InOrder"]]

    def listing(self, request, parameters):
        """Joins all pages, because S3 lets a store end a page early."""
        pages = list(self.client(request.who).get_paginator(request.operation).paginate(**parameters))
        joined = {name: [e for page in pages for e in page.get(name, [])] for name in ("Contents", "CommonPrefixes")}
        return normalise(pages[0] | joined) | {"keys": [entry["Key"] for entry in joined["Contents"]]}

    def preflight(self, request):
        with closing(HTTPConnection(self.address, timeout=TIMEOUT)) as connection:
            connection.request("OPTIONS", f"/{request.bucket}/upload", headers=request.headers)
            response = connection.getresponse()
        # Browsers treat all successful statuses alike.
        return {"status": f"{response.status // 100}xx", "admitted": admits(response.headers)}

    def send(self, request):
        parameters = {"Bucket": request.bucket, **request.parameters} | ({"Key": request.key} if request.key else {})
        try:
            if request.operation == "preflight":
                return self.preflight(request)
            if request.operation == "versions":
                return {"status": 200, "versions": [etag for _, etag in self.versions(request.bucket, request.key)]}
            if request.operation.startswith("list_objects"):
                return self.listing(request, parameters)
            if request.nth is not None:
                versions = self.versions(request.bucket, request.key)
                if not versions:
                    return {"status": "no versions"}
                parameters["VersionId"] = versions[request.nth % len(versions)][0]
            self.headers = request.headers
            return normalise(getattr(self.client(request.who), request.operation)(**parameters))
        except ClientError as error:
            return normalise(error.response)
        except BotoCoreError as error:
            return {"status": f"{self.url}: {error}"}
        finally:
            self.headers = {}


def keep_order(http_response, parsed, **_):
    """boto3 separates delete markers from versions, which loses their order."""
    entries = ElementTree.fromstring(http_response.content).findall("*[{*}VersionId]")
    decode = unquote_plus if parsed.get("EncodingType") == "url" else str
    parsed["InOrder"] = [
        (decode(entry.findtext("{*}Key")), entry.findtext("{*}VersionId"), entry.findtext("{*}ETag"))
        for entry in entries
    ]


def admits(headers):
    return headers.get("access-control-allow-origin") in ("*", ORIGIN)


def normalise(response):
    http = response["ResponseMetadata"]
    answer = {"status": http["HTTPStatusCode"], "admitted": admits(http["HTTPHeaders"])}
    if "Error" in response:
        return answer | {"error": response["Error"].get("Code")}
    response = response | response.get("CopyObjectResult", {})
    answer |= {field: response[field] for field in FIELDS if field in response}
    if "Body" in response:
        answer["body"] = hashlib.sha256(response["Body"].read()).hexdigest()[:16]
    if "ObjectLockRetainUntilDate" in response:
        answer["days locked"] = round((response["ObjectLockRetainUntilDate"] - datetime.now(UTC)) / timedelta(days=1))
    if "TagSet" in response:
        answer["tags"] = {tag["Key"]: tag["Value"] for tag in response["TagSet"]}
    if "Policy" in response:
        # The requests of clients show what the translated statements mean.
        answer["effects"] = {statement["Effect"] for statement in json.loads(response["Policy"])["Statement"]}
    for entry in response.get("Contents", []):
        answer[f"size of {entry['Key']}"] = entry["Size"]
        answer[f"ETag of {entry['Key']}"] = entry["ETag"]
    return answer
