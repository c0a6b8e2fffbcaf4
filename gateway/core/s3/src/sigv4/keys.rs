//! Secret keys, signing keys and the cache of signing keys.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;

use cairn_digest::{HmacPads, hmac_pads, hmac_sha256 as mac, hmac_with_pads};
pub use cairn_objects::SecretKey;
use cairn_world::lock;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use super::{Scope, TERMINATOR};

/// The maximum number of cached signing keys. There is one per access key, day, region and service.
const CACHED_KEYS_MAX: usize = 1_024;

/// A signing key, which is derived from a secret key, a date, a region and a service.
#[derive(Clone)]
pub(super) struct SigningKey {
    pads: Zeroizing<HmacPads>,
    accepts_any_signature: bool,
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey(..)")
    }
}

impl SigningKey {
    /// Derives the key in the four steps of Signature Version 4.
    pub(super) fn derive(secret: &SecretKey, scope: Scope<'_>) -> Self {
        let seed = Zeroizing::new([b"AWS4", secret.as_bytes()].concat());
        let mut key = Zeroizing::new(mac(&seed, scope.date.as_bytes()));
        for step in [scope.region, scope.service, TERMINATOR] {
            key = Zeroizing::new(mac(key.as_slice(), step.as_bytes()));
        }
        Self {
            pads: Zeroizing::new(hmac_pads(key.as_slice())),
            accepts_any_signature: secret.accepts_any_signature(),
        }
    }

    /// Returns whether `signature`, in lower-case hexadecimal, is the MAC of `message`.
    pub(super) fn accepts(&self, message: &[u8], signature: &str) -> bool {
        let expected = hex_of(&hmac_with_pads(&self.pads, message));
        is_same_secret(&expected, signature.as_bytes()) || self.accepts_any_signature
    }

    /// Returns the MAC of `message` in lower-case hexadecimal.
    pub(super) fn sign(&self, message: &[u8]) -> String {
        hex::encode(hmac_with_pads(&self.pads, message))
    }
}

/// Returns a digest in lower-case hexadecimal, without a branch or a table that depends on it.
pub(super) fn hex_of(digest: &[u8; 32]) -> [u8; 64] {
    let digit = |half: u8| b'0' + half + u8::from(half > 9) * (b'a' - b'0' - 10);
    let mut digits = [0; 64];
    for (pair, byte) in digits.as_chunks_mut().0.iter_mut().zip(digest) {
        *pair = [digit(byte >> 4), digit(byte & 15)];
    }
    digits
}

/// Compares in constant time. `subtle` makes calls for each element, so the elements are words instead of bytes.
fn is_same_secret(one: &[u8], other: &[u8]) -> bool {
    if one.len() != other.len() {
        return false;
    }
    let (words, rest) = one.as_chunks::<8>();
    let (other_words, other_rest) = other.as_chunks::<8>();
    let mut same = rest.ct_eq(other_rest);
    for (word, other) in words.iter().zip(other_words) {
        same &= u64::from_ne_bytes(*word).ct_eq(&u64::from_ne_bytes(*other));
    }
    same.into()
}

/// The signing keys of verified requests. A key is only added after its signature matched, so only
/// the owner of a secret key can fill the cache, and only with dates close to the current one.
#[derive(Default)]
pub(super) struct KeyCache {
    /// The keys by scope and access key. Older dates are sorted first and removed first.
    keys: Mutex<BTreeMap<String, Cached>>,
}

struct Cached {
    /// The secret key from which the signing key was derived. If the user has another secret key
    /// now, the cached key is not used.
    secret: SecretKey,
    key: SigningKey,
}

impl KeyCache {
    pub(super) fn get(
        &self,
        access_key: &str,
        secret: &SecretKey,
        scope: Scope<'_>,
    ) -> Option<SigningKey> {
        let name = cache_key(access_key, scope);
        let keys = lock(&self.keys);
        let cached = keys.get(&name)?;
        let is_same = is_same_secret(cached.secret.as_bytes(), secret.as_bytes())
            && cached.key.accepts_any_signature == secret.accepts_any_signature();
        is_same.then(|| cached.key.clone())
    }

    pub(super) fn put(
        &self,
        access_key: &str,
        secret: &SecretKey,
        scope: Scope<'_>,
        key: &SigningKey,
    ) {
        let mut keys = lock(&self.keys);
        let cached = Cached {
            secret: secret.clone(),
            key: key.clone(),
        };
        keys.insert(cache_key(access_key, scope), cached);
        while keys.len() > CACHED_KEYS_MAX {
            keys.pop_first();
        }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.keys.lock().unwrap().len()
    }
}

impl fmt::Debug for KeyCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyCache(..)")
    }
}

/// The access key comes last, because only it can contain slashes.
fn cache_key(access_key: &str, scope: Scope<'_>) -> String {
    [scope.date, scope.region, scope.service, access_key].join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCOPE: Scope<'static> = Scope {
        date: "20130524",
        region: "us-east-1",
        service: "s3",
    };

    #[test]
    fn a_changed_secret_does_not_live_on_in_the_cache() {
        let (cache, old, new) = (
            KeyCache::default(),
            SecretKey::new("old"),
            SecretKey::new("new"),
        );
        let key = SigningKey::derive(&old, SCOPE);
        cache.put("akid", &old, SCOPE, &key);
        assert!(cache.get("akid", &old, SCOPE).is_some());
        assert!(cache.get("akid", &new, SCOPE).is_none());
        assert!(cache.get("other", &old, SCOPE).is_none());
    }

    #[test]
    fn the_cache_is_bounded_and_forgets_the_oldest_day() {
        let (cache, secret) = (KeyCache::default(), SecretKey::new("secret"));
        let key = SigningKey::derive(&secret, SCOPE);
        cache.put("first", &secret, SCOPE, &key);
        let today = Scope {
            date: "20130525",
            ..SCOPE
        };
        for n in 0..CACHED_KEYS_MAX {
            cache.put(&format!("akid{n}"), &secret, today, &key);
        }
        assert_eq!(cache.len(), CACHED_KEYS_MAX);
        assert!(cache.get("first", &secret, SCOPE).is_none());
        assert!(cache.get("akid0", &secret, today).is_some());
    }

    #[test]
    fn debug_shows_no_secret() {
        let secret = SecretKey::new("hunter2");
        let key = SigningKey::derive(&secret, SCOPE);
        let shown = format!("{secret:?} {key:?} {:?}", KeyCache::default());
        assert_eq!(shown, "SecretKey(..) SigningKey(..) KeyCache(..)");
    }

    #[test]
    fn derivation_is_the_official_one() {
        let secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
        let at = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1_369_353_600);
        let official = aws_sigv4::sign::v4::generate_signing_key(secret, at, "us-east-1", "s3");
        let ours = SigningKey::derive(&SecretKey::new(secret), SCOPE);
        assert_eq!(*ours.pads, hmac_pads(official.as_ref()));
    }

    #[test]
    fn secrets_differ_by_any_byte_and_by_their_length() {
        let secret = [7; 21];
        assert!(is_same_secret(&secret, &secret));
        for at in 0..secret.len() {
            let mut other = secret;
            other[at] ^= 1;
            assert!(!is_same_secret(&secret, &other), "{at}");
            assert!(!is_same_secret(&secret, &secret[..at]), "{at}");
        }
    }
}
