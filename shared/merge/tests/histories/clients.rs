//! What clients do at a site, and the record of it that the checks use.

use cairn_model::RowVersion;
use cairn_model::object_lock::{Retention, RetentionMode};
use cairn_sites::{Attribute, Bucket, Member, Record, Row as _, Stamp, Vector, Version};

use crate::random::Random;
use crate::rows::{AnyRow, Etag, Name};
use crate::site::Site;

/// What a client asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Call {
    Put,
    Delete,
    Attribute,
    LegalHold,
    Retention,
    PutRecord,
    DeleteRecord,
    CreateBucket,
    DeleteBucket,
    Setting,
}

/// The calls with their weights.
pub(crate) const CALLS: [(Call, usize); 10] = [
    (Call::Put, 2),
    (Call::Delete, 3),
    (Call::Attribute, 2),
    (Call::LegalHold, 2),
    (Call::Retention, 2),
    (Call::PutRecord, 1),
    (Call::DeleteRecord, 1),
    (Call::CreateBucket, 2),
    (Call::DeleteBucket, 2),
    (Call::Setting, 1),
];

/// What a site has done for a call. The value that it writes is the number of the change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Put,
    Delete,
    Attribute(Attribute),
    LegalHold(bool),
    Retention(Option<Retention>),
    /// Whether the record exists afterwards.
    Record(bool),
    CreateBucket,
    DeleteBucket,
    KeepBucket,
    Setting(u32),
}

/// An acknowledged change.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) number: u8,
    pub(crate) name: Name,
    pub(crate) effect: Effect,
    pub(crate) stamp: Stamp,
    pub(crate) member: Member,
    /// The site had at least the changes that this vector covers, and at most those of `may_know`.
    pub(crate) vector: Vector,
    pub(crate) may_know: u128,
    pub(crate) fate: Fate,
}

/// What must become of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Arrives,
    /// Its site was removed, or restored from an older backup.
    MayBeLost,
    /// Its site made it after all others had heard of its removal.
    NeverArrives,
}

/// The row that a call writes.
pub(crate) type Written = (Name, AnyRow, Effect);

/// Decides about a call as one cluster does. Returns `None` if it is refused.
pub(crate) fn decide(
    site: &Site,
    call: Call,
    (stamp, number): (Stamp, u8),
    random: &mut Random,
) -> Option<Written> {
    let place = random.pick(&[0, 0, 1])?;
    match call {
        Call::Put => {
            site.bucket(place).filter(|bucket| !bucket.is_tombstone())?;
            let id = RowVersion::from(stamp);
            let row = AnyRow::Version(Version::new(id, Etag([number])));
            Some((Name::version(place, id), row, Effect::Put))
        }
        Call::PutRecord | Call::DeleteRecord => {
            let (name, exists) = (Name::record(place), matches!(call, Call::PutRecord));
            let is_there = site.get(name).is_some_and(|row| !row.is_tombstone());
            let row = AnyRow::Record(Record::new(stamp, exists.then_some(number)));
            (exists || is_there).then_some((name, row, Effect::Record(exists)))
        }
        Call::CreateBucket | Call::DeleteBucket | Call::Setting => {
            let (bucket, effect) = on_bucket(site, call, place, (stamp, number), random)?;
            Some((Name::bucket(place), AnyRow::Bucket(bucket), effect))
        }
        Call::Delete | Call::Attribute | Call::LegalHold | Call::Retention => {
            let (name, version) = random.pick(&site.versions().collect::<Vec<_>>())?;
            let mut version = version.clone();
            let effect = on_version(&mut version, call, (stamp, number), site.now_ms, random)?;
            Some((name, AnyRow::Version(version), effect))
        }
    }
}

fn on_bucket(
    site: &Site,
    call: Call,
    place: u8,
    (stamp, number): (Stamp, u8),
    random: &mut Random,
) -> Option<(Bucket<u8>, Effect)> {
    let (row, is_empty) = (site.bucket(place), !site.has_versions(place));
    match (call, row.filter(|bucket| !bucket.is_tombstone()).cloned()) {
        (Call::CreateBucket, None) if is_empty => Some((
            Bucket::create(stamp, row, &site.progress),
            Effect::CreateBucket,
        )),
        (Call::DeleteBucket, Some(mut bucket)) if is_empty => {
            bucket.delete(stamp);
            Some((bucket, Effect::DeleteBucket))
        }
        (Call::Setting, Some(mut bucket)) => {
            let kind = random.pick(&[1, 2])?;
            bucket.set(stamp, kind, number);
            Some((bucket, Effect::Setting(kind)))
        }
        _ => None,
    }
}

/// Changes a version. Every client may bypass governance mode.
fn on_version(
    version: &mut Version<Etag, u8>,
    call: Call,
    (stamp, number): (Stamp, u8),
    now_ms: u64,
    random: &mut Random,
) -> Option<Effect> {
    let binding = version.lock.retention_at(now_ms, None);
    let binding =
        binding.filter(|one| one.mode == RetentionMode::Compliance && now_ms < one.until_ms);
    match call {
        Call::Delete if binding.is_none() && !version.lock.has_legal_hold(false) => {
            version.delete(stamp);
            Some(Effect::Delete)
        }
        Call::Attribute => {
            let attribute = if random.one_in(3) {
                Attribute::Acl
            } else {
                Attribute::Tags
            };
            version.set(stamp, &attribute, number);
            Some(Effect::Attribute(attribute))
        }
        Call::LegalHold => {
            let is_on = !version.lock.has_legal_hold(false) && random.one_in(2);
            version.lock.set_legal_hold(stamp, is_on);
            Some(Effect::LegalHold(is_on))
        }
        Call::Retention => {
            let mode = random.pick(&[
                None,
                Some(RetentionMode::Governance),
                Some(RetentionMode::Compliance),
            ])?;
            let until_ms = now_ms + 1 + random.below(2_000);
            let asked = mode.map(|mode| Retention { mode, until_ms });
            let extends = |old: Retention| mode == Some(old.mode) && until_ms >= old.until_ms;
            binding.is_none_or(extends).then(|| {
                version.lock.set_retention(stamp, asked);
                Effect::Retention(asked)
            })
        }
        _ => None,
    }
}
