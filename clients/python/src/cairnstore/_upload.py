"""Uploads one file."""

import base64
import hashlib
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from typing import IO
from urllib.parse import parse_qsl

from . import _content_types, cutting
from ._attributes import ENCRYPTION, TAGGING, Attributes, metadata_in, tagging_of, with_hash, with_time
from ._comparison import PART_MIN, fits, is_equal, likely_part_lengths, md5_of
from ._errors import CairnError
from ._files import Shared, check_unchanged, sha256, status_before_upload
from ._multipart import begin_upload, send_parts
from ._objects import DENIED, PART_LENGTH, Listing, Object
from ._progress import Counter
from ._retries import PASSING
from ._store import Json, Query
from ._workers import each

OBJECT_CHUNKS_MAX = 10_000
PART_CHUNKS = 1_000
_BASE_CHUNKS_MAX = 100_000
# For a file up to this length, the search for a base costs too much of what it can save.
_UNSEARCHED_MAX = 16 << 20
# One request asks which chunks are missing among so many bytes.
_BATCH_LENGTH = 8 << 20
_UNUSABLE_BASE = "its base is not used: the base is absent, encrypted, unreadable or a folder without a final /"
# The store names first the chunks that the user cannot reach, and then those that it has lost.
_COMMIT_REPEATS = 2
# A bad connection causes these refusals, so they only interrupt an upload.
_CONNECTION_FAULTS = {"BadDigest", "IncompleteBody", "RequestTimeout"}


def _batches(chunks: Iterator[bytes]) -> Iterator[list[bytes]]:
    batch: list[bytes] = []
    for chunk in chunks:
        batch.append(chunk)
        if sum(map(len, batch)) >= _BATCH_LENGTH:
            yield batch
            batch = []
    if batch:
        yield batch


def try_create(target: Object, attributes: Attributes, content: bytes) -> bool:
    """Store a small content with one request if its key is new. Otherwise, `Upload` has to look at the old object."""
    headers = attributes.for_new_content({}) | {"if-none-match": "*"}
    answer = target.store.send("PUT", target.path, None, headers, content)
    if answer.status in PASSING:
        raise answer.refusal()
    return answer.status == 200 and "etag" in answer.headers


class Upload:
    def __init__(
        self, file: IO[bytes], target: Object, attributes: Attributes, counter: Counter, is_exclusive: bool = False
    ) -> None:
        self._file = file
        self._shared = Shared(file)
        self._target = target
        self._store = target.store
        self._attributes = attributes
        self._counter = counter
        self._conditions = {"if-none-match": "*"} if is_exclusive else {}
        self._opened = status_before_upload(file)
        self._size = self._opened.st_size
        self._lease = target.as_target(self._size)
        self._done_in_chunks = 0
        self._listing = target.listing()
        self.is_new_key = self._listing.is_absent
        if self._listing.size == self._size and self._listing.unreadable:
            self._heal()
        pieces = self._listing.chunks
        self._has_hashes = self._listing.etag is not None and all("chunk_length" not in piece for piece in pieces)
        self._old: Mapping[str, str] = {}
        has_size = self._has_hashes and self._listing.size == self._size
        self._fits_hashes = has_size and all(fits(self._shared, piece) for piece in pieces)
        if not self._listing.is_absent and not (self._fits_hashes and attributes.is_empty):
            self._old = target.before_write(
                counter.notice, ENCRYPTION in attributes.headers, self._listing.is_encrypted
            )
            # The object can have been replaced between the two requests.
            self._has_hashes = self._has_hashes and self._old.get("etag") == f'"{self._listing.etag}"'
        self._headers = attributes.for_new_content(self._old)

    def describe_file(self, name: str) -> None:
        """Give a new content the type that the name of its file or its key suggests, and the time of the file."""
        if guessed := _content_types.guess(name) or _content_types.guess(self._target.key):
            self._headers.setdefault("content-type", guessed)
        seconds, nanoseconds = divmod(self._opened.st_mtime_ns, 10**9)
        if seconds >= 0:
            self._headers = with_time(self._headers, f"{seconds}.{nanoseconds:09}")

    def run(self, base: Object | None = None) -> None:
        try:
            if not self._conditions and self._is_stored():
                self._keep()
            else:
                self._write(base)
                if lost := ", ".join(self._attributes.lost(self._old, self._headers)):
                    self._counter.notice(f"{self._target.url}: the new content does not inherit {lost}")
        except CairnError as error:
            if self._conditions and error.status == 412:
                raise CairnError("KeyExists", "the object exists already", 412) from error
            raise
        self._counter.add(files=1)

    def _heal(self) -> None:
        """Send the bytes of the unreadable chunks. If the file is the original, all objects with them are healed."""

        def send(piece: Json) -> None:
            chunk = self._shared.read(piece["offset"], piece["length"])
            self._put(sha256(chunk), chunk)

        # The store may refuse chunks and still accept the object.
        with suppress(CairnError):
            each(self._listing.unreadable, send)
        self._end_leases()
        self._listing = self._target.listing()

    def _keep(self) -> None:
        self._check_unchanged()
        tags = {TAGGING: tagging_of(self._target.tags())} if TAGGING in self._headers else {}
        if not self._attributes.are_those_of({**self._old, **tags}):
            hold = {name: value for name, value in self._old.items() if name == "x-amz-object-lock-legal-hold"}
            self._target.copy_from(self._target, self._old["etag"], self._attributes.for_same_content(self._old) | hold)
        self._counter.add(done=self._size)

    def _write(self, base: Object | None) -> None:
        if self._size <= cutting.CHUNK_MIN:
            self._at_once()
        elif obstacle := self._obstacle() or self._try_chunks(base):
            if self._size > PART_LENGTH:
                if obstacle != "it is encrypted":
                    self._add_hash()
                self._multipart(self._send_parts)
            else:
                self._at_once()
            self._counter.travels_whole(self._target.url, obstacle)

    def _try_chunks(self, base: Object | None, is_first: bool = True) -> str | None:
        """Upload in chunks, or return why S3 has to be used. After an interruption the leases stay, to resume."""
        self._reused, self._reusable = self._choose_base(base)
        try:
            self._in_chunks()
        except CairnError as error:
            is_refused = error.status and error.status not in PASSING and error.code not in _CONNECTION_FAULTS
            if is_refused or error.code == "FileChanged":
                self._end_leases()
            if error.code == "QuotaExceeded" and is_first and self._done_in_chunks < self._size:
                # The chunks of an interrupted upload of another content may have filled the quota.
                self._counter.add(done=-self._done_in_chunks)
                self._done_in_chunks = 0
                return self._try_chunks(base, is_first=False)
            is_encrypted = error.code == "InvalidRequest" and not self._listing.accepts_chunks
            if error.code != "AccessDenied" and not is_encrypted:
                raise
            self._counter.add(done=-self._done_in_chunks)
            return "it is encrypted" if is_encrypted else DENIED
        return None

    def _choose_base(self, named: Object | None) -> tuple[Object, Listing]:
        """Return the object whose chunks are reused: the named base, a sibling of a long file, or the old object."""
        base = named
        if not named and self._size > _UNSEARCHED_MAX and not self._listing.chunks:
            # A refusal has no key, so the whole file is sent.
            query = {"sibling": self._size // 2}
            found = self._store.send("GET", f"/cas/objects{self._target.path}", query, self._target.as_base())
            base = replace(self._target, key=key) if (key := found.json().get("key")) else None
        if base and (listing := base.listing()).chunks:
            return base, listing
        if named:
            self._counter.notice(f"{self._target.url}: {_UNUSABLE_BASE}", _UNUSABLE_BASE)
        return self._target, self._listing

    def _end_leases(self) -> None:
        # Leases also end with their time, so a failure does not matter.
        with suppress(CairnError):
            self._store.send("DELETE", "/cas/leases", None, self._lease, has_alternative=True)

    def _obstacle(self) -> str | None:
        if ENCRYPTION in self._headers:
            return "it is encrypted"
        # A user who may not list the bucket gets 403 for a new key too.
        if not self._listing.accepts_chunks and self._listing.status != 403:
            return self._listing.obstacle
        if others := sorted(self._attributes.headers.keys() - {"content-type", TAGGING}):
            return f"the chunk API cannot set {others[0]}"
        return None

    def _add_hash(self) -> None:
        """Let rclone compare an object whose ETag will not be an MD5."""
        self._headers = with_hash(self._headers, lambda: md5_of(self._shared, self._size))

    def _check_unchanged(self) -> None:
        check_unchanged(self._file, self._opened)

    def _is_stored(self) -> bool:
        if self._has_hashes:
            return self._fits_hashes
        if not self._old or self._old.get("x-cairn-data", "readable") != "readable":
            return False
        verdict = is_equal(self._shared, self._size, self._old)
        return self._reads_equal() if verdict is None else verdict

    def _reads_equal(self) -> bool:
        """Read the object up to its first difference from the file."""
        for offset in range(0, self._size, PART_LENGTH):
            try:
                stored = self._target.range(self._old["etag"].strip('"'), offset, min(PART_LENGTH, self._size - offset))
            except CairnError as error:
                if error.status in (403, 404, 412, 422):
                    return False
                raise
            self._counter.add(transferred=len(stored))
            if stored != self._shared.read(offset, PART_LENGTH):
                return False
        if self._size > cutting.CHUNK_MIN:
            self._counter.travels_whole(self._target.url, "only reading it shows that it equals the file")
        return True

    def _at_once(self) -> None:
        content = self._shared.read(0, self._size)
        self._check_unchanged()
        answer = self._store.send("PUT", self._target.path, None, self._headers | self._conditions, content)
        if "etag" not in answer.success().headers:
            raise CairnError("InvalidAnswer", "the answer lacks the ETag")
        self._counter.add(done=self._size, transferred=self._size)

    def _multipart(self, send: Callable[[Query], list[str]]) -> None:
        path = self._target.path
        with begin_upload(self._target, self._headers) as upload:
            etags = enumerate(send(upload), 1)
            parts = "".join(f"<Part><PartNumber>{n}</PartNumber><ETag>{etag}</ETag></Part>" for n, etag in etags)
            document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
            answer = self._store.send("POST", path, upload, self._conditions, document.encode())
            answer.document("CompleteMultipartUploadResult")

    def _send_parts(self, upload: Query) -> list[str]:
        etags = send_parts(self._target, upload, self._shared, self._size, self._counter)
        self._check_unchanged()
        return etags

    def _in_chunks(self) -> None:
        pieces, md5 = self._send_missing()
        self._headers = with_hash(self._headers, lambda: md5)
        self._check_unchanged()
        if len(pieces) <= OBJECT_CHUNKS_MAX:
            self._commit(pieces, {})
            return
        parts = [pieces[first : first + PART_CHUNKS] for first in range(0, len(pieces), PART_CHUNKS)]
        self._multipart(
            lambda upload: [self._commit(part, {**upload, "partNumber": n}) for n, part in enumerate(parts, 1)]
        )
        self._end_leases()

    def _old_step(self) -> int | None:
        """Return the length of the blocks of an object from an S3 client, if half of the file still fits them.

        All borders are kept then. With a mix of old and new ones, nobody could compare the file with its receipt.
        """
        old = self._reusable.chunks
        if not old or (step := int(old[0]["length"])) < PART_MIN:
            return None
        count = -(-self._size // step)
        is_usable = count <= OBJECT_CHUNKS_MAX and step in likely_part_lengths(self._size, f"-{count}")
        aligned = (piece for piece in old if is_usable and piece["offset"] % step == 0)
        whole = (piece for piece in aligned if piece["length"] == min(step, self._size - piece["offset"]))
        if 2 * sum(piece["length"] for piece in whole if fits(self._shared, piece)) >= self._size:
            return step
        if self._reused is self._target:
            self._counter.travels_whole(self._target.url, "an S3 client wrote it, and too few of its blocks still fit")
        return None

    def _chunks(self) -> Iterator[bytes]:
        if step := self._old_step():
            return (self._shared.read(offset, step) for offset in range(0, self._size, step))
        self._file.seek(0)
        return cutting.chunks(self._file)

    def _send_missing(self) -> tuple[list[Json], str]:
        """Cut the file, and upload the chunks that the account lacks. Return the pieces, and the MD5 in base64."""
        known, lock = {piece["sha256"] for piece in self._reusable.chunks}, threading.Lock()
        pieces: list[Json] = []
        md5 = hashlib.md5(usedforsecurity=False)

        def add_to_md5(batch: list[bytes]) -> None:
            for chunk in batch:
                md5.update(chunk)

        def count(length: int) -> None:
            self._counter.add(done=length)
            with lock:
                self._done_in_chunks += length

        def missing_chunks(pool: ThreadPoolExecutor) -> Iterator[tuple[str, bytes]]:
            end = 0
            batches = _batches(self._chunks())
            batch = next(batches, None)
            while batch:
                # The cutting and the MD5 are the slowest steps, so each has a thread.
                following, hashing = pool.submit(next, batches, None), pool.submit(add_to_md5, batch)
                new = {}
                for chunk in batch:
                    pieces.append({"sha256": (digest := sha256(chunk)), "offset": end, "length": len(chunk)})
                    end += len(chunk)
                    if digest not in known:
                        new[digest] = chunk
                known.update(new)
                missing = self._missing_among(new)
                count(sum(map(len, batch)) - sum(map(len, missing.values())))
                yield from missing.items()
                hashing.result()
                batch = following.result()

        def send(missing: tuple[str, bytes]) -> None:
            self._put(*missing)
            count(len(missing[1]))

        with ThreadPoolExecutor(2) as pool:
            each(missing_chunks(pool), send)
        return pieces, base64.b64encode(md5.digest()).decode()

    def _missing_among(self, chunks: dict[str, bytes]) -> dict[str, bytes]:
        if not chunks:
            return {}
        answer = self._store.submit("/cas/missing", {"chunks": list(chunks)}, None, self._lease)
        missing = set(answer.success().json()["missing"])
        return {digest: chunk for digest, chunk in chunks.items() if digest in missing}

    def _base(self, part: int) -> dict[str, str]:
        """Name the reused object. If it has too many chunks for a base, select those around a part."""
        old = self._reusable.chunks
        first = max(0, min(part * PART_CHUNKS - _BASE_CHUNKS_MAX // 2, len(old) - _BASE_CHUNKS_MAX))
        return self._reused.as_base(old[first]["offset"]) if old else {}

    def _put(self, digest: str, chunk: bytes) -> None:
        self._store.send("PUT", f"/cas/chunks/{digest}", None, self._lease, chunk, sha256=digest).success()
        self._counter.add(transferred=len(chunk))

    def _commit(self, pieces: list[Json], query: Query) -> str:
        """Make an object or a part of chunks, and return its ETag. Chunks of the old object can be gone by now."""
        chunks = [{"sha256": piece["sha256"], "length": piece["length"]} for piece in pieces]
        path = f"/cas/objects{self._target.path}"
        document: Json = {"chunks": chunks}
        headers = self._lease | self._base(int(query.get("partNumber") or 0))
        if "partNumber" not in query:
            document |= {"content_type": self._headers.get("content-type"), "metadata": metadata_in(self._headers)}
            if tags := self._headers.get(TAGGING):
                document["tags"] = dict(parse_qsl(tags, keep_blank_values=True))
            headers |= self._conditions
        answer = self._store.submit(path, document, query, headers)
        for _ in range(_COMMIT_REPEATS):
            if not (missing := set(answer.detail("missing") or [])):
                break
            wanted = {piece["sha256"]: piece for piece in pieces if piece["sha256"] in missing}
            each(wanted.values(), lambda p: self._put(p["sha256"], self._shared.read(p["offset"], p["length"])))
            answer = self._store.submit(path, document, query, headers)
        return answer.success().headers["etag"]
