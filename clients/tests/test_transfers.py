"""What all clients do when nothing goes wrong."""

import gzip
import time
from datetime import UTC, datetime

import pytest
from programs import IS_LONG, MIB, noise

ENCRYPTED = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}]}


def contents(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.basic
def test_only_the_changed_chunks_travel_up_and_down(client, proxy, bucket, tmp_path):
    size, places, share = (1024 * MIB, 10, 0.03) if IS_LONG else (24 * MIB, 1, 0.25)
    file, copy, url = tmp_path / "file", tmp_path / "copy", f"s3://{bucket}/file"
    content = bytearray(noise(bucket, size))
    file.write_bytes(content)
    assert client("upload", path=file, url=url) == {"files": 1, "bytes": size, "transferred": size}
    file.rename(copy)
    copy.chmod(0o640)
    for place in range(places):
        at = (2 * place + 1) * size // (2 * places)
        content[at : at + 100] = noise(place, 1_000)
    file.write_bytes(content)
    proxy.take_bytes()
    for do, path in [("upload", file), ("download", copy)]:
        transferred, on_the_line = client(do, path=path, url=url)["transferred"], proxy.take_bytes()
        print(do, on_the_line / size)
        assert 0 < transferred < on_the_line < share * size
    assert copy.read_bytes() == content and copy.stat().st_mode & 0o777 == 0o640
    assert client("upload", path=file, url=f"{url}-renamed")["transferred"] == 0


@pytest.mark.basic
def test_a_folder_comes_back_equal_and_travels_once(client, proxy, bucket, stored, tmp_path):
    files = {f"many/{n % 7}/{n}": noise(n, n) for n in range(10_000 if IS_LONG else 12)}
    files |= {"a b+c%41&d?#é<.txt": b"odd", "chunk": noise(bucket, 9_000), "zeros": bytes(9 * MIB), "..a": b"dots"}
    source, copy, url = tmp_path / "source", tmp_path / "copy", f"s3://{bucket}/f o/"
    for name, content in files.items():
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).write_bytes(content)
    (source / f".cairn-{'0' * 32}.partial").touch()
    (source / "loop").symlink_to(source)
    assert client("upload", path=source, url=url)["files"] == len(files)
    assert stored("f o/a b+c%41&d?#é<.txt") == b"odd"
    total = client("download", path=copy, url=url)
    assert contents(copy) == files and total["transferred"] == total["bytes"] - 4 * MIB
    proxy.requests.clear()
    assert client("upload", path=source, url=url)["transferred"] == 0
    assert client("download", path=copy, url=url)["transferred"] == 0
    assert all(request.startswith("GET") and "/chunks/" not in request for request in proxy.requests)


def test_objects_that_were_written_through_s3_are_downloaded(client, s3, bucket, become_user, tmp_path):
    content, name = noise(bucket, 6 * MIB), {"Bucket": bucket, "Key": "cut"}
    s3.put_object(Bucket=bucket, Key="whole", Body=content)
    s3.put_object(Bucket=bucket, Key="folder/", Body=b"")
    upload = name | {"UploadId": s3.create_multipart_upload(**name)["UploadId"]}
    span = f"bytes=7-{5 * MIB + 8}"
    first = s3.upload_part_copy(**upload, PartNumber=1, CopySource=f"{bucket}/whole", CopySourceRange=span)
    last = s3.upload_part(**upload, PartNumber=2, Body=b"end")
    parts = [{"PartNumber": 1, "ETag": first["CopyPartResult"]["ETag"]}, {"PartNumber": 2, "ETag": last["ETag"]}]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    client("download", url=f"s3://{bucket}/", path=tmp_path)
    assert contents(tmp_path) == {"whole": content, "cut": content[7 : 5 * MIB + 9] + b"end"}
    # This user is not shown the hash of a chunk of which the object has a range.
    become_user("s3:GetObject")
    client("download", url=f"s3://{bucket}/cut", path=tmp_path / "again")
    assert (tmp_path / "again").read_bytes() == (tmp_path / "cut").read_bytes()


def test_an_encrypted_bucket_is_served_through_s3(client, s3, bucket, tmp_path):
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=ENCRYPTED)
    content, packed = noise(bucket, 9 * MIB), gzip.compress(b"text")
    (tmp_path / "file").write_bytes(content)
    s3.put_object(Bucket=bucket, Key="packed", Body=packed, ContentEncoding="gzip")
    s3.put_object(Bucket=bucket, Key="empty", Body=b"")
    s3.put_object(Bucket=bucket, Key="crc32c", Body=b"text", ChecksumAlgorithm="CRC32C")
    s3.upload_file(tmp_path / "file", bucket, "parts")
    client("upload", path=tmp_path / "file", url=f"s3://{bucket}/", type="a/b")
    head = s3.head_object(Bucket=bucket, Key="file")
    assert (head["ServerSideEncryption"], head["ContentType"]) == ("aws:kms", "a/b")
    client("download", url=f"s3://{bucket}/", path=tmp_path / "copy")
    assert contents(tmp_path / "copy") == {
        "file": content,
        "parts": content,
        "packed": packed,
        "empty": b"",
        "crc32c": b"text",
    }


@pytest.mark.basic
def test_a_store_without_chunk_lists_is_served_through_s3(client, proxy, bucket, tmp_path):
    proxy.before = lambda exchange: exchange.path.startswith("/cas/") and exchange.reply(405, b"")
    (tmp_path / "file").write_bytes(content := noise(bucket, MIB))
    client("upload", path=tmp_path / "file", url=f"s3://{bucket}/file")
    client("download", url=f"s3://{bucket}/file", path=f"{tmp_path}/copy/")
    assert contents(tmp_path / "copy") == {"file": content}


def test_earlier_versions_are_downloaded_by_id_and_by_time(client, s3, bucket, tmp_path):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket=bucket, Key="a", Body=(old := noise(bucket, 9_000)))["VersionId"]
    time.sleep(0.05)
    then = datetime.now(UTC).isoformat(timespec="milliseconds")
    time.sleep(0.05)
    for key in "ab":
        s3.put_object(Bucket=bucket, Key=key, Body=b"new")
    client("download", url=f"s3://{bucket}/a", path=tmp_path / "by-id", version=version)
    client("download", url=f"s3://{bucket}/", path=tmp_path / "by-time", as_of=then)
    assert contents(tmp_path) == {"by-id": old, "by-time/a": old}


@pytest.mark.basic
def test_a_refusal_names_its_cause_and_writes_nothing(client, s3, bucket, tmp_path):
    s3.put_object(Bucket=bucket, Key="in/../../out", Body=b"x")
    client.refuses("inside of the folder", "download", url=f"s3://{bucket}/in/", path=tmp_path / "a/b")
    client.refuses("NoSuchKey", "download", url=f"s3://{bucket}/absent", path=tmp_path / "a")
    client.refuses("NoSuchBucket", "upload", url="s3://absent/a", path=__file__)
    assert contents(tmp_path) == {}
