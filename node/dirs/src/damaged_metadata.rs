//! Examines the metadata of a stopped process, and tells the operator how to continue after damage.
//!
//! The decision is [`Assessment`]'s. This module finds the copies, and gives it a view of them that changes nothing.

pub mod links;

use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_host::Fatal;
use cairn_host::files::{self, shell_word};
use cairn_metadata::Machine;
use cairn_metadata::journal::Survey;
use cairn_metadata::mirror::{self, MirrorError, ReadOnlyCopies};
use cairn_metadata::raft::{
    ApplyError, Assessment, Condition, Damage, Loss, OpenError, RaftSettings, Remedy,
    StateMachine as _, StoreFactory, is_rejoining, rejoins_after,
};
use cairn_objects::Timestamp;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::node::NodeKey;
use cairn_state::query;
use cairn_store::{OrderedStore, StoreError, View};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Node;
use cairn_world::{Disk, ErrorMessage, lock};

use crate::identity::node_dir::{NodeDir, State};
use crate::layout::METADATA;
use crate::metadata_files::{self, StoreGenerations};
use crate::{dir_probe, fast_dirs, identity};

/// The folder beside the metadata in which a store is opened for an examination.
const EXAMINED: &str = "metadata-examined";

/// Why a start is refused while the metadata is locked.
const LOCKED: &str = "another process uses this metadata. Stop the server that is running on this directory, or choose another directory. If you have already killed it, it hangs in a disk operation: thaw or detach that disk, or reboot";

/// What a start would make of the metadata, unless it refuses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataState {
    /// The directories have no metadata, and need none.
    Absent,
    /// A running process uses the metadata, so it was not read.
    InUse,
    /// No damage was found that matters.
    Intact,
    /// The process repairs this damage by itself.
    Repairable(String),
    /// The process cannot read the rows in a damaged table. The text has the commands that continue.
    Degraded(String),
    /// For this reason, the voter rebuilds its metadata from the other voters.
    Rejoins(String),
}

/// What the rows in the store mean for the files outside the metadata. It is empty if no store was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredFacts {
    /// The check value of the master key.
    pub(crate) key_check: Option<Bytes>,
    /// Whether the store is a cluster, so that a start needs the identity of a member.
    pub(crate) has_nodes: bool,
}

fn is_in_use(dir: &Path, settings: &RaftSettings) -> bool {
    files::is_locked(&dir.join(METADATA).join(&settings.journal.dir).join("lock"))
}

/// Refuses a start if another process has all copies of the metadata. This only reads, and comes before the first write: a
/// process that has written to a frozen file system cannot exit.
pub fn refuse_if_locked(dirs: &[PathBuf]) -> Result<(), Fatal> {
    let is_locked = |dir: PathBuf| {
        let (folder, settings) = (dir.join(METADATA), RaftSettings::new([0; 16], 0));
        let has_copy = folder.join(&settings.journal.dir).join("lock").exists();
        has_copy
            .then(|| is_in_use(&dir, &settings) || files::is_locked(&folder.join("mirror-lock")))
    };
    let copies = dirs.iter().filter_map(|dir| {
        let owned = dir.clone();
        Some((dir, dir_probe::unless_hung(move || is_locked(owned))??))
    });
    let (locked, free): (Vec<_>, Vec<_>) = copies.partition(|(_, is_locked)| *is_locked);
    match locked.first() {
        // A single locked directory among others may be the one that hangs, or belong to another server. The start goes on
        // without it.
        Some((dir, _)) if free.is_empty() && locked.len() >= dirs.len().min(2) => {
            Err(Fatal::new(dir.display(), LOCKED))
        }
        _ => Ok(()),
    }
}

/// The directory whose metadata an offline command uses for the data directory `dir`. That is `dir` itself, unless the
/// process has kept its metadata on SSDs only.
pub fn metadata_home(dir: &Path) -> PathBuf {
    let settings = RaftSettings::new([0; 16], 0);
    let (own, fast) = (dir.to_path_buf(), fast_dirs::sole_metadata_dirs(dir));
    if fast.is_empty() {
        return own;
    }
    let data = identity::with_siblings(dir);
    let found = FoundCopies::find(&data, &settings).ok();
    let complete = found.and_then(|found| found.complete(&settings).ok());
    let mut dirs = complete.map_or_else(Vec::new, |complete| complete.dirs);
    // The disk of another store may be mounted in the place of an SSD.
    dirs.retain(|one| fast.contains(one) || data.contains(one));
    // Beside a complete copy, the files in `dir` are an old copy, or what a crash has left of its removal.
    let has_log = metadata_files::has_log(std::slice::from_ref(&own), &settings);
    if dirs.contains(&own) || (dirs.is_empty() && has_log) {
        return own;
    }
    let has_metadata =
        |one: &PathBuf| metadata_files::has_metadata(std::slice::from_ref(one), &settings);
    dirs.into_iter()
        .chain(fast)
        .find(has_metadata)
        .unwrap_or(own)
}

/// The folders of the metadata in the directories of one process.
pub struct FoundCopies {
    /// The directories that have a folder of metadata.
    pub dirs: Vec<PathBuf>,
    /// These folders, in the same order.
    pub disks: Vec<Arc<dyn Disk>>,
}

impl FoundCopies {
    /// Finds the folders in the data directories and in their `--metadata-dir`, in the order of a start.
    pub fn find(data: &[PathBuf], settings: &RaftSettings) -> Result<Self, Fatal> {
        let mut noted = data.iter().map(|dir| fast_dirs::noted_metadata_dirs(dir));
        let fast = noted.find(|dirs| !dirs.is_empty()).unwrap_or_default();
        let (mut dirs, mut disks) = (Vec::<PathBuf>::new(), Vec::new());
        let mut failed = None;
        let named = identity::distinct(fast.iter().chain(data));
        let opened = dir_probe::on_all(&named, |dir| {
            let folder = dir.join(METADATA);
            folder.is_dir().then(|| dir_probe::open_disk(&folder))
        });
        for (dir, opened) in named.iter().zip(opened) {
            let Some(opened) = opened else {
                continue;
            };
            let folder = dir.join(METADATA);
            match opened {
                Ok(disk) => {
                    dirs.push(dir.clone());
                    disks.push(disk);
                }
                Err(error) => failed = failed.or(Some(Fatal::new(folder.display(), error))),
            }
        }
        match failed {
            Some(error) if !metadata_files::has_log(&dirs, settings) => Err(error),
            _ => Ok(Self { dirs, disks }),
        }
    }

    /// The copies that have every acknowledged write, or else those that have snapshots or a store without a journal. A
    /// copy with a store comes first.
    pub fn complete(&self, settings: &RaftSettings) -> Result<Self, MirrorError> {
        let places = mirror::complete_copies(&self.disks, &metadata_files::folders(settings))?;
        let all = self.dirs.iter().zip(&self.disks).enumerate();
        let is_used = |at: &usize, dir: &PathBuf| {
            places.contains(at)
                || places.is_empty()
                    && metadata_files::has_metadata(std::slice::from_ref(dir), settings)
        };
        let mut used: Vec<_> = all
            .filter(|(at, (dir, _))| is_used(at, dir))
            .map(|(_, (dir, disk))| (dir.clone(), Arc::clone(disk)))
            .collect();
        used.sort_by_key(|(dir, _)| metadata_files::stores_in(&dir.join(METADATA)).is_empty());
        let (dirs, disks) = used.into_iter().unzip();
        Ok(Self { dirs, disks })
    }

    /// Whether these copies together lack a part of the journal.
    pub(crate) fn is_journal_damaged(&self, settings: &RaftSettings) -> bool {
        ReadOnlyCopies::new(&self.disks).is_some_and(|disk| {
            let disk: Arc<dyn Disk> = Arc::new(disk);
            let survey = Survey::read(&disk, &settings.journal);
            survey.is_ok_and(|survey| survey.damage.is_some())
        })
    }

    /// Whether a running process uses one of these copies.
    pub fn is_in_use(&self, settings: &RaftSettings) -> bool {
        self.dirs.iter().any(|dir| is_in_use(dir, settings))
    }

    /// Examines the complete copies. `data` are the data directories of the process.
    pub(crate) fn examine_unless_used(
        &self,
        data: &[PathBuf],
        settings: &RaftSettings,
        facts: &mut StoredFacts,
    ) -> Result<MetadataState, Fatal> {
        if self.is_in_use(settings) {
            return Ok(MetadataState::InUse);
        }
        let complete = self.complete(settings);
        let complete = complete.map_err(|error| self.mirror_refusal(error, data, settings))?;
        let (Some(source), Some(disk)) =
            (complete.dirs.first(), ReadOnlyCopies::new(&complete.disks))
        else {
            return Ok(MetadataState::Absent);
        };
        let disk: Arc<dyn Disk> = Arc::new(disk);
        let rejoins = |cause: &str| {
            let dir = shell_word(complete.data_dir(data));
            Ok(MetadataState::Rejoins(format!(
                "{cause}. The start will rebuild the metadata from the other voters, and keeps the old files. Without a majority of the other voters, follow the runbook \"Lost quorum\": if no other voter has current metadata, `cairn restore {dir}` continues without the later changes"
            )))
        };
        if is_rejoining(disk.as_ref()) {
            return rejoins("it was outdated or damaged");
        }
        let linked = Arc::new(LinkedStores::of(source));
        let stores: Arc<dyn StoreFactory> = linked.clone();
        let assessed = Assessment::new(settings, &disk, &stores);
        let condition = assessed.map(|assessment| assessment.condition().clone());
        let dir = complete.data_dir(data);
        let refuse = |error| Err(refusal(&error, source, dir, data));
        match lock(&linked.found).clone() {
            Ok(found) => *facts = found,
            Err(newer) => return refuse(newer.into()),
        }
        match condition {
            Ok(Condition::Intact) => Ok(MetadataState::Intact),
            Ok(Condition::Repairable(what)) => Ok(MetadataState::Repairable(what)),
            Ok(Condition::Degraded(what)) => Ok(MetadataState::Degraded(advice(
                &lost_table(&what),
                dir,
                data,
            ))),
            Ok(Condition::Refused(damage)) if rejoins_after(&damage, disk.as_ref()) => {
                rejoins(&damage.cause)
            }
            Ok(Condition::Refused(damage)) => refuse(OpenError::Damaged(damage)),
            Err(error) => refuse(error),
        }
    }

    /// The data directory that `cairn restore` should be given for these copies.
    pub(crate) fn data_dir<'a>(&'a self, data: &'a [PathBuf]) -> &'a Path {
        let dir = self.dirs.iter().find(|dir| data.contains(dir));
        dir.or(data.first())
            .map_or(Path::new("DIR"), PathBuf::as_path)
    }

    /// Why a start cannot choose among these copies.
    pub(crate) fn mirror_refusal(
        &self,
        error: MirrorError,
        data: &[PathBuf],
        settings: &RaftSettings,
    ) -> Fatal {
        let has_log = |dir: &&PathBuf| metadata_files::has_log(std::slice::from_ref(dir), settings);
        // `cairn restore` finds the SSDs of a data directory that has no copy.
        let is_on_ssds =
            |dir: &&PathBuf| metadata_files::has_log(&fast_dirs::sole_metadata_dirs(dir), settings);
        let old = data.iter().find(has_log);
        match (&error, old.or_else(|| data.iter().find(is_on_ssds))) {
            (MirrorError::Diverged(one, other), _) => {
                let name = |number: usize| {
                    let dir = self.dirs.get(number.saturating_sub(1));
                    shell_word(dir.map_or(Path::new("DIR"), PathBuf::as_path))
                };
                let why = format!(
                    "{} and {} were each changed without the other, and only one history can be kept. Run `cairn restore DIR` with a data directory that was in use when the wanted changes were made. That drops the other changes",
                    name(*one),
                    name(*other)
                );
                Fatal::new("metadata", why)
            }
            (MirrorError::Missing, Some(dir)) => Fatal::new(
                "metadata",
                format!(
                    "{error}. Mount them. If they are lost and this is the only voter, `cairn restore {}` continues from the old copy, without the later changes",
                    shell_word(dir)
                ),
            ),
            (MirrorError::Missing, None) => Fatal::new(
                "metadata",
                format!(
                    "{error}. Mount them. If they are lost and this is the only voter, restore a complete backup or a metadata backup with `cairn restore --backup BACKUP {}`",
                    shell_word(self.data_dir(data))
                ),
            ),
            (MirrorError::Locked, _) => Fatal::new("metadata", LOCKED),
            _ => Fatal::new("metadata", error),
        }
    }
}

/// Opens each store as a tree of hard links, because the engine tidies the folder that it opens.
pub(crate) struct LinkedStores {
    original: PathBuf,
    linked: StoreGenerations,
    /// What the opened store has, or why this release cannot use it.
    found: Mutex<Result<StoredFacts, ApplyError>>,
}

/// Damaged rows count as absent here, because the assessment reports them.
fn read_facts(view: &dyn View) -> Result<StoredFacts, ApplyError> {
    if query::cluster_row(view).is_ok() {
        Machine.reset(view)?;
    }
    let mut nodes = view.scan(
        Bound::Included(&[NodeKey::PREFIX]),
        Bound::Excluded(&[NodeKey::PREFIX + 1]),
    );
    Ok(StoredFacts {
        key_check: query::master_key_row(view)
            .ok()
            .flatten()
            .map(|row| row.check),
        has_nodes: nodes.next().is_some_and(|row| row.is_ok()),
    })
}

impl LinkedStores {
    /// The stores of the metadata in a directory.
    pub(crate) fn of(dir: &Path) -> Self {
        Self {
            original: dir.join(METADATA),
            linked: StoreGenerations::offline(dir.join(EXAMINED)),
            found: Mutex::new(Ok(StoredFacts::default())),
        }
    }
}

impl Drop for LinkedStores {
    fn drop(&mut self) {
        // If this fails, the next examination removes it.
        let _ = std::fs::remove_dir_all(&self.linked.dir);
    }
}

impl StoreFactory for LinkedStores {
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        self.linked.remove(name)?;
        let linked = links::link_tree(&self.original.join(name), &self.linked.dir.join(name));
        linked.map_err(|error| StoreError::Inaccessible(ErrorMessage::of(&error)))?;
        let store = self.linked.open(name)?;
        *lock(&self.found) = read_facts(store.view().as_ref());
        Ok(store)
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        self.linked.remove(name)
    }

    fn existing(&self) -> Vec<String> {
        metadata_files::stores_in(&self.original)
    }
}

/// Why the metadata in `source` does not open. After damage, the message has the command for `dir`, which is one of the
/// data directories `data`.
pub fn refusal(error: &OpenError, source: &Path, dir: &Path, data: &[PathBuf]) -> Fatal {
    let folder = source.join(METADATA);
    match error {
        OpenError::Damaged(damage) => Fatal::new(folder.display(), advice(damage, dir, data)),
        _ => Fatal::new(folder.display(), error),
    }
}

/// The damage of a single voter with a table that nothing can repair.
pub fn lost_table(what: &str) -> Damage {
    Damage {
        cause: format!(
            "{what}. No copy of this table is intact, so its rows are lost, and the first change that needs such a row stops the server permanently"
        ),
        remedy: Remedy::Backup,
        loss: None,
    }
}

fn advice(damage: &Damage, dir: &Path, data: &[PathBuf]) -> String {
    let all: Vec<String> = data.iter().map(|dir| shell_word(dir)).collect();
    // An export also reads damaged tables, from which no store can continue.
    let export = format!(
        "First, `cairn export {} --to cairn-export` can save the readable objects as files",
        all.join(" ")
    );
    let (cause, dir) = (&damage.cause, shell_word(dir));
    match (
        damage.remedy,
        damage.loss.as_ref().filter(|loss| loss.has_cluster),
    ) {
        (Remedy::Replace, _) => format!(
            "{cause}. This voter cannot prove that it still has its vote and all entries that it acknowledged, so it stays out of the cluster. While the other voters have a quorum, they have everything: replace this machine as the runbook \"Damaged metadata\" describes. Otherwise follow the runbook \"Lost quorum\""
        ),
        (Remedy::Salvage, Some(loss)) => format!(
            "{cause}. {}. {export}. To continue from what is intact and keep the damaged files, run `cairn restore {dir}`, with --master-key-file if the server has that option",
            describe(loss)
        ),
        (Remedy::Salvage | Remedy::Backup, _) => format!(
            "{cause}. No usable state is left here, but the objects are still in the shards. {export}. If this is the only voter, restore a complete backup or a metadata backup: `cairn restore --backup BACKUP {dir}`"
        ),
    }
}

/// Says which changes a salvage loses.
#[must_use]
pub fn describe(loss: &Loss) -> String {
    let time = Timestamp::from_millis(loss.after_ms).to_iso8601();
    match loss.entries {
        Some(0) => format!("No change is known to be missing, and the last one is from {time}"),
        Some(1) => format!("Changes after {time} are missing, in 1 entry of the log"),
        Some(count) => format!("Changes after {time} are missing, in {count} entries of the log"),
        None => format!("Changes after {time} may be missing"),
    }
}

/// The error if the metadata of an existing store is missing. New, empty metadata would treat all objects as garbage.
pub fn lost(dir: &Path, state: Option<State>) -> Fatal {
    let command = format!("`cairn restore --backup BACKUP {}`", shell_word(dir));
    let why = if state.is_some() {
        format!(
            "its metadata is lost, and it knows too few other voters to rebuild it: name the directories that hold it too. Otherwise follow the runbook \"Lost quorum\" on another voter, or, if none is left, restore a complete backup or a metadata backup with {command}"
        )
    } else {
        format!(
            "its metadata is lost. The objects are still in the shards: name the directories that hold it too, or restore a complete backup or a metadata backup with {command}"
        )
    };
    Fatal::new(dir.display(), why)
}

/// Whether the other voters that a member knows are a majority without it.
pub fn others_can_rebuild(member: &NodeDir) -> bool {
    let is_other_voter = |node: &&Node| {
        node.node != member.profile.node.0 && node.roles & wire::Role::Metadata as u32 != 0
    };
    let nodes = member.members().unwrap_or_default().nodes;
    member.state() == State::Member && nodes.iter().filter(is_other_voter).count() >= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_voter_with_a_cluster_is_told_to_salvage() {
        let told = |remedy, has_cluster| {
            let loss = Loss {
                after_ms: 1_000,
                has_cluster,
                ..Loss::default()
            };
            let damage = Damage {
                cause: "cause".to_owned(),
                remedy,
                loss: Some(loss),
            };
            let dir = PathBuf::from("/it's here");
            advice(&damage, &dir, &["/other".into(), dir.clone()])
        };
        let salvage = told(Remedy::Salvage, true);
        assert!(
            salvage.contains("`cairn restore \"/it's here\"`"),
            "{salvage}"
        );
        assert!(salvage.contains("after 1970-01-01T00:00:01.000Z may be missing"));
        assert!(salvage.contains("`cairn export /other \"/it"));
        assert!(told(Remedy::Salvage, false).contains("--backup"));
        assert!(!told(Remedy::Replace, true).contains("cairn restore"));
    }

    #[test]
    fn a_start_is_refused_at_once_only_if_no_copy_is_free() {
        let home = tempfile::tempdir().unwrap();
        let dirs = ["a", "b", "spare"].map(|name| home.path().join(name));
        let journal = RaftSettings::new([0; 16], 0).journal.dir;
        let locks = [&dirs[0], &dirs[1]].map(|dir| {
            let folder = dir.join(METADATA).join(&journal);
            std::fs::create_dir_all(&folder).unwrap();
            std::fs::File::create(folder.join("lock")).unwrap()
        });
        locks[0].try_lock().unwrap();
        assert!(refuse_if_locked(&dirs).is_ok());
        assert!(refuse_if_locked(&dirs[..1]).is_err());
        locks[1].try_lock().unwrap();
        assert!(refuse_if_locked(&dirs[1..]).is_ok());
        let refusal = refuse_if_locked(&dirs).unwrap_err().to_string();
        assert!(refusal.contains("hangs in a disk"), "{refusal}");
    }
}
