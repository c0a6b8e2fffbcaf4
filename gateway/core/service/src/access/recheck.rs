//! Decides on a write again if the settings of its bucket have changed.
//!
//! A write is authorized with a row of the bucket that may be outdated by a second. Its command names
//! the revision of the settings in that row, and the metadata refuses it if the bucket has another
//! one. The service then reads the bucket and decides again, so a new `Deny` takes effect at once.

use std::sync::Arc;

use bytes::Bytes;
use cairn_data::WriteError;
use cairn_data::metadata::CommitError;
use cairn_data::session::Entered;
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_policy::RequestedAcl;
use cairn_wire::commands;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use crate::{BucketAccess, Service};

/// What was authorized, so that it can be decided again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decided<'a> {
    /// The actions.
    pub(crate) actions: &'a [&'static str],
    /// The key of the object.
    pub(crate) key: &'a ObjectKey,
    /// The access control list that the client asks for, if the write creates an object.
    pub(crate) acl: Option<&'a RequestedAcl>,
    /// The storage class that the client names for a new object.
    pub(crate) class: Option<&'a str>,
    /// The encryption that the client asks for, if the write creates an object.
    pub(crate) encryption: Option<&'a RequestedEncryption>,
}

impl Service {
    /// Commits a `PutObject`, `DeleteObjects` or `DeleteVersions` command that was authorized by
    /// [`Service::authorize_write`].
    ///
    /// # Errors
    /// Those of the commit, `AccessDenied` if the new settings do not allow the write, and `ServiceUnavailable` if
    /// they want the object to be encrypted in another way.
    pub(crate) async fn propose_decided(
        &self,
        access: &BucketAccess,
        session: &Entered,
        decided: Decided<'_>,
        command: Command,
    ) -> Result<wire::Reply, WriteError> {
        let assumed = access.assumed_settings();
        let mut command = naming(command, assumed);
        session.name_origin(&mut command);
        let named = Arc::new(command);
        match session.propose(Arc::clone(&named)).await {
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged,
                ..
            }) => {}
            outcome => return Ok(outcome?),
        }
        let again = self.authorize_again(access, decided.actions, decided.key);
        let again = again.await.map_err(WriteError::Body)?;
        let mut command = naming(Arc::unwrap_or_clone(named), None);
        if let Command::PutObject(put) = &mut command {
            let checked = self.check_encryption_again(access, &again, decided.encryption);
            checked.map_err(WriteError::Body)?;
            let new = self.new_object(&again, decided.key, decided.acl).await;
            let new = new.map_err(WriteError::Body)?;
            let class = self.class_of_new(&again, decided.class).await;
            put.owner = new.owner;
            let attributes = put.attributes.get_or_insert_default();
            attributes.acl = new.acl;
            attributes.storage_class = class.map_err(WriteError::Body)?;
        }
        Ok(session.propose(command).await?)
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

fn naming(mut command: Command, revision: Option<Bytes>) -> Command {
    if let Some(settings) = commands::common_fields(&mut command).settings {
        *settings = revision;
    }
    command
}
