//! Closes new connections while the process has no file descriptor for them.
//!
//! The kernel completes their handshakes, so clients would otherwise wait for their own timeout. A closed connection
//! makes them retry, and a load balancer choose another server. One descriptor is kept in reserve for this.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use cairn_world::is_shortage;
use tokio::net::TcpListener;

use crate::tuning;

/// The reserved descriptor of a port.
#[derive(Debug)]
pub(super) struct Overflow<'a> {
    listener: &'a TcpListener,
    spare: Option<OwnedFd>,
    short_since: Option<Duration>,
}

impl<'a> Overflow<'a> {
    pub(super) fn new(listener: &'a TcpListener) -> Self {
        Self {
            listener,
            spare: listener.as_fd().try_clone_to_owned().ok(),
            short_since: None,
        }
    }

    /// Notes that the shortage has ended.
    pub(super) fn note_accepted(&mut self) {
        if self.short_since.take().is_some() {
            self.reserve();
        }
    }

    /// Notes that no connection could be accepted. Closes those that wait if a shortage has lasted for some time.
    pub(super) fn note_error(&mut self, error: &io::Error, now: Duration) {
        if !is_shortage(error)
            || now < *self.short_since.get_or_insert(now) + tuning::ACCEPT_PATIENCE
        {
            return;
        }
        self.spare = None;
        let mut context = Context::from_waker(Waker::noop());
        for _ in 0..tuning::ACCEPT_QUEUE {
            if !matches!(self.listener.poll_accept(&mut context), Poll::Ready(Ok(_))) {
                break;
            }
        }
        self.reserve();
    }

    fn reserve(&mut self) {
        if self.spare.is_none() {
            self.spare = self.listener.as_fd().try_clone_to_owned().ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn connections_wait_through_a_short_shortage_and_are_closed_in_a_long_one() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut overflow = Overflow::new(&listener);
        let too_many_files = io::Error::from_raw_os_error(24);
        let _first = TcpStream::connect(address).await.unwrap();
        let mut second = TcpStream::connect(address).await.unwrap();
        overflow.note_error(&too_many_files, Duration::ZERO);
        let _accepted = listener.accept().await.unwrap();
        overflow.note_error(&too_many_files, tuning::ACCEPT_PATIENCE);
        assert_eq!(second.read(&mut [0]).await.unwrap_or(0), 0);
        assert!(overflow.spare.is_some());
    }
}
