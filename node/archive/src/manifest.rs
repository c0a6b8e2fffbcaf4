//! The manifest of a backup, and the description of a target. Both are protobuf messages in sealed files.

use std::collections::BTreeSet;

use cairn_keys::MasterKey;
use cairn_model::ChunkId;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::context::{Context, Copies};
use crate::error::Read;
use crate::names::{self, BACKUPS, DESCRIPTION, PieceId};
use crate::{ArchiveError, BackupId, ErrorKind, Fault, TargetId, markers};

/// One history of one store. A restore begins a new generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct History {
    /// The ID of the cluster.
    pub cluster: [u8; 16],
    /// The generation of its metadata.
    pub generation: u32,
}

/// The size of a backup.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, prost::Message)]
pub struct Counts {
    /// The rows of the metadata.
    #[prost(uint64, tag = "1")]
    pub rows: u64,
    /// The bytes of their keys and values.
    #[prost(uint64, tag = "2")]
    pub row_bytes: u64,
    /// The current versions of objects.
    #[prost(uint64, tag = "3")]
    pub objects: u64,
    /// The live chunks, including the gaps.
    #[prost(uint64, tag = "4")]
    pub chunks: u64,
    /// Their uncompressed bytes.
    #[prost(uint64, tag = "5")]
    pub chunk_bytes: u64,
    /// The chunks that the last run has sent.
    #[prost(uint64, tag = "6")]
    pub sent_chunks: u64,
    /// All bytes that the last run has written to the target.
    #[prost(uint64, tag = "7")]
    pub sent_bytes: u64,
    /// The chunks that were unreadable in the store.
    #[prost(uint64, tag = "8")]
    pub gaps: u64,
    /// The buckets that were being imported live. Some of their objects were still only in the source.
    #[prost(uint64, tag = "9")]
    #[serde(default)]
    pub importing_buckets: u64,
}

/// Returns the warning for a backup with so many [`Counts::importing_buckets`].
#[must_use]
pub fn import_warning(importing_buckets: u64) -> Option<String> {
    (importing_buckets > 0).then(|| format!(
"WARNING: this backup was taken while {importing_buckets} of the buckets were being imported, and lacks the objects that had not arrived. Keep the source until the import has finished and you have a newer backup."))
}

/// What a manifest says about its backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupInfo {
    /// The ID of the backup.
    pub id: BackupId,
    /// The newest backup of the target when this backup began.
    pub predecessor: Option<BackupId>,
    /// The store that has written the backup.
    pub history: History,
    /// The time of the rows.
    pub time_ms: u64,
    /// The feature level of the rows.
    pub feature_level: u32,
    /// The size.
    pub counts: Counts,
}

/// A target, and the store that it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) target: TargetId,
    pub(crate) history: History,
}

#[derive(Clone, PartialEq, prost::Message)]
struct IdentityMessage {
    #[prost(bytes = "vec", tag = "1")]
    target: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    cluster: Vec<u8>,
    #[prost(uint32, tag = "3")]
    generation: u32,
    /// Only in the description, and only after a rotation: the check value of the master key that writes to the target.
    #[prost(bytes = "vec", tag = "4")]
    key_check: Vec<u8>,
    /// The earlier master keys, encrypted with that key.
    #[prost(bytes = "vec", tag = "5")]
    earlier_keys: Vec<u8>,
}

/// Finds the master key of a target that has seen no rotation. The other keys wait, and must not write to the target.
async fn only_writer(context: &Context) -> Result<MasterKey, ArchiveError> {
    let given = &context.keys.master;
    if given.key_count() == 1 {
        return Ok(given.clone());
    }
    for key in given.ring() {
        match context
            .with_keys(context.id, &key)
            .read_sealed(DESCRIPTION)
            .await
        {
            Ok(Ok(_)) => return Ok(key.with(given)),
            Err(error) if error.kind() != ErrorKind::WrongKey => return Err(error),
            Ok(Err(_)) | Err(_) => {}
        }
    }
    Err(context.error(
        ErrorKind::Changed,
        "it was changed while it was read. Try again",
    ))
}

impl Identity {
    fn to_message(self) -> IdentityMessage {
        IdentityMessage {
            target: self.target.0.into(),
            cluster: self.history.cluster.into(),
            generation: self.history.generation,
            ..IdentityMessage::default()
        }
    }

    fn from_message(message: IdentityMessage) -> Option<Self> {
        Some(Self {
            target: TargetId(message.target.try_into().ok()?),
            history: History {
                cluster: message.cluster.try_into().ok()?,
                generation: message.generation,
            },
        })
    }

    /// Reads the description of the target.
    pub(crate) async fn read(context: &Context) -> Read<Self> {
        Ok(Self::read_with_keys(context)
            .await?
            .map(|(identity, _)| identity))
    }

    /// Reads the description, and returns the master keys as it arranges them.
    pub(crate) async fn read_with_keys(context: &Context) -> Read<(Self, MasterKey)> {
        let message = match context.read_sealed(DESCRIPTION).await? {
            Ok(content) => IdentityMessage::decode(content).unwrap_or_default(),
            Err(fault) => return Ok(Err(fault)),
        };
        let keys = if message.key_check.is_empty() {
            Some(only_writer(context).await?)
        } else {
            context
                .keys
                .master
                .resolve(&message.key_check, &message.earlier_keys)
        };
        Ok(Self::from_message(message).zip(keys).ok_or(Fault::Damaged))
    }

    /// Asks the newest readable manifest instead of the description.
    pub(crate) async fn of_manifests(
        context: &Context,
        ids: Vec<BackupId>,
    ) -> Result<Option<Self>, ArchiveError> {
        for id in ids.into_iter().rev() {
            match Manifest::read(context, id, Copies::AsNeeded).await {
                Err(error) if error.kind() == ErrorKind::Damaged => {}
                manifest => return Ok(Some(manifest?.identity())),
            }
        }
        Ok(None)
    }

    pub(crate) async fn write(self, context: &Context) -> Result<(), ArchiveError> {
        let (mut message, master) = (self.to_message(), &context.keys.master);
        if master.position() > 0 {
            let sealed = master.seal_predecessors(context.entropy.as_ref());
            message.earlier_keys = sealed.map_err(|why| ArchiveError::invalid("backup", why))?;
            message.key_check = master.check_value().into();
        }
        let file = context.seal(DESCRIPTION, &message.encode_to_vec())?;
        context.files.write(DESCRIPTION, file).await
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct ManifestMessage {
    #[prost(message, optional, tag = "1")]
    identity: Option<IdentityMessage>,
    #[prost(uint64, tag = "2")]
    time_ms: u64,
    #[prost(uint32, tag = "3")]
    feature_level: u32,
    #[prost(bytes = "vec", tag = "4")]
    predecessor: Vec<u8>,
    #[prost(message, optional, tag = "5")]
    counts: Option<Counts>,
    #[prost(bytes = "vec", repeated, tag = "6")]
    lists: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = "7")]
    gaps: Vec<Vec<u8>>,
}

#[derive(Debug)]
pub(crate) struct Manifest {
    pub(crate) info: BackupInfo,
    pub(crate) target: TargetId,
    pub(crate) lists: Vec<PieceId>,
    /// The first gaps. Readers look for the other gaps in vain.
    pub(crate) gaps: BTreeSet<ChunkId>,
}

impl Manifest {
    pub(crate) fn identity(&self) -> Identity {
        Identity {
            target: self.target,
            history: self.info.history,
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut predecessor = Vec::new();
        if let Some(id) = self.info.predecessor {
            id.write(&mut predecessor);
        }
        let message = ManifestMessage {
            identity: Some(self.identity().to_message()),
            time_ms: self.info.time_ms,
            feature_level: self.info.feature_level,
            predecessor,
            counts: Some(self.info.counts),
            lists: self.lists.iter().map(|id| id.0.into()).collect(),
            gaps: self.gaps.iter().map(|id| id.to_bytes().into()).collect(),
        };
        message.encode_to_vec()
    }

    fn decode(id: BackupId, content: &[u8]) -> Option<Self> {
        let message = ManifestMessage::decode(content).ok()?;
        let Identity { target, history } = Identity::from_message(message.identity?)?;
        let lists = message.lists.into_iter();
        let gaps = message.gaps.iter().map(|id| ChunkId::from_bytes(id));
        Some(Self {
            info: BackupInfo {
                id,
                predecessor: BackupId::read(&mut message.predecessor.as_slice()),
                history,
                time_ms: message.time_ms,
                feature_level: message.feature_level,
                counts: message.counts?,
            },
            target,
            lists: lists
                .map(|id| id.try_into().ok().map(PieceId))
                .collect::<Option<_>>()?,
            gaps: gaps.collect::<Option<_>>()?,
        })
    }

    pub(crate) async fn read(
        context: &Context,
        id: BackupId,
        copies: Copies,
    ) -> Result<Self, ArchiveError> {
        let content = context.read_copies(&id.manifest(), copies).await?;
        Self::decode(id, &content).ok_or_else(|| context.damage(&id.manifest(), "it is malformed"))
    }
}

/// The backups of a target from the oldest to the newest, by the names of their manifests.
pub(crate) async fn backup_ids(context: &Context) -> Result<Vec<BackupId>, ArchiveError> {
    let files = context.list(BACKUPS).all().await?;
    let ids = files
        .iter()
        .filter_map(|file| BackupId::of_manifest(&file.name));
    Ok(ids.collect::<BTreeSet<_>>().into_iter().collect())
}

/// Writes the second copy of each manifest that has only one. A prune of another copy of the store may be deleting that
/// manifest, so `run` must have its marker, and a copy must not outlive its source.
pub(crate) async fn restore_copies(context: &Context, run: BackupId) -> Result<(), ArchiveError> {
    let files = context.list(BACKUPS).all().await?;
    let present: BTreeSet<String> = files.into_iter().map(|file| file.name).collect();
    for name in &present {
        let Some(id) = BackupId::of_manifest(name) else {
            continue;
        };
        for copy in names::copies(&id.manifest()) {
            if !present.contains(&copy)
                && let Ok(content) = context.read_sealed(name).await?
            {
                markers::check_running(context, run).await?;
                context
                    .files
                    .write(&copy, context.seal(&copy, &content)?)
                    .await?;
                let files = context.list(BACKUPS).all().await?;
                if files.iter().all(|file| file.name != *name) {
                    context.files.remove(&copy).await?;
                }
            }
        }
    }
    Ok(())
}
