//! Remembers for the operator what merges have made stricter.

use cairn_model::limits;
use cairn_wire::metadata::SiteRestriction;

use crate::apply::{Context, Stop, Transaction};
use crate::keyspace::site::RestrictionsKey;

/// Adds a restriction with the present time. It replaces an equal one, or the oldest one if there are too many.
pub(super) fn report(
    txn: &mut Transaction<'_>,
    context: &Context,
    mut restriction: SiteRestriction,
) -> Result<(), Stop> {
    let mut row = txn.get(&RestrictionsKey)?.unwrap_or_default();
    row.restrictions.retain(|known| {
        restriction.time_ms = known.time_ms;
        *known != restriction
    });
    if row.restrictions.len() >= limits::SITE_RESTRICTIONS_MAX {
        row.restrictions.remove(0);
    }
    restriction.time_ms = context.now_ms;
    row.restrictions.push(restriction);
    txn.put(&RestrictionsKey, &row);
    Ok(())
}
