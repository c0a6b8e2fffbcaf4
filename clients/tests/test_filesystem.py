"""The file system for fsspec loses nothing, ignores nothing, and needs few requests."""

import importlib
import os
import pickle
import sys

import pytest
from programs import CLIENTS, IS_LONG, MIB, noise, run


@pytest.fixture
def fsspec(cairnstore):
    return importlib.import_module("fsspec")


@pytest.fixture
def fill(s3, bucket):
    def put(*keys):
        for key in keys:
            s3.put_object(Bucket=bucket, Key=key, Body=b"" if key.endswith("/") else key.encode())

    return put


@pytest.fixture
def keys(s3, bucket):
    return lambda: [found["Key"] for found in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


@pytest.mark.skipif(not IS_LONG, reason="it has 137 cases")
def test_the_abstract_suite_of_fsspec_passes(python_home, bucket, tmp_path):
    options = ["--noconftest", f"--basetemp={tmp_path}", CLIENTS / "tests/drivers/fsspec_suite.py"]
    run(sys.executable, "-m", "pytest", *options, env=os.environ | {"CAIRN_TEST_BUCKET": bucket})


def test_folders_cost_no_requests(files, proxy, bucket, fill, keys, tmp_path):
    fill("d/", "d/empty/", *(f"d/{n // 2}/{n}" for n in range(20)))
    assert len(files.find(f"{bucket}/d")) == 20 and len(proxy.requests) == 1
    files.get(f"{bucket}/d", tmp_path, recursive=True)
    assert (tmp_path / "d/9/19").read_text() == "d/9/19" and len(proxy.requests) == 1 + 22
    files.get([f"{bucket}/d/0/0", f"{bucket}/d/0/1"], tmp_path)
    assert (tmp_path / "1").read_text() == "d/0/1" and len(proxy.requests) == 1 + 22 + 2
    files.rm(f"{bucket}/d", recursive=True)
    assert keys() == [] and len(proxy.requests) == 1 + 22 + 2 + 3


def test_named_files_of_any_size_arrive_and_damaged_ones_do_not(files, proxy, bucket, tmp_path):
    def damage(exchange):
        if exchange.command == "GET" and "/cas/" not in exchange.path:
            exchange.answer = exchange.answer[::-1]

    files.pipe(contents := {f"{bucket}/{size}": noise(size, size) for size in [0, 9, MIB + 1]})
    with pytest.raises(FileNotFoundError, match="absent"):
        files.get([*contents, f"{bucket}/absent"], tmp_path)
    proxy.after = damage
    with pytest.raises(OSError, match="BadDigest"):
        files.get([f"{bucket}/9"], tmp_path)
    assert {f"{bucket}/{path.name}": path.read_bytes() for path in tmp_path.iterdir()} == contents


def test_odd_keys_arrive_or_are_named_and_are_all_removed(files, bucket, fill, keys, tmp_path):
    fill("d/../x", "d/a//b", "d/c//e", "d/c/e", "d/f", "d/f/g", "d/[1] <&> ", "d/\x01\r")
    assert {f"{root}/{name}" for root, _, names in files.walk(bucket) for name in names} == set(files.find(bucket))
    with pytest.raises(OSError) as raised:
        files.get(f"{bucket}/d", f"{tmp_path}/in", recursive=True)
    assert all(f"{bucket}/{key}:" in str(raised.value) for key in ["d/../x", "d/c/e", "d/f"])
    arrived = {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*") if path.is_file()}
    assert arrived == {"in/a/b", "in/c/e", "in/f/g", "in/[1] <&> ", "in/\x01\r"}
    files.rm(f"{bucket}/d", recursive=True)
    assert keys() == []


def test_put_names_what_it_leaves_out(files, bucket, keys, tmp_path):
    (tmp_path / "real").mkdir()
    (tmp_path / "real/a").touch()
    (tmp_path / "linked").symlink_to("real")
    (tmp_path / "broken").symlink_to("absent")
    with pytest.raises(OSError, match=r"(?s)2 failed.*linked.*broken"):
        files.put(f"{tmp_path}/", bucket, recursive=True)
    assert keys() == ["real/a"]


def test_a_move_into_itself_loses_nothing(files, bucket, fill, keys):
    fill("d/a", "d/b")
    files.mv(f"{bucket}/d", f"cairn://{bucket}/d/", recursive=True)
    files.mv(f"{bucket}/d/a", f"{bucket}/d/")
    with pytest.raises(OSError, match="into itself"):
        files.mv(f"{bucket}/d", f"{bucket}/d/old", recursive=True)
    with pytest.raises(OSError, match="both a source and a target"):
        files.mv([f"{bucket}/d/a", f"{bucket}/d/b"], [f"{bucket}/d/b", f"{bucket}/d/a"])
    files.mv(f"{bucket}/d/*", f"{bucket}/d/old/", recursive=True)
    assert keys() == ["d/old/a", "d/old/b"]


def test_a_move_renames_with_one_request_for_each_file(files, proxy, bucket, fill, keys, stored):
    fill("d/", "d/a %41+", "d/s/b", "e/")
    statuses = proxy.lose_first_answer("/b?renameObject")
    files.mv(f"{bucket}/d", f"{bucket}/e", recursive=True)
    assert keys() == ["e/", "e/d/", "e/d/a %41+", "e/d/s/b"] and statuses == [200, 200]
    assert [line for line in proxy.requests if "/a%20" in line] == [f"PUT /{bucket}/e/d/a%20%2541%2B?renameObject="]
    files.mv(f"{bucket}/e/d/s/b", bucket)
    assert stored("b") == b"d/s/b"
    with pytest.raises(FileNotFoundError):
        files.mv([f"{bucket}/absent"], [f"{bucket}/b"])
    with pytest.raises(IsADirectoryError):
        files.mv([f"{bucket}/e"], [f"{bucket}/b"])


def test_a_move_copies_for_other_attributes_or_another_bucket(files, proxy, s3, bucket, fill, keys):
    fill("a")
    s3.create_bucket(Bucket=f"{bucket}-other")
    files.mv(f"{bucket}/a", f"{bucket}/b", ContentType="a/b")
    files.mv(f"{bucket}/b", f"{bucket}-other/c")
    assert s3.head_object(Bucket=f"{bucket}-other", Key="c")["ContentType"] == "a/b"
    assert keys() == [] and "renameObject" not in str(proxy.requests)


@pytest.mark.parametrize("status", [404, 501])
def test_a_move_without_renames_deletes_only_what_it_has_copied(status, files, proxy, s3, bucket, fill, keys):
    def interfere(exchange):
        if "renameObject" in exchange.path:
            exchange.reply(status, b"")
        if exchange.path.endswith("/e/refused"):
            exchange.reply(403, b"")
        if "?delete" in exchange.path:
            s3.put_object(Bucket=bucket, Key="d/replaced", Body=b"newer")
            fill("d/new")

    fill("d/a", "d/deep/b", "d/refused", "d/replaced")
    proxy.before = interfere
    with pytest.raises(OSError, match=r"(?s)d/refused.*d/replaced"):
        files.mv(f"{bucket}/d", f"{bucket}/e", recursive=True, maxdepth=1)
    assert keys() == ["d/deep/b", "d/new", "d/refused", "d/replaced", "e/a", "e/replaced"]


@pytest.mark.parametrize("status", [200, 403, 503])
def test_an_error_is_not_taken_for_an_absent_file(status, files, proxy, bucket, fill):
    fill("d/a")
    proxy.before = lambda exchange: "prefix=d" in exchange.path and exchange.reply(status, b"")
    calls = [files.exists, files.isdir, files.isfile, files.find, files.du]
    for call in [*calls, lambda _: list(files.walk(bucket)), lambda _: files.glob(f"{bucket}/*/*")]:
        with pytest.raises(OSError) as raised:
            call(f"{bucket}/d")
        assert not isinstance(raised.value, FileNotFoundError)


def test_options_are_honoured_and_copies_keep_the_encryption(fsspec, proxy, s3, bucket, tmp_path):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(Bucket=bucket, Key="a", Body=b"old")["VersionId"]
    encrypting = {"endpoint_url": proxy.endpoint, "s3_additional_kwargs": {"ServerSideEncryption": "AES256"}}
    fsspec.filesystem("cairn", **encrypting).pipe(path := f"{bucket}/a", b"new", ContentType="a/b", Metadata={"c": "d"})
    assert f"PUT /{path}" in proxy.requests
    files = fsspec.filesystem("cairn")
    files.mv(path, f"{bucket}/b")
    head = s3.head_object(Bucket=bucket, Key="b")
    assert (head["ServerSideEncryption"], head["ContentType"], head["Metadata"]) == ("AES256", "a/b", {"c": "d"})
    files.cp_file(path, f"{bucket}/b", version_id=old)
    assert s3.head_object(Bucket=bucket, Key="b")["ServerSideEncryption"] == "AES256"
    files.get(path, tmp_path, version_id=old)
    assert (
        files.open(path, version_id=old).read() == files.cat(f"{bucket}/b") == (tmp_path / "a").read_bytes() == b"old"
    )
    files.put_file(tmp_path / "a", path, callback=(callback := fsspec.Callback()))
    assert callback.size == callback.value == 3


def test_other_options_are_refused(fsspec, files, bucket, fill):
    fill("a")
    for options in [{"anon": True}, {"client_kwargs": {"verify": False}}, {"s3_additional_kwargs": {"ACL": "private"}}]:
        with pytest.raises(TypeError, match="does not support"):
            fsspec.filesystem("cairn", **options)
    for call in [files.ls, files.info, files.exists, files.find, files.cat, files.open, files.touch, files.mkdir]:
        with pytest.raises(TypeError, match="unknown"):
            call(f"{bucket}/a", unknown=1)


@pytest.mark.parametrize("size", [1, MIB])
def test_of_two_exclusive_writers_one_fails(size, files, bucket, fill, stored):
    with pytest.raises(FileExistsError), files.open(f"{bucket}/a", "xb") as file:
        file.write(noise(bucket, size))
        fill("a")
    assert stored("a") == b"a"


@pytest.mark.basic
def test_a_small_file_with_a_new_key_costs_one_request(files, proxy, s3, bucket, stored):
    files.pipe({f"{bucket}/{name}": name.encode() for name in "abc"}, ContentType="a/b")
    assert sorted(proxy.requests) == [f"PUT /{bucket}/{name}" for name in "abc"] and stored("c") == b"c"
    assert s3.head_object(Bucket=bucket, Key="c")["ContentType"] == "a/b"
    s3.put_object(Bucket=bucket, Key="a", Body=b"old", ServerSideEncryption="aws:kms")
    files.pipe(f"{bucket}/a", b"new")
    assert stored("a") == b"new" and s3.head_object(Bucket=bucket, Key="a")["ServerSideEncryption"] == "aws:kms"
    # After a key that existed, the file system asks first, until it meets a new key.
    proxy.requests.clear()
    for name in "bde":
        files.pipe(f"{bucket}/{name}", b"b")
    assert [request.split()[0] for request in proxy.requests] == ["GET", "GET", "PUT", "PUT"]


def test_a_failed_writer_stores_nothing(files, bucket, keys):
    with pytest.raises(KeyError), files.open(f"{bucket}/a", "wb") as file:
        file.write(b"half")
        raise KeyError
    with files.transaction:
        files.pipe(f"{bucket}/b", b"whole")
        assert keys() == []
    assert keys() == ["b"]


def test_buckets_are_made_and_removed(files, bucket):
    files.mkdir(new := f"{bucket}-new")
    files.touch(f"{new}/a")
    with pytest.raises(FileExistsError):
        files.mkdir(new)
    with pytest.raises(OSError, match="not empty"):
        files.rmdir(new)
    files.rm(new, recursive=True)
    files.rmdir(new)
    assert not files.exists(new)


def test_a_reader_and_a_used_client_are_pickled(files, bucket, fill, tmp_path):
    fill("abc")
    with files.open(f"{bucket}/abc") as file:
        assert file.read(1) + pickle.loads(pickle.dumps(file)).read() == b"abc"
    assert pickle.loads(pickle.dumps(files.client)).download(f"s3://{bucket}/abc", tmp_path).bytes == 3


@pytest.mark.parametrize("cache", ["simplecache", "filecache", "blockcache"])
def test_the_caches_of_fsspec_pass_no_option_that_is_refused(cache, fsspec, bucket):
    with fsspec.open(url := f"{cache}::cairn://{bucket}/a", "w") as file:
        file.write("text")
    with fsspec.open(url, "r") as file:
        assert file.read() == "text"
