//! Ranges of IP addresses.

use std::net::IpAddr;

use ipnet::IpNet;

/// A range of addresses: those that begin with the same bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressRange(IpNet);

impl AddressRange {
    /// Parses an address or a range in CIDR notation.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        // The parser of `IpNet` refuses forms that stored policies can have, such as `/024`, and accepts `010.0.0.0/8`.
        let range = match text.split_once('/') {
            Some((_, bits)) if bits.starts_with('+') => return None,
            Some((start, bits)) => IpNet::new(start.parse().ok()?, bits.parse().ok()?).ok()?,
            None => text.parse::<IpAddr>().ok()?.into(),
        };
        Some(Self(range))
    }

    /// Returns whether the range contains an address. An IPv4 address may be written as IPv6.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }

    /// The range in CIDR notation, without the bits of a host.
    pub(super) fn network(self) -> String {
        self.0.trunc().to_string()
    }

    /// Whether the range is so broad that AWS considers it public.
    pub(crate) fn is_public(&self) -> bool {
        self.0.prefix_len() < if self.0.addr().is_ipv4() { 8 } else { 32 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_contains_the_addresses_with_its_first_bits() {
        for (range, address, expected) in [
            ("203.0.113.0/24", "203.0.113.255", true),
            ("203.0.113.0/24", "203.0.114.0", false),
            ("203.0.113.7/24", "203.0.113.1", true),
            ("203.0.113.7", "203.0.113.7", true),
            ("203.0.113.7", "203.0.113.6", false),
            ("203.0.113.0/024", "203.0.113.1", true),
            ("0.0.0.0/0", "255.255.255.255", true),
            ("0.0.0.0/0", "2001:db8::1", false),
            ("203.0.113.0/24", "::ffff:203.0.113.9", true),
            ("2001:db8::/32", "2001:db8:1::", true),
            ("2001:db8::/32", "2001:db9::", false),
            ("::/0", "2001:db9::", true),
        ] {
            let range = AddressRange::parse(range).unwrap();
            assert_eq!(
                range.contains(address.parse().unwrap()),
                expected,
                "{range:?} {address}"
            );
        }
        for wrong in [
            "",
            "203.0.113",
            "203.0.113.0/33",
            "::/129",
            "010.0.0.0/8",
            "203.0.113.0/",
            "203.0.113.0/+8",
        ] {
            assert_eq!(AddressRange::parse(wrong), None, "{wrong}");
        }
    }
}
