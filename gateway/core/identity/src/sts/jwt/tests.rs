use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

use super::*;

const NOW: Timestamp = Timestamp::from_millis(1_795_000_000_000);
const CLIENT: &str = "cairn";

/// An identity provider with one key.
struct Provider {
    pair: Ed25519KeyPair,
    keys: KeySet,
}

impl Provider {
    fn new() -> Self {
        let pair = Ed25519KeyPair::generate().unwrap();
        let x = URL_SAFE_NO_PAD.encode(pair.public_key().as_ref());
        let key = json!({"kty": "OKP", "crv": "Ed25519", "kid": "one", "use": "sig", "x": x});
        let keys = KeySet::parse(json!({ "keys": [key] }).to_string().as_bytes()).unwrap();
        Self { pair, keys }
    }

    fn sign(&self, header: &Value, claims: &Value) -> String {
        let encode = |part: &Value| URL_SAFE_NO_PAD.encode(part.to_string());
        let signed = format!("{}.{}", encode(header), encode(claims));
        let signature = URL_SAFE_NO_PAD.encode(self.pair.sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }

    fn token(&self, claims: &Value) -> String {
        self.sign(&json!({"alg": "EdDSA", "kid": "one"}), claims)
    }

    fn verify(&self, token: &str) -> Result<Claims, StsError> {
        let token = UnverifiedToken::parse(token)?;
        token.issuer()?;
        token.verify(&self.keys, &[CLIENT.to_owned()], NOW)
    }

    fn refusal(&self, token: &str) -> (StsCode, String) {
        match self.verify(token) {
            Err(StsError::Refused(code, message)) => (code, message),
            other => panic!("{other:?}"),
        }
    }
}

fn claims() -> Value {
    json!({
        "iss": "https://id.example.com",
        "sub": "anna",
        "aud": ["other", CLIENT],
        "exp": NOW.seconds() + 60,
        "iat": NOW.seconds() + 30,
    })
}

fn with(name: &str, value: Value) -> Value {
    let mut claims = claims();
    claims[name] = value;
    claims
}

fn without(name: &str) -> Value {
    let mut claims = claims();
    claims.as_object_mut().unwrap().remove(name);
    claims
}

#[test]
fn a_signed_token_for_a_client_is_accepted() {
    let provider = Provider::new();
    let read = provider.verify(&provider.token(&claims())).unwrap();
    assert_eq!(read.text("sub"), Some("anna"));
    let audiences = read.plain().into_iter().filter(|(name, _)| name == "aud");
    assert_eq!(audiences.count(), 2);
    let mut by_party = with("aud", json!("account"));
    by_party["azp"] = json!(CLIENT);
    provider.verify(&provider.token(&by_party)).unwrap();
}

/// The header of a token comes from its sender, so it must not choose how the token is checked.
#[test]
fn algorithm_confusion_is_refused() {
    let provider = Provider::new();
    let public = provider.pair.public_key().as_ref();
    for algorithm in ["none", "None", "HS256", "RS256", "ES256", ""] {
        let header = json!({"alg": algorithm, "kid": "one"});
        let token = provider.sign(&header, &claims());
        let (signed, _) = token.rsplit_once('.').unwrap();
        let mac = URL_SAFE_NO_PAD.encode(cairn_digest::hmac_sha256(public, signed.as_bytes()));
        for token in [&token, &format!("{signed}."), &format!("{signed}.{mac}")] {
            let (code, _) = provider.refusal(token);
            assert_eq!(code, StsCode::InvalidIdentityToken, "{algorithm}");
        }
    }
}

#[test]
fn a_token_of_another_provider_is_refused() {
    let (provider, other) = (Provider::new(), Provider::new());
    let (code, message) = provider.refusal(&other.token(&claims()));
    assert_eq!(code, StsCode::InvalidIdentityToken);
    assert!(message.contains("signed"), "{message}");
    let unknown = provider.sign(&json!({"alg": "EdDSA", "kid": "two"}), &claims());
    let parsed = UnverifiedToken::parse(&unknown).unwrap();
    assert!(!parsed.has_key(&provider.keys));
    provider.refusal(&unknown);
    let nameless = provider.sign(&json!({"alg": "EdDSA"}), &claims());
    provider.verify(&nameless).unwrap();
}

#[test]
fn a_token_that_names_no_key_is_tried_with_few_keys() {
    let mut provider = Provider::new();
    let own = provider.keys.0.remove(0);
    let other = |_| (None, Provider::new().keys.0.remove(0).1);
    let others = (0..CANDIDATES_MAX).map(other);
    provider.keys = KeySet(others.chain([own]).collect());
    provider.verify(&provider.token(&claims())).unwrap();
    provider.refusal(&provider.sign(&json!({"alg": "EdDSA"}), &claims()));
}

#[test]
fn a_token_without_an_end_is_refused() {
    let provider = Provider::new();
    let (code, message) = provider.refusal(&provider.token(&without("exp")));
    assert_eq!(code, StsCode::InvalidIdentityToken);
    assert!(message.contains("exp"), "{message}");
    let text = with("exp", json!("tomorrow"));
    assert_eq!(
        provider.refusal(&provider.token(&text)).0,
        StsCode::InvalidIdentityToken
    );
}

#[test]
fn a_token_is_valid_in_its_time_only() {
    let provider = Provider::new();
    let expired = provider.token(&with("exp", json!(NOW.seconds())));
    assert_eq!(provider.refusal(&expired).0, StsCode::ExpiredToken);
    for name in ["nbf", "iat"] {
        let early = provider.token(&with(name, json!(NOW.seconds() + 61)));
        let (code, message) = provider.refusal(&early);
        assert_eq!(code, StsCode::InvalidIdentityToken);
        assert!(message.contains("not yet"), "{message}");
    }
}

#[test]
fn the_claims_must_name_client_subject_and_issuer() {
    let provider = Provider::new();
    for wrong in [
        with("aud", json!("other")),
        with("aud", json!([])),
        without("aud"),
        without("sub"),
        without("iss"),
    ] {
        let (code, _) = provider.refusal(&provider.token(&wrong));
        assert_eq!(code, StsCode::InvalidIdentityToken, "{wrong}");
    }
}

#[test]
fn what_is_no_token_is_refused() {
    let provider = Provider::new();
    let good = provider.token(&claims());
    let long = "a".repeat(TOKEN_LEN_MAX + 1);
    let extended = provider.sign(
        &json!({"alg": "EdDSA", "kid": "one", "crit": ["b64"]}),
        &claims(),
    );
    let more = format!("{good}.e30");
    for text in ["", "a.b", "a.b.c", "e30.e30.", &long, &extended, &more] {
        assert_eq!(provider.refusal(text).0, StsCode::InvalidIdentityToken);
    }
}

#[test]
fn keys_that_cannot_verify_are_left_out() {
    let set = json!({"keys": [
        {"kty": "oct", "k": "AAAA", "kid": "secret"},
        {"kty": "RSA", "n": "AQAB", "e": "AQAB", "use": "enc"},
        {"kty": "EC", "crv": "P-521", "x": "AQ", "y": "AQ"},
        {"kty": "EC", "crv": "P-256", "x": "AQ", "y": "AQ==", "kid": "good"},
        "nonsense",
    ]});
    let set = KeySet::parse(set.to_string().as_bytes()).unwrap();
    assert_eq!(set.0.len(), 1);
    assert_eq!(KeySet::parse(b"[]"), None);
    assert_eq!(KeySet::parse(b""), None);
}
