//! Keeps what a site receives below its limit, by delaying requests.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::limits;
use cairn_world::token_bucket::{TokenBucket, TokenRate};
use cairn_world::{Clock, lock};

/// The shortest piece. Under a limit, a piece takes about a quarter of a second, so that a small object never waits long.
const PIECE_MIN: u32 = 16 << 10;

#[derive(Debug)]
pub(crate) struct BandwidthPacer {
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
    /// Small and large versions each wait for one piece at a time, so they take turns.
    small: tokio::sync::Mutex<()>,
    large: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The bytes a second.
    limit: Option<u64>,
    /// Counts pieces and batches.
    all: TokenBucket,
    /// Counts batches alone. They do not wait for chunks.
    batches: TokenBucket,
}

/// Counts a response, and returns how long it has to wait. The headers of its packets add a twentieth.
fn queue(bucket: &mut TokenBucket, length: u64, limit: Option<u64>, now: Duration) -> Duration {
    let Some(per_second) = limit else {
        return Duration::ZERO;
    };
    let rate = TokenRate {
        per_second,
        gateways: 1,
        burst: Duration::ZERO,
    };
    bucket.queue(length + length / 20, now, rate)
}

impl BandwidthPacer {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            state: Mutex::default(),
            small: tokio::sync::Mutex::default(),
            large: tokio::sync::Mutex::default(),
        }
    }

    /// Sets the bytes a second, or removes the limit.
    pub(crate) fn limit(&self, limit: Option<u64>) {
        let mut state = lock(&self.state);
        if state.limit != limit {
            *state = State {
                limit,
                ..State::default()
            };
        }
    }

    /// Returns how much of a chunk one request should read.
    pub(crate) fn piece_len(&self) -> u32 {
        let quarter = lock(&self.state)
            .limit
            .and_then(|limit| u32::try_from(limit / 4).ok());
        quarter
            .unwrap_or(u32::MAX)
            .clamp(PIECE_MIN, limits::SITE_PIECE_LEN_MAX)
    }

    /// Waits until a piece may be requested.
    pub(crate) async fn before_piece(&self, length: u32, is_bulk: bool) {
        let _turn = if is_bulk { &self.large } else { &self.small }.lock().await;
        let wait = {
            let state = &mut *lock(&self.state);
            let now = self.clock.monotonic();
            queue(&mut state.all, length.into(), state.limit, now)
        };
        self.sleep(wait).await;
    }

    /// Counts a batch that has arrived.
    pub(crate) fn after_batch(&self, length: u64) {
        let state = &mut *lock(&self.state);
        let now = self.clock.monotonic();
        queue(&mut state.all, length, state.limit, now);
        queue(&mut state.batches, length, state.limit, now);
    }

    /// Waits until a batch may be requested.
    pub(crate) async fn before_batch(&self) {
        let wait = lock(&self.state).batches.wait(self.clock.monotonic());
        self.sleep(wait).await;
    }

    async fn sleep(&self, wait: Duration) {
        if !wait.is_zero() {
            self.clock.sleep(wait).await;
        }
    }
}
