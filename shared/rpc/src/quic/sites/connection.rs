//! The calls on one connection between sites. Either end can make them.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_wire::frame::FrameType;
use cairn_world::Clock;
use quinn::rustls::pki_types::CertificateDer;
use quinn::{Connection, ConnectionError, Incoming, RecvStream, SendStream, VarInt};
use tokio::task::JoinSet;

use super::{CALL, HANDSHAKE, RESPONSES_WINDOW, failed, messages, tls};
use crate::quic::deadline::Deadline;
use crate::sites::{SiteCaller, SiteConnection, SiteResponse, SiteServer, Unreachable};

#[derive(Clone, Debug)]
pub(super) struct QuicConnection {
    pub(super) quic: Connection,
    /// What errors call it.
    pub(super) name: Arc<str>,
    pub(super) clock: Arc<dyn Clock>,
}

impl QuicConnection {
    /// Returns whether one of the ends has closed the connection, so that a new one can succeed at once.
    pub(super) fn was_closed(&self) -> bool {
        matches!(
            self.quic.close_reason(),
            Some(
                ConnectionError::ApplicationClosed(_)
                    | ConnectionError::Reset
                    | ConnectionError::LocallyClosed
            )
        )
    }

    fn close(&self) {
        self.quic.close(VarInt::from_u32(0), b"");
    }

    /// Answers the call on `first` and all later ones, until the connection ends.
    async fn serve(
        self,
        first: (SendStream, RecvStream),
        server: Arc<dyn SiteServer>,
    ) -> Option<()> {
        let identity = self.quic.peer_identity()?;
        let presented = identity.downcast::<Vec<CertificateDer<'static>>>().ok()?;
        let caller = SiteCaller {
            key: tls::key_in(presented.first()?)?,
            connection: Arc::new(self.clone()),
        };
        let mut calls = JoinSet::new();
        let mut stream = first;
        loop {
            while calls.try_join_next().is_some() {}
            let connection = self.clone();
            let caller = caller.clone();
            let server = Arc::clone(&server);
            calls.spawn(async move {
                let answered = answer(stream, caller, server.as_ref(), &connection.clock).await;
                if answered.is_none() {
                    connection.close();
                }
            });
            stream = self.quic.accept_bi().await.ok()?;
        }
    }
}

#[boxed]
impl SiteConnection for QuicConnection {
    async fn call(&self, request: Bytes) -> Result<(FrameType, Bytes), Unreachable> {
        // An accepted connection has the small window of a stranger until this end decides to call back.
        self.quic.set_receive_window(RESPONSES_WINDOW.into());
        let calling = async {
            let (mut sent, mut received) = self.quic.open_bi().await.map_err(failed)?;
            messages::write(&mut sent, FrameType::SyncRequest, request).await?;
            messages::read(&mut received, limits::SITE_RESPONSE_LEN_MAX).await
        };
        let outcome = Deadline::after(&self.clock, CALL).bound(calling).await;
        let outcome = outcome.unwrap_or_else(|| Err(failed("the call has timed out")));
        outcome.map_err(|why| failed(format_args!("{}: {why}", self.name)))
    }

    fn is_open(&self) -> bool {
        self.quic.close_reason().is_none()
    }
}

/// A connection that this end has opened, and on which it answers calls until this is dropped.
#[derive(Debug)]
pub(super) struct DialledConnection(QuicConnection);

impl DialledConnection {
    pub(super) fn new(connection: QuicConnection, server: Arc<dyn SiteServer>) -> Self {
        let serving = connection.clone();
        serving
            .quic
            .set_max_concurrent_bi_streams(limits::SITE_CALLS_MAX.into());
        tokio::spawn(async move {
            let first = serving.quic.accept_bi().await.ok()?;
            serving.serve(first, server).await
        });
        Self(connection)
    }
}

impl Drop for DialledConnection {
    fn drop(&mut self) {
        self.0.close();
    }
}

#[boxed]
impl SiteConnection for DialledConnection {
    async fn call(&self, request: Bytes) -> Result<(FrameType, Bytes), Unreachable> {
        self.0.call(request).await
    }

    fn is_open(&self) -> bool {
        self.0.is_open()
    }
}

/// Answers the calls on a connection. One without a call is closed soon, so that it does not keep the place of a member.
pub(super) async fn accept(
    incoming: Incoming,
    server: Arc<dyn SiteServer>,
    clock: Arc<dyn Clock>,
) -> Option<()> {
    let deadline = Deadline::after(&clock, HANDSHAKE);
    let connected = deadline.bound(incoming.into_future()).await?;
    // This is the alert with which a caller refuses the key of this end.
    if let Err(ConnectionError::ConnectionClosed(close)) = &connected
        && close.error_code
            == quinn::TransportErrorCode::crypto(rustls::AlertDescription::AccessDenied.into())
    {
        server.note_call_for_other_site();
    }
    let quic = connected.ok()?;
    let first = deadline.bound(quic.accept_bi()).await?.ok()?;
    let name = "its connection to this site".into();
    QuicConnection { quic, name, clock }
        .serve(first, server)
        .await
}

/// Answers a call. Returns `None` if the connection is to be closed.
async fn answer(
    (mut sent, mut received): (SendStream, RecvStream),
    caller: SiteCaller,
    server: &dyn SiteServer,
    clock: &Arc<dyn Clock>,
) -> Option<()> {
    let reading = messages::read(&mut received, limits::SITE_REQUEST_LEN_MAX);
    let (FrameType::SyncRequest, request) = Deadline::after(clock, 3 * HANDSHAKE)
        .bound(reading)
        .await?
        .ok()?
    else {
        return None;
    };
    let SiteResponse {
        kind,
        payload,
        priority,
        closes,
    } = server.answer(caller, request).await;
    sent.set_priority(priority as i32).ok();
    let writing = messages::write(&mut sent, kind, payload);
    if !closes {
        // A caller that has given up on the call needs no response.
        return writing.await.ok().or(Some(()));
    }
    let deadline = Deadline::after(clock, HANDSHAKE);
    deadline.bound(writing).await?.ok()?;
    deadline.bound(sent.stopped()).await;
    None
}
