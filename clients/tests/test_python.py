"""What only the Python client has."""

import hashlib
import io
import json
import pickle

import pandas
import pytest
from programs import CLIENTS, MIB, noise


def piece(seed, blocks, length):
    block = b"".join(hashlib.sha256(f"{seed}{number}".encode()).digest() for number in range(blocks))
    return (block * (length // len(block) + 1))[:length]


@pytest.mark.basic
def test_the_chunks_are_those_of_the_published_vectors(cairnstore):
    vectors = json.loads((CLIENTS.parent / "docs/internals/formats/cutting-vectors.json").read_text())
    assert len(vectors) >= 8
    for vector in vectors:
        content = io.BytesIO(b"".join(piece(**part) for part in vector["content"]))
        assert [len(chunk) for chunk in cairnstore.cutting.chunks(content)] == vector["lengths"], vector["name"]


@pytest.mark.basic
def test_a_border_is_found_at_each_place_of_a_block(cairnstore, monkeypatch):
    def lengths(content):
        return [len(chunk) for chunk in cairnstore.cutting.chunks(io.BytesIO(content))]

    content, shortest = noise("borders", 2 * MIB), cairnstore.cutting.CHUNK_MIN
    ending = content[: lengths(content)[0]][-32:]
    monkeypatch.setattr(cairnstore.cutting, "_BLOCK", 64)
    assert lengths(ending.rjust(shortest - 1, b"\0") + b"a") == [shortest]
    for length in range(shortest, shortest + 131):
        for rest in [b"", b"a", b"ab"]:
            assert lengths(ending.rjust(length, b"\0") + rest) == [length] + [len(rest)] * bool(rest)


def test_a_file_with_too_many_chunks_for_one_request_is_uploaded_in_parts(
    cairnstore, proxy, s3, bucket, tmp_path, monkeypatch
):
    monkeypatch.setattr(cairnstore._upload, "OBJECT_CHUNKS_MAX", 20)
    monkeypatch.setattr(cairnstore._upload, "PART_CHUNKS", 20)
    (tmp_path / "file").write_bytes(content := noise("parts", 20 * MIB))
    cairnstore.Client(endpoint=proxy.endpoint).upload(tmp_path / "file", f"s3://{bucket}/")
    assert "DELETE /cas/leases" in proxy.requests
    found = s3.get_object(Bucket=bucket, Key="file")
    assert found["ETag"].endswith('-2"') and found["Body"].read() == content


def test_a_request_is_repeated_for_a_minute(cairnstore):
    pauses = []
    while pause := cairnstore._retries.next_pause(len(pauses) + 1, None, sum(pauses), 0):
        pauses.append(pause)
    assert 60 <= sum(pauses) < 67
    assert cairnstore._retries.requested_pause("Thu, 01 Jan 1970 00:00:09 GMT", 2) == 7


def test_the_state_file_repeats_only_the_change_that_was_not_finished(cairnstore, s3, bucket, tmp_path):
    def keys():
        changes = cairnstore.Client().changes(bucket, follow=False, state=state)
        return (change["key"] for change in changes if "key" in change)

    state = tmp_path / "state"
    for key in "abc":
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    interrupted = keys()
    assert [next(interrupted), next(interrupted)] == ["a", "b"]
    state.write_text(f"\ufeff {state.read_text().strip().upper()}\r\n\r\n")
    assert (list(keys()), list(keys())) == (["b", "c"], [])


@pytest.mark.basic
def test_a_consumer_from_now_gets_the_change_on_which_it_has_failed(cairnstore, s3, bucket, tmp_path):
    def start():
        return cairnstore.Client().changes(bucket, after="now", follow=False, state=tmp_path / "state")

    s3.put_object(Bucket=bucket, Key="earlier", Body=b"")
    failing = start()
    s3.put_object(Bucket=bucket, Key="a", Body=b"")
    assert next(failing)["key"] == "a"
    s3.put_object(Bucket=bucket, Key="b", Body=b"")
    assert [change["key"] for change in start()] == ["a", "b"]


@pytest.mark.basic
def test_the_hints_of_zarr_and_dask_are_accepted(files, bucket):
    files.pipe(f"{bucket}/a", b"one")
    with type(files)(asynchronous=True).open(f"{bucket}/a", default_cache="none") as file:
        assert file.read() == b"one"


def test_a_folder_cannot_be_staged(cairnstore, bucket, tmp_path):
    with pytest.raises(cairnstore.CairnError, match="is not a regular file"):
        cairnstore.Client().stage(tmp_path, f"s3://{bucket}/a")


def test_pandas_writes_and_reads_urls(files, bucket):
    table = pandas.DataFrame({"number": range(100_000)})
    table.to_csv(f"cairn://{bucket}/a/table.csv", index=False)
    assert pandas.read_csv(f"cairn://{bucket}/a/table.csv").equals(table)


@pytest.mark.basic
def test_the_file_system_lists_copies_and_removes(files, bucket, tmp_path):
    files.pipe({f"{bucket}/a/{name}": name.encode() for name in ["x.txt", "b/y.txt", "b/z"]})
    files = pickle.loads(pickle.dumps(files))
    assert bucket in files.ls("", detail=False) and files.isdir(f"{bucket}/a") and not files.exists(f"{bucket}/b")
    assert files.ls(f"{bucket}/a", detail=False) == [f"{bucket}/a/x.txt", f"{bucket}/a/b"]
    assert files.glob(f"cairn://{bucket}/**/*.txt") == [f"{bucket}/a/b/y.txt", f"{bucket}/a/x.txt"]
    files.mv(f"{bucket}/a/b", f"{bucket}/c", recursive=True)
    files.get(f"{bucket}/c", f"{tmp_path}/c", recursive=True)
    files.put(f"{tmp_path}/c", f"{bucket}/d", recursive=True)
    files.rm(f"{bucket}/c", recursive=True)
    assert files.cat(bucket, recursive=True, on_error="omit") == {
        f"{bucket}/a/x.txt": b"x.txt",
        f"{bucket}/d/y.txt": b"b/y.txt",
        f"{bucket}/d/z": b"b/z",
    }
    with pytest.raises(FileNotFoundError):
        files.open(f"{bucket}/absent")


def test_many_ranges_need_one_request(files, proxy, bucket):
    files.pipe_file(path := f"{bucket}/file", content := noise(bucket, MIB))
    spans = [(900_000, 900_010), (0, 5), (3, 70_000), (-8, None), (7, 7), (MIB - 100, 2 * MIB)]
    proxy.requests.clear()
    starts, ends = map(list, zip(*spans, strict=True))
    assert files.cat_ranges([path] * len(spans), starts, ends) == [content[start:end] for start, end in spans]
    assert proxy.requests == [f"HEAD /{path}", f"GET /{path}"]


def test_a_reader_never_mixes_two_versions(files, bucket):
    files.pipe_file(path := f"{bucket}/file", b"old content")
    with files.open(path, cache_type="none") as file:
        assert file.read(3) == b"old"
        files.pipe_file(path, b"new content")
        with pytest.raises(OSError, match="replaced"):
            file.read()
