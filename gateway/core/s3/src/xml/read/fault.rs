//! Errors in documents, with their position and the expected content.

use std::fmt::Display;

use quick_xml::de::DeError;
use quick_xml::events::Event;
use quick_xml::reader::Reader;

use crate::error::{Code, S3Error};

/// The maximum length of an explanation, which may quote the document.
const EXPLANATION_LEN_MAX: usize = 300;

/// Creates a `MalformedXML` with an explanation. Operations use it for errors that only they can
/// detect.
pub(crate) fn malformed(why: impl Display) -> S3Error {
    let why: String = why.to_string().chars().take(EXPLANATION_LEN_MAX).collect();
    let message = format!("{}: {why}", Code::MalformedXML.message());
    S3Error::because(Code::MalformedXML, message)
}

/// An error in a document.
#[derive(Debug)]
pub(super) struct Fault {
    /// The offset of the error in bytes.
    at: usize,
    why: String,
}

impl Fault {
    pub(super) fn new(at: usize, why: impl Into<String>) -> Self {
        let why = why.into();
        Self { at, why }
    }

    /// Describes a well-formed document with unexpected content. `read` is the offset at which
    /// serde detected the error, which may be some elements later.
    pub(super) fn of_schema(text: &str, error: &DeError, read: usize) -> Self {
        // The message of serde is: unknown field `Key`, expected one of `Object`, `Quiet`
        let message = error.to_string();
        let unknown = message.strip_prefix("unknown field `");
        let unknown = unknown.and_then(|rest| rest.split_once('`'));
        let found = unknown.and_then(|(name, expected)| find(text, name, expected));
        Self::new(
            found.unwrap_or(read),
            message.replace("field `", "element `"),
        )
    }

    pub(super) fn refuse(&self, text: &str) -> S3Error {
        let before = text.get(..self.at).unwrap_or(text);
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or_default();
        let column = column.chars().count() + 1;
        malformed(format_args!("line {line}, column {column}: {}", self.why))
    }
}

/// Finds the first element with this name that can be the unexpected one. If the parent of an
/// element is among the `expected` names, the element is one level deeper, where its name may be
/// allowed.
fn find(text: &str, name: &str, expected: &str) -> Option<usize> {
    let mut reader = Reader::from_str(text);
    let mut parents: Vec<String> = Vec::new();
    loop {
        let at = usize::try_from(reader.buffer_position()).ok()?;
        let event = reader.read_event().ok()?;
        match &event {
            Event::Start(start) | Event::Empty(start) => {
                let parent = parents.last().map(|parent| format!("`{parent}`"));
                let is_deeper = parent.is_some_and(|parent| expected.contains(&parent));
                if start.local_name().as_ref() == name && !is_deeper {
                    return Some(at);
                }
            }
            Event::End(_) => drop(parents.pop()),
            Event::Eof => return None,
            _ => {}
        }
        if let Event::Start(start) = &event {
            parents.push(start.local_name().as_ref().to_owned());
        }
    }
}
