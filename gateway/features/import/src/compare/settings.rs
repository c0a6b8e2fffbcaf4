//! Compares the settings of a bucket, and names those that only a person can set up again.

use cairn_job_runner::{Effect, Tally};
use cairn_s3::settings::{Kind, Setting};
use cairn_s3::{Code, S3Error};
use cairn_wire::metadata::Versioning;

use super::Comparison;
use crate::may_pass;
use crate::record::ImportRecord;
use crate::settings::{SettingKind, SettingValue, SourceBucket};

/// A setting that is no difference.
enum Agreement {
    Same,
    /// No import has written the setting.
    OnlyHere,
}

impl Comparison<'_> {
    pub(super) fn source(&self) -> SourceBucket<'_> {
        SourceBucket {
            store: self.store,
            name: self.from,
        }
    }

    /// Returns the settings that differ as failures, and those that only Cairn has as kept.
    pub(super) async fn settings(&self) -> Result<Tally, S3Error> {
        let mut tally = Tally::default();
        // With a prefix, only some objects are wanted.
        if !self.prefix.is_empty() {
            return Ok(tally);
        }
        let record = ImportRecord::read(self.service, self.access.bucket()).await?;
        let mut outcomes = Vec::new();
        for kind in SettingKind::all() {
            outcomes.push((kind.parameter(), self.setting(kind, &record).await));
        }
        let difference = versioning(
            self.source().versioning().await?,
            self.access.bucket().versioning(),
        );
        outcomes.extend(difference.map(|error| ("versioning", Err(error))));
        outcomes.push(("replication", self.replication().await));
        if let Some(local) = self.store.local()
            && let Err(error) = local.check_complete(self.from).await
        {
            tally.failures.push(self.failure("?objects", None, error));
        }
        for (parameter, outcome) in outcomes {
            let key = format!("?{parameter}");
            match outcome {
                Ok(Agreement::Same) => {}
                Ok(Agreement::OnlyHere) => tally
                    .changes
                    .push(self.change(&key, Effect::Kept("The setting exists only in Cairn."))),
                Err(error) if may_pass(&error) => return Err(error),
                Err(error) => tally.failures.push(self.failure(&key, None, error)),
            }
        }
        Ok(tally)
    }

    /// Replication rules are compared only by whether they exist.
    async fn replication(&self) -> Result<Agreement, S3Error> {
        let replicates = match self.source().contains("replication", "<Rule>").await {
            // The rules restrict nothing, and no import needs the permission to read them.
            Err(error) if error.code() == Code::AccessDenied => false,
            replicates => replicates?,
        };
        if replicates && self.access.settings().replication.is_none() {
            let by_hand = "The other store copies this bucket to another one. Add the target with `cairn admin target add`, \
                and give the bucket replication rules.";
            return Err(S3Error::because(Code::NotImplemented, by_hand));
        }
        Ok(Agreement::Same)
    }

    /// Compares a setting. The error describes the difference.
    async fn setting(
        &self,
        kind: SettingKind,
        record: &ImportRecord,
    ) -> Result<Agreement, S3Error> {
        let differs = |message: String| Err(S3Error::because(Code::InvalidObjectState, message));
        let is_retention = kind == SettingKind::Retention;
        if is_retention && !self.access.bucket().object_lock && self.source().has_lock().await? {
            return differs("The bucket has no Object Lock here.".to_owned());
        }
        let there = self.source().setting(self.service, kind, self.to).await?;
        let removal = removal(kind, self.to.as_str());
        let agreement = match (kind.here(self.service, &self.access).await?, there.value) {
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
        };
        there.omitted.map_or(Ok(agreement), Err)
    }
}

fn is_same(here: &SettingValue, there: &SettingValue) -> bool {
    match (here.document(), there.document()) {
        // The targets have other names here.
        (Some(Setting::Notification(here)), Some(Setting::Notification(there))) => {
            here.rules().count() == there.rules().count()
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
