//! Event notifications: which changes of the change log go to a target, and as which messages.
//!
//! ```text
//!   change log ──> notices_after ──> the rules of the bucket ──> Notice ──> message
//!        position <── DocumentLease, which one process at a time holds
//! ```
//!
//! The protocols send the messages. A rule that is changed affects all changes that have not been read yet.

mod listened;
mod message;
mod notices;

pub use listened::Listened;
pub use message::test_message;
pub(crate) use notices::event_of;
pub use notices::{KnownBuckets, Notice, NoticePage};

/// The name that [`DocumentLease`](crate::document_lease::DocumentLease) has in release 0.1.0.
pub type Reader = crate::document_lease::DocumentLease;

use cairn_boxed::boxed;
use cairn_model::format_version::LEVEL_OF_VERSIONS;
use cairn_objects::S3Error;

use crate::Service;

impl Service {
    /// Returns whether the cluster has reached the feature level of the change log.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub async fn logs_changes(&self) -> Result<bool, S3Error> {
        self.path.views.has_level(LEVEL_OF_VERSIONS).await
    }

    /// Checks that the cluster has reached the feature level of the change log.
    ///
    /// # Errors
    /// `NotImplemented` with the reason, and `ServiceUnavailable`.
    #[boxed]
    pub async fn require_notifications(&self) -> Result<(), S3Error> {
        let refused = "PutBucketNotificationConfiguration";
        self.require_versions("Event notifications", refused).await
    }
}
