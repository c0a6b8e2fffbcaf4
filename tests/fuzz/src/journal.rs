//! The segment files of the Raft journal: recovery, the survey of a damaged journal, and writing on after both.
//!
//! ```text
//!   the newest lap in the identity (8 bytes) | pieces: file, block, repair, group
//! ```

use std::sync::Arc;

use bytes::Bytes;
use cairn_journal::two_slot::TwoSlot;
use cairn_journal::{
    Done, Driver, Journal, JournalError, JournalSettings, LogEntry, LogPosition, NewLog, Survey,
    Vote,
};
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{Access, Disk, OpenMode};

use crate::Verdict;
use crate::input::{crc64, field, joined, part, pieces, put};

const CLUSTER: [u8; 16] = [1; 16];
const NODE: u64 = 2;
const SALT: [u8; 16] = [3; 16];
const BLOCK: usize = 4_096;
const BLOCKS: usize = 6;
const FILES: u8 = 3;
const HEADER_LEN: usize = 80;
const PAYLOAD_LEN_AT: usize = 40;
const PAYLOAD_SUM_AT: usize = 48;
const HEADER_SUM_AT: usize = 72;

// The values of `repair`. Any other value acts as `CHECKSUMS`.
const WITH_LENGTH: u8 = 0;
const ONLY_HEADER: u8 = 1;
const CHECKSUMS: u8 = 2;

fn settings() -> JournalSettings {
    JournalSettings {
        segment_len: (BLOCKS * BLOCK) as u64,
        segments: FILES.into(),
        entry_len_max: 2 * BLOCK,
        cache_len: 0,
        driver: Driver::Inline,
        ..JournalSettings::new(CLUSTER, NODE)
    }
}

fn open(disk: &Arc<dyn Disk>) -> Result<Journal, JournalError> {
    Journal::open(Arc::clone(disk), settings(), &SimEntropy::new(1))
}

fn segment_names(disk: &dyn Disk) -> Vec<String> {
    let mut names = disk.list("journal").expect("the folder of the journal");
    names.retain(|name| name != "identity" && cairn_journal::is_journal_file(name));
    names.iter().map(|name| format!("journal/{name}")).collect()
}

fn entry(index: u64) -> LogEntry {
    let (term, leader) = (1, NODE);
    LogEntry {
        position: LogPosition {
            term,
            leader,
            index,
        },
        payload: Bytes::from_static(b"payload"),
    }
}

fn done() -> Done {
    Box::new(drop)
}

/// Returns journals of one, two and three laps, which the product has written.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let write = |rounds: u64| -> Result<SimDisk, JournalError> {
        let disk = SimDisk::new(1);
        let journal = open(&(Arc::new(disk.clone()) as Arc<dyn Disk>))?;
        for round in 0..rounds {
            let vote = Vote {
                term: round,
                leader: NODE,
                committed: true,
            };
            let first = 2 * round;
            journal.save_vote(vote, done())?;
            journal.append((first..first + 3).map(entry).collect(), done())?;
            journal.set_committed(entry(first).position)?;
            journal.truncate(Some(first + 1), done())?;
            journal.purge(entry(round).position, done())?;
        }
        journal.close().map(|()| disk)
    };
    let seed = |(rounds, repair)| {
        let (disk, mut groups) = (write(rounds).expect("a journal"), Vec::new());
        for (file, name) in (0..).zip(segment_names(&disk)) {
            let bytes = disk.peek(&name, 0, (BLOCKS * BLOCK) as u64);
            for (block, bytes) in (0..).zip(bytes.expect("a segment").chunks(BLOCK)) {
                if bytes.starts_with(b"CAIRNJL1") {
                    let length = u32::from_le_bytes(field(bytes, PAYLOAD_LEN_AT)) as usize;
                    let group = part(bytes, 0..HEADER_LEN + length);
                    groups.push([&[file, block, repair], group].concat());
                }
            }
        }
        [&1_u64.to_le_bytes()[..], &joined(&groups)].concat()
    };
    [
        (1, CHECKSUMS),
        (1, WITH_LENGTH),
        (2, CHECKSUMS),
        (3, WITH_LENGTH),
    ]
    .map(seed)
    .into()
}

/// Writes a group into a segment, with the checksums of `docs/internals/formats/journal.md`.
fn place_group(segment: &mut [u8], file: u32, offset: usize, repair: u8, group: &[u8]) {
    put(segment, offset, group);
    let rest = segment.get_mut(offset..).unwrap_or_default();
    let (node, file, offset) = (
        NODE.to_le_bytes(),
        file.to_le_bytes(),
        (offset as u64).to_le_bytes(),
    );
    let seed = [&SALT[..], &CLUSTER, &node, &file, &offset].concat();
    if repair == WITH_LENGTH {
        let length = group.len().saturating_sub(HEADER_LEN) as u32;
        put(rest, PAYLOAD_LEN_AT, &length.to_le_bytes());
    }
    if repair != ONLY_HEADER {
        let length = u32::from_le_bytes(field(rest, PAYLOAD_LEN_AT)) as usize;
        let payload = part(rest, HEADER_LEN..HEADER_LEN + length);
        let sum = crc64(&[&seed, part(rest, 8..24), payload]);
        put(rest, PAYLOAD_SUM_AT, &sum.to_le_bytes());
    }
    let sum = crc64(&[&seed, part(rest, 0..HEADER_SUM_AT)]);
    put(rest, HEADER_SUM_AT, &sum.to_le_bytes());
}

fn disk_of(lap: [u8; 8], groups: &[u8]) -> std::io::Result<Arc<dyn Disk>> {
    let disk = SimDisk::new(1);
    disk.create_dir("journal")?;
    let node = NODE.to_le_bytes();
    let identity = [&[1][..], &CLUSTER, &node, &SALT, &lap].concat();
    let kind = b"cairn journal identity 1";
    TwoSlot::create(&disk, "journal/identity", kind, &identity)?.write(&identity)?;
    for file in 0..FILES {
        let (number, mut segment) = (u32::from(file) + 1, vec![0; BLOCKS * BLOCK]);
        for piece in pieces(groups) {
            if let [of, block, repair, ref group @ ..] = *piece
                && of % FILES == file
            {
                let offset = usize::from(block) % BLOCKS * BLOCK;
                place_group(&mut segment, number, offset, repair, group);
            }
        }
        let name = format!("journal/segment-{number:06}");
        let file = disk.open(&name, OpenMode::CreateNew, Access::Buffered)?;
        file.write_at(&segment, 0)?;
        file.sync()?;
    }
    Ok(Arc::new(disk))
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let Some((&newest_lap, groups)) = input.split_first_chunk() else {
        return Verdict::Refused;
    };
    let disk = disk_of(newest_lap, groups).expect("a simulated disk");
    let survey = Survey::read(&disk, &settings()).expect("any journal can be surveyed");
    match open(&disk) {
        Ok(journal) => {
            check_open(&journal);
            if can_be_continued(newest_lap, groups) {
                check_writing(&disk, restart(&disk, journal));
            }
            Verdict::Accepted
        }
        Err(error) => {
            assert!(matches!(error, JournalError::Damaged { .. }), "{error}");
            if can_be_continued(newest_lap, groups) {
                check_replacement(&disk, survey);
            }
            Verdict::Refused
        }
    }
}

fn entries_of(journal: &Journal) -> Vec<LogEntry> {
    let entries = journal.entries(0..u64::MAX, usize::MAX);
    let entries = entries.expect("an open journal has its entries");
    assert!(entries.is_sorted_by(|one, next| one.position.index + 1 == next.position.index));
    entries
}

/// Any journal must be readable. It must also be writable, unless a header contradicts itself or the numbers run out.
fn can_be_continued(newest_lap: [u8; 8], groups: &[u8]) -> bool {
    let is_far_from_end = |number: u64| number.abs_diff(1 << 63) > 16;
    is_far_from_end(u64::from_le_bytes(newest_lap))
        && pieces(groups).all(|piece| {
            let group = part(piece, 3..piece.len());
            let [lap, number, durable_upto, oldest_lap] =
                [8, 16, 24, 32].map(|at| u64::from_le_bytes(field(group, at)));
            let is_consistent = durable_upto == number.wrapping_sub(1) && oldest_lap <= lap;
            is_consistent && is_far_from_end(lap) && is_far_from_end(number)
        })
}

/// A journal that opens has all entries that it announces.
fn check_open(journal: &Journal) {
    let (state, entries) = (journal.state(), entries_of(journal));
    assert_eq!(entries.len(), state.entries);
    let first = entries.first().map(|entry| entry.position.index);
    assert_eq!(first, state.first_index);
}

fn restart(disk: &Arc<dyn Disk>, journal: Journal) -> Journal {
    journal.close().expect("an open journal can be closed");
    drop(journal);
    open(disk).expect("a journal opens again")
}

/// A new entry survives a restart. The input may contradict itself about what is purged, so older entries need not.
fn check_writing(disk: &Arc<dyn Disk>, journal: Journal) {
    let last = journal.state().last;
    let Some(index) = last.map_or(Some(0), |last| last.index.checked_add(1)) else {
        return;
    };
    let appended = journal.append(vec![entry(index)], done());
    appended.expect("an open journal takes entries");
    assert!(journal.is_durable(index));
    let journal = restart(disk, journal);
    check_open(&journal);
    assert_eq!(entries_of(&journal).last(), Some(&entry(index)));
}

/// A damaged journal can be replaced by one that has its first intact entries.
fn check_replacement(disk: &Arc<dyn Disk>, mut survey: Survey) {
    let state = survey.state();
    let kept = survey.entries(0..u64::MAX).expect("surveyed entries");
    let first = state.first_index.unwrap_or(0);
    let log = NewLog {
        vote: state.vote,
        purged: None,
        kept: first..first.saturating_add(kept.len() as u64),
        appended: Vec::new(),
        committed: None,
    };
    let replaced = survey.replace(disk, &SimEntropy::new(2), log);
    replaced.expect("a journal can be replaced");
    let journal = open(disk).expect("a new journal opens");
    assert_eq!(journal.state().vote, state.vote);
    assert_eq!(entries_of(&journal), kept);
}
