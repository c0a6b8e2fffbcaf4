//! Conversion of [`ShardError`] to and from its wire format.

use cairn_wire::storage::{Cause, Failure};

use super::super::error::CallError;
use crate::ShardError;

pub(super) fn to_wire(error: ShardError) -> Failure {
    let (cause, epoch, detail) = match error {
        ShardError::StaleEpoch { current } => (Cause::StaleEpoch, current, String::new()),
        ShardError::NotMine => (Cause::NotMine, 0, String::new()),
        ShardError::Missing => (Cause::Missing, 0, String::new()),
        ShardError::Corrupt(why) => (Cause::Corrupt, 0, why),
        ShardError::Full => (Cause::Full, 0, String::new()),
        ShardError::Filled => (Cause::Full, 0, "other files".to_owned()),
        ShardError::Failed(why) => (Cause::Failed, 0, why),
        ShardError::Unavailable(why) => (Cause::Unavailable, 0, why),
        ShardError::Refused(why) => (Cause::Refused, 0, why.to_owned()),
    };
    Failure {
        cause: cause.into(),
        epoch,
        detail,
    }
}

/// Decodes an error. A cause that is unknown to this version becomes `Unavailable`. It must not
/// become `Missing`, because that is evidence of data loss.
pub(super) fn from_wire(failure: Failure) -> ShardError {
    match failure.cause() {
        Cause::StaleEpoch => ShardError::StaleEpoch {
            current: failure.epoch,
        },
        Cause::NotMine => ShardError::NotMine,
        Cause::Missing => ShardError::Missing,
        Cause::Corrupt => ShardError::Corrupt(failure.detail),
        Cause::Full if failure.detail.is_empty() => ShardError::Full,
        Cause::Full => ShardError::Filled,
        Cause::Failed => ShardError::Failed(failure.detail),
        Cause::Unavailable => ShardError::Unavailable(failure.detail),
        Cause::Refused => {
            tracing::warn!(detail = failure.detail, "a storage node refused a call");
            ShardError::Refused("the storage node refused the call, see the log")
        }
    }
}

pub(super) fn of_call(error: CallError) -> ShardError {
    match error {
        CallError::NotReached(why) | CallError::Unknown(why) => ShardError::Unavailable(why),
        CallError::Refused(refusal) => ShardError::Refused(refusal.text()),
    }
}

/// The error for an answer that does not fit the request or cannot be decoded.
pub(super) fn unexpected() -> ShardError {
    ShardError::Unavailable("the storage node sent an unexpected response".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_keep_their_meaning_on_the_wire() {
        for error in [
            ShardError::StaleEpoch { current: u64::MAX },
            ShardError::NotMine,
            ShardError::Missing,
            ShardError::Corrupt("cell 3".to_owned()),
            ShardError::Full,
            ShardError::Filled,
            ShardError::Failed("EIO".to_owned()),
            ShardError::Unavailable("closing".to_owned()),
            ShardError::queue_full(),
        ] {
            assert_eq!(from_wire(to_wire(error.clone())), error);
        }
        let refused = from_wire(to_wire(ShardError::Refused("why")));
        assert!(matches!(refused, ShardError::Refused(_)));
    }

    #[test]
    fn a_cause_from_a_later_version_is_no_evidence_of_loss() {
        let failure = Failure {
            cause: 77,
            ..Failure::default()
        };
        assert!(matches!(from_wire(failure), ShardError::Unavailable(_)));
    }
}
