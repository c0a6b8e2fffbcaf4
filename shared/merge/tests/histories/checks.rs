//! What must hold in every history. The checks know only what clients have done, and use no rule of merging.

use cairn_model::limits::SITE_CLOCK_AHEAD_MS_MAX;
use cairn_model::object_lock::RetentionMode;
use cairn_sites::{Attribute, Bucket, Row as _, Stamp, Sum, Vector, Version};

use crate::clients::{Change, Effect, Fate};
use crate::rows::{AnyRow, Etag, Name};
use crate::site::Site;

/// The violation of a history, if it has one.
pub(crate) type Outcome = Result<(), String>;

macro_rules! require {
    ($holds:expr, $($violation:tt)+) => {
        if !$holds {
            return Err(format!($($violation)+));
        }
    };
}

impl Change {
    fn is_protection(&self) -> bool {
        matches!(
            self.effect,
            Effect::LegalHold(true) | Effect::Retention(Some(_))
        )
    }

    fn must_have_known(&self, other: &Self) -> bool {
        self.vector.covers(other.stamp)
    }

    fn may_have_known(&self, other: &Self) -> bool {
        self.may_know & (1 << other.number) != 0
    }
}

/// Checks the stamp of a change that a site is about to make.
pub(crate) fn before_write(site: &Site, name: Name, stamp: Stamp) -> Outcome {
    let earlier = site
        .get(name)
        .and_then(|row| row.stamps().into_iter().max());
    require!(
        earlier < Some(stamp),
        "a change of {name:?} loses against one that its site had"
    );
    // The counter of a clock that is ahead can overflow into the next milliseconds.
    let latest_ms = site.highest_ms + SITE_CLOCK_AHEAD_MS_MAX + 10;
    require!(
        stamp.time_ms <= latest_ms,
        "the wrong clock of one site has spread to another one"
    );
    Ok(())
}

/// Checks that a new bucket would not get a setting of an earlier one that its site knew, if another site still had it.
pub(crate) fn before_creation(
    site: &Site,
    name: Name,
    new: &Bucket<u8>,
    changes: &[Change],
) -> Outcome {
    let is_known = |one: &&Change| one.name == name && site.progress.vector.covers(one.stamp);
    for change in changes.iter().filter(is_known) {
        if let Effect::Setting(kind) = change.effect {
            let mut merged = new.clone();
            let mut other = new.clone();
            other.set(change.stamp, kind, change.number);
            merged.merge(&other);
            require!(
                merged.settings.is_empty(),
                "{name:?} can get a setting of an earlier bucket"
            );
        }
    }
    Ok(())
}

/// Checks that a deleted bucket comes back only for a version that the deleting site has not deleted.
pub(crate) fn before_keeping(
    site: &Site,
    bucket: u8,
    deleted: Stamp,
    changes: &[Change],
) -> Outcome {
    let deletion = changes
        .iter()
        .find(|one| one.stamp == deleted)
        .expect("a change");
    let is_reason = |(name, _): (Name, _)| {
        let mut own = changes.iter().filter(|one| one.name == name);
        let was_deleted = |one: &Change| {
            one.effect == Effect::Delete
                && one.fate == Fate::Arrives
                && deletion.must_have_known(one)
        };
        name.number() == bucket && (!own.clone().any(was_deleted) || own.any(Change::is_protection))
    };
    require!(
        site.versions().any(is_reason),
        "bucket {bucket} comes back for versions that were deleted before it"
    );
    Ok(())
}

/// Checks that a purged version has no lock that is still on its way. A lost site can have brought it back elsewhere.
pub(crate) fn after_purge(site: &Site, name: Name, changes: &[Change]) -> Outcome {
    let mut own = changes.iter().filter(|one| one.name == name);
    let has_lost_site = own.clone().any(|one| one.fate != Fate::Arrives);
    let is_missing = |one: &Change| one.is_protection() && !site.progress.vector.covers(one.stamp);
    require!(
        has_lost_site || !own.any(is_missing),
        "{name:?} is purged before its lock has arrived"
    );
    Ok(())
}

/// Checks the state of a site between two events.
pub(crate) fn between_events(site: &Site) -> Outcome {
    for (name, _) in site.versions() {
        require!(
            site.bucket(name.number()).is_some(),
            "{name:?} has no bucket"
        );
    }
    Ok(())
}

/// Checks the sites after the healing.
pub(crate) fn at_end(sites: &[&Site], changes: &[Change]) -> Outcome {
    let first = *sites.first().expect("a site");
    for site in sites {
        between_events(site)?;
        is_equal(first, site)?;
    }
    let vector = &first.progress.vector;
    for change in changes {
        let (has_arrived, name) = (vector.covers(change.stamp), change.name);
        require!(
            has_arrived || change.fate != Fate::Arrives,
            "a change of {name:?} is lost"
        );
        require!(
            !has_arrived || change.fate != Fate::NeverArrives,
            "a removed site has changed {name:?}"
        );
    }
    let mut names: Vec<_> = changes.iter().map(|change| change.name).collect();
    names.sort_unstable();
    names.dedup();
    for name in names {
        let all = changes.iter().filter(|one| one.name == name).collect();
        Past { name, all, vector }.explains(first)?;
    }
    Ok(())
}

fn is_equal(first: &Site, site: &Site) -> Outcome {
    require!(
        site.progress.accepts_writes(),
        "a site never accepts writes"
    );
    let mut sum = Sum::default();
    for name in site.rows.keys().chain(first.rows.keys()) {
        require!(
            site.get(*name) == first.get(*name),
            "the sites differ in {name:?}"
        );
    }
    for (name, stored) in &site.rows {
        require!(!stored.row.is_tombstone(), "{name:?} stays as a tombstone");
        sum.replace(&site.key, name.as_ref(), None, &stored.row);
    }
    require!(sum == site.sum, "the sum of a site is not that of its rows");
    require!(
        site.progress.vector == first.progress.vector,
        "the vectors differ"
    );
    Ok(())
}

/// The changes of one row. Those that the final vector does not cover were lost with their site, but can have had an
/// effect before.
struct Past<'h> {
    name: Name,
    all: Vec<&'h Change>,
    vector: &'h Vector,
}

impl Past<'_> {
    fn any(&self, is_kind: impl Fn(&Change) -> bool) -> impl Iterator<Item = &Change> {
        self.all.iter().copied().filter(move |one| is_kind(one))
    }

    fn arrived(&self, is_kind: impl Fn(&Change) -> bool) -> impl Iterator<Item = &Change> {
        self.any(is_kind)
            .filter(|one| self.vector.covers(one.stamp))
    }

    /// Checks that the newest change of one kind has won. `value` returns what a change of this kind writes.
    fn newest_wins<T: PartialEq>(
        &self,
        actual: &T,
        initial: &T,
        value: impl Fn(&Change) -> Option<T>,
    ) -> Outcome {
        let newest = self
            .arrived(|one| value(one).is_some())
            .map(|one| one.stamp)
            .max();
        let mut winners = self.any(|one| Some(one.stamp) >= newest).filter_map(&value);
        let is_explained =
            winners.any(|one| one == *actual) || newest.is_none() && actual == initial;
        require!(
            is_explained,
            "{:?} does not show its newest change",
            self.name
        );
        Ok(())
    }

    fn explains(&self, site: &Site) -> Outcome {
        let row = site.get(self.name);
        match (self.all.first().map(|one| &one.effect), row) {
            (Some(Effect::Put), Some(AnyRow::Version(version))) => self.explains_version(version),
            (Some(Effect::Put), _) => self.explains_absence(),
            (Some(Effect::Record(_)), row) => {
                let actual = match row {
                    Some(AnyRow::Record(record)) => record.value,
                    _ => None,
                };
                let value =
                    |one: &Change| Some((one.effect == Effect::Record(true)).then_some(one.number));
                self.newest_wins(&actual, &None, value)
            }
            _ => self.explains_bucket(site),
        }
    }

    fn explains_absence(&self) -> Outcome {
        let deletions = || self.any(|one| one.effect == Effect::Delete);
        let was_written = self
            .arrived(|one| one.effect == Effect::Put)
            .next()
            .is_some();
        require!(
            !was_written || deletions().next().is_some(),
            "{:?} is gone, and nobody has deleted it",
            self.name
        );
        for protection in self.arrived(Change::is_protection) {
            let was_known = deletions().any(|one| one.may_have_known(protection));
            require!(
                was_known,
                "{:?} is gone, and no deleting site knew its lock",
                self.name
            );
        }
        Ok(())
    }

    fn explains_version(&self, version: &Version<Etag, u8>) -> Outcome {
        let name = self.name;
        let content = self.all.first().map(|put| Etag([put.number]));
        require!(version.content == content, "{name:?} has lost its content");
        let deletions = || self.arrived(|one| one.effect == Effect::Delete);
        let is_unknown =
            |protection: &Change| !deletions().any(|one| one.must_have_known(protection));
        let may_exist =
            deletions().next().is_none() || self.any(Change::is_protection).any(is_unknown);
        require!(may_exist, "{name:?} exists although it was deleted");
        for attribute in [Attribute::Tags, Attribute::Acl] {
            let actual = version.attributes.get(&attribute).map(|one| one.value);
            let effect = Effect::Attribute(attribute);
            self.newest_wins(&actual, &None, |one| {
                (one.effect == effect).then_some(Some(one.number))
            })?;
        }
        let lock = &version.lock;
        self.newest_wins(&lock.has_legal_hold(false), &false, |one| {
            match one.effect {
                Effect::LegalHold(is_on) => Some(is_on),
                _ => None,
            }
        })?;
        let retention = |one: &Change| match one.effect {
            Effect::Retention(retention) => Some(retention),
            _ => None,
        };
        let both = lock.retentions(None);
        self.newest_wins(&both.newest, &None, retention)?;
        let retentions = self.arrived(|_| true).filter_map(retention).flatten();
        for asked in retentions.filter(|one| one.mode == RetentionMode::Compliance) {
            let holds = [both.compliance, both.shown()]
                .iter()
                .all(|one| one.is_some_and(|one| one.until_ms >= asked.until_ms));
            require!(
                holds,
                "a retention of {name:?} in compliance mode ends early"
            );
        }
        Ok(())
    }

    fn explains_bucket(&self, site: &Site) -> Outcome {
        let (name, bucket) = (self.name, site.bucket(self.name.number()));
        self.newest_wins(&bucket.is_some(), &false, |one| match one.effect {
            Effect::CreateBucket | Effect::KeepBucket => Some(true),
            Effect::DeleteBucket => Some(false),
            _ => None,
        })?;
        let Some(bucket) = bucket else {
            return Ok(());
        };
        let is_creation = |one: &Change| one.effect == Effect::CreateBucket;
        for setting in self.arrived(|one| matches!(one.effect, Effect::Setting(_))) {
            let applies = bucket
                .settings
                .values()
                .any(|one| one.value == setting.number);
            let is_earlier = self
                .arrived(is_creation)
                .any(|one| one.must_have_known(setting));
            require!(
                !(applies && is_earlier),
                "{name:?} has a setting of an earlier bucket"
            );
            let replaces = |one: &Change| {
                one.stamp > setting.stamp && (is_creation(one) || one.effect == setting.effect)
            };
            require!(
                applies || self.any(replaces).next().is_some(),
                "{name:?} has lost a setting"
            );
        }
        Ok(())
    }
}
