//! The queries of a cluster that is one of several sites.
//!
//! They read the rows with the functions that merge them, through a transaction that changes nothing.

mod annotations;
pub(crate) mod conflicts;
pub(crate) mod deltas;
pub(crate) mod digests;
pub(super) mod duties;
pub(crate) mod held_rows;
mod names;
pub(crate) mod rounds;
pub(crate) mod status;
pub(crate) mod store_names;

use cairn_model::limits;
use cairn_sites::Row as _;
use cairn_store::View;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    ExamineVersions, ExaminedVersion, ExaminedVersions, PurgeTombstones, SumVersions,
};

use crate::apply::{ApplyError, Stop, Transaction};
use crate::query::QueryError;
use crate::sites::rounds::needs::{self, Effect};
use crate::sites::{encoding, owed, progress, tombstones, version_row, versions};

/// Reads the rows of a site. What would refuse a command makes the query malformed.
fn read<T>(
    view: &dyn View,
    read: impl FnOnce(&Transaction<'_>) -> Result<T, Stop>,
) -> Result<T, QueryError> {
    read(&Transaction::new(view)?).map_err(|stop| match stop {
        Stop::Refused(..) => QueryError::Malformed("the cluster is no site, or a field is invalid"),
        Stop::Halt(error) => error.into(),
    })
}

/// What this site needs in order to merge versions of another one.
pub(crate) fn examine(
    view: &dyn View,
    query: ExamineVersions,
) -> Result<ExaminedVersions, QueryError> {
    if query.versions.len() > limits::SITE_ROWS_PER_ENTRY {
        return Err(QueryError::Malformed("too many versions in one query"));
    }
    let all = query.versions.into_iter();
    let versions = read(view, |txn| {
        let vector = progress::load(txn)?.progress.vector;
        all.map(|version| {
            let (key, row) = versions::of_message(version.clone())?;
            Ok(ExaminedVersion {
                may_repair: version_row::read(&row)?.is_known_to(&vector)
                    && (!owed::is_incomplete(txn, &key.bucket)?
                        || needs::effect(txn, &version)? == Effect::Keeps),
                ..versions::examine(txn, version)?
            })
        })
        .collect()
    })?;
    Ok(ExaminedVersions { versions })
}

/// The next command that the leader of a site has to propose, if there is one.
///
/// # Errors
/// The store fails, or a row cannot be read.
pub fn site_work(view: &dyn View) -> Result<Option<Command>, ApplyError> {
    next_work(&Transaction::new(view)?).map_err(Stop::into_damage)
}

fn next_work(txn: &Transaction<'_>) -> Result<Option<Command>, Stop> {
    let cluster = txn.cluster()?.unwrap_or_default();
    let visit = Command::SumVersions(SumVersions {});
    let has_been_site = cluster.is_site || !cluster.former_numbers.is_empty();
    if has_been_site && let Some(command) = rounds::work(txn)? {
        return Ok(Some(command));
    }
    if !cluster.is_site {
        return Ok((!cluster.site_rows_from.is_empty()).then_some(visit));
    }
    // A tombstone stays for as long as the log has its change, so that a site can be restored from a backup of that age.
    let exchange = progress::load(txn)?;
    let progress = exchange.progress;
    if !tombstones::confirmed(txn, &progress, progress.trimmed, 1)?.is_empty() {
        let last = encoding::stamp_bytes(progress.trimmed);
        return Ok(Some(Command::PurgeTombstones(PurgeTombstones { last })));
    }
    let has_buckets = !exchange.sharings.is_empty() || exchange.next_bucket != 0;
    let is_sharing = has_buckets && progress.accepts_writes();
    Ok((cluster.is_summing || is_sharing).then_some(visit))
}
