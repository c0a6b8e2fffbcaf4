//! Moves the values of the separate tree of an earlier build into blob files, while the store is opened.
//!
//! The rows are copied to a new tree, and one checkpoint replaces the old tree with it. Each start removes the tree that the
//! last checkpoint does not have.

use std::io;
use std::path::Path;

use cairn_world::is_shortage;
use lsm_tree::{AbstractTree, Guard, InternalValue, SeqNo, SequenceNumberCounter, ValueType};

use super::checkpoint::{self, Checkpoint};
use super::trees::{self, Tree, Trees, ValueLayout};
use super::{LsmSettings, files};
use crate::StoreError;

/// Removes the separate tree with this layout.
fn remove(home: &Path, kind: u8, layout: ValueLayout) -> io::Result<()> {
    let name = trees::apart_name(kind, layout);
    files::discard_dir(&checkpoint::kept_dir(home, &name))?;
    files::discard_dir(&home.join(name))
}

/// Converts the store if it is necessary. Without room for that, the store keeps its layout until the next start.
pub(super) fn convert(
    home: &Path,
    settings: &LsmSettings,
    trees: &mut Trees,
    next: &SequenceNumberCounter,
) -> Result<(), StoreError> {
    let Some(kind) = settings.apart else {
        return Ok(());
    };
    let old = trees.of(&[kind]);
    if old.layout == ValueLayout::InTables {
        remove(home, kind, ValueLayout::InBlobFiles)?;
        let bytes = old.lsm.disk_space();
        tracing::info!(bytes, "moving the small objects into blob files");
        match copy(home, old, kind, next) {
            Ok(new) => {
                close_tables(old);
                trees.replace_apart(kind, new);
            }
            Err(error) if is_shortage(&error) => {
                tracing::warn!(%error, "the small objects stay in their tables until the next start");
                return Ok(remove(home, kind, ValueLayout::InBlobFiles)?);
            }
            Err(error) => return Err(error),
        }
        Checkpoint::save(home, trees, next.get())?;
    }
    Ok(remove(home, kind, ValueLayout::InTables)?)
}

/// The trees share their open files, and a removed table keeps its space while it is among them.
fn close_tables(tree: &Tree) {
    if let Some(open) = &tree.lsm.tree_config().descriptor_table {
        for table in tree.lsm.current_version().iter_tables() {
            open.remove_for_table(&(tree.lsm.id(), table.id()).into());
        }
    }
}

fn copy(
    home: &Path,
    old: &Tree,
    kind: u8,
    next: &SequenceNumberCounter,
) -> Result<Tree, StoreError> {
    let new = old.open_successor(home, kind, next)?;
    checkpoint::make_dirs(home, std::slice::from_ref(&new.name))?;
    let number = next.next();
    let rows = old.lsm.iter(SeqNo::MAX, None).map(|row| {
        let (key, value) = row.into_inner()?;
        Ok(InternalValue::from_components(
            key,
            value,
            number,
            ValueType::Value,
        ))
    });
    if let Some((tables, blob_files)) = new.lsm.flush_to_tables(rows)? {
        new.lsm
            .register_tables(&tables, blob_files.as_deref(), None, &[], 0)?;
    }
    new.note_blob_files();
    Ok(new)
}
