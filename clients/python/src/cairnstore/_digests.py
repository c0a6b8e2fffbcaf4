"""Computes the digest of a file for an entry that names its kind."""

import hashlib
import hmac
import io
import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice
from typing import IO, cast

from . import _upload, cutting
from ._errors import CairnError

# The length of the chunks into which the store cuts what arrives through S3.
STORE_CHUNK = 16 << 20
_RUN = r"(\d{1,5})x(\d{0,15})([bcs])"


@dataclass(frozen=True)
class _Run:
    count: int
    # A piece without a length is a part of the cutting rule.
    length: int | None
    kind: str


class _Section(io.RawIOBase):
    """The next bytes of a file."""

    def __init__(self, file: IO[bytes], length: int) -> None:
        self._file = file
        self._left = length

    def read(self, size: int = STORE_CHUNK) -> bytes:
        content = self._file.read(min(size, self._left))
        self._left -= len(content)
        return content


def _runs(kind: str, size: int) -> list[_Run]:
    if kind in ("bytes", "chunks", "salted"):
        return [_Run(1, size, kind[0])]
    if not re.fullmatch(f"list:{_RUN}(,{_RUN}){{0,63}}", kind):
        raise CairnError("InvalidReceipt", f"no file can be compared with a digest of the kind {kind!r}")
    return [_Run(int(count), int(length) if length else None, of) for count, length, of in re.findall(_RUN, kind)]


def _piece(file: IO[bytes], size: int, run: _Run, salt: bytes, is_by_rule: bool) -> bytes | None:
    """Return the digest of the next piece, if the file has one of this kind."""
    section = _Section(file, size if run.length is None else run.length)
    blocks: Iterator[bytes] = iter(section.read, b"")
    digest = hashlib.sha256()
    if run.kind != "c":
        for block in blocks:
            digest.update(block)
        return hmac.digest(salt, digest.digest(), "sha256") if run.kind == "s" else digest.digest()
    end = file.tell()
    if is_by_rule:
        blocks = islice(cutting.chunks(cast(IO[bytes], section)), _upload.PART_CHUNKS if run.length is None else None)
    count = 0
    for block in blocks:
        digest.update(hashlib.sha256(block).digest())
        end += len(block)
        count += 1
    file.seek(end)
    return digest.digest() if count > 1 else None


def checked_salt(kind: str, salt: str | None) -> bytes:
    """Return the salt, which must be given exactly if a digest of this kind has one."""
    if not kind or not any(run.kind == "s" for run in _runs(kind, 0)):
        if salt:
            raise CairnError("InvalidArgument", "the digest of this entry has no salt")
        return b""
    if not salt or not re.fullmatch("[0-9a-fA-F]{64}", salt.strip()):
        raise CairnError("InvalidArgument", "the digest of an encrypted object needs its salt of 64 hexadecimal digits")
    return bytes.fromhex(salt.strip())


def of_kind(file: IO[bytes], size: int, kind: str, salt: bytes) -> Iterator[str]:
    """Yield the digests that a file has with the chunks of the store, and with those of the cutting rule."""
    runs = _runs(kind, size)
    for is_by_rule in [False, True] if any(run.kind == "c" for run in runs) else [False]:
        file.seek(0)
        pieces = [_piece(file, size, run, salt, is_by_rule) for run in runs for _ in range(run.count)]
        if all(pieces) and file.tell() == size:
            joined = b"".join(filter(None, pieces))
            yield hashlib.sha256(joined).hexdigest() if kind.startswith("list:") else joined.hex()
