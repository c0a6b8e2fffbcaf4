//! Deletes objects and versions, one by one or in batches.
//!
//! | the client names | command | effect |
//! |---|---|---|
//! | a key | `DeleteObjects` | deletes the object, or hides it behind a delete marker |
//! | a key and a version id | `DeleteVersions` | deletes the version for good |

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_data::session::Entered;
use cairn_data::{WriteError, error};
use cairn_model::limits;
use cairn_objects::conditions::{DeleteConditions, WriteConditions};
use cairn_objects::results::DeletedObject;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Refusal, Versioning};
use futures_util::future::join_all;
use prost::Message;

use super::find::{to_bytes, to_row_version};
use crate::access::DeletePermit;
use crate::{BucketAccess, Service, attributes};

/// The maximum length of the items in one entry, in bytes. The rest of the entry is reserved for
/// its other fields.
const ENTRY_BYTES: usize = (limits::ENTRY_LEN_MAX - 8 * limits::KIB) as usize;

/// The objects of a batch that are transferred from another store at the same time.
const FETCHED_AT_ONCE: usize = 16;

/// An object to be deleted.
#[derive(Clone, Copy, Debug)]
pub struct DeleteObject<'a> {
    /// The key.
    pub key: &'a ObjectKey,
    /// The version to delete for good. `None` means the object.
    pub version_id: Option<&'a str>,
    /// The conditions under which the object is deleted.
    pub conditions: &'a DeleteConditions,
    /// Whether the caller asks to ignore a retention in governance mode. This has an effect only with the permission.
    pub bypass_governance: bool,
}

/// What a command removes.
#[derive(Clone, Debug)]
enum Removal {
    Object(wire::DeleteItem),
    Version(wire::DeleteVersion),
}

/// The result of one deletion.
type Outcome = Result<DeletedObject, S3Error>;

impl DeleteObject<'_> {
    /// Returns the version that the client names.
    ///
    /// # Errors
    /// `InvalidArgument` for a text that no version has as its id.
    fn named(self) -> Result<Option<VersionId>, S3Error> {
        self.version_id.map(VersionId::parse).transpose()
    }
}

impl DeletePermit<'_> {
    /// Returns what has to be removed.
    fn removal(&self, named: Option<VersionId>) -> Removal {
        let key = to_bytes(self.object().key);
        let conditions = attributes::delete_conditions(self.object().conditions);
        match named {
            Some(id) => Removal::Version(wire::DeleteVersion {
                key,
                version: to_row_version(id),
                conditions,
            }),
            None => Removal::Object(wire::DeleteItem { key, conditions }),
        }
    }
}

impl Service {
    /// Deletes an object or a version. It succeeds if there is none, unless a condition requires an
    /// object. `access` may come from [`Service::open_for_write`].
    ///
    /// # Errors
    /// `InvalidArgument` for an invalid version id; `AccessDenied`, also for a locked version; `NoSuchBucket`,
    /// `NoSuchKey`, `PreconditionFailed`, `ServiceUnavailable`.
    #[boxed]
    pub async fn delete_object(
        &self,
        access: &BucketAccess,
        asked: DeleteObject<'_>,
    ) -> Result<DeletedObject, S3Error> {
        let permit = self.permit_deletion(access, asked).await?;
        let (access, object) = (permit.access(), permit.object());
        let named = object.named()?;
        if named.is_none() {
            let is_conditional = !object.conditions.is_empty();
            self.fetch_replaced(access, object.key, is_conditional)
                .await?;
        } else {
            self.check_version_deletion(access, object.key).await?;
        }
        let bucket = access.bucket().id;
        let mut command = match permit.removal(named) {
            Removal::Object(item) => delete_objects(bucket, vec![item]),
            Removal::Version(item) => delete_versions(bucket, vec![item], object.bypass_governance),
        };
        access.name_settings(&mut command);
        let proposed = self.enter().await?.propose(command).await;
        let reply = match proposed {
            Ok(reply) => reply,
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged | Refusal::NoSuchBucket,
                ..
            }) if access.assumed_settings().is_some() => {
                // The cached row has other settings, or is that of an earlier bucket with the same name.
                let current = self.open_again(access).await?;
                return self.delete_object(&current, asked).await;
            }
            Err(refused) => {
                let refused = S3Error::from(WriteError::from(refused));
                return Err(self.refused(access, refused).await);
            }
        };
        let etags = &object.conditions.etags;
        outcome(access, named, reply.deleted.first())
            .map_err(|refused| attributes::refused_write(object.key, etags, refused))
    }

    /// Writes the delete marker that another store wrote at `original`, for an import.
    ///
    /// # Errors
    /// `InvalidRequest` for a bucket without versions, where the object would be deleted for good; `PreconditionFailed`,
    /// `NoSuchKey` if a condition requires an object; `NoSuchBucket`, `ServiceUnavailable`.
    #[boxed]
    pub async fn import_delete_marker(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        conditions: &WriteConditions,
        original: Timestamp,
    ) -> Result<(), S3Error> {
        let asked = DeleteConditions {
            etags: conditions.clone(),
            ..DeleteConditions::default()
        };
        let object = DeleteObject {
            key,
            version_id: None,
            conditions: &asked,
            bypass_governance: false,
        };
        let permit = self.permit_deletion(access, object).await?;
        let access = permit.access();
        if access.bucket().versioning() == Versioning::None {
            let message = "A delete marker needs a bucket with versions.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        let mut conditions = attributes::conditions(conditions);
        access.guard_import(&mut conditions);
        let command = Command::DeleteObjects(wire::DeleteObjects {
            bucket: access.bucket().id,
            items: vec![wire::DeleteItem {
                key: to_bytes(key),
                conditions,
            }],
            original_ms: attributes::original_ms(original),
            recovered: !access.is_import(),
            ..Default::default()
        });
        let reply = self.enter().await?.propose(command).await?;
        outcome(access, None, reply.deleted.first()).map(drop)
    }

    /// Deletes many objects and versions and returns the result of each, in the same order. Each is
    /// decided by itself. Versions are deleted before objects.
    ///
    /// # Errors
    /// `ServiceUnavailable`, if nothing was deleted.
    #[boxed]
    pub async fn delete_objects(
        &self,
        access: &BucketAccess,
        objects: &[DeleteObject<'_>],
    ) -> Result<Vec<Outcome>, S3Error> {
        let mut permits = Vec::with_capacity(objects.len());
        for object in objects {
            // Decisions do not wait for anything, so this lets other requests run.
            tokio::task::coop::consume_budget().await;
            let mut permit = self.permit_deletion(access, *object).await;
            if permit.is_ok() && object.version_id.is_some() {
                permit = self
                    .check_version_deletion(access, object.key)
                    .await
                    .and(permit);
            }
            permits.push(permit);
        }
        if access.settings().import_source.is_some() {
            let permitted: Vec<_> = permits.iter().flatten().map(DeletePermit::object).collect();
            // Boxed, because requests rarely take this path and would all reserve the memory for it.
            Box::pin(self.fetch_deleted(access, &permitted)).await?;
        }
        let mut results = Vec::with_capacity(objects.len());
        let (mut items, mut versions, mut bypassed) = (Vec::new(), Vec::new(), Vec::new());
        for (at, permit) in permits.into_iter().enumerate() {
            results.push(permit.and_then(|permit| {
                let object = permit.object();
                // For a single object, AWS returns `InvalidArgument` instead.
                let named = object.named();
                let named = named.map_err(|_| S3Error::new(Code::NoSuchVersion))?;
                let place = Place { at, named };
                match permit.removal(named) {
                    Removal::Object(item) => items.push((place, item)),
                    Removal::Version(item) if object.bypass_governance => {
                        bypassed.push((place, item));
                    }
                    Removal::Version(item) => versions.push((place, item)),
                }
                Ok(DeletedObject::default())
            }));
        }
        let bucket = access.bucket().id;
        let versions = [(versions, false), (bypassed, true)];
        let versions = versions.into_iter().flat_map(|(versions, bypass)| {
            let command = move |items| delete_versions(bucket, items, bypass);
            let batches = batches(versions).into_iter();
            batches.map(move |batch| split(batch, command))
        });
        let objects = batches(items)
            .into_iter()
            .map(|batch| split(batch, |items| delete_objects(bucket, items)));
        let session = self.enter().await?;
        let commands = versions.chain(objects).collect();
        carry_out(access, &session, commands, &mut results).await;
        Ok(results)
    }

    /// Transfers the objects that are not imported yet, as a single deletion does.
    async fn fetch_deleted(
        &self,
        access: &BucketAccess,
        objects: &[DeleteObject<'_>],
    ) -> Result<(), S3Error> {
        for some in objects.chunks(FETCHED_AT_ONCE) {
            let some = some.iter().filter(|object| object.version_id.is_none());
            let fetched = some.map(|object| {
                let is_conditional = !object.conditions.is_empty();
                self.fetch_replaced(access, object.key, is_conditional)
            });
            let fetched: Result<Vec<()>, S3Error> = join_all(fetched).await.into_iter().collect();
            fetched?;
        }
        Ok(())
    }
}

/// An object of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Place {
    /// Its position in the request.
    at: usize,
    /// The version that the client names.
    named: Option<VersionId>,
}

/// A command and the objects that it deletes.
type Batch = (Vec<Place>, Command);

fn split<T>(items: Vec<(Place, T)>, command: impl FnOnce(Vec<T>) -> Command) -> Batch {
    let (places, items) = items.into_iter().unzip();
    (places, command(items))
}

/// Sends the commands one after the other, and replaces the results of their objects.
///
/// After an entry that could not be committed in time, the others are not tried. Each would take as long
/// to fail, and the client would no longer wait.
async fn carry_out(
    access: &BucketAccess,
    session: &Entered,
    commands: Vec<Batch>,
    results: &mut [Outcome],
) {
    let mut given_up = None;
    for (places, command) in commands {
        let reply = match &given_up {
            None => session.propose(command).await,
            Some(why) => Err(CommitError::Unavailable(String::clone(why))),
        };
        if let Err(why @ (CommitError::Unavailable(_) | CommitError::Unknown)) = &reply {
            given_up.get_or_insert(why.to_string());
        }
        let reply = reply.map_err(S3Error::from);
        for (row, place) in places.into_iter().enumerate() {
            if let Some(result) = results.get_mut(place.at) {
                *result = match &reply {
                    Ok(reply) => outcome(access, place.named, reply.deleted.get(row)),
                    Err(error) => Err(error.clone()),
                };
            }
        }
    }
}

fn delete_objects(bucket: u64, items: Vec<wire::DeleteItem>) -> Command {
    Command::DeleteObjects(wire::DeleteObjects {
        bucket,
        items,
        ..Default::default()
    })
}

fn delete_versions(bucket: u64, items: Vec<wire::DeleteVersion>, bypass: bool) -> Command {
    Command::DeleteVersions(wire::DeleteVersions {
        bucket,
        items,
        bypass_governance: bypass,
        ..Default::default()
    })
}

/// Divides items into batches, each of which fits into an entry. If the conditions of an item are
/// too long for an entry, the item is alone in its batch, and the metadata refuses it.
fn batches<T: Message>(items: Vec<(Place, T)>) -> Vec<Vec<(Place, T)>> {
    let mut batches = Vec::new();
    let (mut batch, mut bytes) = (Vec::new(), 0);
    for item in items {
        let length = item.1.encoded_len() + 6;
        let full = batch.len() == limits::DELETE_KEYS_PER_ENTRY || bytes + length > ENTRY_BYTES;
        if full && !batch.is_empty() {
            batches.push(std::mem::take(&mut batch));
            bytes = 0;
        }
        bytes += length;
        batch.push(item);
    }
    if !batch.is_empty() {
        batches.push(batch);
    }
    batches
}

/// Returns the result for one object. The state machine returns `NoSuchKey` only for a deletion with
/// `If-Match`. Otherwise a client that deletes by ETag could mistake the deletion by another client
/// for its own.
fn outcome(
    access: &BucketAccess,
    named: Option<VersionId>,
    row: Option<&wire::DeleteOutcome>,
) -> Outcome {
    let row = row.ok_or_else(|| S3Error::new(Code::InternalError))?;
    match Refusal::try_from(row.refusal) {
        Ok(Refusal::None) => {}
        // The message for these refusals depends on their detail.
        Ok(refusal @ (Refusal::HeldBySnapshot | Refusal::ClockSuspended)) => {
            return Err(error::of_refusal(refusal, &row.held_by));
        }
        Ok(refusal) => return Err(error::of_refusal(refusal, "a delete")),
        Err(_) => return Err(S3Error::new(Code::InternalError)),
    }
    let marker = || VersionId::of_row(row.versioned, &row.version);
    let has_versions = access.bucket().versioning() != Versioning::None;
    Ok(DeletedObject {
        version_id: match named {
            Some(_) => named.filter(|_| has_versions),
            None => row.delete_marker.then(marker),
        },
        is_delete_marker: row.delete_marker,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn batches_fit_their_entries_and_keep_every_key(
            keys in proptest::collection::vec((1_usize..=1_024, 0_usize..3_000), 0..300),
        ) {
            let item = |(key, tag): &(usize, usize)| wire::DeleteItem {
                key: vec![b'k'; *key].into(),
                conditions: Some(wire::Conditions {
                    if_match: vec!["t".repeat(*tag)],
                    ..Default::default()
                }),
            };
            let place = |at| Place { at, named: None };
            let items = keys.iter().map(item).enumerate();
            let items: Vec<_> = items.map(|(at, item)| (place(at), item)).collect();
            let batches = batches(items.clone());
            for batch in &batches {
                prop_assert!(!batch.is_empty() && batch.len() <= limits::DELETE_KEYS_PER_ENTRY);
                let items = batch.iter().map(|(_, item)| item.clone()).collect();
                let entry = wire::Entry {
                    command: Some(Command::DeleteObjects(wire::DeleteObjects {
                        bucket: u64::MAX,
                        items,
                        settings: Some(vec![0; 12].into()),
                        ..Default::default()
                    })),
                    ..Default::default()
                };
                prop_assert!((entry.encoded_len() as u64) + 64 < limits::ENTRY_LEN_MAX);
            }
            prop_assert_eq!(batches.concat(), items);
        }
    }
}
