//! Addresses on which a process listens.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::trim;

/// Reads the address and the port on which a process listens. `:9000` stands for all addresses of the machine, with
/// IPv4 and IPv6, and `localhost` for 127.0.0.1.
///
/// # Errors
/// A text without a port, and host names, which can stand for an address of another machine.
///
/// ```
/// use cairn_model::typed::listen_address;
/// assert_eq!(listen_address(":9000"), Ok("[::]:9000".parse().unwrap()));
/// assert_eq!(listen_address("localhost:9000"), Ok("127.0.0.1:9000".parse().unwrap()));
/// ```
pub fn listen_address(text: &str) -> Result<SocketAddr, String> {
    let text = trim(text);
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    let host = |host: &str| match host {
        "" | "*" => Some(IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
        _ if host.eq_ignore_ascii_case("localhost") => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        _ => None,
    };
    let parts = text.rsplit_once(':');
    let address = parts.and_then(|(name, port)| Some((host(name)?, port.parse().ok()?)));
    address.map(SocketAddr::from).ok_or_else(|| {
        "write 127.0.0.1:PORT for clients on this machine, :PORT for all clients, or the IP address of one network with the port"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_port_and_names_no_other_machine() {
        for (text, address) in [
            ("10.0.0.1:9000", "10.0.0.1:9000"),
            (" [::1]:80\r\n", "[::1]:80"),
            ("*:9000", "[::]:9000"),
            ("0.0.0.0:9000", "0.0.0.0:9000"),
            ("LocalHost:0", "127.0.0.1:0"),
        ] {
            assert_eq!(listen_address(text), Ok(address.parse().unwrap()), "{text}");
        }
        for bad in [
            "",
            "9000",
            "127.0.0.1",
            ":",
            ":65536",
            "store.example:9000",
            "http://127.0.0.1:9000",
            "::1:",
        ] {
            assert!(listen_address(bad).is_err(), "{bad}");
        }
    }
}
