"""Uploads one file."""

import os
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import IO

from . import cutting
from ._errors import CairnError
from ._files import Shared, sha256
from ._objects import PART_LENGTH, Object
from ._progress import Counter
from ._store import Json, Query
from ._workers import each

OBJECT_CHUNKS_MAX = 10_000
PART_CHUNKS = 1_000
_PARTS_MAX = 10_000


def part_length(size: int) -> int:
    """Return the length of the parts of a file that is uploaded through S3."""
    return max(PART_LENGTH, -(-size // (_PARTS_MAX << 20)) << 20)


class Upload:
    def __init__(self, file: IO[bytes], target: Object, content_type: str | None, counter: Counter) -> None:
        self._file, self._shared = file, Shared(file)
        self._target, self._store = target, target.store
        self._content_type, self._counter = content_type, counter
        self._headers = {"content-type": content_type} if content_type else {}
        self._opened = os.fstat(file.fileno())
        self._size = self._opened.st_size
        self._listing = target.listing()

    def run(self) -> None:
        if self._listing.accepts_chunks and self._size > cutting.CHUNK_MIN:
            self._in_chunks()
        elif self._size > PART_LENGTH:
            self._multipart(self._send_parts)
        else:
            self._at_once()
        self._counter.add(files=1)

    def _check_unchanged(self) -> None:
        now = os.fstat(self._file.fileno())
        if (now.st_size, now.st_mtime_ns) != (self._size, self._opened.st_mtime_ns):
            raise CairnError("FileChanged", f"{self._file.name}: the file has changed during the upload")

    def _is_stored(self, hashes: list[str]) -> bool:
        old = self._listing
        is_same = old.size == self._size and [piece["sha256"] for piece in old.chunks] == hashes
        return is_same and old.etag is not None and self._content_type is None

    def _at_once(self) -> None:
        content = self._shared.read(0, self._size)
        self._check_unchanged()
        if not self._is_stored([sha256(content)] if content else []):
            self._store.send("PUT", self._target.path, None, self._headers, content).success()
            self._counter.add(transferred=self._size)
        self._counter.add(done=self._size)

    def _multipart(self, send: Callable[[Query], list[str]]) -> None:
        path = self._target.path
        begun = self._store.send("POST", path, {"uploads": ""}, self._headers).success()
        upload = {"uploadId": begun.xml().findtext("{*}UploadId")}
        try:
            etags = enumerate(send(upload), 1)
            parts = "".join(f"<Part><PartNumber>{n}</PartNumber><ETag>{etag}</ETag></Part>" for n, etag in etags)
            document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
            answer = self._store.send("POST", path, upload, None, document.encode()).success()
            # A completion can fail after its status was sent.
            if answer.xml().tag == "Error":
                raise answer.refusal()
        except BaseException:
            with suppress(CairnError):
                self._store.send("DELETE", path, upload)
            raise

    def _send_parts(self, upload: Query) -> list[str]:
        step = part_length(self._size)

        def send(offset: int) -> str:
            content, query = self._shared.read(offset, step), {**upload, "partNumber": offset // step + 1}
            answer = self._store.send("PUT", self._target.path, query, None, content).success()
            self._counter.add(done=len(content), transferred=len(content))
            return answer.headers["etag"]

        etags = each(range(0, self._size, step), send)
        self._check_unchanged()
        return etags

    def _in_chunks(self) -> None:
        pieces = self._send_missing()
        self._check_unchanged()
        if self._is_stored([piece["sha256"] for piece in pieces]):
            return
        if len(pieces) <= OBJECT_CHUNKS_MAX:
            self._commit(pieces, {}, self._content_type)
            return
        parts = [pieces[first : first + PART_CHUNKS] for first in range(0, len(pieces), PART_CHUNKS)]
        self._multipart(
            lambda upload: [self._commit(part, {**upload, "partNumber": n}, None) for n, part in enumerate(parts, 1)]
        )

    def _send_missing(self) -> list[Json]:
        """Cut the file, and upload the chunks that the account lacks."""
        known, lock = {piece["sha256"] for piece in self._listing.chunks}, threading.Lock()

        def send(chunk: bytes) -> Json:
            digest = sha256(chunk)
            with lock:
                is_new = digest not in known
                known.add(digest)
            if is_new and self._store.submit("/cas/missing", {"chunks": [digest]}).success().json()["missing"]:
                self._put(digest, chunk)
            self._counter.add(done=len(chunk))
            return {"sha256": digest, "length": len(chunk)}

        self._file.seek(0)
        pieces, end = each(cutting.chunks(self._file), send), 0
        for piece in pieces:
            piece["offset"], end = end, end + piece["length"]
        return pieces

    def _put(self, digest: str, chunk: bytes) -> None:
        self._store.send("PUT", f"/cas/chunks/{digest}", body=chunk).success()
        self._counter.add(transferred=len(chunk))

    def _commit(self, pieces: list[Json], query: Query, content_type: str | None) -> str:
        """Make an object or a part of chunks, and return its ETag. Chunks of the old object can be gone by now."""
        chunks = [{"sha256": piece["sha256"], "length": piece["length"]} for piece in pieces]
        path, document = f"/cas/objects{self._target.path}", {"chunks": chunks, "content_type": content_type}
        answer = self._store.submit(path, document, query)
        if missing := set(answer.detail("missing") or []):
            wanted = {piece["sha256"]: piece for piece in pieces if piece["sha256"] in missing}
            each(wanted.values(), lambda p: self._put(p["sha256"], self._shared.read(p["offset"], p["length"])))
            answer = self._store.submit(path, document, query)
        return answer.success().headers["etag"]
