//! A client that makes snapshots of a bucket, and then tries to destroy what they show. Each must list the same for as
//! long as it exists, also in later storms and after a restore.

use std::sync::Arc;
use std::time::Duration;

use cairn_explorer::versions::commands::{self, Target};
use cairn_explorer::versions::{Act, Condition, Content, Key, Lock, Mode, Which};
use cairn_rpc::MetadataService as _;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    BucketSnapshotId, CreateBucket, CreateBucketSnapshot, DeleteBucketSnapshot, ListObjects,
    ListVersions, Query, Refusal, Reply,
};
use cairn_world::sim::SeededRng;
use tokio::sync::Mutex;

use super::client::Shared;
use crate::cluster::Cluster;
use crate::observe;

const BUCKET: &str = "simulated-snapshots";
const KEYS: [Key; 2] = ["a", "b/c"];
/// Mean pause between two requests.
const REST_MS: u64 = 500;
/// Number of snapshots that the client watches.
const WATCHED: usize = 3;

/// An acknowledged snapshot.
struct Watched {
    id: BucketSnapshotId,
    /// The keys and ETags of its first listing.
    first: Option<Vec<String>>,
}

pub(super) struct SnapshotClient {
    bucket: u64,
    random: SeededRng,
    steps: u32,
    watched: Vec<Watched>,
    errors: Vec<String>,
}

/// Sends requests until the end of the storm. Those without an answer may take effect at any later time.
pub(super) async fn run(client: Arc<Mutex<SnapshotClient>>, shared: Arc<Shared>) {
    let mut client = client.lock().await;
    while !shared.has_ended() {
        tokio::time::sleep(Duration::from_millis(client.random.below(2 * REST_MS))).await;
        client.step(&shared).await;
    }
}

async fn send(shared: &Shared, command: Command) -> Option<Reply> {
    let reply = shared.metadata.propose(0, 0, command).await.ok()?;
    (reply.refusal() == Refusal::None).then_some(reply)
}

async fn ask(shared: &Shared, query: Asked) -> Option<Kind> {
    shared
        .metadata
        .query(Query { query: Some(query) })
        .await
        .ok()?
        .answer
}

impl Watched {
    fn query(&self, bucket: u64) -> Asked {
        Asked::ListObjects(ListObjects {
            bucket,
            limit: 10,
            snapshot: Some(Box::new(self.id.clone())),
            ..ListObjects::default()
        })
    }

    fn violation(&mut self, answer: Kind) -> Option<String> {
        let name = &self.id.name;
        let page = match answer {
            Kind::List(page) if page.earliest_ms == 0 => page,
            _ => return Some(format!("the snapshot {name} is lost")),
        };
        let now: Vec<String> = page
            .listed()
            .unwrap()
            .iter()
            .map(|one| format!("{} {}", one.key, one.etag))
            .collect();
        let first = self.first.get_or_insert_with(|| now.clone());
        (*first != now)
            .then(|| format!("the snapshot {name} has changed from {first:?} to {now:?}"))
    }
}

impl SnapshotClient {
    pub(super) async fn begin(cluster: &Cluster, random: SeededRng) -> Result<Self, String> {
        let create = CreateBucket {
            name: BUCKET.to_owned(),
            owner: "root".to_owned(),
            ..CreateBucket::default()
        };
        cluster.command(Command::CreateBucket(create)).await?;
        Ok(Self {
            bucket: observe::bucket(cluster, BUCKET).await?,
            random,
            steps: 0,
            watched: Vec::new(),
            errors: Vec::new(),
        })
    }

    /// Reads all snapshots once more after a storm, and returns the first violation.
    pub(super) async fn settle(&mut self, cluster: &Cluster) -> Result<Option<String>, String> {
        for one in &mut self.watched {
            let answer = cluster.ask(one.query(self.bucket)).await?;
            self.errors.extend(one.violation(answer));
        }
        Ok(self.errors.drain(..).next())
    }

    async fn step(&mut self, shared: &Shared) -> Option<()> {
        self.steps += 1;
        let key = *self.random.pick(&KEYS)?;
        let only_if = Condition::None;
        let act = match self.random.below(12) {
            0 => return self.freeze(shared).await,
            1 => return self.check(shared).await,
            2 => Act::SetMode(Mode::Suspended),
            3 => Act::Delete { key, only_if },
            4..=6 => Act::Put {
                key,
                content: Content {
                    etag: self.steps,
                    length: 10,
                },
                tags: 0,
                lock: Lock::default(),
                only_if,
            },
            _ => Act::DeleteVersion {
                key,
                which: self.any_version(shared, key).await?,
                bypass: true,
            },
        };
        send(shared, self.command(&act)).await.map(drop)
    }

    fn command(&self, act: &Act) -> Command {
        Target {
            bucket: self.bucket,
            id: &commands::id,
        }
        .command(act, None)
        .unwrap()
    }

    async fn any_version(&mut self, shared: &Shared, key: Key) -> Option<Which> {
        let query = ListVersions {
            bucket: self.bucket,
            prefix: key.into(),
            limit: 100,
            ..ListVersions::default()
        };
        let Kind::Versions(page) = ask(shared, Asked::ListVersions(query)).await? else {
            return None;
        };
        let one = self.random.pick(&page.versions)?;
        Some(if one.versioned {
            Which::Number(commands::number(&one.version))
        } else {
            Which::Null
        })
    }

    async fn freeze(&mut self, shared: &Shared) -> Option<()> {
        let bucket = self.bucket;
        self.check(shared).await?;
        if self.watched.len() == WATCHED {
            let snapshot = Some(self.watched.remove(0).id);
            send(
                shared,
                Command::DeleteBucketSnapshot(DeleteBucketSnapshot {
                    bucket,
                    snapshot,
                    ..DeleteBucketSnapshot::default()
                }),
            )
            .await;
        }
        send(shared, self.command(&Act::SetMode(Mode::Enabled))).await?;
        let name = self.steps.to_string();
        let create = CreateBucketSnapshot {
            bucket,
            name: name.clone(),
            ..CreateBucketSnapshot::default()
        };
        let stamp = send(shared, Command::CreateBucketSnapshot(create))
            .await?
            .version;
        self.watched.push(Watched {
            id: BucketSnapshotId { name, stamp },
            first: None,
        });
        self.check(shared).await
    }

    async fn check(&mut self, shared: &Shared) -> Option<()> {
        for one in &mut self.watched {
            let answer = ask(shared, one.query(self.bucket)).await?;
            self.errors.extend(one.violation(answer));
        }
        Some(())
    }
}
