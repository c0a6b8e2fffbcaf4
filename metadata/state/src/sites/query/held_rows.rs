//! Lists the rows of a returning site, and tells at its sponsor which of them were deleted and forgotten.

use cairn_model::limits;
use cairn_sites::{Progress, Row as _, Stamp, Vector, parts};
use cairn_store::View;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{HeldRow, HeldRows, ListHeldRows, SharedRow};

use super::names::{self, Name};
use crate::apply::{Stop, Transaction, malformed};
use crate::keyspace::KeyKind;
use crate::keyspace::annotation::AnnotationKey;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::{HistoryKey, RegisterKey, TombstoneKey};
use crate::query::QueryError;
use crate::sites::account_row::SharedAccountRow;
use crate::sites::bucket_snapshots::BucketSnapshotName;
use crate::sites::encoding::{optional_stamp, stamp, timed, vector, vector_bytes};
use crate::sites::forgotten::HeldName;
use crate::sites::progress::{self, Exchange};
use crate::sites::{
    bucket_snapshots, buckets, histories, local_buckets, null_versions, owed, version_row, versions,
};

const PAGE: usize = limits::LIST_KEYS_MAX as usize;

pub(crate) fn list(view: &dyn View, query: &ListHeldRows) -> Result<HeldRows, QueryError> {
    super::read(view, |txn| {
        let mut page = Page {
            txn,
            exchange: progress::load(txn)?,
            rows: Vec::new(),
        };
        let mut next = Vec::new();
        for (cursor, name) in names::after(txn, &query.after, PAGE)? {
            name.map_or(Ok(()), |name| page.add(name))?;
            next = cursor;
            if page.rows.len() >= PAGE {
                break;
            }
        }
        for row in &mut page.rows {
            row.description = describe(txn, &HeldName::of(row)?)?;
        }
        Ok(HeldRows {
            rows: page.rows,
            next: next.into(),
        })
    })
}

fn describe(txn: &Transaction<'_>, name: &HeldName) -> Result<String, Stop> {
    let path =
        |key: &TombstoneKey| format!("{}/{}", key.bucket.name, String::from_utf8_lossy(&key.key));
    Ok(match name {
        HeldName::Bucket(key) => format!("the bucket {}", key.name),
        HeldName::Version(key) => format!("a version of {}", path(key)),
        HeldName::BucketSnapshot(one) => {
            format!("the snapshot {} of {}", one.name, one.bucket.name)
        }
        HeldName::Register(key) => match key {
            RegisterKey::AccessKey(key) => format!("the access key {key}"),
            RegisterKey::Record(key) => {
                let document = txn.get(key)?.unwrap_or_default().document;
                let name = parts::name_of(&parts::split(key.kind.into(), &document));
                let name = name.as_ref().unwrap_or(&key.name);
                format!("the user, group, role or policy {name} of {}", key.account)
            }
            RegisterKey::Annotation(key, name) => format!("the annotation {name} of {}", path(key)),
            RegisterKey::LocalBucket { name, .. } => format!("the reserved bucket name {name}"),
        },
    })
}

struct Page<'a> {
    txn: &'a Transaction<'a>,
    exchange: Exchange,
    rows: Vec<HeldRow>,
}

impl Page<'_> {
    fn add(&mut self, name: Name) -> Result<(), Stop> {
        match name {
            // These rows stay after a deletion.
            Name::Member(_) | Name::Account(_) | Name::KmsKey(_) => {}
            Name::Record(key) => self.add_parted(&RegisterKey::Record(key))?,
            Name::AccessKey(key) => self.add_parted(&RegisterKey::AccessKey(key))?,
            Name::Version(key) => self.add_version(&key)?,
            Name::BucketSnapshot(name) => self.add_snapshot(name)?,
            Name::Bucket(key) => {
                if let Some(row) = buckets::read(self.txn, &key)?.filter(|row| !row.is_tombstone())
                {
                    self.rows.push(self.held(&key, [row.exists.stamp]));
                }
            }
            Name::LocalBucket { name, member } => {
                if let Some(row) = local_buckets::read(self.txn, &name, member)? {
                    let key = RegisterKey::LocalBucket { name, member };
                    self.rows.push(self.held(&key, [stamp(&row.stamp)?]));
                }
            }
        }
        Ok(())
    }

    /// A site number that the vector lacks is one that the first site had before it became a site. All sites had its rows.
    fn held(&self, key: &impl KeyKind, created: impl IntoIterator<Item = Stamp>) -> HeldRow {
        let progress = &self.exchange.progress;
        let is_of_site = |stamp: &Stamp| progress.vector.get(stamp.site).is_some();
        HeldRow {
            name: key.encode().into(),
            created: vector_bytes(&created.into_iter().filter(is_of_site).collect()),
            ..HeldRow::default()
        }
    }

    fn add_parted(&mut self, key: &RegisterKey) -> Result<(), Stop> {
        if let Some(history) = HistoryKey::of(key)
            && let Some(row) = SharedAccountRow::read(self.txn, &history)?
        {
            let row = histories::parted(&row)?;
            if row.values.is_some() {
                self.rows.push(self.held(key, row.history.created.stamps()));
            }
        }
        Ok(())
    }

    fn add_version(&mut self, key: &TombstoneKey) -> Result<(), Stop> {
        let Some((Some(_), row)) = versions::read_with_domain(self.txn, key)? else {
            return Ok(());
        };
        let version = version_row::read(&row)?;
        let is_null = (!row.versioned || row.is_loser) && version.lock.protections.is_empty();
        let mut created = version.shared;
        created.include(timed(key.version));
        for sharing in &self.exchange.sharings {
            // The others cover the stamps of this version, but it was local and has not been sent yet.
            if sharing.name == key.bucket.name && created.newest() < Some(stamp(&sharing.begun)?) {
                return Ok(());
            }
        }
        self.rows.push(HeldRow {
            is_null,
            ..self.held(key, created.stamps())
        });
        let Some(first) = annotation_key(&row, "") else {
            return Ok(());
        };
        let prefix = AnnotationKey::names_with(first.manifest, "");
        for (place, annotation) in self.txn.scan::<AnnotationKey>(&prefix, usize::MAX)? {
            let register = RegisterKey::Annotation(key.clone(), place.name);
            let written = stamp(&annotation.stamp)?;
            self.rows
                .push(self.held(&register, created.stamps().chain([written])));
        }
        Ok(())
    }

    fn add_snapshot(&mut self, name: BucketSnapshotName) -> Result<(), Stop> {
        if let Some(row) = bucket_snapshots::read(self.txn, &name)?
            && row.deleted.is_empty()
            && !bucket_snapshots::is_withheld(self.txn, &row)?
        {
            let made = stamp(&row.stamp)?;
            let key = TombstoneKey {
                bucket: name.bucket,
                key: name.name.into_bytes(),
                version: made.into(),
            };
            let held = self.held(&key, [optional_stamp(&row.shared)?.unwrap_or(made)]);
            self.rows.push(HeldRow {
                is_snapshot: true,
                ..held
            });
        }
        Ok(())
    }
}

fn annotation_key(version: &ObjectRow, name: &str) -> Option<AnnotationKey> {
    let manifest = version
        .annotations
        .as_ref()?
        .manifest
        .as_ref()
        .try_into()
        .ok()?;
    Some(AnnotationKey {
        manifest,
        name: name.to_owned(),
    })
}

/// The rows of a returning site that this one has had, and of which it has no trace.
pub(super) fn forgotten(
    txn: &Transaction<'_>,
    progress: &Progress,
    held: &[HeldRow],
) -> Result<Vec<SharedRow>, Stop> {
    if held.len() > limits::SITE_ROWS_PER_ENTRY {
        return malformed("too many rows for one query");
    }
    let mut rows = Vec::new();
    for row in held {
        let created = vector(&row.created)?;
        if progress.has_forgotten(&created) && !has_trace(txn, row, &created)? {
            rows.push(SharedRow {
                row: Some(Row::Forgotten(row.clone())),
            });
        }
    }
    Ok(rows)
}

/// All rows that a return would delete: the [forgotten] ones, and those that have a tombstone here.
pub(super) fn deleted(
    txn: &Transaction<'_>,
    progress: &Progress,
    held: &[HeldRow],
) -> Result<Vec<SharedRow>, Stop> {
    let mut rows = forgotten(txn, progress, held)?;
    for row in held {
        if has_tombstone(txn, row)? {
            rows.push(SharedRow {
                row: Some(Row::Forgotten(row.clone())),
            });
        }
    }
    Ok(rows)
}

fn has_tombstone(txn: &Transaction<'_>, row: &HeldRow) -> Result<bool, Stop> {
    Ok(match &HeldName::of(row)? {
        HeldName::Bucket(key) => buckets::read(txn, key)?.is_some_and(|row| row.is_tombstone()),
        HeldName::BucketSnapshot(name) => {
            bucket_snapshots::read(txn, name)?.is_some_and(|row| !row.deleted.is_empty())
        }
        HeldName::Version(key) => matches!(versions::read_with_domain(txn, key)?, Some((None, _))),
        HeldName::Register(key @ RegisterKey::Annotation(..)) => txn.get(key)?.is_some(),
        HeldName::Register(key) => {
            let Some(history) = HistoryKey::of(key) else {
                return Ok(false);
            };
            match SharedAccountRow::read(txn, &history)? {
                Some(row) => histories::parted(&row)?.values.is_none(),
                None => false,
            }
        }
    })
}

/// Whether the ordinary deltas tell what has become of a row.
fn has_trace(txn: &Transaction<'_>, row: &HeldRow, created: &Vector) -> Result<bool, Stop> {
    Ok(match &HeldName::of(row)? {
        HeldName::Bucket(key) => buckets::read(txn, key)?.is_some(),
        HeldName::BucketSnapshot(name) => bucket_snapshots::read(txn, name)?.is_some(),
        HeldName::Version(key) => {
            versions::read(txn, key)?.is_some()
                || owed::find(txn, key)?.is_some()
                || row.is_null && null_versions::replacement_of_missing(txn, key)?.is_some()
        }
        HeldName::Register(key @ RegisterKey::Annotation(version, name)) => {
            // The annotations of a deleted version go or stay with it.
            let Some((Some(_), row)) = versions::read_with_domain(txn, version)? else {
                return Ok(true);
            };
            if owed::find(txn, version)?.is_some() {
                return Ok(true);
            }
            let stored = annotation_key(&row, name)
                .map(|key| txn.get(&key))
                .transpose()?;
            stored.flatten().is_some() || txn.get(key)?.is_some()
        }
        HeldName::Register(key) => {
            let Some(history) = HistoryKey::of(key) else {
                return Ok(txn.get(key)?.is_some());
            };
            let Some(row) = SharedAccountRow::read(txn, &history)? else {
                return Ok(false);
            };
            // A row with a complete history that has not seen the creation is a later one with the same name.
            let history = histories::parted(&row)?.history;
            history.floor != Stamp::default() || history.seen.covers_all(created)
        }
    })
}
