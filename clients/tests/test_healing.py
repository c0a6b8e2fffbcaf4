"""An upload of the original heals an object whose data is lost."""

import mmap
import os
import socket
import subprocess
import time
from contextlib import suppress
from dataclasses import replace
from urllib.request import urlopen

import boto3
import pytest
from botocore.exceptions import BotoCoreError, ClientError
from programs import MIB, cairn, noise


@pytest.fixture
def own_store(tmp_path):
    """A server without parity that only this test uses. Yields its endpoint."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    command = [os.environ["CAIRN_BIN"], "server", tmp_path / "store", "--listen", address, "--console", "off"]
    server = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        while server.poll() is None:
            with suppress(OSError), urlopen(f"http://{address}/health/writes"):
                break
            time.sleep(0.1)
        yield f"http://{address}"
    finally:
        server.kill()
        server.wait()


def damage(store, find):
    """Zero some bytes in each segment, at the place that `find` returns unless it is negative."""
    for path in store.rglob("*.seg"):
        with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as segment:
            if 0 <= (at := find(segment)) < len(segment) - 512:
                segment[at : at + 512] = bytes(512)
                segment.flush()


@pytest.mark.basic
def test_an_upload_of_the_originals_heals_all_kinds_of_objects(client, own_store, tmp_path):
    client, s3 = replace(client, endpoint=own_store), boto3.client("s3", endpoint_url=own_store)
    lengths = {"encrypted": 300_000, "small": 30_000, "block": 300_000, "parts": 300_000, "chunks": 6 * MIB}
    files = {name: noise(name, length) for name, length in (lengths | {"good": 30_000}).items()}
    (folder := tmp_path / "files").mkdir()
    for name, content in files.items():
        (folder / name).write_bytes(content)
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="encrypted", Body=files["encrypted"], ServerSideEncryption="AES256")
    damage(tmp_path / "store", lambda _: 100_000)
    s3.put_object(Bucket="photos", Key="block", Body=files["block"], Metadata={"kept": "yes"})
    upload = {"Bucket": "photos", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=files["parts"])["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    for name in ["small", "chunks", "good"]:
        client("upload", path=folder / name, url=f"s3://photos/{name}")
    s3.copy_object(Bucket="photos", Key="shared", CopySource="photos/block")
    for name in lengths.keys() - {"encrypted"}:
        damage(tmp_path / "store", lambda segment, name=name: segment.find(files[name][-9_000:-8_900], 0, 32 * MIB))
    for name in lengths:
        with suppress(BotoCoreError, ClientError):
            s3.get_object(Bucket="photos", Key=name)["Body"].read()
        client.refuses("DataLost", "download", path=tmp_path / "copy", url=f"s3://photos/{name}")

    assert client("upload", path=folder, url="s3://photos/")["transferred"] < sum(lengths.values()) - 2 * MIB
    for name, content in (files | {"shared": files["block"]}).items():
        assert s3.get_object(Bucket="photos", Key=name)["Body"].read() == content, name
    assert s3.head_object(Bucket="photos", Key="block")["Metadata"] == {"kept": "yes"}
    assert s3.head_object(Bucket="photos", Key="encrypted")["ServerSideEncryption"] == "AES256"
    assert cairn("admin", "--endpoint", own_store, "lost") == ""
    assert client("upload", path=folder, url="s3://photos/")["transferred"] == 0
