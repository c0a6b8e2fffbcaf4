//! The encryption of objects, as clients ask for it and as responses describe it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use cairn_model::kms_key::{DEFAULT_KEY, is_key_id};
use cairn_model::limits::ENCRYPTION_CONTEXT_LEN_MAX;
use zeroize::Zeroizing;

use crate::error::{Code, S3Error};

/// The length of a key for AES-256 in bytes.
const KEY_LEN: usize = 32;

/// The beginning of the aliases of KMS keys.
pub const KMS_ALIAS: &str = "alias/";

/// A key that a client sends with each request for an object (SSE-C). Its memory is wiped when the last clone is
/// dropped, and `Debug` never shows it.
#[derive(Clone)]
pub struct CustomerKey(Arc<Zeroizing<[u8; KEY_LEN]>>);

impl CustomerKey {
    /// Wraps a key. Returns `None` if it has the wrong length.
    #[must_use]
    pub fn new(key: &[u8]) -> Option<Self> {
        let key = key.try_into().ok()?;
        Some(Self(Arc::new(Zeroizing::new(key))))
    }

    /// Returns the key, to encrypt or decrypt.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_slice()
    }

    /// Returns the MD5 of the key, which requests and responses contain.
    #[must_use]
    pub fn md5(&self) -> [u8; 16] {
        cairn_digest::Md5::of(self.as_bytes())
    }
}

impl fmt::Debug for CustomerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CustomerKey(..)")
    }
}

impl PartialEq for CustomerKey {
    fn eq(&self, other: &Self) -> bool {
        self.md5() == other.md5()
    }
}

impl Eq for CustomerKey {}

/// The encryption context that a client gives an object (SSE-KMS): pairs of texts, which are needed again to decrypt
/// the object. They are not secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EncryptionContext(BTreeMap<String, String>);

impl EncryptionContext {
    /// Parses a JSON object with texts as values.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn parse(json: &[u8]) -> Result<Self, S3Error> {
        const NAME: &str = "x-amz-server-side-encryption-context";
        if json.len() > ENCRYPTION_CONTEXT_LEN_MAX {
            let message = format!(
                "The encryption context is longer than {ENCRYPTION_CONTEXT_LEN_MAX} bytes."
            );
            return Err(S3Error::argument(NAME, "", message));
        }
        let pairs = serde_json::from_slice(json);
        pairs.map(Self).map_err(|error| {
            let message = format!("The encryption context is not a JSON object of texts: {error}");
            S3Error::argument(NAME, "", message)
        })
    }

    /// Returns the pairs as JSON, always in the same order. Without pairs, the text is empty.
    #[must_use]
    pub fn to_json(&self) -> String {
        if self.0.is_empty() {
            String::new()
        } else {
            serde_json::to_string(&self.0).unwrap_or_default()
        }
    }

    /// Returns the pairs.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Adds a pair.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<String>) -> Self {
        self.0.insert(name.to_owned(), value.into());
        self
    }
}

/// The KMS key with which an object is to be encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KmsRequest {
    /// The ID of the key. `None` means the key that Cairn creates for this purpose.
    pub key: Option<String>,
    /// The context of the client.
    pub context: EncryptionContext,
    /// Whether the objects of the bucket share a key below the KMS key. `None` leaves it to the bucket.
    pub bucket_key: Option<bool>,
}

/// The encryption that a client asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestedEncryption {
    /// With the key of the cluster (SSE-S3).
    S3,
    /// With a KMS key (SSE-KMS).
    Kms(KmsRequest),
    /// With a key of the client (SSE-C).
    Customer(CustomerKey),
}

/// The encryption of a stored object, as responses describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShownEncryption {
    /// With the key of the cluster (SSE-S3).
    S3,
    /// With a KMS key (SSE-KMS).
    Kms {
        /// The ARN of the key.
        key: String,
        /// The context of the client, as JSON. Only responses to writes contain it.
        context: Option<String>,
        /// Whether the objects of the bucket share a key below the KMS key.
        bucket_key: bool,
    },
    /// With a key of the client (SSE-C).
    Customer {
        /// The MD5 of the key.
        md5: [u8; 16],
    },
}

/// Parses the name of a KMS key: its ID, its alias, which is `alias/` and the ID, or an ARN of either. Returns `None`
/// for the key that Cairn creates itself.
///
/// # Errors
/// `InvalidArgument`.
pub fn kms_key_id(name: &str) -> Result<Option<String>, S3Error> {
    const NAME: &str = "x-amz-server-side-encryption-aws-kms-key-id";
    let id = match name.strip_prefix("arn:") {
        Some(arn) => of_arn(arn),
        None => Some(name.strip_prefix(KMS_ALIAS).unwrap_or(name)),
    };
    match id {
        Some("" | DEFAULT_KEY) => Ok(None),
        Some(id) if is_key_id(id) => Ok(Some(id.to_owned())),
        _ => Err(S3Error::argument(NAME, name, "Invalid KMS key ID.")),
    }
}

/// Returns the ID in the ARN of a KMS key, `aws:kms:REGION:ACCOUNT:key/ID`. MinIO writes `aws:kms:ID`.
fn of_arn(arn: &str) -> Option<&str> {
    let (service, resource) = arn.rsplit_once(':')?;
    let named = ["key/", KMS_ALIAS];
    let id = named
        .iter()
        .find_map(|before| resource.strip_prefix(*before));
    id.or_else(|| (service == "aws:kms").then_some(resource))
        .filter(|id| !id.is_empty())
}

/// Returns the error for a missing or wrong key of a client (SSE-C).
#[must_use]
pub fn wrong_customer_key(sent: Option<&CustomerKey>) -> S3Error {
    let message = match sent {
        None => {
            "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to \
             retrieve the object."
        }
        Some(_) => {
            "Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key."
        }
    };
    S3Error::because(Code::InvalidRequest, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_model::limits::ENCRYPTION_KEY_ID_LEN_MAX;

    #[test]
    fn a_key_is_named_by_its_id_or_arn() {
        for (name, id) in [
            ("testkey-1", Some("testkey-1")),
            (
                "arn:aws:kms:us-east-1:000000000002:key/a/b.c",
                Some("a/b.c"),
            ),
            ("alias/photos", Some("photos")),
            (
                "arn:aws:kms:us-east-1:000000000002:alias/photos",
                Some("photos"),
            ),
            ("arn:aws:kms:photos", Some("photos")),
            ("alias/aws/s3", None),
            ("arn:aws:kms:us-east-1:000000000002:key/aws/s3", None),
            ("arn:aws:kms:us-east-1:000000000002:alias/aws/s3", None),
            ("", None),
        ] {
            assert_eq!(kms_key_id(name).unwrap().as_deref(), id, "{name}");
        }
        let long = "k".repeat(ENCRYPTION_KEY_ID_LEN_MAX + 1);
        let others = [
            "arn:aws:kms:us-east-1:2:a",
            "arn:aws:kms:us-east-1:2:key/",
            "arn:aws:s3:::photos",
            "a b",
            "ä",
            "a//b",
            "a/..",
            &long,
        ];
        for name in others {
            let refused = kms_key_id(name).unwrap_err();
            assert_eq!(refused.code(), Code::InvalidArgument, "{name}");
        }
    }

    #[test]
    fn a_context_has_one_form() {
        let context = EncryptionContext::parse(br#"{ "b": "2", "a": "1" }"#).unwrap();
        assert_eq!(context.to_json(), r#"{"a":"1","b":"2"}"#);
        assert_eq!(EncryptionContext::parse(b"{}").unwrap().to_json(), "");
        let long = format!(r#"{{"a":"{}"}}"#, "1".repeat(ENCRYPTION_CONTEXT_LEN_MAX));
        for json in [r#"{"a":1}"#, "[]", "", &long] {
            let refused = EncryptionContext::parse(json.as_bytes()).unwrap_err();
            assert_eq!(refused.code(), Code::InvalidArgument, "{json}");
        }
    }

    #[test]
    fn a_customer_key_is_never_shown() {
        let key = CustomerKey::new(&[7; 32]).unwrap();
        assert_eq!(format!("{key:?}"), "CustomerKey(..)");
        assert_eq!(CustomerKey::new(&[7; 31]), None);
        assert_eq!(key.md5(), cairn_digest::Md5::of([7; 32]));
    }
}
