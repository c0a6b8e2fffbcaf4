//! Counts the failures after which uploads still find a partition.

use std::cell::Cell;
use std::collections::BTreeMap;

use cairn_api::states::FailingPart;
use cairn_model::{Coding, limits};
use cairn_placement::{ShardState, Writable};
use cairn_wire::pools::PoolCoding;

use super::{ToleranceFacts, active_schemes, largest_first, part_at};
use crate::DiskInfo;

/// The search for one scheme judges at most so many partitions. What it has not proven by then is not promised.
const JUDGEMENTS_MAX: usize = 50_000;

/// A disk, as the target of a shard.
struct Target {
    /// The failure domain of the scheme.
    domain: String,
    /// The part whose failures are counted.
    part: String,
    state: ShardState,
}

/// Searches for failures that leave no partition for a scheme.
struct OutageSearch<'a> {
    coding: Coding,
    per_domain: usize,
    rows: Vec<Vec<&'a Target>>,
    judgements: Cell<usize>,
}

impl ToleranceFacts<'_> {
    /// The failures, up to `most`, after which all storage classes take uploads. Returns `None` if a class takes none now.
    pub(super) fn upload_failures(&self, part: &FailingPart, most: usize) -> Option<usize> {
        let pools = self.cluster.pool_set();
        let mut failures = most;
        for PoolCoding { pool, coding } in active_schemes(pools.all()) {
            let rule = pools.rule(pool)?;
            let shard_len = coding.shard_len(limits::CHUNK_LEN_DEFAULT);
            let target = |disk: &DiskInfo| Target {
                domain: self.place(&part_at(rule.level()), disk),
                part: self.place(part, disk),
                state: match &disk.report {
                    _ if self.is_missing(disk) => ShardState::Offline,
                    Some(report) if report.free < shard_len => ShardState::Missing,
                    Some(_) | None => ShardState::Stored,
                },
            };
            let disks = self.info.disks.iter();
            let targets: BTreeMap<&[u8], Target> =
                disks.map(|disk| (&*disk.id, target(disk))).collect();
            // Small chunks are stored as copies.
            for coding in [coding, coding.copies()] {
                let rows = self.cluster.table(pool).iter().filter_map(|row| {
                    let slots = row.current.iter().enumerate().take(coding.shards());
                    let disks = slots.map(|(slot, current)| {
                        let next = row.next.get(slot).filter(|next| !next.is_empty());
                        targets.get(&**next.unwrap_or(current))
                    });
                    disks.collect::<Option<Vec<&Target>>>()
                });
                let search = OutageSearch {
                    coding,
                    per_domain: rule.most_shards(),
                    rows: rows.collect(),
                    judgements: Cell::new(0),
                };
                let survived = (0..=failures).take_while(|more| search.survives(&[], *more));
                failures = survived.last()?;
            }
        }
        Some(failures)
    }
}

impl OutageSearch<'_> {
    /// Whether a partition takes uploads without the `failed` parts and any `more` parts.
    fn survives(&self, failed: &[&str], more: usize) -> bool {
        if self.judgements.get() > JUDGEMENTS_MAX {
            return false;
        }
        if self.rows.iter().any(|row| self.accepts(row, failed, more)) {
            return true;
        }
        // An outage must also hit this partition, so only its parts are tried.
        let accepting = self.rows.iter().find(|row| self.accepts(row, failed, 0));
        let (Some(row), Some(fewer)) = (accepting, more.checked_sub(1)) else {
            return false;
        };
        let mut parts = working_parts(row, failed).into_iter();
        parts.all(|part| self.survives(&[failed, &[part]].concat(), fewer))
    }

    /// Whether a partition meets the ack rule without the `failed` parts and its `more` largest ones.
    fn accepts(&self, row: &[&Target], failed: &[&str], more: usize) -> bool {
        self.judgements.set(self.judgements.get() + 1);
        let mut largest = working_parts(row, failed);
        largest.truncate(more);
        let shards = row.iter().map(|target| {
            let part = target.part.as_str();
            if failed.contains(&part) || largest.contains(&part) {
                (&target.domain, ShardState::Offline)
            } else {
                (&target.domain, target.state)
            }
        });
        cairn_placement::writable(self.coding, self.per_domain, shards) != Writable::No
    }
}

/// The parts that store the shards of a partition, those with the most shards first.
fn working_parts<'a>(row: &[&'a Target], failed: &[&str]) -> Vec<&'a str> {
    let stores = |target: &&Target| {
        target.state == ShardState::Stored && !failed.contains(&target.part.as_str())
    };
    let places = row.iter().copied().filter(stores);
    let parts = largest_first(places.map(|target| target.part.as_str()));
    parts.into_iter().map(|(part, _)| part).collect()
}
