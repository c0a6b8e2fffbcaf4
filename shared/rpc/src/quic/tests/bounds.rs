//! Tests the limits on calls and on the length of requests, and that waiting calls continue.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_wire::frame::FrameType;
use cairn_world::real::RealClock;
use tokio::sync::{Notify, Semaphore};

use super::super::dispatch::{Bounds, Server};
use super::super::*;
use super::rig::{Cluster, LONG, SERVER, loopback};

/// A handler that holds each request until the test adds a permit.
#[derive(Debug)]
struct Holder {
    begun: Notify,
    gate: Semaphore,
}

#[boxed]
impl Handler for Holder {
    async fn handle(&self, _: &Peer, call: &mut ServerCall) -> Result<(), Abort> {
        let frame = call.next_frame().await?;
        self.begun.notify_one();
        self.gate.acquire().await.unwrap().forget();
        drop(frame);
        call.send(Bytes::from_static(b"done")).await
    }
}

fn scene(bounds: Bounds) -> (Arc<Holder>, Arc<RemotePeer>, (Endpoint, Endpoint)) {
    let cluster = Cluster::new(1);
    let holder = Arc::new(Holder {
        begun: Notify::new(),
        gate: Semaphore::new(0),
    });
    let dispatcher = Dispatcher::default().with(FrameType::Metadata, holder.clone());
    let server = Server::new(dispatcher, Arc::new(RealClock::new()), bounds);
    let local = cluster.local(cluster.identity(SERVER, &Role::ALL));
    let server = Endpoint::bind_server(loopback(), local, Some(server)).unwrap();
    let caller = cluster.caller(&[Role::Gateway]);
    let peer = caller.peer(SERVER, &[server.local_addr().unwrap()]);
    (holder, peer, (server, caller))
}

type Outcome = tokio::task::JoinHandle<Result<Bytes, CallError>>;

fn ask(peer: &Arc<RemotePeer>, len: usize) -> Outcome {
    let peer = Arc::clone(peer);
    let request = Bytes::from(vec![0; len]);
    tokio::spawn(async move { peer.call(FrameType::Metadata, request, LONG).await })
}

#[tokio::test]
async fn calls_beyond_the_limit_are_refused_and_have_no_effect() {
    let bounds = Bounds {
        calls: 2,
        bytes: 16 << 20,
    };
    let (holder, peer, _ends) = scene(bounds);
    let held = [ask(&peer, 1), ask(&peer, 1)];
    for _ in &held {
        holder.begun.notified().await;
    }
    let outcome = ask(&peer, 1).await.unwrap();
    let busy = CallError::NotReached("the peer is busy".to_owned());
    assert_eq!(outcome, Err(busy));
    holder.gate.add_permits(3);
    for call in held {
        assert_eq!(call.await.unwrap().unwrap(), "done");
    }
    // The permits are free again. The last answer may arrive slightly before that.
    let again = async { while ask(&peer, 1).await.unwrap().is_err() {} };
    tokio::time::timeout(LONG, again).await.unwrap();
}

#[tokio::test]
async fn a_connection_has_many_streams_only_when_its_calls_need_them() {
    let (holder, peer, _ends) = scene(Bounds {
        calls: 4_096,
        bytes: 16 << 20,
    });
    let link = peer.link(&peer.deadline(LONG)).await.unwrap();
    let open = || futures_util::FutureExt::now_or_never(link.connection.open_bi())?.ok();
    let unused: Vec<_> = std::iter::from_fn(open).collect();
    assert!(unused.len() <= 256, "{} streams", unused.len());
    drop(unused);
    let mut held = Vec::new();
    for _ in 0..1_100 {
        held.push(ask(&peer, 1));
        let begun = tokio::time::timeout(LONG, holder.begun.notified());
        begun.await.expect("the call gets a stream");
    }
    holder.gate.add_permits(held.len());
    for call in held {
        assert_eq!(call.await.unwrap().unwrap(), "done");
    }
}

#[tokio::test]
async fn requests_beyond_the_bytes_wait_for_the_first_to_end() {
    let bounds = Bounds {
        calls: 100,
        bytes: 1 << 20,
    };
    let (holder, peer, _ends) = scene(bounds);
    let first = ask(&peer, 1 << 20);
    holder.begun.notified().await;
    let second = ask(&peer, 1 << 20);
    let begun = tokio::time::timeout(Duration::from_millis(300), holder.begun.notified());
    assert!(
        begun.await.is_err(),
        "its payload was taken beside the first"
    );
    holder.gate.add_permits(2);
    assert_eq!(first.await.unwrap().unwrap(), "done");
    assert_eq!(second.await.unwrap().unwrap(), "done");
}
