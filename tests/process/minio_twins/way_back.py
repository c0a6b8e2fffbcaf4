"""Moves a MinIO to Cairn, writes to Cairn, and carries the writes back with the commands of the manual."""

import gzip
import os
import re
import sys
import time
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from random import Random

from contents import MARKER, Clients, histories
from judge import Faults
from s3 import ROOT, SECRET
from servers import ENVIRONMENT, Cairn, Minio, common_parser, run, wait_until
from workload import content, upload_parts

MANUAL = Path(__file__).parents[3] / "docs/deployment/migrate.md"
BUCKETS = ["plain", "versioned"]
ODD_KEY = "docs/c d+é.txt"
# rclone records the times that it cannot set in this metadata.
TIMES = ("mtime", "btime")


def upload_large(s3, bucket, random):
    upload_parts(s3, bucket, "large", [random.randbytes(5 << 20), random.randbytes(100)])


def fill(s3, bucket, random):
    s3.create_bucket(Bucket=bucket)
    if bucket == "versioned":
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in ("untouched", "replaced", "deleted", "retagged", "relabelled", "untagged", ODD_KEY):
        s3.put_object(Bucket=bucket, Key=key, Tagging="kind=first", **content(random) | {"Body": b"old"})
    upload_large(s3, bucket, random)


def write_for_a_day(s3, bucket, random):
    """Most changes keep the size, and one keeps the ETag too."""
    s3.put_object(Bucket=bucket, Key="new", Tagging="kind=a%20b%2Bc%3Dd&team=7", **content(random))
    s3.put_object(Bucket=bucket, Key="packed", Body=gzip.compress(b"text"), ContentEncoding="gzip", ContentType="a/b")
    s3.put_object(Bucket=bucket, Key="untagged", **content(random) | {"Body": b"new"})
    for key, body in (("replaced", b"new"), ("relabelled", b"old"), (ODD_KEY, b"new")):
        s3.put_object(Bucket=bucket, Key=key, Tagging="kind=second", **content(random) | {"Body": body})
    s3.put_object_tagging(Bucket=bucket, Key="retagged", Tagging={"TagSet": [{"Key": "kind", "Value": "third"}]})
    s3.delete_object(Bucket=bucket, Key="deleted")
    upload_large(s3, bucket, random)


def current_objects(store, bucket):
    current = {key: versions[-1] for key, versions in histories(store, bucket).items() if versions[-1] != MARKER}
    for version in current.values():
        for name in TIMES:
            version.metadata.pop(name, None)
    return current


def carry_back(options, minio, cairn, bucket, switch):
    commands = re.search(r"^## Return to MinIO$.*?```sh\n(.*?)```", MANUAL.read_text(), re.MULTILINE | re.DOTALL)[1]
    commands = re.sub(r"^bucket=.*", f"bucket={bucket} switch={switch}", commands, count=1)
    programs = options.dir / f"programs-{bucket}"
    programs.mkdir()
    for name in ("cairn", "mc", "rclone", "jq"):
        (programs / name).symlink_to(getattr(options, name))
    variables = Clients(options, cairn=cairn, minio=minio).variables
    variables |= {"CAIRN_ENDPOINT": cairn.url, "AWS_ACCESS_KEY_ID": ROOT, "AWS_SECRET_ACCESS_KEY": SECRET}
    variables["PATH"] = f"{programs}{os.pathsep}{ENVIRONMENT['PATH']}"
    run(["bash", "-e", "-o", "pipefail", "-c", commands], variables)


def move_and_return(options, minio, cairn):
    random, faults = Random(options.seed), Faults()
    minio.start()
    for bucket in BUCKETS:
        fill(minio.client(), bucket, random)
    untouched = minio.versions("versioned", "untouched")
    # Listings have whole seconds.
    filled = int(time.time())
    wait_until("the next second", lambda: time.time() > filled + 2)
    if options.way == "takeover":
        minio.stop()
    cairn.start()
    if options.way == "import":
        cairn.admin("import", "--from", minio.url, "--all")
    wait_until("the imports are done", lambda: all(job["status"] == "done" for job in cairn.imports()))

    switch = datetime.fromtimestamp(filled + 1, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    for bucket in BUCKETS:
        write_for_a_day(cairn.client(), bucket, random)
    if options.way == "takeover":
        cairn.stop()
        cairn.folder /= ".cairn"
        cairn.start()
        minio.start()

    for bucket in BUCKETS:
        faults.phase = f"in the bucket {bucket}"
        carry_back(options, minio, cairn, bucket, switch)
        wanted, found = current_objects(cairn, bucket), current_objects(minio, bucket)
        for key in sorted(wanted | found):
            faults.expect(wanted.get(key) == found.get(key), f"{key}: Cairn {wanted.get(key)}, MinIO {found.get(key)}")
    faults.expect(minio.versions("versioned", "untouched") == untouched, "an unchanged object was written again")
    return 1 if faults.faults else 0


def main():
    parser = common_parser(__doc__, ["rclone", "jq"])
    parser.add_argument("--way", required=True, choices=["takeover", "import"])
    options = parser.parse_args()
    minio_port, cairn_port, *_ = map(int, options.ports.split(","))
    minio = Minio(options.minio, options.mc, options.dir / "minio", minio_port)
    cairn = Cairn(options.cairn, minio.folder if options.way == "takeover" else options.dir / "store", cairn_port)
    with ExitStack() as servers:
        for server in (minio, cairn):
            servers.callback(server.kill)
        return move_and_return(options, minio, cairn)


if __name__ == "__main__":
    sys.exit(main())
