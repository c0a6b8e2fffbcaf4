//! The S3 clients of the benchmark. They fill the cluster, and measure how long GETs of small objects or of ranges take.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_compat_suite::call::{Call, Payload};
use cairn_compat_suite::sigv4::Credentials;
use cairn_gateway::Gateway;
use cairn_world::Clock as _;
use cairn_world::sim::SeededRng;
use futures_util::{StreamExt as _, stream};
use http::Request;
use http_body_util::{BodyExt as _, Full};
use tokio::task::JoinSet;

use crate::clock::FineClock;
use crate::cluster::{ACCESS_KEY, Cluster, SECRET_KEY};

/// The length of a small object. A GET reads once from the disk of each data shard.
const SMALL_LEN: usize = 64 << 10;
/// The length of the ranges that are read if there are no small objects.
const RANGE_LEN: u64 = 4 << 10;
/// The length of a large object, which is one whole chunk.
const LARGE_LEN: usize = 16 << 20;
const UPLOADS_AT_ONCE: usize = 8;

/// How many objects a cluster holds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Objects {
    pub(crate) small: u64,
    pub(crate) large: u64,
}

/// When GETs are sent.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Load {
    /// At random times, whether or not the earlier ones have been answered.
    PerSecond(f64),
    /// Whenever fewer than this many are in progress.
    AtOnce(usize),
}

/// What the clients saw.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GetTimes {
    pub(crate) count: usize,
    pub(crate) per_second: f64,
    pub(crate) median: Duration,
    pub(crate) p99: Duration,
}

#[derive(Clone)]
pub(crate) struct Clients {
    gateway: Gateway,
    clock: Arc<FineClock>,
    objects: Objects,
}

impl Clients {
    /// Creates the bucket and uploads the objects, with the large ones spread among the small ones.
    pub(crate) async fn fill(cluster: &Cluster, objects: Objects) -> Self {
        let clients = Self {
            gateway: cluster.gateway.clone(),
            clock: Arc::clone(&cluster.clock),
            objects,
        };
        clients.send(Call::new("PUT", "/bench")).await;
        let put = |path: String, body: Vec<u8>| clients.send(Call::new("PUT", &path).body(body));
        let numbers = stream::iter(0..objects.small.max(objects.large));
        let uploads = numbers.for_each_concurrent(UPLOADS_AT_ONCE, |number| async move {
            if number < objects.small {
                put(format!("/bench/small-{number}"), body(number, SMALL_LEN)).await;
            }
            if number < objects.large {
                put(format!("/bench/large-{number}"), body(number, LARGE_LEN)).await;
            }
        });
        uploads.await;
        clients
    }

    /// Reads small objects, or else ranges of large ones, at random while `work` runs. Returns the result of `work` too.
    pub(crate) async fn read_during<T>(
        &self,
        load: Load,
        work: impl Future<Output = T>,
    ) -> (T, GetTimes) {
        let mut work = std::pin::pin!(work);
        let mut random = SeededRng::new(1);
        let mut gets = JoinSet::new();
        let mut times = Vec::new();
        let began = self.clock.monotonic();
        let mut due = began;
        let outcome = loop {
            let has_room = !matches!(load, Load::AtOnce(most) if gets.len() >= most);
            let pause = due.saturating_sub(self.clock.monotonic());
            tokio::select! {
                biased;
                outcome = &mut work => break outcome,
                Some(took) = gets.join_next() => times.push(took.unwrap()),
                () = self.clock.sleep(pause), if has_room => {
                    if self.objects.small > 0 {
                        gets.spawn(self.clone().get(random.below(self.objects.small)));
                    } else {
                        let number = random.below(self.objects.large);
                        let start = (1 + random.below(LARGE_LEN as u64 / RANGE_LEN - 1)) * RANGE_LEN;
                        gets.spawn(self.clone().get_range(number, start, RANGE_LEN));
                    }
                    if let Load::PerSecond(rate) = load {
                        due += random_pause(rate, &mut random);
                    }
                }
            }
        };
        let per_second = times.len() as f64 / (self.clock.monotonic() - began).as_secs_f64();
        times.extend(gets.join_all().await);
        times.sort_unstable();
        let times = GetTimes {
            count: times.len(),
            per_second,
            p99: *times.get(times.len() * 99 / 100).unwrap(),
            median: *times.get(times.len() / 2).unwrap(),
        };
        (outcome, times)
    }

    /// Reads a small object, compares it, and returns how long the request took.
    async fn get(self, number: u64) -> Duration {
        let began = self.clock.monotonic();
        let call = Call::new("GET", &format!("/bench/small-{number}"));
        let found = self.send(call).await;
        let took = self.clock.monotonic() - began;
        assert!(found == body(number, SMALL_LEN), "object {number} differs");
        took
    }

    /// Reads a range of a large object behind its number, compares it, and returns how long the request took.
    pub(crate) async fn get_range(self, number: u64, start: u64, len: u64) -> Duration {
        let began = self.clock.monotonic();
        let range = format!("bytes={start}-{}", start + len - 1);
        let call = Call::new("GET", &format!("/bench/large-{number}")).header("range", &range);
        let found = self.send(call).await;
        let took = self.clock.monotonic() - began;
        assert!(found == vec![0; len as usize], "object {number} differs");
        took
    }

    /// Sends a request that must succeed, and returns the body of the response.
    async fn send(&self, call: Call) -> Bytes {
        let credentials = Credentials {
            access_key: ACCESS_KEY.into(),
            secret_key: SECRET_KEY.into(),
        };
        let now = i64::try_from(self.clock.wall() / 1_000).unwrap();
        let call = call.payload(Payload::Unsigned);
        let encoded = call.encode_at(now, "bench", &credentials, "us-east-1");
        let head = String::from_utf8(encoded.head).unwrap();
        let mut request = Request::builder().method(&*call.method).uri(&call.path);
        for (name, value) in head.lines().filter_map(|line| line.split_once(": ")) {
            request = request.header(name, value);
        }
        let request = request.body(Full::new(Bytes::from(encoded.body))).unwrap();
        let response = self.gateway.respond(request).await;
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        assert!(status.is_success(), "{}: {status}: {body:?}", call.path);
        body
    }
}

/// The number of the object and then zeros, which the disks need no memory for.
fn body(number: u64, len: usize) -> Vec<u8> {
    let mut body = vec![0; len];
    *body.first_chunk_mut().unwrap() = number.to_be_bytes();
    body
}

/// Draws the time between two requests of a Poisson process.
fn random_pause(rate: f64, random: &mut SeededRng) -> Duration {
    let steps = 1 << 32;
    let uniform = (random.below(steps) + 1) as f64 / steps as f64;
    Duration::from_secs_f64(uniform.ln().abs() / rate)
}
