//! What can go wrong with a target, with one of its files, and with one chunk.

use std::fmt::Display;

/// The outcome of a read. A [`Fault`] concerns only this file, whereas an error ends the command.
pub(crate) type Read<T> = Result<Result<T, Fault>, ArchiveError>;

/// An operation on a target has failed. The text names the target or the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain("--backup"))]
pub struct ArchiveError {
    kind: ErrorKind,
    text: String,
    /// The backup before the one that is lost.
    previous: Option<String>,
}

/// The cause of an [`ArchiveError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The directory or the prefix is missing or empty.
    NoTarget,
    /// The directory or the prefix has other files, and no backups.
    NotEmpty,
    /// The target was written with another master key.
    WrongKey,
    /// A later release has written the target.
    NewerFormat,
    /// The target belongs to another store.
    OtherHistory,
    /// The target does not have the requested backup.
    NoBackup,
    /// A required file is damaged or missing.
    Damaged,
    /// The target does not respond. A later attempt may succeed.
    Unavailable,
    /// The target no longer accepts the temporary credentials.
    Expired,
    /// The target denies access, or is read-only.
    Refused,
    /// The target has no free space, or is a readable bucket that refuses new files.
    Full,
    /// Another backup or a prune has interfered.
    Changed,
    /// The input is invalid.
    Invalid,
}

impl ArchiveError {
    pub(crate) fn new(kind: ErrorKind, what: impl Display, why: impl Display) -> Self {
        let text = format!("{what}: {why}");
        Self {
            kind,
            text,
            previous: None,
        }
    }

    pub(crate) fn invalid(what: impl Display, why: impl Display) -> Self {
        Self::new(ErrorKind::Invalid, what, why)
    }

    /// Appends a sentence.
    pub(crate) fn and(self, sentence: impl Display) -> Self {
        let text = format!("{}. {sentence}", self.text);
        Self { text, ..self }
    }

    /// Declares the backup lost, and advises the one before it.
    pub(crate) fn with_previous(self, backup: impl Display) -> Self {
        let previous = Some(backup.to_string());
        Self { previous, ..self }
    }

    /// Returns the text for a command in which `option` selects a backup.
    pub fn explain(&self, option: &str) -> String {
        match &self.previous {
            Some(previous) => format!(
                "{}. This backup is lost. Select the previous backup with `{option} {previous}`",
                self.text
            ),
            None => self.text.clone(),
        }
    }

    /// The cause.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}

/// Turns damage into `None`, and passes on all other errors.
pub(crate) fn unless_damaged<T>(read: Result<T, ArchiveError>) -> Result<Option<T>, ArchiveError> {
    match read {
        Err(error) if error.kind == ErrorKind::Damaged => Ok(None),
        read => read.map(Some),
    }
}

/// Keeps a stream from continuing after an error or a dropped call, which would silently skip items. Only damaged rows
/// can be skipped, because their error reports the loss.
#[derive(Debug, Default)]
pub(crate) struct Fuse(Option<ArchiveError>);

impl Fuse {
    pub(crate) fn enter(&mut self) -> Result<(), ArchiveError> {
        match &self.0 {
            Some(error) => Err(error.clone()),
            None => {
                self.0 = Some(ArchiveError::invalid("backup", "a read was abandoned"));
                Ok(())
            }
        }
    }

    pub(crate) fn leave<T>(&mut self, outcome: Result<T, ArchiveError>) -> Result<T, ArchiveError> {
        let error = outcome.as_ref().err();
        self.0 = error
            .filter(|error| error.kind != ErrorKind::Damaged)
            .cloned();
        outcome
    }
}

/// What is wrong with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The file does not exist.
    #[error("missing")]
    Missing,
    /// A part of the file is unreadable, cut off or changed.
    #[error("damaged")]
    Damaged,
}

/// Why a backup does not have a chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The chunk was unreadable in the store when the backup was made.
    Gap,
    /// The chunk's part of a pack is damaged.
    Damaged {
        /// The path or URL of the pack.
        file: String,
    },
    /// No pack has the chunk.
    Missing {
        /// The path or URL of the missing pack, if the index still names it.
        file: Option<String>,
    },
}

impl Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Gap => f.write_str("the data was unreadable when the backup was made"),
            Self::Damaged { file } => write!(f, "{file} is damaged"),
            Self::Missing { file: Some(file) } => write!(f, "{file} is missing"),
            Self::Missing { file: None } => f.write_str("no file of the backup has the data"),
        }
    }
}
