"""Downloads one object."""

import base64
import io
import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import IO

from . import cutting
from ._comparison import contradicts_checksum, has_checksum, is_equal
from ._errors import CairnError
from ._files import Shared, partial, sha256
from ._objects import PART_LENGTH, Listing, Object
from ._progress import Counter
from ._retries import PASSING
from ._store import Json
from ._workers import WORKERS, each

# So many bytes travel in vain if an object of unknown size is larger.
_SMALL = 1 << 20
# The bytes that the workers hold at once, unless two chunks are longer.
_BUFFERED_MAX = 48 << 20
# The disk writes during the download, so that little is left for the last flush.
_FLUSH_STEP = 32 << 20
_UNCHECKED = "is not checked, because the store shows no checksum that this library knows"


def _found(file: Shared | None, offset: int, piece: Json) -> bytes | None:
    """Return the bytes at an offset if they are those of the piece."""
    if file is None:
        return None
    content = file.read(offset, piece["length"])
    return content if sha256(content) == piece["sha256"] else None


def _by_chunk(listing: Listing) -> list[list[Json]]:
    """Return the pieces of each chunk."""
    equal: dict[str, list[Json]] = {}
    end = 0
    for piece in listing.chunks:
        equal.setdefault(piece["sha256"], []).append(piece)
        end = end + piece["length"] if piece["offset"] == end else -1
    if end != listing.size:
        raise CairnError("InvalidAnswer", "the listed chunks do not cover the object")
    return list(equal.values())


def _runs(groups: list[list[Json]]) -> list[list[list[Json]]]:
    """Join adjacent whole chunks into runs of about 4 MiB, which one request can fetch."""
    runs: list[list[list[Json]]] = []
    end = None
    for pieces in groups:
        first = pieces[0]
        is_whole = "chunk_length" not in first and "data" not in first
        if is_whole and first["offset"] == end and end - runs[-1][0][0]["offset"] < cutting.CHUNK_MAX:
            runs[-1].append(pieces)
        else:
            runs.append([pieces])
        end = first["offset"] + first["length"] if is_whole else None
    return runs


def _offsets(file: IO[bytes]) -> dict[str, int]:
    file.seek(0)
    offsets, end = {}, 0
    for chunk in cutting.chunks(file):
        offsets[sha256(chunk)], end = end, end + len(chunk)
    return offsets


class Download:
    def __init__(self, source: Object, target: Path, counter: Counter) -> None:
        self._source, self._target, self._counter = source, target, counter

    def run(self) -> None:
        if self._target.exists() and not self._target.is_file():
            raise CairnError("InvalidArgument", f"{self._target}: it is not a file")
        listing = self._source.listing()
        if listing.etag is None or listing.hides_hashes:
            self._in_ranges(listing)
        else:
            self._in_chunks(listing.etag, listing)
        self._counter.add(files=1)

    def run_listed(self, etag: str | None, size: int) -> None:
        """Download an object with one request if chunks would save little, and it still has this ETag."""
        has_old = self._target.exists()
        if not etag or size > (cutting.CHUNK_MIN if has_old else PART_LENGTH) or has_old != self._target.is_file():
            return self.run()
        answer = self._source.read("GET", {"if-match": f'"{etag}"', "x-amz-checksum-mode": "ENABLED"})
        if answer.status == 412 or len(answer.success().body) != size:
            return self.run()
        self._check(Shared(io.BytesIO(answer.body)), size, answer.headers)
        self._save(etag, answer.body)

    def try_as_small(self) -> bool:
        """Download an object of unknown size with one request. Return whether it was small enough and is verified."""
        if self._target.exists() and (not self._target.is_file() or self._target.stat().st_size > cutting.CHUNK_MIN):
            return False
        answer = self._source.read("GET", {"range": f"bytes=0-{_SMALL - 1}", "x-amz-checksum-mode": "ENABLED"})
        if answer.status in PASSING:
            raise answer.refusal()
        size = len(answer.body)
        is_whole = answer.status == 206 and answer.headers.get("content-range", "").endswith(f"/{size}")
        if not is_whole or not is_equal(Shared(io.BytesIO(answer.body)), size, answer.headers):
            return False
        self._save(answer.headers["etag"].strip('"'), answer.body)
        return True

    def _check(self, content: Shared, size: int, headers: Mapping[str, str]) -> None:
        start = 0
        for part in self._source.checked_parts({**headers, "content-length": str(size)}):
            length = int(part["content-length"])
            if contradicts_checksum(content, length, part, start):
                raise CairnError("BadDigest", "the bytes do not have the checksum of the object")
            if length and not has_checksum(part):
                self._counter.notice(f"{self._source.url} {_UNCHECKED}", _UNCHECKED)
            start += length
        if start != size:
            raise CairnError("InvalidAnswer", "the parts do not cover the object")

    def _take_over(self, path: Path) -> None:
        """Give a new file the owner of the old one, and name what it cannot take over."""
        if self._target.is_symlink():
            self._counter.notice(f"{self._target}: the link is replaced by a file")
        elif self._target.exists():
            old = self._target.stat()
            new = path.stat()
            try:
                if (old.st_uid, old.st_gid) != (new.st_uid, new.st_gid):
                    os.chown(path, old.st_uid, old.st_gid, follow_symlinks=False)
            except OSError:
                self._counter.notice(f"{self._target}: it gets another owner or group")

    def _save(self, etag: str, content: bytes) -> None:
        size = len(content)
        if not self._target.exists() or self._target.stat().st_size != size or self._target.read_bytes() != content:
            with self._replacing(etag, size) as new:
                new.write(0, content)
        self._counter.add(files=1, done=size, transferred=size)

    @contextmanager
    def _replacing(self, etag: str, size: int) -> Iterator[Shared]:
        """Yield a partial file, and give it the name of the target once it is durable."""
        path = partial(self._target, etag)
        path.parent.mkdir(parents=True, exist_ok=True)
        mode = self._target.stat().st_mode & 0o777 if self._target.exists() else None
        flags = os.O_RDWR | os.O_CREAT | getattr(os, "O_BINARY", 0)
        # The owner has to be able to resume.
        with open(os.open(path, flags, 0o666 if mode is None else mode | 0o600), "r+b") as file:
            file.truncate(size)
            yield (new := Shared(file))
            new.flush()
            written = os.fstat(file.fileno())
        try:
            if mode is not None:
                path.chmod(mode)
            self._take_over(path)
            path.replace(self._target)
        except OSError:
            # A concurrent download of the same object shares the file, and may have renamed it already.
            if not (self._target.exists() and os.path.samestat(written, self._target.stat())):
                path.unlink(missing_ok=True)
                raise

    def _in_chunks(self, etag: str, listing: Listing) -> None:
        groups, is_resumed = _by_chunk(listing), partial(self._target, etag).exists()
        old, offsets = None, {}
        with ExitStack() as opened:
            if self._target.exists():
                file = opened.enter_context(self._target.open("rb"))
                old = Shared(file)
                has_size = os.fstat(file.fileno()).st_size == listing.size
                if has_size and all(_found(old, piece["offset"], piece) for piece in listing.chunks):
                    self._counter.add(done=listing.size)
                    return
                offsets = _offsets(file)
            with self._replacing(etag, listing.size) as new:

                def local(piece: Json) -> bytes | None:
                    chunk = _found(new if is_resumed else None, piece["offset"], piece)
                    return chunk or _found(old, offsets.get(piece["sha256"], int(piece["offset"])), piece)

                def fill(run: list[list[Json]]) -> None:
                    firsts = [pieces[0] for pieces in run]
                    start, end = firsts[0]["offset"], firsts[-1]["offset"] + firsts[-1]["length"]
                    found = [local(piece) for piece in firsts]
                    chunks = found if any(found) else self._fetch_run(etag, firsts)
                    for pieces, chunk in zip(run, chunks, strict=True):
                        self._place(new, etag, pieces, chunk or self._fetch(pieces[0]))
                    if start // _FLUSH_STEP != end // _FLUSH_STEP:
                        new.flush()

                longest = max((piece["length"] for piece in listing.chunks), default=1)
                each(_runs(groups), fill, min(WORKERS, max(2, _BUFFERED_MAX // longest)))
                # Windows does not replace an open file.
                opened.close()

    def _fetch_run(self, etag: str, run: list[Json]) -> list[memoryview | None]:
        """Return the verified chunks of a run that one S3 request delivers, which costs the store less."""
        start, length = run[0]["offset"], sum(piece["length"] for piece in run)
        content = memoryview(b"")
        if len(run) > 1 or (length > cutting.CHUNK_MAX and "chunk_length" not in run[0]):
            # The chunk API is tried next, and its failure is reported.
            with suppress(CairnError):
                content = memoryview(self._source.range(etag, start, length, has_alternative=True))
                self._counter.add(transferred=length)
        chunks = ((piece, content[piece["offset"] - start :][: piece["length"]]) for piece in run)
        return [chunk if sha256(chunk) == piece["sha256"] else None for piece, chunk in chunks]

    def _place(self, new: Shared, etag: str, pieces: list[Json], chunk: bytes | memoryview | None) -> None:
        for piece in pieces:
            start, length = piece.get("chunk_offset", 0), piece["length"]
            content = (chunk or b"")[start : start + length]
            new.write(piece["offset"], content if len(content) == length else self._over_s3(etag, piece))
            self._counter.add(done=length)

    def _fetch(self, piece: Json) -> bytes | None:
        """Return the verified chunk of a piece, if the chunk API delivers it."""
        if "data" in piece:
            chunk = base64.b64decode(piece["data"])
        else:
            # What S3 delivers of a range of a chunk could not be verified.
            is_whole = "chunk_length" not in piece
            try:
                path = f"/cas/chunks/{piece['sha256']}"
                base = self._source.as_base(piece["offset"])
                chunk = self._source.store.send("GET", path, None, base, has_alternative=is_whole).success().body
            except CairnError:
                if not is_whole:
                    raise
                return None
        self._counter.add(transferred=len(chunk))
        return chunk if sha256(chunk) == piece["sha256"] else None

    def _over_s3(self, etag: str, piece: Json) -> bytes:
        content = self._source.range(etag, piece["offset"], piece["length"])
        self._counter.add(transferred=len(content))
        if sha256(content) != piece["sha256"]:
            message = f"the bytes at offset {piece['offset']} do not have the SHA-256 of their chunk"
            raise CairnError("BadDigest", message)
        return content

    def _in_ranges(self, listing: Listing) -> None:
        headers = self._source.head().headers
        etag, size = headers["etag"].strip('"'), int(headers["content-length"])
        if self._target.exists():
            with self._target.open("rb") as old:
                if is_equal(Shared(old), os.fstat(old.fileno()).st_size, headers):
                    self._counter.add(done=size)
                    return
            if size > cutting.CHUNK_MIN:
                self._counter.travels_whole(self._source.url, listing.obstacle)
        with self._replacing(etag, size) as new:

            def fill(offset: int) -> None:
                content = self._source.range(etag, offset, min(PART_LENGTH, size - offset))
                new.write(offset, content)
                self._counter.add(done=len(content), transferred=len(content))

            each(range(0, size, PART_LENGTH), fill)
            self._check(new, size, headers)
