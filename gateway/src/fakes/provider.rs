//! An identity provider that runs on loopback.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey as _};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::tls::Tls;

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Returns the next connection whose client accepts the certificate, if there is one.
async fn accept(listener: &TcpListener, tls: Option<&Tls>) -> Box<dyn Socket> {
    loop {
        let (socket, _) = listener.accept().await.unwrap();
        let Some(tls) = tls else {
            return Box::new(socket);
        };
        if let Ok(secured) = tls.accept(socket).await {
            return Box::new(secured.stream);
        }
    }
}

/// A provider that serves its discovery document and its key, and a token in exchange for any code or refresh token.
pub(crate) struct Provider {
    pub(crate) url: String,
    key: KeyPair,
    /// The token for the next code.
    pub(crate) token: Arc<Mutex<String>>,
    /// Whether the responses have refresh tokens: `refresh-1`, `refresh-2` and so on.
    pub(crate) refreshes: Arc<AtomicBool>,
    /// The last form that was sent for a token, with the head of its request.
    pub(crate) asked: Arc<Mutex<String>>,
}

impl Provider {
    pub(crate) async fn start() -> Self {
        Self::with_tls(None).await
    }

    pub(crate) async fn with_tls(tls: Option<Tls>) -> Self {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        let key = KeyPair::generate_for(&PKCS_ED25519).unwrap();
        let x = URL_SAFE_NO_PAD.encode(key.public_key_raw());
        let keys = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": x}]});
        let discovery = json!({
            "issuer": url,
            "jwks_uri": format!("{url}/keys"),
            "authorization_endpoint": format!("{url}/authorize"),
            "token_endpoint": format!("{url}/token"),
            "end_session_endpoint": format!("{url}/leave"),
        });
        let (token, asked) = (
            Arc::<Mutex<String>>::default(),
            Arc::<Mutex<String>>::default(),
        );
        let (next, noted) = (Arc::clone(&token), Arc::clone(&asked));
        let refreshes = Arc::new(AtomicBool::new(true));
        let sends_more = Arc::clone(&refreshes);
        tokio::spawn(async move {
            let mut count = 0;
            loop {
                let mut socket = accept(&listener, tls.as_ref()).await;
                let mut request = vec![0; 8_192];
                let length = socket.read(&mut request).await.unwrap();
                let request = String::from_utf8_lossy(&request[..length]).into_owned();
                let document = if request.starts_with("GET /keys ") {
                    keys.clone()
                } else if request.starts_with("POST /token ") {
                    *noted.lock().unwrap() = request;
                    let mut tokens = json!({ "access_token": "opaque" });
                    let id_token = next.lock().unwrap().clone();
                    if !id_token.is_empty() {
                        tokens["id_token"] = id_token.into();
                    }
                    if sends_more.load(Ordering::Relaxed) {
                        count += 1;
                        tokens["refresh_token"] = format!("refresh-{count}").into();
                    }
                    tokens
                } else {
                    discovery.clone()
                };
                let document = document.to_string();
                let length = document.len();
                let response =
                    format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{document}");
                socket.write_all(response.as_bytes()).await.unwrap();
            }
        });
        Self {
            url,
            key,
            token,
            refreshes,
            asked,
        }
    }

    /// Signs a token with these claims.
    pub(crate) fn token(&self, claims: &Value) -> String {
        let encode = |part: &Value| URL_SAFE_NO_PAD.encode(part.to_string());
        let header = json!({"alg": "EdDSA", "kid": "1"});
        let signed = format!("{}.{}", encode(&header), encode(claims));
        let signature = self.key.sign(signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}
