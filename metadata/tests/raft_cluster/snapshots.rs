//! Snapshots that are damaged on the leader, and voters that crash while they receive one.

use super::cluster::{Cluster, member, pause, run};
use super::world::{Machine, payload};
use cairn_world::{Access, Disk, OpenMode};

const DIR: &str = "snapshots";

fn newest(machine: &Machine) -> String {
    let names = machine.disk.list(DIR).unwrap();
    format!("{DIR}/{}", names.last().unwrap())
}

/// Copies the newest snapshot of one machine to another, as if it had just been received.
fn copy_newest(from: &Machine, to: &Machine) {
    let name = newest(from);
    let file = from.disk.open(&name, OpenMode::Existing, Access::Buffered);
    let len = file.unwrap().len().unwrap();
    let bytes = from.disk.peek(&name, 0, len).unwrap();
    let copy = to.disk.open(&name, OpenMode::CreateNew, Access::Buffered);
    let copy = copy.unwrap();
    copy.write_at(&bytes, 0).unwrap();
    copy.sync().unwrap();
    to.disk.sync_dir(DIR).unwrap();
}

/// A snapshot counts as soon as its file is complete, a moment before openraft drops the log entries that it
/// contradicts.
#[test]
fn a_voter_starts_after_a_crash_between_a_snapshot_and_its_log() {
    run(async {
        let mut cluster = Cluster::new(74);
        cluster.found(3).await;
        let mut acknowledged = cluster.propose_all(0..20).await;
        cluster.settle(&acknowledged, "before").await;
        // A leader appends 200 entries that no other voter gets, and loses power.
        let old = cluster.led().await;
        cluster.exchange.split(&[old], &cluster.followers());
        let host = cluster.hosts[&old].clone();
        let before = host.metrics().last_index.unwrap();
        for number in 1_000..1_200 {
            let host = host.clone();
            tokio::spawn(async move { host.propose(payload(number)).await });
        }
        while host.metrics().last_index.unwrap() < before + 200 {
            pause(1).await;
        }
        cluster.crash(old, 1, 0).await;
        // The others commit fewer entries, and build a snapshot.
        acknowledged.extend(cluster.propose_all(20..60).await);
        cluster.forget_the_past().await;
        let leader = cluster.led().await;
        copy_newest(&cluster.machines[&leader], &cluster.machines[&old]);
        cluster.exchange.mend();
        for round in 0..2 {
            cluster.start(old).await;
            acknowledged.extend(cluster.propose_all(60 + round..61 + round).await);
            cluster.settle(&acknowledged, "started").await;
            cluster.crash(old, 2 + round, 0).await;
        }
    });
}

/// Every receiver refuses the damaged file, and the log that could replace it is purged.
#[test]
fn a_damaged_snapshot_on_the_leader_is_replaced() {
    for seed in [75, 76] {
        replace_damaged(seed);
    }
}

fn replace_damaged(seed: u64) {
    run(async {
        let mut cluster = Cluster::new(seed);
        cluster.found(3).await;
        let acknowledged = cluster.propose_all(0..100).await;
        cluster.settle(&acknowledged, "before").await;
        cluster.forget_the_past().await;
        let leader = cluster.led().await;
        let machine = &cluster.machines[&leader];
        machine.disk.flip(&newest(machine), 3, 3).unwrap();
        cluster.add_machine(4);
        cluster.start(4).await;
        let host = cluster.hosts[&leader].clone();
        host.add_learner(member(4)).await.unwrap();
        cluster.settle(&acknowledged, "with a learner").await;
        assert!(cluster.exchange.piece_bytes() > 0, "some other way");
        assert_eq!(cluster.led().await, leader);
    });
}

#[test]
#[ignore = "full check: slow"]
fn a_voter_that_falls_behind_again_gets_only_the_new_tables() {
    run(async {
        let mut cluster = Cluster::new(77);
        cluster.found(3).await;
        let away = cluster.followers()[0];
        let mut acknowledged = Vec::new();
        let mut sent = Vec::new();
        for numbers in [0..2_000, 2_000..2_020] {
            cluster.crash(away, 1, 0).await;
            acknowledged.extend(cluster.propose_all(numbers).await);
            cluster.forget_the_past().await;
            // The leader keeps its log for a while after a transfer.
            pause(6_000).await;
            cluster.start(away).await;
            cluster.settle(&acknowledged, "back").await;
            sent.push(cluster.exchange.piece_bytes());
        }
        assert!((1..sent[0] / 2).contains(&(sent[1] - sent[0])), "{sent:?}");
    });
}

#[test]
fn the_length_of_the_journal_does_not_follow_that_of_the_store() {
    run(async {
        let mut cluster = Cluster::new(79);
        cluster.add_machine(1);
        cluster
            .machines
            .get_mut(&1)
            .unwrap()
            .settings
            .snapshot_segments = 4;
        cluster.start(1).await;
        let host = cluster.hosts[&1].clone();
        host.initialize(vec![member(1)]).await.unwrap();
        cluster.led().await;
        for number in 0..200_u32 {
            host.propose(number.to_be_bytes().repeat(1_000).into())
                .await
                .unwrap();
            pause(200).await;
            assert!(host.metrics().journal.live <= 7, "{number}");
        }
        let segment_len = cluster.machines[&1].settings.journal.segment_len;
        assert!(host.shelf().newest_len() > 10 * segment_len);
    });
}

#[test]
fn a_short_log_is_purged_too_if_the_disk_has_little_room() {
    run(async {
        let mut cluster = Cluster::new(81);
        cluster.add_machine(1);
        let machine = cluster.machines.get_mut(&1).unwrap();
        machine.settings.keep_free = 4 << 20;
        machine.disk.set_capacity(4 << 20);
        cluster.start(1).await;
        let host = cluster.hosts[&1].clone();
        host.initialize(vec![member(1)]).await.unwrap();
        cluster.propose_all(0..100).await;
        assert!(host.metrics().journal.live > 3);
        pause(15_000).await;
        assert_eq!(host.metrics().journal.live, 1);
    });
}

#[test]
fn a_voter_without_room_for_a_checkpoint_is_stalled_until_it_has_room() {
    run(async {
        let mut cluster = Cluster::new(83);
        cluster.found(3).await;
        let away = cluster.followers()[0];
        cluster.crash(away, 1, 0).await;
        let acknowledged = cluster.propose_all(0..100).await;
        cluster.forget_the_past().await;
        let disk = cluster.machines[&away].disk.clone();
        let space = disk.space().unwrap();
        disk.set_capacity(space.total - space.free);
        cluster.start(away).await;
        pause(15_000).await;
        let leader = cluster.hosts[&cluster.led().await].clone();
        assert_eq!(leader.stalled_members(), [away]);
        disk.set_capacity(space.total);
        cluster.settle(&acknowledged, "with room").await;
        pause(6_000).await;
        assert!(leader.stalled_members().is_empty());
    });
}
