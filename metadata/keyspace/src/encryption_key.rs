//! `0x0b` id -> a key that encrypts the keys of objects. The master key encrypts its versions.

use cairn_wire::metadata::EncryptionKey;

use super::encoding::key_kind;

/// The ID of an encryption key. Its row stays after the key was deleted, so that no other key gets the ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptionKeyKey(pub String);

key_kind!(0x0b: EncryptionKeyKey(Rest) => EncryptionKey);
