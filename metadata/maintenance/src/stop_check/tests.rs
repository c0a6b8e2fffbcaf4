use cairn_model::Coding;
use cairn_state::keyspace::chunk_index::TotalRow;
use cairn_wire::metadata::{self as wire, DiskRollback, Pool, PoolRule, PoolUse, Rollback};

use super::*;
use crate::moves::tests::{bytes, id, lose, moving};
use StopVerdict::{No, NotYet, Yes};

/// Servers with four disks each, of which the first three have slots. Disk 23 is the third one of node 2.
struct Store {
    cluster: ClusterAnswer,
    totals: Vec<ChunkTotal>,
    evidence: FreshEvidence,
}

fn pool(number: u32, class: &str, data: u8, parity: u8, per_node: u32) -> Pool {
    Pool {
        number,
        rule: Some(PoolRule {
            domain: "node".to_owned(),
            shards_per_domain: per_node,
            ..PoolRule::default()
        }),
        uses: vec![PoolUse {
            storage_class: class.to_owned(),
            coding: Coding::new(data, parity).ok().map(Into::into),
            is_given_up: false,
        }],
        ..Pool::default()
    }
}

fn row(pool: u32, disks: &[u8]) -> wire::PartitionRow {
    wire::PartitionRow {
        pool,
        epoch: 1,
        current: disks.iter().copied().map(bytes).collect(),
        next: vec![bytes::Bytes::new(); disks.len()],
    }
}

fn total(pool: u8, data: u8, parity: u8, missing: u32) -> ChunkTotal {
    ChunkTotal {
        key: TotalKey {
            pool,
            partition: cairn_model::incarnation::partition_number(pool, 0),
            data,
            parity,
            missing,
            elsewhere: 0,
            suspect: false,
        },
        row: TotalRow {
            chunks: 7,
            ..TotalRow::default()
        },
    }
}

impl Store {
    /// A healthy cluster whose first three servers have data with 5+4.
    fn new(servers: u8) -> Self {
        let mut cluster = ClusterAnswer {
            is_indexed: true,
            classes: vec![wire::StorageClass::default()],
            pools: vec![pool(0, "STANDARD", 5, 4, 3)],
            partitions: vec![row(0, &[11, 21, 31, 12, 22, 32, 13, 23, 33]); 2],
            partition_bits: 1,
            ..ClusterAnswer::default()
        };
        let mut evidence = FreshEvidence::default();
        for server in 1..=servers {
            let node = u64::from(server);
            cluster.nodes.push(Node {
                node,
                address: format!("m{node}"),
                roles: 7,
                ..Node::default()
            });
            for disk in (1..=4).map(|number| bytes(10 * server + number)) {
                evidence.reports.entry(node).or_default().push(DiskStatus {
                    disk: disk.clone(),
                    ready: true,
                    free: limits::GIB,
                    ..DiskStatus::default()
                });
                let zone = String::new();
                cluster.disks.push(Disk { disk, node, zone });
            }
            evidence.voters.insert(node);
        }
        evidence.current_voters = evidence.voters.clone();
        evidence.running = evidence.voters.clone();
        let totals = vec![total(0, 5, 4, 0), total(0, 1, 4, 0)];
        Self {
            cluster,
            totals,
            evidence,
        }
    }

    fn report(&mut self, node: u64, change: impl Fn(&mut DiskStatus)) {
        let disks = self.evidence.reports.entry(node).or_default();
        disks.iter_mut().for_each(change);
    }

    fn add_class(&mut self, data: u8, parity: u8, disks: &[u8]) {
        self.cluster.pools.push(pool(1, "COLD", data, parity, 1));
        self.cluster.partitions.extend(vec![row(1, disks); 2]);
    }

    fn ask(&self, node: u64) -> (StopVerdict, String) {
        let facts = StopFacts {
            node,
            cluster: &self.cluster,
            totals: &self.totals,
            notes: &RepairNotes::default(),
            evidence: &self.evidence,
        };
        let answer = facts.answer();
        (answer.verdict(), answer.reasons.join(" "))
    }
}

/// Checks the answer for node 3 of three after a change.
#[track_caller]
fn expect(verdict: StopVerdict, words: &str, change: impl FnOnce(&mut Store)) {
    let mut store = Store::new(3);
    change(&mut store);
    let (given, reasons) = store.ask(3);
    assert!(
        given == verdict && reasons.contains(words),
        "{given:?}: {reasons}"
    );
}

/// The shards of the first row that are on node 2 and on node 3.
const ON_2: u32 = 0b0_1001_0010;
const ON_3: u32 = ON_2 << 1;

#[test]
fn any_server_of_a_healthy_cluster_may_stop() {
    for node in 1..=3 {
        assert_eq!(Store::new(3).ask(node), (Yes, String::new()));
    }
}

#[test]
fn shards_that_a_neighbour_lacks_count_and_those_of_the_node_do_not() {
    let lacking = |missing| move |store: &mut Store| store.totals.push(total(0, 5, 4, missing));
    expect(NotYet, "without the node: 7", lacking(ON_2));
    expect(NotYet, "without the node: 7", lacking(0b11));
    expect(Yes, "", lacking(0b1));
    expect(Yes, "", lacking(ON_3));
    // Nothing brings these chunks back.
    expect(Yes, "", lacking(ON_2 | ON_3));
    expect(NotYet, "without the node: 7", |store| {
        store.totals.push(total(0, 1, 4, 0b1_1011));
    });
}

#[test]
fn what_is_not_proven_does_not_count() {
    let checked = "checked after a start: m2";
    expect(NotYet, "unavailable disks: m2", |store| {
        store.evidence.reports.remove(&2);
    });
    expect(NotYet, checked, |store| {
        store.report(2, |disk| disk.is_unconfirmed = true);
    });
    expect(NotYet, checked, |store| {
        store.evidence.unchecked.extend([id(21), id(22)]);
    });
    expect(NotYet, checked, |store| {
        let stale = [21, 22].map(|disk| DiskRollback {
            disk: bytes(disk),
            state: Rollback::Stale.into(),
            session: 0,
        });
        store.cluster.rollbacks.extend(stale);
    });
    expect(NotYet, "Chunks", |store| store.totals[0].key.suspect = true);
    expect(NotYet, "counted", |store| store.cluster.is_indexed = false);
    expect(NotYet, "table", |store| store.cluster.partition_bits = 0);
    expect(NotYet, "restore", |store| store.cluster.frozen_since = 2);
}

#[test]
fn uploads_count_although_they_have_no_rows() {
    expect(NotYet, "Uploads that began", |store| {
        store.evidence.degraded_sessions = 1;
    });
    expect(NotYet, "Too few disks", |store| {
        store.totals.clear();
        store.report(2, |disk| disk.is_unconfirmed = true);
    });
    // Five shards can be read, but an upload needs six.
    expect(NotYet, "Too few disks", |store| {
        store.report(2, |disk| disk.ready = disk.disk != bytes(21));
    });
    expect(NotYet, "full disks: m2", |store| {
        store.report(2, |disk| disk.free *= u64::from(disk.disk != bytes(21)));
    });
    expect(Yes, "", |store| {
        (1..=3).for_each(|node| store.report(node, |disk| disk.free = 0));
    });
}

#[test]
fn a_shard_outside_its_slot_may_be_on_the_node() {
    expect(NotYet, "without the node: 7", |store| {
        let mut displaced = total(0, 5, 4, 0b11);
        displaced.key.elsewhere = 2;
        store.totals.push(displaced);
    });
}

#[test]
fn a_moving_slot_needs_both_of_its_disks() {
    expect(NotYet, "without the node: 7", |store| {
        lose(&mut store.cluster, 21, true);
        lose(&mut store.cluster, 11, true);
        moving(&mut store.cluster, 0, 0, 14, 1);
        moving(&mut store.cluster, 0, 1, 24, 1);
    });
    expect(Yes, "", |store| {
        moving(&mut store.cluster, 0, 0, 14, 1);
        moving(&mut store.cluster, 0, 1, 24, 1);
    });
}

#[test]
fn the_other_voters_must_be_a_majority_and_reach_each_other() {
    expect(NotYet, "without a vote: m2.", |store| {
        store.evidence.current_voters.remove(&2);
    });
    expect(NotYet, "without a vote: m2.", |store| {
        store.evidence.current_voters.remove(&2);
        store.evidence.voters.remove(&2);
    });
    let broken = |from, to: &'static str| {
        move |store: &mut Store| store.evidence.broken_links.push((from, to.to_owned()))
    };
    expect(NotYet, "broken link", broken(1, "m2"));
    expect(Yes, "", broken(1, "m3"));
    expect(Yes, "", broken(3, "m1"));
    let mut five = Store::new(5);
    five.evidence.current_voters.remove(&5);
    assert_eq!(five.ask(3).0, Yes);
    five.evidence.current_voters.remove(&4);
    assert_eq!(five.ask(3).0, NotYet);
    assert_eq!(five.ask(4).0, Yes, "it is of no use now");
}

#[test]
fn what_waiting_cannot_change_is_refused_for_good() {
    expect(No, "single server", |store| store.cluster.nodes.clear());
    expect(No, "no such node", |store| store.cluster.nodes.truncate(2));
    expect(No, "the cluster has 2", |store| {
        store.cluster.nodes[0].roles = 3;
    });
    expect(No, "COLD puts more shards", |store| {
        store.add_class(1, 0, &[34]);
    });
    expect(No, "COLD takes no uploads", |store| {
        store.add_class(2, 1, &[14, 24, 34]);
    });
    expect(Yes, "", |store| store.add_class(1, 0, &[24]));
    expect(Yes, "", |store| store.add_class(1, 2, &[14, 24, 34]));
}

#[test]
fn a_drain_or_a_recoding_is_worth_waiting_for() {
    let unprotected = |store: &mut Store| {
        store.add_class(1, 0, &[34]);
        store.totals.push(total(1, 1, 0, 0));
    };
    expect(No, "COLD puts more shards", unprotected);
    expect(NotYet, "without the node: 7", |store| {
        unprotected(store);
        store.cluster.pools[1].uses[0].is_given_up = true;
    });
    expect(NotYet, "without the node: 7", |store| {
        unprotected(store);
        (31..=34).for_each(|disk| lose(&mut store.cluster, disk, false));
    });
}

/// The coding of a chunk that is due is still in use, so only the class that uses it can keep the node from stopping.
#[test]
fn stored_chunks_are_no_lasting_reason_beside_the_class_that_writes_their_coding() {
    let mut store = Store::new(3);
    store.add_class(1, 0, &[34]);
    let without_chunks = store.ask(3);
    store.totals.push(total(1, 1, 0, 0));
    assert_eq!(store.ask(3), without_chunks);
}
