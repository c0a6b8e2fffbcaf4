"""Makes one transfer for `compare.py`. Downloads end with a flush on both sides."""

import os
import sys
import time

side, operation, bucket, key, path = sys.argv[1:]
endpoint = os.environ["CAIRN_ENDPOINT"]
SMALL = 20_000


def with_library():
    import cairnstore

    client, url = cairnstore.Client(), f"s3://{bucket}/{key}"
    return lambda: client.upload(path, url) if operation == "upload" else client.download(url, path)


def with_boto3():
    import boto3

    def download():
        client.download_file(bucket, key, path)
        os.fsync(os.open(path, os.O_RDONLY))

    client = boto3.client("s3", endpoint_url=endpoint)
    return download if operation == "download" else lambda: client.upload_file(path, bucket, key)


def with_fsspec():
    import fsspec

    files = fsspec.filesystem("s3" if side == "s3fs" else "cairn", endpoint_url=endpoint)
    # s3fs makes its client for the first request.
    files.ls(bucket)

    def blocks(length):
        with open(path, "rb") as file:
            yield from iter(lambda: file.read(length), b"")

    def write(name, contents):
        with files.open(f"{bucket}/{name}", "wb") as file:
            for content in contents:
                file.write(content)

    return {
        "write": lambda: write(key, blocks(1 << 20)),
        "pipe": lambda: files.pipe({f"{bucket}/{key}/{n}": content for n, content in enumerate(blocks(SMALL))}),
        "open-each": lambda: [write(f"{key}/{n}", [content]) for n, content in enumerate(blocks(SMALL))],
    }[operation]


prepare = with_library if side == "cairn" else with_boto3
transfer = prepare() if operation in ("upload", "download") else with_fsspec()
start, cpu = time.perf_counter(), time.process_time()
transfer()
print(time.perf_counter() - start, time.process_time() - cpu)
