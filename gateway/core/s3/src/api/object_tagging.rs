//! `GET`, `PUT` and `DELETE` of `/bucket/key?tagging`

use cairn_objects::ObjectTags;
use cairn_objects::settings::Tagging;
use http::StatusCode;

use super::Response;
use super::reply;
use crate::error::S3Error;
use crate::xml::{read, write};

/// Parses the tags of an object.
///
/// # Errors
/// `MalformedXML` with the position, and `InvalidTag`.
pub fn parse(document: &[u8]) -> Result<ObjectTags, S3Error> {
    let read: Tagging = read::document(document, "Tagging")?;
    ObjectTags::new(read.set.tags)
}

/// Renders the tags of an object.
#[must_use]
pub fn render(tags: &ObjectTags) -> Response {
    reply::xml(write::document("Tagging", |xml| {
        xml.nest("TagSet", |xml| {
            for tag in tags.iter() {
                xml.nest("Tag", |xml| {
                    xml.text("Key", &tag.key);
                    xml.text("Value", &tag.value);
                });
            }
        });
    }))
}

/// Responds to a `PUT`.
#[must_use]
pub fn stored() -> Response {
    reply::empty(StatusCode::OK)
}

/// Responds to a `DELETE`.
#[must_use]
pub fn removed() -> Response {
    reply::empty(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;

    #[test]
    fn tags_come_back_sorted() {
        let tag = |key: &str| format!("<Tag><Key>{key}</Key><Value>a &lt;</Value></Tag>");
        let document = |tags: &str| format!("<Tagging><TagSet>{tags}</TagSet></Tagging>");
        let refused = parse(document(&tag("a")).as_bytes()).unwrap_err();
        assert_eq!(refused.code(), Code::InvalidTag);
        let tags = [tag("b"), tag("a")].concat().replace(" &lt;", "=");
        let tags = parse(format!("\u{feff}{}", document(&tags)).as_bytes()).unwrap();
        let rendered = render(&tags);
        let text = std::str::from_utf8(rendered.body()).unwrap();
        let expected = "<TagSet><Tag><Key>a</Key><Value>a=</Value></Tag><Tag><Key>b</Key><Value>a=</Value></Tag></TagSet>";
        assert!(text.contains(expected), "{text}");
        for empty in [
            "<Tagging/>",
            "<Tagging><TagSet/></Tagging>",
            "<Tagging><TagSet></TagSet></Tagging>",
        ] {
            assert_eq!(parse(empty.as_bytes()).unwrap(), ObjectTags::default());
        }
        for malformed in ["", "<Tags/>"] {
            let refused = parse(malformed.as_bytes()).unwrap_err();
            assert_eq!(refused.code(), Code::MalformedXML, "{malformed}");
        }
    }
}
