"""Runs the init container of a deployment against MinIO, moves a copy to Cairn, and runs the container again against
both. The commands must end alike, and leave the clients with the same access."""

import json
import re
import shutil
import sys
import time
from collections import Counter
from contextlib import ExitStack
from random import Random

from botocore.exceptions import ClientError

from contents import if_supported
from init_container import APPLICATION, KEYS, TARGET, InitContainer
from judge import Faults
from s3 import ANONYMOUS, ORIGIN, ROOT, Request
from servers import Cairn, Minio, common_parser, flip_last_bytes, run_mc
from workload import FROM_SHOP, HELD

WRITTEN = "written"
PUBLIC_READ = {"x-amz-acl": "public-read"}
# `mc event add` subscribes to reads by default, and reads cause no events in Cairn.
READS = "s3:ObjectAccessed:*"
# A change of a user's policy can take this many seconds to reach all requests.
SPREAD = 2


def canonical(value):
    """MinIO returns the members of a policy's lists in any order."""
    if isinstance(value, dict):
        return {name: canonical(member) for name, member in value.items()}
    if isinstance(value, list):
        return sorted(map(canonical, value), key=lambda member: json.dumps(member, sort_keys=True))
    return value


def policy_of(minio, bucket):
    response = if_supported(minio.client().get_bucket_policy, Bucket=bucket)
    return response and canonical(json.loads(response["Policy"]))


def new_policy_is_ambiguous(start, command, bucket, message):
    """MinIO has already run the command, and so has the resulting policy."""
    if not command.startswith("anonymous set") or command.startswith("anonymous set none"):
        return False
    result = policy_of(start.minio, bucket)
    has_deny = result and any(statement["Effect"] == "Deny" for statement in result["Statement"])
    is_new = bucket in start.imported and result != start.imported[bucket]
    return has_deny and is_new and re.search(" --[a-z]|`--[a-z]", message)


def object_would_stay_private(start, request, minio, cairn):
    if request.headers != PUBLIC_READ or (minio["status"], cairn["status"]) != (200, 400):
        return False
    is_for_one_network = "aws:SourceIp" in str(policy_of(start.minio, request.bucket))
    read = Request(ANONYMOUS, "head_object", request.bucket, request.key)
    return is_for_one_network or start.minio.send(read)["status"] == 403


def user_has_anonymous_access(start, request, minio, cairn):
    if request.who != APPLICATION or minio["status"] != 403:
        return False
    anonymous = Request(ANONYMOUS, request.operation, request.bucket, request.key, headers=request.headers)
    anonymous.parameters = request.parameters
    expected = answer(start.minio, anonymous)
    return expected == cairn or object_would_stay_private(start, anonymous, expected, cairn)


def missing_key_is_hidden(start, request, minio, cairn):
    if request.operation != "get_object" or cairn["status"] != 403:
        return False
    is_missing = start.minio.send(Request(ROOT, "head_object", request.bucket, request.key))["status"] == 404
    listing = Request(request.who, "list_objects_v2", request.bucket)
    return is_missing and minio["status"] == 404 and answer(start.minio, listing)["status"] == 403


# All that may differ, by the rows of "What changes for applications" in docs/deployment/migrate.md.
REFUSED_COMMANDS = {"Bucket policies: a new policy with two meanings": new_policy_is_ambiguous}
OTHER_ANSWERS = {
    "Bucket policies: users have what anonymous clients have": user_has_anonymous_access,
    "x-amz-acl: public-read": object_would_stay_private,
    "Status codes": missing_key_is_hidden,
}


def probes(buckets):
    preflight = {"Origin": ORIGIN, "Access-Control-Request-Method": "PUT"}
    for who in (APPLICATION, ROOT, ANONYMOUS):
        yield Request(who, "list_buckets", "")
        for bucket in buckets:
            yield Request(who, "head_bucket", bucket)
            yield Request(who, "list_objects_v2", bucket)
            yield from (Request(who, "get_object", bucket, key) for key in [*KEYS, "missing"])
            yield Request(who, "put_object", bucket, WRITTEN, Body=b"new")
            yield Request(who, "put_object", bucket, f"pub/{WRITTEN}", Body=b"new", headers=PUBLIC_READ)
            yield Request(who, "delete_object", bucket, WRITTEN)
    for bucket in buckets:
        yield Request(ANONYMOUS, "preflight", bucket, headers=preflight)
        yield Request(ANONYMOUS, "list_objects_v2", bucket, Prefix="pub/")
        yield Request(ANONYMOUS, "get_object", bucket, KEYS[0], headers=FROM_SHOP)
        yield Request(ANONYMOUS, "put_object", bucket, f"private/{WRITTEN}", Body=b"new")


def answer(store, request):
    """An accepted refusal leaves the stores with different objects of the name WRITTEN."""
    if request.operation == "list_buckets":
        try:
            buckets = store.client(request.who).list_buckets()["Buckets"]
        except ClientError as error:
            return {"status": error.response["ResponseMetadata"]["HTTPStatusCode"]}
        return {"status": 200, "names": [entry["Name"] for entry in buckets]}
    response = store.send(request)
    if "keys" in response:
        response["keys"] = [key for key in response["keys"] if not key.endswith(WRITTEN)]
    fields = ["status", "admitted"] if request.operation == "preflight" else ["status", "body", "keys"]
    return {field: response[field] for field in fields if field in response}


def event_rule(queue):
    filters = queue.get("Filter", {}).get("Key", {}).get("FilterRules", [])
    return sorted(set(queue["Events"]) - {READS}), sorted(rule["Value"] for rule in filters)


def settings(store, bucket):
    """`mc` gives each lifecycle rule a random ID, and a live move suspends the versioning of an unversioned bucket."""
    s3 = store.client()
    rules = (if_supported(s3.get_bucket_lifecycle_configuration, Bucket=bucket) or {}).get("Rules", [])
    queues = s3.get_bucket_notification_configuration(Bucket=bucket).get("QueueConfigurations", [])
    return {
        "versioning": s3.get_bucket_versioning(Bucket=bucket).get("Status") == "Enabled",
        "tags": (if_supported(s3.get_bucket_tagging, Bucket=bucket) or {}).get("TagSet"),
        "lifecycle": [(rule["Filter"], rule["Expiration"]) for rule in rules],
        "events": sorted(map(event_rule, queues)),
    }


class SecondStart(Faults):
    def __init__(self, options):
        super().__init__()
        self.options, self.accepted, self.last_change = options, Counter(), 0
        self.container = InitContainer(options.dir, Random(options.seed))
        minio_port, cairn_port, receiver_port, *_ = map(int, options.ports.split(","))
        self.minio = Minio(options.minio, options.mc, options.dir / "minio", minio_port)
        self.cairn = Cairn(options.cairn, options.dir / "store", cairn_port)
        # Nothing listens there, because the application starts after its init container.
        self.receiver = f"http://127.0.0.1:{receiver_port}/"
        webhook = {"ENABLE": "on", "ENDPOINT": self.receiver, "QUEUE_DIR": str(options.dir / "queue")}
        self.minio.variables = {f"MINIO_NOTIFY_WEBHOOK_{name}_{TARGET}": value for name, value in webhook.items()}

    def run(self):
        self.first_start()
        is_takeover = self.options.way == "takeover"
        held = self.take_over() if is_takeover else self.import_all()
        self.start_again("at the second start", self.container.commands)
        if is_takeover:
            self.phase = "at the end of the takeover"
            flip_last_bytes(held)
            for job in self.cairn.finish_imports():
                self.expect(job["status"] == "done", f"an import is not done: {job}")
        self.start_again("after the changed commands", self.container.changed_commands())
        for bucket in self.container.buckets:
            minio, cairn = (settings(store, bucket) for store in (self.minio, self.cairn))
            self.expect(minio == cairn, f"the settings of {bucket}: MinIO {minio}, Cairn {cairn}")

    def first_start(self):
        self.minio.start()
        for command in self.container.commands:
            self.minio.mc(command)
        for bucket in self.container.buckets:
            for key in KEYS:
                self.minio.client().put_object(Bucket=bucket, Key=key, Body=key)
            # This size gives the object a part file of its own.
            self.minio.client().put_object(Bucket=bucket, Key=HELD, Body=bytes(200_000))
        self.imported = {bucket: policy_of(self.minio, bucket) for bucket in self.container.buckets}
        # Two stores that deny everything would agree, too.
        assert self.minio.send(Request(APPLICATION, "list_objects_v2", "media"))["status"] == 200
        assert self.minio.send(Request(ANONYMOUS, "list_objects_v2", "media"))["status"] == 403

    def start_cairn(self):
        self.cairn.start("--notify", f"{TARGET}={self.receiver}", "--notify-private-addresses")

    def take_over(self):
        """Returns the damaged files that keep the takeover running while the init container runs."""
        self.minio.stop()
        shutil.copytree(self.minio.folder, self.cairn.folder)
        self.minio.start()
        held = [next((self.cairn.folder / bucket / HELD).glob("*/part.1")) for bucket in self.container.buckets]
        flip_last_bytes(held)
        self.start_cairn()
        return held

    def import_all(self):
        self.start_cairn()
        users = str(self.minio.export_iam("users"))
        for arguments in (["import", "--from", self.minio.url, "--all"], ["import-iam", "--account", "root", users]):
            result = self.cairn.admin(*arguments, check=False)
            omissions = re.findall(r"^\w+\topen\t.*", result.stdout, re.MULTILINE)
            lacks_only_reads = omissions and all(READS in omission for omission in omissions)
            fault = f"{arguments[0]} fails: {result.stdout}{result.stderr}"
            self.expect(not result.returncode or lacks_only_reads, fault)
        self.cairn.admin("cors", "set", "*")

    def start_again(self, phase, commands):
        self.phase = phase
        for command in commands:
            self.compare_command(command)
        self.last_change = time.monotonic()
        for request in probes(self.container.buckets):
            self.compare_answers(request)

    def is_listed(self, table, *difference):
        row = next((row for row, applies in table.items() if applies(self, *difference)), None)
        self.accepted[row] += bool(row)
        return bool(row)

    def compare_command(self, command):
        named = re.search("store/([^/ ]+)", command)
        bucket = named and named[1]
        previous = policy_of(self.minio, bucket) if command.startswith("anonymous") else None
        minio, cairn = (run_mc(self.options.mc, store, command, check=False) for store in (self.minio, self.cairn))
        if self.options.verbose:
            print(f"mc {command}: MinIO {minio.returncode}, Cairn {cairn.returncode} {cairn.stderr}".strip())
        if minio.returncode == cairn.returncode:
            return
        if minio.returncode or not self.is_listed(REFUSED_COMMANDS, command, bucket, cairn.stderr):
            statuses = f"MinIO {minio.returncode}, Cairn {cairn.returncode}"
            self.expect(False, f"`mc {command}`: {statuses} {minio.stderr}{cairn.stderr}".strip())
        # MinIO must not keep a policy that Cairn has refused.
        if cairn.returncode and previous:
            self.minio.client().put_bucket_policy(Bucket=bucket, Policy=json.dumps(previous))
        elif cairn.returncode and command.startswith("anonymous"):
            self.minio.client().delete_bucket_policy(Bucket=bucket)

    def compare_answers(self, request):
        is_early = time.monotonic() < self.last_change + SPREAD
        minio, cairn = answer(self.minio, request), answer(self.cairn, request)
        if minio == cairn or self.is_listed(OTHER_ANSWERS, request, minio, cairn):
            return
        if is_early:
            time.sleep(SPREAD)
            self.compare_answers(request)
        else:
            self.expect(False, f"{request}: MinIO {minio}, Cairn {cairn}")


def main():
    parser = common_parser(__doc__, [])
    parser.add_argument("--way", required=True, choices=["takeover", "import"])
    parser.add_argument("--verbose", action="store_true", help="show each command with its exit statuses")
    start = SecondStart(parser.parse_args())
    with ExitStack() as servers:
        for server in (start.minio, start.cairn):
            servers.callback(server.kill)
        start.run()
    for row, count in sorted((+start.accepted).items()):
        print(f"accepted {count} times: {row}")
    print(f"{start.faults} faults with the seed {start.options.seed}")
    return 1 if start.faults else 0


if __name__ == "__main__":
    sys.exit(main())
