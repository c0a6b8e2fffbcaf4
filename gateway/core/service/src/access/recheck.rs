//! Decides on a write again if the settings of its bucket have changed.
//!
//! A write is decided with a row of the bucket that may be outdated by a second. Its command names
//! the revision of the settings in that row, and the metadata refuses it if the bucket has another
//! one. The service then reads the bucket and decides again, so a new `Deny` takes effect at once.
//! The same happens if the bucket was deleted and created again.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::WriteError;
use cairn_data::metadata::CommitError;
use cairn_data::session::Entered;
use cairn_objects::conditions::WriteConditions;
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::{Code, S3Error};
use cairn_policy::RequestedAcl;
use cairn_wire::commands;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;

use super::{WritePermit, Writing};
use crate::{BucketAccess, Service, attributes};

/// What a client has asked for, as far as the command of its write does not tell.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Requested<'a> {
    /// The conditions under which the row is written.
    pub(crate) conditions: &'a WriteConditions,
    /// The access control list.
    pub(crate) acl: Option<&'a RequestedAcl>,
    /// The storage class.
    pub(crate) class: Option<&'a str>,
    /// The encryption.
    pub(crate) encryption: Option<&'a RequestedEncryption>,
}

impl BucketAccess {
    /// Lets a command name the revision of the settings with which it was decided, unless they were current.
    pub(crate) fn name_settings(&self, command: &mut Command) {
        if let Some(settings) = commands::common_fields(command).settings {
            *settings = self.assumed_settings();
        }
    }
}

impl Service {
    /// Commits a `PutObject` command. Also returns the new access if the write was decided again.
    ///
    /// # Errors
    /// Those of the commit, `AccessDenied` if the new settings do not allow the write, and `ServiceUnavailable` if
    /// they want the object to be encrypted in another way.
    pub(crate) async fn propose_put(
        &self,
        permit: &WritePermit<'_>,
        session: &Entered,
        requested: Requested<'_>,
        mut command: Command,
    ) -> Result<(wire::Reply, Option<BucketAccess>), WriteError> {
        permit.access().name_settings(&mut command);
        session.name_origin(&mut command);
        let named = Arc::new(command);
        match session.propose(Arc::clone(&named)).await {
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged,
                ..
            }) => {}
            Err(CommitError::Refused {
                refusal: Refusal::NoSuchBucket,
                ..
            }) if permit.access().assumed_settings().is_some() => {}
            outcome => return Ok((outcome?, None)),
        }
        let decided = self.decide_again(permit, requested, Arc::unwrap_or_clone(named));
        let (command, access) = decided.await.map_err(WriteError::Body)?;
        Ok((session.propose(command).await?, Some(access)))
    }

    /// Returns the command that the current settings of the bucket make of a write, and the access with these settings.
    #[boxed]
    async fn decide_again(
        &self,
        permit: &WritePermit<'_>,
        requested: Requested<'_>,
        mut command: Command,
    ) -> Result<(Command, BucketAccess), S3Error> {
        let (before, key) = (permit.access(), permit.key());
        let now = self.open_again(before).await?;
        now.name_settings(&mut command);
        let Command::PutObject(put) = &mut command else {
            return Err(S3Error::new(Code::InternalError));
        };
        let is_replaced = put.bucket != now.bucket().id;
        if is_replaced && !fits_new_bucket(put, before, &now) {
            let name = before.bucket().name.as_str();
            return Err(S3Error::new(Code::NoSuchBucket).with("BucketName", name));
        }
        put.bucket = now.bucket().id;
        let row = put.attributes.get_or_insert_default();
        let headers = attributes::to_headers(row);
        let writing = Writing {
            storage_class: requested.class,
            ..Writing::asked(key, &headers, requested.acl, requested.encryption)
        };
        let permit = self.permit_write(&now, key, writing.only_if(requested.conditions));
        let permit = permit.await?;
        if is_replaced {
            self.check_new_lock(&now, headers.lock).await?;
        }
        self.check_encryption_again(before, &now, requested.encryption)?;
        if put.if_unencrypted && self.is_encrypted(&now, key).await? {
            self.encryption.note_use();
            let message = "The object was encrypted during the upload. Please try again.";
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        let new = self.new_object(&permit, requested.acl).await?;
        row.acl = new.acl;
        row.storage_class = self.class_of_new(&now, requested.class).await?;
        put.owner = new.owner;
        Ok((command, now))
    }

    /// Checks that the stored bytes are encrypted as the new settings of the bucket demand.
    fn check_encryption_again(
        &self,
        before: &BucketAccess,
        now: &BucketAccess,
        requested: Option<&RequestedEncryption>,
    ) -> Result<(), S3Error> {
        let chosen = |access: &BucketAccess| self.chosen_encryption(access.settings(), requested);
        if chosen(before)? == chosen(now)? {
            return Ok(());
        }
        let message =
            "The encryption setting of the bucket was changed during the upload. Please try again.";
        Err(S3Error::because(Code::ServiceUnavailable, message))
    }
}

/// Whether a write that was prepared for a deleted bucket can be committed in the new bucket of the same name.
fn fits_new_bucket(put: &wire::PutObject, deleted: &BucketAccess, new: &BucketAccess) -> bool {
    // Chunks and encryption keys belong to an account, and staged pages belong to a bucket.
    let is_same_account = deleted.bucket().owner == new.bucket().owner
        && deleted.bucket().domain == new.bucket().domain;
    let is_staged = match put
        .content
        .as_ref()
        .and_then(|content| content.place.as_ref())
    {
        Some(Place::Pages(_) | Place::PartPages(_)) => true,
        Some(Place::Inline(_) | Place::Extents(_)) | None => false,
    };
    // An import has to prepare each write before its body is read.
    let involves_import = new.settings().import_source.is_some()
        || put
            .attributes
            .as_ref()
            .is_some_and(|row| row.original_ms != 0);
    is_same_account && !is_staged && !involves_import
}
