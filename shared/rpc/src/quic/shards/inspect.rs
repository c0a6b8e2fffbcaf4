//! The messages of inspections.

use cairn_model::{DiskId, limits};
use cairn_wire::storage as wire;
use cairn_wire::storage::reply::Outcome;

use super::convert;
use super::failure::unexpected;
use crate::{ChunkInspection, ShardError, StoredForm};

pub(super) fn order_to(order: &ChunkInspection) -> wire::Inspection {
    let source = |(shard, disk): &(u8, DiskId)| wire::Source {
        shard: u32::from(*shard),
        disk: convert::disk_to(*disk),
    };
    wire::Inspection {
        disk: convert::disk_to(order.disk),
        shard: Some(convert::shard_to(&order.shard)),
        epoch: order.epoch,
        sources: order.sources.iter().map(source).collect(),
    }
}

fn order_of(asked: &wire::Inspection) -> Option<ChunkInspection> {
    (asked.sources.len() <= limits::REBUILD_SOURCES_MAX).then_some(())?;
    let source = |one: &wire::Source| {
        u8::try_from(one.shard)
            .ok()
            .zip(convert::disk_of(&one.disk))
    };
    Some(ChunkInspection {
        disk: convert::disk_of(&asked.disk)?,
        shard: convert::shard_of(asked.shard.as_ref()?)?,
        epoch: asked.epoch,
        sources: asked.sources.iter().map(source).collect::<Option<_>>()?,
    })
}

/// Decodes the orders of a call, if there are not too many.
pub(super) fn orders_of(asked: &wire::Inspect) -> Option<Vec<ChunkInspection>> {
    (asked.orders.len() <= limits::SUCCESSORS_PER_ENTRY).then_some(())?;
    asked.orders.iter().map(order_of).collect()
}

pub(super) fn form_to(form: StoredForm) -> Outcome {
    Outcome::StoredForm(wire::StoredForm {
        coding: Some(form.coding.into()),
        table_digest: form.table_digest.map(convert::bytes).unwrap_or_default(),
        frame_ends: form.frame_ends,
    })
}

pub(super) fn form_of(outcome: Outcome) -> Result<StoredForm, ShardError> {
    let Outcome::StoredForm(form) = outcome else {
        return Err(unexpected());
    };
    Ok(StoredForm {
        coding: form
            .coding
            .and_then(|coding| coding.read())
            .ok_or_else(unexpected)?,
        table_digest: form.table_digest.as_ref().try_into().ok(),
        frame_ends: form.frame_ends,
    })
}
