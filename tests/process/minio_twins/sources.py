"""Moves a store that real clients have filled. Whatever the source has must be in Cairn or be listed as left behind,
and no write or deletion of a client may be undone."""

import csv
import json
import sys
from contextlib import ExitStack
from io import StringIO
from random import Random
from urllib.error import HTTPError
from urllib.parse import unquote, urlsplit
from urllib.request import urlopen

from botocore.exceptions import ClientError

import contents
from contents import COPIED, HELD, MARKER, UNCOPIED, Clients, histories
from judge import Faults
from s3 import SECRET, Request, Store
from servers import Cairn, Minio, Relay, Webhook, common_parser, wait_until
from workload import content, policy, statement

TENANTS = ["alice", "bob"]
FOLDERS = [COPIED, UNCOPIED]


class Source:
    """The filled store, with the `histories` of its buckets."""

    def __init__(self, options, port, webhook):
        self.options, self.webhook, folder = options, webhook, options.dir / "source"
        self.tenants = TENANTS if options.source == "cairn" else []
        if options.source == "minio":
            self.store = Minio(options.minio, options.mc, folder, port)
            hook = {"MINIO_NOTIFY_WEBHOOK_ENABLE_APP": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_APP": webhook.url}
            self.store.variables |= hook
        elif options.source == "cairn":
            self.store = Cairn(options.cairn, folder, port)
        else:
            self.store = Store(urlsplit(options.endpoint).port, tuple(options.keys))
            # boto3 takes Garage's checksums of parts for checksums of whole objects.
            self.store.checksum_validation = "when_required"

    def fill(self, random):
        if not self.options.endpoint:
            self.store.start()
        self.buckets = contents.fill(self.store, self.options, random)
        self.events = self.add_event_rules() if self.options.source == "minio" else set()
        for tenant in self.tenants:
            self.add_tenant(tenant, random)
        self.settings = contents.settings(self.store, "plain")
        self.read()

    def add_event_rules(self):
        self.store.mc("event add store/plain arn:minio:sqs::APP:webhook --prefix mc/")
        self.store.mc("event add store/plain arn:minio:sqs::APP:webhook --prefix aws/ --event put")
        return contents.event_rules(self.store, "plain")

    def add_tenant(self, tenant, random):
        self.store.admin("user", "add", tenant, "--access-key", tenant, "--secret-key", SECRET)
        wait_until(f"the key of {tenant} works", lambda: self.store.answers(tenant))
        self.store.client(tenant).create_bucket(Bucket=f"of-{tenant}")
        self.store.client(tenant).put_object(Bucket=f"of-{tenant}", Key="ledger", **content(random))

    def add_odd_users(self):
        """Returns access keys that MinIO accepts, and that exceed the limits of IAM."""
        statements = [statement("Allow", "*", f"customer-{number}/*") for number in range(120)]
        (self.options.dir / "long.json").write_text(policy(statement("Allow", "*", "*"), *statements))
        self.store.mc("admin policy create store customers long.json")
        users = {"usual": "readwrite", "long-policy": "customers", "müller": "readwrite"}
        for user, attached in users.items():
            self.store.mc(f"admin user add store {user} {SECRET}")
            self.store.mc(f"admin policy attach store {attached} --user {user}")
        return users

    def read(self):
        self.histories = {bucket: histories(self.store, bucket) for bucket in self.buckets}


class Move(Faults):
    def __init__(self, options, source, cairn, relay):
        super().__init__()
        self.options, self.source, self.cairn, self.relay = options, source, cairn, relay
        self.random = Random(f"writes {options.seed} {cairn.folder.name}")
        # The versions that clients have written to Cairn, by bucket and key.
        self.written = {}
        self.older_jobs = set()
        self.named_buckets = [f"--bucket={bucket}" for bucket in source.buckets]
        cairn.shift_clock(options.clock, options.seed)
        # With more threads, an import would copy all keys of HELD at a time, and go on.
        cairn.variables["TOKIO_WORKER_THREADS"] = "2"
        cairn.variables |= dict(zip(["CAIRN_SOURCE_ACCESS_KEY", "CAIRN_SOURCE_SECRET_KEY"], source.store.root_keys))

    def start(self):
        self.cairn.start("--notify", f"APP={self.source.webhook.url}", "--notify-private-addresses")

    def plain(self):
        self.phase = "in the first import"
        self.start()
        self.relay.released.set()
        result = self.import_from_relay("--all")
        self.check_objects()
        self.expect_status(result, 1 if self.check_settings() | self.check_tenants() else 0)
        self.expect_listed("the users", {"user"}, "*", state="unknown")
        self.accept_omissions()

        self.phase = "in an import without changes"
        self.repeat(status=0, downloads=set())

        self.phase = "in an import after changes to different keys"
        self.write_as_clients(deletes_in={"versioned"})
        self.repeat(status=0, downloads=self.change_source("updated", "added"))
        self.repeat(status=0, downloads=set())

        self.phase = "in an import after changes to the same keys"
        contested = self.change_source("contested")
        self.change_cairn("contested")
        self.change_cairn("disputed")
        contested |= self.change_source("disputed")
        self.repeat(status=1, downloads=set(), conflicts=contested)

        self.phase = "in an import after a deletion without a marker"
        self.delete("plain", f"{COPIED}/deleted")
        self.repeat(status=1, downloads=set(), conflicts=contested)

    def live(self):
        self.phase = "during a live import"
        self.start()
        self.import_from_relay(*self.named_buckets, "--live", "--no-wait")
        held = {(bucket, f"{HELD}/00") for bucket in self.source.buckets}
        wait_until("the imports wait for the source", lambda: held <= self.relay.downloads)
        assert not any(key.startswith(UNCOPIED) for _, key in self.relay.downloads), f"{HELD} has too few keys"
        self.write_as_clients()
        self.check_listing_of_versions()
        for folder in FOLDERS:
            self.purge(f"{folder}/purged")
        self.change_cairn("updated", [UNCOPIED])
        late = self.change_source("updated", folders=[UNCOPIED])
        # The imports have listed these keys already, and list them again after a restart.
        self.cairn.kill()
        self.start()
        self.relay.released.set()
        are_done = self.await_imports()

        self.phase = "after a live import"
        self.check_objects(conflicts=late)
        self.check_settings()
        self.accept_omissions()
        self.phase = "in an import after a live import"
        if are_done:
            self.repeat(status=1, downloads=set(), conflicts=late)

    def takeover(self):
        self.phase = "in a takeover"
        users = self.source.add_odd_users()
        self.source.store.stop()
        self.start()
        self.write_as_clients()
        self.await_imports()
        self.check_objects()
        self.check_settings()
        for user, attached in users.items():
            if not self.can_read(user):
                self.expect_listed(f"the access of {user}", {"user", "policy", "access-key"}, user, attached)
        if self.omissions():
            wait_until("/health shows what was left behind", lambda: self.health() != "ok")
            self.accept_omissions()
            wait_until("/health is ok", lambda: self.health() == "ok")

    def import_from_relay(self, *arguments):
        self.older_jobs = {job["name"] for job in self.cairn.imports()}
        self.relay.downloads.clear()
        return self.cairn.admin("import", "--from", self.relay.url, *arguments, check=False)

    def repeat(self, status, downloads, conflicts=frozenset()):
        """Unlike `--all`, the names of the buckets start no comparison, which would download everything."""
        result = self.import_from_relay(*self.named_buckets)
        self.expect_status(result, status)
        needless = sorted(self.relay.downloads - downloads - conflicts)
        self.expect(not needless, f"{len(needless)} objects were downloaded again, such as {needless[:3]}")
        self.check_objects(conflicts)

    def await_imports(self):
        """Returns whether all are done."""

        def rests(job):
            return job["ended"] or job["status"] == "resting"

        wait_until("the imports rest", lambda: all(rests(job) for job in self.cairn.imports()))
        unfinished = {job["name"]: job["status"] for job in self.cairn.imports() if job["status"] != "done"}
        return self.expect(not unfinished, f"imports are not done: {unfinished}")

    def expect_status(self, result, status):
        fault = f"the import exits with {result.returncode} instead of {status}"
        self.expect(result.returncode == status, f"{fault}\n{(result.stdout + result.stderr)[-600:]}")

    def put(self, bucket, key):
        written = content(self.random)
        self.cairn.client().put_object(Bucket=bucket, Key=key, **written)
        self.written.setdefault((bucket, key), []).append(contents.version_of(written))

    def delete(self, bucket, key):
        self.cairn.client().delete_object(Bucket=bucket, Key=key)
        self.written.setdefault((bucket, key), []).append(MARKER)

    def keys(self, name, folders):
        return [(bucket, f"{folder}/{name}") for bucket in self.source.buckets for folder in folders]

    def change_cairn(self, name, folders=FOLDERS):
        for bucket, key in self.keys(name, folders):
            self.put(bucket, key)

    def write_as_clients(self, deletes_in=("plain", "versioned")):
        for name in ("new", "replaced", "revived"):
            self.change_cairn(name)
        for bucket, key in self.keys("deleted", FOLDERS):
            if bucket in deletes_in:
                self.delete(bucket, key)

    def change_source(self, *names, folders=FOLDERS):
        """Returns the changed keys."""
        changed = [pair for name in names for pair in self.keys(name, folders)]
        for bucket, key in changed:
            self.source.store.client().put_object(Bucket=bucket, Key=key, **content(self.random))
            self.source.histories[bucket] |= histories(self.source.store, bucket, key)
        return set(changed)

    def purge(self, folder):
        """A purge may fail, but its success is a claim."""
        clients = Clients(self.options, cairn=self.cairn)
        once = ["--retries=1", "--low-level-retries=1"]
        if clients.run("rclone", "purge", *once, f"cairn:plain/{folder}", check=False).returncode:
            clients.run("rclone", "delete", f"cairn:plain/{folder}")
        self.written |= {("plain", key): [MARKER] for key in self.source.histories["plain"] if key.startswith(folder)}

    def check_listing_of_versions(self):
        prefix = f"{UNCOPIED}/purged"
        try:
            pages = self.cairn.client().get_paginator("list_object_versions").paginate(Bucket="plain", Prefix=prefix)
            listed = {version["Key"] for page in pages for version in page.get("Versions", [])}
        except ClientError:
            return
        wanted = {key for key in self.source.histories["plain"] if key.startswith(prefix)}
        self.expect(listed == wanted, f"a listing of versions succeeds without {sorted(wanted - listed)}")

    def failures(self):
        """Returns the code of each key that the latest imports have listed."""
        codes = {}
        for job in self.cairn.imports():
            if job["name"] not in self.older_jobs:
                report = self.cairn.admin("job", "show", job["name"], "--failures", check=False).stdout
                codes |= {(row["bucket"], unquote(row["key"])): row["code"] for row in csv.DictReader(StringIO(report))}
        return codes

    def check_objects(self, conflicts=frozenset()):
        failures, wrong = self.failures(), {}
        for bucket, of_source in self.source.histories.items():
            of_cairn = histories(self.cairn, bucket)
            for key in sorted({*of_source, *of_cairn, *(key for name, key in self.written if name == bucket)}):
                versions, written = of_source.get(key, []), self.written.get((bucket, key), [])
                if (bucket, key) in conflicts:
                    versions = versions[:-1]
                    if failures.get((bucket, key)) != "OperationAborted":
                        wrong.setdefault("conflicts that are not listed", []).append(f"{bucket}/{key}")
                if fault := difference(bucket, versions, written, of_cairn.get(key, [])):
                    wrong.setdefault(fault, []).append(f"{bucket}/{key}")
        for fault, keys in wrong.items():
            self.expect(False, f"{fault}: {len(keys)}, such as {keys[:6]}")
        for bucket in sorted({bucket for bucket, _ in conflicts}):
            self.expect_listed(f"the conflicts of {bucket}", {"conflicts"}, bucket)

    def check_tenants(self):
        """Returns whether a bucket is missing."""
        is_missing = False
        for tenant in self.source.tenants:
            bucket = f"of-{tenant}"
            arrived = contents.if_supported(self.cairn.client().head_bucket, Bucket=bucket)
            if not arrived or histories(self.cairn, bucket) != histories(self.source.store, bucket, who=tenant):
                is_missing = True
                self.expect_listed(f"the bucket {bucket}", {"bucket"}, bucket)
        return is_missing

    def check_settings(self):
        """Returns whether a setting or a rule is missing."""
        settings = contents.settings(self.cairn, "plain")
        missing = [name for name, rules in self.source.settings.items() if settings.get(name) != rules]
        for name in missing:
            listed = f"plain?{name.removesuffix('_configuration')}"
            what = f"{name} {self.source.settings[name]}, of which Cairn has {settings.get(name)}"
            self.expect_listed(what, {"setting", "rule"}, listed)
        dropped = sorted(self.source.events - contents.event_rules(self.cairn, "plain"))
        for prefix, event in dropped:
            if self.expect("ObjectAccessed" in event, f"the supported event {event} of {prefix} is dropped"):
                self.expect_listed(f"the event {event} of {prefix}", {"rule"}, event)
        self.check_events()
        return bool(missing or dropped)

    def check_events(self):
        announced = self.source.webhook.announced
        for prefix in {prefix for prefix, _ in contents.event_rules(self.cairn, "plain")}:
            key = f"{prefix}after-{self.cairn.folder.name}"
            # A gateway needs a moment to see new rules.
            wait_until(f"{key} is announced", lambda: self.put("plain", key) or f"plain/{key}" in announced)
        old = sorted(key for key in self.source.histories["plain"] if f"plain/{key}" in announced)
        self.expect(not old, f"imported objects were announced as new: {old}")
        announced.clear()

    def omissions(self, state="open"):
        """A release without the list has no entries."""
        printed = self.cairn.admin("omission", "list", "--json", check=False).stdout
        return [entry for entry in json.loads(printed)["omissions"] if entry["state"] == state] if printed else []

    def accept_omissions(self):
        if accepted := [entry["id"] for entry in self.omissions() if entry["kind"] != "conflicts"]:
            self.cairn.admin("omission", "accept", *accepted)

    def expect_listed(self, what, kinds, *names, state="open"):
        """An entry of one of the `kinds` must have a remedy, and one of the `names`."""
        entries = [entry for entry in self.omissions(state) if entry["kind"] in kinds and entry["remedy"]]
        is_listed = any(name in entry["name"] + entry["reason"] for entry in entries for name in names)
        self.expect(is_listed, f"neither in Cairn nor on the list: {what}")

    def can_read(self, user):
        return self.cairn.send(Request(user, "head_object", "plain", "aws/empty"))["status"] == 200

    def health(self):
        try:
            return json.load(urlopen(f"{self.cairn.url}/health"))["status"]
        except HTTPError as error:
            return json.load(error)["status"]


def difference(bucket, imported, written, found):
    """Returns how the history of a key in Cairn is wrong, or None."""
    wanted = imported + written
    if bucket != "versioned":
        wanted = [version for version in wanted[-1:] if version != MARKER]
    if found == wanted:
        return None
    if written and (found or [MARKER])[-1] != written[-1]:
        return "undone deletions" if written[-1] == MARKER else "undone writes"
    if len(found) != len(wanted):
        return "keys with extra versions" if len(found) > len(wanted) else "keys with missing versions"
    return "keys with other contents, metadata or tags"


def main():
    parser = common_parser(__doc__, ["aws", "rclone"])
    parser.add_argument("--source", required=True, choices=["minio", "cairn", "garage", "seaweedfs"])
    parser.add_argument("--endpoint", help="the loopback URL of an empty Garage or SeaweedFS")
    parser.add_argument("--keys", nargs=2, help="its access key and secret key")
    options = parser.parse_args()

    source_port, cairn_port, webhook_port, *relay_ports = map(int, options.ports.split(","))
    source, faults = Source(options, source_port, Webhook(webhook_port)), 0
    with ExitStack() as servers:
        if not options.endpoint:
            servers.callback(source.store.kill)
        source.fill(Random(f"contents {options.seed}"))
        ways = [(Move.plain, "plain", relay_ports[0]), (Move.live, "live", relay_ports[1])]
        if options.source == "minio":
            ways.append((Move.takeover, "source", None))
        for way, folder, relay_port in ways:
            cairn = Cairn(options.cairn, options.dir / folder, cairn_port)
            servers.callback(cairn.kill)
            move = Move(options, source, cairn, relay_port and Relay(relay_port, source.store, f"{HELD}/.*"))
            way(move)
            cairn.kill()
            faults += move.faults
    print(f"{faults} faults")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
