//! The well-known keys of a development server. They exist only in memory, so that no other process inherits them.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_data::error;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;

use crate::Identities;

impl Identities {
    /// Accepts these access keys with their secrets for root, unless a stored key has the same name.
    pub fn accept_transient_keys(&self, keys: BTreeMap<String, String>) {
        self.transient_keys.get_or_init(|| keys);
    }

    /// Returns the row that a transient key would have.
    pub(super) async fn transient_user(
        &self,
        access_key: &str,
    ) -> Result<Option<wire::User>, S3Error> {
        let keys = self.transient_keys.get();
        let Some(secret_key) = keys.and_then(|keys| keys.get(access_key)) else {
            return Ok(None);
        };
        let answer = self.metadata.users(wire::ListUsers { sealed: true }).await;
        let mut users = answer.map_err(error::of_query)?.users.into_iter();
        Ok(users.find(|user| user.root).map(|root| wire::User {
            access_key: access_key.to_owned(),
            secret_key: secret_key.clone(),
            sealed_secret: Bytes::new(),
            // There is no row in which a use could be recorded.
            used_ms: self.clock.wall(),
            ..root
        }))
    }
}
