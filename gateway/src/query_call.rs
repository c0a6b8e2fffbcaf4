//! An accepted request of IAM or STS.

use std::sync::Arc;

use cairn_iam::Parameters;
use cairn_identity::Origin;
use cairn_identity::sts::ConfirmedToken;
use cairn_requests::Client;
use serde_json::Value;

use crate::state::AppState;

/// The result of an operation, or `Null` for an operation without one.
pub(crate) type Output = Value;

/// An authenticated request.
#[derive(Debug)]
pub(crate) struct Call {
    /// The gateway.
    pub(crate) gateway: Arc<AppState>,
    /// The caller. Only the operations of STS that exchange a token accept anonymous callers.
    pub(crate) origin: Origin,
    /// How the client has connected.
    pub(crate) client: Client,
    /// The parameters of the operation.
    pub(crate) parameters: Parameters,
    /// What the console knows about the token in its own request.
    pub(crate) confirmed: Option<ConfirmedToken>,
}
