"""`RenameObject` with boto3, and the route for commits with plain HTTP."""

import base64
import http.client
import json
import os
import time
from datetime import UTC, datetime, timedelta
from urllib.parse import quote, urlsplit

import boto3
import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError
from programs import cairn

ENDPOINT = os.environ["CAIRN_ENDPOINT"]
PAST = datetime(2020, 1, 1, tzinfo=UTC)
FUTURE = datetime.now(UTC) + timedelta(days=2)

pytestmark = pytest.mark.api


def send(method, path, body=b"", headers=None):
    request = AWSRequest(method, ENDPOINT + path, headers or {}, body)
    keys = Credentials(os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
    S3SigV4Auth(keys, "s3", "us-east-1").add_auth(request)
    connection = http.client.HTTPConnection(urlsplit(ENDPOINT).netloc)
    connection.request(method, path, body, {name: value.encode() for name, value in request.headers.items()})
    response = connection.getresponse()
    text = response.read()
    connection.close()
    return response.status, text


def commit(bucket, *operations, headers=None, **more):
    body = json.dumps({"operations": operations, **more}).encode()
    return json.loads(send("POST", f"/v1/buckets/{bucket}/commit", body, headers)[1])


def refusal(answer):
    return answer["error"]["code"], answer["error"]["details"].get("operation")


def put(key, body=b"new", **more):
    return {"put": {"key": key, "base64": base64.b64encode(body).decode(), **more}}


@pytest.fixture
def names(s3, bucket):
    return lambda: [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


@pytest.fixture
def rename(s3, bucket):
    def rename(source, key, **more):
        try:
            s3.rename_object(Bucket=bucket, RenameSource=source, Key=key, **more)
        except ClientError as refused:
            return refused.response["Error"].get("Condition", refused.response["Error"]["Code"])
        return "done"

    return rename


@pytest.mark.parametrize("size", [0, 100, 100_000])
@pytest.mark.parametrize("encryption", [{}, {"ServerSideEncryption": "AES256"}, {"ServerSideEncryption": "aws:kms"}])
def test_a_renamed_object_keeps_everything(s3, bucket, rename, names, stored, size, encryption):
    def head(key):
        return s3.head_object(Bucket=bucket, Key=key, ChecksumMode="ENABLED") | {"ResponseMetadata": None}

    body = os.urandom(size)
    s3.put_object(Bucket=bucket, Key="b", Body=b"replaced")
    s3.put_object(
        Bucket=bucket, Key="a", Body=body, Metadata={"m": "1"}, Tagging="t=1", ContentType="a/b", **encryption
    )
    before = head("a")
    assert rename("a", "b") == "done"
    assert (names(), head("b"), stored("b")) == (["b"], before, body)


def test_last_modified_stays_but_the_past_has_the_old_name(s3, bucket, rename):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    then = commit(bucket, put("a"))["time"]
    modified = s3.head_object(Bucket=bucket, Key="a")["LastModified"]
    time.sleep(1.1)
    assert rename("a", "b") == "done"
    assert s3.head_object(Bucket=bucket, Key="b")["LastModified"] == modified
    assert s3.list_objects_v2(Bucket=bucket)["Contents"][0]["LastModified"].replace(microsecond=0) == modified
    assert [send("GET", f"/{bucket}/{key}", headers={"x-cairn-as-of": then})[0] for key in "ab"] == [200, 404]
    restored = json.loads(send("POST", f"/v1/buckets/{bucket}/restore", json.dumps({"to": then}).encode())[1])
    assert {one["key"]: one["change"] for one in restored["keys"]} == {"a": "restored", "b": "deleted"}


@pytest.mark.parametrize(("side", "prefix"), [("Source", "x-amz-rename-source-"), ("Destination", "")])
@pytest.mark.parametrize("header", ["If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"])
def test_each_condition_is_checked_and_named(s3, bucket, rename, names, side, prefix, header):
    etags = {key: s3.put_object(Bucket=bucket, Key=key, Body=key)["ETag"] for key in ["Source", "Destination"]}
    fails, holds = {
        "If-Match": ('"other"', etags[side]),
        "If-None-Match": ("*", '"other"'),
        "If-Modified-Since": (FUTURE, PAST),
        "If-Unmodified-Since": (PAST, FUTURE),
    }[header]
    name = side + header.replace("-", "")
    assert rename("Source", "Destination", **{name: fails}) == prefix + header
    assert rename("Source", "Destination", **{name: holds}) == "done"
    assert names() == ["Destination"]


@pytest.mark.parametrize("source", ["grün und  weiß", "a+b", "100%", "a%20b"])
def test_mountpoint_sends_the_source_as_it_is(s3, bucket, stored, source):
    for key in [source, "a b"]:
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    headers = {"User-Agent": "mountpoint-s3/1.19.0", "x-amz-rename-source": source, "x-amz-client-token": "1"}
    status, text = send("PUT", f"/{bucket}/a%20b?renameObject", headers=headers | {"If-None-Match": "*"})
    assert status == 412
    assert b"<Condition>If-None-Match</Condition>" in text
    assert send("PUT", f"/{bucket}/{quote('neu ä')}?renameObject", headers=headers) == (200, b"")
    assert stored("neu ä") == source.encode()


def test_a_repetition_changes_nothing_and_a_token_fits_one_request(s3, bucket, rename, stored):
    s3.put_object(Bucket=bucket, Key="a", Body=b"first")
    assert [rename(f"{bucket}/a", "b", ClientToken="t") for _ in range(2)] == ["done", "done"]
    s3.put_object(Bucket=bucket, Key="a", Body=b"second")
    assert rename(f"{bucket}/a", "b", ClientToken="t") == "done"
    assert (stored("a"), stored("b")) == (b"second", b"first")
    assert rename("a", "c", ClientToken="t") == rename("none", "c", ClientToken="t") == "IdempotencyParameterMismatch"
    assert rename("none", "b") == "NoSuchKey"
    assert rename("a", "a") == rename("a", "folder/") == "InvalidRequest"


def test_a_lock_stays_with_the_old_version(s3, bucket, rename):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    old = s3.put_object(Bucket=bucket, Key="a", Body=b"held", ObjectLockLegalHoldStatus="ON")["VersionId"]
    assert rename("a", "b") == "done"
    assert s3.head_object(Bucket=bucket, Key="a", VersionId=old)["ObjectLockLegalHoldStatus"] == "ON"
    assert s3.head_object(Bucket=bucket, Key="b").get("ObjectLockLegalHoldStatus") != "ON"


NEEDED = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:GetObjectTagging", "s3:PutObjectTagging"]


@pytest.mark.parametrize("missing", [*NEEDED, None])
def test_a_rename_needs_what_a_copy_and_a_deletion_need(s3, bucket, become_user, names, missing):
    s3.put_object(Bucket=bucket, Key="a", Body=b"", Tagging="t=1")
    become_user([action for action in NEEDED if action != missing])
    status, _ = send("PUT", f"/{bucket}/b?renameObject", headers={"x-amz-rename-source": "a"})
    assert (status, names()) == ((403, ["a"]) if missing else (200, ["b"]))
    user = boto3.Session().client("s3", endpoint_url=ENDPOINT)
    with pytest.raises(ClientError, match="AccessDenied"):
        user.rename_object(Bucket=bucket, RenameSource="only a listing may tell that this is missing", Key="c")


@pytest.mark.parametrize(
    ("denied", "bad", "good"),
    [
        ({"Null": {"s3:x-amz-server-side-encryption": "true"}}, {}, {"ServerSideEncryption": "AES256"}),
        ({"StringEquals": {"s3:RequestObjectTag/secret": "1"}}, {"Tagging": "secret=1"}, {"Tagging": "secret=0"}),
        ({"StringEquals": {"s3:x-amz-acl": "authenticated-read"}}, {"ACL": "authenticated-read"}, {}),
    ],
)
def test_policies_see_the_object_and_not_the_headers_of_the_request(s3, bucket, rename, denied, bad, good):
    s3.delete_public_access_block(Bucket=bucket)
    s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls={"Rules": [{"ObjectOwnership": "ObjectWriter"}]})
    s3.put_object(Bucket=bucket, Key="bad", Body=b"", **bad)
    s3.put_object(Bucket=bucket, Key="good", Body=b"", **good)
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/in/*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [deny | {"Condition": denied}]}))
    claims = {"x-amz-server-side-encryption": "AES256", "x-amz-acl": "private", "x-amz-tagging": "secret=0"}
    assert refusal(commit(bucket, {"rename": {"from": "bad", "key": "in/a"}}, headers=claims)) == ("AccessDenied", 0)
    assert rename("bad", "in/a") == "AccessDenied"
    assert rename("good", "in/a") == "done"


@pytest.mark.parametrize("encrypts", [False, True])
def test_all_operations_take_effect_or_none(s3, bucket, names, stored, encrypts):
    if encrypts:
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    before = ["latest", "lock", "schema", "tmp"]
    etags = {key: s3.put_object(Bucket=bucket, Key=key, Body=key)["ETag"] for key in before}
    upload = s3.create_multipart_upload(Bucket=bucket, Key="model")["UploadId"]
    part = s3.upload_part(Bucket=bucket, Key="model", UploadId=upload, PartNumber=1, Body=bytes(70_000))["ETag"]
    operations = [
        {"complete": {"key": "model", "upload_id": upload, "parts": [{"number": 1, "etag": part}]}},
        {"copy": {"from": "latest", "key": "previous"}, "if_none_match": "*"},
        put("latest", bytes(4096), metadata={"Round": "2"}, content_type="a/b") | {"if_match": etags["latest"]},
        {"rename": {"from": "tmp", "key": "notes", "from_if_match": etags["tmp"]}},
        {"delete": {"key": "lock"}},
    ]
    check = {"check": {"key": "schema"}, "if_match": etags["schema"]}
    assert refusal(commit(bucket, *operations, check | {"if_match": "other"}, token="t")) == ("PreconditionFailed", 5)
    assert {key: stored(key).decode() for key in names()} == {key: key for key in before}
    answer = commit(bucket, *operations, check, token="t")
    assert [one["size"] for one in answer["results"]] == [70_000, 6, 4096, 3, None, None]
    assert commit(bucket, *operations, dict(reversed(check.items())), token="t") == answer
    after = {"latest": bytes(4096), "model": bytes(70_000), "notes": b"tmp", "previous": b"latest", "schema": b"schema"}
    assert {key: stored(key) for key in names()} == after
    head = s3.head_object(Bucket=bucket, Key="latest")
    assert (head["Metadata"], head["ContentType"], "ServerSideEncryption" in head) == ({"round": "2"}, "a/b", encrypts)


def test_a_wrong_operation_is_named(bucket, names):
    for code, operation in [
        ("InvalidRequest", put("a")),
        ("InvalidRequest", {"copy": {"from": "a", "key": "b"}}),
        ("InvalidRequest", {"check": {"key": "b"}}),
        ("EntityTooLarge", put("b", bytes(4097))),
        ("InvalidArgument", put("b") | {"if_match": ""}),
        ("InvalidArgument", put("b") | {"if-match": "*"}),
        ("InvalidArgument", put("b", if_none_match="*")),
        ("InvalidArgument", put("b", metadata={"a": "line\r\nbreak"})),
        ("InvalidArgument", {"delete": {"key": "b", "version_id": "null"}}),
        ("NoSuchKey", {"rename": {"from": "none", "key": "b"}}),
    ]:
        assert refusal(commit(bucket, put("a"), operation)) == (code, 1), operation
    assert names() == []


def test_a_commit_has_up_to_256_operations(bucket, names):
    assert refusal(commit(bucket, *(put(str(number)) for number in range(257)))) == ("InvalidRequest", None)
    assert refusal(commit(bucket, *(put(str(number), bytes(4096)) for number in range(64)))) == ("EntityTooLarge", None)
    commit(bucket, *(put(str(number)) for number in range(256)))
    assert len(names()) == 256
    commit(bucket, *({"delete": {"key": key}} for key in names()))
    assert names() == []


def test_a_copy_needs_the_permissions_for_its_kms_key(s3, bucket, become_user):
    cairn("admin", "kms-key", "create", bucket)
    s3.put_object(Bucket=bucket, Key="a", Body=b"secret", ServerSideEncryption="aws:kms", SSEKMSKeyId=bucket)
    assert commit(bucket, {"copy": {"from": "a", "key": "b"}})["results"][0]["size"] == 6
    become_user("s3:*")
    assert refusal(commit(bucket, {"copy": {"from": "a", "key": "c"}})) == ("AccessDenied", 0)


def test_the_submission_of_a_job_is_confirmed_without_the_permission_to_describe_it(bucket, become_user):
    become_user(["s3:CreateJob", "s3:ListBucket"])
    job = {"kind": "move", "specification": {"objects": {"bucket": bucket, "prefix": "a/"}, "to": {"prefix": "b/"}}}
    assert send("POST", "/v1/jobs", json.dumps(job).encode())[0] == 201
