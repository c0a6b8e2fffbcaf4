//! Keeps a valid token for Vault.
//!
//! ```text
//!   AppRole ── login ──> token ── two thirds of its time ──> renewed ──> ... ──> cannot be renewed for long: login
//!   token of the operator ─────── two thirds of its time ──> renewed ──> ...
//!   agent on this machine ──> no token: the agent adds its own
//! ```

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::sync::Mutex;

use super::client::{Answer, Client};
use super::settings::Credentials;
use crate::secret::Secret;
use crate::tuning;

/// A longer time is shortened to ten years, so that the arithmetic cannot overflow.
const LEASE_SECS_MAX: u64 = 315_360_000;

/// The credentials, and the token that they have yielded.
#[derive(Debug)]
pub(super) struct Login {
    credentials: Option<Credentials>,
    /// Locked during a login, so that there is one at a time.
    lease: Mutex<Option<Lease>>,
}

/// A token with its times on the monotonic clock.
#[derive(Clone, Debug)]
struct Lease {
    token: Secret,
    /// When to renew it. `None` if it lasts.
    renew: Option<Duration>,
    /// How long it was valid when it was new.
    full: Duration,
    is_renewable: bool,
}

/// The response to a login or a renewal.
#[derive(Deserialize)]
struct Response {
    auth: Auth,
}

#[derive(Deserialize)]
struct Auth {
    client_token: String,
    /// In seconds. The token lasts if it is 0.
    #[serde(default)]
    lease_duration: u64,
    #[serde(default)]
    renewable: bool,
}

impl Lease {
    fn read(answer: &Answer, now: Duration) -> Result<Self, String> {
        if !answer.status.is_success() {
            return Err(answer.reason());
        }
        let Response { auth } = serde_json::from_slice(&answer.body)
            .map_err(|_| "its response to a login cannot be read".to_owned())?;
        let full = Duration::from_secs(auth.lease_duration.min(LEASE_SECS_MAX));
        Ok(Self {
            token: Secret::new(&auth.client_token),
            renew: (!full.is_zero()).then(|| now.saturating_add(full * 2 / 3)),
            full,
            is_renewable: auth.renewable,
        })
    }
}

impl Login {
    pub(super) fn new(credentials: Option<Credentials>) -> Self {
        Self {
            credentials,
            lease: Mutex::default(),
        }
    }

    /// Returns a valid token. Logs in, or renews the token, if it is time.
    pub(super) async fn token(&self, client: &Client, now: Duration) -> Result<Secret, String> {
        let mut lease = self.lease.lock().await;
        let next = match lease.as_ref() {
            None => self.begin(client, now).await?,
            Some(known) if known.renew.is_none_or(|at| now < at) => {
                return Ok(known.token.clone());
            }
            Some(known) => self.renewed(client, known, now).await,
        };
        Ok(lease.insert(next).token.clone())
    }

    /// Returns another token than one that was refused, or `None` if there is no other.
    pub(super) async fn replace(
        &self,
        client: &Client,
        refused: &Secret,
        now: Duration,
    ) -> Result<Option<Secret>, String> {
        let mut lease = self.lease.lock().await;
        if let Some(known) = lease.as_ref()
            && known.token != *refused
        {
            return Ok(Some(known.token.clone()));
        }
        if !matches!(self.credentials, Some(Credentials::AppRole { .. })) {
            return Ok(None);
        }
        let next = self.begin(client, now).await?;
        Ok(Some(lease.insert(next).token.clone()))
    }

    /// Gets the first token.
    async fn begin(&self, client: &Client, now: Duration) -> Result<Lease, String> {
        match &self.credentials {
            None => Err("this gateway has no credentials for it".to_owned()),
            Some(Credentials::Agent) => Ok(Lease {
                token: Secret::new(""),
                renew: None,
                full: Duration::ZERO,
                is_renewable: false,
            }),
            Some(Credentials::Token(token)) => {
                // The renewal tells how long the token is valid. Not every token can be renewed.
                let renewed = renew(client, token, now).await?;
                Ok(renewed.unwrap_or_else(|why| {
                    tracing::warn!(why, "the token for Vault cannot be renewed");
                    Lease {
                        token: token.clone(),
                        renew: Some(now.saturating_add(tuning::VAULT_RENEW_AGAIN)),
                        full: Duration::ZERO,
                        is_renewable: true,
                    }
                }))
            }
            Some(Credentials::AppRole {
                mount,
                role_id,
                secret_id,
            }) => {
                let mut document = json!({ "role_id": role_id });
                if let (Some(fields), Some(secret)) = (document.as_object_mut(), secret_id) {
                    fields.insert("secret_id".to_owned(), secret.as_str().into());
                }
                let path = format!("auth/{mount}/login");
                let answer = client.post(&path, None, &document).await?;
                Lease::read(&answer, now).map_err(|why| format!("the login failed: {why}"))
            }
        }
    }

    /// Returns a token with more time. If there is none, the old one is used until it is refused.
    async fn renewed(&self, client: &Client, known: &Lease, now: Duration) -> Lease {
        if known.is_renewable {
            let renewed = renew(client, &known.token, now).await;
            // The maximum time of a token comes near when a renewal yields less than before.
            if let Ok(Ok(next)) = renewed
                && (next.renew.is_none() || next.full * 2 >= known.full)
            {
                return Lease {
                    full: next.full.max(known.full),
                    ..next
                };
            }
        }
        let is_role = matches!(self.credentials, Some(Credentials::AppRole { .. }));
        let why = if is_role {
            match self.begin(client, now).await {
                Ok(next) => return next,
                Err(why) => why,
            }
        } else {
            "it has reached its maximum time, or Vault cannot be reached".to_owned()
        };
        tracing::warn!(why, "the token for Vault was not renewed");
        Lease {
            renew: Some(now.saturating_add(tuning::VAULT_RENEW_AGAIN)),
            ..known.clone()
        }
    }
}

/// Renews a token. The inner error is the reason for which Vault refuses that.
async fn renew(
    client: &Client,
    token: &Secret,
    now: Duration,
) -> Result<Result<Lease, String>, String> {
    let path = "auth/token/renew-self";
    let answer = client.post(path, Some(token), &json!({})).await?;
    Ok(Lease::read(&answer, now))
}
