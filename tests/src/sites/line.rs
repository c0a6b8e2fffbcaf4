//! Passes on the datagrams between a site and its callers, delays them, and counts them.

use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::time::Duration;

use crate::patience::Stopwatch;
use crate::server::free_port;

/// How soon the threads notice that the test has ended.
const LOOK: Duration = Duration::from_millis(200);

/// A burst must not be lost while a thread of the line waits for a processor. The system may grant less.
const BUFFER_LEN: usize = 16 << 20;

/// The way to one site.
#[derive(Debug)]
pub struct SiteLine {
    /// Where callers send their datagrams.
    pub address: SocketAddr,
    /// Where the site listens.
    pub site: SocketAddr,
    is_cut: AtomicBool,
    sent: AtomicU64,
    /// The time that a datagram needs in either direction.
    delay: Duration,
    watch: Arc<Stopwatch>,
    travelling: mpsc::Sender<Datagram>,
}

/// A datagram on its way.
struct Datagram {
    due: Duration,
    from: Arc<UdpSocket>,
    to: SocketAddr,
    bytes: Vec<u8>,
}

/// Returns the way to a thread that sends each datagram when it is due. It ends with the line.
fn deliver(watch: Arc<Stopwatch>) -> mpsc::Sender<Datagram> {
    let (sender, datagrams) = mpsc::channel::<Datagram>();
    std::thread::spawn(move || {
        for datagram in datagrams {
            std::thread::sleep(datagram.due.saturating_sub(watch.elapsed()));
            datagram.from.send_to(&datagram.bytes, datagram.to).ok();
        }
    });
    sender
}

fn socket() -> (Arc<UdpSocket>, SocketAddr) {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port is free");
    socket
        .set_read_timeout(Some(LOOK))
        .expect("the socket has a timeout");
    rustix::net::sockopt::set_socket_recv_buffer_size(&socket, BUFFER_LEN)
        .expect("the socket has a buffer");
    let address = socket.local_addr().expect("the socket has an address");
    (Arc::new(socket), address)
}

/// Passes each datagram to `pass` for as long as the line exists, unless it is cut.
fn receive(
    line: Weak<SiteLine>,
    socket: Arc<UdpSocket>,
    mut pass: impl FnMut(&Arc<SiteLine>, &[u8], SocketAddr) + Send + 'static,
) {
    std::thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let (received, Some(line)) = (socket.recv_from(&mut buffer), line.upgrade()) {
            if let (Ok((length, from)), false) = (received, line.is_cut.load(Ordering::SeqCst)) {
                pass(&line, buffer.get(..length).unwrap_or_default(), from);
            }
        }
    });
}

impl SiteLine {
    /// Opens a line to a free port.
    #[must_use]
    pub fn start() -> Arc<Self> {
        Self::with_round_trip(Duration::ZERO)
    }

    /// Opens a long line to a free port.
    #[must_use]
    pub fn with_round_trip(round_trip: Duration) -> Arc<Self> {
        let watch = Arc::new(Stopwatch::start());
        let (front, address) = socket();
        let site = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let line = Arc::new(Self {
            address,
            site,
            is_cut: AtomicBool::new(false),
            sent: AtomicU64::new(0),
            delay: round_trip / 2,
            travelling: deliver(Arc::clone(&watch)),
            watch,
        });
        let mut callers = BTreeMap::new();
        receive(
            Arc::downgrade(&line),
            Arc::clone(&front),
            move |line, datagram, caller| {
                let back = callers.entry(caller).or_insert_with(|| {
                    let ((back, _), front) = (socket(), Arc::clone(&front));
                    receive(
                        Arc::downgrade(line),
                        Arc::clone(&back),
                        move |line, datagram, _| {
                            line.sent.fetch_add(datagram.len() as u64, Ordering::SeqCst);
                            line.send(&front, datagram, caller);
                        },
                    );
                    back
                });
                line.send(back, datagram, line.site);
            },
        );
        line
    }

    fn send(&self, from: &Arc<UdpSocket>, bytes: &[u8], to: SocketAddr) {
        if self.delay.is_zero() {
            from.send_to(bytes, to).ok();
            return;
        }
        let datagram = Datagram {
            due: self.watch.elapsed() + self.delay,
            from: Arc::clone(from),
            to,
            bytes: bytes.to_vec(),
        };
        self.travelling.send(datagram).ok();
    }

    /// Drops all datagrams, or passes them on again. The site can still call others.
    pub fn set_cut(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Ordering::SeqCst);
    }

    /// The bytes that the site has sent to its callers.
    pub fn sent(&self) -> u64 {
        self.sent.load(Ordering::SeqCst)
    }
}
