//! Refuses data directories that look like URLs, patterns or options.
//!
//! MinIO expands `/srv/disk{1...4}` itself and takes URLs for the directories of other machines. Cairn would create a
//! single directory with this name.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cairn_dirs::dir_probe;

use crate::Fatal;

/// The longest range that a message writes out.
const SHOWN_MAX: u32 = 32;

/// Checks the directories that a process gets.
///
/// # Errors
/// A directory that is named twice, a pattern, or a URL. If a store already exists in such a directory, it is opened with
/// a warning.
pub(crate) fn check(dirs: &[PathBuf]) -> Result<(), Fatal> {
    let mut named = BTreeSet::new();
    for dir in dirs {
        let named_dir = dir.clone();
        let resolved = dir_probe::unless_hung(move || named_dir.canonicalize().ok());
        let place = resolved
            .flatten()
            .map_or_else(|| std::path::absolute(dir), Ok);
        if !named.insert(place.unwrap_or_else(|_| dir.clone())) {
            let why = "the directory is named twice. Name each one once: every disk has a directory of its own";
            return Err(Fatal::new(dir.display(), why));
        }
    }
    for dir in dirs {
        let Some(why) = mistaken(&dir.to_string_lossy()) else {
            continue;
        };
        if !holds_files(dir) {
            return Err(Fatal::new(dir.display(), why));
        }
        tracing::warn!(directory = %dir.display(), "this is one directory with an unusual name: {why}");
    }
    Ok(())
}

pub(crate) fn holds_files(dir: &Path) -> bool {
    std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
}

/// Returns the names that a pattern such as `disk{1...4}` stands for, unless they are more than `most`.
pub(crate) fn expand(name: &str, most: u32) -> Option<Vec<String>> {
    let (before, rest) = name.split_once('{')?;
    let (pattern, after) = rest.split_once('}')?;
    let (first, last) = pattern
        .split_once("...")
        .or_else(|| pattern.split_once(".."))?;
    let numbers = first.parse::<u32>().ok()?..=last.parse::<u32>().ok()?;
    let length = numbers.end().checked_sub(*numbers.start())?;
    let width = if first.starts_with('0') {
        first.len()
    } else {
        0
    };
    let one = |number| format!("{before}{number:0width$}{after}");
    (length < most).then(|| numbers.map(one).collect())
}

/// Returns what to write instead, if a name is probably no single directory.
fn mistaken(name: &str) -> Option<String> {
    if let Some((scheme, _)) = name.split_once(":/")
        && ["http", "https", "s3", "file"].contains(&scheme.to_ascii_lowercase().as_str())
    {
        return Some(
            "a URL is no data directory. Name directories of this machine. For several machines, run `cairn server --advertise` on each of them"
                .to_owned(),
        );
    }
    let (before, rest) = name.split_once('{')?;
    let (pattern, after) = rest.split_once('}')?;
    let bounds = pattern
        .split_once("...")
        .or_else(|| pattern.split_once(".."));
    if bounds.is_none() && !pattern.contains(',') {
        return None;
    }
    let example = expand(name, SHOWN_MAX).map(|names| names.join(" "));
    let written = example.map_or_else(String::new, |dirs| format!(": {dirs}"));
    Some(format!(
        "braces are no part of a name here. Name each directory{written}. A shell expands {before}{{{}}}{after} to this list",
        bounds.map_or_else(
            || pattern.to_owned(),
            |(first, last)| format!("{first}..{last}")
        )
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_and_urls_are_refused_with_the_form_that_works() {
        for (name, hint) in [
            (
                "/srv/disk{1...4}",
                "/srv/disk1 /srv/disk2 /srv/disk3 /srv/disk4. A shell expands /srv/disk{1..4}",
            ),
            ("/mnt/{09...10}/d", "/mnt/09/d /mnt/10/d"),
            ("disk{1..2}", "disk1 disk2"),
            ("disk{a,b}", "A shell expands disk{a,b}"),
            ("disk{a...d}", "A shell expands disk{a..d}"),
            ("disk{1...900000}", "Name each directory. A shell"),
            ("http://n1:9100/srv/disk1", "cairn server --advertise"),
            ("HTTPS://n{1...4}/srv", "cairn server --advertise"),
        ] {
            let why = mistaken(name).unwrap();
            assert!(why.contains(hint), "{why}");
        }
        for usual in ["/srv/disk1", "data", "a{b}", "C:/data", "/srv/{uuid"] {
            assert_eq!(mistaken(usual), None);
        }
    }

    #[test]
    fn a_directory_is_named_once() {
        let top = tempfile::tempdir().unwrap();
        let (dir, link) = (top.path().join("a"), top.path().join("b"));
        let twice = check(&[dir.clone(), dir.clone()]).unwrap_err().to_string();
        assert!(twice.contains("named twice"), "{twice}");
        std::fs::create_dir(&dir).unwrap();
        std::os::unix::fs::symlink(&dir, &link).unwrap();
        assert!(check(&[dir, link]).is_err(), "by two names");
    }

    #[test]
    fn a_store_in_such_a_directory_still_opens() {
        let top = tempfile::tempdir().unwrap();
        let dir = top.path().join("disk{1...4}");
        let refused = check(std::slice::from_ref(&dir));
        assert!(refused.is_err() && !dir.exists());
        std::fs::create_dir(&dir).unwrap();
        assert!(check(std::slice::from_ref(&dir)).is_err(), "an empty one");
        std::fs::write(dir.join("cairn"), "").unwrap();
        assert_eq!(check(&[dir]).map_err(|error| error.to_string()), Ok(()));
    }
}
