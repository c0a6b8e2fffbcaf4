//! An open snapshot of either form, and the frames of a file of rows.

use bytes::{Bytes, BytesMut};
use cairn_digest::Sha256;
use cairn_model::limits;
use cairn_store::ImageSource;
use cairn_world::{DiskFile, is_shortage};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::checkpoints::{OpenCheckpoint, read_manifest};
use super::format::{self, FRAME_HEAD, Frame, FrameHead, MAGIC};
use super::{CheckpointManifest, Shelf, SnapshotError, SnapshotMeta, manifest};

/// An open snapshot. It can be read for as long as the handle exists, even after the file was removed. Clones share the
/// file.
#[derive(Clone, Debug)]
pub struct SnapshotHandle {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    name: String,
    file: Arc<dyn DiskFile>,
    len: u64,
    meta: SnapshotMeta,
    checkpoint: Option<OpenCheckpoint>,
    /// See [`SnapshotHandle::take_read_back`].
    read_back: AtomicBool,
    /// See [`SnapshotHandle::is_damaged`].
    damaged: AtomicBool,
}

impl SnapshotHandle {
    /// Opens a snapshot of this shelf's cluster. Only the header or the manifest is verified.
    pub(super) fn open(
        name: String,
        file: Arc<dyn DiskFile>,
        shelf: &Shelf,
    ) -> Result<Self, SnapshotError> {
        let mut len = file.len().map_err(SnapshotError::in_file(&name))?;
        let mut magic = [0; MAGIC.len()];
        file.read_at(&mut magic, 0)
            .map_err(SnapshotError::in_file(&name))?;
        let mut checkpoint = None;
        let header = if magic == manifest::MAGIC {
            let manifest = read_manifest(&name, file.as_ref())?;
            let header = Frame::Header {
                cluster_id: manifest.cluster_id,
                meta: manifest.meta.clone(),
            };
            len = manifest.total_len();
            checkpoint = Some(OpenCheckpoint::new(manifest, &shelf.tables));
            Some(header)
        } else {
            Frames::new(&name, file.as_ref(), len)?.next()?
        };
        let at = MAGIC.len() as u64;
        let Some(Frame::Header { cluster_id, meta }) = header else {
            return Err(SnapshotError::damaged(
                &name,
                at,
                "it does not begin with a header",
            ));
        };
        if cluster_id != shelf.cluster_id {
            return Err(SnapshotError::damaged(
                &name,
                at,
                "it belongs to another cluster",
            ));
        }
        Ok(Self {
            inner: Arc::new(Inner {
                name,
                file,
                len,
                meta,
                checkpoint,
                read_back: AtomicBool::new(false),
                damaged: AtomicBool::new(false),
            }),
        })
    }

    /// Notes that the whole file was just verified.
    pub(super) fn set_read_back(&self) {
        self.inner.read_back.store(true, Ordering::Relaxed);
    }

    /// Whether the whole file was verified when it was written. Only the first call returns true.
    pub fn take_read_back(&self) -> bool {
        self.inner.read_back.swap(false, Ordering::Relaxed)
    }

    /// Whether damage was found. The snapshot is kept until a new one replaces it.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        let checkpoint = self.inner.checkpoint.as_ref();
        self.inner.damaged.load(Ordering::Relaxed)
            || checkpoint.is_some_and(|open| open.check().is_err())
    }

    /// Verifies a file of rows or a manifest, and remembers a failure. Tables count as good unless a reader or a scrub has
    /// found damage.
    ///
    /// # Errors
    /// The same as for [`SnapshotHandle::verify`].
    pub fn check(&self) -> Result<(), SnapshotError> {
        let verified = self.verify_file();
        if verified.as_ref().is_err_and(|error| !is_shortage(error)) {
            self.inner.damaged.store(true, Ordering::Relaxed);
        }
        verified?;
        self.inner
            .checkpoint
            .iter()
            .try_for_each(OpenCheckpoint::check)
    }

    fn verify_file(&self) -> Result<(), SnapshotError> {
        if self.inner.checkpoint.is_some() {
            read_manifest(&self.inner.name, self.inner.file.as_ref()).map(drop)
        } else {
            self.for_each(|_, _| Ok(()))
        }
    }

    /// The manifest of a checkpoint. `None` for a file of rows.
    #[must_use]
    pub fn manifest(&self) -> Option<&CheckpointManifest> {
        Some(&self.inner.checkpoint.as_ref()?.manifest)
    }

    /// The image in a checkpoint. `None` for a file of rows.
    #[must_use]
    pub fn image(&self) -> Option<&dyn ImageSource> {
        Some(self.inner.checkpoint.as_ref()?)
    }

    /// The metadata of the snapshot.
    #[must_use]
    pub fn meta(&self) -> &SnapshotMeta {
        &self.inner.meta
    }

    /// The length of the file, or of the manifest and all tables.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.inner.len
    }

    /// Whether the file is empty, which no snapshot is.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.inner.len == 0
    }

    /// The path of the file on the disk.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.inner.name
    }

    /// Whether both handles share the same open file.
    pub(super) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.inner, &other.inner)
    }

    /// Reads from `offset` on, at most as much as fits into one message. Returns nothing at the end of the file.
    ///
    /// # Errors
    /// The disk failed.
    pub fn read(&self, offset: u64) -> Result<Bytes, SnapshotError> {
        if let Some(checkpoint) = &self.inner.checkpoint {
            return checkpoint.read(offset);
        }
        let left = self
            .inner
            .len
            .saturating_sub(offset)
            .min(limits::WIRE_PAYLOAD_MAX);
        let mut buf = BytesMut::zeroed(usize::try_from(left).unwrap_or(0));
        let io = |error| SnapshotError::Io {
            name: self.inner.name.clone(),
            error,
        };
        let read = self.inner.file.read_at(&mut buf, offset).map_err(io)?;
        buf.truncate(read);
        Ok(buf.freeze())
    }

    /// Reads and verifies the whole snapshot.
    ///
    /// # Errors
    /// [`SnapshotError::Damaged`], or [`SnapshotError::Io`] if the disk failed.
    pub fn verify(&self) -> Result<(), SnapshotError> {
        self.verify_file()?;
        self.inner
            .checkpoint
            .iter()
            .try_for_each(OpenCheckpoint::verify_tables)
    }

    /// Passes every row to `take`, in the order of the keys, and verifies the file while it is read. So the rows must
    /// not be used before this function has returned without an error.
    ///
    /// # Errors
    /// The same as for [`SnapshotHandle::verify`]. A checkpoint cannot be read in this way.
    pub fn for_each(
        &self,
        mut take: impl FnMut(Bytes, Bytes) -> Result<(), SnapshotError>,
    ) -> Result<(), SnapshotError> {
        let name = &self.inner.name;
        let mut frames = Frames::new(name, self.inner.file.as_ref(), self.inner.len)?;
        frames.next()?;
        let mut rows = 0;
        let mut last: Option<Vec<u8>> = None;
        loop {
            let at = frames.at;
            let before = frames.digest.clone();
            match frames.next()? {
                Some(Frame::Rows(mut body)) => {
                    let whole = body.clone();
                    while let Some((key, value)) = format::take_row(&mut body)
                        .map_err(|reason| SnapshotError::damaged(name, at, reason))?
                    {
                        if last.as_ref().is_some_and(|last| *last >= key) {
                            return Err(SnapshotError::damaged(name, at, "rows are out of order"));
                        }
                        let last = last.get_or_insert_default();
                        last.clear();
                        last.extend_from_slice(&key);
                        rows += 1;
                        take(key, value)?;
                    }
                    drop(body);
                    frames.reuse(whole);
                }
                Some(Frame::Trailer {
                    rows: expected,
                    digest,
                }) => {
                    let found: [u8; 32] = before.finish();
                    if expected != rows || digest != found {
                        return Err(SnapshotError::damaged(
                            name,
                            at,
                            "the checksum of the file is wrong",
                        ));
                    }
                    if frames.at != self.inner.len {
                        return Err(SnapshotError::damaged(
                            name,
                            frames.at,
                            "there is data after the trailer",
                        ));
                    }
                    return Ok(());
                }
                Some(Frame::Header { .. }) => {
                    return Err(SnapshotError::damaged(name, at, "there is a second header"));
                }
                None => return Err(SnapshotError::damaged(name, at, "there is no trailer")),
            }
        }
    }
}

/// The frames of a file.
struct Frames<'a> {
    name: &'a str,
    file: &'a dyn DiskFile,
    len: u64,
    at: u64,
    digest: Sha256,
    /// The memory of the previous frame.
    spare: BytesMut,
}

impl<'a> Frames<'a> {
    fn new(name: &'a str, file: &'a dyn DiskFile, len: u64) -> Result<Self, SnapshotError> {
        let mut frames = Self {
            name,
            file,
            len,
            at: 0,
            digest: Sha256::new(),
            spare: BytesMut::new(),
        };
        let mut magic = [0; MAGIC.len()];
        frames.fill(&mut magic)?;
        if magic != MAGIC {
            return Err(SnapshotError::damaged(name, 0, "it is not a snapshot"));
        }
        Ok(frames)
    }

    fn fill(&mut self, buf: &mut [u8]) -> Result<(), SnapshotError> {
        let io = |error: io::Error| SnapshotError::Io {
            name: self.name.to_owned(),
            error,
        };
        let read = self.file.read_at(buf, self.at).map_err(io)?;
        if read < buf.len() {
            return Err(SnapshotError::damaged(
                self.name,
                self.at,
                "the file ends inside a frame",
            ));
        }
        self.digest.update(&*buf);
        self.at += buf.len() as u64;
        Ok(())
    }

    /// Keeps the memory of a frame for the next one, unless its rows are still in use.
    fn reuse(&mut self, frame: Bytes) {
        if let Ok(memory) = frame.try_into_mut() {
            self.spare = memory;
        }
    }

    fn next(&mut self) -> Result<Option<Frame>, SnapshotError> {
        if self.at == self.len {
            return Ok(None);
        }
        let start = self.at;
        let mut head = [0; FRAME_HEAD];
        self.fill(&mut head)?;
        let head = FrameHead::decode(&head)
            .map_err(|reason| SnapshotError::damaged(self.name, start, reason))?;
        let mut body = std::mem::take(&mut self.spare);
        body.resize(head.body_len, 0);
        self.fill(&mut body)?;
        let frame = head
            .body(start, body.freeze())
            .map_err(|reason| SnapshotError::damaged(self.name, start, reason))?;
        Ok(Some(frame))
    }
}
