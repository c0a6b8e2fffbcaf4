"""A file system for fsspec, with URLs such as `cairn://bucket/key`."""

import errno
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import quote

import boto3
from fsspec import AbstractFileSystem
from fsspec.spec import AbstractBufferedFile

from . import _ranges
from ._attributes import Attributes
from ._client import Client
from ._errors import CairnError
from ._objects import Object
from ._progress import Counter
from ._store import Json
from ._upload import Upload

_ERRNO = {403: errno.EACCES, 404: errno.ENOENT}


@contextmanager
def _as_os_errors(path: str) -> Iterator[None]:
    try:
        yield
    except CairnError as error:
        raise OSError(_ERRNO.get(error.status or 0, errno.EIO), str(error), path) from error


def _folder(name: str) -> Json:
    return {"name": name.rstrip("/"), "type": "directory", "size": 0}


def _file(name: str, size: int, etag: str, modified: datetime) -> Json:
    seconds = int(modified.timestamp())
    return {"name": name, "type": "file", "size": size, "ETag": etag.strip('"'), "mtime": seconds}


class CairnFileSystem(AbstractFileSystem):
    """Reads ranges on demand, and uploads only the chunks of a written file that the store lacks.

    Without `key` and `secret`, the credentials are those that boto3 finds. `as_of` shows the buckets as they were.
    """

    protocol = "cairn"

    def __init__(
        self,
        endpoint: str | None = None,
        *,
        key: str | None = None,
        secret: str | None = None,
        token: str | None = None,
        as_of: datetime | str | None = None,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        client = Client(endpoint, session=boto3.Session(key, secret, token))
        self.client = client.as_of(as_of) if as_of else client

    def _url(self, path: str) -> str:
        return f"cairn://{self._strip_protocol(path)}"

    def _object(self, path: str) -> Object:
        return Object.at(self.client._store, self._url(path))

    def ls(self, path: str, detail: bool = True, **_: Any) -> list[Any]:
        path = self._strip_protocol(path)
        with _as_os_errors(path):
            entries = self._entries(path) if path else self._buckets()
        if not entries and path and (own := self.info(path))["type"] == "file":
            entries = [own]
        return entries if detail else [entry["name"] for entry in entries]

    def _buckets(self) -> list[Json]:
        names = self.client._store.send("GET", "/").success().xml().iterfind(".//{*}Bucket/{*}Name")
        return [_folder(name.text or "") for name in names]

    def _entries(self, path: str) -> list[Json]:
        folder, entries = self._object(path), []
        for found in folder.below("/"):
            name = f"{folder.bucket}/{found['key']}"
            if "size" not in found:
                entries.append(_folder(name))
            elif found["key"] != folder.folder:
                entries.append(_file(name, found["size"], found["etag"], datetime.fromisoformat(found["modified"])))
        return entries

    def info(self, path: str, **_: Any) -> Json:
        path = self._strip_protocol(path)
        if not path:
            return _folder("")
        with _as_os_errors(path):
            source = self._object(path)
            if source.key and (answer := source.read("HEAD", {})).status != 404:
                headers = answer.success().headers
                modified = parsedate_to_datetime(headers["last-modified"])
                return _file(path, int(headers["content-length"]), headers["etag"], modified)
            if next(source.below(limit=1), None) or not source.key:
                return _folder(path)
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self._file_info(path)["mtime"]).astimezone()

    def _file_info(self, path: str) -> Json:
        info = self.info(path)
        if info["type"] != "file":
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), path)
        return info

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **_: Any) -> bytes:
        return self._read(path, self._file_info(path), [slice(start, end)])[0]

    def cat_ranges(
        self, paths: list[str], starts: Any, ends: Any, max_gap: None = None, on_error: str = "return", **_: Any
    ) -> list[Any]:
        """Read the ranges of each object with as few requests as possible."""
        starts, ends = (value if isinstance(value, list | tuple) else [value] * len(paths) for value in (starts, ends))
        if max_gap is not None or not len(paths) == len(starts) == len(ends):
            raise ValueError("each path needs one start and one end, and max_gap is not supported")
        numbers: dict[str, list[int]] = {}
        for number, path in enumerate(paths):
            numbers.setdefault(path, []).append(number)
        results: dict[int, bytes | OSError] = {}
        for path, own in numbers.items():
            try:
                contents = self._read(path, self._file_info(path), [slice(starts[n], ends[n]) for n in own])
                results.update(zip(own, contents, strict=True))
            except OSError as error:
                if on_error != "return":
                    raise
                results.update(dict.fromkeys(own, error))
        return [results[number] for number in range(len(paths))]

    def _read(self, path: str, info: Json, spans: list[slice]) -> list[bytes]:
        with _as_os_errors(path):
            return _ranges.read(self._object(path), info["ETag"], [span.indices(info["size"])[:2] for span in spans])

    def get_file(self, rpath: str, lpath: Any, **options: Any) -> None:
        if not isinstance(lpath, str | os.PathLike) or self.isdir(rpath):
            super().get_file(rpath, lpath, **options)
            return
        with _as_os_errors(rpath):
            self.client.download(self._url(rpath), lpath)

    def put_file(self, lpath: str, rpath: str, mode: str = "overwrite", **_: Any) -> None:
        if mode != "overwrite":
            raise NotImplementedError(f"the mode {mode!r} is not supported")
        if not os.path.isdir(lpath):
            with _as_os_errors(rpath):
                self.client.upload(lpath, self._url(rpath))

    def cp_file(self, path1: str, path2: str, **_: Any) -> None:
        if self.info(path1)["type"] == "file":
            with _as_os_errors(path2):
                source = {"x-amz-copy-source": quote(self._object(path1).path)}
                answer = self.client._store.send("PUT", self._object(path2).path, None, source).success()
                if answer.xml().tag == "Error":
                    raise answer.refusal()

    def rm_file(self, path: str) -> None:
        with _as_os_errors(path):
            if (target := self._object(path)).key:
                target.store.send("DELETE", target.path).success()

    def _open(self, path: str, mode: str = "rb", block_size: int | None = None, **options: Any) -> "CairnFile":
        if mode not in ("rb", "wb"):
            raise NotImplementedError(f"the mode {mode!r} is not supported")
        if mode == "rb":
            info = self._file_info(path)
            file = CairnFile(self, path, mode, block_size, size=info["size"], **options)
            file.details = info
            return file
        return CairnFile(self, path, mode, block_size, **options)


class CairnFile(AbstractBufferedFile):
    """A reader sees one version or gets an error. A writer fills a temporary file, which is uploaded at the end."""

    def _fetch_range(self, start: int, end: int) -> bytes:
        return bytes(self.fs._read(self.path, self.details, [slice(start, end)])[0])

    def _initiate_upload(self) -> None:
        self._spool = tempfile.TemporaryFile()  # noqa: SIM115

    def _upload_chunk(self, final: bool = False) -> bool:
        self._spool.write(self.buffer.getvalue())
        if final and self.autocommit:
            self.commit()
        return True

    def commit(self) -> None:
        with self._spool, _as_os_errors(self.path):
            self._spool.flush()
            Upload(self._spool, self.fs._object(self.path), Attributes({}, None), Counter(None)).run()

    def discard(self) -> None:
        self._spool.close()
