//! The handle of a journal.
//!
//! A change is visible to readers when the call returns, and durable when `done` is called. Changes become durable in
//! the order of the calls.

use cairn_model::planted::{Bug, planted};
use cairn_world::{Disk, Entropy, lock};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;
use tokio::sync::watch;

use super::driver::{self, Back, Front, Shared};
use super::format::Record;
use super::writer::Pending;
use super::{Driver, JournalError, JournalSettings, LogEntry, LogPosition, Vote, opening};

/// Called once a change is durable or has failed. It runs on the journal's thread and must not block.
pub type Done = Box<dyn FnOnce(Result<(), JournalError>) + Send>;

/// The vote, the pointers and the ends of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalState {
    /// The vote of this member.
    pub vote: Option<Vote>,
    /// The last committed entry that was recorded.
    pub committed: Option<LogPosition>,
    /// The last entry that was purged.
    pub purged: Option<LogPosition>,
    /// The index of the first entry.
    pub first_index: Option<u64>,
    /// The last entry, or the last purged one if the log is empty.
    pub last: Option<LogPosition>,
    /// The number of entries.
    pub entries: usize,
}

/// The space that the journal uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalUsage {
    /// The number of segment files.
    pub segments: usize,
    /// The number of segment files with a part of the log.
    pub live: usize,
    /// The bytes of all segment files.
    pub len: u64,
    /// The bytes of the segment files with a part of the log.
    pub live_len: u64,
    /// Whether the disk is too full for another segment. Purging the log helps.
    pub short_of_space: bool,
    /// The number of groups that were written since the journal was opened.
    pub groups: u64,
}

/// An open journal. Clones share it. When the last one is dropped, the journal stops without a seal.
#[derive(Clone)]
pub struct Journal {
    pub(super) shared: Arc<Shared>,
    thread: Arc<Thread>,
}

struct Thread {
    shared: Arc<Shared>,
    handle: Mutex<Option<JoinHandle<()>>>,
}

impl Thread {
    fn stop(&self) {
        lock(&self.shared.front).closing = true;
        self.shared.wake.notify_all();
        if let Some(handle) = lock(&self.handle).take()
            && handle.thread().id() != std::thread::current().id()
        {
            let _ = handle.join();
        }
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.stop();
    }
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Journal")
            .field("state", &self.state())
            .finish_non_exhaustive()
    }
}

impl Journal {
    /// Opens the journal, or creates a new one.
    ///
    /// # Errors
    /// See [`JournalError`].
    pub fn open(
        disk: Arc<dyn Disk>,
        settings: JournalSettings,
        entropy: &dyn Entropy,
    ) -> Result<Self, JournalError> {
        if let Some(fault) = settings.fault() {
            return Err(JournalError::Settings(fault));
        }
        let failed = |error: std::io::Error| JournalError::failed("open the journal", &error);
        let held = opening::lock(disk.as_ref(), &settings)?;
        let (mut writer, index) = opening::open_or_create(disk.clone(), &settings, entropy)?;
        writer.segments.fill().map_err(failed)?;
        let front = Front {
            index,
            queue: VecDeque::new(),
            files: driver::files(&writer),
            failed: None,
            closing: false,
            asleep: false,
            usage: JournalUsage::default(),
            committed_written: true,
            is_writing: false,
            files_kept: settings.segments_kept,
            state_len: 0,
        };
        let back = Back {
            writer,
            staged: VecDeque::new(),
            sealed: false,
            lock: Some(held),
        };
        let shared = Arc::new(Shared {
            disk,
            settings,
            front: Mutex::new(front),
            wake: Condvar::new(),
            back: Mutex::new(back),
            groups: watch::Sender::new(0),
        });
        shared.note_usage(&lock(&shared.back).writer);
        let handle = match shared.settings.driver {
            Driver::Inline => None,
            Driver::Thread => Some(driver::spawn(&shared)?),
        };
        let thread = Thread {
            shared: shared.clone(),
            handle: Mutex::new(handle),
        };
        Ok(Self {
            shared,
            thread: Arc::new(thread),
        })
    }

    /// Appends entries, which must follow the last one.
    ///
    /// # Errors
    /// [`JournalError::TooLong`] and [`JournalError::Gap`], or the error that has stopped the journal. `done` is not
    /// called then, and nothing is written.
    pub fn append(&self, entries: Vec<LogEntry>, done: Done) -> Result<(), JournalError> {
        let max = self.shared.settings.entry_len_max;
        if let Some(entry) = entries.iter().find(|entry| entry.payload.len() > max) {
            return Err(JournalError::TooLong {
                len: entry.payload.len(),
            });
        }
        for (entry, next) in entries.iter().zip(entries.iter().skip(1)) {
            let expected = entry.position.index.saturating_add(1);
            if next.position.index != expected {
                return Err(JournalError::Gap {
                    expected,
                    found: next.position.index,
                });
            }
        }
        self.submit(|front| {
            let count = entries.len();
            let mut done = Some(done);
            if count == 0 {
                // An empty append changes nothing, but `done` must not be called before the earlier changes are
                // durable.
                let keep = front.index.last().map(|last| last.index);
                front.queue.push_back(Pending {
                    record: Record::Truncate(keep),
                    serial: 0,
                    done,
                });
                return Ok(());
            }
            for (at, entry) in entries.into_iter().enumerate() {
                let record = Record::Entry(entry.position, entry.payload.clone());
                let serial = front.index.push(entry)?;
                let done = if at + 1 == count { done.take() } else { None };
                front.queue.push_back(Pending {
                    record,
                    serial,
                    done,
                });
            }
            Ok(())
        })
    }

    /// Saves the vote. `done` is called after it is synced.
    ///
    /// # Errors
    /// The error that has stopped the journal.
    pub fn save_vote(&self, vote: Vote, done: Done) -> Result<(), JournalError> {
        if planted(Bug::VoteNotSynced) {
            self.save_vote_unsynced(vote, done)
        } else {
            self.save_vote_synced(vote, done)
        }
    }

    fn save_vote_synced(&self, vote: Vote, done: Done) -> Result<(), JournalError> {
        self.submit(|front| {
            front.index.pointers.vote = Some(vote);
            let record = Record::Vote(vote);
            front.queue.push_back(Pending {
                record,
                serial: 0,
                done: Some(done),
            });
            Ok(())
        })
    }

    /// The planted bug: acknowledges the vote at once, though it is only written with the next group.
    fn save_vote_unsynced(&self, vote: Vote, done: Done) -> Result<(), JournalError> {
        let mut front = self.usable()?;
        front.index.pointers.vote = Some(vote);
        front.queue.push_back(Pending {
            record: Record::Vote(vote),
            serial: 0,
            done: None,
        });
        drop(front);
        done(Ok(()));
        Ok(())
    }

    /// Removes the entries above `keep`, or all entries if it is `None`.
    ///
    /// # Errors
    /// The error that has stopped the journal.
    pub fn truncate(&self, keep: Option<u64>, done: Done) -> Result<(), JournalError> {
        self.submit(|front| {
            front.index.truncate(keep);
            let record = Record::Truncate(keep);
            front.queue.push_back(Pending {
                record,
                serial: 0,
                done: Some(done),
            });
            Ok(())
        })
    }

    /// Removes the entries up to `upto`. If a snapshot replaces the log, `upto` may be beyond the last entry.
    ///
    /// # Errors
    /// The error that has stopped the journal.
    pub fn purge(&self, upto: LogPosition, done: Done) -> Result<(), JournalError> {
        self.submit(|front| {
            front.index.purge(upto);
            let record = Record::Purged(upto);
            front.queue.push_back(Pending {
                record,
                serial: 0,
                done: Some(done),
            });
            Ok(())
        })
    }

    /// Records the last committed entry. It is written to the disk with the next group.
    ///
    /// # Errors
    /// The error that has stopped the journal.
    pub fn set_committed(&self, committed: LogPosition) -> Result<(), JournalError> {
        let mut front = self.usable()?;
        if front.index.pointers.committed < Some(committed) {
            front.index.pointers.committed = Some(committed);
            front.committed_written = false;
        }
        Ok(())
    }

    /// The current state of the log.
    #[must_use]
    pub fn state(&self) -> JournalState {
        let front = lock(&self.shared.front);
        let pointers = front.index.pointers;
        JournalState {
            vote: pointers.vote,
            committed: pointers.committed,
            purged: pointers.purged,
            first_index: front.index.first_index(),
            last: front.index.last(),
            entries: front.index.len(),
        }
    }

    /// The member that the journal belongs to.
    #[must_use]
    pub fn node_id(&self) -> u64 {
        self.shared.settings.node_id
    }

    /// The space that the journal uses.
    #[must_use]
    pub fn usage(&self) -> JournalUsage {
        lock(&self.shared.front).usage
    }

    /// Replaces [`JournalSettings::segments_kept`]. Surplus files are removed after the next change.
    pub fn keep_files(&self, count: usize) {
        lock(&self.shared.front).files_kept = count;
    }

    /// Makes the journal reserve space for deleting a state of `len` bytes, after the next change.
    pub fn reserve_for(&self, len: u64) {
        lock(&self.shared.front).state_len = len;
    }

    /// Whether changes wait for the disk.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        let front = lock(&self.shared.front);
        front.is_writing || !front.queue.is_empty()
    }

    /// Frees the memory of a closed journal whose handle lives on. Its entries count as purged afterwards.
    pub fn forget_entries(&self) {
        lock(&self.shared.front).index.forget();
    }

    /// The error that has stopped the journal.
    #[must_use]
    pub fn failure(&self) -> Option<JournalError> {
        lock(&self.shared.front).failed.clone()
    }

    /// The position of the entry at `index`.
    #[must_use]
    pub fn position(&self, index: u64) -> Option<LogPosition> {
        lock(&self.shared.front).index.position(index)
    }

    /// Whether the entry at `index` is durable or purged.
    #[must_use]
    pub fn is_durable(&self, index: u64) -> bool {
        let front = lock(&self.shared.front);
        front
            .index
            .pointers
            .purged
            .is_some_and(|purged| index <= purged.index)
            || front.index.is_durable(index)
    }

    /// Waits until the entry at `index` is durable. The entry must have been appended.
    ///
    /// # Errors
    /// The error that has stopped the journal.
    pub async fn wait_durable(&self, index: u64) -> Result<(), JournalError> {
        let mut groups = self.shared.groups.subscribe();
        loop {
            groups.borrow_and_update();
            if self.is_durable(index) {
                return Ok(());
            }
            drop(self.usable()?);
            if groups.changed().await.is_err() {
                return Err(JournalError::Closed);
            }
        }
    }

    /// Makes all changes durable, seals the journal and releases its lock.
    ///
    /// # Errors
    /// The error that has stopped the journal.
    pub fn close(&self) -> Result<(), JournalError> {
        self.thread.stop();
        let mut back = lock(&self.shared.back);
        while self.shared.step(&mut back) {}
        let unwritten = {
            let front = lock(&self.shared.front);
            if let Some(error) = &front.failed {
                return Err(error.clone());
            }
            !front.committed_written
        };
        if unwritten {
            self.shared.write(&mut back);
        }
        self.shared.seal(&mut back);
        back.lock = None;
        let mut front = lock(&self.shared.front);
        match front.failed.replace(JournalError::Closed) {
            Some(error) => {
                front.failed = Some(error.clone());
                Err(error)
            }
            None => Ok(()),
        }
    }

    pub(super) fn usable(&self) -> Result<MutexGuard<'_, Front>, JournalError> {
        let front = lock(&self.shared.front);
        match &front.failed {
            Some(error) => Err(error.clone()),
            None if front.closing => Err(JournalError::Closed),
            None => Ok(front),
        }
    }

    fn submit(
        &self,
        change: impl FnOnce(&mut Front) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        let asleep = {
            let mut front = self.usable()?;
            change(&mut front)?;
            std::mem::take(&mut front.asleep)
        };
        match self.shared.settings.driver {
            Driver::Thread if !asleep => {}
            Driver::Thread => self.shared.wake.notify_one(),
            Driver::Inline => {
                let mut back = lock(&self.shared.back);
                while self.shared.step(&mut back) {}
                self.shared.tidy(&mut back);
            }
        }
        Ok(())
    }
}
