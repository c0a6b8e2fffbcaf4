//! Decides whether a write would exceed the quota of a bucket or an account.
//!
//! The state machine enforces this rule. Gateways and the command line use it to predict the state machine.

/// What has a usage and a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaHolder {
    Bucket,
    Account,
}

impl QuotaHolder {
    /// Returns the noun for messages. Below feature level 28, it is also the detail of a refusal.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bucket => "bucket",
            Self::Account => "account",
        }
    }
}

/// The two quantities that a quota limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amount {
    pub bytes: u64,
    /// Delete markers do not count.
    pub versions: u64,
}

impl Amount {
    /// Returns an amount without versions, such as that of chunks or parts.
    pub fn of_bytes(bytes: u64) -> Self {
        Self { bytes, versions: 0 }
    }

    /// Returns what a new version adds. `replaced` is the length of the version that it replaces.
    pub fn of_version(length: u64, replaced: Option<u64>) -> Self {
        Self {
            bytes: length.saturating_sub(replaced.unwrap_or(0)),
            versions: replaced.is_none().into(),
        }
    }
}

/// A quota, and what counts towards it before a write.
#[derive(Clone, Copy, Debug)]
pub struct QuotaUse {
    /// A quantity of 0 is not limited.
    pub quota: Amount,
    pub stored: Amount,
    /// The length of the chunks that belong to no object.
    pub leased_bytes: u64,
}

/// What a quota still allows. `None` is not limited.
#[derive(Clone, Copy, Debug)]
pub struct QuotaRoom {
    pub bytes: Option<u64>,
    pub versions: Option<u64>,
}

impl QuotaRoom {
    /// Returns whether a write that adds `growth` exceeds the quota. A quantity that does not grow never does, so objects can
    /// be replaced and deleted after a quota was lowered.
    pub fn is_exceeded_by(self, growth: Amount) -> bool {
        self.bytes.is_some_and(|room| growth.bytes > room)
            || self.versions.is_some_and(|room| growth.versions > room)
    }
}

/// The numbers of a write that a quota has refused. Their text is the detail of the state machine's refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaExcess<'a> {
    pub holder: QuotaHolder,
    /// What is counted: `bytes`, `versions` or [`QuotaExcess::PART_BYTES`].
    pub unit: &'a str,
    /// The domain of the account whose figures these are.
    pub domain: u64,
    pub limit: u64,
    pub used: u64,
    pub requested: u64,
}

impl<'a> QuotaExcess<'a> {
    /// The unit for the parts of all unfinished multipart uploads.
    pub const PART_BYTES: &'static str = "part-bytes";

    /// Returns the detail of the refusal.
    pub fn detail(&self) -> String {
        let (holder, unit, domain) = (self.holder.name(), self.unit, self.domain);
        let (limit, used, requested) = (self.limit, self.used, self.requested);
        format!("{holder} {unit} {domain} {limit} {used} {requested}")
    }

    /// Reads the detail of a refusal, if it has numbers.
    pub fn parse(detail: &'a str) -> Option<Self> {
        let mut words = detail.split(' ');
        let (holder, unit) = (words.next()?, words.next()?);
        let holders = [QuotaHolder::Bucket, QuotaHolder::Account];
        let mut number = || words.next()?.parse().ok();
        Some(Self {
            holder: holders.into_iter().find(|one| one.name() == holder)?,
            unit,
            domain: number()?,
            limit: number()?,
            used: number()?,
            requested: number()?,
        })
    }
}

impl QuotaUse {
    /// Describes a write that exceeds the quota by adding `growth`.
    pub fn excess(self, holder: QuotaHolder, domain: u64, growth: Amount) -> QuotaExcess<'static> {
        let Self { quota, stored, .. } = self;
        let (unit, limit, used, requested) = if self.is_exceeded_by(Amount::of_bytes(growth.bytes))
        {
            let used = stored.bytes.saturating_add(self.leased_bytes);
            ("bytes", quota.bytes, used, growth.bytes)
        } else {
            ("versions", quota.versions, stored.versions, growth.versions)
        };
        QuotaExcess {
            holder,
            unit,
            domain,
            limit,
            used,
            requested,
        }
    }

    /// Returns what the quota still allows.
    pub fn room(self) -> QuotaRoom {
        let room = |limit: u64, used| (limit != 0).then(|| limit.saturating_sub(used));
        let used_bytes = self.stored.bytes.saturating_add(self.leased_bytes);
        QuotaRoom {
            bytes: room(self.quota.bytes, used_bytes),
            versions: room(self.quota.versions, self.stored.versions),
        }
    }

    /// Returns whether a write that adds `growth` exceeds the quota.
    pub fn is_exceeded_by(self, growth: Amount) -> bool {
        self.room().is_exceeded_by(growth)
    }

    /// Raises the quota by the length of a version that new chunks are going to replace.
    pub fn with_allowance(mut self, bytes: u64) -> Self {
        if self.quota.bytes != 0 {
            self.quota.bytes = self.quota.bytes.saturating_add(bytes);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota_use(bytes: u64, versions: u64) -> QuotaUse {
        QuotaUse {
            quota: Amount { bytes, versions },
            stored: Amount {
                bytes: 80,
                versions: 3,
            },
            leased_bytes: 10,
        }
    }

    #[test]
    fn only_what_is_added_can_exceed_a_quota() {
        for (quota, length, replaced, is_over) in [
            ((100, 0), 10, None, false),
            ((100, 0), 11, None, true),
            ((100, 0), 11, Some(1), false),
            ((50, 0), 20, Some(20), false),
            ((50, 0), 21, Some(20), true),
            ((0, 3), 1, None, true),
            ((0, 3), 1, Some(1), false),
            ((0, 4), 1, None, false),
            ((0, 0), u64::MAX, None, false),
        ] {
            let growth = Amount::of_version(length, replaced);
            let decided = quota_use(quota.0, quota.1).is_exceeded_by(growth);
            assert_eq!(decided, is_over, "{quota:?} {length} {replaced:?}");
        }
    }

    #[test]
    fn an_allowance_raises_a_quota_and_creates_none() {
        for (quota, length, is_over) in [(100, 15, false), (100, 16, true), (0, 16, false)] {
            let raised = quota_use(quota, 0).with_allowance(5);
            assert_eq!(raised.is_exceeded_by(Amount::of_bytes(length)), is_over);
        }
    }
}
