//! What a run tells the user. The program decides how it is printed.

use serde::Serialize;

use crate::TransferError;

/// What a run has done to an object, a file or a bucket. A dry run would do it.
#[derive(Debug, Serialize)]
pub struct TransferChange<'a> {
    /// A verb such as `upload` or `delete`.
    pub action: &'a str,
    /// The URL or the path.
    pub name: String,
    /// The version that was deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version_id: Option<&'a str>,
    /// Whether another content had this name.
    pub replaced: bool,
}

impl TransferChange<'_> {
    /// Returns the name, with the version if there is one.
    #[must_use]
    pub fn subject(&self) -> String {
        match self.version_id {
            Some(id) => format!("{} (version {id})", self.name),
            None => self.name.clone(),
        }
    }
}

/// Shows what happens. The texts can contain any character of a key or a file name.
pub trait TransferOutput: Sync {
    /// An object or a file was written or deleted.
    fn change(&self, action: &str, subject: &str);
    /// Like [`Self::change`], with the details that a program needs.
    fn detailed_change(&self, change: &TransferChange<'_>) {
        self.change(change.action, &change.subject());
    }
    /// Something that the user should know, and that is no failure.
    fn note(&self, text: &str);
    /// Something was not transferred, and the run goes on.
    fn failure(&self, error: &TransferError);
    /// How far the run is.
    fn status(&self, text: &str);
}
