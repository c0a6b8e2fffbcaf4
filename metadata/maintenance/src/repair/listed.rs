//! Rebuilds the shards that chunk rows list as missing, and verifies suspect chunks.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::limits;
use cairn_rpc::{MetadataError, Rebuild};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetMissingShards, RecordRepairBatch, RecordRepairs};
use futures_util::future::try_join_all;

use super::{REST, Repair, page_size};
use crate::orders::{Seats, Subject};
use crate::rebuilder::{CountedShards, OrderResult, RebuildOutcome, good_bytes};
use crate::verified::BadShards;

/// Pages that one step reads to find a chunk that can be repaired now.
pub(super) const PAGES: usize = 8;
/// The number of chunks with a remembered pause. Others are tried again sooner.
const RESTING_MAX: usize = 1 << 16;

impl Repair {
    /// Rebuilds missing shards of one page of chunks, of about `budget` bytes at most. Returns whether any chunk was repaired.
    ///
    /// Rows come in the order of danger: chunks that can lose the fewest further shards first. Every other
    /// page continues a walk through all rows, so that chunks at the front that cannot be repaired do not
    /// hide those behind them. The pages in between begin at the front, so that a chunk that is in danger
    /// now does not wait for the walk.
    pub(super) async fn repair_page(
        &mut self,
        seats: &Seats,
        budget: u64,
    ) -> Result<bool, MetadataError> {
        let now = self.clock.monotonic();
        self.resting.retain(|_, until| *until > now);
        self.walking = !self.walking;
        let mut after = if self.walking {
            self.walked.clone()
        } else {
            Bytes::new()
        };
        for _ in 0..PAGES {
            let limit = page_size();
            let asked = GetMissingShards { limit, after };
            let page = self.page(Asked::GetMissingShards(asked)).await?;
            after = page.next;
            let listed = page
                .chunks
                .iter()
                .filter_map(|chunk| Subject::read(chunk, seats));
            let listed: Vec<Subject<'_>> = listed.collect();
            if self.walking {
                self.walked = after.clone();
                for subject in &listed {
                    self.verified
                        .refresh(subject.incarnation(), subject.suspect_total());
                }
                if after.is_empty() {
                    self.verified.end_walk();
                }
            }
            let mut bytes = 0;
            let subjects: Vec<Subject<'_>> = listed
                .into_iter()
                .filter(|subject| !self.resting.contains_key(&subject.chunk()))
                .filter(Subject::can_be_helped)
                .take_while(|subject| {
                    let has_budget = bytes < budget;
                    bytes += subject.shard_len() * subject.wanted().len() as u64;
                    has_budget
                })
                .collect();
            if !subjects.is_empty() {
                return self.repair(&subjects).await;
            }
            if after.is_empty() {
                break;
            }
        }
        Ok(false)
    }

    async fn repair(&mut self, subjects: &[Subject<'_>]) -> Result<bool, MetadataError> {
        let orders = subjects.iter().enumerate().flat_map(|(place, subject)| {
            let wanted = subject.wanted().into_iter();
            wanted.filter_map(move |shard| Some((place, subject.order(shard)?)))
        });
        let results = self
            .sender
            .send(orders.collect(), CountedShards::Written)
            .await;
        self.pacer.spend(good_bytes(&results));
        let mut good: BTreeMap<usize, BTreeSet<u8>> = BTreeMap::new();
        let (done, failed): (Vec<_>, Vec<_>) = results
            .into_iter()
            .partition(|result| result.outcome == RebuildOutcome::Good);
        for result in done {
            good.entry(result.place).or_default().insert(result.shard);
        }
        let mut bad: BTreeMap<usize, BadShards> = BTreeMap::new();
        for result in self.without_intact_parity(subjects, failed).await {
            let shards = bad.entry(result.place).or_default();
            let bit = 1_u32.checked_shl(result.shard.into()).unwrap_or(0);
            shards.all |= bit;
            if result.outcome == RebuildOutcome::Lost {
                shards.gone |= bit;
            }
        }
        let mut records = Vec::new();
        let mut clears = Vec::new();
        for (place, subject) in subjects.iter().enumerate() {
            let good = good.remove(&place).unwrap_or_default();
            for command in subject.settle(&good) {
                if let Command::RecordRepairs(record) = command {
                    records.push(record);
                } else {
                    clears.push(command);
                }
            }
            let bad = bad.remove(&place).unwrap_or_default();
            if bad.gone != 0 {
                self.mark_suspect(subject).await?;
            }
            let is_whole = good.len() == subject.wanted().len();
            if subject.row().suspect && !is_whole {
                self.verified
                    .insert(subject.incarnation(), subject.suspect_total(), bad);
            } else {
                self.verified.remove(subject.incarnation());
            }
            if !is_whole && self.resting.len() < RESTING_MAX {
                // The pause begins now, because the rebuilds may have taken longer than it lasts.
                let until = self.clock.monotonic() + REST;
                self.resting.insert(subject.chunk(), until);
            }
        }
        // A chunk whose entry is refused has changed since, and the next step finds it as it is then.
        let recorded = self.record(records).await?;
        let cleared = self.propose_all(clears).await?;
        Ok(recorded || cleared.contains(&true))
    }

    /// Leaves out the parity shards that pass their own checksums. Their orders have only failed because too few other
    /// shards are left to compute them again.
    async fn without_intact_parity(
        &self,
        subjects: &[Subject<'_>],
        mut failed: Vec<OrderResult>,
    ) -> Vec<OrderResult> {
        let mut orders = Vec::new();
        failed.retain(|result| {
            let order = subjects
                .get(result.place)
                .and_then(|subject| subject.order(result.shard));
            let is_computed =
                |order: &Rebuild| order.thorough && usize::from(order.shard) >= order.coding.data();
            let Some(mut order) = order.filter(is_computed) else {
                return true;
            };
            order.thorough = false;
            orders.push((result.place, order));
            false
        });
        failed.extend(self.sender.send(orders, CountedShards::Written).await);
        failed.retain(|result| result.outcome != RebuildOutcome::Good);
        failed
    }

    /// Records that shards are no longer missing. Returns whether any row has changed.
    async fn record(&self, records: Vec<RecordRepairs>) -> Result<bool, MetadataError> {
        let batches = records
            .chunks(limits::MISSING_CHUNKS_PER_ENTRY)
            .map(|batch| {
                let chunks = batch.to_vec();
                let command = Command::RecordRepairBatch(RecordRepairBatch { chunks });
                self.metadata.propose(0, 0, command)
            });
        let replies = try_join_all(batches).await?;
        Ok(replies.iter().any(|reply| reply.number > 0))
    }
}
