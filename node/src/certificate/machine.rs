//! The names and addresses under which others can reach this machine. No name server is asked, so a start never waits
//! for one.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use if_addrs::Interface;

/// The most names, and addresses of each family. A node of Kubernetes can have the addresses of all services.
const EACH_MAX: usize = 64;
/// `IFA_F_TEMPORARY`: an address for outgoing connections, which changes every day.
const TEMPORARY: u32 = 0x01;

/// Returns the names and the addresses.
pub(super) fn names() -> Vec<String> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let ipv4 = interfaces.iter().map(Interface::ip).filter(IpAddr::is_ipv4);
    of_files(ipv4.map(|ip| ip.to_string()).collect(), |path| {
        let bytes = std::fs::read(path).ok()?;
        Some(String::from_utf8_lossy(&bytes).to_ascii_lowercase())
    })
}

fn of_files(ipv4: BTreeSet<String>, find: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let read = |path| find(path).unwrap_or_default();
    // A service with `ProcSubset=pid` sees neither /proc/sys nor /proc/net.
    let host = find("/proc/sys/kernel/hostname").unwrap_or_else(|| read("/etc/hostname"));
    let host = lines(&host).flatten().next().unwrap_or_default();
    let kinds = [
        host_names(host, &read("/etc/hosts"), &read("/etc/resolv.conf")),
        ipv4,
        ipv6_addresses(&read("/proc/self/net/if_inet6")),
    ];
    let limited = kinds.map(|kind| kind.into_iter().take(EACH_MAX));
    limited.into_iter().flatten().collect()
}

/// Returns the words of each line, without comments.
fn lines(text: &str) -> impl Iterator<Item = Vec<&str>> {
    text.trim_start_matches('\u{feff}').lines().map(|line| {
        let content = line.split('#').next().unwrap_or_default();
        content.split_whitespace().collect()
    })
}

fn host_names(host: &str, hosts: &str, resolver: &str) -> BTreeSet<String> {
    let short = host.split('.').next().unwrap_or_default();
    let mut names = BTreeSet::from([host.to_owned(), short.to_owned(), format!("{short}.local")]);
    for line in lines(hosts).filter(|line| line.contains(&host) || line.contains(&short)) {
        names.extend(line.into_iter().skip(1).map(str::to_owned));
    }
    for line in lines(resolver) {
        if let ["search" | "domain", domains @ ..] = line.as_slice() {
            let domains = domains.iter().map(|domain| domain.trim_end_matches('.'));
            names.extend(domains.map(|domain| format!("{short}.{domain}")));
        }
    }
    names.retain(|name| name.split('.').all(is_label));
    names
}

fn is_label(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    (1..=63).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Reads the kernel's table, because `if-addrs` does not tell which addresses are temporary.
fn ipv6_addresses(table: &str) -> BTreeSet<String> {
    let lasting = lines(table).filter_map(|line| {
        let [address, _interface, _prefix, _scope, flags, ..] = line.as_slice() else {
            return None;
        };
        let address = Ipv6Addr::from_bits(u128::from_str_radix(address, 16).ok()?);
        let is_temporary = u32::from_str_radix(flags, 16).ok()? & TEMPORARY != 0;
        (!is_temporary && !address.is_unicast_link_local()).then(|| address.to_string())
    });
    lasting.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_has_its_host_names_and_its_lasting_addresses() {
        let names = of_files(["10.0.0.7".to_owned()].into(), |path| {
            let text = match path {
                "/etc/hostname" => "\u{feff}# The name\r\n nas \r\n",
                "/etc/hosts" => "127.0.1.1\tnas.example nas bäd # old\r\n10.0.0.9 other\n",
                "/etc/resolv.conf" => "nameserver 10.0.0.1\nsearch lan. .\n",
                "/proc/self/net/if_inet6" => {
                    "fe800000000000000000000000000001 04 40 20 80 eth0\n\
                     fd000000000000000000000000000007 04 40 00 80 eth0\n\
                     fd000000000000000000000000000008 04 40 00 01 eth0\n"
                }
                _ => return None,
            };
            Some(text.to_owned())
        });
        let expected = "nas nas.example nas.lan nas.local 10.0.0.7 fd00::7";
        assert_eq!(names.join(" "), expected);
        assert!(of_files(BTreeSet::new(), |_| None).is_empty());
        assert!(super::names().contains(&"127.0.0.1".to_owned()));
    }
}
