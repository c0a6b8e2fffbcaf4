//! Why rows cannot be used.

use cairn_keyspace::RowError;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_store::StoreError;
use cairn_world::ErrorMessage;

/// Why the state machine has to stop. A refused command is not such an error, but has a reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The store failed.
    #[error("{0}")]
    Store(#[source] ErrorMessage),
    /// A row cannot be read.
    #[error(transparent)]
    Row(#[from] RowError),
    /// The cluster has a feature level that this build does not know.
    #[error(
        "the cluster is at feature level {0} and this build knows {FEATURE_LEVEL}: run the build that the other nodes run"
    )]
    Outdated(u32),
    /// Rows contradict each other.
    #[error("metadata rows contradict each other: {0}")]
    Inconsistent(&'static str),
}

impl From<StoreError> for ApplyError {
    fn from(error: StoreError) -> Self {
        let (StoreError::Failed(why) | StoreError::Inaccessible(why)) = error;
        Self::Store(why)
    }
}
