//! The client of a metadata replica.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_wire::Codec as _;
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::request::Call;
use cairn_wire::metadata::response::Outcome;
use cairn_wire::metadata::{Answer, Entry, KeepAlive, Query, Reply, Request, Response};

use super::failure::{from_wire, of_call, of_repeatable};
use crate::quic::error::CallError;
use crate::quic::peer::RemotePeer;
use crate::{MetadataError, MetadataService, trace};

/// A metadata replica in another process.
#[derive(Debug)]
pub struct MetadataClient {
    peer: Arc<RemotePeer>,
    group: u32,
    timeout: Duration,
    pass_on: bool,
}

impl MetadataClient {
    /// Creates a client for the replica of shard group `group` at `peer`. Each call ends within
    /// `timeout`.
    #[must_use]
    pub fn new(peer: Arc<RemotePeer>, group: u32, timeout: Duration) -> Self {
        Self {
            peer,
            group,
            timeout,
            pass_on: false,
        }
    }

    /// Asks the replica to forward calls to the leader if it does not lead itself. This is for
    /// callers that cannot reach the leader.
    #[must_use]
    pub fn passing_on(mut self) -> Self {
        self.pass_on = true;
        self
    }

    /// Encodes a call. Returns `None` if it exceeds the maximum length of a frame.
    fn request(&self, call: Call) -> Option<Bytes> {
        let request = Request {
            call: Some(call),
            group: self.group,
            pass_on: self.pass_on,
            trace: trace::to_wire(),
        };
        let len = u64::try_from(request.byte_len()).unwrap_or(u64::MAX);
        (len <= limits::WIRE_PAYLOAD_MAX).then(|| request.to_bytes())
    }

    async fn call(&self, request: Bytes) -> Result<Option<Outcome>, CallError> {
        let kind = FrameType::Metadata;
        let answer = self.peer.call(kind, request, self.timeout).await?;
        Response::from_bytes(answer)
            .map(|response| response.outcome)
            .map_err(|error| CallError::Unknown(format!("the answer cannot be read: {error}")))
    }

    async fn repeatable(&self, call: Call) -> Result<Option<Outcome>, MetadataError> {
        let request = self
            .request(call)
            .ok_or(MetadataError::Refused("the call is longer than a frame"))?;
        self.call(request).await.map_err(of_repeatable)
    }
}

/// Converts an answer that does not fit the call. If it is no error either, the peer is faulty, and
/// the outcome is unknown.
fn other(outcome: Option<Outcome>) -> MetadataError {
    match outcome {
        Some(Outcome::Failure(failure)) => from_wire(failure),
        _ => MetadataError::Unknown,
    }
}

/// Like [`other`], for calls that can be repeated safely. An unknown outcome becomes `Unavailable`.
fn other_repeatable(outcome: Option<Outcome>) -> MetadataError {
    match other(outcome) {
        MetadataError::Unknown => {
            MetadataError::Unavailable("the answer is unknown to this version".to_owned())
        }
        error => error,
    }
}

#[boxed]
impl MetadataService for MetadataClient {
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<Reply, MetadataError> {
        let entry = Entry {
            group: self.group,
            stamp_ms: 0,
            session,
            operation,
            command: Some(command),
            ..Entry::default()
        };
        let request = self
            .request(Call::Propose(entry))
            .ok_or(MetadataError::TooLarge)?;
        match self.call(request).await.map_err(of_call)? {
            Some(Outcome::Reply(reply)) => Ok(reply),
            outcome => Err(other(outcome)),
        }
    }

    async fn query(&self, query: Query) -> Result<Answer, MetadataError> {
        match self.repeatable(Call::Query(query)).await? {
            Some(Outcome::Answer(answer)) => Ok(answer),
            outcome => Err(other_repeatable(outcome)),
        }
    }

    async fn keep_alive(&self, sessions: &[u64], level: u32) -> Result<(), MetadataError> {
        for page in sessions.chunks(limits::RPC_SESSIONS_MAX) {
            let sessions = page.to_vec();
            let alive = KeepAlive { sessions, level };
            match self.repeatable(Call::KeepAlive(alive)).await? {
                Some(Outcome::Kept(_)) => {}
                outcome => return Err(other_repeatable(outcome)),
            }
        }
        Ok(())
    }
}
