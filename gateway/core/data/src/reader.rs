//! Reads a range of an object in order, a few stripes at a time, and checks every byte.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_digest::Crc64;
use cairn_keys::DataKey;
use cairn_model::{ChunkId, DomainId, Incarnation, limits};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::object::Place;
use cairn_world::buggify;
use crc_fast::CrcAlgorithm::Crc64Nvme;
use crc_fast::checksum;

use crate::chunk_reader::{Admission, ChunkReader, ChunkRow, StepContext};
use crate::decryption::{Decryption, EncryptedRange};
use crate::layout::{ChunkRun, Layout, Run};
use crate::readability::{Readability, ReadabilityCheck};
use crate::session::{Entered, Needs};
use crate::tuning;
use crate::{DataPath, ReadError};

const _: () = assert!(2 * tuning::READ_STRIPES <= limits::STRIPES_PER_REQUEST as u64);

const LEAVE_AT: Duration = Duration::from_secs(limits::READ_REPIN_SECS);

/// How much one step reads.
#[derive(Clone, Copy, Debug)]
enum StepLen {
    Cell,
    /// At least this many stripes.
    Stripes(u64),
}

/// The chunk that is being read.
#[derive(Debug)]
struct Open {
    reader: ChunkReader,
    /// The range that is still to be read.
    left: Range<u64>,
    /// The proof of the cell table, if the whole chunk is read and no earlier read has proven it.
    proof: Option<TableProof>,
    /// The SHA-256 so far, if the whole chunk is read for `/cas`.
    sha256: Option<cairn_digest::Sha256>,
}

/// Proves the cell table of a chunk ([`proven`](crate::proven)).
#[derive(Debug)]
struct TableProof {
    incarnation: Incarnation,
    /// The CRC-64/NVME so far.
    crc64nvme: Crc64,
}

impl TableProof {
    /// Begins a proof, unless the table is proven already.
    fn begin(path: &DataPath, row: &ChunkRow) -> Option<Self> {
        let incarnation = row.incarnation;
        (!path.proven.has(incarnation)).then(|| Self {
            incarnation,
            crc64nvme: Crc64::new(),
        })
    }
}

/// Reads a range of an object. The session must have been entered before the row of the object was read.
#[derive(Debug)]
pub struct Reader {
    path: Arc<DataPath>,
    session: Entered,
    /// The chunks and manifests that must not be deleted during the read.
    needs: Needs,
    /// The age of the session at which the read moves to a newer one.
    leave_at: Duration,
    layout: Layout,
    runs: VecDeque<Run>,
    rows: BTreeMap<ChunkId, ChunkRow>,
    open: Option<Open>,
    step: StepLen,
    admission: Admission,
    /// The key of an encrypted object.
    key: Option<DataKey>,
    /// Whether encrypted bodies are returned as they are stored.
    is_encrypted: bool,
    /// Whether other sites may be asked for a lost chunk.
    is_shared: bool,
    /// Decrypts the current body, if it is encrypted.
    decryption: Option<Decryption>,
}

impl Reader {
    /// Creates a reader of `range` of `object`. The chunks of the object belong to `domain`.
    pub fn new(
        path: &Arc<DataPath>,
        mut session: Entered,
        domain: DomainId,
        object: &wire::Object,
        range: Range<u64>,
    ) -> Self {
        session.hold(range.end.saturating_sub(range.start));
        Self {
            path: Arc::clone(path),
            session,
            needs: needs(domain, object),
            leave_at: LEAVE_AT,
            layout: Layout::new(path.pages.clone(), domain, object, range),
            runs: VecDeque::new(),
            rows: BTreeMap::new(),
            open: None,
            step: StepLen::Stripes(tuning::READ_STRIPES),
            admission: Admission::Granted,
            key: None,
            is_encrypted: false,
            is_shared: false,
            decryption: None,
        }
    }

    /// Gives the reader the key of an encrypted object.
    #[must_use]
    #[inline]
    pub fn with_key(mut self, key: Option<DataKey>) -> Self {
        self.key = key;
        self
    }

    /// Returns encrypted bodies as they are stored, so that they can be checked without the key.
    #[must_use]
    pub fn encrypted(mut self) -> Self {
        self.is_encrypted = true;
        self
    }

    /// Has other sites asked at once for a chunk that turns out to be lost, unless the bucket is local.
    #[must_use]
    #[inline]
    pub fn in_bucket(mut self, bucket: &wire::Bucket) -> Self {
        self.is_shared = !bucket.is_local;
        self
    }

    /// Sets whether the following steps may fail because the disks are busy.
    pub(crate) fn admit(&mut self, admission: Admission) {
        self.admission = admission;
    }

    /// Reads single cells from now on, to use as little memory as possible.
    pub(crate) fn in_cells(&mut self) {
        self.step = StepLen::Cell;
    }

    /// Reads single stripes from now on.
    pub(crate) fn in_short_steps(&mut self) {
        self.step = StepLen::Stripes(1);
    }

    /// Reads steps of the usual length from now on.
    pub(crate) fn in_usual_steps(&mut self) {
        self.step = StepLen::Stripes(tuning::READ_STRIPES);
    }

    /// Reads more stripes in each step from now on.
    pub(crate) fn in_long_steps(&mut self) {
        self.step = StepLen::Stripes(tuning::READ_STRIPES_FAR);
    }

    /// Adds chunk rows that came with the row of the object, so that they need not be queried.
    #[inline]
    pub fn knowing(mut self, rows: Vec<ChunkRow>) -> Self {
        for row in rows {
            self.rows.insert(row.chunk, row);
        }
        self
    }

    /// Creates a reader of `range` of one chunk, whose row was read in the session. If the range is the whole chunk,
    /// its SHA-256 is checked too.
    pub fn of_chunk(
        path: &Arc<DataPath>,
        session: Entered,
        row: ChunkRow,
        range: Range<u64>,
    ) -> Self {
        let no_more = wire::Object::default();
        let mut reader = Self::new(path, session, row.chunk.domain, &no_more, 0..0);
        reader.needs.chunks.push(row.chunk.into());
        let whole = range == (0..row.length);
        reader.session.hold(range.end.saturating_sub(range.start));
        reader.open = Some(Open {
            reader: ChunkReader::new(path, &reader.session, row),
            left: range,
            // The SHA-256 proves more.
            proof: None,
            sha256: whole.then(cairn_digest::Sha256::new),
        });
        reader
    }

    /// Returns the next bytes, all of them checked, or `None` at the end.
    ///
    /// # Errors
    /// See [`ReadError`]. After an error the client must not receive further bytes.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Vec<Bytes>>, ReadError> {
        if self.session.age() >= self.leave_at || buggify("read-moves-on") {
            self.leave_session().await;
            if buggify("read-lingers") {
                // Long enough for the old session to end and its condemned chunks to be deleted.
                self.path.clock.sleep(Duration::from_secs(40)).await;
            }
        }
        loop {
            if let Some(open) = &mut self.open {
                if !open.left.is_empty() {
                    let turn = match self.step {
                        StepLen::Cell => self.path.memory.cell_reads.acquire().await.ok(),
                        StepLen::Stripes(_) => None,
                    };
                    let stored = open.read(self.step, self.admission).await;
                    drop(turn);
                    if matches!(stored, Err(ReadError::Lost)) {
                        if self.is_shared {
                            self.path.wanted.add(open.reader.row().chunk);
                        }
                        for manifest in &self.needs.manifests {
                            self.path.losses.add(manifest);
                        }
                    }
                    return self.decrypted(stored?).map(Some);
                }
                self.open = None;
            }
            match self.next_run().await? {
                None => return Ok(None),
                Some(Run::Inline {
                    bytes,
                    wanted,
                    crc64nvme,
                }) => {
                    let stored = inline(&bytes, wanted, crc64nvme)?;
                    return self.decrypted(vec![stored]).map(Some);
                }
                Some(Run::Encrypted(range)) => self.decrypt(&range)?,
                Some(Run::Chunk(run)) => self.open = Some(self.open(run)?),
            }
        }
    }

    /// Looks for lost data in the rest of the range, while the response can still be an error. For a healthy object it
    /// looks only at the chunk rows that are here anyway.
    ///
    /// # Errors
    /// `Lost`, or an error of the metadata.
    pub(crate) async fn check_ahead(&self) -> Result<(), ReadError> {
        let view = self.path.views.get().await?;
        let open = self
            .open
            .iter()
            .map(|open| (open.reader.row(), open.left.clone()));
        let next = self.runs.iter().filter_map(|run| match run {
            Run::Chunk(run) => Some((
                self.rows.get(&run.chunk)?,
                run.offset..run.offset + run.length,
            )),
            Run::Inline { .. } | Run::Encrypted(_) => None,
        });
        let doubtful = open.chain(next).filter(|(row, _)| row.is_doubtful(&view));
        let doubtful: Vec<(&ChunkRow, Range<u64>)> = doubtful.collect();
        let losses = &self.path.losses;
        let has_failed = self.needs.manifests.iter().any(|one| losses.has(one));
        if doubtful.is_empty() && !has_failed {
            return Ok(());
        }
        let mut check = ReadabilityCheck::begin(&self.path, &self.session).await?;
        // Most suspect chunks are readable, and reading all of them first would delay the response for too long.
        let (known, others): (Vec<_>, Vec<_>) = doubtful
            .into_iter()
            .partition(|(row, _)| losses.has(&row.incarnation.to_bytes()));
        let others = others.into_iter().take(tuning::SUSPECT_PROBES);
        for (row, range) in known.into_iter().chain(others) {
            if check.of_chunk(row, range).await? == Readability::Lost {
                if self.is_shared {
                    self.path.wanted.add(row.chunk);
                }
                return Err(ReadError::Lost);
            }
        }
        if has_failed {
            let rest = check.of_layout(self.layout.clone(), Readability::Lost);
            if rest.await? == Readability::Lost {
                return Err(ReadError::Lost);
            }
        }
        Ok(())
    }

    /// Decrypts the following runs.
    fn decrypt(&mut self, range: &EncryptedRange) -> Result<(), ReadError> {
        if self.is_encrypted {
            return Ok(());
        }
        let begun = self.key.as_ref().map(|key| Decryption::new(key, range));
        let begun = begun.transpose().ok().flatten();
        self.decryption = Some(begun.ok_or_else(|| {
            tracing::error!("an encrypted body has a malformed id, or its reader has no key");
            ReadError::Unavailable
        })?);
        Ok(())
    }

    /// Returns what the client gets for checked bytes.
    fn decrypted(&mut self, stored: Vec<Bytes>) -> Result<Vec<Bytes>, ReadError> {
        let Some(decryption) = &mut self.decryption else {
            return Ok(stored);
        };
        decryption.push(stored).map_err(|error| {
            tracing::error!(%error, "an encrypted body cannot be decrypted");
            ReadError::Unavailable
        })
    }

    /// Moves the read to a newer session. If that fails, the old session continues to protect the chunks.
    async fn leave_session(&mut self) {
        if let Err(error) = self.session.renew(self.needs.clone()).await {
            tracing::warn!(%error, "a long read could not move to a newer session and stays in its own");
            self.leave_at = self.session.age() + Duration::from_secs(limits::SESSION_SECS);
            return;
        }
        self.leave_at = LEAVE_AT;
        if let Some(open) = &mut self.open {
            open.reader.move_to(&self.session);
        }
    }

    /// Returns the next run. The rows of many chunks are read with one query.
    async fn next_run(&mut self) -> Result<Option<Run>, ReadError> {
        if self.runs.is_empty() {
            let ahead = if buggify("chunk-rows-one-by-one") {
                1
            } else {
                tuning::CHUNK_ROWS_AHEAD
            };
            while self.runs.len() < ahead
                && let Some(run) = self.layout.next().await?
            {
                self.runs.push_back(run);
            }
            let chunks = self.runs.iter().filter_map(|run| match run {
                Run::Chunk(run) => Some(run.chunk),
                Run::Inline { .. } | Run::Encrypted(_) => None,
            });
            let chunks: BTreeSet<ChunkId> = chunks.collect();
            self.rows.retain(|chunk, _| chunks.contains(chunk));
            let unknown = chunks.into_iter();
            let unknown: Vec<ChunkId> = unknown
                .filter(|chunk| !self.rows.contains_key(chunk))
                .collect();
            if !unknown.is_empty() {
                let rows = ChunkRow::fetch(&self.path.metadata, unknown).await?;
                self.rows.extend(rows);
            }
        }
        Ok(self.runs.pop_front())
    }

    fn open(&self, run: ChunkRun) -> Result<Open, ReadError> {
        let row = self
            .rows
            .get(&run.chunk)
            .filter(|row| row.length == run.chunk_length);
        let Some(row) = row.cloned() else {
            tracing::error!(chunk = ?run.chunk, "a manifest refers to a chunk without a row, or with another length");
            return Err(ReadError::Unavailable);
        };
        let whole = run.offset == 0 && run.length == run.chunk_length;
        let proof = TableProof::begin(&self.path, &row).filter(|_| whole);
        Ok(Open {
            reader: ChunkReader::new(&self.path, &self.session, row),
            left: run.offset..run.offset + run.length,
            proof,
            sha256: None,
        })
    }
}

/// Returns what to pin for a read of `object`. Pinning a manifest protects everything that its pages refer to.
fn needs(domain: DomainId, object: &wire::Object) -> Needs {
    match &object.place {
        None | Some(Place::Inline(_)) => Needs::default(),
        Some(Place::Extents(list)) => {
            let extents = list.extents.iter();
            let chunks = extents.map(|extent| wire::ChunkKey {
                domain: domain.0,
                sha256: extent.sha256.clone(),
            });
            Needs {
                chunks: chunks.collect(),
                manifests: Vec::new(),
            }
        }
        Some(
            Place::Pages(wire::Pages { manifest, .. })
            | Place::PartPages(wire::PartPages { manifest, .. }),
        ) => Needs {
            chunks: Vec::new(),
            manifests: vec![manifest.clone()],
        },
    }
}

impl Open {
    /// Reads the next stripes. The last stripes are returned only if the digests of the whole chunk match.
    async fn read(&mut self, step: StepLen, admission: Admission) -> Result<Vec<Bytes>, ReadError> {
        let end = match step {
            StepLen::Cell => self.reader.cell_end(self.left.start),
            StepLen::Stripes(stripes) => self.reader.piece_end(self.left.start, stripes),
        };
        let end = end.min(self.left.end);
        let range = self.left.start..end;
        // Steps are short if memory is scarce. The page cache would then lose the cells before they are read.
        let reads_ahead = matches!(step, StepLen::Stripes(tuning::READ_STRIPES..));
        self.reader.prepare(StepContext {
            admission,
            read_ahead_to: reads_ahead.then_some(self.left.end),
        });
        let pieces = self.reader.read(range.clone()).await?;
        let length: usize = pieces.iter().map(Bytes::len).sum();
        if u64::try_from(length).ok() != Some(range.end - range.start) {
            tracing::error!(chunk = ?self.reader.row().chunk, "a chunk is shorter than its row says");
            return Err(ReadError::Unavailable);
        }
        self.left.start = end;
        if let Some(proof) = &mut self.proof {
            (pieces.iter()).for_each(|piece| proof.crc64nvme.update(piece));
            if self.left.is_empty() {
                let crc64nvme = proof.crc64nvme.finish();
                self.reader.prove_table(proof.incarnation, crc64nvme)?;
            }
        }
        if let Some(sha256) = &mut self.sha256 {
            pieces.iter().for_each(|piece| sha256.update(piece));
            let named = self.reader.row().chunk.sha256.0;
            if self.left.is_empty() && sha256.clone().finish() != named {
                self.reader
                    .report("the SHA-256 of the whole chunk does not match");
                return Err(ReadError::Unavailable);
            }
        }
        Ok(pieces)
    }
}

pub(crate) fn inline(
    bytes: &Bytes,
    wanted: Range<usize>,
    crc: Option<u64>,
) -> Result<Bytes, ReadError> {
    if crc.is_some_and(|crc| checksum(Crc64Nvme, bytes) != crc) {
        tracing::error!("inline content does not match its CRC-64/NVME");
        return Err(ReadError::Unavailable);
    }
    Ok(bytes.slice(wanted))
}

#[cfg(test)]
mod tests;
