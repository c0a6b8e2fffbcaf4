//! `cairn backup restore`. The library `cairn-node` does the work; this module says how to continue.

use std::path::Path;

use cairn_dirs::master_key;
use cairn_host::files::pasteable;
use cairn_placement::amounts::size;
use cairn_recovery::restore::Clock;
use cairn_recovery::restore::complete::{self, RestoreOutput, RestoreSettings, RestoredStore};
use cairn_transfer::TransferOutput;
use serde_json::json;

use crate::args::RestoreBackupArgs;
use crate::console::{self, printable};
use crate::cp::TerminalOutput;
use crate::{Fatal, directories};

impl RestoreOutput for TerminalOutput {
    fn note(&self, text: &str) {
        TransferOutput::note(self, text);
    }

    fn status(&self, text: &str) {
        TransferOutput::status(self, text);
    }
}

/// Restores a backup. A signal simply ends the process, because the directories are marked as unfinished.
pub(super) async fn run(args: RestoreBackupArgs) -> Result<(), Fatal> {
    directories::check(&args.dirs)?;
    let missing = "name the file with --master-key-file, or set CAIRN_MASTER_KEY";
    let key = master_key::given(args.master_key_file.as_deref())?;
    let key =
        key.ok_or_else(|| Fatal::new("the backup is encrypted with the master key", missing))?;
    let connection = args.source.connection(key)?;
    let mut command = format!(
        "cairn backup restore {} {}",
        connection.target.arguments(),
        server_arguments(&args)
    );
    if let Some(id) = &args.backup {
        command += &format!(" --backup {}", pasteable(Path::new(id)));
    }
    let mut clock = Clock::MustBeRight;
    if args.clock_is_behind {
        command += " --clock-is-behind";
        clock = Clock::MayBeBehind;
    }
    let settings = RestoreSettings {
        connection,
        backup: args.backup.clone(),
        dirs: args.dirs.clone(),
        keep_free: args.keep_free,
        clock,
        command,
    };
    let output = TerminalOutput::of_changes(&args.output);
    let restored = complete::restore(&settings, &output).await;
    output.clear_status();
    // The text can contain the words of another store.
    let restored =
        restored.map_err(|error| Fatal::new("restore", printable(&error.to_string())))?;
    let dir = args.dirs.first().map(absolute).unwrap_or_default();
    if console::is_json() {
        console::json(&json!({
            "id": restored.backup.id,
            "counts": restored.backup.counts,
            "coding": restored.coding.to_string(),
            "is_site": restored.is_site,
            "lost_chunks": restored.lost_chunks,
            "lost_bytes": restored.lost_bytes,
            "has_discrepancies": restored.has_discrepancies,
        }));
    }
    if !args.output.quiet {
        tell(&args, &restored, &dir);
    }
    shortfall(&restored, &dir).map_or(Ok(()), |why| Err(Fatal::new("restore", why)))
}

fn absolute(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    pasteable(&std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf()))
}

/// The arguments that this command shares with `cairn server`.
fn server_arguments(args: &RestoreBackupArgs) -> String {
    let mut words: Vec<String> = args.dirs.iter().map(absolute).collect();
    if let Some(file) = &args.master_key_file {
        words.push(format!("--master-key-file {}", absolute(file)));
    }
    if args.keep_free != 5 {
        words.push(format!("--keep-free {}", args.keep_free));
    }
    words.join(" ")
}

fn tell(args: &RestoreBackupArgs, restored: &RestoredStore, dir: &str) {
    let (id, counts) = (restored.backup.id, restored.backup.counts);
    console::line(format_args!(
        "Restored backup {id}: {} objects and {} of data. All storage classes now use the erasure-coding scheme {}.",
        counts.objects,
        size(counts.chunk_bytes.saturating_sub(restored.lost_bytes)),
        restored.coding
    ));
    let key = match args.master_key_file {
        Some(_) => "--master-key-file",
        None => "CAIRN_MASTER_KEY",
    };
    console::line(format_args!(
        "The master key was not copied to the disks, so every start needs {key}. Root has the keys that it had in the backup. Start the server with `cairn server {}`",
        server_arguments(args)
    ));
    console::line(format_args!(
        "The store will serve clients, but will contact no site, witness or target, and run no job, lifecycle rule, scheduled deletion or backup. If the original store is permanently gone, end that state with `cairn backup release --dir {dir}`. Never release a rehearsal."
    ));
    if restored.is_site {
        console::line(
            "The store is a site. If there are other sites, it rejects writes until it has been released and has caught up with them, or until `cairn site remove` has removed them.",
        );
    }
}

/// Says what is wrong with a store that can start nevertheless.
fn shortfall(restored: &RestoredStore, dir: &str) -> Option<String> {
    let mut faults = Vec::new();
    if restored.lost_chunks > 0 {
        faults.push(format!(
            "data is lost, because the backup lacks {} with {}. Everything else is restored. Once the server runs, `cairn admin --dir {dir} lost` lists the affected objects, and uploading them again heals them",
            super::counted(restored.lost_chunks, "chunk"),
            size(restored.lost_bytes)
        ));
    }
    if restored.has_discrepancies {
        faults.push("the counters in the backup's metadata contradict each other. The store can start, but frees no space. Please report this as a bug, with the lines above".to_owned());
    }
    (!faults.is_empty()).then(|| faults.join("; "))
}
