//! What all connections of a process share: limits that follow the machine, and counters of shard bytes.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock};

use cairn_model::{NodeId, limits};
use cairn_telemetry::{Counter, Registry, catalog};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::tuning;

/// The limits of the transport in one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransportLimits {
    /// The memory budget of the process in bytes, from which the limits of QUIC follow.
    pub memory: u64,
    /// The TCP connections that the process opens to all storage nodes together. Further calls use QUIC.
    pub tcp_outgoing: usize,
    /// The TCP connections that the process accepts.
    pub tcp_incoming: usize,
}

impl Default for TransportLimits {
    /// The limits of a small process.
    fn default() -> Self {
        Self {
            memory: 0,
            tcp_outgoing: 64,
            tcp_incoming: limits::RPC_CONNECTIONS_MAX,
        }
    }
}

impl TransportLimits {
    /// The calls in progress on one QUIC connection.
    pub(crate) fn streams(self) -> u32 {
        let streams = u32::try_from(self.memory / limits::MIB).unwrap_or(u32::MAX);
        streams.clamp(limits::RPC_CALLS_PER_CONNECTION_MAX, tuning::STREAMS_MAX)
    }

    /// The calls in progress from all peers together.
    pub(crate) fn calls(self) -> usize {
        limits::RPC_CALLS_MAX.max(2 * self.streams() as usize)
    }

    /// The receive window and the send window of one QUIC connection. This reserves no memory: the windows of the uploads
    /// decide how many bytes are on their way, and they must all fit into this window.
    pub(crate) fn window(self) -> u64 {
        let of_all_streams = 2 * u64::from(self.streams()) * limits::RPC_UPLOAD_WINDOW_MIN;
        (self.memory / 2).clamp(tuning::CONNECTION_WINDOW.into(), of_all_streams)
    }
}

/// How a call travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Tcp,
    Quic,
}

/// Where the cells of a call go, as the caller sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Sent,
    Received,
}

/// What all connections of a process share.
#[derive(Debug)]
pub struct Resources {
    pub(crate) limits: TransportLimits,
    tcp_outgoing: Arc<Semaphore>,
    shard_bytes: OnceLock<ShardBytes>,
    /// The members whose last HELLO was refused, because their release is too old.
    pub(super) outdated_nodes: Mutex<BTreeSet<NodeId>>,
}

#[derive(Debug)]
struct ShardBytes {
    tcp_sent: Counter,
    tcp_received: Counter,
    quic_sent: Counter,
    quic_received: Counter,
}

impl Default for Resources {
    fn default() -> Self {
        Self::new(TransportLimits::default())
    }
}

impl Resources {
    /// Creates the resources of a process.
    #[must_use]
    pub fn new(limits: TransportLimits) -> Self {
        Self {
            limits,
            tcp_outgoing: Arc::new(Semaphore::new(limits.tcp_outgoing)),
            shard_bytes: OnceLock::new(),
            outdated_nodes: Mutex::default(),
        }
    }

    /// Whether `node` was refused at its last connection, because its release is too old.
    #[must_use]
    pub fn is_outdated(&self, node: NodeId) -> bool {
        cairn_world::lock(&self.outdated_nodes).contains(&node)
    }

    /// Counts the bytes of shards in `registry` from now on. A process has only one registry.
    pub fn export_metrics(&self, registry: &Registry) {
        let series = |labels| catalog::SHARD_BYTES_TOTAL.series(registry, labels);
        self.shard_bytes.get_or_init(|| ShardBytes {
            tcp_sent: series(["tcp", "sent"]),
            tcp_received: series(["tcp", "received"]),
            quic_sent: series(["quic", "sent"]),
            quic_received: series(["quic", "received"]),
        });
    }

    pub(crate) fn count_cells(&self, transport: Transport, direction: Direction, bytes: u64) {
        let Some(counters) = self.shard_bytes.get() else {
            return;
        };
        let counter = match (transport, direction) {
            (Transport::Tcp, Direction::Sent) => &counters.tcp_sent,
            (Transport::Tcp, Direction::Received) => &counters.tcp_received,
            (Transport::Quic, Direction::Sent) => &counters.quic_sent,
            (Transport::Quic, Direction::Received) => &counters.quic_received,
        };
        counter.add(bytes);
    }

    /// Counts one more outgoing TCP connection, unless the limit is reached.
    pub(crate) fn tcp_place(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.tcp_outgoing).try_acquire_owned().ok()
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::limits::{GIB, MIB};

    use super::*;

    #[test]
    fn the_limits_of_quic_follow_the_memory() {
        for (memory, streams, window) in [
            (0, 4_096, 256 * MIB),
            (2 * GIB, 4_096, GIB),
            (16 * GIB, 16_384, 8 * GIB),
            (u64::MAX, 32_768, 16 * GIB),
        ] {
            let limits = TransportLimits {
                memory,
                ..TransportLimits::default()
            };
            assert_eq!((limits.streams(), limits.window()), (streams, window));
            assert_eq!(limits.calls(), 2 * streams as usize);
        }
    }
}
