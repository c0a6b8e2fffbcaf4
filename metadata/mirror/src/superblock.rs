//! The superblock on each disk, which names the disks with a complete copy of the metadata.
//!
//! The newest superblock counts, as in Linux's md. Every superblock also has a random number for each of the last
//! changes. If the last change of an older superblock is not among those of the newest one, the two disks were used
//! without each other.

use std::io;

use bytes::{Buf, BufMut};
use cairn_world::{Disk, Entropy};

use super::MirrorError;
use cairn_journal::two_slot::TwoSlot;

/// Name of the superblock's file.
pub(super) const FILE: &str = "mirror";
const KIND: &[u8] = b"cairn mirror 1";
/// Changes that a superblock remembers.
const HISTORY_MAX: usize = 256;
/// Most disks with a complete copy.
const COMPLETE_MAX: usize = 64;

/// A superblock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Superblock {
    /// The random number of the disk that this superblock is on.
    pub(super) own: u64,
    /// How many changes there were.
    pub(super) events: u64,
    /// The numbers of the disks with a complete copy.
    pub(super) complete: Vec<u64>,
    /// A random number for each of the last changes, the newest last.
    pub(super) history: Vec<u64>,
}

/// What a disk holds at the start.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    pub(super) superblock: Option<Superblock>,
    pub(super) has_log: bool,
}

impl Found {
    pub(super) fn on(disk: &dyn Disk, log: &str) -> io::Result<Self> {
        let superblock = TwoSlot::open(disk, FILE, KIND)?;
        let superblock = superblock.and_then(|(_, value)| Superblock::decode(&value?));
        let has_log = match disk.list(log) {
            Ok(files) => files.iter().any(|file| !super::copying::is_private(file)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            Err(error) => return Err(error),
        };
        Ok(Self {
            superblock,
            has_log,
        })
    }
}

impl Superblock {
    /// The newest superblock, or an empty one if there is none.
    pub(super) fn newest(found: &[Found]) -> Self {
        let all = found.iter().filter_map(|one| one.superblock.as_ref());
        let newest = all.max_by_key(|superblock| superblock.events);
        newest.cloned().unwrap_or_default()
    }

    /// Whether `older` belongs to the history of this superblock.
    fn follows(&self, older: &Self) -> bool {
        let between = usize::try_from(self.events - older.events.min(self.events));
        let then = between
            .ok()
            .and_then(|gap| self.history.iter().rev().nth(gap));
        // The history is limited, so a superblock that it does not reach back to is taken for an older one.
        then.is_none_or(|then| older.history.last() == Some(then))
    }

    /// Whether a disk with this content is only behind this superblock, so that a copy may overwrite it.
    pub(super) fn supersedes(&self, found: &Found) -> bool {
        match found.superblock.as_ref().filter(|other| other.events > 0) {
            Some(other) => other.events <= self.events && (!found.has_log || self.follows(other)),
            None => !found.has_log || self.events > 0,
        }
    }

    /// The next superblock, which names these disks.
    pub(super) fn changed(&self, complete: Vec<u64>, entropy: &dyn Entropy) -> Self {
        let mut history = self.history.clone();
        history.push(entropy.next_u64());
        let forgotten = history.len().saturating_sub(HISTORY_MAX);
        history.drain(..forgotten);
        Self {
            own: self.own,
            events: self.events + 1,
            complete,
            history,
        }
    }

    /// Encodes the superblock for disk `own`.
    pub(super) fn encode(&self, own: u64) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_u64_le(own);
        out.put_u64_le(self.events);
        for list in [&self.complete, &self.history] {
            out.put_u16_le(u16::try_from(list.len()).unwrap_or(u16::MAX));
            list.iter().for_each(|number| out.put_u64_le(*number));
        }
        out
    }

    fn decode(mut value: &[u8]) -> Option<Self> {
        let list = |value: &mut &[u8], most| {
            let len = usize::from(value.try_get_u16_le().ok()?);
            let numbers = (0..len).map(|_| value.try_get_u64_le().ok());
            (len <= most).then(|| numbers.collect::<Option<Vec<u64>>>())?
        };
        let decoded = Self {
            own: value.try_get_u64_le().ok()?,
            events: value.try_get_u64_le().ok()?,
            complete: list(&mut value, COMPLETE_MAX)?,
            history: list(&mut value, HISTORY_MAX)?,
        };
        value.is_empty().then_some(decoded)
    }
}

/// The places of the disks with a complete copy, in their order. Empty if no disk has a log.
pub(super) fn complete(found: &[Found]) -> Result<Vec<usize>, MirrorError> {
    let numbered = || found.iter().enumerate();
    let with_log: Vec<usize> = numbered()
        .filter_map(|(at, one)| one.has_log.then_some(at))
        .collect();
    // A superblock without changes names no disks. It is left by a first start that was interrupted.
    let has_changes = |superblock: &&Superblock| superblock.events > 0;
    let block = |(at, one): (usize, &Found)| {
        let superblock = one.superblock.as_ref().filter(has_changes)?;
        Some((at, superblock.clone(), one.has_log))
    };
    let blocks: Vec<(usize, Superblock, bool)> = numbered().filter_map(block).collect();
    let Some((at, newest, _)) = blocks.iter().max_by_key(|(_, block, _)| block.events) else {
        // Without superblocks the metadata is on one disk only, normally the first.
        return match with_log.as_slice() {
            [] => Ok(Vec::new()),
            [0, ..] => Ok(vec![0]),
            [one] => Ok(vec![*one]),
            _ => Err(MirrorError::Ambiguous),
        };
    };
    let has_diverged =
        |(_, older, has_log): &&(usize, Superblock, bool)| *has_log && !newest.follows(older);
    if let Some((other, _, _)) = blocks.iter().find(has_diverged) {
        return Err(MirrorError::Diverged(at.min(other) + 1, at.max(other) + 1));
    }
    // After a crash, a disk may lack the first superblock that names it.
    let is_named = |(_, one): &(usize, &Found)| {
        let own = one.superblock.as_ref().map(|block| block.own);
        own.is_some_and(|own| newest.complete.contains(&own))
    };
    let (mut complete, mut is_any_here) = (Vec::new(), false);
    for (at, one) in numbered().filter(is_named) {
        is_any_here = true;
        complete.extend(one.has_log.then_some(at));
    }
    // The disks that should be complete may be here without a log: then the cluster's first start was interrupted. The
    // caller knows whether that is so.
    if complete.is_empty() && !(is_any_here && with_log.is_empty()) {
        Err(MirrorError::Missing)
    } else {
        Ok(complete)
    }
}

/// Opens the superblock's file on a disk, or creates it. Also returns the number of the disk.
pub(super) fn slot(disk: &dyn Disk, entropy: &dyn Entropy) -> io::Result<(TwoSlot, u64)> {
    if let Some((slot, value)) = TwoSlot::open(disk, FILE, KIND)?
        && let Some(superblock) = value.and_then(|value| Superblock::decode(&value))
    {
        return Ok((slot, superblock.own));
    }
    let own = entropy.next_u64();
    let slot = TwoSlot::create(disk, FILE, KIND, &Superblock::default().encode(own))?;
    Ok((slot, own))
}

/// Records that only this disk has a complete copy, after its files were changed without the mirror. Of two such claims
/// the one with the later `now`, in milliseconds of the wall clock, counts.
///
/// # Errors
/// The superblock could not be written.
pub fn claim(disk: &dyn Disk, now: u64, entropy: &dyn Entropy) -> io::Result<()> {
    let before = Found::on(disk, "")?.superblock.unwrap_or_default();
    let (mut slot, _) = slot(disk, entropy)?;
    // The directory may be a copy of another one, with the same number.
    let own = entropy.next_u64();
    let claimed = Superblock {
        // All other superblocks count as old then: there are always fewer changes than milliseconds since 1970.
        events: before.events.saturating_add(HISTORY_MAX as u64).max(now),
        ..Superblock::default()
    };
    slot.write_both(&claimed.changed(vec![own], entropy).encode(own))
}

#[cfg(test)]
mod tests {
    use cairn_world::sim::SimEntropy;

    use super::*;

    fn found(superblock: &Superblock, own: u64) -> Found {
        let superblock = Superblock {
            own,
            ..superblock.clone()
        };
        Found {
            superblock: Some(superblock),
            has_log: true,
        }
    }

    fn changed(before: &Superblock, complete: &[u64], seed: u64) -> Superblock {
        before.changed(complete.to_vec(), &SimEntropy::new(seed))
    }

    #[test]
    fn the_newest_superblock_names_the_complete_disks() {
        let both = changed(&Superblock::default(), &[1, 2], 1);
        assert_eq!(
            complete(&[found(&both, 1), found(&both, 2)]).unwrap(),
            [0, 1]
        );
        let one = changed(&both, &[2], 2);
        assert_eq!(complete(&[found(&both, 1), found(&one, 2)]).unwrap(), [1]);
        // The complete disk is lost, and a third one knows that it existed.
        let third = Found {
            has_log: false,
            ..found(&one, 3)
        };
        let left = complete(&[found(&both, 1), third]);
        assert!(matches!(left, Err(MirrorError::Missing)), "{left:?}");
        assert_eq!(
            complete(&[found(&both, 1)]).unwrap(),
            [0],
            "no newer superblock is here"
        );
        let emptied = |block, own| Found {
            has_log: false,
            ..found(block, own)
        };
        let left = complete(&[emptied(&both, 3)]);
        assert!(
            matches!(left, Err(MirrorError::Missing)),
            "it never had any"
        );
        assert!(
            complete(&[emptied(&both, 1)]).unwrap().is_empty(),
            "the first start was interrupted"
        );
        let blank = found(&Superblock::default(), 1);
        assert_eq!(
            complete(&[blank, emptied(&Superblock::default(), 2)]).unwrap(),
            [0]
        );
    }

    #[test]
    fn disks_that_were_used_without_each_other_are_not_overwritten() {
        let both = changed(&Superblock::default(), &[1, 2], 1);
        let (one, other) = (changed(&both, &[1], 2), changed(&both, &[2], 3));
        let longer = changed(&other, &[2, 4], 4);
        for other in [&other, &longer] {
            let diverged = complete(&[found(&one, 1), found(other, 2)]);
            assert!(matches!(diverged, Err(MirrorError::Diverged(1, 2))));
        }
        // The history is limited.
        let mut late = one.clone();
        for seed in 10..300 {
            late = changed(&late, &[1], seed);
        }
        assert_eq!(complete(&[found(&both, 2), found(&late, 1)]).unwrap(), [1]);
    }

    #[test]
    fn without_superblocks_the_first_log_counts() {
        let log = |has_log| Found {
            superblock: None,
            has_log,
        };
        assert!(complete(&[log(false), log(false)]).unwrap().is_empty());
        assert_eq!(complete(&[log(true), log(true)]).unwrap(), [0]);
        assert_eq!(complete(&[log(false), log(true)]).unwrap(), [1]);
        let unclear = complete(&[log(false), log(true), log(true)]);
        assert!(matches!(unclear, Err(MirrorError::Ambiguous)));
    }

    #[test]
    fn a_superblock_is_read_back_and_nothing_else_is() {
        let written = changed(&Superblock::default(), &[7, 8], 1);
        let bytes = written.encode(7);
        let read = Superblock::decode(&bytes).unwrap();
        assert_eq!(read, Superblock { own: 7, ..written });
        for cut in 0..bytes.len() {
            assert_eq!(Superblock::decode(&bytes[..cut]), None);
        }
        assert_eq!(Superblock::decode(&[bytes, vec![0]].concat()), None);
        assert_eq!(Superblock::decode(&[0xff; 64]), None);
        let most = HISTORY_MAX + COMPLETE_MAX + 3;
        assert!(most * 8 <= cairn_journal::two_slot::VALUE_LEN_MAX);
    }
}
