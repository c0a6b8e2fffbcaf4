//! Writes the small files that a running process keeps in its directories, so that a disk that hangs stops no task.
//!
//! Each file has at most one thread, and only its newest contents wait. An old write thus never overtakes a newer one.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::time::Duration;

use cairn_world::lock;

use crate::files;

/// The pause before a write that has failed is repeated.
const RETRY_EVERY: Duration = Duration::from_secs(5);

/// How long [`replace_all`] waits for a disk.
const PATIENCE: Duration = Duration::from_secs(2);

type Write = Box<dyn Fn() -> io::Result<()> + Send>;

/// The files that have a thread, each with the write that waits for it.
static WRITES: Mutex<BTreeMap<PathBuf, Option<Write>>> = Mutex::new(BTreeMap::new());

/// Runs `write`, which replaces the file at `path`, until it succeeds or a newer one takes its place. Then it is dropped.
pub fn keep(path: PathBuf, write: impl Fn() -> io::Result<()> + Send + 'static) {
    let mut writes = lock(&WRITES);
    if writes.insert(path.clone(), Some(Box::new(write))).is_some() {
        return;
    }
    let (thread, own) = (
        std::thread::Builder::new().name("cairn-file".to_owned()),
        path.clone(),
    );
    if let Err(error) = thread.spawn(move || run(&own)) {
        tracing::error!(path = %path.display(), %error, "this file could not be written");
        writes.remove(&path);
    }
}

/// Gives several files the same contents. It waits briefly, so that other commands find the contents afterwards, but not
/// for a file whose last write is unfinished.
pub fn replace_all(paths: impl Iterator<Item = PathBuf>, text: &str, mode: u32) {
    let (sender, attempts) = channel();
    let mut awaited = 0;
    for path in paths {
        let is_idle = !lock(&WRITES).contains_key(&path);
        awaited += usize::from(is_idle);
        let (text, sender) = (text.to_owned(), is_idle.then(|| sender.clone()));
        keep(path.clone(), move || {
            let written = files::replace(&path, text.as_bytes(), mode);
            if let Some(sender) = &sender {
                let _gone = sender.send(());
            }
            written
        });
    }
    while awaited > 0 && attempts.recv_timeout(PATIENCE).is_ok() {
        awaited -= 1;
    }
}

fn run(path: &Path) {
    let mut failed: Option<Write> = None;
    loop {
        let mut writes = lock(&WRITES);
        let newer = writes.get_mut(path).and_then(Option::take);
        let is_new = newer.is_some();
        let Some(write) = newer.or(failed.take()) else {
            writes.remove(path);
            return;
        };
        drop(writes);
        if let Err(error) = write() {
            if is_new {
                tracing::error!(path = %path.display(), %error, "this file could not be written, which is tried again");
            }
            failed = Some(write);
            std::thread::sleep(RETRY_EVERY);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::sync::{Arc, Barrier};

    use super::*;

    #[test]
    fn only_the_newest_write_follows_one_that_hangs() {
        let (written, all) = channel();
        let gate = Arc::new(Barrier::new(2));
        for version in 1..=3 {
            let (written, frozen) = (written.clone(), Arc::clone(&gate));
            keep("/kept/file".into(), move || {
                if version == 1 {
                    frozen.wait();
                    frozen.wait();
                }
                written.send(version).map_err(io::Error::other)
            });
            if version != 2 {
                gate.wait();
            }
        }
        drop(written);
        assert_eq!(all.iter().collect::<Vec<_>>(), [1, 3]);
    }
}
