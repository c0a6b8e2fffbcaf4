//! Turns a disk that begins to hang during a start into a disk that has failed.
//!
//! While a [`StartWatch`] exists, each [`call`] runs on a thread that the start can leave behind. If the directory hangs, that
//! call and all later calls to the directory return an I/O error. The abandoned thread can change only the hung directory.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};

use cairn_world::{Errno, ErrorMessage, lock};

use super::{HUNG, LEFT_BEHIND, STEP, STEPS_UNTIL_TOLD, absolute, is_hung, recheck, responds};
use crate::Fatal;

static WATCHED: Mutex<Option<WatchedDirs>> = Mutex::new(None);

struct WatchedDirs {
    /// The start needs at least one of these directories.
    data: Vec<PathBuf>,
    /// The directories that the start can do without.
    optional: Vec<PathBuf>,
    /// Keeps abandoned directories hung until the start ends, so that no step sees a directory come back halfway.
    abandoned: Vec<Arc<()>>,
}

/// Watches the calls of a start until it is dropped.
#[derive(Debug)]
pub struct StartWatch(());

impl StartWatch {
    /// Watches the data directories, and each other directory that is tested with [`responds`] from now on.
    pub fn begin(data: &[PathBuf]) -> Self {
        let data: Vec<PathBuf> = data.iter().map(|dir| absolute(dir)).collect();
        *lock(&WATCHED) = Some(WatchedDirs {
            optional: data.iter().filter(|_| data.len() > 1).cloned().collect(),
            data,
            abandoned: Vec::new(),
        });
        Self(())
    }
}

impl Drop for StartWatch {
    fn drop(&mut self) {
        *lock(&WATCHED) = None;
    }
}

pub(super) fn add_optional(dir: &Path) {
    let dir = absolute(dir);
    if let Some(watched) = lock(&WATCHED).as_mut()
        && !watched.data.contains(&dir)
        && !watched.optional.contains(&dir)
    {
        watched.optional.push(dir);
    }
}

/// The watched directory that contains `path`, and the data directories.
pub(super) fn watched_dir(path: &Path) -> Option<(PathBuf, Vec<PathBuf>)> {
    let watched = lock(&WATCHED);
    let (watched, path) = (watched.as_ref()?, absolute(path));
    let is_optional = |dir: &&Path| watched.optional.iter().any(|one| one == dir);
    let dir = path.ancestors().find(is_optional)?;
    Some((dir.to_path_buf(), watched.data.clone()))
}

/// Runs `work`, which uses only the directory that contains `path`. It may take any time while that directory responds.
pub fn call<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let Some((dir, data)) = watched_dir(path) else {
        return work(path);
    };
    if is_hung(&dir) {
        return Err(hung_error());
    }
    // The thread gets the work only once it runs, so that the caller can do the work if no thread starts.
    let (jobs, job) = channel::<Box<dyn FnOnce() + Send>>();
    let thread = std::thread::Builder::new().name("cairn-probe".to_owned());
    if thread.spawn(move || job.recv().map(|run| run())).is_err() {
        return work(path);
    }
    let ((sender, outcome), alive) = (channel(), Arc::new(()));
    let (owned, until_done) = (path.to_path_buf(), Arc::clone(&alive));
    let _gone = jobs.send(Box::new(move || {
        drop((sender.send(work(&owned)), until_done));
    }));
    loop {
        match outcome.recv_timeout(STEP * STEPS_UNTIL_TOLD) {
            Ok(done) => return done,
            Err(RecvTimeoutError::Timeout) => recheck(&data),
            Err(error @ RecvTimeoutError::Disconnected) => return Err(io::Error::other(error)),
        }
        if is_hung(&dir) || !data.contains(&dir) && !responds(&dir) {
            tracing::error!(dir = %dir.display(), error = HUNG, "going on without this directory");
            lock(&LEFT_BEHIND).insert(dir, Arc::downgrade(&alive));
            if let Some(watched) = lock(&WATCHED).as_mut() {
                watched.abandoned.push(alive);
            }
            return Err(hung_error());
        }
    }
}

fn hung_error() -> io::Error {
    let cause = io::Error::from(Errno::IO);
    io::Error::other(ErrorMessage::caused_by(&cause, HUNG.to_owned()))
}

/// Repeats a step of the start if it has failed after another directory was found to hang.
pub async fn repeat_without_hung<T>(
    mut step: impl AsyncFnMut() -> Result<T, Fatal>,
) -> Result<T, Fatal> {
    let hung_count = || lock(&LEFT_BEHIND).len();
    loop {
        let before = hung_count();
        match step().await {
            Err(error) if hung_count() > before => {
                tracing::warn!(%error, "repeating this step of the start without the directory that hangs");
            }
            done => return done,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::task::{Context, Poll, Waker};
    use std::time::Duration;

    use cairn_world::{Access, OpenMode, errno_of};

    use super::super::{on_each_in_steps, open_disk};
    use super::*;
    use crate::files;

    /// Makes a call that blocks until `thaw`, and whose directory then fails its probe.
    fn hang(dir: &Path, thaw: Arc<Barrier>) -> io::Result<()> {
        call(dir, move |dir| {
            let frozen = Arc::clone(&thaw);
            let probe = move |_: &Path| frozen.wait().is_leader();
            on_each_in_steps(&[dir.to_path_buf()], Duration::ZERO, probe, |_| true);
            thaw.wait();
            Ok(())
        })
    }

    #[test]
    fn a_start_goes_on_without_a_directory_that_begins_to_hang() {
        let homes = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let dirs = homes.each_ref().map(|home| home.path().to_path_buf());
        let watch = StartWatch::begin(&dirs);
        let [on_healthy, on_hung] = dirs.each_ref().map(|dir| {
            let disk = open_disk(dir).unwrap();
            disk.open("log", OpenMode::CreateNew, Access::Buffered)
                .unwrap()
        });
        let note = dirs[1].join("note");
        files::replace(&note, b"text", files::OPEN).unwrap();
        let (thaw, mut attempts) = (Arc::new(Barrier::new(3)), 0);
        let step = async || {
            attempts += 1;
            if !is_hung(&dirs[1]) {
                hang(&dirs[1], Arc::clone(&thaw)).map_err(|error| Fatal::new("step", error))?;
            }
            Ok(())
        };
        let mut context = Context::from_waker(Waker::noop());
        let outcome = std::pin::pin!(repeat_without_hung(step)).poll(&mut context);
        assert!(matches!(outcome, Poll::Ready(Ok(()))));
        assert_eq!(attempts, 2);

        // The directory stays failed for this start, even if its disk recovers.
        thaw.wait();
        let error = on_hung.write_at(b"late", 0).unwrap_err();
        assert_eq!(errno_of(&error), Some(Errno::IO));
        assert!(files::replace(&note, b"", files::OPEN).is_err());
        assert!(files::read_text(&note).is_err() && crate::text::read(&note).is_err());
        files::replace(&dirs[0].join("note"), b"", files::OPEN).unwrap();
        on_healthy.write_at(b"entry", 1).unwrap();
        let mut read = [9; 8];
        assert_eq!(on_healthy.read_at(&mut read, 0).unwrap(), 6);
        assert_eq!(read, *b"\0entry\x09\x09");

        drop(watch);
        assert_eq!(files::read_text(&note).unwrap(), "text");
    }
}
