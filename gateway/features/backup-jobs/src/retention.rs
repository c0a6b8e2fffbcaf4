//! Which backups the operator wants to keep. The archiver applies the rule.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::{BackupError, tuning};

/// How many good backups stay. The default keeps all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeepRule {
    /// The newest backups.
    pub keep: u64,
    /// The days whose newest backup stays.
    pub keep_daily: u64,
    /// The weeks whose newest backup stays.
    pub keep_weekly: u64,
    /// The months whose newest backup stays.
    pub keep_monthly: u64,
}

impl KeepRule {
    /// Reads the options of a request, in the order of the fields. 0 is refused, because it could mean all or none.
    pub(crate) fn read(counts: [Option<u64>; 4]) -> Result<Self, BackupError> {
        let allowed = 1..=tuning::KEEP_MAX;
        if !counts.iter().flatten().all(|count| allowed.contains(count)) {
            let why = format!("keep: from 1 to {} backups can be kept", tuning::KEEP_MAX);
            return Err(BackupError::Invalid(why));
        }
        let [keep, keep_daily, keep_weekly, keep_monthly] = counts.map(Option::unwrap_or_default);
        Ok(Self {
            keep,
            keep_daily,
            keep_weekly,
            keep_monthly,
        })
    }

    /// Takes the counts that this rule leaves out from `previous`. A rule that keeps all backups needs none.
    pub(crate) fn inheriting(self, previous: Self) -> Self {
        if self.keeps_all() {
            return self;
        }
        let or = |count: u64, previous: u64| if count == 0 { previous } else { count };
        Self {
            keep: or(self.keep, previous.keep),
            keep_daily: or(self.keep_daily, previous.keep_daily),
            keep_weekly: or(self.keep_weekly, previous.keep_weekly),
            keep_monthly: or(self.keep_monthly, previous.keep_monthly),
        }
    }

    pub(crate) fn keeps_all(self) -> bool {
        self == Self::default()
    }
}

/// What a job is asked to delete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PruneOrder {
    #[serde(flatten)]
    pub(crate) rule: KeepRule,
    /// Whether the abandoned backups are deleted too.
    pub(crate) abandoned: bool,
    pub(crate) dry_run: bool,
}

impl PruneOrder {
    pub(crate) fn check(self) -> Result<(), BackupError> {
        if self.rule.keeps_all() && !self.abandoned {
            let why = "a prune needs keep, keep_daily, keep_weekly, keep_monthly or abandoned";
            return Err(BackupError::Invalid(why.to_owned()));
        }
        Ok(())
    }
}

/// What a prune deletes. The ranges contain the numbers of backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrunePlan {
    /// The rule for the backups of the store's own history.
    pub rule: KeepRule,
    /// The backups of other histories that stay.
    pub spared: Vec<RangeInclusive<u64>>,
    /// The backups of other histories that are deleted.
    pub discarded: Vec<RangeInclusive<u64>>,
    /// Whether the target stays as it is, and only the result is computed.
    pub dry_run: bool,
}
