//! Finds what an operator has to do, for `cairn status` and the console. This module does no I/O.
//!
//! One cause makes one problem, so an offline machine stands for all of its disks.

use cairn_api::backups::{BackupStatus, BackupTargetStatus};
use cairn_api::cluster::{Cluster, ClusterFault, ClusterOverview, Disk, Node};
use cairn_api::names::PartNames;
use cairn_api::repair::RepairWarning;
pub(crate) use cairn_api::shell_word;
use cairn_api::states::ClusterFaultKind::{self, MetadataDisk, ShardDisk};
use cairn_api::states::{
    DiskLeaving, DiskRollback, DiskTrouble, FaultCause, JobState, NodeRole, RebuildState,
    RepairCause,
};
use cairn_api::status::Severity::{Critical, Notice, Warning};
use cairn_api::status::{Problem, ProblemKind, sentence};
use cairn_placement::Survival;
use cairn_placement::amounts::duration;

/// Returns the problems, the most severe first.
pub(crate) fn find(overview: &ClusterOverview, survival: Option<&Survival>) -> Vec<Problem> {
    let cluster = &overview.cluster;
    let parts = NamedCluster {
        cluster,
        names: PartNames::of(cluster),
    };
    let warnings = cluster.repair.iter().flat_map(|one| &one.warning_details);
    let mut found = Vec::from_iter(warnings.filter_map(|warning| parts.of_repair(warning)));
    found.extend(cluster.nodes.iter().filter_map(|node| parts.of_node(node)));
    found.extend(cluster.disks.iter().filter_map(|disk| parts.of_disk(disk)));
    found.extend(
        cluster
            .faults
            .iter()
            .filter_map(|fault| parts.of_fault(fault)),
    );
    found.extend(crate::space_problem::of_free_space(overview, &parts.names));
    if let Some(survival) = survival {
        found.extend(parts.of_redundancy(survival));
        found.extend(of_layout(survival));
    }
    found.extend(of_store(overview));
    match &overview.backups {
        Some(backups) => found.extend(of_backups(backups)),
        None => found.push(
            ProblemKind::BackupsUnknown
                .problem(Warning, "The status of the backups cannot be read", "If this lasts, the log of the server that answered has the cause. Show the error:")
                .with_command("cairn backup schedule"),
        ),
    }
    found.sort_by_key(|problem| problem.severity);
    found
}

/// Adds the warning about the TLS certificate, which each gateway knows only for itself.
pub(crate) fn with_certificate(mut found: Vec<Problem>, warning: Option<&str>) -> Vec<Problem> {
    found.extend(warning.map(|text| ProblemKind::Certificate.warning(Warning, text)));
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
            && node.roles.iter().any(|role| *role != NodeRole::Gateway)
    }

    /// What happens to the data of an offline disk or node.
    fn rebuild(&self, id: &str) -> String {
        let offline = self.cluster.repair.iter().flat_map(|repair| &repair.away);
        offline
            .filter(|disk| disk.disk == id || disk.node.as_deref() == Some(id))
            // A disk without data has no obstacle, and so does not speak for its machine.
            .min_by_key(|disk| matches!(disk.remedy, RebuildState::Waiting | RebuildState::Emptied))
            .map(|disk| {
                let ends_by_itself = disk.lost && disk.remedy == RebuildState::Emptying;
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

    /// How to replace a lost disk whose rebuild waits for that. An empty directory is not taken without the marker,
    /// because it could be a missing mount.
    fn replacement(&self, disk: &Disk) -> Option<String> {
        let mut offline = self.cluster.repair.iter().flat_map(|repair| &repair.away);
        let is_needed =
            offline.any(|away| away.disk == disk.id && away.remedy == RebuildState::TooFewDomains);
        let path = disk.path().unwrap_or("its path");
        is_needed.then(|| {
            format!("To use a new, empty disk at {path}, create the empty file cairn-new-disk there, and restart its server.")
        })
    }

    fn of_node(&self, node: &Node) -> Option<Problem> {
        if node.roles.is_empty() {
            let mut disks = self.cluster.disks.iter();
            let has_data = disks.any(|disk| disk.node == node.id && disk.partitions > 0);
            let title = format!("Machine declared lost: {}", self.names.get(&node.id));
            return has_data
                .then(|| ProblemKind::DiskLost.problem(Warning, title, self.rebuild(&node.id)));
        }
        if !self.is_missed(node) {
            return None;
        }
        let (name, rebuild) = (self.names.get(&node.id), self.rebuild(&node.id));
        if self.cluster.is_joining(node) {
            let text =
                "It has no data yet, and has not reported its disks. If this lasts, see its log.";
            return Some(ProblemKind::MachineJoining.problem(
                Notice,
                format!("Machine joining: {name}"),
                text,
            ));
        }
        if self
            .cluster
            .nodes
            .iter()
            .any(|other| other.address == node.address && !other.is_offline())
        {
            return Some(ProblemKind::MachineReplaced.problem(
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
            return Some(ProblemKind::MachineInMaintenance.problem(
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
            ProblemKind::MachineOffline
                .problem(Critical, format!("Machine offline{since}: {name}"), text)
                .with_command(format!(
                    "cairn admin node lost {}",
                    self.names.argument(&node.id)
                )),
        )
    }

    fn of_disk(&self, disk: &Disk) -> Option<Problem> {
        if self
            .cluster
            .nodes
            .iter()
            .any(|node| node.id == disk.node && (node.roles.is_empty() || self.is_missed(node)))
        {
            return None;
        }
        let (name, argument) = (self.names.get(&disk.id), self.names.argument(&disk.id));
        let state = match (&disk.leaving, disk.ready) {
            (Some(DiskLeaving::Lost), _) if disk.partitions == 0 => return None,
            (Some(DiskLeaving::Lost), _) => {
                let text = paragraph(&[
                    &self.rebuild(&disk.id),
                    &self.replacement(disk).unwrap_or_default(),
                    &self.metadata_fault(&disk.node, disk.path()),
                ]);
                return Some(ProblemKind::DiskLost.problem(
                    Warning,
                    format!("Disk declared lost: {name}"),
                    text,
                ));
            }
            (Some(DiskLeaving::Emptied), _) => {
                let problem = ProblemKind::DiskDrained.problem(
                    Notice,
                    format!("Disk drained: {name}"),
                    "All of its data is on other disks, so you can remove the disk:",
                );
                return Some(problem.with_command(format!("cairn admin disk remove {argument}")));
            }
            (_, Some(true)) if disk.rollback == Some(DiskRollback::Stale) => {
                let text = "The disk has gone back in time, for example to a snapshot. It is being checked and repaired. No action is needed.";
                return Some(ProblemKind::DiskStale.problem(
                    Warning,
                    format!("Stale disk: {name}"),
                    text,
                ));
            }
            (_, Some(true)) => return None,
            (_, Some(false)) if disk.condition == Some(DiskTrouble::Unresponsive) => "hung or slow",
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
            &self.metadata_fault(&disk.node, disk.path()),
            &self.rebuild(&disk.id),
            "Only if the disk will never return, declare it lost:",
        ]);
        Some(
            ProblemKind::DiskFailed
                .problem(Critical, format!("Disk {state}: {name}"), text)
                .with_command(format!("cairn admin disk lost {argument}")),
        )
    }

    /// The fault of this kind in a directory of a node.
    fn fault_at(
        &self,
        kind: &ClusterFaultKind,
        node: &str,
        path: Option<&str>,
    ) -> Option<&ClusterFault> {
        let mut faults = self.cluster.faults.iter();
        faults.find(|fault| {
            fault.kind == *kind && fault.node == node && Some(fault.part.as_str()) == path
        })
    }

    /// What the failure of a directory means for the metadata. A missing copy needs no remedy besides that of the disk.
    fn metadata_fault(&self, node: &str, path: Option<&str>) -> String {
        match self.fault_at(&MetadataDisk, node, path) {
            None => String::new(),
            Some(fault) if lacks_only_copy(fault) => sentence(&fault.problem),
            Some(fault) => paragraph(&[&sentence(&fault.problem), &sentence(&fault.remedy)]),
        }
    }

    /// Whether another problem about the same directory includes this fault.
    fn is_included(&self, fault: &ClusterFault) -> bool {
        let path = Some(fault.part.as_str());
        let is_metadata = fault.kind == MetadataDisk;
        let has_problem = |disk: &Disk| match disk.leaving {
            _ if disk.ready != Some(false) || disk.node != fault.node || disk.path() != path => {
                false
            }
            Some(DiskLeaving::Emptied) => false,
            // A lost disk is only a warning, which must not stand for metadata that is out of service.
            Some(DiskLeaving::Lost) => {
                disk.partitions > 0 && (!is_metadata || lacks_only_copy(fault))
            }
            _ => true,
        };
        let is_under_lost_disk = |disk: &Disk| {
            disk.node == fault.node
                && disk.path() == path
                && disk.leaving == Some(DiskLeaving::Lost)
                && disk.partitions > 0
        };
        let has_shard_fault = is_metadata
            && self.fault_at(&ShardDisk, &fault.node, path).is_some()
            && !self.cluster.disks.iter().any(is_under_lost_disk);
        has_shard_fault || self.cluster.disks.iter().any(has_problem)
    }

    /// Whether the problem about free space says all that there is to say about the directory of this fault.
    fn is_only_filled(&self, fault: &ClusterFault) -> bool {
        let path = Some(fault.part.as_str());
        let mut disks = self.cluster.disks.iter();
        let metadata = self.fault_at(&MetadataDisk, &fault.node, path);
        metadata.is_none_or(|fault| fault.cause == Some(FaultCause::LowSpace))
            && disks.any(|disk| {
                disk.node == fault.node
                    && disk.path() == path
                    && crate::space_problem::is_filled(disk)
            })
    }

    fn of_fault(&self, fault: &ClusterFault) -> Option<Problem> {
        let kind = match fault.kind {
            ShardDisk | MetadataDisk if self.is_included(fault) => return None,
            ShardDisk | MetadataDisk if self.is_only_filled(fault) => return None,
            ShardDisk => "Disk problem",
            MetadataDisk => "Metadata disk problem",
            ClusterFaultKind::MetadataErasure => "Erasure failed",
            ClusterFaultKind::Link => "Broken link",
            ClusterFaultKind::SlowPeer => "Slow machine",
            ClusterFaultKind::Clock => "Wrong clock",
            ClusterFaultKind::Resource => "Exhausted resource",
            ClusterFaultKind::Variable => "Ignored variable",
            ClusterFaultKind::Ldap => "LDAP directory unusable",
            ClusterFaultKind::OpenId => "Identity provider unusable",
            ClusterFaultKind::Import => "Import incomplete",
            ClusterFaultKind::Credentials => "Unsafe or ignored keys",
            ClusterFaultKind::Unrecognized(_) => "Faulty part",
        };
        let reporter = self
            .names
            .machines
            .get(&fault.node)
            .map(|name| format!(" (reported by {name})"))
            .unwrap_or_default();
        let metadata = if fault.kind == ShardDisk {
            self.metadata_fault(&fault.node, Some(&fault.part))
        } else {
            String::new()
        };
        let text = paragraph(&[
            &sentence(&fault.problem),
            &sentence(&fault.remedy),
            &metadata,
        ]);
        // Ignored keys and a late erasure endanger no data and stop no request.
        let severity = if matches!(
            fault.kind,
            ClusterFaultKind::Credentials | ClusterFaultKind::MetadataErasure
        ) {
            Warning
        } else {
            Critical
        };
        Some(ProblemKind::FaultyPart.problem(
            severity,
            format!("{kind}: {}{reporter}", fault.part),
            text,
        ))
    }

    /// Returns `None` for a warning that follows from a cause with a problem of its own, or that is part of every move.
    fn of_repair(&self, warning: &RepairWarning) -> Option<Problem> {
        let cluster = self.cluster;
        let is_explained_by = |disk: &Disk| {
            warning.disk.as_ref() == Some(&disk.id)
                && (disk.ready != Some(true) || disk.rollback == Some(DiskRollback::Stale))
        };
        let mut offline = cluster.repair.iter().flat_map(|repair| &repair.away);
        let lacks_domains = offline.any(|disk| disk.remedy == RebuildState::TooFewDomains);
        let (kind, severity) = match warning.cause {
            _ if cluster.disks.iter().any(is_explained_by) => return None,
            RepairCause::AwaitsUploads => return None,
            RepairCause::MetadataFull | RepairCause::MetadataNearlyFull => return None,
            RepairCause::AwaitsRestoreCheck if cluster.frozen_since.is_some() => return None,
            RepairCause::NoPlacement if lacks_domains => return None,
            // A new disk reports its size within seconds, and a disk that does not report is offline.
            RepairCause::DiskSizesUnknown => (ProblemKind::DataMovement, Notice),
            RepairCause::Unreadable => (ProblemKind::Repair, Critical),
            _ => (ProblemKind::Repair, Warning),
        };
        let text = match &warning.disk {
            Some(id) => warning.text.replace(id, self.names.argument(id)),
            None => warning.text.clone(),
        };
        Some(kind.warning(severity, &text))
    }

    /// The missing voters and shards, unless an offline machine or disk explains them.
    fn of_redundancy(&self, survival: &Survival) -> Vec<Problem> {
        let (cluster, mut found) = (self.cluster, Vec::new());
        let mut warnings = Vec::from_iter(survival.older_metadata());
        let is_missed = |voter: &&u64| {
            let id = format!("{voter:016x}");
            let mut nodes = cluster.nodes.iter();
            nodes.any(|node| node.id == id && self.is_missed(node))
        };
        if let Some(voters) = &survival.voters
            && voters.offline.iter().filter(is_missed).count() < voters.missing.len()
        {
            warnings.extend(survival.missing_voters());
        }
        let is_readable = survival.losses_now().is_some();
        if survival.repair.chunks > 0 && is_readable && cluster.is_only_moving_data() {
            let title = format!(
                "Data is being moved, and chunks wait for a shard: {}",
                survival.repair.chunks
            );
            let text = "Cairn adds the shards by itself. Keep all disks online until then.";
            found.push(ProblemKind::DataMovement.problem(Notice, title, text));
        } else if !is_readable || survival.incomplete == 0 {
            warnings.extend(survival.incomplete_chunks());
        }
        let unreadable = survival.codings.old.iter().filter(|old| old.spare < 0);
        warnings.extend(unreadable.map(|old| survival.old_coding(old)));
        let problem = |text: &String| ProblemKind::Redundancy.warning(Warning, text);
        found.extend(warnings.iter().map(problem));
        found
    }
}

fn lacks_only_copy(fault: &ClusterFault) -> bool {
    fault.cause == Some(FaultCause::MissingCopy)
}

fn of_layout(survival: &Survival) -> Vec<Problem> {
    let warnings = survival.layout_warnings();
    let mut found: Vec<_> = warnings
        .iter()
        .map(|text| ProblemKind::Layout.warning(Notice, text))
        .collect();
    if survival.coding.parity() == 0 {
        let problem = |text: &str| {
            ProblemKind::NoRedundancy.problem(
                Notice,
                "No redundancy: a disk failure will lose data",
                text,
            )
        };
        let set = |scheme: &str| {
            problem("To protect the data, set an erasure-coding scheme with parity. The data then needs more space, which --dry-run shows:")
                .with_command(format!("cairn admin coding set {scheme}"))
        };
        found.push(match survival.parts {
            0 | 1 => problem("To protect the data, add directories on other disks, or more machines. That start then asks for a scheme."),
            2 => set("1+1"),
            3 => set("2+1"),
            _ => set("2+2"),
        });
    }
    found
}

fn paragraph(sentences: &[&str]) -> String {
    sentences
        .iter()
        .copied()
        .filter(|text| !text.is_empty())
        .collect::<Vec<_>>()
        .join(" ")
}

fn of_store(overview: &ClusterOverview) -> Vec<Problem> {
    let (cluster, mut found) = (&overview.cluster, Vec::new());
    if let Some(notice) = &cluster.clock_notice {
        found.push(ProblemKind::StoreTime.problem(
            Warning,
            "The time of the store is in doubt",
            sentence(notice),
        ));
    }
    if let Some(why) = &overview.site_warning {
        found.push(
            ProblemKind::SitesCutOff
                .problem(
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
            ProblemKind::RestoreUnreleased
                .problem(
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
            .all(|disk| disk.rollback != Some(DiskRollback::Ahead))
    {
        let text = "It resumes once all disks have been checked. If a disk is permanently gone, declare it lost.";
        found.push(ProblemKind::CollectionPaused.problem(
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
        found.push(ProblemKind::AuditFailed.problem(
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

fn of_backups(status: &BackupStatus) -> Vec<Problem> {
    let mut found = Vec::new();
    if let Some(key) = &status.uncopied_key
        && let Some(command) = key.proof_command()
    {
        let title = "The master key of the backups has no known copy";
        let text = paragraph(&[&key.advice(), "Then name the copy. No schedule changes:"]);
        let problem = ProblemKind::MasterKeyNotCopied.problem(Warning, title, text);
        found.push(problem.with_command(command));
    }
    found.extend(status.targets.iter().flat_map(of_backup_target));
    found
}

fn of_backup_target(status: &BackupTargetStatus) -> Vec<Problem> {
    let target = &status.target;
    let mut found = Vec::from_iter(of_backup(status));
    if let Some(failure) = &status.maintenance_failure {
        let title = format!("Pruning or verifying backups failed: {target}");
        found.push(ProblemKind::BackupUpkeepFailed.problem(
            Warning,
            title,
            sentence(&failure.message),
        ));
    }
    // Damage in the newest backup is a failure. Older damage can remain until its backups expire.
    if status.damaged_backups > 0 && status.failure.is_none() {
        let title = format!("Damaged backups in {target}: {}", status.damaged_backups);
        let text = "Their undamaged objects can still be restored. Check the storage of the target, and list the backups on a server, with its data directory in --dir or CAIRN_DIR:";
        let problem = ProblemKind::BackupsDamaged.problem(Notice, title, text);
        found.push(problem.with_command(format!("cairn backup list {}", shell_word(target))));
    }
    let warnings = status.warning.iter();
    found.extend(warnings.map(|text| ProblemKind::BackupTargetUnsafe.warning(Warning, text)));
    found
}

fn of_backup(status: &BackupTargetStatus) -> Option<Problem> {
    let target = &status.target;
    let problem = |kind: ProblemKind, state: &str, text: &[&str]| {
        kind.problem(
            Warning,
            format!("Backup {state}: {target}"),
            paragraph(text),
        )
    };
    let create = format!("cairn backup create {}", shell_word(target));
    Some(match (&status.failure, &status.running) {
        (Some(failure), _) if failure.time.is_none() => problem(
            ProblemKind::BackupFailed,
            "target unusable",
            &[&sentence(&failure.message)],
        ),
        (Some(failure), _) => {
            let cause = sentence(&failure.message);
            problem(
                ProblemKind::BackupFailed,
                "failed",
                &[&cause, "Correct the cause, and take a backup:"],
            )
            .with_command(create)
        }
        (None, _) if !status.overdue => {
            status
                .last_backup
                .as_ref()
                .filter(|last| last.importing_buckets > 0)?;
            let text = "The last backup was taken during a live import, and lacks the objects that had not arrived. Keep the source. When the import has finished, take a backup:";
            problem(ProblemKind::BackupFailed, "incomplete", &[text]).with_command(create)
        }
        (None, Some(running)) => {
            let state = format!("The job {} is {}.", running.job, running.status);
            let cause = sentence(running.problem.as_deref().unwrap_or_default());
            let action = if running.status == JobState::Paused {
                "resume"
            } else {
                "show"
            };
            problem(ProblemKind::BackupOverdue, "overdue", &[&state, &cause]).with_command(format!(
                "cairn admin job {action} {}",
                shell_word(&running.job)
            ))
        }
        (None, None) => {
            let text = format!(
                "There has been no good backup for {}. Take one:",
                duration(status.age_seconds)
            );
            problem(ProblemKind::BackupOverdue, "overdue", &[&text]).with_command(create)
        }
    })
}

#[cfg(test)]
mod tests;
