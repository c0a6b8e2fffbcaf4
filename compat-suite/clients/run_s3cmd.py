"""Cases for s3cmd of Debian. The arguments are NAME PROGRAM."""

import json
import sys
import urllib.request

from material import (
    ACCESS_KEY,
    ENDPOINT,
    HANG_LIMIT,
    HOST,
    KEYS,
    MIB,
    REGION,
    SECRET_KEY,
    SIZES,
    TREE,
    md5,
    pattern,
)
from outcomes import case, cases_of, expect, holds, run
from programs import S3Program

BODY = pattern("body", 200_000)
SETTINGS = f"""[default]
access_key = {ACCESS_KEY}
secret_key = {SECRET_KEY}
host_base = {HOST}
host_bucket = {HOST}
bucket_location = {REGION}
use_https = False
max_retries = 1
multipart_chunk_size_mb = 5
progress_meter = False
"""


class Subject(S3Program):
    """`s3cmd` with the endpoint and a bucket."""

    def __init__(self, program: str) -> None:
        super().__init__("s3cmd", program, "--config", "s3cfg")
        self.write("s3cfg", SETTINGS.encode())

    def version(self) -> str:
        return self.run("--version").split()[-1]

    def put(self, key: str, body: bytes = b"x", *rest: str) -> None:
        self.run("put", *rest, self.write("up", body), self.url(key))

    def get(self, key: str, *rest: str) -> bytes:
        self.run("get", "--force", *rest, self.url(key), "down")
        return self.read("down")

    def keys(self, folder: str) -> list[str]:
        lines = self.run("ls", "--recursive", self.url(folder)).splitlines()
        return [line.split(self.url(), 1)[1] for line in lines]


@case("CreateBucket")
def mb(t: Subject) -> None:
    t.run("mb", f"s3://{t.bucket}")


@case("ListBuckets")
def ls_without_arguments(t: Subject) -> None:
    holds(f"s3://{t.bucket}" in t.run("ls"), "the list must contain the bucket")


@case("GetBucketLocation")
def info_of_the_bucket(t: Subject) -> None:
    holds("Location:  us-east-1" in t.run("info", f"s3://{t.bucket}"), "the information must contain the location")


@cases_of(SIZES, "PutObject")
def put_and_get(t: Subject, length: int) -> None:
    body = pattern(length, length)
    t.put(f"size/{length}", body)
    holds(t.get(f"size/{length}") == body, "the download differs from the upload")


@cases_of({words: key for words, key in KEYS.items() if not key.endswith("/")}, "PutObject")
def takes_a_key_with(t: Subject, key: str) -> None:
    t.put(key, key.encode())
    expect(t.get(key), key.encode())


@case("PutObject")
def keeps_type_and_metadata(t: Subject) -> None:
    t.put("told", BODY, "--mime-type", "text/x-cairn", "--add-header", "x-amz-meta-colour:blue")
    told = t.run("info", t.url("told"))
    for word in ("text/x-cairn", "x-amz-meta-colour: blue", f"File size: {len(BODY)}", md5(BODY)):
        holds(word in told, f"{word} is missing in {told}")


@case("GetObject")
def get_continues_what_is_there(t: Subject) -> None:
    t.put("range", BODY)
    t.write("half", BODY[:70_000])
    t.run("get", "--continue", t.url("range"), "half")
    holds(t.read("half") == BODY, "the object has the wrong content")


@case("GetObject")
def refuses_no_such_key_and_no_such_bucket(t: Subject) -> None:
    t.refused("get", "--force", t.url("nothing"), "down", words=["does not exist"])
    t.refused("ls", "s3://no-such-bucket-here", words=["NoSuchBucket"])


@case("CopyObject")
def cp_mv_and_modify(t: Subject) -> None:
    # `modify` sends all headers of a HEAD request back, also the number of tags.
    t.put("from é+", BODY, "--add-header", "x-amz-meta-a:b", "--add-header", "x-amz-tagging:team=a")
    t.run("cp", t.url("from é+"), t.url("copied"))
    t.run("mv", t.url("from é+"), t.url("moved"))
    holds(t.get("copied") == t.get("moved") == BODY, "the copy has the wrong content")
    t.run("modify", "--add-header", "x-amz-meta-c:d", t.url("moved"))
    told = t.run("info", t.url("moved"))
    holds("x-amz-meta-a: b" in told and "x-amz-meta-c: d" in told, told)
    t.refused("info", t.url("from é+"), words=["404"])


@case("DeleteObject")
def rm(t: Subject) -> None:
    t.put("gone")
    t.run("rm", t.url("gone"))
    t.refused("info", t.url("gone"), words=["404"])


@case("sync")
def folders_up_and_down(t: Subject) -> None:
    t.write_tree()
    t.run("sync", "tree/", t.url("tree/"))
    holds("upload:" not in t.run("sync", "tree/", t.url("tree/")), "a second sync must not upload anything")
    t.run("sync", t.url("tree/"), "back/")
    t.expect_tree_in("back")


@case("ListObjects")
def ls_by_level_and_recursive(t: Subject) -> None:
    level = t.run("ls", t.url("tree/"))
    holds("DIR" in level and len(level.splitlines()) == 13, level)
    expect(t.keys("tree/"), sorted(TREE, key=str.encode))
    expect(len(t.run("ls", "--limit", "5", t.url("tree/0")).splitlines()), 5)
    holds(t.run("du", t.url("tree/")).split()[0] == str(sum(map(len, TREE.values()))), "du must print the total size")


@case("DeleteObjects")
def del_recursive(t: Subject) -> None:
    t.run("del", "--recursive", "--force", t.url("tree/"))
    expect(t.keys("tree/"), [])


@case("CompleteMultipartUpload")
def put_of_20_mib_goes_in_parts(t: Subject) -> None:
    body = pattern("large", 20 * MIB)
    t.put("large", body)
    holds(t.get("large") == body, "the download differs from the upload")


@case("AbortMultipartUpload")
def multipart_and_abortmp(t: Subject) -> None:
    body = pattern("large", 10 * MIB)
    told = t.run("put", "--add-header", "x-amz-meta-a:b", t.write("up", body), t.url("large-2"))
    holds("upload:" in told, told)
    expect([line for line in t.run("multipart", f"s3://{t.bucket}").splitlines() if "large" in line], [])


@case("presigned URL")
def signurl_is_sigv2(t: Subject) -> None:
    """s3cmd 2.3 signs URLs with Signature Version 2 only."""
    url = t.run("signurl", t.url("large"), "+60").strip()
    request = urllib.request.Request(url, method="GET")
    with urllib.request.urlopen(request, timeout=HANG_LIMIT) as answer:
        expect(answer.status, 200)


@case("PutBucketPolicy")
def setpolicy_and_delpolicy(t: Subject) -> None:
    statement = {
        "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{t.bucket}/public/*",
    }
    policy = t.write("policy", json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode())
    t.put("public/a", BODY)
    t.run("setpolicy", policy, f"s3://{t.bucket}")
    holds("public/*" in t.run("info", f"s3://{t.bucket}"), "the information must contain the policy")
    with urllib.request.urlopen(f"{ENDPOINT}/{t.bucket}/public/a", timeout=HANG_LIMIT) as answer:
        holds(answer.read() == BODY, "the object has the wrong content")
    t.run("delpolicy", f"s3://{t.bucket}")


@case("PutBucketCors")
def setcors_and_delcors(t: Subject) -> None:
    rule = "<CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>https://a.example</AllowedOrigin></CORSRule>"
    document = f"<CORSConfiguration>{rule}</CORSConfiguration>".encode()
    t.run("setcors", t.write("cors", document), f"s3://{t.bucket}")
    holds("https://a.example" in t.run("info", f"s3://{t.bucket}"), "the information must contain the rule")
    t.run("delcors", f"s3://{t.bucket}")


@case("DeleteBucket")
def refuses_one_that_is_not_empty(t: Subject) -> None:
    t.refused("rb", f"s3://{t.bucket}", words=["BucketNotEmpty"])


@case("DeleteBucket")
def rb_once_it_is_empty(t: Subject) -> None:
    t.run("del", "--recursive", "--force", t.url())
    t.run("rb", f"s3://{t.bucket}")
    t.refused("ls", f"s3://{t.bucket}", words=["NoSuchBucket"])


if __name__ == "__main__":
    subject = Subject(sys.argv[2])
    run(sys.argv[1], subject.version(), subject)
