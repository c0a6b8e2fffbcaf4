//! The names of annotations, which are texts that are attached to an object.
//!
//! See <https://docs.aws.amazon.com/AmazonS3/latest/userguide/annotations-overview.html>

use cairn_model::limits::ANNOTATION_NAME_LEN_MAX;

use crate::error::{Code, S3Error};

/// The beginnings of names that AWS reserves, in any letter case.
const RESERVED: [&str; 2] = ["aws", "s3"];

/// The name of an annotation: letters of any language, digits, `_`, `.` and `-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnnotationName(String);

impl AnnotationName {
    /// Checks a name that a client sent.
    ///
    /// # Errors
    /// `AnnotationNameTooLong` and `InvalidAnnotationName`.
    pub fn parse(text: &str) -> Result<Self, S3Error> {
        if text.len() > ANNOTATION_NAME_LEN_MAX {
            return Err(S3Error::new(Code::AnnotationNameTooLong));
        }
        let begins_with = |reserved: &&str| {
            let begin = text.get(..reserved.len());
            begin.is_some_and(|begin| begin.eq_ignore_ascii_case(reserved))
        };
        if text.is_empty() || !is_allowed(text) || RESERVED.iter().any(begins_with) {
            return Err(S3Error::new(Code::InvalidAnnotationName).with("AnnotationName", text));
        }
        Ok(Self(text.to_owned()))
    }

    /// Returns the name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Checks the beginning of names that a listing is limited to.
///
/// # Errors
/// `InvalidPrefix` if no name begins like this.
pub fn check_prefix(prefix: &str) -> Result<(), S3Error> {
    if prefix.len() <= ANNOTATION_NAME_LEN_MAX && is_allowed(prefix) {
        Ok(())
    } else {
        Err(S3Error::new(Code::InvalidPrefix).with("AnnotationPrefix", prefix))
    }
}

fn is_allowed(text: &str) -> bool {
    let is_allowed =
        |c: char| c.is_alphabetic() || c.is_ascii_digit() || matches!(c, '_' | '.' | '-');
    text.chars().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_letters_of_any_language_digits_and_three_signs() {
        for name in ["a", "scan-2.result_x", "größe", "注釈", "as3", "9"] {
            assert_eq!(AnnotationName::parse(name).unwrap().as_str(), name);
            assert!(check_prefix(name).is_ok());
        }
        for name in ["", " ", "a b", "a/b", "a\n", "aws", "AWS.x", "s3-x", "S3"] {
            let refused = AnnotationName::parse(name).unwrap_err();
            assert_eq!(refused.code(), Code::InvalidAnnotationName, "{name}");
        }
        let long = "é".repeat(ANNOTATION_NAME_LEN_MAX / 2);
        assert!(AnnotationName::parse(&long).is_ok());
        let longer = AnnotationName::parse(&format!("{long}a")).unwrap_err();
        assert_eq!(longer.code(), Code::AnnotationNameTooLong);
        assert!(check_prefix("").is_ok() && check_prefix("AW").is_ok());
        let refused = check_prefix("a b").unwrap_err();
        assert_eq!(refused.code(), Code::InvalidPrefix);
    }
}
