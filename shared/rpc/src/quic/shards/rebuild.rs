//! Rebuilds of shards on another node. A rebuild may take minutes. The node therefore sends signs
//! of life, and the caller's timeout applies only to the time between them.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_model::{ChunkId, DiskId, limits};
use cairn_wire::storage as wire;
use cairn_wire::storage::reply::Outcome;
use cairn_wire::storage::request::Call as RequestCall;
use cairn_world::Clock;

use super::client::{ShardClient, outcome, result_of};
use super::failure::unexpected;
use super::server::{answer, reply_to};
use super::{convert, inspect};
use crate::quic::dispatch::{Abort, ServerCall};
use crate::quic::tuning;
use crate::{ChunkInspection, Rebuild, Rebuilt, ShardError, ShardRebuild, StoredForm};

fn order_to(order: &Rebuild) -> wire::Rebuild {
    let source = |(shard, disk): &(u8, DiskId)| wire::Source {
        shard: u32::from(*shard),
        disk: convert::disk_to(*disk),
    };
    wire::Rebuild {
        chunk: convert::bytes(order.chunk.to_bytes()),
        incarnation: convert::bytes(order.incarnation.to_bytes()),
        coding: Some(order.coding.into()),
        chunk_length: order.chunk_len,
        table_digest: convert::bytes(order.table_digest),
        shard: u32::from(order.shard),
        disk: convert::disk_to(order.disk),
        epoch: order.epoch,
        sources: order.sources.iter().map(source).collect(),
        thorough: order.thorough,
    }
}

/// Decodes an order. Validates the shard numbers, the length of the chunk and the number of
/// sources.
fn order_of(requested: &wire::Rebuild) -> Option<Rebuild> {
    let coding = requested.coding?.read()?;
    let shard_of = |shard: u32| {
        let shard = u8::try_from(shard).ok()?;
        (usize::from(shard) < coding.shards()).then_some(shard)
    };
    let source =
        |source: &wire::Source| Some((shard_of(source.shard)?, convert::disk_of(&source.disk)?));
    let length = 1..=limits::CHUNK_LEN_MAX;
    let fits = length.contains(&requested.chunk_length)
        && requested.sources.len() <= limits::REBUILD_SOURCES_MAX;
    fits.then_some(())?;
    Some(Rebuild {
        chunk: ChunkId::from_bytes(&requested.chunk)?,
        incarnation: convert::stamp_of(&requested.incarnation)?,
        coding,
        chunk_len: requested.chunk_length,
        table_digest: requested.table_digest.as_ref().try_into().ok()?,
        shard: shard_of(requested.shard)?,
        disk: convert::disk_of(&requested.disk)?,
        epoch: requested.epoch,
        sources: requested
            .sources
            .iter()
            .map(source)
            .collect::<Option<_>>()?,
        thorough: requested.thorough,
    })
}

/// Decodes the orders of a batch, if there are not too many.
pub(super) fn orders_of(requested: &wire::RebuildBatch) -> Option<Vec<Rebuild>> {
    (requested.orders.len() <= limits::REBUILD_BATCH_MAX).then_some(())?;
    requested.orders.iter().map(order_of).collect()
}

fn manner_to(rebuilt: Rebuilt) -> wire::Rebuilt {
    let manner = match rebuilt {
        Rebuilt::Found => wire::Manner::Found,
        Rebuilt::Written => wire::Manner::Written,
    };
    wire::Rebuilt {
        manner: manner.into(),
    }
}

fn manner_of(rebuilt: &wire::Rebuilt) -> Option<Rebuilt> {
    match rebuilt.manner() {
        wire::Manner::Found => Some(Rebuilt::Found),
        wire::Manner::Written => Some(Rebuilt::Written),
        wire::Manner::Unknown => None,
    }
}

fn outcome_to(rebuilt: Rebuilt) -> Outcome {
    Outcome::Rebuilt(manner_to(rebuilt))
}

fn rebuilt_of(outcome: Outcome) -> Result<Rebuilt, ShardError> {
    match outcome {
        Outcome::Rebuilt(done) => manner_of(&done).ok_or_else(unexpected),
        _ => Err(unexpected()),
    }
}

/// The service that carries out rebuilds in this process.
#[derive(Debug)]
pub(super) struct Rebuilds {
    pub(super) rebuild: Arc<dyn ShardRebuild>,
    pub(super) clock: Arc<dyn Clock>,
}

impl Rebuilds {
    /// Carries out a batch of orders and periodically sends signs of life.
    pub(super) async fn carry_out_batch(
        &self,
        orders: Vec<Rebuild>,
        call: &mut ServerCall,
    ) -> Result<(), Abort> {
        let work = self.rebuild.rebuild_batch(orders);
        let outcomes = self.at_work(work, call).await?.into_iter();
        let replies = outcomes.map(|outcome| reply_to(outcome.map(outcome_to)));
        let replies = replies.collect();
        answer(
            call,
            Ok(Outcome::BatchRebuilt(wire::BatchRebuilt { replies })),
        )
        .await
    }

    /// Inspects incarnations and periodically sends signs of life.
    pub(super) async fn inspect(
        &self,
        orders: Vec<ChunkInspection>,
        call: &mut ServerCall,
    ) -> Result<(), Abort> {
        let forms = self.at_work(self.rebuild.inspect(orders), call).await?;
        let replies = forms
            .into_iter()
            .map(|form| reply_to(form.map(inspect::form_to)));
        let batch = wire::BatchRebuilt {
            replies: replies.collect(),
        };
        answer(call, Ok(Outcome::BatchRebuilt(batch))).await
    }

    async fn at_work<T>(
        &self,
        mut work: impl Future<Output = T> + Unpin,
        call: &mut ServerCall,
    ) -> Result<T, Abort> {
        loop {
            tokio::select! {
                biased;
                outcome = &mut work => return Ok(outcome),
                () = self.clock.sleep(tuning::SIGN_OF_LIFE) => {
                    answer(call, Ok(Outcome::AtWork(wire::AtWork {}))).await?;
                }
            }
        }
    }
}

impl ShardClient {
    /// Sends a request, and returns the first answer that is no sign of life.
    async fn await_work(&self, requested: RequestCall) -> Result<Outcome, ShardError> {
        let mut call = self.ask(requested).await?;
        call.finish();
        loop {
            match outcome(&mut call).await? {
                Outcome::AtWork(_) => call.until(self.peer.deadline(self.timeout)),
                outcome => return Ok(outcome),
            }
        }
    }
}

#[boxed]
impl ShardRebuild for ShardClient {
    async fn rebuild(&self, order: Rebuild) -> Result<Rebuilt, ShardError> {
        let outcome = self.rebuild_batch(vec![order]).await.pop();
        outcome.unwrap_or_else(|| Err(unexpected()))
    }

    async fn rebuild_batch(&self, orders: Vec<Rebuild>) -> Vec<Result<Rebuilt, ShardError>> {
        let requested = RequestCall::RebuildBatch(wire::RebuildBatch {
            orders: orders.iter().map(order_to).collect(),
        });
        match self.await_work(requested).await {
            Ok(Outcome::BatchRebuilt(batch)) if batch.replies.len() == orders.len() => {
                let replies = batch.replies.into_iter();
                replies.map(|reply| rebuilt_of(result_of(reply)?)).collect()
            }
            Ok(_) => vec![Err(unexpected()); orders.len()],
            Err(error) => vec![Err(error); orders.len()],
        }
    }

    async fn inspect(&self, orders: Vec<ChunkInspection>) -> Vec<Result<StoredForm, ShardError>> {
        let requested = RequestCall::Inspect(wire::Inspect {
            orders: orders.iter().map(inspect::order_to).collect(),
        });
        match self.await_work(requested).await {
            Ok(Outcome::BatchRebuilt(batch)) if batch.replies.len() == orders.len() => {
                let replies = batch.replies.into_iter();
                replies
                    .map(|reply| inspect::form_of(result_of(reply)?))
                    .collect()
            }
            Ok(_) => vec![Err(unexpected()); orders.len()],
            Err(error) => vec![Err(error); orders.len()],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_model::{Coding, DomainId, Incarnation, SessionId, Sha256};
    use proptest::collection::vec;
    use proptest::prelude::*;
    use prost::Message as _;

    fn order(shard: u8, sources: Vec<(u8, DiskId)>) -> Rebuild {
        Rebuild {
            chunk: ChunkId {
                domain: DomainId(7),
                sha256: Sha256([3; 32]),
            },
            incarnation: Incarnation {
                group: 1,
                generation: 2,
                session: SessionId(3),
                counter: 4,
            },
            coding: Coding::new(4, 2).unwrap(),
            chunk_len: 9_000_000,
            table_digest: [5; 16],
            shard,
            disk: DiskId([6; 16]),
            epoch: 77,
            sources,
            thorough: false,
        }
    }

    fn sent(message: &wire::Rebuild) -> wire::Rebuild {
        wire::Rebuild::decode(message.encode_to_vec().as_slice()).unwrap()
    }

    proptest! {
        #[test]
        fn orders_round_trip(
            k in 1_u8..=16, m in 0_u8..=8, chunk_len in 1..=limits::CHUNK_LEN_MAX,
            pick: prop::sample::Index, thorough: bool, numbers: (u64, [u8; 16], [u8; 16], [u8; 32]),
            sources in vec((any::<prop::sample::Index>(), any::<[u8; 16]>()), 0..40),
        ) {
            let coding = Coding::new(k, m).unwrap();
            let shard = |pick: prop::sample::Index| pick.index(coding.shards()) as u8;
            let (epoch, disk, table_digest, digest) = numbers;
            let sources = sources.into_iter().map(|(pick, disk)| (shard(pick), DiskId(disk)));
            let order = Rebuild {
                chunk: ChunkId { domain: DomainId(epoch), sha256: Sha256(digest) },
                coding, chunk_len, table_digest, epoch, thorough,
                disk: DiskId(disk),
                ..order(shard(pick), sources.collect())
            };
            prop_assert_eq!(order_of(&sent(&order_to(&order))), Some(order));
        }

        #[test]
        fn any_bytes_are_an_order_or_refused(bytes in vec(any::<u8>(), 0..200)) {
            let _ = wire::Rebuild::decode(bytes.as_slice()).map(|message| order_of(&message));
            let _ = wire::Rebuilt::decode(bytes.as_slice()).map(|message| manner_of(&message));
        }
    }

    #[test]
    fn rebuild_results_round_trip_and_an_unknown_one_is_no_answer() {
        for rebuilt in [Rebuilt::Found, Rebuilt::Written] {
            assert_eq!(manner_of(&manner_to(rebuilt)), Some(rebuilt));
        }
        for manner in [0, 3, -1] {
            assert_eq!(manner_of(&wire::Rebuilt { manner }), None);
        }
    }

    #[test]
    fn refuses_orders_that_cannot_be() {
        let good = order_to(&order(5, vec![(0, DiskId([1; 16]))]));
        assert!(order_of(&good).is_some());
        type Change = fn(&mut wire::Rebuild);
        let changes: [Change; 13] = [
            |order| order.shard = 6,
            |order| order.shard = 256,
            |order| order.coding = None,
            |order| order.coding.as_mut().unwrap().data = 0,
            |order| order.chunk_length = 0,
            |order| order.chunk_length = limits::CHUNK_LEN_MAX + 1,
            |order| order.table_digest = vec![1; 15].into(),
            |order| order.chunk = vec![1; 41].into(),
            |order| order.incarnation = vec![1; 15].into(),
            |order| order.disk = vec![].into(),
            |order| order.sources[0].shard = 6,
            |order| order.sources[0].disk = vec![1; 17].into(),
            |order| {
                let source = order.sources[0].clone();
                order.sources = vec![source; limits::REBUILD_SOURCES_MAX + 1];
            },
        ];
        for (number, change) in changes.into_iter().enumerate() {
            let mut bad = good.clone();
            change(&mut bad);
            assert_eq!(order_of(&bad), None, "change {number}");
        }
    }
}
