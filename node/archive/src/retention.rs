//! Decides which backups a prune removes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use cairn_s3::Timestamp;

use crate::BackupId;

const DAY_MS: u64 = 86_400_000;

/// Which backups stay. A backup stays if any rule keeps it, and without a rule all backups stay. Periods are in UTC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// Keeps this many of the newest good backups.
    pub last: u64,
    /// Keeps the newest good backup of each of the last so many days that have one.
    pub daily: u64,
    /// The same for weeks, which begin on Monday.
    pub weekly: u64,
    /// The same for months.
    pub monthly: u64,
    /// The numbers of the backups of other histories that stay. They count for no rule.
    pub spared: Vec<RangeInclusive<u64>>,
    /// The numbers of the backups of other histories that are removed, provided that a good backup is newer.
    pub discarded: Vec<RangeInclusive<u64>>,
}

/// What a [`Retention`] needs to know about a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PruneCandidate {
    /// The backup.
    pub id: BackupId,
    /// The time of its rows.
    pub time_ms: u64,
    /// Whether it has neither gaps nor known damage.
    pub is_good: bool,
}

impl PruneCandidate {
    fn day(&self) -> u64 {
        self.time_ms / DAY_MS
    }

    /// 1970 began on a Thursday.
    fn week(&self) -> u64 {
        (self.day() + 3) / 7
    }

    fn month(&self) -> String {
        let mut date = Timestamp::from_millis(self.time_ms).to_iso8601();
        date.truncate("YYYY-MM".len());
        date
    }
}

fn is_among(id: BackupId, ranges: &[RangeInclusive<u64>]) -> bool {
    let number = u64::from(id.number);
    ranges.iter().any(|range| range.contains(&number))
}

/// Applies one rule. A backup that is not good uses up nothing, but stays if it is the newest of its period, because most
/// of it can still be restored.
fn kept_by<P: PartialEq>(
    backups: &[PruneCandidate],
    count: u64,
    period_of: impl Fn(&PruneCandidate) -> P,
) -> Vec<BackupId> {
    let (mut kept, mut left) = (Vec::new(), count);
    let (mut seen, mut served) = (None, None);
    for (at, backup) in backups.iter().enumerate().rev() {
        if left == 0 {
            break;
        }
        let period = Some(period_of(backup));
        let counts = backup.is_good && period != served;
        // The oldest backup stays until the rule has all its periods.
        if counts || period != seen || at == 0 {
            kept.push(backup.id);
        }
        if counts {
            served = Some(period_of(backup));
            left -= 1;
        }
        seen = period;
    }
    kept
}

impl Retention {
    /// Keeps the newest `count` good backups.
    #[must_use]
    pub fn last(count: u64) -> Self {
        Self {
            last: count,
            ..Self::default()
        }
    }

    /// Returns whether a backup belongs to the history of the store that prunes.
    #[must_use]
    pub fn is_own(&self, id: BackupId) -> bool {
        !is_among(id, &self.spared) && !is_among(id, &self.discarded)
    }

    /// Returns the backups to remove. Both lists have the oldest backup first. The store's newest good backup and all later
    /// backups always stay.
    #[must_use]
    pub fn expired(&self, backups: &[PruneCandidate]) -> Vec<BackupId> {
        let mut own = backups.to_vec();
        own.retain(|backup| self.is_own(backup.id));
        let Some(newest_good) = own.iter().rfind(|backup| backup.is_good) else {
            return Vec::new();
        };
        let has_rule = [self.last, self.daily, self.weekly, self.monthly] != [0; 4];
        let last = if has_rule { self.last } else { u64::MAX };
        let mut kept = BTreeSet::new();
        kept.extend(kept_by(&own, last, |backup| backup.id));
        kept.extend(kept_by(&own, self.daily, PruneCandidate::day));
        kept.extend(kept_by(&own, self.weekly, PruneCandidate::week));
        kept.extend(kept_by(&own, self.monthly, PruneCandidate::month));
        let ids = backups.iter().map(|backup| backup.id);
        ids.filter(|id| *id < newest_good.id && !kept.contains(id) && !is_among(*id, &self.spared))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Monday, 1 January 2024.
    const NEW_YEAR_MS: u64 = 19_723 * DAY_MS;

    /// Backups at a fixed interval, numbered from 1.
    fn backups(count: u32, every_ms: u64, bad: &[u32]) -> Vec<PruneCandidate> {
        let backup = |number| PruneCandidate {
            id: BackupId { number, random: 0 },
            time_ms: NEW_YEAR_MS + u64::from(number - 1) * every_ms,
            is_good: !bad.contains(&number),
        };
        (1..=count).map(backup).collect()
    }

    fn kept(retention: &Retention, backups: &[PruneCandidate]) -> Vec<u32> {
        let expired = retention.expired(backups);
        let kept = backups.iter().filter(|one| !expired.contains(&one.id));
        kept.map(|one| one.id.number).collect()
    }

    fn calendar(daily: u64, weekly: u64, monthly: u64) -> Retention {
        Retention {
            daily,
            weekly,
            monthly,
            ..Retention::default()
        }
    }

    #[test]
    fn only_good_backups_count_and_newer_ones_stay() {
        for (bad, last, expected) in [
            (&[][..], 0, &[1, 2, 3, 4][..]),
            (&[], 1, &[4]),
            (&[], 5, &[1, 2, 3, 4]),
            (&[3, 4], 1, &[2, 3, 4]),
            (&[1, 3], 2, &[2, 3, 4]),
            (&[1, 2, 3, 4], 1, &[1, 2, 3, 4]),
        ] {
            assert_eq!(kept(&Retention::last(last), &backups(4, 1, bad)), expected);
        }
    }

    #[test]
    fn each_period_keeps_its_newest_good_backup() {
        let daily = backups(100, DAY_MS, &[]);
        assert_eq!(kept(&calendar(0, 3, 0), &daily), [91, 98, 100]);
        assert_eq!(kept(&calendar(0, 0, 4), &daily), [31, 60, 91, 100]);
        assert_eq!(kept(&calendar(0, 0, 5), &daily), [1, 31, 60, 91, 100]);
        let damaged = backups(100, DAY_MS, &[59, 60, 70]);
        assert_eq!(kept(&calendar(0, 0, 3), &damaged), [58, 60, 91, 100]);
        let hourly = backups(50, DAY_MS / 24, &[]);
        assert_eq!(kept(&calendar(2, 0, 0), &hourly), [48, 50]);
        let sparse = backups(4, 9 * DAY_MS, &[]);
        assert_eq!(kept(&calendar(3, 0, 0), &sparse), [2, 3, 4]);
    }

    #[test]
    fn daily_prunes_keep_the_same_backups_as_one_prune() {
        let (retention, all) = (calendar(7, 4, 12), backups(800, DAY_MS, &[]));
        let mut left = Vec::new();
        for backup in &all {
            left.push(*backup);
            let expired = retention.expired(&left);
            left.retain(|one| !expired.contains(&one.id));
        }
        assert_eq!(kept(&retention, &left), kept(&retention, &all));
    }

    #[test]
    fn another_history_counts_for_nothing_and_is_removed_only_on_request() {
        let (all, others) = (backups(7, 1, &[]), vec![3..=4, 6..=7]);
        let mut retention = Retention::last(2);
        retention.spared.clone_from(&others);
        assert_eq!(kept(&retention, &all), [2, 3, 4, 5, 6, 7]);
        let retention = Retention {
            discarded: others,
            ..Retention::default()
        };
        assert_eq!(kept(&retention, &all), [1, 2, 5, 6, 7]);
    }
}
