//! The encryption of secret access keys.
//!
//! ```text
//!   0x01 | nonce 12 | ciphertext | tag 16        associated data: access key length u32, access key, account id
//! ```

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use cairn_wire::metadata::User;
use cairn_world::Entropy;
use zeroize::{Zeroize as _, Zeroizing};

use crate::MasterKey;

/// The version of the encrypted form.
const VERSION: u8 = 1;

/// An encrypted secret key cannot be read with this master key, or belongs to another access key or account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an encrypted secret key cannot be read with this master key")]
pub struct CannotOpen;

/// Replaces the secret key of a user with its encrypted form. The result is decrypted once for comparison, because a
/// secret key that cannot be read again would lock its user out for good.
///
/// # Errors
/// The library refuses to encrypt, which it does only for texts of many GiB, or the comparison fails.
pub fn seal_user(
    master: &MasterKey,
    user: &mut User,
    entropy: &dyn Entropy,
) -> Result<(), CannotOpen> {
    let mut nonce = [0; NONCE_LEN];
    entropy.fill(&mut nonce);
    let secret = Zeroizing::new(std::mem::take(&mut user.secret_key));
    let mut sealed = secret.as_bytes().to_vec();
    let bound = Aad::from(associated(&user.access_key, &user.id));
    let tag = cipher(&master.of_secrets())?
        .seal_in_place_separate_tag(Nonce::assume_unique_for_key(nonce), bound, &mut sealed)
        .map_err(|_| CannotOpen)?;
    let parts = [&[VERSION][..], &nonce, &sealed, tag.as_ref()];
    user.sealed_secret = parts.concat().into();
    let mut opened = user.clone();
    open_user(master, &mut opened)?;
    if Zeroizing::new(opened.secret_key) == secret {
        Ok(())
    } else {
        Err(CannotOpen)
    }
}

/// Replaces the encrypted secret key of a user with the secret key. A user with a secret key in clear text stays as it
/// is.
///
/// # Errors
/// See [`CannotOpen`].
pub fn open_user(master: &MasterKey, user: &mut User) -> Result<(), CannotOpen> {
    let sealed = std::mem::take(&mut user.sealed_secret);
    if sealed.is_empty() {
        return Ok(());
    }
    let (version, rest) = sealed.split_first().ok_or(CannotOpen)?;
    let (nonce, body) = rest.split_first_chunk::<NONCE_LEN>().ok_or(CannotOpen)?;
    if *version != VERSION {
        return Err(CannotOpen);
    }
    let bound = associated(&user.access_key, &user.id);
    let open = |key: MasterKey| {
        let mut body = Zeroizing::new(body.to_vec());
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let cipher = cipher(&key.of_secrets()).ok()?;
        let length = cipher
            .open_in_place(nonce, Aad::from(&bound), &mut body)
            .ok()?
            .len();
        body.truncate(length);
        Some(body)
    };
    let opened = master.ring().find_map(open).ok_or(CannotOpen)?;
    let secret = std::str::from_utf8(&opened).map_err(|_| CannotOpen)?;
    user.secret_key.zeroize();
    user.secret_key.push_str(secret);
    Ok(())
}

pub(crate) fn cipher(key: &[u8; 32]) -> Result<LessSafeKey, CannotOpen> {
    let key = UnboundKey::new(&AES_256_GCM, key);
    key.map(LessSafeKey::new).map_err(|_| CannotOpen)
}

/// What an encrypted secret belongs to. The length keeps the two texts apart.
fn associated(access_key: &str, account: &str) -> Vec<u8> {
    let length = u32::try_from(access_key.len()).unwrap_or(u32::MAX);
    [
        &length.to_be_bytes()[..],
        access_key.as_bytes(),
        account.as_bytes(),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::sim::SimEntropy;
    use proptest::prelude::*;

    fn user(secret: &str) -> User {
        User {
            id: "alice".to_owned(),
            access_key: "alice-key".to_owned(),
            secret_key: secret.to_owned(),
            ..User::default()
        }
    }

    fn sealed(secret: &str) -> (MasterKey, User) {
        let entropy = SimEntropy::new(5);
        let master = MasterKey::generate(&entropy);
        let mut user = user(secret);
        seal_user(&master, &mut user, &entropy).unwrap();
        (master, user)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn a_sealed_secret_can_be_opened(secret in "\\PC{0,64}") {
            let (master, mut stored) = sealed(&secret);
            prop_assert!(stored.secret_key.is_empty());
            open_user(&master, &mut stored).unwrap();
            prop_assert_eq!(stored, user(&secret));
        }
    }

    #[test]
    fn a_sealed_secret_shows_nothing_and_differs_each_time() {
        let secret = "a secret of some length";
        let entropy = SimEntropy::new(5);
        let master = MasterKey::generate(&entropy);
        let seal = || {
            let mut user = user(secret);
            seal_user(&master, &mut user, &entropy).unwrap();
            user.sealed_secret
        };
        let (one, other) = (seal(), seal());
        assert_ne!(one, other);
        assert_eq!(one.len(), 1 + NONCE_LEN + secret.len() + 16);
        let contains = |part: &[u8]| one.windows(part.len()).any(|at| at == part);
        assert!(!contains(&secret.as_bytes()[..8]));
    }

    #[test]
    fn a_secret_opens_only_where_it_belongs_and_undamaged() {
        let (master, stored) = sealed("12345678");
        let refused = |change: &dyn Fn(&mut User)| {
            let mut user = stored.clone();
            change(&mut user);
            open_user(&master, &mut user) == Err(CannotOpen) && user.secret_key.is_empty()
        };
        assert!(refused(&|user| user.id = "bob".to_owned()));
        assert!(refused(&|user| user.access_key = "bobs-key".to_owned()));
        for at in 0..stored.sealed_secret.len() {
            let damaged = |user: &mut User| {
                let mut bytes = user.sealed_secret.to_vec();
                bytes[at] ^= 1;
                user.sealed_secret = bytes.into();
            };
            assert!(refused(&damaged), "byte {at}");
            let cut = |user: &mut User| user.sealed_secret = user.sealed_secret.slice(..at);
            assert!(at == 0 || refused(&cut), "{at} bytes");
        }
        let other = MasterKey::generate(&SimEntropy::new(6));
        assert_eq!(open_user(&other, &mut stored.clone()), Err(CannotOpen));
    }

    #[test]
    fn a_secret_in_clear_text_stays() {
        let (master, _) = sealed("");
        let mut plain = user("12345678");
        open_user(&master, &mut plain).unwrap();
        assert_eq!(plain, user("12345678"));
    }
}
