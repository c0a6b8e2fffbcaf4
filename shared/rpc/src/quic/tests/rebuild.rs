//! Tests of rebuild orders over the network.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::{ChunkId, Coding, DiskId, DomainId, Incarnation, SessionId, Sha256, limits};
use cairn_wire::frame::FrameType;
use cairn_wire::storage as wire;
use cairn_world::Clock;
use cairn_world::real::RealClock;
use cairn_world::sim::SimClock;
use prost::Message as _;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::super::*;
use super::rig::{CALLER, Cluster, LONG, SERVER, call_as, heartbeats, serve};
use super::store::Store;
use crate::*;

/// Returns a configured answer after a configured time, or when it is told to finish.
#[derive(Debug)]
struct FakeRebuild {
    orders: Mutex<Vec<Rebuild>>,
    answer: Mutex<Result<Rebuilt, ShardError>>,
    takes: Mutex<Duration>,
    begun: Notify,
    finish: Notify,
    given_up: Arc<Notify>,
}

struct NotifyOnDrop(Option<Arc<Notify>>);

impl Drop for NotifyOnDrop {
    fn drop(&mut self) {
        if let Some(notify) = self.0.take() {
            notify.notify_one();
        }
    }
}

#[boxed]
impl ShardRebuild for FakeRebuild {
    async fn rebuild(&self, order: Rebuild) -> Result<Rebuilt, ShardError> {
        let mut notify = NotifyOnDrop(Some(Arc::clone(&self.given_up)));
        self.orders.lock().unwrap().push(order);
        self.begun.notify_one();
        let takes = *self.takes.lock().unwrap();
        tokio::select! {
            () = RealClock::new().sleep(takes) => {}
            () = self.finish.notified() => {}
        }
        notify.0 = None;
        self.answer.lock().unwrap().clone()
    }
}

struct Scene {
    fake: Arc<FakeRebuild>,
    _server: Endpoint,
    _caller: Endpoint,
    peer: Arc<RemotePeer>,
    client: ShardClient,
    /// The caller's timeouts expire only when the test advances this clock.
    caller_clock: SimClock,
}

fn scene_of(roles: &[Role], within: Duration, clock: Option<Arc<dyn Clock>>) -> Scene {
    let cluster = Cluster::new(1);
    let store = Arc::new(Store::new());
    let fake = Arc::new(FakeRebuild {
        orders: Mutex::default(),
        answer: Mutex::new(Ok(Rebuilt::Written)),
        takes: Mutex::default(),
        begun: Notify::new(),
        finish: Notify::new(),
        given_up: Arc::default(),
    });
    let mut handler = ShardHandler::new(store.clone(), store);
    if let Some(clock) = clock {
        handler = handler.with_rebuild(fake.clone(), clock);
    }
    let dispatcher = heartbeats().with(FrameType::Storage, Arc::new(handler));
    let server = cluster.local(cluster.identity(SERVER, &Role::ALL));
    let (server, address) = serve(server, dispatcher);
    let caller_clock = SimClock::new();
    let caller = call_as(LocalNode {
        clock: Arc::new(caller_clock.clone()),
        ..cluster.local(cluster.identity(CALLER, roles))
    });
    let peer = caller.peer(SERVER, &[address]);
    Scene {
        fake,
        _server: server,
        _caller: caller,
        client: ShardClient::new(Arc::clone(&peer), within),
        peer,
        caller_clock,
    }
}

fn voter(within: Duration) -> Scene {
    let clock: Arc<dyn Clock> = Arc::new(RealClock::new());
    scene_of(&[Role::MetadataVoter], within, Some(clock))
}

fn order() -> Rebuild {
    Rebuild {
        chunk: ChunkId {
            domain: DomainId(7),
            sha256: Sha256([3; 32]),
        },
        incarnation: Incarnation {
            group: 1,
            generation: 2,
            session: SessionId(3),
            counter: 4,
        },
        coding: Coding::new(4, 2).unwrap(),
        chunk_len: 9_000_000,
        table_digest: [5; 16],
        shard: 1,
        disk: DiskId([6; 16]),
        epoch: 77,
        sources: (0..6).map(|shard| (shard, DiskId([shard; 16]))).collect(),
        thorough: true,
    }
}

#[tokio::test]
async fn orders_and_what_became_of_them_arrive() {
    let scene = voter(LONG);
    for answer in [
        Ok(Rebuilt::Found),
        Ok(Rebuilt::Written),
        Err(ShardError::Missing),
        Err(ShardError::Full),
        Err(ShardError::NotMine),
        Err(ShardError::StaleEpoch { current: 78 }),
        Err(ShardError::Failed("EIO".to_owned())),
        Err(ShardError::Unavailable("busy".to_owned())),
        Err(ShardError::Corrupt("cell 3".to_owned())),
    ] {
        *scene.fake.answer.lock().unwrap() = answer.clone();
        assert_eq!(scene.client.rebuild(order()).await, answer);
        assert_eq!(scene.fake.orders.lock().unwrap().pop(), Some(order()));
    }
}

#[tokio::test]
async fn each_order_of_a_batch_has_its_result() {
    let scene = voter(LONG);
    let orders: Vec<Rebuild> = (0..6).map(|shard| Rebuild { shard, ..order() }).collect();
    for answer in [Ok(Rebuilt::Written), Err(ShardError::Missing)] {
        *scene.fake.answer.lock().unwrap() = answer.clone();
        let results = scene.client.rebuild_batch(orders.clone()).await;
        assert_eq!(results, vec![answer; 6]);
        assert_eq!(
            std::mem::take(&mut *scene.fake.orders.lock().unwrap()),
            orders
        );
    }
}

#[tokio::test]
async fn refuses_orders_of_any_but_a_voter() {
    for role in [Role::Gateway, Role::StorageNode] {
        let clock: Arc<dyn Clock> = Arc::new(RealClock::new());
        let scene = scene_of(&[role], LONG, Some(clock));
        let refused = ShardError::Refused("this role may not make this call");
        assert_eq!(scene.client.rebuild(order()).await, Err(refused));
        assert!(scene.fake.orders.lock().unwrap().is_empty());
    }
}

#[tokio::test]
async fn refuses_orders_where_nothing_rebuilds() {
    let scene = scene_of(&[Role::MetadataVoter], LONG, None);
    let refused = ShardError::Refused("the peer does not serve this call");
    assert_eq!(scene.client.rebuild(order()).await, Err(refused));
}

#[tokio::test]
async fn refuses_orders_that_are_malformed() {
    let scene = voter(LONG);
    let orders = vec![wire::Rebuild::default()];
    let call = Some(wire::request::Call::RebuildBatch(wire::RebuildBatch {
        orders,
    }));
    let request = wire::Request { call, trace: None }.encode_to_vec();
    let outcome = scene
        .peer
        .call(FrameType::Storage, request.into(), LONG)
        .await;
    assert_eq!(outcome, Err(CallError::Refused(Refusal::Malformed)));
    let mut long = order();
    long.sources = vec![(0, DiskId([1; 16])); limits::REBUILD_SOURCES_MAX + 1];
    let outcome = scene.client.rebuild(long).await;
    let refused = Err(ShardError::Refused("the peer could not read the call"));
    assert_eq!(outcome, refused);
    let count = limits::REBUILD_BATCH_MAX + 1;
    let results = scene.client.rebuild_batch(vec![order(); count]).await;
    assert_eq!(results, vec![refused; count]);
    assert!(scene.fake.orders.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_rebuild_may_take_longer_than_its_caller_waits_for_a_sign() {
    let within = Duration::from_secs(3);
    let scene = voter(within);
    *scene.fake.takes.lock().unwrap() = LONG;
    let clock = &scene.caller_clock;
    let work = async {
        scene.fake.begun.notified().await;
        for _ in 0..2 {
            clock.advance(within * 2 / 3);
            // The next sign of life renews the timeout.
            while clock.next_deadline() < Some(clock.monotonic() + within) {
                RealClock::new().sleep(Duration::from_millis(10)).await;
            }
        }
        scene.fake.finish.notify_one();
    };
    let both = async { tokio::join!(scene.client.rebuild(order()), work) };
    let (outcome, ()) = timeout(LONG, both).await.unwrap();
    assert_eq!(outcome, Ok(Rebuilt::Written));
}

#[tokio::test]
async fn silence_is_unavailable_and_ends_the_work() {
    // The server's clock does not advance, so the server sends no signs of life.
    let still: Arc<dyn Clock> = Arc::new(SimClock::new());
    let within = Duration::from_millis(400);
    let scene = scene_of(&[Role::MetadataVoter], within, Some(still));
    *scene.fake.takes.lock().unwrap() = LONG;
    let silence = async {
        scene.fake.begun.notified().await;
        scene.caller_clock.advance(within);
    };
    let both = async { tokio::join!(scene.client.rebuild(order()), silence) };
    let (outcome, ()) = timeout(LONG, both).await.unwrap();
    assert!(matches!(outcome, Err(ShardError::Unavailable(_))));
    timeout(LONG, scene.fake.given_up.notified()).await.unwrap();
}

#[tokio::test]
async fn an_order_given_up_is_not_carried_out_further() {
    let scene = voter(LONG);
    *scene.fake.takes.lock().unwrap() = LONG;
    let client = Arc::new(scene.client);
    let asking = tokio::spawn({
        let client = Arc::clone(&client);
        async move { client.rebuild(order()).await }
    });
    timeout(LONG, scene.fake.begun.notified()).await.unwrap();
    asking.abort();
    timeout(LONG, scene.fake.given_up.notified()).await.unwrap();
}
