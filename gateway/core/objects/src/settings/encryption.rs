//! The default encryption of a bucket, and the kinds of encryption that it refuses.

use serde::{Deserialize, Serialize};

use super::{Check, malformed};
use crate::encryption::{EncryptionContext, KmsRequest, RequestedEncryption, kms_key_id};
use crate::error::S3Error;

/// The default encryption of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketEncryption {
    /// The only rule.
    #[serde(rename = "Rule")]
    pub rule: EncryptionRule,
}

/// The encryption of new objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EncryptionRule {
    /// The encryption of an object for which the client asks for none.
    #[serde(
        rename = "ApplyServerSideEncryptionByDefault",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub default: Option<DefaultEncryption>,
    /// Whether the objects of the bucket share a key below the KMS key.
    #[serde(
        rename = "BucketKeyEnabled",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub bucket_key: Option<String>,
    /// What clients must not use.
    #[serde(
        rename = "BlockedEncryptionTypes",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub blocked: Option<BlockedTypes>,
}

/// An algorithm and a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DefaultEncryption {
    /// `AES256` or `aws:kms`.
    #[serde(rename = "SSEAlgorithm")]
    pub algorithm: String,
    /// The KMS key, as the client named it.
    #[serde(
        rename = "KMSMasterKeyID",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub key: Option<String>,
}

/// The kinds of encryption that clients must not use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BlockedTypes {
    /// `SSE-C`, or `NONE` to block nothing.
    #[serde(rename = "EncryptionType", default)]
    pub types: Vec<String>,
}

impl BucketEncryption {
    /// Returns SSE-S3 for all objects.
    #[must_use]
    pub fn of_s3() -> Self {
        let mut encryption = Self::default();
        encryption.rule.default = Some(DefaultEncryption {
            algorithm: "AES256".to_owned(),
            key: None,
        });
        encryption
    }

    /// Returns the encryption of an object for which the client asks for none.
    #[must_use]
    pub fn by_default(&self) -> Option<RequestedEncryption> {
        let default = self.rule.default.as_ref()?;
        match default.algorithm.as_str() {
            "aws:kms" => Some(RequestedEncryption::Kms(KmsRequest {
                // The name was checked before it was stored.
                key: default
                    .key
                    .as_deref()
                    .and_then(|name| kms_key_id(name).ok()?),
                context: EncryptionContext::default(),
                bucket_key: None,
            })),
            _ => Some(RequestedEncryption::S3),
        }
    }

    /// Returns the setting as responses show it: they always say whether the objects share a key, as on AWS.
    #[must_use]
    pub fn with_flag(mut self) -> Self {
        let flag = &mut self.rule.bucket_key;
        flag.get_or_insert_with(|| "false".to_owned());
        self
    }

    /// Returns whether the objects of the bucket share a key below the KMS key, unless the client says otherwise.
    #[must_use]
    pub fn has_bucket_key(&self) -> bool {
        self.rule.bucket_key.as_deref() == Some("true")
    }

    /// Returns whether clients must not send keys of their own.
    #[must_use]
    pub fn blocks_customer_keys(&self) -> bool {
        let blocked = self.rule.blocked.as_ref();
        blocked.is_some_and(|blocked| blocked.types.iter().any(|one| one == "SSE-C"))
    }
}

impl Check for BucketEncryption {
    fn checked(mut self) -> Result<Self, S3Error> {
        if let Some(default) = &mut self.rule.default {
            default.check()?;
        }
        if let Some(flag) = &mut self.rule.bucket_key {
            *flag = match flag.trim().to_ascii_lowercase().as_str() {
                "true" | "1" => "true".to_owned(),
                "false" | "0" => "false".to_owned(),
                _ => return Err(malformed(format!("{flag:?}, expected true or false"))),
            };
        }
        for one in self
            .rule
            .blocked
            .iter_mut()
            .flat_map(|blocked| &mut blocked.types)
        {
            *one = one.trim().to_owned();
            if !["SSE-C", "NONE"].contains(&one.as_str()) {
                let why = format!("<EncryptionType> is {one:?}, expected SSE-C or NONE");
                return Err(malformed(why));
            }
        }
        Ok(self)
    }
}

impl DefaultEncryption {
    fn check(&mut self) -> Result<(), S3Error> {
        self.algorithm = self.algorithm.trim().to_owned();
        let key = self.key.take().map(|key| key.trim().to_owned());
        self.key = key.filter(|key| !key.is_empty());
        match (self.algorithm.as_str(), &self.key) {
            ("AES256", Some(key)) => {
                let message = "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms";
                Err(S3Error::argument("KMSMasterKeyID", key, message))
            }
            ("aws:kms", Some(key)) => kms_key_id(key).map(drop),
            ("AES256" | "aws:kms", None) => Ok(()),
            (other @ ("aws:kms:dsse" | "aws:fsx" | "aws:backup"), _) => {
                Err(S3Error::not_implemented(format!("The encryption {other}")))
            }
            (other, _) => {
                let why = format!("<SSEAlgorithm> is {other:?}, expected AES256 or aws:kms");
                Err(malformed(why))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;

    fn of(algorithm: &str, key: Option<&str>) -> Result<BucketEncryption, S3Error> {
        let mut encryption = BucketEncryption::of_s3();
        encryption.rule.default = Some(DefaultEncryption {
            algorithm: algorithm.to_owned(),
            key: key.map(str::to_owned),
        });
        encryption.checked()
    }

    #[test]
    fn the_default_is_what_the_rule_says() {
        let default = |algorithm, key| of(algorithm, key).unwrap().by_default();
        let kms = |key: Option<&str>| {
            let key = key.map(str::to_owned);
            Some(RequestedEncryption::Kms(KmsRequest {
                key,
                ..KmsRequest::default()
            }))
        };
        assert_eq!(default(" AES256\n", None), Some(RequestedEncryption::S3));
        assert_eq!(default("aws:kms", None), kms(None));
        assert_eq!(default("aws:kms", Some("a")), kms(Some("a")));
        let arn = "arn:aws:kms:us-east-1:000000000002:key/a";
        assert_eq!(default("aws:kms", Some(arn)), kms(Some("a")));
        assert_eq!(BucketEncryption::default().rule.default, None);
    }

    #[test]
    fn impossible_rules_are_refused() {
        for (algorithm, key, code) in [
            ("AES256", Some("a"), Code::InvalidArgument),
            ("aws:kms", Some("a b"), Code::InvalidArgument),
            ("aws:kms:dsse", None, Code::NotImplemented),
            ("AES128", None, Code::MalformedXML),
        ] {
            assert_eq!(of(algorithm, key).unwrap_err().code(), code, "{algorithm}");
        }
    }

    #[test]
    fn keys_of_clients_can_be_blocked() {
        let blocking = |one: &str| {
            let mut encryption = BucketEncryption::of_s3();
            let types = vec![one.to_owned()];
            encryption.rule.blocked = Some(BlockedTypes { types });
            encryption.checked()
        };
        assert!(blocking(" SSE-C").unwrap().blocks_customer_keys());
        assert!(!blocking("NONE").unwrap().blocks_customer_keys());
        assert_eq!(blocking("SSE-S3").unwrap_err().code(), Code::MalformedXML);
        assert!(!BucketEncryption::of_s3().blocks_customer_keys());
    }
}
