//! Rules that all sites carry out.
//!
//! ```text
//!   site with the lowest number   sends, and writes a note: what it has received, and which destinations are behind
//!   each further site             waits until the sites before it are done or away, finds their replicas, sends the rest
//! ```
//!
//! So every site has a position and replica rows of its own, and a takeover needs nothing from the lost site.

mod note;
mod precedence;

use std::collections::BTreeSet;

use cairn_objects::settings::{DestinationBucket, Replication};
use cairn_objects::{Code, S3Error};
use cairn_service::replication::RuleScope;
use cairn_wire::metadata as wire;

pub(crate) use self::precedence::SitePrecedence;
use crate::{Replicator, rows, tuning};

/// The targets that the operator of this site has marked as shared. Another one with the same name can be another store.
#[derive(Debug, Default)]
pub(crate) struct SharedTargets {
    names: BTreeSet<String>,
}

impl SharedTargets {
    /// Returns where new rules apply.
    pub(crate) fn scope_of(&self, rules: &Replication) -> Result<RuleScope, S3Error> {
        let is_shared = |arn: &&str| {
            let target = DestinationBucket::parse(arn).and_then(|named| named.target);
            target.is_some_and(|name| self.names.contains(name))
        };
        let (shared, local): (Vec<_>, Vec<_>) =
            rules.destinations().into_iter().partition(is_shared);
        match (shared.first(), local.first()) {
            (None, _) => Ok(RuleScope::ThisSite),
            (Some(_), None) => Ok(RuleScope::AllSites),
            (Some(shared), Some(local)) => {
                let message = format!(
                    "Sites share all rules of a bucket or none, but {shared} is in a shared target and {local} is not."
                );
                Err(S3Error::because(Code::InvalidRequest, message))
            }
        }
    }

    /// Returns whether this site may send versions to a shared destination.
    fn reach(&self, row: &wire::Destination) -> bool {
        row.target.is_empty() || self.names.contains(&row.target)
    }
}

impl Replicator {
    pub(crate) async fn shared_targets(&self) -> Result<SharedTargets, S3Error> {
        let shared = self.targets().await?.into_iter().filter(|one| one.shared);
        Ok(SharedTargets {
            names: shared.map(|one| one.name).collect(),
        })
    }

    /// Returns why this site must send nothing to a shared destination. A removed one would undo what the others have sent.
    pub(crate) async fn reason_to_rest(
        &self,
        row: &wire::Destination,
    ) -> Result<Option<String>, S3Error> {
        if !rows::is_shared(row) {
            return Ok(None);
        }
        if !self.shared_targets().await?.reach(row) {
            return Ok(Some(format!(
                "This site has no shared target {0}, so it cannot take over. Use `cairn admin target add {0} URL --shared`.",
                row.target
            )));
        }
        let progress = self
            .service
            .path
            .metadata
            .site_progress(wire::GetSiteProgress {})
            .await;
        let is_starting =
            self.service.clock.wall().abs_diff(self.started_ms) < tuning::FIRST_CONTACT_MS;
        let mut reason = None;
        let progress = progress?;
        if progress.returning.is_some() {
            reason = Some("This site is returning, and has not caught up with the others.");
        }
        for peer in progress.peers {
            let contact = self.service.peer_contact(peer.member).await?;
            if contact.is_removed {
                reason = Some("This site was removed, so the other sites carry out the rules.");
            } else if is_starting && contact.contact_ms < self.started_ms {
                reason.get_or_insert(
                    "This gateway has just started, and waits for news of the other sites.",
                );
            }
        }
        Ok(reason.map(str::to_owned))
    }

    /// Returns why the changes of a shared destination wait at this site, if that is not its own work.
    pub(crate) async fn site_problem(
        &self,
        row: &wire::Destination,
    ) -> Result<Option<String>, S3Error> {
        if !rows::is_shared(row) {
            return Ok(None);
        }
        if let Some(reason) = self.reason_to_rest(row).await? {
            return Ok(Some(reason));
        }
        let mut precedence = SitePrecedence::default();
        precedence.update(&self.service, row).await?;
        let Some(member) = precedence.troubled_site() else {
            return Ok(None);
        };
        let sites = self.service.path.metadata.sites(wire::GetSites {}).await;
        let mut members = sites?.members.into_iter();
        let site = members.find(|site| site.member == member);
        Ok(site.map(|site| {
            format!(
                "The site {} sends the versions, and shows why they wait.",
                site.name
            )
        }))
    }
}
