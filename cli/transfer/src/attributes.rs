//! Decides what an object gets besides its content.

use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_digest::Md5;
use cairn_model::limits::USER_METADATA_MAX;
use cairn_objects::encoded_words;

use crate::HeaderList;

pub(crate) const CONTENT_TYPE: &str = "content-type";
pub(crate) const ENCRYPTION: &str = "x-amz-server-side-encryption";
pub(crate) const CUSTOMER_ALGORITHM: &str = "x-amz-server-side-encryption-customer-algorithm";
pub(crate) const METADATA: &str = "x-amz-meta-";
/// The time of the file, in seconds since 1970. rclone has the same name and format.
pub(crate) const FILE_TIME: &str = "x-amz-meta-mtime";
/// The MD5 of the content in base64. rclone reads it if the ETag is not an MD5.
pub(crate) const CONTENT_HASH: &str = "x-amz-meta-md5chksum";
/// The tags as a query, sorted by key.
pub(crate) const TAGGING: &str = "x-amz-tagging";
pub(crate) const TAG_COUNT: &str = "x-amz-tagging-count";
pub(crate) const KMS_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";
pub(crate) const STORAGE_CLASS: &str = "x-amz-storage-class";
pub(crate) const DESCRIPTIONS: [&str; 8] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    CONTENT_TYPE,
    "expires",
    STORAGE_CLASS,
    "x-amz-website-redirect-location",
];

/// What the options of a command ask for.
#[derive(Clone, Default)]
pub struct WantedAttributes {
    /// Headers of PutObject: type, metadata, storage class, encryption and the like.
    pub headers: HeaderList,
    /// The key for SSE-C.
    pub customer_key: Option<[u8; 32]>,
}

fn is_description(name: &str) -> bool {
    DESCRIPTIONS.contains(&name) || name.starts_with(METADATA)
}

fn is_metadata_of_user(name: &str) -> bool {
    name.starts_with(METADATA) && !is_set_by_uploads(name)
}

fn is_set_by_uploads(name: &str) -> bool {
    name == FILE_TIME || name == CONTENT_HASH
}

/// Sets an entry of the metadata, unless the store would refuse the metadata as too long.
pub(crate) fn set_if_it_fits(headers: &mut HeaderList, name: &str, value: String) {
    headers.insert(name.to_owned(), value);
    let lengths = headers.iter().filter_map(|(name, value)| {
        Some(name.strip_prefix(METADATA)?.len() + encoded_words::text_len(value))
    });
    if lengths.sum::<usize>() > USER_METADATA_MAX {
        headers.remove(name);
    }
}

/// Makes a copy take its attributes from these headers, and not from its source.
pub(crate) fn add_directives(headers: &mut HeaderList) {
    headers.insert("x-amz-metadata-directive".into(), "REPLACE".into());
    if headers.contains_key(TAGGING) {
        headers.insert("x-amz-tagging-directive".into(), "REPLACE".into());
    }
}

/// Returns the id in the alias or the ARN of a KMS key.
fn key_id(name: &str) -> &str {
    let resource = name.rsplit(':').next().unwrap_or(name);
    let id = resource
        .strip_prefix("key/")
        .or_else(|| resource.strip_prefix("alias/"));
    id.unwrap_or(resource)
}

/// Whether a stored object shows this value for a header.
fn has_value(old: &HeaderList, name: &str, wanted: &str) -> bool {
    let Some(stored) = old.get(name) else {
        return name == STORAGE_CLASS && wanted == "STANDARD";
    };
    match name {
        KMS_KEY => key_id(stored) == key_id(wanted),
        "content-encoding" => stored.replace(' ', "") == wanted.replace(' ', ""),
        _ => stored == wanted || *stored == encoded_words::for_response(wanted),
    }
}

impl WantedAttributes {
    /// Returns the headers that every request about the content of an object with SSE-C needs.
    #[must_use]
    pub fn key_headers(&self) -> HeaderList {
        self.customer_key.map_or_else(HeaderList::new, |key| {
            HeaderList::from([
                (CUSTOMER_ALGORITHM.to_owned(), "AES256".to_owned()),
                (format!("{ENCRYPTION}-customer-key"), STANDARD.encode(key)),
                (
                    format!("{ENCRYPTION}-customer-key-md5"),
                    STANDARD.encode(Md5::of(key)),
                ),
            ])
        })
    }

    pub(crate) fn names_encryption(&self) -> bool {
        self.customer_key.is_some() || self.headers.contains_key(ENCRYPTION)
    }

    /// Whether a listing, which has only the storage class, shows that an object is as wanted.
    pub(crate) fn are_shown_by(&self, class: &str) -> bool {
        self.customer_key.is_none()
            && self
                .headers
                .iter()
                .all(|(name, value)| name == STORAGE_CLASS && value == class)
    }

    /// Metadata in the options replaces all that the object has.
    fn removes(&self, name: &str) -> bool {
        is_metadata_of_user(name)
            && !self.headers.contains_key(name)
            && self.headers.keys().any(|name| is_metadata_of_user(name))
    }

    pub(crate) fn are_those_of(&self, old: &HeaderList) -> bool {
        self.customer_key.is_some() == old.contains_key(CUSTOMER_ALGORITHM)
            && self
                .headers
                .iter()
                .all(|(name, value)| has_value(old, name, value))
            && !old.keys().any(|name| self.removes(name))
    }

    /// Returns the wanted headers, and the old encryption unless another one is wanted.
    pub(crate) fn with_encryption_of(&self, old: &HeaderList) -> HeaderList {
        let mut headers = self.key_headers();
        if !self.names_encryption()
            || (headers.is_empty() && self.headers.get(ENCRYPTION) == old.get(ENCRYPTION))
        {
            headers = old.clone();
            headers.retain(|name, _| name.starts_with(ENCRYPTION));
        }
        headers.extend(self.headers.clone());
        headers
    }

    /// Returns the headers that change only what is wanted.
    pub(crate) fn for_same_content(&self, old: &HeaderList) -> HeaderList {
        let mut headers = old.clone();
        headers.retain(|name, _| {
            (is_description(name) && !self.removes(name)) || name == "x-amz-object-lock-legal-hold"
        });
        for (name, value) in &mut headers {
            if name.starts_with(METADATA) {
                *value = encoded_words::for_upload(value);
            }
        }
        // Without a class, the object would get the default of its bucket.
        headers
            .entry(STORAGE_CLASS.into())
            .or_insert_with(|| "STANDARD".into());
        headers.extend(self.with_encryption_of(old));
        // Longer metadata in the options can leave no space for the hash.
        if let Some(hash) = headers.remove(CONTENT_HASH) {
            set_if_it_fits(&mut headers, CONTENT_HASH, hash);
        }
        headers
    }

    /// Returns the headers for another content. The old metadata can describe the old content, so it is not kept.
    pub(crate) fn for_new_content(
        &self,
        old: &HeaderList,
        guessed_type: Option<&str>,
        time: Option<SystemTime>,
    ) -> HeaderList {
        let mut headers = self.with_encryption_of(old);
        if let Some(guessed) = guessed_type {
            headers
                .entry(CONTENT_TYPE.into())
                .or_insert_with(|| guessed.into());
        }
        if let Some(Ok(time)) = time.map(|time| time.duration_since(SystemTime::UNIX_EPOCH))
            && !headers.contains_key(FILE_TIME)
        {
            let text = format!("{}.{:09}", time.as_secs(), time.subsec_nanos());
            set_if_it_fits(&mut headers, FILE_TIME, text);
        }
        headers
    }

    /// Returns the names of what an object loses with new headers, although no option asks for that.
    pub(crate) fn lost<'h>(&self, old: &'h HeaderList, new: &HeaderList) -> Vec<&'h str> {
        let mut lost = Vec::new();
        for (name, value) in old {
            let is_meant =
                self.headers.contains_key(name) || self.removes(name) || is_set_by_uploads(name);
            let is_default = name == CONTENT_TYPE && value.ends_with("/octet-stream");
            if name == TAG_COUNT && !new.contains_key(TAGGING) {
                lost.push("tags");
            } else if is_description(name)
                && !is_meant
                && !is_default
                && new.get(name) != Some(value)
            {
                lost.push(name.as_str());
            }
        }
        lost
    }
}

/// Reads a value of [`FILE_TIME`]. Other programs write milliseconds or nanoseconds there, which are not taken.
pub(crate) fn parse_time(text: &str) -> Option<SystemTime> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let seconds: u32 = seconds.parse().ok()?;
    let nanos = format!("{fraction:0<9.9}").parse().ok()?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::new(seconds.into(), nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(pairs: &[(&str, &str)]) -> WantedAttributes {
        WantedAttributes {
            headers: pairs
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .collect(),
            customer_key: None,
        }
    }

    #[test]
    fn the_old_key_stays_unless_an_option_names_another_encryption() {
        let old = wanted(&[(ENCRYPTION, "aws:kms"), (KMS_KEY, "arn:aws:kms:r:1:key/a")]).headers;
        for same in [wanted(&[]), wanted(&[(ENCRYPTION, "aws:kms")])] {
            assert!(same.are_those_of(&old));
            assert_eq!(same.for_new_content(&old, None, None), old);
        }
        assert!(wanted(&[(KMS_KEY, "alias/a")]).are_those_of(&old));
        assert!(!wanted(&[(KMS_KEY, "b")]).are_those_of(&old));
        let other = wanted(&[(ENCRYPTION, "AES256")]);
        assert_eq!(other.for_new_content(&old, None, None), other.headers);
    }

    #[test]
    fn the_hash_stays_with_its_content_and_with_no_other() {
        let old = wanted(&[(CONTENT_HASH, "hash"), ("x-amz-meta-a", "1")]).headers;
        assert!(wanted(&[("x-amz-meta-a", "1")]).are_those_of(&old));
        let other = wanted(&[("x-amz-meta-b", "2")]);
        assert_eq!(other.for_same_content(&old)[CONTENT_HASH], "hash");
        let new = other.for_new_content(&old, None, None);
        assert_eq!(new, other.headers);
        assert!(other.lost(&old, &new).is_empty());
        let longest = wanted(&[("x-amz-meta-b", &"x".repeat(USER_METADATA_MAX - 1))]);
        assert!(!longest.for_same_content(&old).contains_key(CONTENT_HASH));
    }

    #[test]
    fn a_copy_keeps_metadata_that_looks_like_an_encoded_word() {
        let old = wanted(&[("x-amz-meta-a", "=?UTF-8?Q?a?=")]).headers;
        let sent = wanted(&[]).for_same_content(&old);
        let shown = encoded_words::for_response(&sent["x-amz-meta-a"]);
        assert_eq!(shown, old["x-amz-meta-a"]);
    }

    #[test]
    fn only_seconds_are_taken_for_the_time_of_a_file() {
        let at = |millis| Some(SystemTime::UNIX_EPOCH + Duration::from_millis(millis));
        assert_eq!(parse_time("7"), at(7_000));
        assert_eq!(parse_time("7.25"), at(7_250));
        assert_eq!(parse_time("7.2500000001"), at(7_250));
        for text in ["", "today", "1700000000000", "7.é"] {
            assert_eq!(parse_time(text), None, "{text}");
        }
    }
}
