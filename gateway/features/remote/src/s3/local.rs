//! A store whose files this process reads itself. No socket is involved, so no other process can reach the store.

use std::convert::Infallible;
use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_s3::client::{Page, StoredVersion};
use cairn_s3::sigv4::SecretKey;
use cairn_s3::{Head, S3Error, Timestamp};
use cairn_world::{Clock, lock};
use http::{Method, Request, Response};
use hyper::body::Incoming;
use hyper::{client, server, service};
use hyper_util::rt::TokioIo;

use super::{Address, Ask, Keys, Listing, Outgoing, Payload, Store, unavailable};

/// The capacity of the pipe that carries a response.
const PIPE_LEN: usize = 256 << 10;
/// The headers that HTTP itself adds to a response, at most.
const ADDED_HEADERS: usize = 8;

/// The reads that imports need. Every method fails with `ServiceUnavailable` if a file cannot be read.
#[boxed]
pub trait LocalStore: Debug + Send + Sync {
    /// Returns the names of the buckets.
    async fn buckets(&self) -> Result<Vec<String>, S3Error>;

    /// As [`Store::list`].
    async fn list(&self, bucket: &str, list: Listing<'_>) -> Result<Page, S3Error>;

    /// As [`Store::list_versions`].
    async fn list_versions(&self, bucket: &str, prefix: &str, after: &str)
    -> Result<Keys, S3Error>;

    /// Returns the versions of one key, from the oldest to the newest.
    async fn versions(&self, bucket: &str, key: &str) -> Result<Vec<StoredVersion>, S3Error>;

    /// Checks the newest version of a key against its ETag. [`LocalStore::respond`] leaves that to its caller.
    async fn verify(&self, bucket: &str, key: &str) -> Result<(), S3Error>;

    /// Checks that a bucket still has as many keys as when the import began. A listing cannot tell that files have vanished.
    async fn check_complete(&self, bucket: &str) -> Result<(), S3Error>;

    /// Answers a request for an object, its tags, or a setting of a bucket.
    async fn respond(
        &self,
        bucket: &str,
        key: Option<&str>,
        head: &Head,
        now: Timestamp,
    ) -> Result<Response<Payload>, S3Error>;
}

impl Store {
    /// Returns a client that reads from a local store.
    ///
    /// # Errors
    /// As [`Store::new`].
    pub fn of_local(local: Arc<dyn LocalStore>, clock: Arc<dyn Clock>) -> Result<Self, S3Error> {
        // Requests need a host, but are never sent to it.
        let address = Address {
            url: "http://local.invalid",
            region: "local",
            access_key: "local",
            session_token: None,
            thumbprints: &[],
        };
        Ok(Self {
            local: Some(local),
            repeats: false,
            ..Self::new(address, SecretKey::new(""), false, clock)?
        })
    }

    /// Returns the local store behind this client, if there is one.
    #[must_use]
    pub fn local(&self) -> Option<&dyn LocalStore> {
        self.local.as_deref()
    }

    pub(super) async fn answer_locally(
        &self,
        local: &dyn LocalStore,
        ask: Ask<'_>,
    ) -> Result<Response<Incoming>, S3Error> {
        let request = self.head_of(ask).map_err(|why| unavailable(&why))?;
        let head = Head::new(request.method.clone(), &request.uri, request.headers)?;
        let now = Timestamp::from_millis(self.clock.wall());
        let response = local.respond(ask.bucket, ask.key, &head, now).await?;
        let piped = pipe(request.method, response).await;
        piped.map_err(|error| unavailable(&error.to_string()))
    }
}

/// Sends a response through a connection in memory, which gives it the type of a response from the network.
async fn pipe(method: Method, response: Response<Payload>) -> hyper::Result<Response<Incoming>> {
    let (near, far) = tokio::io::duplex(PIPE_LEN);
    let mut client = client::conn::http1::Builder::new();
    client.max_headers(response.headers().len() + ADDED_HEADERS);
    let response = Mutex::new(response.map(Payload::into_body));
    let answer = service::service_fn(move |_| {
        std::future::ready(Ok::<_, Infallible>(std::mem::take(&mut *lock(&response))))
    });
    tokio::spawn(server::conn::http1::Builder::new().serve_connection(TokioIo::new(far), answer));
    let (mut sender, connection) = client.handshake(TokioIo::new(near)).await?;
    tokio::spawn(connection);
    let mut request = Request::new(Outgoing::default());
    *request.method_mut() = method;
    sender.send_request(request).await
}
