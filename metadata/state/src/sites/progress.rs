//! Loads and stores the progress of the exchange with other sites.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_sites::{Comparison, Head, Member, Peer, Progress, SiteReturn, Stamp, Vector};
use cairn_wire::metadata::{
    self as wire, BucketDefaults, BucketSharing, MergingRound, Refusal, SitePeer, SiteProgress,
};

use super::encoding::{stamp, stamp_bytes, timed, vector, vector_bytes};
use crate::apply::{Context, Stop, Transaction, malformed, refuse};
use crate::keyspace::change::{ChangeKey, TrimmedKey};
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::site::{MemberKey, ProgressKey};

/// The progress, with the comparisons that are not finished.
pub(crate) struct Exchange {
    pub(crate) progress: Progress,
    pub(super) comparisons: BTreeMap<Member, Comparison<Bytes>>,
    /// The vector and the positions in the last delta of each peer.
    heard: BTreeMap<Member, (Bytes, Bytes)>,
    /// The feature level in the last delta of each peer, or 0 if that is below 16.
    pub(super) levels: BTreeMap<Member, u32>,
    /// As [`SiteProgress::summed`].
    summed: Bytes,
    pub(crate) sharings: Vec<BucketSharing>,
    pub(super) defaults: Option<BucketDefaults>,
    /// The last row that a returning site has checked.
    pub(super) checked: Bytes,
    pub(super) brings_data: bool,
    pub(crate) next_bucket: u64,
    pub(crate) merging: Vec<MergingRound>,
}

impl Exchange {
    pub(super) fn new(progress: Progress) -> Self {
        Self {
            progress,
            comparisons: BTreeMap::new(),
            heard: BTreeMap::new(),
            levels: BTreeMap::new(),
            summed: Bytes::new(),
            sharings: Vec::new(),
            defaults: None,
            checked: Bytes::new(),
            brings_data: false,
            next_bucket: 0,
            merging: Vec::new(),
        }
    }

    /// Notes what the sender of a delta has, and which site numbers are its own.
    pub(super) fn hear(&mut self, head: &Head, positions: Vector) {
        self.heard.insert(
            head.from,
            (vector_bytes(&head.vector), vector_bytes(&positions)),
        );
    }

    /// The site numbers of a peer, as far as it has told them.
    pub(super) fn numbers_of(&self, member: Member) -> Result<Vector, Stop> {
        vector(
            self.heard
                .get(&member)
                .map_or(&[], |(_, positions)| positions),
        )
    }

    pub(crate) fn to_row(&self) -> SiteProgress {
        let peer = |(member, peer): (&Member, &Peer)| {
            let reached = self
                .comparisons
                .get(member)
                .and_then(|one| one.reached.clone());
            let (cursor, compared) = reached.unwrap_or_default();
            let (heard, positions) = self.heard.get(member).cloned().unwrap_or_default();
            SitePeer {
                heard,
                positions,
                member: member.0,
                confirmed: vector_bytes(&peer.confirmed),
                is_awaited: peer.is_awaited,
                level: self.levels.get(member).copied().unwrap_or_default(),
                cursor,
                compared: vector_bytes(&compared),
            }
        };
        let progress = &self.progress;
        SiteProgress {
            member: progress.member.0,
            positions: vector_bytes(&progress.positions),
            vector: vector_bytes(&progress.vector),
            horizon: vector_bytes(&progress.horizon),
            trimmed: stamp_bytes(progress.trimmed),
            is_joining: progress.is_joining,
            peers: progress.peers.iter().map(peer).collect(),
            summed: self.summed.clone(),
            sharings: self.sharings.clone(),
            defaults: self.defaults,
            returning: progress.returning.map(|one| {
                Box::new(wire::SiteReturn {
                    sponsor: one.sponsor.0,
                    is_checked: one.is_checked,
                    after: self.checked.clone(),
                })
            }),
            brings_data: self.brings_data,
            next_bucket: self.next_bucket,
            merging: self.merging.clone(),
        }
    }

    fn of_row(row: SiteProgress) -> Result<Self, Stop> {
        let mut exchange = Self::new(Progress {
            member: Member(row.member),
            positions: vector(&row.positions)?,
            trimmed: stamp(&row.trimmed)?,
            vector: vector(&row.vector)?,
            horizon: vector(&row.horizon)?,
            peers: BTreeMap::new(),
            is_joining: row.is_joining,
            returning: row.returning.as_ref().map(|one| SiteReturn {
                sponsor: Member(one.sponsor),
                is_checked: one.is_checked,
            }),
        });
        exchange.checked = row.returning.unwrap_or_default().after;
        exchange.brings_data = row.brings_data;
        exchange.next_bucket = row.next_bucket;
        exchange.merging = row.merging;
        exchange.summed = row.summed;
        exchange.sharings = row.sharings;
        exchange.defaults = row.defaults;
        for stored in row.peers {
            let member = Member(stored.member);
            let peer = Peer {
                confirmed: vector(&stored.confirmed)?,
                is_awaited: stored.is_awaited,
            };
            exchange.progress.peers.insert(member, peer);
            exchange.levels.insert(member, stored.level);
            exchange
                .heard
                .insert(member, (stored.heard, stored.positions));
            if !stored.cursor.is_empty() {
                let reached = Some((stored.cursor, vector(&stored.compared)?));
                exchange.comparisons.insert(member, Comparison { reached });
            }
        }
        Ok(exchange)
    }
}

/// The progress with the present ends of the change log. The command is refused if the cluster is no site.
pub(crate) fn load(txn: &Transaction<'_>) -> Result<Exchange, Stop> {
    let Some(row) = txn.get(&ProgressKey)? else {
        return malformed("the cluster is no site");
    };
    let mut exchange = Exchange::of_row(row)?;
    let (trimmed, last) = ends_of_log(txn)?;
    exchange.progress.trimmed(trimmed);
    exchange.progress.logged(last);
    Ok(exchange)
}

/// Whether this site is still fetching what the other sites had when it joined.
pub(super) fn is_joining(txn: &Transaction<'_>) -> Result<bool, Stop> {
    Ok(txn.get(&ProgressKey)?.is_some_and(|row| row.is_joining))
}

/// The name of a peer that is known to be below a feature level of 16 or more.
pub(super) fn older_peer(txn: &Transaction<'_>, level: u32) -> Result<Option<String>, Stop> {
    let mut peers = txn.get(&ProgressKey)?.unwrap_or_default().peers.into_iter();
    let Some(older) = peers.find(|peer| !peer.heard.is_empty() && peer.level < level) else {
        return Ok(None);
    };
    Ok(Some(
        txn.get(&MemberKey(older.member))?.unwrap_or_default().name,
    ))
}

/// Refuses a command with the name of an [older peer](older_peer), which would stop merging at its rows.
pub(crate) fn require_level_of_peers(
    txn: &Transaction<'_>,
    level: u32,
    refusal: Refusal,
) -> Result<(), Stop> {
    older_peer(txn, level)?.map_or(Ok(()), |name| Err(Stop::Refused(refusal, name)))
}

/// The positions of the last change that was trimmed, and of the last one that was logged.
fn ends_of_log(txn: &Transaction<'_>) -> Result<(Stamp, Stamp), Stop> {
    let trimmed = txn.get(&TrimmedKey)?.unwrap_or_default();
    let trimmed = RowVersion::from_bytes(&trimmed.last)
        .map(timed)
        .unwrap_or_default();
    let last = txn.last_key::<ChangeKey>()?.map(|key| timed(key.0));
    Ok((trimmed, last.unwrap_or(trimmed)))
}

/// Stores the progress. The cluster row repeats what the commands of clients need to know, so that they read no more rows.
pub(super) fn store(txn: &mut Transaction<'_>, exchange: &Exchange) -> Result<(), Stop> {
    if exchange.progress.vector.stamps().count() > limits::SITE_NUMBERS_MAX {
        return refuse(Refusal::TooMany);
    }
    txn.put(&ProgressKey, &exchange.to_row());
    let awaits_sites = !exchange.progress.accepts_writes();
    let serves_own = exchange.brings_data
        && exchange.progress.is_joining
        && exchange.progress.returning.is_none();
    if let Some(cluster) = txn.cluster()?.filter(|row| {
        !row.is_site || row.awaits_sites != awaits_sites || row.serves_own != serves_own
    }) {
        let cluster = ClusterRow {
            is_site: true,
            awaits_sites,
            serves_own,
            ..ClusterRow::clone(&cluster)
        };
        txn.put(&ClusterKey, &cluster);
    }
    Ok(())
}

/// Continues after a restore. The progress is loaded before `begin` logs the first change with the new site number.
pub(crate) fn around_restore(
    txn: &mut Transaction<'_>,
    context: &Context,
    begin: impl FnOnce(&mut Transaction<'_>) -> Result<(), Stop>,
) -> Result<(), Stop> {
    if !context.is_site() {
        return begin(txn);
    }
    let mut exchange = load(txn)?;
    begin(txn)?;
    let (_, position) = ends_of_log(txn)?;
    exchange.progress.restored(position);
    store(txn, &exchange)
}
