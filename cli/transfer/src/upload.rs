//! Uploads one file or stream: decides whether it is written, and how it travels.

mod base;
mod hashing;
mod healing;
mod resets;
mod sending;
mod target;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cairn_cutting::{CHUNK_LEN_MIN, Chunks, PART_CHUNKS};
use cairn_digest::Sha256;
use cairn_model::limits::{CAS_OBJECT_CHUNKS_MAX, CHUNK_LEN_DEFAULT, MIB, PARTS_MAX, PUT_LEN_MAX};

use self::sending::{SentContent, UploadRoute};
use crate::attributes::{CONTENT_TYPE, ENCRYPTION, METADATA, TAG_COUNT, TAGGING};
use crate::comparison::{ComparedStream, ContentComparison, USUAL_PARTS_MIB};
use crate::equal_files::EqualFile;
use crate::files::{OpenFile, about};
use crate::forecast::check_allowed;
use crate::head::ObjectHead;
use crate::listing::{ChunkList, ChunkObstacle, ObjectPiece};
use crate::plain::{OldObject, PART_LEN};
use crate::quota_forecast::WriteSource;
use crate::store::NO_HEADERS;
use crate::{HeaderList, ObjectName, Result, TransferError, TransferRun, content_types};

/// A content up to this length is one chunk, so it travels with one request.
pub(crate) const SMALL_LEN_MAX: u64 = CHUNK_LEN_MIN as u64;

struct ObjectUpload<'a> {
    run: &'a TransferRun<'a>,
    object: &'a ObjectName,
    /// `None` for a stream, which can be read only once.
    file: Option<&'a OpenFile<'a>>,
    /// The length of the file, or of what is known of the stream.
    size: u64,
    old: Option<ObjectHead>,
    chunks: ChunkList,
    /// Another object whose chunks are reused instead of the old ones, and its pieces.
    base: Option<(ObjectName, Vec<ObjectPiece>)>,
    /// Where the base, or else the old object, has the chunk with a hash.
    old_offsets: BTreeMap<String, u64>,
    /// Whether the store may keep chunks for this upload.
    has_leases: AtomicBool,
    /// The bytes of chunks that the progress has counted.
    counted: AtomicU64,
    /// The headers of the new object.
    headers: HeaderList,
}

/// Uploads a file. `is_unlisted` says that a listing did not have the object. A dry run returns `None`.
pub(crate) fn file(
    run: &TransferRun<'_>,
    path: &Path,
    object: &ObjectName,
    base: Option<ObjectName>,
    is_unlisted: bool,
) -> Result<Option<EqualFile>> {
    let file = OpenFile::new(path).map_err(about(path))?;
    let mut upload = ObjectUpload::new(run, object, Some(&file), file.size());
    if !(is_unlisted && run.is_dry) {
        if is_unlisted
            && file.size() <= SMALL_LEN_MAX
            && let Some(etag) = upload.create(&file)?
        {
            return Ok(Some(EqualFile::new(&file.opened, &etag)));
        }
        upload.look_at_old()?;
        upload.heal(&file)?;
    }
    let etag = upload.replace(&file, base)?;
    Ok(etag.map(|etag| EqualFile::new(&file.opened, &etag)))
}

pub(crate) fn stream(
    run: &TransferRun<'_>,
    mut content: impl Read + Send,
    object: &ObjectName,
) -> Result<()> {
    let failed = about(Path::new("standard input"));
    let mut start = Vec::new();
    content
        .by_ref()
        .take(PART_LEN + 1)
        .read_to_end(&mut start)
        .map_err(&failed)?;
    let size = start.len() as u64;
    let mut upload = ObjectUpload::new(run, object, None, size);
    upload.look_at_old()?;
    if !run.is_dry {
        upload.ask_for_target()?;
        upload.choose_base(run.base_of(object));
    }
    let mut stream = ComparedStream {
        // A terminal would wait for more after its end.
        content: start.chain(content.take(if size > PART_LEN { u64::MAX } else { 0 })),
        comparison: upload.comparison(),
    };
    let mut length = size;
    let (sent, hash) = if run.is_dry {
        length = io::copy(&mut stream, &mut io::sink()).map_err(failed)?;
        run.progress.add(length, 0);
        (None, None)
    } else {
        let sent = upload.send_and_hash(&mut stream, upload.route());
        let (sent, hash) = sent.inspect_err(|error| upload.give_up(error))?;
        (Some(sent), hash)
    };
    if stream.comparison.is_some_and(ContentComparison::finish)
        && let Some(old) = &upload.old
        && upload.can_keep(old)
    {
        upload.end_leases();
        return upload.keep(old).map(drop);
    }
    if run.is_dry {
        upload.foresee(length)?;
    }
    upload.set_hash(hash);
    upload
        .finish(sent)
        .map(drop)
        .inspect_err(|error| upload.give_up(error))
}

impl<'a> ObjectUpload<'a> {
    fn new(
        run: &'a TransferRun<'a>,
        object: &'a ObjectName,
        file: Option<&'a OpenFile<'a>>,
        size: u64,
    ) -> Self {
        let mut upload = Self {
            run,
            object,
            file,
            size,
            old: None,
            chunks: ChunkList::default(),
            base: None,
            old_offsets: BTreeMap::new(),
            has_leases: AtomicBool::new(false),
            counted: AtomicU64::new(0),
            headers: HeaderList::new(),
        };
        upload.headers = upload.headers_after(NO_HEADERS);
        upload
    }

    fn headers_after(&self, old: &HeaderList) -> HeaderList {
        let of_file = self
            .file
            .and_then(|file| content_types::guess(&file.path.to_string_lossy()));
        let guessed = of_file.or_else(|| content_types::guess(&self.object.key));
        let time = self.file.and_then(|file| file.opened.modified().ok());
        self.run.wanted.for_new_content(old, guessed, time)
    }

    fn look_at_old(&mut self) -> Result<()> {
        match self.run.old_object(self.object)? {
            OldObject::Absent => {}
            OldObject::Hidden => {
                self.run.progress.explain(
                    self.object,
                    "you may not read it or see that it is absent, so it is written without a comparison, and does not keep an old object's KMS key",
                );
            }
            OldObject::Found(mut old) => {
                // A HEAD only counts the tags. Tags that cannot be read differ from the wanted tags.
                if self.run.wanted.headers.contains_key(TAGGING)
                    && let Ok(tags) = self.run.tags(self.object, None)
                {
                    old.headers.insert(TAGGING.into(), tags);
                }
                self.headers = self.headers_after(&old.headers);
                self.old = Some(old);
            }
        }
        if self.size > SMALL_LEN_MAX || self.is_old_unreadable() {
            let etag = self.old.as_ref().map(|old| old.etag.as_str());
            self.chunks = self.run.store.chunks(self.object, etag)?;
            for piece in &self.chunks.pieces {
                self.old_offsets.insert(piece.sha256.clone(), piece.offset);
            }
        }
        Ok(())
    }

    fn comparison(&self) -> Option<ContentComparison<'_>> {
        Some(ContentComparison::new(
            self.run,
            self.object,
            self.old.as_ref()?,
            &self.chunks.pieces,
        ))
    }

    /// Creates a small object with one request. Returns `None` if one has appeared since the listing.
    fn create(&self, file: &OpenFile<'_>) -> Result<Option<String>> {
        let mut bytes = Vec::with_capacity(self.size as usize);
        file.content()?
            .read_to_end(&mut bytes)
            .map_err(about(file.path))?;
        self.check_unchanged(file, &[sending::piece_of(&bytes)])?;
        let mut headers = self.headers.clone();
        headers.insert("if-none-match".into(), "*".into());
        let answer = self
            .run
            .store
            .send("PUT", &self.object.path(), &headers, &bytes)?;
        if matches!(answer.status, 409 | 412 | 501) {
            return Ok(None);
        }
        let etag = answer.success()?.etag()?;
        self.run.progress.add(self.size, self.size);
        self.run.report("upload", self.object);
        Ok(Some(etag))
    }

    fn replace(mut self, file: &OpenFile<'_>, base: Option<ObjectName>) -> Result<Option<String>> {
        let is_equal = self
            .comparison()
            .map_or(Ok(false), |comparison| comparison.with_file(file))?;
        if is_equal && let Some(old) = &self.old {
            if self.can_keep(old) {
                let etag = self.keep(old)?;
                self.run.progress.add(self.size, 0);
                return Ok(Some(etag));
            }
            self.warn_of_resets(old);
            self.headers = self.run.wanted.for_same_content(&old.headers);
            if old.headers.contains_key(TAG_COUNT) && !self.headers.contains_key(TAGGING) {
                self.headers
                    .insert(TAGGING.into(), self.run.tags(self.object, None)?);
            }
            // Nothing of it is lost.
            self.old = None;
        }
        if self.run.is_dry {
            self.foresee(self.size)?;
            self.run.progress.add(self.size, 0);
            return self.finish(None);
        }
        self.ask_for_target()?;
        self.choose_base(base);
        let route = self.route();
        let has_chunks = matches!(route, UploadRoute::Chunks | UploadRoute::Blocks(_));
        match self
            .write(file, route)
            .inspect_err(|error| self.give_up(error))
        {
            Err(error) if has_chunks && error.is_denied() => {
                self.run.progress.take_back(*self.counted.get_mut());
                self.chunks.obstacle = Some(ChunkObstacle::Denied);
                self.write(file, self.route())
            }
            // The chunks of an interrupted upload of another content may have filled the quota. They are given up now.
            Err(error)
                if has_chunks
                    && error.what == "QuotaExceeded"
                    && self.counted.load(Ordering::Relaxed) < self.size =>
            {
                self.run.progress.take_back(*self.counted.get_mut());
                self.write(file, route)
                    .inspect_err(|error| self.give_up(error))
            }
            outcome => outcome,
        }
    }

    /// Checks the upload of a dry run, and counts it for the quotas.
    fn foresee(&self, size: u64) -> Result<()> {
        // The run may heal the object instead of writing it.
        if self.is_old_unreadable() && self.old.as_ref().is_some_and(|old| old.size == size) {
            return Ok(());
        }
        let permissions = self.run.forecast.permissions("s3:PutObject", self.object);
        // A policy can demand headers, which the question cannot name.
        if !self.has_headers_of_s3() && !self.headers.contains_key(TAGGING) {
            check_allowed("s3:PutObject", permissions.as_ref())?;
        }
        let source = if size > SMALL_LEN_MAX {
            WriteSource::Chunks
        } else {
            WriteSource::Request
        };
        self.run
            .quota_forecast
            .plan_write(permissions, size, source);
        Ok(())
    }

    fn write(&mut self, file: &OpenFile<'_>, route: UploadRoute) -> Result<Option<String>> {
        let sent = self.send_file(file, route)?;
        self.check_unchanged(file, &sent.pieces)?;
        self.finish(Some(sent))
    }

    /// Whether an object with the right content needs no upload. The longest ones cannot be copied.
    fn can_keep(&self, old: &ObjectHead) -> bool {
        !old.is_unreadable()
            && (old.size <= PUT_LEN_MAX || self.run.wanted.are_those_of(&old.headers))
    }

    /// Changes what the options ask for, and returns the ETag.
    fn keep(&self, old: &ObjectHead) -> Result<String> {
        let mut etag = old.etag.clone();
        if !self.run.wanted.are_those_of(&old.headers) {
            self.warn_of_resets(old);
            if self.run.is_dry {
                let permissions = self.run.forecast.permissions("s3:PutObject", self.object);
                let source = WriteSource::Copy(self.object, None);
                self.run
                    .quota_forecast
                    .plan_write(permissions, old.size, source);
            } else {
                etag = self.run.copy_onto_itself(self.object, old)?;
            }
            self.run.report("update", self.object);
        }
        Ok(etag)
    }

    /// Makes the object, and returns its ETag. A dry run has sent nothing.
    fn finish(&self, sent: Option<SentContent<'_>>) -> Result<Option<String>> {
        let etag = sent.map(|sent| self.commit(sent)).transpose()?;
        self.run
            .report_write("upload", self.object, self.old.is_some());
        let old = self.old.as_ref().map_or(NO_HEADERS, |old| &old.headers);
        let lost = self.run.wanted.lost(old, &self.headers).join(", ");
        if !lost.is_empty() {
            self.run.store.output.note(&format!(
                "{}: the new content does not inherit {lost}",
                self.object
            ));
        }
        Ok(etag)
    }

    /// Checks that the pieces are a content that the file had at one time.
    fn check_unchanged(&self, file: &OpenFile<'_>, pieces: &[ObjectPiece]) -> Result<()> {
        let now = file.file.metadata().map_err(about(file.path))?;
        if pieces.iter().map(|piece| piece.length).sum::<u64>() == self.size {
            if now.len() == self.size && now.modified().ok() == file.opened.modified().ok() {
                return Ok(());
            }
            if now.len() > self.size && pieces.iter().all(|piece| file.has(piece)) {
                let text = format!(
                    "{}: it is growing, and its first {} bytes are stored",
                    file.path.display(),
                    self.size
                );
                self.run.store.output.note(&text);
                return Ok(());
            }
        }
        // A file that keeps changing would fill the quota with chunks that no upload needs.
        self.end_leases();
        Err(TransferError::new(
            file.path.display(),
            "the file has changed during the upload",
        ))
    }

    /// Whether the object needs headers that only a request of S3 can set.
    fn has_headers_of_s3(&self) -> bool {
        self.headers
            .keys()
            .any(|name| name != CONTENT_TYPE && name != TAGGING && !name.starts_with(METADATA))
    }

    /// Chooses how the content travels. Each choice gives a digest that an auditor can compute from the file alone.
    fn route(&self) -> UploadRoute {
        if self.size <= SMALL_LEN_MAX {
            return UploadRoute::AtOnce;
        }
        let explain = |text| self.run.progress.explain(self.object, text);
        let part_length = self
            .size
            .div_ceil(PARTS_MAX.into())
            .next_multiple_of(MIB)
            .max(PART_LEN);
        let whole = |why| {
            explain(why);
            if self.size > PART_LEN {
                UploadRoute::Parts(part_length)
            } else {
                UploadRoute::AtOnce
            }
        };
        if self.headers.keys().any(|name| name.starts_with(ENCRYPTION)) {
            return whole(ChunkObstacle::Encrypted.text());
        }
        if let Some(obstacle) = self.chunks.obstacle {
            return whole(obstacle.text());
        }
        if let Some(length) = self.fitting_block_length() {
            return UploadRoute::Blocks(length);
        }
        if self.has_headers_of_s3() {
            if self.file.is_some() && self.size > PART_LEN && part_length <= CHUNK_LEN_DEFAULT {
                return UploadRoute::Blocks(part_length);
            }
            return whole(
                "it travels whole, because the chunk API sets no storage class and no headers but the type",
            );
        }
        UploadRoute::Chunks
    }

    /// Returns the length of the blocks of an object from an S3 client, if half of the file still fits them.
    fn fitting_block_length(&self) -> Option<u64> {
        let file = self.file?;
        let (_, pieces) = self.reused();
        let length = pieces.first()?.length;
        let is_usual =
            length <= CHUNK_LEN_DEFAULT && USUAL_PARTS_MIB.iter().any(|mib| mib * MIB == length);
        if !is_usual || self.size.div_ceil(length) > CAS_OBJECT_CHUNKS_MAX as u64 {
            return None;
        }
        let mut fitting = 0;
        for piece in pieces {
            let is_block = piece.offset % length == 0
                && piece.length == length.min(self.size.saturating_sub(piece.offset));
            if is_block && file.has(piece) {
                fitting += piece.length;
            }
            if 2 * fitting >= self.size {
                return Some(length);
            }
        }
        None
    }
}

/// Returns the digest that a file has in the change log after an upload in chunks.
///
/// # Errors
/// The file cannot be read.
pub fn digest_by_rule(path: &Path) -> io::Result<String> {
    let hashes: io::Result<Vec<_>> = Chunks::of(File::open(path)?)
        .map(|chunk| chunk.map(Sha256::of))
        .collect();
    let joined = |hashes: &[[u8; 32]]| match hashes {
        [only] => *only,
        several => Sha256::of(several.concat()),
    };
    Ok(hex::encode(match hashes? {
        hashes if hashes.len() <= CAS_OBJECT_CHUNKS_MAX => joined(&hashes),
        hashes => joined(&hashes.chunks(PART_CHUNKS).map(joined).collect::<Vec<_>>()),
    }))
}
