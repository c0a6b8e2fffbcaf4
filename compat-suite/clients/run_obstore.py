"""Cases for obstore, the Python interface of the Rust crate object_store.

object_store uses paths instead of keys, without empty segments, and encodes some characters itself.
"""

import urllib.request
from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import Any

import obstore
from obstore import exceptions
from obstore.store import S3Store

from material import (
    ACCESS_KEY,
    ENDPOINT,
    HANG_LIMIT,
    KEYS,
    MIB,
    REGION,
    SECRET_KEY,
    SIZES,
    fresh_bucket,
    pattern,
)
from outcomes import case, cases_of, expect, holds, run

BODY = pattern("body", 200_000)
SOON = timedelta(seconds=60)


class Subject:
    """A client and its bucket."""

    def __init__(self) -> None:
        self.bucket = fresh_bucket("obstore")
        self.s3 = self.store()

    def store(self, **more: Any) -> S3Store:
        return S3Store(
            self.bucket,
            endpoint=ENDPOINT,
            region=REGION,
            access_key_id=ACCESS_KEY,
            secret_access_key=SECRET_KEY,
            virtual_hosted_style_request=False,
            client_options={"allow_http": True},
            retry_config={"max_retries": 0},
            conditional_put="etag",
            copy_if_not_exists="multipart",
            **more,
        )

    def put(self, key: str, body: bytes = b"x", **more: Any) -> Any:
        return obstore.put(self.s3, key, body, **more)

    def get(self, key: str, **options: Any) -> bytes:
        return bytes(obstore.get(self.s3, key, options=options).bytes())

    def refused(self, kind: type[Exception], call: Callable[..., object], *arguments: Any, **named: Any) -> None:
        try:
            call(*arguments, **named)
        except kind:
            return
        raise AssertionError(f"the request must fail with {kind.__name__}, but it succeeded")


def sent(url: str, method: str, body: bytes | None = None) -> tuple[int, bytes]:
    """Sends a request without credentials. Returns the status and the body."""
    request = urllib.request.Request(url, body, method=method)
    with urllib.request.urlopen(request, timeout=HANG_LIMIT) as answer:
        return answer.status, answer.read()


@case("CreateBucket")
def by_a_signed_url(t: Subject) -> None:
    expect(sent(obstore.sign(t.s3, "PUT", "", SOON), "PUT")[0], 200, "the status")


@cases_of(SIZES, "PutObject")
def stores_and_reads_back(t: Subject, length: int) -> None:
    body = pattern(length, length)
    t.put(f"size/{length}", body, use_multipart=False)
    holds(t.get(f"size/{length}") == body, "the object has the wrong content")


@cases_of({words: key for words, key in KEYS.items() if not key.endswith("/")}, "PutObject")
def takes_a_key_with(t: Subject, key: str) -> None:
    t.put(key, key.encode())
    expect(t.get(key), key.encode())


@case("PutObject")
def keeps_attributes_and_metadata(t: Subject) -> None:
    wanted = {"Content-Type": "text/x-cairn", "Cache-Control": "no-cache", "colour": "blue"}
    t.put("told", attributes=wanted)
    expect(dict(obstore.get(t.s3, "told").attributes), wanted)


@case("PutObject")
def with_a_sha256_checksum(t: Subject) -> None:
    obstore.put(t.store(checksum_algorithm="SHA256"), "summed", BODY)
    holds(t.get("summed") == BODY, "the object has the wrong content")


@case("PutObject")
def creates_once_and_updates_what_it_saw(t: Subject) -> None:
    tag = t.put("mode", mode="create")["e_tag"]
    t.refused(exceptions.AlreadyExistsError, t.put, "mode", mode="create")
    t.put("mode", b"y", mode={"e_tag": tag})
    t.refused(exceptions.PreconditionError, t.put, "mode", b"z", mode={"e_tag": tag})
    expect(t.get("mode"), b"y")


@case("GetObject")
def reads_ranges(t: Subject) -> None:
    t.put("range", BODY)
    starts, ends = [0, 65_530, 199_000], [1, 65_546, 200_000]
    found = obstore.get_ranges(t.s3, "range", starts=starts, ends=ends)
    wanted = [BODY[start:end] for start, end in zip(starts, ends, strict=True)]
    holds([bytes(part) for part in found] == wanted, "the ranges have the wrong content")


@case("GetObject")
def of_nothing_is_not_found(t: Subject) -> None:
    for call in (obstore.get, obstore.head):
        t.refused(FileNotFoundError, call, t.s3, "nothing")


@case("GetObject")
def obeys_conditions(t: Subject) -> None:
    t.put("condition")
    tag = obstore.head(t.s3, "condition")["e_tag"]
    expect(t.get("condition", if_match=tag), b"x")
    t.refused(exceptions.NotModifiedError, t.get, "condition", if_none_match=tag)
    t.refused(exceptions.PreconditionError, t.get, "condition", if_match='"other"')


@case("CopyObject")
def copies_and_renames(t: Subject) -> None:
    t.put("from é+", BODY)
    obstore.copy(t.s3, "from é+", "copied")
    obstore.rename(t.s3, "from é+", "moved")
    holds(t.get("copied") == BODY == t.get("moved"), "the copy has the wrong content")
    t.refused(FileNotFoundError, obstore.head, t.s3, "from é+")


@case("UploadPartCopy")
def copies_where_there_is_none(t: Subject) -> None:
    obstore.copy(t.s3, "copied", "copied-once", overwrite=False)
    holds(t.get("copied-once") == BODY, "the copy has the wrong content")
    t.refused(exceptions.AlreadyExistsError, obstore.copy, t.s3, "copied", "copied-once", overwrite=False)


@case("ListObjectsV2")
def lists_all_by_level_and_from_an_offset(t: Subject) -> None:
    for key in ("l/1", "l/2", "l/a/1", "l/a/2"):
        t.put(key)

    def names(rows: Iterable[Any]) -> list[str]:
        return sorted(row["path"] for row in rows)

    expect(names(obstore.list(t.s3, "l").collect()), ["l/1", "l/2", "l/a/1", "l/a/2"])
    level = obstore.list_with_delimiter(t.s3, "l")
    expect([names(level["objects"]), list(level["common_prefixes"])], [["l/1", "l/2"], ["l/a"]])
    expect(names(obstore.list(t.s3, "l", offset="l/a/1").collect()), ["l/a/2"])


@case("CompleteMultipartUpload")
def goes_up_in_four_parts(t: Subject) -> None:
    body = pattern("parts", 20 * MIB)
    tag = t.put("parts", body, use_multipart=True, chunk_size=5 * MIB)["e_tag"]
    holds(tag.endswith('-4"'), "the ETag must have four parts")
    holds(t.get("parts") == body, "the download differs from the upload")


@case("presigned URL")
def puts_and_gets_without_keys(t: Subject) -> None:
    key = "by url/é+"
    expect(sent(obstore.sign(t.s3, "PUT", key, SOON), "PUT", b"by url")[0], 200, "the status")
    expect(sent(obstore.sign(t.s3, "GET", key, SOON), "GET")[1], b"by url")


@case("DeleteObject")
def is_gone(t: Subject) -> None:
    t.put("gone")
    obstore.delete(t.s3, "gone")
    t.refused(FileNotFoundError, obstore.head, t.s3, "gone")


@case("DeleteObjects")
def deletes_all_paths(t: Subject) -> None:
    obstore.delete(t.s3, [row["path"] for row in obstore.list(t.s3).collect()])
    expect(list(obstore.list(t.s3).collect()), [])


if __name__ == "__main__":
    run("obstore", obstore.__version__, Subject())
