//! `PUT /bucket/key?encryption`

use cairn_objects::encryption::{KmsRequest, kms_key_id};
use http::StatusCode;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Response;
use super::reply;
use crate::error::{Code, S3Error};
use crate::xml::read;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ObjectEncryption {
    #[serde(rename = "SSE-KMS")]
    kms: Option<SseKms>,
    #[serde(rename = "SSE-S3")]
    _s3: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SseKms {
    #[serde(rename = "KMSKeyArn")]
    key: Option<String>,
    #[serde(rename = "BucketKeyEnabled")]
    bucket_key: Option<String>,
}

/// Parses the KMS key that an object is to have.
///
/// # Errors
/// `MalformedXML`, and `InvalidRequest` for another encryption than SSE-KMS and for a key without an ARN.
pub fn parse(document: &[u8]) -> Result<KmsRequest, S3Error> {
    let asked: ObjectEncryption = read::document(document, "ObjectEncryption")?;
    let Some(SseKms { key, bucket_key }) = asked.kms else {
        return refuse("The new encryption of an object must be SSE-KMS.");
    };
    let key = key.unwrap_or_default();
    let key = key.trim();
    let is_arn = key.starts_with("arn:") && key.contains(":kms:") && key.contains(":key/");
    let Some(key) = kms_key_id(key).ok().filter(|_| is_arn) else {
        let message = "KMSKeyArn must be the ARN of a KMS key, such as arn:aws:kms:us-east-1:000000000001:key/ID.";
        return refuse(message);
    };
    let bucket_key = match bucket_key.as_deref().map(str::trim) {
        None | Some("false") => false,
        Some("true") => true,
        Some(_) => return refuse("BucketKeyEnabled must be true or false."),
    };
    Ok(KmsRequest {
        key,
        bucket_key: Some(bucket_key),
        ..KmsRequest::default()
    })
}

fn refuse<T>(message: &'static str) -> Result<T, S3Error> {
    Err(S3Error::because(Code::InvalidRequest, message))
}

/// Responds to a change.
#[must_use]
pub fn changed() -> Response {
    reply::empty(StatusCode::OK)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(inside: &str) -> Result<KmsRequest, Code> {
        let namespace = "http://s3.amazonaws.com/doc/2006-03-01/";
        let document =
            format!(r#"<ObjectEncryption xmlns="{namespace}">{inside}</ObjectEncryption>"#);
        parse(document.as_bytes()).map_err(|error| error.code())
    }

    #[test]
    fn a_kms_key_is_named_by_its_arn() {
        let arn = "<KMSKeyArn>arn:aws:kms:us-east-1:000000000002:key/vault/photos</KMSKeyArn>";
        for (more, bucket_key) in [
            ("", false),
            ("<BucketKeyEnabled>false</BucketKeyEnabled>", false),
            ("<BucketKeyEnabled>true</BucketKeyEnabled>", true),
        ] {
            let expected = KmsRequest {
                key: Some("vault/photos".to_owned()),
                bucket_key: Some(bucket_key),
                ..KmsRequest::default()
            };
            assert_eq!(
                read(&format!("<SSE-KMS>{arn}{more}</SSE-KMS>")),
                Ok(expected)
            );
        }
        let default = "<KMSKeyArn>arn:aws:kms:us-east-1:000000000002:key/aws/s3</KMSKeyArn>";
        let request = read(&format!("<SSE-KMS>{default}</SSE-KMS>"));
        assert_eq!(request.unwrap().key, None);
    }

    #[test]
    fn everything_else_is_refused() {
        for (inside, code) in [
            ("", Code::InvalidRequest),
            ("<SSE-S3/>", Code::InvalidRequest),
            ("<SSE-KMS/>", Code::InvalidRequest),
            (
                "<SSE-KMS><KMSKeyArn>photos</KMSKeyArn></SSE-KMS>",
                Code::InvalidRequest,
            ),
            (
                "<SSE-KMS><KMSKeyArn>arn:aws:kms:r:1:alias/a</KMSKeyArn></SSE-KMS>",
                Code::InvalidRequest,
            ),
            (
                "<SSE-KMS><KMSKeyArn>arn:aws:kms:r:1:key/a</KMSKeyArn><BucketKeyEnabled>1</BucketKeyEnabled></SSE-KMS>",
                Code::InvalidRequest,
            ),
            ("<SSE-C/>", Code::MalformedXML),
        ] {
            assert_eq!(read(inside), Err(code), "{inside}");
        }
        assert_eq!(parse(b"").unwrap_err().code(), Code::MalformedXML);
    }
}
