//! What a fork or a recovered bucket inherits from its source: the settings that protect objects, and none that grants
//! access or deletes objects. The command that creates the bucket contains them, so no object is ever without them.

use cairn_boxed::boxed;
use cairn_digest::Sha256;
use cairn_objects::settings::{BucketPolicy, Kind, PublicAccessBlock, Setting};
use cairn_objects::{BucketName, Code, S3Error};
use cairn_policy::{Place, Policy, denials_for, normalise_policy};
use cairn_wire::metadata as wire;
use serde_json::{Map, Value};

use crate::Service;
use crate::settings::{BucketSettings, parse, to_row};

/// How the inherited policy of a fork begins. Its ID follows.
const BEFORE_ID: &str = r#"{"Id":""#;
/// What separates this ID from the other elements.
const AFTER_ID: &str = r#"","#;
/// The condition keys that read the tags of a bucket, in lower case.
const TAG_KEYS: [&str; 2] = ["aws:resourcetag/", "s3:buckettag/"];

/// The bucket from which another bucket is created.
#[derive(Clone, Copy, Debug)]
pub struct SourceBucket<'a> {
    /// The name.
    pub name: &'a str,
    /// The settings.
    pub settings: &'a BucketSettings,
    /// The alias of the snapshot that fills the new bucket, if the new bucket is a fork.
    pub snapshot: Option<&'a str>,
}

/// Returns the ID of a fork's policy. The ID binds the other elements of the policy to the snapshot.
fn fork_id(snapshot: &str, elements: &str) -> String {
    format!(
        "fork-{}",
        hex::encode(Sha256::of([snapshot, elements].join("\n")))
    )
}

/// Returns whether the policy of a bucket is still the one that it inherited as a fork of this snapshot.
pub(crate) fn has_policy_of_fork(settings: &BucketSettings, snapshot: &str) -> bool {
    let Some(Setting::BucketPolicy(policy)) = settings.get(Kind::BucketPolicy) else {
        return false;
    };
    let parts = policy.text.strip_prefix(BEFORE_ID);
    let parts = parts.and_then(|rest| rest.split_once(AFTER_ID));
    parts.is_some_and(|(id, elements)| id == fork_id(snapshot, elements))
}

impl SourceBucket<'_> {
    fn policy_for(&self, to: &BucketName) -> Result<Option<String>, S3Error> {
        let refusal = |why: &str| {
            let (from, to) = (self.name, to.as_str());
            let message = format!(
                "The bucket {to} cannot get the Deny statements of {from}. {why} Create {to} with `cairn mb s3://{to}`, set its policy, and then copy or recover the objects into it."
            );
            S3Error::because(Code::InvalidRequest, message)
        };
        if self.settings.is_unreadable() {
            return Err(refusal("A setting of the source cannot be read."));
        }
        let Some(Setting::BucketPolicy(policy)) = self.settings.get(Kind::BucketPolicy) else {
            return Ok(None);
        };
        let denials = denials_for(&policy.text, self.name, to.as_str());
        let Some(mut text) = denials.map_err(|fault| refusal(fault.message()))? else {
            return Ok(None);
        };
        if let Some((snapshot, elements)) = self.snapshot.zip(text.strip_prefix('{')) {
            let id = fork_id(snapshot, elements);
            text = format!("{BEFORE_ID}{id}{AFTER_ID}{elements}");
        }
        // A longer name can take the policy beyond its size limit.
        Policy::parse(&text, Place::Bucket(to.as_str()))
            .map_err(|fault| refusal(fault.message()))?;
        Ok(Some(text))
    }
}

/// Returns the Deny statements of the bucket `from` as they apply to the bucket `to`, in a form that can be compared. Returns
/// `None` if they cannot be renamed.
fn denials(settings: &BucketSettings, from: &str, to: &str) -> Option<Vec<Map<String, Value>>> {
    let Some(Setting::BucketPolicy(policy)) = settings.get(Kind::BucketPolicy) else {
        return Some(Vec::new());
    };
    let Some(text) = denials_for(&policy.text, from, to).ok()? else {
        return Some(Vec::new());
    };
    let mut policy: Map<String, Value> = serde_json::from_str(&normalise_policy(&text)).ok()?;
    let mut statements: Vec<Map<String, Value>> =
        serde_json::from_value(policy.remove("Statement")?).ok()?;
    for statement in &mut statements {
        statement.remove("Sid");
        // A policy may have a single value in place of a list.
        for value in statement.values_mut().filter(|value| !value.is_array()) {
            *value = Value::Array(vec![value.take()]);
        }
    }
    Some(statements)
}

impl Service {
    /// Refuses to recover the objects of `original`, a bucket in a backup with these `settings`, into another existing bucket
    /// that lacks a Deny statement of the original. A start can have created that bucket again under the old name.
    ///
    /// # Errors
    /// `InvalidRequest`, `ServiceUnavailable`.
    #[boxed]
    pub async fn check_inheritance(
        &self,
        original: &wire::Bucket,
        settings: &[wire::BucketSetting],
        existing: &wire::Bucket,
    ) -> Result<(), S3Error> {
        // The owner of the original itself has chosen its present settings.
        if (existing.id, existing.created_ms) == (original.id, original.created_ms) {
            return Ok(());
        }
        let (from, to) = (&original.name, &existing.name);
        let (old, new) = (parse(from, settings)?, self.settings(existing).await?);
        let present = denials(&new, to, to).unwrap_or_default();
        let wanted = denials(&old, from, to);
        if wanted.is_some_and(|wanted| wanted.iter().all(|one| present.contains(one))) {
            return Ok(());
        }
        let message = format!(
            "The policy of {from} had Deny statements that the existing bucket {to} lacks, so nothing was recovered. Name a bucket that does not exist with --to, which gets these statements. Otherwise delete {to} if it is empty, or add the same statements to its policy."
        );
        Err(S3Error::because(Code::InvalidRequest, message))
    }

    /// Returns the first settings of the bucket `to`, which is created from `source`.
    ///
    /// # Errors
    /// `InvalidRequest` if the Deny statements cannot be copied, and `ServiceUnavailable`.
    #[boxed]
    pub async fn inherited_settings(
        &self,
        source: SourceBucket<'_>,
        to: &BucketName,
    ) -> Result<Vec<wire::BucketSetting>, S3Error> {
        let policy = source.policy_for(to)?;
        let block = if self.blocks_public_access().await? {
            Some(Setting::PublicAccessBlock(
                PublicAccessBlock::of_everything(),
            ))
        } else {
            source.settings.get(Kind::PublicAccessBlock)
        };
        // A Deny that tests the tags of the bucket would have another effect without them.
        let statements = policy.as_deref().unwrap_or_default().to_lowercase();
        let needs_tags = TAG_KEYS.iter().any(|key| statements.contains(key));
        let settings = [
            source.settings.get(Kind::BucketEncryption),
            source.settings.get(Kind::OwnershipControls),
            source.settings.get(Kind::Tagging).filter(|_| needs_tags),
            block,
            policy.map(|text| Setting::BucketPolicy(BucketPolicy { text })),
        ];
        settings.iter().flatten().map(to_row).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the policy that a recovered bucket gets from one that denies access to these resources.
    fn inherited(resources: &[String], to: &str) -> Result<Option<String>, S3Error> {
        let deny =
            json!({"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": resources});
        let text = json!({"Statement": deny}).to_string();
        let row = to_row(&Setting::BucketPolicy(BucketPolicy { text })).unwrap();
        let source = SourceBucket {
            name: "pay",
            settings: &parse("pay", &[row]).unwrap(),
            snapshot: None,
        };
        source.policy_for(&BucketName::parse(to).unwrap())
    }

    #[test]
    fn a_recovered_bucket_gets_all_denials_or_is_refused() {
        let resources: Vec<_> = (0..500)
            .map(|number| format!("arn:aws:s3:::pay/{number}/*"))
            .collect();
        for to in ["pay", "new"] {
            let policy = inherited(&resources, to).unwrap().unwrap();
            assert!(policy.contains(&format!(":::{to}/499/*")));
        }
        let too_long = inherited(&resources, &"long".repeat(15)).unwrap_err();
        assert!(too_long.message().contains("cairn mb"));
    }
}
