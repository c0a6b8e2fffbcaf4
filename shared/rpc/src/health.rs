//! The health of a process as a message.

use cairn_model::{DiskId, limits};
use cairn_wire::metadata as wire;
use cairn_world::{Clock, DiskErasure, Fault, Fitness, HealthBoard, PurgeReport, PurgeState, lock};

/// Describes the health of this process. `system` is its system clock.
#[must_use]
pub fn describe(board: &HealthBoard, system: &dyn Clock) -> wire::Health {
    let fitness = match board.fitness() {
        Fitness::Unknown => wire::Fitness::Unknown,
        Fitness::Unable => wire::Fitness::Unable,
        Fitness::ReadsSome => wire::Fitness::ReadsSome,
        Fitness::ReadsAll => wire::Fitness::ReadsAll,
        Fitness::Full => wire::Fitness::Full,
        Fitness::Stopped => wire::Fitness::Stopped,
    };
    let faults = board.recent_faults(system.monotonic());
    wire::Health {
        faults: faults.into_iter().map(message).collect(),
        fitness: fitness.into(),
        clock_ahead_ms: board.clocks.offset(system).map(|offset| offset.ahead_ms),
        process: process_usage(board),
        metadata_copies: *lock(&board.metadata_copies),
        purge: lock(&board.purge).clone().map(purge_message),
        erasures: lock(&board.erasures).iter().map(erasure_message).collect(),
    }
}

fn erasure_message((disk, erasure): (&DiskId, &DiskErasure)) -> wire::DiskErasure {
    let mut message = wire::DiskErasure {
        disk: disk.0.to_vec().into(),
        are_shards_erased: erasure.are_shards_erased,
        are_secrets_erased: erasure.are_secrets_erased,
        obstacle: erasure.obstacle.clone().unwrap_or_default(),
    };
    shorten_erasure(&mut message);
    message
}

fn shorten_erasure(erasure: &mut wire::DiskErasure) {
    let len = (erasure.obstacle).floor_char_boundary(limits::FAULT_TEXT_LEN_MAX);
    erasure.obstacle.truncate(len);
    erasure.disk.truncate(size_of::<DiskId>());
}

fn purge_message(report: PurgeReport) -> wire::PurgeReport {
    let (state, problem) = match report.state {
        PurgeState::Running => (wire::PurgeState::Running, String::new()),
        PurgeState::Done => (wire::PurgeState::Done, String::new()),
        PurgeState::Failed(problem) => (wire::PurgeState::Failed, problem),
    };
    bounded_purge(wire::PurgeReport {
        request: report.request.into(),
        state: state.into(),
        problem,
        has_set_aside: report.has_set_aside,
    })
}

fn bounded_purge(mut report: wire::PurgeReport) -> wire::PurgeReport {
    let len = (report.problem).floor_char_boundary(limits::FAULT_TEXT_LEN_MAX);
    report.problem.truncate(len);
    report.request.truncate(cairn_model::RowVersion::LEN);
    report
}

/// Returns the resources that this process uses, if they are measured.
#[must_use]
pub fn process_usage(board: &HealthBoard) -> Option<wire::ProcessUsage> {
    let usage = board.meter.get()?.usage()?;
    Some(wire::ProcessUsage {
        started_ms: usage.started_ms,
        cpu_ms: usage.cpu_ms,
        resident_bytes: usage.resident_bytes,
        open_files: usage.open_files,
        open_files_max: usage.open_files_max,
    })
}

/// Converts a fault of this process.
#[must_use]
pub fn message(fault: Fault) -> wire::Fault {
    let mut message = wire::Fault {
        kind: fault.kind.name().to_owned(),
        cause: fault.kind.cause().to_owned(),
        part: fault.part,
        problem: fault.problem,
        remedy: fault.remedy,
    };
    shorten(&mut message);
    message
}

/// Cuts what a peer has said about its health down to the limits.
pub(crate) fn bounded(mut health: wire::Health) -> wire::Health {
    health.faults.truncate(limits::FAULTS_PER_PROCESS_MAX);
    health.faults.shrink_to_fit();
    health.faults.iter_mut().for_each(shorten);
    health.purge = health.purge.map(bounded_purge);
    health.erasures.truncate(limits::DISKS_MAX);
    health.erasures.iter_mut().for_each(shorten_erasure);
    health
}

fn shorten(fault: &mut wire::Fault) {
    for (text, len_max) in [
        (&mut fault.kind, limits::FAULT_PART_LEN_MAX),
        (&mut fault.cause, limits::FAULT_PART_LEN_MAX),
        (&mut fault.part, limits::FAULT_PART_LEN_MAX),
        (&mut fault.problem, limits::FAULT_TEXT_LEN_MAX),
        (&mut fault.remedy, limits::FAULT_TEXT_LEN_MAX),
    ] {
        text.truncate(text.floor_char_boundary(len_max));
        text.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_peer_says_is_limited_and_cut_between_characters() {
        let long = "€".repeat(limits::FAULT_TEXT_LEN_MAX);
        let fault = wire::Fault {
            kind: long.clone(),
            cause: long.clone(),
            part: long.clone(),
            problem: long.clone(),
            remedy: long,
        };
        let health = bounded(wire::Health {
            faults: vec![fault; 100],
            ..wire::Health::default()
        });
        assert_eq!(health.faults.len(), limits::FAULTS_PER_PROCESS_MAX);
        let fault = &health.faults[0];
        assert_eq!(fault.part, "€".repeat(limits::FAULT_PART_LEN_MAX / 3));
        assert_eq!(fault.remedy, "€".repeat(limits::FAULT_TEXT_LEN_MAX / 3));
    }
}
