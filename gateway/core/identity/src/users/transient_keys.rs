//! The well-known keys of a development server. They exist only in memory, so that no other process inherits them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use crate::{Identities, User};

/// Access keys of root that are never stored. A stored key with the same name comes first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransientKeys {
    /// The secret of each access key.
    pub secrets: BTreeMap<String, String>,
    /// Whether all other access keys are accepted too. No signature of a transient key is checked then.
    pub accepts_any: bool,
}

impl TransientKeys {
    fn secret_of<'a>(&'a self, access_key: &'a str) -> Option<&'a str> {
        let known = self.secrets.get(access_key).map(String::as_str);
        known.or(self.accepts_any.then_some(access_key))
    }
}

impl Identities {
    /// Accepts these keys from now on.
    pub fn accept_transient_keys(&self, keys: TransientKeys) {
        self.transient_keys.get_or_init(|| keys);
    }

    pub(super) fn accepts_any_key(&self) -> bool {
        self.transient_keys
            .get()
            .is_some_and(|keys| keys.accepts_any)
    }

    /// Returns the user of a transient key that comes with a dummy session token, as tests for moto send it. Any other key
    /// gets `refusal`, the error of its token.
    #[boxed]
    pub(crate) async fn despite_token(
        &self,
        access_key: &str,
        refusal: S3Error,
    ) -> Result<Arc<User>, S3Error> {
        let keys = self.transient_keys.get();
        let is_transient = keys.is_some_and(|keys| keys.secret_of(access_key).is_some());
        if !is_transient || refusal.code() != Code::InvalidToken {
            return Err(refusal);
        }
        self.read_user(access_key).await?.ok_or(refusal)
    }

    /// Returns the row that a transient key would have.
    pub(super) async fn transient_user(
        &self,
        access_key: &str,
    ) -> Result<Option<wire::User>, S3Error> {
        let keys = self.transient_keys.get();
        let Some(secret_key) = keys.and_then(|keys| keys.secret_of(access_key)) else {
            return Ok(None);
        };
        let answer = self.metadata.users(wire::ListUsers { sealed: true }).await;
        let mut users = answer?.users.into_iter();
        Ok(users.find(|user| user.root).map(|root| wire::User {
            access_key: access_key.to_owned(),
            secret_key: secret_key.to_owned(),
            sealed_secret: Bytes::new(),
            // There is no row in which a use could be recorded.
            used_ms: self.clock.wall(),
            ..root
        }))
    }
}
