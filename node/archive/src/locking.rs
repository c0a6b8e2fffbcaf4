//! Locks all files that a backup needs, in a bucket with Object Lock.
//!
//! The manifest is locked last, so its lock vouches for the other files. Locks end at fixed steps, and within a step only
//! the files that the previous backup did not need cost a request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::context::{Context, Copies};
use crate::damage::KnownDamage;
use crate::error::unless_damaged;
use crate::files::Listed;
use crate::locks::{STEPS, locked_until_ms, require};
use crate::manifest::Manifest;
use crate::names::{BACKUPS, DESCRIPTION, FileId, FileKind, PieceId, ROWS};
use crate::pack_set::PackSet;
use crate::row_reader::read_list;
use crate::tasks::Each;
use crate::union::ChunkUnion;
use crate::{ArchiveError, BackupId, tuning};

type Progress<'a> = &'a (dyn Fn() + Send + Sync);

/// The first step after the period. Stores keep whole seconds.
fn end_ms(now_ms: u64, period: Duration) -> u64 {
    let step = (period.as_secs() / STEPS).max(1);
    let end = now_ms.div_ceil(1_000).saturating_add(period.as_secs());
    end.div_ceil(step)
        .saturating_mul(step)
        .saturating_mul(1_000)
}

/// The files that a restore of one backup reads.
#[derive(Default)]
struct NeededFiles {
    backup: Option<BackupId>,
    pieces: BTreeSet<[u8; 16]>,
    index: BTreeSet<FileId>,
    packs: PackSet,
}

impl NeededFiles {
    /// Of several copies of a chunk, the newest one counts that is not in a suspect pack.
    async fn of(
        context: &Arc<Context>,
        id: BackupId,
        suspects: &PackSet,
        progress: Progress<'_>,
    ) -> Result<Self, ArchiveError> {
        let manifest = Arc::new(Manifest::read(context, id, Copies::AsNeeded).await?);
        let (mut pieces, mut packs, mut lost) = (BTreeSet::new(), PackSet::default(), 0);
        for list in &manifest.lists {
            let listed = read_list(context, *list, Copies::AsNeeded).await?;
            pieces.extend(listed.iter().map(|(_, piece)| piece.0).chain([list.0]));
        }
        let mut chunks = ChunkUnion::load(context, std::slice::from_ref(&manifest)).await?;
        while let Some(window) = chunks.next().await? {
            for located in window {
                let copies = located.places.iter().map(|place| place.pack);
                match copies.min_by_key(|pack| suspects.contains(*pack)) {
                    Some(pack) => packs.insert(pack),
                    None => lost += 1,
                }
            }
            progress();
        }
        if lost > manifest.info.counts.gaps || !chunks.unreadable.is_empty() {
            return Err(context.damage(
                &id.manifest(),
                "the backup cannot be locked, because it has lost files",
            ));
        }
        Ok(Self {
            backup: Some(id),
            pieces,
            index: chunks.locator.index.used,
            packs,
        })
    }

    fn contains(&self, name: &str) -> bool {
        FileId::of_name(name, FileKind::Pack).is_some_and(|pack| self.packs.contains(pack))
            || FileId::of_name(name, FileKind::Index).is_some_and(|file| self.index.contains(&file))
            || PieceId::of_name(name).is_some_and(|piece| self.pieces.contains(&piece.0))
            || BackupId::of_manifest(name).is_some_and(|id| self.backup == Some(id))
    }
}

/// If the backup before `id` is locked until the same time, returns its files and the time of its manifest. A file that a
/// prune or a repair has written since then is not locked yet.
async fn already_locked(
    context: &Arc<Context>,
    id: BackupId,
    until_ms: u64,
    progress: Progress<'_>,
) -> Result<(NeededFiles, u64), ArchiveError> {
    let mut manifests = context.list(BACKUPS).all().await?;
    manifests.retain(|file| !file.is_covered);
    let previous = manifests
        .iter()
        .filter_map(|file| Some((BackupId::of_manifest(&file.name)?, file.modified_ms)))
        .filter(|(other, _)| *other < id)
        .max_by_key(|(other, written_ms)| (*other, std::cmp::Reverse(*written_ms)));
    match previous {
        Some((previous, written_ms)) if locked_until_ms(context, previous).await? == until_ms => {
            let files = NeededFiles::of(context, previous, &PackSet::default(), progress).await;
            Ok((unless_damaged(files)?.unwrap_or_default(), written_ms))
        }
        _ => Ok((NeededFiles::default(), 0)),
    }
}

/// Returns when the locks end.
pub(crate) async fn lock(
    context: &Arc<Context>,
    id: BackupId,
    period: Duration,
    progress: Progress<'_>,
) -> Result<u64, ArchiveError> {
    let until_ms = end_ms(context.clock.wall(), period);
    // No listing has the description, so it may be covered.
    let description = Listed {
        name: DESCRIPTION.to_owned(),
        len: 0,
        modified_ms: 0,
        is_covered: true,
    };
    require(context)?.extend(&description, until_ms).await?;
    let damage = KnownDamage::load(context).await?;
    let needed = NeededFiles::of(context, id, damage.packs(), progress).await?;
    let (locked, locked_ms) = already_locked(context, id, until_ms, progress).await?;
    for folder in [
        FileKind::Pack.folder(),
        FileKind::Index.folder(),
        ROWS,
        BACKUPS,
    ] {
        let mut listing = context.list(folder);
        while let Some(mut page) = listing.next().await? {
            page.retain(|file| {
                let is_locked = file.modified_ms < locked_ms && locked.contains(&file.name);
                !is_locked && needed.contains(&file.name)
            });
            let context = Arc::clone(context);
            let mut requests = Each::new(page, tuning::REQUESTS, move |file: Listed| {
                let context = Arc::clone(&context);
                async move { require(&context)?.extend(&file, until_ms).await }
            });
            while requests.next().await?.is_some() {}
            progress();
        }
    }
    Ok(until_ms)
}
