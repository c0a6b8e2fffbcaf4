use super::*;

const HOSTS: [&str; 4] = ["a:1", "b:1", "c:1", "d:1"];
const FULL: DiskAbility = DiskAbility::Working { free: 0 };

fn id(name: u8) -> DiskId {
    DiskId([name; 16])
}

/// Healthy disks. Disk 23 is on node 2.
fn store(disks: &[u8]) -> StoreModel<'static> {
    let disk = |name: &u8| {
        let location = Location {
            node: (name / 10).into(),
            address: HOSTS[usize::from(name / 10)],
            ..Location::default()
        };
        (id(*name), (location, DiskAbility::HEALTHY))
    };
    StoreModel {
        disks: disks.iter().map(disk).collect(),
        ..StoreModel::default()
    }
}

fn class(data: u8, parity: u8, rows: &[&[u8]]) -> ClassLayout<'static> {
    let row = |disks: &&[u8]| PartitionRow {
        epoch: 1,
        slots: disks.iter().map(|name| Slot::at(id(*name))).collect(),
    };
    ClassLayout {
        coding: Coding::new(data, parity).unwrap(),
        spread: DomainLevel::Disk.into(),
        rows: rows.iter().map(row).collect(),
    }
}

fn set(store: &mut StoreModel<'_>, disk: u8, ability: DiskAbility) {
    store.disks.get_mut(&id(disk)).unwrap().1 = ability;
}

fn tolerated(store: &StoreModel<'_>, domains: usize, class: &ClassLayout<'_>) -> ToleratedFailures {
    let margin = DataMargin {
        domains,
        uncounted: Vec::new(),
    };
    store.tolerated_failures(DomainLevel::Disk, &[margin], std::slice::from_ref(class))
}

const NINE: [u8; 9] = [11, 21, 31, 12, 22, 32, 13, 23, 33];

fn five_and_four() -> ClassLayout<'static> {
    let mut class = class(5, 4, &[&NINE]);
    class.spread = ShardSpread {
        level: DomainLevel::Node,
        per_domain: 3,
    };
    class
}

#[test]
fn a_wide_store_notices_that_one_partition_cannot_be_read() {
    let class = class(2, 1, &[&[1, 2, 3], &[3, 4, 5]]);
    let readable = |disks| store(disks).readable_partitions(&class);
    assert_eq!(readable(&[2, 3, 4]), ReadablePartitions::All);
    assert_eq!(readable(&[3, 4, 5]), ReadablePartitions::Some);
    assert_eq!(readable(&[1, 5]), ReadablePartitions::None);
}

#[test]
fn a_full_disk_beside_a_dead_one_is_not_a_full_store() {
    let (mut store, class) = (store(&[1, 2, 3, 4]), class(2, 2, &[&[1, 2, 3, 4]]));
    set(&mut store, 1, FULL);
    set(&mut store, 2, FULL);
    assert_eq!(store.uploads(&class), UploadState::DisksFull);
    set(&mut store, 1, DiskAbility::Offline);
    assert_eq!(store.uploads(&class), UploadState::DisksFullAndOffline);
    set(&mut store, 2, DiskAbility::ReadOnly);
    assert_eq!(store.uploads(&class), UploadState::TooFewDisks);
}

#[test]
fn uploads_avoid_the_partitions_of_a_dead_disk() {
    let class = class(2, 1, &[&[1, 2, 4], &[1, 2, 3]]);
    let without_one = store(&[1, 2, 3, 5]);
    assert_eq!(without_one.uploads(&class), UploadState::Accepted);
    assert_eq!(without_one.missing_disks(&class), [id(4)].into());
    assert_eq!(store(&[2, 3, 4]).uploads(&class), UploadState::TooFewDisks);
}

#[test]
fn writes_are_ready_once_every_slot_of_a_lost_disk_has_its_next_disk() {
    let (store, mut class) = (store(&[3, 4]), class(1, 1, &[&[1, 2]]));
    class.rows.to_mut()[0].slots[0].next = Some(id(3));
    assert_eq!(store.uploads(&class), UploadState::TooFewDisks);
    assert_eq!(store.readable_partitions(&class), ReadablePartitions::Some);
    class.rows.to_mut()[0].slots[1].next = Some(id(4));
    assert_eq!(store.uploads(&class), UploadState::Accepted);
    assert_eq!(store.readable_partitions(&class), ReadablePartitions::All);
}

#[test]
fn a_machine_with_filled_or_failed_disks_is_no_worse_than_a_stopped_one() {
    let class = five_and_four();
    assert_eq!(
        store(&NINE).without(3).uploads(&class),
        UploadState::Accepted
    );
    for ability in [
        DiskAbility::Filled,
        DiskAbility::ReadOnly,
        DiskAbility::Offline,
    ] {
        let mut store = store(&NINE);
        for disk in [31, 32, 33] {
            set(&mut store, disk, ability);
            assert_eq!(store.uploads(&class), UploadState::Accepted, "{disk}");
        }
    }
}

/// Two disks of one machine do no harm, but two disks of different machines stop the uploads.
#[test]
fn the_search_finds_the_worst_choice_of_parts() {
    let found = tolerated(&store(&NINE), 4, &five_and_four());
    assert_eq!((found.reads, found.uploads), (4, Some(1)));
}

#[test]
fn directories_on_one_device_fail_together() {
    let class = class(2, 2, &[&[1, 2, 3, 4]]);
    let found = |devices: [&'static str; 4]| {
        let mut store = store(&[1, 2, 3, 4]);
        for ((location, _), device) in store.disks.values_mut().zip(devices) {
            location.device = device;
        }
        let found = tolerated(&store, 2, &class);
        (found.unit, found.reads, found.uploads.unwrap())
    };
    assert_eq!(found(["", "", "", ""]), (FailureUnit::Disk, 2, 1));
    assert_eq!(found(["a", "a", "b", "b"]), (FailureUnit::Disk, 1, 0));
    assert_eq!(found(["a", "a", "a", ""]), (FailureUnit::Disk, 0, 0));
    assert_eq!(found(["a"; 4]), (FailureUnit::Directory, 2, 1));
}
