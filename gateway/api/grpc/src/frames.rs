//! Sends the bytes of a chunk as `ChunkFrame` messages, without copying them.
//!
//! `data` is the last field of the message, and the length of the response is known. The start of each message is therefore
//! encoded here, and the pieces that the data path has read follow it as they are.

use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{BufMut as _, Bytes, BytesMut};
use cairn_model::limits::GRPC_FRAME_LEN;
use http::HeaderMap;
use http_body::{Body as _, Frame};
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use tonic::Status;

use crate::Body;
use crate::messages::ChunkFrame;

/// The number of the field `data`.
const DATA: u32 = 3;

/// The body of the response to `DownloadChunk`.
pub(crate) struct ChunkFrames {
    source: Body,
    chunk_length: u64,
    /// The bytes of the chunk that have not been sent.
    unsent: Range<u64>,
    /// Where the current message ends in the chunk. `None` before the first message.
    message_end: Option<u64>,
    /// Bytes that have been read and not sent.
    piece: Bytes,
    has_ended: bool,
}

impl ChunkFrames {
    /// Creates the body for a `source` that contains this range of a chunk.
    pub(crate) fn new(source: Body, range: Range<u64>, chunk_length: u64) -> Self {
        Self {
            source,
            chunk_length,
            unsent: range,
            message_end: None,
            piece: Bytes::new(),
            has_ended: false,
        }
    }

    /// Returns everything of the next message except its data.
    fn begin_message(&mut self) -> Bytes {
        let offset = self.unsent.start;
        let length = GRPC_FRAME_LEN.min(self.unsent.end - offset);
        self.message_end = Some(offset + length);
        let fields = ChunkFrame {
            offset,
            chunk_length: self.chunk_length,
            data: Bytes::new(),
        };
        let mut fields = fields.encode_to_vec();
        encode_key(DATA, WireType::LengthDelimited, &mut fields);
        encode_varint(length, &mut fields);
        let mut start = BytesMut::new();
        // The message is not compressed.
        start.put_u8(0);
        start.put_uint(fields.len() as u64 + length, 4);
        start.put_slice(&fields);
        start.freeze()
    }

    fn end(&mut self, status: &Status) -> Result<Frame<Bytes>, Status> {
        self.has_ended = true;
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers)?;
        Ok(Frame::trailers(trailers))
    }

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Frame<Bytes>, Status>> {
        let left = self.message_end.map_or(0, |end| end - self.unsent.start);
        while self.piece.is_empty() && !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.source).poll_frame(context)) {
                Some(Ok(frame)) => self.piece = frame.into_data().unwrap_or_default(),
                Some(Err(_)) | None => {
                    let failed = Status::unavailable("The chunk could not be read to its end.");
                    if left != 0 {
                        // A status cannot follow half a message, so the stream is reset.
                        return Poll::Ready(Err(failed));
                    }
                    return Poll::Ready(self.end(&failed));
                }
            }
        }
        if self.unsent.is_empty() && self.message_end.is_some() {
            return Poll::Ready(self.end(&Status::ok("")));
        }
        if left == 0 {
            return Poll::Ready(Ok(Frame::data(self.begin_message())));
        }
        let length = self
            .piece
            .len()
            .min(usize::try_from(left).unwrap_or(usize::MAX));
        self.unsent.start += length as u64;
        Poll::Ready(Ok(Frame::data(self.piece.split_to(length))))
    }
}

impl http_body::Body for ChunkFrames {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.has_ended {
            Poll::Ready(None)
        } else {
            self.poll_next(context).map(Some)
        }
    }

    fn is_end_stream(&self) -> bool {
        self.has_ended
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use http::StatusCode;
    use http_body_util::StreamBody;
    use tonic::Streaming;
    use tonic::codec::BufferSettings;
    use tonic_prost::ProstDecoder;

    use super::*;

    const FRAME: usize = GRPC_FRAME_LEN as usize;

    /// Sends `bytes` in pieces as the range of a chunk that begins at 7, and decodes the messages with tonic.
    async fn received(
        bytes: &[u8],
        piece: usize,
        announced: usize,
    ) -> (Vec<ChunkFrame>, Option<Status>) {
        let pieces = bytes
            .chunks(piece)
            .map(|piece| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(piece))));
        let source = Body::new(StreamBody::new(stream::iter(pieces.collect::<Vec<_>>())));
        let body = ChunkFrames::new(source, 7..7 + announced as u64, 1 << 26);
        let decoder = ProstDecoder::new(BufferSettings::default());
        let mut messages = Streaming::new_response(decoder, body, StatusCode::OK, None, None);
        let mut frames = Vec::new();
        loop {
            match messages.message().await {
                Ok(Some(frame)) => frames.push(frame),
                ended => return (frames, ended.err()),
            }
        }
    }

    #[tokio::test]
    async fn frames_have_256_kib_however_the_bytes_were_read() {
        for length in [0, 1, FRAME - 1, FRAME, FRAME + 1, 3 * FRAME] {
            let bytes: Vec<u8> = (0..=250).cycle().take(length).collect();
            for piece in [1_000, FRAME, 2 * FRAME + 5] {
                let (frames, failure) = received(&bytes, piece, length).await;
                assert!(failure.is_none(), "{failure:?}");
                assert_eq!(frames.len(), length.div_ceil(FRAME).max(1));
                for (number, frame) in frames.iter().enumerate() {
                    let start = number * FRAME;
                    assert_eq!(
                        (frame.offset, frame.chunk_length),
                        (7 + start as u64, 1 << 26)
                    );
                    assert!(frame.data == bytes[start..length.min(start + FRAME)]);
                }
            }
        }
    }

    #[tokio::test]
    async fn a_read_that_breaks_off_never_ends_as_a_success() {
        for length in [0, 10, FRAME, FRAME + 10] {
            let (frames, failure) = received(&vec![1; length], FRAME, 2 * FRAME).await;
            assert_eq!(frames.len(), length / FRAME);
            assert_eq!(failure.unwrap().code(), tonic::Code::Unavailable);
        }
    }
}
