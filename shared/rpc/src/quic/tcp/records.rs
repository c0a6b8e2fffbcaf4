//! Sends and receives the TLS records of a TCP connection.
//!
//! ```text
//!   cells ── encrypt ──> records ──> kernel ─ ─ ─> kernel ──> records ── decrypt ──> the payload of a frame
//! ```
//!
//! Only the kernel copies the bytes. A connection has buffers only while bytes are on their way, so all connections of a
//! process use the same few, which stay in the processor's cache.

use std::io;
use std::ops::Range;

use bytes::{Buf as _, Bytes};
use cairn_tls::records::{self, Opener, RECORD_MAX, Sealer};
use cairn_world::AlignedBuf;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::super::tuning;

const _: () = assert!(tuning::TCP_BUFFER >= 2 * RECORD_MAX);

/// Memory with any content. Long buffers are used again, because clearing them would cost as much as a copy.
#[derive(Debug)]
enum Buffer {
    Short(Vec<u8>),
    Long(AlignedBuf),
}

impl Buffer {
    /// Returns a buffer of at least `len` bytes.
    fn new(len: usize) -> Self {
        if len <= RECORD_MAX {
            Self::Short(vec![0; len])
        } else {
            Self::Long(AlignedBuf::unfilled(len))
        }
    }

    fn as_mut_slice(&mut self) -> &mut [u8] {
        match self {
            Self::Short(bytes) => bytes,
            Self::Long(pages) => pages.as_mut_slice(),
        }
    }

    /// Returns the first `len` bytes.
    fn freeze(self, len: usize) -> Bytes {
        let mut bytes = match self {
            Self::Short(bytes) => Bytes::from(bytes),
            Self::Long(pages) => Bytes::from_owner(pages),
        };
        bytes.truncate(len);
        bytes
    }
}

/// The receiving direction of a connection.
#[derive(Debug)]
pub(crate) struct RecordReader {
    tcp: OwnedReadHalf,
    opener: Opener,
    /// The records that were received and not decrypted yet. The last one may be incomplete.
    received: Option<(AlignedBuf, Range<usize>)>,
    /// What is left of a record that had more content than was wanted.
    surplus: Bytes,
}

impl RecordReader {
    pub(super) fn new(tcp: OwnedReadHalf, opener: Opener) -> Self {
        Self {
            tcp,
            opener,
            received: None,
            surplus: Bytes::new(),
        }
    }

    /// Returns the next `wanted` bytes. They are fewer, or `None`, only at the end of the stream. If the future is
    /// dropped, bytes may be lost, and the connection must not be used again.
    pub(crate) async fn read(&mut self, wanted: usize) -> io::Result<Option<Bytes>> {
        // The type of the last record is decrypted behind its content.
        let mut buffer = Buffer::new(wanted + 1);
        let mut filled = 0;
        while filled < wanted {
            let room = buffer.as_mut_slice().get_mut(filled..=wanted);
            match self.decrypt(room.unwrap_or_default())? {
                Some(len) => filled += len,
                None if self.receive().await? => {}
                None => break,
            }
        }
        Ok((filled > 0).then(|| buffer.freeze(filled)))
    }

    /// Writes the next content to `room`, and returns its length. The last byte of `room` gets none. Returns `None` if
    /// no complete record was received.
    fn decrypt(&mut self, room: &mut [u8]) -> io::Result<Option<usize>> {
        if !self.surplus.is_empty() {
            let len = self.surplus.len().min(room.len().saturating_sub(1));
            self.surplus.copy_to_slice(room.split_at_mut(len).0);
            return Ok(Some(len));
        }
        let Some((buffer, range)) = &mut self.received else {
            return Ok(None);
        };
        let received = buffer.as_slice().get(range.clone()).unwrap_or_default();
        let Some(header) = received.first_chunk() else {
            return Ok(None);
        };
        let record_len = records::record_len(*header).map_err(io::Error::other)?;
        let Some(record) = received.get(..record_len) else {
            return Ok(None);
        };
        let len = if Opener::room(record_len) <= room.len() {
            self.opener.open(record, room).map_err(io::Error::other)?
        } else {
            let mut content = Buffer::new(Opener::room(record_len));
            let len = self.opener.open(record, content.as_mut_slice());
            self.surplus = content.freeze(len.map_err(io::Error::other)?);
            0
        };
        range.start += record_len;
        if range.start == range.end {
            self.received = None;
        }
        Ok(Some(len))
    }

    /// Receives more bytes of records. Returns false at the end of the stream.
    async fn receive(&mut self) -> io::Result<bool> {
        self.tcp.readable().await?;
        let new = || (AlignedBuf::unfilled(tuning::TCP_BUFFER), 0..0);
        let (buffer, range) = self.received.get_or_insert_with(new);
        let buffer = buffer.as_mut_slice();
        buffer.copy_within(range.clone(), 0);
        *range = 0..range.len();
        let (_, room) = buffer.split_at_mut(range.end);
        let len = self.tcp.read(room).await?;
        range.end += len;
        match (len, range.end) {
            (0, 0) => Ok(false),
            (0, _) => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(true),
        }
    }

    /// Completes when the sender has closed the connection without sending anything more. It consumes no bytes.
    pub(crate) async fn closed(&mut self) {
        if let Ok(1..) = self.tcp.peek(&mut [0]).await {
            std::future::pending::<()>().await;
        }
    }

    /// Whether the connection should be replaced before the next call.
    pub(crate) fn is_worn(&self) -> bool {
        self.opener.is_worn()
    }
}

/// The sending direction of a connection.
#[derive(Debug)]
pub(crate) struct RecordWriter {
    tcp: OwnedWriteHalf,
    sealer: Sealer,
}

impl RecordWriter {
    pub(super) fn new(tcp: OwnedWriteHalf, sealer: Sealer) -> Self {
        Self { tcp, sealer }
    }

    /// Sends all pieces. Each begins a record, so that the receiver can decrypt a payload where it is needed. If the
    /// future is dropped, the connection must not be used again.
    pub(crate) async fn write_all(&mut self, pieces: &[Bytes]) -> io::Result<()> {
        let lengths = pieces.iter().map(|piece| Sealer::sealed_len(piece.len()));
        let len = lengths.sum();
        let mut buffer = Buffer::new(len);
        let (records, _) = buffer.as_mut_slice().split_at_mut(len);
        let mut room = &mut *records;
        for piece in pieces {
            room = self.sealer.seal(piece, room).map_err(io::Error::other)?;
        }
        self.tcp.write_all(records).await
    }

    /// Whether the connection should be replaced before the next call.
    pub(crate) fn is_worn(&self) -> bool {
        self.sealer.is_worn()
    }
}

#[cfg(test)]
mod tests;
