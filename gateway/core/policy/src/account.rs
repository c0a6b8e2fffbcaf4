//! The number of an account.

use std::fmt;

/// The number of an account, which policies and ARNs write with 12 digits. Accounts from Ceph keep their
/// longer numbers, such as `RGW33567154695143645`, so that their policies stay valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Account(u64);

const DIGITS: usize = 12;
/// The first number that has more than 12 digits. The numbers from Ceph are stored from here on.
const FIRST_LONG: u64 = 10_u64.pow(DIGITS as u32);
/// What the numbers from Ceph begin with.
const LONG_PREFIX: &str = "RGW";
const LONG_DIGITS: usize = 17;

fn digits(text: &str, count: usize) -> Option<u64> {
    let is_number = text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().ok()).flatten()
}

impl Account {
    /// Creates an account number. Returns `None` if it has more than 12 digits.
    #[must_use]
    pub fn new(number: u64) -> Option<Self> {
        (number < FIRST_LONG).then_some(Self(number))
    }

    /// Parses exactly 12 digits, or a number from Ceph.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        digits(text, DIGITS)
            .map(Self)
            .or_else(|| Self::from_ceph(text))
    }

    /// Parses a number from Ceph: `RGW` and 17 digits.
    #[must_use]
    pub fn from_ceph(text: &str) -> Option<Self> {
        let number = digits(text.strip_prefix(LONG_PREFIX)?, LONG_DIGITS)?;
        Some(Self(number + FIRST_LONG))
    }

    /// Returns whether the account has a number from Ceph.
    #[must_use]
    pub fn is_from_ceph(self) -> bool {
        self.0 >= FIRST_LONG
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.checked_sub(FIRST_LONG) {
            Some(long) => write!(f, "{LONG_PREFIX}{long:017}"),
            None => write!(f, "{:012}", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_has_12_digits() {
        let account = Account::parse("000000000042").unwrap();
        assert_eq!(account.to_string(), "000000000042");
        assert_eq!(Account::new(42), Some(account));
        assert!(!account.is_from_ceph());
        assert_eq!(Account::new(1_000_000_000_000), None);
        for wrong in ["", "42", "0000000000042", "+00000000042", "00000000004x"] {
            assert_eq!(Account::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn numbers_from_ceph_stay_as_they_are() {
        for text in ["RGW00000000000000042", "RGW99999999999999999"] {
            let account = Account::parse(text).unwrap();
            assert_eq!(account.to_string(), text);
            assert_eq!(Account::from_ceph(text), Some(account));
            assert!(account.is_from_ceph());
        }
        assert_ne!(Account::parse("RGW00000000000000042"), Account::new(42));
        for wrong in [
            "000000000042",
            "RGW",
            "RGW0000000000000042",
            "rgw00000000000000042",
        ] {
            assert_eq!(Account::from_ceph(wrong), None, "{wrong}");
        }
    }
}
