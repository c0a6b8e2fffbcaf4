//! Makes a removed site a member again. `cairn_sites::SiteReturn` has the rules.

use cairn_sites::{Member, Progress, Stamp};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{Origin, Refusal, Reply, ReturnSite, SharedRow, SiteReturn};

use super::progress::{self, Exchange};
use super::{encoding, members};
use crate::apply::{Context, Stop, Transaction, malformed, refuse};
use crate::keyspace::site::MemberKey;

/// Takes a new number, and the members of the sponsor. What this site has decided about members alone is void, because it
/// may have removed all others.
pub(super) fn begin(
    txn: &mut Transaction<'_>,
    context: &Context,
    site: &ReturnSite,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let mut exchange = progress::load(txn)?;
    let sponsor = encoding::head(&site.sponsor.clone().unwrap_or_default())?;
    let present = |member| {
        site.members
            .iter()
            .find(|row| row.member == member && !row.removed)
    };
    let Some(own) = present(site.member).filter(|_| present(sponsor.from.0).is_some()) else {
        return malformed("the returning site or its sponsor is no member");
    };
    if present(exchange.progress.member.0).is_some()
        || !sponsor.vector.covers_all(&exchange.progress.horizon)
    {
        return refuse(Refusal::RowChanged);
    }
    for row in members::all(txn)? {
        txn.delete(&MemberKey(row.member));
    }
    exchange
        .progress
        .peers
        .retain(|member, _| present(member.0).is_some());
    exchange
        .progress
        .begin_return(Member(site.member), &sponsor);
    exchange.comparisons.clear();
    exchange.checked.clear();
    // The names of local buckets are reserved under the number of their site.
    exchange.next_bucket = 1;
    for row in &site.members {
        members::put(txn, &mut exchange, row)?;
    }
    let position = txn.next_version();
    members::log(txn, context, own, position, origin)?;
    progress::store(txn, &exchange)?;
    Ok(Reply::default())
}

/// Stores how far the sponsor has checked the rows.
pub(super) fn note_checked(txn: &mut Transaction<'_>, reached: SiteReturn) -> Result<Reply, Stop> {
    let mut exchange = progress::load(txn)?;
    let returning = exchange.progress.returning.as_mut();
    let Some(returning) = returning.filter(|one| one.sponsor.0 == reached.sponsor) else {
        return refuse(Refusal::RowChanged);
    };
    returning.is_checked |= reached.is_checked;
    exchange.checked = reached.after;
    progress::store(txn, &exchange)?;
    Ok(Reply::default())
}

/// Refuses an ordinary delta while the rows are being checked. A new row could be merged with a deleted namesake.
pub(super) fn check_delta(
    exchange: &Exchange,
    rows: &[SharedRow],
    has_extent: bool,
) -> Result<(), Stop> {
    let is_answer = !has_extent
        && rows
            .iter()
            .all(|row| matches!(row.row, Some(Row::Forgotten(_))));
    if exchange.progress.is_checking() && !is_answer {
        return Err(super::refusal(cairn_sites::Refusal::Joining));
    }
    Ok(())
}

/// Refuses a late delta from before the return. It would open the site to clients while it lacks the revocations since.
pub(super) fn check_age(
    txn: &Transaction<'_>,
    progress: &Progress,
    sender: Stamp,
) -> Result<(), Stop> {
    if progress.returning.is_none() {
        return Ok(());
    }
    let own = txn.get(&MemberKey(progress.member.0))?.unwrap_or_default();
    let added = encoding::stamp(&own.stamp)?;
    // The stamp is an own one if the site has changed its addresses since.
    if sender < added && !progress.positions.covers(added) {
        return Err(super::refusal(cairn_sites::Refusal::BehindHorizon));
    }
    Ok(())
}
