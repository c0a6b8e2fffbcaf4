//! The removal of disks and nodes.

use cairn_wire::metadata::{
    AddDisks, LeavingDisk, MarkDisk, Node, PlaceTable, PutJoinToken, RegisterNode, RemoveDisk,
    RemoveNode, Role,
};

use super::*;
use crate::keyspace::node::NodeKey;
use crate::testing::moves::{begin_move, commit, cut, disk, leave, pay, upload, view, wide};

fn remove(name: u8) -> Command {
    Command::RemoveDisk(RemoveDisk { disk: disk(name) })
}

fn stay(name: u8) -> Command {
    Command::MarkDisk(MarkDisk {
        disk: Some(LeavingDisk {
            disk: disk(name),
            lost: false,
        }),
        stay: true,
    })
}

#[test]
fn a_disk_leaves_only_when_it_is_marked() {
    let mut state = wide();
    assert_eq!(state.run(remove(6)).refusal(), Refusal::InUse);
    assert_eq!(state.run(remove(9)).refusal(), Refusal::NoSuchDisk);
    state.done(leave(6, false));
    state.done(stay(6));
    assert_eq!(state.run(remove(6)).refusal(), Refusal::InUse);
    state.done(leave(6, false));
    state.done(remove(6));
    let cluster = view(&state);
    assert_eq!((cluster.disks.len(), cluster.leaving.len()), (5, 0));
    assert_eq!(state.run(remove(6)).refusal(), Refusal::NoSuchDisk);
}

#[test]
fn a_lost_disk_stays_lost() {
    let mut state = wide();
    state.done(leave(1, false));
    state.done(leave(1, true));
    state.done(leave(1, true));
    for command in [leave(1, false), stay(1)] {
        assert_eq!(state.run(command).refusal(), Refusal::InUse);
    }
    assert_eq!(view(&state).leaving.len(), 1);
    assert_eq!(state.run(leave(7, true)).refusal(), Refusal::NoSuchDisk);
}

#[test]
fn a_disk_that_a_row_names_does_not_leave() {
    let mut state = wide();
    for partition in 0..3 {
        state.done(begin_move(&state, partition, 0, 5));
        state.done(cut(&state, partition, 0));
    }
    state.done(leave(1, true));
    assert_eq!(
        state.run(remove(1)).refusal(),
        Refusal::InUse,
        "one row is left"
    );
    state.done(begin_move(&state, 3, 0, 5));
    assert_eq!(
        state.run(remove(1)).refusal(),
        Refusal::InUse,
        "the move is under way"
    );
    state.done(leave(5, false));
    assert_eq!(
        state.run(remove(5)).refusal(),
        Refusal::InUse,
        "named as next"
    );
    state.done(cut(&state, 3, 0));
    state.done(remove(1));
    assert_eq!(
        state.run(remove(5)).refusal(),
        Refusal::InUse,
        "named as current"
    );
}

#[test]
fn a_disk_that_a_missing_shard_names_does_not_leave() {
    let mut state = wide();
    for partition in 0..4 {
        state.done(begin_move(&state, partition, 0, 5));
        state.done(cut(&state, partition, 0));
    }
    // A session that began after the moves can still use a view from before them.
    let session = state.begin();
    state.done(begin_move(&state, 0, 1, 6));
    let extent = upload(&mut state, session, (0, 1), 2, &[]);
    let other = state.begin();
    assert_eq!(commit(&mut state, session, extent).refusal(), Refusal::None);
    state.done(end(session));
    state.done(end(other));
    for partition in 1..4 {
        state.done(begin_move(&state, partition, 1, 6));
    }
    for partition in 1..4 {
        state.done(cut(&state, partition, 1));
    }
    state.done(leave(2, false));
    assert_eq!(state.run(remove(2)).refusal(), Refusal::InUse);
    assert_eq!(
        state.run(cut(&state, 0, 1)).refusal(),
        Refusal::ShardsMissing
    );
    state.done(pay(&state, 1));
    state.done(cut(&state, 0, 1));
    state.done(remove(2));
    audit::check(&state);
}

#[test]
fn missing_shards_alone_keep_a_disk() {
    let mut state = wide();
    let keeper = state.begin();
    state.done(begin_move(&state, 0, 0, 5));
    state.done(end(keeper));
    let session = state.begin();
    for partition in 1..4 {
        state.done(begin_move(&state, partition, 0, 5));
    }
    state.done(cut(&state, 0, 0));
    let extent = upload(&mut state, session, (0, 1), 1, &[]);
    assert_eq!(commit(&mut state, session, extent).refusal(), Refusal::None);
    state.done(end(session));
    for partition in 1..4 {
        state.done(cut(&state, partition, 0));
    }
    state.done(leave(1, false));
    assert!(
        view(&state)
            .partitions
            .iter()
            .all(|row| !row.current.contains(&disk(1)))
    );
    assert_eq!(
        state.run(remove(1)).refusal(),
        Refusal::InUse,
        "a shard is found there alone"
    );
    state.done(pay(&state, 1));
    state.done(remove(1));
}

#[test]
fn a_node_leaves_when_it_has_no_disks() {
    let mut state = wide();
    for id in [1_u64, 9] {
        let name = u8::try_from(id).unwrap();
        state.done(Command::PutJoinToken(PutJoinToken {
            digest: vec![name; 32].into(),
            roles: Role::Storage as u32,
            lifetime_ms: 1_000,
            creator: 0,
        }));
        state.done(Command::RegisterNode(RegisterNode {
            token: vec![name; 32].into(),
            node: Some(Node {
                node: id,
                address: "10.0.0.1:1".into(),
                public_key: vec![name; 32].into(),
                roles: Role::Storage as u32,
                ..Node::default()
            }),
        }));
    }
    // A disk that was removed is ignored, and the other disks are added.
    let bring = |names: &[u8]| {
        let disk = |name: &u8| Disk {
            disk: disk(*name),
            node: 9,
            zone: String::new(),
        };
        Command::AddDisks(AddDisks {
            disks: names.iter().map(disk).collect(),
        })
    };
    state.done(bring(&[8]));
    state.done(leave(8, false));
    state.done(remove(8));
    state.done(bring(&[8, 9]));
    let members: Vec<u8> = view(&state).disks.iter().map(|one| one.disk[0]).collect();
    assert_eq!(members, [1, 2, 3, 4, 5, 6, 9]);
    state.done(leave(9, false));
    state.done(remove(9));
    let part = |node| Command::RemoveNode(RemoveNode { node });
    assert_eq!(state.run(part(7)).refusal(), Refusal::NoSuchNode);
    assert_eq!(state.run(part(1)).refusal(), Refusal::InUse);
    state.done(part(9));
    assert_eq!(state.rows_of::<NodeKey>().len(), 1);
}

/// A cluster of one process has no node rows.
#[test]
fn a_server_alone_takes_disks_in_and_remembers_who_left() {
    let mut state = wide();
    let add = |name: u8, node| {
        let disk = Disk {
            disk: disk(name),
            node,
            zone: String::new(),
        };
        Command::AddDisks(AddDisks { disks: vec![disk] })
    };
    let known = |state: &State, name| view(state).disks.iter().any(|one| one.disk == disk(name));
    assert_eq!(state.run(add(8, 7)).refusal(), Refusal::NoSuchNode);
    state.done(add(8, 1));
    assert!(known(&state, 8));
    state.done(leave(8, false));
    state.done(remove(8));
    state.done(add(8, 1));
    assert!(!known(&state, 8), "what it missed is not known of it");
    state.done(add(9, 1));
    assert!(known(&state, 9));
}

#[test]
fn a_server_that_becomes_a_node_brings_its_disks_into_its_zone_and_remembers_who_left() {
    for (level, zone, left) in [(12, "", vec![]), (13, "east", vec![disk(6)])] {
        let mut state = wide();
        state.done(leave(6, false));
        state.done(remove(6));
        let mut state = state.raised_to(level);
        let roles = Role::Storage as u32;
        state.done(Command::PutJoinToken(PutJoinToken {
            digest: vec![1; 32].into(),
            roles,
            lifetime_ms: 60_000,
            creator: 0,
        }));
        state.done(Command::RegisterNode(RegisterNode {
            token: vec![1; 32].into(),
            node: Some(Node {
                node: 1,
                address: "m1:9100".to_owned(),
                public_key: vec![1; 32].into(),
                zone: "east".to_owned(),
                roles,
                ..Node::default()
            }),
        }));
        for disk in view(&state).disks {
            assert_eq!(disk.zone, if disk.node == 1 { zone } else { "" });
        }
        assert_eq!(state.row(&NodeKey(1)).unwrap().left_disks, left);
    }
}

#[test]
fn a_table_made_for_other_disks_is_not_placed() {
    let mut state = State {
        now_ms: 1_000_000,
        ..State::default()
    };
    let Command::InitCluster(whole) = init() else {
        unreachable!()
    };
    let slots = whole.slots.clone();
    let mut unplaced = InitCluster {
        disks: vec![],
        slots: Bytes::new(),
        ..whole
    };
    unplaced.partition_bits = 2;
    state.done(Command::InitCluster(unplaced));
    let place = |disks: Vec<Bytes>| {
        Command::PlaceTable(PlaceTable {
            slots: slots.clone(),
            disks,
            shards_per_domain: 0,
        })
    };
    let seen = vec![disk(1), disk(2), disk(3)];
    assert_eq!(state.run(place(seen)).refusal(), Refusal::Malformed);
}
