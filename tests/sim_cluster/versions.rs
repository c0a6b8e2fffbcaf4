//! Tests versions, object lock and the change log in each storm, with commands to the metadata.
//!
//! ```text
//!   clients ── requests for a bucket of their own ──> metadata group ──> change log ──> reader
//!       └─ requests, answers ──> cairn_explorer::versions::order <── order ─────────────────┤
//!                                                                                        v
//!   listings of all buckets after the storm ── equal? ── cairn_explorer::versions::mirror: a copy of all buckets
//! ```
//!
//! The permanent buckets of the S3 clients get versions too. These clients see only the newest ones, so a cleaner can
//! delete the others at any time.

use std::sync::Arc;
use std::time::Duration;

use cairn_explorer::versions::{Bucket, Event, Mode, Quota, order};
use cairn_tests::simulated::workload::BUCKETS;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    CreateBucket, GetUsage, PutQuota, PutVersioning, Quota as WireQuota, Versioning,
};
use cairn_world::sim::SeededRng;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

mod bucket_snapshots;
mod cleaner;
mod client;
mod reader;

use bucket_snapshots::SnapshotClient;
use client::Shared;
use reader::Reader;

use crate::cluster::Cluster;
use crate::observe;

/// Number of clients.
const CLIENTS: u64 = 3;
/// Number of versions in a bucket with a quota.
const QUOTA: u64 = 25;
/// Time limit until the cluster has counted its buckets.
const PATIENCE: Duration = Duration::from_secs(300);

/// What lasts from storm to storm.
pub(crate) struct Versions {
    random: SeededRng,
    reader: Arc<Mutex<Reader>>,
    snapshots: Arc<Mutex<SnapshotClient>>,
    /// The permanent buckets of the S3 clients.
    permanent: Vec<u64>,
    storms: u64,
    /// Whether an operator has accepted a jump of the clock. State-machine time is then wrong for days.
    has_leapt: bool,
}

/// The running tasks of a storm.
pub(crate) struct Storm {
    shared: Arc<Shared>,
    /// The bucket of the clients at the start.
    start: Bucket,
    tasks: Vec<JoinHandle<()>>,
}

impl Storm {
    pub(crate) fn request_end(&self) {
        self.shared.request_end();
    }
}

impl Versions {
    /// Begins to read the change log. The cluster must have its feature level, and the S3 clients must not write yet.
    pub(crate) async fn begin(cluster: &Cluster, seed: u64) -> Result<Self, String> {
        let begun = cluster.time.elapsed();
        let mut permanent = Vec::new();
        for name in BUCKETS {
            let id = observe::bucket(cluster, name).await?;
            while is_counting(cluster, id).await? {
                if cluster.time.elapsed() - begun > PATIENCE {
                    return Err("the objects of a bucket are not counted".to_owned());
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            permanent.push(id);
        }
        let snapshots = SnapshotClient::begin(cluster, SeededRng::new(seed ^ 0x5A)).await?;
        let reader = Reader::begin(cluster, SeededRng::new(seed ^ 0x7D)).await?;
        Ok(Self {
            random: SeededRng::new(seed ^ 0x7E),
            reader: Arc::new(Mutex::new(reader)),
            snapshots: Arc::new(Mutex::new(snapshots)),
            permanent,
            storms: 0,
            has_leapt: false,
        })
    }

    /// Starts the clients of a storm. There must be no faults yet.
    pub(crate) async fn storm(&mut self, cluster: &Cluster) -> Result<Storm, String> {
        self.storms += 1;
        self.change_versioning(cluster).await?;
        let name = format!("simulated-versions-{}", self.storms);
        let has_locks = self.random.chance(1, 2);
        let create = CreateBucket {
            name: name.clone(),
            owner: "root".to_owned(),
            object_lock: has_locks,
            ..CreateBucket::default()
        };
        cluster.command(Command::CreateBucket(create)).await?;
        let id = observe::bucket(cluster, &name).await?;
        let quota = Quota {
            versions: self.random.below(3) / 2 * QUOTA,
            bytes: 0,
        };
        put_quota(cluster, id, quota).await?;
        let start = Bucket {
            mode: if has_locks {
                Mode::Enabled
            } else {
                Mode::Unversioned
            },
            has_lock: has_locks,
            quota,
            ..Bucket::default()
        };
        let shared = Shared::new(cluster, (name, id), has_locks, !self.has_leapt);
        let shared = Arc::new(shared);
        let mut tasks = Vec::new();
        for number in 1..=CLIENTS {
            let random = SeededRng::new(self.random.next_u64());
            let client = client::run(Arc::clone(&shared), number, random);
            tasks.push(tokio::spawn(client));
        }
        let random = SeededRng::new(self.random.next_u64());
        let permanent = self.permanent.clone();
        let cleaner = cleaner::run(Arc::clone(&shared), permanent, random);
        tasks.push(tokio::spawn(cleaner));
        let snapshots = bucket_snapshots::run(Arc::clone(&self.snapshots), Arc::clone(&shared));
        tasks.push(tokio::spawn(snapshots));
        let reader = reader::follow(Arc::clone(&self.reader), Arc::clone(&shared));
        tasks.push(tokio::spawn(reader));
        Ok(Storm {
            shared,
            start,
            tasks,
        })
    }

    /// Enables or suspends versioning in some of the permanent buckets.
    async fn change_versioning(&mut self, cluster: &Cluster) -> Result<(), String> {
        for bucket in &self.permanent {
            let versioning = match self.random.below(4) {
                0 | 1 => Versioning::Enabled,
                2 => Versioning::Suspended,
                _ => continue,
            };
            let command = Command::PutVersioning(PutVersioning {
                bucket: *bucket,
                versioning: versioning.into(),
                origin: None,
            });
            cluster.command(command).await?;
        }
        Ok(())
    }

    /// Waits for the last requests of a storm, after all faults have ended, and checks all of them. `has_leapt` is
    /// whether an operator has accepted a jump of the clock.
    pub(crate) async fn settle(
        &mut self,
        cluster: &Cluster,
        storm: Storm,
        has_leapt: bool,
    ) -> Result<Vec<String>, String> {
        for task in storm.tasks {
            task.await.map_err(|error| error.to_string())?;
        }
        self.has_leapt |= has_leapt;
        let mut wrong = storm.shared.take_errors();
        wrong.extend(self.snapshots.lock().await.settle(cluster).await?);
        let mut reader = self.reader.lock().await;
        reader.catch_up(cluster).await?;
        let records = reader.take_records(storm.shared.bucket);
        if !reader.has_gap() {
            // The bucket and its quota were there before the clients.
            let is_asked = |event| !matches!(event, Event::BucketCreated | Event::Other);
            let records = records.into_iter().filter(|record| is_asked(record.event));
            let records: Vec<_> = records.collect();
            let calls = storm.shared.take_calls();
            tracing::info!(calls = calls.len(), changes = records.len(), "versions");
            wrong.extend(order::check(&storm.start, &calls, &records).err());
        }
        Ok(wrong)
    }

    /// Compares all buckets with their copies from the change log. No client may be running.
    pub(crate) async fn compare(&mut self, cluster: &Cluster) -> Result<Vec<String>, String> {
        let mut reader = self.reader.lock().await;
        reader.compare(cluster, self.has_leapt).await
    }
}

async fn is_counting(cluster: &Cluster, bucket: u64) -> Result<bool, String> {
    let query = GetUsage {
        bucket,
        account: String::new(),
    };
    match cluster.ask(Asked::GetUsage(query)).await? {
        Kind::Usage(answer) => Ok(answer.counting),
        other => Err(format!("{other:?}")),
    }
}

async fn put_quota(cluster: &Cluster, bucket: u64, quota: Quota) -> Result<(), String> {
    let command = Command::PutQuota(PutQuota {
        bucket,
        quota: Some(WireQuota {
            bytes: quota.bytes,
            versions: quota.versions,
        }),
        ..PutQuota::default()
    });
    cluster.command(command).await.map(drop)
}
