//! Objects with KMS keys in a server that behaves as the documentation of the transit engine says.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_data::key_service::KeyService as _;
use cairn_remote::{Vault, VaultSettings, tuning};
use cairn_s3::Code;
use cairn_service::crypto::EncryptionContext;
use http::Method;
use serde_json::{Value, json};

use crate::fakes::{Got, Site, listen, pattern};
use crate::settings::Settings;

const ROLE: &str = "role_id=cairn\nsecret_id=secret";
/// How long a token is valid, in seconds.
const LEASE: u64 = 600;

/// A data key that was given out.
#[derive(Clone, Debug)]
struct Given {
    name: String,
    context: String,
    plaintext: String,
}

/// What the server has stored, and what it was asked for.
#[derive(Debug, Default)]
struct Stored {
    /// The versions of the keys by name.
    keys: BTreeMap<String, u32>,
    given: Vec<Given>,
    /// The number of the valid token.
    token: u32,
    is_sealed: bool,
    /// Whether the server is an agent, which adds its own token to requests without one.
    is_agent: bool,
    /// The path of each request.
    asked: Vec<String>,
}

/// A server with a transit engine on this machine.
#[derive(Clone, Debug)]
struct Server {
    address: SocketAddr,
    stored: Arc<Mutex<Stored>>,
}

impl Server {
    /// Opens a server with the key `photos`.
    async fn open() -> Self {
        let stored = Stored {
            keys: BTreeMap::from([("photos".to_owned(), 1)]),
            token: 1,
            ..Stored::default()
        };
        let stored = Arc::new(Mutex::new(stored));
        let kept = Arc::clone(&stored);
        let address = listen(move |head, body| {
            let document = serde_json::from_str(body).unwrap();
            let (status, document) = kept.lock().unwrap().answer(head, &document);
            (status, document.to_string())
        });
        Self {
            address: address.await,
            stored,
        }
    }

    fn stored(&self) -> MutexGuard<'_, Stored> {
        self.stored.lock().unwrap()
    }

    /// Returns how often an operation was asked for.
    fn count(&self, operation: &str) -> usize {
        let stored = self.stored();
        let asked = stored.asked.iter();
        asked.filter(|path| path.contains(operation)).count()
    }
}

fn lease(token: u32) -> Value {
    let token = format!("token-{token}");
    json!({ "auth": { "client_token": token, "lease_duration": LEASE, "renewable": true } })
}

impl Stored {
    fn answer(&mut self, head: &str, document: &Value) -> (u16, Value) {
        let path = head.split(' ').nth(1).unwrap();
        let path = path.strip_prefix("/v1/").unwrap();
        self.asked.push(path.to_owned());
        let refused = |status, why: &str| (status, json!({ "errors": [why] }));
        if self.is_sealed {
            return refused(503, "Vault is sealed");
        }
        if path == "auth/approle/login" {
            return match (&document["role_id"], &document["secret_id"]) {
                (Value::String(role), Value::String(secret))
                    if role == "cairn" && secret == "secret" =>
                {
                    (200, lease(self.token))
                }
                _ => refused(400, "invalid role or secret ID"),
            };
        }
        let has_token = if self.is_agent {
            !head.contains("x-vault-token")
        } else {
            head.contains(&format!("x-vault-token: token-{}", self.token))
        };
        if !has_token {
            return refused(403, "permission denied");
        }
        if path == "auth/token/renew-self" {
            return (200, lease(self.token));
        }
        self.transit(path, document)
    }

    fn transit(&mut self, path: &str, document: &Value) -> (u16, Value) {
        let refused = |why: &str| (400, json!({ "errors": [why] }));
        let (operation, name) = path.rsplit_once('/').unwrap();
        let Some(version) = self.keys.get(name) else {
            return refused("encryption key not found");
        };
        let context = document["context"].as_str().unwrap().to_owned();
        match operation {
            "transit/datakey/plaintext" => {
                let number = self.given.len();
                let plaintext = STANDARD.encode([u8::try_from(number).unwrap(); 32]);
                let ciphertext = format!("vault:v{version}:{number}");
                self.given.push(Given {
                    name: name.to_owned(),
                    context,
                    plaintext: plaintext.clone(),
                });
                let data = json!({ "plaintext": plaintext, "ciphertext": ciphertext });
                (200, json!({ "data": data }))
            }
            "transit/decrypt" => {
                let ciphertext = document["ciphertext"].as_str().unwrap();
                let (_, number) = ciphertext.rsplit_once(':').unwrap();
                let given = self.given.get(number.parse::<usize>().unwrap());
                match given.filter(|given| given.name == name && given.context == context) {
                    Some(given) => (200, json!({ "data": { "plaintext": given.plaintext } })),
                    None => refused("cipher: message authentication failed"),
                }
            }
            other => panic!("{other}"),
        }
    }
}

fn settings(server: &Server, credentials: &str) -> Settings {
    let mut vault = VaultSettings::parse(&format!("http://{}", server.address)).unwrap();
    vault.set_credentials(credentials).unwrap();
    Settings {
        vault: Some(vault),
        ..Settings::default()
    }
}

async fn site(server: &Server, credentials: &str) -> Site {
    let site = Site::with_settings(1, 0, settings(server, credentials));
    site.with_bucket().await
}

/// Writes an object with a key in Vault.
async fn put(site: &Site, object: &str, key: &str, is_bucket_key: bool) -> Got {
    let headers = [
        ("x-amz-server-side-encryption", "aws:kms"),
        ("x-amz-server-side-encryption-aws-kms-key-id", key),
        (
            "x-amz-server-side-encryption-bucket-key-enabled",
            if is_bucket_key { "true" } else { "false" },
        ),
    ];
    let target = format!("/bucket/{object}");
    site.call_with(Method::PUT, &target, &headers, pattern(5_000))
        .await
}

async fn get(site: &Site, object: &str) -> Got {
    site.call(Method::GET, &format!("/bucket/{object}"), "")
        .await
}

#[tokio::test]
async fn every_gateway_reads_objects_with_keys_in_vault_also_after_a_rotation() {
    let server = Server::open().await;
    let site = site(&server, ROLE).await;
    let wrote = put(&site, "old", "vault/photos", false).await;
    assert_eq!(wrote.status, 200, "{}", wrote.text());
    server.stored().keys.insert("photos".to_owned(), 2);
    assert_eq!(put(&site, "new", "vault/photos", false).await.status, 200);
    let other = site.gateway_with(settings(&server, "token-1"));
    for object in ["old", "new"] {
        let got = get(&other, object).await;
        assert!(got.whole && got.body == pattern(5_000), "{object}");
        let key = got.header("x-amz-server-side-encryption-aws-kms-key-id");
        assert!(key.ends_with("vault/photos"), "{key}");
    }
    assert_eq!(server.count("login"), 1, "one gateway has a token");
    let without = site.gateway_with(Settings::default());
    let refused = get(&without, "old").await;
    assert_eq!(refused.status, 503);
    assert!(refused.text().contains("--vault-url"), "{}", refused.text());
}

#[tokio::test]
async fn an_agent_adds_the_token() {
    let server = Server::open().await;
    server.stored().is_agent = true;
    let mut vault = VaultSettings::parse(&format!("http://{}", server.address)).unwrap();
    vault.rely_on_agent().unwrap();
    let settings = Settings {
        vault: Some(vault),
        ..Settings::default()
    };
    let site = Site::with_settings(1, 0, settings).with_bucket().await;
    let wrote = put(&site, "a", "vault/photos", false).await;
    assert_eq!(wrote.status, 200, "{}", wrote.text());
    assert_eq!(server.count("auth/"), 0);
    let mut away = VaultSettings::parse("https://vault.example").unwrap();
    assert!(away.rely_on_agent().is_err());
}

#[tokio::test]
async fn objects_with_a_bucket_key_share_one_request() {
    let server = Server::open().await;
    let site = site(&server, ROLE).await;
    for object in ["a", "b", "c"] {
        assert_eq!(put(&site, object, "vault/photos", true).await.status, 200);
    }
    assert_eq!(server.count("datakey"), 1);
    for object in ["a", "b", "c"] {
        assert_eq!(get(&site, object).await.body, pattern(5_000));
    }
    assert_eq!(server.count("decrypt"), 1);
}

#[tokio::test]
async fn nothing_is_stored_without_vault() {
    let server = Server::open().await;
    let site = site(&server, ROLE).await;
    server.stored().is_sealed = true;
    let refused = put(&site, "a", "vault/photos", false).await;
    assert_eq!(refused.refusal(), (503, "ServiceUnavailable".to_owned()));
    assert!(refused.text().contains("sealed"), "{}", refused.text());
    // Requests fail at once for a while.
    let asked = server.count("");
    assert_eq!(put(&site, "a", "vault/photos", false).await.status, 503);
    assert_eq!(server.count(""), asked);
    server.stored().is_sealed = false;
    site.clock.advance(tuning::VAULT_PAUSE);
    assert_eq!(get(&site, "a").await.status, 404);
    assert_eq!(put(&site, "a", "vault/photos", false).await.status, 200);
}

#[tokio::test]
async fn a_refusal_has_its_reason() {
    let server = Server::open().await;
    let site = site(&server, ROLE).await;
    let missing = put(&site, "a", "vault/videos", false).await;
    assert_eq!(missing.refusal(), (400, "KMS.NotFoundException".to_owned()));
    let nested = put(&site, "a", "vault/a/b", false).await;
    assert_eq!(nested.refusal(), (400, "KMS.NotFoundException".to_owned()));
    let wrong = site.gateway_with(settings(&server, "role_id=cairn"));
    let refused = put(&wrong, "a", "vault/photos", false).await;
    assert_eq!(refused.status, 503);
    assert!(
        refused.text().contains("invalid role"),
        "{}",
        refused.text()
    );
    let denied = site.gateway_with(settings(&server, "another-token"));
    let refused = put(&denied, "a", "vault/photos", false).await;
    assert_eq!(refused.refusal(), (403, "AccessDenied".to_owned()));
}

#[tokio::test]
async fn a_token_is_renewed_in_time_and_replaced_when_it_is_revoked() {
    let server = Server::open().await;
    let site = site(&server, ROLE).await;
    assert_eq!(put(&site, "a", "vault/photos", false).await.status, 200);
    assert_eq!((server.count("login"), server.count("renew")), (1, 0));
    site.clock.advance(Duration::from_secs(LEASE * 2 / 3));
    assert_eq!(put(&site, "b", "vault/photos", false).await.status, 200);
    assert_eq!((server.count("login"), server.count("renew")), (1, 1));
    server.stored().token = 2;
    assert_eq!(put(&site, "c", "vault/photos", false).await.status, 200);
    assert_eq!((server.count("login"), server.count("renew")), (2, 1));
}

#[tokio::test]
async fn a_data_key_belongs_to_its_context() {
    let server = Server::open().await;
    let settings = settings(&server, ROLE).vault.unwrap();
    let clock = Arc::new(crate::fakes::HandClock::new());
    let vault = Vault::new(settings, clock);
    let context = EncryptionContext::default().with("a", "1");
    let (key, encrypted) = vault
        .generate_data_key("vault/photos", &context)
        .await
        .unwrap();
    let open = async |context| {
        let opened = vault.decrypt_data_key("vault/photos", &encrypted, &context);
        opened.await.map_err(|error| error.code())
    };
    assert_eq!(open(context).await, Ok(key));
    let other = EncryptionContext::default().with("a", "2");
    assert_eq!(open(other).await, Err(Code::InternalError));
}
