//! `PUT /bucket/key?renameObject`

use http::StatusCode;
use http::header::USER_AGENT;

use super::{Response, reply};
use crate::conditions::{self, ReadConditions};
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::target::{BucketName, ObjectKey};
use crate::{VersionId, uri};

const SOURCE: &str = "x-amz-rename-source";
const CONDITIONS: [&str; 4] = [
    "if-match",
    "if-none-match",
    "if-modified-since",
    "if-unmodified-since",
];
const SOURCE_CONDITIONS: [&str; 4] = [
    "x-amz-rename-source-if-match",
    "x-amz-rename-source-if-none-match",
    "x-amz-rename-source-if-modified-since",
    "x-amz-rename-source-if-unmodified-since",
];

/// Input of `RenameObject`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenameObject<'a> {
    /// The key of the object.
    pub source: ObjectKey,
    /// The keys that the client may mean if there is no such object, the most likely one first.
    pub alternatives: Vec<ObjectKey>,
    /// The conditions on the object.
    pub source_conditions: ReadConditions,
    /// The conditions on the object that it replaces.
    pub conditions: ReadConditions,
    /// The token with which the client can repeat the request.
    pub token: Option<&'a str>,
    /// What has to be the same in a repetition.
    pub parameters: Vec<&'a [u8]>,
}

impl<'a> RenameObject<'a> {
    /// Parses the head of a request for the new name `key`.
    ///
    /// # Errors
    /// `InvalidArgument` for the source or a condition, and `InvalidRequest` for a name that ends in a slash.
    pub fn from_head(
        head: &'a Head,
        bucket: &BucketName,
        key: &'a ObjectKey,
    ) -> Result<Self, S3Error> {
        let text = source_text(head)?;
        let agent = head
            .headers()
            .get(USER_AGENT)
            .and_then(|agent| agent.to_str().ok());
        // Mountpoint sends the key as it is, so nothing has to be guessed.
        let meanings = if agent.is_some_and(|agent| agent.contains("mountpoint-s3")) {
            vec![text.to_owned()]
        } else {
            meanings(text, bucket.as_str())
        };
        if key.as_str().ends_with('/') || meanings.iter().any(|key| key.ends_with('/')) {
            let message = "RenameObject renames no folders: neither name may end in a slash.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        let mut keys = meanings
            .into_iter()
            .filter_map(|key| ObjectKey::parse(key).ok());
        let no_key = || {
            S3Error::argument(
                SOURCE,
                "",
                "The source of a rename is a key of 1 to 1,024 bytes.",
            )
        };
        let mut parameters = vec![key.as_str().as_bytes(), text.as_bytes()];
        for name in CONDITIONS.iter().chain(&SOURCE_CONDITIONS) {
            parameters.push(head.header(name)?.unwrap_or_default().as_bytes());
        }
        Ok(Self {
            source: keys.next().ok_or_else(no_key)?,
            alternatives: keys.collect(),
            source_conditions: conditions::read(head, SOURCE_CONDITIONS)?,
            conditions: conditions::read(head, CONDITIONS)?,
            token: head.header("x-amz-client-token")?,
            parameters,
        })
    }
}

/// Returns the header with the source. Unlike other headers, it can have any UTF-8.
fn source_text(head: &Head) -> Result<&str, S3Error> {
    let mut values = head.headers().get_all(SOURCE).iter();
    let text = values
        .next()
        .and_then(|value| str::from_utf8(value.as_bytes()).ok());
    let message = "A rename needs one header x-amz-rename-source, in UTF-8.";
    text.filter(|_| values.next().is_none())
        .ok_or_else(|| S3Error::argument(SOURCE, "", message))
}

/// Returns the keys that a source can mean. The examples of AWS have it with and without the bucket, and SDKs leave its
/// encoding to their callers.
fn meanings(text: &str, bucket: &str) -> Vec<String> {
    let decoded = |key: &str| uri::decode(key, false).ok();
    let relative = text.strip_prefix('/');
    let in_bucket = relative.unwrap_or(text).strip_prefix(bucket);
    let in_bucket = in_bucket.and_then(|rest| rest.strip_prefix('/'));
    if let Some(key) = relative.and(in_bucket) {
        return vec![decoded(key).unwrap_or_else(|| key.to_owned())];
    }
    let forms = [Some(text), relative, in_bucket].into_iter().flatten();
    let mut keys: Vec<String> = forms
        .flat_map(|key| [decoded(key), Some(key.to_owned())])
        .flatten()
        .collect();
    keys.dedup();
    keys
}

/// Renders the response. `version_id` is that of the new name, in a bucket with versions. `replaced` says whether the new
/// name had an object, if the metadata reports that.
#[must_use]
pub fn response(version_id: Option<VersionId>, replaced: Option<bool>) -> Response {
    let mut response = reply::empty(StatusCode::OK);
    reply::set_version(response.headers_mut(), version_id);
    if let Some(replaced) = replaced {
        reply::set(
            response.headers_mut(),
            "x-cairn-replaced",
            &replaced.to_string(),
        );
    }
    response
}

#[cfg(test)]
mod tests {
    use super::meanings;

    #[test]
    fn the_bare_key_is_tried_first() {
        assert_eq!(
            meanings("photos/a%20b", "photos"),
            ["photos/a b", "photos/a%20b", "a b", "a%20b"]
        );
        assert_eq!(meanings("/a", "photos"), ["/a", "a"]);
        assert_eq!(meanings("photos2/a", "photos"), ["photos2/a"]);
    }

    #[test]
    fn a_plus_and_a_stray_percent_sign_are_themselves() {
        assert_eq!(meanings("a+b", "photos"), ["a+b"]);
        assert_eq!(meanings("100% grün", "photos"), ["100% grün"]);
    }

    #[test]
    fn a_path_with_the_bucket_has_one_meaning() {
        assert_eq!(meanings("/photos/a%2520b", "photos"), ["a%20b"]);
        assert_eq!(meanings("/photos/photos/a", "photos"), ["photos/a"]);
    }
}
