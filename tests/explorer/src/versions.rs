//! A bucket with versions, as plainly as possible: each key has a list of versions, the newest first.
//!
//! Tests send the same requests to the product and to this model, and compare answers, changes and queries.
//!
//! ```text
//!  Act ──> Bucket::act ──> the changes, or why the request is refused
//!             └── find, null, newest, object, as_of, page, usage
//!
//!  commands   translates requests to commands of the metadata, and answers of the metadata to this model
//!  listing    pages of versions
//!  mirror     a copy of all buckets that follows from the change log alone
//!  order      checks requests of concurrent clients against the order of the change log
//! ```

use std::collections::BTreeMap;
use std::fmt;

pub mod commands;
pub mod listing;
pub mod mirror;
pub mod order;

/// A key. The tests use a few fixed ones.
pub type Key = &'static str;
/// Identifies a version. Later versions have greater numbers.
pub type Number = u128;

const DAY_MS: u64 = 24 * 3_600_000;
/// The lengths of the shortest text of each annotation. The next two texts are two and three times as long, so the
/// length of all annotations of a version tells each of them.
const ANNOTATION_UNITS: [u64; 3] = [1, 4, 100_000];
/// Number of texts of an annotation, including none.
pub const TEXTS: u8 = 4;

/// The versioning of a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Mode {
    /// It was never enabled.
    #[default]
    Unversioned,
    /// A write keeps the older versions.
    Enabled,
    /// A write replaces the null version only.
    Suspended,
}

/// Protects a version until a time in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Retention {
    /// No protection.
    #[default]
    Nothing,
    /// Some callers can bypass it.
    Governance(u64),
    /// No caller can bypass it.
    Compliance(u64),
}

/// What protects a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Lock {
    /// The retention.
    pub retention: Retention,
    /// Whether there is a legal hold.
    pub is_held: bool,
}

/// The content of an object. Contents with different ETags are different.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Content {
    /// Stands for the ETag. A delete marker has 0.
    pub etag: u32,
    /// Length in bytes.
    pub length: u64,
}

/// A version or a delete marker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Version {
    /// Its number.
    pub number: Number,
    /// Whether it has no id.
    pub is_null: bool,
    /// Whether it is a delete marker.
    pub is_marker: bool,
    /// The content.
    pub content: Content,
    /// When it was written.
    pub written_ms: u64,
    /// Stands for its tags. 0 means none.
    pub tags: u8,
    /// Stands for its access control list. 0 means none.
    pub list: u8,
    /// What protects it.
    pub lock: Lock,
    /// Length of its annotations.
    pub annotations: u64,
}

/// The retention that new versions get.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DefaultRetention {
    /// Whether no caller can bypass it.
    pub is_compliance: bool,
    /// How long it lasts.
    pub days: u32,
}

/// The limits of a bucket. 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Quota {
    /// Number of versions without delete markers.
    pub versions: u64,
    /// Length of all versions.
    pub bytes: u64,
}

/// What a bucket contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Usage {
    /// Keys whose newest version is no delete marker.
    pub objects: u64,
    /// Versions without delete markers.
    pub versions: u64,
    /// Delete markers.
    pub delete_markers: u64,
    /// Length of all versions and their annotations.
    pub bytes: u64,
}

/// A condition on the current object of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Condition {
    /// No condition.
    #[default]
    None,
    /// There must be no object.
    Absent,
    /// There must be an object with this ETag.
    Etag(u32),
}

/// Names a version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Which {
    /// The version without an id.
    Null,
    /// The version with this number.
    Number(Number),
}

/// A request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Act {
    /// Writes an object.
    Put {
        /// The key.
        key: Key,
        /// The content.
        content: Content,
        /// The tags.
        tags: u8,
        /// The lock that the client asks for.
        lock: Lock,
        /// The condition.
        only_if: Condition,
    },
    /// Completes a multipart upload.
    Complete {
        /// The key.
        key: Key,
        /// The content.
        content: Content,
    },
    /// Copies a version.
    Copy {
        /// The key of the source.
        from: Key,
        /// The version of the source.
        number: Number,
        /// The key of the copy.
        to: Key,
        /// The ETag of the copy.
        etag: u32,
        /// Whether the copy also gets the annotations.
        annotations: bool,
    },
    /// Deletes a key without naming a version.
    Delete {
        /// The key.
        key: Key,
        /// The condition.
        only_if: Condition,
    },
    /// Deletes a version for good.
    DeleteVersion {
        /// The key.
        key: Key,
        /// The version.
        which: Which,
        /// Whether the caller may bypass a retention in governance mode.
        bypass: bool,
    },
    /// Replaces the tags of a version.
    PutTags {
        /// The key.
        key: Key,
        /// The version.
        number: Number,
        /// The tags.
        tags: u8,
    },
    /// Replaces the access control list of a version.
    PutList {
        /// The key.
        key: Key,
        /// The version.
        number: Number,
        /// The access control list.
        list: u8,
    },
    /// Replaces the retention of a version.
    Retain {
        /// The key.
        key: Key,
        /// The version.
        number: Number,
        /// The retention.
        retention: Retention,
        /// As for a deletion.
        bypass: bool,
    },
    /// Changes the legal hold of a version.
    Hold {
        /// The key.
        key: Key,
        /// The version.
        number: Number,
        /// Whether there is one.
        is_held: bool,
    },
    /// Replaces or deletes an annotation of a version.
    Annotate {
        /// The key.
        key: Key,
        /// The version.
        number: Number,
        /// Stands for the name of the annotation.
        name: u8,
        /// Stands for the text. 0 deletes the annotation.
        text: u8,
    },
    /// Enables or suspends versioning.
    SetMode(Mode),
    /// Enables object lock for good, and replaces the default retention.
    EnableLock(Option<DefaultRetention>),
    /// Replaces the quota.
    SetQuota(Quota),
}

impl fmt::Display for Act {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{self:?}")
    }
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Refusal {
    /// The condition does not hold.
    PreconditionFailed,
    /// There is no object.
    NoSuchKey,
    /// There is an object, but not this version.
    NoSuchVersion,
    /// The source of a copy does not exist.
    SourceChanged,
    /// A retention or a legal hold protects the version.
    Locked,
    /// A retention has ended, but the clock has jumped and no operator has accepted that.
    ClockSuspended,
    /// The quota does not allow it.
    QuotaExceeded,
    /// The versioning or the object lock of the bucket does not allow it.
    BucketState,
    /// The bucket has no object lock.
    NoObjectLock,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Event {
    /// An object was written.
    Put,
    /// An object was copied.
    Copied,
    /// A multipart upload was completed.
    Completed,
    /// A version was deleted for good.
    Deleted,
    /// A delete marker was written.
    MarkerCreated,
    /// The tags of a version have changed.
    TagsChanged,
    /// A version has no tags any more.
    TagsRemoved,
    /// The access control list of a version has changed.
    ListChanged,
    /// The lock of a version has changed.
    LockChanged,
    /// An annotation of a version was written.
    Annotated,
    /// An annotation of a version was deleted.
    AnnotationDeleted,
    /// A bucket was created.
    BucketCreated,
    /// A bucket was deleted.
    BucketDeleted,
    /// The versioning, the object lock or a setting of a bucket has changed.
    BucketChanged,
    /// Something outside of the buckets has changed.
    Other,
}

/// A change of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Change {
    /// Its kind.
    pub event: Event,
    /// The key, or an empty text for a change of the bucket.
    pub key: Key,
    /// The number of the version, or 0.
    pub number: Number,
    /// Whether the version has no id.
    pub is_null: bool,
    /// The content of the version.
    pub content: Content,
}

impl Change {
    /// Whether it creates a delete marker.
    #[must_use]
    pub fn is_marker(&self) -> bool {
        self.event == Event::MarkerCreated
    }

    fn of(event: Event, key: Key, version: &Version) -> Self {
        Self {
            event,
            key,
            number: version.number,
            is_null: version.is_null,
            content: version.content,
        }
    }

    fn of_bucket() -> Self {
        let version = Version {
            is_null: true,
            ..Version::default()
        };
        Self::of(Event::BucketChanged, "", &version)
    }
}

/// What a request did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Outcome {
    /// The changes in their order.
    pub changes: Vec<Change>,
    /// Whether a deletion has found what it was asked to delete.
    pub existed: bool,
}

impl Outcome {
    fn changed(change: Change) -> Result<Self, Refusal> {
        Ok(Self {
            changes: vec![change],
            existed: false,
        })
    }
}

/// The circumstances in which a request is carried out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// The time.
    pub time_ms: u64,
    /// Whether a jump of the clock waits for an operator.
    pub is_suspended: bool,
    /// The number that a new version gets.
    pub number: Number,
}

/// A bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bucket {
    /// The versioning.
    pub mode: Mode,
    /// Since when all versions are kept, or 0.
    pub since_ms: u64,
    /// Whether the bucket has object lock.
    pub has_lock: bool,
    /// The retention of new versions.
    pub default_retention: Option<DefaultRetention>,
    /// The quota.
    pub quota: Quota,
    /// The versions of each key, the newest first.
    pub keys: BTreeMap<Key, Vec<Version>>,
}

impl Bucket {
    /// Carries out a request. A refused request changes nothing.
    ///
    /// # Errors
    /// The reason why it is refused.
    pub fn act(&mut self, moment: Moment, act: &Act) -> Result<Outcome, Refusal> {
        let before = self.clone();
        let outcome = self.carry_out(moment, act);
        if outcome.is_err() {
            *self = before;
        }
        self.keys.retain(|_, versions| !versions.is_empty());
        outcome
    }

    fn carry_out(&mut self, moment: Moment, act: &Act) -> Result<Outcome, Refusal> {
        match *act {
            Act::Put {
                key,
                content,
                tags,
                lock,
                only_if,
            } => {
                only_if.check(self.object(key))?;
                let version = Version {
                    content,
                    tags,
                    lock,
                    ..Version::default()
                };
                self.write(moment, Event::Put, key, version)
            }
            Act::Complete { key, content } => {
                let version = Version {
                    content,
                    ..Version::default()
                };
                self.write(moment, Event::Completed, key, version)
            }
            Act::Copy {
                from,
                number,
                to,
                etag,
                annotations,
            } => {
                let source = self.find(from, number).filter(|one| !one.is_marker);
                let source = source.ok_or(Refusal::SourceChanged)?;
                let version = Version {
                    content: Content {
                        etag,
                        ..source.content
                    },
                    annotations: if annotations { source.annotations } else { 0 },
                    ..Version::default()
                };
                self.write(moment, Event::Copied, to, version)
            }
            Act::Delete { key, only_if } => self.delete(moment, key, only_if),
            Act::DeleteVersion { key, which, bypass } => {
                self.delete_version(moment, key, which, bypass)
            }
            _ => self.change_settings(moment, act),
        }
    }

    /// Carries out a request that writes and deletes nothing.
    fn change_settings(&mut self, moment: Moment, act: &Act) -> Result<Outcome, Refusal> {
        match *act {
            Act::PutTags { key, number, tags } => {
                let event = match tags {
                    0 => Event::TagsRemoved,
                    _ => Event::TagsChanged,
                };
                self.change(event, key, number, |one| one.tags = tags)
            }
            Act::PutList { key, number, list } => {
                self.change(Event::ListChanged, key, number, |one| one.list = list)
            }
            Act::Retain {
                key,
                number,
                retention,
                bypass,
            } => {
                let old = self.locked(key, number)?.retention;
                if !old.is_extended_by(retention) {
                    old.check_end(moment, bypass)?;
                }
                self.change(Event::LockChanged, key, number, |one| {
                    one.lock.retention = retention;
                })
            }
            Act::Hold {
                key,
                number,
                is_held,
            } => {
                self.locked(key, number)?;
                self.change(Event::LockChanged, key, number, |one| {
                    one.lock.is_held = is_held;
                })
            }
            Act::Annotate {
                key,
                number,
                name,
                text,
            } => self.annotate(moment, (key, number), name, text),
            Act::SetMode(mode) => self.set_mode(moment, mode),
            Act::EnableLock(_) if self.mode != Mode::Enabled => Err(Refusal::BucketState),
            Act::EnableLock(default) => {
                self.has_lock = true;
                self.default_retention = default;
                Outcome::changed(Change::of_bucket())
            }
            Act::SetQuota(quota) => {
                self.quota = quota;
                Ok(Outcome::default())
            }
            _ => Ok(Outcome::default()),
        }
    }

    fn set_mode(&mut self, moment: Moment, mode: Mode) -> Result<Outcome, Refusal> {
        match mode {
            Mode::Enabled if self.mode == Mode::Enabled => {}
            Mode::Enabled => self.since_ms = moment.time_ms,
            Mode::Suspended if self.has_lock => return Err(Refusal::BucketState),
            Mode::Suspended | Mode::Unversioned => self.since_ms = 0,
        }
        self.mode = mode;
        Outcome::changed(Change::of_bucket())
    }

    fn annotate(
        &mut self,
        moment: Moment,
        (key, number): (Key, Number),
        name: u8,
        text: u8,
    ) -> Result<Outcome, Refusal> {
        let before = self.usage();
        let version = self.find(key, number).filter(|one| !one.is_marker);
        let version = version.ok_or_else(|| self.missing(key))?;
        version.lock.check_removal(moment, false)?;
        let old = version.text(name);
        let event = match (old, text) {
            (0, 0) => return Ok(Outcome::default()),
            (_, 0) => Event::AnnotationDeleted,
            _ => Event::Annotated,
        };
        let outcome = self.change(event, key, number, |one| {
            one.annotations -= text_length(name, old);
            one.annotations += text_length(name, text);
        })?;
        self.check_quota(before)?;
        Ok(outcome)
    }

    /// Adds a version, whose content, tags and lock are given.
    fn write(
        &mut self,
        moment: Moment,
        event: Event,
        key: Key,
        version: Version,
    ) -> Result<Outcome, Refusal> {
        let before = self.usage();
        self.remove_null_unless_enabled(moment, key)?;
        let version = Version {
            lock: self.first_lock(moment, version.lock)?,
            ..self.stamped(moment, version)
        };
        self.keys.entry(key).or_default().insert(0, version);
        self.check_quota(before)?;
        Outcome::changed(Change::of(event, key, &version))
    }

    /// Compares the usage after a request with the quota.
    fn check_quota(&self, before: Usage) -> Result<(), Refusal> {
        let (now, quota) = (self.usage(), self.quota);
        let exceeds = |before, now, most| now > before && most != 0 && now > most;
        if exceeds(before.bytes, now.bytes, quota.bytes)
            || exceeds(before.versions, now.versions, quota.versions)
        {
            Err(Refusal::QuotaExceeded)
        } else {
            Ok(())
        }
    }

    fn stamped(&self, moment: Moment, version: Version) -> Version {
        Version {
            number: moment.number,
            is_null: self.mode != Mode::Enabled,
            written_ms: moment.time_ms,
            ..version
        }
    }

    /// The lock of a new version.
    fn first_lock(&self, moment: Moment, asked: Lock) -> Result<Lock, Refusal> {
        if !self.has_lock {
            return if asked == Lock::default() {
                Ok(asked)
            } else {
                Err(Refusal::NoObjectLock)
            };
        }
        let retention = match (asked.retention, self.default_retention) {
            (Retention::Nothing, Some(default)) => {
                let end = moment.time_ms + u64::from(default.days) * DAY_MS;
                if default.is_compliance {
                    Retention::Compliance(end)
                } else {
                    Retention::Governance(end)
                }
            }
            (retention, _) => retention,
        };
        Ok(Lock { retention, ..asked })
    }

    fn delete(&mut self, moment: Moment, key: Key, only_if: Condition) -> Result<Outcome, Refusal> {
        let object = self.object(key);
        only_if.check(object)?;
        let removed = self.remove_null_unless_enabled(moment, key)?;
        let change = match self.mode {
            Mode::Unversioned => removed.map(|version| Change::of(Event::Deleted, key, &version)),
            Mode::Enabled | Mode::Suspended => {
                let marker = Version {
                    is_marker: true,
                    ..Version::default()
                };
                let marker = self.stamped(moment, marker);
                self.keys.entry(key).or_default().insert(0, marker);
                Some(Change::of(Event::MarkerCreated, key, &marker))
            }
        };
        Ok(Outcome {
            changes: change.into_iter().collect(),
            existed: object.is_some(),
        })
    }

    fn delete_version(
        &mut self,
        moment: Moment,
        key: Key,
        which: Which,
        bypass: bool,
    ) -> Result<Outcome, Refusal> {
        let Some(version) = self.named(key, which) else {
            return Ok(Outcome::default());
        };
        version.lock.check_removal(moment, bypass)?;
        self.remove(key, version.number);
        Ok(Outcome {
            changes: vec![Change::of(Event::Deleted, key, &version)],
            existed: true,
        })
    }

    /// Removes the null version, which a write or a delete marker without an id replaces.
    fn remove_null_unless_enabled(
        &mut self,
        moment: Moment,
        key: Key,
    ) -> Result<Option<Version>, Refusal> {
        let null = self.null(key).filter(|_| self.mode != Mode::Enabled);
        if let Some(null) = null {
            null.lock.check_removal(moment, false)?;
            self.remove(key, null.number);
        }
        Ok(null)
    }

    fn remove(&mut self, key: Key, number: Number) {
        let versions = self.keys.entry(key).or_default();
        versions.retain(|one| one.number != number);
    }

    /// The lock of a version that a request wants to change.
    fn locked(&self, key: Key, number: Number) -> Result<Lock, Refusal> {
        if !self.has_lock {
            return Err(Refusal::NoObjectLock);
        }
        let found = self.find(key, number).filter(|one| !one.is_marker);
        found.map(|one| one.lock).ok_or_else(|| self.missing(key))
    }

    fn missing(&self, key: Key) -> Refusal {
        match self.object(key) {
            Some(_) => Refusal::NoSuchVersion,
            None => Refusal::NoSuchKey,
        }
    }

    fn change(
        &mut self,
        event: Event,
        key: Key,
        number: Number,
        change: impl FnOnce(&mut Version),
    ) -> Result<Outcome, Refusal> {
        let missing = self.missing(key);
        let mut versions = self.keys.get_mut(key).into_iter().flatten();
        let version = versions.find(|one| one.number == number && !one.is_marker);
        let version = version.ok_or(missing)?;
        change(version);
        Outcome::changed(Change::of(event, key, version))
    }

    /// The versions of a key, the newest first.
    #[must_use]
    pub fn versions(&self, key: &str) -> &[Version] {
        self.keys.get(key).map(Vec::as_slice).unwrap_or_default()
    }

    /// The version with a number.
    #[must_use]
    pub fn find(&self, key: &str, number: Number) -> Option<Version> {
        let mut versions = self.versions(key).iter();
        versions.find(|one| one.number == number).copied()
    }

    /// The version without an id.
    #[must_use]
    pub fn null(&self, key: &str) -> Option<Version> {
        let mut versions = self.versions(key).iter();
        versions.find(|one| one.is_null).copied()
    }

    /// The version that a request names.
    #[must_use]
    pub fn named(&self, key: &str, which: Which) -> Option<Version> {
        match which {
            Which::Null => self.null(key),
            Which::Number(number) => self.find(key, number),
        }
    }

    /// The newest version, which can be a delete marker.
    #[must_use]
    pub fn newest(&self, key: &str) -> Option<Version> {
        self.versions(key).first().copied()
    }

    /// The object that a request without a version sees.
    #[must_use]
    pub fn object(&self, key: &str) -> Option<Version> {
        self.newest(key).filter(|one| !one.is_marker)
    }

    /// The version that was the newest at a time.
    ///
    /// # Errors
    /// The first time that the bucket knows, if that is later.
    pub fn as_of(&self, key: &str, time_ms: u64, now_ms: u64) -> Result<Option<Version>, u64> {
        let earliest = match self.mode {
            Mode::Enabled => self.since_ms,
            Mode::Unversioned | Mode::Suspended => now_ms,
        };
        if time_ms < earliest {
            return Err(earliest);
        }
        let mut versions = self.versions(key).iter();
        Ok(versions.find(|one| one.written_ms <= time_ms).copied())
    }

    /// What the bucket contains.
    #[must_use]
    pub fn usage(&self) -> Usage {
        let mut usage = Usage::default();
        for versions in self.keys.values() {
            usage.objects += u64::from(versions.first().is_some_and(|one| !one.is_marker));
            for version in versions {
                usage.versions += u64::from(!version.is_marker);
                usage.delete_markers += u64::from(version.is_marker);
                usage.bytes += version.content.length + version.annotations;
            }
        }
        usage
    }
}

/// The length of a text of an annotation.
#[must_use]
pub fn text_length(name: u8, text: u8) -> u64 {
    let unit = ANNOTATION_UNITS.get(usize::from(name));
    unit.map_or(0, |unit| unit * u64::from(text))
}

impl Version {
    /// The text of an annotation, or 0 if there is none.
    #[must_use]
    pub fn text(&self, name: u8) -> u8 {
        let mut texts = (0..TEXTS).rev();
        let unit = text_length(name, 1);
        let rest = self.annotations % (unit * u64::from(TEXTS));
        texts
            .find(|text| text_length(name, *text) <= rest)
            .unwrap_or(0)
    }

    /// The names and lengths of its annotations.
    #[must_use]
    pub fn texts(&self) -> Vec<(String, u64)> {
        let names = (0..).zip(ANNOTATION_UNITS).map(|(name, _)| name);
        let texts = names.map(|name| (name.to_string(), text_length(name, self.text(name))));
        texts.filter(|(_, length)| *length > 0).collect()
    }
}

impl Condition {
    fn check(self, current: Option<Version>) -> Result<(), Refusal> {
        match (self, current) {
            (Self::Absent, Some(_)) => Err(Refusal::PreconditionFailed),
            (Self::Etag(_), None) => Err(Refusal::NoSuchKey),
            (Self::Etag(etag), Some(version)) if version.content.etag != etag => {
                Err(Refusal::PreconditionFailed)
            }
            _ => Ok(()),
        }
    }
}

impl Lock {
    fn check_removal(self, moment: Moment, bypass: bool) -> Result<(), Refusal> {
        if self.is_held {
            Err(Refusal::Locked)
        } else {
            self.retention.check_end(moment, bypass)
        }
    }
}

impl Retention {
    /// When it ends, or 0 without a retention.
    #[must_use]
    pub fn end_ms(self) -> u64 {
        match self {
            Self::Nothing => 0,
            Self::Governance(end) | Self::Compliance(end) => end,
        }
    }

    fn check_end(self, moment: Moment, bypass: bool) -> Result<(), Refusal> {
        match self {
            Self::Nothing => Ok(()),
            Self::Governance(_) if bypass => Ok(()),
            _ if moment.time_ms < self.end_ms() => Err(Refusal::Locked),
            _ if moment.is_suspended => Err(Refusal::ClockSuspended),
            _ => Ok(()),
        }
    }

    fn is_extended_by(self, other: Self) -> bool {
        match (self, other) {
            (Self::Governance(old), Self::Governance(new))
            | (Self::Compliance(old), Self::Compliance(new)) => new >= old,
            _ => false,
        }
    }
}
