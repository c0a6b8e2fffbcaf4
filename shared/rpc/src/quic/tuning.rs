//! Internal timeouts and sizes of the transport. Public limits are in `cairn_model::limits`.

use std::time::Duration;

use cairn_model::limits;

/// The largest UDP payload that path MTU discovery tries. quinn sends up to ten datagrams in one
/// call. Their total length must stay below 65,535 bytes, because otherwise `sendmsg` fails and
/// quinn treats this as packet loss.
pub(crate) const MTU_MAX: u16 = 6_500;
/// The largest UDP payload between processes on one machine. The loopback network accepts 65,535
/// bytes at once, so these datagrams are sent one by one.
pub(crate) const MTU_MAX_LOCAL: u16 = 65_500;
/// The receive buffer that a socket must have for datagrams of [`MTU_MAX_LOCAL`] bytes, as the
/// kernel counts it. It holds at most 64 of them. Without a higher `net.core.rmem_max` the kernel
/// grants 425,984 bytes. With such a short buffer and these datagrams, a GET took 1.5 times as
/// long.
pub(crate) const SOCKET_BUFFER_LOCAL: usize = 4 << 20;
/// The initial congestion window on one machine. The first probe of MTU discovery takes half a
/// datagram. With quinn's initial window of 14,720 bytes, nothing else could be sent next to it,
/// not even the reason for closing the connection.
pub(crate) const INITIAL_WINDOW_LOCAL: u64 = 16 * MTU_MAX_LOCAL as u64;
/// Bytes of a shard that are sent together: one datagram on one machine, ten to another machine.
pub(crate) const BURST: usize = 64_000;
/// The maximum overhead per datagram: the headers of packet, stream and frame, and the
/// authentication tag.
const OVERHEAD: usize = 64;
/// The size of quinn's receive buffer per endpoint. It holds 32 kernel messages, each of which is
/// one long datagram or several consecutive short ones. An allocator that clears the buffer uses
/// all of its memory.
pub(crate) const RECEIVE_BUFFER: usize = 32 * 11 * MTU_MAX as usize;
/// The receive window of one stream.
pub(crate) const STREAM_WINDOW: u32 = 16 << 20;
/// The calls in progress on one connection to the largest machine. quinn keeps a table entry for each.
pub(crate) const STREAMS_MAX: u32 = 32_768;
/// The least receive window and send window of one connection. They grow with the memory of a process.
///
/// All uploads must fit into it. If streams have to wait for the window, quinn serves the last one
/// first, and the others starve.
pub(crate) const CONNECTION_WINDOW: u32 = 256 << 20;
/// The receive window of a connection from a process that may not be a member.
pub(crate) const UNTRUSTED_WINDOW: u32 = 1 << 20;
/// The number of simultaneous handshakes with peers that have not proven their address. Further
/// peers must prove it with a retry packet.
pub(crate) const UNVALIDATED_MAX: usize = 64;
/// The socket buffer size that is requested. The kernel limits it to `net.core.rmem_max`.
pub(crate) const SOCKET_BUFFER: usize = 8 << 20;
/// A connection without any packet for this time is closed, and its calls fail. So this is how long
/// a command waits for a leader whose machine is gone.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval of keep-alive packets on an idle connection.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_millis(900);
/// Timeout for establishing a connection, including HELLO, on either side.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a request to join, including its log entry.
pub(crate) const JOIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest time that a voter waits for the generation of another one.
pub(crate) const HISTORY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a member tries to reach a process that wants to join at its address. It is part of [`JOIN_TIMEOUT`].
pub(crate) const CALLBACK_TIMEOUT: Duration = Duration::from_secs(7);
/// The number of attempts within that time.
pub(crate) const CALLBACK_ATTEMPTS: u32 = 3;
/// The pause between two of them. A name may be a moment younger than its process.
pub(crate) const CALLBACK_PAUSE: Duration = Duration::from_millis(500);
/// Timeout for the first frame of a call.
pub(crate) const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// How many times longer than other calls a step of an upload may take. A busy disk delays all of
/// its writers, and each writer has its own timeout.
pub(crate) const UPLOAD_TIMEOUT_FACTOR: u32 = 3;
/// The interval of the signs of life during a long call.
pub(crate) const SIGN_OF_LIFE: Duration = Duration::from_secs(1);
/// The delay after the first failed connection attempt. It doubles with each failure.
pub(crate) const BACKOFF_FIRST: Duration = Duration::from_millis(100);
/// The maximum delay between connection attempts.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// For this time after a member has stopped, calls fail at once instead of waiting for a connection. Their callers chose
/// the member while it still counted as reachable.
pub(crate) const STOPPED_FOR: Duration = Duration::from_millis(500);
/// How long a host name is tried alone, before the address from which its member has last connected.
pub(crate) const SEEN_ADDRESS_AFTER: Duration = Duration::from_millis(250);
/// The number of direct connection attempts to one member that run at the same time.
pub(crate) const DIALS_MAX: usize = 3;
/// How long a direct connection attempt runs alone, and the pause between two requests to relays.
pub(crate) const RELAY_AFTER: Duration = Duration::from_millis(500);
/// Timeout for establishing a connection through one relay.
pub(crate) const RELAY_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause between attempts to replace a relayed connection by a direct one.
pub(crate) const DIRECT_RETRY: Duration = Duration::from_secs(1);
/// The interval at which a connection that carries calls is tested with packets of full size.
pub(crate) const ECHO_EVERY: Duration = Duration::from_secs(3);
/// The shortest timeout for that test. It exceeds [`IDLE_TIMEOUT`], which ends the connection to a peer that is offline.
pub(crate) const ECHO_TIMEOUT: Duration = Duration::from_secs(5);
/// The most encrypted bytes that are received from a TCP connection at once: a frame of cells. They are still in the
/// processor's cache when they are decrypted.
pub(crate) const TCP_BUFFER: usize = 260 << 10;
/// The interval of keep-alive packets on a TCP connection. The kernel counts whole seconds.
pub(crate) const TCP_KEEP_ALIVE: Duration = Duration::from_secs(1);
/// The keep-alive packets without an answer after which a TCP connection is closed.
pub(crate) const TCP_KEEP_ALIVE_PROBES: u32 = 2;
/// How long an idle TCP connection is kept.
pub(crate) const TCP_IDLE: Duration = Duration::from_secs(30);
/// After this time a server closes an idle TCP connection. Its client has closed it before.
pub(crate) const TCP_IDLE_SERVER: Duration = Duration::from_secs(90);
/// The number of TCP connections to a process that are established at the same time.
pub(crate) const TCP_CONNECTING_MAX: usize = 32;
/// How many of them may be for later calls, rather than for calls that wait.
pub(crate) const TCP_CONNECTING_AHEAD: usize = 4;
/// How long the upload of a long shard waits for a new TCP connection. The gateway gives a disk one second to respond.
pub(crate) const TCP_WAIT: Duration = Duration::from_millis(400);
/// The length from which a shard is long. A shorter shard costs less over QUIC than the handshake does.
pub(crate) const TCP_WAIT_FROM: u64 = 256 << 10;
/// The padding of HELLO on a TCP connection, which is more than a jumbo frame.
pub(crate) const TCP_PADDING: usize = 10_000;
/// If a call has kept a TCP connection for this long, a new connection tests the path.
pub(crate) const TCP_CHECK_EVERY: Duration = Duration::from_secs(1);
/// The time between attempts to reach a TCP port that could not be reached.
pub(crate) const TCP_RETRY: Duration = Duration::from_secs(60);
/// The interval of keep-alive packets on a TCP connection that only waits for the end of a process.
pub(crate) const SENTINEL_KEEP_ALIVE: Duration = Duration::from_secs(60);
/// The attempts to connect after such a connection has ended. A dying process may close its port a little later.
pub(crate) const SENTINEL_PROBES: u32 = 5;
/// The pause before each of them.
pub(crate) const SENTINEL_PAUSE: Duration = Duration::from_millis(20);
/// How long a closing endpoint waits for its peers.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

const _: () = {
    assert!(MTU_MAX as u32 * 10 < 65_535);
    assert!(BURST + OVERHEAD <= MTU_MAX_LOCAL as usize);
    assert!(BURST <= 10 * (MTU_MAX as usize - OVERHEAD));
    assert!(
        32 * MTU_MAX_LOCAL as usize <= RECEIVE_BUFFER
            && SOCKET_BUFFER_LOCAL >= 64 * MTU_MAX_LOCAL as usize
    );
    assert!(RECEIVE_BUFFER <= 4 << 20);
    assert!(KEEP_ALIVE.as_millis() * 3 < IDLE_TIMEOUT.as_millis());
    assert!(IDLE_TIMEOUT.as_millis() < ECHO_TIMEOUT.as_millis());
    assert!(STREAM_WINDOW <= CONNECTION_WINDOW);
    // A connection expires after up to twice its time.
    assert!(TCP_IDLE.as_secs() * 2 < TCP_IDLE_SERVER.as_secs());
    assert!(UNVALIDATED_MAX * 8 <= limits::RPC_CONNECTIONS_MAX);
    assert!(limits::RPC_UPLOAD_WINDOW < STREAM_WINDOW as u64);
    assert!(limits::RPC_CALLS_PER_CONNECTION_MAX <= STREAMS_MAX);
    assert!(
        CONNECTION_WINDOW as u64
            <= limits::RPC_CALLS_PER_CONNECTION_MAX as u64 * limits::RPC_UPLOAD_WINDOW_MIN
    );
};
