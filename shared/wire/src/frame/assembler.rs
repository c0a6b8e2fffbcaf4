//! Extracts frames from a stream that arrives in pieces of any length.

use bytes::{Bytes, BytesMut};

use super::{FrameError, FrameHeader, FrameType, HEADER_LEN};

/// Consecutive pieces are copied into one as long as the result is not longer than this. Each piece
/// keeps its whole packet in memory, and a peer could send one byte per packet.
const SHORT: usize = 1 << 10;

/// Extracts the frames of a stream. Pass at most [`FrameAssembler::wanted`] bytes at a time, so
/// that a piece never contains bytes of the next frame. The assembler holds at most one payload and
/// copies only short pieces.
#[derive(Debug)]
pub struct FrameAssembler {
    version: u8,
    state: State,
}

#[derive(Debug)]
enum State {
    Header(BytesMut),
    Payload {
        header: FrameHeader,
        pieces: Vec<Bytes>,
        missing: usize,
    },
}

/// The result of adding a piece.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Neither a header nor a frame is complete.
    More,
    /// The header is complete, and a payload of this length follows, at most
    /// `limits::WIRE_PAYLOAD_MAX`. No memory is reserved for it before its first bytes arrive.
    Header(usize),
    /// A frame is complete. The payload is in the pieces in which it arrived.
    Frame(FrameType, Vec<Bytes>),
}

impl FrameAssembler {
    /// Creates an assembler for frames of this version.
    #[must_use]
    pub fn new(version: u8) -> Self {
        Self {
            version,
            state: State::Header(BytesMut::new()),
        }
    }

    /// The number of bytes that are missing from the current header or payload, at least 1.
    #[must_use]
    pub fn wanted(&self) -> usize {
        match &self.state {
            State::Header(got) => HEADER_LEN.saturating_sub(got.len()),
            State::Payload { missing, .. } => *missing,
        }
    }

    /// The type of the frame whose header is complete and whose payload is not.
    #[must_use]
    pub fn pending_kind(&self) -> Option<FrameType> {
        match &self.state {
            State::Header(_) => None,
            State::Payload { header, .. } => Some(header.kind()),
        }
    }

    /// Whether the stream may end at this point.
    #[must_use]
    pub fn is_between_frames(&self) -> bool {
        matches!(&self.state, State::Header(got) if got.is_empty())
    }

    /// Adds the next piece. It must not be longer than [`FrameAssembler::wanted`].
    ///
    /// # Errors
    /// [`FrameError`], also if the piece is too long. The stream cannot be used any more after an
    /// error.
    pub fn take(&mut self, piece: Bytes) -> Result<Step, FrameError> {
        if piece.len() > self.wanted() {
            return Err(FrameError::TooLong(
                u64::try_from(piece.len()).unwrap_or(u64::MAX),
            ));
        }
        match &mut self.state {
            State::Header(got) => {
                got.extend_from_slice(&piece);
                let Ok(bytes) = <[u8; HEADER_LEN]>::try_from(got.as_ref()) else {
                    return Ok(Step::More);
                };
                let header = FrameHeader::from_bytes(bytes, self.version)?;
                let missing = header.payload_len();
                if missing == 0 {
                    return self.whole(header, Vec::new());
                }
                self.state = State::Payload {
                    header,
                    pieces: Vec::new(),
                    missing,
                };
                Ok(Step::Header(missing))
            }
            State::Payload {
                header,
                pieces,
                missing,
            } => {
                *missing -= piece.len();
                match pieces.last_mut() {
                    Some(last) if last.len() + piece.len() <= SHORT => {
                        *last = [&last[..], &piece[..]].concat().into();
                    }
                    _ => pieces.push(piece),
                }
                if *missing > 0 {
                    return Ok(Step::More);
                }
                let (header, pieces) = (*header, std::mem::take(pieces));
                self.whole(header, pieces)
            }
        }
    }

    fn whole(&mut self, header: FrameHeader, pieces: Vec<Bytes>) -> Result<Step, FrameError> {
        header.check(pieces.iter().map(AsRef::as_ref))?;
        self.state = State::Header(BytesMut::new());
        Ok(Step::Frame(header.kind(), pieces))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// Passes `stream` to an assembler in pieces with the lengths `cuts`.
    fn feed(stream: &[u8], cuts: &[usize]) -> Result<(Vec<(FrameType, Bytes)>, bool), FrameError> {
        let mut assembler = FrameAssembler::new(1);
        let mut frames = Vec::new();
        let mut cuts = cuts.iter().cycle();
        let mut rest = stream;
        while !rest.is_empty() {
            let len = (*cuts.next().unwrap())
                .min(assembler.wanted())
                .min(rest.len());
            let (piece, after) = rest.split_at(len);
            rest = after;
            if let Step::Frame(kind, pieces) = assembler.take(Bytes::copy_from_slice(piece))? {
                frames.push((kind, pieces.concat().into()));
            }
        }
        Ok((frames, assembler.is_between_frames()))
    }

    fn stream_of(frames: &[(FrameType, Bytes)]) -> Vec<u8> {
        let mut stream = Vec::new();
        for (kind, payload) in frames {
            let header = FrameHeader::of(1, *kind, [&payload[..]]).unwrap();
            stream.extend(header.to_bytes());
            stream.extend(payload);
        }
        stream
    }

    fn any_frames() -> impl Strategy<Value = Vec<(FrameType, Bytes)>> {
        let kind = proptest::sample::select(FrameType::ALL.to_vec());
        vec((kind, vec(any::<u8>(), 0..300).prop_map(Bytes::from)), 0..6)
    }

    proptest! {
        #[test]
        fn frames_come_out_however_the_stream_is_cut(frames in any_frames(), cuts in vec(1_usize..400, 1..8)) {
            let (found, whole) = feed(&stream_of(&frames), &cuts).unwrap();
            prop_assert_eq!(found, frames);
            prop_assert!(whole);
        }

        #[test]
        fn a_stream_that_ends_early_gives_its_whole_frames_and_says_so(
            frames in any_frames(), cuts in vec(1_usize..400, 1..8), end in any::<prop::sample::Index>(),
        ) {
            let stream = stream_of(&frames);
            let end = end.index(stream.len() + 1);
            let (found, whole) = feed(&stream[..end], &cuts).unwrap();
            prop_assert_eq!(&found[..], &frames[..found.len()]);
            prop_assert_eq!(whole, stream_of(&found).len() == end);
        }

        #[test]
        fn garbage_never_panics(stream in vec(any::<u8>(), 0..400), cuts in vec(1_usize..50, 1..5)) {
            let _ = feed(&stream, &cuts);
        }
    }

    #[test]
    fn refuses_more_than_it_wants() {
        let mut assembler = FrameAssembler::new(1);
        assert_eq!(assembler.wanted(), HEADER_LEN);
        let refused = assembler.take(Bytes::from_static(&[0; 9]));
        assert_eq!(refused, Err(FrameError::TooLong(9)));
    }

    #[test]
    fn says_the_length_before_the_payload_comes() {
        let stream = stream_of(&[(FrameType::Storage, Bytes::from(vec![1; 70_000]))]);
        let mut assembler = FrameAssembler::new(1);
        let header = Bytes::copy_from_slice(&stream[..HEADER_LEN]);
        assert_eq!(assembler.take(header), Ok(Step::Header(70_000)));
        assert_eq!(assembler.wanted(), 70_000);
    }

    #[test]
    fn a_payload_that_comes_byte_by_byte_is_held_in_few_pieces() {
        let payload = Bytes::from((0..100_000).map(|n| n as u8).collect::<Vec<u8>>());
        let stream = stream_of(&[(FrameType::Storage, payload.clone())]);
        let mut assembler = FrameAssembler::new(1);
        let steps = stream
            .iter()
            .map(|byte| assembler.take(Bytes::copy_from_slice(&[*byte])));
        let Some(Ok(Step::Frame(_, pieces))) = steps.last() else {
            panic!("the last byte completes the frame");
        };
        assert!(pieces.len() <= 100_000 / SHORT + 1, "{}", pieces.len());
        assert_eq!(pieces.concat(), payload);
    }
}
