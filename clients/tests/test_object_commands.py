"""`cairn rm`, `mb`, `rb`, `cat`, `stat`, `presign` and `versioning`, and the reports and warnings of the others."""

import json
import mmap
import time
import urllib.error
import urllib.request

import pytest
from programs import MIB, cairn, md5, noise
from test_commands import command, keys, only_reads, put_names, read, url, write

__all__ = ["command", "keys", "url"]


def documents(done) -> list[dict]:
    return [json.loads(line) for line in done.stdout.splitlines()]


def test_the_first_hour_needs_no_other_client(command, bucket, tmp_path):
    url = f"s3://{bucket}-first"
    assert command("mb", url).stdout.decode() == f"make_bucket: {url}\n"
    write(tmp_path, {"a +é.txt": b"one", "b": b"two"})
    command("cp", "a +é.txt", "--quiet", "b", f"{url}/", "--metadata=k=é")
    objects = [f"{url}/a +é.txt", f"{url}/b"]
    assert command("cat", *objects).stdout == b"onetwo"
    [status] = documents(command("stat", objects[0], "--json"))
    assert (status["size"], status["content_type"], status["metadata"]["k"]) == (3, "text/plain", "é")
    assert "NoSuchKey" in command("stat", f"{url}/typo", code=1).stderr
    upload = command("presign", objects[0], "--method=put").stdout.decode().strip()
    urllib.request.urlopen(urllib.request.Request(upload, b"new", {"content-type": "a/b"}, method="PUT"))
    download = command("presign", objects[0], "--expires-in=300").stdout.decode().strip()
    assert urllib.request.urlopen(download).read() == b"new"
    with pytest.raises(urllib.error.HTTPError, match="403"):
        urllib.request.urlopen(download.replace("Expires=300", "Expires=301"))
    command("cp", *objects, "down/")
    assert read(tmp_path / "down") == {"a +é.txt": b"new", "b": b"two"}
    for verb, state in [("show", "Disabled"), ("enable", "Enabled"), ("suspend", "Suspended"), ("show", "Suspended")]:
        assert documents(command("versioning", verb, url, "--json"))[0]["versioning"] == state
    assert "not empty" in command("rb", url, code=1).stderr
    command("rb", url, "--force", "--all-versions")
    assert "NoSuchBucket" in command("rm", objects[0], code=1).stderr


def test_rm_deletes_only_what_it_names(command, proxy, s3, bucket, url, keys):
    put_names(s3, bucket, "log/", "log/a\r", "log/keep.txt", "logins.db")
    for why, arguments in {
        "would delete everything": ["-r", url, "--include=*.txt"],
        "needs --recursive": [url],
        "--as-of": ["-r", url, "--as-of=2026-01-01"],
    }.items():
        assert why in command("rm", *arguments, code=1).stderr and proxy.requests == []
    assert "A folder needs --recursive" in command("rm", f"{url}log").stderr
    assert "no object has this prefix" in command("rm", "-r", f"{url}typo").stderr
    removal = ["rm", "-r", f"{url}log", "--exclude=*.txt", "--json"]
    *planned, summary = documents(command(*removal, "--dry-run"))
    assert only_reads(proxy) and summary == {"deleted": 2, "failures": 0, "dry_run": True}
    assert documents(command(*removal))[:-1] == planned and keys() == {"log/keep.txt", "logins.db"}


def test_history_is_deleted_only_on_request_and_no_object_returns(command, proxy, s3, bucket):
    s3.create_bucket(Bucket=(name := f"{bucket}-held"), ObjectLockEnabledForBucket=True)
    url = f"s3://{name}"
    held = s3.put_object(Bucket=name, Key="a", Body=b"", ObjectLockLegalHoldStatus="ON")["VersionId"]
    put_names(s3, name, "b c+", "b c+")
    command("rm", "-r", url)
    marker = s3.list_object_versions(Bucket=name, Prefix="b")["DeleteMarkers"][0]["VersionId"]
    command("rm", f"{url}/b c+", "--version-id", marker)
    assert command("cat", f"{url}/b c+").stdout == b"b c+"
    assert "--all-versions" in command("rb", url, "--force", code=1).stderr and only_reads(proxy)
    cairn("snapshot", "create", name, "kept")
    everything = ["rb", url, "--force", "--all-versions"]
    assert "snapshots" in command(*everything, code=1).stderr and only_reads(proxy)
    cairn("snapshot", "delete", name, "kept")
    for mode in [["--dry-run"], []]:
        assert "nothing is deleted" in command(*everything, *mode, code=1).stderr and only_reads(proxy)
        assert "AccessDenied" in command("rm", f"{url}/a", "--version-id", held, *mode, code=1).stderr
    s3.put_object_legal_hold(Bucket=name, Key="a", VersionId=held, LegalHold={"Status": "OFF"})
    assert b"4 deleted" in command(*everything, "--dry-run").stdout and only_reads(proxy)
    assert b"remove_bucket" in command(*everything).stdout


def test_sync_reports_its_losses_and_stays_within_its_limit(command, proxy, s3, bucket, url, keys, tmp_path):
    put_names(s3, bucket, "a", "b", "c")
    write(tmp_path, {"up/a": b"other"})
    sync = ["sync", "up", url, "--delete"]
    assert "2 would be deleted" in command(*sync, "--max-delete=1", code=1).stderr and only_reads(proxy)
    first, *_, summary = documents(command(*sync, "--dry-run", "--json"))
    assert first == {"action": "upload", "name": f"{url}a", "replaced": True} and summary["deleted"] == 2
    assert "1 replaced, 2 deleted" in command(*sync, "--max-delete=2").stderr and keys() == {"a"}


def test_sync_notices_a_second_change_through_one_memory_mapping(command, s3, bucket, url, tmp_path):
    write(tmp_path, {"up/db": bytes(4096)})
    with open(tmp_path / "up/db", "r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
        for text in [b"one", b"two"]:
            pages[:3] = text
            # The cache leaves out a file that has only just changed.
            time.sleep(0.05)
            command("sync", "up", url)
            assert s3.get_object(Bucket=bucket, Key="db")["Body"].read(3) == text


def test_an_update_names_the_acl_that_it_resets_and_a_stream_gets_its_hash(command, s3, bucket, url, tmp_path):
    s3.delete_public_access_block(Bucket=bucket)
    s3.delete_bucket_ownership_controls(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="a", Body=b"a", ACL="public-read")
    write(tmp_path, {"a": b"a"})
    assert "resets its ACL" in command("cp", "a", url, "--cache-control=no-cache").stderr
    assert "ACL" not in command("cp", "a", url, "--cache-control=no-store").stderr
    command("cp", "-", f"{url}b", "--metadata=md5chksum=stale", stdin=(content := noise(bucket, MIB)))
    assert s3.head_object(Bucket=bucket, Key="b")["Metadata"] == {"md5chksum": md5(content)}


def test_a_search_names_its_likely_mistake(command, s3, bucket, url):
    put_names(s3, bucket, "log/IMG1", "logins.db")
    for why, arguments in {
        "no object has this prefix": ["du", f"{url}typo"],
        "also selects logins.db": ["du", "-sh", f"{url}log"],
        "'*/IMG*'": ["find", f"{url}log/", "--name=IMG*"],
        "plain characters": ["find", url, "--name=*[12]"],
    }.items():
        assert why in command(*arguments).stderr
    done = command("du", "-sb", f"{url}log/")
    assert done.stdout.split()[:2] == [b"8", b"1"] and "cairn: " not in done.stderr
    assert b"\t9 B\t" in command("ls", url, "--human-readable").stdout


def test_undo_reverts_the_last_change_and_removes_no_version(command, s3, bucket, url):
    put_names(s3, bucket, "a +é", "a +é2")
    name = f"{url}a +é"
    assert "versioning is off" in command("undo", name, code=1).stderr
    command("versioning", "enable", url)
    assert "created the object" in command("undo", name, code=1).stderr
    assert "no such object" in command("undo", f"{url}a", code=1).stderr
    s3.put_object(Bucket=bucket, Key="a +é", Body=b"new")
    assert documents(command("undo", name, "--json"))[0]["undone"] == "overwrite"
    for _ in range(3):
        s3.delete_object(Bucket=bucket, Key="a +é")
    assert documents(command("undo", name, "--json"))[0]["undone"] == "deletion"
    assert command("cat", name).stdout.decode() == "a +é"
    assert len(documents(command("ls", name, "--versions", "--json"))) == 8
    assert documents(command("stat", url, "--json"))[0]["versioning"] == "Enabled"


def test_cp_copies_within_the_store(command, s3, bucket, url, keys):
    kept = {"CacheControl": "no-store", "Metadata": {"k": "v"}, "ServerSideEncryption": "aws:kms"}
    s3.put_object(Bucket=bucket, Key="d/a +é", Body=b"one", Tagging="t=1", **kept)
    put_names(s3, bucket, "d/b.tmp")
    assert "inside the source" in command("cp", "-r", f"{url}d", f"{url}d/e", code=1).stderr
    assert "the same object" in command("cp", f"{url}d/b.tmp", f"{url}d/", code=1).stderr
    command("cp", "-r", f"{url}d", f"{url}dry", "--dry-run")
    command("cp", "-r", f"{url}d", f"{url}e", "--exclude=*.tmp", "--content-type=a/b")
    assert keys() == {"d/a +é", "d/b.tmp", "e/a +é"}
    copy = s3.get_object(Bucket=bucket, Key="e/a +é")
    assert {name: copy[name] for name in kept} == kept
    assert (copy["Body"].read(), copy["ContentType"], copy["TagCount"]) == (b"one", "a/b", 1)
    command("cp", f"{url}d/b.tmp", f"{url}e/a +é")
    assert s3.head_object(Bucket=bucket, Key="e/a +é")["ServerSideEncryption"] == "aws:kms"


def test_common_mistakes_get_advice(command, url):
    assert "--exclude '*' --include='*.md'" in command("rm", f"{url}*.md").stderr
    assert "would copy everything" in command("sync", ".", url, "--include=*.md", code=1).stderr
    assert "3 to 63 lowercase" in command("mb", "s3://My_Bucket", code=1).stderr
    assert "was not found" in command("presign", f"{url}typo").stderr
    assert "cairn undo" in command("restore", f"{url}a", code=1).stderr
