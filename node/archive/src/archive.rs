//! Opens or begins a target, and lists its backups.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_keys::MasterKey;
use cairn_s3::Timestamp;

use crate::context::{Context, Copies};
use crate::damage::{Condition, KnownDamage};
use crate::manifest::{Identity, Manifest, backup_ids};
use crate::names::DESCRIPTION;
use crate::sample::Share;
use crate::tasks::Each;
use crate::tuning::{self, Tuning};
use crate::verify::{self, VerifiedShare};
use crate::{
    ArchiveError, Backup, BackupId, BackupInfo, BackupPlan, ChunkFinder, Connection, ErrorKind,
    Fault, History, PruneMode, Pruned, Retention, Target, TargetId, Writer, locking, locks, prune,
};

/// An open target.
#[derive(Clone, Debug)]
pub struct Archive {
    context: Arc<Context>,
    identity: Identity,
    /// Whether the description still has the master key from before a rotation.
    has_old_description: bool,
}

/// A backup in a listing.
#[derive(Clone, Debug)]
pub struct ListedBackup {
    /// The ID in the name of the manifest.
    pub id: BackupId,
    /// The content of the manifest, or why it is unreadable.
    pub info: Result<BackupInfo, ArchiveError>,
    /// Whether it can be restored.
    pub condition: Condition,
}

/// Whether a file system, an operating system or a NAS creates a name in every directory.
fn is_clutter(name: &str) -> bool {
    let known = [
        "lost+found",
        "System Volume Information",
        "Thumbs.db",
        "desktop.ini",
    ];
    name.starts_with(['.', '@', '#', '$']) || known.contains(&name)
}

/// The error for a place without a description and without manifests.
fn absence(context: &Context, top: &[String]) -> ArchiveError {
    match top.iter().find(|name| !is_clutter(name)) {
        None => context.error(
            ErrorKind::NoTarget,
            "it has no backups, because it is empty or does not exist. Check the name, and that its disk is mounted",
        ),
        Some(name) => context.error(
            ErrorKind::NotEmpty,
            format_args!(
                "it has no complete backups, but other files such as {name:?}. Name an empty directory or prefix, or one that `cairn backup create` has written"
            ),
        ),
    }
}

/// Reads the description. If that is lost, any manifest replaces it.
async fn identify(context: &Context) -> Result<(Identity, MasterKey), ArchiveError> {
    // The listing comes first, because it tells a missing bucket from a missing file.
    let top = context.files.top().await?;
    let fault = match Identity::read_with_keys(context).await? {
        Ok(described) => return Ok(described),
        Err(fault) => fault,
    };
    let ids = backup_ids(context).await?;
    if ids.is_empty() && fault == Fault::Missing {
        return Err(absence(context, &top));
    }
    if let Some(identity) = Identity::of_manifests(context, ids).await? {
        return Ok((identity, context.keys.master.clone()));
    }
    let why = format!(
        "it is {fault}, and the target has no readable backup. Use a new directory or prefix"
    );
    Err(context.damage(DESCRIPTION, why))
}

impl Archive {
    /// Opens a target without changing it.
    ///
    /// # Errors
    /// `NoTarget`, `NotEmpty`, `WrongKey`, `NewerFormat`, or the target cannot be read.
    #[boxed]
    pub async fn open(connection: &Connection) -> Result<Self, ArchiveError> {
        let context = Context::new(connection, connection.files()?, Tuning::DEFAULT);
        Self::open_in(&context).await
    }

    /// Opens a target of this store, or begins one if the place is empty.
    ///
    /// # Errors
    /// As [`Archive::open`], `OtherHistory`, or the target cannot be written.
    #[boxed]
    pub async fn create(connection: &Connection, history: History) -> Result<Self, ArchiveError> {
        let context = Context::new(connection, connection.files()?, Tuning::DEFAULT);
        Self::create_in(&context, history).await
    }

    pub(crate) async fn open_in(context: &Context) -> Result<Self, ArchiveError> {
        let (identity, keys) = identify(context).await?;
        let context = context.with_keys(identity.target, &keys);
        Ok(Self {
            context,
            identity,
            has_old_description: false,
        })
    }

    /// Makes new files use the active master key of a store, if that key is newer than the target's key.
    #[must_use]
    pub fn following(self, of_store: &MasterKey) -> Self {
        let known = &self.context.keys.master;
        let rotated = known.activate(&of_store.check_value());
        match rotated.filter(|keys| keys.position() > known.position()) {
            Some(keys) => Self {
                context: self.context.with_keys(self.id(), &keys),
                has_old_description: true,
                ..self
            },
            None => self,
        }
    }

    /// Comes before the first file under a new master key. A command with only the old key is then refused, and cannot
    /// mistake the new files for damage.
    async fn renew_description(&self) -> Result<(), ArchiveError> {
        if !self.has_old_description {
            return Ok(());
        }
        match self.identity.write(&self.context).await {
            Err(error) if error.kind() == ErrorKind::Refused => {
                let why = format!(
                    "the master key was rotated, and the target refuses to replace its file {DESCRIPTION}. Allow that once, or use a new directory or prefix: {error}"
                );
                Err(self.context.error(ErrorKind::Refused, why))
            }
            written => written,
        }
    }

    pub(crate) async fn create_in(
        context: &Context,
        history: History,
    ) -> Result<Self, ArchiveError> {
        match Self::open_in(context).await {
            Err(error) if error.kind() == ErrorKind::NoTarget => {}
            Err(error) => return Err(error),
            Ok(archive) => {
                archive.check_store(history)?;
                return Ok(archive.following(&context.keys.master));
            }
        }
        let mut target = TargetId([0; 16]);
        context.entropy.fill(&mut target.0);
        context.files.prepare().await?;
        Identity { target, history }.write(context).await?;
        Self::open_in(context).await
    }

    /// Sets for how long each request to a bucket is repeated during an outage, instead of three minutes.
    pub fn set_patience(&self, patience: Duration) {
        self.context.files.set_patience(patience);
    }

    /// The place of the target.
    #[must_use]
    pub fn target(&self) -> &Target {
        &self.context.target
    }

    /// The ID of the target, which does not depend on its place.
    #[must_use]
    pub fn id(&self) -> TargetId {
        self.identity.target
    }

    /// Refuses every store but the one that has begun the target. The generation does not matter.
    fn check_store(&self, history: History) -> Result<(), ArchiveError> {
        if history.cluster == self.identity.history.cluster {
            return Ok(());
        }
        let why = "it has the backups of another store, which stay restorable. Use a new directory or prefix";
        Err(self.context.error(ErrorKind::OtherHistory, why))
    }

    /// The IDs of all backups, from the oldest to the newest. No manifest is read.
    ///
    /// # Errors
    /// The target cannot be listed.
    #[boxed]
    pub async fn backup_ids(&self) -> Result<Vec<BackupId>, ArchiveError> {
        backup_ids(&self.context).await
    }

    /// All backups, from the oldest to the newest.
    ///
    /// # Errors
    /// The target cannot be read. An unreadable manifest is no error.
    #[boxed]
    pub async fn list(&self) -> Result<Vec<ListedBackup>, ArchiveError> {
        let (ids, context) = (self.backup_ids().await?, Arc::clone(&self.context));
        let known = KnownDamage::verdict(&context, ids.last().copied()).await?;
        let damaged = known.backups() | &KnownDamage::among_covered(&context).await?;
        let mut reads = Each::new(ids, tuning::REQUESTS, move |id: BackupId| {
            let context = Arc::clone(&context);
            async move {
                let manifest = Manifest::read(&context, id, Copies::AsNeeded).await;
                let info = manifest.map(|manifest| manifest.info);
                match info {
                    Err(error)
                        if matches!(
                            error.kind(),
                            ErrorKind::Unavailable | ErrorKind::Expired | ErrorKind::Refused
                        ) =>
                    {
                        Err(error)
                    }
                    info => Ok((id, info)),
                }
            }
        });
        let mut all = Vec::new();
        while let Some((id, info)) = reads.next().await? {
            let condition = match info.as_ref().ok().filter(|_| !damaged.contains(&id)) {
                None => Condition::Damaged,
                Some(info) if info.counts.gaps > 0 => Condition::Gaps,
                Some(_) if known.is_unverified() => Condition::Unverified,
                Some(_) => Condition::Good,
            };
            all.push(ListedBackup {
                id,
                info,
                condition,
            });
        }
        let is_new_loss = |one: &&ListedBackup| one.info.is_err() && !damaged.contains(&one.id);
        if let Some(id) = all.iter().find(is_new_loss).map(|one| one.id) {
            drop(self.manifest(id).await);
        }
        Ok(all)
    }

    /// Reads a manifest, and records its loss if the target is writable.
    async fn manifest(&self, id: BackupId) -> Result<Manifest, ArchiveError> {
        let context = self.context.fresh(self.id());
        let read = Manifest::read(&context, id, Copies::AsNeeded).await;
        if matches!(&read, Err(error) if error.kind() == ErrorKind::Damaged) {
            drop(KnownDamage::record_unreadable(&context, id).await);
        }
        read
    }

    /// The backups that are damaged or unverified. Without damage, this takes two listings.
    ///
    /// # Errors
    /// The target cannot be read.
    #[boxed]
    pub async fn damaged_backups(&self) -> Result<BTreeSet<BackupId>, ArchiveError> {
        let ids = self.backup_ids().await?;
        let (context, newest) = (&self.context, ids.last().copied());
        let known = KnownDamage::verdict(context, newest).await?;
        let mut damaged = BTreeSet::from_iter(ids);
        damaged.retain(|id| known.is_unverified() || known.backups().contains(id));
        // A backup that was pruned with delete markers is expected to lose its data. No prune takes the newest or a locked one.
        for id in &locks::covered_backups(context).await? & &damaged {
            if Some(id) != newest
                && locks::locked_until_ms(context, id).await? <= context.clock.wall()
            {
                damaged.remove(&id);
            }
        }
        Ok(damaged)
    }

    /// Reads all data if the backups are [`Condition::Unverified`]. Otherwise a new backup would be unverified too.
    ///
    /// # Errors
    /// The target cannot be read or written.
    #[boxed]
    pub async fn verify_if_needed(
        &self,
        progress: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<(), ArchiveError> {
        if !KnownDamage::load(&self.context).await?.is_unverified() {
            return Ok(());
        }
        let verified = self.verify_share(Share::ALL, progress).await?;
        verified.unrecorded.map_or(Ok(()), Err)
    }

    /// Reads a share of the data of all backups, and records the damage. `progress` gets the bytes so far.
    ///
    /// # Errors
    /// The target cannot be read. Damage is in the result instead.
    #[boxed]
    pub async fn verify_share(
        &self,
        share: Share,
        progress: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<VerifiedShare, ArchiveError> {
        verify::verify_share(&self.context.fresh(self.id()), share, progress).await
    }

    /// Opens the backup with this ID or number, the newest backup up to this time in RFC 3339, or the newest backup.
    ///
    /// # Errors
    /// `NoBackup`, or its manifest is unreadable.
    #[boxed]
    pub async fn backup(&self, id: Option<&str>) -> Result<Backup, ArchiveError> {
        if let Some(time) = id.and_then(Timestamp::from_rfc3339) {
            return self.backup_at(time).await;
        }
        let (context, ids) = (&self.context, self.backup_ids().await?);
        let is_meant = |known: &BackupId| {
            id.is_none_or(|id| id == known.to_string() || id.parse() == Ok(known.number))
        };
        let Some(meant) = ids.iter().copied().rfind(is_meant) else {
            let why = match (id, ids.last()) {
                (Some(id), Some(newest)) => {
                    format!("it has no backup {id:.40}. Its newest backup is {newest}")
                }
                _ => "it has no finished backup".to_owned(),
            };
            return Err(context.error(ErrorKind::NoBackup, why));
        };
        let previous = ids.iter().copied().rfind(|other| *other < meant);
        match (self.manifest(meant).await, previous) {
            (Err(error), Some(previous)) if error.kind() == ErrorKind::Damaged => {
                Err(error.with_previous(previous))
            }
            (manifest, _) => Ok(Backup::new(context, manifest?)),
        }
    }

    async fn backup_at(&self, time: Timestamp) -> Result<Backup, ArchiveError> {
        let context = &self.context;
        for id in self.backup_ids().await?.into_iter().rev() {
            match self.manifest(id).await {
                // Lists show whole seconds.
                Ok(manifest) if manifest.info.time_ms / 1_000 <= time.millis() / 1_000 => {
                    return Ok(Backup::new(context, manifest));
                }
                Err(error) if error.kind() != ErrorKind::Damaged => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        let why = format!(
            "it has no backup from {} or earlier. `cairn backup list` shows its backups",
            time.to_iso8601()
        );
        Err(context.error(ErrorKind::NoBackup, why))
    }

    /// Checks that [`Archive::lock`] can be used.
    ///
    /// # Errors
    /// `Invalid`.
    #[boxed]
    pub async fn check_lockable(&self) -> Result<(), ArchiveError> {
        locks::require(&self.context).map(drop)
    }

    /// Locks all files that a backup needs for `period`, and up to a quarter longer. Returns when the locks end.
    ///
    /// # Errors
    /// `Invalid` if the target has no Object Lock, or the target fails.
    #[boxed]
    pub async fn lock(
        &self,
        id: BackupId,
        period: Duration,
        progress: &(dyn Fn() + Send + Sync),
    ) -> Result<u64, ArchiveError> {
        locking::lock(&self.context.fresh(self.id()), id, period, progress).await
    }

    /// Returns a warning if the listings so far have shown files that a restore cannot read.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        self.context.files.has_archived_files().then(|| format!(
            "{} has files in an archive storage class, which a restore cannot read. Remove the lifecycle rule, and move the files back",
            self.target()
        ))
    }

    /// Prepares reads of single chunks.
    #[must_use]
    pub fn finder(&self) -> ChunkFinder {
        ChunkFinder::new(self.context.fresh(self.id()))
    }

    /// Begins a backup, which uses whatever earlier runs have sent.
    ///
    /// # Errors
    /// `OtherHistory`, or the target cannot be written.
    #[boxed]
    pub async fn begin(&self, plan: BackupPlan) -> Result<Writer, ArchiveError> {
        self.check_store(plan.history)?;
        self.renew_description().await?;
        Writer::begin(self.context.fresh(self.id()), plan).await
    }

    /// Removes the expired backups, and all data that no other backup needs. A refused deletion is no error.
    ///
    /// # Errors
    /// `Damaged` if it is not certain what the remaining backups need, or the target fails. No error and no interruption
    /// harms those backups.
    #[boxed]
    pub async fn prune(
        &self,
        retention: &Retention,
        mode: PruneMode,
    ) -> Result<Pruned, ArchiveError> {
        if mode == PruneMode::Delete {
            self.renew_description().await?;
        }
        prune::prune(self.context.fresh(self.id()), retention, mode).await
    }
}
