"""Changes, jobs and receipts in all libraries."""

import base64
import hashlib
import io
import os
import urllib.request

import pytest
from boto3.s3.transfer import TransferConfig
from programs import MIB, cairn, noise


@pytest.mark.basic
def test_changes_continue_at_their_position(library, s3, bucket):
    for key in "ab":
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    first = library("changes", bucket=bucket)
    s3.put_object(Bucket=bucket, Key="c", Body=b"")
    assert (first["keys"], library("changes", bucket=bucket, after=first["position"])["keys"]) == (["a", "b"], ["c"])


def test_a_reader_reaches_the_end_while_other_buckets_change(library, proxy, s3, bucket):
    s3.create_bucket(Bucket="busy")
    proxy.before = lambda _: len(proxy.requests) < 5 and s3.put_object(Bucket="busy", Key="a", Body=b"")
    assert library("changes", bucket=bucket)["keys"] == []
    assert len(proxy.requests) == 2


@pytest.mark.basic
def test_a_job_is_submitted_and_awaited(library, s3, bucket):
    s3.put_object(Bucket=bucket, Key="a", Body=b"")
    assert library("delete", bucket=bucket) == ["done", 1]
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


@pytest.fixture(scope="module")
def proofs(s3, tmp_path_factory):
    """The key of a log, that of a witness, a file, and a receipt with the signature of the witness."""
    for name in ["proven", "proofs"]:
        s3.create_bucket(Bucket=name)
    key = cairn("admin", "receipts", "enable", "proven", "--to", "proofs", "--every", "1s")
    witness = cairn("admin", "witness", "enable", "witness.example.com")
    cairn("admin", "witness", "add", key)
    file = tmp_path_factory.mktemp("proofs") / "file"
    file.write_bytes(content := noise("proofs", 9 * MIB))
    s3.upload_fileobj(io.BytesIO(content), "proven", "parts")
    s3.put_object(Bucket="proven", Key="whole", Body=content)
    cairn("cp", file, "s3://proven/chunks")
    receipt = cairn("receipt", "get", "proven", "chunks") + "\n"
    request = "old 0\n\n" + receipt.split("\n\n", 1)[1]
    with urllib.request.urlopen(
        f"{os.environ['CAIRN_ENDPOINT']}/v1/witness/add-checkpoint", request.encode()
    ) as answer:
        return key, witness, file, receipt + answer.read().decode()


def test_the_command_compares_a_file_with_an_object_of_chunks(proofs, tmp_path):
    key, _, file, receipt = proofs
    (tmp_path / "receipt").write_text(receipt)
    assert "has this content" in cairn("verify", tmp_path / "receipt", "--key", key, file)


@pytest.mark.basic
def test_a_receipt_proves_a_file_however_it_was_uploaded(library, proofs):
    key, witness, file, witnessed = proofs
    for name in ["parts", "whole"]:
        assert library("verify", receipt=library("receipt", url=f"s3://proven/{name}"), key=key, path=file) == name
    saved = "\ufeff" + witnessed.replace("\n", " \r\n") + "\r\n"
    assert library("verify", receipt=saved, key=f"{key}\r\n", path=file, witnesses=[witness]) == "chunks"


def test_a_receipt_fits_other_parts_and_kept_blocks_but_no_deletion(library, proofs, cairnstore, s3, tmp_path):
    key = proofs[0]
    file = tmp_path / "file"
    url = f"s3://proven/{library.name}"
    file.write_bytes(content := noise(url, 11 * MIB))
    s3.upload_file(file, "proven", library.name, Config=TransferConfig(multipart_chunksize=5 * MIB))
    assert library("verify", receipt=cairn("receipt", "get", "proven", library.name), key=key, path=file)
    file.write_bytes(b"changed" + content[7:])
    assert library("upload", path=file, url=url)["transferred"] == 5 * MIB
    receipt = cairn("receipt", "get", "proven", library.name)
    assert library("verify", receipt=receipt, key=key, path=file)
    (tmp_path / "receipt").write_text(receipt + "\n")
    assert "has this content" in cairn("verify", tmp_path / "receipt", "--key", key, file)
    s3.delete_object(Bucket="proven", Key=library.name)
    *_, last = (client := cairnstore.Client()).changes("proven", follow=False)
    deletion = client.receipt("s3://proven", position=last["position"])
    library.refuses("proves a deletion", "verify", receipt=deletion, key=key, path=file)


def test_the_hashes_of_the_chunks_do_not_pass_for_the_content(library, proofs, cairnstore, tmp_path):
    client = cairnstore.Client()
    chunks = {hashlib.sha256(chunk).hexdigest(): chunk for chunk in [b"a" * 32, b"b" * 32]}
    for name, chunk in chunks.items():
        client._store.send("PUT", f"/cas/chunks/{name}", body=chunk).success()
    client._store.submit("/cas/objects/proven/tiny", {"chunks": [{"sha256": name, "length": 32} for name in chunks]})
    order = {"receipt": client.receipt("s3://proven/tiny"), "key": proofs[0], "path": tmp_path / "file"}
    order["path"].write_bytes(b"".join(chunks.values()))
    assert library("verify", **order) == "tiny"
    order["path"].write_bytes(bytes.fromhex("".join(chunks)))
    library.refuses("InvalidReceipt", "verify", **order)


def altered(receipt, line):
    lines = receipt.splitlines()
    head, space, encoded = lines[line].rpartition(" ")
    decoded = bytearray(base64.b64decode(encoded))
    decoded[-3] ^= 1
    lines[line] = head + space + base64.b64encode(decoded).decode()
    return "\n".join(lines)


def test_an_altered_receipt_or_file_is_refused(library, proofs, tmp_path):
    key, witness, file, receipt = proofs
    order = {"receipt": receipt, "key": key, "path": file, "witnesses": [witness]}
    (tmp_path / "other").write_bytes(file.read_bytes()[::-1])
    # These lines have the entry, a hash, the signature of the log, and that of the witness.
    for wrong in [{"receipt": altered(receipt, line)} for line in [1, 3, -2, -1]] + [
        {"path": tmp_path / "other"},
        {"witnesses": [witness, witness]},
    ]:
        library.refuses("InvalidReceipt", "verify", **order | wrong)
