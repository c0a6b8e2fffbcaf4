//! Reads the fields that precede the file. Only they are kept in memory, and their length is limited.

use bytes::{Buf, BytesMut};
use cairn_model::limits::FORM_LEN_MAX;
use memchr::memmem::find;

use super::multipart::{self, Next, malformed};
use super::{Form, FormFile};
use crate::error::{Code, S3Error};
use crate::head::Head;

/// Reads a form up to the beginning of its file.
#[derive(Debug)]
pub struct FormReader {
    delimiter: Vec<u8>,
    /// The number of bytes of the body that have not been received yet.
    left: u64,
    /// The received bytes that have not been read yet.
    buffer: BytesMut,
    /// The number of further bytes that may precede the file.
    room: usize,
    form: Form,
}

impl FormReader {
    /// Prepares the body of a request.
    ///
    /// # Errors
    /// `PreconditionFailed` if the body is not `multipart/form-data`, `MalformedPOSTRequest` for an invalid boundary,
    /// and `MissingContentLength`.
    pub fn new(head: &Head) -> Result<Self, S3Error> {
        let content_type = head.header("content-type")?.unwrap_or_default();
        let delimiter = multipart::delimiter(content_type)?;
        let length = head.content_length()?;
        // The first delimiter has no line end before it if the body begins with it.
        let before = b"\r\n";
        Ok(Self {
            delimiter,
            left: length.ok_or_else(|| S3Error::new(Code::MissingContentLength))?,
            buffer: BytesMut::from(&before[..]),
            room: FORM_LEN_MAX + before.len(),
            form: Form::default(),
        })
    }

    /// Adds the next bytes of the body. Returns the fields and the file when the file begins.
    ///
    /// # Errors
    /// - `MalformedPOSTRequest` for an invalid body.
    /// - `MaxPostPreDataLengthExceeded` if the fields are too long or too many.
    /// - `InvalidArgument` if the form has no file.
    /// - `IncompleteBody` if the body is longer than announced.
    pub fn push(&mut self, frame: &[u8]) -> Result<Option<(Form, FormFile)>, S3Error> {
        let left = self.left.checked_sub(frame.len() as u64);
        self.left = left.ok_or_else(|| S3Error::new(Code::IncompleteBody))?;
        self.buffer.extend_from_slice(frame);
        loop {
            let part = match multipart::next(&self.buffer, &self.delimiter)? {
                Next::Part(part) => part,
                Next::End => return Err(wrong_number_of_files(0)),
                Next::Incomplete => return self.more(),
            };
            if part.is_file() {
                self.take(part.content)?;
                let ahead = self.buffer.split().freeze();
                let left = self.left + ahead.len() as u64;
                let mut form = std::mem::take(&mut self.form);
                // Without a name, the placeholder stays, as on AWS.
                if let Some(path) = &part.file_name {
                    form.name_file(path)?;
                }
                let file = FormFile::new(&self.delimiter, ahead, left);
                return Ok(Some((form, file)));
            }
            let content = self.buffer.get(part.content..).unwrap_or_default();
            let Some(length) = find(content, &self.delimiter) else {
                return self.more();
            };
            let (value, _) = content.split_at(length);
            self.form.add(part.name, multipart::text(value)?)?;
            self.take(part.content + length)?;
        }
    }

    /// Creates the error for a body that has ended before its file.
    #[must_use]
    pub fn ended(&self) -> S3Error {
        malformed("It ends before the field named file.")
    }

    /// Waits for the next bytes.
    fn more<T>(&self) -> Result<Option<T>, S3Error> {
        if self.buffer.len() > self.room {
            Err(too_long())
        } else {
            Ok(None)
        }
    }

    /// Removes bytes that have been read.
    fn take(&mut self, length: usize) -> Result<(), S3Error> {
        self.room = self.room.checked_sub(length).ok_or_else(too_long)?;
        self.buffer.advance(length);
        Ok(())
    }
}

/// Creates the error for a form with too many or too long fields. A file in a field of another name counts as one.
pub(super) fn too_long() -> S3Error {
    let code = Code::MaxPostPreDataLengthExceeded;
    let message = format!(
        "{} The file must be in the field named file.",
        code.message()
    );
    S3Error::because(code, message).with("MaxPostPreDataLengthBytes", FORM_LEN_MAX.to_string())
}

/// Creates the error for a form that does not have exactly one file.
pub(super) fn wrong_number_of_files(count: u32) -> S3Error {
    let message = "POST requires exactly one file upload per request.";
    S3Error::argument("file", count.to_string(), message)
}
