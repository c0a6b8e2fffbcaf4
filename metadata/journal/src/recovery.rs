//! Reads the journal at the start, cuts off groups that were not completely written, and detects damage.

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_world::AlignedBuf;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::format::{self, BLOCK, GroupHeader, HEADER_LEN, Place, Record, Seed};
use super::group_buffer::GroupBuffer;
use super::identity::Keeper;
use super::index::{Index, LapRuns, Location};
use super::segments::Segments;
use super::sweep::{Groups, Headers, headers, is_cut_short, read_whole};
use super::writer::Writer;
use super::{JournalError, JournalSettings};

/// A segment file with a part of the log.
struct Link {
    file: u32,
    lap: u64,
    headers: Headers,
}

/// Reads the whole journal and writes a seal after the last good group.
///
/// The seal cuts off an incomplete group after it. If that group is in the same segment, the seal overwrites its
/// header. If the group begins another segment, its number does not continue the log any more, and the next recovery
/// ignores it.
///
/// # Errors
/// [`JournalError::Damaged`] if acknowledged changes are lost.
pub(super) fn recover(
    mut keeper: Keeper,
    mut segments: Segments,
    settings: &JournalSettings,
) -> Result<(Writer, Index), JournalError> {
    let seed = keeper.seed.clone();
    let scanned = scan(&seed, &mut segments)?;
    let newest_lap = segments.newest_lap();
    let chain = chain(&seed, &segments, scanned, settings)?;
    if chain.last().is_none_or(|link| link.lap < keeper.newest_lap) {
        let reason = format!("the segment of lap {} is missing", keeper.newest_lap);
        return Err(lost(&segments, settings, &reason));
    }
    let mut walk = Walk::new(&seed, &segments, settings.cache_len);
    let durable_upto = walk.follow_all(&chain)?;
    let Walk {
        expected,
        end,
        last,
        index,
        runs,
        last_turn,
        used,
        ..
    } = walk;
    let (Some((current, lap, at)), Some(last)) = (end, last) else {
        return Err(lost(&segments, settings, "there is no valid group"));
    };
    if durable_upto + 1 < expected {
        write_again(&segments, last, at)
            .map_err(|error| JournalError::failed("write the last group again", &error))?;
    }
    if keeper.has_invalid_slot() {
        let noted = keeper.note_lap(keeper.newest_lap);
        noted.map_err(|error| JournalError::failed("repair the identity", &error))?;
    }
    for (file, used) in used {
        segments.set_used(file, used);
    }
    let pointers = index.pointers;
    let mut writer = Writer {
        seed,
        keeper: Some(keeper),
        segments,
        group_len: settings.group_len,
        current,
        lap,
        at,
        last_len: 0,
        next_number: expected,
        newest_lap,
        pointers,
        durable_oldest: 0,
        runs,
        last_turn,
        sealed: false,
        short_of_space: false,
        reserve_refused_in: 0,
        buffer: GroupBuffer::default(),
    };
    // The last group is durable now: a later group proves it, or it was written again.
    writer.seal()?;
    writer.durable_oldest = writer.runs.oldest(lap);
    Ok((writer, index))
}

/// Whether a group is bad that was durable once. A bad group after the durable ones was never acknowledged, and is cut
/// off.
fn has_lost_durable_group(walk: &Walk<'_>, durable_upto: u64) -> bool {
    walk.expected <= durable_upto && !planted(Bug::CorruptionTakenForTornTail)
}

/// Writes the last group again, from `place` to `end`.
///
/// Its sync may have failed before the restart. Then the group was read from the page cache now, where it counts as
/// clean, and no later sync would write it to the disk.
///
/// The group is synced before the seal is written, because the seal says that the group is durable. If both had the
/// same sync and it failed, the next start could read the seal from the cache and rely on it.
fn write_again(segments: &Segments, place: Place, end: u64) -> std::io::Result<()> {
    let gone = || std::io::Error::new(std::io::ErrorKind::NotFound, "segment is gone");
    let segment = segments.get(place.file).ok_or_else(gone)?;
    let len = usize::try_from(end.saturating_sub(place.offset)).map_err(std::io::Error::other)?;
    let mut buf = AlignedBuf::zeroed(len);
    if !read_whole(
        segment.file.as_ref(),
        buf.as_mut_slice(),
        place.offset,
        segment.len,
    )? {
        return Err(std::io::Error::other("the group cannot be read any more"));
    }
    segment.file.write_at(buf.as_slice(), place.offset)?;
    segment.file.sync()
}

/// Whether any group besides the very first was written. Then the journal was in use, and its identity must not say
/// that it is unfinished.
pub(super) fn was_used(seed: &Seed, segments: &mut Segments) -> Result<bool, JournalError> {
    let scanned = scan(seed, segments)?;
    let mut headers = scanned.values().flat_map(BTreeMap::values);
    Ok(headers.any(|header| header.number > 1 || header.payload_len > 0))
}

fn scan(seed: &Seed, segments: &mut Segments) -> Result<BTreeMap<u32, Headers>, JournalError> {
    let files: Vec<_> = segments
        .iter()
        .map(|(number, segment)| (number, segment.clone()))
        .collect();
    let mut scanned = BTreeMap::new();
    for (number, segment) in files {
        let found = headers(seed, number, segment.file.as_ref(), segment.len);
        let mut headers =
            found.map_err(|error| JournalError::failed(&segments.name(number), &error))?;
        let lap = headers.values().map(|header| header.lap).max().unwrap_or(0);
        headers.retain(|_, header| header.lap == lap);
        segments.set_lap(number, lap);
        scanned.insert(number, headers);
    }
    Ok(scanned)
}

/// Finds the segment files with a part of the log, in the order of their laps.
///
/// The newest good group names the oldest lap that is needed. Files with older laps are free.
fn chain(
    seed: &Seed,
    segments: &Segments,
    scanned: BTreeMap<u32, Headers>,
    settings: &JournalSettings,
) -> Result<Vec<Link>, JournalError> {
    let mut candidates: Vec<(Place, GroupHeader)> = scanned
        .iter()
        .flat_map(|(file, headers)| {
            headers.iter().map(|(at, header)| {
                (
                    Place {
                        file: *file,
                        offset: *at,
                    },
                    *header,
                )
            })
        })
        .collect();
    candidates.sort_by_key(|(_, header)| Reverse((header.number, !header.seal)));
    let mut groups = Groups::new(seed, segments);
    let mut top = None;
    for (place, header) in &candidates {
        if header.seal || groups.payload(*place, header)?.is_some() {
            top = Some(header);
            break;
        }
    }
    let Some(top) = top else {
        return Err(lost(segments, settings, "there is no valid group"));
    };
    let mut links: Vec<Link> = scanned
        .into_iter()
        .filter_map(|(file, headers)| {
            let lap = headers.values().next()?.lap;
            (lap >= top.oldest_lap).then_some(Link { file, lap, headers })
        })
        .collect();
    links.sort_by_key(|link| link.lap);
    if links.first().is_none_or(|link| link.lap != top.oldest_lap) {
        let reason = format!("the segment of lap {} is missing", top.oldest_lap);
        return Err(lost(segments, settings, &reason));
    }
    Ok(links)
}

fn lost(segments: &Segments, settings: &JournalSettings, reason: &str) -> JournalError {
    JournalError::Damaged {
        file: settings.dir.clone(),
        from: 0,
        to: segments.iter().map(|(_, segment)| segment.len).sum(),
        reason: reason.to_owned(),
    }
}

/// Replays the groups in the order of their numbers.
struct Walk<'a> {
    groups: Groups<'a>,
    segments: &'a Segments,
    /// The number of the next group; 0 before the first.
    expected: u64,
    /// The segment, the lap and the offset after the last group.
    end: Option<(u32, u64, u64)>,
    /// The position of the last group.
    last: Option<Place>,
    index: Index,
    runs: LapRuns,
    /// The last group with a vote or a truncation.
    last_turn: u64,
    /// The end of the last group in each segment.
    used: BTreeMap<u32, u64>,
}

impl<'a> Walk<'a> {
    fn new(seed: &'a Seed, segments: &'a Segments, cache_len: usize) -> Self {
        Self {
            groups: Groups::new(seed, segments),
            segments,
            expected: 0,
            end: None,
            last: None,
            index: Index::new(cache_len),
            runs: LapRuns::default(),
            last_turn: 0,
            used: BTreeMap::new(),
        }
    }

    /// Replays the whole log. Returns the number of the last group that is known to have been durable.
    fn follow_all(&mut self, chain: &[Link]) -> Result<u64, JournalError> {
        for link in chain {
            self.follow(link)?;
            if self.expected == 0 {
                // The oldest lap must begin with its first group, which has the vote and the pointers.
                return Err(self.damage(chain));
            }
        }
        let headers = chain.iter().flat_map(|link| link.headers.values());
        let durable_upto = headers.map(|header| header.durable_upto).max().unwrap_or(0);
        if has_lost_durable_group(self, durable_upto) {
            return Err(self.damage(chain));
        }
        for link in chain {
            let (file, segment) = (link.file, self.segments.get(link.file));
            let len = segment.map_or(0, |segment| segment.len);
            if is_cut_short(&link.headers, len, self.expected - 1) {
                let place = Place { file, offset: len };
                return Err(self.damaged(place, len, "the file is truncated"));
            }
        }
        Ok(durable_upto)
    }

    fn follow(&mut self, link: &Link) -> Result<(), JournalError> {
        let mut at = 0;
        while let Some(header) = link.headers.get(&at) {
            if self.expected == 0 && at == 0 && header.first {
                self.expected = header.number;
            }
            if header.seal || header.number != self.expected || header.first != (at == 0) {
                break;
            }
            let place = Place {
                file: link.file,
                offset: at,
            };
            let Some(payload) = self.groups.payload(place, header)? else {
                break;
            };
            if !self.replay(place, header, &payload) {
                return Err(self.damaged(
                    place,
                    at + header.disk_len(),
                    "the records of a group do not continue the log",
                ));
            }
            at += header.disk_len();
            self.expected += 1;
            self.end = Some((link.file, link.lap, at));
            self.last = Some(place);
            self.used.insert(link.file, at);
        }
        Ok(())
    }

    fn replay(&mut self, place: Place, header: &GroupHeader, payload: &Bytes) -> bool {
        let Some(records) = format::decode_records(payload) else {
            return false;
        };
        for (record, end) in records {
            if self.runs.is_turn(&record) {
                self.last_turn = header.number;
            }
            self.runs.apply(&record, header.lap);
            match &record {
                Record::Entry(position, bytes) => {
                    let Ok(len) = u32::try_from(bytes.len()) else {
                        return false;
                    };
                    let location = Location {
                        file: place.file,
                        offset: place.offset + (HEADER_LEN + end - bytes.len()) as u64,
                        len,
                        sum: format::entry_sum(bytes),
                    };
                    if !self.index.restore(*position, location) {
                        return false;
                    }
                }
                Record::Truncate(keep) => self.index.truncate(*keep),
                Record::Purged(upto) => self.index.purge(*upto),
                Record::Vote(_) | Record::Committed(_) => self.index.pointers.apply(&record),
            }
        }
        true
    }

    /// Returns the error for a lost group, with the place where the group should be.
    fn damage(&self, chain: &[Link]) -> JournalError {
        let beyond = |link: &Link, from: u64| {
            let mut rest = link.headers.range(from..);
            rest.find(|(_, header)| header.number > self.expected || header.seal)
                .map(|(at, _)| *at)
        };
        let stuck = self.end.map_or((0, 0), |(_, lap, at)| (lap, at));
        for link in chain.iter().filter(|link| link.lap >= stuck.0) {
            let from = if link.lap == stuck.0 { stuck.1 } else { 0 };
            let here = link
                .headers
                .get(&from)
                .is_some_and(|header| header.number == self.expected && !header.seal);
            let next = beyond(link, from + BLOCK as u64);
            if here || next.is_some() {
                let len = self
                    .segments
                    .get(link.file)
                    .map_or(from, |segment| segment.len);
                let place = Place {
                    file: link.file,
                    offset: from,
                };
                return self.damaged(place, next.unwrap_or(len), "an acknowledged group is bad");
            }
        }
        let (file, _, at) = self.end.unwrap_or((0, 0, 0));
        let to = self.segments.get(file).map_or(at, |segment| segment.len);
        self.damaged(
            Place { file, offset: at },
            to,
            "acknowledged groups are missing",
        )
    }

    fn damaged(&self, place: Place, to: u64, reason: &str) -> JournalError {
        JournalError::Damaged {
            file: self.segments.name(place.file),
            from: place.offset,
            to,
            reason: format!("{reason} (group {})", self.expected),
        }
    }
}

#[cfg(test)]
mod tests;
