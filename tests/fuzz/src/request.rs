//! HTTP requests as text, and the signer of all subjects that need a signature.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_digest::hmac_sha256;
use cairn_s3::sigv4::{Authenticated, SecretKey, Verifier};
use cairn_s3::xml::read;
use cairn_s3::{Code, Head, Hosts, S3Error, Timestamp, error, uri};
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use memchr::memmem::rfind;
use serde::de::IgnoredAny;

use crate::input::{filled, split_once};

/// The key of the captured requests in `gateway/core/s3/src/sigv4/tests/clients`.
pub(crate) const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
/// 2026-11-20T13:40:00Z, shortly after they were signed.
pub(crate) const NOW: Timestamp = Timestamp::from_millis(1_795_182_000_000);
pub(crate) const DATE: &str = "20261120T134000Z";
pub(crate) const SCOPE: &str = "20261120/us-east-1/s3/aws4_request";

pub(crate) fn hosts() -> Hosts {
    Hosts::new(["s3.example.com"])
}

pub(crate) fn verifier() -> Verifier {
    Verifier::new(hosts(), true)
}

/// The head of a request, as the HTTP server passes it on.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) headers: HeaderMap,
}

impl Request {
    /// Parses a request line and headers, with LF as the line end.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let mut lines = text.split(|byte| *byte == b'\n');
        let mut words = lines.next()?.split(|byte| *byte == b' ');
        let mut request = Self {
            method: Method::from_bytes(words.next()?).ok()?,
            uri: Uri::try_from(words.next()?).ok()?,
            headers: HeaderMap::new(),
        };
        for line in lines {
            let (name, value) = split_once(line, b":")?;
            let value = HeaderValue::from_bytes(value.trim_ascii()).ok()?;
            (request.headers).append(HeaderName::from_bytes(name).ok()?, value);
        }
        Some(request)
    }

    pub(crate) fn head(&self) -> Result<Head, S3Error> {
        Head::of_s3(self.method.clone(), &self.uri, self.headers.clone())
    }

    pub(crate) fn verify(&self, secret: &str) -> Result<Authenticated, S3Error> {
        let (head, verifier) = (self.head()?, verifier());
        let claim = verifier.claim(&head, NOW)?;
        claim.verify(Some(&SecretKey::new(secret)))
    }
}

/// Returns the head of a request without a signature.
pub(crate) fn head(text: &[u8]) -> Option<Head> {
    Request::parse(text)?.head().ok()
}

pub(crate) fn sign_v4(scope: &str, text: &[u8]) -> String {
    let mut key = format!("AWS4{SECRET}").into_bytes();
    for field in scope.split('/') {
        key = hmac_sha256(&key, field.as_bytes()).to_vec();
    }
    hex::encode(hmac_sha256(&key, text))
}

pub(crate) fn sign_v2(text: &[u8]) -> String {
    let mac = Hmac::<sha1::Sha1>::new_from_slice(SECRET.as_bytes());
    let mac = mac.expect("HMAC takes any key").chain_update(text);
    STANDARD.encode(mac.finalize().into_bytes())
}

/// Returns a request with the right signature, and that signature if it had to be replaced.
///
/// The error for a wrong signature has the string to sign, so any request that the verifier can parse gets a signature.
pub(crate) fn signed(text: &[u8]) -> Option<(Request, Option<String>)> {
    let request = Request::parse(text)?;
    let error = match request.verify(SECRET) {
        Err(error) if error.code() == Code::SignatureDoesNotMatch => error,
        _ => return Some((request, None)),
    };
    let to_sign = hex::decode(error.field("StringToSignBytes")?.replace(' ', "")).ok()?;
    let signature = match error.field("CanonicalRequest") {
        Some(_) => sign_v4(error.field("StringToSign")?.split('\n').nth(2)?, &to_sign),
        None => sign_v2(&to_sign),
    };
    let old = format!("Signature={}", error.field("SignatureProvided")?);
    let new = format!("Signature={}", uri::encode(&signature));
    let (before, rest) = text.split_at(rfind(text, old.as_bytes())?);
    let request = Request::parse(&[before, &filled(rest, &old, new.as_bytes())].concat())?;
    if let Err(again) = request.verify(SECRET) {
        let is_same = again.field("StringToSignBytes") == error.field("StringToSignBytes")
            && again.field("SignatureProvided") == Some(&signature);
        assert!(!is_same, "the right signature is refused: {again}");
    }
    Some((request, Some(signature)))
}

/// Checks that an error blames the client, and that clients can read its document.
pub(crate) fn check_refusal(refusal: &S3Error) {
    assert_ne!(refusal.code(), Code::InternalError, "{refusal}");
    let context = error::Context {
        request_id: "1",
        host_id: None,
    };
    let document = error::to_xml(refusal, &context);
    let read = read::document::<IgnoredAny>(&document, "Error");
    assert!(read.is_ok(), "{document:?}: {read:?}");
}
