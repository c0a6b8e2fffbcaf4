//! Holds back the work on a shared destination until the sites with lower numbers have done it. No site waits for a higher
//! one, so no two wait for each other.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_service::heard_sites::replication_document;
use cairn_wire::metadata as wire;

use super::note::{BusyDestination, SiteNote, has_caught_up};
use crate::{rows, tuning};

/// What a site had received of this one when its own change log had a certain end.
#[derive(Clone, Debug)]
struct Milestone {
    received: Bytes,
    end: Bytes,
}

/// A site that comes before this one. The positions are those of the change log here.
#[derive(Debug, Default)]
struct EarlierSite {
    received: Bytes,
    done: Bytes,
    work: Option<BusyDestination>,
    /// A busy site never reaches its newest milestone, so an older one is kept until it is reached.
    next: Option<Milestone>,
}

impl EarlierSite {
    fn hear(&mut self, newest: Milestone, work: Option<&BusyDestination>) {
        let is_reached = |one: &Milestone| work.is_none_or(|work| work.done.bytes >= one.end);
        self.received = newest.received.clone();
        self.work = work.cloned();
        if let Some(reached) = self.next.take_if(|next| is_reached(next)) {
            self.done = reached.received;
        }
        if is_reached(&newest) {
            self.done = newest.received;
        } else if self.next.is_none() {
            self.next = Some(newest);
        }
    }

    fn allows(&self, position: &Bytes, now_ms: u64) -> bool {
        let is_overdue = rows::time_ms(position).saturating_add(tuning::SITE_PATIENCE_MS) < now_ms;
        *position <= self.done || *position > self.received && is_overdue
    }
}

/// The sites for which a destination waits. One that is not shared waits for none.
#[derive(Debug, Default)]
pub(crate) struct SitePrecedence {
    earlier: BTreeMap<u32, EarlierSite>,
    /// Whether this site is joining or was restored.
    is_behind: bool,
    valid_until: Duration,
}

impl SitePrecedence {
    /// Reads the notes of the other sites, unless that was done a moment ago.
    pub(crate) async fn update(
        &mut self,
        service: &Service,
        row: &wire::Destination,
    ) -> Result<(), S3Error> {
        let now = service.clock.monotonic();
        if !rows::is_shared(row) || now < self.valid_until {
            return Ok(());
        }
        let progress = service
            .path
            .metadata
            .site_progress(wire::GetSiteProgress {})
            .await?;
        let mut before = std::mem::take(&mut self.earlier);
        for peer in &progress.peers {
            if peer.member > progress.member || service.is_site_away(peer.member).await? {
                continue;
            }
            let name = replication_document(peer.member);
            let note: SiteNote = service.documents.read_or_default(&name).await?.document;
            if let Some(received) = note.received.get(&progress.member) {
                let newest = Milestone {
                    received: received.bytes.clone(),
                    end: note.end.bytes.clone(),
                };
                let mut site = before.remove(&peer.member).unwrap_or_default();
                site.hear(newest, note.work_on(row));
                self.earlier.insert(peer.member, site);
            }
        }
        self.is_behind = !has_caught_up(&progress);
        self.valid_until = now + tuning::LOOK_AT_SITES;
        Ok(())
    }

    /// Returns whether this site may deal with the change at a position.
    pub(crate) fn allows_change(&self, position: &Bytes, now_ms: u64) -> bool {
        !self.is_behind
            && self
                .earlier
                .values()
                .all(|site| site.allows(position, now_ms))
    }

    /// Returns whether this site may go on with a pass that has begun at a position.
    pub(crate) fn allows_pass(&self, position: &Bytes, now_ms: u64) -> bool {
        let mut work = self.earlier.values().filter_map(|site| site.work.as_ref());
        self.allows_change(position, now_ms) && !work.any(|work| work.has_pass)
    }

    /// Returns a site before this one whose versions do not arrive in the destination.
    pub(super) fn troubled_site(&self) -> Option<u32> {
        let has_problem =
            |site: &EarlierSite| site.work.as_ref().is_some_and(|work| work.has_problem);
        let mut sites = self.earlier.iter();
        sites.find_map(|(member, site)| has_problem(site).then_some(*member))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::LogPosition;

    fn at(number: u8) -> Bytes {
        vec![number].into()
    }

    fn hear(site: &mut EarlierSite, received: u8, end: u8, done: Option<u8>) {
        let work = done.map(|done| BusyDestination {
            done: LogPosition { bytes: at(done) },
            ..BusyDestination::default()
        });
        site.hear(
            Milestone {
                received: at(received),
                end: at(end),
            },
            work.as_ref(),
        );
    }

    #[test]
    fn a_site_follows_one_that_is_always_busy() {
        let mut site = EarlierSite::default();
        hear(&mut site, 1, 10, Some(5));
        hear(&mut site, 2, 20, Some(9));
        assert!(!site.allows(&at(1), 0));
        hear(&mut site, 3, 30, Some(15));
        assert!(site.allows(&at(1), 0) && !site.allows(&at(2), 0));
        hear(&mut site, 4, 40, None);
        assert!(site.allows(&at(4), 0) && !site.allows(&at(5), 0));
    }

    #[test]
    fn only_a_change_that_the_earlier_site_does_not_receive_stops_waiting() {
        let mut site = EarlierSite::default();
        hear(&mut site, 1, 10, Some(5));
        let late_ms = tuning::SITE_PATIENCE_MS + 1;
        assert!(!site.allows(&at(1), late_ms) && site.allows(&at(2), late_ms));
    }
}
