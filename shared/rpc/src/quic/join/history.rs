//! Asks a voter for its generation.
//!
//! A restored cluster refuses the connections of its former voters, and may not know them at all. So they ask on the
//! connection of a join, where only the voter that answers needs a certificate.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_model::format_version;
use cairn_wire::control::{AskHistory, History, control::Body};
use cairn_world::Clock;

use super::{JoinToken, connect, hear, say};
use crate::quic::deadline::Deadline;
use crate::quic::error::Close;
use crate::quic::frames::FrameReader;
use crate::quic::tuning;
use crate::sockets;

/// Asks the voter at `address` for its generation, and whether the caller keeps metadata in it. `token` only serves to verify
/// the voter. Returns `None` if the voter does not answer.
#[boxed]
pub async fn ask_history(
    address: &str,
    token: &JoinToken,
    question: AskHistory,
    clock: &Arc<dyn Clock>,
) -> Option<History> {
    let ask = async {
        let found = sockets::callable(sockets::ANY_ADDRESS, address).await;
        let connecting = sockets::connect_any(found.ok()?, clock.as_ref(), |to| connect(to, token));
        let member = connecting.await.ok()?;
        let (send, recv) = member.connection.open_bi().await.ok()?;
        say(send, Body::AskHistory(question)).await.ok()?;
        let answer = hear(FrameReader::new(recv, format_version::WIRE_OLDEST)).await;
        Close::Ending.close(&member.connection);
        member.port.quic.wait_idle().await;
        match answer {
            Ok(Body::History(history)) => Some(history),
            _ => None,
        }
    };
    let deadline = Deadline::after(clock, tuning::HISTORY_TIMEOUT);
    deadline.bound(ask).await.flatten()
}
