//! Gives chunks the coding of the storage class of their object.
//!
//! ```text
//!   copy, transition ──> a version that waits ──> its chunks with another coding ──> written again ──> RecodeChunk
//! ```

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::ReadError;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::recoding::Chunks;
use cairn_data::view::View;
use cairn_model::{DomainId, limits};
use cairn_objects::{S3Error, Timestamp, VersionId};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{AfterRest, Failure, Kind, Repetition, Step, Tally, Work};
use crate::rewriter::{ChunkRewriter, DueChunk, RewriteError, Transition, assign_classes};

/// How long the job rests when no version waits, in milliseconds.
const REST_MS: u64 = 60_000;
/// The same if no storage class has a coding of its own, so that no version can wait.
const LONG_REST_MS: u64 = 600_000;

/// The coding of chunks, a permanent job.
#[derive(Debug)]
pub(super) struct Recoding;

/// The place in the version that is being processed.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Cursor {
    /// The version, in hexadecimal.
    version: String,
    /// Where its next chunk begins.
    offset: u64,
}

#[boxed]
impl Kind for Recoding {
    fn name(&self) -> &'static str {
        "recoding"
    }

    fn is_maintenance(&self) -> bool {
        true
    }

    fn is_permanent(&self) -> bool {
        true
    }

    fn share(&self) -> u32 {
        25
    }

    fn waits_for_clock(&self) -> bool {
        false
    }

    fn keeps_counts_when_dropped(&self) -> bool {
        true
    }

    async fn after_rest(&self, service: &Service, _cursor: &Value) -> Result<AfterRest, S3Error> {
        let waiting = service
            .path
            .metadata
            .recodings(wire::ListRecodings { limit: 1 })
            .await?
            .recodings;
        Ok(AfterRest::work_or_wait(!waiting.is_empty(), REST_MS))
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let service = work.service;
        // A cursor of another release is ignored: the version begins again.
        let mut cursor: Cursor = work.cursor().ok().flatten().unwrap_or_default();
        let mut tally = Tally::default();
        loop {
            let query = wire::ListRecodings {
                limit: limits::RECODINGS_PER_ANSWER,
            };
            let waiting = service.path.metadata.recodings(query).await?.recodings;
            // An older view could lack the coding for which a version waits.
            let views = &service.path.views;
            let view = views.get().await?;
            let view = views.newer_than(Some(&view)).await?;
            if waiting.is_empty() {
                let rest = if view.has_codings() {
                    REST_MS
                } else {
                    LONG_REST_MS
                };
                let until = service.clock.wall() + rest;
                return Step::rest(&cursor, Timestamp::from_millis(until), tally);
            }
            let rewriter = ChunkRewriter::with_leftover(work).await?;
            for version in &waiting {
                if !recode(work, &rewriter, &view, version, &mut cursor, &mut tally).await? {
                    return Step::onward(&cursor, tally);
                }
            }
        }
    }
}

/// Processes a version from the cursor on. Returns `false` if the step is over.
async fn recode(
    work: &Work<'_>,
    rewriter: &ChunkRewriter<'_>,
    view: &View,
    version: &wire::Recoding,
    cursor: &mut Cursor,
    tally: &mut Tally,
) -> Result<bool, S3Error> {
    let (service, id) = (work.service, hex::encode(&version.version));
    if cursor.version != id {
        *cursor = Cursor {
            version: id,
            offset: 0,
        };
    }
    let mut next = version.object.as_ref().map(|_| cursor.offset);
    'chunks: while let (Some(offset), Some(object)) = (next, &version.object) {
        cursor.offset = offset;
        let class = object.attributes.as_ref();
        let class = class.map_or("", |attributes| &attributes.storage_class);
        let wanted = view.placement(class);
        let session = service.enter().await?;
        let domain = DomainId(version.domain);
        let page = Chunks::after(&service.path, domain, object, offset, wanted).await?;
        next = page.next;
        keep_coding(service, view, version, class, &page.rows).await?;
        let mut rest = page.others.as_slice();
        while !rest.is_empty() {
            let Some(budget) = rewriter.admit().await else {
                return Ok(false);
            };
            let batch = leading_chunks(view, rest, class, budget);
            match rewriter.transition(&session, version, &batch).await {
                Ok(Transition::Written(count)) => {
                    if let Some((end, _)) = rest.iter().take(count).next_back() {
                        cursor.offset = *end;
                    }
                    rest = rest.get(count..).unwrap_or_default();
                }
                Ok(Transition::VersionDeleted) => break 'chunks,
                Err(RewriteError::Lost) => {
                    tally.failures.push(lost(version));
                    break 'chunks;
                }
                Err(error @ (RewriteError::Changed | RewriteError::Failed(_))) => {
                    return Err(error.into());
                }
            }
            if rewriter.is_far_ahead() {
                // The pause outlasts the step, and the next step reads the remaining rows again.
                drop(session);
                rewriter.goes_on().await;
                return Ok(false);
            }
            if !rewriter.goes_on().await {
                return Ok(false);
            }
        }
    }
    finish(work, version, tally).await?;
    Ok(rewriter.goes_on().await)
}

/// Removes a version from those that wait, and counts it.
async fn finish(
    work: &Work<'_>,
    version: &wire::Recoding,
    tally: &mut Tally,
) -> Result<(), S3Error> {
    let done = Command::RecodeChunk(wire::RecodeChunk {
        bucket: version.bucket,
        key: version.key.clone(),
        version: version.version.clone(),
        chunk: None,
        from: Bytes::new(),
    });
    work.service.enter().await?.propose(done).await?;
    let length = version.object.as_ref().map_or(0, |object| object.length);
    tally.objects += 1;
    tally.bytes += length;
    work.note_finished(&Tally::processed(1, length), Repetition::Omits);
    Ok(())
}

/// Selects the leading chunks, until their shards have `budget` bytes.
fn leading_chunks(
    view: &View,
    rows: &[(u64, ChunkRow)],
    class: &str,
    budget: u64,
) -> Vec<DueChunk> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    for (_, row) in rows {
        let chunk = DueChunk::new(view, row.clone(), class);
        bytes += chunk.shard_bytes();
        batch.push(chunk);
        if bytes >= budget {
            break;
        }
    }
    batch
}

/// Lists the class of a version in chunks that are due for another class, so that they get no weaker coding.
async fn keep_coding(
    service: &Service,
    view: &View,
    version: &wire::Recoding,
    class: &str,
    rows: &[wire::Chunk],
) -> Result<(), S3Error> {
    let would_leave = |row: &&wire::Chunk| row.is_due && !view.pools.is_used_by(row, class);
    let leaving = rows.iter().filter(would_leave);
    let sha256: Vec<Bytes> = leaving.map(|row| row.sha256.clone()).collect();
    if sha256.is_empty() {
        return Ok(());
    }
    let chunks = wire::VersionChunks {
        key: version.key.clone(),
        version: version.version.clone(),
        sha256,
    };
    let command = wire::AssignClasses {
        bucket: version.bucket,
        versions: vec![chunks],
        ..wire::AssignClasses::default()
    };
    assign_classes(service, command).await
}

/// Describes a version of which a chunk cannot be read. It keeps its coding until it is copied again.
fn lost(version: &wire::Recoding) -> Failure {
    Failure {
        bucket: version.bucket_name.clone(),
        key: String::from_utf8_lossy(&version.key).into_owned(),
        version_id: Some(VersionId::of_row(true, &version.version).to_string()),
        error: S3Error::from(ReadError::Unavailable),
    }
}
