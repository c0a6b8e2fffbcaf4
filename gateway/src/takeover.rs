//! What a server needs to take over the volume of a MinIO before it answers clients.

use std::borrow::Cow;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use cairn_api::imports::FoundOmissions;
use cairn_boxed::boxed;
use cairn_identity::{Origin, User};
use cairn_policy::{Context, Key, Plain};
use cairn_remote::s3::{Answer, LocalStore};
use cairn_requests::Client;
use cairn_s3::sigv4::{Credentials, SecretKey};
use cairn_s3::{BucketName, Code, S3Error, Timestamp};
use http::Request;
use http::header::{CONTENT_LENGTH, HOST, USER_AGENT};

use crate::{Gateway, loopback};

/// A request to an admin API that a process sends to its own gateway.
pub struct OwnRequest<'a> {
    /// The access key that signs the request.
    pub access_key: &'a str,
    /// Its secret key.
    pub secret_key: &'a str,
    /// The user agent.
    pub agent: &'a str,
    /// The HTTP method.
    pub method: &'a str,
    /// The encoded path.
    pub path: &'a str,
    /// The body.
    pub body: Bytes,
}

/// The circumstances of a call within the process, which counts as secure.
#[derive(Debug)]
struct InProcess;

impl Context for InProcess {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        matches!((key, index), (Key::Plain(Plain::SecureTransport), 0)).then_some("true".into())
    }
}

impl Gateway {
    /// Lets imports read from a volume of MinIO. It must come before [`Gateway::keep`].
    pub fn connect_volume(&self, volume: Arc<dyn LocalStore>) {
        self.inner.admin.import.connect_volume(volume);
    }

    /// Replaces the omissions of a part of the takeover.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn record_omissions(&self, found: FoundOmissions) -> Result<(), S3Error> {
        cairn_import::record_omissions(&self.inner.service, found)
            .await
            .map(drop)
    }

    /// Runs the part of [`Gateway::keep`] that writes need, without any job.
    #[boxed]
    pub async fn keep_sessions(&self) {
        let service = &self.inner.service;
        tokio::join!(
            service.sessions.keep(&service.tasks),
            service.path.views.keep(&service.tasks)
        );
    }

    /// Gives a bucket of the volume to an account, and submits its import. It must come before [`Gateway::keep`].
    ///
    /// # Errors
    /// Those of the volume and of the object service.
    #[boxed]
    pub async fn take_over(&self, bucket: &BucketName, account: &str) -> Result<(), S3Error> {
        let root = self
            .inner
            .service
            .identities
            .present_user(account, "")
            .await?;
        let origin = Origin {
            // A job that names no access key continues when the keys are changed.
            user: Arc::new(User {
                access_key: String::new(),
                ..root.ok_or_else(|| S3Error::new(Code::AccessDenied))?
            }),
            conditions: Arc::new(InProcess),
        };
        self.inner
            .admin
            .import
            .take_over(&self.inner.jobs, &origin, bucket)
            .await
    }

    /// Returns the CORS origins of buckets without rules.
    #[boxed]
    pub async fn cors_origins(&self) -> Result<Vec<String>, S3Error> {
        self.inner.service.cluster().cors_origins().await
    }

    /// Replaces the CORS origins of buckets without rules.
    ///
    /// # Errors
    /// An invalid origin, and `ServiceUnavailable`.
    #[boxed]
    pub async fn set_cors_origins(&self, origins: &[String]) -> Result<(), S3Error> {
        self.inner.service.cluster().set_cors_origins(origins).await
    }

    /// Signs and answers a request.
    ///
    /// # Errors
    /// A request that is not valid HTTP, or a response that cannot be read.
    #[boxed]
    pub async fn answer_own(&self, own: OwnRequest<'_>) -> Result<Answer, String> {
        let request = Request::builder()
            .method(own.method)
            .uri(own.path)
            .header(HOST, loopback::HOST)
            .header(USER_AGENT, own.agent)
            .header(CONTENT_LENGTH, own.body.len())
            .extension(Client {
                is_secure: true,
                ..Client::default()
            });
        let (mut head, ()) = request
            .body(())
            .map_err(|error| error.to_string())?
            .into_parts();
        let credentials = Credentials {
            access_key: own.access_key.to_owned(),
            secret: SecretKey::new(own.secret_key),
            session_token: None,
            region: self.inner.settings.region.clone(),
        };
        let now = Timestamp::from_millis(self.inner.clock.wall());
        let signed = credentials.sign(
            &head.method,
            &head.uri,
            &mut head.headers,
            Some(&own.body),
            now,
        );
        signed.map_err(|error| error.to_string())?;
        Answer::read(
            self.respond(Request::from_parts(head, Body::from(own.body)))
                .await,
        )
        .await
    }
}
