//! Signs requests and sends them to a store.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials as SigningCredentials;
use aws_sigv4::http_request::{
    PayloadChecksumKind, PercentEncodingMode, SignableBody, SignableRequest, SigningSettings,
    UriPathNormalizationMode, sign,
};
use aws_sigv4::sign::v4;
use aws_smithy_runtime_api::client::identity::Identity;
use cairn_model::typed;
use cairn_node::credentials::Credentials;
use cairn_node::endpoint::Endpoint;
use cairn_node::{certificate, text};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use ureq::config::ConfigBuilder;
use ureq::http;
use ureq::tls::{Certificate, PemItem, RootCerts, TlsConfig, TlsProvider, parse_pem};
use ureq::typestate::AgentScope;

use crate::Fatal;
use crate::args::ConnectArgs;

/// Timeout of a call.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Files with the trusted certificates of the system: Debian, Red Hat, SUSE, Alpine, and distributions based on them.
const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

#[derive(Debug, Deserialize)]
struct Refusal {
    error: RefusalBody,
}

/// An error of the JSON APIs or of S3.
#[derive(Debug, Deserialize)]
pub(crate) struct RefusalBody {
    #[serde(alias = "Code")]
    pub(crate) code: String,
    #[serde(alias = "Message")]
    pub(crate) message: String,
}

/// The trusted certificates for an https endpoint: those of `cacert`, or the self-signed one in the server's directory,
/// or those of the system.
pub(crate) fn roots(
    endpoint: &str,
    cacert: Option<&Path>,
    dir: Option<&Path>,
) -> Result<Vec<Certificate<'static>>, Fatal> {
    if !endpoint.starts_with("https://") {
        return Ok(Vec::new());
    }
    let named = cacert.map(Path::to_path_buf);
    let kept = || dir.and_then(certificate::self_signed_below);
    let path = named.or_else(kept).or_else(system_roots);
    let missing = "this system has no list of trusted certificates: name a file with --cacert";
    certificates(&path.ok_or_else(|| Fatal::new(endpoint, missing))?)
}

fn system_roots() -> Option<PathBuf> {
    let named = text::variable("SSL_CERT_FILE").ok().flatten();
    let named = named.map(|path| PathBuf::from(typed::trim(&path)));
    let usual = || {
        SYSTEM_ROOTS
            .iter()
            .map(PathBuf::from)
            .find(|path| path.exists())
    };
    named.or_else(usual)
}

/// The certificates in a PEM file.
fn certificates(path: &Path) -> Result<Vec<Certificate<'static>>, Fatal> {
    let bytes = text::pem(path)?;
    let fail = |error: &dyn std::fmt::Display| Fatal::new(path.display(), error);
    let mut roots = Vec::new();
    for item in parse_pem(&bytes) {
        if let PemItem::Certificate(root) = item.map_err(|error| fail(&error))? {
            roots.push(root);
        }
    }
    match roots.len() {
        0 => Err(fail(&"no certificate in it")),
        _ => Ok(roots),
    }
}

/// The address of a store, and the credentials for it.
pub(crate) struct Client {
    pub(crate) endpoint: Endpoint,
    pub(crate) credentials: Credentials,
    /// The trusted certificates for an https endpoint.
    roots: Vec<Certificate<'static>>,
}

impl Client {
    pub(crate) fn new(args: &ConnectArgs) -> Result<Self, Fatal> {
        let found = Credentials::kept(args.dir.as_deref())?;
        let missing = "none found: name the data directory of the server with --dir, or set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY";
        let credentials = found.ok_or_else(|| Fatal::new("root credentials", missing))?;
        let endpoint = Endpoint::find(args.endpoint.as_deref(), args.dir.as_deref())?;
        let roots = roots(&endpoint.url, args.cacert.as_deref(), args.dir.as_deref())?;
        Ok(Self {
            endpoint,
            credentials,
            roots,
        })
    }

    /// A client of the server with the data in `dir`.
    pub(crate) fn of_server(dir: &Path) -> Result<Self, Fatal> {
        let missing = || Fatal::new(dir.display(), "it has no root credentials");
        let endpoint = Endpoint::find(None, Some(dir))?;
        Ok(Self {
            credentials: Credentials::read(dir)?.ok_or_else(missing)?,
            roots: roots(&endpoint.url, None, Some(dir))?,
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
        document: &serde_json::Value,
    ) -> Result<T, Fatal> {
        read(&self.call(method, path, document.to_string().into_bytes())?)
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
        let agent = ureq::Agent::from(self.settings(TIMEOUT).timeout_global(whole).build());
        agent.run(request).map_err(|error| self.unreached(&error))
    }

    /// Returns the settings of connections that are given up when they are silent for a time.
    pub(crate) fn settings(&self, silence: Duration) -> ConfigBuilder<AgentScope> {
        let tls = TlsConfig::builder()
            .provider(TlsProvider::Rustls)
            .root_certs(RootCerts::new_with_certs(&self.roots))
            .unversioned_rustls_crypto_provider(cairn_gateway::tls::provider());
        ureq::Agent::config_builder()
            .tls_config(tls.build())
            .proxy(self.proxy())
            .http_status_as_error(false)
            .timeout_connect(Some(silence))
            .timeout_per_read(Some(silence))
            .allow_non_standard_methods(false)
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
        let why = error.to_string();
        if why.contains("certificate") {
            let hint = "trust the certificate with --cacert FILE, or use a name from the certificate in --endpoint";
            return Fatal::new(&self.endpoint.url, format_args!("{why}; {hint}"));
        }
        match self.proxy() {
Some(proxy) => self.endpoint.unreached(format_args!(
                "{why}; the request went to the proxy {}:{} of the environment. To call the store directly, add its host to NO_PROXY",
                proxy.host(),
                proxy.port()
            )),
None => self.endpoint.unreached(why),
}
    }

    pub(crate) fn sign(
        &self,
        method: &str,
        path: &str,
        body: Vec<u8>,
    ) -> Result<http::Request<Vec<u8>>, Fatal> {
        let head = self.signed_head(method, path, &[], SignableBody::Bytes(&body))?;
        Ok(head.map(|()| body))
    }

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
        let Credentials {
            access_key,
            secret_key,
        } = &self.credentials;
        let identity: Identity =
            SigningCredentials::new(access_key, secret_key, None, None, "cairn").into();
        let mut settings = SigningSettings::default();
        settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
        settings.percent_encoding_mode = PercentEncodingMode::Single;
        settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
        let params = v4::SigningParams::builder()
            .identity(&identity)
            .region("us-east-1")
            .name("s3")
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
