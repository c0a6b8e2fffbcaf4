//! Ports for programs that bind them some time after the test has chosen them.
//!
//! A port that the kernel has assigned for `127.0.0.1:0` is not safe for that: once it is closed, any connection of any
//! other test can get it. So these ports lie below the range that the kernel assigns, and tests claim them from each other.

use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Browsers refuse several lower ports. Higher ones are bound without a claim: 9,001 by the console of every server, those
/// from 10,000 on by `cairn dev cluster`, and those from 32,768 on by Linux.
const PORTS: Range<u16> = 6_700..9_000;

/// Reserves a port for TCP and UDP. No other test gets it before this process has ended.
///
/// # Errors
/// There is no such port.
pub fn reserve() -> Result<u16, String> {
    let first = std::process::id() as usize * 97 % PORTS.len();
    let mut ports = PORTS.cycle().skip(first).take(PORTS.len());
    ports
        .find(|port| try_reserve(*port).is_ok())
        .ok_or_else(|| format!("no port in {PORTS:?} is free"))
}

fn try_reserve(port: u16) -> io::Result<()> {
    let claim = Claim::of_port(port)?;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
    std::mem::forget(claim);
    Ok(())
}

/// A name that only one test on the machine has at a time. The kernel frees it when the value is dropped or the process ends.
#[derive(Debug)]
pub struct Claim {
    _socket: UnixDatagram,
}

impl Claim {
    /// Claims a name.
    ///
    /// # Errors
    /// Another test has it.
    pub fn new(name: &str) -> io::Result<Self> {
        let name = SocketAddr::from_abstract_name(format!("cairn-test-{name}"))?;
        UnixDatagram::bind_addr(&name).map(|_socket| Self { _socket })
    }

    /// Keeps other tests from choosing a port.
    ///
    /// # Errors
    /// Another test has it.
    pub fn of_port(port: u16) -> io::Result<Self> {
        Self::new(&format!("port-{port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_handed_out_once_and_never_by_the_kernel() {
        let port = reserve().unwrap();
        assert!(try_reserve(port).is_err());
        assert!(port < 32_768);
    }
}
