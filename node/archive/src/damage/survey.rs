//! The one rule for damage: a backup is damaged if something that it needs is missing, or is only in suspect files and
//! cannot be read from them now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::context::{Context, Copies, Suspects};
use crate::error::unless_damaged;
use crate::fetcher::{Check, Fetched, Fetcher};
use crate::inventory::Inventory;
use crate::manifest::Manifest;
use crate::names::PieceId;
use crate::row_reader::read_list;
use crate::sample::Sample;
use crate::tasks::Each;
use crate::union::ChunkUnion;
use crate::{ArchiveError, BackupId, ErrorKind, Fault, locks, tuning};

#[derive(Default)]
pub(super) struct Survey {
    pub(super) damaged: BTreeSet<BackupId>,
    /// The damaged backups of which it is unknown which chunks they need.
    pub(super) unreadable: BTreeSet<BackupId>,
    pub(super) inventory: Inventory,
    /// The backups that a prune may have deleted, together with any of their pieces.
    covered: BTreeSet<BackupId>,
    /// Whether each piece that was read has an intact copy.
    pieces: BTreeMap<[u8; 16], bool>,
}

impl Survey {
    pub(super) async fn take(
        context: &Arc<Context>,
        ids: &[BackupId],
        suspects: &Suspects,
        sample: Option<&Sample<'_>>,
    ) -> Result<Self, ArchiveError> {
        let (mut survey, mut manifests) = (Self::default(), Vec::new());
        survey.covered = locks::covered_backups(context).await?;
        for id in ids {
            match unless_damaged(Manifest::read(context, *id, Copies::Both).await)? {
                Some(manifest) if manifest.target != context.id => {
                    survey.damaged.extend(survey.covered.get(id))
                }
                Some(manifest) => manifests.push(Arc::new(manifest)),
                None => drop(survey.unreadable.insert(*id)),
            }
        }
        if sample.is_some() || !suspects.stems.is_empty() || !survey.covered.is_empty() {
            for manifest in &manifests {
                survey.rows(context, manifest, suspects, sample).await?;
            }
        }
        survey.chunks(context, &manifests, suspects, sample).await?;
        survey.damaged.extend(&survey.unreadable);
        Ok(survey)
    }

    async fn rows(
        &mut self,
        context: &Arc<Context>,
        manifest: &Manifest,
        suspects: &Suspects,
        sample: Option<&Sample<'_>>,
    ) -> Result<(), ArchiveError> {
        let (id, stems) = (manifest.info.id, &suspects.stems);
        for list in &manifest.lists {
            let read = read_list(context, *list, Copies::Both).await;
            let Some(pieces) = unless_damaged(read)? else {
                self.unreadable.insert(id);
                continue;
            };
            // While a list was unreadable, a prune may have deleted its pieces.
            let is_suspect = self.covered.contains(&id)
                || stems.contains(&id.manifest())
                || stems.contains(&list.stem());
            let mut unread: Vec<PieceId> = pieces.iter().map(|(_, piece)| *piece).collect();
            unread.retain(|piece| {
                let is_sampled = sample.is_some_and(|sample| sample.has(&piece.0));
                !self.pieces.contains_key(&piece.0)
                    && (is_suspect || is_sampled || stems.contains(&piece.stem()))
            });
            let context = Arc::clone(context);
            let mut reads = Each::new(unread, tuning::PIECES, move |piece: PieceId| {
                let context = Arc::clone(&context);
                async move {
                    let read = context.read_copies(&piece.stem(), Copies::Both).await;
                    Ok((piece, unless_damaged(read)?.map(|content| content.len())))
                }
            });
            while let Some((piece, len)) = reads.next().await? {
                self.pieces.insert(piece.0, len.is_some());
                sample.inspect(|sample| sample.count(len.unwrap_or(0)));
            }
            let is_lost = |(_, piece): &(u8, PieceId)| self.pieces.get(&piece.0) == Some(&false);
            if pieces.iter().any(is_lost) {
                self.damaged.insert(id);
            }
        }
        Ok(())
    }

    async fn chunks(
        &mut self,
        context: &Arc<Context>,
        manifests: &[Arc<Manifest>],
        suspects: &Suspects,
        sample: Option<&Sample<'_>>,
    ) -> Result<(), ArchiveError> {
        let mut union = ChunkUnion::load(context, manifests).await?;
        let mut fetcher = Fetcher::new(context, Check::Hash);
        let mut losses = BTreeMap::<usize, u64>::new();
        while let Some(mut all) = union.next().await? {
            all.retain(|located| {
                let mut places = located.places.iter();
                places.all(|place| suspects.packs.contains(place.pack))
                    || sample.is_some_and(|sample| sample.has(&located.sought.chunk.sha256.0))
            });
            let mut lost = fetcher.add(all);
            while let Some(Fetched { located, stored }) = fetcher.next().await? {
                match stored {
                    Ok(stored) => sample.iter().for_each(|one| one.count(stored.bytes.len())),
                    Err((_, Fault::Damaged)) => lost.push(located),
                    Err((_, Fault::Missing)) => {
                        let why = "packs were removed while they were being read";
                        return Err(context.error(ErrorKind::Changed, why));
                    }
                }
            }
            for at in lost.into_iter().flat_map(|one| one.sought.with).flatten() {
                *losses.entry(at).or_default() += 1;
            }
        }
        for (at, manifest) in manifests.iter().enumerate() {
            // The gaps that the manifest does not list look like losses.
            let lacking = losses.get(&at).unwrap_or(&0) + manifest.gaps.len() as u64;
            if lacking > manifest.info.counts.gaps {
                self.damaged.insert(manifest.info.id);
            }
        }
        self.unreadable.extend(union.unreadable);
        self.inventory = union.locator.inventory;
        Ok(())
    }
}
