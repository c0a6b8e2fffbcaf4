//! The local side of a transfer.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use cairn_digest::Sha256;

use crate::Fatal;
use crate::admin::printable;

const PARTIAL: (&str, &str) = (".cairn-", ".partial");

pub(super) fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::of(bytes))
}

/// Returns a function that adds a path to an error.
pub(super) fn about(path: &Path) -> impl Fn(io::Error) -> Fatal {
    move |error| Fatal::new(printable(&path.to_string_lossy()), error)
}

pub(super) fn read(file: &File, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, offset).map(|()| bytes)
}

pub(super) fn name(path: &Path) -> Result<&str, Fatal> {
    let name = path.file_name().and_then(|name| name.to_str());
    name.ok_or_else(|| about(path)(io::Error::other("its name is not UTF-8")))
}

/// Returns where a download collects its bytes. All downloads that share this file write the same bytes.
pub(super) fn partial(target: &Path, etag: &str) -> Result<PathBuf, Fatal> {
    let digest = Sha256::of(format!("{}/{etag}", name(target)?));
    let digits: String = hex::encode(digest).chars().take(32).collect();
    Ok(target.with_file_name(format!("{}{digits}{}", PARTIAL.0, PARTIAL.1)))
}

/// Returns the path for the rest of a key, which must not lead out of the folder.
pub(super) fn inside(folder: &Path, name: &str) -> Result<PathBuf, Fatal> {
    if name.split('/').any(|part| matches!(part, "" | "." | "..")) {
        Err(Fatal::new(
            printable(name),
            "this key cannot be a path inside of the folder",
        ))
    } else {
        Ok(folder.join(name))
    }
}

/// Returns the relative names and the sizes of all files. It follows links to files, and no links to folders.
pub(super) fn below(root: &Path) -> Result<Vec<(String, u64)>, Fatal> {
    let (mut files, mut folders) = (Vec::new(), vec![String::new()]);
    while let Some(prefix) = folders.pop() {
        let folder = root.join(&prefix);
        for entry in folder.read_dir().map_err(about(&folder))? {
            let entry = entry.map_err(about(&folder))?;
            let path = entry.path();
            let name = name(&path)?;
            if entry.file_type().map_err(about(&path))?.is_dir() {
                folders.push(format!("{prefix}{name}/"));
            } else if path.is_file() && !(name.starts_with(PARTIAL.0) && name.ends_with(PARTIAL.1))
            {
                files.push((
                    format!("{prefix}{name}"),
                    path.metadata().map_err(about(&path))?.len(),
                ));
            }
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_leads_out_of_the_folder() {
        for name in ["../a", "a/../../b", "/etc/a", "a//b", ".", ""] {
            assert!(inside(Path::new("to"), name).is_err(), "{name}");
        }
        assert_eq!(
            inside(Path::new("to"), "a/..b").unwrap(),
            Path::new("to/a/..b")
        );
    }
}
