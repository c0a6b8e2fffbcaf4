//! `cairn restore --backup` with a complete backup.

use std::path::Path;

use cairn_host::files::pasteable;
use cairn_keys::MasterKey;
use cairn_placement::amounts::size;
use cairn_recovery::backup::BackupKind;
use cairn_recovery::restore::in_place::{self, InPlaceSettings, Refilled};
use cairn_recovery::restore::{Clock, RestoredBackup};

use crate::Fatal;
use crate::args::{OutputArgs, RestoreArgs};
use crate::console::{self, printable};
use crate::cp::TerminalOutput;

/// Whether the command names a complete backup. In a directory with both kinds, that takes `--backup-id`.
pub(super) fn is_named(args: &RestoreArgs) -> bool {
    args.backup.as_deref().is_some_and(|place| {
        args.backup_id.is_some()
            || BackupKind::Complete.is_at(place) && !BackupKind::Metadata.is_at(place)
    })
}

pub(super) fn restore(
    args: &RestoreArgs,
    target: &Path,
    key: Option<&MasterKey>,
    clock: Clock,
) -> Result<(RestoredBackup, Option<Refilled>), Fatal> {
    let why = "a complete backup is encrypted with the master key of its store. Name the key with --master-key-file";
    let key = key.cloned().or_else(|| in_place::kept_key(&args.dir));
    let key = key.ok_or_else(|| Fatal::new("restore", why))?;
    args.proxy.install()?;
    let settings = InPlaceSettings {
        connection: args.target.connection(&target.to_string_lossy(), key)?,
        backup: args.backup_id.clone(),
        dir: args.dir.clone(),
        generation: args.generation,
        clock,
    };
    let output = TerminalOutput::of_changes(&OutputArgs::default());
    let restored = crate::runtime::block_on(Box::pin(in_place::restore(&settings, &output)));
    output.clear_status();
    // The text can contain the words of another store.
    restored.map_err(|error| Fatal::new("restore", printable(&error.to_string())))
}

fn healing(dir: &Path) -> String {
    format!(
        "Once the store accepts writes, `cairn admin --dir {} job submit verify s3://BUCKET --versions all --repair --wait` copies the data that a bucket lacks from the backups",
        pasteable(dir)
    )
}

pub(super) fn tell(dir: &Path, data: Option<&Refilled>) {
    console::line(match data {
        Some(data) => format!(
            "Copied {} of data that the disks lacked from the backup.",
            size(data.copied_bytes)
        ),
        None => format!(
            "Only the metadata was restored, because this command cannot reach the other disks. {}.",
            healing(dir)
        ),
    });
}

/// Fails if the restored store lacks data.
pub(super) fn check(dir: &Path, data: &Refilled) -> Result<(), Fatal> {
    let why = match (&data.write_error, data.lost_chunks) {
        (None, 0) => return Ok(()),
        (Some(error), _) => format!("{error}. {}", healing(dir)),
        (None, lost) => format!(
            "neither the disks nor the backup have {lost} of its chunks. Once the server has checked its disks, `cairn admin --dir {} lost` lists the affected objects",
            pasteable(dir)
        ),
    };
    Err(Fatal::new("the store can start, but lacks data", why))
}
