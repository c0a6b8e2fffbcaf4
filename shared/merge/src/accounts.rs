//! The numbers of accounts.

use cairn_digest::Sha256;

/// Returns the number of a new account. It follows from the id, so two sites that create the account give it the same one.
#[must_use]
pub fn account_number(id: &str) -> u64 {
    let mut hash = Sha256::new();
    hash.update(id.as_bytes());
    let [a, b, c, d, e, f, g, h, ..]: [u8; 32] = hash.finish();
    cairn_model::account_number(u64::from_be_bytes([a, b, c, d, e, f, g, h]))
}
