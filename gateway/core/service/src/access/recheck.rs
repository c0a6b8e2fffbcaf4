//! Decides on a write again if the settings of its bucket have changed.
//!
//! A write is decided with a row of the bucket that may be outdated by a second. Its command names
//! the revision of the settings in that row, and the metadata refuses it if the bucket has another
//! one. The service then reads the bucket and decides again, so a new `Deny` takes effect at once.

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
    /// Commits a `PutObject` command.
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
    ) -> Result<wire::Reply, WriteError> {
        permit.access().name_settings(&mut command);
        session.name_origin(&mut command);
        let named = Arc::new(command);
        match session.propose(Arc::clone(&named)).await {
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged,
                ..
            }) => {}
            outcome => return Ok(outcome?),
        }
        let command = self.decide_again(permit, requested, Arc::unwrap_or_clone(named));
        let command = command.await.map_err(WriteError::Body)?;
        Ok(session.propose(command).await?)
    }

    /// Returns the command that the current settings of the bucket make of a write.
    #[boxed]
    async fn decide_again(
        &self,
        permit: &WritePermit<'_>,
        requested: Requested<'_>,
        mut command: Command,
    ) -> Result<Command, S3Error> {
        let (before, key) = (permit.access(), permit.key());
        let now = self.open_again(before).await?;
        if now.bucket().id != before.bucket().id {
            let name = before.bucket().name.as_str();
            return Err(S3Error::new(Code::NoSuchBucket).with("BucketName", name));
        }
        now.name_settings(&mut command);
        let Command::PutObject(put) = &mut command else {
            return Err(S3Error::new(Code::InternalError));
        };
        let row = put.attributes.get_or_insert_default();
        let headers = attributes::to_headers(row);
        let writing = Writing {
            storage_class: requested.class,
            ..Writing::asked(key, &headers, requested.acl, requested.encryption)
        };
        let permit = self.permit_write(&now, key, writing.only_if(requested.conditions));
        let permit = permit.await?;
        self.check_encryption_again(before, &now, requested.encryption)?;
        let new = self.new_object(&permit, requested.acl).await?;
        row.acl = new.acl;
        row.storage_class = self.class_of_new(&now, requested.class).await?;
        put.owner = new.owner;
        Ok(command)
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
