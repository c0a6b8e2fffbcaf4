//! Finds connections on which small packets arrive and large ones do not.
//!
//! QUIC lowers the size of its packets to 1,200 bytes by itself. If a path drops even those, keep-alives still arrive, and
//! calls would hang on an open connection. A new connection cannot be established on such a path, because its handshake
//! has packets of that size, so closing the connection leads to a relay.

use std::time::Duration;

use cairn_wire::control::{PathCall, path_call::Call};
use cairn_wire::frame::FrameType;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use futures_util::FutureExt as _;
use prost::Message as _;
use quinn::Connection;

use super::endpoint::Link;
use super::frames::{FrameReader, FrameWriter};
use super::tuning;

/// Completes when a full packet has not come back in time. A connection without calls is not tested.
pub(super) async fn until_stalled(link: &Link) {
    // Like the timers of QUIC, this concerns the real network.
    let clock = RealClock::new();
    let frames_sent = || link.connection.stats().frame_tx.stream;
    loop {
        let before = frames_sent();
        clock.sleep(tuning::ECHO_EVERY).await;
        if frames_sent() != before && times_out(&link.connection, echo(link)).await {
            return;
        }
    }
}

/// Whether a test of the path to the peer of `connection` does not end in time.
///
/// An overloaded machine must not look like a broken path. The time is therefore counted in short sleeps, which a busy
/// process stretches, and the limit grows with the round-trip time, which a busy peer raises.
pub(super) async fn times_out(connection: &Connection, test: impl Future) -> bool {
    const STEP: Duration = Duration::from_millis(50);
    const ROUND_TRIPS: u32 = 10;
    let waiting = async {
        let (clock, mut waited) = (RealClock::new(), Duration::ZERO);
        while waited < tuning::ECHO_TIMEOUT + ROUND_TRIPS * connection.rtt() {
            clock.sleep(STEP).await;
            waited += STEP;
        }
    };
    tokio::select! {
        biased;
        _ = test => false,
        () = waiting => true,
    }
}

/// Sends a full packet and waits for any response. A refusal is no fault of the path, and neither is a connection that
/// has no free stream.
async fn echo(link: &Link) -> Option<()> {
    let (send, recv) = link.connection.open_bi().now_or_never()?.ok()?;
    let mut writer = FrameWriter::new(send, link.agreed.version);
    let mut reader = FrameReader::new(recv, link.agreed.version);
    let len = link.connection.stats().path.current_mtu;
    let padding = vec![0; usize::from(len.min(tuning::MTU_MAX))];
    let call = Some(Call::Echo(padding.into()));
    writer.prioritize();
    let request = PathCall { call }.encode_to_vec();
    writer.send(FrameType::Path, request.into()).await.ok()?;
    writer.finish();
    while reader.next().await.ok()?.is_some() {}
    Some(())
}
