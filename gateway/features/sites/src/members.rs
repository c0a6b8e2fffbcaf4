//! The members as the metadata had them at one moment.

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, typed};
use cairn_rpc::quic::PublicKey;
use cairn_rpc::sites::SiteAddress;
use cairn_sites::Vector;
use cairn_wire::metadata::{SharedMember, SiteBacklog, SiteHead, SiteProgress, SitesAnswer};

use crate::SiteError;

/// The members of a cluster that is a site.
#[derive(Debug)]
pub(crate) struct SiteMembers {
    pub(crate) own: SharedMember,
    pub(crate) progress: SiteProgress,
    pub(crate) answer: SitesAnswer,
}

impl SiteMembers {
    /// Returns `None` if the cluster is no site.
    pub(crate) fn of(mut answer: SitesAnswer) -> Option<Self> {
        let progress = *answer.progress.take()?;
        let own = answer
            .members
            .iter()
            .find(|row| row.member == progress.member)?
            .clone();
        Some(Self {
            own,
            progress,
            answer,
        })
    }

    /// Returns the other sites, without removed ones.
    pub(crate) fn peers(&self) -> impl Iterator<Item = &SharedMember> {
        self.answer.members.iter().filter(|row| {
            (!row.removed || planted(Bug::SiteRemovedStillHeard)) && row.member != self.own.member
        })
    }

    /// Finds this site or a peer by its name or its ID. Two sites can have the same name if they have joined at the same time.
    pub(crate) fn named(&self, name: &str) -> Result<&SharedMember, SiteError> {
        let name = typed::trim(name).to_ascii_lowercase();
        let mut found = self
            .peers()
            .chain([&self.own])
            .filter(|row| row.name == name || id(row.member) == name);
        match (found.next(), found.next()) {
            (Some(only), None) => Ok(only),
            (Some(_), Some(_)) => Err(SiteError::Invalid(format!(
                "two sites are named {name}: use the ID of one"
            ))),
            (None, _) => Err(SiteError::NoSuchSite(name)),
        }
    }

    /// Like [`SiteMembers::named`], but refuses this site.
    pub(crate) fn peer_named(&self, name: &str) -> Result<&SharedMember, SiteError> {
        let peer = self.named(name)?;
        if peer.member == self.own.member {
            return Err(SiteError::Invalid(format!(
                "{} is this site; name another one",
                peer.name
            )));
        }
        Ok(peer)
    }

    /// Returns what a peer lacks, if that is known.
    pub(crate) fn backlog_of(&self, member: u32) -> Option<&SiteBacklog> {
        self.answer.backlogs.iter().find(|one| one.member == member)
    }

    /// Returns a member, also if it was removed.
    pub(crate) fn numbered(&self, member: u32) -> Option<&SharedMember> {
        self.answer.members.iter().find(|row| row.member == member)
    }

    /// Returns the member with a key. A site that has returned also has a removed row.
    pub(crate) fn with_key(&self, key: &[u8]) -> Option<&SharedMember> {
        let rows = self.answer.members.iter();
        rows.filter(|row| row.public_key == key)
            .min_by_key(|row| row.removed)
    }

    /// Returns what this site has, and what it has forgotten.
    pub(crate) fn head(&self) -> SiteHead {
        SiteHead {
            member: self.own.member,
            vector: self.progress.vector.clone(),
            horizon: self.progress.horizon.clone(),
            ..SiteHead::default()
        }
    }

    /// Returns a hash that only these sites have.
    pub(crate) fn group(&self) -> Bytes {
        let mut hash = Sha256::new();
        hash.update(&self.answer.sum_key);
        Bytes::copy_from_slice(&hash.finish())
    }

    /// Returns what changes when this cluster returns, or becomes a site once more.
    pub(crate) fn membership(&self) -> String {
        format!("{}-{:.16}", id(self.own.member), hex::encode(self.group()))
    }

    /// Returns the site that has written a version, unless it was removed.
    pub(crate) fn writer(&self, version: &[u8]) -> Option<&SharedMember> {
        let site = RowVersion::from_bytes(version)?.timed()?.site;
        let peers = self
            .progress
            .peers
            .iter()
            .map(|peer| (peer.member, &peer.positions));
        let mut all = peers.chain([(self.own.member, &self.progress.positions)]);
        let (member, _) = all.find(|(_, positions)| {
            Vector::from_bytes(positions).is_some_and(|one| one.get(site).is_some())
        })?;
        self.numbered(member)
    }
}

/// Returns the ID that operators see.
pub(crate) fn id(member: u32) -> String {
    format!("{member:08x}")
}

/// Returns the number with which the site with a key first joins. It is the same whenever the site asks.
pub(crate) fn number_of(key: PublicKey) -> u32 {
    let [a, b, c, d, ..] = key.0;
    u32::from_be_bytes([a, b, c, d]).max(1)
}

/// Returns how a site is called. The state machine has checked the length of its key.
pub(crate) fn address_of(public_key: &[u8], addresses: &[String]) -> SiteAddress {
    SiteAddress {
        addresses: addresses.to_vec(),
        key: PublicKey(public_key.try_into().unwrap_or_default()),
    }
}
