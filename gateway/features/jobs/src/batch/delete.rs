//! Deletes objects, or versions for good.

use async_trait::async_trait;
use cairn_objects::conditions::{DeleteConditions, EtagMatch, WriteConditions};
use cairn_objects::{Code, S3Error};
use cairn_service::access::Intent;
use cairn_service::attributes;
use cairn_service::objects::DeleteObject;
use cairn_wire::metadata as wire;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::objects::{Item, Objects};
use super::{Batch, Operation, Outcome, Specified};

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    /// Whether versions with a retention in governance mode are deleted too, if the submitter may do this.
    #[serde(default)]
    bypass_governance: bool,
}

#[async_trait]
impl Specified for Specification {
    const NAME: &'static str = "delete";

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }
}

/// What is known about an item before it is deleted.
enum Found {
    /// The object to delete, under these conditions.
    Object(DeleteConditions, u64),
    /// There is nothing to delete.
    Nothing(Outcome),
}

impl Specification {
    /// Looks for the object of an item.
    async fn find(&self, batch: &Batch<'_>, item: &Item) -> Result<Found, S3Error> {
        let Some(row) = batch.old(item).await? else {
            return Ok(Found::Nothing(self.missing(batch, item).await?));
        };
        let conditions = match item.version {
            // A version never changes.
            Some(_) => DeleteConditions::default(),
            None => unchanged(&row),
        };
        Ok(Found::Object(conditions, row.length))
    }

    /// Decides about an item without an object, or with one that is newer than the job. A list that names
    /// unknown objects is probably wrong.
    async fn missing(&self, batch: &Batch<'_>, item: &Item) -> Result<Outcome, S3Error> {
        // Only a submitter that could have deleted it learns this. The job would have named its ETag.
        let (id, any) = (item.version.map(|id| id.to_string()), EtagMatch::Any);
        let deletion = Intent::Delete {
            key: &item.key,
            version_id: id.as_deref(),
            if_match: id.is_none().then_some(&any),
        };
        batch.work.service.check(&batch.access, deletion).await?;
        let is_known = !self.objects.is_list() || batch.work.is_repeated;
        if is_known || batch.row(item).await?.is_some() {
            return Ok(Outcome::Skipped);
        }
        Ok(Outcome::Failed(S3Error::new(match item.version {
            Some(_) => Code::NoSuchVersion,
            None => Code::NoSuchKey,
        })))
    }
}

/// Returns the conditions under which an object is still the one that was read.
fn unchanged(row: &wire::Object) -> DeleteConditions {
    let attributes = row.attributes.as_ref();
    let etag = attributes.map(|attributes| attributes.etag.clone());
    DeleteConditions {
        etags: WriteConditions {
            if_match: etag.map(|etag| EtagMatch::OneOf(vec![etag])),
            if_none_match: None,
        },
        modified: Some(attributes::modified(row)),
        size: Some(row.length),
    }
}

#[async_trait]
impl Operation for Specification {
    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let service = batch.work.service;
        let found = join_all(items.iter().map(|item| self.find(batch, item))).await;
        let ids: Vec<_> = items
            .iter()
            .map(|item| item.version.map(|id| id.to_string()))
            .collect();
        let deletions: Vec<DeleteObject<'_>> = items
            .iter()
            .zip(&ids)
            .zip(&found)
            .filter_map(|((item, id), found)| match found {
                Ok(Found::Object(conditions, _)) => Some(DeleteObject {
                    key: &item.key,
                    version_id: id.as_deref(),
                    conditions,
                    bypass_governance: self.bypass_governance && batch.access.bucket().object_lock,
                }),
                _ => None,
            })
            .collect();
        let deleted = if deletions.is_empty() {
            Ok(Vec::new())
        } else {
            service.delete_objects(&batch.access, &deletions).await
        };
        let mut deleted = match deleted {
            Ok(deleted) => deleted.into_iter(),
            Err(error) => return vec![Outcome::Failed(error); items.len()],
        };
        let outcome = |found| match found {
            Ok(Found::Nothing(outcome)) => outcome,
            Ok(Found::Object(_, length)) => match deleted.next() {
                Some(Ok(_)) => Outcome::Done(length),
                // It was replaced or deleted since it was read.
                Some(Err(error))
                    if matches!(error.code(), Code::PreconditionFailed | Code::NoSuchKey) =>
                {
                    Outcome::Skipped
                }
                Some(Err(error)) => Outcome::Failed(error),
                None => Outcome::Failed(S3Error::new(Code::InternalError)),
            },
            Err(error) => Outcome::Failed(error),
        };
        found.into_iter().map(outcome).collect()
    }
}
