//! Finds the client of a request that a trusted proxy has passed on.
//!
//! ```text
//!   client ──> proxy A ──> proxy B ──> gateway        X-Forwarded-For: (whatever the client sent), client, A
//!                                                     searched from the end, past the trusted A
//! ```
//!
//! Proxies add their entry at the end of these headers, and everything before the entry of the first
//! trusted proxy can be invented by the client. `Forwarded` counts only without `X-Forwarded-For`:
//! most proxies set the latter and pass on a `Forwarded` header of the client as it is.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use cairn_policy::AddressRange;
use cairn_requests::Client;
use http::HeaderMap;
use http::header::FORWARDED;

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_PROTO: &str = "x-forwarded-proto";

/// What one proxy says about its own client. A value that it does not state, or that is malformed,
/// is `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Hop {
    address: Option<IpAddr>,
    is_secure: Option<bool>,
}

/// Returns the client of a request that came from `peer`.
pub(super) fn client(peer: Client, trusted: &[AddressRange], headers: &HeaderMap) -> Client {
    let is_trusted = |address: IpAddr| trusted.iter().any(|range| range.contains(address));
    if !peer.address.is_some_and(is_trusted) {
        return peer;
    }
    let is_proxy = |hop: &Hop| hop.address.is_some_and(is_trusted);
    let hop = if headers.contains_key(FORWARDED_FOR) || headers.contains_key(FORWARDED_PROTO) {
        let hops = values(headers, FORWARDED_FOR).map(|text| Hop {
            address: address(text),
            is_secure: None,
        });
        let found = hops.rev().find(|hop| !is_proxy(hop)).unwrap_or_default();
        let scheme = values(headers, FORWARDED_PROTO).next_back();
        Hop {
            is_secure: scheme.and_then(is_https),
            ..found
        }
    } else {
        let hops = headers.get_all(FORWARDED).into_iter();
        let hops = hops.flat_map(|value| elements(&String::from_utf8_lossy(value.as_bytes())));
        let hops: Vec<Hop> = hops.collect();
        let found = hops.into_iter().rev().find(|hop| !is_proxy(hop));
        found.unwrap_or_default()
    };
    let is_named = hop != Hop::default();
    Client {
        address: hop.address.or(peer.address),
        is_secure: hop.is_secure.unwrap_or(peer.is_secure),
        tls_version: peer.tls_version.filter(|_| !is_named),
        cipher: peer.cipher.filter(|_| !is_named),
    }
}

/// Returns the values of a list that may be spread over several headers.
fn values<'h>(
    headers: &'h HeaderMap,
    name: &'static str,
) -> impl DoubleEndedIterator<Item = &'h str> {
    let all = headers.get_all(name).into_iter();
    let pieces = all.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    // A client can send bytes that are not text. They must not hide what the proxies have appended.
    pieces.map(|piece| std::str::from_utf8(piece).unwrap_or_default())
}

/// Parses the elements of a `Forwarded` header (RFC 7239).
fn elements(text: &str) -> Vec<Hop> {
    split(text, ',').into_iter().map(element).collect()
}

fn element(text: &str) -> Hop {
    let mut hop = Hop::default();
    for pair in split(text, ';') {
        let Some((name, value)) = pair.split_once('=') else {
            continue;
        };
        let value = value.trim();
        let quoted = value
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'));
        let value = quoted.unwrap_or(value);
        match name.trim().to_ascii_lowercase().as_str() {
            "for" => hop.address = address(value),
            "proto" => hop.is_secure = is_https(value),
            _ => {}
        }
    }
    hop
}

/// Splits a text at a separator that is not in quotes. A client can leave a quote open, which must not
/// hide what the proxies have appended, so quotes then have no meaning.
fn split(text: &str, separator: char) -> Vec<&str> {
    let is_balanced = text.matches('"').count().is_multiple_of(2);
    let mut is_quoted = false;
    let is_end = |letter: char| {
        is_quoted ^= is_balanced && letter == '"';
        letter == separator && !is_quoted
    };
    text.split(is_end).collect()
}

/// Parses an address, which may have a port. An IPv6 address may be in brackets.
fn address(text: &str) -> Option<IpAddr> {
    let text = text.trim();
    let with_port = || text.parse::<SocketAddr>().ok().map(|address| address.ip());
    let in_brackets = || {
        let inside = text.strip_prefix('[')?.strip_suffix(']')?;
        inside.parse::<Ipv6Addr>().ok().map(IpAddr::from)
    };
    let plain = text.parse().ok();
    let address = plain.or_else(with_port).or_else(in_brackets)?;
    Some(address.to_canonical())
}

/// Returns whether a scheme is secure, or `None` for anything that is not a scheme of HTTP.
fn is_https(scheme: &str) -> Option<bool> {
    match scheme.trim().to_ascii_lowercase().as_str() {
        "https" => Some(true),
        "http" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: &str = "10.0.0.1";

    /// Returns the address of the client and whether its connection is secure.
    fn seen(peer: &str, headers: &[(&'static str, &str)]) -> (String, bool) {
        let trusted =
            ["10.0.0.0/24", "2001:db8::/64"].map(|text| AddressRange::parse(text).unwrap());
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, value.parse().unwrap());
        }
        let peer = Client {
            address: Some(peer.parse().unwrap()),
            ..Client::default()
        };
        let client = client(peer, &trusted, &map);
        (client.address.unwrap().to_string(), client.is_secure)
    }

    fn address_of(headers: &[(&'static str, &str)]) -> String {
        seen(PROXY, headers).0
    }

    #[test]
    fn only_a_trusted_proxy_names_the_client() {
        let headers = [
            ("x-forwarded-for", "203.0.113.7"),
            ("x-forwarded-proto", "https"),
        ];
        let client = ("203.0.113.7".to_owned(), true);
        assert_eq!(seen(PROXY, &headers), client);
        assert_eq!(seen("2001:db8::5", &headers), client);
        let stranger = ("198.51.100.1".to_owned(), false);
        assert_eq!(seen("198.51.100.1", &headers), stranger);
        let forwarded = [("forwarded", "for=203.0.113.7;proto=https")];
        assert_eq!(seen(PROXY, &forwarded), client);
        assert_eq!(seen("198.51.100.1", &forwarded), stranger);
        assert_eq!(seen(PROXY, &[]), (PROXY.to_owned(), false));
    }

    #[test]
    fn the_last_address_that_is_not_a_proxy_counts() {
        for (list, expected) in [
            ("192.0.2.66, 203.0.113.7", "203.0.113.7"),
            ("192.0.2.66, 203.0.113.7, 10.0.0.9,10.0.0.8", "203.0.113.7"),
            ("garbage, 203.0.113.7:51234", "203.0.113.7"),
            ("[2001:db8:1::7]:51234", "2001:db8:1::7"),
            ("[2001:db8:1::7]", "2001:db8:1::7"),
            ("::ffff:203.0.113.7", "203.0.113.7"),
            ("10.0.0.9", PROXY),
            ("203.0.113.7, unknown", PROXY),
            ("203.0.113.7, garbage, 10.0.0.9", PROXY),
            ("203.0.113.7,", PROXY),
            ("", PROXY),
        ] {
            assert_eq!(address_of(&[("x-forwarded-for", list)]), expected, "{list}");
        }
        let lines = [
            ("x-forwarded-for", "192.0.2.66"),
            ("x-forwarded-for", "203.0.113.7"),
        ];
        assert_eq!(address_of(&lines), "203.0.113.7");
    }

    #[test]
    fn forwarded_is_parsed_with_its_quotes() {
        for (list, expected, is_secure) in [
            (
                "for=192.0.2.66, For=\"[2001:db8:1::7]:4711\";Proto=HTTPS;by=10.0.0.1",
                "2001:db8:1::7",
                true,
            ),
            (
                "for=203.0.113.7;host=\"a,b;for=1\";proto=https, for=10.0.0.9;proto=http",
                "203.0.113.7",
                true,
            ),
            ("for=_hidden;proto=https", PROXY, true),
            ("for=\"203.0.113.7", PROXY, false),
            ("proto=ftp", PROXY, false),
        ] {
            let (address, secure) = seen(PROXY, &[("forwarded", list)]);
            assert_eq!((address.as_str(), secure), (expected, is_secure), "{list}");
        }
    }

    #[test]
    fn a_client_cannot_hide_what_a_proxy_appends() {
        let trusted = [AddressRange::parse(PROXY).unwrap()];
        let peer = Client {
            address: Some(PROXY.parse().unwrap()),
            ..Client::default()
        };
        for (name, value) in [
            ("x-forwarded-for", b"\xff, 203.0.113.7".as_slice()),
            ("forwarded", b"for=\xff, for=203.0.113.7".as_slice()),
            (
                "forwarded",
                b"for=192.0.2.66;x=\", for=203.0.113.7".as_slice(),
            ),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(name, http::HeaderValue::from_bytes(value).unwrap());
            let found = client(peer, &trusted, &headers).address.unwrap();
            assert_eq!(found.to_string(), "203.0.113.7", "{name}");
        }
    }

    #[test]
    fn a_forwarded_header_of_the_client_does_not_replace_that_of_the_proxy() {
        let both = [
            ("forwarded", "for=192.0.2.66;proto=https"),
            ("x-forwarded-for", "203.0.113.7"),
        ];
        assert_eq!(seen(PROXY, &both), ("203.0.113.7".to_owned(), false));
        let schemes = [("x-forwarded-proto", "https, http")];
        assert_eq!(seen(PROXY, &schemes), (PROXY.to_owned(), false));
    }

    #[test]
    fn the_version_of_tls_is_known_only_for_a_direct_client() {
        let peer = Client {
            address: Some(PROXY.parse().unwrap()),
            is_secure: true,
            tls_version: Some("1.3"),
            cipher: Some("TLS_AES_128_GCM_SHA256"),
        };
        let trusted = [AddressRange::parse(PROXY).unwrap()];
        let mut headers = HeaderMap::new();
        assert_eq!(client(peer, &trusted, &headers), peer);
        headers.insert("x-forwarded-for", "203.0.113.7".parse().unwrap());
        let proxied = client(peer, &trusted, &headers);
        assert_eq!((proxied.is_secure, proxied.tls_version), (true, None));
    }
}
