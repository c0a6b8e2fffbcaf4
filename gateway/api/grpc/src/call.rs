//! The request of a call: its token and its messages.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cairn_model::DomainId;
use cairn_remote::body::Incoming;
use cairn_s3::S3Error;
use cairn_service::Service;
use futures_util::{Stream, TryStreamExt as _, stream};
use http::{Method, Request};
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use prost::Message;
use tonic::codec::{BufferSettings, HEADER_SIZE};
use tonic::{Status, Streaming};
use tonic_prost::ProstDecoder;

use crate::counterpart::{CounterpartRequest, CounterpartSender, header};
use crate::{Body, Host, refusal};

/// The maximum length of a message without lists or data.
pub(crate) const SHORT_MESSAGE_LEN: u64 = 16 << 10;

/// A call whose messages have not been read.
pub(crate) struct IncomingCall {
    pub(crate) sender: CounterpartSender,
    body: Incoming<Body>,
    /// The account of the token, after it has been verified.
    account: Option<DomainId>,
}

impl IncomingCall {
    pub(crate) fn new(host: Arc<dyn Host>, service: Arc<Service>, request: Request<Body>) -> Self {
        let (parts, body) = request.into_parts();
        Self {
            body: Incoming::new(body, Arc::clone(&service.clock)),
            sender: CounterpartSender::new(host, service, &parts.headers),
            account: None,
        }
    }

    fn token(&self) -> Option<&str> {
        let (scheme, token) = header(&self.sender.headers, "authorization").split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
    }

    /// Verifies the token before any message is read, so that unknown clients take no memory. Returns its account.
    ///
    /// # Errors
    /// The refusal of a GET of `path` with the same token, which the audit log records.
    pub(crate) async fn authenticate(&mut self, path: &str) -> Result<DomainId, Status> {
        let Some(token) = self.token() else {
            let message =
                "Send the metadata `authorization: Bearer TOKEN`. POST /cas/token issues tokens.";
            return Err(refusal::named(
                http::StatusCode::UNAUTHORIZED,
                "Unauthorized",
                message,
            ));
        };
        let identities = &self.sender.service.identities;
        match identities.authenticate_token(token).await {
            Ok((user, _)) => {
                self.account = Some(user.domain);
                Ok(user.domain)
            }
            Err(error) => {
                let answer = self
                    .sender
                    .send(CounterpartRequest::new(Method::GET, path))
                    .await;
                match answer {
                    Err(refused) if refused.code() == tonic::Code::Unauthenticated => Err(refused),
                    // The second attempt can succeed if the users could not be read at first.
                    _ => Err(refusal::of_error(&error)),
                }
            }
        }
    }

    /// Reads the only message of the call, which has at most `longest` bytes.
    ///
    /// # Errors
    /// If the message is too long, late or malformed, or if the account has no memory left for it.
    pub(crate) async fn message<M>(&mut self, longest: u64) -> Result<M, Status>
    where
        M: Message + Default + 'static,
    {
        let documents = &self.sender.service.shares.documents;
        let mut memory = self.account.map(|account| documents.reserve(account));
        let mut bytes = BytesMut::new();
        let failed = |error: S3Error| refusal::of_error(&error);
        while let Some(piece) = self.body.frame().await.map_err(failed)? {
            if let Some(memory) = &mut memory {
                memory.take(piece.len()).map_err(failed)?;
            }
            bytes.extend_from_slice(&piece);
            // A message begins with one byte about its compression, and four with its length.
            let Some([_, length @ ..]) = bytes.first_chunk::<HEADER_SIZE>() else {
                continue;
            };
            let length = u64::from(u32::from_be_bytes(*length));
            if length > longest {
                let message = format!("The message of this call has at most {longest} bytes.");
                return Err(refusal::too_long(&message));
            }
            if (bytes.len() - HEADER_SIZE) as u64 > length {
                return Err(refusal::invalid("This call takes only one message."));
            }
        }
        let message = decode(Full::new(bytes.freeze()), longest).message().await?;
        message.ok_or_else(|| refusal::invalid("The call has no message."))
    }

    /// Returns the messages of the call, each of at most `longest` bytes.
    pub(crate) fn messages<M>(self, longest: u64) -> Streaming<M>
    where
        M: Message + Default + 'static,
    {
        decode(StreamBody::new(self.pieces().map_ok(Frame::data)), longest)
    }

    /// Returns the bytes of the call. They must arrive at the minimum rate of all bodies.
    pub(crate) fn pieces(self) -> impl Stream<Item = Result<Bytes, Status>> + Send {
        stream::try_unfold(self.body, |mut body| async move {
            let piece = body
                .frame()
                .await
                .map_err(|error| refusal::of_error(&error))?;
            Ok(piece.map(|piece| (piece, body)))
        })
    }
}

fn decode<M, B>(body: B, longest: u64) -> Streaming<M>
where
    M: Message + Default + 'static,
    B: http_body::Body + Send + 'static,
    B::Error: std::error::Error + Send + Sync,
{
    let decoder = ProstDecoder::new(BufferSettings::default());
    Streaming::new_request(decoder, body, None, usize::try_from(longest).ok())
}
