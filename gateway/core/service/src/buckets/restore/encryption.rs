//! The encryption of a restored object.
//!
//! The copy gets the strongest of three: the encryption of the old version, that of the latest object under its key, and
//! the default of the bucket or the server. Among equals the old version decides, because other callers may be allowed to
//! use another KMS key.

use cairn_boxed::boxed;
use cairn_data::layout::crc64nvme;
use cairn_model::kms_key::DEFAULT_KEY;
use cairn_objects::encryption::{EncryptionContext, KmsRequest, RequestedEncryption};
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;
use cairn_wire::metadata::find_version::Which;

use super::step::{annotated, copied};
use crate::access::Encrypted;
use crate::listings::to_text;
use crate::objects::to_bytes;
use crate::{BucketAccess, Service};

/// How few callers can decrypt an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Strength {
    Plain,
    S3,
    DefaultKmsKey,
    OwnKmsKey,
    CustomerKey,
}

impl Strength {
    fn of(encryption: Encrypted<'_>) -> Self {
        match encryption {
            Encrypted::None => Self::Plain,
            Encrypted::S3 => Self::S3,
            Encrypted::Kms(None | Some(DEFAULT_KEY)) => Self::DefaultKmsKey,
            Encrypted::Kms(Some(_)) => Self::OwnKmsKey,
            Encrypted::Customer => Self::CustomerKey,
        }
    }

    fn of_object(object: &wire::Object) -> Self {
        Self::of(Encrypted::stored(of_object(object)))
    }

    fn of_request(requested: &RequestedEncryption) -> Self {
        Self::of(Encrypted::asked(Some(requested)))
    }
}

pub(super) fn of_object(object: &wire::Object) -> Option<&wire::Encryption> {
    object.attributes.as_ref()?.encryption.as_ref()
}

/// Returns whether `now` is the object `then` with another encryption that is no weaker.
pub(super) fn is_encrypted_copy(then: &wire::Object, now: &wire::Object) -> bool {
    let (before, after) = (Strength::of_object(then), Strength::of_object(now));
    if of_object(then) == of_object(now) || after < before || after == Strength::CustomerKey {
        return false;
    }
    let (old, new) = (copied(then), copied(now));
    let has_same_bytes = if before == Strength::Plain {
        crc64nvme(&old.checksums).is_some_and(|crc| Some(crc) == crc64nvme(&new.checksums))
    } else {
        then.place == now.place && then.body == now.body
    };
    let without_encryption = |row| wire::Attributes {
        encryption: None,
        etag: String::new(),
        checksums: Vec::new(),
        parts: 0,
        ..row
    };
    has_same_bytes
        && then.length == now.length
        && then.owner == now.owner
        && annotated(then) == annotated(now)
        && without_encryption(old) == without_encryption(new)
}

impl Service {
    /// Marks the objects of a comparison as equal that have only got a stronger encryption, as a restore gives it.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn equate_encrypted_copies(
        &self,
        access: &BucketAccess,
        page: &mut wire::BucketSnapshotDiff,
    ) -> Result<(), S3Error> {
        for one in &mut page.keys {
            let (Some(from), Some(to)) = (&one.from, &one.to) else {
                continue;
            };
            if one.is_equal || from.length != to.length || from.encryption() == to.encryption() {
                continue;
            }
            let key = ObjectKey::parse(to_text(one.key.clone())?)?;
            let (then, now) = (
                Which::Version(from.version.clone()),
                Which::Version(to.version.clone()),
            );
            let then = self.find_row(access, &key, Some(then)).await?;
            let now = self.find_row(access, &key, Some(now)).await?;
            one.is_equal = then
                .zip(now)
                .is_some_and(|(then, now)| is_encrypted_copy(&then, &now));
        }
        Ok(())
    }

    /// Returns the encryption that the copy of `then` needs, unless its own is strong enough.
    ///
    /// # Errors
    /// `InvalidRequest` if the copy would take the key of a client away from an object, and `ServiceUnavailable`.
    #[boxed]
    pub async fn stronger_encryption(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        then: &wire::Object,
    ) -> Result<Option<RequestedEncryption>, S3Error> {
        let mut strength = Strength::of_object(then);
        if strength >= Strength::CustomerKey {
            return Ok(None);
        }
        let latest = self.latest_encryption(access, key).await?;
        let default = self.chosen_encryption(access.settings(), None)?;
        let mut strongest = None;
        for mut other in latest.into_iter().chain(default) {
            if Strength::of_request(&other) > strength {
                strength = Strength::of_request(&other);
                // Policies see the key of a stored object by its name.
                if let RequestedEncryption::Kms(kms) = &mut other {
                    kms.key.get_or_insert_with(|| DEFAULT_KEY.to_owned());
                }
                strongest = Some(other);
            }
        }
        Ok(strongest)
    }

    /// Returns what keeps up the encryption of the current object, or of the object that the newest delete marker hides.
    async fn latest_encryption(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
    ) -> Result<Option<RequestedEncryption>, S3Error> {
        let query = wire::ListVersions {
            bucket: access.bucket().id,
            prefix: to_bytes(key),
            limit: 2,
            ..Default::default()
        };
        let listed = self.path.metadata.versions(query).await;
        let mut versions = listed?.versions.into_iter();
        let Some(latest) = versions.find(|one| one.key == key.as_str() && !one.delete_marker)
        else {
            return Ok(None);
        };
        match latest.encryption() {
            EncryptionMode::None => return Ok(None),
            EncryptionMode::Customer if latest.latest => {
                let message = "The current object is encrypted with a key of the client (SSE-C), and the old version is not. \
                               To restore the old version without that key, delete the object first, or copy that version with `cairn cp --version-id`.";
                return Err(S3Error::because(Code::InvalidRequest, message));
            }
            EncryptionMode::S3 | EncryptionMode::Customer => {
                return Ok(Some(RequestedEncryption::S3));
            }
            EncryptionMode::Kms => {}
        }
        let object = self
            .find_row(access, key, Some(Which::Version(latest.version)))
            .await?;
        let mut kms = KmsRequest::default();
        if let Some(row) = object.as_ref().and_then(of_object) {
            match self.check_key_works(access, row).await {
                Ok(()) => {
                    kms.key = Some(row.key.clone());
                    kms.bucket_key = Some(row.bucket_key);
                    if !row.context.is_empty() {
                        kms.context = EncryptionContext::parse(row.context.as_bytes())?;
                    }
                }
                Err(error) if error.status() >= 500 => return Err(error),
                // The default key takes the place of a key that is disabled or deleted.
                Err(_) => {}
            }
        }
        Ok(Some(RequestedEncryption::Kms(kms)))
    }
}
