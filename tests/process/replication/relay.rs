//! The line between a source and its target.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// What the relay does to a request. It must have this text in its first line.
#[derive(Clone, Copy)]
pub(super) enum Trap {
    /// The target never gets the request.
    Request(&'static str),
    /// The target carries the request out, but the source never gets the answer.
    Answer(&'static str),
}

#[derive(Default)]
struct State {
    /// The address of the target while it runs.
    target: Option<String>,
    traps: Vec<Trap>,
    /// The connections from the source on which a trap has caught a request.
    caught: Vec<TcpStream>,
    sent: u64,
}

/// Passes connections on to the target. Its threads end with the process of the test.
#[derive(Clone)]
pub(crate) struct Relay {
    pub(crate) address: SocketAddr,
    state: Arc<Mutex<State>>,
}

impl Relay {
    pub(crate) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let relay = Self {
            address: listener.local_addr().expect("the listener has an address"),
            state: Arc::default(),
        };
        let accepting = relay.clone();
        std::thread::spawn(move || {
            for source in listener.incoming().flatten() {
                let relay = accepting.clone();
                std::thread::spawn(move || relay.serve(&source));
            }
        });
        relay
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread has panicked")
    }

    /// Chooses where new connections lead. Without a target they are closed.
    pub(crate) fn lead_to(&self, target: Option<&str>) {
        self.state().target = target.map(str::to_owned);
    }

    /// The bytes that the source has sent to the target.
    pub(super) fn sent(&self) -> u64 {
        self.state().sent
    }

    pub(super) fn set(&self, trap: Trap) {
        self.state().traps.push(trap);
    }

    /// The number of requests that traps have caught.
    pub(super) fn caught(&self) -> usize {
        self.state().caught.len()
    }

    /// Removes the traps, and breaks the connections that they have caught.
    pub(super) fn release(&self) {
        let mut state = self.state();
        state.traps.clear();
        for source in state.caught.drain(..) {
            let _ = source.shutdown(Shutdown::Both);
        }
    }

    fn serve(&self, source: &TcpStream) {
        let address = self.state().target.clone();
        let Some(target) = address.and_then(|address| TcpStream::connect(address).ok()) else {
            return;
        };
        let _ = (source.set_nodelay(true), target.set_nodelay(true));
        let (is_deaf, mut is_held) = (AtomicBool::new(false), false);
        std::thread::scope(|threads| {
            threads.spawn(|| pass(&target, source, |_| !is_deaf.load(Ordering::SeqCst)));
            pass(source, &target, |bytes| {
                match self.look_at(bytes, source) {
                    Some(Trap::Request(_)) => is_held = true,
                    Some(Trap::Answer(_)) => is_deaf.store(true, Ordering::SeqCst),
                    None => {}
                }
                !is_held
            });
        });
    }

    /// Counts bytes of the source, and returns the trap that catches them. The source sends the head of a request in one
    /// piece, after the previous answer.
    fn look_at(&self, bytes: &[u8], source: &TcpStream) -> Option<Trap> {
        let line = bytes.iter().take(200).take_while(|byte| **byte != b'\n');
        let line: String = line.map(|byte| char::from(*byte)).collect();
        let mut state = self.state();
        state.sent += bytes.len() as u64;
        let fits = |(Trap::Request(text) | Trap::Answer(text)): &Trap| line.contains(text);
        let trap = state.traps.iter().copied().find(fits)?;
        state.caught.extend(source.try_clone());
        Some(trap)
    }
}

/// Copies the bytes that are wanted until one side closes its connection, and then closes both.
fn pass(mut from: &TcpStream, mut to: &TcpStream, mut is_wanted: impl FnMut(&[u8]) -> bool) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        let bytes = buffer.split_at(length).0;
        if is_wanted(bytes) && to.write_all(bytes).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}
