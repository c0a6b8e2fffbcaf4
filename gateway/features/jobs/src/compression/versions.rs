//! Compresses the chunks of some versions: short versions side by side, and the chunks of a long version side by side
//! over several steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cairn_data::ReadError;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::compression::PlainChunks;
use cairn_data::window::Task;
use cairn_model::{DomainId, limits};
use cairn_objects::{S3Error, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeEvent;
use cairn_wire::metadata::find_version::Which;
use serde::{Deserialize, Serialize};

use super::buckets::{BucketState, CompressedBytes};
use crate::rewriter::{self, ChunkRewriter, DueChunk, RewriteError};
use crate::{Failure, Repetition, Tally, Work};

/// A version up to this length is short: one query finds its chunks, unless they are very small.
const SHORT_LEN: u64 = limits::CHUNK_LEN_DEFAULT;
/// A batch may read this many bytes under any rate limit, so that small versions share their waits for the disks.
const BATCH_LEN_MIN: u64 = 8 * limits::MIB;

/// A version that may have plain chunks.
#[derive(Clone, Debug)]
pub(super) struct DueVersion {
    bucket: u64,
    bucket_name: String,
    key: Bytes,
    version: Bytes,
    is_versioned: bool,
    length: u64,
}

/// How far a long version is done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VersionOffset {
    /// In hexadecimal.
    version: String,
    offset: u64,
}

/// What became of some consecutive chunks of a version.
#[derive(Default)]
struct Outcome {
    done: CompressedBytes,
    /// The length of the new shards.
    shard_bytes: u64,
    /// Where the chunks after them begin.
    next: Option<u64>,
    /// Why they have to be tried again.
    trouble: Option<S3Error>,
}

impl Outcome {
    /// Counts the compressed chunks, and their version if they are its last chunks.
    fn note_finished(&self, work: &Work<'_>) {
        let bytes = self.done.bytes_before;
        work.note_finished(&Tally::processed(0, bytes), Repetition::Omits);
        let is_complete = self.next.is_none() && self.trouble.is_none();
        if bytes > 0 && is_complete && self.done.unreadable_chunks == 0 {
            work.note_finished(&Tally::processed(1, 0), Repetition::CountsAgain);
        }
    }
}

impl DueVersion {
    pub(super) fn of_change(change: &wire::ChangeRecord) -> Option<Self> {
        let is_new = matches!(
            change.event(),
            ChangeEvent::ObjectPut
                | ChangeEvent::ObjectPosted
                | ChangeEvent::ObjectCopied
                | ChangeEvent::UploadCompleted
        );
        (is_new && change.length > limits::INLINE_LEN_MAX).then(|| Self {
            bucket: change.bucket,
            bucket_name: change.bucket_name.clone(),
            key: change.key.clone(),
            version: change.version.clone(),
            is_versioned: change.versioned,
            length: change.length,
        })
    }

    pub(super) fn of_listed(bucket: &BucketState, listed: &wire::ListedVersion) -> Option<Self> {
        (listed.length > limits::INLINE_LEN_MAX).then(|| Self {
            bucket: bucket.id,
            bucket_name: bucket.name.clone(),
            key: listed.key.clone(),
            version: listed.version.clone(),
            is_versioned: listed.versioned,
            length: listed.length,
        })
    }

    /// Returns a task that compresses about `length` bytes from `offset` on.
    fn task(&self, work: &Work<'_>, offset: u64, length: u64) -> Task<Outcome> {
        let (due, shared) = (self.clone(), Arc::clone(work.shared));
        let load = rewriter::compression_load(self.length.min(SHORT_LEN));
        Task::new(load, async move {
            let (work, mut outcome) = (shared.work(), Outcome::default());
            let tried = due
                .try_to_compress(&work, offset, length, &mut outcome)
                .await;
            outcome.trouble = tried.err();
            outcome.note_finished(&work);
            outcome
        })
    }

    async fn try_to_compress(
        &self,
        work: &Work<'_>,
        offset: u64,
        length: u64,
        outcome: &mut Outcome,
    ) -> Result<(), S3Error> {
        let (service, path) = (work.service, &work.service.path);
        let session = service.enter().await?;
        let version = self.is_versioned.then(|| self.version.clone());
        let query = wire::FindVersion {
            bucket: self.bucket_name.clone(),
            key: self.key.clone(),
            which: Some(Which::Version(version.unwrap_or_default())),
            ..wire::FindVersion::default()
        };
        let found = path.metadata.find_version(query).await?;
        // What has replaced this version has a later change of its own.
        let object = found.object.filter(|object| object.version == self.version);
        let Some((bucket, object)) = found.bucket.zip(object) else {
            return Ok(());
        };
        let view = path.views.get().await?;
        // A chunk can occur more than once in a version.
        let mut chunks = BTreeMap::new();
        let mut next = Some(offset);
        while let Some(from) = next
            && from - offset < length
        {
            let page = PlainChunks::after(path, DomainId(bucket.domain), &object, from).await?;
            for stored in &page.rows {
                let row =
                    ChunkRow::read(stored).ok_or_else(|| S3Error::from(ReadError::Unavailable))?;
                let class = view.pools.leading_class(stored);
                chunks.insert(stored.sha256.clone(), DueChunk::new(&view, row, class));
            }
            next = page.next;
        }
        let chunks: Vec<DueChunk> = chunks.into_values().collect();
        let mut failure = None;
        for result in rewriter::compress(work, &session, &chunks).await {
            match result {
                Ok(Some(compressed)) => {
                    outcome.done.bytes_before += compressed.length;
                    outcome.done.bytes_after += compressed.stored_len;
                    outcome.shard_bytes += compressed.shard_bytes;
                }
                Ok(None) => {}
                // With a disk away, the chunk may be readable later.
                Err(RewriteError::Lost) if path.nodes.missing().is_empty() => {
                    outcome.done.unreadable_chunks += 1;
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        match failure {
            None => outcome.next = next,
            Some(RewriteError::Changed) => {
                path.views.newer_than(Some(&view)).await?;
                outcome.next = Some(offset);
            }
            Some(error @ (RewriteError::Lost | RewriteError::Failed(_))) => {
                return Err(error.into());
            }
        }
        Ok(())
    }

    fn unreadable(&self) -> Failure {
        Failure {
            bucket: self.bucket_name.clone(),
            key: String::from_utf8_lossy(&self.key).into_owned(),
            version_id: Some(VersionId::of_row(self.is_versioned, &self.version).to_string()),
            error: S3Error::from(ReadError::Unavailable),
        }
    }
}

/// Compresses versions during one step, and counts what it has done.
pub(super) struct VersionCompressor<'a> {
    work: &'a Work<'a>,
    rewriter: ChunkRewriter<'a>,
    /// By the id of the bucket.
    pub(super) done: BTreeMap<u64, CompressedBytes>,
    pub(super) tally: Tally,
}

impl<'a> VersionCompressor<'a> {
    pub(super) async fn new(work: &'a Work<'a>) -> Result<Self, S3Error> {
        Ok(Self {
            work,
            rewriter: ChunkRewriter::with_leftover(work).await?,
            done: BTreeMap::new(),
            tally: Tally::default(),
        })
    }

    /// Works on the entries of a page until the step is over, and returns how many of them are complete. `begun` has the
    /// place in the next one.
    pub(super) async fn compress(
        &mut self,
        page: &[Option<DueVersion>],
        begun: &mut VersionOffset,
    ) -> Result<usize, S3Error> {
        let work = self.work;
        let mut complete = 0;
        loop {
            if page.iter().skip(complete).all(Option::is_none) {
                return Ok(page.len());
            }
            let Some(budget) = self.rewriter.admit().await else {
                return Ok(complete);
            };
            let most = work.window.chunks_at_once() as u64 * limits::CHUNK_LEN_DEFAULT;
            let length = budget.clamp(BATCH_LEN_MIN, most);
            let batch = next_batch(page, complete, length);
            let before = std::mem::take(begun);
            let task = |(_, due): &(usize, DueVersion)| {
                let is_begun = before.version == hex::encode(&due.version);
                due.task(work, if is_begun { before.offset } else { 0 }, length)
            };
            let outcomes = work
                .window
                .run(&batch, work.admission(), task, |one| one.trouble.is_some());
            let outcomes = outcomes.await;
            if let Some((last, _)) = batch.iter().take(outcomes.len()).next_back() {
                complete = last + 1;
            }
            let mut trouble = None;
            for ((at, due), outcome) in batch.into_iter().zip(outcomes) {
                if let Some(offset) = outcome.next.filter(|_| at < complete) {
                    complete = at;
                    let version = hex::encode(&due.version);
                    *begun = VersionOffset { version, offset };
                }
                self.rewriter.spend(outcome.shard_bytes);
                self.count(&due, outcome.done, at < complete);
                trouble = trouble.or(outcome.trouble);
            }
            if let Some(error) = trouble {
                return Err(error);
            }
            if !self.rewriter.goes_on().await {
                return Ok(complete);
            }
        }
    }

    fn count(&mut self, due: &DueVersion, done: CompressedBytes, is_complete: bool) {
        self.done.entry(due.bucket).or_default().add(done);
        self.tally.bytes += done.bytes_before;
        if done.unreadable_chunks > 0 {
            // The report of the job ends with its next rest, which may be seconds away.
            let failure = due.unreadable();
            tracing::error!(bucket = failure.bucket, key = ?failure.key, version = failure.version_id, "a version cannot be read, and is not compressed");
            self.tally.failures.push(failure);
        } else if is_complete {
            self.tally.objects += 1;
        }
    }
}

/// Chooses one long version, or short versions until they have `length` bytes. Each comes with its place in the page.
fn next_batch(page: &[Option<DueVersion>], from: usize, length: u64) -> Vec<(usize, DueVersion)> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    let rest = page.iter().enumerate().skip(from);
    for (at, due) in rest.filter_map(|(at, due)| Some((at, due.as_ref()?))) {
        let is_long = due.length > SHORT_LEN;
        if batch.is_empty() || !is_long {
            batch.push((at, due.clone()));
        }
        bytes += due.length;
        if is_long || bytes >= length {
            break;
        }
    }
    batch
}
