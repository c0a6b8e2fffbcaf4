//! What a client of another S3 store needs apart from its transport: paths, queries, listings, writes and errors.

mod details;
mod failure;
mod listing;
mod retries;
pub mod writes;

use http::HeaderMap;

use crate::uri;

pub use details::{StoredAnnotation, kms_keys, parse_annotations, part_lengths};
pub use failure::{Failure, FailureKind, complete_root};
pub use listing::{
    ListedObject, ListingKind, Marker, Page, ParsedListing, StoredVersion, listing_query,
    parse_listing, parse_page,
};
pub use retries::{QuickRetries, retry_after};

const DAY_MS: u64 = 86_400_000;

/// The stores that have more than the S3 API. At any other store, the paths of those routes name objects of strangers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Software {
    Cairn,
    Minio,
}

impl Software {
    /// Recognizes a store by the headers of a response, also behind a reverse proxy that replaces `Server`.
    pub fn of(headers: &HeaderMap, now_ms: u64) -> Option<Self> {
        let text = |name: &str| headers.get(name)?.to_str().ok();
        let server = text("server").unwrap_or_default();
        let has_prefix =
            |prefix: &str| headers.keys().any(|name| name.as_str().starts_with(prefix));
        // MinIO's request ID is the time in nanoseconds.
        let id = text("x-amz-request-id").and_then(|id| u64::from_str_radix(id, 16).ok());
        let has_id_of_minio = id.is_some_and(|nanos| (nanos / 1_000_000).abs_diff(now_ms) < DAY_MS)
            && headers.contains_key("x-xss-protection");
        if server == "Cairn" || has_prefix("x-cairn-") {
            Some(Self::Cairn)
        } else {
            (server.starts_with("MinIO") || has_prefix("x-minio-") || has_id_of_minio)
                .then_some(Self::Minio)
        }
    }
}

/// Returns the path of a bucket, or of an object in it. `base` is the path of the store, without a slash at its end.
#[must_use]
pub fn path(base: &str, bucket: &str, key: Option<&str>) -> String {
    let bucket = uri::encode(bucket);
    match key {
        None => format!("{base}/{bucket}"),
        Some(key) => format!("{base}/{bucket}/{}", uri::encode_path(key)),
    }
}

/// Returns a query in the order and the encoding that signatures require.
#[must_use]
pub fn query(parameters: &[(&str, &str)]) -> String {
    let mut sorted = parameters.to_vec();
    sorted.sort_unstable();
    let pair =
        |(name, value): &(&str, &str)| format!("{}={}", uri::encode(name), uri::encode(value));
    sorted.iter().map(pair).collect::<Vec<_>>().join("&")
}

/// Returns the [`path`] and the [`query`] of a request.
pub fn target(base: &str, bucket: &str, key: Option<&str>, parameters: &[(&str, &str)]) -> String {
    let mark = if parameters.is_empty() { "" } else { "?" };
    format!("{}{mark}{}", path(base, bucket, key), query(parameters))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_queries_are_encoded_once() {
        assert_eq!(path("", "photos", None), "/photos");
        let key = Some("a b/c+d%é");
        assert_eq!(
            path("/s3", "photos", key),
            "/s3/photos/a%20b/c%2Bd%25%C3%A9"
        );
        let sorted = query(&[("prefix", "a/b c"), ("list-type", "2"), ("acl", "")]);
        assert_eq!(sorted, "acl=&list-type=2&prefix=a%2Fb%20c");
    }

    #[test]
    fn minio_and_cairn_are_recognized_behind_a_proxy() {
        const NOW_MS: u64 = 1_799_175_038_000;
        let guard = ("x-xss-protection", "1");
        let id = |id| ("x-amz-request-id", id);
        for (headers, expected) in [
            ([("server", "MinIO"), guard], Some(Software::Minio)),
            ([id("18F7F42A4C48EAB7"), guard], Some(Software::Minio)),
            ([id("4442587FB7D0A2F9"), guard], None),
            ([("x-cairn-data", "readable"), guard], Some(Software::Cairn)),
            ([("server", "AmazonS3"), ("x-amz-meta-x-minio-a", "")], None),
        ] {
            let pairs =
                headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            let found = Software::of(&HeaderMap::from_iter(pairs), NOW_MS);
            assert_eq!(found, expected, "{headers:?}");
        }
    }
}
