//! Finds the store of a transfer, signs its requests and sends them.

use std::io::ErrorKind;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials as SigningKeys;
use aws_sigv4::http_request::SignableBody;
use cairn_model::limits::CHUNK_LEN_MAX;
use cairn_node::endpoint::Endpoint;
use cairn_node::{certificate, text};
use cairn_transfer::{FaultKind, LineFault, REQUESTS_MAX, StoreAnswer, StoreLine, StoreRequest};
use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use ureq::http;

use super::keys::KeySource;
use super::profiles::{AwsProfiles, with_home};
use super::proxy;
use crate::Fatal;
use crate::args::AccessArgs;
use crate::client::{self, RequestSigner, USUAL_REGION};
use crate::trust::StoreTrust;

pub(super) fn lasting(why: impl std::fmt::Display) -> LineFault {
    LineFault {
        kind: FaultKind::Lasting,
        why: why.to_string(),
    }
}

fn kind_of(error: &ureq::Error) -> FaultKind {
    use ureq::Error;
    match error {
        Error::Io(error) => match error.kind() {
            // That is how TLS refuses a certificate.
            ErrorKind::InvalidData => FaultKind::Lasting,
            ErrorKind::ConnectionRefused
            | ErrorKind::HostUnreachable
            | ErrorKind::NetworkUnreachable => FaultKind::Unreachable,
            _ => FaultKind::Interrupted,
        },
        Error::ConnectProxyFailed(why) if why.contains("403") || why.contains("407") => {
            FaultKind::Lasting
        }
        Error::HostNotFound | Error::ConnectionFailed | Error::ConnectProxyFailed(_) => {
            FaultKind::Unreachable
        }
        Error::Timeout(_) | Error::BodyStalled => FaultKind::Interrupted,
        _ => FaultKind::Lasting,
    }
}

pub(super) struct StoreConnection {
    pub(super) endpoint: Endpoint,
    region: String,
    proxy: Option<ureq::Proxy>,
    agent: ureq::Agent,
}

impl StoreConnection {
    fn new(args: &AccessArgs, profiles: &AwsProfiles) -> Result<Self, Fatal> {
        let dir = args.store.dir.as_deref();
        let mut url = args.store.endpoint.clone();
        if url.is_none() && (dir.is_none() || args.profile.is_some()) {
            url = profiles.endpoint()?;
        }
        let endpoint = Endpoint::find(url.as_deref(), dir)?;
        let uri = endpoint
            .url
            .parse::<http::Uri>()
            .ok()
            .filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
        let uri = uri.ok_or_else(|| {
            Fatal::new(
                &endpoint.url,
                "an endpoint is http://HOST:PORT or https://HOST:PORT",
            )
        })?;
        let bundle = profiles.setting(&["AWS_CA_BUNDLE"], "ca_bundle")?;
        let bundle = bundle.or(text::setting("REQUESTS_CA_BUNDLE")?);
        let cacert = args
            .store
            .cacert
            .clone()
            .or_else(|| certificate::self_signed_below(dir?));
        let cacert = cacert.or(bundle.as_deref().map(with_home));
        let trust = StoreTrust::find(&endpoint.url, cacert.as_deref(), None)?;
        let proxy = if endpoint.is_local(uri.host().unwrap_or_default()) {
            None
        } else {
            proxy::find(&uri)?
        };
        let silence = Duration::from_secs(args.timeout.max(1));
        let settings = client::connection_settings(silence)
            .proxy(proxy.clone())
            .timeout_per_write(Some(silence))
            .max_redirects(0)
            .max_idle_connections(REQUESTS_MAX)
            .max_idle_connections_per_host(REQUESTS_MAX)
            .build();
        let agent = match &proxy {
            Some(proxy) if uri.scheme_str() == Some("http") => {
                proxy::forwarding_agent(settings, proxy.clone())
            }
            _ => trust.agent(settings),
        };
        let region = profiles.setting(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region")?;
        Ok(Self {
            endpoint,
            region: region.unwrap_or_else(|| USUAL_REGION.to_owned()),
            proxy,
            agent,
        })
    }

    pub(super) fn signer(&self, keys: SigningKeys, service: &'static str) -> RequestSigner<'_> {
        RequestSigner {
            endpoint: &self.endpoint,
            keys,
            region: &self.region,
            service,
        }
    }

    pub(super) fn send(
        &self,
        head: http::Request<()>,
        body: &[u8],
    ) -> Result<StoreAnswer, LineFault> {
        let fault = |error| LineFault {
            kind: kind_of(&error),
            why: client::unreached(&self.endpoint, self.proxy.as_ref(), &error).to_string(),
        };
        let (head, mut body) = self
            .agent
            .run(head.map(|()| body))
            .map_err(fault)?
            .into_parts();
        let headers = head.headers.iter().map(|(name, value)| {
            (
                name.to_string(),
                String::from_utf8_lossy(value.as_bytes()).into_owned(),
            )
        });
        Ok(StoreAnswer {
            status: head.status.as_u16(),
            headers: headers.collect(),
            body: body
                .with_config()
                .limit(CHUNK_LEN_MAX + 1)
                .read_to_vec()
                .map_err(fault)?,
        })
    }
}

struct CurrentKeys {
    keys: SigningKeys,
    renewal: Option<SystemTime>,
}

/// A connection together with its keys.
pub(super) struct SignedLine {
    connection: StoreConnection,
    source: KeySource,
    pub(super) attempts_max: Option<u32>,
    current: Mutex<Option<CurrentKeys>>,
}

impl SignedLine {
    pub(super) fn new(args: &AccessArgs) -> Result<Self, Fatal> {
        // A data directory has all settings, so it works whatever the files of aws-cli contain.
        let profiles = if args.store.dir.is_some() && args.profile.is_none() {
            AwsProfiles::none()
        } else {
            AwsProfiles::read(args.profile.as_deref())?
        };
        let attempts = profiles.setting(&["AWS_MAX_ATTEMPTS"], "max_attempts")?;
        let attempts = attempts.map(|text| text.parse()).transpose();
        Ok(Self {
            attempts_max: attempts.map_err(|_| {
                Fatal::new("AWS_MAX_ATTEMPTS or max_attempts", "it must be a number")
            })?,
            source: KeySource::find(args, &profiles)?,
            connection: StoreConnection::new(args, &profiles)?,
            current: Mutex::new(None),
        })
    }

    /// Returns the keys. Temporary ones are renewed after half of their time.
    fn keys(&self) -> Result<SigningKeys, LineFault> {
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
}

impl StoreLine for SignedLine {
    fn exchange(&self, request: &StoreRequest<'_>) -> Result<StoreAnswer, LineFault> {
        let headers: Vec<_> = request
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        let digest = SignableBody::Precomputed(request.sha256.to_owned());
        let signer = self.connection.signer(self.keys()?, "s3");
        let head = signer
            .signed_head(request.method, request.path, &headers, digest)
            .map_err(lasting)?;
        self.connection.send(head, request.body)
    }
}
