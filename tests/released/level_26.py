"""Creates or checks the data of feature level 26: `level_26.py create|check PROGRAM ARCHIVE`. It needs boto3.

The archive has these directories:

- `one`: declared buckets, the new checksums, a guarded copy, default origins, the records of imports, a recovery whose
  writes require versioning, and a backup target with retention and a takeover.
- `target`: three backups. The second is abandoned, and has a record of damage.
- `a`, `b`, `e`: a store whose unfinished rebuild of `c` onto `d` was redirected to `e`.
"""

import base64
import hashlib
import json
import os
import select
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import chdir, contextmanager
from pathlib import Path
from typing import Any

import boto3

ACCESS_KEY, SECRET_KEY = "released", "released-secret-key"
ENVIRONMENT = {
    **{name: value for name, value in os.environ.items() if not name.startswith(("CAIRN_", "AWS_"))},
    **{f"CAIRN_{role}_ACCESS_KEY": ACCESS_KEY for role in ("ROOT", "SOURCE")},
    **{f"CAIRN_{role}_SECRET_KEY": SECRET_KEY for role in ("ROOT", "SOURCE")},
    "CAIRN_CONSOLE": "off",
    "CAIRN_KEEP_FREE": "0",
}
BOOTSTRAP = """
[[bucket]]
name = "locked"
object_lock = true
retention = {mode = "GOVERNANCE", days = 3}

[[bucket]]
name = "data"
versioning = true
"""
CHECKSUMS = {
    "ChecksumSHA512": base64.b64encode(hashlib.sha512(b"hello").digest()).decode(),
    "ChecksumMD5": base64.b64encode(hashlib.md5(b"hello").digest()).decode(),
    "ChecksumXXHASH64": "JseCfYifbaM=",
    "ChecksumXXHASH3": "lVXoVVxi3P0=",
    "ChecksumXXHASH128": "tenBrQcbPn/Hec+qXlI4GA==",
}
PART_CHECKSUM = {"ChecksumXXHASH3": CHECKSUMS["ChecksumXXHASH3"]}
MOVED_KEYS = [f"moved-{number:02}" for number in range(60)]


def cairn(words: str, exit_code: int = 0) -> str:
    done = subprocess.run(["timeout", "120", PROGRAM, *words.split()], env=ENVIRONMENT, capture_output=True, text=True)
    assert done.returncode == exit_code, done
    return done.stdout


def report(words: str) -> Any:
    return json.loads(cairn(f"{words} --json"))


def wait_for(what: str, is_reached: Callable[[], object]) -> None:
    deadline = time.monotonic() + 180
    while not is_reached():
        assert time.monotonic() < deadline, f"timeout: {what}"
        # `time.sleep` fails under faketime, with which `clock.rs` says to run these tests.
        select.select([], [], [], 1)


@contextmanager
def server(words: str) -> Iterator[Any]:
    """Runs a server, and yields its S3 client."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    command = [PROGRAM, "server", *words.split(), "--listen", address]
    with subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any("cairn is ready" in line for line in process.stdout), command
            yield boto3.Session(ACCESS_KEY, SECRET_KEY, None, "us-east-1").client(
                "s3", endpoint_url=f"http://{address}"
            )
        finally:
            process.terminate()


def put(s3: Any, key: str) -> None:
    s3.put_object(Bucket="data", Key=key, Body=key.encode() * 10_000)


def must_have(s3: Any, key: str, bucket: str = "data") -> None:
    assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == key.encode() * 10_000, key


def import_user(name: str, exit_code: int) -> str:
    Path("iam").mkdir(exist_ok=True)
    Path("iam/users.json").write_text(json.dumps({name: {"secretKey": f"{name}-secret", "status": "enabled"}}))
    return cairn("admin --dir one import-iam --account root iam", exit_code)


def import_bucket() -> None:
    with server("source --buckets imported") as source:
        source.put_bucket_tagging(Bucket="imported", Tagging={"TagSet": [{"Key": "team", "Value": "a"}]})
        cairn(f"admin --dir one import --from {source.meta.endpoint_url} --bucket imported --wait")


def create_objects() -> None:
    Path("bootstrap.toml").write_text(BOOTSTRAP)
    with server("one --bootstrap bootstrap.toml --import-private-addresses") as s3:
        assert "feature level 26" in cairn("admin --dir one cluster")
        for name, value in CHECKSUMS.items():
            s3.put_object(Bucket="data", Key=name, Body=b"hello", **{name: value})
        upload = s3.create_multipart_upload(Bucket="data", Key="open", ChecksumAlgorithm="XXHASH3")["UploadId"]
        s3.upload_part(Bucket="data", Key="open", UploadId=upload, PartNumber=1, Body=b"hello", **PART_CHECKSUM)
        put(s3, "a")
        s3.put_object(Bucket="data", Key="a", Body=b"a mistake")
        cairn("undo s3://data/a --dir one")
        cairn("admin --dir one cors set https://app.example")
        import_user("anna", 0)
        import_bucket()
        assert s3.get_bucket_tagging(Bucket="imported")["TagSet"]
        s3.delete_bucket_tagging(Bucket="imported")


def create_backups() -> None:
    target = Path("target").resolve()
    with server("one"):
        cairn(f"backup create {target} --dir one")
    shared_packs = set(target.glob("packs/*/*"))
    subprocess.run(["cp", "-a", "one", "clone"], check=True)
    with server("clone") as s3:
        put(s3, "b")
        cairn(f"backup create {target} --dir clone")
    [pack] = set(target.glob("packs/*/*")) - shared_packs
    with pack.open("r+b") as file:
        file.seek(1_000)
        file.write(bytes(16))
    cairn("backup verify target --dir one", 1)
    with server("one"):
        retention = "--keep 2 --keep-daily 7 --keep-weekly 4 --keep-monthly 6"
        cairn(f"backup schedule {target} --every 7d --at 02:30 {retention} --verify 5% --take-over --dir one")

        def is_backed_up() -> bool:
            [status] = report("backup schedule --dir one")["targets"]
            return (status["last_backup"] or {}).get("id", "").startswith("3-") and not status["running"]

        wait_for("the scheduled backup", is_backed_up)
        cairn(f"backup recover {target} s3://data/a --to recovered --dir one")


def replace_disk(old: str, new: str, remedies: list[str]) -> None:
    """Stops the server during the rebuild."""
    shutil.rmtree(old)
    Path(new).mkdir()
    Path(new, "cairn-new-disk").touch()
    with server(f"a b {new}"):

        def is_rebuilding() -> bool:
            repair = report("admin --dir a repair")
            is_begun = sorted(disk["remedy"] for disk in repair["away"]) == remedies
            return is_begun and repair["moving_slots"] > 0 and repair["planned_slots"] == 0

        wait_for("the rebuild", is_rebuilding)


def create_redirected_moves() -> None:
    with server("a b c --coding 1+2 --buckets data") as s3:
        for key in MOVED_KEYS:
            put(s3, key)
        cairn("admin --dir a repair --begin-after 15s --rate 100kB")
    replace_disk("c", "d", ["emptying"])
    # Only the redirection frees `d` of its slots before the rebuild of `c` has ended.
    replace_disk("d", "e", ["emptied", "emptying"])


def check_redirected_moves() -> None:
    with server("a b e") as s3:
        assert report("admin --dir a repair")["moving_slots"] > 0
        cairn("admin --dir a clock accept")
        cairn("admin --dir a repair --rate unlimited")
        wait_for("the end of the moves", lambda: report("admin --dir a repair")["moving_slots"] == 0)
        assert [data["spare"] for data in report("admin --dir a repair")["protection"]] == [2]
        for key in MOVED_KEYS:
            must_have(s3, key)


def check_objects(s3: Any) -> None:
    lock = s3.get_object_lock_configuration(Bucket="locked")["ObjectLockConfiguration"]
    assert lock["Rule"]["DefaultRetention"] == {"Mode": "GOVERNANCE", "Days": 3}, lock
    assert s3.get_bucket_versioning(Bucket="data")["Status"] == "Enabled"
    for name, value in CHECKSUMS.items():
        assert s3.head_object(Bucket="data", Key=name, ChecksumMode="ENABLED")[name] == value, name
    [upload] = s3.list_multipart_uploads(Bucket="data")["Uploads"]
    [part] = s3.list_parts(Bucket="data", Key="open", UploadId=upload["UploadId"])["Parts"]
    assert PART_CHECKSUM.items() <= part.items(), part
    must_have(s3, "a")


def check_store() -> None:
    with server("one --import-private-addresses") as s3:
        check_objects(s3)
        must_have(s3, "a", "recovered")
        assert len(s3.list_object_versions(Bucket="recovered")["Versions"]) == 3
        assert "https://app.example" in cairn("admin --dir one cors show")
        [status] = report("backup schedule --dir one")["targets"]
        schedule = {"at": "02:30", "keep": 2, "keep_daily": 7, "keep_weekly": 4, "keep_monthly": 6, "verify_percent": 5}
        assert schedule.items() <= status["schedule"].items() and status["abandoned"] == ["2"], status
        cairn("admin --dir one clock accept")
        # Only the record of the import tells that the source once had this user.
        assert "differs user anna" in import_user("bert", 1)
        # Likewise, only its record keeps the removed tags from returning.
        import_bucket()
        try:
            tags = s3.get_bucket_tagging(Bucket="imported")
        except s3.exceptions.ClientError as error:
            tags = error.response["Error"]["Code"]
        assert tags == "NoSuchTagSet", tags


def check_target() -> None:
    listing = cairn("backup list target --dir one")
    assert [line[0] for line in listing.splitlines() if "damaged" in line] == ["2"], listing
    cairn("backup restore target restored --master-key-file one/master-key --clock-is-behind")
    with server("restored --master-key-file one/master-key") as s3:
        check_objects(s3)


def create() -> None:
    create_objects()
    create_backups()
    create_redirected_moves()
    # These files have the paths of the temporary folder.
    for paths in Path().glob("*/cairn-directories"):
        paths.write_text("")
    subprocess.run(["tar", "-czSf", ARCHIVE, "one", "target", "a", "b", "e"], check=True)


def check() -> None:
    for form in ("rows", "journal"):
        Path(form).mkdir()
        with chdir(form):
            subprocess.run(["tar", "-xzf", ARCHIVE], check=True)
            if form == "journal":
                # The servers have to apply the entries of their logs again.
                stores = list(Path().glob("*/metadata/gen-*"))
                assert stores
                for store in stores:
                    shutil.rmtree(store)
            check_store()
            check_redirected_moves()
    with chdir("rows"):
        check_target()


if __name__ == "__main__":
    PROGRAM, ARCHIVE = (Path(word).resolve() for word in sys.argv[2:])
    with tempfile.TemporaryDirectory() as home, chdir(home):
        {"create": create, "check": check}[sys.argv[1]]()
