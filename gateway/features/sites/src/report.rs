//! What operators see of the sites. Any gateway can tell it, also while all lines are down.

use cairn_boxed::boxed;
use cairn_objects::Timestamp;
use cairn_wire::metadata::{QueuesAnswer, SharedMember, SiteBacklog};
use cairn_wire::sites::RepairOrder;
use serde::{Deserialize, Serialize};

use crate::lacks::{self, OwedList};
use crate::line::LineState;
use crate::members::{self, SiteMembers};
use crate::{
    Bandwidth, Exchange, LocalBucket, MergeRestriction, MissingChanges, NewBuckets, SiteError,
    documents, orders, restrictions, tuning,
};

/// The sites as one of them sees them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// Whether this cluster is a site, and accepts writes.
    pub state: State,
    /// Why `/health/ready` fails at this gateway, although it answers requests.
    #[serde(default)]
    pub unready: Option<String>,
    /// Why the state or the options of this cluster keep it from replicating, with the remedy.
    #[serde(default)]
    pub cut_off: Option<String>,
    /// The removed sites whose owed versions have never arrived.
    #[serde(default)]
    pub lost: Vec<LostChanges>,
    /// This site.
    pub site: Option<SiteName>,
    /// The other sites.
    pub peers: Vec<PeerReport>,
    /// The deletions that this site remembers for the others.
    pub tombstones: u64,
    /// The open conflicts in buckets whose owners decide them.
    pub undecided_conflicts: u64,
    /// The chunks that this site cannot read, if it can tell that now.
    #[serde(default)]
    pub unreadable_chunks: Option<u64>,
    /// Buckets of other sites that clients cannot reach here, because a local bucket or one of another owner has their name.
    pub shadowed_buckets: Vec<ShadowedBucket>,
    /// What merges at this site have made stricter in the last week, and claim mappings in conflict, oldest first.
    #[serde(default)]
    pub restrictions: Vec<MergeRestriction>,
    /// The limits for what this site receives.
    pub bandwidth: Bandwidth,
    /// What the new buckets of this site are like.
    #[serde(default)]
    pub new_buckets: Option<NewBuckets>,
    /// The first local buckets of all sites.
    #[serde(default)]
    pub local_buckets: Vec<LocalBucket>,
    /// The buckets of this site whose sharing is unfinished. What the other sites lack is unknown meanwhile.
    #[serde(default)]
    pub sharing_buckets: Vec<String>,
    /// What the operator must know about a join. Only its response has this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub join_warnings: Vec<String>,
}

/// The owed versions of a site that was removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LostChanges {
    /// The name that the site had.
    pub site: String,
    /// Its buckets with owed versions.
    pub buckets: Vec<crate::IncompleteBucket>,
}

/// The state of a cluster among the sites.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// The cluster is no site.
    #[default]
    Alone,
    /// The site does not have everything of the others yet, and answers no clients.
    Joining,
    /// The site has joined with data. It serves its own buckets, and the sites do not have everything of each other yet.
    Uniting,
    /// The site was restored from a backup, and accepts no writes until it has heard from all others.
    CatchingUp,
    /// The site accepts writes.
    Ready,
    /// Another site has removed this one. It accepts no writes.
    Removed,
}

/// A site.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SiteName {
    /// Its name.
    pub name: String,
    /// Its ID, which no other site has had.
    pub id: String,
    /// The addresses of its gateways.
    pub addresses: Vec<String>,
}

/// Another site.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PeerReport {
    /// Which one it is.
    #[serde(flatten)]
    pub site: SiteName,
    /// The changes of this site that it has not reported to have. This and the next two are `None` while it has to compare
    /// all rows.
    pub pending_changes: Option<u64>,
    /// The bytes that these changes have written.
    pub pending_bytes: Option<u64>,
    /// The age of the oldest of them, or 0.
    pub lag_seconds: Option<u64>,
    /// When its last batch has arrived.
    pub last_contact: Option<String>,
    /// Whether that is longer ago than on a working line, or a call has failed since.
    #[serde(default)]
    pub is_silent: bool,
    /// How far its clock was ahead of that of this site then.
    pub clock_offset_ms: Option<i64>,
    /// The bytes of batches and chunks that have arrived from it.
    pub received_bytes: u64,
    /// Its versions that are being transferred.
    pub waiting_versions: u64,
    /// Their length.
    pub waiting_bytes: u64,
    /// What this site lacks of it. Older releases do not tell that.
    #[serde(default)]
    pub missing: Option<MissingChanges>,
    /// The deleted and overwritten versions that this site keeps until the peer has fetched them.
    #[serde(default)]
    pub held_versions: u64,
    /// Their length.
    #[serde(default)]
    pub held_bytes: u64,
    /// Why its changes, or one of them, do not arrive.
    pub problem: Option<String>,
    /// The site through which it is reached, if neither it nor this one has an address.
    #[serde(default)]
    pub relay: Option<String>,
    /// The options in which its gateways differ from those of this site.
    #[serde(default)]
    pub different_options: Vec<String>,
    /// The buckets that differed at the last comparison of the sums, apart from changes on their way.
    #[serde(default)]
    pub different_buckets: u64,
    /// Whether accounts, their records or access keys differ, apart from changes on their way.
    #[serde(default)]
    pub accounts_differ: bool,
    /// The chunks that it could not read at the last contact, unless its release does not tell that.
    #[serde(default)]
    pub unreadable_chunks: Option<u64>,
    /// The unreadable chunks of this site that were replaced by its copies.
    #[serde(default)]
    pub healed_chunks: u64,
    /// Whether a repair that this site has ordered is unfinished.
    #[serde(default)]
    pub repairing: bool,
}

/// A bucket whose name another one has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShadowedBucket {
    /// The name.
    pub name: String,
    /// The account that owns it.
    pub owner: String,
}

fn name_of(row: &SharedMember) -> SiteName {
    SiteName {
        name: row.name.clone(),
        id: members::id(row.member),
        addresses: row.addresses.clone(),
    }
}

/// Returns 0 only if nothing waits.
fn lag_seconds(backlog: &SiteBacklog, line: &LineState, now_ms: u64) -> u64 {
    if backlog.changes == 0 {
        return 0;
    }
    let mut since_ms = backlog.oldest_ms;
    if line.oldest_ms == backlog.oldest_ms {
        since_ms = since_ms.min(line.oldest_seen_ms);
    }
    (now_ms.saturating_sub(since_ms) / 1_000).max(1)
}

fn peer_report(
    members: &SiteMembers,
    peer: &SharedMember,
    line: LineState,
    order: &RepairOrder,
    now_ms: u64,
) -> PeerReport {
    let backlog = members.backlog_of(peer.member);
    let lag_seconds = backlog.map(|backlog| lag_seconds(backlog, &line, now_ms));
    let repairing = orders::is_pending(order, &line);
    let (has_contact, is_silent) = (line.contact_ms != 0, line.is_silent(now_ms));
    let problem = if line.stored_ms != 0 && line.stored_ms + tuning::STATE_VALID_MS < now_ms {
        Some("no gateway with --sites or --site-listen pulls from it".to_owned())
    } else {
        line.problem.or(line.stuck)
    };
    PeerReport {
        site: name_of(peer),
        pending_changes: backlog.map(|backlog| backlog.changes),
        pending_bytes: backlog.map(|backlog| backlog.written),
        lag_seconds,
        last_contact: has_contact.then(|| Timestamp::from_millis(line.contact_ms).to_iso8601()),
        is_silent,
        clock_offset_ms: has_contact.then_some(line.clock_offset_ms),
        received_bytes: line.received_bytes,
        waiting_versions: line.waiting_versions,
        waiting_bytes: line.waiting_bytes,
        missing: None,
        held_versions: 0,
        held_bytes: 0,
        problem,
        relay: line.relay,
        different_options: line.different_options,
        different_buckets: line.different_buckets,
        accounts_differ: line.accounts_differ,
        unreadable_chunks: line.unreadable_there,
        healed_chunks: line.healed_chunks,
        repairing,
    }
}

impl Exchange {
    /// Describes the peers, and what is lost of removed sites.
    async fn report_others(
        &self,
        members: &SiteMembers,
    ) -> Result<(Vec<PeerReport>, Vec<LostChanges>), SiteError> {
        let service = &self.service;
        // A change moves from the line to a queue and then to the owed versions, so none is missed in this order.
        let mut lines = Vec::new();
        for peer in members.peers() {
            let line: LineState =
                documents::read(service, &documents::of_line(peer.member)).await?;
            lines.push((peer, line, service.first_queues(peer.member).await?));
        }
        let (mut owed, holds) = (OwedList::read(service).await?, lacks::holds(service).await?);
        owed.follow_returns(members);
        let mut peers = Vec::new();
        for (peer, line, queues) in lines {
            let missing = Some(owed.missing(peer.member, &line, queues));
            let order = orders::read(service, peer.member).await?;
            let held = holds.iter().filter(|hold| hold.member == peer.member);
            peers.push(PeerReport {
                missing,
                held_versions: held.clone().map(|hold| hold.versions).sum(),
                held_bytes: held.map(|hold| hold.bytes).sum(),
                ..peer_report(members, peer, line, &order, service.clock.wall())
            });
        }
        peers.sort_by(|one, other| one.site.name.cmp(&other.site.name));
        let removed = members.answer.members.iter();
        let lost = removed
            .filter(|row| row.removed && owed.names(row.member))
            .map(|row| {
                let missing =
                    owed.missing(row.member, &LineState::default(), QueuesAnswer::default());
                LostChanges {
                    site: row.name.clone(),
                    buckets: missing.buckets,
                }
            });
        Ok((peers, lost.collect()))
    }

    /// Describes the sites.
    ///
    /// # Errors
    /// The metadata cannot be reached.
    #[boxed]
    pub async fn report(&self) -> Result<Report, SiteError> {
        let service = &self.service;
        let bandwidth = documents::read(service, documents::BANDWIDTH).await?;
        let members = self.read_members().await?;
        let standing = self.standing().await?;
        let Some(members) = members else {
            return Ok(Report {
                cut_off: standing.cut_off,
                bandwidth,
                ..Report::default()
            });
        };
        let (mut peers, lost) = self.report_others(&members).await?;
        // The stored state of the lines can be from just before the restart.
        for peer in peers.iter_mut().filter(|_| standing.cut_off.is_some()) {
            peer.problem
                .get_or_insert_with(|| "this site is cut off".to_owned());
        }
        let shadowed = members.answer.shadowed.iter();
        let shadowed_buckets = shadowed
            .map(|row| ShadowedBucket {
                name: row.name.clone(),
                owner: row.owner.clone(),
            })
            .collect();
        let mut restricted =
            restrictions::recent(&members.answer.restrictions, service.clock.wall());
        // The sites must be shown also if a record cannot be read.
        if let Ok(root) = service.identities.root_directory().await {
            restricted.extend(restrictions::of_mappings(&root));
            restricted.sort_by(|one, other| one.time.cmp(&other.time));
        }
        Ok(Report {
            state: standing.state,
            unready: standing.unready.map(str::to_owned),
            cut_off: standing.cut_off,
            lost,
            site: Some(name_of(&members.own)),
            peers,
            tombstones: members.answer.tombstones,
            undecided_conflicts: documents::read(service, documents::UNDECIDED).await?,
            unreadable_chunks: crate::faults::unreadable_chunks(service).await,
            shadowed_buckets,
            new_buckets: Some(members.new_buckets()),
            local_buckets: members.local_buckets(),
            join_warnings: Vec::new(),
            sharing_buckets: members
                .progress
                .sharings
                .iter()
                .map(|one| one.name.clone())
                .collect(),
            restrictions: restricted,
            bandwidth,
        })
    }
}
