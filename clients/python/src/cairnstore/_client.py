"""The client."""

import copy
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any

from . import _catalog, _commits, _files, _settings
from ._attributes import ENCRYPTION, KMS_KEY, STORAGE_CLASS, TAGGING, Attributes, tagging_of
from ._batch import FileTask, run_all
from ._changes import Changes
from ._commits import CommitResult, Complete, Operation
from ._download import Download
from ._errors import CairnError, TransferError
from ._jobs import Jobs
from ._objects import Object
from ._progress import Counter, Progress
from ._store import Store
from ._upload import Upload


class Client:
    """A connection to a store. Threads can share it, and it can be pickled with the keys that it has then.

    The credentials are those of a boto3 `session`, by default of a new one. The endpoint is by default that of
    `CAIRN_ENDPOINT`, or that of S3 in the settings of boto3. A request is repeated if the store is unavailable or its
    connection is silent for `timeout` seconds: for a minute, or until it was sent `max_attempts` times. `ca_bundle`
    names a file with trusted certificates.
    """

    def __init__(
        self,
        endpoint: str | None = None,
        *,
        session: Any = None,
        timeout: float = 30,
        ca_bundle: str | None = None,
        max_attempts: int | None = None,
    ) -> None:
        self._store = Store(_settings.find(endpoint, session, timeout, ca_bundle, max_attempts))
        self.jobs = Jobs(self._store)

    def as_of(self, when: datetime | str, *, allow_incomplete: bool = False) -> "Client":
        """Return a client that reads buckets with versioning as they were at a time.

        A read raises `IncompleteHistory` if a version may have been removed. `allow_incomplete` reads what is left.
        """
        past = copy.copy(self)
        text = when if isinstance(when, str) else when.astimezone().isoformat(timespec="milliseconds")
        past._store = replace(self._store, as_of=text, allow_incomplete=allow_incomplete)
        return past

    def upload(
        self,
        path: str | os.PathLike[str],
        url: str,
        *,
        content_type: str | None = None,
        metadata: Mapping[str, str] | None = None,
        storage_class: str | None = None,
        encryption: str | None = None,
        kms_key_id: str | None = None,
        tags: Mapping[str, str] | None = None,
        base: str | None = None,
        progress: Callable[[Progress], object] | None = None,
        notice: Callable[[str], object] | None = None,
    ) -> Progress:
        """Upload a file, or everything in a folder. A URL that ends with a slash gets the name of the file.

        An object with the same content is written only if an option changes it. `encryption` is `AES256` or `aws:kms`,
        by default that of the old object. `notice` gets the warnings that otherwise go to the logger `cairnstore`.
        `base` is the URL of an object whose chunks are reused, or of a folder whose objects have the same names.
        """
        source = Path(path)
        target = Object.at(self._store, url)
        counter = Counter(progress, notice)
        named = Object.at(self._store, base) if base else None
        headers = {"content-type": content_type, STORAGE_CLASS: storage_class, TAGGING: tagging_of(tags)}
        attributes = Attributes.of(headers | {ENCRYPTION: encryption, KMS_KEY: kms_key_id}, metadata)

        def step(file: Path, key: str) -> None:
            reused = named
            if named and (source.is_dir() or named.key == named.folder):
                name = key.removeprefix(target.folder) if source.is_dir() else key.rpartition("/")[2]
                reused = replace(named, key=named.folder + name)
            with _files.open_regular(file) as content:
                upload = Upload(content, replace(target, key=key), attributes, counter)
                upload.describe_file(file.name)
                upload.run(reused)

        if not source.is_dir():
            step(source, target.key + source.name if target.key == target.folder else target.key)
            return counter.total
        scan = _files.FolderScan(source, counter.notice)
        tasks = [
            FileTask(str(file), size, partial(step, file, target.folder + file.relative_to(source).as_posix()))
            for file, size in scan.sizes.items()
        ]
        if failures := scan.failures | run_all(tasks):
            raise TransferError(failures, counter.total)
        return counter.total

    def download(
        self,
        url: str,
        path: str | os.PathLike[str],
        *,
        version_id: str | None = None,
        progress: Callable[[Progress], object] | None = None,
        notice: Callable[[str], object] | None = None,
    ) -> Progress:
        """Download an object, or everything below a URL that ends with a slash."""
        source = Object.at(self._store, url, version_id)
        target = Path(path)
        counter = Counter(progress, notice)
        if source.key != source.folder:
            if target.is_dir() or os.fspath(path).endswith("/"):
                target = _files.inside(target, source.key.rpartition("/")[2])
            Download(source, target, counter).run()
            return counter.total
        if version_id:
            raise CairnError("InvalidArgument", "a version belongs to one object, and not to a prefix")

        def step(key: str) -> None:
            Download(replace(source, key=key), _files.inside(target, key.removeprefix(source.key)), counter).run()

        tasks = [
            FileTask(f"s3://{source.bucket}/{found['key']}", found["size"], partial(step, found["key"]))
            for found in source.below()
            if found["size"] or not found["key"].endswith("/")
        ]
        if not tasks:
            counter.notice(f"there are no files below {url}")
        if failures := run_all(tasks):
            raise TransferError(failures, counter.total)
        return counter.total

    def rename(
        self,
        url: str,
        new_url: str,
        *,
        if_match: str | None = None,
        if_none_match: str | None = None,
        source_if_match: str | None = None,
        token: str | None = None,
    ) -> str | None:
        """Rename an object inside of its bucket. With versioning, return the ID of the new version.

        An object at the new name is replaced, unless `if_none_match` is `*`. `token` is as for `commit`.
        """
        conditions = {
            "if-match": if_match,
            "if-none-match": if_none_match,
            "x-amz-rename-source-if-match": source_if_match,
        }
        return Object.at(self._store, new_url).rename_from(Object.at(self._store, url), conditions, token)

    def commit(self, bucket: str, operations: Iterable[Operation], *, token: str | None = None) -> CommitResult:
        """Carry out all operations or none. They name objects by their keys, or by URLs in this bucket.

        A call takes effect once, however often its request is repeated. So do several calls with the same `token`.
        """
        return _commits.commit(self._store, bucket, operations, token)

    def stage(
        self,
        content: bytes | str | os.PathLike[str],
        url: str,
        *,
        if_match: str | None = None,
        if_none_match: str | None = None,
        content_type: str | None = None,
        metadata: Mapping[str, str] | None = None,
        storage_class: str | None = None,
        encryption: str | None = None,
        kms_key_id: str | None = None,
        tags: Mapping[str, str] | None = None,
    ) -> Complete:
        """Upload bytes, or the file at a path, and return the operation with which `commit` makes them an object."""
        headers = {"content-type": content_type, STORAGE_CLASS: storage_class, TAGGING: tagging_of(tags)}
        attributes = Attributes.of(headers | {ENCRYPTION: encryption, KMS_KEY: kms_key_id}, metadata)
        staged = _commits.stage(content, Object.at(self._store, url), attributes.for_new_content({}))
        return replace(staged, if_match=if_match, if_none_match=if_none_match)

    def discard(self, bucket: str, staged: Complete) -> None:
        """Free what `stage` has uploaded, unless it was committed."""
        _commits.discard(self._store, bucket, staged)

    def find(
        self,
        url: str | None = None,
        *,
        order: str = "key",
        descending: bool = False,
        limit: int | None = None,
        details: bool = False,
        **filters: Any,
    ) -> Iterator[dict[str, Any]]:
        """Iterate over the objects with a prefix, or in all buckets, by `key`, `time` or `size`.

        The filters are `name`, `ignore_case`, `min_size`, `max_size`, `after`, `before`, `storage_class`,
        `content_type`, `tags`, `metadata`, `etag`, `sha256` and `versions`. Tags and metadata are dictionaries, in
        which `None` stands for any value.
        """
        size = min(limit or _catalog.PAGE_MAX, _catalog.PAGE_MAX)
        options = {"order": order, "descending": descending, "limit": size, "details": details}
        pages = _catalog.pages(self._store, url, filters, **options)
        return islice((entry for page in pages for entry in page["entries"]), limit)

    def du(self, url: str | None = None, **filters: Any) -> dict[str, Any]:
        """Return the `count` and the `bytes` of what `find` finds, and those of its `folders` or buckets."""
        pages = list(_catalog.pages(self._store, url, filters, group="/"))
        folders = [folder for page in pages for folder in page["folders"]]
        return {"count": pages[-1]["total_count"], "bytes": pages[-1]["total_bytes"], "folders": folders}

    def changes(
        self,
        bucket: str | None = None,
        *,
        after: str | None = None,
        follow: bool = True,
        state: str | os.PathLike[str] | None = None,
    ) -> Changes:
        """Iterate over the changes after a position, after `"now"`, or after the position in the file `state`.

        `"now"` is the time of this call. With `follow=False`, the iterator ends at the end of the log.
        """
        return Changes(self._store, bucket, after, follow, Path(state) if state else None)

    def receipt(self, url: str, *, version_id: str | None = None, position: str | None = None, wait: int = 30) -> str:
        """Return the receipt of an object, or that of the change at a position in a bucket."""
        wanted, end = Object.at(self._store, url), time.monotonic() + wait
        query = {"bucket": wanted.bucket, "key": wanted.key or None, "version": version_id, "position": position}
        while True:
            left = max(0, round(end - time.monotonic()))
            answer = self._store.send("GET", "/v1/receipts", {**query, "wait": min(left, 20)})
            if answer.status != 409 or left <= 20:
                return answer.success().body.decode()

    def salt(self, url: str, *, version_id: str | None = None) -> str | None:
        """Return the salt that `verify` needs for an object, if it is encrypted. It ends with the object."""
        answer = Object.at(self._store, url, version_id).head({"x-cairn-salt-mode": "ENABLED"})
        return answer.headers.get("x-cairn-digest-salt")
