//! The lost chunks that clients of this gateway have just failed to read. Other sites are asked for them first.

use std::collections::BTreeSet;
use std::sync::Mutex;

use cairn_boxed::boxed;
use cairn_model::ChunkId;
use cairn_world::lock;
use tokio::sync::Notify;

/// So many fit into one document. Further chunks wait for the regular search.
const CHUNKS_MAX: usize = 32;

/// Chunks that are lost, and belong to no local bucket.
#[derive(Debug, Default)]
pub struct WantedChunks {
    chunks: Mutex<BTreeSet<ChunkId>>,
    news: Notify,
}

impl WantedChunks {
    pub(crate) fn add(&self, chunk: ChunkId) {
        let mut chunks = lock(&self.chunks);
        if chunks.len() < CHUNKS_MAX {
            chunks.insert(chunk);
        }
        self.news.notify_one();
    }

    /// Waits until a read has met a lost chunk, and returns the chunks since the last call.
    #[boxed]
    pub async fn take(&self) -> BTreeSet<ChunkId> {
        loop {
            self.news.notified().await;
            let chunks = std::mem::take(&mut *lock(&self.chunks));
            if !chunks.is_empty() {
                return chunks;
            }
        }
    }
}
