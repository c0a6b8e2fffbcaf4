//! Tuning constants of the HTTP server. They affect speed and timeouts, never correctness. Limits that other crates
//! rely on are in `cairn_model::limits`.

use std::time::Duration;

/// The time after which the response to a copy begins while bytes are still transferred. Some
/// clients wait for only 30 s.
pub(crate) const COPY_SILENCE: Duration = Duration::from_secs(10);
/// The time between two spaces in such a response. AWS's SDK for Rust closes a connection that
/// sends less than a byte per second.
pub(crate) const COPY_BLANK_EVERY: Duration = Duration::from_millis(500);

/// The time between two queries for the status of a metadata replica, which `/metrics` shows.
pub(crate) const STATUS_EVERY: Duration = Duration::from_secs(15);

/// The time for which the result of a readiness check is reused.
pub(crate) const READY_EVERY: Duration = Duration::from_secs(1);
/// The maximum time for a readiness check.
pub(crate) const READY_PATIENCE: Duration = Duration::from_secs(3);
/// The time after which `/health/ready` repeats its previous answer while a check is running. Load balancers usually wait
/// for two seconds.
pub(crate) const READY_ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The age up to which that answer is repeated.
pub(crate) const READY_REPEATED_FOR: Duration = Duration::from_secs(10);
/// The time between two checks that a member makes by itself, for its heartbeats.
pub(crate) const READY_UNASKED_EVERY: Duration = Duration::from_secs(4);
/// How long a gateway serves worse than another one before it leaves the load balancer. It exceeds
/// [`READY_UNASKED_EVERY`], so that the others have checked too.
pub(crate) const READY_YIELDS_AFTER: Duration = Duration::from_secs(6);
/// How long after its last good check a gateway stays ready while the voters elect a leader.
pub(crate) const READY_THROUGH_ELECTION: Duration = Duration::from_secs(12);
/// Another gateway counts for the readiness of this one if its last heartbeat is at most this old.
pub(crate) const READY_OTHERS_HEARD: Duration = Duration::from_millis(1_600);
/// A gateway counts as impaired if its clock differs from a voter's by more than this, and no majority corrects it.
pub(crate) const READY_CLOCK_DISPUTE: Duration = Duration::from_secs(60);
/// The maximum time for the status of the metadata in `/health` and `/health/writes`. It is a part of [`READY_PATIENCE`].
pub(crate) const READY_STATUS_PATIENCE: Duration = Duration::from_millis(2_500);
/// The maximum time for one disk, or for the list of the other gateways, in a readiness check.
pub(crate) const READY_DISK_PATIENCE: Duration = Duration::from_millis(500);
/// The maximum time for requests to end after the gateway was told to stop.
pub(crate) const DRAIN: Duration = Duration::from_secs(25);
/// The maximum time for sessions to end after the requests. Supervisors kill a gateway after 40 s, as set in
/// `docker/compose.yaml` and `docs/deployment/install.md`.
pub(crate) const SESSIONS_END: Duration = Duration::from_secs(10);
/// How long a reset waits for other requests to end, and then for its own response to be sent.
pub(crate) const RESET_PATIENCE: Duration = Duration::from_millis(250);
/// After an early response, the server reads and discards the rest of the request until the client sends nothing for
/// this time.
pub(crate) const LINGER_TIMEOUT: Duration = Duration::from_secs(5);
/// The server discards data for at most this many periods of [`LINGER_TIMEOUT`], which is half a minute.
pub(crate) const LINGER_CHECKS_MAX: u32 = 6;
/// The connections that may wait until they are accepted. Linux allows no more than `net.core.somaxconn`.
pub(crate) const ACCEPT_QUEUE: i32 = 4_096;
/// The pause after the server failed to accept a connection.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long new connections wait for a free file descriptor before they are closed.
pub(crate) const ACCEPT_PATIENCE: Duration = Duration::from_secs(2);
/// How long new connections wait while all places are busy. Afterwards their requests are refused, except health checks.
pub(crate) const PLACE_PATIENCE: Duration = Duration::from_secs(1);
/// The most connections beyond the limit, on which health checks and refusals are sent.
pub(crate) const SPARE_CONNECTIONS_MAX: usize = 32;
/// How long such a connection may last. It exceeds [`READY_PATIENCE`].
pub(crate) const SPARE_CONNECTION_TIME: Duration = Duration::from_secs(5);
/// The time between two searches for idle connections while a new connection waits.
pub(crate) const IDLE_SEARCH_EVERY: Duration = Duration::from_millis(50);
/// The idle time after which a connection can be closed for a new one. A busy client sends its next request sooner.
pub(crate) const CLOSABLE_AFTER: Duration = Duration::from_millis(250);
/// The same before the first request. Clients do not repeat a request that fails on a new connection.
pub(crate) const UNUSED_CLOSABLE_AFTER: Duration = Duration::from_secs(3);
/// What is left of that time for a connection that has waited long for its place.
pub(crate) const QUEUED_CLOSABLE_AFTER: Duration = Duration::from_millis(500);
/// The time that an HTTP/2 client has to respond to a GOAWAY frame if a new connection needs its place.
pub(crate) const GOAWAY_ROUND_TRIP: Duration = Duration::from_millis(500);

/// The flow-control window of an HTTP/2 stream: the bytes that a client can send before the server has read them. hyper
/// holds up to this number of bytes for each upload.
pub(crate) const STREAM_WINDOW: u32 = 1 << 20;
/// The flow-control window of an HTTP/2 connection. It is larger than the window of a stream, so that one stalled
/// upload does not stop the others.
pub(crate) const CONNECTION_WINDOW: u32 = 2 << 20;
/// The maximum length of the pieces in which hyper gets the response on an HTTP/2 stream.
pub(crate) const STREAM_PIECE_LEN: usize = 16 << 10;
/// The maximum number of unsent bytes that hyper buffers for an HTTP/2 stream.
pub(crate) const STREAM_SEND_LEN: usize = 64 << 10;
/// The maximum number of HTTP/2 streams that a client has reset before the server accepted them. One more ends the
/// connection.
pub(crate) const RESET_STREAMS_PENDING: usize = 20;
/// The maximum number of HTTP/2 streams that the server has reset because of errors of the client. One more ends the
/// connection.
pub(crate) const RESET_STREAMS_LOCAL: usize = 100;
/// The time between two pings on an HTTP/2 connection.
pub(crate) const PING_EVERY: Duration = Duration::from_secs(20);
/// The maximum time for the answer to a ping. After this time the connection is closed.
pub(crate) const PING_PATIENCE: Duration = Duration::from_secs(10);
/// The time that an idle HTTP/2 client has to close the connection after it received a GOAWAY frame.
pub(crate) const GOAWAY_PATIENCE: Duration = Duration::from_secs(10);

/// The time between two looks whether the gateway was told to stop, while a request waits for changes.
pub(crate) const STOP_LOOK_EVERY: Duration = Duration::from_secs(1);
/// The time without changes after which a stream sends a sign of life. Proxies close silent connections after 30 to 60
/// seconds.
pub(crate) const STREAM_SILENCE: Duration = Duration::from_secs(15);
/// The pause of a stream after the metadata could not be read.
pub(crate) const STREAM_TROUBLE: Duration = Duration::from_secs(1);
/// The age at which the permission of a stream is checked again.
pub(crate) const PERMISSION_AGE: Duration = Duration::from_secs(60);

/// The time between two updates of the metrics about usage.
pub(crate) const USAGE_EVERY: Duration = Duration::from_secs(60);
/// The maximum number of buckets, and of accounts, with usage metrics.
pub(crate) const USAGE_SERIES: usize = 100;

/// The maximum number of lines that wait to be written to the audit log.
pub(crate) const AUDIT_LINES: usize = 4_096;
/// The maximum length of the lines about reads that wait to be written. A job hands over thousands of reads at once.
pub(crate) const AUDIT_READS_LEN: usize = 16 << 20;
/// The maximum number of refusals that are told apart when the audit log counts repeated ones.
pub(crate) const AUDIT_GROUPS: usize = 1_024;
/// The maximum number of refused objects in a line of the audit log.
pub(crate) const AUDIT_OBJECTS: usize = 100;
/// The maximum number of targets in a line of the audit log. A request with more targets has several lines.
pub(crate) const AUDIT_TARGETS: usize = 100;
/// The time in which repeated refusals share a line of the audit log.
pub(crate) const AUDIT_REPEATS: Duration = Duration::from_secs(60);
/// The time between two looks for refusals that have ended.
pub(crate) const AUDIT_EVERY: Duration = Duration::from_secs(5);
/// The time between two looks for events in the metadata, unless the process is idle.
pub(crate) const AUDIT_STORE_EVERY: Duration = Duration::from_secs(1);
/// The maximum time for the last lines of the audit log when the process ends.
pub(crate) const AUDIT_END: Duration = Duration::from_secs(2);

/// How old the first line of an access log is when it is written to an object. A crash loses the lines of this time.
pub(crate) const ACCESS_LOGS_EVERY: Duration = Duration::from_secs(60);
/// The time between two looks for access logs that are due.
pub(crate) const ACCESS_LOGS_LOOK: Duration = Duration::from_secs(5);
/// The length of all waiting lines of a bucket above which they are written earlier.
pub(crate) const ACCESS_LOG_LEN: usize = 4 << 20;
/// The maximum time for which a job waits for one write of an access log. Afterwards it goes on, and may lose lines.
pub(crate) const ACCESS_LOGS_JOB_WAIT: Duration = Duration::from_secs(120);
/// The maximum time for the last lines of access logs when the gateway stops. It is a part of [`SESSIONS_END`].
pub(crate) const ACCESS_LOGS_END: Duration = Duration::from_secs(5);
/// The maximum time for recording the last uses of access keys when the gateway stops. It is a part of [`SESSIONS_END`].
pub(crate) const KEY_USES_END: Duration = Duration::from_secs(2);

/// The maximum time for which the gateway accepts connections after it was told to stop. It is a part of [`DRAIN`], so
/// it does not prolong the shutdown.
pub(crate) const LEAVE_MAX: Duration = Duration::from_secs(15);

const _: () = assert!(LEAVE_MAX.as_secs() + 10 <= DRAIN.as_secs());

/// The connections that a witness without a store serves at the same time. Further ones wait.
pub(crate) const WITNESS_CONNECTIONS: usize = 256;
/// How long such a connection with its one request may last.
pub(crate) const WITNESS_CONNECTION_TIME: Duration = Duration::from_secs(10);
/// Its pause after a connection could not be accepted.
pub(crate) const WITNESS_ACCEPT_PAUSE: Duration = Duration::from_millis(100);
