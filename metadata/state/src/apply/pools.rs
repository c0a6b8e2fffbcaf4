//! The life of a pool.
//!
//! ```text
//!   SetCoding ──> in use ──SetCoding──> given up ──ClosePool──> closed ──DropPool──> gone
//!                    ▲                     │ its chunks are       │ its old shards are read and deleted
//!                    └──────SetCoding──────┘ recoded
//! ```
//!
//! A pool that is given up still accepts uploads, because gateways learn of the change a little later.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_ISOLATION;
use cairn_model::incarnation::partition_number;
use cairn_model::planted::{Bug, planted};
use cairn_model::{Coding, DomainLevel, limits};
use cairn_wire::jobs::CODING_CHANGE;
use cairn_wire::metadata::{
    ChangeEvent, ChangeRecord, Disk, Pool, PoolRule, PoolUse, RecoverPool, Refusal, Reply,
    SetCoding, StorageClass,
};
use cairn_wire::pools::{PoolSet, STANDARD};

use super::{
    Context, Stop, Transaction, changes, class_assignment, cluster, generation, jobs, malformed,
    refuse, sessions,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::chunk_index::TotalKey;
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::condemned::CondemnedKey;
use crate::keyspace::partition::{PartitionKey, PartitionRow};

/// Gives a storage class another coding or rule, or lets it follow `STANDARD` again.
pub(super) fn set_coding(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &SetCoding,
) -> Result<Reply, Stop> {
    // The disks may have shards of pools that the restored rows do not know yet.
    generation::require_thawed(context)?;
    let mut row = context.cluster()?.clone();
    let name = &command.storage_class;
    let is_name = (1..=limits::STORAGE_CLASS_LEN_MAX).contains(&name.len());
    if !is_name || (name == STANDARD && command.coding.is_none()) {
        return malformed("the name of a storage class");
    }
    if !row.is_indexed() {
        return refuse(Refusal::TooSoon);
    }
    let placed = txn.scan::<PartitionKey>(&[PartitionKey::PREFIX], 1)?;
    if placed.is_empty() {
        found(txn, row, command)?;
        return log_change(txn, context, command);
    }
    row.pools = PoolSet::new(&row.classes, &row.pools).all().to_vec();
    let mut is_placed = command.coding.is_none();
    for pool in row.pools.iter_mut().filter(|pool| !pool.is_closed) {
        for one in pool
            .uses
            .iter_mut()
            .filter(|one| one.storage_class == *name)
        {
            if !one.is_given_up {
                pool.session = txn.counters().session;
            }
            let fits = !is_placed && one.coding == command.coding && pool.rule == command.rule;
            one.is_given_up = !fits;
            is_placed |= fits;
        }
    }
    if !is_placed {
        add(txn, &mut row, command)?;
    }
    name_class(&mut row, command)?;
    class_assignment::require_search(&mut row);
    row.coding_changes += 1;
    txn.put(&ClusterKey, &row);
    jobs::wake(txn, context, CODING_CHANGE)?;
    log_change(txn, context, command)
}

fn log_change(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &SetCoding,
) -> Result<Reply, Stop> {
    let record = ChangeRecord {
        event: ChangeEvent::StorageClassChanged.into(),
        name: command.storage_class.clone(),
        ..ChangeRecord::default()
    };
    changes::log_administration(txn, context, None, record, command.origin.as_ref())?;
    Ok(Reply::default())
}

/// Gives a cluster that waits for disks another first coding, and its first table. No chunk exists yet.
fn found(txn: &mut Transaction<'_>, mut row: ClusterRow, command: &SetCoding) -> Result<(), Stop> {
    let is_only_class = command.storage_class == STANDARD && row.classes.len() == 1;
    if !row.has_level(LEVEL_OF_ISOLATION) || !is_only_class {
        return refuse(Refusal::TooSoon);
    }
    let coding = command.coding.and_then(|coding| coding.read());
    let Some((coding, rule)) = coding.zip(command.rule.clone()) else {
        return malformed("the coding or the rule of a pool");
    };
    let members = row.disks.iter().map(|member| &member.disk);
    if !command.disks.iter().eq(members) {
        return refuse(Refusal::RowChanged);
    }
    let rows = cluster::table(&command.slots, &command.disks, coding, row.partition_bits)?;
    name_class(&mut row, command)?;
    set_first_rule(&mut row, rule, coding, &rows)?;
    txn.put(&ClusterKey, &row);
    for (number, placed) in (0_u32..).zip(&rows) {
        txn.put(&PartitionKey(number), placed);
    }
    Ok(())
}

/// The rule of pool 0 in a cluster that stores no pools.
pub(super) fn first_rule(row: &ClusterRow) -> PoolRule {
    let pools = PoolSet::new(&row.classes, &[]);
    pools.rule(0).cloned().unwrap_or_default()
}

/// Checks the first table against its rule. Pool 0 is stored only if the storage classes do not imply its rule.
pub(super) fn set_first_rule(
    row: &mut ClusterRow,
    rule: PoolRule,
    coding: Coding,
    table: &[PartitionRow],
) -> Result<(), Stop> {
    check_spread(row, &rule, coding, table)?;
    if rule != first_rule(row) {
        row.pools = PoolSet::new(&row.classes, &[]).all().to_vec();
        if let Some(pool) = row.pools.first_mut() {
            pool.rule = Some(rule);
        }
    }
    Ok(())
}

/// Puts the new coding into the list of the classes.
fn name_class(row: &mut ClusterRow, command: &SetCoding) -> Result<(), Stop> {
    let class = StorageClass {
        name: command.storage_class.clone(),
        coding: command.coding,
        domain: command.rule.clone().unwrap_or_default().domain,
    };
    if let Some(first) = row.classes.first_mut().filter(|_| class.name == STANDARD) {
        *first = class;
        return Ok(());
    }
    row.classes.retain(|other| other.name != class.name);
    row.classes.extend(class.coding.is_some().then_some(class));
    if row.classes.len() > limits::STORAGE_CLASSES_MAX {
        return refuse(Refusal::TooMany);
    }
    Ok(())
}

/// Creates the pool that a command describes.
fn add(txn: &mut Transaction<'_>, row: &mut ClusterRow, command: &SetCoding) -> Result<(), Stop> {
    let coding = command.coding.and_then(|coding| coding.read());
    let Some((coding, rule)) = coding.zip(command.rule.as_ref()) else {
        return malformed("the coding or the rule of a pool");
    };
    if !command
        .disks
        .iter()
        .eq(row.disks.iter().map(|member| &member.disk))
    {
        return refuse(Refusal::RowChanged);
    }
    let widths = row
        .pools
        .iter()
        .filter_map(|pool| pool.uses.first()?.coding?.read());
    let width: usize = widths.chain([coding]).map(Coding::shards).sum();
    // Numbers take turns, so that a process with an old view hardly ever meets another pool under the same one.
    let numbers = (1..=u8::MAX)
        .cycle()
        .skip(usize::try_from(row.coding_changes % 255).unwrap_or(0));
    let is_free = |number: &u8| row.pools.iter().all(|pool| pool.id() != *number);
    let has_room = row.pools.len() < limits::POOLS_MAX
        && width << row.partition_bits <= limits::POOL_SLOTS_MAX;
    let Some(number) = numbers.take(255).find(is_free).filter(|_| has_room) else {
        return refuse(Refusal::TooMany);
    };
    let rows = cluster::table(&command.slots, &command.disks, coding, row.partition_bits)?;
    check_spread(row, rule, coding, &rows)?;
    let epoch = next_epoch(txn);
    for (partition, mut placed) in (partition_number(number, 0)..).zip(rows) {
        placed.epoch = epoch;
        placed.told_from = epoch;
        txn.put(&PartitionKey(partition), &placed);
    }
    row.pools.push(Pool {
        number: number.into(),
        rule: Some(rule.clone()),
        uses: vec![PoolUse {
            storage_class: command.storage_class.clone(),
            coding: command.coding,
            is_given_up: false,
        }],
        ..Pool::default()
    });
    Ok(())
}

/// Prepares a pool for the [successors](super::successors) that were found after a restore.
pub(super) fn recover(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RecoverPool,
) -> Result<Reply, Stop> {
    let mut row = context.cluster()?.clone();
    let found = command.found.clone().unwrap_or_default();
    let name = &found.storage_class;
    let is_sound =
        found.rule.is_some() && (1..=limits::STORAGE_CLASS_LEN_MAX).contains(&name.len());
    let coding = found
        .coding
        .and_then(|coding| coding.read())
        .filter(|_| is_sound);
    let Some((coding, number)) = coding.zip(u8::try_from(command.pool).ok()) else {
        return malformed("the number, class, coding or rule of a pool");
    };
    let is_same = found
        .disks
        .iter()
        .eq(row.disks.iter().map(|member| &member.disk));
    if command.generation != row.generation || !row.is_indexed() || !is_same {
        return refuse(Refusal::RowChanged);
    }
    row.pools = PoolSet::new(&row.classes, &row.pools).all().to_vec();
    if row.pools.iter().all(|pool| pool.id() != number) {
        row.pools.push(Pool {
            number: command.pool,
            rule: found.rule.clone(),
            ..Pool::default()
        });
    }
    let mut width = 0;
    for pool in &mut row.pools {
        let is_found = pool.id() == number;
        let fits =
            |one: &PoolUse| is_found && one.storage_class == *name && one.coding == found.coding;
        if is_found && !pool.uses.iter().any(fits) {
            pool.uses.push(PoolUse {
                storage_class: name.clone(),
                coding: found.coding,
                is_given_up: true,
            });
        }
        pool.is_closed &= !is_found;
        for one in pool
            .uses
            .iter_mut()
            .filter(|one| command.is_current && one.storage_class == *name)
        {
            one.is_given_up = !fits(one);
            pool.session = txn.counters().session;
        }
        let widths = pool.uses.iter().filter_map(|one| one.coding?.read());
        width += widths.map(Coding::shards).max().unwrap_or(0);
    }
    if row.pools.len() > limits::POOLS_MAX || width << row.partition_bits > limits::POOL_SLOTS_MAX {
        return refuse(Refusal::TooMany);
    }
    if command.is_current {
        name_class(&mut row, &found)?;
    }
    widen(
        txn,
        number,
        cluster::table(&found.slots, &found.disks, coding, row.partition_bits)?,
    )?;
    row.coding_changes += 1;
    txn.put(&ClusterKey, &row);
    jobs::wake(txn, context, CODING_CHANGE)?;
    Ok(Reply::default())
}

/// Gives the partitions of a pool the slots of `table` that they lack. The table follows the shards, so it may break the
/// rule of the pool until slots have moved.
fn widen(txn: &mut Transaction<'_>, pool: u8, table: Vec<PartitionRow>) -> Result<(), Stop> {
    let epoch = next_epoch(txn);
    for (partition, wide) in (partition_number(pool, 0)..).zip(table) {
        let key = PartitionKey(partition);
        let mut row = txn.get(&key)?.unwrap_or(PartitionRow {
            told_from: epoch,
            ..PartitionRow::default()
        });
        for disk in wide.current.into_iter().skip(row.current.len()) {
            if row.current.contains(&disk) || row.next.contains(&disk) {
                return refuse(Refusal::RowChanged);
            }
            row.releases.retain(|release| release.disk != disk);
            row.current.push(disk);
            row.next.push(Bytes::new());
        }
        row.epoch = epoch;
        txn.put(&key, &row);
    }
    Ok(())
}

/// Checks that no failure domain has more shards of a chunk than the rule allows, or than the chunk can lose.
fn check_spread(
    cluster: &ClusterRow,
    rule: &PoolRule,
    coding: Coding,
    rows: &[PartitionRow],
) -> Result<(), Stop> {
    let is_beside: fn(&Disk, &Disk) -> bool = match rule.level() {
        Some(DomainLevel::Disk) if rule.most_shards() == 1 => return Ok(()),
        Some(DomainLevel::Node) => |a, b| a.node == b.node,
        Some(DomainLevel::Zone) => |a, b| a.zone == b.zone,
        Some(DomainLevel::Disk) | None => return malformed("the failure domain"),
    };
    let members: BTreeMap<_, _> = cluster.disks.iter().map(|one| (&one.disk, one)).collect();
    let is_crowded = |row: &PartitionRow| {
        let disks: Vec<&Disk> = row
            .current
            .iter()
            .filter_map(|disk| members.get(disk).copied())
            .collect();
        let beside = |one: &Disk| disks.iter().filter(|other| is_beside(one, other)).count();
        disks.iter().any(|one| beside(one) > rule.most_shards())
            && !planted(Bug::TooManyShardsInDomain)
    };
    if rule.most_shards() > coding.parity().max(1) || rows.iter().any(is_crowded) {
        return malformed("too many shards in one failure domain");
    }
    Ok(())
}

/// An epoch above those of all rows that ever existed. The first table has the epoch 1 without counting it.
fn next_epoch(txn: &mut Transaction<'_>) -> u64 {
    let epoch = txn.counters().table_epoch.max(1) + 1;
    txn.counters_mut().table_epoch = epoch;
    epoch
}

/// A pool that is given up and has no live chunk, once the sessions have ended that were open at its last step.
fn idle<'a>(
    txn: &Transaction<'_>,
    row: &'a mut ClusterRow,
    number: u32,
) -> Result<&'a mut Pool, Stop> {
    let pool = row.pools.iter_mut().find(|pool| pool.number == number);
    let Some(pool) = pool.filter(|pool| pool.is_given_up()) else {
        return refuse(Refusal::RowChanged);
    };
    if planted(Bug::PoolDroppedEarly) {
        return Ok(pool);
    }
    if !txn
        .scan::<TotalKey>(&[TotalKey::PREFIX, pool.id()], 1)?
        .is_empty()
    {
        return refuse(Refusal::InUse);
    }
    if sessions::oldest_open(txn)?.is_some_and(|open| open <= pool.session) {
        return refuse(Refusal::TooSoon);
    }
    Ok(pool)
}

/// Closes a pool, so that it gets no further chunk.
pub(super) fn close(
    txn: &mut Transaction<'_>,
    context: &Context,
    number: u32,
) -> Result<Reply, Stop> {
    generation::require_thawed(context)?;
    let mut row = context.cluster()?.clone();
    let pool = idle(txn, &mut row, number)?;
    if !pool.is_closed {
        pool.is_closed = true;
        pool.session = txn.counters().session;
        txn.put(&ClusterKey, &row);
    }
    Ok(Reply::default())
}

/// Removes a closed pool and its table.
pub(super) fn remove(
    txn: &mut Transaction<'_>,
    context: &Context,
    number: u32,
) -> Result<Reply, Stop> {
    generation::require_thawed(context)?;
    let mut row = context.cluster()?.clone();
    let pool = idle(txn, &mut row, number)?.clone();
    // Its last incarnation was condemned before it was closed. Readers and deletions need the table to find the shards.
    let condemned = txn.scan::<CondemnedKey>(&[CondemnedKey::PREFIX], 1)?;
    let is_needed = condemned.iter().any(|(key, _)| key.epoch <= pool.session);
    if !pool.is_closed || (is_needed && !planted(Bug::PoolDroppedEarly)) {
        return refuse(Refusal::TooSoon);
    }
    for index in 0..1 << row.partition_bits {
        txn.delete(&PartitionKey(partition_number(pool.id(), index)));
    }
    row.pools.retain(|other| other.number != number);
    // Nodes and the planner rely on the highest epoch of the rows, which must not fall.
    let key = PartitionKey(partition_number(row.pools.first().map_or(0, Pool::id), 0));
    if let Some(mut staying) = txn.get(&key)? {
        staying.epoch = next_epoch(txn);
        txn.put(&key, &staying);
    }
    txn.put(&ClusterKey, &row);
    Ok(Reply::default())
}
