//! Tells the other sites the new key of a site that has rotated its master key.
//!
//! ```text
//!   rotation ──> the site uses only its new key ──> its lines fail ──> either end sends a Probe ──> Rekey at the peer
//!            └─> Rekey of its own row ──────────────────────────────> deltas, also through other sites
//! ```
//!
//! Each step follows from the stored state, so a kill or an absent peer only delays the next step. The earlier keys sign the new
//! key, so a probe works even if both sites have rotated and neither knows the key of the other.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_rpc::quic::NodeKey;
use cairn_wire::metadata::SharedMember;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::sites::{KeyEndorsement, KeySuccession, Probe};

use crate::error::ExchangeFault;
use crate::members::{SiteMembers, address_of};
use crate::position::{stamp, vector};
use crate::{Exchange, SiteError, tuning};

fn signed_text(succession: &KeySuccession) -> Vec<u8> {
    [
        b"cairn key succession 1".as_slice(),
        &succession.member.to_be_bytes(),
        &succession.key_number.to_be_bytes(),
        &succession.public_key,
    ]
    .concat()
}

fn public_bytes(key: &NodeKey) -> Bytes {
    Bytes::copy_from_slice(&key.public().0)
}

/// Returns whether a succession replaces the key in the row of its member.
fn succeeds(succession: &KeySuccession, row: &SharedMember) -> bool {
    let mut endorsements = succession.endorsements.iter();
    let endorsement = endorsements.find(|one| one.former_key == row.public_key);
    let key = address_of(&row.public_key, &[]).key;
    succession.key_number > row.key_number
        && endorsement.is_some_and(|one| key.verifies(&signed_text(succession), &one.signature))
}

impl SiteMembers {
    /// Returns the names of the peers that have not reported to have the row of this site with this key.
    fn unconfirmed(&self, key: &[u8]) -> Vec<String> {
        let has_confirmed = |row: &SharedMember| {
            let mut peers = self.progress.peers.iter();
            let peer = peers.find(|peer| peer.member == row.member);
            self.own.public_key == key
                && peer.is_some_and(|peer| vector(&peer.heard).covers(stamp(&self.own.stamp)))
        };
        let others = self.peers().filter(|row| !has_confirmed(row));
        others.map(|row| row.name.clone()).collect()
    }
}

impl Exchange {
    /// Returns the current key of the site `member`, signed with its earlier keys, or `None` before its first rotation.
    async fn succession(&self, member: u32) -> Result<Option<KeySuccession>, ExchangeFault> {
        let master = self.service.identities.master_key().await?;
        if master.position() == 0 {
            return Ok(None);
        }
        // The peer will call back, and must then find the announced key.
        self.current_key().await?;
        let cluster = self.service.cluster().read_cluster().await?.cluster;
        let failed = |error| ExchangeFault::Here(format!("the key of the site: {error}"));
        let key = NodeKey::from_seed(&master.of_site(&cluster)).map_err(failed)?;
        let mut succession = KeySuccession {
            member,
            key_number: u32::try_from(master.position()).unwrap_or(u32::MAX),
            public_key: public_bytes(&key),
            endorsements: Vec::new(),
        };
        let text = signed_text(&succession);
        for earlier in master.predecessors().take(tuning::ENDORSEMENTS_MAX) {
            let former = NodeKey::from_seed(&earlier.of_site(&cluster)).map_err(failed)?;
            succession.endorsements.push(KeyEndorsement {
                former_key: public_bytes(&former),
                signature: former.sign(&text).map_err(failed)?.into(),
            });
        }
        Ok(Some(succession))
    }

    /// Stores the announced key of a member, if the key that this site knows has signed it.
    async fn accept(&self, members: &SiteMembers, new: KeySuccession) -> Result<(), SiteError> {
        let row = members.numbered(new.member);
        let Some(row) = row.filter(|row| succeeds(&new, row)) else {
            return Ok(());
        };
        self.change_sites(Change::Rekey(SharedMember {
            member: new.member,
            public_key: new.public_key,
            key_number: new.key_number,
            ..SharedMember::default()
        }))
        .await?;
        tracing::info!(
            site = row.name,
            "a site has a new key, and its old key is no longer accepted"
        );
        Ok(())
    }

    /// Accepts the key in the probe of another site, and returns the probe of this site.
    #[boxed]
    pub(crate) async fn trade_keys(&self, received: Probe) -> Result<Probe, SiteError> {
        let Some(members) = self.members().await? else {
            return Ok(Probe::default());
        };
        let own = members.own.member;
        if let Some(new) = received.succession.filter(|new| new.member != own) {
            self.accept(&members, new).await?;
        }
        let succession = self.succession(own).await?;
        Ok(Probe { succession })
    }

    /// Writes the current key into the row of this site, if the master key was rotated.
    #[boxed]
    pub(crate) async fn publish_key(&self, members: &SiteMembers) -> Result<(), SiteError> {
        if *members.own.public_key != self.current_key().await?.public().0
            && let Some(own) = self.succession(members.own.member).await?
        {
            self.accept(members, own).await?;
        }
        Ok(())
    }

    /// Announces the key of this site after a rotation, and waits a while for the peers. Returns the names of the peers that
    /// have not confirmed the key, or `None` if the store is no site.
    ///
    /// # Errors
    /// The metadata cannot be reached.
    #[boxed]
    pub async fn confirm_key(&self) -> Result<Option<Vec<String>>, SiteError> {
        let clock = &self.service.clock;
        let until = clock.monotonic() + tuning::CONFIRMATION_PATIENCE;
        while let Some(members) = self.read_members().await? {
            // A restored store has no key before its release, and announces the new key afterwards.
            let Ok(key) = self.current_key().await else {
                return Ok(Some(members.unconfirmed(&[])));
            };
            self.publish_key(&members).await?;
            let unconfirmed = members.unconfirmed(&key.public().0);
            if unconfirmed.is_empty() || clock.monotonic() >= until {
                return Ok(Some(unconfirmed));
            }
            clock.sleep(tuning::PULL_LOOK).await;
        }
        Ok(None)
    }
}
