//! The names of the entries of an archive.
//!
//! Anybody who may write to a bucket chooses its keys, and some programs extract `../x` or `/x` outside of their folder. Such
//! an object gets a harmless name in a folder of its own. No two objects get the same name.

use std::borrow::Cow;

/// The folder of the objects that cannot keep their names.
const RENAMED: &str = "_cairn-renamed/";

/// Returns the name of the entry for the part of a key that follows the open folder. `length` is that of the object.
pub(super) fn of_entry(name: &str, length: u64) -> Cow<'_, str> {
    // Extraction drops the bytes of a folder, so only an empty object can be a folder.
    let folder = name.strip_suffix('/').filter(|_| length == 0);
    let (path, end) = folder.map_or((name, ""), |path| (path, "/"));
    if is_harmless(path) && !name.starts_with(RENAMED) {
        return Cow::Borrowed(name);
    }
    let segments: Vec<String> = path.split('/').map(encoded).collect();
    Cow::Owned(format!("{RENAMED}{}{end}", segments.join("/")))
}

/// Returns whether a path stays in its folder, also on Windows, which has backslashes and drive letters.
fn is_harmless(path: &str) -> bool {
    let has_drive = matches!(path.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic());
    !has_drive && !path.contains(char::is_control) && !path.split(['/', '\\']).any(is_no_name)
}

/// Returns whether a segment is empty, `.` or `..`. Windows drops dots and spaces at the end of a name.
fn is_no_name(segment: &str) -> bool {
    segment.trim_end_matches(['.', ' ']).is_empty()
}

/// Percent-encodes what is special in a segment. An empty segment becomes a lone `%`.
fn encoded(segment: &str) -> String {
    if segment.is_empty() {
        return "%".to_owned();
    }
    let is_special = is_no_name(segment);
    let encode = |letter: char| {
        if is_special || letter.is_control() || matches!(letter, '%' | '\\' | ':') {
            format!("%{:02X}", u32::from(letter))
        } else {
            letter.to_string()
        }
    };
    segment.chars().map(encode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_with_bytes_never_becomes_a_folder() {
        assert_eq!(of_entry("a/", 5), format!("{RENAMED}a/%"));
    }

    #[test]
    fn only_a_name_that_could_lead_out_is_changed() {
        for name in ["a", "a/b.txt", "a/", ".a/..b", "é &%.txt", "12:30", "a\\b"] {
            assert_eq!(of_entry(name, 0), name);
        }
        for (name, renamed) in [
            ("../../up.txt", "%2E%2E/%2E%2E/up.txt"),
            ("%2E%2E/../up.txt", "%252E%252E/%2E%2E/up.txt"),
            ("/top", "%/top"),
            ("/", "%/"),
            ("a//b/", "a/%/b/"),
            ("a/.. /b", "a/%2E%2E%20/b"),
            ("..\\up", "..%5Cup"),
            ("C:/x", "C%3A/x"),
            ("a\nb", "a%0Ab"),
            ("_cairn-renamed/%/top", "_cairn-renamed/%25/top"),
        ] {
            assert_eq!(of_entry(name, 0), format!("{RENAMED}{renamed}"));
        }
    }
}
