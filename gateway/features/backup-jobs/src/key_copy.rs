//! Asks for proof that the master key has a copy, because a backup is useless if its only key is lost with the store.
//!
//! The client derives the proof from its copy and checks where that copy lies. The store checks the proof, and records the
//! check value of the key, so a new key needs a new proof.

use cairn_api::backups::UncopiedKey;
use cairn_boxed::boxed;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_objects::S3Error;
use cairn_service::crypto::proves_active_key;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;
use cairn_wire::metadata::{GetMasterKey, MasterKeyAnswer, MasterKeyPlace};

use crate::target::Target;
use crate::{BackupError, Backups, TargetAccess, tuning};

/// The document that has the check value, in hexadecimal, if the proof came before [`LEVEL_OF_SAFE_DEFAULTS`].
const EARLY_PROOF: &str = "backups/copied-key";
/// The document that has the check value if the proof was given for a target on a data device. The client then accepts a
/// copy on that device, so the proof covers no other target.
const NEARBY_PROOF: &str = "backups/copied-key-nearby";

/// Whether a request has shown that the master key has a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyProof {
    Valid,
    Absent,
}

/// Returns whether a key is lost with the data disks while the target survives.
fn is_at_risk(place: MasterKeyPlace, is_target_on_data_device: bool) -> bool {
    match place {
        MasterKeyPlace::DataDirectory => true,
        MasterKeyPlace::DataFileSystem => !is_target_on_data_device,
        MasterKeyPlace::Elsewhere => false,
    }
}

fn uncopied(answer: MasterKeyAnswer, target: Option<String>) -> UncopiedKey {
    let file = Some(answer.file).filter(|file| !file.is_empty());
    let file = file.unwrap_or_else(|| "DATA_DIRECTORY/master-key".to_owned());
    UncopiedKey { file, target }
}

impl Backups {
    /// Checks the proof of a request. A wrong proof is refused even if none is needed, because the operator relies on that copy.
    pub(crate) async fn check_key_proof(
        &self,
        proof: Option<&str>,
    ) -> Result<KeyProof, BackupError> {
        let Some(proof) = proof else {
            return Ok(KeyProof::Absent);
        };
        let key = self.service.identities.read_master_key().await?;
        if proves_active_key(&key, proof) {
            return Ok(KeyProof::Valid);
        }
        let why =
            "the copy does not contain the master key of this store, so it cannot restore a backup";
        Err(BackupError::Invalid(why.to_owned()))
    }

    /// Records that the master key has a copy. Call it only for a valid proof, or for a store that was restored with the key.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn record_key_copy(&self) -> Result<(), S3Error> {
        let service = &self.service;
        let check = service.identities.read_master_key().await?.check_value();
        if service.path.views.has_level(LEVEL_OF_SAFE_DEFAULTS).await? {
            service.cluster().record_key_copy(&check).await
        } else {
            let check = hex::encode(check);
            service.documents.overwrite(EARLY_PROOF, &check).await
        }
    }

    /// Records a valid proof that was given for a target.
    pub(crate) async fn record_proof_for(&self, access: &TargetAccess) -> Result<(), BackupError> {
        if !self.archiver()?.is_on_data_device(access).await {
            return Ok(self.record_key_copy().await?);
        }
        let key = self.service.identities.read_master_key().await?;
        let check = hex::encode(key.check_value());
        Ok(self
            .service
            .documents
            .overwrite(NEARBY_PROOF, &check)
            .await?)
    }

    async fn is_key_copied(&self, is_target_on_data_device: bool) -> Result<bool, S3Error> {
        let service = &self.service;
        let key = service.identities.master_key().await?;
        let safeguards = service.cluster().read_cluster().await?.safeguards;
        if safeguards.is_some_and(|recorded| key.active().fits(&recorded.copied_master_key)) {
            return Ok(true);
        }
        let is_proven_in = async |document: &str| -> Result<bool, S3Error> {
            let stored = service.documents.read::<String>(document).await?;
            Ok(stored.is_some_and(|stored| stored.document == hex::encode(key.check_value())))
        };
        Ok(is_proven_in(EARLY_PROOF).await?
            || (is_target_on_data_device && is_proven_in(NEARBY_PROOF).await?))
    }

    async fn locate_key(&self) -> Result<MasterKeyAnswer, S3Error> {
        let answer = self
            .service
            .path
            .metadata
            .master_key(GetMasterKey::default());
        Ok(answer.await?)
    }

    /// Refuses the first use of a target while the master key has no known copy.
    pub(crate) async fn require_key_copy(&self, access: &TargetAccess) -> Result<(), BackupError> {
        let answer = self.locate_key().await?;
        let is_on_data_device = self.archiver()?.is_on_data_device(access).await;
        if is_at_risk(answer.place(), is_on_data_device)
            && !self.is_key_copied(is_on_data_device).await?
        {
            return Err(BackupError::KeyNotCopied(uncopied(answer, None)));
        }
        Ok(())
    }

    /// Returns the master key for the status, if these targets or a first target need proof of its copy.
    pub(crate) async fn uncopied_key(
        &self,
        targets: &[Target],
    ) -> Result<Option<UncopiedKey>, S3Error> {
        // The client checks the copy against the named target, and is stricter if that target survives the data disks.
        let named = targets.iter().min_by_key(|one| one.is_on_own_disks());
        let answer = if named.is_some() {
            self.locate_key().await?
        } else {
            // A new cluster may have no key yet, and its status must not wait for one.
            let (metadata, query) = (
                &self.service.path.metadata,
                Query::GetMasterKey(GetMasterKey::default()),
            );
            match metadata.ask_once(query, tuning::KEY_LOCATION_WITHIN).await {
                Some(Answer::MasterKey(answer)) => answer,
                Some(_) | None => return Ok(None),
            }
        };
        let is_on_own_disks = named.is_some_and(Target::is_on_own_disks);
        if !is_at_risk(answer.place(), is_on_own_disks)
            || self.is_key_copied(is_on_own_disks).await?
        {
            return Ok(None);
        }
        Ok(Some(uncopied(answer, named.map(|one| one.name.clone()))))
    }
}
