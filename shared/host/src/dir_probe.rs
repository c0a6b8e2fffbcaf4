//! Keeps a directory that hangs from blocking the start.
//!
//! A call to a hung file system cannot be interrupted. So the first calls to each directory are made on a thread of its
//! own, which the start can leave behind. These calls change nothing that matters if they continue later. The calls that
//! follow go through [`call`].

mod watch;
mod watched_disk;

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use cairn_world::lock;
use rustix::fs::{Mode, OFlags};

pub use watch::{StartWatch, call, repeat_without_hung};
pub use watched_disk::open_disk;

/// Why a directory that hangs is left out.
pub const HUNG: &str = "its file system does not respond";
/// The waits are counted in steps, so that a pause of the whole machine does not use them up.
const STEP: Duration = Duration::from_millis(100);
/// The steps after which the log says what the start waits for.
const STEPS_UNTIL_TOLD: u32 = 30;
/// The steps without any answer after which the start may go on. A sleeping hard disk wakes up within 20 seconds.
const STEPS_MAX: u32 = 200;

/// The directories that the start has left behind. The thread that waits for one has the other end of its `Weak`.
static LEFT_BEHIND: Mutex<BTreeMap<PathBuf, Weak<()>>> = Mutex::new(BTreeMap::new());

/// Whether a directory that the start can do without responds. It is waited for only once.
pub fn responds(dir: &Path) -> bool {
    watch::add_optional(dir);
    !is_hung(dir) && on_each(&[dir.to_path_buf()], probe, |_| true) == [Some(())]
}

/// Finds the directories that have begun to hang during a long step of the start, for [`is_hung`].
pub fn recheck(dirs: &[PathBuf]) {
    if dirs.len() > 1 {
        on_each_responding(dirs, probe);
    }
}

/// Runs `work` for the directories that are not known to hang, and waits until it has ended for at least one of them.
pub fn on_each_responding(dirs: &[PathBuf], work: impl Fn(&Path) + Clone + Send + 'static) {
    let dirs: Vec<PathBuf> = dirs.iter().filter(|dir| !is_hung(dir)).cloned().collect();
    on_each(&dirs, work, |answers| answers.contains(&Some(())));
}

/// Whether a call that the start has given up on still waits for this directory. This does no I/O.
pub fn is_hung(dir: &Path) -> bool {
    let all = lock(&LEFT_BEHIND);
    all.get(&absolute(dir))
        .is_some_and(|thread| thread.strong_count() > 0)
}

fn absolute(dir: &Path) -> PathBuf {
    std::path::absolute(dir).unwrap_or_else(|_| dir.to_path_buf())
}

/// Reads and writes a directory. Errors are answers too, and are reported by the code that uses the directory.
pub fn probe(dir: &Path) {
    let _ = std::fs::read_dir(dir).map(|mut entries| entries.next());
    let _ = write(dir);
}

/// Writes and syncs a file without a name.
pub fn write(dir: &Path) -> io::Result<()> {
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    let mut file = match rustix::fs::open(dir, flags, Mode::RUSR | Mode::WUSR) {
        Ok(file) => File::from(file),
        // Network file systems have no such files. With this name, a leftover does not keep a directory from being empty.
        Err(_) => {
            let path = dir.join("._cairn-probe");
            let file = OpenOptions::new().append(true).create(true).open(&path)?;
            let _ = std::fs::remove_file(&path);
            file
        }
    };
    file.write_all(&[1; 4_096])?;
    file.sync_data()
}

/// Runs `work` for all directories at the same time. Gives up on those that do not answer once `may_go_on` accepts the
/// answers of the others.
pub fn on_each<T: Send + 'static>(
    dirs: &[PathBuf],
    work: impl Fn(&Path) -> T + Clone + Send + 'static,
    may_go_on: impl Fn(&[Option<T>]) -> bool,
) -> Vec<Option<T>> {
    on_each_in_steps(dirs, STEP, work, may_go_on)
}

/// Runs `work` for all directories at the same time, and waits for all of them. The results are in the order of `dirs`.
pub fn on_all<T: Send>(dirs: &[PathBuf], work: impl Fn(&Path) -> T + Sync) -> Vec<T> {
    let work = &work;
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for dir in dirs {
            let thread = std::thread::Builder::new().name("cairn-probe".to_owned());
            threads.push((dir, thread.spawn_scoped(scope, move || work(dir))));
        }
        let results = threads.into_iter().map(|(dir, thread)| match thread {
            Ok(thread) => thread
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(_no_thread) => work(dir),
        });
        results.collect()
    })
}

fn on_each_in_steps<T: Send + 'static>(
    dirs: &[PathBuf],
    step: Duration,
    work: impl Fn(&Path) -> T + Clone + Send + 'static,
    may_go_on: impl Fn(&[Option<T>]) -> bool,
) -> Vec<Option<T>> {
    let (sender, receiver) = channel();
    let mut threads = Vec::new();
    for (place, dir) in dirs.iter().enumerate() {
        let (alive, dir, work, sender) = (Arc::new(()), dir.clone(), work.clone(), sender.clone());
        threads.push(Arc::downgrade(&alive));
        let run = move || {
            let _gone = sender.send((place, work(&dir)));
            drop(alive);
        };
        let thread = std::thread::Builder::new().name("cairn-probe".to_owned());
        if thread.spawn(run.clone()).is_err() {
            run();
        }
    }
    drop(sender);
    let mut answers: Vec<Option<T>> = dirs.iter().map(|_| None).collect();
    let mut steps = 0;
    while steps < STEPS_MAX || !may_go_on(&answers) {
        match receiver.recv_timeout(step) {
            Ok((place, answer)) => {
                if let Some(slot) = answers.get_mut(place) {
                    *slot = Some(answer);
                }
                steps = 0;
            }
            Err(RecvTimeoutError::Timeout) => steps = steps.saturating_add(1),
            Err(RecvTimeoutError::Disconnected) => break,
        }
        if steps == STEPS_UNTIL_TOLD {
            for (dir, _) in dirs
                .iter()
                .zip(&answers)
                .filter(|(_, answer)| answer.is_none())
            {
                tracing::warn!(dir = %dir.display(), "the start waits for this directory: {HUNG}");
            }
        }
    }
    for ((dir, thread), answer) in dirs.iter().zip(threads).zip(&answers) {
        if answer.is_none() {
            lock(&LEFT_BEHIND).insert(absolute(dir), thread);
        }
    }
    answers
}

/// Runs `work`, which only reads and whose result the caller can do without. Returns `None` if it hangs.
pub fn unless_hung<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (sender, receiver) = channel();
    let thread = std::thread::Builder::new().name("cairn-probe".to_owned());
    thread.spawn(move || drop(sender.send(work()))).ok()?;
    (0..STEPS_UNTIL_TOLD).find_map(|_| receiver.recv_timeout(STEP).ok())
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn a_directory_that_hangs_is_left_behind_until_it_answers() {
        let dirs = ["/probed/healthy", "/probed/hung"].map(PathBuf::from);
        let thaw = Arc::new(Barrier::new(2));
        let frozen = Arc::clone(&thaw);
        let work = move |dir: &Path| dir.ends_with("hung").then(|| frozen.wait()).is_none();
        let step = Duration::from_micros(100);
        let answers = on_each_in_steps(&dirs, step, work, |answers| answers[0].is_some());
        assert_eq!(answers, [Some(true), None]);
        assert_eq!(dirs.each_ref().map(|dir| is_hung(dir)), [false, true]);
        let (sender, used) = channel();
        on_each_responding(&dirs, move |dir| sender.send(dir.to_path_buf()).unwrap());
        assert_eq!(used.try_iter().collect::<Vec<_>>(), dirs[..1]);
        thaw.wait();
        while is_hung(&dirs[1]) {
            std::thread::sleep(step);
        }
    }

    #[test]
    fn all_directories_are_worked_on_at_the_same_time_and_keep_their_order() {
        let dirs = ["/c", "/a", "/b"].map(PathBuf::from);
        let all_begun = Barrier::new(dirs.len());
        let results = on_all(&dirs, |dir| {
            all_begun.wait();
            dir.to_path_buf()
        });
        assert_eq!(results, dirs);
    }
}
