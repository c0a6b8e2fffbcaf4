//! The tags of a bucket.

use std::collections::BTreeSet;

use cairn_model::limits::{BUCKET_TAGS_MAX, TAG_KEY_LEN_MAX, TAG_VALUE_LEN_MAX};
use serde::{Deserialize, Serialize};

use super::Check;
use crate::error::{Code, S3Error};

/// The tags of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tagging {
    /// The tags. A document without the element has none.
    #[serde(rename = "TagSet", default)]
    pub set: TagSet,
}

/// A list of tags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TagSet {
    /// The tags in the order of the client.
    #[serde(rename = "Tag", default)]
    pub tags: Vec<Tag>,
}

/// A tag.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tag {
    /// The key, which no other tag of the bucket or object has.
    #[serde(rename = "Key")]
    pub key: String,
    /// The value, which may be empty.
    #[serde(rename = "Value")]
    pub value: String,
}

impl Tagging {
    /// Returns the tags of a new bucket.
    ///
    /// # Errors
    /// `InvalidTag`, and `BadRequest` for too many tags.
    pub fn of(tags: Vec<Tag>) -> Result<Self, S3Error> {
        let tagging = Self {
            set: TagSet { tags },
        };
        tagging.checked()
    }
}

impl Check for Tagging {
    fn checked(self) -> Result<Self, S3Error> {
        let tags = &self.set.tags;
        if tags.len() > BUCKET_TAGS_MAX {
            let message = format!("A bucket can have at most {BUCKET_TAGS_MAX} tags.");
            return Err(S3Error::because(Code::BadRequest, message));
        }
        check_tags(tags)?;
        Ok(self)
    }
}

/// Checks keys and values of tags, which have the same rules for buckets and objects.
///
/// # Errors
/// `InvalidTag`.
pub(crate) fn check_tags(tags: &[Tag]) -> Result<(), S3Error> {
    let mut keys = BTreeSet::new();
    for Tag { key, value } in tags {
        let refuse = |message| {
            let error = S3Error::because(Code::InvalidTag, message);
            Err(error.with("TagKey", key.as_str()))
        };
        if key.is_empty() || !is_valid(key, TAG_KEY_LEN_MAX) {
            return refuse("The TagKey you have provided is invalid");
        }
        if !is_valid(value, TAG_VALUE_LEN_MAX) {
            let refused: Result<(), S3Error> = refuse("The TagValue you have provided is invalid");
            return refused.map_err(|error| error.with("TagValue", value.as_str()));
        }
        if key
            .get(..4)
            .is_some_and(|start| start.eq_ignore_ascii_case("aws:"))
        {
            return refuse("System tags cannot be added/updated by requester");
        }
        if !keys.insert(key) {
            return refuse("Cannot provide multiple Tags with the same key");
        }
    }
    Ok(())
}

/// Whether a text has only letters, digits, blanks and the signs that S3 allows.
fn is_valid(text: &str, longest: usize) -> bool {
    let is_blank = |c: char| c.is_whitespace() && !c.is_control();
    let is_allowed = |c: char| c.is_alphanumeric() || is_blank(c) || "+-=._:/@".contains(c);
    text.chars().count() <= longest && text.chars().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(tags: &[(&str, &str)]) -> Option<(Code, String)> {
        let tag = |(key, value): &(&str, &str)| Tag {
            key: (*key).to_owned(),
            value: (*value).to_owned(),
        };
        let refused = Tagging::of(tags.iter().map(tag).collect()).err()?;
        Some((refused.code(), refused.message().to_owned()))
    }

    #[test]
    fn tags_are_checked_as_s3_does() {
        let (longest, value) = ("é".repeat(TAG_KEY_LEN_MAX), "ß".repeat(TAG_VALUE_LEN_MAX));
        assert_eq!(refusal(&[]), None);
        assert_eq!(
            refusal(&[(&longest, &value), ("a b", ""), ("A b", "")]),
            None
        );
        let (longer, more) = (format!("{longest}é"), format!("{value}ß"));
        for (key, value, message) in [
            ("", "a", "The TagKey"),
            ("a?", "a", "The TagKey"),
            ("a\n", "a", "The TagKey"),
            (&longer, "a", "The TagKey"),
            ("a", "<", "The TagValue"),
            ("a", &more, "The TagValue"),
            ("AWS:a", "a", "System tags"),
            ("b", "2", "Cannot provide"),
        ] {
            let (code, refused) = refusal(&[("b", "1"), (key, value)]).unwrap();
            assert_eq!(code, Code::InvalidTag, "{key:?} {value:?}");
            assert!(refused.starts_with(message), "{key:?} {value:?}: {refused}");
        }
        let many = vec![("a", ""); BUCKET_TAGS_MAX + 1];
        assert_eq!(refusal(&many).unwrap().0, Code::BadRequest);
    }
}
