//! What the status says about the directories of the metadata.
//!
//! A known fault, such as an I/O error or a missing directory, is named at once. Only states that can be normal for a moment
//! have a grace period.

use std::path::Path;

use cairn_host::{Fatal, files};
use cairn_metadata::mirror::CopyState;
use cairn_world::{Fault, FaultKind};

use super::place::{Obstacle, Place, PlaceKind};
use super::{FAULT_ROUNDS, MOVE_LEN_MAX, MetadataKeeper, Rounds, VANISHED};
use crate::data_dirs::OpenMirror;
use crate::fast_dirs;
use crate::layout::METADATA;

/// Rounds after which a nearly full disk is named, or a copy that is missing although no error is known.
const NAMED_ROUNDS: u32 = 5;

const CHECK_DISK: &str = "Check the disk and the kernel log";
const RETURNS: &str = "the copy is made again as soon as the disk works";

fn fault(dir: &Path, problem: String, remedy: String) -> Fault {
    // This does not look at the disk.
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_path_buf());
    Fault {
        kind: FaultKind::MetadataDisk,
        part: dir.display().to_string(),
        problem,
        remedy,
    }
}

/// The fault of a voter that cannot store entries in `dir`, and has no other copy to continue from.
fn out_of_service(dir: &Path, cause: &str, is_alone: bool) -> Fault {
    let (effect, if_lost) = if is_alone {
        (
            "nothing can be written",
            "restart the server without it, which names the way to continue",
        )
    } else {
        (
            "this voter does not count",
            "two or more other voters rebuild the metadata in another directory of this server. If no directory works and has free space, replace the disk and restart the server",
        )
    };
    fault(
        dir,
        format!("{effect}, because no other directory has a usable copy of the metadata: {cause}"),
        format!(
            "{CHECK_DISK}: the metadata is used again as soon as the disk works. If it is permanently lost, {if_lost}"
        ),
    )
}

/// The fault of a voter that waits for a complete copy to work. `obstacle` is the error of the last attempt to open one.
pub(super) fn suspended(
    dir: &Path,
    cause: &str,
    obstacle: Option<&Fatal>,
    is_alone: bool,
) -> Fault {
    match obstacle {
        Some(error) => out_of_service(dir, &error.to_string(), is_alone),
        None => out_of_service(dir, cause, is_alone),
    }
}

/// The fault of the directory that was read, while the voter opens its metadata again.
pub(super) fn abandoned(dir: &Path, cause: &str) -> Fault {
    let problem = format!("this voter has stopped using the metadata here: {cause}");
    let remedy = format!("{CHECK_DISK}: the voter continues from a copy that works");
    fault(dir, problem, remedy)
}

pub(super) fn failed_for_good(dir: &Path, failure: &Fatal) -> Fault {
    let remedy = "Restart the process, which repairs the metadata or names the way to continue";
    let problem = format!("this voter has stopped: {failure}");
    fault(dir, problem, remedy.to_owned())
}

/// The faults of a voter whose metadata is open.
pub(super) fn of_running(rounds: &Rounds<'_>) -> Vec<Fault> {
    let (keeper, mirror) = (rounds.keeper, rounds.keeper.mirror());
    let mut faults = Vec::from_iter(of_source(rounds, &mirror));
    let (copies, wanted) = (mirror.copies.count(), keeper.copies_wanted());
    let is_large = keeper.host().stored_len() > MOVE_LEN_MAX;
    for place in rounds.places.iter().filter(|one| one.dir != mirror.source) {
        let state = mirror.state(&place.dir);
        let has_obstacle = place.obstacle.is_some() && state != CopyState::Complete;
        let is_lost = has_obstacle || place.pace.lags() || rounds.given_up.contains(&place.dir);
        if place.pace.is_slow() && state == CopyState::Complete {
            faults.push(slow(&place.dir));
        } else if place.kind == PlaceKind::Fast && state == CopyState::Complete {
            if !rounds.is_fast(&mirror.source) {
                faults.push(not_read(place, &mirror.source, is_large));
            }
        } else if is_lost || place.rounds_without_copy >= NAMED_ROUNDS {
            faults.extend(without_copy(place, &state, copies, wanted));
        }
    }
    faults
}

/// The faults of each `--metadata-dir` whose failure the mirror has seen, perhaps after the last round. No disk is accessed.
pub(super) fn of_failed_fast_dirs(keeper: &MetadataKeeper) -> Vec<Fault> {
    let (host, mirror) = (keeper.host(), keeper.mirror());
    let mut faults = Vec::new();
    for (dir, kind) in &keeper.dirs {
        if *kind == PlaceKind::Fast
            && let CopyState::Failed(why) = mirror.state(dir)
            // A voter that has stopped closes its mirror, which also fails the copies on disks that work.
            && host.metrics().failure.is_none()
        {
            let others = other_copies(mirror.copies.count(), keeper.copies_wanted());
            let problem = no_copy(*kind, &others, &why);
            faults.push(fault(dir, problem, format!("{CHECK_DISK}: {RETURNS}")));
        }
    }
    faults
}

fn of_source(rounds: &Rounds<'_>, mirror: &OpenMirror) -> Option<Fault> {
    let (host, dir) = (rounds.keeper.host(), &mirror.source);
    let seconds = rounds.hung_rounds();
    if seconds >= FAULT_ROUNDS {
        let cause = format!("an operation has not completed for {seconds} s");
        return Some(out_of_service(dir, &cause, host.is_alone()));
    }
    let place = rounds.places.iter().find(|place| place.dir == *dir);
    if place.is_some_and(Place::has_vanished) {
        let problem = format!(
            "{VANISHED}, and no other directory has a copy. Only the open files of this process have the metadata, so a stop can lose ALL OBJECTS"
        );
        let remedy = "Do not stop the server. Put the folder back if it was moved. Otherwise stop all clients, and run `cairn backup create TARGET` now";
        return Some(fault(dir, problem, remedy.to_owned()));
    }
    if rounds.full < NAMED_ROUNDS {
        return place?.pace.is_slow().then(|| slow(dir));
    }
    let effect = match (host.is_alone(), host.is_disk_stalled()) {
        (true, false) => "uploads may be rejected",
        (true, true) => "nothing can be written",
        (false, false) => "uploads depend on the other voters",
        (false, true) => "this voter does not count",
    };
    let remedy = "Free some space on this file system. No restart is needed";
    let problem = format!("the disk is nearly full, so {effect}");
    Some(Fault {
        kind: FaultKind::MetadataSpace,
        ..fault(dir, problem, remedy.to_owned())
    })
}

/// The fault of a slow directory whose copy the server cannot do without.
fn slow(dir: &Path) -> Fault {
    let problem = "the disk is slow, so this server's changes of the metadata often wait for seconds. No data is lost";
    let remedy = format!("{CHECK_DISK}, and take other load off this disk. No restart is needed");
    fault(dir, problem.to_owned(), remedy)
}

/// The fault of a `--metadata-dir` that has a copy, but is not read.
fn not_read(place: &Place, source: &Path, is_large: bool) -> Fault {
    let source = source.display();
    let remedy = if is_large {
        "Restart the server at a quiet time, which moves the metadata back"
    } else {
        "The metadata moves back by itself. If it does not, free some space on this file system"
    };
    let problem = format!("the metadata is read from {source} instead of this --metadata-dir");
    fault(&place.dir, problem, remedy.to_owned())
}

/// The fault of a directory without a complete copy, unless it is a spare one.
fn without_copy(place: &Place, state: &CopyState, copies: usize, wanted: usize) -> Option<Fault> {
    let is_needed = copies < wanted || place.kind == PlaceKind::Fast;
    let (cause, remedy) = match (state, &place.obstacle) {
        (CopyState::Filling, _) => (
            "its copy is being made".to_owned(),
            "Wait for the copy, and check the disk if this recurs".to_owned(),
        ),
        (_, Some(Obstacle::OtherHistory)) => {
            let folder = files::pasteable(&place.dir.join(METADATA));
            (
                "its metadata was changed without the copies that are in use, so it is not overwritten".to_owned(),
                format!("Restart the server, which uses the newest copy or says what to do. To discard this copy instead, run `mv {folder} {folder}.old`"),
            )
        }
        (_, Some(Obstacle::Failed(why))) => (why.clone(), format!("{CHECK_DISK}: {RETURNS}")),
        // The status of the shards names a data directory that is missing or full.
        _ if !is_needed => return None,
        (_, Some(Obstacle::Full)) => (
            "the disk has no free space for a copy".to_owned(),
            "Free some space on this file system. No restart is needed".to_owned(),
        ),
        (CopyState::Spare, None) => return None,
        (_, Some(Obstacle::Missing) | None) => (
            "it is not mounted, or does not respond".to_owned(),
            format!(
                "Mount the disk: {RETURNS}. {}",
                fast_dirs::new_disk_advice(&place.dir)
            ),
        ),
    };
    let problem = no_copy(place.kind, &other_copies(copies, wanted), &cause);
    Some(Fault {
        kind: FaultKind::MetadataCopy,
        ..fault(&place.dir, problem, remedy)
    })
}

fn no_copy(kind: PlaceKind, others: &str, cause: &str) -> String {
    let role = match kind {
        PlaceKind::Fast => "this --metadata-dir",
        PlaceKind::Data => "this directory",
    };
    format!("{role} has no copy of the metadata, {others}: {cause}")
}

fn other_copies(copies: usize, wanted: usize) -> String {
    if copies < wanted {
        format!("which is in {copies} of {wanted} directories")
    } else {
        "but the other directories have enough copies".to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_are_counted_only_if_some_are_missing() {
        assert_eq!(other_copies(2, 3), "which is in 2 of 3 directories");
        assert!(other_copies(3, 3).ends_with("enough copies"));
    }
}
