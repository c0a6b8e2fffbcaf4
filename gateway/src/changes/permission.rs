//! Permissions to read changes.
//!
//! A stream can last for weeks. The permission is therefore checked again while it lasts, with the present
//! state of the user and the bucket.

use std::sync::Arc;

use cairn_identity::{OperatorAction, Origin};
use cairn_requests::Caller;
use cairn_s3::{BucketName, Code, Head, ObjectKey, S3Error};
use cairn_service::access::{ObjectState, Request};
use cairn_service::changes::{ChangePage, ChangeReader, READ_CHANGES, Start};
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata::ChangeRecord;

use super::asked::Asked;
use crate::call::Call;
use crate::state::AppState;

const SESSION_TOKEN: &str = "x-amz-security-token";
/// The action of clients of MinIO that listen for events.
const LISTEN: &str = "s3:ListenBucketNotification";
/// The actions that show what protects a version.
const ON_LOCKS: [&str; 2] = ["s3:GetObjectRetention", "s3:GetObjectLegalHold"];

/// How a reader has proven who it is.
enum Credentials {
    /// The access key that signed the request, and the session token of temporary credentials.
    Key(String, Option<String>),
    /// A bearer token. The stream ends with it.
    Bearer(String),
}

/// The permission of a reader.
pub(super) struct Permission {
    pub(super) gateway: Arc<AppState>,
    origin: Origin,
    credentials: Credentials,
    /// The bucket and the access to it. `None` means everything.
    bucket: Option<(BucketName, BucketAccess)>,
    /// The action that the caller needs on the bucket.
    action: &'static str,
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
                let access = authorize(service, &caller.origin, name, READ_CHANGES).await?;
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
            action: READ_CHANGES,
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
        let (bucket, reader) = match &call.access {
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
            action: LISTEN,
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
                !change.digest.is_empty() && !self.may(access, change, &["s3:GetObject"]).await;
            let hides_lock = change.lock.is_some() && !self.may(access, change, &ON_LOCKS).await;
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
        access: Option<&BucketAccess>,
        change: &ChangeRecord,
        actions: &[&str],
    ) -> bool {
        let (Some(access), Some(key)) = (access, object_key(change)) else {
            return false;
        };
        let service = &self.gateway.service;
        let checked = service.check(access, actions, Some(&key), ObjectState::NotRead);
        checked.await.is_ok()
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
        let access = authorize(service, &self.origin, name, self.action).await?;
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

async fn authorize(
    service: &Service,
    origin: &Origin,
    bucket: &BucketName,
    action: &'static str,
) -> Result<BucketAccess, S3Error> {
    let request = Request {
        origin,
        actions: &[action],
        bucket,
        key: None,
        expected_owner: None,
    };
    service.authorize(&request).await
}

fn object_key(change: &ChangeRecord) -> Option<ObjectKey> {
    let key = String::from_utf8(change.key.to_vec()).ok()?;
    ObjectKey::parse(key).ok()
}

/// Returns the session token, which is a header or a parameter of the URL.
fn session_token(head: &Head) -> Option<String> {
    let header = head.header(SESSION_TOKEN).ok().flatten();
    let mut parameters = head.query().pairs();
    let parameter = parameters.find(|(name, _)| name.eq_ignore_ascii_case(SESSION_TOKEN));
    let token = header.or(parameter.map(|(_, value)| value));
    token.map(str::to_owned)
}
