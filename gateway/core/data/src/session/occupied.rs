//! Reports how much data the open sessions of a gateway protect from deletion.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{Entered, Sessions};

/// The open sessions of this gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occupied {
    /// The number of open sessions.
    pub sessions: usize,
    /// Bytes that requests in them read or have written.
    pub bytes: u64,
    /// The age of the oldest session. Everything condemned since it began waits for its end.
    pub oldest: Duration,
    /// Bytes that requests hold in the oldest session.
    pub oldest_bytes: u64,
}

impl Entered {
    /// Counts bytes as held in the session until this guard is dropped. A clone of the guard holds none.
    pub(crate) fn hold(&mut self, bytes: u64) {
        self.held += bytes;
        self.session.held.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl Sessions {
    /// Returns the current numbers.
    pub fn occupied(&self) -> Occupied {
        let now = self.clock.monotonic();
        let held = self.held();
        let open = || held.open();
        let oldest = open().min_by_key(|session| session.id);
        let bytes = |session: &super::Session| session.held.load(Ordering::Relaxed);
        Occupied {
            sessions: open().count(),
            bytes: open().map(|one| bytes(one)).sum(),
            oldest: oldest.map_or(Duration::ZERO, |one| now.saturating_sub(one.begun)),
            oldest_bytes: oldest.map_or(0, |one| bytes(one)),
        }
    }
}
