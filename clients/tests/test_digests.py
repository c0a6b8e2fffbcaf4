"""A receipt fits the stored content and no other, in all four verifiers."""

import base64
import hashlib
import importlib
import json
import os
import struct
import subprocess

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.asymmetric.mldsa import MLDSA44PrivateKey
from programs import MIB, cairn, noise

BUCKET = "digests"
SECRET = {"ServerSideEncryption": "AES256"}


def sha256(*parts):
    return hashlib.sha256(b"".join(parts)).digest()


def encoded(*parts):
    return base64.b64encode(b"".join(parts)).decode()


def refusal(*arguments):
    done = subprocess.run([os.environ["CAIRN_BIN"], *arguments], capture_output=True, text=True)
    return done.stderr if done.returncode else None


@pytest.fixture
def objection(client, tmp_path):
    """Return why the client does not take a content for that of a receipt, or nothing."""

    def check(receipt, key, content, salt=None):
        (file := tmp_path / "file").write_bytes(content)
        if client.name == "cp":
            (tmp_path / "receipt").write_text(receipt)
            return refusal("verify", tmp_path / "receipt", file, "--key", key, *(["--salt", salt] if salt else []))
        _, errors = client.finish(
            process := client.start("verify", receipt=receipt, key=key, path=file, salt=salt or "")
        )
        return errors if process.returncode else None

    return check


@pytest.fixture(scope="module")
def log(s3):
    for name in [BUCKET, "digest-logs"]:
        s3.create_bucket(Bucket=name)
    return cairn("admin", "receipts", "enable", BUCKET, "--to", "digest-logs", "--every", "1s")


def in_parts(s3, key, parts, **options):
    upload = {"Bucket": BUCKET, "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **options)["UploadId"]
    sent = [
        {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=part)["ETag"]}
        for n, part in enumerate(parts, 1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": sent})


@pytest.fixture(scope="module")
def contents(s3, log):
    content = noise(BUCKET, 17 * MIB)
    in_parts(s3, "short", [content[:32]])
    in_parts(s3, "uneven", [content[:-7], content[-7:]])
    in_parts(s3, "parts", [content[: 5 * MIB + 1], b"end"], **SECRET)
    s3.put_object(Bucket=BUCKET, Key="medium", Body=content[:9000])
    # The store has to hash these three itself, because no client sends their SHA-256.
    for source in ["short", "medium", "uneven"]:
        s3.copy_object(Bucket=BUCKET, Key=f"secret-{source}", CopySource=f"{BUCKET}/{source}", **SECRET)
    return {
        "short": content[:32],
        "medium": content[:9000],
        "uneven": content,
        "parts": content[: 5 * MIB + 1] + b"end",
    }


def test_a_receipt_fits_uneven_parts_and_never_the_hash_of_a_part(objection, log, contents):
    assert not objection(cairn("receipt", "get", BUCKET, "uneven"), log, contents["uneven"])
    receipt = cairn("receipt", "get", BUCKET, "short")
    assert not objection(receipt, log, contents["short"])
    assert "content" in objection(receipt, log, sha256(contents["short"]))


def test_an_encrypted_object_fits_only_with_its_salt(client, objection, log, contents):
    for key in (
        ["secret-short", "secret-medium", "secret-uneven", "parts"]
        if client.name == "cp"
        else ["secret-short", "parts"]
    ):
        salt = cairn("receipt", "salt", BUCKET, key)
        receipt = cairn("receipt", "get", BUCKET, key)
        content = contents[key.removeprefix("secret-")]
        assert not objection(receipt, log, content, salt), key
        assert b"etag" not in base64.b64decode(receipt.split()[2])
    assert client.name == "cp" or client("salt", url=f"s3://{BUCKET}/parts") == salt
    assert "encrypted" in objection(receipt, log, content)
    assert "content" in objection(receipt, log, content[::-1], salt)


def test_only_a_reader_gets_the_salt(contents, cairnstore, become_user):
    assert "NoSuchKey" in refusal("receipt", "salt", BUCKET, "absent")
    assert "not encrypted" in refusal("receipt", "salt", BUCKET, "short")
    assert cairn("receipt", "salt", BUCKET, "parts") != cairn("receipt", "salt", BUCKET, "secret-short")
    become_user(["cairn:GetReceipt", "s3:ListBucket", "s3:PutObject"])
    with pytest.raises(cairnstore.CairnError, match="AccessDenied"):
        cairnstore.Client().salt(f"s3://{BUCKET}/parts")


def signed(name, kind, private, message, time=b""):
    """Return a public key and its line in a checkpoint."""
    public = bytes([kind]) + private.public_key().public_bytes_raw()
    key_id = sha256(name.encode(), b"\n", public)[:4]
    return f"{name}+{key_id.hex()}+{encoded(public)}", f"— {name} {encoded(key_id, time, private.sign(message))}\n"


def issued(**members):
    """Return the receipt of the only entry of a new log, and the key of this log."""
    entry = json.dumps({"event": "ObjectCreated:Put", "key": "a", **members}).encode()
    body = "log\n1\n" + encoded(sha256(b"\0", entry)) + "\n"
    key, line = signed("log", 1, Ed25519PrivateKey.generate(), body.encode())
    return f"c2sp.org/tlog-proof@v1\nextra {encoded(entry)}\nindex 0\n\n{body}\n{line}", key


def test_entries_without_lengths_or_without_a_kind_fit_too(objection, cairnstore, tmp_path):
    (file := tmp_path / "source").write_bytes(content := noise("kinds", 6 * MIB))
    with file.open("rb") as source:
        of_chunks = sha256(*map(sha256, importlib.import_module("cairnstore.cutting").chunks(source)))
    for members, digest in [
        ({"digest_kind": "chunks"}, of_chunks),
        ({"digest_kind": "list:1xc"}, sha256(of_chunks)),
        ({"etag": "0-2"}, sha256(sha256(content[: 5 * MIB]), sha256(content[5 * MIB :]))),
    ]:
        assert not objection(*issued(size=len(content), digest=digest.hex(), **members), content), members


def test_the_command_verifies_a_witness_that_signs_with_ml_dsa(tmp_path):
    receipt, key = issued()
    root = base64.b64decode(receipt.splitlines()[6])
    time = (1_700_000_000).to_bytes(8)
    for size in [1, 2]:
        message = b"subtree/v1\n\0\x04west" + time + b"\x03log" + struct.pack(">QQ", 0, size) + root
        witness, line = signed("west", 6, MLDSA44PrivateKey.generate(), message, time)
        (tmp_path / "policy").write_text(f"log {key}\nwitness west {witness}\nquorum west\n")
        (tmp_path / "receipt").write_text(receipt + line)
        refused = refusal("verify", tmp_path / "receipt", "--policy", tmp_path / "policy")
        assert refused is None if size == 1 else "the signature of west is wrong" in refused
