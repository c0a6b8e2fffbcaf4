//! What the gateway needs as a client of another S3 store: paths, queries, listings, writes and errors.

mod details;
mod listing;
pub mod writes;

use crate::uri;

pub use details::{
    StoredAnnotation, continuation_token, kms_keys, parse_annotations, part_lengths,
};
pub use listing::{Marker, Page, StoredVersion, parse_page};

/// The maximum number of characters that are quoted from the error of another store.
const QUOTED_LEN_MAX: usize = 300;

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

/// Returns the code and the message in the document of an error, as far as it has them.
#[must_use]
pub fn describe_error(document: &[u8]) -> String {
    let text = String::from_utf8_lossy(document);
    let parts = ["Code", "Message"].map(|name| details::field(&text, name));
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    parts.join(": ").chars().take(QUOTED_LEN_MAX).collect()
}

/// Returns the code in an error document, or an empty text.
#[must_use]
pub fn error_code(document: &[u8]) -> String {
    writes::element(document, "Code").unwrap_or_default()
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
    fn an_error_is_described_by_its_code_and_message() {
        let document = b"<Error><Code>NoSuchKey</Code><Message>It is gone.</Message></Error>";
        assert_eq!(describe_error(document), "NoSuchKey: It is gone.");
        assert_eq!(describe_error(b"<html>"), "");
        let long = format!("<Code>{}</Code>", "x".repeat(1_000));
        assert_eq!(describe_error(long.as_bytes()).len(), QUOTED_LEN_MAX);
    }
}
