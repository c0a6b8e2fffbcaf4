//! Removes the secret keys in clear text from the files of this member, after they were encrypted in its rows.
//!
//! Every member does this for its own files. It happens once: a row in its store says that it is done. The same task
//! notes the check value of the master key for tools that look at a stopped member.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_keys::CheckValue;
use cairn_maintenance::replica::Replica as _;
use cairn_state::query;
use cairn_wire::Codec as _;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Entry, SealSecrets};
use tokio::sync::watch;

use crate::raft::Renewal;
use crate::service::{GROUP, Metadata};

/// How often the member looks whether its files have to be replaced.
const EVERY: Duration = Duration::from_secs(2);
/// Time from a failed attempt to the next one.
const RETRY: Duration = Duration::from_secs(60);

/// Replaces the files once it is necessary. Ends when `stop` turns true.
pub(super) async fn run(metadata: &Arc<Metadata>, mut stop: watch::Receiver<bool>) {
    let mut pause = EVERY;
    loop {
        tokio::select! {
            () = metadata.clock().next_round(pause) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
        note_check(metadata).await;
        pause = if is_due(metadata) {
            remove(metadata).await
        } else {
            EVERY
        };
    }
}

/// Notes the check value of the master key once it is recorded, and after each rotation.
pub(super) async fn note_check(metadata: &Metadata) {
    let row = query::master_key_row(metadata.host().stale_view().as_ref());
    let check = row.ok().flatten().map(|row| row.check);
    let check = check.and_then(|check| CheckValue::try_from(check.as_ref()).ok());
    let (Some(check), Some(keys)) = (check, metadata.keys().cloned()) else {
        return;
    };
    if keys.has_noted(&check) {
        return;
    }
    let note = move || {
        keys.note_check(&check);
        Ok(())
    };
    drop(metadata.host().blocking(note).await);
}

/// Whether the files may contain secret keys that the rows do not have in clear text any more.
fn is_due(metadata: &Metadata) -> bool {
    let row = query::master_key_row(metadata.host().stale_view().as_ref());
    let was_clear = matches!(row, Ok(Some(row)) if row.is_sealed && row.had_clear_text);
    was_clear && matches!(metadata.host().is_renewed(), Ok(false))
}

async fn remove(metadata: &Metadata) -> Duration {
    tracing::info!(
        "the files of this node are replaced, because they contain secret keys in clear text"
    );
    metadata.no_secrets_under_way().await;
    let status = metadata.tasks().task("clear-text-removal");
    status.begin();
    let pace = Arc::default();
    let renewed = metadata
        .host()
        .renew_files(Renewal::ClearText, &pace, spare());
    let renewed = renewed.await;
    status.end_with(&renewed);
    match renewed {
        Ok(()) => {
            tracing::info!(
                "no file of this node's metadata contains secret keys in clear text any more"
            );
            EVERY
        }
        Err(error) => {
            tracing::warn!(%error, "the files of this node could not be replaced, it will be tried again");
            RETRY
        }
    }
}

/// An entry that changes nothing.
pub(super) fn spare() -> Bytes {
    let entry = Entry {
        group: GROUP,
        command: Some(Command::SealSecrets(SealSecrets::default())),
        ..Entry::default()
    };
    entry.to_bytes()
}
