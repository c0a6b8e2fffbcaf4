//! What the budget of a process decides for its gateway.

use crate::limits;

/// What a process is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    /// Real data.
    Production,
    /// Tests: well-known keys, access control lists, CORS for local pages, and little reserved disk space.
    Development,
}

/// How many connections a gateway serves. Further ones wait in the queue of their port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// The connections to the S3 port.
    pub clients: usize,
    /// The connections to the web console.
    pub console: usize,
    /// The HTTP/2 requests on all connections. Further ones get `SlowDown`.
    pub streams: usize,
    /// The connections that get large buffers. Further ones get small buffers.
    pub large_buffers: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            clients: limits::CONNECTIONS_MAX,
            console: limits::CONSOLE_CONNECTIONS_MAX,
            streams: limits::STREAMS_MAX,
            large_buffers: limits::CONNECTIONS_MAX,
        }
    }
}
