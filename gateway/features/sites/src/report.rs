//! What operators see of the sites. Any gateway can tell it, also while all lines are down.

use cairn_api::sites::{Bandwidth, LostChanges, PeerReport, Report, ShadowedBucket, SiteName};
use cairn_boxed::boxed;
use cairn_objects::Timestamp;
use cairn_wire::metadata::{GetHolds, QueuesAnswer, SharedMember, SiteBacklog};
use cairn_wire::sites::RepairOrder;

use crate::bandwidth::StoredBandwidth;
use crate::lacks::OwedList;
use crate::line_state::LineState;
use crate::members::{self, SiteMembers};
use crate::{Exchange, SiteError, documents, floor, orders, restrictions, tuning};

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
    // A site that answers and is refused must not be shown as offline.
    let is_refused = floor::require(&peer.name, line.level)
        .is_err_and(|fault| line.problem == Some(fault.to_string()));
    let (has_contact, is_silent) = (line.contact_ms != 0, line.is_silent(now_ms) && !is_refused);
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
            let line = LineState::read(service, peer.member).await?;
            lines.push((peer, line, service.first_queues(peer.member).await?));
        }
        let mut owed = OwedList::read(service).await?;
        let holds = service.path.metadata.holds(GetHolds {}).await?.holds;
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
        let stored: StoredBandwidth = documents::read(service, documents::BANDWIDTH).await?;
        let bandwidth = Bandwidth::from(stored);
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
