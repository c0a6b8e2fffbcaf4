//! The keys with which sites read each other's session tokens. [`KnownRemovals`] has the rule.
//!
//! ```text
//!   master key, removed members ──> own key ──> every batch for a peer ──> its document sites/credential-key/ID
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_digest::Sha256;
use cairn_keys::{DataKey, MasterKey, open_encryption_key, open_session, seal_encryption_key};
use cairn_objects::{Code, S3Error};
use cairn_sites::KnownRemovals;
use cairn_wire::metadata::{GetSites, SharedMember};
use cairn_wire::sites::CredentialKey;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{Identities, tuning};

/// A key is encrypted like a version of a KMS key with this ID, which none can have. Its site is the number of the version.
const SEALED_AS: &str = "temporary credentials";

/// The key of a peer, encrypted with the master key.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredKey {
    sealed: Vec<u8>,
    removed: BTreeSet<u32>,
}

/// The keys that this site accepts. A cluster that is no site has none.
#[derive(Debug, Default)]
struct AcceptedKeys {
    own: Option<MasterKey>,
    of_peers: Vec<MasterKey>,
    /// See [`joins`].
    joins: u32,
    read_at: Duration,
}

/// The keys as they were last read. One request at a time reads them, for all that wait.
#[derive(Debug, Default)]
pub(crate) struct KnownSiteKeys(tokio::sync::Mutex<Option<Arc<AcceptedKeys>>>);

/// A decrypted session token.
pub(super) struct OpenedToken {
    pub(super) content: Zeroizing<Vec<u8>>,
    pub(super) is_of_peer: bool,
}

fn document_of(member: u32) -> String {
    format!("sites/credential-key/{member:08x}")
}

/// A replaced site key counts like a removed member, because the old master key and an old disk reveal the keys of all peers.
/// Its number is taken from the end of the new key, whereas the number of a member comes from the beginning.
fn removals(members: &[SharedMember]) -> KnownRemovals {
    let number = |row: &SharedMember| match row.public_key.last_chunk() {
        _ if row.removed => Some(row.member),
        Some(end) if row.key_number > 0 => Some(u32::from_be_bytes(*end)),
        Some(_) | None => None,
    };
    KnownRemovals {
        members: members.iter().filter_map(number).collect(),
    }
}

/// Returns a digest of the joins that may have given the root account of the site `own` further buckets, or 0 if there were
/// none. The check of a join cannot see the policies in the operator's session tokens, so those sessions end instead.
fn joins(own: u32, members: &[SharedMember]) -> u32 {
    let has_added = |row: &&SharedMember| {
        if row.member == own {
            !row.token.is_empty()
        } else {
            !row.was_empty
        }
    };
    let digest = |row: &SharedMember| {
        let [a, b, c, d, ..] = Sha256::of(row.member.to_be_bytes());
        u32::from_be_bytes([a, b, c, d])
    };
    let joined = members.iter().filter(has_added);
    joined.map(digest).fold(0, u32::wrapping_add)
}

fn open_key(outer: &MasterKey, member: u32, sealed: &[u8]) -> Option<MasterKey> {
    let key = open_encryption_key(outer, SEALED_AS, member, sealed).ok()?;
    MasterKey::from_bytes(key.as_bytes())
}

impl Identities {
    fn seal_site_key(
        &self,
        outer: &MasterKey,
        member: u32,
        key: &MasterKey,
    ) -> Result<Vec<u8>, S3Error> {
        let failed = || S3Error::new(Code::InternalError);
        let key = DataKey::from_bytes(key.as_bytes()).ok_or_else(failed)?;
        seal_encryption_key(outer, SEALED_AS, member, &key, self.entropy.as_ref())
            .map_err(|_| failed())
    }

    /// Returns the key of the site `own`, encrypted with the key that all sites have. It must not reach a site that is removed
    /// in `members`.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn export_credential_key(
        &self,
        own: u32,
        members: &[SharedMember],
        shared: &MasterKey,
    ) -> Result<CredentialKey, S3Error> {
        let removed = removals(members).members;
        let key = self.master_key().await?.of_shared_sessions(own, &removed);
        Ok(CredentialKey {
            sealed: self.seal_site_key(shared, own, &key)?.into(),
            removed: removed.into_iter().collect(),
        })
    }

    /// Stores the key that a peer has sent, unless it is known.
    ///
    /// # Errors
    /// `ServiceUnavailable`, and `InternalError` if it cannot be decrypted.
    #[boxed]
    pub async fn import_credential_key(
        &self,
        peer: u32,
        sent: &CredentialKey,
        shared: &MasterKey,
    ) -> Result<(), S3Error> {
        let key = open_key(shared, peer, &sent.sealed)
            .ok_or_else(|| S3Error::new(Code::InternalError))?;
        let master = self.master_key().await?;
        let name = document_of(peer);
        let known: StoredKey = self.documents.read_or_default(&name).await?.document;
        if open_key(&master, peer, &known.sealed).as_ref() == Some(&key) {
            return Ok(());
        }
        let stored = StoredKey {
            sealed: self.seal_site_key(&master, peer, &key)?,
            removed: sent.removed.iter().copied().collect(),
        };
        self.documents.overwrite(&name, &stored).await
    }

    /// Returns the key for a new token that all sites should accept. A cached one may have been replaced.
    pub(super) async fn issuing_key(&self) -> Result<MasterKey, S3Error> {
        match &self.keys_read_after(self.clock.monotonic()).await?.own {
            Some(own) => Ok(own.clone()),
            None => self.master_key().await,
        }
    }

    /// Returns the digest of the [`joins`] for a new token.
    pub(super) async fn present_joins(&self) -> Result<u32, S3Error> {
        Ok(self.keys_read_after(self.clock.monotonic()).await?.joins)
    }

    /// Returns whether a token has the present digest of the [`joins`]. It can be newer than the cached one.
    pub(super) async fn has_same_joins(&self, of_token: u32) -> Result<bool, S3Error> {
        let since = self.clock.monotonic().saturating_sub(tuning::CACHED_FOR);
        Ok(self.keys_read_after(since).await?.joins == of_token
            || self.present_joins().await? == of_token)
    }

    /// Decrypts a session token of this cluster or of another site.
    pub(super) async fn open_token(
        &self,
        access_key: &str,
        token: &str,
    ) -> Result<OpenedToken, S3Error> {
        let open = |key: &MasterKey, is_of_peer| {
            let content = open_session(key, access_key, token)?;
            Some(OpenedToken {
                content,
                is_of_peer,
            })
        };
        if let Some(opened) = open(&self.master_key().await?, false) {
            return Ok(opened);
        }
        let now = self.clock.monotonic();
        let mut is_site = false;
        // The token can be newer than the cached keys.
        for since in [now.saturating_sub(tuning::CACHED_FOR), now] {
            let keys = self.keys_read_after(since).await?;
            let own = keys.own.as_ref().and_then(|key| open(key, false));
            if let Some(opened) =
                own.or_else(|| keys.of_peers.iter().find_map(|key| open(key, true)))
            {
                return Ok(opened);
            }
            is_site = keys.own.is_some();
        }
        if !is_site {
            return Err(S3Error::new(Code::InvalidToken));
        }
        let message = "The session token is not valid at this site. Temporary credentials end when a site is removed or \
                       rotates its master key, and those of root or of an older release work only at the site that has \
                       issued them.";
        Err(S3Error::because(Code::InvalidToken, message))
    }

    async fn keys_read_after(&self, since: Duration) -> Result<Arc<AcceptedKeys>, S3Error> {
        let mut known = self.site_keys.0.lock().await;
        if let Some(keys) = known.as_ref().filter(|keys| keys.read_at > since) {
            return Ok(Arc::clone(keys));
        }
        let keys = Arc::new(Box::pin(self.read_site_keys()).await?);
        *known = Some(Arc::clone(&keys));
        Ok(keys)
    }

    async fn read_site_keys(&self) -> Result<AcceptedKeys, S3Error> {
        let mut keys = AcceptedKeys {
            read_at: self.clock.monotonic(),
            ..AcceptedKeys::default()
        };
        let sites = self.metadata.sites(GetSites {}).await?;
        let Some(progress) = &sites.progress else {
            return Ok(keys);
        };
        let master = self.master_key().await?;
        keys.joins = joins(progress.member, &sites.members);
        let removals = removals(&sites.members);
        keys.own = Some(master.of_shared_sessions(progress.member, &removals.members));
        for peer in &progress.peers {
            let name = document_of(peer.member);
            let stored: StoredKey = self.documents.read_or_default(&name).await?.document;
            let of_key = KnownRemovals {
                members: stored.removed,
            };
            if removals.trust(peer.member, &of_key) {
                keys.of_peers
                    .extend(open_key(&master, peer.member, &stored.sealed));
            }
        }
        Ok(keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_join_that_can_bring_buckets_ends_the_sessions_of_the_operator() {
        let site = |member, token: &'static str, was_empty| SharedMember {
            member,
            token: token.into(),
            was_empty,
            ..SharedMember::default()
        };
        let mut members = vec![site(1, "", false)];
        assert_eq!(joins(1, &members), 0);
        members.push(site(2, "token", true));
        assert_eq!(joins(1, &members), 0);
        assert_ne!(joins(2, &members), 0);
        members.push(site(3, "token", false));
        let united = joins(1, &members);
        assert_ne!(united, 0);
        members[2].removed = true;
        assert_eq!(joins(1, &members), united);
    }
}
