//! The operations of a commit.

use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::commit_operation::Operation;
use cairn_wire::metadata::{
    Attributes, Bucket, ChangeEvent, ChangeRecord, CommitCopy, CommitOperation, CompleteUpload,
    Conditions, DeleteItem, Origin, PutObject, Refusal,
};

use crate::apply::deletions::{self, Cause};
use crate::apply::{
    ApplyError, Context, Stop, Transaction, annotations, class_assignment, conditions, copies,
    malformed, manifests, objects, recodings, refuse, uploads, versions,
};
use crate::keyspace::change::ChangeKey;
use crate::keyspace::object::ObjectRow;

/// What the operations of a commit have in common.
pub(super) struct OpenCommit<'a> {
    pub(super) context: Context,
    pub(super) bucket: &'a Bucket,
    pub(super) origin: Option<&'a Origin>,
}

/// A change that an operation has logged. The commit completes the record and writes it again.
pub(super) struct LoggedChange {
    pub(super) position: RowVersion,
    pub(super) record: ChangeRecord,
}

impl OpenCommit<'_> {
    /// Carries out an operation, and returns its changes.
    pub(super) fn apply(
        &self,
        txn: &mut Transaction<'_>,
        operation: CommitOperation,
    ) -> Result<Vec<LoggedChange>, Stop> {
        let before = txn.logged;
        match operation.operation {
            Some(Operation::Put(put)) => self.put(txn, *put)?,
            Some(Operation::Complete(complete)) => self.complete(txn, *complete)?,
            Some(Operation::Copy(copy)) => self.copy(txn, &copy)?,
            Some(Operation::Rename(rename)) => return self.rename(txn, rename),
            Some(Operation::Delete(item)) => self.delete(txn, item)?,
            Some(Operation::Check(item)) => self.check(txn, &item.key, item.conditions)?,
            None => return malformed("unknown operation"),
        }
        if txn.logged == before {
            Ok(Vec::new())
        } else {
            Ok(vec![last_change(txn)?])
        }
    }

    /// Returns whether an operation is about to write over an object. Earlier feature levels do not report this.
    pub(super) fn replaces(
        &self,
        txn: &Transaction<'_>,
        operation: &CommitOperation,
    ) -> Result<Option<bool>, Stop> {
        if !self.context.has_safe_restores() {
            return Ok(None);
        }
        let key = match &operation.operation {
            Some(Operation::Put(put)) => &put.key,
            Some(Operation::Complete(complete)) => &complete.key,
            Some(Operation::Copy(copy) | Operation::Rename(copy)) => &copy.key,
            Some(Operation::Delete(_) | Operation::Check(_)) | None => return Ok(Some(false)),
        };
        Ok(Some(objects::current(txn, self.bucket.id, key)?.is_some()))
    }

    fn check(
        &self,
        txn: &Transaction<'_>,
        key: &[u8],
        asked: Option<Conditions>,
    ) -> Result<(), Stop> {
        let Some(asked) = asked else { return Ok(()) };
        let current = objects::current(txn, self.bucket.id, key)?;
        conditions::check_etags(&asked, current.as_ref())
    }

    fn put(&self, txn: &mut Transaction<'_>, mut put: PutObject) -> Result<(), Stop> {
        self.check(txn, &put.key, put.conditions.take())?;
        put.bucket = self.bucket.id;
        put.origin = self.origin.cloned();
        objects::put(txn, &self.context, put).map(drop)
    }

    fn complete(
        &self,
        txn: &mut Transaction<'_>,
        mut complete: CompleteUpload,
    ) -> Result<(), Stop> {
        self.check(txn, &complete.key, complete.conditions.take())?;
        complete.bucket = self.bucket.id;
        complete.origin = self.origin.cloned();
        let before = txn.logged;
        uploads::complete(txn, &self.context, complete)?;
        if txn.logged == before {
            // Another request has completed the upload, so its object was visible before this commit.
            return refuse(Refusal::NoSuchUpload);
        }
        Ok(())
    }

    fn delete(&self, txn: &mut Transaction<'_>, mut item: DeleteItem) -> Result<(), Stop> {
        self.check(txn, &item.key, item.conditions.take())?;
        let cause = Cause::of_client(self.origin);
        let outcome = deletions::delete_one(txn, &self.context, self.bucket, &item, &cause)?;
        match outcome.refusal() {
            Refusal::None => Ok(()),
            refusal => refuse(refusal),
        }
    }

    fn copy(&self, txn: &mut Transaction<'_>, copy: &CommitCopy) -> Result<(), Stop> {
        let mut source = match copy.source_bucket {
            Some(from) => copies::source(
                txn,
                self.bucket,
                from,
                &copy.source_key,
                &copy.source_version,
            )?,
            None => self.source(txn, copy)?,
        };
        source.owner = objects::owner(&self.context, self.bucket, copy.owner.clone());
        source.attributes.get_or_insert_default().acl = None;
        self.write_copy(txn, copy, source)
    }

    /// The new name is logged first, so that a reader of the log always has the object under one of both.
    fn rename(
        &self,
        txn: &mut Transaction<'_>,
        rename: CommitCopy,
    ) -> Result<Vec<LoggedChange>, Stop> {
        let source = self.source(txn, &rename)?;
        self.write_copy(txn, &rename, source)?;
        let mut created = last_change(txn)?;
        let item = DeleteItem {
            key: rename.source_key.clone(),
            conditions: None,
        };
        self.delete(txn, item)?;
        let mut deleted = last_change(txn)?;
        created.record.renamed_from = rename.source_key;
        deleted.record.renamed_to = rename.key;
        Ok(vec![created, deleted])
    }

    fn source(&self, txn: &Transaction<'_>, copy: &CommitCopy) -> Result<ObjectRow, Stop> {
        if copy.source_bucket.is_some() || copy.key == copy.source_key {
            return malformed("the source is no other key of the bucket");
        }
        match objects::current(txn, self.bucket.id, &copy.source_key)? {
            Some(row) if row.version == copy.source_version => Ok(row),
            _ => refuse(Refusal::SourceChanged),
        }
    }

    /// Returns the time that the new version keeps from its source, or 0 if it gets the present time. Clients that order
    /// the history of a key by time would misread a version that is older than the version below it.
    fn kept_ms(
        &self,
        txn: &Transaction<'_>,
        copy: &CommitCopy,
        source: &ObjectRow,
    ) -> Result<u64, Stop> {
        if !copy.keeps_time {
            return Ok(0);
        }
        let kept_ms = source.shown_ms();
        let would_backdate = self.context.has_safe_restores()
            && versions::highest(txn, self.bucket.id, &copy.key)?
                .is_some_and(|below| below.shown_ms() > kept_ms);
        Ok(if would_backdate { 0 } else { kept_ms })
    }

    /// Writes a new version with the content and the attributes of `source`, but without its lock.
    fn write_copy(
        &self,
        txn: &mut Transaction<'_>,
        copy: &CommitCopy,
        source: ObjectRow,
    ) -> Result<(), Stop> {
        if !(1..=limits::KEY_LEN_MAX).contains(&copy.key.len()) {
            return malformed("key length");
        }
        let bucket = self.bucket;
        let from = copy.source_bucket.unwrap_or(bucket.id);
        let current = objects::current(txn, bucket.id, &copy.key)?;
        check_replaced(&self.context, copy, current.as_ref())?;
        let content = objects::content(txn, &source)?;
        if let Some(content) = &content {
            manifests::share(txn, content)?;
        }
        let has_chunks = content.as_ref().and_then(manifests::manifest_of).is_some();
        let is_recoded =
            has_chunks && recodings::is_noted(txn, from, &copy.source_key, &source.version)?;
        let annotations = annotations::share(txn, &source)?;
        let attributes = Attributes {
            kept_ms: self.kept_ms(txn, copy, &source)?,
            rename_reading: if self.context.has_safe_restores() {
                copy.reading
            } else {
                0
            },
            lock: None,
            original_ms: 0,
            source_ms: 0,
            recovered: false,
            awaits_newer: false,
            ..source.attributes.unwrap_or_default()
        };
        let row = ObjectRow {
            length: source.length,
            modified_ms: self.context.now_ms,
            attributes: Some(attributes),
            content,
            owner: source.owner,
            annotations,
            digest: source.digest,
            ..ObjectRow::default()
        };
        let write = objects::Write {
            bucket,
            key: &copy.key,
            current,
            event: ChangeEvent::ObjectCopied,
            origin: self.origin,
        };
        let reply = objects::replace(txn, &self.context, write, row)?;
        if is_recoded {
            recodings::note(txn, bucket.id, &copy.key, &reply.version);
            return Ok(());
        }
        class_assignment::follow_version(txn, &self.context, bucket, &copy.key, &reply.version)
    }
}

/// Checks the conditions on the object that a copy replaces. HTTP dates have a resolution of one second.
fn check_replaced(
    context: &Context,
    copy: &CommitCopy,
    current: Option<&ObjectRow>,
) -> Result<(), Stop> {
    if let Some(asked) = &copy.conditions {
        conditions::check_etags(asked, current)?;
    }
    let Some(current) = current else {
        // AWS demands that the destination exists.
        if copy.if_modified_since_ms.is_some() && context.has_safe_restores() {
            return conditions::failed("If-Modified-Since");
        }
        return Ok(());
    };
    let is_newer = |since_ms: u64| current.shown_ms() / 1_000 > since_ms / 1_000;
    if copy.if_unmodified_since_ms.is_some_and(is_newer) {
        return conditions::failed("If-Unmodified-Since");
    }
    if !copy.if_modified_since_ms.is_none_or(is_newer) {
        return conditions::failed("If-Modified-Since");
    }
    Ok(())
}

fn last_change(txn: &Transaction<'_>) -> Result<LoggedChange, Stop> {
    if let Some(position) = txn.logged
        && let Some(record) = txn.get(&ChangeKey(position))?
    {
        return Ok(LoggedChange { position, record });
    }
    Err(ApplyError::Inconsistent("a change without its record").into())
}
