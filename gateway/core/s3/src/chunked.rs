//! A streaming decoder for the aws-chunked framing.
//!
//! ```text
//!   10000;chunk-signature=<64 hex>\r\n <65536 bytes> \r\n      (no extension when unsigned)
//!   0;chunk-signature=<64 hex>\r\n
//!   x-amz-checksum-crc32c:<base64>\r\n                         (only with a trailer)
//!   x-amz-trailer-signature:<64 hex>\r\n                       (only when that is signed)
//!   \r\n                                                       (may be missing)
//! ```
//!
//! The decoder returns the payload as slices of the received frames, without copying it. It hashes
//! a signed chunk while the bytes pass, and checks the signature at the end of the chunk. The
//! caller may store the bytes before that, because only the end of the whole body allows a commit.
//! A caller that hashes many chunks side by side can [take that over](Decoder::delegate_hashes).
//!
//! The decoder buffers at most one line and the trailers, whatever chunk size a client chooses.
//! Sizes are 64 bits.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::{Buf, Bytes};
use cairn_digest::Sha256;
use cairn_model::limits::{CHUNK_LINE_MAX, TRAILERS_LEN_MAX};

use crate::error::{Code, S3Error};
use crate::sigv4::{ChunkSignature, ChunkSigner, PayloadSigning};

/// The trailer that contains the signature of the other trailers.
const TRAILER_SIGNATURE: &str = "x-amz-trailer-signature";

/// The decoder always hashes shorter chunks itself, which limits the number of unchecked signatures.
const DELEGATED_LEN_MIN: u64 = 8 << 10;

/// The decoder of one body.
#[derive(Clone, Debug)]
pub struct Decoder {
    state: State,
    /// Verifies the chunk signatures. `None` if the chunks are not signed.
    chain: Option<Box<ChunkSigner>>,
    has_trailer: bool,
    /// The number of payload bytes that have not been announced by a chunk yet.
    remaining: u64,
    /// The incomplete line.
    line: Vec<u8>,
    trailers: Trailers,
    decoded_len: u64,
    delegated: Option<DelegatedChunks>,
}

/// The signed chunks that the caller hashes.
#[derive(Clone, Debug, Default)]
struct DelegatedChunks {
    /// The ranges of the payload that the caller has not asked for yet.
    ranges: VecDeque<Range<u64>>,
    unchecked: VecDeque<ChunkSignature>,
}

/// The trailing headers of a body.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trailers {
    /// The names in lower case and the trimmed values, in the order in which they were received.
    lines: Vec<(String, String)>,
    signature: Option<String>,
    /// The total length of the trailer lines.
    length: usize,
}

#[derive(Clone, Debug)]
enum State {
    /// Reading the line with the size of a chunk.
    Size,
    /// Reading the payload of a chunk.
    Data(Chunk),
    /// Reading the line end after the payload.
    DataEnd(Chunk),
    /// Reading the trailer lines. The last one is empty.
    Trailer,
    Done,
}

#[derive(Clone, Debug)]
struct Chunk {
    left: u64,
    /// The hash so far and the signature, if the decoder checks the chunk itself.
    signed: Option<(Sha256, ChunkSignature)>,
}

impl Trailers {
    /// Returns the value of a trailer.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.lines
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the names in lower case and the values, in the order in which they were received.
    #[must_use]
    pub fn lines(&self) -> &[(String, String)] {
        &self.lines
    }
}

impl Decoder {
    /// Creates a decoder for a body with a payload of `decoded_len` bytes. Returns `None` if the
    /// body is not chunked.
    #[must_use]
    pub fn new(payload: &PayloadSigning, decoded_len: u64) -> Option<Self> {
        let chain = match payload {
            PayloadSigning::Exact(_) | PayloadSigning::Unsigned => return None,
            PayloadSigning::UnsignedTrailer => None,
            PayloadSigning::SignedChunks(chain) | PayloadSigning::SignedChunksAndTrailer(chain) => {
                Some(chain.clone())
            }
        };
        Some(Self {
            state: State::Size,
            chain,
            has_trailer: payload.has_trailer(),
            remaining: decoded_len,
            line: Vec::new(),
            trailers: Trailers::default(),
            decoded_len,
            delegated: None,
        })
    }

    /// Leaves the hashes of long signed chunks to the caller, who must pass the SHA-256 of each
    /// [delegated range](Decoder::next_delegated) to [`Decoder::check_delegated`].
    pub fn delegate_hashes(&mut self) {
        self.delegated.get_or_insert_default();
    }

    /// Returns the next range of the payload that the caller must hash. It is known before its first byte is returned.
    pub fn next_delegated(&mut self) -> Option<Range<u64>> {
        self.delegated.as_mut()?.ranges.pop_front()
    }

    /// Checks the signature of the oldest delegated chunk that is still unchecked.
    ///
    /// # Errors
    /// `SignatureDoesNotMatch`, and `InternalError` if there is no such chunk.
    pub fn check_delegated(&mut self, sha256: [u8; 32]) -> Result<(), S3Error> {
        if let (Some(chain), Some(delegated)) = (&self.chain, &mut self.delegated)
            && let Some(signature) = delegated.unchecked.front()
        {
            chain.check_chunk(sha256, signature)?;
            delegated.unchecked.pop_front();
            return Ok(());
        }
        Err(S3Error::new(Code::InternalError))
    }

    /// Takes the next bytes of payload from the beginning of `frame`. Returns `None` when the frame
    /// is empty.
    ///
    /// # Errors
    /// - `InvalidRequest` for invalid framing.
    /// - `IncompleteBody` if the payload is longer than announced.
    /// - `SignatureDoesNotMatch` or `MalformedTrailerError`.
    ///
    /// The decoder cannot be used after an error.
    pub fn next(&mut self, frame: &mut Bytes) -> Result<Option<Bytes>, S3Error> {
        while !frame.is_empty() {
            if let State::Data(chunk) = &mut self.state {
                let run = frame.split_to(chunk.take(frame.len()));
                if let Some((hash, _)) = &mut chunk.signed {
                    hash.update(&run);
                }
                if chunk.left == 0 {
                    self.state = State::DataEnd(chunk.clone());
                }
                return Ok(Some(run));
            }
            self.read_line(frame)?;
        }
        Ok(None)
    }

    /// Returns the trailers after the end of the body.
    ///
    /// The last empty line may be missing, as on AWS. Nothing stays unchecked in this case: the
    /// final chunk and its signature came before the trailers, and the trailers are checked here.
    ///
    /// # Errors
    /// `IncompleteBody` if the body ended early, `SignatureDoesNotMatch` or
    /// `MalformedTrailerError`.
    pub fn finish(mut self) -> Result<Trailers, S3Error> {
        match self.state {
            State::Done => {}
            State::Trailer if self.line.is_empty() => self.check_trailers()?,
            _ => return Err(S3Error::new(Code::IncompleteBody)),
        }
        if self
            .delegated
            .is_some_and(|chunks| !chunks.unchecked.is_empty())
        {
            return Err(S3Error::new(Code::SignatureDoesNotMatch));
        }
        Ok(self.trailers)
    }

    /// Moves bytes from the frame to the current line, and processes the line when it is complete.
    fn read_line(&mut self, frame: &mut Bytes) -> Result<(), S3Error> {
        if matches!(self.state, State::Done) {
            return Err(malformed("bytes after the last chunk"));
        }
        let end = memchr::memchr(b'\n', frame).map_or(frame.len(), |at| at + 1);
        if self.line.len() + end > CHUNK_LINE_MAX {
            return Err(malformed("a line is too long"));
        }
        self.line
            .extend_from_slice(frame.get(..end).unwrap_or_default());
        frame.advance(end);
        let in_trailer = matches!(self.state, State::Trailer);
        if !self
            .line
            .ends_with(if in_trailer { &b"\r\n"[..] } else { b"\n" })
        {
            return Ok(());
        }
        let line = std::mem::take(&mut self.line);
        let text = line
            .strip_suffix(b"\r\n")
            .and_then(|line| std::str::from_utf8(line).ok())
            .map(|text| if in_trailer { without_lf(text) } else { text })
            .filter(|text| !text.contains('\n'));
        let text = text.ok_or_else(|| malformed("a line does not end in CRLF"))?;
        self.state = match std::mem::replace(&mut self.state, State::Done) {
            State::Size => self.begin_chunk(text)?,
            State::DataEnd(chunk) => self.end_chunk(chunk, text)?,
            State::Trailer => self.take_trailer(text)?,
            State::Data(_) | State::Done => State::Done,
        };
        Ok(())
    }

    fn begin_chunk(&mut self, line: &str) -> Result<State, S3Error> {
        let (size, signature) = match (split_signature(line), &self.chain) {
            (Some((size, signature)), Some(_)) => (size, signature),
            (None, None) => (line, ""),
            (Some(_), None) => return Err(malformed("a signature in an unsigned body")),
            (None, Some(_)) => return Err(malformed("a chunk without signature")),
        };
        let left = parse_size(size)?;
        if left == 0 {
            return self.end_payload(signature);
        }
        self.remaining = self
            .remaining
            .checked_sub(left)
            .ok_or_else(|| S3Error::new(Code::IncompleteBody))?;
        let signature = self.chain.as_mut().map(|chain| chain.link(signature));
        let signed = match (signature, &mut self.delegated) {
            (Some(signature), Some(delegated)) if left >= DELEGATED_LEN_MIN => {
                let end = self.decoded_len - self.remaining;
                delegated.ranges.push_back(end - left..end);
                delegated.unchecked.push_back(signature);
                None
            }
            (signature, _) => signature.map(|signature| (Sha256::new(), signature)),
        };
        Ok(State::Data(Chunk { left, signed }))
    }

    fn end_chunk(&mut self, chunk: Chunk, line: &str) -> Result<State, S3Error> {
        if !line.is_empty() {
            return Err(malformed("a chunk is longer than its size"));
        }
        if let (Some(chain), Some((hash, signature))) = (&self.chain, chunk.signed) {
            chain.check_chunk(hash.finish(), &signature)?;
        }
        Ok(State::Size)
    }

    /// Handles the final chunk, which has the size 0.
    fn end_payload(&mut self, signature: &str) -> Result<State, S3Error> {
        if self.remaining != 0 {
            return Err(S3Error::new(Code::IncompleteBody));
        }
        if let Some(chain) = &mut self.chain {
            let signature = chain.link(signature);
            chain.check_chunk(Sha256::of(b""), &signature)?;
        }
        Ok(State::Trailer)
    }

    fn take_trailer(&mut self, line: &str) -> Result<State, S3Error> {
        if line.is_empty() {
            self.check_trailers()?;
            return Ok(State::Done);
        }
        self.trailers.length += line.len();
        let (name, value) = line.split_once(':').ok_or_else(malformed_trailer)?;
        let (name, value) = (name.to_ascii_lowercase(), value.trim());
        let repeated = self.trailers.get(&name).is_some();
        // The signature must be the last line, because it covers the lines before it.
        let late = self.trailers.signature.is_some();
        let too_long = self.trailers.length > TRAILERS_LEN_MAX;
        if !self.has_trailer || repeated || late || too_long || name.is_empty() {
            return Err(malformed_trailer());
        }
        if name == TRAILER_SIGNATURE {
            self.trailers.signature = Some(value.to_owned());
        } else {
            self.trailers.lines.push((name, value.to_owned()));
        }
        Ok(State::Trailer)
    }

    /// Checks the signature of the trailers. It is required for a signed trailer and not allowed
    /// otherwise.
    fn check_trailers(&mut self) -> Result<(), S3Error> {
        let signed = self.has_trailer && self.chain.is_some();
        match (&mut self.chain, &self.trailers.signature) {
            (Some(chain), Some(signature)) if signed => {
                let lines = self.trailers.lines.iter();
                let text: String = lines
                    .map(|(name, value)| format!("{name}:{value}\n"))
                    .collect();
                chain.check_trailer(text.as_bytes(), signature)
            }
            (_, None) if !signed => Ok(()),
            _ => Err(malformed_trailer()),
        }
    }
}

impl Chunk {
    /// Returns how many of the `available` bytes belong to this chunk, and subtracts them from its
    /// remaining length.
    fn take(&mut self, available: usize) -> usize {
        let available_u64 = available as u64;
        if available_u64 <= self.left {
            self.left -= available_u64;
            return available;
        }
        // The value is less than `available`, so it fits into `usize`.
        usize::try_from(std::mem::take(&mut self.left)).unwrap_or(available)
    }
}

/// Removes a LF before the CRLF of a trailer line. An example in AWS's documentation has it,
/// minio-go sends it, and AWS accepts it.
fn without_lf(text: &str) -> &str {
    match text.strip_suffix('\n') {
        Some(rest) if !rest.is_empty() => rest,
        _ => text,
    }
}

/// Splits `size;chunk-signature=signature` into the size and the signature. Like AWS, it accepts
/// blanks around each of the three fields.
fn split_signature(line: &str) -> Option<(&str, &str)> {
    let (size, extension) = line.split_once(';')?;
    let (name, signature) = extension.split_once('=')?;
    (trim(name) == "chunk-signature").then(|| (trim(size), trim(signature)))
}

fn trim(text: &str) -> &str {
    text.trim_matches([' ', '\t'])
}

fn parse_size(text: &str) -> Result<u64, S3Error> {
    let digits = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let size = u64::from_str_radix(text, 16).ok().filter(|_| digits);
    size.ok_or_else(|| malformed("a chunk size is not a number"))
}

fn malformed(what: &str) -> S3Error {
    S3Error::because(
        Code::InvalidRequest,
        format!("The aws-chunked body is malformed: {what}."),
    )
}

fn malformed_trailer() -> S3Error {
    S3Error::new(Code::MalformedTrailerError)
}

#[cfg(test)]
mod tests;
