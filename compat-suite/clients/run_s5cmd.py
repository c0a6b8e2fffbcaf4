"""Cases for s5cmd. The arguments are NAME PROGRAM."""

import json
import sys
import urllib.request
from typing import Any

from material import ENDPOINT, HANG_LIMIT, KEYS, MIB, SIZES, TREE, md5, pattern
from outcomes import case, cases_of, expect, holds, run
from programs import S3Program

BODY = pattern("body", 200_000)


class Subject(S3Program):
    """`s5cmd` with the endpoint and a bucket."""

    def __init__(self, program: str) -> None:
        super().__init__("s5cmd", program, "--endpoint-url", ENDPOINT, "--retry-count", "0")

    def version(self) -> str:
        return self.run("version").strip().lstrip("v").split("-")[0]

    def put(self, key: str, body: bytes = b"x", *rest: str) -> None:
        self.run("cp", *rest, self.write("up", body), self.url(key))

    def get(self, key: str) -> bytes:
        self.run("cp", "--raw", self.url(key), "down")
        return self.read("down")

    def rows(self, what: str, *rest: str) -> list[dict[str, Any]]:
        """Returns the rows that `ls` prints."""
        return [json.loads(line) for line in self.run("--json", "ls", *rest, self.url(what)).splitlines()]

    def keys(self, what: str, *rest: str) -> list[str]:
        return [row["key"].removeprefix(self.url()) for row in self.rows(what, *rest)]


@case("CreateBucket")
def mb(t: Subject) -> None:
    t.run("mb", f"s3://{t.bucket}")


@case("HeadBucket")
def head_of_a_bucket_and_of_none(t: Subject) -> None:
    t.run("head", f"s3://{t.bucket}")
    t.refused("head", "s3://no-such-bucket-here", words=["404"])


@case("ListBuckets")
def ls_without_arguments(t: Subject) -> None:
    holds(f"s3://{t.bucket}" in t.run("ls"), "the list must contain the bucket")


@cases_of(SIZES, "PutObject")
def cp_up_and_down(t: Subject, length: int) -> None:
    body = pattern(length, length)
    t.put(f"size/{length}", body)
    holds(t.get(f"size/{length}") == body, "the download differs from the upload")
    holds(t.bytes_of("cat", t.url(f"size/{length}")) == body, "cat prints the wrong content")


# For s5cmd, `*` is a wildcard, and a key that ends with a slash is a directory.
NAMES = {words: key.replace("*", "") for words, key in KEYS.items() if not key.endswith("/")}


@cases_of(NAMES, "PutObject")
def takes_a_key_with(t: Subject, key: str) -> None:
    t.put(key, key.encode())
    expect(t.get(key), key.encode())


@case("PutObject")
def keeps_type_and_metadata(t: Subject) -> None:
    t.put("told", BODY, "--content-type", "text/x-cairn", "--metadata", "colour=blue", "--cache-control", "no-cache")
    told = json.loads(t.run("--json", "head", t.url("told")))
    expect([told["size"], told["content_type"], told["etag"]], [len(BODY), "text/x-cairn", md5(BODY)])
    expect({key.lower(): value for key, value in told["metadata"].items()}, {"colour": "blue"})


@case("PutObject")
def pipe(t: Subject) -> None:
    t.run("pipe", t.url("piped"), body=BODY)
    holds(t.get("piped") == BODY, "the output differs from the input")


@case("GetObject")
def refuses_no_such_key_and_no_such_bucket(t: Subject) -> None:
    t.refused("cat", t.url("nothing"), words=["not found"])
    t.refused("ls", "s3://no-such-bucket-here", words=["NoSuchBucket"])


@case("HeadObject")
def of_nothing_is_404(t: Subject) -> None:
    t.refused("head", t.url("nothing"), words=["not found"])


@case("CopyObject")
def cp_and_mv_inside_the_endpoint(t: Subject) -> None:
    t.put("from é+", BODY)
    t.run("cp", t.url("from é+"), t.url("copied"))
    t.run("mv", t.url("from é+"), t.url("moved"))
    holds(t.get("copied") == t.get("moved") == BODY, "the copy has the wrong content")
    t.refused("cat", t.url("from é+"), words=["not found"])


@case("DeleteObject")
def rm(t: Subject) -> None:
    t.put("gone")
    t.run("rm", t.url("gone"))
    t.refused("cat", t.url("gone"), words=["not found"])


@case("sync")
def folders_up_and_down(t: Subject) -> None:
    t.write_tree()
    t.run("sync", "tree/", t.url("tree/"))
    expect(t.run("sync", "tree/", t.url("tree/")).strip(), "", "the output of a second sync")
    t.run("sync", t.url("tree/*"), "back/")
    t.expect_tree_in("back")


@case("ListObjectsV2")
def ls_by_level_and_with_a_wildcard(t: Subject) -> None:
    expect(sorted(t.keys("tree/*")), sorted(TREE))
    rows = t.rows("tree/")
    expect([row["key"].removeprefix(t.url()) for row in rows if row["type"] == "directory"], ["tree/deep/"])
    expect(len(rows), 13)
    expect(json.loads(t.run("--json", "du", t.url("tree/*")))["size"], sum(map(len, TREE.values())))


@case("ListObjects")
def ls_by_version_1(t: Subject) -> None:
    program = [*t.line]
    t.line.append("--use-list-objects-v1")
    try:
        expect(sorted(t.keys("tree/*")), sorted(TREE))
    finally:
        t.line[:] = program


@case("ListObjectVersions")
def ls_of_all_versions(t: Subject) -> None:
    expect(sorted(t.keys("tree/*", "--all-versions")), sorted(TREE))


@case("DeleteObjects")
def rm_with_a_wildcard(t: Subject) -> None:
    t.run("rm", t.url("tree/*"))
    t.refused("ls", t.url("tree/*"), words=["no object found"])


@case("CompleteMultipartUpload")
def cp_of_20_mib_goes_in_parts(t: Subject) -> None:
    body = pattern("large", 20 * MIB)
    t.put("large", body, "--part-size", "5")
    holds(t.get("large") == body, "the download differs from the upload")
    holds(json.loads(t.run("--json", "head", t.url("large")))["etag"].endswith("-4"), "the ETag must have four parts")


@case("presigned URL")
def gets_without_keys(t: Subject) -> None:
    url = t.run("presign", "--expire", "60s", t.url("told")).strip()
    with urllib.request.urlopen(url, timeout=HANG_LIMIT) as answer:
        holds(answer.read() == BODY, "the object has the wrong content")


@case("PutBucketVersioning")
def older_versions_can_be_read_and_deleted(t: Subject) -> None:
    bucket = f"s3://{t.bucket}-versions"
    t.run("mb", bucket)
    t.run("bucket-version", "--set", "Enabled", bucket)
    holds("Enabled" in t.run("bucket-version", bucket), "versioning must be enabled")
    for body in (BODY, b"new"):
        t.run("cp", t.write("up", body), f"{bucket}/k")
    lines = t.run("ls", "--all-versions", f"{bucket}/k").splitlines()
    expect(len(lines), 2, "the number of versions")
    old = lines[1].split()[-1]
    holds(t.bytes_of("cat", "--version-id", old, f"{bucket}/k") == BODY, "the version has the wrong content")
    t.run("rm", f"{bucket}/k")
    t.refused("cat", f"{bucket}/k", words=["not found"])
    t.run("rm", "--all-versions", f"{bucket}/*")
    t.run("rb", bucket)


@case("DeleteBucket")
def refuses_one_that_is_not_empty(t: Subject) -> None:
    t.refused("rb", f"s3://{t.bucket}", words=["BucketNotEmpty"])


@case("DeleteBucket")
def rb_once_it_is_empty(t: Subject) -> None:
    t.run("rm", t.url("*"))
    t.run("rb", f"s3://{t.bucket}")
    t.refused("rb", f"s3://{t.bucket}", words=["NoSuchBucket"])


if __name__ == "__main__":
    subject = Subject(sys.argv[2])
    run(sys.argv[1], subject.version(), subject)
