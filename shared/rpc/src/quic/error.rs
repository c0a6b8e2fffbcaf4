//! The errors of calls, classified by what the caller can do, and their codes on the wire.

use cairn_model::format_version::BELOW_FLOOR;
use cairn_wire::frame::FrameError;
use quinn::VarInt;

/// Why a peer refused a call. Nothing was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The caller's roles do not permit this call.
    #[error("{}", self.text())]
    Role,
    /// The peer does not provide this service.
    #[error("{}", self.text())]
    Unserved,
    /// The peer could not decode the call. This is a bug, or the wrong protocol version was
    /// negotiated.
    #[error("{}", self.text())]
    Malformed,
    /// The peer has too many calls in progress. Try again later.
    #[error("{}", self.text())]
    Busy,
}

impl Refusal {
    const ALL: [Self; 4] = [Self::Role, Self::Unserved, Self::Malformed, Self::Busy];

    /// The text of the error, as a static string.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Role => "this role may not make this call",
            Self::Unserved => "the peer does not serve this call",
            Self::Malformed => "the peer could not read the call",
            Self::Busy => "the peer is busy",
        }
    }

    pub(crate) fn code(self) -> VarInt {
        VarInt::from_u32(match self {
            Self::Role => 1,
            Self::Unserved => 2,
            Self::Malformed => 3,
            Self::Busy => 4,
        })
    }

    fn of_code(code: VarInt) -> Option<Self> {
        Self::ALL.into_iter().find(|refusal| refusal.code() == code)
    }
}

/// The code for a stream that was dropped by its owner.
pub(crate) const GONE: VarInt = VarInt::from_u32(0);

/// Why a connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// The endpoint is shutting down.
    Ending,
    /// The peer is not a member of the cluster.
    NotMember,
    /// HELLO is missing or contradicts the certificate.
    Hello,
    /// There is no common protocol version.
    Version,
    /// Too many processes want to join at the same time, or one takes too long.
    Busy,
    /// Small packets arrive, but large ones or those of TCP do not.
    Stalled,
    /// The peer's release is too old to run beside this release.
    Outdated,
}

impl Close {
    pub(crate) fn code(self) -> VarInt {
        VarInt::from_u32(match self {
            Self::Ending => 1,
            Self::NotMember => 2,
            Self::Hello => 3,
            Self::Version => 4,
            Self::Busy => 5,
            Self::Stalled => 6,
            Self::Outdated => 7,
        })
    }

    /// The reason that is sent to the peer for its log.
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Ending => "the endpoint is shutting down",
            Self::NotMember => "not a member of this cluster",
            Self::Hello => "HELLO is missing or contradicts the certificate",
            Self::Version => "there is no common protocol version",
            Self::Busy => "too many processes want to join",
            Self::Stalled => "the network drops some kinds of packets",
            Self::Outdated => BELOW_FLOOR,
        }
    }

    pub(crate) fn close(self, connection: &quinn::Connection) {
        connection.close(self.code(), self.reason().as_bytes());
    }
}

/// Why a call failed, classified by what the caller can do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The peer did not receive the complete call. Nothing was done; try again, or try another
    /// peer.
    #[error("the peer was not reached: {0}")]
    NotReached(String),
    /// The call was sent but not answered. It may or may not have been executed.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// The peer refused the call. Nothing was done, and a repetition will fail too.
    #[error("refused: {0}")]
    Refused(Refusal),
}

/// Why frames can no longer be sent or received on a stream.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// The peer refused the call.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// The connection is lost, or the peer has dropped the stream.
    #[error("the stream is lost: {0}")]
    Lost(String),
    /// The received data is not a frame, or not the expected one.
    #[error("{0}")]
    Malformed(String),
}

impl StreamError {
    pub(crate) fn of_code(code: VarInt) -> Self {
        Refusal::of_code(code).map_or_else(
            || Self::Lost(format!("the peer cancelled it ({code})")),
            Self::Refused,
        )
    }

    /// Converts the error for the caller. `sent` tells whether part of the call was sent.
    pub(crate) fn into_call_error(self, sent: bool) -> CallError {
        match self {
            Self::Refused(Refusal::Busy) => CallError::NotReached(Refusal::Busy.to_string()),
            Self::Refused(refusal) => CallError::Refused(refusal),
            Self::Lost(why) | Self::Malformed(why) if sent => CallError::Unknown(why),
            Self::Lost(why) | Self::Malformed(why) => CallError::NotReached(why),
        }
    }
}

impl From<FrameError> for StreamError {
    fn from(error: FrameError) -> Self {
        Self::Malformed(error.to_string())
    }
}

impl From<quinn::WriteError> for StreamError {
    fn from(error: quinn::WriteError) -> Self {
        match error {
            quinn::WriteError::Stopped(code) => Self::of_code(code),
            quinn::WriteError::ConnectionLost(why) => Self::Lost(why.to_string()),
            other => Self::Lost(other.to_string()),
        }
    }
}

impl From<quinn::ReadError> for StreamError {
    fn from(error: quinn::ReadError) -> Self {
        match error {
            quinn::ReadError::Reset(code) => Self::of_code(code),
            quinn::ReadError::ConnectionLost(why) => Self::Lost(why.to_string()),
            other => Self::Lost(other.to_string()),
        }
    }
}
