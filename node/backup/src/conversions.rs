//! Translates the names, results and errors of `cairn-archive` into those of the backup jobs.

use cairn_api::shell_word;
use cairn_archive::{Archive, ArchiveError, BackupId, BackupInfo, ErrorKind, History, Target};
use cairn_backup_jobs::{BackupError, BackupName, MadeBackup};

/// What to check if the server cannot use a directory.
const DIRECTORY_ADVICE: &str = "The directory is a path on the server, and the server's user must be able to write there. \
    Under systemd it must be in ReadWritePaths, and in a container it must be a volume: see docs/deployment/backup.md";

pub(crate) fn name_of(id: BackupId) -> BackupName {
    BackupName {
        sequence: id.number.into(),
        id: id.to_string(),
    }
}

pub(crate) fn made_of(info: &BackupInfo) -> MadeBackup {
    MadeBackup {
        name: name_of(info.id),
        time_ms: info.time_ms,
        objects: info.counts.objects,
        chunks: info.counts.chunks,
        gaps: info.counts.gaps,
        importing_buckets: info.counts.importing_buckets,
    }
}

pub(crate) fn history_of(cluster: &[u8], generation: u32) -> Result<History, BackupError> {
    let unfounded = |_| BackupError::Refused("the store is not founded yet".to_owned());
    let cluster = cluster.try_into().map_err(unfounded)?;
    Ok(History {
        cluster,
        generation,
    })
}

pub(crate) async fn backups_in(archive: &Archive) -> Result<Vec<BackupName>, BackupError> {
    let ids = archive.backup_ids().await;
    let ids = ids.map_err(|error| error_of(archive.target(), &error))?;
    Ok(ids.into_iter().map(name_of).collect())
}

/// Returns the arguments that describe a target. A command with credentials replaces the stored description.
fn arguments_of(target: &Target) -> String {
    let mut words = vec![shell_word(&target.to_string())];
    if let Target::Bucket(bucket) = target {
        words.push(format!("--region {}", shell_word(&bucket.region)));
        let thumbprints = bucket.thumbprints.iter();
        words.extend(thumbprints.map(|one| format!("--thumbprint {}", shell_word(one))));
    }
    words.join(" ")
}

pub(crate) fn error_of(target: &Target, error: &ArchiveError) -> BackupError {
    let text = error.to_string();
    let is_directory = matches!(target, Target::Directory(_));
    match error.kind() {
        ErrorKind::NoTarget | ErrorKind::NotEmpty => BackupError::Absent(text),
        ErrorKind::Full => BackupError::Full(format!(
            "{text}. Add space to the target, or delete data from the store and run `cairn backup prune {} --keep 7` with \
             the number of backups to keep. That also frees what failed backups have left. A schedule prunes and retries \
             automatically",
            shell_word(&target.to_string())
        )),
        ErrorKind::Refused if is_directory => {
            BackupError::Refused(format!("{text}. {DIRECTORY_ADVICE}"))
        }
        ErrorKind::Unavailable | ErrorKind::Changed => BackupError::Passing(text),
        ErrorKind::Expired => BackupError::Expired(format!(
            "{text}. Set new credentials in CAIRN_TARGET_ACCESS_KEY, CAIRN_TARGET_SECRET_KEY and CAIRN_TARGET_SESSION_TOKEN, and \
             repeat the command. `cairn backup create {}` stores them, and sends only the data that the target lacks",
            arguments_of(target)
        )),
        ErrorKind::Damaged => BackupError::Damaged(text),
        ErrorKind::Invalid => BackupError::Invalid(text),
        ErrorKind::WrongKey
        | ErrorKind::NewerFormat
        | ErrorKind::OtherHistory
        | ErrorKind::NoBackup
        | ErrorKind::Refused => BackupError::Refused(text),
    }
}
