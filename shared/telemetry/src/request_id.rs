//! Ids of requests.

use std::fmt;
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};

/// The id of a request: 16 random bytes, written as 32 lower-case hexadecimal digits in logs,
/// between processes and to clients.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId([u8; 16]);

/// The text is not a valid request id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a request id has 32 hexadecimal digits")]
pub struct RequestIdError;

impl RequestId {
    /// Creates an id from random bytes.
    #[must_use]
    pub const fn new(random: [u8; 16]) -> Self {
        Self(random)
    }

    /// The first half in the form that S3 uses in `x-amz-request-id`: 16 upper-case hexadecimal
    /// digits.
    #[must_use]
    pub fn short(&self) -> String {
        self.short_digits().into_iter().map(char::from).collect()
    }

    /// The bytes of [`RequestId::short`].
    #[must_use]
    pub fn short_digits(&self) -> [u8; 16] {
        self.first_digits(b'A')
    }

    /// The bytes of the whole text.
    #[must_use]
    pub fn digits(&self) -> [u8; 32] {
        self.first_digits(b'a')
    }

    /// Returns the first hexadecimal digits, with `ten` as the first letter. Every response has both forms, so
    /// they bypass the formatting machinery.
    fn first_digits<const N: usize>(&self, ten: u8) -> [u8; N] {
        let digit = |half: u8| half + if half < 10 { b'0' } else { ten - 10 };
        let mut digits = [0; N];
        for (pair, byte) in digits.as_chunks_mut().0.iter_mut().zip(self.0) {
            *pair = [digit(byte >> 4), digit(byte & 15)];
        }
        digits
    }

    /// Returns the bytes.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0
    }
}

/// Generates many ids from a single random value. Each random value costs a system call, and the
/// ids are no secrets. No id is repeated, and ids of different processes are unlikely to collide.
#[derive(Debug)]
pub struct RequestIds {
    first: u64,
    rest: [u8; 8],
    given: AtomicU64,
}

impl RequestIds {
    /// The step is odd, so all 2^64 ids are different. It is large, so that consecutive ids look
    /// different.
    const STEP: u64 = 0x9E37_79B9_7F4A_7C15;

    /// Creates a generator from random bytes.
    #[must_use]
    pub const fn new(random: [u8; 16]) -> Self {
        let [a, b, c, d, e, f, g, h, rest @ ..] = random;
        Self {
            first: u64::from_be_bytes([a, b, c, d, e, f, g, h]),
            rest,
            given: AtomicU64::new(0),
        }
    }

    /// Returns a new id.
    pub fn draw(&self) -> RequestId {
        let steps = self.given.fetch_add(1, Ordering::Relaxed);
        let place = self.first.wrapping_add(steps.wrapping_mul(Self::STEP));
        let [a, b, c, d, e, f, g, h] = place.to_be_bytes();
        let [i, j, k, l, m, n, o, p] = self.rest;
        RequestId([a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p])
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = self.digits();
        f.write_str(std::str::from_utf8(&digits).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RequestId({self})")
    }
}

impl FromStr for RequestId {
    type Err = RequestIdError;

    fn from_str(text: &str) -> Result<Self, RequestIdError> {
        let mut bytes = [0; 16];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| RequestIdError)?;
        Ok(Self(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn leading_zeros_are_shown() {
        let mut bytes = [0; 16];
        bytes[7] = 0xAB;
        bytes[15] = 0x0C;
        let id = RequestId::new(bytes);
        assert_eq!(id.to_string(), "00000000000000ab000000000000000c");
        assert_eq!(id.short(), "00000000000000AB");
    }

    #[test]
    fn an_id_has_32_hex_digits() {
        let ok = "0123456789abcdef0123456789ABCDEF";
        assert!(ok.parse::<RequestId>().is_ok());
        for bad in [
            "",
            &ok[1..],
            &format!("{ok}0"),
            &format!("+{}", &ok[1..]),
            &"g".repeat(32),
        ] {
            assert_eq!(bad.parse::<RequestId>(), Err(RequestIdError), "{bad:?}");
        }
        assert!("ä".repeat(16).parse::<RequestId>().is_err());
    }

    #[test]
    fn ids_of_one_draw_differ_in_what_clients_see() {
        let ids = RequestIds::new([7; 16]);
        let shown: std::collections::BTreeSet<String> =
            (0..1_000).map(|_| ids.draw().short()).collect();
        assert_eq!(shown.len(), 1_000);
        assert_ne!(ids.draw(), RequestIds::new([8; 16]).draw());
    }

    proptest! {
        #[test]
        fn shown_and_read_again_it_is_the_same(bytes in any::<[u8; 16]>()) {
            let id = RequestId::new(bytes);
            prop_assert_eq!(id.to_string().parse(), Ok(id));
            prop_assert_eq!(id.to_bytes(), bytes);
            prop_assert!(id.to_string().to_uppercase().starts_with(&id.short()));
        }
    }
}
