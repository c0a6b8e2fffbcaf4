//! `cairn server DIR --from-minio`: a store in `DIR/.cairn` takes over the volume of a single-drive MinIO.
//!
//! ```text
//!   open     survey the volume ─> check the free space ─> record "preparing"
//!            (the ordinary start creates the store)
//!   prepare  users ─> buckets, settings and import jobs ─> record "serving"
//!            (the port accepts requests, and the jobs run)
//! ```

use std::fs::{File, TryLockError};
use std::path::Path;
use std::sync::Arc;

use cairn_dirs::credentials::Credentials;
use cairn_dirs::identity::new_store::{self, OVER_NETWORK, STORE, advice, store_dir};
use cairn_dirs::{data_dirs, dir_probe};
use cairn_host::Fatal;
use cairn_minio::{SYSTEM_FOLDER, Survey, Unreadable, Volume};
use cairn_model::limits::{JOBS_MAX, MIB};
use rustix::fs::Access;

use crate::settings::ServerSettings;
use crate::takeover::record::{Record, Stage};
use crate::takeover::{Takeover, unreadable};

/// Each bucket needs a job, and the store has jobs of its own.
const BUCKETS_MAX: usize = JOBS_MAX - 100;
/// The space that is planned for an empty store, and for the rows of each version.
const STORE_LEN: u64 = 256 * MIB;
const VERSION_LEN: u64 = 2 << 10;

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

/// Opens the volume that `--from-minio` would take over. [`open`] reports why that is impossible.
pub fn volume(settings: &ServerSettings) -> Option<Volume> {
    let dir = settings.dirs.first().filter(|dir| is_volume(dir))?;
    Volume::open(dir).ok()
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
