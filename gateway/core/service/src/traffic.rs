//! Counts object bytes in total, by operation and by bucket.
//!
//! One call updates all three counts, so their sums agree. Every GET and PUT makes that call, so it takes no lock and
//! allocates only for a new name. The counts by name are copied to the registry when the metrics are scraped.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use cairn_data::origin;
use cairn_model::limits::TRAFFIC_SERIES_MAX;
use cairn_telemetry::counter::OTHER;
use cairn_telemetry::{Counter, Metric, Registry, catalog};

use crate::BucketAccess;

/// Chunks belong to an account instead of a bucket. No bucket can have this name.
const NO_BUCKET: &str = "_none";
/// A table is at most half full, which keeps its searches short.
const SLOTS: usize = 2 * TRAFFIC_SERIES_MAX.next_power_of_two();

/// The counters of object bytes.
#[derive(Debug)]
pub(crate) struct Traffic {
    /// The bytes received in uploads.
    pub(crate) received: Direction,
    /// The bytes announced in responses.
    pub(crate) sent: Direction,
}

impl Traffic {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            received: Direction {
                total: catalog::RECEIVED_BYTES_TOTAL.series(registry, []),
                operations: Breakdown::new(catalog::OPERATION_RECEIVED_BYTES_TOTAL),
                buckets: Breakdown::new(catalog::BUCKET_RECEIVED_BYTES_TOTAL),
            },
            sent: Direction {
                total: catalog::SENT_BYTES_TOTAL.series(registry, []),
                operations: Breakdown::new(catalog::OPERATION_SENT_BYTES_TOTAL),
                buckets: Breakdown::new(catalog::BUCKET_SENT_BYTES_TOTAL),
            },
        }
    }

    pub(crate) fn export(&self, registry: &Registry) {
        for direction in [&self.received, &self.sent] {
            direction.operations.export(registry);
            direction.buckets.export(registry);
        }
    }
}

/// The bytes of either uploads or downloads.
#[derive(Debug)]
pub(crate) struct Direction {
    total: Counter,
    operations: Breakdown,
    buckets: Breakdown,
}

impl Direction {
    /// Counts bytes of an object for the operation of the current task.
    pub(crate) fn add_object(&self, access: &BucketAccess, bytes: u64) {
        self.add(
            origin::operation().unwrap_or(OTHER),
            &access.bucket().name,
            bytes,
        );
    }

    pub(crate) fn add_chunk(&self, operation: &str, bytes: u64) {
        self.add(operation, NO_BUCKET, bytes);
    }

    fn add(&self, operation: &str, bucket: &str, bytes: u64) {
        self.total.add(bytes);
        self.operations
            .count_of(operation)
            .fetch_add(bytes, Relaxed);
        self.buckets.count_of(bucket).fetch_add(bytes, Relaxed);
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.get()
    }
}

#[derive(Debug)]
struct NamedCount {
    name: String,
    bytes: AtomicU64,
}

/// Counts by name, in a hash table with linear probing whose entries never move or disappear.
#[derive(Debug)]
struct Breakdown {
    metric: Metric<Counter, 1>,
    slots: Box<[OnceLock<Box<NamedCount>>]>,
    free_names: AtomicUsize,
    /// The count of [`OTHER`], and of all names that came too late.
    other: AtomicU64,
}

impl Breakdown {
    fn new(metric: Metric<Counter, 1>) -> Self {
        Self {
            metric,
            slots: (0..SLOTS).map(|_| OnceLock::new()).collect(),
            free_names: AtomicUsize::new(TRAFFIC_SERIES_MAX),
            other: AtomicU64::new(0),
        }
    }

    fn count_of(&self, name: &str) -> &AtomicU64 {
        if name == OTHER {
            return &self.other;
        }
        let (before, from) = self.slots.split_at(fnv1a(name) as usize % SLOTS);
        for slot in from.iter().chain(before) {
            match slot
                .get()
                .map(Box::as_ref)
                .or_else(|| self.fill(slot, name))
            {
                Some(count) if count.name == name => return &count.bytes,
                Some(_) => {}
                None => break,
            }
        }
        &self.other
    }

    /// Gives an empty slot to a name unless the table is full. Returns the slot's entry, which another thread may have set.
    #[cold]
    fn fill<'a>(&self, slot: &'a OnceLock<Box<NamedCount>>, name: &str) -> Option<&'a NamedCount> {
        self.free_names
            .try_update(Relaxed, Relaxed, |free| free.checked_sub(1))
            .ok()?;
        let count = NamedCount {
            name: name.to_owned(),
            bytes: AtomicU64::new(0),
        };
        if slot.set(Box::new(count)).is_err() {
            self.free_names.fetch_add(1, Relaxed);
        }
        slot.get().map(Box::as_ref)
    }

    fn export(&self, registry: &Registry) {
        let named = self.slots.iter().filter_map(OnceLock::get);
        let named = named.map(|count| (count.name.as_str(), &count.bytes));
        for (name, bytes) in named.chain([(OTHER, &self.other)]) {
            self.metric
                .series(registry, [name])
                .raise_to(bytes.load(Relaxed));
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
                            .add("GetObject", &format!("bucket-{number}"), 7);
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
    }
}
