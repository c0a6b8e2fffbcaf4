//! Signs requests and sends them to a store.

use std::io::Read;
use std::path::Path;
use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials as SigningCredentials;
use aws_sigv4::http_request::{
    PayloadChecksumKind, PercentEncodingMode, SignableBody, SignableRequest, SigningSettings,
    UriPathNormalizationMode, sign,
};
use aws_sigv4::sign::v4;
use aws_smithy_runtime_api::client::identity::Identity;
use cairn_node::credentials::Credentials;
use cairn_node::endpoint::Endpoint;
use cairn_node::text;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use ureq::config::ConfigBuilder;
use ureq::http;
use ureq::typestate::AgentScope;

use crate::Fatal;
use crate::args::ConnectArgs;
use crate::trust::StoreTrust;

pub(crate) const USUAL_REGION: &str = "us-east-1";
/// Timeout of a call.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Deserialize)]
struct Refusal {
    error: RefusalBody,
}

#[derive(Debug, Deserialize)]
struct RefusalBody {
    code: String,
    message: String,
}

/// The address of a store, and the credentials for it.
pub(crate) struct Client {
    pub(crate) endpoint: Endpoint,
    pub(crate) credentials: Credentials,
    /// The session token, if the credentials are temporary.
    session_token: Option<String>,
    /// The trusted certificates for an https endpoint.
    pub(crate) trust: StoreTrust,
}

impl Client {
    pub(crate) fn new(args: &ConnectArgs) -> Result<Self, Fatal> {
        let found = Credentials::kept(args.dir.as_deref())?;
        let missing = "none found: name the data directory of the server with --dir, or set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY. A named administrator sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
        let credentials = found.ok_or_else(|| Fatal::new("root credentials", missing))?;
        let endpoint = Endpoint::find(args.endpoint.as_deref(), args.dir.as_deref())?;
        let trust = StoreTrust::find(&endpoint.url, args.cacert.as_deref(), args.dir.as_deref())?;
        Ok(Self {
            endpoint,
            session_token: session_token_of(&credentials)?,
            credentials,
            trust,
        })
    }

    /// A client of the server with the data in `dir`.
    pub(crate) fn of_server(dir: &Path) -> Result<Self, Fatal> {
        let missing = || Fatal::new(dir.display(), "it has no root credentials");
        let endpoint = Endpoint::find(None, Some(dir))?;
        Ok(Self {
            credentials: Credentials::read(dir)?.ok_or_else(missing)?,
            session_token: None,
            trust: StoreTrust::find(&endpoint.url, None, Some(dir))?,
            endpoint,
        })
    }

    /// Sends a request that needs no credentials and returns the body of the answer, whatever its status.
    pub(crate) fn ask(&self, path: &str) -> Result<String, Fatal> {
        let fail = |error: &dyn std::fmt::Display| Fatal::new(&self.endpoint.url, error);
        let request = http::Request::get(format!("{}{path}", self.endpoint.url));
        let request = request.body(Vec::new()).map_err(|error| fail(&error))?;
        let mut response = self.send(request, Some(TIMEOUT))?;
        let text = response.body_mut().read_to_string();
        text.map_err(|error| fail(&error))
    }

    /// Sends one signed request and returns the body of the answer.
    pub(crate) fn call(&self, method: &str, path: &str, body: Vec<u8>) -> Result<String, Fatal> {
        let request = self.sign(method, path, body)?;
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

    /// Gets a JSON document.
    pub(crate) fn fetch<T: DeserializeOwned>(&self, path: &str) -> Result<T, Fatal> {
        read(&self.call("GET", path, Vec::new())?)
    }

    /// Sends a JSON document, and returns that of the answer.
    pub(crate) fn submit<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        document: &impl Serialize,
    ) -> Result<T, Fatal> {
        let body =
            serde_json::to_vec(document).map_err(|error| Fatal::new("the request", error))?;
        read(&self.call(method, path, body)?)
    }

    /// Sends a signed `GET` and returns the body of the answer, which may take as long as the server keeps sending.
    pub(crate) fn download(&self, path: &str) -> Result<impl Read + use<>, Fatal> {
        let request = self.sign("GET", path, Vec::new())?;
        let mut response = self.send(request, None)?;
        if !response.status().is_success() {
            let text = response.body_mut().read_to_string().unwrap_or_default();
            return Err(self.refusal(response.status(), &text));
        }
        Ok(response.into_body().into_reader())
    }

    /// Sends a request. `whole` limits the time for the whole answer.
    pub(crate) fn send(
        &self,
        request: http::Request<Vec<u8>>,
        whole: Option<Duration>,
    ) -> Result<http::Response<ureq::Body>, Fatal> {
        let agent = self.trust.agent(
            connection_settings(TIMEOUT)
                .proxy(self.proxy())
                .timeout_global(whole)
                .build(),
        );
        agent.run(request).map_err(|error| self.unreached(&error))
    }

    /// Returns the proxy that the environment names for the store.
    fn proxy(&self) -> Option<ureq::Proxy> {
        let uri: http::Uri = self.endpoint.url.parse().ok()?;
        if self.endpoint.is_local(uri.host()?) {
            return None;
        }
        ureq::Proxy::try_from_env().filter(|proxy| !proxy.is_no_proxy(&uri))
    }

    /// Returns the error of an answer without success.
    pub(crate) fn refusal(&self, status: http::StatusCode, text: &str) -> Fatal {
        match serde_json::from_str::<Refusal>(text) {
            // The address comes from a file, and another store may use it now.
            Ok(Refusal { error }) if error.code == "InvalidAccessKeyId" => {
                self.endpoint.unreached(error.message)
            }
            Ok(Refusal { error }) => Fatal::new(error.code, error.message),
            Err(_) => self.endpoint.unreached(status),
        }
    }

    pub(crate) fn unreached(&self, error: &ureq::Error) -> Fatal {
        unreached(&self.endpoint, self.proxy().as_ref(), error)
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
        let Credentials {
            access_key,
            secret_key,
        } = &self.credentials;
        let token = self.session_token.clone();
        let signer = RequestSigner {
            endpoint: &self.endpoint,
            keys: SigningCredentials::new(access_key, secret_key, token, None, "cairn"),
            region: USUAL_REGION,
            service: "s3",
        };
        let head = signer.signed_head(method, path, headers, SignableBody::Bytes(&body))?;
        Ok(head.map(|()| body))
    }
}

/// Returns the session token in the environment, if these are the credentials in the variables of AWS.
pub(crate) fn session_token_of(keys: &Credentials) -> Result<Option<String>, Fatal> {
    let of_aws = text::variable("AWS_ACCESS_KEY_ID")?;
    if !of_aws.is_some_and(|key| key.contains(&keys.access_key)) {
        return Ok(None);
    }
    match text::setting("AWS_SESSION_TOKEN")? {
        Some(token) => Ok(Some(token)),
        None => text::setting("AWS_SECURITY_TOKEN"),
    }
}

/// Returns the settings of connections that are given up when they are silent for a time.
pub(crate) fn connection_settings(silence: Duration) -> ConfigBuilder<AgentScope> {
    ureq::Agent::config_builder()
        .http_status_as_error(false)
        .timeout_connect(Some(silence))
        .timeout_per_read(Some(silence))
        .allow_non_standard_methods(false)
}

/// Explains why a request got no answer.
pub(crate) fn unreached(
    endpoint: &Endpoint,
    proxy: Option<&ureq::Proxy>,
    error: &ureq::Error,
) -> Fatal {
    let why = error.to_string();
    if why.contains("certificate") {
        let hint = "trust the certificate with --cacert FILE, or use a name from the certificate in --endpoint";
        return Fatal::new(&endpoint.url, format_args!("{why}; {hint}"));
    }
    let Some(proxy) = proxy else {
        return endpoint.unreached(why);
    };
    endpoint.unreached(format_args!(
            "{why}; the request went to the proxy {}:{} of the environment. To call the store directly, add its host to NO_PROXY",
            proxy.host(),
            proxy.port()
        ))
}

/// What a signature depends on besides the request.
pub(crate) struct RequestSigner<'a> {
    pub(crate) endpoint: &'a Endpoint,
    pub(crate) keys: SigningCredentials,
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
            request = request.header(name, value);
        }
        request.body(()).map_err(|error| fail(&error))
    }
}

/// Parses a JSON answer.
pub(crate) fn read<'a, T: Deserialize<'a>>(answer: &'a str) -> Result<T, Fatal> {
    serde_json::from_str(answer).map_err(|error| Fatal::new("the answer", error))
}
