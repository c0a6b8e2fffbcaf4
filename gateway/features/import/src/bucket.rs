//! Creates the bucket of an import, and takes over the settings of the other one.
//!
//! The encryption comes before the objects, so that it applies to them. The other settings follow after the objects, so
//! that no lifecycle rule deletes versions and no default retention locks them while they arrive. A setting that the
//! bucket has already stays as it is.

use bytes::Bytes;
use cairn_identity::Origin;
use cairn_job_runner::Failure;
use cairn_jobs::Notifications;
use cairn_remote::s3::Store;
use cairn_s3::api::{bucket_setting, object_lock};
use cairn_s3::settings::{ImportSource, Kind, Notification, NotificationRule, Setting};
use cairn_s3::{BucketName, Code, S3Error};
use cairn_service::Service;
use cairn_service::access::{BucketAction, BucketPermit, BucketRequest};
use cairn_service::buckets::CreateBucket;
use cairn_service::usage::{Holder, Quota, UsageError};
use cairn_wire::metadata::Versioning;
use http::HeaderMap;
use serde::{Deserialize, Serialize};

use super::takeover::is_taken_over;
use super::{Cursor, Import, Specification, encryption, may_pass, plan, uploads};

/// What an import does to a bucket, besides enabling its versioning.
const ACTIONS: [BucketAction; 3] = [
    BucketAction::PutBucketObjectLockConfiguration,
    BucketAction::PutBucketPolicy,
    BucketAction::PutBucketCors,
];

/// The settings that belong to one store: access control lists and inventories name its accounts, and replication rules
/// its targets.
const LEFT: [Kind; 5] = [
    Kind::BucketAcl,
    Kind::DefaultStorageClass,
    Kind::Inventories,
    Kind::ImportSource,
    Kind::Replication,
];

/// The settings that a takeover has applied before the first request. They are not applied again at the end, when clients may
/// have removed them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Early {
    /// Those in [`EARLY`].
    #[default]
    Basic,
    /// Also the lifecycle rules, to which clients may add their own rules.
    WithLifecycle,
    /// The same settings, which the first step of the job applies, because the bucket was removed after its takeover.
    InFirstStep,
}

const EARLY: [Kind; 3] = [Kind::BucketEncryption, Kind::BucketPolicy, Kind::Tagging];

impl Early {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    fn contains(self, kind: Kind) -> bool {
        EARLY.contains(&kind) || (self != Self::Basic && kind == Kind::Lifecycle)
    }
}

/// The bucket of an import.
#[derive(Clone, Copy)]
pub(super) struct Bucket<'a> {
    pub(super) service: &'a Service,
    pub(super) origin: &'a Origin,
    /// The name of the job.
    pub(super) job: &'a str,
    pub(super) store: &'a Store,
    /// The name in the other store.
    pub(super) from: &'a str,
    pub(super) to: &'a BucketName,
    /// Whether this gateway serves websites.
    pub(super) serves_websites: bool,
    /// The targets of notifications that this gateway has.
    pub(super) notifications: &'a Notifications,
    /// Whether applications use the bucket during the import.
    pub(super) is_live: bool,
    /// Whether [`Bucket::take_over`] takes the place of [`Bucket::begin`].
    pub(super) is_takeover: bool,
    pub(super) early: Early,
}

/// Returns whether the versioning of a bucket in another store is enabled or suspended.
pub(super) fn versioning(document: &[u8]) -> Versioning {
    let text = String::from_utf8_lossy(document);
    let has = |status: &str| text.contains(&format!("<Status>{status}</Status>"));
    match (has("Enabled"), has("Suspended")) {
        (true, _) => Versioning::Enabled,
        (false, true) => Versioning::Suspended,
        (false, false) => Versioning::None,
    }
}

/// Returns whether a document is the wanted setting. Some stores answer with a listing if they do not know a setting, or
/// with elements that are all empty if the bucket does not have it.
pub(super) fn is_setting(kind: Kind, document: &[u8]) -> bool {
    let text = String::from_utf8_lossy(document);
    if kind == Kind::BucketPolicy {
        return text.trim_start().starts_with('{');
    }
    let mut contents = text.split('<').filter_map(|tag| tag.split_once('>'));
    let has_content = contents.any(|(_, content)| !content.trim().is_empty());
    has_content && text.contains(&format!("<{}", kind.root()))
}

/// Returns a policy in which the resources belong to the bucket `to` instead of `from`.
pub(super) fn renamed(policy: &Bytes, from: &str, to: &str) -> Bytes {
    let mut text = String::from_utf8_lossy(policy).into_owned();
    for end in ["/", "\""] {
        let resource = |bucket| format!("arn:aws:s3:::{bucket}{end}");
        text = text.replace(&resource(from), &resource(to));
    }
    text.into()
}

/// Removes the link of a cancelled live import, so that the bucket knows its past from now on.
pub(super) async fn unlink_cancelled(
    service: &Service,
    origin: &Origin,
    name: &BucketName,
) -> Result<(), S3Error> {
    let request = BucketRequest::new(origin, name);
    let access = service
        .authorize(&request, BucketAction::PutBucketVersioning)
        .await?;
    if service.unfinished_import(access.bucket()).await?.is_none() {
        service.delete_setting(&access, Kind::ImportSource).await?;
    }
    Ok(())
}

impl Import {
    /// Refuses to suspend versioning during an import, because a version in transit would replace the null version.
    ///
    /// # Errors
    /// `InvalidBucketState`, `ServiceUnavailable`.
    pub async fn check_suspension(service: &Service, access: &BucketPermit) -> Result<(), S3Error> {
        let bucket = access.bucket();
        let source = access.settings().import_source.as_ref();
        if source.is_some_and(ImportSource::has_versions) {
            service
                .require_imported(bucket, "suspended versioning")
                .await?;
        }
        for (job, specification) in cairn_job_runner::unsettled_of_kind(service, "import").await? {
            let lacks_versions =
                source.is_some_and(|source| source.job == job && !source.has_versions());
            if bucket.versioning() == Versioning::Enabled
                && !lacks_versions
                && Specification::stored(&specification)?.to == bucket.name
            {
                let message = format!(
                    "The bucket is being imported, so suspended versioning could lose versions. Wait until the job {job} has stopped."
                );
                return Err(S3Error::because(Code::InvalidBucketState, message));
            }
        }
        Ok(())
    }
}

impl Bucket<'_> {
    /// Creates the bucket unless it exists. It keeps versions if the other one does or did. Returns the cursor of the
    /// first step.
    ///
    /// # Errors
    /// Those of the other store, and those of the service.
    pub(super) async fn begin(&self, prefix: &str) -> Result<Cursor, S3Error> {
        let service = self.service;
        let has_versions = self.has_versions().await?;
        self.create().await?;
        let access = self.access().await?;
        let kept_versions = access.bucket().versioning() == Versioning::Enabled;
        // In a live import, delete markers show what was deleted here.
        if has_versions || self.is_live {
            service.put_versioning(&access, Versioning::Enabled).await?;
        }
        if prefix.is_empty() {
            match self.setting(Kind::BucketEncryption).await {
                Err(error) if may_pass(&error) => return Err(error),
                // It is tried again after the objects, and listed if it fails again.
                _ => {}
            }
        }
        self.link_old_store(has_versions).await?;
        Ok(Cursor {
            kept_versions,
            ..Cursor::new(has_versions)
        })
    }

    async fn create(&self) -> Result<(), S3Error> {
        let service = self.service;
        if service.bucket(self.to).await?.is_none() {
            let create = CreateBucket {
                name: self.to,
                location: None,
                signed_region: None,
                object_ownership: None,
                acl: None,
                tags: None,
                object_lock: self.lock().await?.is_some(),
            };
            service.create_bucket(self.origin, create).await?;
        }
        Ok(())
    }

    /// Makes the requests during a live import ask the other store.
    pub(super) async fn link_old_store(&self, has_versions: bool) -> Result<(), S3Error> {
        if self.is_live {
            let access = self.access().await?;
            let source = ImportSource::new(self.job, has_versions);
            let source = Setting::ImportSource(source);
            self.service.put_setting(&access, &source).await?;
        }
        Ok(())
    }

    /// Returns whether the end of another import has removed the link of this live import.
    pub(super) async fn is_unlinked(&self) -> Result<bool, S3Error> {
        if self.is_live
            && let Some(bucket) = self.service.bucket(self.to).await?
        {
            return Ok(self.service.unfinished_import(&bucket).await?.is_none());
        }
        Ok(false)
    }

    /// Creates the bucket with all settings that decide on access or protect new objects.
    pub(super) async fn take_over(&self) -> Result<Early, S3Error> {
        self.create().await?;
        let has_versions = self.has_versions().await?;
        if has_versions || self.is_live {
            // Suspended versioning has delete markers too, but frees the space of deleted and overwritten objects.
            let versioning = if has_versions {
                Versioning::Enabled
            } else {
                Versioning::Suspended
            };
            self.service
                .put_versioning(&self.access().await?, versioning)
                .await?;
        }
        self.retention().await?;
        self.link_old_store(has_versions).await?;
        for kind in EARLY {
            match self.setting(kind).await {
                Ok(()) => {}
                Err(error) if may_pass(&error) || kind == Kind::BucketEncryption => {
                    return Err(error);
                }
                // MinIO's bucket policies only admit anonymous clients, so a missing policy opens nothing.
                Err(error) => {
                    tracing::warn!(bucket = self.from, setting = kind.parameter(), %error, "a bucket setting of MinIO was not imported")
                }
            }
        }
        if self.document("replication").await?.is_some() {
            tracing::warn!(
                bucket = self.from,
                "the replication rules of MinIO were not imported"
            );
        }
        match self.setting(Kind::Lifecycle).await {
            Ok(()) => Ok(Early::WithLifecycle),
            // The job tries again at its end, and lists the failure.
            Err(_) => Ok(Early::Basic),
        }
    }

    /// Returns the cursor with which the job of a takeover begins.
    pub(super) async fn first_cursor(&self) -> Result<Cursor, S3Error> {
        let has_versions = self.has_versions().await?;
        Ok(Cursor {
            // If such a bucket has versioning at the end, a client has enabled it.
            kept_versions: !has_versions,
            ..Cursor::new(has_versions)
        })
    }

    /// Returns the settings that the takeover of this bucket has applied. A later import from the volume must not bring them back either.
    fn applied_early(&self) -> Option<Early> {
        if self.is_takeover {
            return Some(self.early);
        }
        is_taken_over(self.store, self.from, self.to).then_some(Early::WithLifecycle)
    }

    /// Takes over the settings. Returns those that Cairn cannot take, with the reasons.
    async fn settings(&self, kept_versions: bool) -> Result<Vec<Failure>, S3Error> {
        let mut failures = Vec::new();
        let mut note = |parameter: &str, taken: Result<(), S3Error>| match taken {
            Err(error) if may_pass(&error) => Err(error),
            Err(error) => {
                failures.push(Failure {
                    bucket: self.to.as_str().to_owned(),
                    key: format!("?{parameter}"),
                    version_id: None,
                    error,
                });
                Ok(())
            }
            Ok(()) => Ok(()),
        };
        let applied = self.applied_early();
        for kind in Kind::ALL.iter().filter(|kind| !LEFT.contains(kind)) {
            if !applied.is_some_and(|early| early.contains(*kind)) {
                note(kind.parameter(), self.setting(*kind).await)?;
            }
        }
        if applied.is_none() {
            note("object-lock", self.retention().await)?;
        }
        if let Some(local) = self.store.local() {
            note("objects", local.check_complete(self.from).await)?;
        }
        note("quota", self.quota().await)?;
        note("versioning", self.excluded_prefixes().await)?;
        if !kept_versions {
            note("versioning", self.suspend().await)?;
        }
        Ok(failures)
    }

    async fn access(&self) -> Result<BucketPermit, S3Error> {
        let service = self.service;
        let request = BucketRequest::new(self.origin, self.to);
        let permit = service
            .authorize(&request, BucketAction::PutBucketVersioning)
            .await?;
        for action in ACTIONS {
            service.permit_bucket(&permit, action.into()).await?;
        }
        Ok(permit)
    }

    async fn document(&self, parameter: &str) -> Result<Option<Bytes>, S3Error> {
        self.store.setting(self.from, parameter).await
    }

    /// Returns whether the other bucket keeps or has kept versions.
    pub(super) async fn has_versions(&self) -> Result<bool, S3Error> {
        Ok(self.versioning().await? != Versioning::None)
    }

    async fn versioning(&self) -> Result<Versioning, S3Error> {
        let document = self.document("versioning").await?;
        Ok(versioning(&document.unwrap_or_default()))
    }

    /// Reads the configuration of the object lock, if the other bucket has one.
    async fn lock(&self) -> Result<Option<Bytes>, S3Error> {
        let document = self.document("object-lock").await?;
        let is_lock = |document: &Bytes| {
            let text = String::from_utf8_lossy(document);
            text.contains("<ObjectLockEnabled>Enabled</ObjectLockEnabled>")
        };
        Ok(document.filter(is_lock))
    }

    async fn setting(&self, kind: Kind) -> Result<(), S3Error> {
        let access = self.access().await?;
        let here = access.settings().get(kind);
        if here.is_some() && kind != Kind::Notification {
            return Ok(());
        }
        let document = self.document(kind.parameter()).await?;
        let Some(document) = document.filter(|document| is_setting(kind, document)) else {
            return Ok(());
        };
        let document = match kind {
            Kind::BucketPolicy => renamed(&document, self.from, self.to.as_str()),
            _ => document,
        };
        let head = plan::request(&HeaderMap::new(), 0)?;
        let setting = bucket_setting::parse(kind, &head, &document)?;
        if let Some(key) = encryption::of_parsed(&setting) {
            // Without the key, nothing could be written to the bucket.
            encryption::check_key(self.service, &key).await?;
        }
        match setting {
            Setting::Notification(rules) => self.notify(&access, here, rules).await,
            Setting::Website(_) if !self.serves_websites => {
                let message = "This gateway serves no websites. Start it with --website-domain.";
                Err(S3Error::because(Code::NotImplemented, message))
            }
            setting => self.service.put_setting(&access, &setting).await,
        }
    }

    /// Takes over the rules for notifications whose targets this gateway has under the same name and with the same type.
    /// The others stay in the list of failures until it has their targets.
    async fn notify(
        &self,
        access: &BucketPermit,
        here: Option<Setting>,
        there: Notification,
    ) -> Result<(), S3Error> {
        let here = match here {
            Some(Setting::Notification(here)) => here,
            _ => Notification::default(),
        };
        let is_imported = |rule: &NotificationRule| there.rules().any(|one| one.id() == rule.id());
        if !here.rules().all(is_imported) {
            if self.is_takeover && there.rules().next().is_some() {
                let message = "A client has set other rules during the import, so MinIO's rules were not imported.";
                return Err(S3Error::because(Code::InvalidBucketState, message));
            }
            return Ok(());
        }
        let (service, targets) = (self.service, self.notifications);
        let all = there.rules().count();
        let rules = there.with_targets(|arn| targets.find(arn));
        let found = rules.rules().count();
        if found > here.rules().count() {
            // Test messages are not waited for. An event counts from the moment in which its target is known.
            let (bucket, request) = (self.to.as_str(), self.job);
            let checked = targets.check(service, &rules, bucket, request, true);
            checked.await?;
            let setting = Setting::Notification(rules);
            service.put_setting(access, &setting).await?;
        }
        if found == all {
            return Ok(());
        }
        let message = format!(
            "{} of {all} rules have targets that this gateway does not have. Start it with --notify, with the same names and \
             types, and import again.",
            all - found
        );
        Err(S3Error::because(Code::NotImplemented, message))
    }

    /// Takes over the quota of a bucket of MinIO.
    async fn quota(&self) -> Result<(), S3Error> {
        let Some(bytes) = self.store.quota(self.from).await? else {
            return Ok(());
        };
        let service = self.service;
        let of_usage = |error| match error {
            UsageError::Other(error) => error,
            UsageError::NoSuchAccount => S3Error::new(Code::NoSuchBucket),
        };
        let access = self.access().await?;
        let usage = service.bucket_usage(&access).await?;
        if usage.quota != Quota::default() {
            return Ok(());
        }
        let quota = Quota {
            bytes: Some(bytes),
            versions: None,
        };
        let set = service.set_quota(Holder::Bucket(self.to), quota);
        set.await.map(drop).map_err(of_usage)
    }

    /// Lists the prefixes for which MinIO keeps no versions. Cairn keeps them for the whole bucket.
    async fn excluded_prefixes(&self) -> Result<(), S3Error> {
        let document = self.document("versioning").await?.unwrap_or_default();
        if String::from_utf8_lossy(&document).contains("<ExcludedPrefixes>") {
            let message = "The old bucket keeps no versions of some prefixes. Here it does. A lifecycle rule can \
                               delete old versions.";
            Err(S3Error::because(Code::NotImplemented, message))
        } else {
            Ok(())
        }
    }

    /// Takes over the default retention.
    async fn retention(&self) -> Result<(), S3Error> {
        let Some(document) = self.lock().await? else {
            return Ok(());
        };
        let default = object_lock::parse_configuration(&document)?;
        let access = self.access().await?;
        match access.bucket().default_retention {
            None if default.is_some() => {
                let service = self.service;
                service.put_lock_configuration(&access, default).await
            }
            _ => Ok(()),
        }
    }

    /// Suspends the versioning if it is suspended in the other store, or if only the live import needed it.
    async fn suspend(&self) -> Result<(), S3Error> {
        let access = self.access().await?;
        let is_suspended = match self.versioning().await? {
            Versioning::Suspended => true,
            Versioning::None => self.is_live,
            Versioning::Enabled => false,
        };
        if is_suspended && !access.bucket().object_lock {
            let service = self.service;
            service.put_versioning(&access, Versioning::Suspended).await
        } else {
            Ok(())
        }
    }

    /// Ends the import after all objects were transferred. `kept_versions` is whether the versioning was enabled before
    /// the import. Returns the settings that Cairn cannot take.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(super) async fn finish(
        &self,
        prefix: &str,
        kept_versions: bool,
    ) -> Result<Vec<Failure>, S3Error> {
        let (service, origin) = (self.service, self.origin);
        uploads::abort(service, origin, self.to, prefix).await?;
        // With a prefix, only some objects are wanted.
        let failures = if prefix.is_empty() {
            self.settings(kept_versions).await?
        } else {
            Vec::new()
        };
        if self.is_live {
            self.leave_old_store().await?;
        }
        Ok(failures)
    }

    /// Ends a live import: requests do not ask the other store any more.
    async fn leave_old_store(&self) -> Result<(), S3Error> {
        let access = self.access().await?;
        let service = self.service;
        service.delete_setting(&access, Kind::ImportSource).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versioning_is_recognized_in_spite_of_other_elements() {
        let document = |status: &str| {
            format!(
                "<VersioningConfiguration>{status}<MfaDelete>Enabled</MfaDelete></VersioningConfiguration>"
            )
        };
        for (status, expected) in [
            ("<Status>Enabled</Status>", Versioning::Enabled),
            ("<Status>Suspended</Status>", Versioning::Suspended),
            ("", Versioning::None),
        ] {
            assert_eq!(versioning(document(status).as_bytes()), expected);
        }
    }

    #[test]
    fn a_policy_names_the_new_bucket() {
        let policy = |bucket| {
            format!(
                r#"{{"Resource":["arn:aws:s3:::{bucket}","arn:aws:s3:::{bucket}/*","arn:aws:s3:::old-2/*"]}}"#
            )
        };
        let renamed = renamed(&policy("old").into(), "old", "new");
        assert_eq!(renamed, policy("new"));
    }

    #[test]
    fn a_listing_is_no_setting() {
        let listing = b"<ListBucketResult><Name>a</Name></ListBucketResult>";
        assert!(Kind::ALL.iter().all(|kind| !is_setting(*kind, listing)));
        let cors = b"<?xml?><CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod>";
        assert!(is_setting(Kind::Cors, cors));
        let empty = b"<OwnershipControls><Rule><ObjectOwnership></ObjectOwnership></Rule></OwnershipControls>\n";
        assert!(!is_setting(Kind::OwnershipControls, empty));
        assert!(is_setting(Kind::BucketPolicy, b" {\"Version\": 1}"));
    }
}
