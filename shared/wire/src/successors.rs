//! When a chunk needs another incarnation after a restore. The metadata and its planner must agree on this.

use crate::metadata::{Coding, MissingShard};

fn nowhere(missing: &[MissingShard]) -> usize {
    missing.iter().filter(|one| one.found.is_empty()).count()
}

/// Whether a chunk with these missing shards has one that no disk is known to have.
#[must_use]
pub fn lacks_shards(missing: &[MissingShard]) -> bool {
    nowhere(missing) > 0
}

/// Whether the disks have too few shards to read such a chunk.
#[must_use]
pub fn is_unreadable(coding: Option<Coding>, missing: &[MissingShard]) -> bool {
    let coding = coding.and_then(|coding| coding.read());
    coding.is_some_and(|coding| nowhere(missing) > coding.parity())
}
