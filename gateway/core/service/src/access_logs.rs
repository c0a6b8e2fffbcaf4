//! The access logs of buckets: which buckets have them, and the objects that contain them.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::origin::{self, Cause};
use cairn_identity::owner_of;
use cairn_objects::settings::{BucketLogging, LogGrant, LogObject, LogTarget};
use cairn_objects::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_policy::{Grantee, Permission, RequestedAcl, RequestedGrant, RequestedGrantee};
use cairn_wire::metadata as wire;

use crate::access::{Writer, Writing};
use crate::objects::{PutObject, plain};
use crate::settings::BucketSettings;
use crate::{BucketAccess, Service};

/// What the change log calls the cause of log objects.
const CAUSE: &str = "access-logs";

/// A bucket with access logs.
#[derive(Clone, Debug)]
pub struct LoggedBucket {
    bucket: wire::Bucket,
    settings: Arc<BucketSettings>,
}

impl LoggedBucket {
    /// Returns whether a bucket with these settings has access logs.
    pub(crate) fn is_enabled(settings: &BucketSettings) -> bool {
        target(settings).is_some()
    }

    pub(crate) fn new(bucket: &wire::Bucket, settings: &Arc<BucketSettings>) -> Option<Self> {
        target(settings)?;
        Some(Self {
            bucket: bucket.clone(),
            settings: Arc::clone(settings),
        })
    }

    /// Returns the bucket of a request, if it has access logs.
    #[must_use]
    pub fn of(access: &BucketAccess) -> Option<Self> {
        Self::new(access.bucket(), access.settings())
    }

    /// Returns the row of the bucket.
    #[must_use]
    pub fn bucket(&self) -> &wire::Bucket {
        &self.bucket
    }

    /// Returns whether both have the same bucket at the same revision of its settings.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self.bucket.id == other.bucket.id && self.bucket.settings == other.bucket.settings
    }
}

fn target(settings: &BucketSettings) -> Option<&LogTarget> {
    settings.logging.as_ref()?.target.as_ref()
}

/// Returns the error for a target that is missing or belongs to another account. Callers cannot tell which.
fn refused(target: &LogTarget) -> S3Error {
    let refused = S3Error::new(Code::InvalidTargetBucketForLogging);
    refused.with("TargetBucket", target.bucket.as_str())
}

impl Service {
    /// Returns a bucket by name, if it has access logs. Most buckets have none, and cost nothing.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn logged_bucket(&self, name: &BucketName) -> Result<Option<LoggedBucket>, S3Error> {
        let name = &name.without_snapshot();
        // The decision on the access to the bucket has just read its settings.
        let known = self.last_settings_of(name);
        if known.is_none_or(|known| target(&known).is_none()) {
            return Ok(None);
        }
        let Some(bucket) = self.cached_bucket(name).await? else {
            return Ok(None);
        };
        let settings = self.settings(&bucket).await?;
        Ok(LoggedBucket::new(&bucket, &settings))
    }

    /// Checks the target of access logs before it is stored.
    ///
    /// # Errors
    /// `InvalidTargetBucketForLogging` if the target does not exist or belongs to another account;
    /// `AccessControlListNotSupported` and the other errors of target grants, if the target allows the delivery already;
    /// `ServiceUnavailable`.
    pub(crate) async fn check_logging(
        &self,
        access: &BucketAccess,
        logging: &BucketLogging,
    ) -> Result<(), S3Error> {
        let Some(target) = &logging.target else {
            return Ok(());
        };
        let source = access.bucket();
        let found = self.bucket(&BucketName::parse(&target.bucket)?).await?;
        if found.is_none_or(|found| found.owner != source.owner) {
            return Err(refused(target));
        }
        let now = Timestamp::from_millis(self.clock.wall());
        let (delivery, key) = match self.log_delivery(source, target, now).await {
            // As on AWS, the policy of the target may follow, because Terraform sends both at the same time. Gateways
            // write their first lines after a minute, and warn if the target does not let them in.
            Err(denied) if denied.code() == Code::AccessDenied => return Ok(()),
            delivery => delivery?,
        };
        let acl = acl(&delivery, target)?;
        let checked = self.requested_list(&delivery, &key, acl.as_ref()).await;
        checked.map(drop)
    }

    /// Authorizes the next log object of a bucket, and names it.
    async fn log_delivery(
        &self,
        source: &wire::Bucket,
        target: &LogTarget,
        event: Timestamp,
    ) -> Result<(BucketAccess, ObjectKey), S3Error> {
        let mut random = [0; 8];
        self.entropy.fill(&mut random);
        let key = target.key(&LogObject {
            account: &owner_of(source).to_string(),
            region: &self.region,
            bucket: &source.name,
            event,
            delivery: Timestamp::from_millis(self.clock.wall()),
            unique: &hex::encode_upper(random),
        });
        let (bucket, key) = (BucketName::parse(&target.bucket)?, ObjectKey::parse(key)?);
        let access =
            self.authorize_delivery(Writer::AccessLogs, source, &bucket, Writing::new(&key));
        let access = access.await?;
        // The target may have been deleted, and created again by another account.
        if access.bucket().owner == source.owner {
            Ok((access, key))
        } else {
            Err(refused(target))
        }
    }

    /// Writes lines of the access log of a bucket to a new object in its target bucket. `event` is a time on the day of
    /// the requests.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied` and `InvalidTargetBucketForLogging` if the target does not let the logs in any
    /// more, and those of the write.
    #[boxed]
    pub async fn write_log(
        &self,
        logged: &LoggedBucket,
        event: Timestamp,
        lines: Bytes,
    ) -> Result<(), S3Error> {
        let Some(target) = target(&logged.settings) else {
            return Ok(());
        };
        self.require_followed_clock().await?;
        let writing = async {
            let (access, key) = self.log_delivery(&logged.bucket, target, event).await?;
            let has_acls = self.has_acls(access.settings()).await?;
            let put = PutObject {
                acl: acl(&access, target)?.filter(|_| has_acls),
                ..plain(&key, "text/plain")
            };
            self.put_made(&access, put, lines).await
        };
        let cause = Cause::of_job(CAUSE, Arc::new(Writer::AccessLogs));
        origin::follow(&cause, writing).await.map(drop)
    }
}

/// Returns the access control list of a log object: full control of the owner, and the grants of the target.
///
/// # Errors
/// `InvalidArgument` for an unknown group.
fn acl(access: &BucketAccess, target: &LogTarget) -> Result<Option<RequestedAcl>, S3Error> {
    let owner = Grantee::Account(access.bucket().owner.clone());
    let full_control = RequestedGrant {
        grantee: RequestedGrantee::Named(owner),
        permission: Permission::FullControl,
    };
    let grants: Vec<_> = target.grants().map(requested).collect::<Result<_, _>>()?;
    Ok((!grants.is_empty()).then(|| RequestedAcl::Explicit {
        owner: None,
        grants: [full_control].into_iter().chain(grants).collect(),
    }))
}

fn requested(grant: &LogGrant) -> Result<RequestedGrant, S3Error> {
    let grantee = match (grant.id(), grant.uri()) {
        (Some(id), _) => RequestedGrantee::Named(Grantee::Account(id.to_owned())),
        (None, Some(uri)) => {
            let group = Grantee::group(uri);
            let unknown = || S3Error::argument("TargetGrants/URI", uri, "Invalid group uri");
            RequestedGrantee::Named(group.ok_or_else(unknown)?)
        }
        (None, None) => RequestedGrantee::Email(grant.email().unwrap_or_default().to_owned()),
    };
    let permission = Permission::parse(&grant.permission);
    Ok(RequestedGrant {
        grantee,
        permission: permission.ok_or_else(|| S3Error::new(Code::MalformedXML))?,
    })
}
