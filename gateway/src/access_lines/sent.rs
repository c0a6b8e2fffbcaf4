//! Counts the bytes of a response.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use http_body::{Frame, SizeHint};

/// What happens at the end of a response, with the number of bytes that were sent.
type End = Box<dyn FnOnce(u64) + Send>;

/// The body of a response. It ends when hyper drops it, also if the client disconnects before.
pub(super) struct Sent {
    body: Body,
    sent: u64,
    end: Option<End>,
}

impl Sent {
    /// Returns a body that calls `end` once.
    pub(super) fn count(body: Body, end: impl FnOnce(u64) + Send + 'static) -> Body {
        Body::new(Self {
            body,
            sent: 0,
            end: Some(Box::new(end)),
        })
    }
}

impl Drop for Sent {
    fn drop(&mut self) {
        if let Some(end) = self.end.take() {
            end(self.sent);
        }
    }
}

impl http_body::Body for Sent {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame {
            let length = frame.data_ref().map_or(0, Bytes::len);
            self.sent += u64::try_from(length).unwrap_or(u64::MAX);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
