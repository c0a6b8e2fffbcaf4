//! Free space on the disks with the metadata.
//!
//! A voter whose log cannot grow has to wait, which does no more harm than its death. If that happened to a majority of the
//! voters, not even deletes would be possible. So commands that need space are refused unless a majority has room for them.

use std::sync::Mutex;
use std::time::Duration;

use cairn_maintenance::backup_holds::BACKUP_JOB;
use cairn_wire::commands::{self, Space};
use cairn_wire::metadata::entry::Command;
use cairn_world::{Disk, lock};

use super::host::RaftHost;
use super::levels::Reported;

/// The kinds of jobs that start on a full disk too, because they save the data or free space. The number of jobs is limited.
const URGENT_JOBS: [&str; 3] = [BACKUP_JOB, "backup-prune", "delete"];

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
    /// The room that a command needs.
    pub(crate) fn needed_by(command: &Command) -> Self {
        if matches!(command, Command::SubmitJob(job) if URGENT_JOBS.contains(&job.kind.as_str())) {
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

/// How long a caller waits for a measurement. A disk that hangs may never answer.
const MEASUREMENT_WITHIN: Duration = Duration::from_millis(100);

/// The room on the own disk. To ask the file system for every command would cost a fiftieth of a small upload.
#[derive(Debug, Default)]
pub(super) struct Own(Mutex<Measurements>);

#[derive(Debug, Default)]
struct Measurements {
    last: Option<(Duration, Room)>,
    is_measuring: bool,
}

impl Own {
    /// Whether the caller has to measure the disk, and to call [`Own::note`].
    fn begin(&self, now: Duration) -> bool {
        let mut own = lock(&self.0);
        let is_valid = |(at, _): (Duration, Room)| now.saturating_sub(at) < MEASUREMENT_VALID;
        !own.last.is_some_and(is_valid) && !std::mem::replace(&mut own.is_measuring, true)
    }

    fn note(&self, now: Duration, room: Room) {
        *lock(&self.0) = Measurements {
            last: Some((now, room)),
            is_measuring: false,
        };
    }

    fn last(&self) -> Room {
        lock(&self.0).last.map_or(Room::Contents, |(_, room)| room)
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

    /// The room of `member`; `None` without a recent report.
    pub(super) fn of(&self, member: u64, now: Duration) -> Option<Room> {
        self.0.of(member, now)
    }
}

/// The room that a majority of the `voters` has, given the rooms of those that work. `None` if these are no majority.
fn of_majority(mut working: Vec<Room>, voters: usize) -> Option<Room> {
    working.sort_unstable();
    working.into_iter().rev().nth(voters / 2)
}

impl RaftHost {
    /// Measures the own disk, unless the last measurement is recent.
    pub(crate) async fn measure_room(&self) {
        let inner = self.inner.as_ref();
        if !inner.room.begin(inner.clock.monotonic()) {
            return;
        }
        let host = self.clone();
        let measure = move || host.finish_measurement();
        if inner.settings.inline {
            return measure();
        }
        tokio::select! {
            biased;
            _ = tokio::task::spawn_blocking(measure) => {}
            () = inner.clock.sleep(MEASUREMENT_WITHIN) => {}
        }
    }

    /// Measures the own disk for an idle process, which does not measure by itself. This function may block.
    pub fn measure_room_blocking(&self) {
        if self.inner.room.begin(self.inner.clock.monotonic()) {
            self.finish_measurement();
        }
    }

    fn finish_measurement(&self) {
        let inner = self.inner.as_ref();
        let snapshot = inner.stores.snapshot_expected();
        let room = Room::on(inner.disk.as_ref(), inner.settings.keep_free, snapshot);
        inner.room.note(inner.clock.monotonic(), room);
        if room < Room::Contents {
            inner.clock.note_activity();
        }
    }

    /// The room on the disk of this member, as last measured.
    pub(super) fn own_room(&self) -> Room {
        self.inner.room.last()
    }

    /// Whether the disk of this member is too full for small objects.
    #[must_use]
    pub fn lacks_room(&self) -> bool {
        self.own_room() < Room::Contents
    }

    /// About how many bytes the log and the newest snapshot have together.
    #[must_use]
    pub fn stored_len(&self) -> u64 {
        self.shelf().newest_len() + self.inner.journal.usage().live_len
    }

    /// The room of each voter that answers this leader and takes its entries.
    pub(super) fn working_voters(&self) -> Vec<(Room, u64)> {
        let inner = self.inner.as_ref();
        let (stalled, now) = (self.stalled_members(), inner.clock.monotonic());
        let room = |voter: u64| {
            if voter == inner.settings.node_id {
                return Some((self.own_room(), voter));
            }
            Some((inner.peers.room.of(voter, now)?, voter))
        };
        let working = inner.raft.voter_ids().filter(|id| !stalled.contains(id));
        working.filter_map(room).collect()
    }

    /// The room that a majority of the voters has. Without a working majority, commands fail for that reason instead.
    pub(crate) fn room(&self) -> Room {
        if self.is_alone() {
            return self.own_room();
        }
        let voters = self.inner.raft.voter_ids().count();
        let working = self.working_voters().into_iter();
        let mut rooms: Vec<Room> = working.map(|(room, _)| room).collect();
        if !self.has_led_for_a_while() {
            // The voters with room may not have answered yet.
            rooms.resize(voters, Room::Contents);
        }
        of_majority(rooms, voters).unwrap_or(Room::Contents)
    }

    /// A voter that keeps up and has more room than this leader. `passed_over` is chosen last.
    pub(super) fn roomier_voter(&self, passed_over: Option<u64>) -> Option<u64> {
        let own = self.own_room();
        let working = self.working_voters().into_iter();
        let better = working.filter(|(room, voter)| *room > own && self.keeps_up(*voter));
        let best = better.max_by_key(|(room, voter)| (Some(*voter) != passed_over, *room));
        best.map(|(_, voter)| voter)
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::SubmitJob;
    use cairn_world::sim::SimDisk;

    use super::*;
    use crate::raft::settings::REPORT_VALID;

    #[test]
    fn only_backups_and_deletions_start_on_a_full_disk() {
        for (kind, needed) in [
            (BACKUP_JOB, Room::Deletes),
            ("backup-prune", Room::Deletes),
            ("delete", Room::Deletes),
            ("copy", Room::Rows),
        ] {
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
    fn the_own_disk_is_measured_again_after_a_while_by_one_caller() {
        let own = Own::default();
        assert!(own.begin(Duration::ZERO));
        assert!(!own.begin(REPORT_VALID), "the disk has not answered");
        own.note(REPORT_VALID, Room::Rows);
        assert!(!own.begin(REPORT_VALID + MEASUREMENT_VALID / 2));
        assert!(own.begin(REPORT_VALID + MEASUREMENT_VALID));
        assert_eq!(own.last(), Room::Rows);
    }

    #[test]
    fn the_room_of_a_majority_counts() {
        use Room::{Contents, Deletes, Rows};
        for (working, voters, room) in [
            (vec![Contents, Deletes, Contents], 3, Some(Contents)),
            (vec![Contents, Deletes, Rows], 3, Some(Rows)),
            (vec![Contents, Deletes], 3, Some(Deletes)),
            (vec![Contents, Deletes], 2, Some(Deletes)),
            (vec![Contents, Contents, Deletes, Deletes], 4, Some(Deletes)),
            (vec![Deletes], 3, None),
        ] {
            assert_eq!(of_majority(working.clone(), voters), room, "{working:?}");
        }
    }
}
