//! The way to a store: its connections, its bandwidth limit, and the time limit of a request.

use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_identity::User;
use cairn_remote::s3::{Answer, Call, Payload, Store};
use cairn_s3::client::QuickRetries;
use cairn_world::token_bucket::{TokenBucket, TokenRate};
use cairn_world::{Clock, lock};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::tuning;

/// The S3 API of this gateway, for destinations in the same cluster.
#[boxed]
pub trait Loopback: Debug + Send + Sync {
    /// Answers a request of a user, which needs no signature.
    ///
    /// # Errors
    /// The reason why there is no answer.
    async fn call(&self, user: &Arc<User>, call: Call) -> Result<Answer, String>;
}

/// Who answers the requests.
#[derive(Debug)]
pub(crate) enum StoreEndpoint {
    Target(Box<Store>),
    Cluster(Arc<dyn Loopback>, Arc<User>),
}

/// Spreads bytes over time.
#[derive(Debug, Default)]
struct Bandwidth {
    /// The bytes per second of this gateway, or 0 without a limit.
    rate: AtomicU64,
    bucket: Mutex<TokenBucket>,
}

impl Bandwidth {
    /// Returns how long to wait before this many bytes are sent.
    fn admit(&self, bytes: u64, now: Duration) -> Duration {
        let rate = TokenRate {
            per_second: self.rate.load(Ordering::Relaxed),
            gateways: 1,
            // A timer wakes a sender a little late. Without this credit the line would stay below its limit.
            burst: tuning::TICK,
        };
        if rate.per_second == 0 {
            return Duration::ZERO;
        }
        lock(&self.bucket).queue(bytes, now, rate)
    }

    async fn wait(&self, bytes: u64, clock: &dyn Clock) {
        let wait = self.admit(bytes, clock.monotonic());
        if !wait.is_zero() {
            clock.sleep(wait).await;
        }
    }
}

/// The way to a store.
#[derive(Debug)]
pub(crate) struct StoreLine {
    /// Whether the store gets no tags.
    pub(crate) omits_tags: bool,
    endpoint: StoreEndpoint,
    clock: Arc<dyn Clock>,
    /// The bytes per second of the whole cluster, or 0 without a limit.
    limit: u64,
    bandwidth: Arc<Bandwidth>,
    lanes: Semaphore,
    streams: Semaphore,
}

impl StoreLine {
    pub(crate) fn new(endpoint: StoreEndpoint, limit: Option<u64>, clock: &Arc<dyn Clock>) -> Self {
        // Stores close the connections of slow senders, so a narrow line is shared by fewer of them.
        let places = |most: usize, each: usize| {
            let fitting = limit.and_then(|limit| usize::try_from(limit).ok());
            Semaphore::new(fitting.map_or(most, |limit| (limit / each).clamp(1, most)))
        };
        let line = Self {
            omits_tags: false,
            endpoint,
            clock: Arc::clone(clock),
            limit: limit.unwrap_or(0),
            bandwidth: Arc::default(),
            lanes: places(tuning::LANES, tuning::PIECE_LEN),
            streams: places(tuning::STREAMS, 4 * tuning::PIECE_LEN),
        };
        line.share(1, 1);
        line
    }

    /// Divides the limit: this gateway works on `own` of the `all` destinations in the store that have work.
    pub(crate) fn share(&self, own: u64, all: u64) {
        let own = own.max(1);
        let rate = self.limit.saturating_mul(own).div_ceil(all.max(own));
        self.bandwidth.rate.store(rate, Ordering::Relaxed);
    }

    /// Returns whether the store has identified itself as MinIO in a response so far.
    pub(crate) fn is_minio(&self) -> bool {
        matches!(&self.endpoint, StoreEndpoint::Target(store) if store.is_minio())
    }

    /// Waits until another key may be copied.
    pub(crate) async fn lane(&self) -> Option<SemaphorePermit<'_>> {
        self.lanes.acquire().await.ok()
    }

    /// Waits until another long body may be read and sent.
    pub(crate) async fn stream(&self) -> Option<SemaphorePermit<'_>> {
        self.streams.acquire().await.ok()
    }

    /// Returns how long a request has to wait for the limit. A long body waits while it is sent.
    pub(crate) fn admit(&self, call: &Call) -> Duration {
        let headers = call.headers.iter();
        let headers = headers.map(|(name, value)| name.as_str().len() + value.len());
        let head = headers.sum::<usize>() + call.key.as_ref().map_or(0, String::len);
        let body = match &call.payload {
            Payload::Whole(bytes) => bytes.len(),
            Payload::Stream(..) => 0,
        };
        let bytes = tuning::HEAD_LEN + (head + body) as u64;
        self.bandwidth.admit(bytes, self.clock.monotonic())
    }

    /// Waits until the limit allows an answer of this length.
    pub(crate) async fn admit_answer(&self, length: u64) {
        self.bandwidth.wait(length, self.clock.as_ref()).await;
    }

    /// Sends a request. `moved` counts the pieces of long bodies.
    ///
    /// # Errors
    /// The reason why there is no answer.
    pub(crate) async fn call(
        &self,
        mut call: Call,
        moved: &Arc<AtomicU64>,
    ) -> Result<Answer, String> {
        let pieces = Arc::new(AtomicU64::new(0));
        if let Payload::Stream(length, body) = call.payload {
            let counters = [Arc::clone(&pieces), Arc::clone(moved)];
            call.payload = Payload::Stream(length, self.paced(body, counters));
        }
        let answer = async {
            match &self.endpoint {
                StoreEndpoint::Target(store) => store.call(call).await,
                StoreEndpoint::Cluster(gateway, user) => gateway.call(user, call).await,
            }
        };
        tokio::select! {
            biased;
            answer = answer => answer,
            () = self.stands_still(&pieces) => Err("it does not answer".to_owned()),
        }
    }

    /// As [`Self::call`], but repeats the request a few times after a temporary error.
    pub(crate) async fn call_with_retries(&self, call: Call) -> Result<Answer, String> {
        let (moved, mut retries) = (Arc::default(), QuickRetries::new(self.clock.monotonic()));
        loop {
            let Some(attempt) = call.try_clone() else {
                return self.call(call, &moved).await;
            };
            let outcome = self.call(attempt, &moved).await;
            let asked = match &outcome {
                Ok(answer) if answer.failure().is_some_and(|one| one.kind.is_temporary()) => {
                    answer.retry_after(self.clock.wall())
                }
                Ok(_) => return outcome,
                // A new connection needs no pause, and a wrong address must fail at once.
                Err(_) => Some(Duration::ZERO),
            };
            match retries.pause(self.clock.monotonic(), asked) {
                Some(pause) if pause.is_zero() => {}
                Some(pause) => self.clock.sleep(pause).await,
                None => return outcome,
            }
        }
    }

    async fn stands_still(&self, pieces: &AtomicU64) {
        loop {
            let before = pieces.load(Ordering::Relaxed);
            self.clock.sleep(tuning::PATIENCE).await;
            if pieces.load(Ordering::Relaxed) == before {
                return;
            }
        }
    }

    /// Returns a body that keeps to the limit and counts its pieces.
    fn paced(
        &self,
        body: BoxStream<'static, std::io::Result<Bytes>>,
        counters: [Arc<AtomicU64>; 2],
    ) -> BoxStream<'static, std::io::Result<Bytes>> {
        let longest = match self.limit {
            0 => usize::MAX,
            _ => tuning::PIECE_LEN,
        };
        let cut = body.flat_map(move |piece| {
            stream::iter(match piece {
                Ok(bytes) => bytes
                    .chunks(longest)
                    .map(|one| Ok(bytes.slice_ref(one)))
                    .collect(),
                Err(error) => vec![Err(error)],
            })
        });
        let bandwidth = Arc::clone(&self.bandwidth);
        let clock = Arc::clone(&self.clock);
        let paced = cut.then(move |piece| {
            for counter in &counters {
                counter.fetch_add(1, Ordering::Relaxed);
            }
            let bandwidth = Arc::clone(&bandwidth);
            let clock = Arc::clone(&clock);
            let length = piece.as_ref().map_or(0, Bytes::len) as u64;
            async move {
                bandwidth.wait(length, clock.as_ref()).await;
                piece
            }
        });
        paced.boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_wait_for_those_before_them_and_an_idle_line_saves_little_time() {
        let bandwidth = Bandwidth::default();
        let at = Duration::from_secs;
        assert_eq!(bandwidth.admit(1 << 30, at(5)), Duration::ZERO, "no limit");
        bandwidth.rate.store(1_000, Ordering::Relaxed);
        let waits = [(); 3].map(|()| bandwidth.admit(2_000, at(100)));
        assert_eq!(waits, [at(0), at(2) - tuning::TICK, at(4) - tuning::TICK]);
        assert_eq!(bandwidth.admit(1, at(200)), Duration::ZERO);
    }
}
