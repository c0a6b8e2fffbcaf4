//! The sizes of a connection's buffers. Only a limited number of connections gets large ones.

use std::io;

use socket2::SockRef;
use tokio::net::TcpStream;

use crate::tuning;

/// The bytes that a connection holds.
#[derive(Clone, Copy, Debug)]
pub(super) struct BufferSizes {
    /// hyper's buffer for each direction of HTTP/1. hyper writes this much at once, and each write wakes the client or its
    /// proxy.
    pub(super) http1: usize,
    /// The encrypted bytes that wait for the socket.
    pub(super) tls: usize,
    /// The encrypted bytes that are received at once. rustls by itself asks the kernel for 4 to 18 KiB at a time.
    pub(super) tls_received: usize,
    /// The flow-control window of an HTTP/2 stream.
    pub(super) stream_window: u32,
    /// The bytes that wait in the kernel and are not on their way yet. Without a limit, Linux keeps 4 MiB for a slow
    /// client, which count as memory of the container.
    unsent: Option<u32>,
}

impl BufferSizes {
    /// The sizes with which a transfer takes the least processor time.
    pub(super) const LARGE: Self = Self {
        http1: 256 << 10,
        tls: 256 << 10,
        tls_received: 64 << 10,
        stream_window: tuning::STREAM_WINDOW,
        unsent: None,
    };

    /// With less than a cell for HTTP/1, hyper sends one cell before it asks for the next.
    pub(super) const SMALL: Self = Self {
        http1: 48 << 10,
        tls: 16 << 10,
        // Every read passes by such a buffer. tokio permits no empty one.
        tls_received: 1,
        stream_window: tuning::STREAM_WINDOW / 4,
        unsent: Some(16 << 10),
    };

    /// Tells the kernel its part.
    pub(super) fn apply(self, stream: &TcpStream) -> io::Result<()> {
        match self.unsent {
            Some(unsent) => SockRef::from(stream).set_tcp_notsent_lowat(unsent),
            None => Ok(()),
        }
    }
}
