//! Metrics of the protection of the data, of the work that is left, and of the capacity.
//!
//! A value that is not known has no series. An old value or a 0 would say that all is well.

use std::collections::{BTreeMap, BTreeSet};

use cairn_service::cluster::{CapacityInfo, REMEDIES, RepairInfo, UnusableReason};
use cairn_telemetry::Registry;
use cairn_wire::metadata::RepairAnswer;

/// The gauges with one name.
struct GaugeFamily {
    name: &'static str,
    help: &'static str,
    labels: &'static [&'static str],
}

const KNOWN: GaugeFamily = GaugeFamily {
    name: "cairn_repair_state_known",
    help: "1 if the protection of the data and the bytes to go are known.",
    labels: &[],
};
const PROTECTION: GaugeFamily = GaugeFamily {
    name: "cairn_protection_bytes",
    help: "Data by the number of failure domains that it can still lose. With -1 it cannot be read.",
    labels: &["spare", "state"],
};
const LEFT_BYTES: GaugeFamily = GaugeFamily {
    name: "cairn_repair_left_bytes",
    help: "Shards that are being rebuilt, that wait for a disk that is away, that move for balance, or that a change of a coding has yet to write.",
    labels: &["kind"],
};
const LEFT_SECONDS: GaugeFamily = GaugeFamily {
    name: "cairn_repair_left_seconds",
    help: "Expected time until the end of the repair, or of all work with balancing.",
    labels: &["kind"],
};
const RATE: GaugeFamily = GaugeFamily {
    name: "cairn_repair_bytes_per_second",
    help: "Recent rate of repair and balancing.",
    labels: &[],
};
const DEADLINE_MISSED: GaugeFamily = GaugeFamily {
    name: "cairn_repair_deadline_missed",
    help: "1 if the work will not end by the deadline that an operator has set.",
    labels: &[],
};
const METADATA_FULL: GaugeFamily = GaugeFamily {
    name: "cairn_metadata_full",
    help: "1 if new objects are refused because a disk with the metadata lacks room.",
    labels: &[],
};
const AWAY: GaugeFamily = GaugeFamily {
    name: "cairn_disks_away",
    help: "Disks that are lost, have failed or are silent, by what happens to their data.",
    labels: &["remedy"],
};
const SLOTS: GaugeFamily = GaugeFamily {
    name: "cairn_slots_pending",
    help: "Slots that will move, that move, or whose old disk has not released their shards yet.",
    labels: &["state"],
};
const CAPACITY: GaugeFamily = GaugeFamily {
    name: "cairn_capacity_bytes",
    help: "Length of the objects that fit into the store, those that it has included.",
    labels: &[],
};
const CAPACITY_FREE: GaugeFamily = GaugeFamily {
    name: "cairn_capacity_free_bytes",
    help: "Length of the objects that can be added until the first disk is full.",
    labels: &[],
};
const UNUSABLE: GaugeFamily = GaugeFamily {
    name: "cairn_capacity_unusable_bytes",
    help: "Room of the disks that shards cannot use, by reason.",
    labels: &["reason"],
};

impl GaugeFamily {
    /// Replaces all series. Each has the values of its labels and its number.
    fn replace(&self, registry: &Registry, series: impl IntoIterator<Item = (Vec<String>, u64)>) {
        let mut kept = BTreeSet::new();
        for (values, number) in series {
            let labels = self.labels.iter().copied();
            let labels: Vec<_> = labels.zip(values.iter().map(String::as_str)).collect();
            let gauge = registry.gauge(self.name, self.help, &labels);
            gauge.set(i64::try_from(number).unwrap_or(i64::MAX));
            kept.insert(values);
        }
        registry.retain(self.name, &kept);
    }

    /// Replaces the series of a family without labels.
    fn set(&self, registry: &Registry, number: Option<u64>) {
        self.replace(registry, number.map(|number| (Vec::new(), number)));
    }

    /// Replaces the series of a family with one label.
    fn set_each<const N: usize>(&self, registry: &Registry, series: [(&str, Option<u64>); N]) {
        let known = |(value, number): (&str, Option<u64>)| Some((vec![value.to_owned()], number?));
        self.replace(registry, series.into_iter().filter_map(known));
    }
}

/// Updates the metrics of the repair. `answer` is `None` if the leader has not given one.
pub(super) fn show(registry: &Registry, answer: Option<&RepairAnswer>) {
    let counted = answer.filter(|answer| !answer.counting);
    KNOWN.set(registry, Some(counted.is_some().into()));
    PROTECTION.replace(registry, counted.map(protection).unwrap_or_default());
    let bytes = [
        ("repair", counted.map(|state| state.repair_bytes)),
        ("waiting", counted.map(|state| state.waiting_bytes)),
        ("balance", counted.map(|state| state.balance_bytes)),
        ("recoding", counted.map(RepairInfo::recoding_bytes)),
    ];
    LEFT_BYTES.set_each(registry, bytes);
    let repair = counted.and_then(|state| {
        let bytes = state.repair_bytes.saturating_add(state.waiting_bytes);
        seconds_left(bytes, state.repair_ends_in_ms)
    });
    let all = counted.and_then(|state| {
        let bytes = state.repair_bytes.saturating_add(state.waiting_bytes);
        let bytes = bytes.saturating_add(state.balance_bytes + RepairInfo::recoding_bytes(state));
        seconds_left(bytes, state.all_ends_in_ms)
    });
    LEFT_SECONDS.set_each(registry, [("repair", repair), ("all", all)]);
    RATE.set(registry, counted.map(|state| state.rate));
    DEADLINE_MISSED.set(registry, counted.map(|state| state.misses_deadline.into()));
    METADATA_FULL.set(
        registry,
        answer.map(|state| state.refuses_small_objects.into()),
    );
    let away = REMEDIES.map(|(remedy, name)| {
        let count = |state: &RepairAnswer| {
            let disks = state.away.iter().filter(|disk| disk.remedy() == remedy);
            disks.count() as u64
        };
        (name, answer.map(count))
    });
    AWAY.set_each(registry, away);
    let slots = [
        ("planned", answer.map(|state| state.planned_slots.into())),
        ("moving", answer.map(|state| state.moving_slots.into())),
        (
            "releasing",
            answer.map(|state| state.releasing_slots.into()),
        ),
    ];
    SLOTS.set_each(registry, slots);
}

fn seconds_left(bytes: u64, ends_in_ms: Option<u64>) -> Option<u64> {
    if bytes == 0 {
        return Some(0);
    }
    ends_in_ms.map(|millis| millis.div_ceil(1_000))
}

/// The bytes by `spare` and `state`. There are at most two series for each parity shard, and those that alerts watch
/// always exist.
fn protection(answer: &RepairAnswer) -> BTreeMap<Vec<String>, u64> {
    let labels = |spare: i32, state: &str| vec![spare.max(-1).to_string(), state.to_owned()];
    let mut series = BTreeMap::from([(labels(-1, "degraded"), 0), (labels(0, "degraded"), 0)]);
    for data in &answer.protection {
        let is_whole = !RepairInfo::lacks_shards(data);
        let state = if is_whole { "whole" } else { "degraded" };
        let bytes: &mut u64 = series.entry(labels(data.spare, state)).or_default();
        *bytes = bytes.saturating_add(data.bytes);
    }
    series
}

/// Updates the metrics of the capacity.
pub(super) fn show_capacity(registry: &Registry, capacity: Option<&CapacityInfo>) {
    let room = capacity.map(|capacity| &capacity.room);
    CAPACITY.set(registry, room.map(|room| room.objects));
    CAPACITY_FREE.set(registry, room.map(|room| room.free));
    let unusable = UnusableReason::ALL.map(|reason| {
        let bytes = room.map(|room| {
            let found = room.unusable.iter().find(|one| one.reason == reason);
            found.map_or(0, |found| found.bytes)
        });
        (reason.name(), bytes)
    });
    UNUSABLE.set_each(registry, unusable);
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
            ..Protection::default()
        };
        RepairAnswer {
            protection: vec![data(-2, 1), data(-1, 2), data(1, 30), data(2, 400)],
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
        let known_at_once = [AWAY.name, SLOTS.name, METADATA_FULL.name];
        found.retain(|line| !known_at_once.iter().any(|name| line.starts_with(name)));
        assert_eq!(found, ["cairn_repair_state_known 0"]);
        show(&registry, None);
        assert_eq!(series(&registry), ["cairn_repair_state_known 0"]);
    }
}
