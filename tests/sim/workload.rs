//! Runs the workload of the simulated cluster on one node. Without faults it must find no errors and use
//! every kind of request. With a gateway that returns wrong responses it must find errors.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_compat_suite::call::Call;
use cairn_metadata::Planner;
use cairn_rpc::DiskRoute;
use cairn_tests::simulated::history::History;
use cairn_tests::simulated::transport::{Answer, Received, Transport};
use cairn_tests::simulated::workload::{Kind, Options, Run, Workload};
use cairn_tests::skip::long_run;
use cairn_world::Clock as _;
use cairn_world::sim::SeededRng;
use futures_util::StreamExt as _;
use http::Request;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use sha2::{Digest as _, Sha256};

use crate::clock::{PausedClock, START};
use crate::machine::{Machine, Node};
use crate::s3::request;

/// One node that clients see as two gateways.
struct OneNode {
    node: Node,
    clock: Arc<PausedClock>,
}

impl OneNode {
    async fn answer<B>(&self, request: Request<B>) -> Received
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        // Delay requests and responses a little, so that requests overlap.
        tokio::time::sleep(Duration::from_millis(1)).await;
        let response = self.node.gateway.respond(request).await;
        tokio::time::sleep(Duration::from_millis(1)).await;
        let status = response.status().as_u16();
        let headers = response.headers().iter();
        let text = |value: &http::HeaderValue| value.to_str().unwrap().to_owned();
        let headers = headers
            .map(|(name, value)| (name.as_str().to_owned(), text(value)))
            .collect();
        match response.into_body().collect().await {
            Ok(body) => Received::Answer(Answer {
                status,
                headers,
                body: body.to_bytes(),
            }),
            Err(_) => Received::BrokenBody {
                status,
                headers,
                received: Bytes::new(),
            },
        }
    }
}

#[boxed]
impl Transport for OneNode {
    fn gateways(&self) -> usize {
        2
    }

    fn now_secs(&self) -> u64 {
        START / 1_000 + self.clock.monotonic().as_secs()
    }

    async fn send(&self, _gateway: usize, call: Call) -> Received {
        self.answer(request(call, self.clock.monotonic().as_secs()))
            .await
    }

    async fn send_slowly(
        &self,
        _gateway: usize,
        call: Call,
        piece: usize,
        pause: Duration,
    ) -> Received {
        let signed = request(call, self.clock.monotonic().as_secs());
        let (parts, whole) = signed.into_parts();
        let whole = whole.collect().await.unwrap().to_bytes();
        let pieces: Vec<Bytes> = whole.chunks(piece).map(Bytes::copy_from_slice).collect();
        let frames = futures_util::stream::iter(pieces).then(move |piece| async move {
            tokio::time::sleep(pause).await;
            Ok::<_, std::io::Error>(Frame::data(piece))
        });
        let body = StreamBody::new(Box::pin(frames));
        self.answer(Request::from_parts(parts, body)).await
    }
}

/// Changes the response to a request.
type Trick = fn(&Liar, &str, &Call, Received) -> Received;

/// A connection that falsifies some requests or responses.
struct Liar {
    honest: OneNode,
    /// Whether to drop this request and report success.
    swallows: fn(u64, &Call) -> bool,
    trick: Trick,
    calls: AtomicU64,
    remembered: std::sync::Mutex<BTreeMap<String, Received>>,
}

#[boxed]
impl Transport for Liar {
    fn gateways(&self) -> usize {
        2
    }

    fn now_secs(&self) -> u64 {
        self.honest.now_secs()
    }

    async fn send(&self, gateway: usize, call: Call) -> Received {
        let number = self.calls.fetch_add(1, Ordering::Relaxed);
        let name = format!("{} {}", call.method, call.path);
        if (self.swallows)(number, &call) {
            return Received::Answer(Answer {
                status: if call.method == "DELETE" { 204 } else { 200 },
                headers: vec![(
                    "etag".into(),
                    cairn_compat_suite::checksums::etag(&call.body),
                )],
                body: Bytes::new(),
            });
        }
        let reply = self.honest.send(gateway, call.clone()).await;
        (self.trick)(self, &name, &call, reply)
    }

    async fn send_slowly(
        &self,
        gateway: usize,
        call: Call,
        piece: usize,
        pause: Duration,
    ) -> Received {
        self.honest.send_slowly(gateway, call, piece, pause).await
    }
}

struct Outcome {
    violations: Vec<String>,
    history: Arc<History>,
    trace: String,
}

/// Starts a node with its background tasks, runs a workload, and checks the history.
async fn simulate(
    seed: u64,
    calls: u64,
    options: &Options,
    transport: impl FnOnce(OneNode) -> Arc<dyn Transport>,
) -> Outcome {
    let clock = Arc::new(PausedClock::new());
    let machine = Machine::with_segments(seed, 64 << 20);
    let node = machine.start_at(clock.clone()).await.unwrap();
    let disk = node.storage.disks().first().unwrap().disk.unwrap();
    let route = DiskRoute {
        shards: node.storage.clone(),
        inventory: node.storage.clone(),
        rebuild: None,
        release: None,
    };
    let nodes = Arc::new(BTreeMap::from([(disk, route)]));
    let mut planner = Planner::new(Arc::clone(&node.metadata), nodes);
    let gateway = node.gateway.clone();
    let keepers = [
        tokio::spawn(async move { gateway.keep().await }),
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(Duration::from_secs(10)).await;
                while planner.round().await.unwrap() {}
            }
        }),
    ];
    let mut rng = SeededRng::new(seed);
    let workload = Workload::draw(&mut rng, options);
    let history = Arc::new(History::new());
    let transport = transport(OneNode { node, clock });
    let run = Run::new(workload, transport, Arc::clone(&history));
    run.prepare().await;
    let counted = Arc::clone(&history);
    let until = move || {
        let counts = counted.counts();
        let ended = |count: &cairn_tests::simulated::history::Count| {
            count.acknowledged + count.refused + count.unknown
        };
        counts.values().map(ended).sum::<u64>() >= calls
    };
    run.clients(&mut rng, until).await;
    run.audit(&mut rng).await;
    keepers.iter().for_each(tokio::task::JoinHandle::abort);
    let mut trace = Sha256::new();
    history.fold_into(&mut |bytes| trace.update(bytes));
    Outcome {
        violations: history.violations(),
        trace: hex::encode(trace.finalize()),
        history,
    }
}

fn paused<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap()
        .block_on(work)
}

fn honest(node: OneNode) -> Arc<dyn Transport> {
    Arc::new(node)
}

fn everything() -> Options {
    Options {
        everything: true,
        ..Options::default()
    }
}

#[test]
fn a_healthy_node_has_no_violations_and_every_kind_of_request_succeeds() {
    // The buckets of this node have no versioning.
    let kinds = Kind::ALL.iter().filter(|kind| **kind != Kind::GetVersion);
    let mut missing: Vec<&str> = kinds.map(|kind| kind.name()).collect();
    for seed in 1..=3 {
        let outcome = paused(simulate(seed, 1_500, &everything(), honest));
        assert_eq!(outcome.violations, Vec::<String>::new(), "seed {seed}");
        let counts = outcome.history.counts();
        missing.retain(|kind| counts.get(kind).is_none_or(|count| count.acknowledged == 0));
        let unknown: u64 = counts.values().map(|count| count.unknown).sum();
        assert_eq!(unknown, 0, "seed {seed}: {counts:?}");
        if missing.is_empty() && !long_run() {
            break;
        }
    }
    assert!(missing.is_empty(), "never acknowledged: {missing:?}");
}

#[test]
fn the_seed_determines_the_run() {
    let run = |seed| paused(simulate(seed, 300, &Options::default(), honest)).trace;
    assert_eq!(run(5), run(5));
    assert_ne!(run(5), run(6));
}

#[test]
fn random_workloads_find_no_violations_on_a_healthy_node() {
    let seeds = if long_run() { 10 } else { 1 };
    for seed in 100..100 + seeds {
        let outcome = paused(simulate(seed, 400, &Options::default(), honest));
        assert_eq!(outcome.violations, Vec::<String>::new(), "seed {seed}");
    }
}

/// Some responses are lost, whether the requests were executed or not.
#[test]
fn lost_responses_are_no_violation() {
    fn lose(liar: &Liar, _: &str, _: &Call, reply: Received) -> Received {
        match liar.calls.load(Ordering::Relaxed) % 7 {
            0 => Received::Lost,
            _ => reply,
        }
    }
    let seeds = if long_run() { 3 } else { 1 };
    for seed in 20..20 + seeds {
        let transport = |node| lying(node, |_, _| false, lose);
        let outcome = paused(simulate(seed, 1_000, &everything(), transport));
        assert_eq!(outcome.violations, Vec::<String>::new(), "seed {seed}");
        let counts = outcome.history.counts();
        assert!(counts["Put"].unknown > 0, "{counts:?}");
    }
}

fn lying(node: OneNode, swallows: fn(u64, &Call) -> bool, trick: Trick) -> Arc<dyn Transport> {
    Arc::new(Liar {
        honest: node,
        swallows,
        trick,
        calls: AtomicU64::new(0),
        remembered: std::sync::Mutex::default(),
    })
}

fn as_it_is(_: &Liar, _: &str, _: &Call, reply: Received) -> Received {
    reply
}

fn wrong_byte(liar: &Liar, name: &str, _: &Call, reply: Received) -> Received {
    match reply {
        Received::Answer(answer)
            if name.starts_with("GET /simulated-one/g")
                && answer.status == 200
                && !answer.body.is_empty()
                && liar.calls.load(Ordering::Relaxed).is_multiple_of(9) =>
        {
            let mut body = answer.body.to_vec();
            body.iter_mut()
                .next_back()
                .into_iter()
                .for_each(|last| *last ^= 1);
            let body = body.into();
            Received::Answer(Answer { body, ..answer })
        }
        reply => reply,
    }
}

fn stale(liar: &Liar, name: &str, call: &Call, reply: Received) -> Received {
    let plain = call.headers.is_empty() && call.query.is_empty();
    if !plain || !name.starts_with("GET /simulated-one/g") {
        return reply;
    }
    let mut remembered = liar.remembered.lock().unwrap();
    remembered.entry(name.to_owned()).or_insert(reply).clone()
}

fn stale_list(liar: &Liar, name: &str, call: &Call, reply: Received) -> Received {
    if name != "GET /simulated-one" && name != "GET /simulated-two" {
        return reply;
    }
    let name = format!("{name} {:?}", call.query);
    let mut remembered = liar.remembered.lock().unwrap();
    remembered.entry(name).or_insert(reply).clone()
}

fn lost_chunk(liar: &Liar, name: &str, _: &Call, reply: Received) -> Received {
    match reply {
        Received::Answer(answer)
            if name.starts_with("GET /cas/chunks/")
                && liar.calls.load(Ordering::Relaxed).is_multiple_of(3) =>
        {
            Received::Answer(Answer {
                status: 404,
                ..answer
            })
        }
        reply => reply,
    }
}

/// Each kind of falsification is tested separately.
#[test]
#[ignore = "long: runs seven workloads; the tests of simulated::history and simulated::workload::reads check each kind of violation"]
fn wrong_responses_of_a_gateway_are_detected() {
    let lost_put = |number: u64, call: &Call| {
        number.is_multiple_of(11)
            && call.method == "PUT"
            && call.query.is_empty()
            && call.path.starts_with("/simulated-")
            && call.path.contains("/g")
            && !call
                .headers
                .iter()
                .any(|(name, _)| name != "x-amz-meta-value")
    };
    let lost_delete = |number: u64, call: &Call| {
        number.is_multiple_of(3)
            && call.method == "DELETE"
            && call.path.contains("/g")
            && call.query.is_empty()
    };
    let lost_abort = |number: u64, call: &Call| {
        number.is_multiple_of(2) && call.method == "DELETE" && !call.query.is_empty()
    };
    let none = |_: u64, _: &Call| false;
    type Lie = (&'static str, fn(u64, &Call) -> bool, Trick);
    let lies: [Lie; 7] = [
        ("a wrong byte", none, wrong_byte),
        ("stale reads", none, stale),
        ("stale listings", none, stale_list),
        ("a missing leased chunk", none, lost_chunk),
        ("a dropped PUT", lost_put, as_it_is),
        ("a dropped DELETE", lost_delete, as_it_is),
        ("a dropped abort", lost_abort, as_it_is),
    ];
    for (lie, swallows, trick) in lies {
        let transport = |node| lying(node, swallows, trick);
        let outcome = paused(simulate(31, 700, &everything(), transport));
        assert!(
            !outcome.violations.is_empty(),
            "the checks do not find {lie}"
        );
    }
}
