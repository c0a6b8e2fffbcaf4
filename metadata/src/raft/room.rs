//! Free space on the disks with the metadata.
//!
//! A voter whose log cannot grow has to wait. If that happened to a majority of the voters, not even deletes
//! would be possible. So commands that need space are refused while any voter has too little.

use std::sync::Mutex;
use std::time::Duration;

use cairn_maintenance::backup_holds::BACKUP_JOB;
use cairn_wire::commands::{self, Space};
use cairn_wire::metadata::entry::Command;
use cairn_world::{Disk, lock};

use super::levels::Reported;

/// The commands that a disk has room for. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Room {
    /// Deletes, and commands that end something.
    Deletes,
    /// Rows of objects whose data is on the storage nodes.
    Rows,
    /// The data of small objects too.
    Contents,
}

impl Room {
    /// The room that a command needs. A backup must start on a full disk too, and the number of jobs is limited.
    pub(crate) fn needed_by(command: &Command) -> Self {
        if matches!(command, Command::SubmitJob(job) if job.kind == BACKUP_JOB) {
            return Self::Deletes;
        }
        match commands::space(command) {
            Space::Deletes => Self::Deletes,
            Space::Rows => Self::Rows,
            Space::Contents => Self::Contents,
        }
    }

    /// The room on `disk`, besides another snapshot of `snapshot` bytes. Small objects must leave `keep_free` bytes
    /// free, and rows half as many. If a disk does not report its free space, it is assumed to have enough.
    pub(super) fn on(disk: &dyn Disk, keep_free: u64, snapshot: u64) -> Self {
        if keep_free == 0 {
            return Self::Contents;
        }
        match disk
            .space()
            .map(|space| space.free.saturating_sub(snapshot))
        {
            Ok(free) if free < keep_free / 2 => Self::Deletes,
            Ok(free) if free < keep_free => Self::Rows,
            _ => Self::Contents,
        }
    }

    /// The encoding in messages. It is 0 for enough room, as from a build that does not report it.
    pub(super) fn lack(self) -> u32 {
        match self {
            Self::Contents => 0,
            Self::Rows => 1,
            Self::Deletes => 2,
        }
    }

    fn of_lack(lack: u32) -> Self {
        match lack {
            0 => Self::Contents,
            1 => Self::Rows,
            _ => Self::Deletes,
        }
    }
}

/// How long a measurement of the own disk is valid. In this time, commands add some MiB at most.
const MEASUREMENT_VALID: Duration = Duration::from_millis(20);

/// The room on the own disk. To ask the file system for every command would cost a fiftieth of a small upload.
#[derive(Debug, Default)]
pub(super) struct Own(Mutex<Option<(Duration, Room)>>);

impl Own {
    /// Returns the last measurement, or calls `measure` if it is too old.
    pub(super) fn room(&self, now: Duration, measure: impl FnOnce() -> Room) -> Room {
        let mut last = lock(&self.0);
        let valid = last.filter(|(at, _)| now.saturating_sub(*at) < MEASUREMENT_VALID);
        let (_, room) = *last.insert(valid.unwrap_or_else(|| (now, measure())));
        room
    }
}

/// The room on the disks of the other members.
#[derive(Debug, Default)]
pub(super) struct Others(Reported<Room>);

impl Others {
    /// Notes a report of `member`.
    pub(super) fn note(&self, member: u64, lack: u32, now: Duration) {
        self.0.note(member, Room::of_lack(lack), now);
    }

    /// The room that all of `members` have. A member without a recent report is not counted.
    pub(super) fn least(&self, members: impl Iterator<Item = u64>, now: Duration) -> Room {
        let rooms = members.filter_map(|member| self.0.of(member, now));
        rooms.min().unwrap_or(Room::Contents)
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::SubmitJob;
    use cairn_world::sim::SimDisk;

    use super::*;
    use crate::raft::settings::REPORT_VALID;

    #[test]
    fn only_the_job_of_a_backup_starts_on_a_full_disk() {
        for (kind, needed) in [(BACKUP_JOB, Room::Deletes), ("copy", Room::Rows)] {
            let job = SubmitJob {
                kind: kind.to_owned(),
                ..SubmitJob::default()
            };
            assert_eq!(Room::needed_by(&Command::SubmitJob(job)), needed);
        }
    }

    #[test]
    fn small_objects_are_refused_first_and_then_rows() {
        let disk = SimDisk::new(1);
        for (capacity, room) in [
            (1_100, Room::Contents),
            (1_099, Room::Rows),
            (600, Room::Rows),
            (599, Room::Deletes),
            (50, Room::Deletes),
        ] {
            disk.set_capacity(capacity);
            assert_eq!(Room::on(&disk, 1_000, 100), room, "{capacity}");
            assert_eq!(Room::on(&disk, 0, 100), Room::Contents);
            assert_eq!(Room::of_lack(room.lack()), room);
        }
    }

    #[test]
    fn the_own_disk_is_measured_again_after_a_while() {
        let own = Own::default();
        assert_eq!(own.room(Duration::ZERO, || Room::Rows), Room::Rows);
        let soon = MEASUREMENT_VALID / 2;
        assert_eq!(own.room(soon, || Room::Deletes), Room::Rows);
        let later = MEASUREMENT_VALID;
        assert_eq!(own.room(later, || Room::Deletes), Room::Deletes);
    }

    #[test]
    fn the_least_room_of_any_voter_counts_while_its_report_is_recent() {
        let (others, second) = (Others::default(), Duration::from_secs(1));
        let least = |now| others.least([1, 2, 3].into_iter(), now);
        others.note(2, Room::Rows.lack(), second);
        others.note(3, Room::Deletes.lack(), second);
        others.note(9, Room::Deletes.lack(), 2 * second); // not a voter
        assert_eq!(least(2 * second), Room::Deletes);
        others.note(3, Room::Contents.lack(), 2 * second);
        assert_eq!(least(2 * second), Room::Rows);
        assert_eq!(
            least(second + REPORT_VALID),
            Room::Contents,
            "the reports are too old"
        );
    }
}
