//! `cairn export`. The crate `cairn-export` does the work; this module handles signals and prints.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cairn_export::{ExportOutput, ExportSettings};
use cairn_node::master_key;
use cairn_node::signals::Signals;
use cairn_transfer::TransferOutput;

use crate::admin::printable;
use crate::args::ExportArgs;
use crate::cp::TerminalOutput;
use crate::{Fatal, console};

impl ExportOutput for TerminalOutput {
    fn note(&self, text: &str) {
        TransferOutput::note(self, text);
    }

    fn status(&self, text: &str) {
        TransferOutput::status(self, text);
    }
}

/// Runs the export. The first signal lets it remove its temporary files, and the second one ends the process.
pub(crate) async fn run(args: ExportArgs) -> Result<(), Fatal> {
    let settings = ExportSettings {
        sources: [args.metadata_dir, args.dirs].concat(),
        folder: args.to,
        scratch_dir: args.scratch_dir,
        bucket: args.bucket,
        prefix: args.prefix.unwrap_or_default(),
        master_key: master_key::given(args.master_key.file.as_deref())?,
    };
    let mut signals = Signals::listen()?;
    let interrupted = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&interrupted);
    let mut export = pin!(tokio::task::spawn_blocking(move || {
        let output = TerminalOutput::of_changes(&args.output);
        let summary = cairn_export::export(&settings, &output, &flag);
        output.clear_status();
        let summary = summary?;
        if !args.output.quiet {
            console::line(&summary);
        }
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
                    return Err(cairn_export::interruption());
                }
            }
        }
    }
}
