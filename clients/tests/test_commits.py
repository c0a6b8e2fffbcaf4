"""Renames and atomic changes with the libraries."""

import pickle

import pytest
from programs import MIB, noise

OLD_KEYS = ["draft", "latest", "lock", "schema"]


@pytest.fixture
def etag(s3, bucket):
    """Fills a bucket with versioning with what the commit of the drivers expects."""
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    return {s3.put_object(Bucket=bucket, Key=key, Body=b"old")["ETag"] for key in OLD_KEYS}.pop()


@pytest.fixture
def versions(s3, bucket):
    return lambda: [one["Key"] for one in s3.list_object_versions(Bucket=bucket)["Versions"]]


@pytest.mark.basic
def test_a_commit_whose_answer_is_lost_takes_effect_once(library, proxy, s3, bucket, etag, stored, versions, tmp_path):
    (path := tmp_path / "file").write_bytes(content := noise("staged", 8 * MIB + 1))
    statuses = proxy.lose_first_answer("/commit")
    results = library("commit", bucket=bucket, path=path, etag=etag)
    sizes = {"schema": 0, "large": len(content), "previous": 3, "latest": 2, "notes": 3, "lock": 0}
    assert results == [[key, size, key == "lock"] for key, size in sizes.items()] and statuses == [200, 200]
    assert versions() == sorted([*OLD_KEYS, "large", "latest", "notes", "previous"])
    assert stored("large") == content and stored("latest") == b"\xff\x00" and stored("previous") == b"old"
    latest = s3.get_object(Bucket=bucket, Key="latest")
    assert (latest["ContentType"], latest["Metadata"], latest["TagCount"]) == ("a/b", {"m": "1"}, 1)
    assert s3.head_object(Bucket=bucket, Key="large")["ContentType"] == "a/large"
    assert library("renames", bucket=bucket)[3:5] == [["draft", "", 4, 6], ["", "notes", 5, 6]]


def test_a_refusal_names_its_operation_and_leaves_nothing(library, proxy, s3, bucket, etag, versions, tmp_path):
    (path := tmp_path / "empty").touch()
    order = {"bucket": bucket, "path": path, "etag": etag}
    for key, cause in {"schema": [0, "If-Match"], "large": [1, "If-None-Match"]}.items():
        obstacle = s3.put_object(Bucket=bucket, Key=key, Body=b"new")["VersionId"]
        assert library("commit", **order) == ["PreconditionFailed", *cause]
        s3.delete_object(Bucket=bucket, Key=key, VersionId=obstacle)
    proxy.before = lambda exchange: "partNumber" in exchange.path and exchange.refuse(403, "QuotaExceeded")
    library.refuses("QuotaExceeded", "commit", **order)
    library.refuses("can only read", "put", bucket=bucket, key="a", as_of="2026-01-01T00:00:00Z")
    assert versions() == OLD_KEYS and "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def test_only_calls_with_the_same_token_count_as_one(library, bucket, etag):
    written = [library("put", bucket=bucket, key="a", **token) for token in [{"token": "t"}, {"token": "t"}, {}, {}]]
    assert written[0] == written[1] and len(set(written)) == 3
    library.refuses("IdempotencyParameterMismatch", "rename", url=f"s3://{bucket}/a", to=f"s3://{bucket}/b", token="t")


@pytest.mark.basic
def test_an_operation_takes_a_url_and_stage_takes_any_key(library, s3, bucket, etag, stored, tmp_path):
    library("put", bucket=bucket, key=f"s3://{bucket}/a/b")
    library("put", bucket=bucket, key=f"s3://{bucket}/s3://c")
    library.refuses("is not in the bucket", "put", bucket=bucket, key="s3://other/a")
    assert stored("a/b") == stored("s3://c") == b""
    (path := tmp_path / "file").write_bytes(b"staged")
    library("commit", bucket=bucket, path=path, etag=etag, key="bell\a")
    assert stored("bell\a") == b"staged"


def test_a_rename_obeys_its_conditions_and_survives_a_lost_answer(library, proxy, s3, bucket, etag, stored):
    key = "ä +%41?#&"
    own = s3.put_object(Bucket=bucket, Key=key, Body=b"new")["ETag"]
    order = {"url": f"s3://{bucket}/{key}", "to": f"s3://{bucket}/latest"}
    for condition in [{"if_none_match": "*"}, {"if_match": own}, {"source_if_match": etag}]:
        library.refuses("PreconditionFailed", "rename", **order, **condition)
    library.refuses("one bucket", "rename", url=order["url"], to="s3://other/a")
    statuses = proxy.lose_first_answer("renameObject")
    version = library("rename", **order, if_match=etag, source_if_match=own)
    assert version == s3.head_object(Bucket=bucket, Key="latest")["VersionId"] and statuses == [200, 200]
    assert stored("latest") == b"new" and s3.list_objects_v2(Bucket=bucket)["KeyCount"] == len(OLD_KEYS)


def test_python_stages_bytes_that_outlast_a_refused_commit(cairnstore, bucket, stored):
    client = cairnstore.Client()
    staged = [client.stage(bytes(size), f"s3://{bucket}/{size}") for size in [0, 5000]]
    with pytest.raises(cairnstore.CairnError) as refused:
        client.commit(bucket, [*staged, cairnstore.Rename("absent", "a")])
    assert pickle.loads(pickle.dumps(refused.value)).operation == 2
    client.commit(bucket, pickle.loads(pickle.dumps(staged)))
    assert stored("0") == b"" and stored("5000") == bytes(5000)
