//! Permissions to read changes.
//!
//! A stream can last for weeks. The permission is therefore checked again while it lasts, with the present
//! state of the user and the bucket.

use std::sync::Arc;

use cairn_identity::{OperatorAction, Origin};
use cairn_requests::Caller;
use cairn_s3::{BucketName, Code, Head, S3Error};
use cairn_service::access::{BucketAction, BucketIntent, BucketRequest, Facet};
use cairn_service::changes::{ChangePage, ChangeReader, Start};
use cairn_service::{BucketPermit, Service};
use cairn_wire::metadata::ChangeRecord;

use super::asked::Asked;
use crate::call::Call;
use crate::state::AppState;

/// How a reader has proven who it is.
enum Credentials {
    /// The access key that signed the request, and the session token of temporary credentials.
    Key(String, Option<String>),
    /// A bearer token. The stream ends with it.
    Bearer(String),
}

/// How a reader reads the changes of a bucket.
enum Reading {
    /// From the change log.
    Log,
    /// As events, with the prefix that a client of MinIO has named.
    Events(Option<String>),
}

/// The permission of a reader.
pub(super) struct Permission {
    pub(super) gateway: Arc<AppState>,
    origin: Origin,
    credentials: Credentials,
    /// The bucket and the access to it. `None` means everything.
    bucket: Option<(BucketName, BucketPermit)>,
    reading: Reading,
}

impl Permission {
    /// Checks what a caller may read, and begins to read it.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchBucket`, and those of [`Service::bucket_changes`].
    pub(super) async fn check(
        gateway: &Arc<AppState>,
        caller: &Caller,
        asked: &Asked,
    ) -> Result<(Self, ChangeReader), S3Error> {
        let (service, start) = (&gateway.service, asked.start.clone());
        let (bucket, reader) = match &asked.bucket {
            None => (None, everything(service, &caller.origin, start).await?),
            Some(name) => {
                let request = BucketRequest::new(&caller.origin, name);
                let access = service
                    .authorize(&request, BucketAction::ReadChanges)
                    .await?;
                let reader = service.bucket_changes(&access, start).await?;
                (Some((name.clone(), access)), reader)
            }
        };
        let credentials = match &caller.signature {
            Some(one) => Credentials::Key(one.access_key().to_owned(), session_token(&caller.head)),
            None => Credentials::Bearer(caller.token.clone().unwrap_or_default()),
        };
        let permission = Self {
            gateway: Arc::clone(gateway),
            origin: caller.origin.clone(),
            credentials,
            bucket,
            reading: Reading::Log,
        };
        Ok((permission, reader))
    }

    /// Begins to read new changes for a request of S3, after the check of its access to the bucket.
    ///
    /// # Errors
    /// `AccessDenied` for an anonymous caller and for one that may not read everything, and those of
    /// [`Service::bucket_changes`].
    pub(super) async fn of_call(call: &Call) -> Result<(Self, ChangeReader), S3Error> {
        let access_key = call.authenticated.access_key();
        if access_key.is_empty() {
            let message = "Only signed requests can listen for events.";
            return Err(S3Error::because(Code::AccessDenied, message));
        }
        let (bucket, reader) = match &call.permit {
            None => (
                None,
                everything(call.service(), &call.origin, Start::End).await?,
            ),
            Some(access) => {
                let name = call.bucket_name()?.clone();
                let reader = call.service().bucket_changes(access, Start::End).await?;
                (Some((name, access.clone())), reader)
            }
        };
        let permission = Self {
            gateway: Arc::clone(&call.gateway),
            origin: call.origin.clone(),
            credentials: Credentials::Key(access_key.to_owned(), session_token(&call.head)),
            bucket,
            reading: Reading::Events(call.head.query().get("prefix").map(str::to_owned)),
        };
        Ok((permission, reader))
    }

    /// Removes from changes of a bucket what the reader may not see: digests need the permission to read the object,
    /// locks that to read its retention and legal hold, and quotas an operator action. The action for all changes gives
    /// no permission on objects.
    pub(super) async fn hide(&self, page: &mut ChangePage) {
        let access = self.bucket.as_ref().map(|(_, access)| access);
        if access.is_none() && self.origin.user.is_operator() {
            return;
        }
        let identities = &self.gateway.service.identities;
        let sees_quotas = identities.may_operate(&self.origin, OperatorAction::ReadUsage);
        for change in &mut page.changes {
            let hides_digest =
                !change.digest.is_empty() && !self.may(access, change, Facet::Content).await;
            let hides_lock = change.lock.is_some()
                && !(self.may(access, change, Facet::Retention).await
                    && self.may(access, change, Facet::LegalHold).await);
            let hides_quota = change.quota.is_some() && !sees_quotas;
            if !(hides_digest || hides_lock || hides_quota) {
                continue;
            }
            let change = Arc::make_mut(change);
            if hides_digest {
                change.digest.clear();
            }
            change.lock = change.lock.take().filter(|_| !hides_lock);
            change.quota = change.quota.take().filter(|_| !hides_quota);
        }
    }

    async fn may(
        &self,
        access: Option<&BucketPermit>,
        change: &ChangeRecord,
        facet: Facet<'_>,
    ) -> bool {
        let Some(access) = access else {
            return false;
        };
        let allowed = self.gateway.service.allows_changed(access, change, facet);
        allowed.await.unwrap_or(false)
    }

    /// Returns the reader.
    pub(super) fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Checks the permission again.
    ///
    /// # Errors
    /// The reason why the caller may no longer read, or `ServiceUnavailable`.
    pub(super) async fn renew(&mut self) -> Result<(), S3Error> {
        let service = &self.gateway.service;
        let identities = &service.identities;
        self.origin.user = match &self.credentials {
            Credentials::Key(key, Some(token)) => identities.session_user(key, token).await?,
            Credentials::Key(key, None) => {
                let user = identities.read_user(key).await?;
                user.ok_or_else(|| S3Error::new(Code::InvalidAccessKeyId))?
            }
            Credentials::Bearer(token) => identities.authenticate_token(token).await?.0,
        };
        let Some((name, known)) = &mut self.bucket else {
            return identities.check_operator(&self.origin, OperatorAction::ReadChanges);
        };
        let intent = match &self.reading {
            Reading::Log => BucketAction::ReadChanges.into(),
            Reading::Events(prefix) => BucketIntent::Listen {
                prefix: prefix.as_deref(),
            },
        };
        let request = BucketRequest::new(&self.origin, name);
        let access = service.open_bucket(&request).await?;
        let access = service.permit_bucket(&access, intent).await?;
        if access.bucket().id != known.bucket().id {
            return Err(S3Error::new(Code::NoSuchBucket));
        }
        *known = access;
        Ok(())
    }
}

async fn everything(
    service: &Service,
    origin: &Origin,
    start: Start,
) -> Result<ChangeReader, S3Error> {
    let identities = &service.identities;
    let allowed = identities.check_operator(origin, OperatorAction::ReadChanges);
    allowed.map_err(|refused| {
        let why = refused.message();
        let message = format!("Only an administrator can read all changes. Name a bucket. {why}");
        S3Error::because(Code::AccessDenied, message)
    })?;
    service.all_changes(start).await
}

fn session_token(head: &Head) -> Option<String> {
    head.session_token().ok().flatten().map(str::to_owned)
}
