//! The stored versions of a key.
//!
//! ```text
//!   0x30   the newest version; no row if that is a delete marker
//!            │ another version is written      ^ the newest version is deleted by its id
//!            v                                 │
//!   0x35   older versions and delete markers, the newest first
//!   0x36   names the null version if it is among them
//! ```
//!
//! In an unversioned bucket the newest version is the only one, and the other rows do not exist, except for the
//! losers of conflicts between sites.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_model::format_version::LEVEL_OF_VERSIONS;
use cairn_model::planted::{Bug, planted};
use cairn_store::prefix_end;
use cairn_wire::metadata::{
    Attributes, Bucket, BucketPart, ChangeEvent, ChangeRecord, Origin, PutVersioning, Refusal,
    Reply, Stamps, Versioning,
};

use super::stamps::Part;
use super::usage::Delta;
use super::{
    ApplyError, Context, Stop, Transaction, bucket_snapshots, buckets, changes, history_gaps,
    locks, malformed, objects, refuse, replication, settings, stamps, usage,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::version::{NullVersionKey, NullVersionRow, VersionKey};
use crate::sites::hooks::{self, Intent, VersionEvent};

/// Whether the cluster has reached the level of versions. Below it, the commands have the outcome
/// that builds without versions give them.
pub(super) fn exist(context: &Context) -> bool {
    context.has_level(LEVEL_OF_VERSIONS)
}

/// Enables or suspends versioning.
pub(super) fn put_versioning(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &PutVersioning,
) -> Result<Reply, Stop> {
    let mut bucket = buckets::require(txn, command.bucket)?;
    // The counting of older objects expects one version of each key and no delete markers.
    usage::require_counted(txn, bucket.id)?;
    match Versioning::try_from(command.versioning) {
        Ok(Versioning::Enabled) if bucket.versioning() == Versioning::Enabled => {}
        Ok(Versioning::Enabled) => bucket.versioned_since_ms = context.now_ms,
        Ok(Versioning::Suspended) if bucket.object_lock => {
            return refuse(Refusal::BucketState);
        }
        Ok(Versioning::Suspended) => {
            hooks::admit(txn, context, Intent::SuspendVersioning(&bucket))?;
            if replication::has_rules(txn, bucket.id)? {
                return refuse(Refusal::InUse);
            }
            bucket_snapshots::require_none(txn, &bucket)?;
            bucket.versioned_since_ms = 0;
        }
        Ok(Versioning::None) | Err(_) => return malformed("versioning"),
    }
    bucket.versioning = command.versioning;
    let part = BucketPart::Versioning;
    settings::revise(txn, context, bucket, part, command.origin.as_ref())
}

/// A change of the attributes of a version.
#[derive(Clone, Copy, Default)]
pub(super) struct Change<'a> {
    pub(super) event: ChangeEvent,
    pub(super) parts: &'a [Part],
    pub(super) origin: Option<&'a Origin>,
    /// The new storage class, if a lifecycle rule has moved the version.
    pub(super) storage_class: &'a str,
}

/// A stored version of a key.
pub(crate) struct Found {
    /// Its row.
    pub(crate) row: ObjectRow,
    /// Whether that is the `0x30` row.
    is_newest: bool,
}

/// The version of a key with this row version, whether it has an id or is the null version.
pub(crate) fn find(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
    version: &[u8],
) -> Result<Option<Found>, Stop> {
    let newest = objects::current(txn, bucket, key)?;
    if let Some(row) = newest.filter(|row| row.version == version) {
        let is_newest = true;
        return Ok(Some(Found { row, is_newest }));
    }
    find_older(txn, bucket, key, version)
}

/// The null version of a key.
pub(crate) fn find_null(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
) -> Result<Option<Found>, Stop> {
    let newest = objects::current(txn, bucket, key)?;
    if let Some(row) = newest.filter(|row| !row.versioned) {
        let is_newest = true;
        return Ok(Some(Found { row, is_newest }));
    }
    find_older_null(txn, bucket, key)
}

fn find_older(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
    version: &[u8],
) -> Result<Option<Found>, Stop> {
    let Some(version) = RowVersion::from_bytes(version) else {
        return Ok(None);
    };
    let key = key.to_vec();
    let row = txn.get(&VersionKey {
        bucket,
        key,
        version,
    })?;
    let is_newest = false;
    Ok(row.map(|row| Found { row, is_newest }))
}

fn find_older_null(txn: &Transaction<'_>, bucket: u64, key: &[u8]) -> Result<Option<Found>, Stop> {
    match txn.get(&null_key(bucket, key))? {
        Some(null) => find_older(txn, bucket, key, &null.version),
        None => Ok(None),
    }
}

/// The version that a command changes. The gateway has read it, and it may have been deleted since.
pub(super) fn require(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
    version: &[u8],
) -> Result<Found, Stop> {
    if let Some(found) = find(txn, bucket, key, version)?
        && !found.row.delete_marker
    {
        return Ok(found);
    }
    match objects::current(txn, bucket, key)? {
        None => refuse(Refusal::NoSuchKey),
        Some(_) => refuse(Refusal::RowChanged),
    }
}

impl Found {
    /// The version in a `0x30` row.
    pub(crate) fn newest(row: ObjectRow) -> Self {
        Self {
            row,
            is_newest: true,
        }
    }

    /// Whether the version is the newest one of its key, and no delete marker.
    pub(crate) fn is_newest(&self) -> bool {
        self.is_newest
    }

    /// Writes the changed row in place of the old one.
    pub(crate) fn save(
        &self,
        txn: &mut Transaction<'_>,
        bucket: u64,
        key: &[u8],
    ) -> Result<(), Stop> {
        if self.is_newest {
            txn.put(&objects::newest(bucket, key), &self.row);
        } else {
            txn.put(&older_key(bucket, key, &self.row)?, &self.row);
        }
        Ok(())
    }

    /// Writes the changed row in place of the old one, and logs the change.
    pub(super) fn change(
        &mut self,
        txn: &mut Transaction<'_>,
        context: &Context,
        bucket: &Bucket,
        key: &[u8],
        change: Change<'_>,
    ) -> Result<(), Stop> {
        let stamp = changes::stamp(txn, context);
        let stamps_before = self.row.stamps.clone();
        stamps::note(&mut self.row, change.parts, stamp);
        let changed = VersionEvent::Changed(&mut self.row, change.parts, stamps_before.as_ref());
        hooks::on_version(txn, context, bucket, key, changed)?;
        self.save(txn, bucket.id, key)?;
        let record = ChangeRecord {
            storage_class: change.storage_class.to_owned(),
            ..changes::of_object(change.event, bucket, key, &self.row)
        };
        changes::log_stamped(txn, context, stamp, record, change.origin)
    }

    /// Releases the content, and deletes the row unless it is the `0x30` row. The caller deletes or
    /// replaces that one.
    fn release(
        &self,
        txn: &mut Transaction<'_>,
        context: &Context,
        bucket: &Bucket,
        key: &[u8],
        usage: &mut Delta,
    ) -> Result<(), Stop> {
        history_gaps::note_removal(txn, context, bucket, key, &self.row)?;
        usage.remove(&self.row);
        if !self.is_newest {
            txn.delete(&older_key(bucket.id, key, &self.row)?);
            if !self.row.versioned {
                txn.delete(&null_key(bucket.id, key));
            }
        }
        objects::release(txn, bucket, &self.row)
    }
}

/// What a PUT or DELETE finds under its key.
pub(crate) struct Predecessor {
    /// The `0x30` row.
    pub(crate) current: Option<ObjectRow>,
    /// The versioning that decides which version is lost.
    pub(crate) versioning: Versioning,
}

/// What becomes of the stored versions of a key when it gets another newest version.
pub(crate) struct Succession {
    /// The version that the new one replaces.
    lost: Option<Found>,
    /// The losers of that version.
    pub(crate) losers: Vec<Found>,
    /// The newest version so far, if it is kept as an older one.
    kept: Option<ObjectRow>,
}

/// Decides what becomes of the versions of a key.
///
/// The command is refused if a lock protects the version that would be lost. Nothing is changed yet.
pub(crate) fn succession(
    txn: &Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    predecessor: Predecessor,
) -> Result<Succession, Stop> {
    let (lost, kept) = match (predecessor.versioning, predecessor.current) {
        (Versioning::Enabled, current) if !planted(Bug::OverwriteLosesVersion) => (None, current),
        (Versioning::Suspended, current) if current.as_ref().is_none_or(|row| row.versioned) => {
            (find_older_null(txn, bucket.id, key)?, current)
        }
        (_, current) => {
            let is_newest = true;
            (current.map(|row| Found { row, is_newest }), None)
        }
    };
    let mut losers = Vec::new();
    if let Some(found) = &lost {
        locks::check_removal(txn, context, &found.row, false)?;
        losers = hooks::losers_of(txn, context, bucket.id, key, &found.row)?;
    }
    Ok(Succession { lost, losers, kept })
}

impl Succession {
    /// The version that is lost.
    pub(crate) fn lost(&self) -> Option<&ObjectRow> {
        self.lost.as_ref().map(|found| &found.row)
    }

    /// Forgets the version that is lost instead of releasing its content. This is a planted bug.
    pub(super) fn leaking(self) -> Self {
        Self { lost: None, ..self }
    }

    /// Releases the version that is lost, and keeps the other one. The caller deletes or replaces the
    /// `0x30` row.
    pub(super) fn carry_out(
        self,
        txn: &mut Transaction<'_>,
        context: &Context,
        bucket: &Bucket,
        key: &[u8],
        usage: &mut Delta,
    ) -> Result<(), Stop> {
        for found in self.lost.into_iter().chain(self.losers) {
            found.release(txn, context, bucket, key, usage)?;
        }
        match &self.kept {
            Some(row) => put_older(txn, bucket.id, key, row),
            None => Ok(()),
        }
    }
}

/// What a new delete marker records.
pub(super) struct NewMarker {
    /// Who else wrote it, if not a client.
    pub(super) attributes: Attributes,
    pub(super) knew: Option<Bytes>,
    pub(super) stamps: Option<Stamps>,
}

/// Writes a delete marker as the newest version. Returns its version and its row.
pub(super) fn put_marker(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    NewMarker {
        attributes,
        knew,
        stamps,
    }: NewMarker,
    usage: &mut Delta,
) -> Result<(RowVersion, ObjectRow), Stop> {
    let version = txn.next_version();
    let row = ObjectRow {
        modified_ms: context.now_ms,
        attributes: Some(attributes).filter(|attributes| *attributes != Attributes::default()),
        owner: bucket.owner.clone(),
        version: Bytes::copy_from_slice(&version.to_bytes()),
        versioned: bucket.versioning() == Versioning::Enabled,
        delete_marker: true,
        knew,
        stamps,
        ..ObjectRow::default()
    };
    hooks::on_version(txn, context, bucket, key, VersionEvent::Created(&row))?;
    usage.add(&row);
    put_older(txn, bucket.id, key, &row)?;
    Ok((version, row))
}

/// The newest version of a key, which can be a delete marker.
pub(crate) fn highest(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
) -> Result<Option<ObjectRow>, Stop> {
    if let Some(current) = objects::current(txn, bucket, key)? {
        return Ok(Some(current));
    }
    let marker = txn
        .scan::<VersionKey>(&VersionKey::versions_of(bucket, key), 1)?
        .pop();
    Ok(marker.map(|(_, marker)| marker))
}

/// What the deletion of versions of a key leaves to do. Many of them are often deleted together, and only what
/// is left then becomes the newest version.
#[derive(Default)]
pub(crate) struct Deletion {
    usage: Delta,
    /// Where the next newest version is looked for, if the key has lost its newest one.
    next: Option<Bound<Vec<u8>>>,
}

impl Deletion {
    /// Completes the deletion.
    pub(crate) fn complete(
        mut self,
        txn: &mut Transaction<'_>,
        context: &Context,
        bucket: &Bucket,
        key: &[u8],
    ) -> Result<(), Stop> {
        if let Some(from) = self.next {
            promote(txn, bucket.id, key, from, &mut self.usage)?;
        }
        usage::record(txn, context, bucket, key, self.usage)
    }
}

/// Deletes a version for good.
pub(crate) fn remove(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    found: Found,
    deletion: &mut Deletion,
) -> Result<(), Stop> {
    let behind = Bound::Excluded(older_key(bucket.id, key, &found.row)?.encode());
    let (is_newest, is_marker) = (found.is_newest, found.row.delete_marker);
    found.release(txn, context, bucket, key, &mut deletion.usage)?;
    if is_newest {
        txn.delete(&objects::newest(bucket.id, key));
        deletion.usage.objects -= 1;
        // The store keeps deleted rows for a while. The search begins after those of newer versions.
        deletion.next = Some(behind);
    } else if is_marker
        && deletion.next.is_none()
        && objects::current(txn, bucket.id, key)?.is_none()
    {
        // Only a delete marker can be the newest version without a `0x30` row.
        deletion.next = Some(Bound::Included(VersionKey::versions_of(bucket.id, key)));
    }
    hooks::on_version(txn, context, bucket, key, VersionEvent::Removed(&found.row))
}

/// Makes the first version after `from` the newest one, unless it is a delete marker.
fn promote(
    txn: &mut Transaction<'_>,
    bucket: u64,
    key: &[u8],
    from: Bound<Vec<u8>>,
    usage: &mut Delta,
) -> Result<(), Stop> {
    let end = prefix_end(&VersionKey::versions_of(bucket, key));
    let next = txn.scan_range::<VersionKey>((from, end), 1)?.pop();
    let Some((place, mut row)) = next.filter(|(_, row)| !row.delete_marker) else {
        return Ok(());
    };
    // The row may move behind the position of the search for these names.
    super::annotation_names::erase(txn, &mut row)?;
    txn.delete(&place);
    if !row.versioned {
        txn.delete(&null_key(bucket, key));
    }
    txn.put(&objects::newest(bucket, key), &row);
    usage.objects += 1;
    Ok(())
}

/// Writes the row of an older version or a delete marker.
pub(crate) fn put_older(
    txn: &mut Transaction<'_>,
    bucket: u64,
    key: &[u8],
    row: &ObjectRow,
) -> Result<(), Stop> {
    txn.put(&older_key(bucket, key, row)?, row);
    if !row.versioned {
        let version = row.version.clone();
        txn.put(&null_key(bucket, key), &NullVersionRow { version });
    }
    Ok(())
}

pub(crate) fn older_key(bucket: u64, key: &[u8], row: &ObjectRow) -> Result<VersionKey, Stop> {
    let Some(version) = RowVersion::from_bytes(&row.version) else {
        return Err(Stop::Halt(ApplyError::Inconsistent(
            "a stored version is not 12 bytes",
        )));
    };
    let key = key.to_vec();
    Ok(VersionKey {
        bucket,
        key,
        version,
    })
}

pub(crate) fn null_key(bucket: u64, key: &[u8]) -> NullVersionKey {
    let key = key.to_vec();
    NullVersionKey { bucket, key }
}
