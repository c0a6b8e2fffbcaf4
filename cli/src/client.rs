//! The client through which every command finds its store, signs its requests and sends them.
//!
//! ```text
//!   options, variables ─> sources ─> settings ─┬─> keys        directory, variables, profiles, STS
//!                                              └─> connection  trust, proxy
//! ```

mod connection;
mod keys;
mod profiles;
mod proxy;
mod same_store;
mod settings;
mod sources;
mod trust;

use std::io::Read;
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials as SigningKeys;
use aws_sigv4::http_request::{
    PayloadChecksumKind, PercentEncodingMode, SignableBody, SignableRequest, SigningSettings,
    UriPathNormalizationMode, sign,
};
use aws_sigv4::sign::v4;
use aws_smithy_runtime_api::client::identity::Identity;
use cairn_api::error::ErrorResponse;
use cairn_api::route::{NoContent, Route, Streamed};
use cairn_api::routes;
use cairn_api::status::PLAIN_HTTP_REFUSED;
use cairn_dirs::endpoint::Endpoint;
use cairn_s3::client::Failure;
use cairn_transfer::{LineFault, StoreAnswer, StoreLine, StoreRequest};
use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use ureq::http;

use self::connection::{StoreConnection, lasting};
use self::keys::KeySource;
pub(crate) use self::settings::StoreSettings;
pub(crate) use self::sources::AwsUse;
pub(crate) use self::trust::{StoreStream, StoreTrust, direct_agent};
use crate::Fatal;
use crate::args::ConnectArgs;
use crate::console::printable;

/// The code of the error for a plain HTTP request to an HTTPS port.
pub(crate) const EXPECTS_HTTPS: &str = "HttpsRequired";
const USUAL_REGION: &str = "us-east-1";
/// Timeout of a call.
const TIMEOUT: Duration = Duration::from_secs(30);

struct CurrentKeys {
    keys: SigningKeys,
    renewal: Option<SystemTime>,
}

/// A connection to a store, and the credentials for it.
pub(crate) struct Client {
    pub(crate) endpoint: Endpoint,
    connection: StoreConnection,
    source: KeySource,
    current: Mutex<Option<CurrentKeys>>,
}

impl Client {
    /// The client of an administrative command.
    pub(crate) fn new(args: &ConnectArgs) -> Result<Self, Fatal> {
        let settings = StoreSettings::of_command(args, AwsUse::WithoutCredentials)?;
        Self::with(&settings, TIMEOUT)
    }

    /// A client of the server with the data in `dir`.
    pub(crate) fn of_server(dir: &Path) -> Result<Self, Fatal> {
        let args = ConnectArgs {
            dir: Some(dir.to_owned()),
            ..ConnectArgs::default()
        };
        Self::with(&StoreSettings::find(&args, AwsUse::OnRequest)?, TIMEOUT)
    }

    /// A client whose requests fail if their connection is idle for the time `silence`.
    pub(crate) fn with(settings: &StoreSettings, silence: Duration) -> Result<Self, Fatal> {
        Ok(Self {
            endpoint: settings.endpoint.clone(),
            source: settings.key_source()?,
            connection: StoreConnection::new(settings, silence)?,
            current: Mutex::new(None),
        })
    }

    /// Returns keys that are valid now.
    pub(crate) fn keys(&self) -> Result<SigningKeys, Fatal> {
        self.current_keys()
            .map_err(|fault| Fatal::new("credentials", fault.why))
    }

    /// Temporary keys are renewed after half of their time.
    fn current_keys(&self) -> Result<SigningKeys, LineFault> {
        let mut current = lock(&self.current);
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(RealClock::new().wall());
        if let Some(current) = &*current
            && current.renewal.is_none_or(|renewal| now < renewal)
        {
            return Ok(current.keys.clone());
        }
        let keys = self.source.keys(&self.connection)?;
        let renewal = keys
            .expiry()
            .map(|end| now + end.duration_since(now).unwrap_or_default() / 2);
        *current = Some(CurrentKeys {
            keys: keys.clone(),
            renewal,
        });
        Ok(keys)
    }

    /// Returns the signer of S3 requests and of the JSON API.
    pub(crate) fn signer(&self) -> Result<RequestSigner<'_>, Fatal> {
        Ok(self.connection.signer(self.keys()?, "s3"))
    }

    /// Sends a request that needs no credentials and returns the body of the answer, also if its status is 503.
    pub(crate) fn ask(&self, path: &str) -> Result<String, Fatal> {
        let fail = |error: &dyn std::fmt::Display| Fatal::new(&self.endpoint.url, error);
        let request = http::Request::get(format!("{}{path}", self.endpoint.url));
        let request = request.body(Vec::new()).map_err(|error| fail(&error))?;
        let mut response = self.send(request, Some(TIMEOUT))?;
        let text = response.body_mut().read_to_string();
        let text = text.map_err(|error| fail(&error))?;
        match response.status() {
            http::StatusCode::OK | http::StatusCode::SERVICE_UNAVAILABLE => Ok(text),
            status => Err(self.refusal(status, &text)),
        }
    }

    /// Sends one signed request of S3 or of MinIO's admin API, and returns the body of the response.
    pub(crate) fn call(&self, method: &str, path: &str, body: Vec<u8>) -> Result<String, Fatal> {
        self.response_text(self.sign(method, path, body)?)
    }

    /// Succeeds if the store accepts a request that is signed with other keys than those of this client.
    pub(crate) fn try_keys(&self, access_key: &str, secret_key: &str) -> Result<(), Fatal> {
        let keys = SigningKeys::new(access_key, secret_key, None, None, "cairn");
        let signer = self.connection.signer(keys, "s3");
        let head = signer.signed_head(
            "GET",
            &routes::Caller.target(),
            &[],
            SignableBody::Bytes(&[]),
        )?;
        let mut response = self.send(head.map(|()| Vec::new()), Some(TIMEOUT))?;
        if response.status().is_success() {
            return Ok(());
        }
        // `refusal` would take an inactive key for a sign of a wrong endpoint, and drop the code.
        let text = response.body_mut().read_to_string().unwrap_or_default();
        Err(match serde_json::from_str(&text) {
            Ok(ErrorResponse { error }) => Fatal::refused(error.code, error.message),
            Err(_) => self.refusal(response.status(), &text),
        })
    }

    fn response_text(&self, request: http::Request<Vec<u8>>) -> Result<String, Fatal> {
        let mut response = self.send(request, Some(TIMEOUT))?;
        let text = response
            .body_mut()
            .read_to_string()
            .map_err(|error| Fatal::new(&self.endpoint.url, error))?;
        if response.status().is_success() {
            Ok(text)
        } else {
            Err(self.refusal(response.status(), &text))
        }
    }

    /// Calls a route that takes no document.
    pub(crate) fn request<R>(&self, route: R) -> Result<R::Response, Fatal>
    where
        R: Route<Request = NoContent, Response: DeserializeOwned>,
    {
        let response = self.request_text(route)?;
        let is_empty = R::DECLARATION.status == http::StatusCode::NO_CONTENT;
        read(if is_empty { "null" } else { &response })
    }

    /// As [`Self::request`], but returns the response as the server wrote it.
    pub(crate) fn request_text<R>(&self, route: R) -> Result<String, Fatal>
    where
        R: Route<Request = NoContent>,
    {
        self.call(R::DECLARATION.method.name(), &route.target(), Vec::new())
    }

    /// Calls a route with a document.
    pub(crate) fn submit<R>(&self, route: R, document: &R::Request) -> Result<R::Response, Fatal>
    where
        R: Route<Request: Serialize, Response: DeserializeOwned>,
    {
        read(&self.submit_for_text(route, document)?)
    }

    /// As [`Self::submit`], but returns the response as the server wrote it.
    pub(crate) fn submit_for_text<R>(
        &self,
        route: R,
        document: &R::Request,
    ) -> Result<String, Fatal>
    where
        R: Route<Request: Serialize>,
    {
        let body =
            serde_json::to_vec(document).map_err(|error| Fatal::new("the request", error))?;
        self.call(R::DECLARATION.method.name(), &route.target(), body)
    }

    /// Returns the body of a response, which may take as long as the server keeps sending.
    pub(crate) fn download<R>(&self, route: R) -> Result<Box<dyn Read>, Fatal>
    where
        R: Route<Request = NoContent, Response: Streamed>,
    {
        self.download_from(&route.target())
    }

    /// As [`Self::download`], for a caller that chooses between several routes.
    pub(crate) fn download_from(&self, target: &str) -> Result<Box<dyn Read>, Fatal> {
        let request = self.sign("GET", target, Vec::new())?;
        let mut response = self.send(request, None)?;
        if !response.status().is_success() {
            let text = response.body_mut().read_to_string().unwrap_or_default();
            return Err(self.refusal(response.status(), &text));
        }
        Ok(Box::new(response.into_body().into_reader()))
    }

    /// Sends a request. `whole` limits the time for the whole answer.
    pub(crate) fn send(
        &self,
        request: http::Request<Vec<u8>>,
        whole: Option<Duration>,
    ) -> Result<http::Response<ureq::Body>, Fatal> {
        crate::console::show_rows();
        let (head, body) = request.into_parts();
        let request = http::Request::from_parts(head, body.as_slice());
        let response = self.connection.send(request, whole);
        response.map_err(|error| self.connection.unreached(&error))
    }

    /// Returns the error of an answer without success.
    pub(crate) fn refusal(&self, status: http::StatusCode, text: &str) -> Fatal {
        match serde_json::from_str::<ErrorResponse>(text) {
            Ok(ErrorResponse { error })
                if error.code == "InvalidAccessKeyId"
                    && settings::identity_beside_dir_variable().is_some() =>
            {
                let hint = "AWS_ACCESS_KEY_ID and AWS_PROFILE take precedence over CAIRN_DIR. To act as root, pass --dir \"$CAIRN_DIR\"";
                Fatal::new(&self.endpoint.url, format_args!("{} {hint}", error.message))
            }
            // The address comes from a file, and another store may use it now.
            Ok(ErrorResponse { error }) if error.code == "InvalidAccessKeyId" => {
                self.endpoint.unreached(error.message)
            }
            Ok(ErrorResponse { error }) => Fatal::refused(error.code, error.message),
            Err(_) => unexpected_response(&self.endpoint, status, text),
        }
    }

    pub(crate) fn sign(
        &self,
        method: &str,
        path: &str,
        body: Vec<u8>,
    ) -> Result<http::Request<Vec<u8>>, Fatal> {
        self.sign_with(method, path, &[], body)
    }

    pub(crate) fn sign_with(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Result<http::Request<Vec<u8>>, Fatal> {
        let signer = self.signer()?;
        let head = signer.signed_head(method, path, headers, SignableBody::Bytes(&body))?;
        Ok(head.map(|()| body))
    }
}

impl StoreLine for Client {
    fn exchange(&self, request: &StoreRequest<'_>) -> Result<StoreAnswer, LineFault> {
        let headers: Vec<_> = request
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        let digest = SignableBody::Precomputed(request.sha256.to_owned());
        let signer = self.connection.signer(self.current_keys()?, "s3");
        let head = signer
            .signed_head(request.method, request.path, &headers, digest)
            .map_err(lasting)?;
        self.connection.exchange(head, request.body)
    }
}

/// What a signature depends on besides the request.
pub(crate) struct RequestSigner<'a> {
    pub(crate) endpoint: &'a Endpoint,
    pub(crate) keys: SigningKeys,
    pub(crate) region: &'a str,
    pub(crate) service: &'a str,
}

impl RequestSigner<'_> {
    /// Returns the head of a request, whose signature covers the headers.
    pub(crate) fn signed_head(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: SignableBody<'_>,
    ) -> Result<http::Request<()>, Fatal> {
        let fail =
            |error: &dyn std::fmt::Display| Fatal::new("the request cannot be signed", error);
        let uri = format!("{}{path}", self.endpoint.url);
        let parsed: http::Uri = uri
            .parse()
            .map_err(|error| Fatal::new(&self.endpoint.url, error))?;
        let host = parsed.authority().map(ToString::to_string);
        let host = host.ok_or_else(|| Fatal::new(&self.endpoint.url, "it names no host"))?;
        let identity: Identity = self.keys.clone().into();
        let mut settings = SigningSettings::default();
        settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
        settings.percent_encoding_mode = PercentEncodingMode::Single;
        settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
        let params = v4::SigningParams::builder()
            .identity(&identity)
            .region(self.region)
            .name(self.service)
            .time(SystemTime::UNIX_EPOCH + Duration::from_millis(RealClock::new().wall()))
            .settings(settings)
            .build()
            .map_err(|error| fail(&error))?
            .into();
        let headers = [&[("host", host.as_str())], headers].concat();
        let signable = SignableRequest::new(method, &uri, headers.iter().copied(), body)
            .map_err(|error| fail(&error))?;
        let (instructions, _) = sign(signable, &params)
            .map_err(|error| fail(&error))?
            .into_parts();
        let mut request = http::Request::builder().method(method).uri(&uri);
        for (name, value) in headers.into_iter().chain(instructions.headers()) {
            // A text value would be refused unless it is ASCII.
            request = request.header(name, value.as_bytes());
        }
        request.body(()).map_err(|error| fail(&error))
    }
}

/// Returns the error for a response that does not come from the API that was called. A port that expects HTTPS, for example,
/// sends an S3 error.
pub(crate) fn unexpected_response(
    endpoint: &Endpoint,
    status: http::StatusCode,
    text: &str,
) -> Fatal {
    let Failure { message, .. } = Failure::read(status.as_u16(), |_| None, text.as_bytes());
    match message.as_str() {
        PLAIN_HTTP_REFUSED => {
            let url = endpoint.url.replacen("http://", "https://", 1);
            let why = format!("this port expects HTTPS. Use {url} in --endpoint or CAIRN_ENDPOINT");
            Fatal::refused(EXPECTS_HTTPS, why)
        }
        "" => endpoint.unreached(status),
        message => endpoint.unreached(format_args!("{status}: {}", printable(message))),
    }
}

/// Parses a JSON answer.
pub(crate) fn read<'a, T: Deserialize<'a>>(answer: &'a str) -> Result<T, Fatal> {
    serde_json::from_str(answer).map_err(|error| Fatal::new("the answer", error))
}
