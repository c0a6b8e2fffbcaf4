//! CORS: answers preflights, and adds the headers of the matching rule to the responses of other
//! cross-origin requests, whether they succeeded or not.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use cairn_model::capacity::Preset;
use cairn_s3::settings::{Cors, CorsRequest};
use cairn_s3::{BucketName, Code, Head, Hosts, Kind, S3Error, Target, cors};
use cairn_service::settings::BucketSettings;
use cairn_wire::metadata::Bucket;
use http::{Extensions, HeaderMap, Method, Request, Response};

use crate::request_log::Asked;
use crate::state::AppState;

/// How long a response waits for the rules of its bucket. After that, the rules that were read last
/// apply, so that a page can also read the error of a cluster without metadata.
const PATIENCE: Duration = Duration::from_secs(1);

/// A cross-origin request that is not a preflight. It is also an extension of the HTTP request.
#[derive(Debug)]
pub(crate) struct CrossOrigin {
    request: CorsRequest,
    bucket: BucketName,
    /// The row of the bucket, once the request has read it.
    row: OnceLock<Bucket>,
}

impl CrossOrigin {
    /// Returns `None` for a request without `Origin`, a preflight, and a request that names no bucket.
    pub(crate) fn of<B>(request: &Request<B>, asked: &Asked, hosts: &Hosts) -> Option<Self> {
        if request.method() == Method::OPTIONS {
            return None;
        }
        Some(Self {
            request: cors::request(request.method(), request.headers())?,
            bucket: bucket(asked.host(), asked.path(), hosts)?,
            row: OnceLock::new(),
        })
    }

    /// Adds the headers of the rule that allows the request, if there is one. The metadata is only
    /// asked if the request has not read the row of its bucket, or the settings have changed.
    pub(crate) async fn add_headers(&self, gateway: &AppState, headers: &mut HeaderMap) {
        let read = async {
            match self.row.get() {
                Some(row) => gateway.service.settings(row).await.map(Some),
                None => gateway.service.settings_of(&self.bucket).await,
            }
        };
        let settings = in_time(gateway, &self.bucket, read).await;
        if let Ok(settings) = settings {
            self.add(gateway, settings.as_deref(), headers);
        }
    }

    /// Adds the headers by the rules that this gateway has read last, for a request that is refused
    /// before it is routed. Reading them would cost more than the refusal saves.
    pub(crate) fn add_known_headers(&self, gateway: &AppState, headers: &mut HeaderMap) {
        let settings = gateway.service.last_settings_of(&self.bucket);
        self.add(gateway, settings.as_deref(), headers);
    }

    fn add(&self, gateway: &AppState, settings: Option<&BucketSettings>, headers: &mut HeaderMap) {
        if let Some(rules) = rules_of(gateway, settings, &self.request, headers) {
            cors::add_headers(headers, &self.request, &rules);
        }
    }
}

/// Returns the rules of a bucket, or else a rule for the default origins of the store. That rule exposes all headers of
/// `response`, because nobody has chosen among them.
fn rules_of<'s>(
    gateway: &AppState,
    settings: Option<&'s BucketSettings>,
    request: &CorsRequest,
    response: &HeaderMap,
) -> Option<Cow<'s, Cors>> {
    if let Some(settings) = settings
        && settings.has_cors_rules
    {
        return settings.cors.as_ref().map(Cow::Borrowed);
    }
    let view = gateway.service.path.views.cached()?;
    let origins = if gateway.settings.preset == Preset::Development && is_local(&request.origin) {
        vec![request.origin.clone()]
    } else if view.cors_origins.is_empty() {
        return None;
    } else {
        view.cors_origins.clone()
    };
    let mut cors = Cors::of_origins(origins).ok()?;
    cors.rules.first_mut()?.exposed = response.keys().map(ToString::to_string).collect();
    Some(Cow::Owned(cors))
}

/// Whether a page comes from the machine of its browser.
fn is_local(origin: &str) -> bool {
    let uri = origin.parse::<http::Uri>().unwrap_or_default();
    let host = uri.host().unwrap_or_default();
    matches!(host, "localhost" | "127.0.0.1" | "[::1]") || host.ends_with(".localhost")
}

/// Notes the row of the bucket that a request has read, if it is a cross-origin request.
pub(crate) fn note_bucket(request: &Extensions, row: &Bucket) {
    if let Some(cross_origin) = request.get::<Arc<CrossOrigin>>() {
        cross_origin.row.get_or_init(|| row.clone());
    }
}

/// Answers a preflight, which has no signature. A bucket that does not exist is answered like one
/// without rules.
///
/// # Errors
/// `AccessForbidden` and `BadRequest`, and `ServiceUnavailable` if the gateway can neither read the
/// rules nor remembers them.
pub(crate) async fn preflight(gateway: &AppState, head: &Head) -> Result<Response<Body>, S3Error> {
    let request = cors::preflight(head.headers())?;
    let settings = match bucket(head.host(), head.path(), &gateway.hosts) {
        Some(bucket) => {
            let read = gateway.service.settings_of(&bucket);
            in_time(gateway, &bucket, read).await?
        }
        None => None,
    };
    let rules = rules_of(gateway, settings.as_deref(), &request, &HeaderMap::new());
    let target = Target::parse(head.host(), head.path(), &gateway.hosts);
    let target = target.map_or(Kind::Bucket, |target| target.kind());
    cors::answer(&request, rules.as_deref(), target).map(|response| response.map(Body::from))
}

/// Returns the bucket of a request, also if its key is invalid.
pub(crate) fn bucket(host: &str, path: &str, hosts: &Hosts) -> Option<BucketName> {
    let of = |path: &str| {
        let target = Target::parse(host, path, hosts).ok()?;
        target.bucket().map(BucketName::without_snapshot)
    };
    let end = path
        .match_indices('/')
        .nth(1)
        .map_or(path.len(), |(at, _)| at);
    // If the host names the bucket, the whole path is the key.
    of("/").or_else(|| of(path.get(..end)?))
}

/// Waits for the settings of a bucket. If they cannot be read in time, returns those that this
/// gateway has read last.
///
/// # Errors
/// `ServiceUnavailable` if it remembers none.
async fn in_time(
    gateway: &AppState,
    bucket: &BucketName,
    read: impl Future<Output = Result<Option<Arc<BucketSettings>>, S3Error>>,
) -> Result<Option<Arc<BucketSettings>>, S3Error> {
    let read = async {
        // A gateway that has just started has no view yet, and so no default origins.
        gateway.service.path.views.get().await.ok();
        read.await
    };
    let read = tokio::select! {
        biased;
        read = read => read,
        () = gateway.clock.sleep(PATIENCE) => Err(S3Error::new(Code::ServiceUnavailable)),
    };
    let last = || gateway.service.last_settings_of(bucket);
    read.or_else(|error| last().map(Some).ok_or(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_key_does_not_hide_its_bucket() {
        let hosts = Hosts::new(["s3.test"]);
        for (host, path) in [
            ("s3.test", "/photos/%FF%"),
            ("s3.test", "/photos"),
            ("photos.s3.test", "/%FF%"),
            ("photos.s3.test:9000", "/other/%FF%"),
            ("photos.s3.test", "/"),
        ] {
            let found = bucket(host, path, &hosts);
            assert_eq!(found.unwrap().as_str(), "photos", "{host} {path}");
        }
        for (host, path) in [
            ("s3.test", "/"),
            ("s3.test", "/%FF%"),
            ("p_.s3.test", "/photos"),
        ] {
            assert_eq!(bucket(host, path, &hosts), None, "{host} {path}");
        }
    }
}
