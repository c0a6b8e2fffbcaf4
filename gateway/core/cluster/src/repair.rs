//! The state of repair and balancing, with the sentences that the command line and the console show.

use cairn_api::repair::{
    Maintenance, OfflineDisk, OldCoding, Protection, Repair, RepairSettings, RepairWarning,
};
use cairn_api::states::{RebuildState, RepairCause};
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::{S3Error, Timestamp};
use cairn_placement::amounts::{duration, rate, size};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::{ObstacleKind, Remedy};

use super::info::ClusterInfo;
use crate::ClusterControl;

/// The remedies for a disk that is away, with the names that programs see.
pub const REMEDIES: [(Remedy, &str); 11] = [
    (Remedy::Unknown, "unknown"),
    (Remedy::Waiting, "waiting"),
    (Remedy::Emptying, "emptying"),
    (Remedy::Emptied, "emptied"),
    (Remedy::SwitchedOff, "switched_off"),
    (Remedy::Maintenance, "maintenance"),
    (Remedy::SeveralDomains, "several_domains"),
    (Remedy::TooFewDomains, "too_few_domains"),
    (Remedy::NoRoom, "no_room"),
    (Remedy::Restore, "restore"),
    (Remedy::OldLevel, "old_level"),
];

impl ClusterControl<'_> {
    /// Reads the state of the repair.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn read_repair(&self) -> Result<wire::RepairAnswer, S3Error> {
        Ok(self.path.metadata.repair(wire::GetRepair {}).await?)
    }

    /// Describes the repair.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn repair_info(&self) -> Result<Repair, S3Error> {
        let cluster = self.read_cluster().await?;
        let state = self.read_repair().await?;
        let info = ClusterInfo::new(&cluster, &self.read_status().await?);
        Ok(describe(&state, &info))
    }
}

fn offline_disk(
    away: &wire::AwayDisk,
    info: &ClusterInfo,
    narrowing_command: Option<&str>,
) -> OfflineDisk {
    let disk = info.disks.iter().find(|disk| disk.id == away.disk);
    let address = |node| info.address(node).map(str::to_owned);
    let remedy = away.remedy();
    let named = REMEDIES.into_iter().find(|(known, _)| *known == remedy);
    OfflineDisk {
        disk: hex::encode(&away.disk),
        node: disk.map(|disk| format!("{:016x}", disk.node)),
        place: disk.and_then(|disk| info.disk_place(disk).or_else(|| address(disk.node))),
        lost: away.lost,
        away_seconds: away.away_ms / 1_000,
        remedy: named.map_or(RebuildState::Unknown, |(_, name)| RebuildState::named(name)),
        begins_in_seconds: (remedy == Remedy::Waiting).then(|| seconds(away.begins_in_ms)),
        lacking_bytes: (remedy == Remedy::NoRoom).then_some(away.lacking),
        explanation: explanation(away, narrowing_command),
    }
}

/// The bytes of shards that a change of a coding has yet to write.
#[must_use]
pub fn recoding_bytes(state: &wire::RepairAnswer) -> u64 {
    state.recoding.as_ref().map_or(0, |recoding| recoding.bytes)
}

/// Whether some data lacks shards. A leader without pools tells this only by the numbers.
#[must_use]
pub fn lacks_shards(data: &wire::Protection) -> bool {
    data.lacks_shards || i64::from(data.spare) < i64::from(data.parity)
}

/// The data that is lost. It is empty if the leader does not tell lost data from an outage.
#[must_use]
pub fn lost(state: &wire::RepairAnswer) -> wire::Protection {
    let lost = state.protection.iter().find(|data| data.is_lost);
    lost.copied().unwrap_or_default()
}

/// The length of the data that is lost, if the leader knows it.
#[must_use]
pub fn lost_bytes(state: &wire::RepairAnswer) -> Option<u64> {
    state.unverified_chunks.map(|_| lost(state).bytes)
}

/// Which writes are refused because the metadata has no room, and the remedy.
#[must_use]
pub fn metadata_full(state: &wire::RepairAnswer) -> Option<&'static str> {
    if state.refuses_objects {
        Some(
            "a disk with the metadata is full, so all new objects are refused: free space on it, delete objects, or lower --keep-free",
        )
    } else if state.refuses_small_objects {
        Some(
            "a disk with the metadata is nearly full, so objects of up to 4 KiB are refused: free space on it, delete objects, or lower --keep-free",
        )
    } else {
        None
    }
}

fn seconds(millis: u64) -> u64 {
    millis.div_ceil(1_000)
}

pub(super) fn describe(state: &wire::RepairAnswer, info: &ClusterInfo) -> Repair {
    let narrowing_command = super::codings::narrowing_command(&info.cluster);
    let offline = |away| offline_disk(away, info, narrowing_command.as_deref());
    let maintenance = state.maintenance.iter().map(|one| Maintenance {
        node: format!("{:016x}", one.node),
        address: info.address(one.node).map(str::to_owned),
        until: Timestamp::from_millis(one.until_ms).to_iso8601(),
        seconds_left: seconds(one.until_ms.saturating_sub(state.time_ms)),
    });
    // While the chunks are being counted, a 0 would claim that there is no work.
    let counted = |number: u64| (!state.counting).then_some(number);
    let outdated = state.recoding.iter().flat_map(|work| &work.outdated);
    let outdated = outdated.map(|old| {
        let coding = old.coding.unwrap_or_default();
        OldCoding {
            coding: format!("{}+{}", coding.data, coding.parity),
            chunks: old.chunks,
            bytes: old.bytes,
            spare: old.spare,
        }
    });
    let protection = state.protection.iter().map(|data| Protection {
        spare: data.spare,
        parity: data.parity,
        spare_disks: data.spare.saturating_add_unsigned(data.more_disks),
        lacks_shards: lacks_shards(data),
        lost: data.is_lost,
        chunks: data.chunks,
        bytes: data.bytes,
    });
    let warnings = warnings(state);
    Repair {
        counting: state.counting,
        protection: protection.collect(),
        least_spare: state.least_spare,
        degraded_chunks: counted(state.degraded_chunks),
        lost_bytes: lost_bytes(state),
        repair_bytes: counted(state.repair_bytes),
        waiting_bytes: counted(state.waiting_bytes),
        balance_bytes: counted(state.balance_bytes),
        recoding_bytes: counted(recoding_bytes(state)),
        recoding: state.recoding.as_ref().is_some_and(|work| {
            work.is_searching || work.due_chunks > 0 || !work.outdated.is_empty()
        }),
        old_codings: outdated.collect(),
        bytes_per_second: state.rate,
        limit: (state.limit != 0).then_some(state.limit),
        repair_seconds_left: state.repair_ends_in_ms.map(seconds),
        seconds_left: state.all_ends_in_ms.map(seconds),
        misses_deadline: state.misses_deadline,
        paused: state.paused,
        moving_slots: state.moving_slots,
        planned_slots: state.planned_slots,
        releasing_slots: state.releasing_slots,
        away: state.away.iter().map(offline).collect(),
        maintenance: maintenance.collect(),
        settings: settings(state),
        progress: progress(state),
        warnings: warnings.iter().map(|one| one.text.clone()).collect(),
        warning_details: warnings,
    }
}

fn settings(state: &wire::RepairAnswer) -> RepairSettings {
    let settings = state.settings.unwrap_or_default();
    let deadline = (settings.deadline_ms != 0).then_some(settings.deadline_ms);
    let left = |deadline: u64| seconds(deadline.saturating_sub(state.time_ms));
    RepairSettings {
        rate: (settings.rate != 0).then_some(settings.rate),
        deadline: deadline.map(|deadline| Timestamp::from_millis(deadline).to_iso8601()),
        deadline_in_seconds: deadline.map(left),
        begin_after_seconds: match settings.begin_after_ms {
            0 => Some(seconds(limits::REPAIR_BEGIN_AFTER_MS_DEFAULT)),
            u64::MAX => None,
            chosen => Some(seconds(chosen)),
        },
    }
}

/// Data that cannot be read, metadata without room, a deadline that cannot be met, and what holds the work up.
fn warnings(state: &wire::RepairAnswer) -> Vec<RepairWarning> {
    let warning = |cause, text| RepairWarning {
        cause,
        disk: None,
        text,
    };
    let unreadable = unreadable(state).map(|text| warning(RepairCause::Unreadable, text));
    let mut all: Vec<_> = unreadable.collect();
    let space = if state.refuses_objects {
        RepairCause::MetadataFull
    } else {
        RepairCause::MetadataNearlyFull
    };
    all.extend(metadata_full(state).map(|text| warning(space, text.to_owned())));
    if state.misses_deadline {
        all.push(warning(RepairCause::Other, missed_deadline(state)));
    }
    all.extend(state.obstacle_reports.iter().map(|report| RepairWarning {
        cause: match report.kind() {
            ObstacleKind::NoPlacement => RepairCause::NoPlacement,
            ObstacleKind::AwaitsUploads => RepairCause::AwaitsUploads,
            ObstacleKind::DiskSizesUnknown => RepairCause::DiskSizesUnknown,
            ObstacleKind::AwaitsRestoreCheck => RepairCause::AwaitsRestoreCheck,
            ObstacleKind::Other => RepairCause::Other,
        },
        disk: (!report.disk.is_empty()).then(|| report.disk.clone()),
        text: report.text.clone(),
    }));
    // A leader of 0.5.0 sends only the sentences.
    if state.obstacle_reports.is_empty() {
        let texts = state.obstacles.iter().cloned();
        all.extend(texts.map(|text| warning(RepairCause::Other, text)));
    }
    all
}

/// The bytes to go, the rate and the expected end in one line. `None` if there is no work.
fn progress(state: &wire::RepairAnswer) -> Option<String> {
    if state.counting {
        let has_work = state.moving_slots > 0 || !state.away.is_empty();
        let unknown = "the bytes to go are not known yet, because the chunks are being counted";
        return has_work.then(|| unknown.to_owned());
    }
    let paused = if state.paused { " (paused)" } else { "" };
    let balancing = format!("to balance{paused}");
    let recoding = format!("to recode{paused}");
    let kinds = [
        (state.repair_bytes, "to rebuild"),
        (state.balance_bytes, balancing.as_str()),
        (recoding_bytes(state), recoding.as_str()),
        (state.waiting_bytes, "waiting for disks that are away"),
    ];
    let kinds = kinds.into_iter().filter(|(bytes, _)| *bytes > 0);
    let kinds = kinds.map(|(bytes, kind)| format!("{} {kind}", size(bytes)));
    let mut parts: Vec<String> = kinds.collect();
    if state.repair_bytes > 0 || (state.balance_bytes + recoding_bytes(state) > 0 && !state.paused)
    {
        parts.push(rate(state.rate));
        parts.push(end(state));
    }
    if state.recoding.as_ref().is_some_and(|one| one.is_searching) {
        parts.push("searching the objects for data to recode".to_owned());
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Says which data cannot be read, and what to do.
fn unreadable(state: &wire::RepairAnswer) -> impl Iterator<Item = String> {
    let lost = lost(state);
    let is_blocking = state.moving_slots > 0 || recoding_bytes(state) > 0;
    let blocked = if is_blocking {
        ". Until then, they can hold up re-encoding and the removal of disks and nodes"
    } else {
        ""
    };
    let loss = (lost.chunks > 0).then(|| {
        format!(
            "{} of data is LOST, and waiting cannot bring it back. `cairn admin lost` lists the affected objects. \
             Upload them again, or delete them{blocked}",
            size(lost.bytes)
        )
    });
    let others = state.protection.iter();
    let others = others.filter(|data| data.spare < 0 && !data.is_lost);
    let bytes: u64 = others.map(|data| data.bytes).sum();
    let is_offline = state.away.iter().any(|disk| !disk.lost);
    let outage = (bytes > 0 && is_offline).then(|| {
        format!(
            "{} of data is unavailable while disks are offline. Bring them back",
            size(bytes)
        )
    });
    loss.into_iter().chain(outage)
}

fn end(state: &wire::RepairAnswer) -> String {
    let time = |ms: u64| duration(seconds(ms));
    match (state.repair_ends_in_ms, state.all_ends_in_ms) {
        (Some(repair), Some(all)) if state.balance_bytes > 0 => {
            let repair = time(repair);
            format!("rebuilt in about {repair}, balanced in about {}", time(all))
        }
        (Some(repair), _) => format!("rebuilt in about {}", time(repair)),
        (None, Some(all)) => format!("ends in about {}", time(all)),
        (None, None) => "the end is not known yet".to_owned(),
    }
}

fn missed_deadline(state: &wire::RepairAnswer) -> String {
    let left_ms = state
        .settings
        .unwrap_or_default()
        .deadline_ms
        .saturating_sub(state.time_ms);
    if left_ms == 0 {
        return "the deadline has passed, and the work has not ended".to_owned();
    }
    let bytes = state
        .repair_bytes
        .saturating_add(state.balance_bytes + recoding_bytes(state));
    format!(
        "the deadline in {} cannot be met: it needs {}, and the rate is {}",
        duration(left_ms.div_ceil(1_000)),
        rate(bytes.saturating_mul(1_000) / left_ms),
        rate(state.rate)
    )
}

/// What happens to the data of the disk, or why nothing does.
fn explanation(disk: &wire::AwayDisk, narrowing_command: Option<&str>) -> String {
    let not_rebuilt = |why: &str| format!("its shards are not rebuilt, because {why}");
    match disk.remedy() {
        Remedy::Unknown => "this gateway is too old to know what happens to it".to_owned(),
        Remedy::Waiting if disk.begins_in_ms == 0 => {
            "the rebuild of its shards on other disks is about to begin".to_owned()
        }
        Remedy::Waiting => format!(
            "its shards are rebuilt on other disks unless it is back in {}",
            duration(disk.begins_in_ms.div_ceil(1_000))
        ),
        Remedy::Emptying => "its shards are being rebuilt on other disks".to_owned(),
        Remedy::Emptied if disk.lost => {
            "its shards have been rebuilt, and it is removed soon".to_owned()
        }
        Remedy::Emptied => {
            "its shards have been rebuilt, and it takes slots again when it is back".to_owned()
        }
        Remedy::SwitchedOff => not_rebuilt("--begin-after is `never`"),
        Remedy::Maintenance => not_rebuilt("its node is in maintenance"),
        Remedy::SeveralDomains => not_rebuilt(
            "disks of several failure domains are offline. Bring them back, or declare lost those that are gone",
        ),
        Remedy::TooFewDomains => not_rebuilt(&format!(
            "too few other disks or machines are left for the erasure-coding scheme. {}",
            match narrowing_command {
                // A scheme cannot be changed while a disk is offline.
                _ if !disk.lost => "Bring it back, or add a replacement".to_owned(),
                Some(command) =>
                    format!("Add a replacement, or set a narrower scheme with `{command}`"),
                None => "Add a replacement".to_owned(),
            }
        )),
        Remedy::NoRoom => not_rebuilt(&format!(
            "the other disks lack {}. Add disks, or delete data",
            size(disk.lacking)
        )),
        Remedy::Restore => not_rebuilt(
            "the check after a restore has not ended. If its node is gone or was emptied, run `cairn admin node lost NODE`",
        ),
        Remedy::OldLevel => not_rebuilt(
            "the cluster is below feature level 12. Finish the upgrade, or declare the disk lost",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(state: wire::RepairAnswer) -> Repair {
        let empty = ClusterInfo::new(
            &wire::ClusterAnswer::default(),
            &wire::StatusAnswer::default(),
        );
        describe(&state, &empty)
    }

    fn working() -> wire::RepairAnswer {
        wire::RepairAnswer {
            repair_bytes: 3 << 30,
            rate: 200_000_000,
            repair_ends_in_ms: Some(16_100),
            all_ends_in_ms: Some(16_100),
            ..Default::default()
        }
    }

    #[test]
    fn the_progress_has_bytes_rate_and_end_while_there_is_work() {
        assert_eq!(info(wire::RepairAnswer::default()).progress, None);
        let line = info(working()).progress.unwrap();
        assert_eq!(line, "3 GiB to rebuild, 200 MB/s, rebuilt in about 17s");
        let both = info(wire::RepairAnswer {
            balance_bytes: 9 << 30,
            all_ends_in_ms: Some(64_000),
            ..working()
        });
        let line = both.progress.unwrap();
        assert!(line.contains("9 GiB to balance"), "{line}");
        assert!(line.ends_with("balanced in about 1m4s"), "{line}");
    }

    #[test]
    fn work_that_does_not_run_has_no_rate_and_no_end() {
        let idle = info(wire::RepairAnswer {
            waiting_bytes: 1 << 20,
            balance_bytes: 2 << 20,
            paused: true,
            ..Default::default()
        });
        let line = "2 MiB to balance (paused), 1 MiB waiting for disks that are away";
        assert_eq!(idle.progress.unwrap(), line);
    }

    #[test]
    fn work_that_is_not_counted_yet_is_not_shown_as_none() {
        let counting = info(wire::RepairAnswer {
            counting: true,
            moving_slots: 3,
            ..Default::default()
        });
        assert!(counting.progress.unwrap().contains("not known yet"));
    }

    #[test]
    fn a_deadline_that_cannot_be_met_is_told_with_the_rate_that_it_needs() {
        let at = |time_ms| {
            let settings = wire::RepairSettings {
                deadline_ms: 20_000,
                ..Default::default()
            };
            let state = wire::RepairAnswer {
                misses_deadline: true,
                settings: Some(settings),
                time_ms,
                ..working()
            };
            info(state).warnings.join("\n")
        };
        let early =
            "the deadline in 10s cannot be met: it needs 322.1 MB/s, and the rate is 200 MB/s";
        assert_eq!(at(10_000), early);
        assert!(at(20_000).starts_with("the deadline has passed"));
        assert!(info(working()).warnings.is_empty());
    }

    #[test]
    fn a_loss_and_an_outage_get_different_advice() {
        let warning = |is_lost| {
            let data = wire::Protection {
                spare: -1,
                chunks: 1,
                bytes: 1 << 20,
                is_lost,
                ..Default::default()
            };
            let state = wire::RepairAnswer {
                protection: vec![data],
                away: vec![wire::AwayDisk::default()],
                ..Default::default()
            };
            info(state).warnings.concat()
        };
        assert!(warning(true).contains("`cairn admin lost`") && !warning(true).contains("offline"));
        assert!(warning(false).starts_with("1 MiB of data is unavailable"));
    }

    #[test]
    fn every_remedy_has_a_name_and_an_explanation_of_its_own() {
        let known = (0..).map_while(|number: i32| Remedy::try_from(number).ok());
        assert!(known.eq(REMEDIES.map(|(remedy, _)| remedy)));
        let explained = REMEDIES.map(|(remedy, name)| {
            let state = wire::AwayDisk {
                remedy: remedy.into(),
                ..Default::default()
            };
            let state = wire::RepairAnswer {
                away: vec![state],
                ..Default::default()
            };
            let away = info(state).away.remove(0);
            assert_eq!(away.remedy.name(), name);
            away.explanation
        });
        assert_eq!(std::collections::BTreeSet::from(explained).len(), 11);
    }

    #[test]
    fn a_sentence_without_a_cause_is_a_plain_warning() {
        let text = "Nothing is balanced until every disk has reported its size.".to_owned();
        let causes = |obstacle_reports| {
            let repair = info(wire::RepairAnswer {
                obstacles: vec![text.clone()],
                obstacle_reports,
                ..Default::default()
            });
            assert_eq!(repair.warnings, [text.as_str()]);
            Vec::from_iter(repair.warning_details.into_iter().map(|one| one.cause))
        };
        assert_eq!(causes(Vec::new()), [RepairCause::Other]);
        let report = wire::ObstacleReport {
            kind: ObstacleKind::DiskSizesUnknown.into(),
            disk: String::new(),
            text: text.clone(),
        };
        assert_eq!(causes(vec![report]), [RepairCause::DiskSizesUnknown]);
    }
}
