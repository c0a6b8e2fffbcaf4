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

/// Says why the server could not start again.
type StartCheck = dyn Fn() -> Result<(), String> + Send + Sync;

/// The reset of a development store.
pub struct StoreReset {
    step: watch::Sender<ResetStep>,
    check: Box<StartCheck>,
}

impl std::fmt::Debug for StoreReset {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoreReset").finish_non_exhaustive()
    }
}

impl StoreReset {
    /// A reset that is refused if `check` fails.
    #[must_use]
    pub fn new(check: Box<StartCheck>) -> Self {
        let step = watch::Sender::default();
        Self { step, check }
    }

    /// Begins the reset, unless the server could not start again.
    pub(crate) fn request(&self) -> Result<(), String> {
        (self.check)().map(|()| self.reach(ResetStep::Requested))
    }

    /// Notes that the reset has reached `step`.
    pub fn reach(&self, step: ResetStep) {
        self.step.send_modify(|now| *now = step.max(*now));
    }

    /// Whether the reset has reached `step`.
    #[must_use]
    pub fn has_reached(&self, step: ResetStep) -> bool {
        *self.step.borrow() >= step
    }

    /// Waits until the reset has reached `step`.
    pub async fn until(&self, step: ResetStep) {
        // The sender outlives this call, so the wait cannot fail.
        let _ = self.step.subscribe().wait_for(|now| *now >= step).await;
    }
}
