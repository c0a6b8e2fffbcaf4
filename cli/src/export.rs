//! `cairn export`. `cairn_recovery::export` does the work; this module handles signals and prints.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cairn_dirs::master_key;
use cairn_keys::MasterKey;
use cairn_node::signals::Signals;
use cairn_recovery::backup::BackupKind;
use cairn_recovery::export::{self, CompleteBackup, ExportOutput, ExportSettings};
use cairn_transfer::TransferOutput;

use crate::Fatal;
use crate::args::ExportArgs;
use crate::console::{self, printable};
use crate::cp::TerminalOutput;

impl ExportOutput for TerminalOutput {
    fn note(&self, text: &str) {
        TransferOutput::note(self, text);
    }

    fn status(&self, text: &str) {
        TransferOutput::status(self, text);
    }
}

/// The complete backup that the command names, if it names a target.
fn complete_backup(
    args: &ExportArgs,
    key: Option<&MasterKey>,
) -> Result<Option<CompleteBackup>, Fatal> {
    let is_target = |dir: &&PathBuf| BackupKind::Complete.is_at(dir);
    let Some(target) = args.dirs.iter().find(is_target) else {
        if args.backup.is_some() || args.target.are_given() {
            let why = "--backup, --region and --thumbprint need the target of `cairn backup create`, and no such target is named";
            return Err(Fatal::new("export", why));
        }
        return Ok(None);
    };
    if args.dirs.len() > 1 || !args.metadata_dir.is_empty() {
        let why = "a complete backup has everything, so name its target without other directories";
        return Err(Fatal::new("export", why));
    }
    let why = "a complete backup is encrypted with the master key of its store. Name the key with --master-key-file";
    let key = key.ok_or_else(|| Fatal::new("export", why))?;
    args.proxy.install()?;
    Ok(Some(CompleteBackup {
        connection: args
            .target
            .connection(&target.to_string_lossy(), key.clone())?,
        id: args.backup.clone(),
    }))
}

/// Runs the export. The first signal lets it remove its temporary files, and the second one ends the process.
pub(crate) async fn run(args: ExportArgs) -> Result<(), Fatal> {
    args.format.select();
    let master_key = master_key::given(args.master_key.file.as_deref())?;
    let mut fast = args.metadata_dir.clone();
    if fast.is_empty() {
        fast.extend(
            args.dirs
                .iter()
                .flat_map(|dir| cairn_dirs::fast_dirs::sole_metadata_dirs(dir)),
        );
    }
    let settings = ExportSettings {
        complete_backup: complete_backup(&args, master_key.as_ref())?,
        sources: [fast, args.dirs].concat(),
        folder: args.to,
        scratch_dir: args.scratch_dir,
        bucket: args.bucket,
        prefix: args.prefix.unwrap_or_default(),
        master_key,
    };
    let mut signals = Signals::listen()?;
    let interrupted = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&interrupted);
    let mut export = pin!(tokio::task::spawn_blocking(move || {
        let output = TerminalOutput::of_changes(&args.output);
        let summary = export::export(&settings, &output, &flag);
        output.clear_status();
        let summary = summary?;
        console::report(&summary, |summary| {
            if !args.output.quiet {
                console::line(summary);
            }
        });
        match summary.shortfall() {
            Some(shortfall) => Err(Fatal::new("export", printable(&shortfall))),
            None => Ok(()),
        }
    }));
    loop {
        tokio::select! {
            ended = &mut export => return ended.map_err(|error| Fatal::new("export", error))?,
            () = signals.until_stop(None) => {
                if interrupted.swap(true, Ordering::Relaxed) {
                    return Err(export::interruption());
                }
            }
        }
    }
}
