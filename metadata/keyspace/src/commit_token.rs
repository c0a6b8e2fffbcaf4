//! `0x38` (hour, token) -> what the commit with this token has done.
//!
//! The hour comes first, so that expired rows are at the front and need no index.

use cairn_wire::metadata::CommitRecord;

use super::encoding::key_kind;

const HOUR_MS: u64 = 3_600 * 1_000;

/// The key of a token. It is valid in its hour and in the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitTokenKey {
    /// The hour of the commit, in state-machine time.
    pub hour: u64,
    /// A hash of the bucket, the caller and its token.
    pub token: [u8; 16],
}

impl CommitTokenKey {
    /// The key of a token that is used at this time.
    #[must_use]
    pub fn at(now_ms: u64, token: [u8; 16]) -> Self {
        let hour = now_ms / HOUR_MS;
        Self { hour, token }
    }

    /// The keys that a valid token can have at this time.
    #[must_use]
    pub fn valid_at(now_ms: u64, token: [u8; 16]) -> [Self; 2] {
        [now_ms, now_ms.saturating_sub(HOUR_MS)].map(|time_ms| Self::at(time_ms, token))
    }

    /// Whether the token is no longer valid at this time.
    #[must_use]
    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.hour.saturating_add(1) < now_ms / HOUR_MS
    }
}

key_kind!(0x38: CommitTokenKey { hour: Fixed, token: Fixed } => CommitRecord);
