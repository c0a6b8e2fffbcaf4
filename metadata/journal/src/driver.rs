//! Writes waiting changes to the disk, one group at a time, and then tells the callers. The work is done by a thread,
//! or by the callers themselves.
//!
//! [`Front`] has the state that callers and readers use, and [`Back`] the state that only the writing side uses. To
//! lock both, lock the back first.

use cairn_world::{Disk, DiskFile, DiskLock, SHORTAGE_PAUSE, ignore_poison, lock};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::watch;

use super::index::Index;
use super::log::JournalUsage;
use super::settings::SEAL_AFTER_IN_SERIES;
use super::writer::{Pending, Writer, Written};
use super::{Driver, JournalError, JournalSettings, LogPosition};

/// The state that callers and readers use.
pub(super) struct Front {
    pub(super) index: Index,
    pub(super) queue: VecDeque<Pending>,
    pub(super) files: BTreeMap<u32, Arc<dyn DiskFile>>,
    pub(super) failed: Option<JournalError>,
    pub(super) closing: bool,
    /// Whether the thread sleeps and was not woken yet. Each wake-up is a system call, so one is enough.
    pub(super) asleep: bool,
    pub(super) usage: JournalUsage,
    /// Whether the newest committed position is durable.
    pub(super) committed_written: bool,
    /// Whether changes have left the queue, and are not durable yet.
    pub(super) is_writing: bool,
    /// Free segment files are removed only if there are more files than this.
    pub(super) files_kept: usize,
    /// The bytes that the member stores besides its log.
    pub(super) state_len: u64,
}

/// The state that only the writing side uses.
pub(super) struct Back {
    pub(super) writer: Writer,
    pub(super) staged: VecDeque<Pending>,
    pub(super) sealed: bool,
    pub(super) lock: Option<Box<dyn DiskLock>>,
}

/// After a panic of a thread the data behind the locks is still consistent. `Front::failed` says whether the journal
/// can be used.
pub(super) struct Shared {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) settings: JournalSettings,
    pub(super) front: Mutex<Front>,
    pub(super) wake: Condvar,
    pub(super) back: Mutex<Back>,
    pub(super) groups: watch::Sender<u64>,
}

impl Shared {
    /// Writes one group if any change waits. Returns whether it did.
    pub(super) fn step(&self, back: &mut Back) -> bool {
        let failed = {
            let mut front = lock(&self.front);
            back.staged.append(&mut front.queue);
            front.is_writing = !back.staged.is_empty();
            front.failed.clone()
        };
        if back.staged.is_empty() {
            return false;
        }
        if let Some(error) = failed.or_else(|| self.wait_for_room(back).err()) {
            self.fail(back, error);
            return false;
        }
        self.write(back)
    }

    /// Waits until there is room for the next change, or the journal is closed. Only a thread of its own can wait.
    fn wait_for_room(&self, back: &mut Back) -> Result<(), JournalError> {
        let has_thread = self.settings.driver == Driver::Thread;
        let Some(next) = back.staged.front().filter(|_| has_thread) else {
            return Ok(());
        };
        if back.writer.make_room(next)? {
            return Ok(());
        }
        tracing::error!(
            "the journal cannot grow, so all changes wait for free space or a free file descriptor"
        );
        while !lock(&self.front).closing && !back.writer.make_room(next)? {
            std::thread::sleep(SHORTAGE_PAUSE);
        }
        Ok(())
    }

    pub(super) fn write(&self, back: &mut Back) -> bool {
        let committed = lock(&self.front).index.pointers.committed;
        back.sealed = false;
        let mut written = Written::default();
        match back
            .writer
            .write_group(&mut back.staged, committed, &mut written)
        {
            Ok(()) => {
                self.publish(&back.writer, written, committed);
                self.remove_retired(back);
                self.prepare(back);
                true
            }
            Err(error) => {
                self.fail(back, error.clone());
                for done in written.done {
                    done(Err(error.clone()));
                }
                false
            }
        }
    }

    fn publish(&self, writer: &Writer, written: Written, committed: Option<LogPosition>) {
        {
            let mut front = lock(&self.front);
            for (index, serial, location) in written.entries {
                front.index.written(index, serial, location);
            }
            front.index.evict();
            front.committed_written =
                written.committed == committed && front.index.pointers.committed == committed;
            front.usage.groups += 1;
            if front.files.len() != writer.segments.count() {
                front.files = files(writer);
            }
        }
        self.note_usage(writer);
        self.groups.send_modify(|groups| *groups += 1);
        for done in written.done {
            done(Ok(()));
        }
    }

    pub(super) fn note_usage(&self, writer: &Writer) {
        let usage = &mut lock(&self.front).usage;
        usage.segments = writer.segments.count();
        usage.len = writer.segments.total_len();
        let live = || writer.segments.live(writer.durable_oldest);
        usage.live = live().count();
        usage.live_len = live().map(|segment| segment.len).sum();
        usage.short_of_space = writer.short_of_space;
    }

    /// Stops the journal after an error. No change is acknowledged any more.
    fn fail(&self, back: &mut Back, error: JournalError) {
        let mut waiting: VecDeque<Pending> = std::mem::take(&mut back.staged);
        {
            let mut front = lock(&self.front);
            waiting.append(&mut front.queue);
            if front.failed.is_none() {
                front.failed = Some(error.clone());
            }
        }
        self.groups.send_modify(|_| ());
        for done in waiting.into_iter().filter_map(|pending| pending.done) {
            done(Err(error.clone()));
        }
    }

    /// Removes the files that were replaced by new ones, as soon as nothing in them is needed.
    fn remove_retired(&self, back: &mut Back) {
        match back.writer.remove_retired() {
            Ok(false) => {}
            Ok(true) => {
                // A new file may get the number of a removed one.
                lock(&self.front).files = files(&back.writer);
                self.note_usage(&back.writer);
            }
            Err(error) => self.fail(back, error),
        }
    }

    pub(super) fn seal(&self, back: &mut Back) {
        if back.sealed || lock(&self.front).failed.is_some() {
            return;
        }
        match back.writer.seal() {
            Ok(()) => back.sealed = true,
            Err(error) => self.fail(back, error),
        }
    }

    /// Prepares the next segment between two groups. On a full disk this is tried again only while the journal is idle.
    fn prepare(&self, back: &mut Back) {
        let writer = &mut back.writer;
        if writer.short_of_space {
            return;
        }
        let count = writer.segments.count();
        // The reserve for an older state can wait for an idle moment.
        match writer.prepare().and_then(|_| writer.grow_reserve(0)) {
            // Otherwise the removal of a short file could hide the new one from a comparison of the counts.
            Ok(_) if writer.segments.count() != count => lock(&self.front).files = files(writer),
            Ok(_) => {}
            Err(error) => self.fail(back, error),
        }
    }

    /// Does a part of the work for idle moments. Returns whether there is more.
    pub(super) fn tidy(&self, back: &mut Back) -> bool {
        if lock(&self.front).failed.is_some() {
            return false;
        }
        let front = lock(&self.front);
        let (files_kept, state_len) = (front.files_kept, front.state_len);
        drop(front);
        let more = match back.writer.tidy(files_kept, state_len) {
            Ok(more) => more,
            Err(error) => {
                self.fail(back, error);
                return false;
            }
        };
        let mut front = lock(&self.front);
        if front.files.len() != back.writer.segments.count() {
            front.files = files(&back.writer);
        }
        drop(front);
        self.note_usage(&back.writer);
        more
    }

    fn run(&self) {
        let mut seal_after = self.settings.seal_after;
        loop {
            {
                let mut back = lock(&self.back);
                while self.step(&mut back) {}
            }
            match self.wait(seal_after) {
                Next::Work => {}
                Next::Quiet => {
                    let mut back = lock(&self.back);
                    self.seal(&mut back);
                    while self.tidy(&mut back) && !self.is_wanted() {}
                    drop(back);
                    seal_after = self.settings.seal_after;
                    if self.is_wanted_within(SEAL_AFTER_IN_SERIES) {
                        seal_after = seal_after.max(SEAL_AFTER_IN_SERIES);
                    }
                }
                Next::Stop => return,
            }
        }
    }

    fn is_wanted(&self) -> bool {
        let front = lock(&self.front);
        front.closing || !front.queue.is_empty()
    }

    /// Sleeps until there is work, but no longer than `limit`. Returns whether there is work.
    fn is_wanted_within(&self, limit: Duration) -> bool {
        let mut front = lock(&self.front);
        front.asleep = true;
        let is_idle = |front: &mut Front| !front.closing && front.queue.is_empty();
        let (mut front, timeout) =
            ignore_poison(self.wake.wait_timeout_while(front, limit, is_idle));
        front.asleep = false;
        !timeout.timed_out()
    }

    fn wait(&self, seal_after: Duration) -> Next {
        // The back must not be locked while the front is.
        let sealed = lock(&self.back).sealed;
        let mut front = lock(&self.front);
        loop {
            if front.closing {
                return Next::Stop;
            }
            if !front.queue.is_empty() {
                return Next::Work;
            }
            let limit = if sealed || front.failed.is_some() {
                Duration::from_secs(3_600)
            } else {
                seal_after
            };
            front.asleep = true;
            let (guard, timeout) = ignore_poison(self.wake.wait_timeout(front, limit));
            front = guard;
            front.asleep = false;
            if timeout.timed_out() && !sealed && front.queue.is_empty() && !front.closing {
                return Next::Quiet;
            }
        }
    }
}

enum Next {
    Work,
    Quiet,
    Stop,
}

pub(super) fn files(writer: &Writer) -> BTreeMap<u32, Arc<dyn DiskFile>> {
    writer
        .segments
        .iter()
        .map(|(number, segment)| (number, segment.file.clone()))
        .collect()
}

pub(super) fn spawn(shared: &Arc<Shared>) -> Result<JoinHandle<()>, JournalError> {
    let shared = shared.clone();
    std::thread::Builder::new()
        .name("cairn-journal".to_owned())
        .spawn(move || shared.run())
        .map_err(|error| JournalError::failed("start the thread of the journal", &error))
}
