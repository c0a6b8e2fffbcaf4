//! Ports for programs that bind them some time after the test has chosen them.
//!
//! A port that the kernel has assigned for `127.0.0.1:0` is not safe for that: once it is closed, any connection of any
//! other test can get it. So these ports lie below the range that the kernel assigns.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Linux assigns ports from 32,768 on, and Debian's RabbitMQ has 25,672.
const PORTS: Range<u16> = 12_000..25_000;

/// Reserves a port for TCP and UDP. No other test gets it before this process has ended.
///
/// # Panics
/// There is no such port.
#[must_use]
pub fn free_port() -> u16 {
    let first = std::process::id() as usize * 97 % PORTS.len();
    let mut ports = PORTS.cycle().skip(first).take(PORTS.len());
    ports
        .find(|port| reserve(*port).is_ok())
        .expect("a port is free")
}

fn reserve(port: u16) -> std::io::Result<()> {
    let claim = claim(port)?;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
    // The kernel frees the name with the process.
    std::mem::forget(claim);
    Ok(())
}

/// Keeps other tests from choosing a port, for as long as the result lives.
pub(crate) fn claim(port: u16) -> std::io::Result<UnixDatagram> {
    let name = SocketAddr::from_abstract_name(format!("cairn-test-port-{port}"))?;
    UnixDatagram::bind_addr(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_handed_out_once_and_never_by_the_kernel() {
        let port = free_port();
        assert!(reserve(port).is_err());
        assert!(port < 32_768);
    }
}
