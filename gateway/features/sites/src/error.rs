//! Why the exchange, or a request about sites, fails.

use cairn_data::metadata::{CommitError, QueryError};
use cairn_model::format_version::{FLOOR_RELEASE, LEVEL_FLOOR};
use cairn_objects::S3Error;
use cairn_rpc::sites::Unreachable;
use cairn_wire::metadata::Refusal;

use crate::peer_refusal::PeerRefusal;

/// Why a step of the exchange has failed. Operators see the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ExchangeFault {
    #[error("it cannot be reached: {0}")]
    Unreachable(#[from] Unreachable),
    #[error("it answers: {0}")]
    Refused(PeerRefusal),
    #[error("its answer is invalid: {0}")]
    Invalid(&'static str),
    /// What was received can never be merged, so the receiver begins again at its vector.
    #[error("{0}")]
    Outdated(String),
    /// The store of the site with this name is too old. Both sites show the text.
    #[error(
        "the site {0} is below feature level {LEVEL_FLOOR} (release {FLOOR_RELEASE}), so it receives nothing, not even revocations, and its own changes wait there. Stop all its processes and upgrade it. Until then, revoke access at both sites"
    )]
    BelowFloor(String),
    #[error("this site has no free space for more metadata")]
    Full,
    /// This site has failed.
    #[error("{0}")]
    Here(String),
}

impl From<QueryError> for ExchangeFault {
    fn from(error: QueryError) -> Self {
        Self::Here(error.to_string())
    }
}

impl From<S3Error> for ExchangeFault {
    fn from(error: S3Error) -> Self {
        Self::Here(error.message().to_owned())
    }
}

impl From<CommitError> for ExchangeFault {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Refused {
                refusal: Refusal::RowChanged,
                detail,
            } => Self::Outdated(detail),
            CommitError::Refused {
                refusal: Refusal::TooSoon,
                detail,
            } => Self::Here(detail),
            CommitError::Full => Self::Full,
            other => Self::Here(other.to_string()),
        }
    }
}

/// The response does not belong to the request.
pub(crate) const UNEXPECTED: ExchangeFault =
    ExchangeFault::Invalid("it does not belong to the request");

/// Returns a text as one short line that cannot control a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.chars()
        .map(|one| if one.is_control() { ' ' } else { one })
        .take(400)
        .collect()
}

/// Why a request about sites is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SiteError {
    /// The request is invalid.
    Invalid(String),
    /// No member has this name.
    NoSuchSite(String),
    /// The state of the cluster or of the gateway does not allow it.
    Conflict(String),
    /// The other site cannot be reached, or has refused.
    OtherSite(String),
    /// An error that is not specific to sites.
    Other(S3Error),
}

impl SiteError {
    /// Returns the text for another site.
    pub(crate) fn message(&self) -> &str {
        match self {
            Self::Invalid(why)
            | Self::NoSuchSite(why)
            | Self::Conflict(why)
            | Self::OtherSite(why) => why,
            Self::Other(error) => error.message(),
        }
    }
}

impl From<S3Error> for SiteError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

impl From<QueryError> for SiteError {
    fn from(error: QueryError) -> Self {
        Self::Other(error.into())
    }
}

impl From<ExchangeFault> for SiteError {
    fn from(fault: ExchangeFault) -> Self {
        match fault {
            ExchangeFault::Here(why) => Self::Other(S3Error::because(
                cairn_objects::Code::ServiceUnavailable,
                why,
            )),
            ExchangeFault::BelowFloor(_) => Self::Conflict(fault.to_string()),
            other => Self::OtherSite(format!(
                "the call to the other site has failed, because {other}"
            )),
        }
    }
}
