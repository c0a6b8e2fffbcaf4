//! Tells `BUCKET.localhost` from a name of the development server itself, such as `minio.localhost`.

use cairn_boxed::boxed;
use cairn_s3::target::BucketName;
use http::{Method, Uri};

use crate::state::AppState;

/// The parameters of `ListBuckets`, and of a presigned URL of Version 2.
const OF_THE_SERVICE: [&str; 8] = [
    "bucket-region",
    "continuation-token",
    "max-buckets",
    "prefix",
    "x-id",
    "AWSAccessKeyId",
    "Expires",
    "Signature",
];

/// Makes `name` stand for the server, unless such a bucket exists or the request can only be about a bucket.
#[boxed]
pub(crate) async fn decide(gateway: &AppState, name: String, method: Method, uri: Uri) {
    let is_bucket = match BucketName::parse_readable(&name) {
        _ if is_about_a_bucket(&method, &uri) => true,
        // If the metadata fails, so does the request.
        Ok(bucket) => !matches!(gateway.service.bucket(&bucket).await, Ok(None)),
        Err(_) => false,
    };
    gateway.hosts.set_alias(name, !is_bucket);
}

/// Whether the request would make no sense in path style, such as `PUT /`.
fn is_about_a_bucket(method: &Method, uri: &Uri) -> bool {
    let pairs = uri.query().unwrap_or_default().split_terminator('&');
    let names: Vec<&str> = pairs.filter_map(|pair| pair.split('=').next()).collect();
    let is_of_the_service =
        |name: &&str| OF_THE_SERVICE.contains(name) || name.starts_with("X-Amz-");
    let is_for_the_service = matches!(*method, Method::GET | Method::POST | Method::OPTIONS)
        && (names.contains(&"Action") || names.iter().all(is_of_the_service));
    uri.path() == "/" && !is_for_the_service
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_requests_without_a_meaning_in_path_style_are_about_a_bucket() {
        for (line, expected) in [
            ("PUT /", true),
            ("HEAD /", true),
            ("DELETE /", true),
            ("GET /?list-type=2&prefix=a", true),
            ("POST /?delete", true),
            ("GET /", false),
            ("GET /?x-id=ListBuckets&max-buckets=5", false),
            ("GET /?Action=GetCallerIdentity&Version=2011-06-15", false),
            ("POST /", false),
            ("PUT /bucket", false),
        ] {
            let (method, uri) = line.split_once(' ').unwrap();
            let found = is_about_a_bucket(&method.parse().unwrap(), &uri.parse().unwrap());
            assert_eq!(found, expected, "{line}");
        }
    }
}
