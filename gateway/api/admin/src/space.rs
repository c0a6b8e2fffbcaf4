//! Divides the space of the disks among its holders, and says how to free each of them.
//!
//! ```text
//!   the report of a disk    | live records                | garbage | metadata | other files | reserve | free |
//!   the totals of chunks    | live chunks      | condemned |
//!   the counters of usage   | contents | rest  |
//!   awaiting deletion                  |-----------------------------|
//! ```

mod contents;

use cairn_api::space::{SpaceHolder, SpaceReport};
use cairn_api::states::FailingPart;
use cairn_placement::amounts::size;
use cairn_service::cluster::{ClusterInfo, DiskInfo};
use cairn_wire::metadata::{DiskCondition, DiskStatus, DiskUsage};

pub use self::contents::ContentSurvey;
pub(crate) use self::contents::StoreContents;
use self::contents::{HeldBytes, scale};
use crate::problems::shell_word;

/// Less than this is not worth any advice.
const FREEABLE_MIN: u64 = 1 << 20;

/// Describes the working disks that `is_included` selects. Their chunks are taken to be a fair sample of all chunks.
pub(crate) fn report(
    cluster: &ClusterInfo,
    contents: &StoreContents,
    is_included: impl Fn(&DiskInfo) -> bool,
) -> SpaceReport {
    let working = cluster
        .disks
        .iter()
        .filter(|disk| disk.is_ready == Some(true));
    let working: Vec<_> = working
        .filter_map(|disk| Some((disk, disk.report.as_ref()?)))
        .collect();
    let all_used: u64 = working.iter().map(|(_, report)| report.used).sum();
    let measured = working.iter().filter(|(_, report)| report.usage.is_some());
    let unmeasured = cluster.disks.len() - measured.count();
    let disks = IncludedDisks(
        working
            .into_iter()
            .filter(|(disk, _)| is_included(disk))
            .collect(),
    );
    let used: u64 = disks.0.iter().map(|(_, report)| report.used).sum();

    let chunks = cluster.repair.as_ref().filter(|state| !state.counting);
    let (total, chunk_bytes) = (
        contents.total(),
        chunks.map_or(0, |state| state.chunk_bytes),
    );
    let record_bytes = chunks.and_then(|state| state.record_bytes);
    let live = record_bytes.map_or(all_used, |bytes| bytes.min(all_used));
    // Chunks outlast their objects while a manifest is being released, or while another site still needs them.
    let needed = scale(live, total.min(chunk_bytes), chunk_bytes).unwrap_or(live);
    let stored = scale(needed, used, all_used).unwrap_or(0);

    let mut holders = of_contents(contents, stored);
    holders.extend(disks.holders(cluster, contents, used - stored));
    let in_chunks = total.saturating_sub(contents.inline.total);
    let shared_bytes = chunks.map(|_| in_chunks.saturating_sub(chunk_bytes));
    let is_filled = |(_, report): &&(_, &DiskStatus)| report.condition() == DiskCondition::Filled;
    let filled = disks.0.iter().filter(is_filled).count();
    let is_one_machine = cluster
        .tolerance
        .as_ref()
        .is_some_and(|tolerance| tolerance.part == FailingPart::Node);
    let notes = [
        (is_one_machine, "All nodes run on one machine. If they share a file system, its space is counted several times.".to_owned()),
        (filled > 0, format!("Disks whose reserve is partly or completely taken by other files: {filled}.")),
        (chunks.is_some_and(|state| state.refuses_objects), "A disk with the metadata is full, so uploads cannot use the free space.".to_owned()),
        (contents.is_sampled, "The division into current objects, older versions and snapshots is estimated from a sample, which grows with further calls.".to_owned()),
        (contents.is_counting || record_bytes.is_none(), "An upgrade has not finished, so the object data and the data awaiting deletion may be too low.".to_owned()),
        (unmeasured > 0, format!("Disks that are offline are not fully included: {unmeasured}.")),
    ];
    let notes = notes
        .into_iter()
        .filter_map(|(applies, note)| applies.then_some(note));
    SpaceReport {
        holders,
        shared_bytes,
        notes: sharing_note(shared_bytes)
            .into_iter()
            .chain(notes)
            .collect(),
    }
}

/// Warns that deleting may free less than the size of a holder.
pub(crate) fn sharing_note(shared_bytes: Option<u64>) -> Option<String> {
    let shared = size(shared_bytes.filter(|bytes| *bytes >= FREEABLE_MIN)?);
    Some(format!(
        "At least {shared} of object data shares chunks with other versions or copies, and a chunk is freed only with its last user."
    ))
}

fn holder(kind: &str, title: &str, disk_bytes: u64) -> SpaceHolder {
    SpaceHolder {
        kind: kind.to_owned(),
        title: title.to_owned(),
        disk_bytes,
        ..SpaceHolder::default()
    }
}

fn advised(
    holder: SpaceHolder,
    freeable_bytes: u64,
    advice: String,
    command: String,
) -> SpaceHolder {
    let is_worth_it = freeable_bytes >= FREEABLE_MIN;
    SpaceHolder {
        freeable_bytes,
        advice: is_worth_it.then_some(advice),
        command: is_worth_it.then_some(command),
        ..holder
    }
}

/// The holders of object data, which take `stored` bytes together. `{name}` is the bucket or account that has the most.
fn of_contents(contents: &StoreContents, stored: u64) -> Vec<SpaceHolder> {
    let of = |kind, title, held: &HeldBytes, advice: &str, command: &str| {
        let disk_bytes = scale(stored, held.total, contents.total()).unwrap_or(0);
        let holder = SpaceHolder {
            object_bytes: Some(held.total),
            ..holder(kind, title, disk_bytes)
        };
        let named = |text: &str| text.replace("{name}", &shell_word(&held.largest));
        advised(holder, disk_bytes, named(advice), named(command))
    };
    vec![
        of(
            "current-objects",
            "current objects",
            &contents.current,
            "The bucket {name} has the most. `cairn admin job submit delete s3://{name}/FOLDER/ --versions all --dry-run` previews the permanent deletion of a folder. Show the sizes of the folders:",
            "cairn du s3://{name}",
        ),
        of(
            "older-versions",
            "older versions",
            &contents.older,
            "The bucket {name} has the most. Preview their permanent deletion, and then repeat the command without --dry-run:",
            "cairn admin job submit delete s3://{name} --versions noncurrent --dry-run",
        ),
        of(
            "snapshots",
            "versions in snapshots",
            &contents.snapshots,
            "The bucket {name} has the most. After `cairn snapshot delete {name} NAME`, a snapshot's versions can be deleted as older versions. List the snapshots:",
            "cairn snapshot list {name}",
        ),
        of(
            "open-uploads",
            "open multipart uploads",
            &contents.uploads,
            "The bucket {name} has the most. List them, and then abort them by repeating the command without --dry-run. Add --before 1d to spare running uploads:",
            "cairn admin bucket abort-uploads {name} --dry-run",
        ),
        of(
            "leased-chunks",
            "leased chunks",
            &contents.leases,
            "Unfinished uploads keep these chunks for seven days. The account {name} has the most. End its target leases, after a confirmation:",
            "cairn admin lease end --account {name}",
        ),
    ]
}

/// Estimates how many of these bytes of metadata belong to the change log.
fn change_log_share(cluster: &ClusterInfo, metadata: u64) -> u64 {
    let status = &cluster.status;
    // A replica has the rows in its store, and in the checkpoint of each copy.
    let copies = 1 + u64::from(status.metadata_copies.unwrap_or(1));
    let replicas = (status.voters.len() + status.learners.len()) as u64;
    let log = status.change_log.map_or(0, |log| log.bytes);
    let usages = (cluster.disks.iter()).filter_map(|disk| disk.report.as_ref()?.usage);
    let all: u64 = usages.map(|usage| usage.metadata).sum();
    scale(
        metadata,
        log.saturating_mul(copies * replicas).min(all),
        all,
    )
    .unwrap_or(0)
}

struct IncludedDisks<'a>(Vec<(&'a DiskInfo, &'a DiskStatus)>);

impl IncludedDisks<'_> {
    fn sum(&self, part: fn(DiskUsage) -> u64) -> u64 {
        self.0
            .iter()
            .filter_map(|(_, report)| report.usage)
            .map(part)
            .sum()
    }

    /// The holders without object data. `unneeded` are the bytes of the live records that belong to no contents.
    fn holders(
        &self,
        cluster: &ClusterInfo,
        contents: &StoreContents,
        unneeded: u64,
    ) -> [SpaceHolder; 6] {
        let waiting = unneeded + self.sum(|usage| usage.garbage);
        let with_log = self.sum(|usage| usage.metadata);
        let change_log = change_log_share(cluster, with_log);
        let metadata = with_log - change_log;
        [
            advised(
                holder("awaiting-deletion", "data awaiting deletion", waiting),
                waiting,
                "Garbage collection usually frees it within two minutes. A running backup, a slow request or an offline site delays that. Check the task garbage-collection:".to_owned(),
                "cairn admin job list --system".to_owned(),
            ),
            advised(
                holder("metadata", "metadata", metadata),
                metadata.min(contents.inline.total),
                "The metadata includes objects of up to 4 KiB, and shrinks when many objects are deleted. Show the number of objects in each bucket:".to_owned(),
                "cairn admin bucket usage".to_owned(),
            ),
            advised(
                holder("change-log", "change log (estimated)", change_log),
                change_log,
                "The change log also records deletions. `cairn admin change-log keep` shortens its retention. Show its length and its limits:".to_owned(),
                "cairn admin change-log show".to_owned(),
            ),
            advised(
                holder("reserve", "reserve (--keep-free)", self.sum(|usage| usage.reserve)),
                self.sum(|usage| usage.extra_reserve),
                "The reserve is larger than the default. Restart each process that has disks with a lower percentage:".to_owned(),
                "cairn server DIR... --keep-free 5".to_owned(),
            ),
            self.other_files(cluster),
            holder("free", "free", self.sum(|usage| usage.free)),
        ]
    }

    fn other_files(&self, cluster: &ClusterInfo) -> SpaceHolder {
        let bytes = self.sum(|usage| usage.other_files);
        let holder = holder("other-files", "other programs' files", bytes);
        let of_disk = |report: &DiskStatus| report.usage.map(|usage| usage.other_files);
        let Some((disk, report)) = self.0.iter().max_by_key(|(_, report)| of_disk(report)) else {
            return holder;
        };
        let node = cluster.node(disk.node);
        let address = node.and_then(|node| node.address.rsplit_once(':'));
        let machine = address.map_or("the server", |(host, _)| host);
        let advice = format!(
            "Delete or move them, but never touch Cairn's own files. Find them on {machine}:"
        );
        let directory = shell_word(report.directory.trim_end_matches("/shards"));
        let command = format!("du -xah -d 1 {directory} \"$(stat -c %m {directory})\"");
        advised(holder, bytes, advice, command)
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata as wire;

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Two disks with 300 MiB of records each, of which the live chunks of 200 MiB need two thirds.
    fn cluster(second: Option<DiskUsage>) -> ClusterInfo {
        let disk = |id: u8, usage| DiskInfo {
            id: vec![id],
            node: 1,
            zone: String::new(),
            away: None,
            partitions: 1,
            leaving: None,
            is_ready: Some(true),
            rollback: wire::Rollback::None,
            report: Some(DiskStatus {
                free: 0,
                total: 1_000 * MIB,
                used: 300 * MIB,
                usage,
                directory: format!("/mnt/it's {id}"),
                ..DiskStatus::default()
            }),
        };
        let first = DiskUsage {
            garbage: 10 * MIB,
            metadata: 90 * MIB,
            other_files: 550 * MIB,
            reserve: 50 * MIB,
            ..DiskUsage::default()
        };
        let state = wire::RepairAnswer {
            chunk_bytes: 200 * MIB,
            record_bytes: Some(400 * MIB),
            ..wire::RepairAnswer::default()
        };
        ClusterInfo {
            disks: vec![disk(1, Some(first)), disk(2, second)],
            repair: Some(state),
            ..ClusterInfo::new(
                &wire::ClusterAnswer::default(),
                &wire::StatusAnswer::default(),
            )
        }
    }

    fn contents(current: u64, older: u64) -> StoreContents {
        let mut contents = StoreContents::default();
        contents.current.add("photos", current * MIB);
        contents.older.add("logs", older * MIB);
        contents
    }

    fn sizes(report: &SpaceReport) -> Vec<u64> {
        report
            .holders
            .iter()
            .map(|holder| holder.disk_bytes / MIB)
            .collect()
    }

    #[test]
    fn the_holders_add_up_to_the_disks_and_shared_chunks_count_once() {
        let cluster = cluster(Some(DiskUsage {
            free: 700 * MIB,
            ..DiskUsage::default()
        }));
        let all = report(&cluster, &contents(100, 300), |_| true);
        assert_eq!(sizes(&all), [100, 300, 0, 0, 0, 210, 90, 0, 50, 550, 700]);
        assert_eq!(all.shared_bytes, Some(200 * MIB));
        assert_eq!(all.notes.len(), 1, "{:?}", all.notes);
        let first = report(&cluster, &contents(100, 300), |disk| disk.id == [1]);
        assert_eq!(sizes(&first), [50, 150, 0, 0, 0, 110, 90, 0, 50, 550, 0]);
        assert_eq!(
            first.holders[9].command.as_deref(),
            Some(r#"du -xah -d 1 "/mnt/it's 1" "$(stat -c %m "/mnt/it's 1")""#)
        );
    }

    #[test]
    fn the_change_log_is_a_part_of_the_metadata() {
        let mut cluster = cluster(None);
        cluster.status.voters = vec![1];
        for (log, expected) in [(30, [30, 60]), (1_000, [0, 90])] {
            cluster.status.change_log = Some(wire::ChangeLogStatus {
                bytes: log * MIB,
                ..Default::default()
            });
            let found = report(&cluster, &contents(50, 0), |_| true);
            assert_eq!(sizes(&found)[6..8], expected);
        }
    }

    #[test]
    fn chunks_without_contents_await_deletion_and_an_unmeasured_disk_is_noted() {
        let found = report(&cluster(None), &contents(50, 0), |_| true);
        assert_eq!(sizes(&found), [100, 0, 0, 0, 0, 510, 90, 0, 50, 550, 0]);
        assert_eq!(found.holders[1].command, None);
        assert!(found.notes[0].contains("offline"), "{:?}", found.notes);
    }
}
