//! Tests which members count as reachable, and which have come back.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use cairn_model::NodeId;
use cairn_world::Clock;
use cairn_world::real::RealClock;
use cairn_world::sim::SimClock;

use super::super::*;
use super::rig::{CALLER, Cluster, LONG, SERVER, call_as, heartbeats, serve};
use crate::liveness::PING_EVERY;

const MOMENT: Duration = Duration::from_millis(1);

/// Pings leave in real time, but only the test lets time pass between their answers. A stall is therefore no absence.
#[derive(Debug)]
struct PoolClock(SimClock);

impl Clock for PoolClock {
    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    fn wall(&self) -> u64 {
        self.0.wall()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        RealClock::new().sleep(duration)
    }
}

/// A pool with running pings, and its clock.
struct Watched {
    pool: Arc<Pool>,
    clock: SimClock,
    watching: tokio::task::JoinHandle<()>,
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.watching.abort();
    }
}

impl Watched {
    fn new(cluster: &Cluster, member: SocketAddr) -> Self {
        let local = cluster.local(cluster.identity(CALLER, &[Role::Gateway]));
        let clock = SimClock::new();
        let pool_clock = Arc::new(PoolClock(clock.clone()));
        let pool = Arc::new(Pool::new(Arc::new(call_as(local)), pool_clock));
        pool.learn(&[(SERVER, member.to_string())]);
        clock.advance(MOMENT);
        let watched = Arc::clone(&pool);
        Self {
            pool,
            clock,
            watching: tokio::spawn(async move { watched.watch(|_| true).await }),
        }
    }

    /// Waits until the member has come back after `moment`.
    async fn until_back_since(&self, moment: Duration) {
        let come = async {
            while !self.pool.is_back_since(SERVER, moment) {
                RealClock::new().sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(LONG, come).await.expect("it is back");
    }
}

/// Binds an address that was in use a moment ago. The old socket is closed once all tasks of its
/// endpoint have ended, and another test may have got the port for a while.
async fn bind_again<E: std::fmt::Debug>(bind: impl Fn() -> Result<Endpoint, E>) -> Endpoint {
    let clock = RealClock::new();
    let deadline = clock.monotonic() + LONG;
    loop {
        match bind() {
            Ok(endpoint) => return endpoint,
            Err(error) => assert!(clock.monotonic() < deadline, "{error:?}"),
        }
        clock.sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_member_that_stays_is_not_back_and_one_that_was_restarted_is() {
    let cluster = Cluster::new(1);
    let identity = cluster.identity(SERVER, &Role::ALL);
    let (mut server, address) = serve(cluster.local(identity.clone()), heartbeats());
    let watched = Watched::new(&cluster, address);
    watched.until_back_since(Duration::ZERO).await;
    let pinged = watched.pool.connections(SERVER).unwrap().commands;
    // The member is stopped for longer than the interval of the pings, and then so briefly that no
    // ping is missed.
    for (starts, away) in [(1, 4 * PING_EVERY), (2, MOMENT)] {
        let steady = watched.clock.monotonic();
        watched.clock.advance(PING_EVERY);
        RealClock::new().sleep(2 * PING_EVERY).await;
        assert!(watched.pool.is_reachable(SERVER));
        // QUIC has real timers, and a stall of seconds ends its connection.
        let has_reconnected = pinged.connections() > starts;
        assert!(
            has_reconnected || !watched.pool.is_back_since(SERVER, steady),
            "nothing happened"
        );
        server.close().await;
        drop(server);
        // The answers to earlier pings have arrived when this one fails.
        assert!(pinged.heartbeat(0, PING_EVERY).await.is_err());
        let gone = watched.clock.monotonic();
        watched.clock.advance(away);
        assert!(!watched.pool.is_back_since(SERVER, gone), "it is away");
        assert!(
            !watched.pool.is_reachable(SERVER) || has_reconnected,
            "it has said that it stops"
        );
        server = bind_again(|| {
            let local = cluster.local(identity.clone());
            Endpoint::bind(address, local, Some(heartbeats()))
        })
        .await;
        watched.until_back_since(gone).await;
        assert!(watched.pool.is_reachable(SERVER));
    }
    let stranger = NodeId(SERVER.0 + 1);
    assert!(!watched.pool.is_back_since(stranger, Duration::ZERO));
}
