//! Keeps the set-up of a MinIO deployment working in the buckets that came from MinIO.
//!
//! MinIO applies a bucket policy only to anonymous requests, so the import adds a condition to each statement. Init containers
//! send the original policy again at every start, and as AWS reads it, that policy would lock out the application. The stored
//! policy always has AWS's meaning, so other sites, forks and older gateways need not know where the bucket came from.

use std::collections::BTreeSet;

use cairn_boxed::boxed;
use cairn_identity::Origin;
use cairn_policy::minio::PolicyDocument;
use cairn_policy::{Place, Policy};
use cairn_s3::settings::{BucketPolicy, Kind, Setting};
use cairn_s3::{BucketName, Code, S3Error};
use cairn_service::access::BucketPermit;
use cairn_service::{BucketAccess, Service};
use serde::{Deserialize, Serialize};

use crate::MINIO_VOLUME;
use crate::record::{ImportRecord, SourceId, digest};
use crate::takeover::job_name;

/// The policies of repeated imports that a record remembers.
const IMPORTED_POLICIES_MAX: usize = 4;

/// How a bucket from MinIO reads new policies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PolicyMeaning {
    /// As MinIO does, if their restrictions have one of these digests.
    Minio(BTreeSet<String>),
    Aws,
}

impl PolicyMeaning {
    fn is_imported(&self, policy: &PolicyDocument) -> bool {
        matches!(self, Self::Minio(imported)
            if policy.restrictions().is_some_and(|text| imported.contains(&digest(text))))
    }

    fn add_imported(&mut self, policy: Option<&PolicyDocument>) {
        if let Self::Minio(imported) = self
            && imported.len() < IMPORTED_POLICIES_MAX
        {
            imported.extend(policy.and_then(PolicyDocument::restrictions).map(digest));
        }
    }

    /// Returns the policy that replaces `stored` if a client sends `sent`.
    fn admit(
        &self,
        bucket: &str,
        stored: Option<&BucketPolicy>,
        sent: &BucketPolicy,
    ) -> Result<BucketPolicy, S3Error> {
        let Some(new) = document(Some(sent)) else {
            return Ok(sent.clone());
        };
        // Restrictions that already bind users are neither weakened nor refused.
        let is_in_force = document(stored).is_some_and(|stored| {
            stored.differs_from_minio() && stored.restrictions() == new.restrictions()
        });
        if *self == Self::Aws || is_in_force || new.is_anonymous_only() {
            return Ok(sent.clone());
        }
        if self.is_imported(&new) {
            let text = new.for_anonymous_only();
            return Ok(BucketPolicy { text });
        }
        if !new.differs_from_minio() {
            return Ok(sent.clone());
        }
        let message = format!(
            "The bucket came from MinIO, where a bucket policy applies only to anonymous requests. As AWS reads this policy, it \
             would also apply to users, and it is not the imported policy. If MinIO has this policy, repeat the import first. To switch the bucket to AWS's meaning, run \
             `cairn anonymous set keep s3://{bucket} --aws-policies`, and set the policy again. To keep a statement for anonymous \
             requests, give it the condition StringEquals aws:PrincipalType = Anonymous."
        );
        Err(S3Error::because(Code::InvalidRequest, message))
    }
}

fn document(policy: Option<&BucketPolicy>) -> Option<PolicyDocument> {
    PolicyDocument::parse(&policy?.text)
}

impl ImportRecord {
    /// Returns `None` unless the bucket came from MinIO. Release 0.5.0 has not recorded that, but the source of a takeover or a
    /// translated policy shows it.
    fn meaning(&self, stored: Option<&BucketPolicy>) -> Option<PolicyMeaning> {
        if self.policy_meaning.is_some() {
            return self.policy_meaning.clone();
        }
        let translated = document(stored).filter(|stored| !stored.differs_from_minio());
        let is_from_minio = |source: &SourceId| {
            *source == SourceId::new(MINIO_VOLUME, &source.bucket)
                || (stored.is_some_and(|own| source.digest_with(&own.text) == self.copied_policy)
                    && translated
                        .as_ref()
                        .is_some_and(PolicyDocument::is_anonymous_only))
        };
        self.sources.iter().any(is_from_minio).then(|| {
            let mut meaning = PolicyMeaning::Minio(BTreeSet::new());
            meaning.add_imported(translated.as_ref());
            meaning
        })
    }
}

/// Records that the import `job` fills a bucket from a MinIO bucket with the policy `imported`.
pub(crate) async fn remember(
    service: &Service,
    access: &BucketPermit,
    job: &str,
    imported: Option<&BucketPolicy>,
) -> Result<(), S3Error> {
    let stored = access.settings().policy.as_ref();
    let record = ImportRecord::read(service, access.bucket()).await?;
    let mut meaning = record
        .meaning(stored)
        .unwrap_or(PolicyMeaning::Minio(BTreeSet::new()));
    meaning.add_imported(document(imported).as_ref());
    // A start creates its declared buckets before the takeover, so a declaration can have repeated the policy already.
    let name = access.bucket().name.as_str();
    let is_takeover =
        job == job_name(name) && record.sources.contains(&SourceId::new(MINIO_VOLUME, name));
    if is_takeover
        && record.policy_meaning.is_none()
        && let Some(declared) = document(stored)
        && declared.differs_from_minio()
        && meaning.is_imported(&declared)
    {
        let text = declared.for_anonymous_only();
        let policy = Setting::BucketPolicy(BucketPolicy { text });
        service.put_setting(access, &policy).await?;
    }
    ImportRecord::update(service, access.bucket(), |record| {
        if record.policy_meaning != Some(PolicyMeaning::Aws) {
            record.policy_meaning = Some(meaning);
        }
    })
    .await
}

/// What a change of the policy does to a bucket from MinIO.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MeaningChange {
    /// The bucket reads policies as before.
    Keep,
    /// This policy and all later policies have AWS's meaning.
    SwitchToAws,
}

/// Gives the grants of `sent` the condition back that [`policy_for_minio_clients`] has removed from those of `stored`.
/// Otherwise users would get what a `Deny` withholds from anonymous clients.
pub fn policy_from_minio_client(stored: Option<&BucketPolicy>, sent: BucketPolicy) -> BucketPolicy {
    match (document(stored), document(Some(&sent))) {
        (Some(stored), Some(new))
            if stored.is_anonymous_only()
                && !new.is_anonymous_only()
                && !new.differs_from_minio()
                && new.restrictions().is_some()
                && new.restrictions() == stored.restrictions() =>
        {
            let text = new.for_anonymous_only();
            BucketPolicy { text }
        }
        _ => sent,
    }
}

/// Stores the policy that a client has sent, or deletes the policy.
///
/// # Errors
/// `InvalidRequest` for a policy that a bucket from MinIO refuses, and the errors of [`Service::put_setting`].
#[boxed]
pub async fn change_bucket_policy(
    service: &Service,
    access: &BucketPermit,
    mut policy: Option<BucketPolicy>,
    change: MeaningChange,
) -> Result<(), S3Error> {
    let (bucket, stored) = (access.bucket(), access.settings().policy.as_ref());
    let record = ImportRecord::read(service, bucket).await?;
    // The service reports an invalid policy.
    let is_invalid = policy
        .as_ref()
        .is_some_and(|new| Policy::parse_new(&new.text, Place::Bucket(&bucket.name)).is_err());
    if let Some(meaning) = record.meaning(stored).filter(|_| !is_invalid) {
        let meaning = match change {
            MeaningChange::Keep => meaning,
            MeaningChange::SwitchToAws => PolicyMeaning::Aws,
        };
        if let Some(sent) = &mut policy {
            *sent = meaning.admit(&bucket.name, stored, sent)?;
        }
        // A meaning that was derived from the stored policy must outlast that policy.
        if record.policy_meaning.as_ref() != Some(&meaning) {
            ImportRecord::update(service, bucket, |own| own.policy_meaning = Some(meaning)).await?;
        }
    }
    match policy.map(Setting::BucketPolicy) {
        Some(policy) => service.put_setting(access, &policy).await,
        None => service.delete_setting(access, Kind::BucketPolicy).await,
    }
}

/// Returns a stored policy without the conditions that sending it back would add again. mc leaves statements with conditions
/// alone, so it could not close the bucket otherwise.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn policy_for_minio_clients(
    service: &Service,
    access: &BucketAccess,
    stored: BucketPolicy,
) -> Result<BucketPolicy, S3Error> {
    let Some(policy) = document(Some(&stored)).filter(|policy| !policy.differs_from_minio()) else {
        return Ok(stored);
    };
    let record = ImportRecord::read(service, access.bucket()).await?;
    let meaning = record.meaning(Some(&stored));
    let text = if meaning.is_some_and(|meaning| meaning.is_imported(&policy)) {
        policy.for_minio()
    } else if policy.is_anonymous_only() {
        // The bucket has AWS's meaning by now, or another site has imported it.
        policy.with_plain_grants()
    } else {
        return Ok(stored);
    };
    Ok(BucketPolicy { text })
}

/// Returns whether a user's own policies open a bucket of its account that came from MinIO.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn sees_bucket_from_minio(service: &Service, origin: &Origin) -> Result<bool, S3Error> {
    for name in ImportRecord::bucket_names(service).await? {
        if service.identities.sees_bucket(origin, &name)
            && let Some(bucket) = service.bucket(&BucketName::parse(&name)?).await?
            && bucket.owner == origin.user.id
        {
            let record = ImportRecord::read(service, &bucket).await?;
            let settings = service.settings(&bucket).await?;
            if record.meaning(settings.policy.as_ref()).is_some() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn denying(action: &str) -> BucketPolicy {
        let deny = json!({ "Effect": "Deny", "Principal": "*", "Action": action, "Resource": "arn:aws:s3:::media/*" });
        let text = json!({ "Statement": [deny] }).to_string();
        BucketPolicy { text }
    }

    fn record_of_old_release(url: &str, copied: &BucketPolicy) -> ImportRecord {
        let (mut record, source) = (ImportRecord::default(), SourceId::new(url, "media"));
        record.add_source(&source);
        record.copied_policy = source.digest_with(&copied.text);
        record
    }

    #[test]
    fn a_bucket_that_an_older_release_has_imported_keeps_the_meaning_of_its_policy() {
        let (original, other) = (denying("s3:PutObject"), denying("s3:GetObject"));
        let text = cairn_minio::translate_setting("policy", &original.text);
        let stored = BucketPolicy { text };
        for url in [MINIO_VOLUME, "http://minio"] {
            let record = record_of_old_release(url, &stored);
            let meaning = record.meaning(Some(&stored)).unwrap();
            assert_eq!(meaning.admit("media", None, &original).unwrap(), stored);
            assert!(meaning.admit("media", Some(&stored), &other).is_err());
        }
        let from_aws = record_of_old_release("http://aws", &original);
        assert_eq!(from_aws.meaning(Some(&original)), None);
    }

    #[test]
    fn mc_can_remove_the_grants_of_a_translated_policy_without_a_record() {
        let statement = |effect: &str, action: &str| json!({ "Effect": effect, "Principal": "*", "Action": action, "Resource": "arn:aws:s3:::media/*" });
        let statements = [
            statement("Allow", "s3:GetObject"),
            statement("Deny", "s3:PutObject"),
        ];
        let original = json!({ "Statement": statements }).to_string();
        let text = cairn_minio::translate_setting("policy", &original);
        let stored = BucketPolicy { text };

        let text = document(Some(&stored)).unwrap().with_plain_grants();
        let shown: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(shown["Statement"][0], statements[0]);
        assert_ne!(shown["Statement"][1], statements[1]);
        let sent_back = policy_from_minio_client(Some(&stored), BucketPolicy { text });
        assert_eq!(sent_back, stored);

        let binds_users = BucketPolicy { text: original };
        let admitted = policy_from_minio_client(Some(&stored), binds_users.clone());
        assert_eq!(admitted, binds_users);
    }

    #[test]
    fn a_denial_that_binds_users_already_is_not_weakened() {
        let policy = denying("s3:PutObject");
        let mut meaning = PolicyMeaning::Minio(BTreeSet::new());
        meaning.add_imported(document(Some(&policy)).as_ref());
        let admitted = meaning.admit("media", Some(&policy), &policy);
        assert_eq!(admitted.unwrap(), policy);
    }
}
