//! A cluster with two disks to spare, and the commands that move slots between disks.

use bytes::Bytes;
use cairn_model::{ChunkId, DomainId, Incarnation, Sha256};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    AbandonMove, BeginMove, ClusterAnswer, Coding, CutOver, Disk, ExtentWrite, Extents, GetCluster,
    LeavingDisk, MarkDisk, MissingShard, PutUser, RecordRepairs, Reply,
};

use super::{State, audit, create_bucket, init, put_content, user};
use cairn_state::keyspace::chunk::{ChunkKey, ChunkRow};
use cairn_state::keyspace::partition::{PartitionKey, PartitionRow};

/// A cluster with six disks, coded 2+2, and a user `alice` with a bucket. The four slots of every
/// partition are on disks 1 to 4.
#[must_use]
pub fn wide() -> State {
    let mut state = State {
        now_ms: 1_000_000,
        ..State::default()
    };
    let Command::InitCluster(mut whole) = init() else {
        unreachable!()
    };
    whole.disks = (1..=6)
        .map(|name| Disk {
            disk: disk(name),
            node: u64::from(name),
            zone: String::new(),
        })
        .collect();
    whole.classes[0].coding = Some(coding());
    whole.slots = [0, 0, 0, 1, 0, 2, 0, 3].repeat(4).into();
    state.done(Command::InitCluster(whole));
    state.done(Command::PutUser(PutUser {
        user: Some(user("alice", "alice-key")),
        ..Default::default()
    }));
    state.done(create_bucket("photos", "alice"));
    state
}

/// The id of a disk.
#[must_use]
pub fn disk(name: u8) -> Bytes {
    vec![name; 16].into()
}

/// Two data and two parity shards.
#[must_use]
pub fn coding() -> Coding {
    Coding {
        data: 2,
        parity: 2,
        cell: 65_536,
        layout: 1,
    }
}

/// The partition that an incarnation is placed in.
#[must_use]
pub fn partition_of(incarnation: &Bytes) -> u32 {
    Incarnation::from_bytes(incarnation).unwrap().partition(2)
}

/// An upload of chunk `name` in `partition`, placed by the partition row of `epoch`, that lacks
/// some shards.
pub fn upload(
    state: &mut State,
    session: u64,
    (partition, name): (u32, u8),
    epoch: u64,
    missing: &[u32],
) -> ExtentWrite {
    let mut extent = state.extent(session, name);
    while partition_of(&extent.incarnation) != partition {
        extent.incarnation = state.stamp(session);
    }
    extent.coding = Some(coding());
    extent.epoch = epoch;
    let missing_shard = |shard: &u32| MissingShard {
        shard: *shard,
        disk: disk(9),
        found: Bytes::new(),
    };
    extent.missing = missing.iter().map(missing_shard).collect();
    extent
}

/// Puts an object that consists of one extent, named after its chunk.
pub fn commit(state: &mut State, session: u64, extent: ExtentWrite) -> Reply {
    let key = format!("{}", extent.sha256[0]);
    let manifest = state.stamp(session);
    let extents = vec![extent];
    let put = put_content(&key, Place::Extents(Extents { manifest, extents }));
    let reply = state.run_in(session, put);
    audit::check(state);
    reply
}

/// The row of a chunk.
#[must_use]
pub fn chunk(state: &State, name: u8) -> ChunkRow {
    let id = ChunkId {
        domain: DomainId(1),
        sha256: Sha256([name; 32]),
    };
    state.row(&ChunkKey(id)).unwrap()
}

/// The row of a partition.
#[must_use]
pub fn row(state: &State, partition: u32) -> PartitionRow {
    state.row(&PartitionKey(partition)).unwrap()
}

/// The answer to `GetCluster`.
#[must_use]
pub fn view(state: &State) -> ClusterAnswer {
    match state.answer(Asked::GetCluster(GetCluster {})) {
        Kind::Cluster(cluster) => cluster,
        other => panic!("{other:?}"),
    }
}

/// Begins the move of a slot at the epoch of the row as it is.
#[must_use]
pub fn begin_move(state: &State, partition: u32, slot: u32, to: u8) -> Command {
    let row = row(state, partition);
    Command::BeginMove(BeginMove {
        partition,
        slot,
        epoch: row.epoch,
        from: row.current[slot as usize].clone(),
        to: disk(to),
    })
}

/// Cuts a move over at the epoch of the row as it is.
#[must_use]
pub fn cut(state: &State, partition: u32, slot: u32) -> Command {
    Command::CutOver(CutOver {
        partition,
        slot,
        epoch: row(state, partition).epoch,
    })
}

/// Abandons a move at the epoch of the row as it is.
#[must_use]
pub fn abandon(state: &State, partition: u32, slot: u32) -> Command {
    Command::AbandonMove(AbandonMove {
        partition,
        slot,
        epoch: row(state, partition).epoch,
    })
}

/// Marks a disk as leaving or lost.
#[must_use]
pub fn leave(name: u8, lost: bool) -> Command {
    Command::MarkDisk(MarkDisk {
        disk: Some(LeavingDisk {
            disk: disk(name),
            lost,
        }),
        stay: false,
    })
}

/// Reports all missing shards of a chunk as rebuilt, at the epoch of the row as it is.
#[must_use]
pub fn pay(state: &State, name: u8) -> Command {
    let row = chunk(state, name);
    let place = self::row(state, partition_of(&row.incarnation));
    Command::RecordRepairs(RecordRepairs {
        domain: 1,
        sha256: vec![name; 32].into(),
        incarnation: row.incarnation,
        epoch: place.epoch,
        repaired: row.missing,
    })
}
