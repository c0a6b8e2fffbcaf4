//! Finds the counters of disks in the files of a stopped single voter, and changes nothing.
//!
//! Each `RecordCounters` entry has the whole rows of its disks, and a server writes one at each start and after writes.
//! So the end of the log nearly always has the answer, and the store need not be opened.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use cairn_model::DiskId;
use cairn_state::keyspace::disk_counter::DiskCounterKey;
use cairn_state::query;
use cairn_wire::Codec as _;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{DiskCounter, Entry};
use cairn_world::{Disk, WallMillis};
use openraft::EntryPayload;

use super::errors::OpenError;
use super::generations::{self, StoreFactory};
use super::settings::RaftSettings;
use super::types::{EntryBytes, entry_in};
use super::{LogPosition, rows};
use crate::journal::Survey;

/// The log is searched backwards in steps of so many entries.
const STEP: u64 = 256;

/// What the files of a voter say about some disks.
#[derive(Clone, Debug, Default)]
pub struct StoredCounters {
    /// The rows that a start would find. A disk is missing if only a start can tell, as after `cairn restore`.
    pub rows: BTreeMap<DiskId, DiskCounter>,
    /// Where the log ends.
    pub end: Option<LogPosition>,
    /// The time of the last entries, or 0.
    pub time_ms: WallMillis,
}

impl StoredCounters {
    /// Reads the rows of the `wanted` disks.
    ///
    /// # Errors
    /// The journal cannot be accessed, or belongs to another member.
    pub fn read(
        settings: &RaftSettings,
        disk: &Arc<dyn Disk>,
        stores: &dyn StoreFactory,
        mut wanted: BTreeSet<DiskId>,
    ) -> Result<Self, OpenError> {
        let mut survey = Survey::read(disk, &settings.journal)?;
        let mut found = Self {
            end: survey.state().last,
            ..Self::default()
        };
        let Some(log_end) = survey.log_end else {
            return Ok(found);
        };
        let searched_from = found.search(&mut survey, log_end, &mut wanted)?;
        if !wanted.is_empty()
            && let Some(name) = generations::find(disk.as_ref(), &settings.pointer, stores)?
            && let Ok(store) = stores.open(&name)
        {
            let view = store.view();
            let applied = rows::applied(view.as_ref()).ok();
            let applied = applied.and_then(|progress| progress.position);
            // The store has the final rows only if no entry after it concerns them.
            if applied.is_some_and(|applied| applied.index + 1 >= searched_from) {
                let row = |disk| Some((disk, query::disk_counter(view.as_ref(), disk).ok()??));
                found.rows.extend(wanted.into_iter().filter_map(row));
            }
        }
        Ok(found)
    }

    /// Takes the newest rows from the log, back to a gap or to the start of a generation. Returns the first index of the
    /// entries that it has passed.
    fn search(
        &mut self,
        survey: &mut Survey,
        mut end: u64,
        wanted: &mut BTreeSet<DiskId>,
    ) -> Result<u64, OpenError> {
        while !wanted.is_empty() {
            let step = (end.saturating_sub(STEP)..end).rev();
            let intact = step.take_while(|index| survey.position(*index).is_some());
            let Some(from) = intact.last() else {
                break;
            };
            for (index, command) in self.commands(survey, from..end)?.into_iter().rev() {
                match command {
                    Command::RecordCounters(recorded) if recorded.ahead.is_empty() => {
                        for row in recorded.counters {
                            let disk = row.disk.as_ref().try_into().ok().map(DiskId);
                            let disk = disk.filter(|disk| wanted.remove(disk));
                            self.rows.extend(disk.map(|disk| (disk, row)));
                        }
                    }
                    Command::InitCluster(init) => {
                        let unused =
                            |disk| (disk, DiskCounterKey(disk).current(None, init.generation));
                        self.rows
                            .extend(std::mem::take(wanted).into_iter().map(unused));
                    }
                    _new_generation => return Ok(index + 1),
                }
            }
            end = from;
        }
        Ok(end)
    }

    /// The commands in a range that record counters or begin a generation, with their indexes.
    fn commands(
        &mut self,
        survey: &mut Survey,
        mut range: Range<u64>,
    ) -> Result<Vec<(u64, Command)>, OpenError> {
        let mut commands = Vec::new();
        loop {
            let entries = survey.entries(range.clone())?;
            let Some(last) = entries.last() else {
                return Ok(commands);
            };
            range.start = last.position.index + 1;
            for logged in &entries {
                if let EntryPayload::Normal(EntryBytes(bytes)) = entry_in(logged)?.payload
                    && let Ok(entry) = Entry::from_bytes(bytes)
                {
                    self.time_ms = self.time_ms.max(entry.stamp_ms);
                    if let Some(
                        command @ (Command::RecordCounters(_)
                        | Command::InitCluster(_)
                        | Command::BumpGeneration(_)),
                    ) = entry.command
                    {
                        commands.push((logged.position.index, command));
                    }
                }
            }
        }
    }
}
