//! Tests of broken links. The caller reaches the server through a wire that drops packets, and a relay reaches both.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::NodeId;
use cairn_wire::frame::FrameType;
use cairn_world::real::RealClock;
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout};

use super::super::*;
use super::rig::{CALLER, Cluster, LONG, SERVER, SHORT, heartbeats, loopback, serve};

const RELAY: NodeId = NodeId(0x4e);
const ANY_LENGTH: usize = usize::MAX;

/// Forwards the datagrams of one caller that are not longer than the limit of their direction.
#[derive(Debug)]
struct Wire {
    address: SocketAddr,
    longest: Arc<[AtomicUsize; 2]>,
}

impl Wire {
    async fn to(server: SocketAddr) -> Self {
        let socket = UdpSocket::bind(loopback()).await.unwrap();
        let wire = Self {
            address: socket.local_addr().unwrap(),
            longest: Arc::new([ANY_LENGTH; 2].map(AtomicUsize::new)),
        };
        let longest = Arc::clone(&wire.longest);
        tokio::spawn(async move {
            let (mut buffer, mut caller) = (vec![0; 1 << 16], server);
            while let Ok((len, from)) = socket.recv_from(&mut buffer).await {
                let (to, longest) = if from == server {
                    (caller, &longest[1])
                } else {
                    caller = from;
                    (server, &longest[0])
                };
                if len <= longest.load(Ordering::Relaxed) {
                    let _ = socket.send_to(&buffer[..len], to).await;
                }
            }
        });
        wire
    }

    fn limit(&self, outward: usize, back: usize) {
        self.longest[0].store(outward, Ordering::Relaxed);
        self.longest[1].store(back, Ordering::Relaxed);
    }
}

/// Answers with the request, if it comes from the caller with only its own role.
#[derive(Debug)]
struct Mirror;

#[boxed]
impl Handler for Mirror {
    async fn handle(&self, peer: &Peer, call: &mut ServerCall) -> Result<(), Abort> {
        assert_eq!(peer.node, CALLER);
        assert_eq!(peer.roles, Roles::of(&[Role::Gateway]));
        let request = call.next().await?.unwrap();
        call.send(request).await
    }
}

/// A pool that pings its members for as long as the runtime exists.
fn pool(endpoint: Endpoint, members: &[(NodeId, String)]) -> Arc<Pool> {
    let pool = Arc::new(Pool::new(Arc::new(endpoint), Arc::new(RealClock::new())));
    pool.learn(members);
    let watching = Arc::clone(&pool);
    tokio::spawn(async move { watching.watch(|_| true).await });
    pool
}

async fn until(condition: impl Fn() -> bool) {
    let waiting = async {
        while !condition() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(LONG, waiting).await.unwrap();
}

struct Triangle {
    caller: Arc<Pool>,
    server: Endpoint,
    wire: Wire,
}

impl Triangle {
    async fn new() -> Self {
        let cluster = Cluster::new(1);
        let dispatcher = heartbeats()
            .with(FrameType::Metadata, Arc::new(Mirror))
            .with(FrameType::Consensus, Arc::new(Mirror));
        let (server, server_address) = cluster.server(dispatcher);
        let pings = Arc::new(HeartbeatHandler::new(RELAY));
        let (relay, relay_address) = serve(
            cluster.local(cluster.identity(RELAY, &Role::ALL)),
            Dispatcher::default().with(FrameType::Control, pings),
        );
        pool(relay, &[(SERVER, server_address.to_string())]);
        let wire = Wire::to(server_address).await;
        let members = [
            (SERVER, wire.address.to_string()),
            (RELAY, relay_address.to_string()),
        ];
        Self {
            caller: pool(cluster.caller(&[Role::Gateway]), &members),
            server,
            wire,
        }
    }

    fn peer(&self) -> Arc<RemotePeer> {
        self.caller.connections(SERVER).unwrap().bulk
    }

    /// Repeats a long call until it is answered on a connection through `relay`.
    async fn until_answered(&self, relay: Option<NodeId>) {
        let (peer, request) = (self.peer(), Bytes::from(vec![7; 100_000]));
        let path = || peer.connector.living().map(|link| link.relay);
        let calls = async {
            loop {
                let is_on_path = path() == Some(relay);
                let answer = peer.call(FrameType::Metadata, request.clone(), SHORT).await;
                if is_on_path && answer.as_ref() == Ok(&request) {
                    return;
                }
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(LONG, calls).await.unwrap();
    }
}

#[tokio::test]
async fn a_probe_finds_a_link_of_other_members_that_has_just_broken() {
    let cluster = Cluster::new(1);
    let (_server, server_address) = cluster.server(heartbeats());
    let pings = Arc::new(HeartbeatHandler::new(RELAY));
    let (relay, relay_address) = serve(
        cluster.local(cluster.identity(RELAY, &Role::ALL)),
        Dispatcher::default().with(FrameType::Control, pings),
    );
    let wire = Wire::to(server_address).await;
    pool(relay, &[(SERVER, wire.address.to_string())]);
    let members = [
        (SERVER, server_address.to_string()),
        (RELAY, relay_address.to_string()),
    ];
    let caller = pool(cluster.caller(&[Role::Gateway]), &members);
    let until_linked = async {
        for (one, other) in [(RELAY, SERVER), (SERVER, RELAY), (SERVER, CALLER)] {
            while !caller.are_linked(one, other).await {
                sleep(Duration::from_millis(20)).await;
            }
        }
    };
    timeout(LONG, until_linked).await.unwrap();
    for (outward, back) in [(ANY_LENGTH, 0), (0, ANY_LENGTH)] {
        wire.limit(outward, back);
        let probe = timeout(Duration::from_millis(300), caller.are_linked(RELAY, SERVER));
        assert_ne!(probe.await, Ok(true));
        assert!(caller.are_linked(CALLER, SERVER).await);
    }
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn calls_go_through_a_relay_with_their_own_roles_until_the_link_is_repaired() {
    let triangle = Triangle::new().await;
    triangle.wire.limit(ANY_LENGTH, 0);
    triangle.until_answered(Some(RELAY)).await;
    let peer = triangle.peer();
    assert!(!peer.is_on_this_machine());
    let refused = peer.call(FrameType::Consensus, Bytes::new(), LONG).await;
    assert_eq!(refused, Err(CallError::Refused(Refusal::Role)));
    until(|| triangle.caller.is_reachable(SERVER) && triangle.server.is_called_by(CALLER)).await;
    let is_named = || (triangle.caller.broken_links().iter()).any(|link| link.node == SERVER);
    until(is_named).await;
    triangle.wire.limit(ANY_LENGTH, ANY_LENGTH);
    triangle.until_answered(None).await;
    until(|| !is_named()).await;
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn a_link_that_begins_to_drop_large_packets_is_left() {
    let test = async |outward, back| {
        let triangle = Triangle::new().await;
        triangle.until_answered(None).await;
        triangle.wire.limit(outward, back);
        triangle.until_answered(Some(RELAY)).await;
    };
    tokio::join!(test(600, ANY_LENGTH), test(ANY_LENGTH, 600));
}

#[tokio::test]
async fn a_member_that_has_stopped_is_no_broken_link() {
    let triangle = Triangle::new().await;
    triangle.until_answered(None).await;
    triangle.server.close().await;
    until(|| !triangle.caller.is_reachable(SERVER)).await;
    sleep(SHORT).await;
    assert!(triangle.peer().heartbeat(1, SHORT).await.is_err());
    assert_eq!(triangle.caller.broken_links(), []);
}

/// The name stands for 127.0.0.1, as if a name server still had the old address.
#[tokio::test]
async fn a_member_is_found_at_the_address_from_which_it_connects() {
    let cluster = Cluster::new(1);
    let identity = cluster.identity(SERVER, &Role::ALL);
    let moved = ([127, 0, 0, 2], 0).into();
    let server = Endpoint::bind(moved, cluster.local(identity), Some(heartbeats())).unwrap();
    let port = server.local_addr().unwrap().port();
    let _old = std::net::UdpSocket::bind(("127.0.0.1", port));
    let pings = Arc::new(HeartbeatHandler::new(CALLER));
    let (caller, address) = serve(
        cluster.local(cluster.identity(CALLER, &Role::ALL)),
        Dispatcher::default().with(FrameType::Control, pings),
    );
    let caller = pool(caller, &[(SERVER, format!("localhost:{port}"))]);
    let peer = caller.connections(SERVER).unwrap().commands;
    let moment = Duration::from_millis(300);
    assert!(peer.heartbeat(1, moment).await.is_err());
    let back = server.peer(CALLER, &[address]);
    back.heartbeat(1, LONG).await.unwrap();
    until(|| peer.connections() > 0).await;
    peer.heartbeat(2, LONG).await.unwrap();
}
