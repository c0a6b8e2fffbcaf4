//! Finds damage in an open journal. Old groups are read only at the next start, when the store may need them.

use cairn_world::{Access, Disk, OpenMode, lock};
use std::io;

use super::format::{BLOCK, GroupHeader, Place, Seed};
use super::identity::{self, Identity};
use super::segments::Segment;
use super::sweep::{Window, payload_in, read_range, readable};
use super::{Journal, JournalError, segments};

impl Journal {
    /// Verifies the identity and one segment of the log on every replica of the disk. The segment is the one after `lap`,
    /// which is then set to its lap. A damaged identity is replaced, and nothing else is written. May block.
    ///
    /// Nothing is verified while the journal writes without a pause, because it soon replaces its segments then.
    ///
    /// # Errors
    /// [`JournalError::Damaged`] if the segment is damaged on any replica. After [`Journal::renew`] and a purge, it is
    /// removed.
    pub fn scrub_after(&self, lap: &mut u64) -> Result<(), JournalError> {
        drop(self.usable()?);
        let Some((seed, number, segment)) = self.segment_after(*lap) else {
            return Ok(());
        };
        *lap = segment.lap;
        let mut disks = self.shared.disk.replicas();
        if disks.is_empty() {
            disks.push(self.shared.disk.clone());
        }
        let name = segments::name(&self.shared.settings.dir, number);
        for disk in disks {
            self.scrub_identity(disk.as_ref())?;
            let bad = first_bad_group(disk.as_ref(), &name, &seed, number, &segment);
            let Some(from) = bad.map_err(|error| JournalError::failed(&name, &error))? else {
                continue;
            };
            // The segment may have been purged and used again meanwhile.
            if lock(&self.shared.back).writer.durable_oldest <= segment.lap {
                let path = disk.path(&name).unwrap_or_else(|| name.into());
                return Err(JournalError::Damaged {
                    file: path.display().to_string(),
                    from,
                    to: segment.used,
                    reason: "a group cannot be read".to_owned(),
                });
            }
            break;
        }
        Ok(())
    }

    /// The segment of the log that follows `lap`, or else the oldest one. `None` while the journal writes.
    fn segment_after(&self, lap: u64) -> Option<(Seed, u32, Segment)> {
        let back = self.shared.back.try_lock().ok()?;
        let (all, oldest) = (back.writer.segments.iter(), back.writer.durable_oldest);
        let live = all.filter(|(_, segment)| segment.lap >= oldest && segment.used > 0);
        let (number, next) = live.min_by_key(|(_, segment)| (segment.lap <= lap, segment.lap))?;
        Some((back.writer.seed.clone(), number, next.clone()))
    }

    fn scrub_identity(&self, disk: &dyn Disk) -> Result<(), JournalError> {
        let settings = &self.shared.settings;
        if matches!(identity::load(disk, settings)?, Identity::Ready(found) if !found.has_invalid_slot())
        {
            return Ok(());
        }
        let mut back = lock(&self.shared.back);
        drop(self.usable()?);
        if let Some(keeper) = &mut back.writer.keeper {
            let replaced = keeper.replace_file(self.shared.disk.as_ref(), settings);
            replaced.map_err(|error| JournalError::failed("replace the identity", &error))?;
            let path = disk.path(&identity::name(settings));
            tracing::warn!(?path, "the damaged identity of the journal was replaced");
        }
        Ok(())
    }
}

/// The offset of the first durable group of a segment that is damaged on `disk`, or the length of a truncated file.
fn first_bad_group(
    disk: &dyn Disk,
    name: &str,
    seed: &Seed,
    number: u32,
    segment: &Segment,
) -> io::Result<Option<u64>> {
    let Some(file) = readable(disk.open(name, OpenMode::Existing, Access::Direct))? else {
        return Ok(Some(0));
    };
    let (mut window, mut offset) = (Window::default(), 0);
    while offset < segment.used {
        let place = Place {
            file: number,
            offset,
        };
        let mut read = |len| read_range(&mut window, file.as_ref(), segment.len, place, len);
        let block = read(BLOCK as u64)?.unwrap_or_default();
        let header = GroupHeader::decode(seed, place, &block);
        let Some(header) = header.filter(|header| header.lap == segment.lap) else {
            return Ok(Some(offset));
        };
        let group = read(header.disk_len())?.unwrap_or_default();
        if payload_in(seed, place, &header, &group).is_none() {
            return Ok(Some(offset));
        }
        offset += header.disk_len();
    }
    let len = file.len()?;
    Ok((len < segment.len).then_some(len.min(segment.used)))
}
