//! Parsing of `x-amz-copy-source` and `x-amz-copy-source-range`.

pub use cairn_objects::names::CopySource;

use crate::decimal::decimal;
use crate::error::{Code, S3Error};
use crate::head::{FromHead, Head};
use crate::target::{BucketName, Hosts, ObjectKey};
use crate::uri;

const SOURCE: &str = "x-amz-copy-source";

impl FromHead for CopySource {
    /// Parses the source of a copy. Like AWS, it also accepts the URL of the source on this server.
    ///
    /// # Errors
    /// `InvalidArgument` if the header is missing, names no object or names another server, and the
    /// errors of [`BucketName::parse_readable`] and [`ObjectKey::parse`].
    fn from_head(head: &Head) -> Result<Self, S3Error> {
        let text = head.header(SOURCE)?.unwrap_or("");
        parse(path_of_url(text, head.host())?)
    }
}

/// Refuses a URL as the source if the host of the request names a bucket. The URL names the same
/// host, so its path is only a key. `CopySource::from_head` would read a bucket and a key from it.
///
/// # Errors
/// `InvalidArgument`.
pub fn check_host(head: &Head, hosts: &Hosts) -> Result<(), S3Error> {
    let text = head.header(SOURCE)?.unwrap_or("");
    if hosts.bucket_of(head.host()).is_none() || after_scheme(text).is_none() {
        return Ok(());
    }
    let message = "A URL as the copy source must have the bucket in its path, not in its host.";
    Err(S3Error::argument(SOURCE, text, message))
}

/// Parses `/bucket/key?versionId=id`.
///
/// The first slash may be missing, and all slashes may be percent-encoded, as in requests of
/// Terraform and in AWS's own samples. The name is decoded once. A `+` means a space, as on AWS
/// and in requests of s5cmd.
///
/// # Errors
/// The errors of `CopySource::from_head`.
pub fn parse(text: &str) -> Result<CopySource, S3Error> {
    if text.starts_with("arn:") {
        return Err(S3Error::not_implemented("Copying from an access point"));
    }
    let invalid = || {
        let message = "Copy Source must mention the source bucket and key: sourcebucket/sourcekey";
        S3Error::argument(SOURCE, text, message)
    };
    let (name, version_id) = match text.split_once("?versionId=") {
        Some((_, "")) => return Err(invalid()),
        Some((name, id)) => (name, Some(uri::decode(id, false)?)),
        None => (text, None),
    };
    let name = uri::decode(name, true)?;
    let name = name.strip_prefix('/').unwrap_or(&name);
    let (bucket, key) = name.split_once('/').ok_or_else(invalid)?;
    if key.is_empty() {
        return Err(invalid());
    }
    Ok(CopySource {
        bucket: BucketName::parse_readable(bucket)?,
        key: ObjectKey::parse(key.to_owned())?,
        version_id,
    })
}

/// Returns the path of `http://host/bucket/key`, or the text itself if it is not a URL. The URL
/// must be in path style and name the host to which the request was sent. Otherwise the server
/// would copy its own object instead of the one on another server.
fn path_of_url<'t>(text: &'t str, host: &str) -> Result<&'t str, S3Error> {
    let Some(url) = after_scheme(text) else {
        return Ok(text);
    };
    let (server, path) = url.split_at(url.find('/').unwrap_or(url.len()));
    if server.eq_ignore_ascii_case(host) {
        return Ok(path);
    }
    let message = "A URL as the copy source must name the host that the request is sent to.";
    Err(S3Error::argument(SOURCE, text, message))
}

/// Returns the host and path of a URL, or `None` if the text is not a URL.
fn after_scheme(text: &str) -> Option<&str> {
    text.strip_prefix("https://")
        .or_else(|| text.strip_prefix("http://"))
}

/// Parses `bytes=first-last`, the only format for the range of a copy. Both positions are included.
///
/// # Errors
/// `InvalidArgument`.
pub fn copy_range(text: &str) -> Result<(u64, u64), S3Error> {
    let range = text
        .strip_prefix("bytes=")
        .and_then(|range| range.split_once('-'));
    let numbers = range.and_then(|(first, last)| Some((decimal(first)?, decimal(last)?)));
    let ordered = numbers.filter(|(first, last): &(u64, u64)| first <= last);
    ordered.ok_or_else(|| {
        let message = "The x-amz-copy-source-range value must be of the form bytes=first-last where \
                       first and last are the zero-based offsets of the first and last bytes to copy";
        S3Error::because(Code::InvalidArgument, message)
            .with("ArgumentName", "x-amz-copy-source-range")
            .with("ArgumentValue", text)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn both_spellings_and_versions_are_read() {
        let source = parse("/abc/a%2Fb%20c+d%2B?versionId=v%2B1").unwrap();
        assert_eq!(source.bucket.as_str(), "abc");
        assert_eq!(source.key.as_str(), "a/b c d+");
        assert_eq!(source.version_id.as_deref(), Some("v+1"));
        for text in ["abc%2Fa%2Fb+c", "%2Fabc%2Fa%2Fb%20c"] {
            let source = parse(text).unwrap();
            assert_eq!(
                (source.bucket.as_str(), source.key.as_str()),
                ("abc", "a/b c")
            );
        }
        assert_eq!(parse("abc/%2541?x").unwrap().key.as_str(), "%41?x");
    }

    #[test]
    fn a_source_without_bucket_or_key_is_refused() {
        for text in ["", "/", "abc", "/abc", "/abc/", "abc/k?versionId="] {
            let error = parse(text).unwrap_err();
            assert_eq!(error.code(), Code::InvalidArgument, "{text}");
        }
        for (text, code) in [
            ("//k", Code::InvalidBucketName),
            ("/ab%2Fc/k", Code::InvalidBucketName),
            ("/../k", Code::InvalidBucketName),
            ("/cas/k", Code::InvalidBucketName),
            ("/abc/%ff", Code::InvalidURI),
            ("/abc/%00", Code::InvalidURI),
            (
                "arn:aws:s3:us-east-1:1:accesspoint/x/object/k",
                Code::NotImplemented,
            ),
        ] {
            assert_eq!(parse(text).unwrap_err().code(), code, "{text}");
        }
    }

    #[test]
    fn dots_in_a_key_lead_nowhere() {
        let source = parse("/abc/../../secret/k").unwrap();
        assert_eq!(
            (source.bucket.as_str(), source.key.as_str()),
            ("abc", "../../secret/k")
        );
    }

    #[test]
    fn a_source_may_be_its_url_on_this_server() {
        let read = |source: &str| {
            let headers = [("host", "s3.test:9000"), ("x-amz-copy-source", source)];
            CopySource::from_head(&crate::testing::head("PUT", "/b/k", &headers))
        };
        for url in ["http://s3.test:9000", "https://S3.TEST:9000"] {
            let source = read(&format!("{url}/abc/a%20b/c?versionId=null")).unwrap();
            assert_eq!(
                (source.bucket.as_str(), source.key.as_str()),
                ("abc", "a b/c")
            );
            assert_eq!(source.version_id.as_deref(), Some("null"));
        }
        for url in [
            "http://elsewhere.test/abc/k",
            "http://s3.test:9000.elsewhere.test/abc/k",
            "http://s3.test:9000",
            "http://s3.test:9000/abc",
        ] {
            let refused = read(url).unwrap_err();
            assert_eq!(refused.code(), Code::InvalidArgument, "{url}");
        }
    }

    #[test]
    fn a_copied_range_has_both_ends() {
        assert_eq!(copy_range("bytes=0-0").unwrap(), (0, 0));
        for text in [
            "bytes=0-",
            "bytes=-5",
            "0-5",
            "bytes=5-2",
            "bytes=a-b",
            "bytes=0-1,3-4",
            "bytes=0-99999999999999999999",
            "bytes=+0-1",
            "",
        ] {
            assert_eq!(
                copy_range(text).unwrap_err().code(),
                Code::InvalidArgument,
                "{text}"
            );
        }
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text: String) {
            let _ = parse(&text);
            let _ = copy_range(&text);
        }
    }
}
