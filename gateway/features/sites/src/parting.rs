//! Refuses to part from a site while one of the two sites still needs the other's data.

use cairn_api::sites::{PeerReport, Report};
use cairn_boxed::boxed;

use crate::error::ExchangeFault;
use crate::{Exchange, SiteError};

/// Returns what would be lost if this site stopped exchanging data with `peer`, and how to prevent the loss.
fn loss(report: &Report, peer: &PeerReport) -> Option<String> {
    let name = &peer.site.name;
    let has_owed_versions = peer.missing.iter().any(|one| one.owed_versions > 0);
    if let Some(chunks @ 1..) = report.unreadable_chunks {
        Some(format!(
            "this site has unreadable chunks ({chunks}), and could no longer heal them from {name}. Wait until `cairn site list` shows no unreadable chunks"
        ))
    } else if !is_connected(peer) {
        // A lost site can neither send its data nor be healed.
        None
    } else if let Some(chunks @ 1..) = peer.unreadable_chunks {
        Some(format!(
            "{name} has unreadable chunks ({chunks}), and could no longer heal them from this site. Wait until `cairn site list` shows no unreadable chunks"
        ))
    } else {
        has_owed_versions.then(|| {
            format!("{name} owes this site versions that it cannot read. Upload or delete the versions that `cairn site list` names")
        })
    }
}

/// Returns the changes that a working site is known not to have delivered.
fn unsent_changes(peer: &PeerReport) -> Option<String> {
    let missing = peer.missing.as_ref()?;
    (is_connected(peer) && (missing.bytes > 0 || !missing.buckets.is_empty())).then(|| {
        format!(
            "changes from {} are still arriving. Run `cairn site leave` at that site, which sends them first",
            peer.site.name
        )
    })
}

fn is_connected(peer: &PeerReport) -> bool {
    peer.last_contact.is_some() && !peer.is_silent
}

impl Exchange {
    /// Checks that removing another site loses nothing that could still be saved.
    ///
    /// # Errors
    /// `Conflict` with the cause, and see [`SiteError`].
    #[boxed]
    pub async fn check_removal(&self, name: &str) -> Result<(), SiteError> {
        let members = self.require_members().await?;
        let site = members.named(name)?;
        let id = crate::members::id(site.member);
        let is_refused = matches!(
            self.require_floor(site).await,
            Err(ExchangeFault::BelowFloor(_))
        );
        let refusal = is_refused.then(|| {
            format!(
                "the changes of {} wait there. Stop all its processes and upgrade it",
                site.name
            )
        });
        let report = self.report().await?;
        let peer = report.peers.iter().find(|peer| peer.site.id == id);
        let cause = peer.and_then(|peer| loss(&report, peer).or_else(|| unsent_changes(peer)));
        match refusal.or(cause) {
            Some(cause) => Err(SiteError::Conflict(format!(
                "{cause}, or accept the loss with `cairn site remove {} --force`",
                name.trim()
            ))),
            None => Ok(()),
        }
    }

    /// Checks that no site needs this site's data or the reverse, after they have exchanged their last changes.
    pub(crate) async fn check_departure(&self) -> Result<(), SiteError> {
        let report = self.report().await?;
        match report.peers.iter().find_map(|peer| loss(&report, peer)) {
            Some(cause) => Err(SiteError::Conflict(format!(
                "{cause}, or accept the loss with `cairn site leave --force`"
            ))),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_api::sites::MissingChanges;

    use super::*;

    #[test]
    fn only_data_that_can_still_be_saved_keeps_two_sites_together() {
        for (here, there, owed_versions, bytes, is_silent, expected) in [
            (0, 0, 0, 0, false, ""),
            (3, 0, 0, 0, true, "this site has unreadable chunks (3)"),
            (0, 2, 0, 0, false, "west has unreadable chunks (2)"),
            (0, 0, 1, 0, false, "west owes"),
            (0, 0, 0, 7, false, "changes from west"),
            (0, 2, 1, 7, true, ""),
        ] {
            let mut peer = PeerReport {
                unreadable_chunks: Some(there),
                last_contact: Some("now".to_owned()),
                is_silent,
                missing: Some(MissingChanges {
                    bytes,
                    owed_versions,
                    ..MissingChanges::default()
                }),
                ..PeerReport::default()
            };
            "west".clone_into(&mut peer.site.name);
            let report = Report {
                unreadable_chunks: Some(here),
                ..Report::default()
            };
            let cause = loss(&report, &peer).or_else(|| unsent_changes(&peer));
            let cause = cause.unwrap_or_default();
            assert!(cause.starts_with(expected), "{cause}");
            assert_eq!(cause.is_empty(), expected.is_empty(), "{cause}");
        }
    }
}
