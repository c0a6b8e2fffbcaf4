//! The refusals on which another site acts. They travel as text, so all releases must use these words.

use std::fmt;

use cairn_objects::Code;
use cairn_service::chunks::HAS_BEEN_DELETED;

/// The refusal by which a site learns of its removal.
pub(crate) const REMOVED: &str = "the caller was removed from the sites";

/// Returns the refusal of a page whose version is gone.
pub(crate) fn deleted_version() -> String {
    format!("the version {HAS_BEEN_DELETED}")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefusalCause {
    /// The peer has removed this site.
    Removed,
    /// The peer has deleted the chunk or the version.
    Deleted,
    /// The peer cannot read the chunk.
    Lost,
    Unknown,
}

/// A refusal by another site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerRefusal {
    pub(crate) cause: RefusalCause,
    text: String,
}

impl PeerRefusal {
    pub(crate) fn parse(text: String) -> Self {
        let cause = if text == REMOVED {
            RefusalCause::Removed
        } else if text.contains(HAS_BEEN_DELETED) {
            RefusalCause::Deleted
        } else if text.contains(Code::DataLost.message()) {
            RefusalCause::Lost
        } else {
            RefusalCause::Unknown
        };
        Self { cause, text }
    }
}

impl fmt::Display for PeerRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusals_of_this_and_earlier_releases_keep_their_cause_and_text() {
        for (text, cause) in [
            (REMOVED, RefusalCause::Removed),
            (
                "the caller was removed from the sites",
                RefusalCause::Removed,
            ),
            (deleted_version().as_str(), RefusalCause::Deleted),
            ("The chunk has been deleted.", RefusalCause::Deleted),
            (Code::DataLost.message(), RefusalCause::Lost),
            ("it is busy", RefusalCause::Unknown),
        ] {
            let refusal = PeerRefusal::parse(text.to_owned());
            assert_eq!((refusal.cause, refusal.to_string().as_str()), (cause, text));
        }
    }
}
