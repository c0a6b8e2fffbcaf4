//! Plans, protection and moves in a cluster with several pools and kinds of disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::Coding;
use cairn_model::incarnation::{partition_number, pool_of};
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey, TotalRow};
use cairn_state::keyspace::due_chunk::DueTotalKey;
use cairn_wire::metadata::{
    DiskKind, DiskRoom, KindOfDisk, PartitionRow, PlanCoding, Pool, PoolUse, RecodingState,
};
use cairn_wire::pools::STANDARD;

use super::coding_plan::PlanFacts;
use super::moves::tests::{bytes, cluster, id, lose, seats};
use super::moves::{self, StoreFill};
use super::protection::{DataState, ProtectionFacts};
use super::recoding_room::record_bytes;
use super::recoding_state::RecodingFacts;
use super::slot_sizes::SlotSizes;
use crate::disk_health::DiskHealth;
use crate::replica::ReportedRoom;

const MIB: u64 = 1 << 20;
const DISK: u64 = 900 * MIB;

/// Three nodes with an SSD and three hard disks each. The SSDs are the disks 1 to 3, and have all slots of the coding 2+1.
fn store() -> PlanFacts {
    let mut cluster = cluster(4, 12);
    cluster.is_indexed = true;
    cluster.rooms.clear();
    for (at, member) in (0..).zip(&mut cluster.disks) {
        member.node = at % 3 + 1;
        let kind = if at < 3 { DiskKind::Ssd } else { DiskKind::Hdd };
        cluster.kinds.push(KindOfDisk {
            disk: member.disk.clone(),
            kind: kind.into(),
        });
        cluster.rooms.push(DiskRoom {
            disk: member.disk.clone(),
            usable: DISK,
        });
    }
    let health = (1..=12).map(|name| (id(name), DiskHealth::Ready { free: Some(DISK) }));
    PlanFacts {
        cluster,
        totals: Vec::new(),
        health: health.collect(),
        recoding: Default::default(),
    }
}

fn asked(class: &str, coding: &str, kind: DiskKind) -> PlanCoding {
    PlanCoding {
        storage_class: class.into(),
        coding: Some(Coding::parse(coding).unwrap().into()),
        kind: Some(kind.into()),
        ..PlanCoding::default()
    }
}

fn standard(coding: &str) -> PlanCoding {
    asked(STANDARD, coding, DiskKind::Any)
}

/// Adds the pool of a plan, with the next number.
fn set(facts: &mut PlanFacts, asked: &PlanCoding) {
    let command = facts.answer(asked).command.unwrap();
    let cluster = &mut facts.cluster;
    cluster.pools = cluster.pool_set().all().to_vec();
    for one in cluster.pools.iter_mut().flat_map(|pool| &mut pool.uses) {
        one.is_given_up |= one.storage_class == asked.storage_class;
    }
    let pool = u32::try_from(cluster.pools.len()).unwrap();
    for row in command.slots.chunks(command.slots.len() / 16) {
        let current: Vec<Bytes> = row.chunks(2).map(|slot| bytes(slot[1] + 1)).collect();
        let next = vec![Bytes::new(); current.len()];
        cluster.partitions.push(PartitionRow {
            epoch: 5,
            current,
            next,
            pool,
        });
    }
    let uses = vec![PoolUse {
        storage_class: command.storage_class,
        coding: command.coding,
        is_given_up: false,
    }];
    cluster.pools.push(Pool {
        number: pool,
        rule: command.rule,
        uses,
        ..Pool::default()
    });
}

/// Chunks of 1 MiB in the first partition of a pool.
fn total(pool: u8, coding: &str, chunks: u64) -> ChunkTotal {
    let (data, parity, ..) = Coding::parse(coding).unwrap().parts();
    ChunkTotal {
        key: TotalKey {
            pool,
            partition: partition_number(pool, 0),
            data,
            parity,
            missing: 0,
            elsewhere: 0,
            suspect: false,
        },
        row: TotalRow {
            chunks,
            bytes: chunks * MIB,
            shard_bytes: chunks * MIB / u64::from(data),
            saved_bytes: 0,
        },
    }
}

struct Assessed {
    data: DataState,
    recoding: RecodingState,
    obstacles: String,
}

fn assess(facts: &PlanFacts, away: &[u8]) -> Assessed {
    let protection = ProtectionFacts {
        seats: &seats(&facts.cluster),
        away: &away.iter().copied().map(id).collect(),
        emptying: &BTreeSet::new(),
        read_only: &BTreeSet::new(),
        copied: &BTreeMap::new(),
        sizes: &SlotSizes::new(&facts.totals),
        rollbacks: &Default::default(),
    };
    let recoding = RecodingFacts {
        cluster: &facts.cluster,
        protection: &protection,
        health: &facts.health,
        inputs: &facts.recoding,
    };
    let mut obstacles = Vec::new();
    Assessed {
        data: protection.assess(&facts.totals),
        recoding: recoding.state(&facts.totals, &mut obstacles),
        obstacles: obstacles.into_iter().map(|one| one.text).collect(),
    }
}

#[test]
fn a_plan_has_the_fewest_shards_on_a_node_and_counts_room_and_work() {
    let mut facts = store();
    facts.totals.push(total(0, "2+1", 1_000));
    let plan = facts.answer(&standard("5+4"));
    assert_eq!(plan.command.unwrap().rule.unwrap().shards_per_domain, 3);
    let amounts = [
        plan.capacity,
        plan.free,
        plan.recoded_bytes,
        plan.written_bytes,
    ];
    assert_eq!(
        amounts.map(|bytes| bytes / MIB),
        [6_000, 4_977, 1_000, 1_800]
    );
    assert_eq!(facts.answer(&standard("2+1")).recoded_bytes, 0);
}

#[test]
fn a_plan_that_the_disks_do_not_allow_names_the_cause() {
    let refuses = |facts: &PlanFacts, asked: PlanCoding, words: &str| {
        let plan = facts.answer(&asked);
        assert!(
            plan.command.is_none() && plan.refusal.contains(words),
            "{plan:?}"
        );
    };
    let mut facts = store();
    refuses(&facts, standard("10+4"), "needs 14 disks");
    refuses(&facts, standard("7+2"), "takes 5 nodes");
    refuses(
        &facts,
        asked("FAST", "2+2", DiskKind::Ssd),
        "4 disks of the kind ssd",
    );
    facts.totals.push(total(0, "2+1", 5_760));
    assert_eq!(
        facts.answer(&standard("4+2")).refusal,
        "",
        "the store is 80 % full"
    );
    refuses(&facts, standard("3+3"), "Add disks, or delete objects");
    facts
        .health
        .insert(id(5), DiskHealth::Silent(Duration::from_secs(20)));
    refuses(&facts, standard("4+2"), "is offline");
}

#[test]
fn protection_is_counted_in_nodes_and_in_disks() {
    let mut facts = store();
    set(&mut facts, &asked(STANDARD, "5+4", DiskKind::Hdd));
    facts.totals.push(total(1, "5+4", 10));
    let away = [4, 7, 10, 5, 6];
    for (count, nodes, disks) in [(0, 1, 4), (1, 1, 3), (2, 0, 2), (4, 0, 0), (5, -1, -1)] {
        let data = assess(&facts, &away[..count]).data;
        assert_eq!(data.protection[0].spare, nodes);
        assert_eq!(data.least_spare_disks, Some(disks));
        assert_eq!(data.degraded_chunks > 0, count > 0);
    }
}

#[test]
fn old_data_that_is_only_spread_over_disks_survives_no_node() {
    let mut facts = store();
    facts.cluster.classes[0].domain = "disk".into();
    set(
        &mut facts,
        &PlanCoding {
            domain: "node".into(),
            ..standard("5+4")
        },
    );
    facts.totals = vec![total(0, "2+1", 10), total(0, "1+1", 5), total(1, "5+4", 7)];
    let state = assess(&facts, &[]).recoding;
    let [old] = state.outdated.try_into().unwrap();
    assert_eq!((old.chunks, old.spare), (15, 0));
    assert_eq!((state.bytes, state.old_pools), (27 * MIB, 1));
}

#[test]
fn the_recoding_waits_only_for_the_disks_that_it_writes_to() {
    let mut facts = store();
    set(&mut facts, &asked(STANDARD, "5+4", DiskKind::Hdd));
    facts.totals.push(total(0, "2+1", 10));
    let full = DiskHealth::Ready {
        free: Some(DISK / 50),
    };
    facts.health.insert(id(2), full);
    assert!(assess(&facts, &[1]).recoding.room > 0);
    let without_disk = assess(&facts, &[4]);
    facts.health.insert(id(4), full);
    let only_garbage = assess(&facts, &[]).recoding.room;
    assert!(only_garbage > 0, "waiting would free nothing");
    let condemned = ReportedRoom {
        usable: DISK,
        used: DISK / 2,
    };
    facts.recoding.rooms.insert(id(4), condemned);
    for (state, words) in [
        (without_disk, "is offline"),
        (assess(&facts, &[]), "waits for free space"),
    ] {
        assert_eq!(state.recoding.room, 0);
        assert!(state.obstacles.contains(words), "{}", state.obstacles);
    }
}

/// Fills the three SSDs evenly, and lets them report what is left.
fn fill_ssds(facts: &mut PlanFacts, total: ChunkTotal) {
    let free = Some(DISK - record_bytes(&total));
    let reports = (1..=3).map(|name| (id(name), DiskHealth::Ready { free }));
    facts.health.extend(reports);
    facts.totals = vec![total];
}

#[test]
fn a_plan_counts_the_space_of_records_and_the_present_size_of_the_disks() {
    let mut facts = store();
    // The bytes of these chunks take 90 % of the disks with 3+3, and their records 103 %.
    let mut small = total(0, "2+1", 4_860);
    small.row.chunks = small.row.bytes / (90 << 10);
    facts.totals = vec![small];
    let refusal = facts.answer(&standard("3+3")).refusal;
    assert!(refusal.contains("the data needs 5.4 GiB"), "{refusal}");
    facts.totals = vec![total(0, "2+1", 4_860)];
    assert_eq!(facts.answer(&standard("3+3")).refusal, "");
    let shrunk = ReportedRoom {
        usable: DISK - 64 * MIB,
        used: 0,
    };
    facts.recoding.rooms = (1..=12).map(|name| (id(name), shrunk)).collect();
    assert!(facts.answer(&standard("3+3")).command.is_none());
}

#[test]
fn a_change_that_frees_space_begins_within_the_reserve_or_is_refused() {
    let narrow = asked(STANDARD, "2+1", DiskKind::Ssd);
    let mut facts = store();
    set(&mut facts, &asked(STANDARD, "1+2", DiskKind::Ssd));
    fill_ssds(&mut facts, total(1, "1+2", 890));
    let refusal = facts.answer(&narrow).refusal;
    assert!(refusal.contains("needs 10 MiB to begin"), "{refusal}");
    fill_ssds(&mut facts, total(1, "1+2", 875));
    set(&mut facts, &narrow);
    let room = assess(&facts, &[]).recoding.room;
    assert!((MIB..10 * MIB).contains(&room), "2 % are free: {room}");
}

#[test]
fn chunks_that_are_due_count_as_outdated_and_in_the_plan_of_their_class() {
    let mut facts = store();
    let ChunkTotal { key, row } = total(0, "2+1", 100);
    facts.totals = vec![total(0, "2+1", 1_000)];
    let safe = asked("SAFE", "3+3", DiskKind::Any);
    let listed = PlanCoding {
        class_bytes: 200 * MIB,
        listed_bytes: 2_000 * MIB,
        ..safe.clone()
    };
    assert_eq!(facts.answer(&listed).recoded_bytes, 100 * MIB);
    set(&mut facts, &safe);
    facts.recoding.due.is_searching = true;
    assert!(assess(&facts, &[]).obstacles.contains("being searched"));
    let class = "SAFE".to_owned();
    facts.recoding.due.totals = vec![(DueTotalKey { class, total: key }, row)];
    let state = assess(&facts, &[]).recoding;
    assert_eq!((state.bytes / MIB, state.due_chunks), (200, 100));
    assert!(state.is_only_due && state.room > 0);
    let [old] = state.outdated.try_into().unwrap();
    assert_eq!((old.chunks, old.spare), (100, 1));
    let wider = facts.answer(&asked("SAFE", "5+4", DiskKind::Any));
    assert_eq!(wider.recoded_bytes, 100 * MIB);
}

#[test]
fn a_pool_that_is_given_up_is_repaired_but_not_balanced() {
    let mut facts = store();
    let needed = |facts: &PlanFacts| moves::remaining(&facts.cluster, &seats(&facts.cluster));
    assert!(!needed(&facts).is_empty());
    set(&mut facts, &standard("5+4"));
    assert_eq!(needed(&facts), []);
    lose(&mut facts.cluster, 1, true);
    let steps = needed(&facts);
    assert!(steps.iter().all(|step| step.from == id(1)));
    let pools: BTreeSet<u8> = steps.iter().map(|step| pool_of(step.partition)).collect();
    assert_eq!(pools, BTreeSet::from([0, 1]));
}

#[test]
fn slots_stay_on_their_kind_and_a_pool_without_disks_holds_up_no_other() {
    let mut facts = store();
    set(&mut facts, &asked(STANDARD, "2+1", DiskKind::Ssd));
    set(&mut facts, &asked("GLACIER", "4+2", DiskKind::Hdd));
    let cluster = &mut facts.cluster;
    lose(cluster, 1, true);
    lose(cluster, 5, true);
    let plan = moves::plan(cluster, &seats(cluster), StoreFill::default());
    assert!(plan.error.is_some() && !plan.commands.is_empty());
    let steps = moves::remaining(cluster, &seats(cluster));
    let targets = |pool| -> BTreeSet<_> {
        let own = steps.iter().filter(|step| pool_of(step.partition) == pool);
        own.map(|step| step.to).collect()
    };
    assert_eq!(targets(1), BTreeSet::new());
    assert_eq!(targets(2), BTreeSet::from([id(8), id(11)]));
}
