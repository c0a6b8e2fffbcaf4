"""Runs imports, replication, backups and the commands against a MinIO whose proxy injects temporary errors. Each run
must end as a calm run does."""

import hashlib
import json
import os
import re
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime
from random import Random
from subprocess import TimeoutExpired

from botocore.exceptions import ClientError

import faults
from contents import histories, if_supported
from judge import Faults
from s3 import ROOT, SECRET
from servers import Cairn, Minio, common_parser, wait_until
from servers import run as run_program
from workload import content, lifecycle, policy, statement, tags, upload_parts

# MinIO shows this user only the buckets that `--all` is to import.
IMPORTER, SOURCES = "importer", ["source-locked", "source-plain"]
TARGET = "$URL/$BUCKET/nightly"
LOCK = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 3}}}
RETENTION = {"Mode": "GOVERNANCE", "RetainUntilDate": datetime(2100, 1, 1, tzinfo=UTC)}
SETTINGS = ["bucket_versioning", "bucket_policy", "bucket_tagging", "bucket_lifecycle_configuration"]
SETTINGS += ["object_lock_configuration", "bucket_encryption", "bucket_cors", "public_access_block"]
TIME = re.compile(r"\d{4}-\d\d-\d\d[T ][\d:.]+")
# All other commands must succeed in a calm run.
FAILING = ["cat s3://$BUCKET/site/empty"]


def fill_versions(s3, bucket, random):
    """The bucket must have Object Lock."""
    for key in ("a.txt", "deleted", "docs/c d+é.txt", "a.txt"):
        s3.put_object(Bucket=bucket, Key=key, Tagging="kind=first", **content(random))
    for key in ("deleted", "a.txt"):
        s3.delete_object(Bucket=bucket, Key=key)
    s3.put_object(Bucket=bucket, Key="a.txt", **content(random))
    upload_parts(s3, bucket, "parts", [random.randbytes(5 << 20), random.randbytes(100)])


def protect(s3, bucket, key):
    s3.put_object_retention(Bucket=bucket, Key=key, Retention=RETENTION)
    s3.put_object_legal_hold(Bucket=bucket, Key=key, LegalHold={"Status": "ON"})


def fill_sources(minio, random):
    s3, (locked, plain) = minio.client(), SOURCES
    s3.create_bucket(Bucket=locked, ObjectLockEnabledForBucket=True)
    fill_versions(s3, locked, random)
    protect(s3, locked, "a.txt")
    s3.put_object_lock_configuration(Bucket=locked, ObjectLockConfiguration=LOCK)
    s3.create_bucket(Bucket=plain)
    s3.put_object(Bucket=plain, Key="logo", Tagging="kind=first", **content(random))
    # The first request of a kind can be for either bucket.
    for bucket in SOURCES:
        public = statement("Allow", "GetObject", f"{bucket}/*", Principal="*")
        private = statement("Deny", "GetObject", f"{bucket}/docs/*", Principal="*")
        s3.put_bucket_policy(Bucket=bucket, Policy=policy(public, private))
        s3.put_bucket_tagging(Bucket=bucket, Tagging=tags(random))
        s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=lifecycle(random))
        minio.mc(f"quota set store/{bucket} --size 1GiB")

    quotas = {"Effect": "Allow", "Action": ["admin:GetBucketQuota"]}
    minio.import_iam(
        policies={"sources": json.loads(policy(statement("Allow", "*", "source-*"), quotas))},
        users={IMPORTER: {"secretKey": SECRET, "status": "enabled"}},
        user_mappings={IMPORTER: {"policy": "sources"}},
    )


class Run:
    """One caller with its own proxy and its own Cairn. `results` has what must not depend on the errors."""

    def __init__(self, options, minio, caller, turn):
        self.options, self.caller = options, caller
        self.name = f"{caller.__name__.replace('_', '-')}-{'calm' if turn is None else turn}"
        self.folder, self.random = options.dir / self.name, Random(options.seed)
        # A client of boto3 must not be closed while another thread uses it.
        self.minio = Minio(minio.program, minio.mc_program, minio.folder, minio.port)
        plan = faults.scattered_downloads if caller is long_history else faults.first_attempts
        self.proxy = faults.Proxy(minio, faults.calm if turn is None else plan(turn))
        self.results, self.details = {}, {}
        self.servers = ExitStack()
        self.variables = {"CAIRN_TARGET_ACCESS_KEY": ROOT, "CAIRN_TARGET_SECRET_KEY": SECRET}

    def perform(self):
        self.folder.mkdir()
        began = time.monotonic()
        with self.servers:
            try:
                self.caller(self)
            except (ClientError, RuntimeError, TimeoutError, TimeoutExpired) as error:
                self.record("the run", f"stopped: {error}")
        self.seconds = time.monotonic() - began
        return self

    def start_cairn(self, name="store"):
        cairn = Cairn(self.options.cairn, self.folder / name, 0)
        self.servers.callback(cairn.kill)
        cairn.start("--replication-private-addresses")
        self.variables["CAIRN_DIR"] = str(cairn.folder)
        return cairn

    def record(self, name, result, detail=None):
        self.results[name] = result
        self.details[name] = f"errors: {self.proxy.errors_of_step()}" if detail is None else detail

    def step(self, name, attempt):
        """`attempt` returns a status and a message. A failed step is repeated, which reveals its further faults."""
        self.proxy.begin_step()
        attempts, known = [], 0
        while True:
            status, message = attempt()
            errors = self.proxy.errors_of_step()[known:]
            attempts.append((status, f"status {status} after {errors}: {message.strip()[-500:]}"))
            known += len(errors)
            if not status or not errors or name in FAILING:
                break
        self.record(f"status of `{name}`", attempts[0][0], "\n    ".join(detail for _, detail in attempts))

    def command(self, line, stdin=""):
        """Returns the output. `$URL` is the proxy, and `$BUCKET` is a name that only this run uses."""
        arguments, outputs = line.replace("$URL", self.proxy.url).replace("$BUCKET", self.name).split(), []

        def attempt():
            result = run_program([self.options.cairn, *arguments], self.variables, False, self.folder, stdin)
            outputs.append(result.stdout)
            return result.returncode, result.stdout + result.stderr

        self.step(line, attempt)
        return outputs[-1]

    def record_objects(self, name, store, bucket):
        s3 = store.client()
        for key, versions in histories(store, bucket).items():
            head = if_supported(s3.head_object, Bucket=bucket, Key=key) or {}
            fields = [head.get(field) for field in ("ETag", "ObjectLockRetainUntilDate", "ObjectLockLegalHoldStatus")]
            self.record(f"{key} {name}", (versions, fields))

    def record_settings(self, name, store, bucket):
        for setting in SETTINGS:
            response = if_supported(getattr(store.client(), f"get_{setting}"), Bucket=bucket) or {}
            response.pop("ResponseMetadata", None)
            self.record(f"{setting} {name}", response)

    def record_import(self, cairn, buckets):
        for bucket in buckets:
            self.record_objects(f"in {bucket}", cairn, bucket)
            self.record_settings(f"of {bucket}", cairn, bucket)
        self.record("usage and quotas", cairn.admin("bucket", "usage").stdout)
        omissions = json.loads(cairn.admin("omission", "list", "--json").stdout)["omissions"]
        reasons = [f"{entry['state']}: {entry['reason']}".replace(self.proxy.url, "") for entry in omissions]
        self.record("omissions", sorted(reasons))


def imports(run):
    cairn = run.start_cairn()
    run.variables["CAIRN_SOURCE_ACCESS_KEY"] = IMPORTER
    run.command("admin import --from $URL --all")
    run.record_import(cairn, SOURCES)


def live_imports(run):
    cairn = run.start_cairn()
    run.variables["CAIRN_SOURCE_ACCESS_KEY"] = IMPORTER
    run.command(f"admin import --from $URL --bucket {SOURCES[0]} --live --wait")
    run.command(f"admin import --from $URL --bucket {SOURCES[1]}")
    run.command(f"admin import --from $URL --bucket {SOURCES[1]} --delete --yes")
    run.command("admin import --from $URL --all --compare")
    run.record_import(cairn, SOURCES)


def long_history(run):
    """The errors are more than a job's tries, but the job makes progress between them."""
    cairn, s3 = run.start_cairn(), run.minio.client()
    s3.create_bucket(Bucket=run.name)
    s3.put_bucket_versioning(Bucket=run.name, VersioningConfiguration={"Status": "Enabled"})
    for number in range(30):
        s3.put_object(Bucket=run.name, Key="state", Body=f"version {number}")
    run.command("admin import --from $URL --bucket $BUCKET")
    run.record_objects("as imported", cairn, run.name)


def replication(run):
    cairn = run.start_cairn()
    s3, bucket = cairn.client(), "photos"
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    run.minio.client().create_bucket(Bucket=run.name, ObjectLockEnabledForBucket=True)
    run.command("admin target add copy $URL")

    def add_rule():
        rule = {"ID": "all", "Status": "Enabled", "Priority": 1, "Filter": {}}
        rule["DeleteMarkerReplication"] = {"Status": "Enabled"}
        rule["Destination"] = {"Bucket": f"arn:aws:s3:::copy/{run.name}"}
        try:
            s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": [rule]})
        except ClientError as error:
            return error.response["ResponseMetadata"]["HTTPStatusCode"], str(error)
        return 0, ""

    def wait_for_replicas(what, have_arrived):
        def has_settled():
            [rule] = json.loads(cairn.admin("replication", "show", bucket, "--json", check=False).stdout)["rules"]
            return rule["failures"] or (not rule["pending_changes"] and have_arrived())

        wait_until(f"{what} are replicated", has_settled, pause=0.75)
        run.record(f"failures of {what}", cairn.admin("replication", "failures", bucket, check=False).stdout)

    run.step("PutBucketReplication", add_rule)
    run.proxy.begin_step()
    fill_versions(s3, bucket, run.random)
    wait_for_replicas("the versions", lambda: run.minio.versions(run.name, "parts"))
    s3.put_object_tagging(Bucket=bucket, Key="parts", Tagging=tags(run.random))
    protect(s3, bucket, "a.txt")
    last = {"Bucket": run.name, "Key": "a.txt"}
    wait_for_replicas("the changes", lambda: "ObjectLockLegalHoldStatus" in run.minio.client().head_object(**last))
    run.record_objects("in the destination", run.minio, run.name)
    run.command(f"admin replication verify {bucket}")


def first_backup(run):
    cairn = run.start_cairn()
    s3 = cairn.client()
    s3.create_bucket(Bucket="photos")
    for key in ("a.txt", "docs/b.txt"):
        s3.put_object(Bucket="photos", Key=key, Tagging="kind=first", **content(run.random))
    s3.put_object(Bucket="photos", Key="large", Body=run.random.randbytes(300_000))
    run.minio.client().create_bucket(Bucket=run.name)
    run.command(f"backup create {TARGET} --key-copy -", stdin=(cairn.folder / "master-key").read_text())
    return cairn


def backups(run):
    cairn = first_backup(run)
    run.command(f"backup verify {TARGET}")
    run.command(f"backup recover {TARGET} s3://photos --to recovered")
    run.record_objects("as recovered", cairn, "recovered")


def restores(run):
    cairn = first_backup(run)
    cairn.client().put_object(Bucket="photos", Key="large", Body=run.random.randbytes(300_000))
    run.command(f"backup create {TARGET}")
    run.command(f"backup prune {TARGET} --keep 1")
    run.record("number of backups", len(run.command(f"backup list {TARGET} --json").splitlines()))
    del run.variables["CAIRN_DIR"]
    run.command(f"backup restore {TARGET} restored --master-key-file store/master-key --keep-free 0")
    shutil.copy(cairn.folder / "master-key", run.folder / "restored")
    run.record_objects("as restored", run.start_cairn("restored"), "photos")


def commands(run):
    run.variables |= {"CAIRN_ENDPOINT": run.proxy.url, "AWS_ACCESS_KEY_ID": ROOT, "AWS_SECRET_ACCESS_KEY": SECRET}
    # Files of more than 8 MiB travel in parts.
    for name, size in {"up/a.txt": 700, "up/docs/c d+é.txt": 9000, "up/empty": 0, "large": 9 << 20}.items():
        (run.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (run.folder / name).write_bytes(run.random.randbytes(size))
        os.utime(run.folder / name, (1e9, 1e9))

    def output(line):
        run.record(f"output of `{line}`", TIME.sub("", run.command(line).replace(run.name, "")))

    run.command("mb s3://$BUCKET")
    run.command("sync up s3://$BUCKET/site")
    run.command("cp large s3://$BUCKET/large")
    run.command("cp s3://$BUCKET/site/a.txt s3://$BUCKET/old/a.txt")
    (run.folder / "up/empty").unlink()
    run.command("sync up s3://$BUCKET/site --delete")
    run.command("sync s3://$BUCKET/site down")
    run.command("cp s3://$BUCKET/large down/large")
    files = sorted(path for path in (run.folder / "down").rglob("*") if path.is_file())
    run.record("downloads", [(path.name, hashlib.sha256(path.read_bytes()).hexdigest()[:16]) for path in files])
    run.command("cat s3://$BUCKET/site/empty")
    run.command("rm s3://$BUCKET/site/a.txt")
    run.command("rm -r s3://$BUCKET/old/")
    run.command("ls")
    output("ls -r s3://$BUCKET")
    output("stat s3://$BUCKET/large")
    run.command("versioning enable s3://$BUCKET")
    run.command("lifecycle expire s3://$BUCKET/logs/ --days 30")
    run.command("lifecycle expire s3://$BUCKET/tmp/ --days 7")
    output("stat s3://$BUCKET")
    run.record_objects("in the bucket", run.minio, run.name)
    run.record_settings("of the bucket", run.minio, run.name)
    run.command("rb --force --all-versions s3://$BUCKET")
    run.record("the removed bucket", bool(if_supported(run.minio.client().head_bucket, Bucket=run.name)))


# Each caller, with kinds of request that show that its scenario still reaches the store.
CALLERS = {
    imports: ["GET service", "GET bucket?versions", "GET bucket?policy", "GET object", "GET object?tagging"],
    live_imports: ["GET bucket?versions", "GET bucket?policy", "GET object"],
    long_history: ["GET object"],
    replication: ["PUT object", "DELETE object", "POST object?uploadId", "PUT object?tagging", "PUT object?retention"],
    backups: ["PUT object", "GET object", "GET bucket?list-type"],
    restores: ["PUT object", "GET object", "DELETE object"],
    commands: ["PUT object", "PUT object copy", "POST object?uploadId", "GET object", "GET bucket?list-type"],
}


def judge(verdict, calm, rough):
    """`rough` are the runs of the same caller with errors."""
    verdict.phase = f"in {calm.name}"
    for name, result in calm.results.items():
        step = re.fullmatch("status of `(.*)`", name)
        is_failure = name == "the run" or (step and bool(result) != (step[1] in FAILING))
        verdict.expect(not is_failure, f"{name}: {result}\n{calm.details[name]}")
    for kind in CALLERS[calm.caller]:
        verdict.expect(kind in calm.proxy.kinds, f"no {kind} is among {sorted(calm.proxy.kinds)}")

    kinds = CALLERS[long_history] if calm.caller is long_history else calm.proxy.kinds
    for run in rough:
        verdict.phase = f"in {run.name}"
        # What a stopped run has not reached is no further fault.
        for name in run.results if "the run" in run.results else calm.results | run.results:
            expected, actual = calm.results.get(name), run.results.get(name)
            start = max(0, len(os.path.commonprefix([repr(expected), repr(actual)])) - 80)
            fault = f"{name}: {repr(actual)[start:]:.400} instead of {repr(expected)[start:]:.400}"
            verdict.expect(expected == actual, f"{fault}\n    {run.details.get(name, '')}")
        if "the run" not in run.results:
            missing = set(kinds) - {kind for kind, _ in run.proxy.injected}
            verdict.expect(not missing, f"no error was injected into {sorted(missing)}")

    injected = {pair for run in rough for pair in run.proxy.injected}
    if len(rough) >= faults.ROUNDS:
        verdict.phase = f"in all rounds of {calm.caller.__name__}"
        missing = {(kind, error) for kind in kinds for error in faults.errors_of(kind)} - injected
        verdict.expect(not missing, f"not injected: {sorted(missing)}")
    seconds = f"{calm.seconds:.0f} s calm, up to {max(run.seconds for run in rough):.0f} s with errors"
    print(f"{calm.caller.__name__}: {len(injected)} pairs of a kind of request and an error; {seconds}", flush=True)
    if calm.options.verbose:
        print(*(f"    {kind}: {error}" for kind, error in sorted(injected)), sep="\n")


def main():
    names = {caller.__name__: caller for caller in CALLERS}
    parser = common_parser(__doc__, [])
    parser.add_argument("--all-errors", action="store_true", help="give each kind of request each error, not one")
    parser.add_argument("--callers", nargs="+", choices=names, default=names, help="by default, all of them")
    parser.add_argument("--verbose", action="store_true", help="list the injected errors")
    options = parser.parse_args()
    turns = [None, *range(options.seed, options.seed + (faults.ROUNDS if options.all_errors else 1))]

    minio, verdict = Minio(options.minio, options.mc, options.dir / "minio", int(options.ports.split(",")[0])), Faults()
    with ExitStack() as servers:
        servers.callback(minio.kill)
        minio.start()
        fill_sources(minio, Random(options.seed))
        runs = [Run(options, minio, names[name], turn) for turn in turns for name in options.callers]
        # The runs mostly wait for their next attempt.
        pool = ThreadPoolExecutor(12)
        servers.callback(pool.shutdown, wait=False, cancel_futures=True)
        for run in runs:
            servers.callback(run.servers.close)
        list(pool.map(Run.perform, runs))
    for name in options.callers:
        calm, *rough = [run for run in runs if run.caller is names[name]]
        judge(verdict, calm, rough)
    print(f"{verdict.faults} faults")
    return 1 if verdict.faults else 0


if __name__ == "__main__":
    sys.exit(main())
