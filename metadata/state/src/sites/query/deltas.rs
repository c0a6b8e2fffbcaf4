//! Reads the rows that another site lacks.

use std::collections::BTreeSet;
use std::ops::Bound;

use bytes::Bytes;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_sites::{Member, Plan, Progress, Request, Row as _, Stamp, Vector};
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{
    ComparedPage, DeltaAnswer, Encryption, EncryptionMode, GetDelta, SharedAnnotation, SharedRow,
    SharedVersion, SiteDelta, SiteHead,
};
use prost::Message as _;

use super::names::{self, Name};
use super::{annotations, held_rows};
use crate::apply::{Stop, Transaction, malformed};
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::ChangeKey;
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::site::{HistoryKey, MemberKey, SharedBucketKey, TombstoneKey};
use crate::query::{QueryError, page_size};
use crate::sites::account_row::SharedAccountRow;
use crate::sites::bucket_snapshots::{self, BucketSnapshotName};
use crate::sites::progress::Exchange;
use crate::sites::{
    self, buckets, encoding, kms_keys, local_buckets, null_versions, owed, uniting, version_row,
    versions,
};

/// The room of a delta for two cursors with escaped keys, and for the tags of its fields.
const EXTENT_LEN_MAX: usize = 5 * limits::KEY_LEN_MAX;
/// The changes or rows that are read at once. A delta is often full after a few of them.
const STEP: usize = 32;
/// The room for the annotations that travel with their version.
const ANNOTATIONS_LEN_MAX: usize = limits::SITE_DELTA_LEN / 2;

/// The next delta for another site, or why it gets none.
pub(crate) fn get(view: &dyn View, query: &GetDelta) -> Result<DeltaAnswer, QueryError> {
    match read(&Transaction::new(view)?, query) {
        Ok(delta) => Ok(DeltaAnswer {
            delta: Some(delta),
            refusal: String::new(),
        }),
        Err(Stop::Refused(_, refusal)) => Ok(DeltaAnswer {
            delta: None,
            refusal,
        }),
        Err(Stop::Halt(error)) => Err(error.into()),
    }
}

fn read(txn: &Transaction<'_>, query: &GetDelta) -> Result<SiteDelta, Stop> {
    let request = Request {
        from: Member(query.member),
        vector: encoding::vector(&query.vector)?,
        is_joining: query.is_joining,
    };
    let exchange = sites::progress::load(txn)?;
    let progress = &exchange.progress;
    // The own gateway asks for a removed site, which is no peer.
    if request.from == progress.member && !query.held.is_empty() {
        return Ok(SiteDelta {
            rows: held_rows::deleted(txn, progress, &query.held)?,
            ..SiteDelta::default()
        });
    }
    let (head, plan) = progress
        .plan(&request)
        .or_else(|refusal| malformed(&refusal.to_string()))?;
    let head = SiteHead {
        member: head.from.0,
        vector: encoding::vector_bytes(&head.vector),
        horizon: encoding::vector_bytes(&head.horizon),
        basis: encoding::vector_bytes(&head.basis),
        positions: encoding::vector_bytes(&progress.positions),
        sender_level: txn.cluster()?.map_or(0, |cluster| cluster.level),
        unsettled: unsettled(&exchange, request.from),
        ..SiteHead::default()
    };
    let room = limits::SITE_DELTA_LEN - EXTENT_LEN_MAX - head.encoded_len();
    if let Some(asked) = &query.annotations {
        return Ok(SiteDelta {
            head: Some(head),
            ..annotations::page(txn, asked, &request.vector, room)?
        });
    }
    if !query.held.is_empty() || query.version.is_some() {
        return Ok(SiteDelta {
            head: Some(head),
            rows: named_rows(txn, progress, query)?,
            ..SiteDelta::default()
        });
    }
    let mut delta = Rows {
        txn,
        vector: &request.vector,
        names: BTreeSet::new(),
        rows: Vec::new(),
        room,
        in_rounds: query.in_rounds,
        change: None,
    };
    let limit = page_size(query.limit.max(1), limits::LIST_KEYS_MAX);
    let extent = match plan {
        Plan::Log(after) => delta.add_changes(after, limit)?,
        Plan::Compare => delta.add_page(&query.cursor, limit)?,
    };
    Ok(SiteDelta {
        head: Some(head),
        rows: delta.rows,
        extent: Some(extent),
        last_annotation: String::new(),
    })
}

/// The buckets that are in no state that a receiver may merge. The receiver has the rounds that it has sent itself.
fn unsettled(exchange: &Exchange, receiver: Member) -> Vec<String> {
    let merging = exchange
        .merging
        .iter()
        .filter(|round| round.member != receiver.0 && !planted(Bug::ExchangeRelaysHalfRound))
        .map(|round| round.bucket.clone());
    let sharings = exchange.sharings.iter().map(|one| one.name.clone());
    merging.chain(sharings).collect()
}

/// The answer to a request that names its rows.
fn named_rows(
    txn: &Transaction<'_>,
    progress: &Progress,
    query: &GetDelta,
) -> Result<Vec<SharedRow>, Stop> {
    match &query.version {
        Some(asked) => current_rows(txn, asked),
        None => held_rows::forgotten(txn, progress, &query.held),
    }
}

/// The version or tombstone with a name, or what has replaced it.
fn current_rows(txn: &Transaction<'_>, asked: &SharedVersion) -> Result<Vec<SharedRow>, Stop> {
    let (mut key, _) = versions::of_message(asked.clone())?;
    let nothing = Vector::default();
    let mut found = unknown_version(txn, &key, &nothing)?;
    if found.is_none() {
        found = owed::relayed(txn, &key)?;
    }
    if found.is_none()
        && let Some(version) = null_versions::replacement_of_missing(txn, &key)?
    {
        key.version = version;
        found = unknown_version(txn, &key, &nothing)?;
    }
    found.map_or(Ok(Vec::new()), |version| with_annotations(txn, version))
}

/// The version or tombstone with a name, unless a vector covers all its changes.
fn unknown_version(
    txn: &Transaction<'_>,
    key: &TombstoneKey,
    vector: &Vector,
) -> Result<Option<SharedVersion>, Stop> {
    match versions::read_with_domain(txn, key)? {
        Some((domain, row)) if !version_row::read(&row)?.is_known_to(vector) => {
            versions::to_message(txn, key, domain.unwrap_or_default(), row).map(Some)
        }
        Some(_) | None => Ok(None),
    }
}

/// A version and, if they are few, all its annotations. Rows of one delta belong to the same moment.
fn with_annotations(
    txn: &Transaction<'_>,
    mut version: SharedVersion,
) -> Result<Vec<SharedRow>, Stop> {
    let mut rows = Vec::new();
    if version.has_annotations {
        let first = SharedAnnotation {
            bucket: version.bucket.clone(),
            bucket_owner: version.bucket_owner.clone(),
            key: version.key.clone(),
            version: version.version.clone(),
            ..SharedAnnotation::default()
        };
        let page = annotations::page(txn, &first, &Vector::default(), ANNOTATIONS_LEN_MAX)?;
        if page.last_annotation.is_empty() {
            version.has_annotations = false;
            rows = page.rows;
        }
    }
    let row = Some(Row::Version(Box::new(version)));
    rows.insert(0, SharedRow { row });
    Ok(rows)
}

/// The rows of a delta.
struct Rows<'a> {
    txn: &'a Transaction<'a>,
    /// The vector of the receiver.
    vector: &'a Vector,
    /// The rows that were looked at.
    names: BTreeSet<Name>,
    rows: Vec<SharedRow>,
    /// The bytes that are left for further rows.
    room: usize,
    /// As [`GetDelta::in_rounds`].
    in_rounds: bool,
    /// The position of the change that names the next row.
    change: Option<Stamp>,
}

impl Rows<'_> {
    fn add_changes(&mut self, mut reached: Stamp, mut left: usize) -> Result<Extent, Stop> {
        loop {
            let from = Bound::Excluded(ChangeKey(reached.into()).encode());
            let changes = self
                .txn
                .scan_range::<ChangeKey>((from, prefix_end(&[ChangeKey::PREFIX])), STEP)?;
            let is_last = changes.len() < STEP;
            for (key, change) in changes {
                self.change = Some(encoding::timed(key.0));
                if left == 0 || !self.fit(Name::in_change(change))? {
                    return Ok(Extent::Part(encoding::stamp_bytes(reached)));
                }
                (reached, left) = (encoding::timed(key.0), left - 1);
            }
            if is_last {
                return Ok(Extent::Whole(true));
            }
        }
    }

    fn add_page(&mut self, after: &Bytes, mut left: usize) -> Result<Extent, Stop> {
        let page = |last: Vec<u8>| {
            Extent::Page(ComparedPage {
                after: after.clone(),
                last: last.into(),
            })
        };
        let mut cursor = after.to_vec();
        loop {
            let found = names::after(self.txn, &cursor, STEP)?;
            let is_last = found.len() < STEP;
            for (key, name) in found {
                if left == 0 || !self.fit(name)? {
                    return Ok(page(cursor));
                }
                (cursor, left) = (key, left - 1);
            }
            if is_last {
                return Ok(page(Vec::new()));
            }
        }
    }

    /// Adds a row with those that it needs, and returns whether the delta has room for them. An empty delta always has.
    fn fit(&mut self, name: Option<Name>) -> Result<bool, Stop> {
        let before = self.rows.len();
        name.map_or(Ok(()), |name| self.add(name))?;
        let length: usize = self
            .rows
            .iter()
            .skip(before)
            .map(|row| row.encoded_len() + 4)
            .sum();
        if before > 0 && (length > self.room || self.rows.len() > limits::SITE_ROWS_PER_ENTRY) {
            self.rows.truncate(before);
            return Ok(false);
        }
        self.room = self.room.saturating_sub(length);
        Ok(true)
    }

    /// Adds the current row with a name, unless the receiver knows it or it was purged. The rows that it needs precede it,
    /// because the sender can be lost before its next delta.
    fn add(&mut self, name: Name) -> Result<(), Stop> {
        if self.names.contains(&name) {
            return Ok(());
        }
        let key = match &name {
            Name::Bucket(key) => return self.add_bucket(key, false),
            Name::Version(key) => return self.add_version(key).and_then(|()| self.add_owed(key)),
            Name::BucketSnapshot(name) => return self.add_bucket_snapshot(name),
            // Its stamps do not tell whether a site has lost versions with a deletion that was undone.
            Name::KmsKey(id) => return self.add_kms_key(id, true),
            Name::Member(member) => return self.add_member(*member),
            Name::LocalBucket { name, member } => return self.add_local_bucket(name, *member),
            Name::Account(id) => HistoryKey::Account(id.clone()),
            Name::Record(key) => HistoryKey::Record(key.clone()),
            Name::AccessKey(access_key) => HistoryKey::AccessKey(access_key.clone()),
        };
        if let Some(row) = SharedAccountRow::read(self.txn, &key)?
            && !row.is_known_to(self.vector)?
        {
            // A grant must not pass the deletions between two changes of its record.
            if matches!(name, Name::Record(_)) && self.comes_later(encoding::stamp(row.stamp())?) {
                return Ok(());
            }
            if let Some(owner) = row.owner() {
                self.add(Name::Account(owner.to_owned()))?;
            }
            for needed in sites::denials::needed_by(self.txn, &row, self.vector)? {
                self.add(Name::Record(needed))?;
            }
            self.push(name, row.into());
        }
        Ok(())
    }

    /// Whether a row with this stamp can wait for its place in the log. A later change names it again, and a receiver
    /// with rounds merges nothing before it has read that one.
    fn comes_later(&self, stamp: Stamp) -> bool {
        self.in_rounds && self.change.is_some_and(|change| stamp > change)
    }

    fn add_member(&mut self, member: u32) -> Result<(), Stop> {
        if let Some(row) = self.txn.get(&MemberKey(member))?
            && !self.vector.covers(encoding::stamp(&row.stamp)?)
        {
            self.push(Name::Member(member), Row::Member(row));
        }
        Ok(())
    }

    fn add_local_bucket(&mut self, name: &str, member: u32) -> Result<(), Stop> {
        if let Some(row) = local_buckets::read(self.txn, name, member)?
            && !self.vector.covers(encoding::stamp(&row.stamp)?)
        {
            let name = name.to_owned();
            self.push(Name::LocalBucket { name, member }, Row::LocalBucket(row));
        }
        Ok(())
    }

    /// Adds what has replaced a null version, because the vector of the receiver will cover that one.
    fn add_replacement(&mut self, key: &TombstoneKey) -> Result<(), Stop> {
        match null_versions::replacement_of_missing(self.txn, key)? {
            Some(version) => self.add(Name::Version(TombstoneKey {
                version,
                ..key.clone()
            })),
            None => Ok(()),
        }
    }

    fn add_kms_key(&mut self, id: &str, is_named: bool) -> Result<(), Stop> {
        let name = Name::KmsKey(id.to_owned());
        if !self.names.contains(&name)
            && let Some(mut key) = self.txn.get(&EncryptionKeyKey(id.to_owned()))?
            && (is_named
                || !kms_keys::stamps_of(&key)?
                    .into_iter()
                    .all(|stamp| self.vector.covers(stamp)))
        {
            key.position.clear();
            self.push(name, Row::EncryptionKey(key));
        }
        Ok(())
    }

    fn add_bucket(&mut self, key: &SharedBucketKey, has_version: bool) -> Result<(), Stop> {
        let name = Name::Bucket(key.clone());
        if self.names.contains(&name) {
            return Ok(());
        }
        let Some(bucket) = buckets::read(self.txn, key)? else {
            return Ok(());
        };
        let is_needed = if has_version {
            bucket.goes_with_versions(self.vector)
        } else {
            !bucket.is_known_to(self.vector)
        };
        if is_needed {
            self.add(Name::Account(key.owner.clone()))?;
            let mut message = buckets::to_message(key, &bucket);
            message.seen = uniting::seen(self.txn, key)?;
            self.push(name, Row::Bucket(message));
        } else if has_version {
            self.names.insert(name);
        }
        Ok(())
    }

    fn add_version(&mut self, key: &TombstoneKey) -> Result<(), Stop> {
        let Some(mut version) = unknown_version(self.txn, key, self.vector)? else {
            if self.in_rounds || versions::read(self.txn, key)?.is_some() {
                return Ok(());
            }
            return self.add_replacement(key);
        };
        // Only a tombstone has no domain.
        if version.domain != 0 {
            self.add_bucket(&key.bucket, true)?;
        } else if let Some(stamps) = &version.stamps
            && let Some(deleted) = encoding::vector(&stamps.deletions)?.newest()
            && self.comes_later(deleted)
        {
            return Ok(());
        }
        if let Some(id) = version
            .attributes
            .as_ref()
            .and_then(|one| kms_key_of(one.encryption.as_ref()?))
        {
            self.add_kms_key(id, false)?;
        }
        let name = Name::Version(key.clone());
        if self.in_rounds {
            version.entry = self
                .change
                .map_or(0, |at| at.time_ms << 8 | u64::from(at.counter));
            self.names.insert(name);
            self.rows.extend(with_annotations(self.txn, version)?);
        } else {
            self.push(name, Row::Version(Box::new(version)));
        }
        Ok(())
    }

    /// Adds the change of a version that this site is owed. The vector of the receiver will cover it too.
    fn add_owed(&mut self, key: &TombstoneKey) -> Result<(), Stop> {
        if self.in_rounds
            && let Some(version) = owed::relayed(self.txn, key)?
            && !version_row::read(&versions::of_message(version.clone())?.1)?
                .is_known_to(self.vector)
        {
            self.push(Name::Version(key.clone()), Row::Version(Box::new(version)));
        }
        Ok(())
    }

    fn add_bucket_snapshot(&mut self, name: &BucketSnapshotName) -> Result<(), Stop> {
        let Some(mut row) = bucket_snapshots::read(self.txn, name)? else {
            return Ok(());
        };
        if bucket_snapshots::stamps_of(&row)?
            .into_iter()
            .all(|stamp| self.vector.covers(stamp))
            || bucket_snapshots::is_withheld(self.txn, &row)?
        {
            return Ok(());
        }
        if row.deleted.is_empty() {
            self.add_bucket(&name.bucket, true)?;
        }
        row.position.clear();
        self.push(
            Name::BucketSnapshot(name.clone()),
            Row::BucketSnapshot(Box::new(row)),
        );
        Ok(())
    }

    fn push(&mut self, name: Name, row: Row) {
        self.names.insert(name);
        self.rows.push(SharedRow { row: Some(row) });
    }
}

/// The KMS key that decrypts a version.
fn kms_key_of(encryption: &Encryption) -> Option<&str> {
    match encryption.mode() {
        EncryptionMode::S3 => Some(cairn_model::kms_key::DEFAULT_KEY),
        EncryptionMode::Kms => Some(&encryption.key),
        EncryptionMode::None | EncryptionMode::Customer => None,
    }
}
