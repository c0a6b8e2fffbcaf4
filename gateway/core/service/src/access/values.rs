//! The values of the condition keys that are about the operation. They come from the intent and from nowhere else.
//!
//! A value is computed only when a statement asks for it. Where clients can write the same thing in several ways, such as
//! the name of a KMS key, the key has each spelling as a value.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};

use cairn_objects::Timestamp;
use cairn_objects::conditions::EtagMatch;
use cairn_objects::lock::Retention;
use cairn_policy::{
    Account, CannedAcl, Context, Grantee, Key, Permission, Plain, RequestedAcl, RequestedGrantee,
    Tagged,
};

use super::{
    BucketIntent, Change, Encrypted, Entry, Existing, Facet, Intent, Listing, NewAcl, NewTags,
    Stage, Writing,
};
use crate::objects::Version;

const DAY_MS: u64 = 24 * 3_600 * 1_000;

type Value<'a> = Option<Cow<'a, str>>;

/// All condition keys of a decision.
pub(super) struct Values<'a> {
    pub(super) intent: &'a Intent<'a>,
    pub(super) entry: Entry,
    pub(super) region: &'a str,
    /// The number and the ID of the account that owns the bucket.
    pub(super) owner: (Account, &'a str),
    pub(super) now: Timestamp,
    /// Supplies the keys about the caller, its connection, the time and the bucket.
    pub(super) caller: &'a dyn Context,
    /// Is set when a statement asks for a tag of the existing object.
    pub(super) asked_for_tags: &'a AtomicBool,
}

impl Context for Values<'_> {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        match key {
            Key::Plain(plain) => self.plain(*plain, index),
            Key::Tag(Tagged::ExistingObject, name) if index == 0 => self.existing_tag(name),
            Key::Tag(Tagged::RequestObject, name) if index == 0 => {
                let mut tags = (0..).map_while(|index| self.tags().get(index));
                let (_, value) = tags.find(|(key, _)| **key == **name)?;
                Some(value.into())
            }
            Key::Tag(Tagged::ExistingObject | Tagged::RequestObject, _) => None,
            Key::Tag(
                Tagged::Principal
                | Tagged::Request
                | Tagged::Resource
                | Tagged::Bucket
                | Tagged::Iam,
                _,
            )
            | Key::Claim(..) => self.caller.value(key, index),
        }
    }
}

impl<'a> Values<'a> {
    /// The table of all keys. It has no default arm, so that a new key does not compile before it has a source.
    #[rustfmt::skip]
    fn plain(&self, key: Plain, index: usize) -> Value<'a> {
        use Plain::*;
        match key {
            PrincipalIsAwsService if self.entry == Entry::Replication => (index == 0).then_some("true".into()),
            CurrentTime | EpochTime | FederatedProvider | MultiFactorAuthAge | MultiFactorAuthPresent | PrincipalAccount
            | PrincipalArn | PrincipalIsAwsService | PrincipalServiceName | PrincipalType | Referer | RequestedRegion
            | ResourceAccount | SecureTransport | SourceAccount | SourceArn | SourceIdentity | SourceIp | TokenIssueTime
            | UserAgent | UserId | UserName | ViaAwsService | S3AuthType | S3ResourceAccount | S3SignatureAge
            | S3SignatureVersion | S3TlsVersion | S3ContentSha256 => self.caller.value(&Key::Plain(key), index),
            // No operation on a bucket has these keys.
            TagKeys | S3LocationConstraint | IamPolicyArn | StsExternalId | StsRoleSessionName | StsSourceIdentity
            | StsTransitiveTagKeys => None,
            S3RequestObjectTagKeys => self.tags().get(index).map(|(key, _)| key.into()),
            S3IfMatch => etags(self.if_match()?, index),
            S3IfNoneMatch => etags(self.writing()?.if_none_match?, index),
            S3ObjectIfMatch => etags(self.annotated_if()?, index),
            S3CopySource => self.copy_source(index),
            S3KmsKeyId => self.kms_key(index),
            S3GrantFullControl => self.grantees(Permission::FullControl, index),
            S3GrantRead => self.grantees(Permission::Read, index),
            S3GrantReadAcp => self.grantees(Permission::ReadAcp, index),
            S3GrantWrite => self.grantees(Permission::Write, index),
            S3GrantWriteAcp => self.grantees(Permission::WriteAcp, index),
            // The remaining keys have one value.
            _ if index > 0 => None,
            S3Prefix => self.prefix().map(Cow::Borrowed),
            S3Delimiter => self.listing()?.delimiter.map(Cow::Borrowed),
            S3MaxKeys => Some(self.listing()?.max_keys?.to_string().into()),
            S3AnnotationPrefix => self.annotations()?.0.map(Cow::Borrowed),
            S3MaxAnnotationResults => Some(self.annotations()?.1?.to_string().into()),
            S3VersionId => self.version_id(),
            S3ObjectCreationOperation => Some(if self.creates_object() { "true" } else { "false" }.into()),
            S3ObjectLockLegalHold => Some(if self.legal_hold()? { "ON" } else { "OFF" }.into()),
            S3ObjectLockMode => Some(self.retention()?.mode.name().into()),
            S3ObjectLockRetainUntilDate => Some(self.retention()?.until.to_iso8601().into()),
            S3ObjectLockRemainingRetentionDays => self.retention_days(),
            S3Acl => self.canned_acl().map(Cow::Borrowed),
            S3MetadataDirective => Some(if self.writing()?.directives.replaces_metadata? { "REPLACE" } else { "COPY" }.into()),
            S3AnnotationDirective => Some(if self.writing()?.directives.copies_annotations? { "COPY" } else { "EXCLUDE" }.into()),
            S3ObjectOwnership => self.ownership().map(Cow::Borrowed),
            S3ServerSideEncryption => self.algorithm().map(Cow::Borrowed),
            S3CustomerAlgorithm => (self.encryption() == Encrypted::Customer).then_some("AES256".into()),
            S3StorageClass => self.writing()?.storage_class.map(Cow::Borrowed),
            S3WebsiteRedirectLocation => self.writing()?.redirect.map(Cow::Borrowed),
        }
    }

    fn writing(&self) -> Option<&'a Writing<'a>> {
        match self.intent {
            Intent::Write(writing) => Some(writing),
            _ => None,
        }
    }

    fn change(&self) -> Option<Change<'a>> {
        match self.intent {
            Intent::Change { change, .. } => Some(*change),
            _ => None,
        }
    }

    fn listing(&self) -> Option<Listing<'a>> {
        match self.intent {
            Intent::List(listing) => Some(*listing),
            _ => None,
        }
    }

    fn prefix(&self) -> Option<&'a str> {
        match self.intent {
            Intent::Bucket(BucketIntent::Listen { prefix }) => *prefix,
            _ => self.listing()?.prefix,
        }
    }

    /// Returns the prefix and the limit of a listing of annotations.
    fn annotations(&self) -> Option<(Option<&'a str>, Option<u64>)> {
        let Intent::Read { facet, .. } = self.intent else {
            return None;
        };
        match *facet {
            Facet::Annotations {
                prefix,
                max_results,
            } => Some((prefix, max_results)),
            _ => None,
        }
    }

    fn ownership(&self) -> Option<&'a str> {
        match self.intent {
            Intent::Bucket(BucketIntent::Configure { ownership, .. }) => *ownership,
            _ => None,
        }
    }

    fn version_id(&self) -> Value<'a> {
        match self.intent {
            Intent::Read { version, .. } | Intent::Change { version, .. } => match version {
                Version::Id(id) => Some(id.to_string().into()),
                Version::Newest | Version::AsOf(_) => None,
            },
            Intent::Delete { version_id, .. } => version_id.map(Cow::Borrowed),
            _ => None,
        }
    }

    fn existing_tag(&self, name: &str) -> Value<'a> {
        self.asked_for_tags.store(true, Ordering::Relaxed);
        let object = match self.intent.object() {
            Existing::Found(object) | Existing::InPlace(object) => object,
            Existing::Unknown | Existing::Missing => return None,
        };
        let mut tags = object.attributes.as_ref()?.tags.iter();
        Some(tags.find(|tag| tag.key == name)?.value.as_str().into())
    }

    fn creates_object(&self) -> bool {
        self.writing().is_some_and(|writing| match writing.stage {
            Stage::Whole | Stage::Completion => true,
            Stage::Beginning | Stage::Part | Stage::Chunks => false,
        })
    }

    fn if_match(&self) -> Option<&'a EtagMatch> {
        match self.intent {
            Intent::Delete { if_match, .. } => *if_match,
            _ => self.writing()?.if_match,
        }
    }

    fn annotated_if(&self) -> Option<&'a EtagMatch> {
        match self.change()? {
            Change::Annotation(if_match) | Change::DeleteAnnotation(if_match) => if_match,
            _ => None,
        }
    }

    fn copy_source(&self, index: usize) -> Value<'a> {
        let begins = ["", "/"].get(index)?;
        let (bucket, key) = self.writing()?.source?;
        Some(format!("{begins}{bucket}/{key}").into())
    }

    fn tags(&self) -> NewTags<'a> {
        match (self.writing(), self.change()) {
            (Some(writing), _) => writing.tags,
            (_, Some(Change::Tags(tags))) => NewTags::Asked(tags),
            _ => NewTags::Asked(&[]),
        }
    }

    fn retention(&self) -> Option<Retention> {
        match self.change() {
            Some(Change::Retention(retention) | Change::BypassGovernance(retention)) => retention,
            _ => self.writing()?.lock.retention,
        }
    }

    /// Returns the days until the retention ends, rounded up.
    fn retention_days(&self) -> Value<'a> {
        let begun = self.writing().and_then(|writing| writing.begun);
        let end = self.retention()?.until.millis();
        let left = end.saturating_sub(begun.unwrap_or(self.now).millis());
        Some(left.div_ceil(DAY_MS).to_string().into())
    }

    fn legal_hold(&self) -> Option<bool> {
        match self.change() {
            Some(Change::LegalHold { is_on }) => Some(is_on),
            _ => self.writing()?.lock.legal_hold.then_some(true),
        }
    }

    fn encryption(&self) -> Encrypted<'a> {
        match (self.writing(), self.change()) {
            (Some(writing), _) => writing.encryption,
            (_, Some(Change::Encryption(kms))) => Encrypted::Kms(kms.key.as_deref()),
            _ => Encrypted::None,
        }
    }

    fn algorithm(&self) -> Option<&'static str> {
        match self.encryption() {
            Encrypted::S3 => Some("AES256"),
            Encrypted::Kms(_) => Some("aws:kms"),
            Encrypted::None | Encrypted::Customer => None,
        }
    }

    /// Returns one of the names of the KMS key.
    fn kms_key(&self, index: usize) -> Value<'a> {
        let Encrypted::Kms(Some(id)) = self.encryption() else {
            return None;
        };
        let (region, account) = (self.region, self.owner.0);
        let name = match index {
            0 => return Some(id.into()),
            1 => format!("arn:aws:kms:{region}:{account}:key/{id}"),
            2 => cairn_policy::kms_key_anywhere(id),
            3 => format!("alias/{id}"),
            4 => format!("arn:aws:kms:{region}:{account}:alias/{id}"),
            // The form of MinIO.
            5 => format!("arn:aws:kms:{id}"),
            _ => return None,
        };
        Some(name.into())
    }

    fn acl(&self) -> NewAcl<'a> {
        match (self.intent, self.change()) {
            (Intent::Write(writing), _) => writing.acl,
            (Intent::Bucket(BucketIntent::Configure { acl, .. }), _) => NewAcl::asked(*acl),
            (_, Some(Change::Acl(acl))) => NewAcl::asked(acl),
            _ => NewAcl::None,
        }
    }

    fn canned_acl(&self) -> Option<&'static str> {
        match self.acl() {
            NewAcl::Asked(RequestedAcl::Canned(canned)) => Some(canned.name()),
            other => CannedAcl::name_of(&other.kept_shared()?, self.owner.1),
        }
    }

    /// Returns all grantees of a permission as one header. With one value for each, a list could add any grantee to one
    /// that a policy allows.
    fn grantees(&self, permission: Permission, index: usize) -> Value<'a> {
        let (quote, comma) = [("", ","), ("\"", ","), ("", ", "), ("\"", ", ")].get(index)?;
        let named = |grantee: &Grantee| match grantee {
            Grantee::Account(id) => format!("id={quote}{id}{quote}"),
            group => format!("uri={quote}{}{quote}", group.uri().unwrap_or_default()),
        };
        let mut all = Vec::new();
        // Only a document names an owner. As on AWS, conditions see headers only.
        if let NewAcl::Asked(RequestedAcl::Explicit { owner, grants }) = self.acl()
            && owner.is_none()
        {
            for grant in grants.iter().filter(|one| one.permission == permission) {
                all.push(match &grant.grantee {
                    RequestedGrantee::Named(grantee) => named(grantee),
                    RequestedGrantee::Email(to) => format!("emailAddress={quote}{to}{quote}"),
                });
            }
        } else if let Some(acl) = self.acl().kept_shared() {
            let owner = Grantee::Account(acl.owner);
            let grants = acl.grants.iter().filter(|one| one.permission == permission);
            let others = grants.filter(|grant| grant.grantee != owner);
            all.extend(others.map(|grant| named(&grant.grantee)));
        }
        (!all.is_empty()).then(|| all.join(comma).into())
    }
}

/// Returns the ETags of a precondition with and without quotes.
fn etags(condition: &EtagMatch, index: usize) -> Value<'static> {
    match (condition, index) {
        (EtagMatch::Any, 0) => Some("*".into()),
        (EtagMatch::OneOf(etags), 0) => Some(etags.join(", ").into()),
        (EtagMatch::OneOf(etags), 1) => Some(format!("\"{}\"", etags.join("\", \"")).into()),
        (EtagMatch::Any | EtagMatch::OneOf(_), _) => None,
    }
}

#[cfg(test)]
mod tests;
