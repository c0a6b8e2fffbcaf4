//! Finds the storage class `STANDARD` in the files of a stopped voter, and changes nothing.

use std::sync::Arc;

use cairn_state::query;
use cairn_wire::Codec as _;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Entry, StorageClass};
use cairn_wire::pools::STANDARD;
use cairn_world::Disk;
use openraft::EntryPayload;

use super::errors::OpenError;
use super::generations::{self, StoreFactory};
use super::rows;
use super::settings::RaftSettings;
use super::types::{EntryBytes, entry_in};
use crate::journal::Survey;

/// Reads the class from the store, and from the entries of the log that the store lacks. Returns `None` if only a start can
/// tell, as after the restore of a backup.
///
/// # Errors
/// The journal cannot be accessed, or belongs to another member.
pub fn stored_standard_class(
    settings: &RaftSettings,
    disk: &Arc<dyn Disk>,
    stores: &dyn StoreFactory,
) -> Result<Option<StorageClass>, OpenError> {
    let (mut class, mut unapplied) = (None, 0);
    if let Some(name) = generations::find(disk.as_ref(), &settings.pointer, stores)?
        && let Ok(store) = stores.open(&name)
    {
        let view = store.view();
        if let Ok(Some(cluster)) = query::cluster_row(view.as_ref())
            && let Ok(progress) = rows::applied(view.as_ref())
        {
            class = cluster.classes.into_iter().next();
            unapplied = progress.position.map_or(0, |applied| applied.index + 1);
        }
    }
    let mut survey = Survey::read(disk, &settings.journal)?;
    let end = survey.log_end.unwrap_or(0);
    let backwards = (unapplied..end).rev();
    let intact = backwards.take_while(|index| survey.position(*index).is_some());
    let mut next = intact.last().unwrap_or(end);
    while next < end {
        let entries = survey.entries(next..end)?;
        next = entries.last().map_or(end, |last| last.position.index + 1);
        for logged in &entries {
            if let EntryPayload::Normal(EntryBytes(bytes)) = entry_in(logged)?.payload
                && let Ok(entry) = Entry::from_bytes(bytes)
            {
                class = entry.command.and_then(class_set_by).or(class);
            }
        }
    }
    Ok(class)
}

fn class_set_by(command: Command) -> Option<StorageClass> {
    match command {
        Command::InitCluster(init) => init.classes.into_iter().next(),
        Command::SetCoding(set) if set.storage_class == STANDARD => Some(StorageClass {
            name: set.storage_class,
            coding: set.coding,
            domain: set.rule?.domain,
        }),
        _ => None,
    }
}
