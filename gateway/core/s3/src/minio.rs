//! What clients of MinIO ask for besides S3. Most of MinIO's own APIs do not exist here, and the error says what does the same.
//!
//! ```text
//!   /minio/admin/v3/add-user            mc admin, mc quota, mc batch, mc idp, mc ilm tier
//!   /bucket?events=s3:ObjectCreated:*   mc watch, mc mirror --watch
//! ```

mod extensions;

pub(crate) use self::extensions::{check_form_field, check_query, has_prefix};
pub use self::extensions::{check_headers, is_forced};
use crate::error::{Code, S3Error};
use crate::target::Target;

/// The first segment of MinIO's own paths. A bucket can have this name too.
pub const BUCKET: &str = "minio";
/// The parameter that names the events for which a client listens.
pub const EVENTS: &str = "events";

/// What follows [`BUCKET`] in MinIO's own paths, and what does the same here.
const APIS: [(&str, &str); 5] = [
    (
        "health/",
        "the health checks are /health/live and /health/ready",
    ),
    ("kms/", "cairn admin kms-key manages the keys of SSE-KMS"),
    ("metrics/", "the metrics are at /metrics"),
    ("prometheus/", "the metrics are at /metrics"),
    ("v2/metrics/", "the metrics are at /metrics"),
];

/// Returns the error for a request to MinIO's own API, or `None` for another one.
#[must_use]
pub fn refusal(target: &Target) -> Option<S3Error> {
    let Target::Object(bucket, key) = target else {
        return None;
    };
    let mut apis = APIS.iter();
    let (path, instead) = apis.find(|(path, _)| key.as_str().starts_with(path))?;
    let path = path.trim_end_matches('/');
    (bucket.as_str() == BUCKET).then(|| {
        let message = format!("MinIO's own API /{BUCKET}/{path} is not implemented: {instead}.");
        S3Error::because(Code::NotImplemented, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::Hosts;

    fn message(path: &str) -> Option<String> {
        let target = Target::parse("localhost", path, &Hosts::default()).unwrap();
        let refused = refusal(&target)?;
        assert_eq!(refused.code(), Code::NotImplemented);
        Some(refused.message().to_owned())
    }

    #[test]
    fn only_minios_own_paths_are_refused_with_advice() {
        let message_of = |path| message(path).unwrap();
        assert!(message_of("/minio/kms/v1/key/create").contains("cairn admin kms-key"));
        assert!(message_of("/minio/v2/metrics/cluster").contains("/metrics"));
        for path in ["/minio", "/minio/photo", "/minio/kmsx", "/photos/kms/v1"] {
            assert_eq!(message(path), None, "{path}");
        }
    }
}
