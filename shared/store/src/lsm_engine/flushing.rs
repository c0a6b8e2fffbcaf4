//! Flushes write buffers, and starts the merges that follow. A tree has a thread for merges only while it needs one.

use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use cairn_world::lock;

use super::engine::Engine;
use super::trees::Tree;

/// A checkpoint is made after this time without a full write buffer.
const SAVE_AFTER: Duration = Duration::from_secs(5);

/// The merges of one tree.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MergeState {
    Done,
    Running,
    /// Tables were added after the thread has begun its last merge.
    Outdated,
    /// The next attempt does not wait for new tables, because commits may wait for the merge.
    Failed,
}

/// Runs until the sender of `flushes` is dropped. The next commit returns any error.
pub(super) fn keep_flushed(engine: &Engine, flushes: &Receiver<()>) {
    let done = |tree| (tree, Mutex::new(MergeState::Done));
    let trees: Vec<_> = engine.trees.all().map(done).collect();
    std::thread::scope(|scope| {
        loop {
            let (has_changed, _) = match flushes.recv_timeout(SAVE_AFTER) {
                Ok(()) => (true, engine.flush()),
                Err(RecvTimeoutError::Timeout) => (engine.is_unsaved(), engine.save()),
                Err(RecvTimeoutError::Disconnected) => return,
            };
            for (tree, merges) in &trees {
                let mut state = lock(merges);
                *state = match *state {
                    MergeState::Running if has_changed => MergeState::Outdated,
                    MergeState::Running | MergeState::Outdated => continue,
                    MergeState::Done if !has_changed => continue,
                    MergeState::Done | MergeState::Failed => {
                        let thread = std::thread::Builder::new().name("cairn-merge".to_owned());
                        match thread.spawn_scoped(scope, || merge(engine, tree, merges)) {
                            Ok(_) => MergeState::Running,
                            Err(_) => MergeState::Failed,
                        }
                    }
                };
            }
        }
    });
}

fn merge(engine: &Engine, tree: &Tree, merges: &Mutex<MergeState>) {
    loop {
        let merged = engine.merge(tree);
        let mut state = lock(merges);
        *state = match (*state, merged) {
            (MergeState::Outdated, _) => MergeState::Running,
            (_, Ok(())) if tree.stuck().is_none() => MergeState::Done,
            (_, Ok(()) | Err(_)) => MergeState::Failed,
        };
        if *state != MergeState::Running {
            return;
        }
    }
}
