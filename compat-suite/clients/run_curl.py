"""Cases for curl with `--aws-sigv4`, for S3 and for `/cas`. The arguments are NAME PROGRAM."""

import base64
import hashlib
import hmac
import json
import os
import subprocess
import sys
import time
import xml.etree.ElementTree
from typing import Any
from urllib.parse import quote

from material import (
    ACCESS_KEY,
    ENDPOINT,
    KEYS,
    MIB,
    RANGES,
    REGION,
    SECRET_KEY,
    SIZES,
    SLOW_DOWN,
    fresh_bucket,
    md5,
    pattern,
)
from outcomes import Skip, case, cases_of, expect, holds, run
from programs import Program

BODY = pattern("body", 200_000)
UNSIGNED = ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]


class Subject(Program):
    """`curl` with the keys of root. The files `out` and `heads` have the last response."""

    def __init__(self, program: str) -> None:
        super().__init__(program, "--silent", "--show-error", "--globoff", "--max-time", "60")
        self.bucket = fresh_bucket("curl")

    def version(self) -> str:
        return self.run("--version").split()[1]

    def was_slowed(self, done: subprocess.CompletedProcess[bytes]) -> bool:
        return done.stdout == b"503" and SLOW_DOWN.encode() in self.read("out")

    def call(self, path: str, *arguments: str, signed: bool = True) -> int:
        """Sends a request and returns its status. The path must be encoded."""
        sigv4 = ["--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", f"{ACCESS_KEY}:{SECRET_KEY}"] if signed else []
        out = ["--output", "out", "--dump-header", "heads", "--write-out", "%{http_code}"]
        self.write("out", b"")
        return int(self.run(*sigv4, *out, *arguments, f"{ENDPOINT}{path}"))

    def at(self, path: str, wanted: int, *arguments: str, signed: bool = True) -> None:
        """Sends a request, which must return this status."""
        expect(self.call(path, *arguments, signed=signed), wanted, "the status")

    def key(self, key: str) -> str:
        return f"/{self.bucket}/{quote(key, safe='/~')}"

    def put(self, key: str, body: bytes = b"x", *arguments: str) -> None:
        # If the URL ends with a slash, `--upload-file` appends the name of the file.
        data = ["--request", "PUT", "--data-binary", "@up"] if key.endswith("/") else ["--upload-file", "up"]
        self.write("up", body)
        self.at(self.key(key), 200, *UNSIGNED, *data, *arguments)

    def head(self, name: str) -> str | None:
        """Returns a header of the last response."""
        for line in self.read("heads").decode().splitlines():
            before, _, value = line.partition(":")
            if before.lower() == name:
                return value.strip()
        return None

    def cors_headers(self) -> dict[str, str]:
        """Returns the headers for browsers in the last response."""
        lines = (line.partition(":") for line in self.read("heads").decode().splitlines())
        return {name.lower(): value.strip() for name, _, value in lines if name.lower().startswith("access-control-")}

    def texts(self, name: str) -> list[Any]:
        """Returns the texts of all elements with this name in the last response."""
        root = xml.etree.ElementTree.fromstring(self.read("out"))
        return [element.text for element in root.iter() if element.tag.split("}")[-1] == name]

    def refused_with(self, code: str, status: int, path: str, *arguments: str) -> None:
        self.at(path, status, *arguments)
        expect(self.texts("Code"), [code], "the code")


@case("CreateBucket")
def put_of_a_bucket(t: Subject) -> None:
    t.at(f"/{t.bucket}", 200, *UNSIGNED, "--request", "PUT")


@case("HeadBucket")
def of_a_bucket_and_of_none(t: Subject) -> None:
    t.at(f"/{t.bucket}", 200, "--head")
    t.at("/no-such-bucket-here", 404, "--head")


@case("ListBuckets")
def names_the_bucket(t: Subject) -> None:
    t.at("/", 200)
    holds(t.bucket in t.texts("Name"), "the list must contain the bucket")


@case("GetBucketLocation")
def answers_by_query(t: Subject) -> None:
    t.at(f"/{t.bucket}?location=", 200)
    expect(t.texts("LocationConstraint"), [None])


@cases_of(SIZES, "PutObject")
def upload_file_and_get(t: Subject, length: int) -> None:
    body = pattern(length, length)
    t.put(f"size/{length}", body)
    expect(t.head("etag"), f'"{md5(body)}"')
    t.at(t.key(f"size/{length}"), 200)
    holds(t.read("out") == body, "the download differs from the upload")


@cases_of(KEYS, "PutObject")
def takes_a_key_with(t: Subject, key: str) -> None:
    t.put(key, key.encode())
    t.at(t.key(key), 200)
    expect(t.read("out"), key.encode())


@case("PutObject")
def keeps_type_and_metadata(t: Subject) -> None:
    t.put("told", BODY, "--header", "Content-Type: text/x-cairn", "--header", "x-amz-meta-colour: blue")
    t.at(t.key("told"), 200, "--head")
    found = [t.head(name) for name in ("content-type", "x-amz-meta-colour", "content-length")]
    expect(found, ["text/x-cairn", "blue", str(len(BODY))])


@case("PutObject")
def the_hash_of_the_body_is_compared(t: Subject) -> None:
    right = hashlib.sha256(BODY).hexdigest()
    upload = ["--upload-file", t.write("up", BODY)]
    t.at(t.key("hashed"), 200, *upload, "--header", f"x-amz-content-sha256: {right}")
    wrong = ["--header", f"x-amz-content-sha256: {hashlib.sha256(b'other').hexdigest()}"]
    t.refused_with("XAmzContentSHA256Mismatch", 400, t.key("hashed"), *upload, *wrong)


@case("PutObject")
def only_where_there_is_none(t: Subject) -> None:
    upload = [*UNSIGNED, "--upload-file", t.write("up", BODY), "--header", "If-None-Match: *"]
    t.at(t.key("once"), 200, *upload)
    t.refused_with("PreconditionFailed", 412, t.key("once"), *upload)


@cases_of(RANGES, "GetObject")
def range_of(t: Subject, wanted: tuple[str, slice]) -> None:
    header, part = wanted
    t.put("range", BODY)
    t.at(t.key("range"), 206, "--range", header.removeprefix("bytes="))
    holds(t.read("out") == BODY[part], "the range has the wrong content")


@case("GetObject")
def refuses_by_code(t: Subject) -> None:
    t.put("short")
    t.refused_with("InvalidRange", 416, t.key("short"), "--range", "1-")
    t.refused_with("NoSuchKey", 404, t.key("nothing"))
    t.refused_with("NoSuchBucket", 404, "/no-such-bucket-here/k")
    t.refused_with("PreconditionFailed", 412, t.key("short"), "--header", 'If-Match: "other"')


@case("GetObject")
def conditions(t: Subject) -> None:
    t.put("condition")
    tag = t.head("etag")
    t.at(t.key("condition"), 304, "--header", f"If-None-Match: {tag}")
    t.at(t.key("condition"), 200, "--header", f"If-Match: {tag}")


@case("GetObject")
def without_keys_is_refused(t: Subject) -> None:
    t.at(t.key("condition"), 403, signed=False)
    expect(t.texts("Code"), ["AccessDenied"])


@case("PutBucketCors")
def a_preflight_and_an_error_have_exactly_the_headers_of_the_rule(t: Subject) -> None:
    rule = "<AllowedOrigin>https://app.example</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>"
    rule += "<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>60</MaxAgeSeconds>"
    document = t.write("cors", f"<CORSConfiguration><CORSRule>{rule}</CORSRule></CORSConfiguration>".encode())
    t.at(f"/{t.bucket}?cors=", 200, *UNSIGNED, "--request", "PUT", "--data-binary", f"@{document}")
    origin = ["--header", "Origin: https://app.example"]
    asked = ["--header", "Access-Control-Request-Method: PUT", "--header", "Access-Control-Request-Headers: X-Amz-Date"]
    allowed = {
        "access-control-allow-credentials": "true", "access-control-allow-methods": "PUT",
        "access-control-allow-origin": "https://app.example", "access-control-expose-headers": "ETag",
        "access-control-max-age": "60",
    }
    t.at(t.key("any"), 200, "--request", "OPTIONS", *origin, *asked, signed=False)
    expect(t.cors_headers(), {**allowed, "access-control-allow-headers": "x-amz-date"})
    t.at(t.key("any"), 403, "--request", "PUT", *origin, signed=False)
    expect(t.cors_headers(), allowed)
    t.at(t.key("any"), 403, "--request", "OPTIONS", "--header", "Origin: https://other.example", *asked, signed=False)
    expect(t.cors_headers(), {})
    t.at(f"/{t.bucket}?cors=", 204, "--request", "DELETE")


@case("CopyObject")
def by_header(t: Subject) -> None:
    t.put("from é+", BODY)
    source = ["--header", f"x-amz-copy-source: {t.key('from é+')}"]
    t.at(t.key("copied"), 200, *UNSIGNED, "--request", "PUT", *source)
    expect(t.texts("ETag"), [f'"{md5(BODY)}"'])
    t.at(t.key("copied"), 200)
    holds(t.read("out") == BODY, "the copy has the wrong content")


@case("DeleteObject")
def is_gone_and_again_is_no_error(t: Subject) -> None:
    t.put("gone")
    for _ in range(2):
        t.at(t.key("gone"), 204, "--request", "DELETE")
    t.at(t.key("gone"), 404)


@case("ListObjectsV2")
def by_level_and_page(t: Subject) -> None:
    for key in ("l/1", "l/2", "l/a/1", "l/a/2"):
        t.put(key)
    t.at(f"/{t.bucket}?delimiter=%2F&list-type=2&prefix=l%2F", 200)
    expect([t.texts("Key"), t.texts("Prefix")], [["l/1", "l/2"], ["l/", "l/a/"]])
    t.at(f"/{t.bucket}?list-type=2&max-keys=3&prefix=l%2F", 200)
    expect([t.texts("Key"), t.texts("IsTruncated")], [["l/1", "l/2", "l/a/1"], ["true"]])
    token = quote(t.texts("NextContinuationToken")[0], safe="")
    t.at(f"/{t.bucket}?continuation-token={token}&list-type=2&prefix=l%2F", 200)
    expect(t.texts("Key"), ["l/a/2"])


@case("DeleteObjects")
def by_document(t: Subject) -> None:
    document = b"<Delete>" + b"".join(b"<Object><Key>l/%d</Key></Object>" % n for n in (1, 2)) + b"</Delete>"
    digest = base64.b64encode(hashlib.md5(document).digest()).decode()
    tag = ["--header", f"Content-MD5: {digest}", "--header", "Content-Type: application/xml"]
    t.at(f"/{t.bucket}?delete=", 200, *UNSIGNED, *tag, "--data-binary", "@" + t.write("doomed", document))
    expect(sorted(t.texts("Key")), ["l/1", "l/2"])


@case("CompleteMultipartUpload")
def part_by_part(t: Subject) -> None:
    t.at(t.key("parts") + "?uploads=", 200, *UNSIGNED, "--request", "POST")
    upload = quote(t.texts("UploadId")[0], safe="")
    tags = []
    for number, body in enumerate((pattern("one", 5 * MIB), b"last"), 1):
        path = f"{t.key('parts')}?partNumber={number}&uploadId={upload}"
        t.at(path, 200, *UNSIGNED, "--upload-file", t.write("up", body))
        tags.append(t.head("etag"))
    parts = "".join(f"<Part><PartNumber>{n}</PartNumber><ETag>{tag}</ETag></Part>" for n, tag in enumerate(tags, 1))
    document = t.write("done", f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode())
    data = [*UNSIGNED, "--header", "Content-Type: application/xml", "--data-binary", f"@{document}"]
    t.at(f"{t.key('parts')}?uploadId={upload}", 200, *data)
    t.at(t.key("parts"), 200)
    holds(t.read("out") == pattern("one", 5 * MIB) + b"last", "the object has the wrong content")


@case("AbortMultipartUpload")
def leaves_nothing(t: Subject) -> None:
    t.at(t.key("aborted") + "?uploads=", 200, *UNSIGNED, "--request", "POST")
    path = f"{t.key('aborted')}?uploadId={quote(t.texts('UploadId')[0], safe='')}"
    t.at(path, 204, "--request", "DELETE")
    t.refused_with("NoSuchUpload", 404, path)


@case("PostObject")
def form_with_a_file(t: Subject) -> None:
    conditions = [{"bucket": t.bucket}, ["starts-with", "$key", "forms/"]]
    document = json.dumps({"expiration": "2100-01-01T00:00:00Z", "conditions": conditions})
    policy = base64.b64encode(document.encode())
    signature = base64.b64encode(hmac.digest(SECRET_KEY.encode(), policy, "sha1")).decode()
    fields = {
        "key": "forms/${filename}", "AWSAccessKeyId": ACCESS_KEY, "policy": policy.decode(), "signature": signature,
    }
    form = [word for name, value in fields.items() for word in ("--form-string", f"{name}={value}")]
    t.at(f"/{t.bucket}", 204, *form, "--form", "file=@" + t.write("up é", BODY), signed=False)
    expect(t.head("etag"), f'"{md5(BODY)}"')
    t.at(t.key("forms/up é"), 200)
    holds(t.read("out") == BODY, "the download differs from the upload")


@case("Signature")
def a_wrong_key_is_refused(t: Subject) -> None:
    t.at("/", 403, "--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", f"{ACCESS_KEY}:wrong", signed=False)
    expect(t.texts("Code"), ["SignatureDoesNotMatch"])
    t.at("/", 403, "--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", "nobody:wrong", signed=False)
    expect(t.texts("Code"), ["InvalidAccessKeyId"])


def only_here() -> None:
    """Skips the case for other servers, because only Cairn has the chunk API."""
    if os.environ.get("CAIRN_SUBJECT", "cairn") != "cairn":
        raise Skip("only Cairn has /cas")


CHUNK = pattern("chunk", 300_000)
HASH = hashlib.sha256(CHUNK).hexdigest()


@case("/cas chunks")
def put_get_head_and_range(t: Subject) -> None:
    only_here()
    t.at(f"/cas/chunks/{HASH}", 201, "--upload-file", t.write("up", CHUNK))
    expect(json.loads(t.read("out")), {"sha256": HASH, "size": len(CHUNK)})
    t.at(f"/cas/chunks/{HASH}", 200, "--upload-file", "up")
    t.at(f"/cas/chunks/{HASH}", 200)
    holds(t.read("out") == CHUNK, "the download differs from the upload")
    t.at(f"/cas/chunks/{HASH}", 206, "--range", "10-19")
    expect(t.read("out"), CHUNK[10:20])
    t.at(f"/cas/chunks/{HASH}", 200, "--head")
    expect(t.head("content-length"), str(len(CHUNK)))


@case("/cas chunks")
def refuses_bytes_of_another_hash(t: Subject) -> None:
    only_here()
    t.at(f"/cas/chunks/{'0' * 64}", 400, *UNSIGNED, "--upload-file", t.write("up", CHUNK))
    t.at(f"/cas/chunks/{'0' * 64}", 404)


@case("/cas missing")
def names_what_is_to_be_sent(t: Subject) -> None:
    only_here()
    asked = json.dumps({"chunks": [HASH, "0" * 64]})
    t.at("/cas/missing", 200, *UNSIGNED, "--data-binary", asked)
    expect(json.loads(t.read("out"))["missing"], ["0" * 64])


@case("/cas objects")
def makes_an_object_that_s3_reads(t: Subject) -> None:
    only_here()
    chunks = json.dumps({"chunks": [{"sha256": HASH, "length": len(CHUNK)}] * 2})
    t.at(f"/cas/objects/{t.bucket}/of-chunks", 200, *UNSIGNED, "--data-binary", chunks)
    t.at(t.key("of-chunks"), 200)
    holds(t.read("out") == CHUNK * 2, "the object has the wrong content")


@case("/cas token")
def is_enough_without_a_signature(t: Subject) -> None:
    only_here()
    t.at(f"/cas/chunks/{HASH}", 401, signed=False)
    t.at("/cas/token", 200, *UNSIGNED, "--request", "POST")
    token = json.loads(t.read("out"))["token"]
    t.at(f"/cas/chunks/{HASH}", 200, "--header", f"Authorization: Bearer {token}", signed=False)
    holds(t.read("out") == CHUNK, "the download differs from the upload")


def version(t: Subject) -> str:
    """Returns the version id of the last response."""
    return t.head("x-amz-version-id") or ""


def with_versions(t: Subject, name: str) -> str:
    """Creates a bucket with versioning and returns its path."""
    path = f"/{t.bucket}-{name}"
    document = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    t.at(path, 200, *UNSIGNED, "--request", "PUT")
    body = ["--request", "PUT", "--data-binary", "@" + t.write("state", document)]
    t.at(f"{path}?versioning=", 200, *UNSIGNED, *body)
    return path


def delete_versions(t: Subject, path: str) -> None:
    t.at(f"{path}?versions=", 200)
    for key, found in zip(t.texts("Key"), t.texts("VersionId"), strict=True):
        t.at(f"{path}/{key}?versionId={found}", 204, "--request", "DELETE")
    t.at(path, 204, "--request", "DELETE")


@case("PutBucketVersioning")
def older_versions_can_be_read_copied_and_deleted(t: Subject) -> None:
    path = with_versions(t, "versions")
    ids = []
    for body in (BODY, b"new"):
        t.at(f"{path}/k", 200, *UNSIGNED, "--upload-file", t.write("up", body))
        ids.append(version(t))
    t.at(f"{path}/k", 204, "--request", "DELETE")
    marker = version(t)
    t.refused_with("NoSuchKey", 404, f"{path}/k")
    t.refused_with("MethodNotAllowed", 405, f"{path}/k?versionId={marker}")
    t.at(f"{path}/k?versionId={ids[0]}", 200)
    holds(t.read("out") == BODY, "the version has the wrong content")
    source = ["--header", f"x-amz-copy-source: {path}/k?versionId={ids[0]}"]
    t.at(f"{path}/k", 200, *UNSIGNED, "--request", "PUT", *source)
    t.at(f"{path}?versions=", 200)
    expect(t.texts("VersionId")[1:], [marker, *reversed(ids)])
    delete_versions(t, path)


@case("x-cairn-as-of")
def reads_the_past(t: Subject) -> None:
    only_here()
    path = with_versions(t, "past")
    t.at(f"{path}/k", 200, *UNSIGNED, "--upload-file", t.write("up", b"old"))
    time.sleep(0.1)
    past = ["--header", f"x-cairn-as-of: {time.time_ns() // 1_000_000}"]
    time.sleep(0.1)
    t.at(f"{path}/k", 204, "--request", "DELETE")
    t.at(f"{path}/later", 200, *UNSIGNED, "--upload-file", "up")
    t.at(f"{path}/k", 200, *past)
    expect(t.read("out"), b"old")
    t.at(f"{path}?list-type=2", 200, *past)
    expect(t.texts("Key"), ["k"])
    delete_versions(t, path)


@case("/v1/changes")
def tells_every_change_once(t: Subject) -> None:
    only_here()
    path = with_versions(t, "changes")
    t.at(f"{path}/k", 200, *UNSIGNED, "--upload-file", t.write("up", BODY))
    written = version(t)
    t.at(f"{path}/k", 204, "--request", "DELETE")
    removed = version(t)
    query = f"/v1/changes?bucket={path[1:]}"
    t.at(query, 200)
    rows = [json.loads(line) for line in t.read("out").splitlines()]
    of_objects = [(row["event"], row.get("version")) for row in rows if "key" in row]
    expect(of_objects, [("ObjectCreated:Put", written), ("ObjectRemoved:DeleteMarkerCreated", removed)])
    t.at(f"/v1/changes?after={rows[-1]['position']}&bucket={path[1:]}", 200)
    holds(not t.read("out") or json.loads(t.read("out"))["event"] == "Position", "there must be no further change")
    delete_versions(t, path)


@case("DeleteBucket")
def refuses_one_that_is_not_empty(t: Subject) -> None:
    t.refused_with("BucketNotEmpty", 409, f"/{t.bucket}", "--request", "DELETE")


@case("DeleteBucket")
def removes_an_empty_one(t: Subject) -> None:
    t.at(f"/{t.bucket}?list-type=2", 200)
    for key in t.texts("Key"):
        t.at(t.key(key), 204, "--request", "DELETE")
    t.at(f"/{t.bucket}", 204, "--request", "DELETE")
    t.refused_with("NoSuchBucket", 404, f"/{t.bucket}", "--request", "DELETE")


if __name__ == "__main__":
    subject = Subject(sys.argv[2])
    run(sys.argv[1], subject.version(), subject)
