"""The wheel `cairnstore-server` installs a working `cairn`, and its pytest plugin gives each test a clean store."""

import os
import sys
from pathlib import Path

import pytest
from programs import CLIENTS, IS_LONG, run
from proxy import Proxy

pytestmark = [pytest.mark.basic, pytest.mark.python]

USER_TESTS = """
import os
import boto3
import pytest

boto3.setup_default_session(aws_access_key_id="other", aws_secret_access_key="other")
SESSION_OF_IMPORT = boto3.DEFAULT_SESSION


@pytest.mark.parametrize("turn", range(2))
def test_each_test_begins_with_the_declared_buckets(cairn_s3, turn):
    assert [bucket["Name"] for bucket in cairn_s3.list_buckets()["Buckets"]] == ["uploads"]
    assert cairn_s3.list_objects_v2(Bucket="uploads")["KeyCount"] == 0
    cairn_s3.create_bucket(Bucket="other", ACL="public-read")
    cairn_s3.put_object(Bucket="uploads", Key="hello", Body=b"hello")


def test_the_clients_of_an_application_reach_the_store(cairn_store):
    assert os.environ["AWS_ENDPOINT_URL"] == cairn_store.endpoint
    boto3.Session().client("s3").head_bucket(Bucket="uploads")
    boto3.client("s3").head_bucket(Bucket="uploads")
    assert cairn_store.client("iam").list_users()["Users"] == []


def test_the_default_session_is_restored():
    assert boto3.DEFAULT_SESSION is SESSION_OF_IMPORT


def test_a_failed_start_is_an_error():
    from cairnstore_server import DevServer, ServerError

    with pytest.raises(ServerError, match="did not start"):
        DevServer(["--no-such-option"])
"""


# `REAL` stands for the store of the developer's shell, which is the proxy of the outer test.
CLIENTS_OF_IMPORT = """
import os
import urllib.request

import boto3
import botocore.config
import cairnstore
import fsspec
import pytest

REAL = os.environ["CAIRN_ENDPOINT"]
S3 = boto3.client("s3", endpoint_url=REAL, region_name="eu-west-1")
VIRTUAL = botocore.config.Config(s3={"addressing_style": "virtual"})
HOSTED = boto3.client("s3", endpoint_url=REAL.replace("127.0.0.1", "localhost"), config=VIRTUAL)
IAM = boto3.client("iam", endpoint_url=REAL)
BUCKET = boto3.resource("s3", endpoint_url=REAL).Bucket("uploads")
FILES = fsspec.filesystem("cairn")
CLIENT = cairnstore.Client()


def keys(s3):
    return [found["Key"] for found in s3.list_objects_v2(Bucket="uploads").get("Contents", [])]


@pytest.mark.parametrize("s3", [S3, HOSTED])
def test_boto3(cairn_s3, s3):
    s3.put_object(Bucket="uploads", Key="a b/é", Body=b"one")
    BUCKET.upload_file(__file__, "b")
    assert keys(s3) == keys(cairn_s3) == ["a b/é", "b"]
    url = s3.generate_presigned_url("get_object", {"Bucket": "uploads", "Key": "a b/é"})
    assert urllib.request.urlopen(url).read() == b"one"
    with pytest.raises(s3.exceptions.NoSuchKey):
        s3.get_object(Bucket="uploads", Key="absent")
    assert s3.list_buckets()["Buckets"] and IAM.list_users()["Users"] == []


def test_cairnstore(cairn_s3):
    FILES.pipe("uploads/a", b"")
    fsspec.filesystem("cairn").pipe("uploads/b", b"")
    CLIENT.upload(__file__, "s3://uploads/c")
    assert keys(cairn_s3) == ["a", "b", "c"]


def test_a_second_server_keeps_its_clients(cairn_s3):
    from cairnstore_server import DevServer

    with DevServer() as second:
        assert second.client().list_buckets()["Buckets"] == []
"""

ENGINES_OF_IMPORT = """
import deltalake
import lance
import pyarrow

S3FS = fsspec.filesystem("s3", endpoint_url=REAL)


@pytest.mark.parametrize("key", ["first", "second"])
def test_s3fs(cairn_s3, key):
    cairn_s3.put_object(Bucket="uploads", Key=key, Body=b"")
    assert S3FS.ls("uploads") == [f"uploads/{key}"]
    S3FS.pipe("uploads/written", b"one")
    assert S3FS.cat("uploads/written") == b"one" and keys(cairn_s3) == [key, "written"]
    assert len(S3FS.ls("uploads")) == 2


def test_delta_rs_and_lance(cairn_store):
    table = pyarrow.table({"x": [1, 2]})
    deltalake.write_deltalake("s3://uploads/delta", table)
    assert deltalake.DeltaTable("s3://uploads/delta").to_pyarrow_table().num_rows == 2
    lance.write_dataset(table, "s3://uploads/lance")
    assert lance.dataset("s3://uploads/lance").count_rows() == 2
"""


def test_the_package_passes_its_type_checker(tmp_path):
    run(sys.executable, "-m", "mypy", "--cache-dir", tmp_path, cwd=CLIENTS / "server")


def test_the_installed_wheel_serves_a_test_suite(tmp_path: Path, python_home: None, proxy: Proxy) -> None:
    # Compressing a debug build would take longer than the rest of the test.
    program = tmp_path / "program"
    program.write_text(f'#!/bin/sh\nexec "{os.environ["CAIRN_BIN"]}" "$@"\n')
    program.chmod(0o755)
    variables = os.environ | {"WHEEL_PROGRAM": str(program), "WHEEL_PLATFORM": f"manylinux_2_28_{os.uname().machine}"}
    build = [sys.executable, "-B", "-m", "hatchling", "build", "--target", "wheel", "--directory", tmp_path]
    run(*build, cwd=CLIENTS / "server", env=variables)
    site, temporary = tmp_path / "site", tmp_path / "temporary"
    pip = [Path(os.environ["CAIRN_CLIENTS"]) / "venv/bin/python", "-m", "pip", "--python", sys.executable, "install"]
    run(*pip, "--no-index", "--target", site, *tmp_path.glob("*.whl"))

    temporary.mkdir()
    variables |= {"PYTHONPATH": str(site), "TMPDIR": str(temporary), "AWS_ENDPOINT_URL_S3": "http://127.0.0.1:1"}
    version = run(site / "bin/cairnstore-server", "--version", env=variables)
    assert version == run(site / "bin/cairn", "--version") == run(program, "--version")
    (tmp_path / "pytest.ini").write_text("[pytest]\ncairn_args = --buckets uploads\n")
    (tmp_path / "test_user.py").write_text(USER_TESTS)
    assert "5 passed" in run(sys.executable, "-m", "pytest", "test_user.py", cwd=tmp_path, env=variables)
    (tmp_path / "test_import.py").write_text(CLIENTS_OF_IMPORT + ENGINES_OF_IMPORT * IS_LONG)
    python = Path(os.environ["CAIRN_CLIENTS"]) / "engines/bin/python" if IS_LONG else sys.executable
    variables |= {"PYTHONPATH": f"{site}:{os.environ['PYTHONPATH']}", "CAIRN_ENDPOINT": proxy.endpoint}
    run(python, "-m", "pytest", "test_import.py", cwd=tmp_path, env=variables)
    assert proxy.requests == []
    assert list(temporary.glob("cairn-dev-*")) == []
