//! `cairn server DIR --from-minio`: a store in `DIR/.cairn` takes over the volume of a single-drive MinIO.
//!
//! ```text
//!   open     survey the volume ─> check the free space ─> record "preparing"
//!            (the ordinary start creates the store)
//!   prepare  users ─> buckets, settings and import jobs ─> record "serving"
//!            (the port accepts requests, and the jobs run)
//! ```
//!
//! No client has been answered before the record says "serving", so a start after a crash repeats all steps. Afterwards no step is
//! repeated, because it would bring back what clients have deleted. Only the keys and LDAP policies that the record names as
//! skipped are tried again. Whatever is left behind goes on the list of omissions, which the health check reports.

mod cors;
mod iam;
mod record;

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_api::imports::{FoundOmissions, Omission, OmissionKind, OmissionState};
use cairn_dirs::credentials::Credentials;
use cairn_dirs::identity::new_store::{self, OVER_NETWORK, STORE, advice, store_dir};
use cairn_dirs::{data_dirs, dir_probe};
use cairn_gateway::{Gateway, MINIO_VOLUME};
use cairn_host::Fatal;
use cairn_identity::users::ROOT;
use cairn_import::import_iam::{SkippedRecord, iam_scope, retried_scope};
use cairn_minio::{SYSTEM_FOLDER, Survey, Unreadable, Volume, VolumeSource};
use cairn_model::limits::{JOBS_MAX, MIB};
use rustix::fs::Access;

pub use self::cors::CORS_VARIABLE;
use self::record::{Record, Stage};
use crate::settings::{ServeSettings, ServerSettings};

/// Each bucket needs a job, and the store has jobs of its own.
const BUCKETS_MAX: usize = JOBS_MAX - 100;
/// The space that is planned for an empty store, and for the rows of each version.
const STORE_LEN: u64 = 256 * MIB;
const VERSION_LEN: u64 = 2 << 10;

/// The volume on which a server has started.
#[derive(Debug)]
pub struct Takeover {
    volume: Arc<Volume>,
    store: PathBuf,
    record: Record,
    /// Keeps a second server from writing the record.
    _lock: File,
}

/// Whether MinIO, and not Cairn, has created a data directory, and MinIO's files still matter.
fn is_volume(dir: &Path) -> bool {
    dir.join(SYSTEM_FOLDER).exists() && new_store::lacks_identity(dir) && !is_emptied(dir)
}

/// Whether the operator has removed the folders of all buckets after a takeover. `rm -r /data/*` leaves MinIO's hidden folder.
/// An import that has not finished by then shows as blocked.
fn is_emptied(dir: &Path) -> bool {
    let Ok(Some(Record {
        stage: Stage::Serving,
        keys,
        ..
    })) = Record::read(&dir.join(STORE))
    else {
        return false;
    };
    !keys.is_empty()
        && keys
            .keys()
            .all(|bucket| matches!(dir.join(bucket).try_exists(), Ok(false)))
}

/// Adapts the settings of a server without `--from-minio`. The option is needed until MinIO's files are removed.
///
/// # Errors
/// A volume of MinIO, or a store whose takeover was interrupted.
pub fn without_option(settings: &mut ServerSettings) -> Result<(), Fatal> {
    let [first] = settings.dirs.as_mut_slice() else {
        return Ok(());
    };
    let dir = first.clone();
    let found = dir_probe::unless_hung(move || {
        if is_volume(&dir) {
            return Err(Fatal::new(dir.display(), advice(&dir)));
        }
        let store = store_dir(&dir);
        if let Ok(Some(Record {
            stage: Stage::Preparing,
            ..
        })) = Record::read(&store)
        {
            let why = "the takeover of MinIO's volume was interrupted. Start the server on that volume with --from-minio";
            return Err(Fatal::new(store.display(), why));
        }
        Ok(store)
    });
    if let Some(store) = found {
        *first = store?;
    }
    Ok(())
}

/// Checks the volume, and adapts the settings of a server with `--from-minio`. Directories without the files of MinIO start as
/// usual, so one Compose file serves old and new installations.
///
/// # Errors
/// A volume that cannot be imported completely, or that MinIO has changed since the first start.
pub fn open(settings: &mut ServerSettings) -> Result<(), Fatal> {
    let Some(dir) = settings.dirs.first().cloned() else {
        return Ok(());
    };
    check_access(&dir, Access::READ_OK)?;
    if !is_volume(&dir) {
        return without_option(settings);
    }
    check_alone(settings)?;
    let store = dir.join(STORE);
    let writable = if store.exists() { &store } else { &dir };
    check_access(writable, Access::WRITE_OK)?;
    let lock = lock(&dir)?;
    let volume = Volume::open(&dir).map_err(|problem| refusal(&dir, &[problem]))?;
    let record = match Record::read(&store)? {
        Some(record) if record.last_use == volume.last_use() => record,
        earlier => {
            let is_new = new_store::lacks_identity(&store);
            if is_new {
                check_new(settings, &volume, &store)?;
            }
            tracing::info!(dir = %dir.display(), "checking MinIO's volume");
            let survey = volume
                .survey()
                .map_err(|problems| refusal(&dir, &problems))?;
            volume.check_unused().map_err(unreadable)?;
            let stage = match &earlier {
                Some(earlier) => earlier.resume(&survey, &store)?,
                None if is_new => {
                    check_space(writable, &store, &survey, settings.keep_free)?;
                    Stage::Preparing
                }
                // The store was restored from a backup, or the operator has accepted MinIO's changes.
                None => Stage::Serving,
            };
            tracing::info!(
                versions = survey.versions,
                bytes = survey.bytes,
                "MinIO's volume can be read"
            );
            let record = Record {
                stage,
                last_use: volume.last_use().to_owned(),
                digest: survey.digest,
                keys: survey.keys,
                has_listed_omissions: earlier
                    .as_ref()
                    .is_some_and(|earlier| earlier.has_listed_omissions),
                skipped: earlier.map(|earlier| earlier.skipped).unwrap_or_default(),
            };
            record.write(&store)?;
            record
        }
    };
    match record.stage {
        Stage::Preparing => {
            // Object Lock is chosen when a bucket is created, so the takeover must create these buckets.
            let buckets = volume.buckets().map_err(unreadable)?;
            settings.buckets.retain(|one| !buckets.contains(&one.name));
        }
        Stage::Serving => settings.forbids_new_store = true,
    }
    settings.dirs = vec![store.clone()];
    settings.serve.takeover = Some(Arc::new(Takeover {
        volume: Arc::new(volume),
        store,
        record,
        _lock: lock,
    }));
    Ok(())
}

fn refusal(dir: &Path, problems: &[Unreadable]) -> Fatal {
    let problems: Vec<String> = problems.iter().map(Unreadable::to_string).collect();
    let why = format!(
        "this volume of MinIO cannot be imported, and nothing was changed. The first problems: {}. Move the folders of such objects out of the volume, or {OVER_NETWORK}",
        problems.join("; ")
    );
    Fatal::new(dir.display(), why)
}

fn check_access(dir: &Path, access: Access) -> Result<(), Fatal> {
    if rustix::fs::access(dir, access | Access::EXEC_OK) != Err(rustix::io::Errno::ACCESS) {
        return Ok(());
    }
    let why = format!(
        "permission denied for user {}. Run Cairn as the user that ran MinIO: add `user: root` in a Compose file, or `--user root` to `docker run`",
        rustix::process::geteuid().as_raw()
    );
    Err(Fatal::new(dir.display(), why))
}

/// Other gateways could not read the volume.
fn check_alone(settings: &ServerSettings) -> Result<(), Fatal> {
    let machine = &settings.machine;
    let joins = machine.advertised.is_some()
        || machine.peers.is_some()
        || machine.join.token.is_some()
        || !machine.join.peers.is_empty();
    if joins || settings.dirs.len() > 1 {
        let why = format!(
            "it needs a single server with one directory. Add disks or machines when the import has finished and MinIO's files are removed. If MinIO has several drives, {OVER_NETWORK}"
        );
        return Err(Fatal::new("--from-minio", why));
    }
    Ok(())
}

fn lock(dir: &Path) -> Result<File, Fatal> {
    let path = dir.join(SYSTEM_FOLDER);
    check_access(&path, Access::READ_OK)?;
    let folder = File::open(&path).map_err(|error| Fatal::new(path.display(), error))?;
    match folder.try_lock() {
        Err(TryLockError::WouldBlock) => Err(Fatal::new(
            dir.display(),
            "another Cairn is using this volume",
        )),
        // Network file systems cannot lock a folder. The store has a lock of its own.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(folder),
    }
}

/// Makes the quick checks of a first start.
fn check_new(settings: &ServerSettings, volume: &Volume, store: &Path) -> Result<(), Fatal> {
    if settings.forbids_new_store {
        return Err(new_store::forbidden(&[store.to_owned()]));
    }
    if let Some(why) = new_store::obstacle(store) {
        return Err(Fatal::new(store.display(), why));
    }
    if !Credentials::are_in_environment()? {
        let why = "MinIO's volume does not contain the keys of root. Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD as for MinIO. If MinIO ran without them, both are minioadmin";
        return Err(Fatal::new("--from-minio", why));
    }
    if volume
        .buckets()
        .is_ok_and(|buckets| buckets.len() > BUCKETS_MAX)
    {
        let why =
            format!("it takes over at most {BUCKETS_MAX} buckets. To import more, {OVER_NETWORK}");
        return Err(Fatal::new("--from-minio", why));
    }
    Ok(())
}

/// Checks that the file system of `dir` can hold a second copy of the data.
fn check_space(dir: &Path, store: &Path, survey: &Survey, keep_free: u8) -> Result<(), Fatal> {
    let space = rustix::fs::statvfs(dir).map_err(|error| Fatal::new(dir.display(), error))?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    let total = space.f_blocks.saturating_mul(space.f_frsize);
    let reserve = data_dirs::settings(total, keep_free).headroom(total);
    let overhead = survey.bytes / 100 + survey.versions * VERSION_LEN + STORE_LEN;
    let copy = survey.bytes.saturating_add(overhead);
    if free.saturating_sub(reserve) >= copy {
        return Ok(());
    }
    let [copy, reserve, free] = [copy, reserve, free].map(|bytes| bytes / MIB);
    let why = format!(
        "not enough free space: the copy of MinIO's data needs {copy} MiB, {reserve} MiB must stay free (--keep-free), and {free} MiB are free. Enlarge the volume, or mount another disk at {}",
        store.display()
    );
    Err(Fatal::new(dir.display(), why))
}

/// Connects the gateway with the volume, if there is one, and completes a first start. The gateway must not serve yet.
pub(crate) async fn prepare(settings: &ServeSettings, gateway: &Gateway) -> Result<(), Fatal> {
    let Some(takeover) = &settings.takeover else {
        return Ok(());
    };
    let source = VolumeSource::new(Arc::clone(&takeover.volume), takeover.record.keys.clone());
    gateway.connect_volume(Arc::new(source));
    let work = async {
        match takeover.record.stage {
            Stage::Preparing => takeover.fill(gateway).await,
            Stage::Serving => {
                if !takeover.record.has_listed_omissions {
                    list_unknown_omissions(gateway).await;
                }
                takeover.retry_skipped(gateway).await
            }
        }
    };
    tokio::select! {
    biased;
    done = work => done,
    () = gateway.keep_sessions() => Err(Fatal::new("--from-minio", "the gateway has stopped")),
    }
}

async fn record_omissions(
    gateway: &Gateway,
    scope: String,
    omissions: Vec<Omission>,
) -> Result<(), Fatal> {
    let found = FoundOmissions {
        source: MINIO_VOLUME.to_owned(),
        scope,
        omissions,
    };
    gateway
        .record_omissions(found)
        .await
        .map_err(|error| Fatal::new("the list of omissions", error))
}

async fn list_unknown_omissions(gateway: &Gateway) {
    let reason =
        "An earlier release has taken over the volume, and has only logged what it left out.";
    let remedy = "Before you remove MinIO's files, run `cairn admin import --from minio-volume --all --compare`, and check that the access keys of all applications work in Cairn.";
    let entry = Omission {
        state: OmissionState::Unknown,
        ..Omission::new(OmissionKind::User, "*", reason, remedy)
    };
    // A store that has clients must start, even if it cannot write.
    if let Err(error) = record_omissions(gateway, "earlier takeover".to_owned(), vec![entry]).await
    {
        tracing::warn!(%error, "{reason}");
    }
}

impl Takeover {
    /// Imports all IAM records or the skipped records, and returns those that are skipped now.
    async fn import_iam(
        &self,
        gateway: &Gateway,
        only: Option<BTreeSet<SkippedRecord>>,
    ) -> Result<BTreeSet<SkippedRecord>, Fatal> {
        let missing = || {
            Fatal::new(
                self.store.display(),
                "the root credentials could not be written",
            )
        };
        let root = Credentials::read(&self.store)?.ok_or_else(missing)?;
        let scope = if only.is_some() {
            retried_scope(ROOT)
        } else {
            iam_scope(ROOT)
        };
        let outcome = iam::import(Arc::clone(&self.volume), gateway.clone(), root, only).await?;
        record_omissions(gateway, scope, outcome.omissions).await?;
        Ok(outcome.skipped)
    }

    async fn retry_skipped(&self, gateway: &Gateway) -> Result<(), Fatal> {
        if self.record.skipped.is_empty() {
            return Ok(());
        }
        match self
            .import_iam(gateway, Some(self.record.skipped.clone()))
            .await
        {
            Ok(skipped) if skipped == self.record.skipped => {}
            Ok(skipped) => Record {
                skipped,
                ..self.record.clone()
            }
            .write(&self.store)?,
            Err(error) => {
                let remedy = "Correct the cause, and restart the server.";
                let entry = Omission::new(
                    OmissionKind::AccessKey,
                    "the skipped keys and LDAP policies",
                    &error.to_string(),
                    remedy,
                );
                // A store that has clients must start, even if it cannot write.
                if let Err(error) =
                    record_omissions(gateway, format!("{}all", retried_scope(ROOT)), vec![entry])
                        .await
                {
                    tracing::warn!(%error, "some of MinIO's keys or LDAP policies were not imported");
                }
            }
        }
        Ok(())
    }

    async fn fill(&self, gateway: &Gateway) -> Result<(), Fatal> {
        let skipped = self.import_iam(gateway, None).await?;
        let mut omissions = Vec::new();
        let origins = cors::origins(&self.volume, &mut omissions);
        record_omissions(gateway, "cors".to_owned(), omissions).await?;
        gateway
            .set_cors_origins(&origins)
            .await
            .map_err(|error| Fatal::new("the CORS origins", error))?;
        let buckets = self.volume.buckets().map_err(unreadable)?;
        for bucket in &buckets {
            let taken = gateway.take_over(bucket, ROOT).await;
            taken.map_err(|error| Fatal::new(format!("bucket {}", bucket.as_str()), error))?;
        }
        self.volume.check_unused().map_err(unreadable)?;
        let record = Record {
            stage: Stage::Serving,
            skipped,
            has_listed_omissions: true,
            ..self.record.clone()
        };
        record.write(&self.store)?;
        tracing::info!(
            buckets = buckets.len(),
            "importing MinIO's objects in the background: `cairn admin job list` shows the progress"
        );
        Ok(())
    }
}

fn unreadable(error: Unreadable) -> Fatal {
    Fatal::from_text(error.to_string())
}
