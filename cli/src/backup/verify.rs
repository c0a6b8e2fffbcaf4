//! `cairn backup verify`.

use std::sync::Mutex;
use std::time::Duration;

use cairn_archive::{BackupInfo, ErrorKind, Target, Verified};
use cairn_objects::Timestamp;
use cairn_placement::amounts::size;
use cairn_transfer::TransferOutput as _;
use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use serde_json::{Value, json};

use super::counted;
use crate::Fatal;
use crate::args::VerifyBackupArgs;
use crate::args::backup::fatal;
use crate::console::{self, printable};
use crate::cp::TerminalOutput;

const STATUS_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(args: &VerifyBackupArgs) -> Result<(), Fatal> {
    let key = super::supplied_key(&args.source)?;
    let archive = super::open_with(&args.source.target, key.clone()).await?;
    let backup = archive
        .backup(args.backup.as_deref())
        .await
        .map_err(fatal)?;
    // Damaged rows are left to the verification, which records them and names the remedy.
    if let Err(error) = backup.keys_of_store(&key).await
        && error.kind() != ErrorKind::Damaged
    {
        return Err(fatal(error));
    }
    let (info, output) = (backup.info(), TerminalOutput::of_changes(&args.output));
    let (clock, next_status) = (RealClock::new(), Mutex::new(Duration::ZERO));
    let total = size(info.counts.chunk_bytes);
    let progress = |bytes| {
        let (now, mut next_status) = (clock.monotonic(), lock(&next_status));
        if now >= *next_status {
            *next_status = now + STATUS_INTERVAL;
            output.status(&format!("verified {} of {total}", size(bytes)));
        }
    };
    let verified = backup.verify(&progress).await;
    output.clear_status();
    let verified = verified.map_err(fatal)?;
    let time = Timestamp::from_millis(info.time_ms).to_iso8601();
    let name = format!("backup {} of {time}", info.id);
    if console::is_json() {
        console::json(&document(info, &time, &verified));
    }
    super::warn_of_imports(info.counts.importing_buckets);
    if let Some(error) = &verified.unrecorded {
        console::notice(format_args!(
            "WARNING: the result could not be recorded, so the store and `cairn backup list` do not know it: {}",
            printable(&error.to_string())
        ));
    }
    if verified.is_intact() {
        if !args.output.quiet {
            let objects = counted(info.counts.objects, "object");
            let size = size(info.counts.row_bytes.saturating_add(verified.bytes));
            console::line(format_args!("{name} is intact: {objects}, {size}"));
        }
        return Ok(());
    }
    for (file, fault) in &verified.files {
        console::line(format_args!("{fault}\t{file}"));
    }
    let sentences = [
        consequences(&verified),
        remedies(&verified, archive.target()),
    ];
    Err(Fatal::new(name, sentences.concat().join(". ")))
}

fn document(info: &BackupInfo, time: &str, verified: &Verified) -> Value {
    let files = verified.files.iter();
    let files = files.map(|(file, fault)| json!({ "file": file, "fault": fault.to_string() }));
    json!({
        "id": info.id,
        "time": time,
        "counts": info.counts,
        "intact": verified.is_intact(),
        "restorable": verified.is_restorable(),
        "gaps": verified.gaps,
        "lost_chunks": verified.lost_chunks,
        "lost_pieces": verified.lost_pieces,
        "unindexed_chunks": verified.unindexed_chunks,
        "faulty_files": files.collect::<Vec<_>>(),
        "has_more_files": verified.has_more_files,
        "recorded": verified.unrecorded.is_none(),
    })
}

fn consequences(verified: &Verified) -> Vec<String> {
    let mut sentences = Vec::new();
    if verified.is_restorable() {
        sentences
            .push("it can be restored completely, but some of its files have faults".to_owned());
    } else if verified.lost_pieces > 0 {
        sentences.push("it cannot be restored, because a part of its metadata is lost".to_owned());
    } else {
        sentences.push("it is incomplete, so a restore would lack some objects".to_owned());
    }
    if verified.lost_chunks > 0 {
        let chunks = counted(verified.lost_chunks, "chunk");
        sentences.push(format!("The target has lost {chunks}"));
    }
    if verified.gaps > 0 {
        sentences.push(format!(
            "The store could not read {} for this backup, and `cairn admin lost` lists the objects that the store has lost",
            counted(verified.gaps, "chunk")
        ));
    }
    if !verified.is_restorable() {
        sentences.push(
            "`cairn export` writes the intact objects of the backup to files, and names the others"
                .to_owned(),
        );
    }
    if verified.has_more_files {
        sentences.push("More files have faults than are listed".to_owned());
    }
    sentences
}

fn remedies(verified: &Verified, target: &Target) -> Vec<String> {
    let (index, files) = (format!("{target}/index/"), verified.files.iter());
    let (index, others): (Vec<_>, Vec<_>) = files.partition(|(file, _)| file.starts_with(&index));
    let (target, mut sentences) = (target.arguments(), Vec::new());
    if verified.unrecorded.is_some() {
        sentences.push(
            "First repeat this command with write access to the target, and with free space in it"
                .to_owned(),
        );
    }
    if !verified.is_restorable() || !others.is_empty() {
        sentences.push(format!(
            "Run `cairn backup create {target}`, which sends the affected data again if the store still has it"
        ));
    }
    if !others.is_empty() {
        sentences.push("Keep damaged files: their intact parts are still used, and a prune removes them once no backup needs them".to_owned());
    }
    if verified.unindexed_chunks > 0 || !index.is_empty() {
        sentences.push("The index has faults, which only slow a restore down. The next prune rebuilds the index, even if no backup has expired".to_owned());
    }
    sentences
}
