"""How the libraries transfer a content of which the other side has nothing."""

import pytest
from programs import MIB, md5, noise
from test_faults import flip, has_content, kill_at, with_first_half_written

SIZE = 18 * MIB


@pytest.fixture
def order(bucket, tmp_path):
    return {"url": f"s3://{bucket}/a", "path": tmp_path / "a"}


@pytest.fixture
def content(library, proxy, bucket, order):
    """The content of an object that the library has uploaded. Its file is gone."""
    order["path"].write_bytes(content := noise(bucket, SIZE))
    library("upload", **order)
    order["path"].unlink()
    return content


def count(proxy, start):
    return sum(request.startswith(start) for request in proxy.requests)


def is_first_range(exchange):
    return exchange.headers.get("range", "").startswith("bytes=0-")


@pytest.mark.basic
def test_new_content_needs_few_requests_and_a_damaged_chunk_travels_again(library, content, proxy, s3, bucket, order):
    assert count(proxy, "POST /cas/missing") <= 3
    assert s3.head_object(Bucket=bucket, Key="a")["Metadata"]["md5chksum"] == md5(content)
    proxy.after = lambda sent: is_first_range(sent) and flip(sent)
    total = library("download", **order)
    assert order["path"].read_bytes() == content and total["bytes"] == SIZE < total["transferred"] <= SIZE + 4 * MIB
    # The last chunk can be alone in its request.
    assert count(proxy, f"GET /{bucket}/") <= 5 and count(proxy, "GET /cas/chunks/") in (1, 2)


def test_a_range_that_is_damaged_on_every_path_fails_the_download(library, content, proxy, order):
    proxy.after = lambda sent: has_content(sent) and flip(sent)
    library.refuses("BadDigest", "download", **order)
    assert not order["path"].exists()
    proxy.after = lambda _: None
    assert library("download", **order)["transferred"] < SIZE and order["path"].read_bytes() == content


def test_a_killed_download_of_ranges_resumes(library, content, proxy, order):
    kill_at(library, proxy, with_first_half_written(content, order["path"].parent), "download", **order)
    assert not order["path"].exists()
    # The chunk in the middle may be incomplete.
    assert 0 < library("download", **order)["transferred"] < SIZE / 2 + 4 * MIB
    assert order["path"].read_bytes() == content and list(order["path"].parent.iterdir()) == [order["path"]]


@pytest.mark.parametrize("may_use_chunks", [True, False])
def test_an_overwrite_during_a_download_gives_the_old_content_or_an_error(
    library, may_use_chunks, content, proxy, s3, bucket, become_user, order
):
    # The copy keeps the old chunks, which only a user with cairn:UseChunks can still read.
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/a")
    proxy.before = lambda sent: is_first_range(sent) and s3.put_object(Bucket=bucket, Key="a", Body=bytes(SIZE))
    if may_use_chunks:
        library("download", **order)
        assert order["path"].read_bytes() == content
    else:
        become_user("s3:GetObject")
        library.refuses("replaced during the download", "download", **order)
        assert not order["path"].exists()
