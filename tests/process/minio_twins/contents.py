"""What real clients put into a source with their default settings, and how all of it is read back."""

import hashlib
from collections import namedtuple

from botocore.exceptions import ClientError

from s3 import ROOT
from servers import run
from workload import content, lifecycle, policy, statement, tags

# A live import copies the keys in order. While the relay holds HELD, which has more keys than an import copies at a
# time, the folder COPIED is in Cairn, and the folder UNCOPIED is not.
COPIED, HELD, UNCOPIED = "0-copied", "m-held", "z-uncopied"
NAMES = ["replaced", "deleted", "revived", "contested", "disputed", "updated", "purged/1", "purged/2"]
# aws-cli and boto3 upload in parts above 8 MiB, and mc above 16 MiB.
FILES = {"empty": 0, "page.html": 700, "docs/c d+é.txt": 9000, "large.bin": 17 << 20}
MARKER = "delete marker"
Version = namedtuple("Version", "sha256 headers metadata tags")
HEADERS = ["ContentType", "CacheControl", "ContentDisposition", "ContentEncoding"]
# The settings, and the field that has their rules.
SETTINGS = {"cors": "CORSRules", "lifecycle_configuration": "Rules", "tagging": "TagSet", "policy": "Policy"}


class Clients:
    """Runs aws-cli, mc and rclone. `stores` has the stores by the names of their aliases and remotes."""

    def __init__(self, options, **stores):
        self.options = options
        self.variables = {"MC_CONFIG_DIR": str(options.dir / "mc"), "RCLONE_CONFIG": "/dev/null"}
        self.stores = stores
        for name, store in stores.items():
            access_key, secret_key = store.root_keys
            self.variables[f"MC_HOST_{name}"] = f"http://{access_key}:{secret_key}@{store.address}"
            remote = {"TYPE": "s3", "PROVIDER": "Minio", "ENDPOINT": store.url, "REGION": "us-east-1"}
            remote |= {"ACCESS_KEY_ID": access_key, "SECRET_ACCESS_KEY": secret_key}
            self.variables |= {f"RCLONE_CONFIG_{name.upper()}_{field}": value for field, value in remote.items()}

    def run(self, program, *arguments, check=True):
        return run([getattr(self.options, program), *arguments], self.variables, check)

    def aws(self, name, *arguments):
        store = self.stores[name]
        keys = dict(zip(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], store.root_keys))
        command = [self.options.aws, "--endpoint-url", store.url, "--region", "us-east-1", *arguments]
        # With MinIO, aws-cli occasionally finds no ETag in a response, and gives up.
        if run(command, keys, check=False).returncode:
            run(command, keys)


def if_supported(operation, **parameters):
    """Returns the response, or None if the store lacks the operation or the setting."""
    try:
        return operation(**parameters)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] not in (404, 501):
            raise
        return None


def fill(source, options, random):
    """Returns the names of the buckets. Garage has no versioning."""
    s3, clients, files = source.client(), Clients(options, source=source), options.dir / "files"
    for name, size in FILES.items():
        (files / name).parent.mkdir(parents=True, exist_ok=True)
        (files / name).write_bytes(random.randbytes(size))
    buckets = ["plain"] if options.source == "garage" else ["plain", "versioned"]
    for bucket in buckets:
        s3.create_bucket(Bucket=bucket)
        if bucket == "versioned":
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        clients.aws("source", "s3", "sync", files, f"s3://{bucket}/aws")
        clients.run("mc", "mirror", files, f"source/{bucket}/mc")
        clients.run("rclone", "copy", files, f"source:{bucket}/rclone")
        for name in FILES:
            s3.upload_file(files / name, bucket, f"boto3/{name}")
        for key in [f"{folder}/{name}" for folder in (COPIED, UNCOPIED) for name in NAMES]:
            for _ in range(random.randint(1, 2)):
                s3.put_object(Bucket=bucket, Key=key, Tagging="kind=first", **content(random))
            if key.endswith("revived"):
                s3.delete_object(Bucket=bucket, Key=key)
        for number in range(40):
            s3.put_object(Bucket=bucket, Key=f"{HELD}/{number:02}", Body=b"held")

    cors = {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://shop.example"]}]}
    public = policy(statement("Allow", "GetObject", "plain/mc/*", Principal="*"))
    if_supported(s3.put_bucket_cors, Bucket="plain", CORSConfiguration=cors)
    if_supported(s3.put_bucket_lifecycle_configuration, Bucket="plain", LifecycleConfiguration=lifecycle(random))
    if_supported(s3.put_bucket_tagging, Bucket="plain", Tagging=tags(random))
    if_supported(s3.put_bucket_policy, Bucket="plain", Policy=public)
    return buckets


def version_of(fields, tag_set=()):
    """`fields` are those of an upload or a download."""
    return Version(
        hashlib.sha256(fields["Body"]).hexdigest()[:16],
        {header: fields[header] for header in HEADERS if header in fields},
        {name.lower(): value for name, value in fields["Metadata"].items()},
        {tag["Key"]: tag["Value"] for tag in tag_set},
    )


def read_version(s3, **version):
    response = s3.get_object(**version)
    # Garage has no default for the type.
    fields = {"ContentType": "binary/octet-stream"} | response | {"Body": response["Body"].read()}
    return version_of(fields, s3.get_object_tagging(**version)["TagSet"] if response.get("TagCount") else ())


def histories(store, bucket, prefix="", who=ROOT):
    """Returns the versions of each key, the oldest first. Without versioning, a deleted key has none."""
    s3, found = store.client(who), {}
    if (if_supported(s3.get_bucket_versioning, Bucket=bucket) or {}).get("Status"):
        pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket, Prefix=prefix)
        for key, version_id, etag in [entry for page in pages for entry in page["InOrder"]]:
            version = read_version(s3, Bucket=bucket, Key=key, VersionId=version_id) if etag else MARKER
            found.setdefault(key, []).insert(0, version)
    else:
        pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=prefix)
        for key in [entry["Key"] for page in pages for entry in page.get("Contents", [])]:
            found[key] = [read_version(s3, Bucket=bucket, Key=key)]
    return {key: versions for key, versions in found.items() if bucket == "versioned" or versions != [MARKER]}


def settings(store, bucket):
    """Returns the rules of each setting that the bucket has. A policy is translated, so only its presence counts."""
    s3, found = store.client(), {}
    for name, field in SETTINGS.items():
        if rules := (if_supported(getattr(s3, f"get_bucket_{name}"), Bucket=bucket) or {}).get(field):
            found[name] = "present" if name == "policy" else rules
    return found


def event_rules(store, bucket):
    """Returns a pair for each prefix and each kind of event that is announced for it."""
    rules = store.client().get_bucket_notification_configuration(Bucket=bucket).get("QueueConfigurations", [])
    return {(rule["Filter"]["Key"]["FilterRules"][0]["Value"], event) for rule in rules for event in rule["Events"]}
