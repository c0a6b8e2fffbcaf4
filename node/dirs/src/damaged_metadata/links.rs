//! Copies a folder of the metadata without needing space for its large files, or reading them.

use std::io;
use std::path::Path;

use cairn_host::files;
use cairn_store::access::{is_damage, named};

/// The folders whose files are not changed once they have their names.
const IMMUTABLE: [&str; 4] = ["tables", "blobs", "kept", "snapshots"];

/// Gives the new folder `to` what `from` has. Tables, snapshots and segments become hard links. The other files are small
/// and are rewritten in place, so they are copied. Files that are lost are left out.
pub fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    link_below(from, to, Content::Mixed)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Mixed,
    Immutable,
}

fn link_below(from: &Path, to: &Path, content: Content) -> io::Result<()> {
    files::create_dir(to).map_err(io::Error::other)?;
    let entries = match std::fs::read_dir(from) {
        Err(error) if is_damage(&error) => return Ok(()),
        entries => entries.map_err(|error| named(from, &error))?,
    };
    for entry in entries {
        let entry = entry.map_err(|error| named(from, &error))?;
        let (name, path) = (entry.file_name(), entry.path());
        let Some(name) = name.to_str().filter(|name| is_ours(name)) else {
            continue;
        };
        let done = if path.is_dir() {
            let is_immutable = IMMUTABLE.contains(&name);
            link_below(
                &path,
                &to.join(name),
                if is_immutable {
                    Content::Immutable
                } else {
                    content
                },
            )
        } else if content == Content::Immutable || name.starts_with("segment-") {
            std::fs::hard_link(&path, to.join(name))
        } else {
            std::fs::copy(&path, to.join(name)).map(drop)
        };
        match done {
            Err(error) if path.is_dir() => return Err(error),
            Err(error) if !is_damage(&error) => return Err(named(&path, &error)),
            _ => {}
        }
    }
    Ok(())
}

/// Whether Cairn can have given this name. Files of other programs may be inaccessible.
fn is_ours(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_lowercase() || first.is_ascii_digit())
}
