"""What the seed puts into MinIO, and the requests that applications send afterwards."""

import json
from random import Random

from s3 import ANONYMOUS, ORIGIN, ROOT, SECRET, Request

# A server runs four jobs at a time, so one bucket of a live import is served before anything has been copied.
UNVERSIONED = ["plain", "public"]
BUCKETS = [*UNVERSIONED, "versioned", "suspended", "locked"]
USERS = ["writer", "reader", "intern", "leaver"]
CALLERS = [ROOT, ANONYMOUS, "service", *USERS]

# No key is a prefix of another. Clients change only OLD_KEYS and NEW_KEYS, and read HELD only after the move.
OLD_KEYS = ["a.txt", "docs/b.txt", "docs/c d+é.txt", "docs/deep/e", "f.bin"]
NEW_KEYS = ["docs/new", "new.txt"]
# STABLE keeps its folders in the listings: only MinIO lists a folder whose objects all have delete markers.
STABLE, MULTIPART, EMPTY_MULTIPART, HELD = "docs/deep/logo.png", "parts", "empty-parts", "zz-held"
KEYS = [*OLD_KEYS, *NEW_KEYS, STABLE, MULTIPART, EMPTY_MULTIPART]
FOREIGN_RULE_PREFIX = "purge/"
FROM_SHOP = {"Referer": f"{ORIGIN}/cart"}
SETTINGS = ["versioning", "tagging", "policy", "lifecycle_configuration"]


def statement(effect, action, resource, **more):
    return {"Effect": effect, "Action": [f"s3:{action}"], "Resource": [f"arn:aws:s3:::{resource}"], **more}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def tags(random):
    return {"TagSet": [{"Key": "team", "Value": str(random.randrange(1000))}]}


def lifecycle(random):
    rule = {"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}}
    return {"Rules": [rule | {"Expiration": {"Days": random.randrange(30, 900)}}]}


def content(random):
    return {
        "Body": random.randbytes(random.choice([0, 20, 700, 9000])),
        "ContentType": random.choice(["text/plain", "image/png"]),
        "CacheControl": f"max-age={random.randrange(1000)}",
        "Metadata": {"build": str(random.randrange(1000))},
    }


def upload_parts(s3, bucket, key, bodies):
    upload = {"Bucket": bucket, "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate(bodies, 1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def fill_bucket(s3, bucket, random):
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "locked")
    if bucket in ("versioned", "suspended"):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in OLD_KEYS:
        s3.put_object(Bucket=bucket, Key=key, Tagging="kind=first", **content(random))
    # The versions above have no retention, and must not get one in the move.
    if bucket == "locked":
        lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 3}}}
        s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    if bucket == "suspended":
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    for key in random.sample(OLD_KEYS, 2):
        s3.delete_object(Bucket=bucket, Key=key)
    for key in [STABLE, *random.choices(OLD_KEYS, k=3)]:
        s3.put_object(Bucket=bucket, Key=key, **content(random))
    # This size gives the object a part file of its own.
    s3.put_object(Bucket=bucket, Key=HELD, Body=random.randbytes(200_000))
    s3.put_bucket_tagging(Bucket=bucket, Tagging=tags(random))
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=lifecycle(random))


def fill(minio, seed, with_foreign_rule, with_empty_multipart):
    random, s3 = Random(f"contents {seed}"), minio.client()
    for bucket in BUCKETS:
        fill_bucket(s3, bucket, random)
    upload_parts(s3, random.choice(BUCKETS), MULTIPART, [random.randbytes(5 << 20), random.randbytes(100)])
    if with_empty_multipart:
        upload_parts(s3, random.choice(BUCKETS), EMPTY_MULTIPART, [b""])
    if with_foreign_rule:
        rule = f"--prefix {FOREIGN_RULE_PREFIX} --expire-days 900 --expire-all-object-versions"
        minio.mc(f"ilm rule add store/versioned {rule}")

    minio.mc("anonymous set download store/public")
    allow = statement("Allow", "GetObject", "versioned/*", Principal="*")
    hotlinks = allow | {"Effect": "Deny", "Condition": {"StringNotLike": {"aws:Referer": [f"{ORIGIN}/*"]}}}
    s3.put_bucket_policy(Bucket="versioned", Policy=policy(allow, hotlinks))
    add_users(minio)


def add_users(minio):
    files = {
        "policies": {"keep": json.loads(policy(statement("Deny", "DeleteObject", "*")))},
        "users": {user: {"secretKey": SECRET, "status": "enabled"} for user in USERS},
        "groups": {"interns": {"status": "enabled", "members": ["intern"]}},
        "user_mappings": {user: {"policy": "readonly" if user == "reader" else "readwrite"} for user in USERS},
        "group_mappings": {"interns": {"policy": "keep"}},
    }
    minio.import_iam(**files)
    minio.mc(f"admin user svcacct add store writer --access-key service --secret-key {SECRET}")
    # Two stores that deny everything would agree, too.
    for who in CALLERS:
        assert minio.send(Request(who, "head_object", "public", STABLE))["status"] == 200, who
    assert minio.send(Request("intern", "delete_object", "public", STABLE))["status"] == 403


def withdraw(minio):
    minio.client().delete_object(Bucket="plain", Key=STABLE)
    minio.client().delete_bucket_policy(Bucket="public")
    minio.mc("admin user remove store leaver")
    minio.mc("admin policy detach store readonly --user reader")


def probes(random):
    """Yields the requests that every seed sends: settings, access, and the lock of a new object."""
    for bucket in BUCKETS:
        for setting in SETTINGS:
            yield Request(ROOT, f"get_bucket_{setting}", bucket)
        yield Request(ROOT, "get_object_lock_configuration", bucket)
        for who in (ROOT, ANONYMOUS):
            yield Request(who, "get_object", bucket, STABLE)
            yield Request(who, "list_objects_v2", bucket)
    for who in CALLERS:
        yield Request(who, "get_object", "public", STABLE)
        yield Request(who, "list_objects", "public")
        yield Request(who, "get_object", "versioned", STABLE, headers=FROM_SHOP)
    yield Request("intern", "delete_object", "public", STABLE)
    yield Request("writer", "put_object", "locked", NEW_KEYS[0], **content(random))
    yield Request(ROOT, "head_object", "locked", NEW_KEYS[0])
    yield Request(ROOT, "delete_object", "locked", NEW_KEYS[0], nth=0)


def browsers(random):
    for bucket in BUCKETS:
        method = random.choice(["GET", "PUT", "POST", "DELETE"])
        asked = {"Access-Control-Request-Method": method, "Access-Control-Request-Headers": "content-type"}
        yield Request(ANONYMOUS, "preflight", bucket, headers={"Origin": ORIGIN} | asked)
        yield Request(random.choice(CALLERS), "get_object", bucket, STABLE, headers={"Origin": ORIGIN})


def traffic(random, count):
    for _ in range(count):
        who, bucket = random.choice([ROOT, *CALLERS]), random.choice(BUCKETS)
        read, written = random.choice(KEYS), random.choice(OLD_KEYS + NEW_KEYS)
        original = {"Bucket": random.choice(BUCKETS), "Key": random.choice([k for k in OLD_KEYS if k != written])}
        page = {"Prefix": random.choice(["", "docs/"]), "Delimiter": "/", "MaxKeys": random.choice([2, 100])}
        choices = [
            Request(who, "get_object", bucket, read, headers=random.choice([{}, FROM_SHOP])),
            Request(who, "get_object", bucket, read, Range=random.choice(["bytes=3-11", "bytes=500-800"])),
            Request(who, "head_object", bucket, read),
            Request(who, random.choice(["list_objects", "list_objects_v2"]), bucket, **page),
            Request(who, "put_object", bucket, written, **content(random)),
            Request(who, "copy_object", bucket, written, CopySource=original),
            Request(who, "delete_object", bucket, written),
            Request(ROOT, "get_object_tagging", bucket, read),
            Request(ROOT, "delete_object", random.choice(["versioned", "locked"]), written, nth=random.randrange(6)),
        ]
        request = random.choice(choices)
        if request.nth is not None:
            # A live import lists the versions of a key once a request has needed that key.
            yield Request(ROOT, "get_object", request.bucket, written)
        yield request


def changed_settings(random):
    """Yields changes that neither a restart nor the end of the move may undo."""
    yield Request(ROOT, "put_bucket_tagging", random.choice(BUCKETS), Tagging=tags(random))
    yield Request(ROOT, "delete_bucket_tagging", random.choice(BUCKETS))
    yield Request(ROOT, "put_bucket_lifecycle_configuration", "plain", LifecycleConfiguration=lifecycle(random))
    yield Request(ROOT, "delete_bucket_lifecycle", "public")


def plain_writes(random):
    """Yields writes whose result does not depend on the settings that an older release applies late."""
    for bucket in [*UNVERSIONED, "versioned"]:
        yield Request(ROOT, "put_object", bucket, random.choice(OLD_KEYS + NEW_KEYS), **content(random))
        yield Request(ROOT, "delete_object", bucket, random.choice(OLD_KEYS))


def remains(begun_by_older_release):
    for bucket in BUCKETS:
        for key in [*KEYS, HELD]:
            yield Request(ROOT, "get_object", bucket, key, headers=FROM_SHOP)
            # Release 0.3.0 keeps versions in unversioned buckets, and a marker below an object that was damaged.
            if not (begun_by_older_release and (bucket in UNVERSIONED or key == HELD)):
                yield Request(ROOT, "versions", bucket, key)
