//! Lets a store be read whose directory must not or cannot change.
//!
//! A store writes to its directory when it is opened. So it is opened in a new directory, with a copy of its small list of
//! tables and symbolic links to the tables. The engine links and removes those links, and only reads the tables.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::Path;

use super::checkpoint::{KEPT, NAME as CHECKPOINT};
use crate::access::named;

/// Makes `to` a store with the tables of the store in `from`. It stays empty if there is no such store.
///
/// # Errors
/// Those of the file systems.
pub fn link_store(from: &Path, to: &Path) -> io::Result<()> {
    let checkpoint = from.join(CHECKPOINT);
    let record = match fs::read(&checkpoint) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        record => record.map_err(|error| named(&checkpoint, &error))?,
    };
    fs::create_dir_all(to)?;
    fs::write(to.join(CHECKPOINT), record)?;
    let list = |dir: &Path| fs::read_dir(dir).map_err(|error| named(dir, &error));
    for tree in list(&std::path::absolute(from.join(KEPT))?)? {
        let tree = tree?;
        if !tree.path().is_dir() {
            continue;
        }
        let linked = to.join(KEPT).join(tree.file_name());
        fs::create_dir_all(&linked)?;
        for table in list(&tree.path())? {
            let table = table?;
            if table.path().is_file() {
                symlink(table.path(), linked.join(table.file_name()))?;
            }
        }
    }
    Ok(())
}
