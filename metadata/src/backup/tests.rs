//! A backup of a cluster with one voter, and a new voter that is made of it.

use cairn_rpc::MetadataService as _;
use cairn_state_testing::create_bucket;
use cairn_store::OrderedStore as _;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetBucket, Query};
use cairn_world::Disk;
use cairn_world::sim::{SimDisk, SimEntropy};

use super::*;
use crate::planner::audit_tests::{OneStore, World, world};
use crate::raft::network::NoPeers;
use crate::raft::{Member, RaftSettings};
use crate::restore::{Unpacking, restore};
use crate::{Machine, Metadata};

async fn ask(world: &World, id: u64, offset: u64) -> BackupPiece {
    let query = Some(Asked::GetBackup(GetBackup {
        id,
        offset,
        ..GetBackup::default()
    }));
    let answer = world.metadata.query(Query { query }).await.unwrap();
    match answer.answer {
        Some(Kind::Backup(piece)) => piece,
        other => panic!("{other:?}"),
    }
}

/// Reads a whole backup.
async fn read(world: &World, id: u64) -> Vec<Bytes> {
    let mut parts = Vec::new();
    let mut offset = 0;
    loop {
        let piece = ask(world, id, offset).await;
        assert_eq!(piece.failure, "");
        if piece.len == 0 {
            world.clock.sleep(Duration::from_secs(1)).await;
            continue;
        }
        if piece.data.is_empty() {
            assert_eq!(offset, piece.len);
            return parts;
        }
        offset += piece.data.len() as u64;
        parts.push(piece.data);
    }
}

fn settings(cluster: u8, node: u64) -> RaftSettings {
    let mut settings = RaftSettings::new([cluster; 16], node).inline();
    settings.journal.segment_len = 512 << 10;
    settings
}

async fn has_bucket(metadata: &Metadata, name: &str) -> bool {
    let query = GetBucket {
        name: name.to_owned(),
        ..GetBucket::default()
    };
    let query = Some(Asked::GetBucket(query));
    let answer = metadata.query(Query { query }).await.unwrap();
    match answer.answer {
        Some(Kind::Buckets(found)) => !found.buckets.is_empty(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_is_made_of_a_backup_has_all_rows_of_its_time() {
    let world = world(true).await;
    let parts = read(&world, 5).await;
    let later = create_bucket("later", "alice");
    world.metadata.propose(0, 0, later).await.unwrap();

    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(8));
    let settings = settings(9, 1);
    let mut unpacking = Unpacking::begin(&settings, &disk).unwrap();
    for part in &parts {
        unpacking.write(part).unwrap();
    }
    let entropy = SimEntropy::new(8);
    let end = unpacking.finish(&entropy).unwrap();
    let alone = Member {
        id: 1,
        address: String::new(),
    };
    let begun = restore(&settings, Arc::clone(&disk), &entropy, &alone, 0).unwrap();
    assert_eq!(begun.index, end.index + 2);

    let (clock, store) = (world.clock.clone(), OneStore::default());
    let (stores, machine) = (Arc::new(store.clone()), Box::new(Machine));
    let entropy = Arc::new(entropy);
    let host = RaftHost::open(
        settings,
        disk,
        clock,
        entropy,
        stores,
        machine,
        Arc::new(NoPeers),
    );
    let host = host.await.unwrap();
    assert!(host.wait_ready(Duration::from_secs(60)).await);
    let restored = Metadata::new(host, world.clock.clone());
    assert!(has_bucket(&restored, "photos").await);
    assert!(!has_bucket(&restored, "later").await);
    let audit = cairn_state::audit::audit(store.0.view().as_ref()).unwrap();
    assert!(audit.is_clean(), "{audit:?}");
}

#[tokio::test(start_paused = true)]
async fn an_incomplete_or_foreign_backup_is_refused() {
    let world = world(true).await;
    let parts = read(&world, 5).await;
    let whole: Vec<u8> = parts.concat();
    let unpack = |cluster, node, bytes: &[u8]| {
        let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(8));
        let mut unpacking = Unpacking::begin(&settings(cluster, node), &disk).unwrap();
        unpacking.write(bytes).unwrap();
        let unpacked = unpacking.finish(&SimEntropy::new(8));
        unpacked.map(drop).map_err(|error| error.to_string())
    };
    assert_eq!(unpack(9, 1, &whole), Ok(()));
    let cut = whole.len() - 1;
    for (cluster, node, bytes, why) in [
        (9, 1, &whole[..cut], "damaged"),
        (8, 1, &whole[..], "another cluster"),
        (9, 2, &whole[..], "kept no metadata"),
    ] {
        let refused = unpack(cluster, node, bytes).unwrap_err();
        assert!(refused.contains(why), "{refused}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_backup_holds_up_no_other_and_is_closed() {
    let world = world(true).await;
    ask(&world, 5, 0).await;
    read(&world, 6).await;
    let first = ask(&world, 5, 0).await;
    assert_eq!(ask(&world, 5, 0).await, first, "a query can be repeated");
    tokio::time::advance(IDLE_MAX).await;
    world.clock.sleep(2 * LOOK_EVERY).await;
    assert_eq!(ask(&world, 5, first.len).await.failure, LOST);
    read(&world, 7).await;
}
