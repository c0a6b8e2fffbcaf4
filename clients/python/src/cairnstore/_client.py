"""The client."""

import copy
import os
import time
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Any

import boto3

from . import _files
from ._changes import Changes
from ._download import Download
from ._errors import CairnError
from ._jobs import Jobs
from ._objects import Object
from ._progress import Counter, Progress
from ._store import Store
from ._upload import Upload
from ._workers import each
from .cutting import CHUNK_MAX

_Pair = tuple[Path, Object, int]


def _copy_all(pairs: list[_Pair], step: Callable[[_Pair], None]) -> None:
    # A large file keeps all workers busy by itself.
    each([pair for pair in pairs if pair[2] <= CHUNK_MAX], step)
    for pair in pairs:
        if pair[2] > CHUNK_MAX:
            step(pair)


class Client:
    """A connection to a store. Threads can share it.

    The credentials are those of a boto3 `session`, by default of a new one. The endpoint is by default that of
    `CAIRN_ENDPOINT`, or that of S3 in the settings of boto3. A request is repeated if its connection is silent for
    `timeout` seconds. `ca_bundle` names a file with trusted certificates.
    """

    def __init__(
        self, endpoint: str | None = None, *, session: Any = None, timeout: float = 30, ca_bundle: str | None = None
    ) -> None:
        session = session or boto3.Session()
        credentials = session.get_credentials()
        if credentials is None:
            raise CairnError("NoCredentials", "boto3 finds none: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
        endpoint = endpoint or os.environ.get("CAIRN_ENDPOINT") or session.client("s3").meta.endpoint_url
        if endpoint.endswith(".amazonaws.com") or not endpoint.strip().startswith(("http://", "https://")):
            raise CairnError("NoEndpoint", "pass a URL such as http://127.0.0.1:9000, or set CAIRN_ENDPOINT")
        ca_bundle = ca_bundle or os.environ.get("CAIRN_CACERT") or os.environ.get("AWS_CA_BUNDLE")
        self._store = Store(endpoint.strip().rstrip("/"), credentials, timeout, ca_bundle)
        self.jobs = Jobs(self._store)

    def as_of(self, when: datetime | str) -> "Client":
        """Return a client that reads buckets with versioning as they were at a time."""
        past = copy.copy(self)
        text = when if isinstance(when, str) else when.astimezone().isoformat(timespec="milliseconds")
        past._store = replace(self._store, as_of=text)
        return past

    def upload(
        self,
        path: str | os.PathLike[str],
        url: str,
        *,
        content_type: str | None = None,
        progress: Callable[[Progress], object] | None = None,
    ) -> Progress:
        """Upload a file, or everything in a folder. A URL that ends with a slash gets the name of the file."""
        source, target, counter = Path(path), Object.at(self._store, url), Counter(progress)
        if source.is_dir():
            keys = {source / name: target.folder + name for name in _files.below(source)}
        elif source.exists() and not source.is_file():
            raise CairnError("InvalidArgument", f"{source}: it is neither a file nor a folder")
        else:
            keys = {source: target.key + source.name if target.key == target.folder else target.key}

        def step(pair: _Pair) -> None:
            with pair[0].open("rb") as file:
                Upload(file, pair[1], content_type, counter).run()

        _copy_all([(file, replace(target, key=key), file.stat().st_size) for file, key in keys.items()], step)
        return counter.total

    def download(
        self,
        url: str,
        path: str | os.PathLike[str],
        *,
        version_id: str | None = None,
        progress: Callable[[Progress], object] | None = None,
    ) -> Progress:
        """Download an object, or everything below a URL that ends with a slash."""
        source, target, counter = Object.at(self._store, url, version_id), Path(path), Counter(progress)
        if source.key != source.folder:
            if target.is_dir() or os.fspath(path).endswith("/"):
                target = _files.inside(target, source.key.rpartition("/")[2])
            pairs = [(target, source, 0)]
        elif version_id:
            raise CairnError("InvalidArgument", "a version belongs to one object, and not to a prefix")
        else:
            sizes = {found["key"]: found["size"] for found in source.below() if not found["key"].endswith("/")}
            pairs = [
                (_files.inside(target, key.removeprefix(source.key)), replace(source, key=key), size)
                for key, size in sizes.items()
            ]
        _copy_all(pairs, lambda pair: Download(pair[1], pair[0], counter).run())
        return counter.total

    def changes(
        self,
        bucket: str | None = None,
        *,
        after: str | None = None,
        follow: bool = True,
        state: str | os.PathLike[str] | None = None,
    ) -> Changes:
        """Iterate over the changes after a position, after `"now"`, or after the position in the file `state`.

        Without `follow`, the iterator ends at the end of the log.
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
