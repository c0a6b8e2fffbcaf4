//! The master key of a server or a metadata node.
//!
//! An operator gives the key in a file or in the environment. Without that, the cluster generates one and keeps it in
//! its data directories:
//!
//! ```text
//!   DIR/master-key          the generated keys, one per line, the oldest first                     0600
//!       master-key-check    the check value of the cluster's key, for `cairn doctor` and `cairn restore`
//! ```

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_host::{Fatal, files, text};
use cairn_keys::{CheckValue, MasterKey};
use cairn_metadata::KeyError;
use cairn_metadata::keys::{HeldKey, KeyStore, Keys};
use cairn_world::Entropy;
use rustix::process::{getegid, geteuid, getgroups};

/// The environment variable with the key.
const VARIABLE: &str = "CAIRN_MASTER_KEY";
/// Name of the file with the generated key.
pub const FILE: &str = "master-key";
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

/// Like [`given`], for the store in `dirs`, whose check value selects the active key. If the store has a key already, the
/// error must not suggest a new one.
pub fn given_for(file: Option<&Path>, dirs: &[PathBuf]) -> Result<Option<MasterKey>, Fatal> {
    let key = given(file).map_err(|error| {
        if dirs.iter().any(|dir| is_used(dir)) {
            Fatal::from_text(format!("{error}. {}", way_out(dirs)))
        } else {
            error
        }
    })?;
    Ok(key.map(|key| {
        let mut checks = dirs.iter().filter_map(|dir| check_of(dir));
        checks.find_map(|check| key.activate(&check)).unwrap_or(key)
    }))
}

/// The error of a process that does not have the master key of the store in the data directories `dirs`.
pub fn refusal(error: KeyError, dirs: &[PathBuf]) -> Fatal {
    let damaged = dirs.iter().find_map(|dir| read(dir).err());
    let what = match (error, damaged) {
        (KeyError::Other, _) => "master key: this is not the master key of this store".to_owned(),
        (KeyError::Missing, Some(damaged)) => {
            format!("{damaged}. No directory has an intact copy of the master key")
        }
        (KeyError::Missing, None) => "the master key of this store is missing".to_owned(),
    };
    Fatal::from_text(format!("{what}. {}", way_out(dirs)))
}

fn way_out(dirs: &[PathBuf]) -> String {
    let file = dirs.first().map(|dir| dir.join(FILE)).unwrap_or_default();
    let dirs: Vec<String> = dirs.iter().map(|dir| files::pasteable(dir)).collect();
    format!(
        "The secret keys of all users and all encrypted objects depend on the store's key, so a new key cannot replace it. Name a saved copy with --master-key-file, or put it at {}. If there is no copy, `cairn export {} --to cairn-export` writes the unencrypted objects to a folder",
        file.display(),
        dirs.join(" ")
    )
}

/// Warns if other users of the machine may read a file with a secret.
pub fn warn_if_shared(file: &Path, content: &str) {
    let Ok(found) = file.metadata() else {
        return;
    };
    let mut groups = getgroups().unwrap_or_default();
    groups.push(getegid());
    let reader = if found.uid() == geteuid().as_raw() {
        Reader::Owner
    } else if groups.iter().any(|group| group.as_raw() == found.gid()) {
        Reader::Group
    } else {
        Reader::Other
    };
    if let Some(advice) = reader.advice(found.mode()) {
        tracing::warn!(file = %file.display(), "other users of this machine may read or change {content}: {advice}");
    }
}

/// Which permission bits of a file apply to this process.
#[derive(Clone, Copy, Debug)]
enum Reader {
    Owner,
    /// As with `root:cairn`, or with a Kubernetes secret under `fsGroup`. `chmod 600` would lock the process out.
    Group,
    Other,
}

impl Reader {
    /// Says how to restrict a file whose mode grants more than this process needs.
    fn advice(self, mode: u32) -> Option<&'static str> {
        let (needless, advice) = match self {
            Self::Owner => (0o077, "run chmod 600"),
            Self::Group => (
                0o027,
                "run chmod 640, or set defaultMode: 0440 on a Kubernetes volume",
            ),
            Self::Other => (
                0o077,
                "give the file to the group of this process and run chmod 640, or set fsGroup and defaultMode: 0440 in Kubernetes",
            ),
        };
        (mode & needless != 0).then_some(advice)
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
    key.transpose().map_err(|_| {
        Fatal::new(
            path.display(),
            "it is damaged: it does not contain a whole key",
        )
    })
}

/// Writes the key to a data directory, where the next start finds it. Other keys of the same store stay in the file.
///
/// # Errors
/// A file that cannot be written.
pub fn write(dir: &Path, key: &MasterKey) -> Result<(), Fatal> {
    let key = match read(dir) {
        Ok(Some(own)) if own.overlaps(key) => own.with(key),
        Ok(_) => key.clone(),
        Err(_) => {
            files::keep_damaged(&dir.join(FILE));
            key.clone()
        }
    };
    let written = files::replace(&dir.join(FILE), key.to_text().as_bytes(), files::SECRET);
    written.map_err(|error| Fatal::new(dir.join(FILE).display(), error))
}

/// Moves the generated key of a data directory to another directory, if there is one.
pub fn put_aside(dir: &Path, to: &Path) -> Result<(), Fatal> {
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

/// Checks that the key that is given, or else one in `dirs`, is that of the store, and changes nothing. `recorded` is the
/// check value in the metadata. Without it, those in the directories count.
pub fn check(
    given: Option<&MasterKey>,
    dirs: &[PathBuf],
    recorded: Option<&[u8]>,
) -> Result<(), KeyError> {
    let keys: Vec<MasterKey> = match given {
        Some(key) => vec![key.clone()],
        None => dirs.iter().filter_map(|dir| read(dir).ok()?).collect(),
    };
    let checks: Vec<Vec<u8>> = match recorded {
        Some(check) => vec![check.to_vec()],
        None => dirs
            .iter()
            .filter_map(|dir| check_of(dir))
            .map(Vec::from)
            .collect(),
    };
    let is_needed = recorded.is_some() || dirs.iter().any(|dir| is_used(dir));
    let fits = |key: &MasterKey| checks.is_empty() || checks.iter().any(|check| key.fits(check));
    if !is_needed || keys.iter().any(fits) {
        Ok(())
    } else if keys.is_empty() {
        Err(KeyError::Missing)
    } else {
        Err(KeyError::Other)
    }
}

/// Whether the store in a data directory has a master key.
pub(crate) fn is_used(dir: &Path) -> bool {
    dir.join(CHECK_FILE).exists()
}

/// The check value in a data directory, if it is intact. It is only a copy of that in the metadata.
fn check_of(dir: &Path) -> Option<CheckValue> {
    let text = text::find(&dir.join(CHECK_FILE)).ok()??;
    hex::decode(text.trim()).ok()?.try_into().ok()
}

/// The data directories of a process with metadata. Those with a copy of the metadata also have the master key.
pub struct KeyDirs {
    /// The directories with their places in the list of the caller.
    pub(crate) all: Vec<(usize, PathBuf)>,
    has_copy: Box<dyn Fn(usize) -> bool + Send + Sync>,
    /// The operator's key file.
    given_file: Option<PathBuf>,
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
            given_file: None,
        }
    }

    /// Names the operator's key file, which is read again before a rotation.
    #[must_use]
    pub fn with_given_file(self, file: Option<&Path>) -> Self {
        Self {
            given_file: file.map(Path::to_owned),
            ..self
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

    fn read_given(&self) -> io::Result<Option<MasterKey>> {
        // A pipe can be read only once.
        let is_pipe = |file: &&Path| file.metadata().is_ok_and(|found| !found.is_file());
        match self.given_file.as_deref().filter(|file| !is_pipe(file)) {
            Some(file) => given(Some(file)).map_err(io::Error::other),
            None => Ok(None),
        }
    }

    fn store_check(&self, check: &CheckValue) -> io::Result<()> {
        let text = format!("{}\n", hex::encode(check));
        let is_known = |dir: &&PathBuf| check_of(dir).as_ref() == Some(check);
        let mut done = Ok(());
        for dir in self.with_metadata().filter(|dir| !is_known(dir)) {
            let path = dir.join(CHECK_FILE);
            if check_of(dir).is_none() {
                files::keep_damaged(&path);
            }
            done = done.and(files::replace(&path, text.as_bytes(), files::OPEN));
        }
        done
    }
}

/// The master key of a process with metadata in `dirs`. `given` is that of the operator, and `recorded` the check value
/// in the metadata.
pub fn keys(
    given: Option<MasterKey>,
    dirs: KeyDirs,
    recorded: Option<&[u8]>,
    entropy: &Arc<dyn Entropy>,
) -> Keys {
    let held = match given {
        Some(key) => Some(HeldKey {
            key,
            is_given: true,
        }),
        None => kept(&dirs, recorded),
    };
    Keys::new(held, Box::new(dirs), Arc::clone(entropy))
}

/// The generated key in the directories. Writes it to those that lack it, because they were added or replaced. Another
/// key is overwritten only if this one is certainly the key of the store.
///
/// Without an intact copy the process has no key. Another voter may give it the key; otherwise the start is refused when
/// the metadata is open. No new key is generated while the metadata has a check value.
fn kept(dirs: &KeyDirs, recorded: Option<&[u8]>) -> Option<HeldKey> {
    let mut found = Vec::new();
    for (_, dir) in &dirs.all {
        match read(dir) {
            Ok(key) => found.extend(key.map(|key| (dir, key))),
            Err(error) => tracing::warn!(%error, "this copy of the master key cannot be used"),
        }
    }
    // A directory that was missing for a while may have a key that was never used.
    let is_right = |(dir, key): &&(&PathBuf, MasterKey)| match recorded {
        Some(check) => key.fits(check),
        None => check_of(dir).is_some_and(|check| key.fits(&check)),
    };
    let right = found.iter().find(is_right);
    let (_, key) = right.or_else(|| found.first())?;
    // A kill, or the absence of a directory, can leave a new key in only some of the files.
    let related = found.iter().filter(|(_, other)| other.overlaps(key));
    let key = &related.fold(key.clone(), |united, (_, other)| united.with(other));
    // A key that the metadata refuses is not copied.
    let is_wrong = recorded.is_some() && right.is_none();
    for dir in dirs.with_metadata().filter(|_| !is_wrong) {
        let own = found.iter().find(|(other, _)| *other == dir);
        let is_due = own.is_none_or(|(_, own)| own.with(key) != *own && right.is_some());
        if is_due && let Err(error) = write(dir, key) {
            tracing::warn!(%error, "this directory has no copy of the master key");
        }
    }
    Some(HeldKey {
        key: key.clone(),
        is_given: false,
    })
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
        keys(given, dirs, None, &entropy).held()
    }

    #[test]
    fn a_generated_key_is_in_every_directory_for_its_owner_alone() {
        let root = tempfile::tempdir().unwrap();
        let dirs = made(root.path());
        assert_eq!(held(None, &dirs, |_| true), None);
        let copies = KeyDirs::new(dirs.clone(), &dirs[0], |_| true);
        copies.store(&key(1)).unwrap();
        assert!(!is_used(&dirs[0]));
        copies.store_check(&key(1).check_value()).unwrap();
        for dir in &dirs {
            let mode = dir.join(FILE).metadata().unwrap().mode();
            assert_eq!(mode & 0o777, 0o600);
            assert_eq!(check_of(dir), Some(key(1).check_value()));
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
    fn a_damaged_key_is_replaced_by_a_copy_and_never_by_a_new_one() {
        let text = key(1).to_text();
        for damaged in [&[0; 65][..], b"", &text.as_bytes()[..32]] {
            let root = tempfile::tempdir().unwrap();
            let dirs = made(root.path());
            std::fs::write(dirs[0].join(FILE), damaged).unwrap();
            assert_eq!(check(None, &dirs, None), Ok(()), "it was never used");
            std::fs::write(
                dirs[0].join(CHECK_FILE),
                damaged.get(..8).unwrap_or_default(),
            )
            .unwrap();
            assert_eq!(held(None, &dirs, |_| true), None);
            assert_eq!(check(None, &dirs, None), Err(KeyError::Missing));
            let refused = refusal(KeyError::Missing, &dirs).to_string();
            for part in ["a/master-key: it", "is damaged", "`cairn export /"] {
                assert!(refused.contains(part), "{refused}");
            }
            assert!(
                !refused.contains("UTF-8") && !refused.contains("openssl"),
                "{refused}"
            );

            write(&dirs[1], &key(1)).unwrap();
            assert_eq!(check(None, &dirs, None), Ok(()));
            assert_eq!(held(None, &dirs, |_| true).unwrap().key, key(1));
            assert_eq!(read(&dirs[0]).unwrap(), Some(key(1)));
            assert_eq!(
                std::fs::read(dirs[0].join("master-key.damaged")).unwrap(),
                damaged
            );
        }
    }

    #[test]
    fn a_new_key_that_reached_one_directory_is_copied_and_never_dropped() {
        let root = tempfile::tempdir().unwrap();
        let dirs = made(root.path());
        let copies = KeyDirs::new(dirs.clone(), &dirs[0], |_| true);
        copies.store(&key(1)).unwrap();
        copies.store_check(&key(1).check_value()).unwrap();
        let prepared = key(1).with(&key(2));
        write(&dirs[2], &prepared).unwrap();
        assert_eq!(held(None, &dirs, |_| true).unwrap().key, prepared);
        copies.store(&key(1)).unwrap();
        for dir in &dirs {
            assert_eq!(read(dir).unwrap().unwrap().to_text(), prepared.to_text());
        }
        let file = dirs[0].join(FILE);
        assert_eq!(given_for(Some(&file), &dirs).unwrap(), Some(prepared));
    }

    /// The only copy of the right key may be in the last directory.
    #[test]
    fn the_check_value_in_the_metadata_decides_between_different_keys() {
        let root = tempfile::tempdir().unwrap();
        let dirs = made(root.path());
        let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
        let held = |recorded: Option<&[u8]>| {
            let dirs = KeyDirs::new(dirs.clone(), &dirs[0], |_| true);
            let keys = keys(None, dirs, recorded, &entropy);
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
