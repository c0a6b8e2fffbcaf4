//! The targets of event notifications.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The targets to which a bucket can send notifications.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NotificationTargets {
    /// Their ARNs.
    pub targets: Vec<String>,
}
