"""An upload reuses the chunks of another object that its user may read, and can set tags."""

import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from programs import IS_LONG, MIB, Program, cairn, noise
from proxy import Exchange, Proxy

TENSOR = 2 * MIB
NAME = "model.safetensors"
TAGS = {"loss": "0.25", "a b+é": "x=y/z", "empty": ""}
# One tensor, and the two chunks at its borders.
DELTA_MAX = 0.25


@dataclass
class Training:
    """A checkpoint with twelve tensors. The owner has stored it in `run/step-9`, and one tensor has changed since."""

    client: Program
    proxy: Proxy
    s3: Any
    bucket: str
    file: Path

    def url(self, key: str) -> str:
        return f"s3://{self.bucket}/{key}"

    def upload(self, key: str, **options: Any) -> float:
        """Return the bytes of the upload, with their heads, as a share of the file."""
        self.proxy.take_bytes()
        self.client("upload", **{"path": self.file, "url": self.url(key)} | options)
        stored = self.s3.get_object(Bucket=self.bucket, Key=key + NAME * key.endswith("/"))
        assert stored["Body"].read() == self.file.read_bytes()
        return self.proxy.take_bytes() / self.file.stat().st_size

    def copy(self, key: str) -> None:
        source = {"Bucket": self.bucket, "Key": f"run/step-9/{NAME}"}
        self.s3.copy_object(Bucket=self.bucket, Key=key, CopySource=source)


@pytest.fixture
def training(client: Program, proxy: Proxy, s3: Any, bucket: str, tmp_path: Path) -> Training:
    file = tmp_path / NAME
    file.write_bytes(old := noise("checkpoint", 12 * TENSOR))
    cairn("cp", str(file), f"s3://{bucket}/run/step-9/")
    file.write_bytes(old[: 5 * TENSOR] + noise("changed tensor", TENSOR) + old[6 * TENSOR :])
    return Training(client, proxy, s3, bucket, file)


def tags_of(s3: Any, bucket: str, key: str) -> dict[str, str]:
    return {tag["Key"]: tag["Value"] for tag in s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]}


@pytest.mark.basic
def test_a_checkpoint_reuses_the_nearest_earlier_one(training: Training, become_user: Callable[..., None]) -> None:
    training.s3.put_object(Bucket=training.bucket, Key=f"run/step-10/{NAME}.log", Body=b"no checkpoint")
    training.s3.put_object(Bucket=training.bucket, Key=f"run/step-11/{NAME}", Body=b"a placeholder")
    for step in [1, 2, 8, 100, 110]:
        training.s3.put_object(Bucket=training.bucket, Key=f"run/step-{step}/{NAME}", Body=b"")
    become_user(["s3:GetObject", "s3:PutObject", "s3:PutObjectTagging", "s3:ListBucket"])
    assert training.upload(f"run/step-12/{NAME}", tags=TAGS) < DELTA_MAX
    assert tags_of(training.s3, training.bucket, f"run/step-12/{NAME}") == TAGS


@pytest.mark.skipif(not IS_LONG, reason="long: it uploads thousands of files")
@pytest.mark.parametrize("client", ["cp"], indirect=True)
def test_the_predecessor_is_found_among_thousands_of_siblings(
    training: Training, become_user: Callable[..., None], tmp_path: Path
) -> None:
    # The last step is not on the first page of the listing.
    for step in range(313, 900_000, 313):
        (folder := tmp_path / f"many/step-{step}").mkdir(parents=True)
        (folder / NAME).touch()
    cairn("cp", "--recursive", str(tmp_path / "many"), training.url("a b/"))
    training.copy(f"a b/step-{step}/{NAME}")
    become_user(["s3:GetObject", "s3:PutObject", "s3:ListBucket"])
    assert training.upload(f"a b/step-{step + 313}/{NAME}") < DELTA_MAX


def test_a_folder_without_a_number_follows_the_last_step(training: Training, become_user: Callable[..., None]) -> None:
    for step in range(1, 5):
        training.s3.put_object(Bucket=training.bucket, Key=f"run/step-{step}/{NAME}", Body=b"")
    become_user(["s3:GetObject", "s3:PutObject", "s3:ListBucket"])
    assert training.upload("run/final/", path=training.file.parent) < DELTA_MAX


def test_a_named_base_needs_no_listing(training: Training, become_user: Callable[..., None]) -> None:
    training.copy("pre trained/weights é")
    become_user(["s3:GetObject", "s3:PutObject"])
    assert training.upload(f"run/step-10/{NAME}") > 1
    assert training.upload("tuned", base=training.url("pre trained/weights é")) < DELTA_MAX
    assert training.upload("one/", base=training.url("run/step-9/")) < DELTA_MAX
    assert training.upload("all/", path=training.file.parent, base=training.url("run/step-9")) < DELTA_MAX
    assert training.upload("absent", base=training.url("no/such/key")) > 1


def test_a_denied_object_lends_no_chunks(training: Training, become_user: Callable[..., None]) -> None:
    secret = f"{training.bucket}/run/step-9/{NAME}"
    statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{secret}"}
    training.s3.put_bucket_policy(Bucket=training.bucket, Policy=json.dumps({"Statement": [statement]}))
    become_user("s3:*")
    responses: list[bytes] = []
    training.proxy.after = lambda exchange: responses.append(exchange.answer)
    assert training.upload(f"run/step-10/{NAME}") > 1
    assert not any(b"step-9" in response for response in responses)
    assert training.upload("named", base=f"s3://{secret}") > 1


def test_a_base_that_is_deleted_meanwhile_only_costs_traffic(
    training: Training, become_user: Callable[..., None]
) -> None:
    def delete_base(exchange: Exchange) -> None:
        if exchange.requestline.startswith("POST /cas/objects"):
            training.s3.delete_object(Bucket=training.bucket, Key=f"run/step-9/{NAME}")

    become_user("s3:*")
    training.proxy.before = delete_base
    assert 0.9 < training.upload(f"run/step-10/{NAME}") < 1.1


@pytest.mark.parametrize("size", [5, MIB])
def test_tags_are_written_once_and_replaced(client: Program, s3: Any, bucket: str, tmp_path: Path, size: int) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    (tmp_path / "file").write_bytes(noise(bucket, size))
    steps = [({"tags": TAGS}, TAGS, 1), ({"tags": TAGS}, TAGS, 1), ({}, TAGS, 1), ({"tags": {"a": "b"}}, {"a": "b"}, 2)]
    for options, tags, versions in steps:
        client("upload", path=tmp_path, url=f"s3://{bucket}/", **options)
        assert tags_of(s3, bucket, "file") == tags
        assert len(s3.list_object_versions(Bucket=bucket)["Versions"]) == versions


def test_tags_need_their_permission(
    client: Program, s3: Any, bucket: str, tmp_path: Path, become_user: Callable[..., None]
) -> None:
    (tmp_path / "file").write_bytes(noise(bucket, MIB))
    become_user(["s3:GetObject", "s3:PutObject"])
    client.refuses("AccessDenied", "upload", path=tmp_path / "file", url=f"s3://{bucket}/file", tags=TAGS)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


@pytest.mark.parametrize("client", ["cp"], indirect=True)
def test_a_stream_takes_a_base_and_a_copy_takes_tags(training: Training, become_user: Callable[..., None]) -> None:
    become_user("s3:*")
    command = [*training.client.command, "cp", f"--endpoint={training.proxy.endpoint}"]
    base = f"--base={training.url(f'run/step-9/{NAME}')}"
    content = training.file.read_bytes()
    subprocess.run([*command, "-", training.url("piped"), base, "--tag=a=1", "--tag=b=2"], input=content, check=True)
    assert training.proxy.take_bytes() < DELTA_MAX * len(content)
    assert tags_of(training.s3, training.bucket, "piped") == {"a": "1", "b": "2"}
    cairn("cp", training.url("piped"), training.url("copied"), "--tag=c=3")
    assert tags_of(training.s3, training.bucket, "copied") == {"c": "3"}
    for useless in [base, "--tag=a=1"]:
        download = subprocess.run([*command, training.url("piped"), "-", useless], capture_output=True)
        assert download.returncode != 0 and b"is for uploads" in download.stderr


@pytest.mark.parametrize("client", ["python"], indirect=True)
def test_the_file_system_finds_a_base_and_sets_tags(
    training: Training, cairnstore: Any, become_user: Callable[..., None]
) -> None:
    from cairnstore.filesystem import CairnFileSystem

    become_user("s3:*")
    files = CairnFileSystem(training.proxy.endpoint, skip_instance_cache=True)
    with files.open(f"{training.bucket}/run/step-10/{NAME}", "wb", Tagging="a+b=1&empty") as file:
        file.write(content := training.file.read_bytes())
    assert training.proxy.take_bytes() < DELTA_MAX * len(content)
    assert tags_of(training.s3, training.bucket, f"run/step-10/{NAME}") == {"a b": "1", "empty": ""}
    files.copy(f"{training.bucket}/run/step-10/{NAME}", f"{training.bucket}/copied", Tagging="c=3")
    assert tags_of(training.s3, training.bucket, "copied") == {"c": "3"}
