//! The routes for complete backups of the store.

use crate::{backups, jobs};

routes! {
    tag "backups" as BACKUPS_ROUTES;

    /// Shows the targets of complete backups, with their schedules and last results
    Backups: Get "/v1/backups" -> 200 backups::BackupStatus;
        access Operator(ReadCluster);

    /// Submits a job that takes a complete backup
    ///
    /// The job waits for earlier jobs on the same target. Its `details` are `BackupDetails`, its `bytes` count what was written
    /// to the target, and its `objects` are an estimate. A backup with gaps, or during a live import, ends with the status
    /// `failed`.
    CreateBackup: Post "/v1/backups" -> 201 jobs::Job;
        access Operator(ControlBackups);
        request backups::NewBackup = {"target": "/mnt/backup", "rate": "50MB"};

    /// Submits a job that deletes old backups
    ///
    /// The job's `details.pruned` has the result.
    PruneBackups: Post "/v1/backups/prune" -> 201 jobs::Job;
        access Operator(ControlBackups);
        request backups::PruneRequest = {"target": "/mnt/backup", "keep": 7};

    /// Sets the schedule of a target
    ///
    /// With a new interval or time of day, the first backup starts at once.
    PutBackupSchedule: Put "/v1/backups/schedule" -> 200 backups::BackupStatus;
        access Operator(ControlBackups);
        request backups::NewBackupSchedule = {"target": "/mnt/backup", "every": "1d", "keep": 7};

    /// Ends the schedule of a target, and keeps its backups
    DeleteBackupSchedule: Delete "/v1/backups/schedule" -> 200 backups::BackupStatus;
        access Operator(ControlBackups);
        query target: &str = "/mnt/backup", required();

    /// Forgets a target with its schedule and credentials, and keeps its backups
    ForgetBackupTarget: Delete "/v1/backups/target" -> 200 backups::BackupStatus;
        access Operator(ControlBackups);
        query target: &str = "/mnt/backup", required();
}
