"""Cases for aws-cli: version 1 from PyPI, or version 2 from Debian. The arguments are NAME PROGRAM."""

import gc
import importlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import traceback
import urllib.request
from collections.abc import Mapping
from typing import IO, Any, NoReturn

from material import ENDPOINT, HANG_LIMIT, KEYS, MIB, RANGES, SIZES, TREE, md5, pattern
from outcomes import Skip, case, cases_of, expect, holds, run
from programs import S3Program

BODY = pattern("body", 200_000)


class Subject(S3Program):
    """`aws` with the endpoint and a bucket."""

    def __init__(self, name: str, program: str) -> None:
        super().__init__(name, program, "--endpoint-url", ENDPOINT)
        self.write(".aws/config", b"[default]\ns3 =\n    addressing_style = path\n")

    def version(self) -> str:
        _, out, err = self.ended("--version")
        return (out.decode() + err).split("/", 1)[1].split()[0]

    def api(self, operation: str, *rest: str, key: str | None = None, bucket: str | None = None) -> dict[str, Any]:
        """Runs `s3api OPERATION --bucket … [--key …]` and returns the JSON that it prints."""
        where = ["--bucket", bucket or self.bucket] + (["--key", key] if key is not None else [])
        told = self.run("s3api", operation, *where, *rest, "--output", "json")
        return json.loads(told) if told.strip() else {}

    def put(self, key: str, body: bytes = b"x", *rest: str) -> dict[str, Any]:
        return self.api("put-object", "--body", self.write("up", body), *rest, key=key)

    def get(self, key: str, *rest: str) -> bytes:
        self.api("get-object", *rest, "down", key=key)
        return self.read("down")

    def api_refused(self, operation: str, *rest: str, word: str, bucket: str | None = None) -> None:
        self.refused("s3api", operation, "--bucket", bucket or self.bucket, *rest, words=[word])

    def there_and_back(self, folder: str, files: Mapping[str, bytes]) -> None:
        """Uploads and downloads files with `s3 cp --recursive`."""
        for name, body in files.items():
            self.write(f"{folder}/{name}", body)
        self.run("s3", "cp", "--no-progress", "--recursive", folder, self.url(folder))
        self.run("s3", "cp", "--no-progress", "--recursive", self.url(folder), f"{folder}-back")
        for name, body in files.items():
            holds(self.read(f"{folder}-back/{name}") == body, f"{name} has the wrong content")

    @staticmethod
    def is_path(key: str) -> bool:
        """Whether a file can have this name."""
        return not key.endswith("/") and all(len(part.encode()) < 256 for part in key.split("/"))


class ForkedSubject(Subject):
    """`aws` of this Python environment. Importing it takes most of a call, so each call is a fork after one import."""

    def __init__(self, name: str, program: str) -> None:
        super().__init__(name, program)
        self.main = importlib.import_module("awscli.clidriver").main
        # The import has set this variable.
        self.environment["AWS_DATA_PATH"] = os.environ["AWS_DATA_PATH"]
        gc.freeze()

    def attempt(self, line: list[str], body: bytes | None) -> subprocess.CompletedProcess[bytes]:
        # Streams need real pipes.
        if "-" in line:
            return super().attempt(line, body)
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            if (child := os.fork()) == 0:
                self.become(line, out, err)
            code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
            out.seek(0)
            err.seek(0)
            return subprocess.CompletedProcess(line, code, out.read(), err.read())

    def become(self, line: list[str], out: IO[bytes], err: IO[bytes]) -> NoReturn:
        """Does what the script `aws` does, and ends the process."""
        code = 255
        try:
            signal.alarm(int(HANG_LIMIT))
            os.dup2(out.fileno(), sys.stdout.fileno())
            os.dup2(err.fileno(), sys.stderr.fileno())
            os.chdir(self.home)
            os.environ.clear()
            os.environ.update(self.environment)
            sys.argv = line
            code = self.main() or 0
        except SystemExit as end:
            code = end.code or 0
        except Exception:  # noqa: BLE001  the interpreter would print every exception
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(code)


@case("CreateBucket")
def mb(t: Subject) -> None:
    expect(t.run("s3", "mb", f"s3://{t.bucket}").strip(), f"make_bucket: {t.bucket}")


@case("HeadBucket")
def of_a_bucket_and_of_none(t: Subject) -> None:
    t.api("head-bucket")
    t.api_refused("head-bucket", word="404", bucket="no-such-bucket-here")


@case("ListBuckets")
def ls_without_arguments(t: Subject) -> None:
    holds(t.bucket in t.run("s3", "ls"), "the list must contain the bucket")


@case("GetBucketLocation")
def is_null_in_us_east_1(t: Subject) -> None:
    expect(t.api("get-bucket-location")["LocationConstraint"], None)


@case("PutObject")
def cp_recursive_of_every_size(t: Subject) -> None:
    files = {f"{words}.bin": pattern(length, length) for words, length in SIZES.items()}
    t.there_and_back("sizes", files)


@case("PutObject")
def cp_recursive_of_odd_keys(t: Subject) -> None:
    t.there_and_back("keys", {key: key.encode() for key in KEYS.values() if t.is_path(key)})


@case("PutObject")
def takes_a_key_of_1024_bytes_and_one_that_ends_in_a_slash(t: Subject) -> None:
    for key in (KEYS["1,024 bytes"], KEYS["a slash at the end"]):
        t.api("put-object", key=key)
        expect(t.api("head-object", key=key)["ContentLength"], 0)


@case("PutObject")
def cp_from_standard_input_to_standard_output(t: Subject) -> None:
    t.run("s3", "cp", "-", t.url("piped"), body=BODY)
    holds(t.bytes_of("s3", "cp", t.url("piped"), "-") == BODY, "the output differs from the input")


@case("PutObject")
def cp_with_encryption(t: Subject) -> None:
    for length in (200_000, 20 * MIB):
        body = pattern("secret", length)
        t.run("s3", "cp", "--no-progress", "--sse", "AES256", t.write("secret", body), t.url("secret"))
        expect(t.api("head-object", key="secret")["ServerSideEncryption"], "AES256")
        holds(t.get("secret") == body, "the download differs from the upload")


@case("PutObject")
def keeps_type_metadata_and_headers(t: Subject) -> None:
    headers = ["--content-type", "text/x-cairn", "--cache-control", "no-cache"]
    put = t.put("told", BODY, "--metadata", "colour=blue,size=big", *headers)
    expect(put["ETag"], f'"{md5(BODY)}"')
    head = t.api("head-object", key="told")
    expect(
        [head["Metadata"], head["ContentType"], head["CacheControl"], head["ContentLength"]],
        [{"colour": "blue", "size": "big"}, "text/x-cairn", "no-cache", len(BODY)],
    )


@case("PutObject")
def only_where_there_is_none(t: Subject) -> None:
    create = ["s3api", "put-object", "--bucket", t.bucket, "--key", "once", "--if-none-match", "*"]
    code, _, said = t.ended(*create)
    if "Unknown options: --if-none-match" in said:
        raise Skip("put-object of this version does not support --if-none-match")
    expect(code, 0, f"{said}: the exit code")
    t.refused(*create, words=["PreconditionFailed"])


@cases_of({name: name for name in ("CRC32", "CRC32C", "SHA1", "SHA256")}, "PutObject")
def checksum(t: Subject, algorithm: str) -> None:
    put = t.put("sum", BODY, "--checksum-algorithm", algorithm)
    head = t.api("head-object", "--checksum-mode", "ENABLED", key="sum")
    expect(head[f"Checksum{algorithm}"], put[f"Checksum{algorithm}"])
    holds(t.get("sum", "--checksum-mode", "ENABLED") == BODY, "the object has the wrong content")


@cases_of({words: RANGES[words] for words in ("across a border", "last bytes")}, "GetObject")
def range_of(t: Subject, wanted: tuple[str, slice]) -> None:
    header, part = wanted
    t.put("range", BODY)
    holds(t.get("range", "--range", header) == BODY[part], "the range has the wrong content")


@case("GetObject")
def refuses_a_range_past_the_end(t: Subject) -> None:
    t.put("short", b"x")
    t.api_refused("get-object", "--key", "short", "--range", "bytes=1-", "down", word="InvalidRange")


@case("GetObject")
def refuses_no_such_key_and_no_such_bucket(t: Subject) -> None:
    t.api_refused("get-object", "--key", "nothing", "down", word="NoSuchKey")
    t.api_refused("get-object", "--key", "k", "down", word="NoSuchBucket", bucket="no-such-bucket-here")


@case("GetObject")
def conditions(t: Subject) -> None:
    tag = t.put("condition")["ETag"]
    expect(t.get("condition", "--if-match", tag), b"x")
    t.api_refused("get-object", "--key", "condition", "--if-match", '"other"', "down", word="PreconditionFailed")
    t.api_refused("get-object", "--key", "condition", "--if-none-match", tag, "down", word="304")


@case("HeadObject")
def of_nothing_is_404(t: Subject) -> None:
    t.api_refused("head-object", "--key", "nothing", word="404")


@case("GetObjectAttributes")
def tells_size_and_tag(t: Subject) -> None:
    tag = t.put("attributes", BODY)["ETag"]
    told = t.api("get-object-attributes", "--object-attributes", "ETag", "ObjectSize", key="attributes")
    expect([told["ObjectSize"], told["ETag"]], [len(BODY), tag.strip('"')])


@case("CopyObject")
def cp_and_mv_inside_the_endpoint(t: Subject) -> None:
    t.put("from é+", BODY, "--metadata", "a=b")
    t.run("s3", "cp", "--no-progress", t.url("from é+"), t.url("copied"))
    t.run("s3", "mv", "--no-progress", t.url("from é+"), t.url("moved"))
    expect(t.api("head-object", key="moved")["Metadata"], {"a": "b"})
    holds(t.get("copied") == t.get("moved") == BODY, "the copy has the wrong content")
    t.api_refused("head-object", "--key", "from é+", word="404")


@case("CopyObject")
def replaces_metadata(t: Subject) -> None:
    t.put("renamed", b"x", "--metadata", "a=b")
    source = ["--copy-source", f"{t.bucket}/renamed"]
    t.api("copy-object", *source, "--metadata-directive", "REPLACE", "--metadata", "c=d", key="renamed")
    expect(t.api("head-object", key="renamed")["Metadata"], {"c": "d"})


@case("DeleteObject")
def is_gone_and_again_is_no_error(t: Subject) -> None:
    t.put("gone")
    t.run("s3", "rm", t.url("gone"))
    t.api("delete-object", key="gone")
    t.api_refused("head-object", "--key", "gone", word="404")


@case("DeleteObjects")
def deletes_many(t: Subject) -> None:
    for key in ("many/1", "many/2 é"):
        t.put(key)
    doomed = {"Objects": [{"Key": "many/1"}, {"Key": "many/2 é"}, {"Key": "many/never"}]}
    told = t.api("delete-objects", "--delete", json.dumps(doomed))
    expect(len(told["Deleted"]), 3)


@case("sync")
def folders_up_and_down(t: Subject) -> None:
    t.write_tree()
    t.run("s3", "sync", "--no-progress", "tree", t.url("tree"))
    expect(t.run("s3", "sync", "--no-progress", "tree", t.url("tree")).strip(), "", "the output of a second sync")
    t.run("s3", "sync", "--no-progress", t.url("tree"), "back")
    t.expect_tree_in("back")


@case("ListObjectsV2")
def pages_in_byte_order(t: Subject) -> None:
    listed = t.api("list-objects-v2", "--prefix", "tree/", "--page-size", "5")
    expect([row["Key"] for row in listed["Contents"]], sorted(TREE, key=str.encode))


@case("ListObjectsV2")
def groups_by_a_delimiter(t: Subject) -> None:
    told = t.run("s3", "ls", t.url("tree/"))
    holds("PRE deep/" in told and len(told.splitlines()) == 13, told)
    page = t.api("list-objects-v2", "--prefix", "tree/", "--delimiter", "/", "--max-items", "3")
    expect([len(page["Contents"]), "NextToken" in page], [3, True])


@case("ListObjects")
def pages_by_marker(t: Subject) -> None:
    listed = t.api("list-objects", "--prefix", "tree/", "--page-size", "5")
    expect([row["Key"] for row in listed["Contents"]], sorted(TREE, key=str.encode))


@case("ListObjectVersions")
def names_null_versions(t: Subject) -> None:
    rows = t.api("list-object-versions", "--prefix", "tree/")["Versions"]
    expect({row["VersionId"] for row in rows}, {"null"})


@case("CompleteMultipartUpload")
def cp_of_20_mib_goes_in_parts(t: Subject) -> None:
    body = pattern("large", 20 * MIB)
    t.run("s3", "cp", "--no-progress", t.write("large", body), t.url("large"))
    t.run("s3", "cp", "--no-progress", t.url("large"), "large-down")
    holds(t.read("large-down") == body, "the download differs from the upload")
    holds(t.api("head-object", key="large")["ETag"].endswith('-3"'), "the ETag must have three parts")


@case("CompleteMultipartUpload")
def part_by_part(t: Subject) -> None:
    where = ["--upload-id", t.api("create-multipart-upload", key="parts")["UploadId"]]
    part = t.api("upload-part", *where, "--part-number", "1", "--body", t.write("up", BODY), key="parts")
    rows = t.api("list-parts", *where, key="parts")["Parts"]
    expect([(row["PartNumber"], row["Size"], row["ETag"]) for row in rows], [(1, len(BODY), part["ETag"])])
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    t.api("complete-multipart-upload", *where, "--multipart-upload", json.dumps(parts), key="parts")
    holds(t.get("parts") == BODY, "the object has the wrong content")


@case("UploadPartCopy")
def takes_a_part_from_an_object(t: Subject) -> None:
    where = ["--upload-id", t.api("create-multipart-upload", key="cut")["UploadId"]]
    source = ["--copy-source", f"{t.bucket}/parts", "--copy-source-range", "bytes=10-99999"]
    part = t.api("upload-part-copy", *where, "--part-number", "1", *source, key="cut")["CopyPartResult"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    t.api("complete-multipart-upload", *where, "--multipart-upload", json.dumps(parts), key="cut")
    holds(t.get("cut") == BODY[10:100_000], "the copy has the wrong content")


@case("AbortMultipartUpload")
def leaves_nothing(t: Subject) -> None:
    upload = t.api("create-multipart-upload", key="aborted")["UploadId"]
    rows = t.api("list-multipart-uploads", "--prefix", "aborted")["Uploads"]
    expect([row["UploadId"] for row in rows], [upload])
    t.api("abort-multipart-upload", "--upload-id", upload, key="aborted")
    t.api_refused("list-parts", "--key", "aborted", "--upload-id", upload, word="NoSuchUpload")


@case("presigned URL")
def gets_without_keys(t: Subject) -> None:
    t.put("by url é+", BODY)
    url = t.run("s3", "presign", t.url("by url é+"), "--expires-in", "60").strip()
    with urllib.request.urlopen(url, timeout=HANG_LIMIT) as answer:
        holds(answer.read() == BODY, "the object has the wrong content")


@case("PutBucketPolicy")
def policy_and_its_status(t: Subject) -> None:
    statement = {
        "Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{t.bucket}/secret/*",
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    t.put("secret/a")
    t.api("put-bucket-policy", "--policy", policy)
    expect(json.loads(t.api("get-bucket-policy")["Policy"]), json.loads(policy))
    expect(t.api("get-bucket-policy-status")["PolicyStatus"], {"IsPublic": False})
    t.api_refused("get-object", "--key", "secret/a", "down", word="AccessDenied")
    t.api("delete-bucket-policy")
    expect(t.get("secret/a"), b"x")


@case("PutBucketCors")
def rules_from_a_file(t: Subject) -> None:
    rules = {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]}
    document = t.write("cors.json", json.dumps(rules).encode())
    t.api("put-bucket-cors", "--cors-configuration", f"file://{document}")
    expect(t.api("get-bucket-cors"), rules)
    t.api("delete-bucket-cors")


@case("PutBucketTagging")
def tags_in_short_form(t: Subject) -> None:
    t.api("put-bucket-tagging", "--tagging", "TagSet=[{Key=team,Value=blue}]")
    expect(t.api("get-bucket-tagging")["TagSet"], [{"Key": "team", "Value": "blue"}])
    t.api("delete-bucket-tagging")


@case("PutBucketVersioning")
def older_versions_can_be_read_copied_and_deleted(t: Subject) -> None:
    bucket = f"{t.bucket}-versions"
    where = {"bucket": bucket, "key": "k é+"}
    t.api("create-bucket", bucket=bucket)
    t.api("put-bucket-versioning", "--versioning-configuration", "Status=Enabled", bucket=bucket)
    expect(t.api("get-bucket-versioning", bucket=bucket), {"Status": "Enabled"})
    old, new = (t.api("put-object", "--body", t.write("up", body), **where)["VersionId"] for body in (BODY, b"new"))
    t.api("copy-object", "--copy-source", f"{bucket}/k é+?versionId={old}", **where)
    t.run("s3", "rm", f"s3://{bucket}/k é+")
    t.api("get-object", "--version-id", old, "down", **where)
    holds(t.read("down") == BODY, "the version has the wrong content")
    listed = t.api("list-object-versions", "--page-size", "2", bucket=bucket)
    rows = [*listed["DeleteMarkers"], *listed["Versions"]]
    expect([row["IsLatest"] for row in rows], [True, False, False, False])
    expect([(row["VersionId"], row["Size"]) for row in rows[2:]], [(new, 3), (old, len(BODY))])
    doomed = {"Objects": [{"Key": row["Key"], "VersionId": row["VersionId"]} for row in rows], "Quiet": True}
    expect(t.api("delete-objects", "--delete", json.dumps(doomed), bucket=bucket), {})
    t.api("delete-bucket", bucket=bucket)


@case("PutObjectTagging")
def tags_of_an_object_in_short_form(t: Subject) -> None:
    t.put("tagged", b"x", "--tagging", "team=blue")
    expect(t.api("get-object-tagging", key="tagged")["TagSet"], [{"Key": "team", "Value": "blue"}])
    t.api("put-object-tagging", "--tagging", "TagSet=[{Key=team,Value=red}]", key="tagged")
    expect(t.api("get-object-tagging", key="tagged")["TagSet"], [{"Key": "team", "Value": "red"}])
    t.api("delete-object-tagging", key="tagged")


@case("PutObjectRetention")
def locks_keep_a_version(t: Subject) -> None:
    bucket = f"{t.bucket}-locks"
    t.api("create-bucket", "--object-lock-enabled-for-bucket", bucket=bucket)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    t.api("put-object-lock-configuration", "--object-lock-configuration", json.dumps(lock), bucket=bucket)
    version = ["--key", "k", "--version-id", t.api("put-object", key="k", bucket=bucket)["VersionId"]]
    expect(t.api("get-object-retention", *version, bucket=bucket)["Retention"]["Mode"], "GOVERNANCE")
    t.api_refused("delete-object", *version, word="AccessDenied", bucket=bucket)
    t.api("put-object-legal-hold", *version, "--legal-hold", "Status=ON", bucket=bucket)
    t.api_refused("delete-object", *version, "--bypass-governance-retention", word="AccessDenied", bucket=bucket)
    t.api("put-object-legal-hold", *version, "--legal-hold", "Status=OFF", bucket=bucket)
    t.api("delete-object", *version, "--bypass-governance-retention", bucket=bucket)
    t.api("delete-bucket", bucket=bucket)


@case("DeleteBucket")
def refuses_one_that_is_not_empty(t: Subject) -> None:
    t.refused("s3", "rb", f"s3://{t.bucket}", words=["BucketNotEmpty"])


@case("DeleteBucket")
def rb_with_force_empties_it_first(t: Subject) -> None:
    t.run("s3", "rb", "--force", f"s3://{t.bucket}")
    t.api_refused("head-bucket", word="404")


if __name__ == "__main__":
    is_importable = pathlib.Path(sys.argv[2]).parent == pathlib.Path(sys.executable).parent
    subject = (ForkedSubject if is_importable else Subject)(*sys.argv[1:3])
    run(sys.argv[1], subject.version(), subject)
