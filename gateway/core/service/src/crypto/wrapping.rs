//! Encrypts the data keys of objects for their rows.
//!
//! ```text
//!   sealed_key    0x01 | length u16, big-endian | encrypted wrapping key | form of DataKey::seal with the wrapping key
//! ```
//!
//! With a bucket key, the key service is asked once for many objects: the gateway uses the same wrapping key for some
//! minutes.

use bytes::Bytes;
use cairn_keys::DataKey;
use cairn_model::kms_key::is_in_vault;
use cairn_objects::encryption::EncryptionContext;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use super::kms_key;
use crate::Service;

const FORM: u8 = 1;

/// A key that encrypts data keys.
#[derive(Clone, Debug)]
pub(super) struct WrappingKey {
    key: DataKey,
    /// Encrypted with the KMS key.
    encrypted: Bytes,
}

impl Service {
    /// Encrypts a data key with the KMS key that `row` names. The result belongs into the row.
    ///
    /// # Errors
    /// Those of the key service.
    pub(super) async fn seal_data_key(
        &self,
        row: &wire::Encryption,
        data_key: &DataKey,
        context: &EncryptionContext,
    ) -> Result<Bytes, S3Error> {
        let outer = if row.bucket_key {
            self.bucket_key(kms_key(row), context).await?
        } else {
            self.new_wrapping_key(kms_key(row), context).await?
        };
        let impossible = |_| S3Error::new(Code::InternalError);
        let length = u16::try_from(outer.encrypted.len()).map_err(|_| Code::InternalError)?;
        let json = context.to_json();
        let sealed = outer
            .key
            .seal(data_key, json.as_bytes(), self.entropy.as_ref());
        let sealed = sealed.map_err(impossible)?;
        let parts = [
            &[FORM][..],
            &length.to_be_bytes(),
            &outer.encrypted,
            &sealed,
        ];
        Ok(parts.concat().into())
    }

    /// Decrypts the data key of an object.
    ///
    /// # Errors
    /// Those of the key service, and `InternalError` if the row does not fit together.
    pub(super) async fn open_data_key(
        &self,
        row: &wire::Encryption,
        context: &EncryptionContext,
    ) -> Result<DataKey, S3Error> {
        let damaged = || {
            tracing::error!("the encrypted key of an object is malformed");
            S3Error::new(Code::InternalError)
        };
        let (encrypted, sealed) = split(&row.sealed_key).ok_or_else(damaged)?;
        let outer = self.open_wrapping_key(row, encrypted, context).await?;
        let json = context.to_json();
        outer.open(sealed, json.as_bytes()).map_err(|_| damaged())
    }

    async fn new_wrapping_key(
        &self,
        kms: &str,
        context: &EncryptionContext,
    ) -> Result<WrappingKey, S3Error> {
        let service = self.key_service(kms)?;
        let (key, encrypted) = service.generate_data_key(kms, context).await?;
        Ok(WrappingKey {
            key,
            encrypted: encrypted.into(),
        })
    }

    /// Returns the key that the new objects of a bucket share.
    async fn bucket_key(
        &self,
        kms: &str,
        context: &EncryptionContext,
    ) -> Result<WrappingKey, S3Error> {
        // A key from before a rotation of the master key must not encrypt new objects.
        let master = hex::encode(self.identities.master_key().await?.check_value());
        // A rotation at another site arrives as a new version of the KMS key.
        let row = if is_in_vault(kms) {
            None
        } else {
            self.managed_key(kms).await?
        };
        let versions = row.map_or(1, |row| row.versions.len());
        let name = format!("{kms}\n{master}\n{versions}\n{}", context.to_json());
        let begun = self.clock.monotonic();
        if let Some(known) = self.keys.current.get(&name, begun) {
            return Ok(known);
        }
        let new = self.new_wrapping_key(kms, context).await?;
        self.keys.current.put(&name, begun, Some(&new));
        Ok(new)
    }

    async fn open_wrapping_key(
        &self,
        row: &wire::Encryption,
        encrypted: &[u8],
        context: &EncryptionContext,
    ) -> Result<DataKey, S3Error> {
        let kms = kms_key(row);
        let service = self.key_service(kms)?;
        if !row.bucket_key {
            return service.decrypt_data_key(kms, encrypted, context).await;
        }
        // The context is part of the name, because it must fit each time.
        let name = format!("{kms}\n{}\n{}", context.to_json(), hex::encode(encrypted));
        let begun = self.clock.monotonic();
        if let Some(known) = self.keys.stored.get(&name, begun) {
            return Ok(known);
        }
        let key = service.decrypt_data_key(kms, encrypted, context).await?;
        self.keys.stored.put(&name, begun, Some(&key));
        Ok(key)
    }
}

/// Returns the encrypted wrapping key and the encrypted data key.
fn split(sealed: &[u8]) -> Option<(&[u8], &[u8])> {
    let rest = sealed.strip_prefix(&[FORM])?;
    let (length, rest) = rest.split_first_chunk()?;
    rest.split_at_checked(u16::from_be_bytes(*length).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_form_is_refused() {
        let sealed = [&[FORM, 0, 2][..], b"ab", b"rest"].concat();
        assert_eq!(split(&sealed), Some((&b"ab"[..], &b"rest"[..])));
        assert_eq!(split(&sealed[..4]), None);
        assert_eq!(split(&[]), None);
        assert_eq!(split(&[2, 0, 0]), None);
    }
}
