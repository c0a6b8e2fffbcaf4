//! Reads the settings of a source bucket in the form that Cairn stores. The import and the comparison both use this form.

mod rules;

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_api::imports::{OmissionKind, OmissionState};
use cairn_api::usage::Quota;
use cairn_jobs::Notifications;
use cairn_objects::lock::DefaultRetention;
use cairn_policy::minio::PolicyDocument;
use cairn_remote::s3::{Ask, Listing, Store};
use cairn_s3::api::{bucket_setting, object_lock};
use cairn_s3::client::StoredVersion;
use cairn_s3::settings::{BucketPolicy, Kind, Setting};
use cairn_s3::{BucketName, Code, S3Error};
use cairn_service::access::BucketAction;
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata::Versioning;
use http::{HeaderMap, StatusCode};
use serde_json::Value;

use self::SettingKind::{Document, Retention};
use crate::omissions::SettingGap;
use crate::record::digest;
use crate::{may_pass, plan};

/// The query parameter and the header of each part of a version's lock.
const LOCK_PARTS: [(&str, &str); 2] = [
    ("retention", "x-amz-object-lock-mode"),
    ("legal-hold", "x-amz-object-lock-legal-hold"),
];

/// The settings that name accounts or targets of the source, and that no import copies. Each has an element, how often that
/// element occurs in a bucket without the setting, and the commands that create the setting.
const NOT_COPIED: [(Kind, &str, usize, &str); 3] = [
    (
        Kind::Replication,
        "<Rule>",
        0,
        "`cairn admin target add` and `aws s3api put-bucket-replication`",
    ),
    (
        Kind::Inventories,
        "<InventoryConfiguration>",
        0,
        "`aws s3api put-bucket-inventory-configuration`",
    ),
    (
        Kind::BucketAcl,
        "<Grant>",
        1,
        "`aws s3api put-bucket-acl`, or accept this entry after granting the access in a policy",
    ),
];

/// A setting that imports copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SettingKind {
    Document(Kind),
    /// The default retention of Object Lock.
    Retention,
    Quota,
}

/// The settings that clients notice, in the order in which they are applied. The public access block and the ownership limit
/// what the policy grants, so they come first.
pub(crate) const FOR_CLIENTS: [SettingKind; 7] = [
    Document(Kind::PublicAccessBlock),
    Document(Kind::OwnershipControls),
    Document(Kind::BucketEncryption),
    Document(Kind::BucketPolicy),
    Document(Kind::Cors),
    Document(Kind::Tagging),
    Document(Kind::Website),
];

impl SettingKind {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        FOR_CLIENTS.into_iter().chain([
            Retention,
            Document(Kind::Lifecycle),
            Document(Kind::Notification),
            Document(Kind::BucketLogging),
            Self::Quota,
        ])
    }

    /// Returns the name in reports and records.
    pub(crate) fn parameter(self) -> &'static str {
        match self {
            Document(kind) => kind.parameter(),
            Retention => "object-lock",
            Self::Quota => "quota",
        }
    }

    /// Returns the setting of a bucket in Cairn.
    pub(crate) async fn here(
        self,
        service: &Service,
        access: &BucketAccess,
    ) -> Result<Option<SettingValue>, S3Error> {
        Ok(match self {
            Document(kind) => access
                .settings()
                .get(kind)
                .and_then(SettingValue::unless_empty),
            Retention => Service::lock_configuration(access)
                .ok()
                .flatten()
                .map(SettingValue::Retention),
            Self::Quota => {
                let permit = service
                    .permit_bucket(
                        &access.for_store(),
                        BucketAction::GetBucketVersioning.into(),
                    )
                    .await?;
                let quota = service.bucket_usage(&permit).await?.quota;
                (quota != Quota::default()).then_some(SettingValue::Quota(quota))
            }
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SettingValue {
    Document(Box<Setting>),
    Retention(DefaultRetention),
    Quota(Quota),
}

impl SettingValue {
    /// Some settings are removed by storing an empty document.
    pub(crate) fn unless_empty(setting: Setting) -> Option<Self> {
        let is_empty = match &setting {
            Setting::Notification(notification) => notification.rules().next().is_none(),
            Setting::BucketLogging(logging) => logging.target.is_none(),
            Setting::OwnershipControls(controls) => controls.are_deleted(),
            _ => false,
        };
        (!is_empty).then(|| Self::Document(Box::new(setting)))
    }

    pub(crate) fn document(&self) -> Option<&Setting> {
        match self {
            Self::Document(setting) => Some(setting),
            Self::Retention(_) | Self::Quota(_) => None,
        }
    }

    pub(crate) fn policy(&self) -> Option<&BucketPolicy> {
        match self.document() {
            Some(Setting::BucketPolicy(policy)) => Some(policy),
            _ => None,
        }
    }

    /// Returns a text that is equal for settings with the same effect.
    pub(crate) fn digest(&self) -> String {
        match self {
            Self::Retention(default) => {
                digest(object_lock::render_configuration(Some(*default)).body())
            }
            Self::Quota(quota) => quota.bytes.unwrap_or_default().to_string(),
            Self::Document(setting) => {
                let json = setting.to_json().unwrap_or_default();
                // MinIO returns the lists in policies and tags in a changing order.
                let json: Value = match setting.as_ref() {
                    Setting::BucketPolicy(policy) => cairn_policy::minio::sorted(
                        serde_json::from_str(&cairn_policy::normalise_policy(&policy.text))
                            .unwrap_or(json),
                    ),
                    Setting::Tagging(_) => cairn_policy::minio::sorted(json),
                    _ => json,
                };
                digest(json.to_string())
            }
        }
    }
}

/// A setting of the source.
#[derive(Debug, Default)]
pub(crate) struct Translated {
    pub(crate) value: Option<SettingValue>,
    /// The rules that the value lacks.
    pub(crate) gaps: Vec<SettingGap>,
}

/// The bucket in the other store.
#[derive(Clone, Copy)]
pub(crate) struct SourceBucket<'a> {
    pub(crate) store: &'a Store,
    pub(crate) name: &'a str,
}

impl SourceBucket<'_> {
    /// Returns an empty document if the bucket lacks the setting.
    pub(crate) async fn document(&self, parameter: &str) -> Result<Bytes, S3Error> {
        let document = self
            .store
            .setting(self.name, parameter)
            .await?
            .unwrap_or_default();
        // The volume has translated its documents with the same function.
        if self.store.is_minio() && self.store.local().is_none() {
            return Ok(cairn_minio::translate_setting(
                parameter,
                &String::from_utf8_lossy(&document),
            )
            .into());
        }
        Ok(document)
    }

    pub(crate) async fn contains(&self, parameter: &str, text: &str) -> Result<bool, S3Error> {
        Ok(String::from_utf8_lossy(&self.document(parameter).await?).contains(text))
    }

    pub(crate) async fn versioning(&self) -> Result<Versioning, S3Error> {
        Ok(versioning(&self.document("versioning").await?))
    }

    /// Returns whether the bucket keeps or has kept versions.
    pub(crate) async fn has_versions(&self) -> Result<bool, S3Error> {
        Ok(self.versioning().await? != Versioning::None)
    }

    pub(crate) async fn has_lock(&self) -> Result<bool, S3Error> {
        self.contains(
            "object-lock",
            "<ObjectLockEnabled>Enabled</ObjectLockEnabled>",
        )
        .await
    }

    pub(crate) async fn has_objects(&self, has_versions: bool) -> Result<bool, S3Error> {
        let first = Listing {
            prefix: "",
            delimiter: None,
            after: "",
            limit: 1,
        };
        let page = self.store.list(self.name, first, has_versions).await?;
        Ok(page.is_truncated || !page.versions.is_empty())
    }

    /// Refuses a key that may read an object but not its lock. S3 then omits the headers, so every version would look unlocked.
    pub(crate) async fn check_locks_are_readable(&self, prefix: &str) -> Result<(), S3Error> {
        match self.has_lock().await {
            Ok(true) => {}
            Err(error) if may_pass(&error) => return Err(error),
            // The job reports a configuration that it cannot read.
            Ok(false) | Err(_) => return Ok(()),
        }
        // Permissions are checked first, so a missing object will do, and no damaged or slow object can delay the submission.
        let key = format!("{prefix}cairn-permission-check");
        let head = Ask::head_object(self.name, &key);
        for (parameter, _) in LOCK_PARTS {
            let query = [(parameter, "")];
            let lock = Ask::get_object(self.name, &key, &query);
            if self.store.answer(lock).await?.status() == StatusCode::FORBIDDEN
                && self.store.answer(head).await?.status() != StatusCode::FORBIDDEN
            {
                return Err(self.hidden_locks());
            }
        }
        Ok(())
    }

    /// Refuses a version whose lock is missing from `headers` for lack of a permission, which can differ from key to key.
    pub(crate) async fn check_lock_of(
        &self,
        version: &StoredVersion,
        headers: &HeaderMap,
    ) -> Result<(), S3Error> {
        for (parameter, header) in LOCK_PARTS {
            if headers.contains_key(header) || self.store.local().is_some() {
                continue;
            }
            let id = version.version_id.as_deref().map(|id| ("versionId", id));
            let query: Vec<_> = [(parameter, "")].into_iter().chain(id).collect();
            let lock = Ask::get_object(self.name, &version.key, &query);
            match self.store.ask(lock).await {
                Err(error) if may_pass(&error) => return Err(error),
                Err(error) if error.code() == Code::AccessDenied && self.has_lock().await? => {
                    return Err(self.hidden_locks());
                }
                // Stores use different errors for a version without a lock.
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }

    fn hidden_locks(&self) -> S3Error {
        let message = format!(
            "The source bucket {} has Object Lock, so its key needs s3:GetObjectRetention and s3:GetObjectLegalHold.",
            self.name
        );
        S3Error::because(Code::AccessDenied, message)
    }

    /// Reads a setting for the bucket `to`. A setting that the key may not read is an error, and does not count as absent.
    pub(crate) async fn setting(
        &self,
        service: &Service,
        targets: &Notifications,
        kind: SettingKind,
        to: &BucketName,
    ) -> Result<Translated, S3Error> {
        let value = match kind {
            SettingKind::Quota => self.store.quota(self.name).await?.map(|bytes| {
                SettingValue::Quota(Quota {
                    bytes: Some(bytes),
                    versions: None,
                })
            }),
            Retention if self.has_lock().await? => {
                object_lock::parse_configuration(&self.document(kind.parameter()).await?)?
                    .map(SettingValue::Retention)
            }
            Retention => None,
            Document(kind) => {
                let document = self.document(kind.parameter()).await?;
                match kind {
                    _ if !is_setting(kind, &document) => None,
                    Kind::BucketPolicy => {
                        let mut text = renamed(&document, self.name, to.as_str());
                        // The translation that the survey covers cannot change, and misses conditions on claims and MinIO's notation.
                        if self.store.is_minio()
                            && let Some(policy) =
                                PolicyDocument::parse(&String::from_utf8_lossy(&text))
                            && let Some(translated) = policy.translate_stored()
                        {
                            text = translated.into();
                        }
                        SettingValue::unless_empty(parse(kind, &text)?)
                    }
                    _ => {
                        let view = service.path.views.get().await?;
                        return rules::translate(
                            kind,
                            &String::from_utf8_lossy(&document),
                            &|document| {
                                usable(
                                    parse(kind, document.as_bytes())?,
                                    &view.own_classes,
                                    targets,
                                )
                            },
                        );
                    }
                }
            }
        };
        Ok(Translated {
            value,
            gaps: Vec::new(),
        })
    }

    /// Returns what the source has besides the settings that imports copy, unless the bucket in Cairn has a substitute.
    pub(crate) async fn other_gaps(
        &self,
        access: &BucketAccess,
    ) -> Result<Vec<SettingGap>, S3Error> {
        let gap = |kind, parameter, reason: &'static str, remedy: String| SettingGap {
            remedy: Some(remedy),
            ..SettingGap::new(
                kind,
                parameter,
                S3Error::because(Code::NotImplemented, reason),
            )
        };
        let (mut gaps, here) = (Vec::new(), access.settings());
        for (kind, element, usual, commands) in NOT_COPIED {
            if here.get(kind).is_some() {
                continue;
            }
            match self.document(kind.parameter()).await {
                Ok(document)
                    if String::from_utf8_lossy(&document).matches(element).count() > usual =>
                {
                    let reason = "The setting is not copied, because it names accounts or targets of the source.";
                    gaps.push(gap(
                        OmissionKind::Setting,
                        kind.parameter(),
                        reason,
                        format!("Create the setting with {commands}."),
                    ));
                }
                Ok(_) => {}
                Err(error) if may_pass(&error) => return Err(error),
                Err(error) => gaps.push(SettingGap {
                    state: OmissionState::Unknown,
                    ..SettingGap::new(OmissionKind::Setting, kind.parameter(), error)
                }),
            }
        }
        if self.contains("versioning", "<ExcludedPrefixes>").await? {
            let reason = "The source keeps no versions of some prefixes, but Cairn keeps them for the whole bucket.";
            let remedy = "Delete the old versions with a lifecycle rule, and accept this entry.";
            gaps.push(gap(
                OmissionKind::Rule,
                "versioning",
                reason,
                remedy.to_owned(),
            ));
        }
        if here.get(Kind::Website).is_some()
            && here.get(Kind::BucketPolicy).is_none()
            && self.lacks_policies().await?
        {
            let reason = "The source has no bucket policies, and shows websites to everybody. In Cairn, this website answers 403.";
            let remedy = format!(
                "Run `cairn anonymous set read s3://{}`.",
                access.bucket().name
            );
            gaps.push(gap(OmissionKind::Setting, "policy", reason, remedy));
        }
        gaps.extend(self.foreign_denials(access).await?);
        Ok(gaps)
    }

    /// Reports the Deny statements that name identities of the source. They lock out the identities that they should spare, or
    /// miss those that they should bind.
    async fn foreign_denials(&self, access: &BucketAccess) -> Result<Option<SettingGap>, S3Error> {
        let identities = |text: &str| {
            let policy = PolicyDocument::parse(text);
            policy.map_or_else(BTreeSet::new, |policy| policy.identities_in_denials())
        };
        let owner = cairn_identity::owner_of(access.bucket()).to_string();
        let stored = access.settings().policy.as_ref();
        let mut here = identities(stored.map_or("", |policy| &policy.text));
        here.retain(|name| !name.contains(&owner));
        if here.is_empty() {
            return Ok(None);
        }
        let there = match self.document("policy").await {
            Ok(document) => identities(&String::from_utf8_lossy(&document)),
            Err(error) if may_pass(&error) => return Err(error),
            Err(_) => return Ok(None),
        };
        Ok(here.intersection(&there).next().map(|name| {
            let reason = format!(
                "A Deny statement of the policy names {name:.200} of the source, so it applies to other callers in Cairn, possibly to all."
            );
            let error = S3Error::because(Code::NotImplemented, reason);
            SettingGap {
                remedy: Some(format!(
                    "Set a policy that names identities of Cairn with `aws s3api put-bucket-policy`, and accept this entry. The bucket's account is {owner}."
                )),
                ..SettingGap::new(OmissionKind::Rule, "policy", error)
            }
        }))
    }

    /// Returns whether the store does not implement bucket policies, like Garage.
    async fn lacks_policies(&self) -> Result<bool, S3Error> {
        let policy = Ask::get_bucket(self.name, &[("policy", "")]);
        match self.store.document(policy).await {
            Err(error) if may_pass(&error) => Err(error),
            answer => Ok(answer.is_err_and(|error| error.code() == Code::NotImplemented)),
        }
    }
}

fn parse(kind: Kind, document: &[u8]) -> Result<Setting, S3Error> {
    bucket_setting::parse(kind, &plan::request(&HeaderMap::new(), 0)?, document)
}

/// Refuses storage classes and targets of notifications that Cairn lacks, and gives the targets their ARNs in Cairn.
fn usable(
    mut setting: Setting,
    own_classes: &[String],
    targets: &Notifications,
) -> Result<Option<SettingValue>, S3Error> {
    if let Setting::Lifecycle(rules) = &setting {
        rules.check_classes(own_classes)?;
    }
    if let Setting::Notification(rules) = &mut setting {
        if rules
            .rules()
            .any(|rule| targets.find(rule.target()).is_none())
        {
            let message =
                "This gateway has no target with this name and type. Start it with --notify.";
            return Err(S3Error::because(Code::NotImplemented, message));
        }
        *rules = std::mem::take(rules).with_targets(|arn| targets.find(arn))?;
    }
    Ok(SettingValue::unless_empty(setting))
}

/// Returns whether the versioning of a bucket in another store is enabled or suspended.
fn versioning(document: &[u8]) -> Versioning {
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
    (has_content || text.contains("<EventBridgeConfiguration"))
        && text.contains(&format!("<{}", kind.root()))
}

/// Returns a policy in which the resources belong to the bucket `to` instead of `from`.
fn renamed(policy: &Bytes, from: &str, to: &str) -> Bytes {
    let mut text = String::from_utf8_lossy(policy).into_owned();
    for end in ["/", "\""] {
        let resource = |bucket| format!("arn:aws:s3:::{bucket}{end}");
        text = text.replace(&resource(from), &resource(to));
    }
    text.into()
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
