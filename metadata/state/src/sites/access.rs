//! Keeps the merge of a version from undoing a revocation. `cairn_sites::Edit` has the rules for access control lists and
//! tags, and this module reads and writes the histories that they need.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_ROUNDS;
use cairn_model::{RowVersion, limits};
use cairn_sites::{
    Edit, EditedTags, Row as _, SiteVectors, Stamp, Stamped, Vector, break_tie, common_grants,
};
use cairn_wire::metadata::{
    Acl, Bucket, EditHistory, Grant, RestrictionKind, SiteRestriction, Stamps, Tag,
};
use prost::Message as _;

use super::encoding::{stamp, vector, vector_bytes};
use super::{restrictions, version_row};
use crate::apply::{Context, Stop, Transaction, malformed, stamps};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::SharedBucketKey;
use crate::query::bucket_snapshots::stamp_of;

/// The number of the permission that includes all others, as in `cairn_service::acls`.
const FULL_CONTROL: u32 = 1;

/// Whether the cluster has reached the level at which versions keep histories and defeats, and deleted buckets are private.
pub(super) fn is_guarded(context: &Context) -> bool {
    context.has_level(LEVEL_OF_ROUNDS)
}

/// Checks the histories and the defeat of a received version, or drops them while voters of older builds would.
pub(super) fn admit(context: &Context, stamps: &mut Stamps) -> Result<(), Stop> {
    if !is_guarded(context) {
        (stamps.acl_history, stamps.tags_history, stamps.defeat) = (None, None, None);
    }
    for history in stamps.acl_history.iter().chain(&stamps.tags_history) {
        vector(&history.seen)?;
        let is_long = |tag: &Bytes| tag.len() > RowVersion::LEN;
        if history.tags.len() > limits::OBJECT_TAGS_MAX || history.tags.iter().any(is_long) {
            return malformed("the history of the tags of a version");
        }
    }
    Ok(())
}

/// The last change of a list, with what it knew and what `site` covers.
fn edit(changed: &[u8], history: Option<&EditHistory>, site: &Vector) -> Result<Edit, Stop> {
    let stamp = stamp(changed)?;
    let mut known = site.clone();
    if let Some(history) = history {
        known.join(&vector(&history.seen)?);
    }
    if stamp != Stamp::default() {
        known.include(stamp);
    }
    Ok(Edit { stamp, known })
}

fn acl_edit(row: &ObjectRow, site: &Vector) -> Result<Edit, Stop> {
    match &row.stamps {
        Some(stamps) => edit(&stamps.acl, stamps.acl_history.as_deref(), site),
        None => edit(&[], None, site),
    }
}

fn tags_edit(row: &ObjectRow, site: &Vector) -> Result<Edit, Stop> {
    match &row.stamps {
        Some(stamps) => edit(&stamps.tags, stamps.tags_history.as_deref(), site),
        None => edit(&[], None, site),
    }
}

/// The history of a change that follows some others.
fn history_after(edits: &[&Edit], tags: Vec<Bytes>) -> Box<EditHistory> {
    let seen = edits.iter().flat_map(|edit| edit.known.stamps()).collect();
    Box::new(EditHistory {
        seen: vector_bytes(&seen),
        tags,
    })
}

pub(super) fn acl_of(row: &ObjectRow) -> Option<&Acl> {
    row.attributes.as_ref()?.acl.as_ref()
}

/// The tags of a version with their stamps. Those that it was created with have the default stamp, which all sites know.
fn stamped_tags(row: &ObjectRow) -> Vec<Stamped<Tag>> {
    let stamps = row.stamps.clone().unwrap_or_default();
    let listed = stamps.tags_history.unwrap_or_default().tags;
    let tags = row.attributes.iter().flat_map(|one| &one.tags);
    let stamped = |(place, tag): (usize, &Tag)| {
        let changed = listed.get(place).filter(|stamp| !stamp.is_empty());
        Stamped::new(stamp_of(changed.unwrap_or(&stamps.tags)), tag.clone())
    };
    tags.enumerate().map(stamped).collect()
}

/// Unlike an empty field, this form of the default stamp does not stand for the last change.
fn tag_stamp(tag: &Stamped<Tag>) -> Bytes {
    stamps::stored(Some(tag.stamp.into()))
}

/// Notes what a client knows that is about to replace the access control list of a version.
pub(crate) fn note_acl(
    context: &Context,
    bucket: &Bucket,
    row: &mut ObjectRow,
) -> Result<(), Stop> {
    if context.shares(bucket) && is_guarded(context) {
        let before = acl_edit(row, &Vector::default())?;
        row.stamps.get_or_insert_default().acl_history =
            Some(history_after(&[&before], Vec::new()));
    } else if let Some(stamps) = &mut row.stamps {
        stamps.acl_history = None;
    }
    Ok(())
}

/// Notes what a client knows that is about to give a version these tags, and which of them it leaves as they are.
pub(crate) fn note_tags(
    context: &Context,
    bucket: &Bucket,
    row: &mut ObjectRow,
    tags: &[Tag],
) -> Result<(), Stop> {
    if context.shares(bucket) && is_guarded(context) {
        let (before, old) = (tags_edit(row, &Vector::default())?, stamped_tags(row));
        let kept_stamp = |tag: &Tag| {
            let kept = old.iter().find(|one| one.value == *tag);
            kept.map(tag_stamp).unwrap_or_default()
        };
        let history = history_after(&[&before], tags.iter().map(kept_stamp).collect());
        row.stamps.get_or_insert_default().tags_history = Some(history);
    } else if let Some(stamps) = &mut row.stamps {
        stamps.tags_history = None;
    }
    Ok(())
}

/// Returns the list that gives only what both lists give. It is `later` if that needs no change. A version without a list
/// gives access only to its owner.
pub(super) fn stricter_acl(earlier: Option<&Acl>, later: Option<&Acl>) -> Option<Acl> {
    let includes = |wide: &Grant, narrow: &Grant| {
        (&wide.account, wide.group) == (&narrow.account, narrow.group)
            && [FULL_CONTROL, narrow.permission].contains(&wide.permission)
    };
    let mut grants = common_grants(&earlier?.grants, &later?.grants, includes);
    grants.truncate(limits::GRANTS_MAX);
    Some(Acl { grants })
}

fn set_acl(row: &mut ObjectRow, acl: Option<Acl>) {
    if let Some(attributes) = &mut row.attributes {
        attributes.acl = acl;
    }
}

/// The two rows of a version that a site merges.
pub(super) struct Sides<'a> {
    pub(super) own: &'a ObjectRow,
    pub(super) received: &'a ObjectRow,
    pub(super) vectors: SiteVectors<'a>,
}

impl Sides<'_> {
    /// Corrects the row in which the later changes have won. A correction is a change of this site.
    pub(super) fn correct(
        &self,
        txn: &mut Transaction<'_>,
        context: &Context,
        bucket: &SharedBucketKey,
        merged: &mut ObjectRow,
    ) -> Result<(), Stop> {
        if version_row::read(merged)?.is_tombstone() {
            return Ok(());
        }
        self.correct_tags(txn, merged)?;
        if self.correct_acl(txn, merged)? {
            let restriction = SiteRestriction {
                kind: RestrictionKind::ObjectAcl.into(),
                account: bucket.owner.clone(),
                name: bucket.name.clone(),
                ..SiteRestriction::default()
            };
            restrictions::report(txn, context, restriction)?;
        }
        Ok(())
    }

    /// Whether the two sites have changed the access control list without knowing of each other.
    pub(super) fn have_acl_conflict(&self) -> Result<bool, Stop> {
        let own = acl_edit(self.own, self.vectors.own)?;
        Ok(own.conflicts_with(&acl_edit(self.received, self.vectors.sender)?))
    }

    /// Whether a lock undoes a deletion in this merge. A deletion revokes all grants.
    fn undo_deletion(&self) -> Result<bool, Stop> {
        let (own, received) = (
            version_row::read(self.own)?,
            version_row::read(self.received)?,
        );
        Ok(own.is_deleted_unknown_to(&received) || received.is_deleted_unknown_to(&own))
    }

    /// Returns whether the version loses grants that a client gave it.
    fn correct_acl(&self, txn: &mut Transaction<'_>, merged: &mut ObjectRow) -> Result<bool, Stop> {
        let own = acl_edit(self.own, &Vector::default())?;
        let received = acl_edit(self.received, &Vector::default())?;
        let (earlier, later) = if own.stamp < received.stamp {
            (acl_of(self.own), acl_of(self.received))
        } else {
            (acl_of(self.received), acl_of(self.own))
        };
        let wanted = if self.undo_deletion()? {
            None
        } else if self.have_acl_conflict()? {
            stricter_acl(earlier, later)
        } else {
            if own.stamp == received.stamp && own.stamp != Stamp::default() && earlier != later {
                set_acl(merged, tied_acl(earlier, later));
            }
            return Ok(false);
        };
        if wanted.as_ref() == acl_of(merged) {
            return Ok(false);
        }
        set_acl(merged, wanted);
        let stamps = merged.stamps.get_or_insert_default();
        stamps.acl = stamps::stored(Some(txn.next_version()));
        stamps.acl_history = Some(history_after(&[&own, &received], Vec::new()));
        Ok(true)
    }

    fn correct_tags(&self, txn: &mut Transaction<'_>, merged: &mut ObjectRow) -> Result<(), Stop> {
        // An older release does not tell which tags it has changed, so the later tags win.
        let has_history = |row: &ObjectRow| {
            row.stamps
                .as_ref()
                .is_some_and(|one| one.tags_history.is_some())
        };
        if !has_history(self.own) || !has_history(self.received) {
            return Ok(());
        }
        let side = |row: &ObjectRow, site: &Vector| -> Result<EditedTags<Tag>, Stop> {
            Ok(EditedTags {
                edit: tags_edit(row, site)?,
                tags: stamped_tags(row),
            })
        };
        let mut both = [
            side(self.own, self.vectors.own)?,
            side(self.received, self.vectors.sender)?,
        ];
        both.sort_by_key(|side| side.edit.stamp);
        let [earlier, later] = both;
        if !later.edit.conflicts_with(&earlier.edit) {
            return Ok(());
        }
        let mut tags = later.merged_with(&earlier, |one, other| one.key == other.key);
        tags.truncate(limits::OBJECT_TAGS_MAX);
        if tags == later.tags {
            return Ok(());
        }
        let own = tags_edit(self.own, &Vector::default())?;
        let received = tags_edit(self.received, &Vector::default())?;
        let stamps = merged.stamps.get_or_insert_default();
        stamps.tags = stamps::stored(Some(txn.next_version()));
        stamps.tags_history = Some(history_after(
            &[&own, &received],
            tags.iter().map(tag_stamp).collect(),
        ));
        let tags = tags.into_iter().map(|tag| tag.value);
        merged.attributes.get_or_insert_default().tags = tags.collect();
        Ok(())
    }
}

/// The list that replaces two [interim](super::urgent) lists with one stamp.
fn tied_acl(one: Option<&Acl>, other: Option<&Acl>) -> Option<Acl> {
    let decoded = |bytes: &Vec<u8>| Acl::decode(bytes.as_slice()).ok();
    let stricter = |earlier: &Vec<u8>, later: &Vec<u8>| {
        let common = stricter_acl(decoded(earlier).as_ref(), decoded(later).as_ref());
        common.unwrap_or_default().encode_to_vec()
    };
    decoded(&break_tie(
        &one?.encode_to_vec(),
        &other?.encode_to_vec(),
        stricter,
    ))
}
