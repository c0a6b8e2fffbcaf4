//! Versions as sites share them: their tombstones, and the merging of those of another site.

use bytes::Bytes;
use cairn_model::digest_kind::StoredDigest;
use cairn_model::format_version::LEVEL_OF_ATOMIC_CHANGES;
use cairn_model::{RowVersion, limits};
use cairn_sites::{Row as _, SiteVectors};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{
    Bucket, ChangeEvent, ChangeRecord, Content, ExaminedVersion, ExtentWrite, Refusal,
    SharedVersion, Stamps,
};

use super::encoding::timed;
use super::{
    Source, access, bucket_snapshots, buckets, conflicts, local_buckets, losers, names,
    null_versions, sums, tombstones, uniting, version_row,
};
use crate::apply::stamps::Part;
use crate::apply::usage::Delta;
use crate::apply::versions::{Deletion, Found, highest, put_older};
use crate::apply::{
    Context, Stop, Transaction, changes, history_gaps, imports, malformed, manifests, objects,
    recodings, refuse, stamps, usage, versions,
};
use crate::keyspace::object::{InlineKey, ObjectRow};
use crate::keyspace::site::{SharedBucketKey, TombstoneKey, TombstoneRow};
use crate::keyspace::user::AccountKey;

/// The row of a version or of its tombstone.
pub(crate) fn read(txn: &Transaction<'_>, key: &TombstoneKey) -> Result<Option<ObjectRow>, Stop> {
    Ok(read_with_domain(txn, key)?.map(|(_, row)| row))
}

/// Like [`read`], with the domain of the chunks unless the row is a tombstone.
pub(crate) fn read_with_domain(
    txn: &Transaction<'_>,
    key: &TombstoneKey,
) -> Result<Option<(Option<u64>, ObjectRow)>, Stop> {
    match find(txn, key)? {
        Some((bucket, found)) => Ok(Some((Some(bucket.domain), found.row))),
        None => Ok(tombstone(txn, key)?.map(|row| (None, row))),
    }
}

fn tombstone(txn: &Transaction<'_>, key: &TombstoneKey) -> Result<Option<ObjectRow>, Stop> {
    Ok(txn.get(key)?.and_then(|tombstone| tombstone.row))
}

pub(super) fn find(
    txn: &Transaction<'_>,
    key: &TombstoneKey,
) -> Result<Option<(Bucket, Found)>, Stop> {
    let Some(bucket) = names::find(txn, &key.bucket)? else {
        return Ok(None);
    };
    let found = versions::find(txn, bucket.id, &key.key, &key.version.to_bytes())?;
    Ok(found.map(|found| (bucket, found)))
}

/// Describes a row for another site. Its content names chunks of this site, or has the bytes of a small object.
pub(crate) fn to_message(
    txn: &Transaction<'_>,
    key: &TombstoneKey,
    domain: u64,
    row: ObjectRow,
) -> Result<SharedVersion, Stop> {
    let was_annotated = row
        .stamps
        .as_ref()
        .is_some_and(|stamps| !stamps.annotated.is_empty());
    let creations = uniting::creations_of(txn, &key.bucket)?;
    let digest = StoredDigest::split(&row.digest);
    Ok(SharedVersion {
        bucket_creation: Some(
            creations
                .into_iter()
                .map(RowVersion::from)
                .flat_map(RowVersion::to_bytes)
                .collect(),
        ),
        bucket: key.bucket.name.clone(),
        bucket_owner: key.bucket.owner.clone(),
        key: key.key.clone().into(),
        content: objects::content(txn, &row)?.map(without_placement),
        has_annotations: domain != 0 && (was_annotated || row.annotations.is_some()),
        domain,
        knew: row.knew,
        version: row.version,
        versioned: row.versioned && !row.is_loser,
        delete_marker: row.delete_marker,
        length: row.length,
        modified_ms: row.modified_ms,
        attributes: row.attributes,
        owner: row.owner,
        digest: row.digest.slice_ref(digest.without_kind()),
        digest_with_kind: if digest.kind.is_empty() {
            Bytes::new()
        } else {
            row.digest
        },
        stamps: row.stamps.and_then(without_annotations),
        entry: 0,
        owed: None,
        owed_by: 0,
    })
}

/// Leaves out where this site stores the chunks of a content.
pub(super) fn without_placement(mut content: Content) -> Content {
    if let Some(Place::Extents(list)) = &mut content.place {
        list.manifest.clear();
        for extent in &mut list.extents {
            let ExtentWrite {
                chunk_length,
                offset,
                length,
                ..
            } = *extent;
            *extent = ExtentWrite {
                sha256: extent.sha256.clone(),
                chunk_length,
                offset,
                length,
                ..ExtentWrite::default()
            };
        }
    }
    content
}

/// Leaves out the list of deleted annotations, because they have tombstones of their own.
fn without_annotations(stamps: Stamps) -> Option<Stamps> {
    let shared = Stamps {
        annotations: Vec::new(),
        annotations_before: Bytes::new(),
        ..stamps
    };
    Some(shared).filter(|one| *one != Stamps::default())
}

/// The name of a version in a message.
pub(super) fn checked_key(
    (bucket, owner): (&str, &str),
    key: &[u8],
    version: &[u8],
) -> Result<TombstoneKey, Stop> {
    let is_key = (1..=limits::KEY_LEN_MAX).contains(&key.len());
    let Some(version) = RowVersion::from_bytes(version).filter(|_| is_key) else {
        return malformed("the key or the id of a version");
    };
    Ok(TombstoneKey {
        bucket: buckets::checked_key(bucket, owner)?,
        key: key.to_vec(),
        version,
    })
}

pub(crate) fn of_message(message: SharedVersion) -> Result<(TombstoneKey, ObjectRow), Stop> {
    let key = checked_key(
        (&message.bucket, &message.bucket_owner),
        &message.key,
        &message.version,
    )?;
    let row = ObjectRow {
        length: message.length,
        modified_ms: message.modified_ms,
        attributes: message.attributes,
        content: message.content,
        owner: message.owner,
        version: message.version,
        versioned: message.versioned,
        delete_marker: message.delete_marker,
        stamps: message.stamps.and_then(without_annotations),
        digest: message.digest,
        knew: message.knew,
        ..ObjectRow::default()
    };
    Ok((key, row))
}

/// What this site needs in order to merge a version.
pub(crate) fn examine(
    txn: &Transaction<'_>,
    message: SharedVersion,
) -> Result<ExaminedVersion, Stop> {
    let (key, received) = of_message(message)?;
    let own = read_with_domain(txn, &key)?;
    let mut merged = version_row::read(&received)?;
    if let Some((_, own)) = &own {
        merged.merge(&version_row::read(own)?);
    }
    let stored = own.as_ref().and_then(|(domain, row)| domain.and(Some(row)));
    Ok(ExaminedVersion {
        needs_content: !merged.is_tombstone()
            && stored.is_none()
            && !is_replaced(txn, &key, &received)?,
        domain: txn
            .get(&AccountKey(key.bucket.owner))?
            .map_or(0, |account| account.domain),
        may_repair: false,
    })
}

/// Whether a version of another site comes after what has replaced it.
fn is_replaced(txn: &Transaction<'_>, key: &TombstoneKey, row: &ObjectRow) -> Result<bool, Stop> {
    Ok(!row.versioned && null_versions::replacement_of(txn, key, row)?.is_some())
}

/// Notes what other sites need to know about a client's change of a lock. The row has the change and its stamp already.
pub(crate) fn note_lock(row: &mut ObjectRow, parts: &[Part]) -> Result<(), Stop> {
    if !parts.contains(&Part::Retention) && !parts.contains(&Part::LegalHold) {
        return Ok(());
    }
    let mut version = version_row::read(row)?;
    let lock = &mut version.lock;
    if let Some(change) = lock.retention.filter(|_| parts.contains(&Part::Retention)) {
        lock.set_retention(change.stamp, change.value);
    }
    if let Some(change) = lock.legal_hold.filter(|_| parts.contains(&Part::LegalHold)) {
        lock.set_legal_hold(change.stamp, change.value);
    }
    *row = version_row::write(&version);
    Ok(())
}

/// Leaves the tombstone of a version that a client or a lifecycle rule deletes.
pub(crate) fn note_deletion(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    row: &ObjectRow,
    position: RowVersion,
) -> Result<(), Stop> {
    let mut version = version_row::read(row)?;
    version.delete(timed(position));
    let tombstone = version_row::write(&version);
    forget(txn, context, (bucket.id, key), row, &tombstone)?;
    if bucket.is_local {
        return Ok(());
    }
    let key = TombstoneKey {
        bucket: SharedBucketKey::of(bucket),
        key: key.to_vec(),
        version: version.id,
    };
    put_tombstone(txn, &key, tombstone, position);
    Ok(())
}

/// Takes a deleted version out of the sum and the conflicts of its bucket.
fn forget(
    txn: &mut Transaction<'_>,
    context: &Context,
    place: (u64, &[u8]),
    row: &ObjectRow,
    tombstone: &ObjectRow,
) -> Result<(), Stop> {
    sums::replace(txn, context, place, Some(row), tombstone)?;
    conflicts::forget(txn, place, row)
}

fn put_tombstone(
    txn: &mut Transaction<'_>,
    key: &TombstoneKey,
    row: ObjectRow,
    position: RowVersion,
) {
    let tombstone = TombstoneRow {
        row: Some(row),
        position: stamps::stored(Some(position)),
    };
    txn.put(key, &tombstone);
    tombstones::queue(txn, key, position);
}

/// Drops the attributes of a received version that voters of older builds do not know, so that all voters store the same.
pub(super) fn drop_later_attributes(
    context: &Context,
    message: &mut SharedVersion,
) -> Result<(), Stop> {
    let Some(attributes) = &mut message.attributes else {
        return Ok(());
    };
    if !context.cluster()?.has_level(LEVEL_OF_ATOMIC_CHANGES) {
        attributes.kept_ms = 0;
    }
    if !context.has_safe_restores() {
        attributes.rename_reading = 0;
    }
    imports::drop_later_fields(context, attributes);
    Ok(())
}

/// Merges a version of another site, and returns the key of its bucket.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    vectors: SiteVectors<'_>,
    mut message: SharedVersion,
) -> Result<SharedBucketKey, Stop> {
    if context.has_digest_kinds() && !message.digest_with_kind.is_empty() {
        message.digest = message.digest_with_kind.clone();
    }
    drop_later_attributes(context, &mut message)?;
    if let Some(stamps) = &mut message.stamps {
        access::admit(context, stamps)?;
    }
    let creation = message.bucket_creation.clone();
    let (key, received) = of_message(message)?;
    // This checks their limits. They are stored as the other site has them.
    objects::attributes(context, received.attributes.clone())?;
    objects::digest(context, received.digest.clone())?;
    conflicts::written(&received)?;
    let other = version_row::read(&received)?;
    source.check(other.stamps())?;
    let found = find(txn, &key)?;
    let deleted = match found {
        Some(_) => None,
        None => tombstone(txn, &key)?,
    };
    let own = found
        .as_ref()
        .map(|(_, found)| &found.row)
        .or(deleted.as_ref());
    let merging = Merging {
        context,
        source,
        key: &key,
    };
    let row = match own {
        Some(own) => merging.merged_row(txn, vectors, own, &received)?,
        None => Some(version_row::write(&other)),
    };
    if let Some(row) = row {
        if !version_row::read(&row)?.is_tombstone() {
            super::kms_keys::note_use(txn, context, &row)?;
        }
        merging.store(txn, found, row, creation.as_ref())?;
    }
    Ok(key.bucket)
}

/// Returns the merged version, unless the own one stays as it is.
fn merge_rows<'r>(
    txn: &mut Transaction<'_>,
    context: &Context,
    mut own: version_row::Shared<'r>,
    other: &version_row::Shared<'r>,
) -> Option<version_row::Shared<'r>> {
    let before = own.lock.clone();
    let mut is_changed = own.merge(other);
    if context.merges_safely() && !own.is_tombstone() {
        let mut draw = || timed(txn.next_version());
        is_changed |= own.lock.restore_unseen(&before, &other.lock, &mut draw);
        is_changed |= own.lock.restore_unseen(&other.lock, &before, &mut draw);
    }
    is_changed.then_some(own)
}

/// A version that a delta changes.
pub(super) struct Merging<'a> {
    pub(super) context: &'a Context,
    pub(super) source: Source,
    pub(super) key: &'a TombstoneKey,
}

impl Merging<'_> {
    /// Returns the merged row with its corrections, unless the own row stays as it is.
    pub(super) fn merged_row(
        &self,
        txn: &mut Transaction<'_>,
        vectors: SiteVectors<'_>,
        own: &ObjectRow,
        received: &ObjectRow,
    ) -> Result<Option<ObjectRow>, Stop> {
        let other = version_row::read(received)?;
        let merged = merge_rows(txn, self.context, version_row::read(own)?, &other);
        let mut row = merged
            .as_ref()
            .map_or_else(|| own.clone(), version_row::write);
        if access::is_guarded(self.context) {
            let sides = access::Sides {
                own,
                received,
                vectors,
            };
            sides.correct(txn, self.context, &self.key.bucket, &mut row)?;
        }
        Ok((merged.is_some() || row != *own).then_some(row))
    }

    /// Logs the change, and returns its position.
    fn log(&self, txn: &mut Transaction<'_>, record: ChangeRecord) -> Result<RowVersion, Stop> {
        let record = ChangeRecord {
            bucket_name: self.key.bucket.name.clone(),
            bucket_owner: self.key.bucket.owner.clone(),
            ..record
        };
        self.source.log(txn, self.context, record)
    }

    /// Writes the merged row. `found` is the version as this site has it, and `creation` that of its bucket at the sender.
    fn store(
        &self,
        txn: &mut Transaction<'_>,
        found: Option<(Bucket, Found)>,
        row: ObjectRow,
        creation: Option<&Bytes>,
    ) -> Result<(), Stop> {
        let merged = version_row::read(&row)?;
        if merged.is_tombstone() {
            self.delete(txn, found, row.clone())?;
        } else if let Some((bucket, found)) = found {
            self.change(txn, &bucket, found, row.clone())?;
        } else {
            return self.add(txn, row, creation);
        }
        if let Some(bucket) = self.remove_replaced(txn, &merged)? {
            buckets::remove_if_emptied(txn, self.context, self.source, &bucket)?;
        }
        Ok(())
    }

    /// Adds a version that this site lacks, unless it has what has replaced it.
    fn add(
        &self,
        txn: &mut Transaction<'_>,
        mut row: ObjectRow,
        creation: Option<&Bytes>,
    ) -> Result<(), Stop> {
        row.versioned |= version_row::defeat(&row).keeps_id;
        if is_replaced(txn, self.key, &row)? {
            return Ok(());
        }
        if txn.get(self.key)?.is_some() {
            txn.delete(self.key);
        }
        if self.context.merges_safely() {
            let knew = row.knew.as_ref();
            uniting::admit_version(
                txn,
                self.context,
                self.source,
                &self.key.bucket,
                creation,
                knew,
            )?;
        }
        self.insert(txn, row)
    }

    /// Removes the null versions that a merged row has replaced. Returns their bucket if there were any.
    fn remove_replaced(
        &self,
        txn: &mut Transaction<'_>,
        merged: &version_row::Shared<'_>,
    ) -> Result<Option<Bucket>, Stop> {
        if merged.replaced.is_empty() {
            return Ok(None);
        }
        let Some(bucket) = names::find(txn, &self.key.bucket)? else {
            return Ok(None);
        };
        let key = self.key.key.as_slice();
        let mut has_removed = false;
        // The losers come first, so that none of them becomes the null version in between.
        for found in null_versions::all(txn, bucket.id, key)?.into_iter().rev() {
            if !merged.replaces(&version_row::read(&found.row)?) {
                continue;
            }
            if losers::spare(txn, self.context, &bucket, key, &found.row)? {
                continue;
            }
            has_removed = true;
            // As at the site of its client, an overwrite has one record.
            if merged.is_tombstone() {
                self.log(
                    txn,
                    changes::of_object(ChangeEvent::ObjectDeleted, &bucket, key, &found.row),
                )?;
            }
            null_versions::forget(txn, self.context, bucket.id, key, &found.row)?;
            self.remove(txn, &bucket, found)?;
        }
        Ok(has_removed.then_some(bucket))
    }

    fn remove(&self, txn: &mut Transaction<'_>, bucket: &Bucket, found: Found) -> Result<(), Stop> {
        let key = self.key.key.as_slice();
        bucket_snapshots::mark_holders(txn, self.context, bucket, key, &found.row)?;
        let mut deletion = Deletion::default();
        versions::remove(txn, self.context, bucket, key, found, &mut deletion)?;
        deletion.complete(txn, self.context, bucket, key)
    }

    /// Writes a version that is new here, or that a lock brings back.
    fn insert(&self, txn: &mut Transaction<'_>, mut row: ObjectRow) -> Result<(), Stop> {
        let bucket = buckets::require_local(txn, self.context, self.source, &self.key.bucket)?;
        let (content, length) = match (row.content.take(), row.delete_marker) {
            (None, false) if row.length != 0 => return refuse(Refusal::RetryUpload),
            (None, _) | (Some(_), true) => (None, 0),
            (Some(mut content), false) => {
                // An encrypted body without bytes has no place in the row of its site.
                content.place.get_or_insert(Place::Inline(Bytes::new()));
                let (content, length) = manifests::attach_received(
                    txn,
                    self.context,
                    bucket.domain,
                    content,
                    self.source.references,
                )?;
                if !matches!(content.place, Some(Place::PartPages(_))) {
                    objects::check_encrypted(&content, row.attributes.as_ref())?;
                }
                (Some(content), length)
            }
        };
        if length != row.length {
            return malformed("the content has another length than its version");
        }
        // The new version has its references by now, so the chunks that both have stay.
        self.remove_replaced(txn, &version_row::read(&row)?)?;
        // After a restore from before its sharing, a local bucket has the same versions, and the rows of their bytes.
        let is_taken =
            local_buckets::exist(self.context) && txn.get(&InlineKey(self.key.version))?.is_some();
        row.content = if is_taken {
            content
        } else {
            objects::store_inline(txn, self.key.version, content)
        };
        let key = self.key.key.as_slice();
        let place = (bucket.id, key);
        let highest = highest(txn, bucket.id, key)?;
        let usage = self.put_in_order(txn, bucket.id, highest.as_ref(), &mut row)?;
        sums::replace(txn, self.context, place, None, &row)?;
        // Gateways write received chunks with the coding of STANDARD.
        let class = row.attributes.as_ref().map_or("", |one| &one.storage_class);
        if recodings::differ(self.context, row.content.as_ref(), "", class)? {
            recodings::note(txn, bucket.id, key, &row.version);
        }
        usage::record(txn, self.context, &bucket, key, usage)?;
        let event = if row.delete_marker {
            ChangeEvent::MarkerCreated
        } else {
            ChangeEvent::ObjectPut
        };
        let record = ChangeRecord {
            written: row.length,
            ..changes::of_object(event, &bucket, key, &row)
        };
        self.log(txn, record)?;
        // A snapshot that has arrived covers a new version only if a lock has undone its deletion.
        bucket_snapshots::mark_holders(txn, self.context, &bucket, key, &row)?;
        if access::is_guarded(self.context) {
            losers::note_arrival(txn, self.context, &bucket, key, highest.as_ref(), &row)?;
        }
        Ok(())
    }

    /// Writes the row of a new version among those of its key, and lists its conflicts.
    fn put_in_order(
        &self,
        txn: &mut Transaction<'_>,
        bucket: u64,
        highest: Option<&ObjectRow>,
        row: &mut ObjectRow,
    ) -> Result<Delta, Stop> {
        let key = self.key.key.as_slice();
        let rival = if row.versioned {
            None
        } else {
            versions::find_null(txn, bucket, key)?
        };
        if rival.is_some() && !local_buckets::exist(self.context) {
            return malformed("the key has another null version");
        }
        // A key has one null version at any time, so the second one begins as a loser.
        row.is_loser = rival.is_some();
        row.versioned |= row.is_loser;
        if let Some(highest) = highest.filter(|_| !access::is_guarded(self.context)) {
            conflicts::note(txn, (bucket, key), highest, row)?;
        }
        let mut usage = Delta::unlimited();
        insert(txn, (bucket, key), highest, row, &mut usage)?;
        if let Some(rival) = rival {
            null_versions::rank(txn, bucket, key, &row.version)?;
            row.versioned = row.version < rival.row.version;
        }
        Ok(usage)
    }

    /// Replaces the row of a version, and logs each attribute that has changed.
    pub(super) fn change(
        &self,
        txn: &mut Transaction<'_>,
        bucket: &Bucket,
        mut found: Found,
        row: ObjectRow,
    ) -> Result<(), Stop> {
        let key = self.key.key.as_slice();
        sums::replace(txn, self.context, (bucket.id, key), Some(&found.row), &row)?;
        let new = row.attributes.clone().unwrap_or_default();
        let old = std::mem::replace(&mut found.row, row)
            .attributes
            .unwrap_or_default();
        losers::save(txn, (bucket.id, key), &mut found)?;
        let content = found.row.content.as_ref();
        if recodings::differ(
            self.context,
            content,
            &old.storage_class,
            &new.storage_class,
        )? {
            recodings::note(txn, bucket.id, key, &found.row.version);
        }
        let tags = if new.tags.is_empty() {
            ChangeEvent::TagsRemoved
        } else {
            ChangeEvent::TagsChanged
        };
        let events = [
            (old.tags != new.tags, tags),
            (old.acl != new.acl, ChangeEvent::AclChanged),
            (old.lock != new.lock, ChangeEvent::LockChanged),
            (
                old.encryption != new.encryption,
                ChangeEvent::EncryptionChanged,
            ),
            (
                old.storage_class != new.storage_class,
                ChangeEvent::LifecycleMoved,
            ),
            (old == new, ChangeEvent::RowMerged),
        ];
        for (_, event) in events.into_iter().filter(|(is_changed, _)| *is_changed) {
            let mut record = changes::of_object(event, bucket, key, &found.row);
            if event == ChangeEvent::LifecycleMoved {
                record.storage_class.clone_from(&new.storage_class);
            }
            self.log(txn, record)?;
        }
        Ok(())
    }

    /// Writes a tombstone, and removes the version if this site has it. The deleting site has checked its lock.
    fn delete(
        &self,
        txn: &mut Transaction<'_>,
        found: Option<(Bucket, Found)>,
        tombstone: ObjectRow,
    ) -> Result<(), Stop> {
        let key = self.key.key.as_slice();
        let record = match &found {
            Some((bucket, found)) => {
                forget(txn, self.context, (bucket.id, key), &found.row, &tombstone)?;
                changes::of_object(ChangeEvent::ObjectDeleted, bucket, key, &found.row)
            }
            None => changes::of_object(ChangeEvent::RowMerged, &Bucket::default(), key, &tombstone),
        };
        // The version has come and gone at another site, and was never here.
        if found.is_none()
            && txn.get(self.key)?.is_none()
            && let Some(bucket) = names::find(txn, &self.key.bucket)?
        {
            history_gaps::note_removal(txn, self.context, &bucket, key, &tombstone)?;
        }
        let position = self.log(txn, record)?;
        put_tombstone(txn, self.key, tombstone, position);
        let Some((bucket, found)) = found else {
            return Ok(());
        };
        self.remove(txn, &bucket, found)?;
        buckets::remove_if_emptied(txn, self.context, self.source, &bucket)
    }
}

/// Writes a version or a delete marker of another site, at the place that its row version gives it. `highest` is the
/// [newest one](highest) so far.
fn insert(
    txn: &mut Transaction<'_>,
    (bucket, key): (u64, &[u8]),
    highest: Option<&ObjectRow>,
    row: &ObjectRow,
    usage: &mut Delta,
) -> Result<(), Stop> {
    usage.add(row);
    if highest.is_some_and(|highest| highest.version > row.version) {
        return put_older(txn, bucket, key, row);
    }
    if let Some(current) = highest.filter(|highest| !highest.delete_marker) {
        put_older(txn, bucket, key, current)?;
        txn.delete(&objects::newest(bucket, key));
        usage.objects -= 1;
    }
    if row.delete_marker {
        return put_older(txn, bucket, key, row);
    }
    txn.put(&objects::newest(bucket, key), row);
    usage.objects += 1;
    Ok(())
}
