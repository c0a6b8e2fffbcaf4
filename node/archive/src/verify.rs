//! Proves that a backup can be restored, by reading all of it, or reads a share of all backups.

use std::sync::Arc;

use cairn_boxed::boxed;

use crate::context::{Context, Copies};
use crate::damage::KnownDamage;
use crate::fetcher::Check;
use crate::locator::PackTables;
use crate::manifest::{Identity, Manifest};
use crate::sample::{Sample, Share};
use crate::{ArchiveError, Backup, BackupId, ChunkStream, ErrorKind, Fault, Loss, RowStream};

/// The result of a verification.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The chunks that are intact.
    pub chunks: u64,
    /// Their uncompressed bytes.
    pub bytes: u64,
    /// The chunks that were unreadable in the store, and that no later backup has added.
    pub gaps: u64,
    /// The chunks that the target has lost.
    pub lost_chunks: u64,
    /// The pieces of rows of which both copies are lost. A restore needs all pieces.
    pub lost_pieces: u64,
    /// The chunks that were found only in the tables of the packs.
    pub unindexed_chunks: u64,
    /// The paths or URLs of the damaged and missing files.
    pub files: Vec<(String, Fault)>,
    /// Whether there are too many such files to name them all.
    pub has_more_files: bool,
    /// Why the result could not be recorded in the target.
    pub unrecorded: Option<ArchiveError>,
}

impl Verified {
    /// Whether a restore would give the whole store.
    #[must_use]
    pub fn is_restorable(&self) -> bool {
        self.gaps == 0 && self.lost_chunks == 0 && self.lost_pieces == 0
    }

    /// Whether no file of the backup has a fault either.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        self.is_restorable() && self.unindexed_chunks == 0 && self.files.is_empty()
    }
}

impl Backup {
    /// Reads everything that the backup needs, and compares each chunk with its hash. `progress` gets the uncompressed
    /// bytes of the chunks so far. The damage is recorded in the target, if that is possible.
    ///
    /// # Errors
    /// The target cannot be read. Damage is in the result instead.
    #[boxed]
    pub async fn verify(
        &self,
        progress: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Verified, ArchiveError> {
        let backup = Self {
            context: self.context.fresh(self.context.id),
            manifest: Arc::clone(&self.manifest),
        };
        verify(&backup, progress).await
    }
}

async fn verify(
    backup: &Backup,
    progress: &(dyn Fn(u64) + Send + Sync),
) -> Result<Verified, ArchiveError> {
    let (context, mut verified) = (&backup.context, Verified::default());
    // Each read notes the faults that it meets.
    let _ = Identity::read(context).await?;
    Manifest::read(context, backup.info().id, Copies::Both).await?;
    let mut rows = RowStream::new(context, &backup.manifest.lists, Copies::Both);
    loop {
        match rows.next().await {
            Ok(Some(_)) => progress(0),
            Ok(None) => break,
            Err(error) if error.kind() == ErrorKind::Damaged => verified.lost_pieces += 1,
            Err(error) => return Err(error),
        }
    }
    let mut chunks = ChunkStream::new(backup, Check::Hash).await?;
    loop {
        let read = match chunks.next().await {
            Ok(Some(read)) => read,
            Ok(None) => break,
            Err(error) if error.kind() == ErrorKind::Damaged => {
                verified.lost_pieces = verified.lost_pieces.max(1);
                continue;
            }
            Err(error) => return Err(error),
        };
        match read.stored {
            Ok(_) => {
                verified.chunks += 1;
                verified.bytes += u64::from(read.row.length);
                progress(verified.bytes);
            }
            // The manifest lists only the first gaps.
            Err(Loss::Gap | Loss::Missing { file: None })
                if verified.gaps < backup.info().counts.gaps =>
            {
                verified.gaps += 1;
            }
            Err(_) => verified.lost_chunks += 1,
        }
    }
    verified.unindexed_chunks = chunks.recovered();
    let (mut tables, packs) = (PackTables::new(context, Arc::new([])), chunks.packs);
    while tables.next(|pack| packs.contains(pack)).await?.is_some() {}
    backup.check_exists().await?;
    let findings = context.take_findings();
    verified.files = findings.files.into_iter().collect();
    verified.has_more_files = findings.has_more;
    let recorded = if verified.lost_chunks > 0 || verified.lost_pieces > 0 {
        backup.record_damage().await
    } else {
        let update = async {
            let mut damage = KnownDamage::load(context).await?;
            // Another backup may depend on a damaged index file, if its pack has lost its table.
            if !verified.files.is_empty() || verified.unindexed_chunks > 0 {
                damage.survey(None).await?;
            }
            damage.update().await
        };
        update.await
    };
    verified.unrecorded = recorded.err();
    Ok(verified)
}

/// The result of the verification of a [`Share`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedShare {
    /// The stored bytes that were read and are intact.
    pub bytes: u64,
    /// All backups that are known to be damaged, the oldest first.
    pub damaged: Vec<BackupId>,
    /// Why the result could not be recorded in the target.
    pub unrecorded: Option<ArchiveError>,
}

pub(crate) async fn verify_share(
    context: &Arc<Context>,
    share: Share,
    progress: &(dyn Fn(u64) + Send + Sync),
) -> Result<VerifiedShare, ArchiveError> {
    let sample = Sample::new(share, progress);
    let mut damage = KnownDamage::load(context).await?;
    damage.survey(Some(&sample)).await?;
    let unrecorded = damage.store().await.err();
    Ok(VerifiedShare {
        bytes: sample.bytes.into_inner(),
        damaged: damage.backups().iter().copied().collect(),
        unrecorded,
    })
}
