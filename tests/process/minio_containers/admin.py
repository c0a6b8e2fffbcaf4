"""Administers the server at the URL in the first argument with MinIO's library."""

import io
import json
import os
import re
import sys

from minio import Minio, MinioAdmin
from minio.credentials import AssumeRoleProvider, StaticProvider
from minio.error import MinioAdminException, S3Error

ROOT = (os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
ANNA = ("anna", "anna-secret")
OTHER_ACCOUNT = ("other", "other-secret")
# The second argument is what `cairn admin user add` has printed for this user of the other account.
BERT = re.search(r"access key (\S+)\s+secret key (\S+)", sys.argv[2]).groups()


def connect(kind, keys):
    host = sys.argv[1].removeprefix("http://")
    return kind(endpoint=host, credentials=StaticProvider(*keys), region="us-east-1", secure=False)


def is_allowed(call):
    try:
        call()
    except (MinioAdminException, S3Error) as error:
        assert "AccessDenied" in str(error) or "InvalidAccessKeyId" in str(error), error
        return False
    return True


def writes(keys):
    return is_allowed(lambda: connect(Minio, keys).put_object("photos", "a", io.BytesIO(b"abc"), 3))


def session(keys, **options):
    provider = AssumeRoleProvider(sts_endpoint=sys.argv[1], access_key=keys[0], secret_key=keys[1], **options)
    issued = provider.retrieve()
    return issued.access_key, issued.secret_key, issued.session_token


def new_key(admin, **options):
    created = json.loads(admin.add_service_account(**options))["credentials"]
    return created["accessKey"], created["secretKey"]


def usage(admin):
    buckets = json.loads(admin.get_data_usage_info())["bucketsUsageInfo"]
    return {name: bucket["size"] for name, bucket in buckets.items()}


root, anna, other = (connect(MinioAdmin, keys) for keys in (ROOT, ANNA, OTHER_ACCOUNT))
connect(Minio, ROOT).make_bucket("photos")
connect(Minio, OTHER_ACCOUNT).make_bucket("others")

assert writes(new_key(root))
disabled = new_key(root, access_key="nightly", secret_key="nightly-secret", status="disabled")
assert not writes(disabled)
root.update_service_account(access_key="nightly", status="on")
assert writes(disabled)

root.user_add(*ANNA)
for _ in range(2):
    root.policy_set("readonly,writeonly", user="anna")
assert writes(ANNA) and not is_allowed(anna.info)
assert writes(new_key(anna))
elsewhere = {"Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::photos/elsewhere/*"]}
for caller in (ROOT, ANNA):
    assert writes(session(caller)) and not is_allowed(connect(MinioAdmin, session(caller)).user_list)
    assert not writes(session(caller, policy=json.dumps({"Version": "2012-10-17", "Statement": [elsewhere]})))

root.policy_set("diagnostics", user="anna")
assert is_allowed(anna.info) and not writes(ANNA)
assert not is_allowed(lambda: anna.policy_set("AdministratorAccess", user="anna"))
assert usage(root) == {"photos": 3, "others": 0} and usage(anna) == {"photos": 3}
other.policy_set("consoleAdmin", user="bert")
for stranger in (other, connect(MinioAdmin, BERT)):
    assert not is_allowed(stranger.info) and not is_allowed(stranger.get_data_usage_info)

root.group_add("admins", ["anna"])
root.policy_set("consoleAdmin", group="admins")
annas_key = new_key(anna)
assert writes(annas_key)
anna.policy_set("", group="admins")
assert not writes(annas_key)
