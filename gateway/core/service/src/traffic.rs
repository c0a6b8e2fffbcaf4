//! Counts object bytes in total, by operation, by bucket and by account, and requests by bucket and by account.
//!
//! One call updates all counts of bytes, so their sums agree. Every GET and PUT makes that call, so it takes no global lock
//! and allocates only for a new name. The counts by name are copied to the registry when the metrics are scraped.
//!
//! The names come from the rows of buckets and users, so requests for buckets that do not exist cannot fill the tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, RwLock};

use cairn_boxed::boxed;
use cairn_data::origin;
use cairn_identity::{Origin, User};
use cairn_model::limits::TRAFFIC_SERIES_MAX;
use cairn_model::quota::QuotaHolder;
use cairn_objects::BucketName;
use cairn_telemetry::counter::OTHER;
use cairn_telemetry::{Counter, Metric, Registry, catalog};
use cairn_world::{lock, read_lock, write_lock};

use crate::access::BucketRequest;
use crate::{BucketAccess, Service};

/// Chunks belong to an account, and a request for them need not name a bucket. No bucket can have this name.
const NO_BUCKET: &str = "_none";
/// The parts of a table that have their own lock.
const SHARDS: usize = 64;

/// The counters of requests and object bytes.
#[derive(Debug)]
pub(crate) struct Traffic {
    requests: Tenants,
    /// The bytes received in uploads.
    pub(crate) received: Direction,
    /// The bytes announced in responses.
    pub(crate) sent: Direction,
    /// Keeps one scrape from overwriting the newer counts of another scrape.
    exporting: Mutex<()>,
}

impl Traffic {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            requests: Tenants {
                buckets: Breakdown::new(catalog::BUCKET_REQUESTS_TOTAL),
                accounts: Breakdown::new(catalog::ACCOUNT_REQUESTS_TOTAL),
            },
            received: Direction {
                total: catalog::RECEIVED_BYTES_TOTAL.series(registry, []),
                operations: Breakdown::new(catalog::OPERATION_RECEIVED_BYTES_TOTAL),
                tenants: Tenants {
                    buckets: Breakdown::new(catalog::BUCKET_RECEIVED_BYTES_TOTAL),
                    accounts: Breakdown::new(catalog::ACCOUNT_RECEIVED_BYTES_TOTAL),
                },
            },
            sent: Direction {
                total: catalog::SENT_BYTES_TOTAL.series(registry, []),
                operations: Breakdown::new(catalog::OPERATION_SENT_BYTES_TOTAL),
                tenants: Tenants {
                    buckets: Breakdown::new(catalog::BUCKET_SENT_BYTES_TOTAL),
                    accounts: Breakdown::new(catalog::ACCOUNT_SENT_BYTES_TOTAL),
                },
            },
            exporting: Mutex::default(),
        }
    }

    /// Counts the request of the current task, unless it has been counted.
    pub(crate) fn add_request(&self, bucket: &str, account: &str) {
        if origin::take_uncounted_request() {
            self.requests.add(bucket, account, 1);
        }
    }

    fn tables(&self, holders: QuotaHolder) -> [&Breakdown; 3] {
        [&self.requests, &self.received.tenants, &self.sent.tenants].map(|tenants| match holders {
            QuotaHolder::Bucket => &tenants.buckets,
            QuotaHolder::Account => &tenants.accounts,
        })
    }

    /// Returns the buckets or accounts that have a series.
    pub(crate) fn names(&self, holders: QuotaHolder) -> BTreeSet<String> {
        let tables = self.tables(holders).into_iter();
        let names = tables.flat_map(|table| table.counts().into_keys());
        names.filter(|name| name != NO_BUCKET).collect()
    }

    /// Frees the series of deleted buckets or accounts.
    pub(crate) fn forget(&self, holders: QuotaHolder, names: &BTreeSet<String>) {
        for table in self.tables(holders) {
            for shard in &table.shards {
                let freed = write_lock(shard)
                    .extract_if(.., |name, _| names.contains(name))
                    .count();
                table.free_names.fetch_add(freed, Relaxed);
            }
        }
    }

    pub(crate) fn export(&self, registry: &Registry) {
        let _exporting = lock(&self.exporting);
        let operations = [&self.received.operations, &self.sent.operations];
        let tenants = [QuotaHolder::Bucket, QuotaHolder::Account].map(|one| self.tables(one));
        for table in tenants.into_iter().flatten().chain(operations) {
            table.export(registry);
        }
    }
}

impl Service {
    /// Counts a request for chunks. Returns the bucket that it names, if that exists. No permission is checked.
    #[boxed]
    pub async fn count_chunk_request(
        &self,
        origin: &Origin,
        bucket: Option<&BucketName>,
    ) -> Option<BucketAccess> {
        // Opening the bucket counts the request, and the cached row saves a query for each chunk.
        if let Some(name) = bucket
            && let Ok(access) = self.open_for_write(&BucketRequest::new(origin, name)).await
        {
            return Some(access);
        }
        self.traffic.add_request(NO_BUCKET, &origin.user.id);
        None
    }
}

/// One quantity by bucket and by account. Accounts have their own table, so that one with many buckets hides no other.
#[derive(Debug)]
struct Tenants {
    buckets: Breakdown,
    accounts: Breakdown,
}

impl Tenants {
    fn add(&self, bucket: &str, account: &str, count: u64) {
        self.buckets.add(bucket, count);
        self.accounts.add(account, count);
    }
}

/// The bytes of either uploads or downloads.
#[derive(Debug)]
pub(crate) struct Direction {
    total: Counter,
    operations: Breakdown,
    tenants: Tenants,
}

impl Direction {
    /// Counts bytes of an object for the operation of the current task.
    pub(crate) fn add_object(&self, access: &BucketAccess, bytes: u64) {
        let (operation, bucket) = (origin::operation().unwrap_or(OTHER), access.bucket());
        self.add(operation, &bucket.name, &bucket.owner, bytes);
    }

    /// Counts bytes of a chunk of the user's account. The bucket of another account cannot contain that chunk.
    pub(crate) fn add_chunk(
        &self,
        operation: &str,
        user: &User,
        named: Option<&BucketAccess>,
        bytes: u64,
    ) {
        let own = named.filter(|access| access.domain() == user.domain);
        let bucket = own.map_or(NO_BUCKET, |access| &access.bucket().name);
        self.add(operation, bucket, &user.id, bytes);
    }

    fn add(&self, operation: &str, bucket: &str, account: &str, bytes: u64) {
        self.total.add(bytes);
        self.operations.add(operation, bytes);
        self.tenants.add(bucket, account, bytes);
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.get()
    }
}

/// Counts by name. Counting takes only the read lock of one shard.
#[derive(Debug)]
struct Breakdown {
    metric: Metric<Counter, 1>,
    shards: Box<[RwLock<BTreeMap<String, AtomicU64>>]>,
    free_names: AtomicUsize,
    /// The count of [`OTHER`], and of all names that came too late.
    other: AtomicU64,
}

impl Breakdown {
    fn new(metric: Metric<Counter, 1>) -> Self {
        Self {
            metric,
            shards: (0..SHARDS).map(|_| RwLock::default()).collect(),
            free_names: AtomicUsize::new(TRAFFIC_SERIES_MAX),
            other: AtomicU64::new(0),
        }
    }

    fn add(&self, name: &str, count: u64) {
        let Some(shard) = self.shards.get(fnv1a(name) as usize % SHARDS) else {
            return;
        };
        if let Some(known) = read_lock(shard).get(name) {
            known.fetch_add(count, Relaxed);
            return;
        }
        let take = |free: usize| free.checked_sub(1);
        if name == OTHER || self.free_names.try_update(Relaxed, Relaxed, take).is_err() {
            self.other.fetch_add(count, Relaxed);
            return;
        }
        let mut counts = write_lock(shard);
        // Another thread can have added the name meanwhile.
        self.free_names
            .fetch_add(counts.contains_key(name).into(), Relaxed);
        *counts.entry(name.to_owned()).or_default().get_mut() += count;
    }

    fn counts(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for shard in &self.shards {
            for (name, count) in read_lock(shard).iter() {
                counts.insert(name.clone(), count.load(Relaxed));
            }
        }
        counts
    }

    fn export(&self, registry: &Registry) {
        let mut counts = self.counts();
        counts.insert(OTHER.to_owned(), self.other.load(Relaxed));
        let kept = counts.keys().map(|name| vec![name.clone()]).collect();
        self.metric.retain(registry, &kept);
        for (name, count) in counts {
            // The count begins again if the name was forgotten since the last scrape.
            self.metric.series(registry, [&name]).mirror(count);
        }
    }
}

fn fnv1a(name: &str) -> u32 {
    name.bytes().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_buckets_share_a_series_and_no_byte_is_lost() {
        let registry = Registry::new();
        let traffic = Traffic::new(&registry);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for number in 0..3 * TRAFFIC_SERIES_MAX {
                        traffic
                            .sent
                            .add("GetObject", &format!("bucket-{number}"), "alice", 7);
                    }
                });
            }
        });
        traffic.export(&registry);
        let text = cairn_telemetry::prometheus::render(&registry);
        let series = text
            .lines()
            .filter(|line| line.starts_with("cairn_bucket_sent"));
        let counts: Vec<u64> = series
            .map(|line| line.split_once(' ').unwrap().1.parse().unwrap())
            .collect();
        assert_eq!(counts.len(), TRAFFIC_SERIES_MAX + 1);
        assert_eq!(counts.iter().sum::<u64>(), traffic.sent.total());
        assert!(text.contains("{bucket=\"bucket-0\"} 28\n"));

        let deleted = BTreeSet::from(["bucket-0".to_owned()]);
        traffic.forget(QuotaHolder::Bucket, &deleted);
        traffic.sent.add("GetObject", "new", "bob", 5);
        traffic.export(&registry);
        let text = cairn_telemetry::prometheus::render(&registry);
        assert!(text.contains("{bucket=\"new\"} 5\n") && !text.contains("\"bucket-0\""));
    }
}
