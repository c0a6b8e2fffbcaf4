//! A network with a single machine, from which no packet leaves.

use std::fs::File;
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::{PREFIX, ip, sweep};

/// Tests of one process can have islands at the same time.
static ISLANDS: AtomicU32 = AtomicU32::new(0);

/// A namespace with the loopback device only. It is deleted when the value is dropped.
struct Island(String);

impl Island {
    fn new() -> Result<Self, String> {
        if !rustix::process::geteuid().is_root() {
            return Err("network namespaces need root".to_owned());
        }
        sweep();
        let number = ISLANDS.fetch_add(1, Ordering::Relaxed);
        let island = Self(format!("{PREFIX}-{}-island{number}", std::process::id()));
        ip(&format!("netns add {}", island.0))?;
        ip(&format!("-n {} link set lo up", island.0))?;
        Ok(island)
    }

    /// Moves the calling thread into the namespace, with all threads and processes that it starts.
    fn enter(&self) -> Result<(), String> {
        let path = format!("/run/netns/{}", self.0);
        let link = File::open(&path).map_err(|why| format!("{path}: {why}"))?;
        move_into_link_name_space(link.as_fd(), Some(LinkNameSpaceType::Network))
            .map_err(|why| format!("{path}: {why}"))
    }
}

impl Drop for Island {
    fn drop(&mut self) {
        let _ = ip(&format!("netns del {}", self.0));
    }
}

/// Runs a function in a network of its own. Servers and clients that it starts reach only each other.
///
/// # Errors
/// Explains why this machine does not support it.
///
/// # Panics
/// The function panics.
pub fn on_island<T: Send>(stay: impl FnOnce() -> T + Send) -> Result<T, String> {
    let island = Island::new()?;
    std::thread::scope(|scope| {
        let visitor = scope.spawn(|| island.enter().map(|()| stay()));
        match visitor.join() {
            Ok(outcome) => outcome,
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};

    use super::*;

    #[test]
    #[ignore = "full check: needs root"]
    fn nothing_outside_can_be_reached_and_servers_on_the_island_can() {
        let visited = on_island(|| {
            let server = TcpListener::bind("127.0.0.1:0").expect("a port is free");
            let address = server.local_addr().expect("the listener has an address");
            let outside = UdpSocket::bind("0.0.0.0:0").expect("a port is free");
            // This only asks for a route. No packet is sent.
            let route = outside.connect("192.0.2.1:9");
            (TcpStream::connect(address).is_ok(), route.is_ok())
        });
        match visited {
            Ok(reached) => assert_eq!(reached, (true, false)),
            Err(why) => crate::skip::machine(&why),
        }
    }
}
