//! Applies a group of entries. A long group passes two stages, which run at the same time on different slices.
//!
//! ```text
//!   calling thread:   execute 1 │ execute 2 │ execute 3 │            the state machine
//!   second thread:              │ commit 1  │ commit 2  │ commit 3   the running hash and the engine's insertions
//! ```
//!
//! A slice is executed while the slice before it is committed, so it reads through an overlay with the changes of that
//! slice. Groups are long only when entries have had to wait, so a lone write never pays for the second thread.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};

use cairn_store::{Batch, BatchOverlay, OrderedStore, View};
use openraft::{EntryPayload, StoredMembership};

use super::commit::Effect;
use super::types::{EntryBytes, RaftEntry, position};
use super::{Applied, Committed, LogPosition, StateMachine};

/// The entries of a slice. Each slice costs a wake-up of a thread.
const SLICE_ENTRIES: usize = 48;

/// What the state machine has made of consecutive entries.
pub(super) struct ExecutedSlice {
    /// The merged changes of the entries.
    pub(super) changes: Arc<Batch>,
    pub(super) effects: Vec<(LogPosition, Effect)>,
    /// See [`Applied::has_deleted`].
    pub(super) has_deleted: bool,
}

/// The second stage. It must have committed the changes to the store when it returns.
pub(super) type CommitStage<'a> = dyn FnMut(ExecutedSlice) -> io::Result<()> + Send + 'a;

/// The threads that may work on a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApplyThreads {
    One,
    Two,
}

/// Executes the entries, and passes them to `commit` in order. After an error, the first slices may have been committed.
pub(super) fn apply(
    store: &dyn OrderedStore,
    machine: &mut dyn StateMachine,
    entries: &[RaftEntry],
    threads: ApplyThreads,
    commit: &mut CommitStage<'_>,
) -> io::Result<()> {
    if threads == ApplyThreads::Two
        && entries.len() >= 2 * SLICE_ENTRIES
        && let Some(applied) = apply_in_stages(store, machine, entries, commit)
    {
        return applied;
    }
    let executed = execute(store.view().as_ref(), machine, entries)?;
    commit(executed)
}

/// Returns `None` if the process cannot start another thread.
fn apply_in_stages(
    store: &dyn OrderedStore,
    machine: &mut dyn StateMachine,
    entries: &[RaftEntry],
    commit: &mut CommitStage<'_>,
) -> Option<io::Result<()>> {
    std::thread::scope(|scope| {
        // The channel has no buffer, so a slice is accepted only when all earlier slices are in the store.
        let (sender, slices) = sync_channel(0);
        let thread = std::thread::Builder::new().name("cairn-commit".to_owned());
        let commit_all = || slices.into_iter().try_for_each(&mut *commit);
        let committer = thread.spawn_scoped(scope, commit_all).ok()?;
        let executed = execute_slices(store, machine, entries, &sender);
        drop(sender);
        let committed = committer.join();
        let committed = committed.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Some(committed.and(executed))
    })
}

fn execute_slices(
    store: &dyn OrderedStore,
    machine: &mut dyn StateMachine,
    entries: &[RaftEntry],
    committer: &SyncSender<ExecutedSlice>,
) -> io::Result<()> {
    let mut pending = Arc::<Batch>::default();
    for slice in entries.chunks(SLICE_ENTRIES) {
        let stored = store.view();
        let view = BatchOverlay::new(stored.as_ref(), &pending);
        let executed = execute(&view, machine, slice)?;
        pending = Arc::clone(&executed.changes);
        if committer.send(executed).is_err() {
            // The second stage returns the error.
            break;
        }
    }
    Ok(())
}

/// Applies the proposals among the entries with one call of the state machine.
fn execute(
    view: &dyn View,
    machine: &mut dyn StateMachine,
    entries: &[RaftEntry],
) -> io::Result<ExecutedSlice> {
    let committed: Vec<Committed> = entries
        .iter()
        .filter_map(|entry| match &entry.payload {
            EntryPayload::Normal(EntryBytes(bytes)) => Some(Committed {
                position: position(&entry.log_id),
                payload: bytes.clone(),
            }),
            _ => None,
        })
        .collect();
    let mut applied = Applied::default();
    if !committed.is_empty() {
        applied = machine.apply(view, &committed).map_err(io::Error::other)?;
    }
    if applied.entries.len() != committed.len() {
        return Err(io::Error::other(
            "the state machine returned a wrong number of results",
        ));
    }
    let mut results = applied.entries.into_iter();
    let effect = |entry: &RaftEntry| {
        let at = position(&entry.log_id);
        let effect = match &entry.payload {
            EntryPayload::Blank => Effect::Blank,
            EntryPayload::Membership(membership) => Effect::Membership(StoredMembership::new(
                Some(entry.log_id),
                membership.clone(),
            )),
            EntryPayload::Normal(_) => Effect::Application(results.next().unwrap_or_default()),
        };
        (at, effect)
    };
    Ok(ExecutedSlice {
        changes: Arc::new(applied.changes),
        effects: entries.iter().map(effect).collect(),
        has_deleted: applied.has_deleted,
    })
}

#[cfg(test)]
mod tests;
