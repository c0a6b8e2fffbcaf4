//! The settings of buckets.
//!
//! The row of a bucket has the revision of its settings. A gateway remembers the settings that it has
//! read, and the metadata sends them again only if the revision has changed. A bucket without settings
//! has no revision and costs nothing.
//!
//! A stored setting takes effect. One that would have no effect is refused.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_identity::tuning::CACHED_ROWS;
use cairn_objects::lifecycle::Rules;
use cairn_objects::settings::{
    BucketEncryption, BucketLogging, DefaultStorageClass, Kind, Lifecycle, Notification,
    OwnershipControls, Setting, Settings,
};
use cairn_objects::{BucketName, Code, S3Error};
use cairn_policy::{Place, Policy, PublicAccessBlock};
use cairn_sites::settings::SHARED_REPLICATION;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;

use crate::buckets::ownership;
use crate::replication::RuleScope;
use crate::{BucketAccess, BucketPermit, Service, tuning};

/// The settings of a bucket, prepared for requests.
#[derive(Debug, Default)]
pub struct BucketSettings {
    settings: Settings,
    /// The bucket policy.
    pub(crate) policy: Option<Policy>,
    /// What the lifecycle rules do.
    pub rules: Rules,
    /// Whether a setting cannot be read. The policy then denies everything.
    is_unreadable: bool,
    /// Whether CORS rules are stored, even if they cannot be read.
    pub has_cors_rules: bool,
}

/// Returns the policy that stands for a setting that cannot be read, because this setting may deny
/// what the others allow. The `Sid` tells users of the owner's account why they are denied.
fn deny_all(bucket: &str) -> Result<Policy, S3Error> {
    let text = format!(
        r#"{{"Statement": {{
            "Sid": "a setting of the bucket cannot be read", "Effect": "Deny", "Principal": "*", "Action": "s3:*",
            "Resource": ["arn:aws:s3:::{bucket}", "arn:aws:s3:::{bucket}/*"]
        }}}}"#
    );
    Policy::parse(&text, Place::Bucket(bucket)).map_err(|fault| {
        tracing::error!(%fault, "the policy that denies everything cannot be read");
        S3Error::new(Code::InternalError)
    })
}

impl Deref for BucketSettings {
    type Target = Settings;

    fn deref(&self) -> &Settings {
        &self.settings
    }
}

impl BucketSettings {
    /// Returns what the bucket blocks.
    #[must_use]
    pub fn blocked(&self) -> PublicAccessBlock {
        let block = self.settings.public_access_block.as_ref();
        block.map_or_else(PublicAccessBlock::default, |block| {
            let is_on = |flag: &str| flag == "true";
            PublicAccessBlock {
                block_public_acls: is_on(&block.block_acls),
                ignore_public_acls: is_on(&block.ignore_acls),
                block_public_policy: is_on(&block.block_policy),
                restrict_public_buckets: is_on(&block.restrict),
            }
        })
    }

    /// Returns whether a setting cannot be read.
    #[must_use]
    pub fn is_unreadable(&self) -> bool {
        self.is_unreadable
    }

    /// Returns the bucket policy and its stored text.
    #[must_use]
    pub fn policy_with_text(&self) -> Option<(&Policy, &str)> {
        Some((self.policy.as_ref()?, &self.settings.policy.as_ref()?.text))
    }

    /// Returns whether the bucket policy gives access to the public.
    #[must_use]
    pub fn has_public_policy(&self) -> bool {
        self.policy.as_ref().is_some_and(Policy::is_public)
    }
}

/// The settings of a bucket at one revision.
#[derive(Clone, Debug)]
struct Known {
    revision: Bytes,
    settings: Arc<BucketSettings>,
    /// The length of the stored documents.
    length: usize,
}

/// The settings that this gateway has read, by the names of their buckets. A revision never returns,
/// so they cannot be mistaken for those of a later bucket with the same name.
#[derive(Debug, Default)]
pub(crate) struct KnownSettings {
    known: Mutex<BTreeMap<String, Known>>,
    /// The settings of a bucket that has none.
    none: Arc<BucketSettings>,
}

impl KnownSettings {
    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Known>> {
        lock(&self.known)
    }

    fn get(&self, name: &str) -> Option<Known> {
        self.all().get(name).cloned()
    }

    /// Returns the settings of a bucket if they are known at the revision in its row.
    pub(crate) fn of(&self, bucket: &wire::Bucket) -> Option<Arc<BucketSettings>> {
        if bucket.settings.is_empty() {
            return Some(Arc::clone(&self.none));
        }
        let all = self.all();
        let known = all.get(&bucket.name)?;
        (known.revision == bucket.settings).then(|| Arc::clone(&known.settings))
    }

    fn remove(&self, name: &str) {
        self.all().remove(name);
    }

    fn put(&self, name: &str, known: Known) {
        let mut all = self.all();
        all.remove(name);
        let length: usize = all.values().map(|known| known.length).sum();
        let is_full = length + known.length > tuning::KNOWN_SETTINGS_LEN;
        if is_full || all.len() >= CACHED_ROWS {
            all.clear();
        }
        all.insert(name.to_owned(), known);
    }
}

impl Service {
    /// Returns the settings of a bucket from the row that was read for this request.
    ///
    /// # Errors
    /// `NoSuchBucket` if the bucket was deleted in the meantime, and `ServiceUnavailable`.
    #[boxed]
    pub async fn settings(&self, bucket: &wire::Bucket) -> Result<Arc<BucketSettings>, S3Error> {
        let name = bucket.name.as_str();
        match self.settings.of(bucket) {
            Some(settings) => Ok(settings),
            // Boxed, because requests rarely take this path and would all reserve the memory for it.
            None => Box::pin(self.read_settings(name)).await?.ok_or_else(|| {
                let error = S3Error::new(Code::NoSuchBucket);
                error.with("BucketName", name)
            }),
        }
    }

    /// Returns the current settings of a bucket, or `None` if there is no such bucket.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn settings_of(
        &self,
        name: &BucketName,
    ) -> Result<Option<Arc<BucketSettings>>, S3Error> {
        self.read_settings(name.as_str()).await
    }

    /// Returns the settings that this gateway has read last, for a time without metadata.
    pub fn last_settings_of(&self, name: &BucketName) -> Option<Arc<BucketSettings>> {
        self.settings.get(name.as_str()).map(|known| known.settings)
    }

    async fn read_settings(&self, name: &str) -> Result<Option<Arc<BucketSettings>>, S3Error> {
        let known = self.settings.get(name);
        let revision = known.as_ref().map(|known| known.revision.clone());
        let query = wire::GetBucket {
            name: name.to_owned(),
            known_settings: Some(revision.unwrap_or_default()),
        };
        let mut answer = self.path.metadata.bucket(query).await?;
        let Some(bucket) = answer.buckets.pop() else {
            self.settings.remove(name);
            return Ok(None);
        };
        if bucket.settings.is_empty() {
            self.settings.remove(name);
            return Ok(Some(Arc::clone(&self.settings.none)));
        }
        if let Some(known) = known.filter(|known| known.revision == bucket.settings) {
            return Ok(Some(known.settings));
        }
        let settings = Arc::new(parse(name, &answer.settings)?);
        let known = Known {
            revision: bucket.settings,
            settings: Arc::clone(&settings),
            length: answer.settings.iter().map(|row| row.document.len()).sum(),
        };
        self.settings.put(name, known);
        Ok(Some(settings))
    }

    /// Returns a setting of a bucket.
    ///
    /// # Errors
    /// The error that S3 has for a missing setting, and `ServiceUnavailable`.
    #[boxed]
    pub async fn setting(&self, access: &BucketAccess, kind: Kind) -> Result<Setting, S3Error> {
        if let Some(setting) = access.settings().get(kind)
            && !is_deleted(&setting)
        {
            return Ok(match setting {
                Setting::BucketEncryption(encryption) => {
                    Setting::BucketEncryption(encryption.with_flag())
                }
                setting => setting,
            });
        }
        let default = match kind {
            Kind::OwnershipControls if access.settings().ownership_controls.is_some() => None,
            Kind::OwnershipControls => {
                let controls = self.default_controls().await?;
                controls.map(Setting::OwnershipControls)
            }
            Kind::Notification => Some(Setting::Notification(Notification::default())),
            Kind::BucketLogging => Some(Setting::BucketLogging(BucketLogging::default())),
            Kind::DefaultStorageClass => {
                Some(Setting::DefaultStorageClass(DefaultStorageClass::default()))
            }
            Kind::BucketEncryption => {
                let applies = self.do_all_sites_encrypt(access.bucket()).await?;
                applies.then(|| Setting::BucketEncryption(BucketEncryption::of_s3().with_flag()))
            }
            _ => None,
        };
        default.ok_or_else(|| {
            let error = S3Error::new(kind.missing());
            error.with("BucketName", access.bucket().name.as_str())
        })
    }

    /// Stores a setting of a bucket.
    ///
    /// # Errors
    /// `InvalidBucketAclWithObjectOwnership`, `MalformedPolicy`, `InvalidTargetBucketForLogging`, `AccessDenied`,
    /// `NoSuchBucket`, `ServiceUnavailable`.
    #[boxed]
    pub async fn put_setting(
        &self,
        access: &BucketPermit,
        setting: &Setting,
    ) -> Result<(), S3Error> {
        let mut setting = setting.clone();
        if let Setting::BucketPolicy(policy) = &mut setting {
            policy.text = cairn_policy::normalise_policy(&policy.text);
        }
        let setting = &setting;
        match setting {
            Setting::OwnershipControls(controls) => ownership::check_controls(access, controls)?,
            Setting::BucketPolicy(policy) => check_policy(access, &policy.text)?,
            Setting::Replication(rules) => {
                return self
                    .put_replication(access, Some(rules), RuleScope::ThisSite)
                    .await;
            }
            Setting::Lifecycle(lifecycle) => self.check_lifecycle(lifecycle).await?,
            Setting::DefaultStorageClass(default) => self.check_default_class(default).await?,
            Setting::BucketLogging(logging) => self.check_logging(access, logging).await?,
            _ => {}
        }
        let command = Command::PutBucketSetting(wire::PutBucketSetting {
            bucket: access.bucket().id,
            setting: Some(to_row(setting)?),
            settings: None,
            origin: None,
        });
        self.change_settings(access, command).await
    }

    /// Deletes a setting of a bucket.
    ///
    /// # Errors
    /// `NoSuchBucket`, `ServiceUnavailable`.
    #[boxed]
    pub async fn delete_setting(&self, access: &BucketPermit, kind: Kind) -> Result<(), S3Error> {
        // A bucket that stores no controls has those of the cluster, so their deletion is stored.
        if kind == Kind::OwnershipControls {
            let deleted = Setting::OwnershipControls(OwnershipControls::deleted());
            return if access.settings().get(kind).as_ref() == Some(&deleted) {
                Ok(())
            } else {
                self.put_setting(access, &deleted).await
            };
        }
        // Without a revision there is nothing to delete.
        if access.bucket().settings.is_empty() {
            return Ok(());
        }
        if kind == Kind::Replication {
            return self
                .put_replication(access, None, RuleScope::ThisSite)
                .await;
        }
        let command = Command::DeleteBucketSetting(wire::DeleteBucketSetting {
            bucket: access.bucket().id,
            kind: kind.number(),
            origin: None,
        });
        self.change_settings(access, command).await
    }

    /// Sends a command that gives a bucket another revision of its settings.
    ///
    /// # Errors
    /// Those of the commit.
    pub(crate) async fn change_settings(
        &self,
        access: &BucketAccess,
        command: Command,
    ) -> Result<(), S3Error> {
        let name = access.bucket().name.as_str();
        let outcome = self.enter().await?.propose(command).await;
        // The cached row has the old revision.
        self.buckets.remove(name);
        match outcome {
            Ok(_) => Ok(()),
            Err(refused) => Err(S3Error::from(refused).with("BucketName", name)),
        }
    }
}

/// Converts a setting to its stored form.
///
/// # Errors
/// `InternalError`.
pub fn to_row(setting: &Setting) -> Result<wire::BucketSetting, S3Error> {
    let json = setting.to_json().map_err(|error| {
        tracing::error!(%error, "a setting cannot be stored");
        S3Error::new(Code::InternalError)
    })?;
    Ok(wire::BucketSetting {
        kind: setting.kind().number(),
        document: json.to_string().into(),
    })
}

/// Returns whether a setting stands for one that was deleted. An empty list of tags is left when single tags are
/// removed.
fn is_deleted(setting: &Setting) -> bool {
    match setting {
        Setting::OwnershipControls(controls) => controls.are_deleted(),
        Setting::Tagging(tagging) => tagging.set.tags.is_empty(),
        _ => false,
    }
}

/// Checks a bucket policy before it is stored.
fn check_policy(access: &BucketAccess, text: &str) -> Result<(), S3Error> {
    let policy = Policy::parse_new(text, Place::Bucket(&access.bucket().name));
    let policy = policy
        .map_err(|fault| S3Error::because(Code::MalformedPolicy, fault.message().to_owned()))?;
    if access.settings().blocked().refuses_policy(&policy) {
        Err(S3Error::because(
            Code::AccessDenied,
            "The policy gives access to the public, and the setting BlockPublicPolicy of the bucket forbids this.",
        ))
    } else {
        Ok(())
    }
}

/// The settings that have no part in decisions on access.
const DECIDE_NOTHING: [Kind; 8] = [
    Kind::BucketLogging,
    Kind::Cors,
    Kind::Inventories,
    Kind::Notification,
    Kind::Lifecycle,
    Kind::DefaultStorageClass,
    Kind::ImportSource,
    Kind::Replication,
];

/// Reads stored settings. If one cannot be read, everything is denied, but the root user can replace
/// the setting. Missing CORS rules deny enough by themselves, and the others in [`DECIDE_NOTHING`] give access to
/// nobody.
pub(crate) fn parse(name: &str, rows: &[wire::BucketSetting]) -> Result<BucketSettings, S3Error> {
    let note = |error: &dyn std::fmt::Display| {
        tracing::error!(bucket = name, %error, "a setting of a bucket cannot be read: replace or delete it");
    };
    let (mut settings, mut is_unreadable) = (Settings::default(), false);
    for row in rows {
        let number = match row.kind {
            // The rules of this site come first, and apply instead of those that all sites have.
            SHARED_REPLICATION if settings.replication.is_some() => continue,
            SHARED_REPLICATION => Kind::Replication.number(),
            number => number,
        };
        if let Err(error) = settings.add(number, &row.document) {
            note(&error);
            let decides = |kind: &Kind| !DECIDE_NOTHING.contains(kind);
            let known = Kind::ALL.iter().find(|kind| kind.number() == number);
            is_unreadable |= known.is_none_or(decides);
        }
    }
    let stored = settings.policy.as_ref();
    let stored = stored.map(|policy| Policy::parse(&policy.text, Place::Bucket(name)));
    let mut policy = stored.transpose().unwrap_or_else(|fault| {
        note(&fault);
        is_unreadable = true;
        None
    });
    if is_unreadable {
        policy = Some(deny_all(name)?);
    }
    let rules = settings.lifecycle.as_ref().map(Lifecycle::rules);
    let rules = rules.transpose().unwrap_or_else(|error| {
        note(&error);
        None
    });
    Ok(BucketSettings {
        settings,
        policy,
        rules: rules.unwrap_or_default(),
        has_cors_rules: rows.iter().any(|row| row.kind == Kind::Cors.number()),
        is_unreadable,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remembered_settings_are_bounded() {
        let known = KnownSettings::default();
        let of = |length| Known {
            revision: Bytes::new(),
            settings: Arc::default(),
            length,
        };
        for number in 0..=CACHED_ROWS {
            known.put(&number.to_string(), of(1));
        }
        assert_eq!(known.all().len(), 1);
        known.put("long", of(tuning::KNOWN_SETTINGS_LEN - 1));
        assert_eq!(known.all().len(), 2);
        known.put("long", of(tuning::KNOWN_SETTINGS_LEN - 1));
        assert_eq!(known.all().len(), 2, "replaced");
        known.put("another", of(1));
        assert_eq!(known.all().len(), 1);
        known.remove("another");
        assert!(known.get("another").is_none());
    }
}
