//! Answers with the members, and with what they lack.

use std::ops::Bound;

use cairn_model::limits;
use cairn_sites::{Progress, Stamp};
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::{SharedBucket, SiteBacklog, SitePeer, SiteProgress, SitesAnswer};

use super::read;
use crate::apply::{Stop, Transaction};
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::ChangeKey;
use crate::keyspace::site::{ProgressKey, RestrictionsKey, ShadowedKey};
use crate::query::QueryError;
use crate::sites::{encoding, local_buckets, members, progress};

/// The buckets without a name that an answer lists.
const SHADOWED_MAX: usize = 100;

/// The progress of this site, which is empty if the cluster is no site.
pub(crate) fn progress(view: &dyn View) -> Result<SiteProgress, QueryError> {
    read(view, |txn| match txn.get(&ProgressKey)? {
        Some(_) => Ok(progress::load(txn)?.to_row()),
        None => Ok(SiteProgress::default()),
    })
}

pub(crate) fn get(view: &dyn View) -> Result<SitesAnswer, QueryError> {
    read(view, |txn| {
        let cluster = txn.cluster()?.unwrap_or_default();
        if !cluster.is_site {
            let number = Stamp {
                site: cluster.site,
                time_ms: txn.counters().time_ms,
                ..Stamp::default()
            };
            let content = members::content(txn)?.unwrap_or_default();
            return Ok(SitesAnswer {
                content,
                numbers: encoding::stamp_bytes(number),
                former_numbers: cluster.former_numbers.clone(),
                is_leaving: !cluster.site_rows_from.is_empty(),
                ..SitesAnswer::default()
            });
        }
        let exchange = progress::load(txn)?;
        let (row, mut backlogs) = (exchange.to_row(), Vec::new());
        // The log does not tell how much of a bucket is still to be shared.
        for peer in row
            .peers
            .iter()
            .filter(|_| row.sharings.is_empty() && !row.brings_data)
        {
            backlogs.extend(backlog(txn, &exchange.progress, peer)?);
        }
        let shadowed = txn
            .scan::<ShadowedKey>(&[ShadowedKey::PREFIX], SHADOWED_MAX)?
            .into_iter();
        let shadowed = shadowed.map(|(ShadowedKey(key), _)| SharedBucket {
            name: key.name,
            owner: key.owner,
            ..SharedBucket::default()
        });
        Ok(SitesAnswer {
            progress: Some(Box::new(row)),
            members: members::all(txn)?,
            backlogs,
            sum_key: cluster.sum_key.clone(),
            sealed_key: cluster.sealed_site_key.clone(),
            tombstones: txn.counters().tombstones,
            conflicts: txn.counters().conflicts,
            shadowed: shadowed.collect(),
            local_buckets: local_buckets::first(txn)?,
            restrictions: txn.get(&RestrictionsKey)?.unwrap_or_default().restrictions,
            ..SitesAnswer::default()
        })
    })
}

/// What a peer lacks, unless the change log does not reach back to its position. Each change has the totals before it, so
/// this is a subtraction.
fn backlog(
    txn: &Transaction<'_>,
    progress: &Progress,
    peer: &SitePeer,
) -> Result<Option<SiteBacklog>, Stop> {
    let reached = progress
        .positions
        .meet(&encoding::vector(&peer.heard)?)
        .newest();
    let Some(reached) = reached.filter(|reached| *reached >= progress.trimmed) else {
        return Ok(None);
    };
    let after = |most| {
        let from = Bound::Excluded(ChangeKey(reached.into()).encode());
        txn.scan_range::<ChangeKey>((from, prefix_end(&[ChangeKey::PREFIX])), most)
    };
    let (counters, mut backlog) = (
        txn.counters(),
        SiteBacklog {
            member: peer.member,
            ..SiteBacklog::default()
        },
    );
    if let Some((_, next)) = after(1)?
        .pop()
        .filter(|(_, next)| next.own_changes < counters.own_changes)
    {
        backlog.changes = counters.own_changes - next.own_changes;
        backlog.written = counters.own_written.saturating_sub(next.own_written);
        // The first own change is the last one with these totals. Changes of other sites can precede it.
        let changes = after(limits::LIST_KEYS_MAX as usize)?.into_iter();
        let first = changes
            .take_while(|(_, change)| change.own_changes == next.own_changes)
            .last();
        backlog.oldest_ms = first.map_or(next.time_ms, |(_, change)| change.time_ms);
    }
    Ok(Some(backlog))
}
