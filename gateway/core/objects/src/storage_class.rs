//! The storage classes of AWS.
//!
//! A class is a name that an object keeps. What it means for the bytes, for example another erasure
//! coding, is a setting of the cluster.

use cairn_model::limits::STORAGE_CLASS_LEN_MAX;

use crate::error::{Code, S3Error};

/// The class of an object that names no other.
pub const STANDARD: &str = "STANDARD";

/// The class of AWS that is meant for data that is easily made again.
const REDUCED_REDUNDANCY: &str = "REDUCED_REDUNDANCY";

/// The classes between which AWS moves objects, always towards the end of the list.
const DESCENT: [&str; 7] = [
    STANDARD,
    "STANDARD_IA",
    "INTELLIGENT_TIERING",
    "ONEZONE_IA",
    "GLACIER_IR",
    "GLACIER",
    "DEEP_ARCHIVE",
];

/// The classes of AWS with objects that have to be restored before they can be read.
const ARCHIVES: [&str; 2] = ["GLACIER", "DEEP_ARCHIVE"];

/// Returns the place of a class in the order in which AWS moves objects. Classes of the cluster have
/// none.
#[must_use]
pub fn rank(name: &str) -> Option<usize> {
    match name {
        REDUCED_REDUNDANCY => Some(0),
        _ => DESCENT.iter().position(|class| *class == name),
    }
}

/// Returns the classes of AWS to which an object of `name` does not move any more, `name` included.
pub fn from_rank_of(name: &str) -> impl Iterator<Item = &'static str> {
    let rank = rank(name).unwrap_or(DESCENT.len());
    DESCENT.into_iter().skip(rank)
}

/// Returns whether AWS has to restore objects of this class before they can be read.
#[must_use]
pub fn is_archive(name: &str) -> bool {
    ARCHIVES.contains(&name)
}

/// Returns the name of a class in the form in which it is stored.
///
/// # Errors
/// `InvalidStorageClass` for a text that no class has as its name.
pub fn parse(text: &str) -> Result<String, S3Error> {
    let is_sign = |sign: u8| sign.is_ascii_alphanumeric() || matches!(sign, b'_' | b'-');
    let is_name = (1..=STORAGE_CLASS_LEN_MAX).contains(&text.len()) && text.bytes().all(is_sign);
    if is_name {
        Ok(text.to_ascii_uppercase())
    } else {
        Err(unknown(text))
    }
}

/// Creates the error for a class that does not exist.
#[must_use]
pub fn unknown(name: &str) -> S3Error {
    let shown: String = name.chars().take(2 * STORAGE_CLASS_LEN_MAX).collect();
    let message = format!("{}: {shown}", Code::InvalidStorageClass.message());
    S3Error::because(Code::InvalidStorageClass, message).with("StorageClassRequested", shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_move_towards_colder_classes() {
        assert!(rank("STANDARD") < rank("STANDARD_IA"));
        assert!(rank("GLACIER") < rank("DEEP_ARCHIVE"));
        assert_eq!(rank("REDUCED_REDUNDANCY"), rank("STANDARD"));
        assert_eq!(rank("FAST"), None);
        let colder: Vec<&str> = from_rank_of("GLACIER").collect();
        assert_eq!(colder, ["GLACIER", "DEEP_ARCHIVE"]);
        assert_eq!(from_rank_of("FAST").next(), None);
    }

    #[test]
    fn names_are_short_and_have_no_signs() {
        assert_eq!(parse("glacier").unwrap(), "GLACIER");
        assert_eq!(parse("FAST-2").unwrap(), "FAST-2");
        for text in [
            "",
            "a b",
            "GLACIER,",
            &"A".repeat(STORAGE_CLASS_LEN_MAX + 1),
        ] {
            let refused = parse(text).unwrap_err();
            assert_eq!(refused.code(), Code::InvalidStorageClass, "{text:?}");
        }
    }
}
