//! Decides which site does the work that would lead to duplicates if all of them did it.

use cairn_model::planted::{Bug, planted};
use cairn_sites::Vector;
use cairn_wire::metadata::{HeardSite, SitePeer, SiteProgress};

use crate::sites::conflicts::stamp_of;

/// Whether this site has the lowest number of all members.
pub(crate) fn leads(progress: &SiteProgress) -> bool {
    progress
        .peers
        .iter()
        .all(|peer| peer.member > progress.member)
}

/// Whether this site carries out the lifecycle rules for a version. That is the site which has written it, or the leading
/// one if that site was removed.
pub(crate) fn applies_lifecycle(progress: &SiteProgress, version: &[u8]) -> bool {
    let site = stamp_of(version).site;
    let has_written =
        |positions: &[u8]| Vector::from_bytes(positions).is_some_and(|all| all.get(site).is_some());
    has_written(&progress.positions)
        || leads(progress)
            && !progress
                .peers
                .iter()
                .any(|peer| has_written(&peer.positions))
        || planted(Bug::ExchangeLifecycleEverywhere)
}

/// How far the changes of a peer are merged here. Its later stamps exceed all that it had when it confirmed its vector.
pub(crate) fn heard(peer: &SitePeer) -> HeardSite {
    let newest = Vector::from_bytes(&peer.confirmed).and_then(|vector| vector.newest());
    HeardSite {
        member: peer.member,
        until_ms: newest.unwrap_or_default().time_ms,
    }
}
