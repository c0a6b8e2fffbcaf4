"""What all clients do when they are killed, and when the line or the store fails."""

import itertools
import json
import threading
import time
from collections import Counter

import pytest
from programs import IS_LONG, MIB, noise

SIZE = 16 * MIB


def is_chunk(exchange):
    return exchange.path.startswith("/cas/chunks/")


def has_content(exchange):
    return exchange.command == "GET" and not exchange.path.startswith("/cas/objects/")


def flip(exchange):
    exchange.answer = exchange.answer[:-1] + bytes([exchange.answer[-1] ^ 1])


def kill_at(client, proxy, is_moment, do, **order):
    """Kill the client while it waits for an answer. Return once the server has answered it."""
    reached, killed = threading.Event(), threading.Event()

    def hold(exchange):
        if reached.is_set() or is_moment(exchange):
            reached.set()
            killed.wait()

    proxy.after, process = hold, client.start(do, **order)
    try:
        assert reached.wait(120)
    finally:
        process.kill()
        process.communicate()
        killed.set()
    proxy.after = lambda _: None


def nth_chunk(wanted):
    numbers = itertools.count(1)
    return lambda exchange: is_chunk(exchange) and next(numbers) == wanted


def with_first_half_written(content, folder):
    """Choose the answer with the end of the content, once the partial file has the first half."""

    def is_moment(exchange):
        if not has_content(exchange) or not content.endswith(exchange.answer):
            return False
        half, deadline = content[: len(content) // 2], time.monotonic() + 100
        while not any(file.read_bytes().startswith(half) for file in folder.glob(".cairn-*.partial")):
            assert time.monotonic() < deadline
            time.sleep(0.05)
        return True

    return is_moment


@pytest.fixture
def order(bucket, tmp_path):
    return {"url": f"s3://{bucket}/file", "path": tmp_path / "file"}


def test_a_killed_client_leaves_the_old_content_and_resumes(client, proxy, s3, bucket, stored, order):
    s3.put_object(Bucket=bucket, Key="file", Body=b"old")
    file = order["path"]
    file.write_bytes(content := noise(bucket, SIZE))
    kill_at(client, proxy, nth_chunk(4), "upload", **order)
    assert stored("file") == b"old"
    proxy.take_bytes()
    kill_at(client, proxy, lambda sent: sent.requestline.startswith("POST /cas/objects"), "upload", **order)
    assert proxy.take_bytes() < SIZE - MIB / 2 and stored("file") == content
    file.write_bytes(b"old")
    kill_at(client, proxy, with_first_half_written(content, file.parent), "download", **order)
    assert file.read_bytes() == b"old"
    assert 0 < client("download", **order)["transferred"] < SIZE - MIB / 2
    assert file.read_bytes() == content and list(file.parent.iterdir()) == [file]


@pytest.mark.basic
def test_a_stalled_or_refused_request_is_repeated(client, proxy, bucket, order):
    seen = Counter()

    def fail_at_first(exchange):
        is_data = is_chunk(exchange) or has_content(exchange)
        kind = (exchange.command, is_data)
        seen[kind] += 1
        if seen[kind] == 1:
            exchange.stall() if is_data else exchange.reply(503, b"")

    proxy.after = fail_at_first
    order["path"].write_bytes(content := noise(bucket, MIB))
    client("upload", **order, timeout=1)
    order["path"].unlink()
    client("download", **order, timeout=1)
    assert order["path"].read_bytes() == content and seen["PUT", True] > 1 and seen["GET", True] > 1


@pytest.mark.skipif(not IS_LONG, reason="it waits for five timeouts in each client")
def test_a_chunk_that_always_stalls_is_read_through_s3(client, proxy, s3, bucket, order):
    s3.put_object(Bucket=bucket, Key="file", Body=(content := noise(bucket, MIB)))
    # Only a download that has something to compare with uses the chunks.
    order["path"].write_bytes(b"old")
    proxy.after = lambda exchange: is_chunk(exchange) and exchange.stall()
    client("download", **order, timeout=1)
    assert order["path"].read_bytes() == content


@pytest.mark.basic
def test_damaged_bytes_never_reach_the_file(client, proxy, s3, bucket, order):
    s3.put_object(Bucket=bucket, Key="file", Body=(content := noise(bucket, MIB)))
    proxy.after = lambda exchange: has_content(exchange) and flip(exchange)
    client.refuses("BadDigest", "download", **order)
    proxy.before = lambda exchange: exchange.path.startswith("/cas/") and exchange.reply(405, b"{}")
    proxy.after = lambda exchange: exchange.status == 206 and flip(exchange)
    client.refuses("BadDigest", "download", **order)
    assert not order["path"].exists()
    # S3 delivers what the chunk API does not.
    proxy.before, proxy.after = lambda _: None, lambda exchange: is_chunk(exchange) and flip(exchange)
    client("download", **order)
    assert order["path"].read_bytes() == content


def test_concurrent_downloads_to_one_file_both_succeed(client, proxy, s3, bucket, order):
    s3.put_object(Bucket=bucket, Key="file", Body=(content := noise(bucket, 2 * MIB)))
    reached, overtaken = threading.Event(), threading.Event()

    def hold_first(_):
        if not reached.is_set() and any(order["path"].parent.glob(".cairn-*.partial")):
            reached.set()
            overtaken.wait()

    proxy.after, first = hold_first, client.start("download", **order)
    try:
        assert reached.wait(120)
        client("download", **order)
    finally:
        overtaken.set()
        _, errors = client.finish(first)
    assert first.returncode == 0, errors
    assert order["path"].read_bytes() == content and list(order["path"].parent.iterdir()) == [order["path"]]


def test_a_chunk_that_is_gone_at_the_commit_is_uploaded(client, proxy, bucket, stored, order):
    none = json.dumps({"missing": []}).encode()
    proxy.before = lambda exchange: exchange.path == "/cas/missing" and exchange.reply(200, none)
    order["path"].write_bytes(content := noise(bucket, 3 * MIB))
    assert client("upload", **order)["transferred"] == len(content)
    assert stored("file") == content


def test_a_file_that_changes_during_its_upload_is_not_stored(client, proxy, s3, bucket, order):
    order["path"].write_bytes(noise(bucket, MIB))
    proxy.after = lambda exchange: is_chunk(exchange) and order["path"].touch()
    client.refuses("changed during the upload", "upload", **order)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
