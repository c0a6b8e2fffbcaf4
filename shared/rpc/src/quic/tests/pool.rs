//! Tests which members count as reachable, and which have come back.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cairn_model::NodeId;
use cairn_world::Clock;

use super::super::*;
use super::rig::{CALLER, Cluster, LONG, SERVER, call_as, heartbeats, serve};

/// A pool with running pings, and its clock.
struct Watched {
    pool: Arc<Pool>,
    clock: Arc<dyn Clock>,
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
        let clock = Arc::clone(&local.clock);
        let pool = Arc::new(Pool::new(Arc::new(call_as(local)), Arc::clone(&clock)));
        pool.learn(&[(SERVER, member.to_string())]);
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
                self.clock.sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(LONG, come).await.expect("it is back");
    }
}

/// Binds an address that was in use a moment ago. The old socket is closed once all tasks of its
/// endpoint have ended, and another test may have got the port for a while.
async fn bind_again<E: std::fmt::Debug>(
    clock: &Arc<dyn Clock>,
    bind: impl Fn() -> Result<Endpoint, E>,
) -> Endpoint {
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
    // The member is stopped for longer than the interval of the pings, and then so briefly that no
    // ping is missed.
    for away in [Duration::from_millis(1_800), Duration::ZERO] {
        let steady = watched.clock.monotonic();
        watched.clock.sleep(Duration::from_millis(1_300)).await;
        assert!(watched.pool.is_reachable(SERVER));
        assert!(
            !watched.pool.is_back_since(SERVER, steady),
            "nothing happened"
        );
        server.close().await;
        drop(server);
        let gone = watched.clock.monotonic();
        watched.clock.sleep(away).await;
        assert!(!watched.pool.is_back_since(SERVER, gone), "it is away");
        server = bind_again(&watched.clock, || {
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
