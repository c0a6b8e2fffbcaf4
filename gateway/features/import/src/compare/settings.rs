//! Compares the settings of a bucket, and names those that only a person can set up again.

use cairn_api::imports::OmissionKind;
use cairn_job_runner::{Effect, Tally};
use cairn_jobs::Notifications;
use cairn_policy::minio::PolicyDocument;
use cairn_s3::settings::{Kind, Setting};
use cairn_s3::{Code, S3Error};
use cairn_wire::metadata::Versioning;

use super::Comparison;
use crate::may_pass;
use crate::omissions::SettingGap;
use crate::record::ImportRecord;
use crate::settings::{SettingKind, SettingValue, SourceBucket};

/// A setting that is no difference.
enum Agreement {
    Same,
    /// No import has written the setting.
    OnlyHere,
}

impl Comparison {
    pub(super) fn source(&self) -> SourceBucket<'_> {
        SourceBucket {
            store: &self.store,
            name: self.source_bucket(),
        }
    }

    /// Returns the settings that differ, and adds those that only Cairn has to `tally` as kept.
    pub(super) async fn settings(
        &self,
        targets: &Notifications,
        tally: &mut Tally,
    ) -> Result<Vec<SettingGap>, S3Error> {
        // With a prefix, only some objects are wanted.
        if !self.specification.prefix.is_empty() {
            return Ok(Vec::new());
        }
        let record = ImportRecord::read(self.service(), self.access.bucket()).await?;
        let mut gaps = self.source().other_gaps(&self.access).await?;
        for kind in SettingKind::all() {
            let agreement = match self
                .source()
                .setting(self.service(), targets, kind, &self.to)
                .await
            {
                Ok(there) => {
                    gaps.extend(there.gaps);
                    self.setting(kind, there.value, &record).await
                }
                Err(error) => Err(error),
            };
            match agreement {
                Ok(Agreement::Same) => {}
                Ok(Agreement::OnlyHere) => {
                    let kept = Effect::Kept("The setting exists only in Cairn.");
                    tally
                        .changes
                        .push(self.change(&format!("?{}", kind.parameter()), kept));
                }
                Err(error) if may_pass(&error) => return Err(error),
                Err(error) => gaps.push(SettingGap::new(
                    OmissionKind::Difference,
                    kind.parameter(),
                    error,
                )),
            }
        }
        if let Some(error) = versioning(
            self.source().versioning().await?,
            self.access.bucket().versioning(),
        ) {
            gaps.push(SettingGap::new(
                OmissionKind::Difference,
                "versioning",
                error,
            ));
        }
        if let Some(local) = self.store.local()
            && let Err(error) = local.check_complete(self.source_bucket()).await
        {
            if may_pass(&error) {
                return Err(error);
            }
            gaps.push(SettingGap::new(OmissionKind::Objects, "objects", error));
        }
        Ok(gaps)
    }

    /// Compares a setting. The error describes the difference.
    async fn setting(
        &self,
        kind: SettingKind,
        there: Option<SettingValue>,
        record: &ImportRecord,
    ) -> Result<Agreement, S3Error> {
        let differs = |message: String| Err(S3Error::because(Code::InvalidObjectState, message));
        let is_retention = kind == SettingKind::Retention;
        if is_retention && !self.access.bucket().object_lock && self.source().has_lock().await? {
            return differs("The bucket has no Object Lock here.".to_owned());
        }
        let removal = removal(kind, self.to.as_str());
        Ok(
            match (kind.here(self.service(), &self.access).await?, there) {
                (None, None) => Agreement::Same,
                (Some(here), Some(there)) if is_same(&here, &there) => Agreement::Same,
                (Some(here), None) if record.has_copied(kind, &here) => {
                    return differs(format!(
                        "The source has removed this setting, which still applies in Cairn. Remove it: `{removal}`"
                    ));
                }
                (Some(here), Some(_)) if record.has_copied(kind, &here) => {
                    return differs(format!(
                        "The source has changed this setting. Remove the old setting, and import again: `{removal}`"
                    ));
                }
                (Some(_), None) => Agreement::OnlyHere,
                (_, Some(_)) if is_retention => {
                    return differs("The default retention is not the same here.".to_owned());
                }
                (Some(_), Some(_)) => return differs("It is not the same here.".to_owned()),
                (None, Some(_)) => {
                    return Err(S3Error::because(
                        Code::NoSuchConfiguration,
                        "It is not here.",
                    ));
                }
            },
        )
    }
}

fn is_same(here: &SettingValue, there: &SettingValue) -> bool {
    match (here.document(), there.document()) {
        // Rules that an operator has written for the same events can have other IDs and targets.
        (Some(Setting::Notification(here)), Some(Setting::Notification(there))) => {
            here.rules().count() == there.rules().count()
        }
        // An init container can have set the same policy again, in the notation of its file.
        (Some(Setting::BucketPolicy(own)), Some(Setting::BucketPolicy(other)))
            if let Some(own) = PolicyDocument::parse(&own.text)
                && let Some(other) = PolicyDocument::parse(&other.text)
                && own.is_equivalent(&other) =>
        {
            true
        }
        _ => here.digest() == there.digest(),
    }
}

/// Returns the command that removes a setting in Cairn.
fn removal(kind: SettingKind, bucket: &str) -> String {
    let operation = match kind {
        SettingKind::Quota => return format!("cairn admin bucket quota {bucket} --none"),
        SettingKind::Retention => {
            "put-object-lock-configuration --object-lock-configuration ObjectLockEnabled=Enabled"
        }
        SettingKind::Document(Kind::PublicAccessBlock) => "delete-public-access-block",
        SettingKind::Document(Kind::OwnershipControls) => "delete-bucket-ownership-controls",
        SettingKind::Document(Kind::Notification) => {
            "put-bucket-notification-configuration --notification-configuration {}"
        }
        SettingKind::Document(Kind::BucketLogging) => {
            "put-bucket-logging --bucket-logging-status {}"
        }
        SettingKind::Document(kind) => &format!("delete-bucket-{}", kind.parameter()),
    };
    format!("aws s3api {operation} --bucket {bucket}")
}

/// Returns the difference if the versions of a bucket are not kept as in the other store.
fn versioning(there: Versioning, here: Versioning) -> Option<S3Error> {
    let message = match (there, here) {
        (Versioning::Enabled, Versioning::None | Versioning::Suspended) => {
            "The other bucket keeps new versions. This one does not."
        }
        (Versioning::None | Versioning::Suspended, Versioning::Enabled) => {
            "This bucket keeps new versions. The other one does not."
        }
        _ => return None,
    };
    Some(S3Error::because(Code::InvalidObjectState, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_fate_of_new_versions_matters() {
        let is_same = |there, here| versioning(there, here).is_none();
        assert!(is_same(Versioning::None, Versioning::Suspended));
        assert!(is_same(Versioning::Enabled, Versioning::Enabled));
        assert!(!is_same(Versioning::Enabled, Versioning::Suspended));
        assert!(!is_same(Versioning::None, Versioning::Enabled));
    }
}
