"""No library loses or ignores anything silently."""

import os
import re
import time
import zlib

from programs import CLIENTS, MIB, cairn, md5, noise

DESCRIBED = {"ContentType": "a/b", "CacheControl": "no-cache", "ContentEncoding": "gzip", "Metadata": {"a": "b"}}


def warnings(library, do, **order):
    _, errors = library.finish(process := library.start(do, **order))
    assert process.returncode == 0, errors
    return errors


def writes(proxy):
    return [request for request in proxy.requests if not request.startswith(("GET", "HEAD"))]


def test_an_equal_file_is_not_written_whoever_uploaded_it(library, proxy, s3, bucket, become_user, tmp_path):
    for size in [0, 300_000, 8 * MIB + 1]:
        for encryption in [None, "AES256", "aws:kms"]:
            (file := tmp_path / f"{size}-{encryption}").write_bytes(noise(size, size))
            s3.upload_file(file, bucket, file.name, encryption and {"ServerSideEncryption": encryption})
    (tmp_path / "chunks").write_bytes(noise(bucket, MIB))
    cairn("cp", tmp_path / "chunks", f"s3://{bucket}/")
    # Only the objects with a KMS key have to be read.
    assert library("upload", path=tmp_path, url=f"s3://{bucket}/")["transferred"] <= 300_000 + 8 * MIB + 1
    become_user("s3:*")
    assert library("upload", path=tmp_path, url=f"s3://{bucket}/")["transferred"] <= 300_000 + 8 * MIB + 1
    assert writes(proxy) == []


def test_a_user_who_is_denied_chunks_is_told_why_all_travels(library, proxy, bucket, stored, tmp_path):
    (tmp_path / "a").write_bytes(content := noise(bucket, MIB))
    proxy.before = lambda exchange: exchange.path.startswith("/cas/") and exchange.refuse(403, "AccessDenied")
    assert "a policy denies chunks" in warnings(library, "upload", path=tmp_path, url=f"s3://{bucket}/")
    assert stored("a") == content


def test_a_new_content_with_the_old_crc_is_written_and_keeps_the_encryption(library, s3, bucket, stored, tmp_path):
    old, new = (text + zlib.crc32(text).to_bytes(4, "little") for text in [noise(1, MIB), noise(2, MIB)])
    cairn("admin", "key", "create", bucket)
    s3.put_object(Bucket=bucket, Key="a", Body=old, ServerSideEncryption="AES256")
    s3.put_object(Bucket=bucket, Key="b", Body=old, ServerSideEncryption="aws:kms", SSEKMSKeyId=bucket)
    s3.put_object(Bucket=bucket, Key="c", Body=old, ServerSideEncryption="aws:kms")
    for key in "abc":
        (tmp_path / key).write_bytes(new)
    assert warnings(library, "upload", path=tmp_path, url=f"s3://{bucket}/").count("because it is encrypted") == 1
    assert stored("a") == stored("b") == stored("c") == new
    assert s3.head_object(Bucket=bucket, Key="a")["ServerSideEncryption"] == "AES256"
    assert s3.head_object(Bucket=bucket, Key="b")["SSEKMSKeyId"].endswith(bucket)
    assert library("download", path=tmp_path, url=f"s3://{bucket}/")["transferred"] == 0


def test_an_object_whose_encryption_is_unknown_is_not_replaced(library, proxy, s3, bucket, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    for key in ["400", "403", "503"]:
        s3.put_object(Bucket=bucket, Key=key, Body=b"old", ServerSideEncryption="AES256")
        (tmp_path / key).touch()
    proxy.before = lambda sent: sent.command == "HEAD" and sent.reply(int(sent.path[-3:]), b"")
    library.refuses("3 failed", "upload", path=tmp_path, url=f"s3://{bucket}/")
    assert writes(proxy) == []


def test_an_option_changes_only_what_it_names_and_only_once(library, proxy, s3, bucket, tmp_path):
    (tmp_path / "a é").write_bytes(content := noise(bucket, MIB))
    name = {"Bucket": bucket, "Key": "a é"}
    s3.put_object(**name, Body=content, Tagging="keep=yes", ContentDisposition="à€", **DESCRIBED)
    before = s3.head_object(**name)
    cairn("admin", "key", "create", bucket)
    order = {"path": tmp_path, "url": f"s3://{bucket}/", "kms_key_id": bucket, "storage_class": "STANDARD_IA"}
    assert library("upload", **order)["transferred"] == 0
    library("upload", **order, type="a/b", metadata={"A": "b"})
    head = s3.head_object(**name)
    assert all(head[field] == before[field] for field in [*DESCRIBED, "ContentDisposition"])
    assert head["SSEKMSKeyId"].endswith(bucket) and head["StorageClass"] == "STANDARD_IA"
    assert s3.get_object_tagging(**name)["TagSet"] and len(writes(proxy)) == 1
    (tmp_path / "new").write_bytes(content)
    library("upload", path=tmp_path, url=f"s3://{bucket}/", metadata={"c": "d"})
    new = s3.head_object(Bucket=bucket, Key="new")["Metadata"]
    assert new.pop("mtime") and new == {"c": "d", "md5chksum": md5(content)}
    assert s3.head_object(**name)["Metadata"] == {"c": "d"}


def test_an_upload_has_the_type_and_the_time_that_cp_gives_it(library, proxy, s3, bucket, tmp_path):
    def described(key: str) -> tuple[str, dict[str, str]]:
        head = s3.head_object(Bucket=bucket, Key=key)
        return head["ContentType"], head["Metadata"]

    table = (CLIENTS / "python/src/cairnstore/_content_types.py").read_text()
    names = ["txt", "a.unknown", "b.PNG", *(f"c.{extension}" for extension in re.findall(r"(\w+)=\w+/", table))]
    for name in names:
        (tmp_path / name).write_bytes(noise(bucket, MIB) if name == "b.PNG" else b"")
        os.utime(tmp_path / name, ns=(0, 1_700_000_000_000_000_007))
    cairn("cp", "-r", "--metadata", "a=b", tmp_path, f"s3://{bucket}/cp/")
    order = {"path": tmp_path, "url": f"s3://{bucket}/library/", "metadata": {"a": "b"}}
    library("upload", **order)
    assert [described(f"library/{name}") for name in names] == [described(f"cp/{name}") for name in names]
    content_type, metadata = described("library/b.PNG")
    assert (content_type, metadata["mtime"]) == ("image/png", "1700000000.000000007")
    proxy.requests.clear()
    library("upload", **order)
    assert writes(proxy) == []
    (tmp_path / "b.PNG").write_bytes(b"short")
    assert "inherit" not in warnings(library, "upload", **order)


def test_what_cannot_be_transferred_is_named_and_the_rest_goes_on(library, s3, bucket, tmp_path):
    source = tmp_path / "source"
    (source / "real").mkdir(parents=True)
    (source / "real/a").touch()
    for name, target in {"linked": "real", "broken": "absent", "up": ".."}.items():
        (source / name).symlink_to(target)
    (source / os.fsdecode(b"latin\xe9")).touch()
    os.mkfifo(source / "pipe")
    _, errors = library.finish(process := library.start("upload", path=source, url=f"s3://{bucket}/"))
    assert process.returncode and all(f"source/{name}" in errors for name in ["broken", "up", "latin", "pipe"]), errors
    for key in (odd := ["../out", "a//b", "full/"]):
        s3.put_object(Bucket=bucket, Key=key, Body=b"x")
    _, errors = library.finish(process := library.start("download", path=tmp_path / "copy", url=f"s3://{bucket}/"))
    assert process.returncode and all(f"{bucket}/{key}" in errors for key in odd), errors
    assert sorted(path.name for path in (tmp_path / "copy").rglob("*")) == ["a", "a", "linked", "real"]


def test_a_listing_that_is_cut_off_is_an_error(library, proxy, bucket, tmp_path):
    proxy.before = lambda exchange: exchange.reply(200, b"<ListBucketResult>")
    library.refuses("InvalidAnswer", "download", path=tmp_path, url=f"s3://{bucket}/")


def test_a_folder_ends_when_the_store_is_gone(library, proxy, bucket, tmp_path):
    for number in range(40):
        (tmp_path / str(number)).touch()
    proxy.before = lambda exchange: exchange.reply(503, b"", [("retry-after", "3600")])
    library.refuses("40 failed", "upload", path=tmp_path, url=f"s3://{bucket}/")
    assert len(proxy.requests) <= 16


def test_retry_after_is_obeyed(library, proxy, bucket):
    times = []

    def slow_down(exchange):
        times.append(time.monotonic())
        if len(times) == 1:
            exchange.reply(429, b"", [("retry-after", "1")])

    proxy.before = slow_down
    library("upload", path=__file__, url=f"s3://{bucket}/")
    assert times[1] - times[0] >= 1


def test_a_given_hash_does_not_describe_another_content(library, proxy, s3, bucket, tmp_path):
    order = {"path": tmp_path / "a", "url": f"s3://{bucket}/a", "metadata": {"MD5chksum": md5(b"old")}}
    for content, expected in [(b"new", {}), (large := noise(bucket, MIB), {"md5chksum": md5(large)})]:
        order["path"].write_bytes(content)
        for _ in range(2):
            proxy.requests.clear()
            library("upload", **order)
        metadata = s3.head_object(Bucket=bucket, Key="a")["Metadata"]
        assert metadata.pop("mtime") and metadata == expected and writes(proxy) == []
