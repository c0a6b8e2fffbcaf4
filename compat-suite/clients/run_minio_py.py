"""Cases for minio-py."""

import io
import json
import urllib.request
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from typing import Any

import minio
from minio.commonconfig import ENABLED, GOVERNANCE, REPLACE, ComposeSource, CopySource, Tags
from minio.datatypes import PostPolicy
from minio.deleteobjects import DeleteObject
from minio.error import S3Error
from minio.objectlockconfig import DAYS, ObjectLockConfig
from minio.retention import Retention
from minio.versioningconfig import SUSPENDED, VersioningConfig
from urllib3.filepost import encode_multipart_formdata

from material import (
    ACCESS_KEY,
    ENDPOINT,
    HANG_LIMIT,
    HOST,
    KEYS,
    MIB,
    REGION,
    SECRET_KEY,
    SIZES,
    fresh_bucket,
    md5,
    pattern,
)
from outcomes import case, cases_of, expect, holds, run

BODY = pattern("body", 200_000)


class Subject:
    """A client and its bucket. The first case creates the bucket, and the last one deletes it."""

    def __init__(self) -> None:
        self.s3 = minio.Minio(HOST, access_key=ACCESS_KEY, secret_key=SECRET_KEY, secure=False, region=REGION)
        self.bucket = fresh_bucket("minio-py")

    def put(self, key: str, body: bytes = b"x", **more: Any) -> Any:
        return self.s3.put_object(self.bucket, key, io.BytesIO(body), len(body), **more)

    def get(self, key: str, **more: Any) -> bytes:
        answer = self.s3.get_object(self.bucket, key, **more)
        try:
            return answer.read()
        finally:
            answer.close()
            answer.release_conn()

    def refused(self, code: str, call: Callable[..., object], *arguments: Any, **named: Any) -> None:
        try:
            call(*arguments, **named)
        except S3Error as error:
            expect(error.code, code, "the code")
        else:
            raise AssertionError(f"the request must fail with {code}, but it succeeded")

    def keys(self, **more: Any) -> list[str]:
        return [row.object_name for row in self.s3.list_objects(self.bucket, **more)]


@case("CreateBucket")
def makes_a_bucket(t: Subject) -> None:
    t.s3.make_bucket(t.bucket)


@case("HeadBucket")
def of_a_bucket_and_of_none(t: Subject) -> None:
    expect([t.s3.bucket_exists(t.bucket), t.s3.bucket_exists("no-such-bucket-here")], [True, False])


@case("ListBuckets")
def names_the_bucket(t: Subject) -> None:
    holds(t.bucket in [bucket.name for bucket in t.s3.list_buckets()], "the list must contain the bucket")


@case("GetBucketLocation")
def is_asked_where_no_region_is_given(t: Subject) -> None:
    other = minio.Minio(HOST, access_key=ACCESS_KEY, secret_key=SECRET_KEY, secure=False)
    holds(other.bucket_exists(t.bucket), "the client must find the bucket")


@cases_of(SIZES, "PutObject")
def stores_and_reads_back(t: Subject, length: int) -> None:
    body = pattern(length, length)
    expect(t.put(f"size/{length}", body).etag, md5(body))
    holds(t.get(f"size/{length}") == body, "the object has the wrong content")


@cases_of(KEYS, "PutObject")
def takes_a_key_with(t: Subject, key: str) -> None:
    t.put(key, key.encode())
    expect(t.get(key), key.encode())


@case("PutObject")
def keeps_type_and_metadata(t: Subject) -> None:
    t.put("told", BODY, content_type="text/x-cairn", metadata={"colour": "blue", "Cache-Control": "no-cache"})
    stat = t.s3.stat_object(t.bucket, "told")
    expect([stat.size, stat.content_type], [len(BODY), "text/x-cairn"])
    expect([stat.metadata["x-amz-meta-colour"], stat.metadata["Cache-Control"]], ["blue", "no-cache"])


@case("PutObject")
def refuses_no_bucket(t: Subject) -> None:
    t.refused("NoSuchBucket", t.s3.put_object, "no-such-bucket-here", "k", io.BytesIO(b"x"), 1)


@case("GetObject")
def from_an_offset(t: Subject) -> None:
    t.put("range", BODY)
    holds(t.get("range", offset=65_530, length=16) == BODY[65_530:65_546], "the range has the wrong content")
    holds(t.get("range", offset=199_993) == BODY[199_993:], "the range has the wrong content")


@case("GetObject")
def refuses_no_such_key_and_no_such_bucket(t: Subject) -> None:
    t.refused("NoSuchKey", t.s3.get_object, t.bucket, "nothing")
    t.refused("NoSuchBucket", t.s3.get_object, "no-such-bucket-here", "k")


@case("HeadObject")
def of_nothing_is_no_such_key(t: Subject) -> None:
    t.refused("NoSuchKey", t.s3.stat_object, t.bucket, "nothing")


@case("CopyObject")
def copies_bytes_and_metadata(t: Subject) -> None:
    t.put("from é+", BODY, metadata={"a": "b"})
    t.s3.copy_object(t.bucket, "to", CopySource(t.bucket, "from é+"))
    holds(t.get("to") == BODY, "the copy has the wrong content")
    expect(t.s3.stat_object(t.bucket, "to").metadata["x-amz-meta-a"], "b")


@case("CopyObject")
def replaces_metadata(t: Subject) -> None:
    source = CopySource(t.bucket, "to")
    t.s3.copy_object(t.bucket, "to", source, metadata={"c": "d"}, metadata_directive=REPLACE)
    expect(t.s3.stat_object(t.bucket, "to").metadata.get("x-amz-meta-c"), "d")


@case("UploadPartCopy")
def composes_an_object_of_others(t: Subject) -> None:
    parts = [pattern(f"part {n}", 5 * MIB) for n in range(2)]
    for number, part in enumerate(parts):
        t.put(f"compose/{number}", part)
    t.s3.compose_object(t.bucket, "composed", [ComposeSource(t.bucket, f"compose/{n}") for n in range(2)])
    holds(t.get("composed") == b"".join(parts), "the object has the wrong content")


@case("DeleteObject")
def is_gone_and_again_is_no_error(t: Subject) -> None:
    t.put("gone")
    for _ in range(2):
        t.s3.remove_object(t.bucket, "gone")
    t.refused("NoSuchKey", t.s3.stat_object, t.bucket, "gone")


@case("DeleteObjects")
def deletes_many_with_odd_keys(t: Subject) -> None:
    keys = [f"many/{n}" for n in range(10)] + [f"many/{key}" for key in KEYS.values() if len(key) < 1000]
    for key in keys:
        t.put(key)
    expect(list(t.s3.remove_objects(t.bucket, [DeleteObject(key) for key in keys])), [])
    expect(t.keys(prefix="many/", recursive=True), [])


LISTED = sorted(["l/1", "l/2", "l/a/1", "l/a/2", "l/sp ce+%&", "l/é/ж"], key=str.encode)


@case("ListObjectsV2")
def lists_all_and_by_level(t: Subject) -> None:
    for key in LISTED:
        t.put(key)
    expect(t.keys(prefix="l/", recursive=True), LISTED)
    expect(sorted(t.keys(prefix="l/")), sorted(["l/1", "l/2", "l/a/", "l/sp ce+%&", "l/é/"]))
    expect(t.keys(prefix="l/", recursive=True, start_after="l/a/1"), [key for key in LISTED if key.encode() > b"l/a/1"])


@case("ListObjects")
def lists_by_version_1(t: Subject) -> None:
    expect(t.keys(prefix="l/", recursive=True, use_api_v1=True), LISTED)


@case("ListObjectVersions")
def lists_versions(t: Subject) -> None:
    rows = list(t.s3.list_objects(t.bucket, prefix="l/", recursive=True, include_version=True))
    expect({row.version_id for row in rows}, {"null"})


@case("CompleteMultipartUpload")
def goes_up_in_parts(t: Subject) -> None:
    body = pattern("large", 20 * MIB)
    t.put("large", body, part_size=5 * MIB, num_parallel_uploads=3)
    holds(t.get("large") == body, "the download differs from the upload")
    holds(t.s3.stat_object(t.bucket, "large").etag.endswith("-4"), "the ETag must have four parts")


@case("CompleteMultipartUpload")
def goes_up_with_unknown_length(t: Subject) -> None:
    body = pattern("unknown", 12 * MIB)
    t.s3.put_object(t.bucket, "unknown", io.BytesIO(body), -1, part_size=5 * MIB)
    holds(t.get("unknown") == body, "the download differs from the upload")


@case("presigned URL")
def puts_and_gets_without_keys(t: Subject) -> None:
    key, soon = "by url/é+", timedelta(seconds=60)
    put = urllib.request.Request(t.s3.presigned_put_object(t.bucket, key, soon), b"by url", method="PUT")
    put.add_header("Content-Type", "text/plain")
    urllib.request.urlopen(put, timeout=HANG_LIMIT).close()
    with urllib.request.urlopen(t.s3.presigned_get_object(t.bucket, key, soon), timeout=HANG_LIMIT) as answer:
        expect(answer.read(), b"by url")


@case("PostObject")
def stores_a_file_by_policy(t: Subject) -> None:
    policy = PostPolicy(t.bucket, datetime.now(timezone.utc) + timedelta(seconds=60))
    policy.add_starts_with_condition("key", "forms/")
    policy.add_content_length_range_condition(1, len(BODY))
    fields = {**t.s3.presigned_post_policy(policy), "key": "forms/é+", "file": ("file", BODY)}
    data, content_type = encode_multipart_formdata(fields)
    post = urllib.request.Request(f"{ENDPOINT}/{t.bucket}", data, {"Content-Type": content_type}, method="POST")
    with urllib.request.urlopen(post, timeout=HANG_LIMIT) as answer:
        expect(answer.status, 204)
    holds(t.get("forms/é+") == BODY, "the object has the wrong content")


@case("PutBucketPolicy")
def stores_and_deletes_a_policy(t: Subject) -> None:
    statement = {
        "Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"],
        "Resource": [f"arn:aws:s3:::{t.bucket}/public/*"],
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    t.s3.set_bucket_policy(t.bucket, policy)
    expect(json.loads(t.s3.get_bucket_policy(t.bucket)), json.loads(policy))
    t.s3.delete_bucket_policy(t.bucket)
    t.refused("NoSuchBucketPolicy", t.s3.get_bucket_policy, t.bucket)


@case("PutBucketTagging")
def stores_and_deletes_tags(t: Subject) -> None:
    tags = Tags.new_bucket_tags()
    tags["team"] = "blue"
    t.s3.set_bucket_tags(t.bucket, tags)
    expect(t.s3.get_bucket_tags(t.bucket), tags)
    t.s3.delete_bucket_tags(t.bucket)
    expect(t.s3.get_bucket_tags(t.bucket), None)


def delete_versions(t: Subject, bucket: str, bypass: bool = False) -> None:
    """Deletes a bucket with all versions and delete markers, with `bypass` also those in governance mode."""
    rows = t.s3.list_objects(bucket, recursive=True, include_version=True)
    doomed = [DeleteObject(row.object_name, row.version_id) for row in rows]
    expect(list(t.s3.remove_objects(bucket, doomed, bypass_governance_mode=bypass)), [])
    t.s3.remove_bucket(bucket)


@case("PutBucketVersioning")
def older_versions_can_be_read_copied_and_deleted(t: Subject) -> None:
    bucket = f"{t.bucket}-versions"
    t.s3.make_bucket(bucket)
    t.s3.set_bucket_versioning(bucket, VersioningConfig(ENABLED))
    old, new = (t.s3.put_object(bucket, "k", io.BytesIO(body), len(body)).version_id for body in (BODY, b"new"))
    t.s3.remove_object(bucket, "k")
    rows = list(t.s3.list_objects(bucket, include_version=True))
    expect([row.version_id for row in rows if not row.is_delete_marker], [new, old])
    expect(sum(row.is_delete_marker for row in rows), 1, "the number of delete markers")
    t.refused("NoSuchKey", t.s3.get_object, bucket, "k")
    t.s3.copy_object(bucket, "k", CopySource(bucket, "k", version_id=old))
    for version in (old, None):
        with t.s3.get_object(bucket, "k", version_id=version) as answer:
            holds(answer.read() == BODY, "the version has the wrong content")
    t.s3.set_bucket_versioning(bucket, VersioningConfig(SUSPENDED))
    expect(t.s3.get_bucket_versioning(bucket).status, SUSPENDED)
    delete_versions(t, bucket)


@case("PutObjectTagging")
def stores_and_deletes_tags_of_an_object(t: Subject) -> None:
    tags = Tags.new_object_tags()
    tags["team"], tags["größe"] = "blue", "a+b"
    t.put("tagged", tags=tags)
    expect(t.s3.get_object_tags(t.bucket, "tagged"), tags)
    tags["team"] = "red"
    t.s3.set_object_tags(t.bucket, "tagged", tags)
    expect(t.s3.get_object_tags(t.bucket, "tagged"), tags)
    t.s3.delete_object_tags(t.bucket, "tagged")
    expect(t.s3.get_object_tags(t.bucket, "tagged"), None)


@case("PutObjectRetention")
def locks_keep_a_version(t: Subject) -> None:
    bucket = f"{t.bucket}-locks"
    t.s3.make_bucket(bucket, object_lock=True)
    t.s3.set_object_lock_config(bucket, ObjectLockConfig(GOVERNANCE, 1, DAYS))
    found = t.s3.get_object_lock_config(bucket)
    expect([found.mode, found.duration], [GOVERNANCE, 1])
    version = t.s3.put_object(bucket, "k", io.BytesIO(b"x"), 1).version_id
    t.refused("AccessDenied", t.s3.remove_object, bucket, "k", version)
    until = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(days=2)
    t.s3.set_object_retention(bucket, "k", Retention(GOVERNANCE, until))
    expect(t.s3.get_object_retention(bucket, "k").retain_until_date, until)
    t.s3.enable_object_legal_hold(bucket, "k")
    expect(t.s3.is_object_legal_hold_enabled(bucket, "k"), True)
    held = list(t.s3.remove_objects(bucket, [DeleteObject("k", version)], bypass_governance_mode=True))
    expect([error.code for error in held], ["AccessDenied"])
    t.s3.disable_object_legal_hold(bucket, "k")
    delete_versions(t, bucket, bypass=True)


@case("DeleteBucket")
def refuses_one_that_is_not_empty(t: Subject) -> None:
    t.refused("BucketNotEmpty", t.s3.remove_bucket, t.bucket)


@case("DeleteBucket")
def removes_an_empty_one(t: Subject) -> None:
    doomed = [DeleteObject(key) for key in t.keys(recursive=True)]
    expect(list(t.s3.remove_objects(t.bucket, doomed)), [])
    t.s3.remove_bucket(t.bucket)
    t.refused("NoSuchBucket", t.s3.remove_bucket, t.bucket)


if __name__ == "__main__":
    run("minio-py", minio.__version__, Subject())
