//! Finds the garbage that running backups still need.
//!
//! A backup writes its *hold* before it reads its rows: a shared document that is named after its job, and contains the
//! number of an open session. Every chunk that those rows need is condemned later, and so under this session or a newer
//! one. A hold counts only while a gateway works on its job, so it ends with the gateway's session and after a restore.
//!
//! `apply` does not know about holds. A backup that misses a chunk starts again with fresh rows.

use cairn_rpc::MetadataError;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GarbageAnswer, GetJob, JobState, ListReaders};

use crate::replica::{Replica, UNEXPECTED_ANSWER};

/// What the names of the documents begin with. The name of the job follows.
pub const HOLDS: &str = "backups/holds/";
/// The kind of the jobs that take backups.
pub const BACKUP_JOB: &str = "backup";

/// Removes the incarnations that a backup holds from the deletable ones. `work` must have been read before the call, so
/// that no hold is overlooked.
pub(super) async fn spare(
    metadata: &dyn Replica,
    work: &mut GarbageAnswer,
) -> Result<(), MetadataError> {
    let mut after = String::new();
    while !work.deletable.is_empty() {
        let prefix = HOLDS.to_owned();
        let asked = Asked::ListReaders(ListReaders { prefix, after });
        let Kind::Readers(page) = metadata.ask(asked).await? else {
            return Err(UNEXPECTED_ANSWER);
        };
        for hold in &page.readers {
            let session = str::from_utf8(&hold.document).ok();
            if let Some(session) = session.and_then(|text| text.parse::<u64>().ok())
                && let Some(job) = hold.name.strip_prefix(HOLDS)
                && is_running(metadata, job).await?
            {
                work.deletable.retain(|item| item.epoch < session);
            }
        }
        match page.readers.last() {
            Some(last) if page.truncated => after = last.name.clone(),
            _ => break,
        }
    }
    Ok(())
}

async fn is_running(metadata: &dyn Replica, job: &str) -> Result<bool, MetadataError> {
    let asked = Asked::GetJob(GetJob {
        name: job.to_owned(),
        ..GetJob::default()
    });
    let Kind::Job(answer) = metadata.ask(asked).await? else {
        return Err(UNEXPECTED_ANSWER);
    };
    let job = answer.job;
    Ok(job.is_some_and(|job| job.state() == JobState::Active && job.session != 0))
}
