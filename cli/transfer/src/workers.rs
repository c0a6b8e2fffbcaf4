//! Runs steps on several threads.

use std::sync::Mutex;
use std::sync::mpsc::sync_channel;

use cairn_world::{ignore_poison, lock};

use crate::Result;

/// The number of small files that travel at the same time. Each one mostly waits for a disk.
pub const REQUESTS_MAX: usize = 32;
/// The number of chunks or parts of one file that travel at the same time.
pub(crate) const WORKERS: usize = 8;

/// Returns the results in the order of the items. No step begins after one has failed.
pub(crate) fn map<T: Send, R: Send>(
    items: impl Iterator<Item = T> + Send,
    step: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    map_on(WORKERS, items, step)
}

/// Runs the steps with the numbers below `count`, and passes their results to `take` in that order. Each worker waits until its
/// result is taken, which bounds the memory.
pub(crate) fn in_order<R: Send>(
    count: u64,
    step: impl Fn(u64) -> Result<R> + Sync,
    mut take: impl FnMut(R) -> Result<()>,
) -> Result<()> {
    if count == 1 {
        return take(step(0)?);
    }
    std::thread::scope(|scope| {
        let start = |first: u64| {
            let (sender, receiver) = sync_channel(0);
            let results = (first..count).step_by(WORKERS).map(&step);
            scope.spawn(move || {
                for result in results {
                    let has_failed = result.is_err();
                    if sender.send(result).is_err() || has_failed {
                        break;
                    }
                }
            });
            receiver
        };
        let receivers: Vec<_> = (0..count).take(WORKERS).map(start).collect();
        // The worker whose turn comes after the last step has ended, and has closed its channel.
        let turns = receivers.iter().cycle();
        turns
            .map_while(|receiver| receiver.recv().ok())
            .try_for_each(|result| take(result?))
    })
}

/// Like [`map`], with another number of threads.
pub(crate) fn map_on<T: Send, R: Send>(
    threads: usize,
    items: impl Iterator<Item = T> + Send,
    step: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let threads = items
        .size_hint()
        .1
        .map_or(threads, |count| count.min(threads));
    let queue = Mutex::new(Some(items.fuse().enumerate()));
    let results = Mutex::new(Vec::new());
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
