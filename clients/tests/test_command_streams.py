"""How `cairn cp` and `cairn cat` transfer a content of which the other side has nothing."""

import os
import re
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest
from programs import MIB, noise
from test_faults import flip, kill_at

pytestmark = pytest.mark.parametrize("client", ["cp"], indirect=True)

RANGE_LEN = 4 * MIB
# A download reads eight ranges at a time, so it has written the first range when it asks for the last range.
LONG_LEN = 10 * RANGE_LEN


@pytest.fixture
def order(bucket, tmp_path):
    return {"url": f"s3://{bucket}/a", "path": tmp_path / "a"}


def is_range(exchange, offset):
    return exchange.headers.get("range", "").startswith(f"bytes={offset}-")


def count(proxy, start):
    return sum(request.startswith(start) for request in proxy.requests)


def put_parts(s3, bucket, parts, **options):
    upload = {"Bucket": bucket, "Key": "a"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **options)["UploadId"]
    names, listed = ["ETag", "ChecksumCRC32"] if options else ["ETag"], []
    for number, part in enumerate(parts, 1):
        answer = s3.upload_part(**upload, **options, PartNumber=number, Body=part)
        listed.append({"PartNumber": number} | {name: answer[name] for name in names})
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": listed})


@contextmanager
def cat(endpoint, url):
    line, pipe = [os.environ["CAIRN_BIN"], "cat", url], subprocess.PIPE
    with subprocess.Popen(line, env=os.environ | {"CAIRN_ENDPOINT": endpoint}, stdout=pipe, stderr=pipe) as process:
        yield process


def peak_memory(process):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) << 10


def test_new_content_travels_without_a_question_or_a_download_for_each_chunk(client, proxy, bucket, order):
    order["path"].write_bytes(content := noise(bucket, 3 * RANGE_LEN))
    client("upload", **order)
    assert 3 * count(proxy, "POST /cas/missing") < count(proxy, "PUT /cas/chunks/")
    order["path"].unlink()
    assert client("download", **order)["transferred"] == len(content)
    assert order["path"].read_bytes() == content and count(proxy, "GET /cas/chunks/") == 0


def test_repeated_chunks_travel_once(client, bucket, order):
    order["path"].write_bytes(content := noise(bucket, MIB) + bytes(4 * RANGE_LEN))
    client("upload", **order)
    order["path"].unlink()
    assert client("download", **order)["transferred"] < len(content) - RANGE_LEN
    assert order["path"].read_bytes() == content


def test_a_killed_stream_resumes(client, proxy, bucket, order):
    order["path"].write_bytes(content := noise(bucket, LONG_LEN))
    client("upload", **order)
    order["path"].unlink()
    kill_at(client, proxy, lambda sent: is_range(sent, LONG_LEN - RANGE_LEN), "download", **order)
    assert not order["path"].exists()
    assert client("download", **order)["transferred"] < LONG_LEN - MIB
    assert order["path"].read_bytes() == content and list(order["path"].parent.iterdir()) == [order["path"]]


@pytest.mark.parametrize("evidence", ["whole object", "parts", "chunks"])
def test_damage_in_a_stream_is_mended_in_a_file_and_fails_the_output(client, proxy, s3, bucket, order, evidence):
    parts = [noise(bucket, 5 * MIB), noise(f"end of {bucket}", MIB)]
    put_parts(s3, bucket, parts, **({} if evidence == "whole object" else {"ChecksumAlgorithm": "CRC32"}))
    if evidence == "chunks":
        proxy.before = lambda sent: "partNumber" in sent.path and sent.refuse(501, "NotImplemented")
    with cat(proxy.endpoint, order["url"]) as process:
        output, errors = process.communicate()
    assert output == b"".join(parts) and b"not checked" not in errors and process.returncode == 0
    proxy.after = lambda sent: is_range(sent, 0) and flip(sent)
    with cat(proxy.endpoint, order["url"]) as process:
        assert b"BadDigest" in process.communicate()[1] and process.returncode == 1
    assert client("download", **order)["bytes"] == 6 * MIB
    assert order["path"].read_bytes() == b"".join(parts)


@pytest.mark.parametrize("versioning", ["Enabled", "Suspended"])
def test_an_overwrite_during_a_stream_gives_the_old_content_or_an_error(client, proxy, s3, bucket, order, versioning):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": versioning})
    name, old = {"Bucket": bucket, "Key": "a"}, noise(bucket, 2 * RANGE_LEN)
    proxy.before = lambda sent: is_range(sent, RANGE_LEN) and s3.put_object(**name, Body=bytes(len(old)))
    s3.put_object(**name, Body=old)
    with cat(proxy.endpoint, order["url"]) as process:
        output, errors = process.communicate()
    s3.put_object(**name, Body=old)
    if versioning == "Enabled":
        client("download", **order)
        assert order["path"].read_bytes() == output == old and process.returncode == 0
    else:
        client.refuses("replaced during the download", "download", **order)
        assert not order["path"].exists()
        assert b"replaced during the download" in errors and old.startswith(output) and process.returncode == 1


def test_long_chunks_do_not_fill_the_memory(client, proxy, s3, bucket, order):
    block, blocks = noise(bucket, 16 * MIB - 1), 9
    put_parts(s3, bucket, (bytes([number]) + block for number in range(blocks)))
    with cat(os.environ["CAIRN_ENDPOINT"], order["url"]) as process:
        for number in range(blocks):
            peak = peak_memory(process)
            assert process.stdout.read(16 * MIB) == bytes([number]) + block
    assert peak < 100 * MIB and process.returncode == 0
    # With an old file, the download takes the chunks, as it does when it resumes.
    order["path"].write_bytes(b"old")
    peaks = []
    proxy.after = lambda sent: sent.path.startswith("/cas/chunks/") and peaks.append(peak_memory(process))
    client.finish(process := client.start("download", **order))
    assert peaks[-1] < 100 * MIB and process.returncode == 0
