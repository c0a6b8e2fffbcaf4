//! What the leader does in the product: the upkeep of a site, and the audit of the rows.

use cairn_state::audit::{AuditReport, audit};
use cairn_state::query;
use cairn_store::OrderedStore as _;
use cairn_wire::metadata::entry::Command;

use super::FakeMetadata;

impl FakeMetadata {
    /// Returns the command that the leader of a site would propose next.
    #[must_use]
    pub fn next_site_command(&self) -> Option<Command> {
        query::site_work(self.store.view().as_ref()).unwrap()
    }

    /// Compares all rows with each other.
    #[must_use]
    pub fn audit_rows(&self) -> AuditReport {
        audit(self.store.view().as_ref()).unwrap()
    }
}
