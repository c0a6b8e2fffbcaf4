//! The state of one site: rows, a change log and a clock around the rules of the crate.

use std::collections::{BTreeMap, VecDeque};

use cairn_sites::{
    Bucket, Comparison, Member, Progress, Row as _, Stamp, Sum, SumKey, Vector, Version,
};

use crate::rows::{AnyRow, Etag, Name};

/// A row with the position of its last change.
#[derive(Clone)]
pub(crate) struct Stored {
    pub(crate) row: AnyRow,
    position: Stamp,
}

/// All that a backup of a site contains.
#[derive(Clone)]
pub(crate) struct Site {
    pub(crate) member: Member,
    pub(crate) progress: Progress,
    pub(crate) rows: BTreeMap<Name, Stored>,
    pub(crate) log: VecDeque<(Stamp, Name)>,
    pub(crate) comparisons: BTreeMap<Member, Comparison<Name>>,
    pub(crate) key: SumKey,
    pub(crate) sum: Sum,
    /// The site number, with the time and the counter of the newest stamp that the site has assigned or received.
    pub(crate) clock: Stamp,
    /// The wall clock, and the highest time that it has shown.
    pub(crate) now_ms: u64,
    pub(crate) highest_ms: u64,
    /// One bit for each change of a client that can have reached the site. Only the checks use it.
    pub(crate) may_know: u128,
    /// The site numbers of removed sites that can return.
    pub(crate) removed: Vector,
}

impl Site {
    /// Creates the first site, or an empty one that joins a sponsor.
    pub(crate) fn new(number: u32, sponsor: Option<Member>, key: SumKey, now_ms: u64) -> Self {
        let clock = Stamp {
            time_ms: now_ms,
            site: number,
            ..Stamp::default()
        };
        let member = Member(number);
        Self {
            member,
            progress: match sponsor {
                Some(sponsor) => Progress::joining(member, clock, sponsor),
                None => Progress::first(member, clock),
            },
            rows: BTreeMap::new(),
            log: VecDeque::new(),
            comparisons: BTreeMap::new(),
            key,
            sum: Sum::default(),
            clock,
            now_ms,
            highest_ms: now_ms,
            may_know: 0,
            removed: Vector::default(),
        }
    }

    /// Assigns the next stamp of the hybrid logical clock.
    pub(crate) fn tick(&mut self) -> Stamp {
        let (time_ms, counter) = match self.clock.counter.checked_add(1) {
            _ if self.now_ms > self.clock.time_ms => (self.now_ms, 0),
            Some(counter) => (self.clock.time_ms, counter),
            None => (self.clock.time_ms + 1, 0),
        };
        (self.clock.time_ms, self.clock.counter) = (time_ms, counter);
        self.clock
    }

    pub(crate) fn raise_clock(&mut self, received: Stamp) {
        let site = self.clock.site;
        self.clock = self.clock.max(Stamp { site, ..received });
    }

    pub(crate) fn peers(&self) -> Vec<Member> {
        self.progress.peers.keys().copied().collect()
    }

    pub(crate) fn get(&self, name: Name) -> Option<&AnyRow> {
        self.rows.get(&name).map(|stored| &stored.row)
    }

    pub(crate) fn bucket(&self, number: u8) -> Option<&Bucket<u8>> {
        match self.get(Name::bucket(number)) {
            Some(AnyRow::Bucket(bucket)) => Some(bucket),
            _ => None,
        }
    }

    /// Returns a bucket whose deletion the site must undo.
    pub(crate) fn bucket_to_keep(&self, number: u8) -> Option<&Bucket<u8>> {
        let position = self.rows.get(&Name::bucket(number))?.position;
        let bucket = self.bucket(number)?;
        (bucket.must_be_kept(&self.progress, position) && self.has_versions(number))
            .then_some(bucket)
    }

    /// Returns the versions that clients see.
    pub(crate) fn versions(&self) -> impl Iterator<Item = (Name, &Version<Etag, u8>)> {
        self.rows
            .iter()
            .filter_map(|(name, stored)| match &stored.row {
                AnyRow::Version(version) if !version.is_tombstone() => Some((*name, version)),
                _ => None,
            })
    }

    pub(crate) fn has_versions(&self, bucket: u8) -> bool {
        self.versions().any(|(name, _)| name.number() == bucket)
    }

    /// Writes a row and logs it.
    pub(crate) fn write(&mut self, name: Name, row: AnyRow, position: Stamp) {
        if let AnyRow::Member(record) = &row {
            let member = Member(name.number().into());
            match record.value {
                Some(true) => self.progress.add_peer(member),
                _ => self.progress.remove_peer(member),
            }
        }
        self.write_unlogged(name, row, position);
        self.log.push_back((position, name));
        self.progress.logged(position);
    }

    pub(crate) fn write_unlogged(&mut self, name: Name, row: AnyRow, position: Stamp) {
        let old = self.rows.get(&name).map(|stored| &stored.row);
        self.sum.replace(&self.key, name.as_ref(), old, &row);
        self.rows.insert(name, Stored { row, position });
    }

    pub(crate) fn set_member(&mut self, member: Member, is_member: bool) {
        let stamp = self.tick();
        self.write(
            Name::member(member),
            AnyRow::member(stamp, is_member),
            stamp,
        );
    }

    /// Purges the tombstones that may be purged and that `is_due` selects. Returns their names.
    pub(crate) fn purge(&mut self, mut is_due: impl FnMut() -> bool) -> Vec<Name> {
        let is_needed = |name: Name, row: &AnyRow| {
            !row.is_tombstone()
                || self.progress.keeps_for_return(&row.stamps(), &self.removed)
                || matches!(row, AnyRow::Bucket(_)) && self.has_versions(name.number())
        };
        let unneeded = self
            .rows
            .iter()
            .filter(|(name, stored)| !is_needed(**name, &stored.row));
        let mut unneeded: Vec<_> = unneeded
            .map(|(name, stored)| (*name, stored.position))
            .collect();
        unneeded.retain(|(_, position)| self.progress.may_purge(*position) && is_due());
        for (name, position) in &unneeded {
            self.rows.remove(name);
            self.progress.purged(*position);
        }
        unneeded.into_iter().map(|(name, _)| name).collect()
    }

    /// Removes the oldest changes from the log.
    pub(crate) fn trim(&mut self, count: usize) {
        for (position, _) in self.log.drain(..count) {
            self.progress.trimmed(position);
        }
    }
}
