//! Merges the index files of many runs, so that lookups stay quick in a target that is never pruned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::writer::IndexWriter;
use super::{Index, Span, visit};
use crate::entry::Entry;
use crate::inventory::Inventory;
use crate::names::{FileId, FileKind};
use crate::run::Run;
use crate::{ArchiveError, BackupId, locks};

/// Selects the smallest runs if there are too many, and further runs while they are no larger than the selection. So an
/// entry is rewritten only a few times.
fn select(files: impl Iterator<Item = FileId>, runs_max: usize) -> BTreeSet<BackupId> {
    let mut lens = BTreeMap::<BackupId, u64>::new();
    for file in files {
        *lens.entry(file.run).or_default() += u64::from(file.len);
    }
    if lens.len() <= runs_max {
        return BTreeSet::new();
    }
    let required = lens.len() - runs_max / 2;
    let ascending: BTreeSet<_> = lens.into_iter().map(|(run, len)| (len, run)).collect();
    let (mut selected, mut sum) = (BTreeSet::new(), 0);
    for (len, run) in ascending {
        if selected.len() >= required && len > sum {
            break;
        }
        selected.insert(run);
        sum += len;
    }
    selected
}

impl Index {
    /// Compacts the index if that is due.
    pub(crate) async fn compact(
        mut self,
        run: &Arc<Run>,
        inventory: &Inventory,
    ) -> Result<(), ArchiveError> {
        let context = Arc::clone(&self.context);
        let runs = select(self.files(), context.tuning.index_runs);
        // Without the permission to delete, each compaction would only add files.
        if runs.is_empty()
            || !context.can_delete().await
            || !locks::may_rewrite_index(&context, Some(run.id)).await?
        {
            return Ok(());
        }
        self.files.retain(|(file, _)| runs.contains(&file.run));
        let (mut writer, mut after) = (IndexWriter::new(run), None);
        loop {
            let mut entries = self.entries_after(after.as_ref()).await?;
            let Some(last) = entries.last() else {
                break;
            };
            after = Some(last.clone());
            entries.retain(|entry| inventory.present.contains(entry.location.pack));
            writer.extend(entries).await?;
        }
        writer.flush().await?;
        let merged = self.files().filter(|file| !self.damaged.contains(file));
        let merged: Vec<String> = merged.map(|file| file.name(FileKind::Index)).collect();
        context.remove_all(merged).await.map(drop)
    }

    /// Returns the next entries of all files in order.
    async fn entries_after(&mut self, after: Option<&Entry>) -> Result<Vec<Entry>, ArchiveError> {
        let limit = self.context.tuning.long_window;
        let mut entries = BTreeSet::<Entry>::new();
        for (file, span) in self.files.clone() {
            let end = entries.last().filter(|_| entries.len() >= limit);
            let end = end.map(|entry| entry.chunk);
            let overlaps = |span: Span| {
                after.is_none_or(|after| after.chunk <= span.last)
                    && end.is_none_or(|end| span.first <= end)
            };
            if !overlaps(span) {
                continue;
            }
            let see = |entry: Entry| {
                if after.is_none_or(|after| *after < entry) {
                    entries.insert(entry);
                }
                if entries.len() > limit {
                    entries.pop_last();
                }
            };
            let fault = visit(&self.context, file, overlaps, see).await?;
            self.record(file, fault);
        }
        Ok(entries.into_iter().collect())
    }
}
