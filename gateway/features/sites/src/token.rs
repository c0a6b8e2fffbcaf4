//! The tokens with which sites join. The site that has made one [registers](crate::unused_tokens) it, but stores no secret.
//!
//! ```text
//!   secret   end in ms u64 | 16 random bytes | HMAC-SHA-256(seed of the site, "cairn site token 1" | both)
//! ```

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use cairn_digest::hmac_sha256;
use cairn_model::{limits, typed};
use cairn_wire::sites::Token;
use prost::Message as _;
use subtle::ConstantTimeEq as _;

const PREFIX: &str = "cairn-site-1.";

/// What identifies a token.
pub(crate) type TokenId = [u8; 16];

pub(crate) fn secret(seed: &[u8; 32], end_ms: u64, id: &TokenId) -> Bytes {
    let fields = [end_ms.to_be_bytes().as_slice(), id].concat();
    let mac = hmac_sha256(seed, &[b"cairn site token 1", fields.as_slice()].concat());
    [fields.as_slice(), &mac].concat().into()
}

/// Returns the ID of a token that this site has made, or why it is not valid.
pub(crate) fn check(seed: &[u8; 32], given: &[u8], now_ms: u64) -> Result<TokenId, &'static str> {
    let fields = given
        .split_first_chunk()
        .and_then(|(end, rest)| Some((u64::from_be_bytes(*end), *rest.first_chunk()?)));
    match fields.filter(|(end_ms, id)| secret(seed, *end_ms, id).ct_eq(given).into()) {
        None => Err("the token is not one of this site"),
        Some((end_ms, _)) if end_ms <= now_ms => Err("the token has expired"),
        Some((_, id)) => Ok(id),
    }
}

pub(crate) fn to_text(token: &Token) -> String {
    format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(token.encode_to_vec()))
}

/// Reads a token. A terminal or an email can have broken it into lines.
pub(crate) fn parse(text: &str) -> Option<Token> {
    let text: String = typed::unquoted(text).split_whitespace().collect();
    let token = Token::decode(
        URL_SAFE_NO_PAD
            .decode(text.strip_prefix(PREFIX)?)
            .ok()?
            .as_slice(),
    )
    .ok()?;
    let is_bounded = token.addresses.len() <= limits::SITE_ADDRESSES_MAX;
    (is_bounded && token.public_key.len() == 32 && token.secret.len() == 56).then_some(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_valid_only_unchanged_at_its_site_and_before_its_end() {
        let given = secret(&[1; 32], 100, &[7; 16]);
        assert_eq!(check(&[1; 32], &given, 99), Ok([7; 16]));
        assert_eq!(check(&[1; 32], &given, 100), Err("the token has expired"));
        assert!(check(&[2; 32], &given, 99).is_err());
        for at in 0..given.len() {
            let mut changed = given.to_vec();
            changed[at] ^= 1;
            assert!(
                check(&[1; 32], &changed, 0).is_err() && check(&[1; 32], &given[..at], 0).is_err()
            );
        }
    }

    #[test]
    fn a_token_survives_line_breaks_but_not_the_loss_of_its_end() {
        let token = Token {
            public_key: vec![1; 32].into(),
            addresses: vec!["a:1".to_owned()],
            secret: secret(&[1; 32], 1, &[7; 16]),
        };
        let text = to_text(&token);
        assert_eq!(
            parse(&format!(
                "\u{feff} {}\r\n  {}\r\n",
                &text[..40],
                &text[40..]
            )),
            Some(token)
        );
        assert!((0..text.len()).all(|length| parse(&text[..length]).is_none()));
    }
}
