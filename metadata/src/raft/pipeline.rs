//! Sends the leader's entries to one follower.
//!
//! In a local network, a request follows the response to the previous request, so that it carries all entries that have
//! arrived meanwhile. On a slow link that wait would cost another round trip, so requests overlap there.

use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{Fuse, FuturesOrdered};
use futures_util::{Stream, StreamExt as _};
use openraft::raft::{AppendEntriesRequest, AppendError};

use super::network::{AppendResponse, Peer};
use super::settings::{APPENDS_OVERLAPPING, SLOW_LINK};
use super::types::TypeConfig;

/// A request with its response.
struct AppendExchange {
    request: AppendEntriesRequest<TypeConfig>,
    response: AppendResponse,
    /// Whether the request may have overtaken an earlier request.
    has_overlapped: bool,
}

struct AppendPipeline<'a, S> {
    peer: &'a Peer,
    requests: Fuse<S>,
    in_progress: FuturesOrdered<BoxFuture<'a, AppendExchange>>,
    last_sent: Duration,
}

/// Sends `requests` and returns their responses in order. The stream ends after a response that does not acknowledge its
/// whole request.
pub(super) fn responses<'a>(
    peer: &'a Peer,
    requests: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'a,
) -> impl Stream<Item = AppendResponse> + Send + 'a {
    let pipeline = AppendPipeline {
        peer,
        requests: requests.fuse(),
        in_progress: FuturesOrdered::new(),
        last_sent: Duration::ZERO,
    };
    futures_util::stream::unfold(Some(pipeline), |pipeline| async move {
        let mut pipeline = pipeline?;
        let mut exchange = pipeline.next_exchange().await?;
        let is_conflict = matches!(exchange.response, Ok(Err(AppendError::Conflict { .. })));
        // openraft would conclude that the follower has lost the entries which it has just acknowledged.
        if is_conflict && exchange.has_overlapped {
            exchange.response = pipeline.peer.append(&exchange.request).await;
        }
        let last = exchange.request.last_log_id();
        let is_complete = matches!(exchange.response, Ok(Ok(matching)) if matching == last);
        Some((exchange.response, is_complete.then_some(pipeline)))
    })
}

impl<S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin> AppendPipeline<'_, S> {
    /// Sends the requests that are due until the oldest request has its response.
    async fn next_exchange(&mut self) -> Option<AppendExchange> {
        if self.in_progress.is_empty() {
            let request = self.requests.next().await?;
            self.send(request);
        }
        let clock = &self.peer.peers.clock;
        while let Some(due) = self.next_overlap() {
            let overlapping = async {
                clock.sleep(due.saturating_sub(clock.monotonic())).await;
                self.requests.next().await
            };
            tokio::select! {
                biased;
                exchange = self.in_progress.next() => return exchange,
                Some(request) = overlapping => self.send(request),
            }
        }
        self.in_progress.next().await
    }

    /// Returns when another request may be sent, or `None` if it must wait for a response.
    fn next_overlap(&self) -> Option<Duration> {
        let Peer { peers, target, .. } = self.peer;
        let round_trip = peers.round_trips.of(target.id, peers.clock.monotonic())?;
        let has_room = self.in_progress.len() < APPENDS_OVERLAPPING as usize;
        // Evenly spaced requests do not use up the room in the first part of a round trip.
        let spacing = SLOW_LINK.max(round_trip / APPENDS_OVERLAPPING);
        (round_trip >= SLOW_LINK && has_room).then_some(self.last_sent + spacing)
    }

    fn send(&mut self, request: AppendEntriesRequest<TypeConfig>) {
        let (peer, has_overlapped) = (self.peer, !self.in_progress.is_empty());
        self.last_sent = peer.peers.clock.monotonic();
        self.in_progress.push_back(Box::pin(async move {
            AppendExchange {
                response: peer.append(&request).await,
                request,
                has_overlapped,
            }
        }));
    }
}
