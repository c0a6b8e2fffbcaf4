//! Checks JSON Web Tokens of identity providers. Everything here is pure.
//!
//! ```text
//!   base64url(header) . base64url(claims) . base64url(signature)
//!         │ algorithm and key ID               │
//!         └────────> a key of the provider ────┘   the type of the key decides on the algorithm
//! ```

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_keys::{Curve, PublicKey};
use cairn_objects::Timestamp;
use cairn_policy::KEPT_CLAIMS;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::error::{StsCode, StsError};
use crate::person::Claim;

/// The maximum length of a token, as on AWS.
const TOKEN_LEN_MAX: usize = 20_000;
/// The maximum number of keys of a provider.
const KEYS_MAX: usize = 100;
/// The maximum number of keys that are tried for one token. A provider with several keys must name one in the token.
const CANDIDATES_MAX: usize = 8;
/// The maximum length of the claims that a session keeps.
const KEPT_LEN_MAX: usize = 1_280;
/// How many seconds the clocks of provider and server may differ.
const SKEW_SECS: u64 = 60;

/// The public keys of an identity provider.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySet(Vec<(Option<String>, PublicKey)>);

/// A key as the provider describes it (RFC 7517).
#[derive(Deserialize)]
struct JsonWebKey {
    kty: String,
    kid: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    #[serde(default)]
    crv: String,
    #[serde(default)]
    n: String,
    #[serde(default)]
    e: String,
    #[serde(default)]
    x: String,
    #[serde(default)]
    y: String,
}

impl KeySet {
    /// Reads a JSON Web Key Set. Keys of unknown types and keys for encryption are left out. Returns
    /// `None` for any other document.
    #[must_use]
    pub fn parse(document: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<Value>,
        }
        let document: Document = serde_json::from_slice(document).ok()?;
        let keys = document.keys.into_iter().take(KEYS_MAX);
        let keys = keys.filter_map(|key| serde_json::from_value::<JsonWebKey>(key).ok());
        let keys = keys.filter(|key| {
            key.purpose
                .as_deref()
                .is_none_or(|purpose| purpose == "sig")
        });
        Some(Self(keys.filter_map(JsonWebKey::read).collect()))
    }
}

impl JsonWebKey {
    fn read(self) -> Option<(Option<String>, PublicKey)> {
        let key = match (self.kty.as_str(), self.crv.as_str()) {
            ("RSA", _) => PublicKey::rsa(&decode(&self.n)?, &decode(&self.e)?),
            ("EC", "P-256") => {
                PublicKey::elliptic(Curve::P256, &decode(&self.x)?, &decode(&self.y)?)?
            }
            ("EC", "P-384") => {
                PublicKey::elliptic(Curve::P384, &decode(&self.x)?, &decode(&self.y)?)?
            }
            ("OKP", "Ed25519") => PublicKey::ed25519(&decode(&self.x)?),
            _ => return None,
        };
        Some((self.kid, key))
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

/// A token before the check of its signature.
#[derive(Clone)]
pub(super) struct UnverifiedToken<'t> {
    algorithm: String,
    key: Option<String>,
    claims: Map<String, Value>,
    signed: &'t [u8],
    signature: Vec<u8>,
}

/// The claims of a token that its provider has signed.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Claims {
    all: Map<String, Value>,
    audience: String,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that the reader must understand. There are none.
    crit: Option<Value>,
}

pub(super) fn invalid(message: impl Into<String>) -> StsError {
    StsError::Refused(StsCode::InvalidIdentityToken, message.into())
}

impl<'t> UnverifiedToken<'t> {
    /// Splits a token into its parts.
    pub(super) fn parse(text: &'t str) -> Result<Self, StsError> {
        let text = text.trim();
        let malformed = || invalid("The web identity token is not a JSON Web Token.");
        if text.len() > TOKEN_LEN_MAX {
            let message = format!("A web identity token has at most {TOKEN_LEN_MAX} characters.");
            return Err(invalid(message));
        }
        let (signed, signature) = text.rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = signed.split_once('.').ok_or_else(malformed)?;
        let read = |part: &str| URL_SAFE_NO_PAD.decode(part).map_err(|_| malformed());
        let header: Header = serde_json::from_slice(&read(header)?).map_err(|_| malformed())?;
        if header.crit.is_some() {
            return Err(invalid("The web identity token has an unknown extension."));
        }
        Ok(Self {
            algorithm: header.alg,
            key: header.kid,
            claims: serde_json::from_slice(&read(claims)?).map_err(|_| malformed())?,
            signed: signed.as_bytes(),
            signature: read(signature)?,
        })
    }

    /// Returns the provider that the token names.
    pub(super) fn issuer(&self) -> Result<&str, StsError> {
        let issuer = self.claims.get("iss").and_then(Value::as_str);
        issuer.ok_or_else(|| invalid("The web identity token lacks the claim iss."))
    }

    /// Returns whether the provider has a key that could have signed the token.
    pub(super) fn has_key(&self, keys: &KeySet) -> bool {
        self.candidates(keys).next().is_some()
    }

    fn candidates<'k>(&'k self, keys: &'k KeySet) -> impl Iterator<Item = &'k PublicKey> {
        let all = keys.0.iter();
        let named = all.filter(|(id, _)| self.key.is_none() || *id == self.key);
        let keys = named.map(|(_, key)| key);
        keys.filter(|key| key.supports(&self.algorithm))
            .take(CANDIDATES_MAX)
    }

    /// Checks the signature, and that the token is meant for one of these clients and valid now.
    pub(super) fn verify(
        self,
        keys: &KeySet,
        client_ids: &[String],
        now: Timestamp,
    ) -> Result<Claims, StsError> {
        let verifies =
            |key: &PublicKey| key.verifies(&self.algorithm, self.signed, &self.signature);
        if !self.candidates(keys).any(verifies) {
            return Err(invalid(
                "No key of the identity provider has signed the web identity token.",
            ));
        }
        let mut claims = Claims {
            all: self.claims,
            audience: String::new(),
        };
        claims.check_time(now)?;
        let is_client = |audience: &&str| client_ids.iter().any(|id| id == audience);
        let audience = claims
            .texts("aud")
            .chain(claims.texts("azp"))
            .find(is_client);
        let audience = audience.map(str::to_owned);
        claims.audience = audience.ok_or_else(|| invalid("Incorrect token audience"))?;
        if claims.text("sub").is_none() {
            return Err(invalid("The web identity token lacks the claim sub."));
        }
        Ok(claims)
    }
}

impl Claims {
    /// Returns the client for which the provider issued the token.
    pub(super) fn audience(&self) -> &str {
        &self.audience
    }

    /// Returns a claim that is a text.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let text = self.all.get(name).and_then(Value::as_str);
        text.filter(|text| !text.is_empty())
    }

    /// Returns the texts of a claim that is a text or a list.
    fn texts(&self, name: &str) -> impl Iterator<Item = &str> {
        let value = self.all.get(name);
        let list = value.and_then(Value::as_array).into_iter().flatten();
        value.into_iter().chain(list).filter_map(Value::as_str)
    }

    /// Returns the names in a claim that is a list, or a text with commas.
    pub(super) fn names(&self, name: &str) -> impl Iterator<Item = &str> {
        let value = self.all.get(name);
        let joined = value.and_then(Value::as_str).into_iter();
        // An item of a list is one name. Otherwise a group `x,admins` would count as the group `admins`.
        let list = value.and_then(Value::as_array).into_iter().flatten();
        let split = joined.flat_map(|names| names.split(',')).map(str::trim);
        split.chain(list.filter_map(Value::as_str))
    }

    /// Refuses a token that only refers to a needed claim, as Entra ID does for a user with more than 200 groups.
    pub(super) fn check_complete(&self, is_needed: impl Fn(&str) -> bool) -> Result<(), StsError> {
        let referred = self
            .object("_claim_names")
            .into_iter()
            .flat_map(Map::keys)
            .map(String::as_str);
        let mut omitted = referred.chain(self.all.contains_key("hasgroups").then_some("groups"));
        match omitted.find(|name| is_needed(name) && !self.all.contains_key(*name)) {
            Some(name) => Err(StsError::denied(format!(
                "The identity provider has omitted the claim {name}, usually because you are in too many groups. An administrator must limit the claim to the groups of this application."
            ))),
            None => Ok(()),
        }
    }

    /// Returns the claims that a session keeps.
    pub(super) fn kept(&self) -> Result<Vec<Claim>, StsError> {
        let value = |name: &str| match name {
            "aud" => Some(self.audience()),
            _ => self.text(name),
        };
        let kept = KEPT_CLAIMS
            .into_iter()
            .filter_map(|name| Some(Claim::new(name, value(name)?)));
        let kept: Vec<Claim> = kept.collect();
        // Leaving one out would disable the statements that deny something by it.
        if kept.iter().map(|claim| claim.value.len()).sum::<usize>() > KEPT_LEN_MAX {
            let names = KEPT_CLAIMS.join(", ");
            let message =
                format!("The claims {names} have more than {KEPT_LEN_MAX} bytes together.");
            return Err(invalid(message));
        }
        Ok(kept)
    }

    /// Returns when the provider issued the token.
    pub(super) fn issued_ms(&self) -> Option<u64> {
        let seconds = self.all.get("iat")?.as_u64()?;
        Some(seconds.saturating_mul(1_000))
    }

    /// Returns a claim that is an object.
    pub(super) fn object(&self, name: &str) -> Option<&Map<String, Value>> {
        self.all.get(name).and_then(Value::as_object)
    }

    /// Returns the names and values of all claims that consist of texts, numbers or truth values.
    pub(super) fn plain(&self) -> Vec<(String, String)> {
        let mut plain = Vec::new();
        for (name, value) in &self.all {
            let one = std::slice::from_ref(value);
            let values = value.as_array().map_or(one, Vec::as_slice);
            plain.extend(values.iter().filter_map(|value| {
                let text = match value {
                    Value::String(text) => text.clone(),
                    Value::Number(number) => number.to_string(),
                    Value::Bool(flag) => flag.to_string(),
                    _ => return None,
                };
                Some((name.clone(), text))
            }));
        }
        plain
    }

    fn check_time(&self, now: Timestamp) -> Result<(), StsError> {
        let seconds = |name: &str| match self.all.get(name).map(Value::as_f64) {
            None => Ok(None),
            // Negative numbers become 0, and too high ones the highest.
            Some(Some(number)) => Ok(Some(number as u64)),
            Some(None) => Err(invalid(format!("The claim {name} is not a number."))),
        };
        let end = seconds("exp")?;
        let end = end.ok_or_else(|| invalid("The web identity token lacks the claim exp."))?;
        if end <= now.seconds() {
            let message = "The web identity token has expired.";
            return Err(StsError::Refused(StsCode::ExpiredToken, message.to_owned()));
        }
        let begins = [seconds("nbf")?, seconds("iat")?];
        let latest = now.seconds() + SKEW_SECS;
        if begins.into_iter().flatten().any(|begin| begin > latest) {
            Err(invalid("The web identity token is not yet valid."))
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests;
