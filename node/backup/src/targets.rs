//! Opens the targets that requests and jobs name.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_api::backups::Pruned;
use cairn_archive::{
    Archive, ArchiveError, BackupId, ChunkFinder, Connection, PruneMode, Retention, Secret, Share,
    Target,
};
use cairn_backup_jobs::{
    Archiver, BackupContents, BackupError, BackupName, MadeBackup, OpenTarget, Opening, PrunePlan,
    Run, TargetAccess,
};
use cairn_boxed::boxed;
use cairn_identity::ForeignKeys;
use cairn_model::ChunkId;
use cairn_objects::Timestamp;
use cairn_service::Service;
use cairn_world::lock;
use serde::Deserialize as _;
use serde_json::Value;

use crate::conversions::{backups_in, error_of, history_of, made_of, name_of};
use crate::own_storage::{self, Transience};
use crate::{BackupReader, copy};

/// For how long a read for a lost chunk is repeated during an outage. A job may ask for many chunks.
const CHUNK_PATIENCE: Duration = Duration::from_secs(10);
/// How long a recovery waits to learn whether its backup is damaged.
const VERDICT_WITHIN: Duration = Duration::from_secs(5);

/// Writes the backups of the store in which it runs.
#[derive(Debug)]
pub struct StoreArchiver {
    store_marks: &'static [&'static str],
    store_devices: Vec<u64>,
}

/// An open target.
struct OpenArchive {
    service: Arc<Service>,
    archive: Archive,
    store_devices: Vec<u64>,
    finder: ChunkFinder,
    unrecorded: Mutex<Vec<BackupId>>,
}

fn read_target(location: &Value) -> Result<Target, BackupError> {
    let target = Target::deserialize(location);
    let target = target.map_err(|error| BackupError::Invalid(format!("target: {error}")))?;
    let checked = target.check();
    checked.map_err(|error| BackupError::Invalid(error.to_string()))?;
    Ok(target)
}

pub(crate) async fn connection(
    service: &Service,
    access: &TargetAccess,
) -> Result<Connection, BackupError> {
    let keys = access.keys.as_ref();
    Ok(Connection {
        target: read_target(&access.location)?,
        secret_key: keys.map(ForeignKeys::secret_key).map(Secret::new),
        session_token: keys.and_then(ForeignKeys::session_token).map(Secret::new),
        master_key: service.identities.read_master_key().await?,
        clock: Arc::clone(&service.clock),
        entropy: Arc::clone(&service.entropy),
    })
}

impl StoreArchiver {
    /// Creates the archiver. `store_marks` are the names of the files by which the directories of a store are known, and
    /// `store_devices` the device numbers of this server's data directories.
    #[must_use]
    pub fn new(store_marks: &'static [&'static str], store_devices: Vec<u64>) -> Self {
        Self {
            store_marks,
            store_devices,
        }
    }

    async fn check_separate(
        &self,
        service: &Service,
        connection: &Connection,
    ) -> Result<(), BackupError> {
        let target = &connection.target;
        let why = match target {
            Target::Directory(path) => {
                let (path, marks) = (path.clone(), self.store_marks);
                let look = move || {
                    let store = own_storage::enclosing_store(&path, marks);
                    let device = own_storage::device_of(&path);
                    (store, own_storage::transience(&path), device)
                };
                let found = tokio::task::spawn_blocking(look).await;
                let (store, transience, device) =
                    found.map_err(|error| BackupError::Passing(error.to_string()))?;
                // A store without a volume, as in a test, disappears together with the target.
                let is_store_transient = transience == Some(Transience::Container)
                    && device.is_some_and(|device| self.store_devices.contains(&device));
                if let (None, Some(why), false) = (&store, transience, is_store_transient) {
                    return Err(BackupError::Refused(format!("{target} {why}")));
                }
                store.map(|store| format!("is inside {}, a directory of a store", store.display()))
            }
            Target::Bucket(bucket) => {
                let is_own = own_storage::is_own_bucket(service, connection, &bucket.bucket);
                is_own
                    .await?
                    .then(|| "is a bucket of this store".to_owned())
            }
        };
        why.map_or(Ok(()), |why| {
            Err(BackupError::Refused(format!(
                "{target} {why}, so the backup would be lost together with the data. Choose a directory on another \
                 disk, or a bucket of another store"
            )))
        })
    }
}

#[boxed]
impl Archiver for StoreArchiver {
    fn parse(&self, description: Value) -> Result<TargetAccess, BackupError> {
        let field = |pointer| description.pointer(pointer).and_then(Value::as_str);
        let (secret_key, token) = (field("/bucket/secret_key"), field("/bucket/session_token"));
        let target = read_target(&description)?;
        if matches!(target, Target::Bucket(_)) && secret_key.is_none_or(str::is_empty) {
            let why = "target: a bucket needs a secret_key";
            return Err(BackupError::Invalid(why.to_owned()));
        }
        let keys = secret_key.map(|secret_key| ForeignKeys::new(secret_key, token));
        let location = serde_json::to_value(&target);
        Ok(TargetAccess {
            name: target.to_string(),
            location: location.map_err(|error| BackupError::Invalid(error.to_string()))?,
            keys: keys
                .transpose()
                .map_err(|error| BackupError::Invalid(error.message().to_owned()))?,
        })
    }

    async fn is_on_data_device(&self, access: &TargetAccess) -> bool {
        let Ok(Target::Directory(path)) = read_target(&access.location) else {
            return false;
        };
        let device = tokio::task::spawn_blocking(move || own_storage::device_of(&path)).await;
        matches!(device, Ok(Some(device)) if self.store_devices.contains(&device))
    }

    async fn contents(
        &self,
        service: &Service,
        access: &TargetAccess,
        backup: Option<&str>,
    ) -> Result<BackupContents, BackupError> {
        let connection = connection(service, access).await?;
        let failed = |error: ArchiveError| error_of(&connection.target, &error);
        let archive = Archive::open(&connection).await.map_err(failed)?;
        // The job shows an outage as its problem, and repeats the step.
        archive.set_patience(CHUNK_PATIENCE);
        let backup = archive.backup(backup).await.map_err(failed)?;
        // This can need a long survey, and only serves a warning.
        let is_damaged = tokio::select! {
            all = archive.damaged_backups() => all.is_ok_and(|all| all.contains(&backup.info().id)),
            () = service.clock.sleep(VERDICT_WITHIN) => false,
        };
        Ok(BackupContents {
            is_damaged,
            id: backup.info().id.to_string(),
            time: Timestamp::from_millis(backup.info().time_ms),
            store: Arc::new(BackupReader::open(&backup).await?),
        })
    }

    async fn open(
        &self,
        service: &Arc<Service>,
        access: &TargetAccess,
        opening: Opening,
    ) -> Result<Box<dyn OpenTarget>, BackupError> {
        let connection = connection(service, access).await?;
        let target = &connection.target;
        let opened = match opening {
            Opening::Existing => Archive::open(&connection).await,
            Opening::OrCreate => {
                self.check_separate(service, &connection).await?;
                let cluster = service.cluster().read_cluster().await?;
                let own = history_of(&cluster.cluster, cluster.generation)?;
                Archive::create(&connection, own).await
            }
        };
        let archive = opened.map_err(|error| error_of(target, &error))?;
        let archive = archive.following(&connection.master_key);
        Ok(Box::new(OpenArchive {
            finder: archive.finder(),
            unrecorded: Mutex::default(),
            service: Arc::clone(service),
            archive,
            store_devices: self.store_devices.clone(),
        }))
    }
}

impl OpenArchive {
    fn failed(&self) -> impl Fn(ArchiveError) -> BackupError + '_ {
        |error| error_of(self.archive.target(), &error)
    }
}

#[boxed]
impl OpenTarget for OpenArchive {
    fn id(&self) -> String {
        self.archive.id().to_string()
    }

    async fn backups(&self) -> Result<Vec<BackupName>, BackupError> {
        backups_in(&self.archive).await
    }

    async fn damaged(&self) -> Result<Vec<BackupName>, BackupError> {
        let ids = self
            .archive
            .damaged_backups()
            .await
            .map_err(self.failed())?;
        Ok(ids.into_iter().map(name_of).collect())
    }

    fn unrecorded_damage(&self) -> Vec<BackupName> {
        lock(&self.unrecorded)
            .iter()
            .copied()
            .map(name_of)
            .collect()
    }

    async fn describe(&self, backup: &BackupName) -> Result<MadeBackup, BackupError> {
        let backup = self.archive.backup(Some(&backup.id)).await;
        Ok(made_of(backup.map_err(self.failed())?.info()))
    }

    async fn warning(&self) -> Option<String> {
        let target = self.archive.target();
        let Target::Directory(path) = target.clone() else {
            return self.archive.warning();
        };
        let look = move || {
            (
                own_storage::transience(&path),
                own_storage::device_of(&path),
            )
        };
        let (transience, device) = tokio::task::spawn_blocking(look).await.ok()?;
        if self.store_devices.contains(&device?) {
            return Some(format!(
                "the backup target {target} is on the same device as a data directory. They would fail together, so \
                 check that the right disk is mounted there"
            ));
        }
        transience.map(|why| format!("the backup target {target} {why}"))
    }

    async fn check_lockable(&self) -> Result<(), BackupError> {
        self.archive.check_lockable().await.map_err(self.failed())
    }

    async fn lock(
        &self,
        run: &Run,
        backup: &BackupName,
        period: Duration,
    ) -> Result<u64, BackupError> {
        let malformed =
            |_| BackupError::Invalid(format!("{} is not the ID of a backup", backup.id));
        let id: BackupId = backup.id.parse().map_err(malformed)?;
        let locked = self.archive.lock(id, period, &|| run.note_progress()).await;
        locked.map_err(self.failed())
    }

    async fn verify(&self, percent: u8, turn: u64) -> Result<u64, BackupError> {
        let verified = self
            .archive
            .verify_share(Share { percent, turn }, &|_| ())
            .await;
        let verified = verified.map_err(self.failed())?;
        verified.unrecorded.map_or(Ok(verified.bytes), |error| {
            lock(&self.unrecorded).extend(verified.damaged);
            let why = format!("the verification has found damage, but cannot record it: {error}");
            Err(BackupError::Damaged(why))
        })
    }

    async fn back_up(&self, run: &Run) -> Result<MadeBackup, BackupError> {
        copy::back_up(&self.service, &self.archive, run).await
    }

    async fn chunk(
        &self,
        chunk: ChunkId,
        length: u64,
    ) -> Result<Result<Bytes, String>, BackupError> {
        let failed = |error: ArchiveError| error_of(self.archive.target(), &error);
        self.archive.set_patience(CHUNK_PATIENCE);
        let read = self.finder.read(chunk, length).await;
        Ok(read.map_err(failed)?.map_err(|loss| loss.to_string()))
    }

    async fn prune(&self, plan: PrunePlan) -> Result<Pruned, BackupError> {
        let retention = Retention {
            last: plan.rule.keep,
            daily: plan.rule.keep_daily,
            weekly: plan.rule.keep_weekly,
            monthly: plan.rule.keep_monthly,
            spared: plan.spared,
            discarded: plan.discarded,
        };
        let mode = if plan.dry_run {
            PruneMode::DryRun
        } else {
            PruneMode::Delete
        };
        let pruned = self.archive.prune(&retention, mode).await;
        let pruned = pruned.map_err(self.failed())?;
        if mode == PruneMode::Delete {
            lock(&self.unrecorded).extend(pruned.unrecorded);
        }
        let named = pruned.removed.iter().take(Pruned::NAMED_MAX);
        Ok(Pruned {
            kept: pruned.kept.len() as u64,
            deleted: pruned.removed.len() as u64,
            deleted_ids: named.map(ToString::to_string).collect(),
            freed_bytes: pruned.freed_bytes,
            unreclaimed_bytes: pruned.unreclaimed_bytes,
            damaged_files: pruned.damaged_files,
            retained: pruned.retained.len() as u64,
            refusal: pruned.refusal,
            kept_as_versions: pruned.kept_as_versions,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_secret_key_is_neither_in_the_name_nor_in_the_location() {
        let mut description = json!(Target::parse("https://s3.example/far/a").unwrap());
        description["bucket"]["access_key"] = json!("AK");
        let archiver = StoreArchiver::new(&[], Vec::new());
        assert!(archiver.parse(description.clone()).is_err());
        description["bucket"]["secret_key"] = json!("very-secret");
        description["bucket"]["session_token"] = json!("very-secret-token");
        let access = archiver.parse(description).unwrap();
        assert_eq!(access.name, "https://s3.example/far/a");
        assert!(!format!("{access:?}").contains("very-secret"));
        let keys = access.keys.unwrap();
        assert_eq!(keys.secret_key(), "very-secret");
        assert_eq!(keys.session_token(), Some("very-secret-token"));
        assert!(archiver.parse(json!({ "directory": "relative" })).is_err());
    }

    /// The gateway and the metadata share no crate that knows about backups.
    #[test]
    fn the_leader_looks_for_holds_where_jobs_write_them() {
        assert_eq!(
            cairn_backup_jobs::HOLDS,
            cairn_maintenance::backup_holds::HOLDS
        );
    }
}
