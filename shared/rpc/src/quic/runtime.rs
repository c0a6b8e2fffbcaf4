//! Lets the calls that are ready at the same time share datagrams.
//!
//! tokio runs a task directly after the task that has woken it. The task of a connection would therefore send one datagram
//! for each request or response, and each datagram wakes the other process. So that task first lets the other tasks
//! run that are ready. No timer is involved, and a lone call is not delayed.

use std::future::poll_fn;
use std::io;
use std::net::UdpSocket;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Instant;

use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};

/// Like [`TokioRuntime`], but the task of a connection goes to the end of the run queue when it is woken.
#[derive(Debug, Default)]
pub(super) struct YieldingRuntime {
    /// quinn spawns the task of the endpoint first. That task only receives, so it gains nothing by waiting.
    has_endpoint: AtomicBool,
}

impl Runtime for YieldingRuntime {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn spawn(&self, mut task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        if !self.has_endpoint.swap(true, Ordering::Relaxed) {
            return TokioRuntime.spawn(task);
        }
        let mut has_yielded = false;
        tokio::spawn(poll_fn(move |context| {
            has_yielded = !has_yielded;
            if has_yielded {
                // `yield_now` would park the task with this thread, which may then wait for a disk that hangs.
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            task.as_mut().poll(context)
        }));
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}
