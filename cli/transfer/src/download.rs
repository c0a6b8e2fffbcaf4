//! Downloads one object.

mod streaming;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_cutting::Chunks;
use cairn_model::limits::MIB;

use crate::comparison::ContentComparison;
use crate::delta::ChunkRebuilder;
use crate::equal_files::EqualFile;
use crate::files::{self, OpenFile, about, found};
use crate::head::ObjectHead;
use crate::listing::{ChunkList, ChunkObstacle, ObjectPiece};
use crate::store::sha256;
use crate::upload::SMALL_LEN_MAX;
use crate::workers::{self, WORKERS};
use crate::{HeaderList, ObjectName, Result, TransferError, TransferRun};

/// After this many attempts, a chunk is read through S3.
const CHUNK_ATTEMPTS: u32 = 5;
/// The workers hold chunks of this total length, unless a single chunk is longer.
const HELD_LEN_MAX: u64 = 48 * MIB;

struct Download<'a> {
    run: &'a TransferRun<'a>,
    object: &'a ObjectName,
    head: ObjectHead,
    chunks: ChunkList,
    /// The verified content of a small object.
    content: Option<Vec<u8>>,
}

/// Downloads an object, whose size may be known from a listing. Returns `None` if a dry run would write the file.
pub(crate) fn file(
    run: &TransferRun<'_>,
    object: &ObjectName,
    target: &Path,
    listed_size: Option<u64>,
) -> Result<Option<EqualFile>> {
    let old = match OpenFile::new(target) {
        Ok(old) => Some(old),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(about(target)(error)),
    };
    let old = old.as_ref();
    let differs = listed_size != old.map(OpenFile::size);
    let download = match listed_size {
        Some(size) if differs && run.is_dry => {
            // The listing does not show whether the user may read the object, and has its key.
            run.head(object)?;
            return Ok(pretend(run, target, size));
        }
        Some(..=SMALL_LEN_MAX) if differs => Download::at_once(run, object)?,
        _ => Download::begin(run, object)?,
    };
    let head = &download.head;
    if listed_size.is_none() {
        run.progress.expect(head.size);
    }
    if let Some(old) = old
        && ContentComparison::new(run, object, head, &download.chunks.pieces).with_file(old)?
    {
        run.progress.add(head.size, 0);
        return Ok(Some(EqualFile::new(&old.opened, &head.etag)));
    }
    if run.is_dry {
        return Ok(pretend(run, target, head.size));
    }
    let written = download.replace(target, old)?;
    run.report_write("download", target.display(), old.is_some());
    Ok(Some(written))
}

/// Downloads an object to a new file that does not have its final name yet, so nothing is reported.
pub(crate) fn staged(run: &TransferRun<'_>, object: &ObjectName, path: &Path) -> Result<()> {
    Download::begin(run, object)?.replace(path, None).map(drop)
}

/// Reports a download of a dry run, after which no file is equal.
pub(crate) fn pretend(run: &TransferRun<'_>, target: &Path, size: u64) -> Option<EqualFile> {
    run.progress.add(size, 0);
    run.report_write("download", target.display(), target.is_file());
    None
}

pub(crate) fn stream(
    run: &TransferRun<'_>,
    object: &ObjectName,
    mut output: impl Write,
) -> Result<()> {
    let name = Path::new("standard output");
    let download = Download::begin(run, object)?;
    run.progress.expect(download.head.size);
    if run.is_dry {
        pretend(run, name, download.head.size);
        return Ok(());
    }
    download.in_ranges(|_, bytes| output.write_all(bytes).map_err(about(name)))?;
    output.flush().map_err(about(name))
}

impl<'a> Download<'a> {
    fn begin(run: &'a TransferRun<'a>, object: &'a ObjectName) -> Result<Self> {
        let head = run.head(object)?;
        let mut chunks = ChunkList::default();
        if head.is_encrypted() {
            chunks.obstacle = Some(ChunkObstacle::Encrypted);
        } else if head.size > SMALL_LEN_MAX || head.checksum().is_none() {
            chunks = run.store.chunks(object, Some(&head.etag))?;
        }
        // Only the checksum of the whole object can verify such pieces.
        if chunks.pieces.iter().any(ObjectPiece::is_hidden) {
            chunks.pieces.clear();
            chunks.obstacle = Some(ChunkObstacle::HiddenRanges);
        }
        Ok(Self {
            run,
            object,
            head,
            chunks,
            content: None,
        })
    }

    fn at_once(run: &'a TransferRun<'a>, object: &'a ObjectName) -> Result<Self> {
        let answer = run.read("GET", object)?.success()?;
        let head = ObjectHead::of(&answer)?;
        run.progress.add(0, head.size);
        let Some(mut check) = head.checksum() else {
            return Self::begin(run, object);
        };
        check.update(&answer.body);
        check.finish()?;
        Ok(Self {
            run,
            object,
            head,
            chunks: ChunkList::default(),
            content: Some(answer.body),
        })
    }

    /// Fills a partial file, and gives it the name of the target once it is durable.
    fn replace(&self, target: &Path, old: Option<&OpenFile<'_>>) -> Result<EqualFile> {
        let path = files::partial(target, &self.head.etag)?;
        let failed = about(target);
        path.parent()
            .map_or(Ok(()), std::fs::create_dir_all)
            .map_err(&failed)?;
        let is_resumed = path.exists();
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(&failed)?;
        let permit = |more: u32| {
            old.map_or(Ok(()), |old| {
                file.set_permissions(Permissions::from_mode(old.opened.mode() & 0o777 | more))
            })
        };
        // The owner has to be able to resume.
        permit(0o600)
            .and_then(|()| file.set_len(self.head.size))
            .map_err(&failed)?;
        // Only chunks are resumed, so after other failures the partial file is of no use.
        let discard = |_: &TransferError| drop(std::fs::remove_file(&path));
        if let Some(content) = &self.content {
            file.write_all_at(content, 0)
                .map_err(&failed)
                .inspect_err(discard)?;
            self.run.progress.add(self.head.size, 0);
        } else if self.chunks.pieces.is_empty() {
            if let Some(obstacle) = self.chunks.obstacle
                && old.is_some()
                && self.head.size > SMALL_LEN_MAX
            {
                self.run.progress.explain(self.object, obstacle.text());
            }
            self.in_ranges(|at, bytes| files::write_behind(&file, at, bytes).map_err(&failed))
                .inspect_err(discard)?;
        } else if is_resumed || old.is_some_and(|old| old.size() > 0) || !self.suits_streaming() {
            self.in_chunks(&file, is_resumed, old, target)?;
        } else {
            self.stream_or_mend(&file, target)?;
        }
        permit(0).map_err(&failed)?;
        self.take_over(&file, target, old);
        if self
            .head
            .file_time()
            .is_some_and(|time| file.set_modified(time).is_err())
        {
            self.run.progress.explain(
                self.object,
                "the file system does not take the time of its file",
            );
        }
        let renamed = file
            .sync_all()
            .and_then(|()| files::publish(&file, &path, target));
        renamed.map_err(&failed).inspect_err(discard)?;
        Ok(EqualFile::new(
            &file.metadata().map_err(failed)?,
            &self.head.etag,
        ))
    }

    /// Gives a new file the owner of the old one, and names what it cannot take over.
    fn take_over(&self, file: &File, target: &Path, old: Option<&OpenFile<'_>>) {
        let note = |text: &str| {
            self.run
                .store
                .output
                .note(&format!("{}: {text}", target.display()))
        };
        if target.is_symlink() {
            note("the link is replaced by a file");
        } else if let Some(OpenFile { opened, .. }) = old
            && file
                .metadata()
                .is_ok_and(|new| new.uid() != opened.uid() || new.gid() != opened.gid())
            && fchown(file, Some(opened.uid()), Some(opened.gid())).is_err()
        {
            note("it gets another owner or group");
        }
    }

    fn in_chunks(
        &self,
        partial: &File,
        is_resumed: bool,
        old: Option<&OpenFile<'_>>,
        target: &Path,
    ) -> Result<()> {
        let mut offsets = BTreeMap::new();
        if let Some(old) = old {
            let mut end = 0;
            for bytes in Chunks::of(old.content()?).map_while(Result::ok) {
                offsets.insert(sha256(&bytes), end);
                end += bytes.len() as u64;
            }
        }
        let rebuilder = old.map(|old| ChunkRebuilder::new(self.run, self.object, &self.head, old));
        let mut equal: BTreeMap<_, Vec<&ObjectPiece>> = BTreeMap::new();
        for piece in &self.chunks.pieces {
            if let Some((rebuilder, old_offset)) =
                rebuilder.as_ref().zip(offsets.get(&piece.sha256))
            {
                rebuilder.note_unchanged(piece.offset, *old_offset);
            }
            equal.entry(&piece.sha256).or_default().push(piece);
        }
        let mut groups: Vec<_> = equal.into_values().collect();
        groups.sort_by_key(|pieces| pieces.first().map(|piece| piece.offset));
        let fill = |pieces: Vec<&ObjectPiece>| {
            let local = pieces.iter().find_map(|piece| {
                let resumed = is_resumed
                    .then(|| found(partial, piece.offset, piece))
                    .flatten();
                let offset = offsets.get(&piece.sha256).unwrap_or(&piece.offset);
                resumed.or_else(|| found(&old?.file, *offset, piece))
            });
            let chunk = local.or_else(|| {
                let piece = pieces.first()?;
                let rebuilt = rebuilder
                    .as_ref()
                    .and_then(|rebuilder| rebuilder.rebuild(piece, &self.base_of(piece)));
                rebuilt.or_else(|| self.fetch(piece))
            });
            pieces.iter().try_for_each(|piece| {
                let bytes = self.bytes_of(piece, chunk.as_deref())?;
                files::write_behind(partial, piece.offset, &bytes).map_err(about(target))
            })
        };
        let lengths = self.chunks.pieces.iter().map(|piece| piece.length);
        let threads = HELD_LEN_MAX / lengths.fold(1, u64::max);
        let threads = (threads as usize).clamp(1, WORKERS);
        workers::map_on(threads, groups.into_iter(), fill).map(drop)
    }

    /// Returns the header that allows the use of the chunk of a piece.
    fn base_of(&self, piece: &ObjectPiece) -> HeaderList {
        let found = self.head.headers.get("x-amz-version-id");
        let version = self.run.store.asked_version(found.map(String::as_str));
        self.object.as_base(version, piece.offset)
    }

    /// Returns the verified chunk of a piece, if the chunk API delivers it.
    fn fetch(&self, piece: &ObjectPiece) -> Option<Vec<u8>> {
        let bytes = match &piece.data {
            Some(data) => STANDARD.decode(data).ok()?,
            None => {
                let path = format!("/cas/chunks/{}", piece.sha256);
                // What S3 has of a range of a chunk cannot be verified.
                let attempts = piece.chunk_offset.map_or(CHUNK_ATTEMPTS, |_| u32::MAX);
                let base = self.base_of(piece);
                let answer = self
                    .run
                    .store
                    .send_at_most(attempts, "GET", &path, &base, &[]);
                answer.ok()?.success().ok()?.body
            }
        };
        self.run.progress.add(0, bytes.len() as u64);
        (sha256(&bytes) == piece.sha256).then_some(bytes)
    }

    /// Takes the bytes of a piece from its chunk, or else reads them through S3.
    fn bytes_of<'b>(&self, piece: &ObjectPiece, chunk: Option<&'b [u8]>) -> Result<Cow<'b, [u8]>> {
        let start = piece.chunk_offset.unwrap_or(0) as usize;
        if let Some(bytes) =
            chunk.and_then(|chunk| chunk.get(start..)?.get(..piece.length as usize))
        {
            self.run.progress.add(piece.length, 0);
            return Ok(Cow::Borrowed(bytes));
        }
        let bytes = self
            .run
            .range(self.object, &self.head, piece.offset, piece.length)?;
        if sha256(&bytes) != piece.sha256 {
            let why = format!(
                "the bytes at offset {} do not have the SHA-256 of their chunk",
                piece.offset
            );
            return Err(TransferError::new("BadDigest", why));
        }
        self.run.progress.add(piece.length, piece.length);
        Ok(Cow::Owned(bytes))
    }
}
