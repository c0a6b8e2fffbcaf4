//! Metrics of the protection of the data, of the work that is left, and of the capacity.
//!
//! A value that is not known has no series. An old value or a 0 would say that all is well.

use std::collections::BTreeMap;

use cairn_api::cluster::{Capacity, Tolerance};
use cairn_placement::capacity::UnusableReason;
use cairn_service::cluster::repair::{REMEDIES, lacks_shards, lost_bytes, recoding_bytes};
use cairn_telemetry::{Gauge, Metric, Registry, catalog};
use cairn_wire::metadata::RepairAnswer;

use super::replace;

/// Replaces the series of a metric without labels.
fn set(registry: &Registry, metric: &Metric<Gauge, 0>, number: Option<u64>) {
    replace(registry, metric, number.map(|number| ([], number)));
}

/// Replaces the series of a metric with one label.
fn set_each<const N: usize>(
    registry: &Registry,
    metric: &Metric<Gauge, 1>,
    series: [(&str, Option<u64>); N],
) {
    let known = |(value, number): (&str, Option<u64>)| Some(([value.to_owned()], number?));
    replace(registry, metric, series.into_iter().filter_map(known));
}

/// Updates the failures that the store tolerates.
pub(super) fn show_tolerance(registry: &Registry, tolerance: Option<&Tolerance>) {
    let numbers = [
        ("reads", tolerance.and_then(|known| known.reads)),
        ("uploads", tolerance.and_then(|known| known.uploads)),
        ("data", tolerance.and_then(|known| known.data)),
    ];
    let series = numbers.map(|(kind, number)| (kind, number.map(|number| number as u64)));
    set_each(registry, &catalog::TOLERATED_FAILURES, series);
}

/// Updates whether a restored store waits for its release.
pub(super) fn show_release(registry: &Registry, is_unreleased: Option<bool>) {
    set(
        registry,
        &catalog::RESTORE_UNRELEASED,
        is_unreleased.map(u64::from),
    );
}

/// Updates the metrics of the repair. `answer` is `None` if the leader has not given one.
pub(super) fn show(registry: &Registry, answer: Option<&RepairAnswer>) {
    let counted = answer.filter(|answer| !answer.counting);
    set(
        registry,
        &catalog::REPAIR_STATE_KNOWN,
        Some(counted.is_some().into()),
    );
    show_protection(registry, counted);
    let bytes = [
        ("repair", counted.map(|state| state.repair_bytes)),
        ("waiting", counted.map(|state| state.waiting_bytes)),
        ("balance", counted.map(|state| state.balance_bytes)),
        ("recoding", counted.map(recoding_bytes)),
    ];
    set_each(registry, &catalog::REPAIR_LEFT_BYTES, bytes);
    let repair = counted.and_then(|state| {
        let bytes = state.repair_bytes.saturating_add(state.waiting_bytes);
        seconds_left(bytes, state.repair_ends_in_ms)
    });
    let all = counted.and_then(|state| {
        let bytes = state.repair_bytes.saturating_add(state.waiting_bytes);
        let bytes = bytes.saturating_add(state.balance_bytes + recoding_bytes(state));
        seconds_left(bytes, state.all_ends_in_ms)
    });
    set_each(
        registry,
        &catalog::REPAIR_LEFT_SECONDS,
        [("repair", repair), ("all", all)],
    );
    set(
        registry,
        &catalog::REPAIR_BYTES_PER_SECOND,
        counted.map(|state| state.rate),
    );
    set(
        registry,
        &catalog::REPAIR_DEADLINE_MISSED,
        counted.map(|state| state.misses_deadline.into()),
    );
    set(
        registry,
        &catalog::METADATA_FULL,
        answer.map(|state| state.refuses_small_objects.into()),
    );
    let away = REMEDIES.map(|(remedy, name)| {
        let count = |state: &RepairAnswer| {
            let disks = state.away.iter().filter(|disk| disk.remedy() == remedy);
            disks.count() as u64
        };
        (name, answer.map(count))
    });
    set_each(registry, &catalog::DISKS_AWAY, away);
    let slots = [
        ("planned", answer.map(|state| state.planned_slots.into())),
        ("moving", answer.map(|state| state.moving_slots.into())),
        (
            "releasing",
            answer.map(|state| state.releasing_slots.into()),
        ),
    ];
    set_each(registry, &catalog::SLOTS_PENDING, slots);
}

fn show_protection(registry: &Registry, counted: Option<&RepairAnswer>) {
    let by_spare = counted.map(protection).unwrap_or_default();
    replace(registry, &catalog::PROTECTION_BYTES, by_spare);
    let lost = counted.and_then(lost_bytes);
    set(registry, &catalog::LOST_BYTES, lost);
}

fn seconds_left(bytes: u64, ends_in_ms: Option<u64>) -> Option<u64> {
    if bytes == 0 {
        return Some(0);
    }
    ends_in_ms.map(|millis| millis.div_ceil(1_000))
}

/// The bytes by `spare` and `state`. There are at most two series for each parity shard, and those that alerts watch
/// always exist.
fn protection(answer: &RepairAnswer) -> BTreeMap<[String; 2], u64> {
    let labels = |spare: i32, state: &str| [spare.max(-1).to_string(), state.to_owned()];
    let mut series = BTreeMap::from([(labels(-1, "degraded"), 0), (labels(0, "degraded"), 0)]);
    for data in &answer.protection {
        let is_whole = !lacks_shards(data);
        let state = if is_whole { "whole" } else { "degraded" };
        let bytes: &mut u64 = series.entry(labels(data.spare, state)).or_default();
        *bytes = bytes.saturating_add(data.bytes);
    }
    series
}

/// Updates the metrics of the capacity.
pub(super) fn show_capacity(registry: &Registry, capacity: Option<&Capacity>) {
    let objects = capacity.map(|capacity| capacity.object_bytes);
    set(registry, &catalog::CAPACITY_BYTES, objects);
    let free = capacity.map(|capacity| capacity.free_bytes);
    set(registry, &catalog::CAPACITY_FREE_BYTES, free);
    let unusable = UnusableReason::ALL.map(|reason| {
        let bytes = capacity.map(|room| {
            let found = room.unusable.iter().find(|one| one.reason == reason.name());
            found.map_or(0, |found| found.bytes)
        });
        (reason.name(), bytes)
    });
    set_each(registry, &catalog::CAPACITY_UNUSABLE_BYTES, unusable);
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::{AwayDisk, Protection, Remedy};

    use super::*;

    fn series(registry: &Registry) -> Vec<String> {
        let text = cairn_telemetry::prometheus::render(registry);
        let lines = text.lines().filter(|line| line.starts_with("cairn_"));
        lines.map(str::to_owned).collect()
    }

    fn repairing() -> RepairAnswer {
        let data = |spare, bytes| Protection {
            spare,
            parity: 2,
            chunks: 1,
            bytes,
            is_lost: spare == -2,
            ..Protection::default()
        };
        RepairAnswer {
            protection: vec![data(-2, 1), data(-1, 2), data(1, 30), data(2, 400)],
            unverified_chunks: Some(0),
            repair_bytes: 15,
            balance_bytes: 7,
            rate: 5,
            repair_ends_in_ms: Some(2_500),
            misses_deadline: true,
            releasing_slots: 9,
            away: vec![AwayDisk {
                remedy: Remedy::NoRoom.into(),
                ..AwayDisk::default()
            }],
            ..RepairAnswer::default()
        }
    }

    #[test]
    fn the_state_of_a_repair_has_its_series() {
        let registry = Registry::new();
        show(&registry, Some(&repairing()));
        let found = series(&registry);
        for line in [
            "cairn_repair_state_known 1",
            "cairn_lost_bytes 1",
            r#"cairn_protection_bytes{spare="-1",state="degraded"} 3"#,
            r#"cairn_protection_bytes{spare="0",state="degraded"} 0"#,
            r#"cairn_protection_bytes{spare="1",state="degraded"} 30"#,
            r#"cairn_protection_bytes{spare="2",state="whole"} 400"#,
            r#"cairn_repair_left_bytes{kind="repair"} 15"#,
            r#"cairn_repair_left_seconds{kind="repair"} 3"#,
            "cairn_repair_bytes_per_second 5",
            "cairn_repair_deadline_missed 1",
            r#"cairn_disks_away{remedy="no_room"} 1"#,
            r#"cairn_disks_away{remedy="waiting"} 0"#,
            r#"cairn_slots_pending{state="releasing"} 9"#,
        ] {
            assert!(found.iter().any(|seen| seen == line), "{line}: {found:?}");
        }
        let has_end = found.iter().any(|line| line.contains(r#"kind="all""#));
        assert!(!has_end, "the end of the balancing is not known");
    }

    #[test]
    fn what_is_not_known_has_no_series() {
        let registry = Registry::new();
        show(&registry, Some(&repairing()));
        let counting = RepairAnswer {
            counting: true,
            ..RepairAnswer::default()
        };
        show(&registry, Some(&counting));
        let mut found = series(&registry);
        let known_at_once = [
            catalog::DISKS_AWAY.name(),
            catalog::SLOTS_PENDING.name(),
            catalog::METADATA_FULL.name(),
        ];
        found.retain(|line| !known_at_once.iter().any(|name| line.starts_with(name)));
        assert_eq!(found, ["cairn_repair_state_known 0"]);
        show(&registry, None);
        assert_eq!(series(&registry), ["cairn_repair_state_known 0"]);
    }
}
