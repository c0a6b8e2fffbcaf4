//! The tags of objects.

use std::ops::Deref;

use cairn_model::limits::OBJECT_TAGS_MAX;

use crate::error::{Code, S3Error};
use crate::settings::{Tag, check_tags};

/// The tags of an object, sorted by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectTags(Vec<Tag>);

impl ObjectTags {
    /// Checks the tags that a client gives an object.
    ///
    /// # Errors
    /// `InvalidTag`.
    pub fn new(tags: Vec<Tag>) -> Result<Self, S3Error> {
        if tags.len() > OBJECT_TAGS_MAX {
            let message = format!("Object tags cannot be greater than {OBJECT_TAGS_MAX}");
            return Err(S3Error::because(Code::InvalidTag, message));
        }
        check_tags(&tags)?;
        Ok(Self::stored(tags))
    }

    /// Returns tags that were checked before they were stored.
    #[must_use]
    pub fn stored(mut tags: Vec<Tag>) -> Self {
        tags.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        Self(tags)
    }

    /// Returns the value of the tag with this key.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<&str> {
        let found = self.0.iter().find(|tag| tag.key == key)?;
        Some(&found.value)
    }
}

impl Deref for ObjectTags {
    type Target = [Tag];

    fn deref(&self) -> &[Tag] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(keys: &[&str]) -> Result<ObjectTags, S3Error> {
        let tag = |key: &&str| Tag {
            key: (*key).to_owned(),
            value: format!("{key}{key}"),
        };
        ObjectTags::new(keys.iter().map(tag).collect())
    }

    #[test]
    fn tags_are_sorted_and_found_by_key() {
        let tags = tags(&["b", "a"]).unwrap();
        let keys: Vec<&str> = tags.iter().map(|tag| tag.key.as_str()).collect();
        assert_eq!(keys, ["a", "b"]);
        assert_eq!((tags.value("b"), tags.value("c")), (Some("bb"), None));
    }

    #[test]
    fn an_object_has_at_most_ten_tags_with_different_keys() {
        let keys = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10"];
        assert_eq!(tags(&keys[..10]).unwrap().len(), 10);
        for refused in [&keys[..], &["a", "a"], &["aws:a"], &[""]] {
            let code = tags(refused).unwrap_err().code();
            assert_eq!(code, Code::InvalidTag, "{refused:?}");
        }
    }
}
