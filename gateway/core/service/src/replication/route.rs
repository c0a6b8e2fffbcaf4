//! Tells replication where a change has been, so that the change is never sent back there.
//!
//! Each request of replication carries a *route*: the tokens of the buckets that have passed the change on. The destination
//! stores the route with the change. A bucket with rules shows the fingerprint of its token, and a sender leaves out the changes
//! whose route has that token.
//!
//! Any client can send a route, so a route must not be a way to avoid replication. A token is therefore a secret, which cannot be
//! derived from its fingerprint. A route without the destination's token changes nothing.

use cairn_boxed::boxed;
use cairn_data::origin;
use cairn_digest::{Sha256, hmac_sha256};
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits::TARGET_ARN_LEN_MAX;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;

use crate::Service;

/// The request header with a route. Stores refuse unknown headers that begin with `x-amz-` or `x-cairn-`, but ignore this name.
pub const ROUTE_HEADER: &str = "cairn-replica-route";
/// The header of a `GetBucketVersioning` response with the fingerprint of the bucket's token.
pub const FINGERPRINT_HEADER: &str = "cairn-route-fingerprint";

/// A route is stored in the field `replica_of`. No target name and no ARN has this prefix.
const PREFIX: &str = "route:";
const TOKEN_LEN: usize = 32;
/// The tokens that fit into the stored field.
const TOKENS_MAX: usize = (TARGET_ARN_LEN_MAX - PREFIX.len()) / (TOKEN_LEN + 1);

/// The secret by which a bucket appears in routes.
#[derive(Clone, Debug, Default)]
pub struct RouteToken(String);

impl RouteToken {
    /// Returns the public name of the token.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.0)
    }

    /// Returns the route with which the bucket sends a change that has arrived from `origin`.
    #[must_use]
    pub fn extend(&self, origin: Option<&str>) -> String {
        let mut all: Vec<&str> = origin.into_iter().flat_map(tokens).collect();
        all.push(&self.0);
        all.drain(..all.len().saturating_sub(TOKENS_MAX));
        format!("{PREFIX}{}", all.join(","))
    }
}

fn fingerprint(token: &str) -> String {
    hex::encode(Sha256::of(token))
}

fn tokens(origin: &str) -> impl Iterator<Item = &str> {
    let list = origin.strip_prefix(PREFIX);
    list.into_iter().flat_map(|list| list.split(','))
}

/// Returns whether the stored origin of a change is a route, and not the name from a marked access key.
#[must_use]
pub fn is_route(origin: &str) -> bool {
    origin.starts_with(PREFIX)
}

/// Returns whether a route has passed the bucket with this fingerprint.
#[must_use]
pub fn has_passed(route: &str, bucket_fingerprint: &str) -> bool {
    tokens(route).any(|token| fingerprint(token) == bucket_fingerprint)
}

impl Service {
    /// Returns the token of a bucket.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn route_token(&self, bucket: &wire::Bucket) -> Result<RouteToken, S3Error> {
        // Stored routes must stay recognisable after a rotation.
        let master_key = self.identities.known_master_key().await?.first();
        // Two stores can have the same master key, and the same bucket names and IDs.
        let purpose = format!("cairn route token 1 {} {}", bucket.id, bucket.created_ms);
        let mut token = hex::encode(hmac_sha256(master_key.as_bytes(), purpose.as_bytes()));
        token.truncate(TOKEN_LEN);
        Ok(RouteToken(token))
    }

    /// Makes the changes of the current request carry the route from its header. Any other text is ignored.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn note_route(&self, header: &str) -> Result<(), S3Error> {
        // An older gateway would take a route for the name from a marked key, and would not pass the version on.
        if is_route(header)
            && header.len() <= TARGET_ARN_LEN_MAX
            && self.path.views.has_level(LEVEL_OF_SAFE_DEFAULTS).await?
        {
            origin::note_route(header);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(number: usize) -> RouteToken {
        RouteToken(format!("{number:032x}"))
    }

    #[test]
    fn a_long_route_keeps_its_latest_tokens_and_fits_into_its_field() {
        let mut route = token(0).extend(Some("a-target"));
        for number in 1..=TOKENS_MAX {
            assert!(has_passed(&route, &token(0).fingerprint()));
            route = token(number).extend(Some(&route));
        }
        assert!(route.len() <= TARGET_ARN_LEN_MAX);
        assert!(!has_passed(&route, &token(0).fingerprint()));
        assert!(has_passed(&route, &token(1).fingerprint()));
    }
}
