//! Voters with full or failed disks.

use super::cluster::{Cluster, pause, run};
use super::world::Counter;
use cairn_metadata::Metadata;
use cairn_rpc::{MetadataError, MetadataService};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{DeleteObjects, PutObject};
use cairn_world::Disk;
use cairn_world::sim::{Fault, FaultOn};
use std::sync::Arc;

async fn three_voters(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    for id in 1..=3 {
        cluster.add_machine(id);
        cluster.machines.get_mut(&id).unwrap().settings.keep_free = 1 << 20;
        cluster.start(id).await;
    }
    cluster.initialize(3).await;
    cluster
}

/// Leaves `left` KiB of a voter's disk free.
fn leave_free(cluster: &Cluster, id: u64, left: u64) {
    let disk = &cluster.machines[&id].disk;
    let space = disk.space().unwrap();
    disk.set_capacity(space.total - space.free + (left << 10));
}

async fn is_full_for(cluster: &Cluster, command: Command) -> bool {
    let leader = cluster.led().await;
    let clock = Arc::new(cluster.clocks[&leader].clone());
    let metadata = Metadata::new(cluster.hosts[&leader].clone(), clock);
    metadata.propose(0, 0, command).await == Err(MetadataError::Full)
}

async fn is_full(cluster: &Cluster) -> bool {
    is_full_for(cluster, Command::PutObject(PutObject::default())).await
}

#[test]
fn only_a_majority_without_room_stops_what_adds_data() {
    run(async {
        let cluster = three_voters(63).await;
        let followers = cluster.followers();
        leave_free(&cluster, followers[0], 400);
        pause(4_000).await;
        assert!(!is_full(&cluster).await);
        leave_free(&cluster, followers[1], 400);
        pause(500).await;
        assert!(is_full(&cluster).await);
        let delete = Command::DeleteObjects(DeleteObjects::default());
        assert!(!is_full_for(&cluster, delete).await);
        leave_free(&cluster, followers[1], 1 << 20);
        pause(500).await;
        assert!(!is_full(&cluster).await);
        cluster.exchange.disconnect(followers[1]);
        pause(6_000).await;
        assert!(is_full(&cluster).await, "deletes need the full voter");
    });
}

#[test]
fn a_full_leader_hands_over_to_a_voter_with_room() {
    run(async {
        let cluster = three_voters(64).await;
        let (leader, followers) = (cluster.led().await, cluster.followers());
        leave_free(&cluster, leader, 400);
        leave_free(&cluster, followers[1], 400);
        pause(3_000).await;
        assert_eq!(cluster.led().await, followers[0]);
    });
}

#[test]
fn a_voter_whose_disk_has_failed_does_not_count_until_it_continues() {
    run(async {
        let mut cluster = three_voters(65).await;
        let mut acknowledged = cluster.propose_all(0..5).await;
        let (leader, followers) = (cluster.led().await, cluster.followers());
        let (leader, failed) = (cluster.hosts[&leader].clone(), followers[0]);
        let (old, disk) = (&cluster.hosts[&failed], &cluster.machines[&failed].disk);
        disk.inject(Fault::new(FaultOn::Sync).named("segment").lasting());
        acknowledged.extend(cluster.propose_all(5..10).await);
        pause(500).await;
        old.suspend(old.disk_failure().unwrap());
        pause(12_000).await;
        assert!(old.is_released());
        assert_eq!(leader.stalled_members(), [failed]);
        assert!(!leader.commits_stalled());

        // Nothing is proposed, so only the heartbeats show that no entry could be committed.
        let last = leader.metrics().last_index;
        cluster.exchange.disconnect(followers[1]);
        pause(10_000).await;
        assert!(leader.commits_stalled());
        assert_eq!(leader.metrics().last_index, last);

        disk.clear_faults();
        let old = old.clone();
        let recovered = cluster.machines[&failed].crashed(1, 0);
        cluster.machines.insert(failed, recovered);
        let next = cluster.open(failed, Box::<Counter>::default()).await;
        old.continue_with(next.unwrap());
        cluster.hosts.insert(failed, old.latest().clone());
        cluster.hosts.remove(&followers[1]);
        pause(8_000).await;
        acknowledged.extend(cluster.propose_all(10..15).await);
        cluster.settle(&acknowledged, "with the new host").await;
        assert!(!leader.commits_stalled());
    });
}
