//! Restores, moves and deletions under random policies, quotas, locks, keys and lifecycle rules.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_api::jobs::{PlannedAction, PlannedChange, PlannedTotals};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_world::sim::SeededRng;
use http::Method;
use serde_json::{Value, json};

use super::restores::{dry_run, must, now};
use super::{ENABLED, done, work};
use crate::fakes::Site;

const SEEDS: u64 = 120;
const FILES: u64 = 5;
const ALGORITHM: &str = "x-amz-server-side-encryption";
const KMS_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";

/// An object as clients see it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Seen {
    version: String,
    /// `None` if it cannot be read.
    content: Option<String>,
    /// 0 is plain, 1 is SSE-S3 and 2 is SSE-KMS.
    strength: u8,
}

type Objects = BTreeMap<String, Seen>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Run {
    RestoreSnapshot,
    RestoreTime,
    RestoreList,
    Move,
    DeleteVersions,
}

struct Scene {
    site: Site,
    rng: SeededRng,
    written: u64,
    has_quota: bool,
    encrypts: bool,
}

fn names() -> Vec<String> {
    let folder = |name| (0..FILES).map(move |number| format!("{name}/{number}"));
    ["docs", "oops", "moved"]
        .into_iter()
        .flat_map(folder)
        .collect()
}

impl Scene {
    async fn new(seed: u64) -> Self {
        let site = Site::new(1, 0);
        site.metadata.run(Command::PutSettings(wire::PutSettings {
            extra: vec![wire::Header {
                name: "defaults.lifecycle_day".to_owned(),
                value: "1s".to_owned(),
            }],
            ..wire::PutSettings::default()
        }));
        let site = site.with_bucket().await;
        must(&site, Method::PUT, "/bucket?versioning", ENABLED).await;
        let lock = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";
        must(&site, Method::PUT, "/bucket?object-lock", lock).await;
        let scene = Self {
            site,
            rng: SeededRng::new(seed),
            written: 0,
            has_quota: false,
            encrypts: false,
        };
        for id in ["old", "new"] {
            scene
                .operate(Method::POST, "/v1/keys", &json!({ "id": id }))
                .await;
        }
        scene
    }

    async fn operate(&self, method: Method, target: &str, document: &Value) -> Value {
        let got = self
            .site
            .call_as("root", method, target, &[], document.to_string())
            .await;
        assert!(got.status.is_success(), "{target}: {}", got.text());
        serde_json::from_slice(&got.body).unwrap()
    }

    fn encryption(&mut self) -> Vec<(&'static str, &'static str)> {
        match self.rng.below(5) {
            0 | 1 => Vec::new(),
            2 => vec![(ALGORITHM, "AES256")],
            3 => vec![(ALGORITHM, "aws:kms"), (KMS_KEY, "old")],
            _ => vec![(ALGORITHM, "aws:kms"), (KMS_KEY, "new")],
        }
    }

    /// Writes a new content. All have the same length, so a quota admits the same number of them in any order.
    async fn put(&mut self, key: &str) {
        self.written += 1;
        let (target, headers) = (format!("/bucket/{key}"), self.encryption());
        let got = self
            .site
            .call_with(
                Method::PUT,
                &target,
                &headers,
                format!("{:010}", self.written),
            )
            .await;
        assert_eq!(got.status, 200, "{}", got.text());
        if self.rng.chance(1, 6) {
            let hold = "<LegalHold><Status>ON</Status></LegalHold>";
            must(
                &self.site,
                Method::PUT,
                &format!("{target}?legal-hold"),
                hold,
            )
            .await;
        }
    }

    /// Changes the files as an accident would.
    async fn damage(&mut self) {
        for number in 0..FILES {
            let (key, other) = (format!("docs/{number}"), format!("oops/{number}"));
            let target = format!("/bucket/{key}");
            match self.rng.below(7) {
                0 => self.put(&key).await,
                1 => self.put(&other).await,
                2 => drop(must(&self.site, Method::DELETE, &target, "").await),
                3 => {
                    let mut headers = self.encryption();
                    headers.push(("x-amz-copy-source", "bucket/docs/0"));
                    // The copy of an object onto itself is refused unless something changes.
                    self.site
                        .call_with(Method::PUT, "/bucket/docs/0", &headers, "")
                        .await;
                }
                4 => {}
                _ => {
                    let rename = json!({"operations": [{"rename": {"key": other, "from": key}}]});
                    must(
                        &self.site,
                        Method::POST,
                        "/v1/buckets/bucket/commit",
                        &rename.to_string(),
                    )
                    .await;
                }
            }
        }
    }

    /// Lets a rule remove the noncurrent versions that nothing protects. The rule is gone afterwards.
    async fn expire(&self) {
        let rule = "<LifecycleConfiguration><Rule><ID>one</ID><Status>Enabled</Status><Filter/><NoncurrentVersionExpiration>\
                    <NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>";
        must(&self.site, Method::PUT, "/bucket?lifecycle", rule).await;
        self.site.metadata.advance(Duration::from_secs(2));
        let working = work(&self.site);
        for _ in 0..8 {
            self.site.clock.advance(Duration::from_secs(1));
            for _ in 0..50 {
                tokio::task::yield_now().await;
            }
        }
        must(&self.site, Method::DELETE, "/bucket?lifecycle", "").await;
        working.abort();
        drop(working.await);
    }

    async fn restrict(&mut self) {
        if self.rng.chance(1, 3) {
            self.encrypts = true;
            let rule = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256\
                        </SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
            must(&self.site, Method::PUT, "/bucket?encryption", rule).await;
        }
        let some = format!("*/{}", self.rng.below(FILES));
        let denial = match self.rng.below(8) {
            0 => Some((
                "s3:PutObject",
                "*",
                json!({"Null": {"s3:x-amz-server-side-encryption": "true"}}),
            )),
            1 => Some(("s3:PutObject", &*some, json!({}))),
            2 => Some(("s3:DeleteObject*", &*some, json!({}))),
            _ => None,
        };
        if let Some((action, keys, condition)) = denial {
            let mut statement = json!({
                "Effect": "Deny", "Principal": "*", "Action": action, "Resource": format!("arn:aws:s3:::bucket/{keys}"),
            });
            if condition != json!({}) {
                statement["Condition"] = condition;
            }
            let policy = json!({"Version": "2012-10-17", "Statement": statement});
            must(
                &self.site,
                Method::PUT,
                "/bucket?policy",
                &policy.to_string(),
            )
            .await;
        }
        if self.rng.chance(1, 5) {
            self.has_quota = true;
            let bytes = 10
                * (self.versions().await.matches("<Version>").count() as u64 + self.rng.below(3));
            self.operate(
                Method::PUT,
                "/v1/buckets/bucket/quota",
                &json!({ "bytes": bytes.max(1) }),
            )
            .await;
        }
        if self.rng.chance(1, 4) {
            self.operate(Method::POST, "/v1/keys/old", &json!({"change": "disable"}))
                .await;
        }
        self.site.clock.advance(Duration::from_secs(3));
    }

    /// Plays what precedes a run. Returns the objects before the accident, and the job.
    async fn prepare(&mut self, run: Run) -> (Objects, Value) {
        for number in 0..FILES {
            self.put(&format!("docs/{number}")).await;
        }
        if run == Run::RestoreSnapshot || self.rng.chance(1, 4) {
            must(
                &self.site,
                Method::PUT,
                "/v1/buckets/bucket/snapshots/monday",
                "{}",
            )
            .await;
        }
        let (then, job) = (self.objects().await, job(run, &now(&self.site)));
        self.damage().await;
        if run == Run::Move {
            for number in 0..FILES / 2 {
                self.put(&format!("moved/{number}")).await;
            }
        }
        if self.rng.chance(1, 3) {
            self.expire().await;
        }
        self.restrict().await;
        (then, job)
    }

    async fn versions(&self) -> String {
        must(&self.site, Method::GET, "/bucket?versions", "")
            .await
            .text()
    }

    async fn objects(&self) -> Objects {
        let mut objects = Objects::new();
        for key in super::keys(&self.site, "bucket").await {
            let target = format!("/bucket/{key}");
            let head = must(&self.site, Method::HEAD, &target, "").await;
            let got = self.site.call(Method::GET, &target, "").await;
            let seen = Seen {
                version: head.header("x-amz-version-id").to_owned(),
                content: (got.status == 200).then(|| got.text()),
                strength: match head.header(ALGORITHM) {
                    "" => 0,
                    "AES256" => 1,
                    _ => 2,
                },
            };
            objects.insert(key, seen);
        }
        objects
    }
}

fn job(run: Run, time: &str) -> Value {
    let all = json!({"bucket": "bucket"});
    let (kind, specification) = match run {
        Run::RestoreSnapshot => ("restore", json!({"objects": all, "snapshot": "monday"})),
        Run::RestoreTime => (
            "restore",
            json!({"objects": all, "to": time, "allow_incomplete": true}),
        ),
        Run::RestoreList => {
            // The names that would be deleted come first.
            let list = names().into_iter().rev().collect::<Vec<_>>().join("\n");
            (
                "restore",
                json!({"objects": {"bucket": "bucket", "list": {"text": list}}, "to": time, "allow_incomplete": true}),
            )
        }
        Run::Move => (
            "move",
            json!({"objects": {"bucket": "bucket", "prefix": "docs/"}, "to": {"prefix": "moved/"}}),
        ),
        Run::DeleteVersions => (
            "delete",
            json!({"objects": {"bucket": "bucket", "versions": "all"}}),
        ),
    };
    json!({"kind": kind, "specification": specification})
}

fn content<'a>(objects: &'a Objects, key: &str) -> Option<&'a String> {
    objects.get(key)?.content.as_ref()
}

/// The objects at the restored time, before the run and after it.
#[derive(Debug)]
struct States {
    then: Objects,
    before: Objects,
    after: Objects,
}

impl States {
    /// Returns what has happened to each key.
    fn changes(&self) -> BTreeSet<(&'static str, String)> {
        let change = |key: String| match (self.before.get(&key), self.after.get(&key)) {
            (None, Some(_)) => Some(("create", key)),
            (Some(_), None) => Some(("delete", key)),
            (Some(old), Some(new)) if old.version != new.version => Some(("replace", key)),
            _ => None,
        };
        names().into_iter().filter_map(change).collect()
    }

    fn check_restore(&self, encrypts: bool, has_failed_copy: bool) {
        let readable = |objects: &Objects, wanted: &String| {
            objects
                .values()
                .any(|one| one.content.as_ref() == Some(wanted))
        };
        for (change, key) in self.changes() {
            let Some(new) = self.after.get(&key) else {
                assert!(
                    !has_failed_copy && !self.then.contains_key(&key),
                    "{key} was deleted: {self:#?}"
                );
                continue;
            };
            assert_eq!(
                new.content, self.then[&key].content,
                "{change} {key}: {self:#?}"
            );
            let old = self.before.get(&key).map_or(0, |old| old.strength);
            let least = old.max(self.then[&key].strength).max(encrypts.into());
            assert!(new.strength >= least, "{key} is weaker: {self:#?}");
        }
        for wanted in self.then.values().filter_map(|one| one.content.as_ref()) {
            assert!(
                readable(&self.after, wanted) || !readable(&self.before, wanted),
                "{wanted} is gone: {self:#?}"
            );
        }
    }

    /// Checks a restore without failures. An object whose key is disabled may already be the old one.
    fn check_complete(&self) {
        for key in names() {
            let was_readable =
                content(&self.before, &key).is_some() || !self.before.contains_key(&key);
            assert!(
                !was_readable || content(&self.after, &key) == content(&self.then, &key),
                "{key}: {self:#?}"
            );
        }
    }

    fn check_move(&self) {
        for (key, old) in &self.before {
            let source = key.replace("moved/", "docs/");
            if source != *key
                && self.before.contains_key(&source)
                && !self.after.contains_key(&source)
            {
                assert!(
                    content(&self.after, key).is_some(),
                    "{key} became unreadable: {self:#?}"
                );
                continue;
            }
            let new = self
                .after
                .get(key)
                .or_else(|| self.after.get(&key.replace("docs/", "moved/")));
            let kept = new.map(|new| (&new.content, new.strength));
            assert_eq!(kept, Some((&old.content, old.strength)), "{key}: {self:#?}");
        }
    }
}

fn check_counts(result: &Value, totals: PlannedTotals) {
    let count = |name: &str| result[name].as_u64().unwrap();
    let written = count("objects") - count("deleted");
    let counted = [written, count("deleted"), count("kept"), count("failures")];
    let foreseen = [
        totals.created + totals.replaced,
        totals.deleted,
        totals.kept,
        totals.failed,
    ];
    assert_eq!(counted, foreseen, "{result}");
}

/// Returns what a dry run says about each key.
fn named_changes(planned: &[PlannedChange]) -> BTreeSet<(&'static str, String)> {
    let mut named = BTreeSet::new();
    for one in planned {
        match (one.action, &one.to) {
            (PlannedAction::Keep | PlannedAction::Fail, _) => {}
            (action, None) => drop(named.insert((action.name(), one.key.clone()))),
            (action, Some(to)) => {
                named.extend([(action.name(), to.clone()), ("delete", one.key.clone())])
            }
        }
    }
    named
}

/// Runs one scene. Returns its kind, and whether the job has failed for objects or kept some.
async fn play(seed: u64) -> (Run, bool, bool) {
    let runs = [
        Run::RestoreSnapshot,
        Run::RestoreTime,
        Run::RestoreList,
        Run::Move,
        Run::DeleteVersions,
    ];
    let run = runs[usize::try_from(seed).unwrap() % runs.len()];
    let mut scene = Scene::new(seed).await;
    let (then, job) = scene.prepare(run).await;
    let (before, versions) = (scene.objects().await, scene.versions().await);
    let (planned, totals) = dry_run(&scene.site, &job).await;
    assert_eq!(
        scene.versions().await,
        versions,
        "a dry run changes nothing"
    );
    let working = work(&scene.site);
    let result = done(&scene.site, &job).await;
    working.abort();
    let states = States {
        then,
        before,
        after: scene.objects().await,
    };

    check_counts(&result, totals);
    if run == Run::DeleteVersions {
        let left = scene.versions().await;
        for one in &planned {
            let is_left = left.contains(one.version_id.as_ref().unwrap());
            assert_eq!(is_left, one.action != PlannedAction::Delete, "{one:?}");
        }
        assert!(
            states
                .changes()
                .iter()
                .all(|(change, _)| *change == "delete"),
            "{states:#?}"
        );
    } else if !scene.has_quota {
        assert_eq!(named_changes(&planned), states.changes());
        assert_eq!(result["replaced"], totals.replaced);
    }
    match run {
        Run::Move => states.check_move(),
        Run::DeleteVersions => {}
        Run::RestoreSnapshot | Run::RestoreTime | Run::RestoreList => {
            let mut failed = planned
                .iter()
                .filter(|one| one.action == PlannedAction::Fail);
            states.check_restore(
                scene.encrypts,
                failed.any(|one| states.then.contains_key(&one.key)),
            );
        }
    }
    if run == Run::RestoreSnapshot && totals.failed == 0 {
        states.check_complete();
    }
    (run, totals.failed > 0, totals.kept > 0)
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn no_run_makes_things_worse_and_its_dry_run_names_what_it_does() {
    let mut met = BTreeSet::new();
    for seed in 0..SEEDS {
        let played = tokio::spawn(play(seed)).await;
        met.insert(played.unwrap_or_else(|_| panic!("seed {seed}")));
    }
    for expected in [
        (Run::RestoreSnapshot, false, false),
        (Run::RestoreSnapshot, true, true),
        (Run::RestoreTime, false, true),
        (Run::RestoreList, true, true),
        (Run::Move, true, false),
        (Run::DeleteVersions, true, true),
    ] {
        assert!(met.contains(&expected), "no seed leads to {expected:?}");
    }
}
