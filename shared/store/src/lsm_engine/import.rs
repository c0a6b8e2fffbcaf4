//! Creates a store from an image.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use super::checkpoint::{self, Checkpoint, KeptFile};
use super::{LsmSettings, LsmStore, files, trees};
use crate::{ImageSource, StoreError, TableSum};

/// The store that an imported one replaces, on the same file system. Tables that it has are linked and not copied.
#[derive(Clone, Copy, Debug)]
pub struct FormerStore<'a> {
    /// Its directory, which need not exist.
    pub path: &'a Path,
    /// Whether its tables are taken without being verified.
    pub is_trusted: bool,
}

impl LsmStore {
    /// Creates a store from an image in the new directory `path`, and opens it. It is durable when the function returns.
    ///
    /// # Errors
    /// The image belongs to other settings, a table is good neither there nor in the former store, or the file system
    /// failed.
    pub fn import(
        path: &Path,
        settings: LsmSettings,
        image: &dyn ImageSource,
        former: FormerStore<'_>,
    ) -> Result<Self, StoreError> {
        let checkpoint = Checkpoint::of_record(image.record())?;
        let names = trees::names(&settings, trees::layout(&settings, &checkpoint)?);
        checkpoint::make_dirs(path, &names)?;
        let listed = Checkpoint::read(former.path).ok().flatten();
        let listed = listed.iter().flat_map(Checkpoint::files);
        let listed: BTreeMap<TableSum, PathBuf> =
            listed.map(|file| (file.sum, file.path)).collect();
        for file in checkpoint.files() {
            let to = path.join(&file.path);
            // A store whose record is damaged can still have the table under the same name.
            let known = listed.get(&file.sum);
            let from = former.path.join(known.unwrap_or(&file.path));
            let is_good = if former.is_trusted {
                known.is_some()
            } else {
                File::open(&from).is_ok_and(|mut table| file.sum.verify(&mut table).is_ok())
            };
            if !is_good || files::link(&from, &to).is_err() {
                copy(image, &file, &to)?;
            }
        }
        for name in &names {
            files::sync_dir(&checkpoint::kept_dir(path, name))?;
        }
        checkpoint.write(path)?;
        Self::open(path, settings)
    }
}

fn copy(image: &dyn ImageSource, file: &KeptFile, to: &Path) -> io::Result<()> {
    let mut table = image.table(file.sum)?;
    let mut copy = files::at(to, File::create_new(to))?;
    files::at(to, file.sum.copy(&mut table, &mut copy))?;
    files::at(to, copy.sync_all())
}
