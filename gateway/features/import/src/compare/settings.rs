//! Compares the settings of a bucket, and names those that only a person can set up again.

use bytes::Bytes;
use cairn_job_runner::Failure;
use cairn_remote::s3::Ask;
use cairn_s3::api::{bucket_setting, object_lock};
use cairn_s3::settings::{Kind, Setting};
use cairn_s3::{Code, S3Error};
use cairn_service::Service;
use cairn_wire::metadata::Versioning;
use http::HeaderMap;

use super::{Comparison, bucket};
use crate::plan;

/// The settings that name accounts or targets of one store, or that other stores do not have.
const LEFT: [Kind; 5] = [
    Kind::BucketAcl,
    Kind::DefaultStorageClass,
    Kind::Inventories,
    Kind::ImportSource,
    Kind::Replication,
];
/// A setting that is compared only by whether it exists.
const REPLICATION: &str = "replication";

impl Comparison<'_> {
    /// Returns whether the other bucket has or had versions.
    pub(super) async fn has_versions(&self) -> Result<bool, S3Error> {
        let document = self.document("versioning").await?.unwrap_or_default();
        Ok(bucket::versioning(&document) != Versioning::None)
    }

    async fn document(&self, parameter: &str) -> Result<Option<Bytes>, S3Error> {
        let query = [(parameter, "")];
        let read = self.store.document(Ask {
            bucket: self.from,
            query: &query,
            ..Ask::default()
        });
        match read.await {
            Ok(document) => Ok(Some(document)),
            Err(error) if error.status() < 500 || error.status() == 501 => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the settings that differ.
    pub(super) async fn settings(&self) -> Result<Vec<Failure>, S3Error> {
        let mut failures = Vec::new();
        // With a prefix, only some objects are wanted.
        if !self.prefix.is_empty() {
            return Ok(failures);
        }
        let mut note = |parameter: &str, difference: Option<S3Error>| {
            let key = format!("?{parameter}");
            failures.extend(difference.map(|error| self.failure(&key, None, error)));
        };
        for kind in Kind::ALL.iter().filter(|kind| !LEFT.contains(kind)) {
            let document = self.document(kind.parameter()).await?;
            let document = document.filter(|document| bucket::is_setting(*kind, document));
            let difference = document.and_then(|document| self.setting(*kind, &document));
            note(kind.parameter(), difference);
        }
        let document = self.document("versioning").await?.unwrap_or_default();
        let (there, here) = (
            bucket::versioning(&document),
            self.access.bucket().versioning(),
        );
        note("versioning", versioning(there, here));
        let document = self.document("object-lock").await?.unwrap_or_default();
        note("object-lock", self.lock(&document));
        let document = self.document(REPLICATION).await?;
        let replicates = document.is_some_and(|document| {
            let text = String::from_utf8_lossy(&document);
            text.contains("<ReplicationConfiguration") && text.contains("<Rule>")
        });
        let by_hand = "The other store copies this bucket to another one. Add the target with `cairn admin target add`, \
                       and give the bucket replication rules.";
        let is_missing = replicates && self.access.settings().replication.is_none();
        let difference = is_missing.then(|| S3Error::because(Code::NotImplemented, by_hand));
        note(REPLICATION, difference);
        if let Some(local) = self.store.local() {
            note("objects", local.check_complete(self.from).await.err());
        }
        Ok(failures)
    }

    /// Returns the difference if the other bucket protects new objects in a way that this bucket does not.
    fn lock(&self, document: &[u8]) -> Option<S3Error> {
        let there = object_lock::parse_configuration(document).ok()?;
        let message = match Service::lock_configuration(&self.access) {
            Ok(here) if there.is_none() || here == there => return None,
            Ok(_) => "The default retention is not the same here.",
            Err(_) => "The bucket has no Object Lock here.",
        };
        Some(S3Error::because(Code::InvalidObjectState, message))
    }

    /// Returns how a setting of the other bucket differs from the one here.
    fn setting(&self, kind: Kind, document: &Bytes) -> Option<S3Error> {
        let document = match kind {
            Kind::BucketPolicy => bucket::renamed(document, self.from, self.to.as_str()),
            _ => document.clone(),
        };
        let head = plan::request(&HeaderMap::new(), 0).ok()?;
        let here = self.access.settings().get(kind);
        match (bucket_setting::parse(kind, &head, &document), here) {
            (Err(error), None) => Some(error),
            (Ok(there), None) if sets_nothing(&there) => None,
            // The targets have other names here.
            (Ok(Setting::Notification(there)), Some(Setting::Notification(here)))
                if there.rules().count() == here.rules().count() =>
            {
                None
            }
            (Ok(_), None) => Some(S3Error::because(
                Code::NoSuchConfiguration,
                "It is not here.",
            )),
            (Ok(there), Some(here)) if there == here => None,
            (_, Some(_)) => {
                let message = "It is not the same here.";
                Some(S3Error::because(Code::InvalidObjectState, message))
            }
        }
    }
}

/// Returns whether a setting is the same as none.
fn sets_nothing(setting: &Setting) -> bool {
    match setting {
        Setting::Notification(notification) => notification.rules().next().is_none(),
        Setting::BucketLogging(logging) => logging.target.is_none(),
        _ => false,
    }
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
