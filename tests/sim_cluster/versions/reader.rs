//! Reads the change log during storms and copies all buckets from it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_explorer::versions::commands;
use cairn_explorer::versions::mirror::{Mirror, Record, Versions};
use cairn_rpc::MetadataService as _;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{ChangesAnswer, GetChanges, ListBuckets, Query};
use cairn_world::sim::SeededRng;
use tokio::sync::Mutex;

use super::client::Shared;
use crate::cluster::Cluster;
use crate::observe;

/// Mean pause between two pages during a storm.
const REST_MS: u64 = 2_000;
const PAGE: u32 = 1_000;
/// Number of attempts to compare the buckets. A command that arrives late can change them during a comparison.
const TRIES: u32 = 10;

/// A reader that continues at its position, whatever happens to the cluster.
pub(super) struct Reader {
    random: SeededRng,
    position: Bytes,
    mirror: Mirror,
    /// The changes since they were last taken.
    records: Vec<Record>,
    /// Whether changes were trimmed before they were read.
    has_gap: bool,
    errors: Vec<String>,
}

/// Reads until the end of the storm. Any replica may answer.
pub(super) async fn follow(reader: Arc<Mutex<Reader>>, shared: Arc<Shared>) {
    let mut reader = reader.lock().await;
    while !shared.has_ended() {
        let rest = reader.random.below(2 * REST_MS);
        tokio::time::sleep(Duration::from_millis(rest)).await;
        let query = Query {
            query: Some(Asked::GetChanges(reader.next())),
        };
        if let Ok(answer) = shared.metadata.query(query).await
            && let Some(Kind::Changes(page)) = answer.answer
        {
            reader.take(page);
        }
    }
}

impl Reader {
    /// Begins at the end of the log with a copy of all buckets. They must not change during this.
    pub(super) async fn begin(cluster: &Cluster, random: SeededRng) -> Result<Self, String> {
        let end = GetChanges {
            limit: 0,
            ..GetChanges::default()
        };
        let position = observe::changes(cluster, end).await?.position;
        let mirror = Mirror::new(commands::number(&position), buckets(cluster).await?);
        Ok(Self {
            random,
            position,
            mirror,
            records: Vec::new(),
            has_gap: false,
            errors: Vec::new(),
        })
    }

    pub(super) fn has_gap(&self) -> bool {
        self.has_gap
    }

    /// The changes of a bucket. All others are forgotten.
    pub(super) fn take_records(&mut self, bucket: u64) -> Vec<Record> {
        let records = std::mem::take(&mut self.records).into_iter();
        records.filter(|record| record.bucket == bucket).collect()
    }

    /// The query for the next page.
    fn next(&mut self) -> GetChanges {
        GetChanges {
            after: self.position.clone(),
            bucket: 0,
            limit: 1 + u32::try_from(self.random.below(PAGE.into())).unwrap(),
            since_ms: 0,
        }
    }

    fn take(&mut self, page: ChangesAnswer) {
        if page.gap {
            self.has_gap = true;
            return;
        }
        for change in &page.changes {
            let record = commands::record(change);
            self.errors.extend(self.mirror.take(&record).err());
            self.records.push(record);
        }
        self.position = page.position;
    }

    /// Reads to the end of the log.
    pub(super) async fn catch_up(&mut self, cluster: &Cluster) -> Result<(), String> {
        while !self.has_gap {
            let page = observe::changes(cluster, self.next()).await?;
            let more = page.more;
            self.take(page);
            if !more {
                break;
            }
        }
        Ok(())
    }

    /// Compares all buckets with their copies. After a gap, begins again with another copy. There may be a gap only
    /// after an operator has accepted a jump of the clock, which makes all changes old.
    pub(super) async fn compare(
        &mut self,
        cluster: &Cluster,
        has_leapt: bool,
    ) -> Result<Vec<String>, String> {
        for _ in 0..TRIES {
            self.catch_up(cluster).await?;
            if self.has_gap {
                let random = SeededRng::new(self.random.next_u64());
                *self = Self::begin(cluster, random).await?;
                let why = "the change log has lost changes that are not old";
                return Ok(Vec::from_iter((!has_leapt).then(|| why.to_owned())));
            }
            let position = self.position.clone();
            let buckets = buckets(cluster).await?;
            self.catch_up(cluster).await?;
            if self.position != position || self.has_gap {
                continue;
            }
            let mut wrong = std::mem::take(&mut self.errors);
            let copies = self.mirror.buckets();
            if !copies.keys().eq(buckets.keys()) {
                wrong.push(format!(
                    "the change log leads to the buckets {:?} instead of {:?}",
                    copies.keys(),
                    buckets.keys()
                ));
            }
            let compared = buckets.iter();
            let compared = compared.map(|(id, versions)| self.mirror.compare(*id, versions));
            wrong.extend(compared.filter_map(Result::err));
            return Ok(wrong);
        }
        Err("the buckets do not stop changing".to_owned())
    }
}

/// Lists the versions of all buckets.
async fn buckets(cluster: &Cluster) -> Result<BTreeMap<u64, Versions>, String> {
    let query = ListBuckets {
        owner: "root".to_owned(),
        limit: PAGE,
        ..ListBuckets::default()
    };
    let Kind::Buckets(answer) = cluster.ask(Asked::ListBuckets(query)).await? else {
        return Err("there is no list of buckets".to_owned());
    };
    let mut buckets = BTreeMap::new();
    for bucket in answer.buckets {
        let versions = observe::versions(cluster, bucket.id).await?;
        buckets.insert(bucket.id, versions);
    }
    Ok(buckets)
}
