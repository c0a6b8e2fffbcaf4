//! The secrets with which a job signs its requests to another store.

use std::fmt;

use cairn_model::limits::SESSION_TOKEN_LEN_MAX;
use cairn_objects::{Code, S3Error};
use zeroize::Zeroizing;

const SEPARATOR: char = '\0';

/// A secret key, and optionally a session token and an access key. They are encrypted as one text with separators, so a
/// secret key alone has the form that every release can read.
#[derive(Clone, PartialEq, Eq)]
pub struct ForeignKeys(pub(super) Zeroizing<String>);

impl ForeignKeys {
    /// Checks submitted secrets. An empty token means "not set".
    ///
    /// # Errors
    /// `InvalidArgument`, which repeats neither secret.
    pub fn new(secret_key: &str, session_token: Option<&str>) -> Result<Self, S3Error> {
        let invalid = |why: String| Err(S3Error::because(Code::InvalidArgument, why));
        if secret_key.contains(SEPARATOR) {
            return invalid("a secret key cannot contain a zero byte".to_owned());
        }
        let Some(token) = session_token.filter(|token| !token.is_empty()) else {
            return Ok(Self(secret_key.to_owned().into()));
        };
        if token.len() > SESSION_TOKEN_LEN_MAX || !token.bytes().all(|one| one.is_ascii_graphic()) {
            return invalid(format!(
                "a session token has at most {SESSION_TOKEN_LEN_MAX} ASCII characters, without spaces or line breaks"
            ));
        }
        Ok(Self(format!("{secret_key}{SEPARATOR}{token}").into()))
    }

    /// Adds an access key, for a job whose unchangeable specification names an earlier access key.
    pub fn with_access_key(&self, access_key: &str) -> Self {
        let (secret_key, token) = (self.secret_key(), self.session_token().unwrap_or_default());
        Self(format!("{secret_key}{SEPARATOR}{token}{SEPARATOR}{access_key}").into())
    }

    fn field(&self, index: usize) -> Option<&str> {
        let field = self.0.splitn(3, SEPARATOR).nth(index);
        field.filter(|field| !field.is_empty())
    }

    /// Returns the secret key.
    pub fn secret_key(&self) -> &str {
        self.field(0).unwrap_or_default()
    }

    /// Returns the session token of temporary credentials.
    pub fn session_token(&self) -> Option<&str> {
        self.field(1)
    }

    /// Returns what [`ForeignKeys::with_access_key`] has added.
    pub fn access_key(&self) -> Option<&str> {
        self.field(2)
    }
}

impl fmt::Debug for ForeignKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ForeignKeys(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_key_without_a_token_keeps_the_form_of_earlier_releases() {
        for token in [None, Some("")] {
            let keys = ForeignKeys::new("secret", token).unwrap();
            assert_eq!((keys.0.as_str(), keys.session_token()), ("secret", None));
        }
    }

    #[test]
    fn the_fields_stay_apart_and_hidden() {
        for token in [None, Some("the-token")] {
            let keys = ForeignKeys::new("the-secret", token).unwrap();
            let keys = keys.with_access_key("AK");
            assert_eq!(
                (keys.secret_key(), keys.session_token(), keys.access_key()),
                ("the-secret", token, Some("AK"))
            );
            assert!(!format!("{keys:?}").contains("the-"));
        }
    }

    #[test]
    fn a_token_has_to_fit_into_a_header() {
        let longest = "t".repeat(SESSION_TOKEN_LEN_MAX);
        assert!(ForeignKeys::new("secret", Some(&longest)).is_ok());
        for token in [&format!("{longest}t"), "a\nb", "a\0b", "é"] {
            assert!(ForeignKeys::new("secret", Some(token)).is_err());
        }
        assert!(ForeignKeys::new("a\0b", None).is_err());
    }
}
