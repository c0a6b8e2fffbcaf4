//! The variable `no_proxy`, as the server and the command line read it.

use std::net::Ipv6Addr;

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// The servers that are called without a proxy.
#[derive(Clone, Debug, Default)]
pub struct ProxyExceptions(Vec<String>);

impl ProxyExceptions {
    /// Reads a comma-separated list of hosts, domains, addresses and networks. A host or a domain can have a port, a
    /// domain can begin with `*`, and an entry that ends with `*` covers all hosts that begin like it.
    #[must_use]
    pub fn parse(list: &str) -> Self {
        let entries = list
            .split(',')
            .map(|entry| entry.trim().to_ascii_lowercase());
        Self(entries.filter(|entry| !entry.is_empty()).collect())
    }

    /// Whether the list covers the server of an HTTP or HTTPS URL.
    #[must_use]
    pub fn contains(&self, server: &Uri) -> bool {
        let host = server.host().unwrap_or_default().to_ascii_lowercase();
        let usual_port = if server.scheme_str() == Some("https") {
            443
        } else {
            80
        };
        let port = format!(":{}", server.port_u16().unwrap_or(usual_port));
        let mut starts = self.0.iter().filter_map(|entry| entry.strip_suffix('*'));
        if starts.any(|start| format!("{host}{port}").starts_with(start)) {
            return true;
        }
        // The matcher knows domains, addresses and networks, but neither ports nor stars.
        let names = self.0.iter().map(|entry| {
            let name = entry
                .strip_suffix(&port)
                .filter(|_| entry.parse::<Ipv6Addr>().is_err());
            name.unwrap_or(entry)
                .trim_start_matches('*')
                .trim_matches(['[', ']'])
        });
        let matcher = Matcher::builder().all("http://proxy.invalid");
        let matcher = matcher
            .no(names.collect::<Vec<_>>().join(","))
            .build_lossy();
        matcher.intercept(server).is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exception_names_a_host_a_domain_or_a_network() {
        for (server, covering, others) in [
            (
                "http://s3.Cairn.example:9000",
                "*| cairn.example|.cairn.example|*.example|s3.cairn.example:9000|s3.*|a,CAIRN.example",
                "|,|airn.example|s3|s3.cairn.example:900",
            ),
            (
                "https://10.1.2.3",
                "*|10.1.2.3|10.0.0.0/8|10.1.2.3:443|10.*",
                "10.1.2.30|10.2.0.0/16",
            ),
            (
                "http://[fd00::7]",
                "*|fd00::7|[fd00::7]|[fd00::7]:80|fd00::/8",
                "fd00::7:80",
            ),
        ] {
            let covers =
                |list: &str| ProxyExceptions::parse(list).contains(&Uri::from_static(server));
            for list in covering.split('|') {
                assert!(covers(list), "{server} {list}");
            }
            for list in others.split('|') {
                assert!(!covers(list), "{server} {list}");
            }
        }
    }
}
