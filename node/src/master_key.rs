//! The master key of a server or a metadata node.
//!
//! An operator gives the key in a file or in the environment. Without that, the cluster generates one and keeps it in
//! its data directories:
//!
//! ```text
//!   DIR/master-key          the generated key                                                      0600
//!       master-key-check    the check value of the cluster's key, for `cairn doctor` and `cairn restore`
//! ```

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_keys::{CheckValue, MasterKey};
use cairn_metadata::keys::{HeldKey, KeyStore, Keys};
use cairn_world::Entropy;

use crate::{Fatal, files, text};

/// The environment variable with the key.
const VARIABLE: &str = "CAIRN_MASTER_KEY";
/// Name of the file with the generated key.
pub(crate) const FILE: &str = "master-key";
/// Name of the file with the check value in hexadecimal.
const CHECK_FILE: &str = "master-key-check";

/// Reads the key that the operator gives: in this file, or in `CAIRN_MASTER_KEY`. Returns `None` if neither is set.
///
/// # Errors
/// Both are set, the file cannot be read, or its text is not a key.
pub fn given(file: Option<&Path>) -> Result<Option<MasterKey>, Fatal> {
    let parse = |name: &dyn std::fmt::Display, text: &str| {
        MasterKey::parse(text).map_err(|error| Fatal::new(name, error))
    };
    match (file, text::setting(VARIABLE)?) {
        (Some(_), Some(_)) => Err(Fatal::new(
            VARIABLE,
            "set it or --master-key-file (CAIRN_MASTER_KEY_FILE), not both",
        )),
        (Some(file), None) => {
            let text = text::read(file)?;
            warn_if_shared(file, "the master key");
            parse(&file.display(), &text).map(Some)
        }
        (None, Some(text)) => parse(&VARIABLE, &text).map(Some),
        (None, None) => Ok(None),
    }
}

/// Warns if other users of the machine may read a file with a secret.
pub(crate) fn warn_if_shared(file: &Path, content: &str) {
    let mode = file
        .metadata()
        .map_or(0, |found| found.permissions().mode());
    if mode & 0o077 != 0 {
        tracing::warn!(file = %file.display(), "other users of this machine may read or change {content}: run chmod 600");
    }
}

/// Reads the generated key in a data directory. Returns `None` if there is none.
///
/// # Errors
/// A file that cannot be read, or is not a key.
pub fn read(dir: &Path) -> Result<Option<MasterKey>, Fatal> {
    let path = dir.join(FILE);
    let text = text::find(&path)?;
    let key = text.map(|text| MasterKey::parse(&text));
    key.transpose()
        .map_err(|error| Fatal::new(path.display(), error))
}

/// Writes the key to a data directory, where the next start finds it.
///
/// # Errors
/// A file that cannot be written.
pub fn write(dir: &Path, key: &MasterKey) -> Result<(), Fatal> {
    let written = files::replace(&dir.join(FILE), key.to_text().as_bytes(), files::SECRET);
    written.map_err(|error| Fatal::new(dir.join(FILE).display(), error))
}

/// Moves the generated key of a data directory to another directory, if there is one.
pub(crate) fn put_aside(dir: &Path, to: &Path) -> Result<(), Fatal> {
    for name in [FILE, CHECK_FILE] {
        let path = dir.join(name);
        match std::fs::rename(&path, to.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(Fatal::new(path.display(), error));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Compares a key with the check value in a data directory. Returns `None` if the directory has none, as before the
/// store has a master key.
///
/// # Errors
/// A file that cannot be read.
pub fn fits(dir: &Path, key: &MasterKey) -> Result<Option<bool>, Fatal> {
    Ok(check_of(dir)?.map(|check| key.fits(&check)))
}

/// Whether the store in a data directory has a master key.
///
/// # Errors
/// A file that cannot be read.
pub fn is_used(dir: &Path) -> Result<bool, Fatal> {
    Ok(check_of(dir)?.is_some())
}

fn check_of(dir: &Path) -> Result<Option<Vec<u8>>, Fatal> {
    let path = dir.join(CHECK_FILE);
    let text = text::find(&path)?;
    let check = text.map(|text| hex::decode(text.trim()));
    check
        .transpose()
        .map_err(|_| Fatal::new(path.display(), "it cannot be read"))
}

/// The data directories of a process with metadata. Those with a copy of the metadata also have the master key.
pub(crate) struct KeyDirs {
    /// The directories with their places in the list of the caller.
    all: Vec<(usize, PathBuf)>,
    has_copy: Box<dyn Fn(usize) -> bool + Send + Sync>,
}

impl std::fmt::Debug for KeyDirs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeyDirs")
            .field("all", &self.all)
            .finish_non_exhaustive()
    }
}

impl KeyDirs {
    /// Names the directories. The metadata is read from `source`. `has_copy` tells whether the directory at a place has
    /// a copy of the metadata now. The others may be full, read-only or damaged.
    pub(crate) fn new(
        dirs: Vec<PathBuf>,
        source: &Path,
        has_copy: impl Fn(usize) -> bool + Send + Sync + 'static,
    ) -> Self {
        let mut all: Vec<_> = dirs.into_iter().enumerate().collect();
        all.sort_by_key(|(_, dir)| dir != source);
        Self {
            all,
            has_copy: Box::new(has_copy),
        }
    }

    fn with_metadata(&self) -> impl Iterator<Item = &PathBuf> {
        let all = self.all.iter();
        all.filter(move |(place, _)| (self.has_copy)(*place))
            .map(|(_, dir)| dir)
    }
}

impl KeyStore for KeyDirs {
    fn store(&self, key: &MasterKey) -> io::Result<()> {
        let mut dirs = self.with_metadata();
        dirs.try_for_each(|dir| write(dir, key).map_err(io::Error::other))
    }

    fn store_check(&self, check: &CheckValue) -> io::Result<()> {
        let text = format!("{}\n", hex::encode(check));
        let is_known = |dir: &&PathBuf| {
            let known = check_of(dir).ok().flatten();
            known.is_some_and(|known| known == check)
        };
        let mut done = Ok(());
        for dir in self.with_metadata().filter(|dir| !is_known(dir)) {
            let path = dir.join(CHECK_FILE);
            done = done.and(files::replace(&path, text.as_bytes(), files::OPEN));
        }
        done
    }
}

/// The master key of a process with metadata in `dirs`. `given` is that of the operator, and `recorded` the check value
/// in the metadata.
pub(crate) fn keys(
    given: Option<MasterKey>,
    dirs: KeyDirs,
    recorded: Option<&[u8]>,
    entropy: &Arc<dyn Entropy>,
) -> Result<Keys, Fatal> {
    let held = match given {
        Some(key) => Some(HeldKey {
            key,
            is_given: true,
        }),
        None => kept(&dirs, recorded)?,
    };
    Ok(Keys::new(held, Box::new(dirs), Arc::clone(entropy)))
}

/// The generated key in the directories. Writes it to those that lack it, because they were added or replaced. Another
/// key is overwritten only if this one is certainly the key of the store.
fn kept(dirs: &KeyDirs, recorded: Option<&[u8]>) -> Result<Option<HeldKey>, Fatal> {
    let (mut found, mut unreadable) = (Vec::new(), None);
    for (_, dir) in &dirs.all {
        match read(dir) {
            Ok(Some(key)) => found.push((dir, key)),
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(%error, "this copy of the master key cannot be used");
                unreadable.get_or_insert(error);
            }
        }
    }
    // A directory that was missing for a while may have a key that was never used.
    let is_right = |(dir, key): &&(&PathBuf, MasterKey)| match recorded {
        Some(check) => key.fits(check),
        None => matches!(fits(dir, key), Ok(Some(true))),
    };
    let right = found.iter().find(is_right);
    let Some((_, key)) = right.or_else(|| found.first()) else {
        // Without a check value the unreadable key was never used, and a new one can replace it.
        let mut all = dirs.all.iter();
        let is_needed = recorded.is_some() || all.any(|(_, dir)| matches!(is_used(dir), Ok(true)));
        return match unreadable {
            Some(error) if is_needed => Err(error),
            _ => Ok(None),
        };
    };
    for dir in dirs.with_metadata() {
        let own = found.iter().find(|(other, _)| *other == dir);
        let is_due = own.is_none_or(|(_, own)| own != key && right.is_some());
        if is_due && let Err(error) = write(dir, key) {
            tracing::warn!(%error, "this directory has no copy of the master key");
        }
    }
    Ok(Some(HeldKey {
        key: key.clone(),
        is_given: false,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::real::OsEntropy;

    fn key(byte: u8) -> MasterKey {
        MasterKey::from_bytes(&[byte; 32]).unwrap()
    }

    #[test]
    fn a_typed_file_is_read_and_another_text_is_refused_by_its_cause() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("key");
        let text = key(7).to_text();
        std::fs::write(&file, format!("\u{feff} {}\r\n", text.trim_end())).unwrap();
        assert_eq!(given(Some(&file)).unwrap(), Some(key(7)));
        std::fs::write(&file, "a password").unwrap();
        let refused = given(Some(&file)).unwrap_err().to_string();
        assert!(refused.contains("openssl rand"), "{refused}");
        assert!(given(Some(&dir.path().join("none"))).is_err());
        assert_eq!(given(None).unwrap(), None);
    }

    fn made(root: &Path) -> Vec<PathBuf> {
        let dirs: Vec<PathBuf> = ["a", "b", "c"].map(|name| root.join(name)).into();
        for dir in &dirs {
            std::fs::create_dir(dir).unwrap();
        }
        dirs
    }

    /// The key that a process finds at its start. The metadata is read from the first directory.
    fn held(
        given: Option<MasterKey>,
        dirs: &[PathBuf],
        has_copy: fn(usize) -> bool,
    ) -> Option<HeldKey> {
        let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
        let dirs = KeyDirs::new(dirs.to_vec(), &dirs[0], has_copy);
        keys(given, dirs, None, &entropy).unwrap().held()
    }

    #[test]
    fn a_generated_key_is_in_every_directory_for_its_owner_alone() {
        let root = tempfile::tempdir().unwrap();
        let dirs = made(root.path());
        assert_eq!(held(None, &dirs, |_| true), None);
        let copies = KeyDirs::new(dirs.clone(), &dirs[0], |_| true);
        copies.store(&key(1)).unwrap();
        assert!(!is_used(&dirs[0]).unwrap());
        copies.store_check(&key(1).check_value()).unwrap();
        for dir in &dirs {
            let mode = dir.join(FILE).metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600);
            assert_eq!(fits(dir, &key(1)).unwrap(), Some(true));
            assert_eq!(fits(dir, &key(2)).unwrap(), Some(false));
        }
        // The first directory was replaced, and the second one has a key that was never used.
        std::fs::remove_file(dirs[0].join(FILE)).unwrap();
        write(&dirs[1], &key(2)).unwrap();
        let found = held(None, &dirs, |_| true).unwrap();
        assert_eq!((&found.key, found.is_given), (&key(1), false));
        assert!(dirs.iter().all(|dir| read(dir).unwrap() == Some(key(1))));
        let given = held(Some(key(3)), &dirs, |_| true).unwrap();
        assert_eq!((given.key, given.is_given), (key(3), true));
    }

    #[test]
    fn a_directory_without_a_copy_of_the_metadata_needs_no_key() {
        let root = tempfile::tempdir().unwrap();
        let dirs = made(root.path());
        // Nothing can be written below a file.
        std::fs::remove_dir(&dirs[1]).unwrap();
        std::fs::write(&dirs[1], "").unwrap();
        let used = KeyDirs::new(dirs.clone(), &dirs[0], |place| place != 1);
        used.store(&key(1)).unwrap();
        used.store_check(&key(1).check_value()).unwrap();
        assert_eq!(read(&dirs[2]).unwrap(), Some(key(1)));
        let all = KeyDirs::new(dirs.clone(), &dirs[0], |_| true);
        all.store(&key(1)).unwrap_err();
        assert_eq!(held(None, &dirs, |_| true).unwrap().key, key(1));
    }

    #[test]
    fn an_unreadable_key_stops_the_start_only_if_it_is_needed() {
        let root = tempfile::tempdir().unwrap();
        let dirs = made(root.path());
        std::fs::write(dirs[0].join(FILE), "half of").unwrap();
        assert_eq!(held(None, &dirs, |_| true), None, "it was never used");
        write(&dirs[1], &key(1)).unwrap();
        assert_eq!(held(None, &dirs, |_| true).unwrap().key, key(1));
        assert_eq!(read(&dirs[0]).unwrap(), Some(key(1)), "it is replaced");

        let alone = KeyDirs::new(vec![dirs[0].clone()], &dirs[0], |_| true);
        alone.store_check(&key(1).check_value()).unwrap();
        std::fs::write(dirs[0].join(FILE), "half of").unwrap();
        let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
        let refused = keys(None, alone, None, &entropy).unwrap_err().to_string();
        assert!(refused.contains(FILE), "{refused}");
    }

    /// The only copy of the right key may be in the last directory.
    #[test]
    fn the_check_value_in_the_metadata_decides_between_different_keys() {
        let root = tempfile::tempdir().unwrap();
        let dirs = made(root.path());
        let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
        let held = |recorded: Option<&[u8]>| {
            let dirs = KeyDirs::new(dirs.clone(), &dirs[0], |_| true);
            let keys = keys(None, dirs, recorded, &entropy).unwrap();
            keys.held().unwrap().key
        };
        let stored = || -> Vec<_> { dirs.iter().map(|dir| read(dir).unwrap()).collect() };
        write(&dirs[0], &key(1)).unwrap();
        write(&dirs[2], &key(2)).unwrap();
        assert_eq!(held(None), key(1));
        assert_eq!(held(Some(&key(3).check_value())), key(1));
        assert_eq!(stored(), [Some(key(1)), Some(key(1)), Some(key(2))]);
        assert_eq!(held(Some(&key(2).check_value())), key(2));
        assert_eq!(stored(), [Some(key(2)), Some(key(2)), Some(key(2))]);
    }
}
