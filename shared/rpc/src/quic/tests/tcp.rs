//! Tests of the TCP connections for the cells of shards.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::Coding;
use cairn_telemetry::{Registry, catalog};
use cairn_wire::frame::FrameType;
use cairn_world::sim::SimClock;
use futures_util::future::{join_all, try_join_all};
use tokio::time::{sleep, timeout};

use super::super::tcp::{Connections, IfNoneIdle};
use super::super::{LocalNode, Resources, Role, TcpPort, TransportLimits, tuning};
use super::rig::{CALLER, LONG};
use super::shards::{
    Scene, a_failed_write_says_why, cells, errors_arrive, header, read, round_trips, scene_with,
    scene_with_tcp, store,
};
use crate::{ShardService as _, ShardUpload};

/// Waits until the next call uses TCP.
async fn connected(scene: &Scene) -> Arc<Connections> {
    let link = scene.peer.link(&scene.peer.deadline(LONG)).await.unwrap();
    let tcp = link.tcp.expect("the server names its port");
    // Each attempt to take a connection would establish one more.
    if let Some(connection) = tcp.take(IfNoneIdle::UseQuic).await {
        tcp.put(connection);
    }
    let idle = async {
        while tcp.idle() == 0 {
            sleep(Duration::from_millis(2)).await;
        }
    };
    timeout(LONG, idle).await.unwrap();
    tcp
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full check: slow"]
async fn cells_move_over_tcp_once_a_connection_exists() {
    let scene = scene_with_tcp();
    let tcp = connected(&scene).await;
    round_trips(&scene).await;
    assert_eq!(tcp.idle(), 1, "one connection was enough");
    let link = scene.peer.link(&scene.peer.deadline(LONG)).await.unwrap();
    let over_quic = link.connection.stats().udp_tx.bytes;
    assert!(over_quic < 1 << 20, "{over_quic}");
}

#[tokio::test]
async fn errors_arrive_over_tcp() {
    let scene = scene_with_tcp();
    let tcp = connected(&scene).await;
    errors_arrive(&scene).await;
    assert!(
        tcp.take(IfNoneIdle::UseQuic).await.is_some(),
        "a complete answer ends no connection"
    );
}

#[tokio::test]
async fn a_failed_write_over_tcp_says_why_however_much_was_sent_ahead() {
    for after in [0, 1, 40, 200] {
        let scene = scene_with_tcp();
        connected(&scene).await;
        a_failed_write_says_why(&scene, after).await;
    }
}

#[tokio::test]
async fn a_call_is_repeated_over_quic_if_its_tcp_connection_has_ended() {
    let scene = scene_with_tcp();
    let header = header(Coding::new(1, 0).unwrap(), 300_000);
    store(&scene.client, header).await.unwrap();
    let tcp = connected(&scene).await;
    let mut connection = tcp.take(IfNoneIdle::UseQuic).await.unwrap();
    // The server closes a connection after a malformed call.
    let malformed = Bytes::from_static(b"?");
    let call = connection.writer.send(FrameType::Control, malformed);
    call.await.unwrap();
    tcp.put(connection);
    let found = scene.client.read(read(&header, 0, u32::MAX)).await.unwrap();
    assert!(found.cells == cells(&header));
}

#[tokio::test]
async fn a_former_member_is_not_served_over_tcp() {
    let scene = scene_with_tcp();
    let header = header(Coding::new(1, 0).unwrap(), 300_000);
    store(&scene.client, header).await.unwrap();
    connected(&scene).await;
    scene.members.remove(CALLER);
    assert!(scene.client.read(read(&header, 0, 1)).await.is_err());
}

#[tokio::test]
async fn a_dropped_upload_over_tcp_gives_its_space_back() {
    let scene = scene_with_tcp();
    connected(&scene).await;
    let header = header(Coding::new(1, 0).unwrap(), 1 << 20);
    let mut upload = scene.client.prepare(header).await.unwrap();
    upload.write(&cells(&header)).await.unwrap();
    drop(upload);
    let dropped = scene.store.dropped.notified();
    timeout(LONG, dropped).await.unwrap();
    assert_eq!(scene.store.stored(), []);
}

#[tokio::test]
async fn a_waiting_read_is_dropped_when_its_caller_has_gone() {
    let scene = scene_with_tcp();
    let header = header(Coding::new(1, 0).unwrap(), 300_000);
    let _busy = scene.store.read_gate.write().await;
    let abandon = async || {
        tokio::select! {
            outcome = scene.client.read(read(&header, 0, 1)) => panic!("{outcome:?}"),
            () = scene.store.begun.notified() => {}
        }
        timeout(LONG, scene.store.dropped.notified()).await.unwrap();
    };
    // The first call finds no TCP connection, and uses QUIC.
    abandon().await;
    connected(&scene).await;
    abandon().await;
}

/// The kernel keeps the TCP connections of a frozen process open. Only its QUIC connections end.
#[tokio::test]
async fn an_upload_over_tcp_gives_its_space_back_when_the_quic_connections_end() {
    let scene = scene_with_tcp();
    connected(&scene).await;
    let header = header(Coding::new(1, 0).unwrap(), 1 << 20);
    let _upload = scene.client.prepare(header).await.unwrap();
    let link = scene.peer.link(&scene.peer.deadline(LONG)).await.unwrap();
    let dropped = scene.store.dropped.notified();
    link.connection.close(0_u8.into(), b"");
    timeout(LONG, dropped).await.unwrap();
}

/// A caller whose clock stands still, so that no wait for a connection ends early.
struct Caller {
    scene: Scene,
    clock: SimClock,
    registry: Registry,
}

impl Caller {
    fn new(tcp_outgoing: usize) -> Self {
        let (clock, registry) = (SimClock::new(), Registry::new());
        let resources = Arc::new(Resources::new(TransportLimits {
            tcp_outgoing,
            ..TransportLimits::default()
        }));
        resources.export_metrics(&registry);
        let adapt = |local| LocalNode {
            clock: Arc::new(clock.clone()),
            resources,
            ..local
        };
        Self {
            scene: scene_with(TcpPort::Any, adapt, &Role::ALL, LONG),
            clock,
            registry,
        }
    }

    /// Begins so many uploads at once, and writes their cells when all have begun.
    async fn upload(&self, count: usize) -> Vec<Box<dyn ShardUpload>> {
        let header = header(Coding::new(1, 0).unwrap(), SHARD);
        let begun = (0..count).map(|_| self.scene.client.prepare(header));
        let mut uploads = timeout(LONG, try_join_all(begun)).await.unwrap().unwrap();
        let cells = cells(&header);
        for upload in &mut uploads {
            upload.write(&cells).await.unwrap();
        }
        uploads
    }

    /// The shards that were counted for TCP and for QUIC.
    fn shards(&self, direction: &str) -> [u64; 2] {
        ["tcp", "quic"].map(|transport| {
            let bytes = catalog::SHARD_BYTES_TOTAL.series(&self.registry, [transport, direction]);
            bytes.get() / SHARD
        })
    }
}

const SHARD: u64 = tuning::TCP_WAIT_FROM;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_of_uploads_gets_new_connections() {
    let caller = Caller::new(1_000);
    caller.upload(100).await;
    assert_eq!(caller.shards("sent"), [100, 0]);
}

#[tokio::test]
async fn calls_beyond_the_limit_of_connections_use_quic() {
    let caller = Caller::new(3);
    let header = header(Coding::new(1, 0).unwrap(), SHARD);
    store(&caller.scene.client, header).await.unwrap();
    let _uploads = caller.upload(5).await;
    assert_eq!(caller.shards("sent"), [1 + 3, 2]);
    let found = caller.scene.client.read(read(&header, 0, u32::MAX)).await;
    assert!(found.unwrap().cells == cells(&header));
    assert_eq!(caller.shards("received"), [0, 1]);
}

#[tokio::test]
async fn connections_that_the_load_does_not_need_are_closed() {
    let caller = Caller::new(3);
    let tcp = connected(&caller.scene).await;
    let taken = join_all([(); 3].map(|()| tcp.take(IfNoneIdle::Wait))).await;
    for connection in taken {
        tcp.put(connection.unwrap());
    }
    assert_eq!(tcp.idle(), 3);
    for _ in 0..8 {
        tcp.put(tcp.take(IfNoneIdle::UseQuic).await.unwrap());
        caller.clock.advance(tuning::TCP_IDLE / 2);
        tokio::task::yield_now().await;
    }
    assert_eq!(tcp.idle(), 1);
}
