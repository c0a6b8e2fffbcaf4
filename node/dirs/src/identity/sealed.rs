//! Small files that are sealed (encrypted) with the master key, so that a disk without that key reveals nothing.
//!
//! A sealed file is one line: `cairn-sealed-1.` and the ciphertext in hexadecimal. A process opens it with the first of these:
//!
//! 1. a key that the process was given, or has sealed with
//! 2. the generated key in the file's data directory
//! 3. the process that runs on that directory, see [`socket`]
//! 4. the generated key in another directory of that process, or the key in the environment

pub mod socket;

use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock};

use cairn_host::{Fatal, files, text};
use cairn_keys::{MasterKey, open_file, seal_file};
use cairn_world::lock;
use cairn_world::real::OsEntropy;
use zeroize::Zeroizing;

use crate::master_key;

const PREFIX: &str = "cairn-sealed-1.";

static SUPPLIED: OnceLock<MasterKey> = OnceLock::new();
/// The keys that this process has used. Only a rotation adds another.
static KNOWN: Mutex<Vec<MasterKey>> = Mutex::new(Vec::new());

/// Notes the master key that the operator has supplied to this process, if there is one.
pub fn note_supplied(key: Option<&MasterKey>) {
    if let Some(key) = key {
        note(SUPPLIED.get_or_init(|| key.clone()));
    }
}

/// The master key that the operator has supplied to this process.
#[must_use]
pub fn supplied() -> Option<&'static MasterKey> {
    SUPPLIED.get()
}

fn note(key: &MasterKey) {
    let mut known = lock(&KNOWN);
    if !known.contains(key) {
        known.push(key.clone());
    }
}

/// Whether this is the text of a sealed file.
#[must_use]
pub fn is_sealed(text: &str) -> bool {
    text.starts_with(PREFIX)
}

/// Returns the text of a sealed file with these contents.
pub fn seal(key: &MasterKey, contents: &str) -> Result<String, Fatal> {
    note(key);
    let sealed = seal_file(key, contents.as_bytes(), &OsEntropy);
    let sealed = sealed.map_err(|error| Fatal::new("master key", error))?;
    Ok(format!("{PREFIX}{}\n", hex::encode(sealed)))
}

/// Seals `contents` into a file, unless the file has them under the active key already.
pub fn keep(path: &Path, key: &MasterKey, contents: &str) -> Result<(), Fatal> {
    let sealed = seal(key, contents)?;
    let kept = files::read_text(path).unwrap_or_default();
    if open_with(&key.active(), &kept).is_some_and(|kept| *kept == contents) {
        return Ok(());
    }
    files::replace(path, sealed.as_bytes(), files::SECRET)
        .map_err(|error| Fatal::new(path.display(), error))
}

fn open_with(key: &MasterKey, text: &str) -> Option<Zeroizing<String>> {
    let sealed = hex::decode(text.strip_prefix(PREFIX)?.trim_end()).ok()?;
    let contents = open_file(key, &sealed)?;
    Some(Zeroizing::new(str::from_utf8(&contents).ok()?.to_owned()))
}

fn open_with_known_keys(text: &str) -> Option<Zeroizing<String>> {
    lock(&KNOWN).iter().find_map(|key| open_with(key, text))
}

/// Opens the `text` of the sealed file at `path` in the data directory `dir`.
pub fn open(dir: &Path, path: &Path, text: &str) -> Result<Zeroizing<String>, Fatal> {
    let with_key_in = |dir: &Path| open_with(&master_key::read(dir).ok()??, text);
    let with_key_of_environment = || {
        let file = text::setting("CAIRN_MASTER_KEY_FILE")
            .ok()?
            .map(PathBuf::from);
        open_with(&master_key::given(file.as_deref()).ok()??, text)
    };
    let opened = open_with_known_keys(text)
        .or_else(|| with_key_in(dir))
        .or_else(|| socket::ask(dir, path, text))
        .or_else(|| super::siblings(dir).iter().find_map(|dir| with_key_in(dir)))
        .or_else(with_key_of_environment);
    opened.ok_or_else(|| {
        let why = if supplied().is_some() {
            "the supplied key does not open this file. Either it is not the master key of this store, or the file is damaged. After a rotation, the key file must also keep the earlier keys"
        } else {
            "this file is sealed with the master key, which is not available here, or the file is damaged. Name the key with --master-key-file or CAIRN_MASTER_KEY_FILE. While the server runs, commands need no key if they run on its machine, in its container, and as its user or root"
        };
        Fatal::new(path.display(), why)
    })
}
