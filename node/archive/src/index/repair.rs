//! Indexes the packs that a lost index file or a killed run has left without entries, so that they are not sent again.

use std::sync::Arc;

use super::writer::IndexWriter;
use super::{Index, visit};
use crate::container::ContainerReader;
use crate::entry::Entry;
use crate::files::ids_among;
use crate::names::{FileId, FileKind};
use crate::pack_set::PackSet;
use crate::run::Run;
use crate::tasks::Each;
use crate::{ArchiveError, tuning};

impl Index {
    /// The packs that some entry names.
    async fn packs(&self) -> Result<PackSet, ArchiveError> {
        let (context, files) = (Arc::clone(&self.context), self.files().collect());
        let mut reads = Each::new(files, tuning::INDEX_READS, move |file: FileId| {
            let context = Arc::clone(&context);
            async move {
                let mut packs = PackSet::default();
                let see = |entry: Entry| packs.insert(entry.location.pack);
                visit(&context, file, |_| true, see).await?;
                Ok(packs)
            }
        });
        let mut all = PackSet::default();
        while let Some(packs) = reads.next().await? {
            all.add_all(&packs);
        }
        Ok(all)
    }

    /// Adds the tables of those `packs` that no entry names, and returns the result.
    pub(crate) async fn repair(
        self,
        run: &Arc<Run>,
        packs: &PackSet,
    ) -> Result<Self, ArchiveError> {
        let indexed = self.packs().await?;
        if packs.is_within(&indexed) {
            return Ok(self);
        }
        let mut writer = IndexWriter::new(run);
        let mut listing = self.context.list(FileKind::Pack.folder());
        while let Some(page) = listing.next().await? {
            let mut unindexed = ids_among(&page, FileKind::Pack);
            unindexed.retain(|pack| packs.contains(*pack) && !indexed.contains(*pack));
            unindexed.sort_unstable();
            let context = Arc::clone(&self.context);
            let mut tables = Each::new(unindexed, tuning::REQUESTS, move |pack: FileId| {
                let context = Arc::clone(&context);
                async move {
                    let reader = ContainerReader::new(&context, FileKind::Pack, pack)?;
                    let table = reader.trailer().await?.unwrap_or_default();
                    Ok(Entry::of_table(pack, &table).collect::<Vec<_>>())
                }
            });
            while let Some(entries) = tables.next().await? {
                writer.extend(entries).await?;
            }
        }
        writer.flush().await?;
        Self::load(&self.context).await
    }
}
