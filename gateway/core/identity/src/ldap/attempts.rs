//! Limits the failed sign-ins at one gateway, so that nobody can guess passwords through it.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use cairn_digest::Sha256;
use cairn_world::token_bucket::{TokenBucket, TokenRate};

use super::dn::Dn;

/// How much time can be saved for failures. It allows five failures of a user in a row, and 61 of a client.
const BURST: Duration = Duration::from_secs(240);
/// The seconds that a failure costs a user.
const USER_COST: u64 = 60;
/// The seconds that a failure costs a client, which can be the proxy of many users.
const CLIENT_COST: u64 = 4;
/// The maximum number of suspects that are remembered.
const SUSPECTS_MAX: usize = 16_384;

/// What failures are counted for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Suspect {
    /// The address of a client.
    Client(IpAddr),
    /// The digest of a login name. Unknown names count too, so that the limit does not reveal which names exist.
    Name([u8; 32]),
    /// An entry, which many spellings of a name can find.
    Entry(Dn),
}

impl Suspect {
    pub(super) fn client(address: IpAddr) -> Self {
        Self::Client(match address.to_canonical() {
            // One machine can use all addresses of its network.
            IpAddr::V6(v6) => Ipv6Addr::from_bits((v6.to_bits() >> 64) << 64).into(),
            v4 @ IpAddr::V4(_) => v4,
        })
    }

    pub(super) fn name(name: &str) -> Self {
        Self::Name(Sha256::of(name.to_lowercase()))
    }
}

/// The recent failures. Their times are ahead by [`BURST`], so that a new process allows a whole burst too.
#[derive(Debug, Default)]
pub(super) struct FailedAttempts(BTreeMap<Suspect, TokenBucket>);

impl FailedAttempts {
    /// Returns how long the next attempt has to wait.
    pub(super) fn wait(&self, suspects: &[Suspect], now: Duration) -> Duration {
        let buckets = suspects.iter().filter_map(|suspect| self.0.get(suspect));
        let waits = buckets.map(|bucket| bucket.wait(now + BURST));
        waits.max().unwrap_or_default()
    }

    pub(super) fn count(&mut self, suspects: &[Suspect], now: Duration) {
        if self.0.len() >= SUSPECTS_MAX {
            self.make_room(now);
        }
        let rate = TokenRate {
            per_second: 1,
            gateways: 1,
            burst: BURST,
        };
        for suspect in suspects {
            let cost = match suspect {
                Suspect::Client(_) => CLIENT_COST,
                Suspect::Name(_) | Suspect::Entry(_) => USER_COST,
            };
            let bucket = self.0.entry(suspect.clone()).or_default();
            bucket.take(cost, now + BURST, rate);
        }
    }

    /// Entries are forgotten last, because invented names must not end the protection of a real user.
    fn make_room(&mut self, now: Duration) {
        self.0.retain(|_, bucket| !bucket.wait(now).is_zero());
        while self.0.len() > SUSPECTS_MAX / 2 {
            self.0.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_has_five_attempts_and_then_one_per_minute() {
        let anna = [Suspect::name("Anna")];
        let mut failed = FailedAttempts::default();
        for _ in 0..5 {
            assert!(failed.wait(&anna, Duration::ZERO).is_zero());
            failed.count(&anna, Duration::ZERO);
        }
        let minute = Duration::from_secs(60);
        assert_eq!(
            failed.wait(&[Suspect::name("anna")], Duration::ZERO),
            minute
        );
        assert!(failed.wait(&anna, minute).is_zero());
        failed.count(&anna, minute);
        assert_eq!(failed.wait(&anna, minute), minute);
        assert!(failed.wait(&[Suspect::name("bert")], minute).is_zero());
    }

    #[test]
    fn invented_names_neither_fill_the_memory_nor_free_a_user() {
        let anna = [Suspect::Entry(Dn::parse("uid=anna").unwrap())];
        let mut failed = FailedAttempts::default();
        for _ in 0..5 {
            failed.count(&anna, Duration::ZERO);
        }
        for number in 0..2 * SUSPECTS_MAX {
            failed.count(&[Suspect::name(&number.to_string())], Duration::ZERO);
        }
        assert!(failed.0.len() <= SUSPECTS_MAX);
        assert!(!failed.wait(&anna, Duration::ZERO).is_zero());
    }

    #[test]
    fn the_addresses_of_one_ipv6_network_count_together() {
        let client = |text: &str| Suspect::client(text.parse().unwrap());
        assert_eq!(client("2001:db8::1"), client("2001:db8::2"));
        assert_eq!(client("::ffff:192.0.2.1"), client("192.0.2.1"));
        assert_ne!(client("::ffff:192.0.2.1"), client("::ffff:192.0.2.2"));
    }
}
