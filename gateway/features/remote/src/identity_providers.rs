//! Reads OpenID providers for STS, the console and the health check. Their public keys are kept for an hour.
//!
//! ```text
//!   https://ISSUER/.well-known/openid-configuration ─ jwks_uri ─> the keys
//! ```
//!
//! Requests with such tokens are not signed, so anyone can send them. Their number does not increase
//! the number of requests to a provider: one request at a time reads its keys, and an error is
//! remembered for some seconds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::sts::{IssuerKeys, KeySet, ProviderKeys, StsCode, StsError};
use cairn_world::{Clock, lock};
use serde::Deserialize;

pub mod fetch;

use self::fetch::{Fetch, FetchError, Form, Wanted};

/// How long keys are kept.
const KEPT_FOR: Duration = Duration::from_secs(3_600);
/// How long keys are kept although a token names another one.
const RENEWED_AFTER: Duration = Duration::from_secs(30);
/// How long an error is remembered.
const FAILED_FOR: Duration = Duration::from_secs(5);
/// The maximum number of providers with cached keys.
const PROVIDERS_MAX: usize = 1_000;

/// What a gateway has read from one provider. The times are those of the monotonic clock.
#[derive(Debug, Default)]
struct CachedProvider {
    /// A failure leaves the keys in place, so that valid tokens work during an outage.
    keys: Mutex<Option<(Duration, Arc<IssuerKeys>)>>,
    /// The error of the latest attempt.
    failure: Mutex<Option<(Duration, String)>>,
    reading: tokio::sync::Mutex<()>,
}

/// Returns a cached value that is younger than `age_max`.
fn recent<T: Clone>(
    cached: &Mutex<Option<(Duration, T)>>,
    now: Duration,
    age_max: Duration,
) -> Option<T> {
    let (time, value) = lock(cached).clone()?;
    (now.saturating_sub(time) < age_max).then_some(value)
}

/// The reader of all providers.
#[derive(Debug)]
pub struct Issuers {
    fetch: Box<dyn Fetch>,
    clock: Arc<dyn Clock>,
    /// The discovery document in the settings of the gateway. Only this document may name an issuer other than its own URL.
    configured_url: Option<String>,
    /// The providers by account, address and thumbprints. Accounts do not share them, because each account
    /// decides which certificates it trusts.
    known: Mutex<BTreeMap<String, Arc<CachedProvider>>>,
}

/// The discovery document of a provider. A provider for workloads has no endpoints for browsers.
#[derive(Debug, Deserialize)]
pub struct Discovery {
    issuer: String,
    jwks_uri: String,
    /// Where users sign in.
    pub authorization_endpoint: Option<String>,
    /// Where a code is exchanged for tokens.
    pub token_endpoint: Option<String>,
    /// Where users sign out.
    pub end_session_endpoint: Option<String>,
    /// How a client may send its secret.
    pub token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl Issuers {
    /// Prepares the reader. `configured_url` is the URL of a discovery document that the operator has named.
    #[must_use]
    pub fn new(
        fetch: Box<dyn Fetch>,
        clock: Arc<dyn Clock>,
        configured_url: Option<String>,
    ) -> Self {
        Self {
            fetch,
            clock,
            configured_url,
            known: Mutex::default(),
        }
    }

    /// Reads the discovery document of a provider.
    ///
    /// # Errors
    /// The reason for the operator.
    #[boxed]
    pub async fn discover(&self, provider: &ProviderDocument) -> Result<Discovery, String> {
        let usual = format!("{}/.well-known/openid-configuration", provider.issuer());
        // The configured URL can have a query.
        let configured = self
            .configured_url
            .as_ref()
            .filter(|named| named.starts_with(&usual));
        let document = self
            .fetch
            .fetch(wanted(provider, configured.unwrap_or(&usual)))
            .await?;
        let discovery: Discovery = serde_json::from_slice(&document)
            .map_err(|_| "its discovery document is not valid".to_owned())?;
        if configured.is_none() && !provider.signs_for(&discovery.issuer) {
            return Err("its discovery document names another issuer".to_owned());
        }
        Ok(discovery)
    }

    /// Reads an endpoint that a discovery document names, or sends a form to that endpoint.
    ///
    /// # Errors
    /// The reason for the operator.
    #[boxed]
    pub async fn call(
        &self,
        provider: &ProviderDocument,
        discovery: &Discovery,
        endpoint: &str,
        form: Option<Form<'_>>,
    ) -> Result<Bytes, FetchError> {
        let own_servers = [server(&provider.issuer()), server(&discovery.issuer)];
        let request = Wanted {
            is_foreign: !own_servers.contains(&server(endpoint)),
            form,
            ..wanted(provider, endpoint)
        };
        self.fetch.fetch(request).await
    }

    /// Returns whether the latest attempt to read a provider has failed.
    #[must_use]
    pub fn has_failed(&self, account: &str, provider: &ProviderDocument) -> bool {
        lock(&self.entry(account, provider).failure).is_some()
    }

    /// Checks that a provider can be read, unless it has just been read.
    ///
    /// # Errors
    /// The reason for the operator.
    #[boxed]
    pub async fn check(&self, account: &str, provider: &ProviderDocument) -> Result<(), String> {
        self.keys_within(account, provider, RENEWED_AFTER)
            .await
            .map(drop)
    }

    fn entry(&self, account: &str, provider: &ProviderDocument) -> Arc<CachedProvider> {
        let thumbprints = provider.thumbprints.join(",");
        let name = format!("{account} {} {thumbprints}", provider.issuer());
        let mut all = lock(&self.known);
        if all.len() >= PROVIDERS_MAX && !all.contains_key(&name) {
            all.clear();
        }
        Arc::clone(all.entry(name).or_default())
    }

    async fn keys_within(
        &self,
        account: &str,
        provider: &ProviderDocument,
        age_max: Duration,
    ) -> Result<Arc<IssuerKeys>, String> {
        let entry = self.entry(account, provider);
        let cached = || {
            let now = self.clock.monotonic();
            recent(&entry.keys, now, age_max)
                .map(Ok)
                .or_else(|| recent(&entry.failure, now, FAILED_FOR).map(Err))
        };
        if let Some(outcome) = cached() {
            return outcome;
        }
        let _reading = entry.reading.lock().await;
        // Another request may have read the provider in the meantime.
        if let Some(outcome) = cached() {
            return outcome;
        }
        let outcome = self.read(provider).await.map(Arc::new);
        let now = self.clock.monotonic();
        match &outcome {
            Ok(keys) => *lock(&entry.keys) = Some((now, Arc::clone(keys))),
            Err(why) => tracing::warn!(
                account,
                provider = provider.issuer(),
                why,
                "an identity provider cannot be used"
            ),
        }
        *lock(&entry.failure) = outcome.as_ref().err().map(|why| (now, why.clone()));
        outcome
    }

    async fn read(&self, provider: &ProviderDocument) -> Result<IssuerKeys, String> {
        let discovery = self.discover(provider).await?;
        let document = self
            .call(provider, &discovery, &discovery.jwks_uri, None)
            .await?;
        Ok(IssuerKeys {
            keys: KeySet::parse(&document).ok_or("its keys are not valid")?,
            issuer: discovery.issuer,
        })
    }
}

fn wanted<'a>(provider: &'a ProviderDocument, url: &'a str) -> Wanted<'a> {
    Wanted {
        url,
        is_plain: provider.is_plain,
        is_foreign: false,
        thumbprints: &provider.thumbprints,
        form: None,
    }
}

/// Returns the host and the port of an address.
fn server(url: &str) -> Option<(String, u16)> {
    let uri: http::Uri = url.parse().ok()?;
    let port = match uri.scheme_str() {
        Some("http") => 80,
        _ => 443,
    };
    let host = uri.host()?.to_ascii_lowercase();
    Some((host, uri.port_u16().unwrap_or(port)))
}

impl ProviderKeys for Issuers {
    async fn keys(
        &self,
        account: &str,
        provider: &ProviderDocument,
        is_unknown: bool,
    ) -> Result<Arc<IssuerKeys>, StsError> {
        // The reason is in the log only. It would tell accounts which ports of the network are open.
        let failed = || {
            let message = format!(
                "The keys of the identity provider {} cannot be read. The server's log has the cause. The provider must be \
                 reachable and serve them over HTTPS, without redirects and with a certificate that is trusted or has a \
                 registered thumbprint.",
                provider.issuer()
            );
            StsError::Refused(StsCode::IdpCommunicationError, message)
        };
        let age_max = if is_unknown { RENEWED_AFTER } else { KEPT_FOR };
        self.keys_within(account, provider, age_max)
            .await
            .map_err(|_| failed())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::future::BoxFuture;
    use serde_json::json;

    use super::*;
    use cairn_fakes::HandClock;

    /// A provider in memory, which counts the requests for its keys.
    #[derive(Clone, Debug, Default)]
    struct Fake {
        requests: Arc<AtomicUsize>,
        is_down: bool,
        issuer: &'static str,
    }

    impl Fetch for Fake {
        fn fetch<'a>(&'a self, wanted: Wanted<'a>) -> BoxFuture<'a, Result<Bytes, FetchError>> {
            let is_own = wanted.url.starts_with("https://id.example.com/");
            assert_eq!(wanted.is_foreign, !is_own, "{}", wanted.url);
            let document = match wanted.url {
                "https://id.example.com/.well-known/openid-configuration" => {
                    json!({"issuer": self.issuer, "jwks_uri": "https://keys.example.com/"})
                }
                "https://keys.example.com/" => {
                    self.requests.fetch_add(1, Ordering::Relaxed);
                    json!({"keys": []})
                }
                other => panic!("{other}"),
            };
            let outcome = if self.is_down {
                self.requests.fetch_add(1, Ordering::Relaxed);
                Err("it is down".to_owned().into())
            } else {
                Ok(Bytes::from(document.to_string()))
            };
            Box::pin(std::future::ready(outcome))
        }
    }

    fn provider() -> ProviderDocument {
        ProviderDocument {
            address: "id.example.com".to_owned(),
            ..ProviderDocument::default()
        }
    }

    fn issuers(fake: &Fake) -> (Issuers, Arc<HandClock>) {
        let clock = Arc::new(HandClock::new());
        (
            Issuers::new(Box::new(fake.clone()), clock.clone(), None),
            clock,
        )
    }

    #[tokio::test]
    async fn keys_are_read_once_an_hour_and_for_new_keys() {
        let fake = Fake {
            issuer: "https://id.example.com/",
            ..Fake::default()
        };
        let (issuers, clock) = issuers(&fake);
        let mut expected = 0;
        for (passed, is_unknown, reads) in [
            (0, false, true),
            (29, true, false),
            (1, true, true),
            (3_599, false, false),
            (1, false, true),
        ] {
            clock.advance(Duration::from_secs(passed));
            issuers.keys("a", &provider(), is_unknown).await.unwrap();
            expected += usize::from(reads);
            let requests = fake.requests.load(Ordering::Relaxed);
            assert_eq!(requests, expected, "{passed} {is_unknown}");
        }
        issuers.keys("b", &provider(), false).await.unwrap();
        assert_eq!(fake.requests.load(Ordering::Relaxed), expected + 1);
    }

    #[tokio::test]
    async fn a_provider_that_fails_is_asked_again_after_some_seconds() {
        let fake = Fake {
            is_down: true,
            ..Fake::default()
        };
        let (issuers, clock) = issuers(&fake);
        for expected in [1, 1, 2] {
            let refused = issuers.keys("a", &provider(), false).await.unwrap_err();
            let message = refused.to_string();
            assert!(message.contains("https://id.example.com"), "{message}");
            assert!(!message.contains("it is down"), "{message}");
            assert_eq!(fake.requests.load(Ordering::Relaxed), expected);
            clock.advance(Duration::from_secs(3));
        }
    }

    #[test]
    fn host_and_port_identify_a_server() {
        let own = server("https://id.example.com/realms/a");
        for same in ["https://ID.example.com:443/keys", "https://id.example.com"] {
            assert_eq!(server(same), own, "{same}");
        }
        for other in [
            "https://id.example.com:8443/",
            "https://example.com/",
            "http://id.example.com/",
            "/keys",
        ] {
            assert_ne!(server(other), own, "{other}");
        }
    }

    #[tokio::test]
    async fn a_provider_must_name_itself_unless_the_operator_has_named_its_document() {
        let fake = Fake {
            issuer: "https://other.example.com",
            ..Fake::default()
        };
        let (issuers, _) = issuers(&fake);
        let refused = issuers.read(&provider()).await.unwrap_err();
        assert!(refused.contains("another issuer"), "{refused}");
        let configured = Issuers {
            configured_url: Some(
                "https://id.example.com/.well-known/openid-configuration".to_owned(),
            ),
            ..issuers
        };
        assert_eq!(
            configured.read(&provider()).await.unwrap().issuer,
            fake.issuer
        );
    }

    #[tokio::test]
    async fn an_unknown_key_during_an_outage_does_not_discard_the_known_keys() {
        let fake = Fake {
            issuer: "https://id.example.com",
            ..Fake::default()
        };
        let (mut issuers, clock) = issuers(&fake);
        issuers.check("a", &provider()).await.unwrap();
        issuers.fetch = Box::new(Fake {
            is_down: true,
            ..fake
        });
        clock.advance(RENEWED_AFTER);
        issuers.keys("a", &provider(), true).await.unwrap_err();
        issuers.keys("a", &provider(), false).await.unwrap();
        assert!(issuers.has_failed("a", &provider()));
        clock.advance(KEPT_FOR);
        issuers.keys("a", &provider(), false).await.unwrap_err();
    }
}
