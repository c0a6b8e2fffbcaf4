use cairn_model::limits::GIB;
use cairn_wire::metadata::{Disk, LeavingDisk};

use super::*;

const DAY: u64 = 24 * 60;

fn id(name: u8) -> Bytes {
    vec![name; 16].into()
}

/// A cluster that applies what the scales decide. They look once a minute.
struct Rig {
    cluster: ClusterRow,
    scales: Scales,
    minute: u64,
    used_percent: u64,
}

impl Rig {
    /// Disks of these sizes in GiB, which have been weighed.
    fn new(sizes: &[u64]) -> Self {
        let mut rig = Self {
            cluster: ClusterRow {
                ..ClusterRow::default()
            },
            scales: Scales::default(),
            minute: 0,
            used_percent: 10,
        };
        sizes.iter().for_each(|_| rig.add_disk());
        assert_eq!(rig.run(1, sizes), 1);
        rig
    }

    fn add_disk(&mut self) {
        self.cluster.disks.push(Disk {
            disk: id(u8::try_from(self.cluster.disks.len()).unwrap()),
            ..Disk::default()
        });
    }

    /// The first disks report these sizes for some minutes. Returns how often the disks were weighed.
    fn run(&mut self, minutes: u64, sizes: &[u64]) -> u32 {
        let report = |(name, size): (u8, &u64)| {
            let usable = size * GIB;
            let used = usable / 100 * self.used_percent;
            (id(name), ReportedRoom { usable, used })
        };
        let reported = (0..).zip(sizes).map(report).collect();
        let mut changes = 0;
        for _ in 0..minutes {
            self.minute += 1;
            let now = Duration::from_secs(60 * self.minute);
            if let Some(rooms) = self.scales.weigh(&self.cluster, &reported, now) {
                let is_kept = |old: &DiskRoom| rooms.iter().all(|new| new.disk != old.disk);
                self.cluster.rooms.retain(is_kept);
                self.cluster.rooms.extend(rooms);
                self.cluster.rooms.sort_by_key(|room| room.disk.clone());
                changes += 1;
            }
        }
        changes
    }

    fn stored(&self) -> Vec<u64> {
        let rooms = self.cluster.rooms.iter();
        rooms.map(|room| room.usable / GIB).collect()
    }
}

#[test]
fn a_new_disk_is_weighed_at_once_together_with_the_others() {
    let mut rig = Rig::new(&[100, 100]);
    rig.add_disk();
    assert_eq!(rig.run(5, &[90, 90]), 0, "it has not reported yet");
    assert_eq!(rig.run(5, &[90, 90, 90]), 1);
    assert_eq!(rig.stored(), [90, 90, 90]);
}

#[test]
fn small_or_common_changes_move_no_data() {
    let mut rig = Rig::new(&[1_000, 1_000, 400]);
    rig.used_percent = 95;
    assert_eq!(rig.run(3 * DAY, &[975, 1_000, 400]), 0);
    assert_eq!(rig.run(3 * DAY, &[500, 500, 200]), 0);
    assert_eq!(rig.run(3 * DAY, &[]), 0);
}

#[test]
fn a_lasting_change_is_stored_after_a_day() {
    let mut rig = Rig::new(&[1_000, 1_000]);
    assert_eq!(rig.run(DAY, &[950, 1_000]), 0);
    assert_eq!(rig.run(3 * DAY, &[950, 1_000]), 1);
    assert_eq!(rig.stored(), [950, 1_000]);
}

#[test]
fn a_nearly_full_store_gets_the_room_of_a_resized_disk_soon() {
    let mut rig = Rig::new(&[1_000, 1_000]);
    rig.used_percent = 85;
    assert_eq!(rig.run(10, &[2_000, 1_000]), 0);
    assert_eq!(rig.run(1, &[2_000, 1_000]), 1);
}

#[test]
fn files_that_come_and_go_every_day_cause_no_permanent_moves() {
    let mut rig = Rig::new(&[1_000, 1_000]);
    let week = |rig: &mut Rig| -> u32 {
        let day = |_| rig.run(DAY / 2, &[700, 1_000]) + rig.run(DAY / 2, &[1_000, 1_000]);
        (0..7).map(day).sum()
    };
    assert_eq!(week(&mut rig), 0);
    rig.used_percent = 90;
    assert_eq!(week(&mut rig), 4);
    assert_eq!(week(&mut rig), 0);
}

#[test]
fn disks_that_take_no_data_are_left_out() {
    let mut rig = Rig::new(&[100, 100, 100]);
    rig.cluster.absent.push(id(1));
    // A lost disk has no size, and its node may still report it.
    rig.cluster.rooms.pop();
    rig.cluster.leaving.push(LeavingDisk {
        disk: id(2),
        lost: true,
    });
    assert_eq!(rig.run(2 * DAY, &[100, 5, 5]), 0);
}
