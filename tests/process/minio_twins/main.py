"""Fills two MinIOs alike, moves one of them to Cairn, and checks that Cairn answers as the other MinIO does."""

import os
import re
import shlex
import sys
from random import Random
from urllib.parse import unquote

import workload
from judge import Judge
from s3 import ROOT, SECRET, Request
from servers import Cairn, Minio, Relay, common_parser, flip_last_bytes, wait_until
from workload import BUCKETS, HELD, STABLE


class Move:
    def __init__(self, options):
        self.options = options
        self.random = Random(options.seed)
        source_port, twin_port, cairn_port, self.relay_port, *_ = map(int, options.ports.split(","))
        self.source = Minio(options.minio, options.mc, options.dir / "source", source_port)
        self.twin = Minio(options.minio, options.mc, options.dir / "twin", twin_port)
        folder = self.source.folder if options.way == "takeover" else options.dir / "store"
        self.cairn = Cairn(options.begun_by or options.cairn, folder, cairn_port)
        if options.way != "takeover":
            # With MinIO's root variables, the store would have its origins already.
            self.cairn.variables |= {"CAIRN_ROOT_ACCESS_KEY": ROOT, "CAIRN_ROOT_SECRET_KEY": SECRET}
        self.cairn.shift_clock(options.clock, options.seed)
        self.judge = Judge(self.cairn, self.twin, is_live=options.way != "two-passes")
        self.has_foreign_rule = self.judge.is_live and not options.begun_by

    def run(self):
        seed = self.options.seed
        # Release 0.3.0 changes the ETag of that object.
        with_empty_multipart = not self.options.begun_by
        for minio in (self.source, self.twin):
            minio.start()
            workload.fill(minio, seed, self.has_foreign_rule, with_empty_multipart)
        WAYS[self.options.way](self)
        self.judge.is_moving = False
        self.source.kill()
        self.use("after the move")
        self.judge.phase = "at the end"
        self.judge.compare(workload.remains(begun_by_older_release=bool(self.options.begun_by)))

    def takeover(self):
        self.source.stop()
        parts = [next((self.source.folder / bucket / HELD).glob("*/part.1")) for bucket in BUCKETS]
        flip_last_bytes(parts)
        self.cairn.start()
        self.use_across_crash()
        flip_last_bytes(parts)
        self.finish_imports()

    def live(self):
        relay = Relay(self.relay_port, self.source, HELD)
        self.cairn.start()
        self.import_iam(0, self.source.export_iam("users"))
        buckets = [f"--bucket={bucket}" for bucket in self.random.sample(BUCKETS, len(BUCKETS))]
        result = self.cairn.admin("import", "--from", relay.url, "--live", "--no-wait", *buckets)
        if not self.options.begun_by:
            self.admit_origins(result)
        listings = [Request(ROOT, "list_objects_v2", bucket) for bucket in BUCKETS]
        wait_until("Cairn lists the objects", lambda: all(f"size of {HELD}" in self.cairn.send(r) for r in listings))
        self.use_across_crash()
        relay.released.set()
        self.finish_imports()

    def two_passes(self):
        self.cairn.start()
        import_all = ["import", "--from", self.source.url, "--all"]
        self.admit_origins(self.command(0, *import_all))
        self.import_iam(0, self.source.export_iam("first"))
        self.crash()
        for minio in (self.source, self.twin):
            workload.withdraw(minio)
            for request in workload.plain_writes(Random(self.options.seed)):
                minio.send(request)

        self.judge.phase = "in the second pass"
        result = self.command(1, *import_all)
        for name in (STABLE, "?policy"):
            self.judge.expect(name in result.stdout + result.stderr, f"the import does not name the withdrawn {name}")
        if "?policy" in result.stdout + result.stderr:
            self.cairn.client().delete_bucket_policy(Bucket="public")
        self.command(0, *import_all, "--delete", "--yes")

        users = self.source.export_iam("second")
        result = self.import_iam(1, users)
        corrections = re.findall(r"^differs .*`cairn admin ([^`\n]+)`$", result.stdout + result.stderr, re.MULTILINE)
        self.judge.expect(corrections, "import-iam prints no correcting command")
        for correction in corrections:
            self.command(0, *shlex.split(correction))
        self.import_iam(0, users)

    def command(self, status, *arguments):
        result = self.cairn.admin(*arguments, check=False)
        fault = f"`{shlex.join(arguments)}` exits with {result.returncode} instead of {status}"
        self.judge.expect(result.returncode == status, f"{fault}\n{result.stdout}{result.stderr}")
        return result

    def import_iam(self, status, folder):
        return self.command(status, "import-iam", "--account", "root", str(folder))

    def admit_origins(self, result):
        if self.judge.expect("cairn admin cors set '*'" in result.stderr, "the import does not advise `cors set`"):
            self.command(0, "--dir", str(self.cairn.folder), "cors", "set", "*")

    def crash(self):
        self.cairn.kill()
        self.cairn.program = self.options.cairn
        self.cairn.start()

    def use(self, phase):
        self.judge.phase = phase
        if self.options.begun_by and self.judge.is_moving:
            self.judge.compare(workload.plain_writes(self.random))
            return
        self.judge.compare(workload.probes(self.random))
        if not self.options.begun_by:
            self.judge.compare(workload.browsers(self.random))
        self.judge.compare(workload.traffic(self.random, 80))
        self.judge.compare(workload.changed_settings(self.random))

    def use_across_crash(self):
        self.use("during the move")
        self.crash()
        self.use("after kill -9")
        unfinished = [job for job in self.cairn.imports() if not job["ended"]]
        self.judge.expect(len(unfinished) == len(BUCKETS), f"only {len(unfinished)} imports wait for {HELD}")

    def finish_imports(self):
        self.judge.phase = "at the end of the imports"
        for job in self.cairn.finish_imports():
            self.judge.expect(job["status"] == "done", f"an import is not done: {job}")
            if self.has_foreign_rule and job["specification"]["bucket"] == "versioned":
                failures = self.cairn.admin("job", "show", job["name"], "--failures", check=False).stdout
                self.judge.expect("?lifecycle" in unquote(failures), "the omitted lifecycle rule is not listed")


WAYS = {"takeover": Move.takeover, "live": Move.live, "two-passes": Move.two_passes}


def main():
    parser = common_parser(__doc__, [])
    parser.add_argument("--way", required=True, choices=WAYS)
    parser.add_argument("--begun-by", type=os.path.abspath, help="an older Cairn that begins the move")
    options = parser.parse_args()
    if options.begun_by and options.way == "two-passes":
        parser.error("--begun-by needs a takeover or a live import")

    move = Move(options)
    try:
        move.run()
    finally:
        for server in (move.cairn, move.source, move.twin):
            server.kill()
    move.judge.report()
    return 1 if move.judge.faults else 0


if __name__ == "__main__":
    sys.exit(main())
