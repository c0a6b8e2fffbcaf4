//! An authenticated request of the chunk API, the change feed or an admin API.

use std::sync::Arc;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_data::read_body::ReadBody;
use cairn_data::response_memory;
use cairn_identity::{Origin, Scope, User};
use cairn_model::Sha256;
use cairn_s3::sigv4::{Authenticated, PayloadSigning};
use cairn_s3::{Code, Head, S3Error};
use cairn_service::Service;
use cairn_service::account_shares::Reservation;
use http::header::{AUTHORIZATION, HeaderMap, HeaderName};
use http::request;

use crate::body::Incoming;
use crate::json::JsonError;
use crate::{Authenticator, Client, HttpConditions, ResponseBody, trail};

/// The keys of a commit exist at once in the request, the command, the journal and several rows, each in more than one form.
const DOCUMENT_COPIES: usize = 12;

/// The header that announces the SHA-256 of the body.
pub const CONTENT_SHA256: HeaderName = HeaderName::from_static("x-amz-content-sha256");

/// An authenticated request.
pub struct Caller {
    service: Arc<Service>,
    /// The head of the request, and its circumstances.
    pub head: Arc<HttpConditions>,
    /// The user, with the conditions that policies see.
    pub origin: Origin,
    /// The signature. A request with a bearer token has none.
    pub signature: Option<Authenticated>,
    /// The bearer token, if the request has no signature.
    pub token: Option<String>,
    /// The SHA-256 that the body must have, if the head announces one.
    pub sha256: Option<[u8; 32]>,
}

fn origin(
    service: &Arc<Service>,
    head: Head,
    client: Client,
    user: Arc<User>,
) -> (Arc<HttpConditions>, Origin) {
    let head = HttpConditions::new(service, Arc::new(head), client, None);
    let conditions = Arc::<HttpConditions>::clone(&head);
    (head, Origin { user, conditions })
}

impl Caller {
    /// Admits a signed request.
    ///
    /// # Errors
    /// As [`Authenticator::authenticate`].
    #[boxed]
    pub async fn signed(
        authenticator: &Authenticator,
        head: Head,
        client: Client,
    ) -> Result<Self, S3Error> {
        let (signature, user) = authenticator.authenticate(&head).await?;
        let sha256 = match signature.payload() {
            PayloadSigning::Exact(sha256) => Some(*sha256),
            _ => None,
        };
        let (head, origin) = origin(&authenticator.service, head, client, user);
        Ok(Self {
            service: Arc::clone(&authenticator.service),
            head,
            origin,
            signature: Some(signature),
            token: None,
            sha256,
        })
    }

    /// Admits a request with a bearer token that has this scope.
    ///
    /// # Errors
    /// 401 for a token that is not valid, 403 for one without the scope, 429 beyond a rate limit, and 503 if users cannot
    /// be read.
    #[boxed]
    pub async fn with_token(
        authenticator: &Authenticator,
        parts: request::Parts,
        token: String,
        scope: Scope,
    ) -> Result<Self, JsonError> {
        let client = Client::of(&parts.extensions);
        let head = Head::new(parts.method, &parts.uri, parts.headers)?;
        let identities = &authenticator.service.identities;
        let authenticated = identities.authenticate_token(&token).await;
        let (user, scopes) = authenticated.map_err(JsonError::unauthenticated)?;
        trail::access_key(&user.access_key);
        trail::user(&user);
        identities.admit(&user)?;
        scopes.require(scope)?;
        let sha256 = match head.header(CONTENT_SHA256.as_str())? {
            None | Some("UNSIGNED-PAYLOAD") => None,
            Some(text) => Some(Sha256::from_hex(text).map(|hash| hash.0).ok_or_else(|| {
                JsonError::invalid("x-amz-content-sha256 must be UNSIGNED-PAYLOAD or a SHA-256")
            })?),
        };
        let (head, origin) = origin(&authenticator.service, head, client, user);
        Ok(Self {
            service: Arc::clone(&authenticator.service),
            head,
            origin,
            signature: None,
            token: Some(token),
            sha256,
        })
    }

    /// Admits a request that is signed, or that has a bearer token if the route has a scope.
    ///
    /// # Errors
    /// As [`Caller::signed`] and [`Caller::with_token`].
    #[boxed]
    pub async fn admit(
        authenticator: &Authenticator,
        parts: request::Parts,
        scope: Option<Scope>,
    ) -> Result<Self, JsonError> {
        if let Some(scope) = scope
            && let Some(token) = bearer(&parts.headers)?
        {
            return Self::with_token(authenticator, parts, token, scope).await;
        }
        let client = Client::of(&parts.extensions);
        let head = Head::new(parts.method, &parts.uri, parts.headers)?;
        Ok(Self::signed(authenticator, head, client).await?)
    }

    /// Returns the object service.
    pub fn service(&self) -> &Service {
        &self.service
    }

    /// Returns the frames of the request body.
    pub fn incoming(&self, body: Body) -> Incoming {
        let body = Incoming::new(body, Arc::clone(&self.service.clock));
        body.limited(&self.origin.user.limits)
    }

    /// Returns the body of a response with stored bytes.
    pub fn outgoing(&self, read: Option<ReadBody>) -> Body {
        ResponseBody::send(read, &self.origin.user.limits, &self.service.clock)
    }

    /// Checks the SHA-256 of the body against the one that the head announces.
    ///
    /// # Errors
    /// `XAmzContentSHA256Mismatch`.
    pub fn check_sha256(&self, computed: &[u8; 32]) -> Result<(), S3Error> {
        match &self.sha256 {
            Some(announced) if announced != computed => {
                Err(S3Error::new(Code::XAmzContentSHA256Mismatch))
            }
            _ => Ok(()),
        }
    }

    /// Reads and verifies the whole body, or returns `None` if it is longer than `longest`. The reservation accounts
    /// for the memory of the body and must live as long as the body.
    ///
    /// # Errors
    /// `XAmzContentSHA256Mismatch`, `SlowDown` if there is no memory for the body, and the errors of
    /// [`Incoming::frame`].
    #[boxed]
    pub async fn document<'c>(
        &'c self,
        body: Body,
        longest: u64,
    ) -> Result<Option<(Bytes, Reservation<'c>)>, S3Error> {
        let announced = self.head.content_length()?;
        if announced.is_some_and(|length| length > longest) {
            return Ok(None);
        }
        let mut incoming = self.incoming(body);
        let mut document = BytesMut::new();
        let mut memory = self
            .service()
            .shares
            .documents
            .reserve(self.origin.user.domain);
        while let Some(frame) = incoming.frame().await? {
            if (document.len() + frame.len()) as u64 > longest {
                return Ok(None);
            }
            memory.take(frame.len())?;
            document.extend_from_slice(&frame);
        }
        self.check_sha256(&cairn_digest::Sha256::of(&document))?;
        response_memory::reserve(DOCUMENT_COPIES * document.len()).await?;
        Ok(Some((document.freeze(), memory)))
    }
}

/// Returns the bearer token, if the request has one.
pub fn bearer(headers: &HeaderMap) -> Result<Option<String>, JsonError> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let first = values.next().and_then(|value| value.to_str().ok());
    let Some((scheme, token)) = first.and_then(|text| text.split_once(' ')) else {
        return Ok(None);
    };
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Ok(None);
    }
    if values.next().is_some() {
        return Err(JsonError::invalid("more than one Authorization header"));
    }
    Ok(Some(token.trim().to_owned()))
}
