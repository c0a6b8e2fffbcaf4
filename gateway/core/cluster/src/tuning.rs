//! Tuning constants.

use std::time::Duration;

/// How long the last report of a node about its disks is valid. Nodes report every two seconds.
pub(crate) const NODE_SILENT: Duration = Duration::from_millis(cairn_model::limits::NODE_SILENT_MS);
