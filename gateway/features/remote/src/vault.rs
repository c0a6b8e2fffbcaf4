//! KMS keys in the transit engine of HashiCorp Vault or OpenBao.
//!
//! ```text
//!   object service ─────── no bucket key known ──> Vault ─┬─ login    a token, and its renewal
//!                                                           └─ client   requests over a few connections
//! ```
//!
//! The key never leaves Vault. It encrypts a random key for each object, or one for many objects of a bucket (bucket
//! key), which the object service remembers for some minutes. Without Vault nothing is encrypted in another way: the
//! request fails.
//!
//! ```text
//!   encrypted data key    the text that Vault returns, as in vault:v1:...
//!   data key              HMAC-SHA-256(key from Vault, "cairn transit key 1" | encryption context as JSON)
//! ```
//!
//! The context thereby belongs to the data key, whatever type the key in Vault has. Vault also gets it, for keys that it
//! derives.

mod client;
mod login;
mod settings;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::key_service::KeyService;
use cairn_digest::hmac_sha256;
use cairn_keys::DataKey;
use cairn_model::kms_key::VAULT_PREFIX;
use cairn_objects::encryption::EncryptionContext;
use cairn_s3::{Code, S3Error};
use cairn_world::{Clock, TaskBoard, lock};
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use zeroize::Zeroizing;

pub use self::settings::{VaultNamespace, VaultSettings};

use self::client::{Answer, Client};
use self::login::Login;
use crate::tuning;

/// The purpose of the keys that are derived from those of Vault.
const PURPOSE: &[u8] = b"cairn transit key 1";
/// The longest encrypted key that fits into the row of an object, together with what it encrypts. That of a key for
/// RSA-4096 has 700 characters.
const ENCRYPTED_LEN_MAX: usize = 900;

/// The connection to Vault.
#[derive(Debug)]
pub struct Vault {
    client: Client,
    login: Login,
    /// The path of the transit engine.
    mount: String,
    clock: Arc<dyn Clock>,
    /// Limits the requests at the same time.
    places: Semaphore,
    /// Until when requests fail at once, and why.
    outage: Mutex<Option<(Duration, String)>>,
}

/// A response with a data key.
#[derive(Deserialize)]
struct Response {
    data: Data,
}

#[derive(Deserialize)]
struct Data {
    /// The key in base64.
    plaintext: String,
    /// The encrypted key. A response to a decryption has none.
    #[serde(default)]
    ciphertext: String,
}

impl Vault {
    /// Prepares the connection. It is opened when a key is needed.
    #[must_use]
    pub fn new(settings: VaultSettings, clock: Arc<dyn Clock>) -> Self {
        Self {
            mount: settings.mount().to_owned(),
            login: Login::new(settings.credentials().cloned()),
            client: Client::new(settings),
            clock,
            places: Semaphore::new(tuning::VAULT_AT_ONCE),
            outage: Mutex::default(),
        }
    }

    /// Renews the token for as long as the future is polled. Otherwise it would end while no object is encrypted.
    #[boxed]
    pub async fn keep(&self, tasks: &TaskBoard) {
        let status = tasks.task("vault-login");
        loop {
            let renewed = async {
                let now = self.clock.monotonic();
                self.login.token(&self.client, now).await.map(drop)
            };
            let renewed = self.in_time(renewed).await;
            status.end_with(&renewed);
            if let Err(why) = renewed {
                tracing::warn!(why, "the gateway is not logged in to Vault");
            }
            self.clock.tick(tuning::VAULT_LOOK_EVERY).await;
        }
    }

    async fn in_time<T>(&self, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        tokio::select! {
            biased;
            done = work => done,
            () = self.clock.sleep(tuning::VAULT_PATIENCE) => Err("it did not answer in time".to_owned()),
        }
    }

    fn outage(&self) -> MutexGuard<'_, Option<(Duration, String)>> {
        lock(&self.outage)
    }

    /// Asks the transit engine. Returns why there is no answer, if there is none.
    async fn ask(&self, path: &str, document: &Value) -> Result<Answer, String> {
        let now = self.clock.monotonic();
        if let Some((until, why)) = self.outage().as_ref()
            && now < *until
        {
            return Err(why.clone());
        }
        let asked = self.in_time(self.exchange(path, document)).await;
        *self.outage() = match &asked {
            Ok(_) => None,
            Err(why) => {
                tracing::warn!(why, "Vault cannot be used");
                let until = self.clock.monotonic() + tuning::VAULT_PAUSE;
                Some((until, why.clone()))
            }
        };
        asked
    }

    async fn exchange(&self, path: &str, document: &Value) -> Result<Answer, String> {
        let place = self.places.acquire().await;
        let _place = place.map_err(|error| error.to_string())?;
        let now = self.clock.monotonic();
        let token = self.login.token(&self.client, now).await?;
        let answer = self.client.post(path, Some(&token), document).await?;
        if answer.status != StatusCode::FORBIDDEN {
            return Ok(answer);
        }
        // The token may have been revoked.
        match self.login.replace(&self.client, &token, now).await? {
            Some(token) => self.client.post(path, Some(&token), document).await,
            None => Ok(answer),
        }
    }

    /// Asks for an operation with a KMS key.
    async fn use_key(
        &self,
        key: &str,
        operation: &str,
        context: &EncryptionContext,
        mut document: Value,
    ) -> Result<(DataKey, String), S3Error> {
        let name = key.strip_prefix(VAULT_PREFIX).unwrap_or(key);
        if name.is_empty() || name.contains('/') {
            return Err(missing(key));
        }
        let context = context.to_json();
        if let Some(fields) = document.as_object_mut() {
            fields.insert("context".to_owned(), STANDARD.encode(&context).into());
        }
        let path = format!("{}/{operation}/{name}", self.mount);
        let answer = self.ask(&path, &document).await.map_err(|why| {
            let message = format!("Vault, which has the KMS key {key}, is not available: {why}.");
            S3Error::because(Code::ServiceUnavailable, message)
        })?;
        if !answer.status.is_success() {
            return Err(refused(key, &answer));
        }
        data_key(&answer.body, &context).ok_or_else(|| {
            tracing::error!(key, "Vault has sent a response that is not a data key");
            S3Error::new(Code::InternalError)
        })
    }
}

/// Reads the data key in a response, and its encrypted form.
fn data_key(body: &Bytes, context: &str) -> Option<(DataKey, String)> {
    let Response { data } = serde_json::from_slice(body).ok()?;
    let plaintext = Zeroizing::new(data.plaintext);
    let key = Zeroizing::new(STANDARD.decode(plaintext.as_bytes()).ok()?);
    if key.len() != 32 || data.ciphertext.len() > ENCRYPTED_LEN_MAX {
        return None;
    }
    let message = [PURPOSE, context.as_bytes()].concat();
    let key = Zeroizing::new(hmac_sha256(&key, &message));
    Some((DataKey::from_bytes(key.as_slice())?, data.ciphertext))
}

fn missing(key: &str) -> S3Error {
    let message = format!("The KMS key {key} does not exist in Vault.");
    S3Error::because(Code::KmsNotFound, message).with("KeyId", key)
}

/// Returns the error for a response without success.
fn refused(key: &str, answer: &Answer) -> S3Error {
    let why = answer.reason();
    let (code, message) = match answer.status {
        StatusCode::BAD_REQUEST if why.contains("key not found") => {
            return missing(key);
        }
        // The encrypted key was changed, or belongs to another key.
        StatusCode::BAD_REQUEST
            if why.contains("authentication failed") || why.contains("invalid ciphertext") =>
        {
            tracing::error!(key, why, "Vault cannot decrypt the key of an object");
            return S3Error::new(Code::InternalError);
        }
        StatusCode::BAD_REQUEST => (
            Code::KmsInvalidState,
            format!("Vault refuses to use the KMS key {key}: {why}."),
        ),
        StatusCode::FORBIDDEN => (
            Code::AccessDenied,
            format!("Vault does not let this gateway use the KMS key {key}."),
        ),
        _ => (
            Code::ServiceUnavailable,
            format!("Vault, which has the KMS key {key}, is not available: {why}."),
        ),
    };
    tracing::warn!(
        key,
        status = answer.status.as_u16(),
        why,
        "Vault has refused a request"
    );
    S3Error::because(code, message).with("KeyId", key)
}

#[boxed]
impl KeyService for Vault {
    async fn generate_data_key(
        &self,
        key: &str,
        context: &EncryptionContext,
    ) -> Result<(DataKey, Vec<u8>), S3Error> {
        let document = json!({ "bits": 256 });
        let made = self.use_key(key, "datakey/plaintext", context, document);
        let (data_key, encrypted) = made.await?;
        if encrypted.is_empty() {
            Err(S3Error::new(Code::InternalError))
        } else {
            Ok((data_key, encrypted.into_bytes()))
        }
    }

    async fn decrypt_data_key(
        &self,
        key: &str,
        encrypted: &[u8],
        context: &EncryptionContext,
    ) -> Result<DataKey, S3Error> {
        let document = json!({ "ciphertext": String::from_utf8_lossy(encrypted) });
        let opened = self.use_key(key, "decrypt", context, document);
        Ok(opened.await?.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_context_is_part_of_a_data_key() {
        let document = json!({ "data": { "plaintext": STANDARD.encode([7; 32]) } });
        let body = Bytes::from(document.to_string());
        let key = |context| data_key(&body, context).unwrap().0;
        assert!(key("1") == key("1") && key("1") != key("2"));
    }
}
