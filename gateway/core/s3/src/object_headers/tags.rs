//! The tags of an object in headers. `x-amz-tagging` has the form of a query: `team=blue&year=2030`.

use cairn_model::limits::OBJECT_TAGS_MAX;
use cairn_objects::ObjectTags;
use cairn_objects::settings::Tag;
use http::header::{HeaderMap, HeaderName, HeaderValue};

use crate::error::S3Error;
use crate::head::Head;
use crate::uri;

const TAGGING: &str = "x-amz-tagging";
const COUNT: HeaderName = HeaderName::from_static("x-amz-tagging-count");

/// Parses the tags that a request gives an object.
///
/// # Errors
/// `InvalidArgument` for a header that is no query or repeats a key, and `InvalidTag`.
pub fn of_head(head: &Head) -> Result<ObjectTags, S3Error> {
    match head.header(TAGGING)? {
        Some(text) => parse(text),
        None => Ok(ObjectTags::default()),
    }
}

fn parse(text: &str) -> Result<ObjectTags, S3Error> {
    let refuse = || {
        let message = "The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters \
                       without tag name duplicates.";
        S3Error::argument(TAGGING, text, message)
    };
    let mut tags: Vec<Tag> = Vec::new();
    let pairs = text.split('&').filter(|pair| !pair.is_empty());
    // One tag too many is enough for a refusal.
    for pair in pairs.take(OBJECT_TAGS_MAX + 1) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let decode = |text| uri::decode(text, true).map_err(|_| refuse());
        let (key, value) = (decode(key)?, decode(value)?);
        if tags.iter().any(|tag| tag.key == key) {
            return Err(refuse());
        }
        tags.push(Tag { key, value });
    }
    ObjectTags::new(tags)
}

/// Renders tags as a value of `x-amz-tagging`.
pub(crate) fn to_text(tags: &ObjectTags) -> String {
    let pairs = tags
        .iter()
        .map(|tag| format!("{}={}", uri::encode(&tag.key), uri::encode(&tag.value)));
    pairs.collect::<Vec<_>>().join("&")
}

/// Adds the number of tags to a response. An object without tags has no such header.
pub(super) fn write(tags: &ObjectTags, out: &mut HeaderMap) {
    if !tags.is_empty() {
        out.insert(COUNT, HeaderValue::from(tags.len()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;
    use crate::testing::head;

    fn read(text: &str) -> Result<Vec<(String, String)>, S3Error> {
        let tags = of_head(&head("PUT", "/b/k", &[(TAGGING, text)]))?;
        let pair = |tag: &Tag| (tag.key.clone(), tag.value.clone());
        Ok(tags.iter().map(pair).collect())
    }

    #[test]
    fn the_header_is_a_query() {
        for (text, tags) in [
            ("", &[][..]),
            ("foo=bar&bar", &[("bar", ""), ("foo", "bar")][..]),
            ("a+b=c%20d&&", &[("a b", "c d")]),
            ("x%3Dy=%C3%A9%2B=", &[("x=y", "é+=")]),
        ] {
            let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
            let tags: Vec<_> = tags.iter().map(owned).collect();
            assert_eq!(read(text).unwrap(), tags, "{text}");
        }
    }

    #[test]
    fn a_refused_header_has_the_code_of_s3() {
        let many: Vec<String> = (0..11).map(|number| format!("{number}=x")).collect();
        for (text, code) in [
            ("a=1&a=2", Code::InvalidArgument),
            ("a=%zz", Code::InvalidArgument),
            ("a=%ff", Code::InvalidArgument),
            ("=b", Code::InvalidTag),
            ("aws:a=b", Code::InvalidTag),
            ("a=%3C", Code::InvalidTag),
            (&many.join("&"), Code::InvalidTag),
        ] {
            assert_eq!(read(text).unwrap_err().code(), code, "{text}");
        }
    }

    #[test]
    fn rendered_tags_are_read_again() {
        let tag = |key: &str, value: &str| Tag {
            key: key.to_owned(),
            value: value.to_owned(),
        };
        let tags = ObjectTags::new(vec![tag("a b", "é+/=@"), tag("c", "")]).unwrap();
        assert_eq!(parse(&to_text(&tags)).unwrap(), tags);
    }
}
