//! The cluster row: its creation, feature level and settings.

use bytes::Bytes;
use cairn_model::format_version::{
    FEATURE_LEVEL, LEVEL_OF_GATEWAYS, LEVEL_OF_GROWTH, LEVEL_OF_ISOLATION, LEVEL_OF_ORGANISATIONS,
    LEVEL_OF_SAFE_DEFAULTS, LEVEL_OF_STAMPS,
};
use cairn_model::{Coding, TimedVersion, limits};
use cairn_wire::metadata::{
    ChangeEvent, ChangeLogLimits, ChangeRecord, InitCluster, Origin, PutSafeguards, PutSettings,
    RaiseLevel, Refusal, Reply, StorageClass,
};

use super::{
    ApplyError, Context, Stop, Transaction, changes, chunk_index, class_assignment, malformed,
    refuse,
};
use crate::keyspace::cluster::{ClusterKey, ClusterRow, LAYOUT, SettingsKey, SettingsRow};
use crate::keyspace::partition::{PartitionKey, PartitionRow};

/// The only shard group that exists so far.
pub(super) const GROUP: u32 = 1;

/// Writes the cluster row, and the first partition table if there are disks.
pub(super) fn init(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: InitCluster,
) -> Result<Reply, Stop> {
    if context.cluster.is_some() {
        return refuse(Refusal::AlreadyInitialized);
    }
    if !(1..=u32::from(u16::MAX)).contains(&command.generation) {
        return malformed("generation");
    }
    if command.cluster.len() != 16 || command.disks.iter().any(|disk| disk.disk.len() != 16) {
        return malformed("ids are 16 bytes");
    }
    if !(1..=limits::PARTITION_BITS_MAX).contains(&command.partition_bits) {
        return malformed("partition bits");
    }
    let Some(coding) = command.classes.first().and_then(coding_of) else {
        return malformed("storage class");
    };
    if command.disks.len() > limits::DISKS_MAX {
        return refuse(Refusal::TooMany);
    }
    // A cluster of several nodes is created before its disks join. `PlaceTable` writes its table.
    if !(command.disks.is_empty() && command.slots.is_empty()) {
        let disks: Vec<Bytes> = command.disks.iter().map(|disk| disk.disk.clone()).collect();
        let rows = table(&command.slots, &disks, coding, command.partition_bits)?;
        for (number, row) in (0_u32..).zip(&rows) {
            txn.put(&PartitionKey(number), row);
        }
    }
    let row = ClusterRow {
        cluster: command.cluster,
        generation: command.generation,
        group: GROUP,
        disks: command.disks,
        classes: command.classes,
        partition_bits: command.partition_bits,
        leaving: Vec::new(),
        frozen_since: 0,
        layout: LAYOUT,
        // Another build that applies this entry must write the same row, whatever level it knows.
        level: 0,
        ..ClusterRow::default()
    };
    txn.put(&ClusterKey, &row);
    Ok(Reply::default())
}

/// Reads a partition table. `slots` has one big-endian u16 index into `disks` per slot, row by row.
pub(super) fn table(
    slots: &[u8],
    disks: &[Bytes],
    coding: Coding,
    partition_bits: u32,
) -> Result<Vec<PartitionRow>, Stop> {
    let whole = slots.len().is_multiple_of(2);
    let slots: Vec<usize> = slots
        .chunks(2)
        .map(|pair| {
            pair.iter()
                .fold(0, |number, byte| (number << 8) | usize::from(*byte))
        })
        .collect();
    if slots.len() != coding.shards() << partition_bits || !whole {
        return malformed("the partition table has another size");
    }
    let mut rows = Vec::with_capacity(slots.len() / coding.shards());
    for chosen in slots.chunks(coding.shards()) {
        let mut row = PartitionRow {
            epoch: 1,
            ..PartitionRow::default()
        };
        for index in chosen {
            let Some(disk) = disks.get(*index) else {
                return malformed("the partition table names a disk that is none");
            };
            if row.current.contains(disk) {
                return malformed("two shards of a partition on one disk");
            }
            row.current.push(disk.clone());
            row.next.push(Bytes::new());
        }
        rows.push(row);
    }
    Ok(rows)
}

/// The coding of a storage class, or `None` if this build does not know it.
pub(super) fn coding_of(class: &StorageClass) -> Option<Coding> {
    class.coding?.read()
}

pub(super) fn put_settings(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutSettings,
) -> Result<Reply, Stop> {
    context.cluster()?;
    let known = txn.get(&SettingsKey)?.unwrap_or_default();
    let chosen = command.change_log.filter(|_| context.has_stamps());
    let is_valid = |chosen: ChangeLogLimits| {
        chosen.changes <= limits::CHANGES_KEPT_HIGHEST
            && chosen.age_ms <= limits::CHANGES_KEPT_LONGEST_MS
    };
    if !chosen.is_none_or(is_valid) {
        return malformed("the change log cannot keep that much");
    }
    let row = SettingsRow {
        location_constraints: command.location_constraints,
        extra: command.extra,
        change_log: chosen.or(known.change_log),
        safeguards: known.safeguards,
    };
    store_settings(txn, context, &row, command.origin.as_ref())
}

/// Changes the safeguards that the command names, and leaves all other settings as they are.
pub(super) fn put_safeguards(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutSafeguards,
) -> Result<Reply, Stop> {
    context.cluster()?;
    let mut row = txn.get(&SettingsKey)?.unwrap_or_default();
    let safeguards = row.safeguards.get_or_insert_default();
    if let Some(encrypts) = command.encrypts {
        safeguards.encrypts = encrypts;
    }
    if let Some(key) = command.copied_master_key {
        if key.len() != limits::MASTER_KEY_CHECK_LEN {
            return malformed("the check value of the master key has a wrong length");
        }
        safeguards.copied_master_key = key;
    }
    store_settings(txn, context, &row, command.origin.as_ref())
}

fn store_settings(
    txn: &mut Transaction<'_>,
    context: &Context,
    row: &SettingsRow,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    txn.put(&SettingsKey, row);
    let record = ChangeRecord {
        event: ChangeEvent::SettingsChanged.into(),
        ..ChangeRecord::default()
    };
    changes::log_administration(txn, context, None, record, origin)?;
    Ok(Reply::default())
}

/// Raises the feature level of the cluster. It never falls.
///
/// From [`LEVEL_OF_GATEWAYS`] on, the leader must have checked the gateway of every open session.
/// Which level each one knows is not in the rows, so the command names the last session that was
/// checked.
pub(super) fn raise_level(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RaiseLevel,
) -> Result<Reply, Stop> {
    let row = context.cluster()?;
    if command.level > FEATURE_LEVEL {
        return Err(ApplyError::Outdated(command.level).into());
    }
    if command.level > row.level {
        let level = command.level;
        if level >= LEVEL_OF_GATEWAYS && command.last_session != txn.counters().session {
            let why = "a session began after the last one whose gateway was checked";
            return Err(Stop::Refused(Refusal::TooSoon, why.to_owned()));
        }
        let mut row = row.clone();
        if !row.has_level(LEVEL_OF_STAMPS) && level >= LEVEL_OF_STAMPS {
            begin_stamps(&mut row, command.site)?;
        }
        if !row.has_level(LEVEL_OF_GROWTH) && level >= LEVEL_OF_GROWTH {
            row.is_indexing = chunk_index::has_chunks(txn)?;
        }
        if !row.has_level(LEVEL_OF_ORGANISATIONS) && level >= LEVEL_OF_ORGANISATIONS {
            row.uncounted_uploads_from = super::open_uploads::first_uncounted(txn)?;
        }
        if !row.has_level(LEVEL_OF_SAFE_DEFAULTS) && level >= LEVEL_OF_SAFE_DEFAULTS {
            super::history_gaps::begin_seeding(txn, context)?;
            row.annotation_names_from = super::annotation_names::version_after(txn, &[])?;
        }
        let learns_classes = !row.has_level(LEVEL_OF_ISOLATION) && level >= LEVEL_OF_ISOLATION;
        row.level = level;
        // Earlier levels have left chunks without the coding of their class.
        if learns_classes && row.classes.len() > 1 {
            class_assignment::begin_search(txn, context, &mut row)?;
        }
        txn.put(&ClusterKey, &row);
    }
    Ok(Reply::default())
}

/// The highest generation in versions that sort before all [`TimedVersion`]s.
const COUNTED_GENERATION_MAX: u32 = 0x7fff;

/// Gives the cluster its site number before the first row version that contains one.
fn begin_stamps(row: &mut ClusterRow, site: u32) -> Result<(), Stop> {
    if row.generation > COUNTED_GENERATION_MAX {
        let why = format!("the generation is above {COUNTED_GENERATION_MAX}");
        return Err(Stop::Refused(Refusal::TooMany, why));
    }
    row.site = checked_site(site)?;
    Ok(())
}

/// The number of a site in a command, which its sender has drawn.
pub(super) fn checked_site(site: u32) -> Result<u32, Stop> {
    match site {
        1..=TimedVersion::SITE_MAX => Ok(site),
        _ => malformed("number of a site"),
    }
}
