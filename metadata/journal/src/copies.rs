//! Reads one or more copies of a journal as one. A group counts if any copy has it, or if its sectors can be put together
//! from several copies.
//!
//! The copies must have had the same writes, except for those that a crash interrupted.

use bytes::Bytes;
use cairn_world::{Access, AlignedBuf, Disk, DiskFile, OpenMode};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use super::format::{BLOCK, GroupHeader, HEADER_LEN, Place, Seed};
use super::identity::{self, Identity};
use super::sweep::{self, Headers, Window, payload_in, read_range, readable};
use super::{JournalError, JournalSettings, segments};

/// The smallest unit that a disk loses.
const SECTOR: usize = 512;
/// Most combinations of sectors that are tried for a group that is damaged in every copy.
const COMBINATIONS_MAX: usize = 1_024;

/// The segment files on one disk.
struct Replica {
    /// Each file with its length.
    files: BTreeMap<u32, (Arc<dyn DiskFile>, u64)>,
    window: Window,
}

impl Replica {
    fn open(disk: &dyn Disk, dir: &str) -> io::Result<Self> {
        let mut files = BTreeMap::new();
        let names = readable(disk.list(dir))?.unwrap_or_default();
        for number in names.iter().filter_map(|name| segments::parse(name)) {
            let name = segments::name(dir, number);
            if let Some(file) = readable(disk.open(&name, OpenMode::Existing, Access::Direct))? {
                let len = segments::whole_blocks(file.len()?);
                files.insert(number, (file, len));
            }
        }
        let window = Window::default();
        Ok(Self { files, window })
    }

    fn read(&mut self, place: Place, len: u64) -> io::Result<Option<Bytes>> {
        match self.files.get(&place.file) {
            Some((file, file_len)) => read_range(&mut self.window, &**file, *file_len, place, len),
            None => Ok(None),
        }
    }

    /// The bytes of a group or seal, if this copy has it intact.
    fn intact(
        &mut self,
        seed: &Seed,
        place: Place,
        header: &GroupHeader,
    ) -> io::Result<Option<Bytes>> {
        let group = self.read(place, header.disk_len())?;
        Ok(group.filter(|group| {
            GroupHeader::decode(seed, place, group).as_ref() == Some(header)
                && (header.seal || payload_in(seed, place, header, group).is_some())
        }))
    }

    /// Recovers the salt from the first groups of the segments, and returns it with the lap of that group.
    fn recover_seed(&mut self, owner: &Seed) -> io::Result<Option<(u64, Seed)>> {
        let mut newest: Option<(u64, Seed)> = None;
        for file in Vec::from_iter(self.files.keys().copied()) {
            let place = Place { file, offset: 0 };
            let block = self.read(place, BLOCK as u64)?.unwrap_or_default();
            let Some(seed) = owner.solve_salt(place, &block) else {
                continue;
            };
            // The length in a damaged header can be anything.
            let len = self.files.get(&file).map_or(0, |(_, len)| *len);
            if let Some(header) = GroupHeader::decode(&seed, place, &block)
                && !header.seal
                && header.disk_len() <= len
                && newest.as_ref().is_none_or(|(lap, _)| *lap < header.lap)
                && self.intact(&seed, place, &header)?.is_some()
            {
                newest = Some((header.lap, seed));
            }
        }
        Ok(newest)
    }
}

/// A segment, as far as any copy has it.
#[derive(Default)]
pub(super) struct Lap {
    pub(super) lap: u64,
    pub(super) len: u64,
    pub(super) headers: Headers,
}

/// All copies of a journal.
pub(super) struct Copies {
    replicas: Vec<Replica>,
    pub(super) seed: Seed,
    /// The newest lap that an identity file records. `None` if all of them are lost.
    pub(super) noted_lap: Option<u64>,
    /// The segments by their file numbers.
    pub(super) laps: BTreeMap<u32, Lap>,
}

fn failed(error: io::Error) -> JournalError {
    JournalError::failed("read the journal", &error)
}

impl Copies {
    /// Reads the identities and the headers of all groups. Nothing is written.
    pub(super) fn open(
        disks: &[Arc<dyn Disk>],
        settings: &JournalSettings,
    ) -> Result<Self, JournalError> {
        let mut copies = Self {
            replicas: Vec::new(),
            seed: Seed {
                salt: [0; 16],
                cluster_id: settings.cluster_id,
                node_id: settings.node_id,
            },
            noted_lap: None,
            laps: BTreeMap::new(),
        };
        for disk in disks {
            let replica = Replica::open(disk.as_ref(), &settings.dir).map_err(failed)?;
            copies.replicas.push(replica);
            // A journal that replaces another one has later laps.
            if let Identity::Ready(keeper) = identity::load(disk.as_ref(), settings)?
                && copies.noted_lap < Some(keeper.newest_lap)
            {
                copies.noted_lap = Some(keeper.newest_lap);
                copies.seed = keeper.seed;
            }
        }
        if copies.noted_lap.is_none() {
            copies.recover_seed().map_err(failed)?;
        }
        copies.scan().map_err(failed)?;
        Ok(copies)
    }

    fn recover_seed(&mut self) -> io::Result<()> {
        let mut found = Vec::new();
        for replica in &mut self.replicas {
            found.extend(replica.recover_seed(&self.seed)?);
        }
        if let Some((_, seed)) = found.into_iter().max_by_key(|(lap, _)| *lap) {
            self.seed = seed;
        }
        Ok(())
    }

    fn scan(&mut self) -> io::Result<()> {
        // A group overwrites the seal with its number, and a lap overwrites the laps before it.
        let age = |header: &GroupHeader| (header.lap, header.number, !header.seal);
        for (number, (file, len)) in self.replicas.iter().flat_map(|replica| &replica.files) {
            let lap = self.laps.entry(*number).or_default();
            lap.len = lap.len.max(*len);
            for (at, header) in sweep::headers(&self.seed, *number, file.as_ref(), *len)? {
                lap.lap = lap.lap.max(header.lap);
                if lap.headers.get(&at).map(age) < Some(age(&header)) {
                    lap.headers.insert(at, header);
                }
            }
        }
        for Lap { lap, headers, .. } in self.laps.values_mut() {
            headers.retain(|_, header| header.lap == *lap);
        }
        Ok(())
    }

    /// The newest lap that was begun.
    pub(super) fn newest_lap(&self) -> u64 {
        self.laps.values().map(|lap| lap.lap).max().unwrap_or(0)
    }

    /// The headers of the laps that the log needs, in the order of their numbers, and the oldest of these laps.
    pub(super) fn needed(&mut self) -> Result<(Vec<(Place, GroupHeader)>, u64), JournalError> {
        let mut all = Vec::new();
        for (&file, lap) in &self.laps {
            let placed = |(&offset, &header)| (Place { file, offset }, header);
            all.extend(lap.headers.iter().map(placed));
        }
        all.sort_by_key(|(_, header): &(Place, GroupHeader)| {
            (header.number, !header.seal, header.lap)
        });
        let mut oldest = 0;
        for (place, header) in all.iter().rev() {
            if header.seal || self.payload(*place, header)?.is_some() {
                oldest = header.oldest_lap;
                break;
            }
        }
        all.retain(|(_, header)| header.lap >= oldest);
        Ok((all, oldest))
    }

    /// The payload of a group; `None` if the group is lost.
    pub(super) fn payload(
        &mut self,
        place: Place,
        header: &GroupHeader,
    ) -> Result<Option<Bytes>, JournalError> {
        let group = self.group(place, header).map_err(failed)?;
        let end = HEADER_LEN + header.payload_len as usize;
        Ok(group.map(|group| group.slice(HEADER_LEN..end)))
    }

    fn group(&mut self, place: Place, header: &GroupHeader) -> io::Result<Option<Bytes>> {
        for replica in &mut self.replicas {
            if let Some(group) = replica.intact(&self.seed, place, header)? {
                return Ok(Some(group));
            }
        }
        let mut files = (self.replicas.iter()).filter_map(|replica| replica.files.get(&place.file));
        if files.all(|(_, len)| place.offset + header.disk_len() > *len) {
            return Ok(None);
        }
        let sectors = self.sectors(place, header)?;
        let combinations = sectors.iter().map(Vec::len).fold(1, usize::saturating_mul);
        let head = header.encode(&self.seed, place);
        Ok(
            (0..combinations.min(COMBINATIONS_MAX)).find_map(|mut choice| {
                let mut group = Vec::with_capacity(sectors.len() * SECTOR);
                for versions in &sectors {
                    group.extend_from_slice(versions.get(choice % versions.len())?);
                    choice /= versions.len();
                }
                *group.first_chunk_mut()? = head;
                let group = Bytes::from(group);
                payload_in(&self.seed, place, header, &group).map(|_| group)
            }),
        )
    }

    /// The different versions of each sector of a group. Zeros come last, because they are the usual damage.
    fn sectors(&mut self, place: Place, header: &GroupHeader) -> io::Result<Vec<Vec<Bytes>>> {
        let mut sectors = Vec::new();
        for offset in (place.offset..place.offset + header.disk_len()).step_by(BLOCK) {
            let mut blocks = Vec::new();
            for replica in &mut self.replicas {
                blocks.extend(replica.read(Place { offset, ..place }, BLOCK as u64)?);
            }
            for from in (0..BLOCK).step_by(SECTOR) {
                let sector =
                    |block: &Bytes| Bytes::copy_from_slice(&block.slice(from..from + SECTOR));
                let mut versions: Vec<Bytes> = blocks.iter().map(sector).collect();
                versions.sort_by(|one, other| other.cmp(one));
                versions.dedup();
                sectors.push(versions);
            }
        }
        Ok(sectors)
    }

    /// Gives copy number `at` what only other copies have. Returns whether it lacked anything.
    fn complete(
        &mut self,
        at: usize,
        disk: &dyn Disk,
        needed: &[(Place, GroupHeader)],
        dir: &str,
    ) -> io::Result<bool> {
        let mut changed = BTreeMap::new();
        for (place, header) in needed {
            let Some(replica) = self.replicas.get_mut(at) else {
                break;
            };
            if replica.intact(&self.seed, *place, header)?.is_some() {
                continue;
            }
            let own = replica.read(*place, BLOCK as u64)?.unwrap_or_default();
            let bytes = match self.group(*place, header)? {
                Some(group) => group,
                None if GroupHeader::decode(&self.seed, *place, &own) == Some(*header) => continue,
                // The header of a lost group still proves that the groups before it were durable.
                None => Bytes::copy_from_slice(&header.encode(&self.seed, *place)),
            };
            let file = match changed.remove(&place.file) {
                Some(file) => file,
                None => open_or_create(disk, &segments::name(dir, place.file))?,
            };
            let mut aligned = AlignedBuf::zeroed(bytes.len());
            aligned
                .as_mut_slice()
                .iter_mut()
                .zip(&bytes)
                .for_each(|(to, from)| *to = *from);
            file.write_at(aligned.as_slice(), place.offset)?;
            changed.insert(place.file, file);
        }
        for (number, file) in &changed {
            // A truncated file must not look complete before it has its groups.
            file.sync()?;
            let (len, full) = (file.len()?, self.laps.get(number).map_or(0, |lap| lap.len));
            if len < full {
                file.allocate(len, full - len)?;
                file.sync()?;
            }
        }
        disk.sync_dir(dir)?;
        Ok(!changed.is_empty())
    }
}

fn open_or_create(disk: &dyn Disk, name: &str) -> io::Result<Arc<dyn DiskFile>> {
    match disk.open(name, OpenMode::Existing, Access::Direct) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            disk.open(name, OpenMode::CreateNew, Access::Direct)
        }
        opened => opened,
    }
}

/// Gives each copy of a closed journal the groups and the identity that only other copies have intact. No intact group is
/// overwritten. A copy that cannot be written stays as it is.
///
/// # Errors
/// A copy belongs to another member, or cannot be accessed.
pub fn mend(disks: &[Arc<dyn Disk>], settings: &JournalSettings) -> Result<(), JournalError> {
    let mut copies = Copies::open(disks, settings)?;
    let (needed, _) = copies.needed()?;
    for (at, disk) in disks.iter().enumerate() {
        let path = disk.path(&settings.dir);
        let completed = copies.complete(at, disk.as_ref(), &needed, &settings.dir);
        if completed.is_err()
            && let Some(replica) = copies.replicas.get(at)
        {
            // Otherwise the page cache could make this copy look complete. If this fails too, so will its reads.
            for (file, _) in replica.files.values() {
                let _ = file.forget_cached();
            }
        }
        let mended = completed.map_err(|error| JournalError::failed("write a group", &error));
        let mended = mended.and_then(|lacked_groups| {
            let Some(lap) = copies.noted_lap else {
                return Ok(lacked_groups);
            };
            let own = identity::load(disk.as_ref(), settings)?;
            if matches!(own, Identity::Ready(own) if own.seed == copies.seed && own.newest_lap == lap) {
                return Ok(lacked_groups);
            }
            identity::overwrite(disk.as_ref(), settings, &copies.seed, lap).map(|()| true)
        });
        match mended {
            Ok(false) => {}
            Ok(true) => tracing::warn!(
                ?path,
                "this copy of the journal was completed from the other copies"
            ),
            Err(error) => {
                tracing::error!(?path, %error, "this copy of the journal could not be repaired")
            }
        }
    }
    Ok(())
}

/// Removes the segments that are newer than the identity of the journal. An older copy that was unpacked over the journal
/// leaves them. The caller must know that this has happened, because the identity can also be a lap behind after a crash.
///
/// # Errors
/// The journal belongs to another member, or the disk failed.
pub fn remove_later_segments(
    disk: &Arc<dyn Disk>,
    settings: &JournalSettings,
) -> Result<(), JournalError> {
    let copies = Copies::open(std::slice::from_ref(disk), settings)?;
    let failed = |error| JournalError::failed("remove a later segment", &error);
    for (file, lap) in &copies.laps {
        if copies.noted_lap.is_some_and(|noted| lap.lap > noted) {
            disk.remove(&segments::name(&settings.dir, *file))
                .map_err(failed)?;
            disk.sync_dir(&settings.dir).map_err(failed)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
