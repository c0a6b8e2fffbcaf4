//! The round trips and messages that writes and reads cost.

use std::time::Duration;

use bytes::Bytes;
use cairn_world::Clock as _;

use super::cluster::{Cluster, pause, run};
use super::network::LONG_CALL;
use super::world::payload;

const SLOW_ROUND_TRIP: Duration = Duration::from_millis(24);

/// Starts three voters whose followers have these round trips. Returns the leader and the followers too.
async fn lagging(round_trips: [Duration; 2]) -> (Cluster, u64, [u64; 2]) {
    let mut cluster = Cluster::new(1);
    cluster.found(3).await;
    let leader = cluster.led().await;
    let followers: [u64; 2] = cluster.followers().try_into().unwrap();
    for (follower, round_trip) in followers.into_iter().zip(round_trips) {
        cluster.exchange.lag(follower, round_trip);
    }
    pause(200).await;
    (cluster, leader, followers)
}

/// Proposes `first`, and a further entry a third of a round trip later. Returns the round trips of the further entry.
async fn round_trips_after(cluster: &Cluster, leader: u64, first: Bytes) -> f64 {
    let host = &cluster.hosts[&leader];
    let second = async {
        tokio::time::sleep(SLOW_ROUND_TRIP / 3).await;
        let begun = cluster.clock.monotonic();
        host.propose(payload(2)).await.unwrap();
        (cluster.clock.monotonic() - begun).div_duration_f64(SLOW_ROUND_TRIP)
    };
    let (first, round_trips) = tokio::join!(host.propose(first), second);
    first.unwrap();
    round_trips
}

#[test]
fn an_entry_does_not_wait_for_the_previous_entry_on_a_slow_link() {
    run(async {
        let (cluster, leader, _) = lagging([SLOW_ROUND_TRIP; 2]).await;
        let round_trips = round_trips_after(&cluster, leader, payload(1)).await;
        assert!(round_trips < 1.2, "{round_trips}");
    });
}

#[test]
fn an_entry_that_overtakes_the_previous_entry_is_only_sent_again() {
    run(async {
        let (cluster, leader, _) = lagging([SLOW_ROUND_TRIP; 2]).await;
        cluster.propose_all(10..40).await;
        pause(200).await;
        cluster.exchange.hold_long_calls(SLOW_ROUND_TRIP / 2);
        let overtaken = vec![b'a'; LONG_CALL].into();
        let round_trips = round_trips_after(&cluster, leader, overtaken).await;
        // A search for the end of the follower's log would take several more.
        assert!((2.0..2.5).contains(&round_trips), "{round_trips}");
    });
}

#[test]
fn a_follower_gets_fewer_heartbeats_while_reads_do_not_need_it() {
    const READS: u32 = 200;
    /// Some reads wait for a periodic heartbeat.
    const WITH_HEARTBEATS: u32 = READS + READS / 10;
    run(async {
        let round_trips = [1, 2].map(Duration::from_millis);
        let (cluster, leader, [faster, slower]) = lagging(round_trips).await;
        let read = async |count: u32| {
            let begun = cluster.clock.monotonic();
            for _ in 0..count {
                cluster.hosts[&leader].read().await.unwrap();
            }
            cluster.clock.monotonic() - begun
        };
        let calls_before = cluster.exchange.calls_to(slower);
        assert!(read(READS).await <= WITH_HEARTBEATS * round_trips[0]);
        let calls = cluster.exchange.calls_to(slower) - calls_before;
        assert!(calls <= READS / 4, "{calls}");

        cluster.exchange.cut_way(leader, faster);
        assert!(read(1).await <= Duration::from_millis(10));
        let took = read(READS).await;
        assert!(took <= WITH_HEARTBEATS * round_trips[1], "{took:?}");
    });
}
