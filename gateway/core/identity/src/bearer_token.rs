//! Bearer tokens. A signed request can ask for one, and later requests use it instead of a
//! signature.
//!
//! ```text
//!   token   = base64url, no padding, of  version u8 (1) | end u64, Unix seconds | access key | MAC 32
//!          or                           version u8 (2) | end u64 | scopes u8 | access key | MAC 32
//!   MAC     = HMAC-SHA-256 of all before it, under HMAC-SHA-256(secret, "cairn bearer token 1")
//! ```
//!
//! A token of version 1 has the scope `chunks` only. Such tokens keep this form, so that older gateways accept them.
//!
//! The server stores no tokens. A token ends at the time that it contains, and at most a second after its user is
//! removed or gets another secret key. The verifier also limits the remaining lifetime, because a user who knows the
//! secret key can create tokens without the server.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_boxed::boxed;
use cairn_digest::hmac_sha256;
use cairn_model::limits::{ACCESS_KEY_LEN, TOKEN_SECS_MAX};
use cairn_objects::{Code, S3Error, SecretKey, Timestamp};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::Identities;
use crate::users::User;

const FOR_CHUNKS: u8 = 1;
const WITH_SCOPES: u8 = 2;
const PURPOSE: &[u8] = b"cairn bearer token 1";
const MAC_LEN: usize = 32;
/// The maximum length of the text of a token.
const TEXT_LEN_MAX: usize = (1 + 8 + 1 + ACCESS_KEY_LEN.1 + MAC_LEN) * 4 / 3 + 1;

/// An API for which a token can be used. It never gives a permission that the user lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// The chunk API.
    Chunks = 1,
    /// The change log.
    Changes = 2,
    /// Jobs.
    Jobs = 4,
    /// Searches.
    Catalog = 8,
    /// Reading the state of the cluster and its usage.
    Status = 16,
}

/// The scopes of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scopes(u8);

impl Scopes {
    /// The scopes of a token for which none were requested.
    pub const DEFAULT: Self = Self(Scope::Chunks as u8);

    /// Checks that a scope is one of these.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub fn require(self, scope: Scope) -> Result<(), S3Error> {
        let message = match scope {
            _ if self.0 & scope as u8 != 0 => return Ok(()),
            Scope::Chunks => "The token lacks the scope chunks.",
            Scope::Changes => "The token lacks the scope changes.",
            Scope::Jobs => "The token lacks the scope jobs.",
            Scope::Catalog => "The token lacks the scope catalog.",
            Scope::Status => "The token lacks the scope status.",
        };
        Err(S3Error::because(Code::AccessDenied, message))
    }
}

impl FromIterator<Scope> for Scopes {
    fn from_iter<I: IntoIterator<Item = Scope>>(scopes: I) -> Self {
        Self(scopes.into_iter().fold(0, |bits, scope| bits | scope as u8))
    }
}

impl Identities {
    /// Issues a token for the user of this access key. Returns the token and its end, which is not after the expiry of
    /// the key.
    #[must_use]
    pub fn issue_token(
        &self,
        access_key: &str,
        user: &User,
        lifetime_secs: u64,
        scopes: Scopes,
    ) -> (String, Timestamp) {
        let lifetime = lifetime_secs.saturating_mul(1_000);
        let end = Timestamp::from_millis(self.clock.wall().saturating_add(lifetime));
        let end = user.expires.map_or(end, |expires| expires.min(end));
        let end = end.whole_second();
        (Token::issue(access_key, &user.secret, end, scopes), end)
    }

    /// Returns the user and the scopes of a token.
    ///
    /// # Errors
    /// `InvalidToken`, `ExpiredToken`; `ServiceUnavailable` if users cannot be read.
    #[boxed]
    pub async fn authenticate_token(&self, text: &str) -> Result<(Arc<User>, Scopes), S3Error> {
        let token = Token::parse(text).ok_or_else(|| S3Error::new(Code::InvalidToken))?;
        let now = Timestamp::from_millis(self.clock.wall());
        if let Some(user) = self.cached_user(token.access_key())
            && token.verify(Some(&user.secret), now).is_ok()
        {
            self.note_use(token.access_key(), &user);
            return Ok((user, token.scopes));
        }
        // The cached row may be outdated.
        let user = self.read_user(token.access_key()).await?;
        token.verify(user.as_ref().map(|user| &user.secret), now)?;
        let user = user.ok_or_else(|| S3Error::new(Code::InvalidToken))?;
        self.note_use(token.access_key(), &user);
        Ok((user, token.scopes))
    }
}

/// The parsed content of a token, which has not been verified yet.
#[derive(Clone, PartialEq, Eq)]
struct Token {
    access_key: String,
    end_secs: u64,
    scopes: Scopes,
    signed: Vec<u8>,
    mac: [u8; MAC_LEN],
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Token")
            .field("access_key", &self.access_key)
            .field("end_secs", &self.end_secs)
            .finish_non_exhaustive()
    }
}

impl Token {
    /// Creates a token for `access_key` that is valid until `end`, in whole seconds.
    fn issue(access_key: &str, secret: &SecretKey, end: Timestamp, scopes: Scopes) -> String {
        let mut bytes = signed_part(access_key, end.seconds(), scopes);
        let mac = mac(secret, &bytes);
        bytes.extend_from_slice(&mac);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Parses a token. Returns `None` for any other text.
    fn parse(text: &str) -> Option<Self> {
        if text.len() > TEXT_LEN_MAX {
            return None;
        }
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (signed, mac) = bytes.split_last_chunk::<MAC_LEN>()?;
        let (version, rest) = signed.split_first()?;
        let (end, rest) = rest.split_first_chunk::<8>()?;
        let (scopes, access_key) = match (*version, rest) {
            (FOR_CHUNKS, access_key) => (Scopes::DEFAULT, access_key),
            (WITH_SCOPES, [scopes, access_key @ ..]) => (Scopes(*scopes), access_key),
            _ => return None,
        };
        let access_key = std::str::from_utf8(access_key).ok()?;
        let (shortest, longest) = ACCESS_KEY_LEN;
        let sound = (shortest..=longest).contains(&access_key.len());
        sound.then(|| Self {
            access_key: access_key.to_owned(),
            end_secs: u64::from_be_bytes(*end),
            scopes,
            signed: signed.to_vec(),
            mac: *mac,
        })
    }

    /// Returns the access key. Its secret verifies the token.
    fn access_key(&self) -> &str {
        &self.access_key
    }

    /// Verifies the token. `secret` is `None` if the access key does not exist. The error is then
    /// the same as for a wrong MAC.
    ///
    /// # Errors
    /// `ExpiredToken` for a token that was valid, and otherwise `InvalidToken`.
    fn verify(&self, secret: Option<&SecretKey>, now: Timestamp) -> Result<(), S3Error> {
        let invalid = || S3Error::new(Code::InvalidToken);
        let expected = mac(secret.ok_or_else(invalid)?, &self.signed);
        if !bool::from(expected.ct_eq(&self.mac)) {
            return Err(invalid());
        }
        let now = now.seconds();
        if self.end_secs <= now {
            return Err(S3Error::new(Code::ExpiredToken));
        }
        if self.end_secs - now > TOKEN_SECS_MAX {
            return Err(invalid());
        }
        Ok(())
    }
}

/// Computes the MAC under a key that is derived for bearer tokens. A MAC that was created for another purpose is not
/// valid.
fn mac(secret: &SecretKey, message: &[u8]) -> [u8; MAC_LEN] {
    let key = Zeroizing::new(hmac_sha256(secret.as_bytes(), PURPOSE));
    hmac_sha256(key.as_slice(), message)
}

fn signed_part(access_key: &str, end_secs: u64, scopes: Scopes) -> Vec<u8> {
    let listed = (scopes != Scopes::DEFAULT).then_some(scopes.0);
    let mut bytes = vec![listed.map_or(FOR_CHUNKS, |_| WITH_SCOPES)];
    bytes.extend_from_slice(&end_secs.to_be_bytes());
    bytes.extend(listed);
    bytes.extend_from_slice(access_key.as_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const NOW: Timestamp = Timestamp::from_millis(1_795_000_000_000);

    fn secret() -> SecretKey {
        SecretKey::new("correct-horse")
    }

    fn after(secs: u64) -> Timestamp {
        Timestamp::from_millis(NOW.millis() + secs * 1_000)
    }

    fn issue(access_key: &str, end: Timestamp) -> String {
        Token::issue(access_key, &secret(), end, Scopes::DEFAULT)
    }

    fn code(token: &Token, secret: Option<&SecretKey>, now: Timestamp) -> Option<Code> {
        token.verify(secret, now).err().map(|error| error.code())
    }

    proptest! {
        #[test]
        fn a_token_comes_back_and_is_good_until_its_end(key in "[!-~]{3,128}", life in 1..=TOKEN_SECS_MAX) {
            let token = Token::parse(&issue(&key, after(life))).unwrap();
            prop_assert_eq!(token.access_key(), &key);
            prop_assert_eq!(code(&token, Some(&secret()), NOW), None);
            prop_assert_eq!(code(&token, Some(&secret()), after(life - 1)), None);
            prop_assert_eq!(code(&token, Some(&secret()), after(life)), Some(Code::ExpiredToken));
        }

        #[test]
        fn a_changed_token_is_no_token(key in "[a-z]{3,20}", at: usize, flip in 1_u8..=255) {
            let text = issue(&key, after(60));
            let mut bytes = URL_SAFE_NO_PAD.decode(&text).unwrap();
            let at = at % bytes.len();
            bytes[at] ^= flip;
            if let Some(token) = Token::parse(&URL_SAFE_NO_PAD.encode(&bytes)) {
                prop_assert_eq!(code(&token, Some(&secret()), NOW), Some(Code::InvalidToken));
            }
        }

        #[test]
        fn nonsense_is_no_token(text in "[A-Za-z0-9_=+/.-]{0,300}") {
            if let Some(token) = Token::parse(&text) {
                prop_assert_eq!(code(&token, Some(&secret()), NOW), Some(Code::InvalidToken));
            }
        }
    }

    #[test]
    fn a_token_for_chunks_keeps_the_form_that_older_gateways_read() {
        let bytes = URL_SAFE_NO_PAD.decode(issue("alice", after(60))).unwrap();
        let signed = [&[1][..], &after(60).seconds().to_be_bytes(), b"alice"].concat();
        assert_eq!(bytes, [&signed[..], &mac(&secret(), &signed)].concat());
    }

    #[test]
    fn the_holder_of_a_token_cannot_add_a_scope() {
        let scopes = [Scope::Changes].into_iter().collect();
        let text = Token::issue(&"k".repeat(128), &secret(), after(60), scopes);
        let token = Token::parse(&text).unwrap();
        assert_eq!(code(&token, Some(&secret()), NOW), None);
        let has = |scope| token.scopes.require(scope).is_ok();
        assert_eq!(
            [Scope::Chunks, Scope::Changes, Scope::Jobs].map(has),
            [false, true, false]
        );
        let mut bytes = URL_SAFE_NO_PAD.decode(text).unwrap();
        bytes[9] |= Scope::Jobs as u8;
        let widened = Token::parse(&URL_SAFE_NO_PAD.encode(bytes)).unwrap();
        assert_eq!(
            code(&widened, Some(&secret()), NOW),
            Some(Code::InvalidToken)
        );
    }

    #[test]
    fn a_token_is_its_users_alone() {
        let token = Token::parse(&issue("alice", after(60))).unwrap();
        let other = SecretKey::new("another-horse");
        assert_eq!(code(&token, Some(&other), NOW), Some(Code::InvalidToken));
        assert_eq!(code(&token, None, NOW), Some(Code::InvalidToken));
    }

    #[test]
    fn a_life_beyond_the_bound_is_refused() {
        let far = issue("alice", after(TOKEN_SECS_MAX + 1));
        let far = Token::parse(&far).unwrap();
        assert_eq!(code(&far, Some(&secret()), NOW), Some(Code::InvalidToken));
        assert_eq!(code(&far, Some(&secret()), after(1)), None);
    }

    #[test]
    fn other_versions_lengths_and_writings_are_refused() {
        let text = issue("alice", after(60));
        let bytes = URL_SAFE_NO_PAD.decode(&text).unwrap();
        let mut newer = bytes.clone();
        newer[0] = 3;
        assert_eq!(Token::parse(&URL_SAFE_NO_PAD.encode(newer)), None);
        assert_eq!(Token::parse(&URL_SAFE_NO_PAD.encode(&bytes[..42])), None);
        let long = issue(&"k".repeat(129), after(60));
        assert_eq!(Token::parse(&long), None);
        let longest = issue(&"k".repeat(128), after(60));
        assert!(Token::parse(&longest).is_some());
        assert_eq!(Token::parse(&format!("{text}=")), None);
        assert_eq!(Token::parse(&format!(" {text}")), None);
        assert_eq!(Token::parse(""), None);
    }

    #[test]
    fn nothing_of_a_token_is_shown() {
        let token = Token::parse(&issue("alice", after(60))).unwrap();
        assert!(!format!("{token:?}").contains("mac"));
    }
}
