//! The steps in which the handler of a reset, the port and the process of a development server wait for each other.
//!
//! The process replaces itself and keeps its listening socket. So a request that follows the response waits for the new store.

use tokio::sync::watch;

/// How far a reset has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResetStep {
    /// No client has asked for a reset.
    #[default]
    NotRequested,
    /// The process has to record that the store is to be deleted.
    Requested,
    /// The port has to stop accepting connections, and to close the idle ones.
    Recorded,
    /// No later request can reach the old store, so the handler may respond.
    Disconnected,
    /// The process may restart.
    Responded,
}

/// The reset of a development store.
#[derive(Debug, Default)]
pub struct StoreReset(watch::Sender<ResetStep>);

impl StoreReset {
    /// Notes that the reset has reached `step`.
    pub fn reach(&self, step: ResetStep) {
        self.0.send_modify(|now| *now = step.max(*now));
    }

    /// Whether the reset has reached `step`.
    #[must_use]
    pub fn has_reached(&self, step: ResetStep) -> bool {
        *self.0.borrow() >= step
    }

    /// Waits until the reset has reached `step`.
    pub async fn until(&self, step: ResetStep) {
        // The sender outlives this call, so the wait cannot fail.
        let _ = self.0.subscribe().wait_for(|now| *now >= step).await;
    }
}
