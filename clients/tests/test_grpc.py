"""The cases of `/cas`, of changes and of jobs, with gRPC clients that are generated for Python and Go."""

import ctypes
import hashlib
import json
import os
import re
import statistics
import sys
import threading
import time
from pathlib import Path

import boto3
import grpc
import pytest
from google.protobuf.json_format import ParseDict
from grpc_callers import ADDRESS, PROTO, Caller, GoCaller, generate, over_http, token
from programs import CLIENTS, IS_LONG, MIB, cairn, noise, run

FRAME = 256 << 10
ABSENT = "ab" * 32
ONLY_LONG = pytest.mark.skipif(not IS_LONG, reason="it compiles gRPC for Go; the Python client has the same cases")

pytestmark = pytest.mark.api


@pytest.fixture(scope="module")
def generated(tmp_path_factory):
    home = tmp_path_factory.mktemp("grpc")
    generate(f"--python_out={home}", f"--grpc_python_out={home}")
    sys.path.append(str(home))
    return home


@pytest.fixture(scope="module", params=["python", pytest.param("go", marks=ONLY_LONG)])
def call(request, generated):
    if request.param == "python":
        yield Caller()
        return
    (sources := generated / "src").mkdir()
    generate(f"--go_out={sources}", f"--go-grpc_out={sources}")
    environment = os.environ | {"GO111MODULE": "off", "GOPATH": f"{generated}:/usr/share/gocode"}
    run("go", "build", "-o", generated / "driver", CLIENTS / "tests/drivers/grpc.go", env=environment)
    caller = GoCaller(generated / "driver")
    with caller.process:
        yield caller


def named(content):
    return {"sha256": hashlib.sha256(content).hexdigest(), "length": len(content)}


def frames(content, chunk=None):
    pieces = [{"data": content[at : at + FRAME]} for at in range(0, len(content), FRAME)]
    return [{"chunk": chunk or named(content)}, *pieces]


def upload(call, content):
    return call("UploadChunk", *frames(content)).one


def download(call, **asked):
    outcome = call("DownloadChunk", asked)
    assert outcome.code == "OK", outcome
    return b"".join(frame.data for frame in outcome.messages)


def new_account(name):
    return tuple(re.findall(r"key (\S+)", cairn("admin", "user", "add", name)))


@pytest.mark.parametrize("length", [0, 1, FRAME, FRAME + 1, 5 * MIB + 3])
def test_a_chunk_comes_back_in_frames_of_256_kib(call, bucket, length):
    chunk = named(content := noise(f"{bucket} chunk", length))
    stored = upload(call, content)
    assert stored.chunk.sha256 == chunk["sha256"] and stored.created == (length > 0)
    assert stored.durable_shards == stored.needed_shards == stored.total_shards == min(length, 1)
    assert not upload(call, content).created
    assert call("DescribeChunk", {"sha256": chunk["sha256"].upper()}).one.length == length
    got = call("DownloadChunk", {"sha256": chunk["sha256"]}).messages
    expected = [(at, length, content[at : at + FRAME]) for at in range(0, max(length, 1), FRAME)]
    assert [(frame.offset, frame.chunk_length, frame.data) for frame in got] == expected
    assert over_http("GET", f"/cas/chunks/{chunk['sha256']}", {"authorization": call.token})[2] == content


def test_a_range_ends_with_its_length_or_with_the_chunk(call, bucket):
    sha256 = upload(call, content := noise(bucket, MIB)).chunk.sha256
    for offset, length in [(0, 1), (5, FRAME + 1), (MIB - 1, 0), (7, 0), (9, 2**64 - 1)]:
        assert download(call, sha256=sha256, offset=offset, length=length) == content[offset:][: length or None]
    assert call("DownloadChunk", {"sha256": sha256, "offset": MIB}).code == "OUT_OF_RANGE"


def test_an_upload_that_is_wrong_stores_nothing(call, bucket):
    chunk = named(content := noise(bucket, 3 * FRAME))
    for messages, cause in [
        (frames(content[:-1] + bytes([content[-1] ^ 1]), chunk), "BadDigest"),
        (frames(content[:-1], chunk), "IncompleteBody"),
        (frames(content + b"x", chunk), "InvalidRequest"),
        (frames(content)[1:], "The first message must name the chunk"),
        ([], "The first message must name the chunk"),
        ([{"chunk": chunk}, *frames(content)], "Only the first message names the chunk"),
        ([{"chunk": chunk, "data": content[: FRAME + 1]}], "A frame has at most 262144 bytes"),
        ([{"chunk": chunk}, {"data": content}], "A frame has at most 262144 bytes"),
    ]:
        refused = call("UploadChunk", *messages)
        code = "RESOURCE_EXHAUSTED" if "at most" in cause else "INVALID_ARGUMENT"
        assert refused.code == code and cause in refused.details, refused
    assert call("PlanUpload", {"chunks": [chunk["sha256"]]}).one.missing == [chunk["sha256"]]


def test_only_missing_chunks_are_uploaded_and_become_an_object(call, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    contents = [noise(f"{bucket} {number}", 300_000) for number in range(3)]
    chunks = list(map(named, contents))
    hashes, place = [chunk["sha256"] for chunk in chunks], {"bucket": bucket, "key": "a b/../é?x=%2F#"}
    upload(call, contents[1])
    assert set(call("PlanUpload", {"chunks": hashes}).one.missing) == {hashes[0], hashes[2]}
    order = place | {"chunks": chunks, "content_type": "text/x", "metadata": {"Colour": "red"}, "if_none_match": "*"}
    early = call("ConfirmUpload", order)
    assert early.code == "FAILED_PRECONDITION"
    assert set(json.loads(early.metadata["x-cairn-error-details-bin"])["missing"]) == {hashes[0], hashes[2]}
    for content in contents[::2]:
        upload(call, content)
    made = call("ConfirmUpload", order).one
    got = s3.get_object(Bucket=bucket, Key=place["key"])
    assert (got["Body"].read(), got["ContentType"], got["Metadata"]) == (
        b"".join(contents),
        "text/x",
        {"colour": "red"},
    )
    assert (got["ETag"], got["VersionId"], got["ContentLength"]) == (f'"{made.etag}"', made.version_id, made.size)
    change = [one for one in call("ListChanges", {"bucket": bucket}).one.changes if one.key][-1]
    assert change.position == made.position
    assert call("ConfirmUpload", order).refusal == (412, "PreconditionFailed")

    assert call("ConfirmUpload", place | {"chunks": chunks[:1], "if_match": made.etag}).one.size == 300_000
    first = call("PlanDownload", place | {"version_id": made.version_id, "limit": 2}).one
    last = call("PlanDownload", place | {"version_id": made.version_id, "offset": first.next}).one
    assert [extent.sha256 for extent in [*first.chunks, *last.chunks]] == hashes and not last.HasField("next")
    assert call("PlanDownload", place | {"as_of": change.time}).one.etag == made.etag


def test_chunks_become_a_part_of_a_multipart_upload(call, s3, bucket, stored):
    upload(call, content := noise(bucket, MIB))
    upload_id = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    order = {"bucket": bucket, "key": "k", "chunks": [named(content)] * 2, "upload_id": upload_id, "part_number": 1}
    parts = [{"PartNumber": 1, "ETag": call("ConfirmUpload", order).one.etag}]
    s3.complete_multipart_upload(Bucket=bucket, Key="k", UploadId=upload_id, MultipartUpload={"Parts": parts})
    assert stored("k") == content * 2


def test_a_plan_downloads_what_s3_has_stored(call, s3, bucket):
    s3.put_object(Bucket=bucket, Key="small", Body=b"small")
    s3.put_object(Bucket=bucket, Key="large", Body=(content := noise(bucket, 2 * MIB)))
    s3.put_object(Bucket=bucket, Key="secret", Body=content, ServerSideEncryption="AES256")
    small, large, secret = (
        call("PlanDownload", {"bucket": bucket, "key": key}).one for key in ["small", "large", "secret"]
    )
    assert [extent.data for extent in small.chunks] == [b"small"]
    assert b"".join(download(call, sha256=extent.sha256) for extent in large.chunks) == content
    assert secret.encrypted and not secret.chunks and secret.accepts_chunks


def test_a_stream_has_the_changes_of_the_log_and_continues_at_a_position(call, s3, bucket):
    s3.put_object(Bucket=bucket, Key="old", Body=b"")
    lines = over_http("GET", f"/v1/changes?bucket={bucket}", {"authorization": call.token})[2].splitlines()
    page = call("ListChanges", {"bucket": bucket}).one.changes
    assert list(page)[:2] == [ParseDict(json.loads(line), type(page[0])()) for line in lines[:2]]
    assert call("WatchChanges", {"bucket": bucket}, take=2).messages == list(page)[:2]
    threading.Timer(0.3, lambda: s3.put_object(Bucket=bucket, Key="new\n", Body=b"12")).start()
    [change] = call("WatchChanges", {"bucket": bucket, "after": page[-1].position}, take=1).messages
    assert (change.event, change.key, change.size) == ("ObjectCreated:Put", "new\n", 2)
    # All kinds of changes that other tests have made have a gRPC form.
    assert call("ListChanges", {}).one.changes


def test_a_job_is_watched_until_it_ends(call, s3, bucket):
    for key in "ab":
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    specification = json.dumps({"objects": {"bucket": bucket, "prefix": ""}})
    order = {"kind": "delete", "name": bucket, "specification": specification, "share": 90}
    job = {"name": call("SubmitJob", order).one.name}
    watched = call("WatchJob", job)
    assert watched.code == "OK" and (watched.messages[-1].status, watched.messages[-1].objects) == ("done", 2)
    assert call("GetJob", job).one == watched.messages[-1] and watched.messages[-1] in call("ListJobs", {}).one.jobs
    assert json.loads(watched.messages[-1].specification)["objects"]["bucket"] == bucket
    assert call("SubmitJob", order).code == "ALREADY_EXISTS"
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    report = over_http("GET", f"/v1/jobs/{bucket}/failures", {"authorization": call.token})[2]
    assert b"".join(piece.data for piece in call("ReadJobFailures", job).messages) == report
    assert call("PauseJob", {"name": "data-movement"}).one.status in ["pausing", "paused"]
    assert call("ResumeJob", {"name": "data-movement"}).one.status not in ["pausing", "paused"]


def counterparts(bucket, content):
    """Return calls, each with its HTTP request: name, messages, method, target and body."""
    chunk, cases = named(content), []
    for sha256 in [chunk["sha256"], ABSENT, "zz", ""]:
        target, asked = f"/cas/chunks/{sha256}", [{"sha256": sha256}]
        cases += [("DownloadChunk", asked, "GET", target, b""), ("DescribeChunk", asked, "HEAD", target, b"")]
        cases += [("UploadChunk", frames(content, chunk | asked[0]), "PUT", target, content)]
    for hashes in [[ABSENT], ["zz"], [ABSENT] * 1001]:
        cases += [("PlanUpload", [{"chunks": hashes}], "POST", "/cas/missing", {"chunks": hashes})]
    documents = [[chunk], [chunk | {"length": 1}], [chunk | {"sha256": ABSENT}], [chunk] * 10_001]
    documents = [{"chunks": chunks} for chunks in documents] + [{"chunks": [], "metadata": {"a b": "c"}}]
    for name, key in [(bucket, "k"), (bucket, ""), (bucket, "k" * 1025), ("absent", "k"), ("X", "k")]:
        place, target = {"bucket": name, "key": key}, f"/cas/objects/{name}/{key}"
        cases += [("ConfirmUpload", [place | one], "POST", target, one) for one in documents[: 5 if key == "k" else 1]]
        cases += [("PlanDownload", [place], "GET", target, b"")]
        cases += [("PlanDownload", [place | {"limit": 1001}], "GET", f"{target}?limit=1001", b"")]
    for asked in [{"bucket": bucket}, {"bucket": "absent"}, {"bucket": bucket, "after": "x"}, {}]:
        target = "/v1/changes?" + "&".join(f"{name}={value}" for name, value in asked.items())
        cases += [(name, [asked], "GET", target, b"") for name in ["ListChanges", "WatchChanges"]]
    for asked in [{"bucket": bucket}, {"bucket": "absent"}, {"bucket": bucket, "token": "x"}]:
        target = "/v1/catalog?" + "&".join(f"{name}={value}" for name, value in asked.items())
        cases += [("QueryCatalog", [asked], "GET", target, b"")]
    for kind, name in [("verify", bucket), ("verify", "absent"), ("other", bucket)]:
        order = {"kind": kind, "specification": {"objects": {"bucket": name, "prefix": "none"}}}
        cases += [
            ("SubmitJob", [order | {"specification": json.dumps(order["specification"])}], "POST", "/v1/jobs", order)
        ]
    for job in ["repair", "absent"]:
        target, asked = f"/v1/jobs/{job}", [{"name": job}]
        cases += [(name, asked, "GET", target, b"") for name in ["GetJob", "WatchJob"]]
        cases += [("ReadJobFailures", asked, "GET", f"{target}/failures", b"")]
        cases += [(f"{verb}Job", asked, "POST", f"{target}/{verb.lower()}", b"") for verb in ["Cancel", "Resume"]]
    return [*cases, ("PauseJob", asked, "POST", f"{target}/pause", b""), ("ListJobs", [{}], "GET", "/v1/jobs", b"")]


def test_each_call_is_refused_exactly_when_its_http_counterpart_is(call, bucket):
    upload(call, content := noise(bucket, 5_000))
    iam = boto3.client("iam", endpoint_url=os.environ["CAIRN_ENDPOINT"])
    iam.create_user(UserName=bucket)
    key = iam.create_access_key(UserName=bucket)["AccessKey"]
    powerless = token((key["AccessKeyId"], key["SecretAccessKey"]), ["catalog", "changes", "jobs"])
    tokens = [call.token, token(scopes=["chunks"]), token(new_account(f"other-{bucket}")), powerless, "Bearer forged"]
    cases, seen = counterparts(bucket, content), set()
    assert {case[0] for case in cases} == set(call.methods)
    for bearer in tokens:
        for name, messages, method, target, body in cases:
            status, error, _ = over_http(method, target, {"authorization": bearer}, body)
            outcome = call(name, *messages, authorization=bearer, take=1)
            got = None if outcome.code == "OK" else outcome.refusal
            assert got == (error and (status, error)), (name, target[:80], outcome.details)
            seen.add(status)
    assert seen >= {200, 400, 401, 403, 404, 409}


def test_policies_and_rate_limits_see_the_client_of_a_call(call, s3, bucket):
    order = {"bucket": bucket, "key": "k"}
    for address, code in [("192.0.2.1/32", "OK"), ("127.0.0.1/32", "PERMISSION_DENIED")]:
        rule = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
        rule["Condition"] = {"IpAddress": {"aws:SourceIp": address}}
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [rule]}))
        assert call("ConfirmUpload", order).code == code
    keys = new_account(f"slow-{bucket}")
    cairn("admin", "limit", "set", f"slow-{bucket}", "--requests", "1")
    bearer = token(keys)
    outcomes = (call("PlanUpload", {}, authorization=bearer) for _ in range(5_000))
    refused = next(outcome for outcome in outcomes if outcome.code != "OK")
    assert refused.code == "RESOURCE_EXHAUSTED" and "retry-after" in refused.metadata


def test_the_example_of_the_manual_runs_as_printed(generated, s3, tmp_path):
    s3.create_bucket(Bucket="first")
    [example] = re.findall("```python\n(.*?)```", (CLIENTS.parent / "docs/reference/grpc.md").read_text(), re.DOTALL)
    environment = os.environ | {"PYTHONPATH": str(generated), "TOKEN": token().removeprefix("Bearer ")}
    run(sys.executable, "-c", example.replace("127.0.0.1:9000", ADDRESS), env=environment)
    assert s3.get_object(Bucket="first", Key="hello")["Body"].read() == b"hello\n" * 100_000


def test_grpcurl_needs_no_proto_files():
    program = [Path(os.environ["CAIRN_CLIENTS"]) / "grpcurl/bin/grpcurl", "-plaintext"]
    services = run(*program, ADDRESS, "list").split()
    assert {"cairn.v1.Chunks", "cairn.v1.Changes", "cairn.v1.Jobs", "grpc.health.v1.Health"} <= set(services)
    methods = re.findall(r"rpc (\w+)", (PROTO / "cairn/v1/chunks.proto").read_text())
    assert set(re.findall(r"rpc (\w+)", run(*program, ADDRESS, "describe", "cairn.v1.Chunks"))) == set(methods)
    for service in ["", *services]:
        asked = json.dumps({"service": service})
        assert json.loads(run(*program, "-d", asked, ADDRESS, "grpc.health.v1.Health/Check")) == {"status": "SERVING"}
    statuses = json.loads(run(*program, ADDRESS, "grpc.health.v1.Health/List"))["statuses"]
    assert statuses == {name: {"status": "SERVING"} for name in ["", *services]}
    program += ["-H", f"authorization: {token()}", "-d", json.dumps({"chunks": [ABSENT]})]
    assert json.loads(run(*program, ADDRESS, "cairn.v1.Chunks/PlanUpload")) == {"missing": [ABSENT]}


def test_a_call_without_a_token_is_told_how_to_get_one():
    with grpc.insecure_channel(ADDRESS) as channel, pytest.raises(grpc.RpcError) as refused:
        channel.unary_unary("/cairn.v1.Jobs/ListJobs")(b"", timeout=60)
    assert refused.value.code() == grpc.StatusCode.UNAUTHENTICATED and "POST /cas/token" in refused.value.details()


def server_seconds():
    """The CPU time of the server, including that of threads that have ended."""
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(int(os.environ["CAIRN_SERVER_PID"]), ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


@pytest.mark.skipif(not IS_LONG, reason="measures processor time")
def test_a_download_costs_the_server_little_more_than_a_get(call):
    chunk = upload(call, noise("cost", 64 * MIB)).chunk
    curl = ["curl", "-sf", "-o", os.devnull, "-H", f"authorization: {call.token}"]
    url, asked = f"http://{ADDRESS}/cas/chunks/{chunk.sha256}", [{"sha256": chunk.sha256}]
    ways = {
        "HTTP/1.1": lambda: run(*curl, url),
        "HTTP/2": lambda: run(*curl, "--http2-prior-knowledge", url),
        "gRPC": lambda: call("DownloadChunk", *asked).messages[255],
    }
    costs = {name: [] for name in ways}
    for _ in range(15):
        for name, way in ways.items():
            before = server_seconds()
            way()
            costs[name].append((server_seconds() - before) * 1e9 / chunk.length)
    medians = {name: round(statistics.median(values), 3) for name, values in costs.items()}
    print(type(call).__name__, "ns per byte:", medians)
    assert medians["gRPC"] <= 1.3 * medians["HTTP/2"]


def test_the_catalog_is_read_page_by_page_with_its_own_scope(call, s3, bucket):
    for key, body in {"a/1": b"", "a/2": b"", "b": b"xy"}.items():
        s3.put_object(Bucket=bucket, Key=key, Body=body, Tagging="k=v&l=w")
    search = {"bucket": bucket, "max_size": 0, "tag": ["k=v", "l"], "limit": 1, "count": True, "details": True}
    first = call("QueryCatalog", search).one
    assert (first.total_count, first.entries[0].key, first.entries[0].tags["l"]) == (2, "a/1", "w")
    last = call("QueryCatalog", search | {"token": first.token}).one
    assert (last.entries[0].key, last.token, last.complete) == ("a/2", "", True)
    sizes = call("QueryCatalog", {"bucket": bucket, "group": "/"}).one
    assert (sizes.total_bytes, [(one.prefix, one.count) for one in sizes.folders]) == (2, [("a/", 2)])
    assert call("QueryCatalog", search, authorization=token(scopes=["jobs"])).refusal == (403, "AccessDenied")
