//! Voters whose clocks differ.

use cairn_world::Clock as _;

use super::cluster::{Cluster, pause, run};

const TWENTY_MINUTES: i64 = 1_200_000;

/// Checks that every voter names the right time, and that a voter with a right clock leads.
async fn must_agree(cluster: &Cluster, wrong: u64) {
    pause(10_000).await;
    for (id, host) in &cluster.hosts {
        let time = host.voter_time();
        let error = time.wall_ms.abs_diff(cluster.clock.wall());
        assert!(time.is_agreed && error < 1_000, "{id}: {time:?}");
        assert_eq!(host.stamp().is_ok(), *id != wrong, "{id}");
    }
    assert_ne!(cluster.led().await, wrong);
}

#[test]
fn a_leader_whose_clock_jumps_is_outvoted_also_among_two() {
    for (voters, error) in [(3, TWENTY_MINUTES), (2, -TWENTY_MINUTES)] {
        run(async {
            let mut cluster = Cluster::new(61);
            cluster.found(voters).await;
            pause(3_000).await;
            let wrong = cluster.led().await;
            cluster.clocks[&wrong].jump_wall(error);
            must_agree(&cluster, wrong).await;
        });
    }
}

#[test]
fn of_two_voters_the_one_that_kept_running_knows_the_time() {
    run(async {
        let mut cluster = Cluster::new(62);
        cluster.found(2).await;
        pause(3_000).await;
        cluster.crash(2, 1, u64::MAX).await;
        pause(20_000).await;
        cluster.clocks[&2].jump_wall(TWENTY_MINUTES);
        cluster.start(2).await;
        must_agree(&cluster, 2).await;
        // The wrong voter remembers the right time too.
        cluster.crash(1, 1, u64::MAX).await;
        cluster.start(1).await;
        must_agree(&cluster, 2).await;
    });
}

#[test]
fn two_voters_that_start_with_different_clocks_claim_no_time() {
    run(async {
        let mut cluster = Cluster::new(63);
        cluster.found(2).await;
        for id in [1, 2] {
            cluster.crash(id, 1, u64::MAX).await;
        }
        cluster.clocks[&2].jump_wall(TWENTY_MINUTES);
        for id in [1, 2] {
            cluster.start(id).await;
        }
        pause(5_000).await;
        for host in cluster.hosts.values() {
            assert!(!host.voter_time().is_agreed && host.stamp().is_err());
        }
    });
}
