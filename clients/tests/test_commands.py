"""What only `cairn cp`, `cairn sync`, `cairn mv` and `cairn ls` do."""

import base64
import json
import os
import re
import subprocess
import time
import zlib
from datetime import UTC, datetime, timedelta

import boto3
import pytest
from programs import MIB, cairn, noise

KMS = {"ServerSideEncryption": "aws:kms"}
NO_SETTINGS = dict.fromkeys(
    ["CAIRN_ENDPOINT", "CAIRN_ROOT_ACCESS_KEY", "CAIRN_ROOT_SECRET_KEY", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]
)


@pytest.fixture
def command(proxy, tmp_path):
    """Runs the program in `tmp_path`, and checks its exit code. The proxy then has the requests of this run."""

    def run(*arguments, code=0, stdin=b"", **variables):
        usual = {"CAIRN_ENDPOINT": proxy.endpoint, "HOME": tmp_path, "XDG_CACHE_HOME": None}
        usual |= {"AWS_CONFIG_FILE": None, "AWS_SHARED_CREDENTIALS_FILE": None}
        environment = {name: value for name, value in (os.environ | usual | variables).items() if value is not None}
        proxy.requests.clear()
        proxy.take_bytes()
        line = [os.environ["CAIRN_BIN"], *arguments]
        done = subprocess.run(line, env=environment, cwd=tmp_path, input=stdin, capture_output=True, timeout=300)
        done.stderr = done.stderr.decode()
        assert done.returncode == code, done.stderr
        return done

    return run


@pytest.fixture
def url(bucket):
    return f"s3://{bucket}/"


@pytest.fixture
def keys(s3, bucket):
    return lambda: {one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])}


def write(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
        os.utime(folder / name, (1e9, 1e9))


def read(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def only_reads(proxy):
    reads = ("GET", "HEAD", "POST /v1/permissions", "POST /v1/dry-runs")
    return all(request.startswith(reads) for request in proxy.requests)


def policy(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


@pytest.fixture(scope="module")
def iam():
    return boto3.client("iam", endpoint_url=os.environ["CAIRN_ENDPOINT"])


def user(iam, name, action):
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=policy(Action=action, Resource="*"))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return {"CAIRN_ROOT_ACCESS_KEY": key["AccessKeyId"], "CAIRN_ROOT_SECRET_KEY": key["SecretAccessKey"]}


@pytest.mark.parametrize("encryption", [{}, KMS])
def test_an_equal_file_is_not_written_again(command, proxy, s3, iam, bucket, url, tmp_path, encryption):
    files = {"empty": b"", "small": b"x", "one": noise(bucket, MIB), "parts": noise(bucket, 9 * MIB)}
    write(tmp_path, files)
    without_chunks = user(iam, bucket, "s3:*")
    for name in files:
        s3.upload_file(tmp_path / name, bucket, name, encryption)
        for caller in [{}, without_chunks]:
            command("cp", name, url, **caller)
            assert only_reads(proxy)
    write(tmp_path, {"one": bytes(MIB)})
    assert ("travels whole" in command("cp", "one", url, **without_chunks).stderr) == bool(encryption)


def leased():
    return sum(map(int, re.findall(r"(\d+) bytes in chunks", cairn("admin", "user", "usage"))))


def refuse(proxy, request, status, code):
    answer = json.dumps({"error": {"code": code}}).encode()
    proxy.before = lambda exchange: exchange.requestline.startswith(request) and exchange.reply(status, answer)


def test_reading_and_writing_are_enough_for_deltas(command, proxy, s3, iam, bucket, url, stored, tmp_path):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    caller = user(iam, bucket, ["s3:GetObject", "s3:PutObject"])
    before = leased()
    key = "a b/ü?+%&"
    old = noise(bucket, 12 * MIB)
    write(tmp_path, {"old": old, "new": b"new" + old})
    command("cp", "old", url + key, **caller)
    for arguments in [("new", url + key), (url + key, "old"), ("-", url + key), ("-", url + key)]:
        assert "cairn: " not in command("cp", *arguments, stdin=b"piped" + old, **caller).stderr
        assert proxy.take_bytes() < 4 * MIB and leased() == before
        assert not any(request.startswith(f"GET /{bucket}") for request in proxy.requests)
    assert read(tmp_path)["old"] == b"new" + old and stored(key) == b"piped" + old


def test_an_earlier_version_is_the_base_of_its_download(command, proxy, s3, iam, bucket, url, tmp_path):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket=bucket, Key="a", Body=(old := noise(bucket, MIB)))["VersionId"]
    time.sleep(0.05)
    then = datetime.now(UTC).isoformat(timespec="milliseconds")
    time.sleep(0.05)
    s3.put_object(Bucket=bucket, Key="a")
    caller = user(iam, bucket, "s3:*")
    for option in [f"--version-id={version}", f"--as-of={then}"]:
        assert command("cp", f"{url}a", "-", option, **caller).stdout == old
        write(tmp_path, {"a": b"other"})
        command("cp", f"{url}a", "a", option, **caller)
        assert proxy.requests[-1].startswith("GET /cas/chunks/")


def test_ranges_of_chunks_arrive_without_their_hashes(command, s3, iam, bucket, url):
    s3.put_object(Bucket=bucket, Key="a", Body=(content := noise(bucket, 8 * MIB)))
    name = {"Bucket": bucket, "Key": "b"}
    name["UploadId"] = s3.create_multipart_upload(**name)["UploadId"]
    part = s3.upload_part_copy(**name, PartNumber=1, CopySource=f"{bucket}/a", CopySourceRange=f"bytes=1-{7 * MIB}")
    parts = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
    s3.complete_multipart_upload(**name, MultipartUpload={"Parts": parts})
    assert command("cp", f"{url}b", "-", **user(iam, bucket, "s3:GetObject")).stdout == content[1 : 7 * MIB + 1]


def test_only_an_interruption_leaves_leases(command, proxy, iam, bucket, url, stored, tmp_path):
    caller = user(iam, bucket, ["s3:GetObject", "s3:PutObject"])
    before = leased()
    write(tmp_path, {"a": (content := noise(bucket, 9 * MIB))})
    upload = ["cp", "a", url, "--cache-control=no-cache"]
    for status, code, kept in [(403, "QuotaExceeded", 0), (503, "SlowDown", len(content))]:
        refuse(proxy, "POST /cas/objects", status, code)
        assert code in command(*upload, "--retry-for=0", code=1, **caller).stderr
        assert leased() == before + kept
    proxy.before = lambda _: None
    for end in [b"", b"more"]:
        write(tmp_path, {"a": content + end})
        command(*upload, **caller)
        assert proxy.take_bytes() < 2 * MIB and proxy.requests[-1] == "DELETE /cas/leases"
        assert stored("a") == content + end and leased() == before


def test_uploads_that_do_not_fit_end_only_their_own_leases(command, proxy, bucket, url, tmp_path):
    before, content = leased(), noise(bucket, MIB)
    write(tmp_path, {"same": content, "folder/a": content, "folder/b": noise(f"{bucket}-b", MIB)})
    refuse(proxy, "POST /cas/objects", 503, "SlowDown")
    command("cp", "same", url, "--retry-for=0", code=1)
    refuse(proxy, "POST /cas/objects", 507, "InsufficientStorage")
    for arguments in [("sync", "folder", url), ("cp", "-", f"{url}piped")]:
        assert "InsufficientStorage" in command(*arguments, stdin=noise(f"{bucket}-c", MIB), code=1).stderr
        assert leased() == before + MIB
    proxy.before = lambda _: None
    command("cp", "same", url)
    assert proxy.take_bytes() < MIB / 10 and leased() == before


def test_leases_that_could_not_be_ended_are_reported(command, proxy, bucket, url):
    refusals = {"POST /cas/objects": (507, "InsufficientStorage"), "DELETE /cas/leases": (503, "SlowDown")}
    proxy.before = lambda sent: [sent.refuse(*why) for step, why in refusals.items() if step in sent.requestline]
    assert "may stay leased" in command("cp", "-", f"{url}a", "--retry-for=0", stdin=noise(bucket, MIB), code=1).stderr


@pytest.mark.parametrize("size, options", [(10, []), (MIB, []), (9 * MIB, ["--sse=AES256"])])
def test_a_write_once_object_is_created_and_not_replaced(command, s3, bucket, url, stored, tmp_path, size, options):
    condition = {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}}
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": denial | {"Condition": condition}}))
    write(tmp_path, {"a": (content := noise(bucket, size))})
    done = command("cp", "a", url, *options)
    assert options or "travels whole" not in done.stderr
    write(tmp_path, {"a": content + b"more"})
    assert "AccessDenied" in command("cp", "a", url, *options, code=1).stderr
    assert stored("a") == content


def test_a_file_beyond_the_quota_does_not_travel(command, proxy, bucket, url, tmp_path):
    cairn("admin", "bucket", "quota", bucket, "--bytes", "2MB")
    for size, options in [(3, []), (9, []), (9, ["--sse=AES256"])]:
        write(tmp_path, {"a": noise(bucket, size * MIB)})
        assert "QuotaExceeded" in command("cp", "a", url, *options, code=1).stderr
        assert proxy.take_bytes() < MIB / 10


@pytest.mark.parametrize("step", ["POST /cas/missing", "PUT /cas/chunks", "POST /cas/objects"])
def test_denied_chunks_lead_to_s3(command, proxy, bucket, url, stored, tmp_path, step):
    before = leased()
    write(tmp_path, {"a": (content := noise(bucket, MIB))})
    refuse(proxy, step, 403, "AccessDenied")
    done = command("cp", "a", url)
    assert "travels whole" in done.stderr and f" {MIB} bytes" in done.stdout.decode()
    assert stored("a") == content and leased() == before
    if "missing" in step:
        command("cp", "-", f"{url}b", stdin=content)
        assert stored("b") == content


def test_an_equal_crc32_does_not_hide_a_change(command, s3, bucket, url, stored, tmp_path):
    old, new = (text + zlib.crc32(text).to_bytes(4, "little") for text in [b"old", b"new"])
    s3.put_object(Bucket=bucket, Key="a", Body=old, ChecksumAlgorithm="CRC32", **KMS)
    write(tmp_path, {"a": new})
    command("cp", "a", url)
    assert stored("a") == new


def test_an_option_changes_only_what_it_names_and_encryption_stays(command, proxy, s3, bucket, url, tmp_path):
    cairn("admin", "kms-key", "create", bucket)
    name = {"Bucket": bucket, "Key": "a"}
    s3.put_object(**name, Body=b"a", ContentType="a/b", Metadata={"k": "v"}, Tagging="t=1", SSEKMSKeyId=bucket, **KMS)
    write(tmp_path, {"a": b"a"})
    command("cp", "a", url, "--content-type=a/b", "--metadata=K=v", "--sse-kms-key-id", bucket)
    assert only_reads(proxy)
    command("cp", "a", url, "--storage-class=STANDARD_IA")
    found = s3.get_object(**name)
    kept = [found[field] for field in ["StorageClass", "ContentType", "Metadata", "TagCount"]]
    assert kept == ["STANDARD_IA", "a/b", {"k": "v"}, 1]
    write(tmp_path, {"a": bytes(9 * MIB)})
    assert "content-type, x-amz-meta-k, x-amz-storage-class, tags" in command("cp", "a", url).stderr
    assert s3.head_object(**name)["SSEKMSKeyId"].endswith(bucket)


@pytest.mark.parametrize("option", ["--no-progress", "--storage-class=ONEZONE_IA", "--sse"])
def test_attributes_and_times_arrive_on_every_route(command, proxy, s3, bucket, url, tmp_path, option):
    write(tmp_path / "up", files := {"a.PNG": b"a", "b.png": bytes(MIB), "c.png": bytes(9 * MIB)})
    for _ in range(2):
        command("sync", "up", url, '--metadata={"k":"1,2","name":"é"}', option)
    assert only_reads(proxy)
    command("sync", url, "down")
    assert read(tmp_path / "down") == files
    for name in files:
        head = s3.head_object(Bucket=bucket, Key=name)
        assert head["ContentType"] == "image/png" and head["Metadata"]["k"] == "1,2"
        assert ("ServerSideEncryption" in head) == ("sse" in option) and ("StorageClass" in head) == ("class" in option)
        assert (tmp_path / "down" / name).stat().st_mtime == 1e9


def test_the_blocks_of_an_s3_client_are_kept_and_fit_the_receipt(command, proxy, s3, bucket, url, stored, tmp_path):
    s3.create_bucket(Bucket=f"{bucket}-log")
    said = cairn("admin", "receipts", "enable", bucket, "--to", f"{bucket}-log", "--every=1s")
    key = next(word for word in said.split() if word.count("+") >= 2)
    write(tmp_path / "up", {"a": (content := noise(bucket, 20 * MIB))})
    s3.upload_file(tmp_path / "up/a", bucket, "a")
    for option in ["--quiet", "--storage-class=STANDARD_IA"]:
        write(tmp_path / "up", {"a": (changed := option.encode() + content[len(option) :])})
        command("cp", "up/a", url, option)
        assert proxy.take_bytes() < 8.1 * MIB and stored("a") == changed
        (tmp_path / "receipt").write_text(cairn("receipt", "get", bucket, "a") + "\n")
        command("verify", "receipt", "--key", key, "up/a")
    write(tmp_path / "up", {"a": content[1:MIB]})
    assert "travels whole this time" in command("cp", "up/a", url).stderr


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_small_file_needs_one_request_and_then_none(command, proxy, url, stored, tmp_path, is_encrypted):
    write(tmp_path / "up", {f"{n % 3}/{n}": bytes([n]) for n in range(40)})
    for sides, options in [(["up", url], ["--sse=aws:kms"] * is_encrypted), ([url, "down"], [])]:
        command("sync", *sides, *options)
        assert len(proxy.requests) == 41
        assert command("sync", *sides).stdout == b"40 files, 40 bytes, 0 transferred\n"
        assert len(proxy.requests) == 1
    # Neither the length nor the time shows this change.
    write(tmp_path / "up", {"0/0": b"x"})
    command("sync", "up", url)
    command("sync", url, "down")
    assert stored("0/0") == read(tmp_path / "down")["0/0"] == b"x"


def test_sync_deletes_only_what_is_included_and_gone(command, proxy, s3, bucket, url, keys, tmp_path):
    for key in ["p/a ", "p/a\r", "p/<&", "p/old.tmp", "p/gone/", "p/d/", "p2"]:
        s3.put_object(Bucket=bucket, Key=key)
    write(tmp_path / "up", {"a": b"a", "d/b": b"b", "x.tmp": b"", "keep.tmp": b""})
    options = ["--delete", "--exclude=*.tmp", "--include=keep*"]
    planned = command("sync", "up", f"{url}p", *options, "--dry-run").stdout
    assert only_reads(proxy) and planned.count(b"upload: ") == 3 and planned.count(b"delete: ") == 4
    command("sync", "up", f"{url}p", *options)
    assert keys() == {"p/a", "p/d/", "p/d/b", "p/keep.tmp", "p/old.tmp", "p2"}
    write(tmp_path / "down", {"a/in": b"", "d": b"", "e/f": b"", "own.tmp": b""})
    (tmp_path / "down/link").symlink_to("../up")
    before = read(tmp_path)
    command("sync", f"{url}p", "down", *options, "--dry-run")
    assert "nothing is deleted" in command("sync", f"{url}typo", "down", "--delete", code=1).stderr
    assert read(tmp_path) == before
    command("sync", f"{url}p", "down", *options)
    assert sorted(os.listdir(tmp_path / "down")) == ["a", "d", "keep.tmp", "own.tmp"]
    assert len(read(tmp_path / "up")) == 4


@pytest.mark.parametrize("fault", ["later page", "no token", "other document", "cut"])
def test_an_incomplete_listing_deletes_nothing(command, proxy, s3, bucket, url, keys, tmp_path, fault):
    def damage(exchange):
        token = b"<NextContinuationToken>t</NextContinuationToken>" * (fault == "later page")
        if "continuation-token" in exchange.path:
            exchange.reply(503, b"")
        elif "list-type" in exchange.path:
            truncated = exchange.answer.replace(b"false</IsTruncated>", b"true</IsTruncated>" + token)
            cut = exchange.answer.removesuffix(b"</ListBucketResult>")
            exchange.reply(200, {"other document": b"<html/>", "cut": cut}.get(fault, truncated))

    s3.put_object(Bucket=bucket, Key="remote")
    write(tmp_path, {"up/a": b"", "down/local": b""})
    proxy.after = damage
    for sides in [["up", url], [url, "down"]]:
        command("sync", *sides, "--delete", "--retry-for=0", code=1)
    assert "remote" in keys() and "local" in read(tmp_path / "down")


def test_what_cannot_travel_is_named_and_the_rest_goes_on(command, s3, bucket, url, keys, tmp_path):
    for key in ["x//y", "broken/a", "both", "both/a"]:
        s3.put_object(Bucket=bucket, Key=key)
    write(tmp_path, {"up/a": b"", "up/latin\udce9": b"", "disk/b": b""})
    (tmp_path / "up/linked").symlink_to("../disk")
    (tmp_path / "up/broken").symlink_to("nowhere")
    os.mkfifo(tmp_path / "up/fifo")
    said = command("sync", "up", url, "--delete", code=1).stderr
    assert all(name in said for name in ["up/latin", "up/broken", "up/fifo", "3 failures"])
    command("sync", "up", url, "--delete", "--no-follow-symlinks", "--exclude=*", "--include=li*", "--include=br*")
    said = command("cp", "-r", url, "down", code=1).stderr
    assert "x//y" in said and "both:" in said
    assert read(tmp_path / "down").keys() == {"a", "linked/b", "broken/a", "both/a"}
    assert "no object has this prefix" in command("cp", "-r", f"{url}typo", "down").stderr


def test_an_error_is_not_taken_for_an_absent_object(command, proxy, iam, bucket, url, keys, tmp_path):
    write(tmp_path, {"up/a": b""})
    for status in [400, 403, 500]:
        proxy.before = lambda exchange, status=status: exchange.command == "HEAD" and exchange.reply(status, b"")
        command("cp", "up/a", url, "--retry-for=0", code=1)
        assert only_reads(proxy)
    proxy.before = lambda _: None
    assert "you may not read it" in command("cp", "-r", "up", url, **user(iam, bucket, "s3:PutObject")).stderr
    assert keys() == {"a"}


def test_an_object_that_appears_after_the_listing_stays_encrypted(command, proxy, s3, bucket, url, tmp_path):
    write(tmp_path, {"up/a": b"new"})
    proxy.after = lambda exchange: "list-type" in exchange.path and s3.put_object(Bucket=bucket, Key="a", **KMS)
    command("sync", "up", url)
    assert (KMS | {"ContentLength": 3}).items() <= s3.head_object(Bucket=bucket, Key="a").items()


def test_a_file_that_hides_its_length_is_not_stored_empty(command, url, keys):
    assert "standard input" in command("cp", "/proc/version", url, code=1).stderr and not keys()


def test_a_growing_log_is_stored_as_it_was(command, proxy, bucket, url, stored, tmp_path):
    write(tmp_path, {"log": (content := noise(bucket, MIB))})
    with open(tmp_path / "log", "ab", buffering=0) as log:
        proxy.after = lambda _: log.write(b"line\n")
        assert "growing" in command("cp", "log", url).stderr
    assert stored("log") == content


@pytest.mark.parametrize("options", [[], ["--sse"]])
def test_standard_input_and_output_carry_only_the_content(command, s3, bucket, url, options):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    large = noise(bucket, 9 * MIB)
    for content in [b"", b"", large, large, large[:9]]:
        command("cp", "-", f"{url}a", *options, stdin=content)
        assert command("cp", f"{url}a", "-").stdout == content
    assert len(s3.list_object_versions(Bucket=bucket)["Versions"]) == 3
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def test_an_option_without_effect_is_refused(command, proxy, url):
    for option in ["--sse", "--metadata=a=b", "--storage-class=GLACIER", "--exclude=a", "--no-follow-symlinks"]:
        assert option.split("=")[0] in command("cp", f"{url}a", "a", option, code=1).stderr
        assert proxy.requests == []


def test_ls_shows_buckets_folders_and_objects(command, s3, bucket, url):
    def names(*arguments):
        return [line.split("\t")[-1] for line in command("ls", *arguments).stdout.decode().splitlines()]

    assert bucket in names() and names(url) == []
    for key in ["a\n", "d +/b"]:
        s3.put_object(Bucket=bucket, Key=key)
    assert names(url) == ["d +/", "a\\n"] and names("-r", f"{bucket}/d") == ["d +/b"]
    assert json.loads(command("ls", "--json", f"{url}a").stdout)["key"] == "a\n"
    command("ls", f"{url}typo", code=1)


def test_retry_after_and_the_limit_of_attempts_are_obeyed(command, proxy, url):
    times = []

    def refuse_once(exchange):
        times.append(time.monotonic())
        if len(times) == 1:
            exchange.reply(429, b"", [("Retry-After", "1")])

    proxy.before = refuse_once
    command("ls", url)
    assert times[1] - times[0] >= 1
    proxy.before = lambda exchange: exchange.reply(503, b"")
    command("ls", url, code=1, AWS_MAX_ATTEMPTS="2")
    assert len(proxy.requests) == 2


def test_settings_are_found_where_aws_cli_finds_them(command, proxy, iam, bucket, url, tmp_path):
    access, secret = user(iam, bucket, "sts:AssumeRole").values()
    trust = policy(Action="sts:AssumeRole", Principal={"AWS": iam.get_user(UserName=bucket)["User"]["Arn"]})
    role = iam.create_role(RoleName=bucket, AssumeRolePolicyDocument=trust)["Role"]
    iam.put_role_policy(RoleName=bucket, PolicyName="p", PolicyDocument=policy(Action="s3:*", Resource="*"))
    issued = {"AccessKeyId": os.environ["CAIRN_ACCESS_KEY"], "SecretAccessKey": os.environ["CAIRN_SECRET_KEY"]}
    issued["Expiration"] = (role["CreateDate"] + timedelta(hours=1)).isoformat()
    config = f"""\ufeff; a comment
        [default]
        endpoint_url = {proxy.endpoint}
        [profile "a role"]
        role_arn={role["Arn"]}
        source_profile = default
        services = own
        [services own]
        s3 =
          endpoint_url = {proxy.endpoint}
        [profile process]
        credential_process = echo '{json.dumps(issued)}'
    """.replace("\n", "\r\n")
    credentials = f"[default]\nAWS_ACCESS_KEY_ID = {access}\naws_secret_access_key = {secret}"
    write(tmp_path / ".aws", {"config": config.encode(), "credentials": credentials.encode()})
    assert "AccessDenied" in command("ls", url, code=1, **NO_SETTINGS).stderr
    command("ls", url, **NO_SETTINGS, AWS_PROFILE="a role")
    command("ls", url, **NO_SETTINGS, AWS_PROFILE="process", AWS_ENDPOINT_URL=proxy.endpoint)
    command("ls", url, AWS_PROFILE="default")
    assert "AccessDenied" in command("ls", url, "--profile=default", code=1).stderr
    assert "profile typo" in command("ls", url, AWS_PROFILE="typo", code=1).stderr


def test_plain_http_goes_through_its_proxy_without_a_tunnel(command, proxy, bucket, url, stored):
    seen = set()
    proxy.before = lambda exchange: seen.add(exchange.headers["proxy-authorization"])
    variables = {"CAIRN_ENDPOINT": "http://store.invalid", "http_proxy": proxy.endpoint.replace("//", "//a:b@")}
    command("cp", "-", f"{url}a", stdin=(content := noise(bucket, MIB)), no_proxy="other", **variables)
    assert stored("a") == content and seen == {"Basic " + base64.b64encode(b"a:b").decode()}
    assert all(" http://store.invalid/" in request for request in proxy.requests)
    command("admin", "user", "list", no_proxy="other", **variables)
    assert proxy.requests[0].startswith("GET http://store.invalid/v1/")


def test_administration_refuses_a_proxy_that_it_cannot_use(command):
    variables = {"CAIRN_ENDPOINT": "http://store.invalid", "http_proxy": "socks5://127.0.0.1:1", "no_proxy": "other"}
    assert "a proxy is http://HOST:PORT" in command("admin", "user", "list", code=1, **variables).stderr


def test_administration_uses_a_profile_on_request_or_without_credentials(command, proxy, bucket, tmp_path):
    config = command("profile", "--name=p").stdout
    write(tmp_path / ".aws", {"config": config})
    listing = ["snapshot", "list", bucket]
    command(*listing, **NO_SETTINGS, AWS_PROFILE="p")
    assert proxy.requests
    wrong = {"CAIRN_ENDPOINT": None, "CAIRN_ROOT_ACCESS_KEY": "nobody", "CAIRN_ROOT_SECRET_KEY": "nobody-at-all"}
    command(*listing, "--profile=p", **wrong)
    assert "does not exist" in command(*listing, code=1, **wrong | {"CAIRN_ENDPOINT": proxy.endpoint}).stderr
    for words in [listing, ["profile"]]:
        assert f"the AWS settings name {proxy.endpoint}" in command(*words, code=1, **wrong, AWS_PROFILE="p").stderr
    # `cairn profile` shows the endpoint without calling it.
    done = command("profile", "--json", "--endpoint=http://127.0.0.1:9000", **wrong, AWS_PROFILE="p")
    assert json.loads(done.stdout)["endpoint_url"] == "http://127.0.0.1:9000"


def test_a_deletion_needs_a_real_source_and_a_real_answer(command, proxy, s3, bucket, url, keys, tmp_path):
    partial = f".cairn-{'0' * 32}.partial"
    write(tmp_path, {"d/a": b"a", f"d/{partial}": b""})
    s3.put_object(Bucket=bucket, Key="p/", Body=b"")
    assert "nothing is deleted" in command("sync", url + "p", "d", "--delete", code=1).stderr
    s3.put_object(Bucket=bucket, Key=partial, Body=b"")
    proxy.before = lambda sent: sent.command in ("POST", "DELETE") and sent.reply(200, b"<html></html>")
    assert "status 200" in command("sync", "d", url, "--delete", code=1).stderr
    proxy.before = lambda _: None
    command("sync", "d", url, "--delete")
    assert keys() == {"a", partial}


def put_names(s3, bucket, *keys):
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())


def test_mv_renames_an_object_once_and_says_what_it_does_not_do(command, proxy, s3, bucket, url, keys, stored):
    put_names(s3, bucket, "d/ä +%41?", "taken")
    statuses = proxy.lose_first_answer("renameObject")
    assert command("mv", f"{url}d/ä +%41?", f"{url}e/").stdout.decode().endswith(f" to {url}e/ä +%41?\n")
    assert statuses == [200, 200] and len(proxy.requests) == 2
    source = f"{url}e/ä +%41?"
    for why, arguments in {
        f"{url}taken exists": ["-n", source, f"{url}taken"],
        "`cairn cp`": [source, "file"],
        "`cairn cp` and then": [source, "s3://other/"],
        "A folder needs --recursive": [f"{url}e", f"{url}f"],
        "a prefix needs --recursive": [f"{url}e/", f"{url}f/"],
        "no object has this prefix": ["-r", f"{url}taken", f"{url}f"],
        "the same": ["-r", f"{url}e", f"{url}e/"],
        "--as-of": ["--as-of=2026-01-01T00:00:00Z", source, url],
    }.items():
        assert why in command("mv", *arguments, code=1).stderr
    assert command("mv", "-q", source, f"{url}taken").stdout == b""
    assert keys() == {"taken"} and stored("taken").decode() == "d/ä +%41?"


@pytest.mark.parametrize("on_jobs", [[], ["s3:CreateJob"], ["s3:DescribeJob"], ["s3:CreateJob", "s3:DescribeJob"]])
def test_mv_moves_a_folder_alike_with_and_without_a_job(on_jobs, command, become_user, s3, bucket, url, keys, stored):
    put_names(s3, bucket, "d/", "d/a", "d/e/b c", "d/taken", "d2", "e/taken")
    become_user(["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket", *on_jobs])
    done = command("mv", "-rn", "--progress", f"{url}d", f"{url}e", code=1)
    assert b"moved: 3 objects, 12 bytes" in done.stdout and "3 moved" in done.stderr
    assert f"{url}d/taken stayed behind" in done.stderr and stored("e/taken") == b"e/taken"
    assert ("may not run a job" in done.stderr) == (len(on_jobs) < 2)
    command("mv", "-r", f"{url}d/", f"{url}e/")
    errors = command("mv", "-r", f"{url}e/", url, code=1).stderr
    assert f"failed: {url}e/e/b c: InvalidArgument: the new name" in errors and "1 failed" in errors
    assert keys() == {"a", "d2", "e/", "e/e/b c", "taken"} and stored("taken") == b"d/taken"
    command("mv", "-r", url, f"{url}e")
    assert keys() == {"e/", "e/a", "e/d2", "e/e/b c", "e/taken"}


@pytest.mark.parametrize("on_jobs", [[], ["s3:CreateJob", "s3:DescribeJob"]])
def test_the_dry_run_of_mv_names_what_mv_does(on_jobs, command, become_user, s3, bucket, url, keys, stored):
    def documents(*arguments, **expected):
        return [json.loads(line) for line in command("mv", "--json", *arguments, **expected).stdout.splitlines()]

    put_names(s3, bucket, *(before := {"p/", "p/a", "p/b", "p/old/", "p/old/a", "p/old/c"}))
    become_user(["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket", *on_jobs])
    move = ["-r", f"{url}p", f"{url}p/old"]
    assert documents(*move, "--dry-run", "--no-clobber", code=1)[-1]["objects"] == 1
    *plan, planned = documents(*move, "--dry-run", code=1)
    assert keys() == before
    [moved] = documents(*move, code=1)
    assert (moved["objects"], moved["replaced"]) == (planned["objects"], planned["replaced"]) == (2, 1)
    assert (stored("p/a"), stored("p/old/a")) == (b"p/a", b"p/old/a")
    assert (moved["job"] is None) == (not on_jobs)
    for one in plan:
        source, target = (one[side].removeprefix(url) for side in ["from", "to"])
        assert (stored(target).decode(), one["replaced"]) == (source, target in before)
    assert f"write {url}p/" in command("mv", f"{url}p/old/a", f"{url}p", code=1).stderr
    command("mv", f"{url}p/old/a", f"{url}p", "--no-clobber")
    assert f"replaced {url}p/old/c" in command("mv", f"{url}p/old/b", f"{url}p/old/c").stderr


def test_mv_submits_one_job_and_tells_the_truth_about_its_end(command, proxy, s3, bucket, url, keys):
    def write_at_the_end(exchange):
        if "list-type" in exchange.path and statuses:
            put_names(s3, bucket, "d/late")

    def cancel(exchange):
        exchange.reply(exchange.status, exchange.answer.replace(b'"done"', b'"cancelled"'))

    put_names(s3, bucket, "d/a")
    statuses = proxy.lose_first_answer("POST /v1/jobs")
    proxy.before = write_at_the_end
    assert f"{url}d/late stayed behind" in command("mv", "-r", f"{url}d", f"{url}e", code=1).stderr
    assert statuses == [201, 409] and keys() == {"d/late", "e/a"}
    proxy.after = cancel
    assert "ended as cancelled" in command("mv", "-r", f"{url}e", f"{url}f", code=1).stderr


def test_a_submitted_move_stays_in_its_bucket_and_can_keep_objects(command, s3, bucket, url, keys):
    put_names(s3, bucket, "d/a", "d/taken", "e/taken")
    move = ["admin", "job", "submit", "move", f"{url}d/"]
    assert "one bucket" in command(*move, "s3://other/e/", code=1).stderr
    assert b"1 done, 3 bytes, 1 skipped" in command(*move, f"{url}e/", "--keep-existing", "--wait").stdout
    assert keys() == {"d/taken", "e/a", "e/taken"}
