//! Hands a connection over to another protocol, after the response to an HTTP upgrade.
//!
//! The other protocol runs in the task of the connection. The limit on connections and the shutdown
//! therefore apply to it too.

use std::fmt;
use std::sync::{Arc, Mutex};

use cairn_world::lock;
use futures_util::future::BoxFuture;

/// An extension of each request that asks for an upgrade over HTTP/1. A handler that agrees leaves here what
/// has to be done after the response.
#[derive(Clone, Default)]
pub(crate) struct Takeover(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl fmt::Debug for Takeover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Takeover(..)")
    }
}

impl Takeover {
    /// Sets what the connection does after the response, whose status must be 101.
    pub(super) fn set(&self, successor: impl Future<Output = ()> + Send + 'static) {
        let mut slot = lock(&self.0);
        *slot = Some(Box::pin(successor));
    }

    /// Takes what the connection has to do.
    pub(crate) fn take(&self) -> Option<BoxFuture<'static, ()>> {
        let mut slot = lock(&self.0);
        slot.take()
    }
}
