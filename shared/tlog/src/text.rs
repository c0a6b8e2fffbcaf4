//! What the text formats have in common. Each value has exactly one text.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_model::limits::PROOF_HASHES_MAX;

use crate::tree::Hash;
use crate::{Invalid, invalid, require};

pub(crate) fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub(crate) fn decode(text: &str, what: &str) -> Result<Vec<u8>, Invalid> {
    let decoded = STANDARD.decode(text);
    decoded.or_else(|_| invalid(format!("{what} is not base64")))
}

/// Returns a hash as checkpoints and proofs contain it.
#[must_use]
pub fn encode_hash(hash: &Hash) -> String {
    encode(hash)
}

/// Reads the text of a hash.
///
/// # Errors
/// The text is not the base64 of 32 bytes.
pub fn decode_hash(text: &str) -> Result<Hash, Invalid> {
    let hash = decode(text, "a hash")?.try_into();
    hash.or_else(|_| invalid("a hash does not have 32 bytes"))
}

/// Reads a decimal number without a sign and without leading zeros. Other implementations use signed 64-bit numbers.
pub(crate) fn number(text: &str, what: &str) -> Result<u64, Invalid> {
    match text.parse::<i64>() {
        Ok(number @ 0..) if number.to_string() == text => Ok(number.cast_unsigned()),
        _ => invalid(format!("{what} is not a decimal number")),
    }
}

/// Reads the lines of a proof.
pub(crate) fn proof<'t>(lines: impl Iterator<Item = &'t str>) -> Result<Vec<Hash>, Invalid> {
    let hashes = lines.take(PROOF_HASHES_MAX + 1).map(decode_hash);
    let hashes: Vec<Hash> = hashes.collect::<Result<_, _>>()?;
    require(hashes.len() <= PROOF_HASHES_MAX, "the proof is too long")?;
    Ok(hashes)
}

/// Returns the lines of a proof.
pub(crate) fn proof_lines(proof: &[Hash]) -> String {
    proof.iter().map(|hash| encode(hash) + "\n").collect()
}

/// Refuses a text that is too long, before it is parsed.
pub(crate) fn check_length(text: &str, longest: usize, what: &str) -> Result<(), Invalid> {
    if text.len() <= longest {
        Ok(())
    } else {
        invalid(format!("{what} is longer than {longest} bytes"))
    }
}
