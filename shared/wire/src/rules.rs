//! Converts between messages and the arguments and results of the rules for quotas and Object Lock.

use cairn_model::object_lock::LockRefusal;
use cairn_model::quota::{Amount, QuotaUse};

use crate::metadata::{Quota, Refusal, Usage};

impl From<LockRefusal> for Refusal {
    fn from(refusal: LockRefusal) -> Self {
        match refusal {
            LockRefusal::Locked => Self::ObjectLocked,
            LockRefusal::ClockSuspended => Self::ClockSuspended,
        }
    }
}

/// Combines the counters of a bucket or an account with its quota.
pub fn quota_use(quota: Option<Quota>, usage: Option<Usage>, leased_bytes: u64) -> QuotaUse {
    let Quota { bytes, versions } = quota.unwrap_or_default();
    let quota = Amount { bytes, versions };
    let Usage {
        bytes, versions, ..
    } = usage.unwrap_or_default();
    let stored = Amount { bytes, versions };
    QuotaUse {
        quota,
        stored,
        leased_bytes,
    }
}
