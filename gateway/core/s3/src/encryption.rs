//! The encryption of objects in headers.
//!
//! | header, after `x-amz-server-side-encryption` | meaning |
//! |---|---|
//! | (nothing) | `AES256` for SSE-S3, `aws:kms` for SSE-KMS |
//! | `-aws-kms-key-id`, `-context`, `-bucket-key-enabled` | the key of SSE-KMS and how it is used |
//! | `-customer-algorithm`, `-customer-key`, `-customer-key-md5` | the key of SSE-C |
//!
//! The names of the headers with the key for the source of a copy begin with `x-amz-copy-source-server-side-encryption`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_model::kms_key::DEFAULT_KEY;
use cairn_objects::encryption::{CustomerKey, EncryptionContext};
use http::Response;
use http::header::{HeaderMap, HeaderName, HeaderValue};

pub use cairn_objects::encryption::{KmsRequest, RequestedEncryption, ShownEncryption, kms_key_id};

use crate::error::{Code, S3Error};
use crate::head::Head;

/// The names of all headers about the encryption of an object begin with this one.
const ENCRYPTION: &str = "x-amz-server-side-encryption";
const KMS_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CONTEXT: &str = "x-amz-server-side-encryption-context";
const BUCKET_KEY: &str = "x-amz-server-side-encryption-bucket-key-enabled";

/// The three headers with a key of a client.
struct CustomerHeaders {
    /// What the three names begin with.
    start: &'static str,
    algorithm: &'static str,
    key: &'static str,
    md5: &'static str,
}

const CUSTOMER: CustomerHeaders = CustomerHeaders {
    start: "x-amz-server-side-encryption-customer-",
    algorithm: "x-amz-server-side-encryption-customer-algorithm",
    key: "x-amz-server-side-encryption-customer-key",
    md5: "x-amz-server-side-encryption-customer-key-md5",
};

const SOURCE: CustomerHeaders = CustomerHeaders {
    start: "x-amz-copy-source-server-side-encryption-customer-",
    algorithm: "x-amz-copy-source-server-side-encryption-customer-algorithm",
    key: "x-amz-copy-source-server-side-encryption-customer-key",
    md5: "x-amz-copy-source-server-side-encryption-customer-key-md5",
};

/// Returns the encryption that a request asks for. `None` leaves it to the bucket.
///
/// # Errors
/// `InvalidArgument` for unknown values and combinations, `NotImplemented` for an encryption that only AWS has, and the
/// errors of [`customer_key`].
pub fn requested(head: &Head) -> Result<Option<RequestedEncryption>, S3Error> {
    if !head.has_any([ENCRYPTION]) {
        return Ok(None);
    }
    let value = |name| {
        head.header(name)
            .map(|text| text.filter(|text| !text.is_empty()))
    };
    let method = value(ENCRYPTION)?;
    if let Some(key) = customer_key(head)? {
        return match method {
            None => Ok(Some(RequestedEncryption::Customer(key))),
            Some(method) => {
                let message = "Server Side Encryption with Customer provided key is incompatible with the encryption \
                               method specified";
                Err(S3Error::argument(ENCRYPTION, method, message))
            }
        };
    }
    let (key, context) = (value(KMS_KEY)?, value(CONTEXT)?);
    match method {
        Some("aws:kms") => Ok(Some(RequestedEncryption::Kms(KmsRequest {
            key: key.map(named_key).transpose()?,
            context: context.map(parse_context).transpose()?.unwrap_or_default(),
            bucket_key: value(BUCKET_KEY)?.map(flag).transpose()?,
        }))),
        None | Some("AES256") => match (key, context) {
            (None, None) => Ok(method.map(|_| RequestedEncryption::S3)),
            (key, _) => {
                let name = key.map_or(CONTEXT, |_| KMS_KEY);
                let message = format!("{name} needs {ENCRYPTION}: aws:kms");
                Err(S3Error::argument(name, key.unwrap_or_default(), message))
            }
        },
        Some(other @ ("aws:kms:dsse" | "aws:fsx" | "aws:backup")) => {
            Err(crate::headers::missing(ENCRYPTION, other))
        }
        Some(other) => {
            let message = "The encryption method specified is not supported";
            Err(S3Error::argument(ENCRYPTION, other, message))
        }
    }
}

/// Returns the ID of a key that a request names. Policies can tell the default key from none.
fn named_key(name: &str) -> Result<String, S3Error> {
    Ok(kms_key_id(name)?.unwrap_or_else(|| DEFAULT_KEY.to_owned()))
}

fn parse_context(text: &str) -> Result<EncryptionContext, S3Error> {
    let json = STANDARD.decode(text).map_err(|_| {
        let message = "The encryption context must be base64-encoded JSON.";
        S3Error::argument(CONTEXT, "", message)
    })?;
    EncryptionContext::parse(&json)
}

fn flag(text: &str) -> Result<bool, S3Error> {
    match text.to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err(crate::headers::invalid(BUCKET_KEY, text)),
    }
}

/// Returns the key that a client sends for the object of its request (SSE-C).
///
/// # Errors
/// `InvalidArgument` and `InvalidEncryptionAlgorithmError`. No error contains the key.
pub fn customer_key(head: &Head) -> Result<Option<CustomerKey>, S3Error> {
    CUSTOMER.parse(head)
}

/// Returns the key that a client sends for the source of a copy (SSE-C).
///
/// # Errors
/// As [`customer_key`].
pub fn source_key(head: &Head) -> Result<Option<CustomerKey>, S3Error> {
    SOURCE.parse(head)
}

/// Returns whether a request contains a key of a client, or a part of one.
#[must_use]
pub fn has_customer_key(head: &Head) -> bool {
    head.has_any([CUSTOMER.start, SOURCE.start])
}

/// Refuses a read that asks for an encryption, as AWS does. Only writes choose one.
///
/// # Errors
/// `InvalidArgument`.
pub fn check_read(head: &Head) -> Result<(), S3Error> {
    match head.header(ENCRYPTION)? {
        None => Ok(()),
        Some(value) => {
            let message = format!("{ENCRYPTION} header is not supported for this operation.");
            Err(S3Error::argument(ENCRYPTION, value, message))
        }
    }
}

impl CustomerHeaders {
    fn parse(&self, head: &Head) -> Result<Option<CustomerKey>, S3Error> {
        if !head.has_any([self.start]) {
            return Ok(None);
        }
        let value = |name| {
            head.header(name)
                .map(|text| text.filter(|text| !text.is_empty()))
        };
        let (algorithm, key, md5) = (value(self.algorithm)?, value(self.key)?, value(self.md5)?);
        if (algorithm, key, md5) == (None, None, None) {
            return Ok(None);
        }
        let named = |error: S3Error| error.with("ArgumentName", ENCRYPTION);
        let refuse = |message| Err(named(S3Error::because(Code::InvalidArgument, message)));
        match algorithm {
            Some("AES256") => {}
            Some(other) => {
                // A long value may be a key in the wrong header.
                let shown = if other.len() < 32 { other } else { "" };
                let error = named(S3Error::new(Code::InvalidEncryptionAlgorithmError));
                return Err(error.with("ArgumentValue", shown));
            }
            None => {
                let message = "Requests specifying Server Side Encryption with Customer provided keys must provide a \
                               valid encryption algorithm.";
                return refuse(message);
            }
        }
        let Some(key) = key else {
            let message = "Requests specifying Server Side Encryption with Customer provided keys must provide an \
                           appropriate secret key.";
            return refuse(message);
        };
        let Some(md5) = md5 else {
            let message = "Requests specifying Server Side Encryption with Customer provided keys must provide the \
                           client calculated MD5 of the secret key.";
            return refuse(message);
        };
        let decoded = STANDARD.decode(key).map(zeroize::Zeroizing::new).ok();
        let Some(key) = decoded.and_then(|key| CustomerKey::new(&key)) else {
            let message = "The secret key was invalid for the specified algorithm.";
            return refuse(message);
        };
        if STANDARD.decode(md5).ok().as_deref() != Some(&key.md5()[..]) {
            let message =
                "The calculated MD5 hash of the key did not match the hash that was provided.";
            return refuse(message);
        }
        Ok(Some(key))
    }
}

/// Adds the headers that describe the encryption of an object to a response.
#[must_use]
pub fn described<B>(mut response: Response<B>, shown: Option<&ShownEncryption>) -> Response<B> {
    if let Some(shown) = shown {
        write(shown, response.headers_mut());
    }
    response
}

pub(crate) fn write(shown: &ShownEncryption, headers: &mut HeaderMap) {
    let mut set = |name, value: &str| {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            headers.insert(HeaderName::from_static(name), value);
        }
    };
    match shown {
        ShownEncryption::S3 => set(ENCRYPTION, "AES256"),
        ShownEncryption::Kms {
            key,
            context,
            bucket_key,
        } => {
            set(ENCRYPTION, "aws:kms");
            set(KMS_KEY, key);
            if let Some(context) = context {
                set(CONTEXT, &STANDARD.encode(context));
            }
            if *bucket_key {
                set(BUCKET_KEY, "true");
            }
        }
        ShownEncryption::Customer { md5 } => {
            set(CUSTOMER.algorithm, "AES256");
            set(CUSTOMER.md5, &STANDARD.encode(md5));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::head;

    fn read(headers: &[(&str, &str)]) -> Result<Option<RequestedEncryption>, S3Error> {
        requested(&head("PUT", "/b/k", headers))
    }

    fn customer(key: [u8; 32]) -> [(&'static str, String); 3] {
        let md5 = CustomerKey::new(&key).unwrap().md5();
        [
            (CUSTOMER.algorithm, "AES256".to_owned()),
            (CUSTOMER.key, STANDARD.encode(key)),
            (CUSTOMER.md5, STANDARD.encode(md5)),
        ]
    }

    #[test]
    fn each_kind_of_encryption_is_read() {
        assert_eq!(read(&[]).unwrap(), None);
        assert_eq!(
            read(&[(ENCRYPTION, "AES256")]).unwrap(),
            Some(RequestedEncryption::S3)
        );
        let context = STANDARD.encode(r#"{"team":"blue"}"#);
        let kms = read(&[
            (ENCRYPTION, "aws:kms"),
            (KMS_KEY, "testkey-1"),
            (CONTEXT, &context),
            (BUCKET_KEY, "true"),
        ]);
        let asked = KmsRequest {
            key: Some("testkey-1".to_owned()),
            context: EncryptionContext::default().with("team", "blue"),
            bucket_key: Some(true),
        };
        assert_eq!(kms.unwrap(), Some(RequestedEncryption::Kms(asked)));
        let plain = read(&[(ENCRYPTION, "aws:kms")]).unwrap();
        assert_eq!(plain, Some(RequestedEncryption::Kms(KmsRequest::default())));
        let sent = customer([7; 32]);
        let sent: Vec<_> = sent
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .collect();
        let key = CustomerKey::new(&[7; 32]).unwrap();
        assert_eq!(
            read(&sent).unwrap(),
            Some(RequestedEncryption::Customer(key))
        );
    }

    #[test]
    fn contradictory_headers_are_refused() {
        for (headers, code) in [
            (&[(ENCRYPTION, "aes:kms")][..], Code::InvalidArgument),
            (&[(ENCRYPTION, "AES192")], Code::InvalidArgument),
            (&[(ENCRYPTION, "aws:kms:dsse")], Code::NotImplemented),
            (
                &[(ENCRYPTION, "AES256"), (KMS_KEY, "a")],
                Code::InvalidArgument,
            ),
            (&[(KMS_KEY, "a")], Code::InvalidArgument),
            (&[(CONTEXT, "e30=")], Code::InvalidArgument),
            (
                &[(ENCRYPTION, "aws:kms"), (CONTEXT, "{}")],
                Code::InvalidArgument,
            ),
            (
                &[(ENCRYPTION, "aws:kms"), (BUCKET_KEY, "yes")],
                Code::InvalidArgument,
            ),
        ] {
            assert_eq!(read(headers).unwrap_err().code(), code, "{headers:?}");
        }
        assert!(check_read(&head("GET", "/b/k", &[(ENCRYPTION, "AES256")])).is_err());
        assert!(check_read(&head("GET", "/b/k", &[(KMS_KEY, "a")])).is_ok());
    }

    #[test]
    fn an_incomplete_or_wrong_customer_key_is_refused_without_showing_it() {
        let whole = customer([7; 32]);
        let other = customer([8; 32]);
        let short = STANDARD.encode([7; 16]);
        for (at, value) in [
            (0, ""),
            (0, "AES128"),
            (1, ""),
            (1, "not base64"),
            (1, &short),
            (1, &other[1].1),
            (2, ""),
            (2, &other[2].1),
        ] {
            let mut sent = whole.clone();
            sent[at].1 = value.to_owned();
            let sent: Vec<_> = sent
                .iter()
                .map(|(name, value)| (*name, value.as_str()))
                .collect();
            let refused = read(&sent).unwrap_err();
            assert_eq!(refused.status(), 400, "{at} {value:?}");
            assert!(!format!("{refused:?}").contains(&whole[1].1), "{refused:?}");
            assert!(has_customer_key(&head("PUT", "/b/k", &sent)));
        }
        let both = [
            (ENCRYPTION, "AES256"),
            (CUSTOMER.algorithm, "AES256"),
            (CUSTOMER.key, &whole[1].1),
            (CUSTOMER.md5, &whole[2].1),
        ];
        assert_eq!(read(&both).unwrap_err().code(), Code::InvalidArgument);
    }

    #[test]
    fn responses_describe_the_encryption_without_the_key() {
        let response = |shown| {
            described(Response::new(()), Some(&shown))
                .into_parts()
                .0
                .headers
        };
        assert_eq!(response(ShownEncryption::S3)[ENCRYPTION], "AES256");
        let kms = response(ShownEncryption::Kms {
            key: "testkey-1".to_owned(),
            context: Some("{}".to_owned()),
            bucket_key: true,
        });
        let expected = [
            (ENCRYPTION, "aws:kms"),
            (KMS_KEY, "testkey-1"),
            (CONTEXT, "e30="),
            (BUCKET_KEY, "true"),
        ];
        for (name, value) in expected {
            assert_eq!(kms[name], value);
        }
        let key = CustomerKey::new(&[7; 32]).unwrap();
        let customer_headers = response(ShownEncryption::Customer { md5: key.md5() });
        assert_eq!(customer_headers.len(), 2);
        assert_eq!(customer_headers[CUSTOMER.md5], customer([7; 32])[2].1);
        assert!(described(Response::new(()), None).headers().is_empty());
    }
}
