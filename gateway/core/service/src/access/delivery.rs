//! Decides whether S3 itself may write an object into the bucket of a user.
//!
//! Access logs and inventories are written without a request. As on AWS, the policy of the target bucket must allow them
//! to the service that writes them, or its access control list must allow access logs to the group `LogDelivery`.
//! The objects belong to the owner of the bucket.

use std::borrow::Cow;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::origin::Principal;
use cairn_identity::{Identity, Origin, User, owner_of};
use cairn_model::DomainId;
use cairn_objects::{BucketName, Code, S3Error, Timestamp};
use cairn_policy::{Account, Context, Key, Plain};
use cairn_wire::metadata as wire;

use super::{BucketAccess, Entry, Intent, Opened, StoreAccess, Writing};
use crate::Service;
use crate::settings::BucketSettings;

/// A service of S3 that writes objects for itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Writer {
    /// Writes access logs.
    AccessLogs,
    /// Writes the reports of inventories.
    Inventories,
    /// Writes the logs of receipts.
    Receipts,
}

impl Writer {
    /// Returns the name of the service in policies.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::AccessLogs => "logging.s3.amazonaws.com",
            Self::Inventories => "s3.amazonaws.com",
            Self::Receipts => "cairn",
        }
    }
}

impl Principal for Writer {
    fn arn(&self) -> String {
        self.name().to_owned()
    }
}

/// The values of the condition keys about the service and the time.
#[derive(Debug)]
struct Circumstances {
    writer: Writer,
    /// The ARN of the bucket that the object is about, and the account that owns it.
    source: String,
    source_account: Account,
    /// The account that owns the target bucket.
    owner: Account,
    now: Timestamp,
}

impl Context for Circumstances {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let Key::Plain(key) = key else {
            return None;
        };
        let value = match key {
            Plain::SourceArn => Cow::Borrowed(self.source.as_str()),
            Plain::SourceAccount => self.source_account.to_string().into(),
            Plain::ResourceAccount | Plain::S3ResourceAccount => self.owner.to_string().into(),
            Plain::PrincipalServiceName => self.writer.name().into(),
            // No network is involved, so the connection counts as secure.
            Plain::PrincipalIsAwsService | Plain::SecureTransport => "true".into(),
            Plain::ViaAwsService => "false".into(),
            Plain::CurrentTime => self.now.to_iso8601().into(),
            Plain::EpochTime => self.now.seconds().to_string().into(),
            _ => return None,
        };
        (index == 0).then_some(value)
    }
}

impl Service {
    /// Checks that a service of S3 may write an object about the bucket `source`. Decisions with the returned access
    /// are about the service, and its objects belong to the owner of the target bucket.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied` and `ServiceUnavailable`.
    pub(crate) async fn authorize_delivery(
        &self,
        writer: Writer,
        source: &wire::Bucket,
        target: &BucketName,
        writing: Writing<'_>,
    ) -> Result<BucketAccess, S3Error> {
        let name = target.as_str();
        let missing = || S3Error::new(Code::NoSuchBucket).with("BucketName", name);
        let bucket = self.bucket(target).await?.ok_or_else(missing)?;
        let settings = self.settings(&bucket).await?;
        let owner = owner_of(&bucket);
        let circumstances = Arc::new(Circumstances {
            writer,
            source: format!("arn:aws:s3:::{}", source.name),
            source_account: owner_of(source),
            owner,
            now: Timestamp::from_millis(self.clock.wall()),
        });
        let access = of_owner(bucket, settings, circumstances);
        self.check(&access, Intent::Write(writing)).await?;
        Ok(access)
    }

    /// Returns the access with which the store keeps a log of receipts in a bucket of the account that has asked for it.
    /// No policy applies, so that one can deny all writes of users.
    ///
    /// # Errors
    /// `NoSuchBucket`, also for a bucket of another account, and `ServiceUnavailable`.
    #[boxed]
    pub async fn access_for_receipts(
        &self,
        target: &BucketName,
        owner: &str,
    ) -> Result<StoreAccess, S3Error> {
        let found = self
            .bucket(target)
            .await?
            .filter(|found| found.owner == owner);
        let missing = || S3Error::new(Code::NoSuchBucket).with("BucketName", target.as_str());
        let bucket = found.ok_or_else(missing)?;
        let settings = self.settings(&bucket).await?;
        let circumstances = Arc::new(Circumstances {
            writer: Writer::Receipts,
            source: String::new(),
            source_account: owner_of(&bucket),
            owner: owner_of(&bucket),
            now: Timestamp::from_millis(self.clock.wall()),
        });
        Ok(of_owner(bucket, settings, circumstances).for_store())
    }
}

/// Returns the access of a service that writes for the root user of the account that owns a bucket.
fn of_owner(
    bucket: wire::Bucket,
    settings: Arc<BucketSettings>,
    circumstances: Arc<Circumstances>,
) -> BucketAccess {
    let user = User {
        id: bucket.owner.clone(),
        number: bucket.owner_number,
        domain: DomainId(bucket.domain),
        identity: Identity::Root,
        ..User::anonymous()
    };
    let opened = Opened {
        service: Some(circumstances.writer),
        origin: Origin {
            user: Arc::new(user),
            conditions: circumstances,
        },
        settings,
        bucket,
        snapshot: None,
        names_owner: false,
    };
    BucketAccess {
        opened: Arc::new(opened),
        entry: Entry::Other,
        is_current: true,
        if_incomplete: crate::past::IfIncomplete::Fail,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_can_tell_the_account_of_the_source_from_that_of_the_target() {
        let circumstances = Circumstances {
            writer: Writer::AccessLogs,
            source: "arn:aws:s3:::photos".to_owned(),
            source_account: Account::parse("000000000002").unwrap(),
            owner: Account::parse("000000000003").unwrap(),
            now: Timestamp::from_millis(1_893_456_005_000),
        };
        for (name, expected) in [
            ("aws:SourceAccount", Some("000000000002")),
            ("aws:ResourceAccount", Some("000000000003")),
            ("aws:PrincipalServiceName", Some("logging.s3.amazonaws.com")),
            ("aws:PrincipalIsAWSService", Some("true")),
            ("aws:SecureTransport", Some("true")),
            ("aws:EpochTime", Some("1893456005")),
            ("aws:SourceIp", None),
            ("aws:PrincipalTag/team", None),
        ] {
            let key = Key::parse(name).unwrap();
            assert_eq!(circumstances.value(&key, 0).as_deref(), expected, "{name}");
            assert_eq!(circumstances.value(&key, 1), None, "{name}");
        }
    }
}
