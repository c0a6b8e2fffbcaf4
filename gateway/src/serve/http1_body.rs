//! The body of an HTTP/1 request. Besides the data, it records whether any data has been received,
//! and reports framing errors.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cairn_requests::body::Malformed;
use http_body::{Frame, SizeHint};
use hyper::body::Incoming;

use super::connection::Exchange;
use super::expectation::Received;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// A body that records its first frame, and fails with the rule that its framing violates.
#[derive(Debug)]
pub(super) struct Watched {
    pub(super) body: Incoming,
    pub(super) exchange: Exchange,
    pub(super) received: Received,
}

impl http_body::Body for Watched {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if matches!(frame, Some(Ok(_))) {
            self.received.note();
        }
        // The error is returned even if hyper accepts the frame. Otherwise hyper and `Framing`
        // could disagree about the end of the body.
        Poll::Ready(match self.exchange.broken() {
            Some(error) => Some(Err(Malformed(error.message()).into())),
            None => frame.map(|frame| frame.map_err(Error::from)),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
