use cairn_wire::metadata::{NodeMaintenance, RepairSettings};

use super::*;
use crate::moves::tests::{bytes, cluster, id, lose, moving, seats};
use crate::protection::tests::total;
use crate::slot_sizes::SlotSizes;

const SILENT: DiskHealth = DiskHealth::Silent(Duration::from_secs(600));

fn store(disks: u8) -> ClusterAnswer {
    cluster(2, disks)
}

fn first(cluster: &ClusterAnswer, away: &[(u8, DiskHealth)], lacking: u64) -> AwayDisk {
    let facts = AbsenceFacts {
        cluster,
        seats: &seats(cluster),
        health: &away.iter().map(|(name, one)| (id(*name), *one)).collect(),
        lacking,
        now_ms: 1_000,
    };
    facts.away_disks().remove(0)
}

fn remedy(cluster: &ClusterAnswer) -> Remedy {
    first(cluster, &[(1, SILENT)], 0).remedy()
}

#[test]
fn a_silent_disk_waits_for_an_hour_and_a_failed_one_does_not() {
    let silent = first(&store(4), &[(1, SILENT)], 0);
    assert_eq!(silent.remedy(), Remedy::Waiting);
    assert_eq!((silent.away_ms, silent.begins_in_ms), (600_000, 3_000_000));
    let failed = first(&store(4), &[(1, DiskHealth::Failed(Duration::ZERO))], 0);
    assert_eq!((failed.remedy(), failed.begins_in_ms), (Remedy::Waiting, 0));
}

#[test]
fn a_disk_does_not_wait_once_another_node_works_at_its_address() {
    let begins_in_ms = |address: &str, health| {
        let mut cluster = store(4);
        for (node, disk) in (1..).zip(&mut cluster.disks) {
            disk.node = node;
        }
        let row = |node, address: &str| Node {
            node,
            address: address.to_owned(),
            ..Node::default()
        };
        cluster.nodes = vec![row(1, "m1:9100"), row(4, address)];
        let away = first(&cluster, &[(1, SILENT), (4, health)], 0);
        assert_eq!(away.remedy(), Remedy::Waiting);
        away.begins_in_ms
    };
    let ready = DiskHealth::Ready { free: None };
    assert_eq!(begins_in_ms("m1:9100", ready), 0);
    assert_eq!(begins_in_ms("m4:9100", ready), 3_000_000);
    assert_eq!(
        begins_in_ms("m1:9100", DiskHealth::Unheard(Duration::ZERO)),
        3_000_000
    );
}

#[test]
fn each_guard_names_itself() {
    assert_eq!(remedy(&store(3)), Remedy::TooFewDomains);
    let mut never = store(4);
    never.repair = Some(RepairSettings {
        begin_after_ms: u64::MAX,
        ..RepairSettings::default()
    });
    assert_eq!(remedy(&never), Remedy::SwitchedOff);
    let mut restored = store(4);
    restored.frozen_since = 2;
    assert_eq!(remedy(&restored), Remedy::Restore);
    let full = first(&store(4), &[(1, SILENT)], 77);
    assert_eq!((full.remedy(), full.lacking), (Remedy::NoRoom, 77));
}

#[test]
fn a_pool_without_a_spare_disk_does_not_keep_another_from_its_repair() {
    let mut cluster = store(4);
    cluster.pools = cluster.pool_set().all().to_vec();
    cluster.pools.push(cluster.pools[0].clone());
    cluster.pools[0].uses[0].is_given_up = true;
    cluster.pools[1].number = 1;
    let mut wide = cluster.partitions.clone();
    for row in &mut wide {
        row.pool = 1;
        row.current = (1..=4).map(bytes).collect();
    }
    cluster.partitions.extend(wide);
    assert_eq!(remedy(&cluster), Remedy::Waiting);
    assert_eq!(
        first(&cluster, &[(4, SILENT)], 0).remedy(),
        Remedy::TooFewDomains
    );
}

#[test]
fn maintenance_holds_a_repair_back_until_it_ends() {
    let mut cluster = store(4);
    let node = 1;
    cluster.maintenance = vec![NodeMaintenance {
        node,
        until_ms: 1_001,
    }];
    assert_eq!(remedy(&cluster), Remedy::Maintenance);
    cluster.maintenance[0].until_ms = 1_000;
    assert_eq!(remedy(&cluster), Remedy::Waiting);
}

#[test]
fn several_domains_block_a_repair_unless_the_others_are_dealt_with() {
    let both = [(1, SILENT), (2, SILENT)];
    let mut cluster = store(6);
    assert_eq!(first(&cluster, &both, 0).remedy(), Remedy::SeveralDomains);
    cluster.disks[1].node = 1;
    assert_eq!(first(&cluster, &both, 0).remedy(), Remedy::Waiting);
    let mut cluster = store(6);
    lose(&mut cluster, 2, true);
    assert_eq!(first(&cluster, &both, 0).remedy(), Remedy::Waiting);
}

#[test]
fn an_absent_disk_is_emptied_when_it_has_no_slots() {
    let mut cluster = store(4);
    cluster.absent.push(bytes(1));
    assert_eq!(remedy(&cluster), Remedy::Emptying);
    for row in &mut cluster.partitions {
        row.current[0] = bytes(4);
    }
    assert_eq!(remedy(&cluster), Remedy::Emptied);
}

#[test]
fn the_room_that_counts_is_that_of_the_disks_which_would_get_the_slots() {
    let cluster = store(4);
    let totals: Vec<_> = (0..4).map(|partition| total(partition, 1, 100)).collect();
    let fill = StoreFill {
        idle: BTreeSet::new(),
        sizes: Some(SlotSizes::new(&totals)),
        free: BTreeMap::from([(id(2), 10_000), (id(4), 330)]),
    };
    let health = HealthMap::from([(id(1), SILENT)]);
    assert_eq!(lacking_room(&cluster, &seats(&cluster), &health, &fill), 70);
}

#[test]
fn nothing_is_being_rebuilt_while_the_only_destination_is_offline() {
    let mut cluster = store(4);
    cluster.absent.push(bytes(1));
    moving(&mut cluster, 0, 0, 4, 9);
    let without = |disk| first(&cluster, &[(1, SILENT), (disk, SILENT)], 0).remedy();
    assert_eq!(without(4), Remedy::TooFewDomains);
    assert_eq!(without(2), Remedy::Emptying);
}
