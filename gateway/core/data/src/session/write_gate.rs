//! Refuses the changes of clients in one place, whatever route, protocol or job they come from.
//!
//! A site that the others have removed uses this, because its changes would reach nobody. What keeps the machines and the stored
//! data in order goes on, and so does a change of the site's membership.

use std::sync::{Arc, Weak};

use cairn_boxed::boxed;
use cairn_wire::commands::{self, Scope};
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::entry::Command;

use super::Sessions;
use crate::metadata::CommitError;

/// Decides whether the store accepts changes of buckets, objects, accounts and keys.
#[boxed]
pub trait WriteGate: Send + Sync {
    /// Returns whether [`WriteGate::admit`] has to be asked. This is called for every command.
    fn may_refuse(&self) -> bool;

    /// Admits a change.
    ///
    /// # Errors
    /// The reason for which the change is refused.
    async fn admit(&self) -> Result<(), CommitError>;
}

impl Sessions {
    /// Makes all later changes of clients pass a gate. A second call has no effect.
    pub fn guard_writes(&self, gate: Weak<dyn WriteGate>) {
        self.gate.get_or_init(|| gate);
    }

    /// Checks that changes of clients are accepted, before work begins that would make some.
    ///
    /// # Errors
    /// Those of [`WriteGate::admit`].
    pub async fn require_writable(&self) -> Result<(), CommitError> {
        match self.closing_gate() {
            Some(gate) => gate.admit().await,
            None => Ok(()),
        }
    }

    pub(super) async fn admit(&self, command: &Command) -> Result<(), CommitError> {
        match self.closing_gate() {
            Some(gate) if changes_client_data(command) => gate.admit().await,
            _ => Ok(()),
        }
    }

    fn closing_gate(&self) -> Option<Arc<dyn WriteGate>> {
        let gate = self.gate.get()?.upgrade()?;
        gate.may_refuse().then_some(gate)
    }
}

/// Returns whether a command changes or adds to what clients have stored. The table of commands decides, except for those named.
fn changes_client_data(command: &Command) -> bool {
    match command {
        // Each site has a root user of its own.
        Command::PutUser(put) => !put.user.as_ref().is_some_and(|user| user.root),
        Command::PutLeases(leases) => !leases.for_site,
        Command::ChangeSites(sites) => matches!(sites.change, Some(Change::Share(_))),
        Command::CreateBucket(_)
        | Command::DeleteBucket(_)
        | Command::CreateUpload(_)
        | Command::PutPart(_)
        | Command::ChangeEncryptionKey(_) => true,
        other => match commands::properties(other).scope {
            Scope::Account => true,
            // The commands with an origin are those that the change log records.
            Scope::Bucket => commands::common_fields(&mut other.clone()).origin.is_some(),
            Scope::Cluster => false,
        },
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata as wire;

    use super::*;

    #[test]
    fn maintenance_is_no_change_of_a_client() {
        for command in [
            Command::Commit(wire::Commit::default()),
            Command::ChangeAccount(wire::ChangeAccount::default()),
            Command::PutLeases(wire::PutLeases::default()),
            Command::ApplyLifecycle(wire::ApplyLifecycle::default()),
        ] {
            assert!(changes_client_data(&command), "{command:?}");
        }
        for command in [
            Command::ChangeSites(wire::ChangeSites::default()),
            Command::MarkDisk(wire::MarkDisk::default()),
            Command::RecodeChunks(wire::RecodeChunks::default()),
            Command::PinRead(wire::PinRead::default()),
            Command::PutReader(wire::PutReader::default()),
        ] {
            assert!(!changes_client_data(&command), "{command:?}");
        }
    }
}
