//! The bytes of an object as the body of an HTTP response.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cairn_data::read_body::{Aborted, ReadBody};
use cairn_data::response_memory;
use cairn_identity::RateLimits;
use cairn_s3::S3Error;
use cairn_world::Clock;
use futures_util::Stream;
use http::Response;
use http_body::{Body, Frame, SizeHint};

/// Accounts for the memory of a finished response. Each API calls this before it logs and counts the request.
///
/// # Errors
/// `SlowDown`, see [`response_memory::admit`].
pub fn admit_response<B: Body, E: From<S3Error>>(response: Response<B>) -> Result<Response<B>, E> {
    let length = usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX);
    response_memory::admit(length).map_err(S3Error::from)?;
    Ok(response)
}

/// Sends a [`ReadBody`], not faster than the rate limits of the client allow. If the object cannot be read to its end,
/// the body ends with an error, on which hyper closes the connection.
pub struct ResponseBody {
    read: ReadBody,
    /// `None` if nothing limits the client.
    pace: Option<Box<Pace>>,
}

/// The rate of a limited response.
struct Pace {
    limits: RateLimits,
    clock: Arc<dyn Clock>,
    /// The next piece, and the pause before it is sent.
    next: Option<(Bytes, Pause)>,
}

type Pause = Pin<Box<dyn Future<Output = ()> + Send>>;

impl ResponseBody {
    fn new(read: ReadBody, limits: &RateLimits, clock: &Arc<dyn Clock>) -> Self {
        response_memory::note_download();
        let pace = (!limits.is_empty()).then(|| Pace {
            limits: limits.clone(),
            clock: Arc::clone(clock),
            next: None,
        });
        Self {
            read,
            pace: pace.map(Box::new),
        }
    }

    /// Returns the body of a response with these bytes, or an empty one.
    pub fn send(
        read: Option<ReadBody>,
        limits: &RateLimits,
        clock: &Arc<dyn Clock>,
    ) -> axum::body::Body {
        let body = read.map(|read| Self::new(read, limits, clock));
        body.map_or_else(axum::body::Body::empty, axum::body::Body::new)
    }

    /// Returns the number of bytes that have been read and not sent.
    fn waiting(&self) -> u64 {
        let next = self.pace.as_ref().and_then(|pace| pace.next.as_ref());
        next.map_or(0, |(piece, _)| piece.len() as u64)
    }
}

impl Pace {
    /// Returns the next piece after its pause.
    fn poll(
        &mut self,
        read: &mut ReadBody,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Aborted>>> {
        let (piece, mut pause) = match self.next.take() {
            Some(next) => next,
            None => match ready!(Pin::new(read).poll_next(context)) {
                Some(Ok(piece)) => {
                    let now = self.clock.monotonic();
                    let pause = self.limits.pause_after(piece.len(), now);
                    if pause.is_zero() {
                        return Poll::Ready(Some(Ok(piece)));
                    }
                    (piece, self.clock.sleep(pause))
                }
                ended => return Poll::Ready(ended),
            },
        };
        if pause.as_mut().poll(context).is_pending() {
            self.next = Some((piece, pause));
            return Poll::Pending;
        }
        Poll::Ready(Some(Ok(piece)))
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Aborted;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Aborted>>> {
        let Self { read, pace } = &mut *self;
        let piece = ready!(match pace {
            Some(pace) => pace.poll(read, context),
            None => Pin::new(read).poll_next(context),
        });
        Poll::Ready(piece.map(|piece| piece.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.read.left() == 0 && self.waiting() == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.read.left() + self.waiting())
    }
}
