//! The stream of a call: a stream of a QUIC connection, or a TCP connection that the call has for itself.

use std::io;

use bytes::Bytes;
use quinn::{Connection, VarInt};

use super::error::StreamError;
use super::tcp::{RecordReader, RecordWriter};

/// The receiving direction of a stream.
#[derive(Debug)]
pub(crate) enum Receiver {
    Quic(quinn::RecvStream),
    Tcp(Box<RecordReader>, Lifeline),
}

/// The sending direction of a stream.
#[derive(Debug)]
pub(crate) enum Sender {
    Quic(quinn::SendStream),
    Tcp(Box<RecordWriter>, Lifeline),
}

/// The QUIC connection to the process at the other end of a TCP connection. It has keep-alives, so it notices first if
/// that process hangs. A server has none, and asks [`Callers`](super::tcp::Callers) instead.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lifeline(pub(crate) Option<Connection>);

impl Lifeline {
    /// Waits for `work` as long as the other process answers.
    async fn bound<T>(&self, work: impl Future<Output = io::Result<T>>) -> Result<T, StreamError> {
        let lost = |why: &dyn std::fmt::Display| StreamError::Lost(why.to_string());
        let Some(connection) = &self.0 else {
            return work.await.map_err(|why| lost(&why));
        };
        tokio::select! {
            biased;
            done = work => done.map_err(|why| lost(&why)),
            why = connection.closed() => Err(lost(&why)),
        }
    }
}

impl From<quinn::RecvStream> for Receiver {
    fn from(stream: quinn::RecvStream) -> Self {
        Self::Quic(stream)
    }
}

impl From<quinn::SendStream> for Sender {
    fn from(stream: quinn::SendStream) -> Self {
        Self::Quic(stream)
    }
}

impl Receiver {
    /// Returns the next bytes, at most `wanted`, or `None` at the end of the stream. TCP returns all wanted bytes in one
    /// piece, unless the stream ends before.
    pub(crate) async fn read(&mut self, wanted: usize) -> Result<Option<Bytes>, StreamError> {
        match self {
            Self::Quic(stream) => {
                let chunk = stream.read_chunk(wanted, true).await?;
                Ok(chunk.map(|chunk| chunk.bytes))
            }
            Self::Tcp(records, lifeline) => lifeline.bound(records.read(wanted)).await,
        }
    }

    /// Whether another call can follow on this stream.
    pub(crate) fn is_reusable(&self) -> bool {
        matches!(self, Self::Tcp(records, _) if !records.is_worn())
    }

    /// Completes when the sender has closed its TCP connection. Over QUIC, [`Sender::stopped`] shows that a call is
    /// cancelled.
    pub(crate) async fn closed(&mut self) {
        match self {
            Self::Quic(_) => std::future::pending().await,
            Self::Tcp(records, _) => records.closed().await,
        }
    }

    /// Tells the sender to stop. A TCP connection is closed when the call is dropped.
    pub(crate) fn stop(&mut self, code: VarInt) {
        if let Self::Quic(stream) = self {
            // An error means that the stream has already ended.
            let _ = stream.stop(code);
        }
    }
}

impl Sender {
    /// Sends all pieces. Returns once they are in the send buffer.
    pub(crate) async fn write_all(&mut self, pieces: &mut [Bytes]) -> Result<(), StreamError> {
        match self {
            Self::Quic(stream) => Ok(stream.write_all_chunks(pieces).await?),
            Self::Tcp(records, lifeline) => lifeline.bound(records.write_all(pieces)).await,
        }
    }

    /// Whether another call can follow on this stream.
    pub(crate) fn is_reusable(&self) -> bool {
        matches!(self, Self::Tcp(records, _) if !records.is_worn())
    }

    /// Sends this stream before the other streams of its connection.
    pub(crate) fn prioritize(&self) {
        if let Self::Quic(stream) = self {
            // An error means that the stream has already ended.
            let _ = stream.set_priority(1);
        }
    }

    /// Ends the stream. The messages themselves tell where a call over TCP ends.
    pub(crate) fn finish(&mut self) {
        if let Self::Quic(stream) = self {
            // An error means that the peer has already stopped the stream.
            let _ = stream.finish();
        }
    }

    /// Resets the stream. A TCP connection is closed when the call is dropped.
    pub(crate) fn reset(&mut self, code: VarInt) {
        if let Self::Quic(stream) = self {
            let _ = stream.reset(code);
        }
    }

    /// Completes when the peer no longer reads the stream or has disconnected. Over TCP, only reading and writing show
    /// that.
    pub(crate) fn stopped(&self) -> impl Future<Output = ()> + Send + 'static {
        let stopped = match self {
            Self::Quic(stream) => Some(stream.stopped()),
            Self::Tcp(..) => None,
        };
        async move {
            match stopped {
                Some(stopped) => drop(stopped.await),
                None => std::future::pending().await,
            }
        }
    }
}
