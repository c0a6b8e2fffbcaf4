//! Finds what an operator has to do, for `cairn status` and the console. This module does no I/O.
//!
//! One cause makes one problem, so an offline machine stands for all of its disks.

use cairn_api::backups::BackupTargetStatus;
use cairn_api::cluster::{Cluster, ClusterFault, ClusterOverview, Disk, Node};
use cairn_api::names::PartNames;
use cairn_api::status::Severity::{Critical, Notice, Warning};
use cairn_api::status::{Problem, sentence};
use cairn_placement::Survival;
use cairn_placement::amounts::{duration, size};
use cairn_placement::survival::MOVES_AWAIT_UPLOADS;

/// A disk is almost full below a tenth of its size. By default, writes stop at a twentieth.
const ALMOST_FULL_DIVISOR: u64 = 10;

/// Returns the problems, the most severe first.
pub(crate) fn find(overview: &ClusterOverview, survival: Option<&Survival>) -> Vec<Problem> {
    let cluster = &overview.cluster;
    let parts = NamedCluster {
        cluster,
        names: PartNames::of(cluster),
    };
    let mut found = of_repair(cluster, &parts.names);
    found.extend(cluster.nodes.iter().filter_map(|node| parts.of_node(node)));
    found.extend(cluster.disks.iter().filter_map(|disk| parts.of_disk(disk)));
    found.extend(
        cluster
            .faults
            .iter()
            .filter_map(|fault| parts.of_fault(fault)),
    );
    found.extend(parts.of_free_space());
    if let Some(survival) = survival {
        found.extend(
            survival
                .store_warnings()
                .iter()
                .map(|text| Problem::from_warning(Warning, text)),
        );
        found.extend(
            survival
                .layout_warnings()
                .iter()
                .map(|text| Problem::from_warning(Notice, text)),
        );
    }
    found.extend(of_store(overview));
    match &overview.backups {
        Some(backups) => found.extend(backups.targets.iter().flat_map(of_backup_target)),
        None => found.push(
            Problem::new(Warning, "The status of the backups cannot be read", "")
                .with_command("cairn backup schedule"),
        ),
    }
    found.sort_by_key(|problem| problem.severity);
    found
}

struct NamedCluster<'a> {
    cluster: &'a Cluster,
    names: PartNames,
}

impl NamedCluster<'_> {
    /// An offline gateway is no problem, because it has no data.
    fn is_missed(&self, node: &Node) -> bool {
        !self.cluster.is_single_server()
            && node.is_offline()
            && node.roles.iter().any(|role| role != "gateway")
    }

    /// What happens to the data of an offline disk or node.
    fn rebuild(&self, id: &str) -> String {
        let offline = self.cluster.repair.iter().flat_map(|repair| &repair.away);
        offline
            .filter(|disk| disk.disk == id || disk.node.as_deref() == Some(id))
            // A disk without data has no obstacle, and so does not speak for its machine.
            .min_by_key(|disk| matches!(disk.remedy.as_str(), "waiting" | "emptied"))
            .map(|disk| {
                let ends_by_itself = disk.lost && disk.remedy == "emptying";
                paragraph(&[
                    &sentence(&disk.explanation),
                    if ends_by_itself {
                        "Keep all other disks online until the rebuild has ended."
                    } else {
                        ""
                    },
                ])
            })
            .unwrap_or_default()
    }

    fn of_node(&self, node: &Node) -> Option<Problem> {
        if !self.is_missed(node) {
            return None;
        }
        let (name, rebuild) = (self.names.get(&node.id), self.rebuild(&node.id));
        if self
            .cluster
            .nodes
            .iter()
            .any(|other| other.address == node.address && !other.is_offline())
        {
            return Some(Problem::new(
                Warning,
                format!("Machine replaced: {name}"),
                paragraph(&[&rebuild, "Keep its replacement running."]),
            ));
        }
        let mut windows = self
            .cluster
            .repair
            .iter()
            .flat_map(|repair| &repair.maintenance);
        if let Some(window) = windows.find(|window| window.node == node.id) {
            let text = format!(
                "Keep all other machines online until it is back. The maintenance ends in {}.",
                duration(window.seconds_left)
            );
            return Some(Problem::new(
                Warning,
                format!("Machine offline for maintenance: {name}"),
                text,
            ));
        }
        let since = node
            .silent_ms
            .map(|ms| format!(" for {}", duration(ms / 1_000)))
            .unwrap_or_default();
        let text = paragraph(&[
            "Start Cairn on that machine, or repair its network.",
            &rebuild,
            "Only if the machine will never return, declare it lost:",
        ]);
        Some(
            Problem::new(Critical, format!("Machine offline{since}: {name}"), text).with_command(
                format!("cairn admin node lost {}", self.names.argument(&node.id)),
            ),
        )
    }

    fn of_disk(&self, disk: &Disk) -> Option<Problem> {
        if self
            .cluster
            .nodes
            .iter()
            .any(|node| node.id == disk.node && self.is_missed(node))
        {
            return None;
        }
        let (name, argument) = (self.names.get(&disk.id), self.names.argument(&disk.id));
        let state = match (disk.leaving.as_deref(), disk.ready) {
            (Some("lost"), _) if disk.partitions == 0 => return None,
            (Some("lost"), _) => {
                return Some(Problem::new(
                    Warning,
                    format!("Disk declared lost: {name}"),
                    self.rebuild(&disk.id),
                ));
            }
            (Some("emptied"), _) => {
                let problem = Problem::new(
                    Notice,
                    format!("Disk drained: {name}"),
                    "All of its data is on other disks, so you can remove the disk:",
                );
                return Some(problem.with_command(format!("cairn admin disk remove {argument}")));
            }
            (_, Some(true)) if disk.rollback.as_deref() == Some("stale") => {
                let text = "The disk has gone back in time, for example to a snapshot. It is being checked and repaired. No action is needed.";
                return Some(Problem::new(Warning, format!("Stale disk: {name}"), text));
            }
            (_, Some(true)) => return None,
            (_, Some(false)) if disk.condition.as_deref() == Some("unresponsive") => "hung or slow",
            (_, Some(false)) if disk.directory.is_some() => "failed",
            (_, Some(false) | None) => "offline",
        };
        let cause = match (&disk.directory, &self.cluster.survival) {
            (None, Some(survival)) if self.cluster.is_single_server() => {
                format!("unavailable directories: {}", survival.missing.join(", "))
            }
            _ => disk.detail.clone().unwrap_or_default(),
        };
        let text = paragraph(&[
            &sentence(&cause),
            "Check the disk and its mount.",
            &self.rebuild(&disk.id),
            "Only if the disk will never return, declare it lost:",
        ]);
        Some(
            Problem::new(Critical, format!("Disk {state}: {name}"), text)
                .with_command(format!("cairn admin disk lost {argument}")),
        )
    }

    fn of_fault(&self, fault: &ClusterFault) -> Option<Problem> {
        let is_reported = |disk: &Disk| {
            disk.ready == Some(false)
                && disk.leaving.is_none()
                && disk.node == fault.node
                && disk.path() == Some(fault.part.as_str())
        };
        let kind = match fault.kind.as_str() {
            "shard-disk" if self.cluster.disks.iter().any(is_reported) => return None,
            "shard-disk" => "Disk problem",
            "metadata-disk" => "Metadata disk problem",
            "link" => "Broken link",
            "slow-peer" => "Slow machine",
            "clock" => "Wrong clock",
            "resource" => "Exhausted resource",
            "ldap" => "LDAP directory unusable",
            "openid" => "Identity provider unusable",
            "import" => "Import blocked",
            _ => "Faulty part",
        };
        let reporter = self
            .names
            .machines
            .get(&fault.node)
            .map(|name| format!(" (reported by {name})"))
            .unwrap_or_default();
        let text = paragraph(&[&sentence(&fault.problem), &sentence(&fault.remedy)]);
        Some(Problem::new(
            Critical,
            format!("{kind}: {}{reporter}", fault.part),
            text,
        ))
    }

    fn of_free_space(&self) -> Option<Problem> {
        let in_use = self
            .cluster
            .disks
            .iter()
            .filter(|disk| disk.ready == Some(true) && disk.leaving.is_none());
        let low: Vec<_> = in_use
            .filter_map(|disk| Some((disk.free?, disk.total?, &disk.id)))
            .filter(|(free, total, _)| *free < total / ALMOST_FULL_DIVISOR)
            .collect();
        let &(free, total, id) = low.iter().min()?;
        let others = if low.len() > 1 {
            format!(" and {} more", low.len() - 1)
        } else {
            String::new()
        };
        let (growth, command) = if self.cluster.is_single_server() {
            (
                "restart the server with one more directory on another disk",
                "cairn server DIR... NEW-DIR",
            )
        } else {
            (
                "add a machine, which joins with a token",
                "cairn token DIR --roles storage",
            )
        };
        let text = format!(
            "{} of {} is left for data. Delete other files or old objects (`cairn du --versions` shows their sizes), or {growth}:",
            size(free),
            size(total)
        );
        Some(
            Problem::new(
                Warning,
                format!("Low on free space: {}{others}", self.names.get(id)),
                text,
            )
            .with_command(command),
        )
    }
}

fn paragraph(sentences: &[&str]) -> String {
    sentences
        .iter()
        .copied()
        .filter(|text| !text.is_empty())
        .collect::<Vec<_>>()
        .join(" ")
}

fn of_repair(cluster: &Cluster, names: &PartNames) -> Vec<Problem> {
    let Some(repair) = &cluster.repair else {
        return Vec::new();
    };
    let severity = if repair.least_spare.is_some_and(i32::is_negative) {
        Critical
    } else {
        Warning
    };
    repair
        .warnings
        .iter()
        .map(|text| {
            Problem::from_warning(
                if text == MOVES_AWAIT_UPLOADS {
                    Notice
                } else {
                    severity
                },
                &with_names(text, names),
            )
        })
        .collect()
}

/// Replaces the IDs in a warning of the leader.
fn with_names(text: &str, names: &PartNames) -> String {
    let ends_word = |letter: char| !letter.is_ascii_alphanumeric();
    text.split_inclusive(ends_word)
        .flat_map(|piece| {
            let (word, rest) = piece.split_at(piece.trim_end_matches(ends_word).len());
            [names.argument(word), rest]
        })
        .collect()
}

fn of_store(overview: &ClusterOverview) -> Vec<Problem> {
    let (cluster, mut found) = (&overview.cluster, Vec::new());
    if cluster
        .coding
        .as_ref()
        .is_some_and(|scheme| scheme.ends_with("+0"))
    {
        let text = "To protect the data, add directories on other disks, and then set an erasure-coding scheme with parity. With three disks, preview the change:";
        found.push(
            Problem::new(Notice, "No redundancy: a disk failure will lose data", text)
                .with_command("cairn admin coding set 2+1 --dry-run"),
        );
    }
    if let Some(notice) = &cluster.clock_notice {
        found.push(Problem::new(
            Warning,
            "The time of the store is in doubt",
            sentence(notice),
        ));
    }
    if let Some(why) = &overview.site_warning {
        found.push(
            Problem::new(
                Critical,
                "Nothing is replicated to or from other sites",
                sentence(why),
            )
            .with_command("cairn site list"),
        );
    }
    if cluster.restore_unreleased {
        let text = "It serves clients, but contacts no site, witness or target, and runs no job, lifecycle rule, scheduled deletion or backup. Release it only if the original store is permanently gone. See what would start:";
        found.push(
            Problem::new(
                Warning,
                "This store was restored from a backup and is not released",
                text,
            )
            .with_command("cairn backup release --dry-run"),
        );
    }
    // Metadata that is older than a disk has a warning of its own.
    if cluster.frozen_since.is_some()
        && cluster
            .disks
            .iter()
            .all(|disk| disk.rollback.as_deref() != Some("ahead"))
    {
        let text = "It resumes once all disks have been checked. If a disk is permanently gone, declare it lost.";
        found.push(Problem::new(
            Warning,
            "Garbage collection is paused after a restore",
            text,
        ));
    }
    if let Some(audit) = cluster
        .mark
        .as_ref()
        .filter(|audit| audit.discrepancies > 0)
    {
        let text = "Nothing was changed. Please report this as a bug, with the error lines from the log of the metadata leader.";
        found.push(Problem::new(
            Critical,
            format!(
                "The metadata audit found {} inconsistent rows",
                audit.discrepancies
            ),
            text,
        ));
    }
    found
}

fn of_backup_target(status: &BackupTargetStatus) -> Vec<Problem> {
    let target = &status.target;
    let mut found = Vec::from_iter(of_backup(status));
    if let Some(failure) = &status.maintenance_failure {
        let title = format!("Pruning or verifying backups failed: {target}");
        found.push(Problem::new(Warning, title, sentence(&failure.message)));
    }
    // Damage in the newest backup is a failure. Older damage can remain until its backups expire.
    if status.damaged_backups > 0 && status.failure.is_none() {
        let title = format!("Damaged backups in {target}: {}", status.damaged_backups);
        let text = "`cairn backup list` shows them. Their undamaged objects can still be restored. Check the storage of the target.";
        found.push(Problem::new(Notice, title, text));
    }
    let warnings = status.warning.iter();
    found.extend(warnings.map(|text| Problem::from_warning(Warning, text)));
    found
}

fn of_backup(status: &BackupTargetStatus) -> Option<Problem> {
    let target = &status.target;
    let (state, text) = match (&status.failure, &status.running) {
        (Some(failure), _) if failure.time.is_none() => {
            ("target unusable", sentence(&failure.message))
        }
        (Some(failure), _) => (
            "failed",
            paragraph(&[
                &sentence(&failure.message),
                "Correct the cause, and take a backup to this target with `cairn backup create`.",
            ]),
        ),
        (None, _) if !status.overdue => return None,
        (None, Some(running)) => {
            let cause = sentence(running.problem.as_deref().unwrap_or_default());
            (
                "overdue",
                paragraph(&[
                    &format!("The job {} is {}.", running.job, running.status),
                    &cause,
                    "`cairn admin job` shows, resumes and cancels jobs.",
                ]),
            )
        }
        (None, None) => (
            "overdue",
            format!(
                "There has been no good backup for {}. Take one to this target with `cairn backup create`.",
                duration(status.age_seconds)
            ),
        ),
    };
    Some(Problem::new(
        Warning,
        format!("Backup {state}: {target}"),
        text,
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Ten machines with twenty disks each.
    fn problems_after(change: impl FnOnce(&mut Value)) -> Vec<Problem> {
        let node = |n| {
            json!({"id": format!("n{n}"), "address": format!("m{n}:9100"), "zone": "", "roles": ["storage"],
    "votes": false, "leads": false, "silent_ms": 5})
        };
        let disk = |n| {
            json!({"id": format!("d{n}"), "node": format!("n{}", n / 20), "zone": "", "partitions": 9, "ready": true,
    "free": 50, "total": 100, "directory": format!("/mnt/{}/shards", n % 20)})
        };
        let mut overview = json!({"cluster": "c", "coding": "4+2", "partitions": 9, "moving": 0, "backups": {"targets": []}});
        overview["nodes"] = (0..10).map(node).collect();
        overview["disks"] = (0..200_u32).map(disk).collect();
        change(&mut overview);
        find(&serde_json::from_value(overview).unwrap(), None)
    }

    fn commands(problems: &[Problem]) -> Vec<&str> {
        problems
            .iter()
            .map(|problem| problem.command.as_deref().unwrap_or("-"))
            .collect()
    }

    #[test]
    fn one_cause_makes_one_problem() {
        assert_eq!(problems_after(|_| ()), []);
        let found = problems_after(|store| {
            store["nodes"][1]["silent_ms"] = json!(90_000);
            (20..40).for_each(|disk| store["disks"][disk]["ready"] = Value::Null);
            (100..200).for_each(|disk| store["disks"][disk]["free"] = json!(3));
            store["disks"][43]["ready"] = json!(false);
            store["faults"] = json!([{"node": "n2", "address": "", "kind": "shard-disk", "part": "/mnt/3", "problem": "", "remedy": "", "warning": ""}]);
        });
        assert_eq!(
            commands(&found),
            [
                "cairn admin node lost m1",
                "cairn admin disk lost m2:/mnt/3",
                "cairn token DIR --roles storage"
            ]
        );
    }

    #[test]
    fn an_advised_command_names_exactly_one_disk_in_one_word() {
        let found = problems_after(|store| {
            for (disk, directory) in [(0, "/mnt/5"), (1, "/mnt/a b; reboot")] {
                store["disks"][disk]["ready"] = json!(false);
                store["disks"][disk]["directory"] = json!(directory);
            }
        });
        assert_eq!(
            commands(&found),
            [
                "cairn admin disk lost m0:/mnt/5@d0",
                "cairn admin disk lost d1"
            ]
        );
    }
}
