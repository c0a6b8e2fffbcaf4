//! HMAC (RFC 2104) with SHA-256.

use crate::Sha256;
use crate::chain::BLOCK;

/// The states of SHA-256 after the inner and the outer pad of a key. They are as secret as the key.
pub type HmacPads = [[u32; 8]; 2];

/// The message authentication code of a message. The key can have any length.
#[must_use]
pub fn hmac_sha256(key: &[u8], message: &[u8]) -> [u8; 32] {
    hmac_with_pads(&hmac_pads(key), message)
}

/// Prepares a key for many messages, which saves two blocks for each of them.
#[must_use]
pub fn hmac_pads(key: &[u8]) -> HmacPads {
    let hashed;
    let key = if key.len() > BLOCK {
        hashed = Sha256::of(key);
        &hashed
    } else {
        key
    };
    let padded = |pad: u8| {
        let mut block = [pad; BLOCK];
        for (byte, key) in block.iter_mut().zip(key) {
            *byte ^= key;
        }
        let mut chain = Sha256::new();
        chain.update(block);
        chain.state
    };
    [padded(0x36), padded(0x5c)]
}

/// The message authentication code of a message under a prepared key.
#[must_use]
pub fn hmac_with_pads([inner, outer]: &HmacPads, message: &[u8]) -> [u8; 32] {
    let digest = |state: &[u32; 8], bytes: &[u8]| {
        let mut chain = Sha256::new();
        chain.state = *state;
        chain.length = BLOCK as u64;
        chain.update(bytes);
        chain.finish()
    };
    digest(outer, &digest(inner, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test cases 1, 2, 3, 6 and 7 of RFC 4231.
    #[test]
    fn the_test_cases_of_the_rfc_hold() {
        let long = "Test Using Larger Than Block-Size Key - Hash Key First";
        let longer = "This is a test using a larger than block-size key and a larger than block-size data. \
                      The key needs to be hashed before being used by the HMAC algorithm.";
        for (key, message, mac) in [
            (
                vec![0x0b; 20],
                b"Hi There".as_slice(),
                "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7",
            ),
            (
                b"Jefe".to_vec(),
                b"what do ya want for nothing?",
                "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
            ),
            (
                vec![0xaa; 20],
                &[0xdd; 50],
                "773ea91e36800e46854db8ebd09181a72959098b3ef8c122d9635514ced565fe",
            ),
            (
                vec![0xaa; 131],
                long.as_bytes(),
                "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54",
            ),
            (
                vec![0xaa; 131],
                longer.as_bytes(),
                "9b09ffa71b942fcb27635fbcd5b0e944bfdc63644f0713938a7f51535c3a35e2",
            ),
        ] {
            assert_eq!(hex::encode(hmac_sha256(&key, message)), mac);
        }
    }
}
