//! Keeps the error number of the operating system while an error is explained, stored or passed on.

use std::error::Error;
use std::{fmt, io};

pub use rustix::io::Errno;

/// The text of an error, and the number of the system error that has caused it. Unlike most errors, it can be cloned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorMessage {
    text: String,
    errno: Option<Errno>,
}

impl ErrorMessage {
    /// Keeps the text and the number of an error.
    #[must_use]
    pub fn of(error: &(dyn Error + 'static)) -> Self {
        Self::caused_by(error, error.to_string())
    }

    /// Gives an error another text.
    #[must_use]
    pub fn caused_by(cause: &(dyn Error + 'static), text: String) -> Self {
        Self {
            text,
            errno: errno_of(cause),
        }
    }

    /// Recovers the number from the text of `io::Error`. This is only for errors that have passed a library or a protocol
    /// which keeps nothing but their text.
    #[must_use]
    pub fn parse(text: String) -> Self {
        let number = text
            .rsplit_once("(os error ")
            .and_then(|(_, rest)| rest.split_once(')')?.0.parse().ok());
        let is_full = text.contains(&io::ErrorKind::StorageFull.to_string());
        let errno =
            number.and_then(|number| Errno::from_io_error(&io::Error::from_raw_os_error(number)));
        Self {
            text,
            errno: errno.or(is_full.then_some(Errno::NOSPC)),
        }
    }
}

impl From<String> for ErrorMessage {
    fn from(text: String) -> Self {
        Self { text, errno: None }
    }
}

impl From<&str> for ErrorMessage {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl fmt::Display for ErrorMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Error for ErrorMessage {}

/// Returns the number of the system error among the causes of an error.
#[must_use]
pub fn errno_of(error: &(dyn Error + 'static)) -> Option<Errno> {
    if let Some(message) = error.downcast_ref::<ErrorMessage>() {
        return message.errno;
    }
    if let Some(number) = error.downcast_ref::<Errno>() {
        return Some(*number);
    }
    let Some(error) = error.downcast_ref::<io::Error>() else {
        return errno_of(error.source()?);
    };
    // `source` would skip the error that an `io::Error` wraps.
    Errno::from_io_error(error)
        .or_else(|| errno_of(error.get_ref()?))
        .or_else(|| (error.kind() == io::ErrorKind::StorageFull).then_some(Errno::NOSPC))
}
