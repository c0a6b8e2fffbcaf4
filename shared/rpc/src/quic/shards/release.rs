//! The calls about stray shards, on both sides.

use cairn_boxed::boxed;
use cairn_model::{DiskId, Incarnation, limits};
use cairn_wire::storage as wire;
use cairn_wire::storage::reply::Outcome;
use cairn_wire::storage::request::Call as RequestCall;

use super::client::ShardClient;
use super::convert;
use super::failure::unexpected;
use crate::{DiskSlots, ReleasedShard, ShardError, ShardFound, ShardRelease, StrayPage};

/// The answer to a call, or `None` if the request is malformed.
type Served = Option<Result<Outcome, ShardError>>;

pub(super) async fn list_strays(service: &dyn ShardRelease, asked: wire::ListStrays) -> Served {
    let disk = convert::disk_of(&asked.disk)?;
    let after = convert::place_of(asked.after.as_ref())?;
    let slots = DiskSlots::from_bytes(asked.pools, asked.slots)?;
    let page = service.strays(disk, slots, after).await;
    Some(page.map(|page| {
        Outcome::Strays(wire::Strays {
            found: Some(convert::found_to(&page.shards)),
            next: page.next.map(convert::place_to),
        })
    }))
}

pub(super) async fn find(service: &dyn ShardRelease, asked: wire::Find) -> Served {
    let disk = convert::disk_of(&asked.disk)?;
    let shards = asked.shards.iter().map(convert::shard_of);
    let shards = within_limit(shards.collect())?;
    let found = service.find(disk, shards).await;
    Some(found.map(|found| Outcome::Found(convert::found_to(&found))))
}

pub(super) async fn release(service: &dyn ShardRelease, asked: wire::Release) -> Served {
    let disk = convert::disk_of(&asked.disk)?;
    let generation = u16::try_from(asked.generation).ok()?;
    let released = |one: &wire::ReleasedShard| {
        Some(ReleasedShard {
            shard: convert::shard_of(one.shard.as_ref()?)?,
            epoch: one.epoch,
        })
    };
    let shards = within_limit(asked.shards.iter().map(released).collect())?;
    let done = service.release(disk, generation, shards).await;
    Some(done.map(|()| Outcome::Deleted(wire::Deleted {})))
}

fn within_limit<T>(items: Option<Vec<T>>) -> Option<Vec<T>> {
    items.filter(|items| items.len() <= limits::RPC_STRAYS_MAX)
}

#[boxed]
impl ShardRelease for ShardClient {
    async fn strays(
        &self,
        disk: DiskId,
        slots: DiskSlots,
        after: Option<(Incarnation, u8)>,
    ) -> Result<StrayPage, ShardError> {
        let asked = RequestCall::ListStrays(wire::ListStrays {
            disk: convert::disk_to(disk),
            after: after.map(convert::place_to),
            pools: slots.pools,
            slots: slots.slots,
        });
        let Outcome::Strays(page) = self.exchange(asked).await? else {
            return Err(unexpected());
        };
        let shards = convert::found_of(&page.found.unwrap_or_default());
        Ok(StrayPage {
            shards: within_limit(shards).ok_or_else(unexpected)?,
            next: convert::place_of(page.next.as_ref()).ok_or_else(unexpected)?,
        })
    }

    async fn find(
        &self,
        disk: DiskId,
        shards: Vec<ShardFound>,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let asked = RequestCall::Find(wire::Find {
            disk: convert::disk_to(disk),
            shards: shards.iter().map(convert::shard_to).collect(),
        });
        let Outcome::Found(found) = self.exchange(asked).await? else {
            return Err(unexpected());
        };
        within_limit(convert::found_of(&found)).ok_or_else(unexpected)
    }

    async fn release(
        &self,
        disk: DiskId,
        generation: u16,
        shards: Vec<ReleasedShard>,
    ) -> Result<(), ShardError> {
        let released = |one: &ReleasedShard| wire::ReleasedShard {
            shard: Some(convert::shard_to(&one.shard)),
            epoch: one.epoch,
        };
        let asked = RequestCall::Release(wire::Release {
            disk: convert::disk_to(disk),
            generation: generation.into(),
            shards: shards.iter().map(released).collect(),
        });
        match self.exchange(asked).await? {
            Outcome::Deleted(_) => Ok(()),
            _ => Err(unexpected()),
        }
    }
}
