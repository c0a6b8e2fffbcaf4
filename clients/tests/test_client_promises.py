"""No client takes a wrong answer for a right one, or drops something without a word."""

import os

import pytest
from programs import MIB, md5, noise
from test_library_promises import warnings, writes


@pytest.fixture
def order(bucket, tmp_path):
    (tmp_path / "a").write_bytes(b"local")
    return {"url": f"s3://{bucket}/a", "path": tmp_path / "a"}


def test_a_download_is_checked_by_the_checksums_of_its_parts(client, proxy, s3, bucket, order, tmp_path):
    (tmp_path / "source").write_bytes(content := noise(bucket, 8 * MIB + 9))
    s3.upload_file(tmp_path / "source", bucket, "a", {"ServerSideEncryption": "AES256", "ChecksumAlgorithm": "SHA256"})
    proxy.after = lambda sent: len(sent.answer) == 9 and setattr(sent, "answer", bytes(9))
    client.refuses("BadDigest", "download", **order)
    assert order["path"].read_bytes() == b"local"
    proxy.after = lambda _: None
    assert "not checked" not in warnings(client, "download", **order)
    assert order["path"].read_bytes() == content


def test_the_page_of_a_proxy_is_no_answer_of_the_store(client, proxy, bucket, order, tmp_path):
    proxy.before = lambda sent: sent.command != "PUT" and sent.reply(404, b"")
    client.refuses("status 404", "upload", **order)
    assert writes(proxy) == []
    proxy.before = lambda sent: sent.command == "PUT" and sent.reply(200, b"<html>maintenance</html>")
    client.refuses("lacks the ETag", "upload", **order)
    proxy.before = lambda sent: sent.reply(200, b"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>")
    client.refuses("names no next page", "download", url=f"s3://{bucket}/", path=tmp_path)


def test_an_upload_names_what_it_drops_and_adds_nothing(client, s3, bucket, order, stored, tmp_path, become_user):
    s3.put_object(Bucket=bucket, Key="a", Body=b"old", Metadata={"b": "c"}, Tagging="d=e")
    (tmp_path / "empty").mkdir()
    (tmp_path / ".cairn-own.partial").write_bytes(b"own")
    said = warnings(client, "upload", path=tmp_path, url=f"s3://{bucket}/")
    assert "does not inherit x-amz-meta-b, tags" in said and "an empty folder" in said
    assert stored(".cairn-own.partial") == b"own" and "CacheControl" not in s3.head_object(Bucket=bucket, Key="a")
    client.refuses("length is not known", "upload", path="/proc/version", url=order["url"])
    become_user("s3:PutObject")
    assert "does not keep an old object's KMS key" in warnings(client, "upload", **order)


@pytest.mark.basic
def test_an_object_has_the_md5_of_its_present_content_for_rclone(client, proxy, s3, bucket, order):
    def stored_hash(content: bytes, **options: str) -> str | None:
        order["path"].write_bytes(content)
        assert "md5chksum" not in warnings(client, "upload", **order, **options)
        return s3.head_object(Bucket=bucket, Key="a")["Metadata"].get("md5chksum")

    first, second, long = noise(bucket, MIB), noise(f"{bucket}-2", MIB), noise(f"{bucket}-3", 9 * MIB)
    assert stored_hash(first) == md5(first)
    assert stored_hash(second) == stored_hash(second, type="a/b") == md5(second)
    assert stored_hash(b"its ETag is its MD5") is None
    proxy.before = lambda sent: sent.path.startswith("/cas/") and sent.refuse(403, "AccessDenied")
    assert stored_hash(long) == md5(long)
    s3.put_object(Bucket=bucket, Key="a", ServerSideEncryption="aws:kms")
    assert stored_hash(long) is None


def test_a_new_type_keeps_the_legal_hold(client, s3, bucket, order):
    s3.create_bucket(Bucket=(held := f"{bucket}-held"), ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket=held, Key="a", Body=b"local", ObjectLockLegalHoldStatus="ON")
    client("upload", path=order["path"], url=f"s3://{held}/a", type="a/b")
    head = s3.head_object(Bucket=held, Key="a")
    assert head["ContentType"] == "a/b" and head["ObjectLockLegalHoldStatus"] == "ON"


def test_a_download_keeps_the_owner_and_names_a_replaced_link(client, s3, bucket, order, tmp_path):
    for key in ["a", "link"]:
        s3.put_object(Bucket=bucket, Key=key, Body=key)
    (tmp_path / "link").symlink_to("absent")
    os.chown(order["path"], owner := os.getuid() or 1000, -1)
    assert "the link is replaced" in warnings(client, "download", path=tmp_path, url=f"s3://{bucket}/")
    assert order["path"].stat().st_uid == owner


def test_an_upload_gives_up_earlier_chunks_that_fill_the_quota(client, proxy, bucket, order, stored):
    order["path"].write_bytes(content := noise(bucket, MIB))
    proxy.before = lambda sent: (
        sent.command == "PUT" and "DELETE /cas/leases" not in proxy.requests and sent.refuse(403, "QuotaExceeded")
    )
    assert client("upload", **order)["bytes"] == MIB and stored("a") == content


def test_fsspec_tells_a_folder_from_a_file_and_keeps_names_at_any_depth(files, s3, bucket, order, tmp_path):
    for key in ["f", "f/", "d/a", "d/s/b"]:
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    files.rm_file(f"{bucket}/f/")
    files.rm(f"{bucket}/f/")
    with pytest.raises(FileNotFoundError):
        files.rm(f"{bucket}/f/", recursive=True)
    files.mv(f"{bucket}/d", f"{bucket}/n", recursive=True, maxdepth=1)
    files.put(str(tmp_path), f"{bucket}/p", recursive=True, maxdepth=1)
    assert [one["Key"] for one in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["d/s/b", "f", "n/a", "p/a"]
