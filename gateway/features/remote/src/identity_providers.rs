//! The public keys of identity providers, which are read when a token needs them and kept for an hour.
//!
//! ```text
//!   https://ISSUER/.well-known/openid-configuration ─ jwks_uri ─> the keys
//! ```
//!
//! Requests with such tokens are not signed, so anyone can send them. Their number does not increase
//! the number of requests to a provider: one request at a time reads its keys, and an error is
//! remembered for some seconds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::sts::{KeySet, ProviderKeys, StsCode, StsError};
use cairn_world::Clock;
use serde::Deserialize;
use tokio::sync::Mutex;

pub mod fetch;

use self::fetch::{Fetch, Wanted};

/// How long keys are kept.
const KEPT_FOR: Duration = Duration::from_secs(3_600);
/// How long keys are kept although a token names another one.
const RENEWED_AFTER: Duration = Duration::from_secs(30);
/// How long an error is remembered.
const FAILED_FOR: Duration = Duration::from_secs(5);
/// The maximum number of providers with cached keys.
const PROVIDERS_MAX: usize = 1_000;

/// The keys of a provider, or `None` if they could not be read, with the time of the attempt.
type Known = Option<(Duration, Option<Arc<KeySet>>)>;

/// The keys of the providers.
#[derive(Debug)]
pub struct Issuers {
    fetch: Box<dyn Fetch>,
    clock: Arc<dyn Clock>,
    /// The keys by account, address and thumbprints. Accounts do not share them, because each account
    /// decides which certificates it trusts.
    known: Mutex<BTreeMap<String, Arc<Mutex<Known>>>>,
}

/// The discovery document of a provider.
#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl Issuers {
    /// Prepares the lookup of keys.
    #[must_use]
    pub fn new(fetch: Box<dyn Fetch>, clock: Arc<dyn Clock>) -> Self {
        Self {
            fetch,
            clock,
            known: Mutex::default(),
        }
    }

    /// Reads a document of a provider, or sends it a form.
    ///
    /// # Errors
    /// The reason for the operator.
    pub async fn fetch(&self, wanted: Wanted<'_>) -> Result<Bytes, String> {
        self.fetch.fetch(wanted).await
    }

    async fn entry(&self, account: &str, provider: &ProviderDocument) -> Arc<Mutex<Known>> {
        let thumbprints = provider.thumbprints.join(",");
        let name = format!("{account} {} {thumbprints}", url(provider));
        let mut all = self.known.lock().await;
        if all.len() >= PROVIDERS_MAX && !all.contains_key(&name) {
            all.clear();
        }
        Arc::clone(all.entry(name).or_default())
    }

    async fn read(&self, provider: &ProviderDocument) -> Result<KeySet, String> {
        let wanted = |url, is_foreign| Wanted {
            url,
            is_plain: provider.is_plain,
            is_foreign,
            thumbprints: &provider.thumbprints,
            form: None,
        };
        let issuer = url(provider);
        let address = format!("{issuer}/.well-known/openid-configuration");
        let document = self.fetch.fetch(wanted(&address, false)).await?;
        let discovery: Discovery = serde_json::from_slice(&document)
            .map_err(|_| "its discovery document is not valid".to_owned())?;
        if discovery.issuer.trim_end_matches('/') != issuer {
            return Err("its discovery document names another issuer".to_owned());
        }
        let keys = discovery.jwks_uri.as_str();
        let is_foreign = is_foreign(keys, &issuer);
        let document = self.fetch.fetch(wanted(keys, is_foreign)).await?;
        KeySet::parse(&document).ok_or_else(|| "its keys are not valid".to_owned())
    }
}

/// Returns the address of a provider.
fn url(provider: &ProviderDocument) -> String {
    let scheme = if provider.is_plain { "http" } else { "https" };
    format!("{scheme}://{}", provider.address.trim_end_matches('/'))
}

/// Returns whether an address belongs to another server than that of the provider.
#[must_use]
pub fn is_foreign(address: &str, issuer: &str) -> bool {
    server(address) != server(issuer)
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
    ) -> Result<Arc<KeySet>, StsError> {
        // The reason is in the log only. It would tell accounts which ports of the network are open.
        let failed = || {
            let message = format!(
                "The keys of the identity provider {} cannot be read. The server's log has the cause. The provider must be \
                 reachable and serve them over HTTPS, without redirects and with a certificate that is trusted or has a \
                 registered thumbprint.",
                url(provider)
            );
            StsError::Refused(StsCode::IdpCommunicationError, message)
        };
        let entry = self.entry(account, provider).await;
        let mut known = entry.lock().await;
        if let Some((read, keys)) = known.as_ref() {
            let kept = match keys {
                Some(_) if is_unknown => RENEWED_AFTER,
                Some(_) => KEPT_FOR,
                None => FAILED_FOR,
            };
            if self.clock.monotonic().saturating_sub(*read) < kept {
                return keys.clone().ok_or_else(failed);
            }
        }
        let keys = match self.read(provider).await {
            Ok(keys) => Some(Arc::new(keys)),
            Err(why) => {
                let provider = url(provider);
                tracing::warn!(
                    account,
                    provider,
                    why,
                    "an identity provider cannot be used"
                );
                None
            }
        };
        *known = Some((self.clock.monotonic(), keys.clone()));
        keys.ok_or_else(failed)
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
        fn fetch<'a>(&'a self, wanted: Wanted<'a>) -> BoxFuture<'a, Result<Bytes, String>> {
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
                Err("it is down".to_owned())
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
        (Issuers::new(Box::new(fake.clone()), clock.clone()), clock)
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
    async fn a_provider_must_name_itself() {
        let fake = Fake {
            issuer: "https://other.example.com",
            ..Fake::default()
        };
        let (issuers, _) = issuers(&fake);
        let refused = issuers.read(&provider()).await.unwrap_err();
        assert!(refused.contains("another issuer"), "{refused}");
    }
}
