//! Counts refusals that repeat an earlier one, so that a client that is refused again and again does
//! not fill the disk.
//!
//! The first refusal has a line of its own. Those of the next minute share a second line, with their
//! number. Refusals of the same user are the same if operation, bucket and error are. Everything that
//! an unknown client of one address sends counts as the same for each error, because a scanner tries
//! many names. Sign-ins to the console are counted apart from other requests.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use super::event::{Event, Kind, SIGN_IN};
use crate::tuning;

/// What refusals have in common that are the same.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    client: Option<IpAddr>,
    access_key: Option<String>,
    operation: Option<String>,
    bucket: Option<String>,
    error: Option<&'static str>,
    job: Option<String>,
    subject: Option<String>,
}

impl Group {
    fn of(event: &Event) -> Self {
        let anonymous = Self {
            client: event.client.map(network),
            error: event.error,
            operation: event.operation.clone().filter(|name| name == SIGN_IN),
            subject: event.subject.clone(),
            ..Self::default()
        };
        if event.account.is_none() {
            return anonymous;
        }
        Self {
            access_key: event.access_key.clone(),
            operation: event.operation.clone(),
            bucket: event.bucket.clone(),
            job: event.job.clone(),
            ..anonymous
        }
    }
}

/// Returns the address, or the first 64 bits of an IPv6 address. A client can choose the others.
fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => {
            Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into()
        }
    }
}

#[derive(Debug)]
struct Repeated {
    since: Duration,
    count: u64,
}

/// The refusals of the last minute.
#[derive(Debug, Default)]
pub(super) struct Repeats(BTreeMap<Group, Repeated>);

impl Repeats {
    /// Returns whether a refusal is the first of its kind. Otherwise it is counted.
    pub(super) fn is_first(&mut self, event: &Event, now: Duration) -> bool {
        let mut group = Group::of(event);
        if self.0.len() >= tuning::AUDIT_GROUPS && !self.0.contains_key(&group) {
            // The rest is counted together. There are few errors.
            group = Group {
                error: event.error,
                ..Group::default()
            };
        }
        if let Some(repeated) = self.0.get_mut(&group) {
            repeated.count += event.weight();
            return false;
        }
        let first = Repeated {
            since: now,
            count: 0,
        };
        self.0.insert(group, first);
        true
    }

    /// Forgets the refusals after their minute. Returns the lines about those that were repeated.
    pub(super) fn end(&mut self, now: Duration, time: &str) -> Vec<Event> {
        let has_ended =
            |repeated: &Repeated| now.saturating_sub(repeated.since) >= tuning::AUDIT_REPEATS;
        let mut lines = Vec::new();
        self.0.retain(|group, repeated| {
            if !has_ended(repeated) {
                return true;
            }
            if repeated.count > 0 {
                let group = group.clone();
                lines.push(Event {
                    time: time.to_owned(),
                    client: group.client,
                    access_key: group.access_key,
                    operation: group.operation,
                    bucket: group.bucket,
                    error: group.error,
                    job: group.job,
                    subject: group.subject,
                    count: Some(repeated.count),
                    ..Event::new(Kind::Repeated)
                });
            }
            false
        });
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(client: &str, account: Option<&str>, bucket: &str) -> Event {
        Event {
            client: Some(client.parse().unwrap()),
            account: account.map(str::to_owned),
            bucket: Some(bucket.to_owned()),
            error: Some("AccessDenied"),
            ..Event::new(Kind::Refusal)
        }
    }

    #[test]
    fn a_scanner_gets_one_line_and_one_with_the_number_of_the_others() {
        let mut repeats = Repeats::default();
        let start = Duration::from_secs(100);
        assert!(repeats.is_first(&refusal("2001:db8::1", None, "a"), start));
        for number in 0..500 {
            let scanner = format!("2001:db8::{number}");
            let event = refusal(&scanner, None, &format!("bucket-{number}"));
            assert!(!repeats.is_first(&event, start));
        }
        assert!(repeats.is_first(&refusal("2001:db8:0:1::1", None, "a"), start));
        assert!(
            repeats
                .end(start + tuning::AUDIT_REPEATS / 2, "")
                .is_empty()
        );
        let lines = repeats.end(start + tuning::AUDIT_REPEATS, "now");
        assert_eq!(lines.len(), 1, "{lines:?}");
        let line = lines[0].to_line();
        let expected = r#"{"time":"now","event":"repeated","client":"2001:db8::","error":"AccessDenied","count":500}"#;
        assert_eq!(line.trim_end(), expected);
        assert!(repeats.is_first(&refusal("2001:db8::1", None, "a"), start));
    }

    #[test]
    fn refusals_of_a_user_differ_by_bucket() {
        let mut repeats = Repeats::default();
        for (bucket, is_first) in [("a", true), ("b", true), ("a", false)] {
            let event = refusal("203.0.113.7", Some("1"), bucket);
            assert_eq!(repeats.is_first(&event, Duration::ZERO), is_first);
        }
    }

    #[test]
    fn the_number_of_lines_is_limited() {
        let mut repeats = Repeats::default();
        let scanners =
            (0..20_000_u32).map(|number| std::net::Ipv4Addr::from_bits(number).to_string());
        let lines = scanners
            .filter(|scanner| repeats.is_first(&refusal(scanner, None, "a"), Duration::ZERO));
        assert_eq!(lines.count(), tuning::AUDIT_GROUPS + 1);
        let counted = repeats.end(Duration::MAX, "");
        assert_eq!(counted.len(), 1);
        let rest = 20_000 - tuning::AUDIT_GROUPS as u64 - 1;
        assert_eq!(counted[0].count, Some(rest));
    }
}
