"""Downloads one object."""

import base64
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO

from awscrt.checksums import crc32, crc32c, crc64nvme

from . import cutting
from ._errors import CairnError
from ._files import Shared, partial, sha256
from ._objects import PART_LENGTH, Listing, Object
from ._progress import Counter
from ._store import Json
from ._workers import each

_CHECKSUMS = {"crc32": (crc32, 4), "crc32c": (crc32c, 4), "crc64nvme": (crc64nvme, 8)}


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
        if listing.etag is None:
            self._in_ranges()
        else:
            self._in_chunks(listing.etag, listing)
        self._counter.add(files=1)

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
            yield Shared(file)
            file.flush()
            os.fsync(file.fileno())
        if mode is not None:
            path.chmod(mode)
        path.replace(self._target)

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

                def fill(pieces: list[Json]) -> None:
                    first = pieces[0]
                    chunk = _found(new if is_resumed else None, first["offset"], first)
                    chunk = chunk or _found(old, offsets.get(first["sha256"], int(first["offset"])), first)
                    self._place(new, etag, pieces, chunk or self._fetch(first))

                each(groups, fill)
                # Windows does not replace an open file.
                opened.close()

    def _place(self, new: Shared, etag: str, pieces: list[Json], chunk: bytes | None) -> None:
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
            try:
                chunk = self._source.store.send("GET", f"/cas/chunks/{piece['sha256']}").success().body
            except CairnError:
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

    def _in_ranges(self) -> None:
        headers = self._source.head().headers
        etag, size = headers["etag"].strip('"'), int(headers["content-length"])
        offsets = range(0, size, PART_LENGTH)
        with self._replacing(etag, size) as new:

            def fill(offset: int) -> None:
                content = self._source.range(etag, offset, min(PART_LENGTH, size - offset))
                new.write(offset, content)
                self._counter.add(done=len(content), transferred=len(content))

            each(offsets, fill)
            for name, (update, length) in _CHECKSUMS.items():
                # The checksum of a multipart upload can be composed of those of its parts, and is then skipped.
                if "-" in (expected := headers.get(f"x-amz-checksum-{name}", "-")):
                    continue
                checksum = 0
                for offset in offsets:
                    checksum = update(new.read(offset, PART_LENGTH), checksum)
                if checksum.to_bytes(length) != base64.b64decode(expected):
                    raise CairnError("BadDigest", "the bytes do not have the checksum of the object")
