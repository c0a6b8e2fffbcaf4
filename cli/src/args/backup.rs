//! The options of `cairn backup`, and the spelling of its targets.

use std::path::PathBuf;
use std::sync::Arc;

use cairn_archive::{ArchiveError, Connection, Secret, Target};
use cairn_host::text;
use cairn_keys::MasterKey;
use cairn_world::real::{OsEntropy, RealClock};
use clap::{Args, Subcommand};

use super::backup_contents::{ListContentsArgs, RecoverArgs};
use super::backup_jobs::{
    CreateBackupArgs, ForgetTargetArgs, PruneBackupsArgs, ScheduleBackupsArgs,
};
use super::backup_restore::{ReleaseArgs, RestoreBackupArgs};
use super::proxy::ProxyArgs;
use super::{FormatArgs, OutputArgs, parse, setting};
use crate::Fatal;
use crate::console::printable;

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Take a backup of the running store, and wait for it. Only new data is transferred. Exits with 1 if the backup fails or has gaps
    Create(CreateBackupArgs),
    /// Set or remove the schedule of a target, or list all targets with their last results
    Schedule(ScheduleBackupsArgs),
    /// Have the running store delete old backups, and the data that only they need, and wait for the result
    Prune(PruneBackupsArgs),
    /// Remove a target from the store's status and alerts, with its schedule and credentials. Its backups are kept
    Forget(ForgetTargetArgs),
    /// List the backups in a target, without a server. Exits with 1 if a manifest is unreadable
    List(ListBackupsArgs),
    /// List the buckets, objects or versions in a backup, without a server
    Ls(ListContentsArgs),
    /// Bring a bucket, a prefix or an object back from a backup into the running store, and wait for the result. Existing objects are kept
    Recover(RecoverArgs),
    /// Read a whole backup and check every byte, without a server. Exits with 1 if it has gaps or damage
    Verify(VerifyBackupArgs),
    /// Restore a backup on empty directories, as a new single server. Exits with 1 if the backup lacks some data
    Restore(RestoreBackupArgs),
    /// Let a restored store contact sites and targets, run jobs and delete by age. The original store must be gone
    Release(ReleaseArgs),
}

impl BackupCommand {
    pub(crate) fn format(&self) -> FormatArgs {
        match self {
            Self::Create(CreateBackupArgs { client, .. })
            | Self::Schedule(ScheduleBackupsArgs { client, .. })
            | Self::Prune(PruneBackupsArgs { client, .. })
            | Self::Recover(RecoverArgs { client, .. })
            | Self::Forget(ForgetTargetArgs { client, .. })
            | Self::Release(ReleaseArgs { client, .. }) => client.format,
            Self::List(ListBackupsArgs { format, .. })
            | Self::Ls(ListContentsArgs { format, .. })
            | Self::Verify(VerifyBackupArgs { format, .. })
            | Self::Restore(RestoreBackupArgs { format, .. }) => *format,
        }
    }
}

// The options for a target that is a bucket.
#[derive(Debug, Args)]
pub(crate) struct BucketArgs {
    /// Region of the target's bucket. Defaults to us-east-1
    #[arg(long)]
    region: Option<String>,
    /// SHA-1 fingerprint of a certificate to trust, for a target without a publicly trusted certificate. Can be repeated
    #[arg(long = "thumbprint", value_name = "SHA-1")]
    thumbprints: Vec<String>,
}

fn credential(variable: &str) -> Result<String, Fatal> {
    let why = "it is not set. A bucket as the target needs CAIRN_TARGET_ACCESS_KEY and CAIRN_TARGET_SECRET_KEY, with a key of the store that has the bucket";
    text::setting(variable)?.ok_or_else(|| Fatal::new(variable, why))
}

impl BucketArgs {
    /// Whether any of the options is given.
    pub(crate) fn are_given(&self) -> bool {
        self.region.is_some() || !self.thumbprints.is_empty()
    }

    /// Returns the target, and the secret key if the target is a bucket.
    pub(crate) fn read(&self, target: &str) -> Result<(Target, Option<Secret>), Fatal> {
        cairn_recovery::backup::refuse_metadata_backup(target.as_ref())?;
        let mut target = Target::parse(target).map_err(fatal)?;
        let secret_key = match &mut target {
            Target::Directory(path) if self.are_given() => {
                let why = "it is a directory, and --region and --thumbprint apply only to the URL of a bucket";
                return Err(Fatal::new(path.display(), why));
            }
            Target::Directory(_) => None,
            Target::Bucket(bucket) => {
                if let Some(region) = &self.region {
                    bucket.region.clone_from(region);
                }
                bucket.thumbprints.clone_from(&self.thumbprints);
                bucket.access_key = credential("CAIRN_TARGET_ACCESS_KEY")?;
                Some(Secret::new(&credential("CAIRN_TARGET_SECRET_KEY")?))
            }
        };
        target.check().map_err(fatal)?;
        Ok((target, secret_key))
    }

    /// Returns the session token, if the keys for a bucket are temporary.
    pub(crate) fn session_token() -> Result<Option<Secret>, Fatal> {
        let token = text::setting("CAIRN_TARGET_SESSION_TOKEN")?;
        let token = token.filter(|token| !token.is_empty());
        Ok(token.as_deref().map(Secret::new))
    }

    /// Prepares this process to read the target itself.
    pub(crate) fn connection(
        &self,
        target: &str,
        master_key: MasterKey,
    ) -> Result<Connection, Fatal> {
        let (target, secret_key) = self.read(target)?;
        Ok(Connection {
            target,
            secret_key,
            session_token: Self::session_token()?,
            master_key,
            clock: Arc::new(RealClock::new()),
            entropy: Arc::new(OsEntropy),
        })
    }
}

// The target of a command that needs no server.
#[derive(Debug, Args)]
pub(crate) struct OpenTargetArgs {
    /// Directory with the backups, or URL of their bucket with an optional prefix, such as
    /// https://s3.example:9000/BUCKET/PREFIX. The credentials for a bucket come from `CAIRN_TARGET_ACCESS_KEY` and
    /// `CAIRN_TARGET_SECRET_KEY`
    #[arg(value_name = "TARGET")]
    pub(crate) target: String,
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    proxy: ProxyArgs,
}

impl OpenTargetArgs {
    pub(crate) fn connection(&self, master_key: MasterKey) -> Result<Connection, Fatal> {
        self.proxy.install()?;
        self.bucket.connection(&self.target, master_key)
    }
}

// A target, and the master key that decrypts it.
#[derive(Debug, Args)]
pub(crate) struct ReadBackupsArgs {
    #[command(flatten)]
    pub(crate) target: OpenTargetArgs,
    /// File containing the master key of the store that wrote the backups. Alternatively, set `CAIRN_MASTER_KEY`
    #[arg(long, value_name = "FILE", env = "CAIRN_MASTER_KEY_FILE", value_parser = setting::path())]
    pub(crate) master_key_file: Option<PathBuf>,
    /// Data directory from which the master key is read, if the store has generated its key
    #[arg(long, value_name = "DIR", env = "CAIRN_DIR", value_parser = setting::path())]
    pub(crate) dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct ListBackupsArgs {
    #[command(flatten)]
    pub(crate) source: ReadBackupsArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyBackupArgs {
    #[command(flatten)]
    pub(crate) source: ReadBackupsArgs,
    /// ID or number of the backup, or a time such as 2026-03-01 or "7d ago". Defaults to the newest backup
    #[arg(long, value_name = "ID", value_parser = parse::backup)]
    pub(crate) backup: Option<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) format: FormatArgs,
}

/// The text can contain the words of another store, and the names of foreign files.
pub(crate) fn fatal(error: ArchiveError) -> Fatal {
    Fatal::new("backup", printable(&error.to_string()))
}
