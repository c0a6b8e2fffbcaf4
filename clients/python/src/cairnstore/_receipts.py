"""Checks receipts without the store."""

import base64
import hashlib
import json
import os
from collections.abc import Iterator, Sequence
from pathlib import Path

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from . import _multipart, _upload, cutting
from ._comparison import likely_part_lengths
from ._digests import STORE_CHUNK, checked_salt, of_kind
from ._errors import CairnError
from ._store import Json

_RECEIPT_MAX = 1 << 20
_HASH_LENGTH = 32
_LOG, _WITNESS = 1, 4


def verify(
    receipt: str,
    key: str,
    file: str | os.PathLike[str] | None = None,
    *,
    witnesses: Sequence[str] = (),
    quorum: int | None = None,
    part_size: int | None = None,
    salt: str | None = None,
) -> Json:
    """Return the entry that a receipt proves, or raise `CairnError`.

    `key` is the public key of the log. `quorum` of the `witnesses` must have signed too, by default all. `file` must
    have the content that the entry names. An encrypted object needs its `salt` for that. `part_size` is that of a
    multipart upload whose entry has no `digest_kind`, and is otherwise guessed.
    """
    try:
        _require(len(receipt) <= _RECEIPT_MAX, "it is too long")
        text = "\n".join(line.strip() for line in receipt.lstrip("\ufeff").strip().splitlines())
        proof, body, signatures = text.split("\n\n")
        _require(body.split("\n")[0] == key.strip().split("+")[0], "it belongs to another log")
        _require(_signer(key, _LOG, body, signatures) is not None, "the key of the log has not signed it")
        signers = {_signer(witness, _WITNESS, body, signatures) for witness in witnesses} - {None}
        needed = len(witnesses) if quorum is None else quorum
        _require(len(signers) >= needed, f"{len(signers)} witnesses have signed it, and {needed} are needed")
        entry: Json = json.loads(_proven(proof, body))
    except (ValueError, IndexError) as error:
        raise CairnError("InvalidReceipt", f"the receipt or a key is malformed: {error}") from error
    if salt and file is None:
        raise CairnError("InvalidArgument", "a salt needs a file")
    if file is not None:
        is_deletion = entry["event"].startswith(("ObjectRemoved:", "LifecycleExpiration:"))
        _require(not is_deletion, "it proves a deletion, and not that a content is stored")
        _require("digest" in entry, "its entry has no digest of a content")
        path = Path(file)
        kind = entry.get("digest_kind", "")
        secret = checked_salt(kind, salt)
        with path.open("rb") as content:
            if kind:
                digests = of_kind(content, entry["size"], kind, secret)
            else:
                digests = _digests(path, entry.get("etag", ""), part_size)
            is_same = path.stat().st_size == entry["size"] and entry["digest"] in digests
        _require(is_same, f"{path} does not have the content of its entry")
    return entry


def _require(holds: bool, otherwise: str) -> None:
    if not holds:
        raise CairnError("InvalidReceipt", otherwise)


def _decode(text: str) -> bytes:
    return base64.b64decode(text, validate=True)


def _hash(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


def _signer(key: str, kind: int, body: str, signatures: str) -> bytes | None:
    """Return the public key if it has signed the checkpoint."""
    name, key_id, encoded = key.strip().split("+", 2)
    public = _decode(encoded)
    _require(public[0] == kind, f"{name} is not an Ed25519 key of a {'log' if kind == _LOG else 'witness'}")
    for line in signatures.split("\n"):
        _, signer, encoded = line.split(" ")
        signature, message = _decode(encoded), body + "\n"
        if signer != name or signature[:4].hex() != key_id.lower():
            continue
        if kind == _WITNESS:
            message = f"cosignature/v1\ntime {int.from_bytes(signature[4:12])}\n{message}"
        try:
            Ed25519PublicKey.from_public_bytes(public[1:]).verify(
                signature[4 if kind == _LOG else 12 :], message.encode()
            )
        except InvalidSignature:
            return None
        return public
    return None


def _proven(proof: str, body: str) -> bytes:
    """Return the entry if its hashes lead to the root of the checkpoint (RFC 9162, section 2.1.3.2)."""
    first, extra, number, *siblings = proof.split("\n")
    _, size, root, *_ = body.split("\n")
    entry, index, last = _decode(extra.removeprefix("extra ")), int(number.removeprefix("index ")), int(size) - 1
    _require(first == "c2sp.org/tlog-proof@v1" and 0 <= index <= last, "it is not a proof of an entry")
    digest = _hash(b"\0", entry)
    for sibling in map(_decode, siblings):
        _require(last > 0 and len(sibling) == len(digest), "its hashes do not fit the size of the log")
        if index & 1 or index == last:
            digest = _hash(b"\1", sibling, digest)
            while index and not index & 1:
                index, last = index >> 1, last >> 1
        else:
            digest = _hash(b"\1", digest, sibling)
        index, last = index >> 1, last >> 1
    _require(last == 0 and digest == _decode(root), "its entry is not in the signed log")
    return entry


def _joined(hashes: list[bytes]) -> bytes:
    return hashes[0] if len(hashes) == 1 else _hash(*hashes)


def _digests(path: Path, etag: str, part_size: int | None) -> Iterator[str]:
    """Yield the digests that a file has after each kind of upload."""
    size = path.stat().st_size
    with path.open("rb") as file:
        count, rest = divmod(size, _HASH_LENGTH)
        if count > 1 and not rest and etag.endswith(f"-{count}"):
            # The digest is the SHA-256 of the hashes of the chunks, which would pass for a content of this size.
            yield _hash(*(_hash(file.read(_HASH_LENGTH)) for _ in range(count))).hex()
            return
        hashes, group = [_hash(chunk) for chunk in cutting.chunks(file)], _upload.PART_CHUNKS
        if len(hashes) > _upload.OBJECT_CHUNKS_MAX:
            hashes = [_joined(hashes[first : first + group]) for first in range(0, len(hashes), group)]
        yield _joined(hashes).hex()

        def part(start: int, end: int) -> bytes:
            file.seek(start)
            return _joined([_hash(file.read(min(STORE_CHUNK, end - at))) for at in range(start, end, STORE_CHUNK)])

        yield part(0, size).hex()
        steps = [part_size] if part_size else likely_part_lengths(size, etag)
        for step in steps or [_multipart.part_length(size)]:
            yield _hash(*(part(start, min(start + step, size)) for start in range(0, max(size, 1), step))).hex()
        file.seek(0)
        yield hashlib.file_digest(file, "sha256").hexdigest()
