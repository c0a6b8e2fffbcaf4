//! The storage class of an object in headers.

use cairn_objects::storage_class::{self, STANDARD};
use http::header::{HeaderMap, HeaderName, HeaderValue};

use crate::error::S3Error;
use crate::head::Head;

const STORAGE_CLASS: HeaderName = HeaderName::from_static("x-amz-storage-class");
const RESTORE: HeaderName = HeaderName::from_static("x-amz-restore");

/// Parses the storage class that a request gives an object.
///
/// # Errors
/// `InvalidStorageClass` for a text that no class has as its name.
pub fn of_head(head: &Head) -> Result<Option<String>, S3Error> {
    let text = head.header(STORAGE_CLASS.as_str())?;
    text.map(storage_class::parse).transpose()
}

/// Adds the storage class to a response. As on AWS, there is no header for `STANDARD`.
///
/// Clients read objects of an archive only after they were restored. Here all of them can be read at any time,
/// so they are described as restored.
pub(super) fn write(class: Option<&str>, out: &mut HeaderMap) {
    let Some(class) = class.filter(|class| *class != STANDARD) else {
        return;
    };
    if let Ok(value) = HeaderValue::try_from(class) {
        out.insert(STORAGE_CLASS, value);
    }
    if storage_class::is_archive(class) {
        out.insert(
            RESTORE,
            HeaderValue::from_static("ongoing-request=\"false\""),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;
    use crate::testing::head;

    #[test]
    fn the_class_of_a_request_is_checked() {
        let class = |value| of_head(&head("PUT", "/b/k", &[("x-amz-storage-class", value)]));
        assert_eq!(class("glacier").unwrap().as_deref(), Some("GLACIER"));
        assert_eq!(of_head(&head("PUT", "/b/k", &[])).unwrap(), None);
        let refused = class("a b").unwrap_err();
        assert_eq!(refused.code(), Code::InvalidStorageClass);
    }

    #[test]
    fn archives_are_shown_as_restored() {
        for (class, shown, restored) in [
            (None, None, false),
            (Some("STANDARD"), None, false),
            (Some("STANDARD_IA"), Some("STANDARD_IA"), false),
            (Some("GLACIER"), Some("GLACIER"), true),
            (Some("DEEP_ARCHIVE"), Some("DEEP_ARCHIVE"), true),
        ] {
            let mut headers = HeaderMap::new();
            write(class, &mut headers);
            let found = headers
                .get(STORAGE_CLASS)
                .map(|value| value.to_str().unwrap());
            assert_eq!(found, shown);
            assert_eq!(headers.contains_key(RESTORE), restored, "{class:?}");
        }
    }
}
