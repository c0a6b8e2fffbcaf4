//! Determines where one HTTP/1 request ends and the next one begins.
//!
//! ```text
//!   Head ──empty line──> Length(n) | Chunked ──last byte──> Complete ──response sent──> Head
//!     └── framing error ──> Lost: one more response, which refuses the request
//! ```
//!
//! hyper parses the requests, and this module only follows the same bytes. There are two reasons:
//!
//! - hyper accepts framing that a proxy in front of it may read differently: repeated lengths,
//!   lines that end in LF alone, or other codings before `chunked`. Such a difference can hide a
//!   second request inside the first. After hyper has parsed the request, the difference is no
//!   longer visible.
//! - hyper reads ahead. It receives one request at a time, so that every head is checked.

use std::mem;

/// The framing state of a connection.
#[derive(Debug, Default)]
pub(super) struct Framing {
    state: State,
    /// Whether a head has been passed on whose response has not been sent yet.
    answering: bool,
    error: Option<FramingError>,
    /// The error in the chunked framing of the current request.
    broken: Option<FramingError>,
}

#[derive(Debug)]
enum State {
    Head(Head),
    Length(u64),
    Chunked(Chunked),
    Complete,
    Lost,
}

impl Default for State {
    fn default() -> Self {
        Self::Head(Head::default())
    }
}

/// The reason why the end of a request is ambiguous.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FramingError {
    /// The request has both Content-Length and Transfer-Encoding.
    Both,
    /// The request has several Content-Length headers, which may be equal.
    Lengths,
    /// Content-Length is not a decimal number.
    Length,
    /// Transfer-Encoding is not a single `chunked`.
    Coding,
    /// A line of the head ends in LF alone.
    BareLf,
    /// A header is continued on the next line.
    Folded,
    /// The previous request had a framing error.
    Lost,
    /// The size of a chunk is not a hexadecimal number, or does not fit into 64 bits.
    ChunkSize,
    /// The line with the size of a chunk does not end in CR LF.
    ChunkSizeLine,
    /// A chunk is not followed by CR LF.
    ChunkEnd,
    /// A line of the trailer does not end in CR LF.
    TrailerLine,
}

impl FramingError {
    /// Returns the message for the client.
    pub(super) fn message(self) -> &'static str {
        match self {
            Self::Both => "Content-Length and Transfer-Encoding must not be given together.",
            Self::Lengths => "Content-Length must be given once.",
            Self::Length => "Content-Length must be a number.",
            Self::Coding => "The only supported Transfer-Encoding is chunked, given once.",
            Self::BareLf => "Lines of a request head must end in CR LF.",
            Self::Folded => "Headers must not be folded.",
            Self::Lost => "The end of the previous request could not be determined.",
            Self::ChunkSize => {
                "The size of a chunk must be a hexadecimal number of at most 64 bits."
            }
            Self::ChunkSizeLine => "The line with the size of a chunk must end in CR LF.",
            Self::ChunkEnd => "A chunk must be as long as its size says, and be followed by CR LF.",
            Self::TrailerLine => "Lines of the trailer after the last chunk must end in CR LF.",
        }
    }
}

impl Framing {
    /// Returns how many of the next bytes belong to the current request. The caller passes the
    /// others again after the response has been sent.
    pub(super) fn pass(&mut self, bytes: &[u8]) -> usize {
        let mut passed = 0;
        while let Some(rest) = bytes.get(passed..).filter(|rest| !rest.is_empty()) {
            let taken = match &mut self.state {
                State::Complete if self.answering => break,
                State::Complete => {
                    self.state = State::default();
                    0
                }
                State::Lost => rest.len(),
                State::Head(head) => {
                    let taken = head.feed(rest);
                    if head.done {
                        self.end_head();
                    }
                    taken
                }
                State::Length(left) => {
                    let taken = rest.len().min(usize::try_from(*left).unwrap_or(usize::MAX));
                    *left -= taken as u64;
                    if *left == 0 {
                        self.state = State::Complete;
                    }
                    taken
                }
                State::Chunked(chunked) => match chunked.feed(rest) {
                    (taken, Progress::More) => taken,
                    (taken, Progress::End) => {
                        self.state = State::Complete;
                        taken
                    }
                    (_, Progress::Broken(error)) => {
                        self.broken = Some(error);
                        self.state = State::Lost;
                        0
                    }
                },
            };
            passed += taken;
        }
        passed
    }

    fn end_head(&mut self) {
        let State::Head(head) = mem::take(&mut self.state) else {
            return;
        };
        self.answering = true;
        (self.state, self.error) = match head.verdict() {
            Err(error) => (State::Lost, Some(error)),
            Ok(Body::Chunked) => (State::Chunked(Chunked::default()), None),
            Ok(Body::Length(0)) => (State::Complete, None),
            Ok(Body::Length(length)) => (State::Length(length), None),
        };
    }

    /// Returns whether a head has been passed on in part.
    pub(super) fn in_head(&self) -> bool {
        matches!(&self.state, State::Head(head) if head.started || !head.line.is_empty())
    }

    /// Returns whether the client may still be sending the last request.
    pub(super) fn is_unfinished(&self) -> bool {
        match &self.state {
            State::Complete => false,
            State::Head(_) => self.in_head(),
            State::Length(_) | State::Chunked(_) | State::Lost => true,
        }
    }

    /// Returns the error in the chunked framing. After it, the end of the body cannot be
    /// determined.
    pub(super) fn broken(&self) -> Option<FramingError> {
        self.broken
    }

    /// Records that hyper has parsed a head, and returns its framing error, if there is one.
    pub(super) fn begin(&mut self) -> Option<FramingError> {
        let unseen = !self.answering;
        self.answering = true;
        self.error.take().or(unseen.then_some(FramingError::Lost))
    }

    /// Records that the response has been sent or abandoned.
    pub(super) fn end(&mut self) {
        self.answering = false;
    }
}

enum Body {
    Length(u64),
    Chunked,
}

/// The parser for a request head.
#[derive(Debug, Default)]
struct Head {
    /// The beginning of the current line.
    line: Vec<u8>,
    started: bool,
    done: bool,
    lengths: u32,
    length: Option<u64>,
    codings: u32,
    chunked: bool,
    bare_lf: bool,
    folded: bool,
    was_cr: bool,
}

impl Head {
    /// The number of bytes kept of a line. Valid values of the relevant headers fit into it, and
    /// longer ones are refused.
    const LINE_KEPT: usize = 64;

    /// Reads bytes up to the end of the head, and returns their number.
    fn feed(&mut self, bytes: &[u8]) -> usize {
        let mut left = bytes;
        while let Some(length) = memchr::memchr(b'\n', left) {
            let (line, after) = left.split_at(length);
            // Only a line that has begun in earlier bytes is copied.
            if self.line.is_empty() {
                self.bare_lf |= !line.ends_with(b"\r");
                self.end_line(line.get(..Self::LINE_KEPT).unwrap_or(line));
            } else {
                self.keep(line);
                self.bare_lf |= !mem::take(&mut self.was_cr);
                let kept = mem::take(&mut self.line);
                self.end_line(&kept);
            }
            left = after.get(1..).unwrap_or_default();
            if self.done {
                return bytes.len() - left.len();
            }
        }
        self.keep(left);
        bytes.len()
    }

    /// Adds bytes to the current line.
    fn keep(&mut self, run: &[u8]) {
        let room = Self::LINE_KEPT.saturating_sub(self.line.len());
        self.line.extend_from_slice(run.get(..room).unwrap_or(run));
        if let Some(last) = run.last() {
            self.was_cr = *last == b'\r';
        }
    }

    /// Ends the line that begins with these bytes, which are at most [`Head::LINE_KEPT`].
    fn end_line(&mut self, kept: &[u8]) {
        let line = kept.strip_suffix(b"\r").unwrap_or(kept);
        if line.is_empty() {
            // Empty lines before the request line are skipped, as in hyper.
            self.done = self.started;
        } else if self.started {
            self.header(line);
        }
        self.started |= !line.is_empty();
    }

    fn header(&mut self, line: &[u8]) {
        self.folded |= line.first().is_some_and(u8::is_ascii_whitespace);
        // Only Content-Length and Transfer-Encoding matter.
        if !matches!(line.first(), Some(b'C' | b'c' | b'T' | b't')) {
            return;
        }
        let (name, value) = match line.iter().position(|byte| *byte == b':') {
            Some(colon) => line.split_at(colon),
            None => (line, b":".as_slice()),
        };
        let value = value.strip_prefix(b":").unwrap_or(value).trim_ascii();
        let name = name.trim_ascii();
        if name.eq_ignore_ascii_case(b"content-length") {
            self.lengths += 1;
            self.length = number(value).filter(|_| line.len() < Self::LINE_KEPT);
        } else if name.eq_ignore_ascii_case(b"transfer-encoding") {
            self.codings += 1;
            self.chunked = value.eq_ignore_ascii_case(b"chunked") && line.len() < Self::LINE_KEPT;
        }
    }

    fn verdict(&self) -> Result<Body, FramingError> {
        match (self.lengths, self.codings) {
            _ if self.bare_lf => Err(FramingError::BareLf),
            _ if self.folded => Err(FramingError::Folded),
            (0, 0) => Ok(Body::Length(0)),
            (1, 0) => self.length.map(Body::Length).ok_or(FramingError::Length),
            (0, 1) if self.chunked => Ok(Body::Chunked),
            (_, 0) => Err(FramingError::Lengths),
            (0, _) => Err(FramingError::Coding),
            _ => Err(FramingError::Both),
        }
    }
}

fn number(text: &[u8]) -> Option<u64> {
    let text = str::from_utf8(text).ok()?;
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| digits)
}

enum Progress {
    More,
    End,
    Broken(FramingError),
}

/// The parser for a chunked body. It is as strict as the decoder in hyper.
#[derive(Debug, Default)]
struct Chunked {
    part: Part,
    size: u64,
    digits: u32,
    /// Whether the current trailer line has any bytes.
    in_line: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Part {
    #[default]
    Size,
    Extension,
    SizeLf,
    Data,
    DataCr,
    DataLf,
    Trailer,
    TrailerLf,
}

impl Part {
    /// Returns the error for a byte that is not allowed at this position.
    fn rule(self, byte: u8) -> FramingError {
        match self {
            Self::Size if byte != b'\n' => FramingError::ChunkSize,
            Self::Size | Self::Extension | Self::SizeLf => FramingError::ChunkSizeLine,
            Self::Data | Self::DataCr | Self::DataLf => FramingError::ChunkEnd,
            Self::Trailer | Self::TrailerLf => FramingError::TrailerLine,
        }
    }
}

impl Chunked {
    fn feed(&mut self, bytes: &[u8]) -> (usize, Progress) {
        let mut at = 0;
        while let Some(byte) = bytes.get(at) {
            if self.part == Part::Data {
                let here = usize::try_from(self.size).unwrap_or(usize::MAX);
                let here = here.min(bytes.len() - at);
                self.size -= here as u64;
                at += here;
                if self.size == 0 {
                    self.part = Part::DataCr;
                }
                continue;
            }
            at += 1;
            match self.step(*byte) {
                Progress::More => {}
                other => return (at, other),
            }
        }
        (at, Progress::More)
    }

    fn step(&mut self, byte: u8) -> Progress {
        let broken = Progress::Broken(self.part.rule(byte));
        self.part = match (self.part, byte) {
            (Part::Size, byte) if byte.is_ascii_hexdigit() => {
                let digit = char::from(byte).to_digit(16).unwrap_or(0);
                self.digits += 1;
                match self.size.checked_mul(16) {
                    Some(size) => self.size = size + u64::from(digit),
                    None => return broken,
                }
                Part::Size
            }
            (Part::Size, _) if self.digits == 0 => return broken,
            (Part::Size, b'\t' | b' ' | b';') => Part::Extension,
            (Part::Size | Part::Extension, b'\r') => Part::SizeLf,
            (Part::Extension, b'\n') => return broken,
            (Part::Extension, _) => Part::Extension,
            (Part::SizeLf, b'\n') => {
                self.digits = 0;
                if self.size == 0 {
                    Part::Trailer
                } else {
                    Part::Data
                }
            }
            (Part::DataCr, b'\r') => Part::DataLf,
            (Part::DataLf, b'\n') => Part::Size,
            (Part::Trailer, b'\r') => Part::TrailerLf,
            (Part::Trailer, b'\n') => return broken,
            (Part::Trailer, _) => {
                self.in_line = true;
                Part::Trailer
            }
            (Part::TrailerLf, b'\n') if self.in_line => {
                self.in_line = false;
                Part::Trailer
            }
            (Part::TrailerLf, b'\n') => return Progress::End,
            _ => return broken,
        };
        Progress::More
    }
}

#[cfg(test)]
mod tests;
