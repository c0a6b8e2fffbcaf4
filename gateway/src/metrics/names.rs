//! Decides whether a client sees names in the metrics: those of buckets and accounts, paths and addresses.
//!
//! `/metrics` needs no credentials, and proxies often make it public. The names are therefore only in
//! answers to requests with the token of the operator, and to those that a program on the same machine sends itself.

use std::collections::BTreeMap;
use std::net::IpAddr;

use axum::http::Version;
use axum::http::header::{AUTHORIZATION, FORWARDED, HOST, VIA};
use axum::http::request::Parts;
use cairn_digest::Sha256;
use cairn_remote::Secret;
use cairn_requests::Client;
use cairn_telemetry::prometheus::Redaction;

/// The labels with the names of accounts and buckets.
const OF_TENANTS: [&str; 2] = ["account", "bucket"];
/// The fewest characters of a token.
const TOKEN_LEN_MIN: usize = 16;
/// Headers that only proxies send.
const OF_PROXIES: [&str; 5] = [
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
    "x-real-ip",
    "x-envoy-external-address",
];

/// The token with which a monitoring system reads all metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricsToken(Secret);

impl MetricsToken {
    /// Reads a token.
    ///
    /// # Errors
    /// A token that is too short, or that no header can contain.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.len() < TOKEN_LEN_MIN || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!(
                "a token has {TOKEN_LEN_MIN} or more characters of ASCII and no blanks"
            ));
        }
        Ok(Self(Secret::new(text)))
    }

    fn fits(&self, sent: &[u8]) -> bool {
        // Digests have the same length, so that the time of the comparison tells nothing.
        let digest = |text: &[u8]| Sha256::of(text);
        digest(self.0.as_str().as_bytes()) == digest(sent)
    }
}

/// The metrics as an anonymous client sees them. Series with paths or addresses stay, because alerts depend on them.
#[derive(Debug, Default)]
pub(crate) struct WithoutNames {
    /// The numbers that stand for values without an ID. A value has the same number in all metrics of one response.
    numbers: BTreeMap<String, usize>,
}

impl Redaction for WithoutNames {
    fn omits(&self, labels: &[&str]) -> bool {
        labels.iter().any(|label| OF_TENANTS.contains(label))
    }

    fn mask(&mut self, metric: &str, labels: &[&str], values: &mut [String]) {
        let value_of = |wanted: &str| {
            let position = labels.iter().position(|label| *label == wanted)?;
            values.get(position).cloned()
        };
        let (node, disk) = (value_of("node"), value_of("disk"));
        for (label, value) in labels.iter().zip(values) {
            let id = match *label {
                "address" => node.clone(),
                "directory" => disk.clone(),
                "part" => None,
                // The target of a backup is a path or a URL, whereas that of a notification has a name.
                "target" if metric.starts_with("cairn_backup_") => None,
                _ => continue,
            };
            *value = id.unwrap_or_else(|| {
                let next = self.numbers.len() + 1;
                let number = self.numbers.entry(value.clone()).or_insert(next);
                format!("hidden-{number}")
            });
        }
    }
}

/// Returns whether a request may see the names, or `None` if it has a wrong token.
pub(crate) fn are_shown(request: &Parts, token: Option<&MetricsToken>) -> Option<bool> {
    let sent = request.headers.get(AUTHORIZATION);
    let sent = sent.and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    match (token, sent) {
        (Some(token), Some(sent)) => token.fits(sent).then_some(true),
        _ => Some(is_direct(request)),
    }
}

/// Returns whether a program on the same machine has sent the request itself. Proxies add headers, pass the host of the
/// client on, or speak HTTP/1.0, as nginx does by default.
fn is_direct(request: &Parts) -> bool {
    let headers = &request.headers;
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.or_else(|| request.uri.authority().map(|host| host.as_str()));
    let client = Client::of(&request.extensions).address;
    client.is_some_and(|address| address.to_canonical().is_loopback())
        && request.version >= Version::HTTP_11
        && host.is_some_and(is_loopback)
        && !headers.contains_key(FORWARDED)
        && !headers.contains_key(VIA)
        && !OF_PROXIES.iter().any(|name| headers.contains_key(*name))
}

fn is_loopback(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let name = name.trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost")
        || name
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    fn request(from: &str, host: &str, header: (&str, &str)) -> Parts {
        let request = Request::get("/metrics").header(HOST, host);
        let request = request.header(header.0, header.1).extension(Client {
            address: Some(from.parse().unwrap()),
            ..Client::default()
        });
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn names_are_for_direct_requests_of_the_same_machine() {
        let none = ("accept", "*/*");
        let shown = |from, host, header| are_shown(&request(from, host, header), None);
        for host in ["127.0.0.1:9000", "localhost", "[::1]:9000", "[::1]"] {
            assert_eq!(shown("127.0.0.1", host, none), Some(true), "{host}");
        }
        assert_eq!(shown("::1", "localhost:9000", none), Some(true));
        assert_eq!(shown("10.0.0.7", "127.0.0.1:9000", none), Some(false));
        assert_eq!(shown("127.0.0.1", "s3.example", none), Some(false));
        for header in ["X-Forwarded-For", "Forwarded", "Via", "X-Real-IP"] {
            let forwarded = shown("127.0.0.1", "127.0.0.1:9000", (header, "for=10.0.0.7"));
            assert_eq!(forwarded, Some(false), "{header}");
        }
        let mut old = request("127.0.0.1", "127.0.0.1:9000", none);
        old.version = Version::HTTP_10;
        assert_eq!(are_shown(&old, None), Some(false));
    }

    #[test]
    fn paths_and_addresses_are_replaced_and_the_series_stay_distinct() {
        let mut redaction = WithoutNames::default();
        let mut mask = |metric: &str, labels: &str, values: &str| {
            let labels: Vec<_> = labels.split(' ').collect();
            let mut values: Vec<_> = values.split(' ').map(str::to_owned).collect();
            redaction.mask(metric, &labels, &mut values);
            values.join(" ")
        };
        let (disk, fault) = ("node disk directory address", "node address kind part");
        for (metric, labels, values, expected) in [
            (
                "cairn_disk_info",
                disk,
                "n1 d1 /srv/1 m1:9100",
                "n1 d1 d1 n1",
            ),
            ("cairn_backup_failed", "target", "/backup", "hidden-1"),
            (
                "cairn_fault",
                fault,
                "n1 m1:9100 link m2:9100",
                "n1 n1 link hidden-2",
            ),
            (
                "cairn_fault",
                fault,
                "n1 m1:9100 link m3:9100",
                "n1 n1 link hidden-3",
            ),
            ("cairn_backup_age_seconds", "target", "/backup", "hidden-1"),
            ("cairn_notification_lag_seconds", "target", "hook", "hook"),
        ] {
            assert_eq!(mask(metric, labels, values), expected);
        }
        assert!(redaction.omits(&["bucket"]) && !redaction.omits(&["node"]));
    }

    #[test]
    fn a_token_shows_names_everywhere_and_a_wrong_one_is_refused() {
        let token = MetricsToken::parse("0123456789abcdef").unwrap();
        let shown = |sent: &str| {
            let request = request("10.0.0.7", "s3.example", ("authorization", sent));
            are_shown(&request, Some(&token))
        };
        assert_eq!(shown("Bearer 0123456789abcdef"), Some(true));
        assert_eq!(shown("Bearer 0123456789abcdeg"), None);
        assert_eq!(shown("Basic eA=="), Some(false));
        for bad in ["", "short", "0123456789 abcdef"] {
            assert!(MetricsToken::parse(bad).is_err(), "{bad}");
        }
    }
}
