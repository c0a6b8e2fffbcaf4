//! Rotates the master key.
//!
//! ```text
//!   every voter confirms the new key ──> RotateMasterKey ──> all gateways notice ──> KMS keys get new versions
//! ```
//!
//! The one command is the whole rotation. If the last step is interrupted, each KMS key is renewed before its next use.

use cairn_api::kms_keys::{KmsKeyStatus, MasterKeyRotation};
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_identity::tuning::CACHED_FOR;
use cairn_keys::{MASTER_KEYS_MAX, MasterKey};
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits::ENCRYPTION_KEY_VERSIONS_MAX;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{KeyState, MasterKeyPlace, MasterKeyRead, Refusal};

use super::KeyError;
use crate::Service;

fn refused(why: impl std::fmt::Display) -> KeyError {
    KeyError::Invalid(format!("the master key was not rotated: {why}"))
}

/// Checks the proof of a copy, which is the proofs of all keys in that copy, in hexadecimal. A restore of a new backup needs
/// only the active key, so an operator may have destroyed the earlier keys.
#[must_use]
pub fn proves_active_key(ring: &MasterKey, proof: &str) -> bool {
    let (active, proofs) = (ring.active(), hex::decode(proof).unwrap_or_default());
    let mut proofs = proofs
        .chunks(active.proof_of_copy().len())
        .take(MASTER_KEYS_MAX);
    proofs.any(|proof| active.is_copy_proven(proof))
}

/// Refuses a rotation after which another site would not recognise this site.
fn check_sites(sites: &wire::SitesAnswer) -> Result<(), KeyError> {
    let Some(progress) = &sites.progress else {
        return Ok(());
    };
    if progress.is_joining {
        return Err(refused(
            "this site is still joining. Wait until `cairn site list` shows it as ready",
        ));
    }
    let is_old = |row: &&wire::SharedMember| {
        let mut peers = progress.peers.iter();
        peers.any(|peer| peer.member == row.member && peer.level < LEVEL_OF_SAFE_DEFAULTS)
    };
    match sites.members.iter().find(is_old) {
        None => Ok(()),
        Some(old) => Err(refused(format_args!(
            "the site {} has not reported feature level {LEVEL_OF_SAFE_DEFAULTS}, so it could not accept the new key of this site. Upgrade and connect that site, or remove it with `cairn site remove`",
            old.name
        ))),
    }
}

/// The operator may be repeating a rotation that took effect, but whose response was lost.
fn obstructed(obstacle: &str, active_key: usize) -> KeyError {
    let text = format!(
        "this request did not rotate the master key: {obstacle}. Key {active_key} is active"
    );
    if active_key == 1 {
        return KeyError::Invalid(text);
    }
    KeyError::Invalid(format!(
        "{text}. If an earlier attempt was interrupted, that attempt may have activated key {active_key}, and the rotation is then complete. `cairn admin rotate-master-key --help` lists what to replace next"
    ))
}

impl Service {
    /// Makes sure that every voter has a new master key. A store that keeps its own key generates the new key.
    ///
    /// # Errors
    /// `Invalid` with the reason why the key cannot be rotated.
    #[boxed]
    pub async fn prepare_master_key(
        &self,
        backup_targets: usize,
    ) -> Result<MasterKeyRotation, KeyError> {
        let confirmed = self.confirm_new_key(MasterKeyRead::Prepared, backup_targets);
        Ok(confirmed.await?.1)
    }

    /// Makes the new master key active. `proof` is the proof of its copy, in hexadecimal.
    ///
    /// # Errors
    /// `Invalid` with the reason why nothing was changed. After any other error, the key may have been rotated.
    #[boxed]
    pub async fn rotate_master_key(
        &self,
        proof: Option<&str>,
        backup_targets: usize,
    ) -> Result<MasterKeyRotation, KeyError> {
        let (old, mut report) = self
            .confirm_new_key(MasterKeyRead::Confirmed, backup_targets)
            .await?;
        let new = old.rotated().ok_or(S3Error::new(Code::InternalError))?;
        let file = report.file.as_deref().unwrap_or("the key file");
        match proof {
            Some(proof) if !proves_active_key(&new, proof) => {
                return Err(refused(format_args!(
                    "the copy does not contain the new key. Copy {file} again"
                )));
            }
            None if report.needs_copy => {
                return Err(refused(format_args!(
                    "the new key has no proven copy. After the next backup, an older copy opens no backup in that target. Copy {file} to another disk or machine, and run `cairn admin rotate-master-key --key-copy COPY`"
                )));
            }
            Some(_) | None => {}
        }
        let predecessors = new.seal_predecessors(self.entropy.as_ref());
        let predecessors = predecessors.map_err(|_| S3Error::new(Code::InternalError))?;
        // A record that cannot be read again would make all secrets unreadable.
        if new
            .active()
            .resolve(&new.check_value(), &predecessors)
            .as_ref()
            != Some(&new)
        {
            return Err(S3Error::new(Code::InternalError).into());
        }
        let command = Command::RotateMasterKey(wire::RotateMasterKey {
            replaces: old.check_value().to_vec().into(),
            check: new.check_value().to_vec().into(),
            predecessors: predecessors.into(),
            is_copied: proof.is_some(),
            origin: None,
        });
        match self.sessions.enter().await?.propose(command).await {
            Ok(_) => {}
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged,
                ..
            }) => {
                return Err(refused("another request has just rotated it"));
            }
            Err(error) => return Err(S3Error::from(error).into()),
        }
        // A gateway caches the key, and then a session that this key has opened.
        self.clock.sleep(2 * CACHED_FOR).await;
        report.active_key = self.identities.read_master_key().await?.position() + 1;
        report.renewed_kms_keys = self.renew_keys().await?;
        Ok(report)
    }

    /// Returns the ring, whose last key every voter has confirmed.
    async fn confirm_new_key(
        &self,
        read: MasterKeyRead,
        backup_targets: usize,
    ) -> Result<(MasterKey, MasterKeyRotation), KeyError> {
        let (views, metadata) = (&self.path.views, &self.path.metadata);
        let what = "Rotations of the master key";
        views
            .require_level(LEVEL_OF_SAFE_DEFAULTS, what, "this request is refused")
            .await?;
        let sites = metadata.sites(wire::GetSites {}).await;
        check_sites(&sites.map_err(S3Error::from)?)?;
        let keys = self.list_keys().await?;
        if let Some(full) = keys
            .iter()
            .find(|key| key.versions >= ENCRYPTION_KEY_VERSIONS_MAX)
        {
            return Err(refused(format_args!(
                "the KMS key {} cannot get another version",
                full.id
            )));
        }
        let answer = metadata.master_key(wire::GetMasterKey { read: read.into() });
        let answer = answer.await.map_err(S3Error::from)?;
        let key = MasterKey::from_message(&answer.key, &answer.ring);
        let key = key.ok_or(S3Error::new(Code::InternalError))?;
        let active_key = key.position() + 1;
        if !answer.obstacle.is_empty() {
            return Err(obstructed(&answer.obstacle, active_key));
        }
        let report = MasterKeyRotation {
            active_key,
            // The next backup locks the old key out of its whole target, so every older copy becomes useless.
            needs_copy: answer.place() != MasterKeyPlace::Elsewhere || backup_targets > 0,
            file: Some(answer.file).filter(|file| !file.is_empty()),
            renewed_kms_keys: 0,
            unconfirmed_sites: None,
        };
        Ok((key, report))
    }

    /// Renews the enabled KMS keys. Returns how many have a version under the active master key.
    async fn renew_keys(&self) -> Result<usize, S3Error> {
        let mut renewed = 0;
        let keys = self.list_keys().await?;
        for key in keys
            .iter()
            .filter(|key| key.status == KmsKeyStatus::Enabled)
        {
            let row = self.read_managed_key(&key.id).await?;
            if let Some(row) = row.filter(|row| row.state() == KeyState::Enabled) {
                if self.has_retired_version(&row).await? {
                    self.renew_key(&row).await?;
                }
                renewed += 1;
            }
        }
        Ok(renewed)
    }
}
