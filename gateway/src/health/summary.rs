//! The `status` of `/health`. This module does no I/O.
//!
//! Anyone can read the reasons, so they name no machine, directory or text of a peer.

use std::borrow::Cow;
use std::collections::BTreeSet;

use cairn_api::states::{HealthCause, HealthState};
use cairn_api::status::LESS_TOLERANT;
use cairn_model::{DiskId, limits};
use cairn_service::cluster::repair;
use cairn_wire::jobs::METADATA_REPAIR;
use cairn_wire::metadata as wire;
use serde_json::{Map, Value};

use super::{Judged, Verdict};

const SOME_UNREADABLE: &str = "so many disks are offline that some objects may be unreadable";
const DATA_UNREADABLE: &str =
    "some data has too few shards to be read: `cairn admin repair` says how much";
const METADATA_UNREADABLE: &str =
    "some metadata cannot be read: `cairn status` says whether it is being repaired";
const DATA_LOST: &str = "some data is lost: `cairn admin lost` lists the affected objects";
const PART_FAULTY: &str = "a part is faulty: `cairn status` names it and the remedy";
const CUT_OFF: &str = "nothing is replicated to or from other sites: `cairn site list` says why";
const COMMITS_STALLED: &str =
    "no majority of the voters can store changes: `cairn status` names their disks";
const CLOCK_REFUSES: &str =
    "writes could get a wrong date: `cairn status` names the clock and the remedy";

/// Why a check fails. Clients decide by the cause, and only show the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HealthReason {
    pub(super) cause: Option<HealthCause>,
    pub(super) text: Cow<'static, str>,
}

impl HealthReason {
    pub(super) fn new(cause: HealthCause, text: &'static str) -> Self {
        let (cause, text) = (Some(cause), text.into());
        Self { cause, text }
    }

    pub(super) fn add_to(&self, fields: &mut Map<String, Value>, [text, cause]: [&str; 2]) {
        fields.insert(text.to_owned(), self.text.as_ref().into());
        if let Some(known) = &self.cause {
            fields.insert(cause.to_owned(), known.name().into());
        }
    }
}

impl<T: Into<Cow<'static, str>>> From<T> for HealthReason {
    fn from(text: T) -> Self {
        let text = text.into();
        Self { cause: None, text }
    }
}

/// What the metadata knows about the whole cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaderReport {
    /// How many more failure domains the least protected of the data that lacks shards can lose.
    pub(super) least_spare: Option<i32>,
    /// Why the metadata may not take new objects.
    refusal: Option<HealthReason>,
    pub(super) has_faults: bool,
    /// Whether a voter is silent, behind or rebuilding its metadata.
    pub(super) lacks_voter: bool,
    has_lost_data: bool,
    has_damaged_rows: bool,
    /// The disks whose absence `least_spare` takes into account.
    counted_away: BTreeSet<DiskId>,
}

impl LeaderReport {
    /// The report about a leader that does not answer.
    pub(super) fn silent() -> Self {
        Self {
            refusal: Some("the leader of the metadata does not answer".into()),
            ..Self::default()
        }
    }

    pub(super) fn new(state: &wire::RepairAnswer, status: &wire::StatusAnswer) -> Self {
        let mut processes = status.health.iter().flat_map(|process| &process.health);
        let is_silent_voter = |node: &wire::NodeStatus| {
            node.silent_ms > limits::NODE_SILENT_MS && status.voters.contains(&node.node)
        };
        let away = state.away.iter().filter(|_| !state.counting);
        let away = away.filter_map(|away| away.disk.as_ref().try_into().ok().map(DiskId));
        let space = if state.refuses_objects {
            HealthCause::MetadataFull
        } else {
            HealthCause::MetadataNearlyFull
        };
        let stalled = status.commits_stalled.then_some(COMMITS_STALLED);
        let refuses_all = stalled.or(state.clock_refuses_writes.then_some(CLOCK_REFUSES));
        let full = repair::metadata_full(state).map(|text| HealthReason::new(space, text));
        Self {
            least_spare: state.least_spare,
            refusal: refuses_all.map(HealthReason::from).or(full),
            has_faults: processes.any(|health| !health.faults.is_empty()),
            lacks_voter: status.nodes.iter().any(is_silent_voter)
                || status.stalled.iter().any(|id| status.voters.contains(id))
                || !status.rejoining.is_empty(),
            has_lost_data: repair::lost(state).chunks > 0,
            has_damaged_rows: state.tasks.iter().any(|task| task.name == METADATA_REPAIR),
            counted_away: away.collect(),
        }
    }

    /// Adds the leader's refusal to a gateway's own verdict. The reason that concerns more writes is reported.
    pub(super) fn restrict(&self, writes: Verdict) -> Verdict {
        match self.refusal.clone() {
            Some(why) if why.cause == Some(HealthCause::MetadataNearlyFull) => writes.and(Err(why)),
            Some(why) => Err(why),
            None => writes,
        }
    }
}

/// Returns the status and its reason, for a gateway that is ready.
pub(super) fn status(
    judged: &Judged,
    leader: &LeaderReport,
) -> (HealthState, Option<HealthReason>) {
    let degraded = |why: &'static str| (HealthState::Degraded, Some(why.into()));
    // The leader knows where the data is, and the gateway only where it could be.
    let is_counted = judged.away.is_subset(&leader.counted_away);
    if leader.has_damaged_rows {
        degraded(METADATA_UNREADABLE)
    } else if leader.has_lost_data {
        degraded(DATA_LOST)
    } else if !judged.reads_everything && !is_counted {
        degraded(SOME_UNREADABLE)
    } else if leader.least_spare.is_some_and(i32::is_negative) {
        degraded(DATA_UNREADABLE)
    } else if let Err(why) = &judged.writes {
        (HealthState::ReadOnly, Some(why.clone()))
    } else if judged.is_cut_off {
        degraded(CUT_OFF)
    } else if leader.has_faults {
        degraded(PART_FAULTY)
    } else if leader.least_spare.is_some() || leader.lacks_voter || !judged.away.is_empty() {
        let why = HealthReason::new(HealthCause::LessTolerant, LESS_TOLERANT);
        (HealthState::Degraded, Some(why))
    } else {
        (HealthState::Ok, None)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn healthy() -> Judged {
        Judged {
            reads: Ok(()),
            reads_everything: true,
            writes: Ok(()),
            away: BTreeSet::new(),
            is_silent: false,
            site_unready: None,
            is_cut_off: false,
        }
    }

    fn reason(judged: &Judged, state: &wire::RepairAnswer, told: &wire::StatusAnswer) -> String {
        let (_, reason) = status(judged, &LeaderReport::new(state, told));
        reason.map(|why| why.text.into_owned()).unwrap_or_default()
    }

    #[test]
    fn a_store_that_serves_everything_is_not_ok_while_it_survives_less() {
        let (state, mut told) = (wire::RepairAnswer::default(), wire::StatusAnswer::default());
        (told.voters, told.stalled) = (vec![1, 2, 3], vec![4]);
        assert_eq!(reason(&healthy(), &state, &told), "");
        let lacking = wire::RepairAnswer {
            least_spare: Some(1),
            ..Default::default()
        };
        assert_eq!(reason(&healthy(), &lacking, &told), LESS_TOLERANT);
        told.stalled = vec![3];
        assert_eq!(reason(&healthy(), &state, &told), LESS_TOLERANT);
    }

    #[test]
    fn writes_are_refused_while_commits_stall_or_cannot_be_dated() {
        let (mut state, mut told) = (wire::RepairAnswer::default(), wire::StatusAnswer::default());
        assert_eq!(LeaderReport::new(&state, &told).refusal, None);
        state.clock_refuses_writes = true;
        assert_eq!(
            LeaderReport::new(&state, &told).refusal,
            Some(CLOCK_REFUSES.into())
        );
        told.commits_stalled = true;
        assert_eq!(
            LeaderReport::new(&state, &told).refusal,
            Some(COMMITS_STALLED.into())
        );
    }

    #[test]
    fn a_refusal_of_small_objects_hides_no_wider_refusal() {
        let state = wire::RepairAnswer {
            refuses_small_objects: true,
            ..Default::default()
        };
        let mut told = wire::StatusAnswer::default();
        let cause = |told: &wire::StatusAnswer, writes: Verdict| {
            let refusal = LeaderReport::new(&state, told).restrict(writes);
            refusal.unwrap_err().cause
        };
        assert_eq!(cause(&told, Ok(())), Some(HealthCause::MetadataNearlyFull));
        let full = HealthReason::new(HealthCause::DisksFull, "full");
        assert_eq!(cause(&told, Err(full)), Some(HealthCause::DisksFull));
        told.commits_stalled = true;
        assert_eq!(cause(&told, Ok(())), None);
    }

    #[test]
    fn data_that_the_leader_has_counted_as_whole_is_not_called_unreadable() {
        let judged = Judged {
            reads_everything: false,
            away: [DiskId([1; 16])].into(),
            ..healthy()
        };
        let (mut state, told) = (wire::RepairAnswer::default(), wire::StatusAnswer::default());
        assert_eq!(reason(&judged, &state, &told), SOME_UNREADABLE);
        state.away.push(wire::AwayDisk {
            disk: Bytes::from_static(&[1; 16]),
            ..Default::default()
        });
        assert_eq!(reason(&judged, &state, &told), LESS_TOLERANT);
    }
}
