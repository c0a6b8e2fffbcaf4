"""The libraries miss no change, and take an incomplete past neither for a missing file nor for an empty folder."""

import os
import pickle
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from programs import CLIENTS, IS_LONG, Program, run


@pytest.fixture
def then(s3: Any, bucket: str) -> str:
    """A time at which `t/kept` and `t/lost` existed. The version of `t/lost` has been removed since."""
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(Bucket=bucket, Key="t/kept", Body=b"kept")
    version = s3.put_object(Bucket=bucket, Key="t/lost", Body=b"lost")["VersionId"]
    time.sleep(0.01)
    then = datetime.now(UTC).isoformat(timespec="milliseconds")
    time.sleep(0.01)
    s3.put_object(Bucket=bucket, Key="t/lost", Body=b"new")
    s3.delete_object(Bucket=bucket, Key="t/lost", VersionId=version)
    return then


@pytest.mark.basic
def test_now_is_a_position_before_the_first_change(library: Program, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="earlier", Body=b"")
    position = library("start", bucket=bucket)
    s3.put_object(Bucket=bucket, Key="later", Body=b"")
    assert library("changes", bucket=bucket, after=position)["keys"] == ["later"]
    library.refuses("NoSuchBucket", "changes", bucket="absent", after="now")


@pytest.mark.basic
def test_an_incomplete_past_is_read_only_on_request(library: Program, bucket: str, then: str, tmp_path: Path) -> None:
    order = {"url": f"s3://{bucket}/t/", "as_of": then}
    library.refuses("IncompleteHistory", "download", **order, path=tmp_path)
    library.refuses("IncompleteHistory", "download", url=f"s3://{bucket}/t/lost", as_of=then, path=tmp_path)
    library.refuses("IncompleteHistory", "count", **order)
    library("download", **order, path=tmp_path, allow_incomplete=True)
    assert [file.name for file in tmp_path.iterdir()] == ["kept"]
    assert library("count", **order, allow_incomplete=True) == 1


@pytest.mark.basic
def test_the_file_system_raises_for_an_incomplete_past(files: Any, bucket: str, then: str, tmp_path: Path) -> None:
    past, lost, folder = type(files)(as_of=then), f"{bucket}/t/lost", f"{bucket}/t"
    reads = [(read, lost) for read in [past.exists, past.isfile, past.info, past.open, past.cat, past.size]]
    reads += [(read, folder) for read in [past.ls, past.find, past.du, lambda path: list(past.walk(path))]]
    reads += [(past.glob, f"{folder}/*"), (past.glob, lost), (past.get_mapper(folder).get, "lost")]
    reads += [(lambda path: past.get(path, str(tmp_path), recursive=True), path) for path in [lost, folder]]
    for read, path in reads:
        with pytest.raises(OSError, match="IncompleteHistory") as raised:
            read(path)
        assert type(raised.value) is OSError
    rest = pickle.loads(pickle.dumps(type(files)(as_of=then, allow_incomplete=True)))
    assert rest.find(folder) == [f"{folder}/kept"] and not rest.exists(lost)


@pytest.mark.skipif(not IS_LONG, reason="only the long run installs the engines")
def test_engines_read_the_past(python_home: None, s3: Any, bucket: str) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    python = Path(os.environ["CAIRN_CLIENTS"]) / "engines/bin/python"
    run(python, CLIENTS / "tests/drivers/engines.py", bucket)
