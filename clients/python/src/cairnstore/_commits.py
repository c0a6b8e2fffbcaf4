"""Changes several objects of a bucket at once."""

import base64
import io
import os
import re
import secrets
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, fields
from datetime import datetime
from functools import partial
from pathlib import Path

from ._attributes import with_hash
from ._comparison import md5_of
from ._errors import CairnError
from ._files import Shared, check_unchanged, open_regular, status_before_upload
from ._multipart import begin_upload, send_parts
from ._objects import Object
from ._progress import Counter
from ._store import Json, Store


@dataclass(frozen=True, kw_only=True)
class Operation:
    """A part of a commit. Its conditions are on the object at `key`, and each is an ETag or `*`."""

    if_match: str | None = None
    if_none_match: str | None = None


@dataclass(frozen=True)
class Put(Operation):
    """Write up to 4 KiB. `Client.stage` takes more."""

    key: str
    content: bytes
    _: KW_ONLY
    content_type: str | None = None
    metadata: Mapping[str, str] | None = None
    tags: Mapping[str, str] | None = None


@dataclass(frozen=True)
class Part:
    """A part of a multipart upload."""

    number: int
    etag: str


@dataclass(frozen=True)
class Complete(Operation):
    """Complete a multipart upload."""

    key: str
    upload_id: str
    parts: Sequence[Part]


@dataclass(frozen=True)
class _FromSource(Operation):
    source: str
    key: str
    _: KW_ONLY
    source_if_match: str | None = None


class Copy(_FromSource):
    """Copy the object at `source` to `key`, by reference."""


class Rename(_FromSource):
    """Give the object at `source` the name `key`."""


@dataclass(frozen=True)
class Delete(Operation):
    """Delete an object, if it exists."""

    key: str


@dataclass(frozen=True)
class Check(Operation):
    """Only demand a condition."""

    key: str


@dataclass(frozen=True)
class OperationResult:
    """What an operation has written."""

    key: str
    etag: str | None
    size: int | None
    version_id: str | None
    delete_marker: bool
    position: str | None


@dataclass(frozen=True)
class CommitResult:
    """One result for each operation. `position` is that of the last change in the change log."""

    time: datetime
    position: str | None
    results: list[OperationResult]


def _key_in(bucket: str, name: str) -> str:
    """Return the key that an operation names, as it is or as a URL."""
    if not (url := re.fullmatch(r"(?:s3|cairn)://([^/]*)/?(.*)", name, re.IGNORECASE | re.DOTALL)):
        return name
    if url[1] != bucket:
        raise CairnError("InvalidArgument", f"{name!r} is not in the bucket {bucket} of the commit")
    return url[2]


def _action(bucket: str, one: Operation) -> Json:
    key = partial(_key_in, bucket)
    match one:
        case Put():
            content = {"base64": base64.b64encode(one.content).decode(), "content_type": one.content_type}
            pairs = {"metadata": dict(one.metadata or {}), "tags": dict(one.tags or {})}
            return {"put": {"key": key(one.key), **content, **pairs}}
        case Complete():
            # The key is that of the upload, even if it looks like a URL.
            parts = [{"number": part.number, "etag": part.etag} for part in one.parts]
            return {"complete": {"key": one.key, "upload_id": one.upload_id, "parts": parts}}
        case Copy() | Rename():
            names = {"key": key(one.key), "from": key(one.source), "from_if_match": one.source_if_match}
            return {"copy" if isinstance(one, Copy) else "rename": names}
        case Delete():
            return {"delete": {"key": key(one.key)}}
        case Check():
            return {"check": {"key": key(one.key)}}
    raise TypeError(f"{type(one).__name__} is not Put, Complete, Copy, Rename, Delete or Check")


def _check_bucket(bucket: str) -> None:
    if not bucket or "/" in bucket:
        raise CairnError("InvalidArgument", f"{bucket!r} is not the name of a bucket")


def commit(store: Store, bucket: str, operations: Iterable[Operation], token: str | None) -> CommitResult:
    _check_bucket(bucket)
    if store.as_of:
        raise CairnError("InvalidRequest", "a client for a point in time can only read")
    listed = [
        _action(bucket, one) | {"if_match": one.if_match, "if_none_match": one.if_none_match} for one in operations
    ]
    document = {"token": secrets.token_hex(16) if token is None else token, "operations": listed}
    answer = store.submit(f"/v1/buckets/{bucket}/commit", document).success().json()
    if "results" not in answer:
        raise CairnError("InvalidAnswer", "the answer lacks the results")
    results = [OperationResult(*(one[field.name] for field in fields(OperationResult))) for one in answer["results"]]
    return CommitResult(datetime.fromisoformat(answer["time"]), answer["position"], results)


def stage(content: bytes | str | os.PathLike[str], target: Object, headers: Mapping[str, str]) -> Complete:
    if not isinstance(content, str | os.PathLike):
        return _stage(Shared(io.BytesIO(content)), len(content), target, headers, lambda: None)
    with open_regular(Path(content)) as file:
        opened = status_before_upload(file)
        return _stage(Shared(file), opened.st_size, target, headers, lambda: check_unchanged(file, opened))


def _stage(file: Shared, size: int, target: Object, headers: Mapping[str, str], check: Callable[[], None]) -> Complete:
    with begin_upload(target, with_hash(headers, lambda: md5_of(file, size))) as upload:
        etags = send_parts(target, upload, file, size, Counter(None))
        check()
    return Complete(target.key, upload["uploadId"], [Part(number, etag) for number, etag in enumerate(etags, 1)])


def discard(store: Store, bucket: str, staged: Complete) -> None:
    _check_bucket(bucket)
    # Without them, the request would delete the object or the bucket.
    if not staged.key or not staged.upload_id:
        raise CairnError("InvalidArgument", "the operation names no upload")
    answer = store.send("DELETE", f"/{bucket}/{staged.key}", {"uploadId": staged.upload_id})
    if answer.refusal().code != "NoSuchUpload":
        answer.success()
