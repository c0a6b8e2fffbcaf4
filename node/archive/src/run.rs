//! One run of a backup or a prune, which names its files, counts their bytes and limits their rate.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_world::lock;
use cairn_world::token_bucket::{TokenBucket, TokenRate};

use crate::container::ContainerWriter;
use crate::context::Context;
use crate::names::FileKind;
use crate::{ArchiveError, BackupId};

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) context: Arc<Context>,
    pub(crate) id: BackupId,
    sequence: AtomicU32,
    written: AtomicU64,
    pub(crate) rate: Mutex<Option<u64>>,
    bucket: Mutex<TokenBucket>,
}

impl Run {
    /// A resumed backup is a new run too, so no key of a file is used again.
    pub(crate) fn new(
        context: &Arc<Context>,
        newest: Option<BackupId>,
        rate: Option<u64>,
    ) -> Arc<Self> {
        let id = BackupId {
            number: newest.map_or(1, |newest| newest.number.saturating_add(1)),
            random: context.entropy.next_u64(),
        };
        Arc::new(Self {
            context: Arc::clone(context),
            id,
            sequence: AtomicU32::new(0),
            written: AtomicU64::new(0),
            rate: Mutex::new(rate),
            bucket: Mutex::default(),
        })
    }

    /// Begins a pack or an index file, which will have about `len` bytes.
    pub(crate) fn container(
        &self,
        kind: FileKind,
        len: usize,
    ) -> Result<ContainerWriter, ArchiveError> {
        let next = |sequence: u32| sequence.checked_add(1);
        let sequence = (self.sequence).try_update(Ordering::Relaxed, Ordering::Relaxed, next);
        let sequence =
            sequence.map_err(|_| ArchiveError::invalid("backup", "it has too many files"))?;
        ContainerWriter::new(&self.context, kind, self.id, sequence, len)
    }

    pub(crate) async fn write(&self, name: &str, bytes: Bytes) -> Result<(), ArchiveError> {
        let len = bytes.len() as u64;
        self.context.files.write(name, bytes).await?;
        self.written.fetch_add(len, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Waits until the rate limit allows these bytes.
    pub(crate) async fn pace(&self, bytes: usize) {
        let Some(per_second) = *lock(&self.rate) else {
            return;
        };
        let rate = TokenRate {
            per_second,
            gateways: 1,
            burst: Duration::from_millis(250),
        };
        let clock = &self.context.clock;
        let wait = lock(&self.bucket).take(bytes as u64, clock.monotonic(), rate);
        if !wait.is_zero() {
            clock.sleep(wait).await;
        }
    }
}
