"""Compares the answers of Cairn and of the MinIO that has not moved."""

from collections import Counter
from copy import copy
from dataclasses import dataclass

from s3 import ANONYMOUS, ROOT, Request
from workload import FOREIGN_RULE_PREFIX, OLD_KEYS, UNVERSIONED


@dataclass
class Difference:
    request: Request
    field: str
    minio: object
    cairn: object
    is_live: bool
    is_moving: bool


def version_deletion_waits(d):
    deletes_version = d.request.operation == "delete_object" and d.request.nth is not None
    return d.is_moving and deletes_version and d.request.key in OLD_KEYS and (d.field, d.cairn) == ("status", 409)


def versioning_is_suspended(d):
    return d.is_live and d.request.bucket in UNVERSIONED and (d.field, d.cairn) == ("Status", "Suspended")


def deletion_leaves_marker(d):
    return d.is_live and d.request.bucket in UNVERSIONED and (d.field, d.minio, d.cairn) == ("versions", [], ["marker"])


def foreign_rule_is_left_out(d):
    return d.field == "Rules" and d.cairn == [r for r in d.minio if r["Filter"]["Prefix"] != FOREIGN_RULE_PREFIX]


def suspended_keeps_versions(d):
    if d.request.bucket == "suspended" and d.field == "versions":
        kept = iter(d.cairn)
        return all(version in kept for version in d.minio)
    return d.request.bucket == "suspended" and d.is_moving and (d.field, d.cairn) == ("Status", "Enabled")


def status_differs(d):
    match d.request.operation, d.minio, d.cairn:
        case ("put_bucket_tagging", 200, 204) | ("get_object_tagging", 404, 405) | ("copy_object", 403, 404):
            return d.field == "status"
        case "delete_object", 400, 403:
            return d.request.bucket == "locked" and d.request.nth is not None
        case "get_object" | "head_object", 404, 403:
            # A missing key is hidden from those who may not list the bucket.
            return d.request.who in ("reader", ANONYMOUS) and d.request.bucket != "public"
    return False


# The rows of "What changes for applications" in docs/deployment/migrate.md. Because of the row "Version IDs", requests
# select versions by position.
ACCEPTED = {
    "Deleting a version": version_deletion_waits,
    "Unversioned buckets": lambda d: versioning_is_suspended(d) or deletion_leaves_marker(d),
    "Not imported": foreign_rule_is_left_out,
    "Suspended versioning": suspended_keeps_versions,
    "Status codes": status_differs,
}
# Such a deletion is sent to neither store, because the extra marker would shift the positions of the versions.
EXTRA_MARKER = "Deleting a missing key"
# If MinIO refuses such a read, Cairn's answer is compared with the one that an anonymous client gets from MinIO.
AS_ANONYMOUS = "Bucket policies"


class Faults:
    def __init__(self):
        self.phase, self.faults = "at the start", 0

    def expect(self, condition, fault):
        if not condition:
            self.faults += 1
            print(f"FAULT {self.phase}: {fault}", flush=True)
        return condition


class Judge(Faults):
    def __init__(self, cairn, twin, is_live):
        super().__init__()
        self.cairn, self.twin, self.is_live = cairn, twin, is_live
        self.is_moving, self.requests, self.accepted = True, 0, Counter()

    def accepts(self, request, field, minio, cairn):
        difference = Difference(request, field, minio, cairn, self.is_live, self.is_moving)
        rows = [row for row, applies in ACCEPTED.items() if applies(difference)]
        self.accepted.update(rows)
        return bool(rows)

    def adds_extra_marker(self, request):
        if request.operation != "delete_object" or request.nth is not None or request.bucket in UNVERSIONED:
            return False
        return self.twin.send(Request(ROOT, "head_object", request.bucket, request.key))["status"] == 404

    def compare(self, requests):
        for request in requests:
            if self.adds_extra_marker(request):
                self.accepted[EXTRA_MARKER] += 1
                continue
            self.requests += 1
            cairn = self.cairn.send(request)
            # The twin must not carry out what Cairn may refuse.
            if cairn["status"] == 409 and self.accepts(request, "status", None, 409):
                continue
            minio = self.twin.send(request)
            if request.who == "reader" and minio["status"] == 403 and cairn["status"] != 403:
                anonymous = copy(request)
                anonymous.who = ANONYMOUS
                minio = self.twin.send(anonymous)
                self.accepted[AS_ANONYMOUS] += minio == cairn
            fields = minio | cairn if minio["status"] == cairn["status"] else ["status"]
            faults = [
                f"{field}: MinIO {expected}, Cairn {actual}"
                for field in fields
                if (expected := minio.get(field)) != (actual := cairn.get(field))
                and not self.accepts(request, field, expected, actual)
            ]
            self.expect(not faults, f"{request}: {'; '.join(faults)} {cairn.get('error', '')}".rstrip())

    def report(self):
        for row, count in sorted((+self.accepted).items()):
            print(f"accepted {count} times: {row}")
        print(f"{self.requests} requests, {self.faults} faults")
