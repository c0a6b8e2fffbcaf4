"""The wheel `cairnstore-server` installs a working `cairn`, and its pytest plugin gives each test a clean store."""

import os
import sys
from pathlib import Path

import pytest
from programs import CLIENTS, run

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


def test_the_package_passes_its_type_checker(tmp_path):
    run(sys.executable, "-m", "mypy", "--cache-dir", tmp_path, cwd=CLIENTS / "server")


def test_the_installed_wheel_serves_a_test_suite(tmp_path):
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
    assert list(temporary.glob("cairn-dev-*")) == []
