//! The names of the join tokens of clusters and sites.

/// The prefix of the documents of unused site tokens. A token without its document is not valid.
pub const SITE_TOKENS: &str = "site-tokens/";

/// Returns the ID that operators see, from the digest of a cluster's token or the random part of a site token.
#[must_use]
pub fn token_id(bytes: &[u8]) -> String {
    let first = bytes.first_chunk().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(first))
}

/// Returns the name of the document of the site token with this random part.
#[must_use]
pub fn site_token_document(random: &[u8]) -> String {
    format!("{SITE_TOKENS}{}", token_id(random))
}
