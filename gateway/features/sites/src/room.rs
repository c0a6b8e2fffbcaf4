//! Keeps a full site from fetching the same chunks again and again. It tries one now and then, and refuses the others at once.

use std::time::Duration;

use cairn_objects::{Code, S3Error};
use cairn_world::Clock;
use tokio::sync::{Mutex, MutexGuard};

use crate::tuning;

/// The time of the next attempt, if a chunk has found no room.
#[derive(Default)]
pub(crate) struct RoomGate(Mutex<Option<Duration>>);

/// Lets one chunk travel.
pub(crate) struct RoomPermit<'a> {
    gate: &'a RoomGate,
    /// At a full site, the other chunks wait for the outcome of this one.
    probe: Option<MutexGuard<'a, Option<Duration>>>,
}

impl RoomGate {
    pub(crate) async fn enter(&self, clock: &dyn Clock) -> Result<RoomPermit<'_>, S3Error> {
        let next = self.0.lock().await;
        if next.is_some_and(|next| clock.monotonic() < next) {
            return Err(S3Error::new(Code::InsufficientStorage));
        }
        Ok(RoomPermit {
            gate: self,
            probe: next.is_some().then_some(next),
        })
    }
}

impl RoomPermit<'_> {
    /// Notes how the write of the chunk has ended.
    pub(crate) fn finish(self, error: Option<&S3Error>, now: Duration) {
        let is_full = error.is_some_and(|error| error.code() == Code::InsufficientStorage);
        // If another chunk has the lock, its outcome is newer.
        if let Some(mut next) = self.probe.or_else(|| self.gate.0.try_lock().ok()) {
            *next = is_full.then_some(now + tuning::FULL_PAUSE);
        }
    }
}
