//! `0x0b` id -> a key that encrypts the keys of objects. The master key encrypts its versions.

use cairn_wire::metadata::EncryptionKey;

use super::KeyKind;

/// The ID of an encryption key. Its row stays after the key was deleted, so that no other key gets the ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptionKeyKey(pub String);

impl KeyKind for EncryptionKeyKey {
    const PREFIX: u8 = 0x0b;
    type Row = EncryptionKey;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.0.as_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        String::from_utf8(fields.to_vec()).ok().map(Self)
    }
}
