//! Verifies the tables of the store and of its checkpoints, and repairs them from each other. A table can stay for years
//! without being read, and damage must be found while another copy is good. One segment of the journal is verified with
//! each table. After damage there, a snapshot takes the place of the log.
//!
//! The position is stored only shortly after the log has grown, because an idle store must not write.

use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_store::TableSum;
use cairn_world::{Clock, Disk, is_shortage};

use super::host::{RaftHost, WeakHost};
use super::settings::HOUSEKEEPING_EVERY;
use super::stores::Stores;
use crate::journal::JournalError;
use crate::journal::two_slot::TwoSlot;

/// The file with the last table that was verified. Tables are visited in the order of their sums.
const POSITION: &str = "scrubbed-table";
const KIND: &[u8] = b"cairn scrubbed table 1";
/// The time for all tables.
const PERIOD: Duration = Duration::from_secs(24 * 3_600);
/// The shortest pause before a table. A pass over a large store takes longer than the period.
const PAUSE_MIN: Duration = Duration::from_secs(20);
/// The longest pause, because a small store can grow meanwhile.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

/// How many rounds of the housekeeper the removal of a damaged segment may take. The next scrub tries again.
const REPLACE_ROUNDS: usize = 120;

/// Runs until the host stops.
pub(super) async fn run(host: WeakHost, clock: Arc<dyn Clock>) {
    let mut pause = PAUSE_MIN;
    let mut due = clock.monotonic() + pause;
    let mut unsaved = None;
    let mut seen_index = None;
    let mut lap = 0;
    loop {
        clock
            .sleep(due.saturating_sub(clock.monotonic()).min(PAUSE_MIN))
            .await;
        let Some(host) = host.get().filter(|host| !host.is_stopped()) else {
            return;
        };
        if clock.monotonic() >= due {
            if let Err(error) = host.scrub_journal_after(&mut lap).await
                && !is_shortage(&error)
                && !host.is_stopped()
            {
                tracing::error!(%error, "the journal could not be verified or repaired");
            }
            match host.scrub_table_after(&mut unsaved).await {
                Ok(tables) => {
                    pause = PERIOD
                        .div_f64(tables.max(1) as f64)
                        .clamp(PAUSE_MIN, PAUSE_MAX)
                }
                Err(error) if is_shortage(&error) => {}
                Err(error) => {
                    tracing::error!(%error, "a table of the metadata could not be verified or repaired")
                }
            }
            due = clock.monotonic() + pause;
        }
        let index = Some(host.metrics().last_index);
        if index != seen_index
            && let Some(position) = unsaved
        {
            match host.save_scrub_position(position).await {
                Ok(()) => unsaved = None,
                Err(error) if is_shortage(&error) => {}
                Err(error) => {
                    tracing::error!(%error, "the position of the scrub could not be stored")
                }
            }
        }
        seen_index = index;
    }
}

impl RaftHost {
    /// Verifies all copies of the segment of the journal that follows `lap`, as a background task does, and sets `lap` to
    /// that segment's. After damage, the journal continues in new files.
    ///
    /// # Errors
    /// The segment stays damaged, or the disk failed.
    #[boxed]
    pub async fn scrub_journal_after(&self, lap: &mut u64) -> io::Result<()> {
        let (journal, mut next) = (self.inner.journal.clone(), *lap);
        let scrub = move || Ok((journal.scrub_after(&mut next), next));
        let (scrubbed, next) = self.blocking(scrub).await?;
        let Err(error @ JournalError::Damaged { .. }) = scrubbed else {
            *lap = next;
            return scrubbed.map_err(io::Error::other);
        };
        tracing::error!(%error, "the damaged log is replaced with a snapshot");
        self.replace_log().await?;
        tracing::warn!("the damaged files of the journal were replaced");
        Ok(())
    }

    /// Makes every segment that exists now needless, so that the journal removes it.
    async fn replace_log(&self) -> io::Result<()> {
        let (journal, stores) = (self.inner.journal.clone(), &self.inner.stores);
        let renew = move || {
            let last = journal.renew().map_err(io::Error::other)?;
            // The new file is begun by the next write, which an idle store would not make.
            let written = journal.append(Vec::new(), Box::new(drop));
            written.map(|()| last).map_err(io::Error::other)
        };
        let last = self.blocking(renew).await?;
        let index = |at: Option<super::LogPosition>| at.map(|at| at.index);
        for _ in 0..REPLACE_ROUNDS {
            if self.inner.journal.is_renewed() {
                return Ok(());
            }
            if let Some(last) = last.filter(|_| index(stores.applied()) >= last) {
                if index(self.metrics().snapshot) < Some(last) {
                    self.snapshot().await.map_err(io::Error::other)?;
                }
                // openraft purges only what its snapshot covers, and may postpone that.
                let purged = self.inner.raft.trigger().purge_log(last).await;
                purged.map_err(io::Error::other)?;
            }
            self.inner.clock.note_activity();
            self.inner.clock.sleep(HOUSEKEEPING_EVERY).await;
        }
        Err(io::Error::other("the log could not be purged in time"))
    }

    /// Verifies and repairs all copies of the next table, as a background task does. Returns the number of tables.
    ///
    /// # Errors
    /// The table stays damaged, or the disk failed. The next call takes the next table.
    #[boxed]
    pub async fn scrub_next_table(&self) -> io::Result<usize> {
        let mut unsaved = None;
        let scrubbed = self.scrub_table_after(&mut unsaved).await;
        if let Some(position) = unsaved {
            self.save_scrub_position(position).await?;
        }
        scrubbed
    }

    /// Scrubs the table after `unsaved`, or else after the stored position, and sets `unsaved` to that table.
    async fn scrub_table_after(&self, unsaved: &mut Option<TableSum>) -> io::Result<usize> {
        let stores = self.inner.stores.clone();
        let disk = self.inner.disk.clone();
        let mut position = *unsaved;
        let scrub = move || {
            let scrubbed = scrub_next(&stores, disk.as_ref(), &mut position);
            Ok((position, scrubbed))
        };
        let (position, scrubbed) = self.blocking(scrub).await?;
        *unsaved = position;
        scrubbed
    }

    async fn save_scrub_position(&self, position: TableSum) -> io::Result<()> {
        let disk = self.inner.disk.clone();
        let position = position.0.to_le_bytes();
        let save = move || {
            match TwoSlot::open(disk.as_ref(), POSITION, KIND)? {
                Some((mut file, _)) => file.write(&position)?,
                None => drop(TwoSlot::create(disk.as_ref(), POSITION, KIND, &position)?),
            }
            Ok(())
        };
        self.blocking(save).await
    }
}

fn stored_position(disk: &dyn Disk) -> io::Result<TableSum> {
    let last = TwoSlot::open(disk, POSITION, KIND)?.and_then(|(_, last)| last);
    let last = last.and_then(|bytes| bytes.try_into().ok());
    Ok(TableSum(last.map_or(0, u128::from_le_bytes)))
}

fn scrub_next(
    stores: &Stores,
    disk: &dyn Disk,
    position: &mut Option<TableSum>,
) -> io::Result<usize> {
    let stored = stores.tables();
    let mut sums = stores.shelf.tables();
    sums.extend(stored.iter().map(|table| table.sum()));
    let Some(first) = sums.first() else {
        return Ok(0);
    };
    let last = position.map_or_else(|| stored_position(disk), Ok)?;
    let sum = *sums
        .range((Bound::Excluded(last), Bound::Unbounded))
        .next()
        .unwrap_or(first);
    *position = Some(sum);
    let stored = stored.into_iter().find(|table| table.sum() == sum);
    let scrubbed = stores.doubting(stores.shelf.scrub(sum, stored.as_deref()));
    scrubbed.map(|()| sums.len())
}
