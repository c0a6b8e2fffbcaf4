//! Writes index files.

use std::sync::Arc;

use bytes::Bytes;

use super::{Page, Span};
use crate::ArchiveError;
use crate::container::END_LEN;
use crate::entry::Entry;
use crate::names::{FileId, FileKind};
use crate::run::Run;
use crate::sealed::TAG_LEN;

/// Collects entries of packs that are durable. Entries that come roughly in order give files that hardly overlap.
pub(crate) struct IndexWriter {
    run: Arc<Run>,
    entries: Vec<Entry>,
    len: usize,
}

impl IndexWriter {
    pub(crate) fn new(run: &Arc<Run>) -> Self {
        Self {
            run: Arc::clone(run),
            entries: Vec::new(),
            len: 0,
        }
    }

    pub(crate) async fn extend(&mut self, entries: Vec<Entry>) -> Result<(), ArchiveError> {
        for entry in entries {
            self.len += entry.encoded_len();
            self.entries.push(entry);
            if self.len >= self.run.context.tuning.index_file_len {
                self.flush().await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn flush(&mut self) -> Result<(), ArchiveError> {
        if self.entries.is_empty() {
            return Ok(());
        }
        let (file, bytes) = self.encode()?;
        self.run.pace(bytes.len()).await;
        self.run.write(&file.name(FileKind::Index), bytes).await
    }

    fn encode(&mut self) -> Result<(FileId, Bytes), ArchiveError> {
        let (mut entries, len) = (
            std::mem::take(&mut self.entries),
            std::mem::take(&mut self.len),
        );
        entries.sort_unstable();
        let page_len = self.run.context.tuning.index_page_len;
        let capacity = len + len.div_ceil(page_len) * (TAG_LEN + Page::LEN) + END_LEN;
        let mut file = self.run.container(FileKind::Index, capacity)?;
        let (mut entries, mut trailer) = (entries.iter().peekable(), Vec::new());
        while let Some(first) = entries.peek().map(|entry| entry.chunk) {
            let (mut page, mut last) = (Vec::new(), first);
            while page.len() < page_len
                && let Some(entry) = entries.next()
            {
                entry.write(&mut page);
                last = entry.chunk;
            }
            let (span, part) = (Span { first, last }, file.push(&page)?);
            Page { span, part }.write(&mut trailer);
        }
        file.finish(&trailer)
    }
}
