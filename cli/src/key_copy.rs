//! `--key-copy`: checks where a copy of the master key lies, and derives the proof that the store asks for.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cairn_api::backups::KEY_NOT_COPIED;
use cairn_api::routes;
use cairn_api::shell_word;
use cairn_archive::Target;
use cairn_dirs::{key_location, master_key};
use cairn_host::text;
use cairn_keys::{KEY_TEXT_LEN_MAX, MasterKey};

use crate::Fatal;
use crate::args::backup::fatal;
use crate::args::{BackupClientArgs, WriteBackupArgs};
use crate::client::Client;

/// Why a file is no safe copy of the master key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UnsafePlace {
    DataDirectory,
    HardLink,
    Target,
    DataFileSystem,
}

impl UnsafePlace {
    fn reason(self) -> &'static str {
        match self {
            Self::DataDirectory => {
                "the file is in a data directory, or is a link into one, so it would be lost with the store"
            }
            Self::HardLink => {
                "the file is a hard link to the store's own key file, so it would be lost with the store"
            }
            Self::Target => {
                "the file is in the backup target, so whoever gets the backups could decrypt them"
            }
            Self::DataFileSystem => {
                "the file is on the file system of a data directory, so it would be lost with that disk"
            }
        }
    }
}

/// Returns the proof for a request, if the command has `--key-copy`.
pub(crate) fn proof(
    client: &Client,
    args: &BackupClientArgs,
    writing: &WriteBackupArgs,
    target: &str,
) -> Result<Option<String>, Fatal> {
    let Some(named) = writing.key_copy.as_deref() else {
        return Ok(None);
    };
    let target = Target::parse(target).map_err(fatal)?;
    proof_from(client, named, args.store.dir.as_deref(), Some(&target)).map(Some)
}

/// Returns the proofs for all keys in the copy `named`. `dir` is a data directory that the command names.
pub(crate) fn proof_from(
    client: &Client,
    named: &Path,
    dir: Option<&Path>,
    target: Option<&Target>,
) -> Result<String, Fatal> {
    // Standard input may be redirected from a file, whose place matters too.
    let file = if named == Path::new("-") {
        Path::new("/dev/stdin")
    } else {
        named
    };
    let text = if file == named {
        text::read(file)?
    } else {
        standard_input()?
    };
    let key = MasterKey::parse(&text);
    let key = key.map_err(|_| Fatal::new(named.display(), "it does not contain a master key"))?;
    let dirs = local_data_dirs(client, dir);
    if let Some(place) = unsafe_place(file, &dirs, target) {
        let advice = "Copy the key to another disk or machine. For a password manager, pipe the key into `--key-copy -`";
        return Err(Fatal::new(
            format_args!("--key-copy {}", named.display()),
            format_args!("{}. {advice}", place.reason()),
        ));
    }
    let proofs = key.ring().map(|key| hex::encode(key.proof_of_copy()));
    Ok(proofs.collect())
}

fn standard_input() -> Result<String, Fatal> {
    // Any longer text is refused as a key anyway.
    let input = std::io::Read::take(std::io::stdin(), KEY_TEXT_LEN_MAX as u64 + 1);
    std::io::read_to_string(input).map_err(|error| Fatal::new("standard input", error))
}

/// Returns the data directories of the store that exist on this machine.
fn local_data_dirs(client: &Client, named: Option<&Path>) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(named.map(Path::to_owned));
    // Taking backups needs no permission to read the cluster.
    if let Ok(overview) = client.request(routes::Cluster) {
        let disks = overview.cluster.disks.iter();
        paths.extend(disks.filter_map(|disk| disk.path()).map(PathBuf::from));
        let key = overview.backups.and_then(|backups| backups.uncopied_key);
        paths.extend(key.map(|key| PathBuf::from(key.file)));
    }
    let stores = paths.iter().map(|path| key_location::enclosing_store(path));
    stores.flatten().collect()
}

/// A pipe has no place, so it is always accepted.
fn unsafe_place(
    file: &Path,
    data_dirs: &[PathBuf],
    target: Option<&Target>,
) -> Option<UnsafePlace> {
    let real = file.canonicalize().ok()?;
    let copy = real.metadata().ok().filter(std::fs::Metadata::is_file)?;
    let is_original = |dir: &PathBuf| {
        let original = dir.join(master_key::FILE).metadata();
        original.is_ok_and(|original| (original.dev(), original.ino()) == (copy.dev(), copy.ino()))
    };
    let (target_dir, target_device) = match target {
        Some(Target::Directory(path)) => {
            let existing = path.ancestors().find_map(|part| part.metadata().ok());
            (path.canonicalize().ok(), existing.map(|found| found.dev()))
        }
        Some(Target::Bucket(_)) | None => (None, None),
    };
    // If the target is on that file system too, the copy lasts as long as the backups do.
    let is_lost_before_target = key_location::devices_of(data_dirs).contains(&copy.dev())
        && target_device != Some(copy.dev());
    if key_location::enclosing_store(&real).is_some() {
        Some(UnsafePlace::DataDirectory)
    } else if data_dirs.iter().any(is_original) {
        Some(UnsafePlace::HardLink)
    } else if target_dir.is_some_and(|dir| real.starts_with(dir)) {
        Some(UnsafePlace::Target)
    } else {
        is_lost_before_target.then_some(UnsafePlace::DataFileSystem)
    }
}

/// Adds the user's command, with the missing option, to a refusal that asks for the proof.
pub(crate) fn with_command(error: Fatal) -> Fatal {
    if !error.has_code(KEY_NOT_COPIED) {
        return error;
    }
    let words = std::env::args_os().skip(1);
    let words = words.map(|word| shell_word(&word.to_string_lossy()));
    let words = words.collect::<Vec<_>>().join(" ");
    Fatal::from_text(format!("{error}:\n  cairn {words} --key-copy COPY"))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_copy_must_outlast_the_store_and_lie_outside_the_target() {
        let home = tempfile::tempdir().unwrap();
        let path = |name: &str| home.path().join(name);
        for dir in ["data", "target"] {
            fs::create_dir(path(dir)).unwrap();
        }
        fs::write(path("data").join(key_location::STORE_MARKS[0]), "").unwrap();
        for file in ["data/master-key", "data/copy", "target/copy", "copy"] {
            fs::write(path(file), "").unwrap();
        }
        std::os::unix::fs::symlink(path("data/master-key"), path("symbolic")).unwrap();
        fs::hard_link(path("data/master-key"), path("hard")).unwrap();
        let beside = Target::Directory(path("target"));
        let bucket = Target::parse("https://s3.example/backups").unwrap();
        let other_disk = Target::Directory("/proc/new/target".into());
        for (file, target, expected) in [
            ("data/master-key", &beside, Some(UnsafePlace::DataDirectory)),
            ("data/copy", &beside, Some(UnsafePlace::DataDirectory)),
            ("symbolic", &beside, Some(UnsafePlace::DataDirectory)),
            ("hard", &beside, Some(UnsafePlace::HardLink)),
            ("target/copy", &beside, Some(UnsafePlace::Target)),
            ("copy", &bucket, Some(UnsafePlace::DataFileSystem)),
            ("copy", &other_disk, Some(UnsafePlace::DataFileSystem)),
            ("copy", &beside, None),
            ("/proc/version", &bucket, None),
        ] {
            let found = unsafe_place(&path(file), &[path("data")], Some(target));
            assert_eq!(found, expected, "{file}");
        }
    }
}
