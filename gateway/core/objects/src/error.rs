//! The error type of all protocols: a [`Code`], a message, and the extra elements and headers that
//! AWS adds.
//!
//! ```text
//!   S3Error::new(Code::NoSuchKey)          the code and its default message
//!       .with("Key", key)                  extra elements of the error document
//!       .header("x-amz-..", ..)            extra response headers
//! ```
//!
//! Each protocol renders the error in its own format.

mod code;

use std::borrow::Cow;
use std::fmt;

pub use code::Code;

/// An error response, with the codes and messages of S3.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Error {
    code: Code,
    message: Cow<'static, str>,
    details: Option<Box<Details>>,
}

/// The parts that few errors have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Details {
    fields: Vec<(&'static str, String)>,
    headers: Vec<(&'static str, String)>,
    note: Option<Note>,
}

/// What the operator's log says about an error.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Note {
    Text(String),
    OtherStore,
}

impl S3Error {
    /// Creates an error with AWS's default message.
    #[must_use]
    pub fn new(code: Code) -> Self {
        Self {
            code,
            message: Cow::Borrowed(code.message()),
            details: None,
        }
    }

    /// Creates an error with a specific message.
    #[must_use]
    pub fn because(code: Code, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            code,
            message: message.into(),
            details: None,
        }
    }

    /// Creates an `InvalidArgument` with the name and the value of the argument.
    #[must_use]
    pub fn argument(
        name: impl Into<String>,
        value: impl Into<String>,
        message: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self::because(Code::InvalidArgument, message)
            .with("ArgumentName", name)
            .with("ArgumentValue", value)
    }

    /// Creates a `NotImplemented` that names the missing feature.
    #[must_use]
    pub fn not_implemented(what: impl fmt::Display) -> Self {
        Self::because(Code::NotImplemented, format!("{what} is not implemented."))
    }

    /// Adds an element to the error document, after `Message`.
    #[must_use]
    pub fn with(mut self, element: &'static str, text: impl Into<String>) -> Self {
        self.details().fields.push((element, text.into()));
        self
    }

    /// Adds a response header. The name must be in lower case.
    #[must_use]
    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.details().headers.push((name, value.into()));
        self
    }

    /// Removes the extra response headers.
    #[must_use]
    pub fn without_headers(mut self) -> Self {
        if let Some(details) = &mut self.details {
            details.headers.clear();
        }
        self
    }

    /// Adds a note for the operator's log. The client does not see it.
    #[must_use]
    pub fn noting(mut self, note: impl Into<String>) -> Self {
        self.details().note = Some(Note::Text(note.into()));
        self
    }

    /// Notes that the source of an import has caused the error, and not this store.
    pub fn of_other_store(mut self) -> Self {
        self.details().note = Some(Note::OtherStore);
        self
    }

    /// Whether this is an error [of the other store](Self::of_other_store).
    pub fn is_of_other_store(&self) -> bool {
        self.details
            .as_ref()
            .is_some_and(|details| details.note == Some(Note::OtherStore))
    }

    /// Returns the note for the operator's log.
    #[must_use]
    pub fn note(&self) -> Option<&str> {
        Some(match self.details.as_ref()?.note.as_ref()? {
            Note::Text(text) => text,
            Note::OtherStore => "the other store",
        })
    }

    /// Returns the error code.
    #[must_use]
    pub fn code(&self) -> Code {
        self.code
    }

    /// Returns the HTTP status.
    #[must_use]
    pub fn status(&self) -> u16 {
        self.code.status()
    }

    /// Returns the message.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Whether the error says no more than its code.
    pub fn has_default_message(&self) -> bool {
        self.message == self.code.message()
    }

    /// Returns the message if it is a constant, which cannot quote a request.
    #[must_use]
    pub fn constant_message(&self) -> Option<&str> {
        matches!(self.message, Cow::Borrowed(_)).then(|| self.message())
    }

    /// Returns the text of an extra element.
    #[must_use]
    pub fn field(&self, element: &str) -> Option<&str> {
        let fields = &self.details.as_ref()?.fields;
        fields
            .iter()
            .find(|(name, _)| *name == element)
            .map(|(_, text)| text.as_str())
    }

    /// Returns the extra elements in the order in which they were added.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let fields = self.details.iter().flat_map(|details| &details.fields);
        fields.map(|(name, text)| (*name, text.as_str()))
    }

    /// Returns the extra response headers, with names in lower case.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let headers = self.details.iter().flat_map(|details| &details.headers);
        headers.map(|(name, value)| (*name, value.as_str()))
    }

    fn details(&mut self) -> &mut Details {
        self.details.get_or_insert_default()
    }
}

impl From<Code> for S3Error {
    fn from(code: Code) -> Self {
        Self::new(code)
    }
}

impl fmt::Display for S3Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code.as_str(), self.message)
    }
}

impl std::error::Error for S3Error {}

impl Code {
    /// Returns the message if `text` is a displayed [`S3Error`] with this code. Jobs store their errors in that form.
    pub fn message_in(self, text: &str) -> Option<&str> {
        text.strip_prefix(self.as_str())?.strip_prefix(": ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_is_read_back_from_the_text_of_an_error() {
        let text = S3Error::because(Code::NoSuchBucketPolicy, "a: b").to_string();
        assert_eq!(Code::NoSuchBucketPolicy.message_in(&text), Some("a: b"));
        assert_eq!(Code::NoSuchBucket.message_in(&text), None);
    }

    #[test]
    fn every_code_has_its_own_name_and_an_error_status() {
        let names: std::collections::BTreeSet<_> = Code::ALL.iter().map(|c| c.as_str()).collect();
        assert_eq!(names.len(), Code::ALL.len());
        for code in Code::ALL {
            let status = code.status();
            let wanted = status == 304 || (400..600).contains(&status);
            assert!(wanted, "{code:?}");
            assert!(!code.message().is_empty());
        }
        assert_eq!(Code::SlowDown.status(), 503);
        assert_eq!(Code::InternalError.status(), 500);
    }

    /// The expected messages are taken from responses of S3.
    #[test]
    fn errors_are_worded_and_numbered_as_s3_does() {
        for (code, status, message) in [
            (Code::AccessDenied, 403, "Access Denied"),
            (
                Code::BucketNotEmpty,
                409,
                "The bucket you tried to delete is not empty",
            ),
            (
                Code::EntityTooSmall,
                400,
                "Your proposed upload is smaller than the minimum allowed size",
            ),
            (
                Code::InvalidRange,
                416,
                "The requested range is not satisfiable",
            ),
            (Code::KeyTooLongError, 400, "Your key is too long"),
            (
                Code::NoSuchBucket,
                404,
                "The specified bucket does not exist",
            ),
            (Code::NoSuchKey, 404, "The specified key does not exist."),
            (Code::NoSuchTagSet, 404, "The TagSet does not exist"),
            (
                Code::NoSuchUpload,
                404,
                "The specified upload does not exist. The upload ID may be invalid, or the upload \
                 may have been aborted or completed.",
            ),
            (
                Code::PreconditionFailed,
                412,
                "At least one of the pre-conditions you specified did not hold",
            ),
        ] {
            assert_eq!((code.status(), code.message()), (status, message));
        }
    }

    #[test]
    fn an_error_is_small_enough_to_return() {
        assert!(size_of::<S3Error>() <= 48);
    }
}
