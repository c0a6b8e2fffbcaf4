//! Decides which path an object gets. This module does no I/O.
//!
//! A key is used as a path only if the path means the same. Every other object gets a safe name in a folder that no
//! bucket can have.

use cairn_digest::Sha256;
use cairn_objects::names::is_bucket_name;

/// The folder for everything but the objects under their own names. No bucket name has an underscore.
pub(crate) const OWN_FOLDER: &str = "_cairn-export";
/// The folder in it for objects under safe names.
const RENAMED: &str = "renamed";
/// The longest file name on Linux, in bytes.
const NAME_LEN_MAX: usize = 255;
/// How much of the end of a key a safe name repeats, so that the file keeps its extension.
const TAIL_LEN: usize = 80;

/// A path below the folder. No part of it is empty, `.` or `..`, or has a slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RelativePath {
    pub(crate) folders: Vec<String>,
    /// `None` if the object stands for the last folder.
    pub(crate) file: Option<String>,
}

impl std::fmt::Display for RelativePath {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let file = self.file.as_deref().unwrap_or_default();
        write!(f, "{}/{file}", self.folders.join("/"))
    }
}

/// Returns `BUCKET/KEY`, or why that cannot be the path of an object with `length` bytes.
pub(crate) fn own_path(
    bucket: &str,
    key: &[u8],
    length: u64,
) -> Result<RelativePath, &'static str> {
    if !is_bucket_name(bucket) {
        return Err("the name of its bucket is invalid");
    }
    let key = str::from_utf8(key).map_err(|_| "its key is not UTF-8")?;
    let (key, is_folder) = match key.strip_suffix('/') {
        Some(folder) if length == 0 => (folder, true),
        Some(_) => return Err("its key ends with a slash, but it is not empty"),
        None => (key, false),
    };
    let mut folders = vec![bucket.to_owned()];
    for part in key.split('/') {
        check_part(part)?;
        folders.push(part.to_owned());
    }
    let file = if is_folder { None } else { folders.pop() };
    Ok(RelativePath { folders, file })
}

fn check_part(part: &str) -> Result<(), &'static str> {
    match part {
        "" => Err("its key begins with a slash or has two in a row"),
        "." | ".." => Err("its key has . or .. between slashes"),
        _ if part.len() > NAME_LEN_MAX => Err("its key has more than 255 bytes between slashes"),
        _ if part.contains(char::is_control) => Err("its key has a control character"),
        _ => Ok(()),
    }
}

/// Returns a path that every file system accepts, and that no other version of any object has. It is the same in every
/// run.
pub(crate) fn safe_path(bucket: &str, key: &[u8], version: &[u8]) -> RelativePath {
    let mut digest = Sha256::new();
    for field in [bucket.as_bytes(), key, version] {
        digest.update((field.len() as u64).to_be_bytes());
        digest.update(field);
    }
    let digest: [u8; 32] = digest.finish();
    let unique = hex::encode(digest.split_at(16).0);
    let plain = |byte: &u8| match byte {
        b'.' | b'-' | b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' => char::from(*byte),
        _ => '_',
    };
    let tail = key.iter().skip(key.len().saturating_sub(TAIL_LEN));
    let tail: String = tail.map(plain).collect();
    let bucket = if is_bucket_name(bucket) { bucket } else { "_" };
    RelativePath {
        folders: [OWN_FOLDER, RENAMED, bucket].map(str::to_owned).into(),
        // The file systems of Windows drop dots at the end.
        file: Some(format!("{unique}-{}", tail.trim_end_matches('.'))),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_key_is_a_path_only_if_that_means_the_same() {
        let longest = "é".repeat(127) + "x";
        for key in ["a", "a/b.c", "...", ".a/..b", "a b\\c:*", "ü/猫", &longest] {
            let path = own_path("photos", key.as_bytes(), 1).unwrap();
            assert_eq!(path.to_string(), format!("photos/{key}"));
        }
        let too_long = longest + "x";
        for (key, why) in [
            (&b"../a"[..], ". or .."),
            (b"a/./b", ". or .."),
            (b"a/..", ". or .."),
            (b"/etc/passwd", "begins with a slash"),
            (b"a//b", "two in a row"),
            (b"a/", "not empty"),
            (b"a\0b", "control"),
            (b"a\nb", "control"),
            ("a\u{9b}b".as_bytes(), "control"),
            (b"a\xff", "UTF-8"),
            (too_long.as_bytes(), "255 bytes"),
        ] {
            let refused = own_path("photos", key, 1).unwrap_err();
            assert!(refused.contains(why), "{key:?}: {refused}");
        }
        for bucket in ["..", "a/b", OWN_FOLDER, ""] {
            assert!(own_path(bucket, b"a", 1).is_err(), "{bucket}");
            assert_eq!(safe_path(bucket, b"a", b"").folders[2], "_");
        }
    }

    #[test]
    fn an_empty_object_with_a_slash_at_the_end_is_a_folder() {
        let path = own_path("photos", b"2026/may/", 0).unwrap();
        assert_eq!(path.folders, ["photos", "2026", "may"]);
        assert_eq!(path.file, None);
        for key in [&b"/"[..], b"a//", b"../"] {
            assert!(own_path("photos", key, 0).is_err(), "{key:?}");
        }
    }

    #[test]
    fn safe_names_keep_the_extension_and_differ_in_more_than_case() {
        let name = |key: &str, version: &[u8]| {
            let path = safe_path("photos", key.as_bytes(), version);
            path.file.unwrap().to_lowercase()
        };
        assert!(name("../my cat.jpg", b"1").ends_with("-.._my_cat.jpg"));
        assert_ne!(name("A", b"1"), name("a", b"1"));
        assert_ne!(name("a", b"1"), name("a", b"2"));
    }

    proptest! {
        #[test]
        fn no_path_leaves_the_folder(key in "([./\\x00a\u{e9}]|x{200}){1,12}", length in 0..2_u64) {
            let own = own_path("photos", key.as_bytes(), length).ok();
            for path in own.into_iter().chain([safe_path("photos", key.as_bytes(), b"")]) {
                for part in path.folders.iter().chain(&path.file) {
                    prop_assert!(!matches!(part.as_str(), "" | "." | ".."));
                    prop_assert!(part.len() <= NAME_LEN_MAX && !part.contains(['/', '\0']));
                }
            }
        }
    }
}
