//! Listens and connects on machines with IPv4, IPv6 or both.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::time::Duration;

use cairn_world::Clock;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};

/// Any free port on all addresses of both families. A process that only calls others binds it.
pub const ANY_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0);

/// The time for which an address is tried alone (RFC 8305, section 5).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);
/// The number of connections that may wait to be accepted. The kernel lowers it to `net.core.somaxconn`.
const BACKLOG: i32 = 4_096;

/// Opens a TCP port that does not block. `[::]` stands for all addresses of the families that the machine has.
///
/// # Errors
/// The error of the operating system.
pub fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = or_ipv4(address, |address| bind(address, SocketType::STREAM))?;
    net::listen(&socket, BACKLOG)?;
    Ok(socket.into())
}

/// Like [`bind_tcp`], for the tokio runtime within which it is called.
///
/// # Errors
/// The error of the operating system.
pub fn listen(address: SocketAddr) -> io::Result<tokio::net::TcpListener> {
    tokio::net::TcpListener::from_std(bind_tcp(address)?)
}

/// Like [`bind_tcp`], for UDP.
///
/// # Errors
/// The error of the operating system.
pub fn bind_udp(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = or_ipv4(address, |address| bind(address, SocketType::DGRAM))?;
    Ok(socket.into())
}

/// Binds `0.0.0.0` instead of `[::]` if the kernel has no IPv6.
fn or_ipv4<T>(
    address: SocketAddr,
    bind: impl Fn(SocketAddr) -> Result<T, Errno>,
) -> Result<T, Errno> {
    match bind(address) {
        Err(Errno::AFNOSUPPORT | Errno::PROTONOSUPPORT | Errno::ADDRNOTAVAIL)
            if address.ip() == Ipv6Addr::UNSPECIFIED =>
        {
            bind((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        bound => bound,
    }
}

fn bind(address: SocketAddr, kind: SocketType) -> Result<OwnedFd, Errno> {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::INET,
        SocketAddr::V6(_) => AddressFamily::INET6,
    };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = net::socket_with(family, kind, flags, None)?;
    if address.is_ipv6() {
        // Otherwise `net.ipv6.bindv6only` would decide whether IPv4 is served.
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    if kind == SocketType::STREAM {
        // A restart must not wait until the kernel has forgotten the connections of the last process.
        sockopt::set_socket_reuseaddr(&socket, true)?;
    }
    net::bind(&socket, &address)?;
    Ok(socket)
}

/// Returns an address as people write it. A socket for both families reports IPv4 peers as `::ffff:10.0.0.1`.
#[must_use]
pub fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

/// Returns the addresses of `HOST:PORT` that a UDP socket at `local` can call. IPv4 comes first, because a peer that
/// listens on `0.0.0.0` does not refuse the other family: it is silent.
pub(crate) async fn callable(local: SocketAddr, name: &str) -> Result<Vec<SocketAddr>, String> {
    let found = tokio::net::lookup_host(name).await;
    let found = found.map_err(|error| error.to_string())?.map(canonical);
    let local = canonical(local);
    let has_both = local.ip() == Ipv6Addr::UNSPECIFIED;
    let mut found: Vec<_> = found
        .filter(|address| has_both || address.is_ipv6() == local.is_ipv6())
        .collect();
    if found.is_empty() {
        let family = if local.is_ipv6() { "IPv6" } else { "IPv4" };
        return Err(format!(
            "it has no {family} address, and this process listens on {local}: with :PORT it calls both IPv4 and IPv6"
        ));
    }
    found.sort_by_key(SocketAddr::is_ipv6);
    Ok(found)
}

/// Returns the first connection that `connect` makes to one of the addresses. The next address is tried when an attempt
/// has failed or after 250 ms, while the earlier attempts go on.
///
/// # Errors
/// The different reasons why the attempts have failed.
pub async fn connect_any<T, F>(
    addresses: Vec<SocketAddr>,
    clock: &dyn Clock,
    connect: impl Fn(SocketAddr) -> F,
) -> Result<T, String>
where
    F: Future<Output = Result<T, String>>,
{
    let mut waiting = alternating(addresses).into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut failures = Vec::new();
    loop {
        attempts.extend(waiting.next().map(&connect));
        let ended = if waiting.as_slice().is_empty() {
            attempts.next().await
        } else {
            tokio::select! {
                biased;
                ended = attempts.next() => ended,
                () = clock.sleep(NEXT_ADDRESS_AFTER) => continue,
            }
        };
        match ended {
            Some(Ok(connection)) => return Ok(connection),
            Some(Err(why)) if failures.contains(&why) => {}
            Some(Err(why)) => failures.push(why),
            None if failures.is_empty() => return Err("it has no address".to_owned()),
            None => return Err(failures.join("; ")),
        }
    }
}

/// Lets the families take turns, so that one without a route delays a connection only once.
fn alternating(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let prefers_ipv6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (preferred, others): (Vec<_>, Vec<_>) = addresses
        .into_iter()
        .partition(|address| address.is_ipv6() == prefers_ipv6);
    let mut others = others.into_iter();
    let mut ordered = Vec::new();
    for address in preferred {
        ordered.push(address);
        ordered.extend(others.next());
    }
    ordered.extend(others);
    ordered
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::pending;
    use std::pin::pin;

    use cairn_world::sim::SimClock;
    use futures_util::FutureExt as _;

    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_kernel_without_ipv6_serves_all_addresses_of_ipv4() {
        let failing = |error| {
            move |address: SocketAddr| Some(address).filter(SocketAddr::is_ipv4).ok_or(error)
        };
        let without = failing(Errno::AFNOSUPPORT);
        assert_eq!(or_ipv4(at("[::]:7"), without), Ok(at("0.0.0.0:7")));
        assert!(or_ipv4(at("[::1]:7"), without).is_err());
        assert!(or_ipv4(at("[::]:7"), failing(Errno::ADDRINUSE)).is_err());
    }

    #[test]
    fn a_silent_address_delays_the_next_one_by_250_ms_and_a_refusal_not_at_all() {
        let clock = SimClock::new();
        let tried = RefCell::new(Vec::new());
        let addresses = ["[::1]:1", "[::1]:3", "[::1]:4", "127.0.0.1:2"].map(at);
        let mut connecting = pin!(connect_any(addresses.to_vec(), &clock, |address| {
            tried.borrow_mut().push(address.port());
            async move {
                match address.port() {
                    2 => Err("refused".to_owned()),
                    4 => Ok(address),
                    _ => pending().await,
                }
            }
        }));
        let mut after = |millis| {
            clock.advance(Duration::from_millis(millis));
            connecting.as_mut().now_or_never()
        };
        assert_eq!((after(0), after(249)), (None, None));
        assert_eq!(*tried.borrow(), [1]);
        assert_eq!(after(1), None);
        assert_eq!(*tried.borrow(), [1, 2, 3]);
        assert_eq!(after(250), Some(Ok(at("[::1]:4"))));
    }

    #[tokio::test]
    async fn a_socket_of_one_family_says_why_it_cannot_call_the_other() {
        for name in ["[::1]:7", "127.0.0.1:7"] {
            assert_eq!(callable(ANY_ADDRESS, name).await, Ok(vec![at(name)]));
        }
        let why = callable(at("0.0.0.0:1"), "[::1]:7").await.unwrap_err();
        assert!(why.contains("no IPv4 address"), "{why}");
    }
}
