//! Decoding and verification of request bodies, without I/O.
//!
//! ```text
//!   for each frame { while let Some(run) = upload.next(&mut frame)? { buffer.extend(run) } }
//!   upload.digest(&buffer);               // hash the buffer that is stored
//!   let verified = upload.finish()?;      // the body can be committed only after this
//! ```

use bytes::{Bytes, BytesMut};
use cairn_model::limits::{PUT_LEN_MAX, XML_LEN_MAX};

use crate::chunked::{Decoder, Trailers};
use crate::decimal::decimal;
use crate::digest::{self, Digests, EtagKind, Expect, Hashes, MultipartChecksum, Verified};
use crate::error::{Code, S3Error};
use crate::form::FormFile;
use crate::head::Head;
use crate::op::Op;
use crate::sigv4::PayloadSigning;

/// The body of a `PutObject` or `UploadPart`, or the file of a form.
#[derive(Clone, Debug)]
pub struct Upload {
    framing: Framing,
    digests: Digests,
    decoded_len: u64,
}

#[derive(Clone, Debug)]
enum Framing {
    /// The body has no framing. Holds the number of bytes that are still missing.
    Plain(u64),
    Chunked(Box<Decoder>),
    Form(Box<FormFile>),
}

impl Upload {
    /// Prepares the body of a `PutObject`.
    ///
    /// # Errors
    /// `MissingContentLength`, `EntityTooLarge`, `InvalidRequest` for lengths that differ, and the
    /// errors of [`digest::expect`].
    pub fn for_object(head: &Head, payload: &PayloadSigning) -> Result<Self, S3Error> {
        Self::new(head, payload, digest::expect(head, payload)?)
    }

    /// Prepares the body of an `UploadPart`. `upload` has the checksum settings of the multipart
    /// upload.
    ///
    /// # Errors
    /// The errors of [`Upload::for_object`] and [`Expect::for_part`].
    pub fn for_part(
        head: &Head,
        payload: &PayloadSigning,
        upload: MultipartChecksum,
    ) -> Result<Self, S3Error> {
        Self::new(
            head,
            payload,
            digest::expect(head, payload)?.for_part(upload)?,
        )
    }

    /// Prepares the file of a form. `head` is that of the equivalent `PutObject`.
    ///
    /// # Errors
    /// The errors of [`digest::expect`].
    pub fn for_form(head: &Head, file: FormFile) -> Result<Self, S3Error> {
        let expect = digest::expect(head, &PayloadSigning::Unsigned)?;
        Ok(Self {
            decoded_len: file.certain(),
            framing: Framing::Form(Box::new(file)),
            digests: Digests::new(expect),
        })
    }

    fn new(head: &Head, payload: &PayloadSigning, expect: Expect) -> Result<Self, S3Error> {
        let decoded_len = decoded_len(head, payload)?;
        if decoded_len > PUT_LEN_MAX {
            return Err(S3Error::new(Code::EntityTooLarge)
                .with("ProposedSize", decoded_len.to_string())
                .with("MaxSizeAllowed", PUT_LEN_MAX.to_string()));
        }
        let framing = match Decoder::new(payload, decoded_len) {
            Some(decoder) => Framing::Chunked(Box::new(decoder)),
            None => Framing::Plain(decoded_len),
        };
        Ok(Self {
            framing,
            digests: Digests::new(expect),
            decoded_len,
        })
    }

    /// Chooses the kind of the ETag, before the body is read. The default is the MD5.
    #[must_use]
    pub fn with_etag(self, etag: EtagKind) -> Self {
        Self {
            digests: self.digests.with_etag(etag),
            ..self
        }
    }

    /// Returns the length of the object or part, without framing. The file of a form may be longer
    /// until [`Upload::find_end`] has found its end.
    #[must_use]
    pub fn decoded_len(&self) -> u64 {
        self.decoded_len
    }

    /// Returns whether the end of the payload has to be found first, with [`Upload::find_end`].
    #[must_use]
    pub fn is_open_ended(&self) -> bool {
        matches!(&self.framing, Framing::Form(file) if file.is_open_ended())
    }

    /// Takes all bytes of `frame`, in which the payload may end. All payload before that must have
    /// been taken with [`Upload::next`]. Returns the number of bytes by which the payload is longer
    /// than [`Upload::decoded_len`] was, or `None` if the rest of the body is needed.
    ///
    /// # Errors
    /// `MalformedPOSTRequest`, `InvalidArgument`, `EntityTooLarge` and `EntityTooSmall`.
    pub fn find_end(&mut self, frame: &mut Bytes) -> Result<Option<u64>, S3Error> {
        let Framing::Form(file) = &mut self.framing else {
            return Ok(Some(0));
        };
        let rest = file.find_end(frame, self.decoded_len)?;
        self.decoded_len += rest.unwrap_or_default();
        Ok(rest)
    }

    /// Takes the next bytes of payload from the beginning of `frame`. Returns `None` when the frame
    /// is empty. The returned bytes share the memory of the frame. The caller must pass all of them
    /// to [`Upload::digest`], in pieces of any size.
    ///
    /// # Errors
    /// The errors of [`Decoder::next`], and `IncompleteBody` for an unframed body that is longer
    /// than announced.
    pub fn next(&mut self, frame: &mut Bytes) -> Result<Option<Bytes>, S3Error> {
        match &mut self.framing {
            Framing::Chunked(decoder) => decoder.next(frame),
            Framing::Form(file) => file.next(frame),
            Framing::Plain(left) => {
                let all = std::mem::take(frame);
                let rest = left.checked_sub(all.len() as u64);
                *left = rest.ok_or_else(|| S3Error::new(Code::IncompleteBody))?;
                Ok(Some(all).filter(|all| !all.is_empty()))
            }
        }
    }

    /// Adds the next piece of the payload to the digests. Returns the CRC-64/NVME of the payload so
    /// far.
    pub fn digest(&mut self, piece: &[u8]) -> u64 {
        self.digests.update(piece);
        self.digests.crc64nvme()
    }

    /// Like [`Upload::digest`], but leaves the MD5 and the SHA-256 to the caller.
    pub fn digest_checksums(&mut self, piece: &[u8]) -> u64 {
        self.digests.update_checksums(piece);
        self.digests.crc64nvme()
    }

    /// Returns the decoder of an aws-chunked body.
    pub fn decoder(&mut self) -> Option<&mut Decoder> {
        match &mut self.framing {
            Framing::Chunked(decoder) => Some(decoder),
            Framing::Plain(_) | Framing::Form(_) => None,
        }
    }

    /// Returns the MD5 and the SHA-256, see [`Hashes`].
    pub fn hashes(&mut self) -> &mut Hashes {
        self.digests.hashes()
    }

    /// Checks that the body is complete and matches its declared digests.
    ///
    /// # Errors
    /// `IncompleteBody`, also if a part of the payload was not digested, and the
    /// errors of [`Digests::finish`].
    pub fn finish(self) -> Result<Verified, S3Error> {
        let trailers = match self.framing {
            Framing::Chunked(decoder) => decoder.finish()?,
            Framing::Plain(_) | Framing::Form(_) => Trailers::default(),
        };
        if self.digests.length() != self.decoded_len {
            return Err(S3Error::new(Code::IncompleteBody));
        }
        self.digests.finish(trailers.lines())
    }
}

/// Returns the length of the payload: `x-amz-decoded-content-length` for a chunked body, and
/// otherwise `Content-Length`.
fn decoded_len(head: &Head, payload: &PayloadSigning) -> Result<u64, S3Error> {
    let missing = || S3Error::new(Code::MissingContentLength);
    let announced = decoded_header(head)?;
    if payload.is_chunked() {
        return announced.ok_or_else(missing);
    }
    let length = head.content_length()?.ok_or_else(missing)?;
    match announced {
        // The client sends a framed body without announcing the framing. It would be stored as part
        // of the object.
        Some(other) if other != length => {
            let message = "x-amz-decoded-content-length needs a streaming x-amz-content-sha256.";
            Err(S3Error::because(Code::InvalidRequest, message))
        }
        _ => Ok(length),
    }
}

fn decoded_header(head: &Head) -> Result<Option<u64>, S3Error> {
    const NAME: &str = "x-amz-decoded-content-length";
    let Some(text) = head.header(NAME)? else {
        return Ok(None);
    };
    let message = "The decoded content length is not a number.";
    decimal(text)
        .map(Some)
        .ok_or_else(|| S3Error::argument(NAME, text, message))
}

/// The body of an operation that reads a document or nothing. Its length is limited, and it is
/// verified as a whole.
///
/// Some HTTP libraries send a body with every request. S3 ignores the body of a GET, HEAD or
/// DELETE, and the headers that describe it.
#[derive(Clone, Debug)]
pub struct Document {
    /// `None` if an empty body is expected and the client declared no digests.
    digests: Option<Digests>,
    bytes: BytesMut,
    announced: Option<u64>,
    limit: u64,
    declared: bool,
    /// The number of bytes discarded so far, if the operation ignores its body.
    ignored: Option<u64>,
}

impl Document {
    /// Prepares the body of `op`.
    ///
    /// # Errors
    /// - `MaxMessageLengthExceeded` if the announced length exceeds the limit of the operation.
    /// - `UnexpectedContent` if the operation reads no document.
    /// - `InvalidRequest` for an aws-chunked body, which is allowed for objects only.
    /// - The errors of [`digest::expect`].
    pub fn new(head: &Head, op: Op, payload: &PayloadSigning) -> Result<Self, S3Error> {
        let (announced, limit) = (head.content_length()?, op.document_len_max());
        if matches!(op.method(), "GET" | "HEAD" | "DELETE") {
            return Self::ignored(announced);
        }
        if payload.is_chunked() {
            let message = format!("{} does not take a streaming payload.", op.name());
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        let expect = if limit == 0 || op == Op::CompleteMultipartUpload {
            digest::expect_without_checksum(head, payload)?
        } else {
            digest::expect(head, payload)?
        };
        let declared = expect.is_declared();
        if announced.is_some_and(|length| length > limit) {
            return Err(too_long(limit));
        }
        let is_nothing = limit == 0 && !declared && payload.may_be_empty();
        Ok(Self {
            digests: (!is_nothing).then(|| Digests::new(expect)),
            bytes: BytesMut::new(),
            announced,
            limit,
            declared,
            ignored: None,
        })
    }

    /// Prepares a body that the operation ignores. It is read to its end, so that the connection
    /// can be used again, and may be as long as most documents.
    fn ignored(announced: Option<u64>) -> Result<Self, S3Error> {
        if announced.is_some_and(|length| length > XML_LEN_MAX) {
            return Err(too_long(XML_LEN_MAX));
        }
        Ok(Self {
            digests: None,
            bytes: BytesMut::new(),
            announced: None,
            limit: XML_LEN_MAX,
            declared: false,
            ignored: Some(0),
        })
    }

    /// Returns whether the operation ignores its body. Nothing of it is kept in this case.
    #[must_use]
    pub fn is_ignored(&self) -> bool {
        self.ignored.is_some()
    }

    /// Returns whether the client sent a Content-MD5 or a checksum, which `DeleteObjects` requires.
    #[must_use]
    pub fn is_declared(&self) -> bool {
        self.declared
    }

    /// Adds a frame.
    ///
    /// # Errors
    /// `MaxMessageLengthExceeded` or `UnexpectedContent`.
    pub fn push(&mut self, frame: &[u8]) -> Result<(), S3Error> {
        if let Some(dropped) = &mut self.ignored {
            *dropped += frame.len() as u64;
            return if *dropped > self.limit {
                Err(too_long(self.limit))
            } else {
                Ok(())
            };
        }
        if (self.bytes.len() + frame.len()) as u64 > self.limit {
            return Err(too_long(self.limit));
        }
        if let Some(digests) = &mut self.digests {
            digests.update(frame);
        }
        self.bytes.extend_from_slice(frame);
        Ok(())
    }

    /// Verifies and returns the document after the end of the body.
    ///
    /// # Errors
    /// `IncompleteBody`, and the errors of [`Digests::finish`].
    pub fn finish(self) -> Result<Bytes, S3Error> {
        if self
            .announced
            .is_some_and(|length| length != self.bytes.len() as u64)
        {
            return Err(S3Error::new(Code::IncompleteBody));
        }
        if let Some(digests) = self.digests {
            digests.finish(&[])?;
        }
        Ok(self.bytes.freeze())
    }
}

fn too_long(limit: u64) -> S3Error {
    if limit == 0 {
        return S3Error::new(Code::UnexpectedContent);
    }
    S3Error::new(Code::MaxMessageLengthExceeded).with("MaxMessageLengthBytes", limit.to_string())
}

#[cfg(test)]
mod tests;
