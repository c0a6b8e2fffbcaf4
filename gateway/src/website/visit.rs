//! A GET or HEAD of a page.

use std::sync::Arc;

use axum::body::Body;
use cairn_identity::Origin;
use cairn_requests::{Client, HttpConditions, ResponseBody};
use cairn_s3::settings::{Destination, Website};
use cairn_s3::{BucketName, Code, Head, ObjectKey, Op, S3Error, error, website};
use cairn_service::access::BucketRequest;
use cairn_service::objects::{FoundFor, ReadObject, Version};
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{Method, Response, Uri};

use super::Failure;
use crate::s3_api::get_object::{Shown, input, output};
use crate::state::AppState;

/// A request for a page of a website.
pub(super) struct Visit<'a> {
    gateway: &'a AppState,
    bucket: &'a BucketName,
    /// The head without the query and without anything that only signed requests have.
    head: Arc<Head>,
    origin: Origin,
    query: Option<&'a str>,
    /// The decoded path without its first slash.
    path: String,
}

impl<'a> Visit<'a> {
    /// Reads the head of a request.
    ///
    /// # Errors
    /// The errors of [`Head::new`], and `InvalidURI`.
    pub(super) fn new(
        gateway: &'a Arc<AppState>,
        parts: &'a Parts,
        bucket: &'a BucketName,
    ) -> Result<Self, S3Error> {
        let head = Arc::new(anonymous(parts)?);
        let client = Client::of(&parts.extensions);
        let conditions = HttpConditions::new(
            &gateway.service,
            Arc::clone(&head),
            client,
            Some(Op::GetObject),
        );
        Ok(Self {
            gateway,
            bucket,
            path: website::key_of(head.path())?,
            head,
            origin: Origin {
                user: Arc::clone(&gateway.authenticator.anonymous),
                conditions,
            },
            query: parts.uri.query(),
        })
    }

    /// Answers with the object, a redirection or the error document.
    ///
    /// # Errors
    /// The error to show if there is no error document.
    pub(super) async fn answer(&self, site: &Website) -> Result<Response<Body>, Failure> {
        if let Some(to) = site.redirection(&self.path) {
            return Ok(self.redirect(&to));
        }
        let (read, _) = input(&self.head)?;
        let error = match self.read(&site.document(&self.path), read).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let is_missing = matches!(error.code(), Code::NoSuchKey | Code::AccessDenied);
        if is_missing && let Some(folder) = self.folder(site).await? {
            return Ok(folder);
        }
        if let Some(to) = site.redirection_after(&self.path, error.status()) {
            return Ok(self.redirect(&to));
        }
        let Some(document) = site.error_document().filter(|_| is_missing) else {
            return Err(error.into());
        };
        match self.read(document, ReadObject::default()).await {
            // The error document redirects by its own header.
            Ok(response) if response.status().is_redirection() => Ok(response),
            Ok(mut response) => {
                *response.status_mut() = error::status(&error);
                website::name_error(&error, response.headers_mut());
                Ok(response)
            }
            Err(document) => Err(Failure {
                error,
                document: Some(document),
            }),
        }
    }

    /// Reads an object as everyone may.
    async fn read(&self, key: &str, read: ReadObject) -> Result<Response<Body>, S3Error> {
        let service = &self.gateway.service;
        let key = ObjectKey::parse(key.to_owned())?;
        let request = BucketRequest::new(&self.origin, self.bucket);
        let (info, body) = if self.head.method() == Method::HEAD {
            let found = service.find_object(&request, &key, Version::Newest, FoundFor::Head);
            let (access, found) = found.await?;
            let info = service.head_object(&access, &key, found, read);
            (info.await?, None)
        } else {
            let found = service.find_object(&request, &key, Version::Newest, FoundFor::Bytes);
            let (access, found) = found.await?;
            service.get_object(&access, &key, found, read).await?
        };
        if let Some(to) = &info.headers.redirect {
            return Ok(website::redirect(301, to).map(Body::from));
        }
        let (limits, clock) = (&self.origin.user.limits, &self.gateway.clock);
        let body = ResponseBody::send(body, limits, clock);
        Ok(output(info, &Shown::default()).map(|()| body))
    }

    /// Redirects a request for `folder` to `folder/`, if that has an index document that everyone may read.
    async fn folder(&self, site: &Website) -> Result<Option<Response<Body>>, S3Error> {
        if self.path.is_empty() || self.path.ends_with('/') {
            return Ok(None);
        }
        let folder = format!("{}/", self.path);
        let Ok(key) = ObjectKey::parse(site.document(&folder)) else {
            return Ok(None);
        };
        let service = &self.gateway.service;
        let request = BucketRequest::new(&self.origin, self.bucket);
        let found = service.find_object(&request, &key, Version::Newest, FoundFor::Head);
        let found = match found.await {
            Ok((access, found)) => {
                let read = ReadObject::default();
                service.head_object(&access, &key, found, read).await
            }
            Err(refused) => Err(refused),
        };
        match found {
            Ok(_) => {
                let url = website::location_of_folder(&folder, self.head.host(), self.query);
                Ok(Some(website::redirect(302, &url).map(Body::from)))
            }
            Err(refused) if refused.status() >= 500 => Err(refused),
            Err(_) => Ok(None),
        }
    }

    fn redirect(&self, to: &Destination<'_>) -> Response<Body> {
        let url = website::location(to, self.head.host(), self.query);
        website::redirect(to.status, &url).map(Body::from)
    }
}

/// Returns the head of a request without the query and the headers that belong to S3. They would otherwise be values
/// of condition keys, although they are not verified.
fn anonymous(parts: &Parts) -> Result<Head, S3Error> {
    let invalid = |_| S3Error::new(Code::InvalidURI);
    let mut uri = parts.uri.clone().into_parts();
    uri.path_and_query = Some(PathAndQuery::try_from(parts.uri.path()).map_err(invalid)?);
    let uri = Uri::from_parts(uri).map_err(|_| S3Error::new(Code::InvalidURI))?;
    let mut headers = parts.headers.clone();
    headers.remove(AUTHORIZATION);
    let names = parts.headers.keys();
    for name in names.filter(|name| name.as_str().starts_with("x-amz-")) {
        headers.remove(name);
    }
    Head::new(parts.method.clone(), &uri, headers)
}
