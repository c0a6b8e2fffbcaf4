"""Seeded commands of `mc`, as the init container of a deployment runs them at every start."""

from s3 import ORIGIN, SECRET
from workload import policy, statement

APPLICATION, TARGET = "application", "APP"
# Each bucket has these objects, and `anonymous set` treats their folders differently.
KEYS = ["logo", "pub/logo", "private/logo"]
FOREIGN = "foreign"


def for_everybody(effect, actions, resource, **more):
    fields = {"Action": [f"s3:{action}" for action in actions.split()], "Principal": {"AWS": ["*"]}}
    return {"Effect": effect, "Resource": [f"arn:aws:s3:::{resource}"]} | fields | more


def bucket_policies(bucket):
    """Returns the kinds of policy that deployments publish."""
    read = statement("Allow", "GetObject", f"{bucket}/*", Principal="*")
    from_elsewhere = {"StringNotLike": {"aws:Referer": [f"{ORIGIN}/*"]}}
    from_network = {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}
    return {
        "read": [read | {"Sid": "PublicRead", "Action": "s3:GetObject"}],
        "read-and-list": [read, for_everybody("Allow", "ListBucket GetBucketLocation", bucket)],
        "own-network": [read | {"Condition": from_network}],
        "no-listing": [read, for_everybody("Deny", "ListBucket ListBucketVersions", bucket)],
        "no-writes": [read, for_everybody("Deny", "PutObject DeleteObject", f"{bucket}/*")],
        "no-hotlinks": [read, for_everybody("Deny", "GetObject", f"{bucket}/*", Condition=from_elsewhere)],
        "private-folder": [read, for_everybody("Deny", "GetObject", f"{bucket}/private/*")],
    }


def grants(bucket):
    """Returns the ways in which the policy of a user opens a bucket."""
    objects = [statement("Allow", action, f"{bucket}/*") for action in ("GetObject", "PutObject", "DeleteObject")]
    listing = [statement("Allow", action, bucket) for action in ("ListBucket", "GetBucketLocation")]
    return [
        [statement("Allow", "*", bucket), statement("Allow", "*", f"{bucket}/*")],
        [statement("Allow", "*", f"{bucket}/*")],
        [*objects, *listing],
        [*objects, *listing, statement("Allow", "ListAllMyBuckets", bucket)],
    ]


class InitContainer:
    """Writes the files that its commands read to `folder`. The commands use the alias `store`."""

    def __init__(self, folder, random):
        self.folder, self.random = folder, random
        (folder / "logo").write_bytes(random.randbytes(700))
        # The application may use all buckets but FOREIGN.
        self.access = {
            "media": self.set_json("media", "no-listing"),
            "assets": self.set_json("assets", "no-writes"),
            "site": self.any_policy("site"),
            "uploads": self.canned("uploads"),
            FOREIGN: random.choice([self.canned, self.any_policy])(FOREIGN),
        }
        self.buckets = list(self.access)
        self.commands = self.usual_commands()

    def set_json(self, bucket, kind):
        (self.folder / f"{bucket}-{kind}.json").write_text(policy(*bucket_policies(bucket)[kind]))
        return [f"anonymous set-json {bucket}-{kind}.json store/{bucket}"]

    def any_policy(self, bucket):
        reset = self.random.choice([[], [f"anonymous set none store/{bucket}"]])
        return reset + self.set_json(bucket, self.random.choice(list(bucket_policies(bucket))))

    def canned(self, bucket):
        folders = self.random.choice([[""], ["/pub"], ["/pub/", "/private/"], ["", "/private"]])
        levels = self.random.sample(["none", "download", "upload", "public"], len(folders))
        return [f"anonymous set {level} store/{bucket}{folder}" for level, folder in zip(levels, folders)]

    def create_policy(self, buckets):
        statements = [grant for bucket in buckets for grant in self.random.choice(grants(bucket))]
        name = f"application-{len(buckets)}.json"
        (self.folder / name).write_text(policy(*statements))
        return f"admin policy create store application {name}"

    def usual_commands(self):
        def some_bucket():
            return f"store/{self.random.choice(self.buckets)}"

        events = f"event add --ignore-existing {some_bucket()} arn:minio:sqs::{TARGET}:webhook"
        selection = self.random.choice(["--event put", "--event put,delete --prefix pub/", "--suffix .jpg"])
        user = [
            f"admin user add store {APPLICATION} {SECRET}",
            self.create_policy([bucket for bucket in self.buckets if bucket != FOREIGN]),
            f"admin policy attach store application --user {APPLICATION}",
        ]
        groups = [
            *self.access.values(),
            user,
            [f"{events} {selection}"],
            [f"version enable {some_bucket()}"],
            [f"ilm rule add {some_bucket()} --prefix tmp/ --expire-days {self.random.randrange(1, 90)}"],
            [f"tag set {some_bucket()} team={self.random.randrange(1000)}"],
            [f"quota set {some_bucket()} --size 1GiB"],
            *([f"cp logo store/{bucket}/logo"] for bucket in ("assets", self.random.choice(self.buckets))),
        ]
        self.random.shuffle(groups)
        create = "mb --ignore-existing " + " ".join(f"store/{bucket}" for bucket in self.buckets)
        return [create, *(command for group in groups for command in group)]

    def changed_commands(self):
        """Returns what a later version of the deployment runs. It adds a bucket."""
        closed, other = self.random.sample(["media", "assets"], 2)
        self.buckets.append("added")
        return [
            "mb --ignore-existing store/added",
            "cp logo store/added/logo",
            *self.canned("added"),
            f"event add --ignore-existing store/added arn:minio:sqs::{TARGET}:webhook",
            self.create_policy([bucket for bucket in self.buckets if bucket != FOREIGN]),
            f"anonymous set none store/{closed}",
            # The imported policy must still be recognised after another one.
            *self.set_json(other, "read"),
            *self.access[other],
            *self.canned("site"),
            *self.set_json("uploads", self.random.choice(["no-listing", "no-writes", "private-folder"])),
            *self.random.choice([self.canned, self.any_policy])(FOREIGN),
        ]
