"""Writes tables and arrays into a bucket with versioning, replaces them, and reads the earlier state."""

import json
import os
import subprocess
import sys
import time
from datetime import UTC, datetime
from importlib.resources import files

import dask.dataframe
import deltalake
import duckdb
import numpy
import pandas
import polars
import xarray
import zarr

BUCKET = sys.argv[1]
ENDPOINT = os.environ["CAIRN_ENDPOINT"]
os.environ.update(AWS_ENDPOINT_URL=ENDPOINT, AWS_ALLOW_HTTP="true", AWS_REGION="us-east-1")


def write(rows: int, partitions: int) -> None:
    table = pandas.DataFrame({"x": range(rows)})
    dask.dataframe.from_pandas(table, npartitions=partitions).to_parquet(f"cairn://{BUCKET}/table", overwrite=True)
    deltalake.write_deltalake(f"s3://{BUCKET}/delta", table, mode="overwrite")
    zarr.create_array(f"cairn://{BUCKET}/array", data=numpy.arange(rows), chunks=(7,), shards=(14,), overwrite=True)
    xarray.Dataset({"x": ("row", numpy.arange(rows))}).chunk(row=9).to_zarr(f"cairn://{BUCKET}/dataset", mode="w")


def sums_through_s3(bucket: str) -> dict[str, int]:
    # DuckDB would download its extension.
    extension = next(files("duckdb_extension_httpfs").glob("**/httpfs.duckdb_extension"))
    duckdb.execute(f"LOAD '{extension}'")
    keys = f"KEY_ID '{os.environ['AWS_ACCESS_KEY_ID']}', SECRET '{os.environ['AWS_SECRET_ACCESS_KEY']}'"
    address = f"ENDPOINT '{ENDPOINT.removeprefix('http://')}', URL_STYLE 'path', USE_SSL false"
    duckdb.execute(f"CREATE OR REPLACE SECRET (TYPE s3, {keys}, {address})")
    parquet = f"s3://{bucket}/table/*.parquet"
    return {
        "DuckDB": duckdb.execute(f"SELECT sum(x) FROM '{parquet}'").fetchall()[0][0],
        "Polars": polars.scan_parquet(parquet).collect()["x"].sum(),
        "delta-rs": deltalake.DeltaTable(f"s3://{bucket}/delta").to_pandas(engine="datafusion")["x"].sum(),
    }


def sums_through_fsspec(**options: str) -> dict[str, int]:
    table = dask.dataframe.read_parquet(f"cairn://{BUCKET}/table", storage_options=options)
    array = zarr.open_array(f"cairn://{BUCKET}/array", mode="r", storage_options=options or None)
    dataset = xarray.open_zarr(f"cairn://{BUCKET}/dataset", storage_options=options or None)
    assert len(table) == array.shape[0] and array[8] == 8
    return {"Dask": table["x"].sum().compute(), "Zarr": array[:].sum(), "xarray": int(dataset["x"].sum().compute())}


write(rows=100, partitions=4)
time.sleep(0.01)
then = datetime.now(UTC).isoformat(timespec="milliseconds")
time.sleep(0.01)
write(rows=30, partitions=2)
deltalake.DeltaTable(f"s3://{BUCKET}/delta").vacuum(0, dry_run=False, enforce_retention_duration=False)

present = sums_through_s3(BUCKET) | sums_through_fsspec()
assert set(present.values()) == {sum(range(30))}, present
status = subprocess.check_output([os.environ["CAIRN_BIN"], "stat", f"s3://{BUCKET}", "--as-of", then, "--json"])
past = sums_through_s3(json.loads(status)["alias"]) | sums_through_fsspec(as_of=then)
assert set(past.values()) == {sum(range(100))}, past
