//! The pauses after the failure of one voter, and elections that must not happen. The timeouts are the default ones.

use std::time::Duration;

use cairn_metadata::journal::Driver;
use cairn_metadata::raft::{ProposeError, RaftSettings};
use cairn_world::Clock as _;

use super::cluster::{Cluster, pause, run, run_in_real_time};
use super::network::Weather;
use super::slow_disks::Gate;
use super::world::payload;

/// The round trip of links with about 100 ms in each direction.
const FAR: Duration = Duration::from_millis(210);

/// Starts three voters. The journal of the first voter, which leads, has this driver and a gate.
async fn voters(seed: u64, driver: Driver, round_trip: Duration) -> Cluster {
    let mut cluster = Cluster::new(seed);
    let defaults = RaftSettings::new([0; 16], 1);
    cluster.gates.insert(1, Gate::default());
    for id in 1..=3 {
        cluster.add_machine(id);
        let settings = &mut cluster.machines.get_mut(&id).unwrap().settings;
        settings.heartbeat = defaults.heartbeat;
        settings.election = defaults.election;
        settings.call_timeout = defaults.call_timeout;
        settings.propose_timeout = defaults.propose_timeout;
        if id == 1 {
            settings.journal.driver = driver;
        }
        cluster.exchange.lag(id, round_trip);
        cluster.start(id).await;
    }
    cluster.initialize(3).await;
    assert_eq!(cluster.leader(), Some(1));
    cluster
}

fn term(cluster: &Cluster) -> u64 {
    let terms = cluster.metrics().into_iter().map(|metrics| metrics.term);
    terms.max().unwrap()
}

/// Kills a voter, which the `observers` notice. Returns the time until the next write is acknowledged, and the elections.
async fn kill(cluster: &mut Cluster, victim: u64, observers: &[u64]) -> (Duration, u64) {
    let (begun, term_before) = (cluster.clock.monotonic(), term(cluster));
    cluster.crash(victim, 1, 0).await;
    for observer in observers {
        cluster.exchange.report_exit(*observer, victim);
    }
    let acknowledged = cluster.propose(100).await.unwrap();
    let took = cluster.clock.monotonic() - begun;
    pause(3_000).await;
    cluster.settle(&[acknowledged], "after the kill").await;
    (took, term(cluster) - term_before)
}

#[test]
fn a_killed_leader_is_replaced_at_once_by_one_election() {
    for (round_trip, limit_ms) in [(Duration::ZERO, 800), (FAR, 2_000)] {
        for (seed, rest_ms) in [(1, 0), (2, 130), (3, 2_070)] {
            run(async {
                let mut cluster = voters(seed, Driver::Inline, round_trip).await;
                cluster.propose_all(0..3).await;
                pause(rest_ms).await;
                let (took, elections) = kill(&mut cluster, 1, &[2, 3]).await;
                assert!(took.as_millis() <= limit_ms, "{round_trip:?}: {took:?}");
                assert_eq!(elections, 1, "{round_trip:?}, seed {seed}");
            });
        }
    }
}

#[test]
fn the_follower_with_the_longer_log_replaces_a_killed_leader() {
    for lagging in [2, 3] {
        run(async {
            let mut cluster = voters(lagging, Driver::Inline, Duration::ZERO).await;
            pause(50).await;
            cluster.exchange.cut_way(1, lagging);
            let acknowledged = cluster.propose_all(0..3).await;
            let (took, elections) = kill(&mut cluster, 1, &[2, 3]).await;
            assert!(took.as_millis() <= 800 && elections == 1, "{took:?}");
            assert_ne!(cluster.leader(), Some(lagging));
            cluster.settle(&acknowledged, "the earlier writes").await;
        });
    }
}

#[test]
fn a_killed_follower_causes_no_pause_and_no_election() {
    run(async {
        let mut cluster = voters(4, Driver::Inline, Duration::ZERO).await;
        let (took, elections) = kill(&mut cluster, 2, &[1, 3]).await;
        assert!(took.as_millis() <= 50 && elections == 0, "{took:?}");
    });
}

#[test]
fn slow_links_late_messages_and_one_mistaken_follower_cause_no_election() {
    run(async {
        let cluster = voters(5, Driver::Inline, FAR).await;
        let term_before = term(&cluster);
        cluster.exchange.weather(Weather {
            delay: Duration::from_millis(200),
            ..Weather::default()
        });
        cluster.exchange.report_exit(3, 1);
        assert_eq!(cluster.propose_all(0..20).await.len(), 20);
        pause(10_000).await;
        assert_eq!((cluster.leader(), term(&cluster)), (Some(1), term_before));
    });
}

#[test]
fn a_leader_whose_disk_hangs_hands_over_and_releases_its_proposals() {
    run_in_real_time(async {
        let cluster = voters(6, Driver::Thread, Duration::ZERO).await;
        let mut acknowledged = cluster.propose_all(0..3).await;
        cluster.settle(&acknowledged, "before").await;
        let closed = cluster.gates[&1].close();
        let (host, begun) = (cluster.hosts[&1].clone(), cluster.clock.monotonic());
        let proposed = tokio::spawn(async move { host.propose(payload(3)).await });
        // Time can be simulated while the only thread waits at the gate.
        pause(100).await;
        tokio::time::pause();
        assert_eq!(proposed.await.unwrap(), Err(ProposeError::Unknown));
        acknowledged.push(cluster.propose(4).await.unwrap());
        let took = cluster.clock.monotonic() - begun;
        assert!((2_000..3_000).contains(&took.as_millis()), "{took:?}");
        assert_ne!(cluster.leader(), Some(1));
        tokio::time::resume();
        drop(closed);
        cluster.settle(&acknowledged, "after").await;
    });
}
