use std::net::UdpSocket;
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::*;
use crate::patience::{HANG_LIMIT, eventually};
use crate::skip;

const PORT: u16 = 4_433;

/// Opens a socket on a host: a thread enters its namespace and binds the socket there.
fn socket_on(network: &Network, host: u8) -> UdpSocket {
    let path = format!("/run/netns/{}", network.namespace(host));
    let address = network.address(host);
    std::thread::spawn(move || {
        let namespace = std::fs::File::open(path).unwrap();
        let kind = Some(LinkNameSpaceType::Network);
        move_into_link_name_space(namespace.as_fd(), kind).unwrap();
        let socket = UdpSocket::bind((address, PORT)).unwrap();
        let patience = Some(Duration::from_millis(300));
        socket.set_read_timeout(patience).unwrap();
        socket
    })
    .join()
    .unwrap()
}

/// Whether a packet arrives within the time limit of the socket. Late packets of earlier attempts do not count.
fn arrives(network: &Network, from: &UdpSocket, to: &UdpSocket, to_host: u8) -> bool {
    static PACKETS: AtomicU64 = AtomicU64::new(0);
    let sent = PACKETS.fetch_add(1, Ordering::Relaxed).to_be_bytes();
    from.send_to(&sent, (network.address(to_host), PORT))
        .unwrap();
    let mut received = [0; 8];
    while to.recv_from(&mut received).is_ok() {
        if received == sent {
            return true;
        }
    }
    false
}

#[test]
#[ignore = "full check: needs root"]
fn blocks_one_or_both_directions_and_unblocks_them() {
    let network = match Network::new(3) {
        Ok(network) => network,
        Err(why) => return skip::machine(&why),
    };
    let sockets = [0, 1, 2].map(|host| socket_on(&network, host));
    let passes = |from: usize, to: usize| {
        arrives(
            &network,
            &sockets[from],
            &sockets[to],
            u8::try_from(to).unwrap(),
        )
    };
    let must_pass = |ways: &[(usize, usize)]| {
        for &(from, to) in ways {
            eventually("a packet arrives", HANG_LIMIT, || {
                passes(from, to)
                    .then_some(())
                    .ok_or_else(|| format!("{from} to {to}"))
            });
        }
    };
    must_pass(&[(0, 1), (1, 0), (2, 1)]);
    network.cut_one_way(&[0], &[1]);
    assert!(!passes(0, 1));
    must_pass(&[(1, 0), (2, 1), (0, 2)]);
    network.heal();
    must_pass(&[(0, 1), (1, 0)]);
    network.cut(&[0, 1], &[2]);
    must_pass(&[(0, 1), (1, 0)]);
    assert!(!passes(0, 2) && !passes(2, 0) && !passes(1, 2) && !passes(2, 1));
    network.heal();
    must_pass(&[(0, 2), (2, 1)]);
    let names = [network.namespace(0), network.switch()];
    drop(network);
    for name in names {
        assert!(!Path::new(&format!("/run/netns/{name}")).exists(), "{name}");
    }
}

#[test]
fn namespaces_of_ended_tests_are_recognized_by_their_names() {
    assert_eq!(owner("cairn-812-switch"), Some(812));
    assert_eq!(owner("cairn-812-3"), Some(812));
    for stranger in ["cairn-x-3", "cairn-812", "docker-1-2", "cairn"] {
        assert_eq!(owner(stranger), None, "{stranger}");
    }
}

#[test]
fn processes_that_prefer_the_same_subnet_get_different_ones() {
    let (first, _claim) = claim_subnet(7).unwrap();
    let (second, _claim) = claim_subnet(7 + 256).unwrap();
    assert_ne!(first, second);
}

#[test]
fn a_device_name_is_short_enough() {
    let (subnet, _subnet_claim) = claim_subnet(0).unwrap();
    let network = Network {
        process: 4_194_304,
        subnet,
        _subnet_claim,
        hosts: 0,
    };
    assert!(network.outside().len() <= 15);
    std::mem::forget(network);
}
