"""Compares a file with what the store says about an object."""

import base64
import hashlib
from collections.abc import Iterator, Mapping

from awscrt.checksums import crc32, crc32c, crc64nvme

from ._attributes import KMS_KEY
from ._files import Shared, sha256
from ._objects import PART_LENGTH
from ._store import Json

PART_MIN = 5 << 20
_CHECKSUMS = {"crc32": (crc32, 4), "crc32c": (crc32c, 4), "crc64nvme": (crc64nvme, 8)}
_HASHES = ("sha1", "sha256", "sha512", "md5")
_USUAL_PARTS_MIB = (8, 5, 16, 15, 50, 64, 100, 128)
# Each guess costs a pass over the file.
_GUESSES_MAX = 8


def likely_part_lengths(size: int, etag: str) -> list[int]:
    """Return the lengths of parts that give the number at the end of an ETag, the usual ones first."""
    suffix = etag.strip('"').partition("-")[2]
    count = int(suffix) if suffix.isdecimal() else 0
    if count < 2:
        return [max(size, 1)] * count
    shortest = -(-size // (count << 20))
    lengths = dict.fromkeys(mib << 20 for mib in (*_USUAL_PARTS_MIB, *range(shortest, shortest + _GUESSES_MAX)))
    return [length for length in lengths if length >= PART_MIN and -(-size // length) == count][:_GUESSES_MAX]


def fits(file: Shared, piece: Json) -> bool:
    """Return whether the file has a chunk where the object has it."""
    return bool(sha256(file.read(piece["offset"], piece["length"])) == piece["sha256"])


def _blocks(file: Shared, start: int, end: int) -> Iterator[bytes]:
    return (file.read(offset, min(PART_LENGTH, end - offset)) for offset in range(start, end, PART_LENGTH))


def md5_of(file: Shared, size: int) -> str:
    """Return the MD5 of a file in base64."""
    return base64.b64encode(_hash("md5", file, 0, size)).decode()


def has_checksum(headers: Mapping[str, str]) -> bool:
    return any(f"x-amz-checksum-{name}" in headers for name in (*_CHECKSUMS, *_HASHES))


def contradicts_checksum(file: Shared, size: int, headers: Mapping[str, str], start: int = 0) -> bool:
    for name in _HASHES:
        expected = headers.get(f"x-amz-checksum-{name}", "-")
        if "-" not in expected and _hash(name, file, start, start + size) != base64.b64decode(expected):
            return True
    for name, (update, length) in _CHECKSUMS.items():
        # The checksum of a multipart upload can be composed of those of its parts, and is then skipped.
        if "-" in (expected := headers.get(f"x-amz-checksum-{name}", "-")):
            continue
        checksum = 0
        for block in _blocks(file, start, start + size):
            checksum = update(block, checksum)
        if checksum.to_bytes(length) != base64.b64decode(expected):
            return True
    return False


def _hash(name: str, file: Shared, start: int, end: int) -> bytes:
    digest = hashlib.new(name, usedforsecurity=False)
    for block in _blocks(file, start, end):
        digest.update(block)
    return digest.digest()


def _has_etag(file: Shared, size: int, etag: str) -> bool:
    if "-" not in etag:
        return _hash("md5", file, 0, size).hex() == etag
    for step in likely_part_lengths(size, etag):
        parts = b"".join(_hash("md5", file, start, min(start + step, size)) for start in range(0, size, step))
        if etag.startswith(hashlib.md5(parts, usedforsecurity=False).hexdigest()):
            return True
    return False


def is_equal(file: Shared, size: int, headers: Mapping[str, str]) -> bool | None:
    """Return whether the file is the content of an object, or nothing if its headers do not tell.

    An equal CRC of 32 bits proves nothing: all files that end with their own CRC have the same one.
    """
    if int(headers["content-length"]) != size or contradicts_checksum(file, size, headers):
        return False
    if "x-amz-checksum-crc64nvme" in headers:
        return True
    # An ETag that differs does not have to be an MD5. With a KMS key it never is.
    return True if KMS_KEY not in headers and _has_etag(file, size, headers["etag"].strip('"')) else None
