//! HTTP bodies that others send: those of requests, and those of the answers of other stores. They are read on demand, and
//! the sender must keep up a minimum rate.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_data::Frames;
use cairn_identity::RateLimits;
use cairn_model::{Sha256, limits};
use cairn_s3::chunked::Decoder;
use cairn_s3::digest::Verified;
use cairn_s3::upload::Upload;
use cairn_s3::{Code, S3Error};
use cairn_world::{Clock, PooledBuf};
use http_body_util::BodyExt;

use cairn_data::hashing::{BodyHashes, Hashing};
use cairn_data::writer::Source;

const WINDOW: Duration = Duration::from_secs(limits::BODY_RATE_WINDOW_SECS);
const WINDOW_BYTES_MIN: u64 = limits::BODY_RATE_MIN * limits::BODY_RATE_WINDOW_SECS;

/// The error of a body that violates the framing rules of HTTP/1. The client receives the message.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

/// The frames of a body. For a request, hyper sends `100 Continue` when the first frame is requested.
#[derive(Debug)]
pub struct Incoming<B> {
    body: B,
    clock: Arc<dyn Clock>,
    /// The time spent waiting for the client in the current window, and the bytes received in it.
    waited: Duration,
    received: u64,
    /// The rate limits of the client.
    limits: RateLimits,
    /// When the last bytes arrived, in microseconds of the monotonic clock, if the access log needs it.
    receipt: Option<Arc<AtomicU64>>,
}

impl<B> Incoming<B>
where
    B: http_body::Body<Data = Bytes> + Unpin,
    B::Error: Error + 'static,
{
    /// Prepares a body.
    pub fn new(body: B, clock: Arc<dyn Clock>) -> Self {
        Self {
            body,
            clock,
            waited: Duration::ZERO,
            received: 0,
            limits: RateLimits::default(),
            receipt: None,
        }
    }

    /// Notes when bytes arrive.
    #[must_use]
    pub fn noting(self, receipt: Option<Arc<AtomicU64>>) -> Self {
        Self { receipt, ..self }
    }

    /// Slows the body down to the rate limits of its client.
    #[must_use]
    pub fn limited(self, limits: &RateLimits) -> Self {
        Self {
            limits: limits.clone(),
            ..self
        }
    }

    /// Returns whether the body is known to have no further bytes.
    pub fn is_at_end(&self) -> bool {
        self.body.is_end_stream()
    }

    /// Returns the next bytes, or `None` at the end of the body.
    ///
    /// # Errors
    /// `RequestTimeout` if the client is slower than the minimum rate, and `IncompleteBody` if it
    /// disconnects or violates the framing.
    pub async fn frame(&mut self) -> Result<Option<Bytes>, S3Error> {
        // Most requests have no body, and hyper knows it.
        if self.is_at_end() {
            return Ok(None);
        }
        loop {
            let frame = self.wait().await?;
            if let Some(receipt) = &self.receipt {
                let now = self.clock.monotonic().as_micros();
                receipt.store(u64::try_from(now).unwrap_or(u64::MAX), Ordering::Relaxed);
            }
            let Some(frame) = frame else {
                return Ok(None);
            };
            // S3 does not use HTTP trailers.
            if let Ok(data) = frame.into_data()
                && !data.is_empty()
            {
                self.received += u64::try_from(data.len()).unwrap_or(u64::MAX);
                if !self.limits.is_empty() {
                    let now = self.clock.monotonic();
                    let pause = self.limits.pause_after(data.len(), now);
                    if !pause.is_zero() {
                        self.clock.sleep(pause).await;
                    }
                }
                return Ok(Some(data));
            }
        }
    }

    /// Waits for the next frame. Only this time counts against the minimum rate, not the time in
    /// which the disks of the cluster are slow.
    async fn wait(&mut self) -> Result<Option<http_body::Frame<Bytes>>, S3Error> {
        let Self {
            body,
            clock,
            waited,
            received,
            ..
        } = self;
        let begun = clock.monotonic();
        let next = body.frame();
        tokio::pin!(next);
        let frame = loop {
            let patience = WINDOW.saturating_sub(*waited + clock.monotonic().saturating_sub(begun));
            let outcome = tokio::select! {
                biased;
                frame = &mut next => Some(frame),
                // A frame that has already been received needs no timer.
                () = async { clock.sleep(patience).await } => None,
            };
            if let Some(frame) = outcome {
                break frame;
            }
            if *received < WINDOW_BYTES_MIN {
                return Err(S3Error::new(Code::RequestTimeout));
            }
            (*waited, *received) = (Duration::ZERO, 0);
        };
        *waited += clock.monotonic().saturating_sub(begun);
        frame.transpose().map_err(|error| broken_off(&error))
    }
}

impl<B> Frames for Incoming<B>
where
    B: http_body::Body<Data = Bytes> + Send + Unpin,
    B::Error: Error + Send + 'static,
{
    async fn frame(&mut self) -> Result<Option<Bytes>, S3Error> {
        Self::frame(self).await
    }
}

/// Returns the error for a body that ended early.
fn broken_off(error: &(dyn Error + 'static)) -> S3Error {
    tracing::debug!(%error, "a body ended early");
    let cause = error
        .source()
        .and_then(|error| error.downcast_ref::<Malformed>());
    match cause {
        Some(Malformed(rule)) => S3Error::because(Code::IncompleteBody, *rule),
        None => S3Error::new(Code::IncompleteBody),
    }
}

/// The body of a `PutObject` or `UploadPart`, or the file of a form.
#[derive(Debug)]
pub struct ObjectBody<B> {
    incoming: Incoming<B>,
    upload: Upload,
    /// The MD5 and the SHA-256, which `upload` receives at the end.
    hashes: BodyHashes,
    /// The rest of the frame that is being decoded, and the rest of the payload decoded from it.
    frame: Bytes,
    run: Bytes,
}

impl<B> ObjectBody<B>
where
    B: http_body::Body<Data = Bytes> + Unpin,
    B::Error: Error + 'static,
{
    /// Prepares a body.
    pub fn new(incoming: Incoming<B>, mut upload: Upload, hashing: &Hashing) -> Self {
        if let Some(decoder) = upload.decoder() {
            decoder.delegate_hashes();
        }
        Self {
            incoming,
            hashes: hashing.begin(upload.decoded_len(), upload.hashes()),
            upload,
            frame: Bytes::new(),
            run: Bytes::new(),
        }
    }

    /// Waits for the hash of the oldest unchecked chunk, and checks its signature. Returns false if there is no such chunk.
    async fn check_signature(&mut self) -> Result<bool, S3Error> {
        if let Some(decoder) = self.upload.decoder()
            && let Some(sha256) = self.hashes.next_range().await
        {
            decoder.check_delegated(sha256)?;
            return Ok(true);
        }
        Ok(false)
    }

    /// Returns the next decoded bytes, or `None` at the end of the body.
    async fn run(&mut self) -> Result<Option<Bytes>, S3Error> {
        loop {
            if let Some(run) = self.upload.next(&mut self.frame)? {
                while let Some(range) = self.upload.decoder().and_then(Decoder::next_delegated) {
                    self.hashes.add_range(range);
                }
                return Ok(Some(run));
            }
            match self.incoming.frame().await? {
                Some(frame) => self.frame = frame,
                None => return Ok(None),
            }
        }
    }
}

impl<B> Source for ObjectBody<B>
where
    B: http_body::Body<Data = Bytes> + Send + Unpin,
    B::Error: Error + Send + 'static,
{
    type Proof = Verified;

    fn length(&self) -> u64 {
        self.upload.decoded_len()
    }

    fn is_open_ended(&self) -> bool {
        self.upload.is_open_ended()
    }

    async fn rest(&mut self) -> Result<u64, S3Error> {
        loop {
            if let Some(rest) = self.upload.find_end(&mut self.frame)? {
                return Ok(rest);
            }
            let frame = self.incoming.frame().await?;
            self.frame = frame.ok_or_else(|| S3Error::new(Code::IncompleteBody))?;
        }
    }

    fn makes_sha256(&self) -> bool {
        self.hashes.has_sha256()
    }

    async fn fill(&mut self, buffer: &mut PooledBuf, wanted: usize) -> Result<(), S3Error> {
        while self.hashes.is_range_ready() && self.check_signature().await? {}
        let mut left = wanted;
        while left > 0 {
            if self.run.is_empty() {
                let run = self.run().await?;
                self.run = run.ok_or_else(|| S3Error::new(Code::IncompleteBody))?;
            }
            let taken = self.run.split_to(left.min(self.run.len()));
            buffer.extend_from_slice(&taken);
            left -= taken.len();
        }
        Ok(())
    }

    fn digest(&mut self, piece: &[u8]) -> u64 {
        self.upload.digest_checksums(piece)
    }

    fn hashes(&mut self) -> Option<&mut BodyHashes> {
        Some(&mut self.hashes)
    }

    async fn finish(mut self) -> Result<(Verified, Option<Sha256>), S3Error> {
        // Only trailers may follow the payload.
        if !self.run.is_empty() || self.run().await?.is_some() {
            return Err(S3Error::new(Code::IncompleteBody));
        }
        while self.check_signature().await? {}
        *self.upload.hashes() = self.hashes.finish().await;
        let verified = self.upload.finish()?;
        let sha256 = verified.sha256().map(Sha256);
        Ok((verified, sha256))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use hyper::server::conn::http2;
    use hyper::service::service_fn;
    use hyper_util::rt::{TokioExecutor, TokioIo};
    use tokio::sync::mpsc;

    use super::*;
    use axum::body::Body;
    use cairn_fakes::HandClock;

    fn incoming() -> (mpsc::Sender<Bytes>, Arc<HandClock>, Incoming<Body>) {
        let (sender, mut receiver) = mpsc::channel::<Bytes>(1);
        let stream = futures_util::stream::poll_fn(move |context| {
            receiver
                .poll_recv(context)
                .map(|bytes| bytes.map(Ok::<_, std::io::Error>))
        });
        let clock = Arc::new(HandClock::new());
        let body = Body::from_stream(stream);
        (sender, clock.clone(), Incoming::new(body, clock))
    }

    #[tokio::test]
    async fn a_client_below_the_minimum_rate_is_refused() {
        let (sender, clock, mut incoming) = incoming();
        let reading = tokio::spawn(async move {
            loop {
                if let Err(error) = incoming.frame().await {
                    return error;
                }
            }
        });
        for _ in 0..100 {
            sender.send(Bytes::from_static(b"drip")).await.ok();
            for _ in 0..20 {
                tokio::task::yield_now().await;
            }
            clock.advance(Duration::from_secs(1));
            if clock.monotonic() < WINDOW {
                assert!(!reading.is_finished(), "it has a window's time");
            }
        }
        assert!(reading.is_finished(), "it would have gone on for ever");
        assert_eq!(reading.await.unwrap().code(), Code::RequestTimeout);
    }

    #[tokio::test]
    async fn a_slow_but_steady_client_is_served() {
        let (sender, clock, mut incoming) = incoming();
        let reading = tokio::spawn(async move {
            let mut length = 0;
            while let Some(frame) = incoming.frame().await.unwrap() {
                length += frame.len();
            }
            length
        });
        for _ in 0..200 {
            sender.send(Bytes::from(vec![0; 1_200])).await.unwrap();
            for _ in 0..20 {
                tokio::task::yield_now().await;
            }
            clock.advance(Duration::from_secs(1));
        }
        drop(sender);
        assert_eq!(reading.await.unwrap(), 200 * 1_200);
    }

    /// The part that was received may look like a complete document.
    #[tokio::test]
    async fn a_stream_that_is_reset_without_an_error_is_not_the_end_of_a_body() {
        let (near, far) = tokio::io::duplex(1 << 16);
        let (frames, mut reply) = mpsc::channel(1);
        let service = service_fn(move |request: Request<hyper::body::Incoming>| {
            let frames = frames.clone();
            // hyper drops the service together with the stream, so the body is read in a separate
            // task.
            tokio::spawn(async move {
                let clock = Arc::new(HandClock::new());
                let mut incoming = Incoming::new(Body::new(request.into_body()), clock);
                while frames.send(incoming.frame().await).await.is_ok() {}
            });
            std::future::pending::<Result<Response<Body>, Infallible>>()
        });
        let server = http2::Builder::new(TokioExecutor::new());
        tokio::spawn(server.serve_connection(TokioIo::new(far), service));
        let (client, connection) = h2::client::handshake(near).await.unwrap();
        tokio::spawn(connection);
        let request = Request::post("http://a/").body(()).unwrap();
        let mut client = client.ready().await.unwrap();
        let (_response, mut sending) = client.send_request(request, false).unwrap();
        let sent = Bytes::from_static(b"<Delete></Delete>");
        sending.send_data(sent.clone(), false).unwrap();
        assert_eq!(reply.recv().await.unwrap().unwrap(), Some(sent));
        sending.send_reset(h2::Reason::NO_ERROR);
        let refused = reply.recv().await.unwrap().unwrap_err();
        assert_eq!(refused.code(), Code::IncompleteBody);
    }

    #[tokio::test]
    async fn time_in_which_the_server_is_slow_does_not_count() {
        let (sender, clock, mut incoming) = incoming();
        for _ in 0..10 {
            sender.send(Bytes::from_static(b"x")).await.unwrap();
            clock.advance(WINDOW * 10);
            incoming.frame().await.unwrap().unwrap();
        }
    }
}
