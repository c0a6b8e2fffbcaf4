//! Gives an object the MD5 of its content as metadata if its ETag is not an MD5, so that rclone can compare it.
//!
//! The hash is computed from the very bytes that are sent, so it is right even if the file changes. MD5 is slower than
//! the rest of an upload, so it has a thread of its own.

use std::io::{self, Read};
use std::sync::mpsc::{SyncSender, sync_channel};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_digest::Md5;
use cairn_model::limits::MIB;

use super::ObjectUpload;
use super::sending::{SentContent, UploadRoute};
use crate::attributes::{self, CONTENT_HASH, ENCRYPTION};
use crate::files::{OpenFile, about};
use crate::listing::ChunkObstacle;
use crate::{Result, TransferError, comparison};

/// The length of the longest block that waits for the hash.
const BLOCK_LEN_MAX: u64 = MIB / 8;
/// The number of blocks that wait for the hash.
const WAITING_BLOCKS_MAX: usize = 64;

/// Passes on a copy of everything that is read.
struct CopiedContent<R> {
    content: R,
    copies: SyncSender<Vec<u8>>,
}

impl<R: Read> Read for CopiedContent<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.content.by_ref().take(BLOCK_LEN_MAX).read(buffer)?;
        let copy = buffer.split_at(length).0.to_vec();
        self.copies.send(copy).map_err(io::Error::other)?;
        Ok(length)
    }
}

impl<'a> ObjectUpload<'a> {
    fn needs_hash(&self, route: UploadRoute) -> bool {
        // Metadata is not encrypted, and the ETag of an encrypted object can hide the MD5 on purpose.
        let is_encrypted = self.chunks.obstacle == Some(ChunkObstacle::Encrypted)
            || self.headers.keys().any(|name| name.starts_with(ENCRYPTION));
        // A multipart upload gets its metadata before a stream has been read.
        let is_too_late = self.file.is_none() && matches!(route, UploadRoute::Parts(_));
        !(matches!(route, UploadRoute::AtOnce) || is_encrypted || is_too_late)
    }

    /// Sends a content, and returns its hash if the object needs one.
    pub(super) fn send_and_hash(
        &self,
        content: impl Read + Send,
        route: UploadRoute,
    ) -> Result<(SentContent<'a>, Option<String>)> {
        if !self.needs_hash(route) {
            return Ok((self.send(content, route)?, None));
        }
        let (copies, blocks) = sync_channel::<Vec<u8>>(WAITING_BLOCKS_MAX);
        let mut md5 = Md5::new();
        let sent = std::thread::scope(|scope| {
            scope.spawn(|| blocks.into_iter().for_each(|block| md5.update(&block)));
            self.send(CopiedContent { content, copies }, route)
        })?;
        Ok((sent, Some(STANDARD.encode(md5.finish()))))
    }

    pub(super) fn set_hash(&mut self, hash: Option<String>) {
        if let Some(hash) = hash {
            attributes::set_if_it_fits(&mut self.headers, CONTENT_HASH, hash);
        }
    }

    /// Sends a file, and gives the new object its hash.
    pub(super) fn send_file(
        &mut self,
        file: &OpenFile<'_>,
        route: UploadRoute,
    ) -> Result<SentContent<'a>> {
        let mut announced = None;
        if matches!(route, UploadRoute::Parts(_)) && self.needs_hash(route) {
            let md5 = comparison::md5(file.content()?).map_err(about(file.path))?;
            announced = Some(STANDARD.encode(md5));
            self.set_hash(announced.clone());
        }
        let (sent, hash) = self.send_and_hash(file.content()?, route)?;
        if announced.is_some() && announced != hash {
            return Err(TransferError::new(
                file.path.display(),
                "the file has changed during the upload",
            ));
        }
        self.set_hash(hash);
        Ok(sent)
    }
}
