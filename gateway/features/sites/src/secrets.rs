//! Secret keys and KMS keys in deltas. Each site has a master key of its own, so the sender encrypts them with a key that all
//! sites have, and the receiver with its master key.

use bytes::Bytes;
use cairn_keys::{
    DataKey, MasterKey, open_encryption_key, open_user, seal_encryption_key, seal_user,
};
use cairn_service::Service;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{SharedRow, SiteDelta, User};
use cairn_world::Entropy;

use crate::error::ExchangeFault;

/// The key that all sites have is encrypted like a version of a KMS key, with a number that none has.
const SHARED_KEY_ID: &str = "sites";
const SHARED_KEY_NUMBER: u32 = 0;

fn unreadable<E>(_: E) -> ExchangeFault {
    ExchangeFault::Here(
        "a secret key or a KMS key cannot be encrypted for other sites, or decrypted".to_owned(),
    )
}

/// Encrypts the key that all sites have, for the metadata.
pub(crate) async fn seal_shared_key(service: &Service, key: &[u8]) -> Result<Bytes, ExchangeFault> {
    let master = service.identities.master_key().await?;
    let key = DataKey::from_bytes(key).ok_or(()).map_err(unreadable)?;
    let sealed = seal_encryption_key(
        &master,
        SHARED_KEY_ID,
        SHARED_KEY_NUMBER,
        &key,
        service.entropy.as_ref(),
    );
    Ok(sealed.map_err(unreadable)?.into())
}

/// The key that all sites have. The master key is not kept with it, because a rotation replaces that key.
pub(crate) struct SiteKeys {
    pub(crate) shared: MasterKey,
}

impl SiteKeys {
    /// Decrypts the key that all sites have.
    pub(crate) async fn open(service: &Service, sealed: &[u8]) -> Result<Self, ExchangeFault> {
        let master = service.identities.master_key().await?;
        let shared = open_encryption_key(&master, SHARED_KEY_ID, SHARED_KEY_NUMBER, sealed)
            .map_err(unreadable)?;
        let shared = MasterKey::from_bytes(shared.as_bytes())
            .ok_or(())
            .map_err(unreadable)?;
        Ok(Self { shared })
    }

    /// Prepares a delta of this site for another one.
    pub(crate) async fn export(
        &self,
        service: &Service,
        delta: &mut SiteDelta,
    ) -> Result<(), ExchangeFault> {
        let master = service.identities.master_key().await?;
        let mut rows = delta.rows.iter_mut();
        rows.try_for_each(|row| reseal(row, &master, &self.shared, service.entropy.as_ref()))
    }

    /// Prepares a delta of another site for this one.
    pub(crate) async fn import(
        &self,
        service: &Service,
        delta: &mut SiteDelta,
    ) -> Result<(), ExchangeFault> {
        let master = service.identities.master_key().await?;
        let mut rows = delta.rows.iter_mut();
        rows.try_for_each(|row| reseal(row, &self.shared, &master, service.entropy.as_ref()))
    }
}

fn reseal(
    row: &mut SharedRow,
    from: &MasterKey,
    to: &MasterKey,
    entropy: &dyn Entropy,
) -> Result<(), ExchangeFault> {
    match &mut row.row {
        Some(Row::AccessKey(key)) if !key.sealed_secret.is_empty() => {
            let id = key.account.clone();
            let access_key = key.access_key.clone();
            let sealed_secret = key.sealed_secret.clone();
            let mut user = User {
                id,
                access_key,
                sealed_secret,
                ..User::default()
            };
            open_user(from, &mut user)
                .and_then(|()| seal_user(to, &mut user, entropy))
                .map_err(unreadable)?;
            key.sealed_secret = user.sealed_secret;
        }
        Some(Row::EncryptionKey(key)) => {
            for version in &mut key.versions {
                let material = open_encryption_key(from, &key.id, version.number, &version.sealed)
                    .map_err(unreadable)?;
                version.sealed =
                    seal_encryption_key(to, &key.id, version.number, &material, entropy)
                        .map_err(unreadable)?
                        .into();
            }
        }
        _ => {}
    }
    Ok(())
}
