//! Why an incoming connection was not established, and what the log says about it.

use std::io;
use std::net::SocketAddr;

use quinn::{ConnectionError, TransportErrorCode};

use super::error::StreamError;

/// The end of an incoming connection before its first call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NotAccepted {
    /// One side has objected to the other side.
    Refused(String),
    /// The caller has fallen silent.
    TimedOut,
    /// One side has no use for the connection any more. A caller makes several attempts at once when a member starts,
    /// and drops the slower ones.
    Abandoned(String),
}

impl NotAccepted {
    pub(super) fn log(&self, transport: &str, from: SocketAddr) {
        match self {
            Self::Refused(why) => tracing::info!(transport, %from, why, "a connection was refused"),
            Self::TimedOut => tracing::info!(transport, %from, "a connection attempt timed out"),
            Self::Abandoned(why) => {
                tracing::debug!(transport, %from, why, "a connection attempt was abandoned");
            }
        }
    }
}

impl From<ConnectionError> for NotAccepted {
    fn from(error: ConnectionError) -> Self {
        let why = error.to_string();
        match error {
            // During the handshake, QUIC replaces the code of the application by this one.
            ConnectionError::ConnectionClosed(close)
                if close.error_code == TransportErrorCode::APPLICATION_ERROR =>
            {
                Self::Abandoned(why)
            }
            ConnectionError::ApplicationClosed(_)
            | ConnectionError::Reset
            | ConnectionError::LocallyClosed => Self::Abandoned(why),
            ConnectionError::TimedOut => Self::TimedOut,
            ConnectionError::ConnectionClosed(_)
            | ConnectionError::TransportError(_)
            | ConnectionError::VersionMismatch
            | ConnectionError::CidsExhausted => Self::Refused(why),
        }
    }
}

impl From<StreamError> for NotAccepted {
    fn from(error: StreamError) -> Self {
        match error {
            StreamError::Lost(why) => Self::Abandoned(why),
            StreamError::Refused(_) | StreamError::Malformed(_) => Self::Refused(error.to_string()),
        }
    }
}

impl From<io::Error> for NotAccepted {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof
            | io::ErrorKind::BrokenPipe
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::NotConnected => Self::Abandoned(error.to_string()),
            _ => Self::Refused(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refusal(error: impl Into<NotAccepted>) -> bool {
        matches!(error.into(), NotAccepted::Refused(_))
    }

    #[test]
    fn a_caller_that_leaves_is_not_refused() {
        let closed = |error_code| {
            ConnectionError::ConnectionClosed(quinn::ConnectionClose {
                error_code,
                frame_type: None,
                reason: bytes::Bytes::new(),
            })
        };
        assert!(!is_refusal(closed(TransportErrorCode::APPLICATION_ERROR)));
        assert!(!is_refusal(StreamError::Lost("closed".to_owned())));
        assert!(!is_refusal(io::Error::from(io::ErrorKind::UnexpectedEof)));
        assert!(is_refusal(closed(TransportErrorCode::crypto(48))));
        assert!(is_refusal(StreamError::Malformed("no HELLO".to_owned())));
        assert!(is_refusal(io::Error::other("unknown issuer")));
    }
}
