//! `cairn backup list`.

use cairn_archive::{BackupInfo, Condition, ListedBackup};
use cairn_objects::Timestamp;
use cairn_placement::amounts::size;
use serde_json::json;

use crate::Fatal;
use crate::args::ListBackupsArgs;
use crate::args::backup::fatal;
use crate::console::{self, printable};

pub(super) async fn run(args: &ListBackupsArgs) -> Result<(), Fatal> {
    let archive = super::open(&args.source).await?;
    let backups = archive.list().await.map_err(fatal)?;
    if backups.is_empty() {
        console::notice(format_args!("{} has no finished backup.", archive.target()));
    } else {
        console::columns(&["backup", "time", "objects", "size", "sent", "state"]);
    }
    let mut unreadable = Vec::new();
    for ListedBackup {
        id,
        info,
        condition,
    } in backups
    {
        match info {
            Ok(info) => show(&info, condition),
            Err(error) => {
                if console::is_json() {
                    console::json(&json!({"id": id, "error": error.to_string()}));
                } else {
                    console::line(format_args!("{id}\t-\t-\t-\t-\tunreadable"));
                }
                unreadable.push(printable(&error.to_string()));
            }
        }
    }
    if unreadable.is_empty() {
        Ok(())
    } else {
        Err(Fatal::new("backup", unreadable.join("\n")))
    }
}

fn show(info: &BackupInfo, condition: Condition) {
    let (id, counts) = (info.id, info.counts);
    let time = Timestamp::from_millis(info.time_ms).to_iso8601();
    if console::is_json() {
        return console::json(&json!({
            "id": id,
            "time": time,
            "cluster": hex::encode(info.history.cluster),
            "generation": info.history.generation,
            "feature_level": info.feature_level,
            "counts": counts,
            "damaged": condition == Condition::Damaged,
            "unverified": condition == Condition::Unverified,
        }));
    }
    let state = match condition {
        Condition::Good if counts.importing_buckets > 0 => "import unfinished".to_owned(),
        Condition::Good => "complete".to_owned(),
        Condition::Gaps => super::counted(counts.gaps, "gap"),
        Condition::Unverified => "unverified".to_owned(),
        Condition::Damaged => "damaged".to_owned(),
    };
    let (objects, sent) = (counts.objects, size(counts.sent_bytes));
    let size = size(counts.row_bytes.saturating_add(counts.chunk_bytes));
    console::line(format_args!(
        "{id}\t{time}\t{objects}\t{size}\t{sent}\t{state}"
    ));
}
