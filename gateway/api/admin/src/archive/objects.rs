//! Finds and reads the objects of a selection, with requests of the user to S3.

use std::collections::VecDeque;
use std::time::Duration;

use axum::body::Body;
use cairn_requests::Client;
use cairn_requests::json::JsonError;
use cairn_s3::Timestamp;
use cairn_s3::client::{self, Failure, ListingKind, listing_query, parse_listing};
use cairn_s3::sigv4::Credentials;
use http::header::{HOST, HeaderMap, HeaderValue};
use http::{Method, Request, Response, StatusCode, Uri};

use super::{OBJECTS_MAX, Part};
use crate::OwnGateway;
use crate::own_gateway::SELF;

/// How often a request is sent while the store is busy.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_secs(1);
/// The longest listing of 1,000 objects: keys of 1,024 bytes, of which each can be encoded as three.
const LISTING_LEN_MAX: usize = 4 << 20;

/// What happens if a selected object does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingObject {
    /// The key came from a listing, so the object was deleted since.
    Skip,
    Fail,
}

/// Sends the requests of a user.
#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) gateway: OwnGateway,
    pub(crate) credentials: Credentials,
    pub(crate) client: Client,
    pub(crate) bucket: String,
    /// The headers that each request has.
    pub(crate) headers: HeaderMap,
    pub(crate) missing: MissingObject,
}

impl Reader {
    async fn get(&self, target: &str) -> Result<Response<Body>, JsonError> {
        let target: Uri = target
            .parse()
            .map_err(|_| JsonError::invalid("the selection has an invalid name"))?;
        let mut attempt = 1;
        loop {
            let mut request = Request::new(Body::empty());
            request.extensions_mut().insert(self.client);
            *request.uri_mut() = target.clone();
            let headers = request.headers_mut();
            headers.clone_from(&self.headers);
            headers.insert(HOST, HeaderValue::from_static(SELF));
            let now = Timestamp::from_millis(self.gateway.state.clock.wall());
            self.credentials
                .sign(&Method::GET, &target, headers, Some(b""), now)?;
            let answer = self.gateway.respond(request).await;
            let status = answer.status();
            let is_busy = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
            if !is_busy || attempt >= ATTEMPTS {
                return Ok(answer);
            }
            attempt += 1;
            self.gateway.state.clock.sleep(PAUSE).await;
        }
    }

    /// Returns the response with an object, or `None` if it was deleted since the listing.
    ///
    /// # Errors
    /// The refusal of the store.
    pub(super) async fn object(&self, key: &str) -> Result<Option<Response<Body>>, JsonError> {
        let answer = self.get(&client::path("", &self.bucket, Some(key))).await?;
        match answer.status() {
            StatusCode::OK => Ok(Some(answer)),
            StatusCode::NOT_FOUND if self.missing == MissingObject::Skip => Ok(None),
            _ => Err(refusal(answer, key).await),
        }
    }

    /// Returns a page of the keys that begin with `prefix`, and the token of the next one.
    async fn page(
        &self,
        prefix: &str,
        token: &str,
    ) -> Result<(VecDeque<String>, Option<String>), JsonError> {
        let parameters = [("continuation-token", token), ("prefix", prefix)];
        let query = listing_query(ListingKind::Objects, &parameters);
        let target = client::target("", &self.bucket, None, &query);
        let answer = self.get(&target).await?;
        if answer.status() != StatusCode::OK {
            return Err(refusal(answer, prefix).await);
        }
        let document = axum::body::to_bytes(answer.into_body(), LISTING_LEN_MAX).await;
        let document = document.map_err(|error| {
            let status = StatusCode::INTERNAL_SERVER_ERROR;
            JsonError::new(status, "InternalError", error.to_string())
        })?;
        let page = parse_listing(&document)?;
        let keys = page.objects.into_iter().map(|object| object.key);
        Ok((keys.collect(), page.continuation_token))
    }
}

/// Returns the error in a response of S3.
async fn refusal(answer: Response<Body>, name: &str) -> JsonError {
    let status = answer.status();
    let document = axum::body::to_bytes(answer.into_body(), LISTING_LEN_MAX)
        .await
        .unwrap_or_default();
    let reason = Failure::read(status.as_u16(), |_| None, &document).description();
    JsonError::new(status, "NotReadable", format!("{name}: {reason}"))
}

/// The objects of a selection.
#[derive(Debug)]
pub(crate) struct Objects {
    pub(crate) reader: Reader,
    parts: VecDeque<Part>,
    /// The keys that were found and not returned.
    found: VecDeque<String>,
    /// The folder of these keys and the token of its next page, unless this was the last one.
    folder: Option<(String, String)>,
    count: usize,
}

impl Objects {
    pub(crate) fn new(reader: Reader, parts: VecDeque<Part>) -> Self {
        Self {
            reader,
            parts,
            found: VecDeque::new(),
            folder: None,
            count: 0,
        }
    }

    /// Returns the first key or prefix that has not been looked up yet.
    pub(crate) fn first_part(&self) -> &str {
        self.parts.front().map_or("", Part::text)
    }

    /// Returns the key of the next object.
    ///
    /// # Errors
    /// The refusal of the store, and 400 if there are too many objects for an archive.
    pub(crate) async fn next(&mut self) -> Result<Option<String>, JsonError> {
        let Some(key) = self.find().await? else {
            return Ok(None);
        };
        self.count += 1;
        if self.count > OBJECTS_MAX {
            let message = format!(
                "An archive has at most {} objects, and the selection has more. Download its folders one by one, or use \
                 a client such as `aws s3 sync`.",
                OBJECTS_MAX
            );
            return Err(JsonError::new(
                StatusCode::BAD_REQUEST,
                "TooManyObjects",
                message,
            ));
        }
        Ok(Some(key))
    }

    async fn find(&mut self) -> Result<Option<String>, JsonError> {
        loop {
            if let Some(key) = self.found.pop_front() {
                return Ok(Some(key));
            }
            let (prefix, token) = match self.folder.take() {
                Some(folder) => folder,
                None => match self.parts.pop_front() {
                    None => return Ok(None),
                    Some(Part::Object(key)) => return Ok(Some(key)),
                    Some(Part::Folder(prefix)) => (prefix, String::new()),
                },
            };
            let (found, next) = self.reader.page(&prefix, &token).await?;
            self.found = found;
            self.folder = next.map(|next| (prefix, next));
        }
    }
}
