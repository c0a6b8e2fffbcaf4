//! The interface through which clients reach the gateways of a simulated cluster.

use std::time::Duration;

use bytes::Bytes;
use cairn_compat_suite::Call;

/// Sends requests to gateways. The simulation implements it.
#[cairn_boxed::boxed]
pub trait Transport: Send + Sync {
    /// Number of gateways.
    fn gateways(&self) -> usize;

    /// The true simulated time in seconds since 1970, for signatures.
    fn now_secs(&self) -> u64;

    /// Sends a request with its complete body to a gateway.
    async fn send(&self, gateway: usize, call: Call) -> Received;

    /// Sends a request whose body arrives slowly: `piece` bytes after each `pause`.
    async fn send_slowly(
        &self,
        gateway: usize,
        call: Call,
        piece: usize,
        pause: Duration,
    ) -> Received;
}

/// The result of a request for its client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Received {
    /// A complete response.
    Answer(Answer),
    /// A response whose body was aborted.
    BrokenBody {
        /// Status of the response.
        status: u16,
        /// Headers with lower-case names.
        headers: Vec<(String, String)>,
        /// The received part of the body.
        received: Bytes,
    },
    /// There was no response. It is unknown whether the request had an effect.
    Lost,
    /// The gateway was down, so that the request had no effect.
    Refused,
}

/// A complete response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// Status of the response.
    pub status: u16,
    /// Headers with lower-case names.
    pub headers: Vec<(String, String)>,
    /// The complete body.
    pub body: Bytes,
}

impl Answer {
    /// Returns the first header with this lower-case name.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        header(&self.headers, name)
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

/// Returns the first header with this lower-case name.
#[must_use]
pub fn header<'h>(headers: &'h [(String, String)], name: &str) -> Option<&'h str> {
    let mut named = headers.iter().filter(|(known, _)| known == name);
    named.next().map(|(_, value)| value.as_str())
}
