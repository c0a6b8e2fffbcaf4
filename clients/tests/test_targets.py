"""All clients name targets and bases, so that every user gets deltas and no lease is left."""

import itertools
import json
import os
from datetime import UTC, datetime
from urllib.parse import quote

import boto3
import pytest
import urllib3
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from programs import MIB, cairn, noise

READ_AND_WRITE = ["s3:GetObject", "s3:PutObject"]
KEY = "a b+%41&?#é"


@pytest.fixture
def order(bucket, tmp_path):
    (tmp_path / "file").write_bytes(noise(bucket, MIB))
    return {"url": f"s3://{bucket}/{KEY}", "path": tmp_path / "file"}


def is_commit(exchange):
    return exchange.requestline.startswith("POST /cas/objects")


def has_leases(proxy, bucket):
    """Ask for the chunks that were sent. Without cairn:UseChunks, only those with a lease are present."""
    sent = {request[-64:] for request in proxy.requests if request.startswith("PUT /cas/chunks/")}
    assert sent
    body = json.dumps({"chunks": list(sent)}).encode()
    target = {"x-cairn-target": quote(f"{bucket}/{KEY}")}
    request = AWSRequest("POST", f"{os.environ['CAIRN_ENDPOINT']}/cas/missing", target, body)
    S3SigV4Auth(boto3.Session().get_credentials(), "s3", "us-east-1").add_auth(request)
    answer = urllib3.request("POST", request.url, body=body, headers=dict(request.headers))
    return set(answer.json()["missing"]) != sent


def reads_through_s3(proxy, bucket):
    return any(request.startswith(f"GET /{bucket}/") for request in proxy.requests)


def test_a_user_who_may_read_and_write_gets_deltas(client, proxy, bucket, become_user, order):
    become_user(READ_AND_WRITE)
    order["path"].write_bytes(old := noise(bucket, 8 * MIB))
    client("upload", **order)
    order["path"].write_bytes(old + b"more")
    assert 0 < client("upload", **order)["transferred"] < 5 * MIB
    assert not has_leases(proxy, bucket)
    order["path"].write_bytes(old)
    proxy.requests.clear()
    assert 0 < client("download", **order)["transferred"] < 5 * MIB
    assert order["path"].read_bytes() == old + b"more" and not reads_through_s3(proxy, bucket)


@pytest.mark.parametrize("action", ["s3:GetObject", "s3:GetObjectVersion"])
def test_a_base_names_a_version_only_if_the_user_does(client, action, proxy, s3, bucket, become_user, order):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket=bucket, Key=KEY, Body=(content := noise(1, MIB)))["VersionId"]
    become_user(action)
    client("download", **order, **({"version": version} if action.endswith("Version") else {}))
    assert order["path"].read_bytes() == content and not reads_through_s3(proxy, bucket)


def test_a_reader_downloads_an_earlier_time(client, s3, bucket, become_user, order):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(Bucket=bucket, Key=KEY, Body=(content := noise(1, MIB)))
    then = datetime.now(UTC).isoformat(timespec="milliseconds")
    become_user("s3:Get*")
    s3.put_object(Bucket=bucket, Key=KEY, Body=b"new")
    client("download", **order, as_of=then)
    assert order["path"].read_bytes() == content


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_user_who_may_only_write_sends_a_file_once(client, is_encrypted, s3, bucket, become_user, stored, order):
    if is_encrypted:
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    become_user("s3:PutObject")
    assert client("upload", **order) == {"files": 1, "bytes": MIB, "transferred": MIB}
    assert stored(KEY) == order["path"].read_bytes()


def test_a_file_beyond_the_quota_does_not_travel(client, proxy, bucket, order):
    cairn("admin", "bucket", "quota", bucket, "--bytes", str(MIB - 1))
    client.refuses("QuotaExceeded", "upload", **order)
    assert not any(request.startswith("PUT") for request in proxy.requests)


def test_leases_outlast_an_outage_but_not_a_refusal(client, proxy, bucket, become_user, order, monkeypatch):
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    become_user(READ_AND_WRITE)
    refusals = [(503, "SlowDown", True), (400, "IncompleteBody", True), (403, "QuotaExceeded", False)]
    for status, code, is_leased in refusals:
        proxy.take_bytes()
        proxy.before = lambda sent, refusal=(status, code): is_commit(sent) and sent.refuse(*refusal)
        client.refuses(code, "upload", **order)
        assert has_leases(proxy, bucket) == is_leased
    assert proxy.take_bytes() < MIB / 10


@pytest.mark.basic
@pytest.mark.parametrize("step", ["PUT /cas/chunks", "POST /cas/objects"])
def test_an_upload_that_does_not_fit_ends_its_leases(client, step, proxy, bucket, become_user, order):
    def refuse_all_but_one_chunk(exchange):
        if exchange.requestline.startswith(step) and (is_commit(exchange) or next(chunks) > 0):
            exchange.refuse(507, "InsufficientStorage")

    become_user(READ_AND_WRITE)
    order["path"].write_bytes(noise(bucket, 5 * MIB))
    chunks, proxy.before = itertools.count(), refuse_all_but_one_chunk
    client.refuses("InsufficientStorage", "upload", **order)
    assert not has_leases(proxy, bucket)


def test_a_denied_commit_leads_to_s3(client, proxy, bucket, become_user, stored, order):
    become_user(READ_AND_WRITE)
    proxy.before = lambda exchange: is_commit(exchange) and exchange.refuse(403, "AccessDenied")
    assert client("upload", **order)["bytes"] == MIB and not has_leases(proxy, bucket)
    assert stored(KEY) == order["path"].read_bytes()
