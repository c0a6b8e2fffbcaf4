//! The options of every command that starts a job.

use clap::Args;

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct WaitArgs {
    /// Wait for the job to finish, and show its progress
    #[arg(long, conflicts_with = "no_wait")]
    wait: bool,
    /// Return without waiting. The job continues in the background
    #[arg(long, visible_alias = "detach")]
    no_wait: bool,
}

/// Whether a command waits for its job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waiting {
    Wait,
    NoWait,
}

impl WaitArgs {
    /// Returns whether the command waits. `default` applies if neither option was given.
    pub(crate) fn waits(self, default: Waiting) -> bool {
        self.wait || (!self.no_wait && default == Waiting::Wait)
    }
}
