//! A bucket on which jobs work, and the requests for these jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_compat_suite::Call;
use cairn_explorer::versions::commands;
use cairn_explorer::versions::mirror::Record;
use cairn_rpc::{MetadataGroup, MetadataService as _};
use cairn_tests::jobs::{Deed, Job, Rule, Story};
use cairn_tests::simulated::transport::{Answer, Received, Transport};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetChanges, GetJob, Job as Row, JobState, Query};
use cairn_world::sim::SeededRng;
use serde::Deserialize;
use serde_json::json;

use super::TAGGED;
use crate::clients::{must, new_bytes};
use crate::clock::TrueTime;
use crate::cluster::Cluster;
use crate::observe;

/// Longest wait for the answer to a request.
const ANSWER: Duration = Duration::from_secs(40);
/// Mean pause between two looks at a job.
const LOOK: Duration = Duration::from_secs(2);
/// Pause between two looks at the change log.
const SHORT_LOOK: Duration = Duration::from_millis(10);
/// Time limit for everything that was begun, from the end of the faults on. Lost machines are replaced in this time, and
/// the session of a lost gateway expires.
const PATIENCE: Duration = Duration::from_secs(45 * 60);
/// Size of an object that is stored in chunks. One object in eight has it.
const LONG: usize = 5_000;
const SHORT: usize = 40;

/// A job that is submitted.
#[derive(Clone, Debug)]
pub(super) struct Order {
    pub(super) name: String,
    pub(super) deed: Deed,
    pub(super) prefix: &'static str,
    /// The part of the time in which it works, in percent.
    pub(super) share: u32,
}

impl Order {
    /// Tags all objects with [`TAGGED`].
    pub(super) fn tag(name: &str, share: u32) -> Self {
        Self {
            name: name.to_owned(),
            deed: Deed::Tag,
            prefix: TAGGED.0,
            share,
        }
    }
}

/// The counts in the row of a job.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Counts {
    objects: u64,
    skipped: u64,
    failures: u64,
    problem: Option<String>,
}

/// A bucket with objects, and its jobs.
pub(super) struct Scene {
    pub(super) name: String,
    pub(super) time: TrueTime,
    transport: Arc<dyn Transport>,
    metadata: Arc<MetadataGroup>,
    bucket: u64,
    /// The position in the change log before the bucket.
    position: Bytes,
    orders: Mutex<Vec<Order>>,
    /// When the faults ended.
    ended: Mutex<Option<Duration>>,
}

impl Scene {
    /// Creates a bucket with some objects for each prefix. There must be no faults.
    pub(super) async fn begin(
        cluster: &Cluster,
        transport: &Arc<dyn Transport>,
        name: &str,
        objects: &[(&str, usize)],
        random: &mut SeededRng,
    ) -> Result<Self, String> {
        let end = GetChanges {
            limit: 0,
            ..GetChanges::default()
        };
        let position = observe::changes(cluster, end).await?.position;
        must(transport.as_ref(), Call::new("PUT", name)).await?;
        for (prefix, count) in objects {
            for number in 0..*count {
                let put = Call::new("PUT", &format!("{name}/{prefix}{number}"));
                must(transport.as_ref(), put.body(body(random))).await?;
            }
        }
        Ok(Self {
            name: name.to_owned(),
            time: cluster.time,
            transport: Arc::clone(transport),
            metadata: cluster.metadata(),
            bucket: observe::bucket(cluster, name).await?,
            position,
            orders: Mutex::default(),
            ended: Mutex::default(),
        })
    }

    /// Notes that there are no more faults, and that nothing new should be begun.
    pub(super) fn request_end(&self) {
        let now = self.time.elapsed();
        self.ended.lock().unwrap().get_or_insert(now);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.lock().unwrap().is_some()
    }

    /// Whether everything should be complete.
    pub(super) fn is_late(&self) -> bool {
        let ended = *self.ended.lock().unwrap();
        ended.is_some_and(|ended| self.time.elapsed() - ended > PATIENCE)
    }

    /// Replaces an object. The change log tells whether this had an effect.
    pub(super) async fn replace(&self, gateway: Option<usize>, key: &str, random: &mut SeededRng) {
        let put = Call::new("PUT", &format!("{}/{key}", self.name));
        self.ask(gateway, put.body(body(random)), random).await;
    }

    /// Sends a request to this gateway or to any one. Returns the answer, if there was one.
    async fn ask(
        &self,
        gateway: Option<usize>,
        call: Call,
        random: &mut SeededRng,
    ) -> Option<Answer> {
        let any = random.below(self.transport.gateways() as u64);
        let gateway = gateway.unwrap_or(usize::try_from(any).unwrap());
        self.send(gateway, call).await
    }

    async fn send(&self, gateway: usize, call: Call) -> Option<Answer> {
        let sent = self.transport.send(gateway, call);
        match tokio::time::timeout(ANSWER, sent).await {
            Ok(Received::Answer(answer)) => Some(answer),
            _ => None,
        }
    }

    /// Submits a job, until a gateway has accepted it.
    pub(super) async fn submit(
        &self,
        gateway: Option<usize>,
        order: Order,
        random: &mut SeededRng,
    ) -> Result<(), String> {
        let objects = json!({ "bucket": self.name, "prefix": order.prefix });
        let (kind, specification) = match order.deed {
            Deed::Delete => ("delete", json!({ "objects": objects })),
            Deed::Tag => {
                let set = json!({ "job": order.name });
                ("tag", json!({ "objects": objects, "set": set }))
            }
        };
        let document = json!({
            "kind": kind,
            "name": order.name,
            "share": order.share,
            "specification": specification,
        });
        self.orders.lock().unwrap().push(order);
        loop {
            let call = Call::new("POST", "v1/jobs").body(document.to_string());
            match self.ask(gateway, call, random).await {
                Some(answer) if answer.status == 201 => return Ok(()),
                // An earlier attempt had an effect.
                Some(answer) if answer.text().contains("JobExists") => return Ok(()),
                Some(answer) if answer.status < 500 => {
                    return Err(format!("{document} is refused: {}", answer.text()));
                }
                _ if self.is_late() => return Err(format!("no gateway accepts {document}")),
                _ => self.rest(LOOK, random).await,
            }
        }
    }

    /// Waits until a job has changed its first object.
    pub(super) async fn until_changing(&self, cluster: &Cluster, job: &str) -> Result<(), String> {
        let mut query = self.all_changes();
        loop {
            let page = observe::changes(cluster, query.clone()).await?;
            if page.changes.iter().any(|change| change.request == job) {
                return Ok(());
            }
            if self.is_late() {
                return Err(format!("the job {job} does not begin"));
            }
            query.after = page.position;
            tokio::time::sleep(SHORT_LOOK).await;
        }
    }

    /// Waits until a job is done. Pauses it from time to time while there are faults.
    pub(super) async fn until_done(
        &self,
        gateway: Option<usize>,
        name: &str,
        random: &mut SeededRng,
    ) -> Result<(), String> {
        loop {
            self.rest(LOOK, random).await;
            let row = self.row(name).await;
            let change = match row.as_ref().map(Row::state) {
                Some(JobState::Done) => return Ok(()),
                Some(JobState::Active) if !self.has_ended() && random.chance(1, 12) => "pause",
                Some(JobState::Paused) => "resume",
                Some(JobState::Active) | None => "",
                Some(_) => return Err(format!("a job has not ended well: {row:?}")),
            };
            if self.is_late() {
                return Err(format!("the job {name} does not end: {row:?}"));
            }
            if !change.is_empty() {
                let steer = Call::new("POST", &format!("v1/jobs/{name}/{change}"));
                self.ask(gateway, steer, random).await;
            }
        }
    }

    /// Reads the row of a job once.
    pub(super) async fn row(&self, name: &str) -> Option<Row> {
        let job = GetJob {
            name: name.to_owned(),
            ..GetJob::default()
        };
        let query = Query {
            query: Some(Asked::GetJob(job)),
        };
        match self.metadata.query(query).await.ok()?.answer? {
            Kind::Job(answer) => answer.job,
            _ => None,
        }
    }

    /// Waits for up to twice the mean.
    pub(super) async fn rest(&self, mean: Duration, random: &mut SeededRng) {
        let most = u64::try_from(mean.as_millis() * 2).unwrap();
        tokio::time::sleep(Duration::from_millis(random.below(most))).await;
    }

    /// Returns the keys in the bucket.
    pub(super) async fn keys(&self, cluster: &Cluster) -> Result<BTreeSet<String>, String> {
        let versions = observe::versions(cluster, self.bucket).await?;
        Ok(versions.into_keys().collect())
    }

    /// Checks everything that has happened to the bucket. All jobs must have ended. `may_have_gap` is whether the change
    /// log may have lost changes.
    pub(super) async fn check(
        &self,
        cluster: &Cluster,
        rule: Rule,
        may_have_gap: bool,
    ) -> Result<Vec<String>, String> {
        let mut jobs = Vec::new();
        let orders = self.orders.lock().unwrap().clone();
        for order in orders {
            let row = observe::job(cluster, &order.name).await?;
            jobs.push(job(order, &row)?);
        }
        let Some((records, listed)) = self.changes(cluster).await? else {
            let why = "the change log has lost changes that are not old";
            return Ok(Vec::from_iter((!may_have_gap).then(|| why.to_owned())));
        };
        tracing::info!(
            bucket = self.name,
            jobs = jobs.len(),
            changes = records.len(),
            "jobs"
        );
        let story = Story { rule, jobs };
        let left = match story.check(&records) {
            Ok(left) => left,
            Err(why) => return Ok(vec![why]),
        };
        if !left.keys().eq(&listed) {
            let (name, keys) = (&self.name, left.keys());
            let why = format!(
                "the change log leads to other objects of {name}: {keys:?} instead of {listed:?}"
            );
            return Ok(vec![why]);
        }
        self.check_tags(left).await
    }

    /// Checks that users see the tags of the last job that has tagged an object.
    async fn check_tags(
        &self,
        objects: BTreeMap<String, Option<String>>,
    ) -> Result<Vec<String>, String> {
        let mut wrong = Vec::new();
        for (key, job) in objects {
            let Some(job) = job else { continue };
            let tags = self.tags(&key).await?;
            if !tags.contains(&format!("<Value>{job}</Value>")) {
                wrong.push(format!("{key} has other tags than those of {job}: {tags}"));
            }
        }
        Ok(wrong)
    }

    /// Reads the tags of an object, when there are no more faults.
    async fn tags(&self, key: &str) -> Result<String, String> {
        loop {
            let get = Call::new("GET", &format!("{}/{key}", self.name)).query("tagging", "");
            let answer = self.send(0, get).await;
            match answer {
                Some(answer) if answer.status == 200 => return Ok(answer.text()),
                _ if self.is_late() => return Err(format!("the tags of {key}: {answer:?}")),
                _ => tokio::time::sleep(LOOK).await,
            }
        }
    }

    /// Asks for the changes of the bucket from its creation on.
    fn all_changes(&self) -> GetChanges {
        GetChanges {
            after: self.position.clone(),
            bucket: self.bucket,
            limit: 1_000,
            since_ms: 0,
        }
    }

    /// Returns all changes of the bucket, and the keys that it has after them. Returns `None` if the change log has lost
    /// some.
    async fn changes(
        &self,
        cluster: &Cluster,
    ) -> Result<Option<(Vec<Record>, BTreeSet<String>)>, String> {
        let mut query = self.all_changes();
        let mut records = Vec::new();
        // The keys, and the number of changes before they were read.
        let mut listed: Option<(usize, BTreeSet<String>)> = None;
        loop {
            let page = observe::changes(cluster, query.clone()).await?;
            if page.gap {
                return Ok(None);
            }
            records.extend(page.changes.iter().map(commands::record));
            query.after = page.position;
            if page.more {
                continue;
            }
            match listed {
                Some((count, keys)) if count == records.len() => return Ok(Some((records, keys))),
                // A write without an answer can still take effect.
                _ => listed = Some((records.len(), self.keys(cluster).await?)),
            }
        }
    }
}

fn body(random: &mut SeededRng) -> Vec<u8> {
    let length = if random.chance(1, 8) { LONG } else { SHORT };
    new_bytes(random, length)
}

/// Describes a job that is done.
fn job(order: Order, row: &Row) -> Result<Job, String> {
    let counts: Counts =
        serde_json::from_slice(&row.progress).map_err(|error| format!("{row:?}: {error}"))?;
    if row.state() != JobState::Done {
        return Err(format!("a job was done and is not any more: {row:?}"));
    }
    if let Some(problem) = counts.problem {
        return Err(format!("a job is done and has a problem: {problem}"));
    }
    Ok(Job {
        name: order.name,
        deed: order.deed,
        prefix: order.prefix,
        submitted_ms: row.submitted_ms,
        ended_ms: row.ended_ms,
        objects: counts.objects,
        skipped: counts.skipped,
        failures: counts.failures,
    })
}
