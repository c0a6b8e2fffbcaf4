//! Tests of a process that is killed.

use std::sync::Arc;
use std::time::Duration;

use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use tokio::runtime::Runtime;

use super::super::*;
use super::rig::{Cluster, LONG, SERVER, heartbeats, loopback};
use crate::quic::tuning;

/// Starts a server in its own runtime. When the runtime is shut down, its connections are not
/// closed properly.
fn serve(local: LocalNode, address: std::net::SocketAddr) -> Option<(Runtime, Endpoint)> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let bound = runtime.block_on(async { Endpoint::bind(address, local, Some(heartbeats())) });
    Some((runtime, bound.ok()?))
}

/// A caller that does not learn of the restart always waits for the idle timeout, so one quick answer is proof. Real
/// sockets allow no simulated time, and a busy machine can delay the other answers.
#[test]
#[ignore = "full check: measures real time"]
fn a_peer_that_was_killed_and_is_back_answers_at_once() {
    let mut times = (0..10).filter_map(|_| time_until_answer());
    assert!(times.any(|took| took < tuning::IDLE_TIMEOUT / 2));
}

/// Without a sentinel, no member counts as stopped after a kill, so one success is proof.
#[test]
fn a_member_that_was_killed_is_avoided_at_once() {
    assert!((1..=10).any(|attempt| is_kill_noticed(attempt * Duration::from_millis(200))));
}

/// Kills a member once its sentinel has had the time `to_connect`. Returns whether that is noticed before any timeout.
fn is_kill_noticed(to_connect: Duration) -> bool {
    let cluster = Cluster::new(1);
    let identity = cluster.identity(SERVER, &Role::ALL);
    let (threads, server) = serve(cluster.local(identity), loopback()).unwrap();
    let calling = Runtime::new().unwrap();
    let caller = calling.block_on(async { cluster.caller(&[Role::Gateway]) });
    let pool = Pool::new(Arc::new(caller), Arc::new(RealClock::new()));
    pool.learn(&[(SERVER, server.local_addr().unwrap().to_string())]);
    let connections = pool.connections(SERVER).unwrap();
    for peer in connections.all() {
        calling.block_on(peer.heartbeat(1, LONG)).unwrap();
    }
    std::thread::sleep(to_connect);
    assert!(!pool.has_stopped(SERVER));

    threads.shutdown_timeout(LONG);
    let call = connections.bulk.heartbeat(2, tuning::IDLE_TIMEOUT / 2);
    let clock = RealClock::new();
    let begun = clock.monotonic();
    assert!(calling.block_on(call).is_err());
    let took = clock.monotonic().saturating_sub(begun);
    took < Duration::from_millis(300) && pool.has_stopped(SERVER) && !pool.is_reachable(SERVER)
}

/// Restarts a peer. Returns `None` if another test gets its port in between.
fn time_until_answer() -> Option<Duration> {
    let cluster = Cluster::new(1);
    let identity = cluster.identity(SERVER, &Role::ALL);
    let (threads, server) = serve(cluster.local(identity.clone()), loopback())?;
    let address = server.local_addr().unwrap();
    let calling = Runtime::new().unwrap();
    let caller = calling.block_on(async { cluster.caller(&[Role::Gateway]) });
    let peer = caller.peer(SERVER, &[address]);
    calling.block_on(peer.heartbeat(1, LONG)).unwrap();

    threads.shutdown_timeout(LONG);
    drop(server);
    let (_threads, _server) = serve(cluster.local(identity), address)?;
    let clock = RealClock::new();
    let begun = clock.monotonic();
    // The first call may still be sent to the old process.
    let mut number = 2;
    while calling.block_on(peer.heartbeat(number, LONG)).is_err() {
        std::thread::sleep(Duration::from_millis(10));
        number += 1;
    }
    Some(clock.monotonic().saturating_sub(begun))
}
