//! Enumerates the possible keys below a folder in the order of S3.
//!
//! Folders do not sort like keys: `a-b` lies between the key `a` and the keys below `a/`. So each subfolder has two entries
//! in the sorted listing of its parent, one for its own key and one for the keys below it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_world::WeightedCache;

use crate::{Unreadable, tuning};

/// Stands for the slash at the end of a key.
const SLASH: &str = "__XLDIR__";

/// The sorted listings of large folders. Without them, each page of a listing would read and sort its folder again.
pub(crate) type Listings = WeightedCache<PathBuf, Arc<Vec<Entry>>>;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    name: Box<str>,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Key,
    KeysBelow,
}

/// Returns the folder of a key, or `None` if no folder below `root` can stand for the key.
pub(crate) fn folder_of(root: &Path, key: &str) -> Option<PathBuf> {
    let path = match key.strip_suffix('/') {
        Some(stem) => format!("{stem}{SLASH}"),
        None if key.ends_with(SLASH) => return None,
        None => key.to_owned(),
    };
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && !name.contains('\0');
    path.split('/').all(is_name).then(|| root.join(path))
}

/// Returns the names of the subfolders, in any order.
pub(crate) fn subfolders(folder: &Path) -> Result<Vec<String>, Unreadable> {
    let fail = |error: io::Error| Unreadable::new(folder, error);
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(fail)? {
        let entry = entry.map_err(fail)?;
        let mut kind = entry.file_type().map_err(fail)?;
        if kind.is_symlink() {
            let target = entry.path().metadata();
            kind = target
                .map_err(|error| Unreadable::new(&entry.path(), error))?
                .file_type();
        }
        if kind.is_dir() {
            let name = entry.file_name().into_string();
            names.push(name.map_err(|_| Unreadable::new(&entry.path(), "the name is not UTF-8"))?);
        }
    }
    Ok(names)
}

fn listing(listings: &Listings, folder: &Path) -> Result<Arc<Vec<Entry>>, Unreadable> {
    if let Some(known) = listings.get(folder) {
        return Ok(known);
    }
    let mut entries = Vec::new();
    for name in subfolders(folder)? {
        let below = format!("{name}/");
        let key = match name.strip_suffix(SLASH) {
            Some(stem) => format!("{stem}/"),
            None => name,
        };
        for (name, kind) in [(key, Kind::Key), (below, Kind::KeysBelow)] {
            entries.push(Entry {
                name: name.into(),
                kind,
            });
        }
    }
    entries.sort_unstable();
    let weight: usize = entries
        .iter()
        .map(|entry| size_of::<Entry>() + entry.name.len())
        .sum();
    let entries = Arc::new(entries);
    if weight >= tuning::CACHED_LEN_MIN {
        let weight = weight.min(tuning::WEIGHT_MAX);
        listings.insert(folder.to_owned(), Arc::clone(&entries), weight);
    }
    Ok(entries)
}

/// An open folder.
struct Level {
    /// The prefix of all its keys.
    base: String,
    entries: Arc<Vec<Entry>>,
    next: usize,
}

/// Yields the key of each folder, whether or not the folder has an object.
pub(crate) struct Walk<'a> {
    listings: &'a Listings,
    root: &'a Path,
    prefix: &'a str,
    after: &'a str,
    levels: Vec<Level>,
}

impl<'a> Walk<'a> {
    /// Begins a walk over the keys that start with `prefix` and sort behind `after`.
    pub(crate) fn new(
        listings: &'a Listings,
        root: &'a Path,
        prefix: &'a str,
        after: &'a str,
    ) -> Result<Self, Unreadable> {
        let mut walk = Self {
            listings,
            root,
            prefix,
            after,
            levels: Vec::new(),
        };
        walk.open(String::new())?;
        Ok(walk)
    }

    fn open(&mut self, base: String) -> Result<(), Unreadable> {
        let entries = listing(self.listings, &self.root.join(&base))?;
        let rest = self
            .prefix
            .max(self.after)
            .strip_prefix(&base)
            .unwrap_or_default();
        let first = rest.split_inclusive('/').next().unwrap_or_default();
        let next = entries.partition_point(|entry| &*entry.name < first);
        self.levels.push(Level {
            base,
            entries,
            next,
        });
        Ok(())
    }

    /// Skips the remaining keys with a prefix of the last key.
    pub(crate) fn leave(&mut self, group: &str) {
        self.levels.retain(|level| !level.base.starts_with(group));
        if let Some(level) = self.levels.last_mut()
            && let Some(rest) = group.strip_prefix(&level.base)
        {
            let is_passed = |entry: &Entry| &*entry.name < rest || entry.name.starts_with(rest);
            level.next = level.entries.partition_point(is_passed);
        }
    }
}

impl Iterator for Walk<'_> {
    type Item = Result<String, Unreadable>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let level = self.levels.last_mut()?;
            let Some(entry) = level.entries.get(level.next) else {
                self.levels.pop();
                continue;
            };
            level.next += 1;
            let key = format!("{}{}", level.base, entry.name);
            let has_prefix = key.starts_with(self.prefix);
            if !has_prefix && key.as_str() > self.prefix {
                return None;
            }
            match entry.kind {
                Kind::Key if has_prefix && key.as_str() > self.after => return Some(Ok(key)),
                Kind::Key => {}
                Kind::KeysBelow => {
                    if let Err(error) = self.open(key) {
                        return Some(Err(error));
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [&str; 11] = [
        "a", "a-b", "a-b/c", "a/", "a/b", "a/b-", "a/b/", "a/b/c", "a0", "b", "é",
    ];

    #[test]
    fn every_range_of_keys_has_the_order_of_s3() {
        let dir = tempfile::tempdir().unwrap();
        for key in KEYS {
            std::fs::create_dir_all(folder_of(dir.path(), key).unwrap()).unwrap();
        }
        let listings = WeightedCache::new(0, 1);
        let bounds = [&KEYS[..], &["", "a-", "a//", "a/a/z", "../", "z"]].concat();
        for prefix in &bounds {
            for after in &bounds {
                let walk = || Walk::new(&listings, dir.path(), prefix, after).unwrap();
                let mut expected = KEYS.to_vec();
                expected.retain(|key| key.starts_with(prefix) && key > after);
                assert_eq!(walk().map(Result::unwrap).collect::<Vec<_>>(), expected);
                let is_group =
                    |group: &&&str| expected.first().is_some_and(|key| key.starts_with(**group));
                for group in bounds.iter().filter(is_group) {
                    let (mut walk, mut rest) = (walk(), expected.clone());
                    walk.next();
                    walk.leave(group);
                    rest.retain(|key| !key.starts_with(group));
                    assert_eq!(walk.map(Result::unwrap).collect::<Vec<_>>(), rest);
                }
            }
        }
    }

    #[test]
    fn no_key_leaves_its_bucket_or_names_the_folder_of_another_key() {
        for key in [
            "",
            "../b",
            "a/../b",
            "/a",
            "a//b",
            "./a",
            "a__XLDIR__",
            "a\0",
        ] {
            assert_eq!(folder_of(Path::new("bucket"), key), None, "{key}");
        }
    }
}
