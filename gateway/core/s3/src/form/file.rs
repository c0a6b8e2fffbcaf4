//! The file of a form. It ends at the next delimiter, so its length is not known in advance.
//!
//! ```text
//!   │ fields │ file ................................... │ --boundary--   or   --boundary, more fields │
//!            │◄───────── certain ────────────────►│◄── the last 20 KiB of the body: in memory ───────►│
//! ```
//!
//! The disks need the length of a chunk before its first byte. At most 20 KiB may follow the file, so all bytes before
//! the last 20 KiB certainly belong to it. They are passed on as they arrive. The end of the file is found when the
//! whole body has been received. A body of up to 84 KiB is kept in memory as a whole, so that a body that is
//! stored as it arrives is a long one for the limits of the gateway too.

use bytes::{Bytes, BytesMut};
use cairn_model::limits::{CELL_LEN, FORM_LEN_MAX};
use memchr::memmem::{Finder, find};

use super::LengthRange;
use super::multipart::{self, Next, malformed};
use super::reader::wrong_number_of_files;
use crate::error::{Code, S3Error};

/// The file of a form, which is taken out of the frames of the request body.
#[derive(Clone, Debug)]
pub struct FormFile {
    delimiter: Finder<'static>,
    lengths: LengthRange,
    /// Bytes of the body that were received together with the fields.
    ahead: Bytes,
    /// The number of bytes of the body that follow the fields and have not been taken yet.
    left: u64,
    /// The number of these bytes that certainly belong to the file.
    certain: u64,
    /// The last bytes of the file so far, in which a delimiter may begin.
    border: Vec<u8>,
    /// The end of the body, after `border`.
    end: BytesMut,
    /// The end of the file, once it is known.
    rest: Option<Bytes>,
}

impl FormFile {
    /// Begins with the bytes after the head of the part. `left` counts all bytes that follow it, including `ahead`.
    pub(super) fn new(delimiter: &[u8], ahead: Bytes, left: u64) -> Self {
        let certain = left.saturating_sub(FORM_LEN_MAX as u64);
        let certain = if certain > u64::from(CELL_LEN) {
            certain
        } else {
            0
        };
        Self {
            delimiter: Finder::new(delimiter).into_owned(),
            lengths: LengthRange::default(),
            ahead,
            left,
            certain,
            border: Vec::new(),
            end: BytesMut::new(),
            rest: None,
        }
    }

    /// Limits the length of the file.
    ///
    /// # Errors
    /// `EntityTooLarge` and `EntityTooSmall`, if no end of this body can give the file an allowed length.
    pub fn limited(mut self, lengths: LengthRange) -> Result<Self, S3Error> {
        let delimiter = self.delimiter.needle().len() as u64;
        let longest = self.left.saturating_sub(delimiter + b"--".len() as u64);
        // Most clients send the file last and a line end after the last delimiter.
        let usual = longest.saturating_sub(b"\r\n".len() as u64);
        lengths.check_max(self.certain, usual.max(self.certain))?;
        lengths.check_min(longest)?;
        self.lengths = lengths;
        Ok(self)
    }

    /// Returns the number of bytes that certainly belong to the file and have not been taken yet.
    #[must_use]
    pub fn certain(&self) -> u64 {
        self.certain
    }

    /// Returns how many bytes will be in memory when the end of the file is found.
    #[must_use]
    pub fn kept(&self) -> u64 {
        self.left - self.certain
    }

    /// Returns whether the end of the file has not been found yet.
    pub(crate) fn is_open_ended(&self) -> bool {
        self.rest.is_none()
    }

    /// Takes the next bytes of the file from the beginning of `frame`. Returns `None` when the frame is empty.
    ///
    /// # Errors
    /// `InvalidArgument` if more than 20 KiB follow the file.
    pub(crate) fn next(&mut self, frame: &mut Bytes) -> Result<Option<Bytes>, S3Error> {
        if let Some(rest) = &mut self.rest {
            return Ok(Some(std::mem::take(rest)).filter(|rest| !rest.is_empty()));
        }
        self.begin(frame);
        if frame.is_empty() {
            return Ok(None);
        }
        let most = usize::try_from(self.certain).unwrap_or(usize::MAX);
        if most == 0 {
            // The caller must look for the end first.
            return Err(S3Error::new(Code::InternalError));
        }
        let taken = frame.split_to(most.min(frame.len()));
        self.certain -= taken.len() as u64;
        self.left -= taken.len() as u64;
        self.check_border(&taken)?;
        Ok(Some(taken))
    }

    /// Takes all bytes of `frame`, which follow the certain ones. Returns the number of bytes that the file has after
    /// the certain ones, or `None` as long as the body is incomplete.
    ///
    /// # Errors
    /// - `MalformedPOSTRequest` if no delimiter follows the file, or the file contains the delimiter.
    /// - `InvalidArgument` for a second file.
    /// - `EntityTooLarge` and `EntityTooSmall`. `taken` is the length of the file so far.
    pub(crate) fn find_end(
        &mut self,
        frame: &mut Bytes,
        taken: u64,
    ) -> Result<Option<u64>, S3Error> {
        self.begin(frame);
        let more = std::mem::take(frame);
        let left = self.left.checked_sub(more.len() as u64);
        self.left = left.ok_or_else(|| S3Error::new(Code::IncompleteBody))?;
        self.end.extend_from_slice(&more);
        if self.left > 0 {
            return Ok(None);
        }
        let border = self.border.len();
        let end = [&self.border[..], &self.end[..]].concat();
        let at = self.delimiter.find(&end);
        let at = at.ok_or_else(|| malformed("No boundary follows the file."))?;
        let length = at.checked_sub(border).ok_or_else(too_much_follows)?;
        let (_, after) = end.split_at(at);
        multipart::check_line(after, self.delimiter.needle())?;
        check_alone(after, self.delimiter.needle())?;
        let rest = length as u64;
        self.lengths.check(taken + rest)?;
        self.rest = Some(self.end.split_to(length).freeze());
        self.end = BytesMut::new();
        Ok(Some(rest))
    }

    /// Begins with the bytes that were received together with the fields.
    fn begin(&mut self, frame: &mut Bytes) {
        if frame.is_empty() {
            *frame = std::mem::take(&mut self.ahead);
        }
    }

    /// Refuses a delimiter that ends in these certain bytes of the file.
    fn check_border(&mut self, taken: &[u8]) -> Result<(), S3Error> {
        let overlap = self.delimiter.needle().len() - 1;
        let (first, _) = taken.split_at(overlap.min(taken.len()));
        self.border.extend_from_slice(first);
        if self.delimiter.find(&self.border).is_some() || self.delimiter.find(taken).is_some() {
            return Err(too_much_follows());
        }
        let source = if taken.len() > overlap {
            taken
        } else {
            self.border.as_slice()
        };
        let (_, last) = source.split_at(source.len().saturating_sub(overlap));
        self.border = last.to_vec();
        Ok(())
    }
}

/// Refuses another file among the parts that follow the first one. All other parts are ignored, as on AWS.
fn check_alone(mut parts: &[u8], delimiter: &[u8]) -> Result<(), S3Error> {
    while let Ok(Next::Part(part)) = multipart::next(parts, delimiter) {
        if part.is_file() {
            return Err(wrong_number_of_files(2));
        }
        let content = parts.get(part.content..).unwrap_or_default();
        let next = find(content, delimiter).unwrap_or(content.len());
        parts = content.get(next..).unwrap_or_default();
    }
    Ok(())
}

/// Creates the error for a file that ends before its certain bytes do.
fn too_much_follows() -> S3Error {
    let message = format!(
        "POST requires exactly one file upload per request. More than {FORM_LEN_MAX} bytes follow the file."
    );
    S3Error::argument("file", "", message)
}
