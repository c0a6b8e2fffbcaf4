//! The condition keys, and where their values come from.

use std::borrow::Cow;
use std::fmt;

use crate::claims;

/// Supplies the values of condition keys. A key is asked for only when a statement needs it.
pub trait Context {
    /// Returns the value of a key with this index, starting at 0, or `None` after the last one. A
    /// key without values is absent from the request.
    ///
    /// Values are text as AWS writes it: `true` and `false`, decimal numbers, times such as
    /// `2030-01-31T12:00:00Z`, addresses without a port.
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>>;
}

/// A condition key. Its name is compared without regard to letter case.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Key {
    /// A key that consists of its name only, for example `aws:SourceIp`.
    Plain(Plain),
    /// A key that names a tag, for example `aws:PrincipalTag/team`.
    Tag(Tagged, Box<str>),
    /// A claim of an identity provider, for example `accounts.example.com:sub`: the provider
    /// without `https://`, or `jwt` or `ldap`, and the name of the claim.
    Claim(Box<str>, Box<str>),
}

macro_rules! names {
    ($(#[$about:meta])* $type:ident { $($variant:ident $name:literal,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $(#[doc = concat!("`", $name, "`")] $variant,)*
        }

        impl $type {
            /// All keys of this type.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// Returns the name as AWS writes it.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

names! {
    /// The keys that consist of their name only.
    Plain {
        CurrentTime "aws:CurrentTime",
        EpochTime "aws:EpochTime",
        FederatedProvider "aws:FederatedProvider",
        MultiFactorAuthAge "aws:MultiFactorAuthAge",
        MultiFactorAuthPresent "aws:MultiFactorAuthPresent",
        PrincipalAccount "aws:PrincipalAccount",
        PrincipalArn "aws:PrincipalArn",
        PrincipalIsAwsService "aws:PrincipalIsAWSService",
        PrincipalServiceName "aws:PrincipalServiceName",
        PrincipalType "aws:PrincipalType",
        Referer "aws:Referer",
        RequestedRegion "aws:RequestedRegion",
        ResourceAccount "aws:ResourceAccount",
        SecureTransport "aws:SecureTransport",
        SourceAccount "aws:SourceAccount",
        SourceArn "aws:SourceArn",
        SourceIdentity "aws:SourceIdentity",
        SourceIp "aws:SourceIp",
        TagKeys "aws:TagKeys",
        TokenIssueTime "aws:TokenIssueTime",
        UserAgent "aws:UserAgent",
        UserId "aws:userid",
        UserName "aws:username",
        ViaAwsService "aws:ViaAWSService",
        S3AnnotationPrefix "s3:annotation-prefix",
        S3AuthType "s3:authType",
        S3Delimiter "s3:delimiter",
        S3IfMatch "s3:if-match",
        S3IfNoneMatch "s3:if-none-match",
        S3LocationConstraint "s3:locationconstraint",
        S3MaxAnnotationResults "s3:max-annotation-results",
        S3MaxKeys "s3:max-keys",
        S3ObjectCreationOperation "s3:ObjectCreationOperation",
        S3ObjectLockLegalHold "s3:object-lock-legal-hold",
        S3ObjectLockMode "s3:object-lock-mode",
        S3ObjectLockRemainingRetentionDays "s3:object-lock-remaining-retention-days",
        S3ObjectLockRetainUntilDate "s3:object-lock-retain-until-date",
        S3Prefix "s3:prefix",
        S3RequestObjectTagKeys "s3:RequestObjectTagKeys",
        S3ResourceAccount "s3:ResourceAccount",
        S3SignatureAge "s3:signatureAge",
        S3SignatureVersion "s3:signatureversion",
        S3TlsVersion "s3:TlsVersion",
        S3VersionId "s3:VersionId",
        S3Acl "s3:x-amz-acl",
        S3ContentSha256 "s3:x-amz-content-sha256",
        S3CopySource "s3:x-amz-copy-source",
        S3GrantFullControl "s3:x-amz-grant-full-control",
        S3GrantRead "s3:x-amz-grant-read",
        S3GrantReadAcp "s3:x-amz-grant-read-acp",
        S3GrantWrite "s3:x-amz-grant-write",
        S3GrantWriteAcp "s3:x-amz-grant-write-acp",
        S3MetadataDirective "s3:x-amz-metadata-directive",
        S3AnnotationDirective "s3:x-amz-object-annotation-directive",
        S3ObjectIfMatch "s3:x-amz-object-if-match",
        S3ObjectOwnership "s3:x-amz-object-ownership",
        S3ServerSideEncryption "s3:x-amz-server-side-encryption",
        S3KmsKeyId "s3:x-amz-server-side-encryption-aws-kms-key-id",
        S3CustomerAlgorithm "s3:x-amz-server-side-encryption-customer-algorithm",
        S3StorageClass "s3:x-amz-storage-class",
        S3WebsiteRedirectLocation "s3:x-amz-website-redirect-location",
        IamPolicyArn "iam:PolicyARN",
        StsExternalId "sts:ExternalId",
        StsRoleSessionName "sts:RoleSessionName",
        StsSourceIdentity "sts:SourceIdentity",
        StsTransitiveTagKeys "sts:TransitiveTagKeys",
    }
}

names! {
    /// The keys that end in the name of a tag.
    Tagged {
        Principal "aws:PrincipalTag/",
        Request "aws:RequestTag/",
        Resource "aws:ResourceTag/",
        ExistingObject "s3:ExistingObjectTag/",
        RequestObject "s3:RequestObjectTag/",
        Bucket "s3:BucketTag/",
        Iam "iam:ResourceTag/",
    }
}

/// Keys of AWS that no request to Cairn can have, and what they belong to. The name may be the
/// beginning of several keys.
const FOREIGN: [(&str, &str); 24] = [
    ("aws:PrincipalOrg", "organizations"),
    ("aws:ResourceOrg", "organizations"),
    ("aws:SourceOrg", "organizations"),
    ("aws:VpceOrg", "organizations"),
    ("aws:AssumedRoot", "organizations"),
    ("aws:SourceVpc", "virtual private clouds"),
    ("aws:VpcSourceIp", "virtual private clouds"),
    ("aws:VpceAccount", "virtual private clouds"),
    ("aws:Ec2InstanceSource", "virtual private clouds"),
    ("ec2:", "EC2"),
    ("aws:CalledVia", "calls between services of AWS"),
    ("aws:PrincipalServiceNamesList", "services of AWS"),
    ("aws:ChatbotSourceArn", "services of AWS"),
    ("s3:DataAccessPoint", "access points"),
    ("s3:AccessPoint", "access points"),
    ("s3:AccessGrantsInstanceArn", "access grants"),
    ("s3:ExistingJob", "S3 Batch Operations"),
    ("s3:RequestJob", "S3 Batch Operations"),
    ("s3:JobSuspendedCause", "S3 Batch Operations"),
    ("s3:destinationRegion", "S3 Multi-Region Access Points"),
    (
        "s3:isReplicationPauseRequest",
        "AWS Fault Injection Service",
    ),
    (
        "s3:InventoryAccessibleOptionalFields",
        "S3 Inventory of AWS",
    ),
    ("iam:PermissionsBoundary", "permissions boundaries"),
    ("iam:PassedToService", "services of AWS"),
];

impl Key {
    /// Parses the name of a key.
    ///
    /// # Errors
    /// The end of a sentence that begins with the key and says why a policy cannot use it.
    pub fn parse(name: &str) -> Result<Self, String> {
        let plain = Plain::ALL.iter();
        if let Some(key) = plain
            .copied()
            .find(|key| key.name().eq_ignore_ascii_case(name))
        {
            return Ok(Self::Plain(key));
        }
        for tagged in Tagged::ALL {
            match tail(name, tagged.name()) {
                Some("") => return Err("lacks the name of a tag".to_owned()),
                Some(tag) => return Ok(Self::Tag(*tagged, tag.into())),
                None => {}
            }
        }
        let mut foreign = FOREIGN.iter();
        if let Some((_, what)) = foreign.find(|(start, _)| tail(name, start).is_some()) {
            return Err(format!("belongs to {what}, which Cairn does not have"));
        }
        if let Some(parsed) = claims::parse(name) {
            return parsed;
        }
        match name.rsplit_once(':') {
            Some((issuer, claim)) if is_issuer(issuer) && is_claim(claim) => {
                Ok(Self::Claim(issuer.into(), claim.into()))
            }
            _ => Err("is not a known condition key".to_owned()),
        }
    }

    /// Whether the values of this key are spellings of one thing, of which a policy needs to name only one.
    pub(crate) fn has_spellings(&self) -> bool {
        const SPELLED: [Plain; 10] = [
            Plain::S3CopySource,
            Plain::S3KmsKeyId,
            Plain::S3IfMatch,
            Plain::S3IfNoneMatch,
            Plain::S3ObjectIfMatch,
            Plain::S3GrantFullControl,
            Plain::S3GrantRead,
            Plain::S3GrantReadAcp,
            Plain::S3GrantWrite,
            Plain::S3GrantWriteAcp,
        ];
        matches!(self, Self::Plain(key) if SPELLED.contains(key))
    }

    /// Returns another spelling of a value that a policy lists for this key. Every account can use every KMS key, so the
    /// region and the account in the ARN of a key say nothing.
    pub(crate) fn respell(&self, value: &str) -> Option<String> {
        if *self != Self::Plain(Plain::S3KmsKeyId) {
            return None;
        }
        let parts: Vec<&str> = value.split(':').collect();
        let ["arn", _, "kms", _, _, name] = parts.as_slice() else {
            return None;
        };
        let id = name.strip_prefix("key/").or(name.strip_prefix("alias/"))?;
        (!id.contains(['*', '?', '$'])).then(|| kms_key_anywhere(id))
    }

    /// Whether a request can have several values for this key.
    pub(crate) fn is_list(&self) -> bool {
        use Plain::{S3RequestObjectTagKeys, StsTransitiveTagKeys, TagKeys};
        let lists = [TagKeys, S3RequestObjectTagKeys, StsTransitiveTagKeys];
        match self {
            Self::Plain(key) => lists.contains(key),
            Self::Claim(source, claim) => claims::is_list(source, claim),
            Self::Tag(..) => false,
        }
    }
}

/// Returns the ARN of a KMS key without a region and an account. As a value of the key of a request, it matches every
/// ARN of that key in a policy.
#[must_use]
pub fn kms_key_anywhere(id: &str) -> String {
    format!("arn:aws:kms:::key/{id}")
}

/// The rest of a name that begins with `start` in any letter case.
fn tail<'n>(name: &'n str, start: &str) -> Option<&'n str> {
    let (head, tail) = name.split_at_checked(start.len())?;
    head.eq_ignore_ascii_case(start).then_some(tail)
}

/// Whether this is the address of an identity provider. Names of services have no dot, no slash and no port.
pub(crate) fn is_issuer(text: &str) -> bool {
    let port = text.split_once(':').map(|(_, port)| port.parse::<u16>());
    let is_address = |c: char| c.is_ascii_alphanumeric() || "-._~/:%".contains(c);
    (text.contains(['.', '/']) || matches!(port, Some(Ok(_))))
        && text.starts_with(char::is_alphanumeric)
        && text.chars().all(is_address)
}

fn is_claim(text: &str) -> bool {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    !text.is_empty() && text.chars().all(is_name)
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(key) => f.write_str(key.name()),
            Self::Tag(tagged, tag) => write!(f, "{}{tag}", tagged.name()),
            Self::Claim(issuer, claim) => write!(f, "{issuer}:{claim}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_parsed_in_any_letter_case() {
        for key in Plain::ALL {
            assert_eq!(Key::parse(key.name()), Ok(Key::Plain(*key)));
            let shouted = key.name().to_ascii_uppercase();
            assert_eq!(Key::parse(&shouted), Ok(Key::Plain(*key)));
        }
        for tagged in Tagged::ALL {
            let key = Key::parse(&format!("{}Team/A", tagged.name())).unwrap();
            assert_eq!(key, Key::Tag(*tagged, "Team/A".into()));
            assert_eq!(key.to_string(), format!("{}Team/A", tagged.name()));
        }
    }

    #[test]
    fn claims_belong_to_the_address_of_a_provider() {
        for (name, issuer, claim) in [
            ("accounts.example.com:sub", "accounts.example.com", "sub"),
            (
                "localhost:8080/realms/demo:aud",
                "localhost:8080/realms/demo",
                "aud",
            ),
        ] {
            let key = Key::parse(name).unwrap();
            assert_eq!(key, Key::Claim(issuer.into(), claim.into()));
            assert_eq!(key.to_string(), name);
        }
    }

    #[test]
    fn other_names_are_refused_with_the_reason() {
        for (name, reason) in [
            ("aws:SourceVpce", "virtual private clouds"),
            ("aws:principalorgid", "organizations"),
            ("s3:DataAccessPointArn", "access points"),
            ("aws:RequestTag/", "lacks the name of a tag"),
            ("s3:prefixes", "not a known"),
            ("SourceIp", "not a known"),
            ("", "not a known"),
            ("ä:b", "not a known"),
        ] {
            let fault = Key::parse(name).unwrap_err();
            assert!(fault.contains(reason), "{name}: {fault}");
        }
    }
}
