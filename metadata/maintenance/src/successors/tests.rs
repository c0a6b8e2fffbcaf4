//! What the search concludes from the shards. The cluster has three nodes with two disks each, and the coding 2+1.

use cairn_model::{ChunkId, Coding, DomainId, Incarnation, SessionId, Sha256};
use cairn_state::keyspace::chunk::ChunkRow;
use cairn_wire::metadata::{Chunk, Disk, PartitionRow, RecoverPool, StorageClass};

use super::*;

const CHUNK: ChunkId = ChunkId {
    domain: DomainId(1),
    sha256: Sha256([1; 32]),
};
const LARGE: u32 = 1 << 20;

fn disk(name: u8) -> DiskId {
    DiskId([name; 16])
}

fn stamp(counter: u64) -> Incarnation {
    Incarnation {
        group: 1,
        generation: 1,
        session: SessionId(9),
        counter,
    }
}

fn coding(text: &str) -> Coding {
    Coding::parse(text).unwrap()
}

fn cluster() -> ClusterAnswer {
    let member = |name: u8| Disk {
        disk: vec![name; 16].into(),
        node: u64::from(name / 2),
        zone: String::new(),
    };
    let row = PartitionRow {
        current: (0..3).map(|name| member(name).disk).collect(),
        ..Default::default()
    };
    ClusterAnswer {
        disks: (0..6).map(member).collect(),
        classes: vec![StorageClass {
            name: "STANDARD".into(),
            coding: Some(coding("2+1").into()),
            domain: "disk".into(),
        }],
        partitions: vec![row; 4],
        partition_bits: 2,
        frozen_since: 2,
        ..Default::default()
    }
}

/// Notes a verified candidate that has shard n on the nth of these disks.
fn note(survey: &mut PoolSurvey, pool: u8, found: &str, length: u32, disks: &[u8]) {
    let candidate = FoundCandidate {
        chunk: CHUNK,
        incarnation: stamp(1).in_pool(pool),
        places: (0..).zip(disks.iter().copied().map(disk)).collect(),
        row: Chunk {
            length,
            ..Default::default()
        },
    };
    let stored = PoolCoding {
        pool,
        coding: coding(found),
    };
    survey.proven.insert(stored);
    survey.note(&cluster(), &candidate, stored);
}

/// The plan for the only coding of a survey, if `readable` bytes still have the coding of the backup.
fn plan(mut survey: PoolSurvey, readable: u32) -> Result<Option<RecoverPool>, String> {
    let row = ChunkRow {
        incarnation: stamp(0).to_bytes().to_vec().into(),
        coding: Some(coding("2+1").into()),
        length: readable,
        ..Default::default()
    };
    let [stored] = survey.finish().try_into().unwrap();
    survey.plan(&cluster(), &[ChunkTotal::of(&row, 2).unwrap()], stored)
}

fn survey(pool: u8, found: &str, disks: &[u8]) -> PoolSurvey {
    let mut survey = PoolSurvey::default();
    note(&mut survey, pool, found, LARGE, disks);
    survey
}

fn rows(command: RecoverPool) -> Vec<Vec<u8>> {
    let slots = command.found.unwrap().slots;
    slots
        .chunks(slots.len() / 4)
        .map(|row| row.chunks(2).map(|slot| slot[1]).collect())
        .collect()
}

#[test]
fn neither_the_found_data_nor_the_class_loses_protection() {
    for (found, readable, class, is_current) in [
        ("2+2", 0, "STANDARD", true),
        ("2+2", 9 * LARGE, "RESTORED_1", true),
        ("3+1", 0, "STANDARD", true),
        ("3+1", 9 * LARGE, "STANDARD", false),
        ("1+0", 0, "STANDARD", false),
    ] {
        let disks = &[0, 1, 2, 3][..coding(found).shards()];
        let command = plan(survey(1, found, disks), readable).unwrap().unwrap();
        assert_eq!(command.is_current, is_current, "{found} {readable}");
        assert_eq!(command.found.unwrap().storage_class, class);
    }
}

#[test]
fn slots_go_to_the_disks_with_most_of_their_bytes_and_the_others_even_out() {
    let mut survey = survey(1, "2+1", &[5, 4, 1]);
    note(&mut survey, 1, "1+1", 5_000, &[3, 4]);
    let rows = rows(plan(survey, 0).unwrap().unwrap());
    assert_eq!(rows[stamp(1).in_pool(1).partition(2) as usize], [5, 4, 1]);
    let mut all = rows.concat();
    all.sort_unstable();
    assert_eq!(all, [0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 5, 5]);
}

#[test]
fn the_rule_is_the_strictest_that_the_shards_keep() {
    let rule = |found, disks: &[u8]| {
        let command = plan(survey(1, found, disks), 0).unwrap().unwrap();
        let rule = command.found.unwrap().rule.unwrap();
        format!("{} {}", rule.domain, rule.shards_per_domain)
    };
    assert_eq!(rule("2+1", &[0, 1, 2]), "disk 1");
    assert_eq!(rule("2+1", &[0, 2, 4]), "node 1");
    assert_eq!(rule("4+2", &[0, 2, 4, 1, 3, 5]), "node 2");
}

#[test]
fn a_known_pool_keeps_its_slots() {
    assert_eq!(plan(survey(0, "2+1", &[5, 4, 3]), 0), Ok(None));
    let rows = rows(plan(survey(0, "2+2", &[3, 4, 1, 5]), 0).unwrap().unwrap());
    assert_eq!(rows[stamp(1).partition(2) as usize], [0, 1, 2, 5]);
}

#[test]
fn a_coding_that_is_wider_than_the_disks_waits_for_more() {
    let obstacle = plan(survey(1, "5+4", &[0, 1, 2, 3, 4]), 0).unwrap_err();
    assert!(obstacle.contains("needs 9 disks"), "{obstacle}");
}
