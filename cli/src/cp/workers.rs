//! Runs steps on several threads.

use std::sync::Mutex;

use cairn_world::{ignore_poison, lock};

use crate::Fatal;

/// The number of requests that are sent at the same time.
pub(super) const WORKERS: usize = 8;

/// Returns the results in the order of the items. No step begins after one has failed.
pub(super) fn map<T: Send, R: Send>(
    items: impl Iterator<Item = T> + Send,
    step: impl Fn(T) -> Result<R, Fatal> + Sync,
) -> Result<Vec<R>, Fatal> {
    let threads = items
        .size_hint()
        .1
        .map_or(WORKERS, |count| count.min(WORKERS));
    let (queue, results) = (Mutex::new(Some(items.enumerate())), Mutex::new(Vec::new()));
    let queue = || lock(&queue);
    let next = || queue().as_mut()?.next();
    let work = || {
        while let Some((number, item)) = next() {
            let result = step(item);
            if result.is_err() {
                *queue() = None;
            }
            lock(&results).push((number, result));
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(work);
        }
        work();
    });
    let mut results = ignore_poison(results.into_inner());
    results.sort_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, result)| result).collect()
}
