//! Reads what is left of a damaged journal, and replaces the journal.
//!
//! ```text
//!   [g1][g2][ lost ][g5][g6][ lost ][seal]      the groups around a gap are still valid
//! ```
//!
//! The first header after a gap has a [`Summary`], which says where the log ended and whether the gap changed the vote or
//! truncated the log. Whether the lost entries matter is for the caller to decide, who knows the store and the snapshots.
//!
//! A new journal is written beside the old one, in other files and with another salt, so that each takes the other's
//! files for free ones. One write of the identity file then switches from the old journal to the new one.

use cairn_world::{Disk, Entropy};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use super::copies::Copies;
use super::format::{self, GroupHeader, Place, Record, Seed, Summary};
use super::index::Pointers;
use super::segments::{self, Segments};
use super::sweep::is_cut_short;
use super::writer::{Pending, Writer, Written};
use super::{JournalError, JournalSettings, JournalState, LogEntry, LogPosition, Vote};
use super::{identity, opening};

/// What is intact in a journal that is not open.
pub struct Survey {
    /// The last damage in the log. `None` if the journal opens.
    pub damage: Option<JournalError>,
    /// The index after the last acknowledged entry. `None` if that is unknown.
    pub log_end: Option<u64>,
    /// Whether the vote in [`Survey::state`] is known to be the last one.
    pub is_vote_known: bool,
    /// A lost group may have truncated the entries up to this index.
    pub doubtful_upto: Option<u64>,
    /// How many groups are known to be lost. Each may have raised the term.
    pub lost_groups: u64,
    pointers: Pointers,
    entries: BTreeMap<u64, (LogPosition, Place)>,
    copies: Copies,
    settings: JournalSettings,
}

impl std::fmt::Debug for Survey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Survey")
            .field("damage", &self.damage)
            .field("log_end", &self.log_end)
            .finish_non_exhaustive()
    }
}

/// The content of a journal that replaces a damaged one.
#[derive(Clone, Debug)]
pub struct NewLog {
    /// The vote.
    pub vote: Option<Vote>,
    /// The log begins after this entry.
    pub purged: Option<LogPosition>,
    /// The indexes of the entries that are taken from the old journal.
    pub kept: Range<u64>,
    /// The entries after those.
    pub appended: Vec<LogEntry>,
    /// The last entry that is known to be committed.
    pub committed: Option<LogPosition>,
}

impl Survey {
    /// Reads the journal on `disk` and on its replicas. Nothing is written.
    ///
    /// # Errors
    /// The journal belongs to another member, or cannot be accessed.
    pub fn read(disk: &Arc<dyn Disk>, settings: &JournalSettings) -> Result<Self, JournalError> {
        let mut disks = disk.replicas();
        if disks.is_empty() {
            disks.push(Arc::clone(disk));
        }
        let mut survey = Self {
            damage: None,
            log_end: Some(0),
            is_vote_known: true,
            doubtful_upto: None,
            lost_groups: 0,
            pointers: Pointers::default(),
            entries: BTreeMap::new(),
            copies: Copies::open(&disks, settings)?,
            settings: settings.clone(),
        };
        let last = survey.walk()?;
        survey.check_end(last);
        Ok(survey)
    }

    /// Replays the intact groups. Returns the last one.
    fn walk(&mut self) -> Result<Option<(Place, GroupHeader)>, JournalError> {
        let (needed, oldest_lap) = self.copies.needed()?;
        let mut last: Option<(Place, GroupHeader)> = None;
        // The highest number whose group is replayed or known to be lost.
        let mut passed = 0;
        for (place, header) in &needed {
            if header.number <= passed {
                continue;
            }
            let payload = if header.seal {
                None
            } else {
                self.copies.payload(*place, header)?
            };
            let records = payload.as_ref().and_then(format::decode_records);
            let is_first = last.is_none() && header.first && header.lap == oldest_lap;
            if header.number > passed + 1 && !is_first {
                // The summary of a damaged group may describe changes that were never acknowledged.
                let is_valid = header.seal || records.is_some();
                let summary = header.summary.filter(|_| is_valid);
                self.note_gap(last, (*place, header), passed, summary);
            }
            passed = header.number - 1;
            if let Some(records) = records {
                for (record, _) in records {
                    self.replay(record, *place);
                }
                last = Some((*place, *header));
                passed = header.number;
            }
            if let Some(summary) = header
                .summary
                .filter(|_| header.seal || passed == header.number)
            {
                self.log_end = Some(summary.log_end);
            }
        }
        Ok(last)
    }

    /// Notes that the groups after number `passed` and before `next` are lost.
    fn note_gap(
        &mut self,
        last: Option<(Place, GroupHeader)>,
        (next, header): (Place, &GroupHeader),
        passed: u64,
        summary: Option<Summary>,
    ) {
        self.lost_groups += header.number - 1 - passed;
        self.log_end = None;
        if last.is_none() || summary.is_none_or(|summary| summary.last_turn > passed) {
            self.is_vote_known = false;
            self.doubtful_upto = self.entries.keys().next_back().copied();
        }
        let after_last = last.map(|(place, header)| Place {
            offset: place.offset + header.disk_len(),
            ..place
        });
        let (from, to) = match after_last {
            Some(from) if from.file == next.file => (from, next.offset),
            Some(from) if next.offset == 0 => {
                let len = self.copies.laps.get(&from.file).map_or(0, |lap| lap.len);
                (from, len.max(from.offset))
            }
            _ => (Place { offset: 0, ..next }, next.offset),
        };
        self.note_damage(from, to, "acknowledged changes cannot be read");
    }

    fn note_damage(&mut self, from: Place, to: u64, reason: &str) {
        self.damage = Some(JournalError::Damaged {
            file: segments::name(&self.settings.dir, from.file),
            from: from.offset,
            to,
            reason: reason.to_owned(),
        });
    }

    fn replay(&mut self, record: Record, place: Place) {
        self.pointers.apply(&record);
        match record {
            Record::Vote(_) => self.is_vote_known = true,
            Record::Committed(_) => {}
            Record::Purged(upto) => {
                let first = upto.index.saturating_add(1);
                self.entries = self.entries.split_off(&first);
                self.log_end = self.log_end.map(|end| end.max(first));
            }
            Record::Truncate(keep) => {
                let end = keep.map_or(0, |keep| keep.saturating_add(1));
                self.entries.split_off(&end);
                self.log_end = self.log_end.map(|before| before.min(end));
            }
            Record::Entry(position, _) => {
                if self.entries.keys().next_back() >= Some(&position.index) {
                    self.entries.split_off(&position.index);
                }
                self.entries.insert(position.index, (position, place));
                self.log_end = Some(position.index.saturating_add(1));
            }
        }
    }

    /// Looks for signs that the log went on after group `last`.
    fn check_end(&mut self, last: Option<(Place, GroupHeader)>) {
        let number = last.map_or(0, |(_, header)| header.number);
        let mut laps = self.copies.laps.iter();
        let cut = laps.find(|(_, lap)| is_cut_short(&lap.headers, lap.len, number));
        if let Some((file, offset)) = cut.map(|(file, lap)| (*file, lap.len)) {
            self.note_damage(Place { file, offset }, offset, "the file is truncated");
        } else if last.is_none() && self.damage.is_none()
            || self.copies.noted_lap > Some(self.copies.newest_lap())
        {
            self.damage = Some(JournalError::Damaged {
                file: self.settings.dir.clone(),
                from: 0,
                to: self.copies.laps.values().map(|lap| lap.len).sum(),
                reason: "the newest segment is missing or empty".to_owned(),
            });
        } else {
            if self.copies.noted_lap.is_none() {
                // Only the identity would show that the newest segment is missing too.
                self.is_vote_known = false;
                let lost = || opening::no_identity(&self.settings, "the identity cannot be read");
                self.damage = self.damage.take().or_else(|| Some(lost()));
            }
            return;
        }
        self.log_end = None;
        self.is_vote_known = false;
    }

    /// Whether there is no trace of a journal that was used. [`Journal::open`](super::Journal::open) creates a new one.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        let mut headers = self
            .copies
            .laps
            .values()
            .flat_map(|lap| lap.headers.values());
        self.copies.noted_lap.is_none() && headers.all(|header| header.number == 1)
    }

    /// The last vote and pointers that can be read, and the ends of the entries that can. There may be gaps between them.
    #[must_use]
    pub fn state(&self) -> JournalState {
        let last = self.entries.values().next_back();
        JournalState {
            vote: self.pointers.vote,
            committed: self.pointers.committed,
            purged: self.pointers.purged,
            first_index: self.entries.keys().next().copied(),
            last: last.map(|(position, _)| *position).or(self.pointers.purged),
            entries: self.entries.len(),
        }
    }

    /// The position of the entry at `index`, if that entry can be read.
    #[must_use]
    pub fn position(&self, index: u64) -> Option<LogPosition> {
        self.entries.get(&index).map(|(position, _)| *position)
    }

    /// The first intact entries in `range`, as many as one group has. Empty if there are none.
    ///
    /// # Errors
    /// The disk has failed since the survey.
    pub fn entries(&mut self, range: Range<u64>) -> Result<Vec<LogEntry>, JournalError> {
        let first = self
            .entries
            .range(range.start..range.end.max(range.start))
            .next();
        let Some((&first, &(_, place))) = first else {
            return Ok(Vec::new());
        };
        let lap = self.copies.laps.get(&place.file);
        let payload = match lap.and_then(|lap| lap.headers.get(&place.offset).copied()) {
            Some(header) => self.copies.payload(place, &header)?,
            None => None,
        };
        let Some(records) = payload.as_ref().and_then(format::decode_records) else {
            let name = segments::name(&self.settings.dir, place.file);
            return Err(JournalError::Failed(
                format!("{name} cannot be read any more").into(),
            ));
        };
        let mut entries = Vec::new();
        for (record, _) in records {
            if let Record::Entry(position, payload) = record
                && position.index == first + entries.len() as u64
                && position.index < range.end
                && self.entries.get(&position.index) == Some(&(position, place))
            {
                entries.push(LogEntry { position, payload });
            }
        }
        Ok(entries)
    }

    /// Replaces the journal on `disk`, which the caller has [locked](super::lock). A crash leaves the old journal or the
    /// new one. The old segments are removed but never overwritten, so hard links can preserve them.
    ///
    /// # Errors
    /// The disk failed or is full, or an entry to keep is lost.
    pub fn replace(
        mut self,
        disk: &Arc<dyn Disk>,
        entropy: &dyn Entropy,
        log: NewLog,
    ) -> Result<(), JournalError> {
        let settings = self.settings.clone();
        let newest_lap = self
            .copies
            .newest_lap()
            .max(self.copies.noted_lap.unwrap_or(0));
        if self.copies.noted_lap.is_none() {
            // Otherwise the next survey could recover the salt of a new journal that is incomplete.
            identity::overwrite(disk.as_ref(), &settings, &self.copies.seed, newest_lap)?;
        }
        let mut seed = Seed {
            salt: [0; 16],
            ..self.copies.seed.clone()
        };
        entropy.fill(&mut seed.salt);
        // The salt must differ even if the source of randomness repeats itself.
        seed.salt = (u128::from_le_bytes(seed.salt) ^ u128::from(newest_lap)).to_le_bytes();
        let mut segments = Segments::open(Arc::clone(disk), &settings)?;
        segments.retire_all_but(0);
        let mut writer = Writer::after_lap(newest_lap, seed, segments, settings.group_len);
        let mut queue = VecDeque::new();
        queue.extend(log.vote.map(Record::Vote).map(pending));
        queue.extend(log.purged.map(Record::Purged).map(pending));
        let entry = |entry: LogEntry| pending(Record::Entry(entry.position, entry.payload));
        let (mut next, mut waiting) = (log.kept.start, 0);
        while next < log.kept.end {
            let entries = self.entries(next..log.kept.end)?;
            let found = entries
                .first()
                .map_or(log.kept.end, |first| first.position.index);
            if found != next {
                return Err(JournalError::Gap {
                    expected: next,
                    found,
                });
            }
            next += entries.len() as u64;
            waiting += entries
                .iter()
                .map(|entry| entry.payload.len())
                .sum::<usize>();
            queue.extend(entries.into_iter().map(entry));
            if waiting >= settings.group_len {
                write_all(&mut writer, &mut queue, None)?;
                waiting = 0;
            }
        }
        queue.extend(log.appended.into_iter().map(entry));
        write_all(&mut writer, &mut queue, log.committed)?;
        writer.seal()?;
        identity::overwrite(disk.as_ref(), &settings, &writer.seed, writer.lap)?;
        writer.remove_retired().map(drop)
    }
}

fn pending(record: Record) -> Pending {
    Pending {
        record,
        serial: 0,
        done: None,
    }
}

/// Writes the records in `queue`, in one group or more.
fn write_all(
    writer: &mut Writer,
    queue: &mut VecDeque<Pending>,
    committed: Option<LogPosition>,
) -> Result<(), JournalError> {
    loop {
        writer.write_group(queue, committed, &mut Written::default())?;
        if queue.is_empty() {
            return Ok(());
        }
    }
}
